//! Carries one request and its response under the faults of their links, and records both.

use std::future::pending;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::io::{AsyncRead, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::framing::{Frame, Framing, Reader, RequestHead, Stop};
use crate::base::own_connections;
use crate::base::task;
use crate::base::types::NodeId;
use crate::hosts::proxy::Proxy;
use crate::hosts::proxy::front::Route;
use crate::hosts::proxy::sender::Sender;
use crate::model::faults::{Delivery, MessageClass};
use crate::model::recording::http_messages::{HttpExchange, HttpPart, HttpRecord};
use crate::model::wire::messages::DeliveryStatus;

/// How long a node may take to answer a duplicate, or a sender that has closed its side.
const ABANDONED_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest rest of a delay after the link has healed.
const MAX_DELAY_AFTER_HEAL: Duration = Duration::from_secs(10);
/// After this time, a chunked response counts as a stream.
const CHUNKED_TIMEOUT: Duration = Duration::from_secs(1);
/// The same for a response without a length. Its node may never close, while its receiver wants only the status.
const UNTIL_CLOSE_TIMEOUT: Duration = Duration::from_millis(50);

#[derive(Clone, Copy)]
pub(super) enum Way {
    Request,
    Response,
}

pub(super) struct Lost(pub(super) Way);

pub(super) struct Response {
    /// `None` if the node sent nothing.
    pub(super) frame: Option<Frame>,
    /// `None` if the node did not answer in HTTP.
    pub(super) status: Option<u16>,
    pub(super) ending: Ending,
}

/// What becomes of the sender's connection after a response.
pub(super) enum Ending {
    KeepAlive,
    Close,
    Reset,
    /// It goes on as bytes, with this connection to the node.
    Bytes(TcpStream),
}

impl Response {
    const RESET: Response = Response {
        frame: None,
        status: None,
        ending: Ending::Reset,
    };
}

pub(super) struct Exchange {
    route: Arc<Route>,
    /// The port of the front.
    front: u16,
    head: RequestHead,
    is_between_nodes: bool,
    summary: Arc<HttpExchange>,
    began: Instant,
}

impl Exchange {
    pub(super) fn new(
        route: Arc<Route>,
        sender: &Sender,
        front: u16,
        head: RequestHead,
    ) -> Arc<Exchange> {
        let from = match sender {
            Sender::Node(node) => node,
            _ => route.proxy.net.clients(),
        };
        let class = MessageClass::of_path(head.path());
        Arc::new(Exchange {
            summary: HttpExchange::new([from, &route.node], &head.method, &head.target, class),
            is_between_nodes: matches!(sender, Sender::Node(node) if *node != route.node),
            began: Instant::now(),
            route,
            front,
            head,
        })
    }

    /// Returns the response when it is due at the sender. The request arrives even if `outer` has closed.
    pub(super) async fn run(
        self: &Arc<Self>,
        request: Frame,
        outer: &mut Reader<TcpStream>,
    ) -> Result<Response, Lost> {
        let duplicate_after = self.travel(HttpPart::Request, &request, self.began).await?;
        let request = Arc::new(request);
        // TCP would hide a duplicate from a client, which also has no protocol to cope with one.
        if let Some(delay) = duplicate_after.filter(|_| self.is_between_nodes) {
            task::spawn(self.clone().duplicate(request.clone(), delay));
        }
        let response = tokio::select! {
            response = self.call(HttpPart::Request, request) => response,
            () = async { outer.closed().await; sleep(ABANDONED_TIMEOUT).await } => Response::RESET,
        };
        let (from, to) = self.ends(Way::Response);
        match &response.frame {
            Some(frame) => {
                let (part, sent) = (HttpPart::Response(response.status), Instant::now());
                self.travel(part, frame, sent).await?;
                self.record(part, frame, sent, DeliveryStatus::Delivered);
            }
            None if !self.is_exempt() && self.route.proxy.net.is_cut(from, to) => {
                return Err(Lost(Way::Response));
            }
            None => {}
        }
        Ok(response)
    }

    /// Waits until the link can no longer lose such a message.
    pub(super) async fn healed(&self, way: Way) {
        let (net, (from, to)) = (&self.route.proxy.net, self.ends(way));
        net.until(|| !net.may_lose(from, to, self.head.path()))
            .await;
    }

    fn ends(&self, way: Way) -> (&NodeId, &NodeId) {
        let HttpExchange { from, to, .. } = &*self.summary;
        match way {
            Way::Request => (from, to),
            Way::Response => (to, from),
        }
    }

    /// As with the built-in store, `cluster status` sees a node that no client reaches. No link leads from a node to itself.
    fn is_exempt(&self) -> bool {
        self.head.is_observer && !self.is_between_nodes || self.summary.from == self.summary.to
    }

    /// Waits while a message is on its link. Returns how much later a duplicate arrives, if there is one.
    async fn travel(
        &self,
        part: HttpPart,
        frame: &Frame,
        sent: Instant,
    ) -> Result<Option<Duration>, Lost> {
        let way = if part == HttpPart::Request {
            Way::Request
        } else {
            Way::Response
        };
        let (net, (from, to)) = (&self.route.proxy.net, self.ends(way));
        if self.is_exempt() {
            return Ok(None);
        }
        // Where senders are unknown, a told address ends all verdicts. An error that only names the leader must not.
        let may_lead_client = matches!(part, HttpPart::Response(status)
            if Proxy::identifies_senders() || matches!(status, Some(300..400)));
        if self.is_between_nodes || may_lead_client {
            let leaks = &self.route.proxy.leaks;
            leaks.read(from, self.front, &frame.bytes).await;
        }
        if self.is_between_nodes {
            net.count(self.summary.class == Some(MessageClass::Heartbeats));
        }
        let transmission = net.http_transmission(from, to, self.head.path(), frame.bytes.len());
        let Delivery::Deliver {
            delay,
            duplicate_after,
        } = transmission.delivery
        else {
            self.record(part, frame, sent, DeliveryStatus::Dropped);
            return Err(Lost(way));
        };
        let time = transmission.queue_time + delay;
        if !time.is_zero() {
            let long_healed = async {
                net.until(|| net.is_clear(from, to)).await;
                sleep(MAX_DELAY_AFTER_HEAL).await;
            };
            let _ = timeout(time, long_healed).await;
        }
        Ok(duplicate_after)
    }

    /// HTTP has one response for a request, so the second one goes nowhere.
    async fn duplicate(self: Arc<Self>, request: Arc<Frame>, delay: Duration) {
        sleep(delay).await;
        let _ = timeout(ABANDONED_TIMEOUT, self.call(HttpPart::Duplicate, request)).await;
    }

    /// Opens a connection for this request alone: a server with one thread serves no other while one is open.
    async fn call(&self, part: HttpPart, request: Arc<Frame>) -> Response {
        let Ok(mut inner) = own_connections::connect(self.route.backend).await else {
            self.record(part, &request, self.began, DeliveryStatus::Unreachable);
            return Response::RESET;
        };
        let _ = inner.set_nodelay(true);
        self.record(part, &request, self.began, DeliveryStatus::Delivered);
        let (source, mut sink) = inner.split();
        let mut reader = Reader::new(source, &self.route.proxy.memory);
        // A node may answer and close without reading the body.
        let write = async {
            let _ = sink.write_all(&request.bytes).await;
            pending().await
        };
        let (status, keeps_alive) = tokio::select! {
            biased;
            never = write => never,
            read = read_response(&mut reader, &self.head.method) => read,
        };
        let frame = if keeps_alive.is_ok() {
            reader.take()
        } else {
            reader.take_all()
        };
        let ending = match keeps_alive {
            Ok(true) if self.head.keeps_alive => Ending::KeepAlive,
            Ok(_) | Err(Stop::Closed) => Ending::Close,
            Err(Stop::Broken) => Ending::Reset,
            Err(Stop::Opaque) => Ending::Bytes(inner),
        };
        Response {
            frame: Some(frame).filter(|frame| !frame.bytes.is_empty()),
            status,
            ending,
        }
    }

    fn record(&self, part: HttpPart, frame: &Frame, sent: Instant, fate: DeliveryStatus) {
        if let Some(recorder) = self
            .route
            .proxy
            .recorder
            .get()
            .filter(|_| self.is_between_nodes)
        {
            recorder.add_http(HttpRecord {
                exchange: self.summary.clone(),
                part,
                body: frame.body.clone(),
                sent: recorder.time(sent),
                arrives: recorder.now(),
                fate,
            });
        }
    }
}

/// Returns the status, and for a whole response whether it keeps the connection alive.
async fn read_response(
    reader: &mut Reader<impl AsyncRead + Unpin>,
    method: &str,
) -> (Option<u16>, Result<bool, Stop>) {
    let head = match reader.response_head(method).await {
        Ok(head) => head,
        Err(stop) => return (None, Err(stop)),
    };
    let Some(framing) = head.framing else {
        return (Some(head.status), Err(Stop::Opaque));
    };
    let limit = match framing {
        Framing::Length(_) => Duration::MAX,
        Framing::Chunked => CHUNKED_TIMEOUT,
        Framing::UntilClose => UNTIL_CLOSE_TIMEOUT,
    };
    let body = timeout(limit, reader.body(framing))
        .await
        .unwrap_or(Err(Stop::Opaque));
    (Some(head.status), body.map(|()| head.keeps_alive))
}
