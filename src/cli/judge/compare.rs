//! `compare`: measures the speed and the safety of each pair of an election and a replication.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clap::Args;
use serde::Serialize;
use tokio_util::sync::CancellationToken;

use crate::base::error_code::ErrorCode;
use crate::base::task;
use crate::base::text::join;
use crate::base::types::Mode;
use crate::cli::shared::args::duration;
use crate::cli::shared::command_line::{CommandLine, format_duration};
use crate::cli::shared::shutdown_signal::ShutdownSignal;
use crate::cli::shared::{
    CliError, GlobalArgs, out, output_file, report, slow_build, temporary_cluster,
};
use crate::client::control::ControlClient;
use crate::external::launch::Nodes;
use crate::front::views::compare::{Comparison, page, text};
use crate::replica::multi_leader::{Conflicts, Topology};
use crate::trials::compare::findings::Findings;
use crate::trials::compare::sites::{self, SiteFindings};
use crate::trials::compare::{self, partitions};
use crate::trials::harness::temporary_cluster::TemporaryCluster;
use crate::trials::scenario::Setup;

/// Compare the performance and safety of all modes
///
/// A mode combines an election algorithm with a replication strategy. For each mode, the command starts an in-process
/// cluster on free ports. It measures performance, reads immediately after writes, kills the leader during writes, and
/// kills the nodes one by one. It then simulates network partitions with multiple seeds.
///
/// With --sim, everything is simulated and the output is deterministic. Without --sim, a final table compares one
/// leader with two, using four nodes in two distant sites.
///
/// Exit codes: 0 all modes were measured; 1 some could not be measured; 130 interrupted, and the table is incomplete.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster compare                         all modes on three nodes, in less than two minutes
  cluster compare --sim --seeds 50        in virtual time, without performance measurements
  cluster compare --nodes 3,5 --html table.html
  cluster compare --only lowest-id+async --only raft+quorum --for 3s")]
pub(crate) struct Compare {
    /// Simulate everything in virtual time
    #[arg(long)]
    sim: bool,
    /// Number of seeds per simulation [default: 20]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=10_000))]
    seeds: Option<u64>,
    /// Number of nodes, or a list such as 3,5 [default: 3]
    #[arg(long, value_name = "N", value_delimiter = ',', value_parser = clap::value_parser!(u8).range(3..=9))]
    nodes: Vec<u8>,
    /// Compare only this mode, such as raft+quorum, or multi-leader for the last table (can be repeated)
    #[arg(long, value_name = "PAIR", value_parser = pair)]
    only: Vec<Choice>,
    /// Duration of each performance measurement
    #[arg(long = "for", alias = "time", value_name = "DURATION", default_value = "1s", value_parser = duration, conflicts_with = "sim")]
    time: Duration,
    /// Write the results to this file as an illustrated HTML page
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    html: Option<PathBuf>,
}

const MULTI_LEADER: &str = "multi-leader";
const DEFAULT_NODES: u8 = 3;
const DEFAULT_SEEDS: u64 = 20;

impl Compare {
    fn seeds(&self) -> u64 {
        self.seeds.unwrap_or(DEFAULT_SEEDS)
    }

    fn nodes(&self) -> &[u8] {
        if self.nodes.is_empty() {
            return &[DEFAULT_NODES];
        }
        &self.nodes
    }

    /// Refuses the flags that only the modes with one leader use, if `--only` names none of these.
    fn check_flags_of_pairs(&self) -> Result<(), CliError> {
        let is_pair = |choice: &Choice| matches!(choice, Choice::Pair(_));
        if self.only.is_empty() || self.only.iter().any(is_pair) {
            return Ok(());
        }

        let flag = if !self.nodes.is_empty() {
            "--nodes"
        } else if self.seeds.is_some() {
            "--seeds"
        } else {
            return Ok(());
        };
        let message = format!(
            "{flag} has no effect with --only multi-leader, which measures four real nodes"
        );
        Err(CliError::usage(message).hint("leave it out"))
    }
}

#[derive(Clone, PartialEq)]
enum Choice {
    Pair(Mode),
    MultiLeader,
}

