//! The steps that arm a trigger, wait for a trigger or a hold, and end a hold.
//!
//! A *trigger* injects a fault at a certain request or term. A *hold* keeps messages in flight until a step releases
//! it. Both live in the cluster, so the player polls the control API for their state. A step refers to them by a label:
//! the `name` that the file gives them.

use crate::base::types::NodeId;
use crate::client::control::ControlClient;
use crate::model::faults::target::targets;
use crate::model::plan::Micros;
use crate::model::wire::faults::HoldState;
use crate::model::wire::triggers::{ClientRequest, OF_CANDIDATE, OF_LEADER, TriggerState};
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::observer::describe_error;
use crate::trials::scenario::Step;
use crate::trials::scenario::format::{AwaitTable, TriggerTable};
use crate::trials::scenario::played::Candidates;
use crate::trials::scenario::player::schedules::CLOSED;
use crate::trials::scenario::player::{Player, StepError, seconds};

/// The next step should follow an event before a node gives up on its request.
const EVENT_INTERVAL: Micros = 3_000;
/// After so many queries the player also observes the nodes, which takes much longer.
const QUERIES_PER_POLL: usize = 20;

/// How long `heal` waits for the trigger that it names.
const FIRING_TIME: Micros = 1_000_000;

pub(super) struct ArmedTrigger {
    line: usize,
    /// Its name in the file.
    pub(super) label: Option<String>,
    /// Its name in the cluster.
    pub(super) name: String,
    /// The trigger in words.
    what: String,
    pub(super) since: Micros,
    pub(super) firing: Firing,
}

/// What the player knows of a trigger.
#[derive(Debug, PartialEq)]
pub(super) enum Firing {
    Waiting,
    /// It has fired, and its fault is not in place yet.
    Injecting,
    /// Its fault could not be injected. The text says why.
    Failed(String),
    /// Its fault is in the record of the run.
    Adopted,
}

impl ArmedTrigger {
    /// Fails if the run lacks the fault that this trigger names.
    fn check_fired(&self) -> Result<(), StepError> {
        let what = match &self.firing {
            Firing::Waiting => format!("no request fired the trigger: {}", self.what),
            Firing::Failed(why) => why.clone(),
            Firing::Injecting | Firing::Adopted => return Ok(()),
        };
        Err(StepError {
            line: Some(self.line),
            ..what.into()
        })
    }
}

