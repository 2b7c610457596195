//! The queue of all that waits for a moment of the cluster's time: messages on their way, and the ends of faults.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::timeout_at;

use crate::base::event::event_text::Lang;
use crate::base::types::{NodeId, Time};
use crate::hosts::cluster::time::{ClusterTime, Parcel, Timetable, as_micros};
use crate::model::wire::messages::DeliveryStatus;
use crate::model::wire::time::TravellingMessage;

/// The most appointments while the time stands still. Further messages are lost.
const MAX_WAITING: usize = 10_000;

const MAX_LISTED: usize = 200;

/// Appointments for the same moment keep the order in which they were made.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct QueuePlace {
    due: Time,
    order: u64,
}

#[derive(Debug)]
pub(super) struct Waiter {
    pub(super) wake: Arc<Notify>,
    /// `None` for the end of a fault.
    journey: Option<Journey>,
}

/// A message on its way.
#[derive(Debug, Clone)]
pub(crate) struct Journey {
    pub(crate) parcel: Arc<Parcel>,
    number: u64,
    takes: Duration,
    arrives: Time,
}

impl Journey {
    pub(crate) fn describe(&self, now: Time, lang: Lang) -> TravellingMessage {
        TravellingMessage {
            number: self.number,
            from: self.parcel.from.clone(),
            to: self.parcel.to.clone(),
            text: self.parcel.text(lang),
            is_idle: self.parcel.is_idle(),
            takes_us: as_micros(self.takes),
            left_us: as_micros(self.arrives - now),
            fields: self.parcel.fields(),
        }
    }
}

/// What a step has called.
pub(crate) enum Called {
    Message(Journey),
    EndOfFault,
}

impl Waiter {
    fn goes_to(&self, nodes: &[NodeId]) -> bool {
        let journey = self.journey.as_ref();
        journey.is_some_and(|journey| nodes.contains(&journey.parcel.to))
    }
}

/// A place in the queue. Keep it until the work for that moment is done.
#[derive(Debug)]
pub(crate) struct Appointment {
    time: ClusterTime,
    pub(crate) place: QueuePlace,
    wake: Arc<Notify>,
}

impl Appointment {
    /// Waits for the moment. Returns false if the message is lost instead.
    pub(crate) async fn comes(&self) -> bool {
        loop {
            let instant = {
                let mut state = self.time.0.state.lock();
                if state.runs() && self.place.due <= state.now() {
                    state.call(self.place);
                }
                if !state.waiting.contains_key(&self.place) {
                    return state.called.contains_key(&self.place);
                }

                state.runs().then(|| state.instant(self.place.due))
            };

            match instant {
                // After the timeout and after a notice, the loop looks again.
                Some(instant) => timeout_at(instant, self.wake.notified())
                    .await
                    .unwrap_or(()),
                None => self.wake.notified().await,
            }
        }
    }
}

impl Drop for Appointment {
    fn drop(&mut self) {
        let mut state = self.time.0.state.lock();
        state.waiting.remove(&self.place);
        state.called.remove(&self.place);
        drop(state);

        self.time.0.done.notify_waiters();
    }
}

impl Timetable {
    fn call(&mut self, place: QueuePlace) -> Option<Called> {
        let Waiter { wake, journey } = self.waiting.remove(&place)?;

        let receiver = journey.iter().map(|journey| journey.parcel.to.clone());
        self.called.insert(place, receiver.collect());
        wake.notify_one();

        Some(journey.map_or(Called::EndOfFault, Called::Message))
    }

    fn lose(&mut self, place: QueuePlace, status: DeliveryStatus) -> Option<Journey> {
        let Waiter { wake, journey } = self.waiting.remove(&place)?;
        wake.notify_one();

        journey.inspect(|journey| journey.parcel.record_end(status))
    }

    fn journeys(&self) -> impl Iterator<Item = (QueuePlace, &Journey)> {
        let waiting = self.waiting.iter();
        waiting.filter_map(|(place, waiter)| Some((*place, waiter.journey.as_ref()?)))
    }

    /// A paused node takes no message, so those for it keep waiting.
    fn next_place(&self, paused: &[NodeId]) -> Option<QueuePlace> {
        let mut waiting = self.waiting.iter();
        let (place, _) = waiting.find(|(_, waiter)| !waiter.goes_to(paused))?;

        Some(*place)
    }
}

/// For the tasks that wait.
impl ClusterTime {
    fn appoint(&self, state: &mut Timetable, after: Duration) -> Appointment {
        state.appointments += 1;

        Appointment {
            time: self.clone(),
            place: QueuePlace {
                due: state.now() + after,
                order: state.appointments,
            },
            wake: Arc::default(),
        }
    }

