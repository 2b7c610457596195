//! The steps of a scenario, parsed and validated.

use std::ops::Range;
use std::time::Duration;

use crate::base::types::{Config, Mode, NodeId, RaftOptions};
use crate::base::value::{Key, Value};
use crate::model::faults::target::{Target, parse_targets};
use crate::model::faults::{Direction, DiskDamage, Fault, LinkFault};
use crate::model::plan::{Expect, Micros};
use crate::model::wire::data::Consistency;
use crate::trials::scenario::check::CheckTable;
use crate::trials::scenario::engine::ScenarioSource;
use crate::trials::scenario::extras::{Script, StepExtras};
use crate::trials::scenario::format::{
    ClientTable, ConditionTable, CutTable, DiskTable, ExpectedReplies, ExpectedReply,
    ExpectedVerdict, IsolateTable, KilledDisk, LinkTable, NodeNames, PartitionTable, ReadLevel,
    ScenarioFile, SkewTable, Span, StepTable,
};
use crate::trials::scenario::validate;
use crate::trials::scenario::verdict::conditions;

pub use crate::trials::scenario::narration::Narration;

/// How long a step may wait, unless the scenario says otherwise. A healthy cluster needs much less.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Clone)]
pub struct Scenario {
    /// What the scenario shows, in one line.
    pub name: String,
    /// The public report that it follows.
    pub source: Option<String>,
    /// What the run is judged by.
    pub promise: Expect,
    pub verdict: ExpectedVerdict,
    pub setup: Setup,
    pub steps: Vec<Step>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Setup {
    pub nodes: usize,
    pub mode: Mode,
    pub safeguards: RaftOptions,
    pub heartbeat: Duration,
    pub election_timeout: Duration,
    pub write_timeout: Duration,
}

#[derive(Debug, Clone)]
pub struct Step {
    /// Line number in the scenario file.
    pub line: usize,
    pub narration: Option<Narration>,
    /// Wait until this time since the cluster was ready.
    pub at: Option<Micros>,
    /// Wait until this condition holds.
    pub after: Option<ConditionTable>,
    /// How long the step may wait.
    pub timeout: Micros,
    /// How long the action must take.
    pub at_least: Option<Micros>,
    /// Duration of a fault or an `always` condition.
    pub duration: Option<Micros>,
    /// The name by which the fault can be healed.
    pub name: Option<String>,
    /// Remember the current leader and term.
    pub remember: bool,
    pub action: StepAction,
}

#[derive(Debug, Clone, PartialEq)]
pub enum StepAction {
    /// The step only waits or remembers the leader.
    Nothing,
    Fault(Fault),
    Resume(Vec<Target>),
    /// Heals the fault with this name, or all faults.
    Heal(Option<String>),
    /// With `true` the nodes may vote even if their disks were lost.
    Revive(Vec<Target>, bool),
    Add,
    Remove(Target),
    Transfer(Target),
    Operation(ExpectedOperation),
    Eventually(ConditionTable),
    Always(ConditionTable),
}

#[derive(Debug, Clone, PartialEq)]
pub struct ExpectedOperation {
    pub key: Key,
    pub node: Target,
    pub call: Call,
    /// The accepted results. Empty if any result is accepted.
    pub expect: Vec<ExpectedReply>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Call {
    Read(Consistency),
    Put(Value),
    /// Compare and set: the expected value, or `None` if the key must not exist, and the new value.
    Cas(Option<Value>, Value),
    Delete,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ParseError {
    /// The first line is 1.
    pub line: usize,
    /// The key in the file to which the error belongs.
    pub key: Option<String>,
    /// What is wrong, and what was expected.
    pub message: String,
}

impl std::fmt::Display for ParseError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.key {
            Some(key) => write!(f, "line {}, {key}: {}", self.line, self.message),
            None => write!(f, "line {}: {}", self.line, self.message),
        }
    }
}

impl Scenario {
    pub fn read(text: &str) -> Result<Scenario, ParseError> {
        Scenario::read_in(text, None)
    }

    /// Reads a scenario for another mode than the one in the file.
    pub fn read_in(text: &str, mode: Option<Mode>) -> Result<Scenario, ParseError> {
        ScenarioSource::parse(text)?
            .for_built_in(mode)?
            .plain()
            .cloned()
    }

    /// Returns whether the scenario needs data on disk. A torn log does not exist in memory.
    pub fn needs_disks(&self) -> bool {
        let is_torn =
            |step: &Step| matches!(step.action, StepAction::Fault(Fault::CorruptTail { .. }));
        self.steps.iter().any(is_torn)
    }
}

impl Script {
    /// Returns whether a step looks at a log. A live cluster then needs a recording.
    pub(crate) fn reads_logs(&self) -> bool {
        let given = self.extras.iter().flat_map(|extras| &extras.given);
        let mut all = self.steps.iter().flat_map(conditions).chain(given);
        all.any(|condition| condition.log().is_some())
    }

