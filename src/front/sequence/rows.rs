//! Turns the steps of a diagram into rows. A step gets no note if an arrow says the same: a vote, a ping, or the response
//! to a write.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::event::fact::{Fact, WriteFact, WriteStage};
use crate::base::event::fact_text::refusal_reason;
use crate::front::sequence::anomalies::Anomalies;
use crate::front::sequence::arrows::{self, Names};
use crate::front::sequence::departures::Departures;
use crate::front::sequence::notes;
use crate::front::sequence::rounds::{self, Round};
use crate::front::sequence::row::{Row, Subject};
use crate::front::sequence::run::{
    EntryKey, Fate, Message, NodeFact, Operation, Run, Step, entry_key,
};
use crate::model::recording::caption::Caption;
use crate::model::recording::{MessageLine, StepLine, Timestamp};
use crate::model::wire::outcome::Outcome;

/// A message leaves directly after its fact. While time runs, the steps of other nodes can come between.
const MAX_DISTANCE: usize = 100;

pub(super) fn of_steps<'a>(run: &'a Run, names: &'a Names, steps: &[Step<'a>]) -> Vec<Row<'a>> {
    let rounds = rounds::of_steps(run, steps);
    let anomalies = Anomalies::of(run, steps, &rounds);
    let mut builder = RowBuilder::new(run, names, anomalies, steps);

    let mut position = 0;
    while position < steps.len() {
        builder.round = rounds[position];
        builder.moment = run.moment_of(steps[position]);
        position += builder.add(&steps[position..]);
    }
    builder.rows
}

struct RowBuilder<'a> {
    run: &'a Run,
    names: &'a Names<'a>,
    departures: Departures<'a>,
    anomalies: Anomalies,

    /// What a step has said about the arrival of each message, by its number.
    arrival_lines: BTreeMap<u64, &'a MessageLine>,
    /// The position in the run of each message, by its number.
    numbered: BTreeMap<u64, usize>,
    /// Why a vote is refused, by the position of that response in the run.
    refusals: BTreeMap<usize, String>,
    /// The write that the last arrow to each node has named.
    named_write: BTreeMap<&'a str, NamedWrite<'a>>,
    /// The entries of the writes whose response has an arrow.
    answered: BTreeSet<EntryKey<'a>>,
    failed_writes: BTreeSet<Round>,

    round: Round,
    moment: Option<Timestamp>,
    rows: Vec<Row<'a>>,
}

