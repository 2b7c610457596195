//! Builds a parser that knows one command. Building the parser of all commands takes longer than the work of a command
//! such as `put`, and a script runs these by the hundred.
//!
//! This parser only accepts lines. If it prints help or refuses a line, the whole parser reads that line again.

use clap::{Args, Command};

use crate::cli::data::{dump, kv, reads};
use crate::cli::faults::{inject, kill, time};
use crate::cli::help;
use crate::cli::run::{down, members, status, wait, watch};
use crate::cli::shared::GlobalArgs;

/// Adds the flags and operands of a command.
type AddArguments = fn(Command) -> Command;

const FREQUENT: [(&str, AddArguments); 20] = [
    ("put", kv::Put::augment_args),
    ("get", reads::Get::augment_args),
    ("delete", kv::Delete::augment_args),
    ("keys", reads::Keys::augment_args),
    ("export", dump::export::Export::augment_args),
    ("status", status::Status::augment_args),
    ("wait", wait::Wait::augment_args),
    ("logs", watch::Logs::augment_args),
    ("down", down::Down::augment_args),
    ("transfer", members::Transfer::augment_args),
    ("kill", kill::Kill::augment_args),
    ("revive", kill::Revive::augment_args),
    ("pause", inject::Pause::augment_args),
    ("partition", inject::Partition::augment_args),
    ("isolate", inject::Isolate::augment_args),
    ("link", inject::Link::augment_args),
    ("disk", inject::Disk::augment_args),
    ("faults", inject::Faults::augment_args),
    ("heal", inject::Heal::augment_args),
    ("time", time::TimeArgs::augment_args),
];

/// Returns `None` unless `name` is a frequent command.
pub(super) fn of(name: &str) -> Option<Command> {
    let (name, add_arguments) = FREQUENT.iter().find(|(known, _)| *known == name)?;

    let root = GlobalArgs::augment_args(Command::new("cluster"));
    let root = root.version(crate::base::mutants::VERSION);
    let root = root.propagate_version(true);
    let root = root.subcommand(add_arguments(Command::new(name)));

    // Without `--help` and `--version`, `put` would take these words as a value.
    Some(help::with_global_options_last(root))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::cli::Cli;

    /// Returns the rules of a command's arguments, and those of its own commands.
    fn rules(command: &Command) -> Vec<String> {
        let arguments = command.get_arguments().map(|arg| format!("{arg:?}"));
        let groups = command.get_groups().map(|group| format!("{group:?}"));
        let nested = command.get_subcommands().flat_map(rules);

        arguments.chain(groups).chain(nested).collect()
    }

    #[test]
    fn each_command_has_the_arguments_that_it_has_in_the_whole_parser() {
        let mut whole = help::arranged(Cli::command());
        whole.build();

        for (name, _) in FREQUENT {
            let mut short = of(name).expect("a parser");
            short.build();

            let [expected, actual] =
                [&whole, &short].map(|root| root.find_subcommand(name).expect("the command"));

            assert_eq!(rules(actual), rules(expected), "{name}");
            assert_eq!(
                actual.clone().render_usage(),
                expected.clone().render_usage()
            );
        }
    }
}
