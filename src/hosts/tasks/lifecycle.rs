//! Killing, crashing and reviving the nodes of a cluster.

use std::future::Future;
use std::sync::Arc;

use crate::base::debug_log::OrLog;
use crate::base::event::Event;
use crate::base::task;
use crate::base::types::{Election, EntryId, Index, Members, NodeId, Term};
use crate::hosts::cluster::sockets::{ReservedPort, port_taken};
use crate::hosts::tasks::cluster::Cluster;
use crate::hosts::tasks::node_task::RunningNode;
use crate::hosts::tasks::slot::{Slot, SlotState, recover_disk};
use crate::model::faults::{DiskDamage, Fault};
use crate::model::host::{Caller, HostError, Revived};
use crate::model::recording::TimedEvent;
use crate::replica::disk::DiskError;
use crate::replica::protocol::Node;

impl Cluster {
    /// Ends the tasks of a node. Its disk, with `damage`, and its reserved port stay in the slot, so that it can be
    /// revived. Returns whether anything changed.
    pub(super) async fn kill_node(
        &self,
        caller: &Caller,
        id: &NodeId,
        damage: DiskDamage,
    ) -> Result<bool, HostError> {
        let slot = self.slot(id)?;

        // Destroying a disk requires a look at all other disks, so only one is destroyed at a time.
        let _wipe_lock = match damage {
            DiskDamage::Wipe => Some(caller.wait_for(self.wipe_lock.lock()).await?),
            DiskDamage::None | DiskDamage::LoseUnsynced | DiskDamage::TearTail => None,
        };

        // A node that starts on a slow disk holds the lock of its slot. The kill should not wait for that disk.
        let _fast_disk = self.suspend_slow_disk(id);
        let mut state = caller.wait_for(slot.state.lock()).await?;

        // An explicit kill cancels a pending restart. A caller that wants the restart requests it again afterwards.
        slot.set_restart_pending(false);

        match std::mem::replace(&mut *state, SlotState::Gone) {
            SlotState::Running(node) => {
                self.core.end_pause_of_killed(id);
                self.kill_running(id, &slot, &mut state, node, damage, Some(Event::Killed))
                    .await?;
                Ok(true)
            }

            // The disk of a dead node can still be damaged.
            SlotState::Killed(mut disk, reserved) => {
                let damaged = self.damage_disk(id, &mut disk, damage).await;
                *state = SlotState::Killed(disk, reserved);

                // A node that has crashed counts as killed from now on.
                if slot.crash().is_some() {
                    slot.set_desired(false);
                }

                damaged.map_err(|error| system_error(id, "cannot destroy its disk", error))?;
                Ok(damage == DiskDamage::Wipe)
            }

            SlotState::Gone => Err(HostError::Stopping),
        }
    }

    /// Restarts a node whose disk failed, because it takes no part until then. If it cannot start, it stays dead, and
    /// the next call tries again. The log shows no kill, as when the node restarts by itself.
    pub(super) async fn restart_if_failed(
        &self,
        id: &NodeId,
        slot: &Slot,
    ) -> Result<(), HostError> {
        let has_failed = self.stop_if_failed(id, slot).await?;
        if !slot.is_restart_pending() {
            return Ok(());
        }

        let occasion = if has_failed {
            Event::DiskRecovered
        } else {
            Event::Revived
        };

        // The disk may also be slow, and this fault may be healed after the present one.
        let _fast_disk = self.suspend_slow_disk(id);
        let started = self.revive_node(&Caller::default(), id, occasion).await;

        if has_failed && let Err(HostError::System { source, .. }) = &started {
            let failure = Event::DiskFailed {
                why: source.to_string(),
                cannot_start: true,
            };
            self.core.report(Some(id.clone()), failure);
        }
        started.map(drop)
    }

