//! Finds the requests and answers in the bytes between a client and an engine, so that triggers can fire at them.
//! The bytes pass unchanged.
//!
//! ```text
//! client ─▶ request ─▶ before ─▶ link ─▶ node
//!              └──── unanswered ────┐
//! client ◀─ link ◀─ applied or answered ◀─ answer
//! ```
//!
//! `http`, `redis` and `postgres` give requests their names and effects. All other bytes go by `turns`, also the rest of a
//! connection that a parser has given up.

mod http;
mod postgres;
mod redis;
mod turns;

use std::collections::VecDeque;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use tokio::io::{AsyncRead, AsyncReadExt, Chain};
use tokio::net::TcpStream;
use tokio::net::tcp::ReadHalf;
use tokio::time::Instant;
use tokio_util::io::StreamReader;
use tokio_util::sync::CancellationToken;

use super::front::{Route, carry_both_ways};
use super::http::framing::{Frame, Reader, Rest, Stop};
use super::link::Link;
use crate::base::sync::Mutex;
use crate::external::stores::postgres::protocol::Postgres;
use crate::external::stores::redis::catalogue::Login;
use crate::hosts::cluster::requests::{Interruption, RequestWatch, WatchedRequest};
use crate::model::wire::effect::Access;
use crate::model::wire::effect::Answer;
use crate::model::wire::triggers::{ClientRequest, Moment, Protocol};
use turns::Turns;

/// So many pipelined messages share one write.
const MESSAGES_PER_WRITE: usize = 64;

/// Before a trigger fires, an answer may wait for its rest, since the effect may come with that. These are the limits.
const MAX_HELD_TIME: Duration = Duration::from_millis(500);
const MAX_HELD_BYTES: usize = 1 << 20;

/// What the two directions of a connection share.
struct Connection<'a> {
    route: &'a Route,
    number: u64,
    protocol: Protocol,
    state: Mutex<State>,
    client_ended: CancellationToken,
    session: Mutex<postgres::WatchedSession>,
    /// Whether the proxy has declined the client's request for encryption.
    has_declined: bool,
}

#[derive(Default)]
struct State {
    /// The requests that a parser has read, oldest first.
    unanswered: VecDeque<Unanswered>,
    /// Set once no parser can read further requests.
    is_opaque: bool,
    turns: Turns,
    /// When the node began its latest answer in HTTP.
    answered_at: Option<Instant>,
    has_unwatched_bytes: bool,
}

struct Unanswered {
    /// Decides what the answer looks like, and what it means.
    method: String,
    watched: Option<Arc<WatchedRequest>>,
}

/// One direction of a connection.
struct Side<'a> {
    connection: &'a Connection<'a>,
    reader: Reader<Chain<&'a [u8], ReadHalf<'a>>>,
    is_client: bool,
    /// What remains of an HTTP message.
    body: Option<Rest>,
    /// Whether messages to a subscriber come as plain arrays, as in version 2 of Redis's protocol.
    is_subscribed: bool,
    /// After Redis's `MULTI`: what the commands so far can do, and the hash of their values.
    queued: Option<(Access, u64)>,
    /// How the client has logged in to Redis.
    login: Option<Login>,
    is_opaque: bool,
    /// Why no bytes follow those that were read.
    end: Option<Stop>,
}

/// Bytes, and the moment that a request reaches with them.
enum Message {
    Bytes(Frame),
    Request(Frame, Option<Arc<WatchedRequest>>),
    Answer(Frame, Arc<WatchedRequest>, Answer),
    /// One status of PostgreSQL can end several requests.
    Answers(Frame, Vec<(Arc<WatchedRequest>, Answer)>),
}

/// `http` numbers a connection on which the caller has given up reading HTTP, and `read` has the client's bytes that
/// it has not passed on.
pub(super) async fn splice(
    route: &Route,
    http: Option<u64>,
    read: &[u8],
    client: &mut TcpStream,
    node: &mut TcpStream,
    inward: &Link,
) {
    let protocol = match http {
        Some(_) => Protocol::Tcp,
        None => detect(client, node, &route.postgres).await,
    };
    let has_declined =
        protocol == Protocol::Postgres && route.postgres.decline_encryption(client).await;
    let connection = &Connection {
        route,
        number: http.unwrap_or_else(|| route.proxy.net.requests().new_connection()),
        protocol,
        state: Mutex::default(),
        client_ended: CancellationToken::new(),
        session: Mutex::default(),
        has_declined,
    };
    let ((from_client, to_client), (from_node, to_node)) = (client.split(), node.split());
    let requests = pin!(Side::new(connection, read, from_client, true).into_reader());
    let answers = pin!(Side::new(connection, &[], from_node, false).into_reader());
    carry_both_ways(
        inward,
        (requests, to_node.as_ref()),
        (answers, to_client.as_ref()),
    )
    .await;
}

