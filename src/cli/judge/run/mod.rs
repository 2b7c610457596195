//! `run`: plays scenario files, and checks their results.
//!
//! For each file, `load` reads the scenario and chooses its store. An [`Experiment`] plays it on a new cluster or in
//! the simulator, and judges the run. `report` describes the result.

mod load;
mod report;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::builder::Resettable;
use clap::{ArgGroup, Args};
use serde_json::json;
use tokio_util::sync::CancellationToken;

pub(crate) use load::{invalid, read_file};

use crate::base::error_code::ErrorCode;
use crate::base::event::event_text::Lang;
use crate::cli::judge::run::report::ScenarioReport;
use crate::cli::shared::args::seed_or_random;
use crate::cli::shared::ending::{self, Ending, JunitArg};
use crate::cli::shared::files::{Files, Output};
use crate::cli::shared::report::run_name;
use crate::cli::shared::runtime::serve;
use crate::cli::shared::shutdown_signal::ShutdownSignal;
use crate::cli::shared::subject_args::{StoreArgs, with_needs};
use crate::cli::shared::{CliError, GlobalArgs, out, output_file, temporary_cluster};
use crate::external::launch::Nodes;
use crate::model::plan::Plan;
use crate::model::wire::subject::StoreUnderTest;
use crate::trials::chaos::reach::store_after;
use crate::trials::chaos::replication;
use crate::trials::harness::observer::describe_error;
use crate::trials::harness::temporary_cluster::TemporaryCluster;
use crate::trials::scenario::verdict::{ScenarioJudge, shows_replication};
use crate::trials::scenario::{self, LogFn, PlayedScenario, Scenario};

const DEFAULT_SIM_SEED: u64 = 1;

const ENGINE_HELP: &str = "Use this database instead of the scenario's store: \
    etcd, redis, valkey, postgres, patroni, or FILE.toml";
const SETTINGS_HELP: &str = "Pass a setting to the database, after the settings in the scenario";

/// Run a scenario file and check its expected results
///
/// A scenario is a TOML file with a list of steps: faults, client operations with their expected results, and
/// conditions to wait for. The command starts a cluster on free ports and runs the steps. At the end, it heals all
/// faults and checks the history. Ctrl-C ends the scenario early, and a second Ctrl-C exits immediately.
///
/// See `cluster manual scenarios` for the format and examples, and `cluster manual verdicts` for the exit codes.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster run mine.toml                     for an example file, see: cluster manual scenarios
  cluster run mine.toml --sim --seed 7      runs it in virtual time
  cluster run mine.toml --engine etcd       runs it on real etcd processes
  cluster run mine.toml --exec './node'     runs it on your own program
  cluster run --check mine.toml             validates the file without running it
  cluster run mine.toml --html page.html    writes a timeline of nodes, faults and operations")]
#[command(mut_args(with_needs))]
// Clap waives a requirement if a given flag conflicts with the required one, so the conflicts are spelled out.
#[command(group = ArgGroup::new("project").args(["build", "network", "services"]).multiple(true).conflicts_with_all(["exec", "engine", "settings", "sim"]))]
#[command(mut_arg("engine", |arg| arg.help(ENGINE_HELP).long_help(Resettable::Reset)))]
#[command(mut_arg("settings", |arg| arg.requires(Resettable::Reset).help(SETTINGS_HELP).long_help(Resettable::Reset)))]
pub(crate) struct Run {
    /// Scenario files to run, in order
    #[arg(required = true, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    files: Vec<PathBuf>,
    /// Validate the file without running the scenario
    #[arg(long, conflicts_with_all = ["sim", "seed", "html", "junit"])]
    check: bool,
    /// Run the scenario in the simulator, in virtual time; the result is deterministic for a given seed
    #[arg(long, conflicts_with_all = ["own", "routes", "contract", "failover"])]
    sim: bool,
    #[command(flatten)]
    store: StoreArgs,
    /// Seed for random choices [default: 1 with --sim, otherwise random]
    #[arg(long, value_name = "SEED")]
    seed: Option<u64>,
    /// Write an HTML timeline of the nodes, faults and operations to this file
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    html: Option<PathBuf>,
    #[command(flatten)]
    junit: JunitArg,
}

pub(crate) fn run(args: &Run, global: &GlobalArgs) -> Result<(), CliError> {
    ending::judge("run", &args.junit, &files(args), global, |ending| {
        let given = args.store.given();
        let is_given = |flag: &str| given.iter().any(|(name, _)| *name == flag);
        if is_given("build") && !is_given("compose") {
            return Err(CliError::usage("--build needs --compose").hint("leave out --build"));
        }

        if args.html.is_some() && args.files.len() > 1 {
            return Err(
                CliError::usage("--html draws one scenario, but several are given")
                    .hint("draw one after the other: cluster run FILE --html OUT"),
            );
        }

        if !args.check {
            ending.expect_inputs(args.files.len());
        }

        // One runtime keeps listening for Ctrl-C between two files.
        serve(Box::pin(async {
            for file in &args.files {
                if ending.is_interrupted() {
                    break;
                }
                if let Err(error) = play(args, file, global, ending).await {
                    ending.fail(&file.display().to_string(), error);
                }
            }
            Ok(())
        }))
    })
}

fn files(args: &Run) -> Files {
    let mut files = Files::default();
    files.reads(&args.files);
    files.reads(args.files.iter().filter_map(|file| load::recipe_of(file)));
    args.store.list_inputs(&mut files);

    files.writes(Output::HTML, args.html.as_ref());
    files
}

