//! Finds where HTTP/1 messages end (RFC 9112, section 6.3). Their bytes stay as the sender wrote them.

use std::sync::Arc;
use std::time::Duration;

use httparse::{EMPTY_HEADER, Header, ParserConfig, Status};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::operation::{self, Operation};
use crate::base::types::NodeId;
use crate::hosts::cluster::net::Network;
use crate::model::recording::http_messages::BodyExcerpt;
use crate::model::wire::data::OBSERVER_HEADER;
use crate::model::wire::triggers::{ClientRequest, Likeness};

pub(in crate::external::proxy) const MAX_MESSAGE_BYTES: usize = 16 << 20;
const MAX_HEAD_BYTES: usize = 64 << 10;
const MAX_HEADERS: usize = 128;
const READ_BYTES: usize = 4 << 10;
/// `take` copies what follows a message, which would take quadratic time after one large read of many small ones.
const MAX_READ_BYTES: u64 = 16 << 10;
/// How long a first line may stay incomplete. A word of another protocol can look like the beginning of a method.
const FIRST_LINE_TIMEOUT: Duration = Duration::from_secs(1);

/// A short message of another protocol, such as `PING`, must not wait for the rest of a line.
fn may_be_request(bytes: &[u8]) -> bool {
    let starts = [
        "DELETE /", "GET /", "HEAD /", "OPTIONS ", "PATCH /", "POST /", "PUT /",
    ];
    let bytes = bytes.trim_ascii_start();
    bytes.contains(&b'\n')
        || starts
            .iter()
            .any(|start| start.bytes().zip(bytes).all(|(a, b)| a == *b))
}

/// Why the bytes are no whole message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::external::proxy) enum Stop {
    Closed,
    /// The connection was reset, or the proxy has no memory left for it.
    Broken,
    /// They belong to another protocol, or to a message that is too large or too slow.
    Opaque,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::external::proxy) enum Framing {
    Length(usize),
    Chunked,
    UntilClose,
}

/// What comes next in a body that passes in pieces.
#[derive(Clone, Copy)]
pub(in crate::external::proxy) enum Rest {
    Bytes(u64),
    ChunkSize,
    Chunk(u64),
    ChunkEnd,
    Trailer,
}

impl Framing {
    /// Returns `None` for an empty body.
    pub(in crate::external::proxy) fn rest(self) -> Option<Rest> {
        match self {
            Framing::Length(0) => None,
            Framing::Length(length) => Some(Rest::Bytes(length as u64)),
            Framing::Chunked => Some(Rest::ChunkSize),
            Framing::UntilClose => Some(Rest::Bytes(u64::MAX)),
        }
    }
}

pub(in crate::external::proxy) struct RequestHead {
    pub(in crate::external::proxy) method: String,
    /// The path with its query.
    pub(in crate::external::proxy) target: String,
    pub(in crate::external::proxy) framing: Framing,
    pub(in crate::external::proxy) keeps_alive: bool,
    pub(in crate::external::proxy) expects_continue: bool,
    pub(in crate::external::proxy) is_observer: bool,
    idempotency_key: Option<u64>,
    operation: Option<Operation>,
}

pub(in crate::external::proxy) struct ResponseHead {
    pub(in crate::external::proxy) status: u16,
    /// `None`: another protocol follows.
    pub(in crate::external::proxy) framing: Option<Framing>,
    pub(in crate::external::proxy) keeps_alive: bool,
}

/// The length and the meaning of a part of a message; `None` if more bytes are needed.
pub(in crate::external::proxy) type Parsed<T> = Result<Option<(usize, T)>, Stop>;

impl RequestHead {
    pub(in crate::external::proxy) fn path(&self) -> &str {
        self.target.split('?').next().unwrap_or_default()
    }

    /// `message` has this head, and as much of the body as was read.
    pub(in crate::external::proxy) fn describe(
        &self,
        node: &NodeId,
        net: &Network,
        message: &[u8],
    ) -> ClientRequest {
        let head = message.windows(4).position(|bytes| bytes == b"\r\n\r\n");
        let body = head.map_or(&[][..], |end| &message[end + 4..]);
        let mut request = ClientRequest::http(node, &self.method, &net.mask(self.path()));
        request.likeness = Likeness {
            shape: 0,
            values: Likeness::hash((&self.target, body)),
            idempotency_key: self.idempotency_key,
        };
        let in_body = || (self.method == "POST").then(|| Operation::in_body(body))?;
        let found = self.operation.clone().or_else(in_body);
        if let Some(operation) = found.or_else(|| Operation::in_query(&self.target)) {
            request.access = operation.access.unwrap_or(request.access);
            request.operation = Some(net.mask(&operation.name));
        }
        net.requests().recognize(&mut request, &self.target, body);
        request
    }

