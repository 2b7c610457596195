//! Duration, names and healing of faults.

use super::{active_faults, logged};
use crate::support::{Up, await_that};

#[test]
fn fault_with_a_duration_ends_without_its_client() {
    let up = Up::steady(&[]);
    let output = up.says(&["cut", "node-2", "node-3", "--for", "300ms"]);
    assert!(
        output.contains("undo:   cluster heal cut-1; by itself in 300ms"),
        "{output}"
    );
    up.says(&["pause", "node-3", "--for", "300ms"]);
    await_that("both faults have ended", || active_faults(&up).is_empty());
    assert!(logged(&up, "✓ cut-1 is undone: its time is over"));
    await_that("node-3 runs again", || {
        up.says(&["status"]).contains("3 of 3 up")
    });
}

#[test]
fn each_fault_has_a_unique_name_by_which_it_is_healed() {
    let up = Up::stopped(&[]);
    assert_eq!(up.says(&["faults"]), "no fault is active");
    assert_eq!(up.says(&["heal"]), "no fault was active");
    up.says(&["link", "node-1", "node-2", "--delay", "5ms"]);
    up.says(&["link", "node-1", "node-2", "--delay", "5ms"]);
    up.says(&["link", "all", "--loss", "1%", "--for", "90m"]);
    assert_eq!(active_faults(&up), ["delay-1", "delay-2", "loss-1"]);
    let table = up.says(&["faults"]);
    for part in [
        "node-1 ↔ node-2: 5ms late",
        "all → all: 1 % lost",
        "cluster link",
        "1h ",
    ] {
        assert!(table.contains(part), "{part}: {table}");
    }
    up.says(&["heal", "delay-1"]);
    assert_eq!(active_faults(&up), ["delay-2", "loss-1"]);
    // Names are not reused.
    up.says(&["link", "node-1", "node-2", "--delay", "5ms"]);
    assert_eq!(active_faults(&up), ["delay-2", "loss-1", "delay-3"]);
    up.says(&["heal"]);
    assert!(active_faults(&up).is_empty());
}

#[test]
fn heal_does_not_revive_dead_nodes() {
    let up = Up::stopped(&[]);

    let status = up.play("kill node-3; isolate node-2; heal; time step 100ms; status");

    assert!(status.contains("2 of 3 up"), "{status}");
}

#[test]
fn response_shows_how_roles_were_resolved() {
    let up = Up::stopped(&["--nodes", "5"]);
    let injected = up.json(&["isolate", "minority", "leader", "--json"]);
    let roles = injected["set"][0]["roles"]
        .as_array()
        .expect("roles")
        .clone();
    let nodes = |role: &str| {
        let mut roles = roles.iter().filter(|resolved| resolved["role"] == role);
        roles.next().expect("the role")["nodes"].clone()
    };
    assert_eq!(nodes("leader").to_string(), "[\"node-1\"]");
    let minority = nodes("minority");
    let minority = minority.as_array().expect("nodes");
    assert!(minority.len() == 2 && !minority.contains(&"node-1".into()));
    for (role, count) in [("follower", 1), ("random", 1), ("majority", 3), ("all", 5)] {
        let injected = up.json(&["client", role, "--delay", "1ms", "--json"]);
        assert_eq!(
            injected["set"].as_array().map(Vec::len),
            Some(count),
            "{role}"
        );
    }
}

#[test]
fn events_report_injected_and_healed_faults() {
    let up = Up::stopped(&[]);
    up.says(&["cut", "node-1", "node-2"]);
    up.says(&["heal"]);
    let events = up.says(&["logs", "--json"]);
    for part in [
        r#""event":"fault-set","name":"cut-1","what":"node-1 ↔ node-2: cut""#,
        r#""event":"fault-undone","name":"cut-1""#,
        r#""by":"cluster heal""#,
    ] {
        assert!(events.contains(part), "{part}: {events}");
    }
    await_that("`up` prints the event", || {
        up.printed().contains("✓ cut-1 is undone")
    });
}
