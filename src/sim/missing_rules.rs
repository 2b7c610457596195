//! Runs in which the nodes lack rules of Raft (`--without`).
//!
//! The simulator demands the same of such nodes. But some invariants only restate a rule, and a user learns more from
//! the harm that follows, such as two leaders in one term. So a violation of one of those does not end the run. The
//! run fails with it at its end, unless another invariant has broken by then.

use crate::base::rules::{MissingRules, Rule};
use crate::model::plan::{NodeIndex, node_id};
use crate::model::safety::Invariant;
use crate::replica::disk::Disk;
use crate::replica::protocol::DurableState;
use crate::sim::invariants::Violation;
use crate::sim::node_invariants::{
    COMMIT_RESTRICTION, COUNT_ONLY_DISKS, ELECTION_RESTRICTION, MAJORITY_HOLDS_COMMITTED,
};
use crate::sim::world::World;

/// Whether `invariant` only says that the nodes follow one of the `missing` rules.
pub(crate) fn restates_missing_rule(invariant: &str, missing: MissingRules) -> bool {
    let durability = Invariant::Durability.name();

    missing.iter().any(|rule| match rule {
        Rule::PersistentVote => invariant == durability,
        Rule::PersistentLog => {
            [durability, COUNT_ONLY_DISKS, MAJORITY_HOLDS_COMMITTED].contains(&invariant)
        }
        Rule::ElectionRestriction => invariant == ELECTION_RESTRICTION,
        Rule::CommitRestriction => invariant == COMMIT_RESTRICTION,
        Rule::NoOp => false,
    })
}

impl World {
    /// Erases from the disk of a node that has died what the missing rules would have kept.
    pub(super) fn forget(&mut self, node_index: NodeIndex) {
        // A removed node never starts again, so it misses nothing.
        let missing = self.plan.raft_options.missing_rules;
        if missing.is_empty() || self.replica(node_index).is_removed {
            return;
        }

        // The next start deals with a disk that cannot be read.
        let disk = &mut self.replica_mut(node_index).disk;
        let Ok(found) = disk.recover() else {
            return;
        };
        let records = found.records_to_forget(missing);
        if records.is_empty() {
            return;
        }
        disk.flush(&records);

        if let Some(forgotten) = describe_forgotten(&found, missing) {
            let what = format!("{} is killed, and forgets {forgotten}", node_id(node_index));
            self.fail(Invariant::Durability.name(), what);
        }
    }

    /// Fails a run that has ended without harm, if its nodes have broken a missing rule.
    pub(super) fn report_broken_rule(&mut self) {
        if self.violation.is_none()
            && let Some(broken) = self.broken_rule.take()
        {
            let what = format!("{}; no harm follows in this run", broken.what);
            self.end_with(Violation { what, ..broken });
        }
    }
}

/// Names what a node loses of the state that it has `found` on its disk, if anything.
fn describe_forgotten(found: &DurableState, missing: MissingRules) -> Option<String> {
    let has_log = found.compacted.is_some() || !found.entries.is_empty();
    if has_log && missing.contains(Rule::PersistentLog) {
        return Some("its log".to_owned());
    }

    let candidate = found.hard_state.vote.as_ref()?;
    let term = found.hard_state.term;
    missing
        .contains(Rule::PersistentVote)
        .then(|| format!("its vote for {candidate} in term {term}"))
}
