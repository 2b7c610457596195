//! Collects what happens to messages and to the writes of `--no-wait` while the time is stopped. A step empties the
//! journal after each piece of work, so it also reports what other commands have caused since the last step. The
//! recording gets each outcome of a message at once.

use crate::base::event::message_outcome::Reason;
use crate::hosts::cluster::time::{ClusterTime, QueuedMessage, Timetable};
use crate::model::wire::time::{TimePace, WriteAnswer};

/// Further incidents are only counted.
const MAX_INCIDENTS: usize = 1000;

#[derive(Debug)]
pub(crate) enum Incident {
    Message(QueuedMessage, Reason),
    Answer(WriteAnswer),
}

#[derive(Debug, Default)]
pub(crate) struct Journal {
    pub(crate) incidents: Vec<Incident>,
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

    fn note(&mut self, incident: Incident) {
        if self.pace != TimePace::Stopped {
            return;
        }

        if self.journal.incidents.len() < MAX_INCIDENTS {
            self.journal.incidents.push(incident);
        } else {
            self.journal.omitted += 1;
        }
    }
}

impl ClusterTime {
    pub(crate) fn record_outcome(&self, message: &QueuedMessage, reason: &Reason) {
        self.0.state.lock().record_outcome(message, reason);
    }

    pub(crate) fn note_answer(&self, answer: WriteAnswer) {
        self.0.state.lock().note(Incident::Answer(answer));
    }

    pub(crate) fn take_journal(&self) -> Journal {
        std::mem::take(&mut self.0.state.lock().journal)
    }
}
