//! `up --owner PID`: a cluster that ends with another process.
//!
//! The process of the cluster watches its owner itself, from before the boot to its end, so it needs no help from a
//! test that was killed. It also chooses its name, and removes its own log. `up --detach` only waits for it.

use std::time::Duration;

use crate::base::error_code::ErrorCode;
use crate::cli::shared::notices::notify;
use crate::cli::shared::temporary_cluster::claim_unique_name;
use crate::cli::shared::up_args::Up;
use crate::cli::shared::{CliError, GlobalArgs};
use crate::client::registry::{self, Purpose, RegistryError, StateFileLock};
use crate::external::launch::Launch;
use crate::os::process::Owner;

/// How long programs may take to save their data. With the time to notice the end, that stays below two seconds.
pub(super) const GRACE: Duration = Duration::from_secs(1);

/// Returns `None` without `--owner`.
pub(super) fn find(up: &Up) -> Result<Option<Owner>, CliError> {
    let Some(pid) = up.owner else {
        return Ok(None);
    };

    if pid == std::process::id() {
        let message = format!("--owner {pid} is this command itself");
        return Err(CliError::usage(message).hint(
            "name a process that runs on; a shell gives its id to its last command, and after `exec`",
        ));
    }

    let owner = Owner::find(pid).ok_or_else(|| {
        CliError::usage(format!("--owner {pid}: no such process is running"))
            .hint("give the process id of your test; in a shell script, that is $$")
    });
    owner.map(Some)
}

/// Calls `read`, which may build the images of a Compose file. Fails if the owner ends meanwhile.
pub(super) fn read_launch(
    owner: Option<&Owner>,
    read: impl FnOnce() -> Result<Launch, CliError>,
) -> Result<Launch, CliError> {
    let Some(owner) = owner else {
        return read();
    };

    let launch = owner.interrupt_at_end(read);
    if owner.has_ended() {
        return Err(ended_early(owner));
    }
    launch
}

/// If the owner has ended, that is the cause of `error`.
pub(super) fn explain_failure(owner: &Owner, error: CliError) -> CliError {
    if owner.has_ended() {
        ended_early(owner)
    } else {
        error
    }
}

pub(super) fn ended_early(owner: &Owner) -> CliError {
    let pid = owner.pid();
    let message = format!("the cluster did not start, because its owner (pid {pid}) has ended");

    CliError::new(ErrorCode::BootFailed, message)
        .hint("give --owner a process that runs for as long as you need the cluster")
}

/// Waits for the end of the owner, or for ever without one.
pub(super) async fn ended(owner: Option<&Owner>) -> &Owner {
    let Some(owner) = owner else {
        return std::future::pending().await;
    };

    owner.ended().await;
    owner
}

/// Reserves the given name, or else a unique one.
pub(super) fn claim_name(owner: &Owner, global: &GlobalArgs) -> Result<StateFileLock, CliError> {
    let purpose = Purpose::Owner { pid: owner.pid() };
    let Some(name) = &global.cluster else {
        return Ok(claim_unique_name(purpose)?);
    };

    match registry::claim_name(name, purpose) {
        // The variable is meant for the cluster that runs, such as that of an outer `up -- COMMAND`.
        Err(RegistryError::Running { name, .. }) if global.typed_cluster().is_none() => {
            let lock = claim_unique_name(purpose)?;
            let own = lock.name();
            notify(format!(
                "CLUSTER_NAME names the running cluster {name}, so this one is called {own}"
            ));
            Ok(lock)
        }
        claimed => Ok(claimed?),
    }
}
