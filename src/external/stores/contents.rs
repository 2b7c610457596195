//! Reads, saves and restores all data of a PostgreSQL or a Redis that `cluster` has started for this purpose.
//!
//! Both kinds of data become [`Table`]s of text, so that one comparison serves them. These requests go to the server's
//! own port, and so no proxy counts them.
//!
//! One server may hold at most 2,000,000 rows and 1 GiB.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::base::task::{LocalBoxFuture, boxed_local};
use crate::client::data::RequestError;
use crate::external::stores::redis::contents::Dump;

/// The limits of what one comparison reads from a server.
pub(super) const MAX_ROWS: usize = 2_000_000;
const MAX_BYTES: usize = 1 << 30;

/// Ends each cell of a row. A value that contains it gets an escape in its place.
const SEPARATOR: char = '\u{1f}';
/// The text of a cell that is null.
pub(crate) const NULL: &str = "\u{1e}";

#[derive(Debug, thiserror::Error)]
pub(crate) enum ContentsError {
    #[error("the data has more than 2,000,000 rows or 1 GiB, which is too much to compare")]
    TooLarge,
    #[error("the server did not give or take its data: {0}")]
    Server(String),
}

impl From<RequestError> for ContentsError {
    fn from(error: RequestError) -> ContentsError {
        ContentsError::Server(match error {
            RequestError::ConnectionRefused => "it refused the connection".to_owned(),
            RequestError::OutcomeUnknown(why)
            | RequestError::Unavailable(why)
            | RequestError::UnexpectedResponse(why) => why,
        })
    }
}

pub(super) type ContentsResult<T> = Result<T, ContentsError>;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum TableKind {
    Table,
    /// The definitions of a table, or of all other objects.
    Schema,
    /// A key of Redis, or one field of a hash.
    Key,
    /// The time at which a key or a field expires.
    Expiry,
    /// The output of a command.
    Lines,
}

/// A table of a database, or other data in the form of one.
pub(crate) struct Table {
    pub(crate) kind: TableKind,
    pub(crate) name: String,
    /// Further names by which a pattern selects it, such as the key of a field.
    pub(crate) aliases: Vec<String>,
    /// The key to which a field or the groups of a stream belong.
    pub(crate) part_of: Option<String>,
    pub(crate) columns: Vec<Column>,
    pub(crate) references: Vec<Reference>,
    pub(crate) rows: Rows,
    pub(crate) expiry: Option<Expiry>,
    /// Whether it is a list.
    pub(crate) is_ordered: bool,
    /// Whether the server says that the run has neither updated nor deleted a row.
    pub(crate) has_only_grown: bool,
    /// The type of a key that the run has written to, if we cannot read values of that type.
    pub(crate) unreadable_type: Option<String>,
}

#[derive(Clone)]
pub(crate) struct Expiry {
    /// The name of the key, or of the field of a hash that expires before its key.
    pub(crate) key: String,
    pub(crate) left: Duration,
}

pub(crate) struct Column {
    pub(crate) name: String,
    /// Whether a sequence gives its values.
    pub(crate) is_serial: bool,
}

impl Column {
    pub(super) fn named(name: impl Into<String>) -> Column {
        Column {
            name: name.into(),
            is_serial: false,
        }
    }
}

/// A foreign key. The numbers are positions of columns.
pub(crate) struct Reference {
    pub(crate) columns: Vec<usize>,
    pub(crate) table: String,
    pub(crate) targets: Vec<usize>,
}

/// All rows in one text, which takes a fraction of the memory of a string for each cell.
#[derive(Default)]
pub(crate) struct Rows {
    pub(super) text: String,
    /// Where each row ends in `text`.
    ends: Vec<usize>,
}

impl Table {
    pub(crate) fn new(kind: TableKind, name: String, columns: &[impl ToString]) -> Table {
        Table {
            kind,
            name,
            aliases: Vec::new(),
            part_of: None,
            columns: columns
                .iter()
                .map(|name| Column::named(name.to_string()))
                .collect(),
            references: Vec::new(),
            rows: Rows::default(),
            expiry: None,
            is_ordered: false,
            has_only_grown: false,
            unreadable_type: None,
        }
    }
}

impl Rows {
    pub(crate) fn push(&mut self, cells: impl IntoIterator<Item: AsRef<str>>) {
        for cell in cells {
            match cell.as_ref() {
                cell if cell.contains(SEPARATOR) => self.text += &cell.replace(SEPARATOR, "\\x1f"),
                cell => self.text += cell,
            }
            self.text.push(SEPARATOR);
        }
        self.ends.push(self.text.len());
    }

    pub(crate) fn len(&self) -> usize {
        self.ends.len()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &str> {
        let starts = [&0].into_iter().chain(&self.ends);
        starts
            .zip(&self.ends)
            .map(|(start, end)| &self.text[*start..*end])
    }

    /// Splits a row that [`iter`](Rows::iter) has returned.
    pub(crate) fn cells(row: &str) -> impl Iterator<Item = &str> {
        row.split_terminator(SEPARATOR)
    }
}

/// Counts what has been read.
#[derive(Default)]
pub(super) struct Size {
    rows: usize,
    bytes: usize,
}

impl Size {
    pub(super) fn add(&mut self, rows: usize, bytes: usize) -> ContentsResult<()> {
        self.rows += rows;
        self.bytes += bytes;
        self.check()
    }

