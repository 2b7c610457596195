//! Runs the command without faults. The requests of that run become the points, and its duration sets the timeouts.
//!
//! One run is not always enough. On a shared server, the first run may leave data that changes the second. And in a
//! protocol that the proxy cannot read, a point only counts [turns](super::traffic), so two runs must agree on those.
//!
//! Three loops repeat the command, each inside the previous one:
//!
//! 1. `baseline` starts again with another form of the URL after a failure.
//! 2. `repeat_until_confirmed` collects successful runs until there are enough, and their turns agree.
//! 3. `run_without_faults` retries a failed run if a connection without encryption was refused.

use std::time::Duration;

use tokio::time::Instant;

use crate::external::points::attempt::ATTEMPTS_WITH_TURNS;
use crate::external::points::run::{Failure, Run, RunError};
use crate::external::points::runner::Runner;
use crate::external::points::schedule::{MIN_LIMIT, Progress};
use crate::external::points::traffic::{confirm_turns, has_turns};
use crate::external::points::urls::UrlForms;
use crate::external::servers::Servers;

const MIN_ABSENCE: Duration = Duration::from_secs(2);
/// A run with a fault may take so many times as long as the baseline, besides [`MIN_LIMIT`] and the fault itself.
const SLOWDOWN: u32 = 10;

/// The run without faults, and the times that follow from it.
pub(crate) struct Baseline {
    pub(crate) run: Run,
    /// The first run without faults, unless that is `run`.
    pub(crate) first: Option<Run>,
    /// False if [`ATTEMPTS_WITH_TURNS`] runs within the budget gave no two with the same turns. So true does not prove
    /// that the turns agree: the budget may have ended first.
    pub(crate) is_repeatable: bool,
    /// How long a fault lasts.
    pub(crate) absence: Duration,
    /// The timeout of a run with a fault.
    pub(crate) limit: Duration,
    /// How long that run took with the start and the end of its cluster.
    pub(crate) whole_run: Duration,
}

impl Runner<'_> {
    /// Runs the command without faults, and changes `urls` until that succeeds. Returns `None` after an interruption.
    pub(crate) async fn baseline(
        &self,
        urls: &UrlForms,
        progress: &dyn Progress,
    ) -> Result<Option<Baseline>, RunError> {
        loop {
            match self.repeat_until_confirmed().await {
                Ok(baseline) => return Ok(baseline),
                Err(error) => urls.change_after(error, self.setup.budget, progress)?,
            }
        }
    }

    /// Runs the command until its last run can serve as the baseline. Returns `None` after an interruption.
    async fn repeat_until_confirmed(&self) -> Result<Option<Baseline>, RunError> {
        let min_runs = self.data().runs_without_faults();
        let mut earlier: Vec<Run> = Vec::new();

        loop {
            let began = Instant::now();
            let Some(mut run) = self.run_without_faults(earlier.len()).await? else {
                return Ok(None);
            };
            let whole_run = began.elapsed();

            let count = earlier.len() + 1;
            let turns_agree = reconcile_turns(&mut run, &earlier, min_runs);
            let is_confirmed = turns_agree && count >= min_runs;

            // The schedule has the same budget, and starts no point after its end. The sweep then cannot pass, so the
            // turns need no doubt of their own.
            let is_repeatable = is_confirmed || self.setup.budget.is_spent();

            // If the turns keep changing, the sweep goes on with the last run, and reports a doubt.
            if is_repeatable || count >= ATTEMPTS_WITH_TURNS {
                let absence = self.absence();
                return Ok(Some(Baseline {
                    first: earlier.into_iter().next(),
                    is_repeatable,
                    limit: self.timeout_with_fault(absence, run.took),
                    absence,
                    whole_run,
                    run,
                }));
            }
            earlier.push(run);
        }
    }

    /// By default, a node stays away long enough for the others to elect a leader.
    fn absence(&self) -> Duration {
        let two_failovers = 2 * self.setup.launch.failover();
        self.setup.absence.unwrap_or(MIN_ABSENCE.max(two_failovers))
    }

    /// Returns the timeout that the user has given, or else a default in whole seconds.
    fn timeout_with_fault(&self, absence: Duration, usual_time: Duration) -> Duration {
        let default = MIN_LIMIT + absence + SLOWDOWN * usual_time;
        self.setup
            .timeout
            .unwrap_or(Duration::from_secs(default.as_secs()))
    }

    /// Fails unless the command succeeds. Returns `None` after an interruption.
    async fn run_without_faults(&self, earlier_successes: usize) -> Result<Option<Run>, RunError> {
        let limit = self
            .setup
            .timeout
            .unwrap_or(self.setup.budget.first_limit());
        let servers = self.setup.launch.servers();

        loop {
            let error_or_interruption = match self.run(None, limit).await {
                Ok(Some(run)) if run.ending.is_success() => {
                    return self.data().check_success(&run).map(|()| Some(run));
                }
                Ok(Some(run)) => Err(self.data().failure_without_faults(&run, earlier_successes)),
                other => other,
            };

            // If the proxy has declined encryption that a server requires, the next run gets it. Each server switches
            // at most once, so the loop ends.
            let has_switched_to_encryption = servers.is_some_and(Servers::accept_refusals);
            if !has_switched_to_encryption {
                return error_or_interruption;
            }
        }
    }

    /// Runs the command without faults again. Returns `None` if it succeeds, or if the sweep ends first.
    pub(crate) async fn fails_without_faults(
        &self,
        baseline: &Baseline,
    ) -> Result<Option<Failure>, RunError> {
        if self.setup.budget.is_spent() {
            return Ok(None);
        }

        let run = self.run(None, baseline.limit).await?;
        Ok(run.and_then(|run| run.failure()))
    }
}

/// Returns whether `run` needs no confirmation, or an `earlier` run took the same turns. In the second case, erases
/// from `run` the sizes in which the two differ.
fn reconcile_turns(run: &mut Run, earlier: &[Run], min_runs: usize) -> bool {
    // A run beyond `min_runs` follows one with unconfirmed turns, so it needs a match even if it has no turns.
    let is_extra_run = earlier.len() >= min_runs;
    if !has_turns(&run.requests) && !is_extra_run {
        return true;
    }

    earlier
        .iter()
        .any(|other| confirm_turns(&other.requests, &mut run.requests))
}
