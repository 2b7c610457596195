//! Rules that each node must keep: how it votes, commits and changes members (Ongaro's dissertation, §3.4, §3.6, §4.1,
//! §4.2.2 and §9.6), and limits on its memory, its messages and the time of its replies. Breaking such a rule seldom
//! has visible consequences, and sometimes only costs time. So each rule is checked directly.

use crate::base::types::{Election, EntryId, Index, NodeId, Replication, Time, index_of};
use crate::model::plan::{AdminOperation, FaultKind, NodeIndex};
use crate::replica::kv::Command;
use crate::replica::protocol::log::is_in;
use crate::replica::protocol::{Body, Entry, Input, Message, Node, Reply, WalOp};
use crate::sim::clients::Requester;
use crate::sim::queue::Nanos;
use crate::sim::reference_log::{EntryKey, node_id};
use crate::sim::rejoin_invariants::is_from_recovering;
use crate::sim::replica::PendingRequest;
use crate::sim::safety::{Invariant, check_copies, promised_copies};
use crate::sim::time_limits::MEMBER_CHANGE_LIMIT;
use crate::sim::world::{World, node_index_of};

/// The state of a node before it handled a request for its vote.
#[derive(Debug)]
pub(super) struct VoteCheck {
    /// The last entry in the candidate's log.
    last: Option<EntryId>,
    /// The last entry that the candidate must have.
    least: Option<EntryId>,
    election_deadline: Option<Time>,
    /// It hears a leader that does not hand over to the candidate, so it must refuse.
    is_led: bool,
    /// Its earlier vote in the requested term.
    vote: Option<NodeId>,
    candidate: NodeId,
}

impl VoteCheck {
    /// Remembers the state of `node` before `input`, if that requests a vote and votes depend on the log.
    #[inline]
    pub(super) fn of(node: &Node, now: Time, input: &Input) -> Option<VoteCheck> {
        let Input::Message { from, message } = input else {
            return None;
        };
        let (last, is_guarded) = match &message.body {
            Body::PreVote { last } => (last, true),
            Body::RequestVote { last, transfer } => {
                let is_guarded = node.config().raft_options.check_quorum && !transfer;
                (last, is_guarded)
            }
            _ => return None,
        };
        let by_log = node.config().mode.election == Election::Raft;
        by_log.then(|| VoteCheck {
            last: last.clone(),
            least: node.last_entry_that_binds(from, message.header.term),
            election_deadline: node.election_deadline(),
            is_led: is_guarded && node.is_led(now),
            vote: node
                .vote()
                .filter(|_| node.term() == message.header.term)
                .cloned(),
            candidate: from.clone(),
        })
    }

    /// Returns the rule that `node` broke with its response in `sent`, if any.
    pub(super) fn judge(
        &self,
        node: &Node,
        sent: &[(NodeId, Message)],
    ) -> Option<(&'static str, &'static str)> {
        let answer = sent.iter().find_map(|(_, message)| match &message.body {
            Body::VoteResponse { pre, granted, .. } => Some((*pre, *granted)),
            _ => None,
        });
        let (is_pre, is_granted) = answer?;
        let position = |id: Option<&EntryId>| id.map(|id| (id.term, id.index));
        if is_granted && position(self.last.as_ref()) < position(self.least.as_ref()) {
            return Some((
                "election restriction",
                "votes for a log that lacks what it has",
            ));
        }
        if is_granted && self.is_led {
            let what = "votes against a leader that it hears";
            return Some(("a leader that is heard must stay", what));
        }
        let gives = is_granted && !is_pre;
        if gives
            && self
                .vote
                .as_ref()
                .is_some_and(|vote| *vote != self.candidate)
        {
            return Some(("one vote a term", "votes twice in a term"));
        }
        let had_deadline = self.election_deadline.is_some() && node.election_deadline().is_some();
        if had_deadline && !gives && node.election_deadline() > self.election_deadline {
            let what = "resets its election timeout without giving a vote";
            return Some(("only leaders and votes reset the election timeout", what));
        }
        None
    }
}

