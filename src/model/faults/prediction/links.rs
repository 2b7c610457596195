//! Predicts the effects of a fault of links.
//!
//! Only the links of the leader carry messages while it leads. A fault that blocks them is a question of
//! [`Connectivity`]. A milder one adds replication lag, and delays the writes that wait for an affected follower.

use std::time::Duration;

use super::{Baseline, Connectivity, Effect, NEGLIGIBLE, NOTICEABLE, Prediction};
use crate::base::types::{Election, NodeId};
use crate::model::faults::{
    Fault, Hold, LinkFault, MessageClass, MessageSelector, Permille, list_links,
};

/// Small values do not fill a link with this many bytes a second.
const AMPLE_BANDWIDTH: u64 = 1 << 20;

/// From this loss on, a client soon meets a lost message.
const NOTICEABLE_LOSS: Permille = 50;

/// From this loss on, retransmissions show in the average latency.
const HEAVY_LOSS: Permille = 300;

/// Above this loss, chance decides between slow writes, elections and an outage.
const MAX_LOSS: Permille = 500;
const MAX_BURST: Permille = 750;

/// A Raft leader hands over when it has committed nothing for four election timeouts. This keeps a margin.
const TIMEOUTS_WITHOUT_HANDOVER: u32 = 3;

struct FaultyLinks<'a> {
    baseline: &'a Baseline,
    /// The links that the fault spares.
    healthy: Connectivity<'a>,
    fault: LinkFault,
    /// Empty: all messages.
    only: &'a [MessageSelector],
}

pub(super) fn predict(baseline: &Baseline, fault: &Fault) -> Prediction {
    let Ok(blocks) = fault.blocks(&baseline.nodes) else {
        return Prediction::default();
    };
    let (fault, only) = fault.effect_on_links();
    let links = FaultyLinks {
        baseline,
        healthy: Connectivity::without_links(baseline, list_links(&blocks)),
        fault,
        only,
    };

    if links.carry_nothing() {
        return Prediction::only(Effect::Nothing, true);
    }

    match (fault.hold, fault.grow) {
        (Some(Hold::All), _) => links.held(),
        (Some(Hold::Copies), _) => Prediction::only(Effect::Nothing, true),
        (Some(Hold::Requests | Hold::Answers), _) => Prediction::default(),
        (None, _) if links.drop_messages() => links.blocked(),
        (None, Some(time)) => links.growing_delay(time),
        (None, None) if baseline.exceeds_all_timeouts(fault.delay) => links.blocked(),
        (None, None) => links.impaired(),
    }
}

