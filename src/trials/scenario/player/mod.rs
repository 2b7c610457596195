//! Plays a scenario step by step on a live or simulated cluster and records it.

mod always;
mod bad_answers;
mod faults;
mod operations;
mod pace;
mod schedules;
pub(super) mod stepper;
mod time;
mod triggers;

use std::ops::Range;
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::base::event::event_text::say;
use crate::base::types::{NodeId, Term};
use crate::model::faults::Fault;
use crate::model::faults::target::{self, Target, join};
use crate::model::plan::{AdminOperation, Micros};
use crate::model::wire::outcome::Outcome;
use crate::model::wire::time::TimePace;
use crate::model::wire::visible::Visible;
use crate::stores::{Badness, StoreClients};
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::cluster_observation::{ClusterObservation, Liveness, NodeObservation};
use crate::trials::harness::final_reads::readable_keys;
use crate::trials::harness::live::LiveDriver;
use crate::trials::harness::recorded_run::RecordedRun;
use crate::trials::harness::recorder::{OperationRecorder, SharedRecorder};
use crate::trials::harness::settle::{FinalReader, record_final_state};
use crate::trials::scenario::LogFn;
use crate::trials::scenario::check::CheckTable;
use crate::trials::scenario::claims::Claims;
use crate::trials::scenario::clients::{Kinds, Processes};
use crate::trials::scenario::conditions::{find_unmet, reads_only_at_leader};
use crate::trials::scenario::extras::{Script, StepExtras};
use crate::trials::scenario::failure::{Concern, Failure, Mismatch};
use crate::trials::scenario::findings::{Findings, ScheduleOutcome};
use crate::trials::scenario::format::{ConditionTable, Span};
use crate::trials::scenario::leaders::TermLeaders;
use crate::trials::scenario::player::always::Always;
use crate::trials::scenario::player::faults::StepFault;
use crate::trials::scenario::player::pace::{POLL_INTERVAL, Pace};
use crate::trials::scenario::player::schedules::Attempt;
use crate::trials::scenario::player::stepper::Reply;
use crate::trials::scenario::player::time::{PlayerTime, STRIDE};
use crate::trials::scenario::player::triggers::ArmedTrigger;
use crate::trials::scenario::script::{Narration, Scenario, Setup, Step, StepAction};
use crate::trials::scenario::selectors::Selectors;

/// A shorter measurement says little, because the election may have begun before the fault.
const MIN_FAILOVER: Micros = 250_000;
/// In a schedule, a shorter wait does not look at the nodes, which could make it several times as long.
const BRIEF_WAIT: Micros = 50_000;
/// The time that a write gets to reach followers which cannot be asked. The chapter's heartbeat takes 2 s.
const COPY_TIME: Micros = 3_000_000;
/// Programs with slow timers still give a request only about a second.
const MAX_SCALED_DELAY: Duration = Duration::from_millis(200);

#[derive(Debug)]
pub struct PlayedScenario {
    pub run: RecordedRun,
    pub steps: Vec<StepReport>,
    /// The step that did not go as written. The remaining steps were skipped.
    pub failed: Option<StepFailure>,
}

#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct StepReport {
    /// Line number in the scenario file.
    pub line: usize,
    /// When the step began, in milliseconds since the cluster was ready.
    pub at_ms: u64,
    pub what: String,
}

#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct StepFailure {
    /// Line number in the scenario file, or 0 for the end of the run.
    pub line: usize,
    pub what: String,
}

