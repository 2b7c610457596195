//! Tells from the requests after a fault what the client did about it.
//!
//! This looks only at the request that the fault has hit, whether it reads or writes. [`repeats`](super::repeats) looks
//! at all earlier writes, and at their effects. The *baseline* is the log of the run without faults.

use crate::external::points::point::Point;
use crate::hosts::cluster::requests::LoggedRequest;
use crate::model::wire::triggers::{ClientRequest, MESSAGE, Moment, RequestFault, SUBSCRIPTIONS};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reaction {
    /// It sent no further request.
    Nothing,
    /// It asked only the same node, which served none of the requests.
    StayedWithNode,
    /// It retried the request.
    Repeated,
    /// It continued with other requests.
    WentOn,
}

impl Reaction {
    /// The fault of `point` has hit the request at `position` of `run`.
    pub(super) fn of(
        point: Point,
        run: &[LoggedRequest],
        position: usize,
        baseline: &[LoggedRequest],
    ) -> Reaction {
        let faulted = &run[position];
        let later = &run[position + 1..];

        if later.is_empty() {
            Reaction::Nothing
        } else if later.iter().all(|logged| is_futile(logged, faulted)) {
            Reaction::StayedWithNode
        } else if is_retried(point, run, position, baseline) {
            Reaction::Repeated
        } else {
            Reaction::WentOn
        }
    }
}

/// Returns the request with which the client went on. `later` is not empty.
pub(super) fn next_request(later: &[LoggedRequest]) -> &ClientRequest {
    let first = application_requests(later).first().copied();
    first.unwrap_or(&later[0].request)
}

/// Whether the application got a response to a request that it began after the fault at `position`.
///
/// A request in the same pipeline does not count, because it began before the client could notice the fault.
pub(super) fn got_further_response(run: &[LoggedRequest], position: usize) -> bool {
    let after_fault = run[position].answered_at.unwrap_or(0).max(position + 1);
    let mut later = run.iter().skip(after_fault);

    later.any(|logged| was_served(logged) && is_of_application(&logged.request))
}

/// Whether the node has responded, and not with an error that we can read.
pub(super) fn was_served(logged: &LoggedRequest) -> bool {
    // The proxy cannot tell whether these succeed, so they never reach `Applied`.
    let request = &logged.request;
    if request.turn.is_some() || SUBSCRIPTIONS.contains(&&*request.method) {
        return logged.reached.contains(&Moment::Answered);
    }
    logged.reached.contains(&Moment::Applied)
}

/// Whether `later` went to the node of the fault, and got nothing from it.
fn is_futile(later: &LoggedRequest, faulted: &LoggedRequest) -> bool {
    // An error that the node also gave before the fault shows that it still works.
    let has_usual_error =
        faulted.reached.contains(&Moment::Answered) && later.reached == faulted.reached;

    later.request.node == faulted.request.node && !was_served(later) && !has_usual_error
}

/// The next round of a loop looks like a retry, so it is not enough that the same request comes again.
fn is_retried(
    point: Point,
    run: &[LoggedRequest],
    position: usize,
    baseline: &[LoggedRequest],
) -> bool {
    let request = &run[position].request;
    let mut later = run[position + 1..].iter();
    if request.method == MESSAGE || !later.any(|logged| is_same(&logged.request, request)) {
        return false;
    }

    if count_similar(run, request) > count_similar(baseline, request) {
        return true;
    }

    // A command that fails early sends fewer requests in all, so only their order can show the retry. That tells
    // nothing in SQL, where the next test of a suite often begins with the statements of the one that has failed. Nor
    // does it if the response may have arrived after all.
    let may_have_response = matches!(point.fault, RequestFault::Pause | RequestFault::Isolate);
    if request.sql.is_some() || may_have_response {
        return false;
    }

    let before = application_requests(&run[..=position]);
    let after = application_requests(&run[position + 1..]);
    let expected = application_requests(&baseline[point.request..]);

    let finished_as_usual =
        are_same(&after, &expected) && after.iter().any(|other| !is_same(other, request));
    !finished_as_usual && starts_over(&before, &after, request)
}

