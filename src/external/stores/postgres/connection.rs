//! Connections to one PostgreSQL server, as the user `postgres`.
//!
//! This file owns the sockets, because an outcome depends on whether a statement has left, which the usual libraries do
//! not tell. Values travel as parameters, never as SQL.

use std::io;
use std::time::{Duration, Instant};

use rustix::net::RecvFlags;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::messages::{self, LENGTH_BYTES, Row, field};
use super::protocol::letters::{error_field, server};
use crate::base::sync::Mutex;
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
/// The body of an Authentication message that asks for no password.
const AUTHENTICATION_OK: [u8; 4] = [0; 4];
/// The same for the method `password`. `access` says why our servers use it.
const AUTHENTICATION_CLEARTEXT: [u8; 4] = [0, 0, 0, 3];

// The SQLSTATEs of a failed login on which we act.
const INVALID_PASSWORD: &str = "28P01";
const CANNOT_CONNECT_NOW: &str = "57P03";

const CHANGED_PASSWORD: &str = "the password of the role postgres was changed, so cluster cannot log in; \
    leave out ALTER ROLE postgres PASSWORD, or set the password of the URL again";

const SETTINGS: &[(&str, &str)] = &[
    ("user", "postgres"),
    ("application_name", "cluster"),
    ("client_encoding", "UTF8"),
];
/// With these, a query gives the same text whatever a user has set for the database.
const FIXED_SETTINGS: &[(&str, &str)] = &[
    ("search_path", "public"),
    ("TimeZone", "UTC"),
    ("DateStyle", "ISO"),
    ("jit", "off"),
    ("statement_timeout", "0"),
];

type TakeRow<'a> = &'a mut (dyn FnMut(Row) + Send);

pub(super) enum Failure {
    /// The statement was rolled back.
    Refused {
        sqlstate: String,
        message: String,
    },
    Other(RequestError),
}

impl Failure {
    /// Whether the server has refused the statement with this SQLSTATE.
    pub(super) fn is(&self, code: &str) -> bool {
        matches!(self, Failure::Refused { sqlstate, .. } if sqlstate == code)
    }
}

impl From<Failure> for RequestError {
    fn from(failure: Failure) -> RequestError {
        match failure {
            Failure::Refused { sqlstate, message } => {
                RequestError::Unavailable(format!("it answered {sqlstate} {message}"))
            }
            Failure::Other(error) => error,
        }
    }
}

/// How a server answers our login.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Login {
    Accepted,
    WrongPassword,
    /// It starts or recovers, and checks no password yet.
    TooEarly,
    Failed,
}

/// Where a server listens, and the password of its user `postgres`.
#[derive(Clone)]
pub(super) struct Server {
    address: String,
    pub(super) password: Option<String>,
}

impl Server {
    pub(super) fn at(address: &str, password: Option<&str>) -> Server {
        Server {
            address: address.to_owned(),
            password: password.map(str::to_owned),
        }
    }
}

pub(super) struct Pool {
    server: Server,
    /// The first message of each connection.
    startup: Vec<u8>,
    /// The longest unused come first.
    idle: Mutex<Vec<Idle>>,
}

struct Idle {
    connection: Connection,
    since: Instant,
}

/// Serves one caller. A caller that gives up drops it, so a late answer reaches no other request.
struct Connection(BufReader<TcpStream>);

impl Pool {
    pub(super) fn new(server: Server) -> Pool {
        Pool {
            server,
            startup: messages::startup(SETTINGS),
            idle: Mutex::default(),
        }
    }

    pub(super) fn of_database(server: Server, name: &str) -> Pool {
        let settings = [SETTINGS, FIXED_SETTINGS, &[("database", name)]].concat();
        Pool {
            startup: messages::startup(&settings),
            ..Pool::new(server)
        }
    }

    /// Sends one statement once, in autocommit.
    pub(super) async fn query(&self, sql: &str, parameters: &[&[u8]]) -> Result<Vec<Row>, Failure> {
        let mut rows = Vec::new();
        self.for_each_row(sql, parameters, &mut |row| rows.push(row))
            .await?;
        Ok(rows)
    }

