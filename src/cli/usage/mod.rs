//! Explains a command line that the parser has refused. `cluster get a node2` gets the answer
//! `type: cluster get a --from node-2`, and the examples of `get`.
//!
//! The line is only suggested, never run. It comes from three steps, and is shown only if the parser accepts it:
//! 1. `typed` finds the command among the words, whatever its case, and corrects its spelling.
//! 2. `habits` translates the commands of Docker, redis-cli and etcdctl.
//! 3. `call` fits the other words to the flags and arguments that clap declares for the command.
//!
//! | module | contents |
//! |---|---|
//! | `typed` | splits a line into its command and the other words |
//! | `call` | fits flags and arguments to a command |
//! | `habits` | the table of the commands of other programs |
//! | `nodes` | recognizes a node in `node2`, `4002` or `localhost:4002` |
//! | `spelling` | finds the word that the user has mistyped |

mod call;
mod habits;
mod nodes;
mod spelling;
mod typed;

use std::ffi::OsString;

use clap::Command;
use clap::error::{ContextKind, ErrorKind};

use crate::base::pasted;
use crate::base::secrets::mask_passwords;
use crate::base::shell::CommandLine;
use crate::base::text::join;
use crate::cli::shared::CliError;
use crate::cli::shared::error::clap_message;
use crate::cli::up_flags;
use call::{Call, Dropped};
use habits::Habit;
use typed::Typed;

const SHOWN_EXAMPLES: usize = 3;

/// Returns the error for a person. `words` do not begin with the name of the program.
pub(super) fn explain(error: &clap::Error, mut root: Command, words: &[OsString]) -> CliError {
    // This gives each command the global flags, and each argument its number of values.
    root.build();

    let mut typed = Typed::split(&root, words);
    let message = match error.get(ContextKind::InvalidSubcommand) {
        Some(word) => format!("there is no command {word}"),
        None if error.kind() == ErrorKind::MissingSubcommand => "the command is missing".to_owned(),
        None => clap_message(error),
    };

    // The words of a correction would have the same invisible mistake.
    if let Some(mistake) = pasted_mistake(words) {
        return CliError::usage(message).hint(mistake);
    }

    let hint = match habits::take(&typed.command, &mut typed.words) {
        Some(habit) => for_habit(&root, &habit, &typed),
        None => match root.find_subcommand(&typed.command) {
            Some(command) => for_command(&root, command, &typed, error),
            None => return unknown(message),
        },
    };
    CliError::usage(message).hint(hint.join("\n  "))
}

/// Finds a space that the shell has not split at, in the name of a command or of a flag.
fn pasted_mistake(words: &[OsString]) -> Option<String> {
    let words = Vec::from_iter(words.iter().map(|word| word.to_string_lossy()));
    let flags = words.iter().filter(|word| word.starts_with('-'));
    let mut names = words.first().into_iter().chain(flags);

    let space = names.find_map(|word| pasted::odd_space(word.split('=').next()?))?;
    Some(format!("the command line has {space}"))
}

fn unknown(message: String) -> CliError {
    CliError::usage(message)
        .hint("for the everyday commands: cluster -h; for all commands: cluster --help")
}

fn for_habit(root: &Command, habit: &Habit, typed: &Typed) -> Vec<String> {
    let (name, template) = habit.line.split_once(' ').unwrap_or((habit.line, ""));
    let Some(command) = root.find_subcommand(name) else {
        // The line is a flag, such as `--version`.
        return vec![format!("{}: cluster {}", habit.purpose, habit.line)];
    };

    match corrected(root, command, habit.pattern, template, typed) {
        Ok(Some(line)) => vec![format!("{}: {line}", habit.purpose)],
        Ok(None) => examples(command, ""),
        Err(Dropped(word)) => vec![
            format!(
                "the closest command is `{name}`, but it does not take {}",
                without_value(&word)
            ),
            only_help(name),
        ],
    }
}

fn for_command(
    root: &Command,
    command: &Command,
    typed: &Typed,
    error: &clap::Error,
) -> Vec<String> {
    if let Some(verb) = typed
        .words
        .iter()
        .find_map(|word| command.find_subcommand(word))
    {
        return for_verb(command, verb, typed, error);
    }

    if let ("time", [word]) = (command.get_name(), &typed.words[..])
        && humantime::parse_duration(word).is_ok()
    {
        let step = CommandLine::new("time").arg("step").operand(word);
        return vec![format!("type: {step}")];
    }

    let line = match corrected(root, command, "", call::ALL_OPERANDS, typed) {
        Ok(line) => line,
        Err(dropped) => return without_line(command, &dropped),
    };
    let advice = match &line {
        Some(line) => Some(format!("type: {line}")),
        None => close_flag(command, error).map(|flag| format!("did you mean --{flag}?")),
    };

    let mut hint = Vec::from_iter(advice);
    hint.extend(examples(command, &line.unwrap_or_default()));
    hint
}

