//! Turns the messages of a simulated run into arrows: those between nodes, and the requests and replies of clients.

use std::collections::{BTreeMap, BTreeSet};

use crate::front::views::story::Narrator;
use crate::front::views::story::names::node;
use crate::front::views::story::operation_log::OperationRecord;
use crate::model::plan::{NodeIndex, Plan};
use crate::model::recording::fields::MessageFields;
use crate::model::recording::{MessageView, Topic};
use crate::model::wire::messages::{DeliveryStatus, describe_excerpt, label};
use crate::sim::{TraceEvent, TraceEventKind};

/// The sender, receiver and number of a message, and the time at which a copy of it arrives.
type Delivery = (NodeIndex, NodeIndex, u32, Option<u64>);

/// All times are in nanoseconds, as in a chart.
#[derive(Default)]
pub(super) struct Arrows {
    /// The shortest time that a message takes.
    pub(super) latency: u64,
    mean_jitter: u64,
    of_nodes: Vec<(Delivery, MessageView)>,
    /// The messages that arrived at dead nodes.
    refused: BTreeSet<Delivery>,
    of_clients: Vec<MessageView>,
    /// The last reply to each open operation, which completes it, as an index in `of_clients`.
    replies: BTreeMap<usize, usize>,
}

impl Arrows {
    pub(super) fn new(plan: &Plan) -> Arrows {
        Arrows {
            latency: (plan.scale.latency * 1000).max(1),
            mean_jitter: plan.scale.jitter * 500,
            ..Arrows::default()
        }
    }

    /// Draws an event that the narrator has just taken.
    pub(super) fn observe(&mut self, event: &TraceEvent, narrator: &Narrator) {
        let (index, at) = (event.node, event.at);
        let is_dead = narrator.cluster.is_dead(index);
        let open = |number| {
            narrator
                .operations
                .get(number)
                .filter(|record| record.ended.is_none())
        };
        match &event.what {
            TraceEventKind::Sent {
                to,
                nth,
                message,
                arrival,
            } => {
                let usual = at + self.latency + self.mean_jitter;
                let times = (at, arrival.arrives.unwrap_or(usual));
                let mut first = arrow(node(index), node(*to), times, &describe_excerpt(message, 0));
                first.kind = Topic::of(message.kind());
                first.fields = Some(MessageFields::of(message));
                let duplicate = arrival.again.map(|arrives| MessageView {
                    arrives,
                    text: format!("{} (a duplicate)", first.text),
                    ..first.clone()
                });
                first.label = label(message);
                let delivery = |arrives| (index, *to, *nth, arrives);
                self.of_nodes.push((delivery(arrival.arrives), first));
                self.of_nodes
                    .extend(duplicate.map(|second| (delivery(arrival.again), second)));
            }
            TraceEventKind::Arrived { from, nth } if is_dead => {
                self.refused.insert((*from, index, *nth, Some(at)));
            }
            TraceEventKind::Requested { operation } => {
                if let Some(record) = open(*operation) {
                    self.request(record, index, at, is_dead);
                }
            }
            TraceEventKind::Replied {
                operation, what, ..
            } => {
                if let Some(record) = open(*operation) {
                    let what = format!("{}: {what}", record.label());
                    let reply = arrow(node(index), record.lane(), (at, at + self.latency), &what);
                    self.replies.insert(*operation, self.of_clients.len());
                    self.of_clients.push(reply);
                }
            }
            TraceEventKind::Completed { operation, .. } => {
                if let Some(reply) = self.replies.remove(operation) {
                    self.of_clients[reply].arrives = at;
                }
            }
            _ => {}
        }
    }

    fn request(&mut self, record: &OperationRecord, to: NodeIndex, at: u64, is_dead: bool) {
        let (_, invoked) = record.invoked;
        let sent = match record.requested_nodes.len() {
            1 => invoked,
            _ => at.saturating_sub(self.latency).max(invoked),
        };
        let mut request = arrow(record.lane(), node(to), (sent, at), &record.label());
        if is_dead {
            request.fate = DeliveryStatus::Unreachable;
        }
        self.of_clients.push(request);
    }

    pub(super) fn finish(self) -> Vec<MessageView> {
        let of_nodes = self.of_nodes.into_iter().map(|(delivery, mut arrow)| {
            arrow.fate = match delivery {
                (.., None) => DeliveryStatus::Dropped,
                _ if self.refused.contains(&delivery) => DeliveryStatus::Unreachable,
                _ => DeliveryStatus::Delivered,
            };
            arrow
        });
        of_nodes.chain(self.of_clients).collect()
    }
}

fn arrow(from: String, to: String, (sent, arrives): (u64, u64), what: &str) -> MessageView {
    MessageView {
        text: format!("{from} → {to}: {what}"),
        from,
        to,
        kind: Topic::Clients,
        sent,
        arrives,
        fate: DeliveryStatus::Delivered,
        label: None,
        fields: None,
        arrow: None,
    }
}
