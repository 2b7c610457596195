//! The exhaustive search proves the promises of the protocol within small bounds, finds deliberate bugs, and misses
//! nothing because of its shortcuts.

use std::ops::ControlFlow;

use cluster::internals::base::types::{Election, Mode, Replication};
use cluster::internals::sim::model_check::{
    Bounds, Explored, InjectedBug, Invariant, SearchEnd, explore,
};

fn search(bounds: &Bounds) -> Explored {
    assert_eq!(bounds.problem(), None);
    explore(bounds, &mut |_| ControlFlow::Continue(()))
}

fn mode(election: Election, replication: Replication) -> Mode {
    Mode {
        election,
        replication,
    }
}

/// Returns bounds for three nodes of raft.
fn raft(timeouts: u32, crashes: u32, writes: u32) -> Bounds {
    Bounds {
        timeouts,
        crashes,
        writes,
        ..Bounds::default()
    }
}

/// Checks that the search is complete and finds no violation.
fn proved(bounds: &Bounds) -> Explored {
    let found = search(bounds);
    assert!(found.violation.is_none(), "{bounds:?}: {found:?}");
    assert_eq!(found.end, SearchEnd::Exhausted, "{bounds:?}");
    found
}

#[test]
fn raft_is_safe_in_two_elections() {
    let found = proved(&raft(2, 0, 0));
    assert!(
        found.dropped_dead_messages && found.states > 5_000,
        "{found:?}"
    );
}

#[test]
fn raft_is_safe_with_a_write_and_a_crash() {
    let found = proved(&raft(1, 1, 1));
    assert!(found.states > 10_000, "{found:?}");
}

/// Without that shortcut, this search and the default one fill the memory.
#[test]
fn dead_messages_are_proved_dead_in_two_elections_with_a_write() {
    let found = proved(&Bounds {
        most_states: 2_000_000,
        ..raft(2, 0, 1)
    });
    assert!(found.dropped_dead_messages, "{found:?}");
}

#[test]
fn raft_with_two_nodes_is_safe_with_heartbeats_crashes_and_duplicates() {
    proved(&Bounds {
        nodes: 2,
        heartbeats: 1,
        duplicates: Some(1),
        ..raft(1, 1, 1)
    });
}

#[test]
fn raft_without_pre_vote_and_check_quorum_is_safe() {
    let mut bounds = raft(2, 0, 0);
    bounds.raft_options.pre_vote = false;
    bounds.raft_options.check_quorum = false;
    proved(&bounds);
}

#[test]
fn renamed_states_count_as_one_and_represent_all_of_them() {
    let reduced = proved(&raft(1, 1, 0));
    let full = proved(&Bounds {
        symmetry: false,
        ..raft(1, 1, 0)
    });
    assert_eq!(reduced.represented, full.states);
    assert_eq!(full.represented, full.states);
    assert_eq!(reduced.depth, full.depth);
    assert!(reduced.states * 5 < full.states, "{reduced:?} {full:?}");
}

#[test]
fn keeping_dead_messages_leads_to_no_other_node_states() {
    let reduced = proved(&raft(1, 0, 1));
    let full = proved(&Bounds {
        drops_dead_messages: false,
        ..raft(1, 0, 1)
    });
    assert!(reduced.dropped_dead_messages && !full.dropped_dead_messages);
    assert_eq!(reduced.configurations, full.configurations);
    assert!(reduced.states * 10 < full.states, "{reduced:?} {full:?}");
}

#[test]
fn removing_messages_leads_to_no_other_node_states() {
    let bounds = raft(1, 1, 0);
    let without = proved(&bounds);
    let lossy = proved(&Bounds {
        losses: 2,
        ..bounds
    });
    assert_eq!(without.configurations, lossy.configurations);
    assert!(lossy.states > without.states);
}

#[test]
fn duplicated_messages_violate_nothing() {
    let bounds = Bounds {
        nodes: 2,
        duplicates: None,
        ..raft(2, 0, 1)
    };
    let often = proved(&bounds);
    let once = proved(&Bounds {
        duplicates: Some(0),
        ..bounds
    });
    assert!(often.configurations >= once.configurations);
}

