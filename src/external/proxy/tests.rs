//! Tests with real sockets. The test plays the private port of node `a`, and shells play the processes of nodes.

use std::process::Stdio;
use std::time::{Duration, Instant};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use super::front::MAX_HELD_CONNECTIONS;
use super::sender::Sender;
use super::*;
use crate::model::faults::LinkFault;

const CLIENTS: &str = "clients/";
/// How long a test watches for something that must not happen. Load cannot make it fail.
const SILENCE: Duration = Duration::from_millis(100);

fn id(name: &str) -> NodeId {
    NodeId::new(name).unwrap()
}

async fn soon<T>(future: impl Future<Output = T>) -> T {
    timeout(Duration::from_secs(30), future)
        .await
        .expect("it happens")
}

async fn assert_pending(future: impl Future) {
    assert!(timeout(SILENCE, future).await.is_err());
}

async fn rest(mut stream: impl AsyncRead + Unpin) -> Result<Vec<u8>, io::ErrorKind> {
    let mut bytes = Vec::new();
    soon(stream.read_to_end(&mut bytes))
        .await
        .map_err(|error| error.kind())?;
    Ok(bytes)
}

/// Starts a group whose grandchild connects to `to`, and sends its stdin until that closes.
fn dial(to: SocketAddr) -> Child {
    let script = format!("( (cat >/dev/tcp/127.0.0.1/{}); : ); :", to.port());
    Command::new("bash")
        .args(["-c", &script])
        .process_group(0)
        .stdin(Stdio::piped())
        .spawn()
        .unwrap()
}

/// This blocks the only thread, so the front accepts after the shell has ended.
fn send_and_leave(to: SocketAddr, text: &str) {
    let script = format!("printf {text} >/dev/tcp/127.0.0.1/{}", to.port());
    let shell = std::process::Command::new("bash")
        .args(["-c", &script])
        .status();
    assert!(shell.unwrap().success());
}

struct Setup {
    proxy: Arc<Proxy>,
    front: Front,
    backend: TcpListener,
}

impl Setup {
    async fn new() -> Setup {
        Setup::with(Senders::All).await
    }

    async fn with(senders: Senders) -> Setup {
        let any = SocketAddr::from(([127, 0, 0, 1], 0));
        let (proxy, backend) = (
            Proxy::new(Network::default()),
            TcpListener::bind(any).await.unwrap(),
        );
        let front = proxy
            .front(
                senders,
                &id("a"),
                ReservedPort::new(any).unwrap(),
                backend.local_addr().unwrap(),
                super::Postgres::Unread,
            )
            .unwrap();
        front.open().await.unwrap();
        Setup {
            proxy,
            front,
            backend,
        }
    }

    fn inject(&self, from: &str, to: &str, fault: LinkFault) {
        self.proxy
            .net
            .change(|rules| rules.inject(1, &[id(from)], &[id(to)], fault, &[]));
    }

    fn heal(&self) {
        self.proxy.net.change(|rules| rules.heal());
    }

    fn register(&self, node: &str, child: Child) -> Child {
        self.proxy.set_groups(&id(node), vec![child.id().unwrap()]);
        child
    }

    fn private(&self) -> SocketAddr {
        self.backend.local_addr().unwrap()
    }

    async fn accept(&self) -> TcpStream {
        soon(self.backend.accept()).await.unwrap().0
    }

    async fn connect(&self) -> (TcpStream, TcpStream) {
        (
            TcpStream::connect(self.front.address()).await.unwrap(),
            self.accept().await,
        )
    }
}

#[tokio::test]
async fn cut_holds_bytes_and_their_end_in_one_direction() {
    let setup = Setup::new().await;
    let (mut client, mut server) = setup.connect().await;
    setup.inject("a", CLIENTS, LinkFault::CUT);
    client.write_u8(7).await.unwrap();
    assert_eq!(soon(server.read_u8()).await.unwrap(), 7);
    server.write_all(b"late").await.unwrap();
    drop(server);
    assert_pending(client.read_u8()).await;
    setup.heal();
    assert_eq!(rest(client).await.unwrap(), b"late");
}

