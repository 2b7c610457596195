//! Linearizable reads without log entries, by read index (§6.4).
//!
//! A leader may answer a read from its store once two conditions hold:
//!
//! 1. It has committed an entry of its own term. Before that, it may not know the latest committed entries.
//! 2. It is still the leader. It knows that once a majority has answered heartbeats that left after the read
//!    arrived. One round confirms all reads that came before it.
//!
//! A follower can serve reads too. It asks its leader for the commit index, once for all clients that wait. It answers
//! them from its own store when it has applied the entries up to there.

use std::collections::VecDeque;

use crate::base::mutants::{Mutant, is_active};
use crate::base::types::{EntryId, NodeId, Time, index_of, sooner};
use crate::replica::protocol::api::{Reply, RequestId};
use crate::replica::protocol::message::Body;
use crate::replica::protocol::node::{Node, RoleState};
use crate::replica::protocol::timers::Timer;

/// The reads that wait at a leader.
#[derive(Debug, Clone, Default)]
pub(crate) struct Reads {
    waiting: VecDeque<PendingRead>,
    /// The last message before the current round of heartbeats: responses to later ones end the round. `u64::MAX` if
    /// the round is planned and has not left.
    confirming: Option<u64>,
}

#[derive(Debug, Clone)]
struct PendingRead {
    requester: Requester,
    /// The last message before the read came. Responses of a majority to later messages confirm the read.
    seq: u64,
    deadline: Time,
}

#[derive(Debug, Clone)]
enum Requester {
    Client(RequestId),
    Follower(NodeId, u64),
}

impl Reads {
    /// Returns whether no read waits.
    pub(crate) fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.confirming.is_none()
    }

    #[inline]
    pub(super) fn deadline(&self) -> Option<Time> {
        self.waiting.front().map(|read| read.deadline)
    }
}

/// The reads that wait at a follower.
#[derive(Debug, Clone, Default)]
pub(crate) struct ForwardedReads {
    last_id: u64,
    /// Reads for which the leader was not asked yet.
    waiting: Vec<RequestId>,
    /// When to ask the leader for them.
    send_at: Option<Time>,
    sent: Option<ReadIndexRequest>,
    /// Reads that the leader confirmed. They wait until the follower has applied this entry.
    confirmed: VecDeque<(Option<EntryId>, ReadIndexRequest)>,
}

#[derive(Debug, Clone)]
struct ReadIndexRequest {
    id: u64,
    requests: Vec<RequestId>,
    /// When to ask again, since messages can be lost.
    resend_at: Time,
    deadline: Time,
}

impl ForwardedReads {
    /// Returns whether this node never forwarded a read.
    pub(crate) fn is_idle(&self) -> bool {
        self.last_id == 0 && self.waiting.is_empty()
    }

    /// Returns how many reads wait.
    fn len(&self) -> usize {
        let confirmed = self.confirmed.iter().map(|(_, batch)| batch);
        let batches = self.sent.iter().chain(confirmed);
        self.waiting.len() + batches.map(|batch| batch.requests.len()).sum::<usize>()
    }

    #[inline]
    pub(super) fn deadline(&self) -> Option<Time> {
        let sent = self.sent.as_ref();
        let sent = sent.map(|batch| batch.deadline.min(batch.resend_at));
        let confirmed = self.confirmed.front().map(|(_, batch)| batch.deadline);
        sooner(self.send_at, sooner(sent, confirmed))
    }
}

impl Node {
    pub(super) fn read(&mut self, now: Time, request: RequestId) {
        if !self.config.mode.is_linearizable() {
            return self.reply(request, Reply::Unsupported);
        }
        if self.is_leader() {
            return self.enqueue_read(now, Requester::Client(request));
        }
        if self.leader.is_none() {
            let reason = "no leader is known".to_owned();
            return self.reply(request, Reply::Unavailable { reason });
        }
        if self.forwarded_reads.len() >= self.config.limits.pending_requests {
            return self.refuse_read(request);
        }
        self.forwarded_reads.waiting.push(request);
        if self.forwarded_reads.sent.is_none() {
            self.forwarded_reads.send_at = Some(now);
        }
    }

    pub(super) fn on_read_index(&mut self, now: Time, from: NodeId, id: u64) {
        if self.is_leader() && self.config.mode.is_linearizable() {
            self.enqueue_read(now, Requester::Follower(from, id));
        }
    }

