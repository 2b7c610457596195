//! The safety properties, and functions to check them. Five of them have the names of figure 3.2 in Ongaro's
//! dissertation (figure 3 of the Raft paper). `invariants` checks them in the simulator, and `model_check/invariant.rs`
//! in the model checker.
//!
//! Two properties are checked in two ways. The simulator has one run, so it compares each log and store with a record
//! of all entries (`reference_log`). The model checker follows all runs at once, so it compares logs and stores in
//! pairs.

use std::collections::BTreeSet;
use std::fmt;

use crate::base::types::{Election, EntryId, Index, Mode, Replication, Term};
use crate::model::plan::{NodeIndex, node_id};
use crate::replica::protocol::{HardState, WalOp};
use crate::sim::reference_log::EntryKey;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub enum Invariant {
    /// No term ever has two leaders.
    ElectionSafety,
    /// A leader never overwrites or deletes entries of its own log.
    LeaderAppendOnly,
    /// If two logs contain the same entry, they are identical up to that entry. An entry is identified by its index and
    /// term, and also by its leader in `lowest-id`, where a term can have two leaders.
    LogMatching,
    /// A leader has every entry that was committed in an earlier term.
    LeaderCompleteness,
    /// No two nodes commit or apply different entries at the same index, and nodes with the same applied index have the
    /// same data.
    StateMachineSafety,
    /// An acknowledged write is on as many disks as the mode guarantees: a majority with `quorum`, all with `sync`.
    Acknowledgement,
    /// After every step, a node's term, vote and log are on its disk. The term never decreases, and the vote never
    /// changes within a term.
    Durability,
}

impl Invariant {
    pub const ALL: [Invariant; 7] = [
        Invariant::ElectionSafety,
        Invariant::LeaderAppendOnly,
        Invariant::LogMatching,
        Invariant::LeaderCompleteness,
        Invariant::StateMachineSafety,
        Invariant::Acknowledgement,
        Invariant::Durability,
    ];

    /// Returns the invariants that `mode` promises.
    pub fn promised(mode: Mode) -> Vec<Invariant> {
        let is_promised = |invariant: &Invariant| match invariant {
            Invariant::LeaderAppendOnly | Invariant::LogMatching | Invariant::Durability => true,
            Invariant::ElectionSafety => mode.election != Election::LowestId,
            // Where votes do not depend on the log, another leader may have truncated the entry on one of the nodes
            // since.
            Invariant::Acknowledgement => match mode.replication {
                Replication::Async => false,
                Replication::Quorum => mode.is_linearizable(),
                Replication::Sync => true,
            },
            Invariant::LeaderCompleteness | Invariant::StateMachineSafety => mode.is_linearizable(),
        };
        Invariant::ALL.into_iter().filter(is_promised).collect()
    }

    pub fn name(self) -> &'static str {
        match self {
            Invariant::ElectionSafety => "election safety",
            Invariant::LeaderAppendOnly => "leader append-only",
            Invariant::LogMatching => "log matching",
            Invariant::LeaderCompleteness => "leader completeness",
            Invariant::StateMachineSafety => "state-machine safety",
            Invariant::Acknowledgement => "acknowledgement",
            Invariant::Durability => "durability",
        }
    }
}

impl fmt::Display for Invariant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// An invariant that does not hold, and how it is violated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct BrokenInvariant {
    pub(super) invariant: Invariant,
    pub(super) why: String,
}

impl BrokenInvariant {
    pub(super) fn new(invariant: Invariant, why: String) -> BrokenInvariant {
        BrokenInvariant { invariant, why }
    }
}

pub(super) type Check = Result<(), BrokenInvariant>;

/// Fails with `why` unless the invariant `holds`.
fn check(invariant: Invariant, holds: bool, why: impl FnOnce() -> String) -> Check {
    if holds {
        Ok(())
    } else {
        Err(BrokenInvariant::new(invariant, why()))
    }
}

/// The leaders and the committed entries of a run.
#[derive(Debug, Clone, Default)]
pub(super) struct SafetyHistory {
    pub(super) leaders: BTreeSet<(Term, NodeIndex)>,
    /// The committed entries from index 1 on, and the term in which each was committed.
    pub(super) committed: Vec<(EntryKey, Term)>,
}