impl FaultyLinks<'_> {
    fn affect(&self, class: MessageClass) -> bool {
        MessageSelector::covers_class(self.only, class)
    }

    /// Whether a healthy cluster sends no message that the fault affects.
    fn carry_nothing(&self) -> bool {
        let regular = [
            MessageClass::Replicate,
            MessageClass::Heartbeats,
            MessageClass::Reads,
        ];
        let spares_leader = self.healthy.reach(&self.baseline.leader) == self.baseline.nodes.len();

        spares_leader || !regular.into_iter().any(|class| self.affect(class))
    }

    fn drop_messages(&self) -> bool {
        self.fault.cut || self.fault.loss == 1000
    }

    /// Counts the followers to which the leader sends on a faulty link.
    fn affected_followers(&self) -> usize {
        self.baseline.nodes.len() - self.healthy.listeners(&self.baseline.leader)
    }

    fn held(&self) -> Prediction {
        let mut prediction = self.blocked();

        // A `bully` leader that hears the others takes over again, and may still have its writes.
        let leader = &self.baseline.leader;
        let mut followers = self.baseline.followers();
        let hears_all = followers.all(|node| self.healthy.delivers(node, leader));
        if self.baseline.mode.election == Election::Bully && hears_all {
            prediction.retract(Effect::LostWrites);
        }

        prediction
    }

    fn blocked(&self) -> Prediction {
        let entries = self.affect(MessageClass::Replicate);
        let heartbeats = self.affect(MessageClass::Heartbeats);
        let votes = self.affect(MessageClass::Votes);

        match (entries, heartbeats, votes) {
            (true, true, true) => self.healthy.predict(),
            (true, false, false) => self.blocked_entries(),
            (false, true, false) => self.blocked_heartbeats(),
            // It is open which node leads, so only an outage under every leader is certain.
            (true, ..) => {
                let has_writer = self.baseline.nodes.iter().any(|node| self.let_write(node));
                Prediction::only(Effect::WritesStop, !has_writer)
            }
            (false, ..) => Prediction::default(),
        }
    }

    /// Whether the entries of `node` reach the write quorum.
    fn let_write(&self, node: &NodeId) -> bool {
        self.healthy.listeners(node) >= self.baseline.write_quorum()
    }

    /// Only the direction to the followers matters, because their answers to heartbeats also acknowledge entries.
    fn blocked_entries(&self) -> Prediction {
        let baseline = self.baseline;
        if self.let_write(&baseline.leader) {
            return Prediction::only(Effect::StaleReads, self.affected_followers() > 0);
        }

        let commits = self.healthy.listeners(&baseline.leader) >= baseline.majority();
        let hands_over = baseline.is_raft() && !commits;
        let recovers = hands_over && baseline.followers().any(|node| self.let_write(node));

        let mut prediction = Prediction::only(Effect::WritesStop, !recovers);
        prediction.will(Effect::WritesStopUntilFailover, recovers);
        prediction
    }

    /// Entries restart the election timeout too, so it expires only when the clients pause.
    fn blocked_heartbeats(&self) -> Prediction {
        let baseline = self.baseline;
        let reaches_nobody = self.healthy.listeners(&baseline.leader) == 1;
        let is_replaced = match baseline.mode.election {
            Election::Bully | Election::Raft => reaches_nobody && baseline.nodes.len() > 2,
            Election::LowestId => false,
        };

        let mut prediction = Prediction::default();
        prediction.can(Effect::Election, is_replaced);

        // The second round of `sync` consists of heartbeats.
        let lowest_is_deaf = !self.healthy.delivers(&baseline.leader, &baseline.nodes[0]);
        let is_deposed =
            is_replaced || (baseline.mode.election == Election::LowestId && lowest_is_deaf);
        prediction.can(
            Effect::WritesStop,
            is_deposed && self.drop_messages() && baseline.round_trips() > 1,
        );
        prediction
    }

    fn growing_delay(&self, time: Duration) -> Prediction {
        // A faster growth more than doubles the time between two heartbeats.
        let only_delay = LinkFault {
            delay: self.fault.delay,
            grow: Some(time),
            ..LinkFault::default()
        };
        if self.fault != only_delay || self.fault.delay > time {
            return Prediction::default();
        }

        let is_noticeable = self.affect(MessageClass::Replicate) && self.fault.delay >= NOTICEABLE;
        let is_stale = self.baseline.is_async() && is_noticeable && self.affected_followers() > 0;

        Prediction::only(Effect::StaleReads, is_stale)
    }

    fn impaired(&self) -> Prediction {
        let fault = &self.fault;
        let is_throttled = (1..AMPLE_BANDWIDTH).contains(&fault.bandwidth);
        // Each retransmission pays the delay again.
        let is_lossy = fault.loss >= HEAVY_LOSS || fault.burst > 0;
        let is_erratic = is_lossy && fault.delay + fault.jitter >= NOTICEABLE;
        if is_throttled || is_erratic || fault.loss > MAX_LOSS || fault.burst > MAX_BURST {
            return Prediction::default();
        }

        let is_reliable = fault.loss == 0 && fault.reorder == 0;
        if is_reliable && fault.delay + fault.jitter <= NEGLIGIBLE {
            return Prediction::only(Effect::Nothing, true);
        }

        if !self.affect(MessageClass::Replicate) {
            let only_heartbeats = self.only == [MessageClass::Heartbeats.into()];
            let is_early_enough = self.baseline.tolerates(2 * self.longest_round_trip());
            let writes_wait = self.baseline.round_trips() > 1;
            let is_harmless = only_heartbeats && is_reliable && is_early_enough && !writes_wait;
            return Prediction::only(Effect::Nothing, is_harmless);
        }

        if self.keep_leader() {
            self.replication_lag()
        } else {
            self.late_heartbeats()
        }
    }

    fn longest_round_trip(&self) -> Duration {
        let leader = &self.baseline.leader;
        let is_faulty_both_ways = |node: &NodeId| {
            !self.healthy.delivers(leader, node) && !self.healthy.delivers(node, leader)
        };

        let one_way = self.fault.delay + self.fault.jitter;
        if self.baseline.followers().any(is_faulty_both_ways) {
            2 * one_way
        } else {
            one_way
        }
    }

    fn keep_leader(&self) -> bool {
        let baseline = self.baseline;
        let round_trip = self.longest_round_trip();
        if self.healthy.keeps_leader() {
            return true;
        }

        if self.affect(MessageClass::Heartbeats) {
            // Only a Raft leader steps down when the answers are late.
            let one_way = self.fault.delay + self.fault.jitter;
            let late = if baseline.is_raft() {
                round_trip
            } else {
                one_way
            };
            return baseline.tolerates(late);
        }

        let can_hand_over = baseline.is_raft() && !baseline.is_async();
        !can_hand_over || round_trip <= TIMEOUTS_WITHOUT_HANDOVER * baseline.election_timeout
    }

    /// The first delayed heartbeat is late by the whole delay, so the fault begins like a cut.
    fn late_heartbeats(&self) -> Prediction {
        let baseline = self.baseline;
        if !self.only.is_empty() || !baseline.times_out(self.fault.delay) {
            return Prediction::default();
        }

        let misses_leader = |node: &&NodeId| !self.healthy.delivers(&baseline.leader, node);
        // With `lowest-id`, a candidate first waits for the lower ids, one batch after the other.
        let wins_in_time = |node: &&NodeId| {
            baseline.mode.election != Election::LowestId
                || baseline.nodes[..2].contains(node)
                || baseline.times_out(self.fault.delay / 2)
        };
        let mut successors = self.healthy.successors().into_iter().filter(misses_leader);
        let has_successor = successors.any(|node| wins_in_time(&node));
        let is_stale = baseline.is_async() && self.affected_followers() > 0;

        let mut prediction = Prediction::only(Effect::StaleReads, is_stale);
        prediction.can(Effect::Election, has_successor || baseline.is_raft());
        prediction.can(Effect::LostWrites, has_successor && baseline.is_async());
        prediction
    }

    /// Predicts the effects while the leader stays.
    fn replication_lag(&self) -> Prediction {
        let baseline = self.baseline;
        let fault = &self.fault;

        let writes_wait = self.fast_nodes() < baseline.write_quorum();
        let longest_write = baseline.round_trips() * self.longest_round_trip();
        if writes_wait && !baseline.completes_write(longest_write) {
            return Prediction::default();
        }

        // A write may need only the fastest follower, so jitter counts for less than its average.
        let is_delayed = fault.delay + fault.jitter / 5 >= NOTICEABLE;
        let is_irregular = fault.loss >= NOTICEABLE_LOSS
            || fault.reorder >= 2 * NOTICEABLE_LOSS
            || fault.jitter >= NOTICEABLE;

        let mut prediction = Prediction::only(Effect::SlowWrites, writes_wait && is_delayed);
        let is_lossy = fault.loss >= HEAVY_LOSS && baseline.heartbeat >= 2 * NOTICEABLE;
        prediction.can(
            Effect::SlowWrites,
            writes_wait && is_lossy && self.affected_followers() > 0,
        );

        if self.delay_visibility() {
            // With `sync`, a heartbeat or a faster message can bring the commit index in time.
            let is_even = self.affect(MessageClass::Heartbeats) && fault.jitter <= fault.delay / 2;
            prediction.will(
                Effect::StaleReads,
                is_delayed && (is_even || !baseline.is_sync()),
            );

            // Frequent heartbeats bring it before a client notices.
            let is_overtaken = baseline.is_sync()
                && !self.affect(MessageClass::Heartbeats)
                && baseline.heartbeat < 2 * NOTICEABLE;
            prediction.can(
                Effect::StaleReads,
                (is_delayed || is_irregular) && !is_overtaken,
            );
        }

        prediction
    }

    /// Counts the nodes whose acknowledgements the fault does not delay much, including the leader.
    fn fast_nodes(&self) -> usize {
        if self.affect(MessageClass::Heartbeats) {
            self.healthy.reach(&self.baseline.leader)
        } else {
            self.healthy.listeners(&self.baseline.leader)
        }
    }

    /// Whether a follower applies a write only after the client has its acknowledgement.
    fn delay_visibility(&self) -> bool {
        let baseline = self.baseline;
        if !baseline.is_sync() {
            return self.affected_followers() > 0;
        }

        // The commit index leaves when a majority has the entry. It arrives in time if the leader then still waits, for a
        // slower follower or for its second round.
        baseline.is_raft() && self.healthy.listeners(&baseline.leader) == 1
    }
}
