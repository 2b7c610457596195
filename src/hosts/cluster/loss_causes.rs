//! Finds out why writes were lost: which nodes held them, and what kept them from the next leader.
//!
//! [`acknowledged`](crate::hosts::cluster::acknowledged) decides *whether* a write is lost. It reports to this module which
//! writes were acknowledged and which nodes discarded them; [`events`](crate::hosts::cluster::events) reports the faults and
//! the nodes that stopped. When a write turns out to be lost, `LossCauses::explain` keeps its evidence for
//! `cluster lost`.
//!
//! The 30,000 most recent acknowledged writes stay in memory for this, with the beginning of their values.
//!
//! Spans count in the time of the cluster. So in a stepped run, a cause does not depend on how fast the user types.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::time::{Duration, SystemTime};

use crate::base::event::{EntryRange, Event, LostWrite};
use crate::base::types::{
    Election, EntryId, Incarnation, Index, Mode, NodeId, Replication, Term, Time,
};
use crate::base::value::{Key, Value};
use crate::hosts::cluster::clock::rfc3339;
use crate::hosts::cluster::time::ClusterTime;
use crate::model::faults::MessageSelector;
use crate::model::faults::{Fault, MessageClass, Permille, of_links};
use crate::model::recording::shorten;
use crate::model::wire::faults::ActiveFault;
use crate::model::wire::lost::{Cause, CauseSummary, Discard, ExplainedLoss, LostWrites};

/// How many acknowledged writes are remembered with the beginning of their values.
const MAX_ACKNOWLEDGED: usize = 30_000;

/// How many lost writes keep their evidence.
pub(crate) const MAX_EXPLAINED: usize = 10_000;

/// A link fault that delays or loses less does not explain why a write was not copied.
const BLOCKING_DELAY: Duration = Duration::from_millis(50);
const BLOCKING_LOSS: Permille = 500;

/// In mode `async`, the leader sends an entry at most this much later than its answer to the client.
const SENDING_TIME: Duration = Duration::from_millis(100);

/// Disks that are wiped within this time after a loss belong to the same accident.
const ACCIDENT: Duration = Duration::from_secs(5);

/// How many nodes that discarded a write are remembered.
const MAX_DISCARDS: usize = 5;

/// How many faults, and how many stops of nodes and wiped disks, are remembered.
const MAX_HISTORY: usize = 1_000;

/// A write that a leader of this process acknowledged to a client.
#[derive(Debug, Clone)]
pub struct AcknowledgedWrite {
    pub entry: EntryId,
    pub key: Key,
    /// The beginning of the value; none for a delete.
    pub value: Option<Box<str>>,
}

impl AcknowledgedWrite {
    pub(crate) fn preview(value: &Value) -> Box<str> {
        shorten(value.as_str()).into_boxed_str()
    }
}

/// The latest acknowledged writes.
///
/// Lost writes are usually the last ones of a leader that others did not hear. Meanwhile the next leader may
/// acknowledge many more, so the leader with the most writes makes room for new ones.
#[derive(Debug, Default)]
pub(super) struct RecentWrites {
    pub(super) time: ClusterTime,
    /// In the order of their indexes. Nearly all writes come last, and the first ones go.
    by_leader: BTreeMap<(Term, NodeId, Incarnation), VecDeque<RecentWrite>>,
    count: usize,
}

#[derive(Debug)]
struct RecentWrite {
    index: Index,
    key: Key,
    value: Option<Box<str>>,
    at: SystemTime,
    cluster_time: Time,
    /// The nodes that have discarded the write, with the leaders that they followed.
    discarded: Vec<(NodeId, Option<NodeId>, SystemTime)>,
}

impl RecentWrites {
    pub(super) fn add(&mut self, write: AcknowledgedWrite, at: SystemTime) {
        let AcknowledgedWrite { entry, key, value } = write;
        let leader = (entry.term, entry.leader, entry.incarnation);
        let recent = RecentWrite {
            index: entry.index,
            key,
            value,
            at,
            cluster_time: self.time.now(),
            discarded: Vec::new(),
        };

        let writes = self.by_leader.entry(leader).or_default();
        let is_last = writes.back().is_none_or(|last| last.index < entry.index);
        let position = if is_last {
            Err(writes.len())
        } else {
            writes.binary_search_by_key(&entry.index, |write| write.index)
        };

        match position {
            Ok(known) => writes[known] = recent,
            Err(free) => {
                writes.insert(free, recent);
                self.count += 1;
            }
        }
        if self.count > MAX_ACKNOWLEDGED {
            self.forget_one();
        }
    }

