//! Describes the path to a violation: in sentences, and as events that a live cluster can repeat.
//!
//! The search keeps only the [`Move`]s of the path. This module takes them again from the first state, and runs the
//! protocol for each, to learn what the node reported and sent.

use crate::base::event::Event;
use crate::base::rules::{MissingRules, Rule};
use crate::base::text::join_names;
use crate::base::types::{NodeId, Time};
use crate::model::wire::messages::describe_message;
use crate::replica::protocol::{Message, Status};
use crate::sim::model_check::bounds::Bounds;
use crate::sim::model_check::envelope::Envelope;
use crate::sim::model_check::moves::Move;
use crate::sim::model_check::replica::StepResult;
use crate::sim::model_check::state::{ClusterState, StateContext};
use crate::sim::model_check::state_tables::{NodeEventKey, StateTables};
use crate::sim::words::reported;

#[derive(Debug)]
pub struct PathStep {
    pub(crate) sentence: String,
    pub(crate) event: PathEvent,
    /// The nodes after the step; `None` for one that is down.
    pub(crate) nodes: Vec<Option<Status>>,
}

#[derive(Debug)]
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

#[derive(Debug)]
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
        let sentence = sentence(&state, *moved, transition.at, tables);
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
        Move::Write(at) => PathEvent::Write(node(at), state.next_value()),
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

/// Describes a step in which the node at `at` acts: what happens, and what the node then does.
fn sentence(state: &ClusterState, moved: Move, at: usize, tables: &StateTables) -> String {
    let node = name(at);
    let cause = describe_move(state, moved, &node, tables);

    let Some(event) = event_with_consequences(state, moved, tables) else {
        return cause;
    };
    let effects = consequences(&tables.result_of(state.replicas[at], event));
    if effects.is_empty() {
        return cause;
    }

    // The sentence of a refusal begins with the dead node, but it is the sender that acts.
    let actor = match moved {
        Move::Refuse(_) => &node,
        _ => "it",
    };
    format!("{cause}: {actor} {}", join_names(&effects))
}

/// Describes what happens to `node`, or to a message.
fn describe_move(state: &ClusterState, moved: Move, node: &str, tables: &StateTables) -> String {
    let receiver = |message: u32| name(tables.envelopes.get(message).to);
    let describe = |message: u32| {
        let envelope = tables.envelopes.get(message);
        format!("{}'s {}", name(envelope.from), quote(&envelope.message))
    };

    match moved {
        Move::Deliver {
            message,
            late: false,
            ..
        } => format!("{} reaches {node}", describe(message)),
        Move::Deliver { message, .. } => format!(
            "{} reaches {node}, which has not heard its leader for a while",
            describe(message)
        ),
        Move::Tear { message, kept, .. } => format!(
            "{} reaches {node}, which crashes when {kept} of \
            the records it writes are on its disk, and starts again",
            describe(message)
        ),
        Move::Lose(message) => format!("{} to {} is lost", describe(message), receiver(message)),
        Move::Refuse(message) => format!(
            "{} is not running: its port refuses {}",
            receiver(message),
            describe(message)
        ),

        Move::Timeout(at) if tables.replicas.get(state.replicas[at]).leads() => {
            format!("{node} hears no majority for an election timeout")
        }
        Move::Timeout(_) => format!("{node} hears nothing for an election timeout"),
        Move::Heartbeat(_) => format!("a heartbeat interval passes at {node}"),
        Move::Write(_) => format!("a client writes x={} to {node}", state.next_value()),
        Move::InterruptedWrite(_) => format!(
            "a client writes x={} to {node}, which sends it, \
            crashes before its disk has it, and starts again",
            state.next_value()
        ),
        Move::Restart(_) => {
            let how = describe_restart(tables.node_configs.missing_rules());
            format!("{node} crashes, and starts again {how}")
        }
    }
}

fn describe_restart(missing: MissingRules) -> &'static str {
    let forgets_vote = missing.contains(Rule::PersistentVote);
    let forgets_log = missing.contains(Rule::PersistentLog);

    match (forgets_vote, forgets_log) {
        (false, false) => "on its disk",
        (true, false) => "without its vote",
        (false, true) => "without its log",
        (true, true) => "without its vote and its log",
    }
}

/// Returns the event at the node that acts; `None` if [`describe_move`] has said all.
fn event_with_consequences(
    state: &ClusterState,
    moved: Move,
    tables: &StateTables,
) -> Option<NodeEventKey> {
    match moved {
        Move::Deliver { message, late, .. } => Some(NodeEventKey::Arrival { message, late }),
        Move::Tear {
            message,
            late,
            kept,
        } => Some(NodeEventKey::Tear {
            message,
            late,
            kept,
        }),
        Move::Refuse(message) => {
            let facts = tables.message_facts[message as usize];
            Some(NodeEventKey::Refusal(facts.to, facts.kind))
        }
        Move::Timeout(_) => Some(NodeEventKey::Timeout),
        Move::Heartbeat(_) => Some(NodeEventKey::Heartbeat),
        Move::Write(_) => Some(NodeEventKey::Write(state.next_value())),
        Move::Lose(_) | Move::InterruptedWrite(_) | Move::Restart(_) => None,
    }
}

/// Describes what a node reported, acknowledged and sent.
fn consequences(result: &StepResult) -> Vec<String> {
    let mut effects: Vec<String> = result.events.iter().filter_map(describe_event).collect();
    for id in &result.done {
        effects.push(format!("acknowledges {id}"));
    }

    // The same message to several nodes is named once.
    let mut messages: Vec<(String, Vec<String>)> = Vec::new();
    for envelope in &result.sent {
        let text = quote(&envelope.message);
        match messages.iter_mut().find(|(known, _)| *known == text) {
            Some((_, receivers)) => receivers.push(name(envelope.to)),
            None => messages.push((text, vec![name(envelope.to)])),
        }
    }

    for (text, receivers) in messages {
        effects.push(format!("sends {} {text}", join_names(&receivers)));
    }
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
