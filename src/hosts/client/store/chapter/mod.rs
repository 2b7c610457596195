//! The store client for programs that serve only the course chapter's API, often from a very small HTTP server.

mod answer;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use hyper_util::client::legacy::connect::{Connection, HttpInfo};
use reqwest::{Client, Method, StatusCode};
use tokio::sync::{Semaphore, watch};

use crate::base::own_connections;
use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::hosts::client::data::{RequestError, WriteOptions, WriteOutcome, encode_key};
use crate::hosts::client::store::bytes::{compact, from_stored, to_stored};
use crate::hosts::client::store::{Page, RawEntry, Scan, StoreClient};
use crate::model::wire::data::{Consistency, NodeStatus};
use crate::model::wire::key::decode;
use crate::model::wire::store::ClientCapabilities;

use answer::Answer;

/// Python's server queues 5 connections, and each further one waits for a second or more.
const CONCURRENT_REQUESTS: usize = 3;
/// A request that waits for a majority must not hold back the others for long.
const QUEUE_TIMEOUT: Duration = Duration::from_millis(100);
/// The longest answer, in bytes.
const MAX_ANSWER: usize = 64 << 20;
/// A page of a scan ends after this many values or bytes.
const PAGE: (usize, usize) = (500, 4 << 20);

pub(crate) struct ChapterNode {
    pub(crate) id: NodeId,
    /// A revived program may listen elsewhere.
    pub(crate) dial: watch::Receiver<SocketAddr>,
    /// The ports by which other nodes know this one.
    pub(crate) advertised: Vec<u16>,
}

struct ChapterClient {
    http: Client,
    nodes: BTreeMap<NodeId, (ChapterNode, Semaphore)>,
    is_raft: bool,
}

pub(crate) fn capabilities(is_raft: bool) -> ClientCapabilities {
    let mut reads = vec![Consistency::Local];
    reads.extend(is_raft.then_some(Consistency::Linearizable));
    ClientCapabilities {
        reads,
        leaders: true,
        terms: true,
        scan: true,
        ..ClientCapabilities::default()
    }
}

pub(crate) fn connect(
    nodes: Vec<ChapterNode>,
    is_raft: bool,
) -> Result<Arc<dyn StoreClient>, String> {
    let http = Client::builder()
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        // An idle connection would occupy a server that has one thread.
        .pool_max_idle_per_host(0)
        .http1_title_case_headers()
        .connector_layer(tower::util::MapResponseLayer::new(note_connection))
        .build();
    let nodes = nodes
        .into_iter()
        .map(|node| (node.id.clone(), (node, Semaphore::new(CONCURRENT_REQUESTS))));
    Ok(Arc::new(ChapterClient {
        http: http.map_err(|error| error.to_string())?,
        nodes: nodes.collect(),
        is_raft,
    }))
}

/// Keeps a connection to a private port from counting as a bypass.
fn note_connection<C: Connection>(connection: C) -> C {
    let mut extras = http::Extensions::new();
    connection.connected().get_extras(&mut extras);
    if let Some(ends) = extras.get::<HttpInfo>() {
        own_connections::note(ends.local_addr().port(), ends.remote_addr().port());
    }
    connection
}

impl ChapterClient {
    async fn send(
        &self,
        node: &NodeId,
        method: Method,
        path: &str,
        value: Option<&Value>,
    ) -> Result<Answer, RequestError> {
        let (node, queue) = self
            .nodes
            .get(node)
            .ok_or(RequestError::ConnectionRefused)?;
        let _turn = tokio::time::timeout(QUEUE_TIMEOUT, queue.acquire()).await;
        let url = format!("http://{}{path}", *node.dial.borrow());
        let mut request = self.http.request(method, url).header("connection", "close");
        if let Some(value) = value {
            request = request
                .header("content-type", "application/json")
                .body(value.as_str().to_owned());
        }
        let mut response = request.send().await.map_err(no_answer)?;
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.transpose() {
            match chunk {
                Ok(chunk) => body.extend(chunk),
                // A server that refuses a write without reading it resets the connection after its answer.
                Err(_) if Value::parse(&body).is_ok() => break,
                Err(error) => return Err(no_answer(error)),
            }
            if body.len() > MAX_ANSWER {
                return Err(RequestError::UnexpectedResponse(format!(
                    "its answer is longer than {MAX_ANSWER} bytes"
                )));
            }
        }
        Ok(Answer::new(response.status(), &body))
    }

    async fn status(&self, node: &NodeId) -> Result<NodeStatus, RequestError> {
        let answer = self.send(node, Method::GET, "/status", None).await?;
        answer.node_status(node, self.leader(&answer))
    }

    /// Returns the leader that `answer` names by its id or by an address.
    fn leader(&self, answer: &Answer) -> Option<NodeId> {
        let name = answer.leader()?;
        let port = name
            .trim_end_matches('/')
            .rsplit_once(':')
            .and_then(|(_, port)| port.parse().ok());
        let mut nodes = self.nodes.values().map(|(node, _)| node);
        let at_port = port.and_then(|port: u16| {
            nodes.find(|node| node.advertised.contains(&port) || node.dial.borrow().port() == port)
        });
        at_port
            .map(|node| node.id.clone())
            .or_else(|| name.parse().ok())
    }

