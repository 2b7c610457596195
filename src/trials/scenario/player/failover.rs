//! Adapts the times of a scenario to the speed of its nodes.
//!
//! A check cannot know the timeouts of a user's program. So a step with `measure = true` measures the failover, and a
//! step with `scaled = true` states its times for a failover of one second: `for = "2s"` then lasts two failovers.

use std::time::Duration;

use crate::model::faults::Fault;
use crate::model::plan::Micros;
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::scenario::player::Player;
use crate::trials::scenario::{Action, Step};

/// The failover for which scaled times are written.
const NOMINAL_FAILOVER: Micros = 1_000_000;
/// A shorter measurement says little, because the election may have begun before the fault.
const MIN_FAILOVER: Micros = 250_000;
/// Scaling raises no delay above this, because programs with slow timers still give a request only about a second.
const MAX_SCALED_DELAY: Duration = Duration::from_millis(200);

impl<D: ClusterDriver> Player<'_, D> {
    /// Returns the time from the loss of a leader to a new one: as measured, or else as the store declares it.
    pub(super) fn failover(&self) -> Micros {
        match (self.measured_failover, self.driver.store().timers()) {
            (Some(measured), _) => measured,
            (None, Some(timers)) => timers.failover_ms * 1000,
            (None, None) => self.setup.election_timeout.as_micros() as Micros,
        }
    }

    /// Takes the time since the last fault or operation as a failover. The shortest one counts.
    pub(super) fn measure_failover(&mut self) {
        let failover = MIN_FAILOVER.max(self.driver.now() - self.acted_at);
        if self
            .measured_failover
            .is_none_or(|shortest| failover < shortest)
        {
            self.measured_failover = Some(failover);
        }
    }

    /// Returns a time that a step has written, scaled if the step asks for that.
    pub(super) fn step_time(&self, written: Micros, step: &Step) -> Micros {
        if step.scaled {
            self.scale(written)
        } else {
            written
        }
    }

    /// Scales the duration of a step and the delays of its fault, if the step asks for that.
    pub(super) fn scale_step(&self, step: &mut Step) {
        if !step.scaled {
            return;
        }

        step.duration = step.duration.map(|time| self.scale(time));

        let Action::Fault(Fault::Links { fault, .. }) = &mut step.action else {
            return;
        };
        fault.grow = fault.grow.map(|time| self.scale_to_millis(time));

        for delay in [&mut fault.delay, &mut fault.jitter] {
            let limit = MAX_SCALED_DELAY.max(*delay);
            *delay = self.scale_to_millis(*delay);

            // A delay that grows has no limit.
            if fault.grow.is_none() {
                *delay = limit.min(*delay);
            }
        }
    }

    fn scale(&self, time: Micros) -> Micros {
        time.saturating_mul(self.failover()) / NOMINAL_FAILOVER
    }

    /// Rounds up to whole milliseconds.
    fn scale_to_millis(&self, time: Duration) -> Duration {
        let scaled = self.scale(time.as_micros() as Micros);
        Duration::from_millis(scaled.div_ceil(1000))
    }
}
