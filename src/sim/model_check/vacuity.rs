//! Finds the invariants that are empty in a search: no state within its bounds has what they speak of.
//!
//! Such an invariant holds vacuously. For example, a search without a write proves nothing about acknowledgements.

use std::collections::BTreeSet;

use crate::base::types::{Election, Replication};
use crate::model::safety::Invariant;
use crate::sim::model_check::bounds::Bounds;
use crate::sim::model_check::state_tables::StateTables;

#[derive(Debug, Clone, Copy)]
pub struct EmptyInvariant {
    pub(crate) invariant: Invariant,
    pub(crate) why: &'static str,
}

/// `tables` have all that the nodes did in the search.
pub(super) fn empty_invariants(bounds: &Bounds, tables: &StateTables) -> Vec<EmptyInvariant> {
    let empty = |invariant: &Invariant| {
        Some(EmptyInvariant {
            invariant: *invariant,
            why: why_empty(*invariant, bounds, tables)?,
        })
    };
    bounds.invariants.iter().filter_map(empty).collect()
}

fn why_empty(invariant: Invariant, bounds: &Bounds, tables: &StateTables) -> Option<&'static str> {
    let summaries = || tables.summaries.iter();
    let views = || summaries().map(|summary| tables.views.get(summary.view));

    let led_terms = BTreeSet::from_iter(summaries().filter_map(|summary| summary.leads));
    let has_entry = views().any(|view| !view.ids.is_empty());
    let has_commit = views().any(|view| view.commit > 0);
    let has_applied = views().any(|view| view.applied > 0);
    let has_record = tables.outcomes.iter().any(|outcome| outcome.records > 0);
    let has_one_candidate = bounds.mode.election == Election::Raft && bounds.timeouts < 2;
    let has_acknowledgement = tables
        .outcomes
        .iter()
        .any(|outcome| !outcome.done.is_empty());

    match invariant {
        Invariant::ElectionSafety | Invariant::LogMatching | Invariant::StateMachineSafety
            if bounds.nodes < 2 =>
        {
            Some("there is only one node")
        }
        Invariant::ElectionSafety | Invariant::LeaderAppendOnly if led_terms.is_empty() => {
            Some("no node leads")
        }
        Invariant::ElectionSafety if has_one_candidate => Some("only one node stands for election"),
        Invariant::LeaderAppendOnly | Invariant::LogMatching if !has_entry => {
            Some("no log has an entry")
        }
        Invariant::StateMachineSafety if !has_commit && !has_applied => Some("no entry is applied"),
        Invariant::Durability if !has_record => Some("no node writes to its disk"),
        Invariant::LeaderCompleteness if !has_commit => Some("no entry is committed"),
        Invariant::LeaderCompleteness if led_terms.len() < 2 => Some("only one term has a leader"),
        Invariant::Acknowledgement if bounds.mode.replication == Replication::Async => {
            Some("async needs no copy on another node")
        }
        Invariant::Acknowledgement if !has_acknowledgement => Some("no write is acknowledged"),
        _ => None,
    }
}