/// Returns the rule that a leader broke with `sent`, if any: it must not send a follower entries that the follower has
/// confirmed. Where votes do not depend on the log, another leader may have truncated them since.
#[inline]
pub(super) fn judge_sends(
    node: &Node,
    sent: &[(NodeId, Message)],
) -> Option<(&'static str, &'static str)> {
    if !node.is_leader() || !node.config().mode.is_linearizable() {
        return None;
    }
    let is_confirmed = |(to, message): &(NodeId, Message)| {
        let Body::Append { entries, .. } = &message.body else {
            return false;
        };
        let (first, copy) = (entries.first(), node.known_copy(to));
        first.is_some_and(|first| copy.is_some_and(|(_, held)| first.id.index <= held))
    };
    let broken = sent.iter().any(is_confirmed);
    broken.then_some((
        "followers are sent what they lack",
        "sends a follower entries that it has confirmed",
    ))
}

impl World {
    /// Checks `matchIndex` after responses from the followers whose bits are set in `heard`: their disks must hold what
    /// the leader counts on (§3.5).
    pub(super) fn check_copies(&mut self, node_index: NodeIndex, heard: u16) {
        let node = self.replica(node_index).node.as_ref();
        let Some(node) = node.filter(|node| heard != 0 && node.is_leader()) else {
            return;
        };
        // In raft only a leader of a later term may truncate entries. In the other elections any leader may.
        let may_be_truncated = |follower: NodeIndex| {
            self.plan.mode.election != Election::Raft
                && self.checker.nodes[follower as usize].has_truncated
        };
        let lacks = |follower: &NodeIndex| {
            let replica = self.replica(*follower);
            let disk = &replica.disk;
            let running = replica.node.as_ref().map(|node| node.incarnation);
            let copy = node.known_copy(&replica.id);
            let copy = copy.filter(|(incarnation, _)| Some(*incarnation) == running);
            // A follower may discard a log that began differently from the committed one, once it learns of that.
            let began = node.log().history().first().map(|epoch| epoch.incarnation);
            let cluster = replica.node.as_ref().and_then(Node::cluster);
            if self.checker.is_linearizable && cluster.is_some() && cluster != began {
                return false;
            }
            copy.is_some_and(|(_, held)| {
                let is_there = match node.log().id_at(held) {
                    Some(id) if may_be_truncated(*follower) => self.has_held(*follower, &id),
                    Some(id) => disk.holds(&id),
                    None => may_be_truncated(*follower) || disk.synced().last_index() >= held,
                };
                !is_there && disk.synced().hard_state().term <= node.term()
            })
        };
        let mut followers = self
            .node_indices()
            .filter(|other| heard & (1 << other) != 0);
        if let Some(follower) = followers.find(lacks) {
            let what = format!(
                "{} counts on entries that the disk of {} does not hold",
                node_id(node_index),
                node_id(follower)
            );
            self.fail("a leader may count only what disks hold", what);
        }
    }

    /// Checks what a leader has committed: a majority of the voters holds it, and its last entry is of the leader's own
    /// term (§3.6.2).
    pub(super) fn check_commit(&mut self, node_index: NodeIndex, before: Index) {
        let Some(node) = &self.replica(node_index).node else {
            return;
        };
        let commit = node.commit_index();
        if !node.is_leader() || commit <= before || !self.plan.mode.waits_for_commit() {
            return;
        }
        let Some(entry) = node.log().id_at(commit) else {
            return;
        };
        if self.checker.is_linearizable && entry.term != node.term() {
            let what = format!(
                "{} leads term {} and commits {entry:?} by counting",
                node_id(node_index),
                node.term()
            );
            return self.fail(
                "a leader may commit by counting only entries of its own term",
                what,
            );
        }
        if !self.is_held(node_index, node, &entry) {
            let what = format!(
                "{} commits {entry:?}, which no majority holds",
                node_id(node_index)
            );
            self.fail("a majority must hold what is committed", what);
        }
    }

