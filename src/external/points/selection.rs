//! Decides which points a trial tries and in which order, and estimates their time.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::base::error_code::ErrorCode;
use crate::base::order::CollectMap;
use crate::base::rng::Rng;
use crate::base::text::{cut, format_count, join};
use crate::external::launch::{Launch, Nodes};
use crate::external::points::point::{self, Point};
use crate::external::points::run::RunError;
use crate::external::points::runner::Baseline;
use crate::external::points::schedule::DEFAULT_BUDGET;
use crate::external::points::shapes;
use crate::hosts::cluster::requests::{LoggedRequest, MAX_LOGGED_REQUESTS};
use crate::model::wire::triggers::{Moment, RequestFault, Trigger};

/// Which points the user asks for. An empty list allows all.
pub(crate) struct Wanted<'a> {
    pub(crate) point: Option<Point>,
    pub(crate) faults: &'a [RequestFault],
    pub(crate) at: &'a [Moment],
    /// These select requests as they do for a trigger.
    pub(crate) method: Option<&'a str>,
    pub(crate) key: Option<&'a str>,
    /// The size of a random sample, and its seed.
    pub(crate) sample: Option<(u32, u64)>,
    /// Whether a pass needs every point, and there is no budget by default.
    pub(crate) all: bool,
}

impl Wanted<'_> {
    /// Real test suites run on servers, services and PostgreSQL. On the other stores, a pass needs every point.
    fn groups_requests(&self, launch: &Launch) -> bool {
        let takes_suites = match &launch.nodes {
            Nodes::Servers(_) => true,
            Nodes::Processes(spec) => spec.is_service() || spec.recipe.protocol().is_sql(),
            Nodes::BuiltIn | Nodes::Sites(_) => false,
        };
        takes_suites && self.sample.is_none() && self.point.is_none()
    }

    fn allows(&self, point: Point, requests: &[LoggedRequest]) -> bool {
        let trigger = || Trigger {
            method: self.method.map(str::to_owned),
            key: self.key.map(str::to_owned),
            ..Trigger::new(point.fault, point.at)
        };
        self.point.is_none_or(|only| only == point)
            && (self.faults.is_empty() || self.faults.contains(&point.fault))
            && (self.at.is_empty() || self.at.contains(&point.at))
            && (self.method.or(self.key).is_none() || trigger().matches(point.planned(requests)))
    }

    pub(crate) fn default_budget(&self, launch: &Launch) -> Option<Duration> {
        (self.groups_requests(launch) && !self.all).then_some(DEFAULT_BUDGET)
    }
}

/// Whether a trial can pass without a point.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Need {
    Required,
    /// Other reads of its shape stand for it.
    FurtherRead,
    SetUp,
}

pub(crate) struct Selection {
    /// In the order in which they are tried.
    pub(crate) points: Vec<Point>,
    pub(crate) needs: BTreeMap<Point, Need>,
}

impl Selection {
    pub(crate) fn new(
        wanted: &Wanted,
        launch: &Launch,
        baseline: &Baseline,
    ) -> Result<Selection, RunError> {
        let requests = &baseline.run.requests;
        check_requests(launch, requests)?;
        let mut points = point::all(requests, &baseline.run.store);
        points.retain(|point| wanted.allows(*point, requests));
        if points.is_empty() {
            return Err(no_point(wanted, requests));
        }
        if let Some((size, seed)) = wanted.sample {
            Rng::new(seed).shuffle(&mut points);
            points.truncate(size as usize);
            points.sort();
        }
        let ordered = match wanted.groups_requests(launch) {
            true => shapes::order(points, requests),
            false => points.into_iter().map(|it| (it, Need::Required)).collect(),
        };
        let need = |need| if wanted.all { Need::Required } else { need };
        Ok(Selection {
            points: ordered.iter().map(|(point, _)| *point).collect(),
            needs: ordered
                .into_iter()
                .map(|(point, it)| (point, need(it)))
                .collect_map(),
        })
    }

    /// Assumes a client that waits for the end of each fault, and then goes on.
    pub(crate) fn expected_time(&self, baseline: &Baseline, jobs: usize) -> Duration {
        let time = |point: &Point| match point.fault {
            RequestFault::Reset => baseline.whole_run,
            _ => baseline.whole_run + baseline.absence,
        };
        self.points.iter().map(time).sum::<Duration>() / jobs.min(self.points.len()) as u32
    }
}

fn check_requests(launch: &Launch, requests: &[LoggedRequest]) -> Result<(), RunError> {
    if requests.is_empty() {
        let (message, hint) = match (launch.servers(), launch.variables.as_slice()) {
            (None, []) => (
                "the command sent no request, so there is nothing to try",
                "take the addresses from CLUSTER_URLS, and connect over TCP".to_owned(),
            ),
            (_, names) => (
                "the command never used the proxy, so there is nothing to try",
                format!(
                    "let it take its address from {}, and check that no .env file or setting overrides that; an argument needs a shell that reads the variable late: -- sh -c '…'",
                    if names.is_empty() {
                        "CLUSTER_URLS".to_owned()
                    } else {
                        names.join(" and ")
                    }
                ),
            ),
        };
        return Err(RunError::new(
            ErrorCode::NoRequest,
            message.to_owned(),
            Some(&hint),
        ));
    }
    if requests.len() >= MAX_LOGGED_REQUESTS {
        let message = format!("the command sent {MAX_LOGGED_REQUESTS} requests or more");
        let hint = "sweep a shorter test, or use: cluster chaos -- COMMAND";
        return Err(RunError::new(
            ErrorCode::TooManyRequests,
            message,
            Some(hint),
        ));
    }
    Ok(())
}

fn no_point(wanted: &Wanted, requests: &[LoggedRequest]) -> RunError {
    let count = format_count(requests.len(), "request", "requests");
    let message = format!("there is no such point: the command sent {count}");
    let has_answered = requests
        .iter()
        .any(|logged| logged.reached.contains(&Moment::Answered));
    let hint = if wanted.method.or(wanted.key).is_some() {
        &format!("none matches the selection; {}", examples(requests))
    } else if has_answered && wanted.at == [Moment::Applied] {
        "no answer shows an effect; use --at answered"
    } else {
        "requests count from 1; only a write to the built-in store has the moment logged, turns and errors have answered in place of applied, and isolate needs two nodes"
    };
    RunError::new(ErrorCode::NoPoint, message, Some(hint))
}

/// Shows some methods and keys that would select a request.
fn examples(requests: &[LoggedRequest]) -> String {
    let mut found = Vec::new();
    for LoggedRequest { request, .. } in requests.iter().filter(|it| !it.request.is_handshake()) {
        let names = [
            &request.operation,
            &request.script,
            &request.key,
            &request.path,
        ];
        let key = names.into_iter().flatten().next();
        let key = key.map_or(String::new(), |key| format!(" --key {}", cut(key, 40)));
        found.push((
            request.is_read(),
            format!("--method {}{key}", request.method),
        ));
    }
    found.sort();
    found.dedup();
    let found = found.into_iter().take(5).map(|(_, options)| options);
    format!("these do: {}", join(found, "; "))
}
