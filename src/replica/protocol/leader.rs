//! The leader: replicates its log to its followers, and steps down if it does not hear a majority.
//!
//! # Replication (§3.5)
//!
//! The leader sends each follower the entries from `next_index` on, together with `prev`, the identity of the entry
//! before them. A follower that lacks `prev` rejects them. Raft then decrements `nextIndex` and retries. Here the
//! follower's response says where its log ends, and which entry it has applied last. So does its response to a
//! heartbeat, from which a new leader learns it. If the logs conflict, the leader sends all entries after the applied
//! one. In Raft that entry is committed, so every leader has it.
//!
//! In this example, each number is the term of an entry. Both followers have applied the entries up to index 2.
//!
//! ```text
//! index       1 2 3 4 5
//! leader      1 1 1 3 3
//! follower A  1 1 1        The leader has A's last entry. It sends entries 4 and 5.
//! follower B  1 1 1 2      The leader lacks B's last entry, but has its last applied one. It sends entries 3 to 5.
//!                          B keeps its entry 3, and replaces its entry 4.
//! ```
//!
//! These functions are the core of Raft:
//!
//! 1. `become_leader` appends the first entry of the term, and sends heartbeats.
//! 2. `on_heartbeat_ack` learns where a follower's log ends. If that log differs, `repair_log` finds where to continue.
//! 3. `send_missing` sends entries, which `next_append` takes from the log.
//! 4. `on_append_ack` raises the follower's `match_index`, or goes back after a rejection.
//! 5. `on_ack` then commits what a majority has stored.
//!
//! The sections after them serve timers, snapshots, flow control and the other modes. Skip these at first.
//!
//! As in etcd, a follower is in one of three states ([`ReplicationState`]):
//!
//! - *Probe*: the leader does not know where the follower's log ends. The next heartbeat's response tells.
//! - *Replicate*: the leader sends entries without waiting for responses, as many as the link carries
//!   ([`flow`](crate::replica::protocol::flow)).
//! - *Snapshot*: the entries that the follower needs are compacted, or it applied entries that the leader's log lacks.
//!   It gets a snapshot in chunks (§5.1).
//!
//! Lost messages need no timer: responses to heartbeats show that nothing arrived.
//!
//! # Batches
//!
//! With `async`, the leader waits for [`Config::append_pause`](crate::base::types::Config) between two appends to a follower,
//! so a thousand writes cost a few messages. With `quorum` and `sync` clients wait for the copies, so entries
//! leave at once. Only a new commit index waits for that pause, and `flow.rs` limits the appends that are on their way.
//!
//! # Check quorum (§6.2)
//!
//! In `raft`, a leader resigns once it has not heard a majority for one election timeout (`check_quorum`). So its
//! clients learn soon that it can commit nothing, and can turn to another leader.
//!
//! In `lowest-id` and `bully` it leads on, because it may be the only live node. But others may still hear a leader
//! that does not hear them. They would follow it for ever, though it can commit nothing. So it sends no heartbeats to
//! the nodes that it does not hear, and asks them whether they are alive. If they hear it, they elect another leader.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use crate::base::event::Event;
use crate::base::event::message_outcome::Reason;
use crate::base::rules::Rule;
use crate::base::types::{
    Election, EntryId, Index, Members, NodeId, TERM_LIMIT, Term, Time, index_of, sooner,
};
use crate::replica::kv::{Applied, Command};
use crate::replica::protocol::flow::FlowLimits;
use crate::replica::protocol::log::Entry;
use crate::replica::protocol::membership::{LeadershipTransfer, MembershipChange, RequestedChange};
use crate::replica::protocol::message::{
    AppendOutcome, Body, Header, LogHistory, MessageKind, SnapshotProgress,
};
use crate::replica::protocol::node::{Node, RoleState};
use crate::replica::protocol::peers::Peers;
use crate::replica::protocol::progress::{Outgoing, Progress, ReplicationState, SnapshotTransfer};
use crate::replica::protocol::read_index::Reads;
use crate::replica::protocol::stall::{Arrival, StallWatch};
use crate::replica::protocol::sync_acks::SyncAcks;
use crate::replica::protocol::timers::{Due, Timer, Timers};
use crate::replica::protocol::writes::PendingWrite;

/// What a node keeps while it leads. Its methods are at the end of this file.
#[derive(Debug, Clone)]
pub(crate) struct LeaderState {
    pub(crate) began: Time,
    /// The number of the last message sent. Responses repeat the number of their message.
    pub(crate) last_seq: u64,
    /// The first entry of this leader's own term.
    pub(crate) first_index: Index,
    pub(crate) followers: Peers<Progress>,
    pub(crate) timers: Timers,
    /// Writes whose clients wait, ordered by index.
    pub(crate) pending_writes: VecDeque<PendingWrite>,
    pub(crate) reads: Reads,
    pub(crate) sync_acks: SyncAcks,
    pub(crate) membership_change: Option<MembershipChange>,
    pub(crate) requested_change: Option<RequestedChange>,
    pub(crate) leadership_transfer: Option<LeadershipTransfer>,
    pub(crate) stall: StallWatch,
}

