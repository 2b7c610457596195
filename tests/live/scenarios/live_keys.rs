//! The keys that only live runs play.

use cluster::internals::trials::scenario::Scenario;
use serde_json::Value as Json;
use tempfile::TempDir;

use super::{run, written};

fn on_raft(steps: &str) -> String {
    format!(
        "name = 'x'\ncluster = {{ election = 'raft', replication = 'quorum' }}\nstep = [{steps}]"
    )
}

fn play(steps: &str) -> Json {
    let home = TempDir::new().expect("a directory");
    let file = written(&home, &on_raft(steps));
    let output = run(&home, &["--json", &file]).output().expect("the binary");
    serde_json::from_slice(&output.stdout).expect("a report")
}

#[test]
fn clients_write_during_the_following_steps() {
    let report = play(
        "{ after = 'leader', one-leader-per-term = true, clients = { count = 3, every = '5ms' } },
         { bind = { old = 'leader', others = 'followers' }, kill = 'old' },
         { elects = 'others' },
         { section = { rounds = 20 }, wait = '20ms', get = { key = 'x', consistency = 'linearizable' } }",
    );
    assert_eq!(report["asWritten"], true, "{report:#}");
    assert!(report["acknowledged"].as_u64() > Some(0), "{report:#}");
}

#[test]
fn http_names_the_wrong_field() {
    let report = play(
        "{ http = { node = 'all', request = 'GET /status', status = 200, json = { nodeId = '$node' } } },
         { http = { node = 'node-2', request = 'GET /status', status = 200, json = { totalKeys = 7 } } }",
    );
    assert_eq!(report["failed"]["line"], 4, "{report:#}");
    let what = report["failed"]["what"].as_str().expect("a text");
    assert!(
        what.contains("\"totalKeys\": 7") && what.contains("node-2 answered 200"),
        "{what}"
    );
}

#[test]
fn section_begins_again_only_if_its_remembered_leader_has_changed() {
    for (remember, attempts) in [(true, 2), (false, 1)] {
        let report = play(&format!(
            "{{ section.attempts = 2, after = 'leader', remember = {remember}, bind = {{ old = 'leader', others = 'rest' }} }},
             {{ isolate = 'old' }}, {{ elects = 'others' }}, {{ always.up = 9 }}"
        ));
        assert_eq!(report["asWritten"], false);
        assert_eq!(
            report["steps"].as_array().map(Vec::len),
            Some(2 * attempts),
            "{report:#}"
        );
    }
}

#[test]
fn simulator_refuses_a_live_key_in_its_line() {
    let home = TempDir::new().expect("a directory");
    let file = written(
        &home,
        "name = 'x'\n[[step]]\nafter = 'leader'\nclients.count = 1",
    );

    let refused = run(&home, &["--sim", &file]).assert().code(2);
    refused.stderr(predicates::str::contains(
        "line 4, clients: only `cluster run` without --sim",
    ));
}

#[test]
fn wrong_keys_are_refused_with_the_reason() {
    for (step, why) in [
        ("clients.count = 33", "from 0 to 32"),
        ("clients = { count = 1, keys = [] }", "at least one key"),
        (
            "clients.count = 1, kill = 'leader'",
            "a step does one thing",
        ),
        ("kill = 'leader', paths = ['/a']", "only link and cut"),
        ("elects = 'others'", "no node is called others"),
        ("bind.leader = 'follower'", "names no node or role"),
        ("wait = '1s', section.attempts = 0", "1 to 100"),
        ("wait = '1s', max-terms = 2", "expected elects"),
        (
            "http = { request = 'GET status', status = 200 }",
            "a method and a path",
        ),
    ] {
        let error = Scenario::read(&on_raft(&format!("{{ {step} }}"))).expect_err(step);
        assert!(error.message.contains(why), "{step}: {error}");
    }
}
