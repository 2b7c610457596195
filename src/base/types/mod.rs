//! Types that all modules share: nodes ([`NodeId`], [`Members`]), time ([`Time`], [`Term`]), log positions ([`Index`],
//! [`EntryId`]) and configuration ([`Mode`], [`Config`]).

mod config;
mod entry;
mod members;
mod mode;
mod node_id;
mod time;

use std::fmt;

use serde::{Deserialize, Serialize};

pub use config::{Config, Limits};
pub use entry::{EntryId, LeaderTerm, index_of};
pub use members::Members;
pub use mode::{Election, Mode, RaftOptions, Replication};
pub(crate) use node_id::InvalidNodeId;
pub use node_id::NodeId;
pub use time::Time;
pub(crate) use time::sooner;

/// A Raft term. Never decreases; below [`TERM_LIMIT`].
pub type Term = u64;

/// A position in the log. The first entry has index 1; 0 means "before the first entry".
pub type Index = u64;

/// Identifies one run of a node, from its start to its end: each start gives it a new one. A random number below 2^53.
pub type Incarnation = u64;

/// Identifies a node's disk. A restart keeps it; a node that lost its disk gets a new one. A random number below 2^53.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DiskId(pub u64);

/// Identifies a cluster, so that nodes of different clusters with the same names do not mix. A number below 2^53.
pub(crate) type ClusterId = u64;

/// The limit of all numbers in JSON: JavaScript reads integers below 2^53 exactly.
pub const TERM_LIMIT: Term = 1 << 53;

/// A node's role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Accepts writes and replicates them.
    Leader,
    /// Follows a leader, or waits for one.
    Follower,
    /// Tries to become the leader in an election.
    Candidate,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Role::Leader => "leader",
            Role::Follower => "follower",
            Role::Candidate => "candidate",
        })
    }
}
