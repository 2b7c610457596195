//! Finds requests in bytes of any protocol. A *turn* is what a client sends until the node has spoken.
//!
//! Where both sides send at once, a race would decide where a turn ends. So while turns are counted, an answer waits
//! until the connection has been quiet for a moment, and all that the client sends meanwhile joins the turn. In HTTP/2,
//! the frames that manage the connection, such as pings, pass at once and belong to no turn.
//!
//! The first bytes from the node may be no real answer, such as a session ticket of TLS. So what it sends after a
//! silence counts as a *message*, at which a trigger can fire too.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use super::{MAX_HELD_BYTES, MAX_HELD_TIME, Message, Side};
use crate::external::proxy::http::framing::Frame;
use crate::hosts::cluster::requests::WatchedRequest;
use crate::model::wire::effect::Answer;
use crate::model::wire::triggers::{ClientRequest, MESSAGE, Moment, Protocol, TURN, Turn};

/// How long the connection must be quiet before an answer passes.
const QUIET: Duration = Duration::from_millis(20);
/// The same before a trigger fires. The first bytes of an answer may only acknowledge the request, before its effect.
const QUIET_BEFORE_FAULT: Duration = Duration::from_millis(100);
/// Otherwise an answer that is a stream waits for at most this time.
const MAX_WAIT: Duration = Duration::from_millis(100);
/// Bytes that follow an answer after this silence are a message. A fault at the answer already waits for earlier ones.
const MESSAGE_GAP: Duration = Duration::from_millis(80);
/// How many messages after one turn count. The length of an endless stream differs in each run.
const MAX_MESSAGES: usize = 3;

const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// A record of the handshake, in any version.
const TLS_HELLO: &[u8] = b"\x16\x03";

#[derive(Default)]
pub(super) struct Turns {
    /// The latest turn, and the protocol so far.
    latest: Option<(Turn, Protocol)>,
    open: Option<OpenTurn>,
    last_heard: Option<Instant>,
    /// When the client last got bytes, and how many messages have followed the latest answer.
    last_passed: Option<Instant>,
    messages: usize,
    client_frames: Http2Frames,
    node_frames: Http2Frames,
}

/// A turn whose answer the client has not got yet.
struct OpenTurn {
    watched: Option<Arc<WatchedRequest>>,
    size: usize,
}

/// Follows the frames of one direction (RFC 9113, section 4.1).
#[derive(Default)]
struct Http2Frames {
    head: Vec<u8>,
    /// What remains of the present frame.
    rest: usize,
    is_content: bool,
}

impl Turns {
    pub(super) fn close(&mut self) {
        (self.open, self.last_passed, self.messages) = (None, Some(Instant::now()), 0);
    }

    /// Returns how many of the next `bytes` of the node say something.
    fn hear_node(&mut self, bytes: &[u8]) -> usize {
        match self.latest {
            Some((_, Protocol::Http2)) => self.node_frames.content(bytes),
            Some(_) => bytes.len(),
            // A node may send its settings before the client has shown that it speaks HTTP/2.
            None => self.node_frames.content(bytes),
        }
    }
}

impl Http2Frames {
    /// Returns how many of the next `bytes` belong to requests or answers. The head of such a frame counts as one.
    fn content(&mut self, mut bytes: &[u8]) -> usize {
        let mut content = 0;
        while !bytes.is_empty() {
            let payload = self.rest.min(bytes.len());
            self.rest -= payload;
            content += if self.is_content { payload } else { 0 };
            let head = (9 - self.head.len()).min(bytes.len() - payload);
            self.head.extend(&bytes[payload..payload + head]);
            bytes = &bytes[payload + head..];
            if let [high, middle, low, kind, _, _, _, _, _] = self.head[..] {
                self.rest = u32::from_be_bytes([0, high, middle, low]) as usize;
                // DATA, HEADERS and CONTINUATION
                self.is_content = matches!(kind, 0 | 1 | 9);
                content += usize::from(self.is_content);
                self.head.clear();
            }
        }
        content
    }
}

