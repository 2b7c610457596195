//! Brings events and facts into their order: a cause comes before its effect.
//!
//! A node reports a step before it sends any message about it, so the order of arrival is nearly right. Two things wait:
//!
//! - Ordinary writes are added up. Any other item first closes the sums, so no sum reaches across a kill or an election.
//! - The cluster reports a change of the faults only when it has succeeded, and nodes may react sooner. So their
//!   reports wait for the end of such a change.

use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};

use crate::base::event::Event;
use crate::base::event::fact::{Fact, WriteStage};
use crate::base::types::NodeId;
use crate::hosts::cluster::events::records::Records;
use crate::hosts::cluster::events::sums::Sums;
use crate::model::recording::{TimedEvent, Timestamp};
use crate::model::wire::violation::SafetyViolation;

/// After a whole second, a steady client writes again, and the sum would end between that write and its copies.
const WRITES_INTERVAL: Duration = Duration::from_millis(995);
const REPLICATED_INTERVAL: Duration = Duration::from_millis(250);

/// If so many items wait for a change of the faults, it takes too long, and they go first.
const MAX_WAITING: usize = 10_000;

#[derive(Debug)]
pub(super) enum Item {
    Event(TimedEvent),
    Fact(NodeId, Fact),
    Violation(Box<SafetyViolation>),
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct WritesOf {
    stage: WriteStage,
    node: NodeId,
    from: Option<NodeId>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct EntriesOf {
    node: NodeId,
    from: NodeId,
}

#[derive(Debug)]
struct FaultChange {
    began: SystemTime,
    timestamp: Option<Timestamp>,
    waiting: Vec<(SystemTime, Item)>,
}

#[derive(Debug, Default)]
pub(super) struct Order {
    pub(super) records: Records,
    pub(super) is_stepped: bool,
    writes: Sums<WritesOf>,
    entries: Sums<EntriesOf>,
    /// When each node last stored entries. After a pause, its next event does not wait.
    last_entries: BTreeMap<NodeId, Instant>,
    fault_change: Option<FaultChange>,
}

impl Order {
    /// Adds what happens now.
    pub(super) fn add(&mut self, mut item: Item) {
        let now = SystemTime::now();
        let Some(change) = &mut self.fault_change else {
            return self.place(now, item);
        };

        if let Item::Event(timed) = &mut item
            && matches!(
                timed.event,
                Event::FaultInjected { .. } | Event::FaultHealed { .. }
            )
        {
            timed.timestamp = change.timestamp;
            let began = change.began;
            return self.place(began, item);
        }

        change.waiting.push((now, item));
        if change.waiting.len() >= MAX_WAITING {
            self.end_fault_change();
        }
    }

    pub(super) fn begin_fault_change(&mut self, timestamp: Option<Timestamp>) {
        self.fault_change.get_or_insert(FaultChange {
            began: SystemTime::now(),
            timestamp,
            waiting: Vec::new(),
        });
    }

    pub(super) fn end_fault_change(&mut self) {
        let Some(change) = self.fault_change.take() else {
            return;
        };

        for (time, item) in change.waiting {
            self.place(time, item);
        }
    }

    fn place(&mut self, time: SystemTime, item: Item) {
        match item {
            Item::Fact(node, Fact::Writes { stage, from, count }) => {
                self.writes
                    .add(WritesOf { stage, node, from }, count, time, WRITES_INTERVAL);
            }
            Item::Event(TimedEvent {
                node: Some(node),
                event: Event::Replicated { entries, from },
                ..
            }) => {
                self.add_entries(time, EntriesOf { node, from }, entries);
            }

            // With `--course`, these are ordinary traffic too.
            Item::Event(timed) if is_request(&timed.event) => self.records.push_event(time, timed),

            Item::Event(timed) => {
                self.close_sums();
                self.records.push_event(time, timed);
            }
            Item::Fact(node, fact) => {
                self.close_sums();
                self.records.push_fact(time, node, fact);
            }
            Item::Violation(violation) => self.records.push_violation(time, violation),
        }

        if self.is_stepped {
            self.close_sums();
        }
    }

    fn add_entries(&mut self, time: SystemTime, key: EntriesOf, count: u64) {
        let now = Instant::now();
        let previous = self.last_entries.insert(key.node.clone(), now);
        self.entries.add(key, count, time, REPLICATED_INTERVAL);

        if previous.is_none_or(|previous| now - previous >= REPLICATED_INTERVAL) {
            self.close_entries();
        }
    }

    /// Returns when [`Order::close_due_sums`] has work.
    pub(super) fn due(&self) -> Option<Instant> {
        self.writes
            .due()
            .into_iter()
            .chain(self.entries.due())
            .min()
    }

    pub(super) fn close_due_sums(&mut self) {
        if self.writes.is_due() {
            self.close_writes();
        }
        if self.entries.is_due() {
            self.close_entries();
        }
    }

    pub(super) fn close_sums(&mut self) {
        self.close_writes();
        self.close_entries();
    }

    fn close_writes(&mut self) {
        let mut sums = self.writes.take();
        sums.sort_by_key(|(key, sum)| (key.stage, sum.first));

        for (WritesOf { stage, node, from }, sum) in sums {
            let time = self.records.not_before_last(sum.last);
            let count = sum.count;
            self.records
                .push_fact(time, node, Fact::Writes { stage, from, count });
        }
    }

    fn close_entries(&mut self) {
        for (EntriesOf { node, from }, sum) in self.entries.take() {
            let time = self.records.not_before_last(sum.last);
            let entries = sum.count;
            let event = Event::Replicated { entries, from };
            self.records
                .push_event(time, TimedEvent::new(Some(node), event));
        }
    }
}

fn is_request(event: &Event) -> bool {
    matches!(
        event,
        Event::Set { .. } | Event::Get { .. } | Event::Delete { .. }
    )
}
