//! Checks after the faults. Every kind of request must work, members can join and leave, and the cluster survives the
//! death of its leader and a power cut.

use std::sync::Arc;

use crate::base::rng::Rng;
use crate::base::types::{Election, Replication, Term};
use crate::base::value::{Key, Value};
use crate::check::history::{self, Completion, JsonText};
use crate::model::faults::target::Target;
use crate::model::faults::{Fault, LinkFault};
use crate::model::plan::history_check::FINAL_READER;
use crate::model::plan::{
    AdminOperation, ClientCall, MAX_NODES, Micros, NodeIndex, ReadConsistency,
};
use crate::replica::kv::{Condition, IdempotencyKey, Preconditions};
use crate::replica::protocol::{MemberChange, Reply, WriteOp};
use crate::sim::clients::{ClientOperation, RequestKind, Requester};
use crate::sim::node_invariants::{LONGEST_CHANGE, STABLE_AFTER};
use crate::sim::queue::Nanos;
use crate::sim::reference_log::node_id;
use crate::sim::replica::{NodeInput, NodeRequest};
use crate::sim::stats::MessageStats;
use crate::sim::stepper::ManualResponse;
use crate::sim::trace::{FOR_EVER, TraceEventKind};
use crate::sim::words;
use crate::sim::world::World;

/// An error says what does not work, in words that follow a subject.
pub(super) type LivenessCheck = Result<(), String>;

/// The key that these checks use.
pub(super) const KEY: u16 = 0;

/// Returns how many election timeouts a failover takes at most, if the dead leader had led for some time and nothing
/// else is wrong.
fn failover(election: Election) -> u64 {
    match election {
        Election::LowestId => 4,
        Election::Bully => 6,
        // Votes can be split several times in a row.
        Election::Raft => 20,
    }
}

/// Faults that these checks inject have numbers from here on.
const LOSSY: u32 = FOR_EVER - 1_000_000;

impl World {
    /// Checks that each kind of request works at these nodes, which can all reach each other.
    pub(super) fn serves(&mut self, node_indices: &[NodeIndex]) -> LivenessCheck {
        let put = ClientCall::Put {
            key: KEY,
            has_idempotency_key: false,
        };
        let swap = ClientCall::Swap {
            key: KEY,
            has_idempotency_key: false,
        };
        let repeatable = ClientCall::Put {
            key: KEY,
            has_idempotency_key: true,
        };
        let delete = ClientCall::Delete { key: KEY };
        for (what, calls) in [
            ("no delete is done", &[put, delete][..]),
            ("no compare-and-set is done", &[put, swap][..]),
            (
                "no write with an idempotency key is done",
                &[repeatable][..],
            ),
        ] {
            if !self.succeeds(calls) {
                return Err(what.to_owned());
            }
        }
        self.check_repeated_writes(node_indices)?;
        if self.plan.mode.is_linearizable() {
            for node_index in node_indices.iter().copied() {
                if !self.reads_at(node_index) {
                    return Err(format!(
                        "no linearizable read is answered at {}",
                        node_id(node_index)
                    ));
                }
            }
        }
        Ok(())
    }

    /// Checks preconditions and idempotency keys, also for writes that are retried late.
    fn check_repeated_writes(&mut self, node_indices: &[NodeIndex]) -> LivenessCheck {
        const ATTEMPTS: usize = 8;
        for _ in 0..ATTEMPTS {
            self.wait_for_leader(node_indices)?;
            let before = self.leader_of(node_indices);
            let tried = before.and_then(|(_, leader)| self.try_repeated_writes(leader));
            if self.violation.is_some() {
                return Ok(());
            }
            // Where a new leader need not know the writes of the old one, the result counts only if the leader stayed
            // the same.
            let is_same =
                self.leader_of(node_indices) == before || self.plan.mode.is_linearizable();
            match tried.filter(|tried| tried.is_ok() || is_same) {
                Some(tried) => return tried,
                // The next attempt uses another key.
                None => self.play_until(self.now + 1000 * self.plan.scale.election_timeout),
            }
        }
        Err(format!(
            "{ATTEMPTS} times in a row one of several writes is not answered"
        ))
    }

