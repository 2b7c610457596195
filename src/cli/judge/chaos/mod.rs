//! `chaos`: injects random faults into a cluster, and checks whether it keeps its promises.

mod command;
mod evidence;
mod hunt;
mod planning;
mod report;

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::Args;
use tokio_util::sync::CancellationToken;

use crate::base::event::event_text::Lang;
use crate::base::task;
use crate::cli::judge::chaos::evidence::CommandEvidence;
use crate::cli::judge::chaos::planning::{ClusterConfig, PlannedRun};
use crate::cli::judge::chaos::report::ChaosReport;
use crate::cli::judge::sim::search_config;
use crate::cli::shared::args::{duration, percent};
use crate::cli::shared::client_command::ClientCommand;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::notices::announce_servers;
use crate::cli::shared::shutdown_signal::ShutdownSignal;
use crate::cli::shared::subject_args::SubjectArgs;
use crate::cli::shared::temporary_cluster::claim_unique_name;
use crate::cli::shared::up_option;
use crate::cli::shared::{CliError, GlobalArgs, client_command, out, target, temporary_cluster};
use crate::hosts::client::control::{ControlClient, ControlError};
use crate::hosts::cluster::boot::random_seed;
use crate::hosts::launch::{Launch, Nodes};
use crate::hosts::registry::StateFile;
use crate::model::faults::target::Target;
use crate::model::plan::Expect;
use crate::model::wire::data::Consistency;
use crate::model::wire::subject::Subject;
use crate::sim;
use crate::trials::chaos::live::{LiveRun, LogFn};
use crate::trials::chaos::measures::measure;
use crate::trials::chaos::members;
use crate::trials::chaos::reach::store_after;
use crate::trials::chaos::simulated;
use crate::trials::chaos::store_plan::default_rate;
use crate::trials::chaos::verdict::{BrokenPromise, Verdict};
use crate::trials::harness::observer::describe_error;
use crate::trials::harness::recorded_run::RecordedRun;
use crate::trials::harness::temporary_cluster::TemporaryCluster;

/// The default faults: all except changes of members.
const FAULTS: &str = "crash,partition,delay,drop,duplicate,reorder,pause,skew,disk";

/// The default targets of the faults.
const TARGETS: &str = "leader,follower,random";

fn role(name: &str) -> Result<Target, String> {
    let roles = Target::ROLES.each_ref().map(Target::as_str).join(", ");
    Target::role(name).ok_or_else(|| format!("expected one of {roles}"))
}

/// Inject random faults, and check whether promises are kept
///
/// Clients read and write while faults are injected and healed by a schedule, which the command prints first. Then it
/// heals everything, waits until the cluster has settled, reads every key, and checks the operations of all clients.
/// The same seed gives the same schedule. Ctrl-C ends the run early: the command heals the faults and checks the
/// operations so far. A second Ctrl-C stops at once.
///
/// --hunt plays short schedules instead, in which old messages arrive late and faults follow events. Each gets a new
/// cluster. It writes the first that breaks the promise into a scenario file. For more: cluster manual hunt.
///
/// A COMMAND after -- runs during the faults, with the variables of `up -- COMMAND`, and must succeed. The run ends with
/// it. If it takes longer than --for, it goes on without faults.
///
/// Exit code 0: the promise was kept; 1: it was broken; 4: unknown, for example because no fault took effect or the
/// cluster did not start; 130: interrupted before a promise was broken.
#[derive(Args, Clone)]
#[command(after_help = "Examples:
  cluster chaos                                       tests the running cluster for a minute
  cluster chaos --up '--raft --nodes 5' --for 20s --seed 7   tests a temporary cluster
  cluster chaos --up '--nodes 3' --faults crash --target leader --expect no-lost-acks
  cluster chaos --hunt --up '--engine etcd' --for 2m   looks for a bug, and writes a file that shows it
  cluster chaos --up '--raft' --history out.jsonl; cluster check out.jsonl
  cluster chaos --up '--engine etcd' --consistency local --expect linearizable
  cluster chaos --up '--raft' --clients 0 -- python3 load.py  only your command sends requests
  cluster chaos --env DATABASE_URL -- python3 load.py        outages and delays in front of your server
  cluster chaos --sim --up '--raft --nodes 5' --seed 7       the same schedule in the simulator")]
