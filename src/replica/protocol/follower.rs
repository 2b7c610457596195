//! The follower: appends its leader's entries to its log, and installs its leader's snapshots.
//!
//! # Appending entries (§3.5)
//!
//! A follower accepts entries only if its log contains `prev`, the entry before them. Each entry's identity names its
//! index, term, leader and incarnation. By Raft's Log Matching Property, two logs that contain the same entry also
//! agree on everything before it.
//!
//! The follower truncates its log at the first index where the leader sends a different entry (figure 3.1).
//! This applies to entries that are not yet applied. In `raft` only those can conflict. In other modes applied entries
//! can conflict too. The store cannot undo them one by one, so the follower rejects the append and gets a snapshot.
//! Before it installs the snapshot, it reports the writes that it discards.
//!
//! # Snapshots (§5.1)
//!
//! Snapshots arrive in chunks, which may be lost, repeated or split differently. The follower collects the items in
//! order, and replaces its log and store once it has all of them.

use crate::base::event::Event;
use crate::base::mutants::{Mutant, is_active};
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
        // The course chapter's messages prove only that their sender leads. Where leaders need votes, a program that
        // cannot count votes is no leader.
        let is_legacy = matches!(body, Body::LegacyHeartbeat | Body::LegacyMap { .. });
        let Some(leader_term) = header.leader_term() else {
            return;
        };
        if is_legacy && self.config.mode.election != Election::LowestId {
            return;
        }
        let is_accepted = self.accepts_data(now, &leader_term, header.data)
            && self.accept_leader(now, &leader_term);
        if is_accepted {
            self.join_cluster(header.cluster);
        }
        let response = match body {
            Body::Heartbeat { commit } => {
                if is_accepted {
                    // The heartbeat does not prove that this log matches the leader's, so only the entry `commit`
                    // itself counts.
                    self.on_leader_commit(commit.as_ref(), 0);
                }
                Body::HeartbeatAck {
                    last: self.log.last(),
                    applied: self.last_applied(),
                }
            }
            Body::Append {
                prev,
                entries,
                commit,
            } => Body::AppendAck(match is_accepted {
                true => self.on_append(&leader_term.leader, prev, entries, commit),
                false => AppendOutcome::Stale,
            }),
            Body::InstallSnapshot(chunk) => Body::SnapshotAck {
                last: chunk.last.clone(),
                progress: match is_accepted {
                    true => self.receive_chunk(&leader_term, header.incarnation, chunk),
                    false => SnapshotProgress::Stale,
                },
            },
            _ if !is_accepted => return,
            Body::TimeoutNow { handovers } => return self.on_timeout_now(now, handovers),
            Body::ReadIndexResponse { commit } => {
                return self.on_read_index_response(now, header.seq, commit);
            }
            Body::VotingRestored {
                incarnation,
                commit,
            } => return self.on_restored(leader_term.leader, incarnation, commit),
            Body::LegacyMap { data } => return self.merge(&leader_term, &data),
            _ => return,
        };
        let seq = match is_accepted || is_active(Mutant::RejectionKeepsSeq) {
            true => header.seq,
            false => NO_SEQ,
        };
        self.send_numbered(from, seq, response);
    }

    /// Returns the last applied entry. With `async` that is the last entry of the log, and `None` is returned.
    fn last_applied(&self) -> Option<EntryId> {
        let commits = self.config.mode.waits_for_commit();
        commits.then(|| self.applied_id()).flatten()
    }

    fn on_append(
        &mut self,
        leader: &NodeId,
        prev: Option<EntryId>,
        entries: Vec<Entry>,
        commit: Option<EntryId>,
    ) -> AppendOutcome {
        let outcome = self.append(leader, prev, entries);
        if let AppendOutcome::Stored(upto) = outcome {
            self.on_leader_commit(commit.as_ref(), upto);
        }
        outcome
    }

    fn append(
        &mut self,
        leader: &NodeId,
        prev: Option<EntryId>,
        entries: Vec<Entry>,
    ) -> AppendOutcome {
        let is_unchecked = entries.is_empty() && is_active(Mutant::EmptyAppendUnchecked);
        if !self.log.contains(prev.as_ref()) && !is_unchecked {
            return self.mismatch();
        }
        if index_of(prev.as_ref()) < self.log.compacted_index()
            && is_active(Mutant::PurgedPrevConflicts)
        {
            self.log.truncate(self.applied);
            return self.mismatch();
        }
        let upto = index_of(prev.as_ref()) + entries.len() as Index;
        // A late or repeated append contains entries that are here already. They must not truncate the log: entries
        // after them may have been acknowledged since.
        let is_here = |entry: &Entry| {
            self.log.id_at(entry.id.index).as_ref() == Some(&entry.id)
                && !is_active(Mutant::MatchingEntriesTruncated)
                && !(is_active(Mutant::DuplicateTruncates) && entry.id.index == upto)
        };
        let known = entries.iter().take_while(|entry| is_here(entry)).count();
        let mut fresh = entries;
        if known > 0 {
            fresh.drain(..known);
        }
        if is_active(Mutant::ConflictKeepsTail) {
            fresh.extend(self.log.tail(upto));
        }
        let last = self.log.last_index();
        match fresh.first() {
            None if is_active(Mutant::AckNamesWholeLog) => return AppendOutcome::Stored(last),
            None => return AppendOutcome::Stored(upto),
            Some(first) if first.id.index > last + 1 => return self.mismatch(),
            Some(first) if first.id.index <= self.applied => return self.mismatch(),
            Some(first) if first.id.index <= last => {
                self.report_truncated(first.id.index, leader);
            }
            Some(_) => {}
        }
        let replicated = Event::Replicated {
            entries: fresh.len() as u64,
            from: leader.clone(),
        };
        self.append_to_log(fresh);
        self.report(replicated);
        AppendOutcome::Stored(upto)
    }

    fn mismatch(&self) -> AppendOutcome {
        AppendOutcome::Mismatch {
            last: self.log.last(),
            applied: self.last_applied(),
        }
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

impl Node {
    fn receive_chunk(
        &mut self,
        leader_term: &LeaderTerm,
        incarnation: Incarnation,
        chunk: SnapshotChunk,
    ) -> SnapshotProgress {
        let is_late = self.is_late_snapshot(leader_term, incarnation, chunk.last.as_ref());
        if is_late && !is_active(Mutant::LateSnapshotRewinds) {
            // The snapshot contains only committed entries, and they are here already.
            self.on_leader_commit(chunk.last.as_ref(), 0);
            return SnapshotProgress::Installed;
        }
        let source = (leader_term.clone(), incarnation);
        let is_same = |partial: &PartialSnapshot| {
            partial.snapshot.last == chunk.last && partial.source == source
        };
        if chunk.after.is_none() && !self.partial_snapshot.as_ref().is_some_and(is_same) {
            if !is_history_of(&chunk.history, chunk.last.as_ref()) {
                return SnapshotProgress::Upto(None);
            }
            let snapshot = Snapshot {
                last: chunk.last.clone(),
                history: chunk.history,
                members: chunk.members.map(|members| *members),
                store: Store::default(),
            };
            self.partial_snapshot = Some(PartialSnapshot {
                snapshot,
                source: source.clone(),
                log: chunk.log,
                upto: None,
            });
        }
        let is_same = |partial: &&mut PartialSnapshot| {
            partial.snapshot.last == chunk.last && partial.source == source
        };
        let Some(partial) = self.partial_snapshot.as_mut().filter(is_same) else {
            return SnapshotProgress::Upto(None);
        };
        if partial.upto < chunk.after {
            return SnapshotProgress::Upto(partial.upto);
        }
        // A repeated chunk may contain items that are here already.
        let upto = partial.upto;
        let is_here = |item: &SnapshotItem| Some(item.place()) <= upto;
        for item in chunk.items.into_iter().skip_while(is_here) {
            let place = item.place();
            if !partial.snapshot.store.restore(item) {
                self.partial_snapshot = None;
                return SnapshotProgress::Upto(None);
            }
            partial.upto = Some(place);
        }
        if !chunk.done {
            return SnapshotProgress::Upto(partial.upto);
        }
        if let Some(partial) = self.partial_snapshot.take() {
            self.install(
                partial.snapshot,
                partial.log.as_deref(),
                &leader_term.leader,
            );
        }
        SnapshotProgress::Installed
    }

    /// Returns whether the snapshot up to `last` is late: this node has all of it, and to install it would undo newer
    /// entries.
    ///
    /// To have the entry `last` is not always enough: this node may have applied a tail that the leader's log lacks,
    /// and needs the snapshot to remove it. The snapshot is late if this log ends with `last` or with an entry of the
    /// same leader, if nothing after `last` is applied, or if applied entries cannot conflict (`raft` with commits).
    fn is_late_snapshot(
        &self,
        leader_term: &LeaderTerm,
        incarnation: Incarnation,
        last: Option<&EntryId>,
    ) -> bool {
        let (end, index) = (self.log.last(), index_of(last));
        let is_same_leader = end.as_ref().is_some_and(|end| {
            (end.term, &end.leader, end.incarnation)
                == (leader_term.term, &leader_term.leader, incarnation)
        });
        let contains = self.log.contains(last);
        let commits = self.config.mode.waits_for_commit();
        let is_raft = self.config.mode.election == Election::Raft;
        end.as_ref() == last
            || (contains && is_same_leader)
            || (contains && commits && self.applied <= index)
            || (contains && commits && is_raft)
    }

    fn install(&mut self, snapshot: Snapshot, log: Option<&LogHistory>, leader: &NodeId) {
        let lost = find_lost_writes(
            &self.log,
            (&self.store, self.applied),
            (&snapshot, log),
            Some(leader),
        );
        self.report_discarded_for((&snapshot, log), leader);
        self.replace_by_snapshot(snapshot);
        let (keys, index) = (self.store.len() as u64, self.log.last_index());
        self.report(Event::Snapshot {
            from: leader.clone(),
            keys,
            index,
        });
        if lost.count > 0 && !is_active(Mutant::LostUnreported) {
            self.report(Event::Lost(lost));
        }
        self.answer_reads();
    }

    /// Merges the map of a leader that is a program of the course chapter. Keys that the map lacks stay.
    ///
    /// The result gets a new identity, which no other log contains. So the next leader that is not a program of the
    /// chapter sends the others a snapshot of it. A map that changes nothing is ignored.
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
