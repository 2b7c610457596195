//! Plays a schedule: a section whose steps try to bring the nodes into a certain situation.
//!
//! Correct nodes may evade that, for example because another one wins an election. So a step that does not go as
//! written ends only the attempt, and never counts against the nodes. Only what clients saw, two leaders of one term,
//! a crash, an answer that breaks the contract, an `always` from before the schedule, or a cluster that does not
//! recover can do that.
//!
//! After each attempt the player judges the history, and lets the cluster recover. [`Attempts`] decides whether
//! another attempt follows, and what the schedule has achieved.

use std::ops::{ControlFlow, Range};

use crate::base::task;
use crate::base::types::NodeId;
use crate::base::value::Key;
use crate::model::plan::Micros;
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::cluster_observation::{Agreement, ClusterObservation, Liveness};
use crate::trials::scenario::format::Condition;
use crate::trials::scenario::played::{Attempts, PlayedSchedule, ScheduleOutcome};
use crate::trials::scenario::player::error::FailedStep;
use crate::trials::scenario::player::waits::Silence;
use crate::trials::scenario::player::{Player, StepError};
use crate::trials::scenario::step::{Section, StepKey};
use crate::trials::scenario::verdict::judge_for;
use crate::trials::scenario::{Action, Scenario, Step, plan};

/// A step of a schedule times out after so many failovers, because the next attempt is cheaper than a long wait.
const TIMEOUT_FAILOVERS: Micros = 4;
const MIN_TIMEOUT: Micros = 2_000_000;
/// So many abandoned attempts show a habit of the nodes. A single one may come from a stall of the machine.
const MIN_ABANDONED: usize = 2;

const BUSY: &str = "the machine was too busy to run its steps in time";
pub(super) const CLOSED: &str =
    "the nodes had closed their connections before the held messages arrived";

/// The attempt that is being played.
#[derive(Default)]
pub(super) struct ScheduleAttempt {
    /// Counts from 1 over all schedules of the run.
    number: usize,
    /// A hold was released, and its receivers had closed their connections.
    pub(super) is_abandoned: bool,
    /// The nodes that `bind` has given a name of their own. Later names prefer other nodes.
    pub(super) named_alone: Vec<NodeId>,
    pub(super) latest_observation: Option<ClusterObservation>,
}

impl Attempts {
    fn add(&mut self, outcome: ScheduleOutcome) {
        match outcome {
            ScheduleOutcome::CameAbout => self.completed += 1,
            ScheduleOutcome::Abandoned => self.abandoned += 1,
            ScheduleOutcome::Missed(why) => self.misses.push(why),
        }
    }

    /// Returns whether the schedule has come about often enough, or never will.
    fn is_decided(&self) -> bool {
        self.completed == self.rounds || (self.completed == 0 && self.abandoned == MIN_ABANDONED)
    }

    fn outcome(&self) -> ScheduleOutcome {
        if self.completed > 0 {
            ScheduleOutcome::CameAbout
        } else if self.abandoned >= MIN_ABANDONED {
            ScheduleOutcome::Abandoned
        } else {
            let why = self.misses.last().map_or(CLOSED, String::as_str);
            ScheduleOutcome::Missed(why.to_owned())
        }
    }
}

