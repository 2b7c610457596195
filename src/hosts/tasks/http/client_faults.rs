//! Applies the faults between clients and a node: requests and responses are delayed or lost. Messages between nodes
//! are not affected, because the sender applies their faults.

use std::future::pending;

use axum::extract::Request;
use axum::response::Response;
use tokio::time::sleep;

use crate::base::types::NodeId;
use crate::hosts::cluster::net::Network;
use crate::model::faults::Delivery;
use crate::model::wire::data::OBSERVER_HEADER;

/// Answers a request, unless a fault drops the request or its response.
pub(crate) async fn around<F: Future<Output = Response>>(
    net: &Network,
    id: &NodeId,
    request: Request,
    dispatch: impl FnOnce(Request) -> F,
) -> Response {
    let is_from_peer = request.uri().path().starts_with("/internal/");
    // Requests of observers, such as `cluster status`, are not affected.
    if is_from_peer || request.headers().contains_key(OBSERVER_HEADER) {
        return dispatch(request).await;
    }
    wait_for_delivery(net.request_delivery(id)).await;
    let mut response = dispatch(request).await;

    let delivery = net.response_delivery(id);
    if delivery == Delivery::Drop {
        // The recording learns of the loss now, and not when the client gives up.
        response.extensions_mut().clear();
    }
    wait_for_delivery(delivery).await;
    response
}

/// Waits for the delay of a message. Never returns if the message is lost, so that the client runs into its timeout.
async fn wait_for_delivery(delivery: Delivery) {
    match delivery {
        Delivery::Drop => pending().await,
        Delivery::Deliver { delay, .. } if !delay.is_zero() => sleep(delay).await,
        Delivery::Deliver { .. } => {}
    }
}
