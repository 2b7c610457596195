//! A node as a pure state machine: [`Node::step`] takes an [`Input`] and returns an [`Output`].
//!
//! This file holds what every node does, whatever its role: it dispatches inputs and messages, follows the rules for
//! terms, and changes between follower, candidate and leader.
//!
//! # Roles (§3.3)
//!
//! ```text
//!             hears no leader                 wins the election
//!             start_election                  become_leader
//! follower ---------------------> candidate ---------------------> leader
//!    ^                                |                              |
//!    +--------------------------------+------------------------------+
//!             meets a leader or a greater term
//!             accept_leader, adopt_higher_term, check_still_leader
//! ```
//!
//! # Terms (§3.3)
//!
//! Terms are Raft's logical clock. Each message carries its sender's term.
//!
//! - A node that sees a greater term adopts it, and gives up its campaign or its leadership. Pre-votes are an
//!   exception, and so are requests for votes that it refuses because it hears a leader (`election/raft.rs`). Outside
//!   `raft`, a node ignores the term of a response for which it no longer waits.
//! - A node rejects requests with a smaller term. Its response names the greater one, so a stale leader learns that it
//!   is stale.
//! - Term and vote are on disk before any message that relies on them leaves (§3.8).
//!
//! `raft` and `bully` have at most one leader in a term. `lowest-id` does not vote, so two leaders can share a term:
//! nodes then follow the one with the lower id. [`LeaderTerm`] orders leaders in this way. A node that lost its disk
//! and leads is a special case, see [`rejoin`](crate::replica::protocol::rejoin).

use std::mem;
use std::sync::Arc;
use std::time::Duration;

use crate::base::event::Event;
use crate::base::event::fact::NoEffect;
use crate::base::event::message_outcome::Reason;
use crate::base::rng::{Rng, mix};
use crate::base::rules::Rule;
use crate::base::types::{
    ClusterId, Config, Election, EntryId, Incarnation, Index, LeaderTerm, Members, NodeId,
    TERM_LIMIT, Term, Time, index_of, sooner,
};
use crate::replica::kv::Store;
use crate::replica::protocol::api::{Input, Output, Reply, RequestId};
use crate::replica::protocol::durable_state::{DurableState, HardState, WalOp};
use crate::replica::protocol::election::{Backoff, CandidateState, Deference, VoteDecision};
use crate::replica::protocol::follower::{NO_SEQ, PartialSnapshot};
use crate::replica::protocol::leader::LeaderState;
use crate::replica::protocol::log::Log;
use crate::replica::protocol::message::{Body, Header, Message};
use crate::replica::protocol::notes::Note;
use crate::replica::protocol::read_index::ForwardedReads;
use crate::replica::protocol::stall::Handovers;

