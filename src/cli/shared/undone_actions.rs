//! Tells the user that a command has discarded undone actions.
//!
//! An action can be a request to the control server or to any node, so no one response says that. The cluster counts the
//! discarded actions, and a command compares that count before and after its work.

use std::time::Duration;

use tokio::time::timeout;

use crate::base::text::format_count;
use crate::client::control::ControlClient;
use crate::model::wire::time::TimeState;

/// A note is not worth a long wait for a control server that hangs.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// A run that has actions which `time forward` can redo.
pub(crate) struct UndoneActions {
    discarded_before: usize,
}

impl UndoneActions {
    /// Returns `None` if there is nothing to discard.
    pub(crate) async fn find(control: &ControlClient) -> Option<UndoneActions> {
        let time = present_time(control).await?;

        (time.undone_actions > 0).then_some(UndoneActions {
            discarded_before: time.discarded_actions,
        })
    }

    /// Says how many were discarded since [`find`](Self::find), if any were.
    pub(crate) async fn describe_discarded(self, control: &ControlClient) -> Option<String> {
        let time = present_time(control).await?;
        let count = time.discarded_actions.saturating_sub(self.discarded_before);

        let actions = format_count(count, "undone action", "undone actions");
        (count > 0).then(|| format!("discarded {actions}"))
    }
}

async fn present_time(control: &ControlClient) -> Option<TimeState> {
    let answer = timeout(ANSWER_TIMEOUT, control.time()).await;

    answer.ok()?.ok()
}