    pub(super) fn check(&self) -> ContentsResult<()> {
        if self.rows > MAX_ROWS || self.bytes > MAX_BYTES {
            return Err(ContentsError::TooLarge);
        }
        Ok(())
    }
}

/// What another server needs to begin with the same data.
#[derive(Clone, Default)]
pub(crate) enum Saved {
    #[default]
    Nothing,
    /// A copy of the directory of the node.
    Directory,
    Keys(Arc<Dump>),
}

/// Decides by its names and columns whether a table is read.
pub(crate) type Wanted<'a> = &'a dyn Fn(&Table) -> bool;

/// A statement that has been working for a while, or the latest one of a transaction that has written.
pub(crate) struct Work {
    /// Equal for the polls of a worker.
    pub(crate) kind: String,
    /// Tells one statement from the next.
    pub(crate) began: String,
    pub(crate) is_running: bool,
}

/// A key of Redis, or a field of a hash, that holds an integer. The command may take ids from it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Counter {
    pub(super) database: String,
    pub(super) key: Vec<u8>,
    pub(super) field: Option<Vec<u8>>,
}

impl fmt::Display for Counter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&String::from_utf8_lossy(&self.key))?;

        match &self.field {
            Some(field) => write!(f, ".{}", String::from_utf8_lossy(field)),
            None => Ok(()),
        }
    }
}

/// What a crash test needs of a server. The defaults suit one that has no locks, sequences or long statements.
pub(crate) trait Contents {
    /// Returns the server's own port.
    fn address(&self) -> SocketAddr;

    /// Hands the data on to other servers. This one takes no further request. `directory` is that of its node.
    fn save<'a>(&'a self, directory: &'a Path) -> LocalBoxFuture<'a, ContentsResult<Saved>>;

    /// Whether [`restore`](Contents::restore) can undo all that has happened.
    fn can_restore(&self) -> LocalBoxFuture<'_, ContentsResult<bool>> {
        boxed_local(async move { Ok(true) })
    }

    /// Goes back to the data with which the server began. Its sessions must have ended.
    fn restore<'a>(&'a self, saved: &'a Saved) -> LocalBoxFuture<'a, ContentsResult<()>>;

    /// Notes the initial data of a run, so that [`read`](Contents::read) can tell what the run has written to.
    fn begin_run(&self) -> LocalBoxFuture<'_, ContentsResult<()>> {
        boxed_local(async move { Ok(()) })
    }

    /// Returns a text that changes with each durable change, also with one inside a function or a script.
    fn version(&self) -> LocalBoxFuture<'_, ContentsResult<String>>;

    /// Returns when the sessions of dead clients are gone, and with them their locks and their last statements.
    fn end_sessions(&self) -> LocalBoxFuture<'_, ContentsResult<()>>;

    /// Whether a session waits for a lock of another one that has been open for at least `age`.
    fn has_session_waiting_for_lock(
        &self,
        _age: Duration,
    ) -> LocalBoxFuture<'_, ContentsResult<bool>> {
        boxed_local(async move { Ok(false) })
    }

    /// Leaves a gap in each sequence, as a transaction does that is rolled back.
    fn advance_sequences(&self) -> LocalBoxFuture<'_, ContentsResult<()>> {
        boxed_local(async move { Ok(()) })
    }

    /// Returns all counters with their values, whatever the patterns of the user select.
    fn counters(&self) -> LocalBoxFuture<'_, ContentsResult<BTreeMap<Counter, i64>>> {
        boxed_local(async move { Ok(BTreeMap::new()) })
    }

    /// Leaves a gap in a counter, as a command does that is killed before it has used its id.
    fn advance_counter<'a>(
        &'a self,
        _counter: &'a Counter,
    ) -> LocalBoxFuture<'a, ContentsResult<()>> {
        boxed_local(async move { Ok(()) })
    }

    /// Returns the work that does not yet show in the data.
    fn work(&self) -> LocalBoxFuture<'_, ContentsResult<Vec<Work>>> {
        boxed_local(async move { Ok(Vec::new()) })
    }

    /// Makes the next statement that is not atomic, such as `CREATE INDEX CONCURRENTLY`, wait halfway, as long as the
    /// returned value lives.
    fn obstruct(&self) -> LocalBoxFuture<'_, ContentsResult<Box<dyn Any>>> {
        boxed_local(async move { Ok(Box::new(()) as Box<dyn Any>) })
    }

    /// Cancels a statement that waits for [`obstruct`](Contents::obstruct). Returns whether there was one.
    fn cancel_obstructed(&self) -> LocalBoxFuture<'_, ContentsResult<bool>> {
        boxed_local(async move { Ok(false) })
    }

    /// Returns the `wanted` tables with their rows.
    fn read<'a>(&'a self, wanted: Wanted<'a>) -> LocalBoxFuture<'a, ContentsResult<Vec<Table>>>;

    /// Names the kinds of data that the server has now, and that [`read`](Contents::read) never returns.
    fn unread_kinds(&self) -> LocalBoxFuture<'_, ContentsResult<Vec<String>>>;

    /// Like [`read`](Contents::read) while the command runs. It only has to show whether something has changed.
    fn glance<'a>(&'a self, wanted: Wanted<'a>) -> LocalBoxFuture<'a, ContentsResult<Vec<Table>>> {
        boxed_local(async move { self.read(wanted).await })
    }
}
