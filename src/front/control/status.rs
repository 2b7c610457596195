//! Routes that describe the cluster. The status asks each node, because only a node knows its actual state.

use axum::extract::{Path, State};
use axum::response::Response;
use http::StatusCode;

use crate::client::cluster_status;
use crate::front::control::response::json;
use crate::front::control::{ControlState, Shared, gateway};
use crate::model::recording::Recorder;
use crate::model::wire::control::{ClusterInfo, ClusterInfoBrief, ClusterStatus};
use crate::model::wire::time::TimeState;

pub(super) async fn info(State(shared): Shared) -> Response {
    let journal = shared.host.core().net.journal();
    let info = ClusterInfo {
        options: shared.host.node_options(),
        replays: Some(journal.replays()),
        replaying: journal.replay(),
        ..shared.host.info()
    };

    json(StatusCode::OK, &info)
}

pub(super) async fn status(State(shared): Shared) -> Response {
    let mut status = query_status(&shared).await;
    status.time = time_or_running(&shared).await;
    status.violations = shared.host.core().events.violations();

    json(StatusCode::OK, &status)
}

fn is_stepped(shared: &ControlState) -> bool {
    shared.host.core().net.time().stands_still()
}

pub(super) async fn time_or_running(shared: &ControlState) -> TimeState {
    if !is_stepped(shared) {
        return TimeState::default();
    }

    shared.host.time_state().await.unwrap_or_default()
}

pub(super) async fn query_status(shared: &ControlState) -> ClusterStatus {
    let info = shared.host.info();
    // Read before the rows, so that a client that follows events from this number misses no change.
    let last_event = shared.host.core().events.last();
    let store = shared.host.store();
    let rows = match shared.other_store() {
        Some(host) => gateway::rows(host).await,
        None if is_stepped(shared) => {
            cluster_status::query_living_nodes(&shared.nodes, shared.host.desired_states()).await
        }
        None => cluster_status::query_nodes(&shared.nodes, shared.host.desired_states()).await,
    };
    let brief = ClusterInfoBrief {
        program: info.program.clone(),
        name: info.name.clone(),
        pid: Some(info.pid),
        started_at: Some(info.started_at.clone()),
        mode: store.is_built_in().then(|| info.mode.clone()),
        storage: Some(info.storage.clone()),
    };
    let mut status =
        cluster_status::summarize(brief, &store, rows, shared.host.lost_writes(), last_event);
    status.faults = shared.host.faults();
    status.recording = shared.host.recorder().map(Recorder::reach);
    status
}

pub(super) async fn lost(State(shared): Shared) -> Response {
    json(StatusCode::OK, &shared.host.explain_losses(None))
}

pub(super) async fn lost_writes_of_key(State(shared): Shared, Path(key): Path<String>) -> Response {
    json(StatusCode::OK, &shared.host.explain_losses(Some(&key)))
}
