//! What one run of the command shows.

use std::fmt;
use std::process::ExitStatus;
use std::time::{Duration, SystemTime};

use crate::base::text::cut;
use crate::external::points::errors::StatedError;
use crate::hosts::cluster::StartError;
use crate::hosts::cluster::requests::{LoggedRequest, Unwatched};
use crate::model::host::DesiredState;
use crate::model::wire::subject::Subject;
use crate::model::wire::triggers::Protocol;
use crate::os::process::describe_exit;

/// A sentence quotes so much of the error of a command.
const QUOTED_CHARACTERS: usize = 300;

pub(crate) struct Run {
    pub(crate) requests: Vec<LoggedRequest>,
    pub(crate) unwatched: Unwatched,
    /// Counts the connections that reached a server of the user without the proxy. It is 0 in a run with a fault.
    pub(crate) direct_connections: usize,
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

/// What the store did in a run.
pub(crate) struct StoreFacts {
    /// At the end of the run.
    pub(crate) nodes: Vec<DesiredState>,
    pub(crate) subject: Subject,
    pub(crate) protocol: Protocol,
    /// What no fault reaches, each as a sentence.
    pub(crate) bypasses: Vec<String>,
    /// How many acknowledged writes it has lost.
    pub(crate) lost_writes: u64,
}

impl Run {
    /// Returns `None` if the command has succeeded.
    pub(crate) fn failure(&self) -> Option<Failure> {
        (!self.ending.is_success()).then(|| Failure {
            ending: self.ending,
            error: self.error.clone(),
        })
    }
}

/// How a command has failed.
#[derive(Clone)]
pub(crate) struct Failure {
    pub(crate) ending: Ending,
    pub(crate) error: StatedError,
}

impl Failure {
    pub(crate) fn has_hung(&self) -> bool {
        matches!(self.ending, Ending::TimedOut(_))
    }

    /// Whether both most likely have one cause.
    pub(crate) fn is_like(&self, other: &Failure) -> bool {
        self.has_hung() == other.has_hung() && self.error.key == other.error.key
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match cut(&self.error.line, QUOTED_CHARACTERS).as_str() {
            "" => self.ending.fmt(f),
            line => write!(f, "{} after {line:?}", self.ending),
        }
    }
}

/// How a command has ended: by itself, or at this timeout.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ending {
    Exited(ExitStatus),
    TimedOut(Duration),
}

impl Ending {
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
