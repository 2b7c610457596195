//! Counts what the traffic has seen, and finds the longest time without an acknowledged write.
//!
//! A timer calls the tally often. A long time without any call means that this process did not run, as after Ctrl-Z.
//! That time counts neither as an outage nor as latency. The same holds for a pause, in which the time of the cluster
//! is stopped or slow.

use std::time::{Duration, Instant, SystemTime};

use hdrhistogram::Histogram;

use super::Rate;
use crate::model::wire::outcome::Outcome;
use crate::model::wire::time::{TimePace, TimeState};

/// A write that is later than this counts as an outage, even if no attempt has failed.
const NOTICEABLE_DELAY: Duration = Duration::from_millis(250);

/// The reads only watch the writes, so there is at most one in this time.
const READ_INTERVAL: Duration = Duration::from_millis(100);

/// Why a write was not acknowledged.
#[derive(Clone)]
pub(crate) struct Failure {
    pub(crate) text: String,
    pub(super) detail: Detail,
    /// The client stopped waiting, so the store may only be slow.
    pub(super) has_timed_out: bool,
}

/// How much a failure tells the user, in rising order.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(super) enum Detail {
    NoConnection,
    Role,
    Reason,
}

pub(crate) struct Counts {
    pub(crate) acknowledged: u64,
    pub(crate) refused: u64,
    pub(crate) unknown: u64,
    /// Those of them for which the client stopped waiting.
    pub(crate) timed_out: u64,
    /// The writes that were never sent.
    pub(crate) skipped: u64,
    /// Those of them that found no idle client.
    pub(crate) skipped_while_busy: u64,
    /// How long this process did not run.
    pub(crate) suspended: Duration,
    /// How long the time of the cluster did not run.
    pub(crate) paused: Duration,
    /// The failure that tells most, of the latest second that had one.
    pub(crate) failure: Option<Failure>,
    /// The reads that got an answer.
    pub(crate) reads: u64,
    pub(crate) stale_reads: u64,
    /// Of the acknowledged writes, in microseconds.
    latencies: Histogram<u64>,
}

impl Default for Counts {
    fn default() -> Counts {
        Counts {
            acknowledged: 0,
            refused: 0,
            unknown: 0,
            timed_out: 0,
            skipped: 0,
            skipped_while_busy: 0,
            suspended: Duration::ZERO,
            paused: Duration::ZERO,
            failure: None,
            reads: 0,
            stale_reads: 0,
            latencies: Histogram::new(3).expect("a histogram can have three digits"),
        }
    }
}

impl Counts {
    pub(crate) fn add(&mut self, other: &Counts) {
        self.acknowledged += other.acknowledged;
        self.refused += other.refused;
        self.unknown += other.unknown;
        self.timed_out += other.timed_out;
        self.skipped += other.skipped;
        self.skipped_while_busy += other.skipped_while_busy;
        self.suspended += other.suspended;
        self.paused += other.paused;
        self.failure = other.failure.clone().or(self.failure.take());
        self.reads += other.reads;
        self.stale_reads += other.stale_reads;
        self.latencies += &other.latencies;
    }

    /// Returns the latency that `percent` of the acknowledged writes did not exceed.
    pub(crate) fn latency(&self, percent: f64) -> Option<Duration> {
        let micros = self.latencies.value_at_percentile(percent);
        (!self.latencies.is_empty()).then_some(Duration::from_micros(micros))
    }
}

/// A time in which no write was acknowledged.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Outage {
    /// The last acknowledgement before it, or the start of the traffic.
    pub(crate) began: SystemTime,
    pub(crate) length: Duration,
    /// The time between two writes without an outage.
    pub(crate) usual_gap: Duration,
    /// Otherwise it lasted until the traffic stopped.
    pub(crate) has_ended: bool,
}

pub(super) struct Tally {
    counts: Counts,
    /// The longest time between two acknowledgements that is no outage.
    usual_gap: Duration,
    last_acknowledgement: Instant,
    /// Whether an attempt has failed since then.
    has_failed: bool,
    /// How long this process did not run since then.
    suspended: Duration,
    last_latency: Option<Duration>,
    /// When the newest of the acknowledged writes was sent.
    newest_sent: Instant,
    longest_outage: Option<Outage>,
    last_awake: Instant,
    /// The end of the latest suspension.
    resumed: Instant,
    next_read: Instant,
    reads_begun: usize,
    pub(super) is_store_full: bool,
    pub(super) pace: TimePace,
    stops: u64,
    /// The latest moment of a pause.
    last_paused: Instant,
}

impl Tally {
    pub(super) fn new(rate: Rate) -> Tally {
        let now = Instant::now();

        Tally {
            counts: Counts::default(),
            usual_gap: rate.interval().unwrap_or_default() + NOTICEABLE_DELAY,
            last_acknowledgement: now,
            has_failed: false,
            suspended: Duration::ZERO,
            last_latency: None,
            newest_sent: now,
            longest_outage: None,
            last_awake: now,
            resumed: now,
            next_read: now,
            reads_begun: 0,
            is_store_full: false,
            pace: TimePace::Running,
            stops: 0,
            last_paused: now,
        }
    }

    /// Notes that this process runs, and returns the time.
    pub(super) fn wake(&mut self) -> Instant {
        let now = Instant::now();
        let absence = now - self.last_awake;
        self.last_awake = now;

        if self.pace != TimePace::Running {
            self.counts.paused += absence;
            self.suspended += absence;
            self.note_pause(now);
        } else if absence > NOTICEABLE_DELAY {
            self.counts.suspended += absence;
            self.suspended += absence;
            self.resumed = now;
        }
        now
    }

