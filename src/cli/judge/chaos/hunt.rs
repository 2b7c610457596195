//! `chaos --hunt`: describes the cluster of `--up` as a scenario would, lets the hunt play on it, and reports.

use std::cell::{Cell, OnceCell};
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::FutureExt;
use serde_json::json;

use crate::base::event::event_text::Lang;
use crate::base::text::{clean, format_count};
use crate::cli::judge::chaos::Chaos;
use crate::cli::shared::args::seed_or_random;
use crate::cli::shared::command_line::{CommandLine, format_duration, name_of};
use crate::cli::shared::ending::{Ending, Summary, Verdict};
use crate::cli::shared::report::{broken_promise, repeat_line, to_sentence, verdict_reason};
use crate::cli::shared::shutdown_signal::ShutdownSignal;
use crate::cli::shared::subject_args::StoreArgs;
use crate::cli::shared::up_args::Up;
use crate::cli::shared::{CliError, GlobalArgs, out, report, temporary_cluster, up_option};
use crate::external::launch::{Launch, Nodes};
use crate::external::processes::EngineSpec;
use crate::front::views::chaos::RunPage;
use crate::front::views::intervals;
use crate::front::views::page::Tone;
use crate::model::plan::Expect;
use crate::trials::harness::temporary_cluster::TemporaryCluster;
use crate::trials::hunt::shapes::{SHAPES, Schedule};
use crate::trials::hunt::shrink::{ROUNDS, Violation};
use crate::trials::hunt::{Hunt, Run, Search, Tally};
use crate::trials::scenario::Setup;

/// The most nodes of a scenario.
const MAX_NODES: usize = 9;
/// Shorter times would drown in the time that steps take.
const MIN_FAILOVER: Duration = Duration::from_millis(250);

pub(super) async fn run(
    args: &Chaos,
    global: &GlobalArgs,
    ending: &Ending<'_>,
) -> Result<(), CliError> {
    let up = parse_up(args)?;
    check_expectation(args.expect)?;

    let launch = prepare_launch(&up, global, ending).await?;
    let nodes = count_nodes(&launch);
    check_cluster(&launch, nodes)?;
    check_files(args)?;

    let private = OnceCell::new();
    let has_tried_private = Cell::new(false);
    let try_private = async || {
        if has_tried_private.replace(true) {
            return false;
        }
        let Some(nodes) = temporary_cluster::in_private_networks(&launch.nodes, global).await
        else {
            return false;
        };

        let launch = temporary_cluster::launch(nodes, None, global);
        ending.name_network(launch.store().as_ref(), Lang::En);
        private.set(launch.nodes).is_ok()
    };
    let boot = |setup: &Setup| {
        let nodes = private.get().unwrap_or(&launch.nodes);
        let mut launch = temporary_cluster::launch(nodes.clone(), Some(setup), global);
        launch.options.recorder = temporary_cluster::recorder(&launch.options, true);
        TemporaryCluster::boot(launch).boxed_local()
    };
    let hunt = Hunt {
        head: head(args.expect, &up.subject.store, &launch, nodes),
        failover: launch.failover().max(MIN_FAILOVER),
        store: launch.engine().map(EngineSpec::store),
        nodes,
        seed: seed_or_random(args.seed)?,
        boot: &boot,
        leave_shared_network: &|| try_private().boxed_local(),
        progress: &|line| out::note(global, &clean(line)),
        log: &|line| out::detail(global, &clean(line.trim_start_matches('\n'))),
        stop: &ShutdownSignal::new()?.into_token(),
    };

    let report = HuntReport::new(args, &up.subject.store, &launch, &hunt, &private).await;
    check_some_shape_is_possible(&report)?;

    let summary = search(&report, global).await;
    ending.report(summary);
    Ok(())
}

fn parse_up(args: &Chaos) -> Result<Up, CliError> {
    let up = up_option::parse(args.up.as_deref(), &args.subject)?;
    up.ok_or_else(|| {
        CliError::usage("the hunt starts a new cluster for each schedule, so it needs --up")
            .hint("for example: cluster chaos --hunt --up '--engine etcd'")
    })
}

