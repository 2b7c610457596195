//! Nodes that restart, with their disks or without, and the writes that are lost.
//!
//! # After a restart
//!
//! A node that restarts follows the leader that it finds. If it finds none, perhaps all nodes have restarted. In
//! `lowest-id` and `bully` the id decides who leads, and a node with an old log could overwrite the newer data of the
//! others. So a node that has restarted ranks by its last entry, and by its id only among equals, until it meets a
//! leader or leads. It asks all nodes before it leads.
//!
//! A node that knows no leader, and meets one that has restarted, also ranks by its last entry. Otherwise A could rank
//! before B by its id, B before C by its log, and C before A by its log.
//!
//! # After the loss of a disk
//!
//! Raft assumes that disks keep what was written (§3.8). A node with a new disk has forgotten its votes and its
//! entries. It is *recovering* until it has caught up. What it must not do meanwhile depends on the kind of election.
//!
//! **In `lowest-id` and `bully` the id decides who leads.** An empty node could lead the others and overwrite their
//! data. So nodes with more [`Data`] rank first, and the id decides only between equals:
//!
//! 1. Nodes tell how much data they hold in pings, requests for votes, and responses. A recovering candidate waits for
//!    each node that holds more.
//! 2. If no such node responds, the recovering node leads provisionally. Nodes with more data do not follow it, and it
//!    steps down as soon as it meets one. That node leads next. The provisional leader copies its data, and reports
//!    the writes that only it had acknowledged as lost.
//! 3. A leader tells a follower when it has caught up. Then the follower ranks by its id again.
//! 4. If all members are recovering, there is no data to wait for. The provisional leader then ends its own recovery.
//!
//! **In `raft` votes decide who leads.** The node may have forgotten a vote, or an entry that was committed with its
//! help. If it voted again, a majority without that entry could elect a leader. So a recovering node copies data, but
//! it does not vote, and its responses count towards no majority. Its leader allows it to vote again after two steps:
//! the node has caught up, and then a majority of the other voters has confirmed the leader. If too many voters lost
//! their disks, only an operator can end this ([`Input::ForceVoter`](crate::replica::protocol::Input)), at the risk of losing
//! writes.
//!
//! **Remaining risks.** In `raft`, a vote that the node gave just before the loss can be forgotten and given again. For
//! that, the first candidate must be in a later term than the leader, stay a candidate in that term for the whole
//! recovery while it is cut off from the majority, and lack only this vote. In the other elections, two recovering
//! nodes can lead in two partitions. When these meet, the greater leader term wins, and the writes of the other leader
//! are lost and reported.
//!
//! # Lost writes
//!
//! When another leader's history replaces applied entries, their writes are lost. The node reports each one by key and
//! entry before the disk forgets it ([`find_lost_writes`]). Entries that it never applied are *discarded*. They are
//! reported too, since other nodes may have applied and acknowledged them.

use std::collections::BTreeMap;

use crate::base::event::{Event, Loss, LostWrite};
use crate::base::rules::Rule;
use crate::base::types::{
    Election, EntryId, Incarnation, Index, LeaderTerm, Members, NodeId, Time, index_of,
};
use crate::base::value::Key;
use crate::replica::kv::{Command, Outcome, Store};
use crate::replica::protocol::durable_state::{Snapshot, WalOp};
use crate::replica::protocol::leader::LeaderState;
use crate::replica::protocol::log::{Entry, Log, last_common_index, ranges};
use crate::replica::protocol::message::{Body, Data, LogHistory};
use crate::replica::protocol::node::{Node, RoleState};
use crate::replica::protocol::progress::{Progress, Recovery};

impl Node {
    /// Returns how much data this node holds. In `lowest-id` and `bully`, nodes with more data lead first.
    #[inline]
    pub(super) fn data(&self) -> Data {
        match self.log.last_id() {
            None if self.recovering => Data::Empty,
            Some(_) if self.recovering => Data::Partial,
            last if self.ranks_by_log => {
                let (term, index) = last.map_or((0, 0), |last| (last.term, last.index));
                Data::Restarted { term, index }
            }
            _ => Data::Complete,
        }
    }

