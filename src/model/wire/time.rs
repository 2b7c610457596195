//! `/api/time`: stops the time of the built-in nodes, and steps through it.
//!
//! All spans are in microseconds of the cluster's time.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize, Serializer};

use crate::base::event::message_outcome::{MessageOutcome, Reason};
use crate::base::rng::mix;
use crate::base::types::NodeId;
use crate::model::wire::log::LogItem;
use crate::model::wire::selection::{MessageChoice, RequestSelection, from_object, no_fields};
use crate::model::wire::violation::SafetyViolation;
use crate::model::wire::waiting::{ReadAnswer, RequestSummary, WriteAnswer};

/// A step with conditions gives up after this many election timeouts.
pub(crate) const UNTIL_HORIZON: u32 = 100;

pub(crate) const MAX_STEP: Duration = Duration::from_secs(600);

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
pub struct TimeState {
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
    /// Up to 200 messages that holds keep, oldest first. Idle ones are left out first.
    pub(crate) held: Vec<TravellingMessage>,
    /// The number of further held messages.
    pub(crate) omitted_held: usize,
    /// The seed of the cluster; missing if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) seed: Option<u64>,
    /// The virtual time of each active fault by its name, and of each node since its last start or kill.
    pub(crate) periods: BTreeMap<String, Period>,
    /// The oldest 200 requests of clients that wait at a node. It is empty while the time runs.
    pub(crate) requests: Vec<RequestSummary>,
    /// The number of further requests.
    pub(crate) omitted_requests: usize,
    /// Whether the run is repeatable, and has an action that `POST /api/time/back` can undo.
    pub(crate) can_go_back: bool,
    /// Whether the run is repeatable, and has an undone action that `POST /api/time/forward` can redo.
    pub(crate) can_go_forward: bool,
    /// How many undone actions `POST /api/time/forward` can redo. A new action discards them.
    #[serde(default)]
    pub(crate) undone_actions: usize,
    /// How many undone actions were discarded since the run last went back.
    #[serde(default)]
    pub(crate) discarded_actions: usize,
    /// Only in `GET /api/time`: all violations of safety properties so far; missing if none was seen. Only a repeatable
    /// run is checked.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) violations: Vec<SafetyViolation>,
}

/// How long a fault or the state of a node has lasted, in virtual time.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct Period {
    /// The time since its beginning, in microseconds.
    pub(crate) age_us: u64,
    /// The time until a fault heals by itself, in microseconds; missing if it has no duration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) left_us: Option<u64>,
}

impl TimeState {
    /// Returns `None` while time runs, because the timestamps of faults and nodes then tell the same.
    pub(crate) fn period_of(&self, name: &str) -> Option<Period> {
        self.periods.get(name).copied().filter(|_| !self.runs())
    }

    /// Returns the seed with which a role such as `follower` selects a node. It draws from no generator of the cluster,
    /// so a read does not change the run.
    pub(crate) fn role_seed(&self) -> u64 {
        match self.seed {
            Some(seed) => mix(mix(seed) ^ self.now_us),
            None => getrandom::u64().unwrap_or_default(),
        }
    }
}

/// A message between two nodes. It also has the typed fields of a message in the recording, such as `type`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct TravellingMessage {
    /// The number with which you can drop or deliver it.
    pub(crate) number: u64,
    /// The node that has sent it.
    pub(crate) from: NodeId,
    /// The node that it goes to.
    pub(crate) to: NodeId,
    /// Its content in a few words.
    pub(crate) text: String,
    /// Whether it is a heartbeat, a ping of a leader, or the answer to one of these, and no read waits for it.
    pub(crate) is_idle: bool,
    /// How long its whole way takes, in microseconds.
    pub(crate) takes_us: u64,
    /// The time until it arrives, in microseconds; 0 if it is held, or waits for a paused node.
    pub(crate) left_us: u64,
    /// The name of the hold that keeps it; missing without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) hold: Option<String>,
    /// Its name and its fields as in the Raft paper; missing if Raft has no such message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) rpc: Option<String>,
    #[serde(flatten)]
    #[cfg_attr(test, schemars(skip))]
    pub(crate) fields: serde_json::Value,
}

