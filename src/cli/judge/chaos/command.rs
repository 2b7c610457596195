//! `chaos -- COMMAND`: runs the user's command during the faults, and lets its exit code count.

use std::process::ExitStatus;

use tokio_util::sync::CancellationToken;

use crate::cli::shared::CliError;
use crate::cli::shared::client_command::{ForegroundCommand, Signals};
use crate::hosts::process::describe_exit;
use crate::trials::chaos::live::LiveRun;
use crate::trials::chaos::verdict::{BrokenPromise, Verdict};
use crate::trials::harness::recorded_run::RecordedRun;

/// Plays `live` until the command ends, or heals all faults at the end of the schedule and then waits for the command.
pub(super) async fn play_under(
    live: &LiveRun,
    command: ForegroundCommand,
) -> Result<(RecordedRun, ExitStatus), CliError> {
    let (signals, ended) = (Signals::listen()?, CancellationToken::new());
    let running = async {
        let _ended = ended.drop_guard_ref();
        signals.run(command, None).await
    };
    let (played, status) = tokio::join!(live.play_under(Some(&ended)), running);
    let run = played.map_err(|error| CliError::new("chaos-failed", error.to_string()))?;
    Ok((run, status?))
}

/// A broken promise of the store comes first, because it may be why the command failed.
pub(super) fn verdict(of_store: Verdict, run: &RecordedRun, status: ExitStatus) -> Verdict {
    match of_store {
        Verdict::Kept | Verdict::Unknown(_)
            if !status.success() && !run.final_state.is_interrupted =>
        {
            Verdict::Broken(BrokenPromise::new(
                "the command must succeed",
                format!("it {}", describe_exit(status)),
            ))
        }
        verdict => verdict,
    }
}
