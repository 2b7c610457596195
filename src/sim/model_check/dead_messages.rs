//! Dead messages: those that can never have an effect again.
//!
//! A node goes through *epochs*. In each term it may collect votes, then lead, then do neither. It never returns to an
//! earlier epoch. So a vote is dead when the candidate no longer collects votes in that term, and knows the voter's
//! term. A response to a leader is dead when the leader no longer leads that term. A request is dead when its response
//! would be dead.
//!
//! This relies on knowledge of the protocol. So [`proves_dead_messages`] verifies it with every message and every node
//! state that occurred. Take any run within the bounds, and leave out the arrivals of dead messages. The nodes go
//! through the same states if three things hold, also under other names of the nodes. First, no node returns to an
//! earlier epoch, which [`StateTables::outcome`] checks. Second, a dead message changes nothing, and every response to
//! it is dead as well. Third, its sender does not change if a port refuses it. The responses are verified like messages
//! that occurred.

use std::collections::{BTreeMap, HashSet};

use crate::base::types::{Election, Term};
use crate::replica::protocol::{Body, Message, MessageKind};
use crate::sim::hasher::NumberHasherBuilder;
use crate::sim::model_check::envelope::Envelope;
use crate::sim::model_check::replica::{NodeEvent, Replica};
use crate::sim::model_check::state_tables::{Fingerprinted, StateTables};

/// How far a node has come: three epochs for each term.
pub(super) type Epoch = u64;

const NEVER: Epoch = Epoch::MAX;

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

#[derive(Debug, Clone, Copy)]
pub(super) struct MessageFacts {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) kind: MessageKind,
    pub(super) is_answer: bool,
    /// Whether the effect depends on when the receiver last heard a leader.
    pub(super) depends_on_heard_leader: bool,
    /// The message is dead once the receiver has reached this epoch and the sender has reached `dead_at_sender`.
    pub(super) dead_at_receiver: Epoch,
    pub(super) dead_at_sender: Epoch,
}

impl MessageFacts {
    pub(super) fn new(envelope: &Envelope, tables: &StateTables) -> MessageFacts {
        let message = &envelope.message;
        let (dead_there, dead_here) = death(message, tables.election(), tables.highest_raft_term);
        MessageFacts {
            from: envelope.from,
            to: envelope.to,
            kind: message.kind(),
            is_answer: message.is_answer(),
            depends_on_heard_leader: matches!(
                message.body,
                Body::PreVote { .. } | Body::RequestVote { .. } | Body::Ping
            ),
            dead_at_receiver: dead_there,
            dead_at_sender: dead_here,
        }
    }
}

/// Returns the epochs of the receiver and of the sender from which on a message is dead.
fn death(message: &Message, election: Election, highest_raft_term: Term) -> (Epoch, Epoch) {
    let (is_raft, term) = (election == Election::Raft, message.header.term);
    match &message.body {
        // The sender of a pre-vote has not begun the term yet. Neither has the sender of a vote request in bully.
        Body::VoteResponse { term, pre, .. } if *pre || !is_raft => (votes_in(*term), 0),
        Body::VoteResponse { term: asked, .. } => (leads_in(*asked).max(votes_in(term)), 0),
        // These answer the leader of one term.
        Body::HeartbeatAck { .. } | Body::AppendAck(_) | Body::SnapshotAck { .. } => {
            (done_with(term), 0)
        }
        // A request for a pre-vote does not change its receiver.
        Body::PreVote { .. } => (0, votes_in(term)),
        // The refusal carries the voter's term, which may be news to the candidate until it has the highest one.
        Body::RequestVote { .. } if is_raft => {
            let knows_all_terms = votes_in(highest_raft_term);
            (votes_in(term + 1), leads_in(term).max(knows_all_terms))
        }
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
        | Body::LegacyAck { .. } => (NEVER, NEVER),
    }
}

/// From which epoch on a sender must ignore that a port refuses such a message.
type Refusals = BTreeMap<(usize, usize, MessageKind), Epoch>;

