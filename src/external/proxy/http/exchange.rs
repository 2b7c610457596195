//! Carries one request and its response under the faults of their links, and records both.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tokio::io::{AsyncRead, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{sleep, sleep_until, timeout};

use super::caller::Caller;
use super::framing::{Frame, Framing, Reader, RequestHead, Stop};
use crate::base::debug_log::OrLog;
use crate::base::task;
use crate::base::types::NodeId;
use crate::external::proxy::Proxy;
use crate::external::proxy::failures::OpenRequest;
use crate::external::proxy::front::Route;
use crate::external::proxy::sender::Sender;
use crate::hosts::cluster::holds::Held;
use crate::model::faults::{Cargo, Delivery, MessageClass, Topic};
use crate::model::recording::http_messages::{BodyExcerpt, HttpExchange, HttpPart, HttpRecord};
use crate::model::wire::messages::DeliveryStatus;
use crate::model::wire::program_errors::RequestFailure;
use crate::model::wire::triggers::{ClientRequest, Moment};

/// How long a node may take to answer a duplicate, or a sender that has closed its side.
const ABANDONED_TIMEOUT: Duration = Duration::from_secs(5);
/// A node that responds within this time is not to blame if its sender has given up.
const MIN_RESPONSE_TIME: Duration = Duration::from_millis(200);
/// After this time, a response counts as missing even if its sender still waits.
const MAX_RESPONSE_TIME: Duration = Duration::from_secs(5);
const CRASH_NOTICE_TIME: Duration = Duration::from_millis(300);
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

/// What a link has done to a message, besides delaying it.
#[derive(Default)]
struct Passage {
    duplicate: Option<Duplicate>,
    held: Option<Held>,
}

