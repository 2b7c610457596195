//! The safety properties, and functions to check them. Five of them have the names of figure 3.2 in Ongaro's
//! dissertation (figure 3 of the Raft paper). `sim/invariants` checks them in the simulator,
//! `sim/model_check/invariant.rs` in the model checker, and `hosts/cluster/events/safety.rs` in a repeatable live run.
//!
//! Two properties are checked in two ways. The simulator has one run, so it compares each log and store with a record
//! of all entries (`sim/reference_log.rs`). The model checker follows all runs at once, so it compares logs and stores
//! in pairs.

use std::collections::BTreeSet;
use std::fmt;
use std::hash::Hasher;

use crate::base::types::{Election, EntryId, Incarnation, Index, Mode, NodeId, Replication, Term};
use crate::model::plan::{NodeIndex, node_id};
use crate::replica::protocol::{HardState, WalOp};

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
pub(crate) struct BrokenInvariant {
    pub(crate) invariant: Invariant,
    pub(crate) why: String,
    /// The entries that `why` names, in its order.
    pub(crate) entries: Vec<EntryKey>,
}

impl BrokenInvariant {
    pub(crate) fn new(invariant: Invariant, why: String) -> BrokenInvariant {
        BrokenInvariant {
            invariant,
            why,
            entries: Vec::new(),
        }
    }

    fn about(self, entries: &[EntryKey]) -> BrokenInvariant {
        let entries = entries.to_vec();
        BrokenInvariant { entries, ..self }
    }
}

pub(crate) type Check = Result<(), BrokenInvariant>;

/// Fails with `why` unless the invariant `holds`.
fn check(invariant: Invariant, holds: bool, why: impl FnOnce() -> String) -> Check {
    if holds {
        Ok(())
    } else {
        Err(BrokenInvariant::new(invariant, why()))
    }
}

/// An [`EntryId`] as plain numbers, which are cheap to copy and to hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct EntryKey {
    pub(crate) index: Index,
    pub(crate) term: Term,
    pub(crate) incarnation: Incarnation,
    pub(crate) leader: u32,
}

impl EntryKey {
    pub(crate) fn of(id: &EntryId) -> EntryKey {
        EntryKey {
            index: id.index,
            term: id.term,
            incarnation: id.incarnation,
            leader: id.leader.number().unwrap_or(0) as u32,
        }
    }

    pub(crate) fn id(&self) -> EntryId {
        EntryId {
            index: self.index,
            term: self.term,
            leader: NodeId::nth(self.leader as usize),
            incarnation: self.incarnation,
        }
    }
}

impl std::hash::Hash for EntryKey {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.index ^ self.term.rotate_left(32) ^ self.incarnation);
    }
}

/// The leaders and the committed entries of a run. `N` is the number of a node.
#[derive(Debug, Clone, Default)]
pub(crate) struct SafetyHistory<N = NodeIndex> {
    pub(crate) leaders: BTreeSet<(Term, N)>,
    /// The committed entries from index 1 on, and the term in which each was committed.
    pub(crate) committed: Vec<(EntryKey, Term)>,
}

// The three properties. Each of these functions returns the evidence of a violation.
impl<N: Copy + Ord + Default> SafetyHistory<N> {
    /// Election Safety: returns a node that has led `term` already, unless `may_have_led` allows that.
    pub(crate) fn find_rival(&self, term: Term, may_have_led: impl Fn(N) -> bool) -> Option<N> {
        let from_term = self.leaders.range((term, N::default())..);

        from_term
            .take_while(|(led, _)| *led == term)
            .map(|&(_, earlier)| earlier)
            .find(|&earlier| !may_have_led(earlier))
    }

    /// Leader Completeness: returns an entry that was committed before `term` and that its leader does not hold, with
    /// the term of that commit. The last of these entries is enough, since logs match.
    pub(crate) fn missing_entry(
        &self,
        term: Term,
        holds: impl Fn(&EntryId) -> bool,
    ) -> Option<(EntryKey, Term)> {
        let mut newest_first = self.committed.iter().rev();
        let last = newest_first.find(|(_, commit_term)| *commit_term < term);

        last.copied().filter(|(key, _)| !holds(&key.id()))
    }

