//! Routes that change the members of the cluster and its leader.

use axum::extract::{Path, RawQuery, State};
use axum::response::Response;

use crate::base::query;
use crate::front::control::change::run_change;
use crate::front::control::response::engine_error;
use crate::front::control::{Shared, roles};
use crate::model::wire::control::{LeadershipTransferred, NodeRemoved};

pub(super) async fn add(State(shared): Shared) -> Response {
    run_change(&shared, "add".to_owned(), |shared, caller| async move {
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
    run_change(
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
    run_change(
        &shared,
        format!("transfer{target}"),
        |shared, caller| async move {
            let leader = shared.host.transfer(&caller, to).await?;
            Ok(LeadershipTransferred { leader })
        },
    )
    .await
}
