//! The condition `log`, live and in virtual time.

use serde_json::Value as Json;
use tempfile::TempDir;

use super::{run, written};

const RAFT: &str = "election = 'raft', replication = 'quorum', check-quorum = false";
/// With these, a stall of five seconds neither starts an election nor fails a write.
const LONG_TIMEOUTS: &str = "election-timeout = '10s', write-timeout = '6s'";
const UNKNOWN: i32 = 4;
const LIVE_AND_SIMULATED: [&[&str]; 2] = [&["--json"], &["--json", "--sim"]];

/// Returns the exit code, and the JSON report, or without `--json` the steps and errors.
fn play(cluster: &str, steps: &str, flags: &[&str]) -> (Option<i32>, String) {
    let home = TempDir::new().expect("a directory");
    let text = format!("name = 'x'\ncluster = {{ {cluster} }}\nstep = [{steps}]");
    let file = written(&home, &text);

    let arguments = [flags, &[&file]].concat();
    let output = run(&home, &arguments).output().expect("the binary");
    let printed = if flags.contains(&"--json") {
        output.stdout
    } else {
        output.stderr
    };

    let printed = String::from_utf8(printed).expect("text");
    (output.status.code(), printed)
}

#[test]
fn entry_is_committed_only_when_its_copy_arrives() {
    let steps = "
        { after = 'leader', remember = true, put = { key = 'a', value = 1 } },
        { always = { node = 'old-leader', log = { key = 'a', value = 1, is = 'committed' } } },
        { link = { from = 'old-leader', only = ['replicate'], loss = '100%' } },
        { put = { key = 'a', value = 2, node = 'old-leader', expect = 'unknown' } },
        { eventually = { node = 'old-leader', log = { key = 'a', value = 2, is = 'uncommitted' } } },
        { after = { node = 'follower', log = { key = 'a', value = 2, is = 'absent' } }, heal = true },
        { put = { key = 'a', value = 3 } },
        { eventually = { node = 'all', log = { key = 'a', value = 3, is = 'committed' } } }";

    for flags in LIVE_AND_SIMULATED {
        let (code, printed) = play(&format!("{RAFT}, {LONG_TIMEOUTS}"), steps, flags);
        assert_eq!(code, Some(0), "{printed}");
    }
}

#[test]
fn failure_says_what_the_log_holds() {
    let steps = "
        { after = 'leader', put = { key = 'a', value = 1 } },
        { always.log = { key = 'a', value = 1, is = 'absent' }, for = '10s' }";

    for flags in LIVE_AND_SIMULATED {
        let (code, printed) = play(&format!("{RAFT}, {LONG_TIMEOUTS}"), steps, flags);
        let report: Json = serde_json::from_str(&printed).expect("a report");
        let what = report["failed"]["what"].as_str().expect("a text");

        assert_eq!(code, Some(1), "{printed}");
        assert!(what.contains("but a = 1 is committed in the log"), "{what}");
    }
}

#[test]
fn log_of_a_dead_node_decides_nothing() {
    let steps = "
        { after = 'leader', kill = 'node-1' },
        { within = '100ms', eventually = { node = 'node-1', log = { key = 'a', value = 1, is = 'absent' } } }";

    for flags in [&[][..], &["--sim"]] {
        let (code, printed) = play(RAFT, steps, flags);

        assert_eq!(code, Some(UNKNOWN), "{printed}");
        assert!(
            printed.contains("log of node-1 cannot be read"),
            "{printed}"
        );
    }
}

#[test]
fn write_before_the_recorded_entries_is_not_called_absent() {
    let steps = "
        { after = 'leader', put = { key = 'a', value = 1 } },
        { section.rounds = 65, put = { key = 'b', value = 1 } },
        { put = { key = 'c', value = 1 } },
        { section = {}, within = '100ms', eventually.log = { key = 'a', value = 1, is = 'absent' } }";

    let (code, printed) = play(&format!("{RAFT}, {LONG_TIMEOUTS}"), steps, &[]);

    assert_eq!(code, Some(UNKNOWN), "{printed}");
    assert!(printed.contains("only the last entries"), "{printed}");
}

#[test]
fn impossible_log_conditions_are_refused_before_the_start() {
    let log = "log = { key = 'a', value = 1, is = 'absent' }";
    let long = log.replace("'a'", &format!("'{}'", "a".repeat(41)));
    let choice = format!("{{ text = 'x', why = 'x', state.{log} }}");
    let question = format!("say = 'x', question = {{ ask = 'x', choice = [{choice}, {choice}] }}");

    for (cluster, step, why) in [
        ("leaders = 2", format!("always.{log}"), "shows its log"),
        ("leaders = 2", question, "shows its log"),
        (RAFT, format!("after = {{ key = 'a', {log} }}"), "own key"),
        (RAFT, format!("after.{long}"), "at most 40 characters"),
    ] {
        let (code, printed) = play(cluster, &format!("{{ {step} }}"), &[]);

        assert_eq!(code, Some(2), "{step}: {printed}");
        assert!(printed.contains(why), "{step}: {printed}");
    }
}
