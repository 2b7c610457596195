//! Follows the state of every node through a trace: whether it is up, whether it leads, which leader it heard, and what
//! is on its disk.

use std::collections::BTreeMap;

use crate::base::event::Event;
use crate::base::rules::MissingRules;
use crate::base::types::{DiskId, EntryId, Term};
use crate::front::views::story::names::{effect, node, nodes, some};
use crate::model::plan::{NodeIndex, Plan};
use crate::replica::disk::memory::MemoryDisk;
use crate::replica::kv::Command;
use crate::replica::protocol::{Body, Entry, Message, WalOp};
use crate::sim::{TraceEvent, TraceEventKind};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Life {
    NeverStarted,
    Up,
    Dead,
    /// The disk failed. The node takes no part until it restarts.
    Failed,
}

#[derive(Debug)]
pub(super) struct NodeModel {
    pub(super) life: Life,
    pub(super) leads: Option<Term>,
    /// The time since which the node is paused.
    pub(super) paused: Option<u64>,
    /// A copy of the node's disk, built from the persisted records in the trace.
    pub(super) disk: MemoryDisk,
    /// The last heartbeat, append or snapshot from a leader that was not outdated: its time and sender.
    pub(super) heard: Option<(u64, NodeIndex)>,
    /// The time of the last start.
    pub(super) started: u64,
    /// Whether the node was dead or unreachable, and has not followed a leader since.
    pub(super) is_back: bool,
}

impl NodeModel {
    fn new() -> NodeModel {
        NodeModel {
            life: Life::NeverStarted,
            leads: None,
            paused: None,
            disk: MemoryDisk::new(DiskId::default()),
            heard: None,
            started: 0,
            is_back: false,
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct SentMessage<'a> {
    pub(super) sent: u64,
    pub(super) message: &'a Message,
}

/// All nodes, and the messages between them.
pub(in crate::front::views) struct ClusterModel<'a> {
    nodes: Vec<NodeModel>,
    messages: BTreeMap<(NodeIndex, NodeIndex, u32), SentMessage<'a>>,
    /// All entries that any node persisted.
    entries: BTreeMap<&'a EntryId, &'a Entry>,
    /// The number of voters, according to the last reported change of members.
    pub(super) voters: usize,
}

impl<'a> ClusterModel<'a> {
    pub(super) fn new(plan: &Plan) -> ClusterModel<'a> {
        ClusterModel {
            nodes: (0..plan.nodes).map(|_| NodeModel::new()).collect(),
            messages: BTreeMap::new(),
            entries: BTreeMap::new(),
            voters: plan.nodes,
        }
    }

    pub(super) fn at(&mut self, index: NodeIndex) -> &mut NodeModel {
        while self.nodes.len() <= usize::from(index) {
            self.nodes.push(NodeModel::new());
        }
        &mut self.nodes[usize::from(index)]
    }

    fn get(&self, index: NodeIndex) -> Option<&NodeModel> {
        self.nodes.get(usize::from(index))
    }

    pub(super) fn leads(&self, index: NodeIndex) -> Option<Term> {
        self.get(index)?.leads
    }

    pub(in crate::front::views) fn is_dead(&self, index: NodeIndex) -> bool {
        self.get(index).is_some_and(|node| node.life == Life::Dead)
    }

