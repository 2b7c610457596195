//! Files of `sim`: the progress of a long search, and failing runs that can be repeated.

use std::fs;
use std::io::{BufReader, Write};
use std::ops::Range;
use std::path::Path;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::base::debug_log::OrLog;
use crate::cli::judge::sim::search_config::SearchConfig;
use crate::cli::shared::CliError;
use crate::cli::shared::command_line::CommandLine;
use crate::model::plan::Plan;
use crate::sim::Tally;

/// In these versions, a seed gives the same run, so each can continue a search of another. Remove the earlier ones when
/// `tests/offline/sim/traces.tsv` changes.
const VERSIONS_WITH_SAME_RUNS: [&str; 3] = ["0.3.0", "0.4.0", env!("CARGO_PKG_VERSION")];

/// The progress of a search.
#[derive(Serialize, Deserialize)]
struct SavedSearch {
    version: String,
    /// Only a search with the same flags may continue.
    command: String,
    tally: Tally,
}

#[derive(Serialize, Deserialize)]
struct SavedRun {
    version: String,
    invariant: String,
    command: String,
    plan: Plan,
}

/// Reads the progress of a search, or begins a new one if there is no file.
pub(super) fn read(
    file: &Path,
    config: &SearchConfig,
    seeds: &Range<u64>,
) -> Result<Tally, CliError> {
    if !file.exists() {
        return Ok(Tally::from(seeds.start));
    }
    let state: SavedSearch = parse(file)?;
    // A file of an earlier build has the other name of the flag.
    if state.command.replace("--time ", "--for ") != config.flags
        || !VERSIONS_WITH_SAME_RUNS.contains(&state.version.as_str())
    {
        return Err(CliError::usage(format!(
            "{} belongs to another search: {} (version {})",
            file.display(),
            CommandLine::new("sim").args(&state.command),
            state.version
        ))
        .hint("choose another file, or use the same flags and version"));
    }
    match check_seeds(&state.tally, seeds) {
        Ok(()) => Ok(state.tally),
        Err(why) => Err(CliError::usage(format!("{}: {why}", file.display()))
            .hint("choose another file, or a range that begins with the same seed and ends later")),
    }
}

/// Checks that `seeds` begins with the first seed of the saved search, and includes all that it has finished.
fn check_seeds(tally: &Tally, seeds: &Range<u64>) -> Result<(), String> {
    let Some(start) = tally.began() else {
        return Err("the file is damaged: its numbers contradict each other".to_owned());
    };
    let next = tally.next;
    match start == seeds.start && next <= seeds.end {
        true => Ok(()),
        false => Err(format!(
            "it contains seeds {start}..{next}, but --seeds is {}..{}",
            seeds.start, seeds.end
        )),
    }
}

pub(super) fn write(file: &Path, config: &SearchConfig, tally: &Tally) -> Result<(), CliError> {
    let state = SavedSearch {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        command: config.flags.clone(),
        tally: tally.clone(),
    };
    save(file, &state)
}

pub(super) fn read_plan(file: &Path) -> Result<Plan, CliError> {
    let plan = parse::<SavedRun>(file)?.plan;
    plan.validate().map_err(|why| {
        let name = file.display();
        CliError::usage(format!("{name} cannot be run: {why}"))
            .hint("--replay needs a file that --keep has written")
    })?;
    Ok(plan)
}

pub(super) fn save_run(
    file: &Path,
    command: &str,
    invariant: &str,
    plan: &Plan,
) -> Result<(), CliError> {
    let run = SavedRun {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        invariant: invariant.to_owned(),
        command: command.to_owned(),
        plan: plan.clone(),
    };
    save(file, &run)
}

fn parse<T: DeserializeOwned>(file: &Path) -> Result<T, CliError> {
    let name = file.display();
    let unreadable = |error| CliError::usage(format!("{name} cannot be read: {error}"));
    let opened = fs::File::open(file).map_err(unreadable)?;

    // A file of another kind fails at its first bytes, however large it is.
    serde_json::from_reader(BufReader::new(opened)).map_err(|error| {
        if error.is_io() {
            return unreadable(error.into());
        }
        CliError::usage(format!("{name} was not written by cluster sim: {error}"))
            .hint("--resume needs a file of --resume, and --replay a file of --keep")
    })
}

/// Writes a new file and renames it, so that an interruption leaves the old file intact.
fn save(file: &Path, what: &impl Serialize) -> Result<(), CliError> {
    let failed = |error: &dyn std::fmt::Display| {
        CliError::system(&format!("cannot write {}", file.display()), error)
    };
    let text = serde_json::to_vec(what).map_err(|error| failed(&error))?;
    let temporary = file.with_extension("part");
    // In a shared directory such as /tmp, another user may have created a link with this name: never write through it.
    fs::remove_file(&temporary).or_log("remove a temporary file");
    let created = fs::File::create_new(&temporary);
    let written = created.and_then(|mut file| file.write_all(&text));
    written.map_err(|error| failed(&error))?;
    fs::rename(&temporary, file).map_err(|error| failed(&error))
}