/// One member of a cluster, without sockets, clocks or disks.
#[derive(Debug, Clone)]
pub struct Node {
    pub(crate) config: Config,
    /// Derived from the disk's id and the seed, so it is new at each start.
    pub(crate) incarnation: Incarnation,
    /// The cluster that this node's data belongs to: see [`identity`](crate::replica::protocol::identity).
    pub(crate) cluster: Option<ClusterId>,
    /// See [`KnownCluster::has_all_voters`].
    pub(crate) has_all_voters: bool,
    /// This node met its cluster without the cluster's data: see [`Node::lacks_data`].
    pub(crate) must_copy_data: bool,
    pub(crate) rng: Rng,
    /// The highest term seen (Raft's `currentTerm`).
    pub(crate) term: Term,
    /// The candidate that this node voted for in `term` (Raft's `votedFor`).
    pub(crate) vote: Option<NodeId>,
    /// The node lost its disk and has not caught up since: see [`rejoin`](crate::replica::protocol::rejoin).
    pub(crate) recovering: bool,
    /// `lowest-id` and `bully`: the node ranks by its last entry and not by its id, see
    /// [`Data::Restarted`](crate::replica::protocol::message::Data::Restarted).
    pub(crate) ranks_by_log: bool,
    /// This election is the first one of a new cluster, whose nodes all start together.
    pub(crate) is_new_cluster: bool,
    pub(crate) log: Log,
    pub(crate) store: Store,
    /// The last committed entry (Raft's `commitIndex`). With `async` every entry counts as committed.
    pub(crate) commit: Index,
    /// The last entry applied to `store` (Raft's `lastApplied`).
    pub(crate) applied: Index,
    /// The last entry of the newest snapshot, or 0.
    pub(crate) snapshot_at: Index,
    /// Counts how often a snapshot replaced `store`.
    pub(crate) store_epoch: u64,
    /// The newest members in the log, committed or not (§4.1).
    pub(crate) members: Arc<Members>,
    /// The leader of `term`, if known. A leader stores its own id.
    pub(crate) leader: Option<NodeId>,
    /// When `leader` was last heard.
    pub(crate) last_contact: Time,
    /// Makes election timeouts longer after elections that brought no leader.
    pub(crate) backoff: Backoff,
    /// `bully`: lets others lead, because they do not hear this node when it leads.
    pub(crate) deference: Deference,
    /// Makes a leader wait longer before it hands over once more.
    pub(crate) handovers: Handovers,
    pub(crate) state: RoleState,
    pub(crate) partial_snapshot: Option<PartialSnapshot>,
    pub(crate) forwarded_reads: ForwardedReads,
    pub(crate) out: Output,
    /// `None` unless the host has asked for notes.
    pub(crate) notes: Option<Vec<Note>>,
    /// The last entries that the node has applied without effect. Only people look at them.
    pub(crate) without_effect: Vec<(EntryId, NoEffect)>,
}

#[derive(Debug, Clone)]
#[allow(
    clippy::large_enum_variant,
    reason = "a node has one, and a leader uses it all"
)]
pub(crate) enum RoleState {
    /// Before [`Input::Start`]: the node responds to others, but never becomes a candidate.
    NotStarted,
    /// Follows a leader, or waits for one.
    Follower {
        /// The election timeout: the node becomes a candidate then.
        deadline: Time,
        /// This is the first election of a new cluster, so a silent leader is no sign of a failure.
        new_cluster: bool,
        /// `bully`: the node voted and gives its candidate until `deadline` to lead.
        has_voted: bool,
    },
    Candidate(CandidateState),
    Leader(LeaderState),
}

// Inputs.
impl Node {
    /// Starts a node from what its disk holds. `seed` determines all of its random choices.
    pub fn new(config: Config, recovered: DurableState, seed: u64) -> Node {
        let log = Log::recover(&recovered);

        // The store starts as the snapshot, which holds the entries up to this one.
        let snapshot_index = index_of(recovered.snapshot.last.as_ref());
        let mut store = recovered.snapshot.store;
        store.limit_idempotency_keys(config.limits.idempotency_keys);

        // The commit index lies between the snapshot and the end of the log. With `async` every entry is committed.
        let commit = if config.mode.waits_for_commit() {
            recovered.commit.min(log.last_index()).max(snapshot_index)
        } else {
            log.last_index()
        };

        // Term and vote survive a restart, so the node cannot vote twice in a term (§3.8).
        let HardState { term, vote } = recovered.hard_state;

        let mut node = Node {
            ranks_by_log: config.mode.election != Election::Raft,
            members: config.members.clone(),
            config,
            // The shift leaves the 53 bits of an incarnation.
            incarnation: mix(recovered.disk_id.0 ^ mix(seed)) >> 11,
            cluster: recovered.cluster.map(|cluster| cluster.id),
            has_all_voters: recovered
                .cluster
                .is_some_and(|cluster| cluster.has_all_voters),
            must_copy_data: false,
            rng: Rng::new(seed),
            term,
            vote,
            recovering: recovered.recovering,
            is_new_cluster: false,
            log,
            store,
            commit: snapshot_index,
            applied: snapshot_index,
            snapshot_at: snapshot_index,
            store_epoch: 0,
            leader: None,
            last_contact: Time::ZERO,
            backoff: Backoff::new(term),
            deference: Deference::default(),
            handovers: Handovers::default(),
            state: RoleState::NotStarted,
            partial_snapshot: None,
            forwarded_reads: ForwardedReads::default(),
            out: Output::default(),
            notes: None,
            without_effect: Vec::new(),
        };

        // The log has the newest members (§4.1), and the committed entries that the snapshot lacks.
        node.update_members();
        node.apply_upto(commit);
        node
    }

