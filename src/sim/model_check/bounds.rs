//! The bounds of the search: how often each kind of step may happen.

use crate::base::types::{Election, Mode, RaftOptions};
use crate::sim::model_check::Invariant;

/// The most timeouts, crashes or writes that a search can allow. A state counts each kind in five bits.
pub(crate) const MOST: u32 = 31;

/// The bits of one count in [`BudgetUsed`].
const COUNT_BITS: u32 = 5;

pub(crate) const MOST_NODES: usize = 5;

/// The bounds of a search. Within them, every step is tried at any moment, in any order and at any node.
#[derive(Debug, Clone)]
pub struct Bounds {
    /// The number of nodes, 1 to [`MOST_NODES`].
    pub nodes: usize,
    /// The longest path, in steps; `None`: as long as the other bounds allow.
    pub depth: Option<u32>,
    /// How often a node's timeout ends: of a follower, of a candidate, or of a leader that hears no majority.
    pub timeouts: u32,
    /// How often a heartbeat interval passes at a leader. A new leader always sends its first heartbeats.
    pub heartbeats: u32,
    /// How often a node crashes. It starts again on its disk at any later moment.
    pub crashes: u32,
    pub writes: u32,
    /// How often a message arrives twice; `None`: every message may arrive any number of times.
    pub duplicates: Option<u32>,
    /// How often a message is removed from the wire. This finds nothing that 0 does not find, since a message may stay
    /// on the wire for ever. The tests show that.
    pub losses: u32,
    pub mode: Mode,
    pub raft_options: RaftOptions,
    /// How many entries lie between two snapshots; `None`: no snapshots are taken.
    pub snapshot_every: Option<usize>,
    /// The invariants to check in every state.
    pub invariants: Vec<Invariant>,
    /// Whether states that differ only in the names of the nodes count as one. Only possible in `raft`.
    pub symmetry: bool,
    /// Whether dead messages leave the wire, which can never have an effect again. The result is the same without this,
    /// but the search takes hundreds of times as long.
    pub drops_dead_messages: bool,
    /// A deliberate bug, to test the search.
    pub injected_bug: Option<InjectedBug>,
    /// The search ends, incomplete, when it has found this many states.
    pub most_states: u64,
}

/// A disk that loses what it must keep.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InjectedBug {
    /// A crash loses the vote, but not the term.
    ForgetsVote,
    /// A crash loses the last entry of the log, which was acknowledged before it was synced.
    ForgetsEntry,
}

impl Default for Bounds {
    /// Three nodes of `raft + quorum`: two timeouts, a crash and a write.
    fn default() -> Bounds {
        Bounds::of(Mode::RAFT)
    }
}

impl Bounds {
    /// Three nodes of `mode`, two timeouts, a crash and a write, and the invariants that the mode promises.
    pub fn of(mode: Mode) -> Bounds {
        Bounds {
            nodes: 3,
            depth: None,
            timeouts: 2,
            heartbeats: 0,
            crashes: 1,
            writes: 1,
            duplicates: Some(0),
            losses: 0,
            mode,
            raft_options: RaftOptions::default(),
            snapshot_every: None,
            invariants: Invariant::promised(mode),
            symmetry: true,
            drops_dead_messages: true,
            injected_bug: None,
            most_states: u64::from(u32::MAX) - 1,
        }
    }

    /// Explains why these bounds cannot be searched, as a sentence.
    pub fn problem(&self) -> Option<String> {
        let nodes = self.nodes;
        if !(1..=MOST_NODES).contains(&nodes) {
            return Some(format!(
                "{nodes} nodes cannot be searched: choose 1 to {MOST_NODES}"
            ));
        }

        let counts = [
            ("timeouts", self.timeouts),
            ("heartbeats", self.heartbeats),
            ("crashes", self.crashes),
            ("writes", self.writes),
            ("duplicates", self.duplicates.unwrap_or(0)),
            ("losses", self.losses),
        ];
        let (what, count) = counts.into_iter().find(|(_, count)| *count > MOST)?;
        Some(format!(
            "{count} {what} are too many: choose at most {MOST} \
             (no search of more than a few ends)"
        ))
    }

    /// Whether states are compared under all names of the nodes.
    pub(super) fn renames(&self) -> bool {
        self.symmetry && self.mode.election == Election::Raft
    }

    /// Whether every message may arrive any number of times.
    pub(super) fn keeps_all(&self) -> bool {
        self.duplicates.is_none()
    }
}

/// A kind of step with a bound.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Budget {
    Timeout,
    Heartbeat,
    Crash,
    Write,
    Duplicate,
    Loss,
}

/// How often a path has used each kind of step: five bits each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct BudgetUsed(pub(super) u32);

const ALL_BUDGETS: [Budget; 6] = [
    Budget::Timeout,
    Budget::Heartbeat,
    Budget::Crash,
    Budget::Write,
    Budget::Duplicate,
    Budget::Loss,
];

impl BudgetUsed {
    pub(super) fn of(self, what: Budget) -> u32 {
        (self.0 >> (COUNT_BITS * what as u32)) & MOST
    }

    /// Adds one of `what`, if `bounds` allow it.
    pub(super) fn and(self, what: Budget, bounds: &Bounds) -> Option<BudgetUsed> {
        let most = match what {
            Budget::Timeout => bounds.timeouts,
            Budget::Heartbeat => bounds.heartbeats,
            Budget::Crash => bounds.crashes,
            Budget::Write => bounds.writes,
            Budget::Duplicate => bounds.duplicates.unwrap_or(0),
            Budget::Loss => bounds.losses,
        };
        if self.of(what) >= most {
            return None;
        }

        Some(BudgetUsed(self.0 + (1 << (COUNT_BITS * what as u32))))
    }

    /// Whether `other` has used at least as much of everything.
    pub(super) fn is_at_most(self, other: BudgetUsed) -> bool {
        ALL_BUDGETS
            .iter()
            .all(|what| self.of(*what) <= other.of(*what))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn budget_is_counted_for_each_kind_of_step_up_to_its_bound() {
        let bounds = Bounds::default();
        let once = BudgetUsed::default().and(Budget::Timeout, &bounds).unwrap();
        let twice = once.and(Budget::Timeout, &bounds).unwrap();
        assert_eq!(twice.and(Budget::Timeout, &bounds), None);
        let crashed = once.and(Budget::Crash, &bounds).unwrap();
        assert_eq!(
            (crashed.of(Budget::Timeout), crashed.of(Budget::Crash)),
            (1, 1)
        );
        assert!(
            once.is_at_most(crashed) && !twice.is_at_most(crashed) && !crashed.is_at_most(twice)
        );
    }

    #[test]
    fn bounds_that_are_too_large_are_refused_with_a_reason() {
        let many = Bounds {
            nodes: 6,
            ..Bounds::default()
        };
        assert!(many.problem().is_some_and(|why| why.contains("1 to 5")));
        let long = Bounds {
            timeouts: 32,
            ..Bounds::default()
        };
        assert!(long.problem().is_some_and(|why| why.contains("timeouts")));
        assert_eq!(Bounds::default().problem(), None);
    }
}
