//! A single run in detail: the first failing run, shrunk, or the run of `--seed`.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use crate::base::event::event_text::Lang;
use crate::base::sync::Mutex;
use crate::cli::shared::{CliError, GlobalArgs, report};
use crate::front::page;
use crate::front::views::{spacetime, story};
use crate::model::plan::Plan;
use crate::model::recording::append;
use crate::sim::{self, SHORT, THOROUGH, TraceEvent, TraceEventKind, events_of, trace_lines};
use crate::trials::record::{Record, Witness};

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
        let sentences = story::tell(&self.plan, &self.trace).into_iter();
        sentences.map(|sentence| sentence.text).collect()
    }

    /// Writes a page with a drawing of the run. `command` repeats the run before it was shrunk.
    pub(super) fn draw(
        &self,
        file: &Path,
        record: &Record,
        command: &str,
        global: &GlobalArgs,
    ) -> Result<(), CliError> {
        let heading = self.heading(record, command);
        report::write_page(file, &page::saved(&self.record(&heading)), global)
    }

    /// Returns the recording of the run, with its story and its messages.
    fn record(&self, heading: &spacetime::Heading) -> String {
        let plan = &self.plan;
        let words = Lang::En.recorded_words(plan.mode, plan.raft_options);

        let mut text = sim::recording::record(plan, words, false);
        append(&mut text, spacetime::records(heading, plan, &self.trace));
        text
    }

    /// Shrinking may change the nodes and values of a violation.
    pub(super) fn violation(&self) -> Option<Witness> {
        self.trace.iter().find_map(|event| match &event.what {
            TraceEventKind::Violated { invariant, what } => {
                Some(Witness::new(invariant, what.clone()))
            }
            _ => None,
        })
    }

    /// Returns the text above the drawing.
    fn heading(&self, record: &Record, command: &str) -> spacetime::Heading {
        let events = self.events();
        let note = match self.violation() {
            Some(_) => format!("shrunk to {events} of {} events", self.original_events),
            None => format!("{events} events"),
        };

        spacetime::Heading {
            title: format!("{}, seed {}", self.plan.describe_mode(), self.plan.seed),
            verdict: record.verdict(),
            reason: record.reason(),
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
