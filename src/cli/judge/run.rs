//! `run`: plays a scenario file, and checks the result.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use clap::builder::Resettable;
use serde_json::json;

use crate::base::error_code::ErrorCode;
use crate::base::event::event_text::Lang;
use crate::base::text::clean;
use crate::check::history::Call;
use crate::cli::shared::args::seed_or_random;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::ending::{self, Ending, JunitArg, Summary, Verdict};
use crate::cli::shared::files::{Files, Output};
use crate::cli::shared::report::{
    broken_promise, promise, repeat_line, run_name, to_sentence, verdict_name, verdict_reason,
    write_facts,
};
use crate::cli::shared::runtime::serve;
use crate::cli::shared::shutdown_signal::ShutdownSignal;
use crate::cli::shared::subject_args::{StoreArgs, with_needs};

use crate::cli::shared::{CliError, GlobalArgs, notices, out, report, temporary_cluster};
use crate::external::launch::Nodes;
use crate::external::processes::EngineSpec;
use crate::front::views::chaos::RunPage;
use crate::front::views::page::Tone;
use crate::model::plan::{Expect, Plan};
use crate::model::wire::store::StoreInfo;
use crate::sim::recording::without_views;
use crate::trials::chaos::not_checked::NotChecked;
use crate::trials::chaos::reach::store_after;
use crate::trials::chaos::replication;
use crate::trials::chaos::verdict::Judge;
use crate::trials::harness::observer::describe_error;
use crate::trials::harness::temporary_cluster::TemporaryCluster;
use crate::trials::scenario::engine::ScenarioSource;
use crate::trials::scenario::extras::Script;
use crate::trials::scenario::findings::{Findings, ScheduleOutcome};
use crate::trials::scenario::format::ExpectedVerdict;
use crate::trials::scenario::verdict::shows_replication;
use crate::trials::scenario::verdict::{ScenarioOutcome, judge, judge_for, judge_on_store};
use crate::trials::scenario::{self, ParseError, PlayedScenario, Scenario};

const ENGINE_HELP: &str = "Use this database instead of the scenario's store: etcd, redis, valkey, postgres, patroni, or FILE.toml";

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
#[command(mut_arg("engine", |arg| arg.help(ENGINE_HELP).long_help(Resettable::Reset)))]
#[command(mut_arg("settings", |arg| arg.requires(Resettable::Reset).help("Pass a setting to the database, after the settings in the scenario").long_help(Resettable::Reset)))]
pub(crate) struct Run {
    /// Scenario files to run, in order
    #[arg(required = true, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    files: Vec<PathBuf>,
    /// Validate the file without running the scenario
    #[arg(long, conflicts_with_all = ["sim", "seed", "html", "junit"])]
    check: bool,
    /// Run the scenario in the simulator, in virtual time; the result is deterministic for a given seed
    #[arg(long, conflicts_with = "own")]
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
        if args.html.is_some() && args.files.len() > 1 {
            return Err(
                CliError::usage("--html draws one scenario, but several are given")
                    .hint("draw one after the other: cluster run FILE --html OUT"),
            );
        }
        // One runtime keeps listening for Ctrl-C between two files.
        serve(Box::pin(async {
            for file in args.files.iter().take_while(|_| !ending.is_interrupted()) {
                if let Err(error) = play(args, file, global, ending).await {
                    ending.fail(error);
                }
            }
            Ok(())
        }))
    })
}

fn files(args: &Run) -> Files {
    let mut files = Files::default();
    files.reads(&args.files);
    files.reads(args.files.iter().filter_map(|file| recipe_of(file)));
    args.store.list_inputs(&mut files);

    files.writes(Output::HTML, args.html.as_ref());
    files
}

/// Returns the file of the engine that a scenario names.
fn recipe_of(file: &Path) -> Option<PathBuf> {
    // A pipe can be read only once.
    if !file.is_file() {
        return None;
    }

    let text = read_text(file).ok()?;
    let source = ScenarioSource::parse(&text).ok()?;
    let path = source.engine().filter(|name| name.contains(['/', '.']))?;
    Some(file.with_file_name(path))
}