pub(crate) struct Chaos {
    /// How long the clients read and write
    #[arg(long = "for", value_name = "DURATION", default_value = "60s", value_parser = duration)]
    time: Duration,
    /// Seed of the schedule [default: random]
    #[arg(long, value_name = "SEED")]
    seed: Option<u64>,
    /// Kinds of faults: crash, partition, delay, drop, duplicate, reorder, pause, skew, disk, member; or all, or none
    #[arg(long, value_name = "FAULTS", default_value = FAULTS, value_parser = search_config::faults)]
    faults: search_config::FaultKinds,
    /// Nodes that the faults affect: leader, follower, random, minority, majority, all
    #[arg(
        long,
        value_name = "NODES",
        value_parser = role,
        value_delimiter = ',',
        default_value = TARGETS
    )]
    target: Vec<Target>,
    /// Number of clients; with 0, the command and convergence decide the verdict [default: 5; 0 on your own server or service]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(0..=200))]
    clients: Option<u16>,
    /// Operations per second, of all clients together [default: 200; 50 for your own program]
    #[arg(long, value_name = "N",  value_parser = clap::value_parser!(u64).range(1..=100_000))]
    rate: Option<u64>,
    /// Number of keys that the clients use
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..=1000))]
    keys: u16,
    /// The promise to check
    #[arg(long, value_enum, value_name = "WHAT", default_value_t)]
    expect: Expect,
    /// How the clients read [default: as strongly as the store allows]
    #[arg(long, value_enum, value_name = "LEVEL")]
    consistency: Option<Consistency>,
    /// Fail if a smaller share of the operations is answered, such as 99%
    #[arg(long, value_name = "PERCENT", value_parser = percent)]
    min_availability: Option<f64>,
    /// Write the operations of all clients to this file, for `cluster check`
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    history: Option<PathBuf>,
    /// Write a page with a drawing of the run: nodes, faults and operations
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    html: Option<PathBuf>,
    /// Test a temporary cluster, started with these flags of `up`; it uses free ports unless you give --port
    #[arg(long, value_name = "FLAGS", allow_hyphen_values = true)]
    up: Option<String>,
    #[command(flatten)]
    subject: SubjectArgs,
    /// Run the schedule in the simulator, in virtual time
    #[arg(long)]
    sim: bool,
    /// Play short compound schedules on new clusters, until one breaks the promise or --for ends
    #[arg(long, conflicts_with_all = ["faults", "target", "clients", "rate", "keys", "consistency", "min_availability", "sim", "command"])]
    hunt: bool,
    /// Write the schedule that the hunt finds to this file [default: hunt-SEED.toml]
    #[arg(long, value_name = "FILE", requires = "hunt", value_hint = clap::ValueHint::FilePath)]
    scenario: Option<PathBuf>,
    /// Run this command with its arguments during the faults
    #[arg(last = true, value_name = "COMMAND", conflicts_with = "sim")]
    command: Vec<OsString>,
}

impl Chaos {
    fn clients(&self) -> u16 {
        self.clients.unwrap_or(5)
    }

    /// On a user's server or service, only the command sends requests.
    fn for_subject(&self, subject: Subject, name: &str) -> Result<Chaos, CliError> {
        if !matches!(subject, Subject::Servers | Subject::Service) {
            return Ok(self.clone());
        }
        if self.clients.is_some_and(|clients| clients > 0) || self.command.is_empty() {
            let name = name.replace('-', " ");
            let message =
                format!("chaos sends {name} no request of its own, so only a command can judge it");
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
            let message =
                "--expect, --consistency, --min-availability and --history need clients of chaos";
            Err(CliError::usage(message).hint("leave them out, or give 1 to 200 clients"))
        } else {
            Ok(())
        }
    }

    fn rate(&self, subject: Subject) -> u64 {
        self.rate.unwrap_or(default_rate(subject))
    }
}

pub(crate) async fn run(args: &Chaos, global: &GlobalArgs) -> Result<(), CliError> {
    let result = match args.hunt {
        true => hunt::run(args, global).await,
        false => run_chaos(args, global).await,
    };
    result.map_err(CliError::before_verdict)
}

