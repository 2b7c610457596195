//! Checks the history of a run against what is expected of it. Simulated and live runs use the same checks.

use std::collections::HashMap;
use std::time::Instant;

use crate::base::types::{Mode, Replication};
use crate::check::history::{Call, Completion, History};
use crate::check::{
    Budget, Property, PropertyVerdict, SequentialVerdict, Verdict, check_property, linearizable,
    sequential,
};
use crate::model::plan::Expect;
use crate::model::wire::store::Promise;

/// The process that reads at the leader after all faults. Those that read at single nodes have higher numbers, clients
/// have lower ones.
pub(crate) const FINAL_READER: usize = 1_000_000;

/// What a history must satisfy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Requirement {
    /// Only that every value that was read was written.
    Nothing,
    /// Writes and the strongest reads are linearizable.
    Linearizable,
    /// Writes and the strongest reads are sequentially consistent.
    Sequential,
    /// All reads have this property.
    Has(Property),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum HistoryVerdict {
    Kept,
    Broken(HistoryViolation),
    /// The budget was too small, or the history does not contain enough.
    Undecided(String),
}

/// A requirement that a history does not satisfy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct HistoryViolation {
    pub invariant: &'static str,
    /// How it is violated.
    pub what: String,
    /// The key whose operations show it, if there is one.
    pub key: Option<usize>,
    /// The operations that show it, if they are known.
    pub operations: Vec<usize>,
    /// The longest order that was found for some of these operations, if there is one.
    pub order: Vec<usize>,
}

impl Mode {
    /// Returns what the mode promises. Sync keeps acknowledged writes only while no disk is lost: after that, the next
    /// leader may hold nothing.
    pub(crate) fn promise(self, has_lost_disks: bool) -> Promise {
        let is_on_every_disk = self.replication == Replication::Sync && !has_lost_disks;
        Promise {
            linearizable: self.is_linearizable(),
            no_lost_acks: self.is_linearizable() || is_on_every_disk,
            one_leader_per_term: self.elects_by_vote(),
            converges: true,
            siblings: false,
            text: self.guarantee().to_owned(),
        }
    }
}

impl Expect {
    /// Returns what the clients of a cluster in `mode` must have seen.
    pub(crate) fn requirement(self, mode: Mode) -> Requirement {
        self.requirement_under(&mode.promise(false))
    }

    pub(crate) fn requirement_under(self, promise: &Promise) -> Requirement {
        match self {
            Expect::Promised if promise.linearizable => Requirement::Linearizable,
            Expect::Linearizable => Requirement::Linearizable,
            Expect::Sequential => Requirement::Sequential,
            Expect::ReadYourWrites => Requirement::Has(Property::ReadYourWrites),
            Expect::MonotonicReads => Requirement::Has(Property::MonotonicReads),
            Expect::Eventual => Requirement::Has(Property::Eventual),
            Expect::Promised | Expect::Available | Expect::OneLeader | Expect::NoLostAcks => {
                Requirement::Nothing
            }
        }
    }

    /// Whether an acknowledged write may be missing at the end if its loss was reported.
    pub(crate) fn may_lose(self, mode: Mode, has_lost_disks: bool) -> bool {
        self.may_lose_under(&mode.promise(has_lost_disks))
    }

    pub(crate) fn may_lose_under(self, promise: &Promise) -> bool {
        !promise.no_lost_acks && self != Expect::NoLostAcks
    }
}

/// Checks what clients saw. `strongest` contains writes and the strongest reads, `history` all operations. `until`
/// limits the checks that do not count steps.
pub(crate) fn check_history(
    requirement: Requirement,
    strongest: &History,
    history: &History,
    budget: Budget,
    until: Instant,
) -> HistoryVerdict {
    if let Some(what) = read_of_nothing(history) {
        return broken("reads must return written values", what, None, Vec::new());
    }
    match requirement {
        Requirement::Nothing => HistoryVerdict::Kept,
        Requirement::Linearizable => is_linearizable(strongest, budget),
        Requirement::Sequential => is_sequential(strongest, budget),
        Requirement::Has(Property::Eventual) => is_equal_in_the_end(history, until),
        Requirement::Has(property) => match check_property(history, property, until) {
            PropertyVerdict::Holds => HistoryVerdict::Kept,
            PropertyVerdict::Violated { why, operations } => {
                broken(name(property), why, None, operations)
            }
            PropertyVerdict::Unknown(why) => HistoryVerdict::Undecided(why),
        },
    }
}

fn broken(
    invariant: &'static str,
    what: String,
    key: Option<usize>,
    operations: Vec<usize>,
) -> HistoryVerdict {
    HistoryVerdict::Broken(HistoryViolation {
        invariant,
        what,
        key,
        operations,
        order: Vec::new(),
    })
}

