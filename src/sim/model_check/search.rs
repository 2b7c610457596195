//! The breadth-first search through all states.

use std::collections::HashSet;
use std::ops::ControlFlow;

use crate::sim::hasher::NumberHasherBuilder;
use crate::sim::model_check::bounds::{Bounds, BudgetUsed};
use crate::sim::model_check::counterexample::{PathStep, describe_path};
use crate::sim::model_check::dead_messages::proves_dead_messages;
use crate::sim::model_check::invariant::check_step;
use crate::sim::model_check::replica::Replica;
use crate::sim::model_check::state::{ClusterState, MOST_TORN, Move, StateContext, Transition};
use crate::sim::model_check::state_tables::StateTables;
use crate::sim::model_check::{Counterexample, Explored, SearchEnd};
use crate::sim::safety::{BrokenInvariant, SafetyHistory};

/// How many states lie between two calls of `progress`.
const PROGRESS_INTERVAL: u64 = 1 << 14;

pub(super) type Progress<'a> = &'a mut dyn FnMut(&Explored) -> ControlFlow<()>;

/// The first step that led to a state.
#[derive(Debug, Clone, Copy)]
struct StateOrigin {
    parent: u32,
    moved: u32,
}

enum Stop {
    Broken(BrokenInvariant, StateOrigin),
    Early(SearchEnd),
}

pub(super) struct Search<'a> {
    bounds: &'a Bounds,
    drops_dead_messages: bool,
    tables: StateTables,
    visited: Visited,
    origins: Vec<StateOrigin>,
    frontier: Frontier,
    /// The state that is being expanded, and a state that it leads to.
    current: ClusterState,
    next: ClusterState,
    /// The fingerprints of these states under each renaming: the sums of the fingerprints of their parts.
    current_fingerprints: Vec<u128>,
    next_fingerprints: Vec<u128>,
    configurations: HashSet<u128, NumberHasherBuilder>,
    found: Explored,
}

impl<'a> Search<'a> {
    pub(super) fn new(bounds: &'a Bounds, drops_dead_messages: bool) -> Search<'a> {
        let tables = StateTables::new(bounds);
        let renaming_count = tables.renaming_count();
        Search {
            bounds,
            drops_dead_messages,
            tables,
            visited: Visited::new(),
            origins: Vec::new(),
            frontier: Frontier::default(),
            current: ClusterState::default(),
            next: ClusterState::default(),
            current_fingerprints: vec![0; renaming_count],
            next_fingerprints: vec![0; renaming_count],
            configurations: HashSet::default(),
            found: Explored::default(),
        }
    }

    /// Returns `None` if messages were taken for dead that are not.
    pub(super) fn run(mut self, progress: Progress<'_>) -> Option<(Explored, Vec<PathStep>)> {
        let start = self.start();
        let stopped = self.levels(progress);
        // A search that ended early proves nothing anyway.
        let is_early = matches!(
            stopped,
            Some(Stop::Early(SearchEnd::Full | SearchEnd::Stopped))
        );
        if self.drops_dead_messages
            && !is_early
            && !(self.tables.epochs_increase && proves_dead_messages(&self.tables))
        {
            return None;
        }
        let mut steps = Vec::new();
        match stopped {
            None => self.found.end = SearchEnd::Exhausted,
            Some(Stop::Early(end)) => self.found.end = end,
            Some(Stop::Broken(broken, origin)) => {
                self.found.end = SearchEnd::Violated;
                let path = self.path(origin);
                steps = describe_path(start, &path, &mut self.tables, self.bounds);
                self.found.violation = Some(Counterexample {
                    invariant: broken.invariant,
                    why: broken.why,
                    steps: steps.iter().map(|step| step.sentence.clone()).collect(),
                });
            }
        }
        self.found.configurations = self.configurations.len() as u64;
        self.found.node_states = self.tables.replicas.len() as u64;
        self.found.messages = self.tables.envelopes.len() as u64;
        self.found.dropped_dead_messages = self.drops_dead_messages;
        let terms = self.tables.summaries.iter().map(|summary| summary.term);
        self.found.term = terms.max().unwrap_or(0);
        Some((self.found, steps))
    }

    fn start(&mut self) -> ClusterState {
        for at in 0..self.bounds.nodes {
            let replica = Replica::new(at, &self.tables.node_configs);
            self.next.replicas[at] = self.tables.replica(replica);
        }
        self.next.history = self.tables.history(SafetyHistory::default());
        self.current = self.next.clone();
        self.fingerprint_current();
        self.next_fingerprints
            .clone_from(&self.current_fingerprints);
        self.record_state(StateOrigin {
            parent: u32::MAX,
            moved: 0,
        });
        self.next.clone()
    }

    fn levels(&mut self, progress: Progress<'_>) -> Option<Stop> {
        let (mut first, mut moves) = (0, Vec::new());
        loop {
            let level = std::mem::take(&mut self.frontier);
            if level.len() == 0 {
                return None;
            }
            if self.bounds.depth == Some(self.found.depth) {
                return Some(Stop::Early(SearchEnd::Depth));
            }
            for at in 0..level.len() {
                level.read(at, self.bounds.nodes, &mut self.current);
                let number = first + at as u32;
                if let ControlFlow::Break(stop) = self.expand(number, &mut moves) {
                    return Some(stop);
                }
                if self.found.states >= self.bounds.most_states {
                    return Some(Stop::Early(SearchEnd::Full));
                }
                let is_due = u64::from(number).is_multiple_of(PROGRESS_INTERVAL);
                if is_due && progress(&self.found).is_break() {
                    return Some(Stop::Early(SearchEnd::Stopped));
                }
            }
            first += level.len() as u32;
            self.found.depth += u32::from(self.frontier.len() > 0);
        }
    }

    /// Takes every possible step from the current state.
    fn expand(&mut self, number: u32, moves: &mut Vec<Move>) -> ControlFlow<Stop> {
        self.fingerprint_current();
        self.context().moves(moves);
        for moved in moves.drain(..) {
            let records = self.take_step(moved, number)?;
            if let Move::Deliver {
                message,
                late,
                again,
            } = moved
                && again == self.bounds.keeps_all()
            {
                for kept in 1..records.min(MOST_TORN + 1) {
                    let torn = Move::Tear {
                        message,
                        late,
                        kept,
                    };
                    self.take_step(torn, number)?;
                }
            }
        }
        ControlFlow::Continue(())
    }

    fn context(&mut self) -> StateContext<'_> {
        StateContext {
            state: &self.current,
            tables: &mut self.tables,
            bounds: self.bounds,
        }
    }

