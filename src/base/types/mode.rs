//! The mode of a cluster: how it elects its leader, and when a write is acknowledged.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::base::rules::MissingRules;

/// How the leader is elected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, clap::ValueEnum)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Election {
    /// The live node with the lowest id becomes leader, without a vote or a quorum (as in the course chapter).
    #[default]
    LowestId,
    /// The live node with the highest id becomes leader once a majority votes for it (Garcia-Molina's bully algorithm,
    /// with votes).
    Bully,
    /// Randomized timeouts, pre-vote, votes only for up-to-date logs, and check-quorum (Ongaro's dissertation, §3.4,
    /// §9.6, §6.2).
    Raft,
}

/// When a write is acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, clap::ValueEnum)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Replication {
    /// After the leader has applied the write (as in the course chapter).
    #[default]
    Async,
    /// After a majority has persisted the write.
    Quorum,
    /// After every member has persisted the write.
    Sync,
}

/// A pair: how the leader is elected, and when a write is acknowledged. Nodes reject messages of nodes in another mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Mode {
    pub election: Election,
    pub replication: Replication,
}

impl Mode {
    /// Raft as in its paper.
    pub const RAFT: Mode = Mode {
        election: Election::Raft,
        replication: Replication::Quorum,
    };

    /// Returns all nine modes, by election and then by replication.
    pub fn all() -> impl Iterator<Item = Mode> {
        let elections = [Election::LowestId, Election::Bully, Election::Raft];
        let replications = [Replication::Async, Replication::Quorum, Replication::Sync];
        elections.into_iter().flat_map(move |election| {
            replications.map(|replication| Mode {
                election,
                replication,
            })
        })
    }

    /// Whether a node applies an entry only when a majority has it, and not as soon as it is in the log.
    pub fn waits_for_commit(self) -> bool {
        self.replication != Replication::Async
    }

    /// Whether a leader needs a majority of all members, including dead ones.
    pub fn elects_by_vote(self) -> bool {
        self.election != Election::LowestId
    }

    /// Whether the mode offers linearizable reads and changes of members. Both need leaders that have all committed
    /// entries.
    pub fn is_linearizable(self) -> bool {
        self.election == Election::Raft && self.waits_for_commit()
    }

    /// Returns the text that `Display` writes. Each message between nodes holds it.
    pub(crate) fn name(self) -> &'static str {
        const NAMES: [[&str; 3]; 3] = [
            [
                "lowest-id + async",
                "lowest-id + quorum",
                "lowest-id + sync",
            ],
            ["bully + async", "bully + quorum", "bully + sync"],
            ["raft + async", "raft + quorum", "raft + sync"],
        ];
        NAMES[self.election as usize][self.replication as usize]
    }

    /// Returns one sentence about what the mode guarantees and what it does not, for `status` and `up`.
    pub fn guarantee(self) -> &'static str {
        match (self.election, self.replication) {
            (Election::LowestId, Replication::Async) => {
                "writes are acknowledged before they are replicated: a failover \
                can lose them, and a partition can cause split brain"
            }
            (Election::LowestId, Replication::Quorum) => {
                "a write is acknowledged when a majority has it, but the lowest id becomes \
                leader even if it is behind: acknowledged writes can be lost, and a partition can cause split brain"
            }
            (Election::LowestId, Replication::Sync) => {
                "a write is acknowledged when every node has it, so a killed node blocks all \
                writes; a partition can have two leaders, but neither acknowledges writes"
            }
            (Election::Bully, Replication::Async) => {
                "writes are acknowledged before they are replicated, and the \
                highest live id becomes leader even if it is behind: acknowledged writes can be lost"
            }
            (Election::Bully, Replication::Quorum) => {
                "a write is acknowledged when a majority has it, but the highest \
                live id becomes leader even if it is behind: acknowledged writes can be lost"
            }
            (Election::Bully, Replication::Sync) => {
                "a write is acknowledged when every node has it, so a killed node blocks all writes"
            }
            (Election::Raft, Replication::Async) => {
                "each term has at most one leader, but writes are acknowledged \
                before they are replicated: a failover can lose them"
            }
            (Election::Raft, Replication::Quorum) => {
                "reads are linearizable only with --consistency linearizable; \
                no acknowledged write is lost while a majority \
                of the disks survives; without a majority no write is accepted"
            }
            (Election::Raft, Replication::Sync) => {
                "reads are linearizable only with --consistency linearizable; \
                a write is acknowledged when every node has it, so a killed node blocks all writes"
            }
        }
    }
}

impl std::str::FromStr for Mode {
    type Err = ();

    /// Parses the text that `Display` writes.
    fn from_str(text: &str) -> Result<Mode, ()> {
        let elections = [Election::LowestId, Election::Bully, Election::Raft];
        let replications = [Replication::Async, Replication::Quorum, Replication::Sync];
        let mut modes = elections.into_iter().flat_map(|election| {
            replications.map(|replication| Mode {
                election,
                replication,
            })
        });
        modes.find(|mode| mode.to_string() == text).ok_or(())
    }
}

impl fmt::Display for Mode {
    /// `lowest-id + async`
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// The parts of Raft that a cluster uses. Each can be switched off to show what it is good for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RaftOptions {
    /// Draws election timeouts from [T, 2T) (§3.4). Without it all timeouts are T, and votes can be split again and
    /// again.
    pub random_timeout: bool,
    /// Asks for pre-votes before raising the term (§9.6). Without it, a node that was away deposes a healthy leader
    /// when it returns.
    pub pre_vote: bool,
    /// A leader that hears no majority for T steps down (§6.2), and a node that hears a leader does not vote (§4.2.3).
    /// Without it, an isolated leader never steps down.
    pub check_quorum: bool,
    /// The safety rules that the nodes do not follow. Files and responses have them apart, as `without`.
    #[serde(skip)]
    pub missing_rules: MissingRules,
}

impl Default for RaftOptions {
    fn default() -> RaftOptions {
        RaftOptions {
            random_timeout: true,
            pre_vote: true,
            check_quorum: true,
            missing_rules: MissingRules::default(),
        }
    }
}
