//! Matches the server's answers with the client's messages. A client need not wait, but the server answers in order:
//!
//! ```text
//! client:  Execute  Execute  Sync            Query
//! server:  Complete Complete ReadyForQuery   Complete Complete ReadyForQuery
//! ```
//!
//! A message moves from `waiting` to `finished` when the server has run it. It ends at the next ReadyForQuery, whose
//! status tells whether its transaction has committed. It ends earlier in two cases: at an error, and if the client has
//! not asked for a ReadyForQuery yet. After an error, the server skips all messages up to the next Sync.
//!
//! Parse and Bind are not queued. So an error of theirs goes to the next message that is, usually their Execute.

use std::collections::VecDeque;
use std::mem;
use std::sync::Arc;

use super::outcome::{Context, Ended, Evidence, Outcome};
use super::statement::Statement;
use super::tag::{Completion, Tag};
use super::transaction::{Change, Status, Transaction};

/// The most messages that may wait for their outcome.
const MAX_MESSAGES: usize = 65_536;

/// A message of the client, by how the server answers it.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Kind {
    /// Gets a completion for each of its commands, and a ReadyForQuery.
    Query,
    /// Gets one completion.
    Execute,
    /// Gets a ReadyForQuery.
    Sync,
    /// A CopyDone or a CopyFail gets nothing. It marks which Syncs the client has sent during a copy.
    CopyEnd,
}

impl Kind {
    fn gets_ready(self) -> bool {
        matches!(self, Kind::Query | Kind::Sync)
    }
}

struct Message<T> {
    kind: Kind,
    /// `None` for a message that is no request, and for one whose request has ended.
    request: Option<Request<T>>,
    /// Counts the requests of the connection, up to this message.
    number: u64,
    /// How many of the savepoints in its text the server has passed.
    passed_savepoints: usize,
    evidence: Evidence,
}

struct Request<T> {
    handle: T,
    statement: Arc<Statement>,
}

impl<T> Message<T> {
    fn new(kind: Kind, request: Option<Request<T>>, number: u64) -> Message<T> {
        Message {
            kind,
            request,
            number,
            passed_savepoints: 0,
            evidence: Evidence::default(),
        }
    }

    /// Moves the request and its evidence into a new message, and leaves this one without a request.
    fn take_request(&mut self) -> Message<T> {
        let mut taken = Message::new(self.kind, self.request.take(), self.number);
        taken.evidence = mem::take(&mut self.evidence);
        taken
    }

    /// Returns the name in the savepoint command that the server has just completed.
    fn pass_savepoint(&mut self, statement: &Statement) -> Option<u64> {
        let name = statement.savepoints.get(self.passed_savepoints).copied();
        self.passed_savepoints += 1;
        name
    }
}

pub(super) struct Pipeline<T> {
    /// The server has yet to finish these, oldest first.
    waiting: VecDeque<Message<T>>,
    /// How many of `waiting` get a ReadyForQuery.
    owed_readies: usize,
    /// The server has finished these, but has not yet told the status of their transaction.
    finished: Vec<Message<T>>,
    requests: u64,
    /// Whether the server reads the data of a copy, and the client has yet to end it.
    is_copying: bool,
    /// Whether the server has sent an error since the last ReadyForQuery.
    has_failed: bool,
    transaction: Transaction,
}

