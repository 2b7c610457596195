//! Sends messages to one peer: posts them one after another and passes the responses to the node's task.
//!
//! Faults decide the delivery of a message when it is sent. The requester applies the faults of the response too, when
//! it has received it. A delayed message waits in a separate queue, so that it does not delay later ones. Only a
//! limited bandwidth makes them wait, as on a real link. A held message waits in a task of its own.
//!
//! Each delayed message has a [`Ticket`] in the time of the cluster. While that stands still, every message is delayed,
//! and the node's own task enqueues it with [`PeerSender::enqueue`].

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::StatusCode;
use tokio::sync::{Notify, mpsc};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::base::event::message_outcome::Reason;
use crate::base::sync::Mutex;
use crate::base::task;
use crate::base::types::{Mode, NodeId, Role};
use crate::hosts::cluster::clock::Clock;
use crate::hosts::cluster::holds::Held;
use crate::hosts::cluster::net::{Network, Transmission};
use crate::hosts::cluster::peer_connection::{NoResponse, PeerConnection};
use crate::hosts::cluster::time::{Blocker, Envelope, Ticket, TicketId, TicketState};
use crate::hosts::cluster::unrepeatable::Unrepeatable;
use crate::hosts::tasks::pause::PauseGate;
use crate::hosts::tasks::task_input::TaskInput;
use crate::model::faults::{Cargo, Delivery, MessageClass, Topic};
use crate::model::recording::{MessageInFlight, Recorder};
use crate::model::wire::data::NodeStatus;
use crate::model::wire::messages::DeliveryStatus;
use crate::model::wire::peer;
use crate::model::wire::triggers::{ClientRequest, Moment};
use crate::replica::protocol::{Body, Header, Message, MessageKind};

/// How long an idle connection stays open. After an election, most connections are not needed any more.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// While the time stands still, a slow disk or a busy machine takes none of it, and so must not lose an answer.
const TIMEOUT_IN_STEPS: Duration = Duration::from_secs(8);

/// The resolution of Tokio's timer.
const TICK: Duration = Duration::from_millis(1);

/// How often a message that waits for bandwidth checks whether the fault still exists.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A message that waits for its sender.
pub(super) struct Departure {
    pub(super) message: Message,
    pub(super) is_resent: bool,
    /// A step of the time waits until this is dropped.
    pub(super) _step_waits: Option<Ticket>,
}

/// What the faults of its link do to a message that they do not lose.
struct Route {
    /// The wait for the bandwidth of the link.
    queue_time: Duration,
    delay: Duration,
    duplicate_after: Option<Duration>,
    held: Option<Held>,
}

/// What all senders of a node share.
#[derive(Clone)]
pub(super) struct SenderContext {
    pub(super) from: NodeId,
    pub(super) mode: Mode,
    pub(super) net: Network,
    pub(super) pause_gate: PauseGate,
    pub(super) inbox: mpsc::Sender<TaskInput>,
    pub(super) stop: CancellationToken,
    pub(super) recorder: Option<Recorder>,
}

impl SenderContext {
    /// Counts a message that is sent now, and hands it over to the recording.
    fn record(
        &self,
        [from, to]: [&NodeId; 2],
        message: &Message,
        is_lost: bool,
    ) -> Option<MessageInFlight> {
        self.net.count_message(message.kind());
        let recorder = self.recorder.as_ref()?;
        recorder.begin_message(from, to, message, is_lost)
    }

    /// Decides what happens to a message of this kind, or to the response to it. The error says why it is lost.
    fn route(
        &self,
        [from, to]: [&NodeId; 2],
        kind: MessageKind,
        cargo: Cargo,
        bytes: usize,
    ) -> Result<Route, Reason> {
        let Transmission {
            queue_time,
            delivery,
        } = self.net.transmission(from, to, kind, bytes);
        let Delivery::Deliver {
            delay,
            duplicate_after,
        } = delivery
        else {
            return Err(Reason::LinkFault);
        };

        let topic = Topic::of_class(Some(MessageClass::of(kind)));
        let held = self.net.catch([from, to], topic, cargo);
        Ok(Route {
            queue_time,
            delay,
            duplicate_after,
            held: held.map_err(|_| Reason::QueueFull)?,
        })
    }

