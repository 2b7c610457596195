//! The follower: appends its leader's entries to its log, and installs its leader's snapshots.
//!
//! # Appending entries (§3.5)
//!
//! A follower accepts entries only if its log contains `prev`, the entry before them. Each entry's identity names its
//! index, term, leader and incarnation. By Raft's Log Matching Property, two logs that contain the same entry also
//! agree on everything before it.
//!
//! The follower truncates its log at the first index where the leader sends a different entry (figure 3.1):
//!
//! ```text
//! index     1 2 3 4 5
//! before    1 1 1 2 2     Each number is the term of an entry.
//! append        1 3       `prev` is entry 2. The follower has entry 3 already, and entry 4 differs.
//! after     1 1 1 3
//! ```
//!
//! This applies to entries that are not yet applied. In `raft` only those can conflict. In other modes, or if a rule of
//! Raft is missing, applied entries can conflict too. The store cannot undo them one by one, so the follower rejects the
//! append and gets a snapshot. Before it installs the snapshot, it reports the writes that it discards.
//!
//! # Snapshots (§5.1)
//!
//! Snapshots arrive in chunks, which may be lost, repeated or split differently. The follower collects the items in
//! order, and replaces its log and store once it has all of them.

use crate::base::event::Event;
use crate::base::event::message_outcome::Reason;
use crate::base::types::{
    Election, EntryId, Incarnation, Index, LeaderTerm, NodeId, Time, index_of,
};
use crate::base::value::{Key, Value};
use crate::replica::kv::{Command, SnapshotItem, Store};
use crate::replica::protocol::durable_state::Snapshot;
use crate::replica::protocol::log::{Entry, extend_history, is_history_of};
use crate::replica::protocol::message::{
    AppendOutcome, Body, Header, LogHistory, SnapshotChunk, SnapshotProgress,
};
use crate::replica::protocol::node::Node;
use crate::replica::protocol::rejoin::find_lost_writes;

/// The sequence number of messages that need none, and of responses that reject a message. Each leader counts its
/// messages from 1. If a rejection repeated an old leader's number, the new leader could take it for a response to one
/// of its own messages.
pub(super) const NO_SEQ: u64 = 0;

/// Heartbeats and entries (§3.5).
impl Node {
    /// Handles a message that only leaders send. This is the only place where a node decides whether it follows the
    /// sender.
    pub(super) fn on_leader_message(
        &mut self,
        now: Time,
        from: NodeId,
        header: &Header,
        body: Body,
    ) {
        let Some(leader_term) = header.leader_term() else {
            return;
        };

        // The course chapter's messages prove only that their sender leads. Where leaders need votes, a program that
        // cannot count votes is no leader.
        let is_of_chapter = matches!(body, Body::ChapterHeartbeat | Body::ChapterMap { .. });
        if is_of_chapter && self.config.mode.election != Election::LowestId {
            return;
        }

        // A node rejects the leader of an earlier term. The response tells that leader the new term (§3.3).
        let is_accepted = self.accepts_data(now, &leader_term, header.data)
            && self.accept_leader(now, &leader_term);
        if !is_accepted {
            self.note_rejected_leader(leader_term.term);
            if let Some(rejection) = self.stale_response(body) {
                self.send_numbered(from, NO_SEQ, rejection);
            }
            return;
        }

        self.join_cluster(header.cluster);
        if let Some(response) = self.obey_leader(now, leader_term, header, body) {
            self.send_numbered(from, header.seq, response);
        }
    }

