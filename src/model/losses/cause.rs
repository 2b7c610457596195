//! Decides why a write is lost. [`Evidence::cause`] takes the first answer that the record supports:
//!
//! 1. Every node that held the write has lost its disk.
//! 2. Raft had committed the write. Only a missing rule or lost disks can undo that.
//! 3. The next leader had held the write, and lost its disk.
//! 4. A user dropped the copy for the next leader, or obstacles kept it away for as long as it could have arrived.
//! 5. That period was too short, or the next leader was behind the other nodes.
//!
//! The period of steps 4 and 5 is the *window*:
//!
//! ```text
//! acknowledged                                  its leader is killed, or the next one turns from it
//!      ├──────────────────── window ────────────────────┤
//!      ├─ a delay ─┤                                        ends too early: not the cause
//!   ├───────────── the next leader is killed ─────────────┤ the cause
//! ```

use std::time::Duration;

use crate::base::rules::{MissingRules, Rule};
use crate::base::types::{EntryId, Mode, NodeId, Time};
use crate::model::losses::LossTime;
use crate::model::losses::history::{ClusterHistory, Hindrance, PastFault, Period};
use crate::model::losses::recent::RecentWrite;
use crate::model::wire::lost::Cause;

/// In mode `async`, the leader sends an entry at most this much later than its answer to the client.
const SENDING_TIME: Duration = Duration::from_millis(100);

/// Without an obstacle, a follower gets a missing entry within this time.
const CATCH_UP_TIME: Duration = Duration::from_secs(1);

/// An entry may wait for the round trip of an earlier message, so it can meet a delay this often.
const DELAYED_TRIPS: u32 = 3;

/// All that is known about one lost write.
pub(super) struct Evidence<'a> {
    pub(super) entry: &'a EntryId,
    pub(super) write: &'a RecentWrite,
    pub(super) history: &'a ClusterHistory,
    pub(super) mode: Mode,
    pub(super) missing_rules: MissingRules,
}

/// Something that kept the write from the next leader.
struct Obstacle<'a> {
    period: Period,
    /// When the write would have arrived in spite of it, but not after the window.
    release: Time,
    /// Whether it stops the entry itself. That outweighs a delay, and lost responses.
    is_direct: bool,
    /// `None`: the next leader was killed.
    fault: Option<&'a PastFault>,
}

impl<'a> Evidence<'a> {
    pub(super) fn cause(&self) -> Cause {
        let mut discards = self.write.discarded.iter();
        let Some(next) = discards.find_map(|discard| discard.leader.as_ref()) else {
            return self.lost_disks(None);
        };

        if self.mode.is_linearizable() {
            return self.undone_commit(next);
        }
        if self.diskless_holders().any(|node| node == next) {
            return self.lost_disks(Some(next));
        }
        self.not_replicated(next)
    }

