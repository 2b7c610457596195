//! The clients that wait for a reply from the task of a node.
//!
//! While the time stands still, the debugger shows them too: `time` lists them, and a step reports their replies.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::oneshot;

use crate::base::types::NodeId;
use crate::base::value::Key;
use crate::hosts::cluster::time::{ClusterTime, WaitingRequest};
use crate::model::host::{Caller, HostError};
use crate::model::losses::recent::AcknowledgedWrite;
use crate::model::recording::OpenOperation;
use crate::model::wire::time::EventSubject;
use crate::model::wire::waiting::{CallSummary, ReadAnswer, RequestSummary, WriteAnswer};
use crate::replica::protocol::{Node, Reply, RequestId};

pub(super) enum Awaited {
    /// With its key, and the beginning of its value unless it deletes the key.
    Write(Key, Option<Box<str>>),
    Read,
    /// A change of members, or a transfer.
    Change,
}

#[derive(Default)]
pub(super) struct PendingRequests {
    pub(super) clients: BTreeMap<RequestId, (oneshot::Sender<Reply>, Awaited)>,
    /// The requests whose replies get their place in the recording here.
    pub(super) operations: BTreeMap<RequestId, Arc<OpenOperation>>,
    /// The requests that the debugger shows.
    shown: BTreeMap<RequestId, Arc<WaitingRequest>>,
    last_request: u64,
    /// The requests up to this one are listed, if they have waited.
    last_listed: u64,
}

impl PendingRequests {
    pub(super) fn register(
        &mut self,
        reply_to: oneshot::Sender<Reply>,
        awaited: Awaited,
    ) -> RequestId {
        self.last_request += 1;
        let request = RequestId(self.last_request);
        self.clients.insert(request, (reply_to, awaited));
        request
    }

    /// Keeps what the port shares with this task.
    pub(super) fn share(
        &mut self,
        request: RequestId,
        operation: Option<Arc<OpenOperation>>,
        shown: Option<Arc<WaitingRequest>>,
    ) {
        if let Some(operation) = operation {
            self.operations.insert(request, operation);
        }
        if let Some(shown) = shown {
            self.shown.insert(request, shown);
        }
    }

    /// Registers a request that the cluster sent for `caller`. Returns `None` if the request must not be executed,
    /// because its client closed its connection while this node was paused or waited for its disk.
    pub(super) fn register_unless_abandoned(
        &mut self,
        caller: &Caller,
        reply_to: oneshot::Sender<Reply>,
    ) -> Option<RequestId> {
        if reply_to.is_closed() {
            return None;
        }

        // The client has left, but the cluster still waits for a reply.
        if caller.has_left() {
            let reason = HostError::Abandoned.to_string();
            let _ = reply_to.send(Reply::Unavailable { reason });
            return None;
        }

        Some(self.register(reply_to, Awaited::Change))
    }

    /// Lists the requests that are new since the last call, including those from before the time stopped.
    pub(super) fn list_waiting(&mut self, node: &NodeId, time: &ClusterTime) {
        let first = RequestId(self.last_listed + 1);
        self.last_listed = self.last_request;

        for (request, (client, awaited)) in self.clients.range(first..) {
            let Some(call) = awaited.summary().filter(|_| !client.is_closed()) else {
                continue;
            };

            let shown = self.shown.entry(*request).or_insert_with(|| {
                let node = node.clone();
                WaitingRequest::new(RequestSummary { node, call }, None, false)
            });
            time.list_request(shown.clone());
        }
    }

    /// Reports the reply to a request that the debugger shows. Returns whether its client has given up.
    pub(super) fn report_reply(
        &mut self,
        request: RequestId,
        reply: &Reply,
        node: &Node,
        time: &ClusterTime,
    ) -> bool {
        let Some(shown) = self.shown.remove(&request) else {
            return false;
        };

        time.answer_request(&shown, answer(&shown.summary, reply, node));
        shown.abandoned.is_cancelled()
    }

    /// Reports that no request will get its reply.
    pub(super) fn report_failure(&mut self, reason: &str, node: &Node, time: &ClusterTime) {
        let reason = reason.to_owned();
        let unknown = Reply::Unknown { reason };

        for request in Vec::from_iter(self.shown.keys().copied()) {
            self.report_reply(request, &unknown, node, time);
        }
    }
}

impl Awaited {
    fn summary(&self) -> Option<CallSummary> {
        match self {
            Awaited::Write(key, value) => Some(CallSummary::Write {
                key: key.clone(),
                value: value.as_deref().map(str::to_owned),
            }),
            Awaited::Read => Some(CallSummary::Read { key: None }),
            Awaited::Change => None,
        }
    }
}

fn answer(request: &RequestSummary, reply: &Reply, node: &Node) -> EventSubject {
    match request.call.clone() {
        CallSummary::Write { key, value } => {
            EventSubject::Answer(WriteAnswer::new(&request.node, key, value, reply))
        }
        CallSummary::Read { key } => {
            let stored = key.as_ref().and_then(|key| node.store().find(key));
            let stored = stored.map(|stored| AcknowledgedWrite::preview(&stored.value).into());
            EventSubject::Read(ReadAnswer::new(&request.node, key, stored, reply))
        }
    }
}
