//! Shows a run of `chaos` or `run` as a web page: the cluster at each moment, and the reasons for the verdict.

use std::collections::BTreeSet;

use crate::check::Explanation;
use crate::front::page;
use crate::front::views::intervals;
use crate::front::views::page::class;
use crate::front::views::spacetime::run_records;
use crate::model::recording::{FaultView, Header, RunRecord, VerdictView, append};
use crate::trials::harness::recorded_run::RecordedRun;
use crate::trials::record::{Verdict, Witness};

pub(crate) struct RunPage<'a> {
    /// What the run tested: `raft + quorum, 5 nodes, seed 7`.
    pub name: &'a str,
    pub verdict: Verdict,
    pub reason: &'a str,
    /// Short facts about the run: `12 operations`.
    pub facts: Vec<String>,
    /// Paragraphs that explain the verdict.
    pub why: Vec<String>,
    /// The few operations that contradict each other.
    pub explanation: Option<&'a Explanation>,
    /// What the run violated. Its operations are highlighted.
    pub broken: Option<&'a Witness>,
    /// The lost writes, as indexes into the operations.
    pub lost: &'a [usize],
    pub run: &'a RecordedRun,
    /// The measurements as text of several lines.
    pub measured: String,
    /// The command that repeats the run.
    pub repeat_command: &'a str,
}

impl RunPage<'_> {
    /// Returns the page that shows the run at each of its moments. `recording` is the text of the cluster's recording.
    /// Without highlighted operations, the page opens at the time `at` of the run.
    pub(crate) fn saved(&self, mut recording: String, at: Option<u64>) -> String {
        let header = Header::of(&recording);
        let began = match header.as_ref().map_or(0, |header| header.started_at) {
            0 => 0,
            start => self.run.started_at.saturating_sub(start * 1000),
        };

        // The values of other stores may be secret. Only our own nodes have sites.
        let store = header.map(|header| header.store).unwrap_or_default();
        let mut records = self.records(began, at);
        if !store.subject().is_in_process() {
            records.iter_mut().for_each(remove_value);
        }

        append(&mut recording, records);
        page::saved(&recording)
    }

    fn records(&self, began: u64, at: Option<u64>) -> Vec<RunRecord> {
        let broken = self.broken.map_or(&[][..], |broken| &broken.events);
        let lost = self.lost.iter();
        let lost = lost.map(|number| self.run.operations[*number].invoked);
        let marked: BTreeSet<usize> = broken.iter().copied().chain(lost).collect();
        let operations = self.run.operations.iter();
        let in_question = operations.filter(|one| marked.contains(&one.invoked));
        let faults = self.run.faults.iter().map(|fault| FaultView {
            at: began + fault.from,
            ended: fault.until.map(|until| began + until),
            planned: fault.planned.clone(),
            effect: match &fault.skip_reason {
                None => fault.description.clone(),
                Some(reason) => format!("no effect: {reason}"),
            },
        });
        let verdict = RunRecord::Verdict(VerdictView {
            title: self.name.to_owned(),
            tone: class(self.verdict),
            text: self.verdict.line(self.reason),
            at: in_question
                .map(|one| one.returned_at)
                .min()
                .or(at)
                .map(|at| began + at),
            broken: self.broken.map(|broken| broken.invariant.clone()),
            facts: self.facts.clone(),
            why: self.why.clone(),
            drawing: self
                .explanation
                .map(|explanation| intervals::explanation(explanation, &|_| String::new()))
                .unwrap_or_default(),
            measured: self.measured.clone(),
            faults: faults.collect(),
            command: self.repeat_command.to_owned(),
            began,
        });
        let mut records = vec![verdict];
        records.extend(run_records(self.run, &marked, began));
        records
    }
}

fn remove_value(record: &mut RunRecord) {
    if let RunRecord::Operation(operation) = record {
        operation.value = None;
    }
}
