//! Shares the time of a cluster between a lesson and its student.
//!
//! Between two experiments, the student may do anything with the time. Each experiment sets its own pace again, and a
//! lesson that ends in any way lets the time run.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;

use crate::hosts::cluster::host::NodeHost;
use crate::model::host::Caller;
use crate::model::wire::time::{TimePace, TimeRequest, TimeState};

const LOOK_INTERVAL: Duration = Duration::from_millis(200);

pub(super) struct LessonTime {
    host: Arc<dyn NodeHost>,
    /// The state at the end of the latest steps.
    left: Option<TimeState>,
}

impl LessonTime {
    pub(super) fn of(host: Arc<dyn NodeHost>) -> LessonTime {
        LessonTime { host, left: None }
    }

    pub(super) async fn leave_to_student(&mut self) {
        self.left = self.host.time_state().await.ok();
    }

    /// Returns whether the student has stopped or moved the time, or ended a timeout.
    pub(super) async fn has_changed(&self) -> bool {
        let (Some(left), Ok(now)) = (&self.left, self.host.time_state().await) else {
            return false;
        };

        // A kill or a revival changes the list of timers.
        let mut timers = now.timers.iter().zip(&left.timers);
        let has_expired = now.timers.len() == left.timers.len()
            && timers.any(|(timer, before)| timer.left_us != before.left_us);

        let has_moved = now.now_us != left.now_us || has_expired;
        now.stops != left.stops || (left.pace == TimePace::Stopped && has_moved)
    }

    /// Undoes each stop, for a step that waits in running time.
    pub(super) async fn keep_running(&self) -> Infallible {
        loop {
            tokio::time::sleep(LOOK_INTERVAL).await;
            let_run(self.host.clone()).await;
        }
    }
}

impl Drop for LessonTime {
    fn drop(&mut self) {
        // Without a runtime, the cluster ends too.
        if let Ok(runtime) = Handle::try_current() {
            runtime.spawn(let_run(self.host.clone()));
        }
    }
}

async fn let_run(host: Arc<dyn NodeHost>) {
    // Only a host whose time always runs refuses this.
    let _ = host
        .change_time(&Caller::default(), TimeRequest::Run, None)
        .await;
}
