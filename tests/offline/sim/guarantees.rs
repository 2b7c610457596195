//! Every mode keeps its promises over a fixed range of seeds, and enough happens in these runs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use cluster::internals::base::event::Event;
use cluster::internals::base::types::{Limits, Mode};
use cluster::internals::model::plan::Scale;
use cluster::internals::model::plan::{Expect, Plan};
use cluster::internals::replica::protocol::{Body, WalOp};
use cluster::internals::sim::{
    Coverage, Options, Tally, TraceEvent, TraceEventKind, generate_plan, run, run_seeds,
};

use super::support::options;

fn tally(mode: Mode, seeds: u64, seconds: u64) -> Tally {
    let options = options(mode, seconds, Expect::Promised);
    let mut tally = Tally::from(0);
    let stop = AtomicBool::new(false);
    run_seeds(&options, &(0..seeds), 2, false, &stop, &mut tally, |_| {});
    tally
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn every_mode_keeps_its_promises_under_all_faults() {
    for mode in Mode::all() {
        let tally = tally(mode, 12, 15);
        assert_eq!(tally.seeds, 12, "{mode}");
        assert!(
            tally.violations.is_empty(),
            "{mode}: {:?}",
            tally.violations
        );
        let stats = &tally.stats;
        assert!(stats.acknowledged > 100, "{mode}: {}", stats.acknowledged);
        assert!(stats.count(Coverage::Leader) > 20, "{mode}");
        assert_eq!(stats.undecided, 0, "{mode}");
    }
}

/// A single voter commits an entry in the turn in which it writes it. If the write fails, no client was promised
/// anything.
#[test]
fn single_node_keeps_its_promises_when_its_disk_fails_or_loses_power_during_a_write() {
    let options = Options {
        nodes: Some(1),
        ..options(Mode::RAFT, 20, Expect::Promised)
    };
    let mut tally = Tally::from(0);
    let stop = AtomicBool::new(false);
    run_seeds(&options, &(0..20), 2, false, &stop, &mut tally, |_| {});
    assert!(tally.violations.is_empty(), "{:?}", tally.violations);
    for coverage in [Coverage::SyncFailed, Coverage::TornWrite] {
        assert!(
            tally.stats.count(coverage) > 0,
            "never met: {}",
            coverage.text()
        );
    }
}

#[test]
fn stale_reads_during_faults_do_not_violate_eventual_consistency() {
    // In seed 21, two clients read a key at different nodes after its last write, but before the faults end.
    let options = options(Mode::RAFT, 10, Expect::Eventual);
    let mut tally = Tally::from(15);
    let stop = AtomicBool::new(false);
    run_seeds(&options, &(15..30), 2, false, &stop, &mut tally, |_| {});
    assert!(tally.violations.is_empty(), "{:?}", tally.violations);
    assert_eq!((tally.seeds, tally.stats.undecided), (15, 0));
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn median_raft_run_has_writes_leader_changes_and_several_kinds_of_faults() {
    let (acknowledged, leader_changes, kinds) = tally(Mode::RAFT, 10, 60).median();
    assert!(acknowledged >= 20, "{acknowledged} acknowledged writes");
    assert!(leader_changes >= 2, "{leader_changes} changes of leader");
    assert!(kinds >= 3, "{kinds} kinds of faults");
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn raft_runs_cover_lost_disks_snapshots_and_membership_changes() {
    let stats = tally(Mode::RAFT, 40, 20).stats;
    for coverage in [
        Coverage::DiskLost,
        Coverage::Restored,
        Coverage::SnapshotInstalled,
        Coverage::SnapshotInPieces,
        Coverage::MemberAdded,
        Coverage::MemberRemoved,
        Coverage::Transferred,
        Coverage::TornWrite,
        Coverage::SyncFailed,
        Coverage::Truncated,
        Coverage::PreVoteRefused,
        Coverage::VoteRefused,
        Coverage::StaleRead,
        Coverage::Readable,
        Coverage::NamedRepeat,
    ] {
        assert!(stats.count(coverage) > 0, "never met: {}", coverage.text());
    }
}

#[test]
fn seeds_draw_the_number_of_nodes_and_low_limits() {
    let options = Options {
        nodes: None,
        ..options(Mode::RAFT, 20, Expect::Promised)
    };
    let plans: Vec<Plan> = (0..100).map(|seed| generate_plan(&options, seed)).collect();
    let nodes: BTreeSet<usize> = plans.iter().map(|plan| plan.nodes).collect();
    assert_eq!(nodes, (1..=7).collect());
    let default = Limits::default();
    let has = |is_drawn: fn(&Limits, &Limits) -> bool| {
        plans
            .iter()
            .any(|plan| is_drawn(&plan.scale.limits, &default))
    };
    assert!(has(
        |drawn, default| drawn.log_bytes < default.log_bytes / 1000
    ));
    assert!(has(|drawn, _| drawn.pending_requests < 4));
    assert!(has(
        |drawn, default| drawn.idempotency_keys < default.idempotency_keys / 10
    ));
}

/// Saved failures must replay unchanged, whatever fields plans have gained since.
#[test]
fn saved_plan_without_newer_fields_gets_their_defaults() {
    let plan = generate_plan(&options(Mode::RAFT, 1, Expect::Promised), 3);
    let mut saved = serde_json::to_value(&plan).expect("JSON");
    let scale = saved["scale"].as_object_mut().expect("an object");
    for new in [
        "valueBytes",
        "limits",
        "linkRate",
        "diskRate",
        "stragglers",
        "hasFiles",
    ] {
        scale.remove(new).expect(new);
    }
    let finale = saved["finale"].as_object_mut().expect("an object");
    finale.remove("triesAll").expect("triesAll");
    let read: Plan = serde_json::from_value(saved).expect("a plan");
    let default = Scale::default();
    let new = |scale: &Scale| {
        let rates = (scale.link_rate, scale.disk_rate, scale.stragglers);
        (scale.limits, scale.value_bytes, rates, scale.has_files)
    };
    assert_eq!(new(&read.scale), new(&default));
    assert!(read.finale.is_some_and(|finale| !finale.tries_all));
}

/// A raft leader sends new entries while it writes them.
#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn raft_keeps_its_promises_when_a_leader_loses_entries_that_it_has_sent() {
    let options = options(Mode::RAFT, 15, Expect::Promised);
    let mut losses = 0;
    for seed in 0..12 {
        let (sink, events) = std::sync::mpsc::channel();
        let sink = Box::new(move |event| sink.send(event).expect("the test listens"));
        let result = run(&Arc::new(generate_plan(&options, seed)), Some(sink));
        assert_eq!(result.violation, None, "seed {seed}");
        losses += count_losses_of_sent_entries(events.try_iter());
    }
    assert!(
        losses > 0,
        "no leader lost power between sending and syncing"
    );
}

fn count_losses_of_sent_entries(events: impl Iterator<Item = TraceEvent>) -> usize {
    let (mut stored, mut sent, mut losses) = (BTreeMap::new(), BTreeMap::new(), 0);
    for TraceEvent { node, what, .. } in events {
        match what {
            TraceEventKind::Persisted(records) => {
                for record in records {
                    match record {
                        WalOp::Append(entries) => {
                            stored.extend(entries.last().map(|last| (node, last.id.index)))
                        }
                        WalOp::InstallSnapshot(snapshot) => {
                            stored.extend(snapshot.last.map(|last| (node, last.index)))
                        }
                        _ => {}
                    }
                }
            }
            TraceEventKind::Sent { message, .. } => {
                if let Body::Append { entries, .. } = &message.body {
                    sent.extend(entries.last().map(|last| (node, last.id.index)));
                }
            }
            TraceEventKind::Reported(Event::Following { .. }) => drop(sent.remove(&node)),
            TraceEventKind::Died { power } => {
                losses += usize::from(sent.remove(&node) > stored.get(&node).copied() && power);
            }
            _ => {}
        }
    }
    losses
}
