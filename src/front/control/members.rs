//! Routes that change the members of the cluster and its leader.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::response::Response;
use serde::{Deserialize, Serialize};

use crate::base::shell::{CommandLine, unless_default};
use crate::base::text::join;
use crate::front::control::change::try_change;
use crate::front::control::input::Query;
use crate::front::control::response::{host_error, host_error_with_hint};
use crate::front::control::{ControlState, Shared, roles};
use crate::model::faults::Fault;
use crate::model::host::{Caller, HostError};
use crate::model::wire::control::{LeadershipTransferred, NodeRemoved};
use crate::model::wire::faults::ActiveFault;
use crate::model::wire::time::TimePace;

/// A hint names at most so many nodes, and so many faults.
const MAX_NAMED: usize = 5;

/// Runs a change. A leader knows only which nodes are silent, so the hint of its error adds the kills and the faults.
async fn change_members<T: Serialize + Send + 'static, F>(
    shared: &Arc<ControlState>,
    request: String,
    change: impl FnOnce(Arc<ControlState>, Caller) -> F,
) -> Response
where
    F: Future<Output = Result<T, HostError>> + Send + 'static,
{
    let takes_turn = true;
    let result = try_change(shared, request, takes_turn, change).await;

    result.unwrap_or_else(|error| {
        let is_failure_of_nodes =
            matches!(error, HostError::Refused(_) | HostError::OutcomeUnknown(_));
        let hint = is_failure_of_nodes
            .then(|| hint_of_faults(shared))
            .flatten();
        host_error_with_hint(shared, &error, hint)
    })
}

fn hint_of_faults(shared: &ControlState) -> Option<String> {
    // Without running time, the change was refused before any message.
    let host = &shared.host;
    if host.core().net.time().pace() != TimePace::Running {
        return None;
    }

    let cluster = host.info().name;
    let command = |name| CommandLine::new(name).in_cluster(unless_default(&cluster));
    let mut causes = Vec::new();

    let mut dead = host.desired_states();
    dead.retain(|node| !node.alive);
    if !dead.is_empty() {
        let names = list_few(dead.iter().map(|node| node.id.to_string()), ", ");
        let revive = command("revive").arg("all");
        causes.push(format!("killed: {names}; to revive: {revive}"));
    }

    // No message between nodes passes a fault of clients.
    let mut faults = host.faults();
    faults.retain(|active| !matches!(active.fault, Fault::Client { .. }));
    if !faults.is_empty() {
        let describe = |fault: &ActiveFault| format!("{} ({})", fault.name, fault.description);
        let names = list_few(faults.iter().map(describe), "; ");
        causes.push(format!(
            "an active fault may be the cause: {names}; to end all faults: {}",
            command("heal")
        ));
    }

    (!causes.is_empty()).then(|| causes.join("\n  "))
}

fn list_few(items: impl ExactSizeIterator<Item = String>, separator: &str) -> String {
    let omitted = items.len().saturating_sub(MAX_NAMED);
    let rest = (omitted > 0).then(|| format!("and {omitted} more"));

    join(items.take(MAX_NAMED).chain(rest), separator)
}

pub(super) async fn add(State(shared): Shared) -> Response {
    change_members(&shared, "add".to_owned(), |shared, caller| async move {
        let added = shared.host.add(&caller).await;
        // The new node runs even if it is unknown whether it has become a member.
        (shared.access.members_changed)();
        added
    })
    .await
}

pub(super) async fn remove(State(shared): Shared, Path(name): Path<String>) -> Response {
    let node = match roles::running(&shared, &name).await {
        Ok(node) => node,
        Err(error) => return host_error(&shared, &error),
    };
    change_members(
        &shared,
        format!("remove {node}"),
        |shared, caller| async move {
            shared.host.remove(&caller, &node).await?;
            (shared.access.members_changed)();
            Ok(NodeRemoved { node })
        },
    )
    .await
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct TransferQuery {
    to: Option<String>,
}

pub(super) async fn transfer(
    State(shared): Shared,
    Query(query): Query<TransferQuery>,
) -> Response {
    let to = match &query.to {
        None => None,
        Some(name) => match roles::running(&shared, name).await {
            Ok(node) => Some(node),
            Err(error) => return host_error(&shared, &error),
        },
    };
    let target = to.as_ref().map(|to| format!(" {to}")).unwrap_or_default();
    change_members(
        &shared,
        format!("transfer{target}"),
        |shared, caller| async move {
            let leader = shared.host.transfer(&caller, to).await?;
            Ok(LeadershipTransferred { leader })
        },
    )
    .await
}