    /// Handles one input at time `now`, and returns what the host must persist, send, reply and report.
    ///
    /// A host with several inputs waiting steps all of them, and then ticks if a deadline has passed. A leader batches
    /// what it sends to its followers until that tick.
    pub fn step(&mut self, now: Time, input: Input) -> Output {
        let mut output = Output::default();
        self.step_into(now, input, &mut output);
        output
    }

    /// Does the same as [`Node::step`], but appends to an existing `output`, which saves allocations.
    #[inline]
    pub(crate) fn step_into(&mut self, now: Time, input: Input, output: &mut Output) {
        mem::swap(&mut self.out, output);
        self.handle(now, input);
        mem::swap(&mut self.out, output);
    }

    fn handle(&mut self, now: Time, input: Input) {
        match input {
            Input::Start { new_cluster } => self.start(now, new_cluster),
            Input::Tick => self.tick(now),
            Input::Suspended => self.resume(now),
            Input::Message { from, message } => self.on_message(now, from, message),
            Input::ConnectionRefused { peer, message } => {
                self.candidate_connection_refused(now, &peer, message);
                self.replication_connection_refused(&peer, message);
            }
            Input::PeerIdLearned { address, id } => self.learn_peer_id(&address, id),
            Input::Write {
                request,
                key,
                change,
                preconditions,
            } => self.write(now, request, key, change, preconditions),
            Input::Read { request } => self.read(now, request),
            Input::ChangeMembership { request, change } => {
                self.change_members(now, request, change)
            }
            Input::TransferLeadership { request, to } => self.transfer(now, request, to),
            Input::ForceVoter { members } => self.force_voter(&members),
            Input::ForceMembers { members } => self.force_members(now, members),
        }

        // After any input, a leader may have learned enough about its cluster: see `identity.rs`.
        self.choose_cluster_id();
        self.check_all_voters_joined();
    }

    /// Returns when the host must step [`Input::Tick`]. `None` means that the node waits only for messages.
    pub fn next_deadline(&self) -> Option<Time> {
        let deadline = match &self.state {
            RoleState::NotStarted => None,
            RoleState::Follower { deadline, .. } => Some(*deadline),
            RoleState::Candidate(candidate) => Some(candidate.deadline()),
            RoleState::Leader(leader) => leader.next_deadline(),
        };

        sooner(deadline, self.forwarded_reads.deadline())
    }

    /// Returns the inputs with which a host ends a batch: [`Input::Tick`] if a deadline has passed. If it passed long
    /// ago, the process itself was suspended, and [`Input::Suspended`] comes first.
    #[inline]
    pub fn due(&self, now: Time) -> impl Iterator<Item = Input> + use<> {
        let passed = self.next_deadline().filter(|deadline| *deadline <= now);
        let is_long_ago = |deadline: Time| now - deadline > self.config.election_timeout / 2;

        let mut was_suspended = passed.is_some_and(is_long_ago);
        let mut must_tick = passed.is_some();

        // `take` clears a flag, so each input comes once.
        std::iter::from_fn(move || {
            if mem::take(&mut was_suspended) {
                Some(Input::Suspended)
            } else if mem::take(&mut must_tick) {
                Some(Input::Tick)
            } else {
                None
            }
        })
    }

