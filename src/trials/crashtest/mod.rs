//! Crashes a command at each durable change, or lets a second copy overlap with it, and compares the data that it leaves
//! with the data of a run without faults. The command needs no checks of its own. Sieve (OSDI 2022) tests Kubernetes
//! controllers in this way.
//!
//! The [`baseline`] runs the command without faults, on [`servers`] that we start. Its `trace` gives the [`point`]s.
//! [`faults`] plays each point with one or more [`execution`]s, and the [`comparison`] judges the data.
//!
//! A finding can have other causes than our fault, so each new kind must pass two further runs:
//!
//! - One more run without faults shows whether the command also fails, or its data also differs, by chance.
//! - For an overlap, a run with the same hold and no second copy shows whether the hold alone is the cause.

pub(crate) mod baseline;
pub(crate) mod comparison;
pub(crate) mod execution;
pub(crate) mod faults;
pub(crate) mod point;
pub(crate) mod result;
pub(crate) mod servers;
mod trace;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow::{Break, Continue};
use std::time::{Duration, Instant};

use tokio::process::Command;

use crate::base::text::{cut, format_count, format_duration};
use crate::client::registry::StateFile;
use crate::hosts::launch::Launch;
use crate::trials::harness::temporary_cluster::Booting;
use crate::trials::points::run::RunError;
use crate::trials::points::schedule::{Budget, Progress, Schedule};
use baseline::{Baseline, no_change};
use comparison::filter::Filter;
use execution::CommandRunner;
use faults::{Action, Played};
use point::{CommandFault, Point};
use result::{CrashtestResult, Finding, Outcome, Signature};
use servers::{ServerPool, ServerSet, UsedStore};

/// Connections race, so a run may lack the request of a point.
const ATTEMPTS: usize = 3;

/// Returns a command of the user as a client of the clusters, one for each subject.
pub(crate) type ClientOfAll<'a> = Box<dyn Fn(&[StateFile]) -> Command + 'a>;

pub(crate) struct Setup<'a> {
    pub(crate) subjects: &'a [UsedStore],
    pub(crate) boot: fn(Launch) -> Booting<'static>,
    pub(crate) command: ClientOfAll<'a>,
    pub(crate) before: Option<ClientOfAll<'a>>,
    pub(crate) state: Option<ClientOfAll<'a>>,
    pub(crate) filter: Filter,
    pub(crate) faults: &'a [CommandFault],
    pub(crate) tries_all: bool,
    pub(crate) point: Option<Point>,
    /// The times of `--stop-when-idle` and `--settle`.
    pub(crate) idle: Option<Duration>,
    pub(crate) settle: Option<Duration>,
    pub(crate) timeout: Option<Duration>,
    pub(crate) budget: Budget,
    pub(crate) jobs: usize,
}

impl Setup<'_> {
    /// All subjects share the user's variables, and so their secrets.
    pub(crate) fn mask(&self, text: &str) -> String {
        self.subjects[0].launch.mask(text)
    }
}

struct Trial<'a, 'b> {
    pool: &'a ServerPool<'b>,
    baseline: &'a Baseline<'b>,
    /// The kinds of findings that have passed their further runs.
    confirmed: RefCell<BTreeSet<Signature>>,
}

pub(crate) async fn play<'b>(
    pool: &ServerPool<'b>,
    baseline: &Baseline<'b>,
    progress: &dyn Progress,
) -> CrashtestResult {
    let (setup, points) = (pool.setup, &baseline.plan.points);
    let trial = Trial {
        pool,
        baseline,
        confirmed: RefCell::default(),
    };
    let result = RefCell::new(CrashtestResult {
        planned: points.len(),
        ..CrashtestResult::default()
    });
    let told = RefCell::new(BTreeSet::new());
    let try_point = async |point: Point| {
        let began = Instant::now();
        let outcome = trial.try_point(point).await;
        if pool.interrupted.is_cancelled() {
            return Break(());
        }
        let outcome = outcome.unwrap_or_else(|error| Outcome::Unknown(error.to_string()));
        if let Outcome::Found(story, finding) = &outcome
            && points.len() > 1
            && told
                .borrow_mut()
                .insert(finding.signature(point.fault, story))
        {
            progress.tell(&format!(
                "found at {point}: {}",
                finding.sentence(point.fault, story, setup.settle)
            ));
        }
        result
            .borrow_mut()
            .points
            .insert(point, (outcome, began.elapsed()));
        Continue(result.borrow().summary_line())
    };
    progress.summarize(result.borrow().summary_line());
    Schedule {
        jobs: setup.jobs,
        budget: setup.budget,
    }
    .play(points, progress, try_point)
    .await;
    let mut result = result.into_inner();
    result.is_interrupted = pool.interrupted.is_cancelled();
    result.limits.doubts = trial.doubts(&result);
    result.limits.notes = trial.notes(&result);
    result
}

