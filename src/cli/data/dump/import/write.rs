//! The second pass of `import`: writes the last value of each key, in batches.
//!
//! All batches go to one node, because a new leader may lack the earlier ones. If the import stops, its error says how
//! many keys the node has acknowledged, and whether a repeat can help.

use std::cell::Cell;
use std::io::BufRead;

use tokio::time::timeout;

use super::check::Checked;
use super::sink::{Cause, Failure, Sink};
use crate::base::error_code::ErrorCode;
use crate::base::text::{format_count, format_number};
use crate::cli::data::dump::lines::Lines;
use crate::cli::data::dump::{Cluster, progress_of};
use crate::cli::shared::CliError;
use crate::cli::shared::shutdown_signal::ShutdownSignal;
use crate::cli::shared::target::NODE_TIMEOUT;
use crate::model::wire::control::NodeAddress;
use crate::model::wire::dump::{Entry, name_key};

/// A batch ends with the line that reaches one of these sizes.
const BATCH_LINES: usize = 8192;
const BATCH_BYTES: usize = 1 << 20;

const CHANGED: &str = "the file has changed since it was checked";

pub(super) async fn run(
    checked: &Checked,
    sink: &Sink,
    cluster: &Cluster<'_>,
) -> Result<(), CliError> {
    let writer = Writer {
        checked,
        sink,
        cluster,
        leader: cluster.leader().await?,
        written: Cell::new(0),
    };

    let mut signal = ShutdownSignal::new()?;
    if signal.is_received() {
        return Err(writer.interrupted());
    }
    tokio::select! {
        result = cluster.time.explain(writer.write_all()) => result,
        () = signal.wait() => Err(writer.interrupted()),
    }
}

#[derive(Default)]
struct Batch {
    entries: Vec<Entry>,
    /// The line of each entry.
    numbers: Vec<u64>,
}

struct Writer<'a> {
    checked: &'a Checked,
    sink: &'a Sink,
    cluster: &'a Cluster<'a>,
    leader: NodeAddress,
    /// The keys that the leader has acknowledged.
    written: Cell<u64>,
}

impl Writer<'_> {
    async fn write_all(&self) -> Result<(), CliError> {
        let progress = progress_of(self.cluster.global);
        let lines = self.checked.lines();
        let mut lines = lines.map_err(|error| self.unreadable(&error.to_string()))?;

        while self.written.get() < self.checked.repeats.distinct_keys {
            let batch = self.next_batch(&mut lines);
            let batch = batch.map_err(|why| self.unreadable(&why))?;

            let url = &self.leader.url;
            if let Err(failure) = self.sink.write(url, &batch.entries, &self.written).await {
                return Err(self.explain(failure, &batch).await);
            }
            progress.show(|| format!("imported {}", self.share()));
        }
        Ok(())
    }

    /// No key is written twice, so the order of the writes does not matter.
    fn next_batch(&self, lines: &mut Lines<impl BufRead>) -> Result<Batch, String> {
        let mut batch = Batch::default();
        let mut bytes = 0;
        while batch.entries.len() < BATCH_LINES
            && bytes < BATCH_BYTES
            && let Some(line) = lines.next().map_err(|error| error.to_string())?
        {
            if !self.checked.repeats.is_overwritten(line.number) {
                bytes += line.bytes;
                batch.numbers.push(line.number);
                batch.entries.push(line.entry.map_err(|_| CHANGED)?);
            }
        }

        if batch.entries.is_empty() {
            return Err(CHANGED.to_owned());
        }
        Ok(batch)
    }

    async fn explain(&self, failure: Failure, batch: &Batch) -> CliError {
        let node = &self.leader.id;
        let stopped = |why: String| self.stopped(&why, failure.has_unknown_outcome);
        let why = &failure.why;

        match failure.cause {
            Cause::Key(index) => {
                let key = name_key(&batch.entries[index].key);
                let place = format!("{} {}", self.checked.unit, batch.numbers[index]);
                let hint = format!(
                    "a retry would stop at the same key; correct or remove {place}, and then import again"
                );
                stopped(format!("{node} refuses {key} of {place}: {why}")).hint(hint)
            }
            Cause::Refusal if self.has_same_leader().await => stopped(format!("{node}: {why}"))
                .hint("remove this cause in the store or in the file, and only then import again")
                .see_status(),
            Cause::Refusal | Cause::Outage => stopped(format!("{node}: {why}"))
                .hint("when the cluster accepts writes again, it is safe to retry the import")
                .see_status(),
        }
    }

    async fn has_same_leader(&self) -> bool {
        let leader = timeout(2 * NODE_TIMEOUT, self.cluster.leader()).await;
        matches!(leader, Ok(Ok(leader)) if leader.id == self.leader.id)
    }

    fn unreadable(&self, why: &str) -> CliError {
        let hint = "import a copy of the file that no other program changes";
        self.stopped(why, false).hint(hint)
    }

    fn stopped(&self, why: &str, has_unknown_outcome: bool) -> CliError {
        let more = if has_unknown_outcome {
            ", and may have written some more"
        } else {
            ""
        };
        let message = format!("the import stopped after {}{more}: {why}", self.share());
        CliError::new(ErrorCode::Incomplete, message)
    }

    fn interrupted(&self) -> CliError {
        let message = format!(
            "the import was interrupted after {}, and may have written some more",
            self.share()
        );
        CliError::new(ErrorCode::Interrupted, message)
            .hint("the written keys stay; it is safe to retry the import")
            .with_exit(130)
    }

    fn share(&self) -> String {
        let total = format_count(self.checked.repeats.distinct_keys, "key", "keys");
        format!("{} of {total}", format_number(self.written.get()))
    }
}
