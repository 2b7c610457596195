//! What every running cluster has, whatever runs its nodes.
//!
//! A [`ClusterCore`](core::ClusterCore) holds the active [`faults`], the log of [`events`], the links ([`net`]) and the
//! triggers that wait for [`requests`] or [`terms`]. Messages wait in [`holds`], or for their [`time`].
//! It carries out faults of links itself, and passes those of nodes to its
//! [`NodeHost`](host::NodeHost).
//! [`descriptors`] decides how many connections clients and nodes get. The [`journal`] has the inputs of a repeatable
//! run, and [`actions`] adds those that change nodes. [`unrepeatable`] says why a run has none.
//! Before a request reaches a route, it passes [`access`] and the [`replay_gate`].

pub(crate) mod access;
pub(crate) mod actions;
pub(crate) mod boot;
mod carried;
pub(crate) mod clock;
mod connection_pool;
pub(crate) mod core;
pub(crate) mod descriptors;
pub(crate) mod events;
pub(super) mod faults;
pub(crate) mod holds;
pub(crate) mod host;
pub(crate) mod journal;
pub(crate) mod keeping;
pub(crate) mod net;
pub(crate) mod observer;
pub(crate) mod origin;
pub(crate) mod peer_connection;
pub(crate) mod probed_roles;
pub(crate) mod process_control;
pub(crate) mod replay_gate;
pub(crate) mod requests;
pub(crate) mod sockets;
mod start_error;
mod terms;
pub(crate) mod time;
pub(crate) mod unrepeatable;
pub(crate) mod warnings;

pub(crate) use boot::BootError;
pub use boot::ClusterOptions;
pub use host::NodeHost;
pub use observer::{StepObserver, StepRecord};
pub(crate) use start_error::StartError;
