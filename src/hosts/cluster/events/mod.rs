//! The event log of a cluster. Events are numbered without gaps; the latest ones are kept; each lost write is counted
//! once.
//!
//! Built-in nodes also report facts. `naming.rs` chooses the writes that get facts of their own, `order.rs` places
//! each event and fact, and `records.rs` keeps them. All readers get that one order. In a repeatable run, `safety.rs`
//! adds the violations of safety properties.

mod naming;
mod order;
mod records;
mod safety;
mod sums;

use std::sync::Arc;
use std::time::{Instant, SystemTime};

use tokio::sync::watch;
use tokio::time::sleep_until;
use tracing::debug;

use crate::base::event::Event;
use crate::base::event::event_text::Lang;
use crate::base::event::fact::Fact;
use crate::base::sync::Mutex;
use crate::base::types::{Election, EntryId, NodeId};
use crate::hosts::cluster::ClusterOptions;
use crate::hosts::cluster::time::ClusterTime;
use crate::model::losses::LossTime;
use crate::model::losses::acknowledged::{AcknowledgedEntries, LossCounter};
use crate::model::recording::{Recorder, TimedEvent, Timestamp};
use crate::model::wire::control::{EventRecord, LostTotals};
use crate::model::wire::faults::ActiveFault;
use crate::model::wire::log::{LogPage, LogPosition};
use crate::model::wire::lost::{Cause, LostWrites};
use crate::model::wire::violation::SafetyViolation;
use crate::replica::protocol::Node;
use crate::replica::protocol::notes::Note;
use crate::replica::protocol::{Body, Message};
use naming::Naming;
use order::{Item, Order};
use safety::SafetyMonitor;

#[derive(Debug, Default)]
pub struct EventLog {
    state: Mutex<LogState>,
    /// Wakes readers if there are new records, or if a sum will be due.
    changed: watch::Sender<()>,
    acknowledged: Arc<AcknowledgedEntries>,
}

#[derive(Debug, Default)]
struct LogState {
    order: Order,
    naming: Naming,
    /// `None` if the nodes report no facts.
    detail: Option<Detail>,
    lost: LossCounter,
    time: ClusterTime,
    recorder: Option<Recorder>,
    /// `None` if the mode has none of the properties that it checks.
    monitor: Option<SafetyMonitor>,
    violations: Vec<SafetyViolation>,
    /// How many of `violations` the steps of the time have reported.
    violations_in_steps: usize,
}

/// What facts tell in place of events.
#[derive(Debug, Clone, Copy, Default)]
struct Detail {
    writes: bool,
    pre_votes: bool,
    lang: Lang,
}

impl Detail {
    fn shows(self, fact: &Fact) -> bool {
        self.writes || !matches!(fact, Fact::Write(_) | Fact::Writes { .. })
    }

    fn of_violation(self, violation: &SafetyViolation) -> SafetyViolation {
        if self.writes {
            violation.clone()
        } else {
            violation.without_commands(self.lang)
        }
    }

    fn replaces(self, event: &Event) -> bool {
        match event {
            Event::Replicated { .. } => self.writes,
            Event::ElectionStarted { .. } => self.pre_votes,
            _ => false,
        }
    }
}

/// While this value lives, the beginning or end of a fault goes before all else that is reported.
pub(crate) struct FaultChange<'a>(&'a EventLog);

