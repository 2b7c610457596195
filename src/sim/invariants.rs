//! Checks the safety properties (`safety`) in a simulated run. Most of them are checked where they could break: when an
//! entry is written, applied or acknowledged, when a message leaves, when a node becomes leader. After every thousandth
//! event, all of them are checked on the whole state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::base::event::{Event, Loss};
use crate::base::types::{ClusterId, Election, EntryId, Index, Term};
use crate::base::value::Key;
use crate::model::plan::{Expect, Micros, NodeIndex, Plan};
use crate::replica::kv::Command;
use crate::replica::protocol::log::LeaderEpoch;
use crate::replica::protocol::message::AppendOutcome;
use crate::replica::protocol::{Body, Entry, HardState, Message, Node, WalOp};
use crate::sim::node_invariants::excess_bytes;
use crate::sim::queue::Nanos;
use crate::sim::reference_log::{EntryKey, ReferenceLog, ShadowLog, node_id};
use crate::sim::safety::{
    BrokenInvariant, Check, Invariant, SafetyHistory, check_append_only, check_hard_state,
};
use crate::sim::stats::Coverage;
use crate::sim::world::{World, node_index_of};

/// An invariant that does not hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    pub invariant: &'static str,
    /// How it was violated.
    pub what: String,
    /// In microseconds of virtual time.
    pub at: Micros,
}

/// What the checker remembers of one node.
#[derive(Debug, Default)]
pub(super) struct NodeRecord {
    pub(super) shadow: ShadowLog,
    pub(super) hard_state: HardState,
    pub(super) commit: Index,
    pub(super) commit_on_disk: Index,
    pub(super) applied: Index,
    pub(super) store_epoch: u64,
    /// The term that it led after its last turn.
    pub(super) led: Option<Term>,
    progress: Option<NodeProgress>,
    /// Whether it has appended entries since it started. Only from then on is its log bounded.
    pub(super) has_appended: bool,
    /// Whether entries or a snapshot have replaced a part of its log since it started.
    pub(super) has_truncated: bool,
    /// Since when it has led without a break.
    pub(super) leads_since: Option<Nanos>,
    /// The histories and last indices of all snapshots that it installed. Only recorded in modes where committed
    /// entries can be lost.
    pub(super) installed: Vec<(Arc<Vec<LeaderEpoch>>, Index)>,
    /// How many elections it has started.
    pub(super) elections: u64,
    /// When it last lost its disk, and how many entries were committed then.
    pub(super) wiped: Option<(Nanos, Index)>,
}

/// All that the checks after a turn depend on: the term, whether the node leads it, the indices of the last committed,
/// applied and compacted entry, the epoch of its store, and whether it has appended entries.
type NodeProgress = (Term, bool, [Index; 3], u64, bool);

pub(super) struct InvariantChecker {
    pub(super) expect: Expect,
    /// Whether all nodes must apply the same entry at each index.
    pub(super) is_linearizable: bool,
    pub(super) nodes: Vec<NodeRecord>,
    pub(super) reference_log: ReferenceLog,
    pub(super) history: SafetyHistory,
    /// Keys whose writes were reported lost: when, in the order of the clients' operations, and the index of the last
    /// lost entry, or the highest number if that is unknown.
    pub(super) lost: BTreeMap<Key, Vec<(usize, Index)>>,
    /// Operations whose entries were only on a disk that was lost.
    pub(super) excused: BTreeSet<usize>,
    pub(super) has_lost_disks: bool,
    pub(super) has_changed_members: bool,
    /// The smallest number of voters in any configuration so far.
    pub(super) fewest_voters: usize,
    /// The first node that named a cluster in a message, and that cluster.
    pub(super) cluster: Option<(NodeIndex, ClusterId)>,
    pub(super) events_checked: u64,
}

impl InvariantChecker {
    pub(super) fn new(plan: &Plan) -> InvariantChecker {
        InvariantChecker {
            expect: plan.expect,
            is_linearizable: plan.mode.is_linearizable(),
            nodes: Vec::new(),
            reference_log: ReferenceLog::of(plan.scale.limits.idempotency_keys),
            history: SafetyHistory::default(),
            lost: BTreeMap::new(),
            excused: BTreeSet::new(),
            has_lost_disks: false,
            has_changed_members: false,
            fewest_voters: plan.nodes,
            cluster: None,
            events_checked: 0,
        }
    }

