//! Runs the command once on a cluster of its own, with or without the fault of a point.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::process::Command;
use tokio::sync::RwLock;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::base::debug_log::OrLog;
use crate::base::error_code::ErrorCode;
use crate::base::event::event_text::Lang;
use crate::external::launch::Launch;
use crate::external::points::attempt::ATTEMPTS_WITH_TURNS;
use crate::external::points::command::Running;
use crate::external::points::data::RunData;
use crate::external::points::errors::StatedError;
use crate::external::points::run::{Run, RunError, StoreFacts};
use crate::external::points::schedule::{Budget, MIN_LIMIT, Progress};
use crate::external::points::traffic::{confirm_turns, has_turns};
use crate::external::points::urls::UrlForms;
use crate::external::servers::Servers;
use crate::hosts::cluster::StartError;
use crate::model::engine::{Caller, EngineError};
use crate::model::recording::Recorder;
use crate::model::wire::pace::NO_VERDICT;
use crate::model::wire::triggers::Trigger;
use crate::os::process::Guardian;
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::harness::temporary_cluster::{
    BOOT_TIMEOUT, Booting, TemporaryCluster, poll_interval,
};

/// How long the proxy may need for the last bytes of a command that has ended.
const DRAIN_TIME: Duration = Duration::from_millis(200);
const MIN_ABSENCE: Duration = Duration::from_secs(2);
const RECORDING_BYTES: usize = 8 << 20;

/// Returns a command of the user as a client of a cluster.
pub(crate) type ClientOf<'a> = Box<dyn Fn(&TemporaryCluster) -> Command + 'a>;

/// What runs, and for how long.
pub(crate) struct RunSetup<'a> {
    pub(crate) launch: &'a Launch,
    /// Starts a cluster that has a leader.
    pub(crate) boot: fn(Launch) -> Booting<'static>,
    pub(crate) command: ClientOf<'a>,
    /// The command that precedes each run.
    pub(crate) before: Option<ClientOf<'a>>,
    /// When a node returns, if the user has said so.
    pub(crate) absence: Option<Duration>,
    pub(crate) timeout: Option<Duration>,
    pub(crate) budget: Budget,
    /// A trial of one point reports more of the command's output.
    pub(crate) is_one_point: bool,
}

pub(crate) struct Runner<'a> {
    pub(crate) setup: RunSetup<'a>,
    guardian: Arc<Guardian>,
    /// A run that goes alone holds this lock for writing.
    pub(super) machine: RwLock<()>,
    pub(crate) interrupted: CancellationToken,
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

