//! Checks each record that a node is about to write to its disk, and adds it to the checker's copy of that disk. Also
//! checks that no message promises more than the disk holds.

use crate::base::types::{Election, EntryId, Index, Term};
use crate::model::plan::{NodeIndex, node_id};
use crate::model::safety::{
    BrokenInvariant, Check, EntryKey, Invariant, check_append_only, check_hard_state,
};
use crate::replica::kv::Command;
use crate::replica::protocol::message::AppendOutcome;
use crate::replica::protocol::{Body, Entry, HardState, Message, Node, Snapshot, WalOp};
use crate::sim::invariants::{COMMIT_NEVER_GOES_BACK, InvariantChecker, NodeRecord};
use crate::sim::queue::Nanos;
use crate::sim::stats::Coverage;
use crate::sim::world::{World, node_index_of};

impl World {
    /// Checks a record that a node is about to write. The node has already applied it to its own state.
    pub(in crate::sim) fn check_wal_op(&mut self, node_index: NodeIndex, op: &WalOp) {
        let Some(node) = self.running_node(node_index) else {
            return;
        };

        // This check needs the copy of the log from before `op`, which the match below updates.
        let append_only = check_leader_only_appends(node, self.checker.record(node_index), op);

        match op {
            WalOp::HardState(hard_state) => self.check_term_and_vote(node_index, hard_state),
            WalOp::Append(entries) => self.check_append(node_index, entries),
            WalOp::Commit { index, .. } => self.check_commit_record(node_index, *index),
            WalOp::Compact { compacted, .. } => self.check_compaction(node_index, compacted),
            WalOp::InstallSnapshot(snapshot) => self.record_snapshot(node_index, snapshot),
            WalOp::Recovering(_) | WalOp::Cluster(_) => {}
        }
        self.require_of(node_index, append_only);
    }

    fn check_term_and_vote(&mut self, node_index: NodeIndex, hard_state: &HardState) {
        let record = self.checker.record_mut(node_index);
        let check = check_hard_state(&record.hard_state, hard_state);

        record.hard_state = hard_state.clone();
        self.require_of(node_index, check);
    }

    fn check_append(&mut self, node_index: NodeIndex, entries: &[Entry]) {
        let Some(first) = entries.first() else {
            return;
        };

        let record = self.checker.record_mut(node_index);
        let truncates = first.id.index <= record.shadow.last_index();
        record.has_appended = true;
        record.has_truncated |= truncates;
        record.shadow.truncate_from(first.id.index);

        let log_matching = self.checker.record_entries(node_index, entries, self.now);

        // The rules for a change of members bind the leader that creates it, not a follower that stores it.
        let is_change = |entry: &&Entry| matches!(entry.command, Command::Members(_));
        if let Some(change) = entries.iter().find(is_change)
            && let Some(node) = self.running_node(node_index)
            && is_own_entry(node, first)
        {
            self.check_change(node_index, &change.id);
        }

        // The truncated entries may have named the members.
        if truncates {
            self.check_members(node_index);
        }
        self.require_of(node_index, log_matching);
    }

    fn check_commit_record(&mut self, node_index: NodeIndex, index: Index) {
        let record = self.checker.record_mut(node_index);
        let before = std::mem::replace(&mut record.commit_on_disk, index);

        // In the other modes, a new leader may replace committed entries.
        if self.checker.is_linearizable && index < before {
            let what = format!("{}: {index} after {before}", node_id(node_index));
            self.fail(COMMIT_NEVER_GOES_BACK, what);
        }
    }

    fn check_compaction(&mut self, node_index: NodeIndex, compacted: &EntryId) {
        let record = self.checker.record_mut(node_index);
        record.shadow.compact(compacted.index);

        let node = self.running_node(node_index);
        if node.is_some_and(|node| compacted.index > node.applied_index()) {
            let id = node_id(node_index);
            let what = format!("{id} compacts {compacted} before it applies it");
            self.fail("compaction must keep what is not applied", what);
        }
    }

    fn record_snapshot(&mut self, node_index: NodeIndex, snapshot: &Snapshot) {
        let record = self.checker.record_mut(node_index);
        if record.shadow.diverges_from(snapshot) {
            self.stats.cover(Coverage::SnapshotOverDiverged);
        }

        record.has_truncated = true;
        record.shadow.install(snapshot);
    }

