//! The reasons why a run is not repeatable, and the refusal that names one.

use serde::Serialize;

use crate::base::shell::CommandLine;
use crate::model::faults::{DiskDamage, Fault, of_links};
use crate::model::host::HostError;

/// Why a run is not repeatable.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Unrepeatable {
    #[default]
    NotOfUp,
    OtherStore,
    BeganRunning,
    DataDirectory,
    TimeRan,
    MembersChanged,
    ClientFault,
    DiskFault,
    Trigger,
    RealTimeout,
    TooLong,
}

impl Unrepeatable {
    pub(crate) fn of_fault(fault: &Fault) -> Option<Unrepeatable> {
        match fault {
            Fault::Client { .. } => Some(Unrepeatable::ClientFault),
            Fault::SlowDisk { .. }
            | Fault::FullDisk { .. }
            | Fault::FailSync { .. }
            | Fault::CorruptTail { .. }
            | Fault::Kill {
                disk: DiskDamage::TearTail,
                ..
            } => Some(Unrepeatable::DiskFault),
            Fault::Kill { .. }
            | Fault::Pause { .. }
            | Fault::ClockSkew { .. }
            | Fault::ClockJump { .. }
            | of_links!() => None,
        }
    }

    fn describe(self) -> &'static str {
        match self {
            Unrepeatable::NotOfUp => "`cluster up` has not started it",
            Unrepeatable::OtherStore => "it does not run the built-in store with one leader",
            Unrepeatable::BeganRunning => "it began with running time",
            Unrepeatable::DataDirectory => "it keeps its data in a directory (--data-dir)",
            Unrepeatable::TimeRan => {
                "its time has run (`time run`, `time slow`, or a restart of all nodes)"
            }
            Unrepeatable::MembersChanged => "its members have changed (`add` or `remove`)",
            Unrepeatable::ClientFault => "it has had a client fault",
            Unrepeatable::DiskFault => "it has had a disk fault",
            Unrepeatable::Trigger => "it has had a trigger",
            Unrepeatable::RealTimeout => "a real timeout has interfered with a step",
            Unrepeatable::TooLong => {
                "it has exceeded the limit of the journal (10,000 inputs, or 16 MiB of keys and values)"
            }
        }
    }
}

#[derive(Debug, thiserror::Error)]
#[error(
    "the run of this cluster is not repeatable, because {}; for a repeatable run, end the cluster with `down` and type: {up}",
    reason.describe()
)]
pub(crate) struct NotRepeatable {
    pub(crate) reason: Unrepeatable,
    /// The command that starts a repeatable run of such a cluster.
    pub(crate) up: CommandLine,
}

impl NotRepeatable {
    /// For a cluster whose own flags give no repeatable run.
    pub(crate) fn plain(reason: Unrepeatable) -> NotRepeatable {
        let up = CommandLine::new("up").args("--detach --time stopped");

        NotRepeatable { reason, up }
    }
}

impl From<NotRepeatable> for HostError {
    fn from(refusal: NotRepeatable) -> HostError {
        HostError::Refused(refusal.to_string())
    }
}
