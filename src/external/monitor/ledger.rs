//! The latest writes that passed our clients, and what the present value of a key says about them.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::SystemTime;

use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::model::recording::shorten;
use crate::model::wire::outcome::Outcome;
use crate::stores::bytes::{compact, to_stored};

const MAX_BYTES: usize = 16 << 20;

/// The memory of a write besides its key, with the beginning of its value and its share of the maps.
const WRITE_BYTES: usize = 400;

#[derive(Default)]
pub(super) struct Ledger {
    /// Orders the beginnings and acknowledgements of writes.
    clock: u64,
    /// The writes that may have taken effect, by key and number.
    writes: BTreeMap<(Key, u64), Write>,
    /// Oldest first.
    order: VecDeque<(Key, u64)>,
    bytes: usize,
    /// How many acknowledged writes made room for later ones.
    pub(super) forgotten: u64,
}

#[derive(Clone)]
pub(super) struct Write {
    pub(super) key: Key,
    /// The ledger's clock when the write began.
    pub(super) number: u64,
    pub(super) node: NodeId,
    /// The beginning of the value; none for a delete.
    pub(super) preview: Option<String>,
    pub(super) began: SystemTime,
    /// The ledger's clock and the time. Without them, the write may take effect at any time.
    pub(super) acknowledged: Option<(u64, SystemTime)>,
    digest: Option<u64>,
    /// Whether the store was found without it, so that it needs no further check.
    is_closed: bool,
}

/// What the value of a key says about an acknowledged write.
#[derive(Debug, PartialEq)]
pub(super) enum Comparison {
    /// The value comes from this write, or from one that may have followed it.
    Kept,
    /// The key is absent, or has the value of an earlier write.
    RolledBack,
    /// No known write has this value.
    Foreign,
}

pub(super) fn digest(value: &Value) -> u64 {
    let mut hasher = DefaultHasher::new();
    // A store that parses JSON returns it in its own spelling.
    to_stored(&compact(value)).hash(&mut hasher);
    hasher.finish()
}

fn size(key: &Key) -> usize {
    WRITE_BYTES + key.as_str().len()
}

impl Ledger {
    /// Adds a put, or without a value a delete, before it is sent. Returns its number.
    pub(super) fn begin(&mut self, node: &NodeId, key: &Key, value: Option<&Value>) -> u64 {
        self.clock += 1;
        let write = Write {
            key: key.clone(),
            number: self.clock,
            node: node.clone(),
            preview: value.map(|value| shorten(value.as_str())),
            began: SystemTime::now(),
            acknowledged: None,
            digest: value.map(digest),
            is_closed: false,
        };
        self.writes.insert((key.clone(), self.clock), write);
        self.order.push_back((key.clone(), self.clock));
        self.bytes += size(key);
        self.shrink();
        self.clock
    }

    fn shrink(&mut self) {
        while self.bytes > MAX_BYTES
            && let Some(oldest) = self.order.pop_front()
        {
            self.bytes -= size(&oldest.0);
            let write = self.writes.remove(&oldest);
            self.forgotten += u64::from(write.is_some_and(|write| write.acknowledged.is_some()));
        }
    }

    pub(super) fn end(&mut self, key: &Key, number: u64, outcome: Outcome) {
        let id = (key.clone(), number);
        self.clock += 1;
        match (outcome, self.writes.get_mut(&id)) {
            (Outcome::Done, Some(write)) => {
                write.acknowledged = Some((self.clock, SystemTime::now()))
            }
            (Outcome::NotDone, _) => drop(self.writes.remove(&id)),
            _ => {}
        }
    }

    /// Ends the checks of the writes that `key` has had up to the number `last`.
    pub(super) fn close(&mut self, key: &Key, last: u64) {
        for (_, write) in self
            .writes
            .range_mut((key.clone(), 0)..=(key.clone(), last))
        {
            write.is_closed = true;
        }
    }