    fn forget_one(&mut self) {
        let all = self.by_leader.values_mut();
        let Some(longest) = all.max_by_key(|writes| writes.len()) else {
            return;
        };

        longest.pop_front();
        self.count -= 1;

        if longest.is_empty() {
            self.by_leader.retain(|_, writes| !writes.is_empty());
        } else if longest.len() < longest.capacity() / 4 {
            // Otherwise each former leader would keep the memory for all writes.
            longest.shrink_to_fit();
        }
    }

    /// Returns the known writes in `range` with their entries.
    pub(super) fn in_range(&self, range: &EntryRange) -> impl Iterator<Item = (EntryId, &Key)> {
        let leader = (range.term, range.leader.clone(), range.incarnation);
        let writes = self.by_leader.get(&leader);
        let writes = writes.map(|writes| writes.range(positions_of(range, writes)));
        writes.into_iter().flatten().map(|write| {
            let entry = EntryId {
                index: write.index,
                ..range.first_entry()
            };
            (entry, &write.key)
        })
    }

    /// Records that `node` discarded the entries of `range` because it follows `leader`, or because its disk was wiped.
    pub(super) fn record_discard(
        &mut self,
        range: &EntryRange,
        node: &NodeId,
        leader: Option<&NodeId>,
    ) {
        let from = (range.term, range.leader.clone(), range.incarnation);
        let Some(writes) = self.by_leader.get_mut(&from) else {
            return;
        };
        let now = SystemTime::now();
        for write in writes.range_mut(positions_of(range, writes)) {
            let discard = (node.clone(), leader.cloned(), now);
            let known = write.discarded.iter().position(|(known, ..)| known == node);
            match known {
                Some(known) => write.discarded[known] = discard,
                None if write.discarded.len() < MAX_DISCARDS => write.discarded.push(discard),
                None => {}
            }
        }
    }

    fn get(&self, entry: &EntryId) -> Option<&RecentWrite> {
        let leader = (entry.term, entry.leader.clone(), entry.incarnation);
        let writes = self.by_leader.get(&leader)?;

        let position = writes.binary_search_by_key(&entry.index, |write| write.index);
        writes.get(position.ok()?)
    }
}

fn positions_of(range: &EntryRange, writes: &VecDeque<RecentWrite>) -> Range<usize> {
    let start = writes.partition_point(|write| write.index < range.first);
    let end = writes.partition_point(|write| write.index <= range.last);

    start..end
}

/// What happened to the nodes and links, and the lost writes that it explains.
#[derive(Debug, Default)]
pub(super) struct LossCauses {
    pub(super) time: ClusterTime,
    last_wipes: BTreeMap<NodeId, Time>,
    /// From the oldest to the newest.
    faults: VecDeque<PastFault>,
    /// When nodes were killed or crashed, oldest first.
    stops: VecDeque<(NodeId, SystemTime)>,
    /// When disks were wiped, oldest first.
    wipes: VecDeque<(NodeId, SystemTime)>,
    /// The nodes, each with the leader that it follows.
    nodes: BTreeMap<NodeId, Option<NodeId>>,
    /// The lost writes that can be explained, and when each was found to be lost.
    explained: VecDeque<(ExplainedLoss, SystemTime)>,
}

#[derive(Debug)]
struct PastFault {
    fault: ActiveFault,
    from: SystemTime,
    /// `from` in the time of the cluster.
    began: Time,
    until: Option<SystemTime>,
}

impl PastFault {
    fn to_cause(&self, leader: &NodeId) -> Cause {
        Cause::Fault {
            name: self.fault.name.clone(),
            what: self.fault.description.clone(),
            node: leader.clone(),
        }
    }

    /// Whether the fault was active when a leader acknowledged `write`, and when it then sent the entry.
    fn was_active(&self, write: &RecentWrite) -> bool {
        self.began <= write.cluster_time + SENDING_TIME
            && self.until.is_none_or(|end| end >= write.at)
    }

