//! Follows one connection of PostgreSQL's protocol (its manual, "Message Flow"), and tells what became of each request.
//! It has no sockets, so that a fuzzer can drive it.
//!
//! A request is the start of the session, a Query, an Execute or a FunctionCall. The server answers in order:
//!
//! ```text
//! client:  Execute  Execute  Sync            Query
//! server:  Complete Complete ReadyForQuery   Complete Complete ReadyForQuery
//! ```
//!
//! A CommandComplete proves no effect, because the Sync behind it may commit, or fail to. So a request gets its outcome
//! from the transaction status in the next ReadyForQuery. Only if the client has not asked for one yet, as with a
//! cursor, does the request end earlier. The Sync that then commits it is a request of its own:
//!
//! ```text
//! client:  Execute Flush            Sync
//! server:                 Complete        ReadyForQuery
//! ```
//!
//! After an error the server skips all up to the next Sync.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use super::framing::{FIRST, Framer, Unreadable, field, strings};
use super::statement::Statement;
use super::transaction::{Change, Transaction};

/// The codes of the first message that ask for encryption.
pub(crate) const SSL_REQUEST: u32 = 80_877_103;
pub(crate) const GSS_REQUEST: u32 = 80_877_104;
const CANCEL_REQUEST: u32 = 80_877_102;

/// The method of the request that starts a session, with its authentication.
pub(crate) const CONNECT: &str = "CONNECT";

/// The method of a Sync that is a request.
const SYNC: &str = "SYNC";

/// The most prepared statements and portals that are remembered. Further ones have no name in reports.
const MAX_NAMES: usize = 4096;
/// The server ignores the rest of a name.
const MAX_NAME_BYTES: usize = 63;
/// The most requests that may wait for their outcome.
const MAX_WAITING: usize = 65_536;

/// These commands return their tag without a change of data.
const READS: &str = "BEGIN CLOSE DEALLOCATE DECLARE DISCARD EXPLAIN FETCH LISTEN LOCK MOVE PREPARE RELEASE RESET \
    SAVEPOINT SET SHOW START TABLE UNLISTEN";

/// What the client sends.
pub(crate) struct Request {
    pub(crate) statement: Arc<Statement>,
    /// For a commit: the last write of its transaction, or else the last statement.
    pub(crate) after: Option<Arc<Statement>>,
    /// Equal for requests with the same values.
    pub(crate) values: u64,
}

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

impl Outcome {
    fn of_commit(change: Change) -> Option<Outcome> {
        match change {
            Change::None => None,
            Change::Possible => Some(Outcome::MayHaveCommitted),
            Change::Certain => Some(Outcome::Committed),
        }
    }
}

/// A request that has ended. `T` is the caller's handle for it.
pub(crate) struct Ended<T> {
    pub(crate) handle: T,
    pub(crate) outcome: Outcome,
    /// Numbers the transactions of the connection.
    pub(crate) transaction: u64,
    /// Whether the request changed rows, for good or not.
    pub(crate) on_rows: Change,
    /// How many of the requests before it a rollback to a savepoint has undone.
    pub(crate) undone: u64,
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    /// Ends with a ReadyForQuery of its own.
    Query,
    Execute,
    Sync,
    /// A CopyDone or a CopyFail.
    CopyEnd,
}

struct Waiting<T> {
    kind: Kind,
    request: Option<(T, Arc<Statement>)>,
    seen: Seen,
}

/// What the answers to one request have shown so far.
#[derive(Default)]
struct Seen {
    /// Counts the requests of the connection.
    number: u64,
    transaction: u64,
    /// Whether it changed data or the schema.
    change: Change,
    on_rows: Change,
    /// Whether a tag has counted the rows that it wrote.
    is_counted: bool,
    /// How many of the savepoints in its text the server has passed.
    savepoints: usize,
    undone: u64,
    /// Set by an error, or by the end of its transaction.
    outcome: Option<Outcome>,
}

