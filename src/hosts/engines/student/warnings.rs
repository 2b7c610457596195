//! Says what is wrong with programs that run.

use std::sync::Arc;

use crate::base::text::{clean, cut};
use crate::base::types::NodeId;
use crate::hosts::engines::node::Environment;
use crate::hosts::engines::student::ELECTION_HINT;
use crate::hosts::monitor::Monitor;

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
    pub(in crate::hosts::engines) fn program_warnings(
        &self,
        monitor: Option<&Arc<Monitor>>,
    ) -> Vec<String> {
        self.warn_of_unknown_hosts();
        let mut warnings: Vec<String> = self.warnings.borrow().values().cloned().collect();
        let status = if self.spec.has_routes() {
            "its status"
        } else {
            "GET /status"
        };
        for (node, why) in monitor.iter().flat_map(|monitor| monitor.failing_probes()) {
            warnings.push(format!(
                "{node} fails at {status}: {why}{}",
                self.quote(&node)
            ));
        }
        if let Some(node) = self.output.flooding_node() {
            warnings.push(format!("{node} floods its output, which slows all nodes, and only the latest lines are kept{}", self.quote(&node)));
        }
        // The trial of other routes has seen a leader, if the store has any.
        let monitor = monitor.filter(|_| !self.spec.has_routes());
        if monitor
            .is_some_and(|it| it.has_found_no_leader_for(2 * self.spec.recipe.timers.failover))
        {
            warnings.push(format!("no node has led yet; {ELECTION_HINT}"));
        }
        warnings
    }

    fn warn_of_unknown_hosts(&self) {
        for node in (0..self.layout.nodes.len()).map(|position| self.spec.id(position)) {
            let name = &self.spec.recipe.processes[0].name;
            let lines = self.output.latest(&node, name, SEARCHED_LINES);
            if lines
                .iter()
                .any(|line| UNKNOWN_HOST.iter().any(|sign| line.contains(sign)))
            {
                self.warn("unknown host", || format!("{node} looks up a host that does not exist outside Docker, so it may not reach its peers; use the addresses in PEERS as they are"));
            }
        }
    }

    /// A warning takes one line.
    fn quote(&self, node: &NodeId) -> String {
        let mut lines = self
            .output
            .latest(node, &self.spec.recipe.processes[0].name, QUOTED_LINES);
        lines.dedup();
        if lines.is_empty() {
            return String::new();
        }
        let lines: Vec<_> = lines
            .iter()
            .map(|line| cut(line.trim(), QUOTED_CHARACTERS))
            .collect();
        format!("; its last lines: {}", clean(&lines.join(" | ")))
    }
}