async fn play(
    args: &Run,
    file: &Path,
    global: &GlobalArgs,
    ending: &Ending<'_>,
) -> Result<(), CliError> {
    let (scenario, nodes) = load::read_scenario(args, file, global)?;
    if args.sim {
        scenario
            .check_for_simulator()
            .map_err(|mistake| invalid(file, &mistake))?;
    }
    if args.check {
        return print_checked(file, &scenario, global);
    }
    output_file::check_writable(args.html.as_ref())?;

    let seed = seed_or_random(args.seed.or(args.sim.then_some(DEFAULT_SIM_SEED)))?;
    let experiment = Experiment {
        args,
        file,
        plan: scenario::plan(&scenario, seed),
        scenario,
        seed,
    };
    experiment.announce(&nodes, global);

    // In private networks no connection opens during a cut, so a second run there removes the doubt.
    let mut report = experiment.run(nodes.clone(), global).await?;
    if report.is_doubted
        && !report.is_interrupted()
        && let Some(private) = temporary_cluster::in_private_networks(&nodes, global).await
    {
        report = experiment.run(private, global).await?;
        report.outcome.record.note_first_run();
    }

    ending.name_network(&report.store, Lang::En);
    report.explain();
    ending.report(report.write(global));
    Ok(())
}

fn print_checked(file: &Path, scenario: &Scenario, global: &GlobalArgs) -> Result<(), CliError> {
    let name = &scenario.name;
    let steps = scenario.steps.len();

    if global.json {
        out::print_json(&json!({"scenario": name, "steps": steps}))
    } else {
        out::print(&format!("{}: {name}: {steps} steps", file.display()))
    }
}

/// What all runs of one file have in common.
struct Experiment<'a> {
    args: &'a Run,
    file: &'a Path,
    scenario: Scenario,
    plan: Arc<Plan>,
    seed: u64,
}

/// One run, before it is judged.
struct RawRun {
    played: PlayedScenario,
    /// The description of the store after the run; `None` for the built-in one.
    store: StoreUnderTest,
}

impl Experiment<'_> {
    fn announce(&self, nodes: &Nodes, global: &GlobalArgs) {
        let store = match nodes {
            Nodes::BuiltIn | Nodes::Servers(_) => self.plan.describe_mode(),
            Nodes::Sites(sites) => sites.to_string(),
            Nodes::Processes(spec) => spec.recipe.name.clone(),
        };
        let run = run_name(&store, self.plan.nodes, self.seed, self.args.sim);

        out::note(global, &format!("{}\n{run}", self.scenario.name));
        if let Some(source) = &self.scenario.source {
            out::note(global, &format!("after {source}"));
        }
    }

    /// Plays the scenario once, and judges it.
    async fn run(&self, nodes: Nodes, global: &GlobalArgs) -> Result<ScenarioReport<'_>, CliError> {
        let log = |line: &str| out::note(global, line);
        let run = if self.args.sim {
            self.simulate(&log)
        } else {
            self.play_live(nodes, global, &log).await?
        };
        Ok(self.judge(run))
    }

    fn simulate(&self, log: LogFn<'_>) -> RawRun {
        let play = match self.args.html {
            Some(_) => scenario::record_simulated,
            None => scenario::play_simulated,
        };

        RawRun {
            played: play(&self.scenario, self.seed, log),
            store: StoreUnderTest::BuiltIn,
        }
    }

    /// Starts a cluster, plays the scenario on it, and stops it.
    async fn play_live(
        &self,
        nodes: Nodes,
        global: &GlobalArgs,
        log: LogFn<'_>,
    ) -> Result<RawRun, CliError> {
        let directory = temporary_cluster::directory_for(&self.scenario)?;
        let data_dir = directory
            .as_ref()
            .map(|directory| directory.path().to_owned());

        // A second signal ends the process, and drops nothing.
        let to_remove = data_dir.clone();
        let remove = move || _ = to_remove.map(std::fs::remove_dir_all);
        let interrupted = ShutdownSignal::new()?.into_token_with_message(remove);

        let needs_recording = self.args.html.is_some() || self.scenario.reads_logs();
        let mut launch = temporary_cluster::launch(nodes, Some(&self.scenario.setup), global);
        launch.options.data_dir = data_dir;
        launch.options.recorder = temporary_cluster::recorder(&launch.options, needs_recording);

        let cluster = TemporaryCluster::boot(launch).await?;
        let run = self.play_on(&cluster, log, &interrupted).await;
        cluster.stop().await;
        out::detail(global, "the cluster is down");

        run.map_err(|why| CliError::new(ErrorCode::RunFailed, why))
    }

    async fn play_on(
        &self,
        cluster: &TemporaryCluster,
        log: LogFn<'_>,
        stop: &CancellationToken,
    ) -> Result<RawRun, String> {
        let control = &cluster.control;
        let result =
            scenario::play_live(&self.scenario, control.clone(), None, self.seed, log, stop).await;
        let recording = cluster.recording(self.args.html.is_some()).await;
        let mut played = result?;
        played.recording = recording;

        let mut store = store_after(control, &played.run, Lang::En)
            .await
            .map_err(describe_error)?;
        if let StoreUnderTest::Other(store) = &mut store
            && shows_replication(&self.scenario, &played)
        {
            replication::examine(control, store, &played.run).await;
        }

        Ok(RawRun { played, store })
    }

    fn judge(&self, run: RawRun) -> ScenarioReport<'_> {
        let Experiment { scenario, plan, .. } = self;
        let RawRun { played, store } = run;

        let judge = ScenarioJudge::new(scenario, plan, &store, &played);
        let mut outcome = judge.assess();
        let record = &mut outcome.record;

        let is_doubted = judge.weigh_openings(record);
        if is_doubted {
            judge.withdraw_failure(record);
        }
        judge.doubt_duplicates(record);
        judge.doubt_missing_rules(record);

        ScenarioReport {
            experiment: self,
            played,
            store,
            outcome,
            is_doubted,
        }
    }
}