fn check_expectation(expect: Expect) -> Result<(), CliError> {
    if expect == Expect::Available {
        let message = "the hunt cannot judge availability: each of its clients asks one node, which may be cut off";
        return Err(CliError::usage(message).hint("leave out --hunt"));
    }
    Ok(())
}

/// Returns how the cluster of each schedule starts, with its network already chosen.
async fn prepare_launch(
    up: &Up,
    global: &GlobalArgs,
    ending: &Ending<'_>,
) -> Result<Launch, CliError> {
    let mut launch = up.launch(global)?;
    ending.hide_secrets_of(&launch);

    // The schedules depend on the nodes, and those depend on the network.
    if let Some(spec) = launch.engine().filter(|spec| spec.may_change_network()) {
        temporary_cluster::try_start(spec.clone(), global).await?;
        launch.nodes = spec.with_chosen_network().into();
    }

    ending.name_network(launch.store().as_ref(), Lang::En);
    Ok(launch)
}

fn count_nodes(launch: &Launch) -> usize {
    let engine = launch.engine();
    if let Some(listed) = engine.and_then(EngineSpec::listed_nodes) {
        return listed.len();
    }

    let default = engine.map_or(3, EngineSpec::default_nodes);
    launch.options.nodes.unwrap_or(default)
}

/// Refuses the user's own servers, and a cluster that a scenario cannot describe.
fn check_cluster(launch: &Launch, nodes: usize) -> Result<(), CliError> {
    if launch.servers().is_some() {
        let message =
            "the hunt writes to the store, and cluster sends your server no request of its own";
        return Err(CliError::usage(message)
            .hint("hunt on an engine: --engine patroni; or test your command: cluster sweep"));
    }

    if launch.subject().has_sites()
        || launch.options.data_dir.is_some()
        || launch.options.snapshot_every.is_some()
        || nodes > MAX_NODES
    {
        let message = format!(
            "the hunt needs a cluster with one leader and at most {MAX_NODES} nodes, without --data-dir or --snapshot-every"
        );
        return Err(CliError::usage(message).hint("change --up, or leave out --hunt"));
    }
    Ok(())
}

/// A hunt can take long, so the user learns before it that a file cannot be written.
fn check_files(args: &Chaos) -> Result<(), CliError> {
    if args.scenario.is_none() {
        // The seed is not chosen yet, but any new name shows whether we may write to this directory.
        let probe = new_file(u64::from(std::process::id()));
        let hint = "say where the hunt may write its file: --scenario FILE";
        out::check_writable(Some(&probe)).map_err(|error| error.hint(hint))?;
    }

    for file in [&args.history, &args.html, &args.scenario] {
        out::check_writable(file.as_ref())?;
    }
    Ok(())
}

fn check_some_shape_is_possible(report: &HuntReport) -> Result<(), CliError> {
    if report.left_out.len() < SHAPES.len() {
        return Ok(());
    }

    let (_, why) = &report.left_out[SHAPES.len() - 1];
    let message = format!("no schedule is possible here: {why}");
    Err(CliError::usage(message).hint("leave out --hunt"))
}

/// Plays schedules until one breaks the promise, or until the time is over.
async fn search(report: &HuntReport<'_>, global: &GlobalArgs) -> Summary {
    let time = report.args.time;
    let note = format!("{}: hunting for {}", report.name(), format_duration(time));
    out::note(global, &note);

    let mut search = report.hunt.search(time).await;
    match search.found.take() {
        Some((schedule, run)) => shrink_and_save(report, &search, schedule, run).await,
        None => report.without_violation(&search),
    }
}

/// Removes the unneeded steps of a schedule that broke the promise, saves it as a scenario, and replays it.
async fn shrink_and_save(
    report: &HuntReport<'_>,
    search: &Search,
    schedule: Schedule,
    run: Run,
) -> Summary {
    let hunt = report.hunt;
    let chosen_file = report.args.scenario.clone();
    let file = chosen_file.unwrap_or_else(|| new_file(hunt.seed));
    let save = |schedule: &Schedule| {
        let scenario = report.scenario(&file, &hunt.text(schedule, ROUNDS));
        out::write(&file, &scenario)
    };

    // The file exists from here on, even if the user ends the command. The second call reports what goes wrong.
    let _ = save(&schedule);
    let mut found = hunt.shrink(schedule, run).await;
    let written = save(&found.schedule);

    hunt.replay(&mut found).await;
    report.write_violation(search, &found, &file, written)
}

