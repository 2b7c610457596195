//! The configuration of a node.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::base::types::{Members, Mode, NodeId, RaftOptions, Term};

#[derive(Debug, Clone)]
pub struct Config {
    pub id: NodeId,
    /// All configured nodes, itself included. A peer known only by its URL has that URL as its id until it answers with
    /// its real one. Members in the log replace this list. Shared, because a simulated cluster can have a thousand
    /// nodes.
    pub members: Arc<Members>,
    pub mode: Mode,
    pub raft_options: RaftOptions,
    /// The interval between a leader's heartbeats to each follower.
    pub heartbeat: Duration,
    /// How long a follower waits for a leader before it starts an election. Longer than `heartbeat`.
    pub election_timeout: Duration,
    /// How long a client waits for the acknowledgement of a write.
    pub write_timeout: Duration,
    /// A pause that batches appends under load. With `async`, it is the time between two appends to a follower; the
    /// first one leaves at once. In other modes, it is the longest time after which followers learn the commit index,
    /// if no other message carries it; and a leader with a data directory collects writes for at most this time.
    pub append_pause: Duration,
    /// How many entries the log keeps for followers that were away. The log keeps at least as many entries as there are
    /// live keys, so that memory stays proportional to live data and a follower can continue from a snapshot.
    pub log_window: usize,
    /// The largest append or part of a snapshot, in bytes of keys and values. A single larger entry is sent alone.
    pub append_bytes: usize,
    /// How many entries lie between two snapshots; by default a quarter of the entries that stay in the log.
    pub snapshot_every: Option<usize>,
    pub limits: Limits,
}

/// Bounds that a live cluster reaches only under load. They are configuration so that the simulator can draw them tiny
/// and reach them in every run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct Limits {
    /// The log keeps at least this many bytes of entries for followers that were away.
    pub log_bytes: usize,
    /// The leader rejects further writes while entries of this many bytes wait to be committed.
    pub uncommitted_bytes: usize,
    /// The leader rejects further writes, and further reads, while this many wait for their answers.
    pub pending_requests: usize,
    /// The store remembers the outcomes of this many writes with an idempotency key. All nodes of a cluster must agree
    /// on it, because it changes what the store contains.
    pub idempotency_keys: usize,
    /// A node ignores messages whose term exceeds its own by more than this, and raises its own term by at most this
    /// for each. Otherwise one forged message could raise all terms to the maximum.
    pub term_jump: Term,
    /// `lowest-id` and `bully`: a node that lost its disk has recovered only if it lacks at most this many committed
    /// entries …
    #[serde(alias = "learnerLag")]
    pub recovery_lag: u64,
    /// … and at most this many bytes of them.
    #[serde(alias = "learnerLagBytes")]
    pub recovery_lag_bytes: usize,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            log_bytes: 16 << 20,
            uncommitted_bytes: 64 << 20,
            pending_requests: 100_000,
            idempotency_keys: 10_000,
            term_jump: 1_000_000,
            recovery_lag: 1000,
            recovery_lag_bytes: 8 << 20,
        }
    }
}

impl Config {
    /// The default write timeout.
    pub(crate) const WRITE_TIMEOUT: Duration = Duration::from_secs(2);

    /// Returns the default heartbeat interval: 50 ms, and 1 ms for each node in clusters of more than 50, so that
    /// heartbeats cost the same CPU time in clusters of any size.
    pub(crate) fn default_heartbeat(nodes: usize) -> Duration {
        Duration::from_millis(nodes.max(50) as u64)
    }

    /// Returns the default election timeout: six heartbeats, so that a few lost ones do not cause an election.
    pub(crate) fn default_election_timeout(heartbeat: Duration) -> Duration {
        heartbeat * 6
    }

    /// Returns a configuration with the default mode and timing.
    pub fn new(id: NodeId, members: Vec<NodeId>) -> Config {
        let heartbeat = Config::default_heartbeat(members.len());
        Config {
            id,
            members: Arc::new(Members::new(members)),
            mode: Mode::default(),
            raft_options: RaftOptions::default(),
            heartbeat,
            election_timeout: Config::default_election_timeout(heartbeat),
            write_timeout: Config::WRITE_TIMEOUT,
            append_pause: Duration::from_millis(2),
            log_window: 10_000,
            append_bytes: 1 << 20,
            snapshot_every: None,
            limits: Limits::default(),
        }
    }
}
