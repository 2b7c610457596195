//! Tells the proxy whether a request goes from the leader to a follower.
//!
//! The monitor reports the result of each probe. That may be out of date: a node that has just lost its leadership
//! forwards writes to the new leader. So a request counts only if probes before it and probes after it agree.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::time::timeout;

use crate::base::types::{NodeId, Role};

/// A node that takes longer for its next probe has no known role.
const PROBE_WAIT: Duration = Duration::from_secs(1);

/// For each node: when its latest probe began, and its role if it answered.
type Probes = BTreeMap<NodeId, (Instant, Option<Role>)>;

#[derive(Debug, Default)]
pub(crate) struct ProbedRoles(watch::Sender<Probes>);

impl ProbedRoles {
    pub(crate) fn report(&self, node: &NodeId, began: Instant, role: Option<Role>) {
        self.0.send_modify(|probes| {
            probes.insert(node.clone(), (began, role));
        });
    }

    /// Whether, by the latest probes, `from` leads and `to` does not.
    pub(crate) fn leads(&self, from: &NodeId, to: &NodeId) -> bool {
        let probes = self.0.borrow();
        let role = |node| probes.get(node).and_then(|(_, role)| *role);
        role(from) == Some(Role::Leader) && role(to).is_some_and(|role| role != Role::Leader)
    }

    /// Like [`ProbedRoles::leads`], but waits for probes that began after `since`.
    pub(crate) async fn still_leads(&self, from: &NodeId, to: &NodeId, since: Instant) -> bool {
        let are_new = |probes: &Probes| {
            let is_new = |node| probes.get(node).is_some_and(|(began, _)| *began > since);
            is_new(from) && is_new(to)
        };
        let mut probes = self.0.subscribe();
        let are_probed = timeout(PROBE_WAIT, probes.wait_for(are_new)).await.is_ok();
        are_probed && self.leads(from, to)
    }
}
