//! `crashtest`: kills a command at each write, or runs a second copy beside it, and compares the data.

mod hints;
mod report;
mod text;

use std::ffi::OsString;
use std::time::{Duration, Instant};

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, ValueEnum};
use futures_util::FutureExt;

use crate::base::event::event_text::Lang;
use crate::base::text::format_count;
use crate::cli::judge::crashtest::report::Report;
use crate::cli::shared::args::duration;
use crate::cli::shared::client_command::{ClientCommand, client_of_all};
use crate::cli::shared::command_line::{CommandLine, format_duration};
use crate::cli::shared::ending::{self, Ending, JunitArg};
use crate::cli::shared::files::Files;
use crate::cli::shared::notices::notify;
use crate::cli::shared::progress::ProgressLine;
use crate::cli::shared::report::INTERRUPTED;
use crate::cli::shared::runtime::serve;
use crate::cli::shared::shutdown_signal::ShutdownSignal;
use crate::cli::shared::subject_args::KeepEnvArgs;
use crate::cli::shared::subject_list::SubjectList;
use crate::cli::shared::{CliError, GlobalArgs, out, up_option};
use crate::external::crashtest::baseline::{Baseline, baseline};
use crate::external::crashtest::comparison::filter::Filter;
use crate::external::crashtest::limits::FEWER_POINTS;
use crate::external::crashtest::point::{CommandFault, Point, Scope, Shard};
use crate::external::crashtest::servers::{ServerPool, UsedStore};
use crate::external::crashtest::{self, Policy, Setup};
use crate::external::launch::Launch;
use crate::external::points::schedule::{Budget, DEFAULT_BUDGET, JOBS_PER_CORE, Progress};
use crate::external::points::urls::{Role, UrlForms};
use crate::model::wire::triggers::Protocol;
use crate::trials::harness::temporary_cluster::TemporaryCluster;

const COPY_HINT: &str = "let it start a server of its own, and copy your schema into that:

    SOURCE_URL=$DATABASE_URL cluster crashtest --engine postgres --env DATABASE_URL \\
      --before 'pg_dump --schema-only --no-owner --no-privileges \"$SOURCE_URL\" -f schema.sql &&
                psql -q -v ON_ERROR_STOP=1 \"$DATABASE_URL\" -f schema.sql' -- COMMAND

If you also copy rows, their values can appear in reports, and copied jobs repeat their outside effects, such as emails";

/// Kill a migration or a worker at each write, and compare the data
///
/// The crash test starts a server and runs COMMAND against it without faults. It then reruns COMMAND for each point,
/// which is a combination of one request and one fault. `crash` kills the command at that request and runs it again.
/// `overlap` blocks it at that request while a second instance runs. `cancel` interrupts a non-atomic statement.
///
/// After each point, the data must match that of the fault-free run, so no test code is needed. Parallel runs share the
/// current directory.
///
/// See `cluster manual migrations` for a guide, and `cluster manual verdicts` for the exit codes.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster crashtest --engine postgres --env DATABASE_URL -- python3 manage.py migrate
  cluster crashtest --engine redis --env REDIS_URL --before 'python3 enqueue.py' --stop-when-idle 2s -- python3 worker.py
  cluster crashtest --engine postgres --env DATABASE_URL --engine redis --env REDIS_URL -- node checkout.js
  cluster crashtest --exec 'python3 shop.py' --contract none --env URL --state 'curl -fsS $URL/orders' -- ./import.sh")]
