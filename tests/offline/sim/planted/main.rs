//! Each mutant of the second list misbehaves while it is active, and only then. These tests do not show how the
//! simulator finds them.
//!
//! One test runs all cases, because a process has one active mutant at a time.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use cluster::internals::base::event::Event;
use cluster::internals::base::mutants::{Mutant, activate};
use cluster::internals::base::types::{
    Config, DiskId, Election, EntryId, Index, Members, Mode, NodeId, Replication, Term, Time,
};
use cluster::internals::base::value::{Key, Value};
use cluster::internals::replica::disk::Disk;
use cluster::internals::replica::disk::files::FileDisk;
use cluster::internals::replica::disk::io::Io;
use cluster::internals::replica::disk::memory::MemoryDisk;
use cluster::internals::replica::disk::meta::{FORMAT, Meta};
use cluster::internals::replica::kv::{
    Command, Condition, IdempotencyKey, Outcome, Preconditions, Store,
};
use cluster::internals::replica::protocol::log::Log;
use cluster::internals::replica::protocol::message::AppendOutcome;
use cluster::internals::replica::protocol::{
    Body, DurableState, Entry, HardState, Header, Input, MemberChange, Message, MessageKind, Node,
    Output, Rejection, Reply, RequestId, Snapshot, WalOp, WriteOp,
};

use world::{Envelope, World};

mod catalogue;
#[allow(dead_code)]
#[path = "../../protocol/world.rs"]
mod world;

/// A test holds this lock while it activates bugs, because a process has one active bug at a time.
static ACTIVE_BUG: Mutex<()> = Mutex::new(());

/// A mutant, and whether its wrong behaviour appears.
type Case = (Mutant, fn() -> bool);

