//! A single run in detail: the first failing run, shrunk, or the run of `--seed`.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use crate::base::event::event_text::Lang;
use crate::base::sync::Mutex;
use crate::cli::shared::{CliError, GlobalArgs, report};
use crate::front::page;
use crate::front::views::story::{Sentence, SentenceKind};
use crate::front::views::{spacetime, story};
use crate::model::plan::Plan;
use crate::model::recording::append;
use crate::sim::{self, SHORT, SeedViolation, THOROUGH, TraceEvent, events_of, trace_lines};

/// A run with all its events.
pub(super) struct InspectedRun {
    pub(super) plan: Arc<Plan>,
    /// Number of events before the run was shrunk.
    pub(super) original_events: usize,
    trace: Vec<TraceEvent>,
}

impl InspectedRun {
    /// Shrinks a failing run until `stop` is set. Returns `None` if the run does not fail.
    pub(super) fn shrunk(
        original: &Arc<Plan>,
        thoroughly: bool,
        stop: &AtomicBool,
    ) -> Option<InspectedRun> {
        let max_runs = if thoroughly { THOROUGH } else { SHORT };
        let shrunk = sim::shrink(original, max_runs, stop)?.plan;

        Some(InspectedRun {
            trace: record_trace(&shrunk),
            plan: shrunk,
            original_events: events_of(original),
        })
    }

    /// Records a run without shrinking it.
    pub(super) fn whole(plan: &Arc<Plan>) -> InspectedRun {
        InspectedRun {
            plan: plan.clone(),
            original_events: events_of(plan),
            trace: record_trace(plan),
        }
    }

    pub(super) fn events(&self) -> usize {
        events_of(&self.plan)
    }

    /// Returns the lines of the trace, without messages.
    pub(super) fn lines(&self) -> Vec<String> {
        let events = self
            .trace
            .iter()
            .filter(|event| trace_lines::is_in_summary(event));
        events.map(trace_lines::line).collect()
    }

    /// Explains the run in sentences, with their times.
    pub(super) fn timed_sentences(&self, width: usize) -> Vec<String> {
        story::story(&self.plan, &self.trace, width)
    }

    /// Explains the run in sentences, without times.
    pub(super) fn sentences(&self) -> Vec<String> {
        let sentences = self.tell().into_iter();
        sentences.map(|sentence| sentence.text).collect()
    }

    fn tell(&self) -> Vec<Sentence> {
        story::tell(&self.plan, &self.trace)
    }

    /// Writes a page with a drawing of the run. `command` repeats the run before it was shrunk.
    pub(super) fn draw(
        &self,
        file: &Path,
        violation: Option<&SeedViolation>,
        command: &str,
        global: &GlobalArgs,
    ) -> Result<(), CliError> {
        let heading = self.heading(violation, command);
        report::write_page(file, &page::saved(&self.record(&heading)), global)
    }

    /// Returns the recording of the run, with its story and its messages.
    fn record(&self, heading: &spacetime::Heading) -> String {
        let plan = &self.plan;
        let words = Lang::En.recorded_words(plan.mode, plan.raft_options);

        let mut text = sim::recording::record(plan, words, false);
        append(&mut text, &spacetime::records(heading, plan, &self.trace));
        text
    }

    /// Returns the text above the drawing. Its verdict is the sentence about the broken promise.
    fn heading(&self, violation: Option<&SeedViolation>, command: &str) -> spacetime::Heading {
        let sentences = self.tell();
        let broken = sentences
            .into_iter()
            .find(|sentence| sentence.tone == SentenceKind::Broken);

        let plan = &self.plan;
        let name = format!("{}, seed {}", plan.describe_mode(), plan.seed);
        let title = match violation {
            Some(violation) if violation.is_liveness_violation() => format!("{name}: stuck"),
            Some(_) => format!("{name}: unsafe"),
            None => name,
        };

        let note = match violation {
            Some(_) => format!(
                "shrunk to {} of {} events",
                self.events(),
                self.original_events
            ),
            None => format!("{} events", self.events()),
        };

        spacetime::Heading {
            title,
            verdict: broken.map_or("Every promise kept.".to_owned(), |broken| broken.text),
            note,
            command: command.to_owned(),
        }
    }
}

fn record_trace(plan: &Arc<Plan>) -> Vec<TraceEvent> {
    let trace = Arc::new(Mutex::new(Vec::new()));
    let sink = trace.clone();
    let record = move |event| sink.lock().push(event);
    sim::run(plan, Some(Box::new(record)));

    let mut trace = trace.lock();
    std::mem::take(&mut *trace)
}
