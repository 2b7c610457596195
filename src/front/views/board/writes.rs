//! How many writes the nodes acknowledged lately, and how long the slowest ones took.

use std::collections::{BTreeMap, VecDeque};

use crate::base::types::NodeId;
use crate::model::recording::WriteCounts;

/// The time that one bar of a sparkline covers, in microseconds. Short enough to show an election as a gap.
const INTERVAL: u64 = 250_000;

/// How many intervals the numbers beside the sparklines cover: a second.
const RECENT: usize = 4;

const MAX_INTERVALS: usize = 500;

#[derive(Debug, Default)]
pub(super) struct Writes {
    /// The last one has not ended yet.
    intervals: VecDeque<Interval>,
    /// The number of the last interval.
    last: u64,
}

#[derive(Debug, Default)]
pub(super) struct Interval {
    acknowledged: u64,
    pub(super) failed: u64,
    /// The time of each node's slowest answer, in microseconds.
    slowest: BTreeMap<NodeId, u64>,
}

impl Interval {
    /// Returns the rate of acknowledged writes per second.
    fn rate(&self) -> u64 {
        self.acknowledged * 1_000_000 / INTERVAL
    }

    /// Returns the time of the slowest answer of all nodes, in microseconds.
    pub(super) fn latency(&self) -> u64 {
        self.slowest.values().copied().max().unwrap_or(0)
    }
}

/// Returns the height of a bar for each interval. Ten writes a second give intervals of two and three, so a difference of
/// one write counts as none.
pub(super) fn steady_counts(intervals: &[&Interval]) -> Vec<u64> {
    let mut heights = Vec::new();
    let mut rest = intervals;

    // From the end, because the first interval of a load is only partly filled.
    while let Some(last) = rest.last() {
        let level = last.acknowledged;
        let is_alike = |one: &&&Interval| {
            one.acknowledged.abs_diff(level) <= 1 && (one.acknowledged == 0) == (level == 0)
        };
        let length = rest.iter().rev().take_while(is_alike).count();

        let (earlier, alike) = rest.split_at(rest.len() - length);
        let highest = alike.iter().map(|one| one.acknowledged).max();
        heights.extend(std::iter::repeat_n(highest.unwrap_or(0), length));
        rest = earlier;
    }

    heights.reverse();
    heights
}

pub(super) fn latencies(intervals: &[&Interval]) -> Vec<u64> {
    intervals.iter().map(|one| one.latency()).collect()
}

impl Writes {
    /// Begins the interval of time `t`, in microseconds.
    pub(super) fn advance(&mut self, t: u64) {
        let present = t / INTERVAL;
        let begun = present.saturating_sub(self.last).min(MAX_INTERVALS as u64);
        for _ in 0..begun {
            self.intervals.push_back(Interval::default());
        }
        self.last = self.last.max(present);
        let excess = self.intervals.len().saturating_sub(MAX_INTERVALS);
        self.intervals.drain(..excess);
    }

    pub(super) fn add(&mut self, t: u64, node: &NodeId, counts: WriteCounts) {
        self.advance(t);
        // The display may be ahead of the last record.
        let age = (self.last - t / INTERVAL) as usize;
        let at = self.intervals.len().checked_sub(1 + age);
        let Some(interval) = at.and_then(|at| self.intervals.get_mut(at)) else {
            return;
        };
        interval.acknowledged += counts.acknowledged;
        interval.failed += counts.refused + counts.unknown;
        let slowest = interval.slowest.entry(node.clone()).or_default();
        *slowest = counts.slowest.max(*slowest);
    }

    /// Returns the last `count` intervals that have ended, the latest one first.
    pub(super) fn latest(&self, count: usize) -> impl Iterator<Item = &Interval> {
        self.intervals.iter().rev().skip(1).take(count)
    }

    /// Returns the rate of acknowledged writes in the last second.
    pub(super) fn rate(&self) -> u64 {
        let recent = self.latest(RECENT);
        recent.map(Interval::rate).sum::<u64>() / RECENT as u64
    }

    /// Returns how long a node's slowest answer in the last second took, in microseconds.
    pub(super) fn latency(&self, node: &NodeId) -> Option<u64> {
        let recent = self.latest(RECENT);
        recent
            .filter_map(|one| one.slowest.get(node))
            .copied()
            .max()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steady_rate_has_bars_of_one_height_and_keeps_its_gap() {
        let intervals = [2, 3, 2, 0, 3, 2, 3, 9].map(|acknowledged| Interval {
            acknowledged,
            ..Interval::default()
        });

        assert_eq!(
            steady_counts(&intervals.each_ref()),
            [3, 3, 3, 0, 3, 3, 3, 9]
        );
    }

    #[test]
    fn interval_without_writes_is_a_gap() {
        let mut writes = Writes::default();
        let counts = WriteCounts {
            acknowledged: 50,
            slowest: 700,
            ..WriteCounts::default()
        };
        let start = 3_600_000_000;
        let node = NodeId::nth(1);
        for interval in [0, 1, 3] {
            writes.add(start + interval * INTERVAL, &node, counts);
        }
        writes.advance(start + 4 * INTERVAL);
        let rates: Vec<u64> = writes.latest(5).map(Interval::rate).collect();
        assert_eq!(rates, [200, 0, 200, 200, 0]);
        assert_eq!(writes.rate(), 150);
        assert_eq!(writes.latency(&node), Some(700));
        // Time passes although no record arrives.
        writes.advance(start + 9 * INTERVAL);
        assert_eq!((writes.rate(), writes.latency(&node)), (0, None));
        // This record is late, and belongs to an earlier interval.
        writes.add(start + 8 * INTERVAL, &node, counts);
        assert_eq!(writes.latest(1).map(Interval::rate).next(), Some(200));
    }
}