impl Seen {
    /// The later statements of a Query cannot undo that.
    fn has_committed(&self) -> bool {
        matches!(
            self.outcome,
            Some(Outcome::Committed | Outcome::MayHaveCommitted)
        )
    }

    fn undo(&mut self) {
        if !self.has_committed() {
            (self.change, self.on_rows, self.is_counted) = (Change::None, Change::None, false);
        }
    }
}

/// What the next Sync would commit, as the messages of the client tell it.
#[derive(Clone, Copy, PartialEq)]
enum Unsynced {
    Nothing,
    Statement,
    /// The client has asked for the answer to a statement before its commit.
    Flushed,
    /// In a transaction block, a Sync commits nothing.
    Block,
}

#[derive(Clone, Copy, PartialEq)]
enum Phase {
    First,
    /// The server answers a request for encryption with one byte.
    Asked,
    Started,
}

pub(crate) struct Session<T> {
    phase: Phase,
    client: Framer,
    server: Framer,
    statements: HashMap<Vec<u8>, Arc<Statement>>,
    portals: HashMap<Vec<u8>, (Arc<Statement>, u64)>,
    /// What the next commit is named after.
    latest: Option<Arc<Statement>>,
    /// The server has yet to finish these, oldest first.
    waiting: VecDeque<Waiting<T>>,
    /// How many of `waiting` get a ReadyForQuery.
    readies: usize,
    /// The server has finished these, but has not yet told the status of their transaction.
    finished: Vec<Waiting<T>>,
    /// During a copy from the client, the server ignores Sync.
    is_copying: bool,
    has_failed: bool,
    unsynced: Unsynced,
    last_number: u64,
    transaction: Transaction,
    /// The channel of a notification that the caller has yet to take.
    pub(crate) notified: Option<String>,
}

/// Returns the code of a message that begins a connection of this protocol.
pub(crate) fn first_code(start: [u8; 8]) -> Option<u32> {
    let [0, 0, high, low, a, b, c, d] = start else {
        return None;
    };
    let code = u32::from_be_bytes([a, b, c, d]);
    let is_known = code >> 16 == 3 || (CANCEL_REQUEST..=GSS_REQUEST).contains(&code);
    (is_known && u16::from_be_bytes([high, low]) >= 8).then_some(code)
}

fn remember<V>(names: &mut HashMap<Vec<u8>, V>, name: &[u8], value: V) {
    if names.len() < MAX_NAMES || name.is_empty() || names.contains_key(name) {
        names.insert(name.to_vec(), value);
    }
}

impl<T> Default for Session<T> {
    fn default() -> Session<T> {
        Session {
            phase: Phase::First,
            client: Framer::new(&[FIRST, b'Q', b'P', b'B', b'E', b'C', b'F']),
            server: Framer::new(b"ACEZ"),
            statements: HashMap::new(),
            portals: HashMap::new(),
            latest: None,
            waiting: VecDeque::new(),
            readies: 0,
            finished: Vec::new(),
            is_copying: false,
            has_failed: false,
            unsynced: Unsynced::Nothing,
            last_number: 0,
            transaction: Transaction::default(),
            notified: None,
        }
    }
}

impl<T> Session<T> {
    /// Takes bytes of the client up to the end of one message, and returns their number. If they complete a request,
    /// `begin` gives its handle.
    pub(crate) fn read_client(
        &mut self,
        bytes: &[u8],
        begin: impl FnOnce(&Request) -> T,
    ) -> Result<usize, Unreadable> {
        if self.phase == Phase::Asked || self.waiting.len() + self.finished.len() >= MAX_WAITING {
            return Err(Unreadable);
        }
        let (length, letter) = self.client.feed(bytes, self.phase == Phase::Started)?;
        if let Some((kind, sent)) = letter.and_then(|letter| self.client_message(letter)) {
            let request = sent.map(|(statement, values)| {
                let after = self.name_commit(&statement);
                self.note_unsynced(kind, &statement);
                self.last_number += 1;
                let request = Request {
                    statement,
                    after,
                    values,
                };
                (begin(&request), request.statement)
            });
            self.readies += usize::from(matches!(kind, Kind::Query | Kind::Sync));
            let seen = Seen {
                number: self.last_number,
                ..Seen::default()
            };
            self.waiting.push_back(Waiting {
                kind,
                request,
                seen,
            });
        }
        Ok(length)
    }