/// Whether every message that `tables` takes for dead is dead.
pub(super) fn proves_dead_messages(tables: &StateTables) -> bool {
    let mut seen: HashSet<u128, NumberHasherBuilder> = HashSet::default();
    let all = (0..tables.envelopes.len() as u32).map(|at| tables.envelopes.get(at));
    let mut waiting: Vec<Envelope> = all
        .flat_map(|one| unseen_renamings(one, &mut seen, tables))
        .collect();
    let (mut replicas, mut refusals) = (distinct_replicas(tables), Refusals::new());
    while let Some(envelope) = waiting.pop() {
        let facts = MessageFacts::new(&envelope, tables);
        if facts.dead_at_receiver == Epoch::MAX {
            continue;
        }
        if !facts.is_answer {
            let link = (facts.from, facts.to, facts.kind);
            let since = refusals.entry(link).or_insert(Epoch::MAX);
            *since = facts.dead_at_sender.min(*since);
        }
        for tried in replicas[facts.to]
            .iter_mut()
            .filter(|replica| replica.epoch >= facts.dead_at_receiver)
        {
            let Some(answers) = tried.answers(&envelope, facts, tables) else {
                return false;
            };
            for answer in answers {
                let back = MessageFacts::new(&answer, tables);
                let dies = back.to == facts.from && back.dead_at_receiver <= facts.dead_at_sender;
                if !dies || back.dead_at_sender > 0 {
                    return false;
                }
                waiting.extend(unseen_renamings(&answer, &mut seen, tables));
            }
        }
    }
    refusals.into_iter().all(|((from, to, kind), since)| {
        let mut late = replicas[from]
            .iter_mut()
            .filter(|replica| replica.epoch >= since);
        late.all(|replica| {
            replica
                .send_unchanged(NodeEvent::Refusal(to, kind), tables)
                .is_some_and(|sent| sent.is_empty())
        })
    })
}

/// Returns `envelope` under all names of the nodes, except those that were seen.
fn unseen_renamings(
    envelope: &Envelope,
    seen: &mut HashSet<u128, NumberHasherBuilder>,
    tables: &StateTables,
) -> Vec<Envelope> {
    let new = tables
        .renamings()
        .filter(|names| seen.insert(envelope.fingerprint(names)));
    new.map(|names| envelope.renamed(names)).collect()
}

/// A state of a node, to test messages on.
struct TestedReplica<'a> {
    replica: &'a Replica,
    epoch: Epoch,
    fingerprint: u128,
    /// A copy for the next test. A test that changes the node uses it up.
    spare: Option<Replica>,
}

/// Returns the states of running nodes that differ in more than names, for each node.
fn distinct_replicas(tables: &StateTables) -> Vec<Vec<TestedReplica<'_>>> {
    let mut seen: HashSet<u128, NumberHasherBuilder> = HashSet::default();
    let mut replicas: Vec<Vec<TestedReplica<'_>>> =
        (0..tables.nodes()).map(|_| Vec::new()).collect();
    for at in 0..tables.replicas.len() as u32 {
        let (replica, fingerprints) = (tables.replicas.get(at), tables.replicas.fingerprints(at));
        if replica.node().is_some() && seen.insert(fingerprints.iter().copied().min().unwrap_or(0))
        {
            replicas[replica.at()].push(TestedReplica {
                replica,
                epoch: epoch(replica),
                fingerprint: fingerprints[0],
                spare: None,
            });
        }
    }
    replicas
}

impl TestedReplica<'_> {
    /// Returns the responses to a message, at any time of its arrival; `None`: the message changes the node.
    fn answers(
        &mut self,
        envelope: &Envelope,
        facts: MessageFacts,
        tables: &StateTables,
    ) -> Option<Vec<Envelope>> {
        let now = NodeEvent::Arrival {
            envelope,
            late: false,
        };
        let mut answers = self.send_unchanged(now, tables)?;
        if facts.depends_on_heard_leader && self.replica.follows_leader() {
            let late = NodeEvent::Arrival {
                envelope,
                late: true,
            };
            answers.extend(self.send_unchanged(late, tables)?);
        }
        Some(answers)
    }

    /// Returns the messages that an event makes the node send. Returns `None` if the event also changes the node.
    fn send_unchanged(
        &mut self,
        event: NodeEvent<'_>,
        tables: &StateTables,
    ) -> Option<Vec<Envelope>> {
        let spare = self.spare.take().unwrap_or_else(|| self.replica.clone());
        let result = spare.apply(event, &tables.node_configs);
        let own = tables.renamings().next().unwrap_or(&[]);
        let stays = result.replica.fingerprint(own) == self.fingerprint;
        self.spare = stays.then_some(result.replica);
        stays.then_some(result.sent)
    }
}
