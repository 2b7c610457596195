//! Plays the sections of a scenario, and decides what a failed step means.
//!
//! A section is played `rounds` times. A round often assumes that the remembered leader stays, but a correct cluster
//! may elect another one at any time. So after such a change, or if a `given` does not hold, a failed round begins
//! again, up to `attempts` times in all. The result names that failure. A final error, such as a crash, a false
//! `always` from before the section, and any other failure end the run. A section with `schedule = true` follows the
//! rules of `schedules` instead.

use std::ops::Range;

use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::scenario::failure::{Concern, Failure, Mismatch};
use crate::trials::scenario::narration::Narration;
use crate::trials::scenario::played::SectionStart;
use crate::trials::scenario::player::error::FailedStep;
use crate::trials::scenario::player::observe::RememberedLeader;
use crate::trials::scenario::player::{Player, StepError};
use crate::trials::scenario::{Scenario, StepFailure};

impl<D: ClusterDriver> Player<'_, D> {
    /// Plays all steps, or those up to the first one that does not go as written.
    pub(super) async fn play_sections(&mut self, scenario: &Scenario) -> Result<(), FailedStep> {
        for (section, steps) in scenario.sections() {
            if section.otherwise && self.played.last_schedule_came_about() {
                continue;
            }
            self.played.sections.push(SectionStart {
                at: self.driver.now(),
                steps: steps.clone(),
            });

            if section.schedule {
                if self
                    .play_schedule(scenario, section, steps)
                    .await?
                    .is_break()
                {
                    return Ok(());
                }
            } else {
                for _ in 0..section.rounds {
                    self.play_round(scenario, steps.clone(), section.attempts)
                        .await?;
                }
            }
        }

        let evidence = self.check_evidence().await;
        evidence.map_err(|error| error.at(scenario.steps.len() - 1))
    }

    /// Fails if an `always` condition, the concurrent clients or a trigger have shown nothing by the last step.
    pub(super) async fn check_evidence(&mut self) -> Result<(), StepError> {
        self.end_always(0)?;
        self.workload.stop_clients().await;
        self.check_clients_were_served()?;
        self.check_triggers(0).await
    }

    async fn play_round(
        &mut self,
        scenario: &Scenario,
        steps: Range<usize>,
        mut attempts_left: usize,
    ) -> Result<(), FailedStep> {
        let earlier_conditions = self.always.len();
        let earlier_triggers = self.triggers.len();

        loop {
            self.leadership.remembered = RememberedLeader::None;
            let Err(FailedStep { position, error }) =
                self.play_steps(scenario, steps.clone()).await
            else {
                return Ok(());
            };

            // One more observation may show the real cause: a crash, or a new leader.
            let error = match self.observe().await {
                Err(cause) if cause.is_final => cause,
                _ => error,
            };

            attempts_left -= 1;
            let is_lasting = error.breaks_earlier_condition(earlier_conditions);
            let may_retry = !is_lasting && may_begin_again(&error, self.leadership.remembered);
            if attempts_left == 0 || !may_retry {
                return Err(self.excuse_overload(error).at(position));
            }

            self.report(&format!(
                "{}; the leader or the term has changed, so the section begins again",
                error.mismatch.what
            ));
            self.played.has_excused_failure |= !error.mismatch.is_missed;
            self.played.retried.push(StepFailure {
                line: error.line.unwrap_or(scenario.steps[position].line),
                what: error.mismatch.what,
            });

            self.always.truncate(earlier_conditions);
            self.heal_all().await.map_err(|error| error.at(position))?;
            self.triggers.truncate(earlier_triggers);
        }
    }

    /// Plays the steps at these positions once.
    pub(super) async fn play_steps(
        &mut self,
        scenario: &Scenario,
        steps: Range<usize>,
    ) -> Result<(), FailedStep> {
        for position in steps {
            let played = self.play_step(&scenario.steps[position]).await;
            played.map_err(|error| error.at(position))?;

            *self.played.times_played.entry(position).or_default() += 1;
        }
        Ok(())
    }

    /// Takes the blame off the nodes of a check if the machine was overloaded, and late messages can explain the error.
    pub(super) fn excuse_overload(&self, error: StepError) -> StepError {
        let is_excused = self.is_check
            && self.pace.is_overloaded()
            && may_come_from_delays(&error, self.leadership.remembered);
        if !is_excused {
            return error;
        }

        let what = &error.mismatch.what;
        let mut excuse = Mismatch::from(format!(
            "the machine was too busy to deliver messages in time; \
            try again with --jobs 1 ({what})"
        ));
        excuse.excused = Some(error.mismatch);
        excuse.into()
    }

    /// Logs the failure that ends the run, and adds its context.
    pub(super) fn report_failure(&self, scenario: &Scenario, failed: FailedStep) -> Box<Failure> {
        let line = failed.line(scenario);
        let FailedStep { position, error } = failed;
        self.report(&format!("line {line}: {}", error.mismatch.what));

        let steps_begun = if error.is_before_action {
            position
        } else {
            position + 1
        };
        Box::new(Failure {
            line,
            done: scenario.said_before(steps_begun),
            hint: hint(scenario, line, &error.mismatch),
            mismatch: *error.mismatch,
            since: self.acted_at,
            is_final: error.is_final,
        })
    }
}

/// Returns whether the round failed because the cluster has left the state that it assumes.
fn may_begin_again(error: &StepError, leader: RememberedLeader) -> bool {
    !error.is_final && (error.mismatch.is_missed || leader == RememberedLeader::Changed)
}

/// Late messages cause timeouts, elections and stale replicas, but no wrong answer from a leader that stays.
fn may_come_from_delays(error: &StepError, leader: RememberedLeader) -> bool {
    let is_wrong_answer = error.mismatch.concern == Concern::Answer && !error.mismatch.is_timeout;
    !error.is_final && (!is_wrong_answer || leader == RememberedLeader::Changed)
}

/// Returns the hint of the step in `line`, or else that of the check.
fn hint(scenario: &Scenario, line: usize, mismatch: &Mismatch) -> Option<Narration> {
    // The hints of a file are about the protocol, and would mislead after a crash.
    if matches!(mismatch.concern, Concern::Crash(_)) {
        return None;
    }

    scenario.hint(line)
}

#[cfg(test)]
mod tests {
    use super::RememberedLeader::{Changed, Unchanged};
    use super::*;

    fn wrong_answer() -> StepError {
        let text = || Narration::untranslated("");
        Mismatch::new(Concern::Answer, text(), text()).into()
    }

    #[test]
    fn wrong_answer_is_excused_only_by_a_change_of_leader() {
        assert!(!may_begin_again(&wrong_answer(), Unchanged));
        assert!(!may_come_from_delays(&wrong_answer(), Unchanged));

        assert!(may_begin_again(&wrong_answer(), Changed));
        assert!(may_come_from_delays(&wrong_answer(), Changed));
    }

    #[test]
    fn timeout_may_come_from_delays_but_does_not_restart_the_round() {
        let mut error = wrong_answer();
        error.mismatch.is_timeout = true;

        assert!(may_come_from_delays(&error, Unchanged));
        assert!(!may_begin_again(&error, Unchanged));
    }

    #[test]
    fn final_error_is_never_excused() {
        let mut error = wrong_answer();
        error.is_final = true;

        assert!(!may_begin_again(&error, Changed));
        assert!(!may_come_from_delays(&error, Changed));
    }
}
