//! What one run of the command shows.

use std::fmt;
use std::process::ExitStatus;
use std::time::{Duration, SystemTime};

use crate::external::points::errors::StatedError;
use crate::hosts::cluster::StartError;
use crate::hosts::cluster::requests::{LoggedRequest, Unwatched};
use crate::model::engine::DesiredState;
use crate::model::wire::subject::Subject;
use crate::model::wire::triggers::Protocol;
use crate::os::process::describe_exit;

pub(crate) struct Run {
    pub(crate) requests: Vec<LoggedRequest>,
    pub(crate) unwatched: Unwatched,
    pub(crate) store: StoreFacts,
    pub(crate) ending: Ending,
    pub(crate) ended_at: SystemTime,
    /// What the command has printed about its failure. Empty after a success.
    pub(crate) error: StatedError,
    pub(crate) took: Duration,
    /// The name of our trigger. The command may arm others.
    pub(crate) trigger: Option<String>,
    /// Kept only if the command failed.
    pub(crate) recording: Option<String>,
}

/// What the store did in a run, and what it may do.
pub(crate) struct StoreFacts {
    /// At the end of the run.
    pub(crate) nodes: Vec<DesiredState>,
    pub(crate) subject: Subject,
    pub(crate) protocol: Protocol,
    pub(crate) promises_no_lost_acks: bool,
    /// What no fault reaches, each as a sentence.
    pub(crate) bypasses: Vec<String>,
    /// How many acknowledged writes it has lost.
    pub(crate) lost_writes: u64,
}

impl Run {
    /// Tells in one line how the command has failed.
    pub(crate) fn failure(&self) -> String {
        self.ending.with_line(&self.error.line)
    }
}

/// How a command has ended: by itself, or at this timeout.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ending {
    Exited(ExitStatus),
    TimedOut(Duration),
}

impl Ending {
    /// Adds the line in which the command has stated its error.
    pub(crate) fn with_line(self, line: &str) -> String {
        match line {
            "" => self.to_string(),
            line => format!("{self} after {line:?}"),
        }
    }

    pub(crate) fn is_success(self) -> bool {
        matches!(self, Ending::Exited(status) if status.success())
    }
}

impl fmt::Display for Ending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Ending::Exited(status) => match status.code() {
                Some(code) => write!(f, "the command exited {code}"),
                None => write!(f, "the command {}", describe_exit(status)),
            },
            Ending::TimedOut(limit) => write!(
                f,
                "the command did not end within {}",
                humantime::format_duration(limit)
            ),
        }
    }
}

/// Why a run shows nothing about the command: its cluster did not start, or the command could not use it.
pub(crate) type RunError = StartError;

/// Formats the last lines of a command for the end of a message.
pub(crate) fn indented(lines: &[String]) -> String {
    lines.iter().map(|line| format!("\n    {line}")).collect()
}
