//! Notes where messages leave.
//!
//! An arrow stands where its message arrives. Its departure gets a note only if something happens in between, or if the
//! message is held, resent or still in flight. The note names the message only if no arrow does.

use std::collections::BTreeSet;

use crate::base::event::Event;
use crate::base::event::event_text::{Lang, say};
use crate::base::event::fact::{Fact, SomeNodes, WriteStage};
use crate::base::event::message_outcome::MessageOutcome;
use crate::base::types::NodeId;
use crate::front::sequence::arrows::Names;
use crate::front::sequence::row::{Folding, Place, Row, Subject};
use crate::front::sequence::run::{Message, Run, Step};
use crate::model::recording::MessageLine;

pub(super) struct Departures<'a> {
    run: &'a Run,
    names: &'a Names<'a>,
    /// The positions of the messages that have an arrow.
    arriving: BTreeSet<usize>,
}

impl<'a> Departures<'a> {
    pub(super) fn new(run: &'a Run, names: &'a Names, steps: &[Step]) -> Departures<'a> {
        let arriving = steps.iter().filter_map(|step| match step {
            Step::Arrival(position) => Some(*position),
            _ => None,
        });

        Departures {
            run,
            names,
            arriving: arriving.collect(),
        }
    }

    /// Returns the equal messages that leave one node with the first of `steps`.
    pub(super) fn broadcast(&self, steps: &[Step]) -> Vec<usize> {
        let mut positions: Vec<usize> = Vec::new();

        for step in steps {
            let Step::Departure(position) = *step else {
                break;
            };

            let message = &self.run.messages[position];
            let first = positions.first().map(|first| &self.run.messages[*first]);
            if first.is_some_and(|first| !first.is_like(message)) {
                break;
            }
            positions.push(position);
        }
        positions
    }

    /// `later` are the steps after the broadcast.
    pub(super) fn broadcast_note(&self, broadcast: &[usize], later: &[Step]) -> Option<Row<'a>> {
        let run = self.run;
        let unmarked = |position: &usize| !has_line_at_sender(&run.messages[*position], later);
        let positions = Vec::from_iter(broadcast.iter().copied().filter(unmarked));

        let in_flight = positions.iter().filter(|at| !self.arriving.contains(at));
        let in_flight = Vec::from_iter(in_flight.map(|at| &run.messages[*at]));
        if in_flight.is_empty() && !positions.iter().any(|at| is_overtaken(run, *at, later)) {
            return None;
        }

        let messages = Vec::from_iter(positions.iter().map(|at| &run.messages[*at]));
        let mut row = self.sent_note(&messages);
        if !in_flight.is_empty() {
            row.label.remarks.push(self.in_flight_remark(&in_flight));
            row.kind = row.label.clone();
            row.folding = Folding::MayRepeat;
        }
        Some(row)
    }

    fn sent_note(&self, messages: &[&'a Message]) -> Row<'a> {
        let lang = self.run.lang;
        let first = messages[0];
        let numbers = Vec::from_iter(messages.iter().filter_map(|message| message.arrow.number));

        // While time runs, only a delayed message has a number that leads to its arrow.
        let kind = self.names.kind(first);
        let text = if numbers.is_empty() {
            say!(lang, "{kind} sent", "envoi : {kind}")
        } else {
            say!(lang, "sent", "envoi")
        };

        Row {
            numbers,
            folding: Folding::Aside,
            ..Row::new(Place::Note(&first.from), text, Subject::Message)
        }
    }

    fn in_flight_remark(&self, messages: &[&Message]) -> String {
        let lang = self.run.lang;
        let name = self.names.full(messages[0]);

        let receivers = messages.iter().map(|message| NodeId::new(&message.to));
        let receivers = BTreeSet::from_iter(receivers.flatten());
        let receivers = SomeNodes::of(&Vec::from_iter(receivers)).names(lang);

        say!(
            lang,
            "still in flight to {receivers}: {name}",
            "encore en route vers {receivers} : {name}"
        )
    }

    /// Returns the note of a message that is held or resent.
    pub(super) fn line_note(&self, position: usize, line: &MessageLine) -> Row<'a> {
        let lang = self.run.lang;
        let message = &self.run.messages[position];
        let text = line_text(line, &message.to, lang);

        let mut row = Row::new(Place::Note(&message.from), text, Subject::Message);
        row.numbers.push(line.number);
        row.kind.remarks.push(self.names.kind(message));

        if !self.arriving.contains(&position) {
            row.label.remarks.push(self.names.full(message));
        }
        row
    }
}

fn line_text(line: &MessageLine, to: &str, lang: Lang) -> String {
    let why = line.why.as_deref().unwrap_or_default();

    if line.outcome == MessageOutcome::Held {
        return say!(lang, "held for {to}: {why}", "en attente pour {to} : {why}");
    }
    say!(lang, "resent to {to}: {why}", "renvoi à {to} : {why}")
}

fn has_line_at_sender(message: &Message, later: &[Step]) -> bool {
    let mut lines = later.iter().map_while(|step| match step {
        Step::Line(line) => line.message.as_ref(),
        _ => None,
    });

    lines.any(|line| line.outcome.is_at_sender() && Some(line.number) == message.arrow.number)
}

/// Whether something happens before a message arrives, so that its arrow alone would mislead.
fn is_overtaken(run: &Run, position: usize, later: &[Step]) -> bool {
    let message = &run.messages[position];
    let is_arrival = |step: &Step| matches!(step, Step::Arrival(other) if *other == position);
    let mut meanwhile = later.iter().take_while(|step| !is_arrival(step));

    match message.arrow.sent_us {
        Some(_) => meanwhile.any(|step| is_news_in_steps(run, message, step)),
        None => meanwhile.any(is_news_while_running),
    }
}

/// The other messages of its round, and what they cause, do not count.
fn is_news_in_steps(run: &Run, message: &Message, step: &Step) -> bool {
    match step {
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
        Step::Departure(_) | Step::Violation(_) | Step::Gap(_) => false,
    }
}

/// The nodes then work in parallel, so the order of their steps within a millisecond means nothing.
fn is_news_while_running(step: &Step) -> bool {
    match step {
        Step::Request(_) => true,
        Step::Event(recorded) => recorded.event.is_fault(),
        _ => false,
    }
}
