//! The data of a store that an export cannot hold. A store reports only what it has, with the page on which it finds it.

use serde::{Deserialize, Serialize};

/// Data that the store has, and that keys with values cannot express.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Omission {
    /// What sort of data it is.
    pub(crate) kind: OmissionKind,
    /// The name of the database, the table or the type.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) name: Option<String>,
    /// How many keys it concerns, if that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) keys: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub(crate) enum OmissionKind {
    /// Another database of Redis or PostgreSQL.
    Database,
    /// A table of PostgreSQL beside `cluster.kv`.
    Table,
    /// The keys of Redis that hold this type, which is not a string.
    Type,
    /// The expiry times of keys in Redis.
    Expiry,
    /// The leases of keys in etcd.
    Lease,
    /// Any keys that the user of etcd may not read.
    Unreadable,
}

impl Omission {
    pub(crate) fn new(kind: OmissionKind) -> Omission {
        Omission {
            kind,
            name: None,
            keys: None,
        }
    }

    pub(crate) fn named(kind: OmissionKind, name: String) -> Omission {
        Omission {
            name: Some(name),
            ..Omission::new(kind)
        }
    }

    /// Returns `None` if it concerns no key.
    pub(crate) fn of_keys(self, count: usize) -> Option<Omission> {
        let keys = Some(count as u64);
        (count > 0).then_some(Omission { keys, ..self })
    }
}
