//! HTTP connections, for the ports of nodes and for the control server.
//!
//! A process has a limited number of file descriptors, and needs some of them for its disks and for connections between
//! its nodes. [`Connections`] therefore limits the connections of clients. At the limit, the next client is still
//! accepted, and the connection that has been idle longest is closed. Idle or half-open connections therefore never
//! keep new clients out.
//!
//! A request whose client has disconnected is not executed. After a pause of this process (Ctrl-Z, a suspended machine)
//! there may be many of them, so call [`ClientConnection::has_left`] before a request changes anything.

use std::collections::BTreeMap;
use std::future::{Future, poll_fn};
use std::io::{self, IoSlice};
use std::mem::MaybeUninit;
use std::net::Shutdown;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, MutexGuard};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::response::Response;
use http::{HeaderMap, Request};
use hyper::body::{Body as _, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, Sleep, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::debug;

use crate::base::debug_log::OrLog;
use crate::base::sync::Mutex;
use crate::base::task;

/// The time in which a client must send the head of a request, and then each [`BODY_PIECE`] of its body.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a connection stays open without the first byte of a request.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);

/// The number of body bytes that a client must send within [`READ_TIMEOUT`]. A large value may take long on a slow
/// link, but a client that sends a byte now and then is disconnected.
pub(crate) const BODY_PIECE: usize = 16 << 10;

/// How long a client may read nothing of a response before it is disconnected.
pub(crate) const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// The longest head of a request, in bytes. A longer one gets an error response without a body.
pub(crate) const MAX_HEAD: usize = 128 << 10;

/// How long a client may send nothing before the server stops reading the rest of a refused request.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// The pause after a failed `accept`, which usually means that there are no free file descriptors.
const ACCEPT_RETRY_PAUSE: Duration = Duration::from_millis(50);

/// After a failed `accept`, a connection is closed only if it has been idle for this long. A younger one probably has a
/// request that the server has not read yet.
const MIN_IDLE_TIME: Duration = Duration::from_secs(1);

/// A connection keeps its descriptor until its task has noticed that it must end. While so many connections are above
/// the limit, new clients wait …
const MAX_CLOSING: usize = 8;

/// … for this long at a time.
const CLOSING_PAUSE: Duration = Duration::from_millis(1);

/// Limits the connections of clients to several ports together. Clones share the limit.
#[derive(Clone)]
pub struct Connections(Arc<Pool>);

struct Pool {
    limit: AtomicUsize,
    /// The connections that hold a descriptor: those in `open`, and those that are being closed.
    sockets: AtomicUsize,
    start: Instant,
    open: Mutex<Open>,
}

#[derive(Default)]
struct Open {
    next: u64,
    all: BTreeMap<u64, Arc<Activity>>,
}

/// The activity of a connection, which decides whether it is closed for another one.
struct Activity {
    /// Whether a complete request waits for its response.
    is_busy: AtomicBool,
    /// When the connection became busy or idle, in microseconds since the start of the pool.
    since: AtomicU64,
    close: CancellationToken,
}

impl Connections {
    pub fn new(limit: usize) -> Connections {
        Connections(Arc::new(Pool {
            limit: AtomicUsize::new(limit),
            sockets: AtomicUsize::new(0),
            start: Instant::now(),
            open: Mutex::default(),
        }))
    }

    /// Changes the limit. If it shrinks, the next client closes as many connections as necessary.
    pub(crate) fn resize(&self, limit: usize) {
        self.0.limit.store(limit, Ordering::Relaxed);
    }

    /// Waits for the next client of `listener`. Its connection is reset when `stop` is cancelled.
    pub async fn accept(
        &self,
        listener: &TcpListener,
        stop: &CancellationToken,
    ) -> ClientConnection {
        loop {
            let accepted = poll_fn(|context| {
                if self.closing() >= MAX_CLOSING {
                    return Poll::Ready(None);
                }
                listener.poll_accept(context).map(Some)
            });
            match accepted.await {
                Some(Ok((stream, source))) => {
                    debug!(%source, "a connection arrives");
                    return self.admit(stream, stop.child_token());
                }
                Some(Err(error)) if is_client_error(&error) => {}
                Some(Err(error)) => {
                    debug!("cannot accept a connection: {error}");
                    self.close_unused();
                    sleep(ACCEPT_RETRY_PAUSE).await;
                }
                None => sleep(CLOSING_PAUSE).await,
            }
        }
    }

    /// Returns how many connections above the limit wait for their end.
    fn closing(&self) -> usize {
        let allowed = self.limit().max(self.open().all.len());
        let sockets = self.0.sockets.load(Ordering::Relaxed);
        sockets.saturating_sub(allowed)
    }

    fn limit(&self) -> usize {
        self.0.limit.load(Ordering::Relaxed)
    }

    /// Frees a descriptor, unless that would break a request. Without a free descriptor, `accept` fails even if no
    /// client waits.
    fn close_unused(&self) {
        let mut open = self.open();
        let latest = self.now().saturating_sub(MIN_IDLE_TIME.as_micros() as u64);
        let is_unused = |activity: &Arc<Activity>| {
            !activity.is_busy.load(Ordering::Relaxed)
                && activity.since.load(Ordering::Relaxed) < latest
        };
        if open.all.values().any(is_unused) {
            self.close_longest_idle(&mut open);
        }
    }

    fn admit(&self, stream: TcpStream, close: CancellationToken) -> ClientConnection {
        // An error here only makes responses slower.
        stream
            .set_nodelay(true)
            .or_log("turn off the delay of a socket");
        let activity = Arc::new(Activity {
            is_busy: AtomicBool::new(false),
            since: AtomicU64::new(self.now()),
            close,
        });
        let mut open = self.open();
        while open.all.len() >= self.limit().max(1) {
            self.close_longest_idle(&mut open);
        }
        self.0.sockets.fetch_add(1, Ordering::Relaxed);
        let number = open.next;
        open.next += 1;
        open.all.insert(number, activity.clone());
        ClientConnection(Arc::new(Connection {
            stream: Mutex::new(stream),
            activity,
            has_responded: AtomicBool::new(false),
            number,
            pool: self.clone(),
        }))
    }

    /// Closes the connection that has been idle longest. If none is idle, closes the one that has been busy longest.
    fn close_longest_idle(&self, open: &mut Open) {
        let rank = |activity: &Activity| {
            let is_busy = activity.is_busy.load(Ordering::Relaxed);
            (is_busy, activity.since.load(Ordering::Relaxed))
        };
        let oldest = open.all.iter().min_by_key(|(_, activity)| rank(activity));
        if let Some(number) = oldest.map(|(number, _)| *number)
            && let Some(activity) = open.all.remove(&number)
        {
            activity.close.cancel();
        }
    }

    fn open(&self) -> MutexGuard<'_, Open> {
        self.0.open.lock()
    }

    fn now(&self) -> u64 {
        self.0.start.elapsed().as_micros() as u64
    }
}

