//! Adding and removing members, and transferring leadership, while clients write.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crate::support::{PATIENT, STEADY, Up, await_that, get};

/// Returns the id of each member that the leader knows, and whether it votes.
fn members(up: &Up) -> Vec<(String, bool)> {
    // The leader may just have been removed.
    up.run(&["wait", "leader", PATIENT]).assert().success();
    let status = up.json(&["status", "--json"]);
    let leader = status["leader"].as_str().expect("a leader");
    let rows = status["nodes"].as_array().expect("rows");
    let row = rows.iter().find(|row| row["id"] == leader).expect("a row");
    let members = row["answer"]["members"].as_array().expect("members");
    members
        .iter()
        .map(|member| {
            (
                member["id"].as_str().expect("an id").to_owned(),
                member["voter"] == true,
            )
        })
        .collect()
}

/// Returns a number from the status of a node. `cluster status` would leave out a node that answers late.
fn number_of(up: &Up, node: usize, field: &str) -> u64 {
    let status = get(&format!("{}/status", up.url(node)));
    let status: serde_json::Value = serde_json::from_str(&status).expect("a status");

    status[field].as_u64().expect("a number")
}

/// Runs a command that must fail, and returns its error.
fn fails(up: &Up, arguments: &[&str]) -> String {
    let failed = up.run(arguments).assert().code(1);
    String::from_utf8_lossy(&failed.get_output().stderr).into_owned()
}

fn voters(up: &Up) -> Vec<String> {
    members(up)
        .into_iter()
        .filter(|(_, voter)| *voter)
        .map(|(id, _)| id)
        .collect()
}

#[test]
fn added_node_catches_up_votes_and_counts_for_the_majority() {
    let up = Up::steady(&["--raft", "--snapshot-every", "10"]);
    let leader = crate::faults::leader(&up);
    for n in 0..50 {
        up.put_at(leader, &format!("k{n}"), r#""v""#);
    }
    let added = up.json(&["add", "--json"]);
    assert_eq!(added["id"], "node-4");
    assert!(
        added["url"]
            .as_str()
            .is_some_and(|url| url.starts_with("http://127.0.0.1:"))
    );
    assert_eq!(voters(&up), ["node-1", "node-2", "node-3", "node-4"]);
    up.run(&["wait", "equal", PATIENT]).assert().success();
    assert_eq!(up.says(&["get", "k49", "--from", "node-4"]), "v");
    // Three of five nodes are a majority, so the added nodes count.
    assert_eq!(up.says(&["add"]).split(' ').next(), Some("node-5"));
    up.play("kill node-1 node-2");
    up.fast_forward("leader");
    up.says(&["put", "of-five", "three"]);
}

#[test]
fn removed_leader_frees_its_port() {
    let up = Up::start_on_own_ports(&[&["--raft"][..], &STEADY].concat());
    up.says(&["put", "k", "v"]);
    let leader = up.json(&["status", "--json"])["leader"]
        .as_str()
        .expect("a leader")
        .to_owned();
    let n: usize = leader[5..].parse().expect("a number");
    let url = up.url(n);
    assert_eq!(up.says(&["remove", &leader]), format!("{leader} removed"));
    std::net::TcpListener::bind(url.trim_start_matches("http://")).expect("its port is free");
    up.run(&["wait", "leader", PATIENT]).assert().success();
    assert!(!voters(&up).contains(&leader));
    assert_eq!(voters(&up).len(), 2);
    assert_eq!(up.says(&["get", "k"]), "v");
    up.says(&["put", "k", "w"]);
    let removed = up.run(&["kill", &leader]).assert();
    let message = String::from_utf8_lossy(&removed.code(1).get_output().stderr).into_owned();
    assert!(message.contains(&leader), "{message}");
    // The name of a removed node is not reused.
    assert_eq!(up.json(&["add", "--json"])["id"], "node-4");
}

#[test]
fn last_node_cannot_be_removed() {
    let up = Up::steady(&["--raft", "--nodes", "2"]);
    up.says(&["remove", "node-2"]);
    let last = up.run(&["remove", "node-1"]).assert();
    let message = String::from_utf8_lossy(&last.code(1).get_output().stderr).into_owned();
    assert!(message.contains("last"), "{message}");
    up.says(&["put", "k", "v"]);
}

#[test]
fn leadership_is_transferred_while_clients_write() {
    let up = Up::steady(&["--raft"]);
    let (stop, written) = (AtomicBool::new(false), AtomicU64::new(0));
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !stop.load(Ordering::Relaxed) {
                let n = written.load(Ordering::Relaxed);
                up.run(&["put", &format!("k{n}"), "v"]).assert().success();
                written.fetch_add(1, Ordering::Relaxed);
            }
        });
        for _ in 0..2 {
            for node in ["node-1", "node-2", "node-3"] {
                assert_eq!(up.says(&["transfer", node]), format!("{node} leads"));
            }
        }
        up.says(&["transfer"]);
        stop.store(true, Ordering::Relaxed);
    });
    up.run(&["wait", "equal", PATIENT]).assert().success();
    let keys = up.says(&["keys"]).lines().count() as u64;
    assert_eq!(keys, written.load(Ordering::Relaxed));
    assert_eq!(up.json(&["status", "--json"])["lost"]["count"], 0);
}