#[test]
fn forgotten_vote_elects_two_leaders_on_a_shortest_path() {
    let bounds = Bounds {
        injected_bug: Some(InjectedBug::ForgetsVote),
        invariants: vec![Invariant::ElectionSafety],
        ..raft(2, 1, 0)
    };
    let found = search(&bounds);
    let violation = found.violation.expect("two leaders");
    assert_eq!(violation.invariant, Invariant::ElectionSafety);
    assert!(
        violation.why.contains("both led term 1"),
        "{}",
        violation.why
    );
    let steps = violation.sentences();
    assert_eq!(steps.len(), 11, "{steps:#?}");
    let crashes = steps.iter().filter(|step| step.contains("crashes")).count();
    let leaders = steps
        .iter()
        .filter(|step| step.contains("leads term 1"))
        .count();
    assert_eq!((crashes, leaders), (1, 2), "{steps:#?}");
    let shorter = search(&Bounds {
        depth: Some(steps.len() as u32 - 1),
        ..bounds.clone()
    });
    assert!(shorter.violation.is_none(), "{shorter:?}");
    assert_eq!(shorter.end, SearchEnd::Depth);
    let intact = search(&Bounds {
        injected_bug: None,
        depth: Some(steps.len() as u32),
        ..bounds
    });
    assert!(intact.violation.is_none(), "{intact:?}");
}

#[test]
fn entry_acknowledged_before_its_sync_is_missing_at_a_new_leader() {
    let found = search(&Bounds {
        injected_bug: Some(InjectedBug::ForgetsEntry),
        invariants: vec![Invariant::LeaderCompleteness],
        ..raft(2, 1, 0)
    });
    let violation = found.violation.expect("a committed entry is lost");
    assert_eq!(violation.invariant, Invariant::LeaderCompleteness);
    assert!(
        violation.why.contains("leads term 2 without entry 1@1"),
        "{}",
        violation.why
    );
}

#[test]
fn lowest_id_has_two_leaders_in_a_term_but_never_promised_otherwise() {
    let lowest_id = Bounds::of(mode(Election::LowestId, Replication::Quorum));
    let bounds = Bounds {
        timeouts: 3,
        crashes: 0,
        writes: 0,
        ..lowest_id
    };
    proved(&bounds);
    let found = search(&Bounds {
        invariants: Invariant::ALL.to_vec(),
        ..bounds
    });
    let violation = found.violation.expect("two leaders");
    assert_eq!(violation.invariant, Invariant::ElectionSafety);
    assert_eq!(violation.why, "node-1 and node-2 both led term 1");
    assert_eq!(
        violation.sentences(),
        [
            "node-1 hears nothing for an election timeout: it leads term 1 \
            and sends node-2 and node-3 \"heartbeat, node-1 leads term 1\"",
            "node-2 hears nothing for an election timeout: it sends node-1 \"ping, term 0\"",
            "node-2 hears nothing for an election timeout: it leads term 1 \
            and sends node-1 and node-3 \"heartbeat, node-2 leads term 1\"",
        ]
    );
}

#[test]
fn all_modes_keep_their_promises_with_two_nodes() {
    for election in [Election::LowestId, Election::Bully, Election::Raft] {
        for replication in [Replication::Async, Replication::Quorum, Replication::Sync] {
            proved(&Bounds {
                nodes: 2,
                ..Bounds::of(mode(election, replication))
            });
        }
    }
}

#[test]
fn search_that_ends_early_reports_the_reason() {
    let bounds = raft(2, 1, 1);
    let shallow = search(&Bounds {
        depth: Some(3),
        ..bounds.clone()
    });
    assert_eq!((shallow.depth, shallow.end), (3, SearchEnd::Depth));
    let small = search(&Bounds {
        most_states: 500,
        ..bounds.clone()
    });
    assert!(small.states >= 500 && small.end == SearchEnd::Full);
    let stopped = explore(&bounds, &mut |_| ControlFlow::Break(()));
    assert_eq!(stopped.end, SearchEnd::Stopped);
}

#[test]
fn search_is_deterministic() {
    let bounds = raft(1, 1, 0);
    let result = || format!("{:?}", search(&bounds));

    assert_eq!(result(), result());
}
