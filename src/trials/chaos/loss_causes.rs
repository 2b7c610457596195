//! Tells how an engine lost its writes: which node acknowledged them, during which fault, and which node took over.
//! Leaders come from probes, so their times are late, and no verdict depends on them.
//!
//! ```text
//! 3 lost: node-1 acknowledged them from 1.200 s to 1.450 s, during fault 2 (node-1: isolated); node-3 took over
//! ```

use std::fmt;

use serde::Serialize;

use crate::base::text::format_number;
use crate::base::types::NodeId;
use crate::model::faults::Fault;
use crate::model::plan::Micros;
use crate::trials::chaos::losses::Losses;
use crate::trials::chaos::node_states::{ObservedState, spans};
use crate::trials::chaos::run_facts::{describe_write, effective_faults};
use crate::trials::harness::recorded_run::{
    RecordedAction, RecordedFault, RecordedOperation, RecordedRun,
};

/// Lost writes with the same cause.
#[derive(Debug, Serialize)]
pub(crate) struct LossGroup {
    #[serde(flatten)]
    cause: Cause,
    /// In the order of their acknowledgements.
    pub(crate) writes: Vec<LostWrite>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LostWrite {
    key: String,
    pub(crate) what: String,
    acknowledged_ms: f64,
}

#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
struct Cause {
    acknowledged_by: Option<NodeId>,
    fault: Option<NearFault>,
    next_leader: Option<NodeId>,
    /// The next leader is the one of before. A follower may have acknowledged the writes. Without a next leader, this
    /// has no meaning.
    #[serde(skip)]
    is_same_leader: bool,
}

#[derive(Debug, PartialEq, Serialize)]
struct NearFault {
    number: u32,
    what: String,
    when: Timing,
}

/// When the writes came, relative to a fault.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
#[serde(into = "&str")]
enum Timing {
    Before,
    During,
    After,
}

impl From<Timing> for &str {
    fn from(timing: Timing) -> &'static str {
        match timing {
            Timing::Before => "before",
            Timing::During => "during",
            Timing::After => "after",
        }
    }
}

/// A period in which one node led.
struct LeaderSpan<'a> {
    node: &'a NodeId,
    from: Micros,
    until: Micros,
}

impl LeaderSpan<'_> {
    /// Whether this leader began after `old`, or outlasted it. During a partition, the successor may have begun
    /// earlier. It then lasts longer.
    fn succeeds(&self, old: &LeaderSpan) -> bool {
        self.from > old.from || self.until > old.until
    }
}

/// Groups the lost writes by their causes, in the order of time.
pub(crate) fn explain_losses(run: &RecordedRun, losses: &Losses) -> Vec<LossGroup> {
    let leaders = leader_spans(run);
    let mut lost = Vec::from_iter(losses.lost.iter().map(|index| &run.operations[*index]));
    lost.sort_by_key(|write| write.returned_at);

    let mut groups: Vec<LossGroup> = Vec::new();
    for write in lost {
        let cause = find_cause(run, &leaders, write);
        let write = LostWrite {
            key: run.keys[write.key].clone(),
            what: describe_write(run, write),
            acknowledged_ms: write.returned_at as f64 / 1e3,
        };

        match groups.iter_mut().find(|group| group.cause == cause) {
            Some(group) => group.writes.push(write),
            None => groups.push(LossGroup {
                cause,
                writes: vec![write],
            }),
        }
    }
    groups
}

/// Returns the periods in which nodes led, by their start.
fn leader_spans(run: &RecordedRun) -> Vec<LeaderSpan<'_>> {
    let mut leaders = Vec::new();
    for node in &run.nodes {
        for span in spans(run, node, Micros::MAX) {
            if matches!(span.state, ObservedState::Leading(_)) {
                leaders.push(LeaderSpan {
                    node,
                    from: span.from,
                    until: span.until,
                });
            }
        }
    }

    leaders.sort_by_key(|leader| leader.from);
    leaders
}

