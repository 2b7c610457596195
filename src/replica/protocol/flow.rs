//! Flow control for one follower: how many bytes may be in flight, how large a message is, and how long the leader
//! waits for a response.
//!
//! The leader measures the link, as TCP does. The response timeout follows the mean and the deviation of the round
//! trip, and doubles while no response comes (RFC 6298). The window doubles after each round trip in which it was
//! full, until messages begin to queue: they then take longer than the link's own delay. A message is at most half a
//! window, so two are in flight on a fast link, and one takes a bounded time on a slow link.
//!
//! An overdue response does not mean that the message is lost: the link may be slow. So the leader does not send
//! megabytes again after a timeout. It sends an empty message after them, and the response tells what has arrived.
//!
//! A follower rejects a message that has overtaken another one. On a link with jitter, most of a burst is wasted in this
//! way. So after a rejection the leader *paces* its messages for a while: it spreads them over the round trip.
//!
//! The largest window is 32 MiB, so a long round trip limits the throughput. A follower that cannot keep up with the
//! leader receives one snapshot after another.

use std::time::Duration;

use crate::base::types::{Config, Time};

/// The window is [`Config::append_bytes`] times two to the power of its level. This is the range of levels.
/// The highest one carries 200 MB/s over a round trip of 150 ms.
const LEVELS: std::ops::RangeInclusive<i32> = -4..=5;

const FIRST_LEVEL: i32 = -2;

/// The highest level on links with a short delay. Higher ones only help on long links.
const SHORT_LINK: i32 = 1;

/// How often the timeout doubles at most. This bounds how long the leader takes to notice that a link has healed.
const MOST_DOUBLINGS: u32 = 4;

/// How many abandoned messages are remembered. Late responses to them still measure the link.
const REMEMBERED: usize = 16;

/// How many messages are paced after a rejection.
const PACED: u32 = 64;

/// Limits that are the same for all followers.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FlowLimits {
    /// How many messages may always be in flight, on any link.
    unanswered: usize,
    /// The minimum time between two of these messages.
    pause: Duration,
    heartbeat: Duration,
    append_bytes: usize,
}

impl FlowLimits {
    pub(super) fn of(config: &Config) -> FlowLimits {
        // Clients wait for copies, so a second message may leave before the first one is acknowledged, and without a
        // pause.
        let clients_wait = config.mode.waits_for_commit();

        FlowLimits {
            unanswered: if clients_wait { 2 } else { 1 },
            pause: if clients_wait {
                Duration::ZERO
            } else {
                config.append_pause
            },
            heartbeat: config.heartbeat,
            append_bytes: config.append_bytes,
        }
    }
}

/// A message without a response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct InFlight {
    pub(crate) seq: u64,
    pub(crate) sent: Time,
    pub(crate) bytes: usize,
    /// What the follower has once it accepts the message: an index of the log, or an item of a snapshot.
    pub(crate) upto: u64,
    /// The leader does not wait for the response any more.
    pub(crate) is_given_up: bool,
}

/// Measurements of the link to one follower, and the messages in flight.
#[derive(Debug, Clone, Default)]
pub(crate) struct FlowControl {
    pub(crate) in_flight: Vec<InFlight>,
    /// The smoothed round trip. Zero before the first response.
    pub(crate) round_trip: Duration,
    pub(crate) deviation: Duration,
    /// The link's own delay: the round trip of a message that does not queue.
    pub(crate) shortest: Duration,
    /// The window's level, relative to the first one.
    pub(crate) steps: i32,
    /// Messages up to this one left before the window got its present size.
    pub(crate) resized: u64,
    pub(crate) last_sent: Option<Time>,
    /// Since when the leader has waited for the next response.
    pub(crate) waits_since: Time,
    /// How many timeouts have passed since the last response.
    pub(crate) timeouts: u32,
    /// How many more messages are paced.
    pub(crate) paced: u32,
}

