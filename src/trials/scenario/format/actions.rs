//! Turns the value of a key into the action of its step, such as a fault from `isolate = "leader"`.
//!
//! Each function has the name of its key. It refuses what is wrong in any scenario; `validate` checks the rest.

use std::time::Duration;

use serde::de::{DeserializeSeed, Error, MapAccess};
use serde::{Deserialize, Deserializer};

use crate::base::value::{Key, Value};
use crate::model::faults::target::{Target, parse_targets};
use crate::model::faults::{Direction, DiskDamage, Fault, LinkFault};
use crate::model::wire::data::{Consistency, WantedConsistency};
use crate::trials::scenario::format::faults::{
    ClientTable, CutTable, DiskTable, HealTable, HoldTable, IsolateTable, KillTable, KilledDisk,
    LinkTable, PartitionTable, ReviveTable, SkewTable,
};
use crate::trials::scenario::format::operations::{CasTable, DeleteTable, GetTable, PutTable};
use crate::trials::scenario::format::{Either, ExpectedReplies, NodeNames, Span};
use crate::trials::scenario::{Action, Call, ExpectedOperation};

/// Reads the next value of a step, and converts it.
pub(crate) fn read<'de, A: MapAccess<'de>, T: Deserialize<'de>, U: Into<Action>>(
    map: &mut A,
    convert: fn(T) -> Result<U, String>,
) -> Result<Action, A::Error> {
    map.next_value_seed(Conversion(convert)).map(U::into)
}

/// Converts a value while it is being read, so that an error has the position of that value.
struct Conversion<T, U>(fn(T) -> Result<U, String>);

impl<'de, T: Deserialize<'de>, U> DeserializeSeed<'de> for Conversion<T, U> {
    type Value = U;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<U, D::Error> {
        let written = T::deserialize(deserializer)?;
        self.0(written).map_err(D::Error::custom)
    }
}

impl From<ExpectedOperation> for Action {
    fn from(operation: ExpectedOperation) -> Action {
        Action::Operation(operation)
    }
}

impl From<Fault> for Action {
    fn from(fault: Fault) -> Action {
        Action::Fault(fault)
    }
}

pub(crate) fn partition(Either(table): Either<PartitionTable>) -> Result<Fault, String> {
    let one_way = table.one_way;
    let shapes = [
        table.groups.is_some(),
        table.random,
        table.bridge.is_some(),
        table.ring,
    ];
    if shapes.iter().filter(|is_given| **is_given).count() != 1 {
        return Err("expected one of groups, random, bridge and ring".to_owned());
    }
    if one_way && (table.bridge.is_some() || table.ring) {
        return Err("one-way is for groups and random".to_owned());
    }

    if table.random {
        return Ok(Fault::Split { one_way });
    }
    if table.ring {
        return Ok(Fault::Ring);
    }
    if let Some(node) = table.bridge {
        return Ok(Fault::Bridge { node: Some(node) });
    }

    let written = table.groups.as_deref().unwrap_or_default();
    let groups: Vec<Vec<Target>> = written
        .split('/')
        .map(parse_targets)
        .collect::<Result<_, _>>()
        .map_err(|error| error.to_string())?;
    if groups.iter().any(Vec::is_empty) {
        return Err("a group is empty: write it as \"node-1,node-2 / node-3\"".to_owned());
    }
    Ok(Fault::Partition { groups, one_way })
}

pub(crate) fn isolate(Either(table): Either<IsolateTable>) -> Result<Fault, String> {
    let direction = match (table.mute, table.deaf) {
        (true, true) => return Err("expected mute or deaf, not both".to_owned()),
        (true, false) => Direction::Out,
        (false, true) => Direction::In,
        (false, false) => Direction::Both,
    };
    let nodes = table.node.0;
    Ok(Fault::Isolate { nodes, direction })
}

fn time(span: Option<Span>) -> Duration {
    span.map(|span| span.0).unwrap_or_default()
}

fn check_burst(fault: &LinkFault) -> Result<(), String> {
    if fault.burst > 0 && fault.loss == 0 {
        return Err("burst has no effect without loss: expected loss, too".to_owned());
    }
    Ok(())
}

pub(crate) fn link(table: LinkTable) -> Result<Fault, String> {
    let fault = LinkFault {
        delay: time(table.delay),
        jitter: time(table.jitter),
        loss: table.loss.0,
        burst: table.burst.0,
        duplicate: table.duplicate.0,
        reorder: table.reorder.0,
        bandwidth: table.bandwidth.map(|rate| rate.0).unwrap_or_default(),
        ..LinkFault::default()
    };
    if fault == LinkFault::default() {
        return Err("expected delay, jitter, loss, duplicate, reorder or bandwidth".to_owned());
    }
    check_burst(&fault)?;

    Ok(Fault::Links {
        from: or_all(table.from),
        to: or_all(table.to),
        fault,
        only: table.only,
        one_way: !table.both_ways,
    })
}

pub(crate) fn hold(table: HoldTable) -> Result<Action, String> {
    let fault = Fault::Links {
        from: or_all(table.from),
        to: or_all(table.to),
        fault: LinkFault::of_hold(table.messages),
        only: table.only,
        one_way: true,
    };
    Ok(Action::Fault(fault))
}

fn or_all(names: Option<NodeNames>) -> Vec<Target> {
    names.map_or(vec![Target::All], |names| names.0)
}

