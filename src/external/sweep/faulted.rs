//! Classifies a run in which a fault was injected.
//!
//! Three analyses of its log come together here: the client's [`Reaction`] to the fault, a [`Repeat`] of a write, and
//! any [`Blame`] of the store. With the command's own error, they give the [`FailureKind`], and the [`Signature`] by
//! which the report groups failures. [`sentence`](super::sentence) puts them into words.

use std::ops::RangeInclusive;
use std::time::{Duration, SystemTime};

use crate::external::points::attempt::Hit;
use crate::external::points::baseline::Baseline;
use crate::external::points::errors::Cause;
use crate::external::points::point::Point;
use crate::external::points::run::{Ending, Run};
use crate::external::sweep::blame::Blame;
use crate::external::sweep::reaction::{Reaction, got_further_response, is_same, was_served};
use crate::external::sweep::repeats::Repeat;
use crate::model::wire::effect::{Access, Effect};
use crate::model::wire::triggers::{ClientRequest, Moment, Protocol};

/// The shell above the command reports a signal as 128 plus its number.
const SIGNAL_EXIT_CODES: RangeInclusive<i32> = 129..=192;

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
    /// Its output ends with a connection error, but it got responses after the fault. So it may have only logged that
    /// error, and failed a check that it does not print.
    WentOn,
    /// It shows nothing but the fault: an error of the connection that it did not catch.
    GaveUp,
}

/// Whether a repeated request has taken effect twice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Doubling {
    Certain,
    Possible,
    /// An HTTP service may have recognized the repeat, and its answer would be the same.
    SentAgain,
}

/// A write whose repeat may have changed the data again.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DoubledWrite {
    pub(crate) doubling: Doubling,
    shape: u64,
}

/// Failures with equal signatures most likely have one cause.
#[derive(PartialEq, Eq)]
pub(super) enum Signature {
    /// All of these share one entry.
    GaveUp,
    Other {
        kind: FailureKind,
        /// The shape of a request that was repeated.
        repeated: Option<u64>,
        blames_store: bool,
        error_key: String,
        /// Stands in for the error of a command that has stated none.
        behaviour: Option<Behaviour>,
    },
}

#[derive(PartialEq, Eq)]
pub(super) struct Behaviour {
    /// The method of the request that the fault has hit.
    method: String,
    reaction: Reaction,
    ending: Ending,
}

/// A [`Hit`], and what the sweep reads from it.
pub(crate) struct FaultedRun {
    pub(crate) point: Point,
    pub(crate) run: Run,
    pub(crate) fired_at: SystemTime,
    /// The position of the request that fired the trigger.
    pub(super) position: usize,
    pub(super) reaction: Reaction,
    repeat: Option<Repeat>,
    pub(super) blame: Option<Blame>,
    /// How long a killed, paused or isolated node is meant to stay away.
    pub(super) absence: Duration,
}

impl FaultedRun {
    pub(super) fn new(point: Point, hit: Hit, baseline: &Baseline) -> FaultedRun {
        let Hit {
            run,
            position,
            fired_at,
            ..
        } = hit;
        let planned = &baseline.run.requests;

        FaultedRun {
            reaction: Reaction::of(point, &run.requests, position, planned),
            repeat: Repeat::find(&run.requests, position, planned),
            blame: Blame::of(&run),
            absence: baseline.absence,
            point,
            run,
            fired_at,
            position,
        }
    }

    /// Returns the request that the fault has hit.
    pub(super) fn request(&self) -> &ClientRequest {
        &self.run.requests[self.position].request
    }

    /// Returns the write that the client has repeated. It may precede the request that the fault has hit.
    pub(super) fn repeated_write(&self) -> Option<&ClientRequest> {
        Some(&self.run.requests[self.repeat?.original].request)
    }

    pub(super) fn doubled_write(&self) -> Option<DoubledWrite> {
        let request = self.repeated_write()?;
        let doubling = match self.repeat?.doubling {
            Effect::None => return None,
            _ if request.protocol == Protocol::Http1 => Doubling::SentAgain,
            Effect::Certain => Doubling::Certain,
            Effect::Possible => Doubling::Possible,
        };

        let shape = request.shape();
        Some(DoubledWrite { doubling, shape })
    }

