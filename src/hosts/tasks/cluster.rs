//! All nodes of a cluster in this process, each in a slot that keeps its disk and its port while the node is dead.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, MutexGuard, PoisonError, Weak};

use futures_util::future::join_all;
use tokio::net::TcpListener;
use tokio::sync::Mutex;

use crate::base::event::Event;
use crate::base::rng::{Rng, mix};
use crate::base::server::Connections;
use crate::base::shell::CommandLine;
use crate::base::sync::Mutex as SyncMutex;
use crate::base::types::{ClusterId, Config, Election, Members, Mode, NodeId};
use crate::hosts::cluster::access::AccessControl;
use crate::hosts::cluster::boot::{
    BootError, ClusterOptions, info, node_number, random_seed, reserve_node_port,
};
use crate::hosts::cluster::clock::Clock;
use crate::hosts::cluster::core::ClusterCore;
use crate::hosts::cluster::descriptors::{Budget, TooFewDescriptors};
use crate::hosts::cluster::events::EventLog;
use crate::hosts::cluster::sockets::{ReservedPort, port_taken};
use crate::hosts::tasks::directory::recovery_advice;
use crate::hosts::tasks::layout::ClusterLayout;
use crate::hosts::tasks::node_task::{self, RunningNode};
use crate::hosts::tasks::pause::NodePause;
use crate::hosts::tasks::setup::{EventSink, NodeContext, NodeSetup, PeerUrls};
use crate::hosts::tasks::slot::{Slot, SlotState, recover_disk};
use crate::hosts::tasks::time::Predecessor;
use crate::model::faults::DeliveryRules;
use crate::model::host::{Caller, HostError};
use crate::model::wire::control::ClusterInfo;
use crate::model::wire::time::TimePace;
use crate::replica::disk::DiskError;
use crate::replica::disk::disk_faults::DiskFaults;

pub struct Cluster {
    pub(super) info: ClusterInfo,
    options: ClusterOptions,
    /// The seed of each node follows from this one.
    pub(super) node_seed: u64,
    pub(super) context: NodeContext,
    pub(super) core: Arc<ClusterCore>,
    slots: SyncMutex<BTreeMap<NodeId, Arc<Slot>>>,
    /// The members as long as no log contains others.
    pub(super) members: Arc<Members>,
    /// How many nodes boot; 0 afterwards. During the boot, `slots` does not contain all of them yet.
    booting: AtomicUsize,
    /// The highest number that a node name ever had.
    pub(super) highest_number: AtomicUsize,
    /// The identity of the cluster. Nodes with disks in memory agree on their own.
    pub(super) identity: ClusterId,
    /// The URLs of all nodes, which the nodes share.
    urls: PeerUrls,
    /// Held while members change. It guards the names for which `add` has failed to create a node.
    pub(super) membership_lock: Mutex<BTreeSet<NodeId>>,
    pub(super) disk_faults: SyncMutex<BTreeMap<NodeId, DiskFaults>>,
    /// Nodes that cannot start because of their disks, with the reason and the remedy.
    unreadable: SyncMutex<BTreeMap<NodeId, String>>,
    /// For tasks that outlive a call, such as the one that awaits a crash.
    pub(super) weak_self: Weak<Cluster>,
    /// Held during a step of the time.
    pub(super) step_lock: Mutex<()>,
    /// How often a user has asked for stopped, slow or running time.
    pub(super) pace_requests: AtomicU64,
    /// Held while a disk is destroyed, which requires a look at all other disks.
    pub(super) wipe_lock: Mutex<()>,
}

impl Cluster {
    /// Boots all nodes or none: it binds all ports and opens all disks before a node starts. Returns once all nodes
    /// listen. A node whose disk cannot be read stays down, if at least one other node starts.
    pub async fn boot(options: ClusterOptions) -> Result<Arc<Cluster>, BootError> {
        Cluster::boot_after(None, options).await
    }

