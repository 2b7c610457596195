//! Turns the findings of the ledger into events, totals and explanations.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::base::event::{Event, KEYS_NAMED, Loss, LostWrite};
use crate::base::text::rfc3339;
use crate::base::types::NodeId;
use crate::base::value::Value;
use crate::hosts::cluster::events::EventLog;
use crate::hosts::sites::node_id;
use crate::model::losses::explained::MAX_EXPLAINED;
use crate::model::wire::control::LostTotals;
use crate::model::wire::lost::{Cause, CauseSummary, Discard, ExplainedLoss, LostWrites};
use crate::replica::multi_leader::{
    Ledger, LostVersion, Outcome, Reason, Registers, Save, Version,
};

/// So many characters of a value are shown.
const SHOWN: usize = 80;

pub(super) struct Losses {
    ledger: Ledger,
    leaders: usize,
    count: u64,
    /// Oldest first, each with its cause in words that fit all writes with this cause.
    explained: VecDeque<(ExplainedLoss, String)>,
}

impl Losses {
    pub(super) fn new(disks: &[&Registers], leaders: usize) -> Losses {
        Losses {
            ledger: Ledger::of(disks),
            leaders,
            count: 0,
            explained: VecDeque::new(),
        }
    }

    pub(super) fn add(&mut self, events: &EventLog, node: usize, save: &Save) {
        let outcome = self.ledger.add(node, save);
        self.report(events, node, outcome);
    }

    pub(super) fn replace_disk(&mut self, events: &EventLog, node: usize, registers: &Registers) {
        let outcome = self.ledger.replace_disk(node, registers);
        self.report(events, node, outcome);
    }

    fn report(&mut self, events: &EventLog, node: usize, outcome: Outcome) {
        if outcome.lost.is_empty() && outcome.found.is_empty() {
            return;
        }
        let node = node_id(node);
        for (key, version) in &outcome.found {
            let entry = version.entry();
            self.explained
                .retain(|(loss, _)| (&loss.key, &loss.entry) != (key, &entry));
        }
        for found in outcome.found.chunks(KEYS_NAMED) {
            let count = found.len() as u64;
            self.count -= count;
            let writes = found.iter().map(|(key, version)| LostWrite {
                key: key.clone(),
                entry: Some(version.entry()),
            });
            events.add_checked(
                node.clone(),
                Event::Found {
                    count,
                    writes: writes.collect(),
                    entries: Vec::new(),
                },
            );
        }
        let mut groups: BTreeMap<(Option<NodeId>, String), Vec<LostWrite>> = BTreeMap::new();
        for lost in &outcome.lost {
            let (loss, summary) = self.describe(&node, lost);
            let winner = loss.discarded[0].leader.clone();
            groups
                .entry((winner, summary.clone()))
                .or_default()
                .push(named(&loss));
            self.count += 1;
            self.explained.push_back((loss, summary));
        }
        self.explained
            .drain(..self.explained.len().saturating_sub(MAX_EXPLAINED));
        for ((to, because), writes) in groups {
            // Each event names all its writes, so that chaos finds them.
            for writes in writes.chunks(KEYS_NAMED) {
                let loss = Loss {
                    count: writes.len() as u64,
                    writes: writes.to_vec(),
                    entries: Vec::new(),
                    to: to.clone(),
                    because: Some(because.clone()),
                };
                events.add_checked(node.clone(), Event::Lost(loss));
            }
        }
    }