    /// Waits until one of these nodes leads. Until now, a leader that they cannot reach may have served all clients.
    fn wait_for_leader(&mut self, node_indices: &[NodeIndex]) -> LivenessCheck {
        let election = self.plan.mode.election;
        // After failed elections, nodes wait up to eight times as long.
        let most = 8 + failover(election);
        let end = match election {
            Election::Raft => self.now + self.bound(),
            Election::LowestId | Election::Bully => {
                self.now + 1000 * most * self.plan.scale.election_timeout + 20 * self.slowest()
            }
        };
        let are_led = self.play_until_holds(end, |world| world.leader_of(node_indices).is_some());
        match are_led || self.violation.is_some() {
            true => Ok(()),
            false => Err("none of them leads".to_owned()),
        }
    }

    /// Returns the highest term that one of these nodes leads, and that node.
    fn leader_of(&self, node_indices: &[NodeIndex]) -> Option<(Term, NodeIndex)> {
        let leads = |node_index: &NodeIndex| {
            let replica = self.replica(*node_index);
            let node = replica
                .node
                .as_ref()
                .filter(|node| replica.is_healthy() && node.is_leader())?;
            Some((node.term(), *node_index))
        };
        node_indices.iter().filter_map(leads).max()
    }

    /// Returns `None` if the outcome of a write is unknown.
    fn try_repeated_writes(&mut self, leader: NodeIndex) -> Option<LivenessCheck> {
        let number = self.manual_requests.len();
        let key = Key::new(&format!("tried-{number}"));
        let idempotency_key = |which: &str| IdempotencyKey::new(&format!("{which}-{number}"));
        let put = |value: &str| WriteOp::Put(Value::string(value));
        let first =
            self.write_at_leader((leader, &key), put("a"), None, idempotency_key("first"))?;
        let Reply::Applied { version: old, .. } = &first else {
            return Some(Err(format!("a put is answered by {first:?}")));
        };
        let same = self.write_at_leader((leader, &key), put("a"), None, None)?;
        let Reply::Applied { version, .. } = &same else {
            return Some(Err(format!("a put is answered by {same:?}")));
        };
        let is_last = Some(Condition::VersionIn(vec![version.clone()]));
        let swapped = self.write_at_leader((leader, &key), put("b"), is_last, None)?;
        if !matches!(swapped, Reply::Applied { .. }) {
            let what =
                format!("a write on the version {version:?} that was just answered: {swapped:?}");
            return Some(Err(what));
        }
        let repeated =
            self.write_at_leader((leader, &key), put("a"), None, idempotency_key("first"))?;
        if !matches!(&repeated, Reply::Applied { version, .. } if version == old) {
            return Some(Err(format!(
                "a repeated write is answered by {repeated:?}, not {first:?}"
            )));
        }
        let other =
            self.write_at_leader((leader, &key), put("c"), None, idempotency_key("first"))?;
        if other != Reply::IdempotencyKeyReused {
            let what =
                format!("another write with the same idempotency key is answered by {other:?}");
            return Some(Err(what));
        }
        let absent = || Some(Condition::Absent);
        let failed = self.write_at_leader(
            (leader, &key),
            put("d"),
            absent(),
            idempotency_key("second"),
        )?;
        let deleted = self.write_at_leader((leader, &key), WriteOp::Delete, None, None)?;
        let still_failed = self.write_at_leader(
            (leader, &key),
            put("d"),
            absent(),
            idempotency_key("second"),
        )?;
        let is_failed = |reply: &Reply| matches!(reply, Reply::PreconditionFailed { .. });
        let are_as_expected = is_failed(&failed)
            && matches!(deleted, Reply::Applied { .. })
            && is_failed(&still_failed);
        Some(match are_as_expected {
            true => Ok(()),
            false => Err(format!(
                "a write if the key is absent, its deletion, and the \
                same write: {failed:?}, {deleted:?}, {still_failed:?}"
            )),
        })
    }

