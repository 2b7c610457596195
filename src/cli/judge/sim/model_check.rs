//! `sim --exhaustive`: checks every possible order of events, within limits.
//!
//! It turns the flags into [`Bounds`], runs the model checker until it ends or Ctrl-C stops it, and writes the script of
//! `--keep`. `model_check_report.rs` describes the result.

use std::io::Write;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::atomic::Ordering;

use clap::Args;

use crate::base::rules::{MissingRules, Rule};
use crate::base::shell::quote_path;
use crate::base::text::format_number;
use crate::base::types::Mode;
use crate::base::types::RaftOptions;
use crate::base::wrap;
use crate::cli::judge::sim::model_check_report::ModelCheckReport;
use crate::cli::judge::sim::{Sim, live_counterexample, stop_flag};
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::ending::Summary;
use crate::cli::shared::mode_args::ModeFlags;
use crate::cli::shared::progress::ProgressLine;
use crate::cli::shared::{CliError, GlobalArgs, out, output_file, runtime};
use crate::sim::model_check::{Bounds, Explored, Invariant, explore};

const DEFAULT_NODES: u8 = 3;

#[derive(Args)]
#[command(next_help_heading = "Exhaustive search")]
pub(super) struct ModelCheckArgs {
    /// Instead of random runs, check every interleaving of message deliveries, losses, crashes and timeouts within the
    /// limits below
    #[arg(long)]
    exhaustive: bool,
    /// Maximum number of steps in a sequence [default: unlimited]
    #[arg(long, value_name = "N", requires = "exhaustive")]
    depth: Option<u32>,
    /// Total number of timeouts [default: 2]
    #[arg(long, value_name = "N", requires = "exhaustive")]
    timeouts: Option<u32>,
    /// Total number of crashes; a crashed node can restart at any later time [default: 1]
    #[arg(long, value_name = "N", requires = "exhaustive")]
    crashes: Option<u32>,
    /// Total number of client writes [default: 1]
    #[arg(long, value_name = "N", requires = "exhaustive")]
    writes: Option<u32>,
    /// Total number of heartbeats, not counting each leader's first [default: 0]
    #[arg(long, value_name = "N", requires = "exhaustive")]
    heartbeats: Option<u32>,
    /// Total number of duplicated messages [default: 0]
    #[arg(long, value_name = "N", requires = "exhaustive")]
    duplicates: Option<u32>,
    /// Comma-separated invariants to check [default: those that the mode guarantees; with --without, election
    /// safety, leader completeness and state-machine safety]
    #[arg(
        long,
        value_name = "WHAT",
        value_enum,
        value_delimiter = ',',
        requires = "exhaustive"
    )]
    invariant: Vec<Invariant>,
    /// Stop without a result after exploring this many states [default: 4294967294]
    #[arg(long, value_name = "N", requires = "exhaustive")]
    most_states: Option<u32>,
}

impl ModelCheckArgs {
    pub(super) fn is_enabled(&self) -> bool {
        self.exhaustive
    }
}

pub(super) fn run(args: &Sim, global: &GlobalArgs) -> Result<Summary, CliError> {
    let bounds = bounds(args)?;
    let found = search(&bounds, global)?;

    let report = ModelCheckReport {
        bounds: &bounds,
        found: &found,
    };
    let mut lines = report.lines();

    // The report is printed even if the script cannot be written.
    let mut error = None;
    match keep(&report, args.keep.as_deref(), global) {
        Ok(line) => lines.extend(line),
        Err(failure) => error = Some(failure),
    }

    let unknown = if found.end.is_whole() {
        "undecided"
    } else {
        "unfinished"
    };
    let name = "exhaustive search".to_owned();
    Ok(Summary {
        json_verdicts: ["proved", "unsafe", unknown],
        errors: Vec::from_iter(error),
        ..Summary::new(name, report.record(), lines.join("\n"), &report.json())
    })
}

