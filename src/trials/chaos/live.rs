//! Plays a plan on a running cluster.
//!
//! The clients and the nemesis run side by side until the schedule ends. The run then heals all faults, waits until the
//! cluster settles, reads every key, and deletes its keys again.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::OptionFuture;
use futures_util::{StreamExt, TryStreamExt, stream};
use tokio::task::{JoinError, JoinSet};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::base::task;
use crate::base::value::Key;
use crate::client::control::ControlClient;
use crate::model::plan::history_check::FINAL_READER;
use crate::model::plan::{Expect, Micros, Plan, PlanStep, TimedStep};
use crate::model::wire::subject::StoreUnderTest;
use crate::trials::chaos::client_schedule::ClientSchedule;
use crate::trials::chaos::clients::{self, RESPONSE_TIMEOUT, Workload};
use crate::trials::chaos::nemesis::Nemesis;
use crate::trials::chaos::run_facts::ISSUER;
use crate::trials::harness::cluster_driver::{ClusterDriver, OperationKind, OperationResult};
use crate::trials::harness::leader_search;
use crate::trials::harness::live::{LiveDriver, LiveError};
use crate::trials::harness::recorded_run::RecordedRun;
use crate::trials::harness::recorder::SharedRecorder;
use crate::trials::harness::settle::{FinalReader, record_final_state};

/// Receives one line for each thing that happens to the cluster.
pub(crate) type LogFn = Arc<dyn Fn(&str) + Send + Sync>;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

const MAX_RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

const CONCURRENT_DELETES: usize = 8;

/// How much of the time before the run its page shows.
const LEAD_TIME: Duration = Duration::from_secs(1);

/// A plan and the cluster to play it on.
pub(crate) struct LiveRun {
    pub plan: Arc<Plan>,
    pub control: ControlClient,
    /// Prefix of this run's keys, which keeps them apart from other keys in the same cluster.
    pub prefix: String,
    pub log: LogFn,
    /// Receives how many operations were invoked and how many completed.
    pub progress: Box<dyn Fn(usize, u64) + Send + Sync>,
    /// Ends the run early. The run still heals all faults and records its end.
    pub interrupted: CancellationToken,
    /// Whether the run gets a page, which needs the recording of the cluster.
    pub is_drawn: bool,
}

impl LiveRun {
    /// Plays the plan. If another client runs beside it, `load_ended` announces its end: the schedule ends with that
    /// client at the latest, and the cluster settles only after it. Also returns the recording of a run that is drawn.
    pub(crate) async fn play(
        &self,
        load_ended: Option<&CancellationToken>,
    ) -> Result<(RecordedRun, Option<String>), LiveError> {
        let started = Instant::now();
        let control = self.control.clone();
        let driver = LiveDriver::connect(control, ISSUER, RESPONSE_TIMEOUT).await?;
        let response_timeout = response_timeout(driver.store());
        let driver = driver.for_another_client(response_timeout)?;

        let keys = self.keys(load_ended.is_some());
        let workload = Arc::new(self.workload(&driver, keys, response_timeout));
        let messages_before = self.control.message_counts().await;
        let nemesis = Arc::new(Nemesis::new(
            &self.plan,
            driver.clone(),
            workload.recorder.clone(),
            self.log.clone(),
        ));

        self.run_schedule(&driver, &workload, &nemesis, load_ended)
            .await?;
        let schedule_end = driver.now().min(self.plan.until);
        // Messages after the schedule do not serve any client.
        let messages = self.control.message_counts().await;
        let messages = messages.ok().zip(messages_before.ok());

        self.heal(&driver, &nemesis).await;
        if let Some(ended) = load_ended.filter(|ended| !ended.is_cancelled()) {
            (self.log)("waiting until the command ends");
            ended.cancelled().await;
        }

        let mut run = self.record_end(&driver, &workload, schedule_end).await;
        run.messages = messages.map(|(now, before)| now.since(before));

        // The deletes below can be lost too, and the page must not count what the verdict does not.
        let recording = self.recording_since(started).await;

        // An engine's many keys go with its temporary cluster.
        if run.is_shared || !driver.subject().is_behind_gateway() {
            self.remove_keys(&driver, &run.keys, workload.operation_timeout())
                .await;
        }
        Ok((run, recording))
    }

    /// Only the page uses the recording, so a failure to fetch it must not cost the verdict.
    async fn recording_since(&self, started: Instant) -> Option<String> {
        if !self.is_drawn {
            return None;
        }

        let span = started.elapsed() + LEAD_TIME;
        self.control.recorded_text(span).await.ok()
    }

