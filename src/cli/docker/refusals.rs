//! Answers a command or a flag of Docker that we lack, with one line that names the nearest thing.
//!
//! A suggested command keeps the user's project, and no advice drops a word that limits a change.

use std::ffi::OsString;

use clap::error::{ContextKind, ErrorKind};

use super::build_advice;
use crate::base::shell::CommandLine;
use crate::cli::shared::CliError;
use crate::cli::shared::error::clap_message;

/// Words, separated by spaces, and what to do instead.
type Nearest = [(&'static str, &'static str)];

/// The words of Compose, and what to do instead. `{compose}` keeps the user's `-f` and `-p`.
const NEAREST: &Nearest = &[
    ("watch", "type: {compose} up -d --build"),
    (
        "create",
        "only `up` creates a container, and it also starts it, or replaces a changed one",
    ),
    ("ls", "type: cluster ls"),
    ("top stats port images", "type: {compose} ps"),
    ("attach events", "type: {compose} logs -f"),
    ("wait", "type: cluster wait leader"),
    (
        "run",
        "start the service: {compose} up -d SERVICE; for another command in it: {compose} exec SERVICE COMMAND",
    ),
    (
        "cp",
        "to read a file, type: {compose} exec SERVICE cat FILE",
    ),
    (
        "config convert",
        "`{compose} up` checks the file, and says what it ignores",
    ),
    (
        "volumes",
        "they are in .cluster-build; to remove them: {compose} down -v",
    ),
    (
        "pull push publish commit export --pull --no-cache",
        "nothing is downloaded or published; to build the project: {compose} build",
    ),
    (
        "scale --scale",
        "write one service for each node in the Compose file",
    ),
    (
        "--abort-on-container-failure",
        "the nearest option is --abort-on-container-exit",
    ),
    ("--profile", "set the variable COMPOSE_PROFILES instead"),
    (
        "--env-file",
        "put the variables into .env, or into your shell",
    ),
    (
        "--project-directory",
        "name the Compose file instead: cluster compose -f FILE",
    ),
    (
        "--renew-anon-volumes -V",
        "type: {compose} down; then: {compose} up",
    ),
];

/// This advice comes first if the line may name a service, because that of [`NEAREST`] would change all services.
const NEAREST_FOR_SERVICE: &Nearest = &[
    ("watch", "type: {compose} up -d --build SERVICE"),
    (
        "--renew-anon-volumes -V",
        "type: {compose} rm -s SERVICE; then: {compose} up SERVICE",
    ),
];

/// Without one of these options of Compose, no command changes more.
const HARMLESS: &str = "--all-resources --ansi --compatibility --no-ansi --no-attach --no-log-prefix --no-trunc --parallel --progress --remove-orphans --verbose";
/// The beginnings of the options with which Compose changes less, such as `--dry-run` and `--no-recreate`.
const RESTRAINING: [&str; 6] = ["check", "dry", "index", "no", "print", "user"];
/// These commands end processes or remove data, so any word that we do not know may be meant to limit them.
const DESTRUCTIVE: [&str; 6] = ["down", "kill", "pause", "restart", "rm", "stop"];

/// The same for the words that somebody types after `cluster`, out of the habit of `docker`. Programs get
/// these hints with `--json`; people get a whole line from `usage`.
const NEAREST_ON_TOP: &Nearest = &[
    (
        "network",
        "to isolate a node: cluster isolate node-2; to connect it again: cluster heal",
    ),
    ("inspect stats top port", "type: cluster status --json"),
    (
        "exec cp",
        "to read the data of a node: cluster get KEY --from node-1",
    ),
    (
        "volume",
        "to keep the data on disk: cluster up --data-dir DIR",
    ),
    (
        "build pull images",
        "the built-in store needs no image; for your own project: cluster compose up --build",
    ),
    (
        "scale",
        "type: cluster up --nodes 5; with --raft, a running cluster also grows by: cluster add",
    ),
];

/// The same for the words after `docker`.
const NEAREST_OF_DOCKER: &Nearest = &[
    (
        "run create build buildx pull push images image rmi tag",
        "it has no images, and runs only Compose projects; use Docker or Podman for that",
    ),
    ("inspect stats top port", "type: docker ps"),
    ("rm", "type: docker compose rm SERVICE"),
    ("info system", "type: docker version"),
    (
        "volume",
        "to remove the volumes, type: docker compose down -v",
    ),
];

fn nearest(table: &Nearest, word: &str) -> Option<&'static str> {
    let has_word = |words: &str| words.split(' ').any(|known| known == word);
    let (_, advice) = table.iter().find(|(words, _)| has_word(words))?;
    Some(advice)
}

/// A word that the parser does not know.
struct Unknown {
    kind: &'static str,
    word: String,
}

impl Unknown {
    fn of(error: &clap::Error) -> Option<Unknown> {
        let (kind, context) = match error.kind() {
            ErrorKind::InvalidSubcommand => ("command", ContextKind::InvalidSubcommand),
            ErrorKind::UnknownArgument => ("option", ContextKind::InvalidArg),
            _ => return None,
        };

        let word = error.get(context)?.to_string();
        Some(Unknown { kind, word })
    }
}

