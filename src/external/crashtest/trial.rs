//! Tries one point, and makes sure that our fault is the cause of what goes wrong there.
//!
//! A [`Suspicion`] can have other causes, so each new kind must survive further runs before it is a finding:
//!
//! - Runs without faults show whether the command also fails, or its data also differs, by chance. They go on until
//!   [`FURTHER_RUNS`] in a row have shown nothing new. Before them, `counters` rules out a skipped id.
//! - For an overlap, a run with the same hold and no second copy shows whether the hold alone is the cause.
//!
//! A random value that only has another size needs more runs, which `sizes` makes.
//!
//! Our own stop or start of a worker can also hide a bug. A point that needed one is played again with a longer idle
//! time, and passes only if it then needs none.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use super::baseline::Baseline;
use super::comparison::shapes::Measure;
use super::counters::CounterTrial;
use super::execution::CommandRunner;
use super::exemptions::Exemption;
use super::faults::{self, Action, Played, Story};
use super::finding::{Finding, Signature};
use super::outcome::Outcome;
use super::point::{CommandFault, Point};
use super::server_set::ServerSet;
use super::servers::ServerPool;
use super::suspicion::Suspicion;
use crate::external::points::further_runs::{FURTHER_RUNS, FurtherRuns};
use crate::external::points::run::RunError;

/// Connections race, so a run may lack the request of a point.
const ATTEMPTS: usize = 3;

/// What the points of one crash test share. They run side by side on one thread.
pub(super) struct Trial<'a, 'b> {
    pub(super) pool: &'a ServerPool<'b>,
    pub(super) baseline: &'a Baseline<'b>,
    /// The kinds of findings that have survived their further runs.
    confirmed: RefCell<BTreeSet<Signature>>,
    /// The same for values that only have another size.
    pub(super) confirmed_sizes: RefCell<BTreeSet<Measure>>,
    /// Counts the further runs without faults of all points, since each of them teaches the one comparison.
    further_runs: FurtherRuns,
    /// Counts the latest of those that have shown nothing new.
    equal_runs: Cell<u32>,
    counters: CounterTrial,
}

impl<'a, 'b> Trial<'a, 'b> {
    pub(super) fn new(pool: &'a ServerPool<'b>, baseline: &'a Baseline<'b>) -> Trial<'a, 'b> {
        Trial {
            pool,
            baseline,
            confirmed: RefCell::default(),
            confirmed_sizes: RefCell::default(),
            further_runs: FurtherRuns::default(),
            equal_runs: Cell::new(0),
            counters: CounterTrial::default(),
        }
    }

    pub(super) async fn try_point(&self, point: Point) -> Result<Outcome, RunError> {
        let idle = self.pool.setup.idle;
        let first = self.try_once(point, idle).await?;
        let (Some(idle), Some(_)) = (idle, first.story_of_helped_pass()) else {
            return Ok(first);
        };

        // This lasts as long as the run with its extra start did.
        let longer = 2 * idle + self.baseline.trace.took;
        let longer = Duration::from_secs(longer.as_secs() + 1);
        let mut second = self.try_once(point, Some(longer)).await?;

        if let Some(story) = second.story_of_helped_pass() {
            return Ok(Outcome::needs_our_help(story));
        }
        if let Outcome::Passed { story, .. } = &mut second {
            story.longer_idle_time = Some(longer);
        }
        Ok(second)
    }

    async fn try_once(&self, point: Point, idle: Option<Duration>) -> Result<Outcome, RunError> {
        let fault = point.fault;
        let action = match fault {
            CommandFault::Crash => Action::Crash,
            CommandFault::Overlap => Action::Overlap,
            CommandFault::Cancel => Action::Cancel,
        };

        let Some(mut played) = self.reach_with(point, action, idle).await? else {
            return Ok(Outcome::not_reached(ATTEMPTS));
        };

        // The extra start counts only if the data before it was really wrong.
        let mut suspicion = self.rule_out_chance(fault, &played).await?;
        if suspicion.is_some()
            && let Some(restarted) = played.restarted.take()
        {
            played = *restarted;
            suspicion = self.rule_out_chance(fault, &played).await?;
        }

        let doubt = self.doubt_about_unreadable_key(&played);
        let outcome = match suspicion {
            Some(suspicion) => self.confirm(point, suspicion, played.story).await?,
            None => self.judge_sizes(point, action, played).await?,
        };

        // Wrong data elsewhere still fails the point, but right data does not pass it.
        match (outcome, doubt) {
            (Outcome::Passed { .. } | Outcome::Accepted { .. }, Some(doubt)) => Ok(doubt),
            (outcome, _) => Ok(outcome),
        }
    }

    fn doubt_about_unreadable_key(&self, played: &Played) -> Option<Outcome> {
        let comparison = self.baseline.comparison.borrow();
        let key = comparison.unreadable_write(played.state()?)?;
        let kind = key.unreadable_type.as_ref()?;
        Some(Outcome::unreadable_key(&key.name, kind))
    }

