//! Decides what became of a request, from what its own answers have shown and from the state of its transaction.
//!
//! A CommandComplete proves no effect, because the transaction may still be rolled back. So the answers only collect
//! [`Evidence`], and [`Evidence::outcome`] decides when the request ends.

use super::tag::Writes;
use super::transaction::{Change, Status};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The request committed changes.
    Committed,
    /// It is a write that committed outside a transaction block.
    Autocommitted,
    /// It committed a statement whose answer does not show whether it wrote.
    MayHaveCommitted,
    /// It has run in a transaction that is still open, and of which the client has sent no more.
    InTransaction,
    /// It is a write that found no row.
    ChangedNothing,
    /// It succeeded, and the answer shows nothing else.
    Executed,
    /// A commit met a failed transaction, or a later error undid the request.
    RolledBack,
    /// The server did not run it, because of an earlier error.
    Skipped,
    /// Holds the SQLSTATE. The text of an error may quote values.
    Failed(String),
}

/// A request that has ended. `T` is the caller's handle for it.
pub struct Ended<T> {
    pub handle: T,
    pub(crate) outcome: Outcome,
    /// Numbers the transactions of the connection.
    pub(crate) transaction: u64,
    /// Whether the request changed rows, for good or not.
    pub(crate) on_rows: Change,
    /// How many of the requests before it a rollback to a savepoint has undone.
    pub(crate) undone: u64,
}

/// What the answers to one request have shown so far. A Query can have several commands, and even several transactions.
#[derive(Default)]
pub(super) struct Evidence {
    /// The number of its transaction.
    pub(super) transaction: u64,
    pub(super) writes: Writes,
    /// See [`Ended::undone`].
    pub(super) undone: u64,
    /// Set by an error, or by the end of its transaction.
    ///
    /// A commit is final: in `INSERT …; COMMIT; SELECT 1 / 0`, the error does not replace it. Only a more certain commit
    /// does.
    pub(super) settled: Option<Outcome>,
}

/// The state of the connection at the moment when a request ends.
#[derive(Clone, Copy, Default)]
pub(super) struct Context {
    /// The number of the present transaction.
    pub(super) transaction: u64,
    /// `None` if the request ends before a ReadyForQuery.
    pub(super) status: Option<Status>,
    /// Whether the server has sent an error since the last ReadyForQuery.
    pub(super) has_failed: bool,
    pub(super) has_savepoint: bool,
    /// Whether the client has sent further messages that the server has yet to answer.
    pub(super) has_more: bool,
}

impl Evidence {
    pub(super) fn has_committed(&self) -> bool {
        matches!(
            self.settled,
            Some(Outcome::Committed | Outcome::MayHaveCommitted)
        )
    }

    pub(super) fn add(&mut self, writes: Writes) {
        // After a commit in the same Query, the write belongs to a transaction that may never commit.
        let on_rows = if self.has_committed() {
            writes.on_rows.min(Change::Possible)
        } else {
            writes.on_rows
        };

        self.writes.on_rows = self.writes.on_rows.max(on_rows);
        self.writes.change = self.writes.change.max(writes.change);
        self.writes.is_counted |= writes.is_counted;
    }

    pub(super) fn undo(&mut self) {
        if !self.has_committed() {
            self.writes = Writes::default();
        }
    }

    /// Notes the commit of a transaction with this `change`.
    pub(super) fn commit(&mut self, change: Change) {
        match change {
            Change::Certain => self.settled = Some(Outcome::Committed),
            Change::Possible if !self.has_committed() => {
                self.settled = Some(Outcome::MayHaveCommitted);
            }
            Change::Possible | Change::None => {}
        }
    }

    /// Notes a COMMIT in a failed transaction, which the server answers with the tag ROLLBACK.
    pub(super) fn refuse_commit(&mut self) {
        if !self.has_committed() {
            self.settled = Some(Outcome::RolledBack);
        }
    }

    /// Gives the request this `outcome`, unless it has one.
    pub(super) fn settle(&mut self, outcome: Outcome) {
        self.settled.get_or_insert(outcome);
    }

    pub(super) fn is_settled(&self) -> bool {
        self.settled.is_some()
    }

    pub(super) fn fail(&mut self, sqlstate: String, transaction: u64) {
        if !self.has_committed() {
            self.settled = Some(Outcome::Failed(sqlstate));
            self.transaction = transaction;
        }
    }

    pub(super) fn outcome(&self, context: Context) -> Outcome {
        if let Some(outcome) = &self.settled {
            return outcome.clone();
        }

        // The end of its transaction has settled each request that changed something.
        if self.transaction != context.transaction {
            return Outcome::Executed;
        }

        // A later error undoes the request, unless the client can still roll back to a savepoint in between.
        let has_changed = self.writes.change != Change::None;
        if context.has_failed && context.has_savepoint {
            return Outcome::Executed;
        }
        if context.has_failed && has_changed {
            return Outcome::RolledBack;
        }

        if self.writes.is_counted && !has_changed {
            return Outcome::ChangedNothing;
        }

        match (context.status, self.writes.change) {
            // The server is outside a transaction, so it has committed by itself.
            (Some(Status::Idle), Change::Certain) => Outcome::Autocommitted,
            (Some(Status::Idle), Change::Possible) => Outcome::MayHaveCommitted,
            (Some(Status::Idle), Change::None) => Outcome::Executed,
            // What the client has already sent may still commit the transaction.
            _ if context.has_more => Outcome::Executed,
            // A read before its Sync shows nothing of a transaction.
            (None, Change::None) => Outcome::Executed,
            _ => Outcome::InTransaction,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Outcome::*;

    #[test]
    fn outcome_of_a_write_depends_on_its_transaction() {
        let at = |status| Context {
            status,
            ..Context::default()
        };
        let idle = at(Some(Status::Idle));
        let in_block = at(Some(Status::InBlock));
        let before_more = Context {
            has_more: true,
            ..in_block
        };
        let failed = Context {
            has_failed: true,
            ..in_block
        };
        let failed_after_savepoint = Context {
            has_savepoint: true,
            ..failed
        };

        for (change, context, outcome) in [
            (Change::Certain, idle, Autocommitted),
            (Change::Possible, idle, MayHaveCommitted),
            (Change::None, idle, ChangedNothing),
            (Change::Certain, in_block, InTransaction),
            (Change::Certain, at(None), InTransaction),
            (Change::Certain, before_more, Executed),
            (Change::Certain, failed, RolledBack),
            (Change::Certain, failed_after_savepoint, Executed),
        ] {
            let mut evidence = Evidence::default();
            evidence.add(Writes {
                change,
                on_rows: change,
                is_counted: true,
            });

            assert_eq!(evidence.outcome(context), outcome, "{change:?}");
        }
    }
}
