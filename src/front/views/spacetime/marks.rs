//! Finds what happens on single nodes: deaths, faults, elections, and writes that reach a disk.

use crate::base::event::Event;
use crate::base::text::{cut, join};
use crate::base::types::NodeId;
use crate::model::faults::{Direction, Fault, fault_text};
use crate::model::plan::node_id;
use crate::model::recording::MarkView;
use crate::model::wire::messages::entry_label;
use crate::replica::protocol::WalOp;
use crate::sim::{TraceEvent, TraceEventKind, words};

/// The [kind](MarkView::kind) of a mark, and the short text beside it.
type Symbol = (&'static str, Option<String>);

fn named(kind: &'static str, label: &str) -> Symbol {
    (kind, Some(label.to_owned()))
}

fn mark(node: &NodeId, at: u64, (kind, label): Symbol, text: String) -> MarkView {
    MarkView {
        node: node.to_string(),
        at,
        kind,
        text,
        label,
    }
}

/// Returns the mark of an event that a node of any store reports, if it has one.
pub(super) fn reported(node: &NodeId, at: u64, event: &Event) -> Option<MarkView> {
    let symbol = match event {
        Event::Killed => named("death", "killed"),
        Event::Crashed { .. } => named("death", "crashed"),
        Event::Revived => ("start", None),
        Event::Leader { term } => named("leads", &format!("leads term {term}")),
        Event::SteppedDown { .. } | Event::NoQuorum { .. } => named("mend", "steps down"),
        Event::Lost(loss) => named("lost", &lost(loss)),
        Event::Snapshot { .. } => named("snapshot", "snapshot"),
        _ => return None,
    };
    Some(mark(node, at, symbol, words::node_event(node, event)))
}

/// Returns the mark of an event of the simulator, if it has one.
pub(super) fn traced(event: &TraceEvent) -> Option<MarkView> {
    let (id, at) = (node_id(event.node), event.at);
    let (symbol, action) = match &event.what {
        TraceEventKind::Started => (("start", None), "starts"),
        TraceEventKind::Died { power: true } => (named("death", "loses power"), "loses power"),
        TraceEventKind::Died { power: false } => (named("death", "killed"), "is killed"),
        TraceEventKind::DiskLost => (named("fault", "disk lost"), "finds its disk unreadable"),
        TraceEventKind::DiskFailed => (named("fault", "disk fails"), "cannot sync its disk"),
        TraceEventKind::Paused => (named("fault", "paused"), "is paused"),
        TraceEventKind::Resumed => (named("mend", "resumed"), "resumes"),
        TraceEventKind::Reported(event) => return reported(&id, at, event),
        TraceEventKind::Persisted(records) => {
            let symbol = named("stored", &stored(records)?);
            let text = format!("{id} persists {}", words::persisted(records));
            return Some(mark(&id, at, symbol, text));
        }
        TraceEventKind::FaultInjected { fault, .. } => {
            let symbol = named("fault", fault_label(fault)?);
            return Some(mark(&id, at, symbol, fault_text::describe(fault, 0)));
        }
        _ => return None,
    };
    Some(mark(&id, at, symbol, format!("{id} {action}")))
}

fn fault_label(fault: &Fault) -> Option<&'static str> {
    match fault {
        Fault::Isolate { direction, .. } => Some(match direction {
            Direction::Both => "isolated",
            Direction::Out => "not heard",
            Direction::In => "hears nothing",
        }),
        Fault::ClockSkew { .. } | Fault::ClockJump { .. } => Some("clock"),
        Fault::SlowDisk { .. } => Some("slow disk"),
        Fault::Links { .. }
        | Fault::Partition { .. }
        | Fault::Split { .. }
        | Fault::Bridge { .. }
        | Fault::Ring
        | Fault::Client { .. }
        | Fault::Pause { .. }
        | Fault::FullDisk { .. }
        | Fault::FailSync { .. }
        | Fault::Kill { .. }
        | Fault::CorruptTail { .. } => None,
    }
}

fn lost(loss: &crate::base::event::Loss) -> String {
    let keys: Vec<&str> = loss.writes.iter().map(|write| write.key.as_str()).collect();
    cut(&format!("lost {}", keys.join(" ")), 16)
}

/// Lists the entries among the persisted records.
fn stored(records: &[WalOp]) -> Option<String> {
    let entries = records.iter().filter_map(|record| match record {
        WalOp::Append(entries) => Some(entries.iter()),
        _ => None,
    });
    let labels = join(entries.flatten().map(entry_label), " ");
    (!labels.is_empty()).then(|| cut(&labels, 14))
}
