//! Keeps the examples of `--help` whole. Clap would break a long one at any space, so that it could not be copied.
//!
//! [`fitted`] gives clap commands without spaces, and [`rendered`] puts them back. If an example and its explanation do not
//! fit side by side, the explanation goes below:
//!
//! ```text
//!   cluster up --raft --nodes 5
//!       linearizable: Raft elections and quorum replication
//! ```

use clap::Command;
use clap::builder::StyledStr;

use crate::base::text::join;
use crate::base::wrap::{columns_of, width_of};

/// Stands for a space while clap breaks the lines. It is as wide as one.
const NO_BREAK_SPACE: &str = "\u{a0}";

/// Clap uses this width without a terminal.
const DEFAULT_WIDTH: usize = 100;

pub(super) fn fitted(command: Command) -> Command {
    // Like clap, this also fits the terminal of `cluster --help | less`.
    let width = columns_of(std::io::stdout())
        .or_else(|| columns_of(std::io::stderr()))
        .or_else(|| std::env::var("COLUMNS").ok()?.parse().ok());

    fit_command(command, width.unwrap_or(DEFAULT_WIDTH))
}

/// Returns the text of `help`, which a [`fitted`] command has produced.
pub(super) fn rendered(help: &clap::Error) -> String {
    let text = help.render().ansi().to_string();

    text.trim_end_matches('\n').replace(NO_BREAK_SPACE, " ")
}

fn fit_command(mut command: Command, width: usize) -> Command {
    let fit_text = |text: &StyledStr| {
        let text = text.to_string();
        join(text.lines().map(|row| fit_row(row, width)), "\n")
    };

    if let Some(text) = command.get_after_help().map(fit_text) {
        command = command.after_help(text);
    }
    if let Some(text) = command.get_after_long_help().map(fit_text) {
        command = command.after_long_help(text);
    }
    command.mut_subcommands(|subcommand| fit_command(subcommand, width))
}

/// An example is indented, and two spaces separate it from its explanation.
fn fit_row(row: &str, width: usize) -> String {
    if !row.starts_with("  ") || width_of(row) <= width {
        return row.to_owned();
    }

    let text = row.trim_start();
    let explanation = text.split_once("  ").map_or("", |(_, rest)| rest);
    let example = row[..row.len() - explanation.len()].trim_end();
    let example = example.replace(' ', NO_BREAK_SPACE);

    match explanation.trim_start() {
        "" => example,
        explanation => format!("{example}\n      {explanation}"),
    }
}
