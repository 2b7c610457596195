//! Runs the command on a fresh cluster, with or without the fault of a point.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures_util::future::LocalBoxFuture;
use tokio::process::Command;
use tokio::sync::RwLock;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::base::event::event_text::Lang;
use crate::base::secrets::mask_passwords;
use crate::base::types::NodeId;
use crate::hosts::engines::Servers;
use crate::hosts::process::{Guardian, OutputLog, describe_exit};
use crate::model::engine::{Caller, EngineError};
use crate::model::recording::Recorder;
use crate::model::wire::triggers::Trigger;
use crate::trials::grade::overload::{HEAVY_STALLS, measure_stalls};
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::harness::temporary_cluster::{BOOT_TIMEOUT, TemporaryCluster, poll_interval};
use crate::trials::sweep::point::Point;
use crate::trials::sweep::run::{Ending, FaultedRun, Run, StoreFacts};
use crate::trials::sweep::traffic::{confirm_turns, has_turns};

const ATTEMPTS: usize = 3;
/// On a busy machine, races shift the turns of some runs. This also limits the runs without faults.
const ATTEMPTS_WITH_TURNS: usize = 6;
/// How long the proxy may need for the last bytes of a command that has ended.
const DRAIN_TIME: Duration = Duration::from_millis(200);
const BASELINE_LIMIT: Duration = Duration::from_secs(600);
const MIN_LIMIT: Duration = Duration::from_secs(30);
const MIN_ABSENCE: Duration = Duration::from_secs(2);
const RECORDING_BYTES: usize = 8 << 20;
/// How many of the command's last lines a report has: for a sweep, and for one point.
const OUTPUT_LINES: (usize, usize) = (12, 200);

/// What a sweep runs, and for how long. `E` is the caller's error.
pub(crate) struct SweepSetup<'a, E> {
    /// Starts a fresh cluster that has a leader.
    pub(crate) start: &'a dyn Fn(Recorder) -> LocalBoxFuture<'a, Result<TemporaryCluster, E>>,
    /// Returns the user's command as a client of that cluster.
    pub(crate) command: &'a dyn Fn(&TemporaryCluster) -> Command,
    /// The same for the command that precedes each run.
    pub(crate) before: &'a dyn Fn(&TemporaryCluster) -> Option<Command>,
    /// The user's servers, which all runs share.
    pub(crate) servers: Option<&'a Servers>,
    /// How long the store takes to replace its leader.
    pub(crate) failover: Duration,
    /// When a node returns, if the user has said so.
    pub(crate) absence: Option<Duration>,
    pub(crate) timeout: Option<Duration>,
    /// A sweep of one point reports more of the command's output.
    pub(crate) is_one_point: bool,
}

/// Why a run shows nothing about the command.
pub(crate) struct RunError {
    pub(crate) code: &'static str,
    pub(crate) message: String,
    pub(crate) hint: Option<&'static str>,
}

impl RunError {
    fn new(code: &'static str, message: impl Into<String>) -> RunError {
        RunError {
            code,
            message: message.into(),
            hint: None,
        }
    }
}

pub(crate) struct Runner<'a, E> {
    setup: SweepSetup<'a, E>,
    guardian: Arc<Guardian>,
    /// A run that goes alone holds this lock for writing.
    machine: RwLock<()>,
    stop: CancellationToken,
}

/// The run without faults, and the times that follow from it.
pub(crate) struct Baseline {
    pub(crate) run: Run,
    /// Whether two runs took the same turns. True without turns.
    pub(crate) is_repeatable: bool,
    pub(crate) absence: Duration,
    pub(crate) limit: Duration,
    /// How long that run took with its cluster.
    pub(crate) whole_run: Duration,
}

pub(crate) enum Outcome {
    Reached(Box<FaultedRun>),
    NotReached(Point, String),
}

