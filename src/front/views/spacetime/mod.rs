//! Collects the messages, operations and marks of a run for a space-time diagram (Lamport, "Time, clocks, and the
//! ordering of events in a distributed system", 1978), with the sentences of the [`story`](crate::front::views::story) beside
//! them. The [page of a recording](crate::front::page) draws it.

mod chart;
mod marks;
mod message_arrows;

use std::collections::BTreeSet;

use crate::front::views::page::class;
use crate::front::views::story::names::span;
use crate::model::plan::Plan;
use crate::model::recording::{RunRecord, VerdictView};
use crate::sim::TraceEvent;
use crate::trials::harness::recorded_run::RecordedRun;
use crate::trials::record::Verdict;
use chart::Chart;

/// The text above the diagram.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Heading {
    pub title: String,
    pub verdict: Verdict,
    pub reason: String,
    /// Which part is shown: `shrunk to 2 of 407 events`.
    pub note: String,
    /// The command that repeats the run.
    pub command: String,
}

/// Returns what the page shows of a simulated run besides the views of its nodes.
pub fn records(heading: &Heading, plan: &Plan, trace: &[TraceEvent]) -> Vec<RunRecord> {
    let chart = Chart::of_trace(plan, trace);
    let verdict = RunRecord::Verdict(VerdictView {
        title: heading.title.clone(),
        tone: class(heading.verdict),
        text: heading.verdict.line(&heading.reason),
        at: chart.broken.map(|(at, _)| at / 1000),
        broken: chart.broken.map(|(_, invariant)| invariant.to_owned()),
        facts: facts(heading, plan, trace),
        why: Vec::new(),
        drawing: String::new(),
        measured: String::new(),
        faults: Vec::new(),
        command: heading.command.clone(),
        began: 0,
    });
    let mut records = vec![verdict];
    records.extend(chart.records(&BTreeSet::new(), 0));
    records
}

/// Returns short facts about a simulated run.
fn facts(heading: &Heading, plan: &Plan, trace: &[TraceEvent]) -> Vec<String> {
    let scale = &plan.scale;
    let jitter = match scale.jitter {
        0 => String::new(),
        jitter => format!(" to {}", span((scale.latency + jitter) * 1000)),
    };
    let end = trace.last().map_or(0, |last| last.at);
    vec![
        heading.note.clone(),
        format!("{} nodes", plan.nodes),
        plan.describe_mode(),
        format!("seed {}", plan.seed),
        format!("a message takes {}{jitter}", span(scale.latency * 1000)),
        format!("heartbeats every {}", span(scale.heartbeat * 1000)),
        format!("election timeout {}", span(scale.election_timeout * 1000)),
        format!("{} of virtual time", span(end)),
    ]
}

/// Returns the operations, messages and events of a recorded run. `marked` has the operations in question by
/// [`RecordedOperation::invoked`](crate::trials::harness::recorded_run::RecordedOperation::invoked). `began` is the time of the
/// run's start in the recording, in microseconds.
pub fn run_records(run: &RecordedRun, marked: &BTreeSet<usize>, began: u64) -> Vec<RunRecord> {
    Chart::of_run(run, marked).records(marked, began)
}
