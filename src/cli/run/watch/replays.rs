//! Lets a reader of the log notice `time back`. The connection ends then, and the next one reaches a new log.

use crate::cli::shared::out;
use crate::cli::shared::target::RunningCluster;
use crate::model::wire::control::InfoWithOptions;

/// Tells the logs of one cluster apart.
#[derive(Clone, PartialEq)]
struct LogId {
    replays: u64,
    /// A server of 0.6.0 does not count its replays. This time has whole seconds, so two replays can share it.
    started_at: String,
}

impl LogId {
    fn of(info: &InfoWithOptions) -> LogId {
        LogId {
            replays: info.replays,
            started_at: info.info.started_at.clone(),
        }
    }
}

#[derive(Clone)]
pub(super) struct ReplayWatch {
    /// The log that the reader has seen.
    seen: LogId,
}

impl ReplayWatch {
    pub(super) fn since(info: &InfoWithOptions) -> ReplayWatch {
        ReplayWatch {
            seen: LogId::of(info),
        }
    }

    /// Call it after each connection. If it returns true, the reader must begin again at the start of the log.
    pub(super) async fn has_gone_back(&mut self, running: &RunningCluster) -> bool {
        let info = running.control.info_with_options().await.ok();
        let Some(info) = info.filter(|info| info.info.nonce == running.state.nonce) else {
            return false;
        };

        let earlier = std::mem::replace(&mut self.seen, LogId::of(&info));
        let has_gone_back = earlier != self.seen;
        if has_gone_back {
            out::warn("note: the cluster has gone back in time, so its log begins again");
        }
        has_gone_back
    }
}
