//! Runs nodes as Tokio tasks of this process, each on its own port.
//!
//! A [`cluster`] holds many nodes, and keeps the port and the disk of a node while it is dead. Each node consists of an
//! HTTP server ([`http`]), a task that owns the protocol's [`Node`](crate::protocol::Node) and the disk
//! ([`node_task`]), and the connections to its peers ([`transport`]).
//!
//! The [documentation of the crate](crate) follows a PUT and a kill through these files.
#![doc = include_str!("README.md")]

pub mod acknowledged;
pub mod boot;
pub mod clock;
pub mod cluster;
pub(crate) mod core;
mod crash;
pub mod descriptors;
mod directory;
mod disk_writer;
mod disks;
pub mod events;
mod faults;
mod group_commit;
pub(crate) mod host;
pub(crate) mod hosted;
pub mod http;
pub mod layout;
mod lifecycle;
pub mod loss_causes;
mod membership;
pub mod net;
pub mod node_task;
pub mod observer;
pub mod pause;
pub(crate) mod peer_connection;
mod peer_sender;
pub(crate) mod requests;
pub mod setup;
mod slot;
pub mod sockets;
pub(crate) mod task_host;
pub mod transport;
pub mod view;

pub use boot::{BootError, ClusterOptions};
pub use cluster::Cluster;
pub use node_task::RunningNode;
pub use observer::{StepObserver, StepRecord};
pub use setup::{NodeContext, NodeSetup};
