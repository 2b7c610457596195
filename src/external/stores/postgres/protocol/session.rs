//! Follows one connection of PostgreSQL's protocol (its manual, "Message Flow"), and tells what became of each request.
//! It has no sockets, so that a fuzzer can drive it.
//!
//! A request is the start of the session, a Query, an Execute or a FunctionCall, and in one case a Sync (see
//! `commits`). This file decodes the messages, and passes them on:
//!
//! ```text
//! client ─▶ Prepared (which statement runs?) ─▶ NextCommit (what will a commit cover?) ─▶ Request
//!                                                          │
//! server ─────────────────────────────────────────────▶ Pipeline (which request is answered?) ─▶ Ended
//! ```

use std::sync::Arc;

use super::commits::NextCommit;
use super::framing::{Framer, Unreadable, field, string};
use super::letters::{client, error_field, server};
pub(crate) use super::outcome::{Ended, Outcome};
use super::pipeline::{Kind, Pipeline};
use super::prepared::{Bound, Prepared};
use super::statement::{CONNECT, SYNC, Statement};
use super::tag::Completion;
use super::transaction::Status;

// A first message begins with the version of the protocol, or with one of these codes.
pub(crate) const SSL_REQUEST: u32 = 80_877_103;
pub(crate) const GSS_REQUEST: u32 = 80_877_104;
const CANCEL_REQUEST: u32 = 80_877_102;
const MAJOR_VERSION: u32 = 3;
/// A first message has at least its length and its code.
const MIN_FIRST_LENGTH: u16 = 8;

/// The server's answer to a request for encryption, if it has none.
pub(crate) const NO_ENCRYPTION: &[u8] = b"N";

/// The messages whose bodies this file reads.
const READ_OF_CLIENT: &[u8] = &[
    client::FIRST,
    client::QUERY,
    client::PARSE,
    client::BIND,
    client::EXECUTE,
    client::CLOSE,
    client::FUNCTION_CALL,
];
const READ_OF_SERVER: &[u8] = &[
    server::NOTIFICATION_RESPONSE,
    server::COMMAND_COMPLETE,
    server::ERROR_RESPONSE,
    server::READY_FOR_QUERY,
];

/// What the client sends.
pub struct Request {
    pub(crate) statement: Arc<Statement>,
    /// For a commit: the last write of its transaction, or else the last statement.
    pub(crate) after: Option<Arc<Statement>>,
    /// Equal for requests with the same values.
    pub(crate) values: u64,
}

#[derive(Clone, Copy, PartialEq)]
enum Phase {
    BeforeStartup,
    /// The client has asked for encryption, and the server answers with one byte.
    AskedForEncryption,
    Started,
}

/// `T` is the caller's handle for a request.
pub struct Session<T> {
    phase: Phase,
    client: Framer,
    server: Framer,
    prepared: Prepared,
    next_commit: NextCommit,
    pipeline: Pipeline<T>,
    /// The channel of a notification that the caller has yet to take.
    pub(crate) notified: Option<String>,
}

/// Returns the code of a message that begins a connection of this protocol.
pub(crate) fn first_code(start: [u8; 8]) -> Option<u32> {
    // Such a message is short, so the first two bytes of its length are zero.
    let [0, 0, high, low, code @ ..] = start else {
        return None;
    };
    let length = u16::from_be_bytes([high, low]);
    let code = u32::from_be_bytes(code);

    let is_known =
        code >> 16 == MAJOR_VERSION || matches!(code, SSL_REQUEST | GSS_REQUEST | CANCEL_REQUEST);
    (is_known && length >= MIN_FIRST_LENGTH).then_some(code)
}

impl<T> Default for Session<T> {
    fn default() -> Session<T> {
        Session {
            phase: Phase::BeforeStartup,
            client: Framer::new(READ_OF_CLIENT),
            server: Framer::new(READ_OF_SERVER),
            prepared: Prepared::default(),
            next_commit: NextCommit::default(),
            pipeline: Pipeline::new(),
            notified: None,
        }
    }
}

impl<T> Session<T> {
    /// Takes bytes of the client up to the end of one message, and returns their number. If they complete a request,
    /// `begin` gives its handle.
    pub fn read_client(
        &mut self,
        bytes: &[u8],
        begin: impl FnOnce(&Request) -> T,
    ) -> Result<usize, Unreadable> {
        if self.phase == Phase::AskedForEncryption || self.pipeline.is_full() {
            return Err(Unreadable);
        }

        let fed = self.client.feed(bytes, self.phase == Phase::Started)?;
        if let Some(letter) = fed.ended {
            self.on_client_message(letter, begin);
        }
        Ok(fed.length)
    }

