//! Records the [`Trace`] of a run without faults, and finds out which of its requests have made a durable change.
//!
//! A write can hide in a function or a script, so the text of a request does not decide. Instead, the gate holds each
//! request and each answer while we ask the server for its *version*, a text that changes with each commit:
//!
//! ```text
//! request ─▶ version 7 ─▶ the server executes it ─▶ version 8 ─▶ answer       durable, because 7 ≠ 8
//! ```
//!
//! [`traced_run`] does the waiting and the asking, and [`Observations`] draws the conclusions.

use std::collections::HashMap;
use std::time::Duration;

use super::execution::{CommandRunner, Execution, Passages};
use super::occurrence::{Identity, Occurrences};
use super::server_set::ServerSet;
use super::trace::{Step, Trace};
use crate::base::error_code::ErrorCode;
use crate::external::points::run::{Failure, RunError};
use crate::hosts::cluster::requests::{LoggedRequest, MAX_LOGGED_REQUESTS, Passage};
use crate::model::wire::effect::Effect;
use crate::model::wire::triggers::Moment;

/// We assume that a request which is still in flight began at most so many requests ago. That keeps the search short.
const MAX_IN_FLIGHT: usize = 64;

/// Runs the command without a fault. Also returns how the command has failed, if it has.
pub(super) async fn traced_run(
    runner: CommandRunner<'_, '_>,
) -> Result<(Trace, Option<Failure>), RunError> {
    let servers = runner.servers;
    let (execution, passages) = runner.start().await?;

    let mut observations = Observations::default();
    let failure = tokio::select! {
        failure = execution.end() => failure?,
        error = observe_all(servers, &execution, passages, &mut observations) => return Err(error),
    };
    let took = execution.began.elapsed();

    let log = execution.gate.requests().log();
    if log.len() == MAX_LOGGED_REQUESTS {
        return Err(too_many_requests());
    }
    servers.end_sessions().await?;

    let writes_when_stopped = match execution.idle_moment.take() {
        Some(moment) => moment.precedes_change(runner).await,
        None => false,
    };

    let idle_from = idle_from(execution.stopped_after.get(), runner.idle);
    let mut steps = Vec::new();
    for (position, logged) in log.into_iter().enumerate() {
        let subject = servers.subject_of(&logged.request.node);
        steps.push(observations.step(position, logged, subject, idle_from));
    }

    // If a subject has no versions, each of its requests must stay durable.
    if runner.pool.restores() {
        clear_overlapping_reads(&mut steps);
    }

    let trace = Trace {
        steps,
        occurrences: observations.occurrences,
        took,
        writes_when_stopped,
    };
    Ok((trace, failure))
}

fn too_many_requests() -> RunError {
    RunError::failed(
        ErrorCode::TooLarge,
        "the command sent 100,000 requests or more".to_owned(),
        "give it less work: a few rows or jobs show the same bugs",
    )
}

/// Observes each request and each answer, and then lets it pass. Returns only if a server does not give its version.
async fn observe_all(
    servers: &ServerSet,
    execution: &Execution<'_, '_>,
    mut passages: Passages,
    observations: &mut Observations,
) -> RunError {
    while let Some(passage) = passages.recv().await {
        let position = passage.position;
        let request = &passage.logged.request;
        let identity = observations.occurrences.identify(position, request);

        let version = match version_at(servers, &passage).await {
            Ok(version) => version,
            Err(error) => return error,
        };

        if passage.moment == Moment::Before {
            observations.note_request(position, version);
        } else {
            observations.note_answer(position, identity, version, execution.began.elapsed());
        }
    }
    std::future::pending().await
}

/// Returns the version of the server that gets this request; `None` if we cannot ask that kind of store.
async fn version_at(servers: &ServerSet, passage: &Passage) -> Result<Option<String>, RunError> {
    let subject = servers.subject_of(&passage.logged.request.node);
    match servers.database(subject) {
        Some(database) => Ok(Some(database.version().await?)),
        None => Ok(None),
    }
}

/// What the gate has shown during a run. The keys are positions in its log.
#[derive(Default)]
struct Observations {
    occurrences: Occurrences,
    /// For each request in flight, the version before it.
    versions_before: HashMap<usize, String>,
    answers: HashMap<usize, Answer>,
}

struct Answer {
    identity: Identity,
    /// Whether the data may have changed between the request and this answer.
    shows_change: bool,
    /// The time since the start of the command.
    elapsed: Duration,
}