struct Duplicate {
    /// How much later it arrives, at least.
    delay: Duration,
    /// It arrives only if new probes show that its sender leads, and its receiver does not.
    needs_roles: bool,
}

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
    _open: Option<OpenRequest>,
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
        let is_between_nodes = route.proxy.is_between_nodes(sender, &route.node);

        Arc::new(Exchange {
            summary: HttpExchange::new([from, &route.node], &head.method, &head.target, class),
            is_between_nodes,
            _open: is_between_nodes.then(|| route.proxy.failures.open_request(from)),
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
        is_held: &AtomicBool,
        inner: Option<TcpStream>,
    ) -> Result<Response, Lost> {
        let mut caller = Caller::new(outer, self.began);
        let travel = self.travel(HttpPart::Request, &request, self.began, is_held);
        let Passage {
            duplicate,
            mut held,
        } = caller.watch_during(travel).await?;
        let request = Arc::new(request);
        // TCP would hide a duplicate from a client, which also has no protocol to cope with one.
        if let Some(duplicate) =
            duplicate.filter(|_| self.summary.from != *self.route.proxy.net.clients())
        {
            task::spawn(self.clone().duplicate(request.clone(), duplicate));
        }
        if let Some(copy) = held.take_if(|held| held.is_copy) {
            task::spawn(self.clone().deliver_copy(request.clone(), copy));
        }
        let response = tokio::select! {
            response = self.call(HttpPart::Request, request, inner) => response,
            () = self.until_abandoned(&mut caller) => {
                self.record_missing_response();
                Response::RESET
            }
        };
        if let Some(held) = held.filter(|_| response.frame.is_some()) {
            held.arrive(true);
        }
        if self.is_between_nodes {
            self.route.proxy.count_answer(response.status);
        }
        let (from, to) = self.ends(Way::Response);
        match &response.frame {
            Some(frame) => {
                let (part, sent) = (HttpPart::Response(response.status), Instant::now());
                if self.is_between_nodes {
                    let describe = || {
                        ClientRequest::of_peer(
                            [to, from],
                            &self.head.method,
                            Some(self.head.path()),
                        )
                    };
                    self.route
                        .proxy
                        .net
                        .requests()
                        .after_answer(Moment::Delivered, describe);
                }
                let mut fate = DeliveryStatus::Delivered;
                let travel = self.travel(part, frame, sent, is_held);
                if let Some(held) = caller.watch_during(travel).await?.held {
                    let is_heard = !caller.has_closed();
                    held.arrive(is_heard);
                    fate = if is_heard {
                        fate
                    } else {
                        DeliveryStatus::Unreachable
                    };
                } else if self.is_between_nodes && caller.has_given_up() {
                    fate = DeliveryStatus::Unanswered;
                }
                self.record(part, &frame.body, sent, fate);
            }
            None if !self.is_exempt() && self.route.proxy.net.is_cut(from, to) => {
                return Err(Lost(Way::Response));
            }
            None => {}
        }
        Ok(response)
    }

    /// Returns some time after the sender has closed its side. Counts the request as failed if the node is too slow.
    async fn until_abandoned(&self, caller: &mut Caller<'_>) {
        let delivered = Instant::now();
        caller.watch_during(sleep(MIN_RESPONSE_TIME)).await;

        // Once the sender gives up, it answers the receiver's own request, so this cannot wait.
        let failure = if self.route.proxy.failures.waits_for_peer(&self.summary.to) {
            RequestFailure::Blocked
        } else {
            RequestFailure::Silent
        };

        let _ = timeout(MAX_RESPONSE_TIME, caller.gave_up()).await;
        if self.is_judged() {
            self.count_failure(failure, BodyExcerpt::default());
        }

        let closed = caller.closed().await.max(delivered);
        sleep_until((closed + ABANDONED_TIMEOUT).into()).await;
    }

    /// Whether a missing response says something about the program.
    fn is_judged(&self) -> bool {
        let failures = &self.route.proxy.failures;

        self.is_between_nodes && failures.is_undisturbed(&self.summary, self.began)
    }

    fn count_failure(&self, failure: RequestFailure, response: BodyExcerpt) {
        let failures = &self.route.proxy.failures;

        failures.add(&self.summary, self.began, failure, response);
    }

    /// Counts a request that has reached its node as failed, if `response` shows that.
    fn examine(&self, response: &Response) {
        match (&response.frame, response.status) {
            (Some(frame), Some(code @ 400..)) => {
                self.count_failure(RequestFailure::Status { code }, frame.body.clone());
            }
            (None, _) if self.is_judged() => {
                self.record_missing_response();
                task::spawn(self.count_closing());
            }
            _ => {}
        }
    }

    /// A node that crashes for any reason closes all its connections, and the host notices that a little later.
    fn count_closing(&self) -> impl Future<Output = ()> + use<> {
        let failures = self.route.proxy.failures.clone();
        let (summary, began) = (self.summary.clone(), self.began);

        async move {
            sleep(CRASH_NOTICE_TIME).await;
            if failures.is_undisturbed(&summary, began) {
                failures.add(
                    &summary,
                    began,
                    RequestFailure::Closed,
                    BodyExcerpt::default(),
                );
            }
        }
    }

    fn record_missing_response(&self) {
        let (part, fate) = (HttpPart::Response(None), DeliveryStatus::Unanswered);

        self.record(part, &BodyExcerpt::default(), Instant::now(), fate);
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

    /// Waits while a message is on its link. `is_held` tells the front whether it waits in a hold.
    async fn travel(
        &self,
        part: HttpPart,
        frame: &Frame,
        sent: Instant,
        is_held: &AtomicBool,
    ) -> Result<Passage, Lost> {
        let (way, cargo) = if part == HttpPart::Request {
            (Way::Request, Cargo::Request)
        } else {
            (Way::Response, Cargo::Answer)
        };
        let (net, (from, to)) = (&self.route.proxy.net, self.ends(way));
        if self.is_exempt() {
            return Ok(Passage::default());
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
            net.carried().note(Some(to), &frame.bytes);
            net.requests().before_message(from).await;
        }
        let transmission = net.http_transmission(from, to, self.head.path(), frame.bytes.len());
        let caught = match transmission.delivery {
            Delivery::Drop => Ok(None),
            _ => net.catch([from, to], Topic::of_path(self.head.path()), cargo),
        };
        let (
            Delivery::Deliver {
                delay,
                duplicate_after,
            },
            Ok(held),
        ) = (transmission.delivery, caught)
        else {
            self.record(part, &frame.body, sent, DeliveryStatus::Dropped);
            return Err(Lost(way));
        };
        let duplicate = duplicate_after.and_then(|delay| {
            let needs_roles = !net.duplicates_for_any_role(from, to, self.head.path());
            (!needs_roles || net.roles().leads(from, to))
                .then_some(Duplicate { delay, needs_roles })
        });
        let time = transmission.queue_time + delay;
        if !time.is_zero() {
            let long_healed = async {
                net.until(|| net.is_clear(from, to)).await;
                sleep(MAX_DELAY_AFTER_HEAL).await;
            };
            let _ = timeout(time, long_healed).await;
        }
        if let Some(held) = held.as_ref().filter(|held| !held.is_copy) {
            is_held.store(true, Ordering::Relaxed);
            held.released().await;
            is_held.store(false, Ordering::Relaxed);
        }
        Ok(Passage { duplicate, held })
    }

    async fn deliver_copy(self: Arc<Self>, request: Arc<Frame>, copy: Held) {
        if self
            .route
            .gone
            .run_until_cancelled(copy.released())
            .await
            .is_some()
        {
            let response = timeout(
                ABANDONED_TIMEOUT,
                self.call(HttpPart::Duplicate, request, None),
            )
            .await;
            if response.is_ok_and(|response| response.frame.is_some()) {
                copy.arrive(true);
            }
        }
    }

    /// HTTP has one response for a request, so the second one goes nowhere.
    async fn duplicate(self: Arc<Self>, request: Arc<Frame>, duplicate: Duplicate) {
        sleep(duplicate.delay).await;
        let (net, (from, to)) = (&self.route.proxy.net, self.ends(Way::Request));
        // The link may be cut during the wait for the probes.
        if duplicate.needs_roles
            && (!net.roles().still_leads(from, to, self.began).await || net.is_cut(from, to))
        {
            return;
        }
        let _ = timeout(
            ABANDONED_TIMEOUT,
            self.call(HttpPart::Duplicate, request, None),
        )
        .await;
    }

    /// Opens a connection for this request alone: a server with one thread serves no other while one is open.
    async fn call(&self, part: HttpPart, request: Arc<Frame>, open: Option<TcpStream>) -> Response {
        let Ok(mut inner) = self.route.reuse_or_connect(open).await else {
            self.record(part, &request.body, self.began, DeliveryStatus::Unreachable);
            return Response::RESET;
        };
        inner
            .set_nodelay(true)
            .or_log("turn off the delay of a socket");
        self.record(part, &request.body, self.began, DeliveryStatus::Delivered);
        let (source, mut sink) = inner.split();
        let mut reader = Reader::new(source, &self.route.proxy.memory);
        // A node may answer and close without reading the body.
        let write = async {
            sink.write_all(&request.bytes)
                .await
                .or_log("repeat a request");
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
        let response = Response {
            frame: Some(frame).filter(|frame| !frame.bytes.is_empty()),
            status,
            ending,
        };

        if self.is_between_nodes && part == HttpPart::Request {
            self.examine(&response);
        }
        response
    }

    fn record(&self, part: HttpPart, body: &BodyExcerpt, sent: Instant, fate: DeliveryStatus) {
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
                body: body.clone(),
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
