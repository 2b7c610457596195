//! Checks a leader's view of its followers against their disks: the match index that it keeps for each (§3.5), and the
//! entries that it commits by counting them (§3.6.2).

use crate::base::types::{Election, EntryId, Index, Members, NodeId};
use crate::model::plan::{NodeIndex, node_id};
use crate::model::safety::EntryKey;
use crate::replica::kv::Command;
use crate::replica::protocol::{Body, Message, Node};
use crate::sim::node_invariants::{
    COMMIT_RESTRICTION, COUNT_ONLY_DISKS, MAJORITY_HOLDS_COMMITTED, StepViolation,
};
use crate::sim::world::{World, node_index_of};

/// Checks that a leader sends no entry that its follower has confirmed. This holds only in the linearizable modes: in
/// the others, another leader may have truncated the entry since.
#[inline]
pub(in crate::sim) fn judge_sends(
    node: &Node,
    sent: &[(NodeId, Message)],
) -> Option<StepViolation> {
    if !node.is_leader() || !node.config().mode.is_linearizable() {
        return None;
    }

    for (follower, message) in sent {
        if let Body::Append { entries, .. } = &message.body
            && let Some(first) = entries.first()
            && let Some((_, match_index)) = node.known_copy(follower)
            && first.id.index <= match_index
        {
            let what = "sends a follower entries that it has confirmed";
            return Some(("followers are sent what they lack", what));
        }
    }
    None
}

impl World {
    /// Checks the match indices of a leader after a turn. Bit `i` of `responders` is set if node `i` responded in it.
    pub(in crate::sim) fn check_copies(&mut self, leader_index: NodeIndex, responders: u16) {
        let Some(leader) = self.running_node(leader_index) else {
            return;
        };
        if responders == 0 || !leader.is_leader() {
            return;
        }

        let overestimated = self
            .node_indices()
            .filter(|node| responders & (1 << node) != 0)
            .find(|&follower| self.is_overestimated(leader, follower));

        if let Some(follower) = overestimated {
            let what = format!(
                "{} counts on entries that the disk of {} does not hold",
                node_id(leader_index),
                node_id(follower)
            );
            self.fail(COUNT_ONLY_DISKS, what);
        }
    }

    /// Whether the follower's disk lacks the entry at its match index, and the leader is to blame.
    fn is_overestimated(&self, leader: &Node, follower_index: NodeIndex) -> bool {
        let replica = self.replica(follower_index);
        let Some(follower) = &replica.node else {
            return false;
        };
        let Some((incarnation, match_index)) = leader.known_copy(&replica.id) else {
            return false;
        };

        // The leader cannot know yet that the follower has restarted, or obeys the leader of a later term.
        let follower_term = replica.disk.synced().hard_state().term;
        if incarnation != follower.incarnation || follower_term > leader.term() {
            return false;
        }

        // The id of a cluster is the incarnation that began its log (`replica/protocol/identity.rs`). A follower that
        // learns this id may discard a log that began differently, even if it has confirmed that log.
        // So the leader is not to blame if the follower knows an id, and the leader's log did not begin with it.
        let first_epoch = leader.log().history().first();
        let log_began_with =
            |cluster| first_epoch.is_some_and(|epoch| epoch.incarnation == cluster);
        let follower_has_other_origin = follower
            .cluster()
            .is_some_and(|cluster| !log_began_with(cluster));
        if self.checker.is_linearizable && follower_has_other_origin {
            return false;
        }

        !self.has_stored_upto(follower_index, leader, match_index)
    }

    /// Whether the follower has stored the leader's entry at `index`.
    fn has_stored_upto(&self, follower: NodeIndex, leader: &Node, index: Index) -> bool {
        // In raft only a leader of a later term may truncate entries. In the other elections any leader may.
        let may_be_truncated = self.plan.mode.election != Election::Raft
            && self.checker.record(follower).has_truncated;
        let disk = &self.replica(follower).disk;

        match leader.log().id_at(index) {
            Some(entry) if may_be_truncated => self.has_held(follower, &entry),
            Some(entry) => disk.holds(&entry),
            // The leader has no id for this index, so only the length can be compared.
            None => may_be_truncated || disk.synced().last_index() >= index,
        }
    }

    /// Checks a leader whose commit index was `before` in its last turn: a majority of the voters holds what it has
    /// committed since, and the last of these entries is of the leader's own term.
    pub(in crate::sim) fn check_commit(&mut self, leader_index: NodeIndex, before: Index) {
        let Some(leader) = self.running_node(leader_index) else {
            return;
        };
        let commit = leader.commit_index();
        if !leader.is_leader() || commit <= before || !self.plan.mode.waits_for_commit() {
            return;
        }
        let Some(entry) = leader.log().id_at(commit) else {
            return;
        };

        // An entry of an earlier term can be overwritten even if a majority holds it (figure 3.7).
        let id = &leader.config().id;
        if self.checker.is_linearizable && entry.term != leader.term() {
            let term = leader.term();
            let what = format!("{id} leads term {term} and commits {entry} by counting");
            return self.fail_about(COMMIT_RESTRICTION, what, &[EntryKey::of(&entry)]);
        }

        let has_majority = configurations_since(leader, entry.index)
            .any(|members| self.majority_holds(members, leader_index, &entry));
        if !has_majority {
            let what = format!("{id} commits {entry}, which no majority holds");
            self.fail_about(MAJORITY_HOLDS_COMMITTED, what, &[EntryKey::of(&entry)]);
        }
    }

    /// Whether a majority of the voters in `members` counts as holding `entry`.
    fn majority_holds(&self, members: &Members, leader: NodeIndex, entry: &EntryId) -> bool {
        // The leader may count its own entry while it writes it.
        let voters = members.voters.iter().filter_map(node_index_of);
        let holders =
            voters.filter(|&voter| voter == leader || self.counts_as_holder(voter, entry));
        holders.count() > members.voters.len() / 2
    }

    /// Whether a leader may count a follower towards the majority for an entry.
    fn counts_as_holder(&self, follower: NodeIndex, entry: &EntryId) -> bool {
        // In raft, a recovering node counts towards no majority. `check_commit` skips `async`, so here the mode is
        // linearizable exactly if the election is raft.
        let is_excluded =
            self.checker.is_linearizable && self.replica(follower).rejoin_check.must_recover;
        if !is_excluded && self.has_held(follower, entry) {
            return true;
        }

        // The follower may have confirmed the entry before it lost its disk. Every entry that existed by then counts,
        // whether or not that disk held it. So does an entry that the reference log lacks, whose age is unknown.
        let Some(loss) = self.checker.record(follower).disk_loss else {
            return false;
        };
        let written_at = self.checker.reference_log.written_at(&EntryKey::of(entry));
        written_at.is_none_or(|written_at| written_at <= loss.at)
    }
}

/// Returns the members at `index`, and all later ones in the log. Any of them may have been in force when the leader
/// counted the holders of that entry.
fn configurations_since(node: &Node, index: Index) -> impl Iterator<Item = &Members> {
    let log = node.log();
    let first = log.members_upto(index).unwrap_or(&node.config().members);

    let later_entries = (index + 1..=log.members_at()).filter_map(|later| log.entry(later));
    let later = later_entries.filter_map(|entry| match &entry.command {
        Command::Members(members) => Some(members),
        _ => None,
    });
    std::iter::once(first).chain(later)
}
