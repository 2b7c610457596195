//! Keeps a command from meeting a cluster that replays actions.
//!
//! The ports of such a cluster hold requests back, and its nodes are in a state of the past. So a command first asks the
//! control server. It says that a replay runs, and waits for its end. A command that only reports gives up after a moment.
//! The state file tells which clusters can replay, so the commands of all others send no further request.
//!
//! A command that changes the cluster then joins its present run (`client/action.rs`).

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::base::debug_log::OrLog;
use crate::base::error_code::ErrorCode;
use crate::cli::shared::runtime::block_on;
use crate::cli::shared::undone_actions::UndoneActions;
use crate::cli::shared::{CliError, GlobalArgs, out, target};
use crate::client::action;
use crate::client::control::ControlClient;
use crate::client::registry::{self, StateFile};
use crate::model::wire::control::ClusterInfo;
use crate::model::wire::replay::{MAX_WAIT_FOR_REPLAY, ReplayDirection};

/// The nodes can answer even if their control server does not.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// What a command has to do with the run of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Involvement {
    Reports,
    /// It acts in whichever run its user sees, as the dashboard does.
    Follows,
    /// What it does fits only the run in which it has begun.
    Joins,
}

/// Runs `command` after the end of a replay, and then says if it has discarded undone actions. The command itself reports
/// a cluster that is missing or does not answer.
pub(crate) fn run_after_replay(
    global: &GlobalArgs,
    involvement: Involvement,
    command: impl FnOnce() -> Result<(), CliError>,
) -> Result<(), CliError> {
    let Some(state) = replaying_cluster(global) else {
        return command();
    };

    let mut undone = None;
    block_on(Box::pin(async {
        let control = target::connect(state.clone())?.control;
        let has_joined = await_end(&control, global, involvement).await?;

        if has_joined {
            undone = UndoneActions::find(&control).await;
        }
        Ok(())
    }))?;

    // A command that fails may still have been an action.
    let result = command();
    if let Some(undone) = undone {
        let noted = block_on(Box::pin(note_discarded(undone, state, global)));
        noted
            .map_err(CliError::into_message)
            .or_log("count the discarded actions");
    }
    result
}

async fn note_discarded(
    undone: UndoneActions,
    state: StateFile,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    let control = target::connect(state)?.control;

    if let Some(discarded) = undone.describe_discarded(&control).await {
        out::note(global, &format!("note: {discarded}"));
    }
    Ok(())
}

/// Waits for the end of a replay, for a command that decides only later whether it uses the running cluster.
pub(crate) async fn join_run(global: &GlobalArgs) -> Result<(), CliError> {
    if let Some(state) = replaying_cluster(global) {
        let control = target::connect(state)?.control;
        await_end(&control, global, Involvement::Joins).await?;
    }
    Ok(())
}

/// Whether the run that this command has joined was replaced.
pub(crate) async fn has_gone_back(control: &ControlClient) -> bool {
    let Some(joined) = action::joined_run() else {
        return false;
    };

    let info = present_info(control).await;
    info.is_some_and(|info| info.replays > Some(joined))
}

/// Returns the running cluster, if it can replay.
fn replaying_cluster(global: &GlobalArgs) -> Option<StateFile> {
    let state = registry::find(global.cluster.as_ref()).ok();

    state.filter(registry::may_replay)
}

/// Returns whether the command has joined the run.
async fn await_end(
    control: &ControlClient,
    global: &GlobalArgs,
    involvement: Involvement,
) -> Result<bool, CliError> {
    let deadline = Instant::now() + MAX_WAIT_FOR_REPLAY;
    let mut has_said_why = false;

    while let Some(info) = present_info(control).await {
        let Some(direction) = info.replaying else {
            let joins = involvement == Involvement::Joins;
            if joins {
                action::join_run(info.replays.unwrap_or_default());
            }
            return Ok(joins);
        };

        if !has_said_why {
            let note = format!("waiting, because {}", direction.describe());
            out::note(global, &note);
            has_said_why = true;
        }
        if involvement == Involvement::Reports && Instant::now() >= deadline {
            return Err(CliError::new(ErrorCode::Refused, direction.refusal()));
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(false)
}

pub(crate) async fn present_replay(control: &ControlClient) -> Option<ReplayDirection> {
    present_info(control).await?.replaying
}

async fn present_info(control: &ControlClient) -> Option<ClusterInfo> {
    let answer = timeout(ANSWER_TIMEOUT, control.info()).await;

    answer.ok()?.ok()
}
