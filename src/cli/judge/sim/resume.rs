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

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// A seed has the same plan in these versions, so this one can continue their searches.
const EARLIER_VERSIONS: [&str; 3] = ["0.3.0", "0.4.0", "0.5.0"];

/// The progress of a search.
#[derive(Serialize, Deserialize)]
struct SavedSearch {
    version: String,
    /// Only a search with the same flags may continue.
    command: String,
    tally: Tally,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    earlier: Vec<EarlierSeeds>,
}

/// The seeds that an earlier version has run. Its nodes may have acted differently.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct EarlierSeeds {
    version: String,
    seeds: Range<u64>,
}

impl EarlierSeeds {
    pub(super) fn describe(&self) -> String {
        let EarlierSeeds { version, seeds } = self;

        format!(
            "note: version {version} ran seeds {seeds:?} of this search; \
             version {VERSION} does not repeat them, and its runs may differ"
        )
    }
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
) -> Result<(Tally, Vec<EarlierSeeds>), CliError> {
    if !file.exists() {
        return Ok((Tally::from(seeds.start), Vec::new()));
    }

    let mut state: SavedSearch = parse(file)?;
    let is_earlier = EARLIER_VERSIONS.contains(&state.version.as_str());

    // A file of an earlier build has the other name of the flag.
    let has_same_flags = state.command.replace("--time ", "--for ") == config.flags;
    if !has_same_flags || !(is_earlier || state.version == VERSION) {
        return Err(CliError::usage(format!(
            "{} belongs to another search: {} (version {})",
            file.display(),
            CommandLine::new("sim").args(&state.command),
            state.version
        ))
        .hint("choose another file, or use the same flags and version"));
    }
    check_seeds(&state.tally, seeds).map_err(|why| {
        CliError::usage(format!("{}: {why}", file.display()))
            .hint("choose another file, or a range that begins with the same seed and ends later")
    })?;

    let first = state
        .earlier
        .last()
        .map_or(seeds.start, |run| run.seeds.end);
    if is_earlier && first < state.tally.next {
        state.earlier.push(EarlierSeeds {
            version: state.version,
            seeds: first..state.tally.next,
        });
    }
    Ok((state.tally, state.earlier))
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

pub(super) fn write(
    file: &Path,
    config: &SearchConfig,
    tally: &Tally,
    earlier: &[EarlierSeeds],
) -> Result<(), CliError> {
    let state = SavedSearch {
        version: VERSION.to_owned(),
        command: config.flags.clone(),
        tally: tally.clone(),
        earlier: earlier.to_vec(),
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
        version: VERSION.to_owned(),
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