impl FlowControl {
    fn awaited(&self) -> impl Iterator<Item = &InFlight> {
        self.in_flight.iter().filter(|message| !message.is_given_up)
    }

    /// Returns whether the leader waits for no response.
    pub(crate) fn is_idle(&self) -> bool {
        self.awaited().next().is_none()
    }

    /// Returns how many bytes are in flight.
    fn bytes(&self) -> usize {
        self.awaited().map(|message| message.bytes).sum()
    }

    fn level(&self) -> i32 {
        FIRST_LEVEL + self.steps
    }

    /// Returns how many bytes may be in flight.
    fn window(&self, limits: &FlowLimits) -> usize {
        FlowControl::window_at(self.level(), limits)
    }

    fn window_at(level: i32, limits: &FlowLimits) -> usize {
        let bytes = match level {
            0.. => limits.append_bytes.saturating_mul(1 << level),
            _ => limits.append_bytes >> -level,
        };
        bytes.max(1)
    }

    /// Returns the size of the next message.
    pub(super) fn message_bytes(&self, limits: &FlowLimits) -> usize {
        let largest = limits.append_bytes.max(1);
        (self.window(limits) / 2).clamp(1, largest)
    }

    /// Returns whether so few bytes are in flight that the leader can simply send them again.
    pub(super) fn is_nearly_idle(&self, limits: &FlowLimits) -> bool {
        self.bytes() <= FlowControl::window_at(*LEVELS.start(), limits)
    }

    /// Returns when the next message may leave. `None`: not before a response.
    ///
    /// The first few messages may always leave. Further ones are spread over the round trip. So new entries leave soon
    /// on a long link, and leave together on a fast one. A message that is full waits only if it is paced. `waiting`
    /// is the number of bytes that the next messages will carry.
    pub(super) fn next_turn(&self, now: Time, limits: &FlowLimits, waiting: usize) -> Option<Time> {
        let count = self.awaited().count();
        let is_among_first = count < limits.unanswered;
        if !is_among_first && !self.has_room(now, limits) {
            return None;
        }

        let is_full = waiting >= self.message_bytes(limits);
        let is_paced = self.paced > 0 && count > 0;
        let spacing = if is_full && is_paced {
            limits.pause.max(self.round_trip / 8)
        } else if is_full || is_among_first {
            limits.pause
        } else {
            self.spacing(limits)
        };

        Some(self.last_sent.map_or(Time::ZERO, |sent| sent + spacing))
    }

    /// Returns whether responses come in time, and the window is not full.
    fn has_room(&self, now: Time, limits: &FlowLimits) -> bool {
        let is_answered = self.timeouts == 0 && !self.is_overdue(now, limits);
        is_answered && self.bytes() < self.window(limits)
    }

    /// Returns the time between messages beyond the first few.
    pub(crate) fn spacing(&self, limits: &FlowLimits) -> Duration {
        (limits.heartbeat / 8)
            .max(self.round_trip / 16)
            .max(limits.pause)
    }

    pub(super) fn sent(&mut self, now: Time, seq: u64, bytes: usize, upto: u64) {
        if self.is_idle() {
            self.waits_since = now;
        }

        self.last_sent = Some(now);
        self.paced = self.paced.saturating_sub(1);
        self.in_flight.push(InFlight {
            seq,
            sent: now,
            bytes,
            upto,
            is_given_up: false,
        });
    }

    /// Handles the response to message `seq`. Returns the message if the leader still waited for its response.
    pub(super) fn acknowledged(
        &mut self,
        now: Time,
        seq: u64,
        limits: &FlowLimits,
    ) -> Option<InFlight> {
        let at = self
            .in_flight
            .iter()
            .position(|message| message.seq == seq)?;
        let in_flight = self.bytes();
        let message = self.in_flight.remove(at);

        // Older messages that were given up will hardly get a response now.
        self.in_flight
            .retain(|message| !message.is_given_up || message.seq > seq);

        let took = now - message.sent;
        self.measure(took);
        self.restart_timeout(now);
        if seq > self.resized {
            self.resize(took, in_flight, limits);
        }

        (!message.is_given_up).then_some(message)
    }

