//! `sim`: runs the protocol in virtual time, under random faults or in every possible order.
//!
//! The command has three forms. It searches many seeds (`run_many`), plays one seed or one saved run (`run_one`), or
//! checks the model (`model_check.rs`). `forms.rs` says which flags each takes, and `report.rs` describes the result of
//! the first two.

mod forms;
mod inspected_run;
mod live_counterexample;
mod model_check;
mod model_check_report;
mod report;
mod report_json;
mod resume;
pub(crate) mod search_config;

use std::io::Write;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use clap::Args;
use signal_hook::consts::{SIGINT, SIGTERM};

use crate::base::rules::MissingRules;
use crate::base::types::{Mode, RaftOptions};
use crate::cli::judge::sim::forms::{SEARCH_ONLY, SeparateForms};
use crate::cli::judge::sim::report::SearchReport;
use crate::cli::judge::sim::resume::SearchFile;
use crate::cli::judge::sim::search_config::SearchConfig;
use crate::cli::shared::args::duration;
use crate::cli::shared::ending::{self, JunitArg, Summary};
use crate::cli::shared::files::{Files, Output};
use crate::cli::shared::mode_args::{ModeFlags, RuleFlags};
use crate::cli::shared::progress::{NOTE_INTERVAL, ProgressLine};
use crate::cli::shared::{CliError, GlobalArgs, slow_build};
use crate::model::plan::Plan;
use crate::model::plan::{Expect, Micros};
use crate::sim::{self, SeedViolation, Tally, TraceEvent, restates_missing_rule, trace_lines};

/// Simulate the protocol in virtual time under random faults
///
/// The simulator runs the same protocol code as `up`, with simulated nodes, disks, links, clocks and clients. Runs are
/// deterministic: the same seed and options always produce the same run.
///
/// The simulator checks the protocol's invariants after every event, and the history of client operations at the end.
///
/// See `cluster manual verdicts` for the exit codes.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster sim --raft --seeds 1000 --for 1m
  cluster sim --seed 7 --raft --trace | less
  cluster sim --expect no-lost-acks --until-found --explain   shows why lowest-id loses writes
  cluster sim --expect linearizable --election bully --replication quorum --until-found \\
    --html story.html
  cluster sim --raft --without election-restriction --explain   shows what this rule prevents
  cluster sim --exhaustive --raft --nodes 3 --depth 8   checks every interleaving of 8 steps")]