    /// Writes at the leader, and retries while the leader is busy; `None`: the outcome is unknown.
    fn write_at_leader(
        &mut self,
        (leader, key): (NodeIndex, &Key),
        change: WriteOp,
        condition: Option<Condition>,
        idempotency_key: Option<IdempotencyKey>,
    ) -> Option<Reply> {
        let preconditions = Preconditions {
            condition,
            idempotency_key,
        };
        let has_terms =
            preconditions.condition.is_some() || preconditions.idempotency_key.is_some();
        let request = NodeRequest::Write {
            key: key.clone(),
            change,
            preconditions: has_terms.then(|| Arc::new(preconditions)),
        };
        let end = self.now + 1000 * self.round();
        loop {
            let number = self.send_manual_request(leader, KEY, RequestKind::Write(request.clone()));
            self.play_until_holds(end, |world| world.has_answer(number));
            match self.take_answer(number)? {
                ManualResponse::Reply(
                    reply @ (Reply::Applied { .. }
                    | Reply::PreconditionFailed { .. }
                    | Reply::IdempotencyKeyReused
                    | Reply::NoSuchKey),
                ) => return Some(reply),
                // The write had no effect: the writes of other clients fill the leader's queue.
                ManualResponse::Reply(Reply::Unavailable { .. }) if self.now < end => {
                    self.play_until((self.now + 125 * self.plan.scale.heartbeat).min(end));
                }
                _ => return None,
            }
        }
    }

    /// Whether linearizable reads at this node are answered in time, also when several wait at once.
    fn reads_at(&mut self, node_index: NodeIndex) -> bool {
        let scale = self.plan.scale;
        let end = self.now + self.bound();
        while self.now < end && self.violation.is_none() {
            if !self.replica(node_index).is_up() {
                return true;
            }
            let operation = self.begin_read(node_index);
            let mut numbers = Vec::new();
            for _ in 0..scale.limits.pending_requests.min(3) {
                numbers.push(self.send_manual_request(
                    node_index,
                    KEY,
                    RequestKind::ReadLinearizable,
                ));
                self.play_until(self.now + 700 * (scale.latency + scale.jitter));
            }
            let are_answered =
                |world: &World| numbers.iter().all(|number| world.has_answer(*number));
            let until = (self.now + 1000 * self.round()).min(end);
            self.play_until_holds(until, are_answered);
            let answers = numbers.iter().map(|number| self.take_answer(*number));
            let answers: Vec<Option<ManualResponse>> = answers.collect();
            if answers
                .iter()
                .all(|answer| matches!(answer, Some(ManualResponse::Found(_))))
                && let Some(Some(ManualResponse::Found(found))) = answers.into_iter().next()
            {
                let seen = self.history_value(found.as_ref().map(|(value, _)| value));
                self.end_read(operation, seen);
                return true;
            }
            self.play_until((self.now + 1000 * scale.heartbeat).min(end));
        }
        self.violation.is_some()
    }

    /// Adds a read to the operations. It belongs to the history only once it is answered.
    fn begin_read(&mut self, node_index: NodeIndex) -> usize {
        let invoked = self.clients.tick();
        self.clients.operations.push(ClientOperation {
            process: FINAL_READER + MAX_NODES + 1 + usize::from(node_index),
            key: KEY,
            call: history::Call::Read,
            reading: Some(ReadConsistency::Linearizable(node_index)),
            end: Completion::Unknown,
            had_no_effect: true,
            invoked,
            returned: None,
            invoked_at: self.now,
            returned_at: 0,
            entry: None,
            least_index: 0,
        });
        self.clients.operations.len() - 1
    }

    fn end_read(&mut self, operation: usize, seen: JsonText) {
        let (returned, now) = (self.clients.tick(), self.now);
        let op = &mut self.clients.operations[operation];
        (op.end, op.had_no_effect) = (Completion::Ok(Some(seen)), false);
        (op.returned, op.returned_at) = (Some(returned), now);
    }

    /// The longest time of a message and its response without faults, disk writes included, in microseconds.
    fn round_trip(&self) -> Micros {
        let scale = &self.plan.scale;
        2 * (scale.latency + scale.jitter) + 2 * (scale.disk + scale.disk_jitter)
    }

    /// The pause between two writes of a client under load. A follower that gets one entry in each round trip can keep
    /// up.
    fn writing_pause(&self) -> Micros {
        (self.plan.scale.heartbeat / 8)
            .max(4 * (self.round_trip() + self.plan.scale.append_pause))
            .max(1_000)
    }