    pub(super) fn record(&self, node_index: NodeIndex) -> &NodeRecord {
        &self.nodes[usize::from(node_index)]
    }

    pub(super) fn add_node(&mut self) {
        self.nodes.push(NodeRecord::default());
    }
}

impl World {
    /// Remembers the state of a node that starts on its disk.
    pub(super) fn record_start(&mut self, node_index: NodeIndex) {
        let Some(node) = &self.replicas[node_index as usize].node else {
            return;
        };
        let record = &mut self.checker.nodes[node_index as usize];
        record.shadow = ShadowLog::of(node.log());
        record.hard_state = self.replicas[node_index as usize]
            .disk
            .synced()
            .hard_state()
            .clone();
        (record.applied, record.store_epoch) = (node.applied_index(), node.store_epoch());
        record.commit = node.commit_index();
        // In raft this is only a hint, which a power cut may take back.
        record.commit_on_disk = node.commit_index();
        (record.led, record.leads_since, record.progress) = (None, None, None);
        (record.has_appended, record.has_truncated) = (false, false);
        let broken = self.checker.state_machine(node_index, node);
        self.require(broken);
    }

    /// Handles a torn or failed write. Without votes, the node may write other entries with the same ids, since no
    /// message relied on these. What a single voter had counted as committed by this write is not committed.
    pub(super) fn record_torn_write(&mut self, node_index: NodeIndex, records: &[WalOp]) {
        // The followers may hold these entries, and a later leader may commit them.
        if self.replica(node_index).has_sent_early {
            return;
        }
        for record in records {
            let WalOp::Append(entries) = record else {
                continue;
            };
            for entry in entries {
                let is_own = node_index_of(&entry.id.leader) == Some(node_index);
                if is_own && !self.replica(node_index).disk.holds(&entry.id) {
                    let key = EntryKey::of(&entry.id);
                    if !self
                        .node_indices()
                        .any(|p| self.replica(p).disk.holds(&entry.id))
                    {
                        self.checker.uncommit(key);
                    }
                    self.checker.reference_log.forget(key);
                }
            }
        }
    }

    /// Handles the loss of a disk. Writes that no other disk holds are excused: no node is left that could report them.
    pub(super) fn record_wipe(&mut self, node_index: NodeIndex) {
        self.checker.has_lost_disks = true;
        let wiped = Some((self.now, self.checker.history.committed.len() as Index));
        let record = &mut self.checker.nodes[node_index as usize];
        *record = NodeRecord {
            wiped,
            installed: std::mem::take(&mut record.installed),
            ..NodeRecord::default()
        };
        for (operation, entry) in self.clients.acknowledged_writes() {
            let holds =
                |other: NodeIndex| other != node_index && self.replica(other).disk.holds(entry);
            if self.replica(node_index).disk.holds(entry) && !self.node_indices().any(holds) {
                self.checker.excused.insert(operation);
            }
        }
    }

