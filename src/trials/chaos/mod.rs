//! Injects random faults into a cluster while clients read and write, and judges the result.
//!
//! 1. [`plan_generator`] generates a [`Plan`](crate::model::plan::Plan) from a seed: what clients do, which
//!    faults happen, and when. It is a milder plan than those of the simulator.
//! 2. [`live`] plays the plan on a running cluster: seeded clients ([`clients`]) perform the
//!    operations, and the `nemesis` injects the faults through the control API. [`simulated`] plays
//!    it in virtual time. At the end both heal all faults, wait until the cluster settles, and read
//!    every key.
//! 3. Both return a [`RecordedRun`](crate::trials::harness::recorded_run::RecordedRun). [`measures`] and [`losses`]
//!    evaluate it, and [`verdict`] fills its record with the code that also judges scenarios. Its comment lists the
//!    checks with their modules. `trial` joins these steps, and adds the exit code of a user's command.
//!
//! `loss_causes`, which is for external stores, and `witness` only describe what went wrong, and decide no verdict.
//! `openings` and `duplicates` say when a violation may be an effect of our own faults. `replication` and
//! `own_copies` probe a user's nodes after a run.
//!
//! # Caveats
//!
//! - The same seed gives the same schedule, but a live cluster also depends on the machine.
//! - The final reads show only the last write of each key. Our own clusters, live or simulated, track each
//!   acknowledged write, and report an older one that is lost ([`Loss`](crate::base::event::Loss)).
//!   Engines give no such evidence, so their clients also write keys only once.
//! - The number of messages per operation includes messages that other users of the same cluster
//!   caused.

mod availability;
mod client_schedule;
pub(crate) mod clients;
mod command;
pub(crate) mod duplicates;
mod ending;
#[cfg(test)]
mod engine_tests;
mod fault_choice;
mod fault_schedule;
mod final_log;
mod intervals;
mod leaders;
pub(crate) mod live;
pub(crate) mod loss_causes;
pub(crate) mod losses;
mod majority;
pub(crate) mod measures;
pub(crate) mod members;
mod nemesis;
pub(crate) mod node_states;
pub(crate) mod openings;
mod operations;
pub(crate) mod own_copies;
mod pass;
pub(crate) mod plan_generator;
mod premises;
pub(crate) mod reach;
pub(crate) mod reads;
pub(crate) mod replication;
pub(crate) mod run_facts;
mod siblings;
pub(crate) mod simulated;
pub(crate) mod store_plan;
pub(crate) mod trial;
pub(crate) mod verdict;
pub(crate) mod witness;
