//! The typed fields of operations and messages, so that no reader needs to parse their sentences.
//!
//! The released views cannot get new fields. [`Typed`] writes a view and these fields as one JSON object. Keys and values
//! are cut as in the view of a node, so a reader can compare them.

use serde::Serialize;

use crate::base::event::fact::{ConditionKind, Fact};
use crate::base::memory::{block, list_block};
use crate::base::types::{EntryId, Index, NodeId, Term, index_of};
use crate::model::recording::EntryView;
use crate::model::recording::traffic::MAX_ENTRIES;
use crate::replica::protocol::message::AppendOutcome;
use crate::replica::protocol::{Body, Message, MessageKind};

#[derive(Debug, Clone, Serialize)]
pub(crate) struct Typed<V, F> {
    #[serde(flatten)]
    pub(crate) view: V,
    #[serde(flatten)]
    pub(crate) fields: F,
}

#[derive(Serialize)]
pub(super) struct TimedFact {
    /// In microseconds since the start of the recording.
    pub(super) at: u64,
    #[serde(flatten)]
    pub(super) fact: Fact,
}

/// The store that served an operation.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Origin {
    BuiltIn {
        condition: Option<ConditionKind>,
    },
    /// Its values may be secret, so no field has them.
    OtherStore,
}

#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum CallKind {
    Get,
    Put,
    Delete,
    Append,
    Add,
}

#[derive(Debug, Clone, Serialize)]
pub(crate) struct OperationFields {
    pub(crate) call: CallKind,
    pub(crate) key: String,
    /// What the client wrote or read, as JSON text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) value: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) condition: Option<ConditionKind>,
    /// The HTTP status of the answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) status: Option<u16>,
    /// The entry that the answer names.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) version: Option<EntryId>,
}

/// One of the first entries of an append.
#[derive(Debug, Clone, Serialize)]
struct SentEntry {
    index: Index,
    #[serde(flatten)]
    entry: EntryView,
    #[serde(skip_serializing_if = "Option::is_none")]
    condition: Option<ConditionKind>,
}

/// The beginning of the entries in a message.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct SentEntries(Vec<SentEntry>);

impl SentEntries {
    pub(super) fn of(message: &Message) -> SentEntries {
        let Body::Append { entries, .. } = &message.body else {
            return SentEntries::default();
        };

        let first = entries.iter().take(MAX_ENTRIES).map(|entry| SentEntry {
            index: entry.id.index,
            entry: EntryView::of(entry),
            condition: entry.command.condition_kind(),
        });
        SentEntries(first.collect())
    }

    pub(super) fn size(&self) -> usize {
        let texts = self
            .0
            .iter()
            .flat_map(|sent| [&sent.entry.key, &sent.entry.value]);
        let of_texts: usize = texts.flatten().map(|text| block(text.capacity())).sum();

        list_block(&self.0) + of_texts
    }
}

#[derive(Debug, Clone, Serialize)]
pub(crate) struct MessageFields {
    #[serde(rename = "type")]
    kind: MessageKind,
    term: Term,
    #[serde(skip_serializing_if = "Option::is_none")]
    leader: Option<NodeId>,
    #[serde(flatten)]
    body: BodyFields,
}

#[derive(Debug, Clone, Serialize)]
#[serde(untagged, rename_all_fields = "camelCase")]
enum BodyFields {
    Append {
        prev: Index,
        count: usize,
        entries: SentEntries,
        commit: Index,
    },
    Commit {
        commit: Index,
    },
    Stored {
        stored: Option<Index>,
    },
    LastEntry {
        last_index: Index,
        last_term: Term,
    },
    Vote {
        for_term: Term,
        pre: bool,
        granted: bool,
    },
    Nothing {},
}

impl MessageFields {
    pub(crate) fn of(message: &Message) -> MessageFields {
        MessageFields::of_excerpt(message, SentEntries::of(message), 0)
    }

    /// `message` lacks `omitted` entries.
    pub(super) fn of_excerpt(
        message: &Message,
        first: SentEntries,
        omitted: usize,
    ) -> MessageFields {
        MessageFields {
            kind: message.kind(),
            term: message.header.term,
            leader: message.header.leader.clone(),
            body: BodyFields::of(&message.body, first, omitted),
        }
    }
}

impl BodyFields {
    fn of(body: &Body, first: SentEntries, omitted: usize) -> BodyFields {
        match body {
            Body::Append {
                prev,
                entries,
                commit,
            } => BodyFields::Append {
                prev: index_of(prev.as_ref()),
                count: entries.len() + omitted,
                entries: first,
                commit: index_of(commit.as_ref()),
            },
            Body::AppendAck(AppendOutcome::Stored(index)) => BodyFields::Stored {
                stored: Some(*index),
            },
            Body::AppendAck(_) => BodyFields::Stored { stored: None },

            Body::Heartbeat { commit }
            | Body::ReadIndexResponse { commit }
            | Body::VotingRestored { commit, .. } => BodyFields::Commit {
                commit: index_of(commit.as_ref()),
            },

            Body::HeartbeatAck { last, .. }
            | Body::PreVote { last }
            | Body::RequestVote { last, .. }
            | Body::SnapshotAck { last, .. } => BodyFields::last_entry(last.as_ref()),
            Body::InstallSnapshot(chunk) => BodyFields::last_entry(chunk.last.as_ref()),

            Body::VoteResponse {
                term, pre, granted, ..
            } => BodyFields::Vote {
                for_term: *term,
                pre: *pre,
                granted: *granted,
            },

            Body::Ping
            | Body::Pong { .. }
            | Body::TimeoutNow { .. }
            | Body::ReadIndex
            | Body::LegacyHeartbeat
            | Body::LegacyMap { .. }
            | Body::LegacyAck { .. } => BodyFields::Nothing {},
        }
    }

    fn last_entry(last: Option<&EntryId>) -> BodyFields {
        BodyFields::LastEntry {
            last_index: index_of(last),
            last_term: last.map_or(0, |entry| entry.term),
        }
    }
}
