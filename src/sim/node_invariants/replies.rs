//! Checks a reply when it leaves its node. An acknowledged write is on as many disks as the mode promises. A
//! linearizable read comes from a leader that a majority has confirmed, and from a store that is up to date.
//!
//! The history checker finds such a bug only if a later fault exposes it. These checks find it at once.
//!
//! A lost disk or a change of members weakens the check of a write for the rest of the run:
//!
//! | after | what is no longer checked |
//! |---|---|
//! | a lost disk | the copies of a retried write, and the confirmation of a `sync` leader |
//! | a change of members | more copies than a majority of the smallest configuration, also with `sync` |

use crate::base::types::{Election, EntryId, NodeId, Replication};
use crate::model::plan::{AdminOperation, NodeIndex, node_id};
use crate::model::safety::{self, EntryKey, Invariant};
use crate::replica::protocol::{Body, Message, Node, Reply};
use crate::sim::clients::Requester;
use crate::sim::queue::Nanos;
use crate::sim::rejoin_invariants::is_from_recovering;
use crate::sim::replica::PendingRequest;
use crate::sim::world::{World, node_index_of};

impl World {
    pub(in crate::sim) fn check_reply(
        &mut self,
        node_index: NodeIndex,
        request: &PendingRequest,
        reply: &Reply,
    ) {
        let own_removal = Requester::Operator {
            operation: AdminOperation::Remove,
            node_index: Some(node_index),
        };
        match reply {
            Reply::Applied { version, .. } => self.check_write(node_index, version, request.since),
            Reply::ReadReady => self.check_read(node_index, request.since),
            Reply::Completed if request.requester == own_removal => self.check_removed(node_index),
            _ => {}
        }

        if self.checker.is_linearizable && depends_on_store(reply) {
            self.check_store_is_current(node_index, request);
        }
    }

    /// Checks that the node has applied everything that was committed when the request came.
    fn check_store_is_current(&mut self, node_index: NodeIndex, request: &PendingRequest) {
        let Some(applied) = self.running_node(node_index).map(Node::applied_index) else {
            return;
        };

        let committed = request.committed;
        if applied < committed {
            let what = format!(
                "{} answers from a store with {applied} entries, though {committed} were \
                committed when the request came",
                node_id(node_index)
            );
            self.fail("answers must rest on what was committed", what);
        }
    }

    /// Checks the acknowledgement of `entry`, whose request came at `since`.
    fn check_write(&mut self, node_index: NodeIndex, entry: &EntryId, since: Nanos) {
        let written_at = self.checker.reference_log.written_at(&EntryKey::of(entry));
        let is_retry = written_at.is_none_or(|at| at < since);
        let has_lost_disks = self.checker.has_lost_disks;

        // A retried write may have been acknowledged long ago, on disks that are lost now.
        if !(is_retry && has_lost_disks) {
            self.check_copies_of_write(node_index, entry, written_at);
        }

        // The first reply to a retried write has had its confirmation. After a lost disk, "all nodes hold the entry"
        // may name a moment that no longer counts.
        if !is_retry && !has_lost_disks && self.needs_confirmation(node_index) {
            self.check_confirmation(node_index, entry);
        }
    }

    fn check_copies_of_write(
        &mut self,
        node_index: NodeIndex,
        entry: &EntryId,
        written_at: Option<Nanos>,
    ) {
        let Some(node) = self.running_node(node_index) else {
            return;
        };

        let has_copy = |holder| self.has_copy_for(node, holder, entry, written_at);
        let copies = match self.plan.mode.replication {
            Replication::Async => usize::from(has_copy(node_index)),
            Replication::Quorum | Replication::Sync => {
                recent_voters(node).filter(|&voter| has_copy(voter)).count()
            }
        };

        let required = self.required_copies(node);
        self.require(safety::check_copies(entry, copies, required));
    }

    fn needs_confirmation(&self, node_index: NodeIndex) -> bool {
        let node = self.running_node(node_index);

        self.plan.mode.election != Election::Raft
            && node.is_some_and(|node| self.is_sync_leader(node))
    }

    /// Whether `node` may rely on the disk of `holder` when it acknowledges an entry.
    fn has_copy_for(
        &self,
        node: &Node,
        holder: NodeIndex,
        entry: &EntryId,
        written_at: Option<Nanos>,
    ) -> bool {
        // With sync, all disks hold the entry at the same moment.
        let has_copy = if self.is_sync_leader(node) {
            self.holds_now(holder, entry)
        } else {
            self.has_held(holder, entry)
        };
        if has_copy {
            return true;
        }

        // A lost disk counts if it may have held the entry, or if the leader may not know of the loss yet.
        let record = self.checker.nodes.get(usize::from(holder));
        let Some(loss) = record.and_then(|record| record.disk_loss) else {
            return false;
        };
        let is_recent = loss.at > self.now.saturating_sub(self.settling_time());
        is_recent || written_at.is_some_and(|written_at| loss.at > written_at)
    }

