//! Safety under random sequences of messages, crashes, pauses, partitions, lost disks and changes of members. The
//! invariants have their names from the Raft paper (figure 3). They are checked after each step, and once more after
//! all faults are over.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cluster::internals::base::event::Event;
use cluster::internals::base::types::{
    Config, Election, EntryId, Index, Mode, NodeId, RaftOptions, Replication, Role, Term,
};
use cluster::internals::base::value::{Key, Value};
use cluster::internals::replica::disk::Disk;
use cluster::internals::replica::protocol::{Input, MemberChange, Reply, RequestId, WriteOp};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::{Config as Runs, RngSeed};

use super::world::World;

const NODES: usize = 5;

#[derive(Debug, Clone)]
enum Op {
    Put(usize, u8),
    Delete(usize, u8),
    Read(usize, u8),
    Advance(u64),
    Kill(usize),
    PowerCut(usize),
    Wipe(usize),
    Revive(usize),
    Pause(usize),
    Resume(usize),
    Cut(usize, usize),
    Heal,
    Hold,
    Release,
    Deliver(usize),
    Drop(usize),
    Double(usize),
    Transfer(usize, usize),
    Add(usize, usize),
    Remove(usize, usize),
}

/// The faults that a test uses.
#[derive(Clone, Copy, PartialEq)]
enum FaultKind {
    Network,
    LostDisks,
    Members,
}

fn any_op(faults: FaultKind) -> impl Strategy<Value = Op> {
    let node = 1..=NODES;
    let pair = (node.clone(), node.clone());
    let write = (node.clone(), 0..4u8);
    let special = move |op: Op| match (faults, op) {
        (FaultKind::LostDisks, Op::Transfer(n, _)) => Op::Wipe(n),
        (FaultKind::Members, Op::Transfer(n, m)) if m % 2 == 0 => Op::Add(n, m),
        (FaultKind::Members, Op::Transfer(n, m)) => Op::Remove(n, m),
        (_, op) => op,
    };
    prop_oneof![
        6 => write.clone().prop_map(|(n, k)| Op::Put(n, k)),
        1 => write.clone().prop_map(|(n, k)| Op::Delete(n, k)),
        3 => write.prop_map(|(n, k)| Op::Read(n, k)),
        8 => (1..500u64).prop_map(Op::Advance),
        2 => node.clone().prop_map(Op::Kill),
        1 => node.clone().prop_map(Op::PowerCut),
        4 => node.clone().prop_map(Op::Revive),
        1 => node.clone().prop_map(Op::Pause),
        2 => node.clone().prop_map(Op::Resume),
        2 => pair.clone().prop_map(|(a, b)| Op::Cut(a, b)),
        2 => Just(Op::Heal),
        1 => Just(Op::Hold),
        2 => Just(Op::Release),
        4 => (0..20usize).prop_map(Op::Deliver),
        1 => (0..20usize).prop_map(Op::Drop),
        1 => (0..20usize).prop_map(Op::Double),
        2 => pair.prop_map(|(n, m)| Op::Transfer(n, m)),
    ]
    .prop_map(special)
}

/// Checks the invariants, and remembers what it needs for that.
struct InvariantChecker {
    mode: Mode,
    leaders: BTreeMap<Term, NodeId>,
    /// The first entry that any node applied at each index.
    applied: BTreeMap<Index, EntryId>,
    commits: BTreeMap<NodeId, Index>,
    writes: BTreeMap<RequestId, Key>,
    /// For each read: the reader, the key, and the index that the reader must have applied.
    reads: BTreeMap<RequestId, (NodeId, Key, Index)>,
    /// The last acknowledged write of each key.
    acknowledged: BTreeMap<Key, EntryId>,
    all_acknowledged: Vec<(Key, EntryId)>,
    seen_replies: usize,
    seen_events: usize,
    unknown: usize,
}

impl InvariantChecker {
    fn new(mode: Mode) -> InvariantChecker {
        InvariantChecker {
            mode,
            leaders: BTreeMap::new(),
            applied: BTreeMap::new(),
            commits: BTreeMap::new(),
            writes: BTreeMap::new(),
            reads: BTreeMap::new(),
            acknowledged: BTreeMap::new(),
            all_acknowledged: Vec::new(),
            seen_replies: 0,
            seen_events: 0,
            unknown: 0,
        }
    }

