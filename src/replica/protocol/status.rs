//! The status of a node: its own state, and what it knows of its followers if it leads.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::base::types::{
    ClusterId, EntryId, Incarnation, Index, Members, Mode, NodeId, Role, Term, Time,
};
use crate::replica::protocol::election::{CandidateState, Stage};
use crate::replica::protocol::log::Entry;
use crate::replica::protocol::node::{Node, RoleState};
use crate::replica::protocol::progress::{Progress, ReplicationState};

/// The state of a node, from which `GET /status` is built.
#[derive(Debug, Clone, PartialEq)]
pub struct Status {
    pub id: NodeId,
    pub role: Role,
    pub term: Term,
    /// The candidate that the node voted for in `term`.
    pub vote: Option<NodeId>,
    /// The leader that the node follows, or the node itself.
    pub leader: Option<NodeId>,
    /// How long ago the node heard its leader. Zero if it leads itself, `None` if it knows no leader.
    pub heard_ago: Option<Duration>,
    pub mode: Mode,
    /// How many keys the store has.
    pub keys: usize,
    /// The last entry of the log.
    pub last: Option<EntryId>,
    /// The last entry that the node knows to be committed. With `async`, the last entry of the log.
    pub commit: Index,
    /// The last entry applied to the store.
    pub applied: Index,
    /// The last compacted entry, or 0.
    pub compacted: Index,
    /// The last entry of the newest snapshot, or 0.
    pub snapshot: Index,
    pub incarnation: Incarnation,
    pub members: Arc<Members>,
    /// The node lost its disk and has not caught up since.
    pub recovering: bool,
    /// The cluster that the node's data belongs to, if that is known.
    pub cluster: Option<ClusterId>,
    /// Since how long the leader has acknowledged nothing although writes wait, if that is unusual. With `async`: since
    /// how long no follower has got anything that it lacks.
    pub blocked_for: Option<Duration>,
    /// The node's followers, if it leads.
    pub followers: Vec<FollowerStatus>,
}

/// What a leader knows of a follower.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FollowerStatus {
    pub id: NodeId,
    /// The last entry that the follower has on disk. `None`: not known.
    pub match_index: Option<Index>,
    /// How many entries the follower lacks. `None`: not known.
    pub missing: Option<u64>,
    /// Whether the leader is sending a snapshot.
    pub snapshot: bool,
    /// Whether the follower needs one snapshot after another, because clients write more than its link carries.
    pub falls_behind: bool,
}

impl Node {
    pub fn status(&self, now: Time) -> Status {
        Status {
            id: self.config.id.clone(),
            role: self.role(),
            term: self.term,
            vote: self.vote.clone(),
            leader: self.leader.clone(),
            heard_ago: self.heard_ago(now),
            mode: self.config.mode,
            keys: self.store.len(),
            last: self.log.last(),
            commit: self.commit,
            applied: self.applied,
            compacted: self.log.compacted_index(),
            snapshot: self.snapshot_at,
            incarnation: self.incarnation,
            members: self.members.clone(),
            recovering: self.recovering,
            cluster: self.cluster,
            blocked_for: self.blocked_for(now),
            followers: self.followers(),
        }
    }

    /// Returns what a leader knows of its followers; of at most a hundred.
    pub fn followers(&self) -> Vec<FollowerStatus> {
        /// With a thousand followers, the full list would be expensive and tell little.
        const LISTED: usize = 100;

        let RoleState::Leader(leader) = &self.state else {
            return Vec::new();
        };

        let last = self.log.last_index();
        let status = |(id, progress): (&NodeId, &Progress)| {
            let matched = progress.known_match_index();
            FollowerStatus {
                id: id.clone(),
                match_index: matched,
                missing: matched.map(|matched| last.saturating_sub(matched)),
                snapshot: matches!(progress.state, ReplicationState::Snapshot(_)),
                falls_behind: progress.snapshots >= 2,
            }
        };
        leader.followers.iter().take(LISTED).map(status).collect()
    }

    /// Returns the next index of each follower, in the order of [`Node::followers`]. It has none while the leader probes
    /// it, or sends it a snapshot.
    pub(crate) fn next_indexes(&self) -> impl Iterator<Item = Option<Index>> {
        let followers = match &self.state {
            RoleState::Leader(leader) => Some(leader.followers.iter()),
            _ => None,
        };

        followers
            .into_iter()
            .flatten()
            .map(|(_, progress)| match progress.state {
                ReplicationState::Replicate { next_index } => Some(next_index),
                _ => None,
            })
    }