    /// Handles the response to the only message in flight.
    pub(super) fn acknowledged_last(&mut self, now: Time, limits: &FlowLimits) {
        let seq = self.awaited().next().map(|message| message.seq);
        if let Some(seq) = seq {
            self.acknowledged(now, seq, limits);
        }
    }

    /// Updates the round trip (RFC 6298, section 2).
    fn measure(&mut self, took: Duration) {
        if self.round_trip.is_zero() {
            self.round_trip = took;
            self.deviation = took / 2;
            return;
        }

        let off = took.abs_diff(self.round_trip);
        self.deviation = (self.deviation * 3 + off) / 4;
        self.round_trip = (self.round_trip * 7 + took) / 8;
    }

    /// Adapts the window, at most once in a round trip: it grows to twice the bytes in flight, or halves.
    fn resize(&mut self, took: Duration, in_flight: usize, limits: &FlowLimits) {
        let level = self.level();

        // With the smallest window no message queues, so the round trip is the link's own delay.
        let is_smallest = level == *LEVELS.start();
        if self.shortest.is_zero() || took < self.shortest || is_smallest {
            self.shortest = took;
        }

        let queued = took - self.shortest;
        let is_mostly_delay = took <= self.shortest * 2;
        let highest = if is_mostly_delay {
            *LEVELS.end()
        } else {
            SHORT_LINK
        };

        let wanted = in_flight.saturating_mul(2);
        let is_used = wanted >= FlowControl::window_at(level, limits);
        let may_grow = is_used && queued <= limits.heartbeat && level < highest;
        let must_shrink = queued > self.shortest + limits.heartbeat * 2;

        if may_grow {
            let fits = |level: &i32| FlowControl::window_at(*level, limits) >= wanted;
            let next = (level + 1..highest).find(fits).unwrap_or(highest);
            self.change_level(next - level);
        } else if must_shrink {
            self.change_level(-1);
        }
    }

    fn change_level(&mut self, by: i32) {
        let level = (self.level() + by).clamp(*LEVELS.start(), *LEVELS.end());
        self.steps = level - FIRST_LEVEL;
        self.resized = self.in_flight.last().map_or(self.resized, |last| last.seq);
    }

    /// Removes messages whose content has arrived by now, since the follower has everything up to `upto`.
    pub(super) fn arrived(&mut self, now: Time, upto: u64) {
        let before = self.in_flight.len();
        self.in_flight
            .retain(|message| message.is_given_up || message.upto > upto);
        if self.in_flight.len() < before {
            self.restart_timeout(now);
        }
    }

    /// Returns whether the next response should have come by now.
    pub(super) fn is_overdue(&self, now: Time, limits: &FlowLimits) -> bool {
        !self.is_idle() && now - self.waits_since >= self.timeout(limits)
    }

    /// Returns how long to wait for a response (RFC 6298, sections 2 and 5.5).
    pub(crate) fn timeout(&self, limits: &FlowLimits) -> Duration {
        let measured = self.round_trip + self.deviation * 4;
        measured.max(limits.heartbeat) * (1 << self.timeouts.min(MOST_DOUBLINGS))
    }

    /// Starts to wait anew, and with the shortest timeout, because something has arrived.
    fn restart_timeout(&mut self, now: Time) {
        self.waits_since = now;
        self.timeouts = 0;
    }

    /// Records that the timeout has passed, which makes the next one longer.
    pub(super) fn timed_out(&mut self, now: Time) {
        self.waits_since = now;
        self.timeouts += 1;
    }

    /// Stops waiting for all messages in flight.
    pub(super) fn give_up(&mut self) {
        for message in &mut self.in_flight {
            message.is_given_up = true;
        }

        // The oldest messages get their responses first.
        self.in_flight.truncate(REMEMBERED);
    }