    /// Returns what waits for the server because of this message, with its statement and the hash of its values.
    #[expect(clippy::type_complexity, reason = "it has one caller")]
    fn client_message(&mut self, letter: u8) -> Option<(Kind, Option<(Arc<Statement>, u64)>)> {
        let body = self.client.body();
        let mut strings = strings(body);
        let (first, second) = (strings.next()?, strings.next().unwrap_or_default());
        let [name, second_name] = [first, second].map(|it| &it[..it.len().min(MAX_NAME_BYTES)]);
        let named = |verb| Arc::new(Statement::named(verb));
        match letter {
            FIRST => match u32::from_be_bytes(*body.first_chunk()?) {
                SSL_REQUEST | GSS_REQUEST => self.phase = Phase::Asked,
                // The server closes such a connection without an answer.
                CANCEL_REQUEST => {}
                _ => {
                    self.phase = Phase::Started;
                    return Some((Kind::Query, Some((named(CONNECT), 0))));
                }
            },
            b'Q' => {
                let statement = Arc::new(Statement::parse(first));
                return Some((Kind::Query, Some((statement, self.client.hash(0)))));
            }
            b'F' => return Some((Kind::Query, Some((named("FUNCTION"), self.client.hash(0))))),
            b'P' => remember(
                &mut self.statements,
                name,
                Arc::new(Statement::parse(second)),
            ),
            b'B' => {
                let known = self.statements.get(second_name).cloned();
                let values = self.client.hash(first.len() + second.len() + 2);
                let statement = known.unwrap_or_else(|| named("EXECUTE"));
                let values = values ^ statement.literals;
                remember(&mut self.portals, name, (statement, values));
            }
            b'E' => {
                let known = self.portals.get(name).cloned();
                return Some((Kind::Execute, known.or_else(|| Some((named("EXECUTE"), 0)))));
            }
            b'C' => match first.split_first()? {
                (b'S', name) => drop(self.statements.remove(name)),
                (_, name) => drop(self.portals.remove(name)),
            },
            b'H' if self.unsynced == Unsynced::Statement => self.unsynced = Unsynced::Flushed,
            b'S' if !self.is_copying => {
                let is_answered = self.waiting.is_empty() && self.finished.is_empty();
                let is_request = self.unsynced == Unsynced::Flushed
                    || (self.unsynced == Unsynced::Statement && is_answered);
                if self.unsynced != Unsynced::Block {
                    self.unsynced = Unsynced::Nothing;
                }
                return Some((Kind::Sync, is_request.then(|| (named(SYNC), 0))));
            }
            b'c' | b'f' if !std::mem::take(&mut self.is_copying) => {
                return Some((Kind::CopyEnd, None));
            }
            _ => {}
        }
        None
    }

    fn note_unsynced(&mut self, kind: Kind, statement: &Statement) {
        self.unsynced = match (&*statement.verb, self.unsynced) {
            ("BEGIN", _) => Unsynced::Block,
            ("COMMIT" | "ROLLBACK", _) if !statement.keeps_transaction => Unsynced::Nothing,
            (_, Unsynced::Block) => Unsynced::Block,
            // A Query commits by itself.
            _ if kind != Kind::Execute => Unsynced::Nothing,
            // Even a plain `SELECT` can write, behind a view.
            (_, Unsynced::Nothing) => Unsynced::Statement,
            (_, unsynced) => unsynced,
        };
    }

