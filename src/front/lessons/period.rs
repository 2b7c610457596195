//! Finds the period of the recording that a card plays again. All times are in microseconds since the start of the
//! recording.

use std::ops::Range;
use std::time::Duration;

use serde::Serialize;

use crate::front::sequence::{self, DiagramOptions, Outline};
use crate::hosts::cluster::host::NodeHost;
use crate::model::recording::{Cutoff, WaitingMessage};
use crate::model::wire::data::Consistency;
use crate::trials::scenario::question::DecidingMoment;
use crate::trials::scenario::{Call, ExpectedOperation};

/// A node records its view up to 20 ms after a change.
const VIEW_DELAY: Duration = Duration::from_millis(50);

/// What the page needs to replay an experiment.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Recorded {
    /// The time of the last record of the experiment.
    pub(crate) ended: u64,
    #[serde(flatten)]
    pub(crate) requests: Requests,
    /// The oldest 50 messages that a fault still delays or holds, without heartbeats. The recording gets them later.
    pub(crate) waiting: Vec<WaitingMessage>,
    /// The sequence diagram of the experiment, as Mermaid text.
    pub(crate) mermaid: String,
    /// The same diagram, for the page to draw.
    pub(crate) outline: Outline,
}

/// The operations of an experiment. The recording also has the reads with which a lesson checks its conditions.
#[derive(Debug, Clone, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct Requests {
    /// What the steps of the card have asked, in order.
    pub(crate) requests: Vec<StepRequest>,
    /// Whether the reply to the last of them decides the question. Otherwise the state at the end does.
    pub(crate) reply_decides: bool,
    /// The moment that decides the question instead, if the lesson names one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) decides: Option<DecidingMoment>,
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct StepRequest {
    /// The node that got the request.
    node: String,
    /// `put`, `delete` or `get`.
    call: &'static str,
    /// The key of the request.
    key: String,
    /// The JSON text that a put writes.
    value: Option<String>,
    /// The level of a read.
    level: Option<Consistency>,
    /// When the step sent the request, at the earliest.
    began: u64,
    /// When the step had its reply.
    ended: u64,
}

impl StepRequest {
    pub(super) fn new(operation: &ExpectedOperation, node: &str, time: Range<u64>) -> StepRequest {
        let (call, value, level) = match &operation.call {
            Call::Read(level) => ("get", None, Some(*level)),
            Call::Put(value) | Call::Cas(_, value) => ("put", Some(value), None),
            Call::Delete => ("delete", None, None),
        };

        StepRequest {
            node: node.to_owned(),
            call,
            key: operation.key.as_str().to_owned(),
            value: value.map(|value| value.as_str().to_owned()),
            level,
            began: time.start,
            ended: time.end,
        }
    }
}

/// Returns the time of the recording.
pub(super) fn now(host: &dyn NodeHost) -> u64 {
    let recorder = host.core().recorder.as_ref();

    recorder.map_or(0, |recorder| recorder.now().elapsed_nanos() / 1000)
}

/// Waits until the recording has all that has happened.
pub(super) async fn catch_up(host: &dyn NodeHost) -> Option<Cutoff> {
    let recorder = host.core().recorder.as_ref()?;

    tokio::time::sleep(VIEW_DELAY).await;
    host.record_moment().await;
    Some(recorder.cutoff())
}

/// Returns the experiment that has just ended; `None` if the cluster records nothing.
pub(super) async fn end(host: &dyn NodeHost, began: u64, requests: Requests) -> Option<Recorded> {
    let recorder = host.core().recorder.as_ref()?;
    let cutoff = catch_up(host).await?;

    let periods = requests
        .requests
        .iter()
        .map(|request| request.began..request.ended);
    let options = DiagramOptions {
        period: Some(began..cutoff.last + 1),
        read_periods: Some(periods.collect()),
        ..DiagramOptions::default()
    };
    let diagram = sequence::draw(recorder, host, options).await;

    Some(Recorded {
        ended: cutoff.last,
        requests,
        waiting: cutoff.waiting,
        mermaid: diagram.text,
        outline: diagram.outline,
    })
}