    /// Stops waiting for all messages in flight, because some were lost or reordered. Reduces the window if it was
    /// half full.
    pub(super) fn slow_down(&mut self, limits: &FlowLimits) {
        if self.bytes() * 2 >= self.window(limits) {
            self.change_level(-1);
        }
        self.paced = PACED;
        self.give_up();
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    const MS: Duration = Duration::from_millis(1);
    const LIMITS: FlowLimits = FlowLimits {
        unanswered: 2,
        pause: Duration::ZERO,
        heartbeat: Duration::from_millis(50),
        append_bytes: 1 << 20,
    };

    /// Simulates a link with this round trip and this many bytes per second. Returns how many bytes were acknowledged
    /// within `span`, and the longest round trip.
    fn transfer(
        flow: &mut FlowControl,
        span: Duration,
        delay: Duration,
        rate: u64,
    ) -> (usize, Duration) {
        let (mut now, mut free) = (Time::ZERO + span, Time::ZERO);
        let mut seq = flow.in_flight.last().map_or(flow.resized, |last| last.seq);
        let end = now + span;
        let mut answers: VecDeque<(Time, u64)> = VecDeque::new();
        let (mut done, mut longest) = (0, Duration::ZERO);
        while now < end {
            while flow
                .next_turn(now, &LIMITS, usize::MAX)
                .is_some_and(|turn| turn <= now)
            {
                seq += 1;
                let bytes = flow.message_bytes(&LIMITS);
                free = free.max(now) + Duration::from_secs_f64(bytes as f64 / rate as f64);
                answers.push_back((free + delay, seq));
                flow.sent(now, seq, bytes, seq);
            }
            now = now + MS;
            while let Some(&(at, seq)) = answers.front()
                && at <= now
            {
                answers.pop_front();

                let message = flow.acknowledged(now, seq, &LIMITS).expect("it was sent");
                done += message.bytes;
                longest = longest.max(now - message.sent);
            }
        }
        (done, longest)
    }

    #[test]
    fn long_link_is_filled_and_narrow_link_is_not_flooded() {
        let (done, _) = transfer(
            &mut FlowControl::default(),
            20_000 * MS,
            300 * MS,
            100 << 20,
        );
        assert!(done > 600 << 20, "{done} bytes in 20 s at 100 MiB/s");
        let (done, longest) = transfer(&mut FlowControl::default(), 20_000 * MS, MS, 1 << 20);
        assert!(done > 18 << 20, "{done} bytes in 20 s at 1 MiB/s");
        assert!(longest < 700 * MS, "a message took {longest:?}");
    }

    #[test]
    fn link_that_becomes_longer_is_filled_again() {
        let mut flow = FlowControl::default();
        transfer(&mut flow, 1000 * MS, MS, 100 << 20);
        flow.give_up();
        let (done, _) = transfer(&mut flow, 60_000 * MS, 300 * MS, 100 << 20);
        assert!(done > 1500 << 20, "{done} bytes in a minute");
    }

    #[test]
    fn timeout_follows_the_round_trip_and_doubles_while_nothing_is_answered() {
        let mut flow = FlowControl::default();
        flow.sent(Time::ZERO, 1, 10, 1);
        let at = |span| Time::ZERO + span;
        assert!(!flow.is_overdue(at(49 * MS), &LIMITS) && flow.is_overdue(at(50 * MS), &LIMITS));
        flow.timed_out(at(50 * MS));
        assert!(!flow.is_overdue(at(149 * MS), &LIMITS) && flow.is_overdue(at(150 * MS), &LIMITS));
        // A late response to an abandoned message still measures the link.
        flow.give_up();
        assert_eq!(flow.acknowledged(at(3000 * MS), 1, &LIMITS), None);
        flow.sent(at(3000 * MS), 2, 10, 2);
        assert!(!flow.is_overdue(at(6000 * MS), &LIMITS));
        assert!(flow.is_overdue(at(13_000 * MS), &LIMITS));
    }
}