    /// Ranks by the last entry from now on if the sender of `data` does, unless there is a leader.
    pub(super) fn rank_by_log_with(&mut self, now: Time, data: Data) {
        if matches!(data, Data::Restarted { .. }) && !self.hears_leader(now) {
            self.ranks_by_log = true;
        }
    }

    /// Steps down if this provisional leader meets a node with more data.
    pub(super) fn yield_to_more_data(&mut self, now: Time, data: Data) {
        if data > self.data() && self.is_leader() {
            self.step_down(now, self.term, None);
        }
    }

    /// Returns whether this node may follow a leader that holds `data`. If it holds more itself, it only adopts the
    /// leader's term, to lead in a greater one.
    pub(super) fn accepts_data(
        &mut self,
        now: Time,
        leader_term: &LeaderTerm,
        data: Option<Data>,
    ) -> bool {
        if data.is_none_or(|data| data >= self.data()) {
            return true;
        }

        if self.leader.as_ref() == Some(&leader_term.leader) {
            // The leader lost its disk after this node began to follow it.
            self.leader = None;
            self.fail_forwarded_reads("no leader is known");
        }

        if leader_term.term > self.term {
            let term = leader_term.term;
            self.raise_term(term);
            if self.is_leader() {
                let leader = None;
                self.report(Event::SteppedDown { term, leader });
            }
            if matches!(self.state, RoleState::Leader(_) | RoleState::Candidate(_)) {
                self.await_leader(now);
            }
        }
        false
    }

    /// Records whether the follower `from` is recovering, and whether it has caught up.
    pub(super) fn on_recovering(&mut self, from: &NodeId, recovering: bool) {
        let RoleState::Leader(leader) = &self.state else {
            return;
        };
        let is_raft = self.config.mode.election == Election::Raft;
        let last_seq = leader.last_seq;
        let goal = self.recovery_goal(leader);

        // Clients write while the follower copies. Where the id decides, it could lead as soon as it has recovered. So
        // it must have nearly all of these writes too.
        let match_index = leader.match_index(from);
        let is_near = is_raft || self.is_near_commit(match_index);

        self.with_progress(from, |progress| {
            // In `raft`, the responses of a recovering node count towards no majority.
            progress.counts_for_quorum = !recovering || !is_raft;
            if !recovering {
                progress.recovery = None;
                return;
            }

            // The first goal stays, so that the follower can reach it while clients write.
            let recovery = progress.recovery.get_or_insert_default();
            recovery.goal = recovery.goal.or(goal);
            let has_reached_goal = recovery.goal.is_some_and(|goal| match_index >= goal);

            if has_reached_goal && is_near {
                // Responses to earlier messages do not count: the follower may not have caught up then.
                recovery.caught_up.get_or_insert(last_seq);
            } else {
                recovery.caught_up = None;
            }
        });
    }

    /// Returns the last entry that a recovering follower must copy, if this leader knows it yet.
    fn recovery_goal(&self, leader: &LeaderState) -> Option<Index> {
        // A provisional leader may lack data itself.
        if self.config.mode.election != Election::Raft {
            return (!self.recovering).then_some(self.log.last_index());
        }

        // Without a no-op, the term may never have a commit. All entries of earlier terms may be committed.
        if !self.follows(Rule::NoOp) {
            return Some(self.commit.max(leader.first_index - 1));
        }

        // A new leader knows what is committed only once it has committed an entry of its own term (§3.6.2).
        let has_committed_in_term = self.commit >= leader.first_index;
        let knows_commit = has_committed_in_term || !self.config.mode.waits_for_commit();
        knows_commit.then_some(self.commit)
    }

    /// Returns whether a log that ends at `index` lacks only a few committed entries.
    fn is_near_commit(&self, index: Index) -> bool {
        let entries = self.config.limits.recovery_lag;
        let bytes = self.config.limits.recovery_lag_bytes;
        self.log.is_near(index, self.commit, entries, bytes)
    }