    /// Returns the keys that the run writes and reads back.
    fn keys(&self, has_command: bool) -> Vec<String> {
        // Without operations there is nothing to read back, and all traffic of clients is then the command's.
        let has_only_faults = self.plan.steps.iter().all(is_fault);
        if has_only_faults && has_command {
            return Vec::new();
        }

        let numbers = 0..self.plan.scale.keys;
        numbers
            .map(|number| format!("{}k{number}", self.prefix))
            .collect()
    }

    fn workload(
        &self,
        driver: &LiveDriver,
        keys: Vec<String>,
        response_timeout: Duration,
    ) -> Workload {
        // Clients that are kept from the majority would make an available store look unavailable.
        let starts_at_leader =
            driver.subject().is_behind_gateway() && self.plan.expect != Expect::Available;

        let observer = &driver.observer;
        Workload {
            keys: keys.len(),
            prefix: self.prefix.clone(),
            response_timeout,
            first_home: starts_at_leader.then(|| leader_index(driver)),
            recorder: SharedRecorder::new(RecordedRun {
                started_at: observer.clock.started_at(),
                keys,
                nodes: observer.nodes().into_iter().map(|node| node.id).collect(),
                first_leader: observer.leader(),
                // Only a cluster of its own needs no prefix.
                is_shared: !self.prefix.is_empty(),
                ..RecordedRun::default()
            }),
        }
    }

    /// Heals the faults that the schedule has left, and says what the run waits for next.
    async fn heal(&self, driver: &LiveDriver, nemesis: &Arc<Nemesis>) {
        if driver.is_gone() {
            (self.log)("the cluster was taken down during the run");
            return;
        }
        if driver.subject().has_operator() {
            (self.log)("waiting until the cluster settles");
            return;
        }

        let limit = driver
            .store()
            .timers()
            .map(|timers| timers.settle_ms / 1000);
        let limit = limit.map(|seconds| format!(" (this can take {seconds} s)"));
        (self.log)(&format!(
            "all faults are healed; waiting until the cluster settles{}",
            limit.unwrap_or_default()
        ));
        nemesis.heal_all().await;
    }

    /// Waits until the cluster settles. Returns the run with its final state and its events.
    async fn record_end(
        &self,
        driver: &LiveDriver,
        workload: &Workload,
        schedule_end: Micros,
    ) -> RecordedRun {
        let mut recorder = workload.recorder.take();
        recorder.run.schedule_end = schedule_end;
        recorder.run.final_state.is_interrupted = self.interrupted.is_cancelled();

        let reader = FinalReader {
            process: FINAL_READER,
            reads_every_node: matches!(
                self.plan.expect,
                Expect::ReadYourWrites | Expect::MonotonicReads | Expect::Eventual
            ),
        };
        record_final_state(driver, &mut recorder, self.plan.mode, reader).await;

        let mut run = recorder.run;
        if run.final_state.not_converged.is_some()
            && let Ok(status) = self.control.status().await
            && let Some(fault) = status.faults.first()
        {
            // Healing has failed, or someone else has injected it since.
            let why = format!("a fault is still active: {}", fault.description);
            run.final_state.not_observed = Some(why);
        }

        run.events = driver.events().await;
        run
    }

    /// Deletes the keys of the run. Gives up once no node has deleted one of them within `limit`.
    async fn remove_keys(&self, driver: &LiveDriver, keys: &[String], limit: Duration) {
        let keys = stream::iter(keys.to_vec()).map(Ok);
        let removed = keys.try_for_each_concurrent(CONCURRENT_DELETES, |key| {
            remove_key(driver, Key::new(&key), limit)
        });

        if removed.await.is_err() && !self.prefix.is_empty() {
            let prefix = &self.prefix;
            (self.log)(&format!(
                "no node accepts deletes, so keys that begin with {prefix} may remain"
            ));
        }
    }