pub(crate) struct Crashtest {
    #[command(flatten)]
    subjects: SubjectList,
    #[command(flatten)]
    keep_env: KeepEnvArgs,
    /// Start the cluster with these `up` flags
    ///
    /// The crash test can read data directly from a single postgres, redis or valkey node. Any other store requires
    /// --state.
    #[arg(long, value_name = "FLAGS", allow_hyphen_values = true)]
    up: Option<String>,
    /// Shell command that creates the initial data for the runs
    ///
    /// It receives the same environment variables as COMMAND. It may be run again on a new server, with a different URL
    /// format.
    #[arg(long, value_name = "COMMAND", value_parser = NonEmptyStringValueParser::new())]
    before: Option<String>,
    /// Compare the output lines of this shell command instead of the data on the server
    #[arg(long, value_name = "COMMAND", conflicts_with_all = ["only", "ignore"], value_parser = NonEmptyStringValueParser::new())]
    state: Option<String>,
    /// Validate the data with this shell command instead of comparing it; exit code 0 means that it is correct
    #[arg(long, value_name = "COMMAND", conflicts_with_all = ["state", "allow_repeats"], value_parser = NonEmptyStringValueParser::new())]
    check: Option<String>,
    /// Also accept the data produced by two consecutive runs
    #[arg(long)]
    allow_repeats: bool,
    /// Fail an overlap point if either of the two instances fails
    #[arg(long)]
    every_copy: bool,
    /// Downgrade findings to notes if their evidence contains this text (can be repeated)
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    accept: Vec<String>,
    /// Compare only the tables, columns and keys that match this pattern, such as 'app:*'
    ///
    /// Specify a column as TABLE.COLUMN. This option can be repeated.
    #[arg(long, value_name = "PATTERN")]
    only: Vec<String>,
    /// Do not compare the tables, columns and keys that match this pattern (can be repeated)
    #[arg(long, value_name = "PATTERN")]
    ignore: Vec<String>,
    /// Stop COMMAND when the compared data has not changed for this duration
    ///
    /// Use this option for a worker that never exits. The worker receives SIGTERM. The duration should be longer than a
    /// single job takes.
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    stop_when_idle: Option<Duration>,
    /// Stop COMMAND when it opens a TCP port, for a server that runs migrations at startup (Linux only)
    #[arg(long)]
    stop_when_listening: bool,
    /// After each fault, wait for this duration and then run COMMAND once more
    ///
    /// Most queues lease a job to one worker for a limited time. The job of a killed worker is retried only after its
    /// lease expires, so the duration should be longer than the lease.
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    settle: Option<Duration>,
    /// Inject only these faults [default: all]
    #[arg(long, value_name = "FAULTS", value_delimiter = ',')]
    faults: Vec<CommandFault>,
    /// Inject faults at every request, not only around writes
    ///
    /// With --all, there is no time limit unless --budget is set.
    #[arg(long)]
    all: bool,
    /// Test only this point, written as REQUEST:FAULT, such as 4:crash
    #[arg(long, conflicts_with_all = ["faults", "all"])]
    point: Option<Point>,
    /// Split the points into N equal shards and test only one, such as 1/4
    #[arg(long, value_name = "K/N", conflicts_with = "point")]
    shard: Option<Shard>,
    /// Do not start new points after this duration [default: 8m]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    budget: Option<Duration>,
    /// Timeout per run [default: 30s plus ten times the duration of the fault-free run]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    timeout: Option<Duration>,
    /// Number of points to test in parallel [default: 1 per core]
    ///
    /// With --settle or --stop-when-idle, the default is 4 per core. With --stop-when-listening, it is 1.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=64))]
    jobs: Option<u8>,
    #[command(flatten)]
    junit: JunitArg,
    /// The migration, script or worker, with its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

pub(crate) fn run(args: &Crashtest, global: &GlobalArgs) -> Result<(), CliError> {
    ending::judge("crashtest", &args.junit, &files(args), global, |ending| {
        serve(Box::pin(crashtest(args, global, ending)))
    })
}

fn files(args: &Crashtest) -> Files {
    let mut files = Files::default();
    for subject in &args.subjects.0 {
        files.starts(args.up.as_deref(), subject);
    }

    files.runs(
        [&args.before, &args.state, &args.check]
            .into_iter()
            .flatten(),
    );
    files.runs_command(&args.command);
    files
}

async fn crashtest(
    args: &Crashtest,
    global: &GlobalArgs,
    ending: &Ending<'_>,
) -> Result<(), CliError> {
    let mut subjects = args.subjects(global)?;
    let launches = subjects.iter_mut().map(|it| &mut it.launch).collect();
    let guard = Launch::guard(launches, args.keep_env.names()?, notify)?;
    ClientCommand::new(&args.command)?;
    subjects
        .iter()
        .for_each(|it| ending.hide_secrets_of(&it.launch));
    let store = subjects.first().and_then(|it| it.launch.store());
    ending.name_network(store.as_ref(), Lang::En);
    let urls = args.url_forms(&subjects);
    let setup = args.setup(&subjects, &urls);
    let mut pool = ServerPool::new(&setup, guard.watch(ShutdownSignal::new()?.into_token()))?;
    let (progress, began) = (ProgressLine::new(global), Instant::now());
    progress.summarize("running the command without faults".to_owned());
    let played = match progress
        .show_during(baseline(&mut pool, &urls, &progress))
        .await
    {
        Ok(baseline) => {
            announce(&baseline, &setup, global);
            Ok((
                progress
                    .show_during(crashtest::play(&pool, &baseline, &progress))
                    .await,
                baseline,
            ))
        }
        Err(_) if pool.interrupted.is_cancelled() => Err(CliError::silent(INTERRUPTED)),
        Err(error) => Err(error.into()),
    };
    pool.stop().await;
    guard.check()?;
    let (result, baseline) = played?;
    // The first boot may have changed the network.
    let store = subjects.first().and_then(|subject| subject.launch.store());
    ending.name_network(store.as_ref(), Lang::En);
    let report = Report {
        args,
        setup: &setup,
        baseline: &baseline,
        result,
        took: began.elapsed(),
    };
    ending.report(report.summary());
    Ok(())
}

fn announce(baseline: &Baseline, setup: &Setup, global: &GlobalArgs) {
    let (jobs, estimate) = (setup.jobs, baseline.estimate(setup));
    let unit = if estimate.as_secs() < 120 { 1 } else { 60 };
    let about = format_duration(Duration::from_secs(
        (estimate.as_secs() + 1).next_multiple_of(unit),
    ));
    let plan = format!(
        "the command sent {} in {:.2} s; trying {}, {jobs} at a time, in about {about}; a run may take {}",
        format_count(baseline.trace.steps.len(), "request", "requests"),
        baseline.trace.took.as_secs_f64(),
        format_count(baseline.plan.points.len(), "point", "points"),
        format_duration(baseline.limit),
    );
    out::note(global, &plan);
    if let Some(budget) = setup.budget.limit.filter(|it| estimate > *it) {
        let budget = format_duration(budget);
        out::note(
            global,
            &format!(
                "that exceeds the budget of {budget}, so we spread the points over the whole run. To try them all, raise --budget, {FEWER_POINTS}"
            ),
        );
    }
}

fn users_server() -> CliError {
    CliError::usage("a crash test overwrites the data, so it does not run on your own server")
        .hint(COPY_HINT)
}

impl Crashtest {
    fn subjects(&self, global: &GlobalArgs) -> Result<Vec<UsedStore>, CliError> {
        self.subjects.check_variables()?;
        if self.subjects.names_users_server(self.up.is_some()) {
            return Err(users_server());
        }
        self.subjects.check_usual_variables()?;
        if self.stop_when_idle.is_some_and(|it| it.is_zero()) {
            return Err(CliError::usage("--stop-when-idle needs a time above 0")
                .hint("for example: --stop-when-idle 2s"));
        }
        if self.stop_when_listening && !cfg!(target_os = "linux") {
            return Err(CliError::usage("--stop-when-listening works only on Linux")
                .hint("use --stop-when-idle 2s"));
        }
        let needs_data = self.check.is_none() || self.stop_when_idle.is_some();
        let subject = |flags| {
            let nothing = || {
                CliError::usage("name the server that the command uses")
                    .hint("for example: --engine postgres --env DATABASE_URL")
            };
            let launch = up_option::parse(self.up.as_deref(), flags)?
                .ok_or_else(nothing)?
                .launch(global)?;
            if launch.servers().is_some() {
                return Err(users_server());
            }
            if launch.options.data_dir.is_some() || launch.options.port != 0 {
                return Err(CliError::usage("each run needs fresh data, and free ports")
                    .hint("leave --data-dir and --port out of --up"));
            }
            let subject = UsedStore::new(launch);
            if !subject.has_contents && self.state.is_none() && needs_data {
                let error = CliError::usage(
                    "a crash test can only read the data of a single node of postgres, redis or valkey",
                );
                return Err(error.hint("add a command that prints the state, such as: --state 'curl -fsS $CLUSTER_URLS/orders'"));
            }
            Ok(subject)
        };
        self.subjects.0.iter().map(subject).collect()
    }