    pub(super) async fn for_each_row(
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

        self.connect().await.map_err(|error| match error.kind() {
            io::ErrorKind::ConnectionRefused => RequestError::ConnectionRefused,
            _ => RequestError::Unavailable(format!("the request was not sent: {error}")),
        })
    }

    pub(super) async fn try_login(&self) -> Login {
        match self.connect().await.map_err(|error| error.kind()) {
            Ok(_) => Login::Accepted,
            Err(io::ErrorKind::PermissionDenied) => Login::WrongPassword,
            Err(io::ErrorKind::ResourceBusy) => Login::TooEarly,
            Err(_) => Login::Failed,
        }
    }

    async fn connect(&self) -> io::Result<Connection> {
        let opening = Connection::open(&self.server, &self.startup);
        timeout(CONNECT_TIMEOUT, opening).await?
    }
}

/// Reads the `body` of the error with which a server has refused a login.
fn login_error(body: &[u8]) -> io::Error {
    let message = field(body, error_field::MESSAGE);

    match field(body, error_field::SQLSTATE).as_str() {
        INVALID_PASSWORD => io::Error::new(io::ErrorKind::PermissionDenied, CHANGED_PASSWORD),
        CANNOT_CONNECT_NOW => io::Error::new(io::ErrorKind::ResourceBusy, message),
        _ => io::Error::other(message),
    }
}

impl Connection {
    async fn open(server: &Server, startup: &[u8]) -> io::Result<Connection> {
        let mut stream = TcpStream::connect(&server.address).await?;
        stream.set_nodelay(true)?;
        stream.write_all(startup).await?;

        let mut connection = Connection(BufReader::new(stream));
        loop {
            let (letter, body) = connection.read_message().await?;
            match letter {
                server::READY_FOR_QUERY => return Ok(connection),
                server::ERROR_RESPONSE => return Err(login_error(&body)),
                server::AUTHENTICATION if body != AUTHENTICATION_OK => {
                    connection.log_in(&body, server).await?;
                }
                _ => {}
            }
        }
    }

    /// Answers the `request` of the server for a password.
    async fn log_in(&mut self, request: &[u8], server: &Server) -> io::Result<()> {
        match &server.password {
            Some(password) if request == AUTHENTICATION_CLEARTEXT => {
                self.0.write_all(&messages::password(password)).await
            }
            _ => Err(io::Error::other(
                "cluster cannot log in as postgres: pg_hba.conf needs the method `password` \
                 and a recipe with {{password}}, or else the method `trust`",
            )),
        }
    }

    /// Returns the letter and the body.
    async fn read_message(&mut self) -> io::Result<(u8, Vec<u8>)> {
        let letter = self.0.read_u8().await?;
        let length = self.0.read_u32().await? as usize;

        let mut body = match length.checked_sub(LENGTH_BYTES) {
            Some(length @ ..=MAX_MESSAGE_BYTES) => vec![0; length],
            _ => return Err(io::ErrorKind::InvalidData.into()),
        };
        self.0.read_exact(&mut body).await?;
        Ok((letter, body))
    }

    /// The outer error means that the connection has ended before ReadyForQuery, as it does after a fatal error.
    async fn query(
        &mut self,
        sql: &str,
        parameters: &[&[u8]],
        take: TakeRow<'_>,
    ) -> io::Result<Result<(), Failure>> {
        self.0.write_all(&messages::query(sql, parameters)).await?;

        let mut answer = Ok(());
        loop {
            let (letter, body) = self.read_message().await?;
            match letter {
                server::DATA_ROW => take(messages::row(&body).ok_or(io::ErrorKind::InvalidData)?),
                server::ERROR_RESPONSE => {
                    answer = Err(Failure::Refused {
                        sqlstate: field(&body, error_field::SQLSTATE),
                        message: field(&body, error_field::MESSAGE),
                    });
                }
                // A commit that has given up waiting for its standby ends with a warning, not with an error.
                server::NOTICE_RESPONSE
                    if answer.is_ok() && field(&body, error_field::SEVERITY) == "WARNING" =>
                {
                    let why = field(&body, error_field::MESSAGE);
                    answer = Err(Failure::Other(RequestError::OutcomeUnknown(why)));
                }
                server::READY_FOR_QUERY => return Ok(answer),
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
