//! Disks that were mixed up: those of other clusters, and old copies.

use std::sync::Arc;
use std::time::Duration;

use cluster::internals::base::event::Event;
use cluster::internals::base::types::{Config, DiskId, Election, Mode, NodeId, Replication};
use cluster::internals::base::value::Value;
use cluster::internals::replica::disk::Disk;
use cluster::internals::replica::disk::memory::MemoryDisk;
use cluster::internals::replica::protocol::{Input, Node, WriteOp};

use super::world::World;

const SECOND: Duration = Duration::from_secs(1);

fn modes() -> [Mode; 4] {
    let mode = |election, replication| Mode {
        election,
        replication,
    };
    [
        mode(Election::LowestId, Replication::Async),
        mode(Election::Bully, Replication::Quorum),
        mode(Election::Raft, Replication::Async),
        Mode::RAFT,
    ]
}

/// Returns a cluster whose first write is `key`, followed by `writes` more, with all nodes killed. `salt` distinguishes
/// its disks from those of other clusters.
fn stopped(mode: Mode, salt: u64, key: &str, writes: usize) -> World {
    let mut world = World::new(3, |config: &mut Config| config.mode = mode);
    for (at, member) in world.members.values_mut().enumerate() {
        member.disk = MemoryDisk::new(DiskId(salt + at as u64));
    }
    world.start_all();
    world.advance(SECOND);
    let leader = leader(&world).expect("a leader");
    for _ in 0..=writes {
        world.write(&leader, key, WriteOp::Put(Value::string(key)));
    }
    world.advance(SECOND);
    let ids: Vec<NodeId> = world.members.keys().cloned().collect();
    ids.iter().for_each(|id| world.kill(id));
    world
}

fn leader(world: &World) -> Option<NodeId> {
    let mut leaders = world.alive().filter(|(_, node)| node.is_leader());
    leaders.next().map(|(id, _)| id.clone())
}

#[test]
fn disk_of_another_cluster_neither_takes_data_nor_loses_it() {
    for mode in modes() {
        let mut ours = stopped(mode, 100, "ours", 0);
        let mut theirs = stopped(mode, 200, "theirs", 9);
        let stranger = NodeId::nth(3);
        let disk = theirs.members.remove(&stranger).expect("a member").disk;
        ours.members.get_mut(&stranger).expect("a member").disk = disk;
        ours.start_all();
        ours.advance(5 * SECOND);
        for (id, node) in ours.alive() {
            let key = if *id == stranger { "theirs" } else { "ours" };
            let keys: Vec<&str> = node.store().keys().map(|key| key.as_str()).collect();
            assert_eq!(keys, [key], "{id} in {mode}");
        }
        let is_loss = |event: &Event| matches!(event, Event::Lost(_) | Event::TailTruncated { .. });
        let lost = ours.events.iter().find(|(_, event)| is_loss(event));
        assert!(lost.is_none(), "{mode}: {lost:?}");
        let leader = leader(&ours).expect("node-1 and node-2 are a majority");
        assert!(
            ours.members[&leader]
                .node
                .as_ref()
                .expect("it leads")
                .cluster()
                .is_some()
        );
    }
}

#[test]
fn node_without_data_joins_the_cluster_that_it_finds() {
    for mode in modes() {
        let mut world = stopped(mode, 100, "key", 3);
        let newcomer = NodeId::nth(3);
        world.wipe(&newcomer);
        world.start_all();
        world.advance(5 * SECOND);
        let clusters = world.alive().map(|(_, node)| node.cluster());
        let clusters: Vec<_> = clusters.collect();
        assert!(clusters[0].is_some(), "{mode}");
        assert!(
            clusters.iter().all(|cluster| *cluster == clusters[0]),
            "{mode}: {clusters:?}"
        );
        let node = world.members[&newcomer].node.as_ref().expect("it runs");
        assert!(node.store().get("key").is_some(), "{mode}");
    }
}

