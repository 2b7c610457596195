//! Chooses the steps of a diagram.
//!
//! Idle heartbeats are left out, and with a key so are elections and other keys. But a message stays if the diagram
//! shows its effect: a heartbeat that makes a node apply a write, or the request that a response belongs to.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::event::Event;
use crate::base::event::fact::{Fact, WriteStage};
use crate::base::types::Index;
use crate::front::sequence::DiagramOptions;
use crate::front::sequence::run::{Fate, Message, Operation, RecordedEvent, Run, Step};
use crate::model::recording::fields::CallKind;
use crate::model::recording::{MessageLine, StepLine, shorten};

pub(super) fn select<'a>(run: &'a Run, options: &DiagramOptions) -> Vec<Step<'a>> {
    let mut steps = run.steps();
    let filter = Filter::new(options, &steps);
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

    steps.retain(|(at, _)| {
        options
            .period
            .as_ref()
            .is_none_or(|period| period.contains(at))
    });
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

struct Filter<'a> {
    options: &'a DiagramOptions,
    /// Cut as in the recording.
    key: Option<String>,
    /// The entries that write the key. A message names only its first three.
    indexes: BTreeSet<Index>,
}

impl<'a> Filter<'a> {
    fn new(options: &'a DiagramOptions, steps: &[(u64, Step)]) -> Filter<'a> {
        let key = options.key.as_deref().map(shorten);

        let mut indexes = BTreeSet::new();
        for (_, step) in steps {
            if let Step::Request(operation) = step
                && operation.key == key
            {
                indexes.extend(operation.entry.as_ref().map(|entry| entry.index));
            }
        }
        Filter {
            options,
            key,
            indexes,
        }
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
        }
    }

    fn keeps_key(&self, key: Option<&String>) -> bool {
        self.key.is_none() || self.key.as_ref() == key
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

    fn is_carried_by(&self, message: &Message) -> bool {
        if message.entries.iter().any(|entry| entry.key == self.key) {
            return true;
        }

        let Some((prev, count)) = message.prev.zip(message.count) else {
            return false;
        };

        // Without entries, it commits the one before, or finds that a follower lacks it.
        if count == 0 {
            return self.indexes.contains(&prev);
        }
        let mut unnamed = (prev + 1..=prev + count).skip(message.entries.len());
        unnamed.any(|index| self.indexes.contains(&index))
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
        match filter.key {
            Some(_) => filter.is_carried_by(message),
            None => {
                !message.arrow.is_idle
                    || message
                        .arrow
                        .number
                        .is_some_and(|number| reported.contains(&number))
            }
        }
    }));

    let mut last_at_node = BTreeMap::new();

    // Heartbeats have a connection of their own, so they pass other requests.
    let mut last_request_on_link = BTreeMap::new();
    let mut exchanges = Vec::new();
    for (_, step) in steps {
        match *step {
            Step::Arrival(position) if run.messages[position].fate == Fate::Arrived => {
                let message = &run.messages[position];
                last_at_node.insert(message.to.as_str(), position);
                if message.arrow.is_response {
                    continue;
                }

                let link = (&message.from, &message.to, message.arrow.is_idle);
                last_request_on_link.insert(link, position);
            }
            Step::Departure(response) if run.messages[response].arrow.is_response => {
                let message = &run.messages[response];
                let request =
                    last_request_on_link.get(&(&message.to, &message.from, message.arrow.is_idle));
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

/// Whether something happens between the departure of a message and its arrival, so that its arrow alone would mislead.
/// `later` are the steps after the departure. The other messages of its round, and what they cause, do not count.
pub(super) fn is_overtaken(run: &Run, position: usize, later: &[Step]) -> bool {
    let message = &run.messages[position];

    for step in later {
        let is_news = match step {
            Step::Arrival(other) if *other == position => return false,
            Step::Arrival(other) => {
                let other = &run.messages[*other];
                other.to == message.from || (other.to == message.to && other.sent > message.sent)
            }
            Step::Request(_) | Step::Response(_) => true,
            Step::Event(recorded) => !matches!(
                recorded.event,
                Event::Following { .. } | Event::WaitingForLeader { .. }
            ),
            Step::Fact(fact) => match &fact.fact {
                Fact::Write(write) => write.stage == WriteStage::Committed,
                Fact::Request { .. } => true,
                _ => false,
            },
            Step::Line(line) => line.message.is_none(),
            Step::Departure(_) | Step::Gap(_) => false,
        };
        if is_news {
            return true;
        }
    }

    // It is still in flight.
    true
}
