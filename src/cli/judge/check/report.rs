//! The verdict about one history, as text and as JSON.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

use serde::Serialize;

use super::{Check, PropertyName};
use crate::base::text::{clean, format_count};
use crate::check::explain::stuck_at;
use crate::check::history::{Call, Completion, Operation};
use crate::check::read::HistoryFile;
use crate::check::short_cases::short_case;
use crate::check::{
    Explanation, History, Property, PropertyVerdict, SequentialVerdict, Stuck, Verdict,
    check_property, explain, explain_sequential, linearizable, sequential,
};
use crate::cli::shared::command_line::name_of;
use crate::front::views::intervals;

/// All output about one history.
pub(super) struct Printed {
    pub(super) holds: Option<bool>,
    pub(super) text: String,
    pub(super) json: serde_json::Value,
    pub(super) warnings: Vec<String>,
    pub(super) page: Option<String>,
}

pub(super) struct CheckReport<'a> {
    pub(super) history: &'a History,
    pub(super) file: &'a HistoryFile,
    pub(super) name: &'a str,
    pub(super) args: &'a Check,
    /// `None`: not decided.
    pub(super) holds: Option<bool>,
    /// The reason for the verdict.
    pub(super) why: Option<String>,
    /// The keys that were not decided in time.
    undecided: Vec<usize>,
    /// The key with the violation, if a single key shows it.
    pub(super) key: Option<usize>,
    /// The few operations that show the violation, as indexes into the history.
    pub(super) operations: Vec<usize>,
    pub(super) explanation: Option<Explanation>,
    /// Only for `Sequential`: an order of all operations, or the longest part that was found.
    pub(super) order: Vec<usize>,
    /// Where the order of the key with the violation ends.
    pub(super) stuck: Option<Stuck>,
    began: Instant,
}

#[derive(Serialize)]
struct CheckSummary<'a> {
    file: &'a str,
    property: String,
    verdict: &'a str,
    holds: Option<bool>,
    operations: usize,
    keys: usize,
    milliseconds: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    why: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    undecided: Vec<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    lost: Option<usize>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    explanation: Option<JsonExplanation<'a>>,
}

#[derive(Serialize)]
struct JsonExplanation<'a> {
    /// Null if only several keys together show the violation.
    key: Option<&'a str>,
    operations: Vec<JsonOperation<'a>>,
    /// The longest order that was found, as indexes into `operations`.
    #[serde(skip_serializing_if = "Option::is_none")]
    order: Option<Vec<usize>>,
    /// Whether all of these operations are needed to show the violation.
    smallest: bool,
}

#[derive(Serialize)]
struct JsonOperation<'a> {
    process: &'a str,
    key: &'a str,
    what: String,
    invoked: usize,
    returned: Option<usize>,
    lines: Vec<usize>,
}

impl<'a> CheckReport<'a> {
    /// Returns the report that holds until the history is checked.
    pub(super) fn new(file: &'a HistoryFile, args: &'a Check, name: &'a str) -> CheckReport<'a> {
        CheckReport {
            history: &file.history,
            file,
            name,
            args,
            holds: None,
            why: Some(undecided_message(args.budget)),
            undecided: Vec::new(),
            key: None,
            operations: Vec::new(),
            explanation: None,
            order: Vec::new(),
            stuck: None,
            began: Instant::now(),
        }
    }

    /// Returns the operations of the file, without those that `--initial` added.
    fn recorded(&self) -> &'a [Operation] {
        &self.history.operations[self.file.lines.partition_point(Option::is_none)..]
    }

    fn key_count(&self) -> usize {
        self.recorded().iter().map(|o| o.key + 1).max().unwrap_or(0)
    }

    pub(super) fn check(&mut self, deadline: Instant) {
        let undecided = self.why.take();
        match self.args.property {
            _ if self.recorded().is_empty() => {
                let why = "the history has no operations, so it proves nothing";
                self.why = Some(why.to_owned());
            }
            _ if self.recorded().iter().all(Operation::is_unknown) => {
                let why = "no operation has an answer, so the history proves nothing";
                self.why = Some(why.to_owned());
            }
            PropertyName::Linearizable => self.check_linearizable(deadline),
            PropertyName::Sequential => self.check_sequential(deadline),
            PropertyName::ReadYourWrites => self.check_weaker(Property::ReadYourWrites, deadline),
            PropertyName::MonotonicReads => self.check_weaker(Property::MonotonicReads, deadline),
            PropertyName::Eventual => self.check_weaker(Property::Eventual, deadline),
            PropertyName::NoLostAcks => self.check_weaker(Property::NoLostAcks, deadline),
        }
        if self.holds.is_none() && self.why.is_none() {
            self.why = undecided;
        }
    }

