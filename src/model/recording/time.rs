//! Records the moments of a time that does not run. The field `t` of a record keeps real time.
//!
//! A moment is a record of the time, with the clock, the timers and the messages in flight. It follows each action, and
//! each instant of a step at which something happens, once all their effects are recorded. So the records up to it add
//! up to a state that has existed. Between two moments they do not, and the page shows no such position.

use crate::base::types::Time;
use crate::model::recording::lines::Extra;
use crate::model::recording::{Recorder, Recording};
use crate::model::wire::time::{TimePace, TimeState};

impl Recorder {
    /// Records a moment, unless nothing is new. Running time gets only one record, at its beginning.
    pub(crate) fn set_time(&self, state: &TimeState) {
        let mut recording = self.0.recording.lock();
        let stopped = unless_running(state);

        let has_new_records = recording.tape.last() > recording.time_recorded_at;
        if recording.time.as_ref() != stopped || (stopped.is_some() && has_new_records) {
            recording.add_time(self.now(), state);
        }
    }

    /// Whether the recording has more than traffic after its last moment.
    pub(crate) fn needs_moment(&self) -> bool {
        self.read(|recording| recording.tape.last_line() > recording.time_recorded_at)
    }
}

fn unless_running(state: &TimeState) -> Option<&TimeState> {
    (state.pace != TimePace::Running).then_some(state)
}

impl Recording {
    fn add_time(&mut self, at: Time, state: &TimeState) {
        self.time = unless_running(state).cloned();

        self.add_extra(at, Extra::Time(state));
        self.time_recorded_at = self.tape.last();
    }
}
