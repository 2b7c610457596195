//! Finds what is wrong with programs that run.

use std::sync::Arc;

use crate::base::text::{clean, cut, join};
use crate::base::types::NodeId;
use crate::external::monitor::Monitor;
use crate::external::processes::node::Environment;
use crate::hosts::cluster::warnings::Warning;

const QUOTED_LINES: usize = 3;
const QUOTED_CHARACTERS: usize = 100;
/// What the usual libraries print when they cannot resolve the name of a host.
const UNKNOWN_HOST: [&str; 8] = [
    "EAI_AGAIN",
    "ENOTFOUND",
    "Name or service not known",
    "UnknownHostException",
    "failure in name resolution",
    "failed to lookup address",
    "no such host",
    "nodename nor servname",
];
const SEARCHED_LINES: usize = 50;

impl Environment {
    /// Like [`Self::warn`], with the name of the service under `cluster compose`.
    pub(in crate::external::processes) fn warn_about(&self, position: usize, warning: Warning) {
        if !self.spec.only_runs() {
            return self.warn(warning);
        }

        self.warn(Warning::OfService {
            name: self.spec.name_for_user(position),
            warning: Box::new(warning),
        });
    }

    pub(in crate::external::processes) fn program_warnings(
        &self,
        monitor: Option<&Arc<Monitor>>,
    ) -> Vec<Warning> {
        if self.private.is_none() {
            self.warn_of_unknown_hosts();
        }
        let mut warnings = self.warnings_of_starts();
        let has_routes = self.spec.has_routes();
        for (node, failure) in monitor.iter().flat_map(|monitor| monitor.failing_probes()) {
            if self.services.is_starting(&node) {
                continue;
            }

            let output = self.quote(&node);
            warnings.push(Warning::NoStatus {
                node,
                failure,
                has_routes,
                output,
            });
        }
        if let Some(node) = self.output.flooding_node() {
            let output = self.quote(&node);
            warnings.push(Warning::Flood { node, output });
        }
        // The trial of other routes has seen a leader, if the store has any.
        let monitor = monitor.filter(|_| !has_routes);
        if monitor
            .is_some_and(|it| it.has_found_no_leader_for(2 * self.spec.recipe.timers.failover))
        {
            let are_nodes_silent = self.are_nodes_silent();
            warnings.push(Warning::NoLeader { are_nodes_silent });
        }
        warnings
    }

    /// Leaves out what comes from probes, which may be older than the start, or about another node.
    pub(in crate::external::processes) fn warnings_of_starts(&self) -> Vec<Warning> {
        let mut warnings = self.warnings.borrow().clone();
        warnings.extend(self.warnings_of_services());
        warnings
    }

    fn warn_of_unknown_hosts(&self) {
        for position in 0..self.layout.nodes.len() {
            let node = self.spec.id(position);
            let name = &self.spec.recipe.processes[0].name;
            let lines = self.output.latest(&node, name, SEARCHED_LINES);
            if lines
                .iter()
                .any(|line| UNKNOWN_HOST.iter().any(|sign| line.contains(sign)))
            {
                self.warn_about(position, Warning::UnknownHost(node));
            }
        }
    }

    /// A warning takes one line.
    pub(in crate::external::processes) fn quote(&self, node: &NodeId) -> String {
        let mut lines = self
            .output
            .latest(node, &self.spec.recipe.processes[0].name, QUOTED_LINES);
        lines.dedup();

        let lines = lines.iter().map(|line| cut(line.trim(), QUOTED_CHARACTERS));
        clean(&join(lines, " | "))
    }
}
