//! The requests of a run without faults, and what each of them did.
//!
//! The `tracer` records a [`Trace`]. It gives the points of the crash test, and shows what is usual for the command:
//! how long it takes, and how often it sends each request.

use std::collections::HashSet;
use std::time::Duration;

use super::occurrence::{Identity, Occurrences, Shape};
use super::point::Point;
use crate::hosts::cluster::requests::LoggedRequest;
use crate::model::wire::effect::Effect;
use crate::model::wire::triggers::{ClientRequest, Sql};

pub(crate) struct Trace {
    /// In the order in which the requests began.
    pub(crate) steps: Vec<Step>,
    pub(super) occurrences: Occurrences,
    pub(crate) took: Duration,
    /// Whether the worker changed the data after `--stop-when-idle` had begun to stop it, for example to deregister.
    pub(super) writes_when_stopped: bool,
}

/// One request of a trace.
pub(crate) struct Step {
    pub(crate) logged: LoggedRequest,
    /// The position of the subject that got the request.
    pub(super) subject: usize,
    /// `None` unless the request has an answer that we can hold.
    pub(super) identity: Option<Identity>,
    /// Whether it has committed a change, which would outlive a crash of the command.
    pub(super) is_durable: bool,
    /// Whether a worker sent it when its work was done, for example to poll an empty queue.
    pub(super) is_idle: bool,
}

impl Step {
    fn sql(&self) -> Option<&Sql> {
        self.logged.request.sql.as_deref()
    }

    /// Whether it has committed a part of the command's work. The heartbeat of an idle worker does not count.
    pub(super) fn commits_work(&self) -> bool {
        self.is_durable && !self.is_idle
    }

    /// Whether it commits in several steps, as `CREATE INDEX CONCURRENTLY` does, so that a cancel leaves it half done.
    pub(super) fn can_be_cancelled(&self) -> bool {
        self.commits_work() && self.sql().is_some_and(|sql| sql.has_steps)
    }

    /// Whether it is a statement that has changed something, at once or inside a transaction.
    fn is_sql_write(&self) -> bool {
        let has_changed_rows = self.logged.effect.on_rows == Effect::Certain;
        self.sql().is_some() && (self.is_durable || has_changed_rows)
    }
}

impl Trace {
    pub(crate) fn request_at(&self, point: Point) -> &ClientRequest {
        &self.steps[point.request - 1].logged.request
    }

    pub(crate) fn changes_schema(&self) -> bool {
        let mut statements = self.steps.iter().filter_map(Step::sql);
        statements.any(|sql| sql.changes_schema)
    }

    /// Returns the shapes of the statements that have changed something.
    pub(super) fn writes(&self) -> HashSet<Shape> {
        self.steps
            .iter()
            .filter(|step| step.is_sql_write() && !step.is_idle)
            .filter_map(|step| step.identity)
            .map(|identity| identity.exact.shape)
            .collect()
    }

    /// Whether the `log` of another run repeats a request more often than this run does, as a loop that polls for a
    /// lock.
    pub(super) fn shows_polling(&self, log: &[LoggedRequest]) -> bool {
        let mut occurrences = Occurrences::default();

        log.iter().enumerate().any(|(position, logged)| {
            let occurrence = occurrences.identify(position, &logged.request).exact;
            // A request that this run lacks is no loop until it comes a second time.
            let usual = self.occurrences.count(occurrence.shape).unwrap_or(1);
            occurrence.number > usual
        })
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::base::types::NodeId;
    use crate::model::wire::effect::SqlEffect;
    use crate::model::wire::triggers::Protocol;

    /// Returns a log in which one connection sends each request after the answer to the previous one.
    pub(crate) fn log(methods: &[&str]) -> Vec<LoggedRequest> {
        let logged = |(position, method): (usize, &&str)| LoggedRequest {
            request: ClientRequest::new(&NodeId::nth(1), Protocol::Redis, method),
            connection: 1,
            size: None,
            answered_at: Some(position + 1),
            effect: SqlEffect::default(),
            reached: Vec::new(),
            fired: Vec::new(),
        };
        methods.iter().enumerate().map(logged).collect()
    }

    /// Returns the trace of such a log. `SET` and `EXEC` are durable.
    pub(crate) fn trace(methods: &[&str]) -> Trace {
        let mut occurrences = Occurrences::default();
        let step = |(position, logged): (usize, LoggedRequest)| Step {
            subject: 0,
            identity: Some(occurrences.identify(position, &logged.request)),
            is_durable: matches!(logged.request.method.as_str(), "SET" | "EXEC"),
            is_idle: false,
            logged,
        };

        Trace {
            steps: log(methods).into_iter().enumerate().map(step).collect(),
            occurrences,
            took: Duration::ZERO,
            writes_when_stopped: false,
        }
    }

    #[test]
    fn run_polls_if_it_repeats_a_request_more_often_than_usual() {
        let usual = trace(&["GET", "GET", "SET"]);

        for (methods, polls) in [
            (&["GET", "GET"][..], false),
            (&["GET", "GET", "GET"], true),
            (&["EXISTS"], false),
            (&["EXISTS", "EXISTS"], true),
        ] {
            assert_eq!(usual.shows_polling(&log(methods)), polls, "{methods:?}");
        }
    }
}
