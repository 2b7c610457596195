//! `chaos`: injects random faults into a cluster, and checks its promises.
//!
//! 1. This module finds out what is under test: a temporary cluster that `--up` describes, or the running one.
//! 2. `planning` makes the plan, and `announcement` describes it. An engine tells what it offers only once it runs, so
//!    its plan waits for the boot.
//! 3. `live` boots the cluster and plays the plan, unless `--sim` plays it in virtual time.
//! 4. If the shared network may have caused a failure, this module repeats the run with private networks.
//! 5. `report` presents the verdict.
//!
//! `--hunt` is a search of its own: see `hunt`.

mod announcement;
mod args;
mod hunt;
mod hunt_report;
mod live;
mod planning;
mod report;
mod report_json;
mod report_measures;
mod report_page;

pub(crate) use args::Chaos;

use std::ffi::OsString;

use crate::base::event::event_text::Lang;
use crate::cli::judge::chaos::live::LiveChaos;
use crate::cli::judge::chaos::planning::ClusterConfig;
use crate::cli::judge::chaos::report::ChaosReport;
use crate::cli::shared::client_command::{self, ClientCommand};
use crate::cli::shared::ending::{self, Ending};
use crate::cli::shared::files::{Files, Output};
use crate::cli::shared::notices::announce_servers;
use crate::cli::shared::replay_wait;
use crate::cli::shared::runtime::serve;
use crate::cli::shared::starting::await_cluster;
use crate::cli::shared::time_watch::require_running;
use crate::cli::shared::up_option::{PROTOCOL_FLAGS, STORE_FLAGS};
use crate::cli::shared::{
    CliError, GlobalArgs, output_file, slow_build, target, temporary_cluster, up_option,
};
use crate::client::registry;
use crate::external::launch::{Launch, Nodes};
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::subject::Subject;
use crate::sim;
use crate::trials::chaos::trial::{ChaosResult, PlannedRun};
use crate::trials::record::Verdict;

/// A run that has its verdict.
struct JudgedRun {
    planned: PlannedRun,
    result: ChaosResult,
    /// The text of the cluster's recording, if the run is drawn and there is one.
    recorded: Option<String>,
}

pub(crate) fn run(args: &Chaos, global: &GlobalArgs) -> Result<(), CliError> {
    ending::judge("chaos", &args.junit, &files(args), global, |ending| {
        if args.hunt {
            serve(Box::pin(hunt::run(args, global, ending)))
        } else {
            serve(Box::pin(run_chaos(args, global, ending)))
        }
    })
}

fn files(args: &Chaos) -> Files {
    let mut files = Files::default();
    files.starts(args.up.as_deref(), &args.subject);
    files.runs_command(&args.command);

    files.writes(Output::HISTORY, args.history.as_ref());
    files.writes(Output::HTML, args.html.as_ref());
    files.writes(Output::SCENARIO, args.scenario.as_ref());
    files
}

async fn run_chaos(
    given: &Chaos,
    global: &GlobalArgs,
    ending: &Ending<'_>,
) -> Result<(), CliError> {
    given.check_clients()?;
    given.check_targets()?;
    let command = ClientCommand::new(&given.command)?;
    output_file::check_writable(given.history.as_ref())?;
    output_file::check_writable(given.html.as_ref())?;

    let args = with_default_cluster(given, global);
    let launch = parse_launch(&args, global, ending)?;
    let config = config_before_boot(&args, global, launch.as_ref()).await?;

    // A running cluster reports its store. For a temporary cluster, only the flags describe it so far.
    let store = match &config {
        Some(config) => config.store.clone(),
        None => launch.as_ref().map(Launch::store).unwrap_or_default(),
    };
    ending.name_network(&store, Lang::En);
    let mut args = fit_to_store(&args, &store)?;

    if let Some(launch) = &launch {
        announce_servers(
            launch,
            "the faults may make the command repeat writes there",
        );

        // From here on, `args.command` is only for printing. The command that runs comes from `given.command`.
        args.command = launch.mask_words(&args.command);
    }
    slow_build::note(global);

    let plan_before_boot = match config {
        Some(config) => Some(PlannedRun::announce(&args, global, config)?),
        None => None,
    };

    // A simulation always has a plan here: `fit_to_store` allows `--sim` only for the built-in store, whose
    // configuration is known before the boot.
    let mut judged = match plan_before_boot {
        Some(planned) if args.sim => simulate(&args, planned),
        plan_if_known => {
            let live = LiveChaos {
                args: &args,
                global,
                launch: launch.as_ref(),
                subject: store.subject(),
                command,
            };
            live.run(plan_if_known).await?
        }
    };

    // A failure after connections opened during a cut may be an artifact of the shared network, so its verdict is
    // unknown. A run with private networks has no such doubt. It replaces the first run, and its result says so.
    let needs_private_run =
        judged.result.is_doubted && !judged.result.run.final_state.is_interrupted;
    if needs_private_run && let Some(launch) = launch {
        let seed = judged.planned.plan.seed;
        let repeated = repeat_in_private(&args, &given.command, global, launch, seed).await?;
        if let Some(repeated) = repeated {
            judged = repeated;
            judged.result.record.note_first_run();
        }
    }

    let JudgedRun {
        planned, result, ..
    } = &mut judged;
    result
        .record
        .doubt_without(planned.plan.raft_options.missing_rules);
    let pass = planned.describe_pass(result);
    result.record.explain(Verdict::Passed, pass);

    // The boot may have changed the network.
    ending.name_network(&judged.planned.store, Lang::En);
    let report = ChaosReport {
        args: &args,
        global,
        planned: &judged.planned,
        result: &judged.result,
        recorded: judged.recorded,
    };
    ending.report(report.write());
    Ok(())
}

