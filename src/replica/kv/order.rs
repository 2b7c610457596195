//! The keys of a store in the order of their first put.
//!
//! Each key has a *place*, and places only grow. A B-tree with one entry for each key would stay half empty, because it
//! splits each full leaf in the middle and then fills only the last one. So this tree holds blocks of 64 places.

use std::sync::Arc;

use imbl::OrdMap;

use crate::base::value::Key;

const BLOCK_PLACES: u64 = u64::BITS as u64;

/// Cloning it is O(1).
#[derive(Debug, Clone, Default)]
pub(super) struct KeyOrder {
    /// By their numbers. No block is empty.
    blocks: OrdMap<u64, Arc<Block>>,
}

#[derive(Debug, Clone, Default)]
struct Block {
    /// One bit for each place that has a key.
    occupied: u64,
    keys: Vec<Key>,
}

impl Block {
    /// Counts the keys of this block before `place`.
    fn position(&self, place: u64) -> usize {
        let earlier = bit(place) - 1;
        (self.occupied & earlier).count_ones() as usize
    }

    fn iter(&self, number: u64) -> impl Iterator<Item = (u64, &Key)> {
        let first = number * BLOCK_PLACES;
        let places = (first..first + BLOCK_PLACES).filter(|place| self.occupied & bit(*place) != 0);

        places.zip(&self.keys)
    }
}

fn bit(place: u64) -> u64 {
    1 << (place % BLOCK_PLACES)
}

impl KeyOrder {
    /// Adds `key` at a free place.
    pub(super) fn insert(&mut self, place: u64, key: Key) {
        let block = self.blocks.entry(place / BLOCK_PLACES).or_default();
        let block = Arc::make_mut(block);

        block.keys.insert(block.position(place), key);
        block.occupied |= bit(place);
    }

    /// Removes the key at an occupied place.
    pub(super) fn remove(&mut self, place: u64) {
        let number = place / BLOCK_PLACES;
        let block = self.blocks.get_mut(&number).expect("the place is occupied");
        let block = Arc::make_mut(block);

        block.keys.remove(block.position(place));
        block.occupied &= !bit(place);

        // A place is never used again, so its memory must go with its key.
        if block.keys.is_empty() {
            self.blocks.remove(&number);
        } else if 2 * block.keys.len() < block.keys.capacity() {
            block.keys.shrink_to_fit();
        }
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &Key> {
        self.blocks.values().flat_map(|block| &block.keys)
    }

    /// Returns the keys from the place `first` on, with their places.
    pub(super) fn starting_at(&self, first: u64) -> impl Iterator<Item = (u64, &Key)> {
        self.blocks
            .range(first / BLOCK_PLACES..)
            .flat_map(|(number, block)| block.iter(*number))
            .skip_while(move |(place, _)| *place < first)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::base::rng::mix;

    #[test]
    fn order_and_its_clones_agree_with_a_plain_map() {
        let mut order = KeyOrder::default();
        let mut model = BTreeMap::new();
        let mut clones = Vec::new();

        for place in (0..1_000).filter(|place| !mix(*place).is_multiple_of(5)) {
            let key = Key::new(&place.to_string());
            order.insert(place, key.clone());
            model.insert(place, key);

            let earlier = mix(place + 1) % (place + 1);
            if model.remove(&earlier).is_some() {
                order.remove(earlier);
            }
            if place % 50 == 0 {
                clones.push((order.clone(), model.clone()));
            }
        }

        model.keys().for_each(|place| order.remove(*place));
        assert!(order.blocks.is_empty());

        for (order, model) in clones {
            assert!(order.keys().eq(model.values()));

            for first in [0, 63, 64, 65, 500, u64::MAX] {
                let expected = model.range(first..).map(|(place, key)| (*place, key));
                assert!(order.starting_at(first).eq(expected));
            }
        }
    }
}
