//! The requests about links that carry HTTP messages.

use reqwest::Method;

use crate::hosts::client::control::{ControlClient, ControlError};
use crate::model::wire::faults::{ActiveFault, FaultRequest, InjectedFaults};
use crate::model::wire::store::HttpMessage;

impl ControlClient {
    /// Returns the latest requests between nodes, oldest first. The cluster needs a recording.
    pub(crate) async fn http_messages(&self) -> Result<Vec<HttpMessage>, ControlError> {
        self.call(Method::GET, "/api/messages/http").await
    }

    /// Like [`inject`](ControlClient::inject), with `paths` as further items of the fault's `only`.
    pub(crate) async fn inject_on_paths(
        &self,
        request: &FaultRequest,
        paths: &[String],
    ) -> Result<Vec<ActiveFault>, ControlError> {
        let injected: InjectedFaults = self
            .post_json("/api/faults", &request.to_json_with(paths))
            .await?;
        Ok(injected.set)
    }
}