#[derive(Clone, Copy)]
enum NamedWrite<'a> {
    OfClient(&'a Operation),
    OfLeader(&'a Message),
}

impl<'a> RowBuilder<'a> {
    fn new(
        run: &'a Run,
        names: &'a Names,
        anomalies: Anomalies,
        steps: &[Step<'a>],
    ) -> RowBuilder<'a> {
        let lines = run.lines.iter().filter_map(|line| line.message.as_ref());
        let arrivals = lines.filter(|line| !line.outcome.is_at_sender());

        let answered = steps.iter().filter_map(|step| match step {
            Step::Response(operation) => operation.entry.as_ref().map(entry_key),
            _ => None,
        });

        RowBuilder {
            run,
            names,
            departures: Departures::new(run, names, steps),
            anomalies,
            arrival_lines: arrivals.map(|line| (line.number, line)).collect(),
            numbered: run.numbered_messages(),
            refusals: BTreeMap::new(),
            named_write: BTreeMap::new(),
            answered: answered.collect(),
            failed_writes: BTreeSet::new(),
            round: 0,
            moment: None,
            rows: Vec::new(),
        }
    }

    /// Adds the rows of the first step. Returns how many steps they cover.
    fn add(&mut self, steps: &[Step<'a>]) -> usize {
        match steps[0] {
            Step::Departure(_) => return self.add_broadcast(steps),
            Step::Arrival(position) => self.add_arrival(position),
            Step::Request(operation) => self.add_request(operation),
            Step::Response(operation) => self.add_response(operation),

            Step::Fact(fact) => self.add_fact(fact, &steps[1..]),
            Step::Line(line) => self.add_line(line),
            Step::Event(event) => self.push(notes::event(event, self.run)),
            Step::Violation(violation) => {
                self.push(notes::violation(&violation.violation, self.run.lang))
            }
            Step::Gap(gap) => self.push(notes::gap(gap, self.run.lang)),
        }
        1
    }

    fn push(&mut self, mut row: Row<'a>) {
        row.round = self.round;
        row.moment = self.moment;

        // A note about a write is omitted together with its request.
        if row.subject == Subject::Write && self.failed_writes.contains(&row.round) {
            row.subject = Subject::FailedWrite;
        }
        if row.subject == Subject::Write
            && let Some(round) = self.anomalies.that_needs(row.round)
        {
            row.subject = Subject::Anomaly;
            row.needed_by = Some(round);
        }
        self.rows.push(row);
    }

    fn add_broadcast(&mut self, steps: &[Step]) -> usize {
        let broadcast = self.departures.broadcast(steps);
        let later = &steps[broadcast.len()..];

        if let Some(note) = self.departures.broadcast_note(&broadcast, later) {
            self.push(note);
        }
        broadcast.len()
    }

    fn add_arrival(&mut self, position: usize) {
        let message = &self.run.messages[position];
        if message.fate == Fate::Arrived {
            let named = NamedWrite::OfLeader(message);
            self.named_write.insert(&message.to, named);
        }

        let number = message.arrow.number;
        let line = number.and_then(|number| self.arrival_lines.get(&number));
        let refusal = self.refusals.get(&position);
        self.push(arrows::message(message, line.copied(), refusal, self.names));
    }

    fn add_request(&mut self, operation: &'a Operation) {
        let named = NamedWrite::OfClient(operation);
        self.named_write.insert(operation.port(), named);

        let subject = subject_of(operation);
        if subject == Subject::FailedWrite {
            self.failed_writes.insert(self.round);
        }
        self.push(arrows::request(self.run, operation, subject));
    }

    fn add_response(&mut self, operation: &'a Operation) {
        let subject = subject_of(operation);
        self.push(arrows::response(self.run, operation, subject));

        if let Some(missed) = &operation.missed {
            self.push(notes::stale_read(operation, missed, self.run.lang));
        }
    }

    fn add_line(&mut self, line: &'a StepLine) {
        let Some(outcome) = &line.message else {
            return self.push(notes::timer(line.node.as_str(), self.run.lang));
        };

        if outcome.outcome.is_at_sender()
            && let Some(position) = self.numbered.get(&outcome.number)
        {
            self.push(self.departures.line_note(*position, outcome));
        }
    }

    fn add_fact(&mut self, fact: &'a NodeFact, later: &[Step]) {
        let node = fact.node.as_str();
        let lang = self.run.lang;

        match &fact.fact {
            Fact::Ping { .. } if self.next_sent(node, later, is_ping).is_some() => return,
            Fact::Write(write) if self.is_told_by_response(write) => return,
            Fact::Vote {
                candidate, refusal, ..
            } => {
                let is_vote = |message: &Message| is_vote_for(candidate.as_str(), message);
                if let Some(position) = self.next_sent(node, later, is_vote) {
                    let reason = refusal.map(|refusal| refusal_reason(lang, refusal, candidate));
                    self.refusals
                        .extend(reason.map(|reason| (position, reason)));
                    return;
                }
            }
            _ => {}
        }

        let is_named = matches!(&fact.fact, Fact::Write(write) if self.is_named(node, write));
        self.push(notes::fact(fact, is_named, lang));
    }

    /// Returns the position of the next such message from `node`.
    fn next_sent(
        &self,
        node: &str,
        later: &[Step],
        is_wanted: impl Fn(&Message) -> bool,
    ) -> Option<usize> {
        let messages = &self.run.messages;
        let mut nearby = later.iter().take(MAX_DISTANCE);

        nearby.find_map(|step| match *step {
            Step::Departure(at) if messages[at].from == node && is_wanted(&messages[at]) => {
                Some(at)
            }
            _ => None,
        })
    }

    fn is_told_by_response(&self, write: &WriteFact) -> bool {
        matches!(write.stage, WriteStage::Acknowledged | WriteStage::Unknown)
            && self.answered.contains(&entry_key(&write.entry))
    }

    /// Whether the last arrow to `node` has brought just this write.
    fn is_named(&self, node: &str, write: &WriteFact) -> bool {
        match (self.named_write.get(node), write.stage) {
            (Some(NamedWrite::OfClient(operation)), WriteStage::Proposed | WriteStage::Stored) => {
                operation.entry.as_ref() == Some(&write.entry)
            }
            (Some(NamedWrite::OfLeader(message)), WriteStage::Copied) => {
                message.count == Some(1) && message.prev == Some(write.entry.index - 1)
            }
            _ => false,
        }
    }
}

fn subject_of(operation: &Operation) -> Subject {
    if operation.missed.is_some() {
        Subject::Anomaly
    } else if operation.is_read() {
        Subject::Read
    } else if operation.ended.is_some() && operation.outcome != Outcome::Done {
        Subject::FailedWrite
    } else {
        Subject::Write
    }
}

fn is_ping(message: &Message) -> bool {
    message.arrow.name == Some(Caption::Ping)
}

fn is_vote_for(candidate: &str, message: &Message) -> bool {
    let name = &message.arrow.name;

    message.to == candidate && matches!(name, Some(Caption::Vote(_) | Caption::VoteRefusal(_)))
}
