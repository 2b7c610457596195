//! Seeded runs in which messages are lost, repeated and reordered, and nodes restart or lose their disks. The expected
//! results come from what the clients did, not from the contexts of the nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::replica::{MAX_SIBLINGS, Written};
use super::*;
use crate::base::rng::Rng;
use crate::base::types::Time;
use crate::base::value::{Key, Value};

const FEW_SEEDS: u64 = 30;
const STEP: Duration = Duration::from_millis(10);

/// A write by its number, which is also its true time and, for a put, its value.
type Number = u64;

struct Acknowledged {
    version: Version,
    /// The writes that its client knew of.
    had_seen: BTreeSet<Number>,
}

/// What a client has read or written.
#[derive(Clone)]
struct Knowledge {
    key: Key,
    context: Context,
    writes: BTreeSet<Number>,
}

type Unanswered = Vec<(Written, Knowledge, BTreeSet<Number>)>;

struct Machine {
    replica: Replica,
    disk: u64,
    skew: u64,
    unsaved: Unanswered,
    saving: Option<(Arc<Save>, Unanswered)>,
}

struct World {
    rng: Rng,
    topology: Topology,
    now: Time,
    machines: Vec<Machine>,
    network: Vec<String>,
    ledger: Ledger,
    last_number: Number,
    knowledge: Vec<Knowledge>,
    acknowledged: BTreeMap<Number, Acknowledged>,
    lost: BTreeMap<Number, Reason>,
}

fn replica(
    topology: Topology,
    node: usize,
    disk: (u64, Registers),
    start: u64,
    now: Time,
) -> Replica {
    let config = ReplicaConfig {
        topology,
        node,
        heartbeat: 3 * STEP,
        timeout: 10 * STEP,
        sibling_bytes: 1000,
        page_bytes: 300,
    };
    Replica::new(config, disk, start, now)
}

impl World {
    fn new(seed: u64, conflicts: Conflicts) -> World {
        let mut rng = Rng::new(seed);
        let nodes = rng.between(2, 6) as usize;
        let topology = Topology::new(
            Some(nodes),
            rng.between(1, nodes as u64) as usize,
            conflicts,
        )
        .unwrap();
        let machine = |node| Machine {
            replica: replica(topology, node, (0, Registers::new()), 0, Time::ZERO),
            disk: 0,
            skew: rng.below(2) * rng.below(30),
            unsaved: Vec::new(),
            saving: None,
        };
        World {
            machines: (0..nodes).map(machine).collect(),
            rng,
            topology,
            now: Time::ZERO,
            network: Vec::new(),
            ledger: Ledger::default(),
            last_number: 0,
            knowledge: Vec::new(),
            acknowledged: BTreeMap::new(),
            lost: BTreeMap::new(),
        }
    }

    fn play(seed: u64, conflicts: Conflicts, wipes: bool) -> World {
        let mut world = World::new(seed, conflicts);
        for _ in 0..600 {
            let node = world.pick(world.machines.len());
            match world.rng.below(100) {
                0..15 => world.write(node),
                15..20 => world.read(node),
                20..45 => world.save(node),
                45..60 => world.tick(node),
                60..98 => world.deliver_any(),
                98 => world.restart(node, false),
                _ => world.restart(node, wipes),
            }
        }
        world.settle();
        let first = world.machines[0].replica.saved();
        assert!(
            world
                .machines
                .iter()
                .all(|machine| machine.replica.saved() == first),
            "seed {seed}: the nodes differ"
        );
        assert_eq!(world.ledger.undecided(), 0, "seed {seed}");
        world
    }

    fn pick(&mut self, count: usize) -> usize {
        self.rng.below(count as u64) as usize
    }

    fn any_key(&mut self) -> Key {
        Key::new(["a", "b", "c", "d"][self.pick(4)])
    }

    /// A reader knows of the writes that it gets, and of those that their writers knew of.
    fn read(&mut self, node: usize) {
        let key = self.any_key();
        if let Some(register) = self.machines[node].replica.saved().get(&key) {
            let got = register.versions.iter().map(|version| version.written_at);
            let writes = got
                .flat_map(|n| self.acknowledged[&n].had_seen.iter().copied().chain([n]))
                .collect();
            self.knowledge.push(Knowledge {
                key,
                context: register.context(),
                writes,
            });
        }
    }

