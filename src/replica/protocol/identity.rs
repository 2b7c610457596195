//! The identity of a cluster. It keeps nodes apart that have the same names but hold the data of different clusters:
//! otherwise the newer log would replace the other cluster's data.
//!
//! A node stores the [`ClusterId`] with its data and names it in each message. If sender and receiver name different
//! clusters, the receiver refuses the message. So neither follows the other, votes for it, or takes its entries.
//!
//! # How nodes agree on an identity
//!
//! Nodes that start separately share nothing but their names. In `lowest-id`, each side of a partition can have a
//! leader before the nodes have ever met, and yet all of them are one cluster. So a leader must not choose an identity
//! just because it leads.
//!
//! 1. A node without an identity takes that of the leader that it follows. A leader without one takes that of a
//!    follower.
//! 2. A leader chooses the identity once all members follow it and none of them has one. It is the incarnation that
//!    began the leader's log. If the log is empty, there is nothing to protect yet.
//! 3. In `raft` with `quorum` or `sync`, the leader chooses it earlier: once it has committed an entry of its own term,
//!    and there are keys to protect, or all voters have that entry. A majority then has the first entry of its log, so
//!    all later leaders have it too and choose the same identity.
//! 4. So in these modes, a leader whose log began differently has none of the entries that a follower's cluster has
//!    committed: it is stale, or a majority was restarted without its data. If it has no writes, it steps down, discards
//!    its log, and copies the data before it leads again. If it has writes, it ignores that follower. A stale leader
//!    commits nothing and soon meets a later term. Any other gets an identity by rule 3: then there are two clusters.
//!
//! Rules 3 and 4 rely on Leader Completeness, so a cluster that lacks a rule of Raft has only rules 1 and 2.
//!
//! **Two leaders never choose different identities.** With rule 2, suppose that A chooses one in term *a*, and B
//! another one in term *b* ≥ *a*. B needs a response from A in term *b*, and after that response A no longer leads term
//! *a*. So A had chosen before it responded, and its response named the identity. B would have taken that one by rule
//! 1.
//!
//! # Voters without data
//!
//! In `raft` with `quorum` or `sync`, a voter without data may be new, and must vote, or a new cluster could not elect
//! its leader while one node is missing. Or it was started with a wrong directory, and must not vote, because it may
//! have forgotten committed entries. The others tell it which is the case: once every voter has stored entries, the
//! leader tells all nodes, which store that and name it in each message ([`Header::expects_data`]). A voter without
//! data that receives such a message has lost its disk, and recovers as [`rejoin`](crate::replica::protocol::rejoin) describes.
//!
//! **What this does not protect:** data of a cluster (other than by rule 3) whose members were never all up together, a
//! follower that stops between the leader's choice and its next message, and data from versions without identities
//! until its nodes have met once. Such nodes have no identity and take the one that they meet. What they discard is
//! reported as lost, as after a partition. The same is true in `raft` with `async` if a majority restarts without its
//! data. A log that has forgotten its first leader (after 4,096 others) yields no identity, because other nodes may
//! still remember it. A node that runs by itself does not notice that it was started with an older copy of its disk,
//! and without `--lost-disk` can elect a leader that lacks committed entries.

use crate::base::event::Event;
use crate::base::types::{ClusterId, Index, NodeId, Time};
use crate::replica::kv::Command;
use crate::replica::protocol::durable_state::{KnownCluster, Snapshot, WalOp};
use crate::replica::protocol::leader::LeaderState;
#[cfg(doc)]
use crate::replica::protocol::message::Header;
use crate::replica::protocol::message::Message;
use crate::replica::protocol::node::{Node, RoleState};
use crate::replica::protocol::progress::ReplicationState;

