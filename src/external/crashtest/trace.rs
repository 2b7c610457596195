//! Follows a run without faults, and finds out which of its requests have made a durable change.
//!
//! A write can hide in a function or a script, so the text of a request does not decide. We ask the server for its
//! version before the request and after its answer.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::time::Duration;

use super::execution::{CommandRunner, Execution, Failure, Passages};
use crate::base::error_code::ErrorCode;
use crate::base::types::NodeId;
use crate::external::points::run::RunError;
use crate::hosts::cluster::requests::{LoggedRequest, MAX_LOGGED_REQUESTS};
use crate::model::wire::effect::Effect;
use crate::model::wire::triggers::{ClientRequest, Likeness, Moment};

/// Finds a request again in another run, in which connections may take their turns in another order.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Occurrence {
    pub(super) shape: u64,
    /// Counts from 1 among the requests of this shape.
    pub(super) number: usize,
}

/// Numbers the requests of one run.
#[derive(Default)]
pub(super) struct Occurrences {
    counts: HashMap<u64, usize>,
    by_position: HashMap<usize, [Occurrence; 2]>,
}

impl Occurrences {
    /// Counts a request by its shape, and also by its method alone, for the case that its shape has a random part.
    pub(super) fn of(&mut self, position: usize, request: &ClientRequest) -> [Occurrence; 2] {
        let shapes = [Some(request.shape()), None]
            .map(|it| Likeness::hash((&request.node, &request.method, it)));
        *self.by_position.entry(position).or_insert_with(|| {
            shapes.map(|shape| Occurrence {
                shape,
                number: *self
                    .counts
                    .entry(shape)
                    .and_modify(|it| *it += 1)
                    .or_insert(1),
            })
        })
    }
}

pub(crate) struct Step {
    pub(crate) logged: LoggedRequest,
    /// The position of the subject that got the request.
    pub(super) subject: usize,
    /// `None` unless the request has an answer that we can hold.
    pub(super) occurrences: Option<[Occurrence; 2]>,
    pub(super) is_durable: bool,
    /// Whether a worker sent it when its work was done.
    pub(super) is_idle: bool,
}

impl Step {
    pub(super) fn can_be_cancelled(&self) -> bool {
        self.is_durable
            && !self.is_idle
            && self
                .logged
                .request
                .sql
                .as_ref()
                .is_some_and(|it| it.has_steps)
    }
}

pub(crate) struct Trace {
    pub(crate) steps: Vec<Step>,
    pub(super) counts: HashMap<u64, usize>,
    pub(crate) took: Duration,
}

impl Trace {
    pub(crate) fn changes_schema(&self) -> bool {
        let mut statements = self
            .steps
            .iter()
            .filter_map(|it| it.logged.request.sql.as_ref());
        statements.any(|it| it.changes_schema)
    }

    /// Returns the keys of Redis that the command counts up, each with the position of its subject.
    pub(super) fn counters(&self) -> BTreeSet<(usize, String)> {
        let counts = |it: &&Step| matches!(&*it.logged.request.method, "INCR" | "INCRBY");
        let steps = self.steps.iter().filter(counts);
        steps
            .filter_map(|it| Some((it.subject, it.logged.request.key.clone()?)))
            .collect()
    }

    /// Whether `log` has a request more often than this run has it, as a loop does that polls for a lock.
    pub(super) fn shows_polling(&self, log: &[LoggedRequest]) -> bool {
        let mut occurrences = Occurrences::default();
        let mut all = log
            .iter()
            .enumerate()
            .map(|(at, it)| occurrences.of(at, &it.request)[0]);
        all.any(|it| it.number > *self.counts.get(&it.shape).unwrap_or(&1))
    }

    /// Returns the shapes of the statements that have changed something.
    pub(super) fn writes(&self) -> HashSet<u64> {
        let has_written = |it: &&Step| {
            it.logged.request.sql.is_some()
                && (it.is_durable || it.logged.effect.on_rows == Effect::Certain)
        };
        let steps = self
            .steps
            .iter()
            .filter(|it| !it.is_idle)
            .filter(has_written);
        steps
            .filter_map(|it| Some(it.occurrences?[0].shape))
            .collect()
    }
}

