//! `chaos -- COMMAND`: runs the user's command during the faults, and lets its exit code count.

use std::process::ExitStatus;
use std::time::{Duration, Instant};

use tokio_util::sync::CancellationToken;

use crate::chaos::live::LiveRun;
use crate::chaos::verdict::{BrokenPromise, Verdict};
use crate::cli::client_command::{ForegroundCommand, Signals};
use crate::cli::error::CliError;
use crate::harness::recorded_run::RecordedRun;
use crate::process::describe_exit;
use crate::runtime::requests::RequestWatch;
use crate::wire::store::StoreInfo;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Plays `live` until the command ends, or heals all faults at the end of the schedule and then waits for the command.
/// `requests` is given if the command is the only client of a cluster in this process.
pub(super) async fn play_under(
    live: &LiveRun,
    command: ForegroundCommand,
    store: Option<&StoreInfo>,
    requests: Option<&RequestWatch>,
) -> Result<(RecordedRun, ExitStatus), CliError> {
    let (signals, ended) = (Signals::listen()?, CancellationToken::new());
    let running = async {
        let _ended = ended.drop_guard_ref();
        requests.inspect(|requests| requests.begin_log());
        let status = signals.run(command, None).await;
        (status, requests.is_none_or(RequestWatch::has_seen_client))
    };
    let (played, (status, has_contacted)) = tokio::join!(live.play_under(Some(&ended)), running);
    let mut run = played.map_err(|error| CliError::new("chaos-failed", error.to_string()))?;
    let state = &run.final_state;
    if let Some(store) =
        store.filter(|_| state.not_converged.is_none() && state.not_observed.is_none())
    {
        compare_all_keys(live, store, &mut run).await;
    }
    if !has_contacted {
        let why = "the command never contacted the cluster; take the addresses from CLUSTER_URLS";
        run.final_state.not_observed.get_or_insert(why.to_owned());
    }
    Ok((run, status?))
}

/// Settling compares only the keys of our own clients on an engine, and the command has written others.
async fn compare_all_keys(live: &LiveRun, store: &StoreInfo, run: &mut RecordedRun) {
    let (began, limit) = (
        Instant::now(),
        Duration::from_millis(store.timers.settle_ms),
    );
    loop {
        match live.control.has_equal_data().await {
            Ok(Some(true)) => return,
            Ok(Some(false)) if began.elapsed() < limit => tokio::time::sleep(POLL_INTERVAL).await,
            Ok(Some(false)) => {
                run.final_state.not_converged =
                    Some("the nodes do not hold the same data".to_owned());
                return;
            }
            // With clients of our own, their keys have shown that the nodes converge.
            _ if run.scheduled().next().is_some() => return,
            _ => {
                run.final_state.not_observed =
                    Some("the keys of the command cannot be listed; use --clients 1".to_owned());
                return;
            }
        }
    }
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
