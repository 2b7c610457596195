//! `sync` in `lowest-id` and `bully`: finds out which entries were on every disk at one moment.
//!
//! With `sync` a write is acknowledged once every voter has it on disk. In `raft`, one response from each is proof
//! enough, since every later leader has all committed entries. In `lowest-id` and `bully` it is not: between two
//! responses, another leader may have led some followers and truncated the entry again. So once all have acknowledged
//! an entry, the leader asks all of them a second time. If all still follow it and still have the entry, there was a
//! moment at which every disk held it.
//!
//! Only one such round runs at a time. A write that arrives during a round waits for the next one, so it can take three
//! round trips in all.

use crate::base::types::{Election, Index, NodeId, Replication};
use crate::replica::protocol::node::{Node, RoleState};

/// How far the second round of responses is.
#[derive(Debug, Clone, Default)]
pub(crate) struct SyncAcks {
    /// Every voter had all entries up to this one at one moment.
    pub(crate) confirmed: Index,
    /// The index that all voters have acknowledged, and the message after which they must confirm it once more.
    pub(crate) confirming: Option<(Index, u64)>,
}

impl Node {
    /// Returns the last index that every voter had at one moment.
    pub(super) fn stored_on_all(&self) -> Index {
        let is_alone = self.other_voters().next().is_none();
        let needs_second_round = self.config.mode.election != Election::Raft && !is_alone;

        match &self.state {
            RoleState::Leader(leader) if needs_second_round => leader.sync_acks.confirmed,
            _ => self.lowest_match_index(),
        }
    }

    /// Evaluates responses, and asks all voters once more if a client waits for further entries.
    pub(super) fn confirm_sync_acks(&mut self) {
        let mode = self.config.mode;
        if mode.replication != Replication::Sync || mode.election == Election::Raft {
            return;
        }

        let acknowledged = self.lowest_match_index();
        let others: Vec<NodeId> = self.other_voters().cloned().collect();
        let RoleState::Leader(leader) = &mut self.state else {
            return;
        };
        let acks = &mut leader.sync_acks;

        if let Some((index, seq)) = acks.confirming {
            let has_responded = |id: &NodeId| {
                let follower = leader.followers.get(id);
                follower.is_some_and(|progress| progress.last_acked_seq > seq)
            };

            if acknowledged < index {
                // A follower's log was truncated meanwhile.
                acks.confirming = None;
            } else if others.iter().all(has_responded) {
                // The round proves only the entries that all voters had before it began.
                acks.confirmed = index;
                acks.confirming = None;
            }
        }

        // One round runs at a time.
        let has_unconfirmed = acknowledged > acks.confirmed;
        let client_waits = !leader.pending_writes.is_empty();
        if acks.confirming.is_none() && has_unconfirmed && client_waits {
            acks.confirming = Some((acknowledged, leader.last_seq));
            self.send_heartbeats(others);
        }
    }
}
