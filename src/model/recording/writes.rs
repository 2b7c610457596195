//! Counts the writes of clients as a node's port answered them.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use http::StatusCode;
use serde::{Deserialize, Serialize};

use crate::model::wire::outcome::Outcome;

/// The answers since the last [`take`](WriteCounters::take). Atomic, so that requests wait for no lock.
#[derive(Debug, Default)]
pub(crate) struct WriteCounters {
    acknowledged: AtomicU64,
    refused: AtomicU64,
    unknown: AtomicU64,
    slowest_micros: AtomicU64,
}

/// How many writes a node answered in a short time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteCounts {
    pub acknowledged: u64,
    /// They did not happen.
    pub refused: u64,
    /// They may have happened, or may happen yet.
    pub unknown: u64,
    /// How long the slowest answer took, in microseconds.
    pub slowest: u64,
}

impl WriteCounters {
    pub(crate) fn add(&self, answer: StatusCode, time: Duration) {
        let counter = match Outcome::of_status(answer) {
            Outcome::Done => &self.acknowledged,
            Outcome::NotDone => &self.refused,
            Outcome::Unknown => &self.unknown,
        };
        counter.fetch_add(1, Ordering::Relaxed);
        let micros = time.as_micros().min(u64::MAX.into()) as u64;
        self.slowest_micros.fetch_max(micros, Ordering::Relaxed);
    }

    /// Returns the counts, and starts again from 0. Returns `None` if there was no write.
    pub(crate) fn take(&self) -> Option<WriteCounts> {
        let take = |counter: &AtomicU64| counter.swap(0, Ordering::Relaxed);
        let counts = WriteCounts {
            acknowledged: take(&self.acknowledged),
            refused: take(&self.refused),
            unknown: take(&self.unknown),
            slowest: take(&self.slowest_micros),
        };
        (counts.acknowledged + counts.refused + counts.unknown > 0).then_some(counts)
    }
}
