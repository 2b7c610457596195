//! How often a check polls, and whether the machine keeps up with it.
//!
//! The player and the proxy run in one process. If the player's sleeps end late, the proxy delivers messages late too,
//! and a failure of the nodes may be that of the machine.

use crate::model::plan::Micros;

pub(super) const POLL_INTERVAL: Micros = 15_000;
const MAX_POLL_INTERVAL: Micros = 250_000;
/// The proxy wakes several times for each message, so with more lag than this, heartbeats miss common timeouts.
const MAX_MEAN_LAG: Micros = 25_000;
const POLLS_PER_FAILOVER: Micros = 10;
/// The pause between two observations is at least so many times as long as one of them.
const PAUSE_PER_OBSERVATION: Micros = 3;

#[derive(Default)]
pub(super) struct Pace {
    /// How long the latest observation took.
    pub(super) observation: Micros,
    /// By how much the player's sleeps ended late, in all. A slow answer of a node does not add to it.
    lag: Micros,
    sleeps: u64,
}

impl Pace {
    /// Checks run side by side, so they poll more rarely if the nodes or the machine are slow.
    pub(super) fn interval(&self, failover: Micros) -> Micros {
        (failover / POLLS_PER_FAILOVER)
            .max(PAUSE_PER_OBSERVATION * self.observation)
            .clamp(POLL_INTERVAL, MAX_POLL_INTERVAL)
    }

    pub(super) fn add_sleep(&mut self, planned: Micros, took: Micros) {
        self.lag += took.saturating_sub(planned);
        self.sleeps += 1;
    }

    pub(super) fn is_overloaded(&self) -> bool {
        self.lag > self.sleeps * MAX_MEAN_LAG
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lasting_lag_is_overload_and_one_stall_is_not() {
        let mut pace = Pace::default();
        pace.add_sleep(15_000, 500_000);
        (0..100).for_each(|_| pace.add_sleep(15_000, 17_000));
        assert!(!pace.is_overloaded());
        (0..100).for_each(|_| pace.add_sleep(15_000, 100_000));
        assert!(pace.is_overloaded());
    }
}
