//! Partitions and cut links: a write on one side does not reach the other.

use super::{active_faults, await_held, holds, leader, status_of};
use crate::support::{PATIENT, Up};

/// Writes to the leader node-1. The nodes in `those` must receive the write, and the nodes in `not` must not.
fn assert_reaches_only(up: &Up, key: &str, those: &[usize], not: &[usize]) {
    up.play(&format!("put {key} 1 --to node-1; time step 100ms"));

    for n in those {
        assert!(holds(up, *n, key), "node-{n} lacks {key}");
    }
    for n in not {
        assert!(!holds(up, *n, key), "node-{n} holds {key}");
    }
}

#[test]
fn partition_causes_two_leaders_and_lost_writes_in_lowest_id() {
    let up = Up::steady(&[]);
    let output = up.says(&[
        "partition",
        "node-1",
        "/",
        "node-2,node-3",
        "--wait",
        PATIENT,
    ]);
    assert!(
        output.starts_with("partition-1: node-1 / node-2, node-3:")
            && output.ends_with("node-1 leads term 1, node-2 leads term 2"),
        "{output}"
    );
    up.says(&["put", "here", "1", "--to", "node-1"]);
    up.says(&["put", "there", "2", "--to", "node-2"]);
    let shown = up.says(&["status", "--links"]);
    assert!(
        shown.contains("⚡ partition-1") && shown.contains('✗'),
        "{shown}"
    );
    let healed = up.says(&["heal", "--wait"]);
    assert!(healed.ends_with("node-2 leads term 2"), "{healed}");
    let shown = up.says(&["status"]);
    assert!(
        shown.contains("✗ lost: 1 acknowledged write: here"),
        "{shown}"
    );
    assert!(!shown.contains('⚡'), "{shown}");
}

#[test]
fn each_lost_write_is_counted_once() {
    let up = Up::stopped(&[]);
    up.play("put k 0; time step --until equal");
    up.play("partition node-1,node-2 / node-3; time step --until 3=leader");

    up.play(
        "put kept 1 --to node-3; put k 1 --to node-1; put k 2 --to node-1; put k 3 --to node-1",
    );
    // Node-1 refuses this write, so it cannot be lost.
    up.run(&["put", "k", "4", "--to", "node-1", "--if-absent"])
        .assert()
        .code(1);
    up.says(&["delete", "k", "--to", "node-1"]);
    up.says(&["put", "here", "1", "--to", "node-1"]);
    up.play("time step 20ms");
    assert!(holds(&up, 2, "here"));

    up.play("heal; time step --until leader equal");

    // Node-1 and node-2 both discard four writes and the delete.
    let lost = &up.json(&["status", "--json"])["lost"];
    assert_eq!(lost["count"], 5, "{lost:#}");
    let events = up.says(&["logs", "--json"]);
    let events = events.lines().map(serde_json::from_str);
    let events: Vec<serde_json::Value> = events.map(|event| event.expect("JSON")).collect();
    let reported = events.iter().filter(|event| event["event"] == "lost");
    let reported: u64 = reported.filter_map(|event| event["count"].as_u64()).sum();
    assert_eq!(reported, 5);
    let shown = up.says(&["status"]);
    assert!(
        shown.contains("✗ lost: 5 acknowledged writes: here, k (4)"),
        "{shown}"
    );
}

#[test]
fn nodes_that_are_not_named_form_another_group_of_a_partition() {
    let up = Up::stopped(&["--nodes=5"]);
    up.says(&["partition", "node-1,node-4", "/", "node-3"]);
    assert_reaches_only(&up, "k", &[4], &[2, 3, 5]);
    let list = up.json(&["faults", "--json"]);
    let groups = &list["faults"][0]["groups"];
    let expected = r#"[["node-1","node-4"],["node-3"],["node-2","node-5"]]"#;
    assert_eq!(groups.to_string(), expected);
}

#[test]
fn only_the_majority_accepts_writes_in_raft() {
    let up = Up::led_by_node_1(&["--raft"]);

    let output = up.play("partition --isolate-leader");
    assert!(output.contains("leader means node-1"), "{output}");

    up.play("time step --until 1=follower; time step 1s");
    let step = up.play("put k new --no-wait; time step 50ms");
    assert!(step.contains("acknowledges put k"), "{step}");
    assert!(!holds(&up, 1, "k"));

    // The node is isolated from its peers, but clients still reach it.
    assert_ne!(status_of(&up, 1)["role"], "leader");

    up.play("heal; time step --until leader equal");
    assert!(holds(&up, 1, "k"));
}

#[test]
fn one_way_partition_drops_only_messages_of_the_first_group() {
    let up = Up::steady(&["--replication", "sync", "--write-timeout", "500ms"]);
    // Node-2 receives the write, but its responses are lost.
    up.says(&["partition", "node-2", "/", "node-1,node-3", "--one-way"]);
    let put = up
        .run(&["put", "k", "1", "--to", "node-1"])
        .assert()
        .code(1);
    let output = String::from_utf8_lossy(&put.get_output().stderr).into_owned();
    assert!(output.contains("missing: node-2"), "{output}");
    await_held(&up, 2, "k");
}