/// Returns `Tcp` for a protocol without a parser, such as one in which the node speaks first.
async fn detect(client: &TcpStream, node: &TcpStream, postgres: &Postgres) -> Protocol {
    let mut start = [0; 8];
    tokio::select! {
        biased;
        _ = client.peek(&mut start) => {}
        // A peek would consume a reset, and the client would then see an orderly end.
        _ = node.readable() => {}
    }
    if postgres.reads(start) {
        return Protocol::Postgres;
    }
    match &start[..4] {
        [b'*', b'0'..=b'9', ..] => Protocol::Redis,
        b"GET " | b"PUT " | b"POST" | b"DELE" | b"HEAD" | b"PATC" | b"OPTI" => Protocol::Http1,
        _ => Protocol::Tcp,
    }
}

impl Connection<'_> {
    fn watch(&self) -> &Arc<RequestWatch> {
        self.route.proxy.net.requests()
    }

    /// Notes a request that a parser has read.
    fn begin(
        &self,
        method: String,
        request: impl FnOnce() -> ClientRequest,
    ) -> Option<Arc<WatchedRequest>> {
        let watched = self.watch().begin(self.number, request);
        self.state.lock().unanswered.push_back(Unanswered {
            method,
            watched: watched.clone(),
        });
        watched
    }

    /// Takes `frame` as a message that the node sends unasked.
    fn message(&self, frame: Frame, request: impl FnOnce() -> ClientRequest) -> Message {
        match self.begin_message(request) {
            Some((watched, answer)) => Message::Answer(frame, watched, answer),
            None => Message::Bytes(frame),
        }
    }

    fn begin_message(
        &self,
        request: impl FnOnce() -> ClientRequest,
    ) -> Option<(Arc<WatchedRequest>, Answer)> {
        let watched = self.watch().begin(self.number, request)?;
        Some((
            watched,
            Answer::answered(format!("left {}", self.route.node)),
        ))
    }

    /// Notes bytes of the node at which no trigger can fire.
    fn note_unwatched(&self, state: &mut State) {
        if !std::mem::replace(&mut state.has_unwatched_bytes, true) {
            self.watch()
                .note_unwatched(|unwatched| unwatched.with_unasked_bytes += 1);
        }
    }

    /// Takes `frame` as the answer to the oldest request. `read` gets its method, and may say that it has no moment.
    fn answer(
        &self,
        frame: Frame,
        read: impl FnOnce(&str, &ClientRequest, &[u8]) -> Option<Answer>,
    ) -> Message {
        let oldest = self.state.lock().unanswered.pop_front();
        let Some(Unanswered {
            method,
            watched: Some(watched),
        }) = oldest
        else {
            return Message::Bytes(frame);
        };
        match read(&method, &watched.request, &frame.bytes) {
            Some(answer) => Message::Answer(frame, watched, answer),
            None => Message::Bytes(frame),
        }
    }
}

impl Drop for Side<'_> {
    fn drop(&mut self) {
        if self.is_client {
            self.connection.client_ended.cancel();
        }
    }
}

