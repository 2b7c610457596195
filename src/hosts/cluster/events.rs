//! The event log of a cluster. Events are numbered without gaps; the latest ones are kept; each lost write is counted
//! once.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::SystemTime;

use tokio::sync::watch;
use tracing::debug;

use crate::base::event::{Event, LostWrite};
use crate::base::memory::{arc_block, block, list_block};
use crate::base::sync::Mutex;
use crate::base::types::{Mode, NodeId};
use crate::base::value::Key;
use crate::hosts::cluster::acknowledged::{AcknowledgedEntries, LossCounter};
use crate::hosts::cluster::clock::rfc3339;
use crate::model::wire::control::{EventRecord, LostTotals};
use crate::model::wire::faults::ActiveFault;
use crate::model::wire::lost::{Cause, LostWrites};

const MAX_EVENTS: usize = 100_000;

/// The most memory for the keys and values in all events. With `--course`, each read and write is an event with its
/// whole value.
const MAX_DATA_BYTES: usize = 32 << 20;

#[derive(Debug)]
pub struct EventLog {
    state: Mutex<LogState>,
    last: watch::Sender<u64>,
    acknowledged: Arc<AcknowledgedEntries>,
}

#[derive(Debug, Default)]
struct LogState {
    records: VecDeque<EventRecord>,
    /// The sum of [`data_bytes`] of `records`.
    data_bytes: usize,
    last: u64,
    lost: LossCounter,
}

impl LogState {
    /// Counts a new event, and forgets the oldest ones until it fits.
    fn make_room_for(&mut self, event: &Event) {
        self.data_bytes += data_bytes(event);
        while (self.records.len() >= MAX_EVENTS || self.data_bytes > MAX_DATA_BYTES)
            && let Some(oldest) = self.records.pop_front()
        {
            self.data_bytes -= data_bytes(&oldest.event);
        }
    }
}

/// Returns the memory of the keys and values in `event`. All other parts of an event are small.
fn data_bytes(event: &Event) -> usize {
    let of_key = |key: &Key| arc_block(key.as_str().len());
    let of_writes = |writes: &Vec<LostWrite>| {
        let keys = writes.iter().map(|write| of_key(&write.key));
        list_block(writes) + keys.sum::<usize>()
    };
    match event {
        Event::Set { key, value }
        | Event::Get {
            key,
            value: Some(value),
        } => of_key(key) + block(value.capacity()),
        Event::Get { key, value: None } | Event::Delete { key, .. } => of_key(key),
        Event::Lost(loss) => of_writes(&loss.writes),
        Event::Found { writes, .. } => of_writes(writes),
        _ => 0,
    }
}

/// Writes faults and changes of nodes to the debug log. Events with keys, values or output of a program stay out.
fn log_event(node: Option<&NodeId>, event: &Event) {
    let node = node.map(NodeId::as_str);

    match event {
        // A trigger that acts on a single request names no caller, and its text quotes the path or the key.
        Event::FaultInjected { name, by, .. } if by.is_empty() => {
            debug!(fault = %name, "a fault begins");
        }
        Event::FaultInjected { name, what, .. } => debug!(fault = %name, "a fault begins: {what}"),
        Event::FaultHealed { name, what, .. } => debug!(fault = %name, "a fault ends: {what}"),
        Event::Crashed { .. } => debug!(node, "a node has crashed"),
        Event::Listening { .. }
        | Event::Leader { .. }
        | Event::DiskFailed { .. }
        | Event::Killed
        | Event::Wiped
        | Event::Revived
        | Event::Removed
        | Event::Stopping => debug!(node, "{event:?}"),
        _ => {}
    }
}

impl Default for EventLog {
    fn default() -> EventLog {
        EventLog {
            state: Mutex::default(),
            last: watch::Sender::new(0),
            acknowledged: Arc::default(),
        }
    }
}

