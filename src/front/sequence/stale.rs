//! Finds stale reads: those that miss a write which was acknowledged before they began.
//!
//! A read that returns another value than that write is stale only if we know that its value is older. So this may miss
//! a stale read under concurrent writes, and never calls a correct read stale.

use std::collections::BTreeMap;

use crate::front::sequence::run::{Gap, Operation, OperationOutcome, Run};
use crate::model::recording::CallKind;

/// The writes of a run that may have had an effect: by key, and in the order in which they began.
pub(super) struct Writes<'a> {
    run: &'a Run,
    of_key: BTreeMap<&'a str, Vec<&'a Operation>>,
}

impl<'a> Writes<'a> {
    pub(super) fn of(run: &'a Run) -> Writes<'a> {
        let mut of_key: BTreeMap<&str, Vec<&Operation>> = BTreeMap::new();
        for write in &run.operations {
            if let Some(key) = &write.key
                && !write.is_read()
                && write.outcome != OperationOutcome::Refused
            {
                of_key.entry(key).or_default().push(write);
            }
        }

        for writes in of_key.values_mut() {
            writes.sort_by_key(|write| write.invoked);
        }
        Writes { run, of_key }
    }

    /// Returns the latest acknowledged write that `read` has missed.
    pub(super) fn missed_by(&self, read: &Operation) -> Option<&'a Operation> {
        // Two long keys may have the same beginning.
        let key = read.key.as_deref().filter(|key| !key.ends_with('…'))?;
        let is_answered = read.is_read() && read.outcome == OperationOutcome::Done;
        if !is_answered || !read.values.is_empty() {
            return None;
        }

        let writes = self.of_key.get(key)?;
        let writes = &writes[..writes.partition_point(|write| Some(write.invoked) < read.ended)];

        // The response to a deduplicated retry names the entry of the first attempt.
        let has_own_effect =
            |write: &Operation| write.version.is_none() || write.entry == write.version;
        let latest = writes
            .iter()
            .rfind(|write| precedes(self.run, write, read) && has_own_effect(write))?;

        returns_older(self.run, read, latest, writes).then_some(*latest)
    }
}

fn precedes(run: &Run, write: &Operation, later: &Operation) -> bool {
    let answered_at = run.answered_at(write);

    write.outcome == OperationOutcome::Done && answered_at.is_some_and(|at| at < later.invoked)
}

fn returns_older(run: &Run, read: &Operation, write: &Operation, writes: &[&Operation]) -> bool {
    // No client can tell an older write of the same value from this one.
    if read.value.is_some() && read.value == write.value {
        return false;
    }

    // One leader has put both into its log.
    if let Some((found, written)) = read.version.as_ref().zip(write.version.as_ref())
        && found.same_origin(written)
    {
        return found.index < written.index;
    }

    let is_absent = read.status == Some(404);
    let is_source = |source: &&&Operation| match (&read.version, &source.entry) {
        _ if is_absent => source.call == Some(CallKind::Delete),
        (Some(found), Some(entry)) => found == entry,
        _ => source.call != Some(CallKind::Delete) && source.value == read.value,
    };

    // The source of a correct read is among the latest writes, so this rarely visits them all.
    let mut sources = writes.iter().rev().filter(is_source).peekable();
    let has_source = sources.peek().is_some();

    // A key is absent at first. Any other result needs a known source, and a write that was left out could be one.
    let has_all_writes = !run.gaps.iter().any(|(_, gap)| {
        matches!(
            gap,
            Gap::Busy {
                operations: 1..,
                ..
            }
        )
    });
    let is_known = if read.version.is_some() {
        has_source
    } else {
        has_all_writes && (is_absent || has_source)
    };
    is_known && sources.all(|source| precedes(run, source, write))
}
