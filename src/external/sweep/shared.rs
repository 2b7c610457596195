//! Guards a sweep on servers that all runs share.
//!
//! A run that fails may leave data with which every later run fails, whatever its fault. So a run without faults follows
//! it, and the sweep ends if that fails too.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use crate::base::text::name_of;
use crate::base::types::NodeId;
use crate::external::points::point::Point;
use crate::external::points::run::Ending;
use crate::external::points::baseline::Baseline;
use crate::external::points::runner::Runner;
use crate::model::wire::triggers::RequestFault;

/// A client without a timeout hangs at every lost answer, and each time costs the whole limit.
const MAX_HANGS: usize = 2;

#[derive(Default)]
pub(super) struct SharedRuns {
    /// With `--before`, one good run after a failure shows that it resets the servers.
    is_reset_confirmed: Cell<bool>,
    hangs: RefCell<BTreeMap<(NodeId, RequestFault), usize>>,
}

fn node_and_fault(point: Point, baseline: &Baseline) -> (NodeId, RequestFault) {
    let request = point.planned(&baseline.run.requests);
    (request.node.clone(), point.fault)
}

impl SharedRuns {
    pub(super) fn why_left_out(&self, point: Point, baseline: &Baseline) -> Option<String> {
        let kind @ (node, fault) = &node_and_fault(point, baseline);
        (self.hangs.borrow().get(kind) == Some(&MAX_HANGS)).then(|| {
            let fault = name_of(*fault);
            format!("after {MAX_HANGS} runs had hung, the other points with {fault} at {node} were left out")
        })
    }

    /// Returns why the sweep cannot go on after `point`. It has no `ending` if it was not reached.
    pub(super) async fn why_spoiled(
        &self,
        point: Point,
        ending: Option<Ending>,
        runner: &Runner<'_>,
        baseline: &Baseline,
    ) -> Option<String> {
        if let Some(Ending::TimedOut(_)) = ending {
            let mut hangs = self.hangs.borrow_mut();
            *hangs.entry(node_and_fault(point, baseline)).or_default() += 1;
        }
        if ending.is_some_and(Ending::is_success) || self.is_reset_confirmed.get() {
            return None;
        }
        let why = runner.why_no_longer_passing(baseline).await;
        self.is_reset_confirmed.set(runner.setup.before.is_some());
        let advice = match runner.setup.before {
            Some(_) => "--before does not reset all",
            None => "reset the server with --before COMMAND",
        };
        why.map(|why| format!(
            "the sweep ended after point {point}, because the command then failed without any fault ({why}); data of an earlier run may also be why that point failed; {advice}"
        ))
    }
}