    /// Passes a response to the node's task when it arrives. Returns false if it is lost, or if the node has ended before.
    /// The future does not hold this context, so it does not keep a node from restarting.
    fn pass_response_at(
        &self,
        arrival: Ticket,
        record: Option<MessageInFlight>,
        response: TaskInput,
    ) -> impl Future<Output = bool> + use<> {
        let inbox = self.inbox.clone();
        let stop = self.stop.clone();
        let record = record.map(MessageInFlight::waiting);

        // The node has disconnected before this response entered the queue.
        if stop.is_cancelled() {
            arrival.lose(Reason::ReceiverDown);
        }

        async move {
            // The queue records a loss itself.
            if !arrival.due().await {
                return false;
            }

            let sent = stop.run_until_cancelled(inbox.send(response)).await;
            let is_heard = matches!(sent, Some(Ok(())));

            let status = if is_heard {
                DeliveryStatus::Delivered
            } else {
                arrival.fail(Reason::ReceiverDown);
                DeliveryStatus::Unreachable
            };
            end_record(record, status);
            is_heard
        }
    }
}

/// Sends messages to one peer. The task that delivers delayed messages uses a copy with its own connection.
pub(super) struct PeerSender {
    context: Arc<SenderContext>,
    to: NodeId,
    pub(super) connection: PeerConnection,
    delayed_requests: Arc<DelayQueue>,
    /// Limits the number of delayed responses.
    delayed_responses: Arc<DelayQueue>,
    /// Whether a peer that is known only by URL was asked for its id.
    has_asked_id: bool,
}

/// A message in the format in which it is posted.
#[derive(Clone)]
pub(super) struct EncodedMessage {
    kind: MessageKind,
    body: Bytes,
    record: Option<MessageInFlight>,
}

impl EncodedMessage {
    /// Tells the recording that a fault delays or holds the message.
    fn waiting(self) -> EncodedMessage {
        EncodedMessage {
            record: self.record.map(MessageInFlight::waiting),
            ..self
        }
    }

    /// Returns a copy, which the recording shows as a duplicate.
    fn duplicate(&self) -> EncodedMessage {
        EncodedMessage {
            kind: self.kind,
            body: self.body.clone(),
            record: self.record.as_ref().map(MessageInFlight::duplicate),
        }
    }
}

/// Tells the recording, if there is one, that a message ends with `status`.
fn end_record(record: Option<MessageInFlight>, status: DeliveryStatus) {
    if let Some(record) = record {
        record.finish(status);
    }
}

impl PeerSender {
    pub(super) fn new(
        context: Arc<SenderContext>,
        to: &NodeId,
        authority: &str,
        timeouts: [Duration; 2],
    ) -> PeerSender {
        PeerSender {
            connection: PeerConnection::new(context.net.peer_pool(), authority.into(), timeouts),
            context,
            to: to.clone(),
            delayed_requests: Arc::default(),
            delayed_responses: Arc::default(),
            has_asked_id: false,
        }
    }

