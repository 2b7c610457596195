//! Checks that `done` and `not-done` mean what the file says, because the history checker relies on both.
//!
//! The trial writes a key of its own at each node, whatever its role, so that it also sees how followers answer. A
//! write that counts as done must appear at some node. One that counts as not done must not.

use futures_util::future::try_join_all;
use tokio::time::{Instant, sleep, timeout};

use super::reads::Presence;
use super::writes::{Change, Outcome, Write};
use super::{KeyUse, READ_TIMEOUT, REPLICATION_TIMEOUT, Trial};
use crate::base::types::NodeId;
use crate::base::value::Key;
use crate::external::stores::routes::Routes;
use crate::external::stores::routes::exchange::{Exchange, POLL_INTERVAL, REJECTION_TIMEOUT};

impl Trial<'_> {
    pub(super) async fn write_at_each_node(&self) -> Result<Vec<Write>, String> {
        let writes = self.nodes().enumerate().map(|(number, node)| {
            self.write_and_confirm(node, self.key(KeyUse::WriteAtEachNode, number))
        });
        try_join_all(writes).await
    }

    /// If the write counts as done, waits until a node returns it.
    async fn write_and_confirm(&self, node: &NodeId, key: Key) -> Result<Write, String> {
        let write = self.write_at(node, key, Change::PutString).await;
        if write.outcome != Outcome::Done {
            return Ok(write);
        }

        let began = Instant::now();
        while !self.exists_at_any_node(&write.key).await {
            if began.elapsed() > REPLICATION_TIMEOUT {
                let problem = "this write counts as done, but no node returns it; \
                    if the answer is a refusal, describe it under `not-done` in [answers]";
                let line = self.routes.done.as_ref().map(|list| list.line);
                return Err(write.exchange.report_at(self.routes, line, problem));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(write)
    }

    /// Checks the writes that did not count as done, and deletes the keys if the routes can. Returns notices.
    pub(super) async fn check_outcomes(&self, writes: &[Write]) -> Result<Vec<String>, String> {
        let mut notices = Vec::from_iter(notice_of_unknown(self.routes, writes));
        let deadline = Instant::now() + READ_TIMEOUT;

        for write in writes {
            if write.outcome == Outcome::NotDone {
                let presence = self.presence(&write.key, deadline).await;
                notices.extend(check_not_applied(self.routes, write, &presence)?);
                continue;
            }
            check_unlike_absence(self.routes, write)?;

            if self.routes.delete.is_some() && self.exists_at_any_node(&write.key).await {
                // A key that stays does no harm.
                let delete = self.write(|_attempt| write.key.clone(), Change::Delete);
                let _ = timeout(REJECTION_TIMEOUT, delete).await;
            }
        }

        Ok(notices)
    }
}

/// A write that counts as not done must be seen to have had no effect. Returns a notice if only some nodes show that.
fn check_not_applied(
    routes: &Routes,
    write: &Write,
    presence: &Presence,
) -> Result<Option<String>, String> {
    let line = routes.not_done.as_ref().map(|list| list.line);

    match presence {
        Presence::Absent => Ok(None),
        Presence::PartlyRead(read) => Ok(Some(notice_of_unread(routes, write, read))),
        Presence::Present => {
            let problem = "this write counts as not done, but it took effect; \
                take its answer out of `not-done`";
            Err(write.exchange.report_at(routes, line, problem))
        }
        Presence::Unread(read) => {
            let problem = "this write counts as not done, but no read shows that it had no effect; \
                if it may have one, take its answer out of `not-done`";
            let error = write.exchange.report_at(routes, line, problem);
            Err(format!(
                "{error}\n  {}",
                read.report(routes, "the read after it")
            ))
        }
    }
}

fn notice_of_unread(routes: &Routes, write: &Write, read: &Exchange) -> String {
    format!(
        "{} refused a write with {}, but {} answered the read of its key with {}; \
         so the write may have taken effect there, and `not-done` in {} is not confirmed",
        write.exchange.node,
        write.exchange.answer_text(),
        read.node,
        read.answer_text(),
        routes.file
    )
}

/// Suppose that a follower answers each write with 404. A delete there would count as a proof that the key is absent.
fn check_unlike_absence(routes: &Routes, write: &Write) -> Result<(), String> {
    let answer = write.exchange.answer();
    let looks_absent = answer.is_ok_and(|answer| routes.looks_absent(answer, &write.key));

    if write.outcome == Outcome::Unknown && looks_absent && routes.delete.is_some() {
        let problem =
            "this refusal looks like an absent key; describe it under `not-done` in [answers]";
        return Err(write.exchange.report(routes, problem));
    }
    Ok(())
}

/// An unknown outcome is safe, but a client cannot retry after it. One example is enough to tell the user.
fn notice_of_unknown(routes: &Routes, writes: &[Write]) -> Option<String> {
    let Write { exchange, .. } = writes
        .iter()
        .find(|write| write.outcome == Outcome::Unknown)?;

    Some(format!(
        "{} answered a write with {}; that leaves it unknown, so no other node is tried; \
         if such a write never takes effect, add the answer to `not-done` in {}",
        exchange.node,
        exchange.answer_text(),
        routes.file
    ))
}
