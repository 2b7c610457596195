//! Validates a scenario as a whole: its nodes exist, its times are in order, and the checker can
//! tell its writes apart.

use std::collections::BTreeSet;

use crate::base::types::{Mode, NodeId};
use crate::model::faults::target::Target;
use crate::model::faults::{Fault, MessageSelector};
use crate::model::wire::data::Consistency;
use crate::model::wire::triggers::RequestFault;
use crate::trials::scenario::clients::{MAX_CLIENTS, MAX_READERS};
use crate::trials::scenario::extras::{AwaitTable, Script, Section, StepExtras};
use crate::trials::scenario::format::{ConditionTable, ExpectedTerm};
use crate::trials::scenario::question::Question;
use crate::trials::scenario::script::{Call, ParseError, Step, StepAction, StepSource};
use crate::trials::scenario::selectors::OLD_LEADER;
use crate::trials::scenario::time::TimeAction;

/// What the steps so far have defined.
struct ValidationState {
    mode: Mode,
    nodes: usize,
    /// Empty if the nodes have the usual ids.
    ids: Vec<String>,
    is_remembered: bool,
    bound: BTreeSet<String>,
    at: u64,
    faults: BTreeSet<String>,
    /// The names among `faults` that belong to holds, and to triggers.
    holds: BTreeSet<String>,
    triggers: BTreeSet<String>,
    has_schedule: bool,
    written: BTreeSet<(String, String)>,
}

