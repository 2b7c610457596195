//! Plays short schedules, one after another, until one breaks the promise.
//!
//! A schedule is the text of a scenario, drawn from one of the [`shapes`]. Each gets a new cluster, and goes through the
//! same parser, player and judge as a file of `cluster run`. So the file that the hunt writes is what it has played.
//! After a violation, `shrink` removes steps and counts how often the rest shows it again.

pub(crate) mod shapes;
pub(crate) mod shrink;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::future::LocalBoxFuture;
use serde::Serialize;
use tokio_util::sync::CancellationToken;

use crate::base::event::Event;
use crate::base::event::event_text::Lang;
use crate::base::rng::Rng;
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::visible::Visible;
use crate::trials::chaos::reach::{describe_bypasses, store_after};
use crate::trials::chaos::replication::find_doubt;
use crate::trials::harness::observer::describe_error;
use crate::trials::harness::temporary_cluster::{Booting, TemporaryCluster};
use crate::trials::hunt::shapes::{SHAPES, Schedule, Shape, UNGUIDED};
use crate::trials::record::{Cause, Claim, Entry, Evidence, Finding, Record, Verdict};
use crate::trials::scenario::engine::{ScenarioSource, Unplayable};
use crate::trials::scenario::played::ScheduleOutcome;
use crate::trials::scenario::verdict::{ScenarioJudge, ScenarioOutcome, shows_replication};
use crate::trials::scenario::{PlayedScenario, Scenario, Setup, plan, play_live};

pub(crate) struct Hunt<'a> {
    /// The keys of a scenario that describe the promise and the cluster.
    pub(crate) head: String,
    pub(crate) store: StoreUnderTest,
    pub(crate) nodes: usize,
    pub(crate) failover: Duration,
    pub(crate) seed: u64,
    /// Boots a recorded cluster that has a leader.
    pub(crate) boot: &'a dyn Fn(&Setup) -> Booting<'a>,
    /// Lets `boot` use private networks from now on. Returns whether that is possible.
    pub(crate) leave_shared_network: &'a dyn Fn() -> LocalBoxFuture<'a, bool>,
    /// Gets a line after each run.
    pub(crate) progress: &'a dyn Fn(&str),
    /// Gets the steps as they happen.
    pub(crate) log: &'a (dyn Fn(&str) + Sync),
    pub(crate) stop: &'a CancellationToken,
}

/// A schedule that was played and judged.
pub(crate) struct Run {
    /// It has a recording if the promise is broken.
    pub(crate) played: PlayedScenario,
    pub(crate) outcome: ScenarioOutcome,
    /// The promise broke, but that may come from connections that opened during a cut.
    is_doubted: bool,
    took: Duration,
}

/// What became of the schedules of one shape.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Tally {
    pub(crate) played: usize,
    pub(crate) came_about: usize,
    /// The leader changed, and the new one acknowledged a write.
    pub(crate) failovers: usize,
    pub(crate) acknowledged: usize,
    /// Why schedules have no verdict.
    pub(crate) unknown: Vec<String>,
}

#[derive(Default)]
pub(crate) struct Search {
    pub(crate) tallies: BTreeMap<&'static str, Tally>,
    pub(crate) found: Option<(Schedule, Run)>,
    /// Why the search could not go on.
    pub(crate) error: Option<String>,
    /// What the schedules with a verdict have shown of the promise.
    shown: Record,
    first_crash: Option<String>,
    first_doubt: Option<String>,
}

