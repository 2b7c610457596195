//! `cluster chaos` on etcd and Redis.

use serde_json::Value as Json;

use crate::support::{Home, Up, cluster_in};

/// Runs chaos with `flags`, asserts its exit code, and returns its report and its page.
fn chaos(engine: &str, flags: &str, exit: i32) -> (Json, String) {
    let home = Home::new();
    let page = home.path().join("run.html");
    let output = cluster_in(
        home.path(),
        &["chaos", "--json", "--seed", "1", "--rate", "60"],
    )
    .args(["--up", &format!("--engine {engine}")])
    .args(flags.split(' '))
    .arg("--html")
    .arg(&page)
    .timeout(2 * crate::support::TIMEOUT)
    .assert()
    .code(exit);
    let report = serde_json::from_slice(&output.get_output().stdout).unwrap();
    (report, std::fs::read_to_string(page).unwrap())
}

#[test]
fn etcd_keeps_its_promise_although_local_reads_are_stale() {
    let (report, page) = chaos(
        "etcd",
        "--for 4s --consistency local --faults partition,skew",
        0,
    );
    assert_eq!(report["engine"], "etcd");
    assert_eq!(report["lost"], 0);
    assert_eq!(report["faultsLeftOut"][0]["kind"], "skew");
    assert_eq!(report["notChecked"][0]["what"], "linearizable reads");
    assert!(page.contains("Not checked: linearizable reads"));
    assert!(
        report["again"]
            .as_str()
            .unwrap()
            .ends_with("--consistency local --up '--engine etcd'")
    );
}

#[test]
fn local_reads_of_etcd_are_not_linearizable() {
    let (report, _) = chaos(
        "etcd",
        "--for 4s --consistency local --expect linearizable",
        1,
    );
    assert_eq!(report["broken"]["invariant"], "linearizability");
    assert!(report["broken"]["operations"].as_array().unwrap().len() <= 5);
}

#[test]
fn isolated_redis_master_loses_acknowledged_writes() {
    let (report, page) = chaos(
        "redis",
        "--for 10s --faults partition --target leader --expect no-lost-acks",
        1,
    );
    assert_eq!(report["broken"]["operations"].as_array().unwrap().len(), 2);
    let groups = report["losses"].as_array().unwrap();
    let count = |group: &&Json| group["writes"].as_array().unwrap().len();
    assert_eq!(
        report["lost"],
        groups.iter().map(|group| count(&group)).sum::<usize>()
    );
    let largest = groups.iter().max_by_key(count).unwrap();
    assert_eq!(largest["fault"]["number"], 1);
    assert_eq!(largest["acknowledgedBy"], "node-1");
    assert!(page.contains("took over"));
}

#[test]
fn engine_is_not_simulated() {
    let home = Home::new();
    let refused = cluster_in(home.path(), &["chaos", "--sim", "--up", "--engine etcd"])
        .assert()
        .code(2);
    assert!(String::from_utf8_lossy(&refused.get_output().stderr).contains("leave out --sim"));
}

/// Returns a home with a recipe of Redis that gives its nodes little time to settle.
fn impatient_redis() -> Home {
    let (home, recipe) = (
        Home::new(),
        include_str!("../../../src/hosts/engines/recipes/redis.toml"),
    );
    let recipe = recipe.replace("settle = \"90s\"", "settle = \"3s\"");
    std::fs::write(home.path().join("redis.toml"), recipe).unwrap();
    home
}

#[test]
fn command_is_judged_by_what_the_nodes_show_of_its_keys() {
    let home = impatient_redis();
    let recipe = home.path().join("redis.toml").display().to_string();
    let up = Up::spawn(home, &["--engine", &recipe, "--nodes", "2"]);
    up.await_state();
    let replica = format!("redis-cli -u {}", up.url(2));
    for (script, exit, part) in [
        ("true".to_owned(), 4, "never contacted the cluster"),
        (format!("redis-cli -u {} HSET h a 1", up.url(1)), 0, "KEPT"),
        (
            format!("{replica} CONFIG SET replica-read-only no; {replica} HSET h a 2"),
            1,
            "do not hold the same data",
        ),
        (
            format!("{replica} ACL SETUSER default -scan"),
            4,
            "the keys of node-2 cannot be read",
        ),
    ] {
        let script = format!("until cluster faults | grep -q late; do sleep 0.02; done; {script}");
        up.run(&[
            "chaos",
            "--clients=0",
            "--for=6s",
            "--seed=1",
            "--faults=delay",
        ])
        .args(["--", "sh", "-c", &script])
        .assert()
        .code(exit)
        .stdout(predicates::str::contains(part));
    }
}