    fn parse(bytes: &[u8]) -> Parsed<RequestHead> {
        let mut headers = [EMPTY_HEADER; MAX_HEADERS];
        let mut request = httparse::Request::new(&mut headers);
        let Status::Complete(length) = request.parse(bytes).or(Err(Stop::Opaque))? else {
            return Ok(None);
        };
        let headers = &*request.headers;
        let framing = match framing(headers)? {
            Some(Framing::UntilClose) => return Err(Stop::Opaque),
            framing => framing.unwrap_or(Framing::Length(0)),
        };
        let head = RequestHead {
            method: request.method.unwrap_or_default().to_owned(),
            target: origin_form(request.path.unwrap_or_default()).to_owned(),
            framing,
            keeps_alive: keeps_alive(request.version, headers),
            expects_continue: request.version == Some(1) && has(headers, "expect", "100-continue"),
            is_observer: values(headers, OBSERVER_HEADER).next().is_some(),
            idempotency_key: values(headers, "idempotency-key")
                .next()
                .map(Likeness::hash),
            operation: operation::HEADERS
                .iter()
                .find_map(|name| Operation::in_header(name, values(headers, name).next()?)),
        };
        Ok(Some((length, head)))
    }
}

impl ResponseHead {
    pub(in crate::external::proxy) fn parse(bytes: &[u8], method: &str) -> Parsed<ResponseHead> {
        let mut headers = [EMPTY_HEADER; MAX_HEADERS];
        let mut response = httparse::Response::new(&mut headers);
        let parsed = ParserConfig::default()
            .ignore_invalid_headers_in_responses(true)
            .parse_response(&mut response, bytes);
        let Status::Complete(length) = parsed.or(Err(Stop::Opaque))? else {
            return Ok(None);
        };
        let status = response.code.unwrap_or_default();
        let framing = match (method, status) {
            (_, 101) | ("CONNECT", 200..300) => None,
            ("HEAD", _) | (_, 100..200 | 204 | 304) => Some(Framing::Length(0)),
            _ => Some(framing(response.headers)?.unwrap_or(Framing::UntilClose)),
        };
        let keeps_alive = keeps_alive(response.version, response.headers);
        Ok(Some((
            length,
            ResponseHead {
                status,
                framing,
                keeps_alive,
            },
        )))
    }
}

fn origin_form(target: &str) -> &str {
    match target.strip_prefix("http://") {
        Some(rest) => rest.find('/').map_or("/", |start| &rest[start..]),
        None => target,
    }
}

fn values<'a>(headers: &'a [Header], name: &'a str) -> impl Iterator<Item = &'a [u8]> {
    headers
        .iter()
        .filter(move |header| header.name.eq_ignore_ascii_case(name))
        .flat_map(|header| header.value.split(|byte| *byte == b','))
        .map(<[u8]>::trim_ascii)
}

fn has(headers: &[Header], name: &str, token: &str) -> bool {
    values(headers, name).any(|value| value.eq_ignore_ascii_case(token.as_bytes()))
}

fn keeps_alive(minor_version: Option<u8>, headers: &[Header]) -> bool {
    !has(headers, "connection", "close")
        && (minor_version == Some(1) || has(headers, "connection", "keep-alive"))
}

fn framing(headers: &[Header]) -> Result<Option<Framing>, Stop> {
    match values(headers, "transfer-encoding").last() {
        Some(coding) if coding.eq_ignore_ascii_case(b"chunked") => {
            return Ok(Some(Framing::Chunked));
        }
        Some(_) => return Ok(Some(Framing::UntilClose)),
        None => {}
    }
    let mut lengths =
        values(headers, "content-length").map(|text| str::from_utf8(text).ok()?.parse().ok());
    match lengths.next() {
        None => Ok(None),
        Some(Some(length)) if lengths.all(|other| other == Some(length)) => {
            Ok(Some(Framing::Length(length)))
        }
        Some(_) => Err(Stop::Opaque),
    }
}