    /// Tells followers that they have recovered. In `raft`, a majority of the other voters must confirm this leader
    /// first.
    pub(super) fn confirm_recovery(&mut self) {
        self.end_recovery_without_data();

        let RoleState::Leader(leader) = &self.state else {
            return;
        };
        let recovered: Vec<NodeId> = leader
            .followers
            .iter()
            .filter(|(_, progress)| self.has_recovered(progress))
            .map(|(id, _)| id.clone())
            .collect();

        for follower in recovered {
            self.send_voting_restored(follower);
        }
    }

    /// Returns whether a recovering follower may vote again.
    fn has_recovered(&self, progress: &Progress) -> bool {
        let recovery = progress.recovery.as_ref();
        let Some(caught_up_seq) = recovery.and_then(|recovery| recovery.caught_up) else {
            return false;
        };

        // A later leader may have committed entries with the help of the lost disk. If a majority still follows this
        // leader, there is no such leader.
        let is_raft = self.config.mode.election == Election::Raft;
        !is_raft || self.has_quorum_since(caught_up_seq)
    }

    /// Tells `follower` that it may vote again, if it still has the entries that it has copied.
    fn send_voting_restored(&mut self, follower: NodeId) {
        let RoleState::Leader(leader) = &mut self.state else {
            return;
        };
        let Some(progress) = leader.followers.get_mut(&follower) else {
            return;
        };

        // If this message is lost, the follower's next response starts the check again.
        progress.recovery = Some(Recovery::default());

        let Some(incarnation) = progress.incarnation else {
            return;
        };
        let copied = if self.config.mode.election == Election::Raft {
            progress.match_index.min(self.commit)
        } else {
            progress.match_index
        };

        let body = Body::VotingRestored {
            incarnation,
            commit: self.log.id_at(copied),
        };
        self.send(follower, body);
    }

    /// Ends the recovery of a provisional leader if all of its followers are recovering too: there is no other data to
    /// wait for.
    pub(super) fn end_recovery_without_data(&mut self) {
        let RoleState::Leader(leader) = &self.state else {
            return;
        };
        let is_provisional = self.recovering && self.config.mode.election != Election::Raft;
        let are_all_recovering = leader
            .followers
            .iter()
            .all(|(_, progress)| progress.recovery.is_some());

        if is_provisional && are_all_recovering {
            self.end_recovery(Some(self.config.id.clone()));
        }
    }

    /// Handles the leader's message that this node has recovered.
    pub(super) fn on_restored(
        &mut self,
        leader: NodeId,
        incarnation: Incarnation,
        commit: Option<EntryId>,
    ) {
        // A late message may be meant for an earlier incarnation, whose entries are lost.
        let is_current = incarnation == self.incarnation && self.log.contains(commit.as_ref());
        if self.recovering && is_current {
            self.end_recovery(Some(leader));
        }
    }

    /// Ends the recovery because an operator forces it, and accepts the loss of writes.
    ///
    /// `members` are the latest that any node knows. Without them a node with an empty log would count votes among the
    /// members of the first start, and could elect itself although others have data.
    pub(super) fn force_voter(&mut self, members: &Members) {
        if !self.recovering {
            return;
        }
        if self.log.last().is_none() && *self.members != *members {
            self.replace_by_snapshot(Snapshot {
                members: Some(members.clone()),
                ..Snapshot::default()
            });
        }
        // Other nodes still expect data of this one, which must not make it recover again.
        self.has_all_voters = true;
        self.persist_cluster();
        self.end_recovery(None);
    }

    /// Ends the recovery. `by` leads the current term. The node may have voted in this term before it lost its disk,
    /// so it votes for `by` and cannot vote for another candidate.
    fn end_recovery(&mut self, by: Option<NodeId>) {
        if let Some(leader) = &by
            && self.vote.is_none()
            && self.config.mode.elects_by_vote()
        {
            self.vote_for(leader);
        }
        self.recovering = false;
        self.persist(WalOp::Recovering(false));
        self.report(Event::VotingRestored { by });
    }

    /// Reports the unapplied entries from `first` on, before the leader's entries replace them.
    pub(super) fn report_truncated(&mut self, first: Index, leader: &NodeId) {
        let last = self.log.last_index();
        if first > last {
            return;
        }
        let discarded = Box::new(unapplied_writes(&self.log, first, leader));
        self.report(Event::TailTruncated {
            entries: last + 1 - first,
            to: leader.clone(),
            discarded,
        });
    }