impl<'a> Side<'a> {
    fn new(
        connection: &'a Connection<'a>,
        read: &'a [u8],
        stream: ReadHalf<'a>,
        is_client: bool,
    ) -> Side<'a> {
        Side {
            connection,
            reader: Reader::new(read.chain(stream), &connection.route.proxy.memory),
            is_client,
            body: None,
            is_subscribed: false,
            queued: None,
            login: None,
            is_opaque: connection.protocol == Protocol::Tcp,
            end: None,
        }
    }

    fn into_reader(self) -> impl AsyncRead + 'a {
        let frames = stream::unfold(Some(self), |side| async {
            let mut side = side?;
            let frame = side.next().await?;
            let rest = frame.is_ok().then_some(side);
            Some((frame, rest))
        });
        StreamReader::new(frames.ready_chunks(MESSAGES_PER_WRITE).flat_map(join))
    }

    /// Returns the next bytes to pass on; `None` at the end of the stream, and an error for a reset.
    async fn next(&mut self) -> Option<io::Result<Frame>> {
        let reset = || Some(Err(io::ErrorKind::ConnectionReset.into()));
        let passed = match self.read().await {
            Ok(Message::Bytes(frame) | Message::Request(frame, None)) => Ok(frame),
            Ok(Message::Request(frame, Some(watched))) => {
                watched.reach(Moment::Before).await.map(|()| frame)
            }
            Ok(Message::Answer(frame, watched, answer)) => {
                let passed = watched.answer(answer).await;
                if passed.is_ok() && watched.request.is_turn() {
                    self.connection.state.lock().turns.close();
                }
                passed.map(|()| frame)
            }
            Ok(Message::Answers(frame, answers)) => {
                // A fault at the first answer may end this task, and the log needs the outcomes of all.
                answers
                    .iter()
                    .for_each(|(watched, answer)| watched.note_outcome(answer));
                let mut passed = Ok(());
                for (watched, answer) in answers {
                    if passed.is_ok() {
                        passed = watched.answer(answer).await;
                    }
                }
                passed.map(|()| frame)
            }
            Err(Stop::Broken) => return reset(),
            Err(_) => return None,
        };
        match passed {
            Ok(frame) => Some(Ok(frame)),
            Err(Interruption::Reset) => reset(),
            // A stream cannot skip a message, so all later ones are lost, too.
            Err(Interruption::Silence) => {
                while self.is_client && self.reader.fill().await.is_ok() {
                    self.reader.take_all();
                }
                // The client must not learn that the node has closed its side.
                if !self.is_client {
                    self.connection.client_ended.cancelled().await;
                }
                None
            }
        }
    }

    /// Fails only at the end of the stream.
    async fn read(&mut self) -> Result<Message, Stop> {
        if let Some(end) = self.end {
            return Err(end);
        }
        if self.reader.is_empty() {
            self.reader.fill().await?;
        }
        match self.parse().await {
            Err(Stop::Broken) => return Err(Stop::Broken),
            Err(stop) => self.end = (stop == Stop::Closed).then_some(stop),
            message => return message,
        }
        (self.is_opaque, self.body) = (true, None);
        self.connection.state.lock().is_opaque = true;
        if self.is_client {
            return Ok(self.turn());
        }
        if self.connection.state.lock().unanswered.is_empty() {
            return Ok(self.answer_to_turn().await);
        }
        let node = &self.connection.route.node;
        let message = self
            .connection
            .answer(self.reader.take_all(), |_, _, _| Some(Answer::unread(node)));
        // Nothing tells where the later answers begin.
        self.connection.state.lock().unanswered.clear();
        Ok(message)
    }

    async fn parse(&mut self) -> Result<Message, Stop> {
        if let Some(rest) = self.body {
            return self.http_piece(rest).await;
        }
        // The requests from before the change still get their answers.
        let has_given_up = {
            let state = self.connection.state.lock();
            state.is_opaque && (self.is_client || state.unanswered.is_empty())
        };
        match (self.connection.protocol, self.is_client) {
            _ if self.is_opaque || has_given_up => Err(Stop::Opaque),
            (Protocol::Redis, true) => self.command().await,
            (Protocol::Redis, false) => self.reply().await,
            (Protocol::Postgres, true) => self.postgres_request(),
            (Protocol::Postgres, false) => self.postgres_answer().await,
            (_, true) => self.http_request().await,
            (_, false) => self.http_answer().await,
        }
    }
}

/// Joins the frames before an error, which can only be the last item.
fn join(frames: Vec<io::Result<Frame>>) -> impl Stream<Item = io::Result<Bytes>> {
    let (mut bytes, mut error) = (Vec::new(), None);
    for frame in frames {
        match frame {
            Ok(frame) => bytes.extend_from_slice(&frame.bytes),
            Err(found) => error = Some(Err(found)),
        }
    }
    stream::iter([Ok(Bytes::from(bytes))].into_iter().chain(error))
}
