//! Traces as text, one line for each event. The text does not depend on the machine, the libraries or the time, so
//! equal runs have equal traces, byte for byte.

use crate::base::event::Event;
use crate::base::text::join;
use crate::base::types::NodeId;
use crate::model::faults::{Fault, fault_text, of_links, of_nodes};
use crate::model::plan::{AdminOperation, NodeIndex};
use crate::model::wire::messages::describe_message;
use crate::sim::trace::{FOR_EVER, TraceEvent, TraceEventKind};
use crate::sim::words;

/// Describes an event in a line that begins with the time in seconds.
pub fn line(event: &TraceEvent) -> String {
    let (seconds, nanos) = (event.at / 1_000_000_000, event.at % 1_000_000_000);
    format!("{seconds:>4}.{nanos:09} {}", describe(event))
}

/// Whether an event belongs into a summary: what happened to nodes, how their roles changed, and what clients learned.
pub(crate) fn is_in_summary(event: &TraceEvent) -> bool {
    match &event.what {
        TraceEventKind::Sent { .. }
        | TraceEventKind::Arrived { .. }
        | TraceEventKind::Viewed(_)
        | TraceEventKind::DiskWiped
        | TraceEventKind::Removed
        | TraceEventKind::Persisted(_) => false,
        TraceEventKind::Requested { .. } | TraceEventKind::Replied { .. } => false,
        TraceEventKind::Reported(report) => !matches!(
            report,
            Event::Replicated { .. } | Event::ElectionStarted { .. }
        ),
        _ => true,
    }
}

/// Describes an event without its time. Messages and steps within a node are indented.
pub(crate) fn describe(event: &TraceEvent) -> String {
    let id = name(event.node);

    match &event.what {
        TraceEventKind::Sent {
            to,
            message,
            arrival,
            nth,
        } => {
            let delivery = match (arrival.arrives, arrival.again) {
                (None, _) => "  (lost)",
                (Some(_), Some(_)) => "  (twice)",
                (Some(_), None) => "",
            };
            format!(
                "  {id} → {} #{nth}: {}{delivery}",
                name(*to),
                describe_message(message)
            )
        }
        TraceEventKind::Arrived { from, nth } => format!("  {id} ← {} #{nth}", name(*from)),
        TraceEventKind::Persisted(records) => {
            format!("  {id} persists {}", words::persisted(records))
        }
        TraceEventKind::Reported(event) => words::node_event(&id, event),
        TraceEventKind::Viewed(sample) => format!(
            "  {id} is {} in term {}",
            sample.view.role, sample.view.term
        ),

        TraceEventKind::Started => format!("{id} starts on its disk"),
        TraceEventKind::Died { power: true } => format!("{id} loses power"),
        TraceEventKind::Died { power: false } => format!("{id} is killed"),
        TraceEventKind::DiskWiped => format!("  the disk of {id} is wiped"),
        TraceEventKind::Removed => format!("  {id} is removed"),
        TraceEventKind::DiskLost => {
            format!("{id} finds its disk unreadable, and gets an empty one")
        }
        TraceEventKind::DiskFailed => {
            format!("{id} cannot sync its disk, and takes no part any more")
        }
        TraceEventKind::Paused => format!("{id} is paused"),
        TraceEventKind::Resumed => format!("{id} resumes"),

        TraceEventKind::FaultInjected { number, fault } => injected_text(*number, fault),
        TraceEventKind::FaultHealed { number } => format!("fault {number} is healed"),
        TraceEventKind::Healed { quorum } if quorum.is_empty() => {
            "ALL FAULTS ARE HEALED".to_owned()
        }
        TraceEventKind::Healed { quorum } => {
            let names = join(quorum.iter().copied().map(name), ", ");
            format!("FAULTS END FOR {names}; the others stay as they are")
        }

        TraceEventKind::Operated { operation, target } => {
            format!(
                "an operator asks {id} to {}",
                request_text(*operation, *target)
            )
        }
        TraceEventKind::OperatorAnswered { reply } => {
            format!("  of {id}: {}", words::replied(&id, reply))
        }

        TraceEventKind::Skipped { client } => {
            format!("client {client} is busy, and skips an operation")
        }
        TraceEventKind::Invoked {
            operation,
            client,
            what,
            ..
        } => format!("client {client} invokes operation {operation}: {what}"),
        TraceEventKind::Requested { operation } => format!("  {id} ← operation {operation}"),
        TraceEventKind::Replied {
            operation, what, ..
        } => format!("  {id} answers operation {operation}: {what}"),
        TraceEventKind::Completed {
            operation,
            client,
            what,
            ..
        } => format!("client {client} completes operation {operation}: {what}"),

        TraceEventKind::FinalRead { key, seen } => {
            format!("{id} finally holds {}={seen}", key.as_str())
        }
        TraceEventKind::Violated { invariant, what } => format!("VIOLATION: {invariant}: {what}"),
    }
}

fn injected_text(number: u32, fault: &Fault) -> String {
    let what = match fault {
        Fault::Partition { groups, .. } if groups.len() < 2 => {
            "a partition with all nodes on one side".to_owned()
        }
        of_links!() | of_nodes!() => fault_text::describe(fault, 0),
    };

    if number < FOR_EVER {
        format!("FAULT {number}: {what}")
    } else {
        format!("PERMANENT FAULT: {what}")
    }
}

fn request_text(operation: AdminOperation, node: Option<NodeIndex>) -> String {
    match (operation, node) {
        (AdminOperation::Add, Some(new)) => format!("add {}", name(new)),
        (AdminOperation::Add, None) => "add a member".to_owned(),
        (AdminOperation::Remove, Some(node)) => format!("remove {}", name(node)),
        (AdminOperation::Remove, None) => "remove a member".to_owned(),
        (AdminOperation::Transfer, Some(node)) => format!("hand over to {}", name(node)),
        (AdminOperation::Transfer, None) => "hand over".to_owned(),
    }
}

fn name(node_index: NodeIndex) -> NodeId {
    NodeId::nth(usize::from(node_index) + 1)
}
