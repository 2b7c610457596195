//! Reads PostgreSQL's protocol: gives requests their names, and answers their effects.
//!
//! The bytes pass as they come, so no message is buffered whole. The server runs nothing of a message before its last
//! byte, which is therefore where a request is `before`. It sends a short answer in one piece, and a fault at the answer
//! takes that whole piece.

mod declining;
pub(crate) mod framing;
pub(crate) mod session;
pub(crate) mod statement;
#[cfg(test)]
mod tests;
mod transaction;

use std::sync::Arc;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{MAX_HELD_TIME, Message, Side};
use crate::base::types::NodeId;
use crate::hosts::cluster::requests::{Answer, SqlEffect, WatchedRequest};
use crate::hosts::proxy::http::framing::Stop;
use crate::model::wire::effect::{Access, Effect, Shown};
use crate::model::wire::triggers::{ClientRequest, Likeness, MESSAGE, Protocol, Sql};
use declining::Declining;
use session::{Ended, GSS_REQUEST, Outcome, Request, SSL_REQUEST, Session, first_code};
use transaction::Change;

/// The SQLSTATE with which `pg_hba.conf` refuses a connection, among others one without encryption.
const NOT_AUTHORIZED: &str = "28000";

pub(super) type WatchedSession = Session<Option<Arc<WatchedRequest>>>;

/// Whether the proxy reads PostgreSQL's protocol on a front, and what it does about encryption.
#[derive(Debug, Clone, Default)]
pub(crate) enum Postgres {
    #[default]
    Unread,
    /// The server answers requests for encryption. If it agrees, the connection goes by turns.
    Read,
    /// The proxy answers that it has no encryption, until one side insists on it.
    Declining(Arc<Declining>),
}

impl Postgres {
    /// Whether the proxy reads a connection that begins with these bytes as one of PostgreSQL.
    pub(super) fn reads(&self, start: [u8; 8]) -> bool {
        !matches!(self, Postgres::Unread) && first_code(start).is_some()
    }

    /// Answers the client's requests for encryption, if the proxy is to. Returns whether the proxy may be the reason why
    /// this connection has none.
    pub(super) async fn decline_encryption(&self, client: &mut TcpStream) -> bool {
        let Postgres::Declining(declining) = self else {
            return false;
        };
        let (mut start, mut declined) = ([0; 8], None);
        // A client may ask for GSSAPI, and then for TLS.
        for _ in 0..2 {
            let is_request = matches!(client.peek(&mut start).await, Ok(8))
                && matches!(first_code(start), Some(SSL_REQUEST | GSS_REQUEST));
            if !is_request && declined.is_none() {
                return declining.note_plain_connection();
            }
            if !is_request || declining.await_fallback().await {
                break;
            }
            declined = Some(declining.note_decline());
            if client.read_exact(&mut start).await.is_err() || client.write_all(b"N").await.is_err()
            {
                return false;
            }
        }
        // A client that only prefers encryption goes on to start its session, here or on a new connection.
        if let Some(declined) = declined
            && !matches!(client.peek(&mut start).await, Ok(1..) if start[0] == 0)
        {
            declining.note_hang_up(declined);
            declining.await_fallback().await;
        }
        declined.is_some()
    }

    fn require_encryption(&self) {
        if let Postgres::Declining(declining) = self {
            declining.refuse();
        }
    }
}

