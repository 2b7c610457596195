//! The keys of a step for which the public [`Step`] has no room, and a scenario that has them.
//!
//! A new field would break the users of [`Step`] and [`Scenario`], who may construct them. So [`StepExtras`] holds the
//! further keys of a step, and [`Script`] is a scenario with those. `src/manual/schemas/scenario.json` describes each
//! key.

use std::collections::BTreeMap;
use std::ops::{Deref, Range};

use serde::Deserialize;

use crate::model::faults::target::Target;
use crate::model::faults::{Fault, Hold, LinkExtras, LinkFault, MessageClass, MessageSelector};
use crate::model::plan::Expect;
use crate::model::wire::triggers::{self, Moment, RequestFault, Trigger};
use crate::trials::scenario::check::{CheckTable, Level};
use crate::trials::scenario::clients::ClientsTable;
use crate::trials::scenario::format::{
    ConditionTable, ExpectedVerdict, FromShorthand, NodeNames, Shorthand, Span, either,
};
use crate::trials::scenario::http::HttpTable;
use crate::trials::scenario::narration::Narration;
use crate::trials::scenario::parse_error::ParseError;
use crate::trials::scenario::question::Question;
use crate::trials::scenario::script::{Call, Scenario, Step, StepAction};
use crate::trials::scenario::selectors::BoundRole;
use crate::trials::scenario::time::TimeAction;

/// The keys of [`StepExtras`] that take the place of the step's action.
const ACTION_KEYS: [&str; 7] = [
    "elects", "http", "clients", "trigger", "pass", "release", "time",
];
/// Those that the simulator and the lessons can play.
const PORTABLE_KEYS: [&str; 4] = ["hint", "hint-fr", "question", "time"];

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
    /// What a failure of the step usually means.
    pub(super) hint: Option<String>,
    pub(super) hint_fr: Option<String>,
    /// The step begins a new section.
    pub(super) section: Option<Section>,
    /// Names for nodes, which they keep when their roles change.
    pub(super) bind: BTreeMap<String, BoundRole>,
    /// The time from the last fault to the end of this step is a failover.
    pub(super) measure: bool,
    /// The times of the step are written for a failover of one second.
    pub(super) scaled: bool,
    /// A pause before the action.
    pub(super) wait: Option<Span>,
    /// The fault of a link affects only requests with these paths.
    pub(super) paths: Vec<String>,
    /// How many terms the election of `elects` may use up.
    pub(super) max_terms: Option<u64>,
    /// From this step on, a second leader of a term fails the run.
    pub(super) one_leader_per_term: bool,
    /// Waits until one of these nodes leads.
    pub(super) elects: Option<NodeNames>,
    pub(super) http: Option<HttpTable>,
    pub(super) clients: Option<ClientsTable>,
    pub(super) trigger: Option<TriggerTable>,
    /// The delay of a link grows over this time.
    pub(super) grow: Option<Span>,
    /// Only the requests that the leader sends are duplicated.
    pub(super) spare_leader: bool,
    pub(super) hold: Option<HoldTable>,
    /// Lets later messages through the hold with this name.
    pub(super) pass: Option<String>,
    /// Delivers the messages of the hold with this name.
    pub(super) release: Option<String>,
    #[serde(rename = "await", deserialize_with = "either")]
    pub(super) awaits: Option<AwaitTable>,
    /// The step does not wait for the answer to its operation.
    pub(super) background: bool,
    /// The state that the step assumes. Without it, the step shows nothing about the nodes.
    #[serde(deserialize_with = "either")]
    pub(super) given: Option<ConditionTable>,
    pub(super) question: Option<Question>,
    pub(super) time: Option<TimeAction>,
    /// Whether the step has a `within` of its own.
    #[serde(skip)]
    pub(super) has_within: bool,
}

/// `hold = { from = "follower", to = "leader", messages = "answers" }`
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[serde(expecting = "a table, such as {{ to = \"leader\", messages = \"answers\" }}")]
pub(super) struct HoldTable {
    from: Option<NodeNames>,
    to: Option<NodeNames>,
    pub(super) messages: Hold,
    only: Vec<MessageClass>,
}