    /// Checks an operation on the log that a node is about to write.
    pub(super) fn check_wal_op(&mut self, node_index: NodeIndex, op: &WalOp) {
        let Some(node) = &self.replicas[node_index as usize].node else {
            return;
        };
        let now = self.now;
        let checker = &mut self.checker;
        let record = &mut checker.nodes[node_index as usize];
        let still_leads =
            record.led.is_some() && node.is_leader() && record.led == Some(node.term());
        let last = record.shadow.last_index();
        let named = |broken: BrokenInvariant| {
            let why = format!("{}: {}", node_id(node_index), broken.why);
            (broken.invariant.name(), why)
        };
        let mut broken = None;
        match op {
            WalOp::HardState(hard_state) => {
                broken = check_hard_state(&record.hard_state, hard_state)
                    .err()
                    .map(named);
                record.hard_state = hard_state.clone();
            }
            WalOp::Append(entries) => {
                let Some(first) = entries.first() else {
                    return;
                };
                let cuts = first.id.index <= last;
                let is_own = node.is_leader()
                    && first.id.term == node.term()
                    && node_index_of(&first.id.leader) == Some(node_index);
                if is_own || still_leads {
                    broken = check_append_only(op, last).err().map(named);
                }
                record.has_appended = true;
                record.has_truncated |= cuts;
                record.shadow.cut(first.id.index);
                for entry in entries {
                    let before = record.shadow.at(entry.id.index - 1);
                    if let Err(what) = checker.reference_log.write(before, entry, now) {
                        broken = Some(named(BrokenInvariant::new(Invariant::LogMatching, what)));
                    }
                    record.shadow.push(EntryKey::of(&entry.id));
                    if let Command::Members(members) = &entry.command {
                        checker.has_changed_members = true;
                        checker.fewest_voters = checker.fewest_voters.min(members.voters.len());
                    }
                }
                let is_change = |entry: &&Entry| matches!(entry.command, Command::Members(_));
                let change = entries.iter().find(|entry| is_own && is_change(entry));
                if let Some(change) = change {
                    self.check_change(node_index, change);
                }
                if cuts {
                    self.check_members(node_index);
                }
            }
            WalOp::Commit { index, .. } => {
                if checker.is_linearizable && *index < record.commit_on_disk {
                    let before = record.commit_on_disk;
                    let what = format!("{}: {index} after {before}", node_id(node_index));
                    broken = Some(("the commit index must never go back", what));
                }
                record.commit_on_disk = *index;
            }
            WalOp::Compact { compacted, .. } => {
                if compacted.index > node.applied_index() {
                    let what = format!(
                        "{} compacts {compacted:?} before it applies it",
                        node_id(node_index)
                    );
                    broken = Some(("compaction must keep what is not applied", what));
                }
                record.shadow.follow(op);
            }
            WalOp::InstallSnapshot(snapshot) => {
                record.has_truncated = true;
                if record.shadow.diverges_from(snapshot) {
                    self.stats.cover(Coverage::SnapshotOverDiverged);
                }
                if still_leads {
                    broken = check_append_only(op, last).err().map(named);
                }
                record.shadow.follow(op);
            }
            WalOp::Recovering(_) | WalOp::Cluster(_) => {}
        }
        if let Some((invariant, what)) = broken {
            self.fail(invariant, what);
        }
    }

    /// Checks a node after its turn.
    pub(super) fn check_progress(&mut self, node_index: NodeIndex) {
        let Some(node) = &self.replicas[node_index as usize].node else {
            return;
        };
        let now = self.now;
        let checker = &mut self.checker;
        let record = &mut checker.nodes[node_index as usize];
        let progress = Some(progress_of(node, record.has_appended));
        // Nothing has changed since the last check.
        if record.progress == progress {
            return;
        }
        record.progress = progress;
        let (before, led) = (record.commit, record.led == Some(node.term()));
        let goes_back = checker.is_linearizable && node.commit_index() < before;
        let broken = checker.progress(node_index, node);
        let bound = most_kept(node);
        let excess = excess_bytes(node, self.plan.scale.value_bytes);
        let record = &mut checker.nodes[node_index as usize];
        record.led = node.is_leader().then(|| node.term());
        record.leads_since = node.is_leader().then(|| record.leads_since.unwrap_or(now));
        let has_appended = record.has_appended;
        let kept = node
            .applied_index()
            .saturating_sub(node.log().compacted_index());
        if record.has_appended && kept as usize > bound + 1 {
            let what = format!(
                "{} keeps {kept} applied entries, above {bound}",
                node_id(node_index)
            );
            self.fail("bounded memory", what);
        }
        if has_appended && excess > 0 {
            let what = format!(
                "the log of {} is {excess} bytes too long",
                node_id(node_index)
            );
            self.fail("bounded memory", what);
        }
        if goes_back {
            let what = format!("{} forgets that {before} is committed", node_id(node_index));
            self.fail("the commit index must never go back", what);
        }
        self.require(broken);
        if led {
            self.check_commit(node_index, before);
        }
    }

    pub(super) fn check_event(&mut self, node_index: NodeIndex, event: &Event) {
        match event {
            Event::ElectionStarted { .. } => self.checker.nodes[node_index as usize].elections += 1,
            Event::Leader { term } => self.check_leader(node_index, *term),
            Event::VotingRestored { by: Some(_) } => self.check_restored(node_index),
            Event::Lost(loss) => {
                if self.checker.is_linearizable {
                    let what = format!("{} lost {} writes", node_id(node_index), loss.count);
                    self.fail("leader completeness", what);
                }
                self.record_loss(loss);
            }
            _ => {}
        }
    }