#[test]
fn transfer_to_a_dead_node_fails_and_the_leader_continues() {
    let up = Up::steady(&["--raft"]);
    let status = up.json(&["status", "--json"]);
    let dead = if status["leader"] == "node-3" {
        "node-2"
    } else {
        "node-3"
    };
    up.says(&["kill", dead]);
    up.run(&["transfer", dead]).assert().code(1);
    up.says(&["put", "k", "v"]);
    up.run(&["transfer", "node-9"]).assert().code(1);
}

#[test]
fn removal_is_refused_if_it_would_leave_no_majority() {
    let up = Up::steady(&["--raft"]);
    up.says(&["transfer", "node-1"]);
    up.says(&["kill", "node-3"]);

    // Then the leader has not heard node-3 for an election timeout.
    up.play("time stop; time step 2500ms; time run");

    let refused = up.run(&["remove", "node-2"]).assert();
    let message = String::from_utf8_lossy(&refused.code(1).get_output().stderr).into_owned();
    assert!(
        message.contains("revive, resume or reconnect node-3 first"),
        "{message}"
    );
    up.says(&["put", "k", "v"]);
}

#[test]
fn change_of_members_without_a_majority_fails_instead_of_waiting_forever() {
    // A command gives up after ten election timeouts.
    let up = Up::led_by_node_1(&["--raft", "--heartbeat=20ms", "--election-timeout=100ms"]);
    up.play("kill node-2 node-3; time run");

    up.run(&["remove", "node-3"]).assert().code(1);
    up.run(&["add"]).assert().code(1);
}

#[test]
fn members_cannot_change_in_other_modes() {
    let up = Up::steady(&[]);
    for arguments in [
        &["add"][..],
        &["remove", "node-3"],
        &["transfer"],
        &["transfer", "node-2"],
    ] {
        let refused = up.run(arguments).assert();
        let message = String::from_utf8_lossy(&refused.code(1).get_output().stderr).into_owned();
        assert!(
            message.contains("lowest-id + async") && message.contains("--raft"),
            "{message}"
        );
    }
    assert_eq!(up.json(&["status", "--json"])["total"], 3);
}

/// Starts a change of members while node-1 leads, and kills the nodes that could confirm it. Returns the error of the
/// command.
fn with_unknown_outcome(up: &Up, change: &[&str]) -> String {
    up.says(&["transfer", "node-1"]);
    // A leader changes no members before it has committed an entry of its own term.
    up.says(&["put", "before", "the change"]);
    // Heartbeats of the leader arrive, but its entries do not.
    up.says(&[
        "link",
        "from",
        "node-1",
        "--only",
        "replicate",
        "--loss",
        "100%",
    ]);
    let before = number_of(up, 1, "lastIndex");
    std::thread::scope(|scope| {
        let changing = scope.spawn(|| fails(up, change));
        await_that("it is in the log", || {
            number_of(up, 1, "lastIndex") > before
        });
        up.says(&["kill", "node-2"]);
        up.says(&["kill", "node-1"]);
        changing.join().expect("what it says")
    })
}

