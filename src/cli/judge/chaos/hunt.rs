//! `chaos --hunt`: describes the cluster of `--up` as a scenario would, and lets the [`Hunt`] play on it.
//!
//! Each schedule gets a new cluster. One that breaks the promise is shrunk, saved as a scenario file, and replayed.
//! `hunt_report` presents the result.

use std::cell::{Cell, OnceCell};
use std::path::PathBuf;
use std::time::Duration;

use futures_util::FutureExt;
use serde_json::json;

use crate::base::event::event_text::Lang;
use crate::base::text::clean;
use crate::cli::judge::chaos::Chaos;
use crate::cli::judge::chaos::hunt_report::HuntReport;
use crate::cli::shared::args::seed_or_random;
use crate::cli::shared::command_line::{format_duration, name_of};
use crate::cli::shared::ending::{Ending, Summary};
use crate::cli::shared::shutdown_signal::ShutdownSignal;
use crate::cli::shared::subject_args::StoreArgs;
use crate::cli::shared::up_args::Up;
use crate::cli::shared::{CliError, GlobalArgs, out, output_file, temporary_cluster, up_option};
use crate::external::launch::{Launch, Nodes};
use crate::external::processes::EngineSpec;
use crate::model::plan::Expect;
use crate::trials::harness::temporary_cluster::{Booting, TemporaryCluster};
use crate::trials::hunt::shapes::{SHAPES, Schedule};
use crate::trials::hunt::shrink::ROUNDS;
use crate::trials::hunt::{Hunt, Run, Search};
use crate::trials::scenario::Setup;

/// The most nodes of a scenario.
pub(super) const MAX_NODES: usize = 9;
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
    check_flags_of_up(args)?;
    check_files(args)?;

    let clusters = Clusters {
        launch: &launch,
        global,
        ending,
        has_tried_private: Cell::new(false),
        private: OnceCell::new(),
    };
    let hunt = Hunt {
        head: scenario_head(args.expect, &up.subject.store, &launch, nodes),
        failover: launch.failover().max(MIN_FAILOVER),
        store: launch.store(),
        nodes,
        seed: seed_or_random(args.seed)?,
        boot: &|setup| clusters.boot(setup),
        leave_shared_network: &|| clusters.leave_shared_network().boxed_local(),
        progress: &|line| out::note(global, &clean(line)),
        log: &|line| out::detail(global, &clean(line.trim_start_matches('\n'))),
        stop: &ShutdownSignal::new()?.into_token(),
    };

    let report = HuntReport::new(args, &up.subject.store, &launch, &hunt, &clusters.private).await;
    check_some_shape_is_possible(&report)?;

    let summary = search(&report, global).await;
    ending.report(summary);
    Ok(())
}

/// Boots the cluster of each schedule.
struct Clusters<'a, 'e> {
    launch: &'a Launch,
    global: &'a GlobalArgs,
    ending: &'a Ending<'e>,
    has_tried_private: Cell<bool>,
    /// The nodes, once the hunt has left the shared network.
    private: OnceCell<Nodes>,
}

impl Clusters<'_, '_> {
    fn boot(&self, setup: &Setup) -> Booting<'_> {
        let nodes = self.private.get().unwrap_or(&self.launch.nodes);
        let mut launch = temporary_cluster::launch(nodes.clone(), Some(setup), self.global);
        launch.options.recorder = temporary_cluster::recorder(&launch.options, true);

        TemporaryCluster::boot(launch).boxed_local()
    }

    /// Gives all later clusters private networks. Returns `false` if that is impossible, or was tried before.
    async fn leave_shared_network(&self) -> bool {
        if self.has_tried_private.replace(true) {
            return false;
        }
        let Some(nodes) =
            temporary_cluster::in_private_networks(&self.launch.nodes, self.global).await
        else {
            return false;
        };

        let launch = temporary_cluster::launch(nodes, None, self.global);
        self.ending.name_network(&launch.store(), Lang::En);
        self.private.set(launch.nodes).is_ok()
    }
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
        let message = "the hunt cannot judge availability: each of its clients asks one node, \
            which may be cut off";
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

    ending.name_network(&launch.store(), Lang::En);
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
            "the hunt needs a cluster with one leader and at most {MAX_NODES} nodes, without \
            --data-dir or --snapshot-every"
        );
        return Err(CliError::usage(message).hint("change --up, or leave out --hunt"));
    }
    Ok(())
}

/// Each schedule starts its cluster from a scenario, which cannot describe ports, limits or variables.
fn check_flags_of_up(args: &Chaos) -> Result<(), CliError> {
    let used = [&up_option::PROTOCOL_FLAGS[..], &up_option::STORE_FLAGS].concat();
    up_option::refuse_unused(args.up.as_deref(), &args.subject, &used, "--hunt")
}

/// A hunt can take long, so the user learns before it that a file cannot be written.
fn check_files(args: &Chaos) -> Result<(), CliError> {
    if args.scenario.is_none() {
        // The seed is not chosen yet, but any new name shows whether we may write to this directory.
        let probe = new_file(u64::from(std::process::id()));
        let hint = "say where the hunt may write its file: --scenario FILE";
        output_file::check_writable(Some(&probe)).map_err(|error| error.hint(hint))?;
    }

    for file in [&args.history, &args.html, &args.scenario] {
        output_file::check_writable(file.as_ref())?;
    }
    Ok(())
}

fn check_some_shape_is_possible(report: &HuntReport) -> Result<(), CliError> {
    if report.left_out.len() < SHAPES.len() {
        return Ok(());
    }

    let why = &report.left_out[SHAPES.len() - 1].why;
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
        output_file::write(&file, &scenario)
    };

    // The file exists from here on, even if the user ends the command. The second call reports what goes wrong.
    if !output_file::is_stream(&file) {
        let _ = save(&schedule);
    }
    let mut found = hunt.shrink(schedule, run).await;
    let written = save(&found.schedule);

    hunt.replay(&mut found).await;
    report.write_violation(search, &found, &file, written)
}

/// Returns the beginning of a scenario file, which names the promise and describes the cluster.
fn scenario_head(expect: Expect, flags: &StoreArgs, launch: &Launch, nodes: usize) -> String {
    let mut cluster = vec![("nodes", json!(nodes))];
    if let Some(engine) = &flags.engine {
        cluster.push(("engine", json!(engine)));
    }
    if !flags.settings.is_empty() {
        cluster.push(("settings", json!(flags.settings)));
    }
    if launch.engine().is_none() {
        let options = &launch.options;
        let time = |duration| json!(format_duration(duration));
        cluster.extend([
            ("election", json!(name_of(options.mode.election))),
            ("replication", json!(name_of(options.mode.replication))),
            ("heartbeat", time(options.heartbeat)),
            ("election-timeout", time(options.election_timeout)),
            ("write-timeout", time(options.write_timeout)),
            ("fixed-timeout", json!(!options.raft.random_timeout)),
            ("pre-vote", json!(options.raft.pre_vote)),
            ("check-quorum", json!(options.raft.check_quorum)),
        ]);
    }
    if !launch.options.raft.missing_rules.is_empty() {
        cluster.push(("without", json!(launch.options.raft.missing_rules)));
    }

    let mut text = match expect {
        Expect::Promised => String::new(),
        expect => format!("promise = \"{}\"\n", name_of(expect)),
    };
    text += "\n[cluster]\n";
    // These values are written in TOML as they are in JSON.
    for (key, value) in cluster {
        text += &format!("{key} = {value}\n");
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
