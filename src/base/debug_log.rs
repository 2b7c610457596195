//! The debug log, which `CLUSTER_LOG=debug` turns on. Each `tracing::debug!` of this crate then writes one line to
//! standard error:
//!
//! ```text
//! cluster-debug[4711] 2026-12-29T16:28:04.123456Z cluster::os::process::supervised: a program starts program=python3
//! ```
//!
//! The number is the id of the process. Our child processes inherit the variable. If we capture the standard error of
//! such a child, we recognize its debug lines by their start, and [`pass_on`] writes them to our own standard error.
//!
//! Never log the arguments or the variables of a program, or the data of a store: they may hold any secret. An error may
//! still quote one, so each line is masked too.

use std::fmt::Display;
use std::io::{self, Write};
use std::panic::Location;
use std::sync::OnceLock;

use tracing::{Level, debug};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt;

use super::secrets::Secrets;
use super::text::clean;

const VARIABLE: &str = "CLUSTER_LOG";
const LINE_START: &str = "cluster-debug[";

/// This has a value only while the log is on.
static SECRETS: OnceLock<Secrets> = OnceLock::new();

/// Turns the log on if the variable asks for that. This starts no thread, because a process with threads cannot enter a
/// user namespace.
pub(crate) fn start() {
    let is_wanted = std::env::var(VARIABLE).is_ok_and(|value| value.eq_ignore_ascii_case("debug"));
    if !is_wanted {
        return;
    }
    SECRETS.get_or_init(Secrets::of_shell);

    // Libraries such as hyper would log the headers of requests.
    let only_this_crate = Targets::new().with_target("cluster", Level::DEBUG);
    let subscriber = tracing_subscriber::fmt()
        .with_max_level(Level::DEBUG)
        .with_level(false)
        .with_writer(|| MaskedStderr)
        .finish()
        .with(only_this_crate);

    // A program that calls `cli::main` may have a subscriber of its own, which then gets our events.
    tracing::subscriber::set_global_default(subscriber).or_log("install the debug log");
}

pub(crate) fn is_on() -> bool {
    SECRETS.get().is_some()
}

/// Returns a warning if the variable has a value that does nothing.
pub(crate) fn warning_of_unknown_value() -> Option<String> {
    let value = std::env::var_os(VARIABLE)?;
    if is_on() || value.is_empty() || value == "off" {
        return None;
    }

    Some(format!(
        "warning: {VARIABLE} has a value that cluster does not know; for the debug log, write {VARIABLE}=debug"
    ))
}

/// Whether this line comes from the debug log of another process of ours.
pub(crate) fn is_debug_line(line: &str) -> bool {
    is_on() && line.starts_with(LINE_START)
}

/// Writes a debug line of another process to our standard error.
pub(crate) fn pass_on(line: &str) {
    let Some(secrets) = SECRETS.get() else {
        return;
    };
    let line = clean(&secrets.mask(line.trim_end())) + "\n";

    // One write keeps the lines of several processes apart. If it fails, there is no place left to report that.
    let _ = io::stderr().write_all(line.as_bytes());
}

/// For a result whose error changes nothing for the caller.
pub(crate) trait OrLog {
    /// Drops the result. An error goes to the debug log, as "cannot `step`".
    fn or_log(self, step: &str);
}

impl<T, E: Display> OrLog for Result<T, E> {
    #[track_caller]
    fn or_log(self, step: &str) {
        if let Err(error) = self {
            let place = Location::caller();
            debug!(target: "cluster", %place, "cannot {step}: {error:#}");
        }
    }
}

/// The subscriber gives it each event whole, in one call of `write`.
struct MaskedStderr;

impl Write for MaskedStderr {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(event);
        pass_on(&format!("{LINE_START}{}] {text}", std::process::id()));
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
