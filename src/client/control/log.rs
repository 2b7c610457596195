//! Reads the log of a cluster, with its events and facts.

use reqwest::Method;

use crate::client::control::{ControlClient, ControlError, Lines};
use crate::model::wire::log::{LogPage, LogPosition};

pub(crate) struct LogStream(Lines);

impl LogStream {
    /// Returns `None` when the stream has ended or failed.
    pub(crate) async fn next(&mut self) -> Option<LogPage> {
        serde_json::from_slice(&self.0.next().await?).ok()
    }
}

impl ControlClient {
    /// Returns the pages after `start`; with `follow`, the stream continues with new ones.
    pub(crate) async fn log(
        &self,
        start: LogPosition,
        follow: bool,
    ) -> Result<LogStream, ControlError> {
        let LogPosition { events, facts } = start;
        let follow = if follow { "yes" } else { "no" };

        let path = format!("/api/log?events={events}&facts={facts}&follow={follow}");
        let response = self.send(Method::GET, &path).await?;
        Ok(LogStream(Lines::new(response)))
    }

    /// Returns where the log ends now.
    pub(crate) async fn log_end(&self) -> Result<LogPosition, ControlError> {
        let beyond = LogPosition {
            events: u64::MAX,
            facts: u64::MAX,
        };

        let page = self.log(beyond, false).await?.next().await;
        page.map(|page| page.next).ok_or(ControlError::Unreachable)
    }
}
