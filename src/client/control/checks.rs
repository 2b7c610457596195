//! The requests that check the data of an engine.

use reqwest::Method;

use crate::client::control::{ControlClient, ControlError};
use crate::model::wire::lost::UncheckedWrites;
use crate::model::wire::messages::Traffic;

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
    /// fails for now gives an error with the code `not-observed`.
    pub(crate) async fn has_equal_data(&self) -> Result<Option<bool>, ControlError> {
        self.call(Method::POST, "/api/equal").await
    }
}