/// Runs the model checker, and shows its progress.
fn search(bounds: &Bounds, global: &GlobalArgs) -> Result<Explored, CliError> {
    let stop = stop_flag()?;
    let progress = ProgressLine::new(global);

    let found = explore(bounds, &mut |found| {
        let depth = found.depth;
        progress.show(|| format!("{}, {depth} steps deep", progress_line(found, &progress)));

        if stop.load(Ordering::Relaxed) {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    });

    // The totals take the place of the progress line, which disappears when it is dropped.
    let totals = progress_line(&found, &progress);
    drop(progress);
    if !global.quiet {
        let _ = writeln!(std::io::stderr().lock(), "{}", wrap::for_stderr(&totals));
    }
    Ok(found)
}

/// Returns the options of Raft, unless the search cannot honour them.
fn raft_options(args: &Sim, mode: Mode) -> Result<RaftOptions, CliError> {
    let options = args.raft_options(mode)?;
    if !options.random_timeout {
        let problem = "--fixed-timeout has no effect with --exhaustive, \
            where a timeout can happen at any time";
        return Err(CliError::usage(problem).hint("leave it out"));
    }
    if !options.missing_rules.contains(Rule::NoOp) {
        return Ok(options);
    }

    let flags = ModeFlags::command_line(mode, options);
    let problem =
        "--exhaustive cannot run without no-op: that rule protects reads, and the search has none";
    let hint = format!(
        "random runs have reads: {}",
        CommandLine::new("sim").args(&flags)
    );
    Err(CliError::usage(problem).hint(hint))
}

/// Returns the bounds of a search that has no flags for them.
pub(super) fn default_bounds(mode: Mode, missing: MissingRules) -> Bounds {
    let mut bounds = Bounds::of(mode);

    // Others, such as durability, would end the search at the missing rule itself, before it does harm.
    if !missing.is_empty() {
        bounds.invariants = vec![
            Invariant::ElectionSafety,
            Invariant::LeaderCompleteness,
            Invariant::StateMachineSafety,
        ];
    }
    bounds
}

fn bounds(args: &Sim) -> Result<Bounds, CliError> {
    let mode = args.mode.mode(None);
    let raft_options = raft_options(args, mode)?;

    let flags = &args.exhaustive;
    let defaults = default_bounds(mode, raft_options.missing_rules);
    let mut bounds = Bounds {
        nodes: args.nodes.unwrap_or(DEFAULT_NODES).into(),
        depth: flags.depth,
        timeouts: flags.timeouts.unwrap_or(defaults.timeouts),
        crashes: flags.crashes.unwrap_or(defaults.crashes),
        writes: flags.writes.unwrap_or(defaults.writes),
        heartbeats: flags.heartbeats.unwrap_or(defaults.heartbeats),
        duplicates: Some(flags.duplicates.unwrap_or(0)),
        most_states: flags.most_states.map_or(defaults.most_states, u64::from),
        raft_options,
        ..defaults
    };
    if !flags.invariant.is_empty() {
        bounds.invariants = flags.invariant.clone();
    }

    match bounds.problem() {
        Some(problem) => Err(CliError::usage(problem)),
        None => Ok(bounds),
    }
}

fn progress_line(found: &Explored, progress: &ProgressLine) -> String {
    let seconds = progress.seconds();
    let states = format_number(found.states);
    let rate = format_number((found.states as f64 / seconds) as u64);

    format!("{states} states in {seconds:.1} s, {rate} a second")
}

/// Writes the script of a counterexample to the `file` of `--keep`. Returns the line of the report that mentions it.
fn keep(
    report: &ModelCheckReport<'_>,
    file: Option<&Path>,
    global: &GlobalArgs,
) -> Result<Option<String>, CliError> {
    let Some(violation) = &report.found.violation else {
        if let Some(file) = file {
            warn_unwritten(file, "the search has found no violation");
        }
        return Ok(None);
    };
    let Some(file) = file else {
        let hint = "  to open it in a live cluster, add: --keep FILE.sh";
        return Ok(Some(hint.to_owned()));
    };

    let search = report.command();
    let mut line = None;
    runtime::serve(Box::pin(async {
        let translation = live_counterexample::translate(report.bounds, violation, &search, global);

        match translation.await? {
            Ok(script) => {
                output_file::write(file, &script)?;
                let file = quote_path(file);
                line = Some(format!("  to open it in a live cluster: sh {file}"));
            }
            Err(why) => warn_unwritten(file, &why),
        }
        Ok(())
    }))?;
    Ok(line)
}

fn warn_unwritten(file: &Path, why: &str) {
    out::warn(&format!("{} is not written, because {why}", file.display()));
}
