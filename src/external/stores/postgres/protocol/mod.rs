//! Reads PostgreSQL's protocol for the proxy: gives requests their names, and answers their effects.
//!
//! A `session` follows the messages of one connection, and `statement` reads their SQL. This file converts their
//! results for triggers and reports. The proxy can read only plain connections, so `declining` turns down encryption.

mod command;
mod commits;
mod declining;
pub(super) mod framing;
pub(super) mod letters;
mod lexer;
mod outcome;
mod pipeline;
mod prepared;
pub(crate) mod session;
pub(crate) mod statement;
mod tag;
#[cfg(test)]
mod tests;
mod transaction;

use std::sync::Arc;

use tokio::net::TcpStream;

use crate::base::types::NodeId;
use crate::model::wire::effect::{Access, Answer, Effect, Shown, SqlEffect};
use crate::model::wire::triggers::{ClientRequest, Likeness, Protocol, Sql};
use declining::Declining;
use session::{Ended, Outcome, Request, first_code};
pub(crate) use statement::CONNECT;
use transaction::Change;

/// The SQLSTATE with which `pg_hba.conf` refuses a connection, among others one without encryption.
pub(crate) const NOT_AUTHORIZED: &str = "28000";
const INVALID_PASSWORD: &str = "28P01";

/// Whether the proxy reads PostgreSQL's protocol on a front, and what it does about encryption.
#[derive(Debug, Clone, Default)]
pub(crate) enum Postgres {
    #[default]
    Unread,
    /// The server answers requests for encryption. If it agrees, the proxy sees only when the two sides take turns.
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

    /// Answers the client's requests for encryption, if the proxy is to. Returns whether the proxy may be the reason
    /// why this connection has none.
    pub(crate) async fn decline_encryption(&self, client: &mut TcpStream) -> bool {
        match self {
            Postgres::Declining(declining) => declining.decline(client).await,
            Postgres::Unread | Postgres::Read => false,
        }
    }

    pub(crate) fn require_encryption(&self) {
        if let Postgres::Declining(declining) = self {
            declining.refuse();
        }
    }
}

pub(crate) fn describe(node: &NodeId, request: &Request) -> ClientRequest {
    let statement = &request.statement;
    let after = request.after.as_deref();

    let sql = Sql {
        name: statement.name.clone(),
        text: statement.text.clone(),
        after: after.map(|after| after.name.clone()),
        is_write: statement.is_write || after.is_some_and(|after| after.is_write),
        changes_schema: statement.changes_schema,
        creates_or_drops_database: statement.creates_or_drops_database,
        has_steps: statement.has_steps,
    };

    // Commits of different statements differ. The rotation keeps two equal shapes from cancelling each other.
    let likeness = Likeness {
        shape: statement.shape ^ after.map_or(0, |after| after.shape.rotate_left(1)),
        values: request.values,
        idempotency_key: None,
    };

    ClientRequest {
        key: after.unwrap_or(statement).table.clone(),
        sql: Some(Box::new(sql)),
        access: access(request),
        likeness,
        ..ClientRequest::new(node, Protocol::Postgres, &statement.verb)
    }
}

/// A commit counts as a write if its transaction may have written.
fn access(request: &Request) -> Access {
    let statement = &request.statement;
    let after = request.after.as_deref();
    let may_write = statement.may_write() || after.is_some_and(|after| after.may_write());

    if may_write && statement.overwrites {
        Access::Overwrites
    } else if may_write || statement.verb == "NOTIFY" {
        Access::Any
    } else {
        Access::Reads
    }
}

pub(crate) fn answer<T>(ended: Ended<T>) -> Answer {
    let refuses_password =
        matches!(&ended.outcome, Outcome::Failed(code) if code == INVALID_PASSWORD);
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
        refuses_password,
    };
    Answer { effect, ..answer }
}
