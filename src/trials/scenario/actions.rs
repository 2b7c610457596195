//! Reads the action of a step from its table, such as a fault from `isolate = "leader"`.
//!
//! A file writes each kind of action as a key of its own. This module reads all such keys, and demands at most one.

use std::time::Duration;

use crate::base::value::{Key, Value};
use crate::model::faults::target::{Target, parse_targets};
use crate::model::faults::{Direction, DiskDamage, Fault, LinkFault};
use crate::trials::scenario::extras::StepExtras;
use crate::trials::scenario::format::{
    CasTable, ClientTable, CutTable, DeleteTable, DiskTable, ExpectedReplies, ExpectedReply,
    GetTable, HealTable, IsolateTable, KillTable, KilledDisk, LinkTable, NodeNames, PartitionTable,
    PutTable, ReadLevel, ReviveTable, SkewTable, Span, StepTable,
};
use crate::trials::scenario::parse_error::KeyError;
use crate::trials::scenario::script::{Call, ExpectedOperation, StepAction};

/// Returns `None` if the step has no action. An action in `extras` becomes [`StepAction::Nothing`].
pub(super) fn read_action(
    table: &StepTable,
    extras: &StepExtras,
) -> Result<Option<StepAction>, KeyError> {
    let mut found = Actions::default();

    found.read_fault("partition", &table.partition, partition_fault)?;
    found.read_fault("isolate", &table.isolate, isolate_fault)?;
    found.read_fault("cut", &table.cut, cut_fault)?;
    found.read_fault("link", &table.link, link_fault)?;
    found.read_fault("client", &table.client, client_fault)?;
    found.read_fault("pause", &table.pause, pause_fault)?;
    found.read_fault("skew", &table.skew, clock_fault)?;
    found.read_fault("disk", &table.disk, disk_fault)?;

    found.read("resume", &table.resume, resume)?;
    found.read("heal", &table.heal, heal)?;
    found.read_fault("kill", &table.kill, kill_fault)?;
    found.read("revive", &table.revive, revive)?;
    found.read("add", &table.add, add)?;
    found.read("remove", &table.remove, |names| {
        one_node(names).map(StepAction::Remove)
    })?;
    found.read("transfer", &table.transfer, |names| {
        one_node(names).map(StepAction::Transfer)
    })?;

    found.add(
        "eventually",
        table.eventually.clone().map(StepAction::Eventually),
    );
    found.add("always", table.always.clone().map(StepAction::Always));

    found.read("put", &table.put, put)?;
    found.read("get", &table.get, get)?;
    found.read("delete", &table.delete, delete)?;
    found.read("cas", &table.cas, cas)?;

    found.read_fault("hold", &extras.hold, |hold| Ok(hold.fault()))?;
    for key in extras.actions() {
        found.add(key, Some(StepAction::Nothing));
    }
    found.at_most_one()
}

/// The actions that a step has, each with its key.
#[derive(Default)]
struct Actions(Vec<(&'static str, StepAction)>);

impl Actions {
    fn add(&mut self, key: &'static str, action: Option<StepAction>) {
        self.0.extend(action.map(|action| (key, action)));
    }

    /// Adds the action of `key`, if the step has that key.
    fn read<T>(
        &mut self,
        key: &'static str,
        written: &Option<T>,
        convert: fn(&T) -> Result<StepAction, String>,
    ) -> Result<(), KeyError> {
        let action = written.as_ref().map(convert).transpose();
        self.add(key, action.map_err(KeyError::of(key))?);
        Ok(())
    }

    fn read_fault<T>(
        &mut self,
        key: &'static str,
        written: &Option<T>,
        convert: fn(&T) -> Result<Fault, String>,
    ) -> Result<(), KeyError> {
        let fault = written.as_ref().map(convert).transpose();
        self.add(
            key,
            fault.map_err(KeyError::of(key))?.map(StepAction::Fault),
        );
        Ok(())
    }

    fn at_most_one(mut self) -> Result<Option<StepAction>, KeyError> {
        if let [(first, _), (second, _), ..] = self.0[..] {
            let why = format!(
                "a step does one thing, and this one already has {first}: begin another [[step]]"
            );
            return Err(KeyError::new(second, why));
        }
        Ok(self.0.pop().map(|(_, action)| action))
    }
}

impl StepAction {
    /// Returns the key that an error about this action names.
    pub(super) fn key(&self) -> Option<&'static str> {
        Some(match self {
            StepAction::Nothing => return None,
            StepAction::Fault(fault) => fault_key(fault),
            StepAction::Resume(_) => "resume",
            StepAction::Heal(_) => "heal",
            StepAction::Revive(..) => "revive",
            StepAction::Add => "add",
            StepAction::Remove(_) => "remove",
            StepAction::Transfer(_) => "transfer",
            StepAction::Operation(operation) => match operation.call {
                Call::Read(_) => "get",
                Call::Put(_) => "put",
                Call::Cas(..) => "cas",
                Call::Delete => "delete",
            },
            StepAction::Eventually(_) => "eventually",
            StepAction::Always(_) => "always",
        })
    }
}

fn fault_key(fault: &Fault) -> &'static str {
    match fault {
        Fault::Links { fault, .. } if fault.cut => "cut",
        Fault::Links { .. } => "link",
        Fault::Partition { .. } | Fault::Split { .. } | Fault::Bridge { .. } | Fault::Ring => {
            "partition"
        }
        Fault::Isolate { .. } => "isolate",
        Fault::Client { .. } => "client",
        Fault::Pause { .. } => "pause",
        Fault::ClockSkew { .. } | Fault::ClockJump { .. } => "skew",
        Fault::Kill { .. } => "kill",
        Fault::SlowDisk { .. }
        | Fault::FullDisk { .. }
        | Fault::FailSync { .. }
        | Fault::CorruptTail { .. } => "disk",
    }
}