fn find_cause(run: &RecordedRun, leaders: &[LeaderSpan], write: &RecordedOperation) -> Cause {
    let at = write.returned_at;
    let Succession { old, next } = Succession::around(write, leaders);
    let is_same_leader = old.map(|leader| leader.node) == next.map(|leader| leader.node);

    // A leader that keeps its role forgets writes when it restarts. The fault that happened to be active during a write
    // would lead the reader to the wrong cause.
    let restart = match next {
        Some(leader) if is_same_leader => next_kill(run, leader.node, at),
        _ => None,
    };
    let fault = restart.or_else(|| near_fault(run, write, next));

    Cause {
        acknowledged_by: write.answered_by().cloned(),
        fault: fault.map(|fault| NearFault::new(fault, at)),
        next_leader: next.map(|leader| leader.node.clone()),
        is_same_leader,
    }
}

/// The leader at the time of a write, and the one after it.
struct Succession<'a> {
    old: Option<&'a LeaderSpan<'a>>,
    next: Option<&'a LeaderSpan<'a>>,
}

impl<'a> Succession<'a> {
    fn around(write: &RecordedOperation, leaders: &'a [LeaderSpan<'a>]) -> Succession<'a> {
        // Probes see a new leader late, so its span may begin after the write.
        let acknowledging = leaders.iter().find(|leader| {
            Some(leader.node) == write.answered_by() && write.invoked_at < leader.until
        });

        match acknowledging {
            Some(old) => Succession {
                old: Some(old),
                next: leaders.iter().find(|other| other.succeeds(old)),
            },
            // A follower has acknowledged the write.
            None => Succession {
                old: leaders
                    .iter()
                    .rfind(|leader| leader.from <= write.returned_at),
                next: leaders
                    .iter()
                    .find(|leader| leader.from > write.returned_at),
            },
        }
    }
}

fn next_kill<'a>(run: &'a RecordedRun, node: &NodeId, after: Micros) -> Option<&'a RecordedFault> {
    effective_faults(run).find(|fault| {
        let kills = matches!(fault.action, RecordedAction::Fault(Fault::Kill { .. }));
        kills && fault.nodes.contains(node) && after < fault.from
    })
}

/// Returns a fault that affected the node of `write` when it answered, or else one that began before `next` took over.
///
/// A fault that names nodes outranks a fault of links, even a later one. Among equals, the latest one wins.
fn near_fault<'a>(
    run: &'a RecordedRun,
    write: &RecordedOperation,
    next: Option<&LeaderSpan>,
) -> Option<&'a RecordedFault> {
    // A fault of links names no nodes, and may affect any.
    let affects_node = |fault: &&RecordedFault| match write.answered_by() {
        Some(node) => fault.nodes.is_empty() || fault.nodes.contains(node),
        None => true,
    };
    let faults = || effective_faults(run).filter(affects_node);

    let rank = |fault: &&RecordedFault| {
        let names_nodes = !fault.nodes.is_empty();
        (names_nodes, fault.from)
    };

    let active = faults().filter(|fault| fault.is_active(write.returned_at));
    if let Some(fault) = active.max_by_key(rank) {
        return Some(fault);
    }

    let takeover = next?.from;
    faults()
        .filter(|fault| fault.from <= takeover)
        .max_by_key(rank)
}

impl NearFault {
    fn new(fault: &RecordedFault, written_at: Micros) -> NearFault {
        let when = if fault.is_active(written_at) {
            Timing::During
        } else if written_at < fault.from {
            Timing::Before
        } else {
            Timing::After
        };

        NearFault {
            number: fault.number,
            what: fault.description.clone(),
            when,
        }
    }
}

impl fmt::Display for LossGroup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Cause {
            acknowledged_by,
            fault,
            next_leader,
            is_same_leader,
        } = &self.cause;

        let seconds = |write: &LostWrite| write.acknowledged_ms / 1e3;
        let node = acknowledged_by.as_ref().map_or("a node", NodeId::as_str);
        write!(
            f,
            "{} lost: {node} acknowledged",
            format_number(self.writes.len() as u64)
        )?;
        match &self.writes[..] {
            [] => {}
            [only] => write!(f, " it at {:.3} s", seconds(only))?,
            [first, .., last] => write!(
                f,
                " them from {:.3} s to {:.3} s",
                seconds(first),
                seconds(last)
            )?,
        }

        if let Some(NearFault { number, what, when }) = fault {
            let when = <&str>::from(*when);
            write!(f, ", {when} fault {number} ({what})")?;
        }

        match next_leader {
            Some(next) if *is_same_leader => write!(f, "; afterwards {next} was still the leader"),
            Some(next) => write!(f, "; {next} took over"),
            None => write!(f, "; the probes saw no later leader"),
        }
    }
}
