//! Lists the databases and the keys of a server for `contents`, and reads any reply as text.
//!
//! Nothing else uses the server meanwhile, so `KEYS *` is good enough.

use std::time::Duration;

use redis::{Cmd, Value as Reply, cmd};

use super::command::command;
use super::connection::Connection;
use super::reply::TTL_OF_MISSING_KEY;
use crate::client::data::RequestError;
use crate::external::stores::contents::{ContentsResult, Size};

/// So many commands share one round trip.
pub(super) const BATCH: usize = 2000;

pub(super) struct ListedKey {
    pub(super) name: Vec<u8>,
    /// `None` if it does not expire.
    pub(super) time_left: Option<Duration>,
}

/// Returns the numbers of the databases that have keys.
pub(super) async fn databases(connection: &mut Connection) -> ContentsResult<Vec<String>> {
    let info = ask(connection, command("INFO", "keyspace")).await?;

    // A line reads `db0:keys=3,expires=0`.
    let number = |line: &str| Some(line.strip_prefix("db")?.split(':').next()?.to_owned());
    Ok(joined_text(info).lines().filter_map(number).collect())
}

/// Selects a database for the following commands, and returns its keys.
pub(super) async fn select(
    connection: &mut Connection,
    database: &str,
) -> ContentsResult<Vec<ListedKey>> {
    ask(connection, command("SELECT", database)).await?;
    let count = ask(connection, cmd("DBSIZE")).await?;

    // Refuse too many keys before their list takes the memory.
    Size::default().add(joined_text(count).parse().unwrap_or(0), 0)?;

    let names = words(ask(connection, command("KEYS", "*")).await?);
    let questions = Vec::from_iter(names.iter().map(|name| command("PTTL", name)));
    let answers = send_all(connection, &questions).await?;

    let mut keys = Vec::new();
    for (name, answer) in names.into_iter().zip(answers) {
        let time_left = match joined_text(answer).parse::<i64>() {
            Ok(TTL_OF_MISSING_KEY) => continue,
            Ok(milliseconds @ 0..) => Some(Duration::from_millis(milliseconds as u64)),
            _ => None,
        };
        keys.push(ListedKey { name, time_left });
    }
    Ok(keys)
}

/// Fails if the reply is an error, which would otherwise read as an empty database.
async fn ask(connection: &mut Connection, question: Cmd) -> ContentsResult<Reply> {
    let mut replies = send_all(connection, &[question]).await?;
    Ok(replies.remove(0))
}

/// Sends any number of commands. Fails if a reply is an error.
pub(super) async fn send_all(
    connection: &mut Connection,
    commands: &[Cmd],
) -> ContentsResult<Vec<Reply>> {
    let mut replies = Vec::new();
    for batch in commands.chunks(BATCH) {
        replies.extend(connection.send_all(batch).await?);
    }

    let is_error = |reply: &&Reply| matches!(reply, Reply::ServerError(_));
    if let Some(error) = replies.iter().find(is_error) {
        return Err(RequestError::Unavailable(format!("it answered {error:?}")).into());
    }
    Ok(replies)
}

/// Returns the strings and numbers in a reply, however deep.
pub(super) fn words(reply: Reply) -> Vec<Vec<u8>> {
    match reply {
        Reply::Array(all) => all.into_iter().flat_map(words).collect(),
        Reply::BulkString(bytes) => vec![bytes],
        Reply::SimpleString(text) => vec![text.into()],
        Reply::Int(number) => vec![number.to_string().into()],
        _ => Vec::new(),
    }
}

/// Escapes bytes that are not UTF-8, because two different values must give two different texts.
pub(super) fn text(bytes: Vec<u8>) -> String {
    String::from_utf8(bytes).unwrap_or_else(|error| error.as_bytes().escape_ascii().to_string())
}

pub(super) fn texts(reply: Reply) -> Vec<String> {
    words(reply).into_iter().map(text).collect()
}

pub(super) fn joined_text(reply: Reply) -> String {
    text(words(reply).join(&b' '))
}
