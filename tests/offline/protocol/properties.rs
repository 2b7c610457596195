//! Random sequences of messages, crashes, pauses and partitions. Once all faults are over, there is one leader and all
//! stores are equal. Acknowledged writes that are gone were reported as lost. The seed is fixed, so each run is the
//! same.

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::internals::base::event::Event;
use cluster::internals::base::types::{EntryId, NodeId, Role};
use cluster::internals::base::value::{Key, Value};
use cluster::internals::replica::protocol::log::Log;
use cluster::internals::replica::protocol::{Reply, WriteOp};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::{Config as Runs, RngSeed};

use super::world::World;

const NODES: usize = 4;

#[derive(Debug, Clone)]
enum Op {
    Put(usize, u8),
    Delete(usize, u8),
    Advance(u64),
    Kill(usize),
    Revive(usize),
    Pause(usize),
    Resume(usize),
    Cut(usize, usize),
    Heal,
    Hold,
    Release,
    /// Delivers, drops or repeats the n-th message in flight.
    Deliver(usize),
    Drop(usize),
    Double(usize),
}

struct Acknowledged {
    key: Key,
    entry: EntryId,
}

fn any_op(deletes: bool) -> impl Strategy<Value = Op> {
    let node = 1..=NODES;
    let write = (node.clone(), 0..6u8);
    let delete = write.clone().prop_map(move |(n, k)| match deletes {
        true => Op::Delete(n, k),
        false => Op::Put(n, k),
    });
    prop_oneof![
        6 => write.prop_map(|(n, k)| Op::Put(n, k)),
        2 => delete,
        6 => (1..400u64).prop_map(Op::Advance),
        2 => node.clone().prop_map(Op::Kill),
        3 => node.clone().prop_map(Op::Revive),
        1 => node.clone().prop_map(Op::Pause),
        2 => node.clone().prop_map(Op::Resume),
        2 => (node.clone(), node).prop_map(|(a, b)| Op::Cut(a, b)),
        1 => Just(Op::Heal),
        1 => Just(Op::Hold),
        1 => Just(Op::Release),
        2 => (0..20usize).prop_map(Op::Deliver),
        1 => (0..20usize).prop_map(Op::Drop),
        1 => (0..20usize).prop_map(Op::Double),
    ]
}

fn runs(cases: u32) -> Runs {
    Runs {
        cases,
        rng_seed: RngSeed::Fixed(7),
        failure_persistence: None,
        ..Runs::default()
    }
}

/// Plays `ops` and returns the acknowledged writes. The logs are small, so that snapshots are sent too.
fn play(world: &mut World, ops: &[Op]) -> Vec<Acknowledged> {
    world.start_all();
    world.advance(Duration::from_millis(60));
    let mut acknowledged = Vec::new();
    for (at, op) in ops.iter().enumerate() {
        match op {
            Op::Put(n, k) => {
                let change = WriteOp::Put(Value::string(&at.to_string()));
                acknowledged.extend(write(world, *n, *k, change));
            }
            Op::Delete(n, k) => drop(write(world, *n, *k, WriteOp::Delete)),
            Op::Advance(ms) => world.advance(Duration::from_millis(*ms)),
            Op::Kill(n) => world.kill(&NodeId::nth(*n)),
            Op::Revive(n) => world.start(&NodeId::nth(*n), false),
            Op::Pause(n) => world.pause(&NodeId::nth(*n)),
            Op::Resume(n) => world.resume(&NodeId::nth(*n)),
            Op::Cut(a, b) => world.faults.cut(&NodeId::nth(*a), &NodeId::nth(*b)),
            Op::Heal => world.faults.heal(),
            Op::Hold => world.holding = true,
            Op::Release => world.holding = false,
            Op::Deliver(n) => {
                if let Some(envelope) = world.wire.remove(*n) {
                    world.deliver(envelope);
                }
            }
            Op::Drop(n) => drop(world.wire.remove(*n)),
            Op::Double(n) => {
                if let Some(envelope) = world.wire.get(*n).cloned() {
                    world.wire.push_back(envelope);
                }
            }
        }
    }
    acknowledged
}