const CASES: &[Case] = &[
    (Mutant::CommitOneCopyEarly, two_of_five_copies_acknowledge),
    (Mutant::AckNamesWholeLog, repeated_append_confirms_the_tail),
    (Mutant::HeartbeatCommitsEnd, follower_applies_uncommitted),
    (Mutant::ReadRoundInclusive, earlier_heartbeat_confirms_read),
    (Mutant::LearnerConfirmsReads, learner_alone_confirms_read),
    (Mutant::OldReadAnswerBelieved, earlier_read_index_is_taken),
    (Mutant::ObservedBeforeCommit, cut_off_leader_answers_delete),
    (
        Mutant::SnapshotForgottenInVote,
        empty_candidate_gets_a_vote_of_a_compacted_log,
    ),
    (
        Mutant::RestoredBeforeCaughtUp,
        wiped_voter_without_entries_votes_again,
    ),
    (
        Mutant::RejectionKeepsSeq,
        refusal_repeats_the_sequence_number,
    ),
    (
        Mutant::RestartAppliesOneMore,
        restart_applies_an_uncommitted_entry,
    ),
    (
        Mutant::MembersForgottenAtRestart,
        restart_forgets_the_members_of_the_snapshot,
    ),
    (
        Mutant::TransferredVoteUnchecked,
        second_vote_in_a_term_for_a_transfer,
    ),
    (
        Mutant::MatchComparesIndexOnly,
        entry_of_another_term_is_a_copy,
    ),
    (Mutant::VoteOutlivesTerm, || {
        !next_leader_within(Mode::RAFT, 10)
    }),
    (Mutant::PreVoteIgnoresLeader, pre_vote_against_a_live_leader),
    (Mutant::JitterInMillis, election_timeouts_are_alike),
    (Mutant::DeadlineAccumulates, || {
        !next_leader_within(Mode::RAFT, 3)
    }),
    (
        Mutant::ReadsDuringRequestLost,
        read_during_a_request_is_never_requested,
    ),
    (Mutant::LearnerMustHaveAll, busy_cluster_adds_no_member),
    (
        Mutant::ChangePendingUntilNextWrite,
        idle_cluster_refuses_the_next_change,
    ),
    (Mutant::NewMemberNeverContacted, || {
        let mut world = world(3, Mode::RAFT);
        world.join(&id(4));
        let request = change(&mut world, MemberChange::Add(id(4)));
        world.advance(Duration::from_secs(1));
        reply(&world, request) != Some(&Reply::Completed)
    }),
    (
        Mutant::LostAppendsStayInFlight,
        lost_append_is_never_repeated,
    ),
    (Mutant::LossResendsWholeLog, one_loss_resends_everything),
    (
        Mutant::RefusedCandidateKeepsTerm,
        refused_candidate_asks_in_the_old_term,
    ),
    (
        Mutant::HistoryOutlivesTail,
        overwritten_leadership_stays_in_the_history,
    ),
    (
        Mutant::CompactsPastSnapshotUnderWay,
        entries_behind_a_snapshot_under_way_go,
    ),
    (Mutant::SuspensionUnnoticed, || {
        let mut node = node(2, 3, Mode::RAFT, DurableState::default());
        node.step(Time::ZERO, Input::Start { new_cluster: false });
        let mut steps = node.due(at(60_000));
        !steps.any(|input| matches!(input, Input::Suspended))
    }),
    (Mutant::RemovedLeaderLeadsOn, || {
        let mut world = world(3, Mode::RAFT);
        let request = change(&mut world, MemberChange::Remove(id(1)));
        world.advance(Duration::from_secs(1));
        assert_eq!(reply(&world, request), Some(&Reply::Completed));
        leads(&world, 1)
    }),
    (Mutant::ReadRoundNeverEnds, || {
        let mut world = world(3, Mode::RAFT);
        let first = world.ask(&id(1), |request| Input::Read { request });
        assert_eq!(reply(&world, first), Some(&Reply::ReadReady));
        let second = world.ask(&id(1), |request| Input::Read { request });
        reply(&world, second).is_none()
    }),
    (Mutant::TermJumpFromZero, || {
        let hard_state = HardState {
            term: 2_000_000,
            vote: None,
        };
        let found = DurableState {
            hard_state,
            ..DurableState::default()
        };
        let message = with_term(2_000_001, Body::PreVote { last: None });
        !node(1, 3, Mode::RAFT, found).believes(&message)
    }),
    (Mutant::BallotLostWithOldLog, snapshot_takes_the_vote_along),
    (Mutant::OverwrittenTailReturns, restart_reads_the_old_tail),
    (Mutant::TornEndStays, vote_behind_a_torn_end_is_unreadable),
    (
        Mutant::OldCommitOutlivesSnapshot,
        commit_is_beyond_the_snapshot,
    ),
    (Mutant::SnapshotSkipsAKey, || {
        let mut store = Store::default();
        for (index, key) in (1..).zip(["a", "b", "c"]) {
            store.apply(&entry(index, 1, key, "v").id, &put(key, "v", None));
        }
        store.snapshot_items_after(Some(0)).count() == 1
    }),
    (Mutant::AppendUnbounded, || {
        let log = log(&[1; 50]);
        log.entries_after(0, 1000)
            .is_some_and(|all| all.len() == 50)
    }),
    (Mutant::LogBytesUnbounded, large_values_fill_the_log),
    (Mutant::TruncatedBytesStillCount, || {
        let mut log = log(&[1, 1]);
        log.truncate(0);
        log.bytes() > 0
    }),
    (
        Mutant::FirstLostWriteUnreported,
        healed_partition_reports_no_loss,
    ),
    (Mutant::KeysBeyondLimitForgotten, || {
        let command = |n: u64| put("k", &format!("v{n}"), Some(&format!("t{n}")));
        let last = 10_001;
        let mut store = Store::default();
        for n in 1..=last {
            store.apply(&entry(n, 1, "k", "v").id, &command(n));
        }
        let again = store.apply(&entry(last + 1, 1, "k", "v").id, &command(last));
        again.by.index == last + 1
    }),
    (Mutant::FingerprintWithoutValue, || {
        outcomes(&[put("k", "a", Some("t")), put("k", "b", Some("t"))])[1] == Outcome::Put
    }),
    (Mutant::UnmetWriteForgotten, || {
        let key = Key::new("k");
        let (value, idempotency_key) = (Value::string("late"), IdempotencyKey::new("t"));
        let condition = Some(Condition::Present);
        let preconditions = Some(Arc::new(Preconditions {
            condition,
            idempotency_key,
        }));
        let late = Command::Put {
            key,
            value,
            preconditions,
        };
        outcomes(&[late.clone(), put("k", "v", None), late])[2] == Outcome::Put
    }),
    (Mutant::SameValueKeepsVersion, || {
        let mut store = Store::default();
        for index in 1..=2 {
            store.apply(&entry(index, 1, "k", "v").id, &put("k", "v", None));
        }
        store.get("k").is_some_and(|slot| slot.version.index == 1)
    }),
    (
        Mutant::SyncSkipsSilentVoter,
        sync_acknowledges_without_a_dead_voter,
    ),
    (
        Mutant::WipedFollowerStillMatched,
        sync_counts_a_copy_on_a_lost_disk,
    ),
    (
        Mutant::CopiesConfirmedTooFar,
        second_write_is_confirmed_with_the_first,
    ),
    (Mutant::LowestIdAsksNearestOnly, || {
        let mut node = node(5, 5, LOWEST_ID, DurableState::default());
        node.step(Time::ZERO, Input::Start { new_cluster: true });
        node.step(at(1000), Input::Tick);
        let (peer, message) = (id(4), MessageKind::Ping);
        node.step(at(1000), Input::ConnectionRefused { peer, message });
        node.is_leader()
    }),
    (Mutant::BullyNeverTakesBack, || {
        let mut world = world(3, BULLY);
        world.kill(&id(3));
        world.advance(Duration::from_secs(2));
        assert!(leads(&world, 2));
        world.start(&id(3), false);
        world.advance(Duration::from_secs(3));
        !leads(&world, 3)
    }),
    (Mutant::BullyWaitsForTheDead, || {
        let mut world = world(3, BULLY);
        world.pause(&id(3));
        world.advance(Duration::from_secs(1));
        !leads(&world, 2)
    }),
];

