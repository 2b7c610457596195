//! Reads PostgreSQL's protocol: gives requests their names, and answers their effects. A `session` follows the messages
//! of one connection, and `statement` reads their SQL.

mod declining;
mod framing;
pub(crate) mod session;
mod statement;
#[cfg(test)]
mod tests;
mod transaction;

use std::sync::Arc;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::base::types::NodeId;
use crate::model::wire::effect::{Access, Answer, Effect, Shown, SqlEffect};
use crate::model::wire::triggers::{ClientRequest, Likeness, Protocol, Sql};
use declining::Declining;
use session::{Ended, GSS_REQUEST, Outcome, Request, SSL_REQUEST, first_code};
use transaction::Change;

/// The SQLSTATE with which `pg_hba.conf` refuses a connection, among others one without encryption.
pub(crate) const NOT_AUTHORIZED: &str = "28000";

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
    pub(crate) fn of(protocol: Protocol) -> Postgres {
        match protocol {
            Protocol::Postgres => Postgres::Read,
            _ => Postgres::Unread,
        }
    }

    /// Whether the proxy reads a connection that begins with these bytes as one of PostgreSQL.
    pub(crate) fn reads(&self, start: [u8; 8]) -> bool {
        !matches!(self, Postgres::Unread) && first_code(start).is_some()
    }

    /// Answers the client's requests for encryption, if the proxy is to. Returns whether the proxy may be the reason why
    /// this connection has none.
    pub(crate) async fn decline_encryption(&self, client: &mut TcpStream) -> bool {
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

    pub(crate) fn require_encryption(&self) {
        if let Postgres::Declining(declining) = self {
            declining.refuse();
        }
    }
}

pub(crate) fn describe(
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
            has_steps: statement.has_steps,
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

pub(crate) fn answer<T>(ended: Ended<T>) -> Answer {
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