    /// Returns whether the term in `message` is plausible. A term far beyond this node's own may be forged, and must
    /// not push all terms to their maximum. The host steps such a message all the same, see `approach_term`.
    #[inline]
    pub fn believes(&self, message: &Message) -> bool {
        let jump = self.config.limits.term_jump;
        let highest = self.term.saturating_add(jump);

        message.header.term < TERM_LIMIT && message.header.term <= highest
    }

    /// Begins as a follower, as every node does (§3.4).
    fn start(&mut self, now: Time, new_cluster: bool) {
        // A message from a leader may have come first and made this node a follower.
        if !matches!(self.state, RoleState::NotStarted) {
            return;
        }

        // In a new cluster there are no entries to compare.
        if new_cluster && self.term == 0 {
            self.ranks_by_log = false;
        }

        // A node that lost its disk lets the others become leader first.
        let new_cluster = new_cluster && !self.recovering;

        // A new cluster has no leader to wait for. Any other may have one, which gets time to reach this node.
        let wait = if new_cluster {
            self.first_election_wait()
        } else {
            self.draw_election_timeout()
        };
        self.state = RoleState::Follower {
            deadline: now + wait,
            new_cluster,
            has_voted: false,
        };
    }

    /// Does what is due at `now`.
    fn tick(&mut self, now: Time) {
        self.forwarded_reads_tick(now);

        match self.state {
            // A follower that hears no leader for an election timeout starts an election (§3.4).
            RoleState::Follower {
                deadline,
                new_cluster,
                ..
            } if deadline <= now => {
                self.start_election(now, new_cluster);
            }

            // A candidate has neither won nor met a leader in time (§3.4).
            RoleState::Candidate(ref candidate) if candidate.deadline() <= now => {
                self.campaign_timed_out(now);
            }

            // A leader sends heartbeats and entries, and checks that a majority responds.
            RoleState::Leader(_) => self.run_due_timers(now),

            RoleState::NotStarted | RoleState::Follower { .. } | RoleState::Candidate(_) => {}
        }
    }

    /// The process was suspended, so the silence of others proves nothing. Followers and candidates wait for a whole
    /// election timeout again. A leader stays leader: responses to its next heartbeats show whether there is a new
    /// one.
    fn resume(&mut self, now: Time) {
        match &mut self.state {
            RoleState::Follower { .. } | RoleState::Candidate(_) => self.await_leader(now),
            RoleState::Leader(leader) => leader.excuse_silence(now),
            RoleState::NotStarted => {}
        }
    }

    /// Replaces a peer's address by its id, once known. If the id is this node or another known peer, the peer was
    /// listed twice and is removed.
    fn learn_peer_id(&mut self, address: &NodeId, id: NodeId) {
        Arc::make_mut(&mut self.config.members).rename(address, &id);

        if !self.members.contains(address) {
            return;
        }
        Arc::make_mut(&mut self.members).rename(address, &id);

        match &mut self.state {
            RoleState::Candidate(candidate) => candidate.rename(address, &id),
            RoleState::Leader(leader) => leader.rename(address, &id, &self.config.id),
            RoleState::NotStarted | RoleState::Follower { .. } => {}
        }
    }

    /// Decides whether this node can trust a message, and receives it if so.
    fn on_message(&mut self, now: Time, from: NodeId, message: Message) {
        // The sender holds the data of another cluster, so its terms and entries mean nothing here.
        if self.foreign_cluster(&message).is_some() {
            return;
        }

        // A term that is too far ahead may be forged.
        if !self.believes(&message) {
            return self.approach_term(now, &message);
        }

        // Before this node becomes a candidate, it must know whether it lacks the data of its cluster.
        if !self.is_leader() && self.has_complete_leaders() {
            self.join_cluster(message.header.cluster);
        }
        if message.header.expects_data {
            self.on_expected_data(now);
        }

        self.receive(now, from, message);
    }