impl Observations {
    fn note_request(&mut self, position: usize, version: Option<String>) {
        if let Some(version) = version {
            self.versions_before.insert(position, version);
        }
    }

    fn note_answer(
        &mut self,
        position: usize,
        identity: Identity,
        version: Option<String>,
        elapsed: Duration,
    ) {
        let before = self.versions_before.remove(&position);
        let shows_change = match version {
            Some(after) => before.is_some_and(|before| before != after),
            // In a store without versions, any request may be durable.
            None => true,
        };

        let answer = Answer {
            identity,
            shows_change,
            elapsed,
        };
        self.answers.insert(position, answer);
    }

    fn step(
        &self,
        position: usize,
        logged: LoggedRequest,
        subject: usize,
        idle_from: Option<Duration>,
    ) -> Step {
        let mut step = Step {
            logged,
            subject,
            identity: None,
            is_durable: false,
            is_idle: false,
        };

        if let Some(answer) = self.answers.get(&position) {
            step.identity = Some(answer.identity);
            // A rollback commits nothing, whatever the version says.
            step.is_durable = answer.shows_change && step.logged.request.method != "ROLLBACK";
            step.is_idle = idle_from.is_some_and(|from| answer.elapsed >= from);
        }
        step
    }
}

/// Returns the time from which a worker had nothing to do, if `--stop-when-idle` has stopped it.
///
/// We stop it when its data has not changed for `idle_time`. The first half of that time may still have the last
/// requests of a job, so only the second half counts.
fn idle_from(stopped_after: Option<Duration>, idle_time: Option<Duration>) -> Option<Duration> {
    Some(stopped_after?.saturating_sub(idle_time? / 2))
}

/// Takes back `is_durable` from each request that saw a new version only because a write overlapped with it.
///
/// ```text
/// connection 1    SELECT ──────────────── answer       sees a new version, but has changed nothing
/// connection 2           INSERT ── answer
/// ```
fn clear_overlapping_reads(steps: &mut [Step]) {
    for position in 0..steps.len() {
        let write = &steps[position];
        let Some(end) = write.logged.answered_at else {
            continue;
        };
        if !is_durable_write(write) {
            continue;
        }

        // These requests began before the write was answered. They overlap with it unless they ended before it began.
        let subject = write.subject;
        for other in &mut steps[position.saturating_sub(MAX_IN_FLIGHT)..end] {
            let overlaps = other.logged.answered_at.is_some_and(|at| at > position);
            if overlaps && other.subject == subject && !is_durable_write(other) {
                other.is_durable = false;
            }
        }
    }
}

/// Whether a request saw a new version, and its own answer says that it may be the cause.
fn is_durable_write(step: &Step) -> bool {
    step.is_durable && step.logged.request.effect() > Effect::None
}

#[cfg(test)]
mod tests {
    use super::super::trace::tests::{log, trace};
    use super::*;
    use crate::model::wire::effect::Shown;

    #[test]
    fn request_is_durable_if_the_version_changes_or_is_unknown() {
        for (method, before, after, is_durable) in [
            ("SELECT", Some("7"), Some("7"), false),
            ("SELECT", Some("7"), Some("8"), true),
            ("ROLLBACK", Some("7"), Some("8"), false),
            ("GET", None, None, true),
        ] {
            let logged = log(&[method]).remove(0);
            let mut observations = Observations::default();
            let identity = observations.occurrences.identify(0, &logged.request);

            observations.note_request(0, before.map(str::to_owned));
            observations.note_answer(0, identity, after.map(str::to_owned), Duration::ZERO);

            let step = observations.step(0, logged, 0, None);
            assert_eq!(step.is_durable, is_durable, "{method} {before:?} {after:?}");
        }
    }

    #[test]
    fn read_is_not_durable_if_a_write_to_its_subject_overlaps() {
        for (read_answered_at, read_subject, stays_durable) in
            [(1, 0, true), (2, 0, false), (2, 1, true)]
        {
            let mut steps = trace(&["GET", "SET"]).steps;
            steps[0].is_durable = true;
            steps[0].logged.answered_at = Some(read_answered_at);
            steps[0].subject = read_subject;
            steps[1].logged.request.outcome = Some(Shown::TookEffect);

            clear_overlapping_reads(&mut steps);

            assert_eq!(steps[0].is_durable, stays_durable);
            assert!(steps[1].is_durable);
        }
    }
}
