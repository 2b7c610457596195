//! Replication over slow links, in virtual time. The delay and the bandwidth of a link determine how long a message
//! takes. Large messages do not delay heartbeats, as between real nodes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::internals::base::event::Event;
use cluster::internals::base::types::{Config, Election, EntryId, Mode, NodeId, Replication, Time};
use cluster::internals::base::value::{Key, MAX_KEY, Value};
use cluster::internals::model::wire::peer;
use cluster::internals::replica::kv::{Condition, IdempotencyKey, Preconditions, SnapshotItem};
use cluster::internals::replica::protocol::{
    Body, Input, MemberChange, Message, MessageKind, Node, Reply, RequestId, WriteOp,
};

use super::world::{Envelope, World};

const MS: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Default)]
struct LinkSpeed {
    delay: Duration,
    /// In bytes per second. 0: unlimited.
    bandwidth: u64,
}

impl LinkSpeed {
    fn delay(delay: Duration) -> LinkSpeed {
        LinkSpeed {
            delay,
            ..LinkSpeed::default()
        }
    }

    fn bandwidth(bandwidth: u64) -> LinkSpeed {
        LinkSpeed {
            bandwidth,
            ..LinkSpeed::default()
        }
    }
}

/// A cluster with slow links: `bulk` for appends and snapshots, `small` for all other messages.
struct Net {
    world: World,
    small: LinkSpeed,
    bulk: LinkSpeed,
    under_way: BTreeMap<(Time, u64), Envelope>,
    /// When each direction of a link has sent all waiting messages.
    free_at: BTreeMap<(NodeId, NodeId), Time>,
    number: u64,
    /// The number of appends and chunks of snapshots, and their bytes.
    bulk_sent: (usize, usize),
    /// The last value. It is kept because creating a large one takes longer than the rest of the test.
    value: (usize, Value),
}

impl Net {
    fn new(adjust: impl Fn(&mut Config)) -> Net {
        let mut world = World::new(3, adjust);
        world.start_all();
        world.advance(60 * MS);
        world.holding = true;
        Net {
            world,
            small: LinkSpeed::default(),
            bulk: LinkSpeed::default(),
            under_way: BTreeMap::new(),
            free_at: BTreeMap::new(),
            number: 0,
            bulk_sent: (0, 0),
            value: (0, Value::string("")),
        }
    }

    /// Takes the messages that the nodes have sent, and decides when they arrive.
    fn collect(&mut self) {
        // The trace contains every message, and is not needed here.
        self.world.trace.clear();
        while let Some(envelope) = self.world.wire.pop_front() {
            let now = self.world.now;
            let kind = envelope.message.kind();
            let is_bulk = matches!(kind, MessageKind::Append | MessageKind::InstallSnapshot);
            let link = if is_bulk { self.bulk } else { self.small };
            let mut arrives = now + link.delay;
            if is_bulk {
                let bytes = size(&envelope.message);
                self.bulk_sent.0 += 1;
                self.bulk_sent.1 += bytes;
                if link.bandwidth > 0 {
                    let way = (envelope.from.clone(), envelope.to.clone());
                    let takes = SECOND.mul_f64(bytes as f64 / link.bandwidth as f64);
                    let free_at = self.free_at.entry(way).or_default();
                    *free_at = (*free_at).max(now) + takes;
                    arrives = *free_at + link.delay;
                }
            }
            self.number += 1;
            self.under_way.insert((arrives, self.number), envelope);
        }
    }

    fn run(&mut self, span: Duration) {
        let end = self.world.now + span;
        self.run_until(end, |_| false);
    }

    /// Lets time pass until `end` or until `is_done` holds. Returns whether it holds.
    fn run_until(&mut self, end: Time, is_done: impl Fn(&World) -> bool) -> bool {
        loop {
            self.world.tick_due();
            self.collect();
            if is_done(&self.world) {
                return true;
            }
            let arrival = self.under_way.first_key_value().map(|((at, _), _)| *at);
            let due = arrival.into_iter().chain(self.world.next_deadline()).min();
            let Some(due) = due.filter(|due| *due <= end) else {
                self.world.now = end;
                return false;
            };
            self.world.now = self.world.now.max(due);
            while let Some(first) = self.under_way.first_entry()
                && first.key().0 <= self.world.now
            {
                let envelope = first.remove();
                self.world.deliver(envelope);
            }
        }
    }