fn partition_fault(table: &PartitionTable) -> Result<Fault, String> {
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
    if let Some(node) = table.bridge.clone() {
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

fn isolate_fault(table: &IsolateTable) -> Result<Fault, String> {
    let direction = match (table.mute, table.deaf) {
        (true, true) => return Err("expected mute or deaf, not both".to_owned()),
        (true, false) => Direction::Out,
        (false, true) => Direction::In,
        (false, false) => Direction::Both,
    };
    let nodes = table.node.0.clone();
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

fn link_fault(table: &LinkTable) -> Result<Fault, String> {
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

    let all = || NodeNames(vec![Target::All]);
    Ok(Fault::Links {
        from: table.from.clone().unwrap_or_else(all).0,
        to: table.to.clone().unwrap_or_else(all).0,
        fault,
        only: table.only.clone(),
        one_way: !table.both_ways,
    })
}

fn client_fault(table: &ClientTable) -> Result<Fault, String> {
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
    let nodes = table.node.0.clone();
    Ok(Fault::Client { nodes, fault })
}

fn clock_fault(table: &SkewTable) -> Result<Fault, String> {
    let nodes = table.node.0.clone();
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

fn disk_fault(table: &DiskTable) -> Result<Fault, String> {
    let nodes = table.node.0.clone();
    match (table.slow, table.full, table.fail_fsync, table.corrupt_tail) {
        (Some(by), false, false, false) => Ok(Fault::SlowDisk { nodes, by: by.0 }),
        (None, true, false, false) => Ok(Fault::FullDisk { nodes }),
        (None, false, true, false) => Ok(Fault::FailSync { nodes }),
        (None, false, false, true) => Ok(Fault::CorruptTail { nodes }),
        _ => Err("expected one of slow, full, fail-fsync and corrupt-tail".to_owned()),
    }
}

fn cut_fault(table: &CutTable) -> Result<Fault, String> {
    let from = table.from.0.clone();
    let to = table.to.0.clone();
    Ok(Fault::links(from, to, LinkFault::CUT, table.one_way))
}

fn pause_fault(names: &NodeNames) -> Result<Fault, String> {
    let nodes = names.0.clone();
    Ok(Fault::Pause { nodes })
}

fn kill_fault(table: &KillTable) -> Result<Fault, String> {
    let disk = match table.disk {
        KilledDisk::Keep => DiskDamage::None,
        KilledDisk::LoseUnsynced => DiskDamage::LoseUnsynced,
        KilledDisk::Wipe => DiskDamage::Wipe,
    };
    let nodes = table.node.0.clone();
    Ok(Fault::Kill { nodes, disk })
}

fn resume(names: &NodeNames) -> Result<StepAction, String> {
    Ok(StepAction::Resume(names.0.clone()))
}

fn heal(table: &HealTable) -> Result<StepAction, String> {
    Ok(StepAction::Heal(table.name.clone()))
}

fn revive(table: &ReviveTable) -> Result<StepAction, String> {
    Ok(StepAction::Revive(table.node.0.clone(), table.force_voter))
}

fn add(written: &bool) -> Result<StepAction, String> {
    if !written {
        return Err("false has no effect: remove the line".to_owned());
    }
    Ok(StepAction::Add)
}

fn one_node(names: &NodeNames) -> Result<Target, String> {
    match names.0.as_slice() {
        [one] => Ok(one.clone()),
        _ => Err("expected one node or role".to_owned()),
    }
}

fn put(table: &PutTable) -> Result<StepAction, String> {
    let call = Call::Put(value(&table.value)?);
    Ok(operation(call, &table.key, &table.node, &table.expect))
}

fn get(table: &GetTable) -> Result<StepAction, String> {
    let call = Call::Read(table.consistency.unwrap_or(ReadLevel::Local).into());
    Ok(operation(call, &table.key, &table.node, &table.expect))
}

fn delete(table: &DeleteTable) -> Result<StepAction, String> {
    Ok(operation(
        Call::Delete,
        &table.key,
        &table.node,
        &table.expect,
    ))
}

fn cas(table: &CasTable) -> Result<StepAction, String> {
    let from = table.from.as_ref().map(value).transpose()?;
    let call = Call::Cas(from, value(&table.value)?);
    Ok(operation(call, &table.key, &table.node, &table.expect))
}

/// By default an operation goes to the leader. A read accepts any result, and a write must be acknowledged.
fn operation(
    call: Call,
    key: &str,
    node: &Option<Target>,
    expect: &Option<ExpectedReplies>,
) -> StepAction {
    let expect = match expect {
        Some(replies) => replies.0.clone(),
        None if call.is_read() => Vec::new(),
        None => vec![ExpectedReply::Applied],
    };
    StepAction::Operation(ExpectedOperation {
        key: Key::new(key),
        node: node.clone().unwrap_or(Target::Leader),
        call,
        expect,
    })
}

fn value(json: &serde_json::Value) -> Result<Value, String> {
    let value = Value::stored(&json.to_string());
    value.ok_or_else(|| "expected a value that JSON can hold".to_owned())
}
