//! The protocol's time.

use std::fmt;
use std::ops::{Add, Sub};
use std::time::Duration;

/// A time on a node's clock, in nanoseconds since a start that all nodes of a run share. The protocol never reads a
/// clock; its caller passes the time in.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Hash)]
pub struct Time(u64);

impl Time {
    pub const ZERO: Time = Time(0);

    pub fn after(since: Duration) -> Time {
        Time(nanos(since))
    }

    pub(crate) fn after_nanos(since: u64) -> Time {
        Time(since)
    }

    pub fn elapsed(self) -> Duration {
        Duration::from_nanos(self.0)
    }

    pub(crate) fn elapsed_nanos(self) -> u64 {
        self.0
    }
}

/// Returns the earlier of two times; `None` counts as never.
#[inline]
pub(crate) fn sooner(a: Option<Time>, b: Option<Time>) -> Option<Time> {
    match (a, b) {
        (Some(a), Some(b)) => Some(a.min(b)),
        (time, None) | (None, time) => time,
    }
}

#[inline]
fn nanos(span: Duration) -> u64 {
    span.as_nanos().try_into().unwrap_or(u64::MAX)
}

impl Add<Duration> for Time {
    type Output = Time;

    #[inline]
    fn add(self, later: Duration) -> Time {
        Time(self.0.saturating_add(nanos(later)))
    }
}

impl Sub<Time> for Time {
    type Output = Duration;

    /// Returns the time since `earlier`; zero if `earlier` is later.
    #[inline]
    fn sub(self, earlier: Time) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

impl fmt::Debug for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.elapsed())
    }
}
