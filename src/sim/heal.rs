//! How a run ends. First a random majority is healed and must serve clients, while the other nodes stay faulty for
//! good. Then all nodes are healed and must converge.

use crate::base::rng::Rng;
use crate::base::text::join;
use crate::base::types::{Election, NodeId, Replication};
use crate::check::history::JsonText;
use crate::model::faults::{Direction, Fault};
use crate::model::plan::history_check::FINAL_READER;
use crate::model::plan::{ClientCall, Expect, Finale, Micros, NodeIndex};
use crate::replica::protocol::Node;
use crate::sim::queue::Nanos;
use crate::sim::trace::{FOR_EVER, TraceEventKind};
use crate::sim::world::World;

impl World {
    pub(super) fn finale(&mut self, finale: Finale) {
        let mut rng = Rng::new(self.plan.seed ^ finale.pick);
        if finale.heal_quorum_first
            && let Some(quorum) = self.quorum(&mut rng)
        {
            self.heal_quorum(&quorum, &mut rng);
            self.trace(0, || TraceEventKind::Healed {
                quorum: quorum.clone(),
            });
            if let Err(why) = self.quorum_serves_clients(&quorum, finale.tries_all) {
                let names = join(quorum.iter().map(|p| &self.ids[*p as usize]), ", ");
                let what = format!("{names} can reach each other, and {why}");
                return self.fail("availability", what);
            }
        }
        self.heal_all();
        self.trace(0, || TraceEventKind::Healed { quorum: Vec::new() });
        if !self.becomes_available() {
            let what = "everything is healed, and no write is done".to_owned();
            return self.fail("availability", what);
        }
        let caught_up = match finale.tries_all {
            true => self.catches_up_under_load(),
            false => Ok(()),
        };
        let is_equal = caught_up.and_then(|()| match self.converges() {
            true => Ok(()),
            false => Err(self.why_not_converged()),
        });
        if let Err(why) = is_equal {
            let what = format!("everything is healed, and yet: {why}");
            return self.fail("convergence", what);
        }
        if finale.tries_all
            && let Err(why) = self.try_everything(&mut rng)
        {
            let what = format!("everything is healed, and yet: {why}");
            return self.fail("availability", what);
        }
        self.check_everything(true);
        self.read_all();
    }

    /// Checks that the nodes of `quorum` serve clients, whatever the others do.
    fn quorum_serves_clients(
        &mut self,
        quorum: &[NodeIndex],
        tries_all: bool,
    ) -> Result<(), String> {
        if !self.becomes_available() {
            return Err("no write is done".to_owned());
        }
        if !tries_all {
            return Ok(());
        }
        // Clients write more than the log keeps, so that the other nodes will need a snapshot.
        let end = self.now + 4 * 1000 * self.plan.scale.election_timeout;
        self.writes_until(end, |_| false);
        self.serves(quorum)
    }

    /// Chooses a majority that must work alone; `None`: the mode does not promise that, or the members have changed.
    fn quorum(&self, rng: &mut Rng) -> Option<Vec<NodeIndex>> {
        let needs_all = self.plan.mode.replication == Replication::Sync;
        let has_grown = self.replicas.len() > self.plan.nodes
            || self.replicas.iter().any(|replica| replica.is_removed)
            || self.checker.has_changed_members()
            || self.is_changing_members();
        if (needs_all && self.plan.expect != Expect::Available) || has_grown {
            return None;
        }
        let mut node_indices: Vec<NodeIndex> = self.node_indices().collect();
        rng.shuffle(&mut node_indices);
        // A node that lost its disk may not vote yet.
        let is_intact = |node_index: &NodeIndex| {
            let replica = self.replica(*node_index);
            !replica.disk.is_damaged && !replica.disk.synced().is_recovering()
        };
        let majority = self.plan.nodes / 2 + 1;
        let quorum: Vec<NodeIndex> = node_indices
            .into_iter()
            .filter(is_intact)
            .take(majority)
            .collect();
        (quorum.len() == majority).then_some(quorum)
    }

    /// Whether any node has other members than at the start. The change may be uncommitted, or about to begin.
    fn is_changing_members(&self) -> bool {
        let mut nodes = self
            .replicas
            .iter()
            .filter_map(|replica| replica.node.as_ref());
        nodes.any(|node| {
            node.members().voters.len() != self.plan.nodes || node.has_requested_change()
        })
    }