    /// Whether a majority of the voters holds an entry. Later configurations in the leader's log count as well, since
    /// they may have been in force when the leader counted.
    fn is_held(&self, leader: NodeIndex, node: &Node, entry: &EntryId) -> bool {
        let holds = |id: &&NodeId| {
            let Some(node_index) = node_index_of(id) else {
                return false;
            };
            // The leader may count its own entry while it writes it.
            node_index == leader || self.counts_as_copy(node_index, entry)
        };
        let log = node.log();
        let first = log.members_upto(entry.index);
        let first = first.unwrap_or(&node.config().members);
        let later = (entry.index + 1..=log.members_at()).filter_map(|at| log.entry(at));
        let later = later.filter_map(|entry| match &entry.command {
            Command::Members(members) => Some(members),
            _ => None,
        });
        std::iter::once(first)
            .chain(later)
            .any(|members| members.voters.iter().filter(holds).count() > members.voters.len() / 2)
    }

    /// Whether a leader may count a follower towards the majority for an entry.
    fn counts_as_copy(&self, follower: NodeIndex, entry: &EntryId) -> bool {
        let is_excluded =
            self.checker.is_linearizable && self.replica(follower).rejoin_check.must_recover;
        // The follower may have confirmed the entry before it lost its disk.
        let is_later = |(at, _): (Nanos, Index)| {
            Some(at) >= self.checker.reference_log.written_at(&EntryKey::of(entry))
        };
        (!is_excluded && self.has_held(follower, entry))
            || self.checker.nodes[follower as usize]
                .wiped
                .is_some_and(is_later)
    }

    /// Checks that as many disks hold an acknowledged write as the mode promises. Its request arrived at `since`.
    pub(super) fn check_acknowledged(
        &mut self,
        node_index: NodeIndex,
        entry: &EntryId,
        since: Nanos,
    ) {
        let Some(node) = &self.replica(node_index).node else {
            return;
        };
        let replication = self.plan.mode.replication;
        let written_at = self.checker.reference_log.written_at(&EntryKey::of(entry));
        // A retried write may have been acknowledged long ago, on disks that are lost now.
        let is_new = written_at.is_some_and(|at| at >= since);
        if !is_new && self.checker.has_lost_disks {
            return;
        }
        // With sync, all disks hold the entry at the same moment. In other modes where committed entries can be lost,
        // another leader may have truncated some copies since.
        let all_now = node.is_leader() && replication == Replication::Sync;
        let lately = self
            .now
            .saturating_sub(4000 * self.plan.scale.election_timeout);
        let holds = |node_index: &NodeIndex| {
            let holds = match all_now {
                true => {
                    let replica = self.replicas.get(*node_index as usize);
                    replica.is_some_and(|replica| replica.disk.holds(entry))
                }
                false => self.has_held(*node_index, entry),
            };
            // A disk may have been lost after it held the entry, and its leader may not know yet.
            let wiped = self
                .checker
                .nodes
                .get(*node_index as usize)
                .and_then(|record| record.wiped);
            let since = written_at.map_or(lately, |written| written.min(lately));
            holds || wiped.is_some_and(|(at, _)| at > since)
        };
        let voters = &node.members().voters;
        // The entry may have been committed just before a change of members, with the help of a removed one.
        let before = node.log().members_at().saturating_sub(1);
        let before = node.log().members_upto(before);
        let former = before.map_or(&node.config().members.voters, |before| &before.voters);
        let former = former.iter().filter(|id| !voters.contains(id));
        let held = voters.iter().chain(former).filter_map(node_index_of);
        let held = match replication {
            Replication::Async => usize::from(holds(&node_index)),
            Replication::Quorum | Replication::Sync => held.filter(holds).count(),
        };
        let needed = promised_copies(replication, voters.len());
        // The members before the last change may have committed it.
        let fewest = self.checker.fewest_voters;
        let needed = match self.checker.has_changed_members {
            true => needed.min(fewest / 2 + 1),
            false => needed,
        };
        let check = check_copies(entry, held, needed);
        if check.is_err() {
            return self.require(check);
        }
        let by_log = self.plan.mode.election == Election::Raft;
        if all_now && !by_log && is_new && !self.checker.has_lost_disks {
            self.check_confirmation(node_index, entry);
        }
    }