    /// Lets clients write without a break until `holds` returns true, but not beyond `end`. Returns whether it holds.
    pub(super) fn writes_until(&mut self, end: Nanos, holds: impl Fn(&World) -> bool) -> bool {
        let pause = 1000 * self.writing_pause();
        let clients = self.clients.last().min(3);
        let mut written = 0;
        while self.now < end && self.violation.is_none() {
            for client in 0..clients {
                if self.clients.is_free(client) {
                    written += 1;
                    let key = (written % self.plan.scale.keys) as u16;
                    self.invoke(
                        client,
                        ClientCall::Put {
                            key,
                            has_idempotency_key: false,
                        },
                    );
                }
            }
            self.play_until((self.now + pause).min(end));
            if holds(self) {
                return true;
            }
        }
        self.violation.is_some()
    }

    /// Sends writes to the leader at short intervals, without waiting for earlier ones, until `holds` returns true, but
    /// not beyond `end`. Returns whether it holds. Some entries are always on their way, so a follower hardly ever has
    /// the whole log. But two appends can be in flight, so it can keep up even if each append carries one entry.
    fn holds_under_steady_load(&mut self, end: Nanos, holds: impl Fn(&World) -> bool) -> bool {
        let pause = 1000 * (self.round_trip() * 3 / 4).max(500);
        while self.now < end && self.violation.is_none() {
            if let Some(leader) = self.leader() {
                self.send_load(leader);
            }
            self.play_until((self.now + pause).min(end));
            if holds(self) {
                return true;
            }
        }
        self.violation.is_some()
    }

    /// Sends a write that belongs to no client, and does not wait for its reply.
    pub(super) fn send_load(&mut self, leader: NodeIndex) {
        let request = NodeRequest::Write {
            key: Key::new("load"),
            change: WriteOp::Put(Value::string("a")),
            preconditions: None,
        };
        self.send_manual_request(leader, KEY, RequestKind::Write(request));
    }

    /// Checks that followers catch up while clients write: in the end they lack only entries that are on their way.
    pub(super) fn catches_up_under_load(&mut self) -> LivenessCheck {
        let end = self.now + self.convergence();
        let under_way = 2 * self.round_trip() + self.plan.scale.append_pause;
        let lag = 8 + 3 * under_way / self.writing_pause();
        let has_caught_up = |world: &World| {
            let Some(leader_node) = world.leader_node() else {
                return false;
            };
            let leader = &leader_node.config().id;
            let last = leader_node.log().last_index();
            let mut nodes = world.live_members(leader_node);
            nodes.all(|(_, node)| {
                node.leader() == Some(leader) && node.log().last_index() + lag >= last
            })
        };
        match self.writes_until(end, has_caught_up) {
            true => Ok(()),
            false => Err("a follower does not catch up while clients write".to_owned()),
        }
    }

    /// Runs all other checks, some of them only in some runs. All nodes must agree before and after each.
    pub(super) fn try_everything(&mut self, rng: &mut Rng) -> LivenessCheck {
        let members = self
            .node_indices()
            .filter(|node_index| self.is_member(*node_index));
        let members: Vec<NodeIndex> = members.collect();
        if !self.plan.raft_options.pre_vote {
            // Without pre-votes, an outsider raises its term again and again, and may depose a leader (§4.2.3).
            for outsider in self.outsiders() {
                self.retire(Some(outsider));
            }
        }
        self.serves(&members)?;
        self.writes_and_converges()?;
        self.highest_id_leads()?;
        self.sends_few_messages(rng)?;
        self.answers_at_once()?;
        let is_raft = self.plan.mode.is_linearizable();
        if rng.chance(500) {
            self.pause_causes_no_election(rng)?;
        }
        if is_raft && rng.chance(500) {
            self.transfers_leadership(rng)?;
        }
        if is_raft && rng.chance(500) {
            self.changes_its_members(rng)?;
        }
        if rng.chance(500) {
            self.survives_its_leader(rng)?;
        }
        if rng.chance(500) {
            self.survives_a_power_cut()?;
        }
        if rng.chance(300) {
            self.replaces_a_disk(rng)?;
        }
        if self.plan.mode.election == Election::Raft && rng.chance(200) {
            self.recovering_node_makes_no_majority(rng)?;
        }
        if rng.chance(300) {
            self.fills_an_unmarked_disk(rng)?;
        }
        // This one is rare, because it takes a virtual minute.
        if is_raft && rng.chance(50) {
            self.change_of_members_times_out()?;
        }
        Ok(())
    }

