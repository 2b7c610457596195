//! Fills the page of `chaos --html` with the parts of the report. [`RunPage`] draws it.

use crate::base::text::format_count;
use crate::check::Explanation;
use crate::cli::judge::chaos::report::ChaosReport;
use crate::cli::judge::chaos::report_measures::LOSSES_NOT_CHECKED;
use crate::cli::shared::report::{explanation_text, to_sentence, write_facts};
use crate::front::views::chaos::RunPage;
use crate::front::views::intervals::MAX_OPERATIONS;
use crate::sim;
use crate::trials::chaos::run_facts::effective_faults;

impl ChaosReport<'_> {
    /// Returns the HTML of the page.
    pub(super) fn page(&self) -> String {
        let can_draw = |explanation: &&Explanation| explanation.operations.len() <= MAX_OPERATIONS;
        let page = RunPage {
            name: &self.name(),
            verdict: self.result.record.verdict(),
            reason: &self.result.record.reason(),
            facts: self.facts(),
            why: self.paragraphs(),
            explanation: self.explanation().filter(can_draw),
            broken: self.violation(),
            lost: &self.result.losses.lost,
            run: &self.result.run,
            measured: [self.example(), self.measurements()].concat().join("\n"),
            repeat_command: &self.repeat_command(),
        };

        // A running cluster may record nothing.
        let recording = match &self.recorded {
            Some(recorded) => recorded.clone(),
            None => sim::recording::without_views(&self.planned.plan),
        };
        page.saved(recording, None)
    }

    fn explanation(&self) -> Option<&Explanation> {
        self.violation()?.explanation.as_ref()
    }

    fn facts(&self) -> Vec<String> {
        let measures = &self.result.measures;
        let operations = format_count(measures.operations, "operation", "operations");
        let faults = format_count(
            effective_faults(&self.result.run).count(),
            "fault",
            "faults",
        );

        let [acknowledged, mut lost, ambiguous] = write_facts(measures, &self.result.losses);
        if self.lost_count().is_none() {
            lost = LOSSES_NOT_CHECKED.to_owned();
        }
        vec![operations, acknowledged, lost, ambiguous, faults]
    }

    /// Explains the verdict in whole sentences.
    fn paragraphs(&self) -> Vec<String> {
        let loss_groups = self.loss_groups().unwrap_or_default();

        let mut paragraphs = Vec::new();
        paragraphs.extend(self.reasons().iter().map(|reason| to_sentence(reason)));
        paragraphs.extend(self.explanation().map(explanation_text));
        paragraphs.extend(loss_groups.iter().map(|group| format!("{group}.")));
        paragraphs.extend(self.checks().iter().map(|line| to_sentence(line)));
        paragraphs
    }
}