    /// Checks a change of members by a leader: no earlier change is open, and an entry of the leader's term is
    /// committed (§4.1, and Ongaro on raft-dev, 2015).
    pub(super) fn check_change(&mut self, node_index: NodeIndex, entry: &Entry) {
        let Some(node) = &self.replica(node_index).node else {
            return;
        };
        let commit = node.commit_index();
        let own = node.log().id_at(commit).map(|id| id.term);
        let shadow = &self.checker.nodes[node_index as usize].shadow;
        let mut open = (commit + 1..entry.id.index).filter_map(|at| shadow.at(at));
        let broken = if own != Some(node.term()) {
            Some("has committed nothing in its term")
        } else if open.any(|key| self.checker.reference_log.names_members(&key)) {
            Some("has an earlier change that is not committed")
        } else {
            None
        };
        if let Some(why) = broken {
            let what = format!(
                "{} changes members by {:?}, and {why}",
                node_id(node_index),
                entry.id
            );
            self.fail("members must change one at a time", what);
        }
    }

    /// Checks that the members in force are the last ones in the log, committed or not (§4.1).
    pub(super) fn check_members(&mut self, node_index: NodeIndex) {
        let Some(node) = &self.replica(node_index).node else {
            return;
        };
        let log = node.log();
        let named_last = log.members_upto(log.last_index());
        if named_last.is_some_and(|members| members != node.members()) {
            let what = format!(
                "{} uses members that its log does not name",
                node_id(node_index)
            );
            self.fail("the last members in the log must be in force", what);
        }
    }

    /// Checks that a new leader does not replace one that all nodes can hear (§4.2.3, §9.6). In lowest-id this is the
    /// chapter's rule that a node which comes back follows.
    pub(super) fn check_stability(&mut self, node_index: NodeIndex) {
        let mode = self.plan.mode;
        let guards = self.plan.raft_options;
        let is_promised = match mode.election {
            Election::LowestId => true,
            Election::Raft => guards.pre_vote && guards.check_quorum && !self.changes_members(),
            Election::Bully => false,
        };
        let span = self.settling_time();
        let Some(then) = self.now.checked_sub(span).filter(|_| is_promised) else {
            return;
        };
        if self.faulty_until > then || self.has_stragglers() {
            return;
        }
        let leads = |other: &NodeIndex| {
            let since = self.checker.nodes[*other as usize].leads_since;
            *other != node_index
                && self.replica(*other).is_healthy()
                && since.is_some_and(|since| since < then)
        };
        if let Some(leader) = self.node_indices().find(leads) {
            let what = format!(
                "{} begins to lead, and {} has been leading all along, unhindered",
                node_id(node_index),
                node_id(leader)
            );
            self.fail("a leader that is heard must stay", what);
        }
    }

    fn changes_members(&self) -> bool {
        let kinds = &self.plan.kinds;
        kinds.iter().any(|(kind, _)| *kind == FaultKind::Membership)
    }
}

/// On links with long delays and high bandwidth, a message may have this many times the usual size.
const WIDEST: usize = 8;

impl World {
    /// Checks how many requests wait for a reply: writes, reads at a leader, and reads at a follower.
    pub(super) fn check_waiting(&mut self, node_index: NodeIndex) {
        let replica = self.replica(node_index);
        let most = 3 * replica.config.limits.pending_requests.min(1 << 30) + 16;
        let waiting = replica.pending.len();
        if waiting > most {
            let what = format!(
                "{} lets {waiting} requests wait, above {most}",
                node_id(node_index)
            );
            self.fail("bounded memory", what);
        }
    }

