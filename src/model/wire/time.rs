//! `/api/time`: stops the time of the built-in nodes, and steps through it.
//!
//! All spans are in microseconds of the cluster's time.

use serde::{Deserialize, Serialize};

use crate::base::types::NodeId;
use crate::model::wire::log::LogItem;

/// How the time of a cluster passes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub(crate) enum TimePace {
    /// Like real time.
    #[default]
    Running,
    /// In small steps that the cluster takes by itself.
    Slow,
    /// Only in the steps that a user asks for.
    Stopped,
}

/// The answer to `GET /api/time`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct TimeState {
    /// How the time passes.
    pub(crate) pace: TimePace,
    /// The time of the cluster since its start, in microseconds.
    pub(crate) now_us: u64,
    /// How often the running time was stopped or slowed down.
    pub(crate) stops: u64,
    /// Up to 200 messages on their way, in the order of their arrival. Idle ones are left out first.
    pub(crate) messages: Vec<TravellingMessage>,
    /// The number of further messages.
    pub(crate) omitted: usize,
    /// The timeout of each node that is alive, and whose disk works.
    pub(crate) timers: Vec<NodeTimer>,
}

/// A message between two nodes. It also has the typed fields of a message in the recording, such as `type`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct TravellingMessage {
    /// The number with which you can drop it.
    pub(crate) number: u64,
    /// The node that has sent it.
    pub(crate) from: NodeId,
    /// The node that it goes to.
    pub(crate) to: NodeId,
    /// Its content in a few words.
    pub(crate) text: String,
    /// Whether it is a heartbeat, a ping of a leader, or the answer to one of these.
    pub(crate) is_idle: bool,
    /// How long its whole way takes, in microseconds.
    pub(crate) takes_us: u64,
    /// The time until it arrives, in microseconds; 0 if it waits for a paused node.
    pub(crate) left_us: u64,
    #[serde(flatten)]
    #[cfg_attr(test, schemars(skip))]
    pub(crate) fields: serde_json::Value,
}

/// The election timeout of a node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct NodeTimer {
    /// The id of the node.
    pub(crate) node: NodeId,
    /// The time until the timeout ends, in microseconds; null for a leader, which has none.
    pub(crate) left_us: Option<u64>,
    /// Whether the node is paused, and so does not notice that end.
    pub(crate) is_paused: bool,
}

/// The body of `POST /api/time`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(
    tag = "do",
    rename_all = "lowercase",
    rename_all_fields = "camelCase",
    deny_unknown_fields
)]
pub(crate) enum TimeRequest {
    /// Stops the time.
    Stop,
    /// Lets the cluster take small steps by itself.
    Slow,
    /// Lets the time run again.
    Run,
    /// Stops the time, and moves it on.
    Step {
        /// How far, in microseconds. Without it, the step ends at the next change, or after ten election timeouts.
        #[serde(default)]
        for_us: Option<u64>,
    },
    /// Loses a message.
    Drop {
        /// The number of the message.
        message: u64,
    },
    /// Moves the clock of a node to the end of its election timeout.
    Expire {
        /// The id of the node.
        node: NodeId,
    },
}

/// The answer to `POST /api/time`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct TimeReport {
    /// How far the time has moved, in microseconds.
    pub(crate) passed_us: u64,
    /// The first 200 moments at which something has changed.
    pub(crate) changes: Vec<TimedChange>,
    /// The number of further such moments.
    pub(crate) omitted: usize,
    /// Whether the step has ended early, because a node did not finish its work. Its disk may be slow.
    pub(crate) is_unfinished: bool,
    /// Whether a request for a pace has ended the step early.
    pub(crate) is_interrupted: bool,
    /// The message that the request has dropped.
    pub(crate) dropped: Option<TravellingMessage>,
    /// What a step or an ended timeout has changed, in lines for people.
    pub(crate) lines: Vec<String>,
    /// The state afterwards.
    pub(crate) time: TimeState,
}

/// A moment at which something has changed.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct TimedChange {
    /// The time since the step began, in microseconds.
    pub(crate) after_us: u64,
    /// The messages that have changed their receivers.
    pub(crate) arrived: Vec<TravellingMessage>,
    /// The nodes that one of their timers has changed.
    pub(crate) timed_out: Vec<NodeId>,
    /// What the log has got, as in `GET /api/log`.
    pub(crate) items: Vec<LogItem>,
}
