//! The breadth-first search through all states.
//!
//! It expands the states of one *level*, which are equally many steps from the start, and collects the new states in
//! the [`Frontier`], which is the next level. States are numbered in the order in which they are found. Of an expanded
//! state, only its fingerprint ([`Visited`]) and its [`StateOrigin`] are kept. The origins lead back from a violation
//! to the start, and give the counterexample.

use std::collections::HashSet;
use std::ops::ControlFlow;

use crate::model::safety::{BrokenInvariant, SafetyHistory};
use crate::sim::hasher::NumberHasherBuilder;
use crate::sim::model_check::bounds::Bounds;
use crate::sim::model_check::counterexample::describe_path;
use crate::sim::model_check::dead_message_proof::proves_dead_messages;
use crate::sim::model_check::frontier::Frontier;
use crate::sim::model_check::hashed_state::{HashedState, WireRules};
use crate::sim::model_check::invariant::check_step;
use crate::sim::model_check::moves::{MOST_TORN, Move};
use crate::sim::model_check::replica::Replica;
use crate::sim::model_check::state::{ClusterState, StateContext, Transition};
use crate::sim::model_check::state_tables::StateTables;
use crate::sim::model_check::vacuity::empty_invariants;
use crate::sim::model_check::visited::Visited;
use crate::sim::model_check::{Counterexample, Explored, SearchEnd};

/// How many states lie between two calls of `progress`.
const PROGRESS_INTERVAL: u64 = 1 << 14;

/// The number of the first state.
const START: u32 = 0;

pub(super) type Progress<'a> = &'a mut dyn FnMut(&Explored) -> ControlFlow<()>;

/// The first step that led to a state.
#[derive(Debug, Clone, Copy)]
struct StateOrigin {
    /// The number of the state before.
    parent: u32,
    /// See [`Move::pack`].
    packed_move: u32,
}

/// Why the search ends.
enum Stop {
    Broken(BrokenInvariant, StateOrigin),
    WithoutViolation(SearchEnd),
}

pub(super) struct Search<'a> {
    bounds: &'a Bounds,
    rules: WireRules,
    tables: StateTables,
    visited: Visited,
    /// By the numbers of the states.
    origins: Vec<StateOrigin>,
    frontier: Frontier,
    /// The state that is being expanded, and a state that it leads to. Both are overwritten, so a step allocates
    /// nothing.
    current: HashedState,
    next: HashedState,
    /// Room for one fingerprint under each renaming.
    scratch: Vec<u128>,
    /// The fingerprints for [`Explored::configurations`].
    configurations: HashSet<u128, NumberHasherBuilder>,
    found: Explored,
}

