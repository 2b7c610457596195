//! Stops the time of a cluster, and steps through it.

use reqwest::Method;

use super::{ControlClient, ControlError, LONG_REQUEST_TIMEOUT};
use crate::model::wire::entries::LogTails;
use crate::model::wire::replay::{
    ActionHistory, BackRequest, ForwardRequest, SavedScript, WentBack, WentForward,
};
use crate::model::wire::time::{TimeReport, TimeRequest, TimeState};

impl ControlClient {
    pub(crate) async fn time(&self) -> Result<TimeState, ControlError> {
        self.call(Method::GET, "/api/time").await
    }

    pub(crate) async fn log_tails(&self) -> Result<LogTails, ControlError> {
        self.call(Method::GET, "/api/entries").await
    }

    pub(crate) async fn change_time(
        &self,
        request: &TimeRequest,
    ) -> Result<TimeReport, ControlError> {
        self.post_json("/api/time", request).await
    }

    pub(crate) async fn go_back(&self, request: &BackRequest) -> Result<WentBack, ControlError> {
        self.post_json("/api/time/back", request).await
    }

    pub(crate) async fn go_forward(
        &self,
        request: &ForwardRequest,
    ) -> Result<WentForward, ControlError> {
        self.post_json("/api/time/forward", request).await
    }

    pub(crate) async fn history(&self) -> Result<ActionHistory, ControlError> {
        self.call(Method::GET, "/api/history").await
    }

    pub(crate) async fn script(&self) -> Result<String, ControlError> {
        // A script can have 64 MiB.
        let client = self.with_timeout(LONG_REQUEST_TIMEOUT);
        self.ping().await?;

        let saved: SavedScript = client.call(Method::GET, "/api/script").await?;
        Ok(saved.script)
    }
}
