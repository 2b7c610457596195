//! Connections to one Redis server or sentinel.
//!
//! The `redis` crate encodes commands and parses replies. This file owns the sockets, because an outcome depends on
//! whether a request has left, which the crate's shared connections do not tell.

use std::io;
use std::time::Duration;

use redis::{Cmd, RedisResult, Value as Reply};
use rustix::net::RecvFlags;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::base::sync::Mutex;
use crate::client::data::RequestError;

const MAX_IDLE: usize = 32;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Callers usually give up much earlier.
const REPLY_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) struct Pool {
    address: String,
    idle: Mutex<Vec<Connection>>,
}

/// Serves one caller. A caller that gives up drops it, so a late reply reaches no other request.
pub(crate) struct Connection(TcpStream);

impl Pool {
    pub(crate) fn new(address: String) -> Pool {
        let idle = Mutex::default();
        Pool { address, idle }
    }

    /// Sends `commands` once, and returns a reply to each. A reply may be an error.
    pub(crate) async fn send_all(&self, commands: &[Cmd]) -> Result<Vec<Reply>, RequestError> {
        let mut connection = self.take().await?;
        let replies = connection.send_all(commands).await?;
        self.release(connection);
        Ok(replies)
    }

    pub(crate) async fn send<const N: usize>(
        &self,
        commands: [Cmd; N],
    ) -> Result<[Reply; N], RequestError> {
        self.send_all(&commands).await.map(into_array)
    }

    pub(crate) async fn take(&self) -> Result<Connection, RequestError> {
        if let Some(open) = std::iter::from_fn(|| self.idle.lock().pop()).find(Connection::is_open)
        {
            return Ok(open);
        }
        self.connect().await.map_err(|error| match error.kind() {
            io::ErrorKind::ConnectionRefused => RequestError::ConnectionRefused,
            _ => RequestError::Unavailable(format!("the request was not sent: {error}")),
        })
    }

    /// Takes back a connection on which every command has its reply.
    pub(crate) fn release(&self, connection: Connection) {
        let mut idle = self.idle.lock();
        if idle.len() < MAX_IDLE {
            idle.push(connection);
        }
    }

    async fn connect(&self) -> io::Result<Connection> {
        let stream = timeout(CONNECT_TIMEOUT, TcpStream::connect(&self.address)).await??;
        stream.set_nodelay(true)?;
        Ok(Connection(stream))
    }
}

impl Connection {
    pub(crate) async fn send<const N: usize>(
        &mut self,
        commands: [Cmd; N],
    ) -> Result<[Reply; N], RequestError> {
        self.send_all(&commands).await.map(into_array)
    }

    pub(crate) async fn send_all(&mut self, commands: &[Cmd]) -> Result<Vec<Reply>, RequestError> {
        let why = match timeout(REPLY_TIMEOUT, self.exchange(commands)).await {
            Ok(Ok(replies)) => return Ok(replies),
            Ok(Err(error)) if error.is_io_error() => "the connection broke before an answer came",
            Ok(Err(_)) => "the answer is incomplete, or not in the protocol of Redis",
            Err(_) => "no answer came in time",
        };
        Err(RequestError::OutcomeUnknown(why.to_owned()))
    }

    async fn exchange(&mut self, commands: &[Cmd]) -> RedisResult<Vec<Reply>> {
        let packed: Vec<_> = commands.iter().map(Cmd::get_packed_command).collect();
        self.0.write_all(&packed.concat()).await?;
        let mut decoder = Default::default();
        let mut replies = Vec::with_capacity(commands.len());
        for _ in commands {
            replies.push(redis::parse_redis_value_async(&mut decoder, &mut self.0).await?);
        }
        Ok(replies)
    }

    /// Each restart and each change of role closes all connections. A write on such a one would be unknown.
    fn is_open(&self) -> bool {
        let peeked = rustix::net::recv(&self.0, &mut [0u8; 1], RecvFlags::PEEK);
        matches!(peeked, Err(rustix::io::Errno::WOULDBLOCK))
    }
}

fn into_array<const N: usize>(replies: Vec<Reply>) -> [Reply; N] {
    replies.try_into().expect("each command has one reply")
}
