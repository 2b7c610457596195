//! Runs nodes on real ports, and talks to them. Every running cluster has the faults, events and links of `cluster`,
//! and one `NodeHost` that starts and kills its nodes: `tasks`, `sites` or `engines`. Other people's programs run as a
//! `process` behind the `proxy`, which applies the faults of links. They report nothing by themselves, so a `monitor`
//! watches them through a `client`. This folder imports `model` and the folders below it, but not `sim`, and each
//! module imports only those below it.
//!
//! | module | contents |
//! |---|---|
//! | `hosted` | any node host as an `Engine`, for the control server |
//! | `launch` | what a new cluster runs; boots it on one of the three hosts below |
//! | `engines` | other stores as processes, from recipes, or attached; a user's servers |
//! | `sites` | multi-leader nodes: Tokio tasks, each with a port and a disk |
//! | `tasks` | the built-in nodes: Tokio tasks, each with a port and a disk |
//! | `monitor` | watches an engine: roles from probes, operations, lost writes |
//! | `proxy` | carries the TCP connections of other programs, and applies the faults of links to their bytes |
//! | `cluster` | what all hosts share: options, faults, events, links, ports, and the trait `NodeHost` |
//! | `client` | clients of the control server, of the built-in nodes, and of other stores |
//! | `process` | child processes that never outlive this one, and their output |
//! | `registry` | state files, by which commands find a running cluster |

pub mod client;
pub(crate) mod cluster;
pub(crate) mod engines;
pub(crate) mod hosted;
pub(crate) mod launch;
pub(crate) mod monitor;
pub(crate) mod process;
pub(crate) mod proxy;
pub mod registry;
pub(crate) mod sites;
pub(crate) mod tasks;
