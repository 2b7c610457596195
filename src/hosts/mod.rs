//! Runs nodes on real ports. Every running cluster has the faults, events and links of `cluster`, and one `NodeHost`
//! that starts and kills its nodes: `tasks`, `sites`, or one from `external`. Each module imports only those below it.
//!
//! | module | contents |
//! |---|---|
//! | `sites` | multi-leader nodes: Tokio tasks, each with a port and a disk |
//! | `tasks` | the built-in nodes: Tokio tasks, each with a port and a disk |
//! | `cluster` | what all hosts share: options, faults, events, links, ports, and the trait `NodeHost` |

pub(crate) mod cluster;
pub(crate) mod sites;
pub(crate) mod tasks;