async fn play(
    args: &Run,
    file: &Path,
    global: &GlobalArgs,
    ending: &Ending<'_>,
) -> Result<(), CliError> {
    let (scenario, nodes) = read_scenario(args, file, global)?;
    if args.sim {
        scenario
            .refuse_live_keys()
            .map_err(|mistake| invalid(file, &mistake))?;
    }
    if args.check {
        return print_checked(file, &scenario, global);
    }
    out::check_writable(args.html.as_ref())?;
    let seed = seed_or_random(args.seed.or(args.sim.then_some(1)))?;
    let plan = scenario::plan(&scenario, seed);
    let store_name = match &nodes {
        Nodes::BuiltIn | Nodes::Servers(_) => plan.mode.to_string(),
        Nodes::Sites(sites) => sites.to_string(),
        Nodes::Processes(spec) => spec.recipe.name.clone(),
    };
    let name = run_name(&store_name, plan.nodes, seed, args.sim);
    announce(&scenario, &name, global);

    let attempt = Attempt {
        args,
        file,
        scenario: &scenario,
        plan: &plan,
        seed,
    };
    let mut report = attempt.play(nodes.clone(), global).await?;
    if report.is_doubted
        && !report.is_interrupted()
        && let Some(private) = temporary_cluster::in_private_networks(&nodes, global).await
    {
        report = attempt.play(private, global).await?;
    }

    ending.name_network(report.store.as_ref(), Lang::En);
    ending.report(report.write(global));
    Ok(())
}

/// What all runs of one file have in common.
struct Attempt<'a> {
    args: &'a Run,
    file: &'a Path,
    scenario: &'a Script,
    plan: &'a Arc<Plan>,
    seed: u64,
}

impl<'a> Attempt<'a> {
    /// Plays the scenario once, and judges it.
    async fn play(
        &self,
        nodes: Nodes,
        global: &GlobalArgs,
    ) -> Result<ScenarioReport<'a>, CliError> {
        let Attempt {
            args,
            file,
            scenario,
            plan,
            seed,
        } = *self;
        let log = |line: &str| out::note(global, line);
        let ((played, findings), recorded, store) = if args.sim {
            let words = Lang::En.recorded_words(plan.mode, plan.raft_options);
            let (played, recorded) = scenario::record_with_findings(scenario, seed, &log, words);
            (played, Some(recorded), None)
        } else {
            play_live(scenario, nodes, seed, args.html.is_some(), global, &log).await?
        };

        let (mut outcome, not_checked) = match &store {
            Some(store) => judge_on_store(scenario, plan, &played, store),
            None => (judge(scenario, plan, &played), Vec::new()),
        };
        outcome.excuse(&findings, scenario);

        let mut is_doubted = false;
        if let Some(store) = &store {
            let judge = judge_for(plan, store);
            is_doubted = outcome.weigh_openings(scenario, &judge, &played.run, &findings);
            if is_doubted {
                outcome.withdraw_failure(store);
            }
            outcome.doubt_duplicates(scenario, store);
        }

        Ok(ScenarioReport {
            args,
            file,
            scenario,
            plan,
            played,
            outcome,
            findings,
            is_doubted,
            seed,
            recorded,
            store,
            not_checked,
        })
    }
}

/// Reads the scenario for the store that the command line or the file chooses.
fn read_scenario(
    args: &Run,
    file: &Path,
    global: &GlobalArgs,
) -> Result<(Script, Nodes), CliError> {
    let invalid = |mistake| invalid(file, &mistake);
    // Somebody who knows Docker may have typed `cluster run redis`.
    let hint = "`run` takes a scenario file; to start a cluster: cluster up; or a database: cluster up --engine redis";
    let text = read_file(file).map_err(|error| {
        if file.exists() {
            error
        } else {
            error.hint(hint)
        }
    })?;
    let mut source = ScenarioSource::parse(&text).map_err(invalid)?;
    let engine = match args.store.program(false, global)? {
        None => load_engine(args, file, &source)?,
        program => program,
    };
    if let Some(sites) = source.take_topology().map_err(invalid)? {
        if args.sim {
            let message = "--sim is not possible with leaders: the simulator runs only the modes with one leader";
            return Err(CliError::usage(message).hint("leave --sim out"));
        }
        if engine.is_some() {
            return Err(CliError::usage(
                "the scenario has leaders in [cluster], so it runs only on the built-in store",
            )
            .hint("leave out --engine, --exec and --compose"));
        }
        return Ok((
            source.for_sites(sites).map_err(invalid)?,
            Nodes::Sites(sites),
        ));
    }
    let Some(engine) = engine else {
        return Ok((source.for_built_in(None).map_err(invalid)?, Nodes::BuiltIn));
    };
    if let Some(nodes) = engine.listed_nodes() {
        source.set_ids(nodes.iter().map(|node| node.id.clone()).collect());
    }
    let ignored = source.built_in_keys().join(", ");
    let scenario = source
        .for_store(&engine.store())
        .map_err(|it| invalid(it.error))?;
    if !ignored.is_empty() {
        notices::note(
            global,
            &format!("note: only the built-in store uses {ignored} in [cluster]"),
        );
    }
    Ok((scenario, engine.into()))
}