impl<'a> Runner<'a> {
    pub(crate) fn new(
        setup: RunSetup<'a>,
        interrupted: CancellationToken,
    ) -> Result<Runner<'a>, StartError> {
        let guardian = Guardian::start()
            .map_err(|error| RunError::system("cannot start a process", &error))?;
        Ok(Runner {
            setup,
            guardian,
            machine: RwLock::default(),
            interrupted,
        })
    }

    pub(crate) fn data(&self) -> RunData {
        RunData::of(self.setup.launch)
    }

    pub(crate) async fn stop(&self) {
        self.guardian.stop().await;
    }

    /// Runs the command without faults, and changes `urls` until that succeeds. Returns `None` after an interruption.
    pub(crate) async fn baseline_with(
        &self,
        urls: &UrlForms,
        progress: &dyn Progress,
    ) -> Result<Option<Baseline>, RunError> {
        loop {
            match self.baseline().await {
                Ok(baseline) => return Ok(baseline),
                Err(error) => urls.change_after(error, self.setup.budget, progress)?,
            }
        }
    }

    /// Returns `None` after an interruption.
    async fn baseline(&self) -> Result<Option<Baseline>, RunError> {
        let (mut earlier, mut is_repeatable) = (Vec::<Run>::new(), false);
        let mut whole_run = Duration::ZERO;
        let least = self.data().runs_without_faults();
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
            if self.setup.budget.is_spent() {
                // No point follows, so the turns raise no doubt of their own.
                is_repeatable = true;
                break;
            }
        }
        let run = earlier.pop().expect("the loop has run once");
        let two_failovers = 2 * self.setup.launch.failover();
        let absence = self.setup.absence.unwrap_or(MIN_ABSENCE.max(two_failovers));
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
    async fn run_without_faults(&self, earlier: usize) -> Result<Option<Run>, RunError> {
        let limit = self
            .setup
            .timeout
            .unwrap_or(self.setup.budget.first_limit());
        let mut run = self.run(None, limit).await;
        while !matches!(&run, Ok(Some(run)) if run.ending.is_success())
            && self
                .setup
                .launch
                .servers()
                .is_some_and(Servers::accept_refusals)
        {
            run = self.run(None, limit).await;
        }
        match run? {
            Some(run) if !run.ending.is_success() => {
                Err(self.data().failure_without_faults(&run, earlier))
            }
            run => Ok(run),
        }
    }

    /// Runs the command without faults again. It gets two attempts, since the first may clean up after an earlier run.
    pub(crate) async fn why_no_longer_passing(&self, baseline: &Baseline) -> Option<String> {
        let mut why = None;
        for _ in 0..2 {
            if self.setup.budget.is_spent() {
                return None;
            }
            why = Some(match self.run(None, baseline.limit).await {
                Ok(Some(run)) if !run.ending.is_success() => run.failure(),
                Ok(_) => return None,
                Err(error) => error.to_string(),
            });
        }
        why
    }

    /// Runs the command once. Returns `None` after an interruption.
    pub(super) async fn run(
        &self,
        trigger: Option<&Trigger>,
        limit: Duration,
    ) -> Result<Option<Run>, RunError> {
        let (mut launch, stop) = (self.setup.launch.clone(), &self.interrupted);
        let words = Lang::En.recorded_words(launch.options.mode, launch.options.raft);
        launch.options.recorder = Some(Recorder::new(RECORDING_BYTES, words));
        let booting = (self.setup.boot)(launch);
        let Some(cluster) = stop.run_until_cancelled(booting).await.transpose()? else {
            return Ok(None);
        };
        let running = async {
            let run = Box::pin(self.run_on(&cluster, trigger, limit));
            let run = cluster.control.unless_time_stops(0, run).await;
            run.unwrap_or_else(|| {
                Err(RunError::new(
                    ErrorCode::TimeStopped,
                    NO_VERDICT.to_owned(),
                    None,
                ))
            })
        };
        let run = stop.run_until_cancelled(running).await;
        cluster.stop().await;
        run.transpose()
    }

    async fn run_before(&self, cluster: &TemporaryCluster) -> Result<(), RunError> {
        let Some(before) = &self.setup.before else {
            return Ok(());
        };
        let running = Running::start(&self.guardian, before(cluster), "the command of --before")?;
        let (limit, mask) = (self.setup.budget.first_limit(), |line: &str| {
            self.setup.launch.mask(line)
        });
        let hint = "it must succeed whatever the run before it has left";
        running
            .succeed(limit, &mask, ErrorCode::BeforeFailed, hint)
            .await
    }

    async fn run_on(
        &self,
        cluster: &TemporaryCluster,
        trigger: Option<&Trigger>,
        limit: Duration,
    ) -> Result<Run, RunError> {
        let settled = timeout(BOOT_TIMEOUT, let_first_node_lead(cluster)).await;
        if settled.is_err() {
            let message = "the cluster did not settle on its first leader".to_owned();
            return Err(RunError::new(ErrorCode::BootFailed, message, None));
        }
        let (core, subject) = (cluster.host().core(), cluster.host().subject());
        self.run_before(cluster).await?;
        let unsupported =
            |error: EngineError| RunError::new(ErrorCode::Unsupported, error.to_string(), None);
        let armed = trigger.map(|trigger| core.arm_for_seen_request(trigger.clone()));
        let armed = armed.transpose().map_err(unsupported)?;
        core.net.requests().begin_log();
        let command = (self.setup.command)(cluster);
        let began = Instant::now();
        let running = Running::start(&self.guardian, command, "the command")?;
        let ending = running.ending(limit).await?;
        let (took, ended_at) = (began.elapsed(), SystemTime::now());
        running.process.kill().await;
        let ours = || {
            let mut triggers = core.net.requests().triggers().into_iter();
            triggers.find(|state| armed.as_ref().is_some_and(|armed| armed.name == state.name))
        };
        if subject.is_behind_gateway() && ours().is_none_or(|state| state.fired.is_none()) {
            sleep(DRAIN_TIME).await;
        }
        if let Some(error) = ours().and_then(|state| state.error) {
            let message = format!("the fault could not be injected: {error}");
            return Err(RunError::new(ErrorCode::Refused, message, None));
        }
        if trigger.is_none() {
            // This looks for bypasses now, and the store then lists them.
            cluster.host().check_links().await.or_log("check the links");
        }
        if core.net.requests().unwatched().not_accepted > 0 {
            let message = "your server stopped accepting connections".to_owned();
            return Err(RunError::failed(
                ErrorCode::ServerDown,
                message,
                "start it again",
            ));
        }
        let store = store_facts(cluster);
        if let Some(bypass) = store.bypasses.first()
            && trigger.is_some_and(|trigger| trigger.fault.affects_node())
        {
            let message = format!("the fault may have missed a part of the node: {bypass}");
            return Err(RunError::new(ErrorCode::Refused, message, None));
        }
        Ok(Run {
            requests: core.net.requests().log(),
            unwatched: core.net.requests().unwatched(),
            store,
            ended_at,
            error: match ending.is_success() {
                true => StatedError::find(&[], 0),
                false => {
                    running
                        .error(
                            &|line| self.setup.launch.mask(line),
                            self.setup.is_one_point,
                        )
                        .await
                }
            },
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
        protocol: host.protocol(),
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
