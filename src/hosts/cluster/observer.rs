//! Observes the inputs and outputs of nodes. Only Rust tests use this, through
//! [`ClusterOptions`](crate::hosts::cluster::ClusterOptions). Otherwise it costs one branch for each step.

use std::fmt;
use std::sync::Arc;

use crate::base::types::{NodeId, Time};
use crate::replica::protocol::{Input, Node, Output};

/// One [`Node::step`].
#[derive(Debug, Clone)]
pub struct StepRecord {
    /// With the first step after a start: the node before that step. A copy that gets the same inputs does the same.
    pub start: Option<Box<Node>>,
    /// The time on the node's clock.
    pub now: Time,
    pub input: Input,
    pub output: Output,
    /// The node's next deadline after the step. It shows random timeouts that the output does not contain.
    pub due: Option<Time>,
}

type ObserverFn = dyn Fn(&NodeId, StepRecord) + Send + Sync;

/// Calls a function for each step. The node's task waits for it, so the steps of a node arrive in order.
#[derive(Clone)]
pub struct StepObserver(Arc<ObserverFn>);

impl StepObserver {
    pub fn new(observe: impl Fn(&NodeId, StepRecord) + Send + Sync + 'static) -> StepObserver {
        StepObserver(Arc::new(observe))
    }

    /// Steps `node` and reports the step.
    pub(in crate::hosts) fn step(
        &self,
        node: &mut Node,
        now: Time,
        input: Input,
        is_first: bool,
    ) -> Output {
        let start = is_first.then(|| Box::new(node.clone()));
        let output = node.step(now, input.clone());

        let step = StepRecord {
            start,
            now,
            input,
            output: output.clone(),
            due: node.next_deadline(),
        };
        (self.0)(&node.config().id, step);
        output
    }
}

impl fmt::Debug for StepObserver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("StepObserver")
    }
}
