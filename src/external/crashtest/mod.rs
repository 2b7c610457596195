//! Crashes a command at each durable change, or lets a second copy overlap with it, and compares the data that it leaves
//! with the data of a run without faults. The command needs no checks of its own. Sieve (OSDI 2022) tests Kubernetes
//! controllers in this way.
//!
//! 1. The [`baseline`] runs the command without faults, on [`servers`] that we start. The `tracer` records its `trace`.
//! 2. The `selection` chooses the [`point`]s from that trace.
//! 3. [`faults`] plays each point with one or more [`execution`]s of the command, and ends with a `reading` of the
//!    data.
//! 4. If the command has failed, or the [`comparison`] sees other data, that is a `suspicion`. The `trial` does further
//!    runs to rule out other causes than our fault. What remains is a [`finding`].
//! 5. The [`result`] has the [`outcome`] of each point, and the [`limits`] of the test with its `exemptions`.

pub(crate) mod baseline;
mod boundaries;
mod cancel;
mod clean_failures;
mod clean_runs;
pub(crate) mod comparison;
mod counters;
pub(crate) mod execution;
mod exemptions;
pub(crate) mod faults;
pub(crate) mod finding;
pub(crate) mod groups;
mod idle;
pub(crate) mod limits;
mod listening;
mod mistakes;
mod occurrence;
pub(crate) mod outcome;
mod overlap;
pub(crate) mod point;
mod reading;
pub(crate) mod result;
mod selection;
mod server_set;
pub(crate) mod servers;
mod sizes;
mod suspicion;
mod trace;
mod tracer;
mod trial;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::ControlFlow::{Break, Continue};
use std::time::{Duration, Instant};

use tokio::process::Command;

use crate::client::registry::StateFile;
use crate::external::launch::Launch;
use crate::external::points::schedule::{Budget, Progress, Schedule};
use crate::trials::harness::temporary_cluster::Booting;
use baseline::Baseline;
use comparison::filter::Filter;
use outcome::Outcome;
use point::{Point, Scope};
use result::{CrashtestResult, Tried};
use servers::{ServerPool, UsedStore};
pub(crate) use suspicion::Policy;
use trial::Trial;

/// Returns a command of the user as a client of the clusters, one for each subject.
pub(crate) type ClientOfAll<'a> = Box<dyn Fn(&[StateFile]) -> Command + 'a>;

/// What the user has asked for. `cluster crashtest --help` explains the flags.
pub(crate) struct Setup<'a> {
    pub(crate) subjects: &'a [UsedStore],
    pub(crate) boot: fn(Launch) -> Booting<'static>,
    /// The command under test.
    pub(crate) command: ClientOfAll<'a>,
    /// `--before`, which creates the initial data.
    pub(crate) before: Option<ClientOfAll<'a>>,
    /// `--state`, which prints the data in place of our own reads.
    pub(crate) state: Option<ClientOfAll<'a>>,
    /// `--check`, which judges the data in place of our comparison.
    pub(crate) check: Option<ClientOfAll<'a>>,
    pub(crate) filter: Filter,
    pub(crate) policy: Policy,
    /// The texts of `--accept`.
    pub(crate) accepted: &'a [String],
    pub(crate) scope: Scope<'a>,
    pub(crate) stops_when_listening: bool,
    /// The time of `--stop-when-idle`.
    pub(crate) idle: Option<Duration>,
    /// The wait between a fault and one more run.
    pub(crate) settle: Option<Duration>,
    pub(crate) timeout: Option<Duration>,
    pub(crate) budget: Budget,
    pub(crate) jobs: usize,
}

impl Setup<'_> {
    /// Hides the user's secrets in `text`. All subjects share the user's variables, so the first one knows them all.
    pub(crate) fn mask(&self, text: &str) -> String {
        self.subjects[0].launch.mask(text)
    }
}

/// Tries the points of `baseline` side by side, until the budget ends or the user interrupts.
pub(crate) async fn play<'b>(
    pool: &ServerPool<'b>,
    baseline: &Baseline<'b>,
    progress: &dyn Progress,
) -> CrashtestResult {
    let setup = pool.setup;
    let points = &baseline.plan.points;
    let trial = Trial::new(pool, baseline);
    let result = RefCell::new(CrashtestResult::new(points.len()));
    let announced = RefCell::new(BTreeSet::new());

    let try_point = async |point: Point| {
        let began = Instant::now();
        let outcome = trial.try_point(point).await;
        if pool.interrupted.is_cancelled() {
            return Break(());
        }
        let outcome = outcome.unwrap_or_else(|error| Outcome::Unknown(error.to_string()));

        // The report may be minutes away, so the user sees the first finding of each kind at once.
        if let Outcome::Found(story, finding) = &outcome
            && points.len() > 1
            && announced.borrow_mut().insert((point.fault, finding.kind()))
        {
            let sentence = finding.sentence(point.fault, story, setup.settle);
            progress.tell(&format!("found at {point}: {sentence}"));
        }

        let took = began.elapsed();
        let mut result = result.borrow_mut();
        result.points.insert(point, Tried { outcome, took });
        Continue(result.summary_line())
    };

    progress.summarize(result.borrow().summary_line());
    let schedule = Schedule {
        jobs: setup.jobs,
        budget: setup.budget,
    };
    schedule.play(points, progress, try_point).await;

    let mut result = result.into_inner();
    pool.clean_failures.withdraw_findings(&mut result);
    result.is_interrupted = pool.interrupted.is_cancelled();
    result.limits = limits::of(pool, baseline, &result);
    result
}
