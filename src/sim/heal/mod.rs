//! How a run ends. First a random majority is healed and must serve clients, while the other nodes stay faulty
//! (`majority`). Then all nodes are healed, and must converge (`convergence`) and pass the `liveness_checks`. At last
//! every key is read, so that the history shows which writes have survived.
//!
//! The checks inject only the kinds of faults that the plan allows, and send no request if its clients are idle. The run
//! notes an exemption for each check that it leaves out.

mod convergence;
mod majority;

use crate::base::rng::Rng;
use crate::model::plan::history_check::FINAL_READER;
use crate::model::plan::{Expect, FaultKind, Finale, NodeIndex};
use crate::sim::exemptions::Exemption;
use crate::sim::trace::TraceEventKind;
use crate::sim::world::World;

/// A liveness property that does not hold, and the sentence that says how.
enum Failure {
    Availability(String),
    Convergence(String),
}

impl World {
    pub(super) fn finale(&mut self, finale: &Finale) {
        let outcome = if finale.is_idle {
            self.heal_without_requests()
        } else {
            self.heal_and_check(finale)
        };

        match outcome {
            Ok(()) if finale.is_idle => self.check_final_state(),
            Ok(()) => {
                self.check_final_state();
                self.add_final_reads();
            }
            Err(Failure::Availability(what)) => self.fail("availability", what),
            Err(Failure::Convergence(what)) => self.fail("convergence", what),
        }
    }

    /// Whether a check may inject faults of all these `kinds`. If not, the run notes that it has left the check out.
    pub(super) fn may_inject(&mut self, kinds: &[FaultKind]) -> bool {
        let excludes = |finale: &Finale| {
            kinds
                .iter()
                .any(|kind| finale.excluded_faults.contains(kind))
        };
        let is_excluded = self.plan.finale.as_ref().is_some_and(excludes);

        if is_excluded {
            self.stats.exemptions.note(Exemption::ExcludedFaults);
        }
        !is_excluded
    }

    fn heal_without_requests(&mut self) -> Result<(), Failure> {
        self.stats.exemptions.note(Exemption::NoRequests);
        if matches!(self.plan.expect, Expect::Available | Expect::NoLostAcks) {
            self.stats.exemptions.note(Exemption::UntestedPromise);
        }
        self.heal_all();

        let end = self.now + self.availability_limit();
        let has_leader = self.play_until_holds(end, |world| world.leader().is_some());
        self.demand(has_leader, || despite_healing("no node leads"))
            .map_err(Failure::Availability)?;

        self.converges()
            .map_err(|why| Failure::Convergence(despite_healing(&why)))
    }

    fn heal_and_check(&mut self, finale: &Finale) -> Result<(), Failure> {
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

        // The final reads then go to every member, and the last write of the checks may still be in flight.
        if self.plan.expect == Expect::Eventual {
            self.converges()
                .map_err(|why| Failure::Convergence(despite_healing(&why)))?;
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
