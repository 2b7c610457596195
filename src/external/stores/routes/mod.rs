//! The store client for programs that speak HTTP. [`Routes`] say which requests it sends and what the answers mean.
//!
//! ```text
//! file ─▶ description ─▶ request ─▶ transport ─▶ answer ─▶ meaning (reads and writes), roles (status)
//! ```
//!
//! Without a file, the routes are those of the course chapter. Its contract is stricter than a file can say, so
//! `chapter_answer` reads the answers then, and `chapter` lists the keys. A user's file may be wrong, so `trial` tries
//! it before any fault.
//!
//! In a check of `grade`, an answer such as 400 or 404 from the leader soon fails the check. A store that rejects
//! writes in that way during an election must list the status in `not-done`. The failure says so, from what
//! `logging` has kept.

mod answer;
mod bad_answer;
mod chapter;
mod chapter_answer;
mod description;
mod exchange;
mod file;
mod logging;
mod meaning;
mod pattern;
mod recognition;
mod request;
mod roles;
mod setup;
#[cfg(test)]
mod tests;
mod transport;
mod trial;

use std::sync::{Arc, OnceLock};

use reqwest::StatusCode;

use crate::base::event::event_text::Lang;
use crate::base::sync::Mutex;
use crate::base::task::{BoxFuture, boxed};
use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::client::data::{RequestError, WriteOptions, WriteOutcome};
use crate::model::wire::data::{Consistency, NodeStatus};
use crate::model::wire::store::ClientCapabilities;
use crate::stores::bytes::compact;
use crate::stores::responses::{Method, ResponseLog};
use crate::stores::{
    BadAnswer, Page, ProbeFailure, RawEntry, ReadResult, Recognizer, Scan, StoreClient,
    WriteResult, put_each, unsupported,
};

use RequestError::{OutcomeUnknown, Unavailable, UnexpectedResponse};
use answer::Answer;
pub(crate) use description::{CHAPTER, Routes};
use request::{Request, Route, Values};
use roles::Leaders;
pub(crate) use transport::HttpNode;
use transport::Transport;
pub(crate) use trial::TrialError;

pub(crate) struct RoutesClient {
    routes: Arc<Routes>,
    transport: Transport,
    leaders: Mutex<Leaders>,
    /// Whether the nodes follow the contract `raft`.
    is_raft: bool,
    bad_answer: Mutex<Option<BadAnswer>>,
    response_log: OnceLock<ResponseLog>,
}

impl RoutesClient {
    pub(crate) fn new(
        routes: Arc<Routes>,
        nodes: Vec<HttpNode>,
        is_raft: bool,
    ) -> Result<RoutesClient, String> {
        Ok(RoutesClient {
            transport: Transport::new(nodes, routes.headers.clone())?,
            leaders: Mutex::default(),
            routes,
            is_raft,
            bad_answer: Mutex::default(),
            response_log: OnceLock::new(),
        })
    }

    /// Describes the answers of the nodes in this language.
    pub(crate) fn speaking(mut self, lang: Lang) -> RoutesClient {
        self.transport.lang = lang;
        self
    }

    /// The chapter's contract has no redirects.
    async fn send(&self, node: &NodeId, request: &Request) -> Result<Answer, RequestError> {
        if self.routes.is_chapter {
            self.transport.send(node, request).await
        } else {
            self.transport.send_and_follow(node, request).await
        }
    }

    /// Builds the request of `route`. A route without variables, such as the status, ignores `key` and `value`.
    fn request(
        &self,
        route: &Route,
        key: &Key,
        value: Option<&Value>,
    ) -> Result<Request, RequestError> {
        let has_chapter_key = self.routes.is_chapter && route.path.contains("{{key}}");
        if !has_chapter_key {
            return self.fill_route(route, key.as_str(), value);
        }

        // The chapter escapes keys in its own way, so its route gives only the method and the body. No body in
        // `chapter.toml` contains the key, so any word will do here.
        let mut request = self.fill_route(route, "key", value)?;
        request.path = chapter::key_path(key);
        Ok(request)
    }

    fn fill_route(
        &self,
        route: &Route,
        key: &str,
        value: Option<&Value>,
    ) -> Result<Request, RequestError> {
        // `file` allows only `{{key}}` and `{{value}}` in these routes, and `{{value}}` only in a put.
        let variable = |name: &str| match (name, value) {
            ("value", Some(value)) => Ok(self.routes.values.text(value)),
            _ => Ok(key.to_owned()),
        };
        let json = match self.routes.values {
            Values::Json => value,
            Values::String | Values::Base64 => None,
        };

        route
            .fill(&variable, json)
            .map_err(|why| Unavailable(format!("the routes {why}")))
    }

    /// Requests the status of a node.
    ///
    /// The inner error says how an answer breaks the chapter's contract. The outer error means that the request has
    /// failed, or that a user's routes cannot read the answer.
    pub(crate) async fn examine(
        &self,
        node: &NodeId,
    ) -> Result<Result<NodeStatus, ProbeFailure>, RequestError> {
        let Some(route) = &self.routes.status else {
            return Ok(Ok(roles::without_role(node)));
        };
        let request = self.request(route, &Key::new(""), None)?;
        let answer = self.transport.send(node, &request).await?;

        if self.routes.is_chapter {
            Ok(answer.node_status(node, self.chapter_leader(&answer)))
        } else {
            let status = self.read_status(node, &answer)?;
            Ok(Ok(status))
        }
    }