/// Returns the keys of a scenario for this promise and this cluster.
fn head(expect: Expect, flags: &StoreArgs, launch: &Launch, nodes: usize) -> String {
    let mut text = match expect {
        Expect::Promised => String::new(),
        expect => format!("promise = \"{}\"\n", name_of(expect)),
    };
    text += &format!("\n[cluster]\nnodes = {nodes}\n");
    // A string in JSON is also one in TOML.
    let mut add = |key: &str, value: serde_json::Value| text += &format!("{key} = {value}\n");
    if let Some(engine) = &flags.engine {
        add("engine", json!(engine));
    }
    if !flags.settings.is_empty() {
        add("settings", json!(flags.settings));
    }
    if let (None, options) = (launch.engine(), &launch.options) {
        add("election", json!(name_of(options.mode.election)));
        add("replication", json!(name_of(options.mode.replication)));
        add("heartbeat", json!(format_duration(options.heartbeat)));
        add(
            "election-timeout",
            json!(format_duration(options.election_timeout)),
        );
        add(
            "write-timeout",
            json!(format_duration(options.write_timeout)),
        );
        add("fixed-timeout", json!(!options.raft.random_timeout));
        add("pre-vote", json!(options.raft.pre_vote));
        add("check-quorum", json!(options.raft.check_quorum));
    }
    text
}

/// Returns a name in the current directory that no file has.
fn new_file(seed: u64) -> PathBuf {
    let name = |number| match number {
        1 => PathBuf::from(format!("hunt-{seed}.toml")),
        _ => PathBuf::from(format!("hunt-{seed}-{number}.toml")),
    };
    (1..u32::MAX)
        .map(name)
        .find(|file| file.symlink_metadata().is_err())
        .unwrap_or_default()
}

struct HuntReport<'a> {
    args: &'a Chaos,
    flags: &'a StoreArgs,
    hunt: &'a Hunt<'a>,
    /// The nodes, once the hunt has left the shared network.
    private: &'a OnceCell<Nodes>,
    /// The name of the engine, or the mode.
    store: String,
    version: Option<String>,
    /// The shapes that this cluster cannot have, each with the reason.
    left_out: Vec<(&'static str, String)>,
}

impl<'a> HuntReport<'a> {
    async fn new(
        args: &'a Chaos,
        flags: &'a StoreArgs,
        launch: &Launch,
        hunt: &'a Hunt<'a>,
        private: &'a OnceCell<Nodes>,
    ) -> HuntReport<'a> {
        let version = match launch.engine() {
            Some(engine) => engine.version().await,
            None => Some(format!("cluster {}", env!("CARGO_PKG_VERSION"))),
        };
        let store = match &hunt.store {
            Some(store) => store.engine.clone(),
            None => launch.options.mode.to_string(),
        };
        let left_out = SHAPES
            .iter()
            .filter_map(|shape| Some((shape.name, hunt.refusal(shape)?)))
            .collect();