/// The start of a term.
impl Node {
    /// Starts to lead in `term`. A node never leads the same term twice.
    pub(super) fn become_leader(&mut self, now: Time, term: Term) {
        if term >= TERM_LIMIT {
            return self.await_leader(now);
        }

        self.raise_term(term);
        self.leader = Some(self.config.id.clone());
        self.last_contact = now;

        // This node no longer waits for anything from another leader.
        self.partial_snapshot = None;
        self.fail_forwarded_reads("this node leads now: ask again");

        self.report(Event::Leader { term });
        self.state = RoleState::Leader(self.new_leader_state(now));
        self.ranks_by_log = false;

        if self.follows(Rule::NoOp) {
            self.append_first_entry(term);
        }
        self.end_recovery_without_data();

        // The first heartbeats are due at once. They tell the others that the election is over (§3.4).
        self.run_due_timers(now);
    }

    fn new_leader_state(&self, now: Time) -> LeaderState {
        let own = &self.config.id;
        let followers = self.members.iter().filter(|id| *id != own).cloned();
        let mut leader = LeaderState::new(now, self.log.last_index() + 1, followers);

        // Without check quorum, the same timer still notices that no entry is committed.
        if self.checks_quorum() || self.config.mode.waits_for_commit() {
            // The first heartbeats may be late, because the first entry must be on disk before them.
            let due = now + self.backed_off_timeout();
            leader.timers.insert((due, Timer::CheckQuorum, own.clone()));
        }

        leader
    }

    /// Appends an entry that changes no data, if the new leader needs one.
    fn append_first_entry(&mut self, term: Term) {
        // A leader can commit entries of earlier terms only together with one of its own (§3.6.2). It also serves no
        // linearizable reads before that (§6.4).
        let must_commit = self.config.mode.waits_for_commit();

        // A node without a log may have led this term before it lost its disk. An entry with its new incarnation
        // distinguishes its log from the lost one.
        let may_have_led = self.recovering || (term == 1 && !self.is_new_cluster);
        let must_mark_log = may_have_led && self.log.last().is_none();

        if must_commit || must_mark_log {
            let entry = Entry {
                id: self.next_id(),
                command: Command::Noop,
            };
            self.append_to_log(vec![entry]);

            // A single voter is a majority by itself.
            self.advance_commit();
        }
    }
}

/// Replication: what the leader sends (§3.5).
impl Node {
    /// Sends `to` what it lacks, as far as its link has room. Otherwise plans to send it later.
    pub(super) fn send_missing(&mut self, now: Time, to: &NodeId) {
        let turn = self.turn_to_send(now, to);
        let RoleState::Leader(leader) = &mut self.state else {
            return;
        };

        // The follower lacks nothing, or a response must come first. A new commit index still waits for its time.
        let Some(due) = turn else {
            return leader.schedule_waiting_commit(now, to);
        };
        if now < due {
            return leader.schedule(to, due);
        }

        let seq = leader.next_seq();
        let Some(message) = self.next_message(to) else {
            return;
        };
        self.send_and_track(now, to, seq, message);

        // The leader does not wait for the response. It sends the rest too, as far as the window allows.
        self.send_missing(now, to);
    }

    /// Returns the next message for `to`, and counts its content as sent.
    fn next_message(&mut self, to: &NodeId) -> Option<Outgoing> {
        let compacted = self.log.compacted_index();

        match self.progress_of(to)?.state {
            ReplicationState::Probe => None,
            ReplicationState::Replicate { next_index } if next_index > compacted => {
                self.next_append(to, next_index)
            }
            // The log no longer has the next entry, so only a snapshot can bring it (§5.1).
            ReplicationState::Replicate { .. } => {
                self.start_snapshot(to);
                self.with_progress(to, Progress::count_snapshot);
                self.next_chunk(to)
            }
            ReplicationState::Snapshot(_) => self.next_chunk(to),
            ReplicationState::ChapterMap(_) => self.next_chapter_map(to),
        }
    }

    /// Returns an append with the entries from `next_index` on (AppendEntries in figure 3.1).
    fn next_append(&mut self, to: &NodeId, next_index: Index) -> Option<Outgoing> {
        let limits = self.flow_limits();
        let commit = self.committed();
        let RoleState::Leader(leader) = &mut self.state else {
            return None;
        };
        let progress = leader.followers.get_mut(to)?;

        // The follower checks that it has the entry before the new ones. Only the first entry of a log has none.
        let prev_index = next_index - 1;
        let prev = self.log.id_at(prev_index);
        if prev.is_none() && prev_index > 0 {
            return None;
        }

        let budget = progress.flow.message_bytes(&limits);
        let entries = self.log.entries_after(prev_index, budget)?;
        let upto = prev_index + entries.len() as Index;
        let bytes = self.log.bytes_after(prev_index) - self.log.bytes_after(upto);

        // `next_index` advances now. `match_index` advances only when the follower responds.
        progress.record_append(upto, self.commit);
        if upto == self.log.last_index() {
            progress.snapshots = 0;
        }

        let body = Body::Append {
            prev,
            entries,
            commit,
        };
        Some(Outgoing { body, bytes, upto })
    }

    /// Returns the last committed entry, for messages to followers. With `async` followers need no commit index.
    pub(super) fn committed(&self) -> Option<EntryId> {
        if !self.config.mode.waits_for_commit() {
            return None;
        }
        self.log.id_at(self.commit)
    }
}

