//! `chaos`: injects random faults into a cluster, and checks whether it keeps its promises.

mod announcement;
mod demands;
mod hunt;
mod hunt_report;
mod planning;
mod report;
mod report_headline;
mod report_json;
mod report_measures;
mod report_page;

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::Args;
use futures_util::FutureExt;
use futures_util::future::FusedFuture;
use tokio_util::sync::CancellationToken;

use crate::base::error_code::ErrorCode;
use crate::base::event::event_text::Lang;
use crate::base::task;
use crate::cli::shared::time_watch::require_running;
use crate::model::wire::pace::NO_VERDICT;
use crate::trials::chaos::trial::{ChaosResult, PlannedRun, PlayError, PlayedRun};

use crate::cli::judge::chaos::planning::ClusterConfig;
use crate::cli::judge::chaos::report::ChaosReport;
use crate::cli::judge::sim::search_config;
use crate::cli::shared::args::{duration, percent};
use crate::cli::shared::client_command::{ClientCommand, Signals};
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::ending::{self, Ending, JunitArg};
use crate::cli::shared::files::{Files, Output};
use crate::cli::shared::notices::announce_servers;
use crate::cli::shared::runtime::serve;
use crate::cli::shared::shutdown_signal::ShutdownSignal;
use crate::cli::shared::starting::await_cluster;
use crate::cli::shared::subject_args::SubjectArgs;
use crate::cli::shared::{
    CliError, GlobalArgs, out, slow_build, target, temporary_cluster, up_option,
};
use crate::client::control::ControlClient;
use crate::client::registry;
use crate::external::launch::{Launch, Nodes};
use crate::hosts::cluster::boot::random_seed;
use crate::model::faults::target::Target;
use crate::model::plan::Expect;
use crate::model::wire::data::Consistency;
use crate::model::wire::subject::Subject;
use crate::sim;
use crate::trials::chaos::live::LiveRun;
use crate::trials::chaos::members;
use crate::trials::chaos::store_plan::default_rate;
use crate::trials::harness::observer::describe_error;
use crate::trials::harness::temporary_cluster::TemporaryCluster;

/// The default faults: all except changes of members.
const FAULTS: &str = "crash,partition,delay,drop,duplicate,reorder,pause,skew,disk";

/// The default targets of the faults.
const TARGETS: &str = "leader,follower,random";

const DEFAULT_CLIENTS: u16 = 5;
const DEFAULT_KEYS: u16 = 5;

fn role(name: &str) -> Result<Target, String> {
    let roles = Target::ROLES.each_ref().map(Target::as_str).join(", ");
    Target::role(name).ok_or_else(|| format!("expected one of {roles}"))
}

/// Inject random faults and check the cluster's guarantees
///
/// Clients run a read and write workload while faults are injected and healed. At the end, the command heals all
/// faults, reads every key and checks the history. Ctrl-C ends the run early with a verdict, and a second Ctrl-C exits
/// immediately.
///
/// An optional COMMAND after -- runs while faults are injected, and must succeed. It receives the node addresses in
/// CLUSTER_URLS, along with the other environment variables set by `up -- COMMAND`. The run ends when COMMAND exits. If
/// it runs longer than --for, it continues without faults.
///
/// See `cluster manual verdicts` for the exit codes.
#[derive(Args, Clone)]
#[command(after_help = "Examples:
  cluster chaos                                               tests the running cluster for a minute
  cluster chaos --raft --nodes 5 --for 20s --seed 7           tests a temporary cluster
  cluster chaos --up '--nodes 3' --faults crash --target leader --expect no-lost-acks
  cluster chaos --hunt --up '--engine etcd' --for 2m          searches for a failing schedule
  cluster chaos --up '--raft' --history out.jsonl; cluster check out.jsonl
  cluster chaos --up '--engine etcd' --consistency local --expect linearizable
  cluster chaos --up '--raft' --clients 0 -- python3 load.py  only your command sends requests
  cluster chaos --env DATABASE_URL -- python3 load.py         tests against your own server
  cluster chaos --sim --up '--raft --nodes 5' --seed 7        the same schedule in the simulator")]