/// Returns `None` unless `error` is about a command of Docker.
pub(in crate::cli) fn explain_command(error: &clap::Error) -> Option<CliError> {
    let word = error.get(ContextKind::InvalidSubcommand)?.to_string();
    let advice = nearest(NEAREST_ON_TOP, &word)?;
    Some(CliError::usage(format!("there is no command {word}")).hint(advice))
}

fn with_help(error: &clap::Error, program: &str) -> CliError {
    let option = error.get(ContextKind::InvalidArg);
    let is_signal = option.is_some_and(|option| option.to_string().starts_with("--signal"));
    let help = if is_signal { "kill --help" } else { "--help" };

    CliError::usage(format!("{}; see: {program} {help}", clap_message(error)))
}

/// Explains a mistake in the `words` after `compose`. `compose` begins a command for the same project.
pub(super) fn explain(error: &clap::Error, words: &[OsString], compose: CommandLine) -> CliError {
    let Some(Unknown { kind, word }) = Unknown::of(error) else {
        return with_help(error, "cluster compose");
    };
    let words = Vec::from_iter(words.iter().filter_map(|word| word.to_str()));

    let operands = words.iter().filter(|word| !word.starts_with('-'));
    let for_service = nearest(NEAREST_FOR_SERVICE, &word).filter(|_| operands.count() > 1);
    let is_service_of_down = kind == "option" && !word.starts_with('-') && words.contains(&"down");

    let advice = match (for_service.or(nearest(NEAREST, &word)), word.as_str()) {
        _ if is_service_of_down => {
            let rm = compose.args("rm -s").operand(&word);
            format!(
                "`down` is for the whole project; to remove one service and keep its volumes: {rm}"
            )
        }
        (Some(advice), _) => advice.replace("{compose}", &compose.to_string()),
        (None, "-f" | "--file" | "-p" | "--project-name") => {
            let command = if words.contains(&"up") { "up" } else { "…" };
            format!("write it before the command: cluster compose -f FILE -p NAME {command}")
        }
        (None, _) if kind == "command" => "see: cluster compose --help".to_owned(),
        (None, _) if may_limit_change(&word, &words) => {
            "nothing was changed; see: cluster compose --help".to_owned()
        }
        (None, _) => "leave it out, or see: cluster compose --help".to_owned(),
    };
    CliError::usage(format!("compose has no {kind} {word} here; {advice}"))
}

fn may_limit_change(option: &str, words: &[&str]) -> bool {
    if HARMLESS.split(' ').any(|harmless| harmless == option) {
        return false;
    }

    let name = option.trim_start_matches('-');
    let is_restraining = RESTRAINING.iter().any(|start| name.starts_with(start));
    is_restraining || DESTRUCTIVE.iter().any(|command| words.contains(command))
}

/// Explains a command for which one word does not show the nearest thing.
fn explain_line(words: &[&str]) -> Option<String> {
    const NO_NETWORK: &str = "this step is not needed here, because `docker compose up` connects the services, even to an external network; leave it out";
    const NO_REMOVAL: &str =
        "this step is not needed here, because a network ends with its project; leave it out";
    const NO_VOLUME: &str =
        "this step is not needed here, because `docker compose up` makes each volume; leave it out";

    let (length, advice) = match words {
        ["network", "create", ..] => (2, NO_NETWORK.to_owned()),
        ["network", "rm" | "remove" | "prune", ..] => (2, NO_REMOVAL.to_owned()),
        ["network", "inspect", ..] => (2, "type: docker network ls".to_owned()),
        ["volume", "create", ..] => (2, NO_VOLUME.to_owned()),
        ["build", rest @ ..] => (1, build_advice::advice(rest)),
        ["buildx" | "builder" | "image", "build", rest @ ..] => (2, build_advice::advice(rest)),
        _ => return None,
    };
    Some(format!("{} here; {advice}", words[..length].join(" ")))
}

/// Explains a mistake in the `words` after `docker`.
pub(super) fn explain_docker(error: &clap::Error, words: &[OsString]) -> CliError {
    let words = Vec::from_iter(words.iter().filter_map(|word| word.to_str()));
    if let Some(explanation) = explain_line(&words) {
        return CliError::usage(format!(
            "this `docker` is cluster, which has no command {explanation}"
        ));
    }

    let Some(Unknown { kind, word }) = Unknown::of(error) else {
        return with_help(error, "docker");
    };

    let advice = match words.as_slice() {
        ["volume", "ls" | "list" | "inspect" | "prune", ..] => "the volumes are in .cluster-build",
        ["volume", "rm" | "remove", ..] => {
            "to empty the volumes of one service, type: cluster kill SERVICE --wipe"
        }
        _ => nearest(NEAREST_OF_DOCKER, &word).unwrap_or("see: docker --help"),
    };
    CliError::usage(format!(
        "this `docker` is cluster, which has no {kind} {word} here; {advice}"
    ))
}
