//! Collects what happens to messages and to waiting requests while the time is stopped. A step takes these incidents
//! after each piece of work, so it also reports what other commands have caused since the last step. The recording gets
//! each outcome of a message at once.

use crate::base::event::message_outcome::Reason;
use crate::hosts::cluster::time::{ClusterTime, QueuedMessage, Timetable};
use crate::model::wire::time::{EventSubject, TimePace};

/// Further incidents are only counted.
const MAX_INCIDENTS: usize = 1000;

#[derive(Debug)]
pub(crate) enum Incident {
    Message(QueuedMessage, Reason),
    Answer(EventSubject),
}

#[derive(Debug, Default)]
pub(crate) struct Incidents {
    pub(crate) list: Vec<Incident>,
    pub(crate) omitted: usize,
}

impl Timetable {
    pub(super) fn note_message(&mut self, message: &QueuedMessage, reason: Reason) {
        if !message.is_idle(&reason) {
            self.record_outcome(message, &reason);
        }
        self.note(Incident::Message(message.clone(), reason));
    }

    pub(super) fn record_outcome(&self, message: &QueuedMessage, reason: &Reason) {
        let Some(recorder) = self.recorder.as_ref().filter(|_| !self.runs()) else {
            return;
        };

        if let Some(record) = &message.envelope.record {
            record.mark_reported();
        }

        // The receiver has reacted by now, and the line belongs before that.
        let timestamp = match &message.envelope.record {
            Some(record) if !reason.outcome().is_at_sender() => record.arrive(),
            _ => recorder.timestamp(),
        };
        let described = message.describe(self.now(), recorder.lang());
        recorder.add_outcome(timestamp, &described, reason);
    }

    pub(super) fn note(&mut self, incident: Incident) {
        if self.pace != TimePace::Stopped {
            return;
        }

        if self.incidents.list.len() < MAX_INCIDENTS {
            self.incidents.list.push(incident);
        } else {
            self.incidents.omitted += 1;
        }
    }
}

impl ClusterTime {
    pub(crate) fn record_outcome(&self, message: &QueuedMessage, reason: &Reason) {
        self.0.state.lock().record_outcome(message, reason);
    }

    pub(crate) fn take_incidents(&self) -> Incidents {
        std::mem::take(&mut self.0.state.lock().incidents)
    }
}
