//! Rules for nodes that restart, with their disks or without, and for their leaders (see
//! `replica/protocol/rejoin.rs`). The simulator keeps its own record of which node must recover, so that a node
//! cannot escape these rules by forgetting its loss.
//!
//! A node that lost its disk has forgotten its vote, and entries that it had confirmed. So it *recovers* first: it says
//! so in every message, and in raft it neither votes nor leads, until a leader sends it `VotingRestored`. A leader
//! tells the responses of a follower before and after a restart apart by their incarnation.

use crate::base::types::{
    ClusterId, Election, EntryId, Incarnation, Index, LeaderTerm, NodeId, Term, Time, index_of,
};
use crate::model::plan::{MAX_NODES, NodeIndex, node_id};
use crate::replica::protocol::node::RoleState;
use crate::replica::protocol::{Body, Header, Input, Message, Node};
use crate::sim::invariants::DiskLoss;
use crate::sim::node_invariants::{COUNT_ONLY_DISKS, StepViolation};
use crate::sim::world::{World, node_index_of};

const RECOVER_FIRST: &str = "a node that lost its disk must recover first";

type Rule = Result<(), StepViolation>;

fn forbid(is_violated: bool, invariant: &'static str, what: &'static str) -> Rule {
    if is_violated {
        Err((invariant, what))
    } else {
        Ok(())
    }
}

fn is_raft(node: &Node) -> bool {
    node.config().mode.election == Election::Raft
}

pub(super) fn is_from_recovering(header: &Header) -> bool {
    header.data.is_some_and(|data| data.is_recovering())
}

/// What the rules need to know of an input, which the node consumes.
pub(super) enum Cause {
    Restart,
    Message(Received),
    Other,
}

pub(super) struct Received {
    from: NodeId,
    header: Header,
    content: Content,
    /// Whether the receiver led when the message came.
    was_leader: bool,
}

enum Content {
    /// A follower's response. That to a heartbeat tells where the follower's log ends.
    Ack {
        last: Option<Index>,
    },
    /// A leader ends the recovery of an incarnation, which must have the entry `commit`.
    Restored {
        incarnation: Incarnation,
        commit: Option<EntryId>,
    },
    FromLeader,
    Other,
}

impl Cause {
    #[inline]
    pub(super) fn of(node: &Node, input: &Input) -> Cause {
        let (from, message) = match input {
            Input::Start { new_cluster: false } => return Cause::Restart,
            Input::Message { from, message } => (from, message),
            _ => return Cause::Other,
        };

        // The node ignores such a message.
        if !node.believes(message) || node.foreign_cluster(message).is_some() {
            return Cause::Other;
        }

        let content = match &message.body {
            Body::HeartbeatAck { last, .. } => Content::Ack {
                last: Some(index_of(last.as_ref())),
            },
            Body::AppendAck(_) | Body::SnapshotAck { .. } => Content::Ack { last: None },
            Body::VotingRestored {
                incarnation,
                commit,
            } => Content::Restored {
                incarnation: *incarnation,
                commit: commit.clone(),
            },
            _ if message.is_from_leader() => Content::FromLeader,
            _ => Content::Other,
        };
        Cause::Message(Received {
            from: from.clone(),
            header: message.header.clone(),
            content,
            was_leader: node.is_leader(),
        })
    }
}

/// The responses of one follower to one leader. A response has the sequence number of its request.
#[derive(Debug, Clone, Copy, Default)]
struct Responses {
    term: Term,
    highest_seq: u64,
    /// The incarnation that responded last.
    incarnation: Option<Incarnation>,
    /// The leader's last sequence number when that incarnation began to respond.
    since_seq: u64,
}

impl Responses {
    /// Adds a response to a leader that has sent requests up to `last_seq`. Returns whether it surely shows the
    /// follower's present state.
    ///
    /// Responses overtake each other, and incarnations have no order. So that is sure only if no later request has been
    /// answered, and this request was sent after the last change of the incarnation.
    fn add(&mut self, header: &Header, last_seq: u64) -> bool {
        if self.term != header.term {
            *self = Responses {
                term: header.term,
                ..Responses::default()
            };
        }
        if self.incarnation != Some(header.incarnation) {
            self.incarnation = Some(header.incarnation);
            self.since_seq = last_seq;
        }

        let is_current = header.seq > self.highest_seq.max(self.since_seq);
        self.highest_seq = self.highest_seq.max(header.seq);
        is_current
    }
}

/// What a recovering node must have before `leader` ends its recovery: the commit index when the node started.
#[derive(Debug)]
struct Goal {
    leader: LeaderTerm,
    commit: Index,
}

