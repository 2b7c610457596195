//! Runs a command of the user in the background, and keeps its output for the case that it fails.

use std::sync::Arc;
use std::time::Duration;

use tokio::process::Command;
use tokio::time::timeout;

use crate::base::error_code::ErrorCode;
use crate::base::types::NodeId;
use crate::external::points::errors::{Cause, StatedError};
use crate::external::points::run::{Ending, RunError, indented};
use crate::os::process::{Guardian, OutputLog, Process, WaitsForTerminal, describe_exit};

/// How many of the command's lines a report has for each failure.
const EXCERPT_LINES: usize = 12;
/// The same, in a trial of only one point.
const ONE_POINT_LINES: usize = 200;
/// So much of its last output is searched for its error.
const OUTPUT_BYTES: usize = 2 << 20;
/// What libpq's programs print for `?schema=app`, and for `postgresql+asyncpg://`.
const URL_REFUSALS: [&str; 2] = [
    "error: invalid URI query parameter",
    "error: invalid connection option",
];

/// Returns a line without the user's secrets.
pub(crate) type Mask<'a> = &'a dyn Fn(&str) -> String;

pub(crate) struct Running {
    pub(crate) process: Process,
    output: OutputLog,
    /// Names the command in errors.
    name: &'static str,
}

impl Running {
    pub(crate) fn start(
        guardian: &Arc<Guardian>,
        command: Command,
        name: &'static str,
    ) -> Result<Running, RunError> {
        match guardian.spawn(command) {
            Ok(process) => Ok(Running::of(process, name)),
            Err(error) => Err(RunError::system(&format!("cannot run {name}"), &error)),
        }
    }

    /// Keeps the outputs that the caller has not taken.
    pub(crate) fn of(mut process: Process, name: &'static str) -> Running {
        let output = OutputLog::with_limit(OUTPUT_BYTES);
        // The log keeps the output of many nodes. The command is its only one.
        output.capture(&NodeId::nth(1), "", &mut process);
        Running {
            process,
            output,
            name,
        }
    }

    /// Waits for the end of the command, or for `limit`. The caller then kills what remains.
    pub(crate) async fn ending(&self, limit: Duration) -> Result<Ending, RunError> {
        match timeout(limit, self.process.program_exited_unattended()).await {
            Ok(Ok(status)) => Ok(Ending::Exited(status)),
            Ok(Err(waits)) => {
                self.process.kill().await;
                let message = format!("{} {waits}", self.name);
                Err(RunError::failed(
                    ErrorCode::NeedsTerminal,
                    message,
                    WaitsForTerminal::HINT,
                ))
            }
            Err(_) => Ok(Ending::TimedOut(limit)),
        }
    }

    /// Finds the error in the output of a command that has failed. With `is_one_point`, the excerpt is much longer.
    pub(crate) async fn error(&self, mask: Mask<'_>, is_one_point: bool) -> StatedError {
        // A report would show a tab as an escape.
        let printable = |line: &String| mask(&line.replace('\t', " "));
        let lines: Vec<String> = self.lines().await.iter().map(printable).collect();

        let mut error = StatedError::find(&lines, EXCERPT_LINES);
        // The lost lines may have had a failed assertion.
        if self.output.has_dropped() && error.cause == Cause::Connection {
            error.cause = Cause::Unrecognized;
        }

        let last_lines = &lines[lines.len().saturating_sub(ONE_POINT_LINES)..];
        if is_one_point && last_lines.iter().any(|line| line.contains(&error.line)) {
            error.excerpt = last_lines.to_vec();
        }
        error
    }

    /// A pipe or a `$(…)` hides the failure of `psql`. A check would then pass without any data.
    async fn has_refused_url(&self) -> bool {
        let is_refusal = |line: &String| URL_REFUSALS.iter().any(|text| line.contains(text));
        self.lines().await.iter().any(is_refusal)
    }

    async fn lines(&self) -> Vec<String> {
        self.output
            .last_lines(&NodeId::nth(1), "", usize::MAX)
            .await
    }

    /// Runs a helper such as `--before` to its end. A failure is an error with this `code` and this `hint`.
    pub(crate) async fn succeed(
        &self,
        limit: Duration,
        mask: Mask<'_>,
        code: ErrorCode,
        hint: &str,
    ) -> Result<(), RunError> {
        let ending = self.ending(limit).await?;
        self.process.kill().await;

        let what = match ending {
            Ending::Exited(status) if status.success() => {
                if !self.has_refused_url().await {
                    return Ok(());
                }
                "exited with code 0, although a part of it refused the URL".to_owned()
            }
            Ending::Exited(status) => describe_exit(status),
            Ending::TimedOut(limit) => {
                format!("did not end within {}", humantime::format_duration(limit))
            }
        };

        let lines = indented(&self.error(mask, false).await.excerpt);
        let message = format!("{} {what}{lines}", self.name);
        Err(RunError::failed(code, message, hint))
    }
}