async fn run_chaos(args: &Chaos, global: &GlobalArgs) -> Result<(), CliError> {
    args.check_clients()?;
    let command = ClientCommand::new(&args.command)?;
    out::check_writable(args.history.as_ref())?;
    out::check_writable(args.html.as_ref())?;
    let up = up_option::parse(args.up.as_deref(), &args.subject)?;
    let launch = up.map(|up| up.launch(global)).transpose()?;
    // Any other store than the built-in one tells what it offers only once it runs.
    let (config, store) = match launch
        .as_ref()
        .map(|launch| (&launch.nodes, &launch.options))
    {
        Some((Nodes::BuiltIn, options)) => (Some(ClusterConfig::of_built_in(options)?), None),
        Some((Nodes::Sites(_), _)) => (None, None),
        Some((Nodes::Processes(spec), _)) => (None, Some(spec.store())),
        Some((Nodes::Servers(servers), _)) => (None, Some(servers.store())),
        None => {
            let running = target::find_running(global)?;
            let config = ClusterConfig::fetch(&running.control).await;
            let config = config.map_err(|error| running.to_error(error))?;
            let store = config.store.clone();
            (Some(config), store)
        }
    };
    let subject = launch
        .as_ref()
        .map_or(Subject::of(store.as_ref()), Launch::subject);
    if let Some(why) = why_not_simulated(subject).filter(|_| args.sim) {
        let hint = "leave out --sim, or simulate the built-in store: --sim --up '--raft'";
        return Err(CliError::usage(why).hint(hint));
    }
    let mut args = args.for_subject(subject, &store.unwrap_or_default().engine)?;
    if let Some(launch) = &launch {
        announce_servers(
            launch,
            "the faults may make the command repeat writes there",
        );
    }
    // From here on, the words of the command are only printed.
    args.command = launch.as_ref().map_or(args.command.clone(), |launch| {
        launch.mask_words(&args.command)
    });
    let args = &args;
    match config
        .map(|config| PlannedRun::announce(args, global, config))
        .transpose()?
    {
        Some(planned) if args.sim => simulate(args, global, &planned),
        planned => live(args, global, launch, planned, command).await,
    }
}

fn why_not_simulated(subject: Subject) -> Option<&'static str> {
    use Subject::{Attached, BareEngine, BuiltIn, Engine, Program, Servers, Service, Sites};
    match subject {
        BuiltIn => None,
        Sites => Some(
            "a multi-leader cluster cannot be simulated: the simulator runs only the modes with one leader",
        ),
        Engine | BareEngine | Program | Service | Servers | Attached => {
            Some("an engine cannot be simulated: its processes run only in real time")
        }
    }
}

/// How much of the time before the run its page shows.
const LEAD_TIME: Duration = Duration::from_secs(1);

fn simulate(args: &Chaos, global: &GlobalArgs, planned: &PlannedRun) -> Result<(), CliError> {
    let (plan, judge) = (&planned.plan, planned.judge(args));
    let simulated = simulated::play(plan);
    let began = Instant::now();
    let (losses, measures) = (judge.losses(&simulated.run), measure(&simulated.run));
    let verdict = match &simulated.violation {
        // If the operations of the clients also show a violation, it comes with an explanation.
        Some(violation) => match judge.verdict(&simulated.run, &losses, &measures) {
            Verdict::Broken(broken) if broken.explanation.is_some() => Verdict::Broken(broken),
            _ => Verdict::Broken(BrokenPromise::new(
                violation.invariant,
                violation.what.clone(),
            )),
        },
        None if simulated.is_undecided => Verdict::Unknown("not decided in time".to_owned()),
        None => judge.verdict(&simulated.run, &losses, &measures),
    };
    let report = ChaosReport {
        args,
        global,
        judging: began.elapsed(),
        planned,
        run: &simulated.run,
        losses: &losses,
        measures: &measures,
        verdict: &verdict,
        command_status: None,
        recorded: args
            .html
            .as_ref()
            .map(|_| sim::recording::record(plan, |event| Lang::En.sentence(event), true)),
    };
    report.write()
}

