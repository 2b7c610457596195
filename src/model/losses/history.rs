//! What happened to the nodes and links of a cluster, as far as it can explain a lost write.

use std::collections::{BTreeSet, VecDeque};
use std::time::{Duration, SystemTime};

use crate::base::event::Event;
use crate::base::types::{EntryId, NodeId, Term};
use crate::model::faults::{Fault, Hold, MessageClass, MessageSelector, Permille};
use crate::model::losses::{LossTime, push_latest};
use crate::model::wire::faults::ActiveFault;
use crate::model::wire::lost::Cause;

/// A link fault that delays or loses less does not explain why a write was not replicated.
const BLOCKING_DELAY: Duration = Duration::from_millis(50);
const BLOCKING_LOSS: Permille = 500;

/// In bytes per second. Neither does a higher limit.
const BLOCKING_BANDWIDTH: u64 = 1 << 20;

/// Disks that are wiped within this time of a loss belong to the same accident.
const ACCIDENT: Duration = Duration::from_secs(5);

/// The most items in each list.
const MAX_HISTORY: usize = 1_000;

/// Each list has its oldest item first.
#[derive(Debug, Default)]
pub(crate) struct ClusterHistory {
    pub(super) faults: VecDeque<PastFault>,
    pub(super) kills: VecDeque<PastKill>,
    pub(super) drops: VecDeque<DroppedCopy>,
    terms: VecDeque<JoinedTerm>,
    wipes: VecDeque<(NodeId, LossTime)>,
    nodes: BTreeSet<NodeId>,
    pub(super) removed: BTreeSet<NodeId>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Period {
    pub(super) from: LossTime,
    /// `None`: it still lasts.
    pub(super) until: Option<LossTime>,
}

impl Period {
    pub(super) fn ends_before(self, time: LossTime) -> bool {
        self.until.is_some_and(|until| until < time)
    }
}

/// A node was killed for this period.
#[derive(Debug)]
pub(super) struct PastKill {
    pub(super) node: NodeId,
    pub(super) period: Period,
}

/// A user has dropped the message that carried `entry` to `follower`.
#[derive(Debug)]
pub(super) struct DroppedCopy {
    pub(super) entry: EntryId,
    pub(super) follower: NodeId,
    pub(super) at: LossTime,
}

/// A node began to follow a leader, or became the leader.
#[derive(Debug)]
pub(super) struct JoinedTerm {
    node: NodeId,
    term: Term,
    pub(super) leader: NodeId,
    pub(super) at: LossTime,
}

#[derive(Debug)]
pub(super) struct PastFault {
    fault: ActiveFault,
    pub(super) period: Period,
}

/// What a fault does to the entries that a leader sends to a follower.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Hindrance {
    Blocks,
    /// The leader gets no responses, so it stops sending further entries.
    Stalls,
    Delays(Duration),
}

impl PastFault {
    pub(super) fn to_cause(&self, leader: &NodeId, successor: Option<NodeId>) -> Cause {
        Cause::Fault {
            name: self.fault.name.clone(),
            what: self.fault.description.clone(),
            node: leader.clone(),
            successor,
        }
    }

    pub(super) fn hindrance(&self, from: &NodeId, to: &NodeId) -> Option<Hindrance> {
        let affects = |node: &NodeId| self.fault.affected_nodes.contains(node);

        match &self.fault.fault {
            Fault::Pause { .. } => (affects(from) || affects(to)).then_some(Hindrance::Blocks),
            Fault::FullDisk { .. } | Fault::FailSync { .. } => {
                affects(to).then_some(Hindrance::Blocks)
            }
            Fault::SlowDisk { by, .. } => {
                (affects(to) && *by >= BLOCKING_DELAY).then_some(Hindrance::Delays(*by))
            }
            _ => self.hindrance_on_link(from, to).or_else(|| {
                let blocks_responses = self.hindrance_on_link(to, from) == Some(Hindrance::Blocks);
                blocks_responses.then_some(Hindrance::Stalls)
            }),
        }
    }

    fn hindrance_on_link(&self, from: &NodeId, to: &NodeId) -> Option<Hindrance> {
        let mut links = self.fault.links.iter();
        if !links.any(|link| link.from == *from && link.to == *to) {
            return None;
        }

        // Any other fault of a link is a kind of partition.
        let Fault::Links { fault, only, .. } = &self.fault.fault else {
            return Some(Hindrance::Blocks);
        };
        if !MessageSelector::covers_class(only, MessageClass::Replicate) {
            return None;
        }

        let holds = matches!(fault.hold, Some(Hold::All | Hold::Requests));
        let is_narrow = (1..=BLOCKING_BANDWIDTH).contains(&fault.bandwidth);
        if fault.cut || holds || fault.loss >= BLOCKING_LOSS || is_narrow {
            return Some(Hindrance::Blocks);
        }
        (fault.delay >= BLOCKING_DELAY).then_some(Hindrance::Delays(fault.delay + fault.jitter))
    }
}

impl ClusterHistory {
    pub(crate) fn record_fault(&mut self, fault: &ActiveFault, now: LossTime) {
        // The links of an active fault change when nodes join.
        self.end_fault(&fault.name, now);

        let past = PastFault {
            fault: fault.clone(),
            period: Period {
                from: now,
                until: (!fault.lasts).then_some(now),
            },
        };
        push_latest(&mut self.faults, past, MAX_HISTORY);
    }