    fn check(&mut self, world: &World) -> Result<(), TestCaseError> {
        self.election_safety(world)?;
        self.answers(world)?;
        check_one_cluster(world)?;
        if self.mode.is_linearizable() {
            self.state_machine_safety(world)?;
            self.commits_never_go_back(world)?;
        }
        Ok(())
    }

    /// Election Safety: at most one leader can be elected in a given term.
    fn election_safety(&mut self, world: &World) -> Result<(), TestCaseError> {
        for (node, event) in &world.events[self.seen_events..] {
            if let Event::Leader { term } = event
                && self.mode.elects_by_vote()
            {
                let first = self.leaders.entry(*term).or_insert_with(|| node.clone());
                prop_assert_eq!(&*first, node, "two leaders in term {}", term);
            }
            if self.mode.is_linearizable() {
                let lost = matches!(event, Event::Lost(_));
                prop_assert!(!lost, "{} lost something: {:?}", node, event);
            }
        }
        self.seen_events = world.events.len();
        Ok(())
    }

    /// State Machine Safety: no two nodes apply different entries at the same index.
    fn state_machine_safety(&mut self, world: &World) -> Result<(), TestCaseError> {
        for (id, node) in world.alive() {
            let status = node.status(world.now);
            let known = self.commits.get(id).copied().unwrap_or(0);
            for index in known.min(status.applied)..=status.applied {
                let Some(entry) = node.log().id_at(index) else {
                    continue;
                };
                let first = self.applied.entry(index).or_insert_with(|| entry.clone());
                prop_assert_eq!(&*first, &entry, "{} applied another entry", id);
            }
        }
        Ok(())
    }

    /// A node's commit index never decreases while it runs.
    fn commits_never_go_back(&mut self, world: &World) -> Result<(), TestCaseError> {
        let mut commits = BTreeMap::new();
        for (id, node) in world.alive() {
            let commit = node.status(world.now).commit;
            if let Some(before) = self.commits.get(id) {
                prop_assert!(commit >= *before, "{}: {} after {}", id, commit, before);
            }
            commits.insert(id.clone(), commit);
        }
        self.commits = commits;
        Ok(())
    }

    fn answers(&mut self, world: &World) -> Result<(), TestCaseError> {
        for (request, reply) in &world.replies[self.seen_replies..] {
            match reply {
                Reply::Applied { version, .. } => {
                    let Some(key) = self.writes.get(request) else {
                        continue;
                    };
                    let last = self.acknowledged.get(key).map_or(0, |id| id.index);
                    if version.index > last {
                        self.acknowledged.insert(key.clone(), version.clone());
                    }
                    self.all_acknowledged.push((key.clone(), version.clone()));
                }
                Reply::Unknown { .. } => self.unknown += 1,
                // Linearizability: a read sees each write that was acknowledged before the read began.
                Reply::ReadReady => {
                    let (reader, key, least) = &self.reads[request];
                    if let Some(node) = &world.members[reader].node {
                        let applied = node.status(world.now).applied;
                        prop_assert!(
                            applied >= *least,
                            "{} reads {:?} at index {}, but {} was acknowledged before",
                            reader,
                            key,
                            applied,
                            least
                        );
                    }
                }
                _ => {}
            }
        }
        self.seen_replies = world.replies.len();
        Ok(())
    }
}

fn play(
    world: &mut World,
    checker: &mut InvariantChecker,
    ops: &[Op],
) -> Result<(), TestCaseError> {
    world.start_all();
    world.advance(Duration::from_millis(60));
    let mut wiped = BTreeSet::new();
    for (at, op) in ops.iter().enumerate() {
        perform(world, checker, op, at, &mut wiped);
        checker.check(world)?;
    }
    Ok(())
}