#[derive(Default)]
struct Notes {
    occurrences: Occurrences,
    versions_before: HashMap<usize, Option<String>>,
    /// For each answer: whether the version has changed, and the time since the start.
    answers: BTreeMap<usize, (bool, Duration)>,
}

fn subject_of(runner: CommandRunner<'_, '_>, node: &NodeId) -> usize {
    let mut nodes = runner.servers.nodes.iter().zip(1..);
    nodes
        .find(|(_, number)| NodeId::nth(*number) == *node)
        .map_or(0, |(node, _)| node.subject)
}

async fn take_notes(
    runner: CommandRunner<'_, '_>,
    execution: &Execution<'_, '_>,
    mut passages: Passages,
    notes: &mut Notes,
) -> RunError {
    while let Some(passage) = passages.recv().await {
        let (position, request) = (passage.position, &passage.logged.request);
        notes.occurrences.of(position, request);
        let version = match &runner.servers.databases[subject_of(runner, &request.node)] {
            Some(database) => match database.version().await {
                Ok(version) => Some(version),
                Err(error) => return error.into(),
            },
            None => None,
        };
        if passage.moment == Moment::Before {
            notes.versions_before.insert(position, version);
        } else {
            // Of a subject that we cannot ask, any request may be durable.
            let has_changed = version.is_none()
                || notes
                    .versions_before
                    .remove(&position)
                    .is_some_and(|it| it != version);
            notes
                .answers
                .insert(position, (has_changed, execution.began.elapsed()));
        }
    }
    std::future::pending().await
}

/// Runs the command without a fault.
pub(super) async fn traced_run(
    runner: CommandRunner<'_, '_>,
) -> Result<(Trace, Option<Failure>), RunError> {
    let ((execution, passages), mut notes) = (runner.start().await?, Notes::default());
    let failure = tokio::select! {
        failure = execution.end() => failure?,
        error = take_notes(runner, &execution, passages, &mut notes) => return Err(error),
    };
    let (took, log) = (execution.began.elapsed(), execution.gate.requests().log());
    if log.len() == MAX_LOGGED_REQUESTS {
        let message = "the command sent 100,000 requests or more".to_owned();
        return Err(RunError::failed(
            ErrorCode::TooLarge,
            message,
            "give it less work: a few rows or jobs show the same bugs",
        ));
    }
    runner.servers.end_sessions().await?;
    let idle_from = execution
        .stopped_after
        .get()
        .zip(runner.pool.setup.idle)
        .map(|(stop, idle)| stop.saturating_sub(idle / 2));
    let step = |(position, logged): (usize, LoggedRequest)| {
        let answer = notes.answers.get(&position);
        Step {
            subject: subject_of(runner, &logged.request.node),
            occurrences: answer.map(|_| notes.occurrences.by_position[&position]),
            is_durable: answer.is_some_and(|it| it.0) && logged.request.method != "ROLLBACK",
            is_idle: answer
                .zip(idle_from)
                .is_some_and(|((_, at), from)| *at >= from),
            logged,
        }
    };
    let mut steps = Vec::from_iter(log.into_iter().enumerate().map(step));
    if runner.pool.restores() {
        clear_bystanders(&mut steps);
    }
    Ok((
        Trace {
            steps,
            counts: notes.occurrences.counts,
            took,
        },
        failure,
    ))
}

/// A request that changes nothing also sees a new version if a write on another connection overlaps with it.
fn clear_bystanders(steps: &mut [Step]) {
    let is_writer = |step: &Step| step.is_durable && step.logged.request.effect() > Effect::None;
    for position in 0..steps.len() {
        let Some(end) = steps[position]
            .logged
            .answered_at
            .filter(|_| is_writer(&steps[position]))
        else {
            continue;
        };
        let subject = steps[position].subject;
        // Few requests are under way at a time.
        for other in &mut steps[position.saturating_sub(64)..end] {
            let overlaps = other.subject == subject
                && other.logged.answered_at.is_some_and(|at| at > position);
            other.is_durable &= !overlaps || is_writer(other);
        }
    }
}
