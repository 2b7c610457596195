//! Sorts slices and collects maps, with less work for the compiler.
//!
//! The standard sort is about 40 functions, which the compiler builds anew for each closure. `collect` into a `BTreeMap`
//! sorts too, with another closure for each iterator. Here, all slices share one sort of their positions, and a map
//! receives its entries one by one. Both are slower at run time, so the protocol and the checkers use the standard methods.

use std::cmp::Ordering;
use std::collections::BTreeMap;

pub(crate) trait Sort<T> {
    /// Like [`slice::sort_by`]. The sort is stable.
    fn order_by(&mut self, compare: impl Fn(&T, &T) -> Ordering);

    /// Like [`slice::sort_by_key`]. The sort is stable.
    fn order_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        self.order_by(|left, right| key(left).cmp(&key(right)));
    }
}

impl<T> Sort<T> for [T] {
    fn order_by(&mut self, compare: impl Fn(&T, &T) -> Ordering) {
        let compare_at = |left: usize, right: usize| compare(&self[left], &self[right]);
        let sources = sorted_positions(self.len(), &compare_at);

        permute(sources, &mut |left, right| self.swap(left, right));
    }
}

fn sorted_positions(count: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut positions: Vec<usize> = (0..count).collect();
    positions.sort_by(|left, right| compare(*left, *right));

    positions
}

/// Moves the element at `sources[i]` to position `i`, by following each cycle of the permutation.
fn permute(mut sources: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..sources.len() {
        let mut position = start;

        loop {
            // A position that is its own source is done.
            let source = std::mem::replace(&mut sources[position], position);
            if source == start {
                break;
            }

            swap(position, source);
            position = source;
        }
    }
}

pub(crate) trait CollectMap<K: Ord, V>: Iterator<Item = (K, V)> + Sized {
    /// Like `collect`. The last value of a key wins.
    fn collect_map(self) -> BTreeMap<K, V> {
        let mut map = BTreeMap::new();
        for (key, value) in self {
            map.insert(key, value);
        }

        map
    }
}

impl<K: Ord, V, I: Iterator<Item = (K, V)>> CollectMap<K, V> for I {}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns all lists of up to five keys out of four. Each key has its position as a value, which shows the stability.
    fn short_lists() -> impl Iterator<Item = Vec<(u32, u32)>> {
        let list = |length: u32, number: u32| {
            let key_at = |position: u32| number / 4_u32.pow(position) % 4;
            Vec::from_iter((0..length).map(|position| (key_at(position), position)))
        };

        (0..=5)
            .flat_map(move |length| (0..4_u32.pow(length)).map(move |number| list(length, number)))
    }

    #[test]
    fn order_is_that_of_the_standard_sort() {
        for mut list in short_lists() {
            let mut expected = list.clone();
            expected.sort_by_key(|(key, _)| *key);

            list.order_by_key(|(key, _)| *key);

            assert_eq!(list, expected);
        }
    }

    #[test]
    fn map_is_that_of_the_standard_collect() {
        for list in short_lists() {
            let expected = BTreeMap::from_iter(list.clone());

            assert_eq!(list.into_iter().collect_map(), expected);
        }
    }
}
