//! What all clients know of the leader.
//!
//! A failed write moves them to the next node. While writes fail, a search also asks all nodes for their roles. Otherwise
//! each wrong guess would cost one write, and make the outage look longer.

use std::cmp::Reverse;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{sleep, timeout};

use super::{Destination, Shared};
use crate::base::types::Role;
use crate::client::data::DataClient;
use crate::trials::harness::cluster_driver::OperationResult;
use crate::trials::harness::leader_search;

const SEARCH_INTERVAL: Duration = Duration::from_millis(30);

/// A silent node must not delay the search for long.
const STATUS_TIMEOUT: Duration = Duration::from_millis(150);

pub(super) struct Leader {
    position: AtomicUsize,
    is_in_doubt: AtomicBool,
}

impl Leader {
    pub(super) fn at(position: usize) -> Leader {
        Leader {
            position: position.into(),
            is_in_doubt: false.into(),
        }
    }

    pub(super) fn position(&self) -> usize {
        self.position.load(Relaxed)
    }

    /// Learns from the answer of the node at `asked`.
    pub(super) async fn follow(
        &self,
        destination: &Destination,
        asked: usize,
        result: &OperationResult,
    ) {
        let named = match result {
            OperationResult::Applied(_) => return self.is_in_doubt.store(false, Relaxed),
            OperationResult::NotLeader(Some(leader)) => destination.position_of(leader),
            _ => None,
        };

        self.is_in_doubt.store(true, Relaxed);
        let next = leader_search::after_refusal(asked, named).await;

        // Another client may have found the leader since this write began.
        if self.position() == asked {
            self.position.store(destination.wrap(next), Relaxed);
        }
    }
}

/// Returns the position of the node that leads the highest term. Within one term, the lowest id wins after a heal.
async fn find(destination: &Destination, client: &DataClient) -> Option<usize> {
    let nodes = destination.nodes().iter().enumerate();
    let claims = nodes.map(|(position, node)| async move {
        let answer = timeout(STATUS_TIMEOUT, client.status(&node.url, false)).await;
        let status = answer.ok()?.ok()?;
        (status.role == Role::Leader).then_some((status.term, Reverse(position)))
    });

    let (_, Reverse(position)) = join_all(claims).await.into_iter().flatten().max()?;
    Some(position)
}

/// Moves the clients to the leader of the highest term.
pub(super) async fn choose_newest(shared: &Shared) {
    if let Some(position) = find(&shared.destination(), &shared.client).await {
        shared.leader.position.store(position, Relaxed);
    }
}

pub(super) async fn search_while_in_doubt(shared: Arc<Shared>) {
    loop {
        sleep(SEARCH_INTERVAL).await;

        // A paused leader may have a successor long before the first write times out.
        let is_silent = shared.destination().has_one_leader && shared.tally.lock().is_overdue();

        if is_silent || shared.leader.is_in_doubt.load(Relaxed) {
            choose_newest(&shared).await;
        }
    }
}
