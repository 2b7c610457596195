//! Describes which entries nodes discard, and whether they report lost writes.

use std::collections::BTreeMap;

use crate::base::event::Loss;
use crate::base::types::EntryId;
use crate::front::views::story::digest::{About, NodeAction};
use crate::front::views::story::names::{node, nodes};
use crate::front::views::story::{Narrator, SentenceKind};
use crate::model::plan::NodeIndex;
use crate::replica::protocol::WalOp;

/// Losses that nodes have reported, but not persisted yet.
#[derive(Debug, Default)]
pub(super) struct Losses {
    reported: BTreeMap<NodeIndex, Vec<EntryId>>,
}

impl Losses {
    pub(super) fn report(&mut self, index: NodeIndex, loss: &Loss) {
        let entries = loss.writes.iter().filter_map(|write| write.entry.clone());
        self.reported.entry(index).or_default().extend(entries);
    }
}

impl<'a> Narrator<'a> {
    /// Says that a node persists records, and what they replace.
    pub(super) fn tell_persisted(&mut self, index: NodeIndex, records: &'a [WalOp]) {
        let mut dropped = self.cluster.persist(index, records);
        let is_snapshot = records
            .iter()
            .any(|record| matches!(record, WalOp::InstallSnapshot(_)));
        let reported = self.losses.reported.remove(&index).unwrap_or_default();
        // Compacted entries are no longer in the log, so the model does not see that they are lost.
        dropped.extend(
            reported
                .iter()
                .filter(|entry| !dropped.contains(entry))
                .cloned()
                .collect::<Vec<_>>(),
        );
        dropped.retain(|entry| self.cluster.does_something(entry));
        if dropped.is_empty() && !is_snapshot {
            return;
        }
        let from = self
            .cluster
            .heard_from(index)
            .map_or("its leader".to_owned(), node);
        self.instead_of_following(index);
        let (acknowledged, others): (Vec<EntryId>, Vec<EntryId>) = dropped
            .into_iter()
            .partition(|entry| self.operations.acknowledged().any(|a| a == entry));
        let is_told = acknowledged.iter().any(|entry| reported.contains(entry));
        let discarded = match (acknowledged.is_empty(), others.is_empty()) {
            (true, true) => DiscardedEntries::Nothing,
            (true, false) => DiscardedEntries::Unpromised(self.cluster.effects(&others)),
            (false, _) => {
                DiscardedEntries::Acknowledged(self.cluster.effects(&acknowledged), is_told)
            }
        };
        let clause = |is_one| discarded.clause(&from, is_snapshot, is_one);
        let mut action = NodeAction::new(index, &clause(true), &clause(false));
        action.tail = self.rest(&acknowledged);
        let tone = match acknowledged.is_empty() {
            true => SentenceKind::Mend,
            false => SentenceKind::Loss,
        };
        self.say_action(tone, action);
    }

    /// Drops the sentence that the node follows its leader again. The sentence about its log implies that.
    fn instead_of_following(&mut self, index: NodeIndex) {
        let last = self
            .story_events
            .iter_mut()
            .rev()
            .find(|story_event| story_event.about != About::Nothing);
        if let Some(story_event) = last
            && let About::Each(action) = &story_event.about
            && action.index == index
            && action.finds_leader
        {
            story_event.about = About::Nothing;
        }
    }

    /// Says which nodes still hold the discarded entries.
    fn rest(&self, entries: &[EntryId]) -> String {
        let mut holders: Vec<NodeIndex> = entries
            .iter()
            .flat_map(|entry| self.cluster.holders(entry))
            .collect();
        holders.sort_unstable();
        holders.dedup();
        match (entries.len(), &holders[..]) {
            (0, _) => String::new(),
            (1, []) => ": no node has it any longer".to_owned(),
            (_, []) => ": no node has them any longer".to_owned(),
            (1, [only]) => format!(": only {} still has it", node(*only)),
            (1, many) => format!(": {} still have it", nodes(many)),
            (_, many) => format!(": {} still have some of them", nodes(many)),
        }
    }
}

enum DiscardedEntries {
    Nothing,
    Unpromised(String),
    /// The entries, and whether the node reports their loss.
    Acknowledged(String, bool),
}

impl DiscardedEntries {
    /// Describes the action for one node or for several.
    fn clause(&self, from: &str, is_snapshot: bool, is_one: bool) -> String {
        let (s, its, log) = if is_one {
            ("s", "its", "log")
        } else {
            ("", "their", "logs")
        };
        let takes = match is_snapshot {
            true => format!("replace{s} {its} {log} with {from}'s snapshot"),
            false => format!("replace{s} the end of {its} {log} with {from}'s entries"),
        };
        match self {
            DiscardedEntries::Nothing => takes,
            DiscardedEntries::Unpromised(what) => {
                format!("{takes}, and discard{s} {what} (not acknowledged)")
            }
            DiscardedEntries::Acknowledged(what, true) => {
                format!("{takes}, discard{s} {what} (acknowledged), and report{s} the loss")
            }
            DiscardedEntries::Acknowledged(what, false) => {
                format!("{takes}, and discard{s} {what} (acknowledged) without reporting the loss")
            }
        }
    }
}
