//! Finds out quickly which of many intervals overlap a period, such as the faults during an operation.
//!
//! The intervals are sorted by their starts, and each has the latest end up to it. Both lists ascend, so two binary
//! searches find the first interval that reaches into the period, and the last one that begins before its end.

use std::ops::Range;

use crate::model::plan::Micros;

pub(super) struct Intervals {
    starts: Vec<Micros>,
    latest_ends: Vec<Micros>,
}

impl Intervals {
    pub(super) fn new(mut intervals: Vec<Range<Micros>>) -> Intervals {
        intervals.sort_unstable_by_key(|interval| interval.start);

        let mut latest_end = 0;
        let latest_ends = intervals.iter().map(|interval| {
            latest_end = latest_end.max(interval.end);
            latest_end
        });

        Intervals {
            latest_ends: latest_ends.collect(),
            starts: intervals.iter().map(|interval| interval.start).collect(),
        }
    }

    /// Returns the time from the first start to the last end of the intervals that overlap `period`.
    pub(super) fn hull_around(&self, period: &Range<Micros>) -> Option<Range<Micros>> {
        let first = self.latest_ends.partition_point(|end| *end <= period.start);
        let begun = self.starts.partition_point(|start| *start < period.end);

        (first < begun).then(|| self.starts[first]..self.latest_ends[begun - 1])
    }

    /// Whether an interval contains one of the moments from `first` to `last`.
    pub(super) fn touches(&self, first: Micros, last: Micros) -> bool {
        self.hull_around(&(first..last + 1)).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::rng::Rng;

    #[test]
    fn hull_is_that_of_all_overlapping_intervals() {
        let mut rng = Rng::new(1);
        let mut draw = || {
            let start = rng.below(40);
            start..start + rng.below(12)
        };

        for count in (0..8).cycle().take(2000) {
            let all = Vec::from_iter((0..count).map(|_| draw()));
            let period = draw();

            let overlapping = all
                .iter()
                .filter(|interval| interval.start < period.end && interval.end > period.start);
            let hull = overlapping
                .cloned()
                .reduce(|hull, next| hull.start.min(next.start)..hull.end.max(next.end));

            let found = Intervals::new(all.clone()).hull_around(&period);
            assert_eq!(found, hull, "{period:?} in {all:?}");
        }
    }
}