pub(crate) struct Chaos {
    /// Duration of the workload
    #[arg(long = "for", alias = "time", value_name = "DURATION", default_value = "60s", value_parser = duration)]
    time: Duration,
    /// Seed for the fault schedule [default: random]
    #[arg(long, value_name = "SEED")]
    seed: Option<u64>,
    /// Fault types: crash, partition, delay, drop, duplicate, reorder, pause, skew, disk, member; or all, or none
    #[arg(long, value_name = "FAULTS", default_value = FAULTS, value_parser = search_config::faults)]
    faults: search_config::FaultKinds,
    /// Nodes to target: leader, follower, random, minority, majority, all
    #[arg(
        long,
        value_name = "NODES",
        value_parser = role,
        value_delimiter = ',',
        default_value = TARGETS
    )]
    target: Vec<Target>,
    /// Number of built-in clients [default: 5; 0 for your own server or service]
    ///
    /// With 0, only COMMAND sends requests, and the run passes if it succeeds and the replicas converge. For your own
    /// server or service, the result depends only on whether COMMAND succeeds.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(0..=200))]
    clients: Option<u16>,
    /// Total operations per second across all clients [default: 200; 50 for your own program]
    ///
    /// Choose a rate that the store can sustain, because skipped operations count as unanswered.
    #[arg(long, value_name = "N",  value_parser = clap::value_parser!(u64).range(1..=100_000))]
    rate: Option<u64>,
    /// Number of keys in the workload
    #[arg(long, value_name = "N", default_value_t = DEFAULT_KEYS, value_parser = clap::value_parser!(u16).range(1..=1000))]
    keys: u16,
    /// Guarantee to check
    #[arg(long, value_enum, value_name = "WHAT", default_value_t)]
    expect: Expect,
    /// Consistency level of reads [default: the strongest that the store supports]
    #[arg(long, value_enum, value_name = "LEVEL")]
    consistency: Option<Consistency>,
    /// Fail unless at least this percentage of operations receives a response, such as 99%
    #[arg(long, value_name = "PERCENT", value_parser = percent)]
    min_availability: Option<f64>,
    /// Write the history to this file, for `cluster check`
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    history: Option<PathBuf>,
    /// Write an HTML timeline of the nodes, faults and operations to this file
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    html: Option<PathBuf>,
    #[command(flatten)]
    junit: JunitArg,
    /// Test a temporary cluster started with these `up` flags
    ///
    /// The cluster uses free ports, unless the flags include --port. --nodes, --raft, --election, --replication and
    /// --leaders also work without --up.
    #[arg(long, value_name = "FLAGS", allow_hyphen_values = true)]
    up: Option<String>,
    #[command(flatten)]
    subject: SubjectArgs,
    /// Run the schedule in the simulator, in virtual time
    #[arg(long)]
    sim: bool,
    /// Search for bugs that depend on delayed messages or precisely timed faults
    ///
    /// Runs short fault schedules, each on a new cluster, until one violates the guarantee or --for has elapsed. The
    /// failing schedule is saved as a scenario file that `cluster run` can replay. See `cluster manual hunt` for the
    /// schedules.
    #[arg(long, conflicts_with_all = ["faults", "target", "clients", "rate", "keys", "consistency", "min_availability", "sim", "command"])]
    hunt: bool,
    /// Write the failing schedule found by --hunt to this file [default: hunt-SEED.toml]
    #[arg(long, value_name = "FILE", requires = "hunt", value_hint = clap::ValueHint::FilePath)]
    scenario: Option<PathBuf>,
    /// Command to run while faults are injected, with its arguments
    #[arg(last = true, value_name = "COMMAND", conflicts_with = "sim")]
    command: Vec<OsString>,
}

impl Chaos {
    fn clients(&self) -> u16 {
        self.clients.unwrap_or(DEFAULT_CLIENTS)
    }

    /// On a user's server or service, only the command sends requests.
    fn for_subject(&self, subject: Subject, name: &str) -> Result<Chaos, CliError> {
        if !subject.needs_command() {
            return Ok(self.clone());
        }
        if self.clients.is_some_and(|clients| clients > 0) || self.command.is_empty() {
            let name = name.replace('-', " ");
            let message = format!(
                "chaos sends {name} no request of its own, so it needs a command of yours to test it"
            );
            return Err(CliError::usage(message).hint("add -- COMMAND, and leave out --clients"));
        }
        let args = Chaos {
            clients: Some(0),
            ..self.clone()
        };
        args.check_clients().map(|()| args)
    }

