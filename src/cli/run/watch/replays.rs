//! Lets a reader of the log notice `time back`. The connection ends then, and the next one reaches a new log.

use crate::cli::shared::out;
use crate::cli::shared::target::RunningCluster;

#[derive(Default)]
pub(super) struct ReplayWatch {
    /// When the cluster began whose log the reader has seen.
    started_at: Option<String>,
}

impl ReplayWatch {
    pub(super) fn since(started_at: String) -> ReplayWatch {
        ReplayWatch {
            started_at: Some(started_at),
        }
    }

    /// Call it after each connection. If it returns true, the reader must begin again at the start of the log.
    pub(super) async fn has_gone_back(&mut self, running: &RunningCluster) -> bool {
        let info = running.control.info().await.ok();
        let Some(info) = info.filter(|info| info.nonce == running.state.nonce) else {
            return false;
        };

        let earlier = self.started_at.replace(info.started_at);
        let has_gone_back = earlier.is_some() && earlier != self.started_at;
        if has_gone_back {
            out::warn("note: the cluster has gone back in time, so its log begins again");
        }
        has_gone_back
    }
}