    fn put(&mut self, key: &str, bytes: usize) -> RequestId {
        if self.value.0 != bytes {
            self.value = (bytes, Value::string(&"x".repeat(bytes)));
        }
        let value = self.value.1.clone();
        let request = self.world.write(&node(1), key, WriteOp::Put(value));
        self.collect();
        request
    }

    fn last_index(&self, n: usize) -> u64 {
        last_index(&self.world, n)
    }

    /// Returns the number and the bytes of appends and chunks since the last call.
    fn take_sent(&mut self) -> (usize, usize) {
        std::mem::take(&mut self.bulk_sent)
    }
}

/// Returns the approximate size of a message.
fn size(message: &Message) -> usize {
    const REST: usize = 300;
    let contents: usize = match &message.body {
        Body::Append { entries, .. } => entries.iter().map(|entry| entry.command.size()).sum(),
        Body::InstallSnapshot(chunk) => chunk.items.iter().map(SnapshotItem::size).sum(),
        _ => 0,
    };
    REST + contents
}

fn node(n: usize) -> NodeId {
    NodeId::nth(n)
}

fn last_index(world: &World, n: usize) -> u64 {
    let node = world.members[&node(n)].node.as_ref();
    node.map_or(0, |node| node.log().last_index())
}

fn is_level(world: &World) -> bool {
    last_index(world, 3) == last_index(world, 1)
}

fn raft(config: &mut Config) {
    config.mode = Mode::RAFT;
}

/// Starts a follower that lacks `count` values of `bytes` bytes each. From then on, the links are slow. If `keys` is
/// less than `count`, the log does not contain all missing entries any more.
fn returning(
    mut net: Net,
    count: usize,
    bytes: usize,
    keys: usize,
    bulk: LinkSpeed,
    small: LinkSpeed,
) -> Net {
    net.world.kill(&node(3));
    for k in 0..count {
        net.put(&format!("k{}", k % keys), bytes);
        net.run(MS);
    }
    assert_eq!(net.last_index(2), net.last_index(1), "the majority has it");
    net.take_sent();
    (net.bulk, net.small) = (bulk, small);
    net.world.start(&node(3), false);
    net
}

/// Asserts that the follower catches up within `time`, with at most this many messages and bytes.
fn catches_up(mut net: Net, time: Duration, messages: usize, bytes: usize) {
    let (began, end) = (net.world.now, net.world.now + time);
    let done = net.run_until(end, is_level);
    let took = net.world.now - began;
    let (sent, size) = net.take_sent();
    let what = format!("{took:?}, {sent} messages, {size} bytes");
    assert!(done, "did not catch up: {what}");
    assert!(
        sent <= messages && size <= bytes,
        "too much was sent: {what}"
    );
    // Messages that are still in flight change nothing.
    net.run(10 * SECOND);
    assert!(is_level(&net.world));
    let (sent, _) = net.take_sent();
    assert!(sent <= 20, "{sent} messages after it had caught up");
}

const MB: usize = 1_000_000;

#[test]
fn snapshot_arrives_over_a_round_trip_of_three_heartbeats() {
    let link = LinkSpeed::delay(75 * MS);
    let net = returning(Net::new(raft), 60, MB / 2, 30, link, link);
    catches_up(net, 4 * SECOND, 60, 18 * MB);
}

#[test]
fn snapshot_arrives_over_a_link_on_which_a_chunk_takes_two_heartbeats() {
    let link = LinkSpeed::bandwidth(10 << 20);
    let net = returning(Net::new(raft), 60, MB / 2, 30, link, LinkSpeed::default());
    catches_up(net, 3 * SECOND, 60, 18 * MB);
}

#[test]
fn slow_link_carries_each_byte_once() {
    let link = LinkSpeed::delay(3 * SECOND);
    // Each value has its own key, so the log contains as much as the store.
    let net = returning(Net::new(raft), 40, MB, 40, link, LinkSpeed::default());
    catches_up(net, 40 * SECOND, 160, 44 * MB);
}

