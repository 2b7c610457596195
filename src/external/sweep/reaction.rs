//! Tells from the requests after a fault what the client did about it.

use crate::external::points::point::Point;
use crate::hosts::cluster::requests::LoggedRequest;
use crate::model::wire::triggers::{ClientRequest, MESSAGE, Moment, RequestFault, SUBSCRIPTIONS};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reaction {
    Nothing,
    /// It asked only the same node, which served none of the requests.
    StayedWithNode,
    Repeated,
    WentOn,
}

impl ClientRequest {
    /// A client may send a script once as text, and once by its hash.
    fn kind(&self) -> &str {
        self.method.strip_suffix("SHA").unwrap_or(&self.method)
    }

    fn repeats(&self, other: &ClientRequest) -> bool {
        if self.sql.is_some() {
            return self.is_same(other);
        }
        let key = |request: &ClientRequest| request.script.clone().or(request.key.clone());
        (self.kind(), &self.path, key(self), self.turn)
            == (other.kind(), &other.path, key(other), other.turn)
            && self.operation == other.operation
    }
}

impl LoggedRequest {
    /// Whether the node has answered, and not with an error that we can read.
    pub(super) fn is_served(&self) -> bool {
        let is_never_applied =
            self.request.turn.is_some() || SUBSCRIPTIONS.contains(&&*self.request.method);
        self.reached.contains(if is_never_applied {
            &Moment::Answered
        } else {
            &Moment::Applied
        })
    }
}

/// Leaves out what the application did not ask for.
fn work(requests: &[LoggedRequest]) -> Vec<&ClientRequest> {
    let requests = requests.iter().map(|logged| &logged.request);
    requests
        .filter(|request| !request.is_handshake() && request.method != MESSAGE)
        .collect()
}

fn are_same(these: &[&ClientRequest], those: &[&ClientRequest]) -> bool {
    these.len() == those.len()
        && these
            .iter()
            .zip(those)
            .all(|(one, other)| one.repeats(other))
}

impl Reaction {
    /// The fault of `point` has met the request at `position` of `run`.
    pub(super) fn of(
        point: Point,
        run: &[LoggedRequest],
        position: usize,
        baseline: &[LoggedRequest],
    ) -> Reaction {
        let (met, later) = (&run[position], &run[position + 1..]);
        let is_futile = |logged: &LoggedRequest| {
            let is_answered_alike =
                met.reached.contains(&Moment::Answered) && logged.reached == met.reached;
            logged.request.node == met.request.node && !logged.is_served() && !is_answered_alike
        };
        if later.is_empty() {
            Reaction::Nothing
        } else if later.iter().all(is_futile) {
            Reaction::StayedWithNode
        } else if is_repeated(point, run, position, baseline) {
            Reaction::Repeated
        } else {
            Reaction::WentOn
        }
    }

    /// Returns the request with which the client went on. `later` is not empty.
    pub(super) fn next(later: &[LoggedRequest]) -> &ClientRequest {
        work(later).first().copied().unwrap_or(&later[0].request)
    }
}

/// The next round of a loop looks like a repeat, so a later request of the same name is not enough.
fn is_repeated(
    point: Point,
    run: &[LoggedRequest],
    position: usize,
    baseline: &[LoggedRequest],
) -> bool {
    let (request, later) = (&run[position].request, &run[position + 1..]);
    if request.method == MESSAGE || !later.iter().any(|logged| logged.request.repeats(request)) {
        return false;
    }
    let is_alike = |other: &ClientRequest| match request.sql {
        Some(_) => other.repeats(request),
        None => other.kind() == request.kind() && other.operation == request.operation,
    };
    let count = |log: &[LoggedRequest]| {
        log.iter()
            .filter(|logged| is_alike(&logged.request))
            .count()
    };
    // The next test of a suite often begins with the statements of the one that has failed.
    if count(run) > count(baseline) || request.sql.is_some() {
        return count(run) > count(baseline);
    }
    // A command that fails early sends fewer requests in all. It has repeated if it got no answer, and then sent its
    // latest requests again, unless it finished just as without the fault.
    let (before, later) = (work(&run[..=position]), work(later));
    let Some(again) = later.iter().position(|other| other.repeats(request)) else {
        return false;
    };
    let has_finished = are_same(&later, &work(&baseline[point.request..]))
        && later.iter().any(|other| !other.repeats(request));
    !matches!(point.fault, RequestFault::Pause | RequestFault::Isolate)
        && !has_finished
        && are_same(
            &later[..=again],
            &before[before.len().saturating_sub(again + 1)..],
        )
}
