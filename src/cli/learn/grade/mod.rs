//! `grade`: runs checks on a student's node, and says what is wrong with it.

mod folder;
mod list;
mod page;
mod report;

use std::cell::Cell;
use std::future::ready;
use std::path::PathBuf;

use clap::{ArgGroup, Args, ValueHint};
use futures_util::FutureExt;

use crate::base::event::event_text::Lang;
use crate::cli::learn::grade::report::Report;
use crate::cli::shared::command_line::{CommandLine, name_of};
use crate::cli::shared::ending::{self, Ending, JunitArg};
use crate::cli::shared::files::Files;
use crate::cli::shared::progress::ProgressLine;
use crate::cli::shared::report::INTERRUPTED;
use crate::cli::shared::runtime::serve;
use crate::cli::shared::shutdown_signal::ShutdownSignal;
use crate::cli::shared::subject_args::ProgramArgs;
use crate::cli::shared::{CliError, GlobalArgs, notices, out, temporary_cluster};
use crate::external::grade::grader::{GradeSetup, Grader};
use crate::external::grade::minimum::Demand;
use crate::external::grade::{Check, schedule, suite};
use crate::external::points::schedule::Progress;
use crate::external::processes::EngineSpec;
use crate::external::servers::Environment;
use crate::hosts::cluster::StartError;
use crate::trials::harness::temporary_cluster::TemporaryCluster;
use crate::trials::scenario::Setup;
use crate::trials::scenario::check::Level;

const DEFAULT_SEED: u64 = 1;
/// With fewer, no majority survives the kill of a node.
const MIN_NODES: usize = 3;

/// Test your own node implementation and explain any failures
///
/// Each check starts a new cluster running your program on free ports. If a check fails, the checks that depend on it
/// are skipped.
///
/// The program runs with your user's permissions and is not sandboxed.
///
/// See `cluster manual own-store` for a guide to testing your own store, `cluster manual student` for the requirements
/// on a node, and `cluster manual verdicts` for the exit codes.
#[derive(Args)]
#[command(group = ArgGroup::new("subject").args(["exec", "compose", "write_checks", "list"]).required(true).multiple(true))]
#[command(mut_arg("exec", |arg| arg.value_parser(clap::value_parser!(String))))]
#[command(group = ArgGroup::new("project").args(["build", "network", "services"]).multiple(true).requires("compose").conflicts_with_all(["exec", "list", "write_checks"]))]
#[command(mut_arg("routes", |arg| arg.long_help("Use the HTTP API described in this file instead of the course chapter's API

A routes file specifies which requests read and write a key in your program. A check is skipped if it needs something that \
the file does not describe. `cluster init routes` generates a template. See `cluster manual own-store` for a guide.")))]
#[command(after_help = "Examples:
  cluster grade --exec 'python3 node.py'
  cluster grade --compose docker-compose.yml --lang fr
  cluster grade --exec 'node node.js' --level raft --junit grade.xml
  cluster grade --list --level raft     lists the check names, for --check
  cluster grade --write-checks mine     then edit them, and use --checks mine")]
pub(crate) struct Grade {
    #[command(flatten)]
    program: ProgramArgs,
    /// Level of checks to run; each level includes the previous ones
    ///
    /// `chapter` checks the API, the leader and replication. `votes` adds elections by majority vote. `raft` also
    /// checks for lost writes and stale reads.
    #[arg(long, value_enum, default_value = "chapter")]
    level: Level,
    /// Run only this check, regardless of its level (can be repeated)
    #[arg(long, value_name = "ID")]
    check: Vec<String>,
    /// List the checks of the level and exit
    #[arg(long, conflicts_with_all = ["exec", "compose", "routes", "jobs", "seed", "junit", "pages"])]
    list: bool,
    /// Use the .toml files in this directory instead of the built-in checks
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    checks: Option<PathBuf>,
    /// Copy the built-in checks to this directory and exit; existing files are not overwritten
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    #[arg(conflicts_with_all = ["exec", "compose", "list", "level", "check", "checks", "junit", "pages", "routes", "jobs", "seed", "lang"])]
    write_checks: Option<PathBuf>,
    /// Number of checks to run in parallel
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u8).range(1..=64))]
    jobs: u8,
    /// Seed for the random choices of the checks
    #[arg(long, value_name = "SEED", default_value_t = DEFAULT_SEED)]
    seed: u64,
    /// Language of the report
    #[arg(long, value_enum, default_value_t)]
    lang: Lang,
    #[command(flatten)]
    junit: JunitArg,
    /// Directory for the HTML reports of failed checks [default: the temporary directory]
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pages: Option<PathBuf>,
}

pub(crate) fn run(args: &Grade, global: &GlobalArgs) -> Result<(), CliError> {
    match &args.write_checks {
        Some(directory) => folder::write_built_in(directory, global),
        None if args.list => list::print(args, global),
        None => ending::judge("grade", &args.junit, &files(args), global, |ending| {
            serve(Box::pin(grade(args, global, ending)))
        }),
    }
}

fn files(args: &Grade) -> Files {
    let mut files = Files::default();
    args.program.list_inputs(&mut files);
    files.reads(&args.checks);
    files
}

