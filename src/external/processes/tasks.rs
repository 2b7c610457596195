//! The background tasks of one host. They hold its ports and the lock of its data, so none may outlive it.

use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::base::task;

#[derive(Clone, Default)]
pub(super) struct Tasks {
    /// Also ends the starts and the stops that are under way.
    pub(super) stopping: CancellationToken,
    tracker: TaskTracker,
}

impl Tasks {
    pub(super) fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        let work = self.stopping.clone().run_until_cancelled_owned(work);
        task::spawn(self.tracker.track_future(work));
    }

    /// Returns when all tasks have ended.
    pub(super) async fn stop(&self) {
        self.stopping.cancel();
        self.tracker.close();
        self.tracker.wait().await;
    }
}
