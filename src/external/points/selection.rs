//! Decides which points a trial tries and in which order, and estimates their time.
//!
//! The flags of the user filter the points of the baseline. A small client then gets all of them, in order. A real test
//! suite has too many, so there [`priority`] orders them, and marks those that a pass does not need.
//!
//! The [`set_up`] of a database that the command creates itself has points only with `--all` or `--point`.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::base::error_code::ErrorCode;
use crate::base::rng::Rng;
use crate::base::text::{cut, format_count, join};
use crate::external::launch::{Launch, Nodes};
use crate::external::points::baseline::Baseline;
use crate::external::points::point::{self, Point};
use crate::external::points::priority;
use crate::external::points::run::RunError;
use crate::external::points::schedule::DEFAULT_BUDGET;
use crate::external::points::set_up;
use crate::hosts::cluster::requests::{LoggedRequest, MAX_LOGGED_REQUESTS};
use crate::model::wire::triggers::{ClientRequest, Moment, RequestFault, Trigger};

/// A hint shows so many ways to select a request, each with so much of its key.
const EXAMPLES: usize = 5;
const EXAMPLE_KEY_CHARACTERS: usize = 40;

/// Which points the user asks for. An empty list allows all.
pub(crate) struct Wanted<'a> {
    pub(crate) point: Option<Point>,
    pub(crate) faults: &'a [RequestFault],
    pub(crate) at: &'a [Moment],
    /// These select requests as they do for a trigger.
    pub(crate) method: Option<&'a str>,
    pub(crate) key: Option<&'a str>,
    pub(crate) sample: Option<RandomSample>,
    /// Whether a pass needs every point, and there is no budget by default.
    pub(crate) all: bool,
}

#[derive(Clone, Copy)]
pub(crate) struct RandomSample {
    pub(crate) size: u32,
    pub(crate) seed: u64,
}

impl Wanted<'_> {
    /// Real test suites run on servers, services and PostgreSQL. On the other stores, a pass needs every point.
    fn uses_priorities(&self, launch: &Launch) -> bool {
        let takes_suites = match &launch.nodes {
            Nodes::Servers(_) => true,
            Nodes::Processes(spec) => spec.is_service() || spec.recipe.protocol().is_sql(),
            Nodes::BuiltIn | Nodes::Sites(_) => false,
        };
        takes_suites && self.sample.is_none() && self.point.is_none()
    }

    fn allows(&self, point: Point, requests: &[LoggedRequest]) -> bool {
        self.point.is_none_or(|only| only == point)
            && (self.faults.is_empty() || self.faults.contains(&point.fault))
            && (self.at.is_empty() || self.at.contains(&point.at))
            && self.allows_request_of(point, requests)
    }

    fn allows_request_of(&self, point: Point, requests: &[LoggedRequest]) -> bool {
        if !self.selects_requests() {
            return true;
        }

        let trigger = Trigger {
            method: self.method.map(str::to_owned),
            key: self.key.map(str::to_owned),
            ..Trigger::new(point.fault, point.at)
        };
        trigger.matches(point.planned(requests))
    }

    fn selects_requests(&self) -> bool {
        self.method.is_some() || self.key.is_some()
    }

    pub(crate) fn default_budget(&self, launch: &Launch) -> Option<Duration> {
        (self.uses_priorities(launch) && !self.all).then_some(DEFAULT_BUDGET)
    }
}

/// Whether a trial can pass without a point.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Need {
    Required,
    /// Other reads of its shape stand for it.
    FurtherRead,
    /// It prepares the database, as a migration does.
    SetUp,
}

pub(crate) struct Selection {
    /// In the order in which they are tried.
    pub(crate) points: Vec<Point>,
    pub(crate) needs: BTreeMap<Point, Need>,
    /// How many points were left out, because they create, prepare or drop a database.
    pub(crate) omitted: usize,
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

