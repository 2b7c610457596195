//! The way of a write: from a client's request through the log into the store, and back to the client.
//!
//! 1. [`Node::write`]: the leader appends the write to its log. At the end of the batch, [`Node::send_missing`] sends
//!    it to the followers.
//! 2. [`Node::advance_commit`]: the write is *committed* once a majority of the voters has it on disk.
//! 3. [`Node::apply_upto`]: each node applies committed entries to its store, in order.
//! 4. [`Node::acknowledge_writes`]: the leader responds to the client.
//!
//! With `async` the leader does not wait for copies: each node applies an entry as soon as it is in its log. With
//! `sync` the leader responds only once every voter has the entry.
//!
//! # Commitment (§3.6.2)
//!
//! Copies on a majority do not commit the entries of an earlier leader: another leader could still overwrite
//! them (figure 8 of the Raft paper). They are committed together with the first entry of the leader's own term. So a
//! leader starts its term with an entry that does nothing.
//!
//! # Unknown outcomes
//!
//! A write in the log that is not acknowledged may still take effect. The client learns that its outcome is unknown
//! after [`Config::write_timeout`](crate::base::types::Config), or as soon as the leader steps down. A write that was
//! refused is in no log and never takes effect.
//!
//! # Compaction (§5.1)
//!
//! Each node keeps a window of recent entries for followers that lag, and replaces older ones by a snapshot of its
//! store.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::base::mutants::{Mutant, is_active};
use crate::base::types::{Election, EntryId, Index, NodeId, Replication, Time, index_of};
use crate::base::value::Key;
use crate::replica::kv::{Applied, Command, Outcome, Preconditions};
use crate::replica::protocol::api::{Reply, RequestId, WriteOp};
use crate::replica::protocol::durable_state::{Snapshot, WalOp};
use crate::replica::protocol::log::{Entry, Log};
use crate::replica::protocol::node::{Node, RoleState};
use crate::replica::protocol::progress::{Progress, ReplicationState};

/// A write in the leader's log whose client waits.
#[derive(Debug, Clone)]
pub(crate) struct PendingWrite {
    pub(crate) index: Index,
    pub(crate) request: RequestId,
    /// When the leader replies that the outcome is unknown.
    pub(crate) deadline: Time,
    /// The result, once the entry is applied.
    pub(crate) applied: Option<Applied>,
}

impl Node {
    pub(super) fn write(
        &mut self,
        now: Time,
        request: RequestId,
        key: Key,
        change: WriteOp,
        preconditions: Option<Arc<Preconditions>>,
    ) {
        let RoleState::Leader(leader) = &self.state else {
            return self.reply_not_leader(request);
        };
        if let Some(to) = leader.transfer_target() {
            let (role, leader) = (self.role(), Some(to.clone()));
            return self.reply(request, Reply::NotLeader { role, leader });
        }
        if leader.pending_writes.len() >= self.config.limits.pending_requests {
            let reason = "too many writes wait for their acknowledgements already".to_owned();
            return self.reply(request, Reply::Unavailable { reason });
        }
        let command = match change {
            WriteOp::Put(value) => Command::Put {
                key,
                value,
                preconditions,
            },
            WriteOp::Delete => Command::Delete { key, preconditions },
            WriteOp::Invalid => return self.reply(request, Reply::InvalidValue),
        };
        // With `async` the store reflects the whole log. So a write that changes nothing needs no entry.
        if (!self.config.mode.waits_for_commit() || is_active(Mutant::ObservedBeforeCommit))
            && let Some(reply) = self.answer_without_entry(&command)
        {
            return self.reply(request, reply);
        }
        if let Some(reason) = self.overload_reason(&command) {
            return self.reply(request, Reply::Unavailable { reason });
        }
        self.append_for(now, request, command);
        self.acknowledge_writes();
        self.schedule_appends(now);
    }

    /// Returns why `command` must wait outside the log, if too many bytes are uncommitted already. Without a majority,
    /// nothing else limits them. A single entry may have any size.
    fn overload_reason(&self, command: &Command) -> Option<String> {
        let uncommitted = self.log.bytes_after(self.commit);
        let limit = self.config.limits.uncommitted_bytes;
        let is_too_much = uncommitted > 0 && uncommitted.saturating_add(command.size()) > limit;
        (self.config.mode.waits_for_commit() && is_too_much).then(|| {
            format!(
                "writes of {uncommitted} bytes wait for a majority of the nodes already (at most {limit}): see which nodes are down"
            )
        })
    }

