//! Tells the story of one key whose write is lost, or on which the nodes differ.
//!
//! ```text
//! for example, key once-7:
//!     1.190 s  node-1 acknowledged once-7=58
//!     1.250 s  fault: node-1: killed (until 3.100 s)
//!  at the end  node-1 has no value, node-2 has 58, node-3 has 58
//! ```
//!
//! It takes the lost write that the violation cites, or else the last of all such writes, which is usually the nearest to
//! the fault that removed it. No verdict depends on the story.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::text::join;
use crate::base::types::NodeId;
use crate::check::history::Completion;
use crate::model::plan::Micros;
use crate::model::wire::data::Consistency;
use crate::trials::chaos::losses::Losses;
use crate::trials::chaos::run_facts::describe_write;
use crate::trials::chaos::verdict::{Judge, Verdict};
use crate::trials::harness::final_reads::strongest_read;
use crate::trials::harness::recorded_run::{RecordedFault, RecordedOperation, RecordedRun};
use crate::trials::harness::settle::describe_value;

impl Judge<'_> {
    /// Returns no lines for our own nodes, which report the causes of their losses themselves. `asked` has the nodes
    /// of a scenario's operations.
    pub(crate) fn witness(
        &self,
        run: &RecordedRun,
        losses: &Losses,
        verdict: &Verdict,
        asked: &BTreeMap<usize, NodeId>,
    ) -> Vec<String> {
        let cited = match verdict {
            Verdict::Broken(broken) => broken.events.iter().copied().collect(),
            Verdict::Kept | Verdict::Unknown(_) => BTreeSet::new(),
        };
        let chosen = choose(run, losses, &cited).filter(|_| !self.subject().is_in_process());
        let Some((key, write)) = chosen else {
            return Vec::new();
        };
        let mut lines = vec![format!("for example, key {}:", run.keys[key])];
        match write {
            Some(write) => lines.extend(timeline(run, write, asked.get(&write.invoked))),
            None => lines.push(line("", "no write of it was acknowledged")),
        }
        lines.push(line("at the end", &self.final_values(run, key)));
        lines
    }

    fn final_values(&self, run: &RecordedRun, key: usize) -> String {
        let reads = || final_reads(run).filter(|(read, _)| read.key == key);
        let has = |node: &str, value| format!("{node} has {}", describe_value(value));
        let of_node = |node: &NodeId| {
            let own = reads().rfind(|(read, _)| read.answered_by() == Some(node));
            own.map_or_else(
                || format!("{node} gives no answer"),
                |(_, value)| has(node.as_str(), value),
            )
        };
        // If all local reads are equal, the final read stands for them.
        let are_equal = strongest_read(self.store, self.plan.mode) == Consistency::Local;
        match reads().next() {
            Some(_) if reads().any(|(read, _)| read.is_rejected) => {
                join(run.nodes.iter().map(of_node), ", ")
            }
            Some((_, value)) if are_equal => {
                join(run.nodes.iter().map(|node| has(node.as_str(), value)), ", ")
            }
            Some((read, value)) => has(node_of(read), value),
            None => "it was not read".to_owned(),
        }
    }
}

/// Returns the key, with its write that is lost or its last acknowledged one.
fn choose<'a>(
    run: &'a RecordedRun,
    losses: &Losses,
    cited: &BTreeSet<usize>,
) -> Option<(usize, Option<&'a RecordedOperation>)> {
    let own_values = final_reads(run).filter(|(read, _)| read.is_rejected);
    let differing: BTreeSet<usize> = own_values.map(|(read, _)| read.key).collect();
    let lost = losses.lost.iter().map(|number| &run.operations[*number]);
    let of_differing = run.operations.iter();
    let of_differing =
        of_differing.filter(|it| it.is_acknowledged() && differing.contains(&it.key));
    let write = lost.max_by_key(|write| (cited.contains(&write.invoked), write.returned));
    let write = write.or(of_differing.max_by_key(|write| write.returned));
    let key = write.map(|write| write.key).or(differing.first().copied());
    key.map(|key| (key, write))
}

/// Returns the final reads that got a value. The rejected ones are those of nodes that differ.
fn final_reads(run: &RecordedRun) -> impl DoubleEndedIterator<Item = (&RecordedOperation, &str)> {
    run.operations.iter().filter_map(|read| match &read.end {
        Completion::Ok(Some(value)) if read.is_final => Some((read, &**value)),
        _ => None,
    })
}

/// Lists the faults that were active during `write`, the write, and the next fault.
fn timeline(run: &RecordedRun, write: &RecordedOperation, asked: Option<&NodeId>) -> Vec<String> {
    let faults = run.faults.iter().filter(|it| it.skip_reason.is_none());
    let (earlier, later): (Vec<_>, Vec<_>) = faults.partition(|it| it.from <= write.returned_at);
    let was_active = |it: &&RecordedFault| it.until.is_none_or(|end| end > write.invoked_at);
    let active = earlier.into_iter().filter(was_active);
    // Without the start of the write, it would seem that a killed node has answered.
    let start = match active.clone().any(|it| it.from >= write.invoked_at) {
        true => format!(" (the write began at {})", seconds(write.invoked_at)),
        false => String::new(),
    };
    let mut lines: Vec<String> = active.map(fault_line).collect();
    let what = format!(
        "{} acknowledged {}{start}",
        asked.map_or(node_of(write), NodeId::as_str),
        describe_write(run, write)
    );
    lines.push(line(&seconds(write.returned_at), &what));
    lines.extend(later.first().copied().map(fault_line));
    if lines.len() == 1 {
        lines.push(line(
            "",
            "no fault of this run was active then, and none followed",
        ));
    }
    lines
}

fn fault_line(fault: &RecordedFault) -> String {
    let end = fault.until.map(|end| format!(" (until {})", seconds(end)));
    let what = format!("fault: {}{}", fault.description, end.unwrap_or_default());
    line(&seconds(fault.from), &what)
}

fn node_of(operation: &RecordedOperation) -> &str {
    operation.answered_by().map_or("a node", NodeId::as_str)
}

fn line(when: &str, what: &str) -> String {
    format!("{when:>12}  {what}")
}

fn seconds(at: Micros) -> String {
    format!("{:.3} s", at as f64 / 1e6)
}
