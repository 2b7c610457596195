//! `time history`, `time back` and `time forward`: list the actions of a repeatable run, undo them, and redo them.
//!
//! The cluster completes a replay that has begun, even if this command ends. But it drops a request that still waits for
//! its turn. So after Ctrl-C, the command asks the cluster which of the two has happened.

use std::num::NonZeroUsize;
use std::time::Duration;

use clap::Args;

use crate::base::error_code::ErrorCode;
use crate::base::text::join;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::replay_wait::present_replay;
use crate::cli::shared::shutdown_signal::ShutdownSignal;
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::front::views::history::{forward_lines, history_lines};
use crate::model::wire::replay::{ActionHistory, BackRequest, ForwardRequest, WentBack};

/// How long the cluster gets to notice that this command has closed its connection.
const TIME_TO_NOTICE: Duration = Duration::from_millis(100);

/// List the actions of the run with their numbers, and mark the present
///
/// An action is a command, a request or a click that changed something. The run must have begun with `up --time
/// stopped`.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster time history
  cluster time back --to 2             returns to the moment after action 2")]
pub(super) struct HistoryArgs {}

/// Undo the last actions, and print them
///
/// An action is a command, a request or a click that changed something. The cluster starts again on the same ports
/// and replays the earlier actions, so its run must have begun with `up --time stopped`. Undone actions stay for `time
/// forward`, until a new action replaces them.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster time back
  cluster time back 3
  cluster time back --to 0             returns to the start")]
pub(super) struct BackArgs {
    /// Number of actions
    #[arg(value_name = "N", default_value = "1", value_parser = action_count)]
    actions: NonZeroUsize,
    /// Return to the moment after this action of `time history`; 0 is the start
    ///
    /// This also works after `time slow` or `time run`, and then discards all writes since.
    #[arg(long, value_name = "NUMBER", value_parser = action_number, conflicts_with = "actions")]
    to: Option<usize>,
}

/// Do undone actions again, and print what they do
///
/// The local reads that followed an action are repeated with it. To walk through a saved script, run it, and go back to
/// its start.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster time forward
  cluster time forward 3
  sh lab.sh && cluster time back --to 0 && cluster time forward")]
pub(super) struct ForwardArgs {
    /// Number of actions
    #[arg(value_name = "N", default_value = "1", value_parser = action_count)]
    actions: NonZeroUsize,
}

fn action_count(text: &str) -> Result<NonZeroUsize, &'static str> {
    text.parse()
        .map_err(|_| "expected a number of actions, such as 2")
}

fn action_number(text: &str) -> Result<usize, &'static str> {
    text.parse().map_err(
        |_| "expected the number of an action in `cluster time history`, or 0 for the start",
    )
}

pub(super) async fn list(running: &RunningCluster, global: &GlobalArgs) -> Result<(), CliError> {
    let history = running.ask(running.control.history()).await?;
    let mut lines = history_lines(&history);

    if history.has_time_run {
        let back = CommandLine::for_cluster(global, "time").arg("back");
        let back = back.option("to", history.present);
        lines.push(format!(
            "time has run since the arrow; to return there, which discards all later writes: {back}"
        ));
    }
    out::print_result(global, &history, &lines.join("\n"))
}

pub(super) async fn back(
    args: &BackArgs,
    running: &RunningCluster,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    let mut signal = ShutdownSignal::new()?;
    let request = BackRequest {
        actions: args.to.is_none().then_some(args.actions),
        to: args.to,
    };

    let before = running.control.history().await.ok();

    let wait = out::note_wait(global, "the replay of the earlier actions");
    let answer = tokio::select! {
        biased;
        () = signal.wait() => None,
        answer = running.ask(running.control.go_back(&request)) => Some(answer),
    };
    drop(wait);

    let Some(went_back) = answer.transpose()? else {
        return Err(interrupted_undo(args, before.as_ref(), running).await);
    };

    let has_time_run = before.is_some_and(|before| before.has_time_run);
    out::print_result(global, &went_back, &back_text(&went_back, has_time_run))?;
    fail_if_diverged(went_back.divergence)
}

