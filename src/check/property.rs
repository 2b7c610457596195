//! The properties that a history can have, and what a check decides about one of them.

use std::time::Instant;

use crate::check::{History, linearizable, sequential, session};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub enum Property {
    /// A total order explains all results, and each operation takes effect between its invocation and its completion
    #[default]
    Linearizable,
    /// A total order explains all results and preserves each client's order of operations
    Sequential,
    /// Clients never read anything older than their own writes; writes are ordered by time
    ReadYourWrites,
    /// Clients never read anything older than what they read before; writes are ordered by time
    MonotonicReads,
    /// All clients read the same values after the last write
    Eventual,
    /// Every acknowledged write is present at the end, unless it was overwritten
    NoLostAcks,
}

impl Property {
    /// Returns the name under which a violation is reported.
    pub(crate) const fn invariant(self) -> &'static str {
        match self {
            Property::Linearizable => "linearizability",
            Property::Sequential => "sequential consistency",
            Property::ReadYourWrites => "read your writes",
            Property::MonotonicReads => "monotonic reads",
            Property::Eventual => "eventual consistency",
            Property::NoLostAcks => "no acknowledged write may be lost",
        }
    }

    /// Whether it demands one order of all operations, which takes a search.
    pub(crate) fn needs_order(self) -> bool {
        matches!(self, Property::Linearizable | Property::Sequential)
    }
}

/// Whether the operations of a history contradict a property. They are indices in [`History::operations`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    /// They do not, which is true even of an empty history: see `evidence`. Linearizability has an order for each key,
    /// sequential consistency has one order, and the other properties have none.
    Holds(Vec<Vec<usize>>),
    Violated(Contradiction),
    Undecided {
        why: String,
        /// The keys for which the search for a linearization ran out of its budget.
        keys: Vec<usize>,
    },
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Contradiction {
    pub invariant: &'static str,
    /// The contradiction, as a sentence.
    pub why: String,
    /// The key whose operations have no linearization.
    pub key: Option<usize>,
    /// Operations that contradict the property, whatever the others did. A search for a linearization names none.
    pub operations: Vec<usize>,
    /// The longest order that a search has found.
    pub order: Vec<usize>,
}

impl Decision {
    pub(super) const HOLDS: Decision = Decision::Holds(Vec::new());

    pub(super) fn violated(property: Property, operations: Vec<usize>, why: String) -> Decision {
        Decision::Violated(Contradiction {
            invariant: property.invariant(),
            why,
            operations,
            ..Contradiction::default()
        })
    }

    pub(super) fn undecided(why: impl Into<String>) -> Decision {
        Decision::Undecided {
            why: why.into(),
            keys: Vec::new(),
        }
    }
}

pub fn check_property(history: &History, property: Property, deadline: Instant) -> Decision {
    match property {
        Property::Linearizable => linearizable(history, deadline),
        Property::Sequential => sequential(history, deadline),
        Property::ReadYourWrites => session::read_your_writes(history, deadline),
        Property::MonotonicReads => session::monotonic_reads(history, deadline),
        Property::Eventual => session::eventual(history, deadline),
        Property::NoLostAcks => session::no_lost_acks(history, deadline),
    }
}
