//! A depth-first search with a budget and a bounded memory.
//!
//! [`linearizable`](super::check_linearizable) and [`sequential`](super::check_sequential) both look for a total order
//! of operations that explains a history. They differ in which operation may come next, which each describes by
//! implementing [`CandidateOrder`]. This module extends the order while it can, backtracks when it cannot, and never
//! continues twice from the same configuration (Lowe 2017).

use std::time::{Duration, Instant};

use crate::check::collections::Set;

/// How long a check may search: until a deadline, or for a number of steps, which gives the same answer on every
/// machine.
#[derive(Debug, Clone, Copy)]
pub struct Budget {
    deadline: Option<Instant>,
    steps: u64,
}

/// Reading the clock at every step would slow the search down.
const STEPS_PER_CLOCK_READ: u64 = 16;

impl From<Instant> for Budget {
    fn from(deadline: Instant) -> Budget {
        Budget {
            deadline: Some(deadline),
            steps: u64::MAX,
        }
    }
}

impl Budget {
    /// Allows this many steps of a search, however long they take.
    pub fn steps(steps: u64) -> Budget {
        Budget {
            deadline: None,
            steps,
        }
    }

    pub(super) fn max_steps(&self) -> u64 {
        self.steps
    }

    /// Returns the time until the deadline; zero without a deadline.
    pub(super) fn remaining_time(&self) -> Duration {
        let remaining = self
            .deadline
            .map(|deadline| deadline.saturating_duration_since(Instant::now()));
        remaining.unwrap_or_default()
    }

    pub(super) fn with_max_steps(self, steps: u64) -> Budget {
        let steps = self.steps.min(steps);
        Budget { steps, ..self }
    }

    /// Moves the deadline, if there is one, to at most `timeout` from now.
    pub(super) fn with_timeout(self, timeout: Duration) -> Budget {
        let deadline = self
            .deadline
            .map(|deadline| deadline.min(Instant::now() + timeout));
        Budget { deadline, ..self }
    }

    /// Returns one of `parts` equal shares of the remaining time and of the steps.
    pub(super) fn share(self, parts: u32) -> Budget {
        let deadline = self.deadline.map(|deadline| {
            let now = Instant::now();
            now + deadline.saturating_duration_since(now) / parts
        });
        let steps = self.steps / u64::from(parts);
        Budget { deadline, steps }
    }

    /// Returns one of `parts` equal shares of the remaining time, with all of the steps.
    pub(super) fn share_time(self, parts: usize) -> Budget {
        let parts = u32::try_from(parts).unwrap_or(u32::MAX);
        Budget {
            steps: self.steps,
            ..self.share(parts)
        }
    }

    pub(super) fn has_deadline(&self) -> bool {
        self.deadline.is_some()
    }

    pub(super) fn is_past_deadline(&self) -> bool {
        self.deadline
            .is_some_and(|deadline| Instant::now() > deadline)
    }

    /// Whether a search that has taken `steps` steps must stop.
    fn is_exhausted(&self, steps: u64) -> bool {
        steps > self.steps
            || (steps.is_multiple_of(STEPS_PER_CLOCK_READ) && self.is_past_deadline())
    }
}

/// The result of a search. Operations are indices into [`History::operations`](super::History::operations).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum SearchResult {
    /// This order explains all operations.
    Found(Vec<usize>),
    /// No order explains all operations. This is the longest order found that explains some of them.
    Impossible(Vec<usize>),
    OutOfBudget,
}

/// An order of some operations that one correct store could have executed. The search extends it at its end.
pub(super) trait CandidateOrder {
    /// An extension of the order by one operation that changes the store.
    type Step: Copy;

    fn is_complete(&self) -> bool;
    /// Returns the possible extensions, the most promising first.
    fn next_steps(&mut self) -> Vec<Self::Step>;
    /// Appends the step's operation, and all operations that can follow at once without closing off other orders.
    fn extend(&mut self, step: Self::Step);
    fn len(&self) -> usize;
    /// Removes operations from the end until `len` are left.
    fn truncate(&mut self, len: usize);
    /// Whether the search reaches this configuration for the first time and can still complete the order from it.
    fn is_worth_exploring(&mut self) -> bool;
    fn operations(&self) -> Vec<usize>;
}

