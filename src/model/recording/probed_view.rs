//! What a probe shows of a node of an engine.

use serde::Serialize;

use crate::base::types::{NodeId, Role, Term};
use crate::model::recording::node_data::StoreView;
use crate::model::wire::data::NodeStatus;
use crate::model::wire::store::ClientCapabilities;

/// A view without a log. It is small, so each record has all of it.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct ProbedView {
    /// `None`: the node does not answer.
    role: Option<Role>,
    leader: Option<NodeId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    term: Option<Term>,
    /// Orders several leaders of a store without terms.
    #[serde(skip_serializing_if = "Option::is_none")]
    rank: Option<Term>,
    #[serde(skip_serializing_if = "Option::is_none")]
    keys: Option<u64>,
    /// Only in a cluster with several leaders. A record has the parts of it that have changed.
    #[serde(skip)]
    pub(super) store: Option<StoreView>,
}

impl ProbedView {
    pub(crate) fn of(answer: Option<&NodeStatus>, client: &ClientCapabilities) -> ProbedView {
        let term = answer.map(|answer| answer.term);
        ProbedView {
            role: answer.map(|answer| answer.role),
            leader: answer.and_then(|answer| answer.leader_id.clone()),
            term: term.filter(|_| client.terms),
            rank: term.filter(|_| !client.terms),
            keys: answer
                .filter(|_| client.scan)
                .map(|answer| answer.total_keys),
            store: None,
        }
    }
}
