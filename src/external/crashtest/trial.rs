//! Tries one point, and makes sure that our fault is the cause of what goes wrong there.
//!
//! A [`Suspicion`] can have other causes, so each new kind must survive further runs before it is a finding:
//!
//! - One more run without faults shows whether the command also fails, or its data also differs, by chance. A value
//!   such as a random flag often equals that of the first run, so a changed value gets several such runs.
//! - For an overlap, a run with the same hold and no second copy shows whether the hold alone is the cause.
//!
//! A random value that only has another size needs more runs, which `sizes` makes.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use super::baseline::{self, Baseline};
use super::comparison::shapes::Measure;
use super::execution::CommandRunner;
use super::faults::{self, Action, Played, Story};
use super::finding::{Finding, Signature};
use super::outcome::Outcome;
use super::point::{CommandFault, Point};
use super::server_set::ServerSet;
use super::servers::ServerPool;
use super::suspicion::Suspicion;
use crate::external::points::run::RunError;

/// Connections race, so a run may lack the request of a point.
const ATTEMPTS: usize = 3;
/// A random flag is equal in so many further runs without faults only once in a thousand crash tests.
const MAX_FURTHER_RUNS: u32 = 9;
/// A slow command gets only as many further runs as fit into this time.
const TIME_FOR_FURTHER_RUNS: Duration = Duration::from_secs(20);

/// What the points of one crash test share. They run side by side on one thread.
pub(super) struct Trial<'a, 'b> {
    pub(super) pool: &'a ServerPool<'b>,
    pub(super) baseline: &'a Baseline<'b>,
    /// The kinds of findings that have survived their further runs.
    confirmed: RefCell<BTreeSet<Signature>>,
    /// The same for values that only have another size.
    pub(super) confirmed_sizes: RefCell<BTreeSet<Measure>>,
    /// Counts the further runs without faults of all points, since each of them teaches the one comparison.
    further_runs: Cell<u32>,
}

impl<'a, 'b> Trial<'a, 'b> {
    pub(super) fn new(pool: &'a ServerPool<'b>, baseline: &'a Baseline<'b>) -> Trial<'a, 'b> {
        Trial {
            pool,
            baseline,
            confirmed: RefCell::default(),
            confirmed_sizes: RefCell::default(),
            further_runs: Cell::new(0),
        }
    }

    pub(super) async fn try_point(&self, point: Point) -> Result<Outcome, RunError> {
        let fault = point.fault;
        let action = match fault {
            CommandFault::Crash => Action::Crash,
            CommandFault::Overlap => Action::Overlap(&self.baseline.trace),
            CommandFault::Cancel => Action::Cancel,
        };

        let Some(played) = self.reach(point, action).await? else {
            return Ok(Outcome::not_reached(ATTEMPTS));
        };
        let Some(suspicion) = self.rule_out_chance(fault, &played).await? else {
            return self.judge_sizes(point, action, played).await;
        };

        let story = played.story;
        if self
            .is_caused_by_hold(point, &suspicion.finding, &story)
            .await?
        {
            return Ok(Outcome::caused_by_hold());
        }

        let signature = suspicion.finding.signature(fault, &story);
        self.confirmed.borrow_mut().insert(signature);
        Ok(Outcome::confirmed(suspicion, fault, story, self.pool.setup))
    }

    /// Plays `action` at a point. Returns `None` if the command did not send that request in any attempt.
    pub(super) async fn reach(
        &self,
        point: Point,
        action: Action<'_>,
    ) -> Result<Option<Played>, RunError> {
        let target = self.baseline.plan.targets[&point];

        for _ in 0..ATTEMPTS {
            let playing = self.pool.with(async |servers: &ServerSet| {
                let runner = CommandRunner {
                    pool: self.pool,
                    servers,
                    comparison: &self.baseline.comparison,
                    limit: self.baseline.limit,
                };
                faults::play(runner, target, action).await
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
    /// run. Only a changed value gets more, so a random flag of a slow command can still become a finding.
    async fn rule_out_chance(
        &self,
        fault: CommandFault,
        played: &Played,
    ) -> Result<Option<Suspicion>, RunError> {
        let mut suspicion = self.judge(fault, played);

        while let Some(Suspicion { finding, .. }) = &suspicion
            && self.is_new(finding, fault, &played.story)
        {
            let has_other_value = finding.has_other_value();

            baseline::learn_more(self.pool, self.baseline).await?;
            let runs = self.further_runs.get() + 1;
            self.further_runs.set(runs);
            suspicion = self.judge(fault, played);

            if !has_other_value || !may_run_again(runs, self.baseline.trace.took) {
                break;
            }
        }
        Ok(suspicion)
    }

    /// Whether an overlap also goes wrong without the second copy, in the same way or in any other.
    async fn is_caused_by_hold(
        &self,
        point: Point,
        finding: &Finding,
        story: &Story,
    ) -> Result<bool, RunError> {
        let fault = point.fault;
        if fault != CommandFault::Overlap {
            return Ok(false);
        }

        // An equal finding at another point vouches for this one. But if the first copy has exited during this hold,
        // the hold has probably outlasted a timeout of the client.
        if !self.is_new(finding, fault, story) && !story.gave_up_waiting {
            return Ok(false);
        }

        // If no attempt reaches the point again, the hold stays untested, and the finding stands.
        let Some(alone) = self.reach(point, Action::Wait(story.held)).await? else {
            return Ok(false);
        };
        Ok(self.judge(fault, &alone).is_some())
    }

    fn is_new(&self, finding: &Finding, fault: CommandFault, story: &Story) -> bool {
        let signature = finding.signature(fault, story);
        !self.confirmed.borrow().contains(&signature)
    }

    fn judge(&self, fault: CommandFault, played: &Played) -> Option<Suspicion> {
        let comparison = self.baseline.comparison.borrow();
        Suspicion::of(played, fault, &comparison, self.pool.setup.policy)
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

/// Takes the number of further runs so far, and the time of one run.
fn may_run_again(runs: u32, run_time: Duration) -> bool {
    runs < MAX_FURTHER_RUNS && runs * run_time <= TIME_FOR_FURTHER_RUNS
}
