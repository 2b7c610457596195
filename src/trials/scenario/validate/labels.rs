//! Checks the labels of faults, holds and triggers. A step gives a label with `name`, and later steps refer to it:
//!
//! | key | needs the label of |
//! |---|---|
//! | `heal` | any fault or trigger; without an earlier `await`, it leaves the fault of a trigger in place |
//! | `await` | a hold, or a trigger; the label then also names the node at which the trigger has fired |
//! | `pass`, `release` | a hold that has not ended, or an awaited trigger with `fault = "hold"` |

use std::collections::BTreeSet;

use crate::base::text::join;
use crate::model::wire::triggers::RequestFault;
use crate::trials::scenario::format::AwaitTable;
use crate::trials::scenario::step::StepKey;
use crate::trials::scenario::validate::keys::is_healable;
use crate::trials::scenario::validate::nodes::{KnownNodes, check_free_name};
use crate::trials::scenario::{Action, ParseError, Step};

#[derive(Default)]
pub(super) struct Labels {
    all: BTreeSet<String>,
    /// Those that have not been healed or released by their label.
    holds: BTreeSet<String>,
    triggers: BTreeSet<String>,
}

impl Labels {
    /// Checks `await`, `pass` and `release`, and forgets a hold that the step ends.
    pub(super) fn check_uses(
        &mut self,
        step: &Step,
        nodes: &mut KnownNodes,
    ) -> Result<(), ParseError> {
        if let Some(table) = &step.awaits {
            self.check_await(table, nodes)
                .map_err(step.blame(StepKey::Await))?;
        }

        match &step.action {
            Action::Pass(label) => self
                .check_hold(label, nodes)
                .map_err(step.blame(StepKey::Pass))?,
            Action::Release(label) => {
                self.check_hold(label, nodes)
                    .map_err(step.blame(StepKey::Release))?;
                self.holds.remove(label);
            }
            Action::Heal(Some(label)) => {
                self.holds.remove(label);
            }
            _ => {}
        }
        Ok(())
    }

    fn check_await(&self, table: &AwaitTable, nodes: &mut KnownNodes) -> Result<(), String> {
        let label = &table.name;
        if self.triggers.contains(label) {
            nodes.bind(label)?;
        } else if table.node.is_some() {
            return Err(format!("no earlier trigger is called {label}"));
        } else if !self.holds.contains(label) {
            return Err(format!("no earlier trigger or hold is called {label}"));
        }

        match &table.node {
            Some(names) => nodes.check_all(&names.0),
            None => Ok(()),
        }
    }

    fn check_hold(&self, label: &str, nodes: &KnownNodes) -> Result<(), String> {
        if !self.holds.contains(label) {
            return Err(format!(
                "no earlier hold is called {label}, or it has ended"
            ));
        }

        // Awaiting a trigger binds its label.
        if self.triggers.contains(label) && !nodes.is_bound(label) {
            return Err(format!(
                "the trigger may not have fired yet: expected await = \"{label}\" first"
            ));
        }
        Ok(())
    }

    pub(super) fn check_fault(&self, label: &str) -> Result<(), String> {
        if self.all.contains(label) {
            return Ok(());
        }

        let advice = if self.all.is_empty() {
            "no fault before it has a name".to_owned()
        } else {
            format!("expected one of {}", join(&self.all, ", "))
        };
        Err(format!("no fault is called {label}: {advice}"))
    }

    /// Notes whether the step's label belongs to a hold or a trigger, and checks the nodes of a trigger.
    pub(super) fn add_hold_or_trigger(
        &mut self,
        step: &Step,
        nodes: &KnownNodes,
    ) -> Result<(), ParseError> {
        if step.has(StepKey::Hold) {
            self.holds.extend(step.name.clone());
        }
        let Action::Trigger(table) = &step.action else {
            return Ok(());
        };

        let trigger = table.trigger(step.duration);
        for targets in [&trigger.node, &trigger.from] {
            nodes
                .check_all(targets)
                .map_err(step.blame(StepKey::Trigger))?;
        }

        if let Some(label) = &step.name {
            check_free_name(label).map_err(step.blame(StepKey::Name))?;
            self.triggers.insert(label.clone());
            if trigger.fault == RequestFault::Hold {
                self.holds.insert(label.clone());
            }
        }
        Ok(())
    }

    /// Adds the step's label, which must be new.
    pub(super) fn add_name(&mut self, step: &Step) -> Result<(), String> {
        let Some(label) = &step.name else {
            return Ok(());
        };

        if !is_healable(&step.action) && !step.has(StepKey::Trigger) {
            return Err(
                "only a fault has a name, if it can be healed, and so may a trigger".to_owned(),
            );
        }
        if !self.all.insert(label.clone()) {
            return Err(format!("an earlier fault is already called {label}"));
        }
        Ok(())
    }
}