    /// Carries out a message from this node's leader. Returns the response, if the message needs one.
    fn obey_leader(
        &mut self,
        now: Time,
        leader_term: LeaderTerm,
        header: &Header,
        body: Body,
    ) -> Option<Body> {
        match body {
            Body::Heartbeat { commit } => {
                // The heartbeat does not prove that this log matches the leader's, so only the entry `commit` itself
                // counts.
                self.on_leader_commit(commit.as_ref(), 0);
                Some(self.heartbeat_ack())
            }
            Body::Append {
                prev,
                entries,
                commit,
            } => {
                let outcome = self.append(&leader_term.leader, prev, entries);

                // This log now equals the leader's up to `upto`, so the leader's commit index holds that far.
                if let AppendOutcome::Stored(upto) = outcome {
                    self.on_leader_commit(commit.as_ref(), upto);
                }
                Some(Body::AppendAck(outcome))
            }
            Body::InstallSnapshot(chunk) => {
                let last = chunk.last.clone();
                let progress = self.receive_chunk(&leader_term, header.incarnation, chunk);
                Some(Body::SnapshotAck { last, progress })
            }
            Body::TimeoutNow { handovers } => {
                self.on_timeout_now(now, handovers);
                None
            }
            Body::ReadIndexResponse { commit } => {
                self.on_read_index_response(now, header.seq, commit);
                None
            }
            Body::VotingRestored {
                incarnation,
                commit,
            } => {
                self.on_restored(leader_term.leader, incarnation, commit);
                None
            }
            Body::ChapterMap { data } => {
                self.merge(&leader_term, &data);
                None
            }
            _ => None,
        }
    }

    /// Returns the response to a leader that this node does not follow, if the message needs one.
    fn stale_response(&self, body: Body) -> Option<Body> {
        match body {
            Body::Heartbeat { .. } => Some(self.heartbeat_ack()),
            Body::Append { .. } => Some(Body::AppendAck(AppendOutcome::Stale)),
            Body::InstallSnapshot(chunk) => Some(Body::SnapshotAck {
                last: chunk.last,
                progress: SnapshotProgress::Stale,
            }),
            _ => None,
        }
    }

    /// Stores the leader's entries, which follow the entry `prev` in its log (AppendEntries in figure 3.1).
    fn append(
        &mut self,
        leader: &NodeId,
        prev: Option<EntryId>,
        mut entries: Vec<Entry>,
    ) -> AppendOutcome {
        // The consistency check: a log that contains `prev` equals the leader's up to there (§3.5).
        if !self.log.contains(prev.as_ref()) {
            self.note_declined(Reason::LogMismatch {
                prev_index: prev.as_ref().map_or(0, |id| id.index),
                prev_term: prev.as_ref().map_or(0, |id| id.term),
                last_index: self.log.last_index(),
            });
            return self.mismatch();
        }

        // The response covers only what this append proves. Later entries of this log may come from another leader.
        let upto = index_of(prev.as_ref()) + entries.len() as Index;

        // A late or repeated append contains entries that are here already. They must not truncate the log: entries
        // after them may have been acknowledged since.
        let is_here = |entry: &&Entry| self.log.id_at(entry.id.index).as_ref() == Some(&entry.id);
        let known = entries.iter().take_while(is_here).count();
        entries.drain(..known);

        let Some(first_new) = entries.first().map(|entry| entry.id.index) else {
            if known > 0 {
                self.note_declined(Reason::AlreadyStored);
            }
            return AppendOutcome::Stored(upto);
        };

        // A log has no gaps, and the store cannot undo an applied entry.
        let leaves_gap = first_new > self.log.last_index() + 1;
        let replaces_applied = first_new <= self.applied;
        if leaves_gap || replaces_applied {
            self.note_declined(Reason::ConflictsWithApplied { index: first_new });
            return self.mismatch();
        }

        // Where the logs conflict, the leader's wins: `append_to_log` removes all entries from `first_new` on (§3.5).
        let conflicts = first_new <= self.log.last_index();
        if conflicts {
            self.report_truncated(first_new, leader);
        }

        let count = entries.len() as u64;
        self.append_to_log(entries);
        self.report(Event::Replicated {
            entries: count,
            from: leader.clone(),
        });

        // The host syncs the entries before this response leaves (§3.8).
        AppendOutcome::Stored(upto)
    }