impl<D: ClusterDriver> Player<'_, D> {
    pub(super) fn control(&self) -> Result<ControlClient, StepError> {
        Ok(self.live()?.observer.control.clone())
    }

    pub(super) async fn arm(
        &mut self,
        table: &TriggerTable,
        step: &Step,
    ) -> Result<String, StepError> {
        let mut trigger = table.trigger(step.duration);
        for names in [&mut trigger.node, &mut trigger.from] {
            if !names.is_empty() {
                *names = targets(&self.resolve(names).await?);
            }
        }

        let since = self.driver.now();
        let armed = self
            .control()?
            .arm(&trigger)
            .await
            .map_err(describe_error)?;
        self.triggers.push(ArmedTrigger {
            line: step.line,
            label: step.name.clone(),
            name: armed.name,
            what: armed.what.clone(),
            since,
            firing: Firing::Waiting,
        });
        Ok(armed.what)
    }

    /// Calls `query` until it finds something. `expected` names that for errors.
    async fn await_event<T>(
        &mut self,
        expected: &str,
        within: Micros,
        query: impl AsyncFn(&ControlClient) -> Result<Option<T>, String>,
    ) -> Result<T, StepError> {
        let control = self.control()?;
        let deadline = self.driver.now() + within;
        let led_before = self.leadership.led_term;

        for count in 1.. {
            if let Some(found) = query(&control).await? {
                return Ok(found);
            }
            if self.attempt.is_some() && self.leadership.led_term > led_before {
                return Err(format!("{expected}, but a node has won an election meanwhile").into());
            }
            if self.driver.now() >= deadline {
                break;
            }

            self.driver.advance(EVENT_INTERVAL).await;
            if count % QUERIES_PER_POLL == 0 {
                self.poll_within(0).await?;
                self.observe().await?;
            }
        }

        let why = format!("not within {} s: {expected}", seconds(within));
        Err(StepError::unobserved(why))
    }

    /// Carries out `await`: waits until a trigger has fired, or a hold has caught a message.
    pub(super) async fn await_named(
        &mut self,
        table: &AwaitTable,
        within: Micros,
    ) -> Result<(), StepError> {
        let label = &table.name;
        let has_label = |armed: &&ArmedTrigger| armed.label.as_ref() == Some(label);
        let Some(armed) = self.triggers.iter().rfind(has_label) else {
            let name = self.fault_name(label)?;
            let expected = format!("expected {label} to catch a message");
            self.await_hold(&name, &expected, within, |hold| hold.waiting > 0)
                .await?;
            return Ok(());
        };

        let name = armed.name.clone();
        let node = self.await_trigger(&name, label, within).await?;
        if let Some(allowed) = &table.node
            && !self.resolve(&allowed.0).await?.contains(&node)
        {
            return Err(format!("the trigger {label} fired at another node, {node}").into());
        }
        Ok(())
    }

    /// Returns the node at which the trigger has fired. From then on, `label` names that node and the injected fault.
    async fn await_trigger(
        &mut self,
        name: &str,
        label: &str,
        within: Micros,
    ) -> Result<NodeId, StepError> {
        let query = async |control: &ControlClient| {
            let states = control.triggers().await.map_err(describe_error)?;
            match states.into_iter().find(|state| state.name == name) {
                None => Err(format!("healing has removed the trigger {label}")),
                Some(state) if state.error.is_some() => Err(state.to_string()),
                Some(state) if state.injected.is_some() => Ok(Some(state)),
                Some(_) => Ok(None),
            }
        };
        let expected = format!("expected the trigger {label} to fire");
        let state: TriggerState = self.await_event(&expected, within, query).await?;
        self.report(&state.to_string());

        let event = state.fired.as_ref().ok_or_else(|| state.to_string())?;
        self.adopt(&state);
        self.selectors
            .bound
            .insert(label.to_owned(), vec![event.node.clone()]);

        self.check_fired_in_time(label, event)?;
        Ok(event.node.clone())
    }

    /// A node without terms shows a new term only by its role. If the trigger first sees it as the leader, the election
    /// that a schedule wanted to interrupt is over.
    fn check_fired_in_time(&mut self, label: &str, event: &ClientRequest) -> Result<(), StepError> {
        match event.term {
            Some(OF_CANDIDATE) => self.played.candidates = Candidates::Seen,
            Some(OF_LEADER) if self.attempt.is_some() => {
                if self.played.candidates == Candidates::Untested {
                    self.played.candidates = Candidates::NeverSeen;
                }
                return Err(format!("{} had already won when {label} fired", event.node).into());
            }
            _ => {}
        }
        Ok(())
    }

    async fn await_hold(
        &mut self,
        name: &str,
        expected: &str,
        within: Micros,
        is_ready: fn(&HoldState) -> bool,
    ) -> Result<HoldState, StepError> {
        self.await_event(expected, within, async |control| {
            let mut holds = control.holds().await.map_err(describe_error)?.into_iter();
            Ok(holds.find(|hold| hold.name == name && is_ready(hold)))
        })
        .await
    }

    /// Lets later messages through a hold, which keeps those that it has caught.
    pub(super) async fn let_pass(&mut self, label: &str) -> Result<String, StepError> {
        let hold = self.control()?.let_pass(&self.fault_name(label)?).await;
        let waiting = hold.map_err(describe_error)?.waiting;
        Ok(format!(
            "later messages pass {label}, which keeps {waiting}"
        ))
    }

    /// Heals a hold, and waits for its messages. One of them must reach a node.
    pub(super) async fn release(
        &mut self,
        label: &str,
        within: Micros,
    ) -> Result<String, StepError> {
        let name = self.fault_name(label)?;
        self.heal(Some(label)).await?;

        let expected = format!("expected the messages of {label} to arrive");
        let hold = self
            .await_hold(&name, &expected, within, |hold| hold.waiting == 0)
            .await?;
        if hold.delivered > 0 {
            return Ok(format!("{label} delivers {}", hold.delivered));
        }

        // The attempt goes on, because nodes may send their real answers as requests.
        if hold.abandoned > 0
            && let Some(attempt) = &mut self.attempt
        {
            attempt.is_abandoned = true;
            return Ok(format!("{label}: {CLOSED}"));
        }

        let why = format!("no message of {label} reached a node");
        Err(StepError::unobserved(why))
    }

    /// Fails if `label` names a trigger that has not fired, so that there is nothing to heal.
    pub(super) async fn require_fired(&mut self, label: &str) -> Result<(), StepError> {
        let has_label = |armed: &ArmedTrigger| armed.label.as_deref() == Some(label);
        let Some(index) = self.triggers.iter().rposition(has_label) else {
            return Ok(());
        };

        // The response to a request may overtake the fault that it has fired.
        let deadline = self.driver.now() + FIRING_TIME;
        loop {
            self.adopt_fired_triggers().await?;
            if self.triggers[index].firing == Firing::Adopted || self.driver.now() >= deadline {
                return self.triggers[index].check_fired();
            }
            self.driver.advance(EVENT_INTERVAL).await;
        }
    }

    /// Fails if a trigger after the first `earlier` ones has not fired or has failed, even if healing has removed it.
    pub(super) async fn check_triggers(&mut self, earlier: usize) -> Result<(), StepError> {
        self.adopt_fired_triggers().await?;

        let mut triggers = self.triggers[earlier..].iter();
        triggers.try_for_each(ArmedTrigger::check_fired)
    }
}
