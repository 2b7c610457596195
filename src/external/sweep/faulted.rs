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
use crate::external::sweep::reaction::Reaction;
use crate::external::sweep::repeats::Repeat;
use crate::model::wire::effect::Effect;
use crate::model::wire::triggers::{ClientRequest, Protocol};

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
        } = hit;
        let planned = &baseline.run.requests;

        FaultedRun {
            reaction: Reaction::of(point, &run.requests, position, planned),
            repeat: Repeat::find(&run.requests, position, planned),
            blame: Blame::of(&run, point.fault, position),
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

    /// Has a meaning only if the command has failed.
    pub(crate) fn kind(&self) -> FailureKind {
        match self.effect_before_repeat() {
            Effect::Certain => return FailureKind::Repeated,
            Effect::Possible => return FailureKind::MayHaveRepeated,
            Effect::None => {}
        }

        let Ending::Exited(status) = self.run.ending else {
            return FailureKind::Hung;
        };

        // `--allow-giving-up` lets `GaveUp` pass, so that must not hide a crash of the command or a failure of the
        // store.
        let has_crashed = status
            .code()
            .is_none_or(|code| SIGNAL_EXIT_CODES.contains(&code));
        let has_store_failed = self.blame.as_ref().is_some_and(Blame::is_certain);
        match self.run.error.cause {
            Cause::Assertion => FailureKind::Assertion,
            Cause::Connection if !has_crashed && !has_store_failed => FailureKind::GaveUp,
            _ => FailureKind::OtherError,
        }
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