    pub(super) fn set_time(&mut self, time: &TimeState) {
        let now = self.wake();
        if time.stops > self.stops {
            self.note_pause(now);
        }

        self.pace = time.pace;
        self.stops = time.stops;
    }

    fn note_pause(&mut self, now: Instant) {
        self.last_paused = now;
        self.resumed = now;

        // The pause has begun before we saw it, so a late write alone shows no outage.
        self.last_latency = None;
    }

    pub(super) fn was_paused_since(&self, time: Instant) -> bool {
        self.pace != TimePace::Running || time < self.last_paused
    }

    /// Whether the next acknowledgement should have come by now.
    pub(super) fn is_overdue(&mut self) -> bool {
        let gap = self.wake() - self.last_acknowledgement;
        gap > self.usual_gap + self.suspended
    }

    fn was_suspended_since(&self, time: Instant) -> bool {
        time < self.resumed
    }

    /// Whether the failure of a write says nothing about the store as it is now. A later write may have succeeded, or
    /// the answer may have come in time, while this process did not run.
    pub(super) fn is_outdated(&self, sent: Instant) -> bool {
        sent < self.newest_sent || self.was_suspended_since(sent)
    }

    /// Returns the number of the read that follows this write, if one is due.
    pub(super) fn add_acknowledged(&mut self, sent: Instant) -> Option<usize> {
        let now = self.wake();
        self.counts.acknowledged += 1;
        self.measure_gap(now, true);

        self.last_acknowledgement = now;
        self.newest_sent = self.newest_sent.max(sent);
        self.has_failed = false;
        self.suspended = Duration::ZERO;

        if !self.was_suspended_since(sent) {
            let latency = now - sent;
            self.counts.latencies += latency.as_micros() as u64;
            self.last_latency = Some(latency);
        }
        self.begin_read(now)
    }

    fn begin_read(&mut self, now: Instant) -> Option<usize> {
        if now < self.next_read {
            return None;
        }

        // A write that comes a little early must still get its read.
        self.next_read = (self.next_read + READ_INTERVAL).max(now + READ_INTERVAL / 2);
        self.reads_begun += 1;
        Some(self.reads_begun)
    }

    pub(super) fn add_failure(&mut self, outcome: Outcome, sent: Instant, failure: Failure) {
        self.wake();
        if self.was_paused_since(sent) {
            return;
        }

        if outcome == Outcome::Unknown {
            self.counts.unknown += 1;
        } else {
            self.counts.refused += 1;
        }

        // The answer may have come in time, while this process did not run.
        if self.was_suspended_since(sent) {
            return;
        }
        self.counts.timed_out += u64::from(failure.has_timed_out);
        self.has_failed |= !self.is_outdated(sent);

        let known = self.counts.failure.as_ref();
        if known.is_none_or(|known| failure.detail >= known.detail) {
            self.counts.failure = Some(failure);
        }
    }

    pub(super) fn add_skipped(&mut self, count: u64, are_clients_busy: bool) {
        self.counts.skipped += count;
        if are_clients_busy {
            self.counts.skipped_while_busy += count;
        }
    }

    pub(super) fn add_read(&mut self, is_stale: bool) {
        self.counts.reads += 1;
        self.counts.stale_reads += u64::from(is_stale);
    }

    /// The wait for the last answers is no outage, because no write was sent after `stopped`.
    pub(super) fn end(&mut self, stopped: Instant) {
        self.wake();

        if stopped > self.last_acknowledgement {
            self.measure_gap(stopped, false);
        }
    }

    pub(super) fn take(&mut self) -> Counts {
        self.wake();
        std::mem::take(&mut self.counts)
    }

    pub(super) fn longest_outage(&self) -> Option<Outage> {
        self.longest_outage
    }

    fn measure_gap(&mut self, now: Instant, has_ended: bool) {
        let gap = now - self.last_acknowledgement;
        let length = gap.saturating_sub(self.suspended);

        // A store that is always slow leaves gaps if the clients are few, although it takes every write.
        let is_late = self
            .last_latency
            .is_some_and(|latency| length > self.usual_gap + latency);

        let is_outage = self.has_failed || is_late;
        let is_longest = self.longest_outage.is_none_or(|it| length > it.length);
        if is_outage && is_longest {
            self.longest_outage = Some(Outage {
                began: SystemTime::now() - self.last_acknowledgement.elapsed(),
                length,
                usual_gap: self.usual_gap,
                has_ended,
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether a timeout counts as an outage, if its write was sent so long after the start.
    fn is_outage(sent_after: Duration) -> bool {
        let mut tally = Tally::new(Rate::DEFAULT);
        let start = Instant::now() + Duration::from_secs(3600);
        let timeout = Failure {
            text: "no answer came in time".to_owned(),
            detail: Detail::Reason,
            has_timed_out: true,
        };

        tally.add_acknowledged(start + Duration::from_secs(2));
        tally.add_failure(Outcome::Unknown, start + sent_after, timeout);
        tally.has_failed
    }

    #[test]
    fn timeout_is_no_outage_if_a_later_write_has_succeeded() {
        assert!(!is_outage(Duration::from_secs(1)));
        assert!(is_outage(Duration::from_secs(3)));
    }
}