    fn is_sync_leader(&self, node: &Node) -> bool {
        node.is_leader() && self.plan.mode.replication == Replication::Sync
    }

    fn required_copies(&self, node: &Node) -> usize {
        let voters = node.members().voters.len();
        let promised = safety::promised_copies(self.plan.mode.replication, voters);

        // After a change of members, a smaller configuration may have committed the entry. We do not track which one,
        // so we demand only what safety needs in each mode.
        if self.checker.has_changed_members {
            promised.min(self.checker.fewest_voters / 2 + 1)
        } else {
            promised
        }
    }

    /// Checks that all nodes acknowledge the leader once more after all disks hold an entry. With sync this is
    /// necessary outside raft, since the next leader need not hold what this one wrote.
    fn check_confirmation(&mut self, leader: NodeIndex, entry: &EntryId) {
        let Some(complete_at) = self.checker.reference_log.complete_at(&EntryKey::of(entry)) else {
            return;
        };

        let silent = self
            .node_indices()
            .find(|&node| !self.has_acknowledged(leader, node, complete_at));
        if let Some(follower) = silent {
            let what = format!(
                "{entry} is acknowledged, and {} has not acknowledged {} as leader since all \
                hold it",
                node_id(follower),
                node_id(leader)
            );
            self.fail(Invariant::Acknowledgement.name(), what);
        }
    }

    /// Checks a linearizable read that came at `since`: a majority of the voters has acknowledged the leader after that
    /// (§6.4).
    fn check_read(&mut self, node_index: NodeIndex, since: Nanos) {
        let Some(node) = self.running_node(node_index) else {
            return;
        };
        let Some(leader) = node.leader().and_then(node_index_of) else {
            return;
        };

        // In one turn, a node may learn that a read is confirmed, and then that another node leads.
        let leader_before = self.replica(node_index).leader_before.as_ref();
        let leader_before = leader_before.and_then(node_index_of);
        let is_confirmed = |leader| self.is_confirmed(leader, node, since);

        if !is_confirmed(leader) && !leader_before.is_some_and(is_confirmed) {
            let what = format!(
                "{} answers a read, and no majority has acknowledged {} as leader since it came",
                node_id(node_index),
                node_id(leader)
            );
            self.fail("a majority must confirm reads", what);
        }
    }

    /// Whether a majority has acknowledged `leader` since a read came to `reader`. The members may have changed
    /// meanwhile, and the leader knows that first, so a majority of any recent configuration counts.
    fn is_confirmed(&self, leader: NodeIndex, reader: &Node, since: Nanos) -> bool {
        let leader_node = self.running_node(leader).unwrap_or(reader);
        let configurations = [
            &reader.members().voters[..],
            former_voters(reader),
            &leader_node.members().voters[..],
        ];

        configurations.into_iter().any(|voters| {
            let confirming = voters
                .iter()
                .filter_map(node_index_of)
                .filter(|&voter| self.has_acknowledged(leader, voter, since));
            confirming.count() > voters.len() / 2
        })
    }

    /// Whether `node` has acknowledged `leader` at or after `since`. A leader always acknowledges itself.
    pub(in crate::sim) fn has_acknowledged(
        &self,
        leader: NodeIndex,
        node: NodeIndex,
        since: Nanos,
    ) -> bool {
        node == leader || self.acknowledged_at[usize::from(leader)][usize::from(node)] >= since
    }

    /// Remembers when `from` responds to `to` as its leader.
    pub(in crate::sim) fn record_acknowledgement(
        &mut self,
        from: NodeIndex,
        to: NodeIndex,
        message: &Message,
    ) {
        let Message { header, body } = message;
        let (Body::HeartbeatAck { .. } | Body::AppendAck(_) | Body::SnapshotAck { .. }) = body
        else {
            return;
        };

        // In raft, a recovering node confirms no leader.
        let is_excluded = self.plan.mode.election == Election::Raft && is_from_recovering(header);
        if !is_excluded && header.leader.as_ref().and_then(node_index_of) == Some(to) {
            self.acknowledged_at[usize::from(to)][usize::from(from)] = self.now;
        }
    }
}

/// Whether the reply tells the client something about the data.
fn depends_on_store(reply: &Reply) -> bool {
    matches!(
        reply,
        Reply::ReadReady
            | Reply::Applied { .. }
            | Reply::PreconditionFailed { .. }
            | Reply::NoSuchKey
            | Reply::IdempotencyKeyReused
    )
}

/// Returns the voters before the last change of members in the node's log.
fn former_voters(node: &Node) -> &[NodeId] {
    let before_change = node.log().members_at().saturating_sub(1);
    let members = node.log().members_upto(before_change);
    &members.unwrap_or(&node.config().members).voters
}

/// Returns the voters, and those that the last change has removed. These may have helped to commit an entry.
fn recent_voters(node: &Node) -> impl Iterator<Item = NodeIndex> {
    let voters = &node.members().voters;
    let removed = former_voters(node).iter().filter(|id| !voters.contains(id));
    voters.iter().chain(removed).filter_map(node_index_of)
}
