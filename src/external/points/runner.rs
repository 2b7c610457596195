//! Runs the command once on a cluster of its own, with or without the fault of a point.
//!
//! A run boots the cluster, runs `--before`, arms the trigger of the point, and then runs the command while the proxy
//! logs its requests. A run that can show nothing about the command ends in a [`RunError`].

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
use crate::external::points::command::Running;
use crate::external::points::data::RunData;
use crate::external::points::errors::StatedError;
use crate::external::points::run::{Ending, Run, RunError, StoreFacts};
use crate::external::points::schedule::Budget;
use crate::external::servers::bypasses::DirectConnections;
use crate::hosts::cluster::requests::RequestWatch;
use crate::model::host::{Caller, HostError};
use crate::model::recording::Recorder;
use crate::model::wire::pace::NO_VERDICT;
use crate::model::wire::triggers::{Trigger, TriggerState};
use crate::os::process::Guardian;
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::harness::temporary_cluster::{
    BOOT_TIMEOUT, Booting, TemporaryCluster, poll_interval,
};

/// How long the proxy may need for the last bytes of a command that has ended.
const DRAIN_TIME: Duration = Duration::from_millis(200);
const RECORDING_BYTES: usize = 8 << 20;
/// A run gives no verdict if the time of its cluster has been stopped even once.
const ALLOWED_TIME_STOPS: u64 = 0;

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
    /// How long a fault lasts, if the user has said so.
    pub(crate) absence: Option<Duration>,
    pub(crate) timeout: Option<Duration>,
    pub(crate) budget: Budget,
    /// A trial of one point reports more of the command's output.
    pub(crate) is_one_point: bool,
}

pub(crate) struct Runner<'a> {
    pub(crate) setup: RunSetup<'a>,
    guardian: Arc<Guardian>,
    /// Each run holds this lock for reading. One that needs the machine for itself holds it for writing.
    pub(super) machine: RwLock<()>,
    pub(crate) interrupted: CancellationToken,
}

impl<'a> Runner<'a> {
    pub(crate) fn new(
        setup: RunSetup<'a>,
        interrupted: CancellationToken,
    ) -> Result<Runner<'a>, RunError> {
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

    /// Runs the command once. Returns `None` after an interruption.
    pub(super) async fn run(
        &self,
        trigger: Option<&Trigger>,
        limit: Duration,
    ) -> Result<Option<Run>, RunError> {
        let mut launch = self.setup.launch.clone();
        let words = Lang::En.recorded_words(launch.options.mode, launch.options.raft);
        launch.options.recorder = Some(Recorder::new(RECORDING_BYTES, words));

        let booting = (self.setup.boot)(launch);
        let booted = self.interrupted.run_until_cancelled(booting).await;
        let Some(cluster) = booted.transpose()? else {
            return Ok(None);
        };

        let running = async {
            let run = Box::pin(self.run_on(&cluster, trigger, limit));
            let run = cluster
                .control
                .unless_time_stops(ALLOWED_TIME_STOPS, run)
                .await;
            run.ok_or_else(|| RunError::new(ErrorCode::TimeStopped, NO_VERDICT.to_owned(), None))?
        };
        let run = self.interrupted.run_until_cancelled(running).await;

        cluster.stop().await;
        run.transpose()
    }

    async fn run_on(
        &self,
        cluster: &TemporaryCluster,
        trigger: Option<&Trigger>,
        limit: Duration,
    ) -> Result<Run, RunError> {
        settle(cluster).await?;
        self.run_before(cluster).await?;

        let watch = request_watch(cluster);
        let trigger_name = trigger.map(|trigger| arm(cluster, trigger)).transpose()?;
        watch.begin_log();

        // Only a run without faults looks for connections past the proxy.
        let direct = match (self.setup.launch.servers(), trigger) {
            (Some(servers), None) => Some(DirectConnections::watch(servers)),
            _ => None,
        };

        let command = (self.setup.command)(cluster);
        let began = Instant::now();
        let running = Running::start(&self.guardian, command, "the command")?;
        let ending = running.ending(limit).await?;
        let took = began.elapsed();
        let ended_at = SystemTime::now();
        running.process.kill().await;

        drain_proxy(cluster, trigger_name.as_deref()).await;
        check_injection(cluster, trigger_name.as_deref())?;
        let store = inspect_store(cluster, trigger).await?;

        let keeps_recording = trigger.is_some() && !ending.is_success();
        Ok(Run {
            requests: watch.log(),
            unwatched: watch.unwatched(),
            direct_connections: direct.map_or(0, DirectConnections::count),
            error: self.stated_error(&running, ending).await,
            recording: cluster.recording(keeps_recording).await,
            trigger: trigger_name,
            store,
            ending,
            ended_at,
            took,
        })
    }

