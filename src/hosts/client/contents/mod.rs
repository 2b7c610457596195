//! Reads, saves and restores all data of a PostgreSQL or a Redis that `cluster` has started for this purpose.
//!
//! Both kinds of data become [`Table`]s of text, so that one comparison serves them. These requests go to the server's
//! own port, and so no proxy counts them.

mod postgres;
mod redis;

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use crate::hosts::client::data::RequestError;
use postgres::Postgres;
use redis::Redis;

/// The limits of what one comparison reads from a server.
const MAX_ROWS: usize = 2_000_000;
const MAX_BYTES: usize = 1 << 30;

/// Parts the cells of a row, and stands for a null. A value that has one of these gets an escape in its place.
const SEPARATOR: char = '\u{1f}';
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

type Answer<T> = Result<T, ContentsError>;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TableKind {
    Table,
    /// The definitions of a table, or of all other objects.
    Schema,
    /// A key of Redis, or one field of a hash.
    Key,
    ExpiringKey,
    /// The output of a command.
    Lines,
}

pub(crate) struct Table {
    pub(crate) kind: TableKind,
    pub(crate) name: String,
    /// Further names by which a pattern selects it, such as the key of a field.
    pub(crate) aliases: Vec<String>,
    pub(crate) columns: Vec<Column>,
    pub(crate) references: Vec<Reference>,
    pub(crate) rows: Rows,
}

pub(crate) struct Column {
    pub(crate) name: String,
    /// Whether a sequence gives its values.
    pub(crate) is_serial: bool,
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
    text: String,
    ends: Vec<usize>,
}

impl Table {
    pub(crate) fn new(kind: TableKind, name: String, columns: &[impl ToString]) -> Table {
        let column = |name: String| Column {
            name,
            is_serial: false,
        };
        Table {
            kind,
            name,
            aliases: Vec::new(),
            columns: columns
                .iter()
                .map(ToString::to_string)
                .map(column)
                .collect(),
            references: Vec::new(),
            rows: Rows::default(),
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

    pub(crate) fn cells(row: &str) -> impl Iterator<Item = &str> {
        row.split_terminator(SEPARATOR)
    }
}

/// Counts what has been read.
#[derive(Default)]
struct Size {
    rows: usize,
    bytes: usize,
}

impl Size {
    fn add(&mut self, rows: usize, bytes: usize) -> Answer<()> {
        (self.rows, self.bytes) = (self.rows + rows, self.bytes + bytes);
        (self.rows <= MAX_ROWS && self.bytes <= MAX_BYTES)
            .then_some(())
            .ok_or(ContentsError::TooLarge)
    }
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum DatabaseKind {
    Postgres,
    Redis,
}

pub(crate) enum Database {
    Postgres(Postgres),
    Redis(Redis),
}

/// What another server needs to begin with the same data. For PostgreSQL, that is a copy of its directory.
#[derive(Clone, Default)]
pub(crate) struct Saved(Arc<redis::Dump>);

/// Decides by its names and columns whether a table is read.
pub(crate) type Wanted<'a> = &'a dyn Fn(&Table) -> bool;

impl Database {
    /// Waits until the server behind `front` answers.
    pub(crate) async fn open(kind: DatabaseKind, front: SocketAddr) -> Answer<Database> {
        Ok(match kind {
            DatabaseKind::Postgres => Database::Postgres(Postgres::open(front).await?),
            DatabaseKind::Redis => Database::Redis(Redis::open(front).await?),
        })
    }

    /// Returns the server's own port.
    pub(crate) fn address(&self) -> SocketAddr {
        match self {
            Database::Postgres(it) => it.address,
            Database::Redis(it) => it.address,
        }
    }

    /// Hands the data on to other servers. This one takes no further request. `directory` is that of its node.
    pub(crate) async fn save(&self, directory: &Path) -> Answer<Saved> {
        match self {
            Database::Postgres(it) => it.shut_down(directory).await.map(|()| Saved::default()),
            Database::Redis(it) => Ok(Saved(it.dump().await?.into())),
        }
    }

    /// Whether [`restore`](Database::restore) can undo all that has happened.
    pub(crate) async fn can_restore(&self) -> Answer<bool> {
        match self {
            Database::Postgres(it) => it.can_restore().await,
            Database::Redis(_) => Ok(true),
        }
    }

    /// Goes back to the data with which the server began.
    pub(crate) async fn restore(&self, saved: &Saved) -> Answer<()> {
        self.end_sessions().await?;
        match self {
            Database::Postgres(it) => it.restore().await,
            Database::Redis(it) => it.restore(&saved.0).await,
        }
    }

    /// Returns a text that changes with each durable change, also with one inside a function or a script.
    pub(crate) async fn version(&self) -> Answer<String> {
        match self {
            Database::Postgres(it) => it.version().await,
            Database::Redis(it) => it.version().await,
        }
    }

    /// Returns when the sessions of dead clients are gone, and with them their locks and their last statements.
    pub(crate) async fn end_sessions(&self) -> Answer<()> {
        match self {
            Database::Postgres(it) => it.end_sessions().await,
            Database::Redis(it) => it.end_sessions().await,
        }
    }

    pub(crate) async fn has_session_waiting_for_lock(&self) -> Answer<bool> {
        match self {
            Database::Postgres(it) => it.has_session_waiting_for_lock().await,
            Database::Redis(_) => Ok(false),
        }
    }

    /// Leaves a gap in each sequence, as a transaction does that is rolled back.
    pub(crate) async fn advance_sequences(&self) -> Answer<()> {
        match self {
            Database::Postgres(it) => it.advance_sequences().await,
            Database::Redis(_) => Ok(()),
        }
    }

    pub(crate) async fn read(&self, wanted: Wanted<'_>) -> Answer<Vec<Table>> {
        match self {
            Database::Postgres(it) => it.read(wanted).await,
            Database::Redis(it) => it.read(wanted).await,
        }
    }
}