#[command(separate_forms())]
pub(crate) struct Sim {
    /// Number of seeds (1000), or a range of seeds (5..900)
    #[arg(long, value_name = "SEEDS", default_value = "100", value_parser = search_config::seeds)]
    seeds: search_config::Seeds,
    /// Run only this seed
    #[arg(long, value_name = "SEED", conflicts_with_all = SEARCH_ONLY)]
    seed: Option<u64>,
    /// Duration of fault injection, in virtual time
    #[arg(long = "for", alias = "time", value_name = "DURATION", default_value = "5m", value_parser = duration)]
    time: Duration,
    /// Number of nodes [default: random, from 1 to 7; with --exhaustive 3, and at most 5]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=9))]
    nodes: Option<u8>,
    #[command(flatten)]
    mode: ModeFlags,
    #[command(flatten)]
    rules: RuleFlags,
    /// Fault types: crash, partition, delay, drop, duplicate, reorder, pause, skew, disk, membership; or all, or none
    ///
    /// The checks at the end of a run also inject only these faults.
    #[arg(long, value_name = "FAULTS", default_value = "all", value_parser = search_config::faults)]
    faults: search_config::FaultKinds,
    /// Number of clients [default: random, from 1 to 8]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=200))]
    clients: Option<u16>,
    /// Total operations per virtual second across all clients, or 0 for none [default: random, from 2 to 60]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(..=100_000))]
    ops: Option<u64>,
    /// Guarantee to check
    #[arg(long, value_enum, value_name = "WHAT", default_value_t)]
    expect: Expect,
    /// Number of threads [default: 1 per core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    jobs: Option<u16>,
    /// Stop at the first seed that fails
    #[arg(long)]
    until_found: bool,
    /// Print every event of the run (requires --seed or --replay)
    #[arg(long, requires = "seed", conflicts_with_all = ["shrink", "stats", "keep"])]
    #[arg(conflicts_with_all = SEARCH_ONLY)]
    trace: bool,
    /// Shrink the first failing run to a minimal counterexample
    ///
    /// The simulator removes events until every remaining event is needed to reproduce the failure.
    #[arg(long)]
    shrink: bool,
    /// Explain the first failing run, or the run selected by --seed
    #[arg(long, conflicts_with = "trace")]
    explain: bool,
    /// Write an HTML timeline of the first failing run, or of the run selected by --seed
    #[arg(long, value_name = "FILE", conflicts_with = "trace", value_hint = clap::ValueHint::FilePath)]
    html: Option<PathBuf>,
    /// Print how often each fault and each protocol branch was exercised
    #[arg(long)]
    stats: bool,
    /// Save progress to this file, and resume from it on the next run
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    resume: Option<PathBuf>,
    /// Replay a run that was saved with --keep
    ///
    /// The file determines the mode, the nodes, the faults, the workload and the guarantee.
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    replay: Option<PathBuf>,
    /// Save the first failing run to this file, for --replay
    ///
    /// With --exhaustive, the file is a shell script that reproduces the counterexample in a live cluster.
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    keep: Option<PathBuf>,
    #[command(flatten)]
    junit: JunitArg,
    #[command(flatten)]
    exhaustive: model_check::ModelCheckArgs,
}

pub(crate) fn run(args: &Sim, global: &GlobalArgs) -> Result<(), CliError> {
    ending::judge("sim", &args.junit, &files(args), global, |ending| {
        ending.report(simulate(args, global)?);
        Ok(())
    })
}

fn files(args: &Sim) -> Files {
    let mut files = Files::default();
    files.reads(&args.replay);
    files.reads(&args.resume);

    files.writes(Output::HTML, args.html.as_ref());

    let kept = if args.exhaustive.is_enabled() {
        Output::KEEP_SCRIPT
    } else {
        Output::KEEP
    };
    files.writes(kept, args.keep.as_ref());
    files
}

impl Sim {
    /// Returns the parts of Raft that the flags leave to `mode`.
    fn raft_options(&self, mode: Mode) -> Result<RaftOptions, CliError> {
        let mut options = self.mode.raft_options(mode)?;
        options.missing_rules = self.rules.missing_rules(mode)?;
        Ok(options)
    }
}

fn simulate(args: &Sim, global: &GlobalArgs) -> Result<Summary, CliError> {
    if args.trace && global.json {
        return Err(
            CliError::usage("--trace prints text, not JSON").hint("leave out --json or --trace")
        );
    }

    if args.exhaustive.is_enabled() {
        slow_build::note(global);
        return model_check::run(args, global);
    }
    if let Some(file) = &args.replay {
        return run_one(args, global, &resume::read_run(file)?, None);
    }

    let config = SearchConfig::from_args(args)?;
    if let Some(seed) = args.seed {
        let plan = config.plan(seed);
        return run_one(args, global, &plan, Some(&config));
    }

    slow_build::note(global);
    run_many(args, global, &config)
}

/// Plays a single plan. `config` is `None` if the plan comes from a file.
fn run_one(
    args: &Sim,
    global: &GlobalArgs,
    plan: &Arc<Plan>,
    config: Option<&SearchConfig>,
) -> Result<Summary, CliError> {
    let outcome = sim::run(plan, args.trace.then(trace_printer));

    let mut tally = Tally::from(plan.seed);
    tally.add(plan, &outcome);
    let report = SearchReport {
        args,
        global,
        config,
        missing_rules: plan.raft_options.missing_rules,
        tally: &tally,
        is_complete: true,
    };

    if args.trace {
        return Ok(report.summary(String::new(), None));
    }
    report.write(Some(plan))
}

