//! Single requests to one node, from a [`Stepper`](crate::sim::stepper::Stepper) or a liveness check.
//!
//! Unlike the operations of simulated clients, they are not retried and do not enter the history. The caller gets the
//! number of the request, lets time pass until `has_answer` is true, and then calls `take_answer`.

use crate::base::types::EntryId;
use crate::base::value::{Key, Value};
use crate::model::plan::NodeIndex;
use crate::replica::protocol::Reply;
use crate::sim::clients::{Request, RequestKind, Requester};
use crate::sim::queue::Nanos;
use crate::sim::world::{SimEvent, World};

/// What a node answers to a single request.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum ManualResponse {
    Reply(Reply),
    /// The value and the entry that wrote it; `None`: there is no such key.
    Found(Option<(Value, EntryId)>),
    NotLeader,
    /// The node is down: its port refuses the connection.
    Unreachable,
    /// The connection broke before an answer came.
    Broken,
}

#[derive(Debug)]
pub(super) struct PendingManualRequest {
    key: Key,
    response: Option<ManualResponse>,
}

impl World {
    /// Sends a request about the key with the number `key`. Returns the number of the request.
    pub(super) fn send_manual_request(
        &mut self,
        node_index: NodeIndex,
        key: u16,
        kind: RequestKind,
    ) -> usize {
        let number = self.open_manual_request(self.clients.key(key).clone());
        self.dispatch_manual_request(node_index, number, kind, 0);
        number
    }

    /// Returns the number of a new request, which is not sent yet.
    pub(super) fn open_manual_request(&mut self, key: Key) -> usize {
        self.manual_requests.push(PendingManualRequest {
            key,
            response: None,
        });
        self.manual_requests.len() - 1
    }

    /// Lets an open request reach its node, after the usual latency and `delay`.
    pub(super) fn dispatch_manual_request(
        &mut self,
        node_index: NodeIndex,
        number: usize,
        kind: RequestKind,
        delay: Nanos,
    ) {
        let requester = Requester::Manual(number);
        let at = self.now + self.client_latency(requester) + delay;

        let request = Request { requester, kind };
        self.queue.push(
            at,
            SimEvent::Request {
                node_index,
                request,
            },
        );
    }

    pub(super) fn has_answer(&self, number: usize) -> bool {
        self.manual_requests[number].response.is_some()
    }

    pub(super) fn take_answer(&mut self, number: usize) -> Option<ManualResponse> {
        self.manual_requests[number].response.take()
    }

    pub(super) fn on_manual_reply(&mut self, node_index: NodeIndex, number: usize, reply: Reply) {
        match reply {
            Reply::ReadReady => self.read_for_manual_request(node_index, number),
            reply => self.complete_manual_request(number, ManualResponse::Reply(reply)),
        }
    }

    pub(super) fn read_for_manual_request(&mut self, node_index: NodeIndex, number: usize) {
        let key = &self.manual_requests[number].key;
        let slot = self.replica(node_index).find(key);
        let found = slot.map(|slot| (slot.value.clone(), slot.version.as_ref().clone()));
        self.complete_manual_request(number, ManualResponse::Found(found));
    }

    pub(super) fn complete_manual_request(&mut self, number: usize, response: ManualResponse) {
        self.manual_requests[number].response = Some(response);
    }
}
