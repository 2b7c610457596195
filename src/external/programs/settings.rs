//! What a Compose file says about a service, besides its command, its variables and its files.

use std::collections::BTreeMap;
use std::hash::Hash;
use std::time::Duration;

use signal_hook::consts::SIGKILL;

use crate::model::wire::services::PublishedPort;
use crate::os::signal_names;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ServiceSettings {
    /// Its `container_name`, or else the name that Compose makes up, such as `lab-node1-1`.
    pub(crate) container: String,
    /// The name that Compose 1 makes up, such as `lab_node1_1`.
    pub(crate) former_container: Option<String>,
    pub(crate) image: String,
    /// By the names that Docker would give them, such as `lab_default`.
    pub(crate) networks: Vec<String>,
    pub(crate) publications: Vec<PublishedPort>,
    /// Whether a file names a port for it, which may come from an `EXPOSE` that is meant for other services.
    pub(crate) has_port: bool,
    /// By the names of the services. Some of them may be left out.
    pub(crate) dependencies: BTreeMap<String, Dependency>,
    pub(crate) restart: Restart,
    /// Only a private network has one.
    pub(crate) healthcheck: Option<Healthcheck>,
    /// Its `stop_signal` or `STOPSIGNAL`, as written.
    pub(crate) stop_signal: Option<String>,
    pub(crate) stop_grace: Option<Duration>,
    /// Otherwise the program reads the end of its standard input at once.
    pub(crate) keeps_input: bool,
    /// Otherwise its code shows that it lacks the chapter's status, and the request for that could harm it.
    pub(crate) may_have_status: bool,
}

impl ServiceSettings {
    /// Whether `restart` no longer applies after `kill -s`. This is the rule of `killWithSignal` in Docker's engine.
    pub(crate) fn cancels_restart(&self, signal: i32) -> bool {
        let Some(stop_signal) = self.stop_signal.as_ref().filter(|name| !name.is_empty()) else {
            return true;
        };

        let is_stop = signal == SIGKILL || signal_names::parse(stop_signal) == Some(signal);
        is_stop || self.restart == Restart::UnlessStopped
    }
}

/// The `healthcheck` of a service, with what its image and Docker's defaults add.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Healthcheck {
    /// Never empty. It begins with the shell, if the check is a script.
    pub(crate) command: Vec<String>,
    /// The pause before each probe.
    pub(crate) interval: Duration,
    pub(crate) timeout: Duration,
    /// Failures do not count for this time after the start, until a probe passes.
    pub(crate) start_period: Duration,
    /// Replaces `interval` during the start period.
    pub(crate) start_interval: Duration,
    /// This many failures in a row make the service unhealthy.
    pub(crate) retries: u32,
}

impl Healthcheck {
    pub(crate) fn checksum(&self) -> u32 {
        let mut hasher = crc32fast::Hasher::new();
        self.hash(&mut hasher);
        hasher.finalize()
    }
}

/// One entry of `depends_on`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Dependency {
    pub(crate) condition: Condition,
    /// Otherwise the service also starts after the other one has failed.
    pub(crate) is_required: bool,
}

/// The `condition` of `depends_on`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Condition {
    Started,
    Healthy,
    Completed,
}

/// What happens when a service ends by itself.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Restart {
    #[default]
    No,
    Always,
    UnlessStopped,
    OnFailure {
        most: Option<u32>,
    },
}

impl Restart {
    /// Whether a service starts again that has ended with `exit_code`, and has had this many `restarts` before.
    pub(crate) fn applies(self, exit_code: i32, restarts: u32) -> bool {
        match self {
            Restart::No => false,
            Restart::Always | Restart::UnlessStopped => true,
            Restart::OnFailure { most } => {
                exit_code != 0 && most.is_none_or(|most| restarts < most)
            }
        }
    }
}
