//! The store client for programs that speak HTTP. [`Routes`] say which requests it sends and what the answers mean.
//!
//! Without a file, they are those of the course chapter, whose contract reads the answers more strictly (`answer`).
//! A user's description may be wrong, so `trial` tries it before any fault.

mod answer;
mod attempts;
mod bad_answer;
mod chapter;
mod description;
mod meaning;
mod no_write;
mod pattern;
mod recognition;
mod request;
mod roles;
#[cfg(test)]
mod tests;
mod transport;
mod trial;

use std::sync::Arc;

use crate::base::event::event_text::Lang;
use crate::base::sync::Mutex;
use crate::base::task::{BoxFuture, boxed};
use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::client::data::{RequestError, WriteOptions, WriteOutcome};
use crate::model::wire::data::{Consistency, NodeStatus};
use crate::model::wire::store::ClientCapabilities;
use crate::stores::bytes::compact;
use crate::stores::{
    BadAnswer, Page, ProbeFailure, RawEntry, ReadResult, Recognizer, Scan, StoreClient,
    WriteResult, put_each, unsupported,
};

use RequestError::{OutcomeUnknown, Unavailable, UnexpectedResponse};
use answer::Answer;
pub(crate) use attempts::TrialError;
pub(crate) use description::{CHAPTER, Routes};
use request::{Request, Route, Values};
use roles::Roles;
pub(crate) use transport::HttpNode;
use transport::Transport;

pub(crate) struct RoutesClient {
    routes: Arc<Routes>,
    transport: Transport,
    roles: Roles,
    /// Whether the nodes follow the contract `raft`.
    is_raft: bool,
    bad_answer: Mutex<Option<BadAnswer>>,
}

impl RoutesClient {
    pub(crate) fn new(
        routes: Arc<Routes>,
        nodes: Vec<HttpNode>,
        is_raft: bool,
    ) -> Result<RoutesClient, String> {
        Ok(RoutesClient {
            transport: Transport::new(nodes, routes.headers.clone())?,
            roles: Roles::default(),
            routes,
            is_raft,
            bad_answer: Mutex::default(),
        })
    }

    /// Describes the answers of the nodes in this language.
    pub(crate) fn speaking(mut self, lang: Lang) -> RoutesClient {
        self.transport.lang = lang;
        self
    }

    async fn send(&self, node: &NodeId, request: &Request) -> Result<Answer, RequestError> {
        match self.routes.is_chapter {
            true => self.transport.send(node, request).await,
            false => self.transport.send_and_follow(node, request).await,
        }
    }

    fn request(
        &self,
        route: &Route,
        key: &Key,
        value: Option<&Value>,
    ) -> Result<Request, RequestError> {
        let values = self.routes.values;
        let text = |name: &str| match value.filter(|_| name == "value") {
            Some(value) => Ok(values.text(value)),
            None if self.routes.is_chapter => Ok("key".to_owned()),
            None => Ok(key.as_str().to_owned()),
        };
        let request = route.fill(&text, value.filter(|_| values == Values::Json));
        let mut request = request.map_err(|why| Unavailable(format!("the routes {why}")))?;
        if self.routes.is_chapter && request.path.starts_with("/key/") {
            request.path = chapter::key_path(key);
        }
        Ok(request)
    }

    /// Returns the status of a node, or else what is wrong with its answer. Fails without an answer.
    pub(crate) async fn examine(
        &self,
        node: &NodeId,
    ) -> Result<Result<NodeStatus, ProbeFailure>, RequestError> {
        let Some(route) = &self.routes.status else {
            return Ok(Ok(roles::without_role(node)));
        };
        let request = self.request(route, &Key::new(""), None)?;
        let answer = self.transport.send(node, &request).await?;
        match self.routes.is_chapter {
            true => Ok(answer.node_status(node, self.chapter_leader(&answer))),
            false => self.read_status(node, &answer).map(Ok),
        }
    }

    async fn status(&self, node: &NodeId) -> Result<NodeStatus, RequestError> {
        let status = self.examine(node).await?;
        status.map_err(|it| UnexpectedResponse(it.describe(self.transport.lang)))
    }

    /// Without a `value`, deletes the key.
    async fn write(
        &self,
        node: &NodeId,
        key: &Key,
        value: Option<&Value>,
    ) -> Result<WriteOutcome, RequestError> {
        let route = match value {
            Some(_) => Some(&self.routes.put),
            None => self.routes.delete.as_ref(),
        };
        let Some(route) = route else {
            return Ok(WriteOutcome::Rejected(
                501,
                "the routes have no [delete]".to_owned(),
            ));
        };
        let request = self.request(route, key, value)?;
        let answer = self.send(node, &request).await?;
        let outcome = if !self.routes.is_chapter {
            self.routes.outcome(&answer, key, value.is_none())
        } else if value.is_none() && answer.status == reqwest::StatusCode::NOT_FOUND {
            Ok(WriteOutcome::NoSuchKey)
        } else {
            answer.outcome(self.chapter_leader(&answer), self.is_raft)
        };
        if let Ok(WriteOutcome::Rejected(_, why)) | Err(OutcomeUnknown(why) | Unavailable(why)) =
            &outcome
        {
            self.note_bad_answer(node, key, &answer, why);
        }
        outcome
    }
}

impl StoreClient for RoutesClient {
    fn capabilities(&self) -> ClientCapabilities {
        self.routes.capabilities(self.is_raft)
    }

    fn take_bad_answer(&self) -> Option<BadAnswer> {
        self.bad_answer.lock().take()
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
        boxed(async move {
            let mut request = self.request(&self.routes.get, key, None)?;
            if self.routes.is_chapter && consistency != Consistency::Local {
                request.path += "?consistency=linearizable";
            }
            let answer = self.send(node, &request).await?;
            let value = match self.routes.is_chapter {
                true => answer.value(),
                false => self.routes.value(&answer, key),
            };
            if let Err(Unavailable(why) | UnexpectedResponse(why)) = &value {
                self.note_bad_answer(node, key, &answer, why);
            }
            Ok(value?.map(|value| (compact(&value), None)))
        })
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
            match self.routes.is_chapter {
                true => self.page(node, scan).await,
                false => Err(unsupported("list keys")),
            }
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