    fn fingerprint_current(&mut self) {
        let (fingerprints, tables) = (&mut self.current_fingerprints, &self.tables);
        fingerprints.clone_from_slice(tables.histories.fingerprints(self.current.history));
        for replica in &self.current.replicas[..self.bounds.nodes] {
            add(fingerprints, tables.replicas.fingerprints(*replica));
        }
        for message in &self.current.wire {
            add(fingerprints, tables.envelopes.fingerprints(*message));
        }
    }

    /// Takes a step, and records the state that it leads to, if that is new. Returns how many records the step wrote.
    fn take_step(&mut self, moved: Move, number: u32) -> ControlFlow<Stop, usize> {
        let Some(transition) = self.context().step(moved) else {
            return ControlFlow::Continue(0);
        };
        if self.bounds.keeps_all() && self.has_no_effect(transition) {
            return ControlFlow::Continue(0);
        }
        self.found.transitions += 1;
        let origin = StateOrigin {
            parent: number,
            moved: moved.pack(),
        };
        self.compute_next(transition);
        let checked = check_step(
            &self.current,
            &self.next,
            transition,
            &mut self.tables,
            self.bounds.mode,
        );
        match checked {
            Ok(history) => self.next.history = history,
            Err(broken) => return ControlFlow::Break(Stop::Broken(broken, origin)),
        }
        if self.next.history != self.current.history {
            subtract(
                &mut self.next_fingerprints,
                self.tables.histories.fingerprints(self.current.history),
            );
            add(
                &mut self.next_fingerprints,
                self.tables.histories.fingerprints(self.next.history),
            );
        }
        self.record_state(origin);
        let outcome = transition
            .outcome
            .map(|outcome| &self.tables.outcomes[outcome as usize]);
        ControlFlow::Continue(outcome.map_or(0, |outcome| outcome.records))
    }

    fn sent(&self, transition: Transition) -> &[u32] {
        let outcome = transition
            .outcome
            .map(|outcome| &self.tables.outcomes[outcome as usize]);
        outcome.map_or(&[], |outcome| &self.tables.sent[outcome.sent.clone()])
    }

