//! The queue of all that waits for a moment of the cluster's time: messages in flight, and the ends of faults.
//!
//! Each change of the queue happens in the call that causes it: a send, a heal, a kill or a command. Tasks only carry out
//! what the queue has dispatched. So no race between tasks decides the numbers of the messages, or their order.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::base::event::message_outcome::Reason;
use crate::base::types::{NodeId, Time};
use crate::hosts::cluster::time::{Blocker, ClusterTime, Envelope, QueuedMessage, Timetable};
use crate::model::faults::DeliveryRules;
use crate::model::wire::messages::DeliveryStatus;

/// The most scheduled items while the time stands still. Further messages are lost.
const MAX_SCHEDULED: usize = 10_000;

/// Sorts tickets by the time for which they were first scheduled, and then by their age.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TicketId {
    first_due: Time,
    serial: u64,
}

#[derive(Debug, Default)]
pub(super) struct Queue {
    waiting: BTreeMap<TicketId, Waiter>,
    /// All that waits, except held messages.
    schedule: BTreeSet<(Time, TicketId)>,
    dispatched: BTreeMap<TicketId, Work>,
    tickets: u64,
    messages: u64,
    last_number_with_entries: u64,
}

#[derive(Debug)]
struct Waiter {
    wake: Arc<Notify>,
    /// `None` while a hold keeps the message.
    due: Option<Time>,
    /// `None` for the end of a fault.
    message: Option<QueuedMessage>,
}

#[derive(Debug, Clone)]
pub(crate) enum Work {
    Delivery(QueuedMessage),
    EndOfFault,
    /// A message that waits for a trigger before it enters the queue, or a reply on its way to the port.
    Departure([NodeId; 2]),
}

impl Work {
    fn needs_any(&self, nodes: &[NodeId]) -> bool {
        match self {
            Work::Delivery(message) => nodes.contains(&message.envelope.to),
            Work::EndOfFault => false,
            Work::Departure(ends) => ends.iter().any(|end| nodes.contains(end)),
        }
    }
}

/// A place in the queue. Keep it until the work for that moment is done.
#[derive(Debug)]
pub(crate) struct Ticket {
    time: ClusterTime,
    pub(crate) id: TicketId,
    wake: Arc<Notify>,
}

pub(crate) enum TicketState {
    Dispatched,
    Lost,
    /// With an instant if running time will bring its moment.
    Waiting(Option<Instant>),
}

impl Ticket {
    /// Waits for the moment. Returns false if the message is lost instead.
    pub(crate) async fn due(&self) -> bool {
        loop {
            match self.state() {
                TicketState::Dispatched => return true,
                TicketState::Lost => return false,
                TicketState::Waiting(until) => self.await_change(until).await,
            }
        }
    }

    pub(crate) fn state(&self) -> TicketState {
        let mut state = self.time.0.state.lock();
        let Some(waiter) = state.queue.waiting.get(&self.id) else {
            return if state.queue.dispatched.contains_key(&self.id) {
                TicketState::Dispatched
            } else {
                TicketState::Lost
            };
        };

        let due = waiter.due.filter(|_| state.runs());
        if due.is_some_and(|due| due <= state.now()) {
            state.queue.dispatch(self.id);
            return TicketState::Dispatched;
        }
        TicketState::Waiting(due.map(|due| state.instant(due)))
    }

    pub(crate) async fn await_change(&self, until: Option<Instant>) {
        let notified = self.wake.notified();

        match until {
            Some(instant) => timeout_at(instant, notified).await.unwrap_or(()),
            None => notified.await,
        }
    }

    /// Takes a message that can no longer arrive out of the queue.
    pub(crate) fn lose(&self, reason: Reason) {
        let mut state = self.time.0.state.lock();
        state.lose_all(vec![self.id], DeliveryStatus::Unreachable, reason);
    }

    /// Tells the step why the dispatched message has not reached the protocol of its receiver.
    pub(crate) fn fail(&self, reason: Reason) {
        let mut state = self.time.0.state.lock();

        if let Some(Work::Delivery(message)) = state.queue.dispatched.get(&self.id).cloned() {
            state.note_message(&message, reason);
        }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let mut state = self.time.0.state.lock();
        state.queue.remove(self.id);
        state.queue.dispatched.remove(&self.id);
        drop(state);

        self.time.0.done.notify_waiters();
    }
}