struct Player<'l, D> {
    driver: D,
    store_clients: Option<StoreClients>,
    recorder: SharedRecorder,
    setup: Setup,
    is_check: bool,
    /// A lesson asks its question after a wait, and a takeover at that moment would leave no choice right.
    waits_for_takeover: bool,
    pace: Pace,
    time: PlayerTime,
    /// When the latest action began, in the time of the nodes.
    action_began: Micros,
    processes: Processes,
    clients: Vec<(DropGuard, JoinHandle<Kinds>)>,
    /// What the clients of all nodes have sent. Those of a single node often show that it refuses them.
    asked: Kinds,
    served: Kinds,
    /// The line that demands one leader for each term, and the leaders since then.
    term_leaders: Option<(usize, TermLeaders)>,
    /// Whether the remembered leader or term has changed; `None` until this attempt remembers them.
    has_leader_changed: Option<bool>,
    /// The shortest measured failover.
    measured: Option<Micros>,
    /// When the last fault or operation began.
    acted_at: Micros,
    /// The process in the history. After an operation with an unknown outcome, the client continues
    /// as another process.
    process: usize,
    selectors: Selectors,
    active_faults: Vec<StepFault>,
    triggers: Vec<ArmedTrigger>,
    /// The operations that no step waits for.
    background: Vec<(DropGuard, JoinHandle<Outcome>)>,
    /// `None` outside schedules.
    attempt: Option<Attempt>,
    attempts: usize,
    /// The highest term in which a node was seen to lead.
    led_term: Term,
    claims: Claims,
    findings: Findings,
    latest: Option<ClusterObservation>,
    seed: u64,
    log: LogFn<'l>,
    /// The answer to the latest operation.
    reply: Option<Reply>,
    /// How many writes the cluster had lost before the first step. Conditions count from there.
    lost_before: u64,
    /// The `always` conditions that currently apply.
    always: Vec<Always>,
    steps: Vec<StepReport>,
}

struct StepError {
    /// The line of an earlier step whose demand lasts; `None` for the current step.
    line: Option<usize>,
    mismatch: Box<Mismatch>,
    /// No change of leader excuses it.
    is_final: bool,
    /// The step failed while it waited to begin, so what it says has not happened.
    is_before_action: bool,
}

impl StepError {
    /// Returns the error of a step that could not see what it needs.
    fn unobserved(why: String) -> StepError {
        Mismatch::from(why).unobserved().into()
    }
}

impl From<Mismatch> for StepError {
    fn from(mismatch: Mismatch) -> StepError {
        StepError {
            line: None,
            mismatch: Box::new(mismatch),
            is_final: false,
            is_before_action: false,
        }
    }
}

impl From<String> for StepError {
    fn from(message: String) -> StepError {
        Mismatch::from(message).into()
    }
}

fn summary(failure: &Failure) -> StepFailure {
    StepFailure {
        line: failure.line,
        what: failure.mismatch.what.clone(),
    }
}

/// Plays a scenario until `stop`. Then it heals all faults, waits until the cluster settles, and
/// reads every key, unless a check has its verdict without that.
pub(super) async fn play<D: ClusterDriver>(
    scenario: &Script,
    driver: D,
    store_clients: Option<StoreClients>,
    seed: u64,
    log: LogFn<'_>,
    stop: &CancellationToken,
) -> (PlayedScenario, Findings, D) {
    let mut player = Player::new(scenario, driver, seed, log);
    player.store_clients = store_clients;
    if let Ok(observed) = player.driver.observe().await {
        let run = &mut player.recorder.lock().run;
        // A compose file chooses its own ids.
        run.nodes = observed.nodes.iter().map(|node| node.id.clone()).collect();
        run.first_leader = observed.leader().map(|node| node.id.clone());
    }
    player.time.known_stops = player.time_state().await.map_or(0, |time| time.stops);

    // Interrupting a step is safe, because all of its faults are healed below.
    let mut failed = stop.run_until_cancelled(player.steps(scenario)).await;
    let ended = player.end_time().await;
    if let (Err(error), Some(last)) = (ended, scenario.steps.len().checked_sub(1)) {
        failed = failed.map(|_| Some(player.failure(scenario, last, error)));
    }

    player.stop_clients().await;
    player.stop_background().await;
    let schedule_end = player.driver.now();
    let is_complete = matches!(failed, Some(None));
    let mut recorder = if !player.is_check || (is_complete && scenario.is_judged()) {
        player.settle().await
    } else {
        player.recorder.take()
    };
    recorder.run.final_state.is_interrupted = failed.is_none();
    recorder.run.schedule_end = schedule_end;
    recorder.run.events = player.driver.events().await;
    let failure = failed.flatten();
    let played = PlayedScenario {
        run: recorder.run,
        steps: player.steps,
        failed: failure.as_ref().map(summary),
    };
    let findings = Findings {
        failure,
        asked: recorder.asked,
        ..player.findings
    };
    (played, findings, player.driver)
}

