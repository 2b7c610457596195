//! Draws a recording as a sequence diagram in Mermaid.
//!
//! The diagram has a participant for the client and one for each node, and a row for each step:
//!
//! 1. `run.rs` reads the lines of the recording, and sorts their steps by timestamp. That is the causal order.
//! 2. `selection.rs` chooses the steps, and finds the messages that were in flight while something happened.
//! 3. `rows.rs` turns each step into an arrow or a note. `stale.rs` finds the stale reads for it.
//! 4. `mermaid.rs` writes the text.
//!
//! The labels come from the recording, so the diagram of the page has the same ones. The text has no time of day, no
//! address and no name of the cluster. So a repeatable run gives the same bytes each time.

mod mermaid;
mod rows;
mod run;
mod selection;
mod stale;

use std::ops::Range;

use crate::base::task;
use crate::model::recording::Recorder;
use crate::model::wire::control::ClusterInfo;
use run::Run;

pub(crate) const DEFAULT_ARROWS: usize = 100;

/// Mermaid's default `maxTextSize`. It draws an error in place of a longer diagram.
pub(crate) const MAX_CHARACTERS: usize = 50_000;

#[derive(Debug, Default)]
pub(crate) struct DiagramOptions {
    pub(crate) key: Option<String>,
    /// The most arrows. Without it, the diagram also stays within [`MAX_CHARACTERS`].
    pub(crate) last: Option<usize>,
    /// Whether messages have the names and fields of the Raft paper.
    pub(crate) is_verbose: bool,
    /// In microseconds since the start of the recording.
    pub(crate) period: Option<Range<u64>>,
    /// Leaves out the reads that begin at other times.
    pub(crate) read_periods: Option<Vec<Range<u64>>>,
}

pub(crate) struct Diagram {
    pub(crate) text: String,
    pub(crate) arrows: usize,
}

impl Diagram {
    pub(crate) fn of(recording: &str, options: &DiagramOptions) -> Diagram {
        let run = Run::read(recording);
        let steps = selection::select(&run, options);

        let most = options.last.unwrap_or(DEFAULT_ARROWS);
        let (omitted, shown) = steps.split_at(selection::start_of_last(&steps, most));
        let omitted = omitted.iter().filter(|step| step.is_arrow()).count();

        let rows = rows::of_steps(&run, shown, options);
        mermaid::write(&run, &rows, omitted, options.last.is_none())
    }

    /// Counts as JavaScript does.
    pub(crate) fn characters(&self) -> usize {
        self.text.encode_utf16().count()
    }
}

/// Returns the diagram of a cluster in this process.
pub(crate) async fn draw(
    recorder: &Recorder,
    cluster: &ClusterInfo,
    options: DiagramOptions,
) -> String {
    // A read may miss a write from before the period, so that must be known too.
    let start = options.period.as_ref().map_or(0, |period| period.start);
    let mut recording = recorder.header(cluster);
    let records = recorder.read(|recording| recording.with_all_operations(start));

    // Nodes run on the same threads.
    let drawing = task::run_blocking(move || {
        recording.extend(records.into_lines());
        Diagram::of(&String::from_utf8_lossy(&recording), &options).text
    });
    drawing.await.unwrap_or_default()
}

#[cfg(test)]
mod tests;