    fn write(&mut self, node: usize) {
        let (key, at) = (self.any_key(), self.pick(6));
        let blind = Knowledge {
            key,
            context: Context::default(),
            writes: BTreeSet::new(),
        };
        let known = self
            .knowledge
            .iter()
            .rev()
            .nth(at)
            .filter(|_| at < 4)
            .cloned()
            .unwrap_or(blind);
        self.last_number += 1;
        let (number, machine) = (self.last_number, &mut self.machines[node]);
        let value = (!self.rng.chance(150)).then(|| Value::stored(&number.to_string()).unwrap());
        let stamp = Stamp {
            own_clock: number + machine.skew,
            true_clock: number,
        };
        let had_seen = match self.topology.conflicts {
            Conflicts::Siblings => known.writes.clone(),
            Conflicts::LastWriteWins => {
                let held = machine.replica.latest(&known.key);
                let older = held
                    .latest()
                    .filter(|held| held.timestamp <= stamp.own_clock);
                older.map(|held| held.written_at).into_iter().collect()
            }
        };
        if let Ok(written) = machine
            .replica
            .write(stamp, &known.key, value, known.context.clone())
        {
            // Between equal timestamps, the names of the writers decide.
            let has_won = machine
                .replica
                .latest(&known.key)
                .holds(written.version.dot);
            machine.unsaved.push((
                written,
                known,
                if has_won { had_seen } else { BTreeSet::new() },
            ));
        }
    }

    /// Begins a save, or finishes one.
    fn save(&mut self, node: usize) {
        let machine = &mut self.machines[node];
        let Some((save, writes)) = machine.saving.take() else {
            machine.saving = machine
                .replica
                .begin_save()
                .map(|save| (save, std::mem::take(&mut machine.unsaved)));
            return;
        };
        machine.replica.finish_save();
        for (written, mut known, had_seen) in writes {
            known.context = written.context();
            known.writes.insert(written.version.written_at);
            self.knowledge.push(known);
            self.acknowledged.insert(
                written.version.written_at,
                Acknowledged {
                    version: written.version,
                    had_seen,
                },
            );
        }
        let outcome = self.ledger.add(node, &save);
        self.note(outcome);
    }

    fn note(&mut self, outcome: Outcome) {
        for (_, version) in outcome.found {
            assert_eq!(self.lost.remove(&version.written_at), Some(Reason::Wiped));
        }
        for lost in outcome.lost {
            assert!(
                self.unseen().contains(&lost.version.written_at),
                "an overwrite counts as a loss"
            );
            assert_eq!(
                self.lost.insert(lost.version.written_at, lost.reason),
                None,
                "reported twice"
            );
        }
    }

    fn tick(&mut self, node: usize) {
        self.now = self.now + STEP;
        self.send(node);
    }

    fn send(&mut self, node: usize) {
        let messages = self.machines[node].replica.tick(self.now);
        self.network.extend(
            messages
                .iter()
                .map(|message| serde_json::to_string(message).unwrap()),
        );
    }

    fn deliver_any(&mut self) {
        if self.network.is_empty() {
            return;
        }
        let at = self.pick(self.network.len());
        let message = if self.rng.chance(200) {
            self.network[at].clone()
        } else {
            self.network.swap_remove(at)
        };
        if !self.rng.chance(200) {
            self.deliver(&message);
        }
    }

    fn deliver(&mut self, message: &str) {
        let envelope: Envelope = serde_json::from_str(message).unwrap();
        assert!(
            self.machines[envelope.to]
                .replica
                .receive(self.now, envelope)
        );
    }

    fn restart(&mut self, node: usize, wipes: bool) {
        let machine = &mut self.machines[node];
        let mut saved = machine.replica.saved().clone();
        if wipes {
            (machine.disk, saved) = (self.rng.id(), Registers::new());
        }
        let outcome = self.ledger.replace_disk(node, &saved);
        machine.replica = replica(
            self.topology,
            node,
            (machine.disk, saved),
            self.rng.draw(),
            self.now,
        );
        (machine.unsaved, machine.saving) = (Vec::new(), None);
        self.note(outcome);
    }

    fn settle(&mut self) {
        for _ in 0..60 {
            self.now = self.now + STEP;
            for message in std::mem::take(&mut self.network) {
                self.deliver(&message);
            }
            for node in 0..self.machines.len() {
                self.save(node);
                self.save(node);
                self.send(node);
            }
        }
    }

    fn survivors(&self) -> BTreeSet<Number> {
        let registers = self.machines[0].replica.saved().values();
        registers
            .flat_map(|register| &register.versions)
            .map(|version| version.written_at)
            .collect()
    }

    /// Returns the acknowledged writes that no acknowledged write has seen.
    fn unseen(&self) -> BTreeSet<Number> {
        let is_seen = |n: &Number| {
            self.acknowledged
                .values()
                .any(|write| write.had_seen.contains(n))
        };
        self.acknowledged
            .keys()
            .copied()
            .filter(|n| !is_seen(n))
            .collect()
    }
}

#[test]
fn with_siblings_exactly_the_writes_that_no_write_has_seen_remain() {
    check_siblings(FEW_SEEDS);
}

fn check_siblings(seeds: u64) {
    let mut conflicts = 0;
    for seed in 0..seeds {
        let world = World::play(seed, Conflicts::Siblings, false);
        assert_eq!(world.survivors(), world.unseen(), "seed {seed}");
        assert_eq!(world.lost, BTreeMap::new(), "seed {seed}");
        conflicts += world.survivors().len().saturating_sub(4);
    }
    assert!(conflicts as u64 > seeds * 2 / 3, "{conflicts}");
}

