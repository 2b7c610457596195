//! The sites of a cluster, and its rule for conflicts. Nodes are known by their position, counted from 0.

use std::fmt;
use std::ops::Range;

use serde::{Deserialize, Serialize};

/// Every node sends heartbeats to every other one, so the traffic grows with the square of this number.
pub(crate) const MAX_NODES: usize = 12;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Conflicts {
    /// Keep the write with the later timestamp and discard the other
    #[default]
    LastWriteWins,
    /// Keep both values as siblings until a write that has seen both replaces them
    Siblings,
}

impl fmt::Display for Conflicts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Conflicts::LastWriteWins => "last-write-wins",
            Conflicts::Siblings => "siblings",
        })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Topology {
    pub(crate) nodes: usize,
    pub(crate) leaders: usize,
    pub(crate) conflicts: Conflicts,
}

impl Topology {
    /// Without a number of nodes, each site gets a leader and a follower, as far as they fit.
    pub(crate) fn new(
        nodes: Option<usize>,
        leaders: usize,
        conflicts: Conflicts,
    ) -> Result<Topology, String> {
        let nodes = nodes.unwrap_or(leaders.saturating_mul(2).min(MAX_NODES));
        if leaders == 0 {
            Err("a cluster needs at least one leader".to_owned())
        } else if nodes.max(leaders) > MAX_NODES {
            Err(format!(
                "a multi-leader cluster has at most {MAX_NODES} nodes, because each node talks to every other one"
            ))
        } else if leaders > nodes {
            Err(format!(
                "{leaders} leaders need at least {leaders} nodes, but the cluster has {nodes}"
            ))
        } else {
            Ok(Topology {
                nodes,
                leaders,
                conflicts,
            })
        }
    }

    /// Divides the nodes in their order. The first sites get the nodes that are left over.
    pub(crate) fn sites(self) -> impl Iterator<Item = Range<usize>> {
        let (size, larger) = (self.nodes / self.leaders, self.nodes % self.leaders);
        let start = move |site: usize| site * size + site.min(larger);
        (0..self.leaders).map(move |site| start(site)..start(site + 1))
    }

    pub(crate) fn site_of(self, node: usize) -> Range<usize> {
        let site = self.sites().find(|site| site.contains(&node));
        site.expect("every node has a site")
    }
}

impl fmt::Display for Topology {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "multi-leader + {}", self.conflicts)
    }
}
