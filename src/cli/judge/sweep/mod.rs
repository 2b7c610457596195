//! `sweep`: runs a command many times, each time with one fault at one moment of one of its requests.
//!
//! This file reads the flags, runs the baseline, and lets `external/sweep/mod.rs` play the points. [`report`] and [`text`]
//! write the result.

mod report;
mod text;

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::{Args, ValueHint};
use futures_util::FutureExt;

use crate::base::event::event_text::Lang;
use crate::base::text::format_count;
use crate::cli::judge::sweep::report::Report;
use crate::cli::shared::args::{duration, one_of};
use crate::cli::shared::client_command::ClientCommand;
use crate::cli::shared::command_line::{CommandLine, format_duration, name_of};
use crate::cli::shared::ending::{self, Ending, JunitArg};
use crate::cli::shared::files::Files;
use crate::cli::shared::notices::{announce_servers, notify};
use crate::cli::shared::progress::ProgressLine;
use crate::cli::shared::report::INTERRUPTED;
use crate::cli::shared::runtime::serve;
use crate::cli::shared::shutdown_signal::ShutdownSignal;
use crate::cli::shared::subject_args::SubjectArgs;
use crate::cli::shared::{CliError, GlobalArgs, out, up_option};
use crate::external::launch::Launch;
use crate::external::points::baseline::Baseline;
use crate::external::points::data::RunData;
use crate::external::points::point::Point;
use crate::external::points::runner::{RunSetup, Runner};
use crate::external::points::schedule::{Budget, Progress, Schedule, default_jobs};
use crate::external::points::selection::{RandomSample, Selection, Wanted};
use crate::external::points::urls::{Role, UrlForms};
use crate::external::sweep::{self, Plan};
use crate::model::wire::triggers::{Moment, Protocol, RequestFault};
use crate::trials::harness::temporary_cluster::TemporaryCluster;

const DEFAULT_UP: &str = "--raft";

/// Rerun your client or test, each time with a fault at one request
///
/// COMMAND is a client or a test suite. It receives the node addresses in the environment variable CLUSTER_URLS. It
/// must check its own results and fail if they are wrong.
///
/// The sweep first runs COMMAND without faults and records its requests. It then reruns COMMAND on a new cluster for
/// each point, which is a combination of a request, a moment in that request, and a fault. For example, the point
/// 3:applied:drop means that the third request takes effect but its response is dropped. Parallel runs share the
/// current directory.
///
/// If --env or --server refers to an existing server, the sweep uses that server instead, one run at a time. Every run
/// repeats the command's writes, so use a server that contains test data.
///
/// See `cluster manual migrations` for a guide, and `cluster manual verdicts` for the exit codes.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster sweep --env DATABASE_URL -- pytest tests/test_payments.py
  cluster sweep --env DATABASE_URL --method COMMIT --allow-giving-up -- pytest
  cluster sweep --engine postgres --env DATABASE_URL -- npm test
  cluster sweep --exec 'python3 shop.py' --contract none -- pytest
  cluster sweep -- python3 client.py
  cluster sweep --up '--engine redis' --faults drop,kill -- pytest tests/
  cluster sweep --sample 200 --seed 7 --junit sweep.xml -- node --test
  cluster sweep --point 3:applied:drop -- python3 client.py      reruns one point")]
