//! Finds the pipeline and the transaction to which each request of a trace belongs.
//!
//! A *pipeline* consists of the requests that a client sends on one connection without waiting for their answers. Most
//! requests are a pipeline of their own. A pipeline also counts as part of one transaction, since no crash can split
//! it.
//!
//! ```text
//! position   request                  pipeline   transaction begins at
//! 0          BEGIN, waits             0..=0      0
//! 1          INSERT, does not wait    1..=2      0
//! 2          COMMIT, waits            1..=2      0
//! 3          SELECT, waits            3..=3      3
//! ```

use std::collections::HashMap;

use super::trace::Step;
use crate::hosts::cluster::requests::LoggedRequest;

/// The fields are positions in the trace.
#[derive(Clone, Copy)]
pub(super) struct Boundaries {
    pub(super) pipeline_start: usize,
    /// The last request of the pipeline that has an answer, or else its first one.
    pub(super) pipeline_end: usize,
    pub(super) transaction_start: usize,
}

/// Returns the boundaries of each step.
pub(super) fn boundaries(steps: &[Step]) -> Vec<Boundaries> {
    let mut all = Vec::<Boundaries>::with_capacity(steps.len());
    let mut latest_of_connection = HashMap::new();

    for (position, Step { logged, .. }) in steps.iter().enumerate() {
        let mut own = Boundaries {
            pipeline_start: position,
            pipeline_end: position,
            transaction_start: position,
        };

        let connection = (&logged.request.node, logged.connection);
        if let Some(previous) = latest_of_connection.insert(connection, position) {
            let earlier = &steps[previous].logged;
            let is_pipelined = continues_pipeline(earlier, logged, position);
            if is_pipelined {
                own.pipeline_start = all[previous].pipeline_start;
            }
            if is_pipelined || continues_transaction(earlier, logged) {
                own.transaction_start = all[previous].transaction_start;
            }
        }
        all.push(own);

        if logged.answered_at.is_some() {
            all[own.pipeline_start].pipeline_end = position;
        }
    }

    // So far, only the first request of each pipeline knows its end.
    for position in 0..all.len() {
        let start = all[position].pipeline_start;
        all[position].pipeline_end = all[start].pipeline_end;
    }
    all
}

/// Whether the client sent `next`, which is at `position` of the log, before it had the answer to `earlier`.
fn continues_pipeline(earlier: &LoggedRequest, next: &LoggedRequest, position: usize) -> bool {
    let was_in_flight = earlier.answered_at.is_none_or(|at| at > position);

    // In a protocol that the proxy cannot parse, a turn is all that the client sends before the server responds.
    was_in_flight && !next.request.is_turn()
}

fn continues_transaction(earlier: &LoggedRequest, next: &LoggedRequest) -> bool {
    let is_in_redis = earlier.request.method == "MULTI";
    let is_in_sql = earlier.transaction().is_some() && earlier.transaction() == next.transaction();
    is_in_redis || is_in_sql
}

#[cfg(test)]
mod tests {
    use super::super::trace::tests::trace;
    use super::*;

    #[test]
    fn example_of_the_module_has_its_boundaries() {
        let mut steps = trace(&["BEGIN", "INSERT", "COMMIT", "SELECT"]).steps;
        steps[0].logged.effect.transaction = Some(1);
        steps[1].logged.effect.transaction = Some(1);
        steps[1].logged.answered_at = Some(3);

        let found = boundaries(&steps).into_iter().map(|step| {
            let pipeline = step.pipeline_start..=step.pipeline_end;
            (pipeline, step.transaction_start)
        });

        let expected = [(0..=0, 0), (1..=2, 0), (1..=2, 0), (3..=3, 3)];
        assert_eq!(Vec::from_iter(found), expected);
    }
}