fn load_engine(
    args: &Run,
    file: &Path,
    source: &ScenarioSource,
) -> Result<Option<EngineSpec>, CliError> {
    let name = match (&args.store.engine, source.engine()) {
        (Some(name), _) => name.clone(),
        (None, Some(path)) if path.contains(['/', '.']) => {
            file.with_file_name(path).display().to_string()
        }
        (None, Some(name)) => name.to_owned(),
        (None, None) if args.store.settings.is_empty() => return Ok(None),
        (None, None) => {
            return Err(CliError::usage("--set needs an engine")
                .hint("add --engine NAME, or leave --set out"));
        }
    };
    if args.sim {
        let message = format!(
            "--sim is not possible with {name}: only the built-in store runs in virtual time"
        );
        return Err(CliError::usage(message).hint("simulate a scenario of the built-in store"));
    }
    let settings = [source.settings(), &args.store.settings].concat();
    EngineSpec::load(&name, &settings)
        .map(Some)
        .map_err(CliError::from)
}

pub(crate) fn invalid(path: &Path, mistake: &ParseError) -> CliError {
    CliError::usage(format!("{}: {mistake}", path.display()))
        .hint("for the format: cluster manual scenarios")
}

pub(crate) fn read_file(path: &Path) -> Result<String, CliError> {
    read_text(path)
        .map_err(|error| CliError::usage(format!("cannot read {}: {error}", path.display())))
}

fn read_text(path: &Path) -> std::io::Result<String> {
    const MAX_BYTES: usize = 64 << 20;
    let mut bytes = Vec::new();
    std::fs::File::open(path)?
        .take(MAX_BYTES as u64 + 1)
        .read_to_end(&mut bytes)?;
    if bytes.len() > MAX_BYTES {
        return Err(std::io::Error::other(format!(
            "it has more than {MAX_BYTES} bytes; split it into several scenarios"
        )));
    }
    String::from_utf8(bytes)
        .map_err(|_| std::io::Error::other("TOML must be UTF-8; save the file in that encoding"))
}

fn print_checked(file: &Path, scenario: &Scenario, global: &GlobalArgs) -> Result<(), CliError> {
    let steps = scenario.steps.len();
    match global.json {
        true => out::print_json(&json!({"scenario": scenario.name, "steps": steps})),
        false => out::print(&format!(
            "{}: {}: {steps} steps",
            file.display(),
            scenario.name
        )),
    }
}

fn announce(scenario: &Scenario, run: &str, global: &GlobalArgs) {
    out::note(global, &format!("{}\n{run}", scenario.name));
    if let Some(source) = &scenario.source {
        out::note(global, &format!("after {source}"));
    }
}

type Played = (PlayedScenario, Findings);

/// Returns the run, its recording, and the description of the engine after the run.
async fn play_live(
    scenario: &Script,
    nodes: Nodes,
    seed: u64,
    is_drawn: bool,
    global: &GlobalArgs,
    log: scenario::LogFn<'_>,
) -> Result<(Played, Option<String>, Option<StoreInfo>), CliError> {
    let directory = temporary_cluster::directory_for(scenario)?;
    let path = directory.as_ref().map(|it| it.path().to_owned());
    let path_to_remove = path.clone();
    // A second signal ends the process, and drops nothing.
    let remove = move || _ = path_to_remove.map(std::fs::remove_dir_all);
    let interrupted = ShutdownSignal::new()?.into_token_with_message(remove);
    let mut launch = temporary_cluster::launch(nodes, Some(&scenario.setup), global);
    launch.options.data_dir = path;
    launch.options.recorder =
        temporary_cluster::recorder(&launch.options, is_drawn || scenario.reads_logs());
    let booted = TemporaryCluster::boot(launch)
        .await
        .map_err(CliError::from)?;
    let control = booted.control.clone();
    let played = scenario::play_script(scenario, control, seed, log, &interrupted).await;
    let recorded = booted.recording(is_drawn).await;
    let mut store = match &played {
        Ok((played, _)) => store_after(&booted.control, &played.run, Lang::En).await,
        Err(_) => Ok(None),
    };
    if let (Ok((played, _)), Ok(Some(store))) = (&played, &mut store)
        && shows_replication(scenario, played)
    {
        replication::examine(&booted.control, store, &played.run).await;
    }
    booted.stop().await;
    out::detail(global, "the cluster is down");
    let failed = |why| CliError::new(ErrorCode::RunFailed, why);
    Ok((
        played.map_err(failed)?,
        recorded,
        store.map_err(describe_error).map_err(failed)?,
    ))
}