async fn grade(args: &Grade, global: &GlobalArgs, ending: &Ending<'_>) -> Result<(), CliError> {
    let mut program = args.program(global)?;
    ending.name_network(&program.store().into(), args.lang);

    // A report quotes responses, and a node may echo a secret that it has inherited.
    let mut launch = temporary_cluster::launch(program.clone().into(), None, global);
    launch.environment = Environment::read(&[])?;
    ending.hide_secrets_of(&launch);

    let mut checks = args.load_checks(&program)?;
    let stop = ShutdownSignal::new()?.into_token();
    let progress = ProgressLine::new(global);

    // The first start waits for a leader, which would spoil a check that measures an election.
    let first_failure = Cell::new(None);
    if program.has_routes() || program.may_change_network() {
        let starting = stop.run_until_cancelled(args.try_start(&program, global));
        first_failure.set(starting.await.ok_or(CliError::silent(INTERRUPTED))??);
        program = program.with_chosen_network();
        ending.name_network(&program.store().into(), args.lang);
        checks = args.load_checks(&program)?;
    }
    let start = |setup: &Setup, engine: EngineSpec, recorder| {
        if let Some(error) = first_failure.take() {
            return ready(Err(error)).boxed_local();
        }
        let mut launch = temporary_cluster::launch(engine.into(), Some(setup), global);
        launch.options.recorder = Some(recorder);
        TemporaryCluster::start(launch).boxed_local()
    };
    let log = |line: &str| out::detail(global, line);
    let is_whole_level = args.check.is_empty() && args.checks.is_none();
    let demands = match is_whole_level {
        true => Demand::of(args.level, program.has_elections()),
        false => &[],
    };
    let grader = Grader::new(GradeSetup {
        program,
        level: args.level,
        seed: args.seed,
        lang: args.lang,
        jobs: args.jobs.into(),
        start: &start,
        log: &log,
    });
    let mut report = Report::begin(args, global, ending, &checks, demands);
    if args.program.routes.is_some() && args.level < Level::Raft && args.check.is_empty() {
        notices::note(
            global,
            "note: only --level raft looks for lost writes and stale reads",
        );
    }
    let playing = schedule::play_all(
        &checks,
        args.jobs.into(),
        &stop,
        async |check, stop| {
            progress.begin(&check.table.id);
            let graded = grader.grade(check, stop).await;
            progress.end(&check.table.id);
            graded
        },
        |graded| {
            progress.clear();
            report.add(graded);
        },
    );
    progress.show_during(playing).await;
    ending.report(report.finish(&grader.warnings()));
    Ok(())
}

impl Grade {
    fn program(&self, global: &GlobalArgs) -> Result<EngineSpec, CliError> {
        let exec = &self.program.exec;
        if exec.as_ref().is_some_and(|it| it.trim().is_empty()) {
            return Err(
                CliError::usage("--exec is empty").hint("for example: --exec 'python3 node.py'")
            );
        }
        let program = self.program.spec(true, global)?;
        Ok(program.expect("clap requires a program"))
    }

    /// Returns the failure of a program with the chapter's API, which the first check explains.
    async fn try_start(
        &self,
        program: &EngineSpec,
        global: &GlobalArgs,
    ) -> Result<Option<StartError>, CliError> {
        let mut program = program.clone();
        if program.has_routes() {
            temporary_cluster::try_start(program, global).await?;
            return Ok(None);
        }

        program.lang = self.lang;
        Ok(temporary_cluster::try_start(program, global).await.err())
    }

    fn load_checks(&self, program: &EngineSpec) -> Result<Vec<Check>, CliError> {
        let compose = &self.program.compose;
        let count = program.listed_nodes().map_or(MIN_NODES, <[_]>::len);
        if let Some(file) = compose
            .first()
            .filter(|_| count < MIN_NODES && self.checks.is_none())
        {
            let file = file.display();
            let message =
                format!("the checks need at least {MIN_NODES} nodes, and {file} has {count}");
            return Err(CliError::usage(message).hint(
                "add services, or name the program instead of the file: \
                cluster grade --exec COMMAND",
            ));
        }

        let checks = folder::load(self.checks.as_deref(), program, self.level, self.seed)?;
        self.select(checks)
    }

    fn select(&self, mut checks: Vec<Check>) -> Result<Vec<Check>, CliError> {
        let is_unknown = |id: &&String| checks.iter().all(|it| it.table.id != **id);
        if let Some(id) = self.check.iter().find(is_unknown) {
            let ids = suite::ids(&checks);
            return Err(CliError::usage(format!(
                "unknown check {id:?} (checks: {ids})"
            )));
        }
        suite::select(&mut checks, &self.check, self.level);
        if checks.is_empty() {
            let message = format!("no check has the level {}", name_of(self.level));
            return Err(CliError::usage(message).hint("for all checks, add --level raft"));
        }
        Ok(checks)
    }

    fn repeat_command(&self, check: &Check) -> String {
        let mut command = CommandLine::new("grade").options(self.program.given());
        if let Some(folder) = &self.checks {
            command = command.arg("--checks").path(folder);
        }
        command
            .option_unless_default("level", name_of(self.level), name_of(Level::Chapter))
            .option("check", &check.table.id)
            .option_unless_default("seed", self.seed, DEFAULT_SEED)
            .option_unless_default("lang", name_of(self.lang), name_of(Lang::En))
            .to_string()
    }
}
