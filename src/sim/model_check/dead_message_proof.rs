//! Verifies that the messages which a search took for dead (`dead_messages.rs`) are dead.
//!
//! Take any run within the bounds, and leave out the arrivals of dead messages. The nodes go through the same states if
//! three things hold, also under other names of the nodes:
//!
//! 1. No node returns to an earlier epoch. [`StateTables::outcome`] checks that during the search.
//! 2. A dead message does not change its receiver, and every response to it is dead as well.
//! 3. Its sender does not change if a port refuses it.
//!
//! The proof tries every message that occurred on every state of a running node that occurred. Of states that differ
//! only in names, one is enough, because each message is tried under all names. The responses are verified like
//! messages that occurred.

use std::collections::{BTreeMap, HashSet};

use crate::replica::protocol::MessageKind;
use crate::sim::hasher::NumberHasherBuilder;
use crate::sim::model_check::dead_messages::{ANY, Epoch, MessageFacts, NEVER, epoch};
use crate::sim::model_check::envelope::Envelope;
use crate::sim::model_check::interner::Fingerprinted;
use crate::sim::model_check::replica::{NodeEvent, Replica};
use crate::sim::model_check::state_tables::StateTables;

/// Whether every message that `tables` takes for dead is dead.
pub(super) fn proves_dead_messages(tables: &StateTables) -> bool {
    if !tables.epochs_increase {
        return false;
    }

    let mut proof = Proof {
        tables,
        unchecked: Worklist::default(),
        replicas: distinct_replicas(tables),
        refusals: BTreeMap::new(),
    };
    for at in 0..tables.envelopes.len() as u32 {
        proof.unchecked.add(tables.envelopes.get(at), tables);
    }

    proof.arrivals_change_nothing() && proof.refusals_change_nothing()
}

struct Proof<'a> {
    tables: &'a StateTables,
    unchecked: Worklist,
    /// The states of each node.
    replicas: Vec<Vec<TestedReplica<'a>>>,
    /// By sender, receiver and kind of message: from which epoch on the sender must ignore that the port refuses it.
    refusals: BTreeMap<(usize, usize, MessageKind), Epoch>,
}

impl Proof<'_> {
    /// Checks the second condition, and collects the refusals for the third.
    fn arrivals_change_nothing(&mut self) -> bool {
        while let Some(envelope) = self.unchecked.envelopes.pop() {
            let facts = MessageFacts::new(&envelope, self.tables);
            if facts.death.receiver == NEVER {
                continue;
            }

            // A response opens no connection, so no port refuses it.
            if !facts.is_answer {
                let link = (facts.from, facts.to, facts.kind);
                let since = self.refusals.entry(link).or_insert(NEVER);
                *since = facts.death.sender.min(*since);
            }
            if !self.arrival_changes_nothing(&envelope, facts) {
                return false;
            }
        }
        true
    }

    /// Tries a message on each state of its receiver in which it may be dead.
    fn arrival_changes_nothing(&mut self, envelope: &Envelope, facts: MessageFacts) -> bool {
        let receivers = self.replicas[facts.to].iter_mut();

        for receiver in receivers.filter(|replica| replica.epoch >= facts.death.receiver) {
            let Some(responses) = receiver.answers(envelope, facts, self.tables) else {
                return false;
            };

            for response in responses {
                if !dies_with_request(MessageFacts::new(&response, self.tables), facts) {
                    return false;
                }
                self.unchecked.add(&response, self.tables);
            }
        }
        true
    }

    /// Checks the third condition.
    fn refusals_change_nothing(&mut self) -> bool {
        for (&(from, to, kind), &since) in &self.refusals {
            let senders = self.replicas[from].iter_mut();

            for sender in senders.filter(|replica| replica.epoch >= since) {
                let sent = sender.send_unchanged(NodeEvent::Refusal(to, kind), self.tables);
                if sent.is_none_or(|sent| !sent.is_empty()) {
                    return false;
                }
            }
        }
        true
    }
}

/// Whether a response is dead whenever its request is. The sender of the request receives the response.
fn dies_with_request(response: MessageFacts, request: MessageFacts) -> bool {
    response.to == request.from
        && response.death.receiver <= request.death.sender
        && response.death.sender == ANY
}

/// The messages that are still to be checked. Each enters once.
#[derive(Default)]
struct Worklist {
    envelopes: Vec<Envelope>,
    seen: HashSet<u128, NumberHasherBuilder>,
}

impl Worklist {
    /// Adds `envelope` under all names of the nodes.
    fn add(&mut self, envelope: &Envelope, tables: &StateTables) {
        for names in tables.renamings().iter() {
            if self.seen.insert(envelope.fingerprint(names)) {
                self.envelopes.push(envelope.renamed(names));
            }
        }
    }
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
        let replica = tables.replicas.get(at);
        let fingerprints = tables.replicas.fingerprints(at);

        // The smallest fingerprint is the same under all names.
        let key = fingerprints.iter().copied().min().unwrap_or(0);
        if replica.node().is_some() && seen.insert(key) {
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
        let arrival = |late| NodeEvent::Arrival { envelope, late };

        let mut answers = self.send_unchanged(arrival(false), tables)?;
        if facts.depends_on_heard_leader && self.replica.follows_leader() {
            answers.extend(self.send_unchanged(arrival(true), tables)?);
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
        if result.replica.fingerprint(tables.renamings().identity()) != self.fingerprint {
            return None;
        }

        self.spare = Some(result.replica);
        Some(result.sent)
    }
}
