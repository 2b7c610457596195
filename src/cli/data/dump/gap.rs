//! Finds out whether the node that an export reads may lack acknowledged writes which another node has.
//!
//! Nodes that share a process know the answer, because that process sees every disk, also of a dead node. Of all other
//! nodes we see only their status. There, each node must follow the source, since one that does not may have led.

use std::fmt;

use crate::base::text::join;
use crate::base::types::{NodeId, Role};
use crate::model::wire::control::{ClusterStatus, NodeRow};
use crate::model::wire::data::NodeStatus;
use crate::model::wire::subject::StoreUnderTest;

/// Why an export may be incomplete.
pub(super) struct Gap {
    source: NodeId,
    evidence: Evidence,
}

enum Evidence {
    /// These nodes are known to hold writes that the source lacks.
    HeldBy(Vec<NodeId>),
    /// The source knows more members than the command.
    UnlistedMembers,
    Silent(NodeId),
    AlsoLeads(NodeId),
    DoesNotFollow(NodeId),
    MoreKeys(NodeId),
}

impl Gap {
    pub(super) fn of_holders(source: &NodeId, holders: Vec<NodeId>) -> Option<Gap> {
        (!holders.is_empty()).then(|| Gap {
            source: source.clone(),
            evidence: Evidence::HeldBy(holders),
        })
    }

    /// `store` is `None` for the nodes of `--peers`.
    pub(super) fn of_status(
        source: &NodeId,
        status: &ClusterStatus,
        store: &StoreUnderTest,
    ) -> Option<Gap> {
        let own_row = status.nodes.iter().find(|row| row.id == *source);
        let mut others = status.nodes.iter().filter(|row| row.id != *source);

        let evidence = match own_row.and_then(|row| row.answer.as_ref()) {
            Some(own) if count_members(own) > status.nodes.len() => Evidence::UnlistedMembers,
            Some(own) => others.find_map(|other| compare(own, other, store))?,
            None => Evidence::Silent(source.clone()),
        };
        let source = source.clone();
        Some(Gap { source, evidence })
    }

    /// Whether the gap is only a suspicion, which equal data on all nodes would refute.
    pub(super) fn is_suspected(&self) -> bool {
        !matches!(self.evidence, Evidence::HeldBy(_))
    }
}

fn count_members(node: &NodeStatus) -> usize {
    let detail = node.detail.as_ref();
    detail.map_or(0, |detail| detail.members.len())
}

fn compare(own: &NodeStatus, row: &NodeRow, store: &StoreUnderTest) -> Option<Evidence> {
    let id = row.id.clone();

    // The latest leader of such a store has every acknowledged write.
    let keeps_writes = store.promise().is_some_and(|promise| promise.no_lost_acks);
    let client = store.client();
    let needs_followers = !keeps_writes && client.is_none_or(|client| client.leaders);

    let Some(other) = &row.answer else {
        return (!keeps_writes).then_some(Evidence::Silent(id));
    };
    if other.role == Role::Leader && (needs_followers || other.term > own.term) {
        return Some(Evidence::AlsoLeads(id));
    }
    if needs_followers && other.leader_id.as_ref() != Some(&own.node_id) {
        return Some(Evidence::DoesNotFollow(id));
    }
    (!keeps_writes && other.total_keys > own.total_keys).then_some(Evidence::MoreKeys(id))
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let source = &self.source;

        let reason = match &self.evidence {
            Evidence::HeldBy(holders) => {
                let holders = join(holders, ", ");
                return write!(
                    f,
                    "{source} lacks acknowledged writes that are on {holders}"
                );
            }
            Evidence::UnlistedMembers => "--peers does not list all nodes".to_owned(),
            Evidence::Silent(node) => format!("{node} does not answer"),
            Evidence::AlsoLeads(node) => format!("{node} also leads"),
            Evidence::DoesNotFollow(node) => format!("{node} does not follow it"),
            Evidence::MoreKeys(node) => format!("{node} has more keys"),
        };
        write!(f, "{source} may lack acknowledged writes, because {reason}")
    }
}