impl<D: ClusterDriver> Player<'_, D> {
    /// Returns `Break` once the history violates the guarantee, because no later step can undo that.
    pub(super) async fn play_schedule(
        &mut self,
        scenario: &Scenario,
        section: Section,
        steps: Range<usize>,
    ) -> Result<ControlFlow<()>, FailedStep> {
        let first_step = &scenario.steps[steps.start];
        let mut tally = Attempts {
            rounds: section.rounds,
            ..Attempts::default()
        };
        let earlier_triggers = self.triggers.len();

        for _ in 0..section.attempts.max(section.rounds) {
            let had_clients = self.workload.has_clients();
            tally.add(self.play_attempt(scenario, steps.clone()).await?);

            if self.has_broken_promise(scenario).await {
                self.report(
                    "the operations so far violate the guarantee, \
                    so the remaining steps are skipped",
                );
                self.record_schedule(section, first_step, tally);
                return Ok(ControlFlow::Break(()));
            }

            if let Err(error) = self.recover(first_step.timeout).await {
                return Err(self.excuse_overload(error).at(steps.end - 1));
            }
            self.triggers.truncate(earlier_triggers);

            // Clients from before the schedule keep running, and those of the attempt end with it.
            if !had_clients {
                self.workload.stop_clients().await;
            }
            if tally.is_decided() {
                break;
            }
        }

        self.record_schedule(section, first_step, tally);
        Ok(ControlFlow::Continue(()))
    }

    fn record_schedule(&mut self, section: Section, first_step: &Step, tally: Attempts) {
        let mut outcome = tally.outcome();
        if outcome != ScheduleOutcome::CameAbout && self.pace.is_overloaded() {
            outcome = ScheduleOutcome::Missed(BUSY.to_owned());
        }

        let played = PlayedSchedule {
            line: first_step.line,
            say: first_step.narration(),
            outcome,
            attempts: tally,
        };
        if section.otherwise {
            self.played.add_fallback(played);
        } else {
            self.played.schedules.push(played);
        }
    }

    /// Plays the steps once. Fails only with an error that counts against the nodes.
    async fn play_attempt(
        &mut self,
        scenario: &Scenario,
        steps: Range<usize>,
    ) -> Result<ScheduleOutcome, FailedStep> {
        self.attempts += 1;
        self.attempt = Some(ScheduleAttempt {
            number: self.attempts,
            ..ScheduleAttempt::default()
        });

        let earlier_conditions = self.always.len();
        let earlier_triggers = self.triggers.len();
        let mut played = self.play_steps(scenario, steps.clone()).await;
        if played.is_ok() {
            let shown = self.end_always(earlier_conditions);
            let fired = self.check_triggers(earlier_triggers).await;
            played = shown.and(fired).map_err(|error| error.at(steps.end - 1));
        }
        self.always.truncate(earlier_conditions);

        let attempt = self.attempt.take().expect("no step ends the attempt");
        match played {
            Ok(()) if attempt.is_abandoned => Ok(ScheduleOutcome::Abandoned),
            Ok(()) => Ok(ScheduleOutcome::CameAbout),
            Err(failed) if failed.error.is_final => Err(failed),
            Err(failed) if failed.error.breaks_earlier_condition(earlier_conditions) => Err(failed),
            Err(failed) => {
                let why = format!(
                    "line {}: {}",
                    failed.line(scenario),
                    failed.error.mismatch.what
                );
                self.report(&format!("{why}; this attempt ends"));
                Ok(ScheduleOutcome::Missed(why))
            }
        }
    }

    /// Shortens the waits of a step, and gives each attempt keys of its own, so that it hides no earlier loss.
    pub(super) fn adapt_to_attempt(&self, step: &mut Step) {
        let Some(attempt) = &self.attempt else {
            return;
        };

        let timeout = MIN_TIMEOUT.max(TIMEOUT_FAILOVERS * self.failover());
        step.timeout = if step.has(StepKey::Within) {
            timeout.max(step.timeout)
        } else {
            timeout
        };

        if attempt.number > 1 {
            append_to_keys(step, &format!("-{}", attempt.number));
        }
    }

    /// Heals all faults, revives all nodes, and waits until they follow one leader.
    async fn recover(&mut self, within: Micros) -> Result<(), StepError> {
        self.heal_all().await?;

        let observed = self.observe().await?;
        let dead = observed
            .nodes
            .iter()
            .filter(|node| node.state == Liveness::Dead);
        let dead: Vec<NodeId> = dead.map(|node| node.id.clone()).collect();
        if !dead.is_empty() {
            self.revive_nodes(dead, &observed, false).await?;
        }

        let recovered = Condition {
            settled: (observed.agreement != Agreement::Nothing).then_some(true),
            up: Some(observed.nodes.len()),
            ..Condition::default()
        };
        self.wait_for(&recovered, within, Silence::Blocks).await?;
        Ok(())
    }

    /// Judges the operations so far. Those that still run count as unknown, so later events cannot undo a violation.
    async fn has_broken_promise(&self, scenario: &Scenario) -> bool {
        if !scenario.is_judged() {
            return false;
        }

        let plan = plan(scenario, self.seed);
        let store = self.driver.store().clone();
        let run = self.recorder.lock().run.clone();

        let judge = move || judge_for(&plan, &store).has_violating_reads(&run);
        task::run_blocking(judge).await.unwrap_or(false)
    }
}

/// Appends `suffix` to the keys of a step's operation, `after`, `given`, `eventually`, `always`, trigger and clients.
fn append_to_keys(step: &mut Step, suffix: &str) {
    let mut keys: Vec<&mut String> = Vec::new();
    keys.extend(step.after.as_mut().and_then(Condition::key_mut));
    keys.extend(step.given.as_mut().and_then(Condition::key_mut));

    match &mut step.action {
        Action::Operation(operation) => {
            operation.key = Key::new(&format!("{}{suffix}", operation.key.as_str()));
        }
        Action::Eventually(condition) | Action::Always(condition) => {
            keys.extend(condition.key_mut());
        }
        Action::Trigger(trigger) => keys.extend(&mut trigger.key),
        Action::Clients(clients) => keys.extend(&mut clients.keys),
        _ => {}
    }

    for key in keys {
        key.push_str(suffix);
    }
}

#[cfg(test)]
mod tests {
    use super::ScheduleOutcome::{Abandoned, CameAbout};
    use super::*;

    #[test]
    fn schedule_of_two_rounds_is_decided_by_two_completed_or_two_abandoned_attempts() {
        let missed = |why: &str| ScheduleOutcome::Missed(why.to_owned());

        for (attempts, is_decided, expected) in [
            (vec![CameAbout, missed("a")], false, CameAbout),
            (vec![CameAbout, CameAbout], true, CameAbout),
            (vec![CameAbout, Abandoned, Abandoned], false, CameAbout),
            (vec![Abandoned, missed("a"), Abandoned], true, Abandoned),
            (
                vec![missed("a"), missed("b"), Abandoned],
                false,
                missed("b"),
            ),
            (vec![Abandoned], false, missed(CLOSED)),
        ] {
            let mut tally = Attempts {
                rounds: 2,
                ..Attempts::default()
            };
            for outcome in attempts.clone() {
                tally.add(outcome);
            }

            assert_eq!(tally.is_decided(), is_decided, "{attempts:?}");
            assert_eq!(tally.outcome(), expected, "{attempts:?}");
        }
    }
}
