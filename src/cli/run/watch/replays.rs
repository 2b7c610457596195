//! Lets a reader of the log notice `time back`. The connection ends then, and the next one reaches a new log.
//!
//! The last event of a log says that the cluster has stopped. A reader that has yet to reach the new log misses that
//! event, and must not conclude that the cluster has crashed.

use crate::cli::run::watch::pause_unless_gone;
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::{CliError, out};
use crate::model::wire::control::ClusterInfo;

#[derive(Clone)]
pub(super) struct ReplayWatch {
    /// How often the cluster had gone back before the log that the reader has seen.
    seen: Option<u64>,
    /// The cluster has gone back, and the reader has no connection to its new log.
    is_between_logs: bool,
}

impl ReplayWatch {
    pub(super) fn since(info: &ClusterInfo) -> ReplayWatch {
        ReplayWatch {
            seen: info.replays,
            is_between_logs: false,
        }
    }

    /// Call it after each connection. If it returns true, the reader must begin again at the start of the log.
    pub(super) async fn has_gone_back(&mut self, running: &RunningCluster) -> bool {
        let Some(info) = present_info(running).await else {
            return false;
        };

        let earlier = std::mem::replace(&mut self.seen, info.replays);
        self.is_between_logs = earlier != self.seen;
        if self.is_between_logs {
            out::warn("note: the cluster has gone back in time, so its log begins again");
        }
        self.is_between_logs
    }

    /// Waits before the next connection. Returns false if the cluster has ended between two logs, and fails if it has
    /// ended in the midst of one.
    pub(super) async fn await_retry(&mut self, running: &RunningCluster) -> Result<bool, CliError> {
        if let Some(info) = present_info(running).await {
            if let Some(direction) = info.replaying.filter(|_| !self.is_between_logs) {
                out::warn(&format!("waiting, because {}", direction.describe()));
            }
            self.is_between_logs |= info.replaying.is_some() || info.replays != self.seen;
        }

        match pause_unless_gone(running).await {
            Ok(()) => Ok(true),
            Err(_) if self.is_between_logs => {
                out::warn("note: the cluster has gone back in time, and has ended since");
                Ok(false)
            }
            Err(crashed) => Err(crashed),
        }
    }
}

/// Returns `None` if the cluster does not answer, or if another one has its address.
async fn present_info(running: &RunningCluster) -> Option<ClusterInfo> {
    let info = running.control.info().await.ok();

    info.filter(|info| info.nonce == running.state.nonce)
}
