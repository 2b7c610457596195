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
//! # Memory
//!
//! By default, each log holds up to 12,500 entries. It holds more if the store has over 10,000 keys, or while a lagging
//! follower still needs older entries.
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
//!
//! # Uncommitted writes
//!
//! A leader that reaches no quorum keeps up to 64 MiB of uncommitted entries. It refuses further writes, and their
//! clients get the status 503.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::sync::Arc;

use crate::base::event::fact::WriteStage;
use crate::base::rules::Rule;
use crate::base::types::{EntryId, Index, NodeId, Replication, Time, index_of};
use crate::base::value::Key;
use crate::replica::kv::{Applied, Command, Outcome, Preconditions};
use crate::replica::protocol::api::{Reply, RequestId, WriteOp};
use crate::replica::protocol::durable_state::{Snapshot, WalOp};
use crate::replica::protocol::leader::LeaderState;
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

// Step 1: append.
impl Node {
    /// Handles a client's write: refuses it, or appends it to the log. The client of an appended write waits for
    /// [`Node::acknowledge_writes`].
    pub(super) fn write(
        &mut self,
        now: Time,
        request: RequestId,
        key: Key,
        change: WriteOp,
        preconditions: Option<Arc<Preconditions>>,
    ) {
        // Only the leader creates entries (§3.5).
        let RoleState::Leader(leader) = &self.state else {
            return self.reply_not_leader(request);
        };

        // A leader that hands over accepts no writes, so that its successor can catch up (§3.10).
        if let Some(successor) = leader.transfer_target() {
            let role = self.role();
            let leader = Some(successor.clone());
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
        let store_is_current = !self.config.mode.waits_for_commit();
        if store_is_current && let Some(reply) = self.answer_without_entry(&command) {
            return self.reply(request, reply);
        }

        if let Some(reason) = self.overload_reason(&command) {
            return self.reply(request, Reply::Unavailable { reason });
        }

        // From here on the write may take effect, so the leader cannot refuse it any more.
        self.append_write(now, request, command);

        // The only voter of a cluster, or a leader with `async`, needs no copies and can reply at once.
        self.advance_commit();
        self.acknowledge_writes();

        // The followers get the entry at the end of this batch of inputs.
        self.schedule_appends(now);
    }

    /// Returns the reply to `command` if it changes nothing: its precondition fails, or the key to delete does not
    /// exist.
    fn answer_without_entry(&self, command: &Command) -> Option<Reply> {
        let (Command::Put { key, .. } | Command::Delete { key, .. }) = command else {
            return None;
        };
        let is_delete = matches!(command, Command::Delete { .. });

        let condition = match command.preconditions() {
            // A write with an idempotency key needs an entry even if it changes nothing: a retry must get the same
            // answer.
            Some(preconditions) if preconditions.idempotency_key.is_some() => return None,
            Some(preconditions) => preconditions.condition.as_ref(),
            None if is_delete => None,
            // A put without preconditions always changes its key.
            None => return None,
        };

        let version = self.store.find(key).map(|slot| slot.version.as_ref());
        if condition.is_some_and(|condition| !condition.holds(version)) {
            let version = version.cloned();
            return Some(Reply::PreconditionFailed { version });
        }

        let deletes_nothing = is_delete && version.is_none();
        deletes_nothing.then_some(Reply::NoSuchKey)
    }

    /// Returns why `command` must wait outside the log, if too many bytes are uncommitted already. Without a majority,
    /// nothing else limits them. A single entry may have any size.
    fn overload_reason(&self, command: &Command) -> Option<String> {
        let uncommitted = self.log.bytes_after(self.commit);
        let limit = self.config.limits.uncommitted_bytes;

        let fits = uncommitted == 0 || uncommitted.saturating_add(command.size()) <= limit;
        if fits || !self.config.mode.waits_for_commit() {
            return None;
        }

        // Without a no-op, only this write can commit the entries of earlier terms (§3.6.2).
        if let RoleState::Leader(leader) = &self.state
            && self.log.last_index() < leader.first_index
        {
            return None;
        }

        Some(format!(
            "writes of {uncommitted} bytes wait for a majority of the nodes already (at most {limit}): see which nodes are not running"
        ))
    }

    /// Appends `command` to the leader's log, and remembers that a client waits for it.
    fn append_write(&mut self, now: Time, request: RequestId, command: Command) {
        let id = self.next_id();

        // The client is recorded first, because with `async` the append already produces the result.
        if let RoleState::Leader(leader) = &mut self.state {
            leader.pending_writes.push_back(PendingWrite {
                index: id.index,
                request,
                deadline: now + self.config.write_timeout,
                applied: None,
            });
        }

        self.append_to_log(vec![Entry { id, command }]);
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
        let names_members = entries
            .iter()
            .any(|entry| matches!(entry.command, Command::Members(_)));

        // A follower removes an entry that conflicts with the leader's, and all entries after it (§3.5).
        let truncates = first.id.index <= self.log.last_index();
        if truncates {
            self.log.truncate(first.id.index - 1);
        }

        // The host syncs this record before it sends any acknowledgement of the entries (§3.8).
        self.persist(WalOp::Append(entries.clone()));
        for entry in entries {
            self.note_logged(&entry);
            self.log.push(entry);
        }

        // The newest members in the log are in force (§4.1). A removed entry may have named them too.
        if truncates || names_members {
            self.update_members();
        }

        // With `async` an entry counts as committed as soon as it is in the log.
        if !self.config.mode.waits_for_commit() {
            self.apply_upto(self.log.last_index());
        }

        self.compact();
    }
}

// Steps 2 and 3: commit and apply.
impl Node {
    /// Commits up to the last entry that a majority has stored, if this leader wrote it in this term (figure 3.1).
    pub(super) fn advance_commit(&mut self) {
        let RoleState::Leader(leader) = &self.state else {
            return;
        };
        let has_uncommitted = self.commit < self.log.last_index();
        if !has_uncommitted || !self.config.mode.waits_for_commit() {
            return;
        }

        // Any two majorities share a voter. So each later election includes a voter that has this entry (§3.6.1).
        let Some(index) = self.uncommitted_on_majority(leader) else {
            return;
        };

        // Another leader could still overwrite an entry of an earlier term, even on a majority. Such an entry is
        // committed only together with a later entry of this term (§3.6.2).
        let is_from_own_term = index >= leader.first_index;
        if is_from_own_term || !self.follows(Rule::CommitRestriction) {
            self.commit_upto(index);
        }
    }

