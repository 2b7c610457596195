//! Faults that aim at a missing rule of Raft. Only the plans of `--without` have them.
//!
//! Independent faults soon show the harm of most rules. But they hardly ever restart a voter between the requests of
//! two candidates, or leave an entry of an earlier term on a bare majority.

use std::time::Duration;

use crate::model::faults::target::Target;
use crate::model::faults::{DiskDamage, Fault, LinkFault, MessageClass};
use crate::model::plan::Micros;
use crate::sim::generate::PlanGenerator;

/// How many leaders follow each other in one episode of [`PlanGenerator::add_unreplicated_terms`].
const TERMS: u64 = 12;

impl PlanGenerator<'_> {
    /// Repeats an episode, with pauses, from `from` until the faults end. `add_episode` returns when its faults end.
    pub(super) fn repeat_episode(
        &mut self,
        from: Micros,
        add_episode: fn(&mut Self, Micros) -> Micros,
    ) {
        let timeout = self.scale.election_timeout;

        let mut at = from + self.rng.between(2 * timeout, 20 * timeout);
        while at < self.options.time {
            let end = add_episode(self, at);
            at = end + self.rng.between(2 * timeout, 20 * timeout);
        }
    }

    /// Lets two sides that cannot reach each other compete for the votes of the nodes between them. These get the
    /// requests late, and restart again and again.
    pub(super) fn add_contested_election(&mut self, start: Micros) -> Micros {
        let timeout = self.scale.election_timeout;
        let end = start + 3 * timeout;

        // Each side has a majority together with the voters.
        let mut all = self.all_nodes();
        self.rng.shuffle(&mut all);
        let side = (self.nodes - 1) / 2;
        let (left, others) = all.split_at(side);
        let (right, voters) = others.split_at(side);

        let cut = Fault::links(left.to_vec(), right.to_vec(), total_loss(), false);
        self.inject_before_end(cut, start, end);

        let jitter = LinkFault {
            jitter: Duration::from_micros(timeout / 2),
            ..LinkFault::default()
        };
        let late_requests = self.links_to(voters, &[MessageClass::Votes], jitter);
        self.inject_before_end(late_requests, start, end);

        // Otherwise the voters would follow the first winner, and refuse the other candidate.
        let unheard_leaders = self.links_to(
            voters,
            &[MessageClass::Heartbeats, MessageClass::Replicate],
            total_loss(),
        );
        self.inject_before_end(unheard_leaders, start, end);

        self.restart(vec![Target::Leader], start, start + 1);
        for at in (start + timeout..end).step_by(timeout as usize / 8) {
            self.restart(voters.to_vec(), at, at + 1);
        }
        end
    }

    /// Replaces one leader after the other, and lets each replicate to at most one node, as in Figure 8 of the paper.
    pub(super) fn add_unreplicated_terms(&mut self, start: Micros) -> Micros {
        let timeout = self.scale.election_timeout;
        let length = 3 * timeout;

        for term in 0..TERMS {
            let from = start + term * length;

            let mut unreached = self.all_nodes();
            if self.rng.chance(700) {
                unreached.remove(self.random_node().into());
            }
            let lost_entries = self.links_to(&unreached, &[MessageClass::Replicate], total_loss());
            self.inject_before_end(lost_entries, from, from + length);

            // The leader misses the next election.
            self.restart(vec![Target::Leader], from, from + 2 * timeout);
        }
        start + TERMS * length
    }

    /// Returns a fault of the messages of these `classes` that any node sends to `receivers`.
    fn links_to(&self, receivers: &[Target], classes: &[MessageClass], fault: LinkFault) -> Fault {
        Fault::Links {
            from: self.all_nodes(),
            to: receivers.to_vec(),
            fault,
            only: classes.iter().copied().map(Into::into).collect(),
            one_way: true,
        }
    }

    fn restart(&mut self, nodes: Vec<Target>, killed_at: Micros, started_at: Micros) {
        let disk = DiskDamage::None;
        self.inject_before_end(Fault::Kill { nodes, disk }, killed_at, started_at);
    }

    /// Leaves the fault out if it would begin after the time of the faults.
    fn inject_before_end(&mut self, fault: Fault, from: Micros, until: Micros) {
        if from < self.options.time {
            self.schedule.inject(fault, 0, from, until);
        }
    }
}

fn total_loss() -> LinkFault {
    LinkFault {
        loss: 1000,
        ..LinkFault::default()
    }
}
