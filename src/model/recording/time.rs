//! Notes each stop and each step of the cluster's time. The records themselves keep real time.

use crate::base::types::Time;
use crate::model::recording::node_view::micros;
use crate::model::recording::{NewContent, Recorder, Recording, WithWaiting, line};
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

        let record = WithWaiting {
            content: NewContent::LeftOut {
                messages: 0,
                operations: 0,
            },
            waiting: None,
            time: Some(state),
        };
        let at = self.tape.time(micros(at));
        self.tape.push(at, &line(at, &record));
        self.add_state_if_due(at);

        self.time_recorded_at = self.tape.last();
    }
}