    /// State Machine Safety: returns another entry that was committed at the index of `key`.
    pub(crate) fn conflicting_entry(&self, key: EntryKey) -> Option<EntryKey> {
        self.committed_at(key.index).filter(|first| *first != key)
    }

    /// Adds an entry that was committed in `term`, if it is the next one.
    pub(crate) fn add_commit(&mut self, key: EntryKey, term: Term) {
        if self.committed.len() as Index == key.index - 1 {
            self.committed.push((key, term));
        }
    }

    fn committed_at(&self, index: Index) -> Option<EntryKey> {
        let (key, _) = self.committed.get(index as usize - 1)?;
        Some(*key)
    }
}

// The same as checks, for a run that ends at its first violation.
impl SafetyHistory {
    /// Adds a leader. No node may have led its term before, except those that `may_have_led` allows.
    pub(crate) fn add_leader(
        &mut self,
        leader: NodeIndex,
        term: Term,
        may_have_led: impl Fn(NodeIndex) -> bool,
    ) -> Check {
        let rival = self.find_rival(term, may_have_led);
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

    /// Checks that the log of a leader holds what was committed in earlier terms.
    pub(crate) fn check_completeness(
        &self,
        leader: NodeIndex,
        term: Term,
        holds: impl Fn(&EntryId) -> bool,
    ) -> Check {
        let Some((key, commit_term)) = self.missing_entry(term, holds) else {
            return Ok(());
        };

        let id = key.id();
        let why = format!(
            "{} leads term {term} without {id}, which was committed in term {commit_term}",
            node_id(leader)
        );
        Err(BrokenInvariant::new(Invariant::LeaderCompleteness, why).about(&[key]))
    }

    /// Checks an entry that a node committed in `term`, and adds it if no node has committed its index before. Entries
    /// must come in order: one after a gap is neither checked nor added.
    pub(crate) fn commit(&mut self, node: NodeIndex, key: EntryKey, term: Term) -> Check {
        self.add_commit(key, term);
        self.check_committed(node, key)
    }

    /// Takes back an entry and all after it, if it is committed.
    pub(crate) fn uncommit(&mut self, key: EntryKey) {
        if self.committed_at(key.index) == Some(key) {
            self.committed.truncate(key.index as usize - 1);
        }
    }

    /// Checks that no node committed another entry at the same index.
    pub(crate) fn check_committed(&self, node: NodeIndex, key: EntryKey) -> Check {
        let Some(first) = self.conflicting_entry(key) else {
            return Ok(());
        };

        let why = format!(
            "{} commits {}, and {} was committed there",
            node_id(node),
            key.id(),
            first.id()
        );
        Err(BrokenInvariant::new(Invariant::StateMachineSafety, why).about(&[key, first]))
    }
}

/// Checks an operation on the log of a leader, which ends at `last`.
pub(crate) fn check_append_only(op: &WalOp, last: Index) -> Check {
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
pub(crate) fn check_hard_state(before: &HardState, after: &HardState) -> Check {
    let keeps_vote = before.vote.is_none() || before.vote == after.vote;
    let is_newer = after.term > before.term || (after.term == before.term && keeps_vote);
    check(Invariant::Durability, is_newer, || {
        format!("{after:?} after {before:?}")
    })
}

/// Returns how many disks must hold an acknowledged write.
pub(crate) fn promised_copies(replication: Replication, voters: usize) -> usize {
    match replication {
        Replication::Async => 1,
        Replication::Quorum => voters / 2 + 1,
        Replication::Sync => voters,
    }
}

/// Checks how many disks hold an acknowledged write.
pub(crate) fn check_copies(entry: &EntryId, copies: usize, needed: usize) -> Check {
    check(Invariant::Acknowledgement, copies >= needed, || {
        format!("{entry} is acknowledged and {copies} disks hold it, not {needed}")
    })
    .map_err(|broken| broken.about(&[EntryKey::of(entry)]))
}
