//! Typed HTTP clients for a node's data API ([`data`]) and for a cluster's control API ([`control`]).

pub mod cluster_status;
pub(crate) mod contents;
pub mod control;
pub mod data;
mod dump;
pub(crate) mod peer_status;
pub(crate) mod store;
