//! The reductions of the search must not change its result if the nodes lack a rule.

use std::ops::ControlFlow;

use crate::base::rules::{MissingRules, Rule};
use crate::base::types::{Mode, RaftOptions};
use crate::sim::model_check::{Bounds, Explored, Invariant, explore};

/// The search has no reads, so it cannot run without the no-op.
const RULES: [Rule; 4] = [
    Rule::PersistentVote,
    Rule::PersistentLog,
    Rule::ElectionRestriction,
    Rule::CommitRestriction,
];

fn search(bounds: &Bounds, rule: Rule) -> Explored {
    let mut bounds = bounds.clone();
    bounds.raft_options.missing_rules = MissingRules::from_iter([rule]);

    explore(&bounds, &mut |_| ControlFlow::Continue(()))
}

/// Without pre-votes, the paths are short enough for a search without reductions.
fn short_paths(depth: u32, invariant: Invariant) -> Bounds {
    Bounds {
        depth: Some(depth),
        writes: 0,
        raft_options: RaftOptions {
            pre_vote: false,
            ..RaftOptions::default()
        },
        invariants: vec![invariant],
        ..Bounds::of(Mode::RAFT)
    }
}

fn unreduced(bounds: &Bounds) -> Bounds {
    Bounds {
        symmetry: false,
        drops_dead_messages: false,
        ..bounds.clone()
    }
}

#[test]
fn dropping_dead_messages_hides_no_state_of_the_nodes() {
    let bounds = short_paths(6, Invariant::LeaderAppendOnly);
    let keeping_all = Bounds {
        drops_dead_messages: false,
        ..bounds.clone()
    };

    for rule in RULES {
        let reduced = search(&bounds, rule);
        let whole = search(&keeping_all, rule);

        assert!(reduced.dropped_dead_messages, "{rule}");
        assert_eq!(reduced.configurations, whole.configurations, "{rule}");
    }
}

#[test]
fn renamed_states_represent_all_states() {
    // With more timeouts, two paths can reach a state on different budgets. Their order then changes the count.
    let bounds = Bounds {
        timeouts: 1,
        ..short_paths(10, Invariant::LeaderAppendOnly)
    };
    let with_names = Bounds {
        symmetry: false,
        ..bounds.clone()
    };

    for rule in RULES {
        let reduced = search(&bounds, rule);
        let whole = search(&with_names, rule);

        assert_eq!(reduced.represented, whole.states, "{rule}");
    }
}

#[test]
fn reductions_find_an_equally_short_counterexample() {
    let bounds = short_paths(7, Invariant::ElectionSafety);
    let length = |bounds: &Bounds| {
        let found = search(bounds, Rule::PersistentVote);
        found.violation.map(|violation| violation.steps.len())
    };

    assert_eq!(length(&bounds), Some(7));
    assert_eq!(length(&unreduced(&bounds)), Some(7));
}
