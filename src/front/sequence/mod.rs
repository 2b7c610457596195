//! Draws a recording as a sequence diagram in Mermaid.
//!
//! The diagram has a participant for the client and one for each node, and a row for each step:
//!
//! 1. `run.rs` reads the lines of the recording, and sorts their steps by timestamp. That is the causal order.
//!    `translation.rs` puts them into another language.
//! 2. `selection.rs` chooses the steps, and `order.rs` moves the OK of an asynchronous write before its replication.
//! 3. `rows.rs` turns each step into a row, with `arrows.rs`, `notes.rs` and `departures.rs`. `stale.rs` finds the stale
//!    reads for it, and `rounds.rs` the rows that belong together.
//! 4. `folds.rs` folds repeats into loops, and `limit.rs` omits what is still too much. `--last` skips both. No option
//!    and no limit omits a violation of a safety property.
//! 5. `mermaid.rs` writes the text.
//!
//! The names of messages come from the recording, so the diagram of the page has the same ones. The text has no time of
//! day, no address and no name of the cluster. So a repeatable run gives the same bytes each time.

mod arrows;
mod departures;
mod folds;
mod limit;
mod mermaid;
mod notes;
mod order;
mod rounds;
mod row;
mod rows;
mod run;
mod selection;
mod stale;
mod translation;

use std::ops::Range;

use crate::base::event::event_text::Lang;
use crate::base::task;
use crate::model::recording::Recorder;
use crate::model::wire::control::ClusterInfo;
use crate::model::wire::subject::StoreUnderTest;
use arrows::Names;
use row::{Row, Subject};
use run::Run;

const MAX_ARROWS: usize = 60;

/// Mermaid's default `maxTextSize`. It draws an error in place of a longer diagram.
pub(crate) const MAX_CHARACTERS: usize = 50_000;

#[derive(Debug, Default)]
pub(crate) struct DiagramOptions {
    pub(crate) key: Option<String>,
    /// Draws just the last arrows, each by itself. Without it, the diagram also stays within [`MAX_CHARACTERS`].
    pub(crate) last: Option<usize>,
    /// By default that of the cluster.
    pub(crate) lang: Option<Lang>,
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
        let mut run = Run::read(recording);
        if let Some(lang) = options.lang {
            translation::translate(&mut run, lang);
        }

        let mut steps = selection::select(&run, options);
        order::raise_acknowledgements(&run, &mut steps);
        let names = Names::new(&run, options);

        let Some(last) = options.last else {
            let rows = folds::fold(&rows::of_steps(&run, &names, &steps));
            return Diagram::fitted(&run, &rows);
        };

        let (earlier, shown) = steps.split_at(selection::start_of_last(&steps, last));
        let omitted = earlier.iter().filter(|step| step.is_arrow()).count();

        let violations = earlier.iter().filter(|step| step.is_violation());
        let shown = Vec::from_iter(violations.chain(shown).copied());
        mermaid::write(&run, &rows::of_steps(&run, &names, &shown), omitted)
    }

    /// Leaves out the oldest rows if Mermaid would refuse the text, as after hundreds of faults.
    fn fitted(run: &Run, rows: &[Row]) -> Diagram {
        let mut start = 0;

        loop {
            let (earlier, later) = rows.split_at(start);
            let omitted = earlier.iter().map(Row::recorded_arrows).sum();

            let violations = earlier
                .iter()
                .filter(|row| row.subject == Subject::Violation);
            let mut shown = Vec::from_iter(violations.cloned());
            shown.extend(limit::apply(later, MAX_ARROWS, run.lang));

            let diagram = mermaid::write(run, &shown, omitted);
            if diagram.characters() < MAX_CHARACTERS || later.is_empty() {
                return diagram;
            }
            start += later.len().div_ceil(10);
        }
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
    let mut recording = recorder.header(cluster, &StoreUnderTest::BuiltIn);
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