impl EventLog {
    /// Adds an event. If a node has discarded entries, adds a loss only for acknowledged writes that no node holds any
    /// more.
    pub fn add(&self, node: Option<NodeId>, event: Event) {
        let mut state = self.state.lock();
        state.lost.causes.record_event(node.as_ref(), &event);
        let loss = match event {
            Event::Lost(loss) => state
                .lost
                .count(node.as_ref(), loss, true, &self.acknowledged),
            Event::TailTruncated {
                entries,
                to,
                discarded,
            } => {
                let event = Event::TailTruncated {
                    entries,
                    to,
                    discarded: Box::default(),
                };
                self.push(&mut state, node.clone(), event);
                state
                    .lost
                    .count(node.as_ref(), *discarded, false, &self.acknowledged)
            }
            Event::Found { count, entries, .. } => {
                let writes = state.lost.remove_found(&entries);
                let event = Event::Found {
                    count,
                    writes,
                    entries,
                };
                self.push(&mut state, node.clone(), event);
                None
            }
            event => {
                self.track(node.as_ref(), &event);
                self.push(&mut state, node.clone(), event);
                None
            }
        };
        if let Some(loss) = loss {
            self.push(&mut state, node, Event::Lost(loss));
        }
    }

    /// Adds lost or found writes that the caller has checked against the store, and counts itself.
    pub(crate) fn add_checked(&self, node: NodeId, event: Event) {
        self.push(&mut self.state.lock(), Some(node), event);
    }

    /// Returns the fault that held back bytes on a link from the time `sent` to `until`.
    pub(crate) fn blocking_fault(
        &self,
        link: [&NodeId; 2],
        sent: SystemTime,
        until: SystemTime,
    ) -> Option<Cause> {
        self.state
            .lock()
            .lost
            .causes
            .blocking_fault(link, sent, until)
    }

    /// Keeps track of leaders and running nodes.
    fn track(&self, node: Option<&NodeId>, event: &Event) {
        let Some(id) = node else { return };
        match event {
            Event::Leader { term } => self.acknowledged.add_leader_term(*term, id),
            Event::Listening { .. } => self.acknowledged.set_running(id, true),
            Event::Killed | Event::Crashed { .. } => self.acknowledged.set_running(id, false),
            _ => {}
        }
    }

    fn push(&self, state: &mut LogState, node: Option<NodeId>, event: Event) {
        log_event(node.as_ref(), &event);

        let time = rfc3339(SystemTime::now());
        state.last += 1;
        let seq = state.last;
        state.make_room_for(&event);
        state.records.push_back(EventRecord {
            seq,
            time,
            node,
            event,
        });
        // Still under the lock, so that the announced numbers only grow.
        self.last.send_replace(seq);
    }

    /// Returns up to `limit` events with numbers above `seq`.
    pub fn after(&self, seq: u64, limit: usize) -> Vec<EventRecord> {
        let state = self.state.lock();
        let first = state.last - state.records.len() as u64;
        let skip = seq.saturating_sub(first) as usize;
        state
            .records
            .iter()
            .skip(skip)
            .take(limit)
            .cloned()
            .collect()
    }

    /// Waits for an event with a number above `seq`.
    pub async fn wait_after(&self, seq: u64) {
        // The sender lives as long as `self`.
        let _ = self.last.subscribe().wait_for(|last| *last > seq).await;
    }

    /// Returns the number of the latest event, or 0.
    pub fn last(&self) -> u64 {
        *self.last.borrow()
    }

    /// Returns the tracker to which the nodes report acknowledged entries.
    pub fn acknowledged(&self) -> Arc<AcknowledgedEntries> {
        self.acknowledged.clone()
    }

    /// Records a fault as a possible cause of lost writes.
    pub fn record_fault(&self, fault: &ActiveFault) {
        self.state.lock().lost.causes.record_fault(fault);
    }