    fn check_clients(&self) -> Result<(), CliError> {
        let judges_clients = self.expect != Expect::Promised
            || self.min_availability.is_some()
            || self.consistency.is_some()
            || self.history.is_some();
        if self.clients() > 0 {
            Ok(())
        } else if self.command.is_empty() {
            Err(CliError::usage("with --clients 0, nothing sends requests")
                .hint("add -- COMMAND, or give 1 to 200 clients"))
        } else if judges_clients {
            let message = "--expect, --consistency, --min-availability and --history need the clients that chaos runs";
            Err(CliError::usage(message).hint("leave them out, or give 1 to 200 clients"))
        } else {
            Ok(())
        }
    }

    /// Whether the user wants more of the run than the verdict on the promise.
    fn has_other_use(&self) -> bool {
        !self.command.is_empty()
            || self.min_availability.is_some()
            || self.history.is_some()
            || self.html.is_some()
    }

    fn rate(&self, subject: Subject) -> u64 {
        self.rate.unwrap_or(default_rate(subject))
    }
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

async fn run_chaos(args: &Chaos, global: &GlobalArgs, ending: &Ending<'_>) -> Result<(), CliError> {
    args.check_clients()?;
    let words = &args.command;
    let command = ClientCommand::new(words)?;
    out::check_writable(args.history.as_ref())?;
    out::check_writable(args.html.as_ref())?;
    let has_cluster = global.cluster.is_some() || registry::list().is_ok_and(|it| !it.is_empty());
    let mut args = args.clone();
    if args.sim && args.subject.is_empty() && !has_cluster {
        args.up.get_or_insert_default();
    }
    let up = up_option::parse(args.up.as_deref(), &args.subject)?;
    let launch = up.map(|up| up.launch(global)).transpose()?;
    launch.iter().for_each(|it| ending.hide_secrets_of(it));
    let config = match &launch {
        Some(Launch {
            nodes: Nodes::BuiltIn,
            options,
            ..
        }) => Some(ClusterConfig::of_built_in(options)?),
        // Any other store tells what it offers only once it runs.
        Some(_) => None,
        None => {
            await_cluster(global).await;
            let running = target::find_running(global)?;
            let config = running.ask(ClusterConfig::fetch(&running.control)).await?;
            if !args.sim {
                require_running(&running.control.time_or_running().await)?;
            }
            Some(config)
        }
    };
    let store = config.as_ref().and_then(|config| config.store.clone());
    let store = store.or(launch.as_ref().and_then(Launch::store));
    ending.name_network(store.as_ref(), Lang::En);
    let subject = Subject::of(store.as_ref());
    if let Some(why) = why_not_simulated(subject).filter(|_| args.sim) {
        let hint = "simulate the built-in store: --sim --up '--raft'";
        return Err(CliError::usage(why).hint(hint));
    }
    let mut args = args.for_subject(subject, &store.unwrap_or_default().engine)?;
    if let Some(launch) = &launch {
        let effect = "the faults may make the command repeat writes there";
        announce_servers(launch, effect);
        // From here on, the words of the command are only printed.
        args.command = launch.mask_words(&args.command);
    }
    let args = &args;
    slow_build::note(global);

    let planned = config.map(|config| PlannedRun::announce(args, global, config));
    let (planned, result, recorded) = match planned.transpose()? {
        Some(planned) if args.sim => {
            let words = Lang::En.recorded_words(planned.plan.mode, planned.plan.raft_options);
            let record = |_| sim::recording::record(&planned.plan, words, true);
            let (result, recorded) = (planned.simulate(), args.html.as_ref().map(record));
            (planned, result, recorded)
        }
        planned => live(args, global, launch.clone(), subject, planned, command).await?,
    };

    let repeated = match launch
        .filter(|_| result.is_doubted && !result.run.final_state.is_interrupted)
    {
        Some(launch) => repeat_in_private(args, words, global, launch, planned.plan.seed).await?,
        None => None,
    };
    let (planned, result, recorded) = repeated.unwrap_or((planned, result, recorded));

    // The boot may have changed the network.
    ending.name_network(planned.store.as_ref(), Lang::En);
    let report = ChaosReport {
        args,
        global,
        planned: &planned,
        result: &result,
        recorded,
    };
    ending.report(report.write());
    Ok(())
}

/// Plays the schedule of `seed` again with private networks, if the nodes can have them. `words` are those
/// of the user's command, with their secrets.
async fn repeat_in_private(
    args: &Chaos,
    words: &[OsString],
    global: &GlobalArgs,
    mut launch: Launch,
    seed: u64,
) -> Result<Option<LiveResult>, CliError> {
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
    let command = ClientCommand::new(words)?;
    let subject = launch.subject();
    let repeated = live(&args, global, Some(launch), subject, None, command).await?;
    Ok(Some(repeated))
}

fn why_not_simulated(subject: Subject) -> Option<&'static str> {
    use Subject::{Attached, BareEngine, BuiltIn, Engine, Program, Servers, Service, Sites};
    match subject {
        BuiltIn => None,
        Sites => Some(
            "a multi-leader cluster cannot be simulated: the simulator runs only the modes with one leader",
        ),
        Engine | BareEngine | Program | Service | Servers | Attached => {
            Some("only the built-in store runs in virtual time, so this store cannot be simulated")
        }
    }
}

