//! Records events, each with its sentence in the language of the recording.

use serde::Serialize;

use crate::base::event::Event;
use crate::base::event::event_text::Lang;
use crate::base::text::clean;
use crate::base::types::{NodeId, Time};
use crate::model::faults::Fault;
use crate::model::faults::description::describe;
use crate::model::recording::lines::NewContent;
use crate::model::recording::{Recorder, Recording, Timestamp};
use crate::model::wire::control::EventRecord;
use crate::model::wire::lost::ExplainedLoss;

/// An event with all that the cluster knows of it. The event log keeps it, and the recording writes it.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TimedEvent {
    /// Counts from 1. The log sets the number and the time of day when it places the event.
    pub(crate) seq: u64,
    pub(crate) time: String,
    pub(crate) node: Option<NodeId>,
    #[serde(flatten)]
    pub(crate) event: Event,
    #[serde(flatten)]
    pub(crate) timestamp: Option<Timestamp>,
    /// The duration of a fault that begins while time does not run. Its `until` is then only a guess.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) for_us: Option<u64>,
    /// Whether facts say the same in more detail.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_facts: bool,
    /// The fault that begins, changes or ends. It may have ended by the time that the event is recorded.
    #[serde(skip)]
    pub(crate) fault: Option<Box<Fault>>,
}

impl TimedEvent {
    pub(crate) fn new(node: Option<NodeId>, event: Event) -> TimedEvent {
        TimedEvent {
            seq: 0,
            time: String::new(),
            node,
            event,
            timestamp: None,
            for_us: None,
            has_facts: false,
            fault: None,
        }
    }

    /// Returns what `GET /api/events` shows of it.
    pub(crate) fn record(&self) -> EventRecord {
        EventRecord {
            seq: self.seq,
            time: self.time.clone(),
            node: self.node.clone(),
            event: self.event.clone(),
        }
    }

    fn fault_kind(&self) -> Option<serde_json::Value> {
        let mut fault = serde_json::to_value(self.fault.as_ref()?).expect("faults are always JSON");
        Some(fault["kind"].take())
    }
}

impl Recorder {
    /// Adds an event with the stories of the lost writes that it names.
    pub(crate) fn add_event(&self, event: &TimedEvent, explained: &[ExplainedLoss]) {
        let text = self.sentence(event);

        let mut recording = self.0.recording.lock();
        recording.add_event(self.now(), event, text, explained);
    }

    /// Says that the recording has the events up to `seq`, and the state of the cluster after them.
    pub(crate) fn set_last_event(&self, seq: u64) {
        self.0.last_event.send_replace(Some(seq));
    }

    /// Whether a task records the events.
    pub(crate) fn has_events(&self) -> bool {
        self.0.last_event.borrow().is_some()
    }

    pub(crate) async fn await_event(&self, seq: u64) {
        let mut last_event = self.0.last_event.subscribe();
        let recorded = last_event.wait_for(|last| *last >= Some(seq)).await;

        recorded.map(drop).expect("the recorder has the sender");
    }

    fn sentence(&self, timed: &TimedEvent) -> String {
        let (lang, nodes) = self.read(|recording| (recording.lang, recording.cluster.nodes.len()));
        let text = lang.with_virtual_duration(&timed.event, timed.for_us, &*self.0.words);

        match (lang, &timed.event, &timed.fault) {
            // The French sentence has only the name of the fault.
            (Lang::Fr, Event::FaultInjected { .. }, Some(fault)) => {
                format!("{text} ({})", clean(&describe(lang, fault, nodes)))
            }
            _ => text,
        }
    }
}

impl Recording {
    pub(crate) fn add_event(
        &mut self,
        at: Time,
        event: &TimedEvent,
        text: String,
        explained: &[ExplainedLoss],
    ) {
        if let (Event::Wiped, Some(node)) = (&event.event, &event.node) {
            self.clear_data(at, node);
        }

        let content = NewContent::Event {
            event,
            explained,
            fault_kind: event.fault_kind(),
            text,
        };
        self.add_record(at, &content);
    }
}
