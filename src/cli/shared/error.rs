//! Errors of commands: a message, a hint what to type next, and an exit code.

use std::fmt::Display;
use std::io;
use std::process::ExitCode;

use serde::Serialize;

use crate::base::error_code::ErrorCode;
use crate::base::notes;
use crate::base::secrets::mask_passwords;
use crate::base::text::{MAX_ERROR_LINE, abridge_lines, clean, for_terminal, safe_json};
use crate::base::value::MAX_KEY;
use crate::base::wrap::columns_of;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::report::UNKNOWN;
use crate::cli::shared::{GlobalArgs, other_version, typed_command};
use crate::model::wire::control::ErrorDetail;

/// A command in a hint must stay whole, even with the longest key.
const MAX_HINT_LINE: usize = MAX_KEY + MAX_ERROR_LINE;

#[derive(Debug)]
pub(crate) struct CliError {
    code: ErrorCode,
    message: String,
    hint: Vec<Advice>,
    exit: u8,
    /// Whether it ends a judge, whose JSON always has a `result`.
    is_of_judge: bool,
}

/// A part of a hint.
#[derive(Debug)]
enum Advice {
    Text(String),
    /// A purpose, and the command for it.
    Command(&'static str, CommandLine),
}

impl Advice {
    /// Returns `None` for a command that cannot reach the `peers`.
    fn for_target(self, cluster: Option<&str>, peers: &[String]) -> Option<Advice> {
        let Advice::Command(purpose, command) = self else {
            return Some(self);
        };
        if peers.is_empty() {
            return Some(Advice::Command(purpose, command.in_cluster(cluster)));
        }
        if command.name() == "revive" {
            let text = format!("{purpose}, repeat its command: cluster node …");
            return Some(Advice::Text(text));
        }

        typed_command::has_flags(command.name(), "--peers")
            .then(|| Advice::Command(purpose, command.option("peers", peers.join(","))))
    }
}

impl CliError {
    /// Creates an error with exit code 1: the command failed.
    pub(crate) fn new(code: ErrorCode, message: impl Into<String>) -> CliError {
        CliError {
            code,
            message: message.into(),
            hint: Vec::new(),
            exit: 1,
            is_of_judge: false,
        }
    }

    /// Creates an error with exit code 2: the command line is wrong.
    pub(crate) fn usage(message: impl Into<String>) -> CliError {
        CliError {
            exit: 2,
            ..CliError::new(ErrorCode::Usage, message)
        }
    }

    /// Creates an error with exit code 3: no such cluster is running.
    pub(crate) fn no_cluster(message: impl Into<String>) -> CliError {
        CliError {
            exit: 3,
            ..CliError::new(ErrorCode::NoCluster, message)
        }
    }

    /// Wraps an error of the operating system. `failure` says what did not work: `cannot read stdin`.
    pub(crate) fn system(failure: &str, error: &dyn Display) -> CliError {
        CliError::new(ErrorCode::System, format!("{failure}: {error}"))
    }

    /// Creates an error without a message, for a command whose output on stdout already explains its exit code.
    pub(crate) fn silent(exit: u8) -> CliError {
        CliError {
            exit,
            ..CliError::new(ErrorCode::Silent, "")
        }
    }

    /// Creates the error for a closed stdout. Its exit code is 0, because `cluster logs | head` is no failure.
    fn broken_pipe() -> CliError {
        CliError {
            exit: 0,
            ..CliError::new(ErrorCode::BrokenPipe, "")
        }
    }

    /// Sets the hint, which says what to do next. It is printed as it is.
    pub(crate) fn hint(self, hint: impl Into<String>) -> CliError {
        CliError {
            hint: vec![Advice::Text(hint.into())],
            ..self
        }
    }

    /// Adds a command for the running cluster to the hint. It gets the user's `--cluster` or `--peers` later.
    pub(crate) fn suggest(mut self, purpose: &'static str, command: CommandLine) -> CliError {
        self.hint.push(Advice::Command(purpose, command));
        self
    }

    pub(crate) fn see_status(self) -> CliError {
        self.suggest("see", CommandLine::new("status"))
    }

    /// Puts `context` and a colon before the message.
    pub(crate) fn context(self, context: &str) -> CliError {
        let message = format!("{context}: {}", self.message);
        CliError { message, ..self }
    }

    pub(crate) fn with_exit(self, exit: u8) -> CliError {
        CliError { exit, ..self }
    }

    pub(crate) fn exit(&self) -> u8 {
        self.exit
    }

    pub(crate) fn of_judge(mut self) -> CliError {
        self.is_of_judge = true;
        self
    }

    pub(super) fn map_message(mut self, change: impl Fn(&str) -> String) -> CliError {
        self.message = change(&self.message);
        self
    }

    pub(crate) fn is_time_stopped(&self) -> bool {
        self.code == ErrorCode::TimeStopped
    }

    pub(crate) fn is_about_users_server(&self) -> bool {
        self.code == ErrorCode::UsersServer
    }

    pub(super) fn is_broken_pipe(&self) -> bool {
        self.code == ErrorCode::BrokenPipe
    }

