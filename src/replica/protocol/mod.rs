//! The protocol: elections and replication as a deterministic state machine.
//!
//! A host calls [`Node::step`] with the time and an [`Input`], and carries out the [`Output`]. There is no Tokio, no
//! clock, no randomness except from a seed, and no unordered iteration here. So live nodes run the same code that the
//! simulator and the model checker test.
//!
//! # Where to start
//!
//! Read the files in this order, each from top to bottom:
//!
//! | file | contents |
//! |---|---|
//! | `api.rs` | what goes into a node and what comes out |
//! | `message.rs` | the messages between nodes |
//! | `node.rs` | the node: its state, the dispatch of inputs, and the rules for terms |
//! | `election/mod.rs`, then `election/raft.rs`, `election/lowest_id.rs`, `election/bully.rs` | how a node becomes leader |
//! | `log.rs` | the log, and who wrote which part of it |
//! | `progress.rs` | what a leader knows of each follower |
//! | `leader.rs`, `follower.rs` | replication, from both sides; why a leader without a majority steps down |
//! | `writes.rs` | a write from the request to the reply: append, commit, apply, acknowledge |
//! | `read_index.rs` | linearizable reads |
//! | `membership.rs` | adding and removing nodes, and transferring leadership |
//! | `identity.rs` | which cluster a node belongs to |
//! | `stall.rs` | what a leader does that hears a majority, but whose entries do not arrive there |
//! | `sync_acks.rs` | when a write is on every disk, in `lowest-id` and `bully` |
//! | `rejoin.rs` | nodes that restart, with their disks or without, and lost writes |
//!
//! The others serve these: `durable_state.rs` (what is on disk), `flow.rs` (how much to send at a time), `timers.rs`,
//! `peers.rs` (a map), `notes.rs` (what the log shows) and `status.rs`.
//!
//! # Find it in the code
//!
//! | question | function |
//! |---|---|
//! | Where does an input go? | `handle`, `on_message` and `receive` in `node.rs` |
//! | When does a follower start an election? | `tick` in `node.rs`, then `start_election` in `election/mod.rs` |
//! | Who gets a vote? | `on_raft_vote_request` in `election/raft.rs`, `on_bully_vote_request` in `election/bully.rs` |
//! | Who leads without votes (`lowest-id`)? | `start_poll` in `election/lowest_id.rs` |
//! | What does a new leader do first? | `become_leader` in `leader.rs` |
//! | Why does a leader without a majority step down? | `check_quorum` in `leader.rs` |
//! | Why can a leader hand over although its messages arrive? | `check_for_stall` in `stall.rs` |
//! | When does a leader give way to another leader? | `accept_leader` and `check_still_leader` in `node.rs` |
//! | What does the leader send to a follower? | `send_missing` in `leader.rs` |
//! | What does a follower do with entries? | `append` in `follower.rs` |
//! | How does a leader repair a log that differs? | `repair_log` in `leader.rs` |
//! | When is an entry committed? | `advance_commit` in `writes.rs` |
//! | When does a client get its reply? | `acknowledge_writes` in `writes.rs` |
//! | Why is a read not stale? | `confirm_reads` in `read_index.rs` |
//! | How does a node join or leave? | `change_members` in `membership.rs` |
//! | When may a node vote again after it lost its disk? | `confirm_recovery` in `rejoin.rs` |
//! | Which writes were lost? | `find_lost_writes` in `rejoin.rs` |
//!
//! # Raft, and the two other elections
//!
//! `raft` implements Ongaro's dissertation ("Consensus: Bridging Theory and Practice", 2014). All § and figures refer
//! to it. Its chapter 3 is the Raft paper: §3.3 is the paper's §5.1, §3.4 its §5.2, and so on. `lowest-id` and `bully`
//! use the same log, messages and replication, but elect their leaders by id. They can therefore lose acknowledged
//! writes, which Raft cannot, and much of the code that is not in the dissertation finds and reports such losses.
//!
//! # Without a rule
//!
//! `--without` lets a user see what a rule prevents. Each rule is a condition in these functions:
//!
//! | rule | function |
//! |---|---|
//! | `persistent-vote`, `persistent-log` | `records_to_forget` in `durable_state.rs` |
//! | `election-restriction` | `accepts_log` in `election/raft.rs` |
//! | `commit-restriction` | `advance_commit` in `writes.rs` |
//! | `no-op` | `become_leader` in `leader.rs`, `is_oldest_read_confirmed` in `read_index.rs` |
//!
//! Such a cluster can lose committed entries. It repairs its logs as `bully` does: see `has_complete_leaders` in
//! `node.rs`. Without a no-op, changes of members and recoveries cannot wait for the first commit of a term.

pub(crate) mod api;
pub(crate) mod durable_state;
pub(crate) mod log;
pub(crate) mod message;
pub(crate) mod status;

mod identity;
mod membership;
pub(crate) mod notes;
mod peers;
mod read_index;
mod rejoin;

// The model checker compares the states of nodes, so it sees all of their fields.
pub(crate) mod election;
pub(crate) mod flow;
pub(crate) mod follower;
pub(crate) mod leader;
pub(crate) mod node;
pub(crate) mod progress;
pub(crate) mod stall;
pub(crate) mod sync_acks;
pub(crate) mod timers;
pub(crate) mod writes;

pub use api::{Input, MemberChange, Output, Rejection, Reply, RequestId, WriteOp};
pub(crate) use durable_state::KnownCluster;
pub use durable_state::{DurableState, HardState, Snapshot, WalOp};
pub use log::{Entry, LeaderEpoch};
pub use message::{Body, Header, Message, MessageKind};
pub use node::Node;
pub(crate) use rejoin::find_lost_writes;
pub(crate) use status::Status;
