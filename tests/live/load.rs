//! `cluster load` counts what really happens, and the control server sends the same traffic on request.

use std::io::{BufRead, BufReader, Lines};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Instant;

use serde_json::Value;

use crate::stop_and_start::CALM;
use crate::support::{
    self, BINARY, Home, ORDINARY, TIMEOUT, Up, ask, ask_with, await_that, cluster_in,
    shown_on_failure,
};

/// A running `cluster load --json`.
struct Load {
    child: Child,
    output: Lines<BufReader<ChildStdout>>,
    seconds: Vec<Value>,
}

impl Load {
    /// Returns after the first acknowledged write.
    fn start(up: &Up, flags: &[&str]) -> Load {
        let mut command = Command::new(BINARY);
        support::clean(&mut command, up.home.path());
        command.stderr(shown_on_failure());
        command.args(["load", "--json"]).args(flags);

        let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
        let mut load = Load {
            output: BufReader::new(child.stdout.take().unwrap()).lines(),
            child,
            seconds: Vec::new(),
        };
        load.await_second(|second| count(second, "acknowledged") > 0);
        load
    }

    fn await_second(&mut self, mut holds: impl FnMut(&Value) -> bool) {
        let began = Instant::now();

        while began.elapsed() < TIMEOUT {
            let line = self.output.next().unwrap().unwrap();
            self.seconds.push(serde_json::from_str(&line).unwrap());

            if holds(self.seconds.last().unwrap()) {
                return;
            }
        }
        panic!("no such second in {:?}", self.seconds);
    }

    /// Presses Ctrl-C, and returns the summary. It must be the sum of the seconds.
    fn finish(&mut self) -> Value {
        support::signal(self.child.id(), "INT");
        for line in &mut self.output {
            self.seconds
                .push(serde_json::from_str(&line.unwrap()).unwrap());
        }
        assert!(self.child.wait().unwrap().success());

        let summary = self.seconds.pop().unwrap()["summary"].take();
        for field in ["acknowledged", "refused", "unknown", "staleReads", "lost"] {
            let sum: u64 = self.seconds.iter().map(|second| count(second, field)).sum();
            assert_eq!(sum, count(&summary, field), "{field} in {summary}");
        }
        summary
    }

    /// Returns a time in seconds that no outage has exceeded. It follows from the lines with an acknowledged write.
    fn most_seconds_without_write(&self, summary: &Value) -> f64 {
        // A line can be late, so its writes lie between the seconds of the lines before and after it.
        let mut times = vec![0.0];
        times.extend(self.seconds.iter().map(|it| count(it, "second") as f64));
        times.push(summary["seconds"].as_f64().unwrap().ceil());

        let mut last_write = 0.0;
        let mut most = 0.0;
        for (line, around) in self.seconds.iter().zip(times.windows(3)) {
            most = f64::max(most, around[2] - last_write);
            if count(line, "acknowledged") > 0 {
                last_write = around[0];
            }
        }
        most
    }