    /// Returns whether the node was running with a failed disk.
    async fn stop_if_failed(&self, id: &NodeId, slot: &Slot) -> Result<bool, HostError> {
        let has_failed = |node: &RunningNode| node.view().read(|view| view.disk_error.is_some());

        let mut state = slot.state.lock().await;
        let node = match std::mem::replace(&mut *state, SlotState::Gone) {
            SlotState::Running(node) if has_failed(&node) => node,
            other => {
                *state = other;
                return Ok(false);
            }
        };

        let is_pause = |fault: &Fault| matches!(fault, Fault::Pause { .. });
        self.core
            .remove_matching_faults(id, is_pause, "it restarts after the disk error");

        let _fast_disk = self.suspend_slow_disk(id);
        self.kill_running(id, slot, &mut state, node, DiskDamage::None, None)
            .await?;
        self.context.acknowledged.set_running(id, false);
        slot.set_restart_pending(true);
        Ok(true)
    }

    /// Kills `node`, which was taken out of `state`, and leaves its disk and port there. It reports `occasion`.
    async fn kill_running(
        &self,
        id: &NodeId,
        slot: &Slot,
        state: &mut SlotState,
        node: RunningNode,
        damage: DiskDamage,
        occasion: Option<Event>,
    ) -> Result<(), HostError> {
        // Record the kill before the port refuses, so that an observer does not take it for a crash.
        slot.set_desired(false);

        // In the recording, the kill comes before the requests and messages that end with the node.
        let timestamp = self.core.timestamp();
        if let Some(recorder) = &self.core.recorder {
            recorder.end_operations_of(id);
        }

        // End the node, and reserve its port at once, so that no other process takes it.
        let disk = node.kill().await;
        self.core.net.time().set_dead(id, true);
        if let Some(event) = occasion {
            self.core.events.add_timed(TimedEvent {
                timestamp,
                ..TimedEvent::new(Some(id.clone()), event)
            });
        }
        let reserved = ReservedPort::for_dead_node(slot.address).await;

        let mut disk = match disk {
            Some(disk) => disk,
            // The task has panicked, and data in memory is lost with it.
            None => self
                .new_disk(id, true)
                .map_err(std::io::Error::other)
                .map_err(|error| system_error(id, "cannot keep its disk", error))?,
        };
        let damaged = self.damage_disk(id, &mut disk, damage).await;
        let damaged = damaged.and_then(|()| self.forget_volatile_state(id, disk.as_mut()));

        // Fill the slot before returning an error, so that the node can still be revived.
        let (reserved, port_kept) = match reserved {
            Ok(reserved) => (reserved, Ok(())),
            Err(error) => (None, Err(port_taken(slot.address.port(), error))),
        };
        *state = SlotState::Killed(disk, reserved);

        damaged.map_err(|error| system_error(id, "cannot damage its disk", error))?;
        port_kept.map_err(|error| system_error(id, "was killed, and cannot keep its port", error))
    }

    /// Waits for a crash of the node and then ends its remaining tasks, so that its port refuses and it can be revived.
    pub(super) fn clean_up_after_crash(
        &self,
        id: &NodeId,
        crash: impl Future<Output = Option<String>> + Send + 'static,
    ) {
        let (cluster, id) = (self.weak_self(), id.clone());
        task::spawn(async move {
            if let Some(why) = crash.await
                && let Some(cluster) = cluster.upgrade()
            {
                cluster.clean_up_crashed(&id, why).await;
            }
        });
    }