fn perform(
    world: &mut World,
    checker: &mut InvariantChecker,
    op: &Op,
    at: usize,
    wiped: &mut BTreeSet<usize>,
) {
    let id = |n: &usize| NodeId::nth(*n);
    match op {
        Op::Put(n, k) => {
            let key = Key::new(&format!("k{k}"));
            let change = WriteOp::Put(Value::string(&at.to_string()));
            let request = world.write(&id(n), key.as_str(), change);
            checker.writes.insert(request, key);
        }
        Op::Delete(n, k) => drop(world.write(&id(n), &format!("k{k}"), WriteOp::Delete)),
        Op::Read(n, k) => {
            let key = Key::new(&format!("k{k}"));
            let least = checker.acknowledged.get(&key).map_or(0, |id| id.index);
            let request = world.next_request();
            checker.reads.insert(request, (id(n), key, least));
            world.ask(&id(n), |request| Input::Read { request });
        }
        Op::Advance(ms) => world.advance(Duration::from_millis(*ms)),
        Op::Kill(n) => world.kill(&id(n)),
        Op::PowerCut(n) => {
            world.kill(&id(n));
            if let Some(member) = world.members.get_mut(&id(n)) {
                member.disk.lose_unsynced();
            }
        }
        // Each disk is lost at most once. Raft promises nothing after a majority has lost its disks.
        Op::Wipe(n) => {
            let most = match checker.mode.election {
                Election::Raft => (NODES - 1) / 2,
                Election::LowestId | Election::Bully => NODES,
            };
            if wiped.len() < most && wiped.insert(*n) {
                world.wipe(&id(n));
            }
        }
        Op::Revive(n) => {
            if world.members.contains_key(&id(n)) {
                world.start(&id(n), false);
            }
        }
        Op::Pause(n) => world.pause(&id(n)),
        Op::Resume(n) => world.resume(&id(n)),
        Op::Cut(a, b) => world.faults.cut(&id(a), &id(b)),
        Op::Heal => world.faults.heal(),
        Op::Hold => world.holding = true,
        Op::Release => {
            world.holding = false;
            world.settle();
        }
        Op::Deliver(n) => {
            if let Some(envelope) = world.wire.remove(*n) {
                world.deliver(envelope);
                world.tick_due();
            }
        }
        Op::Drop(n) => drop(world.wire.remove(*n)),
        Op::Double(n) => {
            if let Some(envelope) = world.wire.get(*n).cloned() {
                world.wire.push_back(envelope);
            }
        }
        Op::Transfer(n, m) => {
            let to = Some(id(m));
            world.ask(&id(n), |request| Input::TransferLeadership { request, to });
        }
        Op::Add(n, m) => {
            let change = MemberChange::Add(id(m));
            world.ask(&id(n), |request| Input::ChangeMembership {
                request,
                change,
            });
        }
        Op::Remove(n, m) => {
            let change = MemberChange::Remove(id(m));
            world.ask(&id(n), |request| Input::ChangeMembership {
                request,
                change,
            });
        }
    }
}

/// Ends all faults, starts all nodes, and waits.
fn end_faults(world: &mut World) {
    world.faults.heal();
    world.holding = false;
    for n in 1..=NODES {
        world.resume(&NodeId::nth(n));
        world.start(&NodeId::nth(n), false);
    }
    world.advance(Duration::from_secs(10));
}

/// Checks that no node refuses another one as a node of another cluster.
fn check_one_cluster(world: &World) -> Result<(), TestCaseError> {
    let disks = world.members.iter();
    let clusters =
        disks.filter_map(|(id, member)| Some((member.disk.durable_state().cluster?.id, id)));
    let clusters: BTreeMap<u64, &NodeId> = clusters.collect();
    prop_assert!(clusters.len() <= 1, "several clusters: {:?}", clusters);
    Ok(())
}

