//! `cluster chaos --hunt`, and the schedules of scenarios. `scripts/bench hunt hunt-alarms` has the long series.

use serde_json::Value;

use crate::support::{Home, cluster_in};

fn report(home: &Home, arguments: &[&str], exit: i32) -> Value {
    let mut command = cluster_in(home.path(), arguments);
    command.current_dir(home.path()).arg("--json");
    let done = command.assert().code(exit);
    serde_json::from_slice(&done.get_output().stdout).unwrap()
}

fn play(steps: &[&str], exit: i32) -> Value {
    let (home, head) = (
        Home::new(),
        "name = 'own'\n[cluster]\nelection = 'raft'\nreplication = 'quorum'",
    );
    std::fs::write(
        home.path().join("own.toml"),
        [&[head], steps].concat().join("\n[[step]]\n"),
    )
    .unwrap();
    report(&home, &["run", "own.toml"], exit)
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn violation_becomes_a_file_that_shows_it_again() {
    let home = Home::new();
    std::fs::write(home.path().join("hunt-1.toml"), "mine").unwrap();
    let found = report(
        &home,
        &[
            "chaos",
            "--hunt",
            "--up",
            "",
            "--expect",
            "linearizable",
            "--seed",
            "1",
        ],
        1,
    );
    let broken = &found["broken"];
    assert_eq!(
        (&broken["scenario"], &broken["replays"]),
        (&"hunt-1-2.toml".into(), &5.into())
    );
    assert!(broken["shown"].as_u64() >= Some(4), "{broken}");
    assert!(broken["operations"][1]["what"].is_string(), "{broken}");
    assert_eq!(
        std::fs::read_to_string(home.path().join("hunt-1.toml")).unwrap(),
        "mine"
    );
    assert_eq!(
        report(&home, &["run", "hunt-1-2.toml"], 1)["verdict"],
        "broken"
    );
}

#[test]
fn raft_keeps_its_promise_and_the_report_counts_the_failovers() {
    let found = report(
        &Home::new(),
        &[
            "chaos", "--hunt", "--up", "--raft", "--for", "10s", "--seed", "1",
        ],
        0,
    );
    let shapes = found["shapes"].as_object().unwrap();
    assert_eq!(shapes.len(), 8);
    assert!(
        shapes
            .values()
            .any(|shape| shape["failovers"].as_u64() > Some(0)),
        "{found}"
    );
}

#[test]
fn hunt_needs_a_cluster_of_its_own() {
    let home = Home::new();
    for (flags, why) in [
        (&[][..], "needs --up"),
        (&["--up", "--leaders 2"], "needs a cluster with one leader"),
        (&["--up", "", "--expect", "available"], "availability"),
    ] {
        let refused = cluster_in(home.path(), &["chaos", "--hunt"])
            .args(flags)
            .assert()
            .code(2);
        refused.stderr(predicates::str::contains(why));
    }
}

#[test]
fn schedule_that_does_not_come_about_gives_no_verdict_unless_another_stands_in() {
    let never =
        "section = { schedule = true, attempts = 2 }\nget = { key = 'a', expect = { value = 1 } }";
    let missed = play(&[never], 4);
    assert_eq!(missed["schedules"][0]["outcome"], "missed");
    let other = "section = { schedule = true, otherwise = true, attempts = 5 }\nput = { key = 'a', value = 2 }";
    let replaced = play(&[never, other], 0);
    assert_eq!(replaced["schedules"].as_array().unwrap().len(), 1);
    assert_eq!(replaced["schedules"][0]["outcome"], "came-about");
}

#[test]
fn schedule_lacks_its_fault_if_a_trigger_never_fires() {
    let armed = "section = { schedule = true }\ntrigger = { fault = 'kill', key = 'never' }";
    let missed = play(&[armed, "put = { key = 'a', value = 1 }"], 4);
    let why = missed["schedules"][0]["why"].as_str().unwrap();
    assert!(why.contains("no request fired the trigger"), "{why}");
}
