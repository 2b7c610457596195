//! Sends requests to the nodes, often to a very small HTTP server, and tells which node a name or an address means.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use hyper_util::client::legacy::connect::{Connection, HttpInfo};
use reqwest::header::{HeaderMap, LOCATION};
use reqwest::{Client, RequestBuilder, Response};
use tokio::sync::{Semaphore, watch};

use super::answer::Answer;
use super::request::Request;
use crate::base::event::event_text::{Lang, say};
use crate::base::own_connections;
use crate::base::types::NodeId;
use crate::base::value::Value;
use crate::client::data::RequestError;

/// Python's server queues 5 connections, and each further one waits for a second or more.
const CONCURRENT_REQUESTS: usize = 3;
/// A request that waits for a majority must not hold back the others for long.
const QUEUE_TIMEOUT: Duration = Duration::from_millis(100);
const MAX_ANSWER_BYTES: usize = 64 << 20;
const MAX_REDIRECTS: usize = 3;
/// The names by which a program may call this machine.
const LOCAL_HOSTS: [&str; 6] = ["", "127.0.0.1", "localhost", "0.0.0.0", "[::]", "[::1]"];

pub(crate) struct HttpNode {
    pub(crate) id: NodeId,
    /// The name of its service in a Compose file.
    pub(crate) alias: Option<String>,
    /// Its names and addresses in a private network.
    pub(crate) hosts: Vec<String>,
    /// Where this client connects. A revived program may listen elsewhere.
    pub(crate) dial: watch::Receiver<SocketAddr>,
    /// Where the program itself listens.
    pub(crate) private: watch::Receiver<SocketAddr>,
    /// The ports by which other nodes know this one.
    pub(crate) advertised: Vec<u16>,
}

impl HttpNode {
    fn has_port(&self, port: u16) -> bool {
        self.advertised.contains(&port) || self.private.borrow().port() == port
    }

    fn has_name(&self, name: &str) -> bool {
        self.id.as_str() == name
            || self.alias.as_deref() == Some(name)
            || self.hosts.iter().any(|host| host == name)
    }
}

struct Destination {
    node: HttpNode,
    /// Has a permit for each of the [`CONCURRENT_REQUESTS`].
    queue: Semaphore,
}

struct Redirect<'a> {
    node: NodeId,
    /// `None` if the location names only the node.
    path: Option<&'a str>,
}

pub(super) struct Transport {
    http: Client,
    headers: HeaderMap,
    pub(super) lang: Lang,
    nodes: BTreeMap<NodeId, Destination>,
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

        let nodes = nodes.into_iter().map(|node| {
            let queue = Semaphore::new(CONCURRENT_REQUESTS);
            (node.id.clone(), Destination { node, queue })
        });

        Ok(Transport {
            http: http.map_err(|error| error.to_string())?,
            headers,
            lang: Lang::En,
            nodes: nodes.collect(),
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
        let Some(Destination { node, queue }) = self.nodes.get(node) else {
            return Err(RequestError::ConnectionRefused);
        };

        // After the timeout, the request goes without a permit.
        let _permit = tokio::time::timeout(QUEUE_TIMEOUT, queue.acquire()).await;

        let sent = self.prepare(node, request).send().await;
        let mut response = sent.map_err(|error| no_answer(error, self.lang))?;
        let body = self.read_body(&mut response).await?;

        let location = response.headers().get(LOCATION);
        let location = location.and_then(|header| header.to_str().ok());
        let mut answer = Answer::new(response.status(), location.map(str::to_owned), &body);
        answer.lang = self.lang;
        Ok(answer)
    }

    fn prepare(&self, node: &HttpNode, request: &Request) -> RequestBuilder {
        let url = format!("http://{}{}", *node.dial.borrow(), request.path);
        let mut builder = self
            .http
            .request(request.method.clone(), url)
            .header("connection", "close");

        if let Some(body) = &request.body {
            builder = builder
                .header("content-type", body.media_type)
                .body(body.text.clone());
        }
        builder.headers(self.headers.clone())
    }

    async fn read_body(&self, response: &mut Response) -> Result<Vec<u8>, RequestError> {
        let mut body = Vec::new();

        loop {
            match response.chunk().await {
                Ok(Some(chunk)) => body.extend(chunk),
                Ok(None) => return Ok(body),
                // A server that refuses a write without reading it resets the connection after its answer.
                Err(_) if is_whole_json(&body) => return Ok(body),
                Err(error) => return Err(no_answer(error, self.lang)),
            }

            if body.len() > MAX_ANSWER_BYTES {
                return Err(RequestError::UnexpectedResponse(format!(
                    "its answer is longer than {MAX_ANSWER_BYTES} bytes"
                )));
            }
        }
    }

    /// Follows redirects to other nodes, at their ports for clients. Returns any other redirect as the answer.
    pub(super) async fn send_and_follow(
        &self,
        node: &NodeId,
        request: &Request,
    ) -> Result<Answer, RequestError> {
        let mut answer = self.send(node, request).await?;
        let mut asked = node.clone();

        for _ in 0..MAX_REDIRECTS {
            let Redirect { node: next, path } = match self.redirect(&answer) {
                Some(redirect) if redirect.node != asked => redirect,
                _ => break,
            };
            let redirected = Request {
                path: path.unwrap_or(&request.path).to_owned(),
                ..request.clone()
            };

            answer = match self.send(&next, &redirected).await {
                // The caller would take this error for one of `node`.
                Err(RequestError::ConnectionRefused) => {
                    let why = format!("it redirected to {next}, whose port refuses connections");
                    return Err(RequestError::Unavailable(why));
                }
                result => result?,
            };
            asked = next;
        }
        Ok(answer)
    }

    /// A 303 may follow an effect, so it does not count.
    fn redirect<'a>(&self, answer: &'a Answer) -> Option<Redirect<'a>> {
        if !matches!(answer.status.as_u16(), 301 | 302 | 307 | 308) {
            return None;
        }

        let location = answer.location.as_deref()?;
        let rest = location.strip_prefix("http://").unwrap_or(location);
        let (address, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));

        Some(Redirect {
            node: self.named(address)?,
            path: if path.len() > 1 { Some(path) } else { None },
        })
    }

    /// Returns the node with this id, service or address, such as `node-1`, `db1:8080` or `http://localhost:7001/`.
    pub(super) fn named(&self, name: &str) -> Option<NodeId> {
        let address = name.trim_end_matches('/').rsplit("://").next()?;
        let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));

        // On this machine only the port tells the nodes apart. In a private network only the host does.
        let mut nodes = self.nodes.values().map(|destination| &destination.node);
        let node = match port.parse() {
            Ok(port) if LOCAL_HOSTS.contains(&host) => nodes.find(|node| node.has_port(port)),
            _ => nodes.find(|node| node.has_name(address) || node.has_name(host)),
        };
        node.map(|node| node.id.clone())
    }
}

/// Registers a connection as ours. One to a private port would otherwise be reported as a client that bypasses the
/// proxy.
fn note_connection<C: Connection>(connection: C) -> C {
    let mut extras = http::Extensions::new();
    connection.connected().get_extras(&mut extras);
    if let Some(ends) = extras.get::<HttpInfo>() {
        own_connections::note(ends.local_addr().port(), ends.remote_addr().port());
    }
    connection
}

/// A bare number may have lost its last digits.
fn is_whole_json(body: &[u8]) -> bool {
    Value::parse(body).is_ok() && !body.last().is_some_and(u8::is_ascii_digit)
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
