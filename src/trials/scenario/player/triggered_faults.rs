//! Puts the faults of triggers into the record of the run.
//!
//! A trigger fires in the cluster, whether or not a step awaits it. So the player *adopts* its fault when it next needs
//! to know: before it heals, resumes or revives, and at the end. The events of the cluster then tell when that fault
//! began and ended.

use crate::base::event::Event;
use crate::base::types::NodeId;
use crate::model::plan::Micros;
use crate::model::wire::triggers::TriggerState;
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::observer::describe_error;
use crate::trials::harness::recorded_run::{RecordedRun, TimedEvent};
use crate::trials::scenario::player::triggers::Firing;
use crate::trials::scenario::player::{Player, StepError};

/// The times of events are rounded down to this.
const MILLISECOND: Micros = 1000;

pub(super) struct TriggeredFault {
    /// Index in the recorded faults.
    record: usize,
    /// Its names in the cluster. A kill has none.
    names: Vec<String>,
    node: NodeId,
    /// When its trigger was armed.
    not_before: Micros,
}

impl TriggeredFault {
    fn begins_with(&self, timed: &TimedEvent) -> bool {
        match &timed.event {
            Event::FaultInjected { name, .. } => self.names.contains(name),
            Event::Killed => self.is_kill_of(timed),
            _ => false,
        }
    }

    fn ends_with(&self, timed: &TimedEvent) -> bool {
        match &timed.event {
            Event::FaultHealed { name, .. } => self.names.contains(name),
            Event::Revived => self.is_kill_of(timed),
            _ => false,
        }
    }

    fn is_kill_of(&self, timed: &TimedEvent) -> bool {
        self.names.is_empty()
            && timed.node.as_ref() == Some(&self.node)
            && timed.at + MILLISECOND > self.not_before
    }
}

impl<D: ClusterDriver> Player<'_, D> {
    /// Asks the cluster about the triggers that have waited so far, and adopts the faults of those that have fired.
    pub(super) async fn adopt_fired_triggers(&mut self) -> Result<(), StepError> {
        let mut triggers = self.triggers.iter();
        if triggers.all(|armed| armed.firing == Firing::Adopted) {
            return Ok(());
        }

        for state in self.control()?.triggers().await.map_err(describe_error)? {
            self.adopt(&state);
        }
        Ok(())
    }

    /// Notes the state of a trigger. Takes over its fault once that is in place, so that later steps can heal it.
    pub(super) fn adopt(&mut self, state: &TriggerState) {
        let mut triggers = self.triggers.iter_mut();
        let Some(armed) = triggers.find(|armed| armed.name == state.name) else {
            return;
        };
        let Some(fired) = &state.fired else {
            return;
        };
        if armed.firing == Firing::Adopted {
            return;
        }

        let (None, Some(names)) = (&state.error, &state.injected) else {
            armed.firing = match state.error {
                Some(_) => Firing::Failed(state.to_string()),
                None => Firing::Injecting,
            };
            return;
        };
        armed.firing = Firing::Adopted;

        let label = armed.label.clone();
        let not_before = armed.since;
        self.record_triggered(state, names, &fired.node, label, not_before);
    }

    fn record_triggered(
        &mut self,
        state: &TriggerState,
        names: &[String],
        node: &NodeId,
        label: Option<String>,
        not_before: Micros,
    ) {
        // A trigger that affects at most its request leaves no fault behind.
        let Some(fault) = state.trigger.fault.on(node) else {
            return;
        };
        let record = self.begin_fault(fault.clone(), &state.to_string(), self.driver.now());

        // A kill ends with the revival of its node, not by healing.
        let names = if fault.lasts() { names } else { &[] };
        if fault.lasts() {
            let duration = state.trigger.for_ms;
            let ends = duration.map(|time| self.node_time() + MILLISECOND * time);
            self.track_fault(&fault, record, label, names.to_vec(), ends);
        }

        self.triggered_faults.push(TriggeredFault {
            record,
            names: names.to_vec(),
            node: node.clone(),
            not_before,
        });
    }

    /// Replaces the times at which the player learned of these faults by those of the events in `run`.
    pub(super) fn date_triggered_faults(&self, run: &mut RecordedRun) {
        for triggered in &self.triggered_faults {
            let mut events = run.events.iter();
            let Some(begin) = events.find(|timed| triggered.begins_with(timed)) else {
                continue;
            };
            let end = events.find(|timed| triggered.ends_with(timed));

            let fault = &mut run.faults[triggered.record];
            fault.from = fault.from.min(begin.at + MILLISECOND);
            if let Some(end) = end {
                let until = fault.until.map_or(end.at, |until| until.min(end.at));
                fault.until = Some(until.max(fault.from));
            }
        }
        run.faults.sort_by_key(|fault| fault.from);
    }
}
