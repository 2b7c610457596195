//! The nine modes and each promise. Where a partition is known to break the promise, neither `run`, `chaos` nor `sim`
//! passes. Where the mode gives it, all three pass.

use super::{FAILED, Outcome, PASSED, cluster, run};

const PROMISES: [&str; 9] = [
    "promised",
    "linearizable",
    "sequential",
    "read-your-writes",
    "monotonic-reads",
    "eventual",
    "no-lost-acks",
    "one-leader",
    "available",
];

/// A follower misses a write, and a client reads there after it has read the new value.
const STALE_READ: [&str; 6] = [
    "after = 'leader', put = { key = 'k', value = 1 }",
    "after = 'equal', isolate = 'node-2'",
    "after = { leaders = 1, not-leading = 'node-2' }, put = { key = 'k', value = 2 }",
    "get = { key = 'k' }",
    "get = { key = 'k', node = 'node-2', expect = { value = 1 } }",
    "heal = true",
];

/// The leader is cut off, and both sides get a write.
const LOST_LEADER: [&str; 8] = [
    "after = 'leader', put = { key = 'k', value = 1 }",
    "after = 'equal', remember = true, isolate = 'leader'",
    "put = { key = 'old', value = 1, node = 'old-leader', expect = ['done', 'unknown', 'refused', 'not-leader'] }",
    "at = '5s', put = { key = 'new', value = 1, expect = ['done', 'unknown'] }",
    "at = '8s', heal = true",
    "after = 'equal', get = { key = 'k', consistency = 'leader' }",
    "get = { key = 'k', consistency = 'leader' }",
    "eventually = 'equal'",
];

#[derive(Clone, Copy)]
struct Mode {
    election: &'static str,
    replication: &'static str,
}

impl Mode {
    /// Returns whether the mode gives the promise under partitions, or `None` if it does not promise it, and no simple
    /// schedule breaks it.
    fn gives(self, promise: &str) -> Option<bool> {
        let is_raft = self.election == "raft";
        let is_sync = self.replication == "sync";
        let is_linearizable = is_raft && self.replication != "async";

        match promise {
            "promised" | "eventual" => Some(true),
            "linearizable" | "sequential" if is_linearizable => Some(true),
            "linearizable" | "sequential" | "read-your-writes" | "monotonic-reads" => {
                (!is_sync).then_some(false)
            }
            "no-lost-acks" => Some(is_linearizable || is_sync),
            "one-leader" => Some(is_raft),
            _ => Some(!is_sync),
        }
    }

    fn flags(self) -> String {
        format!(
            "--election {} --replication {}",
            self.election, self.replication
        )
    }

    fn head(self, promise: &str) -> String {
        let Mode {
            election,
            replication,
        } = self;
        format!(
            "promise = '{promise}'\n\
            cluster = {{ election = '{election}', replication = '{replication}' }}"
        )
    }

    /// Returns steps that test the promise, and that break it where [`Mode::gives`] says so.
    fn steps(self, promise: &str) -> Vec<&'static str> {
        let is_broken = self.gives(promise) == Some(false);

        match promise {
            "no-lost-acks" if is_broken && self.replication == "quorum" => outvoted_write(self),
            "linearizable" | "sequential" | "read-your-writes" | "monotonic-reads" if is_broken => {
                STALE_READ.to_vec()
            }
            _ => LOST_LEADER.to_vec(),
        }
    }
}

/// A majority has a write, but the election prefers the node that lacks it.
fn outvoted_write(mode: Mode) -> Vec<&'static str> {
    let isolate_successor = match mode.election {
        "bully" => "after = { settled = true, leads = 'node-3' }, isolate = 'node-2'",
        _ => {
            "after = { settled = true, leads = 'node-1' }, \
            link = { from = 'node-1', to = 'node-2', only = ['replicate'], loss = '100%' }"
        }
    };
    vec![
        isolate_successor,
        "put = { key = 'k', value = 1 }",
        "kill = 'leader'",
        "heal = true",
        "after = 'leader', put = { key = 'other', value = 1 }",
    ]
}

fn assert_verdicts(election: &'static str) {
    for replication in ["async", "quorum", "sync"] {
        let mode = Mode {
            election,
            replication,
        };
        for promise in PROMISES {
            if let Some(is_given) = mode.gives(promise) {
                assert_verdict(mode, promise, if is_given { PASSED } else { FAILED });
            }
        }
    }
}

fn assert_verdict(mode: Mode, promise: &str, expected: i32) {
    let flags = mode.flags();
    let faults = format!("--faults partition,delay --expect {promise}");
    let seeds = if expected == PASSED { 3 } else { 500 };

    let scenario = run(&mode.head(promise), &mode.steps(promise), "--sim --json");
    let chaos = cluster(&format!(
        "chaos --sim --up '{flags}' {faults} --target leader --seed 1 --for 10s --rate 100"
    ));
    let sim = cluster(&format!(
        "sim {flags} {faults} --nodes 3 --for 5s --ops 100 --seeds {seeds} --until-found --jobs 1"
    ));

    // A scenario must fail by its promise, and not by a step.
    let report = scenario.json();
    let failed_line = report["failed"]["line"].as_u64().unwrap_or(0);
    assert_eq!(failed_line, 0, "{flags} {promise}: {}", report["failed"]);

    for Outcome { code, text } in [scenario, chaos, sim] {
        assert_eq!(code, expected, "{flags} {promise}: {text}");
    }
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn lowest_id_gives_only_its_promises() {
    assert_verdicts("lowest-id");
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn bully_gives_only_its_promises() {
    assert_verdicts("bully");
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn raft_gives_only_its_promises() {
    assert_verdicts("raft");
}
