//! Reads the records of a recording.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};

use crate::base::types::{Index, NodeId, Role, Term, Time};
use crate::model::recording::node_view::{EntryWithoutEffect, LogChange};
use crate::model::recording::{ClusterView, EntryView, LogTail, NodeEntry, NodeView, WriteCounts};
use crate::model::wire::control::{EventRecord, NodeState};

/// A record as it was read.
#[derive(Debug, Deserialize)]
pub struct Record {
    /// In microseconds since the start of the recording.
    pub t: u64,
    #[serde(flatten)]
    pub content: Content,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Content {
    State {
        cluster: ClusterView,
        nodes: BTreeMap<NodeId, ViewChanges>,
    },
    Cluster(ClusterView),
    View {
        node: NodeId,
        changes: ViewChanges,
    },
    Writes {
        node: NodeId,
        #[serde(flatten)]
        counts: WriteCounts,
    },
    Event {
        #[serde(flatten)]
        record: Box<EventRecord>,
        text: String,
    },
    /// Only the page shows these.
    LeftOut(IgnoredAny),
    Message(IgnoredAny),
    Operation(IgnoredAny),
}

/// What all records up to a moment add up to.
#[derive(Debug, Default)]
pub struct State {
    pub cluster: ClusterView,
    pub views: BTreeMap<NodeId, NodeView<EntryView>>,
}

impl State {
    /// Applies the next record.
    pub fn apply(&mut self, content: &Content) {
        match content {
            Content::State { cluster, nodes } => {
                self.cluster = cluster.clone();
                self.views.clear();
                for (node, changes) in nodes {
                    self.change(node, changes);
                }
            }
            Content::Cluster(cluster) => {
                self.cluster = cluster.clone();
                let views = &mut self.views;
                views.retain(|node, _| self.cluster.contains(node));
            }
            Content::View { node, changes } => self.change(node, changes),
            Content::Writes { .. }
            | Content::Event { .. }
            | Content::LeftOut(_)
            | Content::Message(_)
            | Content::Operation(_) => {}
        }
    }

    fn change(&mut self, node: &NodeId, changes: &ViewChanges) {
        if changes.role == Some(None) {
            self.views.remove(node);
            return;
        }
        let view = self.views.entry(node.clone()).or_insert_with(unknown);
        changes.apply(view);
    }

    /// Returns the role of a node; `None` if it takes no part, because it is dead or paused.
    pub fn role(&self, node: &NodeEntry) -> Option<Role> {
        let view = self.views.get(&node.id);
        view.filter(|_| node.state == NodeState::Up)
            .map(|view| view.role)
    }

    /// Returns each leader and its term, the latest term first.
    pub fn leaders(&self) -> Vec<(&NodeId, Term)> {
        let leads = |node: &&NodeEntry| self.role(node) == Some(Role::Leader);
        let leaders = self.cluster.nodes.iter().filter(leads);
        let mut leaders: Vec<(&NodeId, Term)> = leaders
            .map(|node| (&node.id, self.views[&node.id].term))
            .collect();
        leaders.sort_by_key(|(_, term)| std::cmp::Reverse(*term));
        leaders
    }
}

/// Returns the view to which the first changes of a node apply. They name all fields.
fn unknown() -> NodeView<EntryView> {
    NodeView {
        role: Role::Follower,
        term: 0,
        vote: None,
        leader: None,
        votes: Vec::new(),
        asked: Vec::new(),
        deadline: None,
        recovering: false,
        commit: 0,
        applied: 0,
        matched: BTreeMap::new(),
        log: LogTail {
            first: 1,
            entries: Vec::new(),
        },
        store: None,
        no_effect: Vec::new(),
        pre_vote: false,
    }
}

/// The changed fields of a view.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ViewChanges {
    /// Null if the node of an engine does not answer.
    #[serde(deserialize_with = "nullable")]
    role: Option<Option<Role>>,
    #[serde(alias = "rank")]
    term: Option<Term>,
    #[serde(deserialize_with = "nullable")]
    vote: Option<Option<NodeId>>,
    #[serde(deserialize_with = "nullable")]
    leader: Option<Option<NodeId>>,
    votes: Option<Vec<NodeId>>,
    asked: Option<Vec<NodeId>>,
    /// In microseconds since the start of the recording.
    #[serde(deserialize_with = "nullable")]
    deadline: Option<Option<u64>>,
    recovering: Option<bool>,
    commit: Option<Index>,
    applied: Option<Index>,
    matched: Option<BTreeMap<NodeId, Index>>,
    log: Option<LogChange>,
    no_effect: Option<Vec<EntryWithoutEffect>>,
    pre_vote: Option<bool>,
}

/// Distinguishes a field that is null from one that is absent.
fn nullable<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    T::deserialize(deserializer).map(Some)
}

impl ViewChanges {
    fn apply(&self, view: &mut NodeView<EntryView>) {
        macro_rules! replace {
            ($($field:ident),*) => {$(
                if let Some(changed) = &self.$field {
                    view.$field.clone_from(changed);
                }
            )*};
        }
        replace!(
            term, vote, leader, votes, asked, recovering, commit, applied, matched, no_effect,
            pre_vote
        );
        view.role = self.role.flatten().unwrap_or(view.role);
        if let Some(deadline) = self.deadline {
            view.deadline = deadline.map(|micros| Time::after(Duration::from_micros(micros)));
        }
        if let Some(change) = &self.log {
            let known = std::mem::take(&mut view.log.entries);
            let known = (view.log.first..).zip(known);
            let kept = known.filter(|(index, _)| (change.first..=change.after).contains(index));
            let mut entries: Vec<EntryView> = kept.map(|(_, entry)| entry).collect();
            entries.extend_from_slice(&change.entries);
            view.log = LogTail {
                first: change.first,
                entries,
            };
        }
    }
}