    pub(super) async fn boot_after(
        mut predecessor: Option<Predecessor>,
        options: ClusterOptions,
    ) -> Result<Arc<Cluster>, BootError> {
        let layout = ClusterLayout::from_options(&options)?;
        let count = layout.nodes.len();
        let budget = Budget::reserve(count, options.data_dir.is_some())?;
        let mut rng = Rng::new(random_seed()?);
        let mut info = info(&options, rng.draw());
        if !options.raft.missing_rules.is_empty() {
            info.mode.promise = options.raft.missing_rules.warning();
        }
        if let Some(predecessor) = &predecessor {
            info.nonce.clone_from(&predecessor.nonce);
        }
        // With this bit, all ids have the same number of digits, and so take the same time under a bandwidth limit.
        let identity = layout.cluster.unwrap_or_else(|| rng.id() | 1 << 52);

        // The nonce and the identity tell clusters apart, so they stay random. So do the ids of disks that join older ones.
        if let Some(seed) = options.seed.filter(|_| layout.cluster.is_none()) {
            rng = Rng::new(seed);
        }
        let node_seed = rng.draw();

        // Only `raft` reads changes of members from the log.
        let members = match options.mode.election {
            Election::Raft => layout.members.clone(),
            Election::LowestId | Election::Bully => layout.nodes.clone(),
        };
        let cluster = Arc::new_cyclic(|weak_self: &Weak<Cluster>| {
            let core = ClusterCore::new(
                &options.name,
                weak_self.clone(),
                options.recorder.clone(),
                rng,
            );
            core.net.peer_pool().resize(budget.peer_connections);
            if let Some(recorder) = &core.recorder {
                recorder.set_missing_rules(options.raft.missing_rules);
            }
            let events = &core.events;
            events.expect_facts(&options);
            events.follow_time(core.net.time());
            core.net.journal().open(weak_self.clone(), &options);
            events
                .acknowledged()
                .set_mode(options.mode, layout.mode, count);
            Cluster {
                context: NodeContext {
                    clock: Clock::on(core.net.time().clone()),
                    acknowledged: events.acknowledged(),
                    events: event_sink(events.clone(), weak_self.clone()),
                    pause: NodePause::default(),
                    net: core.net.clone(),
                    connections: Connections::new(budget.accepted_connections()),
                    access: Arc::new(AccessControl::new(options.access.clone(), options.host)),
                    max_value: options.max_value,
                    log_requests: options.log_requests,
                    observer: options.observer.clone(),
                    recorder: options.recorder.clone(),
                },
                weak_self: weak_self.clone(),
                disk_faults: SyncMutex::default(),
                unreadable: SyncMutex::default(),
                info,
                options,
                node_seed,
                core,
                slots: SyncMutex::default(),
                members: Arc::new(Members::new(members)),
                booting: AtomicUsize::new(count),
                highest_number: AtomicUsize::new(layout.highest_number),
                identity,
                urls: PeerUrls::default(),
                membership_lock: Mutex::default(),
                wipe_lock: Mutex::default(),
                step_lock: Mutex::default(),
                pace_requests: AtomicU64::new(0),
            }
        });
        if cluster.options.is_stopped {
            // The lock keeps the time from being recorded before its reset.
            let _step_lock = cluster.step_lock.lock().await;
            cluster.set_pace(TimePace::Stopped);
            cluster.core.net.time().reset();
        }

        // A reader takes the time for running until a record says otherwise.
        cluster.record_present().await;

        let nodes = layout.nodes.iter().enumerate();
        let ports = nodes.map(|(position, id)| {
            let inherited = predecessor
                .as_mut()
                .and_then(|earlier| earlier.ports.remove(id));
            inherited.map_or_else(|| reserve_node_port(&cluster.options, id, position), Ok)
        });
        // Ports are reserved before disks are created. Otherwise a failed boot would leave some disks behind, and the
        // next boot would take the others for lost.
        let ports = ports.collect::<Result<Vec<_>, BootError>>()?;
        cluster.restore_acknowledged(&layout.nodes);
        for (position, (reserved, address)) in ports.into_iter().enumerate() {
            let id = &layout.nodes[position];
            let is_lost = layout.missing_disks.contains(id);
            let mut disk = cluster.new_disk(id, is_lost)?;
            cluster.write_given_log(position, disk.as_mut())?;

            let slot = Slot::new(
                disk,
                reserved,
                address,
                cluster.context.clock.accurate_copy(),
            );
            cluster.insert_slot(id, Arc::new(slot));
        }
        cluster.write_node_list()?;
        cluster.booting.store(0, Ordering::Relaxed);
        cluster.start_all(&layout).await?;
        Ok(cluster)
    }

    async fn start_all(&self, layout: &ClusterLayout) -> Result<(), BootError> {
        let slots = self.slots();
        // Reads all disks in parallel.
        let started = join_all(slots.iter().map(|(id, slot)| async move {
            let mut state = slot.state.lock().await;
            let started = self.start(id, slot, &mut state, None).await;
            started.map_err(|source| match source.downcast::<DiskError>() {
                Ok(error) => BootError::Disk(error),
                Err(source) => BootError::Listen {
                    address: slot.address,
                    node: id.to_string(),
                    source,
                },
            })
        }));
        let mut unreadable = Vec::new();
        for ((id, _), result) in slots.iter().zip(started.await) {
            match result {
                Err(BootError::Disk(error)) => unreadable.push((id, error)),
                result => result?,
            }
        }
        if unreadable.len() == slots.len()
            && let Some((_, error)) = unreadable.pop()
        {
            return Err(BootError::Disk(error));
        }
        let are_all_readable = unreadable.is_empty();
        for (id, error) in unreadable {
            self.core.net.time().set_dead(id, true);
            let why = self.mark_unreadable(id, &error);
            let cannot_start = true;
            self.core
                .report(Some(id.clone()), Event::DiskFailed { why, cannot_start });
        }
        self.forget_saved_acknowledged();
        let is_restored = layout.is_restored && are_all_readable;
        let had_fixed_members = layout
            .mode
            .is_some_and(|was| was.election != Election::Raft);
        if is_restored || had_fixed_members {
            self.adopt_present_members().await;
        }
        if is_restored {
            // The user chose the kept disks, so the cluster need not wait for others. If a node does not confirm that it
            // votes, `status` says what to do.
            for id in &layout.missing_disks {
                let _ = self.force_voter(&Caller::default(), id, false).await;
            }
        }
        self.start_elections().await;
        Ok(())
    }

