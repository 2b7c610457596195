//! Answers the questions about a recorded run that several checks and reports ask.

use crate::base::event::Event;
use crate::check::history::Call;
use crate::model::plan::Micros;
use crate::trials::harness::recorded_run::{
    RecordedFault, RecordedOperation, RecordedRun, TimedEvent,
};
use crate::trials::record::{Finding, Witness};

/// The name under which the cluster lists the faults of a chaos run.
pub(super) const ISSUER: &str = "chaos";

/// Returns the faults that took effect, in the order of their injection. A kill of a dead node takes none, for example.
pub(crate) fn effective_faults(run: &RecordedRun) -> impl Iterator<Item = &RecordedFault> {
    run.faults
        .iter()
        .filter(|fault| fault.skip_reason.is_none())
}

pub(super) fn has_lost_disks(run: &RecordedRun) -> bool {
    run.events.iter().any(|timed| timed.event == Event::Wiped)
}

/// Whether the process of a node ended by itself.
pub(super) fn has_crash(run: &RecordedRun) -> bool {
    run.events
        .iter()
        .any(|timed| matches!(timed.event, Event::Crashed { .. }))
}

/// Returns the finding for a violation that rests on the recorded faults. On a running cluster, another client may have
/// injected further ones.
pub(super) fn unless_disturbed_by_others(run: &RecordedRun, witness: Witness) -> Finding {
    let foreign = run
        .events
        .iter()
        .find_map(|timed| foreign_fault(run, timed));

    match foreign {
        Some(fault) if run.is_shared => Finding::unobserved(format!(
            "{}, but another client has injected a fault: {fault}",
            witness.description
        )),
        _ => Finding::Violated(witness),
    }
}

fn foreign_fault(run: &RecordedRun, timed: &TimedEvent) -> Option<String> {
    match (&timed.event, &timed.node) {
        (Event::FaultInjected { what, by, .. }, _) if by != ISSUER => Some(what.clone()),
        (Event::Killed, Some(node)) if timed.at < run.schedule_end => {
            // Events have whole milliseconds.
            let is_ours = |fault: &RecordedFault| {
                fault.nodes.contains(node)
                    && fault.from <= timed.at + 1000
                    && fault.until.is_none_or(|until| timed.at <= until)
            };
            (!run.faults.iter().any(is_ours)).then(|| format!("{node}: killed"))
        }
        _ => None,
    }
}

pub(super) fn describe_write(run: &RecordedRun, write: &RecordedOperation) -> String {
    let key = &run.keys[write.key];

    match &write.call {
        Call::Write(value) | Call::Cas(_, value) => format!("{key} = {value}"),
        _ => format!("a delete of {key}"),
    }
}

pub(crate) fn seconds(time: Micros) -> f64 {
    time as f64 / 1e6
}