    /// Whether the fault kept most entries of `from` from `to`.
    fn blocks(&self, from: &NodeId, to: &NodeId) -> bool {
        let is_blocking = match &self.fault.fault {
            Fault::Links { fault, only, .. } => {
                let carries_entries = MessageSelector::covers_class(only, MessageClass::Replicate);
                let is_slow = fault.delay >= BLOCKING_DELAY || fault.bandwidth > 0;
                carries_entries && (fault.cut || fault.loss >= BLOCKING_LOSS || is_slow)
            }
            Fault::Pause { .. } => return self.fault.affected_nodes.contains(to),
            Fault::Partition { .. }
            | Fault::Split { .. }
            | Fault::Bridge { .. }
            | Fault::Ring
            | Fault::Isolate { .. }
            | Fault::Client { .. }
            | Fault::ClockSkew { .. }
            | Fault::ClockJump { .. }
            | Fault::SlowDisk { .. }
            | Fault::FullDisk { .. }
            | Fault::FailSync { .. }
            | Fault::Kill { .. }
            | Fault::CorruptTail { .. } => true,
        };
        let mut links = self.fault.links.iter();
        is_blocking && links.any(|link| link.from == *from && link.to == *to)
    }
}

/// Groups lost writes by cause, of one key if `key` is given. Each comes with the time when it was found.
pub(crate) fn summarize(
    explained: &VecDeque<(ExplainedLoss, SystemTime)>,
    count: u64,
    key: Option<&str>,
    prevention: impl Fn(SystemTime) -> Option<&'static str>,
) -> LostWrites {
    let selected = explained.iter();
    let selected = selected.filter(|(write, _)| key.is_none_or(|key| write.key.as_str() == key));
    let mut causes: BTreeMap<&Cause, CauseSummary> = BTreeMap::new();
    let mut writes = Vec::new();
    for (write, at) in selected {
        let summary = causes.entry(&write.cause).or_insert_with(|| CauseSummary {
            cause: write.cause.clone(),
            because: write.because.clone(),
            count: 0,
            first: rfc3339(*at),
            last: String::new(),
        });
        summary.count += 1;
        summary.last = rfc3339(*at);
        writes.push(ExplainedLoss {
            prevention: prevention(*at).map(str::to_owned),
            ..write.clone()
        });
    }
    let mut causes: Vec<CauseSummary> = causes.into_values().collect();
    causes.sort_by_key(|cause| std::cmp::Reverse(cause.count));
    LostWrites {
        count: key.map_or(count, |_| writes.len() as u64),
        causes,
        writes,
    }
}

pub(crate) fn push_latest<T>(list: &mut VecDeque<T>, item: T, max: usize) {
    if list.len() == max {
        list.pop_front();
    }
    list.push_back(item);
}

impl LossCauses {
    pub(super) fn record_fault(&mut self, fault: &ActiveFault) {
        let now = SystemTime::now();
        // The links of an active fault change when nodes join.
        self.end_fault(&fault.name, now);
        let past = PastFault {
            fault: fault.clone(),
            from: now,
            began: self.time.now(),
            until: (!fault.lasts).then_some(now),
        };
        push_latest(&mut self.faults, past, MAX_HISTORY);
    }

    fn end_fault(&mut self, name: &str, now: SystemTime) {
        let active = self.faults.iter_mut().filter(|past| past.until.is_none());
        for past in active.filter(|past| past.fault.name == name) {
            past.until = Some(now);
        }
    }

    pub(super) fn record_event(&mut self, node: Option<&NodeId>, event: &Event) {
        let now = SystemTime::now();
        match (node, event) {
            (Some(node), Event::Killed | Event::Crashed { .. }) => {
                push_latest(&mut self.stops, (node.clone(), now), MAX_HISTORY);

                // A dead node follows no leader, so none is to blame for what its disk loses.
                if let Some(leader) = self.nodes.get_mut(node) {
                    *leader = None;
                }
            }
            (Some(node), Event::Wiped) => {
                self.last_wipes.insert(node.clone(), self.time.now());
                push_latest(&mut self.wipes, (node.clone(), now), MAX_HISTORY);
            }
            (Some(node), Event::Listening { .. }) => {
                self.nodes.insert(node.clone(), None);
            }
            (Some(node), Event::Following { leader, .. }) => {
                self.nodes.insert(node.clone(), Some(leader.clone()));
            }
            (Some(node), Event::Removed) => {
                self.nodes.remove(node);
            }
            (_, Event::FaultHealed { name, .. }) => self.end_fault(name, now),
            _ => {}
        }
    }