#[test]
fn with_last_write_wins_each_discarded_write_is_reported_once_with_its_winner() {
    check_last_write_wins(FEW_SEEDS);
}

fn check_last_write_wins(seeds: u64) {
    let (mut concurrent, mut skewed) = (0, 0);
    for seed in 0..seeds {
        let world = World::play(seed, Conflicts::LastWriteWins, false);
        let reported: BTreeSet<Number> = world.lost.keys().copied().collect();
        // A loser that was still on its way may be overwritten after its report, so there may be more reports.
        let discarded = &world.unseen() - &world.survivors();
        assert!(discarded.is_subset(&reported), "seed {seed}");
        assert!(reported.is_disjoint(&world.survivors()), "seed {seed}");
        for (number, reason) in &world.lost {
            let (winner, is_older, count) = match reason {
                Reason::Concurrent(winner) => (winner, false, &mut concurrent),
                Reason::Skew(winner) => (winner, true, &mut skewed),
                Reason::Wiped => panic!("seed {seed}: no disk was wiped"),
            };
            *count += 1;
            assert_eq!(winner.written_at < *number, is_older, "seed {seed}");
            assert!(
                winner.timestamp >= world.acknowledged[number].version.timestamp,
                "seed {seed}"
            );
        }
    }
    assert!(
        concurrent.min(skewed) > seeds * 2 / 3,
        "{concurrent}, {skewed}"
    );
}

#[test]
fn with_wipes_nodes_converge_and_each_vanished_write_is_reported() {
    check_wipes(FEW_SEEDS);
}

fn check_wipes(seeds: u64) {
    for conflicts in [Conflicts::LastWriteWins, Conflicts::Siblings] {
        let mut wiped = 0;
        for seed in 0..seeds {
            let world = World::play(seed, conflicts, true);
            let reported: BTreeSet<Number> = world.lost.keys().copied().collect();
            let vanished = &world.unseen() - &world.survivors();
            assert!(vanished.is_subset(&reported), "{conflicts}, seed {seed}");
            assert!(
                reported.is_disjoint(&world.survivors()),
                "{conflicts}, seed {seed}"
            );
            let by_wipe = world
                .lost
                .values()
                .filter(|reason| **reason == Reason::Wiped)
                .count();
            assert!(
                conflicts == Conflicts::LastWriteWins || by_wipe == reported.len(),
                "seed {seed}"
            );
            wiped += by_wipe;
        }
        assert!(wiped as u64 > seeds / 15, "{wiped}");
    }
}

#[test]
#[ignore = "it plays 600 runs"]
fn conflicts_are_resolved_and_reported_at_length() {
    check_siblings(150);
    check_last_write_wins(150);
    check_wipes(150);
}

fn single_node() -> Replica {
    let topology = Topology::new(Some(1), 1, Conflicts::Siblings).unwrap();
    replica(topology, 0, (7, Registers::new()), 0, Time::ZERO)
}

fn put(replica: &mut Replica, value: &str, context: Context) -> Result<Written, Refusal> {
    let stamp = Stamp {
        own_clock: 1,
        true_clock: 1,
    };
    replica.write(stamp, &Key::new("k"), Value::stored(value), context)
}

#[test]
fn full_key_refuses_a_further_sibling_but_takes_a_merge() {
    let mut replica = single_node();
    let large = format!("\"{}\"", "x".repeat(950));
    (0..MAX_SIBLINGS - 1).for_each(|_| drop(put(&mut replica, "1", Context::default()).unwrap()));
    let is_refused = |result| matches!(result, Err(Refusal::TooManySiblings { .. }));
    assert!(is_refused(put(&mut replica, &large, Context::default())));
    assert!(!is_refused(put(&mut replica, "1", Context::default())));
    assert!(is_refused(put(&mut replica, "1", Context::default())));
    let all = replica.latest(&Key::new("k")).context();
    assert!(put(&mut replica, &large, all).is_ok());
}

#[test]
fn null_stays_a_value_on_the_wire() {
    let version = put(&mut single_node(), "null", Context::default())
        .unwrap()
        .version;
    let copy: Version = serde_json::from_str(&serde_json::to_string(&version).unwrap()).unwrap();
    assert_eq!(copy.value, Value::stored("null"));
}

#[test]
fn token_is_valid_only_unchanged_and_for_its_key_and_cluster() {
    let (key, context) = (
        Key::new("k"),
        put(&mut single_node(), "1", Context::default())
            .unwrap()
            .context(),
    );
    let token = context.token(&key, 1);
    assert_eq!(Context::from_token(&token, &key, 1), Some(context.clone()));
    assert_eq!(Context::from_token(&token, &key, 2), None);
    assert_eq!(Context::from_token(&token, &Key::new("other"), 1), None);
    assert_eq!(
        Context::from_token(&token.replace("1-1", "1-9"), &key, 1),
        None
    );
    assert_eq!(
        put(&mut single_node(), "2", context).err(),
        Some(Refusal::UnknownContext)
    );
}