    /// Returns the nodes that lost the write with their disks.
    fn diskless_holders(&self) -> impl Iterator<Item = &'a NodeId> {
        let discards = self.write.discarded.iter();
        let with_disk = discards.filter(|discard| discard.leader.is_none());
        with_disk.map(|discard| &discard.node)
    }

    /// Returns the nodes that lost the write because their logs are not persistent.
    fn forgetful_holders(&self) -> Vec<NodeId> {
        if !self.missing_rules.contains(Rule::PersistentLog) {
            return Vec::new();
        }

        let has_disk = |node: &&NodeId| {
            !self.history.removed.contains(*node)
                && !self.history.was_wiped_since(node, self.write.at)
        };
        self.diskless_holders().filter(has_disk).cloned().collect()
    }

    /// The remaining holders, if there were any, have discarded the write for the log of `leader`.
    fn lost_disks(&self, leader: Option<&NodeId>) -> Cause {
        let leader = leader.cloned();

        let forgetful = self.forgetful_holders();
        if !forgetful.is_empty() {
            return Cause::MissingRule {
                rule: Rule::PersistentLog,
                nodes: forgetful,
                leader,
            };
        }

        let holders = self.diskless_holders().cloned();
        let (removed, nodes) = holders.partition(|node| self.history.removed.contains(node));
        Cause::DiskWiped {
            nodes,
            removed,
            leader,
        }
    }

    /// Explains how `next` could lead without a committed entry.
    fn undone_commit(&self, next: &NodeId) -> Cause {
        let lacks = |rule| self.missing_rules.contains(rule);
        let missing = |rule| Cause::MissingRule {
            rule,
            nodes: Vec::new(),
            leader: Some(next.clone()),
        };

        // A rule whose absence has left a trace comes before one that is only known to be missing.
        if !self.forgetful_holders().is_empty() {
            self.lost_disks(Some(next))
        } else if lacks(Rule::PersistentVote) && self.history.has_rival_leaders(self.entry.term) {
            missing(Rule::PersistentVote)
        } else if lacks(Rule::ElectionRestriction) {
            missing(Rule::ElectionRestriction)
        } else if self.diskless_holders().next().is_some() {
            self.lost_disks(Some(next))
        } else if lacks(Rule::CommitRestriction) {
            missing(Rule::CommitRestriction)
        } else {
            let leader = next.clone();
            Cause::Unknown { leader }
        }
    }

    /// Explains why `next` never got the write.
    fn not_replicated(&self, next: &NodeId) -> Cause {
        let acknowledged = self.write.at;
        let node = self.entry.leader.clone();

        let turn = self.history.turn_from(self.entry, next);
        let earlier_turn = turn.filter(|turn| turn.at < acknowledged);
        let successor = earlier_turn.map(|turn| turn.leader.clone());

        let first_discard = self.write.discarded.iter().map(|discard| discard.at).min();
        let turned = turn.map(|turn| turn.at).or(first_discard);
        let turned = turned.unwrap_or(acknowledged);
        let killed = self.leader_killed().filter(|killed| *killed <= turned);
        let end = killed.unwrap_or(turned).max(acknowledged);

        if self.is_dropped_for(next, end) {
            let follower = next.clone();
            return Cause::Dropped { node, follower };
        }

        match self
            .first_obstacle(next, end)
            .map(|obstacle| obstacle.fault)
        {
            Some(Some(fault)) => return fault.to_cause(&node, successor),
            Some(None) => {
                let followers = self.killed_followers(end);
                return Cause::FollowersKilled { node, followers };
            }
            None => {}
        }

        let leader = next.clone();
        if let Some(leader) = successor {
            Cause::SplitBrain { node, leader }
        } else if self.write.discarded.len() > 1 {
            Cause::StaleLeader { leader }
        } else if end.cluster > acknowledged.cluster + CATCH_UP_TIME {
            Cause::Unknown { leader }
        } else if killed.is_some() {
            Cause::LeaderStopped { node }
        } else {
            Cause::NotCopied { leader }
        }
    }

    /// An earlier drop explains nothing, because the leader has had time to send the entry again.
    fn is_dropped_for(&self, next: &NodeId, end: LossTime) -> bool {
        self.history.drops.iter().any(|dropped| {
            let is_late = dropped.at.cluster + CATCH_UP_TIME >= end.cluster;
            dropped.entry == *self.entry && dropped.follower == *next && is_late
        })
    }

    /// Returns when the leader of the write was killed next.
    fn leader_killed(&self) -> Option<LossTime> {
        let kill = self.history.kills.iter().find(|kill| {
            kill.node == self.entry.leader && !kill.period.ends_before(self.write.at)
        })?;
        Some(kill.period.from)
    }

    /// Whether the leader sent the write, or tried to, during `period`. The window lasts until `end`.
    fn meets_sending(&self, period: Period, end: LossTime) -> bool {
        let acknowledged = self.write.at;

        period.from <= end
            && period.from.cluster <= acknowledged.cluster + SENDING_TIME
            && !period.ends_before(acknowledged)
    }

    /// Returns the nodes that never got the write, and were killed when it was sent.
    fn killed_followers(&self, end: LossTime) -> Vec<NodeId> {
        let discards = &self.write.discarded;
        let is_holder = |node: &NodeId| discards.iter().any(|discard| discard.node == *node);

        let mut followers = Vec::new();
        for kill in &self.history.kills {
            if !is_holder(&kill.node) && self.meets_sending(kill.period, end) {
                followers.push(kill.node.clone());
            }
        }

        followers.sort();
        followers.dedup();
        followers
    }

    /// Returns what first kept the write from `next`, if one obstacle followed another until the `end` of the window.
    fn first_obstacle(&self, next: &NodeId, end: LossTime) -> Option<Obstacle<'a>> {
        let obstacles = self.obstacles(next, end);

        let mut release = self.write.at.cluster;
        let mut first = None;
        for (position, obstacle) in obstacles.iter().enumerate() {
            // The obstacles are in the order of their beginnings. Among equals, the latest one is the one that people
            // have in mind.
            let rank = (obstacle.release, obstacle.is_direct, position);
            if self.meets_sending(obstacle.period, end) {
                first = first.max(Some(rank));
            } else if obstacle.period.from.cluster > release {
                break;
            }
            release = release.max(obstacle.release);
        }

        let (.., position) = first.filter(|_| release >= end.cluster)?;
        obstacles.into_iter().nth(position)
    }

    /// Returns the obstacles in the window, in the order of their beginnings.
    fn obstacles(&self, next: &NodeId, end: LossTime) -> Vec<Obstacle<'a>> {
        let obstacle = |period: Period, hindrance, fault| {
            let release = match (hindrance, period.until) {
                (Hindrance::Delays(delay), _) => self.write.at.cluster + DELAYED_TRIPS * delay,
                (_, Some(until)) => until.cluster + CATCH_UP_TIME,
                (_, None) => end.cluster,
            };
            Obstacle {
                period,
                release: release.min(end.cluster),
                is_direct: hindrance == Hindrance::Blocks,
                fault,
            }
        };

        let mut obstacles = Vec::new();
        for past in &self.history.faults {
            if let Some(hindrance) = past.hindrance(&self.entry.leader, next) {
                obstacles.push(obstacle(past.period, hindrance, Some(past)));
            }
        }
        for kill in self.history.kills.iter().filter(|kill| kill.node == *next) {
            obstacles.push(obstacle(kill.period, Hindrance::Blocks, None));
        }

        obstacles.retain(|one| one.period.from <= end && !one.period.ends_before(self.write.at));
        obstacles.sort_by_key(|obstacle| obstacle.period.from);
        obstacles
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::event::Event;
    use crate::base::value::Key;
    use crate::model::losses::recent::RecordedDiscard;
    use crate::model::wire::faults::ActiveFault;

    const CUT: &str = r#""cut":true"#;

    fn node(n: usize) -> NodeId {
        NodeId::nth(n)
    }

    fn at(millis: u64) -> LossTime {
        LossTime::simulated(Time::after(Duration::from_millis(millis)))
    }

    /// A run in which node-1 acknowledges a write at 1,000 ms.
    #[derive(Default)]
    struct Run {
        history: ClusterHistory,
        mode: Mode,
        missing_rules: MissingRules,
    }

    impl Run {
        fn raft_without(rules: &[Rule]) -> Run {
            Run {
                mode: Mode::RAFT,
                missing_rules: rules.iter().copied().collect(),
                ..Run::default()
            }
        }

        fn event(mut self, millis: u64, n: usize, event: Event) -> Run {
            self.history
                .record_event(Some(&node(n)), &event, at(millis));
            self
        }

        /// Adds a fault with `effect`, such as [`CUT`], on the link from node-1 to node-2.
        fn fault(mut self, name: &str, effect: &str, [from, until]: [u64; 2]) -> Run {
            let json = format!(
                r#"{{"name":"{name}","what":"","expect":"","kind":"links","from":["node-1"],"to":["node-2"],
                {effect},"oneWay":true,"struck":[],"links":[{{"from":"node-1","to":"node-2"}}],"since":"",
                "until":null,"by":"","undo":"","lasts":true}}"#
            );
            let fault: ActiveFault = serde_json::from_str(&json).expect("a fault");

            self.history.record_fault(&fault, at(from));
            self.history.end_fault(name, at(until));
            self
        }

        fn failover(self, millis: u64) -> Run {
            self.event(millis, 2, Event::Leader { term: 2 })
        }

        /// Each node discards the write for the log of a leader, or with its disk.
        fn cause(&self, discards: &[(usize, Option<usize>)]) -> String {
            let discard = |(by, leader): &(usize, Option<usize>)| RecordedDiscard {
                node: node(*by),
                leader: leader.map(node),
                at: at(60_000),
            };
            let write = RecentWrite {
                index: 1,
                key: Key::new("k"),
                value: None,
                at: at(1_000),
                discarded: discards.iter().map(discard).collect(),
            };
            let entry = EntryId {
                index: 1,
                term: 1,
                leader: node(1),
                incarnation: 7,
            };

            let evidence = Evidence {
                entry: &entry,
                write: &write,
                history: &self.history,
                mode: self.mode,
                missing_rules: self.missing_rules,
            };
            evidence.cause().explanation()
        }

        /// Only node-1 held the write.
        #[track_caller]
        fn assert_blames(&self, part: &str) {
            let cause = self.cause(&[(1, Some(2))]);
            assert!(cause.contains(part), "{cause}");
        }
    }

    #[test]
    fn fault_is_the_cause_only_if_it_stops_the_entry() {
        let run = |effect, period| Run::default().fault("f-1", effect, period).failover(1_500);

        run(CUT, [900, 2_000]).assert_blames("before the failover (f-1");
        run(r#""delayMs":500"#, [900, 2_000]).assert_blames("(f-1");

        for (effect, period) in [
            (CUT, [100, 900]),
            (CUT, [1_200, 2_000]),
            (r#""duplicate":50"#, [900, 2_000]),
            (r#""loss":1"#, [900, 2_000]),
            (r#""cut":true,"only":["heartbeats"]"#, [900, 2_000]),
        ] {
            run(effect, period).assert_blames("before node-2 became leader");
        }
    }

    #[test]
    fn obstacles_are_the_cause_only_if_they_last_until_the_failover() {
        let healed_early = || Run::default().fault("cut-1", CUT, [900, 2_000]);

        healed_early().failover(9_000).assert_blames("unknown");
        healed_early()
            .fault("cut-2", CUT, [2_100, 9_500])
            .failover(9_000)
            .assert_blames("(cut-1");
    }

    #[test]
    fn lost_responses_are_a_cause() {
        let mut run = Run::default().failover(1_500);
        let json = r#"{"name":"deaf-1","what":"","expect":"","kind":"isolate","nodes":["node-1"],"struck":[],
            "links":[{"from":"node-2","to":"node-1"}],"since":"","until":null,"by":"","undo":"","lasts":true}"#;
        let fault: ActiveFault = serde_json::from_str(json).expect("a fault");
        run.history.record_fault(&fault, at(900));

        run.assert_blames("(deaf-1");
    }

    #[test]
    fn killed_followers_outweigh_a_delay() {
        for window in [50, 5_000] {
            Run::default()
                .event(100, 2, Event::Killed)
                .event(100, 3, Event::Killed)
                .fault("delay-1", r#""delayMs":60"#, [200, 9_000])
                .event(1_000 + window, 1, Event::Killed)
                .failover(8_000)
                .assert_blames("node-2 and node-3, which were killed");
        }
    }

    #[test]
    fn what_follows_the_kill_of_the_leader_is_no_cause() {
        Run::default()
            .event(1_001, 1, Event::Killed)
            .event(1_002, 2, Event::Killed)
            .failover(8_000)
            .assert_blames("before node-1 was killed");
    }

    #[test]
    fn write_after_the_failover_belongs_to_a_split_brain() {
        let after = "acknowledged by node-1 after node-2 had become leader";

        Run::default().failover(900).assert_blames(after);
        Run::default()
            .fault("cut-1", CUT, [100, 9_000])
            .failover(900)
            .assert_blames(&format!("{after} (cut-1"));
    }

    #[test]
    fn holders_tell_a_stale_leader_from_lost_disks() {
        let mut run = Run::default().failover(1_500);
        run.history.record_removal(&node(4), at(2_000));

        for (discards, part) in [
            ([(1, Some(2)), (3, Some(2))], "with a stale log"),
            ([(1, None), (3, None)], "the disks of node-1 and node-3"),
            ([(4, None), (1, None)], "node-4 was removed"),
            ([(2, None), (1, Some(2))], "the disk of node-2 was wiped"),
        ] {
            let cause = run.cause(&discards);
            assert!(cause.contains(part), "{cause}");
        }
    }

    #[test]
    fn committed_write_is_lost_to_the_missing_rule_that_left_a_trace() {
        let all = [
            Rule::PersistentVote,
            Rule::PersistentLog,
            Rule::ElectionRestriction,
        ];
        let run = || Run::raft_without(&all).fault("cut-1", CUT, [900, 9_000]);

        run().assert_blames("without election-restriction");
        run()
            .event(100, 1, Event::Leader { term: 1 })
            .event(200, 2, Event::Leader { term: 1 })
            .assert_blames("without persistent-vote");

        let cause = run().cause(&[(3, None), (1, Some(2))]);
        assert!(cause.contains("without persistent-log"), "{cause}");

        Run::raft_without(&[Rule::NoOp]).assert_blames("unknown");
    }
}