    /// A program that does not decode paths lists `a b` as `a%20b`, and repeats that spelling when asked for it.
    async fn written_as(&self, node: &NodeId, listed: Key) -> Result<Key, RequestError> {
        let path = format!("/key/{}", listed.as_str());
        let Some(decoded) = decode(&path).ok().filter(|key| *key != listed) else {
            return Ok(listed);
        };
        let answer = self.send(node, Method::GET, &path, None).await?;
        let is_raw =
            answer.status == StatusCode::OK && answer.field("key") != Some(decoded.clone());
        Ok(if is_raw { decoded } else { listed })
    }

    async fn keys(&self, node: &NodeId, scan: &Scan) -> Result<Vec<Key>, RequestError> {
        let unlisted = || RequestError::Unavailable("its status has no list `keys`".to_owned());
        let mut keys = Vec::new();
        for listed in self.status(node).await?.keys.ok_or_else(unlisted)? {
            keys.push(self.written_as(node, listed).await?);
        }
        keys.retain(|key| {
            key.as_str().as_bytes().starts_with(&scan.prefix)
                && Some(key.as_str()) > scan.cursor.as_deref()
        });
        keys.sort();
        Ok(keys)
    }
}

#[async_trait]
impl StoreClient for ChapterClient {
    fn capabilities(&self) -> ClientCapabilities {
        capabilities(self.is_raft)
    }

    async fn probe(&self, node: &NodeId) -> Result<NodeStatus, RequestError> {
        Ok(NodeStatus {
            keys: None,
            ..self.status(node).await?
        })
    }

    async fn get(
        &self,
        node: &NodeId,
        key: &Key,
        consistency: Consistency,
    ) -> Result<Option<(Value, Option<String>)>, RequestError> {
        let mut path = key_path(key);
        if consistency != Consistency::Local {
            path += "?consistency=linearizable";
        }
        let answer = self.send(node, Method::GET, &path, None).await?;
        Ok(answer.value()?.map(|value| (compact(&value), None)))
    }

    async fn put(
        &self,
        node: &NodeId,
        key: &Key,
        value: &Value,
        _: &WriteOptions,
    ) -> Result<WriteOutcome, RequestError> {
        let answer = self
            .send(node, Method::PUT, &key_path(key), Some(value))
            .await?;
        answer.outcome(self.leader(&answer), self.is_raft)
    }

    async fn delete(
        &self,
        node: &NodeId,
        key: &Key,
        _: &WriteOptions,
    ) -> Result<WriteOutcome, RequestError> {
        let answer = self
            .send(node, Method::DELETE, &key_path(key), None)
            .await?;
        if answer.status == StatusCode::NOT_FOUND {
            return Ok(WriteOutcome::NoSuchKey);
        }
        answer.outcome(self.leader(&answer), self.is_raft)
    }

    async fn scan(&self, node: &NodeId, scan: &Scan) -> Result<Page, RequestError> {
        let (mut page, mut bytes) = (Page::default(), 0);
        for key in self.keys(node, scan).await? {
            let value = if scan.keys_only {
                Vec::new()
            } else if let Some((value, _)) = self.get(node, &key, Consistency::Local).await? {
                to_stored(&value)
            } else {
                continue;
            };
            bytes += value.len();
            page.entries.push(RawEntry {
                key: key.as_str().into(),
                value,
            });
            if !scan.keys_only && (page.entries.len() == PAGE.0 || bytes > PAGE.1) {
                page.next = Some(key.as_str().to_owned());
                break;
            }
        }
        Ok(page)
    }

    async fn put_all(&self, node: &NodeId, entries: &[RawEntry]) -> Result<(), RequestError> {
        for entry in entries {
            let failed = |why: &str| {
                RequestError::OutcomeUnknown(format!(
                    "cannot write \"{}\": {why}",
                    entry.key.escape_ascii()
                ))
            };
            let (Ok(key), Some(value)) = (str::from_utf8(&entry.key), from_stored(&entry.value))
            else {
                return Err(failed("the chapter's API takes only UTF-8"));
            };
            match self
                .put(node, &Key::new(key), &value, &WriteOptions::default())
                .await?
            {
                WriteOutcome::Applied { .. } => {}
                WriteOutcome::Rejected(_, why) => return Err(failed(&why)),
                _ => return Err(failed("the node does not lead")),
            }
        }
        Ok(())
    }
}

fn no_answer(error: reqwest::Error) -> RequestError {
    if error.is_connect() {
        return RequestError::ConnectionRefused;
    }
    let mut causes =
        std::iter::successors(std::error::Error::source(&error), |cause| cause.source());
    if causes.any(|cause| cause.downcast_ref().is_some_and(hyper::Error::is_parse)) {
        return RequestError::UnexpectedResponse("its answer is not HTTP".to_owned());
    }
    RequestError::OutcomeUnknown("the connection ended before a whole answer came".to_owned())
}

/// Encodes only what `curl` users must encode too, because the chapter's programs do not decode.
fn key_path(key: &Key) -> String {
    let mut path = encode_key(key);
    let has_dot_segment = key
        .as_str()
        .split('/')
        .any(|segment| matches!(segment, "." | ".."));
    for plain in "/.:@,=+!$&'()*"
        .chars()
        .filter(|plain| *plain != '/' || !has_dot_segment)
    {
        path = path.replace(&format!("%{:02X}", plain as u8), &plain.to_string());
    }
    format!("/key/{path}")
}
