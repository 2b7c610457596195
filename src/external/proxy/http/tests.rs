//! Tests with real sockets. The test plays both the sender and the private port of node `b`.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::framing::MAX_MESSAGE_BYTES;
use super::*;
use crate::base::types::{NodeId, Role};
use crate::external::proxy::{Front, MESSAGE_MEMORY_BYTES, Proxy};
use crate::hosts::cluster::net::Network;
use crate::hosts::cluster::sockets::ReservedPort;
use crate::model::faults::{LinkFault, MessageSelector};
use crate::model::recording::Recorder;

const POST: &str = "POST /internal/replicate?n=1 HTTP/1.1\r\ncOntent-LENGTH: 2\r\n\r\n{}";
const GET: &str = "GET /status HTTP/1.1\r\n\r\n";
const OK: &str = "HTTP/1.1 200 Fine\r\nContent-Length: 2\r\n\r\nok";
const NO_FAULT: LinkFault = LinkFault {
    cut: false,
    ..LinkFault::CUT
};
const LOSS: LinkFault = LinkFault {
    loss: 1000,
    ..NO_FAULT
};

fn id(name: &str) -> NodeId {
    NodeId::new(name).unwrap()
}

fn delay(millis: u64) -> LinkFault {
    LinkFault {
        delay: Duration::from_millis(millis),
        ..NO_FAULT
    }
}

async fn soon<T>(future: impl Future<Output = T>) -> T {
    timeout(Duration::from_secs(30), future)
        .await
        .expect("it happens")
}

async fn assert_pending(future: impl Future) {
    assert!(timeout(Duration::from_millis(100), future).await.is_err());
}

async fn write(stream: &mut TcpStream, text: &str) {
    stream.write_all(text.as_bytes()).await.unwrap();
}

async fn expect(stream: &mut TcpStream, text: &str) {
    let mut bytes = vec![0; text.len()];
    soon(stream.read_exact(&mut bytes)).await.unwrap();
    assert_eq!(String::from_utf8_lossy(&bytes), text);
}

async fn end_of(stream: &mut TcpStream) -> ErrorKind {
    soon(stream.read_u8()).await.unwrap_err().kind()
}

struct Setup {
    proxy: Arc<Proxy>,
    recorder: Recorder,
    front: Front,
    backend: TcpListener,
}

impl Setup {
    async fn new(from: Option<&str>) -> Setup {
        let any = SocketAddr::from(([127, 0, 0, 1], 0));
        let proxy = Proxy::new(Network::default());
        let recorder = Recorder::new(1 << 20, |_| String::new());
        proxy.record_into(recorder.clone());
        let backend = TcpListener::bind(any).await.unwrap();
        let (port, private) = (
            ReservedPort::new(any).unwrap(),
            backend.local_addr().unwrap(),
        );
        let front = proxy
            .link(from.map(id).as_ref(), &id("b"), port, private)
            .unwrap();
        front.open().await.unwrap();
        Setup {
            proxy,
            recorder,
            front,
            backend,
        }
    }

    fn inject(&self, from: &str, to: &str, fault: LinkFault) {
        self.proxy
            .net
            .change(|rules| rules.inject(1, &[id(from)], &[id(to)], fault, &[]));
    }

    async fn send(&self, request: &str) -> TcpStream {
        let mut stream = TcpStream::connect(self.front.address()).await.unwrap();
        write(&mut stream, request).await;
        stream
    }

    async fn receive(&self, request: &str) -> TcpStream {
        let mut stream = soon(self.backend.accept()).await.unwrap().0;
        expect(&mut stream, request).await;
        stream
    }

    /// Acts as a server with one thread, which is busy until the proxy closes the connection.
    async fn answer(&self, request: &str, response: &str) {
        let mut stream = self.receive(request).await;
        write(&mut stream, response).await;
        assert_eq!(end_of(&mut stream).await, ErrorKind::UnexpectedEof);
    }

    async fn until_counted(&self, count: u64) {
        soon(async {
            while self.proxy.net.message_counts().others < count {
                tokio::task::yield_now().await;
            }
        })
        .await;
    }
}

