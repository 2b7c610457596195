//! A node's clock, which may run fast or slow and jump ahead. It never goes back, because nodes rely on a monotonic
//! clock.

use crate::base::types::Time;

/// Nanoseconds since a common start.
type Nanos = u64;

/// The rate of a correct clock, in millionths.
const TRUE: u64 = 1_000_000;

/// Translates true time into the time that a node sees.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Clock {
    /// The node's time at `at`.
    shown: Nanos,
    /// True time of the last change of `rate`.
    at: Nanos,
    /// The speed since `at`, in millionths.
    rate: u64,
}

impl Clock {
    /// Returns a clock that shows true time.
    pub(crate) fn true_from(at: Nanos) -> Clock {
        Clock {
            shown: at,
            at,
            rate: TRUE,
        }
    }

    /// Returns the node's time at the true time `at`.
    pub(crate) fn shows(&self, at: Nanos) -> Nanos {
        let passed = at.saturating_sub(self.at);
        match self.rate {
            TRUE => self.shown + passed,
            rate => self.shown + (u128::from(passed) * u128::from(rate) / u128::from(TRUE)) as u64,
        }
    }

    /// Returns the node's time at the true time `at`, as [`Time`].
    pub(crate) fn time(&self, at: Nanos) -> Time {
        Time::after_nanos(self.shows(at))
    }

    /// Returns the first true time at which the clock shows `time` or more.
    pub(crate) fn when_shows(&self, time: Time) -> Nanos {
        let ahead = time.elapsed_nanos().saturating_sub(self.shown);
        match self.rate {
            TRUE => self.at + ahead,
            rate => {
                let true_span = u128::from(ahead) * u128::from(TRUE);
                self.at + true_span.div_ceil(u128::from(rate)) as u64
            }
        }
    }

    /// Changes the speed from `now` on; `rate` is in millionths.
    pub(crate) fn set_rate(&mut self, now: Nanos, rate: u32) {
        *self = Clock {
            shown: self.shows(now),
            at: now,
            rate: u64::from(rate.max(1)),
        };
    }

    pub(crate) fn jump(&mut self, by: Nanos) {
        self.shown += by;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skewed_clock_shows_a_time_when_predicted() {
        let mut clock = Clock::true_from(5);
        for (rate, now) in [(1_200_000, 1_000), (900_000, 7_777), (1_000_000, 9_999)] {
            clock.set_rate(now, rate);
            for ahead in [1, 10, 1_000_001] {
                let wanted = clock.shows(now) + ahead;
                let time = Time::after_nanos(wanted);
                let when = clock.when_shows(time);
                assert!(clock.shows(when) >= wanted && clock.shows(when - 1) < wanted);
            }
        }
        let before = clock.shows(20_000);
        clock.jump(500);
        assert_eq!(clock.shows(20_000), before + 500);
    }
}
