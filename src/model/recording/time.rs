//! Notes each stop and each step of the cluster's time. The field `t` of a record keeps real time.

use crate::base::types::Time;
use crate::model::recording::lines::Extra;
use crate::model::recording::{Recorder, Recording};
use crate::model::wire::time::{TimePace, TimeState};

impl Recorder {
    /// Records the state if it is new. Running time gets only one record, at its beginning.
    pub(crate) fn set_time(&self, state: &TimeState) {
        let mut recording = self.0.recording.lock();

        if recording.time.as_ref() != unless_running(state) {
            recording.add_time(self.now(), state);
        }
    }

    /// Records the state before the clock moves. A reader dates each record by the next state, so it would otherwise
    /// place a kill or a heal between two steps at the end of the second one.
    pub(crate) fn begin_step(&self, state: &TimeState) {
        let mut recording = self.0.recording.lock();
        let has_undated_records = recording.tape.last() > recording.time_recorded_at;

        if has_undated_records || recording.time.as_ref() != unless_running(state) {
            recording.add_time(self.now(), state);
        }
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