    /// Divides the file descriptors again, so that the cluster can have one more node.
    pub(super) fn make_room_for_node(&self) -> Result<(), TooFewDescriptors> {
        let nodes = self.slots.lock().len() + 1;
        let budget = Budget::reserve(nodes, self.options.data_dir.is_some())?;

        self.core.net.peer_pool().resize(budget.peer_connections);
        self.context
            .connections
            .resize(budget.accepted_connections());
        Ok(())
    }

    /// Begins a command that reaches this cluster.
    pub(super) fn command(&self, name: &str) -> CommandLine {
        self.core.command(name)
    }

    /// Lets the nodes elect their first leader. In `raft`, the nodes with the newest log go first. A majority without them
    /// could elect a leader that lacks writes: with `async`, or if a directory was replaced by an older copy.
    async fn start_elections(&self) {
        let last_entry = |node: &RunningNode| {
            node.view().read(|view| {
                view.status
                    .last
                    .as_ref()
                    .map(|last| (last.term, last.index))
            })
        };
        let slots = self.slots();
        let lasts = join_all(slots.iter().map(|(_, slot)| slot.with_node(last_entry))).await;
        let newest = lasts.iter().max();

        // A stepped run is not in a hurry. It shows the random timeouts of the Raft paper from the first election on.
        let are_logs_empty = newest == Some(&Some(None));
        let is_stepped = self.options.is_stopped && self.options.raft.random_timeout;

        // With given logs, the user wants to choose the candidate.
        let draws_timeouts = (is_stepped && are_logs_empty) || self.options.given_logs.is_some();

        for ((_, slot), last) in slots.iter().zip(&lasts) {
            let goes_first =
                self.mode().election != Election::Raft || (Some(last) == newest && !draws_timeouts);
            if let SlotState::Running(node) = &*slot.state.lock().await {
                node.start(goes_first).await;
            }
        }
    }

    /// Starts a killed node on its disk and port. If that fails, the node stays dead and keeps its disk. Otherwise it
    /// reports `occasion`, and that it listens.
    pub(super) async fn start(
        &self,
        id: &NodeId,
        slot: &Slot,
        state: &mut SlotState,
        occasion: Option<Event>,
    ) -> io::Result<()> {
        let SlotState::Killed(disk, reserved) = std::mem::replace(state, SlotState::Gone) else {
            return Ok(());
        };
        let (disk, recovered) = recover_disk(disk).await;
        let recovered = match recovered {
            Ok(recovered) => recovered,
            Err(error) => {
                *state = SlotState::Killed(disk, reserved.and_then(ReservedPort::keep_if_refusing));
                return Err(io::Error::other(error));
            }
        };
        let reserved = match reserved {
            Some(reserved) => Ok(reserved),
            None => ReservedPort::rebind(slot.address).await,
        };
        let listener = reserved
            .and_then(ReservedPort::listen)
            .and_then(TcpListener::from_std);
        let listener = match listener {
            Ok(listener) => listener,
            Err(error) => {
                let reserved = ReservedPort::for_dead_node(slot.address).await;
                *state = SlotState::Killed(disk, reserved.unwrap_or_default());
                return Err(port_taken(slot.address.port(), error));
            }
        };
        let setup = NodeSetup {
            config: self.config(id),
            peers: self.urls.clone(),
            listener,
            disk,
            context: NodeContext {
                clock: slot.clock.clone(),
                pause: NodePause::default(),
                ..self.context.clone()
            },
        };
        self.unreadable().remove(id);

        // Disks open in any order, so the nodes cannot draw their seeds from one generator.
        let number = node_number(id).unwrap_or(slot.address.port().into());
        let starts = slot.starts.fetch_add(1, Ordering::Relaxed);
        let seed = mix(self.node_seed ^ mix((starts << 32) | number as u64));

        // A reader of the first events looks at the state of the node.
        slot.set_desired(true);
        self.core.net.time().set_dead(id, false);
        let mut first_events = Vec::from_iter(occasion);
        first_events.push(Event::Listening {
            url: slot.url.clone(),
        });

        let log = Some(self.core.events.clone());
        let mut node = node_task::start(setup, recovered, seed, log, first_events);
        self.clean_up_after_crash(id, node.crash());
        *state = SlotState::Running(node);
        Ok(())
    }

