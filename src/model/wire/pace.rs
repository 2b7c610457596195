//! What other routes and commands need to know of a time that does not run.

use std::time::Duration;

use crate::model::wire::time::{TimePace, TimeState};

pub(crate) const NO_VERDICT: &str =
    "the verdict is unknown, because the time was stopped or slowed during the run";

/// The time moves this far before all nodes stop. With running time, the copies would have arrived while the user typed.
pub(crate) const LAST_STEP: Duration = Duration::from_secs(1);

impl TimeState {
    pub(crate) fn runs(&self) -> bool {
        self.pace == TimePace::Running
    }
}