    /// Starts a task for this sender, and returns its queue for up to `queue` messages. The task ends when it is idle for
    /// a while.
    pub(super) fn spawn(self, queue: usize) -> mpsc::Sender<Departure> {
        let (sender, messages) = mpsc::channel(queue);
        let stop = self.context.stop.clone();
        let pause_gate = self.context.pause_gate.clone();

        // The task ends when its node is killed, and does nothing while its node is paused.
        task::spawn(async move {
            let sending = pin!(self.run(messages));
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                () = pause_gate.run(task::repolling(sending)) => {}
            }
        });
        sender
    }

    /// Returns a copy with a connection of its own.
    pub(super) fn with_new_connection(&self) -> PeerSender {
        PeerSender {
            context: self.context.clone(),
            to: self.to.clone(),
            connection: self.connection.unconnected_copy(),
            delayed_requests: self.delayed_requests.clone(),
            delayed_responses: self.delayed_responses.clone(),
            has_asked_id: self.has_asked_id,
        }
    }

    /// Returns this sender without its node, which has ended. It ignores all responses.
    fn without_node(self) -> PeerSender {
        let (inbox, _) = mpsc::channel(1);
        let context = SenderContext {
            inbox,
            stop: CancellationToken::new(),
            ..SenderContext::clone(&self.context)
        };
        PeerSender {
            context: Arc::new(context),
            ..self
        }
    }

    async fn run(mut self, mut messages: mpsc::Receiver<Departure>) {
        while let Ok(Some(departure)) = timeout(IDLE_TIMEOUT, messages.recv()).await {
            self.send(&departure).await;
        }

        // The sender is idle and ends. It still sends the messages that arrived at the last moment.
        messages.close();
        while let Some(departure) = messages.recv().await {
            self.send(&departure).await;
        }
    }

    /// Applies the faults of the link to a message. Without faults, it posts the message at once.
    async fn send(&mut self, departure: &Departure) {
        // A trigger may inject a fault just before this message, so the faults decide only afterwards.
        self.context
            .net
            .requests()
            .before_message(&self.context.from)
            .await;
        let Some((mut route, mut encoded)) = self.apply_faults(departure) else {
            return;
        };

        // On a narrow link, this message waits, and all later ones wait behind it.
        if !route.queue_time.is_zero() {
            encoded = encoded.waiting();
            route.queue_time = self.wait_for_bandwidth(route.queue_time).await;
        }

        if let Some(encoded) = self.schedule(departure, route, encoded) {
            self.deliver(encoded, None).await;
        }
    }

    /// Like `send`, but it never waits: the message has its number and its time when this returns.
    pub(super) fn enqueue(&self, departure: &Departure) {
        let Some((route, encoded)) = self.apply_faults(departure) else {
            return;
        };

        // The time may have just begun to run again.
        if let Some(encoded) = self.schedule(departure, route, encoded) {
            self.delayed_requests
                .send(self, Duration::ZERO, departure, encoded);
        }
    }

    /// Returns `None` if the message is lost. Its sender gets no error, as on a real network.
    fn apply_faults(&self, departure: &Departure) -> Option<(Route, EncodedMessage)> {
        let context = &self.context;
        let message = &departure.message;
        let kind = message.kind();
        let body = peer::encode(&context.from, context.mode, message, Clock::unix_millis());

        let ends = [&context.from, &self.to];
        let route = context.route(ends, kind, Cargo::Request, body.len());
        let record = context.record(ends, message, route.is_err());
        let encoded = EncodedMessage { kind, body, record };

        match route {
            Ok(route) => Some((route, encoded)),
            Err(reason) => {
                context
                    .net
                    .time()
                    .discard(self.envelope(departure, &encoded), reason);
                None
            }
        }
    }

    /// Enqueues the message and its duplicates. Returns the message itself if it is due at once.
    fn schedule(
        &self,
        departure: &Departure,
        route: Route,
        encoded: EncodedMessage,
    ) -> Option<EncodedMessage> {
        let net = &self.context.net;
        let Route {
            queue_time, delay, ..
        } = route;
        let send_after = |delay: Duration, encoded: EncodedMessage| {
            if queue_time.is_zero() {
                return self.delayed_requests.send(self, delay, departure, encoded);
            }

            let envelope = self.envelope(departure, &encoded);
            let arrival =
                net.enqueue_blocked(envelope, queue_time + delay, Blocker::Bandwidth { delay });
            let sender = self.with_new_connection();
            task::spawn(sender.deliver_blocked(arrival, encoded.waiting(), None));
        };

        let latency = net.time().travel_time(delay);
        if let Some(later) = route.duplicate_after {
            send_after(latency + later, encoded.duplicate());
        }

        // A hold keeps either a copy or the message itself.
        match route.held {
            Some(held) if held.is_copy => self.hold(held, departure, encoded.duplicate()),
            Some(held) => {
                self.hold(held, departure, encoded);
                return None;
            }
            None => {}
        }

        if latency.is_zero() && queue_time.is_zero() {
            return Some(encoded);
        }
        send_after(delay, encoded);
        None
    }

    fn hold(&self, held: Held, departure: &Departure, encoded: EncodedMessage) {
        let arrival = held.enqueue(self.envelope(departure, &encoded));
        let sender = self.with_new_connection();

        task::spawn(sender.deliver_blocked(arrival, encoded.waiting(), Some(held)));
    }

    fn envelope(&self, departure: &Departure, encoded: &EncodedMessage) -> Envelope {
        let ends = [&self.context.from, &self.to];
        let mut envelope = Envelope::new(ends, &departure.message, encoded.record.as_ref());
        envelope.is_resent = departure.is_resent;
        envelope
    }

    /// Runs in a task of its own, so that later messages can pass. A held message arrives even if its node ends meanwhile.
    async fn deliver_blocked(
        mut self,
        arrival: Ticket,
        message: EncodedMessage,
        held: Option<Held>,
    ) {
        let stop = self.context.stop.clone();
        stop.run_until_cancelled(arrival.due()).await;
        if stop.is_cancelled() {
            self = self.without_node();
        }

        let has_answered = arrival.due().await && self.deliver(message, Some(&arrival)).await;
        if let Some(held) = held.filter(|_| has_answered) {
            held.arrive(true);
        }
    }

    /// Passes a response to the node's task once its hold is healed.
    fn deliver_held_response(
        &self,
        held: Held,
        record: Option<MessageInFlight>,
        from: NodeId,
        message: Message,
    ) {
        let envelope = Envelope::new([&self.to, &self.context.from], &message, record.as_ref());
        let arrival = held.enqueue(envelope);

        let response = TaskInput::PeerResponse { from, message };
        let passing = self.context.pass_response_at(arrival, record, response);
        task::spawn(async move { held.arrive(passing.await) });
    }

    /// Waits until the messages before this one have left the narrow link, or until the fault is healed. If the time
    /// stands still, it returns what is left of the wait, so that the message can be seen on its way.
    async fn wait_for_bandwidth(&self, queue_time: Duration) -> Duration {
        let time = self.context.net.time();
        let end = time.now() + queue_time;

        loop {
            let left = end - time.now();
            if left < TICK || !self.context.net.is_narrow(&self.context.from, &self.to) {
                return Duration::ZERO;
            }
            if time.stands_still() {
                return left;
            }
            sleep(left.min(POLL_INTERVAL)).await;
        }
    }

    /// Posts the message and handles the response. Returns whether the peer answered.
    async fn deliver(&mut self, message: EncodedMessage, arrival: Option<&Ticket>) -> bool {
        self.connection.least_timeout = if self.context.net.time().stands_still() {
            TIMEOUT_IN_STEPS
        } else {
            Duration::ZERO
        };

        let EncodedMessage { kind, body, record } = message;
        if let Some(record) = &record {
            record.arrive();
        }
        let posted = if self.context.net.time().is_known_dead(&self.to) {
            Err(NoResponse::Refused)
        } else {
            self.connection.post(kind, body).await
        };

        if let Some(record) = record {
            let status = match posted {
                Ok(_) => DeliveryStatus::Delivered,
                Err(NoResponse::Refused) => DeliveryStatus::Unreachable,
                Err(NoResponse::Broken | NoResponse::Other) => DeliveryStatus::Unanswered,
            };
            record.finish(status);
        }

        if let Some(arrival) = arrival {
            match posted {
                Ok((StatusCode::SERVICE_UNAVAILABLE, _)) => arrival.fail(Reason::DiskFailed),
                Ok(_) => {}
                Err(NoResponse::Refused | NoResponse::Broken) => arrival.fail(Reason::ReceiverDown),
                Err(NoResponse::Other) => {
                    arrival.fail(Reason::RealTimeout);
                    self.context.net.journal().end(Unrepeatable::RealTimeout);
                }
            }
        }

        let has_answered = posted.is_ok();
        match posted {
            Ok((StatusCode::OK, body)) => {
                self.handle_response(kind, &body).await;
                self.fire_delivery_triggers(kind);
            }

            // A program from the course chapter has no route for pings.
            Ok((StatusCode::NOT_FOUND, _)) if kind == MessageKind::Ping => {
                self.query_chapter_program().await;
            }

            // The peer is dead. Its refusal is a response, too, so a partition in that direction hides it.
            Err(NoResponse::Refused) if !self.context.net.is_cut(&self.to, &self.context.from) => {
                let refused = TaskInput::ConnectionRefused {
                    peer: self.to.clone(),
                    message: kind,
                };
                self.notify_task(refused).await;
            }

            // The message counts as lost. The protocol repeats what matters.
            Ok(_) | Err(NoResponse::Refused | NoResponse::Broken | NoResponse::Other) => {}
        }
        has_answered
    }

    /// Fires the triggers that wait for the delivery of a message of this kind.
    fn fire_delivery_triggers(&self, kind: MessageKind) {
        let ends = [&self.context.from, &self.to];
        let class = MessageClass::of(kind);
        let describe = || ClientRequest::of_peer(ends, class.as_str(), None);

        let requests = self.context.net.requests();
        requests.after_answer(Moment::Delivered, describe);
    }

    /// Applies the faults of the way back to a response. Without faults, it passes it to the node's task at once.
    async fn handle_response(&mut self, kind: MessageKind, body: &[u8]) {
        let Some((from, message)) = peer::decode_response(kind, body) else {
            return;
        };

        // As for a request, a trigger may inject a fault first, and then the faults decide.
        self.context.net.requests().before_message(&self.to).await;
        let ends = [&self.to, &self.context.from];
        let route = self.context.route(ends, kind, Cargo::Answer, body.len());
        let record = self.context.record(ends, &message, route.is_err());

        let Route {
            queue_time,
            delay,
            duplicate_after,
            held,
        } = match route {
            Ok(route) => route,
            Err(reason) => {
                let envelope = Envelope::new(ends, &message, record.as_ref());
                return self.context.net.time().discard(envelope, reason);
            }
        };

        // The protocol needs the id of the peer. If the response and the configuration lack it, ask the peer once.
        let from = match from {
            Some(from) => self.report_peer_id(from).await,
            None if self.to.is_address() && !self.has_asked_id => {
                self.has_asked_id = true;
                match self.connection.status().await {
                    Some(status) => self.report_peer_id(status.node_id).await,
                    None => self.to.clone(),
                }
            }
            None => self.to.clone(),
        };

        if let Some(held) = held {
            return self.deliver_held_response(held, record, from, message);
        }

        // A narrow link only adds to the delay of a response, so this sender can post its next message.
        let delay = delay + queue_time;
        if let Some(later) = duplicate_after {
            let duplicate = record.as_ref().map(MessageInFlight::duplicate);
            self.deliver_response_after(delay + later, duplicate, from.clone(), message.clone());
        }

        if delay.is_zero() && !self.context.net.time().stands_still() {
            end_record(record, DeliveryStatus::Delivered);
            self.notify_task(TaskInput::PeerResponse { from, message })
                .await;
        } else {
            self.deliver_response_after(delay, record, from, message);
        }
    }

    /// Passes a response to the node's task after a delay. Drops it if too many are delayed.
    fn deliver_response_after(
        &self,
        delay: Duration,
        record: Option<MessageInFlight>,
        from: NodeId,
        message: Message,
    ) {
        let time = self.context.net.time();
        let envelope = Envelope::new([&self.to, &self.context.from], &message, record.as_ref());

        let delayed_responses = self.delayed_responses.clone();
        let Some(fault_version) = delayed_responses.reserve(self.fault_version()) else {
            return time.discard(envelope, Reason::QueueFull);
        };

        let arrival = time.enqueue(envelope, delay, Arc::default());
        let response = TaskInput::PeerResponse { from, message };
        let passing = self.context.pass_response_at(arrival, record, response);

        task::spawn(async move {
            passing.await;
            delayed_responses.release(fault_version);
        });
    }

    /// Counts the changes of faults.
    pub(super) fn fault_version(&self) -> u64 {
        self.context.net.fault_version()
    }

    /// Replaces the ping for a program from the course chapter, which does not support it. Its status shows whether it
    /// runs and which leader it follows. It does not take over the leadership as our nodes do, so they only wait for it
    /// while it leads.
    async fn query_chapter_program(&mut self) {
        let Some(status) = self.connection.status().await else {
            return;
        };
        let NodeStatus {
            node_id,
            term,
            role,
            leader_id: leader,
            ..
        } = status;
        let from = self.report_peer_id(node_id).await;
        let heard_ago = (role == Role::Leader).then_some(Duration::ZERO);
        let message = Message {
            header: Header {
                term,
                leader,
                ..Header::default()
            },
            body: Body::Pong {
                heard_ago,
                can_lead: false,
            },
        };
        self.notify_task(TaskInput::PeerResponse { from, message })
            .await;
    }

    /// Tells the node's task the id of a peer that was known only by URL.
    async fn report_peer_id(&self, id: NodeId) -> NodeId {
        if self.to.is_address() && !id.is_address() {
            let (address, id) = (self.to.clone(), id.clone());
            self.notify_task(TaskInput::PeerIdLearned { address, id })
                .await;
        }
        id
    }

    async fn notify_task(&self, input: TaskInput) {
        // Sending fails only if the node has stopped.
        let _ = self.context.inbox.send(input).await;
    }
}

