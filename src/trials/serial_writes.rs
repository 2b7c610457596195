//! Applies `model::stale_read` for a client that has one write of a key in flight at a time, and reads after it. Such a
//! client needs no clock: the order of its writes is the time.

use crate::model::stale_read::{Content, Read, Write};
use crate::model::wire::outcome::Outcome;

/// The writes of one key, in their order. A value of `None` stands for an absent key.
#[derive(Default)]
pub(crate) struct SerialWrites(Vec<Write>);

impl SerialWrites {
    pub(crate) fn add(&mut self, value: Option<&str>, outcome: Outcome) {
        let invoked = self.now();
        let acknowledged = match outcome {
            Outcome::Done => Some(invoked + 1),
            Outcome::Unknown => None,
            Outcome::NotDone => return,
        };

        self.0.push(Write {
            content: content(value),
            invoked,
            acknowledged,
            entry: None,
            version: None,
        });
    }

    /// Whether a read after all these writes is stale if it returns `value`.
    pub(crate) fn is_stale(&self, value: Option<&str>) -> bool {
        let read = Read {
            content: content(value),
            invoked: self.now(),
            ended: self.now(),
            version: None,
        };

        read.missed(&self.0).is_some()
    }

    /// Each write takes two moments: its request, and its response.
    fn now(&self) -> u64 {
        2 * self.0.len() as u64
    }
}

fn content(value: Option<&str>) -> Content {
    match value {
        Some(value) => Content::Value(Some(value.to_owned())),
        None => Content::Absent,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_value_from_before_the_last_acknowledged_write_is_stale() {
        let mut writes = SerialWrites::default();
        assert!(!writes.is_stale(None));

        writes.add(Some("old"), Outcome::Done);
        writes.add(Some("late"), Outcome::Unknown);
        writes.add(Some("new"), Outcome::Done);
        writes.add(Some("refused"), Outcome::NotDone);

        let reads = [None, Some("old"), Some("late"), Some("new")];
        assert_eq!(
            reads.map(|value| writes.is_stale(value)),
            [true, true, false, false]
        );
    }
}
