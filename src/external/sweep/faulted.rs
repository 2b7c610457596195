//! What the command did after a fault, and the sentence that tells it.

use std::time::{Duration, SystemTime};

use crate::base::text::{cut, format_count};
use crate::external::points::attempt::Hit;
use crate::external::points::errors::Cause;
use crate::external::points::point::Point;
use crate::external::points::run::{Ending, Run};
use crate::external::points::baseline::Baseline;
use crate::external::sweep::reaction::Reaction;
use crate::external::sweep::repeats::Repeat;
use crate::hosts::cluster::requests::LoggedRequest;
use crate::model::wire::effect::Effect;
use crate::model::wire::triggers::{ClientRequest, Protocol, RequestFault};

/// How a command has failed, from the gravest to what any test without retries does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FailureKind {
    /// It repeated a request that had taken effect.
    Repeated,
    /// It repeated a request that may have taken effect.
    MayHaveRepeated,
    Hung,
    Assertion,
    OtherError,
    /// It shows nothing but the fault: an error of the connection that it did not catch.
    GaveUp,
}

/// What a repeated request has done in a run that succeeded.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Doubling {
    Certain,
    Possible,
    /// An HTTP service may have recognized the repeat, and its answer would be the same.
    SentAgain,
}

/// Failures with equal signatures most likely have one cause.
#[derive(PartialEq, Eq)]
pub(crate) enum Signature {
    /// All of these share one entry.
    GaveUp,
    Other {
        kind: FailureKind,
        /// The shape of a request that was repeated.
        repeated: Option<u64>,
        blames_store: bool,
        error: String,
        /// Stands in for the error of a command that has stated none.
        behaviour: Option<(String, Reaction, Ending)>,
    },
}

/// Why the command may have failed through no mistake of the client.
enum Blame {
    Seen(String),
    Possible,
}

/// A [`Hit`], and what the sweep reads from it.
pub(crate) struct FaultedRun {
    pub(crate) point: Point,
    pub(crate) run: Run,
    pub(crate) fired_at: SystemTime,
    /// The position of the request that fired the trigger.
    position: usize,
    reaction: Reaction,
    repeat: Option<Repeat>,
    /// When a killed, paused or isolated node returns.
    absence: Duration,
}

impl FaultedRun {
    pub(super) fn new(point: Point, hit: Hit, baseline: &Baseline) -> FaultedRun {
        let (
            Hit {
                run,
                position,
                fired_at,
            },
            planned,
        ) = (hit, &baseline.run.requests);
        FaultedRun {
            reaction: Reaction::of(point, &run.requests, position, planned),
            repeat: Repeat::find(&run.requests, position, planned),
            absence: baseline.absence,
            point,
            run,
            fired_at,
            position,
        }
    }

    pub(crate) fn request(&self) -> &ClientRequest {
        &self.run.requests[self.position].request
    }

    /// Returns the shape of a request whose repeat may have changed the data again.
    pub(crate) fn doubled(&self) -> Option<(Doubling, u64)> {
        let repeat = self.repeat?;
        let request = &self.run.requests[repeat.original].request;
        let doubling = match repeat.doubling {
            Effect::None => return None,
            _ if request.protocol == Protocol::Http1 => Doubling::SentAgain,
            Effect::Certain => Doubling::Certain,
            Effect::Possible => Doubling::Possible,
        };
        Some((doubling, request.shape()))
    }

    pub(crate) fn kind(&self) -> FailureKind {
        let request = self.request();
        let is_repeated =
            self.reaction == Reaction::Repeated && request.likeness.idempotency_key.is_none();
        let repeated = match self.repeat {
            Some(repeat) => repeat.effect,
            None if is_repeated => request.effect(),
            None => Effect::None,
        };
        match (repeated, self.run.ending, self.run.error.cause) {
            (Effect::Certain, ..) => FailureKind::Repeated,
            (Effect::Possible, ..) => FailureKind::MayHaveRepeated,
            (_, Ending::TimedOut(_), _) => FailureKind::Hung,
            (.., Cause::Assertion) => FailureKind::Assertion,
            // The shell above the command reports a signal as 128 and its number.
            (_, Ending::Exited(status), Cause::Connection)
                if matches!(status.code(), Some(..=128 | 193..))
                    && !matches!(self.blame_of_store(), Some(Blame::Seen(_))) =>
            {
                FailureKind::GaveUp
            }
            _ => FailureKind::OtherError,
        }
    }