/// The connection of a client. Clones share it; it is closed when the last clone is dropped.
#[derive(Clone)]
pub struct ClientConnection(Arc<Connection>);

struct Connection {
    stream: Mutex<TcpStream>,
    activity: Arc<Activity>,
    has_responded: AtomicBool,
    number: u64,
    pool: Connections,
}

impl Drop for Connection {
    /// If the server ended the connection (a kill, or too many clients), the client sees a reset, as from a crashed
    /// machine. A linger of zero does that and also frees the port at once.
    fn drop(&mut self) {
        if self.activity.close.is_cancelled() {
            let stream = self.stream.lock();
            let _ = SockRef::from(&*stream).set_linger(Some(Duration::ZERO));
        }
        self.pool.0.sockets.fetch_sub(1, Ordering::Relaxed);
        self.pool.open().all.remove(&self.number);
    }
}

impl ClientConnection {
    /// Tells the connections of one server apart.
    pub(crate) fn number(&self) -> u64 {
        self.0.number
    }

    /// Whether the client closed its connection and does not wait for a response.
    ///
    /// Some clients close only their sending direction after a request and still read the response (`nc -N`). The
    /// system does not tell these cases apart until data is sent. So this sends a byte of urgent data: a client that
    /// reads never sees it, and a closed connection answers with a reset.
    pub(crate) fn has_left(&self) -> bool {
        let stream = self.stream();

        // Tokio reads the first request without waiting for an event, so only the kernel knows what has followed it.
        if !self.0.has_responded.load(Ordering::Relaxed) {
            return has_left(&stream);
        }

        // The event that announces a later request also tells of a close. This saves a system call for each write.
        let asked = stream.try_io(Interest::READABLE, || Ok(has_left(&stream)));
        asked.unwrap_or(false)
    }