    /// Reports the unapplied entries that the leader's log lacks, before its snapshot replaces them.
    pub(super) fn report_discarded_for(
        &mut self,
        theirs: (&Snapshot, Option<&LogHistory>),
        leader: &NodeId,
    ) {
        let shared = last_common(&self.log, self.log.last_index(), theirs);
        self.report_truncated(shared.max(self.applied) + 1, leader);
    }
}

/// Returns the applied writes that the node discards when `snapshot` replaces `log` and `store`. `theirs` is the rest
/// of the leader's log after the snapshot.
///
/// These are the writes after the last common entry. Writes that are still in the log are all listed, even if a later
/// one replaced them. Of compacted writes, only the last one of each key is known. A compacted delete is missed if the
/// other history has written its key again.
pub(crate) fn find_lost_writes(
    log: &Log,
    (store, applied): (&Store, Index),
    (snapshot, theirs): (&Snapshot, Option<&LogHistory>),
    leader: Option<&NodeId>,
) -> Loss {
    let common = last_common(log, applied, (snapshot, theirs));

    // The store tells the writes whose entries are compacted.
    let logged_from = common.max(log.compacted_index()) + 1;
    let mut writes = compacted_writes(store, snapshot, common, logged_from);

    // The log tells the others. The other store helps to replay them, if the log and the snapshot both reach the last
    // common entry.
    let their_last = index_of(snapshot.last.as_ref());
    let both_reach_common = common + 1 == logged_from && common <= their_last;
    let mut replay = Replay {
        store,
        common: both_reach_common.then_some((&snapshot.store, common)),
        versions: BTreeMap::new(),
    };
    let entries = log.iter();
    let entries = entries.filter(|entry| (logged_from..=applied).contains(&entry.id.index));
    writes.extend(entries.filter_map(|entry| replay.write(entry)));

    let history = log.history_upto(applied);
    Loss {
        count: writes.len() as u64,
        writes,
        entries: ranges(&history, common + 1, applied),
        to: leader.cloned(),
        because: None,
    }
}

/// Returns the last entry of `log`, up to `last`, that the other history contains.
fn last_common(
    log: &Log,
    last: Index,
    (snapshot, theirs): (&Snapshot, Option<&LogHistory>),
) -> Index {
    let history = log.history_upto(last);
    match theirs {
        Some(theirs) => last_common_index(&history, last, &theirs.history, theirs.last.index),
        None => {
            let their_last = index_of(snapshot.last.as_ref());
            last_common_index(&history, last, &snapshot.history, their_last)
        }
    }
}

/// Returns the unapplied writes of `log` from `first` on. Other nodes may have applied and acknowledged them.
fn unapplied_writes(log: &Log, first: Index, leader: &NodeId) -> Loss {
    let entries = log.iter().rev();
    let entries = entries.take_while(|entry| entry.id.index >= first);
    let write = |entry: &Entry| match &entry.command {
        Command::Put { key, .. } | Command::Delete { key, .. } => Some(LostWrite {
            key: key.clone(),
            entry: Some(entry.id.clone()),
        }),
        _ => None,
    };
    let mut writes: Vec<LostWrite> = entries.filter_map(write).collect();
    writes.reverse();
    Loss {
        count: writes.len() as u64,
        writes,
        entries: ranges(log.history(), first, log.last_index()),
        to: Some(leader.clone()),
        because: None,
    }
}

/// Returns the last write of each key after `common` whose entry is compacted. The log starts at `logged_from`.
fn compacted_writes(
    store: &Store,
    snapshot: &Snapshot,
    common: Index,
    logged_from: Index,
) -> Vec<LostWrite> {
    if common + 1 == logged_from {
        return Vec::new();
    }
    let named = |key: &Key, entry| LostWrite {
        key: key.clone(),
        entry,
    };
    let puts = store.iter();
    let puts = puts.filter(|(_, slot)| (common + 1..logged_from).contains(&slot.version.index));
    let puts = puts.map(|(key, slot)| named(key, Some(slot.version.as_ref().clone())));
    // Both stores had these keys at the last common entry. Only the other store still has them, so they were deleted
    // here.
    let shared = snapshot.store.iter();
    let shared = shared.filter(|(_, slot)| slot.version.index <= common);
    let deleted = shared.filter(|(key, _)| store.get(key.as_str()).is_none());
    puts.chain(deleted.map(|(key, _)| named(key, None)))
        .collect()
}