#[test]
fn large_values_pass_a_link_that_needs_ten_seconds_for_each() {
    let link = LinkSpeed::bandwidth(100_000);
    let net = returning(Net::new(raft), 5, MB, 5, link, LinkSpeed::default());
    catches_up(net, 55 * SECOND, 60, 5 * MB + MB / 5);
}

/// The value takes 20 seconds, and at first a leader hands over after one second without progress.
#[test]
fn large_value_passes_slow_links_in_the_end_if_its_client_repeats_it() {
    let mut net = Net::new(raft);
    net.bulk = LinkSpeed::bandwidth(20 << 10);
    let value = Value::string(&"x".repeat(400_000));
    let end = net.world.now + 200 * SECOND;
    let is_stored =
        |world: &World| (world.alive()).all(|(_, node)| node.store().get("k").is_some());
    while !is_stored(&net.world) {
        let leaders = net.world.alive().filter(|(_, node)| node.is_leader());
        let leader = leaders.map(|(id, node)| (node.term(), id.clone())).max();
        let (term, leader) = leader.expect("a leader");
        let change = WriteOp::Put(value.clone());
        net.world.write(&leader, "k", change);
        let is_over = |world: &World| {
            let is_newer = |(_, node): (&NodeId, &Node)| node.is_leader() && node.term() > term;
            is_stored(world) || world.alive().any(is_newer)
        };
        assert!(net.run_until(end, is_over), "not stored after 200 seconds");
    }
    let terms = net.world.alive().map(|(_, node)| node.term()).max();
    assert!(terms <= Some(7), "{terms:?} terms");
}

#[test]
fn returning_follower_catches_up_while_clients_write_large_values() {
    let link = LinkSpeed::delay(20 * MS);
    let mut net = returning(Net::new(raft), 120, MB, 60, link, link);
    // At 40 MB/s, clients write more than the log usually keeps while the snapshot is sent, if each chunk waits for
    // the acknowledgement of the one before.
    for k in 0..200 {
        net.put(&format!("k{}", k % 60), MB);
        net.run(25 * MS);
    }
    let lag = net.last_index(1) - net.last_index(3);
    assert!(lag <= 5, "{lag} entries behind after five seconds of load");
    let is_snapshot = |(_, event): &&(NodeId, Event)| matches!(event, Event::Snapshot { .. });
    assert_eq!(net.world.events.iter().filter(is_snapshot).count(), 1);
}

/// The link has a round trip of 150 ms, so it carries 140 MB/s only if 21 MB are in flight.
#[test]
fn returning_follower_catches_up_over_a_long_link_while_clients_write_140_mb_a_second() {
    let link = LinkSpeed::delay(75 * MS);
    let mut net = returning(Net::new(raft), 120, MB, 60, link, link);
    for k in 0..840 {
        net.put(&format!("k{}", k % 60), MB);
        net.run(Duration::from_micros(7143));
    }
    let lag = net.last_index(1) - net.last_index(3);
    assert!(lag <= 45, "{lag} entries behind after six seconds of load");
    let is_snapshot = |(_, event): &&(NodeId, Event)| matches!(event, Event::Snapshot { .. });
    let snapshots = net.world.events.iter().filter(is_snapshot).count();
    assert!(snapshots <= 2, "{snapshots} snapshots");
}

/// The leader's log is always far ahead of what is committed, so a new member can never have nearly all of it.
#[test]
fn member_joins_while_clients_write_faster_than_followers_copy() {
    let mut net = Net::new(|config| {
        raft(config);
        // An append carries one entry, and two appends are in flight.
        (config.append_bytes, config.log_window) = (1, 100);
    });
    (net.bulk, net.small) = (LinkSpeed::delay(MS), LinkSpeed::delay(MS));
    let write = |net: &mut Net, millis: usize| {
        for _ in 0..millis {
            for _ in 0..4 {
                net.put("k", 10);
            }
            net.run(MS);
        }
    };
    write(&mut net, 400);
    net.world.join(&node(4));
    let change = MemberChange::Add(node(4));
    net.world.ask(&node(1), |request| Input::ChangeMembership {
        request,
        change,
    });
    write(&mut net, 2000);
    let is_snapshot = |(_, event): &&(NodeId, Event)| matches!(event, Event::Snapshot { .. });
    assert_eq!(net.world.events.iter().filter(is_snapshot).count(), 1);
    let leader = net.world.members[&node(1)].node.as_ref().expect("it runs");
    assert!(leader.members().is_voter(&node(4)));
    assert!(leader.log().last_index() > leader.commit_index() + 1000);
}