/// Compares only the reads after all faults. Earlier ones prove nothing about the end, even after the last write.
fn is_equal_in_the_end(history: &History, until: Instant) -> HistoryVerdict {
    let is_final = |process: &str| {
        process
            .parse()
            .is_ok_and(|number: usize| number >= FINAL_READER)
    };
    let all = history.operations.iter().enumerate();
    let (numbers, operations) = all
        .filter(|(_, o)| o.call != Call::Read || is_final(&o.process))
        .map(|(number, operation)| (number, operation.clone()))
        .unzip();
    let (numbers, keys): (Vec<usize>, _) = (numbers, history.keys.clone());
    match check_property(&History { keys, operations }, Property::Eventual, until) {
        PropertyVerdict::Holds => HistoryVerdict::Kept,
        PropertyVerdict::Violated { why, operations } => {
            let operations = operations.iter().map(|at| numbers[*at]).collect();
            broken(name(Property::Eventual), why, None, operations)
        }
        PropertyVerdict::Unknown(why) => HistoryVerdict::Undecided(why),
    }
}

fn is_linearizable(history: &History, budget: Budget) -> HistoryVerdict {
    match linearizable(history, budget) {
        Verdict::Holds(_) => HistoryVerdict::Kept,
        Verdict::Violated { key, .. } => {
            let name = &history.keys[key];
            let what = format!("no order explains what clients saw of {name}");
            broken("linearizability", what, Some(key), Vec::new())
        }
        Verdict::Unknown { keys } => {
            let names: Vec<&str> = keys.iter().map(|k| history.keys[*k].as_str()).collect();
            HistoryVerdict::Undecided(format!("not decided in time: {}", names.join(", ")))
        }
    }
}

fn is_sequential(history: &History, budget: Budget) -> HistoryVerdict {
    match sequential(history, budget) {
        SequentialVerdict::Holds(_) => HistoryVerdict::Kept,
        SequentialVerdict::Violated { operations, order } => {
            let what = "no order that keeps each client's own explains what they saw";
            HistoryVerdict::Broken(HistoryViolation {
                invariant: "sequential consistency",
                what: what.to_owned(),
                key: None,
                operations,
                order,
            })
        }
        SequentialVerdict::Unknown => HistoryVerdict::Undecided("not decided in time".to_owned()),
    }
}

/// Finds a read of a value that was never written, or whose write was refused. Of a repeated write, the first
/// attempt counts.
fn read_of_nothing(history: &History) -> Option<String> {
    let mut written: HashMap<(usize, &str), usize> = HashMap::new();
    for operation in &history.operations {
        if let Call::Write(value) | Call::Cas(_, value) = &operation.call
            && operation.completion != Completion::Fail
        {
            written
                .entry((operation.key, value))
                .or_insert(operation.invoked);
        }
    }
    history.operations.iter().find_map(|read| {
        let (Call::Read, Completion::Ok(Some(seen))) = (&read.call, &read.completion) else {
            return None;
        };
        let ended = read.returned.unwrap_or(usize::MAX);
        let is_written = written
            .get(&(read.key, &**seen))
            .is_some_and(|w| *w < ended);
        (&**seen != "null" && !is_written).then(|| {
            let key = &history.keys[read.key];
            format!("a read of {key} sees {seen}, which was never written or was refused")
        })
    })
}

fn name(property: Property) -> &'static str {
    match property {
        Property::ReadYourWrites => "read your writes",
        Property::MonotonicReads => "monotonic reads",
        Property::Eventual => "eventual consistency",
        Property::NoLostAcks => "no acknowledged write may be lost",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::history::Operation;
    use std::time::Duration;

    /// Adds a read of `seen` after all other operations.
    fn read(operations: &mut Vec<Operation>, process: usize, seen: &str) {
        let at = 2 * operations.len();
        operations.push(Operation {
            process: process.to_string(),
            key: 0,
            call: Call::Read,
            completion: Completion::Ok(Some(seen.into())),
            invoked: at,
            returned: Some(at + 1),
            invoked_at: None,
            returned_at: None,
        });
    }

    fn judged(reads: &[(usize, &str)]) -> HistoryVerdict {
        let mut operations = Vec::new();
        read(&mut operations, 1, "null");
        (operations[0].call, operations[0].completion) =
            (Call::Write("1".into()), Completion::Ok(None));
        for (process, seen) in reads {
            read(&mut operations, *process, seen);
        }
        let keys = vec!["k".to_owned()];
        let history = History { keys, operations };
        let soon = Instant::now() + Duration::from_secs(60);
        let requirement = Requirement::Has(Property::Eventual);
        check_history(
            requirement,
            &History::default(),
            &history,
            Budget::steps(1000),
            soon,
        )
    }

    #[test]
    fn eventual_consistency_depends_only_on_the_final_reads() {
        let early = (2, "null");
        assert!(matches!(judged(&[early]), HistoryVerdict::Undecided(_)));
        assert_eq!(
            judged(&[early, (FINAL_READER, "1"), (FINAL_READER + 2, "1")]),
            HistoryVerdict::Kept
        );
        let differs = judged(&[early, (FINAL_READER, "1"), (FINAL_READER + 2, "null")]);
        let HistoryVerdict::Broken(violation) = differs else {
            panic!("{differs:?}");
        };
        assert_eq!(
            (violation.invariant, violation.operations),
            ("eventual consistency", vec![2, 3])
        );
    }
}
