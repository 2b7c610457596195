//! Faults that are timed to meet. Independent faults hardly ever restart a node while its messages are in flight, or
//! keep a cluster from its first commit for several terms.

use std::time::Duration;

use crate::model::faults::target::Target;
use crate::model::faults::{Direction, DiskDamage, Fault, LinkFault, MessageClass};
use crate::model::plan::{Micros, node_id};
use crate::sim::distributions::log_uniform;
use crate::sim::generate::PlanGenerator;

impl PlanGenerator<'_> {
    /// Restarts nodes once or twice in a row while their messages are delayed. So an incarnation gets requests that
    /// were sent to an earlier one, and the responses of up to three incarnations overtake each other.
    pub(super) fn add_restarts_with_late_messages(&mut self, from: Micros, may_lose_disks: bool) {
        let timeout = self.scale.election_timeout;
        let mean_interval = log_uniform(&mut self.rng, 8 * timeout, 64 * timeout);

        // An episode takes at most six election timeouts.
        let mut at = from + self.rng.below(mean_interval);
        while at + 6 * timeout < self.options.time {
            self.add_restart_episode(at, may_lose_disks);
            at += self.rng.between(timeout, 2 * mean_interval);
        }
    }

    fn add_restart_episode(&mut self, start: Micros, may_lose_disks: bool) {
        let node = Target::from(node_id(self.random_node()));
        let longest = 2 * self.scale.election_timeout;
        let jitter = self.rng.between(self.scale.heartbeat, longest);

        // The restarts begin when some delayed messages are in flight.
        let mut up_since = start + jitter / 2;
        for _ in 0..self.rng.between(1, 2) {
            let disk = match self.rng.below(4) {
                0 if may_lose_disks => DiskDamage::Wipe,
                1 => DiskDamage::LoseUnsynced,
                _ => DiskDamage::None,
            };
            let killed_at = up_since + self.rng.between(1, jitter / 2);
            up_since = killed_at + log_uniform(&mut self.rng, 100, jitter / 4);

            let nodes = vec![node.clone()];
            self.schedule
                .inject(Fault::Kill { nodes, disk }, 0, killed_at, up_since);
        }

        let delay = LinkFault {
            jitter: Duration::from_micros(jitter),
            ..LinkFault::default()
        };
        let outgoing = Fault::links(vec![node.clone()], self.all_nodes(), delay, true);
        let incoming = Fault::links(self.all_nodes(), vec![node], delay, true);
        for fault in [outgoing, incoming] {
            self.schedule.inject(fault, 0, start, up_since + jitter);
        }
    }

    /// Lets a minority and a majority begin different logs, before the cluster has an identity. Returns when these
    /// faults end, or `None` if the run is too short or too small for them.
    ///
    /// ```text
    ///                               0     split isolated joined resumed end
    /// entries stay in the minority  ━━━━━━
    /// partition                           ━━━━━━━━━━━━━━━
    /// the leader is paused                ━━━━━━━━━━━━━━━━━━━━━━
    /// the majority hears no node                ━━━━━━━━━━━━━━━━━━━━━━━━
    /// ```
    pub(super) fn add_divided_start(&mut self) -> Option<Micros> {
        let split = self.random_timeouts(10);
        let isolated = split + self.random_timeouts(10);
        let joined = isolated + self.random_timeouts(4);
        let resumed = joined + self.random_timeouts(4);
        let end = resumed + self.random_timeouts(2);
        if self.nodes < 3 || end > self.options.time {
            return None;
        }

        // The minority mostly has the lowest ids.
        let mut all = self.all_nodes();
        if self.rng.chance(300) {
            self.rng.shuffle(&mut all);
        }
        let (minority, majority) = all.split_at((self.nodes - 1) / 2);

        let lost_entries = Fault::Links {
            from: all.clone(),
            to: majority.to_vec(),
            fault: LinkFault {
                loss: 1000,
                ..LinkFault::default()
            },
            only: vec![MessageClass::Replicate.into()],
            one_way: true,
        };
        self.schedule.inject(lost_entries, 0, 0, split);

        let partition = Fault::Partition {
            groups: vec![minority.to_vec()],
            one_way: false,
        };
        self.schedule.inject(partition, 0, split, joined);

        let pause = Fault::Pause {
            nodes: vec![Target::Leader],
        };
        self.schedule.inject(pause, 0, split, resumed);

        let isolation = Fault::Isolate {
            nodes: majority.to_vec(),
            direction: Direction::In,
        };
        self.schedule.inject(isolation, 0, isolated, end);

        Some(end)
    }

    /// Draws a time from one to `most` election timeouts.
    fn random_timeouts(&mut self, most: u64) -> Micros {
        let timeout = self.scale.election_timeout;
        self.rng.between(timeout, most * timeout)
    }
}
