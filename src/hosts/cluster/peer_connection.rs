//! A kept-alive HTTP connection to one peer, with one request at a time. Between two requests it waits in the pool
//! of its cluster, which may close it. The next request then opens another one.

use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::Fuse;
use http::{HeaderValue, Method, Request, StatusCode, header};
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

use crate::hosts::cluster::connection_pool::{ConnectionPool, Place, Ticket};
use crate::model::wire::data::NodeStatus;
use crate::model::wire::peer;
use crate::replica::protocol::MessageKind;

/// The largest response that is read, in bytes. A status may list many keys.
const MAX_RESPONSE: usize = 4 << 20;

pub(crate) type PeerPool = ConnectionPool<HttpConnection>;

pub(crate) struct PeerConnection {
    pool: PeerPool,
    authority: Arc<str>,
    timeout: Duration,
    /// `timeout` doubles up to this value after each timeout, so that a large message finally passes a slow link.
    max_timeout: Duration,
    first_timeout: Duration,
    /// The size of the last message that timed out.
    late_bytes: usize,
    /// A post waits at least this long, whatever the earlier ones have taken.
    pub(crate) least_timeout: Duration,
    connection: Option<Ticket<HttpConnection>>,
}

/// Closes the connection when it is dropped.
pub(crate) struct HttpConnection {
    sender: SendRequest<Full<Bytes>>,
    /// Reads and writes the socket, until that is closed. The caller's task polls it during each request: a task of its
    /// own would cost two hand-offs for each message.
    driver: Box<Fuse<http1::Connection<TokioIo<TcpStream>, Full<Bytes>>>>,
    /// The value of the header `Host`.
    host: HeaderValue,
    /// The last field, so that the socket is closed before its place is free.
    _place: Place,
}

impl HttpConnection {
    /// Notices whether the peer has closed the connection since the last request.
    async fn is_closed(&mut self) -> bool {
        poll_fn(|context| Poll::Ready(self.driver.poll_unpin(context).is_ready())).await
            || self.sender.is_closed()
    }

    async fn exchange(
        &mut self,
        mut request: Request<Full<Bytes>>,
    ) -> Result<(StatusCode, Bytes), NoResponse> {
        request
            .headers_mut()
            .insert(header::HOST, self.host.clone());

        let mut response = pin!(send(&mut self.sender, request));
        poll_fn(|context| {
            // The request reports the errors of the connection.
            let _ = self.driver.poll_unpin(context);
            response.as_mut().poll(context)
        })
        .await
    }
}

async fn send(
    sender: &mut SendRequest<Full<Bytes>>,
    request: Request<Full<Bytes>>,
) -> Result<(StatusCode, Bytes), NoResponse> {
    let broken = |_| NoResponse::Broken;
    sender.ready().await.map_err(broken)?;
    let (head, body) = sender
        .send_request(request)
        .await
        .map_err(broken)?
        .into_parts();
    let body = Limited::new(body, MAX_RESPONSE).collect().await;
    Ok((head.status, body.map_err(|_| NoResponse::Other)?.to_bytes()))
}

pub(crate) enum NoResponse {
    /// The port refused the connection, so no node runs there.
    Refused,
    /// The connection broke before a response arrived.
    Broken,
    /// Another error, or a timeout.
    Other,
}

impl PeerConnection {
    /// Creates a connection to `authority` (`host:port`), which opens with the first request. `timeouts`: the first and
    /// the longest timeout of a request.
    pub(crate) fn new(
        pool: &PeerPool,
        authority: Arc<str>,
        timeouts: [Duration; 2],
    ) -> PeerConnection {
        let [timeout, max_timeout] = timeouts;
        PeerConnection {
            pool: pool.clone(),
            authority,
            timeout,
            max_timeout,
            first_timeout: timeout,
            late_bytes: 0,
            least_timeout: Duration::ZERO,
            connection: None,
        }
    }

    /// Returns a new connection to the same peer.
    pub(crate) fn unconnected_copy(&self) -> PeerConnection {
        PeerConnection::new(
            &self.pool,
            self.authority.clone(),
            [self.timeout, self.max_timeout],
        )
    }

    /// Posts a message and returns the response.
    pub(crate) async fn post(
        &mut self,
        kind: MessageKind,
        body: Bytes,
    ) -> Result<(StatusCode, Bytes), NoResponse> {
        self.post_to(peer::route(kind), body).await
    }

    pub(crate) async fn post_to(
        &mut self,
        path: &str,
        body: Bytes,
    ) -> Result<(StatusCode, Bytes), NoResponse> {
        let (began, bytes) = (Instant::now(), body.len());
        match timeout(
            self.timeout.max(self.least_timeout),
            self.post_with_retry(path, body),
        )
        .await
        {
            Ok(response) => {
                // A similar message was quick, so the late one was lost, and the link is not slow.
                if response.is_ok()
                    && 2 * bytes >= self.late_bytes
                    && 4 * began.elapsed() < self.first_timeout
                {
                    self.timeout = self.first_timeout;
                }
                response
            }
            Err(_) => {
                self.late_bytes = bytes;

                // A late response would otherwise be taken for the response to the next message.
                self.connection = None;
                self.timeout = (self.timeout * 2).min(self.max_timeout);
                Err(NoResponse::Other)
            }
        }
    }