impl Side<'_> {
    pub(super) fn postgres_request(&mut self) -> Result<Message, Stop> {
        let (connection, bytes) = (self.connection, self.reader.buffered());
        let (mut session, mut length, mut watched) = (connection.session.lock(), 0, None);
        while length < bytes.len() && watched.is_none() {
            let begin = |request: &Request| {
                let describe = || describe(&connection.route.node, request);
                watched = connection.watch().begin(connection.number, describe);
                watched.clone()
            };
            let read = session.read_client(&bytes[length..], begin);
            length += read.or(Err(Stop::Opaque))?;
        }
        Ok(Message::Request(self.reader.take_first(length), watched))
    }

    pub(super) async fn postgres_answer(&mut self) -> Result<Message, Stop> {
        let (connection, mut length, mut ended) = (self.connection, 0, Vec::new());
        let mut notifications = Vec::new();
        loop {
            let awaits_status = {
                let (mut session, bytes) = (connection.session.lock(), self.reader.buffered());
                while length < bytes.len()
                    && !ended
                        .iter()
                        .any(|it: &Ended<Option<_>>| it.handle.is_some())
                {
                    ended
                        .drain(..)
                        .for_each(|ended| self.note_refusal(&ended.outcome));
                    let read = session.read_server(&bytes[length..], &mut ended);
                    length += read.or(Err(Stop::Opaque))?;
                    let channel = session.notified.take();
                    notifications.extend(channel.and_then(|it| self.notification(it)));
                    // One that comes inside an answer stays with it.
                    if !notifications.is_empty() && !session.owes_answer() {
                        break;
                    }
                }
                session.awaits_status() && ended.is_empty() && bytes.len() < super::MAX_HELD_BYTES
            };
            // A client may take the CommandComplete for a success, so a lost answer must include it.
            if !awaits_status || !connection.watch().is_active() {
                break;
            }
            match timeout(MAX_HELD_TIME, self.reader.fill()).await {
                Ok(Ok(())) => continue,
                Ok(Err(end)) => self.end = Some(end),
                Err(_) => {}
            }
            break;
        }
        ended
            .iter()
            .for_each(|ended| self.note_refusal(&ended.outcome));
        let answers = ended
            .into_iter()
            .filter_map(|mut it| Some((it.handle.take()?, answer(it))));
        Ok(Message::Answers(
            self.reader.take_first(length),
            answers.chain(notifications).collect(),
        ))
    }

    fn notification(&self, channel: String) -> Option<(Arc<WatchedRequest>, Answer)> {
        self.connection.begin_message(|| ClientRequest {
            key: Some(channel),
            ..ClientRequest::new(&self.connection.route.node, Protocol::Postgres, MESSAGE)
        })
    }

    fn note_refusal(&self, outcome: &Outcome) {
        if self.connection.has_declined
            && matches!(outcome, Outcome::Failed(code) if code == NOT_AUTHORIZED)
        {
            self.connection.route.postgres.require_encryption();
        }
    }
}

fn describe(
    node: &NodeId,
    Request {
        statement,
        after,
        values,
    }: &Request,
) -> ClientRequest {
    ClientRequest {
        key: after.as_ref().unwrap_or(statement).table.clone(),
        sql: Some(Box::new(Sql {
            name: statement.name.clone(),
            text: statement.text.clone(),
            after: after.as_ref().map(|after| after.name.clone()),
            is_write: statement.is_write || after.as_ref().is_some_and(|after| after.is_write),
            changes_schema: statement.changes_schema,
        })),
        access: match statement.may_write() || after.as_ref().is_some_and(|it| it.may_write()) {
            true if statement.overwrites => Access::Overwrites,
            true => Access::Any,
            false if statement.verb == "NOTIFY" => Access::Any,
            false => Access::Reads,
        },
        likeness: Likeness {
            shape: statement.shape ^ after.as_ref().map_or(0, |after| after.shape.rotate_left(1)),
            values: *values,
            idempotency_key: None,
        },
        ..ClientRequest::new(node, Protocol::Postgres, &statement.verb)
    }
}

fn answer<T>(ended: Ended<T>) -> Answer {
    let answer = match ended.outcome {
        Outcome::Committed => Answer::applied(Shown::TookEffect),
        Outcome::Autocommitted => Answer::applied(Shown::Autocommitted),
        Outcome::MayHaveCommitted => Answer::applied(Shown::MayHaveTakenEffect),
        Outcome::InTransaction => Answer::applied(Shown::InTransaction),
        Outcome::ChangedNothing => Answer::applied(Shown::ChangedNothing),
        Outcome::Executed => Answer::applied(Shown::Executed),
        Outcome::RolledBack => Answer::answered("ended in a rollback"),
        Outcome::Skipped => Answer::answered("was skipped after an error"),
        Outcome::Failed(code) => Answer::answered(format!("was answered with the error {code:.5}")),
    };
    let effect = SqlEffect {
        transaction: Some(ended.transaction),
        on_rows: match ended.on_rows {
            Change::None => Effect::None,
            Change::Possible => Effect::Possible,
            Change::Certain => Effect::Certain,
        },
        undone: ended.undone,
    };
    Answer { effect, ..answer }
}
