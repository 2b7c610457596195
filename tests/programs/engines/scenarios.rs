//! `cluster run` on engines.

use std::fs;
use std::os::unix::process::CommandExt;
use std::process::{Command, Output};

use serde_json::Value as Json;

use crate::support::{BINARY, Home, clean, cluster_in};

const STALE_READ: &str = include_str!("../../../scripts/scenarios/engines/etcd-stale-read.toml");
const LOST_WRITES: &str =
    include_str!("../../../scripts/scenarios/engines/sentinel-lost-writes.toml");
const NOBODY: u32 = 65534;

fn run_in(home: &Home, text: &str, flags: &[&str]) -> Output {
    let file = home.path().join("own.toml");
    fs::write(&file, text).unwrap();
    cluster_in(home.path(), &["run", "--json"])
        .arg(file)
        .args(flags)
        .output()
        .unwrap()
}

fn run(text: &str, flags: &[&str]) -> Output {
    run_in(&Home::new(), text, flags)
}

fn scenario(steps: &[&str]) -> String {
    [&["name = 'own'"], steps].concat().join("\n[[step]]\n")
}

fn report(output: Output, exit: i32) -> Json {
    assert_eq!(output.status.code(), Some(exit), "{output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}

fn assert_refused(text: &str, flags: &[&str], why: &str) {
    let output = run(text, flags);
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    assert!(format!("{output:?}").contains(why), "{why}: {output:?}");
}

#[test]
fn unprivileged_user_sees_the_stale_read_of_etcd() {
    let home = Home::new();
    fs::write(home.path().join("own.toml"), STALE_READ).unwrap();
    // The user may not reach the build directory. A copy by this process could be busy while other tests fork.
    let binary = home.path().join("binary");
    assert!(
        Command::new("cp")
            .arg(BINARY)
            .arg(&binary)
            .status()
            .unwrap()
            .success()
    );
    let mut command = Command::new(&binary);
    clean(&mut command, home.path());
    if rustix::process::geteuid().is_root() {
        for path in [home.path(), &binary, &home.path().join("own.toml")] {
            std::os::unix::fs::chown(path, Some(NOBODY), Some(NOBODY)).unwrap();
        }
        command.uid(NOBODY).gid(NOBODY);
    }
    command
        .current_dir(home.path())
        .args(["run", "--json", "own.toml"]);
    let report = report(command.output().unwrap(), 0);
    assert_eq!(report["verdict"], "broken");
    assert_eq!(report["engine"], "etcd");
    assert_eq!(report["mode"], Json::Null);
    assert_eq!(fs::read_dir(home.path()).unwrap().count(), 2);
}

#[test]
fn sentinel_loses_the_writes_of_an_isolated_master() {
    let report = report(run(LOST_WRITES, &[]), 0);
    assert_eq!(report["verdict"], "broken");
    assert_eq!(report["lost"], 2, "{report:#}");
}

#[test]
fn exact_number_of_losses_is_not_checked_and_does_not_pass() {
    let text = scenario(&[
        "put = { key = 'a', value = 1 }",
        "cas = { key = 'a', from = 1, value = 2, node = 'follower' }",
        "eventually = { equal = true, lost = 0 }",
    ]);
    let report = report(run(&text, &["--engine", "etcd"]), 4);
    assert_eq!(report["verdict"], "unknown");
    assert!(
        report["notChecked"].to_string().contains("line 6"),
        "{report:#}"
    );
}

#[test]
fn etcd_member_that_caught_up_by_snapshot_agrees_in_its_old_term() {
    let puts: Vec<String> = (0..10)
        .map(|n| format!("put = {{ key = 'key-{n}', value = {n} }}"))
        .collect();
    let mut steps =
        vec!["after = 'leader'\nbind = { behind = 'follower', others = 'rest' }\nkill = 'behind'"];
    steps.extend(puts.iter().map(String::as_str));
    // A restart makes etcd forget the entries before its snapshot.
    steps.extend([
        "bind = { old = 'leader' }\nkill = ['old', 'others']",
        "revive = ['old', 'others']",
        "after = { settled = true, up = 2 }\nrevive = 'behind'",
        "eventually = { equal = true, up = 3 }",
    ]);
    let flags = ["--engine", "etcd", "--set", "snapshot-count=4"];
    let report = report(run(&scenario(&steps), &flags), 0);

    let gaps = report["notChecked"].as_array().unwrap();
    let unchecked = Vec::from_iter(gaps.iter().map(|gap| &gap["what"]));
    assert_eq!(unchecked, ["reads during faults"]);
}

#[test]
fn bypass_during_a_run_gives_no_verdict() {
    let home = Home::new();
    // From its second start on, a node replicates from the private port of node-1.
    let recipe = r#"
        name = "leaky"
        timers.settle = "1s"
        lists.first = { each = "{{port.client}}", of = "first" }
        [[process]]
        name = "server"
        ports = ["client"]
        command = ["sh", "-c", "mkdir once || set -- --replicaof 127.0.0.1 {{first}}; exec redis-server --bind 127.0.0.1 --port {{port.client}} $@"]
    "#;
    fs::write(home.path().join("leaky.toml"), recipe).unwrap();
    let steps = scenario(&[
        "kill = 'node-2'",
        "revive = 'node-2'",
        "after = { up = 3 }\nalways = { up = 3 }\nfor = '2s'",
        "isolate = 'node-2'",
    ]);
    let report = report(
        run_in(
            &home,
            &format!("cluster.engine = 'leaky.toml'\n{steps}"),
            &[],
        ),
        4,
    );
    assert!(
        report["why"]
            .to_string()
            .contains("is connected straight to"),
        "{report:#}"
    );
}

#[test]
fn impossible_steps_are_refused_by_line_and_key() {
    for (engine, step) in [
        ("etcd", "skew = { node = 'leader', rate = 2 }"),
        ("etcd", "disk = { node = 'leader', full = true }"),
        ("etcd", "link = { duplicate = '5%' }"),
        ("etcd", "kill = { node = 'leader', disk = 'wipe' }"),
        ("etcd", "add = true"),
        ("etcd", "only-in = ['bully']\nheal = true"),
        ("redis", "transfer = 'node-2'"),
        ("redis", "get = { key = 'a', consistency = 'linearizable' }"),
        ("redis", "always = { term = 0 }"),
    ] {
        let key = step.split(' ').next().unwrap();
        let why = format!("line 3, {key}: not possible with {engine}");
        assert_refused(&scenario(&[step]), &["--check", "--engine", engine], &why);
    }
}

#[test]
fn setup_that_does_not_fit_the_store_is_refused() {
    assert_refused(STALE_READ, &["--sim"], "--sim is not possible with etcd");
    let steps = scenario(&["heal = true"]);
    assert_refused(&steps, &["--set", "a=1"], "--set needs an engine");
    for (keys, why) in [
        ("engine = 'etdc'", "unknown engine"),
        ("engine = 3", "line 5, engine"),
        ("settings = ['a=1']", "line 5, settings"),
        ("engine = 'etcd'\nsettings = ['a']", "NAME=VALUE"),
        ("engine = 'etcd'\npre-vote = false", "line 6, pre-vote"),
    ] {
        assert_refused(&format!("{steps}\n[cluster]\n{keys}"), &[], why);
    }
}

#[test]
fn step_after_a_revival_waits_for_a_slow_node() {
    let slow = r#""sh", "-c", 'test -d data && sleep 3; exec etcd "$@"', "sh", "--name"#;
    let recipe = include_str!("../../../src/external/stores/etcd/recipe.toml")
        .replace(r#""etcd", "--name"#, slow);
    assert!(recipe.contains("sleep 3"));
    let home = Home::new();
    fs::write(home.path().join("slow.toml"), recipe).unwrap();
    let text = scenario(&[
        "after = 'leader'\nkill = ['node-2', 'node-3']",
        "revive = 'node-3'",
        "get = { key = 'k', node = 'node-3', consistency = 'local', expect = 404 }",
    ]);
    let text = text.replacen('\n', "\ncluster = { engine = 'slow.toml' }\n", 1);
    report(run_in(&home, &text, &[]), 0);
}