    /// Ignores a closed stdout. The verdict, and so the exit code, does not depend on it.
    pub(crate) fn ignore_broken_pipe(written: Result<(), CliError>) -> Result<(), CliError> {
        match written {
            Err(error) if error.is_broken_pipe() => Ok(()),
            written => written,
        }
    }

    /// Ends a command with the exit code of its verdict, after it has `written` its output. Errors in `written` are
    /// printed. They change a good verdict (0) to [`UNKNOWN`], because a part of the output is missing.
    pub(crate) fn after_verdict(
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

    /// Directs the suggested commands to the cluster or to the `peers` that the user named.
    pub(crate) fn for_target(self, global: &GlobalArgs, peers: &[String]) -> CliError {
        // `compose` has directed its commands to its project.
        if global.cluster.is_none() && peers.is_empty() {
            return self;
        }
        let direct = |advice: Advice| advice.for_target(global.cluster_name(), peers);
        let hint = self.hint.into_iter().filter_map(direct).collect();
        CliError { hint, ..self }
    }

    pub(crate) fn hint_text(&self) -> Option<String> {
        let parts = self.hint.iter().map(|advice| match advice {
            Advice::Text(text) => text.clone(),
            Advice::Command(purpose, command) => format!("{purpose}: {command}"),
        });
        parts.reduce(|hint, part| format!("{hint}; {part}"))
    }

    pub(crate) fn into_message(self) -> String {
        self.message
    }

    /// Returns the message and the hint in one line.
    pub(crate) fn line(&self) -> String {
        match self.hint_text() {
            Some(hint) => format!("{}; {hint}", self.message),
            None => self.message.clone(),
        }
    }

    pub(crate) fn print(&self, json: bool) {
        if !self.message.is_empty() {
            print_error(json, self);
        }
    }

    /// Prints the error to stderr and returns the exit code.
    pub(crate) fn report(self, json: bool) -> ExitCode {
        self.print(json);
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

#[derive(Serialize)]
struct JsonError {
    error: ErrorDetail,
    #[serde(skip_serializing_if = "Option::is_none")]
    result: Option<&'static str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    notes: Vec<String>,
}

fn print_error(json: bool, error: &CliError) {
    use std::io::Write;
    let mut stderr = anstream::stderr().lock();
    // A URL may have slipped into any option.
    let message = mask_passwords(&error.message);
    let message = abridge_lines(&message, MAX_ERROR_LINE);

    let hints = [error.hint_text(), other_version::take_advice()];
    let hint = hints
        .into_iter()
        .flatten()
        .reduce(|own, more| format!("{own}\n  {more}"));
    let hint = hint.map(|hint| abridge_lines(&hint, MAX_HINT_LINE));

    // If stderr fails, there is no place left to report it.
    let _ = match json {
        true => {
            let detail = ErrorDetail {
                code: error.code.to_string(),
                message,
                hint,
            };
            let body = JsonError {
                error: detail,
                result: error.is_of_judge.then_some("unknown"),
                notes: notes::take(),
            };
            let body = serde_json::to_string(&body).unwrap_or_default();
            writeln!(stderr, "{}", safe_json(&body))
        }
        false => {
            let hint = hint.map(|hint| format!("\n  {hint}")).unwrap_or_default();
            // The text may quote a server or a file, so its control characters are escaped.
            let text = format!("{message}{hint}");
            let lines: Vec<String> = text.lines().map(clean).collect();
            let text = format!("cluster: {}", lines.join("\n"));
            let text = match columns_of(io::stderr()) {
                Some(width) => for_terminal(&text, width),
                None => text,
            };
            let style = anstyle::AnsiColor::Red.on_default().bold();
            let message = text.strip_prefix("cluster:").unwrap_or(&text);
            writeln!(stderr, "{style}cluster:{style:#}{message}")
        }
    };
}

/// Returns in one line why clap refuses a command line. The reason is the first paragraph of clap's text; usage and
/// tips follow it.
pub(crate) fn clap_message(error: &clap::Error) -> String {
    let text = error.render().to_string();
    let lines = text.lines().map(str::trim);
    let lines: Vec<&str> = lines.take_while(|line| !line.is_empty()).collect();
    let reason = lines.join(" ");
    reason.strip_prefix("error: ").unwrap_or(&reason).to_owned()
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn cluster_name_enters_commands_and_never_prose() {
        let global = GlobalArgs {
            cluster: "x".parse().ok(),
            ..GlobalArgs::default()
        };
        let error = CliError::usage("no")
            .hint("nodes of a new cluster get one")
            .see_status();
        assert_eq!(
            error.for_target(&global, &[]).line(),
            "no; nodes of a new cluster get one; see: cluster --cluster x status"
        );
    }

    #[test]
    fn usage_error_names_the_missing_arguments() {
        let parse = |line: &str| Cli::command().try_get_matches_from(line.split(' '));
        let reason = |line| clap_message(&parse(line).expect_err("a usage error"));
        let missing = reason("cluster put a --json");
        assert!(missing.ends_with("not provided: <VALUE>"), "{missing}");
        let unknown = reason("cluster get a --consistency weak");
        assert!(unknown.contains("possible values: "), "{unknown}");
    }
}
