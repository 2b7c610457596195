//! Checks that nodes are deterministic. Live clusters run on real ports with faults, while all inputs and outputs of
//! their nodes are recorded. Then copies of the nodes get the same inputs and must produce the same outputs, byte for
//! byte, and have the same views. This shows that live nodes run the same code as the simulator, without a hidden clock,
//! randomness or state.

mod recording;
mod single_nodes;
mod test_cluster;

use std::path::Path;

use cluster::internals::base::types::{Election, Mode, Replication};
use cluster::internals::hosts::cluster::NodeHost;
use cluster::internals::model::faults::DiskDamage;
use cluster::internals::model::host::Caller;
use cluster::internals::replica::protocol::{
    DurableState, Input, MessageKind, Node, Output, Reply, WalOp,
};
use recording::{NodeRun, Recorder};
use tempfile::TempDir;
use test_cluster::{ELECTION_TIMEOUT, TestCluster};

/// The inputs and outputs that every run must contain.
const ALWAYS: [&str; 18] = [
    "in Start",
    "in Tick",
    "in Heartbeat",
    "in HeartbeatAck",
    "in Append",
    "in AppendAck",
    "in ConnectionRefused",
    "in Write",
    "persist HardState",
    "persist Append",
    "persist Compact",
    "reply Applied",
    "reply NotLeader",
    "reply NoSuchKey",
    "reply PreconditionFailed",
    "report ElectionStarted",
    "report Leader",
    "report Following",
];

fn mode(election: Election, replication: Replication) -> Mode {
    Mode {
        election,
        replication,
    }
}

/// Writes while the leader is killed and revived, then isolated and healed, and a follower loses its unsynced data.
async fn run_with_faults(mode: Mode, directory: Option<&Path>, recorder: &Recorder) -> TestCluster {
    let cluster = TestCluster::boot(mode, directory, recorder).await;
    cluster.acknowledge(50).await;
    let leader = cluster.leader().await;
    cluster.kill(&leader, DiskDamage::None).await;
    cluster.leader_of(&cluster.others(&[&leader])).await;
    write_with_a_missing_node(mode, &cluster).await;
    cluster.revive(&leader).await;
    cluster.acknowledge(20).await;
    let leader = cluster.leader().await;
    cluster.isolate(&leader);
    cluster.leader_of(&cluster.others(&[&leader])).await;
    write_with_a_missing_node(mode, &cluster).await;
    cluster.heal();
    cluster.acknowledge(20).await;
    let follower = cluster.follower().await;
    cluster.kill(&follower, DiskDamage::LoseUnsynced).await;
    write_with_a_missing_node(mode, &cluster).await;
    cluster.revive(&follower).await;
    cluster.acknowledge(20).await;
    cluster
}

/// Writes while a node is missing. In mode `sync`, no write can be acknowledged then, and outcomes are unknown.
async fn write_with_a_missing_node(mode: Mode, cluster: &TestCluster) {
    match mode.replication {
        Replication::Async | Replication::Quorum => cluster.acknowledge(20).await,
        Replication::Sync => cluster.wait_for_next("reply Unknown").await,
    }
}

/// Returns the inputs and outputs that every run in `mode` must contain.
fn expected_kinds(mode: Mode) -> Vec<&'static str> {
    let for_election: &[&str] = match mode.election {
        Election::LowestId => &["in Ping", "in Pong"],
        Election::Bully => &["in RequestVote", "in VoteResponse"],
        Election::Raft => &["in PreVote", "in RequestVote", "in VoteResponse"],
    };
    let for_replication: &[&str] = match mode.replication {
        Replication::Async => &[],
        Replication::Quorum => &["persist Commit"],
        Replication::Sync => &["persist Commit", "reply Unknown"],
    };
    let for_reads: &[&str] = if mode.is_linearizable() {
        &[
            "in Read",
            "in ReadIndex",
            "in ReadIndexResponse",
            "reply ReadReady",
        ]
    } else {
        &[]
    };
    [&ALWAYS, for_election, for_replication, for_reads].concat()
}

async fn check_replay(mode: Mode) {
    let recorder = Recorder::default();
    run_with_faults(mode, None, &recorder).await.stop().await;
    recorder.assert_replay_is_identical(&expected_kinds(mode));
}

macro_rules! replay_is_identical {
    ($($name:ident: $election:ident + $replication:ident,)*) => {
        mod replay_is_identical {
            use super::*;
            $(
                #[tokio::test(flavor = "multi_thread")]
                #[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
                async fn $name() {
                    check_replay(mode(Election::$election, Replication::$replication)).await;
                }
            )*
        }
    };
}