    /// Passes a message to the function for its kind.
    fn receive(&mut self, now: Time, from: NodeId, Message { header, body }: Message) {
        // `lowest-id` and `bully`: how much data the sender holds can change which node should lead.
        if let Some(data) = header.data {
            self.yield_to_more_data(now, data);
            self.rank_by_log_with(now, data);
        }

        // In `raft`, a response with a greater term counts even if this node no longer waits for it (figure 3.1).
        if header.term > self.term && self.adopts_term_of_response(&body) {
            return self.adopt_higher_term(now, header.term);
        }

        match body {
            // Only a leader sends these. `follower.rs` handles them, if `accept_leader` accepts the sender.
            Body::Heartbeat { .. }
            | Body::Append { .. }
            | Body::InstallSnapshot(_)
            | Body::TimeoutNow { .. }
            | Body::ReadIndexResponse { .. }
            | Body::VotingRestored { .. }
            | Body::ChapterHeartbeat
            | Body::ChapterMap { .. } => self.on_leader_message(now, from, &header, body),

            // A follower responds to its leader. The response counts only in the leader's present term (§3.3).
            Body::HeartbeatAck { .. } | Body::AppendAck(_) | Body::SnapshotAck { .. } => {
                if self.check_still_leader(now, &header) {
                    self.on_ack(now, &from, &header, body);
                } else if self.is_leader() {
                    self.note_ignored_response(header.term, Reason::NotFromFollower);
                }
            }

            // A candidate asks for votes, and a voter responds (§3.4).
            Body::PreVote { last } => self.on_pre_vote(now, from, header.term, last),
            Body::RequestVote { last, transfer } => {
                self.on_request_vote(now, from, &header, last, transfer)
            }
            Body::VoteResponse {
                term,
                pre,
                granted,
                heard_ago,
            } => {
                let decision = VoteDecision { term, pre, granted };
                self.on_vote_response(now, from, &header, decision, heard_ago);
            }

            // `lowest-id` and `bully`: a node asks whether another is alive.
            Body::Ping => self.on_ping(now, from),
            Body::Pong {
                heard_ago,
                can_lead,
            } => self.on_pong(now, from, &header, heard_ago, can_lead),

            // A follower asks for the commit index, to serve reads (§6.4).
            Body::ReadIndex => self.on_read_index(now, from, header.seq),

            // A program of the course chapter responds.
            Body::ChapterAck { to } => self.on_chapter_ack(now, &from, to),
        }
    }

    fn adopts_term_of_response(&self, body: &Body) -> bool {
        let adopts = match body {
            // A pre-vote matters only to the candidate that still waits for it: see `count_vote`.
            Body::VoteResponse { pre, .. } => !pre,
            // A leader also reports who has replaced it: see `check_still_leader`.
            Body::HeartbeatAck { .. } | Body::AppendAck(_) | Body::SnapshotAck { .. } => {
                !self.is_leader()
            }
            _ => false,
        };

        adopts && self.config.mode.election == Election::Raft
    }
}

// Leaders, and the way back to follower.
impl Node {
    /// Follows the leader that sent a message, unless this node knows a greater leader term. Returns whether it
    /// follows.
    pub(super) fn accept_leader(&mut self, now: Time, sender: &LeaderTerm) -> bool {
        if !self.may_follow(now, sender) {
            return false;
        }
        let is_new_leader = sender.term > self.term || self.leader.as_ref() != Some(&sender.leader);

        // Each message from the leader restarts the election timeout (§3.4).
        self.record_leader_contact(now, sender.term);
        let deadline = self.next_election_deadline(now, &sender.leader);

        // This node has met a leader, and takes its term (§3.3).
        self.ranks_by_log = false;
        self.raise_term(sender.term);

        if self.is_leader() {
            self.report(Event::SteppedDown {
                term: sender.term,
                leader: Some(sender.leader.clone()),
            });
        }
        if is_new_leader {
            self.report(Event::Following {
                leader: sender.leader.clone(),
                term: sender.term,
            });
            self.fail_forwarded_reads("the leader changed");
        }

        // A candidate gives up its campaign (§3.4), and a leader its leadership (§3.3).
        self.leader = Some(sender.leader.clone());
        self.last_contact = now;
        self.become_follower(now, deadline);

        // `bully`: this node does not lead because it is not the highest, and not because it is not heard.
        if sender.leader > self.config.id {
            self.deference = Deference::default();
        }
        true
    }

