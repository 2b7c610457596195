//! Checks Election Safety, Leader Completeness and State Machine Safety with `model/safety.rs`, in a run that has begun
//! with stopped time, until that time runs.
//!
//! The monitor sees each node after each of its batches, when the disk has it and before any message leaves. So the
//! first node that it sees with a committed entry is the leader that has committed it, in the term of that commit.
//!
//! A simulation ends at its first violation, but a live run goes on. After two entries were committed at one index, the
//! committed entries are a tree, and the monitor keeps each path as a history of its own, a *branch*:
//!
//! ```text
//! index      1   2   3
//! branch 0   t1  t1         node-1 has committed x = 1
//! branch 1   t1  t2  t2     node-3 leads term 2 without it, and has committed its own entries
//! ```
//!
//! Only the commit that begins a branch violates State Machine Safety. A node that applies either branch later, or
//! again after a restart, is no news. Likewise, only the first leader that lacks the end of a branch is reported.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use crate::base::event::event_text::Lang;
use crate::base::types::{Election, EntryId, Index, Mode, NodeId, Term};
use crate::model::recording::message_text::command_text;
use crate::model::safety::{EntryKey, SafetyHistory};
use crate::model::wire::violation::{Evidence, FirstCommit, NamedEntry, SafetyViolation};
use crate::replica::kv::Command;
use crate::replica::protocol::Node;
use crate::replica::protocol::log::{LeaderEpoch, Log, id_in, is_in};

/// A live cluster may have more nodes than a simulated one, so this history has the numbers in their names.
type History = SafetyHistory<usize>;

#[derive(Debug)]
pub(super) struct SafetyMonitor {
    lang: Lang,
    /// Has each leader of the run, and no entries.
    elections: History,
    /// Never empty.
    branches: Vec<History>,
    commits: HashMap<EntryKey, Commit>,
    /// All leaders of the run: a late commit of an earlier term also concerns one that no longer leads.
    leaders: BTreeMap<(Term, NodeId), Leader>,
    /// The entries that a reported leader lacks.
    known_missing: HashSet<EntryKey>,
}

#[derive(Debug)]
struct Commit {
    first: FirstCommit,
    is_write: bool,
}

/// The log of a leader at its election. It adds only entries of its own term to that.
#[derive(Debug)]
struct Leader {
    term: Term,
    epochs: Arc<Vec<LeaderEpoch>>,
    last_index: Index,
    is_reported: bool,
}

impl Leader {
    fn holds(&self, id: &EntryId) -> bool {
        is_in(&self.epochs, self.last_index, id)
    }

    /// Returns the leader that wrote this log's own entry with the index and the term of `missing`, if it has one.
    fn other_election(&self, missing: &NamedEntry) -> Option<NodeId> {
        let own = id_in(&self.epochs, self.last_index, missing.index)?;

        (own.term == missing.term).then_some(own.leader)
    }
}

impl SafetyMonitor {
    /// Returns `None` for a mode that elects without votes, or commits nothing.
    pub(super) fn new(mode: Mode, lang: Lang) -> Option<SafetyMonitor> {
        let is_checked = mode.election != Election::LowestId && mode.waits_for_commit();

        is_checked.then(|| SafetyMonitor {
            lang,
            elections: History::default(),
            branches: vec![History::default()],
            commits: HashMap::new(),
            leaders: BTreeMap::new(),
            known_missing: HashSet::new(),
        })
    }

    /// Returns the new violations in the order of their causes.
    pub(super) fn observe(&mut self, node: &Node) -> Vec<SafetyViolation> {
        let mut violations = Vec::new();

        if self.add_leader(node) {
            violations.extend(self.check_election(node));
            violations.extend(self.check_leaders_from(node.term()));
        }

        if self.has_new_commit(node) {
            violations.extend(self.add_commits(node));

            // The leader of a later term may be elected already, and must have these entries too.
            violations.extend(self.check_leaders_from(node.term() + 1));
        }
        violations
    }

    /// Returns whether `node` has just been elected. A node that has lost its disk may lead its term again, which gives
    /// the term no further leader.
    fn add_leader(&mut self, node: &Node) -> bool {
        let election = (node.term(), node.config().id.clone());
        if !node.is_leader() || self.leaders.contains_key(&election) {
            return false;
        }

        let leader = Leader {
            term: node.term(),
            epochs: node.log().history().clone(),
            last_index: node.log().last_index(),
            is_reported: false,
        };
        self.leaders.insert(election, leader);
        true
    }

    fn check_election(&mut self, node: &Node) -> Option<SafetyViolation> {
        let number = node.config().id.number()?;

        let rival = self.elections.find_rival(node.term(), |_| false);
        self.elections.leaders.insert((node.term(), number));

        let other_leader = NodeId::nth(rival?);
        Some(self.violation_by(node, Evidence::ElectionSafety { other_leader }))
    }

