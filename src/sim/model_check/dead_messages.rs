//! Dead messages: those that can never have an effect again.
//!
//! A node goes through *epochs*. In each term it may collect votes, then lead, then do neither. It never returns to an
//! earlier epoch. So a vote is dead when the candidate no longer collects votes in that term, and knows the voter's
//! term. A response to a leader is dead when the leader no longer leads that term. A request is dead when its response
//! would be dead.
//!
//! ```text
//! epoch   3             4             5              6             7             8
//!         votes_in(1)   leads_in(1)   done_with(1)   votes_in(2)   leads_in(2)   done_with(2)
//! ```
//!
//! A node may skip epochs: a follower of term 1 is in `done_with(1)` at once. A [`Death`] uses epochs as lower bounds.
//! So there `votes_in(2)` means "has term 2 or a later one", `leads_in(2)` means "has also stopped collecting votes for
//! term 2", and `done_with(2)` means "will never lead term 2 from now on".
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

/// The epoch in which a node has `term`, but neither collects votes for it nor leads it.
const fn done_with(term: Term) -> Epoch {
    3 * term + 2
}

pub(super) fn epoch(replica: &Replica) -> Epoch {
    // A node that is down has only the term on its disk.
    let term_on_disk = replica.disk().durable_state().hard_state.term;
    match replica.node() {
        Some(node) if node.is_leader() => leads_in(node.term()),
        Some(node) if node.collects_votes() => votes_in(node.term()),
        Some(_) | None => done_with(term_on_disk),
    }
}

/// A message is dead once both its receiver and its sender have reached these epochs.
#[derive(Debug, Clone, Copy)]
pub(super) struct Death {
    pub(super) receiver: Epoch,
    pub(super) sender: Epoch,
}

impl Death {
    /// The message may always have an effect.
    const NEVER: Death = Death {
        receiver: NEVER,
        sender: NEVER,
    };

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

/// Returns from which epochs on `message` is dead. No node exceeds `highest_raft_term` within the bounds of the search.
///
/// A response depends only on its receiver. A request also depends on its sender, which would receive the response.
fn death(message: &Message, election: Election, highest_raft_term: Term) -> Death {
    let is_raft = election == Election::Raft;
    let term = message.header.term;

    match &message.body {
        // A candidate counts pre-votes, and the votes of `bully`, before it begins the term of the election. Once it
        // has that term, it ignores them. `lowest-id` has no votes.
        Body::VoteResponse {
            term: election_term,
            pre,
            ..
        } if *pre || !is_raft => Death::at_receiver(votes_in(*election_term)),

        // A `raft` candidate counts votes within the term of the election. The header has the voter's term, which may
        // be higher and would then raise the term of the candidate.
        Body::VoteResponse {
            term: election_term,
            ..
        } => {
            let election_is_over = leads_in(*election_term);
            let knows_voters_term = votes_in(term);
            Death::at_receiver(election_is_over.max(knows_voters_term))
        }

        // Only the leader of `term` uses these responses.
        Body::HeartbeatAck { .. } | Body::AppendAck(_) | Body::SnapshotAck { .. } => {
            Death::at_receiver(done_with(term))
        }

        // A request for a pre-vote does not change its receiver. The response is dead once the candidate has `term`.
        Body::PreVote { .. } => Death {
            receiver: ANY,
            sender: votes_in(term),
        },

        // A voter in a later term refuses, and does not change. The refusal carries the voter's term, which may be news
        // to the candidate until it has the highest one.
        Body::RequestVote { .. } if is_raft => {
            let has_later_term = votes_in(term + 1);
            let election_is_over = leads_in(term);
            let knows_every_term = votes_in(highest_raft_term);
            Death {
                receiver: has_later_term,
                sender: election_is_over.max(knows_every_term),
            }
        }

        // Even an old heartbeat, append or snapshot makes its receiver respond with a higher term, which the leader may
        // not know. The other messages have no rule. Keeping a message is always safe: it only adds states.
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
        | Body::ChapterHeartbeat
        | Body::ChapterMap { .. }
        | Body::ChapterAck { .. } => Death::NEVER,
    }
}