pub(crate) struct Sweep {
    /// Start each cluster with these `up` flags [default: --raft]
    ///
    /// The default is --raft because even a correct client fails on a store that loses writes.
    #[arg(long, value_name = "FLAGS", allow_hyphen_values = true)]
    up: Option<String>,
    #[command(flatten)]
    subject: SubjectArgs,
    /// Shell command that resets the data before each run
    ///
    /// It receives the same environment variables as COMMAND.
    #[arg(long, value_name = "COMMAND")]
    before: Option<String>,
    /// Pass only if every point was tested
    ///
    /// Without --all, a sweep that runs out of time can pass even though it skipped some reads and the database setup.
    /// Only with --all does a database that the command creates get faults while it is created, migrated and dropped.
    /// With --all, there is no time limit unless --budget is set.
    #[arg(long, conflicts_with_all = ["point", "sample"])]
    all: bool,
    /// Do not start new runs after this duration [default: 8m for your own server or service, and for PostgreSQL]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    budget: Option<Duration>,
    /// Inject only these faults [default: all]
    #[arg(long, value_parser = one_of(&RequestFault::OF_REQUESTS), value_name = "FAULTS", value_delimiter = ',')]
    faults: Vec<RequestFault>,
    /// Inject faults only at these moments of a request [default: all]
    #[arg(long, value_parser = one_of(&Moment::OF_REQUESTS), value_name = "MOMENTS", value_delimiter = ',')]
    at: Vec<Moment>,
    /// Test only requests with this method or command, such as POST, INCR or COMMIT
    #[arg(long)]
    method: Option<String>,
    /// Test only requests for this key, table, path or operation
    #[arg(long)]
    key: Option<String>,
    /// Treat a point as passed if COMMAND fails only with a connection error
    ///
    /// Use this option for tests that do not retry. Such tests fail whenever a connection breaks, even if the code has
    /// no bug. If COMMAND gets further responses after the fault and then fails, the point is unknown, unless a test
    /// runner reports a connection error for each failed test.
    #[arg(long)]
    allow_giving_up: bool,
    /// Test only this point, written as REQUEST:MOMENT:FAULT
    #[arg(long, conflicts_with_all = ["faults", "at", "sample", "method", "key"])]
    point: Option<Point>,
    /// Test a random sample of N points
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    sample: Option<u32>,
    /// Seed for --sample
    #[arg(long, value_name = "SEED", default_value_t = 1, requires = "sample")]
    #[arg(conflicts_with_all = ["all", "point"])]
    seed: u64,
    /// Duration of each fault [default: 2s, or twice the failover time if that is longer]
    ///
    /// Afterwards, a killed, paused or isolated node rejoins the cluster, and a delay or an outage ends.
    #[arg(long = "for", alias = "time", value_name = "DURATION", value_parser = duration)]
    absence: Option<Duration>,
    /// Timeout per run [default: 30s, plus --for, plus ten times the duration of the fault-free run]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    timeout: Option<Duration>,
    /// Number of parallel runs [default: 4 per core]
    ///
    /// For most engines, the default is 1 per core. Runs against your own server are always sequential. Use --jobs 1 if
    /// COMMAND writes files to the current directory.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=64))]
    jobs: Option<u8>,
    #[command(flatten)]
    junit: JunitArg,
    /// Directory for the HTML reports of failures [default: the temporary directory]
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pages: Option<PathBuf>,
    /// Your client or test suite, with its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

pub(crate) fn run(args: &Sweep, global: &GlobalArgs) -> Result<(), CliError> {
    ending::judge("sweep", &args.junit, &files(args), global, |ending| {
        serve(Box::pin(sweep(args, global, ending)))
    })
}

fn files(args: &Sweep) -> Files {
    let mut files = Files::default();
    files.starts(args.up.as_deref(), &args.subject);
    files.runs(&args.before);
    files.runs_command(&args.command);
    files
}

async fn sweep(args: &Sweep, global: &GlobalArgs, ending: &Ending<'_>) -> Result<(), CliError> {
    let command = ClientCommand::new(&args.command)?.expect("clap requires a command");
    let before_words = args.before_words();
    let before = ClientCommand::new(&before_words)?;

    let mut launch = args.launch(global)?;
    let words = [&*args.command, &before_words].concat();
    let guard = Launch::guard(vec![&mut launch], &words, notify)?;
    let launch = &launch;
    ending.hide_secrets_of(launch);
    ending.name_network(&launch.store(), Lang::En);
    announce_servers(
        launch,
        "the sweep repeats the writes of the command there many times",
    );

    // The log has the paths of the requests without their secrets, so `--key` must lose them too.
    let key = args.key.as_ref().map(|key| launch.mask(key));
    let wanted = args.wanted(key.as_deref());
    let budget = Budget::begin(args.budget.or(wanted.default_budget(launch)));

    let postgres = (launch.protocol() == Protocol::Postgres).then_some(launch);
    let urls = UrlForms::new(postgres, before.map(|_| Role::Before));
    let setup = RunSetup {
        launch,
        boot: |launch| TemporaryCluster::boot_unique(launch, Default::default()).boxed_local(),
        command: command.client_of(launch, &urls, Role::Command),
        before: before.map(|before| before.client_of(launch, &urls, Role::Before)),
        absence: args.absence,
        timeout: args.timeout,
        budget,
        is_one_point: args.point.is_some(),
    };
    let runner = Runner::new(setup, guard.watch(ShutdownSignal::new()?.into_token()))?;

    let progress = ProgressLine::new(global);
    progress.summarize("running the command without faults".to_owned());
    let baseline = progress
        .show_during(runner.baseline(&urls, &progress))
        .await;
    guard.check()?;
    // The first boot may have changed the network.
    ending.name_network(&launch.store(), Lang::En);
    let baseline = &baseline?.ok_or(CliError::silent(INTERRUPTED))?;

    let plan = Plan {
        selection: Selection::new(&wanted, launch, baseline)?,
        schedule: Schedule {
            jobs: args.jobs.map_or(default_jobs(launch), usize::from),
            budget,
        },
        moments: &args.at,
        allows_giving_up: args.allow_giving_up,
    };
    out::note(global, &describe_plan(&plan, baseline));

    let began = Instant::now();
    let playing = sweep::play(&runner, baseline, &plan, &progress);
    let result = progress.show_during(playing).await;
    runner.stop().await;
    guard.check()?;

    let report = Report {
        args,
        launch,
        baseline,
        result,
        took: began.elapsed(),
    };
    ending.report(report.summary());
    Ok(())
}

/// Tells what the sweep is about to try, and how long that should take.
fn describe_plan(plan: &Plan, baseline: &Baseline) -> String {
    let run = &baseline.run;
    let jobs = plan.schedule.jobs;
    let end = if run.store.subject.faults_only_connections() {
        "a fault ends"
    } else {
        "a node returns"
    };
    let mut text = format!(
        "the command sent {} in {:.2} s; trying {}, {jobs} at a time; \
         {end} after {}, and a run may take {}",
        format_count(run.requests.len(), "request", "requests"),
        run.took.as_secs_f64(),
        format_count(plan.selection.points.len(), "point", "points"),
        format_duration(baseline.absence),
        format_duration(baseline.limit),
    );

    let expected = plan.selection.expected_time(baseline, jobs);
    let rounded_up = Duration::from_secs(expected.as_secs() + 1);
    text += &format!("\nexpected time: about {}", format_duration(rounded_up));

    // The estimate is rough, so a budget matters unless it is twice as long.
    if let Some(budget) = plan.schedule.budget.limit
        && budget < 2 * expected
    {
        text += &format!(
            "; no point starts after {} (--budget)",
            format_duration(budget)
        );
    }
    text
}

impl Sweep {
    fn up(&self) -> Option<&str> {
        match &self.up {
            None if self.subject.is_empty() => Some(DEFAULT_UP),
            given => given.as_deref(),
        }
    }

