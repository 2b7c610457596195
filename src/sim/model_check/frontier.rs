//! The states of one level of the search, which are equally many steps from the start.
//!
//! A level may have millions of states. So they lie one after another in a single list of numbers:
//!
//! ```text
//! replica, replica, replica, history, spent, message, message, …
//! ```

use crate::sim::model_check::bounds::BudgetUsed;
use crate::sim::model_check::state::ClusterState;

#[derive(Debug, Default)]
pub(super) struct Frontier {
    numbers: Vec<u32>,
    /// Where each state begins in `numbers`.
    starts: Vec<usize>,
}

impl Frontier {
    #[inline]
    pub(super) fn push(&mut self, state: &ClusterState, nodes: usize) {
        self.starts.push(self.numbers.len());
        self.numbers.extend(&state.replicas[..nodes]);
        self.numbers.extend([state.history, state.spent.0]);
        self.numbers.extend(&state.wire);
    }

    /// Copies the state at `at` to `state`.
    #[inline]
    pub(super) fn read(&self, at: usize, nodes: usize, state: &mut ClusterState) {
        let end = *self.starts.get(at + 1).unwrap_or(&self.numbers.len());
        let (replicas, rest) = self.numbers[self.starts[at]..end].split_at(nodes);

        state.replicas[..nodes].copy_from_slice(replicas);
        state.history = rest[0];
        state.spent = BudgetUsed(rest[1]);
        state.wire.clear();
        state.wire.extend(&rest[2..]);
    }

    pub(super) fn len(&self) -> usize {
        self.starts.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.starts.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_states_are_read_back_unchanged() {
        let state = |n: u32| ClusterState {
            replicas: [n, n + 1, n + 2, 0, 0],
            history: n + 3,
            spent: BudgetUsed(n + 4),
            wire: (0..n).collect(),
        };
        let mut level = Frontier::default();
        (0..5).for_each(|n| level.push(&state(n), 3));
        let mut read = ClusterState::default();
        for n in 0..5 {
            level.read(n as usize, 3, &mut read);
            assert_eq!(read, state(n));
        }
    }
}