    async fn status(&self, node: &NodeId) -> Result<NodeStatus, RequestError> {
        let status = self.examine(node).await?;
        status.map_err(|failure| UnexpectedResponse(failure.describe(self.transport.lang)))
    }

    async fn read(&self, node: &NodeId, key: &Key, consistency: Consistency) -> ReadResult {
        let mut request = self.request(&self.routes.get, key, None)?;
        if self.routes.is_chapter && consistency != Consistency::Local {
            request.path += "?consistency=linearizable";
        }
        let logged = self.log_request(node, key, || Method::Get);
        let answer = self.send(node, &request).await?;

        let value = self.read_outcome(&answer, key);
        if let Some(logged) = logged {
            logged.complete_read(&answer, key, &value);
        }
        if let Err(Unavailable(why) | UnexpectedResponse(why)) = &value {
            self.note_bad_answer(node, key, &answer, why);
        }
        Ok(value?.map(|value| (compact(&value), None)))
    }

    /// Without a `value`, deletes the key.
    async fn write(&self, node: &NodeId, key: &Key, value: Option<&Value>) -> WriteResult {
        let route = match (value, &self.routes.delete) {
            (Some(_), _) => &self.routes.put,
            (None, Some(delete)) => delete,
            (None, None) => {
                let why = "the routes have no [delete]".to_owned();
                return Ok(WriteOutcome::Rejected(501, why));
            }
        };
        let request = self.request(route, key, value)?;
        let method = || value.cloned().map_or(Method::Delete, Method::Put);
        let logged = self.log_request(node, key, method);
        let answer = self.send(node, &request).await?;

        let outcome = match value {
            Some(_) => self.write_outcome(&answer, key),
            None => self.delete_outcome(&answer, key),
        };
        if let Some(logged) = logged {
            logged.complete_write(&answer, &outcome);
        }
        if let Some(why) = failure_reason(&outcome) {
            self.note_bad_answer(node, key, &answer, why);
        }
        outcome
    }

    /// `Ok(None)` is an absent key.
    fn read_outcome(&self, answer: &Answer, key: &Key) -> Result<Option<Value>, RequestError> {
        if self.routes.is_chapter {
            answer.value()
        } else {
            self.routes.value(answer, key)
        }
    }

    fn write_outcome(&self, answer: &Answer, key: &Key) -> WriteResult {
        if self.routes.is_chapter {
            answer.outcome(self.chapter_leader(answer), self.is_raft)
        } else {
            self.routes.write_outcome(answer, key)
        }
    }

    fn delete_outcome(&self, answer: &Answer, key: &Key) -> WriteResult {
        if self.routes.is_chapter {
            match answer.status {
                StatusCode::NOT_FOUND => Ok(WriteOutcome::NoSuchKey),
                _ => self.write_outcome(answer, key),
            }
        } else {
            self.routes.delete_outcome(answer, key)
        }
    }
}

/// Returns why a write was rejected or has an unknown outcome. The outcome `NotLeader` is no failure of the node.
fn failure_reason(outcome: &WriteResult) -> Option<&str> {
    match outcome {
        Ok(WriteOutcome::Rejected(_, why)) => Some(why.as_str()),
        Err(OutcomeUnknown(why) | Unavailable(why)) => Some(why.as_str()),
        _ => None,
    }
}

impl StoreClient for RoutesClient {
    fn capabilities(&self) -> ClientCapabilities {
        self.routes.capabilities(self.is_raft)
    }

    fn take_bad_answer(&self) -> Option<BadAnswer> {
        self.bad_answer.lock().take()
    }

    fn log_responses(&self, log: &ResponseLog) {
        self.response_log.get_or_init(|| log.clone());
    }

    fn recognizer(&self) -> Option<Arc<dyn Recognizer>> {
        if self.routes.is_chapter {
            return None;
        }
        Some(self.routes.clone())
    }

    fn probe<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Result<NodeStatus, RequestError>> {
        boxed(async move {
            Ok(NodeStatus {
                keys: None,
                ..self.status(node).await?
            })
        })
    }

    fn get<'a>(
        &'a self,
        node: &'a NodeId,
        key: &'a Key,
        consistency: Consistency,
    ) -> BoxFuture<'a, ReadResult> {
        boxed(async move { self.read(node, key, consistency).await })
    }

    fn put<'a>(
        &'a self,
        node: &'a NodeId,
        key: &'a Key,
        value: &'a Value,
        _: &'a WriteOptions,
    ) -> BoxFuture<'a, WriteResult> {
        boxed(async move { self.write(node, key, Some(value)).await })
    }

    fn delete<'a>(
        &'a self,
        node: &'a NodeId,
        key: &'a Key,
        _: &'a WriteOptions,
    ) -> BoxFuture<'a, WriteResult> {
        boxed(async move { self.write(node, key, None).await })
    }

    fn scan<'a>(
        &'a self,
        node: &'a NodeId,
        scan: &'a Scan,
    ) -> BoxFuture<'a, Result<Page, RequestError>> {
        boxed(async move {
            if !self.routes.is_chapter {
                return Err(unsupported("list keys"));
            }
            self.page(node, scan).await
        })
    }

    fn put_all<'a>(
        &'a self,
        node: &'a NodeId,
        entries: &'a [RawEntry],
    ) -> BoxFuture<'a, Result<(), RequestError>> {
        boxed(async move { put_each(self, node, entries, "the API").await })
    }
}
