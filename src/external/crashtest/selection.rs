//! Chooses the points of a crash test from two runs without faults, and the order in which we try them.
//!
//! A fault comes while the answer to a request is held. It can do harm only near a commit:
//!
//! ```text
//! SELECT …    overlap           the last request before the transaction
//! BEGIN
//! INSERT …    crash, overlap    just before the commit
//! COMMIT      crash, overlap    durable, but the command does not learn that
//! ```
//!
//! The first request of each shape also gets an overlap, because it may be a check that comes before a lock. A
//! statement that commits in several steps also gets a cancel.
//!
//! A client sends a pipeline in one piece, and no crash can split it. So only the last request of a pipeline is a
//! point.
//!
//! A *position* counts the requests of the first run from 0. The second run only shows which requests come reliably.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ops::Range;

use super::boundaries::{Boundaries, boundaries};
use super::occurrence::{Occurrence, Occurrences};
use super::point::{CommandFault, Point, Scope, Shard};
use super::trace::{Step, Trace};
use crate::base::text::format_count;
use crate::external::points::run::RunError;

/// These requests only open a connection or a transaction, so their answers tell the command nothing about the data.
const OPENING_METHODS: [&str; 6] = ["CONNECT", "BEGIN", "MULTI", "HELLO", "CLIENT", "AUTH"];

/// For each point, how a later run finds its request.
type Targets = BTreeMap<Point, Occurrence>;

pub(crate) struct PointList {
    /// The points of this shard, in the order in which we try them.
    pub(crate) points: Vec<Point>,
    /// The number of points in all shards.
    pub(crate) of_all_shards: usize,
    pub(super) targets: Targets,
    /// How many requests or pipelines have made a durable change.
    pub(crate) commits: usize,
    /// How many of those came in only one of two runs, and are no points.
    pub(super) unsteady: usize,
}

impl PointList {
    pub(super) fn new(scope: Scope, first: &Trace, second: &Trace) -> Result<PointList, RunError> {
        let requests = Requests {
            steps: &first.steps,
            boundaries: boundaries(&first.steps),
            second_run: &second.occurrences,
        };

        let commits = requests.commits();
        let mut steady_commits = commits.clone();
        steady_commits.retain(|&commit| requests.target(commit).is_some());

        let targets = match scope.point {
            Some(point) => Targets::from([(point, requests.target_of_named(point)?)]),
            None => requests.targets(scope, &steady_commits),
        };
        let of_shard = points_of_shard(&targets, scope.shard.unwrap_or(Shard::WHOLE));

        Ok(PointList {
            points: order_for_budget(&of_shard, &targets),
            of_all_shards: targets.len(),
            targets,
            commits: commits.len(),
            unsteady: commits.len() - steady_commits.len(),
        })
    }
}

struct Requests<'a> {
    steps: &'a [Step],
    /// One for each step.
    boundaries: Vec<Boundaries>,
    second_run: &'a Occurrences,
}

impl Requests<'_> {
    fn positions(&self) -> Range<usize> {
        0..self.steps.len()
    }

    /// Returns the last position of each pipeline that has made a durable change.
    fn commits(&self) -> BTreeSet<usize> {
        self.positions()
            .filter(|&position| self.steps[position].commits_work())
            .map(|position| self.boundaries[position].pipeline_end)
            .collect()
    }

    fn targets(&self, scope: Scope, commits: &BTreeSet<usize>) -> Targets {
        let mut targets = Targets::new();

        for &fault in scope.faults {
            let mut positions = match fault {
                CommandFault::Crash => self.crash_positions(commits),
                CommandFault::Overlap => self.overlap_positions(commits),
                CommandFault::Cancel => self.cancel_positions(),
            };
            if scope.tries_all && fault != CommandFault::Cancel {
                positions.extend(self.positions().filter(|&at| self.can_be_point(at)));
            }

            for position in positions {
                if let Some(target) = self.target(position) {
                    let request = position + 1;
                    targets.insert(Point { request, fault }, target);
                }
            }
        }
        targets
    }

    fn crash_positions(&self, commits: &BTreeSet<usize>) -> Vec<usize> {
        let mut positions = Vec::new();
        for &commit in commits {
            positions.push(commit);

            // Outside of a transaction, a crash before this commit leaves the same data as one after the previous
            // commit.
            let boundaries = self.boundaries[commit];
            if boundaries.transaction_start < boundaries.pipeline_start {
                positions.extend(self.last_before(boundaries.pipeline_start));
            }
        }
        positions
    }

    fn overlap_positions(&self, commits: &BTreeSet<usize>) -> Vec<usize> {
        let mut positions = Vec::new();
        for &commit in commits {
            let boundaries = self.boundaries[commit];
            positions.push(commit);
            positions.extend(self.last_before(boundaries.pipeline_start));
            positions.extend(self.last_before(boundaries.transaction_start));
        }

        // After the last commit, a check can no longer lead to a write.
        let last_commit = commits.last().copied().unwrap_or(0);
        positions.extend((0..last_commit).filter_map(|position| self.first_check(position)));
        positions
    }

    fn cancel_positions(&self) -> Vec<usize> {
        self.positions()
            .filter(|&position| self.steps[position].can_be_cancelled())
            .collect()
    }

    /// Returns the last possible point before `end`, on any connection and at any subject.
    fn last_before(&self, end: usize) -> Option<usize> {
        (0..end).rfind(|&position| self.can_be_point(position))
    }

    /// If this request is the first of its shape and may be a check, returns the position at which we hold its answer.
    fn first_check(&self, position: usize) -> Option<usize> {
        let step = &self.steps[position];
        let is_first = step.identity?.exact.number == 1;
        if !is_first || OPENING_METHODS.contains(&step.logged.request.method.as_str()) {
            return None;
        }

        // A request that only one run has would leave its point unknown.
        let end = self.boundaries[position].pipeline_end;
        let is_in_both_runs = self.second_run.count(self.target(end)?.shape).is_some();
        (is_in_both_runs && self.can_be_point(end)).then_some(end)
    }

    fn can_be_point(&self, position: usize) -> bool {
        self.boundaries[position].pipeline_end == position
            && !self.steps[position].is_idle
            && self.target(position).is_some()
    }

    /// Returns how to find a request again; `None` if it has no answer, or if the second run left its loop earlier.
    fn target(&self, position: usize) -> Option<Occurrence> {
        let identity = self.steps[position].identity?;

        for occurrence in [identity.exact, identity.by_method] {
            if let Some(count) = self.second_run.count(occurrence.shape) {
                return (occurrence.number <= count).then_some(occurrence);
            }
        }

        // A request that the second run lacks altogether stays a point. If no later run has it, the result is unknown.
        Some(identity.exact)
    }

    /// Returns the target of `--point`. The user has asked for that request, so it need not come reliably.
    fn target_of_named(&self, point: Point) -> Result<Occurrence, RunError> {
        let no_point = || {
            let sent = format_count(self.steps.len(), "request", "requests");
            RunError::invalid(
                format!("the command sent {sent}, and {point} is no point among them"),
                "take a point from the report of a run without --point",
            )
        };

        let position = point.request.checked_sub(1).ok_or_else(no_point)?;
        let step = self.steps.get(position).ok_or_else(no_point)?;
        if point.fault == CommandFault::Cancel && !step.can_be_cancelled() {
            return Err(no_point());
        }

        let identity = step.identity.ok_or_else(no_point)?;
        Ok(self.target(position).unwrap_or(identity.exact))
    }
}

