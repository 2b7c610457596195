//! The leader: replicates its log to its followers, and steps down if it does not hear a majority.
//!
//! # Replication (§3.5)
//!
//! The leader sends each follower the entries from `next_index` on, together with the identity of the entry before
//! them. A follower that lacks that entry rejects them. Raft then decrements `nextIndex` and retries. Here the
//! follower's response says where its log ends, so one more round trip is enough. As in etcd, a follower is in one of
//! three states ([`ReplicationState`]):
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
//! so a thousand writes cost a few messages. With `quorum` and `sync` clients wait for the copies, so nothing is
//! delayed.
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
use crate::base::mutants::{Mutant, is_active};
use crate::base::types::{
    Election, EntryId, Index, Members, NodeId, TERM_LIMIT, Term, Time, index_of, sooner,
};
use crate::replica::kv::{Applied, Command, SnapshotItem};
use crate::replica::protocol::durable_state::Snapshot;
use crate::replica::protocol::flow::FlowLimits;
use crate::replica::protocol::log::Entry;
use crate::replica::protocol::membership::{LeadershipTransfer, MembershipChange, RequestedChange};
use crate::replica::protocol::message::{
    AppendOutcome, Body, Header, LogHistory, MessageKind, SnapshotChunk, SnapshotProgress,
};
use crate::replica::protocol::node::{Node, RoleState};
use crate::replica::protocol::peers::Peers;
use crate::replica::protocol::progress::{Progress, ReplicationState, SnapshotTransfer};
use crate::replica::protocol::read_index::Reads;
use crate::replica::protocol::stall::{Arrival, StallWatch};
use crate::replica::protocol::sync_acks::SyncAcks;
use crate::replica::protocol::timers::{Timer, Timers};
use crate::replica::protocol::writes::PendingWrite;