/// Parses a mode such as `raft+quorum`, with or without spaces.
fn pair(text: &str) -> Result<Choice, String> {
    if text == MULTI_LEADER {
        return Ok(Choice::MultiLeader);
    }
    let spaced = text.replace(' ', "").replace('+', " + ");
    spaced.parse().map(Choice::Pair).map_err(|()| {
        let known = Mode::all().map(|mode| mode.to_string().replace(' ', ""));
        format!("write one of {}, {MULTI_LEADER}", join(known, ", "))
    })
}

#[derive(Serialize)]
struct ComparisonSummary<'a> {
    version: &'a str,
    simulated: bool,
    seeds: u64,
    interrupted: bool,
    /// The modes that could not be measured, and why.
    unmeasured: &'a [String],
    pairs: &'a [Findings],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    sites: &'a [SiteFindings],
}

pub(crate) async fn run(args: &Compare, global: &GlobalArgs) -> Result<(), CliError> {
    let names_sites = args.only.contains(&Choice::MultiLeader);
    if args.sim && names_sites {
        let message = "a multi-leader cluster cannot be simulated: the simulator runs only the modes with one leader";
        return Err(CliError::usage(message).hint("leave --sim out"));
    }
    args.check_flags_of_pairs()?;
    if let Some(file) = &args.html {
        output_file::reserve_descriptor(file)?;
    }

    let stop = StopSignal::from_shutdown(ShutdownSignal::new()?);
    let mut all = Comparison {
        pairs: Vec::new(),
        seeds: args.seeds(),
        simulated: args.sim,
        load: args.time,
        repeat_command: repeat_command(args),
        interrupted: false,
        unmeasured: Vec::new(),
    };
    slow_build::note(global);

    let setups = setups(args);
    for (at, setup) in setups.iter().enumerate() {
        let (mode, nodes) = (setup.mode, setup.nodes);
        let of = setups.len();
        out::note(
            global,
            &format!("{} of {of}: {mode}, {nodes} nodes", at + 1),
        );
        match measure(args, setup, global, &stop).await? {
            Ok(Some(findings)) => all.pairs.push(findings),
            // The findings about the other modes are still of use.
            Err(why) => all.unmeasured.push(format!("{mode}, {nodes} nodes: {why}")),
            Ok(None) => {
                all.interrupted = true;
                break;
            }
        }
    }
    let mut sites = Vec::new();
    if !args.sim && !all.interrupted && (names_sites || args.only.is_empty()) {
        sites = measure_sites(args, global, &stop, &mut all).await?;
    }
    show(args, &all, &sites, global)
}

/// Returns the rows of the last table, and notes in `all` what is missing.
async fn measure_sites(
    args: &Compare,
    global: &GlobalArgs,
    stop: &StopSignal,
    all: &mut Comparison,
) -> Result<Vec<SiteFindings>, CliError> {
    let two = |conflicts| {
        (
            Mode::default(),
            Some(Topology {
                nodes: sites::NODES,
                leaders: 2,
                conflicts,
            }),
        )
    };
    let mut rows = Vec::new();
    for (mode, topology) in [
        (Mode::default(), None),
        (Mode::RAFT, None),
        two(Conflicts::LastWriteWins),
        two(Conflicts::Siblings),
    ] {
        let name = topology.map_or(mode.to_string(), |topology| topology.to_string());
        out::note(global, &format!("two sites: {name}"));
        let setup = compare::setup(mode, sites::NODES);
        let nodes = topology.map_or(Nodes::BuiltIn, Nodes::Sites);
        let measure = |control| sites::measure(control, name.clone(), &setup, args.time);
        match on_new_cluster(nodes, &setup, global, stop, measure).await {
            Ok(Some(row)) => rows.push(row),
            Err(why) => all.unmeasured.push(format!("{name}, two sites: {why}")),
            Ok(None) => {
                all.interrupted = true;
                break;
            }
        }
    }
    Ok(rows)
}

/// Returns the clusters to measure, in the order of the table.
fn setups(args: &Compare) -> Vec<Setup> {
    let mut nodes = args.nodes().to_vec();
    nodes.sort_unstable();
    nodes.dedup();
    let is_wanted = |mode: &Mode| args.only.is_empty() || args.only.contains(&Choice::Pair(*mode));
    let with = |nodes: u8| {
        let pairs = Mode::all().filter(is_wanted);
        pairs.map(move |mode| compare::setup(mode, usize::from(nodes)))
    };
    nodes.into_iter().flat_map(with).collect()
}