/// Replication: what the leader learns from responses, and how it repairs a log that differs (§3.5).
impl Node {
    /// Handles a response from a follower that follows this leader, and does all that may be possible now: commit,
    /// acknowledge, confirm reads, send more.
    pub(super) fn on_ack(&mut self, now: Time, from: &NodeId, header: &Header, body: Body) {
        let is_current = self.record_response(now, from, header);
        if !is_current {
            return self.note_declined(Reason::EarlierIncarnation);
        }

        self.record_leader_contact(now, self.term);
        if !self.can_lead_cluster(now, from, header.cluster) {
            return;
        }

        self.update_progress(now, from, header, body);

        // A majority may now have more entries. The leader commits them, and replies to their clients (figure 3.1).
        let committed = self.commit;
        self.advance_commit();
        self.confirm_sync_acks();
        self.acknowledge_writes();
        self.note_commit(committed, from);

        // Reads, recoveries, changes of members and transfers of leadership also wait for responses.
        self.confirm_reads(now);
        self.confirm_recovery();
        self.advance_membership_change(now);
        self.send_timeout_now(now, from);

        // The followers need the new commit index, and this one may have room for more entries.
        self.schedule_commit_if_behind(now);
        self.send_missing(now, from);
    }

    /// Records that `from` responded. Returns whether the response comes from the follower's current incarnation.
    fn record_response(&mut self, now: Time, from: &NodeId, response: &Header) -> bool {
        let last_seq = self.last_seq();
        let Some(progress) = self.progress_mut(from) else {
            return false;
        };
        if !progress.accept_incarnation(response, last_seq) {
            return false;
        }

        progress.record_contact(now);
        progress.last_acked_seq = progress.last_acked_seq.max(response.seq);
        true
    }

    /// Records what a response says about the follower's log.
    fn update_progress(&mut self, now: Time, from: &NodeId, header: &Header, body: Body) {
        let seq = header.seq;

        match body {
            Body::HeartbeatAck { last, applied } => {
                let last_index = index_of(last.as_ref());
                self.on_heartbeat_ack(now, from, seq, last, applied);

                let is_recovering = header.data.is_some_and(|data| data.is_recovering());
                self.report_old_disk(from, last_index, is_recovering);
                self.on_recovering(from, is_recovering);
            }
            Body::AppendAck(outcome) => self.on_append_ack(now, from, seq, outcome),
            Body::SnapshotAck { last, progress } => {
                self.on_snapshot_ack(now, from, seq, last, progress)
            }
            _ => {}
        }
    }

    /// Handles the response to a heartbeat. It names the follower's last entry, and its last applied one.
    fn on_heartbeat_ack(
        &mut self,
        now: Time,
        from: &NodeId,
        seq: u64,
        last: Option<EntryId>,
        applied: Option<EntryId>,
    ) {
        let limits = self.flow_limits();
        let prefix_end = self.shared_last(last.as_ref());
        self.notice_truncation(from, seq, prefix_end);

        let Some(progress) = self.progress_mut(from) else {
            return;
        };
        progress.last = last;

        // If the follower's log is a prefix of the leader's, all of its entries count as copies.
        if let Some(index) = prefix_end {
            progress.raise_match(now, index);
        }

        // The heartbeat got its response. An append or a chunk that still has none may be lost.
        let must_ask = progress.check_for_loss(now, &limits);

        self.choose_what_to_send(from, seq, prefix_end, applied);
        self.update_async_arrival(now, from);
        if must_ask {
            self.ask_what_arrived(now, from);
        }
    }

    /// Decides how to bring a follower up to date, after its response to heartbeat `seq`. `prefix_end` is where its
    /// log ends, or `None` if that log differs from the leader's.
    fn choose_what_to_send(
        &mut self,
        to: &NodeId,
        seq: u64,
        prefix_end: Option<Index>,
        applied: Option<EntryId>,
    ) {
        let compacted = self.log.compacted_index();
        let Some(progress) = self.progress_mut(to) else {
            return;
        };

        match prefix_end {
            // Entries are on their way already.
            Some(_) if progress.is_replicating() => {}
            // The follower is only behind, and the leader's log still has all entries that it lacks.
            Some(index) if index >= compacted => progress.replicate_after(index),
            // The response may be out of date, so a later one decides.
            _ if progress.may_have_changed_since(seq) => {}
            // The logs conflict, or the entries that the follower lacks are compacted.
            _ => self.repair_log(to, applied),
        }
    }