    /// Returns the latest acknowledged write of each key, unless it is closed. Earlier ones were overwritten.
    pub(super) fn latest(&self) -> impl Iterator<Item = &Write> {
        let mut key = None;
        let writes = self.writes.values().rev();
        writes
            .filter(|write| write.acknowledged.is_some())
            .filter(move |write| key.replace(&write.key) != Some(&write.key))
            .filter(|write| !write.is_closed)
    }

    /// Compares `write` with the digest of the value that the store holds.
    pub(super) fn compare(&self, write: &Write, stored: Option<u64>) -> Comparison {
        let id = |number| (write.key.clone(), number);
        let all = || {
            self.writes
                .range(id(0)..=id(u64::MAX))
                .map(|(_, other)| other)
        };
        let latest = all().rfind(|other| other.acknowledged.is_some());
        let is_latest =
            latest.is_some_and(|latest| latest.number == write.number && !latest.is_closed);
        let sources = || all().filter(|other| other.digest == stored);
        let may_follow = |other: &Write| {
            other
                .acknowledged
                .is_none_or(|(clock, _)| clock > write.number)
        };
        if !is_latest || sources().any(may_follow) {
            Comparison::Kept
        } else if stored.is_none() || sources().next().is_some() {
            Comparison::RolledBack
        } else {
            Comparison::Foreign
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Comparison::{Foreign, Kept, RolledBack};
    use super::Outcome::{Done, NotDone, Unknown};
    use super::*;

    fn begin(ledger: &mut Ledger, key: &Key, value: Option<&str>) -> u64 {
        ledger.begin(&NodeId::nth(1), key, value.map(Value::string).as_ref())
    }

    fn compare(ledger: &Ledger, stored: Option<&str>) -> Comparison {
        let stored = stored.map(|text| digest(&Value::string(text)));
        ledger.compare(ledger.latest().next().unwrap(), stored)
    }

    #[test]
    fn only_an_earlier_state_counts_as_rolled_back() {
        let (a, b) = (Some("a"), Some("b"));
        for (writes, stored, expected) in [
            ([(a, Done), (b, Done)], b, Kept),
            ([(a, Done), (b, Done)], a, RolledBack),
            ([(a, Done), (b, Done)], None, RolledBack),
            ([(a, Done), (b, Done)], Some("c"), Foreign),
            ([(a, Done), (None, Done)], None, Kept),
            ([(a, Done), (None, Done)], a, RolledBack),
            ([(a, Done), (None, Unknown)], None, Kept),
            ([(a, Done), (None, NotDone)], None, RolledBack),
            ([(a, Unknown), (b, Done)], a, Kept),
            ([(a, Done), (b, Unknown)], a, Kept),
        ] {
            let (mut ledger, key) = (Ledger::default(), Key::new("k"));
            for (value, outcome) in writes {
                let number = begin(&mut ledger, &key, value);
                ledger.end(&key, number, outcome);
            }
            assert_eq!(compare(&ledger, stored), expected, "{writes:?} {stored:?}");
        }
    }

    #[test]
    fn either_of_two_concurrent_writes_may_win() {
        let (mut ledger, key) = (Ledger::default(), Key::new("k"));
        for number in ["a", "b"].map(|value| begin(&mut ledger, &key, Some(value))) {
            ledger.end(&key, number, Done);
        }
        assert_eq!(
            ["a", "b"].map(|value| compare(&ledger, Some(value))),
            [Kept, Kept]
        );
    }

    #[test]
    fn oldest_writes_make_room_and_are_counted() {
        let mut ledger = Ledger::default();
        for index in 0..5000 {
            let key = Key::new(&format!("{index:<4000}"));
            let number = begin(&mut ledger, &key, None);
            ledger.end(&key, number, Done);
        }
        let kept = ledger.latest().count();
        assert_eq!(kept, MAX_BYTES / (4000 + WRITE_BYTES));
        assert_eq!(ledger.forgotten, 5000 - kept as u64);
    }
}
