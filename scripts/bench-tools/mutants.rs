//! Runs `cluster sim` with each deliberate bug; see `scripts/mutants`.
//!
//!     mutants PROGRAM [--seeds N] [--jobs N] [NAME…]

use std::collections::BTreeMap;
use std::process::{Command, ExitCode};

use anyhow::{Context, Result};
use cluster::internals::base::mutants::Mutant;
use serde_json::Value;

/// The modes in which a mutant of the second list is tried, in this order.
const MODES: [&str; 9] = [
    "--raft",
    "--election raft --replication sync",
    "--election lowest-id --replication async",
    "--election bully --replication quorum",
    "--election lowest-id --replication sync",
    "--election lowest-id --replication quorum",
    "--election bully --replication async",
    "--election bully --replication sync",
    "--election raft --replication async",
];

/// The highest number of seeds for a mutant of the second list in each mode.
const MAX_MUTANT_SEEDS: u64 = 1000;

/// The required share of found mutants of the second list, in percent.
const MIN_FOUND_PERCENT: usize = 90;

struct Options {
    program: String,
    seeds: u64,
    jobs: Option<String>,
    /// Those of the first list in the catalogue.
    bugs: Vec<Mutant>,
    /// Those of the second list.
    mutants: Vec<Mutant>,
}

fn options() -> Result<Options> {
    let mut words = std::env::args().skip(1);
    let program = words.next().context("the path of `cluster` is missing")?;
    let (mut seeds, mut jobs) = (20_000, None);
    let mut chosen = Vec::new();
    while let Some(word) = words.next() {
        match word.as_str() {
            "--seeds" => seeds = words.next().context("--seeds needs a number")?.parse()?,
            "--jobs" => jobs = Some(words.next().context("--jobs needs a number")?),
            name => {
                let mutant = Mutant::from_name(name);
                chosen.push(mutant.with_context(|| format!("no mutant is called {name}"))?);
            }
        }
    }
    if chosen.is_empty() {
        chosen = Mutant::ALL.to_vec();
    }
    let has_flags = |mutant: &Mutant| !mutant.flags().is_empty();
    let (bugs, mutants) = chosen.into_iter().partition(has_flags);
    Ok(Options {
        program,
        seeds,
        jobs,
        bugs,
        mutants,
    })
}

impl Options {
    /// Runs `cluster sim` and returns its report. `planted` names the active mutant, if any.
    fn simulate(&self, flags: &str, seeds: u64, planted: Option<&str>) -> Result<Value> {
        let mut command = Command::new(&self.program);
        command.args(["sim", "--quiet", "--json", "--time", "1m"]);
        command.args(flags.split(' '));
        command.args(["--seeds", &format!("1..{}", seeds + 1)]);
        if let Some(jobs) = &self.jobs {
            command.args(["--jobs", jobs]);
        }
        match planted {
            Some(name) => command.arg("--until-found").env("PLANTED", name),
            None => command.env_remove("PLANTED"),
        };
        let output = command.output().context(self.program.clone())?;
        serde_json::from_slice(&output.stdout).with_context(|| {
            let errors = String::from_utf8_lossy(&output.stderr);
            format!("sim {flags} printed no JSON: {errors}")
        })
    }
}

impl Options {
    /// Runs each mutant of the second list in one mode after the other until it is found. Returns the mutants that
    /// are not found. Notes in `seeds_used` how many seeds each mode needed.
    fn missed_mutants(
        &self,
        seeds_used: &mut BTreeMap<&'static str, u64>,
    ) -> Result<Vec<&'static str>> {
        let mut missed = Vec::new();
        for mutant in &self.mutants {
            let (name, seeds) = (mutant.name(), self.seeds.min(MAX_MUTANT_SEEDS));
            let mut is_found = false;
            for flags in MODES {
                let report = self.simulate(flags, seeds, Some(name))?;
                let violation = first_violation(&report);
                let until = violation.as_ref().map_or(seeds, |(seed, _, _)| *seed);
                let tried = seeds_used.entry(flags).or_default();
                *tried = (*tried).max(until);
                if let Some((seed, invariant, events)) = violation {
                    println!("| {name} | `{flags}` | {seed} | {invariant} | {events} |");
                    is_found = true;
                    break;
                }
            }
            if !is_found {
                println!("| {name} | all modes | **not in {seeds} each** | | |");
                missed.push(name);
            }
        }
        Ok(missed)
    }
}

/// Returns the first seed with a violation, the violated invariant, and the number of events in the counterexample.
fn first_violation(report: &Value) -> Option<(u64, String, u64)> {
    let violations = report["violations"].as_array()?;
    let first = violations
        .iter()
        .min_by_key(|violation| violation["seed"].as_u64())?;
    let invariant = first["invariant"].as_str().unwrap_or("?").to_owned();
    Some((
        first["seed"].as_u64()?,
        invariant,
        first["events"].as_u64().unwrap_or(0),
    ))
}

fn run() -> Result<bool> {
    let options = options()?;
    let mut seeds_used: BTreeMap<&'static str, u64> = BTreeMap::new();
    let mut missed = Vec::new();
    println!("| bug | mode | first seed | violated invariant | events in the counterexample |");
    println!("|---|---|---|---|---|");
    for bug in &options.bugs {
        for flags in bug.flags() {
            let report = options.simulate(flags, options.seeds, Some(bug.name()))?;
            let name = bug.name();
            let until = match first_violation(&report) {
                Some((seed, invariant, events)) => {
                    println!("| {name} | `{flags}` | {seed} | {invariant} | {events} |");
                    seed
                }
                None => {
                    println!("| {name} | `{flags}` | **not in {}** | | |", options.seeds);
                    missed.push(format!("{name} ({flags})"));
                    options.seeds
                }
            };
            let seeds = seeds_used.entry(flags).or_default();
            *seeds = (*seeds).max(until);
        }
    }
    let missed_mutants = options.missed_mutants(&mut seeds_used)?;
    println!();
    let mut is_clean = true;
    for (flags, seeds) in seeds_used {
        let report = options.simulate(flags, seeds, None)?;
        match first_violation(&report) {
            None => println!("without a bug, `{flags}`: {seeds} seeds, no violation"),
            Some((seed, invariant, _)) => {
                println!("WITHOUT a bug, `{flags}`: seed {seed} violates {invariant}");
                is_clean = false;
            }
        }
    }
    match missed[..] {
        [] => println!("every bug is found"),
        _ => println!("NOT found: {}", missed.join(", ")),
    }
    let (found, all) = (
        options.mutants.len() - missed_mutants.len(),
        options.mutants.len(),
    );
    if all > 0 {
        println!("{found} of {all} mutants of the second list are found");
    }
    if !missed_mutants.is_empty() {
        println!("NOT found: {}", missed_mutants.join(", "));
    }
    Ok(is_clean && missed.is_empty() && found * 100 >= all * MIN_FOUND_PERCENT)
}

fn main() -> ExitCode {
    match run() {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("mutants: {error:#}");
            ExitCode::from(2)
        }
    }
}