/// Checks the steps of one node.
#[derive(Debug, Default)]
pub(super) struct RejoinCheck {
    /// The node lost its disk, can know that, and no leader has ended its recovery.
    pub(super) must_recover: bool,
    /// The node has an empty disk without a mark, and the first message must make it notice the loss.
    pub(super) must_notice_loss: bool,
    /// `None`: no node led when this one started.
    goal: Option<Goal>,
    /// For each follower, if the node leads.
    responses: [Responses; MAX_NODES],
}

impl RejoinCheck {
    /// Checks `node` after a step in which it sent `sent`, and updates the record: a recovery begins when the node must
    /// have noticed its loss, and ends when the node says so, which the rules must allow.
    pub(super) fn judge(
        &mut self,
        node: &Node,
        now: Time,
        cause: &Cause,
        sent: &[(NodeId, Message)],
    ) -> Rule {
        match cause {
            Cause::Restart => judge_restart(node, now)?,
            Cause::Message(received) => {
                self.must_recover |= std::mem::take(&mut self.must_notice_loss);
                self.judge_response(node, received)?;
                self.judge_rank(node, received)?;
            }
            Cause::Other => {}
        }

        if !self.must_recover {
            return Ok(());
        }
        if node.is_recovering() {
            return judge_recovering(node, sent);
        }

        // The node has ended its recovery in this step.
        self.must_recover = false;
        self.judge_end_of_recovery(node, cause)
    }

    /// Checks that a leader believes a response that cannot be outdated.
    fn judge_response(&mut self, node: &Node, received: &Received) -> Rule {
        let Received { from, header, .. } = received;
        let Content::Ack { last } = received.content else {
            return Ok(());
        };
        let RoleState::Leader(leader) = &node.state else {
            return Ok(());
        };
        let Some(follower) = node_index_of(from) else {
            return Ok(());
        };
        let is_for_this_leader =
            header.term == node.term() && header.leader.as_ref() == Some(&node.config().id);
        if !is_for_this_leader {
            return Ok(());
        }

        let is_current = self.responses[usize::from(follower)].add(header, leader.last_seq);
        if !is_current {
            return Ok(());
        }
        let Some((incarnation, match_index)) = node.known_copy(from) else {
            return Ok(());
        };

        forbid(
            incarnation != header.incarnation,
            "a leader must hear a follower that has restarted",
            "takes the newest incarnation of a follower for a former one",
        )?;

        // In raft, a follower keeps what it has confirmed in this term, even if the heartbeat overtook those entries.
        forbid(
            !is_raft(node) && last.is_some_and(|last| match_index > last),
            COUNT_ONLY_DISKS,
            "counts on more entries than a follower has just reported",
        )
    }

    /// Checks that a recovering node never leads a node with data. Outside raft it may lead until it meets one.
    fn judge_rank(&self, node: &Node, received: &Received) -> Rule {
        if is_from_recovering(&received.header) {
            let follows_sender = matches!(received.content, Content::FromLeader)
                && node.leader() == Some(&received.from);
            forbid(
                follows_sender && !node.is_recovering(),
                RECOVER_FIRST,
                "has data, and follows a node that lost its disk",
            )
        } else {
            forbid(
                self.must_recover && received.was_leader && node.is_leader(),
                RECOVER_FIRST,
                "lost its disk, and leads on after it met a node with data",
            )
        }
    }

    fn judge_end_of_recovery(&self, node: &Node, cause: &Cause) -> Rule {
        let Cause::Message(Received {
            header,
            content:
                Content::Restored {
                    incarnation,
                    commit,
                },
            ..
        }) = cause
        else {
            return judge_recovery_without_leader(node);
        };

        forbid(
            *incarnation != node.incarnation,
            RECOVER_FIRST,
            "ends its recovery on a message to a former incarnation",
        )?;

        // The leader may name too early an entry, so the simulator's own goal counts as well. The goal is a position in
        // the log of one leader, and is not checked under another. The result names that as `Exemption::LostDisk`.
        let misses_goal = self.goal.as_ref().is_some_and(|goal| {
            let is_same_leader = header.leader_term().as_ref() == Some(&goal.leader);
            is_same_leader && node.log().last_index() < goal.commit
        });
        forbid(
            misses_goal || !node.log().contains(commit.as_ref()),
            RECOVER_FIRST,
            "ends its recovery before it has caught up",
        )?;

        forbid(
            node.config().mode.elects_by_vote() && node.vote().is_none(),
            RECOVER_FIRST,
            "is free to vote in a term in which it may have voted before it lost its disk",
        )
    }
}

