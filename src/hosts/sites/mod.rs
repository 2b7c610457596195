//! Runs a multi-leader cluster: each node is a [`Replica`](crate::replica::multi_leader::Replica) with a port and a disk.

mod description;
mod directory;
mod disk;
mod host;
mod http;
mod link;
mod losses;
mod node;
mod notes;
mod views;

pub(crate) use description::store_info;
pub(crate) use directory::stored_topology;
pub(crate) use host::boot;

use crate::base::types::NodeId;
use crate::hosts::cluster::BootError;
use crate::replica::disk::DiskError;

/// Why a multi-leader cluster did not start.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SitesError {
    #[error(transparent)]
    Boot(#[from] BootError),
    /// The data directory belongs to another cluster, and was not changed.
    #[error("{0}")]
    ForeignDirectory(String),
}

impl From<DiskError> for SitesError {
    fn from(error: DiskError) -> SitesError {
        SitesError::Boot(error.into())
    }
}

fn node_id(position: usize) -> NodeId {
    NodeId::nth(position + 1)
}