impl<'a> Search<'a> {
    pub(super) fn new(bounds: &'a Bounds, drops_dead_messages: bool) -> Search<'a> {
        let tables = StateTables::new(bounds);
        let renaming_count = tables.renaming_count();

        Search {
            bounds,
            rules: WireRules {
                keeps_all: bounds.keeps_all(),
                drops_dead_messages,
            },
            tables,
            visited: Visited::new(),
            origins: Vec::new(),
            frontier: Frontier::default(),
            current: HashedState::new(renaming_count),
            next: HashedState::new(renaming_count),
            scratch: vec![0; renaming_count],
            configurations: HashSet::default(),
            found: Explored::default(),
        }
    }

    /// Returns `None` if messages were taken for dead that are not.
    pub(super) fn run(mut self, progress: Progress<'_>) -> Option<Explored> {
        let start = self.start();
        let stop = self.expand_all(progress);

        // A search that ended early proves nothing anyway.
        let is_early = matches!(
            stop,
            Stop::WithoutViolation(SearchEnd::Full | SearchEnd::Stopped)
        );
        if self.rules.drops_dead_messages && !is_early && !proves_dead_messages(&self.tables) {
            return None;
        }

        match stop {
            Stop::WithoutViolation(end) => self.found.end = end,
            Stop::Broken(broken, origin) => {
                let steps = describe_path(start, &self.path(origin), &mut self.tables, self.bounds);
                self.found.end = SearchEnd::Violated;
                self.found.violation = Some(Counterexample {
                    invariant: broken.invariant,
                    why: broken.why,
                    steps,
                });
            }
        }
        Some(self.into_result())
    }

    fn into_result(self) -> Explored {
        let terms = self.tables.summaries.iter().map(|summary| summary.term);

        Explored {
            empty: empty_invariants(self.bounds, &self.tables),
            configurations: self.configurations.len() as u64,
            node_states: self.tables.replicas.len() as u64,
            messages: self.tables.envelopes.len() as u64,
            dropped_dead_messages: self.rules.drops_dead_messages,
            term: terms.max().unwrap_or(0),
            ..self.found
        }
    }

    /// Records and returns the first state: new nodes, and an empty wire.
    fn start(&mut self) -> ClusterState {
        let mut state = ClusterState::default();
        for (at, slot) in state.replicas[..self.bounds.nodes].iter_mut().enumerate() {
            let replica = Replica::new(at, &self.tables.node_configs);
            *slot = self.tables.replica(replica);
        }
        state.history = self.tables.history(SafetyHistory::default());

        self.next.state = state.clone();
        self.next.rehash(&self.tables);

        // No path reads the origin of the first state.
        self.record_next(StateOrigin {
            parent: START,
            packed_move: 0,
        });
        state
    }

    /// Expands one level after another.
    fn expand_all(&mut self, progress: Progress<'_>) -> Stop {
        let mut number = START;
        let mut moves = Vec::new();

        while !self.frontier.is_empty() {
            if self.bounds.depth == Some(self.found.depth) {
                return Stop::WithoutViolation(SearchEnd::Depth);
            }

            let level = std::mem::take(&mut self.frontier);
            for at in 0..level.len() {
                level.read(at, self.bounds.nodes, &mut self.current.state);
                if let ControlFlow::Break(stop) = self.expand(number, &mut moves) {
                    return stop;
                }
                if self.found.states >= self.bounds.most_states {
                    return Stop::WithoutViolation(SearchEnd::Full);
                }

                let is_due = u64::from(number).is_multiple_of(PROGRESS_INTERVAL);
                if is_due && progress(&self.found).is_break() {
                    return Stop::WithoutViolation(SearchEnd::Stopped);
                }
                number += 1;
            }

            if !self.frontier.is_empty() {
                self.found.depth += 1;
            }
        }

        Stop::WithoutViolation(SearchEnd::Exhausted)
    }

    /// Takes every possible step from the current state, which has this `number`. `moves` is only a buffer.
    fn expand(&mut self, number: u32, moves: &mut Vec<Move>) -> ControlFlow<Stop> {
        self.current.rehash(&self.tables);
        self.context().moves(moves);

        for moved in moves.drain(..) {
            let records = self.take_step(moved, number)?;

            // Only a delivery shows how many records it writes, so its torn writes are tried here. A delivery that
            // spends a duplicate would give the same ones again.
            if let Move::Deliver {
                message,
                late,
                again,
            } = moved
                && again == self.rules.keeps_all
            {
                for kept in 1..records.min(MOST_TORN + 1) {
                    self.take_step(
                        Move::Tear {
                            message,
                            late,
                            kept,
                        },
                        number,
                    )?;
                }
            }
        }
        ControlFlow::Continue(())
    }

    fn context(&mut self) -> StateContext<'_> {
        StateContext {
            state: &self.current.state,
            tables: &mut self.tables,
            bounds: self.bounds,
        }
    }

    /// Takes a step, and records the state that it leads to, if that is new. Returns how many records the step wrote.
    fn take_step(&mut self, moved: Move, parent: u32) -> ControlFlow<Stop, usize> {
        let Some(transition) = self.context().step(moved) else {
            return ControlFlow::Continue(0);
        };
        if self.rules.keeps_all && self.has_no_effect(transition) {
            return ControlFlow::Continue(0);
        }

        self.found.transitions += 1;
        self.next
            .become_successor(&self.current, transition, &self.tables, self.rules);

        let origin = StateOrigin {
            parent,
            packed_move: moved.pack(),
        };
        match check_step(
            &self.current.state,
            &self.next.state,
            transition,
            &mut self.tables,
            self.bounds.mode,
        ) {
            Ok(history) => self.next.set_history(history, &self.tables),
            Err(broken) => return ControlFlow::Break(Stop::Broken(broken, origin)),
        }
        self.record_next(origin);

        let records = |outcome: u32| self.tables.outcomes[outcome as usize].records;
        ControlFlow::Continue(transition.outcome.map_or(0, records))
    }

    /// Whether a step changes nothing and sends nothing new, where every message stays on the wire.
    fn has_no_effect(&self, transition: Transition) -> bool {
        let state = &self.current.state;
        let is_on_wire = |message| state.wire.binary_search(message).is_ok();

        transition.replica == state.replicas[transition.at]
            && self
                .tables
                .sent_in(transition.outcome)
                .iter()
                .all(is_on_wire)
    }

    /// Records the next state, unless it was visited before, perhaps with other names.
    fn record_next(&mut self, origin: StateOrigin) {
        if !self.visited.insert(self.next.key(), self.next.state.spent) {
            return;
        }

        self.origins.push(origin);
        self.frontier.push(&self.next.state, self.bounds.nodes);

        self.found.states += 1;
        self.found.represented += self.next.distinct_renamings(&mut self.scratch);
        let configuration = self.next.key_of_nodes(&self.tables, &mut self.scratch);
        self.configurations.insert(configuration);
    }

    /// Returns the path from the start that ends with the step `last`.
    fn path(&self, last: StateOrigin) -> Vec<Move> {
        let mut origin = last;
        let mut path = vec![Move::unpack(origin.packed_move)];

        while origin.parent != START {
            origin = self.origins[origin.parent as usize];
            path.push(Move::unpack(origin.packed_move));
        }

        path.reverse();
        path
    }
}