#[test]
fn delay_of_replication_costs_each_write_that_delay_and_no_heartbeats() {
    let mut net = Net::new(raft);
    // Only appends are delayed.
    net.bulk = LinkSpeed::delay(100 * MS);
    net.put("first", 10);
    net.run(SECOND);
    for k in 0..40u32 {
        let (began, request) = (net.world.now, net.put("k", 10));
        let is_done = |world: &World| {
            let mut replies = world.replies.iter().rev();
            replies.any(|(to, reply)| *to == request && matches!(reply, Reply::Applied { .. }))
        };
        // Other clients write at the same time.
        for _ in 0..5 {
            net.put("other", 10);
            net.run(2 * MS);
        }
        assert!(net.run_until(began + SECOND, is_done));
        let took = net.world.now - began;
        assert!(took <= 115 * MS, "write {k} took {took:?}");
        net.run(k % 7 * 5 * MS);
    }
}

#[test]
fn leader_without_majority_limits_uncommitted_writes() {
    for (election, replication) in [
        (Election::LowestId, Replication::Quorum),
        (Election::LowestId, Replication::Sync),
        (Election::Bully, Replication::Quorum),
        (Election::Raft, Replication::Quorum),
    ] {
        let limit = 100_000;
        let mut net = Net::new(|config| {
            config.mode = Mode {
                election,
                replication,
            };
            config.limits.uncommitted_bytes = limit;
        });
        let leader = net.world.alive().find(|(_, node)| node.is_leader());
        let leader = leader.map(|(id, _)| id.clone()).expect("a leader");
        for n in 1..=3 {
            if node(n) != leader {
                net.world.kill(&node(n));
            }
        }
        let mut put = |bytes: usize| {
            let value = Value::string(&"x".repeat(bytes));
            let request = net.world.write(&leader, "k", WriteOp::Put(value));
            let replies = net.world.replies.iter();
            let reply = replies.rev().find(|(to, _)| *to == request);
            reply.map(|(_, reply)| reply.clone())
        };
        // A single write may have any size.
        assert_eq!(put(3 * limit), None, "{election:?}");
        let Some(Reply::Unavailable { reason }) = put(1) else {
            panic!("{election:?}: the leader took more than it may");
        };
        assert!(reason.contains("majority"), "{reason}");
    }
}

/// Clients can also make keys and preconditions long. These count too, so that no append exceeds what its receiver
/// accepts.
#[test]
fn appends_with_long_keys_and_preconditions_fit() {
    let mut net = Net::new(raft);
    for n in [2, 3] {
        net.world.kill(&node(n));
    }
    let version = EntryId {
        index: u64::MAX >> 12,
        term: u64::MAX >> 12,
        leader: node(1),
        incarnation: u64::MAX >> 12,
    };
    let proviso = Preconditions {
        condition: Some(Condition::VersionNotIn(vec![version; 1000])),
        idempotency_key: IdempotencyKey::new(&"\u{1}".repeat(128)),
    };
    let proviso = Arc::new(proviso);
    for k in 0..100 {
        let input = Input::Write {
            request: RequestId(1_000_000 + k),
            key: Key::new(&"\u{1}".repeat(MAX_KEY)),
            change: WriteOp::Put(Value::string("v")),
            preconditions: Some(proviso.clone()),
        };
        net.world.step(&node(1), input);
    }
    net.bulk = LinkSpeed::delay(2 * MS);
    for n in [2, 3] {
        net.world.start(&node(n), false);
    }
    let encoded =
        |envelope: &Envelope| peer::encode(&envelope.from, Mode::RAFT, &envelope.message, 0).len();
    let (mut largest, end) = (0, net.world.now + 10 * SECOND);
    while !is_level(&net.world) && net.world.now < end {
        net.run(MS);
        largest = net
            .under_way
            .values()
            .map(encoded)
            .fold(largest, usize::max);
    }
    assert!(is_level(&net.world));
    assert!(
        (200_000..8 << 20).contains(&largest),
        "an append of {largest} bytes"
    );
}
