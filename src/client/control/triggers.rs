//! The requests about triggers, and the one that waits for a condition.

use std::time::Duration;

use reqwest::Method;

use crate::base::value::Key;
use crate::client::control::{ControlClient, ControlError, REQUEST_TIMEOUT};
use crate::client::data::encode_key;
use crate::model::wire::control::ClusterStatus;
use crate::model::wire::triggers::{Trigger, TriggerList, TriggerState};

impl ControlClient {
    pub(crate) async fn arm(&self, trigger: &Trigger) -> Result<TriggerState, ControlError> {
        self.post_json("/api/triggers", trigger).await
    }

    pub(crate) async fn triggers(&self) -> Result<Vec<TriggerState>, ControlError> {
        let list: TriggerList = self.call(Method::GET, "/api/triggers").await?;
        Ok(list.triggers)
    }

    /// Returns the status once `conditions` hold, which commas separate.
    pub(crate) async fn wait(
        &self,
        conditions: &str,
        limit: Duration,
    ) -> Result<ClusterStatus, ControlError> {
        let client = self.with_timeout(limit + REQUEST_TIMEOUT);
        let conditions = encode_key(&Key::new(conditions));
        let path = format!("/api/wait?for={conditions}&timeoutMs={}", limit.as_millis());
        client.call(Method::GET, &path).await
    }
}