    /// Returns the running nodes that are no members, such as those that missed their removal.
    pub(super) fn outsiders(&self) -> Vec<NodeIndex> {
        let is_outsider = |node_index: &NodeIndex| {
            self.replica(*node_index).is_up() && !self.is_member(*node_index)
        };
        self.node_indices().filter(is_outsider).collect()
    }

    /// Checks that a write succeeds and that all nodes agree afterwards.
    pub(super) fn writes_and_converges(&mut self) -> LivenessCheck {
        if !self.becomes_available() {
            return Err("no write is done".to_owned());
        }
        match self.converges() {
            true => Ok(()),
            false => Err(self.why_not_converged()),
        }
    }

    /// Checks the number of messages: heartbeats, and each entry about once, or a few times where messages are lost.
    fn sends_few_messages(&mut self, rng: &mut Rng) -> LivenessCheck {
        const WRITES: u64 = 10;
        let Some(leader_node) = self.leader_node() else {
            return Ok(());
        };
        let followers = leader_node.members().iter().count() as u64 - 1;
        // A removed node that missed its removal asks all others for their votes, at most every three heartbeats.
        let nodes = self.node_indices().count() as u64;
        let removed = self.outsiders().len() as u64;
        let followers = followers + removed * nodes.div_ceil(3);
        let (before, since) = (self.message_stats, self.now);
        self.play_until(self.now + 20 * 1000 * self.plan.scale.heartbeat);
        self.judge_traffic(before, since, (followers, 0, 1))?;
        for is_lossy in [false, true] {
            if is_lossy && !rng.chance(500) {
                continue;
            }
            if is_lossy {
                self.lose_some(rng);
            }
            let (before, since) = (self.message_stats, self.now);
            let op = self.clients.operations.len();
            for _ in 0..WRITES {
                let key = KEY;
                if !self.succeeds(&[ClientCall::Put {
                    key,
                    has_idempotency_key: false,
                }]) {
                    return Err("no write is done".to_owned());
                }
            }
            let writes = (self.clients.operations.len() - op) as u64;
            let often = if is_lossy { 4 } else { 1 };
            self.judge_traffic(before, since, (followers, writes, often))?;
            if is_lossy {
                self.end_faults();
                self.writes_and_converges()?;
            }
        }
        Ok(())
    }

    /// Drops one message in twenty from now on.
    fn lose_some(&mut self, rng: &mut Rng) {
        let some = LinkFault {
            loss: 50,
            ..LinkFault::default()
        };
        let fault = Fault::links(vec![Target::All], vec![Target::All], some, true);
        let _ = self.inject(LOSSY + rng.below(1000) as u32, &fault, 0);
    }

    /// `often`: how many times each entry may be sent.
    fn judge_traffic(
        &self,
        before: MessageStats,
        since: Nanos,
        (followers, writes, often): (u64, u64, u64),
    ) -> LivenessCheck {
        let sent = self.message_stats.since(before);
        let beats = (self.now - since) / (1000 * self.plan.scale.heartbeat) + 2;
        let messages = followers * (3 * beats + 10 * writes);
        let entries = often * followers * (writes + 2);
        if sent.messages > messages {
            let what = format!(
                "{} messages are sent in {beats} heartbeats and {writes} writes, not {messages}",
                sent.messages
            );
            return Err(what);
        }
        if sent.snapshots > 2 * often {
            let what = format!(
                "{} snapshots are sent for {writes} writes to followers that lack nothing",
                sent.snapshots
            );
            return Err(what);
        }
        if sent.entries > entries {
            let what = format!(
                "{} entries are sent to {followers} followers for {writes} writes, not {entries}",
                sent.entries
            );
            return Err(what);
        }
        Ok(())
    }

