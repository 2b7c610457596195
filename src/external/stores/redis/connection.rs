//! Connections to one Redis server or sentinel.
//!
//! The `redis` crate encodes commands and parses replies. This file owns the sockets, because an outcome depends on
//! whether a request has left, which the crate's shared connections do not tell. The crate's async features stay off,
//! because they would triple its build time.

use std::io;
use std::time::Duration;

use redis::{Cmd, Parser, Value as Reply};
use rustix::net::RecvFlags;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::base::sync::Mutex;
use crate::client::data::RequestError;
use crate::external::stores::redis::command::command;
use crate::external::stores::redis::resp::{self, Head};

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

    /// Sends the command `name` for each key, in one round trip.
    pub(super) async fn send_for_each(
        &self,
        name: &str,
        keys: &[Vec<u8>],
    ) -> Result<Vec<Reply>, RequestError> {
        let commands = Vec::from_iter(keys.iter().map(|key| command(name, key)));
        self.send_all(&commands).await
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

impl From<TcpStream> for Connection {
    fn from(stream: TcpStream) -> Connection {
        Connection(stream)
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
            Ok(Err(NoReply::Broken)) => "the connection broke before an answer came",
            Ok(Err(NoReply::Unreadable)) => {
                "the answer is incomplete, or not in the protocol of Redis"
            }
            Err(_) => "no answer came in time",
        };
        Err(RequestError::OutcomeUnknown(why.to_owned()))
    }

    async fn exchange(&mut self, commands: &[Cmd]) -> Result<Vec<Reply>, NoReply> {
        let mut packed = Vec::new();
        for command in commands {
            command.write_packed_command(&mut packed);
        }
        self.0.write_all(&packed).await?;

        read_replies(&mut BufReader::new(&mut self.0), commands.len()).await
    }

    /// Each restart and each change of role closes all connections. A write on such a one would be unknown.
    fn is_open(&self) -> bool {
        let peeked = rustix::net::recv(&self.0, &mut [0u8; 1], RecvFlags::PEEK);
        matches!(peeked, Err(rustix::io::Errno::WOULDBLOCK))
    }
}

#[derive(Debug, PartialEq)]
enum NoReply {
    Broken,
    Unreadable,
}

impl From<io::Error> for NoReply {
    fn from(_: io::Error) -> NoReply {
        NoReply::Broken
    }
}

/// Reads the bytes of `count` replies, and no more.
async fn read_replies(
    reader: &mut (impl AsyncBufRead + Unpin),
    count: usize,
) -> Result<Vec<Reply>, NoReply> {
    let mut bytes = Vec::new();
    let mut missing_values = count;

    while missing_values > 0 {
        missing_values -= 1;

        let start = bytes.len();
        reader.read_until(b'\n', &mut bytes).await?;

        let line = resp::parse_head(&bytes[start..]).or(Err(NoReply::Unreadable))?;
        let (_, head) = line.ok_or(NoReply::Broken)?;

        match head {
            Head::Values(count) => missing_values = missing_values.saturating_add(count),
            Head::Bytes(length) => {
                let with_line_end = length + 2;
                let mut content = reader.take(with_line_end as u64);

                if content.read_to_end(&mut bytes).await? < with_line_end {
                    return Err(NoReply::Broken);
                }
            }
        }
    }

    // Each new parser would fill a buffer of its own.
    let mut parser = Parser::new();
    let mut unparsed = &bytes[..];
    let replies = (0..count).map(|_| parser.parse_value(&mut unparsed));
    replies
        .collect::<Result<_, _>>()
        .or(Err(NoReply::Unreadable))
}

fn into_array<const N: usize>(replies: Vec<Reply>) -> [Reply; N] {
    replies.try_into().expect("each command has one reply")
}

#[cfg(test)]
mod tests {
    use super::*;

    const NESTED: &[u8] = b"*3\r\n$4\r\na\r\nb\r\n*2\r\n:7\r\n$-1\r\n$0\r\n\r\n";

    #[tokio::test]
    async fn replies_are_read_from_single_bytes() {
        let stream = [NESTED, b"+OK\r\n", b":1\r\n"].concat();
        let mut reader = BufReader::with_capacity(1, &stream[..]);

        let nested = Reply::Array(vec![
            Reply::BulkString(b"a\r\nb".to_vec()),
            Reply::Array(vec![Reply::Int(7), Reply::Nil]),
            Reply::BulkString(Vec::new()),
        ]);
        assert_eq!(
            read_replies(&mut reader, 2).await,
            Ok(vec![nested, Reply::Okay])
        );
        assert_eq!(read_replies(&mut reader, 1).await, Ok(vec![Reply::Int(1)]));
    }

    #[tokio::test]
    async fn reply_that_ends_early_means_a_broken_connection() {
        for length in 0..NESTED.len() {
            let reply = read_replies(&mut &NESTED[..length], 1).await;

            assert_eq!(reply, Err(NoReply::Broken), "{length} bytes");
        }
    }

    #[tokio::test]
    async fn reply_of_another_protocol_is_unreadable() {
        for mut stream in [&b"HTTP/1.1 400 Bad Request\r\n"[..], b":seven\r\n"] {
            assert_eq!(read_replies(&mut stream, 1).await, Err(NoReply::Unreadable));
        }
    }
}
