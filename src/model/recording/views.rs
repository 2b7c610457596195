//! Records the views of the nodes and of the cluster. A view is compared with the last recorded one, and only a change
//! becomes a record. From time to time the tape also gets a full state, at which a reader can start.
//!
//! The recording keeps the store of each node, to look up a key that comes into use while the node is idle or dead.

use std::collections::{BTreeMap, HashSet};

use crate::base::types::{NodeId, Time};
use crate::model::recording::fields::TimedFact;
use crate::model::recording::lines::{FullState, NewContent, NewView, line};
use crate::model::recording::node_data::{StoreChanges, StoreView};
use crate::model::recording::{ClusterView, NodeView, ProbedView, Recorder, Recording};
use crate::replica::kv::Store;
use crate::replica::multi_leader::Replica;
use crate::replica::protocol::notes::Commit;

/// What a built-in node hands over to the recording.
#[derive(Debug, Clone)]
pub struct NodeSample {
    pub(crate) view: NodeView,
    /// It shares its memory with the store of the node.
    store: Store,
    /// A write copies each part of a shared store that it changes. So the recording does not keep the store of a busy
    /// node, whose next view comes soon.
    pub(super) is_busy: bool,
    /// What the node has done since its last sample.
    facts: Vec<TimedFact>,
    pub(crate) commits: Vec<Commit>,
}

impl NodeSample {
    pub(crate) fn new(mut view: NodeView, store: &Store, facts: Vec<TimedFact>) -> NodeSample {
        view.store = Some(StoreView::of(store));

        NodeSample {
            view,
            store: store.clone(),
            is_busy: false,
            facts,
            commits: Vec::new(),
        }
    }
}

impl Recorder {
    pub(super) fn add_sample(&self, node: &NodeId, sample: NodeSample) {
        let mut recording = self.0.recording.lock();
        let former_store = recording.add_sample(self.now(), node, sample);

        // Other nodes need not wait while old values are freed.
        drop(recording);
        drop(former_store);
    }

    pub(crate) fn add_probed_view(&self, node: &NodeId, view: ProbedView) {
        let mut recording = self.0.recording.lock();
        recording.add_probed_view(self.now(), node, view);
    }

    /// Records a node of a cluster with several leaders. Without a `view`, it keeps its last one.
    pub(crate) fn add_site_view(&self, node: &NodeId, view: Option<ProbedView>, replica: &Replica) {
        let mut store = StoreView::of_replica(replica);

        let mut recording = self.0.recording.lock();
        store.look_up_siblings(replica.saved(), &recording.used);
        recording.stores.remove(node);

        if let Some(mut view) = view.or_else(|| recording.probed.get(node).cloned()) {
            view.store = Some(store);
            recording.add_probed_view(self.now(), node, view);
        }
    }

    pub(crate) fn set_cluster(&self, cluster: ClusterView) {
        self.0.recording.lock().set_cluster(self.now(), cluster);
    }
}

impl Recording {
    /// Returns the store of the sample before, so that the caller can free it later.
    pub(crate) fn add_sample(
        &mut self,
        at: Time,
        node: &NodeId,
        mut sample: NodeSample,
    ) -> Option<Store> {
        let store_view = sample.view.store.get_or_insert_default();
        store_view.look_up(&sample.store, &self.used);
        self.add_view(at, node, sample.view, &sample.facts, &sample.commits);

        if sample.is_busy {
            self.stores.remove(node)
        } else {
            self.stores.insert(node.clone(), sample.store)
        }
    }

    pub(super) fn add_view(
        &mut self,
        at: Time,
        node: &NodeId,
        view: NodeView,
        facts: &[TimedFact],
        commits: &[Commit],
    ) {
        let before = self.nodes.get(node);
        if before == Some(&view) && facts.is_empty() {
            return;
        }

        let content = NewContent::View {
            node,
            changes: NewView::BuiltIn(view.changes(before)),
            facts,
            commits,
        };
        let at = self.tape.push_record(at, &content);

        self.nodes.insert(node.clone(), view);
        self.add_state_if_due(at);
    }

    fn add_probed_view(&mut self, at: Time, node: &NodeId, view: ProbedView) {
        let before = self.probed.get(node);
        if before == Some(&view) {
            return;
        }

        let store_before = before.and_then(|before| before.store.as_ref());
        let store = StoreChanges::between(store_before, view.store.as_ref());
        let content = NewContent::View {
            node,
            changes: NewView::Probed { view: &view, store },
            facts: &[],
            commits: &[],
        };
        let at = self.tape.push_record(at, &content);

        self.probed.insert(node.clone(), view);
        self.add_state_if_due(at);
    }

    /// Records the last view of a node again, with what `store` holds.
    pub(super) fn show_store(&mut self, at: Time, node: &NodeId, store: &Store) {
        let mut store_view = StoreView::of(store);
        store_view.look_up(store, &self.used);

        if let Some(mut view) = self.nodes.get(node).cloned() {
            view.store = Some(store_view);
            self.add_view(at, node, view, &[], &[]);
        } else if let Some(mut view) = self.probed.get(node).cloned() {
            view.store = Some(store_view);
            self.add_probed_view(at, node, view);
        }
    }

    /// Records that the disk of a node is empty. The node is dead, so it cannot record that itself.
    pub(crate) fn clear_data(&mut self, at: Time, node: &NodeId) {
        let empty = Store::default();
        let is_site = |view: &ProbedView| view.store.is_some();

        if let Some(view) = self.nodes.get(node) {
            let sample = NodeSample::new(view.without_log(), &empty, Vec::new());
            self.add_sample(at, node, sample);
        } else if self.probed.get(node).is_some_and(is_site) {
            self.show_store(at, node, &empty);
            self.stores.insert(node.clone(), empty);
        }
    }

    pub(crate) fn set_cluster(&mut self, at: Time, cluster: ClusterView) {
        if self.cluster == cluster {
            return;
        }

        let members = HashSet::<&NodeId>::from_iter(cluster.nodes.iter().map(|node| &node.id));
        self.nodes.retain(|id, _| members.contains(id));
        self.stores.retain(|id, _| members.contains(id));
        self.cluster = cluster;

        let at = self
            .tape
            .push_record(at, &NewContent::Cluster(&self.cluster));
        self.add_state_if_due(at);
    }

    pub(super) fn add_state_if_due(&mut self, at: u64) {
        if !self.tape.needs_full_state(at) {
            return;
        }

        let state = FullState {
            content: NewContent::State {
                cluster: &self.cluster,
                nodes: self.full_views(),
            },
            waiting: (!self.waiting.is_empty()).then_some(&self.waiting[..]),
            time: self.time.as_ref(),
            violations: &self.violations,
        };

        let at = self.tape.time(at);
        let line = line(at, &state);
        self.tape.push_full_state(at, &line);
    }

    fn full_views(&self) -> BTreeMap<&NodeId, NewView<'_>> {
        let mut views = BTreeMap::new();

        for (id, view) in &self.nodes {
            views.insert(id, NewView::BuiltIn(view.in_full()));
        }
        for (id, view) in &self.probed {
            let store = StoreChanges::all(view.store.as_ref());
            views.insert(id, NewView::Probed { view, store });
        }
        views
    }
}