/// The most delayed messages on one link. Further messages are dropped.
const MAX_IN_FLIGHT: usize = 2048;

/// Holds the messages to one peer that a fault delays, so that they do not delay other messages. Messages arrive in the
/// order of their arrival times. A message that has left its sender arrives even if the sender is killed meanwhile.
#[derive(Default)]
pub(super) struct DelayQueue {
    state: Mutex<QueueState>,
    /// Notified when a message is added or dispatched, because it may arrive before all others.
    changed: Arc<Notify>,
}

#[derive(Default)]
struct QueueState {
    /// The version of the faults for which `in_flight` counts.
    fault_version: u64,
    in_flight: usize,
    messages: BTreeMap<TicketId, Arc<DelayedMessage>>,
    is_delivering: bool,
    /// Kept for the next delayed messages.
    connection: Option<PeerConnection>,
}

struct DelayedMessage {
    encoded: EncodedMessage,
    arrival: Ticket,
    /// The version of the faults when the message was sent.
    fault_version: u64,
}

impl DelayQueue {
    /// Delivers `message` through `sender` after `delay`.
    pub(super) fn send(
        self: &Arc<DelayQueue>,
        sender: &PeerSender,
        delay: Duration,
        departure: &Departure,
        encoded: EncodedMessage,
    ) {
        let time = sender.context.net.time();
        let envelope = sender.envelope(departure, &encoded);
        let Some(fault_version) = self.reserve(sender.fault_version()) else {
            return time.discard(envelope, Reason::QueueFull);
        };

        let delayed = DelayedMessage {
            arrival: time.enqueue(envelope, delay, self.changed.clone()),
            encoded: encoded.waiting(),
            fault_version,
        };

        let mut state = self.state.lock();
        state.messages.insert(delayed.arrival.id, Arc::new(delayed));
        if std::mem::replace(&mut state.is_delivering, true) {
            drop(state);
            return self.changed.notify_one();
        }
        let mut sender = sender.with_new_connection();
        if let Some(connection) = state.connection.take() {
            sender.connection = connection;
        }
        drop(state);
        task::spawn(self.clone().deliver(sender));
    }

