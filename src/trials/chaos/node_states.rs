//! Derives the states of each node over time, and finds out whether two nodes led at once.
//!
//! Events show when a node led or was dead, and faults show when it was paused or partitioned. The two kinds of spans
//! can overlap. A running follower has no span.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::base::event::Event;
use crate::base::types::NodeId;
use crate::model::faults::{Fault, of_nodes};
use crate::model::plan::Micros;
use crate::trials::chaos::run_facts::effective_faults;
use crate::trials::harness::recorded_run::{RecordedAction, RecordedFault, RecordedRun};

/// A period during which a node was in one state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StateSpan {
    pub from: Micros,
    pub until: Micros,
    pub state: ObservedState,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ObservedState {
    /// The term is missing if no event reported it.
    Leading(Option<u64>),
    Dead,
    Paused,
    /// The node is isolated, or in a group that a partition names.
    Partitioned,
}

/// Returns all nodes of a run, including added ones.
pub(crate) fn all_nodes(run: &RecordedRun) -> Vec<NodeId> {
    let reported = run.events.iter().filter_map(|event| event.node.clone());
    let all: BTreeSet<NodeId> = run.nodes.iter().cloned().chain(reported).collect();
    all.into_iter().collect()
}

/// Returns the states of `node` until `end`.
pub(crate) fn spans(run: &RecordedRun, node: &NodeId, end: Micros) -> Vec<StateSpan> {
    let mut spans = spans_from_events(run, node, end);

    for fault in effective_faults(run) {
        if let Some(state) = state_during(fault, node) {
            spans.push(StateSpan {
                from: fault.from,
                until: fault.until.unwrap_or(end),
                state,
            });
        }
    }
    spans
}

/// Two nodes that led at the same time.
#[derive(Debug, PartialEq)]
pub(super) struct Overlap {
    pub(super) first: NodeId,
    pub(super) second: NodeId,
    /// From this time on, both had led for longer than allowed.
    pub(super) at: Micros,
}

/// Finds two nodes that led at the same time, when each had already led for longer than `allowed`.
pub(super) fn two_leaders(run: &RecordedRun, allowed: Micros) -> Option<Overlap> {
    let nodes = all_nodes(run);
    let mut periods = Vec::new();
    for node in &nodes {
        for led in leading_while_running(run, node) {
            periods.push((node, led.start + allowed..led.end));
        }
    }

    for (first, first_led) in &periods {
        for (second, second_led) in &periods {
            let both = first_led.start.max(second_led.start)..first_led.end.min(second_led.end);
            if first < second && !both.is_empty() {
                return Some(Overlap {
                    first: (*first).clone(),
                    second: (*second).clone(),
                    at: both.start,
                });
            }
        }
    }
    None
}

/// Returns the periods during which `node` led and was not paused. A paused leader cannot notice
/// that it was replaced.
fn leading_while_running(run: &RecordedRun, node: &NodeId) -> Vec<Range<Micros>> {
    let spans = spans(run, node, run.schedule_end);
    let leading = spans
        .iter()
        .filter(|span| matches!(span.state, ObservedState::Leading(_)));
    let pauses = spans
        .iter()
        .filter(|span| span.state == ObservedState::Paused);

    let mut periods = Vec::from_iter(leading.map(|span| span.from..span.until));
    for pause in pauses {
        periods = periods
            .iter()
            .flat_map(|period| around(period, pause))
            .collect();
        periods.retain(|period| !period.is_empty());
    }
    periods
}

/// Returns the parts of `period` before and after `pause`. Each may be empty.
fn around(period: &Range<Micros>, pause: &StateSpan) -> [Range<Micros>; 2] {
    let before = period.start..period.end.min(pause.from);
    let after = period.start.max(pause.until)..period.end;
    [before, after]
}

/// Returns when `node` led, and when it was dead.
fn spans_from_events(run: &RecordedRun, node: &NodeId, end: Micros) -> Vec<StateSpan> {
    let span = |from, state| StateSpan {
        from,
        until: end,
        state,
    };
    let mut spans = Vec::new();

    // No event reports the first leader, because it led before the run began.
    let mut current = None;
    if run.first_leader.as_ref() == Some(node) {
        current = Some(span(0, ObservedState::Leading(None)));
    }

    for timed in run
        .events
        .iter()
        .filter(|timed| timed.node.as_ref() == Some(node))
    {
        let next_state = match timed.event {
            Event::Leader { term } => Some(ObservedState::Leading(Some(term))),
            Event::Killed | Event::Crashed { .. } | Event::Removed => Some(ObservedState::Dead),
            Event::Revived
            | Event::SteppedDown { .. }
            | Event::NoQuorum { .. }
            | Event::Following { .. }
            | Event::DiskFailed { .. } => None,
            _ => continue,
        };

        if let Some(mut ended) = current {
            ended.until = timed.at;
            spans.push(ended);
        }
        current = next_state.map(|state| span(timed.at, state));
    }

    spans.extend(current);
    spans
}

fn state_during(recorded: &RecordedFault, node: &NodeId) -> Option<ObservedState> {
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
        let overlap = two_leaders(&run, 50).map(|overlap| overlap.at);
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
