//! The latest events and facts, in a bounded memory.
//!
//! They are two lists, so that many facts never push out an event. Each fact knows how many events came before it, and
//! a reader joins the lists by that number.
//!
//! A fact is a line about a write or a vote. The log keeps the last 10,000 facts, and shortens their keys and values to
//! 40 characters. A violation of a safety property is in the same list, and is never forgotten.

use std::collections::VecDeque;
use std::time::SystemTime;

use crate::base::event::fact::Fact;
use crate::base::event::{Event, LostWrite};
use crate::base::memory::{arc_block, block, list_block};
use crate::base::text::rfc3339;
use crate::base::types::NodeId;
use crate::base::value::Key;
use crate::hosts::cluster::events::Detail;
use crate::model::recording::TimedEvent;
use crate::model::wire::log::{
    FactRecord, LogItem, LogPage, LogPosition, LoggedEvent, LoggedViolation,
};
use crate::model::wire::violation::SafetyViolation;

pub(super) const MAX_EVENTS: usize = 100_000;
const MAX_FACTS: usize = 10_000;

/// The most memory for the keys and values in all events. With `--course`, each read and write is an event with its
/// whole value.
const MAX_DATA_BYTES: usize = 32 << 20;

#[derive(Debug)]
struct PlacedFact {
    /// Counts from 1.
    number: u64,
    events_before: u64,
    content: Content,
}

#[derive(Debug)]
enum Content {
    Fact(FactRecord),
    Violation(SystemTime, Box<SafetyViolation>),
}

#[derive(Debug, Default)]
pub(super) struct Records {
    events: VecDeque<TimedEvent>,
    /// The sum of [`data_bytes`] of `events`.
    data_bytes: usize,
    facts: VecDeque<PlacedFact>,
    /// The facts are complete after the event with this number.
    facts_from: u64,
    end: LogPosition,
    last_time: Option<SystemTime>,
}

impl Records {
    pub(super) fn end(&self) -> LogPosition {
        self.end
    }

    /// Keeps the times in order, although sums overlap.
    pub(super) fn not_before_last(&self, time: SystemTime) -> SystemTime {
        self.last_time.map_or(time, |last| last.max(time))
    }

    pub(super) fn push_event(&mut self, time: SystemTime, timed: TimedEvent) {
        self.make_room_for(&timed.event);

        self.end.events += 1;
        self.last_time = Some(time);
        self.events.push_back(TimedEvent {
            seq: self.end.events,
            time: rfc3339(time),
            ..timed
        });
    }

    pub(super) fn push_fact(&mut self, time: SystemTime, node: NodeId, fact: Fact) {
        let record = FactRecord {
            time: rfc3339(time),
            node,
            fact,
        };
        self.push_between_events(time, Content::Fact(record));
    }

    pub(super) fn push_violation(&mut self, time: SystemTime, violation: Box<SafetyViolation>) {
        self.push_between_events(time, Content::Violation(time, violation));
    }

    fn push_between_events(&mut self, time: SystemTime, content: Content) {
        let may_forget = |placed: &PlacedFact| matches!(placed.content, Content::Fact(_));
        if self.facts.len() >= MAX_FACTS
            && let Some(position) = self.facts.iter().position(may_forget)
            && let Some(oldest) = self.facts.remove(position)
        {
            self.facts_from = oldest.events_before;
        }

        self.end.facts += 1;
        self.last_time = Some(time);
        self.facts.push_back(PlacedFact {
            number: self.end.facts,
            events_before: self.end.events,
            content,
        });
    }

    pub(super) fn events_after(&self, seq: u64) -> impl Iterator<Item = &TimedEvent> {
        let forgotten = self.end.events - self.events.len() as u64;
        self.events
            .iter()
            .skip(seq.saturating_sub(forgotten) as usize)
    }

    /// Returns the items after `start`. A place beyond the end stands for the end.
    pub(super) fn page(&self, start: LogPosition, detail: Detail) -> LogPage {
        let mut next = LogPosition {
            events: start.events.min(self.end.events),
            facts: start.facts.min(self.end.facts),
        };
        let mut events = self.events_after(next.events);
        let known_facts = self.facts.partition_point(|fact| fact.number <= next.facts);
        let mut facts = self.facts.range(known_facts..).peekable();

        let mut items = Vec::new();
        let mut violations = Vec::new();
        while items.len() < LogPage::MAX_ITEMS {
            if let Some(fact) = facts.next_if(|fact| fact.events_before <= next.events) {
                next.facts = fact.number;
                match &fact.content {
                    Content::Fact(record) if detail.shows(&record.fact) => {
                        items.push(LogItem::Fact(record.clone()));
                    }
                    Content::Fact(_) => {}
                    Content::Violation(time, violation) => violations.push(LoggedViolation {
                        time: rfc3339(*time),
                        items_before: items.len(),
                        violation: detail.of_violation(violation),
                    }),
                }
            } else if let Some(timed) = events.next() {
                next.events = timed.seq;
                if timed.seq <= self.facts_from || !detail.replaces(&timed.event) {
                    items.push(LogItem::Event(LoggedEvent {
                        record: timed.record(),
                        for_us: timed.for_us,
                    }));
                }
            } else {
                break;
            }
        }

        LogPage {
            items,
            violations,
            next,
        }
    }

    /// Counts a new event, and forgets the oldest ones until it fits.
    fn make_room_for(&mut self, event: &Event) {
        self.data_bytes += data_bytes(event);
        while (self.events.len() >= MAX_EVENTS || self.data_bytes > MAX_DATA_BYTES)
            && let Some(oldest) = self.events.pop_front()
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
