//! Records the lines of a step that are no event and no fact: what becomes of a message, and a timer that expires.
//!
//! A message enters the recording only at its end, and before its receiver has said why it rejects it. So each outcome
//! is a record of its own, which names the message by its number.

use serde::{Deserialize, Serialize};

use crate::base::event::message_outcome::{MessageOutcome, Reason};
use crate::base::types::NodeId;
use crate::model::recording::lines::Extra;
use crate::model::recording::outcome_text::{Route, outcome_text, reason_text, timer_text};
use crate::model::recording::{Recorder, Timestamp};
use crate::model::wire::time::TravellingMessage;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct StepLine {
    #[serde(flatten)]
    pub(crate) timestamp: Timestamp,
    /// The node at which it happens: the receiver of a message, or its sender if it is resent or held.
    pub(crate) node: NodeId,
    pub(crate) text: String,
    /// `None` for a timer.
    #[serde(flatten)]
    pub(crate) message: Option<MessageLine>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct MessageLine {
    pub(crate) number: u64,
    pub(crate) outcome: MessageOutcome,
    /// The end of the sentence; `None` for an ordinary arrival.
    pub(crate) why: Option<String>,
    /// The same as a type, from which a diagram makes the sentence in another language.
    pub(crate) reason: Option<Reason>,
    /// The name of the hold that keeps the message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) hold: Option<String>,
}

impl Recorder {
    pub(crate) fn add_outcome(
        &self,
        timestamp: Timestamp,
        message: &TravellingMessage,
        reason: &Reason,
    ) {
        let lang = self.lang();
        let outcome = reason.outcome();
        let node = if outcome.is_at_sender() {
            &message.from
        } else {
            &message.to
        };

        self.add_step_line(&StepLine {
            timestamp,
            node: node.clone(),
            text: outcome_text(message, reason, false, lang),
            message: Some(MessageLine {
                number: message.number,
                outcome,
                why: reason_text(reason, Route::of(message), lang),
                reason: Some(reason.clone()),
                hold: message.hold.clone(),
            }),
        });
    }

    pub(crate) fn add_expired_timer(&self, timestamp: Timestamp, node: &NodeId) {
        self.add_step_line(&StepLine {
            timestamp,
            node: node.clone(),
            text: timer_text(node, self.lang()),
            message: None,
        });
    }

    fn add_step_line(&self, line: &StepLine) {
        let mut recording = self.0.recording.lock();
        recording.add_extra(self.now(), Extra::Step(line));
    }
}