impl TravellingMessage {
    /// `is_verbose`: in the words of the Raft paper, if it has such a message.
    pub(crate) fn content(&self, is_verbose: bool) -> &str {
        let rpc = self.rpc.as_ref().filter(|_| is_verbose);
        rpc.unwrap_or(&self.text)
    }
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
    #[serde(deserialize_with = "no_fields")]
    Stop,
    /// Lets the cluster take small steps by itself.
    #[serde(deserialize_with = "no_fields")]
    Slow,
    /// Lets the time run again.
    #[serde(deserialize_with = "no_fields")]
    Run,
    /// Stops the time, and moves it on.
    Step {
        /// How far, in microseconds. Without it, the step ends at the next change, or after ten election timeouts.
        #[serde(default)]
        for_us: Option<u64>,
        /// In place of `forUs`: conditions of `GET /api/wait`. The step ends once all hold, or after 100 election timeouts.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        until: Vec<String>,
        /// Without `forUs` and `until`: the step also ends when a node sends entries or a snapshot.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        stops_at_entries: bool,
        /// Which messages the step reports.
        #[serde(default, skip_serializing_if = "StepDetail::is_usual")]
        detail: StepDetail,
    },
    /// Loses messages: all of them, or none if a number is unknown.
    Drop {
        /// The message.
        message: MessageChoice,
        /// The numbers of further messages.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        also: Vec<u64>,
    },
    /// Delivers a message now, even a held one. The time does not move.
    Deliver {
        /// The message.
        message: MessageChoice,
        /// Which messages the answer reports.
        #[serde(default)]
        detail: StepDetail,
    },
    /// Lets the client of a waiting request give up. The request may still take effect.
    Abandon {
        /// The request.
        #[serde(deserialize_with = "from_object")]
        request: RequestSelection,
    },
    /// Moves the clock of a node to the end of its election timeout.
    Expire {
        /// The id of the node.
        node: NodeId,
        /// Which messages the answer reports.
        #[serde(default, skip_serializing_if = "StepDetail::is_usual")]
        detail: StepDetail,
    },
}

impl TimeRequest {
    /// Returns a step that only changes of the nodes can end.
    pub(crate) fn quiet_step(for_us: Option<u64>) -> TimeRequest {
        // Nothing ends a step with a span.
        let detail = if for_us.is_some() {
            StepDetail::Usual
        } else {
            StepDetail::Changes
        };

        TimeRequest::Step {
            for_us,
            until: Vec::new(),
            stops_at_entries: false,
            detail,
        }
    }

    /// Returns the duration of a step that has one.
    pub(crate) fn span_us(&self) -> Option<u64> {
        match self {
            TimeRequest::Step { for_us, .. } => *for_us,
            _ => None,
        }
    }

    pub(crate) fn has_conditions(&self) -> bool {
        matches!(self, TimeRequest::Step { until, .. } if !until.is_empty())
    }

    pub(crate) fn stops_at_entries(&self) -> bool {
        matches!(
            self,
            TimeRequest::Step {
                stops_at_entries: true,
                ..
            }
        )
    }

    pub(crate) fn expire(node: NodeId) -> TimeRequest {
        let detail = StepDetail::Usual;
        TimeRequest::Expire { node, detail }
    }

    /// Returns `None` without numbers.
    pub(crate) fn drop_all(numbers: &[u64]) -> Option<TimeRequest> {
        let (first, others) = numbers.split_first()?;
        Some(TimeRequest::Drop {
            message: MessageChoice::Number(*first),
            also: others.to_vec(),
        })
    }

    /// Returns `None` for a request that lets no node act.
    pub(crate) fn detail(&self) -> Option<StepDetail> {
        match self {
            TimeRequest::Step { detail, .. }
            | TimeRequest::Deliver { detail, .. }
            | TimeRequest::Expire { detail, .. } => Some(*detail),
            TimeRequest::Stop
            | TimeRequest::Slow
            | TimeRequest::Run
            | TimeRequest::Drop { .. }
            | TimeRequest::Abandon { .. } => None,
        }
    }

    /// Such a request ends a step that is under way.
    pub(crate) fn sets_pace(&self) -> bool {
        matches!(
            self,
            TimeRequest::Stop | TimeRequest::Slow | TimeRequest::Run
        )
    }
}

/// Which messages a step reports.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub(crate) enum StepDetail {
    /// Only those that change a node.
    Changes,
    /// Also those that are rejected, ignored, resent, lost or held.
    #[default]
    Usual,
    /// Also each other delivery, except idle ones. The lines use the names of the Raft paper.
    Verbose,
}