    /// Handles the response to an append (the rules for leaders in figure 3.1).
    fn on_append_ack(&mut self, now: Time, from: &NodeId, seq: u64, outcome: AppendOutcome) {
        let limits = self.flow_limits();
        let last_index = self.log.last_index();
        let Some(progress) = self.progress_mut(from) else {
            return;
        };

        // Since it sent this append, the leader may have given it up, or changed how it brings the follower up to date.
        let was_awaited = progress.flow.acknowledged(now, seq, &limits).is_some();
        let is_replicating = progress.is_replicating();

        match outcome {
            // The follower has the leader's log on disk up to `upto`, unless another leader has truncated it since.
            AppendOutcome::Stored(upto) => {
                let match_index = progress.match_index;
                if is_replicating && seq > progress.truncated_seq {
                    progress.raise_match(now, upto.min(last_index));
                } else {
                    return self.note_declined(Reason::NotAwaited);
                }

                if upto < match_index {
                    self.note_declined(Reason::AlreadyMatched { match_index });
                }
            }
            // The follower could not attach the entries to its log.
            AppendOutcome::Mismatch { last, applied } => {
                let prefix_end = self.shared_last(last.as_ref());
                self.notice_truncation(from, seq, prefix_end);

                if is_replicating && was_awaited {
                    self.go_back(from, prefix_end, applied);
                } else {
                    self.note_declined(Reason::NotAwaited);
                }
            }
            AppendOutcome::Stale => self.note_declined(Reason::NotAwaited),
        }
    }

    /// Continues from an earlier entry, after a follower has rejected an append.
    fn go_back(&mut self, to: &NodeId, prefix_end: Option<Index>, applied: Option<EntryId>) {
        let limits = self.flow_limits();
        let Some(progress) = self.progress_mut(to) else {
            return;
        };
        progress.flow.slow_down(&limits);

        match prefix_end {
            // The follower is only behind: an earlier append was lost, or this one overtook it.
            Some(index) => progress.replicate_after(index),
            // The follower has entries that the leader lacks.
            None => self.repair_log(to, applied),
        }
    }

    /// Starts to replace the end of a follower's log, or all of it. A leader never changes its own log to match a
    /// follower's (§3.5).
    fn repair_log(&mut self, follower: &NodeId, applied: Option<EntryId>) {
        match self.shared_applied(applied) {
            // The logs agree up to the follower's last applied entry, so the leader sends all entries after it. The
            // follower keeps those that it has, and overwrites its log from the first one that differs.
            Some(index) => self.with_progress(follower, |progress| progress.replicate_after(index)),
            // The follower needs compacted entries. In `lowest-id` and `bully`, or with `async`, it may also have applied
            // entries that the leader lacks.
            None => self.start_snapshot(follower),
        }
    }

    /// Returns the index of a follower's last entry, if the leader's log contains that entry. By the Log Matching
    /// Property, the follower's whole log is then a prefix of the leader's (§3.5).
    fn shared_last(&self, last: Option<&EntryId>) -> Option<Index> {
        self.log.contains(last).then_some(index_of(last))
    }

    /// Returns the index of a follower's last applied entry, if the leader can send the entries after it.
    fn shared_applied(&self, applied: Option<EntryId>) -> Option<Index> {
        // With `async` a follower applies each entry at once, so it can overwrite none.
        if !self.config.mode.waits_for_commit() {
            return None;
        }

        let index = index_of(applied.as_ref());
        let is_shared = self.log.contains(applied.as_ref());
        let has_later_entries = index >= self.log.compacted_index();

        (is_shared && has_later_entries).then_some(index)
    }

    /// Reports that a follower has restarted from an old copy of its disk: its log ends at `last`, before what it had
    /// confirmed.
    fn report_old_disk(&mut self, from: &NodeId, last: Index, is_recovering: bool) {
        let Some(progress) = self.progress_mut(from) else {
            return;
        };
        let confirmed = std::mem::take(&mut progress.confirmed);

        // Only `raft` is sure of the cause. In other elections, another leader may have truncated the log.
        if self.is_whole_raft() && last < confirmed && !is_recovering {
            self.report(Event::OldDisk {
                peer: from.clone(),
                last,
                confirmed,
            });
        }
    }
}

/// Timers, heartbeats and check quorum.
impl Node {
    pub(super) fn run_due_timers(&mut self, now: Time) {
        self.time_out_writes(now);
        self.time_out_reads(now);
        self.time_out_changes(now);

        // A timer can make the leader step down, so each turn checks the role again.
        while let RoleState::Leader(leader) = &mut self.state
            && let Some((due, timer, to)) = leader.pop_due_timer(now)
        {
            match timer {
                Timer::Heartbeat => self.on_heartbeat_timer(now, due, to),
                Timer::Send => {
                    self.with_progress(&to, |progress| progress.send_at = None);
                    self.send_missing(now, &to);
                }
                Timer::ConfirmLeadership => self.confirm_leadership(),
                Timer::CheckQuorum => self.check_quorum(now),
            }
        }
    }

    /// Sends the regular heartbeat that keeps `to` from starting an election (§3.4), and plans the next one.
    fn on_heartbeat_timer(&mut self, now: Time, due: Time, to: NodeId) {
        let interval = self.config.heartbeat;
        let RoleState::Leader(leader) = &mut self.state else {
            return;
        };
        let seq = leader.next_seq();
        let is_first_round = seq <= leader.followers.len() as u64;

        let next = if !self.config.raft_options.random_timeout {
            // The option `--fixed-timeout` shows split votes. For that, all followers must time out together.
            due.max(now) + interval
        } else if is_first_round {
            // After the first heartbeats, which all leave at once, they are spread over the interval.
            now + spread(interval, seq, leader.followers.len())
        } else {
            // If this heartbeat is late, the next one leaves on time, unless that would be too soon.
            (due + interval).max(now + interval / 2)
        };
        leader.timers.insert((next, Timer::Heartbeat, to.clone()));

        if self.is_cut_off_from(now, &to) {
            self.ping(to);
        } else {
            self.send_heartbeat(to, seq);
        }
    }

