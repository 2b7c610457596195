//! Crashes a command at each durable change, or lets a second copy overlap with it, and compares the data that it leaves
//! with the data of a run without faults. The command needs no checks of its own. Sieve (OSDI 2022) tests Kubernetes
//! controllers in this way.
//!
//! The [`baseline`] runs the command without faults, on [`servers`] that we start. Its `trace` gives the [`point`]s.
//! [`faults`] plays each point with one or more [`execution`]s, and the [`comparison`] judges the data.
//!
//! A finding can have other causes than our fault, so each new kind must pass two further runs:
//!
//! - One more run without faults shows whether the command also fails, or its data also differs, by chance. A value such
//!   as a random flag often equals that of the first run, so a changed value gets several such runs.
//! - For an overlap, a run with the same hold and no second copy shows whether the hold alone is the cause.
//!
//! A random value that only has another size needs more runs, which `sizes` makes.

pub(crate) mod baseline;
mod boundaries;
mod cancel;
mod clean_runs;
pub(crate) mod comparison;
pub(crate) mod execution;
pub(crate) mod faults;
mod idle;
pub(crate) mod limits;
mod listening;
mod mistakes;
mod occurrence;
mod overlap;
pub(crate) mod point;
mod reading;
pub(crate) mod result;
mod selection;
mod server_set;
pub(crate) mod servers;
mod sizes;
mod trace;
mod tracer;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::ops::ControlFlow::{Break, Continue};
use std::time::{Duration, Instant};

use tokio::process::Command;

use crate::base::shell;
use crate::base::text::join;
use crate::client::registry::StateFile;
use crate::external::launch::Launch;
use crate::external::points::run::RunError;
use crate::external::points::schedule::{Budget, Progress, Schedule};
use crate::trials::harness::temporary_cluster::Booting;
use baseline::Baseline;
use comparison::difference::Difference;
use comparison::filter::Filter;
use comparison::repeats::Repeat;
use comparison::shapes::Measure;
use execution::CommandRunner;
use faults::{Action, Played, Story};
use point::{CommandFault, Point, Scope};
use reading::Reading;
use result::{CrashtestResult, Finding, Outcome, Signature};
use server_set::ServerSet;
use servers::{ServerPool, UsedStore};

/// Connections race, so a run may lack the request of a point.
const ATTEMPTS: usize = 3;
/// A random flag is equal in so many further runs without faults once in a thousand crash tests. They may take this time.
const RUNS_AGAINST_CHANCE: (u32, Duration) = (9, Duration::from_secs(20));
const HOLD_IS_TO_BLAME: &str = "the run also goes wrong if we only hold the response, without a second instance. The hold has probably outlasted a timeout of the client, and the overlap is not to blame; raise that timeout, or test its retries with cluster sweep";

/// Returns a command of the user as a client of the clusters, one for each subject.
pub(crate) type ClientOfAll<'a> = Box<dyn Fn(&[StateFile]) -> Command + 'a>;

pub(crate) struct Setup<'a> {
    pub(crate) subjects: &'a [UsedStore],
    pub(crate) boot: fn(Launch) -> Booting<'static>,
    pub(crate) command: ClientOfAll<'a>,
    pub(crate) before: Option<ClientOfAll<'a>>,
    pub(crate) state: Option<ClientOfAll<'a>>,
    pub(crate) check: Option<ClientOfAll<'a>>,
    pub(crate) filter: Filter,
    pub(crate) allows_repeats: bool,
    pub(crate) needs_every_copy: bool,
    /// The texts of `--accept`.
    pub(crate) accepted: &'a [String],
    pub(crate) scope: Scope<'a>,
    pub(crate) stops_when_listening: bool,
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
    confirmed_sizes: RefCell<BTreeSet<Measure>>,
    further_runs: Cell<u32>,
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
        confirmed_sizes: RefCell::default(),
        further_runs: Cell::new(0),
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
            && told.borrow_mut().insert((point.fault, finding.kind()))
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
    result.limits.doubts = limits::doubts(setup, baseline, &result);
    result.limits.notes = limits::notes(setup, baseline, &result);
    result
}

/// Explains a point at which the second run alone may be the cause.
fn repeated(repeat: Repeat, differences: &[Difference]) -> Outcome {
    let patterns = differences.iter().map(|difference| &difference.pattern);
    let options = BTreeSet::from_iter(patterns.map(|pattern| shell::option("ignore", pattern)));
    let options = join(&options, " ");
    let are_whole = differences.iter().all(|difference| difference.is_whole);

    let why = match repeat {
        Repeat::Again if are_whole => format!("a second run without faults changes the data in the same way. If that data is only a record of the runs, add {options}. Otherwise make the command idempotent; if it may do its work twice, add --allow-repeats"),
        Repeat::Recorded if are_whole => format!("the data differs only where a second run without faults changes it too. If that is only a record of the runs, add {options}, or let your own test decide, with --check COMMAND"),
        Repeat::Again => "a second run without faults changes the data in the same way. Make the command idempotent; if it may do its work twice, add --allow-repeats".to_owned(),
        Repeat::Recorded => "the data differs only where a second run without faults changes it too. If that is only a record of the runs, leave it out with --ignore, or let your own test decide, with --check COMMAND".to_owned(),
        Repeat::Numbered => {
            format!("the rows of the rerun have the next number. If that column numbers the runs, add {options}")
        }
    };
    let evidence = differences
        .iter()
        .take(3)
        .map(|it| format!("\n  {}", it.what));
    Outcome::Unknown(why + &String::from_iter(evidence))
}