impl StepDetail {
    fn is_usual(&self) -> bool {
        *self == StepDetail::Usual
    }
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
    /// Whether the step has given up before a change, or before its conditions held.
    pub(crate) has_given_up: bool,
    /// A message or a timer was due, even if no time has passed.
    #[serde(skip)]
    pub(crate) has_worked: bool,
    /// Only a step with `passed_us` as its duration repeats this one.
    #[serde(skip)]
    pub(crate) equals_span: bool,
    #[serde(skip)]
    pub(crate) fault_ends_in_us: Option<u64>,
    /// The conditions of `until` that do not hold, in words; missing if all hold.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) unmet: Option<String>,
    /// What has become of messages and of requests that waited, also between the last step and this one.
    #[serde(serialize_with = "serialize_without_violations")]
    pub(crate) events: Vec<StepEvent>,
    /// The violations of safety properties, also between the last step and this one; missing if none was seen.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) violations: Vec<StepViolation>,
    /// The number of further such events. A step reports 500 messages.
    pub(crate) omitted_events: usize,
    /// Only with `stopsAtEntries`: up to 200 messages with entries or a snapshot, whose sending has ended the step.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) sent: Vec<TravellingMessage>,
    /// The first message that the request has dropped.
    pub(crate) dropped: Option<TravellingMessage>,
    /// The further messages that it has dropped.
    pub(crate) also_dropped: Vec<TravellingMessage>,
    /// The request of a client that it has abandoned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) abandoned: Option<RequestSummary>,
    /// What a step or an ended timeout has changed, in lines for people.
    pub(crate) lines: Vec<String>,
    /// The same lines, each with its time apart from its text.
    pub(crate) sentences: Vec<TimedSentence>,
    /// The state afterwards.
    pub(crate) time: TimeState,
}

impl TimeReport {
    /// Says why a step with conditions has ended before they held.
    pub(crate) fn why_unmet(&self) -> Option<String> {
        match &self.unmet {
            Some(unmet) if self.has_given_up => Some(format!(
                "the condition did not hold within {UNTIL_HORIZON} election timeouts: {unmet}"
            )),
            None if !self.is_unfinished => None,
            _ => Some("the step has ended before its condition held".to_owned()),
        }
    }
}

/// The JSON has the violations in a field of their own. Among the events, they only keep their place for `lines`.
fn serialize_without_violations<S: Serializer>(
    events: &[StepEvent],
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(events.iter().filter(|event| !event.is_violation()))
}

/// A violation of a safety property during a step.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct StepViolation {
    /// The time since the step began, in microseconds.
    pub(crate) after_us: u64,
    #[serde(flatten)]
    pub(crate) violation: SafetyViolation,
}

/// One line of the report of a step.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct TimedSentence {
    /// The time since the step began, in microseconds.
    pub(crate) after_us: u64,
    /// What has happened, in words.
    pub(crate) text: String,
}

/// A moment at which something has changed.
#[derive(Debug, Default, Serialize, Deserialize)]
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

/// What has become of a message or of a request.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct StepEvent {
    /// The time since the step began, in microseconds.
    pub(crate) after_us: u64,
    /// How many `changes` were complete when it happened.
    #[serde(skip)]
    pub(crate) changes_before: usize,
    /// How many items of the next change came before it.
    #[serde(skip)]
    pub(crate) items_before: usize,
    #[serde(flatten)]
    pub(crate) subject: EventSubject,
}

impl StepEvent {
    pub(crate) fn is_violation(&self) -> bool {
        matches!(self.subject, EventSubject::Violation(_))
    }
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "kind", rename_all = "lowercase")]
pub(crate) enum EventSubject {
    /// A message between nodes.
    Message {
        /// The message.
        message: TravellingMessage,
        /// What has become of it.
        outcome: MessageOutcome,
        /// An object whose `code` names the reason, such as `log-mismatch`, with the terms or indexes that decided.
        #[cfg_attr(test, schemars(with = "serde_json::Map<String, serde_json::Value>"))]
        reason: Reason,
    },
    /// The response to a write that has waited, or whose client does not wait.
    Answer(WriteAnswer),
    /// The response to a linearizable read that has waited.
    Read(ReadAnswer),
    /// Gives one of the report's `violations` its place among the lines.
    #[serde(skip)]
    Violation(SafetyViolation),
}