    /// Returns a repeated write that has doubled nothing, unless the server does more than its protocol shows.
    ///
    /// | repeated write | what it may do all the same |
    /// |---|---|
    /// | an `UPDATE` or a `PUT` with the same values | fire a trigger, or send a second email |
    /// | a request with the same idempotency key | reach a service that ignores the key |
    /// | a script of Redis that ended with an error | write before that error |
    pub(super) fn seemingly_harmless_repeat(&self) -> Option<&ClientRequest> {
        if self.run.store.subject.is_in_process() || self.doubled_write().is_some() {
            return None;
        }

        if let Some(write) = self.repeated_write() {
            let has_overwritten = self.repeat?.has_overwritten;
            return (has_overwritten && write.protocol != Protocol::Redis).then_some(write);
        }

        let request = self.request();
        let has_known_key =
            request.likeness.idempotency_key.is_some() && request.effect() > Effect::None;
        let is_failed_script = request.script.is_some() && self.point.at == Moment::Answered;
        let is_retried = self.reaction == Reaction::Repeated;
        (is_retried && (has_known_key || is_failed_script)).then_some(request)
    }

    pub(super) fn has_gone_on(&self) -> bool {
        got_further_response(&self.run.requests, self.position)
    }

    /// Has a meaning only if the command has failed.
    pub(crate) fn kind(&self) -> FailureKind {
        let kind = self.kind_of_ending();

        // A safe retry does not make a later connection error any graver.
        let is_connection_error = matches!(kind, FailureKind::WentOn | FailureKind::GaveUp);
        if is_connection_error && !self.may_have_doubled() {
            return kind;
        }

        match self.effect_before_repeat() {
            Effect::Certain => FailureKind::Repeated,
            Effect::Possible => FailureKind::MayHaveRepeated,
            Effect::None => kind,
        }
    }

    fn kind_of_ending(&self) -> FailureKind {
        let Ending::Exited(status) = self.run.ending else {
            return FailureKind::Hung;
        };

        // `--allow-giving-up` lets `GaveUp` pass, so that must not hide a crash of the command or a failure of the
        // store.
        let has_crashed = status
            .code()
            .is_none_or(|code| SIGNAL_EXIT_CODES.contains(&code));
        let has_store_failed = self.blame.is_some();

        // A test runner goes on with its next test, and reports the failure of each.
        let is_unexplained = self.has_gone_on() && !self.run.error.is_in_tests;

        match self.run.error.cause {
            Cause::Assertion => FailureKind::Assertion,
            Cause::Other | Cause::Unrecognized => FailureKind::OtherError,
            Cause::Connection if has_crashed || has_store_failed => FailureKind::OtherError,
            Cause::Connection if is_unexplained => FailureKind::WentOn,
            Cause::Connection => FailureKind::GaveUp,
        }
    }

    /// Whether both attempts of a repeated write may have changed the data.
    pub(super) fn may_have_doubled(&self) -> bool {
        if let Some(repeat) = self.repeat {
            return repeat.doubling > Effect::None;
        }

        // The command may have ended before it had sent more writes than without faults.
        let request = self.request();
        let mut later = self.run.requests[self.position + 1..].iter();
        let has_written_again = later.any(|logged| {
            was_served(logged)
                && logged.request.effect() > Effect::None
                && is_same(&logged.request, request)
        });
        has_written_again
            && request.access == Access::Any
            && self.effect_before_repeat() > Effect::None
    }

    /// Returns what the first attempt of a repeated request had done; `Effect::None` without a repeat.
    fn effect_before_repeat(&self) -> Effect {
        if let Some(repeat) = self.repeat {
            return repeat.effect;
        }

        // An idempotency key makes a retry safe.
        let request = self.request();
        if self.reaction == Reaction::Repeated && request.likeness.idempotency_key.is_none() {
            return request.effect();
        }
        Effect::None
    }

    pub(super) fn signature(&self) -> Signature {
        let kind = self.kind();
        if kind == FailureKind::GaveUp {
            return Signature::GaveUp;
        }

        let is_silent = self.run.error.line.is_empty() || kind == FailureKind::Hung;
        let behaviour = is_silent.then(|| Behaviour {
            method: self.request().method.clone(),
            reaction: self.reaction,
            ending: self.run.ending,
        });
        Signature::Other {
            kind,
            repeated: self.repeated_write().map(ClientRequest::shape),
            blames_store: self.blame.is_some(),
            error_key: self.run.error.key.clone(),
            behaviour,
        }
    }
}
