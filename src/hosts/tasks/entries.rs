//! The end of each node's log, for `status --entries`.
//!
//! A running node publishes it with its view, so that a paused or busy node need not be asked. A dead node has its disk.

use std::collections::VecDeque;

use crate::base::event::event_text::Lang;
use crate::base::types::{Index, index_of};
use crate::hosts::tasks::Cluster;
use crate::hosts::tasks::slot::SlotState;
use crate::hosts::tasks::view::ReadView;
use crate::model::host::DesiredState;
use crate::model::recording::message_text::command_text;
use crate::model::wire::control::NodeState;
use crate::model::wire::entries::{FollowerIndexes, LogEntry, LogTail, LogTails};
use crate::replica::protocol::log::Log;
use crate::replica::protocol::{DurableState, Entry};

const SHOWN_ENTRIES: Index = 20;

#[derive(Debug, Clone, Default)]
pub(super) struct RecentEntries(VecDeque<Entry>);

impl RecentEntries {
    pub(super) fn of(log: &Log) -> RecentEntries {
        let mut recent = RecentEntries::default();
        recent.follow(log);
        recent
    }

    /// Copies only the new entries, because this runs after each batch.
    pub(super) fn follow(&mut self, log: &Log) {
        let last = log.last_index();
        let first = last
            .saturating_sub(SHOWN_ENTRIES)
            .max(log.compacted_index())
            + 1;
        while self.0.front().is_some_and(|entry| entry.id.index < first) {
            self.0.pop_front();
        }

        // After a truncation, the end of the copy is wrong.
        let is_in_log = |entry: &Entry| {
            log.entry(entry.id.index)
                .is_some_and(|own| own.id == entry.id)
        };
        if !self.0.back().is_some_and(is_in_log) {
            self.0.clear();
        }

        let next = self.0.back().map_or(first, |entry| entry.id.index + 1);
        self.0
            .extend((next..=last).filter_map(|index| log.entry(index).cloned()));
    }

    fn describe(&self, commit: Index) -> Vec<LogEntry> {
        let describe = |entry: &Entry| LogEntry {
            index: entry.id.index,
            term: entry.id.term,
            command: command_text(&entry.command, Lang::En),
            is_committed: entry.id.index <= commit,
        };

        self.0.iter().map(describe).collect()
    }
}

impl Cluster {
    pub(super) async fn read_log_tails(&self) -> LogTails {
        let mut logs = Vec::new();

        for (id, slot) in self.slots() {
            logs.extend(match &mut *slot.state.lock().await {
                SlotState::Running(node) => Some(node.view().read(tail_in_view)),
                SlotState::Killed(disk, _) => disk
                    .recover()
                    .ok()
                    .map(|state| self.tail_on_disk(slot.desired_state(&id), &state)),
                SlotState::Gone => None,
            });
        }
        LogTails { logs }
    }

    fn tail_on_disk(&self, node: DesiredState, state: &DurableState) -> LogTail {
        let log = Log::recover(state);
        let last_index = log.last_index();
        let commit = if self.mode().waits_for_commit() {
            state.commit.max(index_of(state.snapshot.last.as_ref()))
        } else {
            last_index
        };

        LogTail {
            is_dead: true,
            is_down: node.state() == NodeState::Down,
            node: node.id,
            last_index,
            entries: RecentEntries::of(&log).describe(commit),
            followers: Vec::new(),
        }
    }
}

fn tail_in_view(view: &ReadView) -> LogTail {
    let status = &view.status;
    let followers = status.followers.iter().zip(&view.next_indexes);
    let followers = followers.map(|(follower, next_index)| FollowerIndexes {
        node: follower.id.clone(),
        next_index: *next_index,
        match_index: follower.match_index,
    });

    LogTail {
        node: status.id.clone(),
        is_dead: false,
        is_down: false,
        last_index: index_of(status.last.as_ref()),
        entries: view.recent_entries.describe(status.commit),
        followers: followers.collect(),
    }
}
