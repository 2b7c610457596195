//! Refuses what would mean something else in the simulator than on a live cluster.

use crate::base::value::{MAX_KEY, Value};
use crate::hosts::cluster::ClusterOptions;
use crate::model::faults::Fault;
use crate::trials::scenario::step::StepKey;
use crate::trials::scenario::{Action, Call, Condition, ExpectedOperation, ParseError, Scenario};

impl Scenario {
    /// Fails at the first key that the simulator cannot play as a live cluster does.
    pub(crate) fn check_for_simulator(&self) -> Result<(), ParseError> {
        self.refuse_live_keys()?;

        for step in &self.steps {
            let refuse = |key, why: String| step.error(key, format!("{why}: leave --sim out"));

            if let Some(after) = &step.after {
                check_condition(after).map_err(|why| refuse(StepKey::After, why))?;
            }
            if let Some(key) = step.action_key() {
                check_action(&step.action).map_err(|why| refuse(key, why))?;
            }
        }
        Ok(())
    }
}

fn check_action(action: &Action) -> Result<(), String> {
    let why = match action {
        Action::Operation(operation) => return check_operation(operation),
        Action::Eventually(condition) | Action::Always(condition) => {
            return check_condition(condition);
        }
        // Each request takes simulated time, in which the messages between the nodes arrive too.
        Action::Time(_) => "the simulator cannot stop or slow its time",
        Action::Revive(_, true) => "the simulator has no bootstrap",
        _ if matches!(action.fault(), Some(Fault::FullDisk { .. })) => {
            "a simulated disk cannot be full"
        }
        _ => return Ok(()),
    };
    Err(why.to_owned())
}

/// The limits belong to the HTTP API of a node, which the simulator leaves out.
fn check_operation(operation: &ExpectedOperation) -> Result<(), String> {
    check_key(operation.key.as_str())?;

    let (Call::Put(value) | Call::Cas(_, value)) = &operation.call else {
        return Ok(());
    };
    let text = value.as_str();
    let limit = ClusterOptions::default().max_value;

    if text.len() > limit {
        return Err(format!(
            "only a live node refuses a value of more than {limit} bytes"
        ));
    }
    match Value::parse(text.as_bytes()) {
        Ok(_) => Ok(()),
        Err(why) => Err(format!(
            "only a live node refuses this value, because {why}"
        )),
    }
}

fn check_condition(condition: &Condition) -> Result<(), String> {
    condition.key.as_deref().map_or(Ok(()), check_key)
}

fn check_key(key: &str) -> Result<(), String> {
    if key.len() > MAX_KEY {
        return Err(format!(
            "only a live node refuses a key of more than {MAX_KEY} bytes"
        ));
    }
    Ok(())
}