impl<'a, E: From<RunError> + Into<String>> Runner<'a, E> {
    pub(crate) fn new(
        setup: SweepSetup<'a, E>,
        stop: CancellationToken,
    ) -> Result<Runner<'a, E>, E> {
        let guardian = Guardian::start()
            .map_err(|error| RunError::new("system", format!("cannot start a process: {error}")))?;
        Ok(Runner {
            setup,
            guardian,
            machine: RwLock::default(),
            stop,
        })
    }

    pub(crate) async fn stop(&self) {
        self.guardian.stop().await;
    }

    /// Returns `None` after an interruption.
    pub(crate) async fn baseline(&self) -> Result<Option<Baseline>, E> {
        let (mut earlier, mut is_repeatable) = (Vec::<Run>::new(), false);
        let mut whole_run = Duration::ZERO;
        // The first run on a shared server may leave data that changes the second.
        let least = if self.setup.servers.is_some() { 2 } else { 1 };
        while earlier.len() < least || (!is_repeatable && earlier.len() < ATTEMPTS_WITH_TURNS) {
            let began = Instant::now();
            let Some(mut run) = self.run_without_faults(earlier.len()).await? else {
                return Ok(None);
            };
            whole_run = began.elapsed();
            is_repeatable = (earlier.len() < least && !has_turns(&run.requests))
                || earlier
                    .iter()
                    .any(|first| confirm_turns(&first.requests, &mut run.requests));
            earlier.push(run);
        }
        let run = earlier.pop().expect("the loop has run once");
        let absence = self
            .setup
            .absence
            .unwrap_or(MIN_ABSENCE.max(2 * self.setup.failover));
        let limit = Duration::from_secs((MIN_LIMIT + absence + 10 * run.took).as_secs());
        Ok(Some(Baseline {
            absence,
            limit: self.setup.timeout.unwrap_or(limit),
            is_repeatable,
            whole_run,
            run,
        }))
    }

    /// Fails unless the command succeeds. `earlier` such runs have succeeded.
    async fn run_without_faults(&self, earlier: usize) -> Result<Option<Run>, E> {
        let limit = self.setup.timeout.unwrap_or(BASELINE_LIMIT);
        let mut run = self.run(None, limit).await;
        while !matches!(&run, Ok(Some(run)) if run.ending.is_success())
            && self.setup.servers.is_some_and(Servers::accept_refusals)
        {
            run = self.run(None, limit).await;
        }
        let run = run?;
        let Some(failed) = run.as_ref().filter(|run| !run.ending.is_success()) else {
            return Ok(run);
        };
        let lines: String = failed
            .output
            .iter()
            .map(|line| format!("\n    {line}"))
            .collect();
        if earlier > 0 && self.setup.servers.is_some() {
            let message = format!(
                "the test cannot be repeated: it succeeded once, and the next time, without any fault, {}{lines}",
                failed.ending
            );
            return Err(RunError {
                hint: Some(
                    "all runs share the server, so reset its data before each: --before COMMAND",
                ),
                ..RunError::new("not-repeatable", message)
            }
            .into());
        }
        let hint = if self.setup.servers.is_some() {
            "first make it pass through the proxy: cluster up --env NAME -- COMMAND; if it needs fresh data, add --before COMMAND"
        } else if earlier > 0 {
            "it succeeded before; the runs share the working directory, so look for files that one leaves"
        } else if has_turns(&failed.requests) {
            "first make it pass on a healthy cluster: cluster up … -- COMMAND; a sweep also delays the answer to each turn by 20 to 100 ms"
        } else {
            "first make it pass on a healthy cluster: cluster up … -- COMMAND"
        };
        let message = format!("without any fault, {}{lines}", failed.ending);
        Err(RunError {
            hint: Some(hint),
            ..RunError::new("command-failed", message)
        }
        .into())
    }

    /// Runs the command without faults again. It gets two attempts, since the first may clean up after an earlier run.
    pub(crate) async fn why_no_longer_passing(&self, baseline: &Baseline) -> Option<String> {
        let mut why = None;
        for _ in 0..2 {
            why = Some(match self.run(None, baseline.limit).await {
                Ok(run) => run
                    .filter(|run| !run.ending.is_success())?
                    .ending
                    .to_string(),
                Err(error) => error.into(),
            });
        }
        why
    }

    /// Returns `None` after an interruption.
    pub(crate) async fn try_point(&self, point: Point, baseline: &Baseline) -> Option<Outcome> {
        let requests = &baseline.run.requests;
        let is_turn = requests[point.request - 1].request.turn.is_some();
        // A statement has no values, and so none that are random.
        let is_sql = requests[point.request - 1].request.sql.is_some();
        let (mut why, mut goes_alone, mut is_exact) = (String::new(), false, is_sql);
        for attempt in 0..if is_turn {
            ATTEMPTS_WITH_TURNS
        } else {
            ATTEMPTS
        } {
            if is_turn {
                // Concurrent connections keep their own counts. A client that picks one at random keeps only the total.
                is_exact = attempt % 2 == 0;
            }
            let trigger = point.trigger(baseline, is_exact);
            let _turn = match goes_alone {
                true => (None, Some(self.machine.write().await)),
                false => (Some(self.machine.read().await), None),
            };
            let (run, stalled) = measure_stalls(self.run(Some(&trigger), baseline.limit)).await;
            why = match run {
                Err(error) => error.into(),
                // Nodes that get no CPU time elect no leader, and a correct client then gives up.
                Ok(Some(run))
                    if !run.ending.is_success()
                        && stalled >= HEAVY_STALLS
                        && self.setup.servers.is_none() =>
                {
                    goes_alone = true;
                    format!(
                        "{}, but the machine was too busy for the nodes; try again when it is idle",
                        run.ending
                    )
                }
                Ok(run) => match FaultedRun::new(point, run?, requests, baseline.absence) {
                    // A failure after a fault is evidence wherever the fault struck. A success is not.
                    Ok(run) if run.run.ending.is_success() && run.has_missed_point(requests) => {
                        is_exact = true;
                        "the sequence of turns before the fault differed from the run without faults; give the command one connection at a time, or try --jobs 1".to_owned()
                    }
                    Ok(run) => return Some(Outcome::Reached(Box::new(run))),
                    Err(run) if run.ending.is_success() => {
                        // A statement may name a table that is new in each run.
                        is_exact &= !is_sql;
                        "the command sent other requests than without faults, or removed the trigger with heal".to_owned()
                    }
                    Err(run) => format!(
                        "before the fault, {}{}; the runs share the working directory{}, so look for {} that one leaves",
                        run.ending,
                        run.output
                            .last()
                            .map_or(String::new(), |line| format!(" after {line:?}")),
                        if self.setup.servers.is_some() {
                            " and the server"
                        } else {
                            ""
                        },
                        if self.setup.servers.is_some() {
                            "data"
                        } else {
                            "files"
                        },
                    ),
                },
            };
        }
        Some(Outcome::NotReached(point, why))
    }

    async fn run(&self, trigger: Option<&Trigger>, limit: Duration) -> Result<Option<Run>, E> {
        let recorder = Recorder::new(RECORDING_BYTES, |event| Lang::En.sentence(event));
        let booting = (self.setup.start)(recorder);
        let Some(cluster) = self.stop.run_until_cancelled(booting).await.transpose()? else {
            return Ok(None);
        };
        let run = self
            .stop
            .run_until_cancelled(self.run_on(&cluster, trigger, limit))
            .await;
        cluster.stop().await;
        run.transpose()
    }

    fn masked(&self, lines: Vec<String>) -> Vec<String> {
        // A report would show a tab as an escape.
        let lines = lines.iter().map(|line| line.replace('\t', " "));
        match self.setup.servers.map(Servers::secrets) {
            Some(secrets) => lines.map(|line| secrets.mask(&line)).collect(),
            None => lines.map(|line| mask_passwords(&line)).collect(),
        }
    }

    async fn run_before(&self, cluster: &TemporaryCluster) -> Result<(), RunError> {
        let Some(command) = (self.setup.before)(cluster) else {
            return Ok(());
        };
        let cannot_start = |error| RunError::new("system", format!("cannot run --before: {error}"));
        let mut process = self.guardian.spawn(command).map_err(cannot_start)?;
        let (output, source) = (OutputLog::default(), NodeId::nth(1));
        output.capture(&source, "", &mut process);
        let ended = timeout(BASELINE_LIMIT, process.program_exited()).await;
        process.kill().await;
        let what = match ended {
            Ok(status) if status.success() => return Ok(()),
            Ok(status) => describe_exit(status),
            Err(_) => format!(
                "did not end within {}",
                humantime::format_duration(BASELINE_LIMIT)
            ),
        };
        let lines = self.masked(output.last_lines(&source, "", OUTPUT_LINES.0).await);
        let lines: String = lines.iter().map(|line| format!("\n    {line}")).collect();
        Err(RunError {
            hint: Some("it must succeed whatever the run before it has left"),
            ..RunError::new(
                "before-failed",
                format!("the command of --before {what}{lines}"),
            )
        })
    }

    async fn run_on(
        &self,
        cluster: &TemporaryCluster,
        trigger: Option<&Trigger>,
        limit: Duration,
    ) -> Result<Run, E> {
        let not_ready = |_| {
            RunError::new(
                "boot-failed",
                "the cluster did not settle on its first leader",
            )
        };
        timeout(BOOT_TIMEOUT, let_first_node_lead(cluster))
            .await
            .map_err(not_ready)?;
        let (core, store) = (cluster.host().core(), cluster.host().store());
        self.run_before(cluster).await?;
        let armed = trigger
            .map(|trigger| core.arm_for_seen_request(trigger.clone()))
            .transpose();
        let armed = armed.map_err(|error| RunError::new("unsupported", error.to_string()))?;
        core.net.requests().begin_log();
        let command = (self.setup.command)(cluster);
        let began = Instant::now();
        let process = self.guardian.spawn(command);
        let mut process = process
            .map_err(|error| RunError::new("system", format!("cannot run the command: {error}")))?;
        let (output, source) = (OutputLog::default(), NodeId::nth(1));
        output.capture(&source, "", &mut process);
        let ending = timeout(limit, process.program_exited())
            .await
            .map_or(Ending::TimedOut(limit), Ending::Exited);
        let (took, ended_at) = (began.elapsed(), SystemTime::now());
        process.kill().await;
        let ours = || {
            let mut triggers = core.net.requests().triggers().into_iter();
            triggers.find(|state| armed.as_ref().is_some_and(|armed| armed.name == state.name))
        };
        if store.is_some() && ours().is_none_or(|state| state.fired.is_none()) {
            sleep(DRAIN_TIME).await;
        }
        if let Some(error) = ours().and_then(|state| state.error) {
            return Err(RunError::new(
                "refused",
                format!("the fault could not be injected: {error}"),
            )
            .into());
        }
        let lines = if self.setup.is_one_point {
            OUTPUT_LINES.1
        } else {
            OUTPUT_LINES.0
        };
        if trigger.is_none() {
            // This looks for bypasses now, and the store then lists them.
            let _ = cluster.host().check_links().await;
        }
        if core.net.requests().unwatched().not_accepted > 0 {
            return Err(RunError {
                hint: Some("start it again"),
                ..RunError::new("server-down", "your server stopped accepting connections")
            }
            .into());
        }
        let store = store_facts(cluster);
        if let Some(bypass) = store.bypasses.first()
            && trigger.is_some_and(|trigger| trigger.fault.affects_node())
        {
            let message = format!("the fault may have missed a part of the node: {bypass}");
            return Err(RunError::new("refused", message).into());
        }
        Ok(Run {
            requests: core.net.requests().log(),
            unwatched: core.net.requests().unwatched(),
            store,
            ended_at,
            output: self.masked(output.last_lines(&source, "", lines).await),
            recording: cluster
                .recording(trigger.is_some() && !ending.is_success())
                .await,
            trigger: armed.map(|armed| armed.name),
            ending,
            took,
        })
    }
}