impl Hunt<'_> {
    /// Returns a whole scenario file.
    pub(crate) fn text(&self, schedule: &Schedule, rounds: usize) -> String {
        let name = format!(
            "{}, from the hunt with seed {}",
            schedule.shape.name, self.seed
        );
        format!("name = \"{name}\"\n{}{}", self.head, schedule.text(rounds))
    }

    fn parse(&self, text: &str) -> Result<Scenario, Unplayable> {
        let source = ScenarioSource::parse(text)?;
        match &self.store {
            StoreUnderTest::Other(store) => source.for_store(store),
            StoreUnderTest::BuiltIn => Ok(source.for_built_in(None)?),
        }
    }

    /// Returns why this cluster cannot have the schedules of `shape`.
    pub(crate) fn refusal(&self, shape: &'static Shape) -> Option<String> {
        if self.nodes < shape.min_nodes {
            return Some(format!("needs {} nodes", shape.min_nodes));
        }
        if self.has_fixed_leader() && shape.min_nodes > 1 {
            return Some("needs an election".to_owned());
        }
        let schedule = shape.draw(&mut Rng::new(self.seed), Some(self.failover));
        let Unplayable { error, lack } = self.parse(&self.text(&schedule, 1)).err()?;
        // The advice for the author of a scenario does not help here.
        match (lack, &self.store) {
            (Some(lack), StoreUnderTest::Other(store)) => Some(lack.describe(store)),
            _ => Some(error.message),
        }
    }

    fn has_fixed_leader(&self) -> bool {
        matches!(&self.store, StoreUnderTest::Other(store) if store.has_fixed_leader())
    }

    /// Whether a schedule can make another node lead, and we would see that.
    pub(crate) fn expects_failover(&self) -> bool {
        Visible::of(&self.store).roles && self.nodes >= 3 && !self.has_fixed_leader()
    }

    /// Plays the shapes in turns, and begins no schedule after `time`.
    pub(crate) async fn search(&self, time: Duration) -> Search {
        let (mut search, mut rng, began) = (Search::default(), Rng::new(self.seed), Instant::now());
        let mut shapes: Vec<&Shape> = SHAPES
            .iter()
            .filter(|shape| self.refusal(shape).is_none())
            .collect();
        search
            .tallies
            .extend(shapes.iter().map(|shape| (shape.name, Tally::default())));
        shapes.extend(shapes.iter().copied().find(|shape| shape.name == UNGUIDED));
        rng.shuffle(&mut shapes);
        for (number, shape) in (1..).zip(shapes.iter().cycle()) {
            if (number > 1 && began.elapsed() >= time) || self.stop.is_cancelled() {
                break;
            }
            let schedule = shape.draw(&mut rng, Some(self.failover));
            let run = match self.play_without_doubt(&schedule, rng.draw()).await {
                Ok(run) => run,
                Err(why) => {
                    return Search {
                        error: Some(why),
                        ..search
                    };
                }
            };
            if run.played.run.final_state.is_interrupted && !run.is_broken() {
                break;
            }
            let seconds = began.elapsed().as_secs();
            (self.progress)(&format!(
                "{seconds:4} s  schedule {number}, {}: {}",
                shape.name,
                run.summary()
            ));
            search.add(shape, &run);
            if run.is_broken() {
                return Search {
                    found: Some((schedule, run)),
                    ..search
                };
            }
        }
        search
    }

    /// Plays a schedule, and then again with private networks if its violation is in doubt.
    async fn play_without_doubt(&self, schedule: &Schedule, seed: u64) -> Result<Run, String> {
        let run = self.play(schedule, 1, seed).await?;
        if run.is_doubted && !self.stop.is_cancelled() && (self.leave_shared_network)().await {
            return self.play(schedule, 1, seed).await;
        }
        Ok(run)
    }

    /// An error means that no schedule can get a verdict on this cluster.
    async fn play(&self, schedule: &Schedule, rounds: usize, seed: u64) -> Result<Run, String> {
        let (began, scenario) = (Instant::now(), self.parse(&self.text(schedule, rounds)));
        let scenario = scenario.map_err(|it| it.error.message)?;
        let cluster = (self.boot)(&scenario.setup)
            .await
            .map_err(|error| error.to_string())?;
        let run = self.play_on(&cluster, &scenario, seed).await;
        cluster.stop().await;
        Ok(Run {
            took: began.elapsed(),
            ..run?
        })
    }

    async fn play_on(
        &self,
        cluster: &TemporaryCluster,
        scenario: &Scenario,
        seed: u64,
    ) -> Result<Run, String> {
        let mut played = play_live(
            scenario,
            cluster.control.clone(),
            None,
            seed,
            self.log,
            self.stop,
        )
        .await?;
        let plan = plan(scenario, seed);
        let store = store_after(&cluster.control, &played.run, Lang::En).await;
        let store = store.map_err(describe_error)?;
        let bypasses = store.bypasses();
        if let Some(why) = describe_bypasses(bypasses, Lang::En) {
            return Err(why);
        }

        let judge = ScenarioJudge::new(scenario, &plan, &store, &played);
        let mut outcome = judge.assess();
        let record = &mut outcome.record;

        let is_broken = record.violation().is_some();
        let is_kept = !is_broken && why_unobserved(record).is_none();
        if is_kept
            && let StoreUnderTest::Other(store) = &store
            && shows_replication(scenario, &played)
            && let Some(doubt) = find_doubt(&cluster.control, store, &played.run).await
        {
            return Err(doubt.describe(Lang::En));
        }

        let is_doubted = is_broken && judge.weigh_openings(record);
        if is_doubted {
            judge.withdraw_failure(record);
        }

        played.recording = cluster.recording(record.violation().is_some()).await;
        Ok(Run {
            is_doubted,
            played,
            outcome,
            took: Duration::ZERO,
        })
    }
}