    fn on_client_message(&mut self, letter: u8, begin: impl FnOnce(&Request) -> T) {
        let body = self.client.body();

        match letter {
            client::FIRST => self.on_first_message(begin),

            // The simple protocol sends a statement with its values in one message.
            client::QUERY => {
                let query = Bound::new(Statement::parse(string(body, 0)), self.client.hash(0));
                self.begin_request(Kind::Query, query, begin);
            }
            client::FUNCTION_CALL => {
                let call = Bound::new(Statement::named("FUNCTION"), self.client.hash(0));
                self.begin_request(Kind::Query, call, begin);
            }

            // The extended protocol prepares a statement, binds it to values in a portal, and executes the portal.
            client::PARSE => self.prepared.parse(string(body, 0), string(body, 1)),
            client::BIND => {
                let portal = string(body, 0);
                let statement = string(body, 1);
                // The values follow the two names, each of which ends with a zero.
                let values = self.client.hash(portal.len() + statement.len() + 2);
                self.prepared.bind(portal, statement, values);
            }
            client::EXECUTE => {
                let portal = self.prepared.portal(string(body, 0));
                self.begin_request(Kind::Execute, portal, begin);
            }
            client::CLOSE => self.prepared.close(string(body, 0)),
            client::FLUSH => self.next_commit.on_flush(),
            client::SYNC => self.on_sync(begin),

            client::COPY_DONE | client::COPY_FAIL => self.pipeline.on_copy_end(),
            _ => {}
        }
    }

    fn on_first_message(&mut self, begin: impl FnOnce(&Request) -> T) {
        let Some(code) = self.client.body().first_chunk() else {
            return;
        };

        match u32::from_be_bytes(*code) {
            SSL_REQUEST | GSS_REQUEST => self.phase = Phase::AskedForEncryption,
            // The server closes such a connection without an answer.
            CANCEL_REQUEST => {}
            _ => {
                self.phase = Phase::Started;
                self.begin_request(Kind::Query, Bound::named(CONNECT), begin);
            }
        }
    }

    fn on_sync(&mut self, begin: impl FnOnce(&Request) -> T) {
        // During a copy from the client, the server ignores Sync.
        if self.pipeline.is_copying() {
            return;
        }

        // The client may also have its answer without a Flush, because the server sends a full buffer by itself.
        if self.pipeline.is_empty() {
            self.next_commit.on_flush();
        }

        if self.next_commit.commits_answered_statement() {
            self.begin_request(Kind::Sync, Bound::named(SYNC), begin);
        } else {
            self.pipeline.push_sync();
        }
        self.next_commit.on_sync();
    }

    fn begin_request(&mut self, kind: Kind, bound: Bound, begin: impl FnOnce(&Request) -> T) {
        let request = Request {
            after: self.next_commit.on_request(kind, &bound.statement),
            statement: bound.statement,
            values: bound.values,
        };

        let handle = begin(&request);
        self.pipeline.push_request(kind, handle, request.statement);
    }

    /// Takes bytes of the server up to the end of one message, and returns their number. Adds the requests that they
    /// end to `ended`.
    pub fn read_server(
        &mut self,
        bytes: &[u8],
        ended: &mut Vec<Ended<T>>,
    ) -> Result<usize, Unreadable> {
        if self.phase == Phase::AskedForEncryption {
            // Any other answer begins the encryption, or ends the connection.
            if !bytes.starts_with(NO_ENCRYPTION) {
                return Err(Unreadable);
            }
            self.phase = Phase::BeforeStartup;
            return Ok(NO_ENCRYPTION.len());
        }

        let fed = self.server.feed(bytes, true)?;
        if let Some(letter) = fed.ended {
            self.on_server_message(letter, ended);
        }
        Ok(fed.length)
    }

    fn on_server_message(&mut self, letter: u8, ended: &mut Vec<Ended<T>>) {
        let body = self.server.body();
        let pipeline = &mut self.pipeline;

        match letter {
            server::COMMAND_COMPLETE => {
                let tag = String::from_utf8_lossy(string(body, 0));
                pipeline.on_completion(Completion::Command(&tag), ended);
            }
            server::EMPTY_QUERY_RESPONSE => pipeline.on_completion(Completion::EmptyQuery, ended),
            server::PORTAL_SUSPENDED => pipeline.on_completion(Completion::RowLimit, ended),
            server::FUNCTION_CALL_RESPONSE => pipeline.on_completion(Completion::Function, ended),
            server::ERROR_RESPONSE => pipeline.on_error(field(body, error_field::SQLSTATE), ended),
            server::COPY_IN_RESPONSE | server::COPY_BOTH_RESPONSE => pipeline.on_copy_start(),

            server::READY_FOR_QUERY => {
                let status = Status::of(body);
                pipeline.on_ready(status, ended);

                // Otherwise the status is outdated by what the client has sent since.
                if !pipeline.owes_answer() {
                    self.next_commit.on_ready(status);
                }
            }

            server::NOTIFICATION_RESPONSE => {
                // The id of the sending process precedes the channel.
                let channel = string(body.get(size_of::<u32>()..).unwrap_or_default(), 0);
                self.notified = Some(String::from_utf8_lossy(channel).into_owned());
            }
            _ => {}
        }
    }

    /// Whether the server has reported a success, and owes the ReadyForQuery that tells its effect.
    pub(crate) fn awaits_status(&self) -> bool {
        self.pipeline.awaits_status()
    }

    pub(crate) fn owes_answer(&self) -> bool {
        self.pipeline.owes_answer()
    }
}
