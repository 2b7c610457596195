//! Answers the questions about a recorded run that several checks and reports ask.

use crate::base::event::Event;
use crate::check::history::Call;
use crate::model::plan::Micros;
use crate::trials::harness::recorded_run::{RecordedFault, RecordedOperation, RecordedRun};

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

/// Describes a write, with its log entry if that is known.
pub(super) fn describe_write(run: &RecordedRun, write: &RecordedOperation) -> String {
    let key = &run.keys[write.key];
    let text = match &write.call {
        Call::Write(value) | Call::Cas(_, value) => format!("{key}={value}"),
        _ => format!("a delete of {key}"),
    };

    // An entry with the index 0 names only the node that answered.
    match &write.entry {
        Some(entry) if entry.index > 0 => format!("{text} ({entry:?})"),
        _ => text,
    }
}

pub(crate) fn seconds(time: Micros) -> f64 {
    time as f64 / 1e6
}