fn parse_chunk_size(bytes: &[u8]) -> Parsed<u64> {
    match httparse::parse_chunk_size(bytes).or(Err(Stop::Opaque))? {
        Status::Complete(found) => Ok(Some(found)),
        Status::Partial => Ok(None),
    }
}

/// Tells whether the next line is empty.
fn parse_line(bytes: &[u8]) -> Parsed<bool> {
    let end = bytes.iter().position(|byte| *byte == b'\n');
    Ok(end.map(|end| (end + 1, matches!(&bytes[..end], b"" | b"\r"))))
}

/// Bytes that count against the memory of the proxy.
pub(in crate::external::proxy) struct Frame {
    pub(in crate::external::proxy) bytes: Vec<u8>,
    pub(in crate::external::proxy) body: BodyExcerpt,
    _memory: Option<OwnedSemaphorePermit>,
}

/// Buffers a stream until a message is whole. A cancelled call loses no bytes.
pub(in crate::external::proxy) struct Reader<S> {
    stream: S,
    bytes: Vec<u8>,
    /// How many of `bytes` are known to belong to the present message.
    parsed: usize,
    body: BodyExcerpt,
    /// One permit for each of `bytes`.
    memory: OwnedSemaphorePermit,
}

impl<S: AsyncRead + Unpin> Reader<S> {
    pub(in crate::external::proxy) fn new(stream: S, memory: &Arc<Semaphore>) -> Reader<S> {
        Reader {
            stream,
            bytes: Vec::new(),
            parsed: 0,
            body: BodyExcerpt::default(),
            memory: memory
                .clone()
                .try_acquire_many_owned(0)
                .expect("the semaphore is never closed"),
        }
    }

    pub(in crate::external::proxy) fn stream(&mut self) -> &mut S {
        &mut self.stream
    }

    pub(in crate::external::proxy) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Returns the bytes that were read and not yet taken.
    pub(in crate::external::proxy) fn buffered(&self) -> &[u8] {
        &self.bytes
    }

    /// Removes the message that was read.
    pub(in crate::external::proxy) fn take(&mut self) -> Frame {
        let length = std::mem::take(&mut self.parsed);
        let rest = self.bytes.split_off(length);
        Frame {
            bytes: std::mem::replace(&mut self.bytes, rest),
            body: std::mem::take(&mut self.body),
            _memory: self.memory.split(length),
        }
    }

    pub(in crate::external::proxy) fn take_all(&mut self) -> Frame {
        self.take_first(self.bytes.len())
    }

    pub(in crate::external::proxy) fn take_first(&mut self, length: usize) -> Frame {
        self.parsed = length;
        self.take()
    }

    /// No limit counts discarded bytes. So this yields, or endless ones would block the other connections of the task.
    async fn discard(&mut self, length: usize) {
        self.take_first(length);
        tokio::task::yield_now().await;
    }

    /// Returns when the other side sends no more. Behind many pipelined requests, the end stays unseen.
    pub(in crate::external::proxy) async fn closed(&mut self) {
        while self.bytes.len() < MAX_HEAD_BYTES {
            if self.fill().await.is_err() {
                return;
            }
        }
        std::future::pending().await
    }

    /// Some clients send an empty line after a body.
    pub(in crate::external::proxy) async fn skip_empty_lines(&mut self) {
        while self.bytes.iter().all(|byte| b"\r\n".contains(byte)) {
            if !self.is_empty() {
                self.discard(self.bytes.len()).await;
            }

            if self.fill().await.is_err() {
                return;
            }
        }
    }

    pub(in crate::external::proxy) async fn request_head(&mut self) -> Result<RequestHead, Stop> {
        loop {
            if self.is_empty() {
                self.fill().await?;
            }
            let patience = if may_be_request(&self.bytes) {
                FIRST_LINE_TIMEOUT
            } else {
                Duration::ZERO
            };
            match timeout(patience, self.parse(RequestHead::parse)).await {
                Ok(head) => return head,
                Err(_) if self.bytes.trim_ascii_start().contains(&b'\n') => {}
                Err(_) => return Err(Stop::Opaque),
            }
        }
    }