    /// Checks that an answer takes only as many round trips as it needs, and does not wait for a heartbeat.
    fn answers_at_once(&mut self) -> LivenessCheck {
        const TIMES: u64 = 6;
        let Some(leader) = self.leader() else {
            return Ok(());
        };
        let scale = self.plan.scale;
        let read = ClientCall::Read {
            key: KEY,
            consistency: ReadConsistency::Linearizable(leader),
        };
        let put = ClientCall::Put {
            key: KEY,
            has_idempotency_key: false,
        };
        let round_trip = self.round_trip();
        let trips = match self.plan.mode.replication {
            Replication::Async => 1,
            Replication::Quorum => 2,
            Replication::Sync => 3,
        };
        for (what, call, trips) in [("write", put, trips), ("read", read, 2)] {
            if what == "read" && !self.plan.mode.is_linearizable() {
                continue;
            }
            let mut took = 0;
            for _ in 0..TIMES {
                let (client, number) = (self.clients.last(), self.clients.operations.len());
                self.invoke(client, call);
                let end = self.now + 1000 * self.round();
                self.play_until_holds(end, |world| world.clients.is_done(client, number));
                // The client still waits for an earlier answer, and has skipped the operation.
                let Some(op) = self.clients.operations.get(number) else {
                    return Ok(());
                };
                took += op.returned_at.saturating_sub(op.invoked_at) / 1000;
            }
            let most = TIMES * ((trips + 1) * round_trip + 500) + scale.heartbeat / 2;
            if took > most && self.violation.is_none() {
                let what = format!(
                    "{TIMES} {what}s take {took} µs, not {most}: {round_trip} a round trip"
                );
                return Err(what);
            }
        }
        Ok(())
    }

    /// Whether the node is healthy and the leader counts it among the members.
    fn is_follower(&self, node_index: NodeIndex) -> bool {
        self.replica(node_index).is_healthy() && self.is_member(node_index)
    }

    /// Returns the leader, its term, and its healthy followers. Returns `None` if the cluster cannot miss one of them.
    pub(super) fn leader_and_followers(&self) -> Option<(NodeIndex, Term, Vec<NodeIndex>)> {
        let (leader, node) = (self.leader()?, self.leader_node()?);
        let followers = self
            .node_indices()
            .filter(|node_index| *node_index != leader && self.is_follower(*node_index));
        let followers: Vec<NodeIndex> = followers.collect();
        let can_miss_one = node.members().voters.len() >= 3 && !followers.is_empty();
        can_miss_one.then(|| (leader, node.term(), followers))
    }

    /// Checks that paused nodes start no election when they continue: one follower, or all nodes, as when a laptop
    /// sleeps.
    fn pause_causes_no_election(&mut self, rng: &mut Rng) -> LivenessCheck {
        let Some((leader, term, others)) = self.leader_and_followers() else {
            return Ok(());
        };
        let paused = match rng.chance(500) {
            true => vec![others[rng.below(others.len() as u64) as usize]],
            false => std::iter::once(leader).chain(others).collect(),
        };
        let timeout = 1000 * self.plan.scale.election_timeout;
        let elections = self.members_elections();
        self.faulty_until = Nanos::MAX;
        for node_index in paused.iter().copied() {
            self.replica_mut(node_index).is_paused = true;
            self.trace(node_index, || TraceEventKind::Paused);
        }
        // A node whose timeout ends just when it continues cannot know that it was paused, and starts an election. So
        // the pause ends well after all timeouts, which grow with each failed election.
        let deadlines = paused
            .iter()
            .filter_map(|node_index| self.deadline(*node_index));
        let latest = deadlines.max().unwrap_or(self.now);
        self.play_until((self.now + 4 * timeout).max(latest + timeout));
        for node_index in paused.iter().copied() {
            self.resume(node_index);
        }
        self.play_until(self.now + 2 * timeout);
        self.faulty_until = self.now;
        let stays = self
            .leader_node()
            .is_some_and(|leader_node| leader_node.term() == term);
        let started = self.members_elections().saturating_sub(elections);
        if (!stays || started > 0) && self.violation.is_none() {
            let count = paused.len();
            return Err(format!(
                "{count} nodes were paused, and {started} elections follow"
            ));
        }
        self.writes_and_converges()
    }

    /// How many elections the members have started. A removed node that missed its removal keeps starting elections,
    /// but no member votes for it (§4.2.3).
    fn members_elections(&self) -> u64 {
        let members = self
            .node_indices()
            .filter(|node_index| self.is_member(*node_index));
        members
            .map(|node_index| self.checker.nodes[node_index as usize].elections)
            .sum()
    }

    /// Checks that in bully the highest id leads in the end.
    fn highest_id_leads(&mut self) -> LivenessCheck {
        if self.plan.mode.election != Election::Bully {
            return Ok(());
        }
        let end = self.now + self.convergence();
        let highest = self.node_indices().last();
        match self.play_until_holds(end, |world| world.leader() == highest) {
            true => self.writes_and_converges(),
            false if self.violation.is_some() => Ok(()),
            false => Err("the highest id does not lead".to_owned()),
        }
    }

