//! `without` in `[cluster]`, and `chaos` on such a cluster: the promise of Raft is violated or not checked, and
//! never held.

use assert_cmd::assert::Assert;
use predicates::str::contains;
use serde_json::{Value as Json, json};
use tempfile::TempDir;

use super::{run, written};
use crate::support::cluster_in;

/// Writes a key, and restarts all nodes. `head` has further keys of the file.
fn restart_without(rule: &str, head: &str) -> String {
    format!(
        r#"name = "all nodes restart"
{head}
[cluster]
election = "raft"
replication = "quorum"
without = ["{rule}"]

[[step]]
put = {{ key = "x", value = 1 }}
[[step]]
kill = "all"
[[step]]
revive = "all"
[[step]]
eventually = "leader"
"#
    )
}

fn play(text: &str, flags: &[&str]) -> Assert {
    let home = TempDir::new().expect("a directory");
    let file = written(&home, text);

    run(&home, &[&[file.as_str()], flags].concat()).assert()
}

#[test]
fn expected_loss_goes_as_written_live_and_in_virtual_time() {
    let text = restart_without("persistent-log", r#"verdict = "broken""#);

    for flags in [&["--json"][..], &["--json", "--sim"]] {
        let played = play(&text, flags).success();
        let report: Json = serde_json::from_slice(&played.get_output().stdout).expect("JSON");

        assert_eq!(report["without"], json!(["persistent-log"]));
        assert_eq!(report["lost"], 1);
    }
}

#[test]
fn unexpected_harm_fails_the_scenario() {
    play(&restart_without("persistent-log", ""), &["--sim"])
        .code(1)
        .stdout(contains("leader completeness"))
        .stdout(contains(
            "without persistent-log, a restarted node has an empty log",
        ));
}

#[test]
fn cluster_without_the_no_op_settles_and_is_not_called_safe() {
    play(&restart_without("no-op", ""), &["--sim"])
        .success()
        .stdout(contains(
            "went as written; the promise was not checked, because Raft is unsafe without no-op",
        ));

    let named = format!("promise = 'linearizable'\n{}", restart_without("no-op", ""));
    play(&named, &["--sim"]).code(4);
}

#[test]
fn mistakes_name_the_key_and_what_is_expected() {
    let no_op = restart_without("no-op", "");
    let torn = r#"disk = { node = "all", corrupt-tail = true }"#;

    for (text, expected) in [
        (restart_without("nop", ""), "`election-restriction`"),
        (
            no_op.replace("quorum", "async"),
            r#"replication = "quorum""#,
        ),
        (no_op.replace(r#"kill = "all""#, torn), "stores nothing"),
    ] {
        play(&text, &["--check"])
            .code(2)
            .stderr(contains("line 6, without"))
            .stderr(contains(expected));
    }
}

#[test]
fn chaos_that_shows_no_harm_is_unknown() {
    let home = TempDir::new().expect("a directory");
    let up = "--raft --without no-op";
    let flags = ["chaos", "--sim", "--up", up, "--for", "3s", "--seed", "1"];

    cluster_in(home.path(), &flags)
        .assert()
        .code(4)
        .stdout(contains("raft + quorum without no-op, 3 nodes"))
        .stdout(contains("Raft is unsafe without no-op"))
        .stdout(contains("--sim --up '--raft --without no-op'"));
}
