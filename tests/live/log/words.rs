//! The sentences that the server gives to the page.

use serde_json::Value;

use super::fields::records;
use crate::support::{Up, await_that, get};

/// Waits for a recorded event of this kind, and returns a field of the first one.
fn recorded(up: &Up, kind: &str, field: &str) -> String {
    let is_wanted = |record: &Value| record["event"]["event"] == kind;
    await_that(kind, || records(up).iter().any(is_wanted));

    let record = records(up).into_iter().find(is_wanted).expect("an event");
    record["event"][field].as_str().expect("text").to_owned()
}

fn lose_a_write(up: &Up) {
    up.play("isolate node-1; put k 1 --to node-1; time step --until 2=leader");
    up.play("heal; time step --until leader equal");
}

#[test]
fn raft_node_asks_for_pre_votes() {
    let up = Up::stopped(&["--raft"]);
    up.play("kill leader; time step --until leader");

    assert!(recorded(&up, "election", "text").ends_with("asks for pre-votes"));
    assert!(recorded(&up, "leader", "text").starts_with("leads term"));
}

#[test]
fn asynchronous_write_is_lost_without_nested_brackets_and_never_committed() {
    let up = Up::stopped(&[]);
    up.play("put before 1; time step --until equal");
    lose_a_write(&up);

    let text = recorded(&up, "lost", "text");
    assert!(
        text.contains("k; the log of node-2 replaced it; isolate-1 kept"),
        "{text}"
    );
    assert!(!Value::from(records(&up)).to_string().contains("committed"));
}

#[test]
fn french_cluster_has_a_french_page_and_recording() {
    let up = Up::stopped(&["--lang", "fr"]);
    lose_a_write(&up);

    for kind in ["fault-set", "fault-undone"] {
        assert_eq!(
            recorded(&up, kind, "what"),
            "node-1 : coupé de tous les autres"
        );
    }
    assert!(recorded(&up, "lost", "because").starts_with("la panne isolate-1"));

    let live = get(&format!(
        "{}/",
        up.state()["control"].as_str().expect("a URL")
    ));
    let file = tempfile::NamedTempFile::new().expect("a file");
    up.run(&["save"]).arg(file.path()).assert().success();
    let saved = std::fs::read_to_string(file.path()).expect("a page");

    for page in [live, saved] {
        assert!(page.contains("<html lang=fr>"));
    }
}

#[test]
fn answer_to_a_fault_speaks_only_of_the_mode_that_runs() {
    for election in ["raft", "bully", "lowest-id"] {
        let up = Up::stopped(&["--election", election]);
        up.play("time step 100ms");

        let answer = up.says(&["isolate", "follower"]);
        assert!(answer.contains("expect:"), "{answer}");
        assert_eq!(answer.contains("lost"), election == "lowest-id", "{answer}");
    }
}
