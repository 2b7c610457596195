//! Plays a schedule: a section whose steps try to bring the nodes into a certain situation.
//!
//! Correct nodes may evade that, for example because another one wins an election. So a step that does not go as
//! written ends only the attempt, and never counts against the nodes. Only what clients saw, two leaders of one term,
//! a crash, or a cluster that does not recover can do that.

use std::ops::Range;

use crate::base::task;
use crate::base::types::NodeId;
use crate::base::value::Key;
use crate::model::plan::Micros;
use crate::trials::chaos::losses::Losses;
use crate::trials::chaos::verdict::{Judge, Verdict};
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::cluster_observation::{Agreement, Liveness};
use crate::trials::scenario::extras::{Script, Section, StepExtras};
use crate::trials::scenario::findings::{PlayedSchedule, ScheduleOutcome};
use crate::trials::scenario::format::ConditionTable;
use crate::trials::scenario::plan;
use crate::trials::scenario::player::{Player, StepError};
use crate::trials::scenario::script::{Step, StepAction};

/// A step of a schedule waits for so many failovers, because the next attempt is cheaper than a long wait.
const PATIENCE: Micros = 4;
const MIN_PATIENCE: Micros = 2_000_000;
/// One closed connection may come from a stall of the machine.
const MIN_ABANDONED: usize = 2;

/// The attempt that is being played.
#[derive(Clone, Copy)]
pub(super) struct Attempt {
    /// Counts from 1 over all schedules of the run.
    number: usize,
    pub(super) is_abandoned: bool,
}

