//! Shows a text through the user's pager, as `git` does: `PAGER` is a command for the shell, and `less` is the default.

use std::io::Write;
use std::process::{Command, Stdio};
use std::sync::Arc;

use anstream::{AutoStream, ColorChoice};
use signal_hook::consts::SIGINT;

use crate::cli::shared::{CliError, out};

/// Without a pager that works, prints the text.
pub(super) fn show(text: &str) -> Result<(), CliError> {
    let mut pager = match std::env::var("PAGER") {
        Ok(line) if line.trim().is_empty() => return out::print_unwrapped(text),
        Ok(line) => {
            let mut shell = Command::new("sh");
            shell.args(["-c", &line]);
            shell
        }
        Err(_) => {
            let mut less = Command::new("less");
            // The user's own LESS may lack the option that shows colours.
            less.arg("-R");
            less
        }
    };
    if std::env::var_os("LESS").is_none() {
        // End if the text fits the screen, show colours, and leave the text there to copy from.
        pager.env("LESS", "FRX");
    }
    if std::env::var_os("LESSCHARSET").is_none() {
        // Without a locale, as in most containers, `less` would show ✗ and … as bytes.
        pager.env("LESSCHARSET", "utf-8");
    }
    let Ok(mut child) = pager.stdin(Stdio::piped()).spawn() else {
        return out::print_unwrapped(text);
    };
    // Ctrl-C belongs to the pager. If it ended us, the pager and the shell would both read the keyboard.
    let _ = signal_hook::flag::register(SIGINT, Arc::default());
    let text = match AutoStream::choice(&std::io::stdout()) {
        ColorChoice::Never => anstream::adapter::strip_str(text).to_string(),
        _ => text.to_owned(),
    };
    if let Some(mut input) = child.stdin.take() {
        // The reader may quit before the end of the text.
        let _ = writeln!(input, "{text}");
    }
    match child.wait().map(|status| status.code()) {
        // The shell could not find or start the pager, and has said so.
        Ok(Some(126 | 127)) => out::print_unwrapped(&text),
        _ => Ok(()),
    }
}