        HuntReport {
            args,
            flags,
            hunt,
            private,
            store,
            version,
            left_out,
        }
    }

    fn name(&self) -> String {
        report::run_name(&self.store, self.hunt.nodes, self.hunt.seed, false)
    }

    /// Has no seed, because a CI service follows a test case by its name.
    fn case_name(&self) -> String {
        format!("hunt on {}", self.store)
    }

    fn hunt_command(&self) -> String {
        let command = CommandLine::new("chaos")
            .flag("hunt", true)
            .option("seed", self.hunt.seed);
        let command = command.option("for", format_duration(self.args.time));
        let command = command.option_unless_default(
            "expect",
            name_of(self.args.expect),
            name_of(Expect::Promised),
        );
        let up = self.args.up.as_deref();
        self.args.subject.repeat(up, command).to_string()
    }

    /// A file names no program of the user, and it may lie in another directory than a recipe.
    fn run_command(&self, file: &Path) -> String {
        let mut options = self.flags.given();
        options.retain(|(name, value)| {
            *name != "set" && (*name != "engine" || value.contains(['/', '.']))
        });
        if self.private.get().is_some() {
            options.push(("network", "private".to_owned()));
        }

        CommandLine::new("run")
            .path(file)
            .options(options)
            .to_string()
    }

    fn scenario(&self, file: &Path, text: &str) -> String {
        let store = self
            .version
            .as_ref()
            .filter(|_| self.flags.engine.is_some())
            .unwrap_or(&self.store);
        let comments = [
            format!("This schedule violated the guarantee ({store}). To run it:"),
            format!("    {}", self.run_command(file)),
            format!(
                "Timing differs from run to run, so the schedule repeats until the guarantee is violated, at most {ROUNDS} times."
            ),
        ];
        comments
            .map(|line| format!("# {}\n", clean(&line)))
            .concat()
            + "\n"
            + text
    }

    fn version_line(&self) -> Option<String> {
        self.version
            .as_ref()
            .map(|version| format!("  version: {}", clean(version)))
    }

    fn summary(&self, verdict: &str, search: &Search) -> serde_json::Value {
        let left_out: Vec<_> = self
            .left_out
            .iter()
            .map(|(shape, why)| json!({"shape": shape, "why": why}))
            .collect();
        json!({
            "verdict": verdict,
            "expect": name_of(self.args.expect),
            "store": self.store,
            "version": self.version,
            "nodes": self.hunt.nodes,
            "seed": self.hunt.seed,
            "interrupted": self.hunt.stop.is_cancelled(),
            "shapes": search.tallies,
            "shapesLeftOut": left_out,
            "notChecked": search.not_checked.as_deref().unwrap_or_default(),
            "unknown": null,
            "broken": null,
            "again": self.hunt_command(),
        })
    }

    fn without_violation(&self, search: &Search) -> Summary {
        let unknown = search.why_unknown(self.hunt.expects_failover());
        let is_interrupted = self.hunt.stop.is_cancelled();
        let (word, verdict) = match is_interrupted || unknown.is_some() {
            true => ("unknown", Verdict::Unknown),
            false => ("kept", Verdict::Passed),
        };
        let promise = match (self.args.expect, &self.hunt.store) {
            (Expect::Promised, Some(store)) => store.promise.text.clone(),
            (Expect::Promised, None) => format!("what {} promises", self.store),
            (expect, _) => name_of(expect),
        };
        let played = format_count(search.total(|it| it.played), "schedule", "schedules");
        let mut lines = vec![match &unknown {
            _ if is_interrupted => format!(
                "{}: INTERRUPTED after {played} without a violation",
                self.name()
            ),
            Some(why) => format!("{}: UNKNOWN: {why}", self.name()),
            None => format!("{}: KEPT in {played}: {promise}", self.name()),
        }];
        lines.push(format!(
            "  {:24}     run    happened  a new leader acknowledged a write",
            "pattern"
        ));
        for (
            shape,
            Tally {
                played,
                came_about,
                failovers,
                ..
            },
        ) in &search.tallies
        {
            lines.push(format!(
                "  {shape:24}  {played:6}  {came_about:10}  {failovers:6}"
            ));
        }
        if search.tallies.values().any(|it| it.played < 2) {
            lines.push(
                "  this hunt was short: give a longer --for to run each pattern more than once"
                    .to_owned(),
            );
        }
        for (shape, Tally { unknown, .. }) in &search.tallies {
            lines.extend(
                unknown
                    .first()
                    .map(|why| format!("  no verdict: {} of {shape}: {why}", unknown.len())),
            );
        }
        lines.extend(
            self.left_out
                .iter()
                .map(|(shape, why)| format!("  left out: {shape}: {why}")),
        );
        lines.extend(
            search
                .not_checked
                .iter()
                .flatten()
                .map(|it| format!("  {it}")),
        );
        lines.extend(self.version_line());
        lines.push(repeat_line(&self.hunt_command()));
        let mut summary = self.summary(word, search);
        summary["unknown"] = json!(unknown);
        let text: Vec<String> = lines.iter().map(|line| clean(line)).collect();
        Summary {
            name: self.case_name(),
            not_tried: report::no_power_failure(self.hunt.store.as_ref(), self.args.expect),
            ..Summary::new(verdict, is_interrupted, text.join("\n"), &summary)
        }
    }

    fn write_violation(
        &self,
        search: &Search,
        found: &Violation,
        file: &Path,
        written: Result<(), CliError>,
    ) -> Summary {
        let (run, again) = (&found.run, self.run_command(file));
        let why = clean(&verdict_reason(&run.outcome.verdict).unwrap_or_default());
        let steps = format_count(found.schedule.steps.len(), "step", "steps");
        let replays = format!(
            "it showed a violation in {} of {} replays",
            found.shown, found.replays
        );
        let html = self.page(found, &why, &replays, &again);
        let page = match &self.args.html {
            Some(page) => out::write(page, &html).map(|()| page.display().to_string()),
            None => out::write_new_page(None, "hunt", &html),
        };
        let history = self
            .args
            .history
            .as_ref()
            .map(|file| out::write(file, &run.played.run.to_json_lines()));
        let mut lines = vec![format!("{}: BROKEN: {why}", self.name())];
        lines.extend(report::operations(
            &run.outcome.verdict,
            &run.played.run,
            &run.findings.asked,
        ));
        lines.push(format!(
            "  schedule {} (pattern {}) violated the guarantee; the file has {steps} (unneeded steps removed: {})",
            search.total(|it| it.played),
            found.schedule.shape.name,
            found.removed_steps
        ));
        lines.push(format!("  scenario: {}; {replays}", file.display()));
        lines.extend(page.iter().map(|page| format!("  page: {page}")));
        lines.extend(self.version_line());
        lines.push(repeat_line(&again));
        let broken = broken_promise(&run.outcome.verdict);
        let cited = run
            .played
            .run
            .history_of(|it| broken.is_some_and(|broken| broken.events.contains(&it.invoked)));
        let operations = cited.operations.iter().map(|it| {
            json!({"client": it.process, "node": run.findings.asked.get(&it.invoked), "what": intervals::describe_with_key(&cited, it)})
        });
        let mut summary = self.summary("broken", search);
        summary["broken"] = json!({
            "invariant": broken.map(|it| &it.invariant),
            "what": broken.map(|it| &it.description),
            "operations": operations.collect::<Vec<_>>(),
            "shape": found.schedule.shape.name,
            "scenario": file.display().to_string(),
            "removedSteps": found.removed_steps,
            "replays": found.replays,
            "shown": found.shown,
            "page": page.as_ref().ok(),
            "again": again,
        });
        let files = [written, page.map(drop)].into_iter().chain(history);
        Summary {
            name: self.case_name(),
            errors: files.filter_map(Result::err).collect(),
            ..Summary::new(Verdict::Failed, false, lines.join("\n"), &summary)
        }
    }

    fn page(&self, found: &Violation, why: &str, replays: &str, again: &str) -> String {
        let (run, broken) = (&found.run, broken_promise(&found.run.outcome.verdict));
        let steps = run
            .played
            .steps
            .iter()
            .map(|step| format!("{:7.3} s  {}\n", step.at_ms as f64 / 1e3, step.what));
        let page = RunPage {
            name: &format!("{}: {}", self.name(), found.schedule.shape.name),
            verdict: "broken",
            tone: Tone::Bad,
            facts: report::write_facts(&run.outcome.measures, &run.outcome.losses)
                .into_iter()
                .chain(self.version.clone())
                .collect(),
            why: vec![
                to_sentence(why),
                to_sentence(&format!("The scenario runs this schedule again; {replays}")),
            ],
            explanation: broken.and_then(|broken| broken.explanation.as_ref()),
            broken,
            lost: &run.outcome.losses.lost,
            run: &run.played.run,
            measured: steps.collect(),
            repeat_command: again,
        };
        page.saved(run.recording.clone().unwrap_or_default())
    }
}
