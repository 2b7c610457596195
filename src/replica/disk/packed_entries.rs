//! The log of a disk in memory, in less than half the size of its [`Entry`]s.
//!
//! The ids of consecutive entries differ only in their index, until the leader changes. So this log keeps one
//! [`LeaderEpoch`] for each leader, and only the command of each entry. Keys and values share their text with the node.

use std::collections::VecDeque;

use crate::base::types::{EntryId, Index};
use crate::base::value::{Key, Value};
use crate::replica::kv::Command;
use crate::replica::protocol::{Entry, LeaderEpoch};

#[derive(Debug, Clone, Default)]
pub(super) struct PackedEntries {
    /// The index of the first command.
    first: Index,
    commands: VecDeque<PackedCommand>,
    epochs: Vec<LeaderEpoch>,
}

#[derive(Debug, Clone)]
enum PackedCommand {
    PlainPut(Key, Value),
    Other(Box<Command>),
}

impl PackedCommand {
    fn of(command: Command) -> PackedCommand {
        match command {
            Command::Put {
                key,
                value,
                preconditions: None,
            } => PackedCommand::PlainPut(key, value),
            other => PackedCommand::Other(Box::new(other)),
        }
    }

    fn unpack(&self) -> Command {
        match self {
            PackedCommand::PlainPut(key, value) => Command::put(key.clone(), value.clone()),
            PackedCommand::Other(command) => Command::clone(command),
        }
    }
}

impl PackedEntries {
    pub(super) fn len(&self) -> usize {
        self.commands.len()
    }

    /// Appends the entry that follows the last one.
    pub(super) fn push(&mut self, entry: &Entry) {
        let id = &entry.id;
        if self.commands.is_empty() {
            self.first = id.index;
            self.epochs.clear();
        }

        if self
            .epochs
            .last()
            .is_none_or(|epoch| epoch.id(id.index) != *id)
        {
            self.epochs.push(LeaderEpoch::starting(id));
        }

        self.commands
            .push_back(PackedCommand::of(entry.command.clone()));
    }

    /// Keeps the first `count` entries.
    pub(super) fn truncate(&mut self, count: usize) {
        self.commands.truncate(count);

        let end = self.first + self.len() as Index;
        let kept = self.epochs.partition_point(|epoch| epoch.first < end);
        self.epochs.truncate(kept);
    }

    pub(super) fn remove_first(&mut self, count: usize) {
        self.commands.drain(..count);
        self.first += count as Index;

        let ended = self.epoch_of(self.first);
        self.epochs.drain(..ended);
    }

    fn epoch_of(&self, index: Index) -> usize {
        let begun = self.epochs.partition_point(|epoch| epoch.first <= index);
        begun.saturating_sub(1)
    }

    /// Returns the id of the entry at `position`, which must exist.
    pub(super) fn id(&self, position: usize) -> EntryId {
        let index = self.first + position as Index;
        self.epochs[self.epoch_of(index)].id(index)
    }

    pub(super) fn unpack(&self) -> Vec<Entry> {
        let entry = |(position, command): (usize, &PackedCommand)| Entry {
            id: self.id(position),
            command: command.unpack(),
        };

        self.commands.iter().enumerate().map(entry).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::rng::mix;
    use crate::base::types::NodeId;

    fn entry(index: Index, step: u64) -> Entry {
        let id = EntryId {
            index,
            term: step / 7,
            leader: NodeId::nth(1),
            incarnation: step / 11,
        };
        let command = match step % 3 {
            0 => Command::Noop,
            _ => Command::put(Key::new("key"), Value::string(&step.to_string())),
        };

        Entry { id, command }
    }

    #[test]
    fn entries_survive_truncation_and_compaction() {
        let mut packed = PackedEntries::default();
        let mut model = Vec::new();
        let mut compacted = 0;

        for step in 0..2_000 {
            let count = mix(step + 1) as usize % (model.len() + 1);
            match mix(step) % 20 {
                0 => {
                    packed.truncate(count);
                    model.truncate(count);
                }
                1 => {
                    packed.remove_first(count);
                    model.drain(..count);
                    compacted += count;
                }
                _ => {
                    let next = entry((compacted + model.len() + 1) as Index, step);
                    packed.push(&next);
                    model.push(next);
                }
            }

            assert_eq!(packed.unpack(), model);
            assert!(packed.epochs.len() <= model.len() + 1);
        }

        assert!(2 * size_of::<PackedCommand>() < size_of::<Entry>());
    }
}
