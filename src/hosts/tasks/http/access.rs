//! Puts the checks of `hosts/cluster/access.rs` before the routes of a node.

use axum::extract::Request;
use axum::response::Response;
use http::{HeaderMap, HeaderName, HeaderValue, header};

use crate::base::event::Event;
use crate::base::types::NodeId;
use crate::hosts::cluster::access::{AccessControl, Refusal, Visitor};
use crate::hosts::tasks::http::response;

/// A browser sends at least one of these, and a page cannot remove them.
static SIGNS_OF_BROWSER: [HeaderName; 2] = [
    header::ACCEPT_LANGUAGE,
    HeaderName::from_static("sec-fetch-mode"),
];

/// Responds with `next`, or with 403. `report` adds an event to the log.
pub(crate) async fn around<F: Future<Output = Response>>(
    access: &AccessControl,
    node: &NodeId,
    visitor: Visitor,
    request: Request,
    report: impl FnOnce(Event),
    next: impl FnOnce(Request) -> F,
) -> Response {
    if let Err(refusal) = access.check_node_request(node, visitor, request.headers()) {
        if let Some(event) = access.report_once(&refusal) {
            report(event);
        }
        return forbidden(&refusal);
    }

    let is_of_browser = is_of_browser(request.headers());
    let mut response = next(request).await;

    // A foreign page can send a GET without `Origin`, as an image does, and then read the response from the browser's
    // cache. Other clients get only the chapter's headers.
    if is_of_browser {
        let origin = HeaderValue::from_static("Origin");
        response.headers_mut().insert(header::VARY, origin);
    }
    response
}

fn is_of_browser(headers: &HeaderMap) -> bool {
    SIGNS_OF_BROWSER
        .iter()
        .any(|name| headers.contains_key(name))
}

fn forbidden(refusal: &Refusal) -> Response {
    let error = match refusal {
        Refusal::OtherUser => "This node belongs to another user",
        Refusal::ForeignOrigin(_) => "Foreign origin",
        Refusal::ForeignHost(_) => "Foreign host",
    };

    response::forbidden(error, refusal.hint())
}