impl<T> Pipeline<T> {
    pub(super) fn new() -> Pipeline<T> {
        Pipeline {
            waiting: VecDeque::new(),
            owed_readies: 0,
            finished: Vec::new(),
            requests: 0,
            is_copying: false,
            has_failed: false,
            transaction: Transaction::default(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.finished.is_empty()
    }

    pub(super) fn is_full(&self) -> bool {
        self.waiting.len() + self.finished.len() >= MAX_MESSAGES
    }

    pub(super) fn is_copying(&self) -> bool {
        self.is_copying
    }

    pub(super) fn owes_answer(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Whether finished requests wait only for the answer to a Sync.
    pub(super) fn awaits_status(&self) -> bool {
        !self.finished.is_empty() && self.next_kind() == Some(Kind::Sync)
    }

    fn next_kind(&self) -> Option<Kind> {
        Some(self.waiting.front()?.kind)
    }

    pub(super) fn push_request(&mut self, kind: Kind, handle: T, statement: Arc<Statement>) {
        self.requests += 1;
        self.push(kind, Some(Request { handle, statement }));
    }

    /// Adds a Sync that is no request.
    pub(super) fn push_sync(&mut self) {
        self.push(Kind::Sync, None);
    }

    fn push(&mut self, kind: Kind, request: Option<Request<T>>) {
        if kind.gets_ready() {
            self.owed_readies += 1;
        }
        self.waiting
            .push_back(Message::new(kind, request, self.requests));
    }

    /// The client has sent the end of a copy, perhaps before the server has begun it.
    pub(super) fn on_copy_end(&mut self) {
        if self.is_copying {
            self.is_copying = false;
        } else {
            self.push(Kind::CopyEnd, None);
        }
    }

    /// The server has begun a copy from the client. It ignores each Sync up to the end of that copy.
    pub(super) fn on_copy_start(&mut self) {
        self.drop_copy_ends();

        let before = self.waiting.len();
        let mut is_in_copy = true;
        self.waiting.retain(|message| {
            is_in_copy &= message.kind != Kind::CopyEnd;
            !(is_in_copy && message.kind == Kind::Sync)
        });

        self.owed_readies -= before - self.waiting.len();
        self.is_copying = is_in_copy;
    }

    fn drop_copy_ends(&mut self) {
        while self.next_kind() == Some(Kind::CopyEnd) {
            self.waiting.pop_front();
        }
    }

    pub(super) fn on_completion(&mut self, completion: Completion, ended: &mut Vec<Ended<T>>) {
        self.drop_copy_ends();
        let Some(mut message) = self.waiting.pop_front() else {
            return;
        };

        if let Some(request) = &message.request {
            let statement = request.statement.clone();
            self.apply(Tag::of(completion, &statement), &statement, &mut message);
        }

        // A Query may have further commands.
        if message.kind != Kind::Execute {
            self.waiting.push_front(message);
            return;
        }

        self.finished.push(message);
        if self.owed_readies == 0 {
            self.end_finished(None, ended);
        }
    }

    /// Applies one completed command of `message` to its evidence, and to the transaction.
    fn apply(&mut self, tag: Tag, statement: &Statement, message: &mut Message<T>) {
        let evidence = &mut message.evidence;
        if !evidence.has_committed() {
            evidence.transaction = self.transaction.number;
        }

        match tag {
            Tag::Other(writes) => {
                evidence.add(writes);
                self.transaction.change = self.transaction.change.max(writes.change);
            }

            Tag::Commit => {
                evidence.commit(self.transaction.change);
                self.commit_transaction();
            }
            // The prepared transaction may be that of another connection, so assume that it has written.
            Tag::CommitPrepared => {
                evidence.commit(Change::Certain);
                self.commit_transaction();
            }
            Tag::PrepareTransaction => {
                evidence.undo();
                self.abandon_transaction(Outcome::Executed);
            }
            Tag::Rollback => {
                evidence.undo();
                if statement.verb == "COMMIT" {
                    evidence.refuse_commit();
                }
                self.abandon_transaction(Outcome::RolledBack);
            }

            Tag::Savepoint => {
                let name = message.pass_savepoint(statement);
                self.transaction.save(name, message.number);
            }
            Tag::Release => self.transaction.release(message.pass_savepoint(statement)),
            Tag::RollbackToSavepoint => {
                let name = message.pass_savepoint(statement);
                self.roll_back_to(name, message);
            }
        }
    }

    fn commit_transaction(&mut self) {
        for evidence in self.unsettled_writes() {
            evidence.commit(evidence.writes.change);
        }
        self.transaction.end();
    }

    /// Ends the transaction without a commit, and gives each of its writes the `outcome`.
    fn abandon_transaction(&mut self, outcome: Outcome) {
        for evidence in self.unsettled_writes() {
            evidence.settle(outcome.clone());
        }
        self.transaction.end();
    }

    /// Returns the finished writes of the present transaction that have no outcome yet.
    ///
    /// While a completion is applied, `finished` has only completed Executes, in order. `apply` has given each the number
    /// of its transaction, and these numbers only rise. So those of the present transaction are the last ones.
    fn unsettled_writes(&mut self) -> impl Iterator<Item = &mut Evidence> {
        let transaction = self.transaction.number;

        let latest_first = self.finished.iter_mut().rev();
        latest_first
            .map(|message| &mut message.evidence)
            .take_while(move |evidence| evidence.transaction == transaction)
            .filter(|evidence| !evidence.is_settled() && evidence.writes.change != Change::None)
    }

    /// Undoes the requests between the one that has set the savepoint `name`, and the `rollback`. If the savepoint
    /// is unknown, that undoes no earlier request.
    fn roll_back_to(&mut self, name: Option<u64>, rollback: &mut Message<T>) {
        let saved_by = self
            .transaction
            .roll_back_to(name)
            .unwrap_or(rollback.number);

        let latest_first = self.finished.iter_mut().rev();
        for later in latest_first.take_while(|message| message.number > saved_by) {
            later.evidence.undo();
        }

        // Those that have already ended can only be counted.
        let in_between = (rollback.number - saved_by).saturating_sub(1);
        let Evidence { undone, writes, .. } = &mut rollback.evidence;
        *undone = in_between.max(*undone);

        // The earlier commands of the same Query keep no more than the transaction does.
        writes.change = writes.change.min(self.transaction.change);
        writes.on_rows = writes.on_rows.min(writes.change);
    }

    /// The server sends an error at once, and may never send a ReadyForQuery after it. So the requests end now.
    pub(super) fn on_error(&mut self, sqlstate: String, ended: &mut Vec<Ended<T>>) {
        self.drop_copy_ends();
        self.is_copying = false;
        self.has_failed = true;
        let transaction = self.transaction.number;

        match self.waiting.front_mut() {
            // The request has failed. Its message stays, because the next ReadyForQuery must find it.
            Some(message) if message.kind != Kind::Sync => {
                let mut failed = message.take_request();
                failed.evidence.fail(sqlstate, transaction);
                self.finished.push(failed);
            }

            // The commit of the finished requests has failed, for example at a deferred constraint.
            Some(sync) => {
                sync.evidence.settled = Some(Outcome::Failed(sqlstate.clone()));
                self.fail_last_finished(sqlstate);
            }

            // No message waits, for example when the server shuts down.
            None => self.fail_last_finished(sqlstate),
        }

        self.end_finished(None, ended);
    }

    fn fail_last_finished(&mut self, sqlstate: String) {
        if let Some(last) = self.finished.last_mut() {
            last.evidence.fail(sqlstate, self.transaction.number);
        }
    }

    pub(super) fn on_ready(&mut self, status: Status, ended: &mut Vec<Ended<T>>) {
        self.finish_until_ready();

        let has_committed = status == Status::Idle && !self.has_failed;
        if has_committed {
            self.credit_commit_of_earlier_writes();
        }

        self.end_finished(Some(status), ended);
        self.has_failed = false;
        if status == Status::Idle {
            self.transaction.end();
        }
    }

    /// Gives the commit to the Sync or the Query that the ReadyForQuery answers, which is the last finished message.
    ///
    /// A client may send an Execute and a Flush, read the completion, and only then send the Sync. The write has then
    /// ended before its commit, so the Sync must show that commit.
    fn credit_commit_of_earlier_writes(&mut self) {
        let Some(Message { evidence, .. }) = self.finished.last_mut() else {
            return;
        };

        // If its own writes explain the change, `Evidence::outcome` reports an autocommit.
        let commits_other_writes = evidence.writes.change < self.transaction.change;
        if commits_other_writes && !evidence.is_settled() {
            evidence.commit(self.transaction.change);
        }
    }

    /// Finishes the messages up to the one that a ReadyForQuery answers.
    fn finish_until_ready(&mut self) {
        // An Execute that still waits has got no completion. So it has failed, and the server has skipped to a Sync.
        let mut is_skipping = false;

        while self.owed_readies > 0
            && let Some(mut message) = self.waiting.pop_front()
        {
            let is_answered = match message.kind {
                Kind::Sync => {
                    message.evidence.transaction = self.transaction.number;
                    true
                }
                Kind::Query => !is_skipping,
                Kind::Execute | Kind::CopyEnd => false,
            };

            is_skipping |= message.kind == Kind::Execute;
            if is_skipping {
                message.evidence.settle(Outcome::Skipped);
            }

            if message.kind.gets_ready() {
                self.owed_readies -= 1;
            }
            self.finished.push(message);
            if is_answered {
                break;
            }
        }
    }

    /// `status` is that of a ReadyForQuery, if one has come.
    fn end_finished(&mut self, status: Option<Status>, ended: &mut Vec<Ended<T>>) {
        let context = Context {
            transaction: self.transaction.number,
            status,
            has_failed: self.has_failed,
            has_savepoint: self.transaction.has_savepoint(),
            has_more: self.owes_answer(),
        };

        for message in self.finished.drain(..) {
            if let Some(request) = message.request {
                let evidence = message.evidence;
                ended.push(Ended {
                    handle: request.handle,
                    outcome: evidence.outcome(context),
                    transaction: evidence.transaction,
                    on_rows: evidence.writes.on_rows,
                    undone: evidence.undone,
                });
            }
        }
    }
}
