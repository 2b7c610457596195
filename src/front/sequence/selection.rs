//! Chooses the steps of a diagram.
//!
//! Idle heartbeats are left out, and with a key so are elections and other keys. But a message stays if the diagram
//! shows its effect: a heartbeat that makes a node apply a write or confirms a read, or the request that a response
//! belongs to.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::base::event::Event;
use crate::base::event::fact::{Fact, WriteStage};
use crate::base::types::{EntryId, Index};
use crate::front::sequence::DiagramOptions;
use crate::front::sequence::run::{Fate, Keyed, Message, Operation, RecordedEvent, Run, Step};
use crate::model::recording::{CallKind, MessageLine, StepLine, shorten};

pub(super) fn select<'a>(run: &'a Run, options: &DiagramOptions) -> Vec<Step<'a>> {
    let mut steps = run.steps();
    let filter = Filter::new(run, options);
    steps.retain(|(_, step)| filter.keeps(step));

    let is_shown = shown_messages(run, &steps, &filter);
    let mut numbers = BTreeSet::new();
    for (message, _) in run
        .messages
        .iter()
        .zip(&is_shown)
        .filter(|(_, is_shown)| **is_shown)
    {
        numbers.extend(message.arrow.number);
    }

    if let Some(period) = &options.period {
        steps.retain(|(at, step)| period.contains(at) || (step.is_violation() && *at < period.end));
    }
    steps.retain(|(_, step)| match step {
        Step::Departure(position) | Step::Arrival(position) => is_shown[*position],
        Step::Line(StepLine {
            message: Some(line),
            ..
        }) => filter.key.is_none() || numbers.contains(&line.number),
        _ => true,
    });
    steps.into_iter().map(|(_, step)| step).collect()
}

/// Returns where the last `arrows` begin, with the notes that lead up to the first of them.
pub(super) fn start_of_last(steps: &[Step], arrows: usize) -> usize {
    let mut positions = (0..steps.len()).filter(|position| steps[*position].is_arrow());

    positions.nth_back(arrows).map_or(0, |omitted| omitted + 1)
}

/// The entries that write one key.
pub(super) struct KeyEntries<'a> {
    /// Cut as in the recording.
    pub(super) key: String,
    entries: Vec<&'a EntryId>,
    indexes: BTreeSet<Index>,
}

impl<'a> KeyEntries<'a> {
    pub(super) fn of(run: &'a Run, key: &str) -> KeyEntries<'a> {
        let key = shorten(key);

        let operations = run.operations.iter();
        let writes = operations.filter(|operation| operation.key.as_ref() == Some(&key));
        let entries = Vec::from_iter(writes.filter_map(|write| write.entry.as_ref()));
        let indexes = entries.iter().map(|entry| entry.index).collect();

        KeyEntries {
            key,
            entries,
            indexes,
        }
    }

    fn is_key_of(&self, entry: &Keyed) -> bool {
        entry.key.as_ref() == Some(&self.key)
    }

    fn may_concern(&self, message: &Message) -> bool {
        if message.entries.iter().any(|entry| self.is_key_of(entry)) {
            return true;
        }

        // Without entries, it commits the one before, or finds that a follower lacks it.
        if message.count == Some(0) {
            return message
                .prev
                .is_some_and(|prev| self.indexes.contains(&prev));
        }
        unrecorded_indexes(message).any(|index| self.indexes.contains(&index))
    }

    /// Whether a message certainly carries one of them, although its name shows another entry.
    pub(super) fn are_unnamed_in(&self, message: &Message) -> bool {
        let unrecorded = unrecorded_indexes(message);
        let named = if unrecorded.is_empty() {
            message.entries.last()
        } else {
            message.entries.first()
        };
        if message.count.is_none() || named.is_none_or(|entry| self.is_key_of(entry)) {
            return false;
        }

        // Another leader may have another entry at the same index.
        let is_carried = |entry: &&EntryId| {
            let is_of_sender =
                entry.leader.as_str() == message.from && Some(entry.term) == message.term;
            is_of_sender && unrecorded.contains(&entry.index)
        };
        message.entries.iter().any(|entry| self.is_key_of(entry))
            || (!unrecorded.is_empty() && self.entries.iter().any(is_carried))
    }
}

/// The recording has only the first entries of a message.
fn unrecorded_indexes(message: &Message) -> Range<Index> {
    let first = message.prev.unwrap_or(0) + 1;

    first + message.entries.len() as Index..first + message.count.unwrap_or(0)
}

struct Filter<'a> {
    options: &'a DiagramOptions,
    key: Option<KeyEntries<'a>>,
}

impl<'a> Filter<'a> {
    fn new(run: &'a Run, options: &'a DiagramOptions) -> Filter<'a> {
        let key = options.key.as_deref().map(|key| KeyEntries::of(run, key));