/// Explains a line such as `time drop …`, whose flags belong to its second word.
fn for_verb(command: &Command, verb: &Command, typed: &Typed, error: &clap::Error) -> Vec<String> {
    let name = format!("{} {}", command.get_name(), verb.get_name());

    let dash = typed.words.iter().find_map(|word| pasted::odd_dash(word));
    let advice = match dash {
        Some(dash) => Some(format!("the command line has {dash}")),
        None => close_flag(verb, error).map(|flag| format!("did you mean --{flag}?")),
    };

    let mut hint = Vec::from_iter(advice);
    hint.extend(examples_of(command, &name, ""));
    hint
}

fn only_help(name: &str) -> String {
    format!("nothing was changed; see: cluster {name} --help")
}

/// Shows no example either, because the plainest one changes the most.
fn without_line(command: &Command, Dropped(word): &Dropped) -> Vec<String> {
    let name = command.get_name();
    if command.find_subcommand(word).is_some() {
        return vec![only_help(&format!("{name} {word}"))];
    }

    let word = without_value(word);
    let has_flag = |command: &Command| {
        let flag = word.strip_prefix("--");
        flag.is_some_and(|flag| call::long_flag(command, flag).is_some())
    };
    if has_flag(command) {
        return vec![only_help(name)];
    }

    let verbs = Vec::from_iter(command.get_subcommands().filter(|verb| has_flag(verb)));
    if let Some(first) = verbs.first() {
        let quoted = verbs
            .iter()
            .map(|verb| format!("`{name} {}`", verb.get_name()));
        return vec![
            format!("{word} belongs to {}", join(quoted, " and ")),
            only_help(&format!("{name} {}", first.get_name())),
        ];
    }

    vec![only_help(name)]
}

/// The value of a flag may be a secret.
fn without_value(word: &str) -> String {
    mask_passwords(word.split('=').next().unwrap_or_default())
}

/// Returns what the user can type instead, if the parser accepts it and it shows no secret.
fn corrected(
    root: &Command,
    command: &Command,
    pattern: &str,
    template: &str,
    typed: &Typed,
) -> Result<Option<String>, Dropped> {
    // A flag that the template has must not appear twice.
    let mut words = typed.words.clone();
    words.retain(|word| !(word.starts_with("--") && template.split(' ').any(|own| own == word)));
    let calls = Call::read(root, command, pattern, &words).fill(template)?;

    let mut lines = Vec::new();
    for mut words in calls {
        words.extend_from_slice(&typed.tail);
        if may_show_secret(command, &words) || !is_accepted(root, &words) {
            return Ok(None);
        }
        lines.push(call::format(&words));
    }
    Ok(Some(lines.join("; ")))
}

fn is_accepted(root: &Command, words: &[String]) -> bool {
    let mut line = vec![OsString::from("cluster")];
    line.extend(words.iter().map(OsString::from));

    up_flags::gather(root, line).is_ok_and(|line| root.clone().try_get_matches_from(line).is_ok())
}

/// An error may end in the log of a CI service, so it does not repeat `--user alice:secret` or `--set password=secret`.
fn may_show_secret(command: &Command, words: &[String]) -> bool {
    let takes_secrets = ["engine", "exec"]
        .iter()
        .any(|name| call::long_flag(command, name).is_some());

    words.iter().any(|word| {
        let has_value = word.contains([':', '=']);
        mask_passwords(word) != *word || (takes_secrets && has_value)
    })
}

fn close_flag<'a>(command: &'a Command, error: &clap::Error) -> Option<&'a str> {
    if error.kind() != ErrorKind::UnknownArgument {
        return None;
    }

    let word = error.get(ContextKind::InvalidArg)?.to_string();
    call::close_flag(command, word.strip_prefix("--")?)?.get_long()
}

/// Returns the first examples in the help of `command`. Those that share a flag with `line` come first.
fn examples(command: &Command, line: &str) -> Vec<String> {
    examples_of(command, command.get_name(), line)
}

/// `name` is that of `command`, and may have a second word.
fn examples_of(command: &Command, name: &str, line: &str) -> Vec<String> {
    let help = command.get_after_help().map(ToString::to_string);
    let help = help.unwrap_or_default();

    // Two spaces separate an example from its explanation. An example of several lines is too long for an error.
    let mut examples: Vec<&str> = help
        .lines()
        .filter_map(|row| row.trim().split("  ").next())
        .filter(|example| example.starts_with(&format!("cluster {name}")))
        .filter(|example| !example.ends_with('\\'))
        .collect();
    let flags: Vec<&str> = line
        .split(' ')
        .filter(|word| word.starts_with("--"))
        .collect();
    examples.sort_by_key(|example| !example.split(' ').any(|word| flags.contains(&word)));
    examples.truncate(SHOWN_EXAMPLES);

    let mut rows = Vec::new();
    if !examples.is_empty() {
        rows.push("examples:".to_owned());
    }
    rows.extend(examples.iter().map(|example| format!("  {example}")));
    rows.push(format!("for all options: cluster {name} --help"));
    rows
}
