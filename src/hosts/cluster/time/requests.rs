//! The requests of clients that wait at a node while the time stands still.
//!
//! The node's task lists a request if the batch that took it has not replied, and reports the reply when it comes. The
//! client may give up before that. The protocol does not learn of this, so a write can still take effect.

use std::sync::{Arc, OnceLock};

use tokio_util::sync::CancellationToken;

use crate::base::types::NodeId;
use crate::hosts::cluster::time::{ClusterTime, Envelope, Incident, Ticket, Timetable};
use crate::model::recording::OpenOperation;
use crate::model::wire::selection::{RequestSelection, position_among};
use crate::model::wire::time::EventSubject;
use crate::model::wire::waiting::RequestSummary;
use crate::replica::protocol::MessageKind;

/// The port shares it with the node's task.
#[derive(Debug)]
pub(crate) struct WaitingRequest {
    pub(crate) summary: RequestSummary,
    pub(crate) abandoned: CancellationToken,
    /// A step reports the reply even if it has come at once.
    is_always_reported: bool,
    operation: Option<Arc<OpenOperation>>,
    /// From the reply on, a step waits until the port has responded. It must not change what a confirmed read returns.
    step_waits: OnceLock<Option<Ticket>>,
}

impl WaitingRequest {
    pub(crate) fn new(
        summary: RequestSummary,
        operation: Option<Arc<OpenOperation>>,
        is_always_reported: bool,
    ) -> Arc<WaitingRequest> {
        Arc::new(WaitingRequest {
            summary,
            abandoned: CancellationToken::new(),
            is_always_reported,
            operation,
            step_waits: OnceLock::new(),
        })
    }
}

impl Timetable {
    /// Returns whether it was listed.
    fn remove_request(&mut self, request: &Arc<WaitingRequest>) -> bool {
        let index = self
            .requests
            .iter()
            .position(|listed| Arc::ptr_eq(listed, request));
        index.map(|index| self.requests.remove(index)).is_some()
    }

    /// Whether it is a heartbeat, or the response to one, that can confirm a read.
    pub(super) fn is_for_read(&self, envelope: &Envelope) -> bool {
        let leader = match envelope.message.kind() {
            MessageKind::Heartbeat => &envelope.from,
            MessageKind::HeartbeatAck => &envelope.to,
            _ => return false,
        };

        let last_seq = self.last_seq_before_reads.get(leader);
        last_seq.is_some_and(|last_seq| envelope.message.header.seq > *last_seq)
    }
}

impl ClusterTime {
    /// Call it before the node sends the messages of its batch.
    pub(crate) fn set_last_seq_before_reads(&self, node: &NodeId, last_seq: Option<u64>) {
        let of_leaders = &mut self.0.state.lock().last_seq_before_reads;

        match last_seq {
            Some(last_seq) => of_leaders.insert(node.clone(), last_seq),
            None => of_leaders.remove(node),
        };
    }

    pub(crate) fn list_request(&self, request: Arc<WaitingRequest>) {
        self.0.state.lock().requests.push(request);
    }

    pub(crate) fn requests(&self) -> Vec<Arc<WaitingRequest>> {
        self.0.state.lock().requests.clone()
    }

    /// Call it before the reply leaves the node's task.
    pub(crate) fn answer_request(&self, request: &Arc<WaitingRequest>, answer: EventSubject) {
        let node = &request.summary.node;
        request
            .step_waits
            .get_or_init(|| self.begin_departure([node, node]));

        let mut state = self.0.state.lock();
        let has_waited = state.remove_request(request);
        if (has_waited || request.is_always_reported) && !request.abandoned.is_cancelled() {
            state.note(Incident::Answer(answer));
        }
    }

    /// Returns the selection that fits only this request.
    pub(crate) fn selection_of(&self, request: &Arc<WaitingRequest>) -> RequestSelection {
        let node = &request.summary.node;
        let mut at_node = self.requests();
        at_node.retain(|listed| listed.summary.node == *node);

        RequestSelection {
            to: Some(node.clone()),
            position: position_among(&at_node, |listed| Arc::ptr_eq(listed, request)),
        }
    }

    /// Its client gives up. Returns false if the request has not been waiting.
    pub(crate) fn abandon_request(&self, request: &Arc<WaitingRequest>) -> bool {
        let mut state = self.0.state.lock();

        if let Some((operation, recorder)) = request.operation.as_ref().zip(state.recorder.as_ref())
        {
            operation.end(recorder);
        }
        request.abandoned.cancel();
        state.remove_request(request)
    }
}