    /// Checks that the leader hands over to the node that an operator names.
    fn transfers_leadership(&mut self, rng: &mut Rng) -> LivenessCheck {
        let Some(leader_node) = self.leader_node() else {
            return Ok(());
        };
        let voters = leader_node.members().voters.clone();
        let leader = self.leader();
        let others = self.node_indices().filter(|node_index| {
            Some(*node_index) != leader && voters.contains(&self.ids[*node_index as usize])
        });
        let others: Vec<NodeIndex> = others.collect();
        if others.is_empty() {
            return Ok(());
        }
        let to = others[rng.below(others.len() as u64) as usize];
        for _ in 0..4 {
            self.operate(AdminOperation::Transfer, Some(to));
            let end = self.now + 4 * 1000 * self.plan.scale.election_timeout;
            if self.play_until_holds(end, |world| world.leader() == Some(to)) {
                return self.writes_and_converges();
            }
        }
        match self.violation.is_some() {
            true => Ok(()),
            false => Err(format!(
                "the leadership is not handed over to {}",
                node_id(to)
            )),
        }
    }

    /// Adds a member and removes another one.
    fn changes_its_members(&mut self, rng: &mut Rng) -> LivenessCheck {
        if self.replicas.len() == MAX_NODES {
            return Ok(());
        }
        let new = self.replicas.len() as NodeIndex;
        self.operate(AdminOperation::Add, None);
        let end = self.now + self.bound();
        let is_member = |world: &World| world.is_voter(new);
        // This must also work under load, and an idle cluster must accept the next change, too.
        let (is_loaded, is_idle) = (rng.chance(500), rng.chance(500));
        let joins = match is_loaded {
            true => self.holds_under_steady_load(end, is_member),
            false => self.play_until_holds(end, is_member),
        };
        if !joins && self.violation.is_none() {
            return Err(format!(
                "{} joins and does not become a voter",
                node_id(new)
            ));
        }
        if !is_idle {
            self.writes_and_converges()?;
        }
        let voters = self
            .node_indices()
            .filter(|node_index| self.is_voter(*node_index));
        let voters: Vec<NodeIndex> = voters.collect();
        if voters.is_empty() {
            return self.writes_and_converges();
        }
        self.removes(voters[rng.below(voters.len() as u64) as usize])
    }

    /// Adds a node that dies at once. The leader must give up in time, keep the node a learner, say so, and accept the
    /// next change.
    fn change_of_members_times_out(&mut self) -> LivenessCheck {
        let all: Vec<NodeIndex> = self.node_indices().collect();
        let (new, leader) = (all.len() as NodeIndex, self.leader_of(&all));
        if all.len() == MAX_NODES || leader.is_none() {
            return Ok(());
        }
        self.operator_reply = None;
        self.operate(AdminOperation::Add, None);
        self.kill(new, false);
        let end = self.now + LONGEST_CHANGE + 1000 * self.round();
        self.play_until_holds(end, |world| world.operator_reply.is_some());
        let is_right = match &self.operator_reply {
            Some(Reply::TimedOut { .. }) => !self.is_voter(new),
            Some(Reply::Rejected { .. }) => !self.is_member(new),
            Some(Reply::Unknown { .. } | Reply::NotLeader { .. }) => self.leader_of(&all) != leader,
            _ => false,
        };
        if !is_right {
            let reply = self
                .operator_reply
                .as_ref()
                .map_or("none".to_owned(), words::answer);
            return Err(format!(
                "{} dies while it joins, and the operator's answer is wrong: {reply}",
                node_id(new)
            ));
        }
        self.writes_and_converges()?;
        self.removes(new)
    }

