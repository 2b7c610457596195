//! Checks one history, fills its record, and describes it as text and as JSON.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

use serde::Serialize;

use super::Check;
use crate::base::text::{clean, format_count};
use crate::check::evidence::{describe_lack, evidence};
use crate::check::explain::stuck_at;
use crate::check::history::{Call, Completion, Operation};
use crate::check::read::HistoryFile;
use crate::check::short_cases::short_case;
use crate::check::{
    Contradiction, Decision, Explanation, History, Property, Stuck, check_property, explain,
    explain_sequential, witness,
};
use crate::cli::shared::command_line::name_of;
use crate::front::views::intervals;
use crate::trials::record::{Claim, Evidence, Finding, Record, Verdict};

/// All output about one history.
pub(super) struct Printed {
    pub(super) record: Record,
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
    /// A violation gets its witness from `operations`, which shrink later.
    finding: Finding,
    /// What a violation means, unless its explanation says so.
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
            finding: Finding::unobserved(out_of_time(args.budget)),
            why: None,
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
        match check_property(self.history, self.args.property, deadline) {
            Decision::Holds(orders) => {
                self.order = orders.concat();
                self.finding = self.weigh_evidence();
            }
            Decision::Violated(contradiction) => self.set_violation(contradiction),
            Decision::Undecided { why, keys } => {
                self.undecided = keys;
                if !self.args.property.needs_order() && Instant::now() < deadline {
                    self.finding = Finding::unobserved(why);
                }
            }
        }
    }

    fn weigh_evidence(&self) -> Finding {
        let property = self.args.property;
        if self.recorded().is_empty() {
            return Finding::untested("the history has no operations");
        }

        // What `--initial` has added shows nothing about the store.
        let recorded = match self.args.initial {
            Some(_) => &History {
                keys: self.history.keys.clone(),
                operations: self.recorded().to_vec(),
            },
            None => self.history,
        };

        let count = evidence(property, recorded).len();
        let evidence = match property {
            Property::NoLostAcks => Evidence::of(count, "write", "writes"),
            _ => Evidence::of(count, "read", "reads"),
        };
        let lack = describe_lack(property);
        Finding::held_if(
            evidence,
            format!("the history has no violation, but does not test the property: {lack}"),
        )
    }

    fn set_violation(&mut self, found: Contradiction) {
        let all = &self.history.operations;
        self.finding = Finding::violated(found.invariant, found.why.clone());

        match (self.args.property, found.key) {
            (_, Some(key)) => {
                let ordered = HashSet::<usize>::from_iter(found.order);
                let is_left =
                    |n: &usize| all[*n].key == key && all[*n].observes() && !ordered.contains(n);
                self.operations = (0..all.len()).filter(is_left).take(5).collect();
                self.key = Some(key);

                let why = "the search could order only some of the operations, and these are the first results that this order does not explain";
                self.why = Some(format!("{why}; {UNEXPLAINED}"));
            }
            (Property::Sequential, None) => {
                self.operations = found.operations;
                self.order = found.order;
                self.why = Some(format!("these operations fit into no order; {UNEXPLAINED}"));
            }
            (_, None) => {
                self.key = found.operations.first().map(|first| all[*first].key);
                self.operations = found.operations;
                self.why = Some(found.why);
            }
        }
    }

    pub(super) fn record(&self) -> Record {
        let property = self.args.property;
        let claim = match property {
            Property::Linearizable => Claim::LinearizableReads,
            Property::Eventual => Claim::FinalReads,
            Property::NoLostAcks => Claim::LostWrites,
            _ => Claim::OrderOfReads,
        };
        let finding = match self.witness() {
            Some(witness) => Finding::violated(property.invariant(), witness),
            None => self.finding.clone(),
        };

        let mut record = Record::default();
        if let Finding::Held(evidence) = &finding {
            let held = match property {
                Property::Linearizable => "the history is linearizable".to_owned(),
                Property::Sequential => "the history is sequentially consistent".to_owned(),
                weaker => format!("{} held", name_of(weaker)),
            };
            record.explain(Verdict::Passed, format!("{held}; {evidence} tested it"));
        }
        record.require(claim, finding);
        record
    }

    /// Returns `None` without a violation, and while a search has not explained it.
    fn witness(&self) -> Option<String> {
        let no_node = &|_: &Operation| None;
        if let Some(explanation) = &self.explanation {
            return Some(witness::describe(
                &explanation.history,
                &explanation.operations,
                no_node,
            ));
        }
        if self.args.property.needs_order() {
            return None;
        }

        // Of many lost writes, the first stands for all.
        let key = self.key?;
        let mut shown = self.operations.clone();
        shown.retain(|number| self.history.operations[*number].key == key);
        let pair = [*shown.first()?, *shown.last()?];
        Some(witness::describe(self.history, &pair, no_node))
    }

    /// Reduces a violation that a search has found to a few operations.
    pub(super) fn explain(&mut self, deadline: Instant) {
        match (self.args.property, self.key) {
            (Property::Linearizable, Some(key)) => self.explain_key(key, deadline),
            (Property::Sequential, _) if self.finding.is_violated() => {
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

    fn set_explanation(&mut self, explanation: Explanation) {
        self.operations = operations_in(self.history, &explanation);
        (self.explanation, self.why) = (Some(explanation), None);
    }

    pub(super) fn facts(&self) -> Vec<String> {
        vec![
            format_count(self.recorded().len(), "operation", "operations"),
            format_count(self.key_count(), "key", "keys"),
        ]
    }

    pub(super) fn printed(&self) -> Printed {
        Printed {
            record: self.record(),
            text: self.text(),
            json: serde_json::json!(self.summary()),
            warnings: self.file.warnings.clone(),
            page: None,
        }
    }

    fn text(&self) -> String {
        let mut lines = vec![format!("{}: {}", self.name, self.facts().join(", "))];
        match &self.explanation {
            Some(explanation) => {
                lines.push(intervals::explanation(explanation, &|o| self.place(o)))
            }
            None => lines.extend(self.listed().iter().map(|line| format!("  {line}"))),
        }
        lines.extend(self.why.iter().map(|why| format!("  {why}")));
        if !self.undecided.is_empty() {
            let keys = clean(&self.undecided().join(", "));
            lines.push(format!("  not checked in time: keys {keys}"));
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
            .any(|o| o.observes() && o.completion == Completion::Fail)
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
        let counts_losses =
            self.args.property == Property::NoLostAcks && self.finding.cause().is_none();
        CheckSummary {
            file: self.name,
            lost: counts_losses.then(|| self.shown().filter(|o| o.call != Call::Read).count()),
            warnings: [self.file.warnings.clone(), self.assumptions()].concat(),
            property: name_of(self.args.property),
            operations: self.recorded().len(),
            keys: self.key_count(),
            milliseconds: self.began.elapsed().as_millis() as u64,
            why: self.why.clone().or_else(|| self.record().why_unknown()),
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
                self.operations.len() == 2 && self.args.property != Property::Linearizable,
                |e| e.is_smallest,
            ),
        }
    }
}

fn out_of_time(budget: Duration) -> String {
    let budget = humantime::format_duration(budget);
    format!("the search did not end within {budget}; to allow more time: --budget 10m")
}

const UNEXPLAINED: &str = "a short explanation needs more time: --budget 10m";

/// Returns the numbers that the operations of `explanation` have in `history`. The explanation may cover only a part of
/// the history. Events have the same numbers in both.
pub(super) fn operations_in(history: &History, explanation: &Explanation) -> Vec<usize> {
    let all = &history.operations;
    let events = explanation.operations.iter();
    let events = events.map(|n| explanation.history.operations[*n].invoked);
    let number = |event| all.partition_point(|operation| operation.invoked < event);

    events.map(number).collect()
}
