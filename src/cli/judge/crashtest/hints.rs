//! Names the usual fix for the findings of a crash test.
//!
//! The fix depends on whether the command is a migration or a worker of a queue. We can only guess that, from its flags
//! and its requests. If it may be either, the user gets both hints.

use std::time::Duration;

use crate::external::crashtest::comparison::difference::Kind;
use crate::external::crashtest::point::CommandFault;
use crate::external::crashtest::result::CrashtestResult;

const INVALID_INDEX: &str = "an interrupted CREATE INDEX CONCURRENTLY leaves an invalid index, \
    which IF NOT EXISTS takes for a finished one; drop such an index before you create it";
const ADD_SETTLE: &str = "the missing work may still be done after a lease or a lock expires; to \
    wait for that, add --settle 10s";
const RAISE_SETTLE: &str = "the missing work may still be done after a longer lease expires; \
    shorten the lease for this test, or raise --settle";
const ATOMIC_MIGRATION: &str = "if this is a migration: make the change and its record in one \
    transaction, and take a lock before you check that record";
const IDEMPOTENT_JOB: &str = "if this is a job of a queue: a queue may deliver a job twice, so \
    the job must be idempotent (a second run changes nothing)";

/// What the command under test seems to be.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum CommandKind {
    /// The user has given a flag that only a worker needs.
    Worker,
    /// It changes the schema.
    Migration,
    /// It changes only data.
    Either,
}

/// `settle` is the time of `--settle`.
pub(super) fn hints(
    result: &CrashtestResult,
    command: CommandKind,
    settle: Option<Duration>,
) -> Vec<&'static str> {
    let mut hints = Vec::new();

    let is_cancel = |fault| fault == CommandFault::Cancel;
    if result.findings().any(|found| is_cancel(found.point.fault)) {
        hints.push(INVALID_INDEX);
    }

    // A cancel has its own hint, so its differences do not count for the others.
    let kinds: Vec<Kind> = result
        .findings()
        .filter(|found| !is_cancel(found.point.fault))
        .flat_map(|found| found.finding.differences())
        .map(|difference| difference.kind)
        .collect();

    if kinds.contains(&Kind::Missing) && command != CommandKind::Migration {
        hints.push(match settle {
            None => ADD_SETTLE,
            Some(_) => RAISE_SETTLE,
        });
    }

    // Work that is done twice may also show as another value, such as a balance.
    if kinds.contains(&Kind::Twice) || kinds.contains(&Kind::Differs) {
        match command {
            CommandKind::Migration => hints.push(ATOMIC_MIGRATION),
            CommandKind::Worker => hints.push(IDEMPOTENT_JOB),
            CommandKind::Either => hints.extend([ATOMIC_MIGRATION, IDEMPOTENT_JOB]),
        }
    }
    hints
}
