//! The simulator runs the protocol in virtual time, under random faults, and checks its invariants after every event.
//! This folder imports `model` and the folders below it, and nothing that opens a port.
//!
//! # Simulated parts
//!
//! - **Nodes** (`replica`, `lifecycle`) are the [`Node`](crate::replica::protocol::Node)s of a live cluster, with a
//!   simulated driver. Inputs that arrive during a disk write or a pause wait.
//! - **Disks** (`disk`) implement the [`Disk`](crate::replica::disk::Disk) of real nodes. They lose unsynced writes, tear
//!   writes at any byte, fail to sync, and flip bits. After a restart, the code for real logs reads the bytes that were
//!   written.
//! - **Links** (`network`) use the same [`faults`](crate::model::faults) as ports. They may have a limited rate, and sometimes
//!   deliver a message very late.
//! - **Clocks** run fast or slow, and jump ahead.
//! - **Clients** (`clients`) follow hints to the leader. They retry a request only if it surely had no effect, or has
//!   an idempotency key.
//!
//! # Checks
//!
//! - **After every event** (`invariants`, `reference_log`): election safety, leader append-only, log
//!   matching, leader completeness and state-machine safety. Term, vote and commit index on a disk never go back. A
//!   message leaves only when the disk holds what it promises.
//! - **For each node** (`node_invariants`): how it votes, commits and changes members. Acknowledged writes are on as
//!   many disks as the mode promises, and reads include everything that was committed before. Memory, messages and
//!   waiting times are limited. A leader that all nodes can hear stays leader.
//! - **After a restart** (`rejoin_invariants`, `lost_disk_checks`): what a node may do until it has recovered from the
//!   loss of its disk, which incarnation its leader believes, and that the nodes stay one cluster.
//! - **At the end** (`heal`, `liveness_checks`): a random majority is healed and must serve clients, whatever the other
//!   nodes do. Then all nodes are healed, and must converge while clients write. Every kind of request must work.
//!   Members join and leave, leaders die, disks are lost and the power fails, one at a time, and the cluster must
//!   recover soon.
//! - **Finally** (`verdict`), the [checker](crate::check) judges what clients saw. Acknowledged writes must still
//!   exist, or be reported lost where the mode allows that.
//!
//! If the nodes lack a rule of Raft, `missing_rules` lets the run go on until that does harm, and `aimed_faults` makes
//! the harm likely.
//!
//! # Determinism
//!
//! Equal seeds give equal traces. A seed determines a [`Plan`] (`generate`), and a plan determines a run. Time is an
//! argument, all random generators are seeded, and nothing iterates over an unordered collection. What happens to a
//! message depends only on the random stream of its fault, or on the number of the message. So a failing plan can be
//! shrunk (`shrink`): first the random deliveries are recorded, and then events are left out while the run still fails.
//!
//! # Caveats
//!
//! - At most a minority of the disks is lost at a time. No mode promises anything beyond that.
//! - An empty disk that is not marked as lost occurs only after the faults, at one follower.
//! - The messages of the course chapter's own programs are not simulated: bare heartbeats and whole maps.

mod active_faults;
mod aimed_faults;
mod clients;
mod compound_faults;
mod coverage;
mod disk;
mod distributions;
mod exemptions;
mod generate;
mod hasher;
mod heal;
mod invariants;
mod lifecycle;
mod liveness_checks;
pub(crate) mod losses;
mod lost_disk_checks;
mod manual_requests;
mod missing_rules;
pub(crate) mod model_check;
mod nemesis;
mod network;
mod node_invariants;
#[cfg(test)]
mod prediction_tests;
mod queue;
mod random_scale;
pub(crate) mod recording;
mod reference_log;
mod rejoin_invariants;
mod replica;
mod roles;
mod runner;
mod seed_queue;
mod shrink;
mod stats;
pub(crate) mod stepper;
mod tally;
mod time_limits;
pub(crate) mod trace;
pub(crate) mod trace_lines;
pub(crate) mod verdict;
pub(crate) mod words;
mod workload;
mod world;

pub(crate) use clients::written;
pub(crate) use exemptions::Exemption;
pub use generate::{Options, generate_plan};
pub(crate) use invariants::Violation;
pub(crate) use missing_rules::restates_missing_rule;
pub(crate) use runner::RunResult;
pub use runner::{run, run_seeds};
pub use shrink::shrink;
pub use shrink::{SHORT, Shrunk};
pub(crate) use shrink::{THOROUGH, events_of};
pub use stats::Coverage;
pub(crate) use stats::Stats;
pub(crate) use tally::SeedViolation;
pub use tally::Tally;
pub use trace::{TraceEvent, TraceEventKind};
