//! The requests that check the data of an engine.

use std::time::Duration;

use reqwest::Method;

use crate::client::control::{ControlClient, ControlError, LONG_REQUEST_TIMEOUT, REQUEST_TIMEOUT};
use crate::model::wire::control::MAX_TIMEOUT_MS;
use crate::model::wire::lost::UncheckedWrites;
use crate::model::wire::messages::Traffic;

/// The server refuses a longer timeout.
const MAX_COMPARISON: Duration = Duration::from_millis(MAX_TIMEOUT_MS);

impl ControlClient {
    /// Returns `None` if no monitor watches the store.
    pub(crate) async fn unchecked_writes(&self) -> Result<Option<UncheckedWrites>, ControlError> {
        self.call(Method::GET, "/api/unchecked").await
    }

    /// Returns `None` if the cluster does not count it.
    pub(crate) async fn traffic(&self) -> Result<Option<Traffic>, ControlError> {
        #[derive(serde::Deserialize)]
        struct Messages {
            traffic: Option<Traffic>,
        }
        let messages: Messages = self.call(Method::GET, "/api/messages").await?;
        Ok(messages.traffic)
    }

    /// Returns whether the running nodes hold the same data; `None` if the cluster cannot read all of it. A read that
    /// fails for now, or that takes longer than `limit`, gives an error with the code `not-observed`.
    pub(crate) async fn has_equal_data_within(
        &self,
        limit: Duration,
    ) -> Result<Option<bool>, ControlError> {
        let limit = limit.min(MAX_COMPARISON);
        let path = format!("/api/equal?timeoutMs={}", limit.as_micros().div_ceil(1000));

        let client = self.with_timeout(limit + REQUEST_TIMEOUT);
        self.while_server_lives(client.call(Method::POST, &path))
            .await
    }

    /// Like [`has_equal_data_within`](Self::has_equal_data_within), for a command without a timeout of the user.
    pub(crate) async fn has_equal_data(&self) -> Result<Option<bool>, ControlError> {
        self.has_equal_data_within(LONG_REQUEST_TIMEOUT).await
    }
}
