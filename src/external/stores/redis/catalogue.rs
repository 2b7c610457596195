//! Asks Redis whether a command changes data.
//!
//! The first time that a client sends a command, we send `COMMAND INFO` for it. That takes a connection of our own, so
//! that the client's stream stays as it is even if the server refuses. It repeats the login of the client, because the
//! user's server may demand a password.
//!
//! The process keeps each description, since the flags of a command are the same on all servers. So the runs of a sweep
//! agree with its baseline, and none of them waits for a paused node.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use redis::{Cmd, Value as Reply};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::command::command;
use super::connection::Connection;
use super::keyspace::joined_text;
use super::protocol::{is_among, text};
use super::resp;
use crate::base::sync::Mutex;

/// The request of the client waits meanwhile.
const TIMEOUT: Duration = Duration::from_secs(1);
/// These run other commands, or deliver a message. Redis flags them neither as reads nor as writes.
const UNFLAGGED_WRITES: &str = "EVAL EVALSHA EXEC FCALL PUBLISH SPUBLISH";

// The positions in the reply for one command.
const NAME: usize = 0;
const FLAGS: usize = 2;
const SUBCOMMANDS: usize = 9;

static DESCRIPTIONS: Mutex<BTreeMap<String, Description>> = Mutex::new(BTreeMap::new());
/// The commands that a server has not described. Another server may know them, as a sentinel knows few.
static REFUSALS: Mutex<BTreeSet<(SocketAddr, String)>> = Mutex::new(BTreeSet::new());

struct Description {
    writes: bool,
    /// By names such as `xinfo|groups`. If there are any, the flags of the command itself mean nothing.
    subcommands: BTreeMap<String, Description>,
}

/// What Redis says about a command.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Changes {
    Nothing,
    Data,
    /// The server does not know the command, or has refused to describe it.
    Unknown,
}

/// The `AUTH` or `HELLO` with which a client has logged in.
pub(crate) struct Login(Cmd);

impl Login {
    /// Returns `None` for any other `request`.
    pub(crate) fn of(name: &str, request: &[u8]) -> Option<Login> {
        let has_password = || resp::words(request).any(|word| word.eq_ignore_ascii_case(b"AUTH"));
        if !is_among(name, "AUTH HELLO") || !has_password() {
            return None;
        }

        let arguments = Vec::from_iter(resp::words(request).skip(1));
        Some(Login(command(name, arguments)))
    }
}

/// Tells what a `request` with the command `name` changes. `connect` leads to `server`, and runs only if we must ask.
pub(crate) async fn changes(
    name: &str,
    request: &[u8],
    server: SocketAddr,
    connect: impl Future<Output = io::Result<TcpStream>>,
    login: Option<&Login>,
) -> Changes {
    if is_among(name, UNFLAGGED_WRITES) {
        return Changes::Data;
    }
    if let Some(description) = DESCRIPTIONS.lock().get(name) {
        return description.changes(name, request);
    }

    let question = (server, name.to_owned());
    if REFUSALS.lock().contains(&question) {
        return Changes::Unknown;
    }

    let Ok(Some(description)) = timeout(TIMEOUT, ask(name, connect, login)).await else {
        REFUSALS.lock().insert(question);
        return Changes::Unknown;
    };

    let changes = description.changes(name, request);
    DESCRIPTIONS.lock().insert(name.to_owned(), description);
    changes
}

async fn ask(
    name: &str,
    connect: impl Future<Output = io::Result<TcpStream>>,
    login: Option<&Login>,
) -> Option<Description> {
    let mut connection = Connection::from(connect.await.ok()?);

    let mut commands = Vec::from_iter(login.map(|login| login.0.clone()));
    commands.push(command("COMMAND", ("INFO", name)));
    let reply = connection.send_all(&commands).await.ok()?.pop()?;

    Description::parse(reply.as_sequence()?.first()?)
}

impl Description {
    /// Returns `None` for the nil that stands for an unknown command.
    fn parse(reply: &Reply) -> Option<Description> {
        let fields = reply.as_sequence()?;
        let flags = fields.get(FLAGS)?.as_sequence()?;
        let has_flag = |name: &str| flags.iter().any(|flag| joined_text(flag.clone()) == name);

        // Versions before 7 list no subcommands.
        let listed = fields.get(SUBCOMMANDS).and_then(Reply::as_sequence);
        let mut subcommands = BTreeMap::new();
        for subcommand in listed.unwrap_or_default() {
            let name = joined_text(subcommand.as_sequence()?.get(NAME)?.clone());
            subcommands.insert(name.to_lowercase(), Description::parse(subcommand)?);
        }

        // Only a read of keys has the flag `readonly`. A command such as `TIME` has neither flag.
        Some(Description {
            writes: has_flag("write"),
            subcommands,
        })
    }

    fn changes(&self, name: &str, request: &[u8]) -> Changes {
        let argument = text(resp::words(request).nth(1).unwrap_or_default());
        let full_name = format!("{name}|{argument}").to_lowercase();

        // The server rejects a subcommand that it does not list.
        if self.subcommands.get(&full_name).unwrap_or(self).writes {
            Changes::Data
        } else {
            Changes::Nothing
        }
    }
}
