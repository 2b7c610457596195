//! Arranges `--help`: commands in groups, and global options last, under their own heading.

use clap::{Arg, ArgAction, Command};

use crate::cli::shared::args::GLOBAL;

/// Sorts an option after all others.
const LAST: usize = 1000;

/// Every command, in the order in which `cluster --help` lists them.
const GROUPS: [(&str, &[&str]); 6] = [
    (
        "Getting started",
        &[
            "up", "put", "get", "kill", "status", "revive", "watch", "open", "down", "compose",
            "exercise", "init", "grade", "manual",
        ],
    ),
    (
        "Run a cluster",
        &[
            "ls",
            "wait",
            "logs",
            "save",
            "stop",
            "start",
            "restart",
            "add",
            "remove",
            "transfer",
            "node",
            "completions",
        ],
    ),
    (
        "Read and write data",
        &["delete", "keys", "load", "export", "import"],
    ),
    (
        "Inject faults",
        &[
            "pause",
            "resume",
            "unpause",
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
            "time",
        ],
    ),
    (
        "Test and analyze",
        &["lost", "chaos", "run", "compare", "check", "sim"],
    ),
    (
        "Test databases and applications",
        &["engines", "attach", "crashtest", "sweep"],
    ),
];

/// The flags of `up` by their ids, under the headings of `up --help`. A new flag needs a place here.
const FLAGS_OF_UP: [(&str, &str); 8] = [
    (
        "Options",
        "nodes detach owner raft data_dir port course of_record",
    ),
    (
        "Elections and replication",
        "election replication fixed_timeout no_pre_vote no_check_quorum without logs leaders conflicts",
    ),
    (
        "Your own program",
        "exec compose build last_build plain_run volumes_of start_only network services routes contract failover",
    ),
    ("A real database", "engine settings"),
    ("An existing server", "urls variables files kept remote"),
    (
        "Timing and limits",
        "time seed heartbeat election_timeout write_timeout snapshot_every max_value",
    ),
    (
        "Addresses and access",
        "host control_host control_port port_fallback allow_origin allow_other_users",
    ),
    ("Logging and recording", "lang record record_inputs html"),
];

/// `up -h` shows only these, each with a text that fits one line.
const SHORT_HELP_OF_UP: [(&str, &str); 8] = [
    ("nodes", "Number of nodes [default: 3]"),
    ("detach", "Run in the background once a leader is elected"),
    ("raft", "Use Raft elections and quorum replication"),
    (
        "data_dir",
        "Store data in this directory instead of in memory",
    ),
    ("port", "Port of the first node [default: 4001]"),
    ("exec", "Run your own program as each node"),
    (
        "compose",
        "Run the services of a Compose file, without Docker",
    ),
    ("engine", "Run a real database: etcd, redis, postgres, …"),
];

/// Clap lists the headings in the order of their first flags, and `mut_arg` makes a flag the last one.
fn grouped(up: Command) -> Command {
    let flags = FLAGS_OF_UP
        .iter()
        .flat_map(|(heading, ids)| ids.split(' ').map(move |id| (*heading, id)));
    flags.enumerate().fold(up, |up, (order, (heading, id))| {
        let heading = Some(heading).filter(|it| *it != "Options");
        up.mut_arg(id, |arg| arg.help_heading(heading).display_order(order))
    })
}

/// Returns `command` for `up -h`, which must fit one screen.
pub(super) fn with_short_up(command: Command) -> Command {
    let shorten = |arg: Arg| match SHORT_HELP_OF_UP.iter().find(|(id, _)| arg.get_id() == id) {
        Some((_, help)) => arg.help(help).help_heading(None),
        None => arg.hide_short_help(true),
    };
    command
        .mut_args(shorten)
        .mut_subcommand("up", |up| up.mut_args(shorten))
}

/// Returns `command` for `cluster` alone and `cluster -h`, which must fit 24 lines of 80 columns.
pub(super) fn with_short_list(command: Command) -> Command {
    let (title, names) = GROUPS[0];
    let template = format!(
        "Run, break, watch and check a replicated key-value store on one machine

{{usage-heading}} {{usage}}

{}{} cluster up -d && cluster put name Alice && cluster get name --from 2

For one command: cluster COMMAND -h. For all commands: cluster --help",
        group(&command, title, names),
        heading(&command, "Example")
    );
    command.help_template(template)
}

pub(super) fn arranged(command: Command) -> Command {
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{}{}\n{{options}}{{after-help}}",
        groups(&command),
        heading(&command, GLOBAL)
    );
    with_global_options_last(command.mut_subcommand("up", grouped)).help_template(template)
}

fn groups(command: &Command) -> String {
    let groups = GROUPS.map(|(title, names)| group(command, title, names));
    groups.concat()
}

fn group(command: &Command, title: &str, names: &[&str]) -> String {
    let mut text = format!("{}\n", heading(command, title));
    for name in names {
        let about = command.find_subcommand(name).and_then(Command::get_about);
        // The text has no styles, and `to_string` would search it for some at each start.
        let about = about.map(|text| text.ansi().to_string());
        let about = about.unwrap_or_default();
        let style = command.get_styles().get_literal();
        text.push_str(&format!("  {style}{name:<13}{style:#}{about}\n"));
    }
    text + "\n"
}

fn heading(command: &Command, title: &str) -> String {
    let style = command.get_styles().get_header();
    format!("{style}{title}:{style:#}")
}

/// Clap lists its own `--help` and `--version` among the options of each command, not among the global ones. So it is
/// told to omit them, and they are defined here.
pub(super) fn with_global_options_last(command: Command) -> Command {
    let help = Arg::new("help").short('h').long("help");
    let version = Arg::new("version").short('V').long("version");
    command
        .disable_help_flag(true)
        .disable_version_flag(true)
        .arg(
            help.action(ArgAction::Help)
                .help("Print help (-h for a summary, --help for details)")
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
        let listed = command.get_subcommands().filter(|it| !it.is_hide_set());
        let all: BTreeSet<&str> = listed.map(Command::get_name).collect();
        assert_eq!((once, grouped.len()), (all.clone(), all.len()));
        for subcommand in command.get_subcommands() {
            let about = subcommand.get_about().map(ToString::to_string);
            let about = about.expect("a description");
            assert!(about.len() <= 65, "too long for 80 columns: {about}");
        }
    }

    #[test]
    fn every_flag_of_up_has_a_heading() {
        let command = Cli::command();
        let ids = Vec::from_iter(FLAGS_OF_UP.iter().flat_map(|(_, ids)| ids.split(' ')));
        for flag in command
            .find_subcommand("up")
            .expect("a command")
            .get_arguments()
        {
            assert!(
                flag.is_positional() || ids.contains(&flag.get_id().as_str()),
                "{}",
                flag.get_id()
            );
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