    fn events(&self, kind: &str) -> usize {
        let events = self
            .seconds
            .iter()
            .flat_map(|it| it["events"].as_array().unwrap());
        events.filter(|event| event["event"] == kind).count()
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn count(line: &Value, field: &str) -> u64 {
    line[field].as_u64().unwrap_or(0)
}

fn has_event(second: &Value, kind: &str) -> bool {
    let mut events = second["events"].as_array().unwrap().iter();
    events.any(|event| event["event"] == kind)
}

#[test]
fn lost_writes_and_stale_reads_agree_with_the_cluster() {
    let up = Up::steady(&[]);
    up.says(&["put", "load-1", "mine"]);
    let mut load = Load::start(&up, &[]);
    for node in ["node-2", "node-3"] {
        let keys = || up.says(&["keys", "--from", node]);
        await_that("a copy of each key", || keys().lines().count() >= 6);
    }

    up.says(&[
        "link",
        "from",
        "leader",
        "--only",
        "replicate",
        "--loss",
        "100%",
    ]);
    load.await_second(|second| has_event(second, "fault-set"));
    load.await_second(|second| count(second, "staleReads") > 0);

    let keys = up.says(&["keys"]);
    let key = keys.lines().find(|key| *key != "load-1").unwrap();
    let read = |node| {
        up.says(&["get", key, "--from", node])
            .parse::<u64>()
            .unwrap()
    };
    await_that("an old copy on node-3", || read("node-1") > read("node-3"));

    up.says(&["kill", "leader", "--wait"]);
    up.says(&["heal"]);
    load.await_second(|second| has_event(second, "leader"));
    load.await_second(|second| count(second, "acknowledged") > 0);
    up.says(&["revive", "all"]);
    load.await_second(|second| count(second, "lost") > 0);

    let summary = load.finish();
    assert_eq!(summary["lost"], up.json(&["lost", "--json"])["count"]);
    assert_eq!(summary["lostIsExact"], true);
    assert!(count(&summary, "staleReads") < count(&summary, "reads"));
    assert_eq!(up.says(&["get", "load-1"]), "mine");
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn ten_kills_of_the_leader_lose_nothing_under_raft() {
    let up = Up::start(&["--raft"]);
    let mut load = Load::start(&up, &["--rate", "100"]);

    for _ in 0..10 {
        // Another election may begin before the kill, and the role would then mean no node.
        let status = up.json(&["wait", "leader", "--json"]);
        up.says(&["kill", status["leader"].as_str().unwrap(), "--wait"]);
        up.says(&["revive", "all"]);
    }
    load.await_second(|second| count(second, "acknowledged") > 0);

    let summary = load.finish();
    assert_eq!(summary["lost"], 0);
    assert!(count(&summary, "refused") >= 10, "{summary}");
    assert_eq!(load.events("killed"), 10);
}

#[test]
fn time_without_writes_agrees_with_a_pause() {
    let up = Up::start(&["--nodes", "1"]);
    let mut load = Load::start(&up, &["--rate", "50", "--clients", "1"]);

    up.says(&["pause", "node-1"]);
    load.await_second(|second| has_event(second, "fault-set"));

    // Each unknown write has waited for one second. Six in a row take longer than any hold-up of a busy machine.
    let mut unknown_in_a_row = 0;
    load.await_second(|second| {
        unknown_in_a_row += count(second, "unknown");
        if count(second, "acknowledged") > 0 {
            unknown_in_a_row = 0;
        }
        unknown_in_a_row >= 6
    });

    up.says(&["resume", "node-1"]);
    load.await_second(|second| has_event(second, "fault-undone"));
    load.await_second(|second| count(second, "acknowledged") > 0);

    let summary = load.finish();
    let outage = &summary["longestOutage"];
    let least = 6000.0 - summary["suspendedMs"].as_f64().unwrap();
    let bounds = least..=load.most_seconds_without_write(&summary) * 1000.0;
    assert!(
        bounds.contains(&outage["ms"].as_f64().unwrap()),
        "{summary}"
    );
    assert_eq!(outage["after"]["event"], "fault-set");
    assert!(count(&summary, "skipped") > 0, "{summary}");
}

#[test]
fn each_acknowledged_write_is_in_the_log() {
    let up = Up::start(&["--nodes", "1"]);
    let length = || {
        let status: Value =
            serde_json::from_str(&ask(&up.url(1), "GET", "/status", b"").2).unwrap();
        status["lastIndex"].as_u64().unwrap()
    };
    let before = length();

    let summary = Load::start(&up, &["--rate", "max", "--clients", "4"]).finish();

    let acknowledged = count(&summary, "acknowledged");
    // The log also holds the deletions of the five keys.
    let possible = acknowledged..=acknowledged + 5 + count(&summary, "unknown");
    assert!(possible.contains(&(length() - before)), "{summary}");
}

#[test]
fn text_has_a_dash_for_what_it_cannot_know() {
    let up = Up::steady(&[]);
    up.says(&["kill", "all"]);

    let text = up.says(&["load", "--for", "300ms"]);

    let lines = Vec::from_iter(
        text.lines()
            .map(|line| Vec::from_iter(line.split_whitespace())),
    );
    assert_eq!(lines[1][..2], ["1s", "0"]);
    assert_eq!(lines[1][3..], ["0", "-", "0", "-", "-"], "{text}");
    assert!(text.contains("No write succeeded in the last"), "{text}");
}

#[test]
fn each_due_write_is_counted_while_no_node_answers() {
    let up = Up::start(&["--nodes", "1"]);
    up.says(&["pause", "node-1"]);

    let lines = up.says(&["load", "--for", "1300ms", "--json"]);

    let last: Value = serde_json::from_str(lines.lines().last().unwrap()).unwrap();
    let summary = &last["summary"];
    assert!(
        count(summary, "unknown") + count(summary, "skipped") >= 10,
        "{summary}"
    );
}

#[test]
fn writes_replace_their_siblings() {
    let up = Up::steady(&["--nodes", "4", "--leaders", "2", "--conflicts", "siblings"]);
    let mut load = Load::start(&up, &[]);

    // The load has about five keys, so it writes them again.
    let mut acknowledged = 0;
    load.await_second(|second| {
        acknowledged += count(second, "acknowledged");
        acknowledged > 10
    });

    let keys = up.says(&["keys"]);
    let values = up.says(&["get", keys.lines().next().unwrap()]);
    let summary = load.finish();

    // After a failed write, the client goes to another node. A write in the other site can leave a sibling.
    let failed = count(&summary, "unknown") + count(&summary, "refused");

    let siblings = values.lines().count() as u64;
    assert!((1..=1 + failed).contains(&siblings), "{values}\n{summary}");
    assert!(
        values.lines().all(|it| it.parse::<u64>().is_ok()),
        "{values}"
    );
}

#[test]
fn nodes_of_the_user_keep_no_key_and_have_no_count_of_losses() {
    let up = Up::steady(&[CALM]);
    let peers = [1, 2, 3].map(|number| up.url(number)).join(",");

    let summary = Load::start(&up, &["--peers", &peers]).finish();

    assert_eq!(summary["lost"], Value::Null);
    assert_eq!(up.says(&["keys"]), "");
}

#[test]
fn load_goes_on_after_stop_and_start() {
    let mut up = Up::steady(&[ORDINARY]);
    let mut load = Load::start(&up, &[]);

    up.says(&["stop"]);
    up.ended();
    load.await_second(|second| has_event(second, "stopping"));
    load.await_second(|second| count(second, "acknowledged") == 0);
    up.says(&["start"]);
    load.await_second(|second| count(second, "acknowledged") > 0);

    // On a busy machine, the longest outage can be a later one, which follows no fault.
    let summary = load.finish();
    let outage = &summary["longestOutage"];
    assert!(outage.is_object(), "{summary}");
    assert!(
        outage["hasEnded"] == true || outage["after"].is_null(),
        "{summary}"
    );
    assert_eq!(summary["lostIsExact"], false);
    assert_eq!(load.events("stopping"), 1);
}

#[test]
fn wrong_rate_names_the_right_ones() {
    let home = Home::new();

    let refusal = cluster_in(home.path(), &["load", "--rate", "0"])
        .assert()
        .code(2);

    refusal.stderr(predicates::str::contains("from 1 to 1000000, or max"));
}

#[test]
fn switch_of_the_control_server_needs_the_token() {
    let up = Up::steady(&[]);
    let state = up.state();
    let control = state["control"].as_str().unwrap();
    let token = format!(
        "Authorization: Bearer {}\r\n",
        state["token"].as_str().unwrap()
    );
    let switch = |headers: &str, running: bool| {
        let body = format!("{{\"running\":{running}}}");
        ask_with(control, "POST", "/api/load", headers, body.as_bytes()).0
    };
    let describe = || ask(control, "GET", "/api/load", b"").2;

    assert_eq!(switch("", true), 401);
    assert!(describe().contains("\"running\":false"));

    assert_eq!(switch(&token, true), 200);
    await_that("five keys", || up.says(&["keys"]).lines().count() >= 5);

    assert_eq!(switch(&token, false), 200);
    assert!(describe().contains("\"running\":false"));
    await_that("no key", || up.says(&["keys"]).is_empty());
}

#[test]
fn load_deletes_its_own_keys_and_no_others() {
    let up = Up::start(&["--nodes", "1"]);
    up.says(&["put", "load-abcdef-1", "mine"]);

    Load::start(&up, &[]).finish();

    assert_eq!(up.says(&["keys"]), "load-abcdef-1");
}

#[test]
fn late_copies_give_stale_reads_again_and_again() {
    let up = Up::steady(&[CALM]);
    up.says(&[
        "link",
        "from",
        "leader",
        "--only",
        "replicate",
        "--delay",
        "100ms",
    ]);
    let mut load = Load::start(&up, &[]);

    for _ in 0..3 {
        load.await_second(|second| count(second, "staleReads") > 0);
    }
}

#[test]
fn writes_do_not_wait_for_earlier_answers() {
    let up = Up::start(&["--nodes", "1"]);
    let mut load = Load::start(&up, &[]);

    up.says(&["pause", "node-1"]);

    load.await_second(|second| count(second, "unknown") >= 5);
}

#[test]
fn split_brain_puts_writes_at_risk_and_each_load_counts_its_own_losses() {
    let up = Up::steady(&[]);
    let mut first = Load::start(&up, &[]);
    up.says(&["isolate", "node-1"]);
    first.await_second(|second| has_event(second, "leader"));
    assert_eq!(first.finish()["atRisk"], true);

    let mut load = Load::start(&up, &[]);
    await_that("a write at the isolated leader", || {
        ask(&up.url(1), "PUT", "/key/a", b"1").0 < 300
    });
    up.says(&["put", "b", "1"]);

    // Under a load, slow nodes may never be equal, so `--wait` could fail.
    up.says(&["heal"]);
    await_that("a loss", || {
        count(&up.json(&["lost", "--json"]), "count") > 0
    });

    let summary = load.finish();
    assert!(count(&summary, "otherLost") > 0, "{summary}");
    assert!(
        count(&summary, "lost") <= count(&summary, "acknowledged"),
        "{summary}"
    );
}

#[test]
fn refusals_come_with_their_reason() {
    let up = Up::steady(&[CALM]);

    let text = up.says(&["load", "--peers", &up.url(2), "--for", "2s"]);

    assert!(text.contains("says that node-1 leads"), "{text}");
}

#[test]
fn suspension_is_named() {
    let up = Up::start(&["--nodes", "1"]);
    let mut load = Load::start(&up, &[]);

    support::signal(load.child.id(), "STOP");
    up.says(&["load", "--for", "1s"]);
    support::signal(load.child.id(), "CONT");

    load.await_second(|second| second["suspendedMs"].as_f64() > Some(0.0));
}

#[test]
fn lack_of_files_is_named_and_causes_no_refusal() {
    let up = Up::start(&["--nodes", "1"]);
    let script = "ulimit -n 64; exec \"$0\" load --clients 200 --rate max --for 1s";
    let mut command = Command::new("/bin/sh");
    support::clean(&mut command, up.home.path());

    let output = command.args(["-c", script, BINARY]).output().unwrap();

    assert!(
        String::from_utf8_lossy(&output.stderr).contains("64 open files"),
        "{output:?}"
    );
    assert!(
        String::from_utf8_lossy(&output.stdout).contains(" 0 refused"),
        "{output:?}"
    );
}

#[test]
fn later_cluster_with_the_same_name_gets_no_write() {
    let mut up = Up::start(&["--nodes", "1"]);
    let mut load = Load::start(&up, &[]);
    up.says(&["down"]);
    up.ended();

    up.says(&["up", "-d", "--nodes=1", "--port=0", "--control-port=0"]);
    load.await_second(|second| has_event(second, "stopping"));
    for _ in 0..3 {
        load.await_second(|_| true);
    }
    let keys = up.says(&["keys"]);
    up.says(&["down"]);

    assert_eq!(keys, "");
}

#[test]
fn writes_that_outlast_the_timeout_name_it() {
    let up = Up::start(&["--nodes", "1"]);
    let mut load = Load::start(&up, &[]);

    up.says(&["client", "node-1", "--delay", "1200ms"]);
    load.await_second(|second| count(second, "timedOut") > 0);

    let failure = load.seconds.last().unwrap()["failure"].to_string();
    assert!(failure.contains("timeout of `load` is 1 s"), "{failure}");
}

#[test]
fn log_counts_the_load_and_names_each_write_by_hand() {
    for flags in [&[CALM][..], &["--nodes", "2", "--leaders", "2"]] {
        let up = Up::steady(flags);
        let _load = Load::start(&up, &["--clients", "1"]);

        up.says(&["put", "name", "Alice"]);
        up.says(&["put", "load-1", "7"]);
        up.says(&["put", "load-abcdef-1", "mine"]);

        let log = up.says(&["logs"]);
        for write in ["name =", "load-1 =", "load-abcdef-1 ="] {
            assert!(log.contains(write), "{log}");
        }
        assert!(!log.contains("-2 ="), "a key of the load: {log}");
    }
}