fn back_text(went_back: &WentBack, has_time_run: bool) -> String {
    let discarded = has_time_run.then(|| "discarded: all that happened while time ran".to_owned());
    let undone = went_back.undone.iter();
    let undone = undone.map(|command| format!("undone: {command}"));

    let text = join(discarded.into_iter().chain(undone), "\n");
    if text.is_empty() {
        return "the run is at that moment already".to_owned();
    }
    text
}

pub(super) async fn forward(
    args: &ForwardArgs,
    running: &RunningCluster,
    global: &GlobalArgs,
) -> Result<(), CliError> {
    let mut signal = ShutdownSignal::new()?;
    let request = ForwardRequest {
        actions: args.actions,
    };
    let before = running.control.history().await.ok();

    let wait = out::note_wait(global, "the replay of the undone actions");
    let answer = tokio::select! {
        biased;
        () = signal.wait() => None,
        answer = running.ask(running.control.go_forward(&request)) => Some(answer),
    };
    drop(wait);

    let Some(went_forward) = answer.transpose()? else {
        return Err(interrupted_redo(args, before.as_ref(), running).await);
    };

    let lines = forward_lines(&went_forward);
    if global.json || !lines.is_empty() {
        out::print_result(global, &went_forward, &lines.join("\n"))?;
    }
    fail_if_diverged(went_forward.divergence)
}

fn fail_if_diverged(divergence: Option<String>) -> Result<(), CliError> {
    match divergence {
        Some(divergence) => Err(CliError::new(ErrorCode::Refused, divergence).see_status()),
        None => Ok(()),
    }
}

/// What has become of a request whose command was interrupted.
enum Progress {
    NotBegun,
    UnderWay,
    Complete,
    Unknown,
}

async fn find_progress(before: &ActionHistory, running: &RunningCluster) -> Progress {
    tokio::time::sleep(TIME_TO_NOTICE).await;
    if present_replay(&running.control).await.is_some() {
        return Progress::UnderWay;
    }

    let Ok(after) = running.control.history().await else {
        return Progress::Unknown;
    };

    // The step behind which the request has waited may have added an action meanwhile.
    let undone = |history: &ActionHistory| history.actions.len() - history.present;
    let has_same_actions = after.actions.len() == before.actions.len();
    let has_moved = undone(&after) != undone(before) && (has_same_actions || undone(&after) > 0);
    if has_moved || (before.has_time_run && !after.has_time_run) {
        Progress::Complete
    } else {
        Progress::NotBegun
    }
}

fn interrupted(outcome: &str) -> CliError {
    CliError::new(ErrorCode::Interrupted, format!("interrupted{outcome}")).with_exit(130)
}

async fn interrupted_undo(
    args: &BackArgs,
    before: Option<&ActionHistory>,
    running: &RunningCluster,
) -> CliError {
    let unknown = || interrupted(", but the undo may go on").see_status();
    let Some(before) = before else {
        return unknown();
    };

    let error = match find_progress(before, running).await {
        Progress::NotBegun => return interrupted(" before the undo began; nothing was undone"),
        Progress::Unknown => return unknown(),
        Progress::UnderWay => interrupted(", but the undo goes on in the cluster"),
        Progress::Complete => interrupted(", but the undo is complete"),
    };

    let count = match args.to {
        Some(number) => before.present.saturating_sub(number),
        None => args.actions.get(),
    };
    if count == 0 {
        return error;
    }

    let forward = CommandLine::new("time").arg("forward").arg(count);
    error.suggest("to redo the actions afterwards", forward)
}

async fn interrupted_redo(
    args: &ForwardArgs,
    before: Option<&ActionHistory>,
    running: &RunningCluster,
) -> CliError {
    let unknown = || interrupted(", but the redo may go on").see_status();
    let Some(before) = before else {
        return unknown();
    };

    let error = match find_progress(before, running).await {
        Progress::NotBegun => return interrupted(" before the redo began; nothing was redone"),
        Progress::Unknown => return unknown(),
        Progress::UnderWay => interrupted(", but the redo goes on in the cluster"),
        Progress::Complete => interrupted(", but the redo is complete"),
    };

    let back = CommandLine::new("time").arg("back").arg(args.actions);
    error.suggest("to undo the actions afterwards", back)
}