    /// Takes a suspicion that no further run without faults has explained.
    async fn confirm(
        &self,
        point: Point,
        suspicion: Suspicion,
        story: Story,
    ) -> Result<Outcome, RunError> {
        if let Some(outcome) = self
            .try_hold_alone(point, &suspicion.finding, &story)
            .await?
        {
            return Ok(outcome);
        }

        let signature = suspicion.finding.signature(point.fault, &story);
        self.confirmed.borrow_mut().insert(signature);

        let outcome = Outcome::confirmed(suspicion, point.fault, story, self.pool.setup);
        if matches!(outcome, Outcome::Found(..))
            && !self.has_time()
            && self.equal_runs.get() < FURTHER_RUNS
        {
            self.pool
                .exemptions
                .add(Exemption::FewRuns(self.further_runs.count()));
        }
        Ok(outcome)
    }

    /// Plays `action` at a point. Returns `None` if the command did not send that request in any attempt.
    pub(super) async fn reach(
        &self,
        point: Point,
        action: Action,
    ) -> Result<Option<Played>, RunError> {
        self.reach_with(point, action, self.pool.setup.idle).await
    }

    async fn reach_with(
        &self,
        point: Point,
        action: Action,
        idle: Option<Duration>,
    ) -> Result<Option<Played>, RunError> {
        let Baseline {
            trace,
            plan,
            comparison,
            limit,
            ..
        } = self.baseline;

        for _ in 0..ATTEMPTS {
            let playing = self.pool.with(async |servers: &ServerSet| {
                let mut runner = CommandRunner::new(self.pool, servers, comparison, *limit);
                // Our longer wait must not use up the time of the command.
                runner.limit += idle.unwrap_or_default() - runner.idle.unwrap_or_default();
                runner.idle = idle;

                faults::play(runner, trace, plan.targets[&point], action).await
            });
            if let Some(played) = playing.await? {
                return Ok(Some(played));
            }
        }
        Ok(None)
    }

    /// Returns what is still wrong with a run after the comparison has learned from further runs without faults.
    ///
    /// Fails if the command fails in such a run, so that the point is unknown. A new kind of finding always gets one
    /// run.
    async fn rule_out_chance(
        &self,
        fault: CommandFault,
        played: &Played,
    ) -> Result<Option<Suspicion>, RunError> {
        if self.judge(fault, played).is_none() {
            return Ok(None);
        }

        self.counters
            .learn(self.pool, self.baseline, &played.counters)
            .await;
        let mut suspicion = self.judge(fault, played);

        while let Some(Suspicion { finding, .. }) = &suspicion
            && self.is_new(finding, fault, &played.story)
        {
            self.run_without_faults().await?;
            suspicion = self.judge(fault, played);

            if self.equal_runs.get() >= FURTHER_RUNS || !self.has_time() {
                break;
            }
        }
        Ok(suspicion)
    }

    async fn run_without_faults(&self) -> Result<(), RunError> {
        let learner = self.baseline.learner(self.pool);
        let has_differed = self.further_runs.measure(learner.learn_more()).await?;

        self.equal_runs
            .update(|runs| if has_differed { 0 } else { runs + 1 });
        Ok(())
    }

    fn has_time(&self) -> bool {
        self.further_runs.has_time(self.pool.setup.budget)
    }

    /// Holds the answer of an overlap without a second copy. Returns an outcome unless that run is right.
    async fn try_hold_alone(
        &self,
        point: Point,
        finding: &Finding,
        story: &Story,
    ) -> Result<Option<Outcome>, RunError> {
        let fault = point.fault;
        if fault != CommandFault::Overlap {
            return Ok(None);
        }

        // An equal finding at another point vouches for this one. But if the first copy has exited during this hold,
        // the hold has probably outlasted a timeout of the client.
        if !self.is_new(finding, fault, story) && !story.gave_up_waiting {
            return Ok(None);
        }

        let Some(alone) = self.reach(point, Action::Wait(story.held)).await? else {
            let sentence = finding.sentence(fault, story, self.pool.setup.settle);
            return Ok(Some(Outcome::hold_not_repeated(&sentence)));
        };
        let goes_wrong = self.judge(fault, alone.last()).is_some();
        Ok(goes_wrong.then(Outcome::caused_by_hold))
    }

    fn is_new(&self, finding: &Finding, fault: CommandFault, story: &Story) -> bool {
        let signature = finding.signature(fault, story);
        !self.confirmed.borrow().contains(&signature)
    }

    fn judge(&self, fault: CommandFault, played: &Played) -> Option<Suspicion> {
        Suspicion::of(played, fault, self.baseline, self.pool.setup.policy)
    }

    /// Returns the outcome of a run in which nothing is wrong. It passes if the fault has come about.
    pub(super) fn without_finding(&self, fault: CommandFault, played: Played) -> Outcome {
        if played.story.has_missed {
            return Outcome::missed(fault);
        }

        let reordered_lists = match played.state() {
            Some(state) => self.baseline.comparison.borrow().reordered(state),
            None => BTreeSet::new(),
        };
        Outcome::Passed {
            story: played.story,
            reordered_lists,
        }
    }
}