#[tokio::test]
async fn reset_waits_for_the_end_of_a_cut() {
    let setup = Setup::new().await;
    let (mut client, server) = setup.connect().await;
    setup.inject("a", CLIENTS, LinkFault::CUT);
    socket2::SockRef::from(&server)
        .set_linger(Some(Duration::ZERO))
        .unwrap();
    drop(server);
    assert_pending(client.read_u8()).await;
    client.write_u8(1).await.unwrap();
    assert_pending(client.read_u8()).await;
    setup.heal();
    assert_eq!(rest(client).await, Err(io::ErrorKind::ConnectionReset));
}

#[tokio::test]
async fn held_bytes_block_the_sender_and_arrive_after_healing() {
    let long_delay = LinkFault {
        delay: Duration::from_secs(3600),
        ..LinkFault::default()
    };
    let narrow = LinkFault {
        bandwidth: 1,
        ..LinkFault::default()
    };
    for fault in [LinkFault::CUT, long_delay, narrow] {
        let setup = Setup::new().await;
        let (mut client, server) = setup.connect().await;
        setup.inject(CLIENTS, "a", fault);
        let (block, mut sent) = ((0..=250).collect::<Vec<u8>>().repeat(999), Vec::new());
        while let Ok(written) = timeout(SILENCE, client.write(&block)).await {
            sent.extend_from_slice(&block[..written.unwrap()]);
            assert!(sent.len() < 64 << 20, "{fault:?}");
        }
        client.shutdown().await.unwrap();
        setup.heal();
        assert!(rest(server).await.unwrap() == sent, "{fault:?}");
    }
}

#[tokio::test]
async fn delays_overlap_and_jitter_keeps_the_order() {
    let setup = Setup::new().await;
    let (mut client, server) = setup.connect().await;
    let delay = Duration::from_millis(200);
    // The bandwidth splits the bytes into 350 segments, whose delays in a row would exceed the timeout.
    setup.inject(
        CLIENTS,
        "a",
        LinkFault {
            delay,
            jitter: delay,
            bandwidth: 1 << 30,
            ..LinkFault::default()
        },
    );
    let (sent, start) = ((0..=250).collect::<Vec<u8>>().repeat(2048), Instant::now());
    client.write_all(&sent).await.unwrap();
    client.shutdown().await.unwrap();
    soon(server.peek(&mut [0])).await.unwrap();
    assert!(start.elapsed() >= delay);
    assert!(rest(server).await.unwrap() == sent);
}

#[tokio::test]
async fn connections_share_the_bandwidth() {
    let setup = Setup::new().await;
    let mut pairs = [setup.connect().await, setup.connect().await];
    setup.inject(
        CLIENTS,
        "a",
        LinkFault {
            bandwidth: 100_000,
            ..LinkFault::default()
        },
    );
    let start = Instant::now();
    for (client, _) in &mut pairs {
        client.write_all(&[0; 10_000]).await.unwrap();
    }
    for (_, server) in &mut pairs {
        soon(server.read_exact(&mut [0; 10_000])).await.unwrap();
    }
    assert!(start.elapsed() >= Duration::from_millis(200));
}

#[tokio::test]
async fn connections_of_a_long_cut_displace_only_each_other() {
    for (from, to) in [(CLIENTS, "a"), ("a", CLIENTS)] {
        let setup = Setup::new().await;
        let (mut old, mut server) = setup.connect().await;
        setup.inject(from, to, LinkFault::CUT);
        let mut attempts = tokio::task::JoinSet::new();
        for _ in 0..=MAX_HELD_CONNECTIONS {
            attempts.spawn(rest(
                TcpStream::connect(setup.front.address()).await.unwrap(),
            ));
        }
        assert_eq!(
            attempts.join_next().await.unwrap().unwrap(),
            Err(io::ErrorKind::ConnectionReset)
        );
        assert_pending(attempts.join_next()).await;
        setup.heal();
        old.write_u8(7).await.unwrap();
        assert_eq!(soon(server.read_u8()).await.unwrap(), 7);
    }
}

#[tokio::test]
async fn closed_front_resets_refuses_and_keeps_its_port() {
    let setup = Setup::new().await;
    let (client, _server) = setup.connect().await;
    setup.front.close().await;
    assert_eq!(rest(client).await, Err(io::ErrorKind::ConnectionReset));
    let refused = TcpStream::connect(setup.front.address()).await.unwrap_err();
    assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
    assert!(ReservedPort::new(setup.front.address()).is_err());
    setup.front.open().await.unwrap();
    setup.connect().await;
}

