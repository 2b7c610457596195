//! Properties weaker than linearizability: two session guarantees (Terry et al. 1994), convergence, and durability.
//!
//! These checks need no search. They compare pairs of operations and report a violation only if it is certain: a read
//! is stale only if every operation that can have written its value completed before an operation was invoked whose
//! effect the read should have observed. So writes count in the order of time if one completed before the other was
//! invoked. A store that is only sequentially consistent may order them differently, and fails these checks.
//!
//! A key that is both appended to and written is not checked, because a read value then does not tell which `append`s
//! it contains.

use std::collections::BTreeSet;
use std::time::Instant;

use crate::check::collections::Map;
use crate::check::history::{Call, History, JsonText, Operation};
use crate::check::linearizable::operations_by_key;
use crate::check::model::{set_elements, unquoted};
use crate::check::reads_from::AppendedTexts;
use crate::check::{Decision, Property};

pub(super) fn read_your_writes(history: &History, deadline: Instant) -> Decision {
    worst(keys(history, deadline).map(|key| key.read_your_writes()))
}

pub(super) fn monotonic_reads(history: &History, deadline: Instant) -> Decision {
    worst(keys(history, deadline).map(|key| key.monotonic_reads()))
}

pub(super) fn eventual(history: &History, deadline: Instant) -> Decision {
    worst(keys(history, deadline).map(|key| key.eventual()))
}

/// A violation has the lost writes of all keys.
pub(super) fn no_lost_acks(history: &History, deadline: Instant) -> Decision {
    let mut lost = Vec::new();
    let mut others = Vec::new();
    for key in keys(history, deadline) {
        match key.no_lost_acks() {
            Decision::Violated(contradiction) => lost.extend(contradiction.operations),
            other => others.push(other),
        }
    }

    losses(history, lost).unwrap_or_else(|| worst(others.into_iter()))
}

/// Returns the final reads of each key that was written, and then read by several clients.
pub(super) fn compared_final_reads(history: &History) -> Vec<&Operation> {
    let mut compared = Vec::new();
    for key in keys(history, Instant::now()) {
        let reads = key.final_reads();
        if reads.len() > 1 && key.changes().next().is_some() {
            compared.extend(reads.iter().map(|read| &history.operations[read.number]));
        }
    }
    compared
}

fn keys(history: &History, deadline: Instant) -> impl Iterator<Item = KeyOperations<'_>> {
    let by_key = operations_by_key(history).into_iter();
    by_key.map(move |operations| KeyOperations {
        writes: writes_by_value(history, &operations),
        history,
        operations,
        deadline,
    })
}

/// Returns the first violation, or else the last key that is undecided.
fn worst(decisions: impl Iterator<Item = Decision>) -> Decision {
    let mut worst = Decision::HOLDS;
    for decision in decisions {
        match decision {
            Decision::Holds(_) => {}
            Decision::Violated(_) => return decision,
            Decision::Undecided { .. } => worst = decision,
        }
    }
    worst
}

/// Returns the decision about `operations`: lost writes, and the reads that lack them.
fn losses(history: &History, operations: Vec<usize>) -> Option<Decision> {
    let writes = operations
        .iter()
        .filter(|n| history.operations[**n].may_change());
    let why = match writes.count() {
        0 => return None,
        1 => {
            "in the end an acknowledged write is gone, and nothing later took its place".to_owned()
        }
        count => format!(
            "in the end {count} acknowledged writes are gone, and nothing later took their place"
        ),
    };
    Some(Decision::violated(Property::NoLostAcks, operations, why))
}

/// The writes of one value, in the order of their invocations.
#[derive(Default)]
struct Writes(Vec<WritesSoFar>);

struct WritesSoFar {
    invoked: usize,
    /// When this write and all earlier ones had completed. [`NEVER`] if the outcome of one is unknown, because it can
    /// take effect at any later time.
    all_returned: usize,
}

const NEVER: usize = usize::MAX;

impl Writes {
    fn push(&mut self, write: &Operation) {
        let returned = write.returned.filter(|_| !write.is_unknown());
        let earlier = self.0.last().map_or(0, |last| last.all_returned);

        self.0.push(WritesSoFar {
            invoked: write.invoked,
            all_returned: earlier.max(returned.unwrap_or(NEVER)),
        });
    }

    fn first_invoked(&self) -> usize {
        self.0.first().map_or(NEVER, |first| first.invoked)
    }

    /// Whether the writes that were invoked before the event `seen` all completed before `event`.
    fn precede(&self, event: usize, seen: usize) -> bool {
        let count = self.0.partition_point(|write| write.invoked < seen);
        let last = self.0[..count].last();
        last.is_none_or(|last| last.all_returned < event)
    }
}

