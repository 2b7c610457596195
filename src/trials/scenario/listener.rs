//! Follows a scenario while it is played.

use crate::model::plan::Micros;
use crate::trials::harness::cluster_driver::OperationResult;
use crate::trials::scenario::script::{ExpectedOperation, Step};

/// Receives one line for each thing that happens.
pub type LogFn<'a> = &'a dyn Fn(&str);

/// Gets the narration, the steps and the results of a scenario.
pub(crate) trait Listener {
    fn log(&self, line: &str);

    /// Shows the narration of a step. The step begins when this returns, so that a listener can let its user read.
    async fn narrate(&mut self, step: &Step);

    /// Receives the result of an operation, the node that it came from, and how long it took. Unexpected results end
    /// the scenario and are not reported here.
    async fn replied(
        &mut self,
        _operation: &ExpectedOperation,
        _node: &str,
        _result: &OperationResult,
        _took: Micros,
    ) {
    }

    /// Receives what a step did, and how long that took.
    async fn done(&mut self, _: &Step, _description: &str, _took: Micros) {}
}

impl Listener for LogFn<'_> {
    fn log(&self, line: &str) {
        self(line);
    }

    async fn narrate(&mut self, step: &Step) {
        if let Some(narration) = &step.narration {
            self(&format!("\n{}", narration.english.trim()));
        }
    }
}