    /// Sends heartbeats at once, besides the regular ones.
    pub(super) fn send_heartbeats(&mut self, to: impl IntoIterator<Item = NodeId>) {
        for id in to {
            if let RoleState::Leader(leader) = &mut self.state {
                let seq = leader.next_seq();
                self.send_heartbeat(id, seq);
            }
        }
    }

    fn send_heartbeat(&mut self, to: NodeId, seq: u64) {
        let commit = self.committed();
        self.send_numbered(to, seq, Body::Heartbeat { commit });
    }

    /// Returns whether this node steps down as leader when it hears no majority.
    pub(super) fn checks_quorum(&self) -> bool {
        self.config.mode.election == Election::Raft && self.config.raft_options.check_quorum
    }

    /// Steps down if no majority has responded within the election timeout (§6.2).
    ///
    /// [`Timer::CheckQuorum`] calls this once in each election timeout. The event is `NoQuorum`, because `SteppedDown`
    /// names the higher term or the other leader that a leader gave way to.
    pub(super) fn check_quorum(&mut self, now: Time) {
        let timeout = self.config.election_timeout;
        let own = &self.config.id;
        let RoleState::Leader(leader) = &mut self.state else {
            return;
        };

        let next_check = (now + timeout, Timer::CheckQuorum, own.clone());
        leader.timers.insert(next_check);

        let is_recent = |at: Time| now - at <= timeout;
        let is_heard = |id: &&NodeId| *id == own || leader.last_contact(id).is_some_and(is_recent);
        let heard = self.members.voters.iter().filter(is_heard).count();

        // Without a majority the leader can commit nothing. The others may have elected another leader, so its clients
        // should look for that one.
        if self.checks_quorum() && heard < self.members.majority() {
            self.report(Event::NoQuorum {
                term: self.term,
                heard,
                of: self.members.voters.len(),
            });
            return self.await_leader(now);
        }

        // Heartbeats may arrive although entries do not.
        self.check_for_stall(now);
    }

    /// Returns whether a majority of the voters responded to a message after `seq`. If so, this node was still the
    /// leader when it sent that message (§6.4).
    pub(super) fn has_quorum_since(&self, seq: u64) -> bool {
        let RoleState::Leader(leader) = &self.state else {
            return false;
        };

        let own = &self.config.id;
        let has_responded = |id: &&NodeId| *id == own || leader.has_responded_since(id, seq);
        let responses = self.members.voters.iter().filter(has_responded).count();

        responses >= self.members.majority()
    }
}

/// Snapshots (§5.1).
impl Node {
    /// Decides to send `to` the store as it is now, in place of entries.
    fn start_snapshot(&mut self, to: &NodeId) {
        let transfer = SnapshotTransfer::of(self.snapshot());
        self.with_progress(to, |progress| {
            progress.become_state(ReplicationState::Snapshot(transfer))
        });
    }

    fn next_chunk(&mut self, to: &NodeId) -> Option<Outgoing> {
        let limits = self.flow_limits();
        let log = self.log_to_send_with_snapshot();

        let progress = self.progress_mut(to)?;
        let budget = progress.flow.message_bytes(&limits);
        let ReplicationState::Snapshot(transfer) = &mut progress.state else {
            return None;
        };

        Some(transfer.next_chunk(budget, log))
    }

    /// Describes the rest of the leader's log, if a follower needs that to tell which of its writes are lost.
    fn log_to_send_with_snapshot(&self) -> Option<Box<LogHistory>> {
        // In `raft` applied entries are never lost, and with `async` the snapshot contains the whole log.
        if self.has_complete_leaders() || !self.config.mode.waits_for_commit() {
            return None;
        }

        Some(Box::new(LogHistory {
            last: self.log.last()?,
            history: self.log.history().clone(),
        }))
    }

    /// Handles the response to a chunk of the snapshot that ends with the entry `last`.
    fn on_snapshot_ack(
        &mut self,
        now: Time,
        from: &NodeId,
        seq: u64,
        last: Option<EntryId>,
        outcome: SnapshotProgress,
    ) {
        let limits = self.flow_limits();
        let last_seq = self.last_seq();
        let Some(progress) = self.progress_mut(from) else {
            return;
        };

        // A response about an earlier snapshot only measures the link.
        let acked = progress.flow.acknowledged(now, seq, &limits);
        if !progress.is_sending_snapshot(last.as_ref()) {
            return;
        }

        match outcome {
            SnapshotProgress::Upto(place) => progress.update_snapshot(now, place, acked, &limits),
            SnapshotProgress::Installed => {
                progress.finish_snapshot(index_of(last.as_ref()), last_seq)
            }
            SnapshotProgress::Stale => {}
        }
    }
}

/// Flow control: when a message leaves, and what happens if it is lost.
impl Node {
    pub(crate) fn flow_limits(&self) -> FlowLimits {
        FlowLimits::of(&self.config)
    }

