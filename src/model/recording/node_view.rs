//! What people look at in a node, and its difference to an earlier view.

use std::collections::BTreeMap;

use serde::ser::{SerializeMap, Serializer};
use serde::{Deserialize, Serialize};

use crate::base::event::fact::{ConditionKind, NoEffect};
use crate::base::types::{Incarnation, Index, NodeId, Role, Term, Time, index_of};
use crate::model::recording::node_data::{StoreChanges, StoreView};
use crate::replica::kv::Command;
use crate::replica::protocol::{Entry, Node};

/// A view contains a log up to this index in full: one of `up --logs`, or one that a person has written by hand.
const WHOLE_LOG: Index = 128;

/// How many of the latest entries it contains of a longer log. Under load, all of them are new in each view.
const TAIL: u64 = 20;

/// The longest recorded part of a key or value, in characters.
const MAX_TEXT: usize = 40;

/// The state of a node as people look at it. A view of a running node has its log entries; one that was read from a
/// recording has an [`EntryView`] of each.
#[derive(Debug, Clone, PartialEq)]
pub struct NodeView<E = Entry> {
    pub role: Role,
    pub term: Term,
    /// The candidate that the node voted for in `term`.
    pub vote: Option<NodeId>,
    /// The leader that the node follows, or the node itself.
    pub leader: Option<NodeId>,
    /// The voters that granted this candidate their vote, itself included.
    pub votes: Vec<NodeId>,
    /// `lowest-id`: the nodes that this candidate has asked whether they are alive, and that have not responded.
    pub asked: Vec<NodeId>,
    /// When the follower becomes a candidate, or the candidate stops waiting for responses.
    pub deadline: Option<Time>,
    /// The node lost its disk and has not caught up since.
    pub recovering: bool,
    pub commit: Index,
    pub applied: Index,
    /// The last entry that each follower certainly has on disk, if the node leads.
    pub matched: BTreeMap<NodeId, Index>,
    pub log: LogTail<E>,
    /// What the store holds. It takes time to read that, so only a view that is being recorded has it.
    pub(super) store: Option<StoreView>,
    /// The entries of `log` that the node has applied without effect.
    pub(super) no_effect: Vec<EntryWithoutEffect>,
    /// The candidate only asks for pre-votes.
    pub pre_vote: bool,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct EntryWithoutEffect {
    index: Index,
    reason: NoEffect,
}

/// The latest entries of a log.
#[derive(Debug, Clone, PartialEq)]
pub struct LogTail<E = Entry> {
    /// The index of the first entry of the tail. If there is none, the index of the next entry.
    pub first: Index,
    pub entries: Vec<E>,
}

impl<E> LogTail<E> {
    /// Returns the index of the last entry of the log; 0 if there is none.
    pub fn last_index(&self) -> Index {
        self.first + self.entries.len() as u64 - 1
    }
}

impl NodeView {
    pub fn of(node: &Node) -> NodeView {
        let followers = node.followers().into_iter();

        let before_tail = index_before_tail(node.log().last_index());
        let in_tail = node
            .entries_without_effect()
            .filter(|(index, _)| *index > before_tail);
        let no_effect = in_tail.map(|(index, reason)| EntryWithoutEffect { index, reason });

        NodeView {
            role: node.role(),
            term: node.term(),
            vote: node.vote().cloned(),
            leader: node.leader().cloned(),
            votes: node.votes().cloned().collect(),
            asked: node.unanswered_pings().cloned().collect(),
            deadline: node.timeout(),
            recovering: node.is_recovering(),
            commit: node.commit_index(),
            applied: node.applied_index(),
            matched: followers
                .filter_map(|follower| Some((follower.id, follower.match_index?)))
                .collect(),
            log: LogTail::of(node),
            store: None,
            no_effect: no_effect.collect(),
            pre_vote: node.asks_for_pre_votes(),
        }
    }

    pub(super) fn without_log(&self) -> NodeView {
        NodeView {
            commit: 0,
            applied: 0,
            log: LogTail {
                first: 1,
                entries: Vec::new(),
            },
            no_effect: Vec::new(),
            ..self.clone()
        }
    }

    /// Returns what has changed since `before`, or everything without it. Serialized, it is an object with the changed
    /// fields.
    pub(super) fn changes<'a>(&'a self, before: Option<&'a NodeView>) -> Changes<'a> {
        let store_before = before.and_then(|before| before.store.as_ref());

        Changes {
            before,
            now: self,
            store: StoreChanges::between(store_before, self.store.as_ref()),
        }
    }

    /// Returns all fields, for a full state.
    pub(super) fn in_full(&self) -> Changes<'_> {
        Changes {
            before: None,
            now: self,
            store: StoreChanges::all(self.store.as_ref()),
        }
    }
}

/// Returns the last index that the view of a log lacks, however little of it a snapshot has replaced.
fn index_before_tail(last: Index) -> Index {
    if last <= WHOLE_LOG { 0 } else { last - TAIL }
}

impl LogTail {
    fn of(node: &Node) -> LogTail {
        let log = node.log();
        let first = index_before_tail(log.last_index()).max(log.compacted_index()) + 1;
        let entries = (first..=log.last_index()).filter_map(|index| log.entry(index).cloned());
        LogTail {
            first,
            entries: entries.collect(),
        }
    }

