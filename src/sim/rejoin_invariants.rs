//! Rules for nodes that restart, with their disks or without, and for their leaders (see
//! `replica/protocol/rejoin.rs`). The simulator keeps its own record of which node must recover, so that a node
//! cannot escape these rules by forgetting its loss.

use crate::base::types::{
    ClusterId, Election, EntryId, Incarnation, Index, LeaderTerm, NodeId, Term, Time, index_of,
};
use crate::model::plan::{MAX_NODES, NodeIndex, node_id};
use crate::replica::protocol::node::RoleState;
use crate::replica::protocol::{Body, Header, Input, Message, Node};
use crate::sim::world::{World, node_index_of};

const RECOVER_FIRST: &str = "a node that lost its disk must recover first";

/// An error names the invariant, and says how a node violates it in words that follow its name.
type Rule = Result<(), (&'static str, &'static str)>;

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
    Restored(Incarnation, Option<EntryId>),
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
            } => Content::Restored(*incarnation, commit.clone()),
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

/// The responses of one follower to one leader.
#[derive(Debug, Clone, Copy, Default)]
struct Responses {
    term: Term,
    highest_seq: u64,
    /// The incarnation that responded last.
    incarnation: Option<Incarnation>,
    /// No other incarnation has responded since the leader sent this message.
    since_seq: u64,
}

/// Checks the steps of one node.
#[derive(Debug, Default)]
pub(super) struct RejoinCheck {
    /// The node lost its disk, can know that, and no leader has ended its recovery.
    pub(super) must_recover: bool,
    /// The node has an empty disk without a mark, and the first message must make it notice the loss.
    pub(super) must_notice_loss: bool,
    /// The leader at the time of the node's start, and its commit index then.
    goal: Option<(LeaderTerm, Index)>,
    responses: [Responses; MAX_NODES],
}

impl RejoinCheck {
    /// Checks `node` after a step in which it sent `sent`.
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
        self.must_recover = false;
        self.judge_end_of_recovery(node, cause)
    }

    /// Checks that a leader believes a response that cannot be outdated.
    fn judge_response(&mut self, node: &Node, received: &Received) -> Rule {
        let Received { from, header, .. } = received;
        let (Content::Ack { last }, RoleState::Leader(leader), Some(follower)) =
            (&received.content, &node.state, node_index_of(from))
        else {
            return Ok(());
        };
        let term = node.term();
        if header.term != term || header.leader.as_ref() != Some(&node.config().id) {
            return Ok(());
        }
        let responses = &mut self.responses[usize::from(follower)];
        if responses.term != term {
            *responses = Responses {
                term,
                ..Responses::default()
            };
        }
        if responses.incarnation.replace(header.incarnation) != Some(header.incarnation) {
            responses.since_seq = leader.last_seq;
        }
        let is_newest = header.seq > responses.highest_seq.max(responses.since_seq);
        responses.highest_seq = responses.highest_seq.max(header.seq);
        let Some((incarnation, held)) = node.known_copy(from).filter(|_| is_newest) else {
            return Ok(());
        };
        forbid(
            incarnation != header.incarnation,
            "a leader must hear a follower that has restarted",
            "takes the newest incarnation of a follower for a former one",
        )?;
        // In raft, a follower keeps what it has confirmed in this term, even if the heartbeat overtook those entries.
        forbid(
            !is_raft(node) && last.is_some_and(|last| held > last),
            "a leader may count only what disks hold",
            "counts on more entries than a follower has just reported",
        )
    }

    /// Checks that a recovering node never leads a node with data.
    fn judge_rank(&self, node: &Node, received: &Received) -> Rule {
        if !is_from_recovering(&received.header) {
            let leads_on = self.must_recover && received.was_leader && node.is_leader();
            return forbid(
                leads_on,
                RECOVER_FIRST,
                "lost its disk, and leads on after it met a node with data",
            );
        }
        let follows = matches!(received.content, Content::FromLeader)
            && node.leader() == Some(&received.from);
        forbid(
            follows && !node.is_recovering(),
            RECOVER_FIRST,
            "has data, and follows a node that lost its disk",
        )
    }

    fn judge_end_of_recovery(&self, node: &Node, cause: &Cause) -> Rule {
        let Cause::Message(Received {
            header,
            content: Content::Restored(incarnation, commit),
            ..
        }) = cause
        else {
            // A node with data would have made a provisional leader step down.
            let has_responded =
                |id: &NodeId| *id == node.config().id || node.known_copy(id).is_some();
            let has_no_data_to_copy = !is_raft(node) && node.members().iter().all(has_responded);
            return forbid(
                !has_no_data_to_copy,
                RECOVER_FIRST,
                "lost its disk, and acts as a full node before a leader allows it",
            );
        };
        forbid(
            *incarnation != node.incarnation,
            RECOVER_FIRST,
            "ends its recovery on a message to a former incarnation",
        )?;
        let is_behind = self.goal.as_ref().is_some_and(|(leader, goal)| {
            header.leader_term().as_ref() == Some(leader) && node.log().last_index() < *goal
        });
        forbid(
            is_behind || !node.log().contains(commit.as_ref()),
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
        let goal = self.leader_node().map(|node| {
            let (term, leader) = (node.term(), node.config().id.clone());
            (LeaderTerm { term, leader }, node.commit_index())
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
        let is_meant = |node: &Node| is_raft(node) && node.incarnation == incarnation;
        if !replica.node.as_ref().is_some_and(is_meant) || self.checker.has_changed_members {
            return;
        }
        let confirms = |other: &NodeIndex| {
            *other == from
                || self.acknowledged_at[from as usize][*other as usize] >= replica.started_at
        };
        if self.node_indices().filter(confirms).count() <= self.plan.nodes / 2 {
            let (leader, node) = (node_id(from), node_id(to));
            let what = format!(
                "{leader} lets {node} vote again, and no majority has confirmed {leader} since {node} started"
            );
            self.fail(RECOVER_FIRST, what);
        }
    }

    /// Checks that all messages name the same cluster: nodes of different clusters refuse each other for ever.
    pub(super) fn check_identity(&mut self, from: NodeIndex, cluster: Option<ClusterId>) {
        // In the other modes, an identity can vanish with the only node that knew it.
        let Some(cluster) = cluster.filter(|_| self.checker.is_linearizable) else {
            return;
        };
        let (first, known) = *self.checker.cluster.get_or_insert((from, cluster));
        if known != cluster {
            let (node, first) = (node_id(from), node_id(first));
            let what = format!("{node} founds a cluster of its own, apart from that of {first}");
            self.fail("the nodes must form one cluster", what);
        }
    }
}
