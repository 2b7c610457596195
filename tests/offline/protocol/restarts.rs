//! Late messages around restarts and first elections, after which every node must take part again.

use std::time::Duration;

use cluster::internals::base::types::{Mode, NodeId, Replication};
use cluster::internals::base::value::Value;
use cluster::internals::replica::protocol::{Body, Input, WriteOp};

use super::world::{Envelope, World};

fn n(k: usize) -> NodeId {
    NodeId::nth(k)
}

fn ms(k: u64) -> Duration {
    Duration::from_millis(k)
}

fn put(world: &mut World, at: usize, key: &str) {
    world.write(&n(at), key, WriteOp::Put(Value::string("v")));
}

/// Lets time pass. Delivers what `pass` allows, and returns the other messages.
fn run(world: &mut World, millis: u64, pass: impl Fn(&Envelope) -> bool) -> Vec<Envelope> {
    let mut held = Vec::new();
    for _ in 0..millis {
        world.advance(ms(1));
        while let Some(e) = world.wire.pop_front() {
            if pass(&e) {
                world.deliver(e)
            } else {
                held.push(e)
            }
        }
    }
    held
}

fn restart(world: &mut World, k: usize) {
    world.kill(&n(k));
    world.members.get_mut(&n(k)).unwrap().seed += 100;
    world.start(&n(k), false);
}

fn leads(world: &World, k: usize) -> bool {
    world.members[&n(k)]
        .node
        .as_ref()
        .is_some_and(|node| node.is_leader())
}

fn within(e: &Envelope, set: &[usize]) -> bool {
    [&e.from, &e.to]
        .iter()
        .all(|id| set.iter().any(|k| n(*k) == **id))
}

fn is_vote(e: &Envelope) -> bool {
    matches!(
        e.message.body,
        Body::PreVote { .. } | Body::RequestVote { .. } | Body::VoteResponse { .. }
    )
}

/// Ends all faults, and checks that a new write reaches every node.
fn assert_all_take_part(world: &mut World, case: &str) {
    world.holding = false;
    world.advance(ms(3000));
    let leader = (1..=world.members.len())
        .find(|k| leads(world, *k))
        .expect("a leader");
    put(world, leader, "last");
    world.advance(ms(500));
    for (id, node) in world.alive() {
        assert!(node.store().get("last").is_some(), "{id}: {case}");
    }
}

#[test]
fn leader_hears_the_live_incarnation_in_any_order_of_heartbeats_and_responses() {
    let orders = [
        [0, 1, 2],
        [0, 2, 1],
        [1, 0, 2],
        [1, 2, 0],
        [2, 0, 1],
        [2, 1, 0],
    ];
    for (sent, answered) in orders.iter().flat_map(|a| orders.map(|b| (a, b))) {
        let mut world = World::new(3, |config| {
            config.mode = Mode::RAFT;
            config.mode.replication = Replication::Sync
        });
        world.holding = true;
        world.start_all();
        let held = run(&mut world, 170, |e| e.to != n(3) || is_vote(e));
        let mut heartbeats: Vec<_> = held.into_iter().map(Some).collect();
        let mut responses = sent.map(|at| {
            restart(&mut world, 3);
            world.deliver(heartbeats[at].take().expect("a heartbeat"));
            world.wire.pop_back()
        });
        for at in answered {
            world.deliver(responses[at].take().expect("a response"));
        }
        assert_all_take_part(&mut world, &format!("{sent:?}, {answered:?}"));
    }
}

