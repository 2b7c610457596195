//! Finds a write that the client sent again after a fault, although the first attempt had taken effect or may have.
//!
//! The next round of a loop, or the next test of a suite, looks like a repeat. So a write counts as repeated only if
//! the run has more of its kind than the *baseline*, which is the run without faults:
//!
//! ```text
//! baseline   INCR a   INCR a
//! run        INCR a   <fault>   INCR a              no repeat: the loop went on
//! run        INCR a   <fault>   INCR a   INCR a     a repeat
//! ```
//!
//! A command that ends early can therefore hide a repeat here. Its [`reaction`](super::reaction) still shows one.
//!
//! Two requests have one *shape* if they differ only in their values, like `INCR user:1` and `INCR user:2`. They are
//! *equal* if their values agree too.
//!
//! Effects are ordered: `Effect::None < Effect::Possible < Effect::Certain`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::hosts::cluster::requests::LoggedRequest;
use crate::model::wire::effect::{Access, Effect};
use crate::model::wire::triggers::{ClientRequest, Likeness};

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Repeat {
    /// The position of the first attempt in the run.
    pub(super) original: usize,
    /// Whether the first attempt has changed the data.
    pub(super) effect: Effect,
    /// Whether both attempts have changed the data. It is `Effect::None` if the server refused the second one, it found
    /// nothing to change, or it set the same values.
    pub(super) doubling: Effect,
    /// Whether the second attempt has set the same values again.
    pub(super) has_overwritten: bool,
}

impl Repeat {
    /// Returns the most harmful repeat, and among those the latest. The fault has hit the request at `faulted` in
    /// `run`.
    pub(super) fn find(
        run: &[LoggedRequest],
        faulted: usize,
        baseline: &[LoggedRequest],
    ) -> Option<Repeat> {
        let search = Search::new(run, faulted, baseline);

        (0..=faulted)
            .filter_map(|original| search.repeat_of(original))
            .max_by_key(|repeat| {
                (
                    repeat.doubling,
                    repeat.has_overwritten,
                    repeat.effect,
                    repeat.original,
                )
            })
    }
}

/// A run with a fault, and the counts that compare it with the baseline.
struct Search<'a> {
    run: &'a [LoggedRequest],
    /// The position of the request that the fault has hit.
    faulted: usize,
    /// The result of [`lasting_effects`] for `run`.
    effects: Vec<Effect>,
    after_fault: Counts,
    /// Counts the requests that have certainly changed the data.
    certain: Comparison,
    /// Counts those that certainly or possibly have.
    possible: Comparison,
    /// Counts all requests, since each has at least `Effect::None`.
    sent: Comparison,
}