#[test]
fn leader_reports_a_follower_that_restarts_from_an_old_copy_of_its_disk() {
    let mut world = World::new(3, |config| config.mode = Mode::RAFT);
    world.start_all();
    world.advance(SECOND);
    let leader = leader(&world).expect("a leader");
    let follower = if leader == NodeId::nth(1) {
        NodeId::nth(2)
    } else {
        NodeId::nth(1)
    };
    let put = |world: &mut World| {
        for _ in 0..5 {
            world.write(&leader, "k", WriteOp::Put(Value::string("v")));
        }
        world.advance(SECOND);
    };
    let restart = |world: &mut World, disk: Option<MemoryDisk>| {
        world.kill(&follower);
        let member = world.members.get_mut(&follower).expect("a member");
        member.disk = disk.unwrap_or_else(|| member.disk.clone());
        member.seed += 100;
        world.start(&follower, false);
        world.advance(SECOND);
    };
    let reported = |world: &World| {
        let events = world.events.iter();
        let old = events.filter_map(|(node, event)| match event {
            Event::OldDisk {
                last, confirmed, ..
            } => Some((node.clone(), *last, *confirmed)),
            _ => None,
        });
        old.collect::<Vec<_>>()
    };
    put(&mut world);
    let copy = world.members[&follower].disk.clone();
    put(&mut world);
    restart(&mut world, None);
    assert_eq!(reported(&world), []);
    restart(&mut world, Some(copy));
    assert_eq!(reported(&world), [(leader.clone(), 6, 11)]);
}

/// Restarts node-1 and node-2 of a cluster without their data, while node-3 does not hear them. Then restarts their leader
/// until its term is greater than that of node-3.
fn majority_without_data() -> World {
    let mut world = stopped(Mode::RAFT, 100, "key", 3);
    world.start_all();
    world.advance(SECOND);
    let [a, b, kept] = [1, 2, 3].map(NodeId::nth);
    let term = |world: &World, id: &NodeId| world.members[id].node.as_ref().map(|node| node.term());
    let before = term(&world, &kept);
    for id in [&a, &b] {
        world.kill(id);
        world.faults.cut(id, &kept);
        world.faults.cut(&kept, id);
    }
    let mut disks = 900;
    let mut restart = |world: &mut World, id: &NodeId| {
        disks += 1;
        world.kill(id);
        world.members.get_mut(id).expect("a member").disk = MemoryDisk::new(DiskId(disks));
        world.start(id, false);
    };
    restart(&mut world, &a);
    restart(&mut world, &b);
    world.pause(&kept);
    loop {
        world.advance(2 * SECOND);
        let leader = leader_of(&world, &[&a, &b]);
        if term(&world, &leader) > before {
            return world;
        }
        restart(&mut world, &leader);
    }
}

fn leader_of(world: &World, ids: &[&NodeId]) -> NodeId {
    let mut leaders = world
        .alive()
        .filter(|(id, node)| ids.contains(id) && node.is_leader());
    leaders.next().expect("a leader").0.clone()
}

#[test]
fn majority_without_data_waits_for_an_operator_and_copies_the_data_that_is_left() {
    let mut world = majority_without_data();
    let kept = NodeId::nth(3);
    world.faults.heal();
    world.resume(&kept);
    world.advance(30 * SECOND);
    assert_eq!(leader(&world), None, "writes that only two had may be lost");
    let members = world.members[&kept].node.as_ref().expect("it runs");
    let members = Arc::new(members.members().clone());
    world.step(&NodeId::nth(1), Input::ForceVoter { members });
    world.advance(5 * SECOND);
    for (id, node) in world.alive() {
        assert!(node.store().get("key").is_some(), "{id}");
    }
    let mut events = world.events.iter();
    let lost = events.find(|(_, event)| matches!(event, Event::Lost(_)));
    assert!(lost.is_none(), "{lost:?}");
    assert_eq!(leader(&world), Some(kept));
}

#[test]
fn majority_with_new_data_and_the_node_that_kept_running_refuse_each_other() {
    let mut world = majority_without_data();
    let [a, b, kept] = [1, 2, 3].map(NodeId::nth);
    let leader = leader_of(&world, &[&a, &b]);
    world.write(&leader, "new", WriteOp::Put(Value::string("v")));
    world.advance(SECOND);
    world.faults.heal();
    world.resume(&kept);
    world.advance(5 * SECOND);
    for (id, node) in world.alive() {
        let key = if *id == kept { "key" } else { "new" };
        let keys: Vec<&str> = node.store().keys().map(|key| key.as_str()).collect();
        assert_eq!(keys, [key], "{id}");
    }
}

