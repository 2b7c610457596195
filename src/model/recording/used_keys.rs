//! The keys that clients have used last. Each view says what its node holds for them.
//!
//! [`UsedKeys`] is the list in the recording. A port asks the [`KeyGate`] first, which takes no lock. It stops a key
//! that is in use already, and most new keys under heavy traffic.

use std::hash::{DefaultHasher, Hasher};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use crate::base::types::Time;
use crate::base::value::Key;
use crate::model::recording::node_view::micros;
use crate::model::recording::{Recorder, Recording, shorten};

/// A replay follows a write until it is copied or lost, and clients may use other keys meanwhile.
const MAX_USED: usize = 32;

/// A new key takes this many microseconds from the budget, for each [`NODES_PER_COST`] nodes.
const COST: u64 = 50_000;
const NODES_PER_COST: usize = 10;

/// The full budget, in microseconds. It fills again as time passes.
const BUDGET: u64 = 200 * COST;

/// Each key with the time of its last use. A key keeps its place, so a repeated use changes no view.
#[derive(Debug, Default)]
pub(super) struct UsedKeys(Vec<(Key, u64)>);

impl UsedKeys {
    pub(super) fn iter(&self) -> impl Iterator<Item = &Key> {
        self.0.iter().map(|(key, _)| key)
    }

    /// Returns the place that the key has now.
    fn add(&mut self, key: &Key, at: u64) -> usize {
        // A reader could not tell two keys with the same beginning apart.
        let text = shorten(key.as_str());
        let alike = self.iter().position(|used| shorten(used.as_str()) == text);
        let oldest = (0..self.0.len()).min_by_key(|place| self.0[*place].1);
        let is_full = self.0.len() == MAX_USED;

        let Some(place) = alike.or(oldest.filter(|_| is_full)) else {
            self.0.push((key.clone(), at));
            return self.0.len() - 1;
        };
        self.0[place] = (key.clone(), at);
        place
    }
}

/// Has the same places as [`UsedKeys`].
#[derive(Default)]
pub(super) struct KeyGate {
    hashes: [AtomicU64; MAX_USED],
    last_uses: [AtomicU64; MAX_USED],
    /// When the budget is full again.
    full_at: AtomicU64,
}

impl KeyGate {
    fn admits(&self, hash: u64, at: u64) -> bool {
        let mut hashes = self.hashes.iter();
        if let Some(place) = hashes.position(|known| known.load(Relaxed) == hash) {
            self.last_uses[place].store(at, Relaxed);
            return false;
        }

        self.full_at.load(Relaxed) < at + BUDGET
    }

    fn charge(&self, at: u64, nodes: usize) {
        let cost = COST * nodes.div_ceil(NODES_PER_COST).max(1) as u64;

        self.full_at.fetch_max(at, Relaxed);
        self.full_at.fetch_add(cost, Relaxed);
    }
}

impl Recording {
    /// Records what each node held for `key` at its last view. Returns the place of the key.
    pub(crate) fn use_key(&mut self, at: Time, key: &Key) -> usize {
        let is_new = self.used.iter().all(|used| used != key);
        let place = self.used.add(key, micros(at));

        if is_new {
            for (node, store) in self.stores.clone() {
                self.show_store(at, &node, &store);
            }
        }
        place
    }
}

impl Recorder {
    /// Says that a request for `key` has begun. Returns whether the key has come into use by that.
    pub(crate) fn use_key(&self, key: &Key, began: Instant) -> bool {
        let mut hasher = DefaultHasher::new();
        hasher.write(key.as_str().as_bytes());
        let hash = hasher.finish();

        let gate = &self.0.key_gate;
        let at = micros(self.time(began));
        if !gate.admits(hash, at) {
            return false;
        }

        let mut recording = self.0.recording.lock();
        gate.charge(at, recording.nodes.len() + recording.probed.len());
        for ((_, last_use), seen) in recording.used.0.iter_mut().zip(&gate.last_uses) {
            *last_use = seen.load(Relaxed);
        }

        let place = recording.use_key(self.now(), key);
        gate.hashes[place].store(hash, Relaxed);
        gate.last_uses[place].store(at, Relaxed);
        true
    }
}