    /// Delivers all messages. If the node ends meanwhile, its messages still arrive, but it gets no responses to them.
    /// So a node whose disk failed can restart before they have arrived.
    async fn deliver(self: Arc<DelayQueue>, mut sender: PeerSender) {
        let stop = sender.context.stop.clone();
        tokio::select! {
            biased;
            () = stop.cancelled() => {}
            () = self.deliver_all(&mut sender) => return,
        }
        self.deliver_all(&mut sender.without_node()).await;
    }

    /// Delivers each message at its time, until the queue is empty.
    async fn deliver_all(&self, sender: &mut PeerSender) {
        loop {
            // `time deliver` can dispatch a message that is not the earliest.
            let dispatched = sender.context.net.time().dispatched();
            let first = {
                let mut state = self.state.lock();
                let chosen = dispatched.iter().find_map(|id| state.messages.get(id));
                let Some(first) = chosen.or(state.messages.values().next()).cloned() else {
                    let unconnected = sender.connection.unconnected_copy();
                    let connection = std::mem::replace(&mut sender.connection, unconnected);
                    (state.connection, state.is_delivering) = (Some(connection), false);
                    return;
                };
                first
            };

            match first.arrival.state() {
                TicketState::Waiting(until) => {
                    first.arrival.await_change(until).await;
                    continue;
                }
                TicketState::Dispatched => {
                    sender
                        .deliver(first.encoded.clone(), Some(&first.arrival))
                        .await;
                }
                TicketState::Lost => {}
            }

            // Removed only now: if the node ends during the delivery, the message is posted again.
            self.state.lock().messages.remove(&first.arrival.id);
            self.release(first.fault_version);
        }
    }

    /// Reserves room for a message and returns the version of the faults for which it counts. After a change of faults,
    /// messages that are still delayed do not count.
    pub(super) fn reserve(&self, fault_version: u64) -> Option<u64> {
        let mut state = self.state.lock();
        // A caller may have read an older version than another one before it.
        if state.fault_version < fault_version {
            (state.fault_version, state.in_flight) = (fault_version, 0);
        }
        let fits = state.in_flight < MAX_IN_FLIGHT;
        state.in_flight += usize::from(fits);
        fits.then_some(state.fault_version)
    }

    /// Frees the room of a message that has arrived.
    pub(super) fn release(&self, fault_version: u64) {
        let mut state = self.state.lock();
        if state.fault_version == fault_version {
            state.in_flight -= 1;
        }
    }
}
