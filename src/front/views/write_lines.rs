//! Puts the writes of a recording into lines: `put name = "Alice": on node-1, node-2, node-3`.
//!
//! The view of a node has the latest entries of its log. A write gets its line once all living nodes have its entry, or
//! after a short wait, and another line if more nodes get it later. Under load, most writes are only counted.

use std::collections::{BTreeMap, VecDeque};

use crate::base::text::{clean, format_count};
use crate::base::types::{Index, NodeId, Role};
use crate::model::recording::{EntryView, NodeView, Operation, State};
use crate::model::wire::control::NodeState;

/// How long a line waits for the other nodes. All times are microseconds since the start of the recording.
const WAIT: u64 = 300_000;
const SECOND: u64 = 1_000_000;
const LINES_PER_SECOND: usize = 5;
/// How many writes may wait for nodes that lack them.
const MAX_OPEN: usize = 20;

pub(crate) struct WriteLine {
    pub(crate) at: u64,
    pub(crate) leader: NodeId,
    pub(crate) text: String,
}

#[derive(Debug)]
struct Write {
    at: u64,
    index: Index,
    entry: EntryView,
    /// How many nodes its last line named.
    told: Option<usize>,
}

#[derive(Debug, Default)]
pub(crate) struct WriteLines {
    last_indexes: BTreeMap<NodeId, Index>,
    open: VecDeque<Write>,
    /// When the present second began, and how many writes of it get a line.
    second: (u64, usize),
    /// The leader of the writes of this second that get no line, and their number.
    counted: Option<(NodeId, u64)>,
}

/// Whether the node has the entry of `write`; `None` if its view does not reach back so far.
fn has(view: &NodeView<EntryView>, write: &Write) -> Option<bool> {
    let position = write.index.checked_sub(view.log.first)?;
    Some(view.log.entries.get(position as usize) == Some(&write.entry))
}

impl WriteLines {
    /// Returns the lines that are due at `now`. Call it after each change of `state`, and from time to time.
    pub(crate) fn advance(&mut self, now: u64, state: &State) -> Vec<WriteLine> {
        let mut lines = Vec::new();
        if now >= self.second.0 + SECOND {
            lines.extend(self.counted.take().map(|(leader, count)| WriteLine {
                at: self.second.0 + SECOND,
                leader,
                text: format!("… and {}", format_count(count, "more write", "more writes")),
            }));
            self.second = (now, 0);
        }
        for (node, view) in &state.views {
            let last = self
                .last_indexes
                .insert(node.clone(), view.log.last_index());
            if let Some(last) = last.filter(|_| view.role == Role::Leader) {
                self.add(now, node, view, last);
            }
        }
        let living = state
            .cluster
            .nodes
            .iter()
            .filter(|it| matches!(it.state, NodeState::Up | NodeState::Paused));
        let living =
            Vec::from_iter(living.filter_map(|it| Some((&it.id, state.views.get(&it.id)?))));
        for mut write in std::mem::take(&mut self.open) {
            if living.iter().any(|(_, view)| has(view, &write).is_none()) {
                self.count(&write.entry.leader, write.told.is_none().into());
                continue;
            }
            let holders = living
                .iter()
                .filter(|(_, view)| has(view, &write) == Some(true));
            let holders = Vec::from_iter(holders.map(|(id, _)| id.to_string()));
            let is_due =
                holders.len() == living.len() || write.told.is_none() && now >= write.at + WAIT;
            if is_due && write.told < Some(holders.len()) {
                lines.push(write.line(now, &holders, state.cluster.nodes.len()));
                write.told = Some(holders.len());
            }
            if holders.len() < state.cluster.nodes.len() {
                self.open.push_back(write);
            }
        }
        lines
    }

    /// Adds the writes of `leader` after the index `last`.
    fn add(&mut self, at: u64, leader: &NodeId, view: &NodeView<EntryView>, last: Index) {
        self.count(leader, view.log.first.saturating_sub(last + 1));
        for (index, entry) in (view.log.first..).zip(&view.log.entries) {
            if index <= last || entry.key.is_none() || entry.leader != *leader {
                continue;
            }
            self.second.1 += 1;
            if self.second.1 > LINES_PER_SECOND {
                self.count(leader, 1);
                continue;
            }
            self.open.drain(..self.open.len().saturating_sub(MAX_OPEN));
            self.open.push_back(Write {
                at,
                index,
                entry: entry.clone(),
                told: None,
            });
        }
    }

    fn count(&mut self, leader: &NodeId, writes: u64) {
        if writes > 0 {
            self.counted.get_or_insert((leader.clone(), 0)).1 += writes;
        }
    }
}

impl Write {
    fn line(&self, now: u64, holders: &[String], total: usize) -> WriteLine {
        let [key, value] =
            [&self.entry.key, &self.entry.value].map(|it| it.as_deref().unwrap_or_default());
        let what = match self.entry.operation {
            Operation::Delete => format!("delete {key}"),
            _ => format!("put {key} = {value}"),
        };
        let nodes = match holders.len() {
            0 => "no living node".to_owned(),
            1..=5 => holders.join(", "),
            count => format!("{count} of {total} nodes"),
        };
        let (at, word) = match self.told {
            Some(_) => (now, "now on"),
            None if holders.len() < total => (self.at, "only on"),
            None => (self.at, "on"),
        };
        WriteLine {
            at,
            leader: self.entry.leader.clone(),
            text: clean(&format!("{what}: {word} {nodes}")),
        }
    }
}