    fn removes(&mut self, removed: NodeIndex) -> LivenessCheck {
        let end = self.now + self.bound();
        while self.now < end && !self.is_removed(removed) && self.violation.is_none() {
            if let Some(leader) = self.leader() {
                let operation = AdminOperation::Remove;
                self.trace(leader, || TraceEventKind::Operated {
                    operation,
                    target: Some(removed),
                });
                let requester = Requester::Operator {
                    operation,
                    node_index: Some(removed),
                };
                let change = MemberChange::Remove(self.ids[removed as usize].clone());
                self.deliver_input(
                    leader,
                    NodeInput::Request(requester, NodeRequest::ChangeMembership(change)),
                );
            }
            let until = (self.now + 1000 * self.round()).min(end);
            self.play_until_holds(until, |world| world.is_removed(removed));
        }
        if !self.is_removed(removed) && self.violation.is_none() {
            return Err(format!("{} cannot be removed", node_id(removed)));
        }
        self.retire(Some(removed));
        self.writes_and_converges()
    }

    /// Whether a committed change has made the node a voter.
    pub(super) fn is_voter(&self, node_index: NodeIndex) -> bool {
        self.leader_node().is_some_and(|leader_node| {
            leader_node
                .members()
                .is_voter(&self.ids[node_index as usize])
                && leader_node.log().members_at() <= leader_node.commit_index()
        })
    }

    /// Whether a committed change has removed the node.
    fn is_removed(&self, node_index: NodeIndex) -> bool {
        self.replica(node_index).is_removed
            || self.leader_node().is_some_and(|leader_node| {
                !leader_node
                    .members()
                    .contains(&self.ids[node_index as usize])
                    && leader_node.log().members_at() <= leader_node.commit_index()
            })
    }

    /// Kills the leader, perhaps with other nodes, and checks that another node takes over soon.
    fn survives_its_leader(&mut self, rng: &mut Rng) -> LivenessCheck {
        let timeout = 1000 * self.plan.scale.election_timeout;
        // Timeouts grow with failed elections. They shrink again once a leader has led for some time.
        self.play_until(self.now + STABLE_AFTER * timeout);
        let Some(leader) = self.leader() else {
            return Ok(());
        };
        let leader_node = self.leader_node().map(|leader_node| leader_node.members());
        let voters = leader_node.map_or(0, |members| members.voters.len());
        let mode = self.plan.mode;
        let fewest = if mode.elects_by_vote() || mode.waits_for_commit() {
            3
        } else {
            2
        };
        if voters < fewest {
            return Ok(());
        }
        // How many nodes can die at the same time.
        let spare = if fewest == 3 {
            (voters - 1) / 2
        } else {
            voters - 1
        };
        let mut others: Vec<NodeIndex> = self
            .node_indices()
            .filter(|node_index| *node_index != leader)
            .collect();
        others.retain(|node_index| self.replica(*node_index).is_up());
        rng.shuffle(&mut others);
        others.truncate(rng.below(spare as u64) as usize);
        for node_index in std::iter::once(leader).chain(others.iter().copied()) {
            self.kill(node_index, true);
        }
        let most = failover(mode.election);
        let span = most * timeout + 20 * self.slowest();
        let has_leader = |world: &World| world.leader().is_some();
        let highest_term = |world: &World| {
            let nodes = world.replicas.iter().flat_map(|replica| &replica.node);
            nodes.map(|node| node.term()).max().unwrap_or(0)
        };
        let term = highest_term(self);
        let mut is_led = self.play_until_holds(self.now + span, has_leader);
        // Random timeouts make split votes rare, but on slow links one run in thousands has several in a row.
        if !is_led && mode.election == Election::Raft && highest_term(self) >= term + 3 {
            is_led = self.play_until_holds(self.now + 2 * span, has_leader);
        }
        if !is_led && self.violation.is_none() {
            let what = format!(
                "{} dies, and no node leads for {most} election timeouts",
                node_id(leader)
            );
            return Err(what);
        }
        let needs_all = self.plan.mode.replication == Replication::Sync;
        if !needs_all && !self.becomes_available() {
            return Err(format!("{} dies, and no write is done", node_id(leader)));
        }
        for node_index in std::iter::once(leader).chain(others) {
            self.start(node_index, false);
        }
        self.writes_and_converges()
    }

    /// Cuts the power of all nodes at once. They must recover from their disks.
    fn survives_a_power_cut(&mut self) -> LivenessCheck {
        let node_indices: Vec<NodeIndex> = self
            .node_indices()
            .filter(|node_index| self.replica(*node_index).is_up())
            .collect();
        for node_index in &node_indices {
            self.kill(*node_index, true);
        }
        for node_index in &node_indices {
            self.start(*node_index, true);
        }
        self.writes_and_converges()
    }
}
