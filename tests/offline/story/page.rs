//! What the page shows of a simulated run: every sentence, message and operation.

use cluster::internals::base::types::Mode;
use cluster::internals::front::views::spacetime::{Heading, Verdict, records};
use cluster::internals::front::views::story::tell;
use cluster::internals::model::plan::Expect;
use cluster::internals::model::plan::{Plan, ReadConsistency};
use cluster::internals::replica::protocol::Body;
use cluster::internals::sim::{TraceEvent, TraceEventKind};
use serde_json::Value;

use super::plans::{LOWEST_ASYNC, With, generated, quiet, trace};

/// Returns the records of one kind.
fn records_of(plan: &Plan, kind: &str) -> Vec<Value> {
    let heading = Heading {
        title: "lowest-id + async, seed 7".to_owned(),
        verdict: Verdict::Failed,
        reason: "a violation".to_owned(),
        note: "as it is".to_owned(),
        command: "cluster sim --seed 7".to_owned(),
    };
    let all = records(&heading, plan, &trace(plan));
    let all = all
        .iter()
        .map(|record| serde_json::to_value(record).expect("JSON"));
    all.filter_map(|record| record.get(kind).cloned()).collect()
}

/// The leader is isolated. A later read at its successor misses a write that it acknowledged.
fn a_missed_write() -> Plan {
    let plan = quiet(LOWEST_ASYNC, 3, 900)
        .put(50, 0, 1)
        .isolate(100, 1, 0)
        .put(120, 0, 0)
        .kill(700, 2, 0)
        .read(800, 1, 0, ReadConsistency::Leader);
    Plan {
        expect: Expect::Linearizable,
        ..plan
    }
}

#[test]
fn verdict_names_the_violation_and_the_command_that_repeats_it() {
    let verdicts = records_of(&a_missed_write(), "verdict");
    let [verdict] = &verdicts[..] else {
        panic!("{verdicts:?}");
    };
    assert_eq!(verdict["command"], "cluster sim --seed 7");
    assert_eq!(
        (&verdict["tone"], &verdict["broken"]),
        (&"bad".into(), &"linearizability".into())
    );
    let facts = verdict["facts"].as_array().expect("facts");
    assert!(facts.contains(&"lowest-id + async".into()), "{facts:?}");
}

#[test]
fn every_sentence_is_shown_with_its_time() {
    for mode in Mode::all() {
        let plan = generated(mode, 4, 3);
        let told = tell(&plan, &trace(&plan));
        let told: Vec<(u64, &str)> = told
            .iter()
            .map(|sentence| (sentence.at / 1000, sentence.text.as_str()))
            .collect();
        let shown = records_of(&plan, "sentence");
        let shown: Vec<(u64, &str)> = shown
            .iter()
            .map(|one| {
                (
                    one["at"].as_u64().expect("a time"),
                    one["text"].as_str().expect("a text"),
                )
            })
            .collect();
        assert_eq!(shown, told, "{mode}");
    }
}

/// Returns how many messages are sent between nodes, and how many of them are lost. Heartbeats and their responses do
/// not count.
fn sent(events: &[TraceEvent]) -> (usize, usize) {
    let arrivals = events.iter().filter_map(|event| match &event.what {
        TraceEventKind::Sent {
            message, arrival, ..
        } => {
            let is_beat = matches!(
                message.body,
                Body::Heartbeat { .. } | Body::HeartbeatAck { .. }
            );
            (!is_beat).then_some(arrival.arrives)
        }
        _ => None,
    });
    let arrivals: Vec<Option<u64>> = arrivals.collect();
    let lost = arrivals.iter().filter(|arrives| arrives.is_none());
    (arrivals.len(), lost.count())
}

#[test]
fn every_message_is_shown_with_its_fate() {
    let quiet = quiet(Mode::RAFT, 3, 100).put(50, 0, 0);
    for (plan, loses) in [(quiet, false), (a_missed_write(), true)] {
        let (all, lost) = sent(&trace(&plan));
        assert!(
            all > 4 && (lost > 0) == loses,
            "{all} messages, {lost} lost"
        );
        let mut shown = records_of(&plan, "message");
        shown.retain(|message| message["kind"] != "heartbeats" && message["kind"] != "clients");
        let is_lost = |message: &&Value| message["fate"] == "lost";
        assert_eq!(
            (shown.len(), shown.iter().filter(is_lost).count()),
            (all, lost)
        );
    }
}

#[test]
fn operations_and_events_of_nodes_are_shown() {
    let operations = records_of(&a_missed_write(), "operation");
    let clients: Vec<&Value> = operations
        .iter()
        .map(|operation| &operation["client"])
        .collect();
    assert_eq!(clients, ["client 0", "client 0", "client 1"]);
    let marks = records_of(&a_missed_write(), "mark");
    for label in ["leads term 1", "isolated", "killed", "leads term 2"] {
        assert!(
            marks.iter().any(|mark| mark["label"] == label),
            "{label}: {marks:?}"
        );
    }
}

#[test]
fn heartbeats_in_quiet_time_are_only_counted() {
    let quiet = |ms: u64| quiet(Mode::RAFT, 3, ms).put(50, 0, 0).put(ms - 100, 0, 0);
    let (short, long) = (quiet(2_000), quiet(600_000));
    let shown = |plan| records_of(plan, "message").len();
    assert_eq!(shown(&short), shown(&long));
    let counted = records_of(&long, "heartbeats");
    assert!(counted[0]["sent"].as_array().expect("times").len() > 10_000);
    assert_eq!(counted[0]["lost"], Value::Array(Vec::new()));
}
