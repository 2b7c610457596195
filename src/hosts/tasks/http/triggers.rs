//! Passes the request of a client through the moments at which a trigger can fire.

use std::future::pending;
use std::hash::{DefaultHasher, Hasher};
use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use http::{Method, StatusCode};
use http_body_util::BodyExt;

use crate::base::server::ClientConnection;
use crate::base::types::NodeId;
use crate::hosts::cluster::net::Network;
use crate::hosts::cluster::requests::{Interruption, WatchedRequest};
use crate::model::wire::data::OBSERVER_HEADER;
use crate::model::wire::triggers::{ClientRequest, Likeness};

pub(crate) async fn around<F: Future<Output = Response>>(
    net: &Network,
    id: &NodeId,
    mut request: Request,
    client: &ClientConnection,
    answer: impl FnOnce(Request) -> F,
) -> Response {
    let Some(watched) = watch(net, id, &request, client) else {
        return answer(request).await;
    };
    // A write takes it along to the node's task, which knows when the write is logged.
    request.extensions_mut().insert(watched.clone());
    let answering = answer(request.map(|body| noting_values(body, watched.clone())));
    // Our 503 follows no effect, so its loss is the same as that of the request.
    let read = |response: &Response| {
        let status = response.status();
        (status != StatusCode::SERVICE_UNAVAILABLE)
            .then(|| watched.request.http_answer(status.as_u16()))
    };
    match watched.around(answering, read).await {
        Ok(response) => return response,
        Err(Interruption::Reset) => client.reset(),
        Err(Interruption::Silence) => {}
    }
    pending().await
}

/// Lets a sweep tell a repeat of the same value from a write of another one.
fn noting_values(body: Body, watched: Arc<WatchedRequest>) -> Body {
    let mut hasher = DefaultHasher::new();
    Body::new(body.inspect_frame(move |frame| {
        hasher.write(frame.data_ref().map_or(&[], |data| data));
        watched.note_values(hasher.finish());
    }))
}

fn watch(
    net: &Network,
    id: &NodeId,
    request: &Request,
    client: &ClientConnection,
) -> Option<Arc<WatchedRequest>> {
    if request.method() == Method::OPTIONS || request.headers().contains_key(OBSERVER_HEADER) {
        return None;
    }
    let describe = || ClientRequest {
        likeness: Likeness {
            idempotency_key: request
                .headers()
                .get("idempotency-key")
                .map(|key| Likeness::hash(key.as_bytes())),
            ..Likeness::default()
        },
        ..ClientRequest::http(id, request.method().as_str(), request.uri().path())
    };
    net.requests().begin(client.number(), describe)
}