    pub(super) fn indices(&self) -> impl Iterator<Item = NodeIndex> + use<'a> {
        0..self.nodes.len() as NodeIndex
    }

    /// Updates the model with everything except persisted records, which [`persist`](ClusterModel::persist) takes.
    pub(super) fn apply(&mut self, moment: &'a TraceEvent) {
        let (at, index) = (moment.at, moment.node);
        match &moment.what {
            TraceEventKind::Sent {
                to, nth, message, ..
            } => {
                let sent_message = SentMessage { sent: at, message };
                self.messages.insert((index, *to, *nth), sent_message);
            }
            TraceEventKind::Arrived { from, nth } => self.hear(at, index, *from, *nth),
            TraceEventKind::Started => {
                let node = self.at(index);
                (node.life, node.leads, node.paused) = (Life::Up, None, None);
                (node.started, node.heard) = (at, None);
                node.is_back = at > 0;
            }
            TraceEventKind::Died { .. } => self.end(index, Life::Dead),
            TraceEventKind::DiskFailed => self.end(index, Life::Failed),
            TraceEventKind::DiskLost => self.at(index).disk = MemoryDisk::new(DiskId::default()),
            TraceEventKind::Paused => self.at(index).paused = Some(at),
            TraceEventKind::Resumed => self.at(index).paused = None,
            TraceEventKind::Reported(event) => self.apply_event(index, event),
            _ => {}
        }
    }

    /// Erases from the disk of a node that has died what the `missing` rules would have kept.
    pub(super) fn forget(&mut self, index: NodeIndex, missing: MissingRules) {
        let disk = &mut self.at(index).disk;
        disk.persist(&disk.durable_state().records_to_forget(missing));
    }

    fn end(&mut self, index: NodeIndex, life: Life) {
        let node = self.at(index);
        (node.life, node.leads, node.paused) = (life, None, None);
    }

    fn apply_event(&mut self, index: NodeIndex, event: &Event) {
        match event {
            Event::Leader { term } => self.at(index).leads = Some(*term),
            Event::SteppedDown { .. } | Event::NoQuorum { .. } => self.at(index).leads = None,
            Event::Following { .. } => {
                self.at(index).leads = None;
                self.at(index).is_back = false;
            }
            Event::MembersChanged { voters } => self.voters = voters.len(),
            _ => {}
        }
    }

    fn hear(&mut self, at: u64, index: NodeIndex, from: NodeIndex, nth: u32) {
        let Some(sent_message) = self.sent_message(from, index, nth) else {
            return;
        };
        let claims = matches!(
            sent_message.message.body,
            Body::Heartbeat { .. } | Body::Append { .. } | Body::InstallSnapshot(_)
        );
        let term = sent_message.message.header.term;
        let node = self.at(index);
        let takes = node.life == Life::Up && node.paused.is_none();
        if claims && takes && term >= node.disk.hard_state().term {
            node.heard = Some((at, from));
        }
    }

    pub(super) fn sent_message(
        &self,
        from: NodeIndex,
        to: NodeIndex,
        nth: u32,
    ) -> Option<SentMessage<'a>> {
        self.messages.get(&(from, to, nth)).copied()
    }

    /// Persists records on a node's disk. Returns the entries that the disk lost by this.
    pub(super) fn persist(&mut self, index: NodeIndex, records: &'a [WalOp]) -> Vec<EntryId> {
        let last = self.at(index).disk.last_index();
        let drops = |record: &WalOp| match record {
            WalOp::Append(entries) => entries.first().is_some_and(|e| e.id.index <= last),
            WalOp::InstallSnapshot(_) => true,
            _ => false,
        };
        let before = match records.iter().any(drops) {
            true => self.held(index),
            false => Vec::new(),
        };
        for record in records {
            if let WalOp::Append(entries) = record {
                self.entries
                    .extend(entries.iter().map(|entry| (&entry.id, entry)));
            }
        }
        self.at(index).disk.persist(records);
        let lost = before.into_iter().filter(|id| !self.holds(index, id));
        lost.cloned().collect()
    }

    fn held(&self, index: NodeIndex) -> Vec<&'a EntryId> {
        let ids = self.entries.keys().copied();
        ids.filter(|id| self.holds(index, id)).collect()
    }

    pub(super) fn holds(&self, index: NodeIndex, entry: &EntryId) -> bool {
        self.get(index).is_some_and(|node| node.disk.holds(entry))
    }

    /// Returns the nodes whose disks hold an entry.
    pub(super) fn holders(&self, entry: &EntryId) -> Vec<NodeIndex> {
        let holds = |index: &NodeIndex| self.holds(*index, entry);
        self.indices().filter(holds).collect()
    }

    /// Says which nodes hold an entry, as a clause.
    pub(super) fn held_by(&self, entry: &EntryId) -> String {
        let holders = self.holders(entry);
        match holders.len() {
            0 => "no disk holds it".to_owned(),
            1 => format!("only {} holds it", nodes(&holders)),
            n if n >= self.voters => "all nodes hold it".to_owned(),
            n if n > self.voters / 2 => format!("{} hold it, a majority", nodes(&holders)),
            _ => format!("{} hold it", nodes(&holders)),
        }
    }

    pub(super) fn effect(&self, entry: &EntryId) -> String {
        let effect = self.entries.get(entry).copied().map(effect);
        effect.unwrap_or_else(|| format!("entry {} of term {}", entry.index, entry.term))
    }

    /// Lists the effects of the first few entries, and counts the others.
    pub(super) fn effects<'e>(&self, entries: impl IntoIterator<Item = &'e EntryId>) -> String {
        let effects = entries.into_iter().map(|entry| self.effect(entry));
        some(&effects.collect::<Vec<String>>())
    }

    /// Whether an entry changes anything. The first entry of a leader does not.
    pub(super) fn does_something(&self, entry: &EntryId) -> bool {
        let entry = self.entries.get(entry);
        entry.is_some_and(|entry| entry.command != Command::Noop)
    }

    /// Returns all nodes that lead, the highest term first.
    pub(super) fn leading(&self) -> Vec<(NodeIndex, Term)> {
        let leads = |index: NodeIndex| Some((index, self.leads(index)?));
        let mut leading: Vec<(NodeIndex, Term)> = self.indices().filter_map(leads).collect();
        leading.sort_by_key(|(index, term)| (std::cmp::Reverse(*term), *index));
        leading
    }

    /// Returns the name of a node. For a leader, it includes the term.
    pub(super) fn name_with_term(&self, index: NodeIndex) -> String {
        match self.leads(index) {
            Some(term) => format!("{}, which leads term {term},", node(index)),
            None => node(index),
        }
    }

    pub(super) fn heard_from(&self, index: NodeIndex) -> Option<NodeIndex> {
        self.get(index)?.heard.map(|(_, leader)| leader)
    }
}