impl Queue {
    pub(super) fn wake_all(&self) {
        for waiter in self.waiting.values() {
            waiter.wake.notify_one();
        }
    }

    fn insert(&mut self, id: TicketId, waiter: Waiter) {
        self.schedule.extend(waiter.due.map(|due| (due, id)));
        self.waiting.insert(id, waiter);
    }

    fn remove(&mut self, id: TicketId) -> Option<Waiter> {
        let waiter = self.waiting.remove(&id)?;
        if let Some(due) = waiter.due {
            self.schedule.remove(&(due, id));
        }

        waiter.wake.notify_one();
        Some(waiter)
    }

    fn dispatch(&mut self, id: TicketId) -> Option<Work> {
        let message = self.remove(id)?.message;
        if let Some(record) = message
            .as_ref()
            .and_then(|queued| queued.envelope.record.as_ref())
        {
            record.arrive();
        }

        let work = message.map_or(Work::EndOfFault, Work::Delivery);
        self.dispatched.insert(id, work.clone());
        Some(work)
    }

    fn lose(&mut self, id: TicketId, status: DeliveryStatus) -> Option<QueuedMessage> {
        let message = self.remove(id)?.message?;

        message.envelope.record_end(status);
        Some(message)
    }

    fn messages(&self) -> impl Iterator<Item = (TicketId, &QueuedMessage)> {
        let waiting = self.waiting.iter();
        waiting.filter_map(|(id, waiter)| Some((*id, waiter.message.as_ref()?)))
    }

    fn select(&self, is_selected: impl Fn(&QueuedMessage) -> bool) -> Vec<TicketId> {
        let selected = self.messages().filter(|(_, message)| is_selected(message));
        selected.map(|(id, _)| id).collect()
    }

    fn find(&self, number: u64) -> Option<TicketId> {
        self.select(|message| message.number == number).pop()
    }

    /// A paused node takes no message, so those for it keep waiting.
    fn next(&self, paused: &[NodeId]) -> Option<(Time, TicketId)> {
        let can_run = |id: &TicketId| {
            let message = self.waiting[id].message.as_ref();
            message.is_none_or(|message| !paused.contains(&message.envelope.to))
        };

        self.schedule.iter().find(|(_, id)| can_run(id)).copied()
    }
}

impl Timetable {
    fn number(&mut self, mut envelope: Envelope, delay: Duration) -> QueuedMessage {
        envelope.is_for_read = self.is_for_read(&envelope);

        let latency = self.latency(delay);
        self.queue.messages += 1;
        if let Some(record) = &envelope.record {
            record.set_number(self.queue.messages);
        }

        let message = QueuedMessage {
            envelope: Arc::new(envelope),
            number: self.queue.messages,
            latency,
            deliver_at: self.now() + latency,
            blocker: None,
        };
        if message.envelope.is_resent {
            self.note_message(&message, Reason::Unacknowledged);
        }
        message
    }

    fn lose_all(&mut self, ids: Vec<TicketId>, status: DeliveryStatus, reason: Reason) {
        for id in ids {
            if let Some(message) = self.queue.lose(id, status) {
                self.note_message(&message, reason.clone());
            }
        }
    }

    fn unblock(&mut self, id: TicketId, rules: &DeliveryRules) -> Option<()> {
        let message = self.queue.waiting.get(&id)?.message.as_ref()?;
        let latency = self.latency(message.delay_if_unblocked(rules)?);
        let unblocked_at = self.now() + latency;

        let mut waiter = self.queue.remove(id)?;
        let deliver_at = waiter.due.map_or(unblocked_at, |due| due.min(unblocked_at));
        waiter.due = Some(deliver_at);
        waiter.message = waiter.message.map(|message| QueuedMessage {
            latency,
            deliver_at,
            blocker: None,
            ..message
        });

        self.queue.insert(id, waiter);
        Some(())
    }
}

