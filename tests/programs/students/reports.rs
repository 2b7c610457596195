//! What the reports of `chaos` and `run` tell the author of a store with routes of its own.

use std::fs;

use crate::support::{Home, cluster_in};

const ROUTES: &str = "[put]\nrequest = 'PUT /kv/{{key}}'\njson = '{{value}}'
[answers]\nnot-done = [409]
[get]\nrequest = 'GET /kv/{{key}}'\n";
const STATUS: &str = "[status]\nrequest = 'GET /role'\nrole = '/leads'\nelections = false\n";

/// Runs the store like `--exec`, which would give it 45 s to settle.
const RECIPE: &str = "name = 'own'\nnodes = 3
[client]\nkind = 'routes'\nfile = 'routes.toml'
[timers]\nfailover = '300ms'\nsettle = '2s'
[lists]\npeers = { each = 'http://127.0.0.1:{{front.client}}', of = 'others' }
[[process]]\nname = 'node'\nports = ['client']\ncommand = ['python3', 'STORE', 'copies']
env = { NODE_ID = '{{id}}', PORT = '{{port.client}}', PEERS = '{{peers}}' }";

const STORE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/programs/students/nodes/primary.py"
);

const DOUBT: &str = "may depend on a repeated request";

/// Returns both outputs. `shape` chooses the store for `--exec`, and `more` continues `[get]` of the routes.
fn cluster(words: &str, shape: Option<&str>, more: &str, scenario: &str, exit: i32) -> String {
    let home = Home::new();
    fs::write(home.path().join("routes.toml"), format!("{ROUTES}{more}")).unwrap();
    fs::write(home.path().join("own.toml"), RECIPE.replace("STORE", STORE)).unwrap();
    fs::write(home.path().join("scenario.toml"), scenario).unwrap();
    let mut command = cluster_in(home.path(), &Vec::from_iter(words.split(' ')));
    if let Some(shape) = shape {
        let program = format!("python3 '{STORE}' {shape}");
        command.args(["--routes", "routes.toml", "--exec", &program]);
    }
    let output = command.current_dir(home.path()).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(exit), "{text}");
    text
}

/// Asserts that `text` has the parts in this order.
#[track_caller]
fn assert_tells(text: &str, parts: &[&str]) {
    parts.iter().fold(text, |rest, part| {
        let found = rest.split_once(part);
        found
            .unwrap_or_else(|| panic!("{part:?} is not at its place in:\n{text}"))
            .1
    });
}

#[test]
fn leader_that_restarts_empty_has_lost_a_write_that_its_followers_still_have() {
    let words = "chaos -q --engine own.toml --for 6s --rate 50 --seed 1 --faults crash --target leader --expect no-lost-acks";
    let text = cluster(words, None, STATUS, "", 1);
    let parts = [
        "for example, key ",
        " s  node-1 acknowledged ",
        "at the end  node-1 has ",
        ", node-3 has ",
        "latency",
        "FAILED: lost write: ",
    ];
    assert_tells(&text, &parts);
    // The node may still acknowledge the write after the fault has begun.
    assert_tells(&text, &["for example", " s  fault: node-1: killed"]);
}

#[test]
fn run_that_can_neither_pass_nor_fail_ends_before_its_faults() {
    let text = cluster(
        "chaos --for 1h",
        Some("forwards"),
        "leader-only = true",
        "",
        4,
    );
    assert_tells(
        &text,
        &[
            "ended before any fault was injected",
            "UNKNOWN: ",
            "give --expect",
        ],
    );
}

#[test]
fn leader_that_refuses_although_its_peers_answer_is_named() {
    let text = cluster("chaos", Some("miscounts"), STATUS, "", 4);
    let parts = ["too few copies", "the leader itself", "got the answer 200"];
    assert_tells(&text, &parts);
    assert!(!text.contains("host names"), "{text}");
}

#[test]
fn write_that_only_a_follower_lacks_is_a_difference_and_no_loss() {
    let scenario = "name = 'own'\npromise = 'no-lost-acks'
        [[step]]\nkill = 'node-3'
        [[step]]\nput = { key = 'x', value = 1, node = 'node-1' }
        [[step]]\nrevive = 'node-3'
        [[step]]\neventually = { up = 3 }";
    let text = cluster(
        "run scenario.toml --engine own.toml",
        None,
        STATUS,
        scenario,
        4,
    );
    let values = "at the end  node-1 has 1, node-2 has 1, node-3 has no value";
    assert_tells(&text, &["0 lost", "node-1 acknowledged x = 1", values]);
}

#[test]
fn stale_read_after_a_repeated_forwarded_write_names_nodes_times_and_the_repetition() {
    let scenario = "name = 'own'\npromise = 'linearizable'
        [[step]]\nhold = { from = 'node-2', to = 'node-1', messages = 'copies' }\nname = 'again'
        [[step]]\nput = { key = 'x', value = 1, node = 'node-2' }
        [[step]]\nput = { key = 'x', value = 2, node = 'node-1' }
        [[step]]\nrelease = 'again'";
    let text = cluster("run scenario.toml", Some("forwards"), STATUS, scenario, 1);
    assert_tells(&text, &["read → 1, at node-1, from ", DOUBT]);
}

#[test]
fn failure_under_duplicates_is_doubted_unless_they_spare_the_leader() {
    for key in ["", "spare-leader = true"] {
        let scenario = format!(
            "name = 'own'
            [[step]]\nlink = {{ from = 'node-2', to = 'node-1', duplicate = '100%' }}\n{key}
            [[step]]\nget = {{ key = 'x', expect = {{ value = 1 }} }}"
        );
        let text = cluster("run scenario.toml", Some("forwards"), STATUS, &scenario, 1);
        assert_eq!(text.contains(DOUBT), key.is_empty(), "{text}");
    }
}