fn writes_by_value<'a>(history: &'a History, operations: &[usize]) -> Map<&'a str, Writes> {
    let mut operations = Vec::from_iter(operations.iter().map(|n| &history.operations[*n]));
    operations.sort_unstable_by_key(|operation| operation.invoked);

    let mut writes: Map<&str, Writes> = Map::default();
    for operation in operations {
        let value = match &operation.call {
            Call::Write(value) | Call::Cas(_, value) => value,
            Call::Delete => "null",
            Call::Read | Call::Append(_) | Call::Add(_) => continue,
        };
        if operation.may_change() {
            writes.entry(value).or_default().push(operation);
        }
    }
    writes
}

fn extends_value(operation: &Operation) -> bool {
    matches!(operation.call, Call::Append(_) | Call::Add(_))
}

fn certainly_precedes(a: &Operation, b: &Operation) -> bool {
    let returned = a.returned.filter(|_| !a.is_unknown());
    returned.is_some_and(|returned| returned < b.invoked)
}

/// The operations of one key.
struct KeyOperations<'a> {
    history: &'a History,
    operations: Vec<usize>,
    writes: Map<&'a str, Writes>,
    deadline: Instant,
}

impl KeyOperations<'_> {
    fn iter(&self) -> impl Iterator<Item = (usize, &Operation)> + Clone {
        let operations = &self.history.operations;
        self.operations.iter().map(|n| (*n, &operations[*n]))
    }

    fn changes(&self) -> impl Iterator<Item = (usize, &Operation)> + Clone {
        self.iter().filter(|(_, operation)| operation.may_change())
    }

    fn name(&self) -> &str {
        let key = self.iter().next().map_or(0, |(_, o)| o.key);
        &self.history.keys[key]
    }

    /// Whether values of the key only grow, by `append` or `add`. Returns `None` if operations also write the key.
    fn only_grows(&self) -> Option<bool> {
        let mut changes = self.changes().map(|(_, operation)| operation);
        let first = changes.next().is_some_and(extends_value);
        changes
            .all(|operation| extends_value(operation) == first)
            .then_some(first)
    }

    fn mixed_updates(&self) -> Decision {
        Decision::undecided(format!(
            "key {:?} is both appended to and set, which is not judged",
            self.name()
        ))
    }

    fn ambiguous_texts(&self) -> Decision {
        Decision::undecided(format!(
            "key {:?} was appended to in texts that fit together \
            in several ways: which of them a read shows is unclear",
            self.name()
        ))
    }

    /// Whether two reads returned the same value. The order of elements does not count if the key holds a set.
    fn is_same_value(&self, a: &str, b: &str) -> bool {
        let is_set = || {
            let mut calls = self.iter().map(|(_, operation)| &operation.call);
            calls.clone().any(|call| matches!(call, Call::Add(_)))
                || calls.all(|call| *call == Call::Read)
        };
        let are_equal_sets = || set_elements(a).is_some_and(|set| Some(set) == set_elements(b));
        a == b || (are_equal_sets() && is_set())
    }

    /// Whether every operation that can have written `value` completed before the event `event`. A read has returned
    /// that value at the event `seen`, so no later write can be its source.
    fn is_older(&self, value: &str, event: usize, seen: usize) -> bool {
        let writes = self.writes.get(value);
        writes.is_none_or(|writes| writes.precede(event, seen))
    }

    /// Whether `value`, as read at the event `seen`, is certainly older than `write`, which replaces the key's value.
    fn predates(&self, value: &JsonText, seen: usize, write: &Operation) -> bool {
        match &write.call {
            Call::Write(written) | Call::Cas(_, written) => {
                written != value && self.is_older(value, write.invoked, seen)
            }
            Call::Delete => &**value != "null" && self.is_older(value, write.invoked, seen),
            Call::Read | Call::Append(_) | Call::Add(_) => false,
        }
    }

    fn appended_texts(&self) -> AppendedTexts<'_> {
        let texts = self.changes().filter_map(|(_, change)| match &change.call {
            Call::Append(text) => unquoted(text).filter(|text| !text.is_empty()),
            _ => None,
        });
        AppendedTexts::new(texts)
    }

    /// Passes each read and each operation that the same client completed before it to `contradiction`.
    fn check_sessions(
        &self,
        property: Property,
        mut contradiction: impl FnMut(&Operation, &Operation) -> Option<String>,
    ) -> Decision {
        let mut sessions: Map<&str, Vec<(usize, &Operation)>> = Map::default();
        for (number, operation) in self.iter() {
            if Instant::now() > self.deadline {
                return Decision::undecided("the search ran out of time");
            }
            let session = sessions.entry(&operation.process).or_default();
            if operation.read_value().is_some() {
                for (earlier_number, earlier) in session.iter() {
                    if certainly_precedes(earlier, operation)
                        && let Some(why) = contradiction(earlier, operation)
                    {
                        let operations = vec![*earlier_number, number];
                        return Decision::violated(property, operations, why);
                    }
                }
            }
            session.push((number, operation));
        }
        Decision::HOLDS
    }

    fn read_your_writes(&self) -> Decision {
        if self.only_grows().is_none() {
            return self.mixed_updates();
        }
        let texts = self.appended_texts();
        // The contents of the latest read, which is compared with all earlier writes of its client.
        let mut latest: Option<(usize, Contents)> = None;
        let mut is_ambiguous = false;
        let decision = self.check_sessions(Property::ReadYourWrites, |write, read| {
            let value = read.read_value().filter(|_| write.may_change())?;
            let is_stale = if extends_value(write) {
                if latest.as_ref().is_none_or(|(at, _)| *at != read.invoked) {
                    latest = Some((read.invoked, Contents::new(value, &texts)));
                }
                let (_, contents) = latest.as_ref()?;
                let shows = contents.show(&write.call, 1);
                is_ambiguous |= shows == Shows::Maybe;
                shows == Shows::No
            } else {
                self.predates(value, read.returned?, write)
            };
            is_stale
                .then(|| "the read shows what was there before the client's own write".to_owned())
        });
        match decision {
            Decision::Holds(_) if is_ambiguous => self.ambiguous_texts(),
            decision => decision,
        }
    }

    fn monotonic_reads(&self) -> Decision {
        let Some(only_grows) = self.only_grows() else {
            return self.mixed_updates();
        };
        self.check_sessions(Property::MonotonicReads, |first, second| {
            let (before, after) = (first.read_value()?, second.read_value()?);
            let is_stale = match only_grows {
                true => match (set_elements(before), set_elements(after)) {
                    (Some(before), Some(after)) => !before.is_subset(&after),
                    _ => !after.starts_with(before.trim_end_matches('"')) && &**before != "null",
                },
                false => self.is_replaced(before, after, second.returned?),
            };
            is_stale.then(|| "the second read shows what was there before the first".to_owned())
        })
    }

    /// Whether `after` is certainly older than `before`: all its writes completed before the first write of `before`
    /// was invoked. If no operation of the history wrote `before`, only the initial absence is certainly older.
    fn is_replaced(&self, before: &JsonText, after: &JsonText, seen: usize) -> bool {
        let is_older = match self.writes.get(&**before) {
            Some(writes) => self.is_older(after, writes.first_invoked(), seen),
            None => self.is_same_value(after, "null") && self.is_older(after, 0, seen),
        };
        !self.is_same_value(before, "null") && !self.is_same_value(before, after) && is_older
    }

    /// Returns the last read of each client, if it was invoked after the completion of all changes.
    fn final_reads(&self) -> Vec<FinalRead<'_>> {
        let last_change = self.changes().filter_map(|(_, o)| o.returned).max();
        let mut reads: Vec<FinalRead> = Vec::new();
        for (number, operation) in self.iter() {
            if let (Some(value), Some(returned)) = (operation.read_value(), operation.returned)
                && last_change.is_none_or(|last_change| last_change < operation.invoked)
            {
                reads.retain(|read| read.process != operation.process);
                reads.push(FinalRead {
                    number,
                    process: &operation.process,
                    invoked: operation.invoked,
                    returned,
                    value,
                });
            }
        }
        reads
    }

    fn eventual(&self) -> Decision {
        let reads = self.final_reads();
        let [first, rest @ ..] = &reads[..] else {
            return no_final_reads();
        };
        let different = rest
            .iter()
            .find(|read| !self.is_same_value(read.value, first.value));
        let has_unknown_change = self.changes().any(|(_, operation)| operation.is_unknown());
        match different {
            None => Decision::HOLDS,
            Some(_) if has_unknown_change => Decision::undecided(
                "final reads differ, but a write without an answer may have come between",
            ),
            Some(read) => Decision::violated(
                Property::Eventual,
                vec![first.number, read.number],
                "after the last write two clients read different values".to_owned(),
            ),
        }
    }

    fn no_lost_acks(&self) -> Decision {
        let Some(only_grows) = self.only_grows() else {
            return self.mixed_updates();
        };
        let reads = self.final_reads();
        if reads.is_empty() && self.changes().next().is_some() {
            return no_final_reads();
        }
        let texts = self.appended_texts();
        let with_contents = reads.into_iter().map(|read| {
            let contents = only_grows.then(|| Contents::new(read.value, &texts));
            (read, contents)
        });
        let reads: Vec<(FinalRead, Option<Contents>)> = with_contents.collect();
        let acknowledged = self.changes().filter(|(_, o)| !o.is_unknown());
        // A text that was appended twice must be there twice.
        let mut repetitions: Map<&Call, usize> = Map::default();
        let (mut is_ambiguous, mut lost) = (false, BTreeSet::new());
        for (number, write) in acknowledged {
            let times = repetitions.entry(&write.call).or_default();
            *times += 1;
            match self.visibility(&reads, write, *times) {
                Visibility::Lost { read } => lost.extend([number, read]),
                Visibility::Ambiguous => is_ambiguous = true,
                Visibility::Visible => {}
            }
        }
        losses(self.history, lost.into_iter().collect())
            .or_else(|| is_ambiguous.then(|| self.ambiguous_texts()))
            .unwrap_or(Decision::HOLDS)
    }

    /// Returns what the final reads say about an acknowledged write. A read that shows it outweighs reads that lack it
    /// and were invoked before that read completed.
    fn visibility(
        &self,
        reads: &[(FinalRead, Option<Contents>)],
        write: &Operation,
        times: usize,
    ) -> Visibility {
        let (mut last_lacking, mut last_showing, mut last_ambiguous) = (None, None, None);
        for (read, contents) in reads {
            let shows = match contents {
                Some(contents) => contents.show(&write.call, times),
                None if self.predates(read.value, read.returned, write) => Shows::No,
                None => Shows::Yes,
            };
            match shows {
                Shows::Yes => last_showing = last_showing.max(Some(read.returned)),
                Shows::No => last_lacking = last_lacking.max(Some((read.invoked, read.number))),
                Shows::Maybe => {
                    last_ambiguous = last_ambiguous.max(Some((read.invoked, read.returned)));
                }
            }
        }
        let is_after_showing = |invoked| last_showing.is_none_or(|returned| returned < invoked);
        let lacking = last_lacking.filter(|(invoked, _)| is_after_showing(*invoked));
        match (lacking, last_ambiguous) {
            (Some((_, read)), None) => Visibility::Lost { read },
            (Some((invoked, read)), Some((_, returned))) if returned < invoked => {
                Visibility::Lost { read }
            }
            (Some(_), Some(_)) => Visibility::Ambiguous,
            (None, Some((invoked, _))) if is_after_showing(invoked) => Visibility::Ambiguous,
            (None, _) => Visibility::Visible,
        }
    }
}

