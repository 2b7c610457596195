//! Routes that change the members of the cluster and its leader.

use std::sync::Arc;

use axum::extract::{Path, RawQuery, State};
use axum::response::Response;
use serde::Serialize;

use crate::base::query;
use crate::base::shell::{CommandLine, unless_default};
use crate::base::text::join;
use crate::front::control::change::try_change;
use crate::front::control::response::{engine_error, engine_error_with_hint};
use crate::front::control::{ControlState, Shared, roles};
use crate::model::engine::{Caller, EngineError};
use crate::model::faults::Fault;
use crate::model::wire::control::{LeadershipTransferred, NodeRemoved};
use crate::model::wire::faults::ActiveFault;
use crate::model::wire::time::TimePace;

/// A hint names at most so many faults.
const MAX_NAMED_FAULTS: usize = 5;

/// Runs a change. A leader knows only which nodes are silent, so the hint of its error adds the faults.
async fn change_members<T: Serialize + Send + 'static, F>(
    shared: &Arc<ControlState>,
    request: String,
    change: impl FnOnce(Arc<ControlState>, Caller) -> F,
) -> Response
where
    F: Future<Output = Result<T, EngineError>> + Send + 'static,
{
    let takes_turn = true;
    let result = try_change(shared, request, takes_turn, change).await;

    result.unwrap_or_else(|error| {
        let is_failure_of_nodes = matches!(
            error,
            EngineError::Refused(_) | EngineError::OutcomeUnknown(_)
        );
        let hint = is_failure_of_nodes
            .then(|| hint_of_faults(shared))
            .flatten();
        engine_error_with_hint(shared, &error, hint)
    })
}

fn hint_of_faults(shared: &ControlState) -> Option<String> {
    // Without running time, the change was refused before any message.
    let host = &shared.host;
    if host.uses_core() && host.core().net.time().pace() != TimePace::Running {
        return None;
    }

    // No message between nodes passes a fault of clients.
    let mut faults = shared.host.faults();
    faults.retain(|active| !matches!(active.fault, Fault::Client { .. }));
    if faults.is_empty() {
        return None;
    }

    let describe = |fault: &ActiveFault| format!("{} ({})", fault.name, fault.description);
    let mut named = join(faults.iter().take(MAX_NAMED_FAULTS).map(describe), "; ");
    if faults.len() > MAX_NAMED_FAULTS {
        named += &format!("; and {} more", faults.len() - MAX_NAMED_FAULTS);
    }

    let cluster = shared.host.info().name;
    let heal = CommandLine::new("heal").in_cluster(unless_default(&cluster));
    Some(format!(
        "an active fault may be the cause: {named}; to end all faults: {heal}"
    ))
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
        Err(error) => return engine_error(&shared, &error),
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

pub(super) async fn transfer(State(shared): Shared, RawQuery(query): RawQuery) -> Response {
    let to = match query::encoded(query.as_deref(), "to") {
        None => None,
        Some(name) => match roles::running(&shared, name).await {
            Ok(node) => Some(node),
            Err(error) => return engine_error(&shared, &error),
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