impl Drop for FaultChange<'_> {
    fn drop(&mut self) {
        self.0.change(|state| state.order.end_fault_change());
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

impl LogState {
    fn push(&mut self, mut timed: TimedEvent) {
        log_event(timed.node.as_ref(), &timed.event);

        // The recording leaves these out, and a load causes thousands.
        if !matches!(timed.event, Event::Replicated { .. }) {
            timed.timestamp = timed.timestamp.or_else(|| self.timestamp());
        }
        timed.has_facts = self
            .detail
            .is_some_and(|detail| detail.replaces(&timed.event));
        self.order.add(Item::Event(timed));
    }

    fn now(&self) -> LossTime {
        LossTime::live(self.time.now())
    }

    fn timestamp(&self) -> Option<Timestamp> {
        self.recorder.as_ref().map(Recorder::timestamp)
    }

    fn facts_of(&mut self, notes: impl Iterator<Item = Note>) -> Vec<Fact> {
        let keeps_writes = self.detail.is_some_and(|detail| detail.writes);
        let now = (!self.order.is_stepped).then(Instant::now);

        let mut facts = Vec::new();
        for note in notes {
            match note {
                Note::Fact(fact) => facts.push(fact),
                Note::Write(write) if keeps_writes => self.naming.add(now, write, &mut facts),
                Note::Write(_) | Note::Commit(_) | Note::Event | Note::Declined(_) => {}
            }
        }
        facts
    }
}

// Facts.
impl EventLog {
    /// Says that the nodes report facts. A cluster without a recording keeps none of its writes.
    pub(crate) fn expect_facts(&self, options: &ClusterOptions) {
        let lang = Lang::named(&options.lang);
        let mut state = self.state.lock();

        state.lost.missing_rules = options.raft.missing_rules;
        state.monitor = SafetyMonitor::new(options.mode, lang);
        state.detail = Some(Detail {
            writes: options.recorder.is_some(),
            pre_votes: options.mode.election == Election::Raft && options.raft.pre_vote,
            lang,
        });
    }

    /// Says that a node begins with `entry`, which the user has given and no client has written.
    pub(crate) fn expect_given_entry(&self, entry: &EntryId) {
        self.state.lock().naming.given = Some(entry.incarnation);

        // The entries of an unknown leader would count as acknowledged once they are applied.
        self.acknowledged.add_leader_term(entry.term, &entry.leader);
    }

    /// Lets the causes of lost writes follow a time that the user can stop.
    pub(crate) fn follow_time(&self, time: &ClusterTime) {
        self.state.lock().time = time.clone();
    }

    /// In steps, real time must not decide what the log says. So it names every write, and adds nothing up.
    pub(crate) fn set_stepped(&self, is_stepped: bool) {
        self.change(|state| state.order.is_stepped = is_stepped);
    }

    /// Adds what a node has just done. Returns the facts for the recording, which gets counts of writes only in steps.
    pub(crate) fn add_notes(&self, node: &NodeId, notes: impl Iterator<Item = Note>) -> Vec<Fact> {
        self.change(|state| {
            let mut facts = state.facts_of(notes);
            for fact in &facts {
                state.order.add(Item::Fact(node.clone(), fact.clone()));
            }

            facts.retain(|fact| state.order.is_stepped || !matches!(fact, Fact::Writes { .. }));
            facts
        })
    }

    /// Call it before a fault begins or ends. It does nothing for other programs, whose reactions take longer.
    pub(crate) fn begin_fault_change(&self) -> FaultChange<'_> {
        let mut state = self.state.lock();
        if state.detail.is_some() {
            let timestamp = state.timestamp();
            state.order.begin_fault_change(timestamp);
        }

        FaultChange(self)
    }

    /// Makes records of the writes that were counted so far, for a reader that will not wait.
    pub(crate) fn close_sums(&self) {
        self.change(|state| state.order.close_sums());
    }

    /// Returns the end of the log, with the writes that were counted so far.
    pub(crate) fn end(&self) -> LogPosition {
        self.close_sums();
        self.state.lock().order.records.end()
    }

    pub(crate) fn page(&self, start: LogPosition) -> LogPage {
        self.change(|state| {
            state
                .order
                .records
                .page(start, state.detail.unwrap_or_default())
        })
    }

    /// Like [`EventLog::page`], but its facts name no key and no value.
    pub(crate) fn page_without_writes(&self, start: LogPosition) -> LogPage {
        self.change(|state| {
            let detail = Detail {
                writes: false,
                ..state.detail.unwrap_or_default()
            };
            state.order.records.page(start, detail)
        })
    }

    /// Waits for an event or a fact after `known`.
    pub(crate) async fn wait_beyond(&self, known: LogPosition) {
        let mut changes = self.changed.subscribe();

        loop {
            let (end, due) = self.change(|state| (state.order.records.end(), state.order.due()));
            if end.events > known.events || end.facts > known.facts {
                return;
            }

            let wake_at = due.unwrap_or_else(Instant::now);
            tokio::select! {
                _ = changes.changed() => {}
                () = sleep_until(wake_at.into()), if due.is_some() => {}
            }
        }
    }

    /// Calls `work` with the present state, and wakes the readers if that concerns them. The log has no task of its
    /// own, so each use closes the sums that are due.
    fn change<T>(&self, work: impl FnOnce(&mut LogState) -> T) -> T {
        let progress = |order: &Order| (order.records.end(), order.due());
        let mut state = self.state.lock();
        let before = progress(&state.order);

        state.order.close_due_sums();
        let result = work(&mut state);

        if progress(&state.order) != before {
            self.changed.send_replace(());
        }
        result
    }
}

