//! Turns the steps of a diagram into its arrows and notes.
//!
//! An arrow stands where its message arrives, with the reason if the message is rejected, ignored or lost. A note marks
//! the departure only if something happens in between.

use std::collections::BTreeMap;

use crate::base::event::event_text::{Lang, say};
use crate::base::event::fact::SomeNodes;
use crate::base::event::message_outcome::MessageOutcome;
use crate::base::text::join;
use crate::base::types::NodeId;
use crate::front::sequence::run::{Fate, Gap, Message, Operation, Run, Step};
use crate::front::sequence::selection::is_overtaken;
use crate::front::sequence::{DiagramOptions, stale};
use crate::model::recording::{MessageLine, shorten};

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Participant<'a> {
    Client,
    Node(&'a str),
}

#[derive(Clone, Copy)]
pub(super) enum ArrowKind {
    Request,
    Response,
    Lost,
}

pub(super) enum Place<'a> {
    Arrow(Participant<'a>, ArrowKind, Participant<'a>),
    Note(&'a str),
    /// A note over all participants.
    Everywhere,
}

pub(super) struct Row<'a> {
    pub(super) place: Place<'a>,
    pub(super) text: String,
    /// Begins on a new line: why a message was rejected or lost, or the content of a departure.
    pub(super) remark: Option<String>,
}

impl<'a> Row<'a> {
    fn new(place: Place<'a>, text: String) -> Row<'a> {
        Row {
            place,
            text,
            remark: None,
        }
    }

    fn note(node: Option<&'a NodeId>, text: String) -> Row<'a> {
        let place = node.map_or(Place::Everywhere, |node| Place::Note(node.as_str()));
        Row::new(place, text)
    }

    pub(super) fn is_arrow(&self) -> bool {
        matches!(self.place, Place::Arrow(..))
    }
}

pub(super) fn of_steps<'a>(
    run: &'a Run,
    steps: &[Step<'a>],
    options: &DiagramOptions,
) -> Vec<Row<'a>> {
    let mut builder = RowBuilder {
        run,
        lang: run.lang,
        is_verbose: options.is_verbose,
        key: options.key.as_deref().map(shorten),
        last_lines: BTreeMap::new(),
        departures: Vec::new(),
        rows: Vec::new(),
    };
    for step in steps {
        if let Step::Line(line) = step
            && let Some(message) = &line.message
        {
            builder.last_lines.insert(message.number, message);
        }
    }

    for (position, step) in steps.iter().enumerate() {
        builder.add(*step, &steps[position + 1..]);
    }
    builder.mark_departures();
    builder.rows
}

struct RowBuilder<'a> {
    run: &'a Run,
    lang: Lang,
    is_verbose: bool,
    key: Option<String>,
    /// What a step has last said about each message.
    last_lines: BTreeMap<u64, &'a MessageLine>,
    /// Equal messages that have just left one node. They share a note.
    departures: Vec<&'a Message>,
    rows: Vec<Row<'a>>,
}

impl<'a> RowBuilder<'a> {
    fn add(&mut self, step: Step<'a>, later: &[Step]) {
        let row = match step {
            Step::Departure(position) => return self.add_departure(position, later),
            Step::Response(operation) => return self.add_response(operation),
            Step::Arrival(position) => self.arrival(&self.run.messages[position]),
            Step::Request(operation) => request(operation),

            Step::Fact(fact) => {
                let text = format!("{} {}", fact.node, fact.fact.sentence(self.lang));
                Row::note(Some(&fact.node), text)
            }
            Step::Event(event) => match &event.node {
                Some(node) => Row::note(Some(node), format!("{node} {}", event.text)),
                None => Row::note(None, event.text.clone()),
            },
            Step::Gap(gap) => Row::note(None, gap_text(gap, self.lang)),

            Step::Line(line) => match &line.message {
                Some(message) if !message.outcome.is_at_sender() => return,
                _ => Row::note(Some(&line.node), line.text.clone()),
            },
        };
        self.push(row);
    }

    fn push(&mut self, row: Row<'a>) {
        self.mark_departures();
        self.rows.push(row);
    }

    fn add_departure(&mut self, position: usize, later: &[Step]) {
        let message = &self.run.messages[position];

        // The line of a message that is held or resent marks its departure.
        let has_line = matches!(later.first(), Some(Step::Line(line)) if line.message.as_ref().is_some_and(|line| {
            line.outcome.is_at_sender() && Some(line.number) == message.arrow.number
        }));
        if has_line || !is_overtaken(self.run, position, later) {
            return;
        }

        let differs = |other: &&Message| {
            (&other.from, &other.arrow.caption) != (&message.from, &message.arrow.caption)
        };
        if self.departures.last().is_some_and(differs) {
            self.mark_departures();
        }
        self.departures.push(message);
    }