    fn url_forms(&self, subjects: &[UsedStore]) -> UrlForms {
        let before = self.before.as_ref().map(|_| Role::Before);
        let reader = self.state.as_ref().or(self.check.as_ref());
        let helpers = before.into_iter().chain(reader.map(|_| Role::Reader));
        let postgres = subjects
            .iter()
            .filter(|subject| subject.protocol == Protocol::Postgres);

        UrlForms::new(postgres.map(|subject| &subject.launch), helpers)
    }

    fn setup<'a>(&'a self, subjects: &'a [UsedStore], urls: &'a UrlForms) -> Setup<'a> {
        let shell = |line: &String| ["/bin/sh", "-c", line].map(OsString::from).to_vec();
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        // A point that mostly waits leaves its core to others.
        let waits = self.settle.is_some() || self.stop_when_idle.is_some();
        let jobs = match waits {
            // The copies of a server want the same port, and often the same files.
            _ if self.stop_when_listening => 1,
            true => JOBS_PER_CORE * cores,
            false => cores,
        };
        Setup {
            subjects,
            boot: |launch| TemporaryCluster::boot_unique(launch, Default::default()).boxed_local(),
            command: client_of_all(self.command.clone(), subjects, urls, Role::Command, true),
            before: self
                .before
                .as_ref()
                .map(|line| client_of_all(shell(line), subjects, urls, Role::Before, true)),
            state: self
                .state
                .as_ref()
                .map(|line| client_of_all(shell(line), subjects, urls, Role::Reader, false)),
            check: self
                .check
                .as_ref()
                .map(|line| client_of_all(shell(line), subjects, urls, Role::Reader, true)),
            filter: Filter::new(&self.only, &self.ignore),
            policy: Policy {
                allows_repeats: self.allow_repeats,
                needs_every_copy: self.every_copy,
            },
            accepted: &self.accept,
            stops_when_listening: self.stop_when_listening,
            scope: Scope {
                faults: if self.faults.is_empty() {
                    CommandFault::value_variants()
                } else {
                    &self.faults
                },
                tries_all: self.all,
                point: self.point,
                shard: self.shard,
            },
            idle: self.stop_when_idle,
            settle: self.settle,
            timeout: self.timeout,
            budget: Budget::begin(
                self.budget
                    .or((!self.all && self.point.is_none()).then_some(DEFAULT_BUDGET)),
            ),
            jobs: self.jobs.map_or(jobs.min(16), usize::from),
        }
    }

    fn repeat_command(&self, setup: &Setup, point: Point) -> String {
        let lines = [
            ("before", &self.before),
            ("state", &self.state),
            ("check", &self.check),
        ]
        .into_iter();
        let lines = lines.filter_map(|(name, line)| Some((name, setup.mask(line.as_ref()?))));
        let patterns = self
            .only
            .iter()
            .map(|it| ("only", it.clone()))
            .chain(self.ignore.iter().map(|it| ("ignore", it.clone())))
            .chain(self.accept.iter().map(|it| ("accept", it.clone())));
        let times = [
            ("stop-when-idle", self.stop_when_idle),
            ("settle", self.settle),
            ("timeout", self.timeout),
        ]
        .into_iter();
        let times = times.filter_map(|(name, time)| Some((name, format_duration(time?))));
        self.subjects
            .repeat(self.up.as_deref(), CommandLine::new("crashtest"))
            .options(self.keep_env.given())
            .options(lines.chain(patterns).chain(times).collect())
            .flag("allow-repeats", self.allow_repeats)
            .flag("every-copy", self.every_copy)
            .flag("stop-when-listening", self.stop_when_listening)
            .option("point", point)
            .then_command(&setup.subjects[0].launch.mask_words(&self.command))
            .to_string()
    }
}
