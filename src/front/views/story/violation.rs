//! Checks the history of a run again, to find the few operations that show a violation.

use std::time::{Duration, Instant};

use crate::check::history::{Call, Completion, History};
use crate::check::{
    Budget, Contradiction, Decision, Property, check_property, explain, explain_sequential,
    linearizable, sequential,
};
use crate::front::views::story::Narrator;
use crate::front::views::story::operation_log::OperationRecord;

/// The budget for finding an order. It is larger than in the run itself.
const STEPS: u64 = 10_000_000;

/// The budget for finding a small explanation.
const EXPLAINING: u64 = 32_000_000;

/// A history, with the number in the trace of each operation.
struct NumberedHistory {
    history: History,
    numbers: Vec<Option<usize>>,
}

impl Narrator<'_> {
    fn numbered(&self, held: impl Fn(&OperationRecord) -> bool) -> NumberedHistory {
        let (history, numbers) = self.operations.history(held);
        NumberedHistory { history, numbers }
    }

    /// Returns writes and the strongest reads.
    fn strongest(&self) -> NumberedHistory {
        let is_linearizable = self.plan.mode.is_linearizable();
        self.numbered(|record| record.is_strongest(is_linearizable))
    }

    /// Describes operations that are not linearizable.
    pub(super) fn explain_linearizability(&self, what: &str) -> (String, Vec<usize>) {
        let numbered = self.strongest();
        let Decision::Violated(Contradiction { key, why, .. }) =
            linearizable(&numbered.history, Budget::steps(STEPS))
        else {
            return (what.to_owned(), Vec::new());
        };
        let explanation =
            key.and_then(|key| explain(&numbered.history, key, Budget::steps(EXPLAINING)));
        let Some(explanation) = explanation else {
            return (what.to_owned(), Vec::new());
        };
        // The explanation has a history of its own, which contains only this key.
        let part = &explanation.history.operations;
        let is_part = |at: &usize| {
            let operation = &numbered.history.operations[*at];
            let mut part = explanation.operations.iter().map(|at| &part[*at]);
            Some(operation.key) == key
                && part.any(|p| (p.invoked, &p.process) == (operation.invoked, &operation.process))
        };
        let all = 0..numbered.history.operations.len();
        self.shown(
            &why,
            &numbered,
            &all.filter(is_part).collect::<Vec<usize>>(),
        )
    }

    /// Describes operations that are not sequentially consistent.
    pub(super) fn explain_sequential_consistency(&self, what: &str) -> (String, Vec<usize>) {
        let numbered = self.strongest();
        match sequential(&numbered.history, Budget::steps(STEPS)) {
            Decision::Violated(Contradiction {
                operations,
                order,
                why,
                ..
            }) => {
                let steps = Budget::steps(EXPLAINING);
                let explanation = explain_sequential(&numbered.history, &operations, &order, steps);
                self.shown(&why, &numbered, &explanation.operations)
            }
            Decision::Holds(_) | Decision::Undecided { .. } => (what.to_owned(), Vec::new()),
        }
    }

    /// Describes operations that violate a property.
    pub(super) fn explain_property(&self, property: Property, what: &str) -> (String, Vec<usize>) {
        // Eventual consistency is about reads after all faults are healed.
        let is_early =
            |record: &OperationRecord| property == Property::Eventual && record.call == Call::Read;
        let numbered = self.numbered(|record| !is_early(record));
        match check_property(&numbered.history, property, never()) {
            Decision::Violated(Contradiction {
                operations, why, ..
            }) => self.shown(&why, &numbered, &operations),
            Decision::Holds(_) | Decision::Undecided { .. } => (what.to_owned(), Vec::new()),
        }
    }

    fn shown(
        &self,
        text: &str,
        numbered: &NumberedHistory,
        those: &[usize],
    ) -> (String, Vec<usize>) {
        let clauses = those.iter().map(|at| self.clause(numbered, *at));
        let clauses: Vec<String> = clauses.collect();
        let clauses = match &clauses[..] {
            [most @ .., last] if !most.is_empty() => format!("{}, and {last}", most.join(", ")),
            all => all.concat(),
        };
        let numbers = those
            .iter()
            .filter_map(|at| numbered.numbers[*at])
            .collect();
        (format!("{text}: {clauses}"), numbers)
    }

    fn clause(&self, numbered: &NumberedHistory, at: usize) -> String {
        let operation = &numbered.history.operations[at];
        let key = &numbered.history.keys[operation.key];
        let record = numbered.numbers[at].and_then(|number| self.operations.get(number));
        let Some(record) = record else {
            return match &operation.completion {
                Completion::Ok(Some(value)) if &**value != "null" => {
                    format!("in the end {key} is {value}")
                }
                _ => format!("in the end there is no {key}"),
            };
        };
        let (client, request) = (record.client, record.request());
        match (&record.call, &record.end) {
            (Call::Read, Some(Completion::Ok(Some(value)))) if &**value == "null" => {
                format!("client {client} read {key} and saw nothing")
            }
            (Call::Read, Some(Completion::Ok(Some(value)))) => {
                format!("client {client} read {key} and saw {value}")
            }
            (_, Some(Completion::Ok(None))) => {
                format!("\"{request}\" of client {client} succeeded")
            }
            (_, Some(Completion::Fail)) => {
                format!("\"{request}\" of client {client} found another value")
            }
            (_, Some(Completion::Ok(_))) => {
                format!("\"{request}\" of client {client} found no {key}")
            }
            _ => format!("the outcome of \"{request}\" of client {client} is unknown"),
        }
    }
}

/// Returns a deadline that is never reached: the story must not depend on the speed of the machine.
fn never() -> Instant {
    Instant::now() + Duration::from_secs(24 * 3600)
}
