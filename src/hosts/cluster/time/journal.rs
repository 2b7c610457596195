//! Collects what happens to messages and to the writes of `--no-wait` while the time is stopped. A step empties the
//! journal after each piece of work, so it also reports what other commands have caused since the last step.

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
        self.note(Incident::Message(message.clone(), reason));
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
    pub(crate) fn note_answer(&self, answer: WriteAnswer) {
        self.0.state.lock().note(Incident::Answer(answer));
    }

    pub(crate) fn take_journal(&self) -> Journal {
        std::mem::take(&mut self.0.state.lock().journal)
    }
}
