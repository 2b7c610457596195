//! What has happened in one run of a scenario, before it is judged.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::Serialize;

use crate::base::event::event_text::{Lang, say};
use crate::base::types::NodeId;
use crate::model::plan::Micros;
use crate::trials::harness::node_clock::NodeClock;
use crate::trials::harness::recorded_run::RecordedRun;
use crate::trials::scenario::failure::Failure;
use crate::trials::scenario::narration::Narration;

#[derive(Debug, Default)]
pub struct PlayedScenario {
    pub(crate) run: RecordedRun,
    pub steps: Vec<StepReport>,
    /// The text of the cluster's recording, if there is one.
    pub(crate) recording: Option<String>,
    pub(super) candidates: Candidates,
    /// The step that did not go as written. The remaining steps were skipped.
    pub(crate) failure: Option<Failure>,
    /// One for each schedule that was played, together with those that stand in for it.
    pub(crate) schedules: Vec<PlayedSchedule>,
    pub(super) sections: Vec<SectionStart>,
    pub(super) clock: NodeClock,
    /// How often the step at each position went as written.
    pub(super) times_played: BTreeMap<usize, usize>,
    /// The polls of the `always` conditions that have ended, by their lines.
    pub(super) polls: BTreeMap<usize, Polls>,
    /// The waits that ended although a silent node hid their conditions: that node, by their lines.
    pub(super) hidden_waits: BTreeMap<usize, NodeId>,
    /// The failures after which a section began again.
    pub(super) retried: Vec<StepFailure>,
    /// One of those failures was more than a `given` that did not hold.
    pub(super) has_excused_failure: bool,
    /// The simulator has not checked the invariants inside the nodes.
    pub(super) ignores_invariants: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct StepReport {
    /// Line number in the scenario file.
    pub line: usize,
    /// When the step began, in milliseconds since the cluster was ready.
    pub at_ms: u64,
    pub what: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct StepFailure {
    /// Line number in the scenario file, or 0 for the end of the run.
    pub line: usize,
    pub what: String,
}

/// How often a condition was seen to hold, and how often it could not be observed.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Polls {
    pub(super) shown: usize,
    pub(super) hidden: usize,
}

/// Whether nodes that report no terms show their elections before they are won. Only a trigger for a new term tells.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Candidates {
    /// No such trigger has fired at a node without terms.
    #[default]
    Untested,
    Seen,
    /// Each trigger of a schedule fired at a node that had already won.
    NeverSeen,
}

#[derive(Debug)]
pub(super) struct SectionStart {
    pub(super) at: Micros,
    /// The positions of its steps.
    pub(super) steps: Range<usize>,
}

#[derive(Debug, Clone, Serialize)]
pub(crate) struct PlayedSchedule {
    pub(crate) line: usize,
    #[serde(skip)]
    pub(crate) say: Option<Narration>,
    #[serde(flatten)]
    pub(crate) outcome: ScheduleOutcome,
    #[serde(skip)]
    pub(super) attempts: Attempts,
}

/// What has become of the attempts of a schedule.
#[derive(Debug, Clone, Default)]
pub(super) struct Attempts {
    /// How often the schedule was to happen.
    pub(super) rounds: usize,
    pub(super) completed: usize,
    pub(super) abandoned: usize,
    /// What stopped each attempt that failed at a step.
    pub(super) misses: Vec<String>,
}

/// From the worst outcome to the best.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(tag = "outcome", content = "why", rename_all = "kebab-case")]
pub(crate) enum ScheduleOutcome {
    /// The text says what stopped the last attempt.
    Missed(String),
    /// All steps were played, but the nodes had closed their connections before the held answers could arrive.
    Abandoned,
    CameAbout,
}

impl PlayedScenario {
    /// Returns the line and the text of `failure`.
    pub fn failed(&self) -> Option<StepFailure> {
        let failure = self.failure.as_ref()?;
        Some(StepFailure {
            line: failure.line,
            what: failure.mismatch.what.clone(),
        })
    }

    /// Returns what stopped the first schedule that the file has and the run lacks.
    pub(crate) fn missed(&self) -> Option<&str> {
        self.schedules
            .iter()
            .find_map(|schedule| match &schedule.outcome {
                ScheduleOutcome::Missed(why) => Some(why.as_str()),
                _ => None,
            })
    }

    pub(crate) fn count(&self, outcome: &ScheduleOutcome) -> usize {
        self.schedules
            .iter()
            .filter(|schedule| schedule.outcome == *outcome)
            .count()
    }

    pub(super) fn last_schedule_came_about(&self) -> bool {
        let last = self.schedules.last();
        last.is_some_and(|schedule| schedule.outcome == ScheduleOutcome::CameAbout)
    }

    /// Adds a schedule with `otherwise = true`. It shares one entry with the schedule that it stands in for, and the
    /// better outcome counts.
    pub(super) fn add_fallback(&mut self, fallback: PlayedSchedule) {
        match self.schedules.last_mut() {
            Some(earlier) if fallback.outcome == ScheduleOutcome::CameAbout => *earlier = fallback,
            Some(earlier) => earlier.outcome = fallback.outcome.max(earlier.outcome.clone()),
            None => self.schedules.push(fallback),
        }
    }
}

pub(crate) fn describe_missed(why: &str, lang: Lang) -> String {
    say!(
        lang,
        "the schedule did not happen: {why}",
        "le scénario ne s'est pas produit: {why}"
    )
}
