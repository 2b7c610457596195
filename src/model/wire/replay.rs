//! `/api/time/back` and `/api/script`: go back in a repeatable run, and save it.

use std::num::NonZeroUsize;

use serde::{Deserialize, Serialize};

/// Requests in a row that have the same number in this header belong to one command or click, and are undone together.
pub(crate) const ACTION_HEADER: &str = "x-cluster-action";

/// Returns the number in the [`ACTION_HEADER`].
pub(crate) fn action_id(headers: &http::HeaderMap) -> Option<u64> {
    headers.get(ACTION_HEADER)?.to_str().ok()?.parse().ok()
}

/// The body of `POST /api/time/back`.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub(crate) struct BackRequest {
    /// How many actions to undo; by default 1.
    pub(crate) actions: NonZeroUsize,
}

impl Default for BackRequest {
    fn default() -> BackRequest {
        BackRequest {
            actions: NonZeroUsize::MIN,
        }
    }
}

/// The answer to `POST /api/time/back`.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct WentBack {
    /// The commands of the actions that are undone, the latest first. Long ones are cut.
    pub(crate) undone: Vec<String>,
    /// Where the replay has differed from the first run, in words; null if it has not.
    pub(crate) divergence: Option<String>,
}

/// The answer to `GET /api/script`.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct SavedScript {
    /// A POSIX shell script that repeats the run.
    pub(crate) script: String,
}