    fn mark_departures(&mut self) {
        let messages = std::mem::take(&mut self.departures);
        let Some(first) = messages.first() else {
            return;
        };

        let mut receivers = Vec::from_iter(
            messages
                .iter()
                .filter_map(|message| NodeId::new(&message.to).ok()),
        );
        receivers.sort();
        receivers.dedup();
        let receivers = SomeNodes::of(&receivers).names(self.lang);

        let from = &first.from;
        let text = say!(
            self.lang,
            "{from} sends to {receivers}",
            "{from} envoie à {receivers}"
        );
        self.rows.push(Row {
            remark: Some(self.label(&messages)),
            ..Row::new(Place::Note(from), text)
        });
    }

    /// Returns the numbers of equal messages, and their content.
    fn label(&self, messages: &[&Message]) -> String {
        let numbers = messages.iter().filter_map(|message| message.arrow.number);
        let numbers = join(numbers.map(|number| format!("[{number}] ")), "");

        let arrow = &messages[0].arrow;
        let rpc = arrow.rpc.as_ref().filter(|_| self.is_verbose);
        let label = numbers + rpc.unwrap_or(&arrow.caption);

        // A caption names only the first entries.
        let entries = &messages[0].entries;
        match &self.key {
            Some(key)
                if !entries.is_empty() && entries.iter().all(|entry| entry.key != self.key) =>
            {
                say!(self.lang, "{label}, including {key}", "{label}, dont {key}")
            }
            _ => label,
        }
    }

    fn arrival(&self, message: &'a Message) -> Row<'a> {
        let line = message
            .arrow
            .number
            .and_then(|number| self.last_lines.get(&number));
        let line = line.filter(|line| !line.outcome.is_at_sender());

        let is_lost = matches!(message.fate, Fate::Lost | Fate::Unheard)
            || line.is_some_and(|line| line.outcome == MessageOutcome::Lost);
        let kind = if is_lost {
            ArrowKind::Lost
        } else if message.arrow.is_response {
            ArrowKind::Response
        } else {
            ArrowKind::Request
        };

        let place = Place::Arrow(
            Participant::Node(&message.from),
            kind,
            Participant::Node(&message.to),
        );
        Row {
            remark: match line {
                Some(line) => outcome_remark(line, self.lang),
                None => fate_remark(message, self.lang),
            },
            ..Row::new(place, self.label(&[message]))
        }
    }

    fn add_response(&mut self, operation: &'a Operation) {
        let kind = if self.run.answered_at(operation).is_none() {
            ArrowKind::Lost
        } else {
            ArrowKind::Response
        };
        let text = operation.response.as_ref().unwrap_or(&operation.text);
        self.push(Row::new(
            Place::Arrow(port(operation), kind, Participant::Client),
            text.clone(),
        ));

        if let Some(write) = stale::missed_write(self.run, operation) {
            let write = request(write).text;
            let text = say!(
                self.lang,
                "stale read: {write} was already acknowledged",
                "lecture périmée : {write} était déjà confirmé"
            );
            self.push(Row::note(operation.node.as_ref(), text));
        }
    }
}

fn port(operation: &Operation) -> Participant<'_> {
    Participant::Node(operation.node.as_ref().map_or("", NodeId::as_str))
}

fn request(operation: &Operation) -> Row<'_> {
    let text = operation.request.clone().unwrap_or_else(|| {
        let call = operation
            .call
            .map(|call| format!("{call:?}").to_uppercase());
        join(call.iter().chain(&operation.key), " ")
    });

    Row::new(
        Place::Arrow(Participant::Client, ArrowKind::Request, port(operation)),
        text,
    )
}

fn outcome_remark(line: &MessageLine, lang: Lang) -> Option<String> {
    let why = line.why.as_ref()?;

    Some(match line.outcome {
        MessageOutcome::Rejected => say!(lang, "rejected: {why}", "rejeté : {why}"),
        MessageOutcome::Ignored => say!(lang, "ignored: {why}", "ignoré : {why}"),
        MessageOutcome::Lost => say!(lang, "lost: {why}", "perdu : {why}"),
        MessageOutcome::Delivered | MessageOutcome::Resent | MessageOutcome::Held => why.clone(),
    })
}

/// While time runs, the recording has only the fate.
fn fate_remark(Message { fate, to, .. }: &Message, lang: Lang) -> Option<String> {
    match fate {
        Fate::Arrived | Fate::Waiting => None,
        Fate::Lost => Some(say!(lang, "lost", "perdu")),
        Fate::Unheard => Some(say!(lang, "lost: {to} is down", "perdu : {to} est tombé")),
        Fate::Unanswered => Some(say!(lang, "no response", "pas de réponse")),
    }
}

fn gap_text(gap: Gap, lang: Lang) -> String {
    match gap {
        Gap::EarlierMessages => say!(
            lang,
            "the recording no longer has the messages before this point",
            "l'enregistrement n'a plus les messages antérieurs"
        ),
        Gap::EarlierOperations => say!(
            lang,
            "the recording no longer has the requests before this point",
            "l'enregistrement n'a plus les requêtes antérieures"
        ),
        Gap::Busy {
            messages,
            operations,
        } => say!(
            lang,
            "too busy to record everything (messages left out: {messages}, requests: {operations})",
            "trop de trafic pour tout enregistrer (messages omis : {messages}, requêtes : {operations})"
        ),
    }
}
