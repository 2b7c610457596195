//! What the command did after a fault, and the sentence that tells it.

use std::time::{Duration, SystemTime};

use serde::Serialize;

use crate::base::text::{cut, format_count};
use crate::hosts::cluster::requests::LoggedRequest;
use crate::model::wire::triggers::{ClientRequest, Moment, RequestFault, Shown};
use crate::trials::points::attempt::Hit;
use crate::trials::points::point::Point;
use crate::trials::points::run::{Ending, Run};
use crate::trials::points::runner::Baseline;
use crate::trials::sweep::reaction::Reaction;
use crate::trials::sweep::repeats::Repeat;

/// How a command has failed, from the gravest to what any test without retries does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum FailureKind {
    /// It repeated a request that had taken effect.
    Repeated,
    Hung,
    GaveUp,
}

/// Failures with equal signatures most likely have one cause.
#[derive(PartialEq, Eq)]
pub(crate) struct Signature {
    kind: FailureKind,
    /// The name of a statement that was repeated.
    repeated: Option<String>,
    method: String,
    had_taken_effect: bool,
    blames_store: bool,
    reaction: Reaction,
    ending: Ending,
    /// Without digits, because counts, ports and times differ.
    last_line: String,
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

    /// Returns the request that took effect, and again after the fault.
    pub(crate) fn doubled(&self) -> Option<&ClientRequest> {
        let repeat = self.repeat.filter(|repeat| repeat.took_effect_twice)?;
        Some(&self.run.requests[repeat.of].request)
    }

    pub(crate) fn kind(&self) -> FailureKind {
        let request = self.request();
        // The reply to a script or a transaction of Redis shows no effect, but they rarely only read.
        let is_script = (request.script.is_some() || request.method == "EXEC")
            && request.outcome == Some(Shown::Executed);
        let is_lasting =
            is_script || (request.took_effect() && request.likeness.idempotency_key.is_none());
        match self.run.ending {
            _ if self.repeat.is_some() || (self.reaction == Reaction::Repeated && is_lasting) => {
                FailureKind::Repeated
            }
            Ending::TimedOut(_) => FailureKind::Hung,
            Ending::Exited(_) => FailureKind::GaveUp,
        }
    }

    pub(crate) fn signature(&self) -> Signature {
        let last_line = self.run.output.iter().rfind(|line| !line.trim().is_empty());
        let repeated = self
            .repeat
            .and_then(|repeat| self.run.requests[repeat.of].request.sql.as_ref());
        Signature {
            kind: self.kind(),
            repeated: repeated.map(|sql| sql.name.clone()),
            method: self.request().method.clone(),
            had_taken_effect: self.point.at >= Moment::Applied && !self.request().is_read(),
            blames_store: self.blame_of_store().is_some(),
            reaction: self.reaction,
            ending: self.run.ending,
            last_line: last_line.map_or(String::new(), |line| {
                line.replace(|c: char| c.is_ascii_digit(), "")
            }),
        }
    }

    pub(crate) fn sentence(&self) -> String {
        let (number, request) = (self.point.request, self.request());
        let fate = request.fate(self.point.at, self.point.fault);
        let (reaction, again) = match self.repeat {
            Some(repeat) => (Reaction::Repeated, &self.run.requests[repeat.of].request),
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
        let store = self
            .blame_of_store()
            .map_or(String::new(), |blame| format!("{blame}: "));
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

    /// Returns why the command may have failed through no mistake of the client.
    fn blame_of_store(&self) -> Option<String> {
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
                return Some(format!(
                    "the store failed, because {} crashed ({why})",
                    node.id
                ));
            }
        }
        if store.lost_writes > 0 {
            let writes = format_count(
                store.lost_writes,
                "acknowledged write",
                "acknowledged writes",
            );
            return Some(format!("the store, not the client, lost {writes}"));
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
        is_possible.then(|| {
            "the store may have lost an acknowledged write through no mistake of the client"
                .to_owned()
        })
    }
}
