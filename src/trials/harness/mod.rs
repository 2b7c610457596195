//! Runs a cluster through one interface, live or simulated, and records what happens. Scenarios, chaos, comparisons and
//! exercises share it.
//!
//! - `cluster_driver` is the interface: observe nodes, inject faults, kill and revive, and send operations. `live`
//!   implements it over the control API and the nodes' ports, and `simulated` in virtual time.
//! - `cluster_observation` defines when a cluster has settled, `settle` waits for it, `final_reads` reads every key.
//!   `differing_reads` does that if the cluster has not settled.
//! - `recorder` writes the [`RecordedRun`](recorded_run::RecordedRun), which verdicts and pages are made of.
//!   `node_clock` converts its times if a scenario has stopped the cluster.

pub(crate) mod cluster_driver;
pub(crate) mod cluster_observation;
pub(crate) mod condition;
mod differing_reads;
pub(crate) mod final_reads;
pub(crate) mod leader_search;
pub(crate) mod live;
pub(crate) mod node_clock;
pub(crate) mod node_log;
pub(crate) mod observer;
pub(crate) mod recorded_run;
pub(crate) mod recorder;
pub(crate) mod settle;
pub(crate) mod simulated;
pub(crate) mod temporary_cluster;