impl HoldTable {
    pub(super) fn fault(&self) -> Fault {
        let nodes =
            |names: &Option<NodeNames>| names.clone().map_or(vec![Target::All], |names| names.0);
        Fault::Links {
            from: nodes(&self.from),
            to: nodes(&self.to),
            fault: LinkFault::default(),
            only: self.only.clone(),
            one_way: true,
        }
    }
}

/// `await = "its name"`
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct AwaitTable {
    pub(super) name: String,
    /// The trigger must fire at one of these nodes.
    pub(super) node: Option<NodeNames>,
}

impl FromShorthand for AwaitTable {
    const EXPECTED: &'static str = "the name of a trigger or a hold, or a table";

    fn from_shorthand(shorthand: Shorthand) -> Result<AwaitTable, String> {
        match shorthand {
            Shorthand::Text(name) => Ok(AwaitTable { name, node: None }),
            _ => Err(format!("expected {}", Self::EXPECTED)),
        }
    }
}

/// A [`Trigger`] whose duration is that of its step.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct TriggerTable {
    fault: Option<RequestFault>,
    #[serde(default)]
    pub(super) at: Moment,
    method: Option<String>,
    pub(super) key: Option<String>,
    #[serde(default = "triggers::first")]
    nth: u64,
    node: Option<NodeNames>,
    from: Option<NodeNames>,
    #[serde(default)]
    only: Vec<MessageSelector>,
}

impl TriggerTable {
    pub(super) fn trigger(&self, step: &Step) -> Trigger {
        Trigger {
            node: self.node.clone().unwrap_or_default().0,
            from: self.from.clone().unwrap_or_default().0,
            only: self.only.clone(),
            method: self.method.clone(),
            key: self.key.clone(),
            nth: self.nth,
            for_ms: step.duration.map(|time| time.div_ceil(1000)),
            ..Trigger::new(self.fault.unwrap_or(RequestFault::None), self.at)
        }
    }
}

/// The steps from this one up to the next section.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Section {
    pub(super) rounds: usize,
    /// How often a round may begin, if it fails after the remembered leader or term has changed.
    /// For a schedule, how often it may begin in all.
    pub(super) attempts: usize,
    /// A step that does not go as written ends only the attempt.
    pub(super) schedule: bool,
    /// The schedule is played only if the one before it did not come about.
    pub(super) otherwise: bool,
}

impl Default for Section {
    fn default() -> Section {
        Section {
            rounds: 1,
            attempts: 1,
            schedule: false,
            otherwise: false,
        }
    }
}

impl StepExtras {
    pub(super) const KEYS: [&str; 24] = [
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
        "grow",
        "spare-leader",
        "hold",
        "pass",
        "release",
        "await",
        "background",
        "given",
        "question",
        "time",
    ];