fn store_facts(cluster: &TemporaryCluster) -> StoreFacts {
    let host = cluster.host();
    let promise = host.store().map_or_else(
        || host.info().mode.mode().promise(false),
        |store| store.promise,
    );
    StoreFacts {
        nodes: host.desired_states(),
        subject: host.subject(),
        reads_postgres: host.reads_postgres(),
        bypasses: host.store().map(|store| store.bypasses).unwrap_or_default(),
        promises_no_lost_acks: promise.no_lost_acks,
        lost_writes: host.lost_writes().count,
    }
}

/// Waits until all nodes follow one leader: the first node, if the store can transfer the leadership.
async fn let_first_node_lead(cluster: &TemporaryCluster) {
    let (first, store) = (&cluster.state.nodes[0].id, cluster.host().store());
    let (began, mut can_transfer) = (Instant::now(), true);
    loop {
        if let Ok(status) = cluster.control.status().await
            && let observed = ClusterObservation::of(&status, store.as_ref())
            && observed.why_incomplete().is_none()
            && observed.agrees_on_leader()
        {
            if !can_transfer || observed.leader().is_none_or(|leader| leader.id == *first) {
                return;
            }
            let transferred = cluster
                .host()
                .transfer(&Caller::default(), Some(first.clone()))
                .await;
            can_transfer = !matches!(transferred, Err(EngineError::Unsupported(_)));
        }
        sleep(poll_interval(began)).await;
    }
}
