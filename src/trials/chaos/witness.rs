//! Writes the timeline of one key whose write is lost, or on which the nodes differ.
//!
//! ```text
//! for example, key once-7:
//!     1.190 s  node-1 acknowledged once-7=58
//!     1.250 s  fault: node-1: killed (until 3.100 s)
//!  at the end  node-1 has no value, node-2 has 58, node-3 has 58
//! ```
//!
//! It takes the lost write that the violation cites, or else the last of all such writes, which is usually the nearest to
//! the fault that removed it. No verdict depends on this example.

use std::collections::BTreeSet;

use crate::base::text::join;
use crate::base::types::NodeId;
use crate::check::history::Completion;
use crate::model::plan::Micros;
use crate::model::wire::data::Consistency;
use crate::trials::chaos::losses::Losses;
use crate::trials::chaos::run_facts::{describe_write, effective_faults, seconds};
use crate::trials::chaos::verdict::Judge;
use crate::trials::harness::final_reads::strongest_read;
use crate::trials::harness::recorded_run::{RecordedFault, RecordedOperation, RecordedRun};
use crate::trials::harness::settle::describe_value;
use crate::trials::record::Witness;

/// The key that the timeline is about.
struct Example<'a> {
    key: usize,
    /// Its lost write, or else its last acknowledged one.
    write: Option<&'a RecordedOperation>,
}

/// A final read that got a value.
struct FinalRead<'a> {
    key: usize,
    node: Option<&'a NodeId>,
    value: &'a str,
    /// The nodes differ on this key, so the read shows only what its own node holds.
    is_of_one_node: bool,
}

impl Judge<'_> {
    /// Returns no lines for our own nodes, which report the causes of their losses themselves.
    pub(crate) fn witness(
        &self,
        run: &RecordedRun,
        losses: &Losses,
        violation: Option<&Witness>,
    ) -> Vec<String> {
        if self.subject().is_in_process() {
            return Vec::new();
        }
        let Some(Example { key, write }) = choose_example(run, losses, violation) else {
            return Vec::new();
        };

        let mut lines = vec![format!("for example, key {}:", run.keys[key])];
        match write {
            Some(write) => lines.extend(timeline(run, write)),
            None => lines.push(line("", "no write of it was acknowledged")),
        }
        lines.push(line("at the end", &self.final_values(run, key)));
        lines
    }

    fn final_values(&self, run: &RecordedRun, key: usize) -> String {
        let reads = Vec::from_iter(final_reads(run).filter(|read| read.key == key));
        let Some(first) = reads.first() else {
            return "it was not read".to_owned();
        };

        if reads.iter().any(|read| read.is_of_one_node) {
            return join(run.nodes.iter().map(|node| own_value(node, &reads)), ", ");
        }

        // If a store has only local reads and all are equal, the final read stands for them.
        if strongest_read(self.store, self.plan.mode) == Consistency::Local {
            let values = run.nodes.iter().map(|node| holds(Some(node), first.value));
            return join(values, ", ");
        }
        holds(first.node, first.value)
    }
}

/// Prefers a lost write to a key on which the nodes differ.
fn choose_example<'a>(
    run: &'a RecordedRun,
    losses: &Losses,
    violation: Option<&Witness>,
) -> Option<Example<'a>> {
    let cited = BTreeSet::from_iter(violation.iter().flat_map(|witness| &witness.events));
    let lost = losses.lost.iter().map(|index| &run.operations[*index]);
    let last_lost = lost.max_by_key(|write| (cited.contains(&write.invoked), write.returned));

    let differing_keys: BTreeSet<usize> = final_reads(run)
        .filter(|read| read.is_of_one_node)
        .map(|read| read.key)
        .collect();
    let last_differing = run
        .operations
        .iter()
        .filter(|write| write.is_acknowledged() && differing_keys.contains(&write.key))
        .max_by_key(|write| write.returned);

    let write = last_lost.or(last_differing);
    let key = match write {
        Some(write) => write.key,
        None => *differing_keys.first()?,
    };
    Some(Example { key, write })
}

fn final_reads(run: &RecordedRun) -> impl Iterator<Item = FinalRead<'_>> {
    run.operations.iter().filter_map(|read| match &read.end {
        Completion::Ok(Some(value)) if read.is_final => Some(FinalRead {
            key: read.key,
            node: read.answered_by(),
            value,
            // The harness marks such reads as rejected, which keeps them out of the history.
            is_of_one_node: read.is_rejected,
        }),
        _ => None,
    })
}

fn own_value(node: &NodeId, reads: &[FinalRead]) -> String {
    match reads.iter().rfind(|read| read.node == Some(node)) {
        Some(read) => holds(read.node, read.value),
        None => format!("{node} gives no answer"),
    }
}

fn holds(node: Option<&NodeId>, value: &str) -> String {
    format!("{} has {}", node_name(node), describe_value(value))
}

/// Lists the faults that were active during `write`, the write, and the next fault.
fn timeline(run: &RecordedRun, write: &RecordedOperation) -> Vec<String> {
    let overlaps_write = |fault: &&RecordedFault| {
        fault.from <= write.returned_at && fault.until.is_none_or(|end| end > write.invoked_at)
    };
    let active = Vec::from_iter(effective_faults(run).filter(overlaps_write));
    let next = effective_faults(run).find(|fault| fault.from > write.returned_at);

    let node = node_name(write.asked.as_ref());
    let mut acknowledgement = format!("{node} acknowledged {}", describe_write(run, write));
    // Without the start of the write, it would seem that a killed node has answered.
    if active.iter().any(|fault| fault.from >= write.invoked_at) {
        acknowledgement += &format!(" (the write began at {})", time(write.invoked_at));
    }

    let mut lines = Vec::from_iter(active.iter().copied().map(fault_line));
    lines.push(line(&time(write.returned_at), &acknowledgement));
    lines.extend(next.map(fault_line));
    if active.is_empty() && next.is_none() {
        lines.push(line(
            "",
            "no fault of this run was active then, and none followed",
        ));
    }
    lines
}

fn fault_line(fault: &RecordedFault) -> String {
    let mut what = format!("fault: {}", fault.description);
    if let Some(end) = fault.until {
        what += &format!(" (until {})", time(end));
    }
    line(&time(fault.from), &what)
}

fn node_name(node: Option<&NodeId>) -> &str {
    node.map_or("a node", NodeId::as_str)
}

fn line(when: &str, what: &str) -> String {
    format!("{when:>12}  {what}")
}

fn time(at: Micros) -> String {
    format!("{:.3} s", seconds(at))
}