    /// Returns the reply to `command` if it changes nothing: its precondition fails, or the key to delete does not
    /// exist.
    fn answer_without_entry(&self, command: &Command) -> Option<Reply> {
        let (Command::Put {
            key, preconditions, ..
        }
        | Command::Delete { key, preconditions }) = command
        else {
            return None;
        };
        if preconditions.is_none() && matches!(command, Command::Put { .. }) {
            return None;
        }
        // A write with an idempotency key needs an entry even if it changes nothing: a retry must get the same answer.
        if preconditions
            .as_ref()
            .is_some_and(|preconditions| preconditions.idempotency_key.is_some())
        {
            return None;
        }
        let version = self.store.find(key).map(|slot| &*slot.version);
        let condition = preconditions
            .as_ref()
            .and_then(|preconditions| preconditions.condition.as_ref());
        match condition {
            Some(condition) if !condition.holds(version) => Some(Reply::PreconditionFailed {
                version: version.cloned(),
            }),
            _ if matches!(command, Command::Delete { .. }) && version.is_none() => {
                Some(Reply::NoSuchKey)
            }
            _ => None,
        }
    }

    fn append_for(&mut self, now: Time, request: RequestId, command: Command) {
        let id = self.next_id();
        if let RoleState::Leader(leader) = &mut self.state {
            leader.pending_writes.push_back(PendingWrite {
                index: id.index,
                request,
                deadline: now + self.config.write_timeout,
                applied: None,
            });
        }
        self.append_to_log(vec![Entry { id, command }]);
        self.advance_commit();
    }

    /// Returns the identity of the next entry that this node writes as leader.
    pub(super) fn next_id(&self) -> EntryId {
        EntryId {
            index: self.log.last_index() + 1,
            term: self.term,
            leader: self.config.id.clone(),
            incarnation: self.incarnation,
        }
    }

    /// Appends entries to the log, in memory and on disk. They replace the log from the first one's index on.
    pub(super) fn append_to_log(&mut self, entries: Vec<Entry>) {
        let Some(first) = entries.first() else {
            return;
        };
        let truncates = first.id.index <= self.log.last_index();
        if truncates {
            self.log.truncate(first.id.index - 1);
        }
        let names_members = entries
            .iter()
            .any(|entry| matches!(entry.command, Command::Members(_)));
        self.persist(WalOp::Append(entries.clone()));
        for entry in entries {
            self.log.push(entry);
        }
        let undoes_members = truncates && !is_active(Mutant::TruncatedMembersStay);
        if undoes_members || names_members {
            self.update_members();
        }
        if !self.config.mode.waits_for_commit() {
            self.apply_upto(self.log.last_index());
        }
        self.compact();
    }

    /// Commits up to the last entry that a majority has stored, if this leader wrote it in this term (figure 3.1).
    pub(super) fn advance_commit(&mut self) {
        let RoleState::Leader(leader) = &self.state else {
            return;
        };
        if self.commit >= self.log.last_index() {
            return;
        }
        let match_index = |id: &NodeId| match *id == self.config.id {
            true => self.log.last_index(),
            false => leader.counted(id).map_or(0, Progress::quorum_index),
        };
        let (voters, majority) = self.quorum();
        let ahead = voters.map(match_index).filter(|index| *index > self.commit);
        let mut ahead: Vec<Index> = ahead.collect();
        ahead.sort_unstable_by(|a, b| b.cmp(a));
        let copies = majority - usize::from(is_active(Mutant::CommitOneCopyEarly) && majority > 1);
        let Some(index) = ahead.get(copies - 1).copied() else {
            return;
        };
        let is_own = index >= leader.first_index || is_active(Mutant::OldTermCommits);
        if self.config.mode.waits_for_commit() && is_own {
            self.commit_upto(index);
        }
    }