/// What a node keeps while it leads.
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

    pub(super) fn next_deadline(&self) -> Option<Time> {
        let timer = self.timers.first().map(|(due, _, _)| *due);
        let write = self.pending_writes.front().map(|write| write.deadline);
        let transfer = self
            .leadership_transfer
            .as_ref()
            .map(|transfer| transfer.deadline);
        let change = self
            .membership_change
            .as_ref()
            .map(|change| change.deadline);
        let requested = self
            .requested_change
            .as_ref()
            .map(|requested| requested.roll_call.deadline);
        let change = sooner(change, requested);
        let clients = sooner(write, self.reads.deadline());
        sooner(sooner(timer, clients), sooner(transfer, change))
    }

    /// Stores the result of the write at `index`, if a client waits for it.
    pub(super) fn record_result(&mut self, index: Index, applied: Applied) {
        let at = self
            .pending_writes
            .partition_point(|write| write.index < index);
        if let Some(write) = self
            .pending_writes
            .get_mut(at)
            .filter(|write| write.index == index)
        {
            write.applied = Some(applied);
        }
    }

    /// Returns the voters whose acknowledgement of `index` is missing or does not count.
    pub(super) fn missing(&self, members: &Members, index: Index) -> Vec<NodeId> {
        let lacks = |id: &&NodeId| {
            let progress = self.followers.get(id);
            progress.is_some_and(|p| p.match_index < index || !p.counts_for_quorum)
        };
        members.voters.iter().filter(lacks).cloned().collect()
    }

    /// Replaces the followers by `members` without `own`. New ones get a heartbeat at once.
    pub(super) fn set_followers(&mut self, now: Time, members: &Members, own: &NodeId) {
        self.followers.retain(|id| members.contains(id));
        let followers = &self.followers;
        self.timers
            .retain(|(_, _, id)| id == own || followers.contains(id));
        for id in members.iter().filter(|id| *id != own) {
            if !self.followers.contains(id) {
                self.followers.insert(id.clone(), Progress::new());
                if !is_active(Mutant::NewMemberNeverContacted) {
                    self.timers.insert((now, Timer::Heartbeat, id.clone()));
                }
            }
        }
    }

    /// Counts silent followers as heard, because this leader was suspended itself. That happens once for each follower
    /// until it responds again. Otherwise a slow leader without followers would lead for ever.
    pub(super) fn excuse_silence(&mut self, now: Time) {
        for (_, progress) in self.followers.iter_mut() {
            if !std::mem::replace(&mut progress.is_silence_excused, true) {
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
        let is_known = id == own || self.followers.contains(id);
        for (due, timer, to) in std::mem::take(&mut self.timers) {
            if to != *address {
                self.timers.insert((due, timer, to));
            } else if !is_known {
                self.timers.insert((due, timer, id.clone()));
            }
        }
        if !is_known {
            self.followers.insert(id.clone(), progress);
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
        let Some(progress) = self.followers.get_mut(to) else {
            return;
        };
        match progress.send_at {
            Some(planned) if planned <= due => return,
            Some(planned) => self.timers.remove(&(planned, Timer::Send, to.clone())),
            None => {}
        }
        progress.send_at = Some(due);
        self.timers.insert((due, Timer::Send, to.clone()));
    }
}

impl Node {
    /// Starts to lead in `term`. A node never leads the same term twice.
    pub(super) fn become_leader(&mut self, now: Time, term: Term) {
        if term >= TERM_LIMIT {
            return self.await_leader(now);
        }
        self.raise_term(term);
        self.leader = Some(self.config.id.clone());
        self.last_contact = now;
        self.partial_snapshot = None;
        self.fail_forwarded_reads("this node leads now: ask again");
        self.report(Event::Leader { term });
        let own = self.config.id.clone();
        let first_index = self.log.last_index() + 1;
        let followers = self.members.iter().filter(|id| **id != own).cloned();
        let mut leader = LeaderState::new(now, first_index, followers);
        // Without check quorum, the same timer still notices that no entry is committed.
        if self.checks_quorum() || self.config.mode.waits_for_commit() {
            // The first heartbeats may be late, because the first entry must be on disk before them.
            let due = now + self.backed_off_timeout();
            leader.timers.insert((due, Timer::CheckQuorum, own));
        }
        self.state = RoleState::Leader(leader);
        self.ranks_by_log = false;
        // A node without a log may have led this term before it lost its disk. An entry with its new incarnation
        // distinguishes its log from the lost one.
        let may_have_led = self.recovering || (term == 1 && !self.is_new_cluster);
        let is_doubtful = may_have_led && self.log.last().is_none();
        let needs_entry = self.config.mode.waits_for_commit() && !is_active(Mutant::NoNoop);
        if needs_entry || is_doubtful {
            // A leader can commit entries of earlier terms only together with one of its own (§3.6.2). It also serves
            // no linearizable reads before that (§6.4).
            let (id, command) = (self.next_id(), Command::Noop);
            self.append_to_log(vec![Entry { id, command }]);
            self.advance_commit();
        }
        self.end_recovery_without_data();
        self.run_due_timers(now);
    }

    pub(super) fn run_due_timers(&mut self, now: Time) {
        self.time_out_writes(now);
        self.time_out_reads(now);
        self.time_out_changes(now);
        while let RoleState::Leader(leader) = &mut self.state
            && leader.timers.first().is_some_and(|(due, _, _)| *due <= now)
        {
            let Some((due, timer, to)) = leader.timers.pop_first() else {
                return;
            };
            match timer {
                Timer::Heartbeat => self.heartbeat(now, due, to),
                Timer::Send => {
                    if let Some(progress) = leader.followers.get_mut(&to) {
                        progress.send_at = None;
                    }
                    self.send_missing(now, &to);
                }
                Timer::ConfirmLeadership => self.confirm_leadership(),
                Timer::CheckQuorum => self.check_quorum(now),
            }
        }
    }

    fn heartbeat(&mut self, now: Time, due: Time, to: NodeId) {
        let interval = self.config.heartbeat;
        let together = !self.config.raft_options.random_timeout;
        let RoleState::Leader(leader) = &mut self.state else {
            return;
        };
        let seq = leader.next_seq();
        let next = match seq <= leader.followers.len() as u64 {
            // The option `--fixed-timeout` shows split votes. For that, all followers must time out together.
            _ if together => due.max(now) + interval,
            // After the first heartbeats, which all leave at once, they are spread over the interval.
            true => now + spread(interval, seq, leader.followers.len()),
            // If this heartbeat is late, the next one leaves on time, unless that would be too soon.
            false => (due + interval).max(now + interval / 2),
        };
        leader.timers.insert((next, Timer::Heartbeat, to.clone()));
        match self.is_cut_off_from(now, &to) {
            true => self.ping(to),
            false => self.send_heartbeat(to, seq),
        }
    }

    /// `lowest-id` and `bully`: returns whether this leader hears neither `follower` nor a majority.
    pub(crate) fn is_cut_off_from(&self, now: Time, follower: &NodeId) -> bool {
        let RoleState::Leader(leader) = &self.state else {
            return false;
        };
        // A new leader has not heard the others yet.
        let timeout = self.backed_off_timeout();
        let is_recent = |at: Time| now - at <= timeout;
        let is_heard = |progress: &Progress| progress.last_contact.is_some_and(is_recent);
        if self.config.mode.election == Election::Raft
            || is_recent(self.last_contact)
            || leader.followers.get(follower).is_none_or(is_heard)
        {
            return false;
        }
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

    fn send_heartbeat(&mut self, to: NodeId, seq: u64) {
        let commit = match is_active(Mutant::HeartbeatCommitsEnd) {
            true => self.log.last(),
            false => self.committed(),
        };
        self.send_numbered(to, seq, Body::Heartbeat { commit });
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

    /// Returns whether this node steps down as leader when it hears no majority.
    pub(super) fn checks_quorum(&self) -> bool {
        self.config.mode.election == Election::Raft && self.config.raft_options.check_quorum
    }

    /// Steps down if no majority has responded within the election timeout (§6.2). The leader can commit nothing then,
    /// and the others may have elected another one, so its clients should look for that one. If a majority responds,
    /// checks whether entries arrive there too.
    ///
    /// [`Timer::CheckQuorum`] calls this once in each election timeout. The event is `NoQuorum`, because `SteppedDown`
    /// names the higher term or the other leader that a leader gave way to.
    pub(super) fn check_quorum(&mut self, now: Time) {
        let timeout = self.config.election_timeout;
        let own = self.config.id.clone();
        let RoleState::Leader(leader) = &mut self.state else {
            return;
        };
        leader
            .timers
            .insert((now + timeout, Timer::CheckQuorum, own.clone()));
        let is_heard = |id: &&NodeId| {
            **id == own
                || leader
                    .last_contact(id)
                    .is_some_and(|at| now - at <= timeout)
        };
        let heard = self.members.voters.iter().filter(is_heard).count();
        if self.checks_quorum() && heard < self.members.majority() {
            let (term, of) = (self.term, self.members.voters.len());
            self.report(Event::NoQuorum { term, heard, of });
            return self.await_leader(now);
        }
        self.check_for_stall(now);
    }

    /// Returns whether a majority of the voters responded to a message after `seq`. If so, this node was still the
    /// leader when it sent that message.
    pub(super) fn has_quorum_since(&self, seq: u64) -> bool {
        let RoleState::Leader(leader) = &self.state else {
            return false;
        };
        let has_responded =
            |id: &&NodeId| **id == self.config.id || leader.has_responded_since(id, seq);
        let learners = self.members.learners.iter();
        let learners = learners.filter(|_| is_active(Mutant::LearnerConfirmsReads));
        let voters = self.members.voters.iter().chain(learners);
        voters.filter(has_responded).count() >= self.members.majority()
    }

    /// Plans to send new entries to each follower at the end of this batch of inputs, or as soon as its link has room.
    pub(super) fn schedule_appends(&mut self, now: Time) {
        let limits = self.flow_limits();
        let RoleState::Leader(leader) = &mut self.state else {
            return;
        };
        let log = &self.log;
        let next_turn = |(id, progress): (&NodeId, &Progress)| {
            // An earlier write of this batch has done the work.
            if progress.send_at.is_some_and(|planned| planned <= now) {
                return None;
            }
            let waiting = progress.unsent_bytes(log);
            let due = progress.flow.next_turn(now, &limits, waiting)?.max(now);
            let is_sooner = progress.send_at.is_none_or(|planned| planned > due);
            is_sooner.then(|| (id.clone(), due))
        };
        let turns: Vec<(NodeId, Time)> = leader.followers.iter().filter_map(next_turn).collect();
        for (follower, due) in turns {
            leader.schedule(&follower, due);
        }
    }

    /// Plans to send the new commit index, unless an append carries it earlier.
    pub(super) fn schedule_commit(&mut self, now: Time) {
        let due = now + self.config.append_pause;
        let RoleState::Leader(leader) = &mut self.state else {
            return;
        };
        let outdated = leader
            .followers
            .iter_mut()
            .filter(|(_, p)| p.send_commit_at.is_none());
        let outdated: Vec<NodeId> = outdated
            .map(|(id, progress)| {
                progress.send_commit_at = Some(due);
                id.clone()
            })
            .collect();
        for follower in outdated {
            leader.schedule(&follower, due);
        }
    }

    fn schedule_commit_if_behind(&mut self, now: Time) {
        let RoleState::Leader(leader) = &self.state else {
            return;
        };
        let commit = self.commit;
        if self.config.mode.waits_for_commit()
            && leader
                .followers
                .iter()
                .any(|(_, p)| p.sent_commit < commit && p.send_commit_at.is_none())
        {
            self.schedule_commit(now);
        }
    }

    /// Returns the last committed entry, for messages to followers. With `async` followers need no commit index.
    pub(super) fn committed(&self) -> Option<EntryId> {
        let commits = self.config.mode.waits_for_commit();
        commits.then(|| self.log.id_at(self.commit)).flatten()
    }

    pub(crate) fn flow_limits(&self) -> FlowLimits {
        FlowLimits::of(&self.config)
    }

    pub(super) fn last_seq(&self) -> u64 {
        match &self.state {
            RoleState::Leader(leader) => leader.last_seq,
            _ => 0,
        }
    }

    /// Sends `to` what it lacks, as far as its link has room. Otherwise plans to send it later.
    pub(super) fn send_missing(&mut self, now: Time, to: &NodeId) {
        let (last, commit, limits) = (self.log.last_index(), self.commit, self.flow_limits());
        let is_empty = self.store.is_empty();
        let RoleState::Leader(leader) = &mut self.state else {
            return;
        };
        let Some(progress) = leader.followers.get_mut(to) else {
            return;
        };
        let outdated =
            progress.sent_commit < commit && progress.send_commit_at.is_some_and(|at| at <= now);
        let waiting = progress.unsent_bytes(&self.log);
        let turn = progress.flow.next_turn(now, &limits, waiting);
        let turn = match &progress.state {
            ReplicationState::Replicate { next_index } if *next_index <= last || outdated => turn,
            ReplicationState::Snapshot(transfer) if !transfer.is_sent => turn,
            // The chapter's maps cannot express deletes, so an empty one says nothing.
            ReplicationState::LegacyMap(sent) if sent.unwrap_or(0) < last && !is_empty => {
                turn.filter(|_| progress.flow.is_idle())
            }
            ReplicationState::Probe
            | ReplicationState::Replicate { .. }
            | ReplicationState::Snapshot(_)
            | ReplicationState::LegacyMap(_) => None,
        };
        let Some(due) = turn else {
            // A new commit index waits for its time.
            if let Some(at) = progress.send_commit_at.filter(|at| *at > now) {
                leader.schedule(to, at);
            }
            return;
        };
        if now < due {
            return leader.schedule(to, due);
        }
        let seq = leader.next_seq();
        if let Some((message, bytes, upto)) = self.next_message(to) {
            self.with_progress(to, |progress| progress.flow.sent(now, seq, bytes, upto));
            self.send_numbered(to.clone(), seq, message);
            // Sends the rest too, as far as the window allows.
            self.send_missing(now, to);
        }
    }

    /// Returns the next message for `to`, its size in bytes, and the index or item up to which it brings the follower.
    fn next_message(&mut self, to: &NodeId) -> Option<(Body, usize, u64)> {
        let (last, commit, limits) = (self.log.last_index(), self.committed(), self.flow_limits());
        let snapshot = self.snapshot_for(to);
        let RoleState::Leader(leader) = &mut self.state else {
            return None;
        };
        let progress = leader.followers.get_mut(to)?;
        let budget = progress.flow.message_bytes(&limits);
        if let ReplicationState::Replicate { next_index } = &mut progress.state {
            let sent = *next_index - 1;
            let prev = self.log.id_at(sent);
            let can_continue = sent == 0 || prev.is_some();
            match self
                .log
                .entries_after(sent, budget)
                .filter(|_| can_continue)
            {
                Some(entries) => {
                    let upto = sent + entries.len() as Index;
                    *next_index = upto + 1;
                    if upto == last {
                        progress.snapshots = 0;
                    }
                    progress.sent_commit = self.commit.min(upto).max(progress.sent_commit);
                    progress.send_commit_at = None;
                    let bytes = self.log.bytes_after(sent) - self.log.bytes_after(upto);
                    let append = Body::Append {
                        prev,
                        entries,
                        commit,
                    };
                    return Some((append, bytes, upto));
                }
                None => {
                    progress
                        .become_state(ReplicationState::Snapshot(SnapshotTransfer::of(snapshot?)));
                    progress.snapshots = progress.snapshots.saturating_add(1);
                }
            }
        }
        match &mut progress.state {
            ReplicationState::Probe | ReplicationState::Replicate { .. } => None,
            ReplicationState::Snapshot(transfer) => {
                // The follower needs the rest of the leader's log to tell which of its writes are lost. In `raft`
                // applied entries are never lost, and with `async` the snapshot contains the whole log.
                let goes_on =
                    self.config.mode.waits_for_commit() && !self.config.mode.is_linearizable();
                let log = self.log.last().filter(|_| goes_on).map(|last| {
                    let history = self.log.history().clone();
                    Box::new(LogHistory { last, history })
                });
                Some(next_chunk(transfer, budget, log))
            }
            ReplicationState::LegacyMap(sent) => {
                *sent = Some(last);
                let data = self
                    .store
                    .iter()
                    .map(|(key, slot)| (key.clone(), slot.value.clone()));
                let data = Arc::new(data.collect());
                Some((Body::LegacyMap { data }, self.store.bytes(), last))
            }
        }
    }

    /// Returns a snapshot if the next entry for `to` is compacted.
    fn snapshot_for(&self, to: &NodeId) -> Option<Snapshot> {
        let RoleState::Leader(leader) = &self.state else {
            return None;
        };
        match leader.followers.get(to)?.state {
            ReplicationState::Replicate { next_index }
                if next_index <= self.log.compacted_index() =>
            {
                Some(self.snapshot())
            }
            _ => None,
        }
    }

    /// Asks how much of the data in flight has arrived, with an empty message after it. On a slow link that is
    /// cheaper than to send megabytes again.
    pub(super) fn probe(&mut self, now: Time, to: &NodeId) {
        let commit = self.committed();
        let RoleState::Leader(leader) = &mut self.state else {
            return;
        };
        let seq = leader.next_seq();
        let Some(progress) = leader.followers.get_mut(to) else {
            return;
        };
        let (message, upto) = match &progress.state {
            ReplicationState::Replicate { next_index } => {
                let upto = next_index - 1;
                let append = Body::Append {
                    prev: self.log.id_at(upto),
                    entries: Vec::new(),
                    commit,
                };
                (append, upto)
            }
            ReplicationState::Snapshot(transfer) => {
                let Some(upto) = transfer.sent else {
                    return;
                };
                let chunk = SnapshotChunk {
                    last: transfer.snapshot.last.clone(),
                    history: Arc::default(),
                    members: None,
                    log: None,
                    after: Some(upto),
                    items: Vec::new(),
                    done: false,
                };
                (Body::InstallSnapshot(chunk), upto)
            }
            ReplicationState::Probe | ReplicationState::LegacyMap(_) => return,
        };
        progress.flow.sent(now, seq, 0, upto);
        self.send_numbered(to.clone(), seq, message);
    }

    /// Handles a response from a follower that follows this leader, and does all that may be possible now: commit,
    /// acknowledge, confirm reads, send more.
    pub(super) fn on_ack(&mut self, now: Time, from: &NodeId, header: &Header, body: Body) {
        let seq = header.seq;
        if !self.record_contact(now, from, header) {
            return;
        }
        self.record_leader_contact(now, self.term);
        if !self.can_lead_cluster(now, from, header.cluster) {
            return;
        }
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
        self.advance_commit();
        self.confirm_sync_acks();
        self.acknowledge_writes();
        self.confirm_reads(now);
        self.confirm_recovery();
        self.advance_membership_change(now);
        self.send_timeout_now(now, from);
        self.schedule_commit_if_behind(now);
        self.send_missing(now, from);
    }

    /// Records a response. Returns whether it comes from the follower's current incarnation.
    fn record_contact(&mut self, now: Time, from: &NodeId, response: &Header) -> bool {
        let (mut is_present, last_seq) = (false, self.last_seq());
        self.with_progress(from, |progress| {
            is_present = progress.accept_incarnation(response, last_seq);
            if is_present {
                (progress.last_contact, progress.is_silence_excused) = (Some(now), false);
                progress.last_acked_seq = progress.last_acked_seq.max(response.seq);
            }
        });
        is_present
    }

    /// Reports that a follower has restarted from an old copy of its disk: its log ends at `last`, before what it had
    /// confirmed. Only `raft` is sure of that. In other elections, another leader may have truncated the log.
    fn report_old_disk(&mut self, from: &NodeId, last: Index, is_recovering: bool) {
        let mut confirmed = 0;
        self.with_progress(from, |progress| {
            confirmed = std::mem::take(&mut progress.confirmed)
        });
        if last < confirmed && !is_recovering && self.config.mode.election == Election::Raft {
            self.report(Event::OldDisk {
                peer: from.clone(),
                last,
                confirmed,
            });
        }
    }

    fn on_heartbeat_ack(
        &mut self,
        now: Time,
        from: &NodeId,
        seq: u64,
        last: Option<EntryId>,
        applied: Option<EntryId>,
    ) {
        let index = index_of(last.as_ref());
        // The leader's log contains the follower's last entry, so the follower's log is a prefix of it.
        let is_prefix = self.log.contains(last.as_ref())
            || (index <= self.log.last_index() && is_active(Mutant::MatchComparesIndexOnly));
        let can_continue = is_prefix && index >= self.log.compacted_index();
        // The follower's log conflicts with the leader's, but only after its last applied entry. It can overwrite
        // that tail.
        let shared_applied = self.shared_applied(applied);
        let limits = self.flow_limits();
        // In `raft`, no other leader can have truncated what the follower acknowledged in this term.
        let may_be_truncated = self.config.mode.election != Election::Raft;
        let snapshot = (!is_prefix || !can_continue).then(|| SnapshotTransfer::of(self.snapshot()));
        let mut must_probe = false;
        self.with_progress(from, |progress| {
            if may_be_truncated && seq >= progress.last_acked_seq {
                progress.lower_match(if is_prefix { index } else { 0 }, seq);
            }
            if is_prefix {
                progress.raise_match(now, index);
            }
            // The response to an append or a chunk is overdue: the message is lost, or the link is slow.
            if progress.flow.is_overdue(now, &limits) && !is_active(Mutant::LostAppendsStayInFlight)
            {
                progress.flow.timed_out(now);
                match progress.flow.is_nearly_idle(&limits) {
                    true => {
                        progress.send_again();
                        if is_active(Mutant::LossResendsWholeLog) {
                            progress.become_state(ReplicationState::Replicate { next_index: 1 });
                        }
                    }
                    false => must_probe = true,
                }
            }
            match &progress.state {
                // Entries are on their way already.
                ReplicationState::Replicate { .. } if is_prefix => {}
                // The leader's log still has all entries that the follower lacks.
                _ if can_continue => progress.replicate_after(index),
                // The snapshot replaces the follower's log, whatever it holds now.
                ReplicationState::Snapshot(_) => {}
                // The follower responded before it installed the snapshot.
                _ if seq <= progress.installed_seq => {}
                // The response to an append in flight will tell more.
                ReplicationState::Replicate { .. } if !progress.flow.is_idle() => {}
                // The logs conflict, or the entries are compacted: replaces the unapplied tail, or else everything.
                ReplicationState::Probe
                | ReplicationState::Replicate { .. }
                | ReplicationState::LegacyMap(_) => match (shared_applied, snapshot) {
                    (Some(from), _) => progress.replicate_after(from),
                    (None, Some(snapshot)) => {
                        progress.become_state(ReplicationState::Snapshot(snapshot))
                    }
                    (None, None) => progress.become_state(ReplicationState::Probe),
                },
            }
        });
        let (last_index, commits) = (self.log.last_index(), self.config.mode.waits_for_commit());
        self.with_progress(from, |progress| {
            progress.last = last;
            if !commits {
                // Such a leader need not have a timer for this.
                progress.update_arrival(now, last_index);
            }
        });
        if must_probe {
            self.probe(now, from);
        }
    }

    /// Returns the follower's last applied entry if the leader can send the entries after it.
    fn shared_applied(&self, applied: Option<EntryId>) -> Option<Index> {
        let commits = self.config.mode.waits_for_commit();
        let index = index_of(applied.as_ref());
        let kept = index >= self.log.compacted_index();
        (commits && kept && self.log.contains(applied.as_ref())).then_some(index)
    }

    fn on_append_ack(&mut self, now: Time, from: &NodeId, seq: u64, outcome: AppendOutcome) {
        let (last_index, limits) = (self.log.last_index(), self.flow_limits());
        let (can_continue, shared_applied) = match &outcome {
            AppendOutcome::Mismatch { last, applied } => (
                self.log.contains(last.as_ref()),
                self.shared_applied(applied.clone()),
            ),
            AppendOutcome::Stored(_) | AppendOutcome::Stale => (false, None),
        };
        let is_mismatch = matches!(outcome, AppendOutcome::Mismatch { .. });
        let is_needed = is_mismatch && !can_continue && shared_applied.is_none();
        let snapshot = is_needed.then(|| SnapshotTransfer::of(self.snapshot()));
        let may_be_truncated = self.config.mode.election != Election::Raft;
        self.with_progress(from, |progress| {
            let expected = progress.flow.acknowledged(now, seq, &limits).is_some();
            // Another leader may have truncated the follower's log since it acknowledged these entries.
            if may_be_truncated
                && seq >= progress.last_acked_seq
                && let AppendOutcome::Mismatch { last, .. } = &outcome
            {
                let held = index_of(last.as_ref().filter(|_| can_continue));
                progress.lower_match(held, seq);
            }
            if !matches!(progress.state, ReplicationState::Replicate { .. }) {
                // The leader has changed how it brings the follower up to date since it sent this append.
                return;
            }
            match outcome {
                AppendOutcome::Stored(upto) if seq > progress.truncated_seq => {
                    progress.raise_match(now, upto.min(last_index));
                }
                AppendOutcome::Mismatch { last, .. } if expected => {
                    progress.flow.slow_down(&limits);
                    match (shared_applied, snapshot) {
                        (_, Some(snapshot)) => {
                            progress.become_state(ReplicationState::Snapshot(snapshot))
                        }
                        (Some(index), None) if !can_continue => progress.replicate_after(index),
                        _ => {
                            let index = index_of(last.as_ref()).max(progress.match_index);
                            progress.replicate_after(index);
                        }
                    }
                }
                AppendOutcome::Stored(_)
                | AppendOutcome::Mismatch { .. }
                | AppendOutcome::Stale => {}
            }
        });
    }

    fn on_snapshot_ack(
        &mut self,
        now: Time,
        from: &NodeId,
        seq: u64,
        last: Option<EntryId>,
        outcome: SnapshotProgress,
    ) {
        let (limits, latest) = (self.flow_limits(), self.last_seq());
        self.with_progress(from, |progress| {
            let acked = progress.flow.acknowledged(now, seq, &limits);
            let is_current = matches!(&progress.state,
                ReplicationState::Snapshot(transfer) if transfer.snapshot.last == last);
            match outcome {
                SnapshotProgress::Installed if is_current => {
                    let index = index_of(last.as_ref());
                    progress.installed_seq = latest;
                    progress.match_index = index.max(progress.match_index);
                    progress.replicate_after(index);
                }
                SnapshotProgress::Upto(place) if is_current => {
                    progress.update_snapshot(now, place, acked, &limits);
                }
                SnapshotProgress::Installed
                | SnapshotProgress::Upto(_)
                | SnapshotProgress::Stale => {}
            }
        });
    }

    /// Handles a bare `{"success":true}`: the peer is a program of the chapter.
    pub(super) fn on_legacy_ack(&mut self, now: Time, from: &NodeId, to: MessageKind) {
        let understood = matches!(to, MessageKind::Heartbeat | MessageKind::LegacyMap);
        if !understood || self.config.mode.election != Election::LowestId {
            return;
        }
        let limits = self.flow_limits();
        self.with_progress(from, |progress| {
            (progress.last_contact, progress.is_silence_excused) = (Some(now), false);
            // Such a program has no log that this node could copy.
            progress.recovery.get_or_insert_default();
            if !matches!(progress.state, ReplicationState::LegacyMap(_)) {
                progress.become_state(ReplicationState::LegacyMap(None));
            } else if to == MessageKind::LegacyMap {
                // Only one map is in flight at a time, so the response must belong to it.
                progress.flow.acknowledged_last(now, &limits);
            } else if progress.flow.is_overdue(now, &limits) {
                progress.flow.timed_out(now);
                progress.send_again();
            }
        });
        self.send_missing(now, from);
    }

    /// The peer's port refused `message`, so it is certainly lost. The peer responds to heartbeats once it is back.
    pub(super) fn replication_connection_refused(&mut self, peer: &NodeId, message: MessageKind) {
        let replicates = matches!(
            message,
            MessageKind::Append | MessageKind::InstallSnapshot | MessageKind::LegacyMap
        );
        if replicates {
            self.with_progress(peer, |progress| {
                progress.become_state(ReplicationState::Probe)
            });
        }
    }

    pub(super) fn with_progress(&mut self, follower: &NodeId, change: impl FnOnce(&mut Progress)) {
        if let RoleState::Leader(leader) = &mut self.state
            && let Some(progress) = leader.followers.get_mut(follower)
        {
            change(progress);
        }
    }

    /// Returns the last index that every voter has acknowledged.
    pub(super) fn lowest_match_index(&self) -> Index {
        let RoleState::Leader(leader) = &self.state else {
            return 0;
        };
        let matched = |p: &Progress| match p.incarnation {
            None if is_active(Mutant::SyncSkipsSilentVoter) => Index::MAX,
            _ => p.match_index,
        };
        let match_indexes = self
            .other_voters()
            .map(|id| leader.followers.get(id).map_or(0, matched));
        match_indexes.min().unwrap_or(Index::MAX)
    }
}

/// Returns the delay of the `k`-th of `n` followers within the heartbeat interval.
fn spread(interval: Duration, k: u64, n: usize) -> Duration {
    interval.mul_f64(k as f64 / n as f64)
}

/// Returns the next chunk of a snapshot, its size in bytes, and its last item.
fn next_chunk(
    transfer: &mut SnapshotTransfer,
    bytes: usize,
    log: Option<Box<LogHistory>>,
) -> (Body, usize, u64) {
    let (snapshot, after) = (&transfer.snapshot, transfer.sent);
    let mut size = 0;
    let mut items: Vec<SnapshotItem> = Vec::new();
    let mut rest = snapshot.store.snapshot_items_after(after);
    let mut done = true;
    for item in rest.by_ref() {
        if size + item.size() > bytes && !items.is_empty() {
            done = false;
            break;
        }
        size += item.size();
        items.push(item);
    }
    let (history, members) = match after {
        None => (
            snapshot.history.clone(),
            snapshot.members.clone().map(Box::new),
        ),
        Some(_) => Default::default(),
    };
    transfer.sent = items.last().map(SnapshotItem::place).or(after);
    transfer.is_sent = done;
    let chunk = SnapshotChunk {
        last: snapshot.last.clone(),
        history,
        members,
        log: log.filter(|_| after.is_none()),
        after,
        items,
        done,
    };
    let upto = transfer.sent.unwrap_or(0);
    (Body::InstallSnapshot(chunk), size, upto)
}