    /// Returns the lost writes with their causes, of one key if `key` is given.
    pub fn explain_losses(&self, key: Option<&str>, mode: Mode) -> LostWrites {
        let state = self.state.lock();
        let totals = state.lost.totals();
        let mut report = state.lost.causes.report(totals.count, key, mode);
        // The count of all keys includes the writes without a cause already.
        if key.is_some() {
            report.count += report.unexplained(&totals.writes, key).len() as u64;
        }
        report
    }

    pub fn lost_writes(&self) -> LostTotals {
        LostTotals {
            missing: self.acknowledged.missing(),
            gone: self.acknowledged.gone_with_disks(),
            ..self.state.lock().lost.totals().clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::event::{EntryRange, Loss};
    use crate::base::types::{EntryId, Index};
    use crate::hosts::cluster::loss_causes::AcknowledgedWrite;

    fn entry(index: Index) -> EntryId {
        EntryId {
            index,
            term: 1,
            leader: NodeId::nth(1),
            incarnation: 7,
        }
    }

    /// Returns the event of a node that discards the entries up to `last`, which all write one key.
    fn loss(last: Index) -> Event {
        let write = |index| LostWrite {
            key: Key::new("k"),
            entry: Some(entry(index)),
        };
        let range = EntryRange {
            term: 1,
            leader: NodeId::nth(1),
            incarnation: 7,
            first: 1,
            last,
        };
        Event::Lost(Loss {
            count: last,
            writes: (1..=last).map(write).collect(),
            entries: vec![range],
            to: Some(NodeId::nth(1)),
            because: None,
        })
    }

    fn counts(log: &EventLog) -> Vec<u64> {
        let records = log.after(0, MAX_EVENTS).into_iter();
        let counts = records.filter_map(|record| match record.event {
            Event::Lost(loss) => Some(loss.count),
            _ => None,
        });
        counts.collect()
    }

    #[test]
    fn write_that_two_nodes_discard_is_lost_once() {
        let log = EventLog::default();
        log.add(Some(NodeId::nth(2)), loss(3));
        log.add(Some(NodeId::nth(3)), loss(150));
        log.add(Some(NodeId::nth(4)), loss(150));
        assert_eq!(
            (log.lost_writes().count, log.lost_writes().writes.len()),
            (150, 100)
        );
        assert_eq!(counts(&log), [3, 147]);
    }

    #[test]
    fn unacknowledged_write_is_not_lost() {
        let log = EventLog::default();
        log.add(Some(NodeId::nth(1)), Event::Leader { term: 1 });
        let write = |index| AcknowledgedWrite {
            entry: entry(index),
            key: Key::new("k"),
            value: None,
        };
        log.acknowledged().add([1, 2, 5].map(write));
        log.add(Some(NodeId::nth(2)), loss(4));
        log.add(Some(NodeId::nth(3)), loss(9));
        log.add(Some(NodeId::nth(1)), loss(9));
        assert_eq!(counts(&log), [2, 1]);
        let named: Vec<_> = log
            .lost_writes()
            .writes
            .into_iter()
            .flat_map(|w| w.entry)
            .collect();
        assert_eq!(named, [1, 2, 5].map(entry));
    }

    #[test]
    fn large_values_make_the_log_forget_earlier() {
        let log = EventLog::default();
        for _ in 0..100 {
            let key = Key::new("k");
            let value = "x".repeat(1 << 20);
            log.add(None, Event::Set { key, value });
        }

        let kept = log.after(0, MAX_EVENTS);
        assert_eq!(kept.len(), 31);
        assert_eq!(kept[0].seq, 70);
    }

    #[test]
    fn events_are_numbered_without_gaps_and_the_oldest_are_forgotten() {
        let log = EventLog::default();
        for _ in 0..MAX_EVENTS + 5 {
            log.add(None, Event::Stopping);
        }
        let seqs: Vec<u64> = log.after(0, 3).iter().map(|record| record.seq).collect();
        assert_eq!(seqs, [6, 7, 8]);
        assert_eq!(log.after(log.last() - 1, 9).len(), 1);
        assert!(log.after(log.last() + 7, 9).is_empty());
    }
}