/// Checks that one node leads, all members follow it, and all logs and stores are equal.
fn check_converged(world: &World) -> Result<(), TestCaseError> {
    let statuses: Vec<_> = world.alive().map(|(_, n)| n.status(world.now)).collect();
    let leaders: Vec<_> = statuses.iter().filter(|s| s.role == Role::Leader).collect();
    prop_assert_eq!(leaders.len(), 1, "leaders: {:?}", leaders);
    let leader = leaders[0];
    let store = world.members[&leader.id].node.as_ref().map(|n| n.store());
    for (id, node) in world.alive().filter(|(id, _)| leader.members.contains(id)) {
        let status = node.status(world.now);
        prop_assert_eq!(status.leader.as_ref(), Some(&leader.id));
        prop_assert_eq!(&status.last, &leader.last);
        prop_assert_eq!(status.applied, leader.applied, "{} lags", id);
        prop_assert!(!status.recovering, "{} may not vote yet", id);
        prop_assert!(Some(node.store()) == store, "{} holds something else", id);
    }
    prop_assert_eq!(
        leader.applied,
        leader.last.as_ref().map_or(0, |id| id.index)
    );
    Ok(())
}

fn lost_keys(world: &World) -> BTreeSet<Key> {
    let losses = world.events.iter().filter_map(|(_, event)| match event {
        Event::Lost(loss) => Some(loss),
        _ => None,
    });
    losses
        .flat_map(|loss| loss.writes.iter().map(|write| write.key.clone()))
        .collect()
}

fn run(
    mode: Mode,
    adjust: impl Fn(&mut Config),
    ops: &[Op],
) -> Result<InvariantChecker, TestCaseError> {
    let mut world = World::new(NODES, |config| {
        config.mode = mode;
        config.snapshot_every = Some(3);
        adjust(config);
    });
    let mut checker = InvariantChecker::new(mode);
    play(&mut world, &mut checker, ops)?;
    end_faults(&mut world);
    checker.check(&world)?;
    check_converged(&world)?;
    let statuses = world.alive().map(|(id, node)| (id, node.status(world.now)));
    let leader = statuses
        .filter(|(_, s)| s.role == Role::Leader)
        .map(|(id, _)| id);
    let leader = leader.last().expect("a leader").clone();
    let node = world.members[&leader].node.as_ref().expect("it lives");
    let lost = lost_keys(&world);
    for (key, entry) in &checker.all_acknowledged {
        let is_there = node.log().contains(Some(entry));
        let is_reported = !mode.is_linearizable() && lost.contains(key);
        prop_assert!(is_there || is_reported, "{:?} of {:?} vanished", entry, key);
    }
    Ok(checker)
}

/// Checks that no recovering leader takes the data of a node that is not recovering.
fn check_no_data_taken(world: &World, seen: &mut usize) -> Result<(), TestCaseError> {
    let is_recovering = |id: &NodeId| {
        let node = world.members[id].node.as_ref();
        node.is_some_and(|node| node.is_recovering())
    };
    for (id, event) in &world.events[*seen..] {
        if let Event::Lost(loss) = event
            && let Some(leader) = &loss.to
        {
            let is_taken = !is_recovering(id) && is_recovering(leader);
            prop_assert!(!is_taken, "{} takes the data of {}: {:?}", leader, id, loss);
        }
    }
    *seen = world.events.len();
    Ok(())
}

/// `CASES=10000` runs more cases.
fn runs(cases: u32) -> Runs {
    let wanted = std::env::var("CASES").ok().and_then(|n| n.parse().ok());
    Runs {
        cases: wanted.unwrap_or(cases),
        rng_seed: RngSeed::Fixed(11),
        failure_persistence: None,
        max_shrink_iters: 4000,
        ..Runs::default()
    }
}

fn mode(election: Election, replication: Replication) -> Mode {
    Mode {
        election,
        replication,
    }
}

fn raft_modes() -> impl Strategy<Value = Mode> {
    prop_oneof![
        3 => Just(Mode::RAFT),
        1 => Just(mode(Election::Raft, Replication::Sync)),
    ]
}

fn other_modes() -> impl Strategy<Value = Mode> {
    use Election::*;
    use Replication::*;
    prop::sample::select(vec![
        mode(LowestId, Async),
        mode(LowestId, Quorum),
        mode(LowestId, Sync),
        mode(Bully, Async),
        mode(Bully, Quorum),
        mode(Bully, Sync),
        mode(Raft, Async),
    ])
}