    /// Returns the nodes whose copies count, and how many of them are a majority. A leader that is being removed does
    /// not count itself (§4.2.2).
    fn quorum(&self) -> (impl Iterator<Item = &NodeId>, usize) {
        let members = match is_active(Mutant::QuorumOfOldMembers) {
            true => &self.config.members,
            false => &self.members,
        };
        let learners = members.learners.iter();
        let learners = learners.filter(|_| is_active(Mutant::LearnerCounts));
        let removed = Some(&self.config.id)
            .filter(|own| is_active(Mutant::RemovedLeaderCounts) && !members.is_voter(own));
        let counted = members.voters.iter().chain(learners).chain(removed);
        (counted, members.majority())
    }

    pub(super) fn commit_upto(&mut self, index: Index) {
        if index > self.commit {
            self.apply_upto(index);
            let (index, must_sync) = (self.commit, self.config.mode.election != Election::Raft);
            self.persist(WalOp::Commit { index, must_sync });
            self.compact();
        }
    }

    /// Handles a leader's message that `commit` is committed. A log that contains that very entry equals the leader's
    /// up to there. Otherwise it equals the leader's only up to `verified`.
    pub(super) fn on_leader_commit(&mut self, commit: Option<&EntryId>, verified: Index) {
        let Some(commit) = commit.filter(|_| self.config.mode.waits_for_commit()) else {
            return;
        };
        match self.log.contains(Some(commit)) {
            false if !is_active(Mutant::CommitBeyondMatch) => {
                self.commit_upto(commit.index.min(verified))
            }
            _ => self.commit_upto(commit.index),
        }
        self.answer_reads();
    }

    /// Applies entries up to `index` to the store.
    pub(super) fn apply_upto(&mut self, index: Index) {
        while self.applied < index
            && let Some(entry) = self.log.entry(self.applied + 1)
        {
            let applied = self.store.apply(&entry.id, self.command_of(entry));
            self.applied += 1;
            if let RoleState::Leader(leader) = &mut self.state {
                leader.record_result(self.applied, applied);
            }
        }
        self.commit = self.commit.max(self.applied);
    }