/// Tells tasks (by the token) and threads (by the flag) to stop.
struct StopSignal {
    token: CancellationToken,
    flag: Arc<AtomicBool>,
}

impl StopSignal {
    fn from_shutdown(shutdown: ShutdownSignal) -> StopSignal {
        let (token, flag) = (shutdown.into_token(), Arc::new(AtomicBool::new(false)));
        let (cancelled, stopped) = (token.clone(), flag.clone());
        task::spawn(async move {
            cancelled.cancelled().await;
            stopped.store(true, Ordering::Relaxed);
        });
        StopSignal { token, flag }
    }
}

/// The findings about a mode, or why it could not be measured. `None`: interrupted.
type MeasureResult = Result<Option<Findings>, String>;

async fn measure(
    args: &Compare,
    setup: &Setup,
    global: &GlobalArgs,
    stop: &StopSignal,
) -> Result<MeasureResult, CliError> {
    let result = match args.sim {
        true => {
            let (setup, seeds, flag) = (*setup, args.seeds(), stop.flag.clone());
            run_blocking(move || compare::simulated(&setup, 0..seeds, &flag)).await?
        }
        false => {
            let measure = |control| compare::live(control, setup, args.time);
            on_new_cluster(Nodes::BuiltIn, setup, global, stop, measure).await
        }
    };
    let mut findings = match result {
        Ok(Some(findings)) => findings,
        no_findings => return Ok(no_findings),
    };
    let (mode, nodes, seeds, flag) = (setup.mode, setup.nodes, args.seeds(), stop.flag.clone());
    let partitions = run_blocking(move || partitions::play(mode, nodes, seeds, &flag)).await?;
    Ok(Ok(partitions.map(|partitions| {
        findings.partitions = partitions;
        findings
    })))
}

/// Boots a cluster, measures it, and stops it. Returns `None` if it was interrupted.
async fn on_new_cluster<T, F: Future<Output = Result<T, String>>>(
    nodes: Nodes,
    setup: &Setup,
    global: &GlobalArgs,
    stop: &StopSignal,
    measure: impl FnOnce(ControlClient) -> F,
) -> Result<Option<T>, String> {
    let launch = temporary_cluster::launch(nodes, Some(setup), global);
    let booted = TemporaryCluster::boot(launch).await;
    let booted = booted.map_err(|error| error.to_string())?;
    let measuring = measure(booted.control.clone());
    let measured = stop.token.run_until_cancelled(measuring).await;
    booted.stop().await;
    measured.transpose()
}

/// Runs a long computation on a thread of its own, so that it does not block the nodes.
async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, CliError> {
    let result = task::run_blocking(work).await;
    result.map_err(|error| CliError::new(ErrorCode::SimulationFailed, error.to_string()))
}

fn show(
    args: &Compare,
    all: &Comparison,
    sites: &[SiteFindings],
    global: &GlobalArgs,
) -> Result<(), CliError> {
    // The file comes first: it is written even if the reader closes stdout.
    if let Some(file) = &args.html {
        report::write_page(file, &page(all, sites), global)?;
    }
    let summary = ComparisonSummary {
        version: env!("CARGO_PKG_VERSION"),
        simulated: all.simulated,
        seeds: all.seeds,
        interrupted: all.interrupted,
        unmeasured: &all.unmeasured,
        pairs: &all.pairs,
        sites,
    };
    let exit = match (all.interrupted, all.unmeasured.is_empty()) {
        (true, _) => report::INTERRUPTED,
        (false, false) => 1,
        (false, true) => 0,
    };
    let printed = match global.json {
        true => out::print_json(&summary),
        false => out::print(&text(all, sites, out::width())),
    };
    CliError::after_verdict(exit, global.json, [printed])
}

fn repeat_command(args: &Compare) -> String {
    let mut command = CommandLine::new("compare")
        .flag("sim", args.sim)
        .option_unless_default("nodes", join(args.nodes(), ","), DEFAULT_NODES.to_string())
        .option_unless_default("seeds", args.seeds(), DEFAULT_SEEDS);
    for choice in &args.only {
        command = match choice {
            Choice::Pair(mode) => command.option("only", mode.to_string().replace(' ', "")),
            Choice::MultiLeader => command.option("only", MULTI_LEADER),
        };
    }
    if !args.sim {
        command = command.option_unless_default("for", format_duration(args.time), "1s".to_owned());
    }
    command.to_string()
}