impl Trial<'_, '_> {
    async fn try_point(&self, point: Point) -> Result<Outcome, RunError> {
        let fault = point.fault;
        let action = match fault {
            CommandFault::Crash => Action::Crash,
            CommandFault::Overlap => Action::Overlap(&self.baseline.trace),
            CommandFault::Cancel => Action::Cancel,
        };
        let Some(played) = self.reach(point, action).await? else {
            return Ok(Outcome::Unknown(format!(
                "the request did not come again in {ATTEMPTS} runs; the command must send the same requests each time"
            )));
        };
        let (story, mut judged) = (&played.story, self.judge(fault, &played));
        let is_new = |finding: &Finding| {
            !self
                .confirmed
                .borrow()
                .contains(&finding.signature(fault, story))
        };
        while let Some((finding, _)) = judged.as_ref().filter(|(it, _)| is_new(it)) {
            let may_be_chance = finding.differences().iter().any(|it| it.has_other_value);
            baseline::learn_more(self.pool, self.baseline).await?;
            judged = self.judge(fault, &played);
            let (runs, (most, longest)) = (self.further_runs.get() + 1, RUNS_AGAINST_CHANCE);
            self.further_runs.set(runs);
            if !may_be_chance || runs >= most || runs * self.baseline.trace.took > longest {
                break;
            }
        }
        let Some((finding, repeat)) = judged else {
            return self.judge_sizes(point, action, played).await;
        };
        if fault == CommandFault::Overlap && (is_new(&finding) || story.gave_up_waiting) {
            let alone = self.reach(point, Action::Wait(story.held)).await?;
            if alone.is_some_and(|it| self.judge(fault, &it).is_some()) {
                return Ok(Outcome::Unknown(HOLD_IS_TO_BLAME.to_owned()));
            }
        }
        self.confirmed
            .borrow_mut()
            .insert(finding.signature(fault, story));
        Ok(self.with_finding(fault, played.story, finding, repeat))
    }

    fn with_finding(
        &self,
        fault: CommandFault,
        story: Story,
        finding: Finding,
        repeat: Option<Repeat>,
    ) -> Outcome {
        let setup = self.pool.setup;
        match (finding.accepted_by(setup.accepted, &story), repeat) {
            (Some(texts), _) => {
                Outcome::Accepted(finding.sentence(fault, &story, setup.settle), texts)
            }
            (None, Some(repeat)) => repeated(repeat, finding.differences()),
            (None, None) => Outcome::Found(story, finding),
        }
    }

    fn without_finding(&self, fault: CommandFault, played: Played) -> Outcome {
        if played.story.has_missed {
            return Outcome::Unknown(match fault {
                CommandFault::Cancel => "the statement ended without waiting for our transaction, so we could not cancel it halfway",
                _ => "the second instance neither ended nor showed that it waits for the first, so the two may not have overlapped. If the machine was busy, try again with --jobs 1; if your lock is outside the servers, add --faults crash,cancel",
            }.to_owned());
        }
        let states = played.state().into_iter();
        let reordered = states
            .flat_map(|it| self.baseline.comparison.borrow().reordered(it))
            .collect();
        Outcome::Passed(played.story, reordered)
    }

    async fn reach(&self, point: Point, action: Action<'_>) -> Result<Option<Played>, RunError> {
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

    fn judge(&self, fault: CommandFault, played: &Played) -> Option<(Finding, Option<Repeat>)> {
        let (setup, story) = (self.pool.setup, &played.story);
        let finding = match &played.reading {
            None if story.failure.as_ref()?.has_hung() => Finding::Hangs,
            None => Finding::RerunFails,
            Some(Reading::CheckFailed(error)) => Finding::CheckFails(error.to_string()),
            Some(Reading::StateFailed(error)) => Finding::Unreadable(error.to_string()),
            Some(Reading::Data(state)) => {
                let (differences, repeat) = self.baseline.comparison.borrow().differences(state);
                let is_allowed = setup.allows_repeats && repeat == Some(Repeat::Again);
                let is_right = differences.is_empty() || is_allowed;
                let blames_copy = setup.needs_every_copy
                    && fault == CommandFault::Overlap
                    && !story.earlier_failures.is_empty();
                if blames_copy && (is_right || repeat.is_some()) {
                    Finding::CopyFails
                } else {
                    return (!is_right).then_some((Finding::WrongData(differences), repeat));
                }
            }
        };
        Some((finding, None))
    }
}
