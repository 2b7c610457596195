//! `sweep`: runs a command once for each fault at each moment of each of its requests.

mod limits;
mod report;
mod selection;
mod shared;

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::{Args, ValueHint};
use futures_util::{FutureExt, StreamExt, stream};
use tokio_util::sync::CancellationToken;

use crate::base::text::format_count;
use crate::cli::judge::sweep::report::Report;
use crate::cli::judge::sweep::selection::Selection;
use crate::cli::judge::sweep::shared::SharedRuns;
use crate::cli::shared::args::{duration, one_of};
use crate::cli::shared::client_command::ClientCommand;
use crate::cli::shared::command_line::{CommandLine, format_duration, name_of};
use crate::cli::shared::notices::announce_servers;
use crate::cli::shared::progress::Progress;
use crate::cli::shared::report::INTERRUPTED;
use crate::cli::shared::shutdown_signal::ShutdownSignal;
use crate::cli::shared::subject_args::SubjectArgs;
use crate::cli::shared::temporary_cluster::claim_unique_name;
use crate::cli::shared::up_option;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::hosts::launch::Launch;
use crate::model::wire::triggers::{Moment, RequestFault};
use crate::trials::harness::temporary_cluster::TemporaryCluster;
use crate::trials::sweep::point::Point;
use crate::trials::sweep::runner::{RunError, Runner, SweepSetup};

const DEFAULT_UP: &str = "--raft";

/// Runs on the built-in store, or on one node of PostgreSQL, mostly wait for timeouts.
const JOBS_PER_CORE: usize = 4;

const DEFAULT_BUDGET: Duration = Duration::from_secs(8 * 60);

/// Try every fault at every request of your client
///
/// The command first runs without faults, and finds the cluster in CLUSTER_URLS. Then it runs on a fresh cluster for each
/// point: a request, a moment of that request, and a fault. It must check its own results, and fail if they are wrong.
/// Several copies of it run side by side in this directory. For a first test: cluster manual sweep.
///
/// With --env or --server, it runs against your own server instead, one run at a time, and repeats its writes there.
///
/// Exit code 0: the command succeeded at all points; 1: it failed at one; 4: unknown, because it fails without any fault,
/// sends no request, or did not reach a point; 130: interrupted.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster sweep --env DATABASE_URL -- pytest tests/test_payments.py
  cluster sweep --engine postgres --env DATABASE_URL -- npm test
  cluster sweep --exec 'python3 shop.py' --contract none -- pytest
  cluster sweep -- python3 client.py
  cluster sweep --up '--engine redis' --faults drop,kill -- pytest tests/
  cluster sweep --sample 200 --seed 7 --junit sweep.xml -- node --test
  cluster sweep --point 3:applied:drop -- python3 client.py      repeats one point")]
