//! The states that the search has visited, each as its fingerprint and the budget that its path has spent.
//!
//! A state must be expanded again if a later path reaches it with more of some budget left. One path may have spent a
//! crash and another a timeout, so a state can have several entries.
//!
//! This is most of the memory of a search. So it is a hash table with linear probing in two flat lists: 20 bytes a
//! slot, and 27 to 53 bytes a state.

use crate::sim::model_check::bounds::BudgetUsed;

const FIRST_SLOTS: usize = 1 << 16;

/// The key of a free slot.
const FREE: u128 = 0;

/// Added to the key of a state for each further entry. Any large odd number would do.
const KEY_STEP: u128 = 0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835;

#[derive(Debug)]
pub(super) struct Visited {
    /// Its length is a power of two.
    keys: Vec<u128>,
    /// The [`BudgetUsed`] of each slot.
    spent: Vec<u32>,
    len: usize,
}

impl Visited {
    pub(super) fn new() -> Visited {
        Visited {
            keys: vec![FREE; FIRST_SLOTS],
            spent: vec![0; FIRST_SLOTS],
            len: 0,
        }
    }

    /// Adds a state, unless a path that had spent at most as much of everything has reached it. Returns whether it did.
    #[inline]
    pub(super) fn insert(&mut self, mut key: u128, spent: BudgetUsed) -> bool {
        loop {
            // No entry may look like a free slot.
            let stored_key = key.max(FREE + 1);

            let slot = self.find(stored_key);
            if self.keys[slot] == FREE {
                self.fill(slot, stored_key, spent);
                return true;
            }
            if BudgetUsed(self.spent[slot]).is_at_most(spent) {
                return false;
            }
            key = key.wrapping_add(KEY_STEP);
        }
    }

    /// Returns the slot of `key`, or the free slot where it belongs.
    #[inline]
    fn find(&self, key: u128) -> usize {
        let mask = self.keys.len() - 1;

        let mut slot = (key >> 64) as usize & mask;
        while self.keys[slot] != FREE && self.keys[slot] != key {
            slot = (slot + 1) & mask;
        }
        slot
    }

    /// Fills a free slot, and grows the table if it is then more than three quarters full.
    #[inline]
    fn fill(&mut self, slot: usize, key: u128, spent: BudgetUsed) {
        self.keys[slot] = key;
        self.spent[slot] = spent.0;
        self.len += 1;

        if self.len * 4 > self.keys.len() * 3 {
            self.grow();
        }
    }

    fn grow(&mut self) {
        let slots = self.keys.len() * 2;
        let keys = std::mem::replace(&mut self.keys, vec![FREE; slots]);
        let spent = std::mem::replace(&mut self.spent, vec![0; slots]);

        for (key, spent) in keys.into_iter().zip(spent).filter(|(key, _)| *key != FREE) {
            let slot = self.find(key);
            self.keys[slot] = key;
            self.spent[slot] = spent;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::model_check::bounds::{Bounds, Budget};

    #[test]
    fn state_is_new_again_for_a_path_that_is_cheaper_in_something() {
        let bounds = Bounds::default();
        let spent = |whats: &[Budget]| {
            let more = |spent: BudgetUsed, what: &Budget| spent.and(*what, &bounds).unwrap();
            whats.iter().fold(BudgetUsed::default(), more)
        };
        let mut visited = Visited::new();
        assert!(visited.insert(7, spent(&[Budget::Crash])));
        assert!(!visited.insert(7, spent(&[Budget::Crash, Budget::Timeout])));
        assert!(visited.insert(7, spent(&[Budget::Timeout])));
        assert!(!visited.insert(7, spent(&[Budget::Timeout, Budget::Write])));
        assert!(visited.insert(7, BudgetUsed::default()));
        assert!(!visited.insert(7, spent(&[Budget::Write])));
    }

    #[test]
    fn growing_table_keeps_all_states() {
        let mut visited = Visited::new();
        let key = |n: u64| u128::from(crate::base::rng::mix(n)) << 64 | u128::from(n);
        assert!((0..200_000).all(|n| visited.insert(key(n), BudgetUsed::default())));
        assert!((0..200_000).all(|n| !visited.insert(key(n), BudgetUsed::default())));
    }
}
