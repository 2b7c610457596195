//! Serves the callers that have yet to move to [`TimedEvent`] and [`NodeSample::new`].

use std::collections::BTreeMap;

use serde::Serialize;

use crate::base::event::Event;
use crate::base::types::{NodeId, Time};
use crate::model::faults::Fault;
use crate::model::recording::fields::TimedFact;
use crate::model::recording::lines::NewContent;
use crate::model::recording::{
    ClusterView, NodeEntry, NodeSample, NodeView, Recorder, Recording, TimedEvent, Timestamp,
};
use crate::model::wire::control::{ClusterInfo, EventRecord};
use crate::model::wire::faults::ActiveFault;
use crate::model::wire::lost::CauseSummary;
use crate::model::wire::store::StoreInfo;
use crate::replica::protocol::Node;

pub(crate) use crate::model::recording::append as append_lines;

#[derive(Default)]
pub(crate) struct EventTiming {
    pub(crate) timestamp: Option<Timestamp>,
    pub(crate) for_us: Option<u64>,
}

#[derive(Debug, Default)]
pub(super) struct KnownFaults {
    faults: BTreeMap<String, Fault>,
    holds: Vec<String>,
}

#[derive(Serialize)]
pub(super) struct ClusterRecord<'a> {
    nodes: &'a [NodeEntry],
    faults: Vec<FaultRecord<'a>>,
    lost: u64,
    missing: u64,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    causes: &'a [CauseSummary],
}

#[derive(Serialize)]
struct FaultRecord<'a> {
    #[serde(flatten)]
    fault: &'a ActiveFault,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    held: bool,
}

impl KnownFaults {
    pub(super) fn record_of<'a>(&self, cluster: &'a ClusterView) -> ClusterRecord<'a> {
        let faults = cluster.faults.iter().map(|fault| FaultRecord {
            fault,
            held: self.holds.contains(&fault.name),
        });

        ClusterRecord {
            nodes: &cluster.nodes,
            faults: faults.collect(),
            lost: cluster.lost,
            missing: cluster.missing,
            causes: &cluster.causes,
        }
    }
}

impl Recorder {
    pub(crate) fn header_with(&self, cluster: &ClusterInfo, store: Option<&StoreInfo>) -> Vec<u8> {
        self.header(cluster, store)
    }

    pub(crate) fn translate_fault(&self, active: &ActiveFault) {
        let faults = &mut self.0.recording.lock().known_faults.faults;
        faults.insert(active.name.clone(), active.fault.clone());
    }

    pub(crate) fn describe_fault(&self, active: &ActiveFault, is_hold: bool) {
        let recording = &mut *self.0.recording.lock();
        if is_hold {
            recording.known_faults.holds.push(active.name.clone());

            let cluster = recording.known_faults.record_of(&recording.cluster);
            let content = NewContent::Cluster(cluster);
            recording.tape.push_record(self.now(), &content);
        }
    }

    pub(crate) fn find_fault(&self, timed: &mut TimedEvent) {
        if let Event::FaultInjected { name, .. } | Event::FaultHealed { name, .. } = &timed.event {
            let faults = &self.0.recording.lock().known_faults.faults;
            timed.fault = faults.get(name).cloned().map(Box::new);
        }
    }
}

impl NodeSample {
    pub(crate) fn of(node: &Node) -> NodeSample {
        NodeSample::new(NodeView::of(node), node.store(), Vec::new())
    }
}

impl Recording {
    pub(crate) fn add_view(&mut self, at: Time, node: &NodeId, view: NodeView) {
        self.record_view(at, node, view, &[]);
    }

    pub(crate) fn add_sampled_view(
        &mut self,
        at: Time,
        node: &NodeId,
        view: NodeView,
        mut sample: NodeSample,
        facts: &[TimedFact],
    ) {
        sample.view.deadline = view.deadline;
        sample.facts = facts.to_vec();
        self.add_sample(at, node, sample);
    }

    pub(crate) fn add_event(&mut self, at: Time, record: &EventRecord, text: String) {
        let timed = TimedEvent {
            seq: record.seq,
            ..TimedEvent::new(record.node.clone(), record.event.clone())
        };
        self.record_event(at, &timed, text, &[]);
    }
}
