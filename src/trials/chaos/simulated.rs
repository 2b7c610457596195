//! Plays a plan in the simulator: the same schedule in virtual time, with all invariants checked
//! after every event.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use crate::base::sync::Mutex;
use crate::base::types::{EntryId, NodeId};
use crate::check::History;
use crate::check::history::{Call, Completion, JsonText};
use crate::model::faults::fault_text;
use crate::model::plan::history_check::FINAL_READER;
use crate::model::plan::{Micros, NodeIndex, Plan, PlanStep, ReadConsistency, TimedStep, node_id};
use crate::model::wire::lost::LostWrites;
use crate::model::wire::messages::MessageCounts;
use crate::sim::losses::SimulatedLosses;
use crate::sim::trace::FOR_EVER;
use crate::sim::{self, RunResult, TraceEvent, TraceEventKind, Violation};
use crate::trials::harness::recorded_run::{
    RecordedFault, RecordedOperation, RecordedRun, TimedEvent,
};
use crate::trials::harness::recorder::OperationRecorder;
use crate::trials::record::{Evidence, Finding};

/// Plays `plan` in virtual time. Also returns what a live cluster would say about its lost writes.
pub(super) fn record(plan: &Arc<Plan>) -> (RecordedRun, LostWrites, RunResult) {
    let recorder = Arc::new(Mutex::new(SimulatedRecorder::new(plan)));
    let sink = recorder.clone();
    let outcome = sim::run(plan, Some(Box::new(move |event| sink.lock().record(event))));

    let recorder = std::mem::take(&mut *recorder.lock());
    let lost = recorder.losses.explain();
    (recorder.into_run(&outcome.history), lost, outcome)
}

/// Returns the finding of the simulator's own checks.
pub(super) fn invariants(outcome: &RunResult) -> Finding {
    if let Some(Violation {
        invariant, what, ..
    }) = &outcome.violation
    {
        return Finding::violated(invariant, what.clone());
    }
    if outcome.stats.undecided > 0 {
        return Finding::unobserved("the search ran out of time");
    }

    let events = Evidence::of(outcome.stats.events, "event", "events");
    let runs = 1;
    let exemptions = outcome.stats.exemptions.describe(runs);
    Finding::held_if(events, "nothing happened").leaving_out(exemptions)
}

/// A late reply to an operation that has ended says nothing about the node whose answer the client has taken.
fn record_reply(operation: &mut RecordedOperation, node: NodeId, entry: Option<EntryId>) {
    if operation.returned.is_none() {
        operation.asked = Some(node);
    }
    if entry.is_some() && operation.call != Call::Read && !operation.is_acknowledged() {
        operation.entry = entry;
    }
}

fn planned_fault(timed: &TimedStep) -> Option<(u32, String)> {
    match &timed.step {
        PlanStep::Fault { number, fault, .. } => Some((*number, fault_text::describe(fault, 0))),
        _ => None,
    }
}

/// Converts the simulator's trace to a recorded run.
#[derive(Default)]
struct SimulatedRecorder {
    recorder: OperationRecorder,
    losses: SimulatedLosses,
    /// The number of clients of the plan. Those with higher numbers perform the final reads.
    clients: usize,
    /// The faults of the plan in words, by their numbers.
    planned: BTreeMap<u32, String>,
    /// The messages before the end of the schedule.
    messages: MessageCounts,
    /// Whether the schedule has ended.
    is_over: bool,
    /// The node of the first final read, which is the leader.
    final_leader: Option<NodeIndex>,
}

impl SimulatedRecorder {
    fn new(plan: &Plan) -> SimulatedRecorder {
        let run = RecordedRun {
            nodes: (0..plan.nodes as NodeIndex).map(node_id).collect(),
            schedule_end: plan.until,
            ..RecordedRun::default()
        };

        SimulatedRecorder {
            recorder: OperationRecorder::new(run),
            losses: SimulatedLosses::new(plan),
            clients: plan.clients,
            planned: plan.steps.iter().filter_map(planned_fault).collect(),
            ..SimulatedRecorder::default()
        }
    }

