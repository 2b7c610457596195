//! Connections to one PostgreSQL server, as the user `postgres` without a password.
//!
//! This file owns the sockets, because an outcome depends on whether a statement has left, which the usual libraries do
//! not tell. Values travel as parameters, never as SQL.

use std::io;
use std::time::{Duration, Instant};

use rustix::net::RecvFlags;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::base::sync::Mutex;
use crate::base::text::cut;
use crate::client::data::RequestError;

/// A server allows 100 connections, and the user's clients need some. So only this many stay open without use.
const MAX_IDLE: usize = 8;
/// The others stay for this time, because the server starts a process for each new one.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Callers usually give up much earlier.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);
/// The server sends no larger row.
const MAX_MESSAGE_BYTES: usize = 1 << 30;
/// Version 3.0, and the parameters of the session.
const STARTUP: &str =
    "\0\x03\0\0user\0postgres\0application_name\0cluster\0client_encoding\0UTF8\0";
/// With these, a value has the same text whatever a user has set for the database.
const FIXED_FORMS: &str =
    "search_path\0public\0TimeZone\0UTC\0DateStyle\0ISO\0jit\0off\0statement_timeout\x000\0";

/// The columns of each row as text; `None` for null.
pub(crate) type Rows = Vec<Vec<Option<String>>>;

type TakeRow<'a> = &'a mut (dyn FnMut(Vec<Option<String>>) + Send);

pub(crate) enum Failure {
    /// The statement was rolled back. Holds the SQLSTATE and the message.
    Refused(String, String),
    Other(RequestError),
}

impl From<Failure> for RequestError {
    fn from(failure: Failure) -> RequestError {
        match failure {
            Failure::Refused(code, message) => {
                RequestError::Unavailable(format!("it answered {code} {message}"))
            }
            Failure::Other(error) => error,
        }
    }
}

pub(crate) struct Pool {
    address: String,
    startup: String,
    idle: Mutex<Vec<Idle>>,
}

/// Serves one caller. A caller that gives up drops it, so a late answer reaches no other request.
struct Connection(BufReader<TcpStream>);

fn message(letter: &[u8], body: &[u8]) -> Vec<u8> {
    [letter, &(body.len() as u32 + 4).to_be_bytes(), body].concat()
}

fn field(body: &[u8], letter: u8) -> String {
    let found = body
        .split(|byte| *byte == 0)
        .find_map(|field| field.strip_prefix(&[letter]));
    cut(&String::from_utf8_lossy(found.unwrap_or_default()), 200)
}

struct Idle {
    connection: Connection,
    since: Instant,
}

impl Pool {
    pub(crate) fn new(address: String) -> Pool {
        let (idle, startup) = (Mutex::default(), format!("{STARTUP}\0"));
        Pool {
            address,
            startup,
            idle,
        }
    }

    pub(crate) fn of_database(address: String, name: &str) -> Pool {
        Pool {
            startup: format!("{STARTUP}{FIXED_FORMS}database\0{name}\0\0"),
            ..Pool::new(address)
        }
    }

    /// Sends one statement once, in autocommit.
    pub(crate) async fn query(&self, sql: &str, parameters: &[&[u8]]) -> Result<Rows, Failure> {
        let mut rows = Rows::new();
        self.for_each_row(sql, parameters, &mut |row| rows.push(row))
            .await?;
        Ok(rows)
    }

    pub(crate) async fn for_each_row(
        &self,
        sql: &str,
        parameters: &[&[u8]],
        take: TakeRow<'_>,
    ) -> Result<(), Failure> {
        let mut connection = self.take().await.map_err(Failure::Other)?;
        let why = match timeout(ANSWER_TIMEOUT, connection.query(sql, parameters, take)).await {
            Ok(Ok(answer)) => {
                self.give_back(connection);
                return answer;
            }
            Ok(Err(_)) => "the connection broke before an answer came",
            Err(_) => "no answer came in time",
        };
        Err(Failure::Other(RequestError::OutcomeUnknown(why.to_owned())))
    }

    fn give_back(&self, connection: Connection) {
        let mut idle = self.idle.lock();
        idle.push(Idle {
            connection,
            since: Instant::now(),
        });

        // The probes of the cluster come here too, so this also happens after the last client has left.
        let unused = idle.partition_point(|one| one.since.elapsed() > IDLE_TIMEOUT);
        let surplus = idle.len().saturating_sub(MAX_IDLE);
        idle.drain(..unused.min(surplus));
    }

