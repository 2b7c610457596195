//! Finds out whether the cluster is healthy enough for the prediction of a fault. It reads the published view of each node,
//! so it waits for no task.

use crate::base::types::{NodeId, Role};
use crate::hosts::tasks::cluster::Cluster;
use crate::hosts::tasks::view::ReadView;
use crate::model::faults::prediction::{Baseline, MAX_NODES};

impl Cluster {
    /// Returns `None` unless all nodes run, vote, and accept one leader.
    pub(super) async fn healthy_baseline(&self) -> Option<Baseline> {
        let slots = self.slots();
        if slots.len() > MAX_NODES {
            return None;
        }

        let (leader, _) = self.leader().await?;
        for (_, slot) in &slots {
            let check = |view: &ReadView| is_healthy(view, &leader, slots.len());
            if !slot.with_node(|node| node.view().read(check)).await? {
                return None;
            }
        }

        let options = self.options();
        Some(Baseline {
            mode: self.mode(),
            raft_options: options.raft,
            heartbeat: options.heartbeat,
            election_timeout: options.election_timeout,
            write_timeout: options.write_timeout,
            nodes: slots.into_iter().map(|(id, _)| id).collect(),
            leader,
        })
    }
}

fn is_healthy(view: &ReadView, leader: &NodeId, cluster_size: usize) -> bool {
    let status = &view.status;

    // Just after an election, a follower may still wait for its first heartbeat.
    let accepts_leader = match &status.leader {
        Some(known) => known == leader,
        None => status.role == Role::Follower,
    };
    let all_vote = status.members.voters.len() == cluster_size && !status.recovering;

    accepts_leader && all_vote && view.disk_error.is_none()
}
