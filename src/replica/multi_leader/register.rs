//! The state of one key, and the two rules that join such states.
//!
//! A state has the versions that nothing has replaced, and the set of all writes that it has seen. A join unites these
//! sets, and chooses the versions by the cluster's rule:
//!
//! - With last-write-wins, only the version with the latest timestamp stays. Its dot decides between equal timestamps.
//! - With siblings, a version stays unless one side has seen it and no longer holds it.
//!
//! A delete is a version without a value, a tombstone. Without it, a node that missed the delete would keep the old
//! value.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize};

use crate::base::types::{EntryId, NodeId};
use crate::base::value::{Key, Value};
use crate::replica::multi_leader::context::{Context, Dot, MAX_CONTEXT};
use crate::replica::multi_leader::topology::Conflicts;

/// About the size of a version's JSON without its value, in bytes.
const VERSION_BYTES: usize = 120;

pub(crate) type Registers = BTreeMap<Key, Arc<Register>>;

/// One write.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Version {
    pub(super) dot: Dot,
    /// What the clock of the writer showed, in Unix microseconds.
    #[serde(rename = "clock")]
    pub(crate) timestamp: u64,
    /// The true time of the write. It only explains losses: no node decides by it.
    #[serde(rename = "at")]
    pub(crate) written_at: u64,
    /// `None` is a tombstone.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "present"
    )]
    pub(crate) value: Option<Value>,
}

/// Keeps the value `null` from becoming a tombstone.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(deserializer).map(Some)
}

impl Version {
    pub(crate) fn node(&self) -> NodeId {
        NodeId::nth(self.dot.0.0.saturating_add(1))
    }

    /// Names the write within its key. The term is 0, because these nodes have none.
    pub(crate) fn entry(&self) -> EntryId {
        EntryId {
            index: self.dot.1,
            term: 0,
            leader: self.node(),
            incarnation: self.dot.0.1,
        }
    }

    fn rank(&self) -> (u64, Dot) {
        (self.timestamp, self.dot)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Register {
    /// Every write that has reached this state. One that is here but not among the versions never comes back.
    pub(super) seen: Context,
    /// The writes that nothing has replaced, by rising timestamp.
    pub(super) versions: Vec<Version>,
}

impl Register {
    pub(super) fn holds(&self, dot: Dot) -> bool {
        self.versions.iter().any(|version| version.dot == dot)
    }

    pub(super) fn dots(&self) -> Context {
        Context::of(self.versions.iter().map(|version| version.dot))
    }

    /// Returns the values by rising timestamp.
    pub(crate) fn values(&self) -> impl Iterator<Item = &Value> {
        self.versions
            .iter()
            .filter_map(|version| version.value.as_ref())
    }

    /// Returns the versions that have a value, by rising timestamp.
    pub(crate) fn puts(&self) -> impl Iterator<Item = &Version> {
        self.versions
            .iter()
            .filter(|version| version.value.is_some())
    }

    pub(crate) fn has_value(&self) -> bool {
        self.values().next().is_some()
    }

    pub(crate) fn latest(&self) -> Option<&Version> {
        self.versions.last()
    }

    /// Returns what a reader of this state has seen. The versions alone are enough to replace them here.
    pub(crate) fn context(&self) -> Context {
        if self.seen.bytes() < MAX_CONTEXT / 2 {
            self.seen.clone()
        } else {
            self.dots()
        }
    }

    /// Returns about the size of its JSON.
    pub(super) fn bytes(&self) -> usize {
        self.value_bytes() + self.versions.len() * VERSION_BYTES + self.seen.bytes()
    }

    pub(super) fn value_bytes(&self) -> usize {
        self.values().map(|value| value.as_str().len()).sum()
    }

    pub(super) fn join(&self, other: &Register, conflicts: Conflicts) -> Register {
        let all = self.versions.iter().chain(&other.versions);
        let versions = match conflicts {
            Conflicts::LastWriteWins => Vec::from_iter(all.max_by_key(|one| one.rank()).cloned()),
            Conflicts::Siblings => {
                let stays =
                    |one: &&Version| !self.has_dropped(one.dot) && !other.has_dropped(one.dot);
                let mut versions: Vec<Version> = all.filter(stays).cloned().collect();
                versions.sort_by_key(Version::rank);
                versions.dedup_by_key(|version| version.dot);
                versions
            }
        };
        Register {
            seen: self.seen.union(&other.seen),
            versions,
        }
    }

    /// Whether the write has reached this state, and another one has taken its place.
    pub(super) fn has_dropped(&self, dot: Dot) -> bool {
        self.seen.contains(dot) && !self.holds(dot)
    }
}