    /// Returns whether this node may follow `sender`, which says that it leads.
    fn may_follow(&self, now: Time, sender: &LeaderTerm) -> bool {
        // The leader of an earlier term is stale (§3.3).
        if sender.term < self.term {
            return false;
        }

        // This node already knows another leader of the same term.
        if sender.term == self.term
            && let Some(known) = &self.leader
            && self.rules_out(known, &sender.leader)
        {
            return false;
        }

        // No other node can lead as this one. Such a message is forged, or left from before this node lost its disk.
        if sender.leader == self.config.id {
            return false;
        }

        !self.is_taking_over_from(now, sender)
    }

    /// Returns whether `other` must not lead a term that `leader` leads.
    fn rules_out(&self, leader: &NodeId, other: &NodeId) -> bool {
        // With votes, a term has one leader. Without, the lower id wins.
        if self.config.mode.elects_by_vote() {
            leader != other
        } else {
            leader < other
        }
    }

    /// `bully`: returns whether this node is a candidate to replace `leader_term`, the leader with a lower id.
    fn is_taking_over_from(&self, now: Time, leader_term: &LeaderTerm) -> bool {
        let Some(campaign_term) = self.bully_campaign_term() else {
            return false;
        };
        campaign_term > leader_term.term && self.outranks_leader(now, &leader_term.leader)
    }

    /// `bully`: returns whether this node must replace `leader`. It first copies the leader's data.
    fn outranks_leader(&self, now: Time, leader: &NodeId) -> bool {
        let is_bully = self.config.mode.election == Election::Bully;
        is_bully && *leader < self.config.id && self.data().is_complete() && !self.defers(now)
    }

    /// Returns the new election deadline after a message from `leader`.
    fn next_election_deadline(&mut self, now: Time, leader: &NodeId) -> Time {
        let restarted = now + self.draw_election_timeout();

        // With `bully`, a leader with a lower id does not extend the deadline: this node copies its data for one
        // election timeout, and then takes over.
        if let RoleState::Follower { deadline, .. } = self.state
            && self.outranks_leader(now, leader)
        {
            return deadline.min(restarted);
        }

        restarted
    }

    /// Returns whether this node leads and the sender of a response follows it. Steps down if the response names a
    /// greater leader term.
    pub(super) fn check_still_leader(&mut self, now: Time, response: &Header) -> bool {
        if !self.is_leader() {
            self.note_declined(Reason::NotLeader);
            return false;
        }

        // With votes, a term has a second leader only if a voter lost its disk and voted twice. Then both leaders step
        // down.
        let is_rival = |leader: &NodeId| self.rules_out(leader, &self.config.id);
        let is_same_term = response.term == self.term;
        let follows_rival = is_same_term && response.leader.as_ref().is_some_and(is_rival);

        // A leader that learns of a greater term is stale (§3.3).
        if response.term > self.term || follows_rival {
            self.raise_term(response.term);
            self.step_down(now, response.term, response.leader.clone());
            return false;
        }

        // A response from an earlier term, or from a node that does not follow this one, says nothing about its log.
        is_same_term && response.leader.as_ref() == Some(&self.config.id)
    }

    /// Stops leading, because of `term` and its leader, if known.
    pub(super) fn step_down(&mut self, now: Time, term: Term, leader: Option<NodeId>) {
        self.report(Event::SteppedDown { term, leader });
        self.await_leader(now);
    }