    /// Returns the head of the final response. Interim responses travel with it, except for `100 Continue`, which
    /// the proxy has sent itself.
    pub(in crate::external::proxy) async fn response_head(
        &mut self,
        method: &str,
    ) -> Result<ResponseHead, Stop> {
        let mut has_continued = false;
        loop {
            let head = self
                .parse(|bytes| ResponseHead::parse(bytes, method))
                .await?;
            match head.status {
                100 if has_continued => self.discard(self.parsed).await,
                // One is usual, and to yield for it would reverse a burst of responses.
                100 => {
                    self.take();
                    has_continued = true;
                }
                102..200 => {}
                _ => return Ok(head),
            }
        }
    }

    pub(in crate::external::proxy) async fn body(&mut self, framing: Framing) -> Result<(), Stop> {
        match framing {
            Framing::Length(length) => self.content(length).await,
            Framing::Chunked => self.chunks().await,
            Framing::UntilClose => loop {
                self.content(self.bytes.len() - self.parsed).await?;
                self.fill().await?;
            },
        }
    }

    async fn chunks(&mut self) -> Result<(), Stop> {
        while let size @ 1.. = self.parse(parse_chunk_size).await? {
            self.content(size.try_into().or(Err(Stop::Opaque))?).await?;
            if !self.parse(parse_line).await? {
                return Err(Stop::Opaque);
            }
        }
        // Trailer fields end with an empty line.
        while !self.parse(parse_line).await? {}
        Ok(())
    }

    /// Reads the next piece of a body that passes as it arrives. Returns what remains of the body.
    pub(in crate::external::proxy) async fn piece(
        &mut self,
        rest: Rest,
    ) -> Result<Option<Rest>, Stop> {
        let mut skip = |length: u64| {
            let skipped = length.min(self.bytes.len() as u64);
            self.parsed = skipped as usize;
            length - skipped
        };
        Ok(match rest {
            Rest::Bytes(length) => Some(skip(length)).filter(|left| *left > 0).map(Rest::Bytes),
            Rest::Chunk(length) => Some(match skip(length) {
                0 => Rest::ChunkEnd,
                left => Rest::Chunk(left),
            }),
            Rest::ChunkSize => Some(match self.parse(parse_chunk_size).await? {
                0 => Rest::Trailer,
                size => Rest::Chunk(size),
            }),
            Rest::ChunkEnd if self.parse(parse_line).await? => Some(Rest::ChunkSize),
            Rest::ChunkEnd => return Err(Stop::Opaque),
            Rest::Trailer => (!self.parse(parse_line).await?).then_some(Rest::Trailer),
        })
    }

    pub(in crate::external::proxy) async fn content(&mut self, length: usize) -> Result<(), Stop> {
        let range = self.parsed..self.parsed.saturating_add(length);
        if range.end > MAX_MESSAGE_BYTES {
            return Err(Stop::Opaque);
        }
        while self.bytes.len() < range.end {
            self.fill().await?;
        }
        self.parsed = range.end;
        self.body.push(&self.bytes[range]);
        Ok(())
    }

    pub(in crate::external::proxy) async fn parse<T>(
        &mut self,
        parse: impl Fn(&[u8]) -> Parsed<T>,
    ) -> Result<T, Stop> {
        loop {
            let rest = &self.bytes[self.parsed..];
            if let Some((length, part)) = parse(rest)? {
                self.parsed += length;
                return Ok(part);
            }
            if rest.len() > MAX_HEAD_BYTES || self.bytes.len() > MAX_MESSAGE_BYTES {
                return Err(Stop::Opaque);
            }
            self.fill().await?;
        }
    }

    pub(in crate::external::proxy) async fn fill(&mut self) -> Result<(), Stop> {
        let memory = self.memory.semaphore().clone();
        // An earlier call has run out of memory, and its caller only waited for the end of the stream.
        if self.memory.num_permits() < self.bytes.len() {
            return Err(Stop::Broken);
        }
        self.bytes.reserve(READ_BYTES);
        let length = (&mut self.stream)
            .take(MAX_READ_BYTES)
            .read_buf(&mut self.bytes)
            .await
            .or(Err(Stop::Broken))?;
        if length == 0 {
            return Err(Stop::Closed);
        }
        let permit = memory.try_acquire_many_owned(length as u32);
        self.memory.merge(permit.or(Err(Stop::Broken))?);
        Ok(())
    }
}
