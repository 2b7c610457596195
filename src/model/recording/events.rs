//! Records events, each with its sentence in the language of the recording.

use crate::base::event::Event;
use crate::base::types::Time;
use crate::model::recording::lines::{NewContent, push};
use crate::model::recording::node_view::micros;
use crate::model::recording::{EventTiming, Recorder, Recording};
use crate::model::wire::control::EventRecord;
use crate::model::wire::lost::ExplainedLoss;

impl Recorder {
    pub fn add_event(&self, record: &EventRecord) {
        self.add_explained_event(record, EventTiming::default(), &[]);
    }

    /// Adds an event with the stories of the lost writes that it names.
    pub(crate) fn add_explained_event(
        &self,
        record: &EventRecord,
        timing: EventTiming,
        explained: &[ExplainedLoss],
    ) {
        let lang = self.lang();
        let mut text = lang.with_virtual_duration(&record.event, timing.for_us, &*self.0.words);
        if let Some(description) =
            self.read(|recording| recording.fault_kinds.french(&record.event))
        {
            text = format!("{text} ({description})");
        }

        self.0
            .recording
            .lock()
            .add_explained_event(self.now(), record, timing, text, explained);
    }
}

impl Recording {
    pub fn add_event(&mut self, at: Time, record: &EventRecord, text: String) {
        self.add_explained_event(at, record, EventTiming::default(), text, &[]);
    }

    fn add_explained_event(
        &mut self,
        at: Time,
        record: &EventRecord,
        timing: EventTiming,
        text: String,
        explained: &[ExplainedLoss],
    ) {
        if let (Event::Wiped, Some(node)) = (&record.event, &record.node) {
            self.clear_data(at, node);
        }

        let at = self.tape.time(micros(at));
        push(
            &mut self.tape,
            at,
            &NewContent::Event {
                record,
                timing,
                explained,
                fault_kind: self.fault_kinds.of_event(&record.event),
                text,
            },
        );
        self.add_state_if_due(at);
    }
}
