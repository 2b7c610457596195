//! Errors of commands: a message, a hint what to type next, and an exit code.

use std::fmt::Display;
use std::io::{self, IsTerminal};
use std::process::ExitCode;

use clap::error::ErrorKind;

use crate::cli::args::GlobalArgs;
use crate::cli::command_line::{CommandLine, with_cluster_name};
use crate::cli::report::UNKNOWN;
use crate::text::{clean, for_terminal, safe_json};
use crate::wire::control::{ErrorBody, ErrorDetail};

/// The error code for a closed stdout.
const BROKEN_PIPE: &str = "broken-pipe";

#[derive(Debug)]
pub(super) struct CliError {
    code: &'static str,
    message: String,
    hint: Option<String>,
    exit: u8,
}

impl CliError {
    /// Creates an error with exit code 1: the command failed.
    pub(super) fn new(code: &'static str, message: impl Into<String>) -> CliError {
        CliError {
            code,
            message: message.into(),
            hint: None,
            exit: 1,
        }
    }

    /// Creates an error with exit code 2: the command line is wrong.
    pub(super) fn usage(message: impl Into<String>) -> CliError {
        CliError {
            exit: 2,
            ..CliError::new("usage", message)
        }
    }

    /// Creates an error with exit code 3: no such cluster is running.
    pub(super) fn no_cluster(message: impl Into<String>) -> CliError {
        CliError {
            exit: 3,
            ..CliError::new("no-cluster", message)
        }
    }

    /// Wraps an error of the operating system. `failure` says what did not work: `cannot read stdin`.
    pub(super) fn system(failure: &str, error: &dyn Display) -> CliError {
        CliError::new("system", format!("{failure}: {error}"))
    }

    /// Creates an error without a message, for a command whose output on stdout already explains its exit code.
    pub(super) fn silent(exit: u8) -> CliError {
        CliError {
            exit,
            ..CliError::new("silent", "")
        }
    }

    /// Creates the error for a closed stdout. Its exit code is 0, because `cluster logs | head` is no failure.
    fn broken_pipe() -> CliError {
        CliError {
            exit: 0,
            ..CliError::new(BROKEN_PIPE, "")
        }
    }

    /// Adds a hint that says what to type next.
    pub(super) fn hint(self, hint: impl Into<String>) -> CliError {
        CliError {
            hint: Some(hint.into()),
            ..self
        }
    }

    /// Puts `context` and a colon before the message.
    pub(super) fn context(self, context: &str) -> CliError {
        let message = format!("{context}: {}", self.message);
        CliError { message, ..self }
    }

    pub(super) fn with_exit(self, exit: u8) -> CliError {
        CliError { exit, ..self }
    }

    /// Replaces exit code 1 by [`UNKNOWN`] if the command failed before it reached a verdict. `chaos` uses exit code 1
    /// for a broken promise.
    pub(super) fn before_verdict(self) -> CliError {
        match self.exit == 1 && !self.message.is_empty() {
            true => self.with_exit(UNKNOWN),
            false => self,
        }
    }

    /// Ignores a closed stdout. The verdict, and so the exit code, does not depend on it.
    pub(super) fn ignore_broken_pipe(written: Result<(), CliError>) -> Result<(), CliError> {
        match written {
            Err(error) if error.code == BROKEN_PIPE => Ok(()),
            written => written,
        }
    }

    /// Ends a command with the exit code of its verdict, after it has `written` its output. Errors in `written` are
    /// printed. They change a good verdict (0) to [`UNKNOWN`], because a part of the output is missing.
    pub(super) fn after_verdict(
        exit: u8,
        json: bool,
        written: impl IntoIterator<Item = Result<(), CliError>>,
    ) -> Result<(), CliError> {
        let written = written.into_iter().map(CliError::ignore_broken_pipe);
        let mut is_complete = true;
        for error in written.filter_map(Result::err) {
            error.print(json);
            is_complete = false;
        }
        match (exit, is_complete) {
            (0, true) => Ok(()),
            (0, false) => Err(CliError::silent(UNKNOWN)),
            (exit, _) => Err(CliError::silent(exit)),
        }
    }

