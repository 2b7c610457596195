//! Describes the path to a violation: in sentences, and as events that a live cluster can repeat.

use crate::base::event::Event;
use crate::base::text::join_names;
use crate::base::types::{NodeId, Time};
use crate::model::wire::messages::describe_message;
use crate::replica::protocol::{Message, Status};
use crate::sim::model_check::bounds::{Bounds, Budget};
use crate::sim::model_check::envelope::Envelope;
use crate::sim::model_check::replica::StepResult;
use crate::sim::model_check::state::{ClusterState, Move, StateContext, Transition};
use crate::sim::model_check::state_tables::{NodeEventKey, StateTables};
use crate::sim::words::reported;

pub(crate) struct PathStep {
    pub(crate) sentence: String,
    pub(crate) event: PathEvent,
    /// The nodes after the step; `None` for one that is down.
    pub(crate) nodes: Vec<Option<Status>>,
}

pub(crate) enum PathEvent {
    /// Of a follower or a candidate.
    Timeout(NodeId),
    Heartbeat(NodeId),
    /// With the value of `x`.
    Write(NodeId, u32),
    /// The node crashes unless it is down, and starts again.
    Restart(NodeId),
    /// `is_late`: the receiver has not heard its leader for an election timeout.
    Delivery {
        message: PathMessage,
        is_late: bool,
    },
    /// The receiver crashes unless it is down, and its port refuses the message.
    Refusal(PathMessage),
    Loss(PathMessage),
    /// Something that no command causes, in words.
    Other(&'static str),
}

pub(crate) struct PathMessage {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    pub(crate) message: Message,
}

/// Describes each step of `path`, which begins at `state`.
pub(super) fn describe_path(
    mut state: ClusterState,
    path: &[Move],
    tables: &mut StateTables,
    bounds: &Bounds,
) -> Vec<PathStep> {
    let mut steps = Vec::new();
    for moved in path {
        let mut context = StateContext {
            state: &state,
            tables,
            bounds,
        };
        let Some(transition) = context.step(*moved) else {
            return steps;
        };
        let sentence = sentence(&state, *moved, transition, tables);
        let event = event(&state, *moved, tables);

        state.spent = transition.spent;
        state.replicas[transition.at] = transition.replica;
        if let Some((down, replica)) = transition.down {
            state.replicas[down] = replica;
        }

        let status = |replica: &u32| Some(tables.replicas.get(*replica).node()?.status(Time::ZERO));
        let nodes = state.replicas[..bounds.nodes].iter().map(status).collect();
        steps.push(PathStep {
            sentence,
            event,
            nodes,
        });
    }
    steps
}

fn event(state: &ClusterState, moved: Move, tables: &StateTables) -> PathEvent {
    let node = |at: usize| NodeId::nth(at + 1);
    let message = |number: u32| {
        let Envelope { from, to, message } = tables.envelopes.get(number).clone();
        PathMessage {
            from: node(from),
            to: node(to),
            message,
        }
    };

    match moved {
        Move::Timeout(at) if tables.replicas.get(state.replicas[at]).leads() => {
            PathEvent::Other("the timeout of a leader")
        }
        Move::Timeout(at) => PathEvent::Timeout(node(at)),
        Move::Heartbeat(at) => PathEvent::Heartbeat(node(at)),
        Move::Write(at) => PathEvent::Write(node(at), state.spent.of(Budget::Write) + 1),
        Move::Restart(at) => PathEvent::Restart(node(at)),

        Move::Deliver { again: true, .. } => {
            PathEvent::Other("a message that arrives and stays in flight")
        }
        Move::Deliver {
            message: number,
            late,
            ..
        } => PathEvent::Delivery {
            message: message(number),
            is_late: late,
        },
        Move::Refuse(number) => PathEvent::Refusal(message(number)),
        Move::Lose(number) => PathEvent::Loss(message(number)),
        Move::Tear { .. } | Move::InterruptedWrite(_) => {
            PathEvent::Other("a crash during a write to the disk")
        }
    }
}

fn name(at: usize) -> String {
    NodeId::nth(at + 1).to_string()
}

fn sentence(
    state: &ClusterState,
    moved: Move,
    transition: Transition,
    tables: &mut StateTables,
) -> String {
    let node = name(transition.at);
    let envelope = |message: u32| tables.envelopes.get(message).clone();
    let (begin, event) = match moved {
        Move::Deliver { message, late, .. } => {
            let Envelope {
                from,
                message: sent_message,
                ..
            } = envelope(message);
            let unheard = if late {
                ", which has not heard its leader for a while"
            } else {
                ""
            };
            let begin = format!(
                "{}'s {} reaches {node}{unheard}",
                name(from),
                quote(&sent_message)
            );
            (begin, NodeEventKey::Arrival { message, late })
        }
        Move::Tear {
            message,
            late,
            kept,
        } => {
            let Envelope {
                from,
                message: sent_message,
                ..
            } = envelope(message);
            let begin = format!(
                "{}'s {} reaches {node}, which crashes when {kept} of \
                the records it writes are on its disk, and starts again",
                name(from),
                quote(&sent_message)
            );
            (
                begin,
                NodeEventKey::Tear {
                    message,
                    late,
                    kept,
                },
            )
        }
        Move::Lose(message) => {
            let Envelope { from, to, message } = envelope(message);
            return format!(
                "{}'s {} to {} is lost",
                name(from),
                quote(&message),
                name(to)
            );
        }
        Move::Refuse(message) => {
            let Envelope { to, message, .. } = envelope(message);
            let begin = format!(
                "{} is down: its port refuses {node}'s {}",
                name(to),
                quote(&message)
            );
            (begin, NodeEventKey::Refusal(to, message.kind()))
        }
        Move::Timeout(at) => {
            let leads = tables.replicas.get(state.replicas[at]).leads();
            let begin = match leads {
                true => format!("{node} hears no majority for an election timeout"),
                false => format!("{node} hears nothing for an election timeout"),
            };
            (begin, NodeEventKey::Timeout)
        }
        Move::Heartbeat(_) => (
            format!("a heartbeat interval passes at {node}"),
            NodeEventKey::Heartbeat,
        ),
        Move::Write(_) => {
            let nth = state.spent.of(Budget::Write) + 1;
            (
                format!("a client writes x={nth} to {node}"),
                NodeEventKey::Write(nth),
            )
        }
        Move::InterruptedWrite(_) => {
            let nth = state.spent.of(Budget::Write) + 1;
            return format!(
                "a client writes x={nth} to {node}, which sends it, crashes before its disk has it, and starts again"
            );
        }
        Move::Restart(_) => {
            return format!("{node} crashes, and starts again on its disk");
        }
    };
    let result = tables.result_of(state.replicas[transition.at], event);
    let effects: Vec<String> = consequences(&result);
    if effects.is_empty() {
        return begin;
    }

    // The sentence of a refusal begins with the dead node, but it is the sender that acts.
    let actor = match moved {
        Move::Refuse(_) => &node,
        _ => "it",
    };
    format!("{begin}: {actor} {}", join_names(&effects))
}

fn consequences(result: &StepResult) -> Vec<String> {
    let mut effects: Vec<String> = result.events.iter().filter_map(describe_event).collect();
    effects.extend(
        result
            .done
            .iter()
            .map(|id| format!("acknowledges the write {id:?}")),
    );
    // The same message to several nodes is named once.
    let mut messages: Vec<(String, Vec<String>)> = Vec::new();
    for envelope in &result.sent {
        let text = quote(&envelope.message);
        match messages.iter_mut().find(|(known, _)| *known == text) {
            Some((_, to)) => to.push(name(envelope.to)),
            None => messages.push((text, vec![name(envelope.to)])),
        }
    }
    effects.extend(
        messages
            .into_iter()
            .map(|(text, to)| format!("sends {} {text}", join_names(&to))),
    );
    effects
}

/// Describes an event. That an election starts follows from the end of the timeout.
fn describe_event(event: &Event) -> Option<String> {
    let is_news = !matches!(event, Event::ElectionStarted { .. });
    is_news.then(|| reported(event))
}

fn quote(message: &Message) -> String {
    format!("\"{}\"", describe_message(message))
}
