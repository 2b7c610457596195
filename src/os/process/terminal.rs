//! Notices a program that waits for the terminal, as for a password.
//!
//! A guarded program runs in the background, so the kernel stops it when it reads the terminal or turns off the echo.
//! Only the parent learns of a stop, and a descendant may have a process group of its own. So this looks at the table of
//! processes.

use std::process::ExitStatus;
use std::time::Duration;

use super::{Process, table};
use crate::base::task;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Holds the name of the stopped process.
#[derive(Debug, thiserror::Error)]
#[error("waits for the terminal, as for a password ({0} is stopped)")]
pub(crate) struct WaitsForTerminal(String);

impl WaitsForTerminal {
    pub(crate) const HINT: &str = "it runs many times, so it cannot ask; put the password into the URL or into a variable such as PGPASSWORD, or turn off the question";
}

impl Process {
    /// Like [`program_exited`](Process::program_exited), but fails once the program or a descendant waits for the terminal.
    pub(crate) async fn program_exited_unattended(&self) -> Result<ExitStatus, WaitsForTerminal> {
        tokio::select! {
            biased;
            status = self.program_exited() => Ok(status),
            name = self.stopped_by_terminal() => Err(WaitsForTerminal(name)),
        }
    }

    async fn stopped_by_terminal(&self) -> String {
        // Without a terminal, an attempt to open it fails by itself.
        while std::fs::File::open("/dev/tty").is_ok() {
            tokio::time::sleep(POLL_INTERVAL).await;
            let roots = self.ids();
            let find = move || {
                let tree = table::take_trees(&mut table::all().ok()?, &roots);
                // The whole group stops. The shells in it come before the program that asks.
                tree.into_iter().rfind(table::Entry::waits_for_terminal)
            };
            if let Ok(Some(stopped)) = task::run_blocking(find).await {
                return stopped.name;
            }
        }
        std::future::pending().await
    }
}
