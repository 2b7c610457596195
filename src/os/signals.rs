//! Answers two questions about signals that have no safe and portable system call. A child shell answers each: it
//! inherits the signals that this process ignores, and it gets those that are sent to our process group.

use std::fs::File;
use std::process::{Child, Command, Stdio};
use std::sync::LazyLock;

use tracing::debug;

/// Whether this process was started with SIGHUP ignored, as `nohup` does. Read it before you listen for SIGHUP.
pub(crate) static IGNORES_HANGUP: LazyLock<bool> = LazyLock::new(|| {
    let status = shell("kill -s HUP $$").stdin(Stdio::null()).status();
    status.is_ok_and(|status| status.success())
});

/// Ends with its input. It fails if it got SIGINT or SIGQUIT before, and survives the other signals to its group.
const WITNESS: &str =
    "trap 'exit 1' INT QUIT; trap '' HUP TERM USR1 USR2 TSTP TTIN TTOU; read -r _; exit 0";

/// Tells Ctrl-C and Ctrl-\, which reach our whole process group, from the same signals sent to this process alone.
/// On macOS, the `siginfo` of both is alike.
pub(crate) struct TerminalKeys {
    /// Absent without a terminal.
    witness: Option<Child>,
}

impl TerminalKeys {
    /// Call this once the process handles both signals, because a shell cannot trap one that it inherits as ignored.
    pub(crate) fn watch() -> TerminalKeys {
        if File::open("/dev/tty").is_err() {
            return TerminalKeys { witness: None };
        }

        let witness = shell(WITNESS).stdin(Stdio::piped()).spawn();
        let witness = witness.inspect_err(|error| debug!(%error, "cannot watch for Ctrl-C"));
        TerminalKeys {
            witness: witness.ok(),
        }
    }

    /// Returns whether the group has got one of the two signals since the last call.
    pub(crate) fn were_pressed(&mut self) -> bool {
        let earlier = std::mem::replace(self, TerminalKeys::watch());
        let Some(mut witness) = earlier.witness else {
            return false;
        };

        // `wait` closes the input first.
        witness.wait().is_ok_and(|status| !status.success())
    }
}

fn shell(script: &str) -> Command {
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", script]).env_clear();
    shell.stdout(Stdio::null()).stderr(Stdio::null());
    shell
}
