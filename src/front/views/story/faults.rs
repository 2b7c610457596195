//! Describes faults, operator requests, and their ends.

use std::collections::BTreeMap;

use crate::base::event::event_text::Lang;
use crate::base::rules::Rule;
use crate::front::views::story::cluster_model::Life;
use crate::front::views::story::digest::{About, NodeAction};
use crate::front::views::story::names::{capitalized, node, nodes, span};
use crate::front::views::story::{Narrator, SentenceKind};
use crate::model::faults::description;
use crate::model::faults::{Direction, Fault, fault_text, of_nodes};
use crate::model::plan::{AdminOperation, NodeIndex, node_indexes};
use crate::replica::protocol::Reply;
use crate::sim::{TraceEventKind, words};

/// The active faults, and the open request of an operator.
#[derive(Default)]
pub(super) struct FaultState {
    active: BTreeMap<(u32, NodeIndex), Fault>,
    request: Option<(AdminOperation, Option<NodeIndex>)>,
    /// A node that an operator removes.
    removed: Option<NodeIndex>,
    /// The story event, node and time of the last death.
    death: Option<(usize, NodeIndex, u64)>,
    lost_disk: Option<NodeIndex>,
}

impl Narrator<'_> {
    /// Must run before the model changes.
    pub(super) fn tell_fault(&mut self, index: NodeIndex, what: &TraceEventKind) {
        match what {
            TraceEventKind::Died { power } => self.tell_death(index, *power),
            TraceEventKind::DiskLost => self.faults.lost_disk = Some(index),
            TraceEventKind::Started => self.tell_start(index),
            TraceEventKind::DiskFailed => {
                let name = self.cluster.name_with_term(index);
                self.fault(
                    self.importance(index),
                    format!(
                        "{name} cannot sync its disk: it is out of service until it is restarted."
                    ),
                );
            }
            TraceEventKind::Paused => {
                let name = self.cluster.name_with_term(index);
                self.fault(self.importance(index), format!("{name} is paused."));
            }
            TraceEventKind::Resumed => self.tell_resumed(index),
            TraceEventKind::FaultInjected { number, fault, .. } => {
                self.tell_fault_injected(index, *number, fault)
            }
            TraceEventKind::FaultHealed { number } => self.tell_fault_healed(index, *number),
            TraceEventKind::Healed { quorum } => self.tell_healed(quorum),
            TraceEventKind::Operated { operation, target } => {
                self.faults.request = Some((*operation, *target))
            }
            TraceEventKind::OperatorAnswered { reply } => self.tell_operator(reply),
            _ => {}
        }
    }

    /// Events that affect a leader matter more.
    fn importance(&self, index: NodeIndex) -> About {
        match self.cluster.leads(index) {
            Some(_) => About::Course,
            None => About::Aside,
        }
    }

    fn fault(&mut self, about: About, text: String) -> usize {
        self.say(SentenceKind::Fault, about, text)
    }

    fn say_healed(&mut self, text: String) {
        self.say(SentenceKind::Mend, About::Aside, text);
    }

    fn tell_death(&mut self, index: NodeIndex, power: bool) {
        let name = self.cluster.name_with_term(index);
        let text = match power {
            _ if self.faults.removed.take() == Some(index) => {
                format!("{name} is no longer a member, and stops.")
            }
            true => format!("{name} loses power."),
            false => format!("{name} is killed."),
        };
        let story_event = self.fault(self.importance(index), text);
        self.faults.death = Some((story_event, index, self.now.1));
    }

    fn tell_start(&mut self, index: NodeIndex) {
        let now = self.now.1;
        if self.cluster.at(index).life == Life::NeverStarted {
            if now > 0 {
                self.say_healed(format!("{} starts with an empty disk.", node(index)));
            }
            return;
        }
        let missing = self.plan.raft_options.missing_rules;
        let forgets = |rule| missing.contains(rule);
        let disk = match self.faults.lost_disk.take() == Some(index) {
            true => " with an empty disk: its old data was unreadable.".to_owned(),
            false if forgets(Rule::PersistentLog) => " with an empty log and store.".to_owned(),
            false if forgets(Rule::PersistentVote) => {
                " with its log, but without its vote.".to_owned()
            }
            false => self.still_there(index),
        };
        match self.faults.death.take() {
            // The node was killed and restarted at the same time, to end a fault.
            Some((story_event, dead, at)) if (dead, at) == (index, now) => {
                self.story_events[story_event].about = About::Nothing;
                self.say_healed(format!("{} is restarted{disk}", node(index)));
            }
            _ => self.say_healed(format!("{} restarts{disk}", node(index))),
        }
    }

    /// Lists the acknowledged writes that only this disk still holds.
    fn still_there(&self, index: NodeIndex) -> String {
        let only = |entry: &&crate::base::types::EntryId| self.cluster.holders(entry) == [index];
        let kept: Vec<_> = self.operations.acknowledged().filter(only).collect();
        match kept.is_empty() {
            true => " with the data on its disk.".to_owned(),
            false => format!(". Only its disk holds {}.", self.cluster.effects(kept)),
        }
    }

    fn tell_resumed(&mut self, index: NodeIndex) {
        let now = self.now.1;
        let since = self.cluster.at(index).paused.map_or(0, |since| now - since);
        self.cluster.at(index).is_back = true;
        self.say_healed(format!("{} resumes after {}.", node(index), span(since)));
    }

    fn tell_fault_injected(&mut self, index: NodeIndex, number: u32, fault: &Fault) {
        self.faults.active.insert((number, index), fault.clone());
        let name = self.cluster.name_with_term(index);
        let mut about = self.importance(index);
        let text = match fault {
            // The story mentions these faults when they take effect.
            Fault::Kill { .. }
            | Fault::CorruptTail { .. }
            | Fault::Pause { .. }
            | Fault::FailSync { .. }
            | Fault::FullDisk { .. } => return,
            Fault::Isolate { direction, .. } => match direction {
                Direction::Both if self.cluster.at(index).leads.is_some() => {
                    format!("{name} is isolated.")
                }
                Direction::Both => {
                    let (one, many) = ("is isolated", "are isolated");
                    return self.say_action(SentenceKind::Fault, NodeAction::new(index, one, many));
                }
                Direction::Out => {
                    format!("{name} can receive messages from other nodes, but cannot send any.")
                }
                Direction::In => {
                    format!("{name} can send messages to other nodes, but cannot receive any.")
                }
            },
            Fault::Partition { groups, .. } if groups.len() < 2 => {
                about = About::Aside;
                "A partition leaves all nodes on one side.".to_owned()
            }
            Fault::Partition { groups, .. } => {
                about = About::Course;
                let groups: Vec<Vec<NodeIndex>> =
                    groups.iter().map(|group| node_indexes(group)).collect();
                self.split(&groups)
            }
            Fault::ClockSkew { .. }
            | Fault::ClockJump { .. }
            | Fault::SlowDisk { .. }
            | Fault::Split { .. }
            | Fault::Bridge { .. }
            | Fault::Ring
            | Fault::Client { .. } => {
                format!("{}.", capitalized(&fault_text::describe(fault, 0)))
            }
            Fault::Links {
                from, to, fault, ..
            } => {
                about = About::Aside;
                let (from, to) = (
                    self.some_of(&node_indexes(from)),
                    self.some_of(&node_indexes(to)),
                );
                let what = description::link_effect(Lang::En, fault);
                format!("Messages from {from} to {to}: {what}.")
            }
        };
        self.fault(about, text);
    }

    fn split(&self, groups: &[Vec<NodeIndex>]) -> String {
        let apart = |index: &NodeIndex| !groups.iter().any(|group| group.contains(index));
        let rest: Vec<NodeIndex> = self.cluster.indices().filter(apart).collect();
        let known: Vec<NodeIndex> = self.cluster.indices().collect();
        let here = |group: &Vec<NodeIndex>| -> Vec<NodeIndex> {
            let group = group.iter().filter(|index| known.contains(index));
            group.copied().collect()
        };
        let groups: Vec<Vec<NodeIndex>> =
            groups.iter().map(here).filter(|g| !g.is_empty()).collect();
        let mut sides: Vec<String> = groups.iter().map(|group| nodes(group)).collect();
        sides.extend((!rest.is_empty()).then(|| nodes(&rest)));
        let leading = self.cluster.leading();
        let leader = leading.first().map_or(String::new(), |(index, term)| {
            format!(" ({} leads term {term})", node(*index))
        });
        format!("The network is partitioned: {}{leader}.", sides.join(" | "))
    }

    /// Lists the nodes that exist.
    fn some_of(&self, indices: &[NodeIndex]) -> String {
        let known: Vec<NodeIndex> = self.cluster.indices().collect();
        match known.iter().all(|index| indices.contains(index)) {
            true => "all nodes".to_owned(),
            false => {
                let here = indices.iter().filter(|index| known.contains(index));
                nodes(&here.copied().collect::<Vec<NodeIndex>>())
            }
        }
    }

    fn tell_fault_healed(&mut self, index: NodeIndex, number: u32) {
        let Some(fault) = self.faults.active.remove(&(number, index)) else {
            return;
        };
        self.mark_returned(index, &fault);
        let text = match fault {
            Fault::Isolate { .. } => format!("{} is reconnected.", node(index)),
            Fault::Partition { .. } | Fault::Split { .. } | Fault::Bridge { .. } | Fault::Ring => {
                "The partition is healed.".to_owned()
            }
            Fault::ClockSkew { .. } => {
                format!("The clock of {} runs at normal speed again.", node(index))
            }
            Fault::SlowDisk { .. } => {
                format!("The disk of {} runs at normal speed again.", node(index))
            }
            Fault::Links { from, to, .. } => format!(
                "Messages from {} to {} are delivered normally again.",
                self.some_of(&node_indexes(&from)),
                self.some_of(&node_indexes(&to))
            ),
            Fault::Client { .. }
            | Fault::Pause { .. }
            | Fault::ClockJump { .. }
            | Fault::FullDisk { .. }
            | Fault::FailSync { .. }
            | Fault::Kill { .. }
            | Fault::CorruptTail { .. } => return,
        };
        self.say_healed(text);
    }

    /// Marks nodes that were unreachable as returned.
    fn mark_returned(&mut self, index: NodeIndex, fault: &Fault) {
        let back = match fault {
            Fault::Isolate { .. } => vec![index],
            // The other groups return to the last one, which holds the nodes that the plan does not name.
            Fault::Partition { groups, .. } => {
                node_indexes(&groups[..groups.len().saturating_sub(1)].concat())
            }
            Fault::Links { .. }
            | Fault::Split { .. }
            | Fault::Bridge { .. }
            | Fault::Ring
            | of_nodes!() => Vec::new(),
        };
        for index in back {
            self.cluster.at(index).is_back = true;
        }
    }

    fn tell_healed(&mut self, quorum: &[NodeIndex]) {
        if quorum.is_empty() {
            for ((_, index), fault) in std::mem::take(&mut self.faults.active) {
                self.mark_returned(index, &fault);
            }
            return self.say_healed("All faults are healed.".to_owned());
        }
        let mut quorum = quorum.to_vec();
        quorum.sort_unstable();
        let text = format!(
            "All other faults are healed. {} must work without the other nodes.",
            nodes(&quorum)
        );
        self.say_healed(text);
    }

    fn tell_operator(&mut self, reply: &Reply) {
        let Some((operation, name)) = self.faults.request.take() else {
            return;
        };
        let name = name.map(|index| {
            let goes = matches!(
                (operation, reply),
                (AdminOperation::Remove, Reply::Completed)
                    | (
                        AdminOperation::Add,
                        Reply::Rejected { .. } | Reply::NotLeader { .. }
                    )
            );
            self.faults.removed = goes.then_some(index);
            node(index)
        });
        let request = match (operation, name) {
            (AdminOperation::Add, name) => format!("make {} a member", name.unwrap_or_default()),
            (AdminOperation::Remove, name) => format!("remove {}", name.unwrap_or_default()),
            (AdminOperation::Transfer, Some(name)) => {
                format!("transfer leadership to {name}")
            }
            (AdminOperation::Transfer, None) => "transfer leadership".to_owned(),
        };
        let text = match reply {
            Reply::Completed => format!("An operator asks to {request}. The cluster does so."),
            other => format!("An operator asks to {request}: {}.", words::answer(other)),
        };
        self.say(SentenceKind::Fault, About::Course, text);
    }
}
