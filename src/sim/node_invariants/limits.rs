//! Checks that a node's memory, its messages and its waiting times are bounded. The bounds are well above the
//! configured limits, because a correct node exceeds those for a while. They are meant to find growth without an end.

use crate::model::plan::{NodeIndex, node_id};
use crate::replica::protocol::{Message, Node};
use crate::sim::node_invariants::BOUNDED_MEMORY;
use crate::sim::node_invariants::members::has_committed_in_its_term;
use crate::sim::time_limits::MEMBER_CHANGE_LIMIT;
use crate::sim::world::World;

/// On links with long delays and high bandwidth, a message may have this many times the usual size.
const MESSAGE_GROWTH: usize = 8;

/// Bounds the size of an entry without its value.
const ENTRY_OVERHEAD: usize = 1000;

/// The limit on pending requests applies separately to writes, to reads at a leader, and to reads at a follower.
const REQUEST_QUEUES: usize = 3;

/// Room for requests to which that limit does not apply, such as those of operators.
const OTHER_REQUESTS: usize = 16;

impl World {
    /// Checks how many requests wait for a reply.
    pub(in crate::sim) fn check_waiting(&mut self, node_index: NodeIndex) {
        let replica = self.replica(node_index);
        let waiting = replica.pending.len();

        // A plan may have `usize::MAX` for no limit.
        let limit = replica.config.limits.pending_requests;
        let most = limit
            .saturating_mul(REQUEST_QUEUES)
            .saturating_add(OTHER_REQUESTS);

        if waiting > most {
            let id = node_id(node_index);
            let what = format!("{id} lets {waiting} requests wait, above {most}");
            self.fail(BOUNDED_MEMORY, what);
        }
    }

    /// Checks that every request gets a reply in the end, if only that the outcome is unknown.
    pub(in crate::sim) fn check_oldest_request(&mut self, node_index: NodeIndex) {
        let replica = self.replica(node_index);
        let can_reply = replica.is_healthy() && replica.writing.is_none();
        let Some(oldest) = replica.pending.values().next() else {
            return;
        };

        // No request takes longer than a change of members.
        let margin = 4 * (self.election_timeout() + self.write_timeout()) + self.disk_allowance();
        if can_reply && self.now - oldest.since > MEMBER_CHANGE_LIMIT + margin {
            let id = node_id(node_index);
            let what = format!("{id} never answers {:?}", oldest.requester);
            self.fail("every request must be answered", what);
        }
    }

    /// Checks that a leader limits the size of its uncommitted entries.
    pub(in crate::sim) fn check_uncommitted(&mut self, node_index: NodeIndex) {
        let Some(node) = self.running_node(node_index) else {
            return;
        };

        // A new leader may have inherited any number of uncommitted entries. They are committed together with the first
        // entry of its own term.
        let has_committed_inherited = node.is_leader() && has_committed_in_its_term(node);
        if !has_committed_inherited || !self.plan.mode.waits_for_commit() {
            return;
        }

        // The last entry may cross the limit.
        let uncommitted = node.log().bytes_after(node.commit_index());
        let limit = node.config().limits.uncommitted_bytes;
        if uncommitted > limit + self.plan.scale.value_bytes + ENTRY_OVERHEAD {
            let id = node_id(node_index);
            let what = format!("{uncommitted} bytes wait to be committed at {id}, above {limit}");
            self.fail(BOUNDED_MEMORY, what);
        }
    }

    /// Checks that a node compacts its log.
    pub(in crate::sim) fn check_log_size(&mut self, node_index: NodeIndex) {
        let Some(node) = self.running_node(node_index) else {
            return;
        };
        let log = node.log();
        let id = &node.config().id;

        let kept = node.applied_index().saturating_sub(log.compacted_index()) as usize;
        let most = most_applied_entries(node);
        if kept > most + 1 {
            let what = format!("{id} keeps {kept} applied entries, above {most}");
            return self.fail(BOUNDED_MEMORY, what);
        }

        let most_bytes = most_log_bytes(node, self.plan.scale.value_bytes);
        if log.bytes() > most_bytes {
            let excess = log.bytes() - most_bytes;
            let what = format!("the log of {id} is {excess} bytes too long");
            self.fail(BOUNDED_MEMORY, what);
        }
    }

    /// Adds a message to `message_stats`, and checks its size. A single entry or item of a snapshot may have any size.
    pub(in crate::sim) fn check_size(&mut self, from: NodeIndex, message: &Message) {
        let (count, bytes) = self.message_stats.count(message);

        if count > 1 && bytes > MESSAGE_GROWTH * self.plan.scale.append_bytes {
            let id = node_id(from);
            let what = format!("{id} sends {count} entries or items of {bytes} bytes at once");
            self.fail("bounded messages", what);
        }
    }
}

/// Returns how many applied entries the log may keep. Follows `last_removable` in `replica/protocol/writes.rs`.
fn most_applied_entries(node: &Node) -> usize {
    let config = node.config();

    // The log grows to this length before the node compacts it.
    let window = match config.snapshot_every {
        Some(interval) => 2 * interval,
        None => {
            let kept = config.log_window.max(node.store().len());
            kept + kept / 4
        }
    };

    // A leader postpones the compaction up to this length while a follower needs the entries.
    2 * window + node.store().items()
}

/// Returns how many bytes the log may have, if values have up to `value_bytes` bytes.
fn most_log_bytes(node: &Node, value_bytes: usize) -> usize {
    // A log may be as large as a snapshot, which would take its place.
    let limit = node.config().limits.log_bytes;
    let window = limit.max(node.store().snapshot_bytes());

    // A leader postpones the compaction up to this size while a follower needs the entries (`last_removable` in
    // `replica/protocol/writes.rs`). Unapplied entries always stay.
    let for_followers = 2 * (window + limit);
    let unapplied = node.log().bytes_after(node.applied_index());

    // The factors of the margin are no part of the protocol. The check only has to find growth without an end.
    let largest_entry = value_bytes + ENTRY_OVERHEAD;
    let margin = 2 * window + limit + 2 * unapplied + 2 * largest_entry;

    for_followers + unapplied + margin
}