// Violations of safety properties.
impl EventLog {
    /// Checks what `node` has just done. Returns the new violations, for the recording.
    pub(crate) fn check_safety(&self, node: &Node) -> Vec<SafetyViolation> {
        self.change(|state| {
            let (Some(monitor), Some(detail)) = (&mut state.monitor, state.detail) else {
                return Vec::new();
            };

            let found = monitor.observe(node);
            let found = Vec::from_iter(found.iter().map(|one| detail.of_violation(one)));
            for violation in &found {
                state
                    .order
                    .add(Item::Violation(Box::new(violation.clone())));
                state.violations.push(violation.clone());
            }
            found
        })
    }

    /// Returns all violations so far, the oldest first.
    pub(crate) fn violations(&self) -> Vec<SafetyViolation> {
        self.state.lock().violations.clone()
    }

    /// Returns the violations since the last call, so that exactly one step reports each.
    pub(crate) fn take_violations_for_step(&self) -> Vec<SafetyViolation> {
        let mut state = self.state.lock();
        let new = state.violations[state.violations_in_steps..].to_vec();

        state.violations_in_steps = state.violations.len();
        new
    }
}

// Events.
impl EventLog {
    /// Returns a log whose events get their timestamps from `recorder`.
    pub(crate) fn new(recorder: Option<Recorder>) -> EventLog {
        let log = EventLog::default();
        log.state.lock().recorder = recorder;
        log
    }

    /// Adds an event. If a node has discarded entries, adds a loss only for acknowledged writes that no node holds any
    /// more.
    pub fn add(&self, node: Option<NodeId>, event: Event) {
        self.add_timed(TimedEvent::new(node, event));
    }

    /// Does the same as [`EventLog::add`]. Without a timestamp, the event happens now.
    pub(crate) fn add_timed(&self, timed: TimedEvent) {
        self.change(|state| self.add_to(state, timed));
    }

