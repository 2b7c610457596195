//! Counts the lost writes of a simulated run with the code of a live cluster ([`losses`](crate::model::losses)).
//!
//! [`SimulatedLosses`] reads the trace, and passes on what the host of live nodes would see. The losses that single
//! nodes report in the trace are no count: two nodes may discard the same write, and a third may still hold it.
//!
//! The simulator's own verdict does not use this module, because it checks those reports.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;

use crate::base::event::{Event, Loss};
use crate::base::rules::Rule;
use crate::base::types::{EntryId, Index, NodeId, Time, index_of};
use crate::base::value::Key;
use crate::check::history::{Call, Completion};
use crate::model::losses::LossTime;
use crate::model::losses::acknowledged::{AcknowledgedEntries, LossCounter, range_of};
use crate::model::losses::recent::AcknowledgedWrite;
use crate::model::plan::{NodeIndex, Plan, node_id};
use crate::model::recording::shorten;
use crate::model::wire::faults::ActiveFault;
use crate::model::wire::lost::LostWrites;
use crate::replica::protocol::{LeaderEpoch, WalOp};
use crate::sim::active_faults::{ActiveFaults, FaultChange};
use crate::sim::trace::{TraceEvent, TraceEventKind};

#[derive(Debug, Default)]
pub(crate) struct SimulatedLosses {
    acknowledged: AcknowledgedEntries,
    counter: LossCounter,
    faults: ActiveFaults,
    logs: BTreeMap<NodeId, DiskLog>,
    /// The writes whose clients have no answer yet, by the numbers of their operations.
    open_writes: BTreeMap<usize, OpenWrite>,
    events: Vec<CountedEvent>,
}

/// An [`Event::Lost`] or [`Event::Found`], as a live cluster reports it.
#[derive(Debug)]
pub(crate) struct CountedEvent {
    pub(crate) at: Time,
    pub(crate) node: NodeId,
    pub(crate) event: Event,
}

#[derive(Debug)]
struct OpenWrite {
    key: Key,
    value: Option<Box<str>>,
    /// The entry that the last reply has named.
    entry: Option<EntryId>,
}

/// The ids of the entries on a disk.
#[derive(Debug, Default)]
struct DiskLog {
    history: Arc<Vec<LeaderEpoch>>,
    last: Index,
    /// The leader whose log is about to replace this one, if the node has named it.
    announced_leader: Option<NodeId>,
    /// The leader for whose log the node last discarded entries; `None` if it lost them with its disk.
    replaced_by: Option<NodeId>,
}

impl DiskLog {
    fn persist(&mut self, record: &WalOp) {
        match record {
            WalOp::Append(entries) => entries.iter().for_each(|entry| self.append(&entry.id)),
            WalOp::InstallSnapshot(snapshot) => {
                self.history = snapshot.history.clone();
                self.truncate(index_of(snapshot.last.as_ref()));
            }
            _ => {}
        }
    }

    fn append(&mut self, entry: &EntryId) {
        self.truncate(entry.index - 1);

        let epoch = self.history.last();
        if epoch.is_none_or(|epoch| epoch.id(entry.index) != *entry) {
            Arc::make_mut(&mut self.history).push(LeaderEpoch::starting(entry));
        }
        self.last = entry.index;
    }

    fn truncate(&mut self, last: Index) {
        if self.history.last().is_some_and(|epoch| epoch.first > last) {
            Arc::make_mut(&mut self.history).retain(|epoch| epoch.first <= last);
        }
        self.last = last;
    }
}

impl SimulatedLosses {
    pub(crate) fn new(plan: &Plan) -> SimulatedLosses {
        let mut losses = SimulatedLosses::default();
        losses.acknowledged.set_mode(plan.mode, None, plan.nodes);
        losses.counter.missing_rules = plan.raft_options.missing_rules;
        losses
    }

    pub(crate) fn count(&self) -> u64 {
        self.counter.totals().count
    }

    /// Returns how many acknowledged writes only killed nodes hold.
    pub(super) fn missing(&self) -> u64 {
        let missing = self.acknowledged.missing();
        missing.map_or(0, |missing| missing.count)
    }

    pub(crate) fn explain(&self) -> LostWrites {
        self.counter.explain(None, &self.acknowledged)
    }

    pub(super) fn faults(&self) -> impl Iterator<Item = &ActiveFault> {
        self.faults.iter()
    }

    /// Returns the events since the last call.
    pub(crate) fn take_events(&mut self) -> Vec<CountedEvent> {
        mem::take(&mut self.events)
    }

    /// Follows the next event of the run.
    pub(crate) fn take(&mut self, event: &TraceEvent) {
        let at = Time::after_nanos(event.at);
        let now = LossTime::simulated(at);

        match self.faults.take(event) {
            FaultChange::None => {}
            FaultChange::Injected(fault) => self.counter.history.record_fault(fault, now),
            FaultChange::Healed(faults) => {
                for fault in faults {
                    self.counter.history.end_fault(&fault.name, now);
                }
            }
        }

        self.follow_node(at, event.node, &event.what);
        self.follow_client(at, &event.what);
    }

    /// Adds a write that is not in the trace, because no client of the plan has made it.
    pub(crate) fn acknowledge(&mut self, at: Time, write: AcknowledgedWrite) {
        let entry = write.entry.clone();
        self.acknowledged.remember(write, LossTime::simulated(at));
        self.confirm(at, &entry);
    }

