//! `sweep`: runs a command once for each fault at each moment of each of its requests.

mod limits;
mod report;

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueHint};
use futures_util::{FutureExt, StreamExt, stream};
use tokio_util::sync::CancellationToken;

use crate::base::rng::Rng;
use crate::base::text::format_count;
use crate::cli::args::one_of;
use crate::cli::args::{GlobalArgs, duration};
use crate::cli::client_command::ClientCommand;
use crate::cli::command_line::{CommandLine, format_duration};
use crate::cli::error::CliError;
use crate::cli::launch::Launch;
use crate::cli::progress::Progress;
use crate::cli::report::INTERRUPTED;
use crate::cli::shutdown_signal::ShutdownSignal;
use crate::cli::sweep::report::Report;
use crate::cli::temporary_cluster::claim_unique_name;
use crate::cli::{out, temporary_cluster};
use crate::hosts::cluster::requests::MAX_LOGGED_REQUESTS;
use crate::model::wire::triggers::{Moment, RequestFault};
use crate::trials::harness::temporary_cluster::TemporaryCluster;
use crate::trials::sweep::point::{self, Point};
use crate::trials::sweep::runner::{Baseline, RunError, Runner, SweepSetup};

const DEFAULT_UP: &str = "--raft";

/// Runs on the built-in store mostly wait for timeouts.
const JOBS_PER_CORE: usize = 4;

/// Try every fault at every request of your client
///
/// The command first runs without faults, and finds the cluster in CLUSTER_URLS. Then it runs on a fresh cluster for each
/// point: a request, a moment of that request, and a fault. It must check its own results, and fail if they are wrong.
/// Several copies of it run side by side in this directory. For a first test: cluster manual sweep.
///
/// Exit code 0: the command succeeded at all points; 1: it failed at one; 4: unknown, because it fails without any fault,
/// sends no request, or did not reach a point; 130: interrupted.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster sweep -- python3 client.py
  cluster sweep --up '--engine redis' --faults drop,kill -- pytest tests/
  cluster sweep --sample 200 --seed 7 --junit sweep.xml -- node --test
  cluster sweep --point 3:applied:drop -- python3 client.py      repeats one point")]
pub(super) struct Sweep {
    /// Start each cluster with these flags of `up`
    #[arg(long, value_name = "FLAGS", allow_hyphen_values = true, default_value = DEFAULT_UP)]
    up: String,
    /// Try only these faults [default: all]
    #[arg(long, value_parser = one_of(&RequestFault::OF_REQUESTS), value_name = "FAULTS", value_delimiter = ',')]
    faults: Vec<RequestFault>,
    /// Try only these moments [default: all]
    #[arg(long, value_parser = one_of(&Moment::OF_REQUESTS), value_name = "MOMENTS", value_delimiter = ',')]
    at: Vec<Moment>,
    /// Try only this point, written as REQUEST:MOMENT:FAULT
    #[arg(long, conflicts_with_all = ["faults", "at", "sample"])]
    point: Option<Point>,
    /// Try only so many points, which the seed chooses
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    sample: Option<u32>,
    /// Seed of the sample
    #[arg(long, value_name = "SEED", default_value_t = 1, requires = "sample")]
    seed: u64,
    /// When a killed, paused or isolated node returns [default: after 2s, or two failovers if that is longer]
    #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
    absence: Option<Duration>,
    /// Time limit of each run [default: 30s, plus --for, plus ten times the run without faults]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    timeout: Option<Duration>,
    /// How many runs go side by side [default: 4 for each core; 1 for each core with an engine]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=64))]
    jobs: Option<u8>,
    /// Also write the results as JUnit XML
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    junit: Option<PathBuf>,
    /// Where to put the pages of failures [default: the temporary directory]
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pages: Option<PathBuf>,
    /// The client, with its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

pub(super) async fn run(args: &Sweep, global: &GlobalArgs) -> Result<(), CliError> {
    let report = sweep(args, global)
        .await
        .map_err(CliError::before_verdict)?;
    report.finish(global)
}

async fn sweep<'a>(args: &'a Sweep, global: &GlobalArgs) -> Result<Report<'a>, CliError> {
    let command = ClientCommand::new(&args.command)?.expect("clap requires a command");
    out::check_writable(args.junit.as_ref())?;
    let launch = args.launch(global)?;
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let jobs = if launch.engine.is_some() {
        cores
    } else {
        (JOBS_PER_CORE * cores).min(64)
    };
    let jobs = args.jobs.map_or(jobs, usize::from);
    let stop = ShutdownSignal::new()?.into_token();
    let start = |recorder| {
        let mut launch = launch.clone();
        launch.options.recorder = Some(recorder);
        async {
            TemporaryCluster::boot_named(launch, claim_unique_name()?, CancellationToken::new())
                .await
        }
        .boxed_local()
    };
    let setup = SweepSetup {
        start: &start,
        command: &|cluster| command.below_shell(&cluster.state, cluster.host().store().as_ref()),
        failover: match &launch.engine {
            Some(engine) => Duration::from_millis(engine.store().timers.failover_ms),
            None => 2 * launch.options.election_timeout,
        },
        absence: args.absence,
        timeout: args.timeout,
        is_one_point: args.point.is_some(),
    };
    let runner = Runner::new(setup, stop.clone())?;
    let baseline = runner
        .baseline()
        .await?
        .ok_or(CliError::silent(INTERRUPTED))?;
    let points = args.points(&baseline)?;
    out::note(
        global,
        &format!(
            "the command sent {} in {:.2} s; trying {}, {jobs} at a time; a node returns after {}, and a run may take {}",
            format_count(baseline.run.requests.len(), "request", "requests"),
            baseline.run.took.as_secs_f64(),
            format_count(points.len(), "point", "points"),
            format_duration(baseline.absence),
            format_duration(baseline.limit),
        ),
    );
    let progress = Progress::new(global);
    let mut report = Report::new(args, &baseline, points.len());
    let trying = async {
        let attempt = async |point: Point| {
            progress
                .during(&point.to_string(), runner.try_point(point, &baseline))
                .await
        };
        let mut outcomes = stream::iter(points).map(attempt).buffer_unordered(jobs);
        while let Some(outcome) = outcomes.next().await {
            let Some(outcome) = outcome else { continue };
            report.add(outcome);
            progress.set_summary(global, report.summary_line());
        }
    };
    tokio::select! {
        () = trying => progress.clear(),
        never = progress.redraw() => match never {},
    }
    runner.stop().await;
    Ok(report)
}