#[tokio::test]
async fn pipelined_messages_of_each_framing_pass_unchanged() {
    let chunks = "Transfer-Encoding: chunked\r\n\r\n2;x=y\r\nab\r\n1\r\nc\r\n0\r\nSum: 1\r\n\r\n";
    let exchanges = [
        (POST, OK),
        (
            &format!("PUT /c HTTP/1.1\r\n{chunks}"),
            &format!("HTTP/1.1 201 OK\r\n{chunks}"),
        ),
        (
            "HEAD / HTTP/1.1\r\n\r\n",
            "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n",
        ),
        (GET, "HTTP/1.1 103 Hints\r\n\r\nHTTP/1.1 204 None\r\n\r\n"),
        ("GET / HTTP/1.1\r\nUpgrade: h2c\r\n\r\n", OK),
        ("GET / HTTP/1.0\n\n", OK),
    ];
    let setup = Setup::new(Some("a")).await;
    let _idle = setup.send("").await;
    let mut sender = setup.send(&exchanges.map(|pair| pair.0).concat()).await;
    for (request, response) in exchanges {
        setup.answer(request, response).await;
        expect(&mut sender, response).await;
    }
    assert_eq!(end_of(&mut sender).await, ErrorKind::UnexpectedEof);
    let chunked = &setup.recorder.http_messages(9)[1];
    assert_eq!(
        (&*chunked.body, chunked.status, &*chunked.response),
        ("abc", Some(201), "abc")
    );
    assert_eq!(setup.proxy.net.message_counts().others, 12);
    assert_eq!(setup.proxy.memory.available_permits(), MESSAGE_MEMORY_BYTES);
}

#[tokio::test]
async fn response_without_a_length_arrives_whether_or_not_the_node_closes() {
    let setup = Setup::new(Some("a")).await;
    for response in ["HTTP/1.0 200 OK\r\n\r\nall", "<html>"] {
        let mut sender = setup.send(GET).await;
        write(&mut setup.receive(GET).await, response).await;
        expect(&mut sender, response).await;
        assert_eq!(end_of(&mut sender).await, ErrorKind::UnexpectedEof);

        let mut sender = setup.send(GET).await;
        let mut node = setup.receive(GET).await;
        write(&mut node, response).await;
        expect(&mut sender, response).await;
    }
}