    /// Returns the last entry that a majority of the voters has stored, unless it is committed already.
    ///
    /// For example, five voters have stored up to 9, 8, 7, 4 and 4. Three are a majority, so the result is 7.
    fn uncommitted_on_majority(&self, leader: &LeaderState) -> Option<Index> {
        // Only voters count: no learner (§4.2.1), and no leader that is being removed (§4.2.2).
        let members = &self.members;
        let voters = &members.voters;
        let majority = members.majority();

        let mut stored: Vec<Index> = voters
            .iter()
            .map(|voter| self.last_stored_on(leader, voter))
            .filter(|index| *index > self.commit)
            .collect();

        // In descending order, the first n voters all have the entry at the n-th index.
        stored.sort_unstable_by_key(|index| Reverse(*index));
        stored.get(majority - 1).copied()
    }

    /// Returns the last entry of `voter` that counts towards a majority.
    fn last_stored_on(&self, leader: &LeaderState, voter: &NodeId) -> Index {
        // The leader's own copy may not be synced yet. The host syncs it before any reply leaves (`Output::persist`).
        if *voter == self.config.id {
            return self.log.last_index();
        }

        // A majority counts what a follower has stored, and not what it was sent.
        let follower = leader.counted(voter);
        follower.map_or(0, |follower| follower.match_index)
    }

    /// Handles a leader's message that `commit` is committed. This is how a follower commits (figure 3.1). Its log is
    /// known to equal the leader's up to `verified`.
    pub(super) fn on_leader_commit(&mut self, commit: Option<&EntryId>, verified: Index) {
        let Some(commit) = commit else {
            return;
        };
        if !self.config.mode.waits_for_commit() {
            return;
        }

        // A log that contains that very entry equals the leader's up to there (§3.5). Otherwise the entries after
        // `verified` may differ from the leader's, and must not be applied.
        let index = if self.log.contains(Some(commit)) {
            commit.index
        } else {
            commit.index.min(verified)
        };
        self.commit_upto(index);

        // Reads may have waited for these entries.
        self.answer_reads();
    }

    /// Commits the entries up to `index`, and applies them at once. The commit index never decreases here.
    pub(super) fn commit_upto(&mut self, index: Index) {
        if index <= self.commit {
            return;
        }

        self.apply_upto(index);

        // A `raft` node that forgets its commit index learns it again from a leader, so it needs no sync (§3.8).
        self.persist(WalOp::Commit {
            index: self.commit,
            must_sync: !self.is_whole_raft(),
        });

        self.compact();
    }

