//! Finds the writes that get no fault, because only the first run on a shared server makes them.
//!
//! ```text
//! first run    EXISTS paid   INCRBY charged   SET paid   GET charged
//! baseline     EXISTS paid                               GET charged
//! ```
//!
//! The points come from the baseline, since each later run finds the order paid too.

use std::collections::BTreeSet;
use std::fmt;

use crate::base::text::join;
use crate::external::sweep::reaction::is_same;
use crate::external::sweep::repeats::lasting_effects;
use crate::hosts::cluster::requests::LoggedRequest;
use crate::model::wire::effect::Effect;
use crate::model::wire::triggers::ClientRequest;

/// A report names so many of them.
const NAMED_WRITES: usize = 5;

pub(super) struct UntriedWrites<'a> {
    /// One of each shape, in their order.
    writes: Vec<&'a ClientRequest>,
    /// Whether the baseline changes no data at all.
    pub(super) are_all: bool,
}

impl<'a> UntriedWrites<'a> {
    /// Returns `None` if the `baseline` has each kind of write that the `first` run has.
    pub(super) fn of(first: &'a [LoggedRequest], baseline: &[LoggedRequest]) -> Option<Self> {
        let tried = writes_of(baseline);
        let mut shapes = BTreeSet::from_iter(tried.iter().map(|write| write.shape()));

        let mut writes = writes_of(first);
        writes.retain(|write| shapes.insert(write.shape()));
        // Only the first run sends the text of a script. Later ones send its hash.
        writes.retain(|write| !tried.iter().any(|other| is_same(write, other)));
        if writes.is_empty() {
            return None;
        }

        // A `CREATE TABLE IF NOT EXISTS` is no work of the application.
        let changes_schema =
            |write: &&ClientRequest| write.sql.as_ref().is_some_and(|sql| sql.changes_schema);
        Some(UntriedWrites {
            are_all: tried.iter().all(changes_schema),
            writes,
        })
    }
}

/// Returns the requests that have changed the data, or may have.
pub(super) fn writes_of(log: &[LoggedRequest]) -> Vec<&ClientRequest> {
    let mut writes = Vec::new();

    for (logged, effect) in log.iter().zip(lasting_effects(log)) {
        let request = &logged.request;

        // A command between `MULTI` and `EXEC` has no outcome of its own.
        let is_queued = request.outcome.is_none() && !request.is_read();
        if effect > Effect::None || is_queued || request.is_turn() {
            writes.push(request);
        }
    }
    writes
}

impl fmt::Display for UntriedWrites<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&join(self.writes.iter().take(NAMED_WRITES), ", "))?;

        match self.writes.len().saturating_sub(NAMED_WRITES) {
            0 => Ok(()),
            more => write!(f, ", and {more} more"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::UntriedWrites;
    use crate::external::points::test_log::log;

    #[test]
    fn write_is_untried_if_the_baseline_has_none_of_its_shape() {
        for (first, baseline, expected) in [
            ("INCR order:1", "INCR order:2", None),
            ("EVAL a", "EVALSHA a", None),
            ("GET a, GET b", "GET a", None),
            ("GET a, INCR b, INCR b", "GET a", Some(("INCR b", true))),
            ("SETNX a", "SETNX a failed", Some(("SETNX a", true))),
            ("INCR a, SET b", "SET b", Some(("INCR a", false))),
        ] {
            let first_log = log(first);
            let untried = UntriedWrites::of(&first_log, &log(baseline));

            let found = untried.map(|untried| (untried.to_string(), untried.are_all));
            let expected = expected.map(|(names, are_all)| (names.to_owned(), are_all));
            assert_eq!(found, expected, "{first}");
        }
    }
}