/// How much of the time before the run its page shows.
const LEAD_TIME: Duration = Duration::from_secs(1);

/// The plan, the result, and the text of the cluster's recording.
type LiveResult = (PlannedRun, ChaosResult, Option<String>);

async fn live(
    args: &Chaos,
    global: &GlobalArgs,
    launch: Option<Launch>,
    subject: Subject,
    planned: Option<PlannedRun>,
    command: Option<ClientCommand<'_>>,
) -> Result<LiveResult, CliError> {
    // A command may use any key.
    let prefix = prefix(launch.as_ref().filter(|_| command.is_none()))?;
    let last_message = interrupt_message(launch.is_some(), subject.has_operator(), &prefix, global);
    let interrupted = listen_for_interrupt(global, last_message)?;

    let booted = match launch.clone() {
        Some(mut launch) => {
            launch.options.recorder =
                temporary_cluster::recorder(&launch.options, args.html.is_some());
            Some(match command {
                Some(_) => TemporaryCluster::boot_unique(launch, interrupted.clone()).await?,
                None => TemporaryCluster::boot(launch).await?,
            })
        }
        None => None,
    };
    let (control, state) = match &booted {
        Some(booted) => (booted.control.clone(), booted.state.clone()),
        None => target::find_running(global).map(|running| (running.control, running.state))?,
    };
    let ended = interrupted.child_token();
    let time_stopped = CancellationToken::new();
    let played = async {
        let time = control.time_or_running().await;
        require_running(&time)?;

        let mut planned = match planned {
            Some(planned) => planned,
            None => {
                let config = ClusterConfig::fetch(&control).await;
                let config = config.map_err(|it| PlayError(describe_error(it)))?;
                PlannedRun::announce(args, global, config)?
            }
        };
        if planned.is_futile {
            return Ok((planned, PlayedRun::default(), None));
        }
        let live = live_run(global, &planned, control.clone(), prefix, ended.clone());
        let command = command.map(|it| it.direct(launch.as_ref(), &state, planned.store.as_ref()));
        let running = command.map(async |mut command| {
            command.prints_to_stderr = global.json;
            Signals::listen()?.run(command, Some(&time_stopped)).await
        });
        let started = Instant::now();

        let mut playing = Box::pin(planned.play(&live, running).fuse());
        let Some(played) = control.unless_time_stops(time.stops, &mut playing).await else {
            ended.cancel();
            time_stopped.cancel();
            return Err(end_without_verdict(playing, launch.is_some()).await);
        };
        drop(playing);
        let played = played?;

        let recorded = match args.html {
            Some(_) => control
                .recorded_text(started.elapsed() + LEAD_TIME)
                .await
                .ok(),
            None => None,
        };
        Ok::<_, CliError>((planned, played, recorded))
    };
    let played = played.await;
    match (booted, &played) {
        (Some(booted), _) => booted.stop().await,
        (None, Ok((planned, played, _))) if !planned.is_futile => {
            members::restore(&control, &played.run, &|line| out::note(global, line)).await;
        }
        (None, _) => {}
    }
    let (planned, played, recorded) = played?;
    let result = planned.conclude(played);
    Ok((planned, result, recorded))
}

