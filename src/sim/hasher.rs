//! A hasher for maps with numbers as keys. Maps that use it are never iterated, so their order has no effect.

use std::hash::{BuildHasherDefault, Hasher};

use crate::base::rng::mix;

pub(super) type NumberHasherBuilder = BuildHasherDefault<NumberHasher>;

/// Hashes numbers, with the same result on every machine.
#[derive(Debug, Default)]
pub(super) struct NumberHasher(u64);

impl Hasher for NumberHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.write_u64(u64::from(*byte));
        }
    }

    fn write_u64(&mut self, number: u64) {
        self.0 = mix(self.0 ^ number);
    }

    /// A key of this size is a fingerprint, whose bits are mixed already.
    fn write_u128(&mut self, number: u128) {
        self.0 = number as u64;
    }
}