    async fn clean_up_crashed(&self, id: &NodeId, why: String) {
        let Ok(slot) = self.slot(id) else {
            return;
        };
        let _fast_disk = self.suspend_slow_disk(id);
        let mut state = slot.state.lock().await;
        // The node may have been killed and revived since it crashed.
        if !matches!(&*state, SlotState::Running(node) if node.has_crashed()) {
            return;
        }
        let SlotState::Running(node) = std::mem::replace(&mut *state, SlotState::Gone) else {
            return;
        };
        *slot.crash() = Some(why.clone());
        self.core.end_pause_of_killed(id);
        let disk = node.kill().await;
        self.core.net.time().set_dead(id, true);
        let reserved = ReservedPort::for_dead_node(slot.address)
            .await
            .unwrap_or_default();
        let timed_out = false;
        self.core
            .report(Some(id.clone()), Event::Crashed { why, timed_out });
        // If the disk panicked, data in memory is lost with it.
        match disk.map_or_else(|| self.new_disk(id, true), Ok) {
            Ok(mut disk) => {
                let forgotten = self.forget_volatile_state(id, disk.as_mut());
                forgotten.or_log("erase what the node does not keep");
                *state = SlotState::Killed(disk, reserved);
            }
            Err(error) => {
                let (why, cannot_start) = (error.to_string(), true);
                self.core
                    .report(Some(id.clone()), Event::DiskFailed { why, cannot_start });
            }
        }
    }

    /// Starts a killed node on the disk and port in its slot, and reports `occasion`. Returns false if it runs already.
    pub(super) async fn revive_node(
        &self,
        caller: &Caller,
        id: &NodeId,
        occasion: Event,
    ) -> Result<bool, HostError> {
        let slot = self.slot(id)?;
        let mut state = caller.wait_for(slot.state.lock()).await?;
        let was_dead = match &*state {
            SlotState::Running(_) => false,
            SlotState::Gone => return Err(HostError::Stopping),
            SlotState::Killed(..) => {
                self.remove_ended_faults(id);
                let started = self.start(id, &slot, &mut state, Some(occasion));
                if let Err(source) = started.await {
                    let source = match source.downcast::<DiskError>() {
                        Ok(error) => std::io::Error::other(self.mark_unreadable(id, &error)),
                        Err(source) => source,
                    };
                    // The node starts as soon as the fault that prevents it is healed.
                    slot.set_restart_pending(true);
                    self.remove_ended_faults(id);
                    return Err(HostError::System {
                        node: id.clone(),
                        what: "cannot start again",
                        source,
                    });
                }
                slot.set_restart_pending(false);
                true
            }
        };
        if was_dead && let SlotState::Running(node) = &*state {
            node.start(false).await;
        }
        Ok(was_dead)
    }

    /// Makes `id` vote although its disk was lost, if there is no majority without it. `was_started`: this call has
    /// revived it. Only raft needs this. In other modes, a node that lost its disk leads until a node with data
    /// answers.
    ///
    /// Nodes without data must not elect each other while a node with data exists, because that node would then discard
    /// its entries. So this function adds only as many voters as the nodes with data lack for a majority. Each majority
    /// then contains all nodes with data, and elects one whose log is the freshest. A dead node counts if its disk can
    /// be read.
    pub(super) async fn force_voter(
        &self,
        caller: &Caller,
        id: &NodeId,
        was_started: bool,
    ) -> Result<Revived, HostError> {
        // Another call must see the voter that this one adds, and no disk may be destroyed meanwhile.
        let _wipe_lock = if was_started {
            self.wipe_lock.lock().await
        } else {
            caller.wait_for(self.wipe_lock.lock()).await?
        };
        let mut revived = Revived {
            changed: was_started,
            untrusted: None,
        };
        let states = self.recovery_states().await;
        let is_recovering = |state: &RecoveryState| state.id == *id && state.is_recovering;
        if !states.iter().any(is_recovering) {
            return Ok(revived);
        }
        let latest = states
            .iter()
            .max_by_key(|state| (state.last, state.id == *id));
        let present = latest.and_then(|latest| self.present_members(latest));
        let known = latest.map_or(&self.members, |latest| &latest.members);
        let members = present.clone().map_or_else(|| known.clone(), Arc::new);
        let intact = states
            .iter()
            .filter(|state| !state.is_recovering && members.is_voter(&state.id));
        let (alive, dead): (Vec<&RecoveryState>, Vec<&RecoveryState>) =
            intact.partition(|state| state.is_alive);
        if self.mode().election != Election::Raft {
            let why = "in this mode, a node without data leads until a node with data answers, and then copies its data";
            revived.untrusted = Some(why.to_owned());
            return Ok(revived);
        }
        if alive.len() + dead.len() >= members.majority() {
            revived.untrusted = Some(explain_missing_vote(self, &alive, &dead));
            return Ok(revived);
        }
        if self.core.is_paused(id) {
            let why = format!(
                "{id} is paused; first type: {}",
                self.command("resume").operand(id)
            );
            return Err(HostError::Refused(why));
        }
        if let Some((latest, present)) = latest.zip(present) {
            caller
                .wait_for(self.force_members(&latest.id, present))
                .await??;
        }
        let _fast_disk = self.suspend_slow_disk(id);
        let force = |node: &RunningNode| node.force_voter(members.clone());
        if let Some(voting) = self.slot(id)?.with_node(force).await {
            // The next call must see that this node votes.
            if !matches!(caller.wait_for(voting).await, Ok(true)) {
                let why = format!(
                    "{id} did not confirm it; {} shows whether it votes",
                    self.command("status")
                );
                return Err(HostError::OutcomeUnknown(why));
            }
            revived.changed = true;
        }
        Ok(revived)
    }