replay_is_identical! {
    lowest_id_async: LowestId + Async,
    lowest_id_quorum: LowestId + Quorum,
    lowest_id_sync: LowestId + Sync,
    bully_async: Bully + Async,
    bully_quorum: Bully + Quorum,
    bully_sync: Bully + Sync,
    raft_async: Raft + Async,
    raft_quorum: Raft + Quorum,
    raft_sync: Raft + Sync,
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
async fn replay_with_files_and_a_restart_of_the_cluster_is_identical() {
    let directory = TempDir::new().expect("a directory");
    let recorder = Recorder::default();
    let cluster = run_with_faults(Mode::RAFT, Some(directory.path()), &recorder).await;
    cluster.stop().await;
    let cluster = TestCluster::boot(Mode::RAFT, Some(directory.path()), &recorder).await;
    cluster.acknowledge(20).await;
    cluster.stop().await;
    recorder.assert_replay_is_identical(&expected_kinds(Mode::RAFT));
    let runs = recorder.runs();
    let recovered = runs.iter().filter(|run| started_from_disk(run)).count();
    assert!(
        recovered >= 5,
        "two nodes were revived and three booted again"
    );
}

fn started_from_disk(run: &NodeRun) -> bool {
    run.is_start() && run.start.applied_index() > 0 && run.start.term() > 0
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
async fn replay_with_new_members_transfers_lost_disks_and_a_blocked_leader_is_identical() {
    let recorder = Recorder::default();
    let cluster = run_with_faults(Mode::RAFT, None, &recorder).await;
    let host = cluster.host.clone();
    cluster
        .retry("a transfer", async || {
            host.transfer(&Caller::default(), None).await
        })
        .await;
    let added = cluster
        .retry("a member", async || host.add(&Caller::default()).await)
        .await;
    cluster.acknowledge(10).await;
    cluster
        .retry("a member less", async || {
            host.remove(&Caller::default(), &added.id).await
        })
        .await;
    // When the follower returns without its disk, the log has been compacted, so the follower needs a snapshot.
    let follower = cluster.follower().await;
    cluster.kill(&follower, DiskDamage::Wipe).await;
    cluster.acknowledge(30).await;
    cluster.revive(&follower).await;
    let votes_again = async || recorder.seen("report VotingRestored") > 0;
    recorder.await_that("it votes again", votes_again).await;
    let leader = cluster.leader().await;
    recorder.stall(&leader, ELECTION_TIMEOUT);
    let was_blocked = async || recorder.seen("in Suspended") > 0;
    recorder
        .await_that("the leader was blocked", was_blocked)
        .await;
    cluster.acknowledge(10).await;
    lose_a_majority_and_force_voters(&cluster).await;
    cluster.stop().await;
    let kinds = [
        "in ChangeMembership",
        "in TransferLeadership",
        "in TimeoutNow",
        "in InstallSnapshot",
        "in SnapshotAck",
        "in VotingRestored",
        "in Suspended",
        "in ForceVoter",
        "persist InstallSnapshot",
        "persist Recovering",
        "reply Completed",
        "report MembersChanged",
        "report Snapshot",
        "report VotingRestored",
    ];
    recorder.assert_replay_is_identical(&[expected_kinds(Mode::RAFT), kinds.to_vec()].concat());
}

/// Destroys two of three disks, and lets the nodes without data vote.
async fn lose_a_majority_and_force_voters(cluster: &TestCluster) {
    let leader = cluster.leader().await;
    let others = cluster.others(&[&leader]);
    for other in &others {
        cluster.kill(other, DiskDamage::Wipe).await;
    }
    for other in &others {
        cluster
            .host
            .revive(&Caller::default(), other, true)
            .await
            .expect("to revive");
    }
    cluster.acknowledge(10).await;
}

/// Records a cluster whose leader is killed, for the tests of the comparison itself.
async fn record_a_leader_change() -> Vec<NodeRun> {
    let recorder = Recorder::default();
    let cluster = TestCluster::boot(Mode::RAFT, None, &recorder).await;
    cluster.acknowledge(20).await;
    let leader = cluster.leader().await;
    cluster.kill(&leader, DiskDamage::None).await;
    cluster.acknowledge(20).await;
    cluster.revive(&leader).await;
    cluster.acknowledge(20).await;
    cluster.stop().await;
    recorder.assert_replay_is_identical(&["in Append"]);
    recorder.runs()
}

#[tokio::test(flavor = "multi_thread")]
async fn replay_detects_every_change_of_the_recording() {
    let runs = record_a_leader_change().await;
    let has_leader = |run: &&NodeRun| {
        run.steps
            .iter()
            .any(|step| is_message(&step.input, MessageKind::Heartbeat))
    };
    let with_leader: Vec<&NodeRun> = runs.iter().filter(has_leader).collect();
    assert!(with_leader.len() >= 3, "most nodes followed a leader");
    for run in with_leader {
        let mut run = run.clone();
        let config = run.start.config().clone();
        run.start = Node::new(config, DurableState::default(), 1);
        assert!(run.replay().is_err(), "another seed draws other timeouts");
    }
    let mut starts = runs.iter().filter(|run| run.is_start());
    // A heartbeat in the same batch as the start sets another deadline, and then the time of the start does not matter.
    let is_delay_detected = |run: &NodeRun| {
        let mut late = run.clone();
        late.steps[0].now = late.steps[0].now + std::time::Duration::from_nanos(1);
        late.replay().is_err()
    };
    assert!(
        starts.any(is_delay_detected),
        "a start one nanosecond later"
    );
    let is_stored = |record: &WalOp| matches!(record, WalOp::Append(_));
    assert_removal_is_detected(&runs, "an append that was stored", |input, output| {
        is_message(input, MessageKind::Append) && output.persist.iter().any(is_stored)
    });
    assert_removal_is_detected(&runs, "a write that was taken", |input, output| {
        matches!(input, Input::Write { .. }) && output.persist.iter().any(is_stored)
    });
    let is_hard_state = |record: &WalOp| matches!(record, WalOp::HardState(_));
    assert_removal_is_detected(&runs, "a vote that was given", |input, output| {
        is_message(input, MessageKind::RequestVote) && output.persist.iter().any(is_hard_state)
    });
    assert_removal_is_detected(&runs, "a tick that began something", |input, output| {
        matches!(input, Input::Tick) && !output.is_empty()
    });
    assert_incarnation_is_compared(&runs);
}

fn is_message(input: &Input, kind: MessageKind) -> bool {
    matches!(input, Input::Message { message, .. } if message.kind() == kind)
}

/// Removes the first step of each run that `matches`. The replay must notice this.
fn assert_removal_is_detected(
    runs: &[NodeRun],
    what: &str,
    matches: impl Fn(&Input, &Output) -> bool,
) {
    let mut found = 0;
    for run in runs {
        let matches_step = |step: &cluster::internals::hosts::cluster::StepRecord| {
            matches(&step.input, &step.output)
        };
        let Some(index) = run.steps.iter().position(matches_step) else {
            continue;
        };
        let mut changed = run.clone();
        changed.steps.remove(index);
        assert!(
            changed.replay().is_err(),
            "{what}: the replay did not notice that it was removed"
        );
        found += 1;
    }
    assert!(found > 0, "{what}: there was none");
}

/// Changes an incarnation in an output of each run. The replay must notice this, although `Debug` does not show
/// incarnations.
fn assert_incarnation_is_compared(runs: &[NodeRun]) {
    let mut changed = 0;
    for run in runs {
        for index in 0..run.steps.len() {
            let mut other = NodeRun {
                steps: run.steps[..=index].to_vec(),
                ..run.clone()
            };
            let incarnation = incarnation_in(&mut other.steps[index].output);
            if let Some(incarnation) = incarnation {
                *incarnation ^= 1;

                let debug = |run: &NodeRun| format!("{:?}", run.steps[index].output);
                assert_eq!(debug(run), debug(&other), "`Debug` shows the difference");
                assert!(
                    other.replay().is_err(),
                    "the replay did not notice another incarnation"
                );
                changed += 1;
                break;
            }
        }
    }
    assert!(changed > 0, "no output has an incarnation");
}

fn incarnation_in(output: &mut Output) -> Option<&mut u64> {
    let stored = output.persist.iter_mut().find_map(|record| match record {
        WalOp::Append(entries) => entries.first_mut().map(|entry| &mut entry.id.incarnation),
        _ => None,
    });
    let replied = output
        .replies
        .iter_mut()
        .find_map(|(_, reply)| match reply {
            Reply::Applied { version, .. } => Some(&mut version.incarnation),
            _ => None,
        });
    stored.or(replied)
}