    /// Returns the leader for whose log `node` discarded entries just now; `None` if its disk was wiped.
    pub(super) fn new_leader(&self, node: &NodeId) -> Option<NodeId> {
        let last_wipe = self.last_wipes.get(node);
        if last_wipe.is_some_and(|at| *at + ACCIDENT >= self.time.now()) {
            return None;
        }
        self.nodes.get(node).cloned().flatten()
    }

    /// Finds the cause of a lost write, and keeps the evidence. Returns `None` if the write was not acknowledged lately.
    pub(super) fn explain(&mut self, write: &LostWrite, recent: &RecentWrites) -> Option<Cause> {
        let entry = write.entry.as_ref()?;
        let known = recent.get(entry)?;
        if known.discarded.is_empty() {
            return None;
        }
        let cause = self.cause(entry, known);
        let discarded = known.discarded.iter().map(|(node, leader, at)| Discard {
            node: node.clone(),
            leader: leader.clone(),
            at: rfc3339(*at),
        });
        let explained = ExplainedLoss {
            key: write.key.clone(),
            value: known.value.as_ref().map(ToString::to_string),
            entry: entry.clone(),
            acknowledged_at: rfc3339(known.at),
            discarded: discarded.collect(),
            because: cause.explanation(),
            cause: cause.clone(),
            prevention: None,
        };
        push_latest(
            &mut self.explained,
            (explained, SystemTime::now()),
            MAX_EXPLAINED,
        );
        Some(cause)
    }

    /// Returns the most likely cause, in this order: no node discarded the write to follow a leader, so disks were
    /// wiped; a fault separated its leader from the next one; several nodes had copied it, but the next leader had not;
    /// its leader stopped; its leader had not copied it yet.
    fn cause(&self, entry: &EntryId, write: &RecentWrite) -> Cause {
        let discarded = &write.discarded;
        let Some(next) = discarded.iter().find_map(|(_, leader, _)| leader.clone()) else {
            let nodes = discarded.iter().map(|(node, ..)| node.clone());
            return Cause::DiskWiped {
                nodes: nodes.collect(),
            };
        };
        let until = discarded
            .iter()
            .map(|(.., at)| *at)
            .min()
            .unwrap_or(write.at);
        // The latest fault is the one that people have in mind.
        let faults = || {
            let faults = self.faults.iter().rev();
            faults.filter(|past| past.was_active(write))
        };
        if let Some(past) = faults().find(|past| past.blocks(&entry.leader, &next)) {
            return past.to_cause(&entry.leader);
        }
        if discarded.len() > 1 {
            return Cause::StaleLeader { leader: next };
        }
        let is_stop = |(node, at): &(NodeId, SystemTime)| {
            *node == entry.leader && (write.at..=until).contains(at)
        };
        match self.stops.iter().any(is_stop) {
            true => Cause::LeaderStopped {
                node: entry.leader.clone(),
            },
            false => Cause::NotCopied { leader: next },
        }
    }

    /// Forgets the evidence of writes that a node holds again.
    pub(super) fn remove_found(&mut self, entries: &[EntryRange]) {
        self.explained.retain(|(write, _)| {
            let is_found = |range: &EntryRange| range.contains(&write.entry);
            !entries.iter().any(is_found)
        });
    }

    /// Reports the explained writes, of one key if `key` is given. `count` is the number of all lost writes.
    pub(super) fn report(&self, count: u64, key: Option<&str>, mode: Mode) -> LostWrites {
        summarize(&self.explained, count, key, |at| self.prevention(mode, at))
    }

