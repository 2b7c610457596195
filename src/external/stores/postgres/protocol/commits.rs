//! Predicts from the client's messages what the next commit covers. A fault may hit a request before the server sees
//! it, so this cannot wait for the answers.
//!
//! It gives a commit a name that a person recognizes, such as `COMMIT after UPDATE account`. It also decides whether a
//! Sync is a request. Usually it is none: it follows its Execute at once, and the two share one answer. But a client
//! can fetch the answer first, as with a cursor. Then the Sync commits later, and can fail or get lost on its own:
//!
//! ```text
//! client:  Execute Flush            Sync
//! server:                 Complete        ReadyForQuery
//! ```

use std::sync::Arc;

use super::pipeline::Kind;
use super::statement::{CONNECT, SYNC, Statement};
use super::transaction::Status;

/// What a Sync would commit now.
#[derive(Clone, Copy, Default, PartialEq)]
enum Unsynced {
    #[default]
    Nothing,
    Statement,
    /// A statement whose answer the client has asked for before its commit.
    FlushedStatement,
    /// In a transaction block, a Sync commits nothing.
    InBlock,
}

#[derive(Default)]
pub(super) struct NextCommit {
    unsynced: Unsynced,
    /// The last write of the transaction, or else its last statement.
    named_after: Option<Arc<Statement>>,
}

impl NextCommit {
    /// If the request is a commit, returns the statement after which it is named.
    pub(super) fn on_request(
        &mut self,
        kind: Kind,
        statement: &Arc<Statement>,
    ) -> Option<Arc<Statement>> {
        self.unsynced = self.unsynced.after(kind, statement);

        match statement.verb.as_str() {
            "COMMIT" | SYNC => {
                let named_after = self.named_after.take();
                // A Query such as `UPDATE …; COMMIT` is named after its own write.
                if !statement.may_write() {
                    return named_after;
                }
            }
            "BEGIN" | "ROLLBACK" | CONNECT if !statement.keeps_transaction => {
                self.named_after = None;
            }
            _ => self.offer_name(statement),
        }
        None
    }

    /// A write ranks above a statement that may write, and that above a read. Among equals, the later one wins.
    fn offer_name(&mut self, statement: &Arc<Statement>) {
        let rank = |statement: &Statement| (statement.is_write, statement.may_write());

        let earlier = self.named_after.as_deref();
        if earlier.is_none_or(|earlier| rank(earlier) <= rank(statement)) {
            self.named_after = Some(statement.clone());
        }
    }

    pub(super) fn on_flush(&mut self) {
        if self.unsynced == Unsynced::Statement {
            self.unsynced = Unsynced::FlushedStatement;
        }
    }

    /// Whether a Sync now is a request of its own.
    pub(super) fn commits_answered_statement(&self) -> bool {
        self.unsynced == Unsynced::FlushedStatement
    }

    pub(super) fn on_sync(&mut self) {
        if self.unsynced != Unsynced::InBlock {
            self.unsynced = Unsynced::Nothing;
        }
    }

    /// Corrects the prediction by the server's `status`, once the server has answered all messages.
    pub(super) fn on_ready(&mut self, status: Status) {
        match status {
            Status::InBlock => self.unsynced = Unsynced::InBlock,
            Status::Idle => {
                self.named_after = None;
                if self.unsynced == Unsynced::InBlock {
                    self.unsynced = Unsynced::Nothing;
                }
            }
        }
    }
}

impl Unsynced {
    fn after(self, kind: Kind, statement: &Statement) -> Unsynced {
        match (statement.verb.as_str(), self) {
            ("BEGIN", _) => Unsynced::InBlock,
            ("COMMIT" | "ROLLBACK", _) if !statement.keeps_transaction => Unsynced::Nothing,
            (_, Unsynced::InBlock) => Unsynced::InBlock,
            // A Query commits by itself.
            _ if kind != Kind::Execute => Unsynced::Nothing,
            // Even a plain `SELECT` can write, behind a view.
            (_, Unsynced::Nothing) => Unsynced::Statement,
            (_, Unsynced::Statement | Unsynced::FlushedStatement) => self,
        }
    }
}