impl Side<'_> {
    /// Takes the bytes of the client.
    pub(super) fn turn(&mut self) -> Message {
        let (frame, connection) = (self.reader.take_all(), self.connection);
        let turns = &mut connection.state.lock().turns;
        let protocol = match turns.latest {
            None if frame.bytes.starts_with(&HTTP2_PREFACE[..14]) => {
                (turns.client_frames.rest, turns.client_frames.is_content) =
                    (HTTP2_PREFACE.len(), true);
                Protocol::Http2
            }
            // PostgreSQL and SMTP begin TLS after a few plain turns.
            None | Some((_, Protocol::Tcp))
                if turns.open.is_none() && frame.bytes.starts_with(TLS_HELLO) =>
            {
                Protocol::Tls
            }
            None => Protocol::Tcp,
            Some((_, protocol)) => protocol,
        };
        let size = match protocol {
            Protocol::Http2 => turns.client_frames.content(&frame.bytes),
            _ => frame.bytes.len(),
        };
        if size == 0 {
            return Message::Bytes(frame);
        }
        turns.last_heard = Some(Instant::now());
        if let Some(open) = &mut turns.open {
            open.size += size;
            return Message::Bytes(frame);
        }
        let turn = match turns.latest {
            Some((turn, _)) => Turn {
                number: turn.number + 1,
                ..turn
            },
            None => Turn {
                connection: connection.watch().new_connection_with_turns(),
                number: 1,
            },
        };
        let watched = connection
            .watch()
            .begin(connection.number, || ClientRequest {
                turn: Some(turn),
                ..ClientRequest::new(&connection.route.node, protocol, TURN)
            });
        turns.latest = Some((turn, protocol));
        turns.open = Some(OpenTurn {
            watched: watched.clone(),
            size,
        });
        Message::Request(frame, watched)
    }

    /// Takes the bytes of the node.
    pub(super) async fn answer_to_turn(&mut self) -> Message {
        let (mut frame, connection) = (self.reader.take_all(), self.connection);
        let open = {
            let turns = &mut connection.state.lock().turns;
            // What comes before the first turn is a greeting.
            if turns.hear_node(&frame.bytes) == 0 || turns.latest.is_none() {
                return Message::Bytes(frame);
            }
            turns.open.as_ref().map(|open| open.watched.clone())
        };
        let watched = match open {
            Some(Some(watched)) => watched,
            Some(None) => {
                connection.state.lock().turns.close();
                return Message::Bytes(frame);
            }
            None => return self.after_answer(frame),
        };
        if connection.watch().counts_turns() {
            self.hold(&mut frame, QUIET, MAX_WAIT).await;
        }
        let answer = Answer {
            size: connection
                .state
                .lock()
                .turns
                .open
                .as_ref()
                .map(|open| open.size),
            ..Answer::unread(&connection.route.node)
        };
        if watched.would_fire(Moment::Answered) {
            self.hold(&mut frame, QUIET_BEFORE_FAULT, MAX_HELD_TIME)
                .await;
        }
        Message::Answer(frame, watched, answer)
    }

    fn after_answer(&self, frame: Frame) -> Message {
        let state = &mut *self.connection.state.lock();
        let turns = &mut state.turns;
        let is_late = turns
            .last_passed
            .replace(Instant::now())
            .is_some_and(|last| last.elapsed() >= MESSAGE_GAP);
        let Some((turn, protocol)) = turns
            .latest
            .filter(|_| is_late && turns.messages < MAX_MESSAGES)
        else {
            self.connection.note_unwatched(state);
            return Message::Bytes(frame);
        };
        turns.messages += 1;
        self.connection.message(frame, || ClientRequest {
            turn: Some(turn),
            ..ClientRequest::new(&self.connection.route.node, protocol, MESSAGE)
        })
    }

    /// Adds the bytes of the node to `held`, until both sides have been silent for `quiet`.
    async fn hold(&mut self, held: &mut Frame, quiet: Duration, limit: Duration) {
        let mut last_heard = Instant::now();
        let limit = last_heard + limit;
        while self.end.is_none() && held.bytes.len() < MAX_HELD_BYTES {
            last_heard = last_heard.max(
                self.connection
                    .state
                    .lock()
                    .turns
                    .last_heard
                    .unwrap_or(last_heard),
            );
            let deadline = limit.min(last_heard + quiet);
            if deadline <= Instant::now() {
                return;
            }
            match timeout_at(deadline, self.reader.fill()).await {
                Ok(Ok(())) => {
                    let bytes = self.reader.take_all().bytes;
                    self.connection.state.lock().turns.hear_node(&bytes);
                    held.bytes.extend(bytes);
                    last_heard = Instant::now();
                }
                Ok(Err(end)) => self.end = Some(end),
                Err(_) => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_headers_and_data_count_wherever_a_read_ends() {
        let frame = |kind, payload: &[u8]| {
            [&[0, 0, payload.len() as u8, kind, 0, 0, 0, 0, 1], payload].concat()
        };
        let (settings, ping) = (frame(4, b""), frame(6, b"12345678"));
        let bytes = [
            settings,
            frame(1, b"head"),
            ping,
            frame(0, b"body!"),
            frame(0, b""),
        ]
        .concat();
        for length in 1..=bytes.len() {
            let mut frames = Http2Frames::default();
            let content: usize = bytes.chunks(length).map(|read| frames.content(read)).sum();
            assert_eq!(content, 5 + 6 + 1, "reads of {length} bytes");
        }
    }
}
