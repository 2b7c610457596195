//! The signals that stop a server.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Once};

use futures_util::future::OptionFuture;
use signal_hook::consts::{SIGINT, SIGTERM, SIGXFSZ};
use signal_hook::{flag, low_level};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::base::debug_log::OrLog;
use crate::base::task;
use crate::cli::shared::CliError;
use crate::os::signals::IGNORES_HANGUP;

/// Environment variable that `up --detach` sets for the background process: the name of its log file.
pub(crate) const DETACHED: &str = "CLUSTER_DETACHED";

/// Lets a write beyond `ulimit -f` fail with an error. By default, SIGXFSZ ends the process.
pub(crate) fn survive_file_size_limit() {
    static REGISTERED: Once = Once::new();

    REGISTERED.call_once(|| flag::register(SIGXFSZ, Arc::default()).or_log("catch SIGXFSZ"));
}

/// Waits for Ctrl-C, SIGTERM, or the end of the terminal.
pub(crate) struct ShutdownSignal {
    interrupt: Signal,
    terminate: Signal,
    /// Absent under `nohup`, because child processes must inherit that the signal is ignored.
    hangup: Option<Signal>,
    /// Whether the server outlives its terminal, as under `nohup` or after `--detach`.
    ignores_hangup: bool,
    is_received: bool,
}

impl ShutdownSignal {
    pub(crate) fn new() -> Result<ShutdownSignal, CliError> {
        // Otherwise one node that reaches the limit would end the process with all nodes.
        survive_file_size_limit();

        let listen = |kind| {
            signal(kind).map_err(|error| CliError::system("cannot listen for signals", &error))
        };
        // Tokio loses a signal that arrives before `listen` returns. A flag catches it.
        let caught = Arc::new(AtomicBool::new(false));
        let flags = [SIGINT, SIGTERM].map(|signal| flag::register(signal, caught.clone()));
        let mut shutdown = ShutdownSignal {
            interrupt: listen(SignalKind::interrupt())?,
            terminate: listen(SignalKind::terminate())?,
            hangup: (!*IGNORES_HANGUP)
                .then(|| listen(SignalKind::hangup()))
                .transpose()?,
            ignores_hangup: *IGNORES_HANGUP || std::env::var_os(DETACHED).is_some(),
            is_received: false,
        };
        for flag in flags.into_iter().flatten() {
            low_level::unregister(flag);
        }
        shutdown.is_received = caught.load(Ordering::SeqCst);
        Ok(shutdown)
    }

    /// Returns whether a signal arrived before the server started.
    pub(crate) fn is_received(&self) -> bool {
        self.is_received
    }

    /// Returns when a signal arrives.
    pub(crate) async fn wait(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
            Some(_) = OptionFuture::from(self.hangup.as_mut().map(Signal::recv)), if !self.ignores_hangup => {}
        }
    }

    /// Returns a token that the first signal cancels. A second signal ends the process at once.
    pub(crate) fn into_token(self) -> CancellationToken {
        self.into_token_with_message(|| ())
    }

    /// Like [`ShutdownSignal::into_token`], but calls `before_exit` when the second signal arrives.
    pub(crate) fn into_token_with_message(
        mut self,
        before_exit: impl FnOnce() + Send + 'static,
    ) -> CancellationToken {
        let token = CancellationToken::new();
        // Tokio may have seen this signal too, so the next one from `wait` does not count as a second.
        if self.is_received {
            token.cancel();
        }

        let cancelled = token.clone();
        task::spawn(async move {
            self.wait().await;
            cancelled.cancel();
            self.wait().await;
            before_exit();
            std::process::exit(130);
        });
        token
    }

    pub(crate) fn exit_on_next_signal(mut self) {
        task::spawn(async move {
            self.wait().await;
            std::process::exit(130);
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn signal_that_tokio_has_missed_cancels_the_token() {
        for is_received in [false, true] {
            // A handler for SIGINT would keep Ctrl-C from ending the other tests.
            let listen = || signal(SignalKind::window_change()).unwrap();
            let shutdown = ShutdownSignal {
                interrupt: listen(),
                terminate: listen(),
                hangup: None,
                ignores_hangup: true,
                is_received,
            };

            assert_eq!(shutdown.into_token().is_cancelled(), is_received);
        }
    }
}