    /// Applies entries up to `index` to the store, and raises the commit index to the last of them.
    pub(super) fn apply_upto(&mut self, index: Index) {
        // All nodes apply the same entries in the same order, so their stores are equal (§3.6.3).
        while self.applied < index
            && let Some(entry) = self.log.entry(self.applied + 1)
        {
            let result = self.store.apply(&entry.id, &entry.command);
            self.applied += 1;
            self.note_applied(&result);

            // The leader keeps the result until it may reply to the client.
            if let RoleState::Leader(leader) = &mut self.state {
                leader.record_result(self.applied, result);
            }
        }

        self.commit = self.commit.max(self.applied);
    }
}

// Step 4: reply to the client.
impl Node {
    /// Responds to each write that is now safe, as the replication mode defines it.
    pub(super) fn acknowledge_writes(&mut self) {
        let safe = match self.config.mode.replication {
            // The entry is applied as soon as it is in the leader's log.
            Replication::Async => self.applied,
            // The entry is applied once it is committed, so a majority has it (§3.5).
            Replication::Quorum => self.applied,
            // The entry is committed, and every voter has it.
            Replication::Sync => self.applied.min(self.stored_on_all()),
        };

        while let RoleState::Leader(leader) = &mut self.state
            && let Some(write) = leader.take_oldest_write_if(|write| write.index <= safe)
        {
            let reply = match write.applied {
                Some(applied) => self.reply_for(applied),
                None => Reply::Unknown {
                    reason: "the result of the write was not recorded".to_owned(),
                },
            };

            // In the other modes, the leader answers as soon as it has applied the write.
            let is_sync = self.config.mode.replication == Replication::Sync;
            if is_sync && matches!(reply, Reply::Applied { .. }) {
                self.note_answer(write.index, WriteStage::Acknowledged);
            }
            self.reply(write.request, reply);
        }
    }

    /// Returns the reply that tells a client the result of its write.
    fn reply_for(&self, applied: Applied) -> Reply {
        match applied.outcome {
            Outcome::Put | Outcome::Deleted | Outcome::Nothing => Reply::Applied {
                leader: self.config.id.clone(),
                version: applied.by,
            },
            Outcome::NoSuchKey => Reply::NoSuchKey,
            Outcome::PreconditionFailed(version) => Reply::PreconditionFailed { version },
            Outcome::IdempotencyKeyReused => Reply::IdempotencyKeyReused,
        }
    }

    /// Tells clients that have waited too long that their outcome is unknown. Their entries stay in the log, and may
    /// still be committed.
    pub(super) fn time_out_writes(&mut self, now: Time) {
        let within = self.config.write_timeout;

        while let RoleState::Leader(leader) = &mut self.state
            && let Some(write) = leader.take_oldest_write_if(|write| write.deadline <= now)
        {
            let missing = names(&leader.missing(&self.members, write.index));
            self.note_answer(write.index, WriteStage::Unknown);

            let reason = format!("not acknowledged within {within:?}; missing: {missing}");
            self.reply(write.request, Reply::Unknown { reason });
        }
    }

    /// Tells clients that their outcome is unknown, because this leader steps down: the next leader may keep their
    /// writes or discard them.
    pub(super) fn fail_pending_writes(&mut self, writes: VecDeque<PendingWrite>) {
        for PendingWrite { request, index, .. } in writes {
            self.note_answer(index, WriteStage::Unknown);

            let reason = "the leadership was lost before it was acknowledged".to_owned();
            self.reply(request, Reply::Unknown { reason });
        }
    }

    /// Refuses a request, and names the leader if this node knows it (§6.2).
    pub(super) fn reply_not_leader(&mut self, request: RequestId) {
        let role = self.role();
        let leader = self.leader.clone();
        self.reply(request, Reply::NotLeader { role, leader });
    }
}

impl LeaderState {
    /// Removes and returns the oldest pending write, if it is due.
    fn take_oldest_write_if(
        &mut self,
        is_due: impl FnOnce(&PendingWrite) -> bool,
    ) -> Option<PendingWrite> {
        let oldest = self.pending_writes.front()?;
        if !is_due(oldest) {
            return None;
        }
        self.pending_writes.pop_front()
    }
}

/// The size of a part of the log.
#[derive(Clone, Copy)]
struct LogSize {
    entries: usize,
    bytes: usize,
}

/// How much of the applied log a node keeps.
#[derive(Clone, Copy)]
struct LogWindow {
    /// What stays after a compaction.
    kept: LogSize,
    /// How much the log grows before the next compaction.
    step: LogSize,
}

// Compaction and snapshots.
impl Node {
    /// Removes old entries from the log, so that memory is bounded by the live data. The log grows to a quarter above
    /// its window and then shrinks to it. So no single batch takes long, and snapshots are rare: after each, the store
    /// copies what it modifies.
    fn compact(&mut self) {
        let window = self.log_window();
        let LogWindow { kept, step } = window;

        // Unapplied entries do not count here. Otherwise a leader that takes writes faster than they are committed
        // would compact entries that followers still need, and each commit would compact a little.
        let unapplied = LogSize {
            entries: (self.log.last_index() - self.applied) as usize,
            bytes: self.log.bytes_after(self.applied),
        };
        let applied = LogSize {
            entries: self.log.len() - unapplied.entries,
            bytes: self.log.bytes() - unapplied.bytes,
        };

        let is_long = applied.entries > kept.entries + step.entries;
        let is_large = applied.bytes > kept.bytes + step.bytes;
        if !is_long && !is_large {
            return;
        }

        // A whole step must be removable. Without this check, each append would try to compact again.
        let upto = self.last_removable(window, applied);
        let removable = LogSize {
            entries: upto.saturating_sub(self.log.compacted_index()) as usize,
            bytes: self.log.bytes() - self.log.bytes_after(upto),
        };
        let frees_entries = is_long && removable.entries >= step.entries;
        let frees_bytes = is_large && removable.bytes >= step.bytes;

        if removable.entries > 0 && (frees_entries || frees_bytes) {
            let remaining = LogSize {
                entries: kept.entries + unapplied.entries,
                bytes: kept.bytes + unapplied.bytes,
            };
            self.shrink_log(remaining, upto);
        }
    }

