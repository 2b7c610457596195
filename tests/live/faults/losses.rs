//! `cluster lost` explains why acknowledged writes were lost.

use crate::support::{Up, assert_has, assert_has_all};

#[test]
fn lost_command_names_the_fault_the_leaders_and_the_values() {
    let up = Up::stopped(&[]);
    assert!(
        up.says(&["lost"])
            .starts_with("✓ no acknowledged write was lost")
    );

    up.play("put x 1; put kept 1; time step --until equal");
    up.play("partition node-1 / node-2,node-3; time step --until 2=leader");
    up.play("put x <2> --to node-1; delete kept --to node-1; put x 3 --to node-2");
    up.play("heal; time step --until leader equal");

    let causes = up.says(&["lost"]);
    assert!(
        causes.starts_with("✗ 2 acknowledged writes are lost"),
        "{causes}"
    );
    let because = "acknowledged by node-1 after node-2 had become leader (partition-1: ";
    assert!(causes.contains(&format!("2 writes: {because}")), "{causes}");

    let story = up.says(&["lost", "x"]);
    for part in [
        "✗ x = \"<2>\" is lost",
        "node-1 acknowledged it as leader of term 1",
        "node-1 discarded it to match the log of node-2",
        because,
        "cluster up --raft",
        "node-2 leads and has 3",
    ] {
        assert!(story.contains(part), "{part:?} is missing: {story}");
    }
    let story = up.says(&["lost", "kept"]);
    assert!(story.starts_with("✗ the delete of kept is lost"), "{story}");

    let events = up.says(&["logs"]);
    let logged = "partition-1 kept the writes of node-1 from the next leader";
    assert!(events.contains(logged), "{events}");

    let report = up.json(&["lost", "x", "--json"]);
    assert_eq!(report["count"], 1, "{report:#}");
    assert_eq!(report["writes"][0]["cause"]["kind"], "fault", "{report:#}");
}

#[test]
fn write_on_a_wiped_disk_is_lost_because_of_the_disk() {
    let up = Up::stopped(&[]);

    let causes = up.play("kill node-2 node-3; put x 1; kill node-1 --wipe; lost");

    let because = "1 write: the disk of node-1, which alone held the writes, was wiped";
    assert!(causes.contains(because), "{causes}");
}

#[test]
fn wiped_disks_are_the_cause_although_a_removed_follower_held_the_write_too() {
    let up = Up::steady(&["--raft"]);
    up.play("put k v; wait equal; remove follower; kill all --wipe");

    let story = up.says(&["lost", "k"]);
    assert_has_all(&story, &["were wiped", "was removed", "no other node held"]);
    assert!(!story.contains("prevented by"), "{story}");
}

#[test]
fn killed_followers_are_the_cause_and_a_short_delay_is_not() {
    let up = Up::stopped(&[]);
    up.play("kill node-2 node-3; link all --delay 60ms; put k v; time step 5s; kill node-1");
    up.play("revive node-2; time step --until leader; revive all; time step --until leader equal");

    let story = up.says(&["lost", "k"]);
    assert_has(&story, "to node-2 and node-3, which were killed");
}

#[test]
fn dropped_copy_is_the_cause_and_a_fault_that_it_has_survived_is_not() {
    let up = Up::stopped(&[]);
    up.play("time step 100ms; link all --delay 60ms; put k v");
    up.play("time drop --to node-2 --kind append; time drop --to node-3 --kind append");
    up.play("kill node-1; time step 10s; revive all; time step 10s");

    let story = up.says(&["lost", "k"]);
    assert_has(&story, "the copy from node-1 to node-2 was dropped");
}

#[test]
fn missing_rule_is_the_cause_of_a_lost_commit() {
    let up = Up::led_by_node_1(&["--raft", "--without=election-restriction"]);
    up.play("isolate 3; put k v --no-wait; time step 50ms; kill 1; heal");
    up.play("time expire 2; time drop --from node-2 --to node-3; time expire 3; time step 50ms");
    up.play("revive 1; time step 500ms");

    let story = up.says(&["lost", "k"]);
    assert_has(&story, "without election-restriction, a voter ignores");
    assert!(!story.contains("prevented by"), "{story}");
}

#[test]
fn write_is_kept_if_the_run_is_repeated_without_the_fault_that_lost_names() {
    let faults = [
        ("duplicate-1", "link from node-1 --duplicate 50%"),
        ("loss-1", "link from node-1 --only replicate --loss 100%"),
        ("delay-1", "link node-2 node-3 --delay 5ms"),
    ];
    let play = |left_out: &str| {
        let up = Up::stopped(&[]);
        for (_, command) in faults.iter().filter(|(name, _)| *name != left_out) {
            up.play(command);
        }

        up.play("put x 1; time step 100ms; kill node-1; time step --until leader");
        up.play("revive node-1; time step --until leader equal");

        up.json(&["lost", "--json"])
    };
    let lost = play("");
    let named = lost["causes"][0]["cause"]["name"]
        .as_str()
        .expect("a fault");
    assert_eq!(named, "loss-1");
    assert_eq!(play(named)["count"], 0);
}

#[test]
fn lost_knows_each_key_that_status_names_after_a_restart() {
    let directory = tempfile::tempdir().expect("a directory");
    let data = directory.path().join("data");
    let flags = ["--data-dir", data.to_str().expect("a path")];
    let mut up = Up::stopped(&flags);
    up.play("isolate node-1; put k v --to node-1; kill node-1; time step --until leader");
    up.play("put other 1; down");
    up.ended();

    let up = Up::stopped(&flags);
    let status = up.play("time step --until equal; status");
    assert!(status.contains("1 acknowledged write: k"), "{status}");

    let all = up.says(&["lost"]);
    assert!(all.contains("keys: k"), "{all}");
    let story = up.says(&["lost", "k"]);
    assert!(story.contains("a write of k is lost"), "{story}");
    assert!(story.contains("node-1 acknowledged it"), "{story}");
    let report = up.json(&["lost", "k", "--json"]);
    assert_eq!(report["count"], 1);
    assert_eq!(report["unexplained"][0]["key"], "k");
    assert_eq!(
        up.says(&["lost", "other"]),
        "no lost write of other is known"
    );
}

#[test]
fn lost_shows_values_as_they_were_written() {
    let up = Up::stopped(&[]);
    let values = ["12e4567", "123456789012345678901234567890"];
    up.says(&["kill", "node-2", "node-3"]);
    for value in values {
        up.says(&["put", "k", value]);
    }
    up.says(&["kill", "node-1", "--wipe"]);

    let story = up.says(&["lost", "k"]);
    let report = up.json(&["lost", "k", "--json"]);
    assert_eq!(report["count"], 2);
    for (position, value) in values.into_iter().enumerate() {
        assert!(story.contains(&format!("k = {value} is lost")), "{story}");
        assert_eq!(report["writes"][position]["value"], value);
    }
}