pub(crate) struct Sweep {
    /// Start each cluster with these flags of `up` [default: --raft]
    #[arg(long, value_name = "FLAGS", allow_hyphen_values = true)]
    up: Option<String>,
    #[command(flatten)]
    subject: SubjectArgs,
    /// Run this shell command before each run, with the same variables, to reset the data
    #[arg(long, value_name = "COMMAND")]
    before: Option<String>,
    /// Try every request, not only a few of each shape (your own server or service, and PostgreSQL)
    #[arg(long, conflicts_with_all = ["point", "sample"])]
    all: bool,
    /// Start no point once the sweep has run for this long [default: 8m where requests are grouped by their shape]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    budget: Option<Duration>,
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
    /// When a killed, paused or isolated node returns, and a delay or an outage ends [default: after 2s, or two failovers if that is longer]
    #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
    absence: Option<Duration>,
    /// Time limit of each run [default: 30s, plus --for, plus ten times the run without faults]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    timeout: Option<Duration>,
    /// How many runs go side by side [default: 4 for each core; 1 for each core with most engines; 1 with your own server]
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

pub(crate) async fn run(args: &Sweep, global: &GlobalArgs) -> Result<(), CliError> {
    let report = sweep(args, global)
        .await
        .map_err(CliError::before_verdict)?;
    report.finish(global)
}

async fn sweep<'a>(args: &'a Sweep, global: &GlobalArgs) -> Result<Report<'a>, CliError> {
    let command = ClientCommand::new(&args.command)?.expect("clap requires a command");
    let before = args.before.iter().flat_map(|line| ["/bin/sh", "-c", line]);
    let before: Vec<OsString> = before.map(OsString::from).collect();
    let before = ClientCommand::new(&before)?;
    out::check_writable(args.junit.as_ref())?;
    let launch = args.launch(global)?;
    let jobs = args.jobs(&launch)?;
    announce_servers(
        &launch,
        "the sweep repeats the writes of the command there many times",
    );
    let stop = ShutdownSignal::new()?.into_token();
    let start = |recorder| {
        let mut launch = launch.clone();
        launch.options.recorder = Some(recorder);
        async {
            TemporaryCluster::boot_named(launch, claim_unique_name()?, CancellationToken::new())
                .await
                .map_err(CliError::from)
        }
        .boxed_local()
    };
    let for_cluster = |command: ClientCommand, cluster: &TemporaryCluster| {
        command
            .on(&launch)
            .below_shell(&cluster.state, cluster.host().store().as_ref())
    };
    let setup = SweepSetup {
        start: &start,
        command: &|cluster| for_cluster(command, cluster),
        before: &|cluster| Some(for_cluster(before?, cluster)),
        servers: launch.servers(),
        failover: launch.failover(),
        absence: args.absence,
        timeout: args.timeout,
        is_one_point: args.point.is_some(),
    };
    let (runner, began) = (Runner::new(setup, stop.clone())?, Instant::now());
    let baseline = runner
        .baseline()
        .await?
        .ok_or(CliError::silent(INTERRUPTED))?;
    let selection = Selection::new(args, &launch, &baseline)?;
    let (expected, budget) = (
        selection.expected_time(&baseline, jobs),
        args.budget(&launch),
    );
    out::note(
        global,
        &format!(
            "the command sent {} in {:.2} s; trying {}, {jobs} at a time; {} after {}, and a run may take {}",
            format_count(baseline.run.requests.len(), "request", "requests"),
            baseline.run.took.as_secs_f64(),
            format_count(selection.points.len(), "point", "points"),
            if launch.servers().is_some() {
                "a fault ends"
            } else {
                "a node returns"
            },
            format_duration(baseline.absence),
            format_duration(baseline.limit),
        ),
    );
    let limit = budget.filter(|budget| *budget < 2 * expected);
    let limit = limit.map(|budget| {
        format!(
            "; no point starts after {} (--budget)",
            format_duration(budget)
        )
    });
    let expected = format_duration(Duration::from_secs(expected.as_secs() + 1));
    out::note(
        global,
        &format!(
            "expected time: about {expected}{}",
            limit.unwrap_or_default()
        ),
    );
    let progress = Progress::new(global);
    let mut report = Report::new(args, &launch, &baseline, &selection);
    let is_in_time = || budget.is_none_or(|budget| began.elapsed() < budget);
    let points = selection
        .points
        .iter()
        .copied()
        .take_while(|_| is_in_time());
    let trying = async {
        if launch.servers().is_some() {
            let mut runs = SharedRuns {
                runner: &runner,
                baseline: &baseline,
                has_reset: before.is_some(),
                is_reset_confirmed: false,
                hangs: Default::default(),
            };
            for point in points {
                let trying =
                    runs.try_point(point, selection.points.last() == Some(&point), &mut report);
                if !progress.during(&point.to_string(), trying).await {
                    break;
                }
                progress.set_summary(global, report.summary_line());
            }
            return;
        }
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
    if let Some(budget) = budget.filter(|_| !stop.is_cancelled()) {
        report.stop(format!(
            "the time of {} ran out; raise --budget, or sweep a shorter test",
            format_duration(budget)
        ));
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
    fn up(&self) -> Option<&str> {
        self.up
            .as_deref()
            .or(self.subject.is_empty().then_some(DEFAULT_UP))
    }

    fn launch(&self, global: &GlobalArgs) -> Result<Launch, CliError> {
        let up = up_option::parse(self.up(), &self.subject)?;
        let launch = up.expect("--up has a default").launch(global)?;
        if launch.options.data_dir.is_some() || launch.options.port != 0 {
            let error = CliError::usage("each run needs a fresh cluster on free ports");
            return Err(error.hint("leave --data-dir and --port out of --up"));
        }

        for fault in self
            .faults
            .iter()
            .copied()
            .chain(self.point.map(|point| point.fault))
        {
            if let Some(why) = launch.subject().request_refusal(fault) {
                return Err(CliError::usage(format!(
                    "the fault {} is not possible here",
                    name_of(fault)
                ))
                .hint(why));
            }
        }
        Ok(launch)
    }

    fn jobs(&self, launch: &Launch) -> Result<usize, CliError> {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        match (self.jobs, launch.engine()) {
            (Some(2..), _) if launch.servers().is_some() => Err(CliError::usage(
                "the runs share your server, so they go one at a time",
            )
            .hint("leave out --jobs; or give each run a server of its own: --engine postgres")),
            _ if launch.servers().is_some() => Ok(1),
            (Some(jobs), _) => Ok(jobs.into()),
            (None, Some(engine)) if engine.recipe.nodes != Some(1) => Ok(cores),
            (None, _) => Ok((JOBS_PER_CORE * cores).min(64)),
        }
    }

    /// Real test suites run on these. On the other stores, every request has its points.
    fn groups_requests(&self, launch: &Launch) -> bool {
        let engine = launch.engine();
        let takes_suites = launch.servers().is_some()
            || engine.is_some_and(|spec| spec.is_service() || spec.recipe.reads_postgres());
        takes_suites && self.sample.is_none() && self.point.is_none()
    }

    fn budget(&self, launch: &Launch) -> Option<Duration> {
        self.budget
            .or((self.groups_requests(launch) && !self.all).then_some(DEFAULT_BUDGET))
    }

    fn repeat_command(&self, launch: &Launch, point: Point) -> String {
        let mut command = self.subject.repeat(self.up(), CommandLine::new("sweep"));
        if let Some(before) = &self.before {
            command = command.option("before", launch.mask(before));
        }
        for (name, time) in [("for", self.absence), ("timeout", self.timeout)] {
            if let Some(time) = time {
                command = command.option(name, format_duration(time));
            }
        }
        command
            .option("point", point)
            .then_command(&launch.mask_words(&self.command))
            .to_string()
    }
}
