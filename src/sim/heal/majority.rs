//! Checks that a majority serves clients alone. Healing all nodes at once would hide a cluster that depends on one
//! particular node, or that a faulty node can disrupt. So the other nodes are killed, paused or isolated.

use crate::base::rng::Rng;
use crate::base::text::join;
use crate::base::types::{Election, Replication};
use crate::model::faults::{Direction, Fault};
use crate::model::plan::{Expect, FaultKind, Finale, NodeIndex, node_id};
use crate::sim::distributions::pick;
use crate::sim::exemptions::Exemption;
use crate::sim::liveness_checks::LivenessCheck;
use crate::sim::queue::Nanos;
use crate::sim::trace::{FOR_EVER, TraceEventKind};
use crate::sim::world::World;

/// What happens to a node outside the majority.
#[derive(Debug, Clone, Copy)]
enum Outage {
    PowerCut,
    Pause,
    Isolation(Direction),
}

impl Outage {
    fn kind(self) -> FaultKind {
        match self {
            Outage::PowerCut => FaultKind::Crash,
            Outage::Pause => FaultKind::Pause,
            Outage::Isolation(_) => FaultKind::Partition,
        }
    }
}

/// Every mode must tolerate these outages.
const OUTAGES: [Outage; 3] = [
    Outage::PowerCut,
    Outage::Pause,
    Outage::Isolation(Direction::Both),
];

/// Only raft with pre-vote and check-quorum must tolerate these too.
const ONE_WAY_OUTAGES: [Outage; 2] = [
    Outage::Isolation(Direction::Out),
    Outage::Isolation(Direction::In),
];

impl World {
    /// Heals a random majority, and checks that it serves clients. An error is a whole sentence.
    pub(super) fn majority_works_alone(
        &mut self,
        finale: &Finale,
        rng: &mut Rng,
    ) -> Result<(), String> {
        let majority = match self.choose_majority(rng) {
            Ok(majority) => majority,
            Err(exemption) => {
                self.skip_majority_check(exemption);
                return Ok(());
            }
        };

        let outages = self.possible_outages();
        if outages.is_empty() {
            self.skip_majority_check(Exemption::NoMinority);
            return Ok(());
        }

        if majority.len() == self.plan.nodes {
            self.stats.exemptions.note(Exemption::NoMinority);
        }
        self.heal_only(&majority, &outages, rng);

        self.majority_serves(&majority, finale).map_err(|why| {
            let names = join(majority.iter().copied().map(node_id), ", ");
            format!("{names} can reach each other, and {why}")
        })
    }

    /// No other check shows that `sync` blocks, so its availability is then untested.
    fn skip_majority_check(&mut self, exemption: Exemption) {
        self.stats.exemptions.note(exemption);

        if self.needs_all_nodes() && self.plan.expect == Expect::Available {
            self.stats.exemptions.note(Exemption::UntestedPromise);
        }
    }

    fn needs_all_nodes(&self) -> bool {
        self.plan.mode.replication == Replication::Sync
    }

    /// Fails, which skips the check, in three cases:
    ///
    /// - The mode is `sync`, whose writes need all nodes, and the plan does not expect availability anyway.
    /// - The members may have changed. A majority of the first members need not be one of the present voters.
    /// - Too few nodes still have their disks.
    fn choose_majority(&self, rng: &mut Rng) -> Result<Vec<NodeIndex>, Exemption> {
        if self.needs_all_nodes() && self.plan.expect != Expect::Available {
            return Err(Exemption::SyncNeedsAllNodes);
        }
        if self.members_may_have_changed() {
            return Err(Exemption::NoKnownMajority);
        }

        let mut nodes: Vec<NodeIndex> = self.node_indices().collect();
        rng.shuffle(&mut nodes);

        // A node that lost its disk may not vote yet.
        nodes.retain(|&node| !self.disk_is_lost(node));

        let majority = nodes.get(..self.plan.nodes / 2 + 1);
        majority
            .map(<[_]>::to_vec)
            .ok_or(Exemption::NoKnownMajority)
    }

    /// Whether the members differ from those at the start. The change may be uncommitted, or about to begin.
    fn members_may_have_changed(&self) -> bool {
        let has_added = self.replicas.len() > self.plan.nodes;
        let has_removed = self.replicas.iter().any(|replica| replica.is_removed);
        let is_changing = self.running_nodes().any(|node| {
            node.members().voters.len() != self.plan.nodes || node.has_requested_change()
        });

        has_added || has_removed || is_changing || self.checker.has_changed_members
    }

    /// Ends the faults of the plan, and gives each node outside `majority` an outage without an end.
    fn heal_only(&mut self, majority: &[NodeIndex], outages: &[Outage], rng: &mut Rng) {
        self.end_faults();
        self.faulty_until = Nanos::MAX;

        for node in self.nodes_where(|node| !majority.contains(&node)) {
            self.begin_outage(node, pick(rng, outages));
        }

        self.restore(majority);
        self.trace(0, || TraceEventKind::Healed {
            quorum: majority.to_vec(),
        });
    }

    /// Returns the outages that the mode must tolerate, and that the plan allows.
    fn possible_outages(&mut self) -> Vec<Outage> {
        let options = self.plan.raft_options;
        let mut outages = OUTAGES.to_vec();

        if self.plan.mode.election == Election::Raft && options.pre_vote && options.check_quorum {
            outages.extend(ONE_WAY_OUTAGES);
        } else {
            self.stats.exemptions.note(Exemption::NoOneWayCuts);
        }

        outages.retain(|outage| self.may_inject(&[outage.kind()]));
        outages
    }

    fn begin_outage(&mut self, node: NodeIndex, outage: Outage) {
        match outage {
            Outage::PowerCut => self.cut_power(node),
            Outage::Pause if self.replica(node).is_up() => self.pause(node),
            // A dead node stays dead.
            Outage::Pause => {}
            Outage::Isolation(direction) => {
                let nodes = vec![node_id(node).into()];
                let fault = Fault::Isolate { nodes, direction };
                self.inject_if_possible(FOR_EVER + u32::from(node), &fault, 0);
            }
        }
    }

    fn majority_serves(&mut self, majority: &[NodeIndex], finale: &Finale) -> LivenessCheck {
        self.accepts_a_write()?;
        if !finale.tries_all {
            return Ok(());
        }

        // Clients write more than the log keeps, so that the other nodes will need a snapshot.
        let end = self.now + 4 * self.election_timeout();
        self.clients_write_until(end, |_| false);
        self.serves(majority)
    }
}