    fn refuse_read(&mut self, request: RequestId) {
        let reason = "too many reads wait already".to_owned();
        self.reply(request, Reply::Unavailable { reason });
    }

    fn enqueue_read(&mut self, now: Time, requester: Requester) {
        let deadline = now + self.config.write_timeout;
        if let RoleState::Leader(leader) = &mut self.state {
            if leader.reads.waiting.len() >= self.config.limits.pending_requests {
                return match requester {
                    Requester::Client(request) => self.refuse_read(request),
                    // The follower's own timeout will answer its clients.
                    Requester::Follower(..) => {}
                };
            }
            let seq = leader.last_seq
                - u64::from(is_active(Mutant::ReadRoundInclusive) && leader.last_seq > 0);
            leader.reads.waiting.push_back(PendingRead {
                requester,
                seq,
                deadline,
            });
        }
        self.schedule_leadership_check(now);
        self.confirm_reads(now);
    }

    /// Plans a round of heartbeats for the end of this batch of inputs, unless one is under way.
    fn schedule_leadership_check(&mut self, now: Time) {
        let own = self.config.id.clone();
        if let RoleState::Leader(leader) = &mut self.state
            && leader.reads.confirming.is_none()
        {
            leader.reads.confirming = Some(u64::MAX);
            leader.timers.insert((now, Timer::ConfirmLeadership, own));
        }
    }

    /// Sends heartbeats to as many voters as a majority needs, starting with those heard last. If one of them does not
    /// respond, the next regular heartbeats reach the others.
    pub(super) fn confirm_leadership(&mut self) {
        let own = self.config.id.clone();
        let enough = self.members.majority() - usize::from(self.members.is_voter(&own));
        let RoleState::Leader(leader) = &mut self.state else {
            return;
        };
        leader.reads.confirming = Some(leader.last_seq);
        let others = self.members.voters.iter().filter(|id| **id != own);
        let mut others: Vec<(Option<Time>, NodeId)> = others
            .map(|id| (leader.last_contact(id), id.clone()))
            .collect();
        others.sort_by(|(a, _), (b, _)| b.cmp(a));
        self.send_heartbeats(others.into_iter().take(enough).map(|(_, id)| id));
    }

    /// Answers all reads that are confirmed. If more came meanwhile, plans the next round.
    pub(super) fn confirm_reads(&mut self, now: Time) {
        while let RoleState::Leader(leader) = &self.state
            && (self.commit >= leader.first_index
                || is_active(Mutant::ReadBeforeOwnCommit)
                || is_active(Mutant::NoNoop))
            && let Some(first) = leader.reads.waiting.front()
            && (self.has_quorum_since(first.seq) || is_active(Mutant::ReadWithoutRound))
        {
            self.confirm_first();
        }
        let RoleState::Leader(leader) = &self.state else {
            return;
        };
        let seq = leader.reads.confirming;
        let is_over = seq.is_some_and(|seq| self.has_quorum_since(seq))
            && !is_active(Mutant::ReadRoundNeverEnds);
        let more = !leader.reads.waiting.is_empty();
        if is_over && let RoleState::Leader(leader) = &mut self.state {
            leader.reads.confirming = None;
            if more {
                self.schedule_leadership_check(now);
            }
        }
    }

    fn confirm_first(&mut self) {
        let commit = self.committed();
        let RoleState::Leader(leader) = &mut self.state else {
            return;
        };
        match leader.reads.waiting.pop_front().map(|read| read.requester) {
            Some(Requester::Client(request)) => self.reply(request, Reply::ReadReady),
            Some(Requester::Follower(to, id)) => {
                self.send_numbered(to, id, Body::ReadIndexResponse { commit });
            }
            None => {}
        }
    }

    pub(super) fn time_out_reads(&mut self, now: Time) {
        while let RoleState::Leader(leader) = &mut self.state
            && leader.reads.deadline().is_some_and(|due| due <= now)
            && let Some(read) = leader.reads.waiting.pop_front()
        {
            let within = self.config.write_timeout;
            let reason = format!("no majority confirmed this leader within {within:?}");
            if let Requester::Client(request) = read.requester {
                self.reply(request, Reply::Unavailable { reason });
            }
        }
    }

    pub(super) fn fail_pending_reads(&mut self, reads: Reads) {
        for read in reads.waiting {
            if let Requester::Client(request) = read.requester {
                let reason = "this node is not the leader any more".to_owned();
                self.reply(request, Reply::Unavailable { reason });
            }
        }
    }

