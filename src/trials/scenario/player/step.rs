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
use crate::trials::scenario::failure::{Concern, Mismatch};
use crate::trials::scenario::format::Condition;
use crate::trials::scenario::narration::Narration;
use crate::trials::scenario::player::{Player, StepError, seconds};
use crate::trials::scenario::truth::Truth;
use crate::trials::scenario::{Action, Step, StepReport};

impl<D: ClusterDriver> Player<'_, D> {
    pub(super) async fn play_step(&mut self, step: &Step) -> Result<(), StepError> {
        // The step may be played again, so only a copy is adapted.
        let mut step = step.clone();
        self.scale_step(&mut step);
        self.adapt_to_attempt(&mut step);

        if let Some(narration) = step.narration() {
            (self.log)(&format!("\n{}", narration.english.trim()));
        }
        if let Err(mut error) = self.prepare(&step).await {
            error.is_before_action =
                step.action.is_fault_or_operation() || step.action.condition().is_some();
            return Err(error);
        }

        let began = self.driver.now();
        self.action_began = self.node_time();
        if step.action.is_fault_or_operation() {
            self.acted_at = began;
        }
        let performed = self.perform(&step).await;
        self.check_watched()?;
        let description = performed?;

        if step.measure {
            self.measure_failover();
        }
        if let Some(at_least) = step.at_least {
            check_duration(self.node_time() - self.action_began, at_least)?;
        }

        if let Some(what) = description {
            self.report(&what);
            self.played.steps.push(StepReport {
                line: step.line,
                at_ms: began / 1000,
                what,
            });
        }
        self.check_always().await
    }

    /// Does what comes before the action of a step.
    async fn prepare(&mut self, step: &Step) -> Result<(), StepError> {
        if step.one_leader_per_term {
            self.leadership.demand_one_leader_per_term(step.line);
        }

        if let Some(at) = step.at {
            self.wait_until(at).await?;
        }
        if let Some(table) = &step.awaits {
            self.await_named(table, step.timeout).await?;
        }
        if let Some(wait) = step.wait {
            self.wait_until(self.node_time() + self.step_time(wait, step))
                .await?;
        }

        // Without an action, `after` asserts its condition, as `eventually` does.
        let has_action = !step.action.only_waits();
        let names_nodes = step.remember || !step.bind.is_empty();
        let silence = self.silence(step, !has_action && !names_nodes);
        let awaited = match &step.after {
            Some(after) => Some(self.wait_for(after, step.timeout, silence).await?),
            None => None,
        };

        if names_nodes {
            self.name_nodes(step, awaited).await?;
        }
        if let Some(given) = &step.given {
            self.check_given(given, step.line).await?;
        }
        Ok(())
    }

    /// Carries out `remember` and `bind`. `awaited` is the observation in which `after` held.
    async fn name_nodes(
        &mut self,
        step: &Step,
        awaited: Option<ClusterObservation>,
    ) -> Result<(), StepError> {
        let observed = match awaited {
            // The awaited state may already be over, so the names go to the nodes that were seen then.
            Some(observed) => observed,
            None if step.bind.is_empty() => self.observe().await?,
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
        Ok(self.selectors.bind(&step.bind, &observed, named_alone)?)
    }

    /// Fails if the cluster is not in the state that the step assumes.
    async fn check_given(&mut self, given: &Condition, line: usize) -> Result<(), StepError> {
        let observed = self.observe().await?;
        let unmet = match self.evaluate(given, &observed).await {
            Truth::True => return Ok(()),
            // A correct program may give no status while one of its own requests waits.
            Truth::Unobserved(_) if self.is_check && !observed.silent.is_empty() => {
                let silent = observed.silent[0].clone();
                self.played.hidden_waits.insert(line, silent);
                return Ok(());
            }
            Truth::False(unmet) | Truth::Unobserved(unmet) => unmet,
        };

        let mut error = StepError::unobserved(unmet.what);
        error.mismatch.is_missed = true;
        Err(error)
    }

    /// Performs the action of a step, and describes it. A step that only waits has no description.
    async fn perform(&mut self, step: &Step) -> Result<Option<String>, StepError> {
        let description = match &step.action {
            Action::Wait => return Ok(None),
            Action::Fault(Fault::Kill { nodes, disk }) => self.kill(nodes, *disk).await?,
            Action::Fault(fault) => self.inject_fault(fault, step).await?,
            Action::Resume(nodes) => self.resume(nodes).await?,
            Action::Heal(name) => self.heal(name.as_deref()).await?,
            Action::Revive(nodes, force_voter) => self.revive(nodes, *force_voter).await?,
            Action::Add => {
                self.operate(AdminOperation::Add, None).await?;
                "a node is added".to_owned()
            }
            Action::Remove(target) => {
                let node = self.resolve_one(target).await?;
                self.operate(AdminOperation::Remove, Some(&node)).await?;
                format!("{node} is removed")
            }
            Action::Transfer(target) => {
                let node = self.resolve_one(target).await?;
                self.operate(AdminOperation::Transfer, Some(&node)).await?;
                format!("leadership is handed over to {node}")
            }
            Action::Operation(operation) if step.background => {
                self.start_operation(operation).await?
            }
            Action::Operation(operation) => self.run_operation(operation, step.timeout).await?,
            Action::Eventually(condition) => self.eventually(condition, step).await?,
            Action::Always(condition) => return self.always(condition, step).await,
            Action::Time(change) => self.change_time(change).await?,
            Action::Trigger(table) => self.arm(table, step).await?,
            Action::Pass(label) => self.let_pass(label).await?,
            Action::Release(label) => self.release(label, step.timeout).await?,
            Action::Elects(nodes) => {
                let elected = self.wait_for_election(nodes, step.max_terms, step.timeout);
                elected.await?.describe()
            }
            Action::Http(http) => self.run_http(http, step.timeout).await?,
            Action::Clients(clients) => {
                let pause = self.step_time(clients.pause(), step);
                self.start_clients(clients, pause, step.timeout).await?
            }
        };
        Ok(Some(description))
    }
}

/// Checks the key `at-least`.
fn check_duration(took: Micros, at_least: Micros) -> Result<(), StepError> {
    if took >= at_least {
        return Ok(());
    }

    let took = seconds(took);
    let at_least = seconds(at_least);
    let expected = Narration::new(|lang| {
        say!(
            lang,
            "at least {at_least} s",
            "au moins {at_least} s",
            at_least
        )
    });
    let seen =
        Narration::new(|lang| say!(lang, "done after {took} s", "terminé après {took} s", took));

    let what = format!("{}; expected {}", seen.english, expected.english);
    Err(Mismatch::new(Concern::Answer, expected, seen)
        .worded(what)
        .into())
}
