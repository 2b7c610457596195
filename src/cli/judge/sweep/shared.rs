//! Tries points one after the other on servers that all runs share.
//!
//! A run that fails may leave data with which every later run fails, whatever its fault. So a run without faults follows
//! it, and the sweep ends if that fails too.

use std::collections::BTreeMap;

use crate::cli::judge::sweep::report::Report;
use crate::cli::shared::CliError;
use crate::cli::shared::command_line::name_of;
use crate::model::wire::triggers::RequestFault;
use crate::trials::sweep::point::Point;
use crate::trials::sweep::run::Ending;
use crate::trials::sweep::runner::{Baseline, Outcome, Runner};

/// A client without a timeout hangs at every lost answer, and each time costs the whole limit.
const MAX_HANGS: usize = 2;

pub(super) struct SharedRuns<'a> {
    pub(super) runner: &'a Runner<'a, CliError>,
    pub(super) baseline: &'a Baseline,
    /// With `--before`, one good run after a failure shows that it resets the servers.
    pub(super) has_reset: bool,
    pub(super) is_reset_confirmed: bool,
    pub(super) hangs: BTreeMap<(&'a str, RequestFault), usize>,
}

impl<'a> SharedRuns<'a> {
    fn node_and_fault(&self, point: Point) -> (&'a str, RequestFault) {
        (
            self.baseline.run.requests[point.request - 1]
                .request
                .node
                .as_str(),
            point.fault,
        )
    }

    /// Returns whether the sweep can go on.
    pub(super) async fn try_point(
        &mut self,
        point: Point,
        is_last: bool,
        report: &mut Report<'_>,
    ) -> bool {
        let kind @ (node, fault) = self.node_and_fault(point);
        if self.hangs.get(&kind) == Some(&MAX_HANGS) {
            let fault = name_of(fault);
            report.leave_out(1, format!("after {MAX_HANGS} runs had hung, the other points with {fault} at {node} were left out"));
            return true;
        }
        let Some(outcome) = self.runner.try_point(point, self.baseline).await else {
            return false;
        };
        let ending = match &outcome {
            Outcome::Reached(faulted) => Some(faulted.run.ending),
            Outcome::NotReached(..) => None,
        };
        *self.hangs.entry(kind).or_default() +=
            usize::from(matches!(ending, Some(Ending::TimedOut(_))));
        report.add(outcome);
        if ending.is_some_and(Ending::is_success) || self.is_reset_confirmed || is_last {
            return true;
        }
        match self.runner.why_no_longer_passing(self.baseline).await {
            None => self.is_reset_confirmed = self.has_reset,
            Some(why) => {
                let advice = if self.has_reset {
                    "--before does not reset all"
                } else {
                    "reset the server with --before COMMAND"
                };
                report.stop(format!(
                    "the sweep ended after point {point}, because the command then failed without any fault ({why}); data of an earlier run may also be why that point failed; {advice}"
                ));
                return false;
            }
        }
        true
    }
}
