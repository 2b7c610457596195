//! Puts the points of a real test suite in order. It sends thousands of requests, so the budget may end before the
//! points.
//!
//! A client mostly treats the requests of one [shape](super::shapes) alike, so a [`Sample`] of three of each comes
//! first. Among those, the points at which a mistake can double or lose a write lead. The set-up of the database comes
//! last.

use std::collections::BTreeMap;

use crate::external::points::point::Point;
use crate::external::points::selection::Need;
use crate::external::points::set_up;
use crate::hosts::cluster::requests::LoggedRequest;
use crate::model::wire::effect::Effect;
use crate::model::wire::triggers::{ClientRequest, Moment, RequestFault};

/// Takes `points` in the order of their requests. Returns them by priority, each with whether a pass needs it.
pub(super) fn order(mut points: Vec<Point>, requests: &[LoggedRequest]) -> Vec<(Point, Need)> {
    let is_set_up = set_up::find(requests);
    let samples = choose_samples(&points, requests, &is_set_up);

    let priority = |point: Point| {
        let request = point.planned(requests);
        let sample = samples
            .get(&point.request)
            .copied()
            .unwrap_or(Sample::Outside);
        let is_pure_read = request.is_read() && request.effect() == Effect::None;

        let need = if is_set_up[point.request - 1] {
            Need::SetUp
        } else if sample == Sample::Outside && is_pure_read {
            Need::FurtherRead
        } else {
            Need::Required
        };
        Priority::new(point, need, sample, Urgency::of(request))
    };

    points.sort_by_cached_key(|point| priority(*point));
    points
        .into_iter()
        .map(|point| (point, priority(point).need))
        .collect()
}

/// The sort key of a point. The fields are compared from top to bottom, and `false` comes before `true`.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Priority {
    need: Need,
    stage: Stage,
    /// Each shape gets every fault once, and then resets, before it gets a slow fault again.
    is_slow_repetition: bool,
    sample: Sample,
    /// The client can double a write only if the fault comes after its effect.
    follows_no_effect: bool,
    is_slow: bool,
    urgency: Urgency,
    is_before_execution: bool,
    fault: RequestFault,
    request: usize,
}

impl Priority {
    fn new(point: Point, need: Need, sample: Sample, urgency: Urgency) -> Priority {
        // A reset takes no time. After any other fault, the client waits.
        let is_slow = point.fault != RequestFault::Reset;
        let is_before_execution = point.at == Moment::Before;
        let follows_effect = urgency == Urgency::TookEffect && !is_before_execution;

        let stage = match sample {
            Sample::Outside if follows_effect && !is_slow => Stage::ResetsAfterOtherWrites,
            Sample::Outside => Stage::Rest,
            _ if urgency <= Urgency::MayWrite => Stage::SampledWrites,
            _ => Stage::SampledReads,
        };
        Priority {
            need,
            stage,
            is_slow_repetition: is_slow && sample != Sample::First,
            sample,
            follows_no_effect: !follows_effect,
            is_slow,
            urgency,
            is_before_execution,
            fault: point.fault,
            request: point.request,
        }
    }
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    SampledWrites,
    ResetsAfterOtherWrites,
    /// These include the handshakes.
    SampledReads,
    Rest,
}

/// Which of the requests of its shape a request is.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Sample {
    First,
    Last,
    Middle,
    /// It is none of the three that stand for the shape.
    Outside,
}

/// How likely a fault at a request shows a bug, from the most to the least.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Urgency {
    /// It has changed the data, or may have.
    TookEffect,
    /// It is no read, but has no lasting effect of its own, like a statement inside a transaction.
    MayWrite,
    Handshake,
    Read,
}

impl Urgency {
    fn of(request: &ClientRequest) -> Urgency {
        if request.effect() > Effect::None {
            Urgency::TookEffect
        } else if request.is_handshake() {
            Urgency::Handshake
        } else if request.is_read() {
            Urgency::Read
        } else {
            Urgency::MayWrite
        }
    }
}

/// Returns the sample of each shape by the numbers of its requests. Only requests that have `points` count.
fn choose_samples(
    points: &[Point],
    requests: &[LoggedRequest],
    is_set_up: &[bool],
) -> BTreeMap<usize, Sample> {
    let mut numbers_by_shape = BTreeMap::<_, Vec<usize>>::new();
    for of_request in points.chunk_by(|one, other| one.request == other.request) {
        let number = of_request[0].request;
        let LoggedRequest {
            request, reached, ..
        } = &requests[number - 1];

        // A statement in autocommit is another case than the same one inside a transaction.
        let case = (request.effect(), reached, is_set_up[number - 1]);
        let shape = (&request.node, request.shape(), case);
        numbers_by_shape.entry(shape).or_default().push(number);
    }

    let mut samples = BTreeMap::new();
    for numbers in numbers_by_shape.values() {
        for (position, sample) in [
            (0, Sample::First),
            (numbers.len() - 1, Sample::Last),
            (numbers.len() / 2, Sample::Middle),
        ] {
            samples.entry(numbers[position]).or_insert(sample);
        }
    }
    samples
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::external::points::test_log::log;
    use Need::{FurtherRead, Required, SetUp};

    /// Orders one point of each request. Returns the numbers of the requests.
    fn needs(requests: &str) -> Vec<(usize, Need)> {
        let requests = log(requests);
        let point = |number| format!("{number}:applied:reset").parse().unwrap();
        let points = (1..=requests.len()).map(point).collect();

        let ordered = order(points, &requests).into_iter();
        ordered.map(|(point, need)| (point.request, need)).collect()
    }

    #[test]
    fn pass_needs_every_write_but_only_three_reads_of_a_shape() {
        assert_eq!(
            needs(&["SELECT t @0"; 4].join(", ")),
            [
                (1, Required),
                (4, Required),
                (3, Required),
                (2, FurtherRead)
            ]
        );
        assert_eq!(
            needs(&["INSERT t @0"; 4].join(", ")),
            [(1, Required), (4, Required), (3, Required), (2, Required)]
        );
    }

    #[test]
    fn writes_go_first() {
        assert_eq!(
            needs("GET a, AUTH a failed, INCR a failed, INCR a"),
            [4, 3, 2, 1].map(|number| (number, Required))
        );
    }

    #[test]
    fn set_up_goes_last() {
        let found = needs("UPDATE t @1, ALTER t @1, INSERT public.SequelizeMeta @2, SELECT t @3");

        assert_eq!(found[0], (4, Required));
        assert!(found[1..].iter().all(|(_, need)| *need == SetUp));
    }
}