async fn live(
    args: &Chaos,
    global: &GlobalArgs,
    launch: Option<Launch>,
    planned: Option<PlannedRun>,
    command: Option<ClientCommand<'_>>,
) -> Result<(), CliError> {
    let subject = Subject::of(planned.as_ref().and_then(|it| it.store.as_ref()));
    // A command may use any key.
    let prefix = prefix(launch.as_ref().filter(|_| command.is_none()))?;
    let interrupted = listen_for_interrupt(
        global,
        interrupt_message(launch.is_some(), subject.has_operator(), &prefix, global),
    )?;
    let command =
        command.map(|command| launch.as_ref().map_or(command, |launch| command.on(launch)));
    let booted = match launch.clone() {
        Some(mut launch) => {
            launch.options.recorder = temporary_cluster::recorder(args.html.is_some());
            Some(match command {
                Some(_) => {
                    TemporaryCluster::boot_named(launch, claim_unique_name()?, interrupted.clone())
                        .await?
                }
                None => TemporaryCluster::boot(launch).await?,
            })
        }
        None => None,
    };
    let (control, state) = match &booted {
        Some(booted) => (booted.control.clone(), booted.state.clone()),
        None => target::find_running(global).map(|running| (running.control, running.state))?,
    };
    let setup = LiveSetup {
        control: control.clone(),
        command: command.zip(Some(state)),
        prefix,
        interrupted,
    };
    let played = plan_and_play(args, global, planned, setup).await;
    match (booted, &played) {
        (Some(booted), _) => booted.stop().await,
        (None, Ok(played)) => {
            let log = |line: &str| out::note(global, line);
            members::restore(&control, &played.run, &log).await;
        }
        (None, Err(_)) => {}
    }
    let PlayedRun {
        planned,
        run,
        recorded,
        command_status,
    } = played?;
    let (began, judge) = (Instant::now(), planned.judge(args));
    let (losses, measures) = (judge.losses(&run), measure(&run));
    let mut verdict = match args.clients() {
        0 => judge.convergence(&run),
        _ => judge.verdict(&run, &losses, &measures),
    };
    // A fault that reaches only a part of a node may be why the command failed.
    if let Some(status) = command_status.filter(|_| judge.bypass().is_none()) {
        let store = planned.store.as_ref();
        let is_judged_alone = store.is_some_and(|store| store.capabilities.client.is_none());
        verdict = if is_judged_alone && !status.success() && run.faults.is_empty() {
            Verdict::Unknown("the command failed before the first fault; first make it pass: cluster up … -- COMMAND".to_owned())
        } else {
            command::verdict(verdict, &run, status)
        };
    }
    let report = ChaosReport {
        args,
        global,
        judging: began.elapsed(),
        planned: &planned,
        run: &run,
        losses: &losses,
        measures: &measures,
        verdict: &verdict,
        command_status,
        recorded,
    };
    report.write()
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
        out::note(
            &note_args,
            "interrupted: healing faults, then checking the operations so far; press Ctrl-C again to stop at once",
        );
    });
    Ok(interrupted)
}

struct PlayedRun {
    planned: PlannedRun,
    run: RecordedRun,
    /// The text of the cluster's recording, if the run is drawn and there is one.
    recorded: Option<String>,
    command_status: Option<ExitStatus>,
}

