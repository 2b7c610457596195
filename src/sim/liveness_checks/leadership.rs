//! Checks that the cluster has a leader when it should, and changes it only when it should: not after a pause, but
//! after a transfer, the death of the leader, or a power cut.

use crate::base::rng::Rng;
use crate::base::types::{Election, Mode, Replication, Term};
use crate::model::plan::{AdminOperation, NodeIndex, node_id};
use crate::replica::protocol::Node;
use crate::sim::distributions::pick;
use crate::sim::liveness_checks::LivenessCheck;
use crate::sim::queue::Nanos;
use crate::sim::world::World;

/// After failed elections, a node waits for up to so many election timeouts.
const LONGEST_BACKOFF: u64 = 8;

/// How often the operator asks for a transfer.
const TRANSFER_ATTEMPTS: usize = 4;

/// Returns how many election timeouts a failover takes at most, if the dead leader had led for some time and nothing
/// else is wrong.
fn failover_timeouts(election: Election) -> u64 {
    match election {
        Election::LowestId => 4,
        Election::Bully => 6,
        // Votes can be split several times in a row.
        Election::Raft => 20,
    }
}

/// Returns how many of the voters may die, so that the others still elect a leader and commit.
fn tolerated_deaths(mode: Mode, voters: usize) -> usize {
    let all_but_one = voters.saturating_sub(1);
    let needs_majority = mode.elects_by_vote() || mode.waits_for_commit();

    if needs_majority {
        all_but_one / 2
    } else {
        all_but_one
    }
}

impl World {
    /// Waits until one of these nodes leads. Until now, a leader that they cannot reach may have served all clients.
    pub(super) fn elects_a_leader(&mut self, nodes: &[NodeIndex]) -> LivenessCheck {
        let election = self.plan.mode.election;
        let limit = match election {
            Election::Raft => self.availability_limit(),
            Election::LowestId | Election::Bully => {
                let timeouts = LONGEST_BACKOFF + failover_timeouts(election);
                timeouts * self.election_timeout() + self.disk_allowance()
            }
        };

        let has_leader = self.play_until_holds(self.now + limit, |world| {
            world.leader_among(nodes.iter().copied()).is_some()
        });
        self.demand(has_leader, || "none of them leads".to_owned())
    }

    /// Checks the promise of the bully algorithm.
    pub(super) fn highest_id_leads(&mut self) -> LivenessCheck {
        let highest = self.node_indices().last();
        let end = self.now + self.convergence_limit();

        let leads = self.play_until_holds(end, |world| world.leader() == highest);
        self.demand(leads, || "the highest id does not lead".to_owned())?;
        self.writes_and_converges()
    }

    /// Checks that paused nodes start no election when they continue: one follower, or all nodes, as when a laptop
    /// sleeps.
    pub(super) fn pause_causes_no_election(&mut self, rng: &mut Rng) -> LivenessCheck {
        let Some(cluster) = self.redundant_cluster() else {
            return Ok(());
        };
        let paused = if rng.chance(500) {
            vec![pick(rng, &cluster.followers)]
        } else {
            [vec![cluster.leader], cluster.followers].concat()
        };

        let elections_before = self.elections_of_members();
        self.pause_beyond_timeouts(&paused);

        let elections = self.elections_of_members().saturating_sub(elections_before);
        let is_same_term = self.leader_node().map(Node::term) == Some(cluster.term);
        self.demand(is_same_term && elections == 0, || {
            let count = paused.len();
            format!("{count} nodes were paused, and {elections} elections follow")
        })?;
        self.writes_and_converges()
    }

    /// Pauses nodes until their timeouts have expired, resumes them, and gives them time to start an election.
    fn pause_beyond_timeouts(&mut self, nodes: &[NodeIndex]) {
        let timeout = self.election_timeout();
        self.faulty_until = Nanos::MAX;
        for &node in nodes {
            self.pause(node);
        }

        // A node whose timeout ends just when it continues cannot know that it was paused, and starts an election. So
        // the pause ends well after all timeouts, which grow with each failed election.
        let deadlines = nodes.iter().filter_map(|&node| self.deadline(node));
        let last_deadline = deadlines.max().unwrap_or(self.now);
        self.play_until((self.now + 4 * timeout).max(last_deadline + timeout));

        for &node in nodes {
            self.resume(node);
        }
        self.play_for(2 * timeout);
        self.faulty_until = self.now;
    }

    /// How many elections the members have started. A removed node that missed its removal keeps starting elections,
    /// but no member votes for it (§4.2.3).
    fn elections_of_members(&self) -> u64 {
        self.node_indices()
            .filter(|&node| self.is_member(node))
            .map(|node| self.checker.record(node).elections)
            .sum()
    }