    /// Answers the client's requests with `answer` until the client closes the connection. When `finish` is cancelled,
    /// ends after the current response. `write_timeout` limits how long the client may read nothing of a response.
    pub(crate) async fn serve<A, F>(
        &self,
        write_timeout: Option<Duration>,
        finish: Option<CancellationToken>,
        answer: A,
    ) where
        A: Fn(Request<Incoming>, ClientConnection) -> F,
        F: Future<Output = Response>,
    {
        let head_timer = HeadTimer::new();
        let socket = Socket {
            head_timer: head_timer.clone(),
            client: self.clone(),
            write_timeout,
            stalled: None,
        };
        let client = self.clone();
        let service = service_fn(move |request: Request<Incoming>| {
            if request.body().is_end_stream() {
                client.set_busy(true);
            }
            // Boxed, because hyper moves the future of a response several times.
            let answer = Box::pin(answer(request, client.clone()));
            client.clone().await_response(answer)
        });
        let connection = http1::Builder::new()
            .timer(head_timer)
            .header_read_timeout(READ_TIMEOUT)
            .max_buf_size(MAX_HEAD)
            .writev(false)
            // Without this, a client that closes its sending direction gets no response to a request that is executed.
            .half_close(true)
            .serve_connection(TokioIo::new(socket), service);
        let mut connection = pin!(connection);
        let serving = task::repolling(connection.as_mut());
        let served = match &finish {
            Some(finish) => finish.run_until_cancelled(serving).await,
            None => Some(serving.await),
        };
        match served {
            None => {
                connection.as_mut().graceful_shutdown();
                let _ = connection.await;
            }
            // Errors of a client are not errors of the server. Only a head that cannot be parsed gets a response.
            Some(Err(error)) if !error.is_parse() => debug!("a connection ends: {error}"),
            Some(_) => drop(timeout(READ_TIMEOUT, self.drain()).await),
        }
    }

    /// Ends the sending direction, and discards what the client still sends (RFC 9112, §9.6). A socket that closes with
    /// unread data resets the connection, and the client would lose the response that refuses its request.
    async fn drain(&self) {
        let _ = SockRef::from(&*self.stream()).shutdown(Shutdown::Write);
        let mut bytes = vec![0; BODY_PIECE];
        let mut read = |context: &mut Context<'_>| {
            let mut buffer = ReadBuf::new(&mut bytes);
            let read = Pin::new(&mut *self.stream()).poll_read(context, &mut buffer);
            read.map_ok(|()| buffer.filled().len())
        };
        while let Ok(Ok(1..)) = timeout(DRAIN_TIMEOUT, poll_fn(&mut read)).await {}
    }

    /// Completes when the connection must end, because another client needs its place or the server stops.
    pub async fn closed(&self) {
        self.0.activity.close.cancelled().await;
    }

    /// Makes [`closed`](ClientConnection::closed) complete. The client sees a reset.
    pub(crate) fn reset(&self) {
        self.0.activity.close.cancel();
    }

    /// Records whether a complete request waits for its response.
    pub(crate) fn set_busy(&self, is_busy: bool) {
        let activity = &self.0.activity;
        activity.since.store(self.0.pool.now(), Ordering::Relaxed);
        activity.is_busy.store(is_busy, Ordering::Relaxed);
    }

    /// Waits for `answer`, but drops it if the client disconnects first.
    async fn await_response(
        self,
        mut answer: Pin<Box<impl Future<Output = Response>>>,
    ) -> io::Result<Response> {
        let response = poll_fn(|context| match answer.as_mut().poll(context) {
            Poll::Ready(response) => Poll::Ready(Some(response)),
            Poll::Pending if self.poll_has_left(context) => Poll::Ready(None),
            Poll::Pending => Poll::Pending,
        });
        let response = response.await.ok_or(io::ErrorKind::ConnectionAborted)?;
        self.0.has_responded.store(true, Ordering::Relaxed);

        // A stream of events has no known length and keeps the connection busy.
        if response.body().size_hint().exact().is_some() {
            self.set_busy(false);
        }
        Ok(response)
    }

    /// Whether the client has left; otherwise the task is woken when that may have changed.
    fn poll_has_left(&self, context: &mut Context<'_>) -> bool {
        let stream = self.stream();
        stream.poll_read_ready(context).is_ready() && has_left(&stream)
    }

    pub(crate) fn stream(&self) -> MutexGuard<'_, TcpStream> {
        self.0.stream.lock()
    }
}

fn has_left(stream: &TcpStream) -> bool {
    let socket = SockRef::from(stream);
    match socket.peek(&mut [MaybeUninit::uninit()]) {
        Ok(0) => match socket.send_out_of_band(&[0]) {
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => true,
            _ => !matches!(socket.take_error(), Ok(None)),
        },
        Ok(_) => false,
        Err(error) => error.kind() != io::ErrorKind::WouldBlock,
    }
}

/// A request has few headers, so comparing their names is faster than hashing `name`, which must be in lower case.
pub(crate) fn has_header(headers: &HeaderMap, name: &str) -> bool {
    headers.keys().any(|given| given.as_str() == name)
}

/// Whether `accept` failed because of a single client.
fn is_client_error(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::ConnectionRefused
    )
}