impl<D: ClusterDriver> Player<'_, D> {
    /// Returns whether the run should go on, which it need not once the promise is broken.
    pub(super) async fn schedule(
        &mut self,
        script: &Script,
        section: Section,
        steps: Range<usize>,
    ) -> Result<bool, (usize, StepError)> {
        let (mut rounds, mut abandoned, mut why, mut is_broken) = (0, 0, String::new(), false);
        for _ in 0..section.attempts.max(section.rounds) {
            let had_clients = !self.clients.is_empty();
            match self.attempt(script, steps.clone()).await? {
                ScheduleOutcome::CameAbout => rounds += 1,
                ScheduleOutcome::Abandoned => abandoned += 1,
                ScheduleOutcome::Missed(cause) => why = cause,
            }
            is_broken = self.has_broken_promise(script).await;
            if is_broken {
                self.report(
                    "the operations so far violate the guarantee, so the remaining steps are skipped",
                );
                break;
            }
            self.recover(script.steps[steps.start].timeout)
                .await
                .map_err(|error| (steps.end - 1, self.unless_overloaded(error)))?;
            if !had_clients {
                self.stop_clients().await;
            }
            if rounds == section.rounds || (rounds == 0 && abandoned == MIN_ABANDONED) {
                break;
            }
        }
        let first = &script.steps[steps.start];
        let played = PlayedSchedule {
            line: first.line,
            say: first.narration.clone(),
            outcome: match (rounds, abandoned) {
                (1.., _) => ScheduleOutcome::CameAbout,
                _ if self.pace.is_overloaded() => ScheduleOutcome::Missed(BUSY.to_owned()),
                (_, MIN_ABANDONED..) => ScheduleOutcome::Abandoned,
                _ if why.is_empty() => ScheduleOutcome::Missed(CLOSED.to_owned()),
                _ => ScheduleOutcome::Missed(why),
            },
        };
        match self
            .findings
            .schedules
            .last_mut()
            .filter(|_| section.otherwise)
        {
            Some(earlier) if played.outcome == ScheduleOutcome::CameAbout => *earlier = played,
            Some(earlier) => earlier.outcome = played.outcome.max(earlier.outcome.clone()),
            None => self.findings.schedules.push(played),
        }
        Ok(!is_broken)
    }

    async fn attempt(
        &mut self,
        script: &Script,
        steps: Range<usize>,
    ) -> Result<ScheduleOutcome, (usize, StepError)> {
        self.attempts += 1;
        self.attempt = Some(Attempt {
            number: self.attempts,
            is_abandoned: false,
        });
        self.selectors.named_alone.clear();
        let (lasting, mut stopped) = (self.always.len(), None);
        for position in steps.clone() {
            if let Err(error) = self
                .step(&script.steps[position], &script.extras[position])
                .await
            {
                stopped = Some((position, error));
                break;
            }
        }
        self.always.truncate(lasting);
        if stopped.is_none() {
            let unfired = self.check_triggers().await.err();
            stopped = unfired.map(|error| (steps.end - 1, error));
        }
        let is_abandoned = self
            .attempt
            .take()
            .is_some_and(|attempt| attempt.is_abandoned);
        let Some((position, error)) = stopped else {
            return Ok(match is_abandoned {
                true => ScheduleOutcome::Abandoned,
                false => ScheduleOutcome::CameAbout,
            });
        };
        if error.is_final {
            return Err((position, error));
        }
        let why = format!(
            "line {}: {}",
            error.line.unwrap_or(script.steps[position].line),
            error.mismatch.what
        );
        self.report(&format!("{why}; this attempt ends"));
        Ok(ScheduleOutcome::Missed(why))
    }

    /// Shortens the waits of a step, and gives each attempt keys of its own, so that it hides no earlier loss.
    pub(super) fn adapt_to_attempt(&self, step: &mut Step, extras: &mut StepExtras) {
        let Some(Attempt { number, .. }) = self.attempt else {
            return;
        };
        let patience = MIN_PATIENCE.max(PATIENCE * self.failover());
        step.timeout = if extras.has_within {
            patience.max(step.timeout)
        } else {
            patience
        };
        if number == 1 {
            return;
        }
        let mut keys: Vec<&mut String> = step
            .after
            .iter_mut()
            .filter_map(ConditionTable::key_mut)
            .collect();
        keys.extend(extras.trigger.iter_mut().flat_map(|it| &mut it.key));
        keys.extend(extras.clients.iter_mut().flat_map(|it| &mut it.keys));
        match &mut step.action {
            StepAction::Operation(it) => {
                it.key = Key::new(&format!("{}-{number}", it.key.as_str()))
            }
            StepAction::Eventually(it) | StepAction::Always(it) => keys.extend(it.key_mut()),
            _ => {}
        }
        keys.into_iter()
            .for_each(|key| *key += &format!("-{number}"));
    }

    /// Heals all faults, revives all nodes, and waits until they follow one leader.
    async fn recover(&mut self, within: Micros) -> Result<(), StepError> {
        self.heal_all().await?;
        self.triggers.clear();
        let observed = self.observe().await?;
        let dead = observed
            .nodes
            .iter()
            .filter(|node| node.state == Liveness::Dead);
        let dead: Vec<NodeId> = dead.map(|node| node.id.clone()).collect();
        if !dead.is_empty() {
            self.revive_nodes(dead, &observed, false).await?;
        }
        let recovered = ConditionTable {
            settled: observed.agreement != Agreement::Nothing,
            up: Some(observed.nodes.len()),
            ..ConditionTable::default()
        };
        self.wait_for(&recovered, within).await.map(drop)
    }

    /// Judges the operations so far. Those that still run count as unknown, so later events cannot undo a violation.
    async fn has_broken_promise(&self, script: &Script) -> bool {
        let (plan, store) = (plan(script, self.seed), self.driver.store().cloned());
        let run = self.recorder.lock().run.clone();
        let judge =
            move || Judge::new(&plan, store.as_ref()).observations(&run, &Losses::default());
        matches!(task::run_blocking(judge).await, Ok(Verdict::Broken(_)))
    }
}

const BUSY: &str = "the machine was too busy to run its steps in time";
pub(super) const CLOSED: &str =
    "the nodes had closed their connections before the held messages arrived";