    /// Follows bytes through the faults of a link. Returns the fault that still held them at the time `until`.
    pub(super) fn blocking_fault(
        &self,
        [from, to]: [&NodeId; 2],
        sent: SystemTime,
        until: SystemTime,
    ) -> Option<Cause> {
        let mut held_until = sent;
        for past in self.faults.iter().filter(|past| past.blocks(from, to)) {
            let end = past.until.unwrap_or(until);
            let release = match &past.fault.fault {
                // The socket of a paused process still receives.
                Fault::Pause { .. } => continue,
                Fault::Links { fault, .. } if !fault.cut => {
                    end.min(sent + fault.delay.saturating_sub(fault.jitter))
                }
                Fault::Client { .. }
                | Fault::ClockSkew { .. }
                | Fault::ClockJump { .. }
                | Fault::SlowDisk { .. }
                | Fault::FullDisk { .. }
                | Fault::FailSync { .. }
                | Fault::Kill { .. }
                | Fault::CorruptTail { .. }
                | of_links!() => end,
            };
            if (past.from..=release).contains(&held_until) {
                held_until = release;
                if release >= until {
                    return Some(past.to_cause(from));
                }
            }
        }
        None
    }

    /// Returns the options of `cluster up` that would have kept a write, which was lost at `lost_at`.
    fn prevention(&self, mode: Mode, lost_at: SystemTime) -> Option<&'static str> {
        let is_near = |at: SystemTime| at + ACCIDENT >= lost_at && at <= lost_at + ACCIDENT;
        let wiped = self.wipes.iter().filter(|(_, at)| is_near(*at));
        let wiped: BTreeSet<&NodeId> = wiped.map(|(node, _)| node).collect();
        let is_majority_wiped = 2 * wiped.len() > self.nodes.len();
        let is_raft = mode.election == Election::Raft && mode.replication != Replication::Async;
        // A majority had acknowledged the write in raft, so it was lost with the disks of that majority.
        (!is_majority_wiped && !is_raft).then_some("--raft")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::wire::time::TimePace;

    fn node(n: usize) -> NodeId {
        NodeId::nth(n)
    }

    /// Returns the lost write of node-1 at `index`.
    fn write(index: Index) -> LostWrite {
        LostWrite {
            key: Key::new("k"),
            entry: Some(EntryId {
                index,
                term: 1,
                leader: node(1),
                incarnation: 7,
            }),
        }
    }

    fn acknowledged(time: &ClusterTime, indexes: impl Iterator<Item = Index>) -> RecentWrites {
        let mut recent = RecentWrites {
            time: time.clone(),
            ..RecentWrites::default()
        };

        for entry in indexes.filter_map(|index| write(index).entry) {
            let (key, value) = (Key::new("k"), Some("1".into()));
            recent.add(AcknowledgedWrite { entry, key, value }, SystemTime::now());
        }
        recent
    }

    #[test]
    fn writes_are_found_in_whatever_order_they_were_acknowledged() {
        let recent = acknowledged(&ClusterTime::default(), [5, 2, 9, 5, 7].into_iter());
        let is_known = |index: &Index| recent.get(&write(*index).entry.unwrap()).is_some();

        assert_eq!(Vec::from_iter((1..=10).filter(is_known)), [2, 5, 7, 9]);
        assert_eq!(recent.count, 4);
    }

    /// Records that the nodes discard the entry to follow the leaders, and returns why it is lost.
    fn cause(
        causes: &mut LossCauses,
        recent: &mut RecentWrites,
        discards: &[(usize, Option<usize>)],
    ) -> Cause {
        let write = write(1);
        let range = EntryRange {
            term: 1,
            leader: node(1),
            incarnation: 7,
            first: 1,
            last: 1,
        };
        for (by, leader) in discards {
            recent.record_discard(&range, &node(*by), leader.map(node).as_ref());
        }
        causes.explain(&write, recent);
        let (explained, _) = causes.explained.back().expect("an explained write");
        assert_eq!(explained.discarded.len(), discards.len());
        explained.cause.clone()
    }

