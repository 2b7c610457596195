//! Puts and deletes, with or without a precondition.
//!
//! Redis has no conditional write for a version, so a precondition takes two round trips on one connection:
//!
//! ```text
//! WATCH key, GET key, ROLE ─▶ check the precondition ─▶ MULTI, SET key value, EXEC
//! ```
//!
//! Redis aborts the transaction if the key has changed in between.

use redis::{Cmd, Value as Reply, cmd};

use super::command::command;
use super::connection::Connection;
use super::reply::{error_code, is_master, parse, parse_for_key, unexpected};
use super::{RedisClient, version};
use crate::base::types::{NodeId, Role};
use crate::base::value::Key;
use crate::client::data::{RequestError, WriteOptions, WriteOutcome};
use crate::stores::{WriteResult, unsupported};

pub(super) struct Write<'a> {
    key: &'a str,
    /// `None` deletes the key.
    value: Option<&'a [u8]>,
    options: &'a WriteOptions,
}

impl<'a> Write<'a> {
    pub(super) fn new(key: &'a Key, value: Option<&'a [u8]>, options: &'a WriteOptions) -> Self {
        Write {
            key: key.as_str(),
            value,
            options,
        }
    }

    fn has_precondition(&self) -> bool {
        self.options.if_absent || self.options.if_version.is_some()
    }

    /// `current` is the version of the key, if it exists.
    fn precondition_holds(&self, current: Option<&str>) -> bool {
        if self.options.if_absent && current.is_some() {
            return false;
        }

        let expected = self.options.if_version.as_deref();
        expected.is_none() || expected == current
    }

    fn command(&self) -> Cmd {
        match self.value {
            Some(value) => command("SET", (self.key, value)),
            None => command("DEL", self.key),
        }
    }

    fn outcome(&self, reply: Reply) -> WriteResult {
        match (self.value, parse(reply)?) {
            (Some(_), Reply::Okay) | (None, Reply::Int(1)) => Ok(WriteOutcome::Applied {
                body: String::new(),
                version: self.value.map(version),
            }),
            (None, Reply::Int(0)) => Ok(WriteOutcome::NoSuchKey),
            (_, other) => Err(unexpected(&format!("{other:?}"))),
        }
    }
}

impl RedisClient {
    pub(super) async fn write(&self, node: &NodeId, write: &Write<'_>) -> WriteResult {
        if write.options.idempotency_key.is_some() {
            return Err(unsupported("use idempotency keys"));
        }
        let server = &self.node(node)?.server;

        if write.has_precondition() {
            let mut connection = server.take().await?;
            let outcome = self.write_if(&mut connection, write).await?;
            server.release(connection);
            return Ok(outcome);
        }

        let [reply, role] = server.send([write.command(), cmd("ROLE")]).await?;
        match error_code(&reply) {
            Some("READONLY") => Ok(self.not_leader(&role)),
            _ => write.outcome(reply),
        }
    }

    async fn write_if(&self, connection: &mut Connection, write: &Write<'_>) -> WriteResult {
        if let Some(refusal) = self.watch(connection, write).await.map_err(not_written)? {
            return Ok(refusal);
        }

        let transaction = [cmd("MULTI"), write.command(), cmd("EXEC")];
        let [begun, queued, executed] = connection.send(transaction).await?;
        if error_code(&begun).is_some() {
            // Redis has then treated the write as a command of its own.
            return write.outcome(queued);
        }

        parse::<()>(queued)?;
        if let Some((reply,)) = parse::<Option<(Reply,)>>(executed)? {
            return write.outcome(reply);
        }

        // An abort does not prove that the precondition fails: another client may have written the same value.
        let refusal = self.watch(connection, write).await.map_err(not_written)?;
        refusal.ok_or_else(|| {
            RequestError::Unavailable("another client wrote the key at the same time".to_owned())
        })
    }

    /// Watches the key. Returns the outcome of `write` if the role or the precondition forbids it.
    async fn watch(
        &self,
        connection: &mut Connection,
        write: &Write<'_>,
    ) -> Result<Option<WriteOutcome>, RequestError> {
        // The connection still watches the key of an earlier precondition that failed.
        let commands = [
            cmd("UNWATCH"),
            command("WATCH", write.key),
            command("GET", write.key),
            cmd("ROLE"),
        ];
        let [_, watched, stored, role] = connection.send(commands).await?;

        if !is_master(&role)? {
            return Ok(Some(self.not_leader(&role)));
        }
        parse::<()>(watched)?;

        let stored: Option<Vec<u8>> = parse_for_key(stored, write.key.as_bytes())?;
        let current = stored.as_deref().map(version);
        if write.precondition_holds(current.as_deref()) {
            return Ok(None);
        }
        Ok(Some(WriteOutcome::PreconditionFailed(current)))
    }

    fn not_leader(&self, role: &Reply) -> WriteOutcome {
        WriteOutcome::NotLeader {
            role: Role::Follower.to_string(),
            leader: self.master_in(role).map(|id| id.to_string()),
        }
    }
}

/// Converts the failure of a step that only reads.
fn not_written(error: RequestError) -> RequestError {
    match error {
        RequestError::OutcomeUnknown(why) => {
            RequestError::Unavailable(format!("the precondition was not checked: {why}"))
        }
        other => other,
    }
}
