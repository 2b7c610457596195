//! The requests of clients that wait for a step, and the responses that a step reports.

use serde::{Deserialize, Serialize};

use crate::base::types::NodeId;
use crate::base::value::Key;
use crate::replica::protocol::Reply;

/// A request that a node has taken, and cannot answer yet.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct RequestSummary {
    /// The node at which it waits.
    pub(crate) node: NodeId,
    #[serde(flatten)]
    pub(crate) call: CallSummary,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "call", rename_all = "lowercase")]
pub(crate) enum CallSummary {
    /// A put or a delete.
    Write {
        /// The key of the write.
        #[cfg_attr(test, schemars(with = "String"))]
        key: Key,
        /// The beginning of the value; null for a delete.
        value: Option<String>,
    },
    /// A linearizable read.
    Read {
        /// The key of the read; null for a list of keys, and for reads that began while the time ran.
        #[cfg_attr(test, schemars(with = "Option<String>"))]
        key: Option<Key>,
    },
}

/// The response to a linearizable read that has waited.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ReadAnswer {
    /// The node that took the read.
    pub(crate) node: NodeId,
    /// The key of the read; null for a list of keys, and for reads that began while the time ran.
    #[cfg_attr(test, schemars(with = "Option<String>"))]
    pub(crate) key: Option<Key>,
    /// The beginning of the value; null if there is no such key, or if the read has failed.
    pub(crate) value: Option<String>,
    /// Why the read has failed, in words; null if it was confirmed.
    pub(crate) failure: Option<String>,
}

impl ReadAnswer {
    /// `stored` is the beginning of the value that the node has now.
    pub(crate) fn new(
        node: &NodeId,
        key: Option<Key>,
        stored: Option<String>,
        reply: &Reply,
    ) -> ReadAnswer {
        let failure = match reply {
            Reply::ReadReady => None,
            Reply::Unavailable { reason } | Reply::Unknown { reason } => Some(reason.clone()),
            _ => Some("the node sent an unexpected reply".to_owned()),
        };

        ReadAnswer {
            node: node.clone(),
            key,
            value: stored.filter(|_| failure.is_none()),
            failure,
        }
    }
}

/// The response to a write that has waited, or whose client does not wait.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct WriteAnswer {
    /// The node that took the write.
    pub(crate) node: NodeId,
    /// The key of the write.
    #[cfg_attr(test, schemars(with = "String"))]
    pub(crate) key: Key,
    /// The beginning of the value; null for a delete.
    pub(crate) value: Option<String>,
    /// What the client would have learned.
    pub(crate) outcome: WriteResult,
    /// Why the write was not acknowledged, in words; empty if it was.
    pub(crate) why: String,
}

/// What a client learns of its write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub(crate) enum WriteResult {
    Acknowledged,
    Refused,
    Unknown,
}

impl WriteAnswer {
    pub(crate) fn new(
        node: &NodeId,
        key: Key,
        value: Option<String>,
        reply: &Reply,
    ) -> WriteAnswer {
        use WriteResult::*;

        let (outcome, why) = match reply {
            Reply::Applied { .. } => (Acknowledged, ""),
            Reply::NotLeader { .. } => (Refused, "the node is not the leader"),
            Reply::NoSuchKey => (Refused, "there is no such key"),
            Reply::PreconditionFailed { .. } => (Refused, "its precondition failed"),
            Reply::IdempotencyKeyReused => (Refused, "another write has used its idempotency key"),
            Reply::Unavailable { reason } => (Refused, reason.as_str()),
            Reply::Unknown { reason } => (Unknown, reason.as_str()),
            _ => (Unknown, "the node sent an unexpected reply"),
        };

        WriteAnswer {
            node: node.clone(),
            key,
            value,
            outcome,
            why: why.to_owned(),
        }
    }
}
