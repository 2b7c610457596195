//! Sends requests to the nodes, often to a very small HTTP server, and tells which node a name or an address means.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use hyper_util::client::legacy::connect::{Connection, HttpInfo};
use reqwest::Client;
use reqwest::header::{HeaderMap, LOCATION};
use tokio::sync::{Semaphore, watch};

use super::answer::Answer;
use super::request::Request;
use crate::base::event::event_text::{Lang, say};
use crate::base::order::CollectMap;
use crate::base::own_connections;
use crate::base::types::NodeId;
use crate::base::value::Value;
use crate::client::data::RequestError;

/// Python's server queues 5 connections, and each further one waits for a second or more.
const CONCURRENT_REQUESTS: usize = 3;
/// A request that waits for a majority must not hold back the others for long.
const QUEUE_TIMEOUT: Duration = Duration::from_millis(100);
/// The longest answer, in bytes.
const MAX_ANSWER: usize = 64 << 20;
const MAX_REDIRECTS: usize = 3;

pub(crate) struct HttpNode {
    pub(crate) id: NodeId,
    /// The name of its service in a Compose file.
    pub(crate) alias: Option<String>,
    /// Its names and addresses in a private network.
    pub(crate) hosts: Vec<String>,
    /// A revived program may listen elsewhere.
    pub(crate) dial: watch::Receiver<SocketAddr>,
    pub(crate) private: watch::Receiver<SocketAddr>,
    /// The ports by which other nodes know this one.
    pub(crate) advertised: Vec<u16>,
}

pub(super) struct Transport {
    http: Client,
    headers: HeaderMap,
    pub(super) lang: Lang,
    nodes: BTreeMap<NodeId, (HttpNode, Semaphore)>,
}

impl Transport {
    pub(super) fn new(nodes: Vec<HttpNode>, headers: HeaderMap) -> Result<Transport, String> {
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
        Ok(Transport {
            http: http.map_err(|error| error.to_string())?,
            headers,
            lang: Lang::En,
            nodes: nodes.collect_map(),
        })
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = &NodeId> + Clone {
        self.nodes.keys()
    }

    pub(super) async fn send(
        &self,
        node: &NodeId,
        request: &Request,
    ) -> Result<Answer, RequestError> {
        let (node, queue) = self
            .nodes
            .get(node)
            .ok_or(RequestError::ConnectionRefused)?;
        let _turn = tokio::time::timeout(QUEUE_TIMEOUT, queue.acquire()).await;
        let url = format!("http://{}{}", *node.dial.borrow(), request.path);
        let mut sent = self
            .http
            .request(request.method.clone(), url)
            .header("connection", "close");
        if let Some((kind, body)) = &request.body {
            sent = sent.header("content-type", *kind).body(body.clone());
        }
        let sent = sent.headers(self.headers.clone());
        let no_answer = |error| no_answer(error, self.lang);
        let mut response = sent.send().await.map_err(no_answer)?;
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
        let location = response.headers().get(LOCATION);
        let location = location.and_then(|it| it.to_str().ok()).map(str::to_owned);
        let mut answer = Answer::new(response.status(), location, &body);
        answer.lang = self.lang;
        Ok(answer)
    }

    /// Follows redirects to other nodes, at their ports for clients. Returns any other redirect as the answer.
    pub(super) async fn send_and_follow(
        &self,
        node: &NodeId,
        request: &Request,
    ) -> Result<Answer, RequestError> {
        let (mut node, mut answer) = (node.clone(), self.send(node, request).await?);
        for _ in 0..MAX_REDIRECTS {
            let Some((next, path)) = self.redirect(&answer).filter(|(next, _)| *next != node)
            else {
                break;
            };
            let path = path.unwrap_or(&request.path).to_owned();
            let request = Request {
                path,
                ..request.clone()
            };
            answer = self
                .send(&next, &request)
                .await
                .map_err(|error| match error {
                    RequestError::ConnectionRefused => RequestError::Unavailable(format!(
                        "it redirected to {next}, whose port refuses connections"
                    )),
                    error => error,
                })?;
            node = next;
        }
        Ok(answer)
    }

    /// Returns the node and the path of a redirect. A 303 may follow an effect, so it does not count.
    fn redirect<'a>(&self, answer: &'a Answer) -> Option<(NodeId, Option<&'a str>)> {
        let is_redirect = matches!(answer.status.as_u16(), 301 | 302 | 307 | 308);
        let location = answer.location.as_deref().filter(|_| is_redirect)?;
        let rest = location.strip_prefix("http://").unwrap_or(location);
        let (address, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        Some((
            self.named(address)?,
            Some(path).filter(|path| path.len() > 1),
        ))
    }

    /// Returns the node with this id, service or address.
    pub(super) fn named(&self, name: &str) -> Option<NodeId> {
        let name = name.trim_end_matches('/').rsplit("://").next()?;
        let (host, port) = name.rsplit_once(':').unwrap_or((name, ""));
        let is_local = ["", "127.0.0.1", "localhost", "0.0.0.0", "[::]", "[::1]"].contains(&host);
        let is_meant = |node: &&HttpNode| match port.parse() {
            Ok(port) if is_local => {
                node.advertised.contains(&port) || node.private.borrow().port() == port
            }
            _ => [name, host].iter().any(|it| {
                node.id.as_str() == *it
                    || node.alias.as_deref() == Some(it)
                    || node.hosts.iter().any(|own| own == it)
            }),
        };
        let mut nodes = self.nodes.values().map(|(node, _)| node);
        nodes.find(is_meant).map(|node| node.id.clone())
    }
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

fn no_answer(error: reqwest::Error, lang: Lang) -> RequestError {
    if error.is_connect() {
        return RequestError::ConnectionRefused;
    }
    let mut causes =
        std::iter::successors(std::error::Error::source(&error), |cause| cause.source());
    if causes.any(|cause| cause.downcast_ref().is_some_and(hyper::Error::is_parse)) {
        return RequestError::UnexpectedResponse(say!(
            lang,
            "its answer is not HTTP",
            "sa réponse n'est pas du HTTP"
        ));
    }
    RequestError::OutcomeUnknown(say!(
        lang,
        "the connection ended before a whole answer came",
        "la connexion s'est fermée avant la fin de la réponse"
    ))
}