#[tokio::test]
async fn grandchild_counts_as_its_node_even_before_its_group_is_known() {
    let setup = Setup::new().await;
    let starting = setup.proxy.starting();
    let child = dial(setup.private());
    let server = setup.accept().await;
    let lookup = || {
        setup
            .proxy
            .sender(server.peer_addr().unwrap(), setup.private())
    };
    let mut early = std::pin::pin!(lookup());
    assert_pending(&mut early).await;
    let _child = setup.register("b", child);
    drop(starting);
    assert_eq!(soon(early).await, Sender::Node(id("b")));
    setup.proxy.set_groups(&id("b"), Vec::new());
    assert_eq!(soon(lookup()).await, Sender::Client);
}

#[tokio::test]
async fn sender_that_is_gone_delivers_nothing_across_a_cut_between_nodes() {
    for (from, to) in [("b", "a"), ("a", "b")] {
        let setup = Setup::with(Senders::MostlyNodes).await;
        setup.proxy.set_groups(&id("b"), Vec::new());
        setup.inject(from, to, LinkFault::CUT);
        send_and_leave(setup.front.address(), "lost");
        soon(async {
            while setup.proxy.opened_in_cuts() == 0 {
                tokio::task::yield_now().await;
            }
        })
        .await;

        setup.heal();
        send_and_leave(setup.front.address(), "healed");
        assert_eq!(rest(setup.accept().await).await.unwrap(), b"healed");
        assert_pending(setup.backend.accept()).await;
    }
}

#[tokio::test]
async fn sender_that_is_gone_and_may_have_had_a_free_link_loses_nothing() {
    // It may be a client in the first case, and the node c in the second.
    for (senders, peers) in [(Senders::All, "b"), (Senders::MostlyNodes, "b c")] {
        let setup = Setup::with(senders).await;
        for peer in peers.split(' ') {
            setup.proxy.set_groups(&id(peer), Vec::new());
        }
        setup.inject("b", "a", LinkFault::CUT);
        send_and_leave(setup.front.address(), "late");
        assert_pending(setup.backend.accept()).await;

        setup.heal();
        assert_eq!(rest(setup.accept().await).await.unwrap(), b"late");
    }
}

#[tokio::test]
async fn node_that_dials_itself_is_never_cut() {
    let setup = Setup::new().await;
    for from in ["a", "b", CLIENTS] {
        setup.inject(from, "a", LinkFault::CUT);
    }
    let _other = setup.register("b", dial(setup.front.address()));
    let mut own = setup.register("a", dial(setup.front.address()));
    own.stdin.as_mut().unwrap().write_u8(7).await.unwrap();
    assert_eq!(soon(setup.accept().await.read_u8()).await.unwrap(), 7);
    assert_pending(setup.backend.accept()).await;
}

#[tokio::test]
async fn only_a_connection_between_two_nodes_is_a_bypass() {
    let setup = Setup::new().await;
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let private = listener.local_addr().unwrap();
    // This node holds the port and accepts nothing, like a paused one.
    let server = Command::new("cat")
        .process_group(0)
        .stdin(Stdio::piped())
        .stderr(std::os::fd::OwnedFd::from(listener))
        .spawn();
    let server = setup.register("a", server.unwrap());
    let _observer = TcpStream::connect(private).await.unwrap();
    let _proxied = (
        setup.register("c", dial(setup.front.address())),
        setup.accept().await,
    );
    assert_eq!(setup.proxy.bypasses().await, [""; 0]);

    let direct = setup.register("b", dial(private));
    let expected = [format!(
        "cat of b is connected straight to a at {private}, not through the proxy"
    )];
    soon(async { while setup.proxy.bypasses().await != expected {} }).await;

    setup.proxy.set_groups(&id("b"), Vec::new());
    setup
        .proxy
        .set_groups(&id("a"), vec![server.id().unwrap(), direct.id().unwrap()]);
    assert_eq!(setup.proxy.bypasses().await, [""; 0]);
}