    /// Adds `--cluster NAME` to the commands in the hint, if the user named a cluster.
    pub(super) fn for_cluster(self, global: &GlobalArgs) -> CliError {
        let hint = self.hint.map(|hint| with_cluster_name(&hint, global));
        CliError { hint, ..self }
    }

    /// Adapts the hint to nodes that run as separate processes, if `peers` names any.
    pub(super) fn for_peers(self, peers: &[String]) -> CliError {
        let Some(hint) = self.hint.as_ref().filter(|_| !peers.is_empty()) else {
            return self;
        };
        let hint = match hint.contains("cluster revive") {
            true => "to restart it, repeat its command: cluster node …".to_owned(),
            false => {
                let status = CommandLine::new("status").option("peers", peers.join(","));
                hint.replace("cluster status", &status.to_string())
            }
        };
        self.hint(hint)
    }

    pub(super) fn into_message(self) -> String {
        self.message
    }

    /// Returns the message and the hint in one line.
    pub(super) fn into_line(self) -> String {
        match self.hint {
            Some(hint) => format!("{}; {hint}", self.message),
            None => self.message,
        }
    }

    /// Prints the error to stderr and returns the exit code.
    pub(super) fn print(self, json: bool) -> ExitCode {
        if !self.message.is_empty() {
            print_error(json, self.code, &self.message, self.hint.as_deref());
        }
        ExitCode::from(self.exit)
    }
}

impl From<io::Error> for CliError {
    fn from(error: io::Error) -> CliError {
        match error.kind() {
            io::ErrorKind::BrokenPipe => CliError::broken_pipe(),
            _ => CliError::system("cannot write the output", &error),
        }
    }
}

fn print_error(json: bool, code: &str, message: &str, hint: Option<&str>) {
    use std::io::Write;
    let mut stderr = anstream::stderr().lock();
    // If stderr fails, there is no place left to report it.
    let _ = match json {
        true => {
            let (code, message) = (code.to_owned(), message.to_owned());
            let error = ErrorDetail {
                code,
                message,
                hint: hint.map(str::to_owned),
            };
            let body = serde_json::to_string(&ErrorBody { error }).unwrap_or_default();
            writeln!(stderr, "{}", safe_json(&body))
        }
        false => {
            let hint = hint.map(|hint| format!("\n  {hint}")).unwrap_or_default();
            // The text may quote a server or a file, so its control characters are escaped.
            let text = format!("{message}{hint}");
            let lines: Vec<String> = text.lines().map(clean).collect();
            let text = format!("cluster: {}", lines.join("\n"));
            let text = match io::stderr().is_terminal().then(crossterm::terminal::size) {
                Some(Ok((width @ 1.., _))) => for_terminal(&text, width.into()),
                _ => text,
            };
            let style = anstyle::AnsiColor::Red.on_default().bold();
            let message = text.strip_prefix("cluster:").unwrap_or(&text);
            writeln!(stderr, "{style}cluster:{style:#}{message}")
        }
    };
}

/// Returns in one line why clap refuses a command line. The reason is the first paragraph of clap's text; usage and
/// tips follow it.
pub(super) fn clap_message(error: &clap::Error) -> String {
    let text = error.render().to_string();
    let lines = text.lines().map(str::trim);
    let lines: Vec<&str> = lines.take_while(|line| !line.is_empty()).collect();
    let reason = lines.join(" ");
    reason.strip_prefix("error: ").unwrap_or(&reason).to_owned()
}

/// Prints clap's text. Help and version are results; everything else is a usage error.
pub(super) fn usage(error: &clap::Error) -> ExitCode {
    let wants_json = std::env::args_os().any(|argument| argument == "--json");
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => {
            let _ = error.print();
            ExitCode::SUCCESS
        }
        _ if wants_json => {
            let message = clap_message(error);
            CliError::usage(message).hint("cluster --help").print(true)
        }
        _ => {
            let _ = error.print();
            ExitCode::from(2)
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn usage_error_names_the_missing_arguments() {
        let parse = |line: &str| Cli::command().try_get_matches_from(line.split(' '));
        let reason = |line| clap_message(&parse(line).expect_err("a usage error"));
        let missing = reason("cluster put a --json");
        assert!(missing.ends_with("not provided: <VALUE>"), "{missing}");
        let unknown = reason("cluster get a --consistency strong");
        assert!(unknown.contains("possible values: "), "{unknown}");
    }
}