    fn command_of<'a>(&self, entry: &'a Entry) -> &'a Command {
        match &entry.command {
            Command::Delete { .. }
                if is_active(Mutant::DeleteNotReplicated) && !self.is_leader() =>
            {
                &Command::Noop
            }
            command => command,
        }
    }

    /// Responds to each write that is now safe, as the replication mode defines it.
    pub(super) fn acknowledge_writes(&mut self) {
        let everywhere = match self.config.mode.replication {
            Replication::Sync if is_active(Mutant::SyncAnswersEarly) => Index::MAX,
            Replication::Sync => self.stored_on_all(),
            Replication::Async | Replication::Quorum => Index::MAX,
        };
        let ready = self.applied.min(everywhere);
        while let RoleState::Leader(leader) = &mut self.state
            && leader
                .pending_writes
                .front()
                .is_some_and(|write| write.index <= ready)
            && let Some(write) = leader.pending_writes.pop_front()
        {
            let reply = match write.applied {
                Some(applied) => self.outcome(applied),
                None => Reply::Unknown {
                    reason: "the result of the write was not recorded".to_owned(),
                },
            };
            self.reply(write.request, reply);
        }
    }

    fn outcome(&self, applied: Applied) -> Reply {
        let Applied { outcome, by } = applied;
        match outcome {
            Outcome::Put | Outcome::Deleted | Outcome::Nothing => Reply::Applied {
                leader: self.config.id.clone(),
                version: by,
            },
            Outcome::NoSuchKey => Reply::NoSuchKey,
            Outcome::PreconditionFailed(version) => Reply::PreconditionFailed { version },
            Outcome::IdempotencyKeyReused => Reply::IdempotencyKeyReused,
        }
    }

    pub(super) fn time_out_writes(&mut self, now: Time) {
        while let RoleState::Leader(leader) = &mut self.state
            && leader
                .pending_writes
                .front()
                .is_some_and(|write| write.deadline <= now)
            && let Some(write) = leader.pending_writes.pop_front()
        {
            let missing = leader.missing(&self.members, write.index);
            let within = self.config.write_timeout;
            let reason = format!(
                "not acknowledged within {within:?}; missing: {}",
                names(&missing)
            );
            self.reply(write.request, Reply::Unknown { reason });
        }
    }

    /// Tells clients that their outcome is unknown, because this leader steps down: the next leader may keep their
    /// writes or discard them.
    pub(super) fn fail_pending_writes(&mut self, writes: VecDeque<PendingWrite>) {
        for write in writes {
            let reason = "the leadership was lost before it was acknowledged".to_owned();
            match is_active(Mutant::UnknownCalledFailed) {
                true => self.reply_not_leader(write.request),
                false => self.reply(write.request, Reply::Unknown { reason }),
            }
        }
    }

    pub(super) fn reply_not_leader(&mut self, request: RequestId) {
        let (role, leader) = (self.role(), self.leader.clone());
        self.reply(request, Reply::NotLeader { role, leader });
    }

    /// Removes old entries from the log, so that memory is bounded by the live data. The log grows to a quarter above
    /// its window and then shrinks to it. So no single batch takes long, and snapshots are rare: after each, the store
    /// copies what it modifies.
    fn compact(&mut self) {
        let (window, step) = match self.config.snapshot_every {
            Some(every) => (every, every),
            None => {
                let window = self.config.log_window.max(self.store.len());
                (window, window / 4)
            }
        };
        // Unapplied entries do not count here. Otherwise a leader that takes writes faster than they are committed
        // would compact entries that followers still need, and each commit would compact a little.
        let live = self.config.limits.log_bytes.max(self.store.bytes());
        let unapplied = self.log.bytes_after(self.applied);
        let applied = self.log.bytes() - unapplied;
        let unapplied_entries = (self.log.last_index() - self.applied) as usize;
        let applied_entries = self.log.len() - unapplied_entries;
        let is_long = applied_entries > window + step;
        let is_large = applied > live + live / 4 && !is_active(Mutant::LogBytesUnbounded);
        if !is_long && !is_large {
            return;
        }
        let is_patient = applied_entries <= 2 * (window + step) + self.store.items()
            && applied
                <= 2 * (live.max(self.store.snapshot_bytes()) + self.config.limits.log_bytes);
        let awaited = self.needed_by_followers().filter(|_| is_patient);
        let awaited = awaited.filter(|_| !is_active(Mutant::CompactsPastSnapshotUnderWay));
        let upto = match is_active(Mutant::CompactsUnapplied) {
            true => self.log.last_index(),
            false => awaited.map_or(self.applied, |awaited| awaited.min(self.applied)),
        };
        // Unapplied entries must stay. Without this check, each append would try to compact again.
        let can_go = upto.saturating_sub(self.log.compacted_index()) as usize;
        let bytes_can_go = self.log.bytes() - self.log.bytes_after(upto);
        let is_due = (is_long && can_go >= step.max(1))
            || (is_large && can_go > 0 && bytes_can_go >= live / 4);
        if !is_due {
            return;
        }
        let kept = (window + unapplied_entries, live + unapplied);
        if let Some(compacted) = self.log.compact(kept.0, kept.1, upto) {
            let snapshot = Box::new(self.snapshot());
            self.snapshot_at = self.applied;
            self.persist(WalOp::Compact {
                snapshot,
                compacted,
            });
        }
    }

    /// Returns the last entry that all followers have, except those that need a snapshot anyway. The entries after it
    /// stay until the log has twice its usual size. Otherwise a follower would need a snapshot, then the entries after
    /// that snapshot would be gone too, and so on while clients write.
    fn needed_by_followers(&self) -> Option<Index> {
        let RoleState::Leader(leader) = &self.state else {
            return None;
        };
        let followers = leader.followers.iter();
        let needed = followers.filter_map(|(_, progress)| match &progress.state {
            ReplicationState::Snapshot(transfer) => Some(index_of(transfer.snapshot.last.as_ref())),
            ReplicationState::Replicate { .. } => Some(progress.match_index),
            ReplicationState::Probe | ReplicationState::LegacyMap(_) => None,
        });
        let compacted = self.log.compacted_index();
        needed.filter(|index| *index >= compacted).min()
    }

    /// Returns a snapshot of the store at the last applied entry. This is cheap: the data is shared.
    pub(super) fn snapshot(&self) -> Snapshot {
        let members = match is_active(Mutant::SnapshotKeepsOldMembers) {
            true => self.log.members_upto(self.log.compacted_index()),
            false => self.log.members_upto(self.applied),
        };
        Snapshot {
            last: self.applied_id(),
            history: self.log.history_upto(self.applied),
            members: members
                .filter(|_| !is_active(Mutant::SnapshotForgetsMembers))
                .cloned(),
            store: self.store.clone(),
        }
    }

    /// Replaces log and store by `snapshot`, in memory and on disk.
    pub(super) fn replace_by_snapshot(&mut self, snapshot: Snapshot) {
        self.log = Log::after(&snapshot);
        self.store = snapshot.store.clone();
        self.store
            .limit_idempotency_keys(self.config.limits.idempotency_keys);
        let index = self.log.last_index();
        (self.applied, self.commit, self.snapshot_at) = (index, index, index);
        self.store_epoch += 1;
        self.update_members();
        self.persist(WalOp::InstallSnapshot(Box::new(snapshot)));
    }
}

