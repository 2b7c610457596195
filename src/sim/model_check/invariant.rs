//! Checks the safety properties (`sim/safety.rs`) after each step of the model checker.

use crate::base::types::{Election, EntryId, Index, Mode, Term};
use crate::model::plan::NodeIndex;
use crate::replica::protocol::Node;
use crate::sim::model_check::fingerprint::Sketch;
use crate::sim::model_check::replica::{NodeConfigs, Replica};
use crate::sim::model_check::state::{ClusterState, Transition};
use crate::sim::model_check::state_tables::{Fingerprinted, StateTables};
use crate::sim::reference_log::EntryKey;
use crate::sim::safety::{
    BrokenInvariant, Check, Invariant, SafetyHistory, check_copies, promised_copies,
};

/// A node's log and store. Of compacted entries, only the ids are known.
#[derive(Debug, Clone)]
pub(super) struct LogView {
    /// The ids of all entries, from index 1 on.
    pub(super) ids: Vec<EntryId>,
    /// A fingerprint of each command; 0 if the entry is compacted.
    commands: Vec<u128>,
    pub(super) commit: Index,
    applied: Index,
    store: u128,
}

impl LogView {
    pub(super) fn of(replica: &Replica, node_configs: &NodeConfigs) -> LogView {
        let node: Node = replica.running_node(node_configs);
        let log = node.log();
        let fingerprint = |take: &dyn Fn(&mut Sketch<'_>)| {
            let mut sketch = Sketch::new(&[]);
            take(&mut sketch);
            sketch.finish()
        };
        let command = |index| {
            let entry = log.entry(index);
            entry.map_or(0, |entry| {
                fingerprint(&|sketch| sketch.command(&entry.command))
            })
        };
        let indexes = 1..=log.last_index();
        LogView {
            ids: indexes
                .clone()
                .filter_map(|index| log.id_at(index))
                .collect(),
            commands: indexes.map(command).collect(),
            commit: node.commit_index(),
            applied: node.applied_index(),
            store: fingerprint(&|sketch| sketch.store(node.store())),
        }
    }

    pub(super) fn at(&self, index: Index) -> Option<&EntryId> {
        self.ids.get((index as usize).checked_sub(1)?)
    }

    /// Returns a fingerprint of the committed entries.
    pub(super) fn committed(&self) -> u128 {
        let mut sketch = Sketch::new(&[]);
        for id in self.ids.iter().take(self.commit as usize) {
            sketch.entry_id(id);
        }
        sketch.finish()
    }

    pub(super) fn holds(&self, id: &EntryId) -> bool {
        self.at(id.index) == Some(id)
    }

    /// Checks that two logs match.
    fn mismatch(&self, other: &LogView, mode: Mode) -> Option<BrokenInvariant> {
        let by_leader = mode.election == Election::LowestId;
        let same = |a: &EntryId, b: &EntryId| match by_leader {
            true => a == b,
            false => a.term == b.term,
        };
        let shared = self.ids.len().min(other.ids.len());
        let last = (0..shared)
            .rev()
            .find(|at| same(&self.ids[*at], &other.ids[*at]))?;
        let differs = |at: &usize| {
            let (a, b) = (self.commands[*at], other.commands[*at]);
            self.ids[*at] != other.ids[*at] || (a != b && a != 0 && b != 0)
        };
        let at = (0..=last).find(differs)?;
        let why = format!(
            "two logs have entry {:?} in common, and yet at index {} one holds {:?} and the other {:?}{}",
            self.ids[last],
            at + 1,
            self.ids[at],
            other.ids[at],
            if self.ids[at] == other.ids[at] {
                ", which does something else"
            } else {
                ""
            },
        );
        Some(BrokenInvariant::new(Invariant::LogMatching, why))
    }

    /// Checks that two stores are equal if the same entries were applied.
    fn divergence(&self, other: &LogView) -> Option<BrokenInvariant> {
        let applied = self.applied;
        let differ = applied == other.applied && self.store != other.store;
        differ.then(|| {
            let why =
                format!("two nodes applied everything up to {applied}, and their stores differ");
            BrokenInvariant::new(Invariant::StateMachineSafety, why)
        })
    }
}

impl Fingerprinted for LogView {
    fn sketch(&self, sketch: &mut Sketch<'_>) {
        sketch.number(self.ids.len() as u64);
        for (id, command) in self.ids.iter().zip(&self.commands) {
            sketch.entry_id(id);
            sketch.number(*command as u64);
            sketch.number((*command >> 64) as u64);
        }
        sketch.number(self.commit);
        sketch.number(self.applied);
        sketch.number(self.store as u64);
        sketch.number((self.store >> 64) as u64);
    }
}

