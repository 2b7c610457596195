//! The requests about the messages on links.

use reqwest::Method;

use crate::base::value::Key;
use crate::client::control::{ControlClient, ControlError};
use crate::client::data::encode_key;
use crate::model::wire::faults::{HoldList, HoldState};
use crate::model::wire::program_errors::ProgramErrors;
use crate::model::wire::store::HttpMessage;

impl ControlClient {
    /// Returns the latest requests between nodes, oldest first. The cluster needs a recording.
    pub(crate) async fn http_messages(&self) -> Result<Vec<HttpMessage>, ControlError> {
        self.call(Method::GET, "/api/messages/http").await
    }

    pub(crate) async fn program_errors(&self) -> Result<ProgramErrors, ControlError> {
        self.call(Method::GET, "/api/errors").await
    }

    pub(crate) async fn holds(&self) -> Result<Vec<HoldState>, ControlError> {
        Ok(self
            .call::<HoldList>(Method::GET, "/api/holds")
            .await?
            .holds)
    }

    /// Lets later messages pass a hold.
    pub(crate) async fn let_pass(&self, hold: &str) -> Result<HoldState, ControlError> {
        let path = format!("/api/holds/{}/pass", encode_key(&Key::new(hold)));
        self.call(Method::POST, &path).await
    }
}