    /// Returns the keys that take the place of the step's action.
    pub(super) fn actions(&self) -> impl Iterator<Item = &'static str> {
        self.keys
            .iter()
            .copied()
            .filter(|key| ACTION_KEYS.contains(key))
    }

    /// Returns whether a key does something before the action.
    pub(super) fn prepares(&self) -> bool {
        self.wait.is_some()
            || !self.bind.is_empty()
            || self.one_leader_per_term
            || self.awaits.is_some()
            || self.given.is_some()
    }

    pub(super) fn of_links(&self) -> LinkExtras {
        LinkExtras {
            outage: false,
            spares_leader: self.spare_leader,
            paths: self.paths.clone(),
            grow: self.grow.map(|time| time.0),
            hold: self.hold.as_ref().map(|table| table.messages),
        }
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
    /// Turns the steps that send HTTP into steps that do nothing. Returns whether there were any.
    pub(crate) fn remove_http(&mut self) -> bool {
        let had_http = self.extras.iter().any(|extras| extras.http.is_some());
        for extras in &mut self.extras {
            extras.http = None;
        }
        had_http
    }

    /// Turns the operations on each key that a step deletes into steps that do and say nothing.
    pub(crate) fn remove_deleted_keys(&mut self) {
        let mut deleted = Vec::new();
        for step in &self.steps {
            if let StepAction::Operation(operation) = &step.action
                && operation.call == Call::Delete
            {
                deleted.push(operation.key.clone());
            }
        }

        for step in &mut self.scenario.steps {
            if let StepAction::Operation(operation) = &step.action
                && deleted.contains(&operation.key)
            {
                step.action = StepAction::Nothing;
                step.narration = None;
            }
        }
    }

    /// Returns whether a step looks at a log. A live cluster then needs a recording.
    pub(crate) fn reads_logs(&self) -> bool {
        let given = self.extras.iter().flat_map(|extras| &extras.given);
        let mut all = self.steps.iter().flat_map(Step::conditions).chain(given);
        all.any(|condition| condition.log().is_some())
    }

    pub(super) fn is_hunt(&self) -> bool {
        self.check.as_ref().is_some_and(|check| check.hunt)
    }

    pub(crate) fn question(&self, position: usize) -> Option<&Question> {
        self.extras[position].question.as_ref()
    }

    pub(crate) fn time(&self, position: usize) -> Option<&TimeAction> {
        self.extras[position].time.as_ref()
    }

    /// Whether a step demands a state of the nodes, which a busy machine can end at any moment.
    pub(crate) fn has_given(&self) -> bool {
        self.extras.iter().any(|extras| extras.given.is_some())
    }

    pub(super) fn steps_with_extras(&self) -> impl Iterator<Item = (&Step, &StepExtras)> {
        self.steps.iter().zip(&self.extras)
    }

    /// Whether a step may make the proxy repeat a write that a follower forwards.
    pub(super) fn may_repeat_forwarded(&self) -> bool {
        self.steps_with_extras().any(|(step, extras)| {
            let duplicates = matches!(&step.action, StepAction::Fault(fault) if fault.duplicates());
            // A check holds copies of the leader's requests, to test late replication.
            let copies = extras.of_links().hold == Some(Hold::Copies) && self.check.is_none();
            (duplicates && !extras.spare_leader) || copies
        })
    }

    /// Returns the scenario, or the first key that it would lose.
    pub(crate) fn plain(&self) -> Result<&Scenario, ParseError> {
        self.refuse_live_keys()?;

        match self
            .steps_with_extras()
            .find(|(_, extras)| extras.time.is_some())
        {
            Some((step, _)) => Err(ParseError {
                line: step.line,
                key: Some("time".to_owned()),
                message: "only `cluster run` and `cluster exercise` support this key".to_owned(),
            }),
            None => Ok(&self.scenario),
        }
    }

    /// Fails at the first key that the simulator and the lessons cannot play.
    pub(crate) fn refuse_live_keys(&self) -> Result<(), ParseError> {
        for (step, extras) in self.steps_with_extras() {
            if let Some(key) = extras.keys.iter().find(|key| !PORTABLE_KEYS.contains(key)) {
                let why = "only `cluster run` without --sim and `cluster grade` support this key";
                return Err(ParseError {
                    line: step.line,
                    key: Some((*key).to_owned()),
                    message: why.to_owned(),
                });
            }
        }
        Ok(())
    }

    /// Returns whether the history counts. Otherwise the run needs no final reads.
    pub(super) fn is_judged(&self) -> bool {
        // Below the level `raft`, a program promises nothing about its history.
        let is_below_raft = self
            .check
            .as_ref()
            .is_some_and(|check| check.level != Level::Raft);
        let has_own_expectation =
            self.promise != Expect::Promised || self.verdict != ExpectedVerdict::Kept;

        !is_below_raft || has_own_expectation
    }

    /// Returns what the steps before the position `end` say, back to the last section that says anything.
    pub(super) fn said_before(&self, end: usize) -> Vec<Narration> {
        let said = |steps: Range<usize>| -> Vec<Narration> {
            let played = &self.steps[steps.start.min(end)..steps.end.min(end)];
            played
                .iter()
                .filter_map(|step| step.narration.clone())
                .collect()
        };
        let sections = self.sections().map(|(_, steps)| said(steps));
        sections
            .filter(|said| !said.is_empty())
            .last()
            .unwrap_or_default()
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
