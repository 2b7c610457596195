//! The typed fields of messages and facts, so that no reader needs to parse their sentences.
//!
//! Keys and values are cut as in the view of a node, so a reader can compare them.

use serde::{Deserialize, Serialize};

use crate::base::event::fact::Fact;
use crate::base::memory::{block, list_block};
use crate::base::types::{EntryId, Index, NodeId, Term, Time, index_of};
use crate::model::recording::caption::Caption;
use crate::model::recording::messages::MAX_ENTRIES;
use crate::model::recording::node_view::{RecordedEntry, micros};
use crate::replica::protocol::message::AppendOutcome;
use crate::replica::protocol::{Body, Message, MessageKind};

#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TimedFact {
    /// The place of the fact in the causal order. A sequence diagram draws only the facts that have one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) at: Option<u64>,
    /// The virtual time, unless time runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) now_us: Option<u64>,
    #[serde(flatten)]
    pub(super) fact: Fact,
    /// Present while the time of a live cluster does not run, because the page then lists the fact.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) text: Option<String>,
}

impl TimedFact {
    /// Returns a fact of a simulated node. The simulator takes no timestamps, so it has only its virtual time.
    pub(crate) fn simulated(now: Time, fact: Fact) -> TimedFact {
        TimedFact {
            at: None,
            now_us: Some(micros(now)),
            fact,
            text: None,
        }
    }
}

/// What the diagrams show of a message.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct MessageArrow {
    /// Empty for an HTTP message, whose caption is too long for the page's picture.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) caption: String,
    /// The same as a type, from which a diagram makes the caption in another language.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) name: Option<Caption>,
    /// The same in the words of the Raft paper.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rpc: Option<String>,
    /// The number in `cluster time`. Only a message that has waited in the queue has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) number: Option<u64>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_idle: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_response: bool,
    /// The virtual times, unless time ran.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) sent_us: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) arrives_us: Option<u64>,
}

/// One of the first entries of an append.
#[derive(Debug, Clone, Serialize)]
struct SentEntry {
    index: Index,
    #[serde(flatten)]
    entry: RecordedEntry,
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
            entry: RecordedEntry::of(entry),
        });
        SentEntries(first.collect())
    }

    pub(super) fn size(&self) -> usize {
        let texts = self
            .0
            .iter()
            .flat_map(|sent| [&sent.entry.view.key, &sent.entry.view.value]);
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
        stored: Index,
    },
    Rejected {
        /// Always null.
        stored: (),
        #[serde(flatten)]
        rejection: Rejection,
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

/// Why a node rejects an append.
#[derive(Debug, Clone, Serialize)]
#[serde(
    tag = "rejection",
    rename_all = "kebab-case",
    rename_all_fields = "camelCase"
)]
enum Rejection {
    StaleTerm,
    Mismatch { last_index: Index, last_term: Term },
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
            Body::AppendAck(outcome) => BodyFields::of_ack(outcome),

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
            | Body::ChapterHeartbeat
            | Body::ChapterMap { .. }
            | Body::ChapterAck { .. } => BodyFields::Nothing {},
        }
    }

    fn of_ack(outcome: &AppendOutcome) -> BodyFields {
        let rejection = match outcome {
            AppendOutcome::Stored(index) => return BodyFields::Stored { stored: *index },
            AppendOutcome::Stale => Rejection::StaleTerm,
            AppendOutcome::Mismatch { last, .. } => Rejection::Mismatch {
                last_index: index_of(last.as_ref()),
                last_term: last.as_ref().map_or(0, |entry| entry.term),
            },
        };

        BodyFields::Rejected {
            stored: (),
            rejection,
        }
    }

    fn last_entry(last: Option<&EntryId>) -> BodyFields {
        BodyFields::LastEntry {
            last_index: index_of(last),
            last_term: last.map_or(0, |entry| entry.term),
        }
    }
}
