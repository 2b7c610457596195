//! Describes the requests of clients and their answers, and which nodes hold a write when it is acknowledged.

use crate::base::types::EntryId;
use crate::check::history::{Call, Completion};
use crate::front::views::story::digest::About;
use crate::front::views::story::names::node;
use crate::front::views::story::operation_log::{FinalRead, OperationRecord};
use crate::front::views::story::{Narrator, SentenceKind, stamp};
use crate::model::plan::{NodeIndex, node_id};
use crate::sim::TraceEventKind;
use crate::sim::words::NOT_LEADER;

impl Narrator<'_> {
    pub(super) fn tell_operation(&mut self, index: NodeIndex, what: &TraceEventKind) {
        match what {
            TraceEventKind::Invoked {
                operation,
                client,
                key,
                call,
                reading,
                ..
            } => {
                let record = OperationRecord {
                    reading: *reading,
                    story_event: self.story_events.len(),
                    is_probe: usize::from(*client) >= self.plan.clients,
                    ..OperationRecord::new(*client, key.clone(), call.clone(), self.now)
                };
                self.tell_invoked(*operation, record);
            }
            TraceEventKind::Requested { operation } => self.tell_requested(index, *operation),
            TraceEventKind::Replied {
                operation,
                entry,
                what,
            } => self.tell_replied(index, *operation, entry.as_ref(), what),
            TraceEventKind::Completed { operation, end, .. } => {
                self.tell_answered(*operation, end.as_ref())
            }
            TraceEventKind::FinalRead { key, seen } => self.operations.found.push(FinalRead {
                index,
                key: key.clone(),
                seen: seen.clone(),
                when: self.now,
            }),
            _ => {}
        }
    }

    fn tell_invoked(&mut self, number: usize, record: OperationRecord) {
        let about = About::Operation {
            number,
            done: false,
        };
        self.say(
            SentenceKind::Client,
            about,
            format!("{}.", record.question()),
        );
        self.operations.add(number, record);
    }

    fn tell_requested(&mut self, index: NodeIndex, number: usize) {
        if let Some(record) = self.operations.all.get_mut(&number) {
            record.requested_nodes.push(index);
            if record.ended.is_none() && record.acknowledged.is_none() {
                record.asked_node = Some(node_id(index));
                self.story_events[record.story_event].text = format!("{}.", record.question());
            }
        }
    }

    fn tell_replied(
        &mut self,
        index: NodeIndex,
        number: usize,
        entry: Option<&EntryId>,
        what: &str,
    ) {
        let Some(record) = self.operations.all.get_mut(&number) else {
            return;
        };
        record.answered_by = Some(index);
        if entry.is_some() && record.ended.is_none() && record.acknowledged.is_none() {
            record.asked_node = Some(node_id(index));
            record.version = entry.cloned();
        }
        if record.reason.is_none() || !what.starts_with(NOT_LEADER) {
            record.reason = Some((index, what.to_owned()));
        }
        let (true, Some(entry)) = (record.call != Call::Read, entry) else {
            return;
        };
        if record.acknowledged.is_some() {
            return;
        }
        record.acknowledged = Some(self.now.1);
        self.operations.done.push((number, entry.clone()));
        let held = self.cluster.held_by(entry);
        // Repeat who leads only if another node leads too.
        let leads = match (self.cluster.at(index).leads, self.rival_above(index)) {
            (Some(term), Some(rival)) => format!(", which leads term {term} while {rival},"),
            _ => String::new(),
        };
        let (short, long) = (
            format!("{}{leads} acknowledges it: {held}.", node(index)),
            format!(
                "{}{leads} acknowledges {} to client {}: {held}.",
                node(index),
                self.cluster.effect(entry),
                self.client(number)
            ),
        );
        self.conclude(number, true, &format!(". {short}"), &long);
    }

    fn client(&self, number: usize) -> u16 {
        self.operations
            .get(number)
            .map_or(0, |record| record.client)
    }

    /// Names another leader with the same or a higher term, as a clause.
    fn rival_above(&self, index: NodeIndex) -> Option<String> {
        let leading = self.cluster.leading();
        let (first, term) = *leading.first().filter(|(first, _)| *first != index)?;
        Some(match self.cluster.leads(index) == Some(term) {
            true => format!("{} leads it too", node(first)),
            false => format!("{} leads term {term}", node(first)),
        })
    }

    fn tell_answered(&mut self, number: usize, end: Option<&Completion>) {
        let now = self.now;
        let Some(record) = self.operations.all.get_mut(&number) else {
            return;
        };
        (record.ended, record.end) = (Some(now), end.cloned());
        if record.acknowledged.is_some() {
            return;
        }
        let result = match end {
            None => "no node accepted it".to_owned(),
            Some(Completion::Fail) => "the key has another value".to_owned(),
            Some(Completion::Unknown) => "the outcome is unknown".to_owned(),
            Some(Completion::Ok(None)) => "it succeeded".to_owned(),
            Some(Completion::Ok(Some(_))) if record.call == Call::Delete => {
                "there is no such key".to_owned()
            }
            Some(Completion::Ok(Some(seen))) => self.saw(number, seen),
        };
        let done = matches!(end, Some(Completion::Ok(_) | Completion::Fail));
        let request = self.operations.request(number);
        let long = format!(
            "Client {} gets the response to \"{request}\": {result}.",
            self.client(number)
        );
        self.conclude(number, done, &format!(": {result}."), &long);
    }

    /// Describes the value of a read. If it is outdated, adds the newer write.
    fn saw(&mut self, number: usize, seen: &str) -> String {
        let what = match seen {
            "null" => "it sees nothing".to_owned(),
            value => format!("it sees {value}"),
        };
        let record = self.operations.get(number);
        let missed = record.and_then(|record| self.operations.missed(record, seen));
        let Some(missed) = missed else {
            return what;
        };
        let at = stamp(missed.acknowledged.unwrap_or(0));
        let missed = match missed.writes() {
            Some(value) => format!("{}={value}", missed.key.as_str()),
            None => "its deletion".to_owned(),
        };
        if let Some(record) = self.operations.all.get_mut(&number) {
            record.is_stale = true;
        }
        format!("{what}, though {missed} was acknowledged at {at}")
    }

    /// Completes the sentence that began the operation, or adds a new one if other events were told since.
    fn conclude(&mut self, number: usize, done: bool, short: &str, long: &str) {
        let Some(record) = self.operations.get(number) else {
            return;
        };
        let (story_event, question) = (record.story_event, record.question());
        let last = self
            .story_events
            .iter()
            .rposition(|story_event| story_event.about != About::Nothing);
        let about = About::Operation { number, done };
        if last == Some(story_event) {
            (
                self.story_events[story_event].text,
                self.story_events[story_event].about,
            ) = (format!("{question}{short}"), about);
            return;
        }
        self.story_events[story_event].text = format!("{question}.");
        self.story_events[story_event].about = about.clone();
        self.say(SentenceKind::Client, about, long.to_owned());
    }
}
