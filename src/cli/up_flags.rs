//! Moves the flags of `up` that stand beside a judge into its `--up`: `chaos --raft -n 5` is `chaos --up '--raft -n 5'`.
//!
//! That happens before clap reads the line, so a judge knows only `--up`. For a rare flag, the user gets the new line
//! as a hint, because its name may mean something else beside a judge.

use std::ffi::OsString;

use clap::error::ErrorKind;
use clap::{Arg, Command};

use crate::cli::shared::command_line::CommandLine;

/// The ids of the flags that choose a mode.
const MODES: [&str; 4] = ["raft", "election", "replication", "leaders"];

/// Returns the flag that `word` names, and whether its value is the next word.
fn flag<'a>(command: &'a Command, word: &str) -> Option<(&'a Arg, bool)> {
    let (name, value) = word
        .split_once('=')
        .map_or((word, None), |(a, b)| (a, Some(b)));
    let is_named = |arg: &&Arg| match name.strip_prefix("--") {
        Some(long) => {
            arg.get_long() == Some(long)
                || arg.get_all_aliases().is_some_and(|it| it.contains(&long))
        }
        None => arg.get_short().is_some_and(|it| name == format!("-{it}")),
    };
    let arg = command.get_arguments().find(is_named)?;
    Some((arg, value.is_none() && arg.get_action().takes_values()))
}

/// `words` begin with the name of the program.
pub(super) fn gather(root: &Command, words: Vec<OsString>) -> Result<Vec<OsString>, clap::Error> {
    let text = |at: usize| words.get(at).and_then(|it| it.to_str()).unwrap_or_default();
    let mut at = 1;
    while let Some((_, has_value)) = flag(root, text(at)) {
        at += 1 + usize::from(has_value);
    }
    let judge = root
        .find_subcommand(text(at))
        .filter(|it| flag(it, "--up").is_some());
    let (Some(judge), Some(up)) = (judge, root.find_subcommand("up")) else {
        return Ok(words);
    };
    let (place, mut kept) = (at + 1, words[..=at].to_vec());
    let (mut inside, mut moved, mut ids, mut has_subject) = (None, Vec::new(), Vec::new(), false);
    at = place;
    while at < words.len() && text(at) != "--" {
        let (own, of_up) = (
            flag(judge, text(at)).or(flag(root, text(at))),
            flag(up, text(at)),
        );
        let end = words
            .len()
            .min(at + 1 + usize::from(own.or(of_up).is_some_and(|it| it.1)));
        match (own, of_up) {
            (Some((arg, _)), _) if arg.get_id() == "up" && inside.is_none() => {
                inside = Some(text(at).strip_prefix("--up=").unwrap_or(text(at + 1)));
            }
            (None, Some((arg, _))) => {
                moved.extend((at..end).map(text));
                ids.push((arg.get_id().as_str(), text(at)));
            }
            _ => {
                // A judge has a `--seed` of its own.
                has_subject |= of_up.is_some_and(|(arg, _)| arg.get_id() != "seed");
                kept.extend_from_slice(&words[at..end]);
            }
        }
        at = end;
    }
    if moved.is_empty() {
        return Ok(words);
    }
    // `--up` replaces the default of the sweep, which the user has not meant to change.
    if judge.get_name() == "sweep"
        && inside.is_none()
        && !has_subject
        && ids.iter().all(|(id, _)| !MODES.contains(id))
    {
        moved.insert(0, "--raft");
    }
    let moved = shlex::try_join(moved).unwrap_or_default();
    let flags = inside.map_or(moved.clone(), |inside| format!("{inside} {moved}"));
    let (own, command) = (kept.split_off(place), &words[at..]);
    let Some((_, rare)) = ids
        .iter()
        .find(|(id, _)| *id != "nodes" && !MODES.contains(id))
    else {
        return Ok([&kept, &["--up".into(), flags.into()][..], &own, command].concat());
    };
    let line = CommandLine::new(judge.get_name()).option_with_flags("up", flags.trim());
    let others = kept[1..place - 1].iter().chain(&own);
    let line = others.fold(line, |line, word| line.arg(word.to_string_lossy()));
    let line = line.then_command(command.get(1..).unwrap_or_default());
    let message = format!("{rare} is a flag of `up`, so it stands inside --up:\n  {line}\n");
    Err(clap::Error::raw(ErrorKind::UnknownArgument, message))
}