impl<'l, D: ClusterDriver> Player<'l, D> {
    fn new(scenario: &Script, driver: D, seed: u64, log: LogFn<'l>) -> Player<'l, D> {
        Player {
            recorder: SharedRecorder::new(RecordedRun {
                keys: keys(scenario),
                nodes: (1..=scenario.setup.nodes).map(NodeId::nth).collect(),
                ..RecordedRun::default()
            }),
            setup: scenario.setup,
            is_check: scenario.check.is_some(),
            waits_for_takeover: false,
            processes: Processes::default(),
            clients: Vec::new(),
            asked: Kinds::default(),
            served: Kinds::default(),
            term_leaders: None,
            has_leader_changed: None,
            measured: None,
            acted_at: 0,
            pace: Pace::default(),
            time: PlayerTime::default(),
            action_began: 0,
            process: 0,
            selectors: Selectors {
                bound: Default::default(),
                named_alone: Vec::new(),
                remembered_leader: None,
                seed,
            },
            active_faults: Vec::new(),
            triggers: Vec::new(),
            background: Vec::new(),
            attempt: None,
            attempts: 0,
            led_term: 0,
            claims: Claims::default(),
            findings: Findings::default(),
            latest: None,
            seed,
            log,
            reply: None,
            lost_before: 0,
            always: Vec::new(),
            steps: Vec::new(),
            store_clients: None,
            driver,
        }
    }

    /// Plays all steps, or those up to the first one that does not go as written.
    async fn steps(&mut self, script: &Script) -> Option<Failure> {
        for (section, steps) in script.sections() {
            let latest = self.findings.schedules.last();
            if section.otherwise
                && latest.is_some_and(|it| it.outcome == ScheduleOutcome::CameAbout)
            {
                continue;
            }
            self.findings
                .sections
                .push((self.driver.now(), steps.start));
            if section.schedule {
                match self.schedule(script, section, steps).await {
                    Ok(true) => continue,
                    Ok(false) => return None,
                    Err((position, error)) => return Some(self.failure(script, position, error)),
                }
            }
            for _ in 0..section.rounds {
                if let Err((position, error)) =
                    self.round(script, steps.clone(), section.attempts).await
                {
                    return Some(self.failure(script, position, error));
                }
            }
        }
        let error = self.check_evidence().await.err()?;
        Some(self.failure(script, script.steps.len() - 1, error))
    }

    /// Fails if something that the steps began has shown nothing by their end.
    async fn check_evidence(&mut self) -> Result<(), StepError> {
        let now = self.now();
        self.always
            .drain(..)
            .try_for_each(|always| always.end(now))?;
        self.stop_clients().await;
        if let Some(kind) = self.unserved() {
            let why = format!("no node served any {kind} of the concurrent clients");
            return Err(StepError::unobserved(why));
        }
        self.check_triggers().await
    }

    /// Plays the steps at these positions. An error comes with the position of its step.
    async fn round(
        &mut self,
        script: &Script,
        steps: Range<usize>,
        mut attempts: usize,
    ) -> Result<(), (usize, StepError)> {
        let (mut position, lasting) = (steps.start, self.always.len());
        self.has_leader_changed = None;
        while position < steps.end {
            let Err(error) = self
                .step(&script.steps[position], &script.extras[position])
                .await
            else {
                position += 1;
                continue;
            };
            // A crash or a new leader may be the cause.
            let cause = self.observe().await.err().filter(|cause| cause.is_final);
            let error = cause.unwrap_or(error);
            attempts -= 1;
            let has_changed = error.mismatch.is_missed || self.has_leader_changed == Some(true);
            if attempts == 0 || error.is_final || !has_changed {
                return Err((position, self.unless_overloaded(error)));
            }
            self.report(&format!(
                "{}; the leader or the term has changed, so the section begins again",
                error.mismatch.what
            ));
            self.always.truncate(lasting);
            self.heal_all().await.map_err(|error| (position, error))?;
            (position, self.has_leader_changed) = (steps.start, None);
        }
        Ok(())
    }

    /// Takes the blame off the nodes if late messages can explain the failure of a check.
    fn unless_overloaded(&self, error: StepError) -> StepError {
        let is_about_time = error.mismatch.concern != Concern::Answer
            || error.mismatch.is_timeout
            || self.has_leader_changed == Some(true);
        if !self.is_check || error.is_final || !is_about_time || !self.pace.is_overloaded() {
            return error;
        }
        format!(
            "the machine was too busy to deliver messages in time; try again with --jobs 1 ({})",
            error.mismatch.what
        )
        .into()
    }

    fn failure(&self, script: &Script, position: usize, error: StepError) -> Failure {
        let line = error.line.unwrap_or(script.steps[position].line);
        self.report(&format!("line {line}: {}", error.mismatch.what));
        let failed = script
            .steps_with_extras()
            .find(|(step, _)| step.line == line);
        let hint = failed.and_then(|(_, extras)| Narration::of(&extras.hint, &extras.hint_fr));
        let hint = hint.or_else(|| script.check.as_ref().and_then(CheckTable::hint));
        let hints: Vec<Narration> = error.mismatch.cause.iter().cloned().chain(hint).collect();
        let hint = (!hints.is_empty()).then(|| Narration::join(&hints, " "));
        Failure {
            line,
            done: script.said_before(position + usize::from(!error.is_before_action)),
            hint: hint.filter(|_| !matches!(error.mismatch.concern, Concern::Crash(_))),
            mismatch: *error.mismatch,
            since: self.acted_at,
            is_final: error.is_final,
        }
    }

    /// Heals all faults, waits until the cluster has settled, and reads every key.
    async fn settle(&mut self) -> OperationRecorder {
        self.report("all faults are healed; waiting until the cluster settles");
        let healed = self.heal_all().await;
        let mut recorder = self.recorder.take();
        // The final reads of an engine also take the numbers after this one.
        let reader = FinalReader {
            process: if self.processes.latest() == self.process {
                self.process
            } else {
                self.processes.next()
            },
            reads_every_node: false,
        };
        match healed {
            Ok(()) => {
                record_final_state(&self.driver, &mut recorder, self.setup.mode, reader).await
            }
            Err(error) => recorder.run.final_state.not_observed = Some(error.mismatch.what),
        }
        recorder
    }

    fn failover(&self) -> Micros {
        let declared = self
            .driver
            .store()
            .map(|store| store.timers.failover_ms * 1000);
        self.measured
            .or(declared)
            .unwrap_or(self.setup.election_timeout.as_micros() as Micros)
    }

    /// Converts a time that was written for a failover of one second.
    fn scale(&self, time: Micros) -> Micros {
        time.saturating_mul(self.failover()) / 1_000_000
    }

    fn scale_step(&self, step: &mut Step, extras: &mut StepExtras) {
        let scale = |time: Duration| {
            Duration::from_millis(self.scale(time.as_micros() as Micros).div_ceil(1000))
        };
        step.duration = step.duration.map(|time| self.scale(time));
        extras.grow = extras.grow.map(|time| Span(scale(time.0)));
        if let StepAction::Fault(Fault::Links { fault, .. }) = &mut step.action {
            for time in [&mut fault.delay, &mut fault.jitter] {
                *time = match extras.grow {
                    Some(_) => scale(*time),
                    None => scale(*time).min(MAX_SCALED_DELAY.max(*time)),
                };
            }
        }
    }

    fn report(&self, description: &str) {
        (self.log)(&format!(
            "{:7.3} s  {description}",
            self.driver.now() as f64 / 1e6
        ));
    }

    async fn wait_until(&mut self, at: Micros) -> Result<(), StepError> {
        let is_brief = self.attempt.is_some() && at < self.now() + BRIEF_WAIT;
        while self.now() < at {
            self.poll(at.saturating_sub(self.now())).await?;
            if self.term_leaders.is_some() && !is_brief {
                self.observe().await?;
            }
        }
        Ok(())
    }

    /// Does what comes before the action of a step.
    async fn prepare(&mut self, step: &Step, extras: &StepExtras) -> Result<(), StepError> {
        if extras.one_leader_per_term {
            self.term_leaders
                .get_or_insert((step.line, TermLeaders::default()));
        }
        self.wait_until(step.at.unwrap_or(0)).await?;
        if let Some(table) = &extras.awaits {
            self.await_named(table, step.timeout).await?;
        }
        if let Some(wait) = extras.wait.map(|wait| wait.micros()) {
            let wait = if extras.scaled {
                self.scale(wait)
            } else {
                wait
            };
            self.wait_until(self.now() + wait).await?;
        }
        let awaited = match &step.after {
            Some(after) => Some(self.wait_for(after, step.timeout).await?),
            None => None,
        };
        if step.remember || !extras.bind.is_empty() {
            // The awaited state may already be over, so remember the leader that was seen then.
            let observed = match awaited {
                Some(observed) => observed,
                None if extras.bind.is_empty() => self.observe().await?,
                None => {
                    self.wait_for_election(&[Target::All], None, step.timeout)
                        .await?
                }
            };
            if step.remember {
                self.remember(&observed)?;
            }
            self.selectors
                .bind(&extras.bind, &observed, self.attempt.is_some())?;
        }
        match &extras.given {
            Some(given) => self.check_given(given).await,
            None => Ok(()),
        }
    }

    /// A silent node passes, because a correct program may answer no status while its own request waits.
    async fn check_given(&mut self, given: &ConditionTable) -> Result<(), StepError> {
        let observed = self.observe().await?;
        match self.find_unmet(given, &observed).await {
            Some(unmet) if self.silent_node(given, &observed).is_none() => Err(Mismatch {
                is_missed: true,
                ..Mismatch::from(unmet.what).unobserved()
            }
            .into()),
            _ => Ok(()),
        }
    }

    async fn step(&mut self, step: &Step, extras: &StepExtras) -> Result<(), StepError> {
        let (step, extras) = (&mut step.clone(), &mut extras.clone());
        if extras.scaled {
            self.scale_step(step, extras);
        }
        self.adapt_to_attempt(step, extras);
        if let Some(narration) = &step.narration {
            (self.log)(&format!("\n{}", narration.english.trim()));
        }
        self.prepare(step, extras)
            .await
            .map_err(|error| StepError {
                is_before_action: step.action != StepAction::Nothing,
                ..error
            })?;
        let at = self.driver.now();
        self.action_began = self.now();
        if !matches!(
            step.action,
            StepAction::Nothing | StepAction::Eventually(_) | StepAction::Always(_)
        ) {
            self.acted_at = at;
        }
        let description = self.perform(step, extras).await?;
        if extras.measure {
            let failover = MIN_FAILOVER.max(self.driver.now() - self.acted_at);
            self.measured = Some(failover.min(self.measured.unwrap_or(failover)));
        }
        let took = self.now() - self.action_began;
        if let Some(at_least) = step.at_least.filter(|at_least| took < *at_least) {
            let (took, at_least) = (took as f64 / 1e6, at_least as f64 / 1e6);
            let message = format!("done after {took} s; expected at least {at_least} s");
            let expected =
                Narration::new(|lang| say!(lang, "at least {at_least} s", "au moins {at_least} s"));
            let seen =
                Narration::new(|lang| say!(lang, "done after {took} s", "terminé après {took} s"));
            return Err(Mismatch::new(Concern::Answer, expected, seen)
                .worded(message)
                .into());
        }
        if let Some(description) = description {
            self.report(&description);
            let at_ms = at / 1000;
            self.steps.push(StepReport {
                line: step.line,
                at_ms,
                what: description,
            });
        }
        self.check_always().await
    }

    fn remember(&mut self, observed: &ClusterObservation) -> Result<(), StepError> {
        let leader = observed
            .leader()
            .ok_or_else(|| format!("there is no leader: {}", observed.describe()))?;
        self.selectors.remembered_leader = Some((leader.id.clone(), observed.term()));
        self.has_leader_changed = Some(false);
        self.report(&match observed.lacks_terms {
            true => format!("{} leads", leader.id),
            false => format!("{} leads term {}", leader.id, leader.term),
        });
        Ok(())
    }

    /// Waits for one poll interval, but at most `max`. Then it heals expired faults and checks the
    /// invariants and `always` conditions.
    async fn poll(&mut self, max: Micros) -> Result<(), StepError> {
        let began = self.driver.now();
        let interval = if self.time.pace == TimePace::Stopped {
            STRIDE
        } else if self.is_check {
            self.pace.interval(self.measured.unwrap_or(began))
        } else {
            POLL_INTERVAL
        };
        let interval = interval.min(max.max(1));
        self.let_time_pass(interval).await?;
        self.pace.add_sleep(interval, self.driver.now() - began);
        self.heal_expired().await?;
        if let Some((name, description)) = self.driver.violation() {
            return Err(format!("{name}: {description}").into());
        }
        self.check_always().await
    }

    /// Returns a node that the condition is about, and whose state is unknown.
    fn silent_node<'a>(
        &self,
        condition: &ConditionTable,
        observed: &'a ClusterObservation,
    ) -> Option<&'a NodeId> {
        let names = [&condition.leads, &condition.not_leading, &condition.node];
        let names: Vec<Target> = names
            .into_iter()
            .flatten()
            .flat_map(|names| names.0.clone())
            .collect();
        let counts_nodes = condition
            .leaders
            .or(condition.max_leaders)
            .or(condition.up)
            .is_some();
        let is_about_all = names.is_empty() || counts_nodes || condition.settled || condition.equal;
        let named = self.selectors.resolve_all(&names, observed);
        let is_named = |node: &NodeId| named.as_ref().map_or(true, |named| named.contains(node));
        observed
            .silent
            .iter()
            .find(|node| is_about_all || is_named(node))
    }

    async fn find_unmet(
        &self,
        condition: &ConditionTable,
        observed: &ClusterObservation,
    ) -> Option<Mismatch> {
        let silent = self.silent_node(condition, observed);
        // A slow node gives no status for a moment. Later steps would then miss it.
        if let Some(id) = silent.filter(|_| condition.settled || condition.equal) {
            let expected = Narration::new(|lang| {
                say!(lang, "{id} to give its status", "{id} donne son statut")
            });
            return Some(Mismatch::roles(expected, observed).unobserved());
        }
        let keys = if condition.equal {
            readable_keys(&self.driver, &self.recorder.lock())
        } else {
            Default::default()
        };
        let mut unmet =
            find_unmet(condition, observed, &self.selectors, &self.driver, &keys).await?;
        // Silence can hide a leader, but not invent one.
        let needs_answers = condition.leads.is_some()
            || condition.key.is_some()
            || condition.term.is_some()
            || condition.leaders.or(condition.up).is_some();
        unmet.is_unobserved |= silent.is_some() && needs_answers && !self.is_check;
        Some(unmet)
    }

    /// Waits until a condition holds, and returns the state at that time.
    async fn wait_for(
        &mut self,
        condition: &ConditionTable,
        within: Micros,
    ) -> Result<ClusterObservation, StepError> {
        let (end, mut suspect_since) = (self.now() + within, None);
        let key = condition.key.as_deref().unwrap_or_default();
        loop {
            let observed = self.observe().await?;
            self.take_bad_answers();
            let will_change =
                self.waits_for_takeover && condition.settled && observed.has_successor;
            if will_change && self.now() < end {
                self.poll(Micros::MAX).await?;
                continue;
            }

            let Some(unmet) = self.find_unmet(condition, &observed).await else {
                return Ok(observed);
            };
            let unread = unmet.unread.as_ref();
            match unread.and_then(|node| self.take_bad_answer(node.as_str(), key)) {
                Some(bad) if self.is_definite(&bad, &mut suspect_since, &observed, true) => {
                    let call = format!("get {key}");
                    return Err(StepError::of_wrong_answer(&call, unmet.expected, bad));
                }
                Some(bad) if bad.badness == Badness::Suspect => {}
                _ => suspect_since = None,
            }
            if self.now() >= end {
                return Err(unmet.after_waiting(within).into());
            }
            self.poll(Micros::MAX).await?;
        }
    }

    /// Waits until one of some nodes leads, whatever the others believe. In a schedule, a deposed leader does not count,
    /// and the wait ends if another node wins.
    async fn wait_for_election(
        &mut self,
        targets: &[Target],
        max_terms: Option<u64>,
        within: Micros,
    ) -> Result<ClusterObservation, StepError> {
        let mut observed = self.observe().await?;
        let nodes = self.selectors.resolve_all(targets, &observed)?;
        let names = join(&target::targets(&nodes), ", ");
        let (first_term, end) = (observed.term(), self.now() + within);
        let has_terms = Visible::of(self.driver.store()).terms || observed.lacks_terms;
        let old_term = (self.attempt.is_some() && has_terms).then_some(self.led_term);
        loop {
            let candidates = || observed.nodes.iter().filter(|it| nodes.contains(&it.id));
            if candidates()
                .any(|node| node.is_leader && (old_term.is_none() || node.term >= self.led_term))
            {
                return Ok(observed);
            }
            if old_term.is_some_and(|term| self.led_term > term)
                && observed.leader().is_some_and(|it| it.term == self.led_term)
            {
                let expected = Narration::new(|lang| {
                    say!(lang, "a leader among {names}", "un leader parmi {names}")
                });
                return Err(Mismatch::roles(expected, &observed).into());
            }
            let term = candidates().map(|node| node.term).max().unwrap_or(0);
            if let Some(max) = max_terms.filter(|max| term.saturating_sub(first_term) > *max) {
                let expected = Narration::new(|lang| {
                    say!(
                        lang,
                        "a leader at most {max} terms after term {first_term}",
                        "un leader au plus {max} termes après le terme {first_term}"
                    )
                });
                // Late messages use up terms, as they use up time.
                return Err(Mismatch {
                    is_timeout: true,
                    ..Mismatch::roles(expected, &observed)
                }
                .into());
            }
            if self.now() >= end {
                let expected = Narration::new(|lang| {
                    say!(lang, "a leader among {names}", "un leader parmi {names}")
                });
                return Err(Mismatch::roles(expected, &observed)
                    .after_waiting(within)
                    .into());
            }
            self.poll(Micros::MAX).await?;
            observed = self.observe().await?;
        }
    }

    /// Performs the action of a step and describes it.
    async fn perform(
        &mut self,
        step: &Step,
        extras: &StepExtras,
    ) -> Result<Option<String>, StepError> {
        if let Some(action) = &extras.time {
            return self.change_time(action).await.map(Some);
        }
        if let Some(table) = &extras.trigger {
            return self.arm(table, step).await.map(Some);
        }
        if let Some(label) = &extras.pass {
            return self.let_pass(label).await.map(Some);
        }
        if let Some(label) = &extras.release {
            return self.release(label, step.timeout).await.map(Some);
        }
        let description = match &step.action {
            StepAction::Nothing => match (&extras.elects, &extras.http, &extras.clients) {
                (Some(nodes), ..) => self
                    .wait_for_election(&nodes.0, extras.max_terms, step.timeout)
                    .await?
                    .describe(),
                (_, Some(http), _) => self.run_http(http, step.timeout).await?,
                (.., Some(clients)) => {
                    self.start_clients(clients, extras.scaled, step.timeout)
                        .await?
                }
                _ => return Ok(None),
            },
            StepAction::Fault(Fault::Kill { nodes, disk }) => self.kill(nodes, *disk).await?,
            StepAction::Fault(fault) => self.inject_fault(fault, step, &extras.of_links()).await?,
            StepAction::Resume(nodes) => self.resume(nodes).await?,
            StepAction::Heal(name) => self.heal(name.as_deref()).await?,
            StepAction::Revive(nodes, force_voter) => self.revive(nodes, *force_voter).await?,
            StepAction::Add => {
                self.driver.operate(AdminOperation::Add, None).await?;
                "a node is added".to_owned()
            }
            StepAction::Remove(node) => {
                let node = self.resolve_one(node).await?;
                self.driver
                    .operate(AdminOperation::Remove, Some(&node))
                    .await?;
                format!("{node} is removed")
            }
            StepAction::Transfer(node) => {
                let node = self.resolve_one(node).await?;
                self.driver
                    .operate(AdminOperation::Transfer, Some(&node))
                    .await?;
                format!("leadership is handed over to {node}")
            }
            StepAction::Operation(operation) if extras.background => {
                self.start_operation(operation).await?
            }
            StepAction::Operation(operation) => self.run_operation(operation, step.timeout).await?,
            StepAction::Eventually(condition) => {
                let is_about_copies = condition.key.is_some() && condition.node.is_some();
                if is_about_copies && reads_only_at_leader(&self.driver) {
                    self.wait_until(self.acted_at + COPY_TIME).await?;
                }
                let observed = self.wait_for(condition, step.timeout).await?;
                format!("the condition holds: {}", observed.describe())
            }
            StepAction::Always(condition) => return self.always(condition, step).await,
        };
        Ok(Some(description))
    }

    async fn observe(&mut self) -> Result<ClusterObservation, StepError> {
        let began = self.driver.now();
        let mut observed = self.driver.observe().await.map_err(StepError::unobserved)?;
        self.pace.observation = self.driver.now() - began;
        observed.lost = observed.lost.saturating_sub(self.lost_before);
        if observed.lacks_terms {
            let faults = &self.recorder.lock().run.faults;
            self.claims.rank(&mut observed, faults);
        }
        self.led_term = observed
            .leader()
            .map_or(0, |leader| leader.term)
            .max(self.led_term);
        if let (Some(has_changed), Some((leader, term))) = (
            &mut self.has_leader_changed,
            &self.selectors.remembered_leader,
        ) {
            *has_changed |= observed.term() != *term
                || observed
                    .nodes
                    .iter()
                    .any(|node| node.is_leader != (node.id == *leader));
        }
        if let Some((line, leaders)) = &mut self.term_leaders
            && !observed.lacks_terms
            && let Some(mismatch) = leaders.add(&observed)
        {
            return Err(StepError {
                line: Some(*line),
                is_final: true,
                ..mismatch.into()
            });
        }
        let crashed = observed
            .nodes
            .iter()
            .find(|node| node.state == Liveness::Crashed);
        if let Some(NodeObservation { id, .. }) = crashed.filter(|_| self.is_check) {
            let expected =
                Narration::new(|lang| say!(lang, "{id} to keep running", "{id} reste en marche"));
            let seen = Narration::new(|lang| {
                say!(
                    lang,
                    "the program of {id} has ended",
                    "le programme de {id} s'est terminé"
                )
            });
            return Err(StepError {
                is_final: true,
                ..Mismatch::new(Concern::Crash(id.clone()), expected, seen).into()
            });
        }
        self.latest = self.attempt.map(|_| observed.clone());
        Ok(observed)
    }

    /// Returns an observation that can resolve `targets`. The steps of a schedule must follow each other quickly, and
    /// only roles need a new one.
    async fn observe_for(&mut self, targets: &[Target]) -> Result<ClusterObservation, StepError> {
        let is_named = |target: &Target| matches!(target, Target::Node(_) | Target::All);
        match self.latest.clone() {
            Some(latest)
                if self.attempt.is_some()
                    && !targets.is_empty()
                    && targets.iter().all(is_named) =>
            {
                Ok(latest)
            }
            _ => self.observe().await,
        }
    }

    fn live(&self) -> Result<&LiveDriver, StepError> {
        let live = self.driver.live();
        live.ok_or_else(|| "this step needs a live cluster".to_owned().into())
    }

    async fn resolve(&mut self, names: &[Target]) -> Result<Vec<NodeId>, StepError> {
        let observed = self.observe_for(names).await?;
        Ok(self.selectors.resolve_all(names, &observed)?)
    }

    async fn resolve_one(&mut self, target: &Target) -> Result<NodeId, StepError> {
        let observed = self.observe_for(std::slice::from_ref(target)).await?;
        Ok(self.selectors.resolve_one(target, &observed)?)
    }
}

/// Returns the keys of all operations.
fn keys(scenario: &Scenario) -> Vec<String> {
    let mut keys: Vec<String> = Vec::new();
    for step in &scenario.steps {
        if let StepAction::Operation(operation) = &step.action
            && !keys.iter().any(|key| key == operation.key.as_str())
        {
            keys.push(operation.key.as_str().to_owned());
        }
    }
    keys
}