impl Node {
    /// Returns the cluster that the data of this node belongs to, if that is known.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.cluster
    }

    /// Returns the cluster of the sender if it is not the cluster of this node.
    #[inline]
    pub(crate) fn foreign_cluster(&self, message: &Message) -> Option<ClusterId> {
        let theirs = message.header.cluster?;
        let own = self.cluster?;
        (theirs != own).then_some(theirs)
    }

    /// Takes the identity of another node, unless this node has one.
    ///
    /// In `raft`, a node that meets its cluster without the entry that began the cluster's log is new, or was started
    /// with the wrong directory. It must not lead before it has copied the data.
    pub(super) fn join_cluster(&mut self, cluster: Option<ClusterId>) {
        let (None, Some(cluster)) = (self.cluster, cluster) else {
            return;
        };
        self.cluster = Some(cluster);
        self.persist_cluster();

        if !self.has_complete_leaders() || self.is_leader() {
            return;
        }

        // A log that began differently has none of the cluster's committed entries (rule 4).
        let first = self.first_incarnation();
        let began_differently = first.is_some_and(|first| first != cluster);
        if began_differently && !self.may_hold_writes() {
            self.replace_by_snapshot(Snapshot::default());
        }
        self.must_copy_data = true;
    }

    pub(super) fn persist_cluster(&mut self) {
        if let Some(id) = self.cluster {
            let has_all_voters = self.has_all_voters;
            self.persist(WalOp::Cluster(KnownCluster { id, has_all_voters }));
        }
    }

    /// Notices that every voter has stored entries of this cluster, if this node leads.
    pub(super) fn check_all_voters_joined(&mut self) {
        let RoleState::Leader(leader) = &self.state else {
            return;
        };
        if self.has_all_voters || self.cluster.is_none() || !self.has_complete_leaders() {
            return;
        }

        let own = &self.config.id;
        let has_data = |id: &NodeId| id == own || leader.match_index(id) > 0;
        if self.members.voters.iter().all(has_data) {
            self.has_all_voters = true;
            self.persist_cluster();
        }
    }

    /// Handles that another node knows that this one has stored data of their cluster.
    ///
    /// If this node has none, it has lost its disk, though nothing told it so: perhaps it was started with a wrong
    /// directory. It may have forgotten a committed entry, and must not vote for a candidate that lacks it. It learns
    /// this only once: an operator may let it vote before it has data.
    pub(super) fn on_expected_data(&mut self, now: Time) {
        if self.has_all_voters || self.cluster.is_none() || !self.has_complete_leaders() {
            return;
        }

        if self.log.last().is_none() && !self.recovering {
            self.recovering = true;
            self.persist(WalOp::Recovering(true));
            self.report(Event::Wiped);
            if matches!(self.state, RoleState::Candidate(_)) {
                self.await_leader(now);
            }
        }

        // This comes last: a node that crashed between the two records would otherwise vote without data.
        self.has_all_voters = true;
        self.persist_cluster();
    }

    /// Returns whether this node still lacks the data of its cluster.
    pub(super) fn lacks_data(&self) -> bool {
        self.must_copy_data && self.log.last().is_none()
    }

    /// Compares the cluster of a follower with the log of this leader. Returns whether this node may go on to lead it.
    pub(super) fn can_lead_cluster(
        &mut self,
        now: Time,
        follower: &NodeId,
        cluster: Option<ClusterId>,
    ) -> bool {
        // A leader without an identity takes that of its follower (rule 1).
        let own = self.first_incarnation();
        let is_same = own.is_none() || cluster.is_none() || own == cluster;
        if self.cluster.is_some() || is_same || !self.has_complete_leaders() {
            self.join_cluster(cluster);
            return true;
        }

        // This log began differently. Without writes the leader steps down, and with them it ignores the follower
        // (rule 4).
        if !self.may_hold_writes() {
            self.report_truncated(self.applied + 1, follower);
            self.step_down(now, self.term, None);
            self.join_cluster(cluster);
        }
        false
    }

    /// Returns whether this node has keys, or writes of earlier leaders that may be committed.
    fn may_hold_writes(&self) -> bool {
        if !self.store.is_empty() {
            return true;
        }

        // These entries are from earlier leaders, and not applied yet.
        let first_own = match &self.state {
            RoleState::Leader(leader) => leader.first_index,
            _ => Index::MAX,
        };
        let inherited = self.applied + 1..first_own;

        self.log.iter().any(|entry| {
            let is_write = matches!(entry.command, Command::Put { .. } | Command::Delete { .. });
            is_write && inherited.contains(&entry.id.index)
        })
    }

    /// Returns the incarnation that began this log, unless the log has forgotten it.
    fn first_incarnation(&self) -> Option<ClusterId> {
        let oldest = self.log.history().first()?;
        (oldest.first == 1).then_some(oldest.incarnation)
    }

    /// Chooses the identity of the cluster, if this node leads and no other node can choose another one.
    pub(super) fn choose_cluster_id(&mut self) {
        let (None, RoleState::Leader(leader)) = (self.cluster, &self.state) else {
            return;
        };

        let may_choose = if self.has_complete_leaders() {
            self.may_choose_early(leader)
        } else {
            all_members_follow(leader)
        };
        if may_choose {
            self.join_cluster(self.first_incarnation());
        }
    }

    /// Rule 3: returns whether this leader has committed an entry of its own term, and there are keys to protect or all
    /// voters have that entry.
    fn may_choose_early(&self, leader: &LeaderState) -> bool {
        if self.commit < leader.first_index {
            return false;
        }

        let own = &self.config.id;
        let has_entry = |id: &NodeId| id == own || leader.match_index(id) >= leader.first_index;
        !self.store.is_empty() || self.members.voters.iter().all(has_entry)
    }
}

/// Rule 2: returns whether all other members follow `leader`.
fn all_members_follow(leader: &LeaderState) -> bool {
    leader.followers.iter().all(|(_, progress)| {
        // Programs of the course chapter have no identity.
        let is_of_chapter = matches!(progress.state, ReplicationState::ChapterMap(_));
        progress.incarnation.is_some() || is_of_chapter
    })
}