    pub(crate) fn signature(&self) -> Signature {
        let (kind, error) = (self.kind(), &self.run.error);
        if kind == FailureKind::GaveUp {
            return Signature::GaveUp;
        }
        let is_silent = error.line.is_empty() || kind == FailureKind::Hung;
        let repeated = self.repeat.map(|repeat| &self.run.requests[repeat.original]);
        Signature::Other {
            kind,
            repeated: repeated.map(|logged| logged.request.shape()),
            blames_store: self.blame_of_store().is_some(),
            error: error.key.clone(),
            behaviour: is_silent.then(|| {
                (
                    self.request().method.clone(),
                    self.reaction,
                    self.run.ending,
                )
            }),
        }
    }

    pub(crate) fn sentence(&self) -> String {
        let (number, request) = (self.point.request, self.request());
        let fate = request.fate(self.point.at, self.point.fault);
        let (reaction, again) = match self.repeat {
            Some(repeat) => (Reaction::Repeated, &self.run.requests[repeat.original].request),
            None => (self.reaction, request),
        };
        let reaction = match (reaction, &*again.method, &again.key) {
            (Reaction::Nothing, ..) => "no further request reached a node".to_owned(),
            (Reaction::StayedWithNode, ..) => {
                format!("the client went on asking only {}", request.node)
            }
            (Reaction::Repeated, "PUT" | "SET", Some(key)) => {
                format!("the client wrote {} again", cut(key, 80))
            }
            (Reaction::Repeated, ..) => match &again.sql {
                Some(sql) => format!("the client sent {} again", sql.name),
                None => format!("the client sent {again} again"),
            },
            (Reaction::WentOn, ..) => format!(
                "the client went on with {}",
                Reaction::next(&self.run.requests[self.position + 1..])
            ),
        };
        let store = match self.blame_of_store() {
            Some(Blame::Seen(what)) => format!("{what}: "),
            Some(Blame::Possible) => {
                "the store may have lost an acknowledged write through no mistake of the client: "
                    .to_owned()
            }
            None => String::new(),
        };
        format!(
            "{store}request {number}, {request}, {fate}; {reaction}; {}",
            self.ending()
        )
    }

    /// Adds the absence of the node to a failure, because a client may only have given up too early.
    fn ending(&self) -> String {
        let (ending, node) = (self.run.ending, &self.request().node);
        if ending.is_success() || !self.point.fault.affects_node() {
            return ending.to_string();
        }
        let since_fault = |time: SystemTime| time.duration_since(self.fired_at).unwrap_or_default();
        let mut states = self.run.store.nodes.iter();
        let absence = match states.find(|state| state.id == *node) {
            // A killed node also needs time to start.
            Some(state) if self.point.fault == RequestFault::Kill => {
                let runs = state.alive && state.crash.is_none();
                humantime::parse_rfc3339(&state.since)
                    .ok()
                    .filter(|_| runs)
                    .map(since_fault)
            }
            _ => Some(self.absence),
        };
        let waited = since_fault(self.run.ended_at);
        match absence.filter(|absence| *absence <= waited) {
            Some(absence) => format!(
                "{ending}; {node} was away for {:.1} s",
                absence.as_secs_f64()
            ),
            None => format!(
                "{ending} when {node} had been away for {:.1} s",
                waited.as_secs_f64()
            ),
        }
    }

    fn blame_of_store(&self) -> Option<Blame> {
        let Run {
            store,
            ending,
            requests,
            ..
        } = &self.run;
        if ending.is_success() {
            return None;
        }
        for node in &store.nodes {
            if let Some(why) = node.crash.as_ref().or(node.cannot_start.as_ref()) {
                let why = why.split([';', '\n']).next().unwrap_or_default();
                let what = format!("the store failed, because {} crashed ({why})", node.id);
                return Some(Blame::Seen(what));
            }
        }
        if store.lost_writes > 0 {
            let writes = format_count(
                store.lost_writes,
                "acknowledged write",
                "acknowledged writes",
            );
            return Some(Blame::Seen(format!(
                "the store, not the client, lost {writes}"
            )));
        }
        let fault = self.point.fault;
        let can_lose =
            fault == RequestFault::Kill || (fault.affects_node() && store.nodes.len() > 1);
        let may_be_acknowledged = |(position, logged): (usize, &LoggedRequest)| {
            // One node loses nothing that it acknowledges after its return, and a kill takes the answer with it.
            let is_at_risk =
                position < self.position || (store.nodes.len() > 1 && fault != RequestFault::Kill);
            is_at_risk
                && logged.is_served()
                && !logged.request.is_read()
                && !logged.request.is_handshake()
        };
        let is_possible = can_lose
            && !store.subject.faults_only_connections()
            && !store.promises_no_lost_acks
            && matches!(ending, Ending::Exited(_))
            && requests.iter().enumerate().any(may_be_acknowledged);
        is_possible.then_some(Blame::Possible)
    }
}
