//! `cluster lost` explains why acknowledged writes were lost.

use crate::support::Up;

#[test]
fn lost_command_names_the_fault_the_leaders_and_the_values() {
    let up = Up::start(&[]);
    assert!(
        up.says(&["lost"])
            .starts_with("✓ no acknowledged write was lost")
    );
    up.says(&["put", "x", "1"]);
    up.says(&["put", "kept", "1"]);
    up.says(&["partition", "node-1", "/", "node-2,node-3", "--wait"]);
    up.says(&["put", "x", "<2>", "--to", "node-1"]);
    up.says(&["delete", "kept", "--to", "node-1"]);
    up.says(&["put", "x", "3", "--to", "node-2"]);
    up.says(&["heal", "--wait"]);

    let causes = up.says(&["lost"]);
    assert!(
        causes.starts_with("✗ 2 acknowledged writes are lost"),
        "{causes}"
    );
    let because = "partition-1 kept the writes of node-1 from the next leader";
    assert!(causes.contains(&format!("2 writes: {because}")), "{causes}");

    let story = up.says(&["lost", "x"]);
    for part in [
        "✗ x = \"<2>\" is lost",
        "node-1 acknowledged it as leader of term 1",
        "node-1 discarded it to copy the log of node-2",
        because,
        "cluster up --raft",
        "node-2 leads and has 3",
    ] {
        assert!(story.contains(part), "{part:?} is missing: {story}");
    }
    let story = up.says(&["lost", "kept"]);
    assert!(story.starts_with("✗ the delete of kept is lost"), "{story}");

    let events = up.says(&["logs"]);
    assert!(events.contains(because), "{events}");

    let report = up.json(&["lost", "x", "--json"]);
    assert_eq!(report["count"], 1, "{report:#}");
    assert_eq!(report["writes"][0]["cause"]["kind"], "fault", "{report:#}");
}

#[test]
fn write_on_a_wiped_disk_is_lost_because_of_the_disk() {
    let up = Up::start(&[]);
    up.says(&["kill", "node-2"]);
    up.says(&["kill", "node-3"]);
    up.says(&["put", "x", "1"]);
    up.says(&["kill", "node-1", "--wipe"]);
    let causes = up.says(&["lost"]);
    let because = "1 write: the disk of node-1, which alone held the writes, was wiped";
    assert!(causes.contains(because), "{causes}");
}

#[test]
fn write_is_kept_if_the_run_is_repeated_without_the_fault_that_lost_names() {
    let faults = [
        ("duplicate-1", "link from node-1 --duplicate 50%"),
        ("loss-1", "link from node-1 --only replicate --loss 100%"),
        ("delay-1", "link node-2 node-3 --delay 5ms"),
    ];
    let play = |left_out: &str| {
        let up = Up::start(&[]);
        for (_, command) in faults.iter().filter(|(name, _)| *name != left_out) {
            up.says(&command.split(' ').collect::<Vec<_>>());
        }
        up.says(&["put", "x", "1"]);
        if !left_out.is_empty() {
            up.says(&["wait", "equal"]);
        }
        up.says(&["kill", "node-1", "--wait"]);
        up.says(&["revive", "node-1", "--wait"]);
        up.says(&["wait", "equal"]);
        up.json(&["lost", "--json"])
    };
    let lost = play("");
    let named = lost["causes"][0]["cause"]["name"]
        .as_str()
        .expect("a fault");
    assert_eq!(named, "loss-1");
    assert_eq!(play(named)["count"], 0);
}
