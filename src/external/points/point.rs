//! A point is a request of the run without faults, one of its moments, and a fault.

use std::fmt;
use std::str::FromStr;

use clap::ValueEnum;

use crate::external::points::run::StoreFacts;
use crate::external::points::runner::Baseline;
use crate::hosts::cluster::requests::LoggedRequest;
use crate::model::wire::triggers::{ClientRequest, Moment, RequestFault, Trigger};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Point {
    /// Counts from 1.
    pub(crate) request: usize,
    pub(crate) at: Moment,
    pub(crate) fault: RequestFault,
}

/// Which requests the trigger of a point counts.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Matching {
    /// Those with the same method, so that a further status request shifts no write. A key may be random.
    Method,
    /// Those that also have the same key, statement or connection.
    Exact,
}

/// Returns all points of `requests` on `store`, in order.
pub(crate) fn all(requests: &[LoggedRequest], store: &StoreFacts) -> Vec<Point> {
    let faults = RequestFault::OF_REQUESTS.iter();
    let faults = faults.filter(|fault| {
        (**fault != RequestFault::Isolate || store.nodes.len() > 1)
            && store.subject.request_refusal(**fault).is_none()
    });
    let mut points = Vec::new();
    for (logged, request) in requests.iter().zip(1..) {
        // A write whose condition does not hold may pass through the log, but never commits a change.
        let is_point =
            |at: &&Moment| **at != Moment::Logged || logged.reached.contains(&Moment::Applied);
        for &at in logged.reached.iter().filter(is_point) {
            points.extend(faults.clone().map(|&fault| Point { request, at, fault }));
        }
    }
    points
}

impl Point {
    /// Returns its request in the run without faults.
    pub(crate) fn planned(self, baseline: &[LoggedRequest]) -> &ClientRequest {
        &baseline[self.request - 1].request
    }

    /// Clients of PostgreSQL have no timeout for an answer, and rely on TCP's keepalives. The kernel of the proxy would
    /// answer those for ever. So a drop ends with the reset that they would cause on a real network.
    pub(crate) fn ends_in_reset(self, baseline: &Baseline) -> bool {
        let (request, store) = (self.planned(&baseline.run.requests), &baseline.run.store);
        let is_encrypted = || {
            store
                .nodes
                .iter()
                .any(|node| node.id == request.node && node.url.starts_with("postgres"))
        };
        self.fault == RequestFault::Drop
            && store.protocol.is_sql()
            && (request.protocol.is_sql() || is_encrypted())
    }

    pub(super) fn trigger(self, baseline: &Baseline, matching: Matching) -> Trigger {
        let (requests, absence) = (&baseline.run.requests, baseline.absence);
        let request = self.planned(requests);
        let has_end = self.fault.affects_node()
            || self.fault == RequestFault::Delay
            || self.ends_in_reset(baseline);
        // The nodes of a store stand in for each other, and servers do not.
        let has_own_node = baseline.run.store.subject.faults_only_connections();
        let trigger = Trigger {
            method: Some(request.method.clone()),
            same_as: (matching == Matching::Exact).then(|| request.clone()),
            node: Vec::from_iter(has_own_node.then(|| request.node.clone().into())),
            for_ms: has_end.then_some((absence.as_millis() as u64).max(1)),
            ..Trigger::new(self.fault, self.at)
        };
        let is_counted = |logged: &&LoggedRequest| {
            trigger.matches(&logged.request) && logged.reached.contains(&self.at)
        };
        Trigger {
            nth: requests[..self.request].iter().filter(is_counted).count() as u64,
            ..trigger
        }
    }
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = format!("{}:{:?}:{:?}", self.request, self.at, self.fault);
        f.write_str(&text.to_lowercase())
    }
}

impl FromStr for Point {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Point, Self::Err> {
        let parse = || match text.split(':').collect::<Vec<_>>()[..] {
            [request, at, fault] => Some(Point {
                request: request.parse().ok()?,
                at: Moment::from_str(at, true).ok()?,
                fault: RequestFault::from_str(fault, true).ok()?,
            }),
            _ => None,
        };
        parse().ok_or("write it as REQUEST:MOMENT:FAULT, such as 3:applied:drop")
    }
}