/// Replays entries to find out which of them had an effect, though the store before them is gone.
struct Replay<'a> {
    store: &'a Store,
    /// The other store, and the last common entry. Keys that were not written since had the same value in both.
    common: Option<(&'a Store, Index)>,
    /// The versions of keys after the entries so far. `Some(None)`: deleted. `None`: not known.
    versions: BTreeMap<Key, Option<Option<EntryId>>>,
}

impl Replay<'_> {
    /// Returns the write in `entry`, unless it had no effect. If that is not known, the write counts as lost.
    fn write(&mut self, entry: &Entry) -> Option<LostWrite> {
        let (Command::Put { key, .. } | Command::Delete { key, .. }) = &entry.command else {
            return None;
        };
        let took_effect = self.took_effect(key, entry);
        if took_effect == Some(false) {
            return None;
        }
        let is_put = matches!(entry.command, Command::Put { .. });
        let version = took_effect.map(|_| is_put.then(|| entry.id.clone()));
        self.versions.insert(key.clone(), version);
        Some(LostWrite {
            key: key.clone(),
            entry: Some(entry.id.clone()),
        })
    }

    /// Returns whether the write in `entry` changed `key`; `None` if that is not known.
    fn took_effect(&self, key: &Key, entry: &Entry) -> Option<bool> {
        let preconditions = entry.command.preconditions();
        if let Some(idempotency_key) =
            preconditions.and_then(|preconditions| preconditions.idempotency_key.as_ref())
        {
            let session = self.store.session(idempotency_key)?;
            let is_done = matches!(session.outcome, Outcome::Put | Outcome::Deleted);
            return Some(is_done && session.by == entry.id);
        }
        let is_put = matches!(entry.command, Command::Put { .. });
        let condition = preconditions.and_then(|preconditions| preconditions.condition.as_ref());
        if is_put && condition.is_none() {
            return Some(true);
        }
        let version = self.version(key)?;
        let is_met = condition.is_none_or(|condition| condition.holds(version));
        Some(is_met && (version.is_some() || is_put))
    }

    /// Returns the version of `key`. `Some(None)`: there is no such key. `None`: not known.
    fn version(&self, key: &Key) -> Option<Option<&EntryId>> {
        if let Some(version) = self.versions.get(key) {
            return version.as_ref().map(Option::as_ref);
        }
        let (theirs, common) = self.common?;
        let slot = theirs.get(key.as_str())?;
        (slot.version.index <= common).then(|| Some(slot.version.as_ref()))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::base::value::Value;
    use crate::replica::kv::{Condition, Preconditions};

    fn key(name: &str) -> Key {
        Key::new(name)
    }

    fn put(name: &str) -> Command {
        Command::put(key(name), Value::string("v"))
    }

    fn delete(name: &str) -> Command {
        Command::Delete {
            key: key(name),
            preconditions: None,
        }
    }

    fn put_if(name: &str, condition: Condition) -> Command {
        let preconditions = Preconditions {
            condition: Some(condition),
            idempotency_key: None,
        };
        Command::Put {
            key: key(name),
            value: Value::string("v"),
            preconditions: Some(Arc::new(preconditions)),
        }
    }

    /// Returns a log and the resulting store. Entries from the third on are in term 2.
    fn played(leader: usize, commands: &[Command]) -> (Log, Store) {
        let (mut log, mut store) = (Log::default(), Store::default());
        for (index, command) in (1..).zip(commands) {
            let is_shared = index <= 2;
            let id = EntryId {
                index,
                term: if is_shared { 1 } else { 2 },
                leader: NodeId::nth(if is_shared { 1 } else { leader }),
                incarnation: 7,
            };
            store.apply(&id, command);
            log.push(Entry {
                id,
                command: command.clone(),
            });
        }
        (log, store)
    }

    /// Returns what node-2 loses to node-3, whose log ends with the first two entries.
    fn lost(commands: &[Command], compacted: Index) -> Loss {
        let shared = [put("a"), put("b")];
        let (theirs, store) = played(3, &shared);
        let snapshot = Snapshot {
            last: theirs.last(),
            history: theirs.history().clone(),
            store,
            ..Snapshot::default()
        };
        let (mut log, store) = played(2, &[&shared, commands].concat());
        let applied = log.last_index();
        log.compact(0, 0, compacted);
        find_lost_writes(&log, (&store, applied), (&snapshot, None), None)
    }

    fn indices(loss: &Loss) -> Vec<Index> {
        let entries = loss.writes.iter().flat_map(|write| &write.entry);
        entries.map(|entry| entry.index).collect()
    }

    #[test]
    fn every_write_behind_the_divergence_is_lost_even_if_replaced() {
        let loss = lost(&[put("k"), put("k"), put("k"), delete("k")], 0);
        assert_eq!((loss.count, indices(&loss)), (4, vec![3, 4, 5, 6]));
        let [range] = loss.entries.as_slice() else {
            panic!("{:?}", loss.entries)
        };
        assert_eq!((range.first, range.last, range.term), (3, 6, 2));
    }

    #[test]
    fn entries_in_the_leaders_log_behind_its_snapshot_are_not_lost() {
        let (theirs, _) = played(2, &[put("a"), put("b"), put("k")]);
        let (_, store) = played(2, &[put("a"), put("b")]);
        let snapshot = Snapshot {
            last: theirs.id_at(2),
            history: theirs.history_upto(2),
            store,
            ..Snapshot::default()
        };
        let whole = LogHistory {
            last: theirs.last().unwrap(),
            history: theirs.history().clone(),
        };
        let (log, store) = played(2, &[put("a"), put("b"), put("k"), put("j")]);
        let lost = |theirs| {
            indices(&find_lost_writes(
                &log,
                (&store, 4),
                (&snapshot, theirs),
                None,
            ))
        };
        assert_eq!(lost(Some(&whole)), [4]);
        assert_eq!(lost(None), [3, 4]);
    }

    #[test]
    fn discarded_unapplied_entries_are_listed() {
        let (log, _) = played(
            2,
            &[put("a"), put("b"), put("k"), Command::Noop, delete("a")],
        );
        let loss = unapplied_writes(&log, 3, &NodeId::nth(3));
        assert_eq!((loss.count, indices(&loss)), (2, vec![3, 5]));
        assert_eq!((loss.entries[0].first, loss.entries[0].last), (3, 5));
    }

    #[test]
    fn writes_that_changed_nothing_are_not_lost() {
        let commands = [
            put_if("a", Condition::Absent),
            put_if("a", Condition::Present),
            delete("a"),
            delete("a"),
            Command::Noop,
        ];
        assert_eq!(indices(&lost(&commands, 0)), [4, 5]);
    }

    #[test]
    fn write_whose_condition_depends_on_an_unknown_version_is_lost() {
        // The log starts after the first put of c, so it does not show whether the second one had an effect. The third
        // one succeeded, because it names the version of the first.
        let first = EntryId {
            index: 3,
            term: 2,
            leader: NodeId::nth(2),
            incarnation: 7,
        };
        let commands = [
            put("c"),
            put_if("c", Condition::Absent),
            put_if("c", Condition::VersionIn(vec![first])),
        ];
        assert_eq!(indices(&lost(&commands, 3)), [4, 5]);
    }

    #[test]
    fn compacted_writes_are_listed_by_key_and_all_entries_as_ranges() {
        let loss = lost(&[put("k"), put("k"), delete("a"), put("b")], 5);
        // The first write of k is not known any more. The delete of a is known, but not its entry.
        assert_eq!((loss.count, indices(&loss)), (3, vec![4, 6]));
        let entries = loss.entries.iter();
        assert_eq!(entries.map(|r| r.last + 1 - r.first).sum::<u64>(), 4);
    }
}
