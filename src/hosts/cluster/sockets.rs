//! Ports, which are reserved before a node starts and while it is dead, and the processes that hold them.
//!
//! Every port that a user can choose passes through [`ReservedPort::new`]. A restart needs `SO_REUSEADDR`, because old
//! connections hold the port for a while. But on macOS, that option also lets us bind 127.0.0.1:4001 while another
//! program listens on 0.0.0.0:4001, and we would get its clients. So a port also counts as taken if something answers.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::LazyLock;
use std::time::Duration;

use socket2::{Domain, Protocol, Socket, Type};

/// The most connections that wait to be accepted.
const BACKLOG: i32 = 1024;

/// How long the system may take to free a port after its listener is closed.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);

/// How long the probe waits for a refusal. On loopback, Linux refuses before `connect` returns.
const PROBE_TIMEOUT: Duration = Duration::from_millis(10);

/// How long we wait for another listener on our own address. The kernel accepts or refuses much sooner.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(100);

/// Whether a reserved port refuses connections, as on Linux. The kernel of macOS ignores them, so there a dead node
/// that kept its port would look like a paused one.
static RESERVED_PORTS_REFUSE: LazyLock<bool> = LazyLock::new(|| {
    let probe = ReservedPort::new((Ipv4Addr::LOCALHOST, 0).into())
        .and_then(|port| TcpStream::connect_timeout(&port.address()?, PROBE_TIMEOUT));
    probe.is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
});

/// A port that is bound but does not listen. No other process can take it.
#[derive(Debug)]
pub(crate) struct ReservedPort(Socket);

impl ReservedPort {
    /// Reserves `address`. Port 0 stands for any free port.
    pub(crate) fn new(address: SocketAddr) -> io::Result<ReservedPort> {
        // Some versions of Linux remember that a port was bound with SO_REUSEADDR, and then let others bind it too.
        let socket = tcp_socket(address)?;
        match socket.bind(&address.into()) {
            Ok(()) => return Ok(ReservedPort(socket)),
            Err(error) if error.kind() != io::ErrorKind::AddrInUse => return Err(error),
            Err(_) => {}
        }

        // This trial shows that the address is local, and that no socket has exactly this address. It must end before
        // the probe, because on macOS it would swallow the probe's connection.
        drop(bind_beside_old_connections(address)?);
        if has_listener(address) {
            let message = format!("another program answers on port {}", address.port());
            return Err(io::Error::new(io::ErrorKind::AddrInUse, message));
        }

        let socket = bind_beside_old_connections(address)?;
        // With this option, another socket that sets it, too, could take the port while this one does not listen.
        socket.set_reuse_address(false)?;
        Ok(ReservedPort(socket))
    }

    /// Binds a socket of another network.
    pub(crate) fn of(socket: Socket, address: SocketAddr) -> io::Result<ReservedPort> {
        socket.bind(&address.into())?;
        Ok(ReservedPort(socket))
    }

    /// Reserves `address` again after its listener was closed.
    pub(crate) async fn rebind(address: SocketAddr) -> io::Result<ReservedPort> {
        let deadline = tokio::time::Instant::now() + RELEASE_TIMEOUT;
        loop {
            match ReservedPort::new(address) {
                Err(error)
                    if may_be_our_listener(&error) && tokio::time::Instant::now() < deadline =>
                {
                    tokio::time::sleep(Duration::from_millis(2)).await;
                }
                result => return result,
            }
        }
    }

    /// Reserves the port of a node that has died, unless only a free port refuses connections.
    pub(crate) async fn for_dead_node(address: SocketAddr) -> io::Result<Option<ReservedPort>> {
        if !*RESERVED_PORTS_REFUSE {
            return Ok(None);
        }
        ReservedPort::rebind(address).await.map(Some)
    }

    /// Keeps the port of a node that cannot start, unless only a free port refuses connections.
    pub(crate) fn keep_if_refusing(self) -> Option<ReservedPort> {
        RESERVED_PORTS_REFUSE.then_some(self)
    }

    pub(crate) fn address(&self) -> io::Result<SocketAddr> {
        let address = self.0.local_addr()?;
        address
            .as_socket()
            .ok_or_else(|| io::Error::other("not an internet address"))
    }

    /// Accepts connections from now on.
    pub(crate) fn listen(self) -> io::Result<TcpListener> {
        // No other process can take a port that listens. Connections in state TIME_WAIT must block neither this
        // listener nor the next one; accepted connections inherit the option.
        self.0.set_reuse_address(true)?;
        self.0.listen(BACKLOG)?;
        self.0.set_nonblocking(true)?;
        Ok(self.0.into())
    }
}

fn tcp_socket(address: SocketAddr) -> io::Result<Socket> {
    Socket::new(
        Domain::for_address(address),
        Type::STREAM,
        Some(Protocol::TCP),
    )
}

/// Ignores the connections of a former listener in state TIME_WAIT.
fn bind_beside_old_connections(address: SocketAddr) -> io::Result<Socket> {
    let socket = tcp_socket(address)?;
    socket.set_reuse_address(true)?;
    socket.bind(&address.into())?;
    Ok(socket)
}

/// Our own listener makes the system refuse the address. A listener that only the probe finds is never ours.
fn may_be_our_listener(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::AddrInUse && error.raw_os_error().is_some()
}

