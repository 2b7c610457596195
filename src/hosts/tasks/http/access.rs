//! Puts the checks of `hosts/cluster/access.rs` before the routes of a node.

use std::future::ready;

use axum::extract::Request;
use axum::response::Response;
use futures_util::future::{Either, FutureExt};
use http::{HeaderMap, HeaderValue, header};

use crate::base::event::Event;
use crate::base::server::has_header;
use crate::base::types::NodeId;
use crate::hosts::cluster::access::{AccessControl, Refusal, Visitor};
use crate::hosts::tasks::http::response;

/// A browser sends at least one of these, and a page cannot remove them.
const SIGNS_OF_BROWSER: [&str; 2] = ["accept-language", "sec-fetch-mode"];

/// Responds with `next`, or with 403. `report` adds an event to the log.
///
/// As an `async fn`, this would keep one more copy of each request in its future.
pub(crate) fn around<F: Future<Output = Response>, R: FnOnce(Event), N: FnOnce(Request) -> F>(
    access: &AccessControl,
    node: &NodeId,
    visitor: Visitor,
    request: Request,
    report: R,
    next: N,
) -> impl Future<Output = Response> + use<F, R, N> {
    if let Err(refusal) = access.check_node_request(node, visitor, request.headers()) {
        if let Some(event) = access.report_once(&refusal) {
            report(event);
        }
        return Either::Left(ready(forbidden(&refusal)));
    }

    let is_of_browser = is_of_browser(request.headers());

    Either::Right(next(request).map(move |mut response| {
        // A foreign page can send a GET without `Origin`, as an image does, and then read the response from the
        // browser's cache. Other clients get only the chapter's headers.
        if is_of_browser {
            let origin = HeaderValue::from_static("Origin");
            response.headers_mut().insert(header::VARY, origin);
        }
        response
    }))
}

fn is_of_browser(headers: &HeaderMap) -> bool {
    SIGNS_OF_BROWSER
        .iter()
        .any(|name| has_header(headers, name))
}

fn forbidden(refusal: &Refusal) -> Response {
    let error = match refusal {
        Refusal::OtherUser => "This node belongs to another user",
        Refusal::ForeignOrigin(_) => "Foreign origin",
        Refusal::ForeignHost(_) => "Foreign host",
    };

    response::forbidden(error, refusal.hint())
}
