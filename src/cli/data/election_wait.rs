//! Decides whether a failed linearizable read is worth a retry.
//!
//! It is if an election can cure the failure: the time runs, and a quorum of the voters can reach one of them. In any other
//! case the user must act first, so the read fails at once.

use std::collections::BTreeSet;

use http::StatusCode;

use crate::base::types::NodeId;
use crate::cli::shared::target::Peers;
use crate::cli::shared::time_watch::TimeWatch;
use crate::cli::shared::{GlobalArgs, target};
use crate::client::data::FailedRead;
use crate::model::faults::Fault;
use crate::model::wire::control::{ClusterStatus, NodeRow, NodeState};
use crate::model::wire::time::TimePace;

pub(super) async fn may_help(
    node: &NodeId,
    failed: &FailedRead,
    peers: &Peers,
    global: &GlobalArgs,
) -> bool {
    let is_temporary = matches!(
        failed.status,
        None | Some(StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT)
    );
    if !is_temporary || TimeWatch::new(global, peers).state().await.pace == TimePace::Stopped {
        return false;
    }
    let Ok(status) = target::status(global, peers).await else {
        return false;
    };

    // A retry would hide a fault that the user has put between the client and a healthy leader.
    let is_client_fault = failed.status.is_none() && status.leader.as_ref() == Some(node);
    !is_client_fault && has_quorum(&status)
}

fn has_quorum(status: &ClusterStatus) -> bool {
    let cuts = status
        .faults
        .iter()
        .filter(|active| cuts_its_links(&active.fault));
    let cut_links = cuts.flat_map(|active| &active.links);
    let cut_links = BTreeSet::from_iter(cut_links.map(|link| (&link.from, &link.to)));
    let are_connected = |one: &NodeId, other: &NodeId| {
        !cut_links.contains(&(one, other)) && !cut_links.contains(&(other, one))
    };

    let voters = Vec::from_iter(status.voters().filter(|row| can_vote(row)));
    let total = status.voters().count();
    voters.iter().any(|candidate| {
        let votes = voters
            .iter()
            .filter(|voter| are_connected(&candidate.id, &voter.id));
        2 * votes.count() > total
    })
}

fn can_vote(row: &NodeRow) -> bool {
    let has_lost_disk = row.detail().is_some_and(|detail| detail.recovering);
    row.state == NodeState::Up && !row.has_failed_disk() && !has_lost_disk
}

fn cuts_its_links(fault: &Fault) -> bool {
    match fault {
        Fault::Links { fault, only, .. } => fault.cut && only.is_empty(),
        other => other.affects_links(),
    }
}