/// Lists the first few ids.
fn names(ids: &[NodeId]) -> String {
    const NAMED: usize = 5;
    let named: Vec<&str> = ids.iter().take(NAMED).map(NodeId::as_str).collect();
    match ids.len().saturating_sub(NAMED) {
        0 if ids.is_empty() => "none".to_owned(),
        0 => named.join(", "),
        more => format!("{}, and {more} more", named.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::types::{Config, Mode, NodeId, Time};
    use crate::base::value::{Key, Value};
    use crate::replica::kv::{IdempotencyKey, Preconditions};
    use crate::replica::protocol::durable_state::DurableState;
    use crate::replica::protocol::leader::LeaderState;
    use crate::replica::protocol::progress::SnapshotTransfer;

    #[test]
    fn large_uncommitted_entries_do_not_push_out_entries_that_followers_need() {
        let mut config = Config::new(NodeId::nth(1), (1..=3).map(NodeId::nth).collect());
        config.mode = Mode::RAFT;
        config.limits.log_bytes = 10_000;
        let mut node = Node::new(config, DurableState::default(), 7);
        let value = Value::string(&"x".repeat(900));
        // A hundred entries are always uncommitted: ten times what the log keeps.
        for index in 1..=300 {
            let id = node.next_id();
            let command = Command::put(Key::new("k"), value.clone());
            node.append_to_log(vec![Entry { id, command }]);
            node.commit_upto(index - index.min(100));
        }
        assert_eq!(node.applied, 200);
        let is_compaction = |record: &&WalOp| matches!(record, WalOp::Compact { .. });
        let compactions = node.out.persist.iter().filter(is_compaction).count();
        // Each compaction removes a quarter of what is kept: about three entries.
        assert!((50..80).contains(&compactions), "{compactions}");
        let kept = node.applied - node.log.compacted_index();
        assert!(
            (9..=13).contains(&kept),
            "{kept} entries are kept for followers"
        );
    }

    #[test]
    fn entries_behind_a_snapshot_stay_while_it_is_sent() {
        let mut config = Config::new(NodeId::nth(1), (1..=2).map(NodeId::nth).collect());
        config.limits.log_bytes = 500;
        let mut node = Node::new(config, DurableState::default(), 7);
        let write = |node: &mut Node, idempotency_key: Option<IdempotencyKey>| {
            let id = node.next_id();
            let command = Command::Put {
                key: Key::new("k"),
                value: Value::string("v"),
                preconditions: idempotency_key.map(|idempotency_key| {
                    Arc::new(Preconditions {
                        condition: None,
                        idempotency_key: Some(idempotency_key),
                    })
                }),
            };
            node.append_to_log(vec![Entry { id, command }]);
        };
        for number in 0..300 {
            write(&mut node, IdempotencyKey::new(&format!("write-{number}")));
        }
        let mut leader = LeaderState::new(Time::ZERO, 1, std::iter::once(NodeId::nth(2)));
        if let Some(progress) = leader.followers.get_mut(&NodeId::nth(2)) {
            progress.become_state(ReplicationState::Snapshot(SnapshotTransfer::of(
                node.snapshot(),
            )));
        }
        node.state = RoleState::Leader(leader);
        let sent = node.applied;
        for _ in 0..100 {
            write(&mut node, None);
        }
        let missing = node.log.entries_after(sent, usize::MAX);
        assert_eq!(missing.map(|entries| entries.len()), Some(100));
    }
}