    /// Whether a step changes nothing and sends nothing new, where every message stays on the wire.
    fn has_no_effect(&self, transition: Transition) -> bool {
        let is_on_wire = |message| self.current.wire.binary_search(message).is_ok();
        transition.replica == self.current.replicas[transition.at]
            && self.sent(transition).iter().all(is_on_wire)
    }

    /// Computes the next state, except for its history.
    fn compute_next(&mut self, transition: Transition) {
        let (current, next, fingerprints) =
            (&self.current, &mut self.next, &mut self.next_fingerprints);
        let tables = &self.tables;
        fingerprints.clone_from(&self.current_fingerprints);
        (next.replicas, next.history, next.spent) =
            (current.replicas, current.history, transition.spent);
        for (at, replica) in [(transition.at, transition.replica)]
            .into_iter()
            .chain(transition.down)
        {
            subtract(
                fingerprints,
                tables.replicas.fingerprints(next.replicas[at]),
            );
            add(fingerprints, tables.replicas.fingerprints(replica));
            next.replicas[at] = replica;
        }
        let outcome = transition
            .outcome
            .map(|outcome| tables.outcomes[outcome as usize].sent.clone());
        let sent = &tables.sent[outcome.unwrap_or(0..0)];
        let is_dead = |message: u32, replicas: &[u32]| {
            let facts = tables.message_facts[message as usize];
            let epoch = |at: usize| tables.summaries[replicas[at] as usize].epoch;
            self.drops_dead_messages
                && epoch(facts.to) >= facts.dead_at_receiver
                && epoch(facts.from) >= facts.dead_at_sender
        };
        next.wire.clear();
        let (mut gone, mut position) = (transition.gone, 0);
        for message in &current.wire {
            while position < sent.len() && sent[position] < *message {
                push(sent[position], next, fingerprints, tables, &is_dead);
                position += 1;
            }
            if gone == Some(*message) || is_dead(*message, &next.replicas) {
                gone = gone.filter(|gone| gone != message);
                subtract(fingerprints, tables.envelopes.fingerprints(*message));
                continue;
            }
            if self.bounds.keeps_all() && sent.get(position) == Some(message) {
                position += 1;
            }
            next.wire.push(*message);
        }
        for message in &sent[position..] {
            push(*message, next, fingerprints, tables, &is_dead);
        }
    }

    /// Records the next state, unless it was visited before, perhaps with other names.
    fn record_state(&mut self, origin: StateOrigin) {
        let fingerprints = &mut self.next_fingerprints;
        let key = fingerprints.iter().copied().min().unwrap_or(0);
        if !self.visited.is_new(key, self.next.spent) {
            return;
        }
        fingerprints.sort_unstable();
        let distinct = 1 + fingerprints
            .windows(2)
            .filter(|two| two[0] != two[1])
            .count();
        self.found.represented += distinct as u64;
        self.found.states += 1;
        self.origins.push(origin);
        self.frontier.push(&self.next, self.bounds.nodes);
        fingerprints.fill(0);
        for replica in &self.next.replicas[..self.bounds.nodes] {
            add(fingerprints, self.tables.replicas.fingerprints(*replica));
        }
        self.configurations
            .insert(fingerprints.iter().copied().min().unwrap_or(0));
    }

    /// Returns the path that ends with `origin`.
    fn path(&self, origin: StateOrigin) -> Vec<Move> {
        let mut path = vec![Move::unpack(origin.moved)];
        let mut at = origin.parent;
        while let Some(origin) = self.origins.get(at as usize).filter(|_| at > 0) {
            path.push(Move::unpack(origin.moved));
            at = origin.parent;
        }
        path.reverse();
        path
    }
}

fn push(
    message: u32,
    next: &mut ClusterState,
    fingerprints: &mut [u128],
    tables: &StateTables,
    is_dead: &dyn Fn(u32, &[u32]) -> bool,
) {
    if !is_dead(message, &next.replicas) {
        next.wire.push(message);
        add(fingerprints, tables.envelopes.fingerprints(message));
    }
}

fn add(sums: &mut [u128], fingerprints: &[u128]) {
    for (sum, fingerprint) in sums.iter_mut().zip(fingerprints) {
        *sum = sum.wrapping_add(*fingerprint);
    }
}

fn subtract(sums: &mut [u128], fingerprints: &[u128]) {
    for (sum, fingerprint) in sums.iter_mut().zip(fingerprints) {
        *sum = sum.wrapping_sub(*fingerprint);
    }
}