    /// Returns when the next message for `to` may leave. `None`: there is nothing to send, or a response must come
    /// first.
    fn turn_to_send(&self, now: Time, to: &NodeId) -> Option<Time> {
        let progress = self.progress_of(to)?;
        let last = self.log.last_index();

        let has_message = match &progress.state {
            ReplicationState::Probe => false,
            ReplicationState::Replicate { next_index } => {
                *next_index <= last || progress.is_commit_due(now, self.commit)
            }
            ReplicationState::Snapshot(transfer) => !transfer.is_sent,
            // The chapter's maps cannot express deletes, so an empty one says nothing.
            ReplicationState::ChapterMap(sent) => {
                let has_grown = sent.unwrap_or(0) < last;
                has_grown && !self.store.is_empty() && progress.flow.is_idle()
            }
        };
        if !has_message {
            return None;
        }

        let waiting = progress.unsent_bytes(&self.log);
        progress.flow.next_turn(now, &self.flow_limits(), waiting)
    }

    /// Sends a message, and counts it as in flight until its response comes.
    fn send_and_track(&mut self, now: Time, to: &NodeId, seq: u64, message: Outgoing) {
        let Outgoing { body, bytes, upto } = message;
        self.with_progress(to, |progress| progress.flow.sent(now, seq, bytes, upto));
        self.send_numbered(to.clone(), seq, body);
    }

    /// Plans to send new entries to each follower at the end of this batch of inputs, or as soon as its link has room.
    pub(super) fn schedule_appends(&mut self, now: Time) {
        let limits = self.flow_limits();
        let RoleState::Leader(leader) = &mut self.state else {
            return;
        };

        for (id, progress) in leader.followers.iter_mut() {
            // An earlier write of this batch has done the work.
            if progress.send_at.is_some_and(|planned| planned <= now) {
                continue;
            }

            let waiting = progress.unsent_bytes(&self.log);
            if let Some(turn) = progress.flow.next_turn(now, &limits, waiting) {
                progress.schedule_send(&mut leader.timers, id, turn.max(now));
            }
        }
    }

    /// Plans to send the new commit index, unless an append carries it earlier.
    pub(super) fn schedule_commit(&mut self, now: Time) {
        let due = now + self.config.append_pause;
        let RoleState::Leader(leader) = &mut self.state else {
            return;
        };

        for (id, progress) in leader.followers.iter_mut() {
            if progress.send_commit_at.is_none() {
                progress.send_commit_at = Some(due);
                progress.schedule_send(&mut leader.timers, id, due);
            }
        }
    }

    fn schedule_commit_if_behind(&mut self, now: Time) {
        let RoleState::Leader(leader) = &self.state else {
            return;
        };

        let needs_plan = |(_, progress): (&NodeId, &Progress)| {
            progress.sent_commit < self.commit && progress.send_commit_at.is_none()
        };
        if self.config.mode.waits_for_commit() && leader.followers.iter().any(needs_plan) {
            self.schedule_commit(now);
        }
    }

    /// Asks how much of the data in flight has arrived, with an empty message after it. On a slow link that is
    /// cheaper than to send megabytes again.
    fn ask_what_arrived(&mut self, now: Time, to: &NodeId) {
        let RoleState::Leader(leader) = &mut self.state else {
            return;
        };

        let seq = leader.next_seq();
        if let Some(message) = self.empty_message(to) {
            self.send_and_track(now, to, seq, message);
        }
    }

    /// Returns an append or a chunk without content. The follower accepts it only if it has all that was sent before.
    fn empty_message(&self, to: &NodeId) -> Option<Outgoing> {
        match &self.progress_of(to)?.state {
            ReplicationState::Replicate { next_index } => {
                let upto = next_index - 1;
                let body = Body::Append {
                    prev: self.log.id_at(upto),
                    entries: Vec::new(),
                    commit: self.committed(),
                };
                Some(Outgoing::empty(body, upto))
            }
            ReplicationState::Snapshot(transfer) => transfer.empty_chunk(),
            ReplicationState::Probe | ReplicationState::ChapterMap(_) => None,
        }
    }

    /// The peer's port refused `message`, so it is certainly lost. The peer responds to heartbeats once it is back.
    pub(super) fn replication_connection_refused(&mut self, peer: &NodeId, message: MessageKind) {
        let carried_data = matches!(
            message,
            MessageKind::Append | MessageKind::InstallSnapshot | MessageKind::ChapterMap
        );

        if carried_data && let Some(progress) = self.progress_mut(peer) {
            progress.become_state(ReplicationState::Probe);
        }
    }
}

/// Not part of Raft: `lowest-id`, `bully`, `async`, `sync`, and followers that are programs of the course chapter.
impl Node {
    /// `lowest-id` and `bully`: lowers `match_index` if another leader has truncated the follower's log since it
    /// acknowledged entries. In `raft`, no other leader can truncate what a follower acknowledged in this term.
    fn notice_truncation(&mut self, from: &NodeId, seq: u64, prefix_end: Option<Index>) {
        if self.is_whole_raft() {
            return;
        }

        // Only the newest response tells what the follower has now.
        if let Some(progress) = self.progress_mut(from)
            && seq >= progress.last_acked_seq
        {
            progress.lower_match(prefix_end.unwrap_or(0), seq);
        }
    }