impl Run {
    fn is_broken(&self) -> bool {
        self.outcome.record.violation().is_some()
    }

    fn came_about(&self) -> bool {
        self.played.count(&ScheduleOutcome::CameAbout) > 0
    }

    /// Whether another node took over, and a write began afterwards that the first leader did not acknowledge.
    fn has_failover(&self) -> bool {
        let run = &self.played.run;
        let mut events = run.events.iter();
        let change = events
            .find(|it| matches!(it.event, Event::Leader { .. }) && it.node != run.first_leader);
        change.is_some_and(|change| {
            run.scheduled().any(|it| {
                it.is_acknowledged() && it.invoked_at > change.at && it.asked != run.first_leader
            })
        })
    }

    fn crash(&self) -> Option<String> {
        let mut events = self.played.run.events.iter();
        events.find_map(|timed| match (&timed.node, &timed.event) {
            (Some(node), Event::Crashed { why, .. }) => Some(format!("{node} crashed: {why}")),
            _ => None,
        })
    }

    fn why_unknown(&self) -> Option<String> {
        if self.is_broken() {
            return None;
        }

        let why = why_unobserved(&self.outcome.record)?;
        Some(self.crash().unwrap_or(why))
    }

    fn summary(&self) -> String {
        if let Some(why) = self.why_unknown() {
            return format!("not checked: {why}");
        }

        let summary = match self.outcome.record.conclusion_of_promise().verdict() {
            Verdict::Failed => "violated",
            Verdict::Unknown => "not checked: nothing tested the promise",
            Verdict::Passed if self.came_about() => "no violation",
            Verdict::Passed => "no violation, but the schedule did not happen",
        };
        summary.to_owned()
    }
}

/// Returns why a schedule has no verdict on the promise. It need not have tested the promise, because another one may.
fn why_unobserved(record: &Record) -> Option<String> {
    let entries = record.entries().iter();
    entries
        .filter(|entry| !entry.claim.is_expectation())
        .filter(|entry| entry.finding.cause() != Some(Cause::Untested))
        .find_map(Entry::why_unknown)
        .map(str::to_owned)
}

impl Tally {
    fn add(&mut self, run: &Run) {
        self.played += 1;
        match run.why_unknown() {
            Some(why) => self.unknown.push(why),
            None => {
                self.came_about += usize::from(run.came_about());
                self.failovers += usize::from(run.has_failover());
                self.acknowledged += run.outcome.measures.acknowledged;
            }
        }
    }
}

impl Search {
    fn add(&mut self, shape: &Shape, run: &Run) {
        self.tallies.entry(shape.name).or_default().add(run);
        self.first_crash = self.first_crash.take().or_else(|| run.crash());
        if run.is_doubted && self.first_doubt.is_none() {
            self.first_doubt = run.outcome.record.why_unknown();
        }
        if run.why_unknown().is_none() && !run.is_broken() {
            self.shown.merge(&run.outcome.record.of_promise());
        }
    }

    pub(crate) fn total(&self, count: impl Fn(&Tally) -> usize) -> usize {
        self.tallies.values().map(count).sum()
    }

    /// Returns the record of a search without a violation. `expects_failover`: the cluster can change its leader.
    pub(crate) fn record(&self, expects_failover: bool) -> Record {
        let mut record = Record::default();
        record.require(Claim::Faults, self.schedules());

        let writes = Evidence::of(self.total(|tally| tally.acknowledged), "write", "writes");
        let why = "no write was acknowledged: none could be lost";
        record.require(Claim::Workload, Finding::held_if(writes, why));

        if expects_failover {
            let failovers =
                Evidence::of(self.total(|tally| tally.failovers), "failover", "failovers");
            let why = "in no schedule did a new leader acknowledge a write; give a longer --for";
            record.require(Claim::Failover, Finding::held_if(failovers, why));
        }

        // Each client also writes keys of its own, so overwritten keys do not leave losses unchecked.
        record.append(self.shown.clone());
        record.forget_limits(Claim::LostWrites);
        record
    }

    /// At least half of the schedules must have happened.
    fn schedules(&self) -> Finding {
        let mut causes = [&self.error, &self.first_crash, &self.first_doubt].into_iter();
        if let Some(why) = causes.find_map(Option::as_ref) {
            return Finding::unobserved(why);
        }

        let played = self.total(|tally| tally.played);
        let came_about = self.total(|tally| tally.came_about);
        let evidence = Evidence::of(came_about, "schedule", "schedules");
        Finding::held_if(
            evidence.filter(|_| 2 * came_about >= played),
            format!(
                "only {came_about} of {played} schedules happened and got a verdict; \
                -v shows the steps that ended them"
            ),
        )
    }
}
