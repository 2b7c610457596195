//! Counts the HTTP requests between nodes that their receiver has failed.
//!
//! A request also stays without a response if we kill or pause one of its nodes. That says nothing about the program,
//! so the host marks such a node as disturbed, and a missing response counts only between undisturbed nodes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Instant, SystemTime};

use crate::base::sync::Mutex;
use crate::base::types::NodeId;
use crate::model::recording::http_messages::{BodyExcerpt, HttpExchange};
use crate::model::wire::program_errors::{FailedRequests, RequestFailure};

/// A path may hold a key, so there can be any number of routes.
const MAX_KINDS: usize = 64;

#[derive(Default, Clone)]
pub(crate) struct Failures(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    kinds: BTreeMap<(RequestFailure, String), Tally>,
    conditions: BTreeMap<NodeId, Condition>,
    /// How many requests of each node wait for their response.
    open_requests: BTreeMap<NodeId, usize>,
}

#[derive(Clone, Copy, PartialEq)]
enum Condition {
    Disturbed,
    UndisturbedSince(Instant),
}

struct Tally {
    count: u64,
    receivers: BTreeSet<NodeId>,
    response: BodyExcerpt,
    latest: Occurrence,
}

/// Where and when a request has failed.
#[derive(Clone)]
pub(crate) struct Occurrence {
    pub(crate) receiver: NodeId,
    pub(crate) period: Range<SystemTime>,
}

/// Marks a node as waiting for a peer until it is dropped.
pub(super) struct OpenRequest {
    failures: Failures,
    sender: NodeId,
}

impl Failures {
    pub(crate) fn set_disturbed(&self, node: &NodeId, is_disturbed: bool) {
        let conditions = &mut self.0.lock().conditions;

        if is_disturbed {
            conditions.insert(node.clone(), Condition::Disturbed);
        } else if let Some(condition @ Condition::Disturbed) = conditions.get_mut(node) {
            *condition = Condition::UndisturbedSince(Instant::now());
        }
    }

    /// Whether neither node of `exchange` has been killed or paused at any time since it `began`.
    pub(super) fn is_undisturbed(&self, exchange: &HttpExchange, began: Instant) -> bool {
        let conditions = &self.0.lock().conditions;
        let is_undisturbed = |node| match conditions.get(node) {
            Some(Condition::Disturbed) => false,
            Some(Condition::UndisturbedSince(since)) => *since <= began,
            None => true,
        };

        is_undisturbed(&exchange.from) && is_undisturbed(&exchange.to)
    }

    pub(super) fn open_request(&self, sender: &NodeId) -> OpenRequest {
        let mut state = self.0.lock();
        *state.open_requests.entry(sender.clone()).or_default() += 1;

        OpenRequest {
            failures: self.clone(),
            sender: sender.clone(),
        }
    }

    pub(super) fn waits_for_peer(&self, node: &NodeId) -> bool {
        let state = self.0.lock();
        state.open_requests.get(node).is_some_and(|open| *open > 0)
    }

    pub(super) fn add(
        &self,
        exchange: &HttpExchange,
        began: Instant,
        failure: RequestFailure,
        response: BodyExcerpt,
    ) {
        let now = SystemTime::now();
        let mut tally = Tally {
            count: 1,
            receivers: BTreeSet::from([exchange.to.clone()]),
            response,
            latest: Occurrence {
                receiver: exchange.to.clone(),
                period: now - began.elapsed()..now,
            },
        };

        let kind = (failure, exchange.route());
        let mut state = self.0.lock();
        if let Some(earlier) = state.kinds.remove(&kind) {
            tally.count += earlier.count;
            tally.receivers.extend(earlier.receivers);
        }

        state.kinds.insert(kind, tally);
        if state.kinds.len() > MAX_KINDS {
            state.forget_least_telling();
        }
    }

    /// Returns the most telling kinds of failure, each with its latest occurrence.
    pub(crate) fn list(&self, limit: usize) -> Vec<(FailedRequests, Occurrence)> {
        let state = self.0.lock();
        let mut kinds = Vec::from_iter(&state.kinds);
        kinds.sort_by_key(|((failure, _), tally)| (failure.rank(), Reverse(tally.count)));

        let listed = kinds.into_iter().map(|((failure, route), tally)| {
            let requests = FailedRequests {
                route: route.clone(),
                failure: *failure,
                receivers: Vec::from_iter(tally.receivers.iter().cloned()),
                count: tally.count,
                response: tally.response.masked(),
            };
            (requests, tally.latest.clone())
        });
        listed.take(limit).collect()
    }
}

impl State {
    fn forget_least_telling(&mut self) {
        let kinds = self.kinds.iter();
        let least = kinds
            .max_by_key(|((failure, _), tally)| (failure.rank(), Reverse(tally.latest.period.end)));

        if let Some(kind) = least.map(|(kind, _)| kind.clone()) {
            self.kinds.remove(&kind);
        }
    }
}

impl Drop for OpenRequest {
    fn drop(&mut self) {
        if let Some(open) = self.failures.0.lock().open_requests.get_mut(&self.sender) {
            *open -= 1;
        }
    }
}
