//! The entries of a run in their order, and the place of the present among them.
//!
//! ```text
//!             action 1          action 2     action 3
//! get │ kill 1, kill 2, get │ time step │ put, get
//! ─────────────── done ─────────────────▲── undone ──
//! ```
//!
//! An action reaches up to the beginning of the next one, so the reads after it are undone and redone with it. A new
//! input enters at the present. If it changes the cluster, it replaces all that is undone.

use crate::model::journal::{Effect, Entry};

#[derive(Debug, Clone, Default)]
pub(crate) struct Timeline {
    entries: Vec<Entry>,
    /// How many entries lie before the present.
    done: usize,
    /// The sum of the sizes of all inputs.
    bytes: usize,
}

impl Timeline {
    pub(crate) fn entries(&self) -> &[Entry] {
        &self.entries
    }

    pub(crate) fn done(&self) -> &[Entry] {
        &self.entries[..self.done]
    }

    pub(crate) fn undone(&self) -> &[Entry] {
        &self.entries[self.done..]
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the number of the last action that is done, or 0 at the start.
    pub(crate) fn present(&self) -> usize {
        count_actions(self.done())
    }

    pub(crate) fn undone_actions(&self) -> usize {
        count_actions(self.undone())
    }

    /// Returns the entries of each action, whether it is done or undone.
    pub(crate) fn actions(&self) -> impl Iterator<Item = &[Entry]> {
        split_into_actions(&self.entries[self.end_of_action(0)..])
    }

    /// Returns how many entries lie before the action that follows the action `number`.
    pub(crate) fn end_of_action(&self, number: usize) -> usize {
        let indexes = 0..self.entries.len();
        let mut starts = indexes.filter(|index| begins_action(&self.entries[*index]));

        starts.nth(number).unwrap_or(self.entries.len())
    }

    /// Returns how many undone actions the entry has replaced.
    pub(crate) fn add(&mut self, entry: Entry) -> usize {
        let mut discarded = 0;
        if entry.effect != Effect::None {
            discarded = self.undone_actions();
            for replaced in self.entries.drain(self.done..) {
                self.bytes -= replaced.input.size();
            }
        }

        self.bytes += entry.input.size();
        self.entries.insert(self.done, entry);
        self.done += 1;
        discarded
    }

    /// Makes all entries undone.
    pub(crate) fn rewind(&mut self) {
        self.done = 0;
    }

    /// Moves the present past the next undone entry, which was performed again at the timestamp `at`.
    pub(crate) fn advance(&mut self, at: Option<u64>) {
        self.entries[self.done].at = at;
        self.done += 1;
    }
}

/// The first part is no action if `entries` begin with reads.
pub(super) fn split_into_actions(entries: &[Entry]) -> impl Iterator<Item = &[Entry]> {
    entries.chunk_by(|_, next| !begins_action(next))
}

pub(super) fn begins_action(entry: &Entry) -> bool {
    entry.effect == Effect::BeginsAction
}

fn count_actions(entries: &[Entry]) -> usize {
    entries.iter().filter(|entry| begins_action(entry)).count()
}
