//! Files of `sim`: the progress of a long search, and failing runs that can be repeated.
//!
//! Both are JSON. `--resume` keeps the tally of a search with its flags, and continues only the same search. `--keep`
//! saves the whole plan of a run, so `--replay` does not depend on how a later version makes plans from seeds.

use std::fs;
use std::io::BufReader;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::base::rules::MissingRules;
use crate::cli::judge::sim::search_config::SearchConfig;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::{CliError, out, output_file};
use crate::model::plan::Plan;
use crate::os::text_file;
use crate::sim::Tally;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// A seed has the same faults and operations in these versions, so this one can continue their stored searches.
const EARLIER_VERSIONS: [&str; 5] = ["0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0"];

const SAVE_INTERVAL: Duration = Duration::from_secs(1);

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
struct EarlierSeeds {
    version: String,
    seeds: Range<u64>,
}

impl EarlierSeeds {
    fn describe(&self) -> String {
        let EarlierSeeds { version, seeds } = self;

        format!(
            "note: version {version} ran seeds {seeds:?} of this search; \
             version {VERSION} does not repeat them, and its runs may differ"
        )
    }
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SavedRun {
    version: String,
    invariant: String,
    command: String,
    plan: Plan,
    #[serde(default, skip_serializing_if = "MissingRules::is_empty")]
    without: MissingRules,
}

/// The file of `--resume`, while its search runs.
pub(super) struct SearchFile<'a> {
    path: &'a Path,
    config: &'a SearchConfig,
    earlier: Vec<EarlierSeeds>,
    /// `None` after a failure. Only the end of the search then tries again, and reports the error.
    next_save: Option<Instant>,
}

impl<'a> SearchFile<'a> {
    /// Opens or creates the file. If it exists, its progress replaces `tally`.
    pub(super) fn open(
        path: &'a Path,
        config: &'a SearchConfig,
        seeds: &Range<u64>,
        tally: &mut Tally,
    ) -> Result<SearchFile<'a>, CliError> {
        if output_file::is_stream(path) {
            let message = format!(
                "--resume reads its file and replaces it, which is impossible with {}",
                path.display()
            );
            return Err(CliError::usage(message).hint("name a regular file: --resume search.json"));
        }

        let mut earlier = Vec::new();
        if path.exists() {
            let saved = read_search(path, config, seeds)?;
            earlier = saved.seeds_of_earlier_versions(seeds.start);
            *tally = saved.tally;
        }
        for seeds in &earlier {
            out::warn(&seeds.describe());
        }

        let file = SearchFile {
            path,
            config,
            earlier,
            next_save: Some(Instant::now() + SAVE_INTERVAL),
        };

        // If the file cannot be written, the user learns it now and not after hours.
        file.save(tally)?;
        Ok(file)
    }

    pub(super) fn save_if_due(&mut self, tally: &Tally) {
        if self.next_save.is_some_and(|due| due <= Instant::now()) {
            self.next_save = match self.save(tally) {
                Ok(()) => Some(Instant::now() + SAVE_INTERVAL),
                Err(_) => None,
            };
        }
    }

    pub(super) fn save(&self, tally: &Tally) -> Result<(), CliError> {
        let search = SavedSearch {
            version: VERSION.to_owned(),
            command: self.config.flags.clone(),
            tally: tally.clone(),
            earlier: self.earlier.clone(),
        };
        save(self.path, &search)
    }
}

impl SavedSearch {
    fn is_of_earlier_version(&self) -> bool {
        EARLIER_VERSIONS.contains(&self.version.as_str())
    }

    fn is_continued_by(&self, config: &SearchConfig) -> bool {
        // A file of an earlier build has the other name of the flag.
        let has_same_flags = self.command.replace("--time ", "--for ") == config.flags;

        has_same_flags && (self.version == VERSION || self.is_of_earlier_version())
    }

    /// Returns the seeds that the file lists as earlier, and those that its own version ran, if that is not this one.
    fn seeds_of_earlier_versions(&self, first_seed: u64) -> Vec<EarlierSeeds> {
        let mut earlier = self.earlier.clone();

        let first_own = earlier.last().map_or(first_seed, |run| run.seeds.end);
        if self.is_of_earlier_version() && first_own < self.tally.next {
            earlier.push(EarlierSeeds {
                version: self.version.clone(),
                seeds: first_own..self.tally.next,
            });
        }
        earlier
    }
}

/// Reads the progress of a search, and checks that `config` and `seeds` continue it.
fn read_search(
    file: &Path,
    config: &SearchConfig,
    seeds: &Range<u64>,
) -> Result<SavedSearch, CliError> {
    let saved = parse_search(file)?;

    if !saved.is_continued_by(config) {
        return Err(CliError::usage(format!(
            "{} belongs to another search: {} (version {})",
            file.display(),
            CommandLine::new("sim").args(&saved.command),
            saved.version
        ))
        .hint("choose another file, or use the same flags and version"));
    }

    check_seeds(&saved.tally, seeds).map_err(|why| {
        CliError::usage(format!("{}: {why}", file.display()))
            .hint("choose another file, or a range that begins with the same seed and ends later")
    })?;
    Ok(saved)
}

/// Checks that `seeds` begins with the first seed of the saved search, and includes all that it has finished.
fn check_seeds(tally: &Tally, seeds: &Range<u64>) -> Result<(), String> {
    let Some(start) = tally.began() else {
        return Err("the file is damaged: its numbers contradict each other".to_owned());
    };

    let next = tally.next;
    if start != seeds.start || next > seeds.end {
        return Err(format!(
            "it contains seeds {start}..{next}, but --seeds is {seeds:?}"
        ));
    }
    Ok(())
}

pub(super) fn read_run(file: &Path) -> Result<Arc<Plan>, CliError> {
    let text = text_file::read(file).map_err(CliError::usage)?;
    let saved: SavedRun =
        serde_json::from_str(&text).map_err(|error| foreign_file(file, &error))?;

    let mut plan = saved.plan;
    plan.raft_options.missing_rules = saved.without;

    plan.validate().map_err(|why| {
        let name = file.display();
        CliError::usage(format!("{name} cannot be run: {why}"))
            .hint("--replay needs a file that --keep has written")
    })?;

    Ok(Arc::new(plan))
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
        without: plan.raft_options.missing_rules,
    };
    save(file, &run)
}

/// Unlike a kept run, this file is not for people to edit, and it grows with the search. So it has no limit.
fn parse_search(file: &Path) -> Result<SavedSearch, CliError> {
    let unreadable = |error| CliError::usage(format!("cannot read {}: {error}", file.display()));
    let opened = fs::File::open(file).map_err(unreadable)?;

    // A file of another kind fails at its first bytes, however large it is.
    serde_json::from_reader(BufReader::new(opened)).map_err(|error| {
        if error.is_io() {
            return unreadable(error.into());
        }
        foreign_file(file, &error)
    })
}

fn foreign_file(file: &Path, error: &serde_json::Error) -> CliError {
    let name = file.display();
    CliError::usage(format!("{name} was not written by cluster sim: {error}"))
        .hint("--resume needs a file of --resume, and --replay a file of --keep")
}

fn save(file: &Path, what: &impl Serialize) -> Result<(), CliError> {
    let text = serde_json::to_string(what)
        .map_err(|error| CliError::system(&output_file::cannot_write(file), &error))?;

    output_file::write(file, &text)
}