/// For nodes, links and faults.
impl ClusterTime {
    fn ticket(&self, state: &mut Timetable, first_due: Time, wake: Arc<Notify>) -> Ticket {
        state.queue.tickets += 1;
        let serial = state.queue.tickets;

        Ticket {
            time: self.clone(),
            id: TicketId { first_due, serial },
            wake,
        }
    }

    pub(crate) fn schedule_end_of_fault(&self, after: Duration) -> Ticket {
        let mut state = self.0.state.lock();
        let due = state.now() + after;
        let ticket = self.ticket(&mut state, due, Arc::default());

        let waiter = Waiter {
            wake: ticket.wake.clone(),
            due: Some(due),
            message: None,
        };
        state.queue.insert(ticket.id, waiter);
        ticket
    }

    /// Each change of the ticket notifies `wake`, which one task may use for many tickets.
    pub(crate) fn enqueue(&self, envelope: Envelope, delay: Duration, wake: Arc<Notify>) -> Ticket {
        let mut state = self.0.state.lock();
        let message = state.number(envelope, delay);

        self.insert_message(&mut state, message, wake)
    }

    /// The caller holds the lock of `rules`, so that no heal falls between this look at them and the next one.
    pub(in crate::hosts::cluster) fn enqueue_blocked(
        &self,
        envelope: Envelope,
        delay: Duration,
        blocker: Blocker,
        rules: &DeliveryRules,
    ) -> Ticket {
        let mut state = self.0.state.lock();
        let mut message = state.number(envelope, delay);
        message.blocker = Some(blocker);

        let ticket = self.insert_message(&mut state, message, Arc::default());
        state.unblock(ticket.id, rules);
        ticket
    }

    fn insert_message(
        &self,
        state: &mut Timetable,
        message: QueuedMessage,
        wake: Arc<Notify>,
    ) -> Ticket {
        let ticket = self.ticket(state, message.deliver_at, wake.clone());
        let is_held = message.hold().is_some();

        if let Some(Blocker::Hold { is_duplicate, .. }) = message.blocker {
            state.note_message(&message, Reason::Hold { is_duplicate });
        } else if !state.runs() && state.queue.schedule.len() >= MAX_SCHEDULED {
            message.envelope.record_end(DeliveryStatus::Dropped);
            state.note_message(&message, Reason::QueueFull);
            return ticket;
        }

        if message.brings_entries() {
            state.queue.last_number_with_entries = message.number;
        }

        let waiter = Waiter {
            wake,
            due: (!is_held).then_some(message.deliver_at),
            message: Some(message),
        };
        state.queue.insert(ticket.id, waiter);
        ticket
    }

    /// Loses a message before it enters the queue.
    pub(crate) fn discard(&self, envelope: Envelope, reason: Reason) {
        if !self.stands_still() {
            return envelope.record_end(DeliveryStatus::Dropped);
        }

        let mut state = self.0.state.lock();
        if envelope.is_idle() && !state.is_for_read(&envelope) {
            return envelope.record_end(DeliveryStatus::Dropped);
        }

        let message = state.number(envelope, Duration::ZERO);
        message.envelope.record_end(DeliveryStatus::Dropped);
        state.note_message(&message, reason);
    }

    /// Schedules the messages whose hold or bandwidth limit has been healed.
    pub(in crate::hosts::cluster) fn unblock(&self, rules: &DeliveryRules) {
        let mut state = self.0.state.lock();

        for id in state.queue.select(|message| message.blocker.is_some()) {
            state.unblock(id, rules);
        }
    }

    /// Loses what ends with the connections of `node`: the responses to it, and what still waits for its bandwidth.
    pub(crate) fn disconnect(&self, node: &NodeId) {
        let mut state = self.0.state.lock();
        state.last_seq_before_reads.remove(node);

        let responses = state
            .queue
            .select(|queued| queued.envelope.to == *node && queued.envelope.message.is_answer());
        state.lose_all(responses, DeliveryStatus::Unreachable, Reason::ReceiverDown);

        let unsent = state.queue.select(|queued| {
            queued.envelope.from == *node
                && matches!(queued.blocker, Some(Blocker::Bandwidth { .. }))
        });
        state.lose_all(unsent, DeliveryStatus::Dropped, Reason::SenderDown);
    }

