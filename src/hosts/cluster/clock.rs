//! The clocks of the nodes. They all show the time of their cluster, until a fault makes one run wrong.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::sync::Notify;
use tokio::time::Instant;

use crate::base::sync::Mutex;
use crate::base::text::clamp_to_printable;
use crate::base::types::Time;
use crate::hosts::cluster::time::ClusterTime;
use crate::model::faults::{UNBREAKABLE, clock};

/// A monotonic clock. Clones are the same clock.
#[derive(Debug, Clone)]
pub struct Clock(Arc<ClockState>);

#[derive(Debug)]
struct ClockState {
    time: ClusterTime,
    /// Whether no fault has ever changed this clock. Then `skewed` need not be read.
    is_accurate: AtomicBool,
    skewed: Mutex<clock::Clock>,
    changed: Notify,
}

impl Clock {
    pub fn start() -> Clock {
        Clock::on(ClusterTime::default())
    }

    pub(crate) fn on(time: ClusterTime) -> Clock {
        Clock(Arc::new(ClockState {
            time,
            is_accurate: AtomicBool::new(true),
            skewed: Mutex::new(clock::Clock::true_from(0)),
            changed: Notify::new(),
        }))
    }

    /// Returns another clock with the same start, without the faults of this one.
    pub(crate) fn accurate_copy(&self) -> Clock {
        Clock::on(self.0.time.clone())
    }

    pub fn now(&self) -> Time {
        let elapsed = self.0.time.now().elapsed();
        if self.is_accurate() {
            Time::after(elapsed)
        } else {
            self.0.skewed.lock().time(nanos(elapsed))
        }
    }

    /// Returns the instant at which this clock shows `time`, if the time of the cluster runs until then.
    pub(crate) fn instant(&self, time: Time) -> Instant {
        self.0.time.instant(self.cluster_time(time))
    }

    /// Returns when a task must wake up for `time`; `None` if only a step can bring that time.
    pub(crate) fn alarm(&self, time: Time) -> Option<Instant> {
        if self.stands_still() && self.now() < time {
            return None;
        }

        Some(self.instant(time))
    }

    /// Returns the time of the cluster at which this clock shows `time`.
    pub(crate) fn cluster_time(&self, time: Time) -> Time {
        if self.is_accurate() {
            time
        } else {
            Time::after_nanos(self.0.skewed.lock().when_shows(time))
        }
    }

    pub(crate) fn stands_still(&self) -> bool {
        self.0.time.stands_still()
    }

    /// Lets the clock run at `ppm` millionths of the normal speed from now on.
    pub(crate) fn set_rate(&self, ppm: u32) {
        let now = nanos(self.0.time.now().elapsed());
        self.change(|clock| clock.set_rate(now, ppm));
    }

    pub fn jump(&self, by: Duration) {
        self.change(|clock| clock.jump(nanos(by)));
    }

    fn change(&self, change: impl FnOnce(&mut clock::Clock)) {
        change(&mut self.0.skewed.lock());
        self.0.is_accurate.store(false, Ordering::Relaxed);
        self.wake();
    }

    /// Wakes the node's task, which computes its next deadline again.
    pub(crate) fn wake(&self) {
        self.0.changed.notify_one();
    }

    /// Waits until a fault changes the clock, or the time stops or runs again.
    pub async fn changed(&self) {
        if UNBREAKABLE {
            std::future::pending().await
        } else {
            self.0.changed.notified().await
        }
    }

    fn is_accurate(&self) -> bool {
        UNBREAKABLE || self.0.is_accurate.load(Ordering::Relaxed)
    }

    /// Returns the wall-clock time in Unix milliseconds, which some messages show.
    pub(crate) fn unix_millis() -> u64 {
        SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .map_or(0, |since| since.as_millis() as u64)
    }
}

fn nanos(time: Duration) -> u64 {
    time.as_nanos().min(u64::MAX.into()) as u64
}

pub(crate) fn timestamp() -> String {
    let now = clamp_to_printable(SystemTime::now());
    humantime::format_rfc3339_seconds(now).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::text::rfc3339;

    #[test]
    fn time_of_an_unset_wall_clock_can_be_formatted() {
        let day = Duration::from_secs(86_400);
        assert_eq!(rfc3339(UNIX_EPOCH + day), "1970-01-02T00:00:00.000Z");
        assert_eq!(rfc3339(UNIX_EPOCH - day), "1970-01-01T00:00:00.000Z");
        let late = UNIX_EPOCH + day * 366 * 9000;
        assert_eq!(rfc3339(late), "9999-12-31T23:59:59.000Z");
    }
}