    fn entry(&self, index: Index) -> Option<&Entry> {
        self.entries.get(index.checked_sub(self.first)? as usize)
    }

    /// Returns the last index up to which both tails have the same entries; otherwise the index before this tail.
    fn last_shared(&self, before: &LogTail) -> Index {
        if self.first < before.first {
            // The log was truncated, so its tail begins with entries that the earlier tail does not have.
            return self.first - 1;
        }
        let is_shared = |entry: &&Entry| {
            let known = before.entry(entry.id.index);
            known.is_some_and(|known| known.id == entry.id)
        };
        // Two logs with one equal entry are equal before it, too.
        let shared = self.entries.iter().rev().find(is_shared);
        index_of(shared.map(|entry| &entry.id)).max(self.first - 1)
    }
}

/// The difference between two views of a node.
pub(super) struct Changes<'a> {
    before: Option<&'a NodeView>,
    now: &'a NodeView,
    store: StoreChanges<'a>,
}

impl Serialize for Changes<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (before, now) = (self.before, self.now);
        let mut map = serializer.serialize_map(None)?;
        macro_rules! changed {
            ($($field:ident),*) => {$(
                if before.is_none_or(|before| before.$field != now.$field) {
                    map.serialize_entry(stringify!($field), &now.$field)?;
                }
            )*};
        }
        changed!(
            role, term, vote, leader, votes, asked, recovering, commit, applied, matched
        );
        if before.is_none_or(|before| before.deadline != now.deadline) {
            map.serialize_entry("deadline", &now.deadline.map(micros))?;
        }
        if before.is_none_or(|before| before.log != now.log) {
            let after = before.map_or(now.log.first - 1, |before| now.log.last_shared(&before.log));
            map.serialize_entry("log", &LogChange::new(&now.log, after))?;
        }

        if let Some(data) = self.store.data {
            map.serialize_entry("data", data)?;
        }
        if let Some(used) = &self.store.used {
            map.serialize_entry("used", used)?;
        }

        if before.is_none_or(|before| before.no_effect != now.no_effect) {
            map.serialize_entry("noEffect", &now.no_effect)?;
        }
        if before.is_none_or(|before| before.pre_vote != now.pre_vote) {
            map.serialize_entry("preVote", &now.pre_vote)?;
        }
        map.end()
    }
}

/// Returns `time` in microseconds, the unit of recordings.
pub(super) fn micros(time: Time) -> u64 {
    time.elapsed_nanos() / 1000
}

/// How to turn the earlier tail into the present one: keep the entries from `first` to `after`, and append `entries`.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct LogChange<E = EntryView> {
    pub(super) first: Index,
    pub(super) after: Index,
    pub(super) entries: Vec<E>,
}

impl LogChange<RecordedEntry> {
    fn new(log: &LogTail, after: Index) -> Self {
        let new = log.entries.iter().filter(|entry| entry.id.index > after);
        LogChange {
            first: log.first,
            after,
            entries: new.map(RecordedEntry::of).collect(),
        }
    }
}

/// An entry with the beginning of its key and value. `term`, `leader` and `boot` tell entries at one index apart.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct EntryView {
    pub term: Term,
    pub leader: NodeId,
    #[serde(rename = "boot")]
    pub incarnation: Incarnation,
    #[serde(rename = "op")]
    pub operation: Operation,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The number of members, if the operation changes them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
}

/// An entry as views and messages have it.
#[derive(Debug, Clone, Serialize)]
pub(super) struct RecordedEntry {
    #[serde(flatten)]
    pub(super) view: EntryView,
    #[serde(skip_serializing_if = "Option::is_none")]
    condition: Option<ConditionKind>,
}

impl RecordedEntry {
    pub(super) fn of(entry: &Entry) -> RecordedEntry {
        RecordedEntry {
            view: EntryView::of(entry),
            condition: entry.command.condition_kind(),
        }
    }
}

/// What an entry does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Operation {
    Put,
    Delete,
    Noop,
    Members,
}

impl EntryView {
    pub(super) fn of(entry: &Entry) -> EntryView {
        let (operation, key, value) = match &entry.command {
            Command::Put { key, value, .. } => {
                (Operation::Put, Some(key), Some(shorten(value.as_str())))
            }
            Command::Delete { key, .. } => (Operation::Delete, Some(key), None),
            Command::Noop => (Operation::Noop, None, None),
            Command::Members(members) => {
                let count = members.voters.len() + members.learners.len();
                (Operation::Members, None, Some(count.to_string()))
            }
        };
        EntryView {
            term: entry.id.term,
            leader: entry.id.leader.clone(),
            incarnation: entry.id.incarnation,
            operation,
            key: key.map(|key| shorten(key.as_str())),
            value,
        }
    }
}

/// Returns the beginning of a long text, with an ellipsis.
pub(crate) fn shorten(text: &str) -> String {
    shorten_to(text, MAX_TEXT)
}

pub(super) fn shorten_to(text: &str, characters: usize) -> String {
    match text.char_indices().nth(characters) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
