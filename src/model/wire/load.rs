//! `/api/load`: the traffic that the page and the board start and stop.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct LoadState {
    /// Whether the cluster sends this traffic now.
    pub(crate) running: bool,
    /// Why it cannot; null if it can.
    pub(crate) refusal: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct LoadRequest {
    /// Whether to start the traffic, or to stop it.
    pub(crate) running: bool,
}