    fn add_to(&self, state: &mut LogState, timed: TimedEvent) {
        let node = timed.node.clone();
        let now = state.now();
        state
            .lost
            .observe(node.as_ref(), &timed.event, &self.acknowledged, now);

        let loss = match timed.event {
            Event::Lost(loss) => {
                state
                    .lost
                    .count(node.as_ref(), loss, true, &self.acknowledged, now)
            }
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
                state.push(TimedEvent::new(node.clone(), event));
                state
                    .lost
                    .count(node.as_ref(), *discarded, false, &self.acknowledged, now)
            }
            Event::Found { entries, .. } => {
                let event = state.lost.count_found(entries);
                state.push(TimedEvent::new(node.clone(), event));
                None
            }
            _ => {
                state.push(timed);
                None
            }
        };
        if let Some(loss) = loss {
            state.push(TimedEvent::new(node, Event::Lost(loss)));
        }
    }

    /// Adds lost or found writes that the caller has checked against the store, and counts itself.
    pub(crate) fn add_checked(&self, node: NodeId, event: Event) {
        self.change(|state| state.push(TimedEvent::new(Some(node), event)));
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
            .history
            .blocking_fault(link, sent, until)
    }

    /// Returns up to `limit` events with numbers above `seq`.
    pub fn after(&self, seq: u64, limit: usize) -> Vec<EventRecord> {
        self.change(|state| {
            let later = state.order.records.events_after(seq);
            later.take(limit).map(TimedEvent::record).collect()
        })
    }

    /// Returns the same events as [`EventLog::after`], with all that the recording needs.
    pub(crate) fn timed_after(&self, seq: u64, limit: usize) -> Vec<TimedEvent> {
        self.change(|state| {
            let later = state.order.records.events_after(seq);
            later.take(limit).cloned().collect()
        })
    }

    /// Waits for an event with a number above `seq`.
    pub(crate) async fn wait_after(&self, seq: u64) {
        let known = LogPosition {
            events: seq,
            facts: u64::MAX,
        };
        self.wait_beyond(known).await;
    }

    /// Returns the number of the latest event, or 0.
    pub fn last(&self) -> u64 {
        self.change(|state| state.order.records.end().events)
    }

    /// Returns the tracker to which the nodes report acknowledged entries.
    pub fn acknowledged(&self) -> Arc<AcknowledgedEntries> {
        self.acknowledged.clone()
    }

    /// Records a fault as a possible cause of lost writes.
    pub(crate) fn record_fault(&self, fault: &ActiveFault) {
        let mut state = self.state.lock();
        let now = state.now();
        state.lost.history.record_fault(fault, now);
    }

    /// Records that `node` is about to lose its disk because it leaves the cluster.
    pub(crate) fn record_removal(&self, node: &NodeId) {
        let mut state = self.state.lock();
        let now = state.now();
        state.lost.history.record_removal(node, now);
    }

    /// Records that a user has dropped a message to `follower`.
    pub(crate) fn record_drop(&self, message: &Message, follower: &NodeId) {
        let Body::Append { entries, .. } = &message.body else {
            return;
        };

        let mut state = self.state.lock();
        let now = state.now();
        for entry in entries.iter() {
            state.lost.history.record_drop(&entry.id, follower, now);
        }
    }

    /// Returns the lost writes with their causes, of one key if `key` is given.
    pub(crate) fn explain_losses(&self, key: Option<&str>) -> LostWrites {
        self.state.lock().lost.explain(key, &self.acknowledged)
    }

    pub(crate) fn lost_writes(&self) -> LostTotals {
        LostTotals {
            missing: self.acknowledged.missing(),
            gone: self.acknowledged.gone_with_disks(),
            ..self.state.lock().lost.totals().clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::records::MAX_EVENTS;
    use super::*;
    use crate::base::event::{EntryRange, Loss, LostWrite};
    use crate::base::types::{EntryId, Index};
    use crate::base::value::Key;
    use crate::model::losses::recent::AcknowledgedWrite;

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
        let now = log.state.lock().now();
        log.acknowledged().add([1, 2, 5].map(write), now);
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
    fn end_of_a_fault_goes_before_a_quicker_reaction_to_it() {
        let log = EventLog::default();
        log.state.lock().detail = Some(Detail::default());
        let reaction = Event::Leader { term: 2 };
        let healed = Event::FaultHealed {
            name: "pause-1".to_owned(),
            what: String::new(),
            by: String::new(),
        };

        let change = log.begin_fault_change();
        log.add(Some(NodeId::nth(1)), reaction.clone());
        log.add(None, healed.clone());
        drop(change);

        let events = log.after(0, 9).into_iter().map(|record| record.event);
        assert_eq!(Vec::from_iter(events), [healed, reaction]);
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
