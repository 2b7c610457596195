//! The configuration of a search, and the flags that repeat it.

use std::ops::Range;
use std::sync::Arc;

use clap::ValueEnum;

use crate::base::text::join;
use crate::base::types::Mode;
use crate::cli::judge::sim::Sim;
use crate::cli::shared::CliError;
use crate::cli::shared::command_line::{CommandLine, format_duration, name_of};
use crate::cli::shared::mode_args::{ModeFlags, advice_for_raft};
use crate::model::plan::{Expect, FaultKind, Plan};
use crate::sim::{Options, generate_plan};

#[derive(Debug, Clone)]
pub(super) struct Seeds(pub(super) Range<u64>);

/// Each seed needs a few bytes of memory.
const MAX_SEEDS: u64 = 100_000_000;

/// Parses a number of seeds such as `1000`, or a range such as `5..900`.
pub(super) fn seeds(text: &str) -> Result<Seeds, String> {
    let number = |text: &str| text.trim().replace('_', "").parse::<u64>().ok();
    let range = match text.split_once("..") {
        Some((first, end)) => number(first).zip(number(end)),
        None => number(text).map(|count| (0, count)),
    };

    match range {
        None => Err("write it as 1000, or as 5..900".to_owned()),
        Some((first, end)) if first >= end => Err("the range contains no seed".to_owned()),
        Some((first, end)) if end - first > MAX_SEEDS => {
            Err(format!("there can be at most {MAX_SEEDS} seeds"))
        }
        Some((first, end)) => Ok(Seeds(first..end)),
    }
}

#[derive(Debug, Clone)]
pub(crate) struct FaultKinds(pub(crate) Vec<FaultKind>);

/// Parses kinds of faults separated by commas, or `all`, or `none`.
pub(crate) fn faults(text: &str) -> Result<FaultKinds, String> {
    match text {
        "all" => return Ok(FaultKinds(FaultKind::ALL.to_vec())),
        "none" => return Ok(FaultKinds(Vec::new())),
        _ => {}
    }

    let kinds = text.split(',').map(|name| {
        FaultKind::from_str(name.trim(), true).map_err(|_| {
            let known = join(FaultKind::ALL.map(name_of), ", ");
            format!("{name:?} is not a kind of fault; write {known}, all or none")
        })
    });
    let mut kinds = kinds.collect::<Result<Vec<FaultKind>, String>>()?;
    kinds.sort();
    kinds.dedup();
    Ok(FaultKinds(kinds))
}

/// Formats kinds of faults as `faults` parses them.
pub(crate) fn format_kinds(kinds: &[FaultKind]) -> String {
    match kinds.len() {
        0 => "none".to_owned(),
        n if n == FaultKind::ALL.len() => "all".to_owned(),
        _ => join(kinds.iter().copied().map(name_of), ","),
    }
}

pub(super) struct SearchConfig {
    pub(super) options: Options,
    /// The seed at which the search begins.
    pub(super) first: u64,
    /// All flags that influence a run, except for its seed.
    pub(super) flags: String,
}

impl SearchConfig {
    pub(super) fn from_args(args: &Sim) -> Result<SearchConfig, CliError> {
        let mode = args.mode.mode(None);
        let raft_options = args.raft_options(mode)?;

        // A stored search goes on only with the flags that it began with.
        if !args.resume.as_ref().is_some_and(|file| file.exists()) {
            check_workload(args)?;
            check_faults(&args.faults.0, mode)?;
        }

        let options = Options {
            nodes: args.nodes.map(usize::from),
            mode,
            raft_options,
            faults: args.faults.0.clone(),
            time: args.time.as_micros() as u64,
            clients: args.clients.map(usize::from),
            rate: args.ops,
            expect: args.expect,
        };

        let mut flags = vec![ModeFlags::command_line(mode, raft_options)];
        flags.extend(options.nodes.map(|nodes| format!("--nodes {nodes}")));
        flags.push(format!("--for {}", format_duration(args.time)));
        flags.push(format!("--faults {}", format_kinds(&options.faults)));
        flags.extend(args.clients.map(|clients| format!("--clients {clients}")));
        flags.extend(args.ops.map(|ops| format!("--ops {ops}")));
        if args.expect != Expect::Promised {
            flags.push(format!("--expect {}", name_of(args.expect)));
        }

        Ok(SearchConfig {
            options,
            first: args.seeds.0.start,
            flags: flags.join(" "),
        })
    }

    pub(super) fn plan(&self, seed: u64) -> Arc<Plan> {
        Arc::new(generate_plan(&self.options, seed))
    }

    /// Returns the command that repeats the run of one seed.
    pub(super) fn command(&self, seed: u64) -> String {
        let command = CommandLine::new("sim").option("seed", seed);
        command.args(&self.flags).to_string()
    }
}

fn check_workload(args: &Sim) -> Result<(), CliError> {
    if args.ops == Some(0) && args.clients.is_some() {
        let message = "--clients has no effect with --ops 0, where no client sends a request";
        return Err(CliError::usage(message).hint("leave out one of them"));
    }
    Ok(())
}

/// `all` stands for the faults that are possible.
fn check_faults(faults: &[FaultKind], mode: Mode) -> Result<(), CliError> {
    let names_membership = faults != FaultKind::ALL && faults.contains(&FaultKind::Membership);
    if names_membership && !mode.is_linearizable() {
        let message = format!(
            "--faults membership needs raft elections with quorum or sync replication, but the mode is {mode}"
        );
        return Err(CliError::usage(message).hint(advice_for_raft(mode)));
    }
    Ok(())
}