    async fn run_before(&self, cluster: &TemporaryCluster) -> Result<(), RunError> {
        let Some(before) = &self.setup.before else {
            return Ok(());
        };
        let running = Running::start(&self.guardian, before(cluster), "the command of --before")?;

        let limit = self.setup.budget.first_limit();
        let mask = |line: &str| self.setup.launch.mask(line);
        let hint = "it must succeed whatever the run before it has left";
        running
            .succeed(limit, &mask, ErrorCode::BeforeFailed, hint)
            .await
    }

    async fn stated_error(&self, running: &Running, ending: Ending) -> StatedError {
        if ending.is_success() {
            return StatedError::find(&[], 0);
        }

        let mask = |line: &str| self.setup.launch.mask(line);
        running.error(&mask, self.setup.is_one_point).await
    }
}

fn request_watch(cluster: &TemporaryCluster) -> &Arc<RequestWatch> {
    cluster.host().core().net.requests()
}

/// Returns the name of the armed trigger.
fn arm(cluster: &TemporaryCluster, trigger: &Trigger) -> Result<String, RunError> {
    match cluster.host().core().arm_for_seen_request(trigger.clone()) {
        Ok(armed) => Ok(armed.name),
        Err(error) => Err(RunError::new(
            ErrorCode::Unsupported,
            error.to_string(),
            None,
        )),
    }
}

fn trigger_state(cluster: &TemporaryCluster, name: Option<&str>) -> Option<TriggerState> {
    let triggers = request_watch(cluster).triggers();
    triggers
        .into_iter()
        .find(|state| Some(&*state.name) == name)
}

/// Waits for requests that the command has sent just before its end, unless our trigger has already fired.
async fn drain_proxy(cluster: &TemporaryCluster, trigger_name: Option<&str>) {
    let has_fired = trigger_state(cluster, trigger_name).is_some_and(|state| state.fired.is_some());

    if cluster.host().subject().is_behind_gateway() && !has_fired {
        sleep(DRAIN_TIME).await;
    }
}

fn check_injection(cluster: &TemporaryCluster, trigger_name: Option<&str>) -> Result<(), RunError> {
    if let Some(error) = trigger_state(cluster, trigger_name).and_then(|state| state.error) {
        let message = format!("the fault could not be injected: {error}");
        return Err(RunError::new(ErrorCode::Refused, message, None));
    }
    Ok(())
}

/// Returns the facts about the store after a run. Fails if a server was down, or the fault may have been incomplete.
async fn inspect_store(
    cluster: &TemporaryCluster,
    trigger: Option<&Trigger>,
) -> Result<StoreFacts, RunError> {
    if trigger.is_none() {
        // This looks for bypasses now, and the store then lists them.
        cluster.host().check_links().await.or_log("check the links");
    }
    check_servers_accept(cluster)?;

    let store = store_facts(cluster);
    if let Some(trigger) = trigger {
        check_fault_reach(trigger, &store)?;
    }
    Ok(store)
}

/// Fails if a user's server did not accept a connection of the proxy. The command then met a fault that is not ours.
fn check_servers_accept(cluster: &TemporaryCluster) -> Result<(), RunError> {
    let not_accepted = request_watch(cluster).unwatched().not_accepted;
    if not_accepted > 0 {
        let message = "your server stopped accepting connections".to_owned();
        return Err(RunError::failed(
            ErrorCode::ServerDown,
            message,
            "start it again",
        ));
    }
    Ok(())
}

fn check_fault_reach(trigger: &Trigger, store: &StoreFacts) -> Result<(), RunError> {
    if let Some(bypass) = store.bypasses.first()
        && trigger.fault.affects_node()
    {
        let message = format!("the fault may have missed a part of the node: {bypass}");
        return Err(RunError::new(ErrorCode::Refused, message, None));
    }
    Ok(())
}

fn store_facts(cluster: &TemporaryCluster) -> StoreFacts {
    let host = cluster.host();
    StoreFacts {
        nodes: host.desired_states(),
        subject: host.subject(),
        protocol: host.protocol(),
        bypasses: host.store().bypasses().to_vec(),
        lost_writes: host.lost_writes().count,
    }
}

async fn settle(cluster: &TemporaryCluster) -> Result<(), RunError> {
    let settled = timeout(BOOT_TIMEOUT, let_first_node_lead(cluster)).await;
    settled.map_err(|_| {
        let message = "the cluster did not settle on its first leader".to_owned();
        RunError::new(ErrorCode::BootFailed, message, None)
    })
}

/// Waits until all nodes follow one leader: the first node, if the store can transfer the leadership. A client then
/// takes the same redirects in each run.
async fn let_first_node_lead(cluster: &TemporaryCluster) {
    let first = &cluster.state.nodes[0].id;
    let store = cluster.host().store();
    let began = Instant::now();
    let mut can_transfer = true;

    loop {
        if let Ok(status) = cluster.control.status().await
            && let observed = ClusterObservation::of(&status, &store)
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
            can_transfer = !matches!(transferred, Err(HostError::Unsupported(_)));
        }
        sleep(poll_interval(began)).await;
    }
}