/// Stops a raft cluster in which only node-1 and node-3 have the key "new". `had_met`: all nodes had data before.
fn write_without_second_node(had_met: bool) -> World {
    let [first, second, third] = [1, 2, 3].map(NodeId::nth);
    let mut world = World::new(3, |config| config.mode = Mode::RAFT);
    let late = if had_met { &second } else { &third };
    for id in [&first, &second, &third] {
        if had_met || id != late {
            world.start(id, false);
        }
    }
    let put = |world: &mut World, key: &str| {
        world.advance(5 * SECOND);
        let leader = leader(world).expect("a leader");
        world.write(&leader, key, WriteOp::Put(Value::string(key)));
        world.advance(SECOND);
    };
    put(&mut world, "old");
    world.kill(&second);
    if !had_met {
        world.start(&third, false);
    }
    put(&mut world, "new");
    world.kill(&first);
    world.kill(&third);
    world
}

#[test]
fn voter_that_lost_its_disk_unnoticed_elects_no_node_without_a_committed_write() {
    // Either node can be the first to ask for votes.
    for asks_first in [false, true] {
        let [first, second, third] = [1, 2, 3].map(NodeId::nth);
        let mut world = write_without_second_node(true);
        world.members.get_mut(&third).expect("a member").disk = MemoryDisk::new(DiskId(900));
        world.start(&second, asks_first);
        world.start(&third, false);
        world.advance(30 * SECOND);
        assert_eq!(leader(&world), None);
        world.start(&first, false);
        world.advance(5 * SECOND);
        assert_eq!(leader(&world), Some(first));
        for (id, node) in world.alive() {
            assert!(node.store().get("new").is_some(), "{id}");
            assert!(!node.is_recovering(), "{id}");
        }
    }
}

#[test]
fn voter_whose_disk_is_lost_before_the_first_write_is_known_elects_no_node_without_it() {
    let [first, second, third] = [1, 2, 3].map(NodeId::nth);
    let mut world = World::new(3, |config| config.mode = Mode::RAFT);
    world.start_all();
    world.advance(SECOND);
    world.kill(&first);
    world.advance(5 * SECOND);
    let leader = leader_of(&world, &[&second, &third]);
    world.write(&leader, "key", WriteOp::Put(Value::string("v")));
    world.advance(SECOND);
    world.kill(&second);
    world.kill(&third);
    world.members.get_mut(&third).expect("a member").disk = MemoryDisk::new(DiskId(900));
    world.start(&first, false);
    world.start(&third, false);
    world.advance(30 * SECOND);
    assert_eq!(self::leader(&world), None);
    world.start(&second, false);
    world.advance(5 * SECOND);
    for (id, node) in world.alive() {
        assert!(node.store().get("key").is_some(), "{id}");
    }
}

#[test]
fn voter_that_starts_late_for_the_first_time_votes() {
    let mut world = write_without_second_node(false);
    let mut keys = world
        .members
        .values()
        .map(|member| member.disk.last_index());
    assert!(keys.all(|last| last > 0));
    world.start(&NodeId::nth(3), false);
    world.start(&NodeId::nth(2), false);
    world.advance(5 * SECOND);
    assert!(leader(&world).is_some());
}

#[test]
fn voter_that_crashes_while_it_notices_the_loss_of_its_disk_notices_it_again() {
    let [second, third] = [2, 3].map(NodeId::nth);
    let mut world = write_without_second_node(true);
    world.members.get_mut(&third).expect("a member").disk = MemoryDisk::new(DiskId(900));
    world.holding = true;
    world.start(&second, false);
    world.advance(SECOND);
    world.start(&third, false);
    let request = world.wire.iter().find(|envelope| envelope.to == third);
    let message = request.expect("a request for a vote").message.clone();
    let input = Input::Message {
        from: second,
        message,
    };
    let mut node = world.members[&third].node.clone().expect("it runs");
    let records = node.step(world.now, input.clone()).persist;
    for written in 0..=records.len() {
        let mut disk = MemoryDisk::new(DiskId(900));
        disk.persist(&records[..written]);
        let mut restarted = Node::new(node.config().clone(), disk.recover().expect("a disk"), 1);
        restarted.step(world.now, input.clone());
        assert!(restarted.is_recovering(), "after {written} of {records:?}");
    }
}