    /// Checks Leader Completeness for each leader of `first_term` or a later one, against each branch.
    fn check_leaders_from(&mut self, first_term: Term) -> Vec<SafetyViolation> {
        let mut violations = Vec::new();
        let leaders = self.leaders.iter_mut();

        for ((_, id), leader) in leaders.filter(|((term, _), _)| *term >= first_term) {
            for branch in &self.branches {
                let Some((last, _)) = branch.missing_entry(leader.term, |id| leader.holds(id))
                else {
                    continue;
                };

                let is_news = self.known_missing.insert(last);
                if !is_news || leader.is_reported {
                    continue;
                }
                leader.is_reported = true;

                let committed = entry_to_name(&self.commits, branch, leader, last);
                let evidence = Evidence::LeaderCompleteness {
                    other_election: leader.other_election(&committed.entry),
                    committed,
                };
                let violation = SafetyViolation::new(id.clone(), leader.term, evidence, self.lang);
                violations.push(violation);
            }
        }
        violations
    }

    /// Logs match, so if the last applied entry is known, all before it are known too.
    fn has_new_commit(&self, node: &Node) -> bool {
        let last = node.applied_id();

        last.is_some_and(|id| !self.commits.contains_key(&EntryKey::of(&id)))
    }

    /// Adds the entries that `node` is the first to apply. If they contradict a branch, they begin another one.
    fn add_commits(&mut self, node: &Node) -> Option<SafetyViolation> {
        let (mut position, shared) = self.closest_branch(node.log());
        let new_keys = self.record_commits(node, shared as Index + 1);
        let first_new = *new_keys.first()?;

        let branch = &self.branches[position];
        let conflict = branch.conflicting_entry(first_new);
        if conflict.is_some() {
            let fork = History {
                committed: branch.committed[..shared].to_vec(),
                ..History::default()
            };
            position = self.branches.len();
            self.branches.push(fork);
        }

        for key in new_keys {
            self.branches[position].add_commit(key, node.term());
        }

        let conflict = conflict?;
        let evidence = Evidence::StateMachineSafety {
            applied: self.commits[&first_new].first.entry.clone(),
            committed: self.commits[&conflict].first.clone(),
            other_election: (conflict.term == first_new.term).then(|| conflict.id().leader),
        };
        Some(self.violation_by(node, evidence))
    }

    /// Returns the position of the branch that shares the most entries with `log`, and their number.
    fn closest_branch(&self, log: &Log) -> (usize, usize) {
        let count_shared = |branch: &History| {
            let is_shared = |(key, _): &(EntryKey, Term)| log.contains(Some(&key.id()));
            branch.committed.partition_point(is_shared)
        };

        let counts = self.branches.iter().map(count_shared).enumerate();
        counts.max_by_key(|(_, shared)| *shared).unwrap_or_default()
    }

    /// Records `node` as the first to commit its entries from the index `first` on. Returns them.
    fn record_commits(&mut self, node: &Node, first: Index) -> Vec<EntryKey> {
        let log = node.log();
        let mut keys = Vec::new();

        for id in (first..=node.applied_index()).map_while(|index| log.id_at(index)) {
            let command = log.entry(id.index).map(|entry| &entry.command);
            let entry = NamedEntry {
                index: id.index,
                term: id.term,
                command: command.map(|command| command_text(command, self.lang)),
            };
            let commit = Commit {
                first: FirstCommit {
                    entry,
                    node: node.config().id.clone(),
                    term: node.term(),
                },
                is_write: matches!(command, Some(Command::Put { .. } | Command::Delete { .. })),
            };

            let key = EntryKey::of(&id);
            self.commits.insert(key, commit);
            keys.push(key);
        }
        keys
    }

    fn violation_by(&self, node: &Node, evidence: Evidence) -> SafetyViolation {
        SafetyViolation::new(node.config().id.clone(), node.term(), evidence, self.lang)
    }
}

/// Returns the last write that `leader` lacks, because users know their writes. `last` is the last entry that it lacks.
fn entry_to_name(
    commits: &HashMap<EntryKey, Commit>,
    branch: &History,
    leader: &Leader,
    last: EntryKey,
) -> FirstCommit {
    let newest_first = branch.committed[..last.index as usize].iter().rev();
    let missing = newest_first.take_while(|(key, _)| !leader.holds(&key.id()));

    let mut candidates = missing.map(|(key, _)| &commits[key]);
    let write = candidates.find(|commit| commit.is_write && commit.first.term < leader.term);

    write.unwrap_or(&commits[&last]).first.clone()
}