    pub(crate) fn end_fault(&mut self, name: &str, now: LossTime) {
        for past in &mut self.faults {
            if past.fault.name == name {
                past.period.until.get_or_insert(now);
            }
        }
    }

    pub(crate) fn record_drop(&mut self, entry: &EntryId, follower: &NodeId, now: LossTime) {
        let dropped = DroppedCopy {
            entry: entry.clone(),
            follower: follower.clone(),
            at: now,
        };
        push_latest(&mut self.drops, dropped, MAX_HISTORY);
    }

    /// Call it before the disk of the node is reported as lost.
    pub(crate) fn record_removal(&mut self, node: &NodeId, now: LossTime) {
        self.nodes.remove(node);
        self.removed.insert(node.clone());
        self.end_kill(node, now);
    }

    pub(super) fn record_event(&mut self, node: Option<&NodeId>, event: &Event, now: LossTime) {
        match (node, event) {
            (Some(node), Event::Listening { .. }) => self.record_start(node, now),
            (Some(node), Event::Killed) => self.record_kill(node, now),
            (Some(node), Event::Wiped) => {
                push_latest(&mut self.wipes, (node.clone(), now), MAX_HISTORY);
            }
            (Some(node), Event::Leader { term }) => self.record_term(node, *term, node, now),
            (Some(node), Event::Following { leader, term }) => {
                self.record_term(node, *term, leader, now);
            }
            (_, Event::FaultHealed { name, .. }) => self.end_fault(name, now),
            _ => {}
        }
    }

    fn record_start(&mut self, node: &NodeId, now: LossTime) {
        self.nodes.insert(node.clone());
        self.removed.remove(node);
        self.end_kill(node, now);
    }

    fn end_kill(&mut self, node: &NodeId, now: LossTime) {
        for kill in self.kills.iter_mut().filter(|kill| kill.node == *node) {
            kill.period.until.get_or_insert(now);
        }
    }

    fn record_kill(&mut self, node: &NodeId, now: LossTime) {
        let kill = PastKill {
            node: node.clone(),
            period: Period {
                from: now,
                until: None,
            },
        };
        push_latest(&mut self.kills, kill, MAX_HISTORY);
    }

    fn record_term(&mut self, node: &NodeId, term: Term, leader: &NodeId, at: LossTime) {
        let joined = JoinedTerm {
            node: node.clone(),
            term,
            leader: leader.clone(),
            at,
        };
        push_latest(&mut self.terms, joined, MAX_HISTORY);
    }

    /// Returns when `node` first had a rival or a successor of the leader that wrote `entry`. From then on, it took no
    /// entries from that leader.
    pub(super) fn turn_from(&self, entry: &EntryId, node: &NodeId) -> Option<&JoinedTerm> {
        self.terms.iter().find(|joined| {
            let is_rival = joined.term == entry.term && joined.leader != entry.leader;
            let is_about_node = joined.node == *node || joined.leader == *node;
            is_about_node && (is_rival || joined.term > entry.term)
        })
    }

    /// Whether a term from `first` on had two leaders.
    pub(super) fn has_rival_leaders(&self, first: Term) -> bool {
        let later = self.terms.iter().filter(|joined| joined.term >= first);
        let leaders = BTreeSet::from_iter(later.map(|joined| (joined.term, &joined.leader)));
        let terms = BTreeSet::from_iter(leaders.iter().map(|(term, _)| term));

        terms.len() < leaders.len()
    }

    pub(super) fn was_wiped_since(&self, node: &NodeId, time: LossTime) -> bool {
        let mut wipes = self.wipes.iter();
        wipes.any(|(wiped, at)| wiped == node && *at >= time)
    }

    pub(super) fn is_majority_wiped_near(&self, time: SystemTime) -> bool {
        let is_near = |at: SystemTime| at + ACCIDENT >= time && at <= time + ACCIDENT;
        let wipes = self.wipes.iter().filter(|(_, at)| is_near(at.wall));
        let wiped = BTreeSet::from_iter(wipes.map(|(node, _)| node));

        2 * wiped.len() > self.nodes.len()
    }

    /// Follows the bytes of an engine through the faults of a link. Returns the fault that still held them at the time
    /// `until`.
    pub(crate) fn blocking_fault(
        &self,
        [from, to]: [&NodeId; 2],
        sent: SystemTime,
        until: SystemTime,
    ) -> Option<Cause> {
        // The socket of a paused process still receives, so only links count.
        let is_on_link = |past: &&PastFault| past.hindrance_on_link(from, to).is_some();

        let mut held_until = sent;
        for past in self.faults.iter().filter(is_on_link) {
            let end = past.period.until.map_or(until, |end| end.wall);
            let release = match &past.fault.fault {
                Fault::Links { fault, .. } if !fault.cut => {
                    end.min(sent + fault.delay.saturating_sub(fault.jitter))
                }
                _ => end,
            };

            if (past.period.from.wall..=release).contains(&held_until) {
                held_until = release;
                if release >= until {
                    return Some(past.to_cause(from, None));
                }
            }
        }
        None
    }
}
