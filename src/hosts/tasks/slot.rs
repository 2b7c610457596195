//! The slot of a node in the cluster. It keeps the node's disk and port while the node is dead.

use std::net::SocketAddr;
use std::sync::MutexGuard;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::base::sync::Mutex as SyncMutex;
use crate::base::task;
use crate::base::types::{Index, NodeId, Time, index_of};
use crate::hosts::cluster::clock::{Clock, timestamp};
use crate::hosts::cluster::sockets::ReservedPort;
use crate::hosts::tasks::node_task::RunningNode;
use crate::hosts::tasks::task_input::TaskInput;
use crate::hosts::tasks::time::WORK_TIMEOUT;
use crate::model::host::DesiredState;
use crate::replica::disk::{Disk, DiskError};
use crate::replica::protocol::log::{Log, id_in, last_common_index};
use crate::replica::protocol::{DurableState, LeaderEpoch, Snapshot};

/// How long a call into a slot waits for its lock.
const LOCK_TIMEOUT: Duration = Duration::from_millis(20);

pub(super) struct Slot {
    pub(super) url: String,
    pub(super) address: SocketAddr,
    pub(super) state: Mutex<SlotState>,
    /// Keeps running while the node is dead.
    pub(super) clock: Clock,
    /// How often the node has started.
    pub(super) starts: AtomicU64,
    /// Whether the node should run, and since when: as a timestamp, and in the time of the cluster.
    desired: SyncMutex<(bool, String, Time)>,
    /// Why the node crashed, until it is started again or killed.
    crash: SyncMutex<Option<String>>,
    /// Whether the node should run but could not be started. Healing one of its faults then starts it.
    is_restart_pending: AtomicBool,
}

pub(super) enum SlotState {
    Running(RunningNode),
    /// Without a port if another process took it when the node died, or if only a free port refuses connections.
    Killed(Box<dyn Disk>, Option<ReservedPort>),
    /// The cluster is stopping, or the node was removed. A kill also puts this here while it holds the lock, because it
    /// takes the node or the disk out.
    Gone,
}

/// Identifies the entries in the log of a node.
pub(super) struct LogSummary {
    leader_epochs: std::sync::Arc<Vec<LeaderEpoch>>,
    last: Index,
}

impl LogSummary {
    /// Returns the index up to which a log with `history` has the same entries.
    pub(super) fn last_common_index(&self, history: &[LeaderEpoch], last: Index) -> Index {
        last_common_index(history, last, &self.leader_epochs, self.last)
    }

    /// Returns a snapshot at the end of this log, without keys.
    pub(super) fn snapshot_without_keys(&self) -> Snapshot {
        Snapshot {
            last: id_in(&self.leader_epochs, self.last, self.last),
            history: self.leader_epochs.clone(),
            ..Snapshot::default()
        }
    }
}

impl Slot {
    pub(super) fn new(
        disk: Box<dyn Disk>,
        reserved: ReservedPort,
        address: SocketAddr,
        clock: Clock,
    ) -> Slot {
        Slot {
            url: format!("http://{address}"),
            address,
            state: Mutex::new(SlotState::Killed(disk, Some(reserved))),
            desired: SyncMutex::new((true, timestamp(), clock.accurate_copy().now())),
            clock,
            starts: AtomicU64::new(0),
            crash: SyncMutex::default(),
            is_restart_pending: AtomicBool::new(false),
        }
    }

    pub(super) fn is_restart_pending(&self) -> bool {
        self.is_restart_pending.load(Ordering::SeqCst)
    }

    pub(super) fn set_restart_pending(&self, is_pending: bool) {
        self.is_restart_pending.store(is_pending, Ordering::SeqCst);
    }

    /// Records whether the node should run from now on.
    pub(super) fn set_desired(&self, alive: bool) {
        *self.crash() = None;
        *self.desired.lock() = (alive, timestamp(), self.clock.accurate_copy().now());
    }

    pub(super) fn desired_since(&self) -> Time {
        self.desired.lock().2
    }

    pub(super) fn crash(&self) -> MutexGuard<'_, Option<String>> {
        self.crash.lock()
    }

    pub(super) fn desired_state(&self, id: &NodeId) -> DesiredState {
        let desired = self.desired.lock();
        let (alive, since, _) = desired.clone();
        DesiredState {
            id: id.clone(),
            url: self.url.clone(),
            alive,
            paused: false,
            since,
            crash: self.crash().clone(),
            cannot_start: None,
        }
    }

    /// Calls `f` with the node if it is running. A slot is locked while its node starts or dies, which can take long
    /// on a slow disk. Such a node is not the leader, so a search for the leader does not wait for it.
    pub(super) async fn with_node<T>(&self, f: impl FnOnce(&RunningNode) -> T) -> Option<T> {
        // In steps, a busy machine must not hide a node.
        let limit = if self.clock.stands_still() {
            WORK_TIMEOUT
        } else {
            LOCK_TIMEOUT
        };

        let state = timeout(limit, self.state.lock()).await.ok()?;
        match &*state {
            SlotState::Running(node) => Some(f(node)),
            SlotState::Killed(..) | SlotState::Gone => None,
        }
    }

    /// Returns the inbox of the node if it runs. Unlike [`Slot::with_node`], it waits for a node that starts or dies.
    pub(super) async fn inbox(&self) -> Option<tokio::sync::mpsc::Sender<TaskInput>> {
        match &*self.state.lock().await {
            SlotState::Running(node) => Some(node.inbox.clone()),
            SlotState::Killed(..) | SlotState::Gone => None,
        }
    }

    /// Summarizes the log of the node, whether it is running or dead.
    pub(super) async fn log_summary(&self) -> Result<Option<LogSummary>, DiskError> {
        match &mut *self.state.lock().await {
            SlotState::Running(node) => Ok(Some(node.view().read(|view| LogSummary {
                leader_epochs: view.leader_epochs.clone(),
                last: index_of(view.status.last.as_ref()),
            }))),
            SlotState::Killed(disk, _) => {
                let log = Log::recover(&disk.recover()?);
                Ok(Some(LogSummary {
                    leader_epochs: log.history().clone(),
                    last: log.last_index(),
                }))
            }
            SlotState::Gone => Ok(None),
        }
    }
}

/// Reads a disk on a blocking thread, since that may take seconds.
pub(super) async fn recover_disk(
    mut disk: Box<dyn Disk>,
) -> (Box<dyn Disk>, Result<DurableState, DiskError>) {
    let work = move || {
        let recovered = disk.recover();
        (disk, recovered)
    };
    match task::run_blocking(work).await {
        Ok(result) => result,
        Err(panic) => std::panic::resume_unwind(panic.into_panic()),
    }
}