/// Gives hyper the same timer for the head of each request of a connection. Tokio moves a timer to a later time without
/// a lock, but a new one takes the lock of all timers twice.
///
/// hyper starts the timer as soon as the connection is idle. So the timer wakes after each [`READ_TIMEOUT`], and
/// completes only at the deadline of its [`HeadWait`].
#[derive(Clone)]
struct HeadTimer(Arc<Mutex<HeadWait>>);

struct HeadWait {
    next_check: Pin<Box<Sleep>>,
    idle_since: Instant,
    first_byte_at: Option<Instant>,
}

impl HeadWait {
    fn deadline(&self) -> Instant {
        match self.first_byte_at {
            Some(began) => began + READ_TIMEOUT,
            None => self.idle_since + IDLE_TIMEOUT,
        }
    }
}

impl HeadTimer {
    fn new() -> HeadTimer {
        HeadTimer(Arc::new(Mutex::new(HeadWait {
            next_check: Box::pin(sleep(READ_TIMEOUT)),
            idle_since: Instant::now(),
            first_byte_at: None,
        })))
    }

    fn restart(&self, next_check: std::time::Instant) {
        let mut wait = self.lock();
        wait.next_check.as_mut().reset(next_check.into());
        wait.idle_since = Instant::now();
        wait.first_byte_at = None;
    }

    fn note_bytes(&self) {
        self.lock().first_byte_at.get_or_insert_with(Instant::now);
    }

    fn lock(&self) -> MutexGuard<'_, HeadWait> {
        self.0.lock()
    }
}

impl hyper::rt::Timer for HeadTimer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn hyper::rt::Sleep>> {
        self.sleep_until(self.now() + duration)
    }

    fn sleep_until(&self, deadline: std::time::Instant) -> Pin<Box<dyn hyper::rt::Sleep>> {
        self.restart(deadline);
        Box::pin(self.clone())
    }

    /// The `Sleep` is a clone of this timer.
    fn reset(&self, _: &mut Pin<Box<dyn hyper::rt::Sleep>>, deadline: std::time::Instant) {
        self.restart(deadline);
    }

    fn now(&self) -> std::time::Instant {
        Instant::now().into_std()
    }
}

impl hyper::rt::Sleep for HeadTimer {}

impl Future for HeadTimer {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let mut wait = self.lock();
        loop {
            ready!(wait.next_check.as_mut().poll(context));

            let now = Instant::now();
            if now >= wait.deadline() {
                return Poll::Ready(());
            }

            let next_check = wait.deadline().min(now + READ_TIMEOUT);
            wait.next_check.as_mut().reset(next_check);
        }
    }
}

/// Reads and writes a client's connection, with a timeout for writes.
pub(crate) struct Socket {
    head_timer: HeadTimer,
    client: ClientConnection,
    write_timeout: Option<Duration>,
    /// Runs while a write waits for the client to read.
    stalled: Option<Pin<Box<Sleep>>>,
}

impl Socket {
    fn write<T>(
        &mut self,
        context: &mut Context<'_>,
        write: impl FnOnce(Pin<&mut TcpStream>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let written = write(Pin::new(&mut self.client.stream()), context);
        if written.is_ready() {
            self.stalled = None;
            return written;
        }
        let Some(write_timeout) = self.write_timeout else {
            return Poll::Pending;
        };
        let stalled = self
            .stalled
            .get_or_insert_with(|| Box::pin(sleep(write_timeout)));
        let timeout = stalled.as_mut().poll(context);
        timeout.map(|()| Err(io::ErrorKind::TimedOut.into()))
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut *self.client.stream()).poll_read(context, buffer);
        if read.is_ready() {
            self.head_timer.note_bytes();
        }
        read
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.write(context, |stream, context| stream.poll_write(context, bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.client.stream()).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.client.stream()).poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.write(context, |stream, context| {
            stream.poll_write_vectored(context, parts)
        })
    }

    fn is_write_vectored(&self) -> bool {
        true
    }
}

/// Returns the address at which a client on this machine reaches a server that listens on `address`.
pub(crate) fn reachable(address: SocketAddr) -> SocketAddr {
    let ip = match address.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(ip) if ip.is_unspecified() => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    SocketAddr::new(ip, address.port())
}

/// Returns whether the route to `ip` starts at that same address. Connecting a UDP socket sends nothing. An attempt to
/// bind the address would not tell, because a system may allow that for any address.
pub(crate) fn is_own_address(ip: IpAddr) -> bool {
    const DISCARD_PORT: u16 = 9;

    let unspecified: IpAddr = match ip {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let source = || {
        let socket = UdpSocket::bind((unspecified, 0))?;
        socket.connect((ip, DISCARD_PORT))?;
        socket.local_addr()
    };

    ip.is_loopback() || source().is_ok_and(|source| source.ip() == ip)
}
