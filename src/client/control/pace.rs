//! Finds out whether somebody has stopped the time of a cluster.

use std::time::Duration;

use tokio::time::sleep;

use super::{ControlClient, ControlError};
use crate::base::error_code::ErrorCode;
use crate::model::wire::time::{TimePace, TimeState};

const POLL_INTERVAL: Duration = Duration::from_millis(250);

impl ControlClient {
    /// An engine has only running time. Other requests report a server that does not answer.
    pub(crate) async fn time_or_running(&self) -> TimeState {
        match self.time().await {
            // Only a replay refuses this request, and its time is stopped.
            Err(ControlError::Rejected(detail)) if detail.has(ErrorCode::Refused) => TimeState {
                pace: TimePace::Stopped,
                ..TimeState::default()
            },
            answer => answer.unwrap_or_default(),
        }
    }

    /// Runs `work`. Returns `None` as soon as the time has had more than `stops` stops.
    pub(crate) async fn unless_time_stops<T>(
        &self,
        stops: u64,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        let stopped = async {
            while self.time_or_running().await.stops <= stops {
                sleep(POLL_INTERVAL).await;
            }
        };
        let result = tokio::select! {
            result = work => result,
            () = stopped => return None,
        };

        (self.time_or_running().await.stops <= stops).then_some(result)
    }
}