    /// Rejects an append. The two entries tell the leader where it can continue.
    fn mismatch(&self) -> AppendOutcome {
        AppendOutcome::Mismatch {
            last: self.log.last(),
            applied: self.last_applied(),
        }
    }

    fn heartbeat_ack(&self) -> Body {
        Body::HeartbeatAck {
            last: self.log.last(),
            applied: self.last_applied(),
        }
    }

    /// Returns the last applied entry. With `async` that is the last entry of the log, and `None` is returned.
    fn last_applied(&self) -> Option<EntryId> {
        if !self.config.mode.waits_for_commit() {
            return None;
        }
        self.applied_id()
    }
}

/// The part of a snapshot that has arrived.
#[derive(Debug, Clone)]
pub(crate) struct PartialSnapshot {
    pub(crate) snapshot: Snapshot,
    /// The sender. Other leaders may number the same items differently.
    pub(crate) source: (LeaderTerm, Incarnation),
    /// Where the sender's log continues after the snapshot.
    pub(crate) log: Option<Box<LogHistory>>,
    /// The last item that arrived.
    pub(crate) upto: Option<u64>,
}

impl PartialSnapshot {
    /// Starts with the description in a snapshot's first chunk, and without items. Returns `None` for a later chunk,
    /// and for an invalid history.
    fn starting(
        source: (LeaderTerm, Incarnation),
        chunk: &SnapshotChunk,
    ) -> Option<PartialSnapshot> {
        let is_first = chunk.after.is_none();
        if !is_first || !is_history_of(&chunk.history, chunk.last.as_ref()) {
            return None;
        }

        let snapshot = Snapshot {
            last: chunk.last.clone(),
            history: chunk.history.clone(),
            members: chunk.members.as_deref().cloned(),
            store: Store::default(),
        };
        Some(PartialSnapshot {
            snapshot,
            source,
            log: chunk.log.clone(),
            upto: None,
        })
    }

    /// Adds the items of a chunk. Returns whether the store accepted all of them.
    fn add_items(&mut self, items: Vec<SnapshotItem>) -> bool {
        // A repeated chunk may contain items that are here already.
        let upto = self.upto;
        let is_known = |item: &SnapshotItem| Some(item.place()) <= upto;

        for item in items.into_iter().skip_while(is_known) {
            let place = item.place();
            if !self.snapshot.store.restore(item) {
                return false;
            }
            self.upto = Some(place);
        }

        true
    }
}

/// Snapshots (§5.1).
impl Node {
    /// Collects a chunk, and installs the snapshot once it is complete. Returns how much of it this node has.
    fn receive_chunk(
        &mut self,
        leader_term: &LeaderTerm,
        incarnation: Incarnation,
        chunk: SnapshotChunk,
    ) -> SnapshotProgress {
        let is_late = self.is_late_snapshot(leader_term, incarnation, chunk.last.as_ref());
        if is_late {
            // The snapshot contains only committed entries, and they are here already.
            self.note_declined(Reason::AlreadyStored);
            self.on_leader_commit(chunk.last.as_ref(), 0);
            return SnapshotProgress::Installed;
        }

        let source = (leader_term.clone(), incarnation);
        let Some(partial) = self.partial_snapshot_for(source, &chunk) else {
            self.note_declined(Reason::MissingChunk);
            return SnapshotProgress::Upto(None);
        };

        // An earlier chunk is missing. The response tells the leader where to continue.
        if partial.upto < chunk.after {
            let progress = SnapshotProgress::Upto(partial.upto);
            self.note_declined(Reason::MissingChunk);
            return progress;
        }

        // After an invalid item, the leader must start again.
        let is_valid = partial.add_items(chunk.items);
        if !is_valid {
            self.partial_snapshot = None;
            return SnapshotProgress::Upto(None);
        }

        if !chunk.done {
            return SnapshotProgress::Upto(partial.upto);
        }

        if let Some(complete) = self.partial_snapshot.take() {
            let log = complete.log.as_deref();
            self.install(complete.snapshot, log, &leader_term.leader);
        }
        SnapshotProgress::Installed
    }