    /// Records why `id` cannot start and how to repair that. Returns this text.
    pub(super) fn mark_unreadable(&self, id: &NodeId, error: &DiskError) -> String {
        let why = format!("{error}; {}", recovery_advice(self, id, error));
        self.unreadable().insert(id.clone(), why.clone());
        why
    }

    pub(super) fn unreadable(&self) -> MutexGuard<'_, BTreeMap<NodeId, String>> {
        self.unreadable.lock()
    }

    /// Returns the number of nodes, dead ones and those that boot included.
    pub(super) fn node_count(&self) -> usize {
        self.ids().len().max(self.booting.load(Ordering::Relaxed))
    }

    /// Returns the members that `id` assumes as long as its log contains no others. The last node of a cluster is
    /// alone, even if it has lost its disk and with it the removal of the others.
    pub(super) fn first_members(&self, id: &NodeId) -> Arc<Members> {
        if self.node_count() == 1 && self.ids().iter().all(|other| other == id) {
            Arc::new(Members::new(vec![id.clone()]))
        } else {
            self.members.clone()
        }
    }

    pub(super) fn config(&self, id: &NodeId) -> Config {
        Config {
            members: self.first_members(id),
            mode: self.options.mode,
            raft_options: self.options.raft,
            write_timeout: self.options.write_timeout,
            snapshot_every: self.options.snapshot_every,
            heartbeat: self.options.heartbeat,
            election_timeout: self.options.election_timeout,
            ..Config::new(id.clone(), Vec::new())
        }
    }

    /// Ends all nodes and frees their ports.
    pub async fn stop(&self) {
        if self.options.data_dir.is_some() {
            self.take_last_step().await;
        }

        self.core.report(None, Event::Stopping);
        join_all(self.slots().into_iter().map(|(id, slot)| async move {
            let _fast_disk = self.suspend_slow_disk(&id);
            let state = std::mem::replace(&mut *slot.state.lock().await, SlotState::Gone);
            if let SlotState::Running(node) = state {
                node.kill().await;
            }
        }))
        .await;
        self.save_acknowledged();

        // The tasks that wait for a stopped time would never end.
        self.set_pace(TimePace::Running);
    }

    pub(super) fn weak_self(&self) -> Weak<Cluster> {
        self.weak_self.clone()
    }

    pub(super) fn options(&self) -> &ClusterOptions {
        &self.options
    }

    pub(super) fn mode(&self) -> Mode {
        self.options.mode
    }

    /// Changes the faults of links for a test or a benchmark. The registry does not learn of them, so `heal` leaves them.
    pub fn change_faults(&self, change: impl FnOnce(&mut DeliveryRules)) {
        self.core.net.change(change);
    }

    /// Returns all slots in order of the node ids.
    pub(super) fn slots(&self) -> Vec<(NodeId, Arc<Slot>)> {
        let all = self.slots.lock();
        let slots = all.iter().map(|(id, slot)| (id.clone(), slot.clone()));
        slots.collect()
    }

    /// Returns all node ids in order.
    pub(super) fn ids(&self) -> Vec<NodeId> {
        self.slots.lock().keys().cloned().collect()
    }

    pub(super) fn slot(&self, id: &NodeId) -> Result<Arc<Slot>, HostError> {
        let slot = self.slots.lock().get(id).cloned();
        slot.ok_or_else(|| HostError::UnknownNode(id.to_string()))
    }

    pub(super) fn insert_slot(&self, id: &NodeId, slot: Arc<Slot>) {
        let mut urls = self.urls.write().unwrap_or_else(PoisonError::into_inner);
        urls.insert(id.clone(), slot.url.clone());
        self.slots.lock().insert(id.clone(), slot);
    }

    pub(super) fn remove_slot(&self, id: &NodeId) -> Option<Arc<Slot>> {
        let mut urls = self.urls.write().unwrap_or_else(PoisonError::into_inner);
        urls.remove(id);
        self.unreadable().remove(id);
        self.slots.lock().remove(id)
    }
}

/// Returns the sink that adds the nodes' events to `log`.
fn event_sink(log: Arc<EventLog>, cluster: Weak<Cluster>) -> EventSink {
    Arc::new(move |node, event| {
        let disk_works_again = event == Event::DiskRecovered;
        log.add(Some(node.clone()), event);
        if disk_works_again && let Some(cluster) = cluster.upgrade() {
            cluster.forget_failed_sync(node);
        }
    })
}
