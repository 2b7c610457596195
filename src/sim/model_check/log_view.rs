//! What the invariants need of a node's log and store, and the comparison of two nodes.
//!
//! Many node states have the same view. So views are numbered like node states, and each pair is compared only once.

use crate::base::types::{Election, EntryId, Index, Mode};
use crate::model::safety::{BrokenInvariant, Check, Invariant};
use crate::sim::model_check::fingerprint::Sketch;
use crate::sim::model_check::interner::Fingerprinted;
use crate::sim::model_check::replica::{NodeConfigs, Replica};

/// A node's log and store. Of compacted entries, only the ids are known.
#[derive(Debug, Clone)]
pub(super) struct LogView {
    /// The ids of all entries, from index 1 on.
    pub(super) ids: Vec<EntryId>,
    /// A fingerprint of each command; `None` if the entry is compacted.
    commands: Vec<Option<u128>>,
    pub(super) commit: Index,
    pub(super) applied: Index,
    /// A fingerprint of the store.
    store: u128,
}

impl LogView {
    pub(super) fn of(replica: &Replica, node_configs: &NodeConfigs) -> LogView {
        let node = replica.running_node(node_configs);
        let log = node.log();
        let indexes = || 1..=log.last_index();
        let command_at = |index| {
            let entry = log.entry(index)?;
            Some(fingerprint_of(|sketch| sketch.command(&entry.command)))
        };

        LogView {
            ids: indexes().filter_map(|index| log.id_at(index)).collect(),
            commands: indexes().map(command_at).collect(),
            commit: node.commit_index(),
            applied: node.applied_index(),
            store: fingerprint_of(|sketch| sketch.store(node.store())),
        }
    }

    /// Returns a fingerprint of the committed entries.
    pub(super) fn committed(&self) -> u128 {
        fingerprint_of(|sketch| {
            for id in self.ids.iter().take(self.commit as usize) {
                sketch.entry_id(id);
            }
        })
    }

    pub(super) fn holds(&self, id: &EntryId) -> bool {
        let position = (id.index as usize).checked_sub(1);
        position.and_then(|position| self.ids.get(position)) == Some(id)
    }

    /// Checks log matching: if two logs have an entry in common, they are equal up to that entry.
    pub(super) fn check_matching(&self, other: &LogView, mode: Mode) -> Check {
        let Some(common) = self.last_common(other, mode) else {
            return Ok(());
        };
        let Some(at) = (0..=common).find(|at| self.differs_at(other, *at)) else {
            return Ok(());
        };

        let mut why = format!(
            "two logs have {} in common, \
             and yet at index {} one holds {} and the other {}",
            self.ids[common],
            at + 1,
            self.ids[at],
            other.ids[at],
        );
        if self.ids[at] == other.ids[at] {
            why.push_str(", which does something else");
        }
        Err(BrokenInvariant::new(Invariant::LogMatching, why))
    }

    /// Returns the position of the last entry that a node would take for the same in both logs.
    fn last_common(&self, other: &LogView, mode: Mode) -> Option<usize> {
        let mut pairs = self.ids.iter().zip(&other.ids);

        // With `lowest-id`, a term can have two leaders, so the term alone does not identify an entry.
        if mode.election == Election::LowestId {
            pairs.rposition(|(own, theirs)| own == theirs)
        } else {
            pairs.rposition(|(own, theirs)| own.term == theirs.term)
        }
    }

    fn differs_at(&self, other: &LogView, at: usize) -> bool {
        let commands = self.commands[at].zip(other.commands[at]);

        self.ids[at] != other.ids[at] || commands.is_some_and(|(own, theirs)| own != theirs)
    }

    /// Checks that two stores are equal if equally many entries were applied.
    pub(super) fn check_same_store(&self, other: &LogView) -> Check {
        let applied = self.applied;
        if applied != other.applied || self.store == other.store {
            return Ok(());
        }

        let why = format!("two nodes applied everything up to {applied}, and their stores differ");
        Err(BrokenInvariant::new(Invariant::StateMachineSafety, why))
    }
}

/// Returns the fingerprint of what `add` adds, without renaming the nodes.
fn fingerprint_of(add: impl FnOnce(&mut Sketch<'_>)) -> u128 {
    let mut sketch = Sketch::new(&[]);
    add(&mut sketch);
    sketch.finish()
}

impl Fingerprinted for LogView {
    fn sketch(&self, sketch: &mut Sketch<'_>) {
        sketch.number(self.ids.len() as u64);
        for (id, command) in self.ids.iter().zip(&self.commands) {
            sketch.entry_id(id);
            sketch.maybe(*command, Sketch::fingerprint);
        }

        sketch.number(self.commit);
        sketch.number(self.applied);
        sketch.fingerprint(self.store);
    }
}
