//! Validates a scenario as a whole, so that a mistake in the file is found before a cluster starts.
//!
//! [`Validator`] reads the steps in order, and remembers what they define. It stops at the first mistake.
//!
//! - `nodes`: each target and condition names nodes that exist at that step.
//! - `labels`: `heal`, `await`, `pass` and `release` name an earlier fault, hold or trigger.
//! - `keys`: the keys of one step fit together.
//! - This file: times are in order, the mode supports each action, and the checker can tell the writes apart.

mod keys;
mod labels;
mod nodes;

use std::collections::BTreeSet;

use crate::base::types::{Mode, NodeId};
use crate::base::value::{Key, Value};
use crate::model::plan::Micros;
use crate::model::wire::data::Consistency;
use crate::trials::scenario::extras::{Section, StepExtras};
use crate::trials::scenario::full_script::Script;
use crate::trials::scenario::parse_error::{KeyError, ParseError, StepSource};
use crate::trials::scenario::question::Question;
use crate::trials::scenario::script::{Call, ExpectedOperation, Step, StepAction};
use crate::trials::scenario::time::TimeAction;
use crate::trials::scenario::validate::labels::Labels;
use crate::trials::scenario::validate::nodes::KnownNodes;

/// The limit for the `rounds` and the `attempts` of a section.
const MAX_ROUNDS: usize = 100;

/// `ids` is empty if the nodes are node-1, node-2 and so on.
pub(super) fn check(text: &str, script: &Script, ids: &[NodeId]) -> Result<(), ParseError> {
    // A scenario without steps would always succeed.
    if script.steps.is_empty() {
        let why = "it has no steps: add one, as in [[step]] put = { key = \"name\", value = 1 }";
        return Err(ParseError {
            line: text.lines().count().max(1),
            key: None,
            message: why.to_owned(),
        });
    }

    let locate = |step: &Step, error| {
        let first_line = step.line;
        StepSource { text, first_line }.locate(error)
    };

    let mut validator = Validator::new(script, ids);
    for (step, extras) in script.steps_with_extras() {
        validator
            .check_step(step, extras)
            .map_err(|error| locate(step, error))?;
    }

    // The questions come last, because a choice may use a name that a later step gives.
    for (step, extras) in script.steps_with_extras() {
        if let Some(question) = &extras.question {
            validator
                .check_question(question)
                .map_err(|error| locate(step, error))?;
        }
    }
    Ok(())
}

/// What the steps so far have defined.
struct Validator {
    mode: Mode,
    nodes: KnownNodes,
    labels: Labels,
    /// The latest `at`.
    time: Micros,
    has_schedule: bool,
    /// The key and the value of each write.
    writes: BTreeSet<(String, String)>,
}

impl Validator {
    fn new(script: &Script, ids: &[NodeId]) -> Validator {
        Validator {
            mode: script.setup.mode,
            nodes: KnownNodes::new(script.setup.nodes, ids),
            labels: Labels::default(),
            time: 0,
            has_schedule: false,
            writes: BTreeSet::new(),
        }
    }

    /// Mostly follows the order in which the player carries out the keys. So `after` cannot use a name that its own
    /// step binds, but the action can.
    fn check_step(&mut self, step: &Step, extras: &StepExtras) -> Result<(), KeyError> {
        self.check_preparation(step, extras)?;
        self.check_extra_actions(extras)?;
        if let Some(given) = &extras.given {
            self.nodes
                .check_condition(given)
                .map_err(KeyError::of("given"))?;
        }
        self.labels.check_uses(step, extras, &mut self.nodes)?;

        keys::check_modifiers(step, extras)?;
        self.labels.add_hold_or_trigger(step, extras, &self.nodes)?;
        keys::check_paths(step, extras).map_err(KeyError::of("paths"))?;
        keys::check_durations(step, extras)?;
        self.labels
            .add_name(step, extras)
            .map_err(KeyError::of("name"))?;

        if let Some(key) = step.action.key() {
            self.check_action(&step.action).map_err(KeyError::of(key))?;
        }
        Ok(())
    }

    /// Checks the keys that begin a section, wait, or give names to nodes.
    fn check_preparation(&mut self, step: &Step, extras: &StepExtras) -> Result<(), KeyError> {
        if let Some(section) = extras.section {
            self.begin_section(section)
                .map_err(KeyError::of("section"))?;
        }
        if let Some(at) = step.at {
            self.advance_to(at).map_err(KeyError::of("at"))?;
        }
        if let Some(after) = &step.after {
            self.nodes
                .check_condition(after)
                .map_err(KeyError::of("after"))?;
        }
        keys::check_hint(extras)?;

        if step.remember {
            self.nodes.remember_leader();
        }
        for name in extras.bind.keys() {
            self.nodes.bind(name).map_err(KeyError::of("bind"))?;
        }
        Ok(())
    }

    fn begin_section(&mut self, section: Section) -> Result<(), String> {
        let allowed = 1..=MAX_ROUNDS;
        if !allowed.contains(&section.rounds) || !allowed.contains(&section.attempts) {
            return Err(format!("expected 1 to {MAX_ROUNDS} rounds and attempts"));
        }

        let is_later_schedule = section.schedule && self.has_schedule;
        if section.otherwise && !is_later_schedule {
            return Err("otherwise is for a schedule that follows another one".to_owned());
        }

        // A later schedule finds all faults healed, and the player gives it keys of its own.
        if is_later_schedule {
            self.labels = Labels::default();
            self.writes.clear();
        }
        self.has_schedule |= section.schedule;
        Ok(())
    }