    fn check_linearizable(&mut self, deadline: Instant) {
        match linearizable(self.history, deadline) {
            Verdict::Holds(_) => self.holds = Some(true),
            Verdict::Unknown { keys } => self.undecided = keys,
            Verdict::Violated { key, order } => {
                (self.holds, self.key) = (Some(false), Some(key));
                let all = &self.history.operations;
                let ordered: HashSet<usize> = order.into_iter().collect();
                let is_left =
                    |n: &usize| all[*n].key == key && observes(&all[*n]) && !ordered.contains(n);
                self.operations = (0..all.len()).filter(is_left).take(5).collect();
                let why = "the search could order only some of the operations, and these are the first results that this order does not explain";
                self.why = Some(format!("{why}; {UNEXPLAINED}"));
            }
        }
    }

    fn check_sequential(&mut self, deadline: Instant) {
        match sequential(self.history, deadline) {
            SequentialVerdict::Holds(order) => (self.holds, self.order) = (Some(true), order),
            SequentialVerdict::Unknown => {}
            SequentialVerdict::Violated { operations, order } => {
                (self.holds, self.operations, self.order) = (Some(false), operations, order);
                self.why = Some(format!("these operations fit into no order; {UNEXPLAINED}"));
            }
        }
    }

    /// Reduces a violation that a search has found to a few operations.
    pub(super) fn explain(&mut self, deadline: Instant) {
        match (self.args.property, self.key) {
            (PropertyName::Linearizable, Some(key)) => self.explain_key(key, deadline),
            (PropertyName::Sequential, _) if self.holds == Some(false) => {
                self.set_explanation(explain_sequential(
                    self.history,
                    &self.operations,
                    &self.order,
                    deadline,
                ));
                self.key = self.only_key();
            }
            _ => {}
        }
    }

    fn explain_key(&mut self, key: usize, deadline: Instant) {
        if let Some(case) = short_case(self.history, key) {
            let explanation = case.explanation(self.history);
            // Only the page shows the order before the violation, which takes a search.
            let stuck = explanation
                .stuck
                .as_ref()
                .filter(|_| self.args.html.is_some());
            self.stuck =
                stuck.and_then(|stuck| stuck_at(self.history, key, stuck.event, deadline.into()));
            self.set_explanation(explanation);
            self.why = Some(case.why);
        } else if let Some(explanation) = explain(self.history, key, deadline) {
            self.stuck.clone_from(&explanation.stuck);
            self.set_explanation(explanation);
        }
    }

    fn shown(&self) -> impl Iterator<Item = &Operation> {
        self.operations.iter().map(|n| &self.history.operations[*n])
    }

    fn only_key(&self) -> Option<usize> {
        let key = self.shown().next()?.key;
        self.shown().all(|other| other.key == key).then_some(key)
    }

    fn check_weaker(&mut self, property: Property, deadline: Instant) {
        match check_property(self.history, property, deadline) {
            PropertyVerdict::Holds => self.holds = Some(true),
            PropertyVerdict::Unknown(why) => self.why = Some(why),
            PropertyVerdict::Violated { operations, why } => {
                self.holds = Some(false);
                self.key = operations.first().map(|n| self.history.operations[*n].key);
                (self.operations, self.why) = (operations, Some(why));
            }
        }
    }

    /// The explanation may cover only a part of the history. Events have the same numbers in both.
    fn set_explanation(&mut self, explanation: Explanation) {
        let all = &self.history.operations;
        let events = explanation.operations.iter();
        let events = events.map(|n| explanation.history.operations[*n].invoked);
        let number = |event| all.partition_point(|operation| operation.invoked < event);
        self.operations = events.map(number).collect();
        (self.explanation, self.why) = (Some(explanation), None);
    }