    /// Becomes a follower without a leader, and waits one election timeout for one.
    pub(super) fn await_leader(&mut self, now: Time) {
        self.forget_leader();

        let deadline = now + self.draw_election_timeout();
        self.become_follower(now, deadline);
    }

    /// Forgets the leader, and fails the reads that wait for its response.
    pub(super) fn forget_leader(&mut self) {
        self.leader = None;
        self.fail_forwarded_reads("no leader is known");
    }

    /// Becomes a follower until `deadline`.
    fn become_follower(&mut self, now: Time, deadline: Time) {
        let follower = RoleState::Follower {
            deadline,
            new_cluster: false,
            has_voted: false,
        };
        let former_role = mem::replace(&mut self.state, follower);

        if let RoleState::Leader(leader) = former_role {
            self.record_reign(now, leader.began);
            self.answer_waiting_requests(leader);
        }
    }

    /// Answers all clients and operators that still wait for this node, which does not lead any more.
    fn answer_waiting_requests(&mut self, leader: LeaderState) {
        self.fail_pending_writes(leader.pending_writes);
        self.fail_pending_reads(leader.reads);

        // The next leader may still commit a change of members that has begun.
        if let Some(request) = leader.membership_change.and_then(|change| change.request) {
            let reason = "the leadership was lost before the change was committed".to_owned();
            self.reply(request, Reply::Unknown { reason });
        }

        // A change that has not begun has no effect.
        if let Some(requested) = leader.requested_change {
            self.reply_not_leader(requested.request);
        }

        // A transfer is complete when this node has stopped leading (§3.10).
        if let Some(transfer) = leader.leadership_transfer {
            self.reply(transfer.request, Reply::Completed);
        }
    }

    /// Returns how long ago this node heard its leader. Zero if it leads itself, `None` if it knows no leader.
    pub(super) fn heard_ago(&self, now: Time) -> Option<Duration> {
        match &self.state {
            RoleState::Leader(_) => Some(Duration::ZERO),
            RoleState::NotStarted | RoleState::Follower { .. } | RoleState::Candidate(_) => {
                self.leader.as_ref().map(|_| now - self.last_contact)
            }
        }
    }

    /// Returns whether this node leads, or heard its leader within the election timeout.
    pub(crate) fn hears_leader(&self, now: Time) -> bool {
        let timeout = self.config.election_timeout;
        self.heard_ago(now).is_some_and(|ago| ago < timeout)
    }
}

// Terms and votes.
impl Node {
    /// Handles a message whose term is too far ahead to be believed ([`Limits::term_jump`](crate::base::types::Limits)).
    ///
    /// The sender may be honest and have been isolated for many terms, and its term never decreases. So this node
    /// moves towards that term by one jump for each message, until the two believe each other.
    ///
    /// The sender need not be a known member: the members may have changed while it was isolated (§4.1).
    pub(super) fn approach_term(&mut self, now: Time, message: &Message) {
        match message.body {
            // These do not count, because their terms bind no node.
            Body::Ping
            | Body::PreVote { .. }
            | Body::ChapterHeartbeat
            | Body::ChapterMap { .. } => {
                return;
            }
            // A candidate must not depose a leader that this node hears (§4.2.3).
            Body::RequestVote { .. } if self.hears_leader(now) => return,
            _ => {}
        }

        let term = message.header.term;
        if term > self.term && term < TERM_LIMIT {
            let jump = self.config.limits.term_jump.max(1);
            let reachable = self.term.saturating_add(jump);
            self.adopt_higher_term(now, term.min(reachable));
        }
    }

    /// Starts to follow `term`, whose leader is not known yet (§3.3).
    pub(super) fn adopt_higher_term(&mut self, now: Time, term: Term) {
        self.raise_term(term);

        match self.state {
            // A leader or a candidate of an earlier term becomes a follower at once.
            RoleState::Leader(_) => self.step_down(now, term, None),
            RoleState::Candidate(_) => self.await_leader(now),

            // The election timeout goes on: only a leader or a granted vote restarts it (§3.4).
            RoleState::Follower { .. } | RoleState::NotStarted => self.forget_leader(),
        }
    }

