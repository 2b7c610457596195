//! A point is a request of the run without faults, one of its moments, and a fault.
//!
//! `3:applied:drop` means that the third request takes effect, and its response is dropped. To inject that fault in a
//! later run, the point becomes a [`Trigger`].

use std::fmt;
use std::str::FromStr;

use clap::ValueEnum;

use crate::external::points::baseline::Baseline;
use crate::external::points::run::StoreFacts;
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
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Matching {
    /// Those with the same method, so that a further status request shifts no write. A key may be random.
    Method,
    /// Those that also have the same key, statement or connection.
    Exact,
}

/// Returns all points of `requests` on `store`, in order.
pub(crate) fn all(requests: &[LoggedRequest], store: &StoreFacts) -> Vec<Point> {
    let faults: Vec<RequestFault> = RequestFault::OF_REQUESTS
        .into_iter()
        .filter(|fault| is_possible(*fault, store))
        .collect();

    let mut points = Vec::new();
    for (logged, request) in requests.iter().zip(1..) {
        for &at in &logged.reached {
            // A write whose condition does not hold may pass through the log, but never commits a change.
            if at == Moment::Logged && !logged.reached.contains(&Moment::Applied) {
                continue;
            }
            points.extend(faults.iter().map(|&fault| Point { request, at, fault }));
        }
    }
    points
}

fn is_possible(fault: RequestFault, store: &StoreFacts) -> bool {
    let lacks_peer = fault == RequestFault::Isolate && store.nodes.len() <= 1;
    !lacks_peer && store.subject.request_refusal(fault).is_none()
}

impl Point {
    /// Returns its request in the run without faults.
    pub(crate) fn planned(self, baseline: &[LoggedRequest]) -> &ClientRequest {
        &baseline[self.request - 1].request
    }

    /// Clients of PostgreSQL have no timeout for an answer, and rely on TCP's keepalives. The kernel of the proxy would
    /// answer those for ever. So a drop ends with the reset that they would cause on a real network.
    pub(crate) fn ends_in_reset(self, baseline: &Baseline) -> bool {
        let store = &baseline.run.store;
        if self.fault != RequestFault::Drop || !store.protocol.is_sql() {
            return false;
        }

        // The proxy cannot read an encrypted request, so there the URL of its node tells the protocol.
        let request = self.planned(&baseline.run.requests);
        let mut nodes = store.nodes.iter();
        request.protocol.is_sql()
            || nodes.any(|node| node.id == request.node && node.url.starts_with("postgres"))
    }

    /// Returns a trigger that would have fired at this point of the baseline.
    pub(super) fn trigger(self, baseline: &Baseline, matching: Matching) -> Trigger {
        let request = self.planned(&baseline.run.requests);
        let mut trigger = Trigger::new(self.fault, self.at);

        trigger.method = Some(request.method.clone());
        if matching == Matching::Exact {
            trigger.same_as = Some(request.clone());
        }
        // The nodes of a store stand in for each other, and the user's servers do not.
        if baseline.run.store.subject.faults_only_connections() {
            trigger.node = vec![request.node.clone().into()];
        }

        let has_end = self.fault.affects_node()
            || self.fault == RequestFault::Delay
            || self.ends_in_reset(baseline);
        if has_end {
            trigger.for_ms = Some((baseline.absence.as_millis() as u64).max(1));
        }

        let counted = baseline.run.requests[..self.request]
            .iter()
            .filter(|logged| trigger.matches(&logged.request) && logged.reached.contains(&self.at));
        trigger.nth = counted.count() as u64;
        trigger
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
