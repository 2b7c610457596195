//! Runs the built-in nodes as Tokio tasks of this process, each on its own port.
//!
//! A [`cluster`] holds many nodes, and keeps the port and the disk of a node while it is dead. Each node consists of an
//! HTTP server ([`http`]), a task that owns the protocol's [`Node`](crate::replica::protocol::Node) and the disk
//! ([`node_task`]), and the connections to its peers ([`transport`]).
//!
//! `src/README.md` follows a PUT and a kill through these files.

mod baseline;
pub(crate) mod cluster;
mod crash;
mod directory;
mod disk_writer;
mod disks;
mod entries;
mod group_commit;
pub(crate) mod http;
mod keeping;
pub(crate) mod layout;
mod lifecycle;
mod membership;
mod missing_rules;
pub(crate) mod node_task;
mod observers;
pub(crate) mod pause;
mod peer_sender;
mod pending;
mod running_node;
pub(crate) mod setup;
mod slot;
pub(crate) mod task_host;
mod task_input;
mod time;
pub(crate) mod transport;
pub(crate) mod view;

pub use cluster::Cluster;
pub use node_task::RunningNode;
pub use setup::{NodeContext, NodeSetup};