impl From<RunError> for CliError {
    fn from(
        RunError {
            code,
            message,
            hint,
        }: RunError,
    ) -> CliError {
        hint.into_iter()
            .fold(CliError::new(code, message), CliError::hint)
    }
}

impl Sweep {
    fn launch(&self, global: &GlobalArgs) -> Result<Launch, CliError> {
        let launch = temporary_cluster::options(&self.up, global)?;
        if launch.options.data_dir.is_some() || launch.options.port != 0 {
            let error = CliError::usage("each run needs a fresh cluster on free ports");
            return Err(error.hint("leave --data-dir and --port out of --up"));
        }
        Ok(launch)
    }

    fn points(&self, baseline: &Baseline) -> Result<Vec<Point>, CliError> {
        let requests = &baseline.run.requests;
        if requests.is_empty() {
            let hint = "take the addresses from CLUSTER_URLS, and connect over TCP";
            return Err(CliError::new(
                "no-request",
                "the command sent no request, so there is nothing to try",
            )
            .hint(hint));
        }
        if requests.len() >= MAX_LOGGED_REQUESTS {
            let message = format!("the command sent {MAX_LOGGED_REQUESTS} requests or more");
            return Err(CliError::new("too-many-requests", message)
                .hint("sweep a shorter test, or use: cluster chaos -- COMMAND"));
        }
        let mut points = point::all(requests, baseline.run.store.nodes.len());
        points.retain(|point| {
            self.point.is_none_or(|wanted| wanted == *point)
                && (self.faults.is_empty() || self.faults.contains(&point.fault))
                && (self.at.is_empty() || self.at.contains(&point.at))
        });
        if let Some(size) = self.sample {
            Rng::new(self.seed).shuffle(&mut points);
            points.truncate(size as usize);
            points.sort();
        }
        if points.is_empty() {
            let message = format!(
                "there is no such point: the command sent {}",
                format_count(requests.len(), "request", "requests")
            );
            let has_answered = requests
                .iter()
                .any(|logged| logged.reached.contains(&Moment::Answered));
            if has_answered && self.at == [Moment::Applied] {
                return Err(CliError::new("no-point", message)
                    .hint("no answer shows an effect; use --at answered"));
            }
            let hint = "requests count from 1; only a write to the built-in store has the moment logged, turns and errors have answered in place of applied, and isolate needs two nodes";
            return Err(CliError::new("no-point", message).hint(hint));
        }
        Ok(points)
    }

    fn repeat_command(&self, point: Point) -> String {
        let mut command = CommandLine::new("sweep").option_with_flags("up", &self.up);
        for (name, time) in [("for", self.absence), ("timeout", self.timeout)] {
            if let Some(time) = time {
                command = command.option(name, format_duration(time));
            }
        }
        command
            .option("point", point)
            .then_command(&self.command)
            .to_string()
    }
}