struct ScenarioReport<'a> {
    args: &'a Run,
    file: &'a Path,
    scenario: &'a Scenario,
    plan: &'a Arc<Plan>,
    played: PlayedScenario,
    outcome: ScenarioOutcome,
    findings: Findings,
    /// The run failed, but that may come from connections that opened during a cut.
    is_doubted: bool,
    seed: u64,
    /// The text of the cluster's recording, if there is one.
    recorded: Option<String>,
    /// `None`: the built-in store.
    store: Option<StoreInfo>,
    not_checked: Vec<NotChecked>,
}

impl ScenarioReport<'_> {
    /// Writes the page.
    fn write(&self, global: &GlobalArgs) -> Summary {
        let html = self.args.html.as_ref();
        let drawn = html.map(|file| report::write_page(file, &self.page(), global));
        let verdict = Verdict::of(self.outcome.is_as_expected());
        let expects_kept = self.scenario.verdict == ExpectedVerdict::Kept;
        let limit = report::no_power_failure(self.store.as_ref(), self.plan.expect);
        Summary {
            name: self.scenario.name.clone(),
            not_tried: limit.filter(|_| expects_kept),
            errors: Vec::from_iter(drawn.and_then(Result::err)),
            ..Summary::new(verdict, self.is_interrupted(), self.text(), &self.summary())
        }
    }

    fn is_interrupted(&self) -> bool {
        self.played.run.final_state.is_interrupted
    }

    fn promise(&self) -> String {
        match &self.store {
            Some(store) if self.plan.expect == Expect::Promised => store.engine.clone(),
            _ => promise(self.plan),
        }
    }

    /// Returns a headline about lost writes if the scenario does not mention them, but went as written. This happens
    /// with weak modes, which keep their promise although writes are lost.
    fn unexpected_losses(&self) -> Option<String> {
        let is_unexpected = self.scenario.verdict == ExpectedVerdict::Kept;
        let headline = self.outcome.losses.headline(
            &self.promise(),
            "promise = \"no-lost-acks\"; to expect it: verdict = \"lost\"",
        );
        headline.filter(|_| is_unexpected && self.outcome.is_as_expected() == Some(true))
    }

    /// Returns the reasons for the verdict, all lost writes, and what was not checked.
    fn reasons(&self) -> Vec<String> {
        let mut reasons: Vec<String> = verdict_reason(&self.outcome.verdict).into_iter().collect();
        for number in &self.outcome.losses.lost {
            let operation = &self.played.run.operations[*number];
            let key = &self.played.run.keys[operation.key];
            reasons.push(match &operation.call {
                Call::Write(value) | Call::Cas(_, value) => {
                    format!("lost: {key} = {value} was acknowledged, and is gone")
                }
                _ => format!("lost: a delete of {key} was acknowledged, and is undone"),
            });
        }
        for schedule in &self.findings.schedules {
            if schedule.outcome == ScheduleOutcome::Abandoned {
                let line = schedule.line;
                reasons.push(format!("note: in the schedule of line {line}, the nodes always closed their connections before the held messages arrived"));
            }
        }
        let judge = Judge::new(self.plan, self.store.as_ref());
        let (losses, verdict) = (&self.outcome.losses, &self.outcome.verdict);
        reasons.extend(judge.witness(&self.played.run, losses, verdict, &self.findings.asked));
        reasons.extend(self.not_checked.iter().map(NotChecked::to_string));
        // A reason can quote values that clients read, so control characters are escaped.
        reasons.iter().map(|why| clean(why)).collect()
    }

    fn facts(&self) -> [String; 3] {
        write_facts(&self.outcome.measures, &self.outcome.losses)
    }

    fn text(&self) -> String {
        let name = &self.scenario.name;
        let (verdict, facts) = (verdict_name(&self.outcome.verdict), self.facts().join(", "));
        let mut lines = match (&self.outcome.failed, &self.outcome.undecided) {
            (None, None) => vec![match self.unexpected_losses() {
                Some(lost) => format!("{name}: {lost}"),
                None => format!("AS WRITTEN: {name}"),
            }],
            (None, Some(why)) => {
                let head = if self.is_interrupted() {
                    "INTERRUPTED"
                } else {
                    "UNKNOWN"
                };
                let why = format!("  it is unknown whether the scenario goes as written: {why}");
                vec![format!("{head}: {name}"), why]
            }
            (Some(failed), _) if failed.line == 0 => {
                vec![
                    format!("NOT AS WRITTEN: {name}"),
                    format!("  {}", failed.what),
                ]
            }
            (Some(failed), _) => {
                let file = self.file.display();
                let what = format!("  {file}:{}: {}", failed.line, failed.what);
                vec![format!("NOT AS WRITTEN: {name}"), what]
            }
        };
        lines.push(match self.unexpected_losses() {
            Some(_) => format!("  all steps went as written: {facts}"),
            None => format!("  the promise of {} is {verdict}: {facts}", self.promise()),
        });
        lines.extend(self.reasons().into_iter().map(|why| format!("  {why}")));
        lines.extend(report::operations(
            &self.outcome.verdict,
            &self.played.run,
            &self.findings.asked,
        ));
        lines.push(repeat_line(&self.repeat_command()));
        lines.join("\n")
    }

    fn page(&self) -> String {
        let promise = verdict_name(&self.outcome.verdict);
        let verdict = match (&self.outcome.failed, &self.outcome.undecided) {
            (None, None) => match self.unexpected_losses() {
                Some(lost) => lost,
                None => format!("as written; the promise is {promise}"),
            },
            (None, Some(why)) => format!("{why}; the promise is {promise}"),
            (Some(failed), _) => format!("not as written: {}", failed.what),
        };
        let steps = self.played.steps.iter().map(|step| {
            format!(
                "{:7.3} s  line {:3}  {}",
                step.at_ms as f64 / 1e3,
                step.line,
                step.what
            )
        });
        let source = self
            .scenario
            .source
            .iter()
            .map(|source| format!("After {source}."));
        let broken = broken_promise(&self.outcome.verdict);
        let page = RunPage {
            name: &self.scenario.name,
            verdict: &verdict,
            tone: match self.outcome.is_as_expected() {
                Some(true) if self.unexpected_losses().is_none() => Tone::Good,
                Some(true) => Tone::Unknown,
                Some(false) => Tone::Bad,
                None => Tone::Unknown,
            },
            facts: self.facts().into(),
            why: source
                .chain(self.reasons().iter().map(|why| to_sentence(why)))
                .collect(),
            explanation: broken.and_then(|broken| broken.explanation.as_ref()),
            broken,
            lost: &self.outcome.losses.lost,
            run: &self.played.run,
            measured: steps.collect::<Vec<_>>().join("\n"),
            repeat_command: &self.repeat_command(),
        };
        let recorded = self.recorded.clone();
        page.saved(recorded.unwrap_or_else(|| without_views(self.plan)))
    }

    fn repeat_command(&self) -> String {
        let command = CommandLine::new("run").path(self.file);
        let command = command.flag("sim", self.args.sim);
        let command = command.options(self.args.store.given());
        command.option("seed", self.seed).to_string()
    }

    fn summary(&self) -> serde_json::Value {
        let measures = &self.outcome.measures;
        json!({
            "scenario": self.scenario.name,
            "asWritten": self.outcome.is_as_expected(),
            "interrupted": self.is_interrupted(),
            "failed": self.outcome.failed,
            "verdict": verdict_name(&self.outcome.verdict),
            "why": self.reasons(),
            "acknowledged": measures.acknowledged,
            "lost": self.outcome.losses.lost.len(),
            "ambiguous": measures.ambiguous,
            "leaderChanges": measures.leader_changes,
            "mode": self.store.is_none().then(|| self.plan.mode.to_string()),
            "engine": self.store.as_ref().map(|store| &store.engine),
            "notChecked": self.not_checked,
            "nodes": self.plan.nodes,
            "seed": self.seed,
            "sim": self.args.sim,
            "steps": self.played.steps,
            "schedules": self.findings.schedules,
        })
    }
}