pub(super) fn check(text: &str, scenario: &Script, ids: &[NodeId]) -> Result<(), ParseError> {
    let mut state = ValidationState {
        mode: scenario.setup.mode,
        nodes: scenario.setup.nodes,
        ids: ids.iter().map(ToString::to_string).collect(),
        is_remembered: false,
        bound: BTreeSet::new(),
        at: 0,
        faults: BTreeSet::new(),
        holds: BTreeSet::new(),
        triggers: BTreeSet::new(),
        has_schedule: false,
        written: BTreeSet::new(),
    };
    for (step, extras) in scenario.steps_with_extras() {
        let source = StepSource {
            text,
            first_line: step.line,
        };
        let to_parse_error = |(key, what): (&'static str, String)| source.key_error(key, what);
        state.check_step(step, extras).map_err(to_parse_error)?;
    }

    // A choice may use a name that a later step of its card has given.
    for (step, extras) in scenario.steps_with_extras() {
        let source = StepSource {
            text,
            first_line: step.line,
        };
        if let Some(question) = &extras.question {
            let checked = state.check_question(question);
            checked.map_err(|(key, what)| source.key_error(key, what))?;
        }
    }

    // A scenario without steps would always succeed.
    if scenario.steps.is_empty() {
        let what = "it has no steps: add one, as in [[step]] put = { key = \"name\", value = 1 }";
        return Err(ParseError {
            line: text.lines().count().max(1),
            key: None,
            message: what.to_owned(),
        });
    }
    Ok(())
}

type KeyError = (&'static str, String);

/// Returns whether a name always refers to the same node within a step.
fn is_fixed_node(target: &Target) -> bool {
    *target != Target::Random && !target.is_group()
}

fn is_free_name(name: &str) -> bool {
    name != OLD_LEADER && matches!(name.parse(), Ok(Target::Node(id)) if id.number().is_none())
}

impl ValidationState {
    fn check_section(&mut self, section: Section) -> Result<(), &'static str> {
        if !(1..=100).contains(&section.rounds) || !(1..=100).contains(&section.attempts) {
            return Err("expected 1 to 100 rounds and attempts");
        }
        if section.otherwise && !(section.schedule && self.has_schedule) {
            return Err("otherwise is for a schedule that follows another one");
        }
        // A later schedule has keys of its own, and finds all faults healed.
        if section.schedule && std::mem::replace(&mut self.has_schedule, true) {
            for names in [&mut self.faults, &mut self.holds, &mut self.triggers] {
                names.clear();
            }
            self.written.clear();
        }
        Ok(())
    }

    /// Checks the keys about triggers, holds and growing delays.
    fn check_events(&mut self, step: &Step, extras: &StepExtras) -> Result<(), KeyError> {
        if let Some(AwaitTable { name, node }) = &extras.awaits {
            match (self.triggers.contains(name), node) {
                (true, _) => self.bound.extend([name.clone()]),
                (false, None) if self.holds.contains(name) => {}
                (false, None) => {
                    return Err((
                        "await",
                        format!("no earlier trigger or hold is called {name}"),
                    ));
                }
                (false, Some(_)) => {
                    return Err(("await", format!("no earlier trigger is called {name}")));
                }
            }
            node.iter()
                .try_for_each(|nodes| self.check_nodes("await", &nodes.0))?;
        }
        for (key, name) in [("pass", &extras.pass), ("release", &extras.release)] {
            if let Some(name) = name.as_ref().filter(|name| !self.holds.contains(*name)) {
                return Err((
                    key,
                    format!("no earlier hold is called {name}, or it has ended"),
                ));
            }
            if let Some(name) = name
                .as_ref()
                .filter(|name| self.triggers.contains(*name) && !self.bound.contains(*name))
            {
                return Err((
                    key,
                    format!(
                        "the trigger may not have fired yet: expected await = \"{name}\" first"
                    ),
                ));
            }
        }
        if let (StepAction::Heal(Some(name)), _) | (_, Some(name)) = (&step.action, &extras.release)
        {
            self.holds.remove(name);
        }
        let is_read_or_write = matches!(&step.action, StepAction::Operation(it) if matches!(it.call, Call::Read(_) | Call::Put(_)));
        if extras.background && !is_read_or_write {
            return Err((
                "background",
                "only put and get can run in the background".to_owned(),
            ));
        }
        let duplicates = matches!(&step.action, StepAction::Fault(fault) if fault.duplicates());
        if extras.spare_leader && !duplicates {
            let why = "expected link with duplicate, too";
            return Err(("spare-leader", why.to_owned()));
        }
        match &step.action {
            StepAction::Fault(fault) => extras
                .of_links()
                .check(fault)
                .map_err(|why| ("grow", why.to_owned()))?,
            _ if extras.grow.is_some() => {
                return Err(("grow", "expected link with a delay, too".to_owned()));
            }
            _ => {}
        }
        let trigger = extras.trigger.as_ref().map(|table| table.trigger(step));
        if let Some(trigger) = &trigger {
            self.check_nodes("trigger", &[&trigger.node[..], &trigger.from].concat())?;
            if let Some(name) = step.name.as_ref().filter(|name| !is_free_name(name)) {
                return Err((
                    "name",
                    format!("expected a word that names no node or role, not {name}"),
                ));
            }
            self.triggers.extend(step.name.clone());
        }
        if extras.hold.is_some() || trigger.is_some_and(|it| it.fault == RequestFault::Hold) {
            self.holds.extend(step.name.clone());
        }
        Ok(())
    }

    fn check_step(&mut self, step: &Step, extras: &StepExtras) -> Result<(), KeyError> {
        if let Some(section) = extras.section {
            self.check_section(section)
                .map_err(|what| ("section", what.to_owned()))?;
        }
        if let Some(at) = step.at {
            if at < self.at {
                return Err((
                    "at",
                    "an earlier step has a later time: expected times in order".to_owned(),
                ));
            }
            self.at = at;
        }
        if let Some(after) = &step.after {
            self.check_condition("after", after)?;
        }
        self.is_remembered |= step.remember;
        self.check_extras(extras)?;
        if let Some(given) = &extras.given {
            self.check_condition("given", given)?;
        }
        self.check_events(step, extras)?;
        check_paths(step, &extras.paths).map_err(|what| ("paths", what))?;
        if step.at_least.is_some()
            && step.action == StepAction::Nothing
            && extras.actions().next().is_none()
        {
            return Err((
                "at-least",
                "this step only waits: expected an action that takes this long".to_owned(),
            ));
        }
        let is_kill = matches!(step.action, StepAction::Fault(Fault::Kill { .. }));
        let is_fault = matches!(step.action, StepAction::Fault(_)) && !is_kill;
        if let Some(table) = &extras.trigger {
            table
                .trigger(step)
                .check()
                .map_err(|why| ("trigger", why.to_owned()))?;
        } else if step.duration.is_some()
            && !is_fault
            && !matches!(step.action, StepAction::Always(_))
        {
            return Err((
                "for",
                "only a fault or always can have a duration".to_owned(),
            ));
        }
        if let Some(name) = &step.name {
            if !is_fault && extras.trigger.is_none() {
                return Err((
                    "name",
                    "only a fault has a name, and so may a trigger".to_owned(),
                ));
            }
            if !self.faults.insert(name.clone()) {
                return Err(("name", format!("an earlier fault is already called {name}")));
            }
        }
        self.check_action(&step.action)
    }

    fn check_extras(&mut self, extras: &StepExtras) -> Result<(), KeyError> {
        if extras.hint_fr.is_some() && extras.hint.is_none() {
            return Err(("hint-fr", "expected hint, too".to_owned()));
        }
        for name in extras.bind.keys() {
            if !is_free_name(name) {
                return Err((
                    "bind",
                    format!("expected a word that names no node or role, not {name}"),
                ));
            }
            self.bound.insert(name.clone());
        }
        if extras.max_terms.is_some() && extras.elects.is_none() {
            return Err(("max-terms", "expected elects, too".to_owned()));
        }
        if let Some(nodes) = &extras.elects {
            self.check_nodes("elects", &nodes.0)?;
        }
        if let Some(TimeAction::Expire(node)) = &extras.time {
            self.check_node("time", node)?;
        }
        if let Some(http) = &extras.http {
            self.check_nodes("http", &[http.node()])?;
        }
        let Some(clients) = &extras.clients else {
            return Ok(());
        };
        if clients.count > MAX_CLIENTS {
            return Err((
                "clients",
                format!("expected a count from 0 to {MAX_CLIENTS}"),
            ));
        }
        if clients.readers > MAX_READERS {
            return Err(("clients", format!("expected 0 to {MAX_READERS} readers")));
        }
        if clients.keys.is_empty() || clients.keys.contains(&String::new()) {
            return Err((
                "clients",
                "expected at least one key, and no empty one".to_owned(),
            ));
        }
        clients
            .node
            .iter()
            .try_for_each(|nodes| self.check_nodes("clients", &nodes.0))
    }

    fn check_action(&mut self, action: &StepAction) -> Result<(), KeyError> {
        match action {
            StepAction::Nothing => Ok(()),
            StepAction::Fault(fault) => self.check_fault(fault),
            StepAction::Resume(nodes) => self.check_nodes("resume", nodes),
            StepAction::Heal(Some(name)) if !self.faults.contains(name) => {
                let named: Vec<&str> = self.faults.iter().map(String::as_str).collect();
                let expected = match named.as_slice() {
                    [] => "no fault before it has a name".to_owned(),
                    named => format!("expected one of {}", named.join(", ")),
                };
                Err(("heal", format!("no fault is called {name}: {expected}")))
            }
            StepAction::Heal(_) => Ok(()),
            StepAction::Revive(nodes, _) => self.check_nodes("revive", nodes),
            StepAction::Add => {
                self.check_membership_change("add")?;
                self.nodes += 1;
                Ok(())
            }
            StepAction::Remove(node) => {
                self.check_membership_change("remove")?;
                self.check_node("remove", node)
            }
            StepAction::Transfer(node) => {
                self.check_membership_change("transfer")?;
                self.check_node("transfer", node)
            }
            StepAction::Operation(operation) => {
                let (key, value) = match &operation.call {
                    Call::Read(_) => ("get", None),
                    Call::Put(value) => ("put", Some(value)),
                    Call::Cas(_, value) => ("cas", Some(value)),
                    Call::Delete => ("delete", None),
                };
                self.check_node(key, &operation.node)?;
                if matches!(operation.call, Call::Read(Consistency::Linearizable))
                    && !self.mode.is_linearizable()
                    && operation.expect.is_empty()
                {
                    let what = format!(
                        "{} has no linearizable reads: use another consistency, or expect = \"refused\"",
                        self.mode
                    );
                    return Err((key, what));
                }
                let Some(value) = value else { return Ok(()) };
                let write = (operation.key.as_str().to_owned(), value.as_str().to_owned());
                match self.written.insert(write) {
                    true => Ok(()),
                    false => Err((
                        key,
                        format!(
                            "an earlier step also writes {1} to {0}: expected another \
                            value, so that the checker can tell the writes apart",
                            operation.key.as_str(),
                            value.as_str()
                        ),
                    )),
                }
            }
            StepAction::Eventually(condition) => self.check_condition("eventually", condition),
            StepAction::Always(condition) => self.check_condition("always", condition),
        }
    }

    fn check_membership_change(&self, key: &'static str) -> Result<(), KeyError> {
        match self.mode.is_linearizable() {
            true => Ok(()),
            false => Err((
                key,
                format!(
                    "{} does not support this: expected raft with quorum or sync",
                    self.mode
                ),
            )),
        }
    }

    fn check_fault(&self, fault: &Fault) -> Result<(), KeyError> {
        match fault {
            Fault::Links {
                from, to, fault, ..
            } => {
                let key = if fault.cut { "cut" } else { "link" };
                self.check_nodes(key, from)?;
                self.check_nodes(key, to)?;
                match (from.as_slice(), to.as_slice()) {
                    ([one], [other]) if one == other && is_fixed_node(one) => Err((
                        key,
                        format!("there is no link from {one} to itself: expected two nodes"),
                    )),
                    _ => Ok(()),
                }
            }
            Fault::Partition { groups, .. } => {
                groups
                    .iter()
                    .try_for_each(|group| self.check_nodes("partition", group))?;
                check_groups(groups, self.nodes).map_err(|what| ("partition", what))
            }
            Fault::Bridge { node: Some(node) } => self.check_node("partition", node),
            Fault::Ring if self.nodes < 4 => {
                Err(("partition", "a ring needs at least four nodes".to_owned()))
            }
            Fault::Split { .. } if self.nodes < 3 => {
                Err(("partition", "random needs at least three nodes".to_owned()))
            }
            Fault::Split { .. } | Fault::Bridge { .. } | Fault::Ring => Ok(()),
            Fault::Isolate { nodes, .. } => self.check_nodes("isolate", nodes),
            Fault::Client { nodes, .. } => self.check_nodes("client", nodes),
            Fault::Pause { nodes } => self.check_nodes("pause", nodes),
            Fault::ClockSkew { nodes, .. } | Fault::ClockJump { nodes, .. } => {
                self.check_nodes("skew", nodes)
            }
            Fault::Kill { nodes, .. } => self.check_nodes("kill", nodes),
            Fault::SlowDisk { nodes, .. }
            | Fault::FullDisk { nodes }
            | Fault::FailSync { nodes }
            | Fault::CorruptTail { nodes } => self.check_nodes("disk", nodes),
        }
    }

    fn check_nodes(&self, key: &'static str, targets: &[Target]) -> Result<(), KeyError> {
        targets.iter().try_for_each(|target| match target {
            Target::Minority if self.nodes < 3 => Err((
                key,
                format!(
                    "{} nodes have no minority: expected at least three nodes",
                    self.nodes
                ),
            )),
            target if target.is_group() => Ok(()),
            target => self.check_node(key, target),
        })
    }

    fn check_node(&self, key: &'static str, target: &Target) -> Result<(), KeyError> {
        let Target::Node(id) = target else {
            return match target.is_group() {
                true => Err((
                    key,
                    format!("{target} matches several nodes: expected one node"),
                )),
                false => Ok(()),
            };
        };
        let (is_there, known) = match self.ids.is_empty() {
            true => (
                id.number().is_some_and(|n| (1..=self.nodes).contains(&n)),
                format!("node-1 to node-{}", self.nodes),
            ),
            false => (
                self.ids.iter().any(|it| it == id.as_str()),
                self.ids.join(", "),
            ),
        };
        match id.as_str() {
            OLD_LEADER if self.is_remembered => Ok(()),
            OLD_LEADER => Err((
                key,
                "no leader was remembered: expected remember = true in an earlier step".to_owned(),
            )),
            name if is_there || self.bound.contains(name) => Ok(()),
            _ => Err((
                key,
                format!(
                    "no node is called {id}: expected {known}, {}{OLD_LEADER}, or {}",
                    String::from_iter(self.bound.iter().map(|name| format!("{name}, "))),
                    Target::ROLES.each_ref().map(Target::as_str).join(", ")
                ),
            )),
        }
    }

    fn check_question(&self, question: &Question) -> Result<(), KeyError> {
        if let Some(mistake) = question.mistake() {
            return Err(("question", mistake));
        }

        let mut states = question.states();
        states.try_for_each(|state| self.check_condition("state", state))
    }

    fn check_condition(
        &self,
        key: &'static str,
        condition: &ConditionTable,
    ) -> Result<(), KeyError> {
        let error = |what: &str| Err((key, what.to_owned()));
        if *condition == ConditionTable::default() {
            return error(
                "the condition is empty: expected leaders, leads, term, up, equal, lost, key …",
            );
        }
        let lists = [&condition.leads, &condition.not_leading, &condition.node];
        for names in lists.into_iter().flatten() {
            self.check_nodes(key, &names.0)?;
        }
        if matches!(
            condition.term,
            Some(ExpectedTerm::Same | ExpectedTerm::Above(_))
        ) && !self.is_remembered
        {
            return error("no term was remembered: expected remember = true in an earlier step");
        }
        if condition.log().is_some() {
            return Ok(());
        }

        let has_expectation = condition.value.is_some() || condition.absent;
        match (
            condition.key.is_some(),
            has_expectation,
            condition.node.is_some(),
        ) {
            (true, false, _) => error("a key needs a value, or absent = true"),
            (false, true, _) | (false, _, true) => {
                error("expected a key beside node, value and absent")
            }
            (true, true, _) if condition.value.is_some() && condition.absent => {
                error("expected a value, or absent = true, not both")
            }
            _ => Ok(()),
        }
    }
}

fn check_paths(step: &Step, paths: &[String]) -> Result<(), String> {
    if !paths.is_empty() && !matches!(step.action, StepAction::Fault(Fault::Links { .. })) {
        return Err("only link and cut select messages by path, and so does hold".to_owned());
    }
    paths.iter().try_for_each(|path| match path.parse()? {
        MessageSelector::Path(_) => Ok(()),
        MessageSelector::Class(_) => Err(format!("{path} is a kind of message: write it in only")),
    })
}

/// Returns why `groups` cannot be a partition of a cluster with this many nodes.
fn check_groups(groups: &[Vec<Target>], nodes: usize) -> Result<(), String> {
    let mut named = BTreeSet::new();
    for node in groups.iter().flatten() {
        if *node == Target::All {
            return Err("all leaves no node on the other side: expected fewer nodes".to_owned());
        }
        // Each use of these roles chooses another node.
        if !node.is_drawn() && !named.insert(node) {
            return Err(format!(
                "{node} is named twice: expected each node in one group"
            ));
        }
    }
    let count = |node: &Target| match node {
        Target::Minority => nodes.saturating_sub(1) / 2,
        Target::Majority => nodes / 2 + 1,
        // The leader may also be one of the named nodes, so it does not count as another node.
        Target::Leader => 0,
        // So may a node that a step has named, and such a name may stand for no node.
        Target::Node(id) if id.number().is_none() => 0,
        _ => 1,
    };
    let count_named: usize = groups.iter().flatten().map(count).sum();
    match (count_named, groups) {
        (count_named, _) if count_named > nodes => Err(format!(
            "the groups need {count_named} nodes, and the cluster has {nodes}"
        )),
        (count_named, [_]) if count_named == nodes => {
            Err("these are all nodes: expected some on the other side".to_owned())
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::faults::target::parse_targets;

    fn check(text: &str, nodes: usize) -> Result<(), String> {
        let group = |group: &str| parse_targets(group).expect("names");
        let groups: Vec<Vec<Target>> = text.split('/').map(group).collect();
        check_groups(&groups, nodes)
    }

    #[test]
    fn groups_that_no_nodes_can_fill_are_rejected() {
        for (text, why) in [
            ("all", "no node on the other side"),
            ("node-1 / node-1", "node-1 is named twice"),
            ("leader / leader", "leader is named twice"),
            (
                "majority / majority",
                "the groups need 4 nodes, and the cluster has 3",
            ),
            ("node-1,node-2,node-3", "these are all nodes"),
        ] {
            let error = check(text, 3).expect_err(text);
            assert!(error.contains(why), "{text}: {error}");
        }
        for text in [
            "minority / majority",
            "random / random / random",
            "leader / minority",
            "node-1 / leader",
        ] {
            assert_eq!(check(text, 3), Ok(()), "{text}");
        }
    }
}