    /// Returns the nodes of this process if the newest log names other members. The disks that knew of the last changes
    /// are lost then, or the user has restored a single disk.
    fn present_members(&self, latest: &RecoveryState) -> Option<Members> {
        let (ids, named) = (self.ids(), &latest.members);
        let are_same = named.is_voter(&latest.id)
            && named.voters.iter().all(|id| ids.contains(id))
            && ids.iter().all(|id| named.contains(id));
        (!are_same).then(|| Members::new(ids))
    }

    async fn force_members(&self, id: &NodeId, members: Members) -> Result<(), HostError> {
        let _fast_disk = self.suspend_slow_disk(id);
        let force = |node: &RunningNode| node.force_members(members);
        if !self.core.is_paused(id)
            && let Some(stored) = self.slot(id)?.with_node(force).await
            && stored.await
        {
            return Ok(());
        }
        Err(HostError::Refused(format!(
            "{id} has the newest data and does not run; first type: {}; {}",
            self.command("heal"),
            self.command("revive").operand(id)
        )))
    }

    /// Makes the nodes of this process the members in `raft`, whatever the logs say.
    pub(super) async fn adopt_present_members(&self) {
        if self.mode().election != Election::Raft {
            return;
        }
        let states = self.recovery_states().await;
        if let Some(latest) = states.iter().max_by_key(|state| state.last)
            && let Some(present) = self.present_members(latest)
        {
            let _ = self.force_members(&latest.id, present).await;
        }
    }

    async fn recovery_states(&self) -> Vec<RecoveryState> {
        let mut states = Vec::new();
        for (id, slot) in self.slots() {
            // The node may hold its lock while it starts on a slow disk.
            let _fast_disk = self.suspend_slow_disk(&id);
            states.extend(self.recovery_state(&id, &slot).await);
        }
        states
    }

    /// Returns what `id` has on its disk, whether it is running or dead; `None` if the disk cannot be read.
    async fn recovery_state(&self, id: &NodeId, slot: &Slot) -> Option<RecoveryState> {
        let mut state = slot.state.lock().await;
        let term_and_index =
            |last: Option<&EntryId>| last.map_or((0, 0), |last| (last.term, last.index));
        if let SlotState::Running(node) = &*state {
            return Some(node.view().read(|view| RecoveryState {
                id: id.clone(),
                is_recovering: view.status.recovering,
                is_alive: true,
                last: term_and_index(view.status.last.as_ref()),
                members: view.status.members.clone(),
            }));
        }
        let SlotState::Killed(disk, reserved) = std::mem::replace(&mut *state, SlotState::Gone)
        else {
            return None;
        };
        let (disk, recovered) = recover_disk(disk).await;
        *state = SlotState::Killed(disk, reserved);
        let node = Node::new(self.config(id), recovered.ok()?, 0);
        Some(RecoveryState {
            id: id.clone(),
            is_recovering: node.is_recovering(),
            is_alive: false,
            last: term_and_index(node.log().last().as_ref()),
            members: Arc::new(node.members().clone()),
        })
    }
}

