//! Gives the records their causal order, and their virtual time.
//!
//! Records reach the recording late and from many tasks, so the order of the lines says little. But the task that
//! causes something takes a [`Timestamp`] at that moment, before any effect can follow, and no two timestamps are
//! equal. A reader that sorts by them therefore sees each cause before its effect:
//!
//! ```text
//! request          message         fact             message         fact      response
//! `invoked`  <  `sent`, `arrives`  <  `at`  <  `sent`, `arrives`  <  `at`  <  `ended`
//! PUT x            replicate       stores x         acknowledge     commits   OK
//! ```
//!
//! While time is stopped, only one node works at a time. So the same commands give the same order.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::base::types::Time;
use crate::model::recording::Recorder;
use crate::model::recording::node_view::micros;

/// Stands for the virtual time while time runs.
const RUNNING: u64 = u64::MAX;

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Timestamp {
    /// In microseconds since the start of the recording.
    pub(crate) at: u64,
    /// The virtual time, unless time runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) now_us: Option<u64>,
}

impl Timestamp {
    pub(super) fn time(self) -> Time {
        Time::after(Duration::from_micros(self.at))
    }
}

pub(super) struct Clocks {
    last: AtomicU64,
    virtual_us: AtomicU64,
}

impl Default for Clocks {
    fn default() -> Clocks {
        Clocks {
            last: AtomicU64::new(0),
            virtual_us: AtomicU64::new(RUNNING),
        }
    }
}

impl Recorder {
    /// Returns the present, later than each timestamp before it.
    pub(crate) fn timestamp(&self) -> Timestamp {
        let now = micros(self.now());
        let last = &self.0.clocks.last;
        last.fetch_max(now, Ordering::SeqCst);

        Timestamp {
            at: last.fetch_add(1, Ordering::SeqCst),
            now_us: self.virtual_time(),
        }
    }

    /// For the beginning of a request, whose causes lie outside the cluster. It touches nothing that other tasks share.
    pub(crate) fn timestamp_of(&self, instant: Instant, now_us: Option<u64>) -> Timestamp {
        let at = micros(self.time(instant));
        Timestamp { at, now_us }
    }

    /// In microseconds; `None` while time runs.
    pub(crate) fn virtual_time(&self) -> Option<u64> {
        let now_us = self.0.clocks.virtual_us.load(Ordering::SeqCst);
        (now_us != RUNNING).then_some(now_us)
    }

    pub(crate) fn set_virtual_time(&self, now: Option<Time>) {
        let now_us = now.map_or(RUNNING, micros);
        self.0.clocks.virtual_us.store(now_us, Ordering::SeqCst);
    }
}
