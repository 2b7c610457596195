//! Keeps a command from meeting a cluster that replays actions.
//!
//! The ports of such a cluster hold requests back, and its nodes are in a state of the past. So a command first asks the
//! control server. It says that a replay runs, and waits for its end. A command that only reports gives up after a moment.
//! The state file tells which clusters can replay, so the commands of all others send no further request.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::base::error_code::ErrorCode;
use crate::cli::shared::runtime::block_on;
use crate::cli::shared::{CliError, GlobalArgs, out, target};
use crate::client::control::ControlClient;
use crate::client::registry;
use crate::model::wire::replay::{MAX_WAIT_FOR_REPLAY, ReplayDirection};

/// The nodes can answer even if their control server does not.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The command itself reports a cluster that is missing or does not answer.
pub(crate) fn await_end(global: &GlobalArgs, only_reports: bool) -> Result<(), CliError> {
    let state = registry::find(global.cluster.as_ref()).ok();
    let Some(state) = state.filter(registry::may_replay) else {
        return Ok(());
    };

    block_on(Box::pin(async {
        let control = target::connect(state)?.control;
        let Some(direction) = present_replay(&control).await else {
            return Ok(());
        };

        out::note(
            global,
            &format!("waiting, because {}", direction.describe()),
        );
        poll_until_end(&control, only_reports).await
    }))
}

async fn poll_until_end(control: &ControlClient, only_reports: bool) -> Result<(), CliError> {
    let deadline = Instant::now() + MAX_WAIT_FOR_REPLAY;

    while let Some(direction) = present_replay(control).await {
        if only_reports && Instant::now() >= deadline {
            return Err(CliError::new(ErrorCode::Refused, direction.refusal()));
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

pub(crate) async fn present_replay(control: &ControlClient) -> Option<ReplayDirection> {
    let answer = timeout(ANSWER_TIMEOUT, control.info_with_options()).await;

    answer.ok()?.ok()?.replaying
}