    /// Like [`World::require`], for a check whose message does not name the node.
    fn require_of(&mut self, node_index: NodeIndex, check: Check) {
        if let Err(BrokenInvariant { invariant, why, .. }) = check {
            self.fail(invariant.name(), format!("{}: {why}", node_id(node_index)));
        }
    }

    /// Checks that the sender's disk holds what a message promises: its term, its vote, and a log as long as it
    /// acknowledges. It does not compare the entries of that log.
    pub(in crate::sim) fn check_promise(
        &mut self,
        from: NodeIndex,
        to: NodeIndex,
        message: &Message,
    ) {
        if let Body::RequestVote { .. } = message.body {
            self.stats.on_vote_request(from, message.header.term);
        }

        if !self.is_backed_by_disk(from, to, message) {
            let what = format!(
                "{} promises {} what its disk does not hold: {:?}",
                node_id(from),
                node_id(to),
                message.kind()
            );
            self.fail("persist before promise", what);
        }
    }

    fn is_backed_by_disk(&self, from: NodeIndex, to: NodeIndex, message: &Message) -> bool {
        let disk = self.replica(from).disk.synced();
        let hard_state = disk.hard_state();
        let term = message.header.term;

        match message.body {
            // Only candidates send a term that they have not begun. In raft, a candidate has voted for itself.
            Body::PreVote { .. } => true,
            Body::RequestVote { .. } => {
                self.plan.mode.election != Election::Raft || binds_vote(hard_state, term, from)
            }
            // A node may never go back to an earlier term than it has sent.
            _ if term > hard_state.term => false,
            Body::VoteResponse {
                term: vote_term,
                pre: false,
                granted: true,
                ..
            } => binds_vote(hard_state, vote_term, to),
            // The leader of a later term may have truncated the entries in the same turn.
            Body::AppendAck(AppendOutcome::Stored(index)) => {
                term < hard_state.term || disk.last_index() >= index
            }
            _ => true,
        }
    }
}

impl InvariantChecker {
    /// Appends entries to the copy of a node's log, and checks log matching. Of several mismatches, returns the last.
    fn record_entries(&mut self, node_index: NodeIndex, entries: &[Entry], now: Nanos) -> Check {
        let shadow = &mut self.nodes[usize::from(node_index)].shadow;
        let mut log_matching = Ok(());

        for entry in entries {
            let previous = shadow.at(entry.id.index - 1);
            if let Err(why) = self.reference_log.write(previous, entry, now) {
                log_matching = Err(BrokenInvariant::new(Invariant::LogMatching, why));
            }
            shadow.push(EntryKey::of(&entry.id));

            if let Command::Members(members) = &entry.command {
                self.has_changed_members = true;
                self.fewest_voters = self.fewest_voters.min(members.voters.len());
            }
        }
        log_matching
    }
}

/// Checks that a leader removes no entry. A record passes if the node may have written it as a follower.
fn check_leader_only_appends(node: &Node, record: &NodeRecord, op: &WalOp) -> Check {
    // A node that has only become leader in this turn may first have been a follower that truncated its log.
    let was_leader = node.is_leader() && record.led_term == Some(node.term());

    if was_leader || appends_own_entries(node, op) {
        check_append_only(op, record.shadow.last_index())
    } else {
        Ok(())
    }
}

fn appends_own_entries(node: &Node, op: &WalOp) -> bool {
    let WalOp::Append(entries) = op else {
        return false;
    };
    entries
        .first()
        .is_some_and(|first| is_own_entry(node, first))
}

/// Whether `node` leads, and has created the entry in its present term.
fn is_own_entry(node: &Node, entry: &Entry) -> bool {
    node.is_leader() && entry.id.term == node.term() && entry.id.leader == node.config().id
}

/// Whether a node that restarts with `hard_state` can vote for no other than `candidate` in `term`.
fn binds_vote(hard_state: &HardState, term: Term, candidate: NodeIndex) -> bool {
    let vote = hard_state.vote.as_ref().and_then(node_index_of);
    hard_state.term > term || (hard_state.term == term && vote == Some(candidate))
}
