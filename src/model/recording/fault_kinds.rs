//! What the released events and faults cannot say: the kind of the fault in an event, and whether a fault holds messages.
//!
//! The cluster describes each fault to the recording before it reports the event. Records then find it by its name.

use serde::Serialize;
use serde_json::Value as Json;

use crate::base::event::Event;
use crate::base::event::event_text::Lang;
use crate::base::text::clean;
use crate::model::faults::description::describe;
use crate::model::recording::{ClusterView, NodeEntry, Recorder};
use crate::model::wire::faults::ActiveFault;
use crate::model::wire::lost::CauseSummary;

/// With more faults than these, the oldest one that has ended is forgotten.
const MAX_KNOWN: usize = 2000;

#[derive(Debug, Default)]
pub(super) struct FaultKinds(Vec<KnownFault>);

#[derive(Debug)]
struct KnownFault {
    name: String,
    kind: Json,
    is_hold: bool,
    /// Only in a French recording, whose sentence for the event has only the name.
    french: Option<String>,
}

/// A [`ClusterView`] as a record has it.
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

impl FaultKinds {
    fn find(&self, name: &str) -> Option<&KnownFault> {
        self.0.iter().rfind(|known| known.name == name)
    }

    pub(super) fn of_event(&self, event: &Event) -> Option<&Json> {
        let (Event::FaultInjected { name, .. } | Event::FaultHealed { name, .. }) = event else {
            return None;
        };

        self.find(name).map(|known| &known.kind)
    }

    pub(super) fn french(&self, event: &Event) -> Option<String> {
        let Event::FaultInjected { name, .. } = event else {
            return None;
        };

        self.find(name)?.french.clone()
    }

    pub(super) fn record_of<'a>(&self, cluster: &'a ClusterView) -> ClusterRecord<'a> {
        let faults = cluster.faults.iter().map(|fault| FaultRecord {
            fault,
            held: self.find(&fault.name).is_some_and(|known| known.is_hold),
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
    /// Call it before each event that injects or changes the fault. It may have ended when that event is recorded.
    pub(crate) fn translate_fault(&self, active: &ActiveFault) {
        let recording = &mut *self.0.recording.lock();
        let mut known = recording.fault_kinds.0.iter_mut();

        if recording.lang == Lang::Fr
            && let Some(known) = known.rfind(|known| known.name == active.name)
        {
            let description = describe(Lang::Fr, &active.fault, recording.cluster.nodes.len());
            known.french = Some(clean(&description));
        }
    }

    pub(crate) fn describe_fault(&self, active: &ActiveFault, is_hold: bool) {
        let mut fault = serde_json::to_value(&active.fault).expect("faults are always JSON");
        let recording = &mut *self.0.recording.lock();
        let is_active = |name: &str| recording.cluster.faults.iter().any(|one| one.name == name);

        let known = &mut recording.fault_kinds.0;
        if known.len() >= MAX_KNOWN
            && let Some(ended) = known.iter().position(|one| !is_active(&one.name))
        {
            known.remove(ended);
        }
        known.push(KnownFault {
            name: active.name.clone(),
            kind: fault["kind"].take(),
            is_hold,
            french: None,
        });

        // The control server may have recorded the fault already.
        if is_hold && is_active(&active.name) {
            recording.add_cluster(self.now());
        }
    }
}