    pub(super) fn from_file(
        text: &str,
        mut file: ScenarioFile,
        check: Option<CheckTable>,
        extras: Vec<StepExtras>,
        mode: Option<Mode>,
        ids: &[NodeId],
    ) -> Result<Script, ParseError> {
        if let Some(mode) = mode {
            (file.cluster.election, file.cluster.replication) = (mode.election, mode.replication);
        }
        let setup = setup(text, &file)?;
        let played = file.steps.iter().zip(extras).filter(|(step, _)| {
            let modes = &step.get_ref().only_in;
            modes.is_empty() || modes.iter().any(|pattern| pattern.matches(setup.mode))
        });
        let within = file
            .within
            .map_or(DEFAULT_TIMEOUT.as_micros() as Micros, |within| {
                within.micros()
            });
        let mut steps = Vec::with_capacity(file.steps.len());
        let mut extras = Vec::with_capacity(file.steps.len());
        let line_ends: Vec<usize> = text.match_indices('\n').map(|(at, _)| at).collect();
        for (step, mut step_extras) in played {
            step_extras.has_within = step.get_ref().within.is_some();
            let source = StepSource {
                text,
                first_line: line_ends.partition_point(|end| *end < step.span().start) + 1,
            };
            steps.push(read_step(&source, step.get_ref(), &step_extras, within)?);
            extras.push(step_extras);
        }
        let scenario = Scenario {
            name: file.name,
            source: file.source,
            promise: file.promise,
            verdict: file.verdict,
            setup,
            steps,
        };
        let script = Script {
            scenario,
            check,
            extras,
        };
        validate::check(text, &script, ids)?;
        Ok(script)
    }
}

fn read_step(
    source: &StepSource,
    table: &StepTable,
    extras: &StepExtras,
    within: Micros,
) -> Result<Step, ParseError> {
    if table.say.is_none() && table.say_fr.is_some() {
        return Err(source.key_error("say-fr", "expected say, too"));
    }
    Ok(Step {
        line: source.first_line,
        narration: Narration::of(&table.say, &table.say_fr),
        at: table.at.as_ref().map(|at| at.get_ref().micros()),
        after: table.after.clone(),
        timeout: table.within.map_or(within, |within| within.micros()),
        at_least: table.at_least.map(|at_least| at_least.micros()),
        duration: table.duration.map(|duration| duration.micros()),
        name: table.name.clone(),
        remember: table.remember,
        action: parse_action(source, table, extras)?,
    })
}

fn setup(text: &str, file: &ScenarioFile) -> Result<Setup, ParseError> {
    let table = &file.cluster;
    let nodes = table.nodes.as_ref().map_or(3, |nodes| *nodes.get_ref());
    if !(1..=9).contains(&nodes) {
        let span = table.nodes.as_ref().map(|nodes| nodes.span());
        return Err(error_at(text, span, "nodes", "expected 1 to 9 nodes"));
    }
    let heartbeat = table.heartbeat.map(|time| time.0);
    let heartbeat = heartbeat.unwrap_or_else(|| Config::default_heartbeat(nodes));
    let timeout = table.election_timeout.as_ref();
    let election_timeout = timeout.map(|time| time.get_ref().0);
    let election_timeout =
        election_timeout.unwrap_or_else(|| Config::default_election_timeout(heartbeat));
    if election_timeout <= heartbeat {
        let span = timeout.map(|timeout| timeout.span());
        let what = format!("expected more than the heartbeat of {heartbeat:?}");
        return Err(error_at(text, span, "election-timeout", &what));
    }
    Ok(Setup {
        nodes,
        mode: Mode {
            election: table.election,
            replication: table.replication,
        },
        safeguards: RaftOptions {
            random_timeout: !table.fixed_timeout,
            pre_vote: table.pre_vote.unwrap_or(true),
            check_quorum: table.check_quorum.unwrap_or(true),
        },
        heartbeat,
        election_timeout,
        write_timeout: table
            .write_timeout
            .map_or(Config::WRITE_TIMEOUT, |time| time.0),
    })
}

pub(super) fn error_at(
    text: &str,
    span: Option<Range<usize>>,
    key: &str,
    what: &str,
) -> ParseError {
    ParseError {
        line: line(text, span.map_or(0, |span| span.start)),
        key: Some(key.to_owned()),
        message: what.to_owned(),
    }
}

pub(super) fn line(text: &str, offset: usize) -> usize {
    text.bytes()
        .take(offset)
        .filter(|byte| *byte == b'\n')
        .count()
        + 1
}

/// Converts an error of the TOML parser, and finds the key in its line.
pub(super) fn toml_error(text: &str, error: &toml::de::Error) -> ParseError {
    let offset = error.span().map_or(0, |span| span.start);
    let number = line(text, offset);
    let written = text.lines().nth(number - 1).unwrap_or_default();
    let key = written.split('=').next().unwrap_or_default().trim();
    let is_key = !key.is_empty() && written.contains('=');
    ParseError {
        line: number,
        key: is_key.then(|| key.to_owned()),
        message: error.message().trim().replace('\n', ": "),
    }
}

/// The position of a step in the file.
pub(super) struct StepSource<'a> {
    pub(super) text: &'a str,
    pub(super) first_line: usize,
}

