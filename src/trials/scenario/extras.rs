//! The keys of a step for which the public [`Step`] has no room, and a scenario that has them.

use std::collections::BTreeMap;
use std::ops::{Deref, Range};

use serde::Deserialize;

use crate::model::plan::Expect;
use crate::model::wire::triggers::{self, Moment, RequestFault, Trigger};
use crate::trials::scenario::check::{CheckTable, Level};
use crate::trials::scenario::clients::ClientsTable;
use crate::trials::scenario::format::{ExpectedVerdict, NodeNames, Span};
use crate::trials::scenario::http::HttpTable;
use crate::trials::scenario::script::{ParseError, Scenario, Step};
use crate::trials::scenario::selectors::BoundRole;

/// All that a scenario file says.
#[derive(Debug, Clone)]
pub(crate) struct Script {
    pub(crate) scenario: Scenario,
    pub(crate) check: Option<CheckTable>,
    /// One for each step.
    pub(super) extras: Vec<StepExtras>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub(super) struct StepExtras {
    /// Those of [`StepExtras::KEYS`] that the step has.
    #[serde(skip)]
    pub(super) keys: Vec<&'static str>,
    pub(super) hint: Option<String>,
    pub(super) hint_fr: Option<String>,
    pub(super) section: Option<Section>,
    pub(super) bind: BTreeMap<String, BoundRole>,
    pub(super) measure: bool,
    pub(super) scaled: bool,
    pub(super) wait: Option<Span>,
    pub(super) paths: Vec<String>,
    pub(super) max_terms: Option<u64>,
    pub(super) one_leader_per_term: bool,
    pub(super) elects: Option<NodeNames>,
    pub(super) http: Option<HttpTable>,
    pub(super) clients: Option<ClientsTable>,
    pub(super) trigger: Option<TriggerTable>,
}

/// A [`Trigger`] whose duration is that of its step.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct TriggerTable {
    fault: RequestFault,
    #[serde(default)]
    pub(super) at: Moment,
    method: Option<String>,
    key: Option<String>,
    #[serde(default = "triggers::first")]
    nth: u64,
}

impl TriggerTable {
    pub(super) fn trigger(&self, step: &Step) -> Trigger {
        Trigger {
            fault: self.fault,
            at: self.at,
            method: self.method.clone(),
            key: self.key.clone(),
            nth: self.nth,
            for_ms: step.duration.map(|time| time.div_ceil(1000)),
            same_as: None,
        }
    }
}

/// The steps from this one up to the next section.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Section {
    pub(super) rounds: usize,
    /// How often a round may begin, if it fails after the remembered leader or term has changed.
    pub(super) attempts: usize,
}

impl Default for Section {
    fn default() -> Section {
        Section {
            rounds: 1,
            attempts: 1,
        }
    }
}

impl StepExtras {
    pub(super) const KEYS: [&str; 14] = [
        "hint",
        "hint-fr",
        "section",
        "bind",
        "measure",
        "scaled",
        "wait",
        "paths",
        "max-terms",
        "one-leader-per-term",
        "elects",
        "http",
        "clients",
        "trigger",
    ];

    /// Returns the keys that take the place of the step's action.
    pub(super) fn actions(&self) -> impl Iterator<Item = &'static str> {
        self.keys
            .iter()
            .copied()
            .filter(|key| ["elects", "http", "clients", "trigger"].contains(key))
    }

    pub(super) fn prepares(&self) -> bool {
        self.wait.is_some() || !self.bind.is_empty() || self.one_leader_per_term
    }
}

impl Deref for Script {
    type Target = Scenario;

    fn deref(&self) -> &Scenario {
        &self.scenario
    }
}

impl From<&Scenario> for Script {
    fn from(scenario: &Scenario) -> Script {
        Script {
            scenario: scenario.clone(),
            check: None,
            extras: vec![StepExtras::default(); scenario.steps.len()],
        }
    }
}

impl Script {
    pub(super) fn steps_with_extras(&self) -> impl Iterator<Item = (&Step, &StepExtras)> {
        self.steps.iter().zip(&self.extras)
    }

    /// Returns the scenario, or the first key that it would lose.
    pub(crate) fn plain(&self) -> Result<&Scenario, ParseError> {
        for (step, extras) in self.steps_with_extras() {
            if let Some(key) = extras.keys.iter().find(|key| !key.starts_with("hint")) {
                return Err(ParseError {
                    line: step.line,
                    key: Some((*key).to_owned()),
                    message: "only `cluster run` without --sim and `cluster grade` play this key"
                        .to_owned(),
                });
            }
        }
        Ok(&self.scenario)
    }

    /// Returns whether the history counts. Otherwise the run needs no final reads.
    pub(super) fn is_judged(&self) -> bool {
        self.check
            .as_ref()
            .is_none_or(|check| check.level == Level::Raft)
            || (self.promise, self.verdict) != (Expect::Promised, ExpectedVerdict::Kept)
    }

    /// Returns each section with the positions of its steps.
    pub(super) fn sections(&self) -> impl Iterator<Item = (Section, Range<usize>)> {
        let mut end = 0;
        self.extras
            .chunk_by(|_, next| next.section.is_none())
            .map(move |steps| {
                end += steps.len();
                (steps[0].section.unwrap_or_default(), end - steps.len()..end)
            })
    }
}
