//! Explanations, word for word: `sentences/NAME.txt` is the explanation of the run in the test of that name.
//! `UPDATE_STORIES=1 cargo test` writes these files again. Read them before you commit them.

use std::path::Path;

use cluster::internals::base::types::Mode;
use cluster::internals::front::views::story::{SentenceKind, story, tell};
use cluster::internals::model::faults::{DiskDamage, Fault};
use cluster::internals::model::plan::Expect;
use cluster::internals::model::plan::{Plan, ReadConsistency, node_id};
use cluster::internals::sim::TraceEventKind;

use super::plans::{BULLY_QUORUM, HEALED, LOWEST_ASYNC, With, generated, lost, quiet, trace};

/// Compares the explanation of a plan with the file of that name.
fn assert_story(name: &str, plan: &Plan) {
    let text = story(plan, &trace(plan), usize::MAX).join("\n") + "\n";
    let file = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join(format!("tests/offline/story/sentences/{name}.txt"));
    if std::env::var_os("UPDATE_STORIES").is_some() {
        std::fs::write(&file, &text).expect("a writable file");
    }
    let expected = std::fs::read_to_string(&file).unwrap_or_default();
    assert_eq!(text, expected, "{name} is explained differently:\n{text}");
}

/// An isolated leader acknowledges a write and dies.
fn lost_write() -> Plan {
    let plan = quiet(LOWEST_ASYNC, 3, 900)
        .isolate(100, 1, 0)
        .put(120, 0, 0)
        .kill(150, 2, 0)
        .heal(800, 1)
        .heal(850, 2);
    Plan {
        expect: Expect::NoLostAcks,
        finale: HEALED,
        ..plan
    }
}

#[test]
fn lost_write_names_the_nodes_that_held_it() {
    assert_story("lost_write_names_the_nodes_that_held_it", &lost_write());
}

#[test]
fn stale_read_names_the_time_of_the_missed_write() {
    let plan = quiet(LOWEST_ASYNC, 3, 900)
        .isolate(100, 1, 0)
        .put(120, 0, 0)
        .read(700, 1, 0, ReadConsistency::Local(2))
        .read(800, 1, 0, ReadConsistency::Leader);
    let plan = Plan {
        expect: Expect::Linearizable,
        ..plan
    };
    assert_story("stale_read_names_the_time_of_the_missed_write", &plan);
}

#[test]
fn deposed_raft_leader_discards_unacknowledged_writes() {
    let plan = quiet(Mode::RAFT, 3, 2000)
        .put(50, 0, 0)
        .isolate(100, 1, 0)
        .put(120, 0, 0)
        .put(1000, 1, 1)
        .heal(1500, 1);
    assert_story("deposed_raft_leader_discards_unacknowledged_writes", &plan);
}

#[test]
fn highest_id_takes_over_after_it_has_caught_up() {
    let plan = quiet(BULLY_QUORUM, 3, 1800)
        .isolate(100, 1, 2)
        .put(900, 0, 0)
        .heal(1000, 1);
    let plan = Plan {
        expect: Expect::NoLostAcks,
        finale: HEALED,
        ..plan
    };
    assert_story("highest_id_takes_over_after_it_has_caught_up", &plan);
}

#[test]
fn lost_disk_names_the_writes_that_no_other_node_has() {
    let crash = Fault::Kill {
        nodes: vec![node_id(0).into()],
        disk: DiskDamage::Wipe,
    };
    let plan = quiet(LOWEST_ASYNC, 5, 1500)
        .isolate(100, 1, 0)
        .put(120, 0, 0)
        .inject(150, 2, crash)
        .heal(800, 1)
        .heal(900, 2)
        .read(1400, 1, 0, ReadConsistency::Leader);
    let plan = Plan {
        expect: Expect::Linearizable,
        ..plan
    };
    assert_story("lost_disk_names_the_writes_that_no_other_node_has", &plan);
}

#[test]
fn repeated_events_are_summarized() {
    let plan = quiet(Mode::RAFT, 3, 6000)
        .put(50, 0, 0)
        .kill(100, 1, 1)
        .kill(110, 2, 2)
        .put(200, 1, 0);
    assert_story("repeated_events_are_summarized", &plan);
    let reports = trace(&plan)
        .iter()
        .filter(|event| matches!(event.what, TraceEventKind::Reported(_)))
        .count();
    assert!(reports > 10, "only {reports} events are reported");
}

#[test]
fn split_network_names_both_leaders() {
    let split = Fault::Partition {
        groups: vec![vec![node_id(0).into(), node_id(1).into()]],
        one_way: false,
    };
    let plan = quiet(LOWEST_ASYNC, 5, 2000)
        .inject(100, 1, split)
        .put(150, 0, 0);
    let plan = Plan {
        expect: Expect::OneLeader,
        ..plan
    };
    assert_story("split_network_names_both_leaders", &plan);
}

#[test]
fn lost_message_names_its_content() {
    let plan = quiet(Mode::RAFT, 3, 300).put(100, 0, 0);
    let events = trace(&plan);
    let carries = |event: &cluster::internals::sim::TraceEvent| match &event.what {
        TraceEventKind::Sent {
            to: 2,
            nth,
            message,
            ..
        } => format!("{message:?}").contains("Put").then_some(*nth),
        _ => None,
    };
    let nth = events
        .iter()
        .find_map(carries)
        .expect("a copy is sent to node-3");
    let plan = Plan {
        deliveries: Some(vec![lost(0, 2, nth)]),
        ..plan
    };
    assert_story("lost_message_names_its_content", &plan);
}

#[test]
fn removed_member_is_reported_as_stopped() {
    let plan = quiet(Mode::RAFT, 5, 1000).put(50, 0, 0).remove(200, 0);
    assert_story("removed_member_is_reported_as_stopped", &plan);
}

#[test]
fn sentences_are_in_order_and_end_with_the_violation() {
    let mut violations = 0;
    for (mode, seed) in Mode::all().flat_map(|mode| [0, 1].map(|seed| (mode, seed))) {
        let plan = Plan {
            expect: Expect::NoLostAcks,
            ..generated(mode, seed, 8)
        };
        let events = trace(&plan);
        let sentences = tell(&plan, &events);
        assert!(
            sentences.is_sorted_by_key(|sentence| sentence.at),
            "{mode}, seed {seed}"
        );
        assert_eq!(sentences[0].tone, SentenceKind::Setting);
        assert!(
            sentences
                .iter()
                .all(|sentence| events[sentence.moment].at == sentence.at)
        );
        let has_violation = events
            .iter()
            .any(|event| matches!(event.what, TraceEventKind::Violated { .. }));
        let last = sentences.last().expect("a sentence");
        assert_eq!(
            last.tone == SentenceKind::Broken,
            has_violation,
            "{mode}, seed {seed}: {}",
            last.text
        );
        violations += usize::from(has_violation);
    }
    assert!(violations > 3, "only {violations} of these break anything");
}
