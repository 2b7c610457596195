//! Arranges `--help`: commands in groups, and global options last, under their own heading.

use clap::{Arg, ArgAction, Command};

use crate::cli::shared::args::GLOBAL;

/// Sorts an option after all others.
const LAST: usize = 1000;

/// Every command, in the order in which `cluster --help` lists them.
const GROUPS: [(&str, &[&str]); 5] = [
    (
        "Run a cluster",
        &[
            "up", "attach", "engines", "down", "ls", "status", "wait", "open", "save", "watch",
            "logs", "add", "remove", "transfer", "node",
        ],
    ),
    (
        "Read and write data",
        &["put", "get", "delete", "keys", "export", "import"],
    ),
    (
        "Inject faults",
        &[
            "kill",
            "revive",
            "pause",
            "resume",
            "partition",
            "isolate",
            "cut",
            "link",
            "client",
            "skew",
            "disk",
            "trigger",
            "faults",
            "heal",
        ],
    ),
    (
        "Judge what happened",
        &[
            "lost",
            "chaos",
            "crashtest",
            "sweep",
            "run",
            "compare",
            "check",
            "sim",
        ],
    ),
    (
        "Learn",
        &["manual", "exercise", "init", "grade", "completions"],
    ),
];

pub(super) fn arranged(command: Command) -> Command {
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{}{}\n{{options}}{{after-help}}",
        groups(&command),
        heading(&command, GLOBAL)
    );
    with_global_options_last(command).help_template(template)
}

fn groups(command: &Command) -> String {
    let mut text = String::new();
    for (title, names) in GROUPS {
        text.push_str(&format!("{}\n", heading(command, title)));
        for name in names {
            let about = command.find_subcommand(name).and_then(Command::get_about);
            let about = about.map(ToString::to_string).unwrap_or_default();
            let style = command.get_styles().get_literal();
            text.push_str(&format!("  {style}{name:<13}{style:#}{about}\n"));
        }
        text.push('\n');
    }
    text
}

fn heading(command: &Command, title: &str) -> String {
    let style = command.get_styles().get_header();
    format!("{style}{title}:{style:#}")
}

/// Clap lists its own `--help` and `--version` among the options of each command, not among the global ones. So it is
/// told to omit them, and they are defined here.
fn with_global_options_last(command: Command) -> Command {
    let help = Arg::new("help").short('h').long("help");
    let version = Arg::new("version").short('V').long("version");
    command
        .disable_help_flag(true)
        .disable_version_flag(true)
        .arg(
            help.action(ArgAction::Help)
                .help("Print help; --help explains more than -h")
                .display_order(LAST)
                .help_heading(GLOBAL),
        )
        .arg(
            version
                .action(ArgAction::Version)
                .help("Print version")
                .display_order(LAST)
                .help_heading(GLOBAL),
        )
        .mut_subcommands(with_global_options_last)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::CommandFactory;

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn every_command_is_in_one_group_and_on_one_line() {
        let command = Cli::command();
        let grouped: Vec<&str> = GROUPS
            .iter()
            .flat_map(|(_, names)| *names)
            .copied()
            .collect();
        let once: BTreeSet<&str> = grouped.iter().copied().collect();
        let all: BTreeSet<&str> = command.get_subcommands().map(Command::get_name).collect();
        assert_eq!((once, grouped.len()), (all.clone(), all.len()));
        for subcommand in command.get_subcommands() {
            let about = subcommand.get_about().map(ToString::to_string);
            let about = about.expect("a description");
            assert!(about.len() <= 65, "too long for 80 columns: {about}");
        }
    }

    #[test]
    fn global_options_come_last() {
        let mut command = arranged(Cli::command());
        let of_all = command.render_help().to_string();
        let mut get = command.find_subcommand("get").expect("a command").clone();
        let of_one = get.render_help().to_string();
        for help in [of_all, of_one] {
            let (before, after) = help.split_once("Global options:").expect(&help);
            for option in ["--json", "--cluster", "--help", "--version"] {
                assert!(after.contains(option) && !before.contains(option), "{help}");
            }
        }
    }
}
