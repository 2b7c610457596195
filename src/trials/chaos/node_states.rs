//! Derives the states of each node over time, and finds out whether two nodes led at once.

use std::collections::BTreeSet;

use crate::base::event::Event;
use crate::base::types::NodeId;
use crate::model::faults::{Fault, of_nodes};
use crate::model::plan::Micros;
use crate::trials::harness::recorded_run::{RecordedAction, RecordedFault, RecordedRun};

/// A period during which a node was in one state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StateSpan {
    pub from: Micros,
    pub until: Micros,
    pub state: ObservedState,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ObservedState {
    /// The term is missing if no event reported it.
    Leading(Option<u64>),
    Dead,
    Paused,
    /// The node is isolated, or in a group that a partition names.
    Partitioned,
}

/// Returns all nodes of a run, including added ones.
pub fn all_nodes(run: &RecordedRun) -> Vec<NodeId> {
    let reported = run.events.iter().filter_map(|event| event.node.clone());
    let all: BTreeSet<NodeId> = run.nodes.iter().cloned().chain(reported).collect();
    all.into_iter().collect()
}

/// Returns the states of `node` until `end`.
pub fn spans(run: &RecordedRun, node: &NodeId, end: Micros) -> Vec<StateSpan> {
    let mut spans = roles(run, node, end);
    for fault in run
        .faults
        .iter()
        .filter(|fault| fault.skip_reason.is_none())
    {
        if let Some(state) = state(fault, node) {
            spans.push(StateSpan {
                from: fault.from,
                until: fault.until.unwrap_or(end),
                state,
            });
        }
    }
    spans
}

/// Finds two nodes that led at the same time, both for longer than `min_duration`, and the time at
/// which that began.
pub(super) fn two_leaders(
    run: &RecordedRun,
    min_duration: Micros,
) -> Option<(NodeId, NodeId, Micros)> {
    let end = run.schedule_end;
    let nodes = all_nodes(run);
    let led = |node: &NodeId| {
        let running = leading_while_running(run, node, end).into_iter();
        let long = running.filter(|(from, until)| *until > from + min_duration);
        long.map(|(from, until)| (node.clone(), from + min_duration, until))
            .collect::<Vec<_>>()
    };
    let all: Vec<(NodeId, Micros, Micros)> = nodes.iter().flat_map(led).collect();
    let overlap = |a: &(NodeId, Micros, Micros), b: &(NodeId, Micros, Micros)| {
        let from = a.1.max(b.1);
        (a.0 < b.0 && from < a.2.min(b.2)).then(|| (a.0.clone(), b.0.clone(), from))
    };
    let mut pairs = all
        .iter()
        .flat_map(|a| all.iter().filter_map(move |b| overlap(a, b)));
    pairs.next()
}

/// Returns the periods during which `node` led and was not paused. A paused leader cannot notice
/// that it was replaced.
fn leading_while_running(run: &RecordedRun, node: &NodeId, end: Micros) -> Vec<(Micros, Micros)> {
    let all = spans(run, node, end);
    let (led, other): (Vec<StateSpan>, Vec<StateSpan>) = all
        .into_iter()
        .partition(|span| matches!(span.state, ObservedState::Leading(_)));
    let mut running: Vec<(Micros, Micros)> =
        led.iter().map(|span| (span.from, span.until)).collect();
    for pause in other
        .iter()
        .filter(|span| span.state == ObservedState::Paused)
    {
        let parts = running.into_iter().flat_map(|(from, until)| {
            let before = (from, until.min(pause.from));
            let after = (from.max(pause.until), until);
            [before, after]
        });
        running = parts.filter(|(from, until)| from < until).collect();
    }
    running
}

fn roles(run: &RecordedRun, node: &NodeId, end: Micros) -> Vec<StateSpan> {
    let mut spans = Vec::new();
    let mut open =
        (run.first_leader.as_ref() == Some(node)).then_some((0, ObservedState::Leading(None)));
    let mut change =
        |open: &mut Option<(Micros, ObservedState)>, at: Micros, next: Option<ObservedState>| {
            if let Some((from, state)) = open.take() {
                let until = at;
                spans.push(StateSpan { from, until, state });
            }
            *open = next.map(|next| (at, next));
        };
    let events = run
        .events
        .iter()
        .filter(|event| event.node.as_ref() == Some(node));
    for event in events {
        match &event.event {
            Event::Leader { term } => {
                change(
                    &mut open,
                    event.at,
                    Some(ObservedState::Leading(Some(*term))),
                );
            }
            Event::Killed | Event::Crashed { .. } | Event::Removed => {
                change(&mut open, event.at, Some(ObservedState::Dead))
            }
            Event::Revived
            | Event::SteppedDown { .. }
            | Event::NoQuorum { .. }
            | Event::Following { .. }
            | Event::DiskFailed { .. } => change(&mut open, event.at, None),
            _ => {}
        }
    }
    change(&mut open, end, None);
    spans
}

fn state(recorded: &RecordedFault, node: &NodeId) -> Option<ObservedState> {
    let RecordedAction::Fault(fault) = &recorded.action else {
        return None;
    };
    let is_target = recorded.nodes.contains(node);
    match fault {
        Fault::Pause { .. } if is_target => Some(ObservedState::Paused),
        Fault::Isolate { .. } if is_target => Some(ObservedState::Partitioned),
        Fault::Partition { groups, .. } => {
            let mut named = groups.iter().flatten();
            let is_named = named.any(|target| target.node() == Some(node));
            is_named.then_some(ObservedState::Partitioned)
        }
        Fault::Links { .. }
        | Fault::Split { .. }
        | Fault::Bridge { .. }
        | Fault::Ring
        | Fault::Isolate { .. }
        | of_nodes!() => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trials::harness::recorded_run::TimedEvent;

    #[test]
    fn paused_node_does_not_count_as_second_leader() {
        let other = NodeId::nth(2);
        let mut run = RecordedRun {
            nodes: vec![NodeId::nth(1), other.clone()],
            first_leader: Some(NodeId::nth(1)),
            events: vec![TimedEvent {
                at: 100,
                node: Some(other),
                event: Event::Leader { term: 2 },
            }],
            schedule_end: 500,
            ..RecordedRun::default()
        };
        let overlap = two_leaders(&run, 50).map(|(.., at)| at);
        assert_eq!(overlap, Some(150));
        assert_eq!(two_leaders(&run, 450), None);
        let nodes = vec![NodeId::nth(1).into()];
        run.faults.push(RecordedFault {
            until: Some(490),
            ..RecordedFault::new(1, Fault::Pause { nodes }, String::new(), 90)
        });
        assert_eq!(two_leaders(&run, 50), None);
    }

    #[test]
    fn killed_leader_is_dead_until_it_is_revived() {
        let node = NodeId::nth(1);
        let at = |at, event| TimedEvent {
            at,
            node: Some(node.clone()),
            event,
        };
        let run = RecordedRun {
            first_leader: Some(node.clone()),
            events: vec![
                at(5, Event::Killed),
                at(7, Event::Revived),
                at(9, Event::Leader { term: 3 }),
            ],
            ..RecordedRun::default()
        };
        let span = |from, until, state| StateSpan { from, until, state };
        assert_eq!(
            spans(&run, &node, 12),
            [
                span(0, 5, ObservedState::Leading(None)),
                span(5, 7, ObservedState::Dead),
                span(9, 12, ObservedState::Leading(Some(3)))
            ]
        );
    }
}
