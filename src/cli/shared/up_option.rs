//! `--up FLAGS`: the flags of a temporary cluster, in one word.
//!
//! The flags that say what is under test may also stand beside `--up`, where they need no quotes within quotes. Clap
//! reads each part once. This module then checks the two parts against each other, with the relations that `up` declares.

use std::ffi::{OsStr, OsString};

use clap::builder::Resettable;
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command, CommandFactory, FromArgMatches, Parser};

use crate::cli::shared::CliError;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::error::clap_message;
use crate::cli::shared::subject_args::{NEEDS, SubjectArgs, mask_flags};
use crate::cli::shared::up_args::{BUILT_IN_ONLY, Up};

#[derive(Parser)]
#[command(name = "cluster up", no_binary_name = true)]
struct Flags {
    #[command(flatten)]
    up: Up,
}

/// The flags of `up` that no temporary cluster uses.
const UNUSED: [&str; 11] = [
    "owner",
    "control-port",
    "control-host",
    "detach",
    "html",
    "time",
    "seed",
    "logs",
    "record",
    "record-inputs",
    "of-record",
];

/// The flags of `up` that shape the protocol of the built-in store. A plan or a scenario can carry them.
pub(crate) const PROTOCOL_FLAGS: [&str; 13] = [
    "nodes",
    "election",
    "replication",
    "raft",
    "fixed-timeout",
    "no-pre-vote",
    "no-check-quorum",
    "without",
    "write-timeout",
    "snapshot-every",
    "heartbeat",
    "election-timeout",
    "course",
];

/// The flags of `up` that put other programs in the place of the built-in store.
pub(crate) const STORE_FLAGS: [&str; 10] = [
    "engine", "set", "exec", "compose", "build", "network", "services", "routes", "contract",
    "failover",
];

/// What `--up` and the flags beside it say together.
struct Parsed {
    up: Up,
    /// The long names of the flags that the user has given.
    names: Vec<String>,
}

/// Returns the cluster that `--up` and the flags `beside` it describe; `None` if there are no such flags. It uses free
/// ports unless the flags contain `--port`.
pub(crate) fn parse(flags: Option<&str>, beside: &SubjectArgs) -> Result<Option<Up>, CliError> {
    if flags.is_none() && beside.is_empty() {
        return Ok(None);
    }

    let Parsed { up, names } = Parts { flags, beside }.parse()?;
    if let Some(name) = names.iter().find(|name| UNUSED.contains(&name.as_str())) {
        return Err(no_effect(name, "in --up"));
    }

    if up.subject.store.builds_nothing() {
        return Err(no_effect("build", "without --compose"));
    }

    Ok(Some(up.on_free_ports()))
}

/// Refuses each flag that is not among the `used` ones, so that `user` cannot ignore a flag that `up` gains later.
pub(crate) fn refuse_unused(
    flags: Option<&str>,
    beside: &SubjectArgs,
    used: &[&str],
    user: &str,
) -> Result<(), CliError> {
    let Parsed { names, .. } = Parts { flags, beside }.parse()?;

    match names.iter().find(|name| !used.contains(&name.as_str())) {
        Some(name) => Err(no_effect(name, &format!("with {user}"))),
        None => Ok(()),
    }
}

fn no_effect(name: &str, circumstance: &str) -> CliError {
    CliError::usage(format!("--{name} has no effect {circumstance}")).hint("leave it out")
}

/// The value of `--up`, and the flags beside it.
struct Parts<'a> {
    flags: Option<&'a str>,
    beside: &'a SubjectArgs,
}

impl Parts<'_> {
    fn parse(&self) -> Result<Parsed, CliError> {
        let words = shlex::split(self.flags.unwrap_or_default());
        let words = words.ok_or_else(|| self.invalid("a closing quote is missing"))?;

        // What a flag needs may stand beside `--up`.
        let mut command = NEEDS.iter().fold(Flags::command(), |command, (id, _)| {
            command.mut_arg(id, |arg| arg.requires(Resettable::Reset))
        });
        let refused = |error: clap::Error| self.refused(&words, error.kind(), clap_message(&error));
        let matches = command.try_get_matches_from_mut(&words).map_err(refused)?;
        let mut up = Flags::from_arg_matches(&matches).map_err(refused)?.up;

        let given = self.given(&command, &matches);
        check_relations(&command, &given).map_err(|(kind, why)| self.refused(&words, kind, why))?;
        if !up.command.is_empty() {
            let hint = "put the command after the last --, outside the quotes";
            return Err(self.invalid("--up takes only flags").hint(hint));
        }

        up.subject.merge(self.beside.clone());
        let names = given.iter().filter_map(|arg| arg.get_long());
        Ok(Parsed {
            up,
            names: names.map(str::to_owned).collect(),
        })
    }

    /// Lists the flags inside `--up`, and then those beside it. A flag that stands in both parts is listed twice.
    fn given<'c>(&self, command: &'c Command, inside: &ArgMatches) -> Vec<&'c Arg> {
        let options = [self.beside.given(), self.beside.given_kept()].concat();
        let mut names_beside = Vec::from_iter(options.into_iter().map(|(name, _)| name));
        names_beside.extend(self.beside.remote.then_some("remote"));

        let is_inside = |arg: &&Arg| {
            inside.value_source(arg.get_id().as_str()) == Some(ValueSource::CommandLine)
        };
        let is_beside = |arg: &&Arg| {
            arg.get_long()
                .is_some_and(|name| names_beside.contains(&name))
        };

        let mut given = Vec::from_iter(command.get_arguments().filter(is_inside));
        given.extend(command.get_arguments().filter(is_beside));
        given
    }

    fn refused(&self, words: &[String], kind: ErrorKind, why: String) -> CliError {
        let is_server = |word: &String| word.starts_with("--server");
        let has_servers = !self.beside.urls.is_empty() || words.iter().any(is_server);

        if has_servers && kind == ErrorKind::ArgumentConflict {
            let hint = "a cluster consists either of your servers, or of nodes that it starts";
            return CliError::usage(why).hint(hint);
        }
        self.invalid(&why).hint("see: cluster up --help")
    }

    fn invalid(&self, why: &str) -> CliError {
        let Parts { flags, beside } = self;
        let place = match flags {
            Some(flags) if beside.is_empty() => format!("--up '{flags}': "),
            Some(flags) => format!("--up '{flags}', with the flags beside it: "),
            None => String::new(),
        };

        let has_secrets = !(beside.urls.is_empty() && beside.variables.is_empty());
        CliError::usage(mask_flags(&format!("{place}{why}"), has_secrets))
    }
}

