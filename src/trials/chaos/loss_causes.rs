//! Tells how an engine lost its writes: which node acknowledged them, during which fault, and which node took over.
//! Leaders come from probes, so their times are late, and no verdict depends on them.

use std::fmt;

use serde::Serialize;

use crate::base::order::Sort;
use crate::base::types::NodeId;
use crate::model::faults::Fault;
use crate::model::plan::Micros;
use crate::trials::chaos::losses::Losses;
use crate::trials::chaos::node_states::{ObservedState, StateSpan, spans};
use crate::trials::chaos::run_facts::describe_write;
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
    /// The next leader is the one of before. A follower may have acknowledged the writes.
    #[serde(skip)]
    is_same_leader: bool,
}

#[derive(Debug, PartialEq, Serialize)]
struct NearFault {
    number: u32,
    what: String,
    /// Whether the writes came `before`, `during` or `after` it.
    when: &'static str,
}

type Leader<'a> = (&'a NodeId, StateSpan);

pub(crate) fn explain_losses(run: &RecordedRun, losses: &Losses) -> Vec<LossGroup> {
    let leaders = leaders(run);
    let mut lost: Vec<_> = losses.lost.iter().map(|n| &run.operations[*n]).collect();
    lost.order_by_key(|write| write.returned_at);
    let mut groups: Vec<LossGroup> = Vec::new();
    for write in lost {
        let cause = cause(run, &leaders, write);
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
fn leaders(run: &RecordedRun) -> Vec<Leader<'_>> {
    let of_node = |node| {
        spans(run, node, Micros::MAX)
            .into_iter()
            .map(move |span| (node, span))
    };
    let mut leaders: Vec<Leader> = run.nodes.iter().flat_map(of_node).collect();
    leaders.retain(|(_, span)| matches!(span.state, ObservedState::Leading(_)));
    leaders.order_by_key(|(_, span)| span.from);
    leaders
}

fn cause(run: &RecordedRun, leaders: &[Leader], write: &RecordedOperation) -> Cause {
    let (node, at) = (write.answered_by(), write.returned_at);
    let own = leaders
        .iter()
        .find(|(leader, span)| Some(*leader) == node && write.invoked_at < span.until);
    let (from, until) = own.map_or((at, Micros::MAX), |(_, span)| (span.from, span.until));
    let next = leaders
        .iter()
        .find(|(_, span)| span.from > from || span.until > until);
    let before = own.or(leaders.iter().rfind(|(_, span)| span.from <= at));
    let is_same_leader = before.map(|(leader, _)| leader) == next.map(|(leader, _)| leader);
    let restart = next.filter(|_| is_same_leader);
    let kill = restart.and_then(|(leader, _)| next_kill(run, leader, at));
    Cause {
        is_same_leader,
        acknowledged_by: node.cloned(),
        fault: kill
            .or_else(|| near_fault(run, node, at, next.map(|(_, span)| span.from)))
            .map(|fault| NearFault::new(fault, at)),
        next_leader: next.map(|(leader, _)| (*leader).clone()),
    }
}

/// A leader that keeps its role forgets writes when it restarts. The fault that happened to be active during a write
/// would lead the reader to the wrong cause.
fn next_kill<'a>(run: &'a RecordedRun, leader: &NodeId, at: Micros) -> Option<&'a RecordedFault> {
    run.faults.iter().find(|fault| {
        let kills = matches!(fault.action, RecordedAction::Fault(Fault::Kill { .. }));
        kills && fault.skip_reason.is_none() && fault.nodes.contains(leader) && at < fault.from
    })
}

/// Returns the fault on `node` that was active at `at`, or else its last one before the takeover.
fn near_fault<'a>(
    run: &'a RecordedRun,
    node: Option<&NodeId>,
    at: Micros,
    takeover: Option<Micros>,
) -> Option<&'a RecordedFault> {
    let affects = |fault: &&RecordedFault| {
        let is_target =
            fault.nodes.is_empty() || node.is_none_or(|node| fault.nodes.contains(node));
        is_target && fault.skip_reason.is_none()
    };
    let faults = || run.faults.iter().filter(affects);
    // A fault that names the node comes before one of some links.
    let rank = |fault: &&RecordedFault| (!fault.nodes.is_empty(), fault.from);
    let active = faults().filter(|fault| fault.is_active(at));
    let earlier = faults().filter(|fault| Some(fault.from) <= takeover);
    active.max_by_key(rank).or(earlier.max_by_key(rank))
}

impl NearFault {
    fn new(fault: &RecordedFault, written_at: Micros) -> NearFault {
        NearFault {
            number: fault.number,
            what: fault.description.clone(),
            when: if fault.is_active(written_at) {
                "during"
            } else if written_at < fault.from {
                "before"
            } else {
                "after"
            },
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
        write!(f, "{} lost: {node} acknowledged", self.writes.len())?;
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
            write!(f, ", {when} fault {number} ({what})")?;
        }
        match next_leader {
            Some(next) if *is_same_leader => write!(f, "; afterwards {next} was still the leader"),
            Some(next) => write!(f, "; {next} took over"),
            None => write!(f, "; the probes saw no later leader"),
        }
    }
}