/// Checks a node that ends its recovery itself. Outside raft it may, if it leads and all members have responded: one
/// with data would have made it step down, so there is no data to copy.
fn judge_recovery_without_leader(node: &Node) -> Rule {
    // Only a leader has known copies, so with other members this also checks that the node leads.
    let has_responded = |id: &NodeId| *id == node.config().id || node.known_copy(id).is_some();
    forbid(
        is_raft(node) || !node.members().iter().all(has_responded),
        RECOVER_FIRST,
        "lost its disk, and acts as a full node before a leader allows it",
    )
}

fn judge_restart(node: &Node, now: Time) -> Rule {
    let earliest = now + node.config().election_timeout;
    forbid(
        node.election_deadline()
            .is_some_and(|deadline| deadline < earliest),
        "a node that returns must wait for a leader",
        "restarts, and gives a leader less than an election timeout to reach it",
    )
}

fn judge_recovering(node: &Node, sent: &[(NodeId, Message)]) -> Rule {
    forbid(
        is_raft(node) && node.is_leader(),
        RECOVER_FIRST,
        "lost its disk, and leads",
    )?;

    for (_, Message { header, body }) in sent {
        let what = match body {
            _ if !is_from_recovering(header) => "lost its disk, and does not say so in a message",
            Body::VotingRestored { .. } => "lost its disk, and ends the recovery of another node",
            Body::VoteResponse { granted: true, .. } if is_raft(node) => "lost its disk, and votes",
            Body::PreVote { .. } | Body::RequestVote { .. } if is_raft(node) => {
                "lost its disk, and asks for votes"
            }
            _ => continue,
        };
        return Err((RECOVER_FIRST, what));
    }
    Ok(())
}

impl World {
    /// Prepares the checks of a node that starts. `is_marked`: its disk says that it must recover.
    pub(super) fn begin_rejoin_check(&mut self, node_index: NodeIndex, is_marked: bool) {
        let goal = self.leader_node().map(|node| Goal {
            leader: LeaderTerm {
                term: node.term(),
                leader: node.config().id.clone(),
            },
            commit: node.commit_index(),
        });

        let check = &mut self.replica_mut(node_index).rejoin_check;
        *check = RejoinCheck {
            must_recover: check.must_recover || is_marked,
            goal,
            ..RejoinCheck::default()
        };
    }

    /// Checks that a raft leader lets a node vote again only after a majority has confirmed the leader without it.
    pub(super) fn check_restoring(&mut self, from: NodeIndex, to: NodeIndex, message: &Message) {
        let Body::VotingRestored { incarnation, .. } = message.body else {
            return;
        };
        let replica = self.replica(to);
        let is_addressee = |node: &Node| is_raft(node) && node.incarnation == incarnation;
        if !replica.node.as_ref().is_some_and(is_addressee) {
            return;
        }

        // The size of the majority is known only while the members are those of the plan.
        if self.checker.has_changed_members {
            return;
        }

        // The responses of `to` do not count while it recovers: `record_acknowledgement` leaves them out. The protocol
        // demands responses since `to` has caught up, but any since its start pass here.
        let confirming = self
            .node_indices()
            .filter(|&node| self.has_acknowledged(from, node, replica.started_at));

        if confirming.count() <= self.plan.nodes / 2 {
            let leader = node_id(from);
            let node = node_id(to);
            let what = format!(
                "{leader} lets {node} vote again, and no majority has confirmed {leader} since \
                {node} started"
            );
            self.fail(RECOVER_FIRST, what);
        }
    }

    /// Checks that a node which votes again has as many entries as were committed when it lost its disk.
    pub(super) fn check_restored(&mut self, node_index: NodeIndex) {
        let Some(node) = self.running_node(node_index) else {
            return;
        };
        let Some(DiskLoss { committed, .. }) = self.checker.record(node_index).disk_loss else {
            return;
        };

        let entries = node.log().last_index();
        if entries < committed {
            let what = format!(
                "{} may vote again with {entries} entries, though {committed} were committed \
                before it lost its disk",
                node_id(node_index)
            );
            self.fail("a node must catch up before it votes again", what);
        }
    }

    /// Checks that all messages name the same cluster: nodes of different clusters refuse each other for ever.
    pub(super) fn check_identity(&mut self, from: NodeIndex, cluster: Option<ClusterId>) {
        // In the other modes, or without a rule of Raft, an identity can vanish with the only node that knew it.
        if !self.checker.is_linearizable || !self.plan.raft_options.missing_rules.is_empty() {
            return;
        }
        let Some(cluster) = cluster else {
            return;
        };

        let (first_sender, known) = *self.checker.cluster.get_or_insert((from, cluster));
        if cluster != known {
            let what = format!(
                "{} founds a cluster of its own, apart from that of {}",
                node_id(from),
                node_id(first_sender)
            );
            self.fail("the nodes must form one cluster", what);
        }
    }
}
