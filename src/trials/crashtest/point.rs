//! A point is a request of the run without faults, and the fault that comes while its answer is held.
//!
//! ```text
//! SELECT …    overlap           the last request before the transaction
//! BEGIN
//! INSERT …    crash, overlap    just before the commit
//! COMMIT      crash, overlap    durable, but the command does not learn that
//! ```
//!
//! A client sends a pipeline in one piece, and no crash can split it. So only the last request of a pipeline is a point.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;
use std::str::FromStr;

use clap::ValueEnum;
use serde::Serialize;

use super::Setup;
use super::trace::{Occurrence, Step, Trace};
use crate::base::text::{format_count, name_of};
use crate::trials::points::run::RunError;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum CommandFault {
    /// Kill the command, and run it again
    #[value(alias = "kill")]
    Crash,
    /// Hold the command while a second copy runs
    Overlap,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Point {
    /// Counts from 1.
    pub(crate) request: usize,
    pub(crate) fault: CommandFault,
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.request, name_of(self.fault))
    }
}

impl FromStr for Point {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Point, Self::Err> {
        let parse = |(request, fault): (&str, &str)| {
            Some(Point {
                request: request.parse().ok()?,
                fault: CommandFault::from_str(fault, true).ok()?,
            })
        };
        text.split_once(':')
            .and_then(parse)
            .ok_or("write it as REQUEST:FAULT, such as 4:crash or 4:overlap")
    }
}

/// The points of a crash test.
pub(crate) struct PointList {
    /// The first request of each shape comes first, so that a loop does not use up the budget.
    pub(crate) points: Vec<Point>,
    pub(super) targets: BTreeMap<Point, Occurrence>,
    /// How many requests or pipelines have made a durable change.
    pub(crate) commits: usize,
    /// How many of those came in only one of two runs, and are no points.
    pub(super) unsteady: usize,
}

struct Requests<'a> {
    steps: &'a [Step],
    /// The number of requests of each shape in a second run.
    other_counts: &'a HashMap<u64, usize>,
    /// For each request, the positions of the first and the last one of its pipeline.
    pipelines: Vec<(usize, usize)>,
    /// For each request, the position at which its transaction begins.
    transactions: Vec<usize>,
}

impl<'a> Requests<'a> {
    fn new(trace: &'a Trace, other: &'a Trace) -> Requests<'a> {
        let steps = &trace.steps;
        let (mut pipelines, mut transactions) = (Vec::<(usize, usize)>::new(), Vec::new());
        let mut latest = HashMap::new();
        for (position, Step { logged, .. }) in steps.iter().enumerate() {
            let previous = latest.insert((&logged.request.node, logged.connection), position);
            let was_unanswered = |at: &usize| {
                steps[*at].logged.answered_at.is_none_or(|it| it > position)
                    && !logged.request.is_turn()
            };
            let first = previous
                .filter(was_unanswered)
                .map_or(position, |at| pipelines[at].0);
            pipelines.push((first, position));
            if logged.answered_at.is_some() {
                pipelines[first].1 = position;
            }
            let is_same_transaction = |at: &usize| {
                let earlier = &steps[*at].logged;
                earlier.request.method == "MULTI"
                    || (earlier.transaction().is_some()
                        && earlier.transaction() == logged.transaction())
            };
            let begin = previous.filter(|at| first < position || is_same_transaction(at));
            transactions.push(begin.map_or(position, |at| transactions[at]));
        }
        let pipelines = Vec::from_iter(
            pipelines
                .iter()
                .map(|(first, _)| (*first, pipelines[*first].1)),
        );
        Requests {
            steps,
            other_counts: &other.counts,
            pipelines,
            transactions,
        }
    }

    /// Returns how to find a request again; `None` if the second run did not get so far in a loop.
    fn target(&self, position: usize) -> Option<Occurrence> {
        let [exact, by_method] = self.steps[position].occurrences?;
        let mut known = [exact, by_method]
            .into_iter()
            .filter_map(|it| Some((it, *self.other_counts.get(&it.shape)?)));
        // A request that the second run lacks altogether stays a point. If no later run has it, the result is unknown.
        known.next().map_or(Some(exact), |(found, count)| {
            (found.number <= count).then_some(found)
        })
    }

    fn is_point(&self, position: usize) -> bool {
        self.pipelines[position].1 == position
            && !self.steps[position].is_idle
            && self.target(position).is_some()
    }

    /// Returns the last point before `position` at which the command got an answer from any subject.
    fn before(&self, position: usize) -> Option<usize> {
        (0..position).rev().find(|at| self.is_point(*at))
    }

    fn around(&self, durable: usize, fault: CommandFault) -> impl Iterator<Item = usize> {
        let (first, begin) = (self.pipelines[durable].0, self.transactions[durable]);
        let before_commit = self
            .before(first)
            .filter(|_| fault == CommandFault::Overlap || begin < first);
        let before_transaction = self
            .before(begin)
            .filter(|_| fault == CommandFault::Overlap);
        [Some(durable), before_commit, before_transaction]
            .into_iter()
            .flatten()
    }
}

impl PointList {
    /// Takes two runs without faults. The numbers of the requests are those of the first.
    pub(super) fn new(setup: &Setup, trace: &Trace, other: &Trace) -> Result<PointList, RunError> {
        let (requests, all) = (Requests::new(trace, other), 0..trace.steps.len());
        let durable = all
            .clone()
            .filter(|at| trace.steps[*at].is_durable && !trace.steps[*at].is_idle);
        let durable = BTreeSet::from_iter(durable.map(|at| requests.pipelines[at].1));
        let (steady, unsteady): (Vec<usize>, Vec<usize>) = durable
            .iter()
            .partition(|at| requests.target(**at).is_some());
        let mut targets = BTreeMap::new();
        for &fault in setup.faults.iter().filter(|_| setup.point.is_none()) {
            let around = steady.iter().flat_map(|at| requests.around(*at, fault));
            for position in around.chain(
                all.clone()
                    .filter(|at| setup.tries_all && requests.is_point(*at)),
            ) {
                targets.extend(requests.target(position).map(|it| {
                    (
                        Point {
                            request: position + 1,
                            fault,
                        },
                        it,
                    )
                }));
            }
        }
        if let Some(point) = setup.point {
            let position = point.request.checked_sub(1).filter(|at| all.contains(at));
            let target = position.and_then(|at| {
                requests
                    .target(at)
                    .or(Some(trace.steps[at].occurrences?[0]))
            });
            let message = format!(
                "the command sent {}, and {point} is no point among them",
                format_count(all.len(), "request", "requests")
            );
            let hint = "take a point from the report of a run without --point".to_owned();
            targets.insert(point, target.ok_or(RunError::Invalid { message, hint })?);
        }
        let mut points = Vec::from_iter(targets.keys().copied());
        let mut ranks = HashMap::new();
        points.sort_by_cached_key(|point| {
            *ranks
                .entry((targets[point].shape, point.fault))
                .and_modify(|it| *it += 1)
                .or_insert(0)
        });
        Ok(PointList {
            points,
            targets,
            commits: durable.len(),
            unsteady: unsteady.len(),
        })
    }
}