    /// Enters `term` if it is greater than the present one: a term never decreases (§3.3). The role stays.
    pub(super) fn raise_term(&mut self, term: Term) {
        if term <= self.term {
            return;
        }

        // A vote belongs to one term, so this node has not voted in the new one.
        self.term = term;
        self.vote = None;
        self.persist_hard_state();
    }

    /// Votes for `candidate` in the current term. The vote is on disk before the response leaves.
    pub(super) fn vote_for(&mut self, candidate: &NodeId) {
        if self.vote.as_ref() != Some(candidate) {
            self.vote = Some(candidate.clone());
            self.persist_hard_state();
        }
    }

    /// Writes term and vote to disk. Otherwise a restarted node could vote twice in a term, or follow a stale leader
    /// (§3.8).
    fn persist_hard_state(&mut self) {
        let hard_state = HardState {
            term: self.term,
            vote: self.vote.clone(),
        };
        self.persist(WalOp::HardState(hard_state));
    }
}

// The output, and what other modules read.
impl Node {
    /// Returns what this node says about itself in each message to `to`.
    #[inline]
    pub(super) fn header(&self, to: &NodeId, seq: u64) -> Header {
        Header {
            term: self.term,
            leader: self.leader.clone(),
            incarnation: self.incarnation,
            seq,
            data: Some(self.data()),
            cluster: self.cluster,
            expects_data: self.has_all_voters && self.members.is_voter(to),
        }
    }

    pub(super) fn persist(&mut self, record: WalOp) {
        self.out.persist.push(record);
    }

    pub(super) fn send(&mut self, to: NodeId, body: Body) {
        self.send_numbered(to, NO_SEQ, body);
    }

    pub(super) fn send_numbered(&mut self, to: NodeId, seq: u64, body: Body) {
        let header = self.header(&to, seq);
        self.out.messages.push((to, Message { header, body }));
    }

    pub(super) fn report(&mut self, event: Event) {
        match event {
            Event::Lost(loss) => self.out.lost.push(loss),
            event => {
                self.add_note(Note::Event);
                self.out.events.push(event);
            }
        }
    }

    pub(super) fn reply(&mut self, request: RequestId, reply: Reply) {
        self.out.replies.push((request, reply));
    }

    /// Returns whether this node follows `rule`. It follows all of them, unless a user has asked for `--without`.
    #[inline]
    pub(super) fn follows(&self, rule: Rule) -> bool {
        !self.config.raft_options.missing_rules.contains(rule)
    }

    /// Returns whether the nodes elect their leaders by all rules of Raft.
    #[inline]
    pub(super) fn is_whole_raft(&self) -> bool {
        self.config.mode.election == Election::Raft
            && self.config.raft_options.missing_rules.is_empty()
    }

    /// Returns whether every leader has all committed entries (Leader Completeness). Otherwise a leader's log can
    /// replace applied entries.
    #[inline]
    pub(super) fn has_complete_leaders(&self) -> bool {
        self.is_whole_raft() && self.config.mode.waits_for_commit()
    }

    pub fn store(&self) -> &Store {
        &self.store
    }

    pub fn log(&self) -> &Log {
        &self.log
    }

    /// Returns the configuration, in which learned ids have replaced addresses.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Returns the newest members in the log, committed or not.
    pub fn members(&self) -> &Members {
        &self.members
    }

    /// Returns the incarnation of a follower, and the last entry that is certainly on its disk, as far as this leader
    /// knows.
    #[inline]
    pub(crate) fn known_copy(&self, follower: &NodeId) -> Option<(Incarnation, Index)> {
        let RoleState::Leader(leader) = &self.state else {
            return None;
        };
        let progress = leader.followers.get(follower)?;
        Some((progress.incarnation?, progress.match_index))
    }
}