impl Trial<'_, '_> {
    async fn try_point(&self, point: Point) -> Result<Outcome, RunError> {
        let action = match point.fault {
            CommandFault::Crash => Action::Crash,
            CommandFault::Overlap => {
                Action::Overlap(Duration::from_secs(1) + 2 * self.baseline.trace.took)
            }
        };
        let Some(played) = self.reach(point, action).await? else {
            return Ok(Outcome::Unknown(format!(
                "the request did not come again in {ATTEMPTS} runs; the command must send the same requests each time"
            )));
        };
        let mut finding = self.judge(&played);
        let is_new = |finding: &Finding| {
            !self
                .confirmed
                .borrow()
                .contains(&finding.signature(point.fault, &played.story))
        };
        if finding.as_ref().is_some_and(is_new) {
            baseline::learn_more(self.pool, self.baseline).await?;
            finding = self.judge(&played);
        }
        let Some(finding) = finding else {
            return Ok(Outcome::Passed(played.story));
        };
        if point.fault == CommandFault::Overlap
            && (is_new(&finding) || played.story.gave_up_waiting)
        {
            let alone = self.reach(point, Action::Wait(played.story.held)).await?;
            if alone.is_some_and(|it| self.judge(&it).is_some()) {
                return Ok(Outcome::Unknown("the run also goes wrong if we only hold the answer, without a second copy. So the hold has probably outlasted a timeout of the client, and the overlap is not to blame; raise that timeout, or test its retries with cluster sweep".to_owned()));
            }
        }
        self.confirmed
            .borrow_mut()
            .insert(finding.signature(point.fault, &played.story));
        Ok(Outcome::Found(played.story, finding))
    }

    async fn reach(&self, point: Point, action: Action) -> Result<Option<Played>, RunError> {
        let Baseline {
            plan,
            comparison,
            limit,
            ..
        } = self.baseline;
        for _ in 0..ATTEMPTS {
            let playing = self.pool.with(async |servers: &ServerSet| {
                let runner = CommandRunner {
                    pool: self.pool,
                    servers,
                    comparison,
                    limit: *limit,
                };
                faults::play(runner, plan.targets[&point], action).await
            });
            if let Some(played) = playing.await? {
                return Ok(Some(played));
            }
        }
        Ok(None)
    }

    fn judge(&self, played: &Played) -> Option<Finding> {
        match &played.state {
            None if played.story.failure.as_ref()?.has_hung() => Some(Finding::Hangs),
            None => Some(Finding::RerunFails),
            Some(Err(error)) => Some(Finding::Unreadable(error.to_string())),
            Some(Ok(state)) => Some(self.baseline.comparison.borrow().differences(state))
                .filter(|it| !it.is_empty())
                .map(Finding::WrongData),
        }
    }

    fn doubts(&self, result: &CrashtestResult) -> Vec<String> {
        let (mut doubts, untried) = (Vec::new(), result.planned - result.points.len());
        if let Some(budget) = self
            .pool
            .setup
            .budget
            .limit
            .filter(|_| untried > 0 && !result.is_interrupted)
        {
            let (budget, untried) = (
                format_duration(budget),
                format_count(untried, "point", "points"),
            );
            doubts.push(format!("the time of {budget} ran out with {untried} left; raise --budget, or give the command less work"));
        }
        if result.planned == 0 {
            doubts.push(
                "no request whose answer we can delay has changed the data, so there is no place for a fault; try --all"
                    .to_owned(),
            );
        }
        if !self.baseline.comparison.borrow().sees_a_change() {
            doubts.push(no_change().to_string());
        }
        doubts
    }

    fn notes(&self, result: &CrashtestResult) -> Vec<String> {
        let mut notes = Vec::new();
        let changes = self.baseline.comparison.borrow().changes_of_second_run();
        notes.extend(changes.first().map(|it| format!("the command is not idempotent: a second run without faults changes the data ({}); we accept that state too", it.what)));
        notes.extend(self.baseline.second_failure.iter().map(|it| {
            format!(
                "the command is not idempotent: in a second run without faults, {}",
                it.sentence()
            )
        }));
        if let count @ 1.. = self.baseline.plan.unsteady {
            notes.push(format!(
                "we did not try {} that only one of two runs without faults made",
                format_count(count, "repetition of a write", "repetitions of writes")
            ));
        }
        let unused = self.pool.setup.filter.unused_patterns().into_iter();
        notes.extend(
            unused.map(|pattern| format!("--only {pattern} matches no table, column or key")),
        );
        let mut stories = BTreeMap::<_, (usize, String)>::new();
        for (outcome, _) in result.points.values() {
            let Outcome::Passed(story) = outcome else {
                continue;
            };
            let (key, what) = match story.earlier_failures.first() {
                _ if story.gave_up_waiting => (
                    "",
                    "the hold outlasted a timeout of the client, which exited".to_owned(),
                ),
                Some(failure) => (
                    &*failure.error.key,
                    format!("a copy failed: {}", cut(&failure.sentence(), 200)),
                ),
                None => continue,
            };
            stories.entry(key).or_insert((0, what)).0 += 1;
        }
        let story = |(count, what): (usize, String)| {
            format!(
                "at {}, the data was right in the end, but {what}",
                format_count(count, "point", "points")
            )
        };
        notes.extend(stories.into_values().map(story));
        notes
    }
}
