//! The published state of a node, for reads that do not wait for its task. The task publishes it after each batch,
//! before the replies of that batch leave. So a client that got a reply reads a state that includes its write.

use std::sync::{Arc, PoisonError, RwLock};

use crate::base::types::{EntryId, Index, Role, Time, index_of};
use crate::hosts::tasks::entries::RecentEntries;
use crate::replica::kv::Store;
use crate::replica::protocol::log::id_in;
use crate::replica::protocol::{LeaderEpoch, Node, Status};

/// The view shares the store of its node again when this many keys are new, or this fraction of all keys if that is more.
const MIN_UNSHARED_KEYS: usize = 1024;
const UNSHARED_FRACTION: usize = 64;

/// The state of a node after its last batch.
#[derive(Debug, Clone)]
pub struct ReadView {
    pub status: Status,
    /// The time of `status`; `status.heard_ago` counts from here.
    pub at: Time,
    pub store: Store,
    pub disk_error: Option<String>,
    /// The number of completed syncs of the disk.
    pub syncs: u64,
    /// The leader terms in the log.
    pub leader_epochs: Arc<Vec<LeaderEpoch>>,
    /// Counts how often the whole store was replaced.
    store_epoch: u64,
    /// The number of keys when `store` was last cloned from the node, or the lowest number since.
    shared_keys: usize,
    /// When the election timeout ends.
    pub(super) timeout: Option<Time>,
    pub(super) recent_entries: RecentEntries,
    /// The leader's next index for each of `status.followers`.
    pub(super) next_indexes: Vec<Option<Index>>,
}

impl ReadView {
    pub fn of(node: &Node, now: Time) -> ReadView {
        ReadView {
            status: node.status(now),
            at: now,
            store: node.store().clone(),
            disk_error: None,
            syncs: 0,
            leader_epochs: node.log().history().clone(),
            store_epoch: node.store_epoch(),
            shared_keys: node.store().len(),
            timeout: node.timeout(),
            recent_entries: RecentEntries::of(node.log()),
            next_indexes: Vec::new(),
        }
    }

    /// Returns the id of the entry at `index`, even if it is compacted.
    pub(crate) fn entry_at(&self, index: Index) -> Option<EntryId> {
        let last = index_of(self.status.last.as_ref());
        id_in(&self.leader_epochs, last, index)
    }

    /// Returns why the store of this leader may lack writes that earlier leaders have acknowledged.
    pub(super) fn why_incomplete(&self) -> Option<&'static str> {
        let status = &self.status;
        if status.recovering {
            return Some("it has lost its disk, and has not copied the data of another node yet");
        }

        let last_inherited = match self.leader_epochs.last() {
            Some(epoch) if epoch.term == status.term && epoch.leader == status.id => {
                epoch.first - 1
            }
            _ => index_of(status.last.as_ref()),
        };
        (status.applied < last_inherited)
            .then_some("it is a new leader, and has not applied its log yet")
    }

    /// Brings the store up to date.
    ///
    /// A clone after each batch would make each write copy the part of the tree that it changes. At 100,000 keys this
    /// costs a third of the throughput. So the view applies the same entries to its own store. That holds each new key a
    /// second time, until the next clone shares it.
    fn follow_store(&mut self, node: &Node) {
        let keys = node.store().len();
        self.shared_keys = self.shared_keys.min(keys);
        let has_grown = keys - self.shared_keys >= MIN_UNSHARED_KEYS.max(keys / UNSHARED_FRACTION);

        match node.applied_since(self.store_epoch, self.status.applied) {
            Some(entries) if !has_grown => {
                for entry in entries {
                    self.store.apply(&entry.id, &entry.command);
                }
            }
            _ => {
                self.store = node.store().clone();
                self.shared_keys = keys;
            }
        }
    }

    fn clear_leader(&mut self) {
        self.status.role = Role::Follower;
        self.status.leader = None;
        self.status.heard_ago = None;
        self.status.blocked_for = None;
        self.next_indexes.clear();
    }
}

#[derive(Debug, Clone)]
pub struct SharedView(Arc<RwLock<ReadView>>);

impl SharedView {
    pub fn new(view: ReadView) -> SharedView {
        SharedView(Arc::new(RwLock::new(view)))
    }

    /// Publishes the state of `node`.
    pub(crate) fn publish(&self, node: &Node, now: Time, syncs: u64) {
        let mut view = self.0.write().unwrap_or_else(PoisonError::into_inner);
        view.follow_store(node);
        (view.status, view.at, view.store_epoch) = (node.status(now), now, node.store_epoch());
        view.timeout = node.timeout();
        (view.syncs, view.leader_epochs) = (syncs, node.log().history().clone());

        let listed = view.status.followers.len();
        view.next_indexes.clear();
        view.next_indexes.extend(node.next_indexes().take(listed));
        view.recent_entries.follow(node.log());
    }

    /// Publishes the state of a restarted node.
    pub(super) fn replace(&self, view: ReadView) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = view;
    }

    /// Publishes that the disk of the node failed. The node then neither leads nor follows.
    pub(crate) fn set_disk_error(&self, why: String) {
        let mut view = self.0.write().unwrap_or_else(PoisonError::into_inner);
        view.clear_leader();
        view.disk_error = Some(why);
    }

    /// Publishes that the node does not lead, if the view says that it does. The next [`SharedView::publish`] shows its
    /// real state again.
    pub(crate) fn stop_leading(&self) {
        if self.read(|view| view.status.role == Role::Leader) {
            let mut view = self.0.write().unwrap_or_else(PoisonError::into_inner);
            view.clear_leader();
        }
    }

    /// Calls `look` with the view, which stays locked meanwhile.
    pub fn read<T>(&self, look: impl FnOnce(&ReadView) -> T) -> T {
        look(&self.0.read().unwrap_or_else(PoisonError::into_inner))
    }
}