    fn advance_to(&mut self, at: Micros) -> Result<(), &'static str> {
        if at < self.time {
            return Err("an earlier step has a later time: expected times in order");
        }
        self.time = at;
        Ok(())
    }

    /// Checks `elects`, `time`, `http` and `clients`.
    fn check_extra_actions(&self, extras: &StepExtras) -> Result<(), KeyError> {
        if let Some(names) = &extras.elects {
            self.nodes
                .check_all(&names.0)
                .map_err(KeyError::of("elects"))?;
        } else if extras.max_terms.is_some() {
            return Err(KeyError::new("max-terms", "expected elects, too"));
        }

        if let Some(TimeAction::Expire(node)) = &extras.time {
            self.nodes.check_one(node).map_err(KeyError::of("time"))?;
        }
        if let Some(http) = &extras.http {
            self.nodes
                .check_all(&[http.node()])
                .map_err(KeyError::of("http"))?;
        }

        if let Some(clients) = &extras.clients {
            keys::check_clients(clients).map_err(KeyError::of("clients"))?;
            if let Some(names) = &clients.node {
                self.nodes
                    .check_all(&names.0)
                    .map_err(KeyError::of("clients"))?;
            }
        }
        Ok(())
    }

    fn check_action(&mut self, action: &StepAction) -> Result<(), String> {
        match action {
            StepAction::Nothing | StepAction::Heal(None) => Ok(()),
            StepAction::Heal(Some(label)) => self.labels.check_fault(label),
            StepAction::Fault(fault) => self.nodes.check_fault(fault),
            StepAction::Resume(nodes) | StepAction::Revive(nodes, _) => self.nodes.check_all(nodes),
            StepAction::Add => {
                self.check_membership_change()?;
                self.nodes.add_node();
                Ok(())
            }
            StepAction::Remove(node) | StepAction::Transfer(node) => {
                self.check_membership_change()?;
                self.nodes.check_one(node)
            }
            StepAction::Operation(operation) => self.check_operation(operation),
            StepAction::Eventually(condition) | StepAction::Always(condition) => {
                self.nodes.check_condition(condition)
            }
        }
    }

    fn check_membership_change(&self) -> Result<(), String> {
        let mode = self.mode;
        if !mode.is_linearizable() {
            return Err(format!(
                "{mode} does not support this: expected raft with quorum or sync"
            ));
        }
        Ok(())
    }

    fn check_operation(&mut self, operation: &ExpectedOperation) -> Result<(), String> {
        self.nodes.check_one(&operation.node)?;

        let mode = self.mode;
        match &operation.call {
            // Without `expect`, the step would accept the refusal, and read nothing.
            Call::Read(Consistency::Linearizable)
                if !mode.is_linearizable() && operation.expect.is_empty() =>
            {
                Err(format!(
                    "{mode} has no linearizable reads: \
                    use another consistency, or expect = \"refused\""
                ))
            }
            Call::Read(_) | Call::Delete => Ok(()),
            Call::Put(value) | Call::Cas(_, value) => self.add_write(&operation.key, value),
        }
    }

    fn add_write(&mut self, key: &Key, value: &Value) -> Result<(), String> {
        let key = key.as_str();
        let value = value.as_str();

        let is_new = self.writes.insert((key.to_owned(), value.to_owned()));
        if !is_new {
            return Err(format!(
                "an earlier step also writes {value} to {key}: expected another \
                value, so that the checker can tell the writes apart"
            ));
        }
        Ok(())
    }

    fn check_question(&self, question: &Question) -> Result<(), KeyError> {
        if let Some(mistake) = question.mistake() {
            return Err(KeyError::new("question", mistake));
        }

        for state in question.states() {
            self.nodes
                .check_condition(state)
                .map_err(KeyError::of("state"))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crate::trials::scenario::engine::ScenarioSource;

    /// Returns the key of the first mistake. The steps are the contents of inline tables.
    fn wrong_key(steps: &[&str]) -> Option<String> {
        let text = format!("name = 'a'\nstep = [{{ {} }}]", steps.join(" }, { "));
        let source = ScenarioSource::parse(&text).expect("valid TOML");
        source.for_built_in(None).err()?.key
    }

    #[test]
    fn step_may_use_only_what_is_defined_before_it() {
        const HOLD: &str = "hold = {}, name = 'h'";
        const TRIGGER: &str = "trigger = { fault = 'hold' }, name = 'h'";
        const PUT: &str = "put = { key = 'k', value = 1 }";
        const SCHEDULE: &str = "section = { schedule = true }, put = { key = 'k', value = 1 }";

        let cases: [(&[&str], Option<&str>); 9] = [
            (&["bind = { a = 'leader' }, kill = 'a'"], None),
            (
                &["bind = { a = 'leader' }, after = { leads = 'a' }"],
                Some("after"),
            ),
            (&["kill = 'old-leader'"], Some("kill")),
            (&[HOLD, "release = 'h'"], None),
            (&[HOLD, "heal = 'h'", "release = 'h'"], Some("release")),
            (&[TRIGGER, "pass = 'h'"], Some("pass")),
            (&[TRIGGER, "await = 'h', pass = 'h'", "kill = 'h'"], None),
            (&[PUT, PUT], Some("put")),
            (&[SCHEDULE, SCHEDULE], None),
        ];
        for (steps, expected) in cases {
            assert_eq!(wrong_key(steps).as_deref(), expected, "{steps:?}");
        }
    }
}