    async fn post_with_retry(
        &mut self,
        path: &str,
        body: Bytes,
    ) -> Result<(StatusCode, Bytes), NoResponse> {
        let reused = self.connection.is_some();
        let build = |connection: &PeerConnection| {
            connection
                .request(Method::POST, path, body.clone())
                .ok_or(NoResponse::Other)
        };
        match self.exchange(build(self)?).await {
            // The peer has restarted since the connection was opened. It is safe to deliver a message twice.
            Err(NoResponse::Broken) if reused => self.exchange(build(self)?).await,
            response => response,
        }
    }

    /// Returns the status of the peer, without its keys.
    pub(crate) async fn status(&mut self) -> Option<NodeStatus> {
        let request = self.request(Method::GET, "/status?keys=no", Bytes::new())?;
        let response = timeout(self.timeout, self.exchange(request)).await;
        match response {
            Ok(Ok((StatusCode::OK, body))) => serde_json::from_slice(&body).ok(),
            Ok(_) | Err(_) => None,
        }
    }

    fn request(&self, method: Method, path: &str, body: Bytes) -> Option<Request<Full<Bytes>>> {
        let json = const { HeaderValue::from_static("application/json") };
        Request::builder()
            .method(method)
            .uri(path)
            .header(header::CONTENT_TYPE, json)
            .body(Full::new(body))
            .ok()
    }

    async fn exchange(
        &mut self,
        request: Request<Full<Bytes>>,
    ) -> Result<(StatusCode, Bytes), NoResponse> {
        let mut kept = self.connection.take().and_then(|mut ticket| ticket.take());
        if let Some(connection) = &mut kept
            && connection.is_closed().await
        {
            kept = None;
        }
        let mut connection = match kept {
            Some(connection) => connection,
            // Boxed, so that the future of an ordinary request stays small.
            None => Box::pin(connect(&self.pool, &self.authority)).await?,
        };
        let response = connection.exchange(request).await?;
        self.connection = self.pool.keep(connection);
        Ok(response)
    }
}

async fn connect(pool: &PeerPool, authority: &str) -> Result<HttpConnection, NoResponse> {
    let place = pool.place().await;
    let stream = TcpStream::connect(authority)
        .await
        .map_err(|error| match error.kind() {
            io::ErrorKind::ConnectionRefused => NoResponse::Refused,
            _ => NoResponse::Other,
        })?;
    // Otherwise Nagle's algorithm may delay small messages.
    stream.set_nodelay(true).map_err(|_| NoResponse::Other)?;
    let host = host_header(&stream, authority).ok_or(NoResponse::Other)?;
    let (sender, connection) = http1::Builder::new()
        .max_buf_size(16 << 10)
        .handshake(TokioIo::new(stream))
        .await
        .map_err(|_| NoResponse::Broken)?;
    let driver = Box::new(connection.fuse());
    Ok(HttpConnection {
        sender,
        driver,
        host,
        _place: place,
    })
}

/// A node on loopback refuses a name that it does not know, and its `PEERS` need not contain its own name.
fn host_header(stream: &TcpStream, authority: &str) -> Option<HeaderValue> {
    match stream.peer_addr() {
        Ok(address) if address.ip().is_loopback() => address.to_string().parse().ok(),
        _ => authority.parse().ok(),
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;
    use crate::base::task;

    /// Python's `http.server` ends each response like this.
    #[tokio::test]
    async fn peer_may_end_a_response_by_closing_the_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let authority = listener.local_addr().unwrap().to_string();
        let mut peer = PeerConnection::new(
            &PeerPool::default(),
            authority.into(),
            [Duration::from_secs(600); 2],
        );
        task::spawn(async move {
            for head in ["HTTP/1.0 200 OK", "HTTP/1.1 200 OK\r\ncontent-length: 2"].repeat(2) {
                let (mut stream, _) = listener.accept().await.unwrap();
                while stream.read_u8().await.unwrap() != b'!' {}
                let response = format!("{head}\r\n\r\n{{}}");
                stream.write_all(response.as_bytes()).await.unwrap();
            }
        });
        for _ in 0..4 {
            let response = peer.post(MessageKind::Append, "!".into()).await.ok();
            assert_eq!(response, Some((StatusCode::OK, "{}".into())));
        }
    }

    #[tokio::test]
    async fn only_a_quick_message_of_similar_size_restores_the_timeout() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let [first, doubled] = [600, 1200].map(Duration::from_secs);
        let mut peer = PeerConnection::new(
            &PeerPool::default(),
            listener.local_addr().unwrap().to_string().into(),
            [first, doubled],
        );
        task::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            while let Ok(byte) = stream.read_u8().await {
                if byte == b'!' {
                    stream
                        .write_all(b"HTTP/1.1 204 No Content\r\n\r\n")
                        .await
                        .unwrap();
                }
            }
        });
        (peer.timeout, peer.late_bytes) = (doubled, 10);
        for (body, expected) in [("!", doubled), ("similar!", first)] {
            assert!(peer.post(MessageKind::Append, body.into()).await.is_ok());
            assert_eq!(peer.timeout, expected);
        }
    }
}