    /// Checks that the leader hands over to the voter that an operator names.
    pub(super) fn transfers_leadership(&mut self, rng: &mut Rng) -> LivenessCheck {
        let Some(leader) = self.leader_node() else {
            return Ok(());
        };
        let other_voters = self.nodes_where(|node| {
            let id = &self.replica(node).id;
            *id != leader.config().id && leader.members().voters.contains(id)
        });
        if other_voters.is_empty() {
            return Ok(());
        }

        let successor = pick(rng, &other_voters);
        for _ in 0..TRANSFER_ATTEMPTS {
            self.operate(AdminOperation::Transfer, Some(successor));

            let end = self.now + 4 * self.election_timeout();
            if self.play_until_holds(end, |world| world.leader() == Some(successor)) {
                return self.writes_and_converges();
            }
        }

        self.demand(false, || {
            let successor = node_id(successor);
            format!("the leadership is not handed over to {successor}")
        })
    }

    /// Kills the leader, perhaps with other nodes, and checks that another node takes over soon.
    pub(super) fn survives_its_leader(&mut self, rng: &mut Rng) -> LivenessCheck {
        // Timeouts grow with failed elections. They shrink again once a leader has led for some time.
        self.play_for(self.settling_time());

        let victims = self.choose_victims(rng);
        let Some(leader) = victims.first().copied().map(node_id) else {
            return Ok(());
        };
        for &victim in &victims {
            self.cut_power(victim);
        }

        let has_leader = self.wait_for_failover();
        self.demand(has_leader, || {
            let timeouts = failover_timeouts(self.plan.mode.election);
            format!("{leader} is killed, and no node leads for {timeouts} election timeouts")
        })?;

        // With `sync`, a write needs the dead nodes too.
        if self.plan.mode.replication != Replication::Sync {
            self.accepts_a_write()
                .map_err(|why| format!("{leader} is killed, and {why}"))?;
        }

        for victim in victims {
            self.restart(victim);
        }
        self.writes_and_converges()
    }

    /// Returns the leader, followed by some nodes that may die with it. Returns no node if the leader must not die.
    fn choose_victims(&self, rng: &mut Rng) -> Vec<NodeIndex> {
        let (Some(leader), Some(leader_node)) = (self.leader(), self.leader_node()) else {
            return Vec::new();
        };
        let deaths = tolerated_deaths(self.plan.mode, leader_node.members().voters.len());
        if deaths == 0 {
            return Vec::new();
        }

        let mut others = self.nodes_where(|node| node != leader && self.replica(node).is_up());
        rng.shuffle(&mut others);
        others.truncate(rng.below(deaths as u64) as usize);
        [vec![leader], others].concat()
    }

    /// Returns whether a node leads in time.
    fn wait_for_failover(&mut self) -> bool {
        let election = self.plan.mode.election;
        let limit = failover_timeouts(election) * self.election_timeout() + self.disk_allowance();
        let has_leader = |world: &World| world.leader().is_some();

        let term_before = self.highest_term();
        if self.play_until_holds(self.now + limit, has_leader) {
            return true;
        }

        // Random timeouts make split votes rare, but on slow links one run in thousands has several in a row.
        let had_split_votes = election == Election::Raft && self.highest_term() >= term_before + 3;
        had_split_votes && self.play_until_holds(self.now + 2 * limit, has_leader)
    }

    fn highest_term(&self) -> Term {
        self.running_nodes().map(Node::term).max().unwrap_or(0)
    }

    /// Cuts the power of all nodes at once. They must recover from their disks.
    pub(super) fn survives_a_power_cut(&mut self) -> LivenessCheck {
        let running = self.nodes_where(|node| self.replica(node).is_up());
        for &node in &running {
            self.cut_power(node);
        }

        // All nodes start together, as at the beginning of the run.
        let new_cluster = true;
        for node in running {
            self.start(node, new_cluster);
        }
        self.writes_and_converges()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lowest_id_with_async_survives_without_a_majority() {
        for (election, replication, deaths_by_voters) in [
            (Election::LowestId, Replication::Async, [0, 0, 1, 2, 3, 4]),
            (Election::LowestId, Replication::Quorum, [0, 0, 0, 1, 1, 2]),
            (Election::Bully, Replication::Async, [0, 0, 0, 1, 1, 2]),
            (Election::Raft, Replication::Sync, [0, 0, 0, 1, 1, 2]),
        ] {
            let mode = Mode {
                election,
                replication,
            };
            let deaths = [0, 1, 2, 3, 4, 5].map(|voters| tolerated_deaths(mode, voters));
            assert_eq!(deaths, deaths_by_voters, "{mode}");
        }
    }
}