#[test]
fn random_partition_splits_off_the_smaller_half() {
    let up = Up::stopped(&["--nodes=5"]);
    let injected = up.json(&["partition", "--random", "--json"]);
    let groups = injected["set"][0]["groups"]
        .as_array()
        .expect("groups")
        .clone();
    let sizes: Vec<usize> = groups
        .iter()
        .map(|group| group.as_array().map_or(0, Vec::len))
        .collect();
    assert_eq!(sizes, [2, 3]);
    let side = |n: usize| {
        let name = format!("node-{n}");
        groups
            .iter()
            .position(|group| group.to_string().contains(&name))
    };
    let near: Vec<usize> = (2..=5).filter(|n| side(*n) == side(1)).collect();
    let far: Vec<usize> = (2..=5).filter(|n| side(*n) != side(1)).collect();
    assert_reaches_only(&up, "k", &near, &far);
}

#[test]
fn bridge_connects_two_halves() {
    let up = Up::stopped(&["--nodes=5"]);
    up.says(&["partition", "--bridge", "node-3"]);
    assert_reaches_only(&up, "k", &[2, 3], &[4, 5]);
    up.play("heal; time step --until leader equal");
}

#[test]
fn node_in_a_ring_reaches_only_its_neighbours() {
    let up = Up::stopped(&["--nodes=5"]);
    up.says(&["partition", "--ring"]);
    assert_reaches_only(&up, "k", &[2, 5], &[3, 4]);
    up.play("heal; time step --until leader equal");
}

#[test]
fn isolated_nodes_do_not_hear_each_other() {
    let up = Up::stopped(&["--nodes=4"]);
    up.says(&["isolate", "node-3", "node-4"]);
    assert_reaches_only(&up, "k", &[2], &[3, 4]);
    let matrix = up.says(&["status", "--links"]);
    let row = |n: usize| {
        let name = format!(" node-{n} ");
        let mut rows = matrix.lines().rev().filter(|line| line.starts_with(&name));
        rows.next().expect("a row").matches('✗').count()
    };
    assert_eq!([row(1), row(2), row(3), row(4)], [2, 2, 3, 3], "{matrix}");
}

/// The time runs, because `--wait` must outlast the timeout after which the leader steps down.
#[test]
fn leader_that_hears_no_majority_steps_down_in_raft() {
    let up = Up::steady(&["--raft"]);
    let old = leader(&up);

    let output = up.says(&["isolate", "leader", "--deaf", "--wait", PATIENT]);
    assert!(output.contains("deaf"), "{output}");
    assert_ne!(status_of(&up, old)["role"], "leader");

    let log = up.says(&["logs"]);
    assert!(log.contains("it hears 1 of 3 voters, no majority"), "{log}");
}

#[test]
fn leader_that_hears_no_majority_is_replaced_in_all_modes() {
    for election in ["lowest-id", "bully"] {
        let up = Up::stopped(&["--election", election, "--replication", "quorum"]);
        up.play("isolate leader --deaf; time step --until 2=leader; time step 100ms");

        // The old leader still leads its term, but can commit nothing.
        let step = up.play("put k v --no-wait; time step 50ms");
        assert!(
            step.contains("node-2 acknowledges put k"),
            "{election}: {step}"
        );
    }
}

#[test]
fn leader_that_cannot_send_is_replaced_and_follows() {
    let up = Up::led_by_node_1(&["--raft"]);

    up.play("isolate leader --mute; time step --until 1=follower leader");

    // The old leader still receives messages, so it follows the new one.
    let new = leader(&up);
    assert_ne!(new, 1);
    assert_eq!(status_of(&up, 1)["leaderId"], format!("node-{new}"));
}

#[test]
fn cut_affects_only_its_own_link() {
    let up = Up::stopped(&[]);
    up.says(&["cut", "node-1", "node-2"]);
    assert_reaches_only(&up, "k", &[3], &[2]);
    up.says(&["cut", "node-1", "node-3", "--one-way"]);
    assert_eq!(active_faults(&up), ["cut-1", "cut-2"]);
    // Two node names heal the link in both directions. The other fault remains.
    let output = up.says(&["heal", "node-2", "node-1"]);
    assert!(output.starts_with("cut-1 is undone"), "{output}");
    assert_eq!(active_faults(&up), ["cut-2"]);
    up.play("time step --until equal");
    assert!(holds(&up, 2, "k"));
}

