//! A point is a request of the run without faults, and the fault that comes while its answer is held.
//!
//! ```text
//! SELECT …    overlap           the last request before the transaction
//! BEGIN
//! INSERT …    crash, overlap    just before the commit
//! COMMIT      crash, overlap    durable, but the command does not learn that
//! ```
//!
//! The first request of each kind also gets an overlap, because it may be a check that comes before a lock. A statement
//! that commits in several steps also gets a cancel.
//!
//! A client sends a pipeline in one piece, and no crash can split it. So only the last request of a pipeline is a point.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::fmt;
use std::str::FromStr;

use clap::ValueEnum;
use serde::Serialize;

use super::Setup;
use super::occurrence::{Identity, Occurrence, Occurrences};
use super::trace::{Step, Trace};
use crate::base::order::{CollectMap, Sort};
use crate::base::text::{format_count, name_of};
use crate::external::points::run::RunError;

/// The requests that only open a connection or a transaction.
const SAYS_NOTHING: [&str; 6] = ["CONNECT", "BEGIN", "MULTI", "HELLO", "CLIENT", "AUTH"];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum CommandFault {
    /// Kill the command, and run it again
    #[value(alias = "kill")]
    Crash,
    /// Block the command while a second instance runs
    Overlap,
    /// Interrupt a statement that is not atomic, such as CREATE INDEX CONCURRENTLY
    Cancel,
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

/// One of several equal parts of the points.
#[derive(Clone, Copy, Serialize)]
pub(crate) struct Shard {
    /// Counts from 1.
    pub(crate) number: usize,
    pub(crate) of: usize,
}

impl FromStr for Shard {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Shard, Self::Err> {
        let parse = |(number, of): (&str, &str)| {
            Some(Shard {
                number: number.parse().ok()?,
                of: of.parse().ok()?,
            })
        };
        let shard = text
            .split_once('/')
            .and_then(parse)
            .filter(|it| (1..=it.of).contains(&it.number));
        shard.ok_or("write it as K/N with K from 1 to N, such as 1/4")
    }
}

/// The points of a crash test.
pub(crate) struct PointList {
    /// The first request of each shape comes first, so that a loop does not use up the budget. Apart from that, each
    /// beginning of the list is spread over the whole run.
    pub(crate) points: Vec<Point>,
    /// The number of points in all shards.
    pub(crate) of_all_shards: usize,
    pub(super) targets: BTreeMap<Point, Occurrence>,
    /// How many requests or pipelines have made a durable change.
    pub(crate) commits: usize,
    /// How many of those came in only one of two runs, and are no points.
    pub(super) unsteady: usize,
}

struct Requests<'a> {
    steps: &'a [Step],
    /// The number of requests of each shape in a second run.
    other_counts: &'a Occurrences,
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
            other_counts: &other.occurrences,
            pipelines,
            transactions,
        }
    }

    /// Returns how to find a request again; `None` if the second run did not get so far in a loop.
    fn target(&self, position: usize) -> Option<Occurrence> {
        let Identity { exact, by_method } = self.steps[position].identity?;
        let mut known = [exact, by_method]
            .into_iter()
            .filter_map(|it| Some((it, self.other_counts.count(it.shape)?)));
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

    /// Returns the first request of each kind whose answer can tell the command something, up to `end`.
    fn first_of_each_kind(&self, end: usize) -> impl Iterator<Item = usize> {
        let is_first = |at: &usize| {
            let step = &self.steps[*at];
            step.identity.is_some_and(|it| it.exact.number == 1)
                && !SAYS_NOTHING.contains(&&*step.logged.request.method)
        };
        let firsts = (0..end).filter(is_first).map(|at| self.pipelines[at].1);
        // A request that only one run has would leave its point unknown.
        let is_in_both = |at: &usize| {
            self.target(*at)
                .is_some_and(|it| self.other_counts.count(it.shape).is_some())
        };
        firsts.filter(|at| self.is_point(*at)).filter(is_in_both)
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
        let durable = all.clone().filter(|at| trace.steps[*at].commits_work());
        let durable = BTreeSet::from_iter(durable.map(|at| requests.pipelines[at].1));
        let (steady, unsteady): (Vec<usize>, Vec<usize>) = durable
            .iter()
            .partition(|at| requests.target(**at).is_some());
        let mut targets = BTreeMap::new();
        for &fault in setup.faults.iter().filter(|_| setup.point.is_none()) {
            let mut positions =
                Vec::from_iter(steady.iter().flat_map(|at| requests.around(*at, fault)));
            positions.extend(
                all.clone()
                    .filter(|at| setup.tries_all && requests.is_point(*at)),
            );
            match fault {
                CommandFault::Crash => {}
                CommandFault::Overlap => {
                    positions.extend(requests.first_of_each_kind(*steady.last().unwrap_or(&0)))
                }
                CommandFault::Cancel => {
                    positions =
                        Vec::from_iter(all.clone().filter(|at| trace.steps[*at].can_be_cancelled()))
                }
            }
            for position in positions {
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
            let fits = |at: &usize| {
                point.fault != CommandFault::Cancel || trace.steps[*at].can_be_cancelled()
            };
            let position = point
                .request
                .checked_sub(1)
                .filter(|at| all.contains(at) && fits(at));
            let target = position.and_then(|at| {
                requests
                    .target(at)
                    .or(Some(trace.steps[at].identity?.exact))
            });
            let message = format!(
                "the command sent {}, and {point} is no point among them",
                format_count(all.len(), "request", "requests")
            );
            let hint = "take a point from the report of a run without --point".to_owned();
            targets.insert(point, target.ok_or(RunError::Invalid { message, hint })?);
        }
        let shard = setup.shard.unwrap_or(Shard { number: 1, of: 1 });
        // Crashes and overlaps alternate, so in their own order a shard could get only one of the two.
        let mut points = Vec::from_iter(targets.keys());
        points.order_by_key(|it| it.fault);
        let mut points =
            Vec::from_iter(points.into_iter().skip(shard.number - 1).step_by(shard.of));
        points.sort();
        let mut kinds = HashSet::new();
        let ranked = points.iter().enumerate().map(|(at, point)| {
            let is_repetition = !kinds.insert((targets[point].shape, point.fault));
            // This order takes the newest point, then that in the middle, then those at the quarters, and so on.
            (
                (is_repetition, (points.len() - 1 - at).reverse_bits()),
                **point,
            )
        });
        let points = ranked.collect_map().into_values().collect();
        Ok(PointList {
            points,
            of_all_shards: targets.len(),
            targets,
            commits: durable.len(),
            unsteady: unsteady.len(),
        })
    }
}
