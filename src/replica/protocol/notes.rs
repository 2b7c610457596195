//! What a node notes for people while it steps: each stage of a write, each decision in an election, and why it
//! rejects or ignores a message.
//!
//! A host that wants notes calls [`Node::begin_notes`] before a batch, and [`Node::take_notes`] after it. No rule of the
//! protocol reads them, so a node does the same with notes and without.

use serde::Serialize;

use crate::base::event::fact::{ConditionKind, Fact, NoEffect, WriteStage};
use crate::base::event::message_outcome::Reason;
use crate::base::types::{EntryId, Index, NodeId, Term};
use crate::base::value::{Key, Value};
use crate::replica::kv::{Applied, Command, Outcome};
use crate::replica::protocol::log::Entry;
use crate::replica::protocol::node::Node;

/// A view shows no more entries than these.
const MAX_WITHOUT_EFFECT: usize = 20;

#[derive(Debug, Clone)]
pub(crate) enum Note {
    /// Here the node reported the next event of its output. So a host can keep the order of events and facts.
    Event,
    Fact(Fact),
    Write(WriteNote),
    Commit(Commit),
    /// The node has rejected or ignored the message of this step.
    Declined(Reason),
}

/// A response of the follower `by` has let the leader commit up to `index`.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Commit {
    index: Index,
    by: NodeId,
}

/// A write that shares its key and its value with the log. Under load most are only counted, so nothing is copied yet.
#[derive(Debug, Clone)]
pub(crate) struct WriteNote {
    pub(crate) stage: WriteStage,
    pub(crate) from: Option<NodeId>,
    pub(crate) entry: EntryId,
    pub(crate) key: Key,
    pub(crate) value: Option<Value>,
    pub(crate) condition: Option<ConditionKind>,
    pub(crate) no_effect: Option<NoEffect>,
}

impl Note {
    pub(crate) fn commit(&self) -> Option<Commit> {
        match self {
            Note::Commit(commit) => Some(commit.clone()),
            _ => None,
        }
    }
}

impl Node {
    pub(crate) fn begin_notes(&mut self) {
        self.notes = Some(Vec::new());
    }

    pub(crate) fn take_notes(&mut self) -> Vec<Note> {
        self.notes.take().unwrap_or_default()
    }

    pub(super) fn note(&mut self, fact: Fact) {
        self.add_note(Note::Fact(fact));
    }

    /// Notes the commit that a response of `follower` has caused, if the commit index has grown from `before`.
    pub(super) fn note_commit(&mut self, before: Index, follower: &NodeId) {
        if self.commit > before && self.notes.is_some() {
            let by = follower.clone();
            self.add_note(Note::Commit(Commit {
                index: self.commit,
                by,
            }));
        }
    }

    pub(super) fn note_declined(&mut self, reason: Reason) {
        self.add_note(Note::Declined(reason));
    }

    /// Notes that this node does not follow the leader of `term`.
    pub(super) fn note_rejected_leader(&mut self, term: Term) {
        let current_term = self.term;

        self.note_declined(if term < current_term {
            Reason::StaleLeader { term, current_term }
        } else {
            Reason::NotAcceptedAsLeader
        });
    }

    /// Notes that a response of `term` does not count. An old term says more than the `other` reason.
    pub(super) fn note_ignored_response(&mut self, term: Term, other: Reason) {
        let current_term = self.term;

        self.note_declined(if term < current_term {
            Reason::StaleResponse { term, current_term }
        } else {
            other
        });
    }

    pub(super) fn add_note(&mut self, note: Note) {
        if let Some(notes) = &mut self.notes {
            notes.push(note);
        }
    }

    /// Notes an entry that enters the log. With `async` the node applies it at once, and one note tells both.
    #[inline]
    pub(super) fn note_logged(&mut self, entry: &Entry) {
        if self.notes.is_none() || !self.config.mode.waits_for_commit() {
            return;
        }

        let stage = if self.is_leader() {
            WriteStage::Proposed
        } else {
            WriteStage::Copied
        };
        if let Some(write) = self.write_note(stage, entry, None) {
            self.add_note(Note::Write(write));
        }
    }

    /// Notes the entry that the node has just applied.
    #[inline]
    pub(super) fn note_applied(&mut self, result: &Applied) {
        let no_effect = no_effect(self.applied, result);
        if let Some(reason) = no_effect {
            self.remember_no_effect(reason);
        }

        if self.notes.is_none() {
            return;
        }

        let stage = match (self.config.mode.waits_for_commit(), self.is_leader()) {
            (false, true) => WriteStage::Stored,
            (false, false) => WriteStage::Copied,
            (true, true) => WriteStage::Committed,
            (true, false) => WriteStage::Applied,
        };
        if let Some(entry) = self.log.entry(self.applied)
            && let Some(write) = self.write_note(stage, entry, no_effect)
        {
            self.add_note(Note::Write(write));
        }
    }

    fn remember_no_effect(&mut self, reason: NoEffect) {
        let Some(entry) = self.log.entry(self.applied) else {
            return;
        };

        // The node may have gone back to an earlier state.
        self.without_effect
            .retain(|(id, _)| id.index < entry.id.index);
        if self.without_effect.len() == MAX_WITHOUT_EFFECT {
            self.without_effect.remove(0);
        }
        self.without_effect.push((entry.id.clone(), reason));
    }

    /// Returns the last entries of the log that the node has applied without effect.
    pub(crate) fn entries_without_effect(&self) -> impl Iterator<Item = (Index, NoEffect)> {
        self.without_effect.iter().filter_map(|(id, reason)| {
            let entry = self.log.entry(id.index)?;
            (entry.id == *id && id.index <= self.applied).then_some((id.index, *reason))
        })
    }

    /// Notes the leader's answer to the write at `index`.
    pub(super) fn note_answer(&mut self, index: Index, stage: WriteStage) {
        if self.notes.is_some()
            && let Some(entry) = self.log.entry(index)
            && let Some(write) = self.write_note(stage, entry, None)
        {
            self.add_note(Note::Write(write));
        }
    }

    /// Returns `None` if the entry is not the write of a client.
    fn write_note(
        &self,
        stage: WriteStage,
        entry: &Entry,
        no_effect: Option<NoEffect>,
    ) -> Option<WriteNote> {
        let (key, value) = match &entry.command {
            Command::Put { key, value, .. } => (key, Some(value)),
            Command::Delete { key, .. } => (key, None),
            Command::Noop | Command::Members(_) => return None,
        };
        let sender = self.leader.as_ref().filter(|_| stage == WriteStage::Copied);

        Some(WriteNote {
            stage,
            from: sender.cloned(),
            entry: entry.id.clone(),
            key: key.clone(),
            value: value.cloned(),
            condition: entry.command.condition_kind(),
            no_effect,
        })
    }
}

fn no_effect(index: Index, result: &Applied) -> Option<NoEffect> {
    if result.by.index != index {
        return Some(NoEffect::Repeated);
    }

    match result.outcome {
        Outcome::Put | Outcome::Deleted | Outcome::Nothing => None,
        Outcome::NoSuchKey => Some(NoEffect::NoSuchKey),
        Outcome::PreconditionFailed(_) => Some(NoEffect::ConditionFailed),
        Outcome::IdempotencyKeyReused => Some(NoEffect::Repeated),
    }
}
