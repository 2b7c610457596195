//! Answers a path that the control server does not have.
//!
//! The course's chapter on a single node sends its requests to port 4000, which is the control port here. So a request
//! for the API of a node gets the addresses of some. It is not forwarded: a node has its own access checks and faults.

use axum::extract::State;
use axum::response::Response;
use http::{StatusCode, Uri};

use crate::base::error_code::ErrorCode;
use crate::base::text::join;
use crate::front::control::response::{error_response, unknown_route};
use crate::front::control::{ControlState, Shared};

/// The first segments of the paths that clients send to a node.
const OF_NODES: [&str; 3] = ["key", "keys", "status"];
const MAX_NAMED_NODES: usize = 3;

pub(super) async fn answer(State(shared): Shared, uri: Uri) -> Response {
    let first_segment = uri.path().split('/').nth(1).unwrap_or_default();
    if !OF_NODES.contains(&first_segment) {
        return unknown_route();
    }

    let message = "this is the control port of the cluster, and only its nodes serve this route";
    let hint = Some(way_to_node(&shared));
    error_response(
        StatusCode::NOT_FOUND,
        ErrorCode::UnknownRoute,
        message.to_owned(),
        hint,
    )
}

/// Asks no node who leads. Anyone may send such requests, and a flood of them would delay the commands.
fn way_to_node(shared: &ControlState) -> String {
    let nodes = shared.host.info().nodes;
    let named = nodes.iter().take(MAX_NAMED_NODES);
    let named = join(
        named.map(|node| format!("{} at {}", node.id, node.url)),
        ", ",
    );

    format!("send the request to a node, such as {named}; `cluster status` shows which one leads")
}