    /// Checks that a leader limits the size of its uncommitted entries. A single entry may have any size.
    pub(super) fn check_uncommitted(&mut self, node_index: NodeIndex) {
        let Some(node) = self
            .replica(node_index)
            .node
            .as_ref()
            .filter(|node| node.is_leader())
        else {
            return;
        };
        let uncommitted = node.log().bytes_after(node.commit_index());
        let most = node.config().limits.uncommitted_bytes;
        let excess = uncommitted.saturating_sub(most + self.plan.scale.value_bytes + 1000);
        if self.plan.mode.waits_for_commit() && excess > 0 && self.has_committed_own(node_index) {
            let what = format!(
                "{uncommitted} bytes wait to be committed at {}, above {most}",
                node_id(node_index)
            );
            self.fail("bounded memory", what);
        }
    }

    /// Whether a leader has committed an entry of its own term. Then it has accepted all uncommitted entries itself.
    fn has_committed_own(&self, node_index: NodeIndex) -> bool {
        let node = self.replica(node_index).node.as_ref();
        node.is_some_and(|node| {
            let committed = node.log().id_at(node.commit_index());
            committed.is_some_and(|id| id.term == node.term())
        })
    }

    /// Checks that every request gets a reply in the end, if only that the outcome is unknown.
    pub(super) fn check_pending(&mut self, node_index: NodeIndex) {
        let scale = &self.plan.scale;
        let timeouts = 4000 * (scale.election_timeout + scale.write_timeout);
        let replica = self.replica(node_index);
        let is_free = replica.is_healthy() && replica.writing.is_none();
        let oldest = replica.pending.values().next().filter(|_| is_free);
        let Some(PendingRequest {
            requester, since, ..
        }) = oldest
        else {
            return;
        };
        if self.now - since > MEMBER_CHANGE_LIMIT + timeouts + self.disk_allowance() {
            let what = format!("{} never answers {requester:?}", node_id(node_index));
            self.fail("every request must be answered", what);
        }
    }

    /// Checks the reply to a request. In linearizable modes, the store behind the reply must include everything that
    /// was committed when the request came.
    pub(super) fn check_reply(
        &mut self,
        node_index: NodeIndex,
        pending: &PendingRequest,
        reply: &Reply,
    ) {
        if let Reply::Applied { version, .. } = reply {
            self.check_acknowledged(node_index, version, pending.since);
        }
        if let Requester::Operator {
            operation: AdminOperation::Remove,
            node_index: Some(removed),
        } = pending.requester
            && removed == node_index
            && *reply == Reply::Completed
        {
            self.check_removed(node_index);
        }
        if *reply == Reply::ReadReady {
            self.check_read(node_index, pending.since);
        }
        let tells = matches!(
            reply,
            Reply::ReadReady
                | Reply::Applied { .. }
                | Reply::PreconditionFailed { .. }
                | Reply::NoSuchKey
                | Reply::IdempotencyKeyReused
        );
        let node = self.replica(node_index).node.as_ref().filter(|_| tells);
        let applied = node.map_or(Index::MAX, Node::applied_index);
        if self.checker.is_linearizable && applied < pending.committed {
            let what = format!(
                "{} answers from a store with {applied} entries, though {} were committed when the request came",
                node_id(node_index),
                pending.committed
            );
            self.fail("answers must rest on what was committed", what);
        }
    }

    /// Checks a linearizable read that came at `since`: a majority of the voters has acknowledged the leader after that
    /// (§6.4).
    fn check_read(&mut self, node_index: NodeIndex, since: Nanos) {
        let Some(node) = &self.replica(node_index).node else {
            return;
        };
        let Some(now_leads) = node.leader().and_then(node_index_of) else {
            return;
        };
        let voters = &node.members().voters;
        let former = node
            .log()
            .members_upto(node.log().members_at().saturating_sub(1));
        let former = former.map_or(&node.config().members.voters, |former| &former.voters);
        let is_confirmed = |leader: NodeIndex| {
            let has_acknowledged = |other: &NodeIndex| {
                *other == leader || self.acknowledged_at[leader as usize][*other as usize] >= since
            };
            let count = |voters: &Vec<NodeId>| {
                let acknowledging = voters
                    .iter()
                    .filter_map(node_index_of)
                    .filter(has_acknowledged)
                    .count();
                acknowledging > voters.len() / 2
            };
            // The members may have changed since, and the leader knows that first.
            let present = self.replica(leader).node.as_ref();
            let present = present.map_or(voters, |node| &node.members().voters);
            [voters, former, present].into_iter().any(count)
        };
        // In one turn, a node may learn that a read is confirmed, and then that another node leads.
        let led_before = self
            .replica(node_index)
            .leader_before
            .as_ref()
            .and_then(node_index_of);
        if !is_confirmed(now_leads) && !led_before.is_some_and(is_confirmed) {
            let what = format!(
                "{} answers a read, and no majority has acknowledged {} as leader since it came",
                node_id(node_index),
                node_id(now_leads)
            );
            self.fail("a majority must confirm reads", what);
        }
    }

