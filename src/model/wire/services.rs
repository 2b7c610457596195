//! `/api/services`: the services of a Compose project, whether they are nodes or not.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::base::types::NodeId;

/// Docker waits this long between SIGTERM and SIGKILL.
pub(crate) const DEFAULT_STOP_GRACE: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct ServiceRow {
    /// The name in faults, and in the routes under `/api/nodes`.
    pub(crate) id: NodeId,
    /// Its key in the Compose file.
    pub(crate) service: String,
    /// The name that Docker would give its container.
    pub(crate) container: String,
    /// Roles and judges know only the nodes.
    pub(crate) is_node: bool,
    /// How far it is between its start and its end.
    pub(crate) state: ServiceState,
    /// When it last started or ended.
    pub(crate) since: String,
    /// The code of its last exit. After a signal, that is 128 plus the number of the signal.
    pub(crate) exit_code: Option<i32>,
    /// Whether it has ended for good, although nobody has stopped it.
    pub(crate) has_ended_by_itself: bool,
    /// Why it has failed, or what it lacks.
    pub(crate) problem: Option<String>,
    /// Whether it runs and publishes a port, but does not listen behind that port yet.
    pub(crate) is_port_closed: bool,
    /// Null unless it runs under `cluster compose` in a private network, and has a healthcheck.
    pub(crate) health: Option<Health>,
    /// Changes with the settings of its healthcheck.
    pub(crate) healthcheck_checksum: Option<u32>,
    /// The name that Docker would give its image.
    pub(crate) image: String,
    /// The start of its command.
    pub(crate) command: String,
    /// The ports of the machine that lead to it.
    pub(crate) ports: Vec<PublishedPort>,
    /// The names that Docker would give its networks.
    pub(crate) networks: Vec<String>,
    /// The services in its `depends_on`.
    pub(crate) dependencies: Vec<NodeId>,
    /// Those of them that it requires with `service_healthy`.
    pub(crate) healthy_dependencies: Vec<NodeId>,
    /// The volumes that a wipe of this service removes, in words.
    pub(crate) wiped_volumes: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ServiceState {
    /// It has not run yet, and no start is under way.
    Created,
    /// It waits for its `depends_on`.
    Waiting,
    /// It runs, and has yet to open its port.
    Starting,
    Running,
    Paused,
    /// It has ended, and its `restart` will start it again.
    Restarting,
    Exited,
    /// Its files are gone, apart from its volumes.
    Removed,
}

impl ServiceState {
    pub(crate) fn has_process(self) -> bool {
        use ServiceState::*;

        matches!(self, Starting | Running | Paused)
    }

    /// A signal can also cancel a restart that is about to happen.
    pub(crate) fn takes_signals(self) -> bool {
        self.has_process() || self == ServiceState::Restarting
    }

    /// Whether it runs, or will run without a further command.
    pub(crate) fn is_active(self) -> bool {
        use ServiceState::*;

        !matches!(self, Created | Exited | Removed)
    }
}

/// What the healthcheck of a service has found since the service last started.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "status", rename_all = "kebab-case")]
pub(crate) enum Health {
    /// No probe has passed, and too few have failed.
    Starting,
    Healthy,
    Unhealthy {
        /// How the last probe has ended, with its last output.
        why: String,
    },
    /// The check cannot run on this machine, so an open port counts as healthy.
    Unchecked {
        /// What the check lacks.
        why: String,
    },
}

impl Health {
    /// Returns Docker's word, which only a check that runs can earn.
    pub(crate) fn status(&self) -> Option<&'static str> {
        match self {
            Health::Starting => Some("starting"),
            Health::Healthy => Some("healthy"),
            Health::Unhealthy { .. } => Some("unhealthy"),
            Health::Unchecked { .. } => None,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct PublishedPort {
    /// A port of the machine.
    pub(crate) outer: u16,
    /// The port of the service behind it.
    pub(crate) inner: u16,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ServiceList {
    /// First the nodes, and then the other services.
    pub(crate) services: Vec<ServiceRow>,
}

/// The end of one run of a service, even if its `restart` has started it again.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct ServiceExit {
    /// Counts the exits of all services, from 1.
    pub(crate) seq: u64,
    /// Its key in the Compose file.
    pub(crate) service: String,
    /// Null if its start was given up before it ran.
    pub(crate) exit_code: Option<i32>,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ExitList {
    /// Oldest first.
    pub(crate) exits: Vec<ServiceExit>,
}

/// `POST /api/services/replace`: stops services, and removes their files. Their next start follows the present files of
/// the project.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct Replacement {
    /// By their ids.
    pub(crate) services: Vec<NodeId>,
    /// Which of them to replace.
    pub(crate) kind: ReplacementKind,
    /// The variables of the user's shell, for each `${NAME}` in the Compose file.
    pub(crate) variables: BTreeMap<String, String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ReplacementKind {
    Always,
    /// Only a service that does not run. Its anonymous volumes go too.
    Remove,
    /// Keeps the files of the container. Its next start gets the present files of its bind mounts.
    Refresh,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "result", rename_all = "kebab-case")]
pub(crate) enum Replaced {
    Done {
        /// The ids of those that were replaced.
        services: Vec<NodeId>,
    },
    /// Nothing was changed, because the project has other services, addresses, ports or mounts than at its start.
    NeedsRestart,
}

/// `POST /api/services/{id}/entrance`: what `cluster` needs to run a command inside a service.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Entrance {
    /// The first arguments for the program `cluster`. The working directory and the command follow them.
    pub(crate) arguments: Vec<String>,
    /// The working directory of the service.
    pub(crate) directory: String,
    /// All variables of the service.
    pub(crate) variables: BTreeMap<String, String>,
}

/// The body of `POST /api/services/{id}/signal`.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct SignalRequest {
    /// The number of the signal on this machine, such as 15 for SIGTERM.
    pub(crate) signal: i32,
}

/// Returns `chosen` in groups, so that each service comes in a later group than its dependencies.
pub(crate) fn start_order(chosen: &[NodeId], all: &[ServiceRow]) -> Vec<Vec<NodeId>> {
    let mut groups = Vec::new();
    let mut waiting = chosen.to_vec();

    while !waiting.is_empty() {
        let must_wait = |id: &NodeId| {
            let row = all.iter().find(|row| row.id == *id);
            row.is_some_and(|row| row.dependencies.iter().any(|other| waiting.contains(other)))
        };
        let (later, ready): (Vec<_>, Vec<_>) = waiting.iter().cloned().partition(must_wait);

        if ready.is_empty() {
            // These depend on each other, so no order is right.
            groups.push(later);
            break;
        }
        groups.push(ready);
        waiting = later;
    }
    groups
}

/// The version that a service had of a file which the user has changed too. Both paths are for the user.
#[derive(Debug, Clone)]
pub(crate) struct SavedFile {
    pub(crate) original: String,
    pub(crate) place: String,
}
