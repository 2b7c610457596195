//! The keys of the traffic, and what a read of each may return.
//!
//! Each key has one write in flight, and its values rise. So a value below the last acknowledged one is stale. The
//! exception is the value of a write with an unknown outcome, because that write may take effect at any later time.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::base::sync::Mutex;
use crate::base::value::Key;
use crate::model::wire::data::load_key_prefix;
use crate::model::wire::outcome::Outcome;
use crate::trials::serial_writes::SerialWrites;

/// There are more keys only if more writes are in flight.
const FEWEST_KEYS: usize = 5;

const MOST_UNKNOWN_VALUES: usize = 1000;

pub(super) struct Keys {
    /// Its random part keeps the keys apart from those of the user, and from those of other traffic.
    prefix: String,
    pool: Mutex<Pool>,
}

#[derive(Default)]
struct Pool {
    /// The keys without a write in flight. The first has waited longest.
    idle: VecDeque<Arc<OwnKey>>,
    created: usize,
    last_value: u64,
}

pub(super) struct OwnKey {
    pub(super) name: Key,
    pub(super) writes: Mutex<Writes>,
}

/// The values begin at 1, so 0 stands for a key that does not exist.
#[derive(Default)]
pub(super) struct Writes {
    pub(super) acknowledged: u64,
    unknown: VecDeque<u64>,
    /// The highest value that has left `unknown` to make room.
    forgotten: Option<u64>,
}

impl Writes {
    pub(super) fn add_unknown(&mut self, value: u64) {
        self.unknown.push_back(value);
        if self.unknown.len() > MOST_UNKNOWN_VALUES {
            self.forgotten = self.unknown.pop_front();
        }
    }

    /// Whether a read that began after the acknowledgement of `expected` is stale if it returns `value`.
    pub(super) fn is_stale(&self, value: u64, expected: u64) -> bool {
        let may_be_forgotten = value > 0 && self.forgotten.is_some_and(|last| value <= last);
        let may_be_late = may_be_forgotten || self.unknown.contains(&value);
        let outcome = if may_be_late {
            Outcome::Unknown
        } else {
            Outcome::Done
        };

        // A load keeps no history, and only two of its writes matter. A higher value is that of a later write.
        let text = |value: u64| (value > 0).then(|| value.to_string());
        let mut writes = SerialWrites::default();
        if (1..expected).contains(&value) {
            writes.add(text(value).as_deref(), outcome);
        }
        writes.add(text(expected).as_deref(), Outcome::Done);

        writes.is_stale(text(value).as_deref())
    }
}

impl Keys {
    pub(super) fn new() -> Keys {
        let random = getrandom::u32().unwrap_or(std::process::id());
        let prefix = load_key_prefix(random);

        Keys {
            prefix,
            pool: Mutex::default(),
        }
    }

    pub(super) fn prefix(&self) -> &str {
        &self.prefix
    }

    /// Returns a key and its next value. No other write gets the key until it is given back.
    pub(super) fn take(&self) -> (Arc<OwnKey>, u64) {
        let mut pool = self.pool.lock();
        pool.last_value += 1;

        if pool.created >= FEWEST_KEYS
            && let Some(key) = pool.idle.pop_front()
        {
            return (key, pool.last_value);
        }

        pool.created += 1;
        let key = OwnKey {
            name: Key::new(&format!("{}{}", self.prefix, pool.created)),
            writes: Mutex::default(),
        };
        (Arc::new(key), pool.last_value)
    }

    pub(super) fn give_back(&self, key: Arc<OwnKey>) {
        self.pool.lock().idle.push_back(key);
    }

    /// Returns the keys of stopped traffic that the store may hold.
    pub(super) fn written(&self) -> Vec<Key> {
        let may_exist = |key: &&Arc<OwnKey>| {
            let writes = key.writes.lock();
            writes.acknowledged > 0 || !writes.unknown.is_empty()
        };

        let pool = self.pool.lock();
        let written = pool.idle.iter().filter(may_exist);
        written.map(|key| key.name.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn older_value_is_stale_unless_its_write_may_have_come_late() {
        let mut writes = Writes::default();
        writes.add_unknown(3);

        let is_stale = [0, 2, 3, 4, 5].map(|value| writes.is_stale(value, 4));

        assert_eq!(is_stale, [true, true, false, false, false]);
    }
}