/// Whether something accepts a connection on the local `address`. The probe sends no data.
fn has_listener(address: SocketAddr) -> bool {
    // Local clients reach a wildcard through loopback, and `::` also covers IPv4.
    let hosts: Vec<IpAddr> = match address.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => vec![Ipv4Addr::LOCALHOST.into()],
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => {
            vec![Ipv6Addr::LOCALHOST.into(), Ipv4Addr::LOCALHOST.into()]
        }
        host => vec![host],
    };

    hosts.into_iter().any(|host| {
        let target = SocketAddr::new(host, address.port());
        let connection = TcpStream::connect_timeout(&target, ANSWER_TIMEOUT);

        // A client that gets the same port as its target connects to itself.
        let source = connection.and_then(|connection| connection.local_addr());
        source.is_ok_and(|source| source != target)
    })
}

/// Returns the process that holds `port`, such as `python3 (pid 812)`, if the system reveals it.
pub(crate) fn owner(port: u16) -> Option<String> {
    crate::os::sockets::listener_of(port)
}

/// Adds to `error` which process holds `port`.
pub(crate) fn port_taken(port: u16, error: io::Error) -> io::Error {
    if error.kind() != io::ErrorKind::AddrInUse {
        return error;
    }

    let owner = owner(port).unwrap_or_else(|| "another program".to_owned());
    io::Error::new(error.kind(), format!("{owner} holds port {port}"))
}

#[cfg(test)]
pub(crate) mod tests {
    use std::net::UdpSocket;

    use super::*;

    /// Returns an address for a test that closes a port and needs it again. Neither the system nor `cluster` chooses so
    /// low a port, and a UDP socket with the same number keeps other tests away.
    ///
    /// A child that another test is just starting holds a copy of each socket. [`ReservedPort::rebind`] waits for that.
    pub(crate) fn own_address() -> SocketAddr {
        let claim = |port: u16| {
            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
            let claim = UdpSocket::bind(address).ok()?;

            (!has_listener(address)).then_some((address, claim))
        };

        let (address, claim) = (19_000..20_000).find_map(claim).expect("a free port");
        std::mem::forget(claim);
        address
    }

    pub(crate) async fn listen_on(address: SocketAddr) -> TcpListener {
        let reserved = ReservedPort::rebind(address)
            .await
            .expect("the port is free");
        reserved.listen().expect("to listen")
    }

    /// Where a closed port is silent, a connection without a timeout fails only after minutes.
    pub(crate) fn connect(address: SocketAddr) -> io::Result<TcpStream> {
        TcpStream::connect_timeout(&address, Duration::from_secs(5))
    }

    fn any() -> SocketAddr {
        (Ipv4Addr::LOCALHOST, 0).into()
    }

    #[tokio::test]
    async fn port_of_a_dead_node_refuses_until_it_listens() {
        let address = own_address();
        let reserved = ReservedPort::new(address).expect("a free port");
        let kept = reserved.keep_if_refusing();

        let refused = connect(address).map_err(|error| error.kind());
        assert_eq!(refused.err(), Some(io::ErrorKind::ConnectionRefused));

        let _listener = match kept {
            Some(reserved) => reserved.listen().expect("to listen"),
            None => listen_on(address).await,
        };
        connect(address).expect("a connection");
    }

    #[test]
    fn reserved_port_cannot_be_taken() {
        let reserved = ReservedPort::new(any()).expect("a free port");
        let address = reserved.address().expect("an address");
        let taken = ReservedPort::new(address).map_err(|error| error.kind());
        assert_eq!(taken.err(), Some(io::ErrorKind::AddrInUse));
    }

    #[test]
    fn listener_on_loopback_also_answers_for_the_wildcards() {
        let listener = TcpListener::bind(any()).expect("a free port");
        let port = listener.local_addr().expect("an address").port();

        for host in ["127.0.0.1", "0.0.0.0", "::"] {
            let address = SocketAddr::new(host.parse().expect("a host"), port);
            assert!(has_listener(address), "{host}");
        }
    }

    #[tokio::test]
    async fn lingering_connection_does_not_block_the_port() {
        let address = own_address();
        let listener = listen_on(address).await;
        listener.set_nonblocking(false).expect("a blocking socket");
        let client = connect(address).expect("a connection");
        let (server, _) = listener.accept().expect("a connection");

        // The side that closes first keeps a socket in state TIME_WAIT, for much longer than `rebind` waits.
        drop(server);
        drop(client);
        drop(listener);

        listen_on(address).await;
    }

    #[tokio::test]
    async fn port_can_be_reserved_again_at_once() {
        let address = own_address();
        let listener = listen_on(address).await;
        let _client = connect(address).expect("a connection");

        drop(listener);

        ReservedPort::rebind(address)
            .await
            .expect("the port is free");
    }

    #[test]
    fn taken_port_is_named_even_if_its_owner_is_unknown() {
        let port = own_address().port();

        let error = port_taken(port, io::ErrorKind::AddrInUse.into());

        let expected = format!("another program holds port {port}");
        assert_eq!(error.to_string(), expected);
    }

    #[cfg_attr(not(target_os = "linux"), ignore = "only Linux reveals it")]
    #[test]
    fn owner_of_a_port_is_found() {
        let listener = TcpListener::bind(any()).expect("a free port");
        let port = listener.local_addr().expect("an address").port();
        let owner = owner(port).expect("an owner");
        assert!(
            owner.contains(&format!("(pid {})", std::process::id())),
            "{owner}"
        );
    }
}