    pub(super) fn end_faults(&mut self) {
        self.faults.heal();
        self.active_faults.clear();
        self.faulty_until = self.now;
    }

    fn heal_quorum(&mut self, quorum: &[NodeIndex], rng: &mut Rng) {
        self.end_faults();
        self.faulty_until = Nanos::MAX;
        let one_way = self.plan.mode.election == Election::Raft
            && self.plan.raft_options.pre_vote
            && self.plan.raft_options.check_quorum;
        let outside: Vec<NodeIndex> = self
            .node_indices()
            .filter(|node_index| !quorum.contains(node_index))
            .collect();
        for node_index in outside {
            match rng.below(if one_way { 5 } else { 3 }) {
                0 => self.kill(node_index, true),
                1 if self.replica(node_index).is_up() => {
                    self.replica_mut(node_index).is_paused = true;
                    self.trace(node_index, || TraceEventKind::Paused);
                }
                1 => {}
                2 => self.cut_off_for_ever(node_index, Direction::Both),
                3 => self.cut_off_for_ever(node_index, Direction::Out),
                _ => self.cut_off_for_ever(node_index, Direction::In),
            }
        }
        self.restore(quorum);
    }

    fn cut_off_for_ever(&mut self, node_index: NodeIndex, direction: Direction) {
        let number = FOR_EVER + u32::from(node_index);
        let nodes = vec![self.ids[usize::from(node_index)].clone().into()];
        let _ = self.inject(number, &Fault::Isolate { nodes, direction }, 0);
    }

    fn heal_all(&mut self) {
        self.end_faults();
        let all: Vec<NodeIndex> = self.node_indices().collect();
        self.restore(&all);
    }

    /// Whether a write succeeds in time.
    pub(super) fn becomes_available(&mut self) -> bool {
        let key = 0;
        self.succeeds(&[ClientCall::Put {
            key,
            has_idempotency_key: false,
        }])
    }

    /// Whether these writes succeed, one after the other, in time.
    pub(super) fn succeeds(&mut self, calls: &[ClientCall]) -> bool {
        let (client, end) = (self.clients.last(), self.now + self.bound());
        while self.now < end && self.violation.is_none() {
            let are_done = calls.iter().all(|call| {
                let number = self.clients.operations.len();
                self.invoke(client, *call);
                // If the client is still busy, it invokes the operation afterwards.
                let is_done = |world: &World| world.clients.is_done(client, number);
                self.play_until_holds((self.now + 1000 * self.round()).min(end), is_done);
                self.clients.has_written(client, number)
            });
            if are_done {
                return true;
            }
            self.play_until((self.now + 1000 * self.plan.scale.heartbeat).min(end));
        }
        // A violation that was found meanwhile is reported instead.
        self.violation.is_some()
    }

    /// How long to wait for one operation, in microseconds.
    pub(super) fn round(&self) -> Micros {
        let scale = &self.plan.scale;
        2 * scale.election_timeout + 2 * scale.write_timeout + 100_000
    }

    /// A generous limit for everything that may have to happen before a request is answered.
    pub(super) fn bound(&self) -> Nanos {
        let bound = 1000 * (self.round() * (8 + self.replicas.len() as u64)) + 20 * self.slowest();
        bound + self.catching_up()
    }

    pub(super) fn slowest(&self) -> Nanos {
        let slow = self
            .replicas
            .iter()
            .map(|replica| replica.extra_disk_delay)
            .max()
            .unwrap_or(0);
        slow + 1000 * (self.plan.scale.disk + self.plan.scale.disk_jitter)
    }

    /// How long it takes at most to send a node the whole log, one entry at a time.
    fn catching_up(&self) -> Nanos {
        let scale = self.plan.scale;
        let there_and_back = 2 * (scale.latency + scale.jitter) + scale.disk + scale.disk_jitter;
        let nodes = self
            .replicas
            .iter()
            .filter_map(|replica| replica.node.as_ref());
        let longest = nodes.map(|node| node.log().last_index()).max();
        1000 * there_and_back * longest.unwrap_or(0)
    }