        let selected = points.len();
        if !wanted.all && wanted.point.is_none() {
            let is_omitted = set_up::find_of_own_database(requests);
            points.retain(|point| !is_omitted[point.request - 1]);
        }
        let omitted = selected - points.len();
        if points.is_empty() {
            return Err(only_set_up());
        }

        if let Some(RandomSample { size, seed }) = wanted.sample {
            Rng::new(seed).shuffle(&mut points);
            points.truncate(size as usize);
            points.sort();
        }

        let mut ordered = if wanted.uses_priorities(launch) {
            priority::order(points, requests)
        } else {
            points
                .into_iter()
                .map(|point| (point, Need::Required))
                .collect()
        };
        if wanted.all {
            for (_, need) in &mut ordered {
                *need = Need::Required;
            }
        }

        Ok(Selection {
            points: ordered.iter().map(|(point, _)| *point).collect(),
            needs: ordered.into_iter().collect(),
            omitted,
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
        return Err(no_request(launch));
    }

    if requests.len() >= MAX_LOGGED_REQUESTS {
        let message = format!("the command sent {MAX_LOGGED_REQUESTS} requests or more");
        let hint = "sweep a shorter test, or use: cluster chaos -- COMMAND";
        return Err(RunError::failed(ErrorCode::TooManyRequests, message, hint));
    }
    Ok(())
}

fn no_request(launch: &Launch) -> RunError {
    if launch.servers().is_none() && launch.variables.is_empty() {
        let message = "the command sent no request, so there is nothing to try";
        let hint = "take the addresses from CLUSTER_URLS, and connect over TCP";
        return RunError::failed(ErrorCode::NoRequest, message.to_owned(), hint);
    }

    let names = if launch.variables.is_empty() {
        "CLUSTER_URLS".to_owned()
    } else {
        launch.variables.join(" and ")
    };
    let message = "the command never used the proxy, so there is nothing to try";
    let hint = format!(
        "let it take its address from {names}, and check that no .env file or setting overrides \
         that; an argument needs a shell that reads the variable late: -- sh -c '…'"
    );
    RunError::failed(ErrorCode::NoRequest, message.to_owned(), hint)
}

fn only_set_up() -> RunError {
    let message = "each selected request creates, prepares or drops a database".to_owned();
    let hint = "add --all to inject faults there too";
    RunError::failed(ErrorCode::NoPoint, message, hint)
}

fn no_point(wanted: &Wanted, requests: &[LoggedRequest]) -> RunError {
    let count = format_count(requests.len(), "request", "requests");
    let message = format!("there is no such point: the command sent {count}");

    let has_answered = requests
        .iter()
        .any(|logged| logged.reached.contains(&Moment::Answered));
    let hint = if wanted.selects_requests() {
        &format!("none matches the selection; {}", examples(requests))
    } else if has_answered && wanted.at == [Moment::Applied] {
        "no answer shows an effect; use --at answered"
    } else {
        "requests count from 1; only a write to the built-in store has the moment logged, \
         turns and errors have answered in place of applied, and isolate needs two nodes"
    };
    RunError::failed(ErrorCode::NoPoint, message, hint)
}

/// Shows some flags that would select a request. Those for writes come first.
fn examples(requests: &[LoggedRequest]) -> String {
    let mut found: Vec<(bool, String)> = requests
        .iter()
        .map(|logged| &logged.request)
        .filter(|request| !request.is_handshake())
        .map(|request| (request.is_read(), selecting_flags(request)))
        .collect();
    found.sort();
    found.dedup();

    let shown = found.into_iter().take(EXAMPLES).map(|(_, flags)| flags);
    format!("these do: {}", join(shown, "; "))
}

fn selecting_flags(request: &ClientRequest) -> String {
    let method = &request.method;
    let keys = [
        &request.operation,
        &request.script,
        &request.key,
        &request.path,
    ];

    match keys.into_iter().flatten().next() {
        Some(key) => format!(
            "--method {method} --key {}",
            cut(key, EXAMPLE_KEY_CHARACTERS)
        ),
        None => format!("--method {method}"),
    }
}
