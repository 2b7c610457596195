//! The operations of one client in a live run, and when each is due.
//!
//! Operations become due whether or not the client is free. A few of them wait for a busy client, and the others are
//! skipped. Skipped operations count as unanswered, so a store that blocks its clients does not look available.
//!
//! At most eight operations wait for each client.

use std::collections::VecDeque;

use crate::model::plan::client::MAX_WAITING;
use crate::model::plan::{ClientCall, Micros, Plan, PlanStep};

/// An operation of the plan. `number` is unique in the plan.
#[derive(Debug, Clone, Copy)]
pub(super) struct DueOperation {
    pub(super) at: Micros,
    pub(super) number: usize,
    pub(super) call: ClientCall,
}

#[derive(Debug, Clone, Default)]
pub(super) struct ClientSchedule {
    upcoming: VecDeque<DueOperation>,
    /// Due, but not invoked yet.
    waiting: VecDeque<DueOperation>,
    /// When each skipped operation was due.
    skipped: Vec<Micros>,
}

impl ClientSchedule {
    /// Returns the schedule of each client.
    pub(super) fn all_of(plan: &Plan) -> Vec<ClientSchedule> {
        let operations = plan.steps.iter().filter_map(|timed| match timed.step {
            PlanStep::Invoke { client, call } => Some((timed.at, client, call)),
            _ => None,
        });

        let mut schedules = vec![ClientSchedule::default(); plan.clients];
        for (number, (at, client, call)) in operations.enumerate() {
            let schedule = &mut schedules[usize::from(client)];
            schedule
                .upcoming
                .push_back(DueOperation { at, number, call });
        }
        schedules
    }

    /// Returns the next operation that is due, if there is one.
    pub(super) fn next(&mut self, now: Micros) -> Option<DueOperation> {
        self.move_due(now);
        self.waiting.pop_front()
    }

    /// Returns when the next operation becomes due.
    pub(super) fn next_at(&self) -> Option<Micros> {
        self.upcoming.front().map(|due| due.at)
    }

    fn move_due(&mut self, now: Micros) {
        while self.next_at().is_some_and(|at| at <= now)
            && let Some(due) = self.upcoming.pop_front()
        {
            if self.waiting.len() < MAX_WAITING {
                self.waiting.push_back(due);
            } else {
                self.skipped.push(due.at);
            }
        }
    }

    /// Returns the due times of the operations that were due by `now`, the end of the run, but
    /// never invoked.
    pub(super) fn into_skipped(mut self, now: Micros) -> Vec<Micros> {
        self.move_due(now);
        let mut skipped = self.skipped;
        skipped.extend(self.waiting.iter().map(|due| due.at));
        skipped
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn schedule(count: u64) -> ClientSchedule {
        let due = |number: u64| DueOperation {
            at: number * 10,
            number: number as usize,
            call: ClientCall::Delete { key: 0 },
        };
        ClientSchedule {
            upcoming: (0..count).map(due).collect(),
            ..ClientSchedule::default()
        }
    }

    #[test]
    fn due_operations_are_returned_in_order_and_not_early() {
        let mut schedule = schedule(3);
        let mut next = |now| schedule.next(now).map(|due| due.number);
        assert_eq!(
            [next(0), next(5), next(20), next(20), next(30)],
            [Some(0), None, Some(1), Some(2), None]
        );
        assert_eq!(schedule.next_at(), None);
        assert!(schedule.into_skipped(1000).is_empty());
    }

    #[test]
    fn operations_that_wait_beyond_the_limit_or_at_the_end_are_skipped() {
        let mut schedule = schedule(20);
        assert!(schedule.next(0).is_some());
        // Operation 0 completes when 1 to 12 are due. Eight of them wait; the first of these is
        // invoked and never completes.
        assert!(schedule.next(120).is_some());
        let mut skipped = schedule.into_skipped(145);
        skipped.sort_unstable();
        let expected: Vec<u64> = (2..=14).map(|number| number * 10).collect();
        assert_eq!(skipped, expected);
    }
}
