//! Knows which command the user has typed, so that an error that several commands share names only flags which that
//! command accepts. A taken port gets `--port 0` from `up`, `--up '--port 0'` from `chaos`, and no flag from `compose`.

use std::sync::OnceLock;

use clap::{ArgMatches, Command};

struct TypedCommand {
    /// Builds the parser of all commands. Only an error needs it.
    root: fn() -> Command,
    name: String,
}

static TYPED: OnceLock<TypedCommand> = OnceLock::new();

/// Keeps the command of the first call.
pub(crate) fn remember(root: fn() -> Command, matches: &ArgMatches) {
    let Some((name, given)) = matches.subcommand() else {
        return;
    };

    // Only `compose` gives this flag to the `up` that it starts in the background, and it passes the errors on.
    let is_for_compose = matches!(given.try_get_one("last_build"), Ok(Some(&true)));
    let name = if is_for_compose { "compose" } else { name };

    TYPED.get_or_init(|| TypedCommand {
        root,
        name: name.to_owned(),
    });
}

/// Returns whether `command` has all the flags in a text such as `--port 0 --control-port 0`.
pub(crate) fn has_flags(command: &str, flags: &str) -> bool {
    let Some(typed) = TYPED.get() else {
        return true;
    };
    let root = (typed.root)();
    let Some(command) = root.find_subcommand(command) else {
        return false;
    };

    let mut names = flags.split(' ').filter_map(|word| word.strip_prefix("--"));
    names.all(|name| {
        command
            .get_arguments()
            .any(|arg| arg.get_long() == Some(name))
    })
}

/// Returns whether the user's command has all these flags.
pub(crate) fn accepts(flags: &str) -> bool {
    TYPED
        .get()
        .is_none_or(|typed| has_flags(&typed.name, flags))
}

/// Returns flags of `up` as the user's command takes them, or `None` if it does not.
pub(crate) fn spell(flags: &str) -> Option<String> {
    if accepts(flags) {
        return Some(flags.to_owned());
    }
    accepts("--up").then(|| format!("--up '{flags}'"))
}