impl<'a> Search<'a> {
    fn new(run: &'a [LoggedRequest], faulted: usize, baseline: &[LoggedRequest]) -> Search<'a> {
        let effects = lasting_effects(run);
        let baseline_effects = lasting_effects(baseline);
        let compare = |least: Effect| Comparison {
            run: Counts::with_effect(run, &effects, least),
            baseline: Counts::with_effect(baseline, &baseline_effects, least),
        };

        Search {
            run,
            faulted,
            after_fault: Counts::of(&run[faulted + 1..]),
            certain: compare(Effect::Certain),
            possible: compare(Effect::Possible),
            sent: compare(Effect::None),
            effects,
        }
    }

    /// Returns `None` unless the request at `original` is a write that the client has repeated.
    fn repeat_of(&self, original: usize) -> Option<Repeat> {
        let effect = self.effects[original];
        if effect == Effect::None {
            return None;
        }

        let second_effect = self.effect_of_second_attempt(original);
        let is_repeated = second_effect > Effect::None || self.is_resent_statement(original);
        if !is_repeated {
            return None;
        }

        // That both attempts have changed the data is only as certain as the less certain one.
        let has_overwritten = self.is_idempotent_retry(original);
        let doubling = if has_overwritten {
            Effect::None
        } else {
            effect.min(second_effect)
        };
        Some(Repeat {
            original,
            effect,
            doubling,
            has_overwritten,
        })
    }

    /// Returns `Effect::None` unless a second attempt has changed the data, or may have.
    fn effect_of_second_attempt(&self, original: usize) -> Effect {
        if self.shows_repeat(&self.certain, original) {
            Effect::Certain
        } else if self.shows_repeat(&self.possible, original) {
            Effect::Possible
        } else {
            Effect::None
        }
    }

    /// Whether `original` is an SQL statement that the fault has hit and the client sent again, with or without effect.
    ///
    /// An attempt without effect, such as an INSERT that violates a unique key, counts only in SQL. Elsewhere a client
    /// sends a request to one node after the other, until one accepts it.
    fn is_resent_statement(&self, original: usize) -> bool {
        let is_sql = self.run[original].request.sql.is_some();
        is_sql && self.is_hit(original) && self.shows_repeat(&self.sent, original)
    }

    /// Whether the request at `original` came again after the fault, and more often in all than in the baseline.
    fn shows_repeat(&self, comparison: &Comparison, original: usize) -> bool {
        let request = Fingerprint::of(&self.run[original].request);
        if self.after_fault.count_equal_to(request) > 0 && comparison.has_more_equal_to(request) {
            return true;
        }

        // A second attempt may have a new id, or a new time. So where the fault has hit, the shape is enough.
        self.is_hit(original)
            && self.after_fault.count_of_shape(request.shape) > 0
            && comparison.has_more_of_shape(request.shape)
    }

    /// Whether the fault has hit the request at `position`, or another one of its transaction.
    fn is_hit(&self, position: usize) -> bool {
        let transaction = self.run[position].transaction();

        position == self.faulted
            || (transaction.is_some() && transaction == self.run[self.faulted].transaction())
    }

    /// Whether the write at `original` came again only to set what was already there, as a second `SET a 1` does.
    fn is_idempotent_retry(&self, original: usize) -> bool {
        let request = &self.run[original].request;
        if request.access != Access::Overwrites {
            return false;
        }

        let retried = Fingerprint::of(request);
        let first_after_fault = self.faulted + 1;
        let earlier = self.writes_to_same_key(request, 0..first_after_fault);
        let earlier = BTreeSet::from_iter(earlier);

        for write in self.writes_to_same_key(request, first_after_fault..self.run.len()) {
            // A retry after a new write would undo that write, as in `SET a 1`, fault, `SET a 2`, `SET a 1`.
            if !earlier.contains(&write) {
                return false;
            }
            if write == retried {
                return true;
            }
        }
        false
    }

    /// Returns the requests at `positions` that have the key and the path of `request`, and may have changed the data.
    fn writes_to_same_key(
        &self,
        request: &ClientRequest,
        positions: Range<usize>,
    ) -> Vec<Fingerprint> {
        positions
            .filter(|position| self.effects[*position] > Effect::None)
            .map(|position| &self.run[position].request)
            .filter(|other| other.key == request.key && other.path == request.path)
            .map(Fingerprint::of)
            .collect()
    }
}

/// Returns for each request whether it made a change that lasts. One inside a transaction lasts only with its commit.
pub(super) fn lasting_effects(log: &[LoggedRequest]) -> Vec<Effect> {
    // In a transaction, only the commit has an `effect()`. `on_rows` tells whether a statement changed rows before it.
    let committed: BTreeSet<_> = log
        .iter()
        .filter(|logged| logged.request.effect() > Effect::None)
        .filter_map(LoggedRequest::transaction)
        .collect();

    let mut used_keys = BTreeSet::new();
    let mut effects = Vec::new();
    for logged in log {
        effects.push(match logged.transaction() {
            Some(transaction) if committed.contains(&transaction) => logged.effect.on_rows,
            Some(_) => Effect::None,
            None => deduplicated_effect(&logged.request, &mut used_keys),
        });
    }

    for undone in (0..log.len()).flat_map(|position| undone_by(log, position)) {
        effects[undone] = Effect::None;
    }
    effects
}

/// Returns the positions of the statements that the request at `position` undoes. A rollback to a savepoint undoes the
/// last statements of its transaction. Any other request undoes none.
fn undone_by(log: &[LoggedRequest], position: usize) -> Vec<usize> {
    let rollback = &log[position];

    (0..position)
        .rev()
        .filter(|earlier| log[*earlier].transaction() == rollback.transaction())
        .take(rollback.effect.undone as usize)
        .collect()
}

/// A service answers a known idempotency key with its first response, so that shows no new effect.
fn deduplicated_effect(request: &ClientRequest, used_keys: &mut BTreeSet<u64>) -> Effect {
    let effect = request.effect();
    if effect > Effect::None
        && let Some(key) = request.likeness.idempotency_key
        && !used_keys.insert(key)
    {
        return Effect::None;
    }
    effect
}

/// The hashes that equal requests share.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Fingerprint {
    shape: u64,
    values: u64,
}

impl Fingerprint {
    fn of(request: &ClientRequest) -> Fingerprint {
        // The key of a statement is its table, which belongs to its shape.
        let key = if request.sql.is_some() {
            None
        } else {
            request.key.as_ref()
        };

        Fingerprint {
            shape: request.shape(),
            values: Likeness::hash((key, request.likeness.values)),
        }
    }
}

/// How often each request occurs: by its shape, and then by its values.
struct Counts(BTreeMap<u64, BTreeMap<u64, usize>>);

