//! Keeps notes and warnings from mixing with an error in JSON.
//!
//! A script parses the standard error of a failed command with `--json`. Such a command holds its notes back. If it
//! fails, they become a field of the error. Otherwise they are printed at its end.

use std::io::Write;

use crate::base::sync::Mutex;
use crate::base::wrap;

/// `None` while notes are printed at once.
static HELD: Mutex<Option<Vec<String>>> = Mutex::new(None);

pub(crate) fn print(note: &str) {
    if let Some(held) = &mut *HELD.lock() {
        held.push(note.to_owned());
        return;
    }

    // If standard error fails, there is no place left to report it.
    let _ = writeln!(anstream::stderr().lock(), "{}", wrap::for_stderr(note));
}

pub(crate) fn hold() {
    *HELD.lock() = Some(Vec::new());
}

/// Returns the held notes, and holds no more.
pub(crate) fn take() -> Vec<String> {
    HELD.lock().take().unwrap_or_default()
}

/// Prints the held notes, and holds no more.
pub(crate) fn release() {
    for note in take() {
        print(&note);
    }
}