    fn name_commit(&mut self, statement: &Arc<Statement>) -> Option<Arc<Statement>> {
        let rank = |it: &Statement| (it.is_write, it.may_write());
        match &*statement.verb {
            "COMMIT" | SYNC => return self.latest.take().filter(|_| !statement.may_write()),
            "BEGIN" | "ROLLBACK" | CONNECT if !statement.keeps_transaction => self.latest = None,
            _ if (self.latest.as_deref()).is_none_or(|latest| rank(latest) <= rank(statement)) => {
                self.latest = Some(statement.clone());
            }
            _ => {}
        }
        None
    }

    /// Takes bytes of the server up to the end of one message, and returns their number. Adds the requests that they
    /// end to `ended`.
    pub(crate) fn read_server(
        &mut self,
        bytes: &[u8],
        ended: &mut Vec<Ended<T>>,
    ) -> Result<usize, Unreadable> {
        if self.phase == Phase::Asked {
            // Any other answer begins the encryption, or ends the connection.
            bytes.starts_with(b"N").then_some(()).ok_or(Unreadable)?;
            self.phase = Phase::First;
            return Ok(1);
        }
        let (length, letter) = self.server.feed(bytes, true)?;
        match letter {
            // CommandComplete, EmptyQueryResponse, PortalSuspended and FunctionCallResponse
            Some(letter @ (b'C' | b'I' | b's' | b'V')) => self.complete(letter, ended),
            // The id of the sending process precedes the channel.
            Some(b'A') => {
                let channel = strings(self.server.body().get(4..).unwrap_or_default()).next();
                self.notified = channel.map(|it| String::from_utf8_lossy(it).into_owned());
            }
            Some(b'E') => self.fail(ended),
            Some(b'G' | b'W') => self.begin_copy(),
            Some(b'Z') => self.ready(ended),
            _ => {}
        }
        Ok(length)
    }

    /// Whether the server has reported a success, and owes the ReadyForQuery that tells its effect.
    pub(crate) fn awaits_status(&self) -> bool {
        let is_last = |next: &Waiting<T>| next.kind == Kind::Sync;
        !self.finished.is_empty() && self.waiting.front().is_some_and(is_last)
    }

    pub(crate) fn owes_answer(&self) -> bool {
        !self.waiting.is_empty()
    }

    fn complete(&mut self, letter: u8, ended: &mut Vec<Ended<T>>) {
        self.drop_copy_ends();
        let Some(mut current) = self.waiting.pop_front() else {
            return;
        };
        let tag = String::from_utf8_lossy(strings(self.server.body()).next().unwrap_or_default())
            .into_owned();
        if let Some((_, statement)) = &current.request {
            let tag = match letter {
                // A write runs to its end before the server returns a row of it, and then stops at the limit of rows.
                b's' if statement.has_uncounted_writes => "SELECT".to_owned(),
                b's' => format!("{} 1", statement.verb),
                b'V' => "CALL".to_owned(),
                _ => tag,
            };
            self.read_tag(&tag, statement, &mut current.seen);
        }
        if current.kind != Kind::Execute {
            return self.waiting.push_front(current);
        }
        self.finished.push(current);
        if self.readies == 0 {
            self.end_finished(None, ended);
        }
    }

    fn read_tag(&mut self, tag: &str, statement: &Statement, seen: &mut Seen) {
        if !seen.has_committed() {
            seen.transaction = self.transaction.number;
        }
        match tag.split(' ').next().unwrap_or_default() {
            "PREPARE" if tag.starts_with("PREPARE TRANSACTION") => {
                seen.undo();
                self.end_transaction(|_| Some(Outcome::Executed));
            }
            "COMMIT" => {
                let change = match tag {
                    "COMMIT PREPARED" => Change::Certain,
                    _ => self.transaction.change,
                };
                if seen.outcome != Some(Outcome::Committed) {
                    seen.outcome = Outcome::of_commit(change).or(seen.outcome.take());
                }
                self.end_transaction(Outcome::of_commit);
            }
            "ROLLBACK" if !statement.keeps_transaction => {
                seen.undo();
                if statement.verb == "COMMIT" && !seen.has_committed() {
                    seen.outcome = Some(Outcome::RolledBack);
                }
                self.end_transaction(|_| Some(Outcome::RolledBack));
            }
            verb @ ("SAVEPOINT" | "RELEASE" | "ROLLBACK") => {
                self.read_savepoint(verb, statement, seen)
            }
            verb => self.read_write(verb, tag.ends_with(" 0"), statement, seen),
        }
    }

