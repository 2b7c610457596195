//! Finds the node that will soon replace a `bully` leader.
//!
//! A node with a higher id that returns first follows the present leader, copies its data, and then takes over. All
//! nodes agree on the leader meanwhile, but a script that waits for a leader needs the one that stays. The other
//! elections keep their leader when a node returns.

use std::time::Duration;

use crate::base::types::{Election, NodeId};
use crate::client::cluster_status::{election_of, is_any_catching_up, leader_row};
use crate::model::faults::MessageSelector;
use crate::model::faults::{Fault, LinkFault, MessageClass, Permille};
use crate::model::wire::control::{ClusterStatus, NodeRow};
use crate::model::wire::faults::ActiveFault;

/// On links with a longer delay or a greater loss, a candidate may never get its votes in time.
const HARMLESS_DELAY: Duration = Duration::from_millis(50);
const HARMLESS_LOSS: Permille = 200;

/// Returns the running node that will take over from the leader. A node that may never win does not count, because a
/// wait for it would not end.
pub(crate) fn successor(status: &ClusterStatus) -> Option<&NodeId> {
    let leader = leader_row(status)?;
    if election_of(leader)? != Election::Bully {
        return None;
    }

    let takes_part = |row: &&NodeRow| row.detail().is_some() && !row.has_failed_disk();
    let members = leader.detail()?.members.len().max(status.total);
    if 2 * status.nodes.iter().filter(takes_part).count() <= members {
        return None;
    }

    let running = status.nodes.iter().filter(takes_part);
    let higher = running.filter(|row| row.id > leader.id);
    let winners = higher.filter(|row| can_win(status, row));
    winners.map(|row| &row.id).max()
}

fn can_win(status: &ClusterStatus, row: &NodeRow) -> bool {
    let is_recovering = row.detail().is_some_and(|detail| detail.recovering);
    if is_recovering && !is_any_catching_up(status) {
        return false;
    }

    let is_on_node = |active: &&ActiveFault| active.affected_nodes.contains(&row.id);
    let mut faults = status.faults.iter().filter(is_on_node);
    faults.all(|active| is_harmless(&active.fault, is_recovering))
}

/// Whether a node with this fault can still win. A node that `is_recovering` must first get the data.
fn is_harmless(fault: &Fault, is_recovering: bool) -> bool {
    let Fault::Links { fault, only, .. } = fault else {
        return matches!(fault, Fault::Client { .. });
    };

    let is_needed = |class: &MessageClass| match class {
        MessageClass::Heartbeats | MessageClass::Votes => true,
        MessageClass::Replicate | MessageClass::Snapshots => is_recovering,
        MessageClass::Reads => false,
    };
    let mut needed = MessageClass::ALL.into_iter().filter(is_needed);
    let affects_needed = needed.any(|class| MessageSelector::covers_class(only, class));
    !affects_needed || is_mild(fault)
}

fn is_mild(fault: &LinkFault) -> bool {
    let is_hold = fault.hold.is_some();
    let is_slow = fault.delay + fault.jitter > HARMLESS_DELAY || fault.bandwidth > 0;
    let is_lossy = fault.cut || fault.loss > HARMLESS_LOSS;
    !is_hold && !is_slow && !is_lossy
}