    fn follow_node(&mut self, at: Time, node: NodeIndex, what: &TraceEventKind) {
        match what {
            TraceEventKind::Persisted(records) => self.persist(at, &node_id(node), records),
            TraceEventKind::Reported(Event::Lost(loss)) => {
                let log = self.logs.entry(node_id(node)).or_default();
                log.announced_leader.clone_from(&loss.to);
            }
            TraceEventKind::Reported(event) => self.observe(at, node, event),
            TraceEventKind::Started => {
                self.record_log(at, &node_id(node), None);
                self.observe(at, node, &Event::Listening { url: String::new() });
            }
            TraceEventKind::Died { .. } => {
                self.observe(at, node, &Event::Killed);
                if self.counter.missing_rules.contains(Rule::PersistentLog) {
                    self.lose_disk(at, &node_id(node));
                }
            }
            TraceEventKind::DiskWiped | TraceEventKind::DiskLost => {
                self.observe(at, node, &Event::Wiped);
                self.lose_disk(at, &node_id(node));
            }
            TraceEventKind::Removed => {
                let now = LossTime::simulated(at);
                self.counter.history.record_removal(&node_id(node), now);
                self.lose_disk(at, &node_id(node));
            }
            _ => {}
        }
    }

    fn follow_client(&mut self, at: Time, what: &TraceEventKind) {
        match what {
            TraceEventKind::Invoked {
                operation,
                key,
                call,
                reading: None,
                ..
            } => {
                let value = match call {
                    Call::Write(value) | Call::Cas(_, value) => Some(shorten(value).into()),
                    _ => None,
                };
                let write = OpenWrite {
                    key: key.clone(),
                    value,
                    entry: None,
                };
                self.open_writes.insert(*operation, write);
            }
            TraceEventKind::Replied {
                operation,
                entry: Some(entry),
                ..
            } => self.reply(at, *operation, entry),
            TraceEventKind::Completed { operation, end, .. } => {
                let write = self.open_writes.remove(operation);
                if let Some(Completion::Ok(_)) = end
                    && let Some(entry) = write.and_then(|write| write.entry)
                {
                    self.confirm(at, &entry);
                }
            }
            _ => {}
        }
    }

    /// The evidence of a write begins with its reply, which may never reach the client.
    fn reply(&mut self, at: Time, operation: usize, entry: &EntryId) {
        let Some(open) = self.open_writes.get_mut(&operation) else {
            return;
        };
        open.entry = Some(entry.clone());

        let write = AcknowledgedWrite {
            entry: entry.clone(),
            key: open.key.clone(),
            value: open.value.clone(),
        };
        self.acknowledged.remember(write, LossTime::simulated(at));
    }

    /// The client has the reply. The write may have been discarded while that was in flight.
    fn confirm(&mut self, at: Time, entry: &EntryId) {
        let is_lost = self.acknowledged.confirm(entry);
        if !is_lost {
            return;
        }

        let log = self.logs.get(&entry.leader);
        let loss = Loss {
            to: log.and_then(|log| log.replaced_by.clone()),
            ..Loss::unnamed(vec![range_of(entry)])
        };
        self.count_loss(at, &entry.leader, None, loss);
    }

    fn observe(&mut self, at: Time, node: NodeIndex, event: &Event) {
        let now = LossTime::simulated(at);
        self.counter
            .observe(Some(&node_id(node)), event, &self.acknowledged, now);
    }

    fn persist(&mut self, at: Time, node: &NodeId, records: &[WalOp]) {
        let log = self.logs.entry(node.clone()).or_default();
        for record in records {
            log.persist(record);
        }

        // A node names the leader in advance only if it discards applied entries. Others yield to new entries.
        let last_writer = log.history.last().map(|epoch| epoch.leader.clone());
        let leader = log.announced_leader.take().or(last_writer);
        self.record_log(at, node, leader);
    }

    fn lose_disk(&mut self, at: Time, node: &NodeId) {
        self.logs.remove(node);
        self.record_log(at, node, None);
    }

    /// Counts what the log of `node` has lost to `leader`, or has regained.
    fn record_log(&mut self, at: Time, node: &NodeId, leader: Option<NodeId>) {
        let log = self.logs.entry(node.clone()).or_default();
        let change = self.acknowledged.record_log(node, &log.history, log.last);

        if !change.discarded.is_empty() {
            log.replaced_by.clone_from(&leader);
            let loss = Loss {
                to: leader,
                ..Loss::unnamed(change.discarded)
            };
            self.count_loss(at, node, Some(node), loss);
        }

        if !change.found.is_empty() {
            let event = self.counter.count_found(change.found);
            let node = node.clone();
            self.events.push(CountedEvent { at, node, event });
        }
    }

    /// `node` reports the loss. `holder` has discarded the entries just now.
    fn count_loss(&mut self, at: Time, node: &NodeId, holder: Option<&NodeId>, loss: Loss) {
        let now = LossTime::simulated(at);
        let was_applied = true;
        let counted = self
            .counter
            .count(holder, loss, was_applied, &self.acknowledged, now);

        self.events.extend(counted.map(|loss| CountedEvent {
            at,
            node: node.clone(),
            event: Event::Lost(loss),
        }));
    }
}