impl StepSource<'_> {
    /// Returns the line of a key of this step, or the first line of the step.
    fn line(&self, key: &str) -> usize {
        let first = self.first_line;
        let step_lines = self.text.lines().skip(first - 1).enumerate();
        let step_lines = step_lines.take_while(|(at, line)| *at == 0 || !line.starts_with('['));
        let has_key = |line: &str| {
            line.split('=')
                .next()
                .is_some_and(|name| name.trim() == key)
        };
        let found = step_lines
            .filter(|(_, line)| has_key(line))
            .map(|(at, _)| first + at);
        found.min().unwrap_or(first)
    }

    pub(super) fn key_error(&self, key: &str, what: impl Into<String>) -> ParseError {
        ParseError {
            line: self.line(key),
            key: Some(key.to_owned()),
            message: what.into(),
        }
    }

    pub(super) fn step_error(&self, what: impl Into<String>) -> ParseError {
        ParseError {
            line: self.first_line,
            key: None,
            message: what.into(),
        }
    }
}

/// A key and what is wrong with it.
type KeyError = (&'static str, String);

/// Returns the action of a step, or an error if there are several.
fn parse_action(
    source: &StepSource,
    table: &StepTable,
    extras: &StepExtras,
) -> Result<StepAction, ParseError> {
    let to_parse_error = |(key, what): KeyError| source.key_error(key, what);
    let found: Vec<(&str, StepAction)> = [
        fault_actions(table),
        other_actions(table),
        client_operations(table),
    ]
    .into_iter()
    .collect::<Result<Vec<_>, KeyError>>()
    .map_err(to_parse_error)?
    .concat();
    let hold = extras
        .hold
        .iter()
        .map(|hold| ("hold", StepAction::Fault(hold.fault())));
    let mut found = found
        .into_iter()
        .chain(hold)
        .chain(extras.actions().map(|key| (key, StepAction::Nothing)));
    match (found.next(), found.next()) {
        (None, _)
            if table.say.is_some()
                || table.at.is_some()
                || table.after.is_some()
                || extras.prepares()
                || table.remember =>
        {
            Ok(StepAction::Nothing)
        }
        (None, _) => Err(source.step_error(
            "this step does nothing: expected a fault, an operation, eventually or always",
        )),
        (Some((_, action)), None) => Ok(action),
        (Some((one, _)), Some((other, _))) => Err(source.key_error(
            other,
            format!(
                "a step does one thing, and this one already has {one}: begin another [[step]]"
            ),
        )),
    }
}

type ActionsResult = Result<Vec<(&'static str, StepAction)>, KeyError>;

fn fault_actions(table: &StepTable) -> ActionsResult {
    let cut = |cut: &CutTable| {
        let (from, to) = (cut.from.0.clone(), cut.to.0.clone());
        Ok(Fault::links(from, to, LinkFault::CUT, cut.one_way))
    };
    let pause = |NodeNames(nodes)| Ok(Fault::Pause { nodes });
    let mut actions = Vec::new();
    for (key, fault) in [
        ("partition", table.partition.as_ref().map(partition_fault)),
        ("isolate", table.isolate.as_ref().map(isolate_fault)),
        ("cut", table.cut.as_ref().map(cut)),
        ("link", table.link.as_ref().map(link_fault)),
        ("client", table.client.as_ref().map(client_fault)),
        ("pause", table.pause.clone().map(pause)),
        ("skew", table.skew.as_ref().map(clock_fault)),
        ("disk", table.disk.as_ref().map(disk_fault)),
    ] {
        if let Some(fault) = fault {
            actions.push((key, StepAction::Fault(fault.map_err(|what| (key, what))?)));
        }
    }
    Ok(actions)
}

fn partition_fault(table: &PartitionTable) -> Result<Fault, String> {
    let one_way = table.one_way;
    let shapes = [
        table.groups.is_some(),
        table.random,
        table.bridge.is_some(),
        table.ring,
    ];
    if shapes.iter().filter(|is_meant| **is_meant).count() != 1 {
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
    match groups.iter().any(Vec::is_empty) {
        true => Err("a group is empty: write it as \"node-1,node-2 / node-3\"".to_owned()),
        false => Ok(Fault::Partition { groups, one_way }),
    }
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
    match fault.burst > 0 && fault.loss == 0 {
        true => Err("burst has no effect without loss: expected loss, too".to_owned()),
        false => Ok(()),
    }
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
    let late = LinkFault {
        delay: time(table.delay),
        jitter: time(table.jitter),
        loss: table.loss.0,
        burst: table.burst.0,
        ..LinkFault::default()
    };
    check_burst(&late)?;
    let fault = match (table.cut, late == LinkFault::default()) {
        (true, true) => LinkFault::CUT,
        (false, false) => late,
        _ => return Err("expected cut = true, or a delay, jitter or loss".to_owned()),
    };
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

fn other_actions(table: &StepTable) -> ActionsResult {
    let mut actions = Vec::new();
    let mut add =
        |key, action: Option<StepAction>| actions.extend(action.map(|action| (key, action)));
    let resume = table.resume.as_ref();
    add(
        "resume",
        resume.map(|nodes| StepAction::Resume(nodes.0.clone())),
    );
    add(
        "heal",
        table.heal.clone().map(|heal| StepAction::Heal(heal.name)),
    );
    let kill = table.kill.as_ref().map(|kill| Fault::Kill {
        nodes: kill.node.0.clone(),
        disk: match kill.disk {
            KilledDisk::Keep => DiskDamage::None,
            KilledDisk::LoseUnsynced => DiskDamage::LoseUnsynced,
            KilledDisk::Wipe => DiskDamage::Wipe,
        },
    });
    add("kill", kill.map(StepAction::Fault));
    let revive = table.revive.as_ref();
    add(
        "revive",
        revive.map(|revive| StepAction::Revive(revive.node.0.clone(), revive.force_voter)),
    );
    if table.add == Some(false) {
        return Err(("add", "false has no effect: remove the line".to_owned()));
    }
    add("add", table.add.map(|_| StepAction::Add));
    let one = |key, names: &NodeNames| match names.0.as_slice() {
        [one] => Ok(one.clone()),
        _ => Err((key, "expected one node or role".to_owned())),
    };
    let remove = table.remove.as_ref().map(|node| one("remove", node));
    add("remove", remove.transpose()?.map(StepAction::Remove));
    let transfer = table.transfer.as_ref().map(|node| one("transfer", node));
    add("transfer", transfer.transpose()?.map(StepAction::Transfer));
    add(
        "eventually",
        table.eventually.clone().map(StepAction::Eventually),
    );
    add("always", table.always.clone().map(StepAction::Always));
    Ok(actions)
}

fn client_operations(table: &StepTable) -> ActionsResult {
    let ask = |key: &str, node: &Option<Target>, call: Call, expect: &Option<ExpectedReplies>| {
        let done = || match call {
            Call::Read(_) => Vec::new(),
            _ => vec![ExpectedReply::Applied],
        };
        StepAction::Operation(ExpectedOperation {
            key: Key::new(key),
            node: node.clone().unwrap_or(Target::Leader),
            expect: expect.as_ref().map_or_else(done, |expect| expect.0.clone()),
            call,
        })
    };
    let mut actions = Vec::new();
    if let Some(put) = &table.put {
        let call = Call::Put(value("put", &put.value)?);
        actions.push(("put", ask(&put.key, &put.node, call, &put.expect)));
    }
    if let Some(get) = &table.get {
        let consistency = get.consistency.unwrap_or(ReadLevel::Local);
        let call = Call::Read(Consistency::from(consistency));
        actions.push(("get", ask(&get.key, &get.node, call, &get.expect)));
    }
    if let Some(delete) = &table.delete {
        actions.push((
            "delete",
            ask(&delete.key, &delete.node, Call::Delete, &delete.expect),
        ));
    }
    if let Some(cas) = &table.cas {
        let from = cas.from.as_ref().map(|from| value("cas", from));
        let to = value("cas", &cas.value)?;
        let call = Call::Cas(from.transpose()?, to);
        actions.push(("cas", ask(&cas.key, &cas.node, call, &cas.expect)));
    }
    Ok(actions)
}

fn value(key: &'static str, json: &serde_json::Value) -> Result<Value, KeyError> {
    let value = Value::stored(&json.to_string());
    value.ok_or_else(|| (key, "expected a value that JSON can hold".to_owned()))
}