    /// Lets a step wait for a message that has left its node, and is not in the queue yet. Running time needs nothing.
    pub(crate) fn begin_departure(&self, ends: [&NodeId; 2]) -> Option<Ticket> {
        if !self.stands_still() {
            return None;
        }

        let mut state = self.0.state.lock();
        let now = state.now();
        let ticket = self.ticket(&mut state, now, Arc::default());
        let work = Work::Departure(ends.map(NodeId::clone));
        state.queue.dispatched.insert(ticket.id, work);
        Some(ticket)
    }

    pub(crate) fn dispatched(&self) -> Vec<TicketId> {
        self.0
            .state
            .lock()
            .queue
            .dispatched
            .keys()
            .copied()
            .collect()
    }
}

/// For a step, and for the user.
impl ClusterTime {
    pub(crate) fn next_due(&self, paused: &[NodeId]) -> Option<Time> {
        let (due, _) = self.0.state.lock().queue.next(paused)?;
        Some(due)
    }

    /// Returns the number of the latest message.
    pub(crate) fn last_number(&self) -> u64 {
        self.0.state.lock().queue.messages
    }

    /// Returns the number of the latest message that was scheduled with entries.
    pub(crate) fn last_number_with_entries(&self) -> u64 {
        self.0.state.lock().queue.last_number_with_entries
    }

    /// Dispatches the first item, if it is due.
    pub(crate) fn dispatch_next(&self, paused: &[NodeId]) -> Option<Work> {
        let mut state = self.0.state.lock();
        let (due, id) = state.queue.next(paused)?;
        if state.runs() || due > state.now() {
            return None;
        }

        state.queue.dispatch(id)
    }

    pub(crate) fn dispatch_message(&self, number: u64) -> Option<Work> {
        let queue = &mut self.0.state.lock().queue;
        queue.dispatch(queue.find(number)?)
    }

    /// Waits until all dispatched work is done, except what needs a paused node.
    pub(crate) async fn settled(&self, paused: &[NodeId]) {
        let is_settled = || {
            let queue = &self.0.state.lock().queue;
            queue.dispatched.values().all(|work| work.needs_any(paused))
        };

        loop {
            let done = self.0.done.notified();
            if is_settled() {
                return;
            }
            done.await;
        }
    }

    /// Loses the messages that have waited longer than `timeout` for a paused node, as their senders would give up.
    pub(crate) fn give_up_on(&self, paused: &[NodeId], timeout: Duration) {
        if paused.is_empty() {
            return;
        }

        let mut state = self.0.state.lock();
        let now = state.now();
        let overdue = state.queue.select(|message| {
            let is_overdue = message.hold().is_none() && message.deliver_at + timeout < now;
            is_overdue && paused.contains(&message.envelope.to)
        });
        state.lose_all(overdue, DeliveryStatus::Unreachable, Reason::ReceiverPaused);
    }

    /// Returns `None` if the message is not in the queue.
    pub(crate) fn drop_message(&self, number: u64) -> Option<QueuedMessage> {
        let mut state = self.0.state.lock();
        let id = state.queue.find(number)?;
        let message = state.queue.lose(id, DeliveryStatus::Dropped)?;

        state.record_outcome(&message, &Reason::DroppedByUser);
        Some(message)
    }

    /// Empties the queue of a cluster that is replaced. Its messages must never reach the next one on the same ports.
    pub(crate) fn clear(&self) {
        let queue = &mut self.0.state.lock().queue;

        for id in Vec::from_iter(queue.waiting.keys().copied()) {
            queue.remove(id);
        }
    }

    /// Returns the scheduled messages in the order of their delivery, and then the held ones.
    pub(crate) fn messages(&self) -> Vec<QueuedMessage> {
        let queue = &self.0.state.lock().queue;
        let scheduled = queue.schedule.iter().map(|(_, id)| &queue.waiting[id]);
        let held = queue.waiting.values().filter(|waiter| waiter.due.is_none());

        scheduled
            .chain(held)
            .filter_map(|waiter| waiter.message.clone())
            .collect()
    }
}