    pub fn role(&self) -> Role {
        match self.state {
            RoleState::NotStarted | RoleState::Follower { .. } => Role::Follower,
            RoleState::Candidate(_) => Role::Candidate,
            RoleState::Leader(_) => Role::Leader,
        }
    }

    /// Returns the highest term seen.
    pub fn term(&self) -> Term {
        self.term
    }

    /// Returns the candidate that the node voted for in its current term.
    pub fn vote(&self) -> Option<&NodeId> {
        self.vote.as_ref()
    }

    /// Returns the leader that the node follows, or the node itself.
    pub fn leader(&self) -> Option<&NodeId> {
        self.leader.as_ref()
    }

    /// Returns whether the node leads, or heard its leader within the election timeout.
    pub fn is_led(&self, now: Time) -> bool {
        self.hears_leader(now)
    }

    pub fn is_leader(&self) -> bool {
        matches!(self.state, RoleState::Leader(_))
    }

    /// Returns when the follower becomes a candidate. `None`: it is no follower.
    pub(crate) fn election_deadline(&self) -> Option<Time> {
        match self.state {
            RoleState::Follower { deadline, .. } => Some(deadline),
            RoleState::NotStarted | RoleState::Candidate(_) | RoleState::Leader(_) => None,
        }
    }

    /// Returns when the follower becomes a candidate, or when the candidate stops waiting for responses.
    pub fn timeout(&self) -> Option<Time> {
        match &self.state {
            RoleState::Candidate(candidate) => Some(candidate.deadline()),
            _ => self.election_deadline(),
        }
    }

    /// Returns the voters that granted this candidate their vote, itself included.
    pub fn votes(&self) -> impl ExactSizeIterator<Item = &NodeId> {
        const NONE: &BTreeSet<NodeId> = &BTreeSet::new();
        match &self.state {
            RoleState::Candidate(CandidateState::Campaign(campaign)) => campaign.granted.iter(),
            _ => NONE.iter(),
        }
    }

    pub(crate) fn asks_for_pre_votes(&self) -> bool {
        match &self.state {
            RoleState::Candidate(CandidateState::Campaign(campaign)) => {
                campaign.stage == Stage::PreVote
            }
            _ => false,
        }
    }

    /// `lowest-id`: returns the nodes that this candidate has asked whether they are alive, and that have not
    /// responded.
    pub(crate) fn unanswered_pings(&self) -> impl ExactSizeIterator<Item = &NodeId> {
        const NONE: &BTreeSet<NodeId> = &BTreeSet::new();
        match &self.state {
            RoleState::Candidate(CandidateState::Poll(poll)) => poll.unanswered.iter(),
            _ => NONE.iter(),
        }
    }

    /// Returns the last entry that the node knows to be committed.
    pub fn commit_index(&self) -> Index {
        self.commit
    }

    /// Returns the last entry applied to the store.
    pub fn applied_index(&self) -> Index {
        self.applied
    }

    /// Returns whether the node lost its disk and has not caught up since.
    pub fn is_recovering(&self) -> bool {
        self.recovering
    }

    /// Returns the identity of the last applied entry.
    pub(crate) fn applied_id(&self) -> Option<EntryId> {
        self.log.id_at(self.applied)
    }

    /// Returns the entries applied since the store was at `index` in `epoch`. Returns `None` if they are compacted or
    /// a snapshot has replaced the store since. The caller must then read the whole store.
    pub(crate) fn applied_since(
        &self,
        epoch: u64,
        index: Index,
    ) -> Option<impl Iterator<Item = &Entry>> {
        let is_same_store = epoch == self.store_epoch && index <= self.applied;
        let is_compacted = index < self.log.compacted_index();
        if !is_same_store || is_compacted {
            return None;
        }

        let indexes = index + 1..=self.applied;
        Some(indexes.filter_map(|index| self.log.entry(index)))
    }

    /// Returns how often a snapshot has replaced the store.
    pub fn store_epoch(&self) -> u64 {
        self.store_epoch
    }
}