    /// Runs the clients and the nemesis until the schedule is over or the run is interrupted.
    async fn run_schedule(
        &self,
        driver: &LiveDriver,
        workload: &Arc<Workload>,
        nemesis: &Arc<Nemesis>,
        load_ended: Option<&CancellationToken>,
    ) -> Result<(), LiveError> {
        let stop = self.interrupted.child_token();
        let mut clients = self.spawn_clients(driver, workload, &stop)?;
        let faults = self.plan.steps.iter().filter(|timed| is_fault(timed));
        let nemesis = task::spawn(
            nemesis
                .clone()
                .play(faults.cloned().collect(), stop.clone()),
        );

        let schedule = async {
            self.await_clients(&mut clients, workload).await;

            // Beside a command, there may be no clients of our own to fill the time.
            if load_ended.is_some() {
                let rest = self.plan.until.saturating_sub(driver.now());
                stop.run_until_cancelled(driver.advance(rest)).await;
            }
        };
        tokio::select! {
            () = schedule => {}
            Some(()) = OptionFuture::from(load_ended.map(CancellationToken::cancelled)) => {}
            () = driver.observer.gone.cancelled() => {}
        }

        stop.cancel();
        // Stopped clients still record which operations they skipped.
        while let Some(ended) = clients.join_next().await {
            note_panic(ended, workload);
        }
        note_panic(nemesis.await, workload);
        Ok(())
    }

    fn spawn_clients(
        &self,
        driver: &LiveDriver,
        workload: &Arc<Workload>,
        stop: &CancellationToken,
    ) -> Result<JoinSet<()>, LiveError> {
        let mut clients = JoinSet::new();
        for (client, schedule) in ClientSchedule::all_of(&self.plan).into_iter().enumerate() {
            let driver = driver.for_another_client(workload.response_timeout)?;
            clients.spawn(clients::play(
                workload.clone(),
                driver,
                client,
                schedule,
                stop.clone(),
            ));
        }
        Ok(clients)
    }

    /// Waits until all clients are done or their time is over, and reports the progress meanwhile.
    async fn await_clients(&self, clients: &mut JoinSet<()>, workload: &Workload) {
        // An operation that is in progress at the end may take as long as any other.
        let limit = Duration::from_micros(self.plan.until)
            + workload.operation_timeout()
            + workload.response_timeout;

        let all_done = async {
            while !clients.is_empty() {
                match timeout(PROGRESS_INTERVAL, clients.join_next()).await {
                    Ok(ended) => note_panic(ended.unwrap_or(Ok(())), workload),
                    Err(_) => {
                        let (invoked, answered) = counts(&workload.recorder);
                        (self.progress)(invoked, answered);
                    }
                }
            }
        };
        // The caller stops the clients that are still busy.
        let _ = timeout(limit, all_done).await;
    }
}

/// Keeps a run from a pass if one of its clients or its nemesis has panicked, because a part of it is then missing.
fn note_panic(ended: Result<(), JoinError>, workload: &Workload) {
    if let Err(error) = ended {
        let state = &mut workload.recorder.lock().run.final_state;
        state.not_observed = Some(format!("chaos itself has failed: {error}"));
    }
}

/// A client of an engine waits for about one failover.
fn response_timeout(store: &StoreUnderTest) -> Duration {
    let failover = Duration::from_millis(store.timers().unwrap_or_default().failover_ms);
    failover.clamp(RESPONSE_TIMEOUT, MAX_RESPONSE_TIMEOUT)
}

/// Returns the index of the leader, or 0 without one.
fn leader_index(driver: &LiveDriver) -> usize {
    let leader = driver.observer.leader();
    let index = leader.and_then(|leader| driver.observer.index_of(leader.as_str()));
    index.unwrap_or(0)
}

/// No node deleted a key in time.
struct NotDeleted;

/// Deletes a key at the leader, or else at the other nodes in turn.
async fn remove_key(driver: &LiveDriver, key: Key, limit: Duration) -> Result<(), NotDeleted> {
    let end = driver.now() + limit.as_micros() as Micros;
    let mut index = leader_index(driver);

    while driver.now() < end && !driver.is_gone() {
        let node = driver.observer.node(index).ok_or(NotDeleted)?;
        match driver.execute(&node.id, &key, &OperationKind::Delete).await {
            OperationResult::Applied(_) | OperationResult::NotFound => return Ok(()),
            _ => index += 1,
        }
        tokio::time::sleep(leader_search::RETRY_PAUSE).await;
    }
    Err(NotDeleted)
}

/// Returns how many operations were invoked, and how many completed with a known outcome.
fn counts(recorder: &SharedRecorder) -> (usize, u64) {
    let recorder = recorder.lock();
    let operations = &recorder.run.operations;
    let answered = operations
        .iter()
        .filter(|operation| operation.is_answered());
    (operations.len(), answered.count() as u64)
}

fn is_fault(timed: &TimedStep) -> bool {
    !matches!(timed.step, PlanStep::Invoke { .. })
}