fn write(world: &mut World, n: usize, k: u8, change: WriteOp) -> Option<Acknowledged> {
    let (id, key) = (NodeId::nth(n), format!("k{k}"));
    let request = world.write(&id, &key, change);
    let done = world
        .replies
        .iter()
        .any(|(to, reply)| *to == request && matches!(reply, Reply::Applied { .. }));
    let slot = world.members[&id].node.as_ref()?.store().get(&key)?.clone();
    done.then(|| Acknowledged {
        key: Key::new(&key),
        entry: slot.version.as_ref().clone(),
    })
}

/// Ends all faults, starts all nodes, and waits.
fn end_faults(world: &mut World) {
    world.faults.heal();
    world.holding = false;
    for n in 1..=NODES {
        world.resume(&NodeId::nth(n));
        world.start(&NodeId::nth(n), false);
    }
    world.advance(Duration::from_secs(5));
}

/// Checks that one node leads, all nodes follow it, and all stores are equal.
fn check_converged(world: &World) -> Result<(), TestCaseError> {
    let statuses: Vec<_> = world
        .alive()
        .map(|(_, node)| node.status(world.now))
        .collect();
    let leaders: Vec<_> = statuses
        .iter()
        .filter(|status| status.role == Role::Leader)
        .collect();
    prop_assert_eq!(leaders.len(), 1, "leaders: {:?}", leaders);
    for status in &statuses {
        prop_assert_eq!(status.leader.as_ref(), Some(&leaders[0].id));
        prop_assert_eq!(&status.last, &leaders[0].last);
    }
    let mut stores = world.alive().map(|(_, node)| node.store());
    let first = stores.next().expect("a node");
    prop_assert!(stores.all(|store| store == first), "stores differ");
    Ok(())
}

fn small_logs() -> World {
    World::new(NODES, |config| config.log_window = 4)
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

proptest! {
    #![proptest_config(runs(1500))]

    #[test]
    #[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
    fn cluster_converges_after_all_faults(ops in vec(any_op(true), 0..80)) {
        let mut world = small_logs();
        play(&mut world, &ops);
        end_faults(&mut world);
        check_converged(&world)?;
    }

    #[test]
    #[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
    fn acknowledged_write_survives_or_is_reported_lost(ops in vec(any_op(false), 0..80)) {
        let mut world = small_logs();
        let acknowledged = play(&mut world, &ops);
        end_faults(&mut world);
        check_converged(&world)?;
        let final_log = Log::recover(&world.members[&NodeId::nth(1)].disk.durable_state());
        let lost = lost_keys(&world);
        for Acknowledged { key, entry } in &acknowledged {
            let is_there = final_log.contains(Some(entry));
            prop_assert!(is_there || lost.contains(key), "{:?} of {:?} vanished", entry, key);
        }
    }

    #[test]
    #[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
    fn cluster_with_a_live_leader_reports_no_lost_writes(
        ops in vec(prop_oneof![
            4 => (0..6u8).prop_map(|k| Op::Put(1, k)),
            1 => (0..6u8).prop_map(|k| Op::Delete(1, k)),
            2 => (1..400u64).prop_map(Op::Advance),
            2 => (2..=NODES).prop_map(Op::Kill),
            2 => (2..=NODES).prop_map(Op::Revive),
        ], 0..80)
    ) {
        let mut world = small_logs();
        play(&mut world, &ops);
        end_faults(&mut world);
        check_converged(&world)?;
        prop_assert_eq!(lost_keys(&world), BTreeSet::new());
    }

    #[test]
    #[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
    fn restarted_node_has_the_same_data(ops in vec(any_op(true), 0..80)) {
        let mut world = small_logs();
        play(&mut world, &ops);
        let held: Vec<_> = world.alive().map(|(id, node)| (id.clone(), node.store().clone())).collect();
        for (id, store) in held {
            world.kill(&id);
            world.start(&id, false);
            let revived = world.members[&id].node.as_ref().expect("it was started");
            prop_assert!(*revived.store() == store, "{} holds something else", id);
        }
    }
}
