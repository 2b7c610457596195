//! The verdict on a run: whether clients saw what the mode promises, or what `--expect` demands, and whether all
//! acknowledged writes are still there.

use std::time::{Duration, Instant};

use crate::base::types::Index;
use crate::check::Budget;
use crate::check::history::{self, History, Operation};
use crate::model::plan::ReadConsistency;
use crate::model::plan::history_check::{self, HistoryVerdict};
use crate::sim::clients::ClientOperation;
use crate::sim::world::World;

/// The limit of the history checker. It counts steps, since the verdict must not depend on the speed of the machine.
pub(super) const STEPS: u64 = 1_000_000;

impl World {
    /// Checks what clients saw in at most `steps` steps.
    pub(super) fn judge(&mut self, history: &History, steps: u64) {
        let requirement = self.plan.expect.requirement(self.plan.mode);
        // The limit on steps ends the search long before.
        let never = Instant::now() + Duration::from_secs(24 * 3600);
        let strongest = self.history(true);
        match history_check::check_history(
            requirement,
            &strongest,
            history,
            Budget::steps(steps),
            never,
        ) {
            HistoryVerdict::Kept => {}
            HistoryVerdict::Broken(violation) => self.fail(violation.invariant, violation.what),
            HistoryVerdict::Undecided(_) => self.stats.undecided += 1,
        }
        if self.violation.is_none() && self.plan.finale.is_some() {
            self.acknowledged_is_there();
        }
    }

    /// Returns the history. `strongest_only`: without reads that are weaker than the strongest ones that the mode
    /// offers.
    pub(super) fn history(&self, strongest_only: bool) -> History {
        history_of(self, strongest_only)
    }

    /// Checks that every acknowledged write is there at the end, or was reported lost where the mode allows that.
    fn acknowledged_is_there(&mut self) {
        let Some(leader) = self.leader() else {
            return;
        };
        let Some(node) = &self.replica(leader).node else {
            return;
        };
        let may_lose = (self.plan.expect).may_lose(self.plan.mode, self.checker.has_lost_disks);
        let broken = self
            .clients
            .operations
            .iter()
            .enumerate()
            .find_map(|(number, op)| {
                let entry = op.entry.as_ref()?;
                let is_excused =
                    self.checker.excused.contains(&number) && !self.plan.mode.is_linearizable();
                if node.log().contains(Some(entry)) || is_excused {
                    return None;
                }
                let key = self.clients.key(op.key);
                let mut reported = self.checker.lost.get(key).into_iter().flatten();
                // Reports from before the write, and those of earlier entries, are about other writes.
                let is_this_write =
                    |(at, last): &(usize, Index)| *at >= op.invoked && *last >= entry.index;
                let is_reported = reported.any(is_this_write) || self.is_deleted_after(number);
                let is_delete = op.call == history::Call::Delete;
                let is_allowed = may_lose && (is_reported || is_delete);
                (!is_allowed).then(|| {
                    let reported = if is_reported {
                        ""
                    } else {
                        ", and no node reported the loss"
                    };
                    format!(
                        "{entry:?} of {} was acknowledged and is gone{reported}",
                        key.as_str()
                    )
                })
            });
        if let Some(what) = broken {
            self.fail("no acknowledged write may be lost", what);
        }
    }

    /// Whether the key may have been deleted after the write. Then the write may be missing.
    fn is_deleted_after(&self, number: usize) -> bool {
        let written = &self.clients.operations[number];
        self.clients.operations.iter().any(|op| {
            let deletes = op.call == history::Call::Delete && !op.had_no_effect;
            deletes && op.key == written.key && op.returned.unwrap_or(usize::MAX) > written.invoked
        })
    }
}

fn history_of(world: &World, strongest_only: bool) -> History {
    let mode = world.plan.mode;
    let is_judged = |op: &&ClientOperation| {
        let is_strongest = match op.reading {
            None => true,
            Some(ReadConsistency::Linearizable(_)) => true,
            Some(ReadConsistency::Leader) => !mode.is_linearizable(),
            Some(ReadConsistency::Local(_)) => false,
        };
        !op.had_no_effect && (is_strongest || !strongest_only)
    };
    let operation = |op: &ClientOperation| Operation {
        process: op.process.to_string(),
        key: op.key as usize,
        call: op.call.clone(),
        completion: op.completion.clone(),
        invoked: op.invoked,
        returned: op.returned,
        invoked_at: Some(op.invoked_at),
        returned_at: op.returned.map(|_| op.returned_at),
    };
    let keys = world
        .clients
        .keys()
        .iter()
        .map(|key| key.as_str().to_owned());
    History {
        keys: keys.collect(),
        operations: world
            .clients
            .operations
            .iter()
            .filter(is_judged)
            .map(operation)
            .collect(),
    }
}
