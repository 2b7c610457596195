//! The node's side of a request, which the HTTP server has in a live cluster. Writes and linearizable reads become
//! inputs of the protocol. Weaker reads go directly to the store. The result returns to the [`Requester`].

use crate::model::plan::NodeIndex;
use crate::replica::protocol::Reply;
use crate::sim::clients::{ClientResponse, Request, RequestKind, Requester};
use crate::sim::replica::{NodeInput, NodeRequest};
use crate::sim::stepper::ManualResponse;
use crate::sim::trace::TraceEventKind;
use crate::sim::words;
use crate::sim::world::{SimEvent, World, node_index_of};

impl World {
    /// Handles a request that arrives at a node. A plan may name a node that does not exist.
    pub(in crate::sim) fn on_request(&mut self, node_index: NodeIndex, request: Request) {
        let Request { requester, kind } = request;
        if let Requester::Client { operation, .. } = requester {
            self.trace(node_index, || TraceEventKind::Requested { operation });
        }

        let replica = self.replicas.get(usize::from(node_index));
        let Some(node) = replica.and_then(|replica| replica.node.as_ref()) else {
            return self.reject(requester, ManualResponse::Unreachable, None);
        };
        let replica = self.replica(node_index);

        match kind {
            RequestKind::Write(write) => {
                self.deliver_input(node_index, NodeInput::Request(requester, write));
            }
            RequestKind::ReadLinearizable => {
                self.deliver_input(node_index, NodeInput::Request(requester, NodeRequest::Read));
            }
            // A paused node does not answer: the requester waits until its timeout.
            RequestKind::ReadLocal | RequestKind::ReadAtLeader if replica.is_paused => {}
            RequestKind::ReadLocal | RequestKind::ReadAtLeader if replica.has_failed => {
                self.connection_broken(requester);
            }
            RequestKind::ReadAtLeader if !node.is_leader() => {
                let leader = node.leader().and_then(node_index_of);
                self.reject(requester, ManualResponse::NotLeader, leader);
            }
            RequestKind::ReadLocal | RequestKind::ReadAtLeader => {
                self.read_store(node_index, requester);
            }
        }
    }

    /// Passes a reply of the protocol to its requester.
    pub(in crate::sim) fn on_reply(
        &mut self,
        node_index: NodeIndex,
        requester: Requester,
        reply: Reply,
    ) {
        self.stats.on_reply(&reply);

        match requester {
            Requester::Manual(number) => self.on_manual_reply(node_index, number, reply),
            Requester::Operator {
                operation,
                node_index: target,
            } => self.on_operator_reply(operation, target, Some(reply)),
            Requester::Client { .. } if reply == Reply::ReadReady => {
                self.read_store(node_index, requester);
            }
            Requester::Client {
                client, operation, ..
            } => {
                self.record_reply(node_index, client, operation, &reply);
                self.respond(requester, response_to(reply, node_index));
            }
        }
    }

    /// Traces a reply, and remembers an acknowledged write before its client learns of it.
    fn record_reply(
        &mut self,
        node_index: NodeIndex,
        client: u16,
        operation: usize,
        reply: &Reply,
    ) {
        let entry = match reply {
            Reply::Applied { version, .. } => Some(version),
            _ => None,
        };
        self.trace(node_index, || TraceEventKind::Replied {
            operation,
            entry: entry.cloned(),
            what: words::answer(reply),
        });

        if let Some(entry) = entry
            && let Some(open) = self.clients.open_operation(client, operation)
        {
            open.applied_as = Some(entry.clone());
        }
    }

    /// Answers a read from the node's store.
    fn read_store(&mut self, node_index: NodeIndex, requester: Requester) {
        let operation = match requester {
            Requester::Client { operation, .. } => operation,
            Requester::Manual(number) => return self.read_for_manual_request(node_index, number),
            Requester::Operator { .. } => return,
        };

        let read = &mut self.clients.operations[operation];
        if read.returned.is_none() {
            read.node = Some(node_index);
        }

        let key = self.clients.key(self.clients.operations[operation].key);
        let stored = self.replica(node_index).find(key);
        let found = stored.map(|stored| (stored.value.clone(), stored.version.as_ref().clone()));

        if self.is_traced() {
            let (value, entry) = found.clone().unzip();
            let what = self.history_value(value.as_ref()).to_string();
            self.trace(node_index, || TraceEventKind::Replied {
                operation,
                entry,
                what,
            });
        }
        self.respond(requester, ClientResponse::Value(found));
    }

    /// Tells a requester that its request had no effect. A manual request learns why, and a client which node leads.
    fn reject(&mut self, requester: Requester, why: ManualResponse, leader: Option<NodeIndex>) {
        match requester {
            Requester::Manual(number) => self.complete_manual_request(number, why),
            Requester::Client { .. } | Requester::Operator { .. } => {
                self.respond(requester, ClientResponse::NotExecuted(leader));
            }
        }
    }

    /// Tells a requester that its connection broke before a reply came.
    pub(in crate::sim) fn connection_broken(&mut self, requester: Requester) {
        match requester {
            Requester::Client { .. } => self.respond(requester, ClientResponse::Unknown),
            Requester::Operator {
                operation,
                node_index,
            } => self.on_operator_reply(operation, node_index, None),
            Requester::Manual(number) => {
                self.complete_manual_request(number, ManualResponse::Broken);
            }
        }
    }

    fn respond(&mut self, requester: Requester, answer: ClientResponse) {
        let arrival = self.now + self.client_latency(requester);
        self.queue
            .push(arrival, SimEvent::Answer { requester, answer });
    }
}

/// Converts the reply of node `sender` to what its client learns.
fn response_to(reply: Reply, sender: NodeIndex) -> ClientResponse {
    match reply {
        Reply::Applied { version, .. } => ClientResponse::Done(version),
        Reply::NoSuchKey => ClientResponse::NoSuchKey,
        Reply::PreconditionFailed { .. } => ClientResponse::PreconditionFailed,
        Reply::IdempotencyKeyReused => ClientResponse::IdempotencyKeyReused,
        Reply::NotLeader { leader, .. } => {
            // A hint to the same node would not help the client.
            let leader = leader.as_ref().and_then(node_index_of);
            ClientResponse::NotExecuted(leader.filter(|&leader| leader != sender))
        }
        Reply::Unknown { .. } | Reply::TimedOut { .. } => ClientResponse::Unknown,
        Reply::Unavailable { .. }
        | Reply::InvalidValue
        | Reply::Unsupported
        | Reply::Completed
        | Reply::Rejected { .. } => ClientResponse::NotExecuted(None),
        Reply::ReadReady => unreachable!("the store answers a read"),
    }
}
