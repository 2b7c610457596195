//! Fetches the writes of the built-in store from its recording, for `logs -v` and `watch --plain`.

use std::time::{Duration, UNIX_EPOCH};

use crate::client::control::{ControlClient, ControlError};
use crate::front::views::write_lines::WriteLines;
use crate::hosts::cluster::clock::rfc3339;
use crate::model::recording::{Header, Record, State};
use crate::model::wire::store::OutputLine;

#[derive(Default)]
pub(super) struct WriteReader {
    /// The time of the last record that was read.
    last: Option<u64>,
    state: State,
    lines: WriteLines,
}

impl WriteReader {
    /// Returns the new lines. The first call goes back by `past`.
    pub(super) async fn read(
        &mut self,
        control: &ControlClient,
        past: Duration,
    ) -> Result<Vec<OutputLine>, ControlError> {
        let start = self.last.map_or(format!("last={}", past.as_secs()), |it| {
            format!("after={it}")
        });
        let text = match control.recorded_views(&start).await {
            // The cluster records nothing.
            Err(ControlError::Rejected(_)) => return Ok(Vec::new()),
            text => text?,
        };
        let mut records = text.lines();
        let Some(header) = records
            .next()
            .and_then(|it| serde_json::from_str::<Header>(it).ok())
        else {
            return Ok(Vec::new());
        };
        let mut lines = Vec::new();
        for record in records.filter_map(|it| serde_json::from_str::<Record>(it).ok()) {
            lines.extend(self.lines.advance(record.t, &self.state));
            self.state.apply(&record.content);
            lines.extend(self.lines.advance(record.t, &self.state));
            self.last = self.last.max(Some(record.t));
        }
        lines.extend(self.lines.advance(header.now, &self.state));
        lines.sort_by_key(|it| it.at);
        let started = UNIX_EPOCH + Duration::from_millis(header.started_at);
        Ok(Vec::from_iter(lines.into_iter().map(|line| OutputLine {
            seq: 0,
            time: rfc3339(started + Duration::from_micros(line.at)),
            node: line.leader,
            process: String::new(),
            text: line.text,
        })))
    }
}
