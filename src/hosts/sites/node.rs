//! A running node. Requests change its replica under a lock; one task stores the changes, and one sends messages.

use std::collections::BTreeMap;
use std::mem;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, MutexGuard};
use std::time::{Duration, Instant};

use tokio::sync::{Notify, oneshot};
use tokio::time::{sleep, sleep_until};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::base::event::Event;
use crate::base::server::Connections;
use crate::base::sync::Mutex;
use crate::base::task;
use crate::base::types::{NodeId, Role};
use crate::base::value::Key;
use crate::hosts::cluster::ClusterOptions;
use crate::hosts::cluster::access::AccessControl;
use crate::hosts::cluster::clock::Clock;
use crate::hosts::cluster::core::ClusterCore;
use crate::hosts::sites::disk::LogFile;
use crate::hosts::sites::link::Link;
use crate::hosts::sites::losses::Losses;
use crate::hosts::sites::views::{self, ViewBudget};
use crate::hosts::sites::{node_id, notes};
use crate::hosts::tasks::pause::NodePause;
use crate::model::recording::{ProbedView, WriteCounters};
use crate::model::wire::data::NodeStatus;
use crate::model::wire::siblings::FULL_VALUES_PER_KEY;
use crate::replica::disk::DiskError;
use crate::replica::disk::disk_faults::DiskFaults;
use crate::replica::disk::io::failed;
use crate::replica::multi_leader::{Registers, Replica, Save, Stamp, Topology};
use crate::stores::sites::capabilities;

/// The shortest time between two rounds of messages. Under load, the writes of this time share a page.
const PACE: Duration = Duration::from_millis(5);
const DISK_RETRY: Duration = Duration::from_millis(100);

/// What all nodes of a cluster share.
pub(super) struct Shared {
    /// Tells the messages, logs and contexts of this cluster from those of another.
    pub(super) id: u64,
    pub(super) topology: Topology,
    pub(super) options: ClusterOptions,
    pub(super) addresses: Vec<SocketAddr>,
    pub(super) connections: Connections,
    pub(super) access: AccessControl,
    pub(super) losses: Mutex<Losses>,
    /// The last state of each node, also of a dead one, for the recording and for `export`. A wiped node has none.
    pub(super) states: Mutex<BTreeMap<NodeId, Arc<Mutex<State>>>>,
    /// No fault changes this clock.
    pub(super) true_clock: Clock,
    /// When the clocks started, in Unix microseconds.
    pub(super) epoch: u64,
}

impl Shared {
    /// Returns how many bytes the values of one key may have together.
    pub(super) fn sibling_bytes(&self) -> usize {
        self.options.max_value.saturating_mul(FULL_VALUES_PER_KEY)
    }

    pub(super) fn url(&self, node: usize) -> String {
        format!("http://{}", self.addresses[node])
    }
}

pub(super) struct State {
    pub(super) replica: Replica,
    /// The writes that wait for the next save. A dropped sender means that the disk has failed.
    pub(super) waiting: Vec<oneshot::Sender<()>>,
    pub(super) disk_error: Option<String>,
}

pub(super) struct Node {
    pub(super) id: NodeId,
    pub(super) position: usize,
    pub(super) cluster: Arc<Shared>,
    pub(super) core: Arc<ClusterCore>,
    pub(super) clock: Clock,
    pub(super) disk_faults: DiskFaults,
    pub(super) state: Arc<Mutex<State>>,
    pub(super) pause: NodePause,
    pub(super) writes: WriteCounters,
    pub(super) wake_saver: Notify,
    pub(super) wake_sender: Notify,
    /// Notified when the data has changed, and no view shows that yet.
    pub(super) wake_recorder: Notify,
    pub(super) stop: CancellationToken,
    pub(super) tasks: TaskTracker,
}

impl Node {
    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Starts the tasks. Without a `log`, the saved state of the replica is the disk.
    pub(super) fn start(self: &Arc<Self>, log: Option<LogFile>) {
        let state = self.state.clone();
        self.cluster.states.lock().insert(self.id.clone(), state);

        task::spawn_in(&self.tasks, self.clone().save_changes(log));
        let node = self.clone();
        self.spawn(async move { node.pause.task.run(node.send_messages()).await });
        self.spawn(self.clone().record_late_views());
    }

