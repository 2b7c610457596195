//! Faults that are timed to meet. Independent faults hardly ever restart a node while its messages are on their way,
//! or keep a cluster from its first commit for several terms.

use std::time::Duration;

use crate::model::faults::target::Target;
use crate::model::faults::{Direction, DiskDamage, Fault, LinkFault, MessageClass};
use crate::model::plan::{Micros, NodeIndex, node_id};
use crate::sim::generate::{PlanGenerator, log_uniform};

impl PlanGenerator<'_> {
    /// Restarts nodes once or twice in a row while their messages are late. So an incarnation gets requests that were
    /// sent to an earlier one, and the responses of up to three incarnations overtake each other.
    pub(super) fn restarts_with_late_messages(&mut self, from: Micros, loses_disks: bool) {
        let timeout = self.scale.election_timeout;
        let mean = log_uniform(&mut self.rng, 8 * timeout, 64 * timeout);
        let mut at = from + self.rng.below(mean);
        while at + 6 * timeout < self.options.time {
            self.restart_with_late_messages(at, loses_disks);
            at += self.rng.between(timeout, 2 * mean);
        }
    }

    fn restart_with_late_messages(&mut self, start: Micros, loses_disks: bool) {
        let nodes: Vec<Target> = vec![node_id(self.random_node()).into()];
        let longest = 2 * self.scale.election_timeout;
        let late = self.rng.between(self.scale.heartbeat, longest);
        let mut at = start + late / 2;
        for _ in 0..self.rng.between(1, 2) {
            let disk = match self.rng.below(4) {
                0 if loses_disks => DiskDamage::Wipe,
                1 => DiskDamage::LoseUnsynced,
                _ => DiskDamage::None,
            };
            let killed = at + self.rng.between(1, late / 2);
            at = killed + log_uniform(&mut self.rng, 100, late / 4);
            let nodes = nodes.clone();
            self.schedule
                .inject(Fault::Kill { nodes, disk }, 0, killed, at);
        }
        let jitter = LinkFault {
            jitter: Duration::from_micros(late),
            ..LinkFault::default()
        };
        let all: Vec<NodeIndex> = (0..self.nodes as NodeIndex).collect();
        for (from, to) in [(nodes.clone(), targets(&all)), (targets(&all), nodes)] {
            let fault = Fault::links(from, to, jitter, true);
            self.schedule.inject(fault, 0, start, at + late);
        }
    }

    /// Lets a minority and a majority begin different logs, before the cluster has an identity. Returns when these
    /// faults end; 0 if the run is too short or too small for them.
    ///
    /// ```text
    /// entries stay in the minority  ━━━━━━
    /// partition                           ━━━━━━━━━━━━
    /// the leader is paused                ━━━━━━━━━━━━━━━━━━
    /// the majority hears no node                ━━━━━━━━━━━━━━━━━━
    /// ```
    pub(super) fn divided_start(&mut self) -> Micros {
        let (timeout, mut at) = (self.scale.election_timeout, 0);
        let [split, isolated, joined, resumed, end] = [10, 10, 4, 4, 2].map(|most| {
            at += self.rng.between(timeout, most * timeout);
            at
        });
        if self.nodes < 3 || end > self.options.time {
            return 0;
        }
        let mut all: Vec<NodeIndex> = (0..self.nodes as NodeIndex).collect();
        if self.rng.chance(300) {
            self.rng.shuffle(&mut all);
        }
        let (minority, majority) = all.split_at((self.nodes - 1) / 2);
        let lost_entries = Fault::Links {
            from: targets(&all),
            to: targets(majority),
            fault: LinkFault {
                loss: 1000,
                ..LinkFault::default()
            },
            only: vec![MessageClass::Replicate],
            one_way: true,
        };
        let partition = Fault::Partition {
            groups: vec![targets(minority)],
            one_way: false,
        };
        let pause = Fault::Pause {
            nodes: vec![Target::Leader],
        };
        let isolation = Fault::Isolate {
            nodes: targets(majority),
            direction: Direction::In,
        };
        self.schedule.inject(lost_entries, 0, 0, split);
        self.schedule.inject(partition, 0, split, joined);
        self.schedule.inject(pause, 0, split, resumed);
        self.schedule.inject(isolation, 0, isolated, end);
        end
    }
}

fn targets(nodes: &[NodeIndex]) -> Vec<Target> {
    nodes.iter().map(|node| node_id(*node).into()).collect()
}