impl Fingerprinted for SafetyHistory {
    fn sketch(&self, sketch: &mut Sketch<'_>) {
        // Distinguishes a history from a node and from a message.
        sketch.number(u64::MAX);
        let mut leaders: Vec<(Term, u64)> = self
            .leaders
            .iter()
            .map(|(term, at)| (*term, u64::from(sketch.names()[usize::from(*at)])))
            .collect();
        leaders.sort_unstable();
        sketch.number(leaders.len() as u64);
        for (term, leader) in leaders {
            sketch.number(term);
            sketch.number(leader);
        }
        sketch.number(self.committed.len() as u64);
        for (key, term) in &self.committed {
            sketch.entry_id(&key.id());
            sketch.number(*term);
        }
    }
}

/// Checks `next`, to which `transition` led from `state`. Returns the history of `next`.
pub(super) fn check_step(
    state: &ClusterState,
    next: &ClusterState,
    transition: Transition,
    tables: &mut StateTables,
    mode: Mode,
) -> Result<u32, BrokenInvariant> {
    let Some(outcome) = transition.outcome.map(|outcome| outcome as usize) else {
        return Ok(state.history);
    };
    if let Some(broken) = &tables.outcomes[outcome].broken {
        return Err(broken.clone());
    }
    let history = next_history(state, next, transition.at, outcome, tables)?;
    for at in 0..tables.nodes() {
        if state.replicas[at] != next.replicas[at] {
            check_log(next, at, tables, mode)?;
        }
    }
    for id in &tables.outcomes[outcome].done {
        check_acknowledged(next, id, tables, mode)?;
    }
    Ok(history)
}

fn checks(invariant: Invariant, tables: &StateTables) -> bool {
    tables.invariants.contains(&invariant)
}

/// Returns the history of `next`, in which the node at `at` has changed.
fn next_history(
    state: &ClusterState,
    next: &ClusterState,
    at: usize,
    outcome: usize,
    tables: &mut StateTables,
) -> Result<u32, BrokenInvariant> {
    let [was, is] = [state, next].map(|state| &tables.summaries[state.replicas[at] as usize]);
    let led = &tables.outcomes[outcome].led;
    let commits = tables.tracks_commits && was.committed != is.committed;
    if led.is_empty() && !commits {
        return Ok(state.history);
    }
    let view = tables.views.get(is.view);
    let mut history = tables.histories.get(state.history).clone();
    let node = at as NodeIndex;
    for term in led {
        if checks(Invariant::ElectionSafety, tables) {
            history.add_leader(node, *term, |_| false)?;
        }
        if checks(Invariant::LeaderCompleteness, tables) {
            history.check_completeness(node, *term, |id| view.holds(id))?;
        }
    }
    if commits {
        for id in view.ids.iter().take(view.commit as usize) {
            history.commit(node, EntryKey::of(id), is.term)?;
        }
        for (at, replica) in next.replicas[..tables.nodes()].iter().enumerate() {
            let summary = &tables.summaries[*replica as usize];
            if let Some(term) = summary
                .leads
                .filter(|_| checks(Invariant::LeaderCompleteness, tables))
            {
                let view = tables.views.get(summary.view);
                history.check_completeness(at as NodeIndex, term, |id| view.holds(id))?;
            }
        }
    }
    Ok(tables.history(history))
}

/// Checks that the log of a node matches all others.
fn check_log(state: &ClusterState, at: usize, tables: &mut StateTables, mode: Mode) -> Check {
    let own = tables.summaries[state.replicas[at] as usize].view;
    for replica in &state.replicas[..tables.nodes()] {
        let other = tables.summaries[*replica as usize].view;
        let pair = u64::from(own.min(other)) << 32 | u64::from(own.max(other));
        if own != other && !tables.matching.contains(&pair) {
            let [a, b] = [own, other].map(|view| tables.views.get(view));
            match mismatch(a, b, tables, mode) {
                Some(broken) => return Err(broken),
                None => drop(tables.matching.insert(pair)),
            }
        }
    }
    Ok(())
}

fn mismatch(a: &LogView, b: &LogView, tables: &StateTables, mode: Mode) -> Option<BrokenInvariant> {
    let matching = checks(Invariant::LogMatching, tables);
    let mismatch = matching.then(|| a.mismatch(b, mode)).flatten();
    let safety = checks(Invariant::StateMachineSafety, tables);
    mismatch.or_else(|| safety.then(|| a.divergence(b)).flatten())
}

/// Checks that as many nodes hold an acknowledged write as the mode promises.
fn check_acknowledged(
    state: &ClusterState,
    id: &EntryId,
    tables: &StateTables,
    mode: Mode,
) -> Check {
    if !checks(Invariant::Acknowledgement, tables) {
        return Ok(());
    }
    let replicas = &state.replicas[..tables.nodes()];
    let holds = |replica: &&u32| {
        let view = tables.summaries[**replica as usize].view;
        tables.views.get(view).holds(id)
    };
    let copies = replicas.iter().filter(holds).count();
    check_copies(
        id,
        copies,
        promised_copies(mode.replication, replicas.len()),
    )
}