    fn verdict(&self) -> &'static str {
        match (self.holds, self.args.property) {
            (Some(true), PropertyName::Linearizable) => "linearizable",
            (Some(false), PropertyName::Linearizable) => "not linearizable",
            (Some(true), PropertyName::Sequential) => "sequentially consistent",
            (Some(false), PropertyName::Sequential) => "not sequentially consistent",
            (Some(true), _) => "holds",
            (Some(false), _) => "does not hold",
            (None, _) => "unknown",
        }
    }

    /// Returns the verdict, with the name of the property if it is not clear.
    pub(super) fn sentence(&self) -> String {
        match (self.holds, self.args.property) {
            (Some(_), PropertyName::Linearizable | PropertyName::Sequential) => {
                self.verdict().to_owned()
            }
            (None, PropertyName::Linearizable) => self.verdict().to_owned(),
            _ => format!("{} {}", name_of(self.args.property), self.verdict()),
        }
    }

    pub(super) fn facts(&self) -> Vec<String> {
        vec![
            format_count(self.recorded().len(), "operation", "operations"),
            format_count(self.key_count(), "key", "keys"),
        ]
    }

    pub(super) fn printed(&self) -> Printed {
        Printed {
            holds: self.holds,
            text: self.text(),
            json: serde_json::json!(self.summary()),
            warnings: self.file.warnings.clone(),
            page: None,
        }
    }

    fn text(&self) -> String {
        let mut lines = vec![format!(
            "{}: {} ({})",
            self.name,
            self.sentence(),
            self.facts().join(", ")
        )];
        match &self.explanation {
            Some(explanation) => {
                lines.push(intervals::explanation(explanation, &|o| self.place(o)))
            }
            None => lines.extend(self.listed().iter().map(|line| format!("  {line}"))),
        }
        if let Some(why) = &self.why {
            let keys = clean(&self.undecided().join(", "));
            lines.push(match keys.as_str() {
                "" => format!("  {why}"),
                keys => format!("  {why}: keys {keys}"),
            });
        }
        lines.extend(self.assumptions().iter().map(|line| format!("  {line}")));
        lines.join("\n")
    }

    pub(super) fn listed(&self) -> Vec<String> {
        intervals::list(self.history, &self.operations, &|o| self.place(o))
    }

    fn place(&self, operation: &Operation) -> String {
        let number = self
            .history
            .operations
            .partition_point(|other| other.invoked < operation.invoked);
        self.file.lines[number].map_or_else(String::new, |lines| format!("  ({lines})"))
    }

    /// Names the conventions on which a violation rests, each with the option that changes it.
    pub(super) fn assumptions(&self) -> Vec<String> {
        let mut assumptions = Vec::new();
        if self
            .shown()
            .any(|o| observes(o) && o.completion == Completion::Fail)
        {
            assumptions.push("the check assumes that a cas failed because the key had another value; if a cas can fail for other reasons, add: --failed-cas-observes no".to_owned());
        }
        let follows_write = |read: &Operation| {
            self.recorded().iter().any(|o| {
                o.key == read.key
                    && o.completion == Completion::Ok(None)
                    && o.returned < Some(read.invoked)
            })
        };
        if self.args.initial.is_none()
            && self.operations.len() == 1
            && !self.shown().any(follows_write)
        {
            assumptions.push(
                "the check assumes that no key exists at the start; \
                if keys begin with a value, add: --initial VALUE"
                    .to_owned(),
            );
        }
        assumptions
    }

    fn undecided(&self) -> Vec<&str> {
        let keys = self.undecided.iter();
        keys.map(|key| self.history.keys[*key].as_str()).collect()
    }

    fn summary(&self) -> CheckSummary<'_> {
        let counts_losses = self.args.property == PropertyName::NoLostAcks && self.holds.is_some();
        CheckSummary {
            file: self.name,
            lost: counts_losses.then(|| self.shown().filter(|o| o.call != Call::Read).count()),
            warnings: [self.file.warnings.clone(), self.assumptions()].concat(),
            property: name_of(self.args.property),
            verdict: self.verdict(),
            holds: self.holds,
            operations: self.recorded().len(),
            keys: self.key_count(),
            milliseconds: self.began.elapsed().as_millis() as u64,
            why: self.why.clone(),
            undecided: self.undecided(),
            explanation: (!self.operations.is_empty()).then(|| self.explanation_json()),
        }
    }

    fn explanation_json(&self) -> JsonExplanation<'_> {
        let key = |number: &usize| self.history.keys[self.history.operations[*number].key].as_str();
        let operation = |number: &usize| {
            let operation = &self.history.operations[*number];
            JsonOperation {
                process: &operation.process,
                key: key(number),
                what: intervals::describe_operation(operation),
                invoked: operation.invoked,
                returned: operation.returned,
                lines: self.file.lines[*number]
                    .iter()
                    .flat_map(|lines| [Some(lines.invoked), lines.completed])
                    .flatten()
                    .collect(),
            }
        };
        let order = self.explanation.as_ref().map(|explanation| {
            let all: HashMap<&usize, usize> = explanation.operations.iter().zip(0..).collect();
            let index = |number: &usize| all.get(number).copied();
            explanation.order.iter().filter_map(index).collect()
        });
        JsonExplanation {
            key: self.only_key().map(|key| self.history.keys[key].as_str()),
            operations: self.operations.iter().map(operation).collect(),
            order,
            smallest: self.explanation.as_ref().map_or(
                self.operations.len() == 2 && self.args.property != PropertyName::Linearizable,
                |e| e.is_smallest,
            ),
        }
    }
}

fn undecided_message(budget: Duration) -> String {
    let budget = humantime::format_duration(budget);
    format!("not decided within {budget}; to allow more time: --budget 10m")
}

const UNEXPLAINED: &str = "a short explanation needs more time: --budget 10m";

/// Whether the result of the operation depends on the value of the key.
fn observes(operation: &Operation) -> bool {
    matches!(
        (&operation.call, &operation.completion),
        (Call::Read | Call::Cas(..), Completion::Ok(_)) | (Call::Cas(..), Completion::Fail)
    )
}