/// Whether the requests `after` the fault repeat the last ones `before` it, up to `request`:
/// `GET a, PUT a, GET a, PUT a`.
fn starts_over(
    before: &[&ClientRequest],
    after: &[&ClientRequest],
    request: &ClientRequest,
) -> bool {
    let Some(retry) = after.iter().position(|other| is_same(other, request)) else {
        return false;
    };

    let second_attempt = &after[..=retry];
    let first_attempt = &before[before.len().saturating_sub(second_attempt.len())..];
    are_same(second_attempt, first_attempt)
}

/// Counts the requests with the same statement, or else with the same command. Their keys may be random.
fn count_similar(log: &[LoggedRequest], request: &ClientRequest) -> usize {
    let is_similar = |other: &ClientRequest| {
        if request.sql.is_some() {
            return is_same(other, request);
        }
        command(other) == command(request) && other.operation == request.operation
    };
    log.iter()
        .filter(|logged| is_similar(&logged.request))
        .count()
}

/// Excludes what the client library sends by itself, and what the node sends unasked.
fn is_of_application(request: &ClientRequest) -> bool {
    !request.is_handshake() && request.method != MESSAGE
}

fn application_requests(log: &[LoggedRequest]) -> Vec<&ClientRequest> {
    log.iter()
        .map(|logged| &logged.request)
        .filter(|request| is_of_application(request))
        .collect()
}

fn are_same(these: &[&ClientRequest], those: &[&ClientRequest]) -> bool {
    let mut pairs = these.iter().zip(those);
    these.len() == those.len() && pairs.all(|(one, other)| is_same(one, other))
}

/// Like [`ClientRequest::is_same`], but a client of Redis may send a script once as text, and once by its hash.
pub(super) fn is_same(one: &ClientRequest, other: &ClientRequest) -> bool {
    if one.sql.is_some() {
        return one.is_same(other);
    }

    command(one) == command(other)
        && script_or_key(one) == script_or_key(other)
        && one.path == other.path
        && one.turn == other.turn
        && one.operation == other.operation
}

/// Returns the method, with `EVAL` for `EVALSHA`.
fn command(request: &ClientRequest) -> &str {
    request
        .method
        .strip_suffix("SHA")
        .unwrap_or(&request.method)
}

fn script_or_key(request: &ClientRequest) -> Option<&String> {
    request.script.as_ref().or(request.key.as_ref())
}

#[cfg(test)]
mod tests {
    use super::Reaction::{self, Nothing, Repeated, StayedWithNode, WentOn};
    use super::got_further_response;
    use crate::external::points::test_log::{log, position_of_fault};

    #[test]
    fn only_a_later_success_of_the_application_is_a_further_response() {
        for (run, expected) in [
            ("GET a, SET a !", false),
            ("SET a !, GET a failed", false),
            ("SET a !, PING", false),
            ("SET a !, PING, GET a", true),
        ] {
            let found = got_further_response(&log(run), position_of_fault(run));
            assert_eq!(found, expected, "{run}");
        }

        let mut pipeline = log("SET a !, SET b");
        pipeline[0].answered_at = Some(2);
        assert!(!got_further_response(&pipeline, 0));
    }

    #[test]
    fn retry_differs_from_the_next_round_of_a_loop() {
        let two_rounds = "GET a, PUT a, GET a, PUT a, GET b";

        for (baseline, fault, run, expected) in [
            ("PUT a, GET a", "drop", "PUT a !", Nothing),
            (
                "PUT a, GET a",
                "drop",
                "PUT a !, PUT a failed",
                StayedWithNode,
            ),
            ("PUT a, GET a", "drop", "PUT a !, GET a", WentOn),
            ("PUT a, GET a", "drop", "PUT a !, PUT a", Repeated),
            ("EVALSHA a", "drop", "EVALSHA a !, EVAL a", Repeated),
            (
                two_rounds,
                "drop",
                "GET a, PUT a !, GET a, PUT a, GET b",
                WentOn,
            ),
            (two_rounds, "drop", "GET a, PUT a !, GET a, PUT a", Repeated),
            (two_rounds, "pause", "GET a, PUT a !, GET a, PUT a", WentOn),
        ] {
            let position = position_of_fault(run);
            let point = format!("{}:applied:{fault}", position + 1).parse().unwrap();

            let reaction = Reaction::of(point, &log(run), position, &log(baseline));
            assert_eq!(reaction, expected, "{run}");
        }
    }
}
