//! Converts the time of a run to the time of its nodes. The two differ while a scenario stops or slows the cluster:
//!
//! ```text
//! time of the run    0 ──── 100 ─ 130 ──────── 900 ms
//! time of the nodes  0 ──── 100 ─ 2100 ─────── 2100 ms
//!                    running  a step   stopped
//! ```
//!
//! The record of a run keeps the time of the run, which orders its events. Whether two leaders or an outage lasted too
//! long is a question of the time of the nodes.

use std::borrow::Cow;

use crate::model::plan::Micros;
use crate::trials::harness::recorded_run::RecordedRun;

#[derive(Debug, Clone, Default)]
pub(crate) struct NodeClock {
    /// In the order of time. Between two readings, the time of the nodes passes evenly. Before the first and after the
    /// last one, it runs.
    readings: Vec<Reading>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Reading {
    run: Micros,
    nodes: Micros,
}

impl NodeClock {
    /// Notes what both clocks show now.
    pub(crate) fn read(&mut self, run: Micros, nodes: Micros) {
        self.readings.push(Reading { run, nodes });
    }

    fn node_time(&self, run_time: Micros) -> Micros {
        self.convert(run_time, |reading| (reading.run, reading.nodes))
    }

    /// Returns the first moment of the run at which the nodes had this time.
    pub(crate) fn run_time(&self, node_time: Micros) -> Micros {
        self.convert(node_time, |reading| (reading.nodes, reading.run))
    }

    /// `clocks` returns a reading on the clock of `time`, and on the other clock.
    fn convert(&self, time: Micros, clocks: fn(&Reading) -> (Micros, Micros)) -> Micros {
        let next = self
            .readings
            .partition_point(|reading| clocks(reading).0 < time);
        let (from, converted_from) = self.readings[..next].last().map_or((0, 0), clocks);
        let Some((until, converted_until)) = self.readings.get(next).map(clocks) else {
            return converted_from + (time - from);
        };

        let share = (time - from) as f64 / (until - from).max(1) as f64;
        let span = converted_until.saturating_sub(converted_from);
        converted_from + (share * span as f64).round() as Micros
    }

    /// Returns `run` with the times of its operations, faults and events in the time of the nodes.
    pub(crate) fn in_node_time<'a>(&self, run: &'a RecordedRun) -> Cow<'a, RecordedRun> {
        if self.readings.is_empty() {
            return Cow::Borrowed(run);
        }

        let mut run = run.clone();
        let mut times = vec![&mut run.schedule_end];
        for operation in &mut run.operations {
            times.push(&mut operation.due_at);
            times.push(&mut operation.invoked_at);
            times.push(&mut operation.returned_at);
        }
        for fault in &mut run.faults {
            times.push(&mut fault.from);
            times.extend(&mut fault.until);
        }
        times.extend(run.events.iter_mut().map(|event| &mut event.at));

        for time in times {
            *time = self.node_time(*time);
        }
        Cow::Owned(run)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_of_the_nodes_jumps_in_a_step_and_stands_while_it_is_stopped() {
        let mut clock = NodeClock::default();
        clock.read(100, 100);
        clock.read(130, 2100);
        clock.read(900, 2100);

        let of_nodes = [50, 115, 130, 500, 950].map(|time| clock.node_time(time));
        assert_eq!(of_nodes, [50, 1100, 2100, 2100, 2150]);

        let of_run = [50, 1100, 2100, 2150].map(|time| clock.run_time(time));
        assert_eq!(of_run, [50, 115, 130, 950]);
    }
}