/// Deals the points to the shards in turn, and returns those of one shard in ascending order.
fn points_of_shard(targets: &Targets, shard: Shard) -> BTreeSet<Point> {
    // Crashes and overlaps alternate, so in their own order a shard could get only one of the two.
    let mut points = Vec::from_iter(targets.keys().copied());
    points.sort_by_key(|point| point.fault);

    let own = points.into_iter().skip(shard.number - 1).step_by(shard.of);
    own.collect()
}

/// Orders the points so that those which fit into the budget cover as much as possible.
///
/// The repetitions of a loop come last. Apart from that, we take the last point, then the one in the middle, then those
/// at the quarters, and so on. That order results from reversing the bits of each point's distance from the end: 0, 4,
/// 2, 6, 1, 5, 3, 7.
fn order_for_budget(points: &BTreeSet<Point>, targets: &Targets) -> Vec<Point> {
    let mut seen = HashSet::new();
    let mut by_rank = BTreeMap::new();

    for (index, &point) in points.iter().enumerate() {
        let is_repetition = !seen.insert((targets[&point].shape, point.fault));
        let distance_from_end = points.len() - 1 - index;
        by_rank.insert((is_repetition, distance_from_end.reverse_bits()), point);
    }
    by_rank.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::super::trace::tests::trace;
    use super::CommandFault::{Crash, Overlap};
    use super::*;

    /// Takes the methods of two runs, and returns the requests of the points in the order in which they are tried.
    fn requests(fault: CommandFault, runs: [&str; 2]) -> Vec<usize> {
        let [first, second] = runs.map(|run| trace(&Vec::from_iter(run.split(' '))));
        let scope = Scope {
            faults: &[fault],
            tries_all: false,
            point: None,
            shard: None,
        };

        let list = PointList::new(scope, &first, &second).unwrap();
        list.points.iter().map(|point| point.request).collect()
    }

    #[test]
    fn points_are_near_commits() {
        for (fault, run, expected) in [
            (Crash, "GET SET GET", &[2][..]),
            (Crash, "GET MULTI EXEC", &[3, 2]),
            (Overlap, "GET SET GET", &[2, 1]),
            (Overlap, "HELLO EXISTS GET GET SET", &[5, 3, 2, 4]),
            (Overlap, "GET GET", &[]),
        ] {
            assert_eq!(requests(fault, [run, run]), expected, "{fault:?} {run}");
        }
    }

    #[test]
    fn repetition_is_no_point_if_the_second_run_lacks_it() {
        assert_eq!(requests(Crash, ["SET SET SET", "SET SET"]), [1, 2]);
        assert_eq!(requests(Crash, ["SET", "GET"]), [1]);
    }

    #[test]
    fn repetitions_come_after_the_first_request_and_spread_over_the_run() {
        let run = "SET SET SET SET SET SET SET SET";
        assert_eq!(requests(Crash, [run, run]), [1, 8, 4, 6, 2, 7, 3, 5]);
    }
}