#[tokio::test]
async fn sender_that_expects_continue_gets_it_once() {
    let head = "PUT / HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\n";
    let proceed = "HTTP/1.1 100 Continue\r\n\r\n";
    let setup = Setup::new(Some("a")).await;
    let mut sender = setup.send(head).await;
    expect(&mut sender, proceed).await;
    write(&mut sender, "x").await;
    setup
        .answer(&format!("{head}x"), &format!("{proceed}{OK}"))
        .await;
    expect(&mut sender, OK).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_of_senders_that_close_at_once_arrive_in_order() {
    let setup = Setup::new(Some("a")).await;
    let requests = || (0..30).map(|number| format!("POST /{number} HTTP/1.0\r\n\r\n"));
    for fault in [NO_FAULT, delay(20), delay(100)] {
        setup.inject("a", "b", fault);
        for request in requests() {
            setup.send(&request).await;
        }
        for request in requests() {
            setup.receive(&request).await;
        }
    }
}

#[tokio::test]
async fn requests_that_wait_for_a_stalled_proxy_arrive_in_order() {
    let setup = Setup::new(Some("a")).await;
    let requests = || (0..100).map(|number| format!("POST /{number} HTTP/1.0\r\n\r\n"));

    for fault in [NO_FAULT, delay(20)] {
        setup.inject("a", "b", fault);

        // These calls block the only thread, so the proxy finds all requests at once.
        for request in requests() {
            let mut stream = std::net::TcpStream::connect(setup.front.address()).unwrap();
            std::io::Write::write_all(&mut stream, request.as_bytes()).unwrap();
        }

        for request in requests() {
            setup.receive(&request).await;
        }
    }
}

#[tokio::test]
async fn discarded_bytes_let_other_connections_run() {
    let memory = Arc::new(Semaphore::new(MESSAGE_MEMORY_BYTES));

    let empty_lines = "\r\n".repeat(100);
    let mut reader = Reader::new(empty_lines.as_bytes(), &memory);
    assert!(reader.skip_empty_lines().now_or_never().is_none());

    let responses = "HTTP/1.1 100 Continue\r\n\r\n".repeat(100) + OK;
    let mut reader = Reader::new(responses.as_bytes(), &memory);
    assert!(reader.response_head("GET").now_or_never().is_none());
    assert_eq!(reader.response_head("GET").await.unwrap().status, 200);
}

#[tokio::test]
async fn response_after_one_continue_keeps_its_turn() {
    let memory = Arc::new(Semaphore::new(MESSAGE_MEMORY_BYTES));
    let responses = format!("HTTP/1.1 100 Continue\r\n\r\n{OK}");
    let mut reader = Reader::new(responses.as_bytes(), &memory);

    let head = reader.response_head("PUT").now_or_never();
    assert_eq!(head.unwrap().unwrap().status, 200);
}

#[tokio::test]
async fn lost_message_is_silence_until_the_link_heals() {
    for (from, to, count) in [("a", "b", 1), ("b", "a", 2)] {
        let setup = Setup::new(Some("a")).await;
        setup.inject(from, to, LOSS);
        let mut sender = setup.send(POST).await;
        if from == "b" {
            setup.answer(POST, OK).await;
        }
        setup.until_counted(count).await;
        assert_pending(sender.read_u8()).await;
        setup.proxy.net.change(|rules| rules.heal());
        assert_eq!(end_of(&mut sender).await, ErrorKind::ConnectionReset);
        assert_pending(setup.backend.accept()).await;
        assert_eq!(setup.recorder.http_messages(1)[0].was_dropped, from == "a");
    }
}

#[tokio::test]
async fn duplicate_reaches_the_node_and_its_response_goes_nowhere() {
    let setup = Setup::new(Some("a")).await;
    setup.inject(
        "a",
        "b",
        LinkFault {
            duplicate: 1000,
            ..NO_FAULT
        },
    );
    let mut sender = setup.send(POST).await;
    setup.answer(POST, OK).await;
    setup.answer(POST, OK).await;
    expect(&mut sender, OK).await;
    assert_pending(sender.read_u8()).await;
}

#[tokio::test]
async fn duplicate_that_spares_the_leader_needs_probes_before_and_after_its_request() {
    let (leads, follows) = (Some(Role::Leader), Some(Role::Follower));
    for (before, after, is_repeated) in [
        ([leads, follows], [leads, follows], true),
        ([follows, leads], [follows, leads], false),
        ([leads, follows], [follows, leads], false),
        ([follows, leads], [leads, follows], false),
        ([leads, None], [leads, None], false),
    ] {
        let setup = Setup::new(Some("a")).await;
        let fault = LinkFault {
            duplicate: 1000,
            spares_leader: true,
            ..NO_FAULT
        };
        let net = &setup.proxy.net;
        net.change(|rules| rules.inject(1, &[id("a")], &[id("b")], fault, &[]));
        let probe = |[a, b]: [Option<Role>; 2]| {
            net.roles().report(&id("a"), Instant::now(), a);
            net.roles().report(&id("b"), Instant::now(), b);
        };
        probe(before);
        let _sender = setup.send(POST).await;
        setup.answer(POST, OK).await;
        probe(after);
        if is_repeated {
            setup.answer(POST, OK).await;
        }
        assert_pending(setup.backend.accept()).await;
    }
}

#[tokio::test]
async fn delayed_response_does_not_occupy_the_node() {
    let setup = Setup::new(Some("a")).await;
    setup.inject("b", "a", delay(3_600_000));
    let mut sender = setup.send(POST).await;
    setup.answer(POST, OK).await;
    assert_pending(sender.read_u8()).await;
}

#[tokio::test]
async fn other_requests_overtake_those_that_a_path_or_a_class_selects() {
    for word in ["replicate", "/internal/replicate"] {
        let only: [MessageSelector; 1] = [word.parse().expect("a selector")];
        let setup = Setup::new(Some("a")).await;
        setup.proxy.net.change(|rules| {
            rules.inject(1, &[id("a")], &[id("b"), id("c")], delay(3_600_000), &only);
            rules.exempt_link(1, &id("a"), &id("c"));
        });
        let _senders = (setup.send(POST).await, setup.send(GET).await);
        setup.answer(GET, OK).await;
        assert_pending(setup.backend.accept()).await;
    }
}

#[tokio::test]
async fn client_faults_spare_observers() {
    let setup = Setup::new(None).await;
    setup.inject("clients/", "b", LinkFault::CUT);
    let probe = "GET /status HTTP/1.1\r\nX-Cluster-Observer: 1\r\n\r\n";
    let _senders = (setup.send(POST).await, setup.send(probe).await);
    setup.answer(probe, OK).await;
    assert_pending(setup.backend.accept()).await;
    assert_eq!(setup.recorder.http_messages(1), []);
}

#[tokio::test]
async fn other_protocols_upgrades_and_huge_messages_pass_as_bytes() {
    let setup = Setup::new(Some("a")).await;
    for (first, reply) in [
        ("{\"type\":1}\n", "ok"),
        ("PING", "PONG"),
        ("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "\0"),
        (
            "GET / HTTP/1.1\r\nUpgrade: websocket\r\n\r\n",
            "HTTP/1.1 101 Go\r\n\r\nframe",
        ),
        ("PUT / HTTP/1.1\r\nContent-Length: 1, 2\r\n\r\n", OK),
        (
            &format!("PUT / HTTP/1.1\r\nContent-Length: {MAX_MESSAGE_BYTES}\r\n\r\n"),
            OK,
        ),
    ] {
        let mut sender = setup.send(first).await;
        let mut node = setup.receive(first).await;
        write(&mut node, reply).await;
        expect(&mut sender, reply).await;
        write(&mut sender, "more").await;
        expect(&mut node, "more").await;
    }
}

#[tokio::test]
async fn message_beyond_the_memory_of_the_proxy_is_reset() {
    let setup = Setup::new(Some("a")).await;
    setup
        .proxy
        .memory
        .forget_permits(MESSAGE_MEMORY_BYTES - GET.len());
    assert_eq!(
        end_of(&mut setup.send(POST).await).await,
        ErrorKind::ConnectionReset
    );
    setup.send(GET).await;
    setup.receive(GET).await;
}
