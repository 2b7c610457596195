//! The steps that arm a trigger, wait for a trigger or a hold, and end a hold.

use crate::client::control::ControlClient;
use crate::model::faults::target::targets;
use crate::model::plan::Micros;
use crate::model::wire::faults::HoldState;
use crate::model::wire::triggers::{OF_CANDIDATE, OF_LEADER, TriggerState};
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::observer::describe_error;
use crate::trials::scenario::extras::{AwaitTable, TriggerTable};
use crate::trials::scenario::player::schedules::CLOSED;
use crate::trials::scenario::player::{Player, StepError};
use crate::trials::scenario::script::Step;

/// The next step should follow an event before a node gives up on its request.
const EVENT_INTERVAL: Micros = 3_000;
/// So many of these looks pass before the player also looks at the nodes.
const LOOKS_PER_POLL: usize = 20;

pub(super) struct ArmedTrigger {
    line: usize,
    /// Its name in the file.
    label: Option<String>,
    /// Its name in the cluster.
    name: String,
}

impl<D: ClusterDriver> Player<'_, D> {
    fn control(&self) -> Result<ControlClient, StepError> {
        Ok(self.live()?.observer.control.clone())
    }

    pub(super) async fn arm(
        &mut self,
        table: &TriggerTable,
        step: &Step,
    ) -> Result<String, StepError> {
        let mut trigger = table.trigger(step);
        for names in [&mut trigger.node, &mut trigger.from] {
            if !names.is_empty() {
                *names = targets(&self.resolve(names).await?);
            }
        }
        let armed = self
            .control()?
            .arm(&trigger)
            .await
            .map_err(describe_error)?;
        self.triggers.push(ArmedTrigger {
            line: step.line,
            label: step.name.clone(),
            name: armed.name,
        });
        Ok(armed.what)
    }

    /// Calls `look` until it finds something.
    async fn await_event<T>(
        &mut self,
        what: &str,
        within: Micros,
        look: impl AsyncFn(&ControlClient) -> Result<Option<T>, String>,
    ) -> Result<T, StepError> {
        let (control, end) = (self.control()?, self.driver.now() + within);
        let old_term = self.led_term;
        for count in 1.. {
            if let Some(found) = look(&control).await? {
                return Ok(found);
            }
            if self.attempt.is_some() && self.led_term > old_term {
                return Err(format!("{what}, but a node has won an election meanwhile").into());
            }
            if self.driver.now() >= end {
                break;
            }
            self.driver.advance(EVENT_INTERVAL).await;
            if count % LOOKS_PER_POLL == 0 {
                self.poll(1).await?;
                self.observe().await?;
            }
        }
        let why = format!("not within {} s: {what}", within as f64 / 1e6);
        Err(StepError::unobserved(why))
    }

    /// Waits until a trigger has fired, or a hold has caught a message.
    pub(super) async fn await_named(
        &mut self,
        table: &AwaitTable,
        within: Micros,
    ) -> Result<(), StepError> {
        let label = &table.name;
        let Some(armed) = self
            .triggers
            .iter()
            .rfind(|it| it.label.as_ref() == Some(label))
        else {
            let what = format!("expected {label} to catch a message");
            let name = self.fault_name(label)?;
            return self
                .await_hold(&name, &what, within, |hold| hold.waiting > 0)
                .await
                .map(drop);
        };
        let name = armed.name.clone();
        let look = async |control: &ControlClient| {
            let mut all = control
                .triggers()
                .await
                .map_err(describe_error)?
                .into_iter();
            match all.find(|state| state.name == name) {
                None => Err(format!("healing has removed the trigger {label}")),
                Some(state) if state.error.is_some() => Err(state.to_string()),
                Some(state) => Ok(state.injected.is_some().then_some(state)),
            }
        };
        let state = self
            .await_event(
                &format!("expected the trigger {label} to fire"),
                within,
                look,
            )
            .await?;
        self.report(&state.to_string());
        let TriggerState {
            fired, injected, ..
        } = &state;
        let node = fired
            .as_ref()
            .map(|event| event.node.clone())
            .ok_or_else(|| state.to_string())?;
        self.adopt_fault(label, injected.clone().unwrap_or_default(), &state, &node);
        self.selectors
            .bound
            .insert(label.clone(), vec![node.clone()]);
        match fired.as_ref().and_then(|event| event.term) {
            Some(OF_CANDIDATE) => self.findings.shows_candidates = Some(true),
            Some(OF_LEADER) if self.attempt.is_some() => {
                self.findings.shows_candidates.get_or_insert(false);
                return Err(format!("{node} had already won when {label} fired").into());
            }
            _ => {}
        }
        match &table.node {
            Some(names) if !self.resolve(&names.0).await?.contains(&node) => {
                Err(format!("the trigger {label} fired at another node, {node}").into())
            }
            _ => Ok(()),
        }
    }

    async fn await_hold(
        &mut self,
        name: &str,
        what: &str,
        within: Micros,
        is_ready: fn(&HoldState) -> bool,
    ) -> Result<HoldState, StepError> {
        self.await_event(what, within, async |control| {
            let mut holds = control.holds().await.map_err(describe_error)?.into_iter();
            Ok(holds.find(|hold| hold.name == name && is_ready(hold)))
        })
        .await
    }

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
        let what = format!("expected the messages of {label} to arrive");
        let hold = self
            .await_hold(&name, &what, within, |hold| hold.waiting == 0)
            .await?;
        let is_abandoned = hold.delivered == 0 && hold.abandoned > 0;
        match &mut self.attempt {
            // The attempt goes on, because nodes may send their real answers as requests.
            Some(attempt) if is_abandoned => {
                attempt.is_abandoned = true;
                Ok(format!("{label}: {CLOSED}"))
            }
            _ if hold.delivered > 0 => Ok(format!("{label} delivers {}", hold.delivered)),
            _ => {
                let why = format!("no message of {label} reached a node");
                Err(StepError::unobserved(why))
            }
        }
    }

    /// Fails if a trigger still waits or has failed, because the run then lacked a fault that the file names.
    pub(super) async fn check_triggers(&self) -> Result<(), StepError> {
        if self.triggers.is_empty() {
            return Ok(());
        }
        for state in self.control()?.triggers().await.map_err(describe_error)? {
            let what = match (&state.fired, &state.error) {
                (None, _) => format!("no request fired the trigger: {}", state.what),
                (_, Some(_)) => state.to_string(),
                _ => continue,
            };
            let armed = self.triggers.iter().find(|armed| armed.name == state.name);
            return Err(StepError {
                line: armed.map(|armed| armed.line),
                ..what.into()
            });
        }
        Ok(())
    }
}