    /// Remembers which writes a node reported lost.
    pub(super) fn record_loss(&mut self, loss: &Loss) {
        let now = self.clients.logical_time;
        for write in &loss.writes {
            let index = write.entry.as_ref().map_or(Index::MAX, |entry| entry.index);
            let reported = self.checker.lost.entry(write.key.clone()).or_default();
            reported.push((now, index));
        }
    }

    /// Checks a new leader: no other node has led its term, the node has not led it before, and its log holds
    /// everything that was committed in earlier terms.
    fn check_leader(&mut self, node_index: NodeIndex, term: Term) {
        self.check_stability(node_index);
        self.check_rank(node_index);
        let lost_disks = self.checker.has_lost_disks;
        let is_exclusive =
            self.plan.mode.elects_by_vote() && (self.checker.is_linearizable || !lost_disks);
        let may_have_led = |other| match other == node_index {
            true => lost_disks,
            false => !is_exclusive,
        };
        let history = &mut self.checker.history;
        let mut check = history.add_leader(node_index, term, may_have_led);
        if check.is_ok() && self.checker.is_linearizable {
            let node = self.replicas[node_index as usize].node.as_ref();
            let holds = |id: &EntryId| node.is_some_and(|node| node.log().contains(Some(id)));
            let history = &self.checker.history;
            check = history.check_completeness(node_index, term, holds);
        }
        self.require(check);
    }

    /// Checks that the disk holds what a message promises.
    pub(super) fn check_promise(&mut self, from: NodeIndex, to: NodeIndex, message: &Message) {
        let term = message.header.term;
        if let Body::RequestVote { .. } = message.body {
            self.stats.on_vote_request(from, term);
        }
        let disk = self.replica(from).disk.synced();
        let hard_state = disk.hard_state();
        let voted = |term: Term, candidate: NodeIndex| {
            let is_vote = hard_state.vote.as_ref().and_then(node_index_of) == Some(candidate);
            hard_state.term > term || (hard_state.term == term && is_vote)
        };
        let kept = match &message.body {
            Body::AppendAck(AppendOutcome::Stored(upto)) => {
                term != hard_state.term || disk.last_index() >= *upto
            }
            Body::VoteResponse {
                term,
                pre: false,
                granted: true,
                ..
            } => voted(*term, to),
            Body::RequestVote { .. } => {
                self.plan.mode.election != Election::Raft || voted(term, from)
            }
            _ => true,
        };
        // The sender's term must be on its disk, since a node may never go back to an earlier one. Only candidates ask
        // for votes in a term that they have not begun.
        let is_candidate = matches!(
            message.body,
            Body::PreVote { .. } | Body::RequestVote { .. }
        );
        let kept = kept && (is_candidate || term <= hard_state.term);
        if !kept {
            let (a, b) = (node_id(from), node_id(to));
            let what = format!(
                "{a} promises {b} what its disk does not hold: {:?}",
                message.kind()
            );
            self.fail("persist before promise", what);
        }
    }
}

fn progress_of(node: &Node, has_appended: bool) -> NodeProgress {
    let compacted = node.log().compacted_index();
    let indices = [node.commit_index(), node.applied_index(), compacted];
    (
        node.term(),
        node.is_leader(),
        indices,
        node.store_epoch(),
        has_appended,
    )
}

/// How many events lie between two checks of the whole state.
const FULL_CHECK_INTERVAL: u64 = 1000;

impl World {
    pub(super) fn check_periodically(&mut self) {
        self.checker.events_checked += 1;
        if self
            .checker
            .events_checked
            .is_multiple_of(FULL_CHECK_INTERVAL)
        {
            self.check_everything(false);
        }
        if self.checker.expect == Expect::OneLeader
            && self.checker.events_checked.is_multiple_of(16)
        {
            self.check_single_leader();
        }
    }

    pub(super) fn check_final_state(&mut self) {
        self.check_everything(true);
    }

