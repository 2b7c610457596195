//! Plays one step: it waits, gives names to nodes, performs its action, and reports it.
//!
//! Before the action, the keys of a step take effect in this order: `at`, `await`, `wait`, `after`, `remember`, `bind`
//! and `given`.

use crate::base::event::event_text::say;
use crate::model::faults::Fault;
use crate::model::faults::target::Target;
use crate::model::plan::{AdminOperation, Micros};
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::scenario::extras::{ExtraAction, StepExtras};
use crate::trials::scenario::failure::{Concern, Mismatch};
use crate::trials::scenario::format::ConditionTable;
use crate::trials::scenario::narration::Narration;
use crate::trials::scenario::player::{Player, StepError, StepReport, seconds};
use crate::trials::scenario::script::{Step, StepAction};
use crate::trials::scenario::truth::Truth;

impl<D: ClusterDriver> Player<'_, D> {
    pub(super) async fn play_step(
        &mut self,
        step: &Step,
        extras: &StepExtras,
    ) -> Result<(), StepError> {
        // The step may be played again, so only a copy is adapted.
        let mut step = step.clone();
        let mut extras = extras.clone();
        self.scale_step(&mut step, &mut extras);
        self.adapt_to_attempt(&mut step, &mut extras);

        if let Some(narration) = &step.narration {
            (self.log)(&format!("\n{}", narration.english.trim()));
        }
        if let Err(mut error) = self.prepare(&step, &extras).await {
            error.is_before_action = step.action != StepAction::Nothing;
            return Err(error);
        }

        let began = self.driver.now();
        self.action_began = self.node_time();
        if is_fault_or_operation(&step.action) {
            self.acted_at = began;
        }
        let performed = self.perform(&step, &extras).await;
        self.check_watched()?;
        let description = performed?;

        if extras.measure {
            self.measure_failover();
        }
        if let Some(at_least) = step.at_least {
            check_duration(self.node_time() - self.action_began, at_least)?;
        }

        if let Some(what) = description {
            self.report(&what);
            self.steps.push(StepReport {
                line: step.line,
                at_ms: began / 1000,
                what,
            });
        }
        self.check_always().await
    }

    /// Does what comes before the action of a step.
    async fn prepare(&mut self, step: &Step, extras: &StepExtras) -> Result<(), StepError> {
        if extras.one_leader_per_term {
            self.leadership.demand_one_leader_per_term(step.line);
        }

        if let Some(at) = step.at {
            self.wait_until(at).await?;
        }
        if let Some(table) = &extras.awaits {
            self.await_named(table, step.timeout).await?;
        }
        if let Some(wait) = extras.wait {
            self.wait_until(self.node_time() + self.step_time(wait.micros(), extras))
                .await?;
        }

        // Without an action, `after` asserts its condition, as `eventually` does.
        let has_action = step.action != StepAction::Nothing || extras.action().is_some();
        let names_nodes = step.remember || !extras.bind.is_empty();
        let silence = self.silence(step, !has_action && !names_nodes);
        let awaited = match &step.after {
            Some(after) => Some(self.wait_for(after, step.timeout, silence).await?),
            None => None,
        };

        if names_nodes {
            self.name_nodes(step, extras, awaited).await?;
        }
        if let Some(given) = &extras.given {
            self.check_given(given, step.line).await?;
        }
        Ok(())
    }

    /// Carries out `remember` and `bind`. `awaited` is the observation in which `after` held.
    async fn name_nodes(
        &mut self,
        step: &Step,
        extras: &StepExtras,
        awaited: Option<ClusterObservation>,
    ) -> Result<(), StepError> {
        let observed = match awaited {
            // The awaited state may already be over, so the names go to the nodes that were seen then.
            Some(observed) => observed,
            None if extras.bind.is_empty() => self.observe().await?,
            None => {
                self.wait_for_election(&[Target::All], None, step.timeout)
                    .await?
            }
        };

        if step.remember {
            self.remember_leader(&observed)?;
        }

        let named_alone = self
            .attempt
            .as_mut()
            .map(|attempt| &mut attempt.named_alone);
        Ok(self.selectors.bind(&extras.bind, &observed, named_alone)?)
    }

    /// Fails if the cluster is not in the state that the step assumes.
    async fn check_given(&mut self, given: &ConditionTable, line: usize) -> Result<(), StepError> {
        let observed = self.observe().await?;
        let unmet = match self.evaluate(given, &observed).await {
            Truth::True => return Ok(()),
            // A correct program may give no status while one of its own requests waits.
            Truth::Unobserved(_) if self.is_check && !observed.silent.is_empty() => {
                let silent = observed.silent[0].clone();
                self.findings.hidden_waits.insert(line, silent);
                return Ok(());
            }
            Truth::False(unmet) | Truth::Unobserved(unmet) => unmet,
        };

        let mut error = StepError::unobserved(unmet.what);
        error.mismatch.is_missed = true;
        Err(error)
    }

    /// Performs the action of a step, and describes it. A step that only waits has no description.
    async fn perform(
        &mut self,
        step: &Step,
        extras: &StepExtras,
    ) -> Result<Option<String>, StepError> {
        let description = match &step.action {
            StepAction::Nothing => return self.perform_extra(step, extras).await,
            StepAction::Fault(Fault::Kill { nodes, disk }) => self.kill(nodes, *disk).await?,
            StepAction::Fault(fault) => self.inject_fault(fault, step, &extras.of_links()).await?,
            StepAction::Resume(nodes) => self.resume(nodes).await?,
            StepAction::Heal(name) => self.heal(name.as_deref()).await?,
            StepAction::Revive(nodes, force_voter) => self.revive(nodes, *force_voter).await?,
            StepAction::Add => {
                self.operate(AdminOperation::Add, None).await?;
                "a node is added".to_owned()
            }
            StepAction::Remove(target) => {
                let node = self.resolve_one(target).await?;
                self.operate(AdminOperation::Remove, Some(&node)).await?;
                format!("{node} is removed")
            }
            StepAction::Transfer(target) => {
                let node = self.resolve_one(target).await?;
                self.operate(AdminOperation::Transfer, Some(&node)).await?;
                format!("leadership is handed over to {node}")
            }
            StepAction::Operation(operation) if extras.background => {
                self.start_operation(operation).await?
            }
            StepAction::Operation(operation) => self.run_operation(operation, step.timeout).await?,
            StepAction::Eventually(condition) => self.eventually(condition, step).await?,
            StepAction::Always(condition) => return self.always(condition, step).await,
        };
        Ok(Some(description))
    }

    /// Performs an action for which [`StepAction`] has no variant. A step has at most one.
    async fn perform_extra(
        &mut self,
        step: &Step,
        extras: &StepExtras,
    ) -> Result<Option<String>, StepError> {
        let Some(action) = extras.action() else {
            return Ok(None);
        };

        let description = match action {
            ExtraAction::Time(change) => self.change_time(change).await?,
            ExtraAction::Trigger(table) => self.arm(table, step).await?,
            ExtraAction::Pass(label) => self.let_pass(label).await?,
            ExtraAction::Release(label) => self.release(label, step.timeout).await?,
            ExtraAction::Elects(nodes) => {
                let elected = self.wait_for_election(&nodes.0, extras.max_terms, step.timeout);
                elected.await?.describe()
            }
            ExtraAction::Http(http) => self.run_http(http, step.timeout).await?,
            ExtraAction::Clients(clients) => {
                let pause = self.step_time(clients.pause(), extras);
                self.start_clients(clients, pause, step.timeout).await?
            }
        };
        Ok(Some(description))
    }
}

fn is_fault_or_operation(action: &StepAction) -> bool {
    !matches!(
        action,
        StepAction::Nothing | StepAction::Eventually(_) | StepAction::Always(_)
    )
}

/// Checks the key `at-least`.
fn check_duration(took: Micros, at_least: Micros) -> Result<(), StepError> {
    if took >= at_least {
        return Ok(());
    }

    let took = seconds(took);
    let at_least = seconds(at_least);
    let expected =
        Narration::new(|lang| say!(lang, "at least {at_least} s", "au moins {at_least} s"));
    let seen = Narration::new(|lang| say!(lang, "done after {took} s", "terminé après {took} s"));

    let what = format!("{}; expected {}", seen.english, expected.english);
    Err(Mismatch::new(Concern::Answer, expected, seen)
        .worded(what)
        .into())
}