    fn read_savepoint(&mut self, verb: &str, statement: &Statement, seen: &mut Seen) {
        let name = statement.savepoints.get(seen.savepoints).copied();
        seen.savepoints += 1;
        match verb {
            "SAVEPOINT" => self.transaction.save(name, seen.number),
            "RELEASE" => self.transaction.release(name),
            _ => {
                let saved_by = self.transaction.roll_back_to(name).unwrap_or(seen.number);
                let finished = self.finished.iter_mut().rev().map(|it| &mut it.seen);
                finished
                    .take_while(|it| it.number > saved_by)
                    .for_each(Seen::undo);
                seen.undone = seen.undone.max((seen.number - saved_by).saturating_sub(1));
                seen.change = seen.change.min(self.transaction.change);
                seen.on_rows = seen.on_rows.min(seen.change);
            }
        }
    }

    fn read_write(
        &mut self,
        verb: &str,
        has_no_rows: bool,
        statement: &Statement,
        seen: &mut Seen,
    ) {
        let is_counted = matches!(verb, "INSERT" | "UPDATE" | "DELETE" | "MERGE")
            || (verb == "COPY" && statement.is_write);
        let runs_code = is_counted
            || matches!(
                verb,
                "CALL" | "COPY" | "DO" | "EXECUTE" | "EXPLAIN" | "SELECT" | "VALUES" | "WITH"
            );
        let on_rows = match () {
            () if is_counted && !has_no_rows => Change::Certain,
            () if runs_code && statement.hides_writes => Change::Possible,
            () => Change::None,
        };
        // `CREATE TABLE AS` has the tag of a `SELECT`.
        let is_other_write = match verb {
            "SELECT" => statement.verb == "CREATE",
            _ => !runs_code && !verb.is_empty() && !READS.split(' ').any(|read| read == verb),
        };
        let change = match is_other_write {
            true if statement.is_conditional => Change::Possible,
            true => Change::Certain,
            false => on_rows,
        };
        self.transaction.change = self.transaction.change.max(change);
        // After a commit in the same Query, the write belongs to a transaction that may never commit.
        let most = if seen.has_committed() {
            Change::Possible
        } else {
            Change::Certain
        };
        seen.on_rows = seen.on_rows.max(on_rows.min(most));
        seen.change = seen.change.max(change);
        seen.is_counted |= is_counted;
    }

    /// Gives each finished write of the present transaction the `outcome` for its change.
    fn end_transaction(&mut self, outcome: fn(Change) -> Option<Outcome>) {
        let number = self.transaction.number;
        let members = self.finished.iter_mut().rev().map(|it| &mut it.seen);
        for member in members.take_while(|member| member.transaction == number) {
            if member.change > Change::None && member.outcome.is_none() {
                member.outcome = outcome(member.change);
            }
        }
        self.transaction.end();
    }

    fn fail(&mut self, ended: &mut Vec<Ended<T>>) {
        self.drop_copy_ends();
        (self.is_copying, self.has_failed) = (false, true);
        let failure = Outcome::Failed(field(self.server.body(), b'C'));
        // At a Sync, the commit of the requests before it has failed.
        let is_at_sync = self
            .waiting
            .front()
            .is_none_or(|next| next.kind == Kind::Sync);
        let failed = match is_at_sync {
            true => {
                if let Some(sync) = self.waiting.front_mut() {
                    sync.seen.outcome = Some(failure.clone());
                }
                self.finished.last_mut()
            }
            false => self.waiting.front_mut(),
        };
        // The first statements of a Query may have committed.
        if let Some(failed) = failed.filter(|it| !it.seen.has_committed()) {
            (failed.seen.outcome, failed.seen.transaction) =
                (Some(failure), self.transaction.number);
        }
        // The server sends an error at once, and may never send a ReadyForQuery after it.
        self.end_finished(None, ended);
        if let Some(failed) = self.waiting.front_mut().filter(|_| !is_at_sync) {
            let (request, seen) = (failed.request.take(), std::mem::take(&mut failed.seen));
            let kind = failed.kind;
            self.finished.push(Waiting {
                kind,
                request,
                seen,
            });
            self.end_finished(None, ended);
        }
    }

