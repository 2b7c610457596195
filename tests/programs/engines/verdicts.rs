//! `cluster chaos` on etcd and Redis.

use serde_json::Value as Json;

use crate::support::{Home, Up, cluster_in, saved_page};

const ETCD: &str = include_str!("../../../src/external/stores/etcd/recipe.toml");
const REDIS: &str = include_str!("../../../src/external/stores/redis/recipe.toml");

/// Writes a recipe with other timers into `home`, and returns its path.
fn with_timers(home: &Home, recipe: &str, changes: &[(&str, &str)]) -> String {
    let changed = changes.iter().fold(recipe.to_owned(), |text, (old, new)| {
        assert!(text.contains(old), "the recipe has no {old}");
        text.replace(old, new)
    });
    let file = home.path().join("recipe.toml");
    std::fs::write(&file, changed).unwrap();
    file.display().to_string()
}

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
    (report, saved_page::read(page))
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
    // The fault must outlast an election, a write and a read. With the recipe's timers it takes 2.4 s, which a busy
    // machine can spend on elections alone.
    let timers = [
        ("heartbeat-interval=20", "heartbeat-interval=100"),
        ("election-timeout=200", "election-timeout=1000"),
        (r#"failover = "600ms""#, r#"failover = "5s""#),
    ];
    let home = Home::new();
    let (report, _) = chaos(
        &with_timers(&home, ETCD, &timers),
        "--for 14s --consistency local --expect linearizable",
        1,
    );
    assert_eq!(report["broken"]["invariant"], "linearizability");
    assert!(report["broken"]["operations"].as_array().unwrap().len() <= 5);
}

#[test]
fn isolated_redis_master_loses_acknowledged_writes() {
    // With the recipe's timers, a stall of a second causes a failover before the fault. And sentinels that split their
    // votes try again only after 6 s, when the fault is all but over.
    let timers = [
        ("milliseconds mymaster 1000", "milliseconds mymaster 3000"),
        (r#"failover = "2500ms""#, r#"failover = "10s""#),
    ];
    let home = Home::new();
    let (report, page) = chaos(
        &with_timers(&home, REDIS, &timers),
        "--for 24s --faults partition --target leader --expect no-lost-acks",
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
fn redis_master_without_persistence_loses_writes_in_a_quick_restart() {
    // On a busy machine, even a quick restart can take the second after which the sentinels begin a failover.
    let timers = [
        ("milliseconds mymaster 1000", "milliseconds mymaster 30000"),
        (r#"failover = "2500ms""#, r#"failover = "1s""#),
    ];
    let home = Home::new();
    let (report, _) = chaos(
        &format!("{} --set appendonly=no", with_timers(&home, REDIS, &timers)),
        "--for 6s --faults crash --target leader --expect no-lost-acks",
        1,
    );
    let mut groups = report["losses"].as_array().unwrap().iter();
    assert!(
        groups.any(|group| group["fault"]["number"] == 1),
        "{report:#}"
    );
}

#[test]
fn engine_is_not_simulated() {
    let home = Home::new();
    let refused = cluster_in(home.path(), &["chaos", "--sim", "--up", "--engine etcd"])
        .assert()
        .code(2);
    assert!(
        String::from_utf8_lossy(&refused.get_output().stderr).contains("the built-in store: --sim")
    );
}

#[test]
fn command_is_judged_by_what_the_nodes_show_of_its_keys() {
    let home = Home::new();
    let recipe = with_timers(&home, REDIS, &[(r#"settle = "90s""#, r#"settle = "3s""#)]);
    let up = Up::spawn(home, &["--engine", &recipe, "--nodes", "2"]);
    up.await_state();
    let replica = format!("redis-cli -u {}", up.url(2));
    for (script, exit, part) in [
        ("true".to_owned(), 4, "never contacted the cluster"),
        (
            format!("redis-cli -u {} HSET h a 1", up.url(1)),
            0,
            "PASSED: ",
        ),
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

#[test]
#[ignore = "needs the bug of etcd 3.4.23, which Debian 12 has"]
fn linearizable_read_is_stale_in_old_etcd() {
    let file = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/scripts/scenarios/engines/etcd-late-acknowledgement.toml"
    );
    let home = crate::support::Home::new();
    let mut run = crate::support::cluster_in(home.path(), &["run", file, "--json"]);
    let done = run.timeout(5 * crate::support::TIMEOUT).assert().success();
    let played: serde_json::Value = serde_json::from_slice(&done.get_output().stdout).unwrap();
    assert!(
        played["why"][0]
            .as_str()
            .unwrap()
            .starts_with("not linearizable"),
        "{played}"
    );
}