impl SafetyHistory {
    /// Adds a leader. No node may have led its term before, except those that `may_have_led` allows.
    pub(super) fn add_leader(
        &mut self,
        leader: NodeIndex,
        term: Term,
        may_have_led: impl Fn(NodeIndex) -> bool,
    ) -> Check {
        let rival = self
            .leaders
            .range((term, 0)..=(term, NodeIndex::MAX))
            .map(|&(_, earlier)| earlier)
            .find(|&earlier| !may_have_led(earlier));
        self.leaders.insert((term, leader));

        let why = match rival {
            None => return Ok(()),
            Some(rival) if rival == leader => format!("{} led term {term} twice", node_id(leader)),
            Some(rival) => format!(
                "{} and {} both led term {term}",
                node_id(rival),
                node_id(leader)
            ),
        };
        Err(BrokenInvariant::new(Invariant::ElectionSafety, why))
    }

    /// Checks that the log of a leader holds what was committed in earlier terms. The last of these entries is enough,
    /// since logs match.
    pub(super) fn check_completeness(
        &self,
        leader: NodeIndex,
        term: Term,
        holds: impl Fn(&EntryId) -> bool,
    ) -> Check {
        let mut newest_first = self.committed.iter().rev();
        let Some((key, commit_term)) = newest_first.find(|(_, commit_term)| *commit_term < term)
        else {
            return Ok(());
        };

        let id = key.id();
        check(Invariant::LeaderCompleteness, holds(&id), || {
            format!(
                "{} leads term {term} without entry {id:?}, which was committed in term \
                {commit_term}",
                node_id(leader)
            )
        })
    }

    /// Checks an entry that a node committed in `term`, and adds it if no node has committed its index before. Entries
    /// must come in order: one after a gap is neither checked nor added.
    pub(super) fn commit(&mut self, node: NodeIndex, key: EntryKey, term: Term) -> Check {
        if self.committed.len() as Index == key.index - 1 {
            self.committed.push((key, term));
        }
        self.check_committed(node, key)
    }

    /// Takes back an entry and all after it, if it is committed.
    pub(super) fn uncommit(&mut self, key: EntryKey) {
        if self.committed_at(key.index) == Some(key) {
            self.committed.truncate(key.index as usize - 1);
        }
    }

    fn committed_at(&self, index: Index) -> Option<EntryKey> {
        let (key, _) = self.committed.get(index as usize - 1)?;
        Some(*key)
    }

    /// Checks that no node committed another entry at the same index.
    pub(super) fn check_committed(&self, node: NodeIndex, key: EntryKey) -> Check {
        let Some(first) = self.committed_at(key.index) else {
            return Ok(());
        };
        check(Invariant::StateMachineSafety, first == key, || {
            format!(
                "{} commits {:?}, and {:?} was committed there",
                node_id(node),
                key.id(),
                first.id()
            )
        })
    }
}

/// Checks an operation on the log of a leader, which ends at `last`.
pub(super) fn check_append_only(op: &WalOp, last: Index) -> Check {
    let removes = match op {
        WalOp::Append(entries) => entries.first().is_some_and(|first| first.id.index <= last),
        WalOp::InstallSnapshot(_) => true,
        _ => false,
    };
    check(Invariant::LeaderAppendOnly, !removes, || {
        "a leader overwrites or deletes entries of its own log".to_owned()
    })
}

/// Checks that a term never decreases, and that a vote never changes within a term.
pub(super) fn check_hard_state(before: &HardState, after: &HardState) -> Check {
    let keeps_vote = before.vote.is_none() || before.vote == after.vote;
    let is_newer = after.term > before.term || (after.term == before.term && keeps_vote);
    check(Invariant::Durability, is_newer, || {
        format!("{after:?} after {before:?}")
    })
}

/// Returns how many disks must hold an acknowledged write.
pub(super) fn promised_copies(replication: Replication, voters: usize) -> usize {
    match replication {
        Replication::Async => 1,
        Replication::Quorum => voters / 2 + 1,
        Replication::Sync => voters,
    }
}

/// Checks how many disks hold an acknowledged write.
pub(super) fn check_copies(entry: &EntryId, copies: usize, needed: usize) -> Check {
    check(Invariant::Acknowledgement, copies >= needed, || {
        format!("{entry:?} is acknowledged and {copies} disks hold it, not {needed}")
    })
}
