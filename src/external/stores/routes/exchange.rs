//! Keeps a request together with its answer, so that an error about the routes can show both.

use std::time::Duration;

use reqwest::StatusCode;
use tokio::time::timeout;

use super::answer::Answer;
use super::request::{Request, Route};
use super::{Routes, RoutesClient};
use crate::base::text::clean;
use crate::base::types::NodeId;
use crate::client::data::RequestError;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(12);
/// The pause before a request is sent again.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a node may reject a request as malformed, while it is still starting.
pub(super) const REJECTION_TIMEOUT: Duration = Duration::from_secs(3);

/// These statuses say that the request itself is wrong.
const REJECTIONS: [StatusCode; 8] = [
    StatusCode::BAD_REQUEST,
    StatusCode::UNAUTHORIZED,
    StatusCode::NOT_FOUND,
    StatusCode::METHOD_NOT_ALLOWED,
    StatusCode::LENGTH_REQUIRED,
    StatusCode::UNSUPPORTED_MEDIA_TYPE,
    StatusCode::UNPROCESSABLE_ENTITY,
    StatusCode::NOT_IMPLEMENTED,
];

pub(super) struct Exchange {
    pub(super) node: NodeId,
    request: Request,
    /// The line of the request's route in the file.
    line: usize,
    answer: Result<Answer, RequestError>,
}

impl RoutesClient {
    /// Sends `request`, which was made from `route`, and follows redirects.
    pub(super) async fn exchange(
        &self,
        node: &NodeId,
        route: &Route,
        request: Request,
    ) -> Exchange {
        let sending = self.transport.send_and_follow(node, &request);
        let answer = match timeout(ANSWER_TIMEOUT, sending).await {
            Ok(answer) => answer,
            Err(_) => Err(RequestError::OutcomeUnknown(format!(
                "it waited for {ANSWER_TIMEOUT:?}"
            ))),
        };

        Exchange {
            node: node.clone(),
            request,
            line: route.line,
            answer,
        }
    }
}

impl Exchange {
    pub(super) fn answer(&self) -> Result<&Answer, RequestError> {
        self.answer.as_ref().map_err(Clone::clone)
    }

    pub(super) fn status(&self) -> Option<StatusCode> {
        Some(self.answer.as_ref().ok()?.status)
    }

    pub(super) fn is_success(&self) -> bool {
        self.status().is_some_and(|status| status.is_success())
    }

    /// Whether the node objects to the request itself, so that waiting will hardly change the answer.
    pub(super) fn is_rejection(&self) -> bool {
        self.status()
            .is_some_and(|status| REJECTIONS.contains(&status))
    }

    pub(super) fn answer_text(&self) -> String {
        match &self.answer {
            Ok(answer) => answer.quoted(),
            Err(RequestError::ConnectionRefused) => "none; the port refuses connections".to_owned(),
            Err(
                RequestError::Unavailable(why)
                | RequestError::OutcomeUnknown(why)
                | RequestError::UnexpectedResponse(why),
            ) => format!("none; {why}"),
        }
    }

    /// Returns an error for the user: the line of the route, the `problem`, the request and its answer.
    pub(super) fn report(&self, routes: &Routes, problem: &str) -> String {
        self.report_at(routes, None, problem)
    }

    /// Like [`report`](Self::report), but points to another `line` if the file has one, such as that of `absent`.
    pub(super) fn report_at(&self, routes: &Routes, line: Option<usize>, problem: &str) -> String {
        format!(
            "{}: {problem}\n    request to {}: {}\n    answer: {}",
            routes.place(line.unwrap_or(self.line)),
            self.node,
            clean(&self.request.to_string()),
            self.answer_text()
        )
    }
}

#[cfg(test)]
impl Exchange {
    /// Returns an exchange in which node-`number` has given this answer.
    pub(super) fn answered(number: usize, status: u16, body: &str) -> Exchange {
        let status = StatusCode::from_u16(status).unwrap();

        Exchange {
            node: NodeId::nth(number),
            request: Request::get("/".to_owned()),
            line: 1,
            answer: Ok(Answer::new(status, None, body.as_bytes())),
        }
    }
}
