//! Adds up writes or entries for a while, because a record for each would flood the log.

use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};

#[derive(Debug)]
pub(super) struct Sum {
    pub(super) count: u64,
    pub(super) first: SystemTime,
    pub(super) last: SystemTime,
}

#[derive(Debug)]
pub(super) struct Sums<K> {
    open: BTreeMap<K, Sum>,
    due: Option<Instant>,
}

impl<K> Default for Sums<K> {
    fn default() -> Sums<K> {
        Sums {
            open: BTreeMap::new(),
            due: None,
        }
    }
}

impl<K: Ord> Sums<K> {
    /// Adds to a sum. All sums are due `wait` after the first addition.
    pub(super) fn add(&mut self, key: K, count: u64, time: SystemTime, wait: Duration) {
        self.due.get_or_insert_with(|| Instant::now() + wait);

        let sum = self.open.entry(key).or_insert(Sum {
            count: 0,
            first: time,
            last: time,
        });
        sum.count += count;
        sum.last = time;
    }

    pub(super) fn due(&self) -> Option<Instant> {
        self.due
    }

    pub(super) fn is_due(&self) -> bool {
        self.due.is_some_and(|due| due <= Instant::now())
    }

    pub(super) fn take(&mut self) -> Vec<(K, Sum)> {
        Vec::from_iter(std::mem::take(self).open)
    }
}