/// Reads flags of `up` that this program has written.
pub(crate) fn of_words(words: &[OsString]) -> Result<Up, CliError> {
    let parsed = Flags::try_parse_from(words).map(|flags| flags.up);
    parsed.map_err(|error| CliError::usage(clap_message(&error)))
}

/// Returns the `given` flags of `up` that also hold for a later start with the same data, each as one word.
pub(crate) fn lasting_flags(given: &ArgMatches) -> Vec<OsString> {
    let command = Flags::command();
    let mut flags = Vec::new();

    for arg in command.get_arguments() {
        let id = arg.get_id().as_str();
        let Some(name) = arg.get_long() else { continue };
        if given.value_source(id) != Some(ValueSource::CommandLine) {
            continue;
        }

        match id {
            // The data directory says which nodes there are, and a later start runs all of them in the background.
            "nodes" | "data_dir" | "start_only" | "detach" | "of_record" => {}
            // It begins with running time, and no seed repeats a run on existing data.
            "time" | "seed" => {}
            // The disks hold these logs, and what has become of them.
            "logs" => {}
            // A backup of `restart` outlives the owner, and has the ports that the owner has implied.
            "owner" if given.contains_id("port") => {}
            "owner" => flags.push("--port=0".into()),
            "build" | "last_build" => flags.push("--last-build".into()),
            _ if arg.get_action().takes_values() => {
                for value in given.get_raw(id).into_iter().flatten() {
                    let mut flag = OsString::from(format!("--{name}="));
                    flag.push(value);
                    flags.push(flag);
                }
            }
            _ => flags.push(format!("--{name}").into()),
        }
    }

    flags
}

/// Returns `up` with those `given` flags that shape a run of the built-in store. A script with this line goes to other
/// people, so it has no port, no address and no path.
pub(crate) fn repeating_command(given: &ArgMatches) -> CommandLine {
    let shapes_run = |id: &str| match id {
        "nodes" | "lang" | "record" => true,
        "host" | "port_fallback" | "allow_origin" => false,
        id => BUILT_IN_ONLY.contains(&id),
    };
    let mut up = CommandLine::for_script("up").flag("detach", true);

    for arg in Flags::command().get_arguments() {
        let id = arg.get_id().as_str();
        let is_given = given.value_source(id) == Some(ValueSource::CommandLine);
        if !is_given || !shapes_run(id) {
            continue;
        }
        let Some(name) = arg.get_long() else {
            continue;
        };

        if !arg.get_action().takes_values() {
            up = up.flag(name, true);
            continue;
        }

        // Only `--without` takes several values, which commas can separate.
        let values = given.get_raw(id).into_iter().flatten();
        let values: Vec<_> = values.map(OsStr::to_string_lossy).collect();
        let value = values.join(",");

        // A line break in `--logs` works like a space, and a command of a script has one line.
        let words: Vec<&str> = value.split_whitespace().collect();
        up = up.option(name, words.join(" "));
    }
    up
}

/// Does for the `given` flags of both parts what clap does for one command line, in its words.
fn check_relations(command: &Command, given: &[&Arg]) -> Result<(), (ErrorKind, String)> {
    let excludes = |one: &Arg, other: &Arg| {
        command.get_arg_conflicts_with(one).contains(&other)
            || command.get_arg_conflicts_with(other).contains(&one)
    };
    for (position, one) in given.iter().enumerate() {
        for other in &given[position + 1..] {
            let why = if one == other && !matches!(one.get_action(), ArgAction::Append) {
                format!("the argument '{one}' cannot be used multiple times")
            } else if excludes(one, other) {
                format!("the argument '{one}' cannot be used with '{other}'")
            } else {
                continue;
            };
            return Err((ErrorKind::ArgumentConflict, why));
        }
    }

    let find = |id: &str| given.iter().find(|arg| arg.get_id() == id);
    for (id, needed) in NEEDS {
        if let Some(arg) = find(id)
            && needed.iter().all(|id| find(id).is_none())
        {
            let why = format!("the argument '{arg}' needs --{}", needed.join(" or --"));
            return Err((ErrorKind::MissingRequiredArgument, why));
        }
    }
    Ok(())
}
