//! The clocks of the nodes. They all count from the same start and are accurate until a fault makes one run wrong.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::sync::Notify;
use tokio::time::Instant;

use crate::base::sync::Mutex;
use crate::base::types::Time;
use crate::model::faults::{UNBREAKABLE, clock};

/// A monotonic clock. Clones are the same clock.
#[derive(Debug, Clone)]
pub struct Clock(Arc<ClockState>);

#[derive(Debug)]
struct ClockState {
    start: Instant,
    /// Whether no fault has ever changed this clock. Then `skewed` need not be read.
    is_accurate: AtomicBool,
    skewed: Mutex<clock::Clock>,
    changed: Notify,
}

impl Clock {
    pub fn start() -> Clock {
        Clock::since(Instant::now())
    }

    fn since(start: Instant) -> Clock {
        Clock(Arc::new(ClockState {
            start,
            is_accurate: AtomicBool::new(true),
            skewed: Mutex::new(clock::Clock::true_from(0)),
            changed: Notify::new(),
        }))
    }

    /// Returns another clock with the same start, without the faults of this one.
    pub fn accurate_copy(&self) -> Clock {
        Clock::since(self.0.start)
    }

    pub fn now(&self) -> Time {
        let elapsed = self.0.start.elapsed();
        if self.is_accurate() {
            Time::after(elapsed)
        } else {
            self.0.skewed.lock().time(nanos(elapsed))
        }
    }

    /// Returns the instant at which this clock shows `time`.
    pub fn instant(&self, time: Time) -> Instant {
        // Tokio's timer cannot represent times that are too far away.
        let never = Duration::from_secs(365 * 24 * 3600);
        let ahead = if self.is_accurate() {
            time.elapsed()
        } else {
            Duration::from_nanos(self.0.skewed.lock().when_shows(time))
        };
        self.0.start + ahead.min(never)
    }

    /// Lets the clock run at `ppm` millionths of the normal speed from now on.
    pub fn set_rate(&self, ppm: u32) {
        let now = nanos(self.0.start.elapsed());
        self.change(|clock| clock.set_rate(now, ppm));
    }

    pub fn jump(&self, by: Duration) {
        self.change(|clock| clock.jump(nanos(by)));
    }

    fn change(&self, change: impl FnOnce(&mut clock::Clock)) {
        change(&mut self.0.skewed.lock());
        self.0.is_accurate.store(false, Ordering::Relaxed);
        // Wakes the node's task, which computes its next deadline again.
        self.0.changed.notify_one();
    }

    /// Waits until a fault changes the clock.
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
    pub fn unix_millis() -> u64 {
        SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .map_or(0, |since| since.as_millis() as u64)
    }
}

/// Formats `moment` as RFC 3339 in UTC, with milliseconds.
pub fn rfc3339(moment: SystemTime) -> String {
    humantime::format_rfc3339_millis(clamp_to_printable(moment)).to_string()
}

/// Returns the moment between 1970 and 9999 that is nearest to `moment`. `humantime` panics outside of these years, and
/// the wall clock of a machine without a battery may show any time.
pub(super) fn clamp_to_printable(moment: SystemTime) -> SystemTime {
    const LAST: Duration = Duration::from_secs(253_402_300_799);
    moment.clamp(UNIX_EPOCH, UNIX_EPOCH + LAST)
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

    #[test]
    fn time_of_an_unset_wall_clock_can_be_formatted() {
        let day = Duration::from_secs(86_400);
        assert_eq!(rfc3339(UNIX_EPOCH + day), "1970-01-02T00:00:00.000Z");
        assert_eq!(rfc3339(UNIX_EPOCH - day), "1970-01-01T00:00:00.000Z");
        let late = UNIX_EPOCH + day * 366 * 9000;
        assert_eq!(rfc3339(late), "9999-12-31T23:59:59.000Z");
    }
}