async fn plan_and_play(
    args: &Chaos,
    global: &GlobalArgs,
    planned: Option<PlannedRun>,
    setup: LiveSetup<'_>,
) -> Result<PlayedRun, CliError> {
    let control = setup.control.clone();
    let failed = |error: ControlError| CliError::new("chaos-failed", describe_error(error));
    let mut planned = match planned {
        Some(planned) => planned,
        None => PlannedRun::announce(
            args,
            global,
            ClusterConfig::fetch(&control).await.map_err(failed)?,
        )?,
    };
    let started = Instant::now();
    let traffic_before = control.traffic().await.map_err(failed)?;
    let ((mut run, command_status), traffic_at_first_fault) = {
        let mut traffic = None;
        let sampling = async {
            let first = planned.plan.steps.first().map_or(0, |step| step.at);
            tokio::time::sleep(Duration::from_micros(first)).await;
            traffic = control.traffic().await.ok().flatten();
            std::future::pending::<std::convert::Infallible>().await
        };
        let played = tokio::select! {
            played = play(global, &planned, setup) => played?,
            never = sampling => match never {},
        };
        (played, traffic)
    };
    if command_status.is_some() {
        let evidence = CommandEvidence {
            control: &control,
            store: planned.store.as_ref(),
            has_clients: args.clients() > 0,
            nodes: planned.plan.nodes,
            traffic_before,
            traffic_at_first_fault,
        };
        planned.gaps = evidence.collect(&mut run).await;
    }
    if let Some(store) = &mut planned.store {
        // The proxy sees bytes, and counts no messages.
        run.messages = None;
        // The cuts of the run may have revealed bypasses.
        match store_after(&control, &run).await {
            Ok(Some(latest)) => *store = latest,
            _ => {
                let why = "the control server does not answer".to_owned();
                run.final_state.not_observed.get_or_insert(why);
            }
        }
    }
    let recorded = match args.html {
        Some(_) => control
            .recorded_text(started.elapsed() + LEAD_TIME)
            .await
            .ok(),
        None => None,
    };
    Ok(PlayedRun {
        planned,
        run,
        recorded,
        command_status,
    })
}

/// Returns a prefix for the keys and the idempotency keys of this run. On a cluster with data it is random, so that the
/// run touches no existing keys, and repeats no idempotency key of an earlier run. On a new temporary cluster it is
/// empty.
fn prefix(launch: Option<&Launch>) -> Result<String, CliError> {
    let is_new = launch.is_some_and(|launch| launch.options.data_dir.is_none());
    match is_new {
        true => Ok(String::new()),
        false => {
            let drawn = random_seed()? & 0xff_ffff;
            Ok(format!("chaos-{drawn:06x}-"))
        }
    }
}

/// Says, after a second Ctrl-C, what the run leaves behind. A temporary cluster disappears, but the running cluster
/// keeps its faults and keys.
fn interrupt_message(
    is_temporary: bool,
    is_attached: bool,
    prefix: &str,
    global: &GlobalArgs,
) -> String {
    let [heal, revive, add] =
        ["heal", "revive", "add"].map(|name| CommandLine::for_cluster(global, name));
    let revive = revive.arg("all");
    let left = match (is_temporary, prefix) {
        (true, "") => String::new(),
        (true, prefix) => format!("; keys that begin with {prefix} remain in its --data-dir"),
        (false, prefix) if is_attached => format!("; keys that begin with {prefix} remain"),
        (false, prefix) => format!(
            "; faults may still be active (to end them: {heal}), nodes may be dead ({revive}) or removed \
        ({add}), and keys that begin with {prefix} remain"
        ),
    };
    format!("stopped without a verdict{left}")
}

struct LiveSetup<'a> {
    control: ControlClient,
    command: Option<(ClientCommand<'a>, StateFile)>,
    /// See [`prefix`].
    prefix: String,
    interrupted: CancellationToken,
}

async fn play(
    global: &GlobalArgs,
    planned: &PlannedRun,
    setup: LiveSetup<'_>,
) -> Result<(RecordedRun, Option<ExitStatus>), CliError> {
    let (log_args, progress_args) = (global.clone(), global.clone());
    let log: LogFn = Arc::new(move |line| out::note(&log_args, line));
    let live = LiveRun {
        plan: planned.plan.clone(),
        control: setup.control,
        prefix: setup.prefix,
        log,
        progress: Box::new(move |invoked, completed| {
            out::detail(
                &progress_args,
                &format!("{invoked} operations invoked, {completed} completed"),
            );
        }),
        interrupted: setup.interrupted,
    };
    let Some((command, state)) = setup.command else {
        let played = live.play().await;
        return Ok((
            played.map_err(|error| CliError::new("chaos-failed", error.to_string()))?,
            None,
        ));
    };
    let store = planned.store.as_ref();
    let mut command = command.direct(&state, store);
    if global.json {
        client_command::print_to_stderr(&mut command);
    }
    let (run, status) = command::play_under(&live, command).await?;
    Ok((run, Some(status)))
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
