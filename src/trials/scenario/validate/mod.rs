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
use crate::trials::scenario::format::ExpectedReply;
use crate::trials::scenario::setup::span;
use crate::trials::scenario::step::Section;
use crate::trials::scenario::step::StepKey;
use crate::trials::scenario::time::TimeAction;
use crate::trials::scenario::validate::labels::Labels;
use crate::trials::scenario::validate::nodes::KnownNodes;
use crate::trials::scenario::{Action, Call, ExpectedOperation, ParseError, Scenario, Step};

/// The limit for the `rounds` and the `attempts` of a section.
const MAX_ROUNDS: usize = 100;

/// `ids` is empty if the nodes are node-1, node-2 and so on.
pub(super) fn check(text: &str, scenario: &Scenario, ids: &[NodeId]) -> Result<(), ParseError> {
    // A scenario without steps would always succeed.
    if scenario.steps.is_empty() {
        let why = "it has no steps: add one, as in [[step]] put = { key = \"name\", value = 1 }";
        return Err(ParseError {
            line: text.lines().count().max(1),
            key: None,
            message: why.to_owned(),
        });
    }

    check_missing_rules(text, scenario)?;

    let mut validator = Validator::new(scenario, ids);
    for step in &scenario.steps {
        validator.check_step(step)?;
    }

    // The questions come last, because a choice may use a name that a later step gives.
    for step in &scenario.steps {
        validator
            .check_question(step)
            .map_err(step.blame(StepKey::Question))?;
    }
    Ok(())
}

fn check_missing_rules(text: &str, scenario: &Scenario) -> Result<(), ParseError> {
    let mode = scenario.setup.mode;
    let span = span(&scenario.cluster.without).unwrap_or_default();
    let refuse = |why: &str| Err(ParseError::at(text, span, "without", why));

    if scenario.setup.safeguards.missing_rules.is_empty() {
        Ok(())
    } else if !mode.is_linearizable() {
        refuse(&format!(
            "the mode is {mode}: expected election = \"raft\", with replication = \"quorum\" or \"sync\""
        ))
    } else if scenario.needs_disks() {
        refuse("a cluster that lacks a rule stores nothing on disk, so no step can tear its log")
    } else {
        Ok(())
    }
}

/// What the steps so far have defined.
struct Validator {
    mode: Mode,
    nodes: KnownNodes,
    labels: Labels,
    /// The latest `at`.
    time: Micros,
    has_schedule: bool,
    demands_one_leader: bool,
    /// The key and the value of each write.
    writes: BTreeSet<(String, String)>,
}

impl Validator {
    fn new(scenario: &Scenario, ids: &[NodeId]) -> Validator {
        Validator {
            mode: scenario.setup.mode,
            nodes: KnownNodes::new(scenario.setup.nodes, ids),
            labels: Labels::default(),
            time: 0,
            has_schedule: false,
            demands_one_leader: false,
            writes: BTreeSet::new(),
        }
    }

    /// Mostly follows the order in which the player carries out the keys. So `after` cannot use a name that its own
    /// step binds, but the action can.
    fn check_step(&mut self, step: &Step) -> Result<(), ParseError> {
        keys::check_translations(step)?;
        keys::check_action_count(step)?;

        self.check_preparation(step)?;
        if let Some(given) = &step.given {
            self.nodes
                .check_condition(given)
                .map_err(step.blame(StepKey::Given))?;
        }
        self.labels.check_uses(step, &mut self.nodes)?;

        keys::check_modifiers(step)?;
        self.labels.add_hold_or_trigger(step, &self.nodes)?;
        keys::check_durations(step)?;
        self.labels
            .add_name(step)
            .map_err(step.blame(StepKey::Name))?;

        if let Some(key) = step.action_key() {
            self.check_action(&step.action).map_err(step.blame(key))?;
        }
        Ok(())
    }

    /// Checks the keys that begin a section, wait, or give names to nodes.
    fn check_preparation(&mut self, step: &Step) -> Result<(), ParseError> {
        if let Some(section) = step.section {
            self.begin_section(section)
                .map_err(step.blame(StepKey::Section))?;
        }
        if let Some(at) = step.at {
            self.advance_to(at).map_err(step.blame(StepKey::At))?;
        }
        if let Some(after) = &step.after {
            self.nodes
                .check_condition(after)
                .map_err(step.blame(StepKey::After))?;
        }

        if step.has(StepKey::OneLeaderPerTerm) {
            if self.demands_one_leader && !step.one_leader_per_term {
                let why = "the demand of an earlier step lasts until the end: remove this line";
                return Err(step.error(StepKey::OneLeaderPerTerm, why));
            }
            self.demands_one_leader = step.one_leader_per_term;
        }

        if step.remember {
            self.nodes.remember_leader();
        }
        for name in step.bind.keys() {
            self.nodes.bind(name).map_err(step.blame(StepKey::Bind))?;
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

    fn check_action(&mut self, action: &Action) -> Result<(), String> {
        match action {
            Action::Time(TimeAction::Expire(node)) => self.nodes.check_one(node),
            Action::Wait | Action::Heal(None) | Action::Time(_) => Ok(()),
            // `labels` has checked these.
            Action::Trigger(_) | Action::Pass(_) | Action::Release(_) => Ok(()),
            Action::Elects(nodes) => self.nodes.check_all(nodes),
            Action::Http(http) => self.nodes.check_all(&[http.node()]),
            Action::Clients(clients) => {
                clients.check()?;
                self.nodes
                    .check_all(&clients.node.clone().unwrap_or_default().0)
            }
            Action::Heal(Some(label)) => self.labels.check_fault(label),
            Action::Fault(fault) => self.nodes.check_fault(fault),
            Action::Resume(nodes) | Action::Revive(nodes, _) => self.nodes.check_all(nodes),
            Action::Add => {
                self.check_membership_change()?;
                self.nodes.add_node();
                Ok(())
            }
            Action::Remove(node) | Action::Transfer(node) => {
                self.check_membership_change()?;
                self.nodes.check_one(node)
            }
            Action::Operation(operation) => self.check_operation(operation),
            Action::Eventually(condition) | Action::Always(condition) => {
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
        Key::check_for_url(operation.key.as_str())?;

        let is_value = |reply: &ExpectedReply| matches!(reply, ExpectedReply::Value(_));
        if !operation.call.is_read() && operation.expected().iter().any(is_value) {
            return Err("a write returns no value: expect it in a get of its own".to_owned());
        }

        let mode = self.mode;
        match &operation.call {
            // Without `expect`, the step would accept the refusal, and read nothing.
            Call::Read(Consistency::Linearizable)
                if !mode.is_linearizable() && operation.expected().is_empty() =>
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

    fn check_question(&self, step: &Step) -> Result<(), String> {
        let Some(question) = &step.question else {
            return Ok(());
        };
        if let Some(mistake) = question.mistake() {
            return Err(mistake);
        }

        for state in question.states() {
            let checked = self.nodes.check_condition(state);
            checked.map_err(|why| format!("in the state of a choice, {why}"))?;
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