    /// Returns the window of the log. It grows with the store, unless `snapshot_every` fixes the number of entries.
    fn log_window(&self) -> LogWindow {
        let every = self.config.snapshot_every;

        let kept = LogSize {
            entries: every.unwrap_or(self.config.log_window.max(self.store.len())),
            bytes: self.config.limits.log_bytes.max(self.store.bytes()),
        };
        let step = LogSize {
            entries: every.unwrap_or(kept.entries / 4),
            bytes: kept.bytes / 4,
        };
        LogWindow { kept, step }
    }

    /// Returns the last entry that a compaction may remove. `applied` is the size of the applied part of the log.
    fn last_removable(&self, window: LogWindow, applied: LogSize) -> Index {
        let LogWindow { kept, step } = window;

        // Entries that followers need stay until the log has twice its usual size. Otherwise a follower would need a
        // snapshot, then the entries after that snapshot would be gone too, and so on while clients write.
        let max_entries = 2 * (kept.entries + step.entries) + self.store.items();
        let live_bytes = kept.bytes.max(self.store.snapshot_bytes());
        let max_bytes = 2 * (live_bytes + self.config.limits.log_bytes);
        let can_wait = applied.entries <= max_entries && applied.bytes <= max_bytes;

        // Unapplied entries always stay, because no snapshot contains them (§5.1).
        match self.needed_by_followers() {
            Some(index) if can_wait => index.min(self.applied),
            _ => self.applied,
        }
    }

    /// Returns the last entry that all followers have, except those that need a snapshot anyway. They need the entries
    /// after it.
    fn needed_by_followers(&self) -> Option<Index> {
        let RoleState::Leader(leader) = &self.state else {
            return None;
        };

        let position = |progress: &Progress| match &progress.state {
            ReplicationState::Snapshot(transfer) => Some(index_of(transfer.snapshot.last.as_ref())),
            ReplicationState::Replicate { .. } => Some(progress.match_index),
            ReplicationState::Probe | ReplicationState::ChapterMap(_) => None,
        };

        let followers = leader.followers.iter();
        let positions = followers.filter_map(|(_, progress)| position(progress));
        let compacted = self.log.compacted_index();
        positions.filter(|index| *index >= compacted).min()
    }

    /// Removes the oldest entries until the log has the size `remaining`, but none after `upto`. A snapshot replaces
    /// them on disk.
    fn shrink_log(&mut self, remaining: LogSize, upto: Index) {
        let Some(compacted) = self.log.compact(remaining.entries, remaining.bytes, upto) else {
            return;
        };

        let snapshot = Box::new(self.snapshot());
        self.snapshot_at = self.applied;
        self.persist(WalOp::Compact {
            snapshot,
            compacted,
        });
    }

    /// Returns a snapshot of the store at the last applied entry. This is cheap: the data is shared.
    pub(super) fn snapshot(&self) -> Snapshot {
        Snapshot {
            last: self.applied_id(),
            history: self.log.history_upto(self.applied),
            // The snapshot replaces the entry that names the members, so it must name them itself (§5.1).
            members: self.log.members_upto(self.applied).cloned(),
            store: self.store.clone(),
        }
    }

    /// Replaces log and store by `snapshot`, in memory and on disk.
    pub(super) fn replace_by_snapshot(&mut self, snapshot: Snapshot) {
        self.log = Log::after(&snapshot);

        let idempotency_keys = self.config.limits.idempotency_keys;
        self.store = snapshot.store.clone();
        self.store.limit_idempotency_keys(idempotency_keys);
        self.store_epoch += 1;

        // All entries in a snapshot are committed and applied.
        let last = self.log.last_index();
        self.commit = last;
        self.applied = last;
        self.snapshot_at = last;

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