    fn record(&mut self, trace_event: TraceEvent) {
        // The simulator counts nanoseconds.
        let at = trace_event.at / 1000;
        let run = &mut self.recorder.run;
        run.events
            .extend(TimedEvent::from_trace(&trace_event, &mut self.losses));

        match trace_event.what {
            TraceEventKind::Sent { message, .. } if !self.is_over => {
                self.messages.add(message.kind());
            }
            TraceEventKind::Invoked {
                client,
                key,
                call,
                reading,
                ..
            } => {
                let key = self.recorder.key_index(key.as_str());
                let client = usize::from(client);
                self.recorder.invoke(RecordedOperation {
                    is_final: client >= self.clients,
                    ..RecordedOperation::new(client, key, call, reading, at)
                });
            }
            TraceEventKind::Skipped { client } if usize::from(client) < self.clients => {
                run.skipped.push(at);
            }
            TraceEventKind::Replied {
                operation, entry, ..
            } => {
                if let Some(recorded) = run.operations.get_mut(operation) {
                    record_reply(recorded, node_id(trace_event.node), entry);
                }
            }
            TraceEventKind::Completed { operation, end, .. } => {
                self.recorder.complete(operation, end, at);
            }
            TraceEventKind::FinalRead { key, seen } => {
                self.record_final_read(trace_event.node, key.as_str(), seen, at);
            }
            // Higher numbers belong to the checks after the schedule, not to the plan.
            TraceEventKind::FaultInjected { number, fault, .. } if number < FOR_EVER => {
                let description = fault_text::describe(&fault, run.nodes.len());
                let planned = self.planned.get(&number);
                run.faults.push(RecordedFault {
                    planned: planned.unwrap_or(&description).clone(),
                    ..RecordedFault::new(number, fault, description, at)
                });
            }
            TraceEventKind::FaultHealed { number } => {
                let faults = run.faults.iter_mut();
                for fault in faults.filter(|fault| fault.number == number) {
                    fault.until = Some(at);
                }
            }
            TraceEventKind::Healed { .. } => {
                self.is_over = true;
                for fault in &mut run.faults {
                    fault.until.get_or_insert(at);
                }
            }
            TraceEventKind::Operated { operation, target } => {
                let node = target.map(node_id);
                run.faults.push(RecordedFault {
                    planned: operation.describe(None),
                    until: Some(at),
                    ..RecordedFault::operation(operation, node, at)
                });
            }
            _ => {}
        }
    }

    /// The cluster has converged, so the leader's store is as good as a linearizable read.
    fn record_final_read(&mut self, node: NodeIndex, key: &str, seen: JsonText, at: Micros) {
        let reading = if *self.final_leader.get_or_insert(node) == node {
            ReadConsistency::Linearizable(node)
        } else {
            ReadConsistency::Local(node)
        };

        let process = FINAL_READER + usize::from(node);
        let key = self.recorder.key_index(key);
        let number = self.recorder.invoke(RecordedOperation {
            is_final: true,
            asked: Some(node_id(node)),
            ..RecordedOperation::new(process, key, Call::Read, Some(reading), at)
        });
        self.recorder
            .complete(number, Some(Completion::Ok(Some(seen))), at);
    }

    /// Returns the run, with its keys in the order of the simulator's `history`.
    fn into_run(self, history: &History) -> RecordedRun {
        let mut run = self.recorder.run;
        let in_history = HashMap::<&String, usize>::from_iter(history.keys.iter().zip(0..));
        let new_index = |key| in_history.get(key).copied().unwrap_or(0);
        let new_indexes = Vec::from_iter(run.keys.iter().map(new_index));

        for operation in &mut run.operations {
            operation.key = new_indexes[operation.key];
        }
        run.keys.clone_from(&history.keys);
        run.messages = Some(self.messages);
        run
    }
}