fn no_final_reads() -> Decision {
    Decision::undecided("a key was not read after its last write; add a final read of each key")
}

/// The last read of a client, after all changes of the key.
struct FinalRead<'a> {
    number: usize,
    process: &'a str,
    invoked: usize,
    returned: usize,
    value: &'a JsonText,
}

/// What final reads say about an acknowledged write.
enum Visibility {
    Visible,
    /// The last reads lack the write; `read` is one of them.
    Lost {
        read: usize,
    },
    Ambiguous,
}

/// The contents of a value that only grows.
enum Contents {
    Set(BTreeSet<String>),
    /// The appended texts, if there is only one way to split the value into them, and how often each occurs.
    Texts(Map<String, usize>),
    AmbiguousText(String),
    /// A value that neither `append` nor `add` can produce.
    Other,
}

/// Whether a value shows the effect of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Shows {
    Yes,
    No,
    Maybe,
}

impl Contents {
    fn new(value: &str, texts: &AppendedTexts) -> Contents {
        let Some(text) = unquoted(value) else {
            return match value {
                "null" => Contents::Texts(Map::default()),
                value => set_elements(value).map_or(Contents::Other, Contents::Set),
            };
        };
        let Some(pieces) = texts.split(text) else {
            return Contents::AmbiguousText(text.to_owned());
        };
        let mut counts = Map::default();
        for piece in pieces {
            *counts.entry(piece.to_owned()).or_default() += 1;
        }
        Contents::Texts(counts)
    }

    /// Whether the value contains what `times` operations with this call appended or added.
    fn show(&self, call: &Call, times: usize) -> Shows {
        let is_contained = match (call, self) {
            (Call::Append(text), _) if unquoted(text) == Some("") => true,
            (Call::Append(text), Contents::Texts(counts)) => {
                let count = unquoted(text).and_then(|text| counts.get(text));
                count.is_some_and(|count| *count >= times)
            }
            (Call::Append(text), Contents::AmbiguousText(value)) => {
                let may_contain = unquoted(text).is_some_and(|text| value.contains(text));
                return if may_contain { Shows::Maybe } else { Shows::No };
            }
            (Call::Add(element), Contents::Set(elements)) => elements.contains(&**element),
            _ => false,
        };
        if is_contained { Shows::Yes } else { Shows::No }
    }
}
