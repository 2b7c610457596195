//! Finds what the student has changed in the cluster of a lesson, from any terminal, program or page.
//!
//! The lesson looks after each pause and after each step. A write or a fault that the step does not explain is the
//! student's.

use std::sync::Arc;

use crate::base::event::Event;
use crate::base::shell::CommandLine;
use crate::base::value::Key;
use crate::front::lessons::commands::as_typed;
use crate::hosts::cluster::host::NodeHost;
use crate::model::recording::ClientWrite;
use crate::model::wire::control::EventRecord;
use crate::trials::scenario::{Action, Call, Scenario, Step};

/// A student with a load generator makes more changes than a card can show.
const MAX_CHANGES: usize = 5;

pub(super) struct StudentChanges {
    host: Arc<dyn NodeHost>,
    /// Whether faults of the lesson end by themselves.
    has_timed_faults: bool,
    nodes: usize,
    last_event: u64,
    last_record: u64,
    /// Each change as the command that makes it.
    commands: Vec<String>,
    has_news: bool,
    /// The keys that the operations of the lesson use.
    keys: Vec<Key>,
    /// Whether the student has made a fault, or written one of the `keys`.
    affects_operations: bool,
}

impl StudentChanges {
    pub(super) fn watch(host: Arc<dyn NodeHost>, scenario: &Scenario) -> StudentChanges {
        let keys = scenario.steps.iter().filter_map(|step| match &step.action {
            Action::Operation(operation) => Some(operation.key.clone()),
            _ => None,
        });

        // A condition can have a duration too.
        let is_timed_fault =
            |step: &Step| step.duration.is_some() && changes_nodes_or_links(&step.action);
        let mut changes = StudentChanges {
            keys: keys.collect(),
            affects_operations: false,
            has_timed_faults: scenario.steps.iter().any(is_timed_fault),
            last_event: host.core().events.last(),
            last_record: 0,
            nodes: host.desired_states().len(),
            commands: Vec::new(),
            has_news: false,
            host,
        };

        // A user's own cluster has writes from before the lesson.
        changes.take_writes();
        changes
    }

    pub(super) fn commands(&self) -> &[String] {
        &self.commands
    }

    /// A write to a key of the student's own can change what a condition counts, but no answer to an operation.
    pub(super) fn can_affect(&self, action: &Action) -> bool {
        match action {
            Action::Operation(_) => self.affects_operations,
            _ => !self.commands.is_empty(),
        }
    }

    /// Returns whether the student has changed something since the last call.
    pub(super) fn take_news(&mut self) -> bool {
        std::mem::take(&mut self.has_news)
    }

    /// Looks at what has happened since the last call, while the lesson did `action`.
    pub(super) fn look(&mut self, action: &Action) {
        let mut writes = self.take_writes();
        if let Action::Operation(operation) = action
            && !matches!(operation.call, Call::Read(_))
        {
            writes.retain(|write| !write.has_key(&operation.key));
        }
        let mut found: Vec<String> = writes.iter().map(command_of_write).collect();

        let events = self.take_events();
        if !changes_nodes_or_links(action) {
            found.extend(
                events
                    .iter()
                    .filter_map(|record| self.command_of_event(record)),
            );
        }

        let nodes = self.host.desired_states().len();
        if nodes > self.nodes && !matches!(action, Action::Add) {
            found.push(CommandLine::new("add").to_string());
        }
        self.nodes = nodes;

        let has_fault = found.len() > writes.len();
        let is_of_lesson = |write: &ClientWrite| self.keys.iter().any(|key| write.has_key(key));
        self.affects_operations |= has_fault || writes.iter().any(is_of_lesson);

        for command in found {
            self.add(command);
        }
    }

    pub(super) fn add_change_of_time(&mut self) {
        self.affects_operations = true;
        self.add(CommandLine::new("time").to_string());
    }

    fn add(&mut self, command: String) {
        self.has_news = true;
        if self.commands.len() < MAX_CHANGES && !self.commands.contains(&command) {
            self.commands.push(command);
        }
    }

    fn take_writes(&mut self) -> Vec<ClientWrite> {
        let Some(recorder) = &self.host.core().recorder else {
            return Vec::new();
        };

        recorder.collect();
        recorder.read(|recording| {
            let known = std::mem::replace(&mut self.last_record, recording.reach().1);
            recording.writes_after(known)
        })
    }

    fn take_events(&mut self) -> Vec<EventRecord> {
        let events = self.host.core().events.after(self.last_event, usize::MAX);

        self.last_event = events.last().map_or(self.last_event, |record| record.seq);
        events
    }

    fn command_of_event(&self, record: &EventRecord) -> Option<String> {
        let of_node = |name| CommandLine::new(name).operands(&record.node);

        let command = match &record.event {
            Event::Killed => of_node("kill"),
            Event::Wiped => of_node("kill").arg("--wipe"),
            Event::Revived => of_node("revive"),
            Event::Removed => of_node("remove"),
            Event::FaultHealed { name, .. } if !self.has_timed_faults => {
                CommandLine::new("heal").operand(name)
            }
            // A fault that has ended already, such as a kill, has an event of its own.
            Event::FaultInjected { name, .. } if self.is_active(name) => return Some(name.clone()),
            _ => return None,
        };
        Some(command.to_string())
    }

    fn is_active(&self, fault: &str) -> bool {
        self.host
            .core()
            .faults()
            .iter()
            .any(|active| active.name == fault)
    }
}

fn changes_nodes_or_links(action: &Action) -> bool {
    let is_fault = matches!(
        action,
        Action::Fault(_) | Action::Heal(_) | Action::Resume(_)
    );
    is_fault || matches!(action, Action::Revive(..) | Action::Add | Action::Remove(_))
}

fn command_of_write(write: &ClientWrite) -> String {
    let key = write.key.as_str();

    match &write.value {
        Some(value) => CommandLine::new("put")
            .operand(key)
            .operand(as_typed(value))
            .to_string(),
        None => CommandLine::new("delete").operand(key).to_string(),
    }
}
