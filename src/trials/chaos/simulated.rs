//! Plays a plan in the simulator: the same schedule in virtual time, with all invariants checked
//! after every event.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::base::order::CollectMap;
use crate::base::sync::Mutex;
use crate::check::History;
use crate::check::history::Call;
use crate::model::faults::fault_text;
use crate::model::plan::{NodeIndex, Plan, PlanStep, TimedStep, node_id};
use crate::model::wire::messages::MessageCounts;
use crate::sim::trace::FOR_EVER;
use crate::sim::{TraceEvent, TraceEventKind, Violation, run};
use crate::trials::harness::recorded_run::{
    RecordedFault, RecordedOperation, RecordedRun, TimedEvent,
};
use crate::trials::harness::recorder::OperationRecorder;

#[derive(Debug)]
pub struct SimulatedRun {
    pub run: RecordedRun,
    pub violation: Option<Violation>,
    /// Whether the checker ran out of time.
    pub is_undecided: bool,
}

/// Plays `plan` in virtual time.
pub fn play(plan: &Arc<Plan>) -> SimulatedRun {
    let recorder = Arc::new(Mutex::new(SimulatedRecorder::new(plan)));
    let sink = recorder.clone();
    let outcome = run(plan, Some(Box::new(move |event| sink.lock().record(event))));

    let recorder = std::mem::take(&mut *recorder.lock());
    SimulatedRun {
        run: recorder.into_run(&outcome.history),
        is_undecided: outcome.stats.undecided > 0,
        violation: outcome.violation,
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
    /// The index of each key, in the order of first use.
    keys: BTreeMap<String, usize>,
    /// The number of clients of the plan. Those with higher numbers perform the final reads.
    clients: usize,
    /// The faults of the plan in words, by their numbers.
    planned: BTreeMap<u32, String>,
    /// The messages before the end of the schedule.
    messages: MessageCounts,
    /// Whether the schedule has ended.
    is_over: bool,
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
            clients: plan.clients,
            planned: plan.steps.iter().filter_map(planned_fault).collect_map(),
            ..SimulatedRecorder::default()
        }
    }

    fn record(&mut self, trace_event: TraceEvent) {
        // The simulator counts nanoseconds.
        let at = trace_event.at / 1000;
        let run = &mut self.recorder.run;
        run.events.extend(TimedEvent::from_trace(&trace_event));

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
                let number = self.keys.len();
                let key = *self.keys.entry(key.as_str().to_owned()).or_insert(number);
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
                operation,
                entry: Some(entry),
                ..
            } => {
                if let Some(recorded) = run.operations.get_mut(operation)
                    && recorded.call != Call::Read
                {
                    recorded.entry = Some(entry);
                }
            }
            TraceEventKind::Completed { operation, end, .. } => {
                self.recorder.complete(operation, end, at);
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

    /// Returns the run, with its keys in the order of the simulator's `history`.
    fn into_run(self, history: &History) -> RecordedRun {
        let mut new_indexes = vec![0; self.keys.len()];
        for (name, index) in &self.keys {
            new_indexes[*index] = history.keys.iter().position(|key| key == name).unwrap_or(0);
        }

        let mut run = self.recorder.run;
        for operation in &mut run.operations {
            operation.key = new_indexes[operation.key];
        }
        run.keys.clone_from(&history.keys);
        run.messages = Some(self.messages);
        run
    }
}
