//! Results go to stdout, everything else to stderr.
//!
//! A command that only shows something ends when it cannot print. A command that changes something calls
//! [`defer_errors`] first. It then finishes its change, and reports a failed write at its end.

use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;
use std::path::Path;

use anstyle::AnsiColor;
use serde::Serialize;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use crate::base::notes;
use crate::base::sync::Mutex;
use crate::base::text::{for_terminal, safe, safe_json};
use crate::base::waiting::Wait;
use crate::base::wrap::{columns_of, wrap};
use crate::cli::shared::{CliError, GlobalArgs, shutdown_signal};

/// What happens if a write to stdout fails.
enum OnError {
    /// The caller gets the error.
    Return,
    /// The first error waits here for the end of the command.
    Defer(Option<io::Error>),
}

static ON_ERROR: Mutex<OnError> = Mutex::new(OnError::Return);

/// Lets all later prints succeed, so that a closed pipe or a full disk cannot stop a change halfway.
pub(crate) fn defer_errors() {
    *ON_ERROR.lock() = OnError::Defer(None);
    shutdown_signal::survive_file_size_limit();
}

/// Returns the first error that [`defer_errors`] has hidden. A closed pipe is no error.
pub(crate) fn deferred_error() -> Result<(), CliError> {
    match &*ON_ERROR.lock() {
        OnError::Defer(Some(error)) if error.kind() != io::ErrorKind::BrokenPipe => {
            let error = CliError::system("cannot write the output", error);
            Err(error.hint("the command has done its work, and only its output is missing"))
        }
        OnError::Defer(_) | OnError::Return => Ok(()),
    }
}

fn has_deferred_broken_pipe() -> bool {
    matches!(&*ON_ERROR.lock(), OnError::Defer(Some(error)) if error.kind() == io::ErrorKind::BrokenPipe)
}

fn write_line(mut stdout: impl Write, line: &str) -> Result<(), CliError> {
    let written = writeln!(stdout, "{line}").and_then(|()| stdout.flush());
    let Err(error) = written else {
        return Ok(());
    };

    match &mut *ON_ERROR.lock() {
        OnError::Return => Err(error.into()),
        OnError::Defer(first) => {
            first.get_or_insert(error);
            Ok(())
        }
    }
}

/// Prints text of this program to stdout. It may contain colours; other control characters are escaped. In a terminal,
/// prose breaks at words.
pub(crate) fn print(text: &str) -> Result<(), CliError> {
    match width() {
        Some(width) => print_unwrapped(&wrap(&safe(text), width)),
        None => print_unwrapped(text),
    }
}

/// Prints text like [`print`], but keeps its lines. This is for code, a value or a path, and for text that has its own
/// layout.
pub(crate) fn print_unwrapped(text: &str) -> Result<(), CliError> {
    write_line(anstream::stdout().lock(), &safe(text))
}

/// With this variable, an exercise says how wide the output of its commands may be.
pub(crate) const COLUMNS: &str = "CLUSTER_COLUMNS";

/// Returns how many columns the terminal has; `None` if stdout is no terminal.
pub(crate) fn width() -> Option<usize> {
    if let Some(columns) = std::env::var(COLUMNS).ok().and_then(|it| it.parse().ok()) {
        return Some(columns);
    }

    columns_of(io::stdout())
}

/// Prints text like [`print`]. In a terminal, lines that begin with a symbol such as `✗` have its colour.
pub(crate) fn print_coloured(text: &str) -> Result<(), CliError> {
    match width() {
        Some(width) => print_unwrapped(&for_terminal(&safe(text), width)),
        None => print_unwrapped(text),
    }
}

/// Prints text like [`print`], in bold and in `colour` if stdout shows colours.
pub(crate) fn print_in(colour: AnsiColor, text: &str) -> Result<(), CliError> {
    let style = colour.on_default().bold();
    let text = width().map_or_else(|| text.to_owned(), |width| wrap(text, width));

    print_unwrapped(&format!("{style}{text}{style:#}"))
}

/// Prints text that a client wrote, such as a key or a value. A pipe or a file gets the exact bytes. A terminal would
/// obey control characters in it, so there `clean` escapes them.
pub(crate) fn print_exactly(text: &str, clean: fn(&str) -> String) -> Result<(), CliError> {
    let stdout = io::stdout().lock();
    if stdout.is_terminal() {
        write_line(stdout, &clean(text))
    } else {
        write_line(stdout, text)
    }
}

/// Prints a result as one line of JSON.
pub(crate) fn print_json(value: &impl Serialize) -> Result<(), CliError> {
    let json = serde_json::to_string(value)
        .map_err(|error| CliError::system("cannot write the output", &error))?;
    print_exactly(&json, safe_json)
}

/// Prints a result: `json` if `--json` was given, otherwise `text`.
pub(crate) fn print_result(
    global: &GlobalArgs,
    json: &impl Serialize,
    text: &str,
) -> Result<(), CliError> {
    match global.json {
        true => print_json(json),
        false => print(text),
    }
}

/// Writes a page with a new name into `directory` or the temporary directory, and returns its path.
pub(crate) fn write_new_page(
    directory: Option<&Path>,
    name: &str,
    html: &str,
) -> Result<String, CliError> {
    let directory = directory.map_or_else(std::env::temp_dir, Path::to_owned);
    shutdown_signal::survive_file_size_limit();

    let write = || -> std::io::Result<String> {
        std::fs::create_dir_all(&directory)?;
        let prefix = format!("cluster-{name}-");
        let mut file = tempfile::Builder::new()
            .prefix(&prefix)
            .suffix(".html")
            .tempfile_in(&directory)?;
        file.write_all(html.as_bytes())?;
        Ok(file.keep()?.1.display().to_string())
    };
    write().map_err(|error| {
        CliError::system(
            &format!("cannot write a page into {}", directory.display()),
            &error,
        )
        .hint("choose another directory with --pages")
    })
}

/// Prints a note to stderr, unless `-q` was given.
pub(crate) fn note(global: &GlobalArgs, text: &str) {
    if !global.quiet {
        warn(text);
    }
}

/// Notes what the command waits for, unless the result is dropped within two seconds.
#[must_use]
pub(crate) fn note_wait(global: &GlobalArgs, awaited: &str) -> Option<Wait> {
    (!global.quiet).then(|| Wait::begin(awaited))
}

/// Prints a warning to stderr, even with `-q`.
pub(crate) fn warn(text: &str) {
    notes::print(&safe(text));
}

/// Prints a detail to stderr, if `-v` was given.
pub(crate) fn detail(global: &GlobalArgs, text: &str) {
    if global.verbose {
        warn(text);
    }
}

/// Returns when the reader of stdout has closed it. Waits for ever if that cannot happen, for example with a file.
#[expect(
    deprecated,
    reason = "it is unsound only for types that do not own their descriptor; this one owns it"
)]
pub(crate) async fn stdout_closed() {
    if has_deferred_broken_pipe() {
        return;
    }

    if let Ok(stdout) = std::io::stdout().as_fd().try_clone_to_owned()
        && let Ok(stdout) = AsyncFd::with_interest(stdout, Interest::WRITABLE)
    {
        // Only Linux reports a pipe without a reader as an error. All systems report it as closed for writing.
        while let Ok(mut event) = stdout.writable().await {
            if event.ready().is_write_closed() {
                return;
            }
            event.clear_ready();
        }
    }
    std::future::pending().await
}