impl Counts {
    fn of<'a>(requests: impl IntoIterator<Item = &'a LoggedRequest>) -> Counts {
        let mut shapes: BTreeMap<u64, BTreeMap<u64, usize>> = BTreeMap::new();
        for logged in requests {
            let Fingerprint { shape, values } = Fingerprint::of(&logged.request);
            *shapes.entry(shape).or_default().entry(values).or_default() += 1;
        }
        Counts(shapes)
    }

    /// Counts the requests of `log` whose entry in `effects` is at least `least`.
    fn with_effect(log: &[LoggedRequest], effects: &[Effect], least: Effect) -> Counts {
        let counted = log
            .iter()
            .zip(effects)
            .filter(|(_, effect)| **effect >= least);
        Counts::of(counted.map(|(logged, _)| logged))
    }

    fn count_equal_to(&self, request: Fingerprint) -> usize {
        let by_values = self.0.get(&request.shape);
        let count = by_values.and_then(|counts| counts.get(&request.values));
        count.copied().unwrap_or(0)
    }

    fn count_of_shape(&self, shape: u64) -> usize {
        self.0.get(&shape).map_or(0, |counts| counts.values().sum())
    }

    /// Returns the count of the most frequent request with this `shape`, if there is any.
    fn max_count_of_shape(&self, shape: u64) -> Option<usize> {
        self.0.get(&shape)?.values().copied().max()
    }
}

/// The same counts for both runs. A request that occurs once is no repeat, even if the baseline lacks it.
struct Comparison {
    run: Counts,
    baseline: Counts,
}

impl Comparison {
    fn has_more_equal_to(&self, request: Fingerprint) -> bool {
        let expected = match self.baseline.count_equal_to(request) {
            // Values that the baseline lacks are random, and may occur as often as any values of their shape did there.
            0 => self.baseline.max_count_of_shape(request.shape).unwrap_or(1),
            count => count,
        };
        self.run.count_equal_to(request) > expected
    }

    fn has_more_of_shape(&self, shape: u64) -> bool {
        self.run.count_of_shape(shape) > self.baseline.count_of_shape(shape).max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::external::points::test_log::{log, position_of_fault};
    use Effect::{Certain, Possible};

    /// Takes two logs as [`log`] does. Returns the position of the original, and the doubling.
    fn find(baseline: &str, run: &str) -> Option<(usize, Effect)> {
        let repeat = Repeat::find(&log(run), position_of_fault(run), &log(baseline))?;
        Some((repeat.original, repeat.doubling))
    }

    #[test]
    fn write_is_repeated_only_if_the_run_has_more_of_it() {
        for (baseline, run, expected) in [
            ("INCR a, INCR a", "INCR a !, INCR a", None),
            (
                "INCR a, INCR a",
                "INCR a !, INCR a, INCR a",
                Some((0, Certain)),
            ),
            ("INCR a", "INCR a ! maybe, INCR a", Some((0, Possible))),
            ("INCR a", "INCR a ! failed, INCR a", None),
            ("INCR a", "INCR a !, INCR a failed", None),
            (
                "INCR a, GET a",
                "INCR a, GET a !, INCR a",
                Some((0, Certain)),
            ),
            // New values count only for the request that the fault has hit.
            ("INCR a =1", "INCR a =2 !, INCR a =3", Some((0, Certain))),
            ("INCR a =1, GET a", "INCR a =2, GET a !, INCR a =3", None),
        ] {
            assert_eq!(find(baseline, run), expected, "{run}");
        }
    }

    #[test]
    fn idempotent_retry_doubles_nothing() {
        for (baseline, run, expected) in [
            ("PUT a =1", "PUT a =1 !, PUT a =1", Some((0, Effect::None))),
            (
                "PUT a =1, PUT a =2",
                "PUT a =1 !, PUT a =2, PUT a =1",
                Some((0, Certain)),
            ),
            ("POST a #7", "POST a #7 !, POST a #7", None),
        ] {
            assert_eq!(find(baseline, run), expected, "{run}");
        }
    }

    #[test]
    fn statement_counts_only_if_its_transaction_commits() {
        for (run, expected) in [
            (
                "INSERT t @1, COMMIT t @1 !, INSERT t @2, COMMIT t @2",
                Some((0, Certain)),
            ),
            (
                "INSERT t @1, COMMIT t @1 !, INSERT t @2 failed",
                Some((0, Effect::None)),
            ),
            ("INSERT t @1 !, INSERT t @2, COMMIT t @2", None),
            (
                "INSERT t @1, ROLLBACK t @1, COMMIT t @1 !, INSERT t @2, COMMIT t @2",
                None,
            ),
        ] {
            assert_eq!(find("INSERT t @1, COMMIT t @1", run), expected, "{run}");
        }
    }
}