    fn begin_copy(&mut self) {
        self.drop_copy_ends();
        let mut is_before_end = true;
        let before = self.waiting.len();
        self.waiting.retain(|next| {
            is_before_end &= next.kind != Kind::CopyEnd;
            !(is_before_end && next.kind == Kind::Sync)
        });
        self.readies -= before - self.waiting.len();
        self.is_copying = is_before_end;
    }

    fn drop_copy_ends(&mut self) {
        while self
            .waiting
            .front()
            .is_some_and(|next| next.kind == Kind::CopyEnd)
        {
            self.waiting.pop_front();
        }
    }

    fn ready(&mut self, ended: &mut Vec<Ended<T>>) {
        let mut skips = false;
        while self.readies > 0
            && let Some(mut next) = self.waiting.pop_front()
        {
            skips |= next.kind == Kind::Execute;
            let is_last = next.kind == Kind::Sync || (next.kind == Kind::Query && !skips);
            self.readies -= usize::from(matches!(next.kind, Kind::Query | Kind::Sync));
            if skips {
                next.seen.outcome.get_or_insert(Outcome::Skipped);
            }
            if next.kind == Kind::Sync {
                next.seen.transaction = self.transaction.number;
            }
            self.finished.push(next);
            if is_last {
                break;
            }
        }
        let is_idle = self.server.body() == b"I";
        // A Sync or a Query also commits the writes that have ended before it.
        if let Some(Waiting { seen, .. }) = self.finished.last_mut()
            && (is_idle && !self.has_failed)
            && (seen.outcome.is_none() && seen.change < self.transaction.change)
        {
            seen.outcome = Outcome::of_commit(self.transaction.change);
        }
        self.end_finished(Some(is_idle), ended);
        self.has_failed = false;
        if self.waiting.is_empty() && (!is_idle || self.unsynced == Unsynced::Block) {
            self.unsynced = if is_idle {
                Unsynced::Nothing
            } else {
                Unsynced::Block
            };
        }
        if is_idle {
            self.transaction.end();
            self.latest.take_if(|_| self.waiting.is_empty());
        }
    }

    /// `is_idle` is the status in a ReadyForQuery, if one has come.
    fn end_finished(&mut self, is_idle: Option<bool>, ended: &mut Vec<Ended<T>>) {
        for Waiting { request, seen, .. } in self.finished.drain(..) {
            let Some((handle, _)) = request else { continue };
            let is_present = seen.transaction == self.transaction.number;
            let (is_open, has_changed) = (
                is_present && is_idle != Some(true),
                seen.change > Change::None,
            );
            let outcome = match seen.outcome {
                Some(outcome) => outcome,
                None if !is_present => Outcome::Executed,
                None if self.has_failed && self.transaction.has_savepoint() => Outcome::Executed,
                None if self.has_failed && has_changed => Outcome::RolledBack,
                None if !has_changed && seen.is_counted => Outcome::ChangedNothing,
                // What the client has already sent may still commit the transaction.
                None if is_open && !self.waiting.is_empty() => Outcome::Executed,
                None if is_open && (has_changed || is_idle.is_some()) => Outcome::InTransaction,
                None => match seen.change {
                    Change::Certain => Outcome::Autocommitted,
                    Change::Possible => Outcome::MayHaveCommitted,
                    Change::None => Outcome::Executed,
                },
            };
            ended.push(Ended {
                handle,
                outcome,
                transaction: seen.transaction,
                on_rows: seen.on_rows,
                undone: seen.undone,
            });
        }
    }
}
