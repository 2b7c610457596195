//! A scenario: the top level of its file, and what can be asked about its steps as a whole.
//!
//! Serde reads the file into a [`Scenario`]. Its defaults depend on the store that plays it, so `engine` then fills in
//! the [`Setup`] and the timeouts of the steps. The rules that a scenario sets for its verdict are in `verdict.rs`.

use std::ops::Range;

use serde::{Deserialize, Deserializer};
use toml::Spanned;

use crate::model::faults::{DiskDamage, Fault};
use crate::model::plan::Expect;
use crate::trials::scenario::check::CheckTable;
use crate::trials::scenario::engine::ScenarioSource;
use crate::trials::scenario::format::Span;
use crate::trials::scenario::setup::ClusterTable;
use crate::trials::scenario::step::Section;
use crate::trials::scenario::{Action, Call, Narration, ParseError, Setup, Step};

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    /// What the scenario shows, in one line.
    pub(crate) name: String,
    /// The public report that it follows.
    pub(crate) source: Option<String>,
    /// What the run is judged by.
    #[serde(default)]
    pub(crate) promise: Expect,
    #[serde(default)]
    pub(crate) verdict: ExpectedVerdict,
    /// How long a step may wait, unless it says otherwise.
    pub(super) within: Option<Span>,
    #[serde(default)]
    pub(super) cluster: ClusterTable,
    #[serde(default, rename = "step", deserialize_with = "steps_with_offsets")]
    pub(crate) steps: Vec<Step>,
    pub(crate) check: Option<CheckTable>,

    /// `cluster` with the defaults of the store.
    #[serde(skip)]
    pub(crate) setup: Setup,
    /// The lines of the steps that `only-in` leaves out.
    #[serde(skip)]
    pub(super) skipped_lines: Vec<usize>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ExpectedVerdict {
    #[default]
    Kept,
    Broken,
    /// Acknowledged writes are lost, whether or not the promise allows it.
    Lost,
}

fn steps_with_offsets<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Step>, D::Error> {
    let steps = Vec::<Spanned<Step>>::deserialize(deserializer)?;

    let with_offset = |step: Spanned<Step>| Step {
        offset: step.span().start,
        ..step.into_inner()
    };
    Ok(steps.into_iter().map(with_offset).collect())
}

impl Scenario {
    /// Reads a scenario for the built-in store with one leader. `ScenarioSource` reads one for any store.
    pub fn read(text: &str) -> Result<Scenario, ParseError> {
        ScenarioSource::parse(text)?.for_built_in(None)
    }

    /// Returns whether the scenario needs data on disk. A torn log does not exist in memory.
    pub(crate) fn needs_disks(&self) -> bool {
        let mut faults = self.faults();
        faults.any(|fault| matches!(fault, Fault::CorruptTail { .. }))
    }

    pub(super) fn wipes_disks(&self) -> bool {
        let mut faults = self.faults();
        faults.any(|fault| matches!(fault, Fault::Kill { disk, .. } if *disk == DiskDamage::Wipe))
    }

    fn faults(&self) -> impl Iterator<Item = &Fault> {
        self.steps.iter().filter_map(|step| step.action.fault())
    }

    /// Returns whether a step looks at a log. A live cluster then needs a recording.
    pub(crate) fn reads_logs(&self) -> bool {
        let steps = self.steps.iter();
        let mut conditions = steps.flat_map(|step| step.conditions().chain(&step.given));
        conditions.any(|condition| condition.log.is_some())
    }

    /// Returns what a failure in `line` usually means: the hint of its step, or else that of the check.
    pub(crate) fn hint(&self, line: usize) -> Option<Narration> {
        let step = self.steps.iter().find(|step| step.line == line);
        let of_step = step.and_then(|step| Narration::of(&step.hint, &step.hint_fr));

        of_step.or_else(|| self.check.as_ref()?.hint())
    }

    pub(super) fn is_hunt(&self) -> bool {
        self.check.as_ref().is_some_and(|check| check.hunt)
    }

    /// Whether a step demands a state of the nodes, which a busy machine can end at any moment.
    pub(crate) fn has_given(&self) -> bool {
        self.steps.iter().any(|step| step.given.is_some())
    }

    /// Takes the action from the steps that send HTTP. Returns whether there were any.
    pub(crate) fn remove_http(&mut self) -> bool {
        let mut had_http = false;

        for step in &mut self.steps {
            if matches!(step.action, Action::Http(_)) {
                step.action = Action::Wait;
                had_http = true;
            }
        }
        had_http
    }

    /// Takes the action and the text from the operations on each key that a step deletes.
    pub(crate) fn remove_deleted_keys(&mut self) {
        let mut deleted = Vec::new();
        for step in &self.steps {
            if let Action::Operation(operation) = &step.action
                && operation.call == Call::Delete
            {
                deleted.push(operation.key.clone());
            }
        }

        for step in &mut self.steps {
            if let Action::Operation(operation) = &step.action
                && deleted.contains(&operation.key)
            {
                step.action = Action::Wait;
                step.say = None;
            }
        }
    }

    /// Fails at the first key that the simulator and the lessons cannot play.
    pub(crate) fn refuse_live_keys(&self) -> Result<(), ParseError> {
        for step in &self.steps {
            if let Some(key) = step.keys().find(|key| key.is_live_only()) {
                let why = "only `cluster run` without --sim and `cluster grade` support this key";
                return Err(step.error(key, why));
            }
        }
        Ok(())
    }

    /// Returns what the steps before the position `end` say, back to the last section that says anything.
    pub(super) fn said_before(&self, end: usize) -> Vec<Narration> {
        let mut latest = Vec::new();
        for (_, steps) in self.sections() {
            let played = &self.steps[steps.start.min(end)..steps.end.min(end)];
            let said = Vec::from_iter(played.iter().filter_map(Step::narration));
            if !said.is_empty() {
                latest = said;
            }
        }
        latest
    }

    /// Returns each section with the positions of its steps.
    pub(super) fn sections(&self) -> impl Iterator<Item = (Section, Range<usize>)> {
        let mut sections = Vec::new();
        let mut start = 0;
        for steps in self.steps.chunk_by(|_, next| next.section.is_none()) {
            let end = start + steps.len();
            sections.push((steps[0].section.unwrap_or_default(), start..end));
            start = end;
        }
        sections.into_iter()
    }
}