    /// A generous limit for all nodes to get what they lack.
    pub(super) fn convergence(&self) -> Nanos {
        let scale = &self.plan.scale;
        let bound = 1000 * (60 * scale.election_timeout + 4 * scale.write_timeout + 5_000_000);
        bound + self.catching_up()
    }

    pub(super) fn converges(&mut self) -> bool {
        let end = self.now + self.convergence();
        let is_equal = self.play_until_holds(end, |world| {
            // During a disk write, readers see the store before it.
            let is_written = world
                .replicas
                .iter()
                .all(|replica| replica.visible_view.is_none());
            world.clients.is_idle() && is_written && world.has_converged()
        });
        is_equal || self.violation.is_some()
    }

    /// Whether all nodes agree. This is called often, and comparing stores is slow, so they are compared only if
    /// nothing else differs.
    fn has_converged(&self) -> bool {
        let Some(leader) = self.leader_node() else {
            return false;
        };
        let mut nodes = self.live_members(leader);
        nodes.all(|(_, node)| lags(leader, node).is_none()) && self.why_not_converged().is_empty()
    }

    /// Explains why the nodes do not agree. Returns an empty text if they do.
    pub(super) fn why_not_converged(&self) -> String {
        let Some(leader) = self.leader_node() else {
            return "no node leads".to_owned();
        };
        let differs = |(id, node): (&NodeId, &Node)| {
            let holds = || (node.store() != leader.store()).then_some("holds something else");
            let what = lags(leader, node).or_else(holds)?;
            Some(format!("{id} {what}"))
        };
        self.live_members(leader)
            .find_map(differs)
            .unwrap_or_default()
    }

    pub(super) fn leader_node(&self) -> Option<&Node> {
        self.replica(self.leader()?).node.as_ref()
    }

    /// Returns the running members, according to `leader`.
    pub(super) fn live_members<'a>(
        &'a self,
        leader: &'a Node,
    ) -> impl Iterator<Item = (&'a NodeId, &'a Node)> {
        let all = self
            .replicas
            .iter()
            .filter_map(|replica| Some((&replica.id, replica.node.as_ref()?)));
        all.filter(move |(id, _)| leader.members().contains(id))
    }

    /// Adds reads of every key to the history, after all faults: at the leader, and with [`Expect::Eventual`] at every
    /// member.
    fn read_all(&mut self) {
        let Some(leader) = self.leader() else {
            return;
        };
        self.read_at(leader, FINAL_READER);
        let others = self
            .node_indices()
            .filter(|node_index| *node_index != leader);
        let others: Vec<NodeIndex> = match self.plan.expect {
            Expect::Eventual => others
                .filter(|node_index| self.is_member(*node_index))
                .collect(),
            _ => Vec::new(),
        };
        for node_index in others {
            self.read_at(node_index, FINAL_READER + 1 + usize::from(node_index));
        }
    }

    /// Whether the leader counts the node among the members.
    pub(super) fn is_member(&self, node_index: NodeIndex) -> bool {
        self.leader_node()
            .is_some_and(|leader| leader.members().contains(&self.replica(node_index).id))
    }

    fn read_at(&mut self, node_index: NodeIndex, reader: usize) {
        if self.replica(node_index).node.is_none() {
            return;
        }
        for key in 0..self.clients.keys().len() as u16 {
            let slot = self.replica(node_index).find(self.clients.key(key));
            let seen: JsonText = self.history_value(slot.map(|slot| &slot.value));
            let (now, name) = (self.now, self.clients.key(key).clone());
            self.trace(node_index, || TraceEventKind::FinalRead {
                key: name,
                seen: seen.clone(),
            });
            self.clients.read_by(reader, key, seen, now);
        }
    }
}

/// Explains how `node` lags behind its leader. Does not compare the stores.
fn lags(leader: &Node, node: &Node) -> Option<&'static str> {
    let (a, b) = (leader.log(), node.log());
    if node.leader() != Some(&leader.config().id) {
        Some("follows another node")
    } else if a.last() != b.last() {
        Some("has another log")
    } else if node.applied_index() != leader.log().last_index() {
        Some("has not applied everything")
    } else if node.is_recovering() {
        Some("may not vote yet")
    } else {
        None
    }
}