    /// `lowest-id` and `bully`: returns whether this leader hears neither `follower` nor a majority.
    pub(crate) fn is_cut_off_from(&self, now: Time, follower: &NodeId) -> bool {
        let RoleState::Leader(leader) = &self.state else {
            return false;
        };
        if self.config.mode.election == Election::Raft {
            return false;
        }

        let timeout = self.backed_off_timeout();
        let is_recent = |at: Time| now - at <= timeout;
        let is_heard = |progress: &Progress| progress.last_contact.is_some_and(is_recent);

        // A new leader has not heard the others yet.
        if is_recent(self.last_contact) {
            return false;
        }
        if leader.followers.get(follower).is_none_or(is_heard) {
            return false;
        }

        // The leader counts itself too.
        let followers = leader.followers.iter();
        let heard = followers.filter(|(_, progress)| is_heard(progress)).count();
        heard + 1 < self.members.majority()
    }

    /// A node that this leader did not hear responds again, so it gets heartbeats again.
    pub(super) fn on_pong_to_leader(&mut self, now: Time, from: NodeId, response: &Header) {
        if !self.is_cut_off_from(now, &from) {
            return;
        }

        self.check_still_leader(now, response);
        self.with_progress(&from, |progress| progress.last_contact = Some(now));
        self.send_heartbeats([from]);
    }

    /// `async`: records whether entries still arrive at a follower. Such a leader need not have a timer for this.
    fn update_async_arrival(&mut self, now: Time, follower: &NodeId) {
        if !self.config.mode.waits_for_commit() {
            let last = self.log.last_index();
            self.with_progress(follower, |progress| progress.update_arrival(now, last));
        }
    }

    /// Returns the last index that every voter has acknowledged.
    pub(super) fn lowest_match_index(&self) -> Index {
        let RoleState::Leader(leader) = &self.state else {
            return 0;
        };

        let match_indexes = self.other_voters().map(|id| leader.match_index(id));
        match_indexes.min().unwrap_or(Index::MAX)
    }

    /// Returns the whole map, which a program of the chapter gets in place of entries.
    fn next_chapter_map(&mut self, to: &NodeId) -> Option<Outgoing> {
        let upto = self.log.last_index();
        self.progress_mut(to)?.state = ReplicationState::ChapterMap(Some(upto));

        let slots = self.store.iter();
        let pairs = slots.map(|(key, slot)| (key.clone(), slot.value.clone()));
        let data = Arc::new(pairs.collect());

        Some(Outgoing {
            body: Body::ChapterMap { data },
            bytes: self.store.bytes(),
            upto,
        })
    }

    /// Handles a bare `{"success":true}`: the peer is a program of the chapter.
    pub(super) fn on_chapter_ack(&mut self, now: Time, from: &NodeId, to: MessageKind) {
        let understood = matches!(to, MessageKind::Heartbeat | MessageKind::ChapterMap);
        if !understood || self.config.mode.election != Election::LowestId {
            return;
        }

        let limits = self.flow_limits();
        let Some(progress) = self.progress_mut(from) else {
            return;
        };
        progress.record_contact(now);

        // Such a program has no log that this node could copy.
        progress.recovery.get_or_insert_default();

        if !matches!(progress.state, ReplicationState::ChapterMap(_)) {
            progress.become_state(ReplicationState::ChapterMap(None));
        } else if to == MessageKind::ChapterMap {
            // Only one map is in flight at a time, so the response must belong to it.
            progress.flow.acknowledged_last(now, &limits);
        } else if progress.flow.is_overdue(now, &limits) {
            progress.flow.timed_out(now);
            progress.send_again();
        }

        self.send_missing(now, from);
    }
}

/// Access to the leader's state. A node that does not lead has none.
impl Node {
    #[inline]
    pub(super) fn progress_of(&self, follower: &NodeId) -> Option<&Progress> {
        match &self.state {
            RoleState::Leader(leader) => leader.followers.get(follower),
            _ => None,
        }
    }

    #[inline]
    fn progress_mut(&mut self, follower: &NodeId) -> Option<&mut Progress> {
        match &mut self.state {
            RoleState::Leader(leader) => leader.followers.get_mut(follower),
            _ => None,
        }
    }

    pub(super) fn with_progress(&mut self, follower: &NodeId, change: impl FnOnce(&mut Progress)) {
        if let Some(progress) = self.progress_mut(follower) {
            change(progress);
        }
    }

    pub(super) fn last_seq(&self) -> u64 {
        match &self.state {
            RoleState::Leader(leader) => leader.last_seq,
            _ => 0,
        }
    }
}

impl LeaderState {
    /// Starts to lead `followers`, with a heartbeat to each at once. `first_index` will be the first entry of the new
    /// term.
    pub(super) fn new(
        now: Time,
        first_index: Index,
        followers: impl Iterator<Item = NodeId>,
    ) -> LeaderState {
        let followers: Peers<Progress> = followers.map(|id| (id, Progress::new())).collect();
        let timers = followers
            .iter()
            .map(|(id, _)| (now, Timer::Heartbeat, id.clone()))
            .collect();

        LeaderState {
            began: now,
            last_seq: 0,
            first_index,
            followers,
            timers,
            pending_writes: VecDeque::new(),
            reads: Reads::default(),
            sync_acks: SyncAcks::default(),
            membership_change: None,
            requested_change: None,
            leadership_transfer: None,
            stall: StallWatch::new(now),
        }
    }

