//! Reads what the server reports at the end of a command: its tag, such as `INSERT 0 1` or `COMMIT`.
//!
//! The tag says what the server has done, which may differ from what the client has asked for. For example, the
//! `COMMIT` of a failed transaction has the tag `ROLLBACK`. The statement adds what a tag cannot show, such as a
//! function that may write.
//!
//! A statement can wrongly count as having written nothing. That happens if it reads a view that calls a function that
//! writes, or if it reports 0 rows although one of its triggers has written.

use super::statement::Statement;
use super::transaction::Change;

/// These commands return their tag without a change of data.
const READS: &str = "BEGIN CLOSE DEALLOCATE DECLARE DISCARD EXPLAIN FETCH LISTEN LOCK MOVE PREPARE RELEASE RESET \
    SAVEPOINT SET SHOW START TABLE UNLISTEN";
/// These commands write only through what they run: a function, or a `WITH` clause.
const RUN_CODE: [&str; 8] = [
    "CALL", "COPY", "DO", "EXECUTE", "EXPLAIN", "SELECT", "VALUES", "WITH",
];

/// A message with which the server ends a command without an error.
#[derive(Clone, Copy)]
pub(super) enum Completion<'a> {
    /// CommandComplete, with its tag.
    Command(&'a str),
    EmptyQuery,
    /// PortalSuspended: an Execute has returned as many rows as the client has asked for.
    RowLimit,
    /// The result of a FunctionCall.
    Function,
}

/// What a command has done.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Tag {
    Commit,
    /// The first phase of a two-phase commit. It ends the transaction without a visible effect.
    PrepareTransaction,
    /// The second phase.
    CommitPrepared,
    Rollback,
    Savepoint,
    Release,
    RollbackToSavepoint,
    /// A command that does not control the transaction.
    Other(Writes),
}

#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(super) struct Writes {
    /// Whether data or the schema has changed.
    pub(super) change: Change,
    /// Whether rows have changed.
    pub(super) on_rows: Change,
    /// Whether a tag has counted the written rows, so that "no change" means a write that found no row.
    pub(super) is_counted: bool,
}

impl Tag {
    pub(super) fn of(completion: Completion, statement: &Statement) -> Tag {
        match completion {
            Completion::Command(tag) => Tag::parse(tag, statement),
            Completion::EmptyQuery => Tag::Other(Writes::default()),
            Completion::Function => Tag::parse("CALL", statement),
            // The rows of such a statement do not come from its write.
            Completion::RowLimit if statement.has_uncounted_writes => {
                Tag::parse("SELECT", statement)
            }
            // A write runs to its end before the server returns a row of it. So it has written at least that row.
            Completion::RowLimit => Tag::parse(&format!("{} 1", statement.verb), statement),
        }
    }

    fn parse(tag: &str, statement: &Statement) -> Tag {
        match tag.split(' ').next().unwrap_or_default() {
            "" => Tag::Other(Writes::default()),
            "PREPARE" if tag.starts_with("PREPARE TRANSACTION") => Tag::PrepareTransaction,
            "COMMIT" if tag == "COMMIT PREPARED" => Tag::CommitPrepared,
            "COMMIT" => Tag::Commit,
            // Both kinds of rollback have the same tag.
            "ROLLBACK" if statement.keeps_transaction => Tag::RollbackToSavepoint,
            "ROLLBACK" => Tag::Rollback,
            "SAVEPOINT" => Tag::Savepoint,
            "RELEASE" => Tag::Release,
            verb => Tag::Other(Writes::of(verb, tag, statement)),
        }
    }
}

impl Writes {
    /// `verb` is the first word of `tag`.
    fn of(verb: &str, tag: &str, statement: &Statement) -> Writes {
        let hidden = if statement.hides_writes {
            Change::Possible
        } else {
            Change::None
        };

        // The tag ends with the number of written rows.
        let is_counted = matches!(verb, "INSERT" | "UPDATE" | "DELETE" | "MERGE")
            || (verb == "COPY" && statement.is_write);
        let on_rows = if is_counted && !tag.ends_with(" 0") {
            Change::Certain
        } else if is_counted || RUN_CODE.contains(&verb) {
            hidden
        } else {
            Change::None
        };

        let change = if is_counted || !changes_more_than_rows(verb, statement) {
            on_rows
        } else if statement.is_conditional {
            Change::Possible
        } else {
            Change::Certain
        };

        Writes {
            change,
            on_rows,
            is_counted,
        }
    }
}

/// Any command that no list has counts as a write, such as `CREATE TABLE` or `GRANT`.
fn changes_more_than_rows(verb: &str, statement: &Statement) -> bool {
    // `CREATE TABLE AS` has the tag of a `SELECT`.
    if verb == "SELECT" {
        return statement.verb == "CREATE";
    }
    !RUN_CODE.contains(&verb) && !READS.split(' ').any(|read| read == verb)
}

#[cfg(test)]
mod tests {
    use super::*;
    use Change::{Certain, None, Possible};

    #[test]
    fn tag_and_statement_tell_the_change() {
        for (sql, tag, change, on_rows) in [
            ("delete from t", "DELETE 10", Certain, Certain),
            ("delete from t", "DELETE 0", None, None),
            ("delete from t where pay(a)", "DELETE 0", Possible, Possible),
            ("copy t from stdin", "COPY 2", Certain, Certain),
            ("copy t to stdout", "COPY 2", None, None),
            ("select pay(5)", "SELECT 1", Possible, Possible),
            ("create table u as table t", "SELECT 0", Certain, None),
            ("drop table if exists t", "DROP TABLE", Possible, None),
            ("set a = 1", "SET", None, None),
        ] {
            let Tag::Other(writes) = Tag::parse(tag, &Statement::parse(sql.as_bytes())) else {
                panic!("{tag} controls no transaction");
            };

            assert_eq!((writes.change, writes.on_rows), (change, on_rows), "{sql}");
        }
    }
}