    /// Returns the partial snapshot that `chunk` belongs to. The first chunk of another snapshot starts a new one.
    fn partial_snapshot_for(
        &mut self,
        source: (LeaderTerm, Incarnation),
        chunk: &SnapshotChunk,
    ) -> Option<&mut PartialSnapshot> {
        let is_same = |partial: &PartialSnapshot| {
            partial.snapshot.last == chunk.last && partial.source == source
        };

        if !self.partial_snapshot.as_ref().is_some_and(is_same) {
            let started = PartialSnapshot::starting(source, chunk)?;
            self.partial_snapshot = Some(started);
        }
        self.partial_snapshot.as_mut()
    }

    /// Returns whether the snapshot up to `last` is late: this node has all of it, and to install it would undo newer
    /// entries.
    fn is_late_snapshot(
        &self,
        leader_term: &LeaderTerm,
        incarnation: Incarnation,
        last: Option<&EntryId>,
    ) -> bool {
        let end = self.log.last_id();
        if end == last {
            return true;
        }
        if !self.log.contains(last) {
            return false;
        }

        // To have the entry `last` is not always enough: this node may have applied a tail that the leader's log lacks,
        // and needs the snapshot to remove it. Each of these three conditions rules that out.
        let is_tail_from_sender = end.is_some_and(|end| {
            end.term == leader_term.term
                && end.leader == leader_term.leader
                && end.incarnation == incarnation
        });

        let commits = self.config.mode.waits_for_commit();
        let is_tail_unapplied = commits && self.applied <= index_of(last);
        let applied_cannot_conflict = self.has_complete_leaders();

        is_tail_from_sender || is_tail_unapplied || applied_cannot_conflict
    }

    /// Replaces the log and the store by a complete snapshot.
    fn install(&mut self, snapshot: Snapshot, log: Option<&LogHistory>, leader: &NodeId) {
        // Only the old log and store can tell which writes the snapshot discards.
        let lost = find_lost_writes(
            &self.log,
            (&self.store, self.applied),
            (&snapshot, log),
            Some(leader),
        );
        self.report_discarded_for((&snapshot, log), leader);

        self.replace_by_snapshot(snapshot);

        self.report(Event::Snapshot {
            from: leader.clone(),
            keys: self.store.len() as u64,
            index: self.log.last_index(),
        });
        if lost.count > 0 {
            self.report(Event::Lost(lost));
        }

        // Reads may have waited for the entries in the snapshot.
        self.answer_reads();
    }
}

/// Not part of Raft: a leader that is a program of the course chapter.
impl Node {
    /// Merges the map of a leader that is a program of the course chapter. Keys that the map lacks stay. A map that
    /// changes nothing is ignored.
    pub(super) fn merge(&mut self, leader_term: &LeaderTerm, data: &[(Key, Value)]) {
        let is_new = |(key, value): &&(Key, Value)| {
            self.store
                .get(key.as_str())
                .is_none_or(|slot| slot.value != *value)
        };
        let changes: Vec<&(Key, Value)> = data.iter().filter(is_new).collect();
        if changes.is_empty() {
            return;
        }

        // The result gets a new identity, which no other log contains. So the next leader that is not a program of the
        // chapter sends the others a snapshot of it.
        let id = EntryId {
            index: self.log.last_index() + 1,
            term: leader_term.term,
            leader: leader_term.leader.clone(),
            incarnation: self.rng.id(),
        };

        let mut snapshot = self.snapshot();
        extend_history(&mut snapshot.history, &id);
        for (key, value) in changes {
            let command = Command::put(key.clone(), value.clone());
            snapshot.store.apply(&id, &command);
        }
        snapshot.last = Some(id);

        self.replace_by_snapshot(snapshot);
        self.report(Event::Merged {
            from: leader_term.leader.clone(),
            keys: data.len() as u64,
        });
    }
}