    /// Returns the earliest time at which the leader has something to do.
    pub(super) fn next_deadline(&self) -> Option<Time> {
        let timer = self.timers.first().map(|(due, _, _)| *due);
        let write = self.pending_writes.front().map(|write| write.deadline);
        let mut next = sooner(timer, sooner(write, self.reads.deadline()));

        if let Some(transfer) = &self.leadership_transfer {
            next = sooner(next, Some(transfer.deadline));
        }
        if let Some(change) = &self.membership_change {
            next = sooner(next, Some(change.deadline));
        }
        if let Some(requested) = &self.requested_change {
            next = sooner(next, Some(requested.roll_call.deadline));
        }

        next
    }

    /// Stores the result of the write at `index`, if a client waits for it.
    pub(super) fn record_result(&mut self, index: Index, applied: Applied) {
        let writes = &mut self.pending_writes;
        let position = writes.partition_point(|write| write.index < index);

        if let Some(write) = writes.get_mut(position)
            && write.index == index
        {
            write.applied = Some(applied);
        }
    }

    /// Returns the voters whose acknowledgement of `index` is missing or does not count.
    pub(super) fn missing(&self, members: &Members, index: Index) -> Vec<NodeId> {
        let lacks =
            |progress: &Progress| progress.match_index < index || !progress.counts_for_quorum;
        let is_missing = |id: &&NodeId| self.followers.get(id).is_some_and(lacks);

        members.voters.iter().filter(is_missing).cloned().collect()
    }

    /// Replaces the followers by `members` without `own`. New ones get a heartbeat at once.
    pub(super) fn set_followers(&mut self, now: Time, members: &Members, own: &NodeId) {
        self.followers.retain(|id| members.contains(id));
        self.timers
            .retain(|(_, _, id)| id == own || self.followers.contains(id));

        for id in members.iter() {
            let is_new = id != own && !self.followers.contains(id);
            if is_new {
                self.followers.insert(id.clone(), Progress::new());
                self.timers.insert((now, Timer::Heartbeat, id.clone()));
            }
        }
    }

    /// Counts silent followers as heard, because this leader was suspended itself. That happens once for each follower
    /// until it responds again. Otherwise a slow leader without followers would lead for ever.
    pub(super) fn excuse_silence(&mut self, now: Time) {
        for (_, progress) in self.followers.iter_mut() {
            if !progress.is_silence_excused {
                progress.is_silence_excused = true;
                progress.last_contact = Some(now);
                progress.arrival = Arrival::default();
            }
        }
    }

    /// Replaces a follower's address by its id.
    pub(super) fn rename(&mut self, address: &NodeId, id: &NodeId, own: &NodeId) {
        let Some(progress) = self.followers.remove(address) else {
            return;
        };

        // If the leader knows the node by its id already, the progress and the timers of the address only go away.
        let is_known = id == own || self.followers.contains(id);
        if !is_known {
            self.followers.insert(id.clone(), progress);
        }

        for (due, timer, to) in std::mem::take(&mut self.timers) {
            if to != *address {
                self.timers.insert((due, timer, to));
            } else if !is_known {
                self.timers.insert((due, timer, id.clone()));
            }
        }
    }

    /// Returns the progress of `id`, if its responses count towards a majority.
    #[inline]
    pub(super) fn counted(&self, id: &NodeId) -> Option<&Progress> {
        self.followers
            .get(id)
            .filter(|progress| progress.counts_for_quorum)
    }

    pub(super) fn last_contact(&self, id: &NodeId) -> Option<Time> {
        self.counted(id)?.last_contact
    }

    /// Returns whether `id` responded to a message after `seq`.
    #[inline]
    pub(super) fn has_responded_since(&self, id: &NodeId, seq: u64) -> bool {
        self.counted(id)
            .is_some_and(|progress| progress.last_acked_seq > seq)
    }

    #[inline]
    pub(super) fn match_index(&self, id: &NodeId) -> Index {
        self.followers
            .get(id)
            .map_or(0, |progress| progress.match_index)
    }

    pub(super) fn next_seq(&mut self) -> u64 {
        self.last_seq += 1;
        self.last_seq
    }

    /// Plans to send something to `to` at `due`, unless an earlier time is planned.
    pub(super) fn schedule(&mut self, to: &NodeId, due: Time) {
        if let Some(progress) = self.followers.get_mut(to) {
            progress.schedule_send(&mut self.timers, to, due);
        }
    }

    /// Plans to send `to` a commit index whose time has not come yet, if there is one.
    fn schedule_waiting_commit(&mut self, now: Time, to: &NodeId) {
        if let Some(progress) = self.followers.get_mut(to)
            && let Some(due) = progress.send_commit_at
            && due > now
        {
            progress.schedule_send(&mut self.timers, to, due);
        }
    }

    fn pop_due_timer(&mut self, now: Time) -> Option<Due> {
        let (due, _, _) = self.timers.first()?;
        if *due > now {
            return None;
        }
        self.timers.pop_first()
    }
}

/// Returns the delay within the heartbeat interval for the follower at `position`, which counts from 1.
fn spread(interval: Duration, position: u64, followers: usize) -> Duration {
    interval.mul_f64(position as f64 / followers as f64)
}
