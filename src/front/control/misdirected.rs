//! Answers a path that the control server does not have.
//!
//! The course's chapter on a single node sends its requests to port 4000, which is the control port here. So a request
//! for the API of a node gets the address of one. It is not forwarded: a node has its own access checks and faults.

use axum::extract::State;
use axum::response::Response;
use http::{StatusCode, Uri};

use crate::base::error_code::ErrorCode;
use crate::front::control::response::{error_response, unknown_route};
use crate::front::control::status::query_status;
use crate::front::control::{ControlState, Shared};
use crate::model::wire::control::NodeState;

/// The first segments of the paths that clients send to a node.
const OF_NODES: [&str; 3] = ["key", "keys", "status"];

pub(super) async fn answer(State(shared): Shared, uri: Uri) -> Response {
    let first_segment = uri.path().split('/').nth(1).unwrap_or_default();
    if !OF_NODES.contains(&first_segment) {
        return unknown_route();
    }

    let message = "this is the control port of the cluster, and only its nodes serve this route";
    let hint = way_to_node(&shared).await;
    error_response(
        StatusCode::NOT_FOUND,
        ErrorCode::UnknownRoute,
        message.to_owned(),
        hint,
    )
}

/// Prefers the leader, because only that takes a write.
async fn way_to_node(shared: &ControlState) -> Option<String> {
    let status = query_status(shared).await;
    let mut rows = status.nodes.iter();

    if let Some(leader) = rows.find(|row| status.leader.as_ref() == Some(&row.id)) {
        let (id, url) = (&leader.id, &leader.url);
        return Some(format!("send the request to the leader, {id}, at {url}"));
    }

    let running = status.nodes.iter().find(|row| row.state == NodeState::Up);
    let node = running.or(status.nodes.first())?;
    let (id, url) = (&node.id, &node.url);
    Some(format!("send the request to a node, such as {id} at {url}"))
}