    /// `node` was the last one that held the write.
    fn describe(&self, node: &NodeId, lost: &LostVersion) -> (ExplainedLoss, String) {
        let (version, writer) = (&lost.version, lost.version.node());
        let (winner, cause, summary, because) = match &lost.reason {
            Reason::Concurrent(winner) => {
                let (leader, lead) = (winner.node(), span(version.timestamp, winner.timestamp));
                let summary = format!("a concurrent write at {leader} had a later timestamp");
                let because = format!(
                    "{} won: {leader} had not seen this write, and its timestamp is {lead} later",
                    describe_write(winner)
                );
                (
                    Some(leader.clone()),
                    Cause::NotCopied { leader },
                    summary,
                    because,
                )
            }
            Reason::Skew(winner) => {
                let leader = winner.node();
                let what = format!("the clock of {leader} was ahead of the clock of {writer}");
                let summary = format!("an older write won, because {what}");
                let because = format!(
                    "{} won although it is {} older: {what}, so its timestamp is {} later",
                    describe_write(winner),
                    span(winner.written_at, version.written_at),
                    span(version.timestamp, winner.timestamp)
                );
                let cause = Cause::Fault {
                    name: "skew".to_owned(),
                    what,
                    node: writer,
                    successor: None,
                };
                (Some(leader), cause, summary, because)
            }
            Reason::Wiped => {
                let cause = Cause::DiskWiped {
                    nodes: vec![node.clone()],
                    removed: Vec::new(),
                    leader: None,
                };
                (None, cause.clone(), cause.to_string(), cause.to_string())
            }
        };
        let prevention = match winner {
            Some(_) => format!("--leaders {} --conflicts siblings", self.leaders),
            None => "--raft".to_owned(),
        };
        let loss = ExplainedLoss {
            key: lost.key.clone(),
            value: version.value.as_ref().map(beginning),
            entry: version.entry(),
            acknowledged_at: rfc3339(UNIX_EPOCH + Duration::from_micros(version.written_at)),
            discarded: vec![Discard {
                node: node.clone(),
                leader: winner,
                at: rfc3339(SystemTime::now()),
            }],
            cause,
            because,
            prevention: Some(prevention),
        };
        (loss, summary)
    }

    pub(super) fn undecided(&self) -> u64 {
        self.ledger.undecided()
    }

    pub(super) fn totals(&self) -> LostTotals {
        let older = self.explained.len().saturating_sub(KEYS_NAMED);
        LostTotals {
            count: self.count,
            writes: self
                .explained
                .range(older..)
                .map(|(loss, _)| named(loss))
                .collect(),
            ..LostTotals::default()
        }
    }

    pub(super) fn explain(&self, key: Option<&str>) -> LostWrites {
        let (mut causes, mut writes) = (BTreeMap::new(), Vec::new());
        for (loss, because) in &self.explained {
            if key.is_some_and(|key| key != loss.key.as_str()) {
                continue;
            }
            let at = &loss.discarded[0].at;
            let summary = causes.entry(&loss.cause).or_insert_with(|| CauseSummary {
                cause: loss.cause.clone(),
                because: because.clone(),
                count: 0,
                first: at.clone(),
                last: String::new(),
            });
            summary.count += 1;
            summary.last.clone_from(at);
            writes.push(loss.clone());
        }
        let mut causes: Vec<CauseSummary> = causes.into_values().collect();
        causes.sort_by_key(|summary| std::cmp::Reverse(summary.count));
        let count = key.map_or(self.count, |_| writes.len() as u64);
        LostWrites {
            count,
            causes,
            writes,
        }
    }
}

fn named(loss: &ExplainedLoss) -> LostWrite {
    LostWrite {
        key: loss.key.clone(),
        entry: Some(loss.entry.clone()),
    }
}

fn beginning(value: &Value) -> String {
    match value.as_str().char_indices().nth(SHOWN) {
        Some((end, _)) => format!("{}…", &value.as_str()[..end]),
        None => value.as_str().to_owned(),
    }
}

fn describe_write(version: &Version) -> String {
    let what = version
        .value
        .as_ref()
        .map_or("a delete".to_owned(), beginning);
    format!("{what} from {}", version.node())
}

/// Formats the time between two moments in microseconds.
fn span(from: u64, to: u64) -> String {
    format!("{:.1?}", Duration::from_micros(to.saturating_sub(from)))
}
