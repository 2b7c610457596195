//! The key that starts and stops the load. The cluster itself sends that load, so the board and the page share it.

use std::time::Duration;

use crate::cli::shared::CliError;
use crate::cli::shared::target::RunningCluster;

/// How often the board asks whether the load runs, because a page or another board may have changed it.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Returns `false`, too, if the cluster does not say.
pub(super) async fn is_running(running: &RunningCluster) -> bool {
    let load = running.control.load().await;
    load.is_ok_and(|load| load.running)
}

/// Stops the load if it runs, and otherwise starts it. Says what was done, or why this cluster has no load.
pub(super) async fn toggle(running: &RunningCluster) -> Result<String, CliError> {
    let before = running.ask(running.control.load()).await?;
    if let Some(refusal) = before.refusal {
        return Ok(refusal);
    }

    let after = running
        .ask(running.control.set_load(!before.running))
        .await?;
    let done = if after.running {
        "load started; l stops it"
    } else {
        "load stopped"
    };
    Ok(done.to_owned())
}