    /// Returns no words without `--before`.
    fn before_words(&self) -> Vec<OsString> {
        match &self.before {
            Some(line) => vec!["/bin/sh".into(), "-c".into(), line.into()],
            None => Vec::new(),
        }
    }

    /// `key` takes the place of `--key`.
    fn wanted<'a>(&'a self, key: Option<&'a str>) -> Wanted<'a> {
        let seed = self.seed;
        Wanted {
            point: self.point,
            faults: &self.faults,
            at: &self.at,
            method: self.method.as_deref(),
            key,
            sample: self.sample.map(|size| RandomSample { size, seed }),
            all: self.all,
        }
    }

    fn launch(&self, global: &GlobalArgs) -> Result<Launch, CliError> {
        let up = up_option::parse(self.up(), &self.subject)?;
        let launch = up.expect("--up has a default").launch(global)?;
        if launch.options.data_dir.is_some() || launch.options.port != 0 {
            let error = CliError::usage("each run needs a fresh cluster on free ports");
            return Err(error.hint("leave --data-dir and --port out of --up"));
        }

        let of_point = self.point.map(|point| point.fault);
        for fault in self.faults.iter().copied().chain(of_point) {
            if let Some(why) = launch.subject().request_refusal(fault) {
                let message = format!("the fault {} is not possible here", name_of(fault));
                return Err(CliError::usage(message).hint(why));
            }
        }

        let is_parallel = self.jobs.is_some_and(|jobs| jobs > 1);
        if is_parallel && RunData::of(&launch) == RunData::Shared {
            let message = "the runs share your server, so they must run one at a time";
            let hint = "leave out --jobs; or give each run a server of its own: --engine postgres";
            return Err(CliError::usage(message).hint(hint));
        }
        Ok(launch)
    }

    /// Returns the command line that tries only `point` again.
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
            .flag("allow-giving-up", self.allow_giving_up)
            .option("point", point)
            .then_command(&launch.mask_words(&self.command))
            .to_string()
    }
}