    pub(crate) fn appoint_end_of_fault(&self, after: Duration) -> Appointment {
        let mut state = self.0.state.lock();
        let appointment = self.appoint(&mut state, after);

        let waiter = Waiter {
            wake: appointment.wake.clone(),
            journey: None,
        };
        state.waiting.insert(appointment.place, waiter);
        appointment
    }

    pub(crate) fn appoint_arrival(&self, after: Duration, parcel: Parcel) -> Appointment {
        let mut state = self.0.state.lock();
        let appointment = self.appoint(&mut state, after);
        if !state.runs() && state.waiting.len() >= MAX_WAITING {
            parcel.record_end(DeliveryStatus::Dropped);
            return appointment;
        }

        state.messages += 1;
        let journey = Journey {
            parcel: Arc::new(parcel),
            number: state.messages,
            takes: after,
            arrives: appointment.place.due,
        };
        let waiter = Waiter {
            wake: appointment.wake.clone(),
            journey: Some(journey),
        };
        state.waiting.insert(appointment.place, waiter);
        appointment
    }

    /// Lets a step wait for a message that has left its node, and is not in the queue yet. Running time needs nothing.
    pub(crate) fn begin_departure(&self, [from, to]: [&NodeId; 2]) -> Option<Appointment> {
        if !self.stands_still() {
            return None;
        }

        let mut state = self.0.state.lock();
        let appointment = self.appoint(&mut state, Duration::ZERO);
        state
            .called
            .insert(appointment.place, vec![from.clone(), to.clone()]);
        Some(appointment)
    }
}

/// For a step, and for the user.
impl ClusterTime {
    pub(crate) fn next_due(&self, paused: &[NodeId]) -> Option<Time> {
        let place = self.0.state.lock().next_place(paused)?;
        Some(place.due)
    }

    /// Calls the first appointment, if it is due.
    pub(crate) fn call_next(&self, paused: &[NodeId]) -> Option<Called> {
        let mut state = self.0.state.lock();
        let place = state.next_place(paused)?;
        if state.runs() || place.due > state.now() {
            return None;
        }

        state.call(place)
    }

    /// Waits until all called work is done, except what needs a paused node.
    pub(crate) async fn settled(&self, paused: &[NodeId]) {
        let can_end = |nodes: &Vec<NodeId>| !nodes.iter().any(|node| paused.contains(node));

        loop {
            let done = self.0.done.notified();
            if !self.0.state.lock().called.values().any(can_end) {
                return;
            }
            done.await;
        }
    }

    /// Loses the messages that have waited longer than `timeout` for a paused node, as their senders would give up.
    pub(crate) fn give_up_on(&self, paused: &[NodeId], timeout: Duration) {
        let mut state = self.0.state.lock();
        let now = state.now();

        let waiting = state.waiting.iter();
        let overdue = waiting.take_while(|(place, _)| place.due + timeout < now);
        let unheard = overdue.filter(|(_, waiter)| waiter.goes_to(paused));
        for place in Vec::from_iter(unheard.map(|(place, _)| *place)) {
            state.lose(place, DeliveryStatus::Unreachable);
        }
    }

    pub(crate) fn drop_message(&self, number: u64, lang: Lang) -> Option<TravellingMessage> {
        let mut state = self.0.state.lock();
        let (place, _) = state
            .journeys()
            .find(|(_, journey)| journey.number == number)?;

        let journey = state.lose(place, DeliveryStatus::Dropped)?;
        Some(journey.describe(state.now(), lang))
    }

    /// Returns when the next message arrives that is not idle.
    pub(crate) fn next_news(&self) -> Option<Time> {
        let state = self.0.state.lock();
        let now = state.now();

        let mut coming = state.journeys().filter(|(place, _)| place.due > now);
        let (place, _) = coming.find(|(_, journey)| !journey.parcel.is_idle())?;
        Some(place.due)
    }

    /// Returns the messages on their way, and the number of those that it leaves out.
    pub(crate) fn messages(&self, lang: Lang) -> (Vec<TravellingMessage>, usize) {
        let state = self.0.state.lock();
        let now = state.now();
        let mut journeys = Vec::from_iter(state.journeys().map(|(_, journey)| journey.clone()));
        drop(state);

        let omitted = journeys.len().saturating_sub(MAX_LISTED);
        journeys.sort_by_key(|journey| journey.parcel.is_idle());
        journeys.truncate(MAX_LISTED);
        journeys.sort_by_key(|journey| (journey.arrives, journey.number));

        let listed = journeys.iter().map(|journey| journey.describe(now, lang));
        (listed.collect(), omitted)
    }
}