/// Returns a function that prints each event, until the reader closes stdout.
fn trace_printer() -> Box<dyn FnMut(TraceEvent) + Send> {
    let mut stdout = std::io::BufWriter::new(std::io::stdout());
    let mut is_open = true;

    Box::new(move |event| {
        is_open = is_open && writeln!(stdout, "{}", trace_lines::line(&event)).is_ok();
    })
}

/// Returns a flag that the next Ctrl-C sets.
fn stop_flag() -> Result<Arc<AtomicBool>, CliError> {
    let stop = Arc::new(AtomicBool::new(false));
    for signal in [SIGINT, SIGTERM] {
        signal_hook::flag::register(signal, stop.clone())
            .map_err(|error| CliError::system("cannot listen for signals", &error))?;
    }
    Ok(stop)
}

/// Runs a search over many seeds. The report sums them up, and shows the first failing run.
fn run_many(args: &Sim, global: &GlobalArgs, config: &SearchConfig) -> Result<Summary, CliError> {
    let stop = stop_flag()?;
    let seeds = &args.seeds.0;

    let mut tally = Tally::from(seeds.start);
    let mut file = None;
    if let Some(path) = &args.resume {
        file = Some(SearchFile::open(path, config, seeds, &mut tally)?);
    }

    let progress = ProgressLine::alone(global, Some(NOTE_INTERVAL));
    let resumed = Resumed {
        seeds: tally.seeds,
        virtual_time: tally.virtual_time,
    };
    let after_each_seed = |tally: &Tally| {
        progress.show(|| progress_line(tally, seeds, &resumed, progress.seconds()));
        if let Some(file) = &mut file {
            file.save_if_due(tally);
        }
    };
    sim::run_seeds(
        &config.options,
        seeds,
        jobs(args),
        args.until_found,
        &stop,
        &mut tally,
        after_each_seed,
    );
    progress.clear();

    // The report is printed even if the progress cannot be saved.
    let save_error = file.and_then(|file| file.save(&tally).err());

    let missing_rules = config.options.raft_options.missing_rules;
    put_harm_first(&mut tally.violations, missing_rules);

    let is_found = args.until_found && !tally.violations.is_empty();
    let report = SearchReport {
        args,
        global,
        config: Some(config),
        missing_rules,
        tally: &tally,
        is_complete: tally.next >= seeds.end || is_found,
    };
    let mut summary = report.write(None)?;
    summary.errors.extend(save_error);
    Ok(summary)
}

/// The report shows the first failing run in detail. Without a rule, most seeds fail, and a broken safety property
/// teaches more than the broken rule itself, or than a cluster that is stuck.
fn put_harm_first(violations: &mut [SeedViolation], missing: MissingRules) {
    if missing.is_empty() {
        return;
    }

    violations.sort_by_key(|violation| {
        let is_only_the_rule = restates_missing_rule(&violation.invariant, missing);
        (violation.is_liveness_violation(), is_only_the_rule)
    });
}

fn jobs(args: &Sim) -> usize {
    match args.jobs {
        Some(jobs) => usize::from(jobs),
        None => std::thread::available_parallelism().map_or(1, usize::from),
    }
}

/// What a search had done before it was resumed. That does not count for its speed.
struct Resumed {
    seeds: u64,
    virtual_time: Micros,
}

fn progress_line(tally: &Tally, seeds: &Range<u64>, resumed: &Resumed, seconds: f64) -> String {
    format!(
        "{} of {} seeds, {:.0} a second, {:.0} × real time, {} violations",
        tally.next - seeds.start,
        seeds.end - seeds.start,
        (tally.seeds - resumed.seeds) as f64 / seconds,
        (tally.virtual_time - resumed.virtual_time) as f64 / 1e6 / seconds,
        tally.violations.len()
    )
}