        Filter { options, key }
    }

    /// Messages pass here, because [`shown_messages`] decides on them by the steps that remain.
    fn keeps(&self, step: &Step) -> bool {
        match step {
            Step::Request(operation) | Step::Response(operation) => self.keeps_operation(operation),
            Step::Event(event) => self.keeps_event(event),
            Step::Fact(fact) => match &fact.fact {
                Fact::Write(write) => self.keeps_key(Some(&write.key)),
                _ => self.key.is_none(),
            },
            Step::Line(StepLine { message: None, .. }) => self.key.is_none(),
            Step::Line(_) | Step::Departure(_) | Step::Arrival(_) | Step::Gap(_) => true,
            Step::Violation(_) => true,
        }
    }

    fn keeps_key(&self, key: Option<&String>) -> bool {
        self.key.as_ref().is_none_or(|only| key == Some(&only.key))
    }

    fn keeps_operation(&self, operation: &Operation) -> bool {
        let periods = self.options.read_periods.as_ref();
        let is_in_period = periods.is_none_or(|periods| {
            periods
                .iter()
                .any(|period| period.contains(&operation.invoked))
        });

        self.keeps_key(operation.key.as_ref())
            && (is_in_period || operation.call != Some(CallKind::Get))
    }

    fn keeps_event(&self, recorded: &RecordedEvent) -> bool {
        match &recorded.event {
            // Arrows show the requests. An address differs from run to run.
            Event::Set { .. } | Event::Get { .. } | Event::Delete { .. } => false,
            Event::Listening { .. } | Event::Replicated { .. } => false,
            // The node has an event of its own.
            Event::FaultInjected { until: None, .. } => {
                recorded.fault_kind.as_deref() != Some("kill")
            }

            Event::ElectionStarted { .. }
            | Event::WaitingForLeader { .. }
            | Event::Following { .. } => self.key.is_none() && !recorded.has_facts,
            Event::Lost(loss) if loss.writes.len() as u64 == loss.count => {
                let mut keys = loss.writes.iter().map(|write| shorten(write.key.as_str()));
                keys.any(|key| self.keeps_key(Some(&key)))
            }
            _ => true,
        }
    }
}

/// Returns for each message of the run whether the diagram shows it.
fn shown_messages(run: &Run, steps: &[(u64, Step)], filter: &Filter) -> Vec<bool> {
    // A step has a line for a heartbeat only if that was not idle.
    let mut reported = BTreeSet::new();
    for MessageLine { number, .. } in run.lines.iter().filter_map(|line| line.message.as_ref()) {
        reported.insert(*number);
    }

    let mut is_shown = Vec::from_iter(run.messages.iter().map(|message| {
        match &filter.key {
            Some(entries) => entries.may_concern(message),
            None => {
                !message.arrow.is_idle
                    || message
                        .arrow
                        .number
                        .is_some_and(|number| reported.contains(&number))
            }
        }
    }));

    for position in messages_of_reads(run, steps, &reported) {
        is_shown[position] = true;
    }

    let mut last_at_node = BTreeMap::new();
    let mut last_request = BTreeMap::new();
    let mut exchanges = Vec::new();
    for (_, step) in steps {
        match *step {
            Step::Arrival(position) if run.messages[position].fate == Fate::Arrived => {
                let message = &run.messages[position];
                last_at_node.insert(message.to.as_str(), position);
                if !message.arrow.is_response {
                    last_request.insert(message.exchange(), position);
                }
            }
            Step::Departure(response) if run.messages[response].arrow.is_response => {
                let request = last_request.get(&run.messages[response].exchange());
                exchanges.extend(request.map(|request| (*request, response)));
            }
            _ => {
                if let Some(cause) = node_that_reacts(step).and_then(|node| last_at_node.get(node))
                {
                    is_shown[*cause] = true;
                }
            }
        }
    }

    for (request, response) in exchanges {
        is_shown[request] |= is_shown[response];
        is_shown[response] |= is_shown[request] && !run.messages[response].arrow.is_idle;
    }
    is_shown
}

/// Returns the messages that a linearizable read waits for. Without them, it would look like a local read.
fn messages_of_reads(run: &Run, steps: &[(u64, Step)], reported: &BTreeSet<u64>) -> Vec<usize> {
    let mut positions = Vec::new();
    let mut open_reads = 0;

    for (_, step) in steps {
        match *step {
            Step::Request(read) if read.is_linearizable_read() => open_reads += 1,
            Step::Response(read) if read.is_linearizable_read() => open_reads -= 1,
            Step::Departure(position) if open_reads > 0 => {
                // While time runs, nothing tells which heartbeats confirm the read.
                let message = &run.messages[position];
                let number = message.arrow.sent_us.and(message.arrow.number);
                let is_needed = !message.arrow.is_idle
                    || number.is_none_or(|number| reported.contains(&number));

                if message.can_serve_read() && is_needed {
                    positions.push(position);
                }
            }
            _ => {}
        }
    }
    positions
}

/// Returns the node of a step that only a message can cause, and that a heartbeat may.
fn node_that_reacts<'a>(step: &Step<'a>) -> Option<&'a str> {
    let node = match step {
        Step::Fact(fact) => match &fact.fact {
            Fact::Write(write) if write.stage == WriteStage::Applied => Some(&fact.node),
            _ => None,
        },
        Step::Event(recorded) => match recorded.event {
            Event::Following { .. } | Event::SteppedDown { .. } => recorded.node.as_ref(),
            _ => None,
        },
        _ => None,
    };
    node.map(|node| node.as_str())
}