/// An order on the current path of the search, and its extensions that the search has not tried yet.
struct Frame<S> {
    len: usize,
    untried: std::vec::IntoIter<S>,
}

fn frame<O: CandidateOrder>(order: &mut O) -> Frame<O::Step> {
    Frame {
        len: order.len(),
        untried: order.next_steps().into_iter(),
    }
}

/// Extends `order` until it is complete. Returns the number of steps, too.
pub(super) fn search<O: CandidateOrder>(order: O, budget: Budget) -> (SearchResult, u64) {
    let mut steps = 0;
    let result = depth_first(order, budget, &mut steps);
    (result, steps)
}

fn depth_first<O: CandidateOrder>(mut order: O, budget: Budget, steps: &mut u64) -> SearchResult {
    let mut path = vec![frame(&mut order)];
    // The steps to the present order and to the longest one, and how many of them are the same. To copy each longest
    // order whole would take quadratic time.
    let (mut taken, mut longest, mut shared) = (Vec::new(), Vec::new(), 0);
    let mut longest_len = 0;
    loop {
        if order.is_complete() {
            return SearchResult::Found(order.operations());
        }
        *steps += 1;
        if budget.is_exhausted(*steps) {
            return SearchResult::OutOfBudget;
        }
        let Some(last) = path.last_mut() else {
            longest.into_iter().for_each(|step| order.extend(step));
            return SearchResult::Impossible(order.operations());
        };
        match last.untried.next() {
            Some(step) => {
                let len = last.len;
                order.extend(step);
                match order.is_worth_exploring() {
                    true => {
                        taken.push(step);
                        path.push(frame(&mut order));
                    }
                    false => order.truncate(len),
                }
            }
            None => {
                if order.len() > longest_len {
                    longest_len = order.len();
                    longest.truncate(shared);
                    longest.extend_from_slice(&taken[shared..]);
                    shared = taken.len();
                }
                taken.pop();
                shared = shared.min(taken.len());
                path.pop();
                if let Some(previous) = path.last() {
                    order.truncate(previous.len);
                }
            }
        }
    }
}

/// The configurations that a search has visited. When memory is full it forgets the oldest ones, which costs time if
/// the search reaches them again, but never changes the result.
///
/// It holds two generations of configurations, each of at most `GENERATION_BYTES`.
#[derive(Default)]
pub(super) struct Visited<const GENERATION_BYTES: usize = { 64 << 20 }> {
    recent: Set<Box<[u32]>>,
    old: Set<Box<[u32]>>,
    recent_bytes: usize,
}

/// The memory that the hash set needs for an entry beside its numbers.
const ENTRY_OVERHEAD_BYTES: usize = 48;

impl<const GENERATION_BYTES: usize> Visited<GENERATION_BYTES> {
    /// Adds a configuration. Returns whether it was new, or forgotten.
    pub(super) fn insert(&mut self, configuration: Vec<u32>) -> bool {
        if self.old.contains(configuration.as_slice()) {
            return false;
        }
        let bytes = 4 * configuration.len() + ENTRY_OVERHEAD_BYTES;
        let is_new = self.recent.insert(configuration.into_boxed_slice());
        if is_new {
            self.recent_bytes += bytes;
        }
        if self.recent_bytes > GENERATION_BYTES {
            self.old = std::mem::take(&mut self.recent);
            self.recent_bytes = 0;
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn visited_configurations_are_recognized_and_the_oldest_forgotten_when_memory_is_full() {
        const GENERATION_BYTES: usize = 1 << 20;

        let mut visited = Visited::<GENERATION_BYTES>::default();
        assert!(visited.insert(vec![1, 2]) && !visited.insert(vec![1, 2]));
        let long = |n: u32| vec![n; 1 << 10];
        let count = 4 * GENERATION_BYTES / (1 << 12);
        for n in 0..count as u32 {
            assert!(visited.insert(long(n)));
        }
        let kept = visited.recent.len() + visited.old.len();
        assert!(kept <= 2 * GENERATION_BYTES / (1 << 12) + 1, "{kept}");
        assert!(!visited.insert(long(count as u32 - 1)), "the latest");
        assert!(visited.insert(vec![1, 2]), "the first was forgotten");
    }
}