    /// Repeats the checks on the whole state.
    fn check_everything(&mut self, is_last: bool) {
        let mut broken = None;
        // Comparing stores is slow: each time some nodes have their turn, and at the end all of them.
        let full_checks = self.checker.events_checked / FULL_CHECK_INTERVAL;
        for (node_index, replica) in self.replicas.iter().enumerate() {
            let has_turn = is_last || full_checks % 16 == node_index as u64;
            let node_index = node_index as NodeIndex;
            let Some(node) = &replica.node else {
                continue;
            };
            if !self.checker.nodes[node_index as usize]
                .shadow
                .matches(node.log())
            {
                let what = format!(
                    "{}: its log differs from what it wrote to its disk",
                    node_id(node_index)
                );
                broken = Some(("log matching", what));
            }
            let held = || {
                node.log()
                    .iter()
                    .map(|entry| entry.command.size())
                    .sum::<usize>()
            };
            if has_turn && held() != node.log().bytes() {
                let what = format!("{} miscounts the size of its log", node_id(node_index));
                broken = Some(("bounded memory", what));
            }
            if has_turn && let Err(violated) = self.checker.state_machine(node_index, node) {
                broken = Some((violated.invariant.name(), violated.why));
            }
        }
        if let Some((invariant, what)) = broken {
            self.fail(invariant, what);
        }
        if is_last {
            self.check_histories();
        }
        for node_index in self.node_indices() {
            self.check_members(node_index);
            self.check_pending(node_index);
            self.check_uncommitted(node_index);
        }
    }

    /// Checks that equal logs remember the same history of leaders.
    fn check_histories(&mut self) {
        let Some(leader) = self.leader_node() else {
            return;
        };
        let history = leader.log().history();
        let differs = |node: &Node| {
            node.log().last() == leader.log().last() && node.log().history() != history
        };
        let other = self.live_members(leader).find(|node| differs(node));
        if let Some(other) = other {
            let id = &other.config().id;
            let what = format!("{id} remembers other leaders of the same log");
            self.fail("log matching", what);
        }
    }

    fn check_single_leader(&mut self) {
        let limit = 2 * self.plan.scale.election_timeout * 1000;
        let leaders: Vec<NodeIndex> = self
            .node_indices()
            .filter(|node_index| {
                let since = self.checker.nodes[*node_index as usize].leads_since;
                let replica = self.replica(*node_index);
                let leads =
                    replica.is_healthy() && replica.node.as_ref().is_some_and(Node::is_leader);
                leads && since.is_some_and(|since| self.now - since > limit)
            })
            .collect();
        if let [a, b, ..] = leaders[..] {
            let what = format!(
                "{} and {} both lead for a long time",
                node_id(a),
                node_id(b)
            );
            self.fail("one leader", what);
        }
    }
}

impl InvariantChecker {
    /// Checks the entries that a node has applied since its last turn: all nodes must apply the same ones.
    pub(super) fn progress(&mut self, node_index: NodeIndex, node: &Node) -> Check {
        let record = &mut self.nodes[node_index as usize];
        let (applied, commit) = (node.applied_index(), node.commit_index());
        record.commit = commit;
        if node.store_epoch() != record.store_epoch {
            (record.store_epoch, record.applied) = (node.store_epoch(), applied);
            return self.state_machine(node_index, node);
        }
        let from = record.applied;
        record.applied = applied;
        for index in from + 1..=applied {
            let Some(key) = node.log().id_at(index).as_ref().map(EntryKey::of) else {
                continue;
            };
            self.reference_log.apply(key);
            if self.is_linearizable {
                self.history.commit(node_index, key, node.term())?;
            }
        }
        Ok(())
    }

    /// Takes back an entry that no disk holds. Only a single voter counts an entry as committed before it is written,
    /// and it answers clients only afterwards.
    fn uncommit(&mut self, key: EntryKey) {
        let at = key.index as usize - 1;
        let committed = &mut self.history.committed;
        if committed.get(at).is_some_and(|(one, _)| *one == key) {
            committed.truncate(at);
        }
    }

    /// Checks that a node's store is the result of its log.
    fn state_machine(&self, node_index: NodeIndex, node: &Node) -> Check {
        let last = node.applied_id().as_ref().map(EntryKey::of);
        if let Some(key) = last.filter(|_| self.is_linearizable) {
            self.history.check_committed(node_index, key)?;
        }
        match self.reference_log.store(last) {
            Some(store) if store != *node.store() => {
                let node = node_id(node_index);
                let why = format!("{node}: its store is not the result of its log");
                Err(BrokenInvariant::new(Invariant::StateMachineSafety, why))
            }
            _ => Ok(()),
        }
    }
}

/// The most applied entries that a node may keep.
fn most_kept(node: &Node) -> usize {
    let window = match node.config().snapshot_every {
        Some(every) => 2 * every,
        None => {
            let window = node.config().log_window.max(node.store().len());
            window + window / 4
        }
    };
    // It also keeps what a follower needs next.
    2 * window + node.store().items()
}