    /// Checks that all nodes acknowledge the leader once more after all disks hold an entry. With sync this is
    /// necessary, since the next leader need not hold what this one wrote.
    fn check_confirmation(&mut self, node_index: NodeIndex, entry: &EntryId) {
        let Some(complete_at) = self.checker.reference_log.complete_at(&EntryKey::of(entry)) else {
            return;
        };
        let is_late = |other: &NodeIndex| {
            *other != node_index
                && self.acknowledged_at[node_index as usize][*other as usize] < complete_at
        };
        if let Some(other) = self.node_indices().find(is_late) {
            let what = format!(
                "{entry:?} is acknowledged, and {} has not acknowledged {} as leader since all hold it",
                node_id(other),
                node_id(node_index)
            );
            self.fail(Invariant::Acknowledgement.name(), what);
        }
    }

    /// Remembers which leader `from` acknowledges. In raft, a recovering node confirms no leader.
    pub(super) fn record_acknowledgement(
        &mut self,
        from: NodeIndex,
        to: NodeIndex,
        message: &Message,
    ) {
        if let Body::HeartbeatAck { .. } | Body::AppendAck(_) | Body::SnapshotAck { .. } =
            message.body
            && message.header.leader.as_ref().and_then(node_index_of) == Some(to)
            && !(self.plan.mode.election == Election::Raft && is_from_recovering(&message.header))
        {
            self.acknowledged_at[to as usize][from as usize] = self.now;
        }
    }

    /// Checks that a voter which lost its disk has caught up before it votes again.
    pub(super) fn check_restored(&mut self, node_index: NodeIndex) {
        let wiped = self.checker.nodes[node_index as usize].wiped;
        let node = self.replica(node_index).node.as_ref();
        let last = node.map_or(Index::MAX, |node| node.log().last_index());
        if let Some((_, committed)) = wiped.filter(|(_, committed)| last < *committed) {
            let what = format!(
                "{} may vote again with {last} entries, though {committed} were committed before it lost its disk",
                node_id(node_index)
            );
            self.fail("a node must catch up before it votes again", what);
        }
    }

    /// Checks that a leader no longer leads after its own removal.
    fn check_removed(&mut self, node_index: NodeIndex) {
        if self
            .replica(node_index)
            .node
            .as_ref()
            .is_some_and(Node::is_leader)
        {
            let what = format!("{} is no member any more, and leads", node_id(node_index));
            self.fail("a removed leader must step down", what);
        }
    }

    /// Checks the size of a message. A single entry or item may have any size.
    pub(super) fn check_size(&mut self, from: NodeIndex, message: &Message) {
        let (count, bytes) = self.message_stats.count(message);
        if count > 1 && bytes > WIDEST * self.plan.scale.append_bytes {
            let what = format!(
                "{} sends {count} entries or items of {bytes} bytes at once",
                node_id(from)
            );
            self.fail("bounded messages", what);
        }
    }

