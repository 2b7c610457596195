//! Checks the safety properties (`model/safety.rs`) in a simulated run. The [`InvariantChecker`] keeps a record of
//! its own, so a node cannot hide a violation by forgetting something. The first violation ends the run.
//!
//! Most properties are checked where they could break:
//!
//! - `writes`: when a node writes to its disk, and when a message leaves that relies on the disk.
//! - `progress`: when a node has applied entries, or becomes leader.
//!
//! `whole_state` repeats the checks on all nodes from time to time. `crashes` corrects the record when a node starts,
//! or loses a write or its disk.

mod crashes;
mod progress;
mod whole_state;
mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::base::types::{ClusterId, Index, Term};
use crate::base::value::Key;
use crate::model::plan::{Micros, NodeIndex, Plan};
use crate::model::safety::SafetyHistory;
use crate::replica::protocol::HardState;
use crate::replica::protocol::log::LeaderEpoch;
use crate::sim::invariants::progress::Progress;
use crate::sim::queue::Nanos;
use crate::sim::reference_log::{ReferenceLog, ShadowLog};

const COMMIT_NEVER_GOES_BACK: &str = "the commit index must never go back";

/// An invariant that does not hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    pub invariant: &'static str,
    /// How it was violated.
    pub what: String,
    /// In microseconds of virtual time.
    pub at: Micros,
}

pub(super) struct InvariantChecker {
    /// Whether all nodes must apply the same entry at each index.
    pub(super) is_linearizable: bool,
    pub(super) nodes: Vec<NodeRecord>,
    pub(super) reference_log: ReferenceLog,
    pub(super) history: SafetyHistory,
    /// The writes that nodes have reported lost.
    pub(super) lost: BTreeMap<Key, Vec<LossReport>>,
    /// The numbers of the operations whose entries were only on a disk that was lost.
    pub(super) excused: BTreeSet<usize>,
    pub(super) has_lost_disks: bool,
    pub(super) has_changed_members: bool,
    /// The smallest number of voters in any configuration so far.
    pub(super) fewest_voters: usize,
    /// The first node that named a cluster in a message, and that cluster.
    pub(super) cluster: Option<(NodeIndex, ClusterId)>,
    events_checked: u64,
    full_checks: u64,
    /// The number of the event after which the next full check is due.
    next_full_check: u64,
}

/// What the checker remembers of one node.
#[derive(Debug, Default)]
pub(super) struct NodeRecord {
    // What it has written to its disk.
    pub(super) shadow: ShadowLog,
    hard_state: HardState,
    commit_on_disk: Index,

    // Its state after its last turn.
    commit: Index,
    applied: Index,
    store_epoch: u64,
    led_term: Option<Term>,
    progress: Option<Progress>,

    /// Whether it has appended entries since it started. Only from then on is its log bounded.
    has_appended: bool,
    /// Whether entries or a snapshot have replaced a part of its log since it started.
    pub(super) has_truncated: bool,
    /// Since when it has led without a break.
    pub(super) leads_since: Option<Nanos>,
    /// How many elections it has started.
    pub(super) elections: u64,
    /// Only recorded in modes where committed entries can be lost.
    pub(super) installed: Vec<InstalledSnapshot>,
    /// The last one, if there were several.
    pub(super) disk_loss: Option<DiskLoss>,
}

/// Identifies the entries that a snapshot includes.
#[derive(Debug)]
pub(super) struct InstalledSnapshot {
    pub(super) history: Arc<Vec<LeaderEpoch>>,
    pub(super) last_index: Index,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct DiskLoss {
    pub(super) at: Nanos,
    /// How many entries were committed then.
    pub(super) committed: Index,
}

/// A node's report that it has discarded writes to a key.
#[derive(Debug, Clone, Copy)]
pub(super) struct LossReport {
    /// In the logical time of the clients.
    pub(super) at: usize,
    /// The index of the last discarded write, if the node knew it.
    pub(super) last_index: Option<Index>,
}

impl InvariantChecker {
    pub(super) fn new(plan: &Plan) -> InvariantChecker {
        InvariantChecker {
            is_linearizable: plan.mode.is_linearizable(),
            nodes: Vec::new(),
            reference_log: ReferenceLog::new(plan),
            history: SafetyHistory::default(),
            lost: BTreeMap::new(),
            excused: BTreeSet::new(),
            has_lost_disks: false,
            has_changed_members: false,
            fewest_voters: plan.nodes,
            cluster: None,
            events_checked: 0,
            full_checks: 0,
            next_full_check: whole_state::FULL_CHECK_INTERVAL,
        }
    }

    pub(super) fn add_node(&mut self) {
        self.nodes.push(NodeRecord::default());
    }

    pub(super) fn record(&self, node_index: NodeIndex) -> &NodeRecord {
        &self.nodes[usize::from(node_index)]
    }

    pub(super) fn record_mut(&mut self, node_index: NodeIndex) -> &mut NodeRecord {
        &mut self.nodes[usize::from(node_index)]
    }
}