/// States at the same distance from the start, as lists of numbers one after another.
#[derive(Debug, Default)]
struct Frontier {
    numbers: Vec<u32>,
    starts: Vec<usize>,
}

impl Frontier {
    fn push(&mut self, state: &ClusterState, nodes: usize) {
        self.starts.push(self.numbers.len());
        self.numbers.extend(&state.replicas[..nodes]);
        self.numbers.extend([state.history, state.spent.0]);
        self.numbers.extend(&state.wire);
    }

    /// Copies the state at `at` to `state`.
    fn read(&self, at: usize, nodes: usize, state: &mut ClusterState) {
        let end = self
            .starts
            .get(at + 1)
            .copied()
            .unwrap_or(self.numbers.len());
        let numbers = &self.numbers[self.starts[at]..end];
        state.replicas[..nodes].copy_from_slice(&numbers[..nodes]);
        (state.history, state.spent) = (numbers[nodes], BudgetUsed(numbers[nodes + 1]));
        state.wire.clear();
        state.wire.extend(&numbers[nodes + 2..]);
    }

    fn len(&self) -> usize {
        self.starts.len()
    }
}

/// Visited states. Open addressing in two flat lists: 20 bytes a slot, so 27 to 53 bytes a state.
#[derive(Debug)]
struct Visited {
    keys: Vec<u128>,
    spent: Vec<u32>,
    len: usize,
}

/// Added to the key of a state for each further entry. A state has several if no path to it was cheaper in everything.
const KEY_STEP: u128 = 0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835;

impl Visited {
    fn new() -> Visited {
        Visited {
            keys: vec![0; 1 << 16],
            spent: vec![0; 1 << 16],
            len: 0,
        }
    }

    /// Whether no path that had used at most as much of everything has reached `key` before. Adds it.
    fn is_new(&mut self, mut key: u128, spent: BudgetUsed) -> bool {
        loop {
            let at = self.find(key);
            if self.keys[at] == 0 {
                (self.keys[at], self.spent[at]) = (key.max(1), spent.0);
                self.len += 1;
                if self.len * 4 > self.keys.len() * 3 {
                    self.grow();
                }
                return true;
            }
            if BudgetUsed(self.spent[at]).is_at_most(spent) {
                return false;
            }
            key = key.wrapping_add(KEY_STEP);
        }
    }

    /// Returns the slot of `key`, or the free slot where it belongs.
    fn find(&self, key: u128) -> usize {
        let (key, mask) = (key.max(1), self.keys.len() - 1);
        let mut at = (key >> 64) as usize & mask;
        while self.keys[at] != 0 && self.keys[at] != key {
            at = (at + 1) & mask;
        }
        at
    }

    fn grow(&mut self) {
        let larger = self.keys.len() * 2;
        let keys = std::mem::replace(&mut self.keys, vec![0; larger]);
        let spent = std::mem::replace(&mut self.spent, vec![0; larger]);
        for (key, spent) in keys.into_iter().zip(spent).filter(|(key, _)| *key != 0) {
            let at = self.find(key);
            (self.keys[at], self.spent[at]) = (key, spent);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::model_check::Bounds;
    use crate::sim::model_check::bounds::Budget;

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

    #[test]
    fn state_is_new_again_for_a_path_that_is_cheaper_in_something() {
        let bounds = Bounds::default();
        let spent = |whats: &[Budget]| {
            let more = |spent: BudgetUsed, what: &Budget| spent.and(*what, &bounds).unwrap();
            whats.iter().fold(BudgetUsed::default(), more)
        };
        let mut visited = Visited::new();
        assert!(visited.is_new(7, spent(&[Budget::Crash])));
        assert!(!visited.is_new(7, spent(&[Budget::Crash, Budget::Timeout])));
        assert!(visited.is_new(7, spent(&[Budget::Timeout])));
        assert!(!visited.is_new(7, spent(&[Budget::Timeout, Budget::Write])));
        assert!(visited.is_new(7, BudgetUsed::default()));
        assert!(!visited.is_new(7, spent(&[Budget::Write])));
    }

    #[test]
    fn growing_table_keeps_all_states() {
        let mut visited = Visited::new();
        let key = |n: u64| u128::from(crate::base::rng::mix(n)) << 64 | u128::from(n);
        assert!((0..200_000).all(|n| visited.is_new(key(n), BudgetUsed::default())));
        assert!((0..200_000).all(|n| !visited.is_new(key(n), BudgetUsed::default())));
    }
}
