//! What people look at in a cluster besides its nodes' own state.

use serde::{Deserialize, Serialize, Serializer};

use crate::base::types::NodeId;
use crate::model::wire::control::NodeState;
use crate::model::wire::faults::ActiveFault;
use crate::model::wire::lost::CauseSummary;

/// The nodes, the faults, and how much is lost.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ClusterView {
    /// In order of their ids.
    pub nodes: Vec<NodeEntry>,
    /// The active faults, oldest first.
    #[serde(serialize_with = "mark_holds")]
    pub faults: Vec<ActiveFault>,
    /// How many acknowledged writes no node holds any more.
    pub lost: u64,
    /// How many acknowledged writes only nodes that are not running hold.
    pub missing: u64,
    /// The most frequent causes of lost writes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub causes: Vec<CauseSummary>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct NodeEntry {
    pub id: NodeId,
    pub url: String,
    pub state: NodeState,
    /// Why the node crashed or cannot start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
}

impl ClusterView {
    pub(super) fn contains(&self, node: &NodeId) -> bool {
        self.nodes.iter().any(|entry| entry.id == *node)
    }
}

/// In format 1, a fault that holds messages has the field `held`.
fn mark_holds<S: Serializer>(faults: &[ActiveFault], serializer: S) -> Result<S::Ok, S::Error> {
    #[derive(Serialize)]
    struct Marked<'a> {
        #[serde(flatten)]
        active: &'a ActiveFault,
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        held: bool,
    }

    serializer.collect_seq(faults.iter().map(|active| Marked {
        active,
        held: active.fault.hold().is_some(),
    }))
}