#[test]
fn stale_leader_that_committed_nothing_founds_no_cluster() {
    let mut world = World::new(5, |config| config.mode = Mode::RAFT);
    world.holding = true;
    world.start_all();
    // node-1 leads term 1, takes a write that it cannot commit, and is elected again.
    let early = |e: &Envelope| {
        within(e, &[1, 2]) && !(e.from == n(2) && matches!(e.message.body, Body::PreVote { .. }))
            || is_vote(e) && (e.from == n(1) || matches!(e.message.body, Body::VoteResponse { .. }))
    };
    run(&mut world, 5, early);
    put(&mut world, 1, "a");
    while leads(&world, 1) {
        run(&mut world, 1, early);
    }
    while !leads(&world, 1) {
        run(&mut world, 1, early);
    }
    // Its heartbeats arrive everywhere, its entries only at node-2.
    run(&mut world, 60, |e| {
        early(e) || !matches!(e.message.body, Body::Append { .. })
    });
    // node-1 and node-2 pause. The others elect a leader and commit a write.
    world.pause(&n(1));
    world.pause(&n(2));
    run(&mut world, 3000, |e| within(e, &[3, 4, 5]));
    let leader = (3..=5).find(|k| leads(&world, *k)).unwrap();
    put(&mut world, leader, "b");
    run(&mut world, 200, |e| within(e, &[3, 4, 5]));
    // They lose touch for a moment, and a pre-vote reaches node-2 when it resumes.
    let held = run(&mut world, 700, |_| false);
    let pre = held
        .into_iter()
        .rfind(|e| e.to == n(2) && matches!(e.message.body, Body::PreVote { .. }))
        .unwrap();
    world.step(&n(1), Input::Suspended);
    world.step(&n(2), Input::Suspended);
    world.deliver(pre);
    world.resume(&n(1));
    world.resume(&n(2));
    run(&mut world, 60, |e| within(e, &[1, 2]));
    assert_all_take_part(&mut world, "after the stale leader resumed");
    for (id, node) in world.alive() {
        let keys: Vec<&str> = node.store().keys().map(|key| key.as_str()).collect();
        assert_eq!(keys, ["b", "last"], "{id}");
    }
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn empty_follower_catches_up_after_more_leaders_than_a_history_keeps() {
    let mut world = World::new(3, |config| config.mode = Mode::RAFT);
    world.start_all();
    let await_leader = |world: &mut World| loop {
        world.advance(ms(100));
        if let Some(leader) = (1..=3).find(|k| leads(world, *k)) {
            return leader;
        }
    };

    // These values fill the first appends, which so end before the oldest epoch that the leader will remember.
    let leader = await_leader(&mut world);
    for key in ["a", "b", "c", "d"] {
        let large = Value::string(&"x".repeat(900_000));
        world.write(&n(leader), key, WriteOp::Put(large));
    }
    world.advance(ms(500));
    world.kill(&n(3));

    for _ in 0..4200 {
        let leader = await_leader(&mut world);
        restart(&mut world, leader);
    }

    let (_, node) = world.alive().next().expect("a live node");
    assert_eq!(node.log().compacted_index(), 0);
    assert_eq!(node.log().id_at(5), None);

    world.wipe(&n(3));
    world.start(&n(3), false);
    assert_all_take_part(&mut world, "an empty disk");
}

#[test]
fn large_cluster_restarts_with_few_pings_and_the_newest_log_leads() {
    const NODES: usize = 60;
    let timeout = ms(300);

    for newest in [2, NODES / 2, NODES] {
        let mut world = World::new(NODES, |config| config.election_timeout = timeout);
        world.start_all();
        world.advance(ms(500));

        // Only one follower gets the last write, and the leader stays dead.
        for k in (2..=NODES).filter(|k| *k != newest) {
            world.kill(&n(k));
        }
        put(&mut world, 1, "late");
        world.advance(ms(100));
        world.kill(&n(1));

        // All nodes time out before the first ping arrives.
        world.holding = true;
        for k in 2..=NODES {
            restart(&mut world, k);
        }
        world.advance(timeout);
        assert_eq!(world.wire.len(), (NODES - 1) * 16);

        world.holding = false;
        world.advance(ms(500));
        assert!(leads(&world, newest), "node-{newest}");
        for (id, node) in world.alive() {
            assert!(node.store().get("late").is_some(), "{id}");
        }
    }
}
