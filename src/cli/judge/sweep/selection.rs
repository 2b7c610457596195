//! Decides which points a sweep tries and in which order, and estimates their time.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::base::rng::Rng;
use crate::base::text::format_count;
use crate::cli::judge::sweep::Sweep;
use crate::cli::shared::CliError;
use crate::hosts::cluster::requests::{LoggedRequest, MAX_LOGGED_REQUESTS};
use crate::hosts::launch::Launch;
use crate::model::wire::triggers::{Moment, RequestFault};
use crate::trials::sweep::point::{self, Point};
use crate::trials::sweep::runner::Baseline;
use crate::trials::sweep::shapes;

pub(super) struct Selection {
    pub(super) points: Vec<Point>,
    /// How many points the grouping has left out, and a sentence about them.
    pub(super) left_out: usize,
    pub(super) note: Option<String>,
}

impl Selection {
    pub(super) fn new(
        args: &Sweep,
        launch: &Launch,
        baseline: &Baseline,
    ) -> Result<Selection, CliError> {
        let requests = &baseline.run.requests;
        check_requests(launch, requests)?;
        let mut points = point::all(requests, &baseline.run.store);
        points.retain(|point| {
            args.point.is_none_or(|wanted| wanted == *point)
                && (args.faults.is_empty() || args.faults.contains(&point.fault))
                && (args.at.is_empty() || args.at.contains(&point.at))
        });
        if points.is_empty() {
            return Err(no_point(args, requests));
        }
        if let Some(size) = args.sample {
            Rng::new(args.seed).shuffle(&mut points);
            points.truncate(size as usize);
            points.sort();
        }
        let (all, mut note) = (points.len(), None);
        if args.groups_requests(launch) {
            let shapes = shapes::choose(&mut points, requests, args.all);
            let tried: BTreeSet<usize> = points.iter().map(|point| point.request).collect();
            note = (points.len() < all).then(|| {
                format!(
                    "the requests have {}, and at most {} of each got faults; that leaves out {} ({}), which --all tries",
                    format_count(shapes, "shape", "shapes"),
                    shapes::TRIED,
                    format_count(requests.len() - tried.len(), "request", "requests"),
                    format_count(all - points.len(), "point", "points"),
                )
            });
        }
        Ok(Selection {
            left_out: all - points.len(),
            points,
            note,
        })
    }

    /// Assumes a client that waits for the end of each fault, and then goes on.
    pub(super) fn expected_time(&self, baseline: &Baseline, jobs: usize) -> Duration {
        let time = |point: &Point| match point.fault {
            RequestFault::Reset => baseline.whole_run,
            _ => baseline.whole_run + baseline.absence,
        };
        self.points.iter().map(time).sum::<Duration>() / jobs.min(self.points.len()) as u32
    }
}

fn check_requests(launch: &Launch, requests: &[LoggedRequest]) -> Result<(), CliError> {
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
        return Err(CliError::new("no-request", message).hint(hint));
    }
    if requests.len() >= MAX_LOGGED_REQUESTS {
        let message = format!("the command sent {MAX_LOGGED_REQUESTS} requests or more");
        return Err(CliError::new("too-many-requests", message)
            .hint("sweep a shorter test, or use: cluster chaos -- COMMAND"));
    }
    Ok(())
}

fn no_point(args: &Sweep, requests: &[LoggedRequest]) -> CliError {
    let count = format_count(requests.len(), "request", "requests");
    let error = CliError::new(
        "no-point",
        format!("there is no such point: the command sent {count}"),
    );
    let has_answered = requests
        .iter()
        .any(|logged| logged.reached.contains(&Moment::Answered));
    error.hint(if has_answered && args.at == [Moment::Applied] {
        "no answer shows an effect; use --at answered"
    } else {
        "requests count from 1; only a write to the built-in store has the moment logged, turns and errors have answered in place of applied, and isolate needs two nodes"
    })
}
