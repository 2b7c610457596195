//! Notes each stop and each step of the cluster's time. The records themselves keep real time.

use crate::model::recording::node_view::micros;
use crate::model::recording::{NewContent, Recorder, WithWaiting, line};
use crate::model::wire::time::{TimePace, TimeState};

impl Recorder {
    /// Records the state if it is new. Running time gets only one record, at its beginning.
    pub(crate) fn set_time(&self, state: &TimeState) {
        let mut recording = self.0.recording.lock();
        let standing = (state.pace != TimePace::Running).then_some(state);
        if recording.time.as_ref() == standing {
            return;
        }
        recording.time = standing.cloned();

        let record = WithWaiting {
            content: NewContent::LeftOut {
                messages: 0,
                operations: 0,
            },
            waiting: None,
            time: Some(state),
        };
        let at = recording.tape.time(micros(self.now()));
        recording.tape.push(at, &line(at, &record));
        recording.add_state_if_due(at);
    }
}