fn system_error(node: &NodeId, what: &'static str, source: std::io::Error) -> HostError {
    HostError::System {
        node: node.clone(),
        what,
        source,
    }
}

/// Describes whether a node still has its data.
struct RecoveryState {
    id: NodeId,
    /// Whether the disk was lost and the node has not caught up since.
    is_recovering: bool,
    is_alive: bool,
    /// The term and index of its last entry.
    last: (Term, Index),
    members: Arc<Members>,
}

/// Explains why a node without data does not vote yet: the `alive` and `dead` nodes have data and are a majority.
fn explain_missing_vote(
    cluster: &Cluster,
    alive: &[&RecoveryState],
    dead: &[&RecoveryState],
) -> String {
    let all: Vec<&str> = alive
        .iter()
        .chain(dead)
        .map(|state| state.id.as_str())
        .collect();
    let why = format!(
        "{} have data and are a majority; it copies their data before it votes",
        all.join(", ")
    );
    if dead.is_empty() {
        return why;
    }
    let for_dead = |name| {
        cluster
            .command(name)
            .operands(dead.iter().map(|state| &state.id))
    };
    let (revive, wipe) = (for_dead("revive"), for_dead("kill").arg("--wipe"));
    format!("{why}; first type: {revive}; or give up the data that only this disk holds: {wipe}")
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::time::Duration;

    use futures_util::{FutureExt, TryFutureExt};

    use super::*;
    use crate::base::types::{Election, Mode, Replication};
    use crate::hosts::cluster::boot::ClusterOptions;
    use crate::hosts::cluster::host::NodeHost;
    use crate::hosts::cluster::observer::StepObserver;
    use crate::hosts::cluster::sockets::tests::{connect, listen_on, own_address};
    use crate::model::faults::target::Target;
    use crate::model::wire::control::EventRecord;
    use crate::model::wire::faults::FaultRequest;
    use crate::replica::disk::meta::read_meta;

    /// Returns a caller that never leaves.
    fn waiting_caller() -> Caller {
        Caller::default()
    }

    async fn revive(cluster: &Cluster, id: &NodeId) -> Option<bool> {
        let revived = cluster.revive(&waiting_caller(), id, false).await;
        revived.ok().map(|revived| revived.changed)
    }

    #[tokio::test]
    async fn killed_node_whose_port_was_taken_can_be_revived_once_the_port_is_free() {
        let address = own_address();
        let options = ClusterOptions {
            nodes: Some(1),
            port: address.port(),
            ..ClusterOptions::default()
        };
        let cluster = Cluster::boot(options).await.expect("a cluster");
        let id = NodeId::nth(1);
        assert_eq!(
            cluster
                .kill(&waiting_caller(), &id, DiskDamage::None)
                .await
                .ok(),
            Some(true)
        );
        let slot = cluster.slot(&id).expect("its slot");
        match &mut *slot.state.lock().await {
            SlotState::Killed(_, port) => *port = None,
            SlotState::Running(_) | SlotState::Gone => unreachable!("it was killed"),
        }
        let other_process = listen_on(address).await;
        for _ in 0..2 {
            let error = cluster
                .revive(&waiting_caller(), &id, false)
                .await
                .expect_err("no port");
            let said = error.to_string();
            assert!(said.contains("node-1: cannot start again"), "{said}");
            assert!(said.contains("holds port"), "{said}");
        }
        drop(other_process);
        let revived = cluster.revive(&waiting_caller(), &id, false).await;
        assert!(revived.expect("the port is free").changed);
        cluster.stop().await;
    }

    fn raft() -> ClusterOptions {
        ClusterOptions {
            nodes: Some(3),
            mode: Mode {
                election: Election::Raft,
                replication: Replication::Quorum,
            },
            ..ClusterOptions::default()
        }
    }

    async fn await_leader(cluster: &Cluster) {
        let mut seen = cluster.core.events.last();
        while cluster.leader().await.is_none() {
            cluster.core.events.wait_after(seen).await;
            seen = cluster.core.events.last();
        }
    }

    #[tokio::test]
    async fn node_joins_while_another_starts_on_a_slow_disk() {
        let cluster = Cluster::boot(raft()).await.expect("a cluster");
        await_leader(&cluster).await;
        let (leader, _) = cluster.leader().await.expect("it leads");
        let others = cluster.slots().into_iter().filter(|(id, _)| *id != leader);
        let (_, slot) = others.last().expect("a follower");
        // A starting node holds this lock until its disk was read.
        let starting = slot.state.lock().await;
        let added =
            tokio::time::timeout(Duration::from_secs(60), cluster.add(&waiting_caller())).await;
        assert!(matches!(added, Ok(Ok(_))), "{added:?}");
        drop(starting);
        cluster.stop().await;
    }

    #[tokio::test]
    async fn nodes_without_data_vote_only_if_nodes_with_data_are_no_majority() {
        let cluster = Cluster::boot(raft()).await.expect("a cluster");
        await_leader(&cluster).await;
        let nodes = [1, 2, 3].map(NodeId::nth);
        for (id, damage) in nodes
            .iter()
            .zip([DiskDamage::Wipe, DiskDamage::Wipe, DiskDamage::None])
        {
            let killed = cluster.kill(&waiting_caller(), id, damage).await;
            assert!(matches!(killed, Ok(true)), "{killed:?}");
        }
        let trust = async |id| {
            let revived = cluster.revive(&waiting_caller(), id, true).await;
            revived.expect("it starts").untrusted
        };
        assert_eq!(trust(&nodes[0]).await, None);
        // Node-3 is dead but still has its disk. The other two nodes must not elect a leader without it.
        let why = trust(&nodes[1]).await.expect("it is not voting");
        assert!(
            why.contains("cluster --cluster cluster revive node-3;"),
            "{why}"
        );
        // The user gives up this disk.
        let wiped = cluster
            .kill(&waiting_caller(), &nodes[2], DiskDamage::Wipe)
            .await;
        assert!(matches!(wiped, Ok(true)), "{wiped:?}");
        assert_eq!(trust(&nodes[1]).await, None);
        cluster.stop().await;
    }

    #[tokio::test]
    async fn change_is_not_made_if_its_client_leaves_before_it_begins() {
        let cluster = Cluster::boot(raft()).await.expect("a cluster");
        let id = NodeId::nth(3);
        let caller = waiting_caller();
        let stays = caller.stays_while_held();
        let another = cluster.membership_lock.lock().await;
        let slot = cluster.slot(&id).expect("its slot");
        let slow = slot.state.lock().await;
        let mut changes = futures_util::future::join_all([
            cluster.remove(&caller, &id).boxed(),
            cluster.add(&caller).map_ok(drop).boxed(),
            cluster
                .kill(&caller, &id, DiskDamage::Wipe)
                .map_ok(drop)
                .boxed(),
            cluster.revive(&caller, &id, true).map_ok(drop).boxed(),
        ]);
        assert!((&mut changes).now_or_never().is_none());
        drop(stays);
        for change in changes.await {
            assert!(matches!(change, Err(HostError::Abandoned)), "{change:?}");
        }
        drop((another, slow));
        // The leader also rejects a change whose caller has left.
        for change in [
            cluster.transfer(&caller, Some(id.clone())).await.map(drop),
            cluster.remove(&caller, &id).await,
        ] {
            assert!(change.is_err());
        }
        assert_eq!(cluster.ids().len(), 3);
        cluster.stop().await;
    }

    #[tokio::test]
    async fn node_whose_directory_was_deleted_starts_empty_and_does_not_vote() {
        let home = tempfile::tempdir().expect("a directory");
        let options = ClusterOptions {
            data_dir: Some(home.path().to_owned()),
            ..raft()
        };
        let cluster = Cluster::boot(options).await.expect("a cluster");
        let id = NodeId::nth(2);
        let directory = home.path().join(id.as_str());
        for damage in [DiskDamage::None, DiskDamage::Wipe] {
            let before = cluster.core.events.last();
            std::fs::remove_dir_all(&directory).expect("its directory");
            let killed = cluster.kill(&waiting_caller(), &id, damage).await;
            assert!(matches!(killed, Ok(true)), "{killed:?}");
            assert_eq!(revive(&cluster, &id).await, Some(true));
            let meta = read_meta(&directory).expect("a disk").expect("a disk");
            assert!(meta.recovering);
            let events = cluster.core.events.after(before, 1000);
            assert!(events.iter().any(|record| record.event == Event::Wiped));
        }
        cluster.stop().await;
    }

    #[tokio::test]
    async fn pause_of_all_nodes_affects_only_running_nodes() {
        let cluster = Cluster::boot(raft()).await.expect("a cluster");
        let killed = cluster
            .kill(&waiting_caller(), &NodeId::nth(3), DiskDamage::None)
            .await;
        assert!(matches!(killed, Ok(true)), "{killed:?}");
        let nodes = vec![Target::All];
        let pause = FaultRequest::new(Fault::Pause { nodes }, "a test");
        let paused = cluster
            .core
            .inject_faults(&waiting_caller(), pause.clone())
            .await
            .expect("two are paused");
        let paused: Vec<NodeId> = paused
            .into_iter()
            .flat_map(|fault| fault.affected_nodes)
            .collect();
        assert_eq!(paused, [NodeId::nth(1), NodeId::nth(2)]);
        let error = cluster
            .core
            .inject_faults(&waiting_caller(), pause)
            .await
            .expect_err("no running node is left");
        assert!(error.to_string().contains("no node is up"), "{error}");
        cluster.stop().await;
    }

    #[tokio::test]
    async fn node_that_panics_is_down_with_the_reason_and_can_be_revived() {
        let should_panic = Arc::new(AtomicBool::new(false));
        let panics = should_panic.clone();
        let observer = StepObserver::new(move |_, _| {
            assert!(!panics.swap(false, Ordering::SeqCst), "a bug");
        });
        let cluster = Cluster::boot(ClusterOptions {
            observer: Some(observer),
            ..ClusterOptions::default()
        });
        let cluster = cluster.await.expect("a cluster");
        let id = NodeId::nth(1);
        let address = cluster.slot(&id).expect("its slot").address;
        let before = cluster.core.events.last();
        should_panic.store(true, Ordering::SeqCst);
        let crashed = |record: &EventRecord| matches!(&record.event, Event::Crashed { why, .. } if why == "a bug");
        let mut seen = before;
        while !cluster.core.events.after(before, 1000).iter().any(crashed) {
            cluster.core.events.wait_after(seen).await;
            seen = cluster.core.events.last();
        }
        let desired = cluster.desired_states().remove(0);
        assert_eq!(
            (desired.alive, desired.crash.as_deref()),
            (true, Some("a bug"))
        );
        assert!(cluster.read_log_tails().await.logs[0].is_down);
        assert!(connect(address).is_err());
        assert_eq!(revive(&cluster, &id).await, Some(true));
        assert_eq!(cluster.desired_states().remove(0).crash, None);
        connect(address).expect("the node listens again");
        cluster.stop().await;
    }
}