    async fn take(&self) -> Result<Connection, RequestError> {
        let latest = || Some(self.idle.lock().pop()?.connection);
        if let Some(open) = std::iter::from_fn(latest).find(Connection::is_open) {
            return Ok(open);
        }
        let connected = timeout(
            CONNECT_TIMEOUT,
            Connection::open(&self.address, &self.startup),
        )
        .await;
        connected
            .unwrap_or_else(|late| Err(late.into()))
            .map_err(|error| match error.kind() {
                io::ErrorKind::ConnectionRefused => RequestError::ConnectionRefused,
                _ => RequestError::Unavailable(format!("the request was not sent: {error}")),
            })
    }
}

impl Connection {
    async fn open(address: &str, startup: &str) -> io::Result<Connection> {
        let mut stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        stream.write_all(&message(b"", startup.as_bytes())).await?;
        let mut connection = Connection(BufReader::new(stream));
        loop {
            match connection.read().await? {
                (b'Z', _) => return Ok(connection),
                (b'E', body) => return Err(io::Error::other(field(&body, b'M'))),
                (b'R', body) if body != [0; 4] => {
                    return Err(io::Error::other(
                        "the server must trust the user postgres from 127.0.0.1",
                    ));
                }
                _ => {}
            }
        }
    }

    async fn read(&mut self) -> io::Result<(u8, Vec<u8>)> {
        let (letter, length) = (self.0.read_u8().await?, self.0.read_u32().await? as usize);
        let length = length
            .checked_sub(4)
            .filter(|length| *length <= MAX_MESSAGE_BYTES);
        let mut body = vec![0; length.ok_or(io::ErrorKind::InvalidData)?];
        self.0.read_exact(&mut body).await?;
        Ok((letter, body))
    }

    /// Fails if the connection ends before ReadyForQuery, as it does after a fatal error.
    async fn query(
        &mut self,
        sql: &str,
        parameters: &[&[u8]],
        take: TakeRow<'_>,
    ) -> io::Result<Result<(), Failure>> {
        let mut bind = [&[0, 0, 0, 0][..], &(parameters.len() as u16).to_be_bytes()].concat();
        for parameter in parameters {
            bind.extend(
                (parameter.len() as u32)
                    .to_be_bytes()
                    .iter()
                    .chain(*parameter),
            );
        }
        bind.extend([0, 0]);
        let parse = [b"\0", sql.as_bytes(), b"\0\0\0"].concat();
        let messages = [
            message(b"P", &parse),
            message(b"B", &bind),
            message(b"E", &[0; 5]),
            message(b"S", b""),
        ];
        self.0.write_all(&messages.concat()).await?;
        let mut failure = None;
        loop {
            match self.read().await? {
                (b'D', body) => take(columns(&body).ok_or(io::ErrorKind::InvalidData)?),
                (b'E', body) => {
                    failure = Some(Failure::Refused(field(&body, b'C'), field(&body, b'M')))
                }
                // A commit that has given up waiting for its standby ends with a warning, not with an error.
                (b'N', body) if field(&body, b'V') == "WARNING" => {
                    failure.get_or_insert(Failure::Other(RequestError::OutcomeUnknown(field(
                        &body, b'M',
                    ))));
                }
                (b'Z', _) => return Ok(failure.map_or(Ok(()), Err)),
                _ => {}
            }
        }
    }

    /// An idle connection on which the server has spoken is about to end. A write on it would be unknown.
    fn is_open(&self) -> bool {
        let peeked = rustix::net::recv(self.0.get_ref(), &mut [0u8; 1], RecvFlags::PEEK);
        self.0.buffer().is_empty() && matches!(peeked, Err(rustix::io::Errno::WOULDBLOCK))
    }
}

/// Reads a DataRow.
fn columns(body: &[u8]) -> Option<Vec<Option<String>>> {
    let (mut rest, mut columns) = (body.get(2..)?, Vec::new());
    while let Some((length, after)) = rest.split_first_chunk() {
        let length = usize::try_from(i32::from_be_bytes(*length)).ok();
        let (text, after) = after.split_at_checked(length.unwrap_or(0))?;
        columns.push(length.map(|_| String::from_utf8_lossy(text).into_owned()));
        rest = after;
    }
    Some(columns)
}