pub(crate) fn client(table: ClientTable) -> Result<Fault, String> {
    let degraded = LinkFault {
        delay: time(table.delay),
        jitter: time(table.jitter),
        loss: table.loss.0,
        burst: table.burst.0,
        ..LinkFault::default()
    };
    check_burst(&degraded)?;

    let is_degraded = degraded != LinkFault::default();
    if table.cut == is_degraded {
        return Err("expected cut = true, or a delay, jitter or loss".to_owned());
    }

    let fault = if table.cut { LinkFault::CUT } else { degraded };
    let nodes = table.node.0;
    Ok(Fault::Client { nodes, fault })
}

pub(crate) fn skew(table: SkewTable) -> Result<Fault, String> {
    let nodes = table.node.0;
    match (table.rate, table.jump) {
        (Some(1.0), None) => Err("rate = 1 is the normal speed: expected another rate".to_owned()),
        (Some(rate), None) if (0.1..=10.0).contains(&rate) => Ok(Fault::ClockSkew {
            nodes,
            rate_ppm: (rate * 1e6).round() as u32,
        }),
        (Some(_), None) => Err("expected a rate from 0.1 to 10".to_owned()),
        (None, Some(by)) => Ok(Fault::ClockJump { nodes, by: by.0 }),
        _ => Err("expected a rate, or a jump".to_owned()),
    }
}

pub(crate) fn disk(table: DiskTable) -> Result<Fault, String> {
    let nodes = table.node.0;
    match (table.slow, table.full, table.fail_fsync, table.corrupt_tail) {
        (Some(by), false, false, false) => Ok(Fault::SlowDisk { nodes, by: by.0 }),
        (None, true, false, false) => Ok(Fault::FullDisk { nodes }),
        (None, false, true, false) => Ok(Fault::FailSync { nodes }),
        (None, false, false, true) => Ok(Fault::CorruptTail { nodes }),
        _ => Err("expected one of slow, full, fail-fsync and corrupt-tail".to_owned()),
    }
}

pub(crate) fn cut(Either(table): Either<CutTable>) -> Result<Fault, String> {
    let from = table.from.0;
    let to = table.to.0;
    Ok(Fault::links(from, to, LinkFault::CUT, table.one_way))
}

pub(crate) fn pause(names: NodeNames) -> Result<Fault, String> {
    let nodes = names.0;
    Ok(Fault::Pause { nodes })
}

pub(crate) fn kill(Either(table): Either<KillTable>) -> Result<Fault, String> {
    let disk = match table.disk {
        KilledDisk::Keep => DiskDamage::None,
        KilledDisk::LoseUnsynced => DiskDamage::LoseUnsynced,
        KilledDisk::Wipe => DiskDamage::Wipe,
    };
    let nodes = table.node.0;
    Ok(Fault::Kill { nodes, disk })
}

pub(crate) fn resume(names: NodeNames) -> Result<Action, String> {
    Ok(Action::Resume(names.0))
}

pub(crate) fn heal(Either(table): Either<HealTable>) -> Result<Action, String> {
    Ok(Action::Heal(table.name))
}

pub(crate) fn revive(Either(table): Either<ReviveTable>) -> Result<Action, String> {
    Ok(Action::Revive(table.node.0, table.force_voter))
}

pub(crate) fn add(written: bool) -> Result<Action, String> {
    if !written {
        return Err("false has no effect: remove the line".to_owned());
    }
    Ok(Action::Add)
}

pub(crate) fn remove(names: NodeNames) -> Result<Action, String> {
    one_node(names).map(Action::Remove)
}

pub(crate) fn transfer(names: NodeNames) -> Result<Action, String> {
    one_node(names).map(Action::Transfer)
}

pub(crate) fn elects(names: NodeNames) -> Result<Action, String> {
    Ok(Action::Elects(names.0))
}

fn one_node(names: NodeNames) -> Result<Target, String> {
    match names.0.as_slice() {
        [one] => Ok(one.clone()),
        _ => Err("expected one node or role".to_owned()),
    }
}

pub(crate) fn put(table: PutTable) -> Result<ExpectedOperation, String> {
    let call = Call::Put(value(&table.value)?);
    Ok(operation(call, &table.key, table.node, table.expect))
}

pub(crate) fn get(table: GetTable) -> Result<ExpectedOperation, String> {
    let (level, wants_strongest_read) = match table.consistency.map(|level| level.0) {
        None => (Consistency::Local, false),
        Some(WantedConsistency::Level(level)) => (level, false),
        Some(WantedConsistency::ReadYourWrites) => (Consistency::Leader, true),
    };

    Ok(ExpectedOperation {
        wants_strongest_read,
        ..operation(Call::Read(level), &table.key, table.node, table.expect)
    })
}

pub(crate) fn delete(table: DeleteTable) -> Result<ExpectedOperation, String> {
    Ok(operation(
        Call::Delete,
        &table.key,
        table.node,
        table.expect,
    ))
}

pub(crate) fn cas(table: CasTable) -> Result<ExpectedOperation, String> {
    let from = table.from.as_ref().map(value).transpose()?;
    let call = Call::Cas(from, value(&table.value)?);
    Ok(operation(call, &table.key, table.node, table.expect))
}

/// By default an operation goes to the leader.
fn operation(
    call: Call,
    key: &str,
    node: Option<Target>,
    expect: Option<ExpectedReplies>,
) -> ExpectedOperation {
    ExpectedOperation {
        key: Key::new(key),
        node: node.unwrap_or(Target::Leader),
        call,
        wants_strongest_read: false,
        expect: expect.map(|replies| replies.0),
    }
}

fn value(json: &serde_json::Value) -> Result<Value, String> {
    let value = Value::stored(&json.to_string());
    value.ok_or_else(|| "expected a value that JSON can hold".to_owned())
}
