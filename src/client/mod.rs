//! Typed HTTP clients for a node's data API ([`data`]) and for a cluster's control API ([`control`]).
//! Commands find a running cluster in the `registry`.

pub(crate) mod action;
pub(crate) mod cluster_status;
pub(crate) mod control;
pub(crate) mod data;
mod dump;
pub(crate) mod peer_status;
pub(crate) mod registry;
pub(crate) mod takeover;
