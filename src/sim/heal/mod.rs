//! How a run ends. First a random majority is healed and must serve clients, while the other nodes stay faulty
//! (`majority`). Then all nodes are healed, and must converge (`convergence`) and pass the `liveness_checks`. At last
//! every key is read, so that the history shows which writes have survived.

mod convergence;
mod majority;

use crate::base::rng::Rng;
use crate::model::plan::history_check::FINAL_READER;
use crate::model::plan::{Expect, Finale, NodeIndex};
use crate::sim::trace::TraceEventKind;
use crate::sim::world::World;

/// A liveness property that does not hold, and the sentence that says how.
enum Failure {
    Availability(String),
    Convergence(String),
}

impl World {
    pub(super) fn finale(&mut self, finale: Finale) {
        match self.heal_and_check(finale) {
            Ok(()) => {
                self.check_final_state();
                self.add_final_reads();
            }
            Err(Failure::Availability(what)) => self.fail("availability", what),
            Err(Failure::Convergence(what)) => self.fail("convergence", what),
        }
    }

    fn heal_and_check(&mut self, finale: Finale) -> Result<(), Failure> {
        let mut rng = Rng::new(self.plan.seed ^ finale.pick);

        if finale.heal_quorum_first {
            self.majority_works_alone(finale, &mut rng)
                .map_err(Failure::Availability)?;
        }

        self.heal_all();
        self.accepts_a_write()
            .map_err(|why| Failure::Availability(format!("everything is healed, and {why}")))?;

        if finale.tries_all {
            self.catches_up_under_load()
                .map_err(|why| Failure::Convergence(despite_healing(&why)))?;
        }
        self.converges()
            .map_err(|why| Failure::Convergence(despite_healing(&why)))?;

        if finale.tries_all {
            self.try_everything(&mut rng)
                .map_err(|why| Failure::Availability(despite_healing(&why)))?;
        }
        Ok(())
    }

    fn heal_all(&mut self) {
        self.end_faults();
        let all: Vec<NodeIndex> = self.node_indices().collect();
        self.restore(&all);
        self.trace(0, || TraceEventKind::Healed { quorum: Vec::new() });
    }

    /// Adds reads of every key to the history: at the leader, and with [`Expect::Eventual`] at every member.
    fn add_final_reads(&mut self) {
        let Some(leader) = self.leader() else {
            return;
        };
        self.read_all_keys(leader, FINAL_READER);

        if self.plan.expect == Expect::Eventual {
            for follower in self.nodes_where(|node| node != leader && self.is_member(node)) {
                self.read_all_keys(follower, FINAL_READER + 1 + usize::from(follower));
            }
        }
    }

    /// Reads the store of a node directly, as `process` in the history.
    fn read_all_keys(&mut self, node: NodeIndex, process: usize) {
        if !self.replica(node).is_up() {
            return;
        }

        for number in 0..self.clients.keys().len() as u16 {
            let key = self.clients.key(number).clone();
            let stored = self.replica(node).find(&key);
            let seen = self.history_value(stored.map(|stored| &stored.value));
            self.trace(node, || TraceEventKind::FinalRead {
                key,
                seen: seen.clone(),
            });

            let read = self
                .clients
                .begin_direct_read(process, number, node, self.now);
            self.clients.complete_direct_read(read, seen, self.now);
        }
    }
}

fn despite_healing(why: &str) -> String {
    format!("everything is healed, and yet: {why}")
}
