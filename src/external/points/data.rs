//! How a run gets its data, and what follows from that.

use crate::base::error_code::ErrorCode;
use crate::external::launch::{Launch, Nodes};
use crate::external::points::login;
use crate::external::points::run::{Run, RunError, indented};
use crate::external::points::traffic::has_turns;

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum RunData {
    /// Each run gets a new cluster. The runs share only the working directory.
    Fresh,
    /// All runs use the user's servers, one after the other. Each finds what the last one left, unless `--before` resets it.
    Shared,
}

impl RunData {
    pub(crate) fn of(launch: &Launch) -> RunData {
        match &launch.nodes {
            Nodes::BuiltIn | Nodes::Sites(_) | Nodes::Processes(_) => RunData::Fresh,
            Nodes::Servers(_) => RunData::Shared,
        }
    }

    /// Returns how often the command must succeed without faults. The first run may leave data that changes the second.
    pub(super) fn runs_without_faults(self) -> usize {
        match self {
            RunData::Fresh => 1,
            RunData::Shared => 2,
        }
    }

    /// Tells where to look if the command fails before its fault.
    pub(super) fn leftovers(self) -> &'static str {
        match self {
            RunData::Fresh => {
                "the runs share the working directory, so look for files that one leaves"
            }
            RunData::Shared => {
                "the runs share the working directory and the server, \
                 so look for data that one leaves"
            }
        }
    }

    /// Explains a run that `failed` without faults, after `earlier` ones that succeeded.
    pub(super) fn failure_without_faults(self, failed: &Run, earlier: usize) -> RunError {
        let what = format!(
            "without any fault, {}{}",
            failed.ending,
            indented(&failed.error.excerpt)
        );

        if self == RunData::Shared && earlier > 0 {
            let message = format!(
                "the test cannot be repeated: it succeeded once, and the next time, {what}"
            );
            let hint = "all runs share the server, so reset its data before each: --before COMMAND";
            return RunError::failed(ErrorCode::NotRepeatable, message, hint);
        }

        let hint = match self {
            RunData::Shared => {
                "first make it pass through the proxy: cluster up --env NAME -- COMMAND; \
                 if it needs fresh data, add --before COMMAND"
            }
            RunData::Fresh if earlier > 0 => &format!("it succeeded before; {}", self.leftovers()),
            RunData::Fresh if has_turns(&failed.requests) => {
                "first make it pass on a healthy cluster: cluster up … -- COMMAND; \
                 a sweep also delays the answer to each turn by 20 to 100 ms"
            }
            RunData::Fresh => "first make it pass on a healthy cluster: cluster up … -- COMMAND",
        };
        let error = RunError::failed(ErrorCode::CommandFailed, what, hint);

        match self {
            RunData::Fresh => login::explain(error, &failed.requests),
            RunData::Shared => error,
        }
    }

    /// Fails if a run without faults has succeeded without the use of our server.
    pub(super) fn check_success(self, run: &Run) -> Result<(), RunError> {
        match self {
            RunData::Fresh => login::check(&run.requests),
            RunData::Shared => Ok(()),
        }
    }
}