#[test]
fn node_stays_up_and_can_be_removed_if_the_outcome_of_its_addition_is_unknown() {
    // The first node to return decides: node-2 does not have the change in its log, node-1 does.
    for (first, role) in [("node-2", "not a member"), ("node-1", "learner")] {
        let up = Up::steady(&["--raft"]);
        let message = with_unknown_outcome(&up, &["add"]);
        for part in [
            "outcome unknown",
            "node-4 stays up",
            "cluster remove node-4",
            "killed: node-1, node-2",
            "loss-1 (node-1 → all",
        ] {
            assert!(message.contains(part), "{message}");
        }
        up.says(&["heal"]);
        up.says(&["revive", first]);
        // A node that is no member follows no leader, and the conditions leave it out.
        up.fast_forward("leader equal");
        let has_role = |row: &str| {
            ["node-4", " up ", role]
                .iter()
                .all(|part| row.contains(part))
        };
        await_that(format!("node-4 is up and {role}"), || {
            up.says(&["status"]).lines().any(has_role)
        });
        assert_eq!(up.says(&["remove", "node-4"]), "node-4 removed");
        up.run(&["revive", "all", "--wait"]).assert().success();
        assert_eq!(voters(&up), ["node-1", "node-2", "node-3"]);
        assert_eq!(members(&up).len(), 3);
        up.says(&["put", "k", "v"]);
    }
}

#[test]
fn removal_with_unknown_outcome_can_be_repeated() {
    for first in ["node-2", "node-1"] {
        let up = Up::steady(&["--raft"]);
        let message = with_unknown_outcome(&up, &["remove", "node-3"]);
        for part in ["outcome unknown", "cluster remove node-3 to try again"] {
            assert!(message.contains(part), "{message}");
        }
        up.says(&["heal"]);
        up.says(&["revive", first]);
        up.says(&["revive", "all"]);
        up.fast_forward("leader equal");
        assert_eq!(up.says(&["remove", "node-3"]), "node-3 removed");
        // Node-3 may have been the leader.
        up.run(&["wait", "leader", PATIENT]).assert().success();
        assert_eq!(voters(&up), ["node-1", "node-2"]);
        up.says(&["put", "k", "v"]);
    }
}

#[test]
fn transfer_times_out_if_the_leader_does_not_answer() {
    let up = Up::steady(&["--raft", "--nodes", "2"]);
    up.says(&["transfer", "node-1"]);
    // On this disk the leader cannot persist anything, so it neither accepts nor refuses the transfer.
    up.says(&["disk", "node-1", "--slow", "10m"]);
    let message = fails(&up, &["transfer", "node-2"]);
    for part in [
        "outcome unknown: the leader node-1",
        "within 15s",
        "cluster faults",
        "cluster kill node-1",
    ] {
        assert!(message.contains(part), "{message}");
    }
    up.says(&["heal"]);
    up.run(&["wait", "leader", PATIENT]).assert().success();
}

#[test]
fn deposed_leader_cannot_remove_a_member() {
    let flags = ["--raft", "--nodes", "5"];
    let up = Up::steady(&[&flags[..], &["--no-check-quorum", "--no-pre-vote"]].concat());
    up.says(&["transfer", "node-1"]);
    up.says(&["isolate", "node-1"]);
    let leader = || {
        let status = up.json(&["status", "--json"]);
        status["leader"].as_str().map(str::to_owned)
    };
    await_that("another leads", || {
        up.play("time stop; time step 2s; time run");
        leader().is_some_and(|id| id != "node-1")
    });
    let message = up.says(&["add"]);
    assert!(message.contains("node-6"), "{message}");
    // Now only node-1 believes that it leads, and it does not know node-6.
    up.says(&["pause", &leader().expect("a leader"), "node-6"]);
    let message = fails(&up, &["remove", "node-6"]);
    assert!(
        message.contains("no majority confirms that it leads"),
        "{message}"
    );
    up.says(&["heal"]);
    up.fast_forward("leader equal");
    assert_eq!(voters(&up).len(), 6);
    assert_eq!(up.says(&["remove", "node-6"]), "node-6 removed");
    assert_eq!(voters(&up).len(), 5);
}

#[test]
fn members_do_not_change_if_a_dead_node_would_be_needed_for_the_majority() {
    let up = Up::steady(&["--raft"]);
    up.says(&["wait", "equal", PATIENT]);
    up.says(&["kill", "node-3"]);
    // The leader has heard node-3 a moment ago, so it may still count it.
    for change in [&["remove", "node-2"][..], &["add"]] {
        let message = fails(&up, change);
        assert!(
            message.contains("revive, resume or reconnect node-3 first"),
            "{message}"
        );
    }
    up.says(&["put", "k", "v", "--retry"]);
}
