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

/// Returns the cluster that `--up` and the flags `beside` it describe; `None` if there are no such flags. It uses free
/// ports unless the flags contain `--port`.
pub(crate) fn parse(flags: Option<&str>, beside: &SubjectArgs) -> Result<Option<Up>, CliError> {
    if flags.is_none() && beside.is_empty() {
        return Ok(None);
    }
    let place = match flags {
        Some(flags) if beside.is_empty() => format!("--up '{flags}': "),
        Some(flags) => format!("--up '{flags}', with the flags beside it: "),
        None => String::new(),
    };
    let has_secrets = !(beside.urls.is_empty() && beside.variables.is_empty());
    let invalid = |why: &str| CliError::usage(mask_flags(&format!("{place}{why}"), has_secrets));
    let words = shlex::split(flags.unwrap_or_default());
    let words = words.ok_or_else(|| invalid("a closing quote is missing"))?;
    let has_servers = !beside.urls.is_empty() || words.iter().any(|it| it.starts_with("--server"));
    let refused = |kind, why: String| match kind {
        ErrorKind::ArgumentConflict if has_servers => CliError::usage(why)
            .hint("a cluster consists either of your servers, or of nodes that it starts"),
        _ => invalid(&why).hint("see: cluster up --help"),
    };
    // What a flag needs may stand beside `--up`.
    let mut command = NEEDS.iter().fold(Flags::command(), |command, (id, _)| {
        command.mut_arg(id, |arg| arg.requires(Resettable::Reset))
    });
    let parsed = command.try_get_matches_from_mut(&words);
    let parsed = parsed.and_then(|matches| Ok((Flags::from_arg_matches(&matches)?.up, matches)));
    let (mut up, matches) = parsed.map_err(|error| refused(error.kind(), clap_message(&error)))?;
    let is_inside = |id: &str| matches.value_source(id) == Some(ValueSource::CommandLine);
    let mut names = Vec::from_iter(beside.given().into_iter().map(|(name, _)| name));
    names.extend(beside.remote.then_some("remote"));
    let all = || command.get_arguments();
    let mut given = Vec::from_iter(all().filter(|arg| is_inside(arg.get_id().as_str())));
    given.extend(all().filter(|arg| names.iter().any(|name| arg.get_long() == Some(name))));
    check_relations(&command, &given).map_err(|(kind, why)| refused(kind, why))?;
    // These would have no effect on a temporary cluster.
    let mut useless = ["control_port", "detach", "html", "time", "seed", "logs"].into_iter();
    if let Some(flag) = useless.find(|id| is_inside(id)) {
        let flag = flag.replace('_', "-");
        return Err(invalid(&format!("--{flag} has no effect here")).hint("leave it out"));
    }
    if !up.command.is_empty() {
        return Err(invalid("--up takes only flags")
            .hint("put the command after the last --, outside the quotes"));
    }
    up.subject.merge(beside.clone());
    Ok(Some(up.on_free_ports()))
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
        // Clap does not demand a flag that another one excludes.
        let mut needs = command
            .get_arguments()
            .filter(|arg| needed == [arg.get_id().as_str()]);
        let is_excluded = needs.any(|need| given.iter().any(|other| excludes(need, other)));
        if let Some(arg) =
            find(id).filter(|_| !is_excluded && needed.iter().all(|id| find(id).is_none()))
        {
            let why = format!("the argument '{arg}' needs --{}", needed.join(" or --"));
            return Err((ErrorKind::MissingRequiredArgument, why));
        }
    }
    Ok(())
}
