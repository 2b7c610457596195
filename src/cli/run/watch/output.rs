//! Fetches what the processes of an engine print, for `logs`.

use std::time::SystemTime;

use crate::base::text::rfc3339;
use crate::cli::shared::{GlobalArgs, out};
use crate::client::control::{ControlClient, ControlError};
use crate::model::wire::store::OutputLine;

#[derive(Default)]
pub(in crate::cli) struct OutputReader {
    seq: u64,
    has_noted_gap: bool,
    /// Whether the command reads until the cluster stops.
    pub(in crate::cli) follows: bool,
}

impl OutputReader {
    /// Returns the new lines up to now. During a flood no page is empty, so the time ends the reading.
    pub(in crate::cli) async fn read(
        &mut self,
        control: &ControlClient,
        global: &GlobalArgs,
    ) -> Result<Vec<OutputLine>, ControlError> {
        let now = rfc3339(SystemTime::now());
        let (mut lines, mut seq) = (Vec::<OutputLine>::new(), self.seq);
        while lines.last().is_none_or(|line| line.time <= now) {
            let page = if self.follows {
                control.follow_output(seq).await
            } else {
                control.output(seq).await
            };
            let page = match page {
                Ok(page) => page,
                // The cluster may end between two pages.
                Err(_) if !lines.is_empty() => break,
                Err(error) => return Err(error),
            };
            let Some(last) = page.last() else { break };
            seq = last.seq;
            lines.extend(page);
        }
        if seq > self.seq + lines.len() as u64 && !self.has_noted_gap {
            self.has_noted_gap = true;
            out::note(
                global,
                "note: lines are missing, because the cluster keeps only the latest output of each node",
            );
        }
        self.seq = seq;
        Ok(lines)
    }
}
