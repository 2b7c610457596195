//! Moves the data of nodes from memory into a new directory, for `cluster stop`.
//!
//! All nodes die first, so that none acknowledges a write after its disk was copied. If the copy fails, or the command has
//! left meanwhile, the copy is removed and the nodes start again. So nothing is lost, and no directory lacks an owner.

use std::fs::Permissions;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use futures_util::future::try_join_all;
use tempfile::TempDir;
use tracing::debug;

use crate::base::task;
use crate::hosts::cluster::host::NodeHost;
use crate::model::faults::DiskDamage;
use crate::model::host::{Caller, HostError};
use crate::replica::disk::DiskError;

/// Kills the nodes of `host`, and returns a directory with their data. `read_disks` runs once they are dead, and returns
/// the function that writes this data.
pub(crate) async fn write_memory<W>(
    host: &dyn NodeHost,
    caller: &Caller,
    read_disks: impl Future<Output = Result<W, HostError>>,
) -> Result<PathBuf, HostError>
where
    W: FnOnce(&Path) -> Result<(), DiskError> + Send + 'static,
{
    let mut running = host.desired_states();
    running.retain(|node| node.alive);

    let kept = async {
        let kills = running
            .iter()
            .map(|node| host.kill(caller, &node.id, DiskDamage::None));
        try_join_all(kills).await?;

        let write = read_disks.await?;
        let written = task::run_blocking(|| write_new_directory(write)).await;
        let written = written.unwrap_or_else(|panic| Err(io::Error::other(panic)));
        let directory = written.map_err(|error| {
            let parent = std::env::temp_dir();
            HostError::Refused(format!(
                "cannot keep the data in {}: {error}",
                parent.display()
            ))
        })?;

        if caller.has_left() {
            let why = "the command has left, so the nodes start again";
            return Err(HostError::Refused(why.to_owned()));
        }
        Ok(directory.keep())
    };
    let kept = kept.await;

    if kept.is_err() {
        for node in &running {
            // The caller gets the first error, and the status shows a node that did not start. This error quotes the
            // program, so it stays out of the log.
            let revived = host.revive(&Caller::default(), &node.id, false).await;
            if revived.is_err() {
                debug!(node = %node.id, "cannot revive a node");
            }
        }
    }
    kept
}

fn write_new_directory(write: impl FnOnce(&Path) -> Result<(), DiskError>) -> io::Result<TempDir> {
    let directory = new_directory()?;

    write(directory.path()).map_err(io::Error::other)?;
    Ok(directory)
}

/// Creates a directory for data, which only this user can enter.
pub(crate) fn new_directory() -> io::Result<TempDir> {
    tempfile::Builder::new()
        .prefix("cluster-data-")
        .permissions(Permissions::from_mode(0o700))
        .tempdir_in(std::path::absolute(std::env::temp_dir())?)
}
