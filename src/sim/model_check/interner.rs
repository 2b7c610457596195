//! Gives each different item a number, and keeps its fingerprints under each renaming of the nodes.
//!
//! A *renaming* is a permutation of the nodes: `[2, 0, 1]` calls the first node by the name of the third, and so on.
//! Items are told apart by their fingerprint under the identity.

use std::collections::HashMap;

use crate::sim::hasher::NumberHasherBuilder;
use crate::sim::model_check::fingerprint::Sketch;

/// The permutations of the nodes under which states are compared. The identity is the first.
#[derive(Debug)]
pub(super) struct Renamings(Vec<Vec<u8>>);

impl Renamings {
    pub(super) fn only_identity(nodes: usize) -> Renamings {
        Renamings(vec![(0..nodes as u8).collect()])
    }

    /// Returns every permutation of `nodes` nodes.
    pub(super) fn all(nodes: usize) -> Renamings {
        let Renamings(mut renamings) = Renamings::only_identity(nodes);

        // As in a Fisher-Yates shuffle, each position stays or swaps with a later one. Here all choices are kept.
        for position in 0..nodes {
            for earlier in 0..renamings.len() {
                for later in position + 1..nodes {
                    let mut renaming = renamings[earlier].clone();
                    renaming.swap(position, later);
                    renamings.push(renaming);
                }
            }
        }
        Renamings(renamings)
    }

    pub(super) fn identity(&self) -> &[u8] {
        &self.0[0]
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &[u8]> {
        self.0.iter().map(Vec::as_slice)
    }
}

/// Something that has a fingerprint under each renaming of the nodes.
pub(super) trait Fingerprinted {
    /// Adds everything that distinguishes it from others.
    fn sketch(&self, sketch: &mut Sketch<'_>);

    /// Returns its fingerprint with the nodes renamed to `names`.
    fn fingerprint(&self, names: &[u8]) -> u128 {
        let mut sketch = Sketch::new(names);
        self.sketch(&mut sketch);
        sketch.finish()
    }
}

/// Different items of one kind, with their fingerprints under each renaming.
#[derive(Debug)]
pub(super) struct Interner<T> {
    items: Vec<T>,
    /// `renaming_count` for each item, one item after another.
    fingerprints: Vec<u128>,
    renaming_count: usize,
    numbers: HashMap<u128, u32, NumberHasherBuilder>,
}

impl<T: Fingerprinted> Interner<T> {
    pub(super) fn new(renaming_count: usize) -> Interner<T> {
        Interner {
            items: Vec::new(),
            fingerprints: Vec::new(),
            renaming_count,
            numbers: HashMap::default(),
        }
    }

    /// Returns the number of `item`. An item with a new fingerprint gets a new number.
    pub(super) fn number(&mut self, item: T, renamings: &Renamings) -> u32 {
        let key = item.fingerprint(renamings.identity());
        let next = self.items.len() as u32;
        let at = *self.numbers.entry(key).or_insert(next);

        if at == next {
            self.fingerprints
                .extend(renamings.iter().map(|names| item.fingerprint(names)));
            self.items.push(item);
        }
        at
    }

    pub(super) fn get(&self, at: u32) -> &T {
        &self.items[at as usize]
    }

    pub(super) fn len(&self) -> usize {
        self.items.len()
    }

    /// Returns the fingerprints of an item under each renaming.
    pub(super) fn fingerprints(&self, at: u32) -> &[u128] {
        let from = at as usize * self.renaming_count;
        &self.fingerprints[from..from + self.renaming_count]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permutations_are_complete_and_begin_with_the_identity() {
        for (nodes, factorial) in [(1, 1), (2, 2), (3, 6), (4, 24), (5, 120)] {
            let mut renamings = Renamings::all(nodes).0;
            assert_eq!(renamings[0], (0..nodes as u8).collect::<Vec<u8>>());
            renamings.sort();
            renamings.dedup();
            assert_eq!(renamings.len(), factorial);
        }
        assert_eq!(Renamings::only_identity(3).len(), 1);
    }
}