const LOWEST_ID: Mode = Mode {
    election: Election::LowestId,
    replication: Replication::Async,
};

const BULLY: Mode = Mode {
    election: Election::Bully,
    replication: Replication::Async,
};

const RAFT_SYNC: Mode = Mode {
    election: Election::Raft,
    replication: Replication::Sync,
};

#[test]
fn each_mutant_misbehaves_and_only_while_it_is_active() {
    let _alone = ACTIVE_BUG.lock();
    let shown: Vec<Mutant> = CASES.iter().map(|(mutant, _)| *mutant).collect();
    for mutant in Mutant::ALL
        .iter()
        .filter(|mutant| mutant.flags().is_empty())
    {
        assert!(shown.contains(mutant), "{} has no case", mutant.name());
    }
    let mut wrong = Vec::new();
    for (mutant, misbehaves) in CASES {
        for active in [None, Some(*mutant)] {
            activate(active);
            let result = std::panic::catch_unwind(misbehaves);
            if result.as_ref().ok() != Some(&active.is_some()) {
                let name = mutant.name();
                wrong.push(format!("{name}, active: {}: {result:?}", active.is_some()));
            }
        }
    }
    activate(None);
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

fn id(k: usize) -> NodeId {
    NodeId::nth(k)
}

fn at(millis: u64) -> Time {
    Time::after(Duration::from_millis(millis))
}

fn entry(index: Index, term: Term, key: &str, value: &str) -> Entry {
    let leader = id(1);
    Entry {
        id: EntryId {
            index,
            term,
            leader,
            incarnation: 1,
        },
        command: put(key, value, None),
    }
}

fn put(key: &str, value: &str, idempotency_key: Option<&str>) -> Command {
    let idempotency_key = idempotency_key.and_then(IdempotencyKey::new);
    let preconditions = |idempotency_key| {
        Arc::new(Preconditions {
            condition: None,
            idempotency_key: Some(idempotency_key),
        })
    };
    Command::Put {
        key: Key::new(key),
        value: Value::string(value),
        preconditions: idempotency_key.map(preconditions),
    }
}

/// Returns the outcomes of `commands` in a new store.
fn outcomes(commands: &[Command]) -> Vec<Outcome> {
    let mut store = Store::default();
    let mut apply = |(index, command)| store.apply(&entry(index, 1, "", "").id, command).outcome;
    (1..).zip(commands).map(&mut apply).collect()
}

/// Returns a log whose entries have these terms.
fn log(terms: &[Term]) -> Log {
    let mut log = Log::default();
    for (index, term) in (1..).zip(terms) {
        log.push(entry(index, *term, &format!("k{index}"), "v"));
    }
    log
}

/// Returns a snapshot after all entries of `log`.
fn snapshot(log: &Log) -> Snapshot {
    let mut store = Store::default();
    for entry in log.iter() {
        store.apply(&entry.id, &entry.command);
    }
    Snapshot {
        last: log.last(),
        history: log.history().clone(),
        members: None,
        store,
    }
}

/// Returns node `k` of `n`, which recovers from `found`.
fn node(k: usize, n: usize, mode: Mode, found: DurableState) -> Node {
    let mut config = Config::new(id(k), (1..=n).map(id).collect());
    config.mode = mode;
    Node::new(config, found, k as u64)
}

/// Returns node 2 of three, which has followed node 1 in `term` since time zero.
fn follower(term: Term) -> Node {
    let mut node = node(2, 3, Mode::RAFT, DurableState::default());
    node.step(Time::ZERO, Input::Start { new_cluster: false });
    hear(&mut node, heartbeat(term, 1));
    node
}

fn with_term(term: Term, body: Body) -> Message {
    let header = Header {
        term,
        ..Header::default()
    };
    Message { header, body }
}

/// Returns a message whose sender says that node `k` leads `term`.
fn from_leader(term: Term, k: usize, body: Body) -> Message {
    let mut message = with_term(term, body);
    message.header.leader = Some(id(k));
    message
}

fn heartbeat(term: Term, round: u64) -> Message {
    let mut message = from_leader(term, 1, Body::Heartbeat { commit: None });
    message.header.seq = round;
    message
}

/// Returns the output of `node` for `message` from node 1.
fn hear(node: &mut Node, message: Message) -> Output {
    let from = id(1);
    node.step(Time::ZERO, Input::Message { from, message })
}

fn sent(output: &Output) -> impl Iterator<Item = &Message> {
    output.messages.iter().map(|(_, message)| message)
}

/// Returns a cluster that has a leader.
fn world(n: usize, mode: Mode) -> World {
    world_with(n, mode, |_| {})
}

fn world_with(n: usize, mode: Mode, adjust: impl Fn(&mut Config)) -> World {
    let mut world = World::new(n, |config| {
        config.mode = mode;
        adjust(config);
    });
    world.start_all();
    world.advance(Duration::from_millis(200));
    world
}

fn leads(world: &World, k: usize) -> bool {
    world
        .alive()
        .any(|(node, state)| *node == id(k) && state.is_leader())
}

fn reply(world: &World, request: RequestId) -> Option<&Reply> {
    let mut replies = world.replies.iter();
    let found = replies.find(|(answered, _)| *answered == request);
    found.map(|(_, reply)| reply)
}

fn is_done(world: &World, request: RequestId) -> bool {
    matches!(reply(world, request), Some(Reply::Applied { .. }))
}

fn write(world: &mut World, k: usize, key: &str) -> RequestId {
    world.write(&id(k), key, WriteOp::Put(Value::string("v")))
}

fn change(world: &mut World, change: MemberChange) -> RequestId {
    world.ask(&id(1), |request| Input::ChangeMembership {
        request,
        change,
    })
}

fn holds(world: &World, k: usize, key: &str) -> bool {
    let mut nodes = world.alive().filter(|(node, _)| **node == id(k));
    nodes.any(|(_, node)| node.store().get(key).is_some())
}

/// Delivers the messages on the wire for which `passes` returns true, and all that follow from them. The others are
/// lost.
fn deliver(world: &mut World, mut passes: impl FnMut(&Envelope) -> bool) {
    world.holding = true;
    world.tick_due();
    while let Some(envelope) = world.wire.pop_front() {
        if passes(&envelope) {
            world.deliver(envelope);
        }
        if world.wire.is_empty() {
            world.tick_due();
        }
    }
}

/// Lets `millis` pass in steps of ten.
fn pass(world: &mut World, millis: u64, mut passes: impl FnMut(&Envelope) -> bool) {
    for _ in 0..millis / 10 {
        world.now = world.now + Duration::from_millis(10);
        deliver(world, &mut passes);
    }
}

fn two_of_five_copies_acknowledge() -> bool {
    let mut world = world(5, Mode::RAFT);
    for k in 3..=5 {
        world.faults.cut(&id(1), &id(k));
    }
    let request = write(&mut world, 1, "k");
    is_done(&world, request)
}

fn repeated_append_confirms_the_tail() -> bool {
    let mut node = follower(1);
    let mut append = |term, leader, entries| {
        let (prev, commit) = (None, None);
        let append = Body::Append {
            prev,
            entries,
            commit,
        };
        hear(&mut node, from_leader(term, leader, append))
    };
    let entries: Vec<Entry> = (1..=3).map(|index| entry(index, 1, "k", "v")).collect();
    append(1, 1, entries.clone());
    let output = append(2, 3, entries[..1].to_vec());
    let whole = AppendOutcome::Stored(3);
    sent(&output).any(|m| matches!(&m.body, Body::AppendAck(outcome) if *outcome == whole))
}

fn follower_applies_uncommitted() -> bool {
    let mut world = world(3, Mode::RAFT);
    for k in 2..=3 {
        world.faults.cut(&id(k), &id(1));
    }
    write(&mut world, 1, "k");
    world.advance(Duration::from_millis(100));
    holds(&world, 2, "k")
}

fn earlier_heartbeat_confirms_read() -> bool {
    let mut world = world(2, Mode::RAFT);
    world.holding = true;
    let is_ack = |envelope: &Envelope| matches!(envelope.message.body, Body::HeartbeatAck { .. });
    while !world.wire.iter().any(is_ack) {
        world.advance(Duration::from_millis(10));
        if let Some(heartbeat) = world.wire.pop_front() {
            world.deliver(heartbeat);
        }
    }
    let answer = world.wire.pop_back().expect("an answer is on the wire");
    let request = world.ask(&id(1), |request| Input::Read { request });
    assert_eq!(reply(&world, request), None);
    world.deliver(answer);
    reply(&world, request) == Some(&Reply::ReadReady)
}

fn learner_alone_confirms_read() -> bool {
    let mut world = World::new(4, |config| config.mode = Mode::RAFT);
    let members = Members::new((1..=3).map(id).collect()).with_learner(&id(4));
    let command = Command::Members(members);
    let entry = Entry {
        command,
        ..entry(1, 1, "", "")
    };
    for member in world.members.values_mut() {
        member.disk.persist(&[WalOp::Append(vec![entry.clone()])]);
    }
    world.start_all();
    world.advance(Duration::from_millis(200));
    for k in 2..=3 {
        world.faults.cut(&id(1), &id(k));
    }
    let request = world.ask(&id(1), |request| Input::Read { request });
    world.advance(Duration::from_millis(100));
    reply(&world, request) == Some(&Reply::ReadReady)
}

/// Returns a follower that requested a read index from its leader, the number of that request, and the client's read.
fn follower_waiting_for_read_index() -> (Node, u64, RequestId) {
    let mut node = follower(1);
    let request = RequestId(1);
    node.step(Time::ZERO, Input::Read { request });
    let output = node.step(Time::ZERO, Input::Tick);
    let mut requests = sent(&output).filter(|message| message.body == Body::ReadIndex);
    let read_id = requests.next().expect("the leader is asked").header.seq;
    (node, read_id, request)
}

fn read_at(id: u64) -> Message {
    let mut message = from_leader(1, 1, Body::ReadIndexResponse { commit: None });
    message.header.seq = id;
    message
}

fn earlier_read_index_is_taken() -> bool {
    let (mut node, read_id, _) = follower_waiting_for_read_index();
    let output = hear(&mut node, read_at(read_id - 1));
    !output.replies.is_empty()
}

fn read_during_a_request_is_never_requested() -> bool {
    let (mut node, read_id, _) = follower_waiting_for_read_index();
    let request = RequestId(2);
    node.step(Time::ZERO, Input::Read { request });
    let output = hear(&mut node, read_at(read_id));
    !sent(&output).any(|message| message.body == Body::ReadIndex)
}

fn cut_off_leader_answers_delete() -> bool {
    let mut world = world(3, Mode::RAFT);
    for k in 2..=3 {
        world.faults.cut(&id(1), &id(k));
    }
    let request = world.write(&id(1), "missing", WriteOp::Delete);
    reply(&world, request) == Some(&Reply::NoSuchKey)
}

fn votes_for(node: &mut Node, k: usize, message: Message) -> bool {
    let from = id(k);
    let output = node.step(at(1000), Input::Message { from, message });
    sent(&output).any(|m| matches!(m.body, Body::VoteResponse { granted: true, .. }))
}

fn empty_candidate_gets_a_vote_of_a_compacted_log() -> bool {
    let snapshot = snapshot(&log(&[1, 2]));
    let found = DurableState {
        compacted: snapshot.last.clone(),
        snapshot,
        commit: 2,
        ..DurableState::default()
    };
    let mut node = node(2, 3, Mode::RAFT, found);
    node.step(Time::ZERO, Input::Start { new_cluster: false });
    let (last, transfer) = (None, false);
    let vote = Body::RequestVote { last, transfer };
    votes_for(&mut node, 3, with_term(3, vote))
}

fn wiped_voter_without_entries_votes_again() -> bool {
    let mut world = world(3, Mode::RAFT);
    write(&mut world, 1, "k");
    world.wipe(&id(3));
    world.holding = true;
    world.start(&id(3), false);
    let append = |e: &Envelope| e.to == id(3) && matches!(e.message.body, Body::Append { .. });
    pass(&mut world, 500, |envelope| !append(envelope));
    assert!(!holds(&world, 3, "k"));
    let mut events = world.events.iter();
    events.any(|(node, event)| *node == id(3) && matches!(event, Event::VotingRestored { .. }))
}

fn refusal_repeats_the_sequence_number() -> bool {
    let mut node = follower(2);
    let output = hear(&mut node, heartbeat(1, 50));
    sent(&output).any(|m| m.kind() == MessageKind::HeartbeatAck && m.header.seq == 50)
}

fn restart_applies_an_uncommitted_entry() -> bool {
    let found = DurableState {
        entries: log(&[1, 1]).iter().cloned().collect(),
        commit: 1,
        ..DurableState::default()
    };
    node(1, 3, Mode::RAFT, found).store().get("k2").is_some()
}

fn restart_forgets_the_members_of_the_snapshot() -> bool {
    let members = Members::new((1..=5).map(id).collect());
    let snapshot = Snapshot {
        members: Some(members.clone()),
        ..snapshot(&log(&[1]))
    };
    let found = DurableState {
        compacted: snapshot.last.clone(),
        snapshot,
        ..DurableState::default()
    };
    *node(1, 3, Mode::RAFT, found).members() != members
}

fn second_vote_in_a_term_for_a_transfer() -> bool {
    let hard_state = HardState {
        term: 5,
        vote: Some(id(1)),
    };
    let found = DurableState {
        hard_state,
        ..DurableState::default()
    };
    let (last, transfer) = (None, true);
    let vote = with_term(5, Body::RequestVote { last, transfer });
    votes_for(&mut node(2, 3, Mode::RAFT, found), 3, vote)
}

fn entry_of_another_term_is_a_copy() -> bool {
    // The node leads with the vote of node 2, which then reports a different entry at the index of the leader's first
    // one.
    let mut node = node(1, 3, Mode::RAFT, DurableState::default());
    let mut step = |input| node.step(Time::ZERO, input);
    step(Input::Start { new_cluster: true });
    step(Input::Tick);
    for pre in [true, false] {
        let vote = Body::VoteResponse {
            term: 1,
            pre,
            granted: true,
            heard_ago: None,
        };
        let message = with_term(u64::from(!pre), vote);
        let from = id(2);
        step(Input::Message { from, message });
    }
    let other = EntryId {
        leader: id(3),
        ..entry(1, 1, "", "").id
    };
    let (last, applied) = (Some(other), None);
    let mut message = from_leader(1, 1, Body::HeartbeatAck { last, applied });
    (message.header.incarnation, message.header.seq) = (2, 1);
    let from = id(2);
    for _ in 0..2 {
        let message = message.clone();
        let from = from.clone();
        step(Input::Message { from, message });
    }
    assert!(node.is_leader());
    node.commit_index() == 1
}

/// Whether a new leader exists `seconds` after the death of one that led for ten seconds.
fn next_leader_within(mode: Mode, seconds: u64) -> bool {
    let mut world = world(3, mode);
    world.advance(Duration::from_secs(10));
    assert!(leads(&world, 1));
    world.kill(&id(1));
    world.advance(Duration::from_secs(seconds));
    leads(&world, 2) || leads(&world, 3)
}

fn pre_vote_against_a_live_leader() -> bool {
    let mut node = follower(1);
    let from = id(3);
    let message = with_term(2, Body::PreVote { last: None });
    let output = node.step(at(10), Input::Message { from, message });
    sent(&output).any(|m| matches!(m.body, Body::VoteResponse { granted: true, .. }))
}

fn election_timeouts_are_alike() -> bool {
    let deadline = |seed| {
        let mut config = Config::new(id(1), (1..=3).map(id).collect());
        config.mode = Mode::RAFT;
        let mut node = Node::new(config, DurableState::default(), seed);
        node.step(Time::ZERO, Input::Start { new_cluster: false });
        node.next_deadline().expect("it waits for a leader")
    };
    let deadlines: Vec<Time> = (1..=20).map(deadline).collect();
    let (first, last) = (deadlines.iter().min(), deadlines.iter().max());
    *last.expect("twenty") - *first.expect("twenty") < Duration::from_millis(1)
}

fn busy_cluster_adds_no_member() -> bool {
    let mut world = world(3, Mode::RAFT);
    world.join(&id(4));
    world.holding = true;
    let request = change(&mut world, MemberChange::Add(id(4)));
    for n in 0..200 {
        write(&mut world, 1, &format!("k{n}"));
        // Messages move one hop for each write, so the newest entries are always on their way.
        for envelope in std::mem::take(&mut world.wire) {
            world.deliver(envelope);
        }
        world.now = world.now + Duration::from_millis(1);
        world.tick_due();
    }
    reply(&world, request) != Some(&Reply::Completed)
}

fn idle_cluster_refuses_the_next_change() -> bool {
    let mut world = world(3, Mode::RAFT);
    world.join(&id(4));
    let added = change(&mut world, MemberChange::Add(id(4)));
    world.advance(Duration::from_secs(1));
    assert_eq!(reply(&world, added), Some(&Reply::Completed));
    let removed = change(&mut world, MemberChange::Remove(id(4)));
    world.advance(Duration::from_secs(1));
    let not_yet = Rejection::NotYet;
    matches!(reply(&world, removed), Some(Reply::Rejected { rejection, .. }) if *rejection == not_yet)
}

fn lost_append_is_never_repeated() -> bool {
    let mut world = world(3, LOWEST_ID);
    world.faults.cut(&id(1), &id(3));
    write(&mut world, 1, "k");
    world.faults.heal();
    world.advance(Duration::from_secs(5));
    assert!(holds(&world, 2, "k"));
    !holds(&world, 3, "k")
}

fn one_loss_resends_everything() -> bool {
    let mut world = world(3, LOWEST_ID);
    for n in 0..100 {
        write(&mut world, 1, &format!("k{n}"));
    }
    world.advance(Duration::from_millis(200));
    world.faults.cut(&id(1), &id(3));
    write(&mut world, 1, "lost");
    world.faults.heal();
    let mut longest = 0;
    pass(&mut world, 200, |envelope| {
        if let Body::Append { entries, .. } = &envelope.message.body {
            longest = longest.max(entries.len());
        }
        true
    });
    assert!(holds(&world, 3, "lost"));
    longest > 100
}

fn refused_candidate_asks_in_the_old_term() -> bool {
    let mut node = node(1, 3, Mode::RAFT, DurableState::default());
    node.step(Time::ZERO, Input::Start { new_cluster: false });
    node.step(at(1000), Input::Tick);
    let from = id(2);
    let refusal = Body::VoteResponse {
        term: 1,
        pre: true,
        granted: false,
        heard_ago: None,
    };
    let message = with_term(9, refusal);
    node.step(at(1000), Input::Message { from, message });
    let output = node.step(at(3000), Input::Tick);
    let mut terms = sent(&output).map(|message| message.header.term);
    terms.next().expect("it asks again") < 9
}

fn overwritten_leadership_stays_in_the_history() -> bool {
    let mut log = log(&[1, 2]);
    log.truncate(1);
    log.push(entry(2, 3, "k", "v"));
    log.history().len() == 3
}

fn entries_behind_a_snapshot_under_way_go() -> bool {
    let mut world = world_with(3, LOWEST_ID, |config| config.snapshot_every = Some(10));
    world.kill(&id(3));
    // The log may be longer if there are more keys, and the follower would then need no snapshot.
    for n in 0..100 {
        write(&mut world, 1, &format!("k{}", n % 10));
    }
    world.start(&id(3), false);
    // The follower answers heartbeats, and no piece of the snapshot arrives.
    let piece = |e: &Envelope| matches!(e.message.body, Body::InstallSnapshot(_));
    let mut is_sent = false;
    pass(&mut world, 100, |envelope| {
        is_sent |= piece(envelope);
        !piece(envelope)
    });
    assert!(is_sent, "the follower needs a snapshot");
    let log_end = |world: &World| {
        let (_, leader) = world.alive().next().expect("node 1 leads");
        (leader.log().compacted_index(), leader.log().last_index())
    };
    let (_, snapshot) = log_end(&world);
    for n in 0..25 {
        write(&mut world, 1, &format!("k{}", n % 10));
        deliver(&mut world, |envelope| !piece(envelope));
    }
    log_end(&world).0 > snapshot
}

fn meta() -> Meta {
    Meta {
        format: FORMAT,
        id: id(1),
        members: vec![id(1)],
        disk_id: DiskId(1),
        mode: Mode::RAFT.to_string(),
        recovering: false,
        cluster: None,
        has_all_voters: false,
        wiping: false,
    }
}

/// Returns what a node finds after several incarnations of a disk directory, one after another; `None`: it is
/// unreadable.
fn after_restarts(lives: &[&dyn Fn(&mut FileDisk)]) -> Option<DurableState> {
    let directory = tempfile::tempdir().expect("a directory for a test");
    let node = directory.path().join("node-1");
    let open = || {
        let mut files = FileDisk::open(&node, meta(), Io::default()).ok()?;
        let found = files.recover().ok()?;
        Some((files, found))
    };
    for live in lives {
        live(&mut open()?.0);
    }
    open().map(|(_, found)| found)
}

fn keep(files: &mut FileDisk, record: WalOp) {
    files.write(&[record]).expect("the disk is healthy");
}

fn voted(term: Term) -> WalOp {
    let vote = Some(id(2));
    WalOp::HardState(HardState { term, vote })
}

fn snapshot_takes_the_vote_along() -> bool {
    let log = log(&[1, 1]);
    let found = after_restarts(&[&|files| {
        keep(files, voted(7));
        keep(files, WalOp::Append(log.iter().cloned().collect()));
        let compact = WalOp::Compact {
            snapshot: Box::new(snapshot(&log)),
            compacted: log.last().expect("two entries"),
        };
        keep(files, compact);
        files.wait_for_background();
    }]);
    found.expect("the disk is readable").hard_state == HardState::default()
}

fn restart_reads_the_old_tail() -> bool {
    let found = after_restarts(&[&|files| {
        let old = (1..=3).map(|index| entry(index, 1, "k", "old"));
        keep(files, WalOp::Append(old.collect()));
        keep(files, WalOp::Append(vec![entry(2, 2, "k", "new")]));
    }]);
    found.expect("the disk is readable").entries.len() == 3
}

fn vote_behind_a_torn_end_is_unreadable() -> bool {
    let found = after_restarts(&[
        &|files| {
            keep(files, voted(7));
            assert!(files.tear().expect("the disk is healthy"));
        },
        &|files| keep(files, voted(9)),
    ]);
    found.is_none_or(|found| found.hard_state.term != 9)
}

fn commit_is_beyond_the_snapshot() -> bool {
    let log = log(&[1; 10]);
    let mut disk = MemoryDisk::new(DiskId(1));
    disk.persist(&[
        WalOp::Append(log.iter().cloned().collect()),
        WalOp::Commit {
            index: 10,
            must_sync: true,
        },
        WalOp::InstallSnapshot(Box::new(snapshot(&self::log(&[1; 5])))),
        WalOp::Append(vec![entry(6, 2, "k", "v")]),
    ]);
    disk.durable_state().commit > 5
}

fn large_values_fill_the_log() -> bool {
    let mut world = world_with(1, LOWEST_ID, |config| config.limits.log_bytes = 10_000);
    for _ in 0..100 {
        let value = Value::string(&"x".repeat(1000));
        world.write(&id(1), "k", WriteOp::Put(value));
    }
    let (_, leader) = world.alive().next().expect("node 1 leads");
    leader.log().bytes() > 100_000
}

fn healed_partition_reports_no_loss() -> bool {
    let mut world = world(3, LOWEST_ID);
    for k in 2..=3 {
        world.faults.cut(&id(1), &id(k));
        world.faults.cut(&id(k), &id(1));
    }
    write(&mut world, 1, "lost");
    world.advance(Duration::from_secs(2));
    write(&mut world, 2, "kept");
    world.faults.heal();
    world.advance(Duration::from_secs(3));
    assert!(holds(&world, 1, "kept") && !holds(&world, 1, "lost"));
    let mut events = world.events.iter();
    !events.any(|(_, event)| matches!(event, Event::Lost(_)))
}

fn sync_acknowledges_without_a_dead_voter() -> bool {
    let mut world = world(3, RAFT_SYNC);
    world.kill(&id(3));
    world.kill(&id(1));
    world.start(&id(1), false);
    world.advance(Duration::from_secs(5));
    let leader = if leads(&world, 1) { 1 } else { 2 };
    let request = write(&mut world, leader, "k");
    is_done(&world, request)
}

fn sync_counts_a_copy_on_a_lost_disk() -> bool {
    let mut world = world(3, RAFT_SYNC);
    world.faults.cut(&id(2), &id(1));
    let request = write(&mut world, 1, "k");
    assert_eq!(reply(&world, request), None);
    world.holding = true;
    world.wipe(&id(3));
    world.start(&id(3), false);
    let append = |e: &Envelope| e.to == id(3) && matches!(e.message.body, Body::Append { .. });
    // The leader learns of the new disk before it hears that node 2 has the entry.
    pass(&mut world, 60, |envelope| !append(envelope));
    world.faults.heal();
    pass(&mut world, 100, |envelope| !append(envelope));
    is_done(&world, request)
}

fn second_write_is_confirmed_with_the_first() -> bool {
    let mode = Mode {
        replication: Replication::Sync,
        ..LOWEST_ID
    };
    let mut world = world(2, mode);
    world.holding = true;
    let next = |world: &mut World, kind: MessageKind| {
        let at = world.wire.iter().position(|e| e.message.kind() == kind);
        let envelope = world.wire.remove(at.expect("it is on the wire"));
        world.deliver(envelope.expect("it is on the wire"));
        world.tick_due();
    };
    write(&mut world, 1, "first");
    next(&mut world, MessageKind::Append);
    next(&mut world, MessageKind::AppendAck);
    // All nodes have the first write and must confirm it once more. That response is late.
    let second = write(&mut world, 1, "second");
    next(&mut world, MessageKind::Append);
    next(&mut world, MessageKind::AppendAck);
    is_done(&world, second)
}