fn any_safeguards() -> impl Strategy<Value = RaftOptions> {
    (any::<bool>(), any::<bool>()).prop_map(|(pre_vote, check_quorum)| RaftOptions {
        pre_vote,
        check_quorum,
        ..RaftOptions::default()
    })
}

proptest! {
    #![proptest_config(runs(250))]

    #[test]
    #[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
    fn raft_loses_no_write_and_reads_are_linearizable(
        mode in raft_modes(),
        ops in vec(any_op(FaultKind::Network), 0..120),
    ) {
        run(mode, |_| {}, &ops)?;
    }

    #[test]
    #[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
    fn raft_without_optional_safeguards_is_safe(
        safeguards in any_safeguards(),
        ops in vec(any_op(FaultKind::Network), 0..120),
    ) {
        run(Mode::RAFT, |config| config.raft_options = safeguards, &ops)?;
    }

    #[test]
    #[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
    fn raft_survives_the_loss_of_a_minority_of_its_disks(
        ops in vec(any_op(FaultKind::LostDisks), 0..120),
    ) {
        run(Mode::RAFT, |_| {}, &ops)?;
    }

    #[test]
    #[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
    fn raft_is_safe_while_its_members_change(
        ops in vec(any_op(FaultKind::Members), 0..120),
    ) {
        run(Mode::RAFT, |_| {}, &ops)?;
    }

    #[test]
    #[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
    fn node_without_its_disk_takes_no_data_in_other_modes(
        mode in prop::sample::select(vec![
            mode(Election::LowestId, Replication::Async),
            mode(Election::LowestId, Replication::Quorum),
            mode(Election::Bully, Replication::Async),
            mode(Election::Bully, Replication::Sync),
        ]),
        ops in vec(any_op(FaultKind::LostDisks), 0..120),
    ) {
        // Messages that a leader sent before it lost its disk must not arrive later: followers would take them for new
        // ones.
        let is_late = |op: &Op| matches!(op, Op::Hold | Op::Pause(_));
        let mut world = World::new(NODES, |config| {
            config.mode = mode;
            config.snapshot_every = Some(3);
        });
        let (mut checker, mut wiped, mut seen) = (InvariantChecker::new(mode), BTreeSet::new(), 0);
        world.start_all();
        world.advance(Duration::from_millis(60));
        for (at, op) in ops.iter().enumerate().filter(|(_, op)| !is_late(op)) {
            perform(&mut world, &mut checker, op, at, &mut wiped);
            check_no_data_taken(&world, &mut seen)?;
        }
        end_faults(&mut world);
        check_no_data_taken(&world, &mut seen)?;
        check_converged(&world)?;
    }

    /// Nodes that run by themselves start one by one, while links are cut. Where the id decides, they cannot know
    /// whether they have lost a disk.
    #[test]
    #[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
    fn nodes_that_start_separately_found_one_cluster(
        mode in prop_oneof![raft_modes(), other_modes()],
        ops in vec(any_op(FaultKind::LostDisks), 0..120),
        cuts in vec((1..=NODES, 1..=NODES), 0..20),
    ) {
        let mut world = World::new(NODES, |config| config.mode = mode);
        if mode.election != Election::Raft {
            (1..=NODES).for_each(|n| world.wipe(&NodeId::nth(n)));
        }
        for (a, b) in cuts {
            world.faults.cut(&NodeId::nth(a), &NodeId::nth(b));
        }
        let (mut checker, mut wiped) = (InvariantChecker::new(mode), BTreeSet::new());
        for (at, op) in ops.iter().enumerate() {
            perform(&mut world, &mut checker, op, at, &mut wiped);
            check_one_cluster(&world)?;
        }
        end_faults(&mut world);
        check_one_cluster(&world)?;
        check_converged(&world)?;
    }

    #[test]
    #[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
    fn acknowledged_writes_of_other_modes_survive_or_are_reported_lost(
        mode in other_modes(),
        ops in vec(any_op(FaultKind::Network), 0..120),
    ) {
        let puts: Vec<Op> = ops.into_iter().filter(|op| !matches!(op, Op::Delete(..))).collect();
        run(mode, |_| {}, &puts)?;
    }
}
