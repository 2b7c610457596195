//! The requests for the services of a Compose project.

use std::time::Duration;

use reqwest::Method;

use crate::base::types::NodeId;
use crate::client::control::{ControlClient, ControlError, REQUEST_TIMEOUT};
use crate::model::wire::services::{
    Entrance, ExitList, Replaced, Replacement, ServiceExit, ServiceList, ServiceRow, SignalRequest,
};

impl ControlClient {
    /// Returns none unless the cluster runs a Compose project.
    pub(crate) async fn services(&self) -> Result<Vec<ServiceRow>, ControlError> {
        let ServiceList { services } = self.call(Method::GET, "/api/services").await?;
        Ok(services)
    }

    /// Returns the exits after number `seq`. If there is none, the server waits up to `patience` for one.
    pub(crate) async fn exits(
        &self,
        seq: u64,
        patience: Duration,
    ) -> Result<Vec<ServiceExit>, ControlError> {
        let path = format!(
            "/api/services/exits?from={seq}&timeoutMs={}",
            patience.as_millis()
        );
        let client = self.with_timeout(patience + REQUEST_TIMEOUT);

        let ExitList { exits } = client.call(Method::GET, &path).await?;
        Ok(exits)
    }

    pub(crate) async fn replace_services(
        &self,
        request: &Replacement,
    ) -> Result<Replaced, ControlError> {
        self.post_json("/api/services/replace", request).await
    }

    pub(crate) async fn signal(
        &self,
        service: &NodeId,
        signal: i32,
    ) -> Result<ServiceList, ControlError> {
        let path = format!("/api/services/{service}/signal");
        self.post_json(&path, &SignalRequest { signal }).await
    }

    pub(crate) async fn entrance(&self, service: &NodeId) -> Result<Entrance, ControlError> {
        self.post_long(&format!("/api/services/{service}/entrance"))
            .await
    }
}
