//! Routes that kill, stop and revive one node.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, State};
use axum::response::Response;
use serde::Deserialize;

use crate::base::types::NodeId;
use crate::front::control::change::run_change;
use crate::front::control::input::Query;
use crate::front::control::response::host_error;
use crate::front::control::{ControlState, Shared, roles};
use crate::hosts::cluster::actions;
use crate::hosts::cluster::host::NodeHost;
use crate::model::faults::DiskDamage;
use crate::model::host::{Caller, HostError};
use crate::model::wire::control::{NodeChanged, NodeState};
use crate::model::wire::services::DEFAULT_STOP_GRACE;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct KillQuery {
    disk: Option<Damage>,
}

/// Unlike the fault `kill`, the route also tears the end of the log.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Damage {
    Keep,
    LoseUnsynced,
    TearTail,
    Wipe,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct StopQuery {
    /// In milliseconds.
    grace: Option<u64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ReviveQuery {
    #[serde(default)]
    bootstrap: bool,
}

pub(super) async fn kill(
    State(shared): Shared,
    Path(name): Path<String>,
    Query(query): Query<KillQuery>,
) -> Response {
    let damage = match query.disk {
        None | Some(Damage::Keep) => DiskDamage::None,
        Some(Damage::LoseUnsynced) => DiskDamage::LoseUnsynced,
        Some(Damage::TearTail) => DiskDamage::TearTail,
        Some(Damage::Wipe) => DiskDamage::Wipe,
    };

    change_node(
        &shared,
        "kill",
        roles::running(&shared, &name).await,
        NodeState::Killed,
        move |host, caller, id| async move {
            let changed = actions::kill(&*host, &caller, &id, damage).await?;
            Ok((changed, crate::os::process::left_behind()))
        },
    )
    .await
}

pub(super) async fn stop(
    State(shared): Shared,
    Path(name): Path<String>,
    Query(query): Query<StopQuery>,
) -> Response {
    let grace = query.grace.map(Duration::from_millis);
    change_node(
        &shared,
        "stop",
        roles::running(&shared, &name).await,
        NodeState::Killed,
        move |host, caller, id| async move {
            let terminated = match host.process_control() {
                Some(processes) => {
                    let grace = grace.or(processes.stop_grace(&id));
                    let grace = grace.unwrap_or(DEFAULT_STOP_GRACE);
                    processes.terminate(&caller, &id, grace).await?
                }
                None => false,
            };
            let killed = actions::kill(&*host, &caller, &id, DiskDamage::None).await?;
            Ok((terminated || killed, crate::os::process::left_behind()))
        },
    )
    .await
}

pub(super) async fn revive(
    State(shared): Shared,
    Path(name): Path<String>,
    Query(query): Query<ReviveQuery>,
) -> Response {
    let force_voter = query.bootstrap;
    change_node(
        &shared,
        "revive",
        roles::dead(&shared, &name).await,
        NodeState::Up,
        move |host, caller, id| async move {
            let revived = actions::revive(&*host, &caller, &id, force_voter).await?;
            Ok((revived.changed, revived.untrusted))
        },
    )
    .await
}

/// Changes `node`, if the request selects one. `perform` returns whether anything changed, and a note for the client.
pub(super) async fn change_node<F>(
    shared: &Arc<ControlState>,
    verb: &str,
    node: Result<NodeId, HostError>,
    state: NodeState,
    perform: impl FnOnce(Arc<dyn NodeHost>, Caller, NodeId) -> F,
) -> Response
where
    F: Future<Output = Result<(bool, Option<String>), HostError>> + Send + 'static,
{
    let node = match node {
        Ok(node) => node,
        Err(error) => return host_error(shared, &error),
    };
    run_change(shared, format!("{verb} {node}"), |shared, caller| {
        let changing = perform(shared.host.clone(), caller, node.clone());
        async move {
            let (changed, note) = changing.await?;
            Ok(NodeChanged {
                node,
                changed,
                state,
                note,
            })
        }
    })
    .await
}
