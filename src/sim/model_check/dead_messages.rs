//! Dead messages: those that can never have an effect again.
//!
//! A node goes through *epochs*. In each term it may collect votes, then lead, then do neither. It never returns to an
//! earlier epoch. So a vote is dead when the candidate no longer collects votes in that term, and knows the voter's
//! term. A response to a leader is dead when the leader no longer leads that term. A request is dead when its response
//! would be dead.
//!
//! This relies on knowledge of the protocol, so `dead_message_proof.rs` verifies it at the end of each search.

use crate::base::types::{Election, Term};
use crate::replica::protocol::{Body, Message, MessageKind};
use crate::sim::model_check::envelope::Envelope;
use crate::sim::model_check::replica::Replica;
use crate::sim::model_check::state_tables::StateTables;

/// How far a node has come: three epochs for each term.
pub(super) type Epoch = u64;

/// Every node has reached this epoch.
pub(super) const ANY: Epoch = 0;

/// No node reaches this epoch.
pub(super) const NEVER: Epoch = Epoch::MAX;

/// The epoch in which a node collects votes for `term`.
const fn votes_in(term: Term) -> Epoch {
    3 * term
}

/// The epoch in which a node leads `term`.
const fn leads_in(term: Term) -> Epoch {
    3 * term + 1
}

/// The epoch after these, or of a node that did neither.
const fn done_with(term: Term) -> Epoch {
    3 * term + 2
}

pub(super) fn epoch(replica: &Replica) -> Epoch {
    let term = replica.disk().durable_state().hard_state.term;
    match replica.node() {
        Some(node) if node.is_leader() => leads_in(node.term()),
        Some(node) if node.collects_votes() => votes_in(node.term()),
        Some(_) | None => done_with(term),
    }
}

/// A message is dead once both its receiver and its sender have reached these epochs.
#[derive(Debug, Clone, Copy)]
pub(super) struct Death {
    pub(super) receiver: Epoch,
    pub(super) sender: Epoch,
}

impl Death {
    fn at_receiver(receiver: Epoch) -> Death {
        Death {
            receiver,
            sender: ANY,
        }
    }
}

/// The facts about a message that are needed in every cluster state.
#[derive(Debug, Clone, Copy)]
pub(super) struct MessageFacts {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) kind: MessageKind,
    pub(super) is_answer: bool,
    /// Whether the effect depends on when the receiver last heard a leader.
    pub(super) depends_on_heard_leader: bool,
    pub(super) death: Death,
}

impl MessageFacts {
    pub(super) fn new(envelope: &Envelope, tables: &StateTables) -> MessageFacts {
        let message = &envelope.message;

        MessageFacts {
            from: envelope.from,
            to: envelope.to,
            kind: message.kind(),
            is_answer: message.is_answer(),
            depends_on_heard_leader: matches!(
                message.body,
                Body::PreVote { .. } | Body::RequestVote { .. } | Body::Ping
            ),
            death: death(message, tables.election(), tables.highest_raft_term),
        }
    }
}

fn death(message: &Message, election: Election, highest_raft_term: Term) -> Death {
    let is_raft = election == Election::Raft;
    let term = message.header.term;

    match &message.body {
        // A candidate asks for pre-votes, and with `bully` for votes, before it begins the term.
        Body::VoteResponse {
            term: asked, pre, ..
        } if *pre || !is_raft => Death::at_receiver(votes_in(*asked)),

        // The election must be over, and the candidate must know the voter's term.
        Body::VoteResponse { term: asked, .. } => {
            Death::at_receiver(leads_in(*asked).max(votes_in(term)))
        }

        // These answer the leader of one term.
        Body::HeartbeatAck { .. } | Body::AppendAck(_) | Body::SnapshotAck { .. } => {
            Death::at_receiver(done_with(term))
        }

        // A request for a pre-vote does not change its receiver.
        Body::PreVote { .. } => Death {
            receiver: ANY,
            sender: votes_in(term),
        },

        // The refusal carries the voter's term, which may be news to the candidate until it has the highest one.
        Body::RequestVote { .. } if is_raft => Death {
            receiver: votes_in(term + 1),
            sender: leads_in(term).max(votes_in(highest_raft_term)),
        },

        // Even an old message of a leader makes its receiver answer with a higher term, which the leader may not know.
        Body::Heartbeat { .. }
        | Body::Append { .. }
        | Body::InstallSnapshot(_)
        | Body::RequestVote { .. }
        | Body::Ping
        | Body::Pong { .. }
        | Body::TimeoutNow { .. }
        | Body::ReadIndex
        | Body::ReadIndexResponse { .. }
        | Body::VotingRestored { .. }
        | Body::LegacyHeartbeat
        | Body::LegacyMap { .. }
        | Body::LegacyAck { .. } => Death {
            receiver: NEVER,
            sender: NEVER,
        },
    }
}