    /// Runs `work` until the node is killed, and not while it is paused.
    pub(super) fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        let (stop, gate) = (self.stop.clone(), self.pause.network.clone());
        task::spawn_in(&self.tasks, async move {
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                () = gate.run(work) => {}
            }
        });
    }

    /// Ends all tasks, and resets the connections.
    pub(super) async fn kill(&self) {
        self.stop.cancel();
        self.disk_faults.skip_sync_delay(true);
        self.tasks.close();
        self.tasks.wait().await;
        self.disk_faults.skip_sync_delay(false);
    }

    pub(super) fn stamp(&self) -> Stamp {
        let read = |clock: &Clock| self.cluster.epoch + clock.now().elapsed().as_micros() as u64;
        Stamp {
            own_clock: read(&self.clock),
            true_clock: read(&self.cluster.true_clock),
        }
    }

    pub(super) fn status(&self) -> NodeStatus {
        self.status_of(&self.state().replica)
    }

    fn status_of(&self, replica: &Replica) -> NodeStatus {
        NodeStatus {
            node_id: self.id.clone(),
            role: role(replica),
            term: 0,
            leader_id: replica.leader().map(node_id),
            total_keys: replica.live_keys(),
            keys: None,
            detail: None,
        }
    }

    pub(super) fn report(&self, event: Event) {
        self.core.report(Some(self.id.clone()), event);
    }

    async fn send_messages(self: &Arc<Self>) {
        let peers = (0..self.cluster.topology.nodes).filter(|peer| *peer != self.position);
        let mut links: BTreeMap<_, _> = peers.map(|peer| (peer, Link::open(self, peer))).collect();
        let (mut leader, mut next_view) = (None, self.cluster.true_clock.now());
        loop {
            let (messages, next_tick) = {
                let replica = &mut self.state().replica;
                (replica.tick(self.clock.now()), replica.next_tick())
            };

            // A new leader reports itself before another node can follow it.
            let (status, now) = (self.status(), self.cluster.true_clock.now());
            if status.leader_id != leader || now >= next_view {
                self.show(leader, &status);
                (leader, next_view) = (status.leader_id, now + self.cluster.options.heartbeat);
            }

            for message in &messages {
                links
                    .get_mut(&message.to)
                    .expect("each peer has a link")
                    .send(self, message);
            }
            sleep(PACE).await;
            tokio::select! {
                () = self.wake_sender.notified() => {}
                () = self.clock.changed() => {}
                () = sleep_until(self.clock.instant(next_tick)) => {}
            }
        }
    }

    fn record_view(&self) {
        self.record(|replica| Some(self.status_of(replica)));
    }

    /// Records what each node holds for `key`, if it comes into use.
    pub(super) fn use_key(&self, key: &Key) {
        if let Some(recorder) = &self.core.recorder
            && recorder.use_key(key, Instant::now())
        {
            for (id, state) in self.cluster.states.lock().iter() {
                recorder.add_site_view(id, None, &state.lock().replica);
            }
        }
    }

    pub(super) fn record_death(&self) {
        self.record(|_| None);
    }

    /// Records a change of the data at once, or leaves it to [`Node::record_late_views`].
    fn record_change(&self, budget: &mut ViewBudget) {
        if budget.take(Instant::now()) {
            self.record_view();
        } else {
            self.wake_recorder.notify_one();
        }
    }

    async fn record_late_views(self: Arc<Self>) {
        loop {
            self.wake_recorder.notified().await;
            self.record_view();
            sleep(views::INTERVAL).await;
        }
    }

    /// Records the role, the data and the writes of the node. A dead node has no `status`.
    fn record(&self, status: impl FnOnce(&Replica) -> Option<NodeStatus>) {
        let Some(recorder) = &self.core.recorder else {
            return;
        };

        // Several tasks record views. The lock keeps an older view from following a newer one.
        let state = self.state();
        let view = ProbedView::of(status(&state.replica).as_ref(), &capabilities());
        recorder.add_site_view(&self.id, Some(view), &state.replica);
        drop(state);

        if let Some(counts) = self.writes.take() {
            recorder.add_writes(&self.id, counts);
        }
    }

    /// Records the state of the node, and reports if its leader is not the `former` one.
    fn show(&self, former: Option<NodeId>, status: &NodeStatus) {
        self.record_view();
        let (leader, term) = (status.leader_id.clone(), 0);
        if leader == former {
            return;
        }
        if former.as_ref() == Some(&self.id) {
            self.report(Event::SteppedDown {
                term,
                leader: leader.clone(),
            });
        }
        match leader {
            Some(leader) if leader == self.id => self.report(Event::Leader { term }),
            Some(leader) => self.report(Event::Following { leader, term }),
            None => {}
        }
    }

    /// A kill ends this task only between two saves, so that the ledger knows all that reaches the disk.
    async fn save_changes(self: Arc<Self>, log: Option<LogFile>) {
        let log = log.map(|log| Arc::new(Mutex::new(log)));
        let mut budget = ViewBudget::new(Instant::now());
        while self.unless_killed(self.wake_saver.notified()).await {
            let (save, mut waiting) = {
                let mut state = self.state();
                (state.replica.begin_save(), mem::take(&mut state.waiting))
            };
            let Some(save) = save else { continue };
            while let Err(error) = self.store(&save, &log).await {
                self.set_disk_error(Some(error.to_string()));
                waiting.clear();
                if !self.unless_killed(sleep(DISK_RETRY)).await {
                    return;
                }
            }

            let notes = notes::of_save(&save, self.state().replica.saved());
            self.core.events.add_notes(&self.id, notes.into_iter());

            // The ledger comes first: a reader of the new state must also find the losses that it has caused.
            self.cluster
                .losses
                .lock()
                .add(&self.core.events, self.position, &save);
            self.state().replica.finish_save();
            self.set_disk_error(None);
            if !save.registers.is_empty() {
                self.record_change(&mut budget);
            }
            for client in waiting {
                // The client may have left.
                let _ = client.send(());
            }
            self.wake_sender.notify_one();
        }
    }

    async fn unless_killed(&self, wait: impl Future<Output = ()>) -> bool {
        tokio::select! {
            biased;
            () = self.stop.cancelled() => false,
            () = self.pause.task.run(wait) => true,
        }
    }

    async fn store(
        self: &Arc<Self>,
        save: &Arc<Save>,
        log: &Option<Arc<Mutex<LogFile>>>,
    ) -> Result<(), DiskError> {
        if save.registers.is_empty() {
            return Ok(());
        }
        if log.is_none() && self.disk_faults.sync_delay().is_zero() {
            return self.store_in_memory();
        }
        let (node, save, log) = (self.clone(), save.clone(), log.clone());
        let stored = task::run_blocking(move || match log {
            Some(log) => log.lock().save(&save.registers, || node.saved()),
            None => node.store_in_memory(),
        });
        let stored = stored.await.map_err(std::io::Error::other);
        stored.map_err(failed("write", Path::new(self.id.as_str())))?
    }

    fn store_in_memory(&self) -> Result<(), DiskError> {
        let stored = self
            .disk_faults
            .on_write()
            .and_then(|()| self.disk_faults.on_sync());
        stored.map_err(|error| failed("write", Path::new("the disk in memory"))(error))
    }

    pub(super) fn saved(&self) -> Registers {
        self.state().replica.saved().clone()
    }

    fn set_disk_error(&self, error: Option<String>) {
        let mut state = self.state();
        if state.disk_error.is_some() == error.is_some() {
            return;
        }
        state
            .replica
            .set_disk_failed(self.clock.now(), error.is_some());
        state.disk_error.clone_from(&error);
        drop(state);
        self.report(match error {
            Some(why) => Event::DiskFailed {
                why,
                cannot_start: false,
            },
            None => Event::DiskRecovered,
        });
    }
}

pub(super) fn role(replica: &Replica) -> Role {
    if replica.leads() {
        Role::Leader
    } else {
        Role::Follower
    }
}