#[test]
fn one_link_of_a_partition_can_be_healed() {
    let up = Up::stopped(&[]);
    up.says(&["partition", "node-1"]);
    let output = up.says(&["heal", "node-1", "node-3"]);
    assert!(output.contains("partition-1 is eased"), "{output}");
    assert_reaches_only(&up, "k", &[3], &[2]);
    assert_eq!(active_faults(&up), ["partition-1"]);
}

#[test]
fn partition_of_names_without_a_slash_explains_how_to_separate_them() {
    let up = Up::stopped(&[]);
    let output = up.says(&["partition", "node-2", "node-3"]);
    assert!(
        output.starts_with("partition-1: node-2, node-3 / node-1:"),
        "{output}"
    );
    let note = "node-2 and node-3 are one group, against the rest; to separate them from each other: \
                cluster partition node-2 / node-3";
    assert!(output.contains(note), "{output}");
    let output = up.says(&["partition", "node-2", "/", "node-3"]);
    assert!(!output.contains("one group"), "{output}");
}

/// Starts a Raft cluster that node-1 leads. Its time runs, because `add` needs that. A node can be added while one voter is cut off only if there are at least
/// four: the others must be a majority without the new node.
fn led_by_node_1(nodes: &str) -> Up {
    let up = Up::steady(&["--raft", "--nodes", nodes]);
    up.says(&["transfer", "node-1"]);
    up
}

/// Whether the only active fault cuts this link.
fn is_cut(up: &Up, from: usize, to: usize) -> bool {
    let list = up.json(&["faults", "--json"]);
    let links = list["faults"][0]["links"].as_array().expect("links");
    links
        .iter()
        .any(|link| link["from"] == format!("node-{from}") && link["to"] == format!("node-{to}"))
}

#[test]
fn node_added_during_a_partition_joins_the_group_of_unnamed_nodes() {
    for command in [&["partition", "node-3"][..], &["isolate", "node-3"]] {
        let up = led_by_node_1("4");
        up.says(command);
        up.says(&["add"]);
        let shown = up.says(&["faults"]);
        assert!(
            is_cut(&up, 3, 5) && is_cut(&up, 5, 3) && !is_cut(&up, 5, 1),
            "{shown}"
        );
        // Messages of the new node as leader do not reach the other side.
        up.says(&["transfer", "node-5"]);
        up.says(&["put", "k", "1"]);
        await_held(&up, 2, "k");
        assert!(!holds(&up, 3, "k"));
        assert_ne!(status_of(&up, 3)["leaderId"], "node-5");
        up.run(&["heal", "--wait"]).assert().success();
        await_held(&up, 3, "k");
    }
}

#[test]
fn healed_link_stays_healed_when_a_node_joins_a_partition() {
    let up = led_by_node_1("4");
    up.says(&["partition", "node-3"]);
    up.says(&["heal", "node-2", "node-3"]);
    up.says(&["add"]);
    let list = up.json(&["faults", "--json"]);
    let groups = list["faults"][0]["groups"].to_string();
    assert_eq!(
        groups,
        r#"[["node-3"],["node-1","node-2","node-4","node-5"]]"#
    );
    let what = list["faults"][0]["what"].as_str().expect("words");
    assert_eq!(
        what,
        "node-3 / node-1, node-2, node-4, node-5: they do not hear each other, but not between node-2 and node-3"
    );
    assert!(!is_cut(&up, 2, 3) && is_cut(&up, 5, 3));
    // The partition ends with the removal of the node that it isolates.
    up.says(&["remove", "node-3"]);
    assert!(active_faults(&up).is_empty());
}

#[test]
fn added_node_becomes_part_of_a_bridge_and_of_a_ring() {
    let up = led_by_node_1("5");
    up.says(&["transfer", "node-3"]);
    up.says(&["partition", "--bridge", "node-3"]);
    up.says(&["add"]);
    assert!(is_cut(&up, 6, 1) && is_cut(&up, 2, 6) && is_cut(&up, 1, 5));
    assert!(!is_cut(&up, 6, 3) && !is_cut(&up, 6, 4) && !is_cut(&up, 5, 6));
    up.run(&["heal", "--wait"]).assert().success();
    let up = led_by_node_1("4");
    up.says(&["partition", "--ring"]);
    up.says(&["add"]);
    // The new node is between the last and the first node, which still hear each other.
    assert!(!is_cut(&up, 5, 4) && !is_cut(&up, 5, 1) && !is_cut(&up, 1, 4));
    assert!(is_cut(&up, 5, 2) && is_cut(&up, 3, 5));
}

#[test]
fn cut_ends_when_one_of_its_nodes_is_removed() {
    let up = led_by_node_1("3");
    up.says(&["add"]);
    up.says(&["cut", "node-2", "node-4"]);
    up.says(&["link", "node-1", "node-2", "--delay", "1ms"]);
    assert_eq!(active_faults(&up), ["cut-1", "delay-1"]);
    up.says(&["remove", "node-4"]);
    assert_eq!(active_faults(&up), ["delay-1"]);
}
