//! Keeps `stop`, `start` and `down` whole. They run one at a time for each name, and Ctrl-C does not end them halfway.

use std::time::Duration;

use crate::base::{notes, task};
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::report::INTERRUPTED;
use crate::cli::shared::shutdown_signal::ShutdownSignal;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::client::registry::Turn;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Waits until no other command stops, starts or ends the cluster `name`. The cluster may be in another state by then.
pub(crate) async fn wait_for(name: &str, global: &GlobalArgs) -> Result<Turn, CliError> {
    let awaited = format!("another command that stops or starts {name}");
    let _wait = out::note_wait(global, &awaited);

    loop {
        if let Some(turn) = Turn::take(name)? {
            return Ok(turn);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// From now on, the first Ctrl-C lets `command` finish. The second one ends it.
pub(super) fn finish_despite_signal(command: &str, name: &str) -> Result<(), CliError> {
    let mut shutdown = ShutdownSignal::new()?;
    let first = format!("`{command}` finishes first; a second signal, such as Ctrl-C, ends it");
    let second = format!(
        "interrupted: cluster {name} may still run; to finish: {}",
        CommandLine::new(command).operand(name)
    );

    task::spawn(async move {
        shutdown.wait().await;
        notes::release();
        out::warn(&first);

        shutdown.wait().await;
        out::warn(&second);
        std::process::exit(INTERRUPTED.into());
    });
    Ok(())
}
