//! `crashtest`: kills a command around its commits, or runs a second copy beside it, and compares the data.
//!
//! This file has the flags and the order of the steps. `setup` checks the flags and translates them for
//! `external::crashtest`, which does the work. `report` writes the result, with `text` and `hints`.

mod hints;
mod report;
mod setup;
mod text;

use std::ffi::OsString;
use std::time::{Duration, Instant};

use clap::Args;
use clap::builder::NonEmptyStringValueParser;

use crate::base::event::event_text::Lang;
use crate::base::text::format_count;
use crate::cli::judge::crashtest::report::Report;
use crate::cli::shared::args::duration;
use crate::cli::shared::client_command::ClientCommand;
use crate::cli::shared::command_line::format_duration;
use crate::cli::shared::ending::{self, Ending, JunitArg};
use crate::cli::shared::files::Files;
use crate::cli::shared::notices::notify;
use crate::cli::shared::progress::ProgressLine;
use crate::cli::shared::report::INTERRUPTED;
use crate::cli::shared::runtime::serve;
use crate::cli::shared::shutdown_signal::ShutdownSignal;
use crate::cli::shared::subject_list::SubjectList;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::external::crashtest::baseline::{Baseline, baseline};
use crate::external::crashtest::limits::FEWER_POINTS;
use crate::external::crashtest::point::{CommandFault, Point, Shard};
use crate::external::crashtest::result::CrashtestResult;
use crate::external::crashtest::servers::{ServerPool, UsedStore};
use crate::external::crashtest::{self, Setup};
use crate::external::launch::Launch;
use crate::external::points::schedule::Progress;
use crate::external::points::urls::UrlForms;
use crate::external::servers::Remedy;

/// Kill a migration or a worker at its commits, and compare the data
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
    ///
    /// The order of the lines does not matter, and they may have up to 64 MiB in total. If the store is not PostgreSQL
    /// or Redis, every request is a point, and --before runs again for each point.
    #[arg(long, value_name = "COMMAND", conflicts_with_all = ["only", "ignore"], value_parser = NonEmptyStringValueParser::new())]
    state: Option<String>,
    /// Validate the data with this shell command instead of comparing it; exit code 0 means that it is correct
    #[arg(long, value_name = "COMMAND", conflicts_with_all = ["state", "allow_repeats"], value_parser = NonEmptyStringValueParser::new())]
    check: Option<String>,
    /// Also accept exactly the data that several complete runs in a row produce
    #[arg(long)]
    allow_repeats: bool,
    /// Fail an overlap point if either of the two instances fails
    #[arg(long)]
    every_copy: bool,
    /// Downgrade findings to notes if their evidence contains this text (can be repeated)
    ///
    /// Use this option to let a known bug pass. Take the text from the indented lines below the finding in the report,
    /// as in --accept 'already exists'. Choose a specific text, because a new bug with the same text passes too.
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
    /// Inject faults at every request, not only around commits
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

    let helpers = [&args.before, &args.state, &args.check];
    files.runs(helpers.into_iter().flatten());
    files.runs_command(&args.command);
    files
}

async fn crashtest(
    args: &Crashtest,
    global: &GlobalArgs,
    ending: &Ending<'_>,
) -> Result<(), CliError> {
    let mut subjects = args.subjects(global)?;
    let launches = subjects.iter_mut().map(|subject| &mut subject.launch);
    let helpers = [&args.before, &args.state, &args.check];
    let mut words = args.command.clone();
    words.extend(helpers.into_iter().flatten().map(OsString::from));
    let mut guard = Launch::guard(launches.collect(), &words, notify)?;
    if takes_further_engine(args, &subjects) {
        guard.remedy = Remedy::FurtherEngine;
    }

    // This only checks the command, so that a wrong one fails before any server starts.
    ClientCommand::new(&args.command)?;

    for subject in &subjects {
        ending.hide_secrets_of(&subject.launch);
    }
    name_network(ending, &subjects);

    let urls = args.url_forms(&subjects);
    let setup = args.setup(&subjects, &urls);
    let interrupted = guard.watch(ShutdownSignal::new()?.into_token());
    let mut pool = ServerPool::new(&setup, interrupted)?;
    let progress = ProgressLine::new(global);
    let began = Instant::now();

    // The servers stop also after an error. An error of the guard comes first, since it may have caused the other.
    let played = play(&mut pool, &setup, &urls, &progress, global).await;
    pool.stop().await;
    guard.check()?;
    let (baseline, result) = played?;

    // The first boot may have changed the network.
    name_network(ending, &subjects);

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

/// Only `--engine` can be repeated, and then each needs its own `--env`.
fn takes_further_engine(args: &Crashtest, subjects: &[UsedStore]) -> bool {
    let are_engines = args
        .subjects
        .0
        .iter()
        .all(|flags| flags.store.engine.is_some());
    let have_variables = subjects
        .iter()
        .all(|subject| !subject.launch.variables.is_empty());

    args.up.is_none() && are_engines && have_variables
}

fn name_network(ending: &Ending<'_>, subjects: &[UsedStore]) {
    if let Some(subject) = subjects.first() {
        ending.name_network(&subject.launch.store(), Lang::En);
    }
}

/// Runs the command without faults and then at each point, and shows the progress.
async fn play<'a>(
    pool: &mut ServerPool<'a>,
    setup: &Setup<'_>,
    urls: &UrlForms,
    progress: &ProgressLine<'_>,
    global: &GlobalArgs,
) -> Result<(Baseline<'a>, CrashtestResult), CliError> {
    progress.summarize("running the command without faults".to_owned());

    let learned = progress.show_during(baseline(pool, urls, progress)).await;
    let baseline = match learned {
        Ok(baseline) => baseline,
        Err(_) if pool.interrupted.is_cancelled() => return Err(CliError::silent(INTERRUPTED)),
        Err(error) => return Err(error.into()),
    };
    announce(&baseline, setup, global);

    let playing = crashtest::play(pool, &baseline, progress);
    let result = progress.show_during(playing).await;
    Ok((baseline, result))
}

/// Tells the user how many points there are, and how long they will take.
fn announce(baseline: &Baseline, setup: &Setup, global: &GlobalArgs) {
    let estimate = baseline.estimate(setup);
    let plan = format!(
        "the command sent {requests} in {seconds:.2} s; trying {points}, {jobs} at a time, in \
         about {total}; a run may take {limit}",
        requests = format_count(baseline.trace.steps.len(), "request", "requests"),
        seconds = baseline.trace.took.as_secs_f64(),
        points = format_count(baseline.plan.points.len(), "point", "points"),
        jobs = setup.jobs,
        total = format_duration(rounded_up(estimate)),
        limit = format_duration(baseline.limit),
    );
    out::note(global, &plan);

    if let Some(budget) = setup.budget.limit
        && estimate > budget
    {
        let budget = format_duration(budget);
        let warning = format!(
            "that exceeds the budget of {budget}, so we spread the points over the whole run. To \
             try them all, raise --budget, {FEWER_POINTS}"
        );
        out::note(global, &warning);
    }
}

/// Returns the next whole second, or from two minutes on the next whole minute.
fn rounded_up(time: Duration) -> Duration {
    let seconds = time.as_secs();
    let unit = if seconds < 120 { 1 } else { 60 };
    Duration::from_secs((seconds + 1).next_multiple_of(unit))
}
