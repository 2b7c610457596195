//! Describes which invariant is violated, and why that matters.

use clap::ValueEnum;

use crate::base::text::name_of;
use crate::base::types::{EntryId, Replication};
use crate::check::Property;
use crate::front::views::story::digest::About;
use crate::front::views::story::meanings::meaning;
use crate::front::views::story::names::{capitalized, node, times};
use crate::front::views::story::operation_log::OperationRecord;
use crate::front::views::story::{Narrator, SentenceKind, stamp};
use crate::model::plan::{Expect, NodeIndex};
use crate::sim::words::NOT_LEADER;

impl Narrator<'_> {
    /// Adds the sentences about the violation. Returns the operations that they are about.
    pub(super) fn end(&mut self) -> Vec<usize> {
        let Some((invariant, what)) = self.broken else {
            self.say(
                SentenceKind::Setting,
                About::Course,
                "Nothing is violated.".to_owned(),
            );
            return Vec::new();
        };
        let mut properties = Property::value_variants().iter().copied();
        let (text, mut culprits) = match properties.find(|known| known.invariant() == invariant) {
            Some(Property::NoLostAcks) => self.missing(what),
            Some(property) => (what.to_owned(), self.culprits(property)),
            None if invariant == "availability" => self.unavailable(what),
            None => (what.to_owned(), Vec::new()),
        };
        self.say(
            SentenceKind::Broken,
            About::Course,
            format!("Violated: {invariant}. {}.", capitalized(&text)),
        );
        let why = [meaning(invariant), &self.promise(invariant)].join(" ");
        self.say(SentenceKind::Broken, About::Course, why.trim().to_owned());
        culprits.extend(self.other_lost_operations());
        culprits
    }

    /// Returns the other lost operations, if there are only a few.
    fn other_lost_operations(&mut self) -> Vec<usize> {
        const FEW: usize = 4;
        let Some((leader, _)) = self.cluster.leading().first().copied() else {
            return Vec::new();
        };
        let missing = self.missing_at(leader);
        let gone: Vec<usize> = missing.iter().map(|(number, _)| *number).collect();
        if gone.len() <= FEW { gone } else { Vec::new() }
    }

    /// Finds the acknowledged write that the current leader does not have.
    fn missing(&mut self, what: &str) -> (String, Vec<usize>) {
        let Some((leader, _)) = self.cluster.leading().first().copied() else {
            return (what.to_owned(), Vec::new());
        };
        let all = self.missing_at(leader);
        let Some((number, entry)) = all.first().copied().cloned() else {
            return (what.to_owned(), Vec::new());
        };
        let text = match self.operations.get(number) {
            Some(record) => self.gone(record, &entry, &node(leader)),
            None => what.to_owned(),
        };
        let others = all.iter().filter(|(other, _)| *other != number);
        let names = self.cluster.effects(others.map(|(_, entry)| entry));
        let more = match all.len() {
            1 => String::new(),
            2 => format!(". So is {names}"),
            _ => format!(". So are {names}"),
        };
        (format!("{text}{more}"), vec![number])
    }

    fn gone(&self, record: &OperationRecord, entry: &EntryId, leader: &str) -> String {
        let by = record.answered_by.map_or("a node".to_owned(), node);
        let at = stamp(record.acknowledged.unwrap_or(0));
        let rest = match self.cluster.holders(entry)[..] {
            [] => "and no other node has it".to_owned(),
            _ => format!("though {}", self.cluster.held_by(entry)),
        };
        format!(
            "{} is gone: {by} acknowledged it to client {} at {at}; now {leader} leads without it, {rest}",
            self.cluster.effect(entry),
            record.client
        )
    }

    /// Describes the last answer to the operations that probe availability at the end of a run.
    fn unavailable(&mut self, what: &str) -> (String, Vec<usize>) {
        let probes = self
            .operations
            .all
            .iter()
            .filter(|(_, record)| record.is_probe);
        let tries = probes.clone().count();
        let reason = |(number, record): (&usize, &OperationRecord)| {
            Some((*number, record.client, record.reason.clone()?))
        };
        let reasons: Vec<_> = probes.filter_map(reason).collect();
        let is_reason = |(_, _, (_, reason)): &&(usize, u16, (NodeIndex, String))| {
            !reason.starts_with(NOT_LEADER)
        };
        let last = reasons.iter().rev().find(is_reason).or(reasons.last());
        let Some((number, client, (index, reason))) = last else {
            return (what.to_owned(), Vec::new());
        };
        let (reason, name) = (reason.to_lowercase(), node(*index));
        let text = format!(
            "{what}: client {client} tries to write {}, and the last error, from {name}, is \"{reason}\"",
            times(tries)
        );
        (text, vec![*number])
    }

    /// Says whether the mode promised the violated invariant.
    fn promise(&self, invariant: &str) -> String {
        let mode = self.plan.mode;
        let expected = name_of(self.plan.expect);
        let is_missing = invariant == "no acknowledged write may be lost";
        let is_order = is_missing || invariant == "linearizability";
        let is_extra = matches!(
            invariant,
            "sequential consistency"
                | "read your writes"
                | "monotonic reads"
                | "eventual consistency"
                | "one leader"
        );
        let waits_for_all = mode.replication == Replication::Sync && invariant == "availability";
        let missing = self.plan.raft_options.missing_rules;
        match self.plan.expect {
            _ if !missing.is_empty() && !is_extra && !waits_for_all => {
                format!(
                    "{mode} guarantees that with all its rules, but here it runs without {missing}."
                )
            }
            Expect::Promised if is_missing && !mode.is_linearizable() => format!(
                "{mode} may lose acknowledged writes, but the nodes \
                must report each loss. They did not report this one."
            ),
            Expect::Promised => format!("{mode} guarantees that."),
            _ if is_order && mode.is_linearizable() => format!("{mode} guarantees that."),
            _ if !is_order && !is_extra && !waits_for_all => format!("{mode} guarantees that."),
            _ => format!(
                "{mode} does not guarantee that; --expect {expected} asked for it. Its guarantee: {}.",
                mode.guarantee()
            ),
        }
    }
}
