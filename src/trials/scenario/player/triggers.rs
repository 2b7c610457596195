//! The step that arms a trigger.

use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::observer::describe_error;
use crate::trials::scenario::extras::TriggerTable;
use crate::trials::scenario::listener::Listener;
use crate::trials::scenario::player::{Player, StepError};
use crate::trials::scenario::script::Step;

impl<D: ClusterDriver, L: Listener> Player<D, L> {
    pub(super) async fn arm(
        &mut self,
        table: &TriggerTable,
        step: &Step,
    ) -> Result<String, StepError> {
        let live = self
            .driver
            .live()
            .ok_or_else(|| "a trigger needs a live cluster".to_owned())?;
        let armed = live.observer.control.arm(&table.trigger(step)).await;
        let armed = armed.map_err(describe_error)?;
        self.triggers.push((step.line, armed.name));
        Ok(armed.what)
    }

    /// Fails if a trigger still waits or has failed, because the run then lacked a fault that the file names.
    pub(super) async fn check_triggers(&self) -> Result<(), StepError> {
        let Some(live) = self.driver.live().filter(|_| !self.triggers.is_empty()) else {
            return Ok(());
        };
        for state in live
            .observer
            .control
            .triggers()
            .await
            .map_err(describe_error)?
        {
            let what = match (&state.fired, &state.error) {
                (None, _) => format!("no request fired the trigger: {}", state.what),
                (_, Some(_)) => state.to_string(),
                _ => continue,
            };
            let line = self.triggers.iter().find(|(_, name)| *name == state.name);
            return Err(StepError {
                line: line.map(|(line, _)| *line),
                ..what.into()
            });
        }
        Ok(())
    }
}
