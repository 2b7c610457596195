//! Lets a command follow `cluster up &` at once.
//!
//! The shell may run the command before `up` has left any trace, so a missing cluster looks like a starting one. The
//! command therefore polls for the state file, and then for the first election. Both waits share one short timeout.
//! Nothing fails here: the command itself reports what is still missing.

use std::time::{Duration, SystemTime};

use tokio::time::{Instant, sleep, timeout};
use tracing::debug;

use crate::cli::shared::time_watch::IN_LESSON;
use crate::cli::shared::{GlobalArgs, target};
use crate::client::registry::{self, FindError, Purpose, StateFile};
use crate::model::wire::control::ClusterStatus;
use crate::trials::harness::cluster_observation::ClusterObservation;

const START_TIMEOUT: Duration = Duration::from_millis(500);

/// An open lesson must not get the command that follows `cluster up &`. Its students hardly notice this wait.
const LESSON_DELAY: Duration = Duration::from_millis(100);

const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Returns at once if the cluster has been running for a while.
pub(crate) async fn await_cluster(global: &GlobalArgs) {
    let started = async {
        if let Some(state) = await_state_file(global).await {
            await_first_leader(state).await;
        }
    };

    if timeout(START_TIMEOUT, started).await.is_err() {
        debug!("no cluster became ready");
    }
}

/// Returns `None` if waiting does not help, for example because several clusters run.
async fn await_state_file(global: &GlobalArgs) -> Option<StateFile> {
    let began = Instant::now();
    let may_mean_another = global.cluster.is_none() && std::env::var_os(IN_LESSON).is_none();
    let is_too_early = |state: &StateFile| {
        may_mean_another && state.purpose == Purpose::Lesson && began.elapsed() < LESSON_DELAY
    };

    loop {
        match registry::find(global.cluster.as_ref()) {
            Err(FindError::NotRunning { .. }) => sleep(POLL_INTERVAL).await,
            Ok(state) if is_too_early(&state) => sleep(POLL_INTERVAL).await,
            found => return found.ok(),
        }
    }
}

async fn await_first_leader(state: StateFile) {
    // Other stores may have no leader, or several.
    if !is_new(&state) || registry::engine(&state).is_some() {
        return;
    }
    let Ok(running) = target::connect(state) else {
        return;
    };

    while let Ok(status) = running.control.status().await
        && is_starting(&status)
        && running.control.time_or_running().await.runs()
    {
        sleep(POLL_INTERVAL).await;
    }
}

fn is_new(state: &StateFile) -> bool {
    let Ok(started) = humantime::parse_rfc3339(&state.started_at) else {
        return false;
    };

    // The state file leaves out the fraction of the second.
    SystemTime::now() < started + Duration::from_secs(1) + START_TIMEOUT
}

/// After a kill or a fault, the user wants to see the cluster without its leader.
fn is_starting(status: &ClusterStatus) -> bool {
    let is_whole = status.up == status.total && status.faults.is_empty();

    is_whole && !ClusterObservation::from(status).agrees_on_leader()
}