    /// Returns a fault with `effect`, such as `"cut":true`, on one link.
    fn link_fault(from: usize, to: usize, effect: &str) -> ActiveFault {
        let json = format!(
            r#"{{"name":"fault-1","what":"","expect":"","kind":"links","from":["node-{from}"],"to":["node-{to}"],
            {effect},"oneWay":true,"struck":[],"links":[{{"from":"node-{from}","to":"node-{to}"}}],"since":"",
            "until":null,"by":"","undo":"","lasts":true}}"#
        );
        serde_json::from_str(&json).expect("a fault")
    }

    #[test]
    fn fault_is_the_cause_only_if_it_was_active_on_a_link_of_the_leader() {
        let mut causes = LossCauses::default();
        causes.time.set_pace(TimePace::Stopped, Duration::ZERO);

        causes.record_fault(&link_fault(1, 2, r#""cut":true"#));
        causes.end_fault("fault-1", SystemTime::now());
        for effect in [
            r#""duplicate":50"#,
            r#""loss":1"#,
            r#""cut":true,"only":["heartbeats"]"#,
        ] {
            causes.record_fault(&link_fault(1, 2, effect));
            let mut recent = acknowledged(&causes.time, 1..=1);
            let found = cause(&mut causes, &mut recent, &[(1, Some(2))]);
            assert_eq!(found, Cause::NotCopied { leader: node(2) }, "{effect}");
        }
        causes.record_fault(&link_fault(2, 1, r#""cut":true"#));
        // The next leader was reachable.
        causes.record_fault(&link_fault(1, 3, r#""cut":true"#));
        let mut recent = acknowledged(&causes.time, 1..=1);
        let found = cause(&mut causes, &mut recent, &[(1, Some(2))]);
        assert_eq!(found, Cause::NotCopied { leader: node(2) });
        let mut recent = acknowledged(&causes.time, 1..=1);
        causes.record_fault(&link_fault(1, 2, r#""cut":true"#));
        let found = cause(&mut causes, &mut recent, &[(1, Some(2))]);
        assert!(matches!(found, Cause::Fault { name, .. } if name == "fault-1"));
    }

    #[test]
    fn cause_without_a_fault_is_a_stopped_leader_a_wiped_disk_or_a_stale_leader() {
        let mut causes = LossCauses::default();
        let mut recent = acknowledged(&causes.time, 1..=1);
        causes.record_event(Some(&node(1)), &Event::Killed);
        let found = cause(&mut causes, &mut recent, &[(1, Some(2))]);
        assert_eq!(found, Cause::LeaderStopped { node: node(1) });
        let found = cause(&mut causes, &mut recent, &[(1, Some(2)), (3, Some(2))]);
        assert_eq!(found, Cause::StaleLeader { leader: node(2) });
        let found = cause(&mut causes, &mut recent, &[(1, None), (3, None)]);
        let nodes = vec![node(1), node(3)];
        assert_eq!(found, Cause::DiskWiped { nodes });
    }

    #[test]
    fn raft_would_have_kept_a_write_unless_a_majority_of_the_disks_was_wiped() {
        let mut causes = LossCauses::default();
        let url = String::new();
        for n in 1..=3 {
            let listening = Event::Listening { url: url.clone() };
            causes.record_event(Some(&node(n)), &listening);
        }
        causes.record_event(Some(&node(1)), &Event::Wiped);
        let now = SystemTime::now();
        let mode = Mode::default();
        assert_eq!(causes.prevention(mode, now), Some("--raft"));
        causes.record_event(Some(&node(2)), &Event::Wiped);
        assert_eq!(causes.prevention(mode, now), None);
        assert_eq!(causes.prevention(mode, now + 2 * ACCIDENT), Some("--raft"));
    }

    #[test]
    fn leader_with_the_most_writes_makes_room_for_new_ones() {
        let mut recent = acknowledged(&ClusterTime::default(), 1..=5);
        let many = MAX_ACKNOWLEDGED as Index;
        for index in 1..=many {
            let entry = EntryId {
                index,
                term: 2,
                leader: node(2),
                incarnation: 8,
            };
            let (key, value) = (Key::new("other"), None);
            recent.add(AcknowledgedWrite { entry, key, value }, SystemTime::now());
        }
        assert_eq!(recent.count, MAX_ACKNOWLEDGED);
        let kept = (1..=5).filter(|index| {
            let entry = write(*index).entry;
            entry.is_some_and(|entry| recent.get(&entry).is_some())
        });
        assert_eq!(kept.count(), 5);
    }
}
