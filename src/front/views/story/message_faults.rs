//! Describes what happens to single messages in shrunk runs, whose plan lists the delivery of each message.

use std::collections::BTreeSet;

use crate::front::views::story::digest::{About, Delivery};
use crate::front::views::story::names::{effect, node, some, span};
use crate::front::views::story::{Narrator, SentenceKind, stamp};
use crate::model::plan::{NodeIndex, Plan};
use crate::replica::protocol::{Body, Message};
use crate::sim::trace::Arrival;
use crate::sim::{TraceEventKind, words};

/// Plans that decide more deliveries are not described message by message.
const MANY: usize = 30;

/// The messages whose delivery the plan decides.
#[derive(Debug, Default)]
pub(super) struct MessageFaults {
    decided: BTreeSet<(NodeIndex, NodeIndex, u32)>,
    /// The delayed messages, with their story events.
    late: Vec<((NodeIndex, NodeIndex, u32), usize)>,
}

impl MessageFaults {
    pub(super) fn of(plan: &Plan) -> MessageFaults {
        let deliveries = plan
            .deliveries
            .iter()
            .filter(|deliveries| deliveries.len() <= MANY)
            .flatten();
        MessageFaults {
            decided: deliveries
                .map(|delivery| (delivery.from, delivery.to, delivery.nth))
                .collect(),
            late: Vec::new(),
        }
    }
}

impl Narrator<'_> {
    pub(super) fn tell_message_fault(&mut self, index: NodeIndex, what: &TraceEventKind) {
        match what {
            TraceEventKind::Sent {
                to,
                nth,
                message,
                arrival,
            } if self.message_faults.decided.contains(&(index, *to, *nth)) => {
                self.tell_delivery((index, *to, *nth), message, *arrival);
            }
            TraceEventKind::Arrived { from, nth } => self.tell_late((*from, index, *nth)),
            _ => {}
        }
    }

    fn tell_delivery(
        &mut self,
        which: (NodeIndex, NodeIndex, u32),
        message: &Message,
        arrival: Arrival,
    ) {
        let latency = self.plan.scale.latency * 1000;
        let (from, to, _) = which;
        let kind = format!("{}'s {} to {}", node(from), noun(message), node(to));
        let (delivery, how) = match (arrival.arrives, arrival.again) {
            (None, _) => (Delivery::Lost, String::new()),
            (Some(first), Some(second)) => (
                Delivery::Duplicated,
                format!(", {} apart", span(second - first)),
            ),
            (Some(arrives), None) => {
                let late = arrives.saturating_sub(self.now.1 + latency);
                (Delivery::Delayed, format!(" by {}", span(late)))
            }
        };
        let text = format!("{kind} {}{how}.", delivery.singular());
        let story_event = self.say(SentenceKind::Fault, About::Message { kind, delivery }, text);
        if arrival.arrives.is_some() && arrival.again.is_none() {
            self.message_faults.late.push((which, story_event));
        }
    }

    /// Says that a delayed message arrives, if something else happened meanwhile.
    fn tell_late(&mut self, which: (NodeIndex, NodeIndex, u32)) {
        let Some(at) = self
            .message_faults
            .late
            .iter()
            .position(|(late, _)| *late == which)
        else {
            return;
        };
        let (_, story_event) = self.message_faults.late.remove(at);
        let (from, to, nth) = which;
        let happened = self.story_events[story_event + 1..]
            .iter()
            .any(|story_event| matches!(story_event.about, About::Course | About::Aside));
        if let (true, Some(sent_message)) = (happened, self.cluster.sent_message(from, to, nth)) {
            let (what, sent) = (noun(sent_message.message), stamp(sent_message.sent));
            let text = format!(
                "{}'s {what}, sent at {sent}, reaches {} only now.",
                node(from),
                node(to)
            );
            self.say(SentenceKind::Fault, About::Aside, text);
        }
    }
}

/// Names a message, or the effects of its entries.
fn noun(message: &Message) -> String {
    match &message.body {
        Body::Append { entries, .. } if !entries.is_empty() => {
            let effects: Vec<String> = entries.iter().map(effect).collect();
            format!("replication message with {}", some(&effects))
        }
        _ => words::kind(message.kind()),
    }
}