/// Gives a run whose time was stopped a moment to heal its faults. Its cluster may never settle.
async fn end_without_verdict(playing: impl FusedFuture, is_temporary: bool) -> CliError {
    const HEALING_TIME: Duration = Duration::from_secs(3);

    let has_ended =
        playing.is_terminated() || tokio::time::timeout(HEALING_TIME, playing).await.is_ok();
    let mut error = CliError::new(ErrorCode::TimeStopped, NO_VERDICT);
    if is_temporary {
        return error;
    }

    if !has_ended {
        error = error
            .hint("faults and keys of the run may remain")
            .see_status();
    }
    error.suggest("before the next run", CommandLine::new("time").arg("run"))
}

impl From<PlayError> for CliError {
    fn from(PlayError(why): PlayError) -> CliError {
        CliError::new(ErrorCode::ChaosFailed, why)
    }
}

/// Returns a token that Ctrl-C cancels. A second Ctrl-C prints `last_message` and ends the process.
fn listen_for_interrupt(
    global: &GlobalArgs,
    last_message: String,
) -> Result<CancellationToken, CliError> {
    let (shutdown, message_args) = (ShutdownSignal::new()?, global.clone());
    let interrupted =
        shutdown.into_token_with_message(move || out::note(&message_args, &last_message));
    let (cancelled, note_args) = (interrupted.clone(), global.clone());
    task::spawn(async move {
        cancelled.cancelled().await;
        let note = "interrupted: healing faults, then checking the operations so far; press Ctrl-C again to stop at once";
        out::note(&note_args, note);
    });
    Ok(interrupted)
}

/// Returns a prefix for the keys and the idempotency keys of this run. On a cluster with data it is random, so that the
/// run touches no existing keys, and repeats no idempotency key of an earlier run. On a new temporary cluster it is
/// empty.
fn prefix(launch: Option<&Launch>) -> Result<String, CliError> {
    if launch.is_some_and(|launch| launch.options.data_dir.is_none()) {
        return Ok(String::new());
    }
    Ok(format!("chaos-{:06x}-", random_seed()? & 0xff_ffff))
}

/// Says, after a second Ctrl-C, what the run leaves behind. A temporary cluster disappears, but the running cluster
/// keeps its faults and keys.
fn interrupt_message(
    is_temporary: bool,
    has_operator: bool,
    prefix: &str,
    global: &GlobalArgs,
) -> String {
    let [heal, revive, add] =
        ["heal", "revive", "add"].map(|name| CommandLine::for_cluster(global, name));
    let revive = revive.arg("all");
    let left = match (is_temporary, prefix) {
        (true, "") => String::new(),
        (true, prefix) => format!("; keys that begin with {prefix} remain in its --data-dir"),
        (false, prefix) if has_operator => format!("; keys that begin with {prefix} remain"),
        (false, prefix) => format!(
            "; faults may still be active (to end them: {heal}), nodes may be dead ({revive}) or removed \
        ({add}), and keys that begin with {prefix} remain"
        ),
    };
    format!("stopped without a verdict{left}")
}

fn live_run(
    global: &GlobalArgs,
    planned: &PlannedRun,
    control: ControlClient,
    prefix: String,
    interrupted: CancellationToken,
) -> LiveRun {
    let (log_args, progress_args) = (global.clone(), global.clone());
    LiveRun {
        plan: planned.plan.clone(),
        control,
        prefix,
        log: Arc::new(move |line| out::note(&log_args, line)),
        progress: Box::new(move |invoked, completed| {
            let line = format!("{invoked} operations invoked, {completed} completed");
            out::detail(&progress_args, &line);
        }),
        interrupted,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_that_clean_up_after_an_interrupted_run_name_the_cluster() {
        let global = GlobalArgs {
            cluster: "two".parse().ok(),
            ..GlobalArgs::default()
        };
        let message = interrupt_message(false, false, "chaos-1", &global);
        for command in ["heal", "revive all", "add"] {
            let command = format!("cluster --cluster two {command}");
            assert!(message.contains(&command), "{message}");
        }
    }
}
