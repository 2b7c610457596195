//! Finds the routine among the messages of other programs. A diagram that is too long omits that first.
//!
//! Our own nodes mark their idle heartbeats. For other programs, only repetition tells a heartbeat from an election: a
//! round is routine if it is in a loop, or if all its kinds of arrows have occurred since the last milestone.

use std::collections::BTreeSet;

use crate::front::sequence::rounds::Round;
use crate::front::sequence::row::{Row, Subject};

pub(super) fn rounds(rows: &[Row]) -> BTreeSet<Round> {
    let mut seen = BTreeSet::new();
    let mut routine = BTreeSet::new();
    let mut new = BTreeSet::new();

    for row in rows {
        if row.subject >= Subject::Milestone {
            seen.clear();
        }
        if row.http.is_none() {
            continue;
        }

        let is_first = seen.insert((row.place, &row.kind));
        if is_first && row.repeat.is_none() {
            new.insert(row.round);
        } else {
            routine.insert(row.round);
        }
    }
    &routine - &new
}
