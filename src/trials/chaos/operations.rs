//! Draws the operations of a chaos plan: when each is due, for which client, and what it asks.
//!
//! Operations are due at a mean rate, whether or not earlier ones have completed (an open workload). They have random
//! numbers of their own, so they do not depend on the faults. A seed names a plan, so the order of the draws must not
//! change.
//!
//! The plan for an engine has two additions, with which it cannot be simulated:
//!
//! - The key with the number `keys` stands for a new key each time. No later write hides the loss of such a write.
//! - Each node has one more client, which only reads. Writes block the other clients of an isolated node, just when its
//!   reads matter most.

use crate::base::rng::{Rng, mix};
use crate::model::faults::Permille;
use crate::model::plan::{
    ClientCall, Expect, Micros, NodeIndex, PlanStep, ReadConsistency, TimedStep,
};
use crate::model::wire::data::Consistency;
use crate::model::wire::store::ClientCapabilities;
use crate::trials::chaos::plan_generator::ChaosOptions;
use crate::trials::chaos::store_plan::StoreOptions;

/// Gives the operations other random numbers than the faults of the same seed.
const SALT: u64 = 0xa5c4;

const SECOND: Micros = 1_000_000;

/// About so many keys at most are written once in a run. Each costs a final read and a delete.
const MAX_ONCE_KEYS: u64 = 2_000;

/// The share of the writes that have an idempotency key.
const IDEMPOTENT_SHARE: Permille = 300;

/// The share of the reads that are the weakest, if the expectation covers weak reads.
const WEAK_READ_SHARE: Permille = 500;

/// The share of an engine's reads that go to the clients that only read.
const READER_SHARE: Permille = 400;

/// Returns the operations of all clients, in the order of time.
pub(super) fn draw_operations(
    options: &ChaosOptions,
    seed: u64,
    store: StoreOptions,
) -> Vec<TimedStep> {
    let mut generator = Generator {
        options,
        store,
        rng: Rng::new(mix(seed ^ SALT)),
    };
    let mean_gap = SECOND / options.rate.max(1);

    let mut steps = Vec::new();
    let mut at = generator.rng.below(mean_gap.max(1));
    while at < options.time && options.clients > 0 {
        let step = generator.draw_operation();
        steps.push(TimedStep { at, step });
        at += generator.rng.below(2 * mean_gap) + 1;
    }
    steps
}

struct Generator<'a> {
    options: &'a ChaosOptions,
    store: StoreOptions<'a>,
    rng: Rng,
}

impl Generator<'_> {
    fn draw_operation(&mut self) -> PlanStep {
        let mut client = self.rng.below(self.options.clients as u64) as u16;
        let mut call = self.draw_call();

        if let Some(offered) = self.store.store.client() {
            call = self.fit_to_engine(call, offered);
            if call.reading().is_some() && self.rng.chance(READER_SHARE) {
                client = self.draw_reader();
            }
        }
        PlanStep::Invoke { client, call }
    }

    fn draw_call(&mut self) -> ClientCall {
        let key = self.rng.below(self.options.keys as u64) as u16;
        let node = self.rng.below(self.options.nodes as u64) as NodeIndex;
        let has_idempotency_key = self.rng.chance(IDEMPOTENT_SHARE);

        // 50 % reads, 4 % deletes, 12 % swaps, and 34 % puts.
        match self.rng.below(100) {
            0..50 => ClientCall::Read {
                key,
                consistency: self.draw_consistency(node),
            },
            50..54 => ClientCall::Delete { key },
            54..66 => ClientCall::Swap {
                key,
                has_idempotency_key,
            },
            _ => ClientCall::Put {
                key,
                has_idempotency_key,
            },
        }
    }

    /// Returns the level that the user chose, or else the strongest or the weakest that the store offers.
    fn draw_consistency(&mut self, node: NodeIndex) -> ReadConsistency {
        let covers_weak_reads = matches!(
            self.options.expect,
            Expect::ReadYourWrites | Expect::MonotonicReads | Expect::Eventual
        );
        let is_weak = self.rng.chance(WEAK_READ_SHARE) && covers_weak_reads;

        let offered = self.store.reads(self.options);
        let drawn = if is_weak {
            offered.first()
        } else {
            offered.last()
        };

        match self
            .store
            .consistency
            .or(drawn.copied())
            .unwrap_or_default()
        {
            Consistency::Local => ReadConsistency::Local(node),
            Consistency::Leader => ReadConsistency::Leader,
            Consistency::Linearizable => ReadConsistency::Linearizable(node),
        }
    }

    /// Replaces what the engine does not offer by a put, and moves some writes to a new key.
    fn fit_to_engine(&mut self, call: ClientCall, offered: &ClientCapabilities) -> ClientCall {
        let has_idempotency_key = call.has_idempotency_key() && offered.idempotency;
        let put = |key| ClientCall::Put {
            key,
            has_idempotency_key,
        };
        let writes_once = self.draw_writes_once();

        match call {
            ClientCall::Delete { key } if offered.no_delete => put(key),
            ClientCall::Read { .. } | ClientCall::Delete { .. } => call,
            _ if writes_once => put(self.options.keys as u16),
            ClientCall::Swap { key, .. } if offered.compare_and_set => ClientCall::Swap {
                key,
                has_idempotency_key,
            },
            ClientCall::Swap { key, .. } | ClientCall::Put { key, .. } => put(key),
        }
    }

    /// Every third write gets a new key, or fewer if the run would otherwise have more than [`MAX_ONCE_KEYS`].
    fn draw_writes_once(&mut self) -> bool {
        let operations = self.options.rate * (self.options.time / SECOND);
        let writes = operations / 2;
        self.rng.below(writes.max(3 * MAX_ONCE_KEYS)) < MAX_ONCE_KEYS
    }

    /// The clients that only read have the numbers after those of the others.
    fn draw_reader(&mut self) -> u16 {
        let node = self.rng.below(self.options.nodes as u64);
        (self.options.clients as u64 + node) as u16
    }
}
