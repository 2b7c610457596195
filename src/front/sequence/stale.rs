//! Finds stale reads: those that miss a write which was acknowledged before they began.
//!
//! A read that returns another value than that write is stale only if we know that its value is older. So this may miss
//! a stale read under concurrent writes, and never calls a correct read stale.

use crate::front::sequence::run::{Gap, Operation, OperationOutcome, Run};
use crate::model::recording::fields::CallKind;

/// Returns the latest acknowledged write that `read` has missed.
pub(super) fn missed_write<'a>(run: &'a Run, read: &Operation) -> Option<&'a Operation> {
    // Two long keys may have the same beginning.
    let has_whole_key = read.key.as_ref().is_some_and(|key| !key.ends_with('…'));
    let is_answered = read.call == Some(CallKind::Get) && read.outcome == OperationOutcome::Done;
    if !has_whole_key || !is_answered || !read.values.is_empty() {
        return None;
    }

    let writes = Vec::from_iter(run.operations.iter().filter(|other| {
        other.key == read.key
            && other.call != Some(CallKind::Get)
            && other.outcome != OperationOutcome::Refused
            && Some(other.invoked) < read.ended
    }));

    // The response to a deduplicated retry names the entry of the first attempt.
    let has_own_effect =
        |write: &Operation| write.version.is_none() || write.entry == write.version;
    let earlier = writes
        .iter()
        .filter(|write| precedes(run, write, read) && has_own_effect(write));
    let latest = earlier.max_by_key(|write| write.invoked)?;

    returns_older(run, read, latest, &writes).then_some(*latest)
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
    let sources =
        Vec::from_iter(
            writes
                .iter()
                .filter(|source| match (&read.version, &source.entry) {
                    _ if is_absent => source.call == Some(CallKind::Delete),
                    (Some(found), Some(entry)) => found == entry,
                    _ => source.call != Some(CallKind::Delete) && source.value == read.value,
                }),
        );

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
        !sources.is_empty()
    } else {
        has_all_writes && (is_absent || !sources.is_empty())
    };
    is_known && sources.iter().all(|source| precedes(run, source, write))
}
