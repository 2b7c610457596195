//! Guards a sweep on servers that all runs share.
//!
//! A run that fails may leave data with which every later run fails, whatever its fault. So a run without faults follows
//! it, and the sweep ends if that fails too.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use crate::base::text::name_of;
use crate::base::types::NodeId;
use crate::external::points::baseline::Baseline;
use crate::external::points::point::Point;
use crate::external::points::run::{Failure, RunError};
use crate::external::points::runner::Runner;
use crate::model::wire::triggers::RequestFault;

/// A client without a timeout hangs at every lost response, and each such run lasts until our own timeout. So after
/// this many hangs, the sweep leaves out that fault at that node.
const MAX_HANGS: usize = 2;

#[derive(Default)]
pub(super) struct SharedRuns {
    /// With `--before`, one good run after a failure shows that it resets the servers.
    is_reset_confirmed: Cell<bool>,
    hangs: RefCell<BTreeMap<(NodeId, RequestFault), usize>>,
}

impl SharedRuns {
    pub(super) fn count_hang(&self, point: Point, baseline: &Baseline) {
        let mut hangs = self.hangs.borrow_mut();
        *hangs.entry(node_and_fault(point, baseline)).or_default() += 1;
    }

    pub(super) fn why_left_out(&self, point: Point, baseline: &Baseline) -> Option<String> {
        let key = node_and_fault(point, baseline);
        if self.hangs.borrow().get(&key) != Some(&MAX_HANGS) {
            return None;
        }

        let (node, fault) = key;
        Some(format!(
            "after {MAX_HANGS} runs had hung, the other points with {} at {node} were left out",
            name_of(fault)
        ))
    }

    /// Runs the command without faults, after `point` has failed or was not reached. Returns why the sweep cannot go
    /// on.
    pub(super) async fn why_spoiled(
        &self,
        point: Point,
        runner: &Runner<'_>,
        baseline: &Baseline,
    ) -> Option<String> {
        if self.is_reset_confirmed.get() {
            return None;
        }

        let has_reset = runner.setup.before.is_some();
        let failure = fails_twice(runner, baseline).await.transpose();
        self.is_reset_confirmed.set(has_reset);

        let why = match failure? {
            Ok(failure) => failure.to_string(),
            Err(error) => error.to_string(),
        };
        let advice = if has_reset {
            "--before does not reset all"
        } else {
            "reset the server with --before COMMAND"
        };
        Some(format!(
            "the sweep ended after point {point}, because the command then failed without any \
             fault ({why}); data of an earlier run may also be why that point failed; {advice}"
        ))
    }
}

/// Runs the command without faults. The first run after a failure may clean up what that has left, so a second one
/// decides.
pub(super) async fn fails_twice(
    runner: &Runner<'_>,
    baseline: &Baseline,
) -> Result<Option<Failure>, RunError> {
    if let Ok(None) = runner.fails_without_faults(baseline).await {
        return Ok(None);
    }
    runner.fails_without_faults(baseline).await
}

fn node_and_fault(point: Point, baseline: &Baseline) -> (NodeId, RequestFault) {
    let request = point.planned(&baseline.run.requests);
    (request.node.clone(), point.fault)
}
