//! Replaces the second names of nodes in a command line by their ids, so that the commands know only ids. A second name
//! is the name of a service, or `node1` or `1` for `node-1`.

use std::any::TypeId;
use std::collections::BTreeMap;
use std::error::Error;
use std::ffi::OsString;
use std::str::FromStr;

use clap::{Arg, ArgMatches, Command, FromArgMatches};
use clap_complete::engine::ArgValueCandidates;

use crate::base::types::NodeId;
use crate::cli::shared::{GlobalArgs, target};
use crate::cli::up_flags;
use crate::client::registry;
use crate::model::faults::target::Target;
use crate::trials::harness::condition::Condition;

type Aliases = BTreeMap<String, NodeId>;

/// Parses the command line, and parses it again if it names nodes of a cluster that has aliases. `before_lookup` runs
/// before the cluster is asked for them.
pub(super) fn parse(
    command: impl Fn() -> Command,
    words: Vec<OsString>,
    before_lookup: fn(&ArgMatches),
) -> Result<ArgMatches, clap::Error> {
    let mut plain = command();
    let words = up_flags::gather(&plain, words)?;
    let matches = plain.try_get_matches_from_mut(&words)?;
    before_lookup(&matches);

    let is_used = |name: &String| words.iter().any(|it| it.to_string_lossy().contains(name));
    let Some(aliases) = needed(&plain, &matches).filter(|it| it.keys().any(is_used)) else {
        return Ok(matches);
    };

    let adapt = |command: Command| command.mut_args(|arg| with_aliases(arg, &aliases));
    let adapt_with_verbs = |command: Command| match command.get_name() {
        "time" => adapt(command).mut_subcommands(adapt),
        _ => adapt(command),
    };

    command()
        .mut_subcommands(adapt_with_verbs)
        .try_get_matches_from(words)
}

fn needed(command: &Command, matches: &ArgMatches) -> Option<Aliases> {
    let (name, given) = matches.subcommand()?;
    if name == "time" {
        return needed(command.find_subcommand(name)?, given);
    }

    let is_given = |id: &str| given.try_contains_id(id).unwrap_or(false);
    let mut args = command.find_subcommand(name)?.get_arguments();
    if is_given("peers") || !args.any(|arg| names_nodes(arg) && is_given(arg.get_id().as_str())) {
        return None;
    }
    let global = GlobalArgs::from_arg_matches(matches).ok()?;
    // The command itself reports a cluster that is missing or does not answer.
    let mut aliases = target::aliases(&target::find_running(&global).ok()?);
    if name == "stop" {
        // `stop` also takes the name of a cluster, which comes first.
        aliases.retain(|name, _| {
            !name
                .parse()
                .is_ok_and(|it| registry::find(Some(&it)).is_ok())
        });
    }
    if matches!(name, "stop" | "start" | "restart") {
        aliases.retain(|name, _| !is_number_of_cluster(name, &global));
    }
    Some(aliases)
}

/// Whether `name` is a number, and a running or a stopped cluster has this name.
fn is_number_of_cluster(name: &str, global: &GlobalArgs) -> bool {
    if name.parse::<u32>().is_err() {
        return false;
    }
    let Ok(cluster) = name.parse() else {
        return false;
    };

    let named = GlobalArgs {
        cluster: Some(cluster),
        ..global.clone()
    };
    target::find_running(&named).is_ok() || target::find_stopped(&named).is_some()
}

fn names_nodes(arg: &Arg) -> bool {
    let mut names = arg.get_value_names().unwrap_or_default().iter();
    names.any(|name| match name.as_str() {
        "NODE" | "GROUP" | "A" | "B" | "LINK" | "CONDITION" => true,
        // `chaos --target` takes only roles.
        "NODES" => arg.get::<ArgValueCandidates>().is_some(),
        // `heal` takes faults and nodes.
        "NAME" => arg.get_id() == "names" && arg.get::<ArgValueCandidates>().is_some(),
        _ => false,
    })
}

fn with_aliases(arg: Arg, aliases: &Aliases) -> Arg {
    if !names_nodes(&arg) {
        return arg;
    }
    let arg = if_parsed_as::<String>(arg, aliases);
    let arg = if_parsed_as::<Target>(arg, aliases);
    if_parsed_as::<Condition>(arg, aliases)
}

fn if_parsed_as<T>(arg: Arg, aliases: &Aliases) -> Arg
where
    T: FromStr<Err: Into<Box<dyn Error + Send + Sync>>> + Clone + Send + Sync + 'static,
{
    if arg.get_value_parser().type_id() != TypeId::of::<T>() {
        return arg;
    }
    let aliases = aliases.clone();
    arg.value_parser(move |text: &str| replace(text, &aliases).parse::<T>())
}

/// Replaces the names in texts such as `a,b/c` and `a=up`.
fn replace(text: &str, aliases: &Aliases) -> String {
    const SEPARATORS: [char; 3] = [',', '/', ' '];
    let (names, state) = text.split_at(text.find('=').unwrap_or(text.len()));
    let pieces = names.split_inclusive(SEPARATORS).flat_map(|piece| {
        let name = piece.trim_end_matches(SEPARATORS);
        [
            aliases.get(name).map_or(name, NodeId::as_str),
            &piece[name.len()..],
        ]
    });
    pieces.chain([state]).collect()
}
