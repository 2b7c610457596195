//! `/api/history`, `/api/time/back`, `/api/time/forward` and `/api/script`: list the actions of a repeatable run, undo
//! and redo them, and save them.

use std::num::NonZeroUsize;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Requests in a row that have the same number in this header belong to one command or click, and are undone together.
pub(crate) const ACTION_HEADER: &str = "x-cluster-action";

/// Commands send the positive number in this environment variable as their [`ACTION_HEADER`].
pub(crate) const ACTION_VARIABLE: &str = "CLUSTER_ACTION";

/// How often the cluster had gone back in time when the client began. A later run refuses such a request.
pub(crate) const REPLAYS_HEADER: &str = "x-cluster-replays";

/// How long a request that only looks, or a command, waits for the end of a replay. After five seconds, its client would
/// take the cluster for hung.
pub(crate) const MAX_WAIT_FOR_REPLAY: Duration = Duration::from_secs(3);

/// Returns the number in the [`ACTION_HEADER`].
pub(crate) fn action_id(headers: &http::HeaderMap) -> Option<u64> {
    headers.get(ACTION_HEADER)?.to_str().ok()?.parse().ok()
}

/// Returns the number in the [`REPLAYS_HEADER`].
pub(crate) fn known_replays(headers: &http::HeaderMap) -> Option<u64> {
    headers.get(REPLAYS_HEADER)?.to_str().ok()?.parse().ok()
}

/// Why a cluster replays actions.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub(crate) enum ReplayDirection {
    /// It has started again, and repeats the actions that stay.
    Back,
    /// It repeats undone actions.
    Forward,
}

impl ReplayDirection {
    pub(crate) fn describe(self) -> &'static str {
        match self {
            ReplayDirection::Back => {
                "the cluster is going back in time, and still replays the earlier actions"
            }
            ReplayDirection::Forward => {
                "the cluster is going forward in time, and still replays the undone actions"
            }
        }
    }

    /// Says why a request has waited in vain.
    pub(crate) fn refusal(self) -> String {
        format!("{}; try again in a moment", self.describe())
    }
}

/// The answer to `GET /api/history`.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct ActionHistory {
    /// The actions that are done, and then those that are undone.
    pub(crate) actions: Vec<ListedAction>,
    /// The number of the last action that is done; 0 at the start.
    pub(crate) present: usize,
    /// Whether the time has run since that action. Going back then needs `to`, and discards all that has happened since.
    pub(crate) has_time_run: bool,
}

/// A command, a request or a click that has changed the cluster.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ListedAction {
    /// Its place in the run, from 1.
    pub(crate) number: usize,
    /// The commands that do the same. Long ones are cut.
    pub(crate) commands: Vec<String>,
    /// The timestamp `at` of the recording just before the action began; null if it is undone, or without a recording.
    pub(crate) at: Option<u64>,
}

/// The body of `POST /api/time/back`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub(crate) struct BackRequest {
    /// How many actions to undo; by default 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) actions: Option<NonZeroUsize>,
    /// In place of `actions`: the number of the last action that stays, or 0 for the start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) to: Option<usize>,
}

/// The answer to `POST /api/time/back`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct WentBack {
    /// The commands of the actions that are undone, the latest first. Long ones are cut.
    pub(crate) undone: Vec<String>,
    /// Where the replay has differed from the first run, in words; null if it has not.
    pub(crate) divergence: Option<String>,
}

/// The body of `POST /api/time/forward`.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ForwardRequest {
    /// How many undone actions to do again; by default 1.
    pub(crate) actions: NonZeroUsize,
}

impl Default for ForwardRequest {
    fn default() -> ForwardRequest {
        ForwardRequest {
            actions: NonZeroUsize::MIN,
        }
    }
}

/// The answer to `POST /api/time/forward`.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct WentForward {
    /// The commands of the actions that are redone, the earliest first. Long ones are cut.
    pub(crate) redone: Vec<String>,
    /// The same commands with their results, and between them those that changed nothing, such as local reads.
    pub(crate) results: Vec<RepeatedCommand>,
    /// Where the run has differed from the first one, in words; null if it has not.
    pub(crate) divergence: Option<String>,
}

/// A command that the cluster has performed again.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct RepeatedCommand {
    /// The command. A long one is cut.
    pub(crate) command: String,
    /// Whether it changes the cluster.
    pub(crate) is_action: bool,
    /// What it has done, in lines for people.
    pub(crate) lines: Vec<String>,
}

/// The answer to `GET /api/script`.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct SavedScript {
    /// A POSIX shell script that repeats the run.
    pub(crate) script: String,
}