    /// Asks the leader for the reads that wait, and answers those that have timed out.
    pub(super) fn forwarded_reads_tick(&mut self, now: Time) {
        if self.forwarded_reads.send_at.is_some_and(|at| at <= now) {
            self.forwarded_reads.send_at = None;
            self.send_read_index(now);
        }
        if let Some(batch) = self
            .forwarded_reads
            .sent
            .take_if(|batch| batch.deadline <= now)
        {
            let timeout = self.config.write_timeout;
            self.fail_reads(
                batch.requests,
                &format!("the leader did not answer within {timeout:?}"),
            );
            self.send_read_index(now);
        }
        let timeout = self.config.election_timeout;
        if let Some(batch) = &mut self.forwarded_reads.sent
            && batch.resend_at <= now
        {
            // A response to either request will do, since both left after the reads came.
            batch.resend_at = now + timeout;
            let id = batch.id;
            if let Some(leader) = self.leader.clone() {
                self.send_numbered(leader, id, Body::ReadIndex);
            }
        }
        while self
            .forwarded_reads
            .confirmed
            .front()
            .is_some_and(|(_, batch)| batch.deadline <= now)
            && let Some((_, batch)) = self.forwarded_reads.confirmed.pop_front()
        {
            self.fail_reads(batch.requests, "this node did not catch up in time");
        }
    }

    fn send_read_index(&mut self, now: Time) {
        let Some(leader) = self.leader.clone() else {
            return self.fail_forwarded_reads("no leader is known");
        };
        if self.forwarded_reads.waiting.is_empty() || self.forwarded_reads.sent.is_some() {
            return;
        }
        if self.forwarded_reads.last_id == 0 {
            // Numbers start at a random value after each restart, so that late responses do not match new requests.
            self.forwarded_reads.last_id = self.rng.draw() << 16;
        }
        self.forwarded_reads.last_id += 1;
        let id = self.forwarded_reads.last_id;
        self.forwarded_reads.sent = Some(ReadIndexRequest {
            id,
            requests: std::mem::take(&mut self.forwarded_reads.waiting),
            resend_at: now + self.config.election_timeout,
            deadline: now + self.config.write_timeout,
        });
        self.send_numbered(leader, id, Body::ReadIndex);
    }

    pub(super) fn on_read_index_response(&mut self, now: Time, id: u64, commit: Option<EntryId>) {
        if let Some(batch) = self
            .forwarded_reads
            .sent
            .take_if(|batch| batch.id == id || is_active(Mutant::OldReadAnswerBelieved))
        {
            self.forwarded_reads
                .confirmed
                .push_back((commit.clone(), batch));
        }
        self.on_leader_commit(commit.as_ref(), 0);
        self.answer_reads();
        if !is_active(Mutant::ReadsDuringRequestLost) {
            self.send_read_index(now);
        }
    }

    /// Returns whether the store contains `commit`. The index alone proves nothing: the disk may have been used in
    /// another mode before, with other entries.
    fn has_applied(&self, commit: Option<&EntryId>) -> bool {
        let is_applied = index_of(commit) <= self.applied && self.log.contains(commit);
        is_applied || is_active(Mutant::ReadBeforeApplied)
    }

    /// Answers the confirmed reads for which this node has applied enough.
    pub(super) fn answer_reads(&mut self) {
        while self
            .forwarded_reads
            .confirmed
            .front()
            .is_some_and(|(commit, _)| self.has_applied(commit.as_ref()))
            && let Some((_, batch)) = self.forwarded_reads.confirmed.pop_front()
        {
            for request in batch.requests {
                self.reply(request, Reply::ReadReady);
            }
        }
    }

    pub(super) fn fail_forwarded_reads(&mut self, reason: &str) {
        let ForwardedReads {
            waiting,
            sent,
            confirmed,
            ..
        } = &mut self.forwarded_reads;
        let mut all = std::mem::take(waiting);
        let batches = sent
            .take()
            .into_iter()
            .chain(confirmed.drain(..).map(|(_, batch)| batch));
        all.extend(batches.flat_map(|batch| batch.requests));
        self.forwarded_reads.send_at = None;
        self.fail_reads(all, reason);
    }

    fn fail_reads(&mut self, requests: Vec<RequestId>, reason: &str) {
        for request in requests {
            let reason = reason.to_owned();
            self.reply(request, Reply::Unavailable { reason });
        }
    }
}