/// A simulation needs no running cluster. Without one, it takes the defaults of `up`.
fn with_default_cluster(given: &Chaos, global: &GlobalArgs) -> Chaos {
    let has_cluster =
        global.cluster.is_some() || registry::list().is_ok_and(|running| !running.is_empty());

    let mut args = given.clone();
    if args.sim && args.subject.is_empty() && !has_cluster {
        args.up.get_or_insert_default();
    }
    args
}

/// Returns how the temporary cluster starts. `None`: the running cluster is under test.
fn parse_launch(
    args: &Chaos,
    global: &GlobalArgs,
    ending: &Ending<'_>,
) -> Result<Option<Launch>, CliError> {
    let Some(up) = up_option::parse(args.up.as_deref(), &args.subject)? else {
        return Ok(None);
    };

    if args.sim {
        // `fit_to_store` explains why another store cannot be simulated.
        let other_stores = ["server", "env", "leaders", "conflicts"];
        let used = [&PROTOCOL_FLAGS[..], &STORE_FLAGS, &other_stores].concat();
        up_option::refuse_unused(args.up.as_deref(), &args.subject, &used, "--sim")?;
    }

    let mut launch = up.launch(global)?;
    client_command::guard(&mut launch, &args.command)?;
    ending.hide_secrets_of(&launch);
    Ok(Some(launch))
}

/// Returns `None` for a store that tells what it offers only once it runs.
async fn config_before_boot(
    args: &Chaos,
    global: &GlobalArgs,
    launch: Option<&Launch>,
) -> Result<Option<ClusterConfig>, CliError> {
    if let Some(launch) = launch {
        return match launch.nodes {
            Nodes::BuiltIn => ClusterConfig::of_built_in(launch).map(Some),
            _ => Ok(None),
        };
    }

    await_cluster(global).await;
    replay_wait::join_run(global).await?;

    let running = target::find_running(global)?;
    let config = running.ask(ClusterConfig::fetch(&running.control)).await?;
    if !args.sim {
        require_running(&running.control.time_or_running().await)?;
    }
    Ok(Some(config))
}

/// Rejects the flags that the store does not support. Returns the flags, with no clients if only the user's command
/// may send requests to this store.
fn fit_to_store(args: &Chaos, store: &StoreUnderTest) -> Result<Chaos, CliError> {
    let subject = store.subject();
    if args.sim
        && let Some(why) = why_not_simulated(subject)
    {
        let hint = "simulate the built-in store: --sim --up '--raft'";
        return Err(CliError::usage(why).hint(hint));
    }

    let engine = store.engine().unwrap_or_default();
    args.for_subject(subject, engine)
}

fn why_not_simulated(subject: Subject) -> Option<&'static str> {
    use Subject::{Attached, BareEngine, BuiltIn, Engine, Program, Servers, Service, Sites};
    match subject {
        BuiltIn => None,
        Sites => Some(
            "a multi-leader cluster cannot be simulated: \
            the simulator runs only the modes with one leader",
        ),
        Engine | BareEngine | Program | Service | Servers | Attached => {
            Some("only the built-in store runs in virtual time, so this store cannot be simulated")
        }
    }
}

fn simulate(args: &Chaos, planned: PlannedRun) -> JudgedRun {
    let result = planned.simulate();

    let mut recorded = None;
    if args.html.is_some() {
        let plan = &planned.plan;
        let words = Lang::En.recorded_words(plan.mode, plan.raft_options);
        let has_messages = true;
        recorded = Some(sim::recording::record(plan, words, has_messages));
    }
    JudgedRun {
        planned,
        result,
        recorded,
    }
}

/// Plays the schedule of `seed` again with private networks, in which no connection opens during a cut. Returns `None`
/// if the nodes cannot have them.
async fn repeat_in_private(
    args: &Chaos,
    unmasked_command: &[OsString],
    global: &GlobalArgs,
    mut launch: Launch,
    seed: u64,
) -> Result<Option<JudgedRun>, CliError> {
    // A data directory stays with the network on which it has begun.
    if launch.options.data_dir.is_some() {
        return Ok(None);
    }
    let Some(private) = temporary_cluster::in_private_networks(&launch.nodes, global).await else {
        return Ok(None);
    };
    launch.nodes = private;

    let args = Chaos {
        seed: Some(seed),
        ..args.clone()
    };
    let live = LiveChaos {
        args: &args,
        global,
        launch: Some(&launch),
        subject: launch.subject(),
        command: ClientCommand::new(unmasked_command)?,
    };
    live.run(None).await.map(Some)
}