    /// Remembers what a disk holds, in modes where committed entries can be lost.
    pub(super) fn record_written(&mut self, node_index: NodeIndex, records: &[WalOp]) {
        if self.checker.is_linearizable {
            return;
        }
        for record in records.iter().filter(|record| record.needs_sync()) {
            match record {
                WalOp::Append(entries) => {
                    let all = (self.plan.nodes, self.now);
                    for entry in entries {
                        let key = EntryKey::of(&entry.id);
                        self.checker
                            .reference_log
                            .record_holder(key, node_index, all);
                    }
                }
                WalOp::InstallSnapshot(snapshot) => {
                    let installed = (snapshot.history.clone(), index_of(snapshot.last.as_ref()));
                    self.checker.nodes[node_index as usize]
                        .installed
                        .push(installed);
                }
                _ => {}
            }
        }
    }

    /// Checks the term, the vote and the commit index on a disk after a write.
    pub(super) fn check_disk(&mut self, node_index: NodeIndex) {
        if let Some(what) = self.replica(node_index).disk.disagreement() {
            let what = format!("the disk of {} is wrong: {what}", node_id(node_index));
            self.fail("what was written must be readable", what);
        }
    }

    /// Whether a node's disk holds an entry. In modes where committed entries can be lost, it is enough that it once
    /// did.
    fn has_held(&self, node_index: NodeIndex, entry: &EntryId) -> bool {
        let replica = self.replicas.get(node_index as usize);
        if replica.is_some_and(|replica| replica.disk.holds(entry)) {
            return true;
        }
        if self.checker.is_linearizable {
            return false;
        }
        let record = self.checker.nodes.get(node_index as usize);
        let installed = record.into_iter().flat_map(|record| &record.installed);
        let mut snapshots = installed.filter(|(_, last)| *last >= entry.index);
        self.checker
            .reference_log
            .was_held_by(&EntryKey::of(entry), node_index)
            || snapshots.any(|(history, last)| is_in(history, *last, entry))
    }

    /// Checks that a new leader does not replace a running node whose id has priority.
    pub(super) fn check_rank(&mut self, node_index: NodeIndex) {
        let comes_first = |other: &NodeIndex| match self.plan.mode.election {
            Election::LowestId => *other < node_index,
            Election::Bully => *other > node_index,
            Election::Raft => false,
        };
        let span = self.settling_time();
        let Some(then) = self.now.checked_sub(span) else {
            return;
        };
        if self.faulty_until > then || self.has_stragglers() || self.checker.has_lost_disks {
            return;
        }
        // A node that has restarted, and the leaderless nodes that it meets, rank by their logs.
        if self
            .replicas
            .iter()
            .any(|replica| replica.started_at >= then)
        {
            return;
        }
        // They do so until they meet a leader, however long that takes. And in `bully`, a node that was replaced again
        // and again lets the others lead for a while.
        let defers = |other: &NodeIndex| {
            let replica = self.replica(*other);
            replica
                .node
                .as_ref()
                .is_some_and(|node| node.ranks_by_log || node.defers(replica.clock.time(then)))
        };
        let better = self
            .node_indices()
            .filter(|other| comes_first(other) && !defers(other))
            .find(|other| self.replica(*other).is_healthy());
        if let Some(better) = better {
            let what = format!(
                "{} begins to lead, though {} comes first and has been there all along",
                node_id(node_index),
                node_id(better)
            );
            self.fail("the right node must lead", what);
        }
    }

    /// Whether messages that are delayed by a long time may still arrive.
    fn has_stragglers(&self) -> bool {
        let late = 1000 * 10 * self.plan.scale.election_timeout;
        self.plan.scale.stragglers > 0 && self.now < self.plan.until * 1000 + late
    }
}

/// By how many bytes a node's log exceeds its limit, where values have up to `longest` bytes.
pub(super) fn excess_bytes(node: &Node, longest: usize) -> usize {
    let limit = node.config().limits.log_bytes;
    let live = limit.max(node.store().snapshot_bytes());
    // Unapplied entries must stay, and a follower that catches up may need more of the log for a while.
    let unapplied = node.log().bytes_after(node.applied_index());
    let most = 4 * live + 3 * limit + 3 * unapplied + 2 * longest + 2000;
    node.log().bytes().saturating_sub(most)
}
