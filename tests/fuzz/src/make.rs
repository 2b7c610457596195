//! Draws the protocol's and the disk's data types. The values are usually plausible and sometimes invalid.

use std::sync::Arc;

use cluster::internals::base::types::{EntryId, Incarnation, Index, Members, NodeId};
use cluster::internals::base::value::{Key, Value};
use cluster::internals::replica::kv::{
    Command, Condition, DedupEntry, IdempotencyKey, KeyItem, Outcome, Preconditions, SnapshotItem,
};
use cluster::internals::replica::protocol::{Entry, LeaderEpoch};

use super::draw::Draw;

/// Returns a member of a cluster of seven; sometimes an unknown node, or one known by its address.
pub fn node(draw: &mut Draw) -> NodeId {
    match draw.byte() {
        240..=246 => NodeId::new("http://127.0.0.1:4001").expect("an id"),
        247..=249 => NodeId::new("node-01").expect("an id"),
        250.. => NodeId::new(&draw.text(200)).unwrap_or(NodeId::nth(9)),
        k => NodeId::nth(usize::from(k % 7) + 1),
    }
}

/// Returns one of a few incarnations, so that values often share one.
pub fn incarnation(draw: &mut Draw) -> Incarnation {
    match draw.byte() {
        250.. => draw.number(),
        k => u64::from(k % 4) + 1,
    }
}

pub fn id(draw: &mut Draw) -> EntryId {
    EntryId {
        index: draw.number(),
        term: draw.number(),
        leader: node(draw),
        incarnation: incarnation(draw),
    }
}

pub fn key(draw: &mut Draw) -> Key {
    match draw.byte() {
        250.. => Key::new(&draw.text(255)),
        k => Key::new(&format!("k{}", k % 5)),
    }
}

pub fn value(draw: &mut Draw) -> Value {
    let all = [
        "1",
        "null",
        "\"v\"",
        "[ {\"a\": 1e999} ]",
        "\"\\ud83d\\ude00\"",
        "-0.10",
    ];
    match draw.byte() {
        250.. => Value::parse(draw.bytes(255)).unwrap_or(Value::string("odd")),
        k => Value::parse(all[usize::from(k) % all.len()].as_bytes()).expect("JSON"),
    }
}

pub fn idempotency_key(draw: &mut Draw) -> Option<IdempotencyKey> {
    match draw.byte() {
        0..=127 => None,
        250.. => IdempotencyKey::new(&draw.text(255)),
        k => IdempotencyKey::new(&format!("t{}", k % 3)),
    }
}

pub fn some<T>(draw: &mut Draw, make: impl FnOnce(&mut Draw) -> T) -> Option<T> {
    draw.chance().then(|| make(draw))
}

pub fn several<T>(draw: &mut Draw, max: usize, make: impl Fn(&mut Draw) -> T) -> Vec<T> {
    let count = draw.below(max + 1);
    (0..count).map(|_| make(draw)).collect()
}

pub fn preconditions(draw: &mut Draw) -> Option<Arc<Preconditions>> {
    let condition = match draw.byte() % 8 {
        0 => Some(Condition::Absent),
        1 => Some(Condition::Present),
        2 => Some(Condition::VersionIn(several(draw, 3, id))),
        3 => Some(Condition::VersionNotIn(several(draw, 3, id))),
        _ => None,
    };
    let preconditions = Preconditions {
        condition,
        idempotency_key: idempotency_key(draw),
    };
    (preconditions != Preconditions::default()).then(|| Arc::new(preconditions))
}

pub fn members(draw: &mut Draw) -> Members {
    let (voters, learners) = (several(draw, 5, node), several(draw, 2, node));
    match draw.chance() {
        true => Members { voters, learners },
        false => Members::new(voters),
    }
}

pub fn command(draw: &mut Draw) -> Command {
    match draw.byte() % 8 {
        0..=3 => Command::Put {
            key: key(draw),
            value: value(draw),
            preconditions: preconditions(draw),
        },
        4 | 5 => Command::Delete {
            key: key(draw),
            preconditions: preconditions(draw),
        },
        6 => Command::Noop,
        _ => Command::Members(members(draw)),
    }
}

/// Returns entries after index `prev`, usually consecutive.
pub fn entries(draw: &mut Draw, prev: Index) -> Vec<Entry> {
    let is_consecutive = draw.byte() < 240;
    let (mut origin, mut next) = (id(draw), prev);
    several(draw, 6, |draw| draw.byte())
        .into_iter()
        .map(|change| {
            next = next.saturating_add(1);
            if change >= 200 {
                origin = id(draw);
            }
            let index = if is_consecutive { next } else { draw.number() };
            Entry {
                id: EntryId {
                    index,
                    ..origin.clone()
                },
                command: command(draw),
            }
        })
        .collect()
}

pub fn leader_epoch(draw: &mut Draw) -> LeaderEpoch {
    let EntryId {
        index,
        term,
        leader,
        incarnation,
    } = id(draw);
    LeaderEpoch {
        first: index,
        term,
        leader,
        incarnation,
    }
}

fn outcome(draw: &mut Draw) -> Outcome {
    match draw.byte() % 6 {
        0 => Outcome::Put,
        1 => Outcome::Deleted,
        2 => Outcome::NoSuchKey,
        3 => Outcome::PreconditionFailed(some(draw, id)),
        4 => Outcome::IdempotencyKeyReused,
        _ => Outcome::Nothing,
    }
}

pub fn snapshot_item(draw: &mut Draw) -> SnapshotItem {
    let place = draw.number();
    match draw.byte() % 4 {
        0 => SnapshotItem::Session(DedupEntry {
            place,
            idempotency_key: idempotency_key(draw)
                .unwrap_or(IdempotencyKey::new("t").expect("a valid key")),
            fingerprint: draw.number(),
            outcome: outcome(draw),
            by: id(draw),
        }),
        _ => SnapshotItem::Key(KeyItem {
            place,
            key: key(draw),
            value: value(draw),
            version: Arc::new(id(draw)),
        }),
    }
}
