//! Multi-leader replication as a pure state machine. The module `sites` runs it on ports.
//!
//! ```text
//!   client ──write──▶ Replica ──Save──▶ disk ──finish_save──▶ reads, pages for peers, the Ledger
//!   peer ────page───▶
//! ```
//!
//! Nodes exchange the state of keys, not operations. Joining two states is commutative, associative and idempotent, so
//! no order, loss or repetition of messages changes the result.
//!
//! # Caveats
//!
//! - Roles decide only who takes writes and who sends to whom. The data is safe with any number of leaders.
//! - Tombstones and the counters of former disks stay for ever.

mod backlog;
mod context;
mod ledger;
mod register;
mod replica;
#[cfg(test)]
mod tests;
mod topology;

pub(crate) use backlog::Backlog;
pub(crate) use context::{Context, MAX_CONTEXT};
pub(crate) use ledger::{Ledger, LostVersion, Outcome, Reason};
pub(crate) use register::{Register, Registers, Version};
pub(crate) use replica::{Envelope, Refusal, Replica, ReplicaConfig, Save, Stamp};
pub(crate) use topology::{Conflicts, MAX_NODES, Topology};
