//! Scenarios on engines: the keys that name an engine, and the steps that it cannot play.

use std::time::Duration;

use serde::Deserialize;
use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue, Deserializer, ValueDeserializer};

use crate::base::types::{Config, Election, Mode, NodeId, Replication};
use crate::model::faults::Fault;
use crate::model::faults::target::Target;
use crate::model::wire::data::Consistency;
use crate::model::wire::store::{ClientCapabilities, LinkControl, StoreInfo};
use crate::replica::multi_leader::{Conflicts, Topology};
use crate::trials::scenario::check::CheckTable;
use crate::trials::scenario::extras::{Script, StepExtras};
use crate::trials::scenario::format::{ConditionTable, ScenarioFile, Span, StepTable};
use crate::trials::scenario::memory;
use crate::trials::scenario::question::Question;
use crate::trials::scenario::script::{
    Call, DEFAULT_TIMEOUT, ParseError, Step, StepAction, StepSource, error_at, line, toml_error,
};

/// The keys of `[cluster]` that mean something for every store.
const COMMON_KEYS: [&str; 2] = ["nodes", "write-timeout"];

/// The further keys that a multi-leader cluster knows.
const TIMER_KEYS: [&str; 2] = ["heartbeat", "election-timeout"];

/// A parsed file whose store is not chosen yet.
pub(crate) struct ScenarioSource<'a> {
    text: &'a str,
    file: ScenarioFile,
    check: Option<CheckTable>,
    extras: Vec<StepExtras>,
    engine: Option<Spanned<String>>,
    settings: Option<Spanned<Vec<String>>>,
    leaders: Option<Spanned<usize>>,
    conflicts: Option<Spanned<Conflicts>>,
    /// The keys of `[cluster]` that only the built-in store knows.
    built_in_keys: Vec<Spanned<String>>,
    /// Those of the nodes, if they are not node-1, node-2 and so on.
    ids: Vec<NodeId>,
}

impl<'a> ScenarioSource<'a> {
    pub(crate) fn parse(text: &'a str) -> Result<ScenarioSource<'a>, ParseError> {
        memory::check(text)?;

        let source = ScenarioSource::deserialize(text).map_err(|error| {
            let mut error = toml_error(text, &error);
            // The public tables list only their own keys as the expected ones.
            let taken: &[&str] = match error.message.rsplit(", ").next() {
                Some("`check-quorum`") => &["engine", "settings", "leaders", "conflicts"],
                Some("`step`") => &["check"],
                Some("`always`") => &StepExtras::KEYS,
                _ => &[],
            };
            error
                .message
                .extend(taken.iter().map(|key| format!(", `{key}`")));
            error
        })?;
        if let (Some(_), Some(key)) = (&source.engine, source.built_in_keys.first()) {
            let what =
                "only the built-in store has this key: give an engine settings = [\"NAME=VALUE\"]";
            return Err(error_at(text, Some(key.span()), key.get_ref(), what));
        }
        Ok(source)
    }

    /// First takes out the keys that the public tables lack, because those can gain no field.
    fn deserialize(text: &'a str) -> Result<ScenarioSource<'a>, toml::de::Error> {
        let mut root = DeTable::parse(text)?;
        let (mut engine, mut settings, mut built_in_keys) = (None, None, Vec::new());
        let (mut leaders, mut conflicts) = (None, None);
        if let Some(DeValue::Table(cluster)) =
            root.get_mut().get_mut("cluster").map(Spanned::get_mut)
        {
            engine = take(cluster, "engine")?;
            settings = take(cluster, "settings")?;
            leaders = take(cluster, "leaders")?;
            conflicts = take(cluster, "conflicts")?;
            let keys = cluster
                .keys()
                .filter(|key| !COMMON_KEYS.contains(&&**key.get_ref()));
            built_in_keys
                .extend(keys.map(|key| Spanned::new(key.span(), key.get_ref().to_string())));
        }
        let check = take(root.get_mut(), "check")?;
        let extras = match root.get_mut().get_mut("step").map(Spanned::get_mut) {
            Some(DeValue::Array(steps)) => steps
                .iter_mut()
                .map(take_extras)
                .collect::<Result<_, _>>()?,
            _ => Vec::new(),
        };
        let steps = take_steps(root.get_mut())?;
        let mut file = ScenarioFile::deserialize(Deserializer::from(root))?;
        file.steps = steps;

        Ok(ScenarioSource {
            text,
            file,
            check,
            extras,
            engine,
            settings,
            leaders,
            conflicts,
            built_in_keys,
            ids: Vec::new(),
        })
    }

    pub(crate) fn check(&self) -> Option<&CheckTable> {
        self.check.as_ref()
    }

    /// Replaces the number of nodes, for a store that has a fixed one.
    pub(crate) fn set_nodes(&mut self, nodes: usize) {
        self.file.cluster.nodes = Some(Spanned::new(0..0, nodes));
    }

    /// The same for nodes with names of their own, which the steps may then use.
    pub(crate) fn set_ids(&mut self, ids: Vec<NodeId>) {
        self.set_nodes(ids.len());
        self.ids = ids;
    }

    /// Returns the sites that the file asks for, and fixes the number of its nodes.
    pub(crate) fn take_topology(&mut self) -> Result<Option<Topology>, ParseError> {
        let refuse = |span, key: &str, why: &str| Err(error_at(self.text, Some(span), key, why));
        let Some(leaders) = &self.leaders else {
            return match &self.conflicts {
                Some(key) => refuse(
                    key.span(),
                    "conflicts",
                    "only several leaders have conflicts: expected leaders, too",
                ),
                None => Ok(None),
            };
        };
        if self.engine.is_some() || self.settings.is_some() {
            return refuse(
                leaders.span(),
                "leaders",
                "an engine chooses its own leaders: remove leaders, or engine and settings",
            );
        }
        if let Some(key) = self
            .built_in_keys
            .iter()
            .find(|key| !TIMER_KEYS.contains(&key.get_ref().as_str()))
        {
            let why = "with leaders, the lowest living id of each site leads and acknowledges writes alone: remove this key";
            return refuse(key.span(), key.get_ref(), why);
        }
        let nodes = self
            .file
            .cluster
            .nodes
            .as_ref()
            .map(|nodes| *nodes.get_ref());
        let conflicts = self.conflicts.as_ref().map(|rule| *rule.get_ref());
        match Topology::new(nodes, *leaders.get_ref(), conflicts.unwrap_or_default()) {
            Ok(topology) => {
                self.file
                    .cluster
                    .nodes
                    .get_or_insert(Spanned::new(leaders.span(), topology.nodes));
                Ok(Some(topology))
            }
            Err(why) => refuse(leaders.span(), "leaders", &why),
        }
    }

    /// Turns a file for several leaders into one for a single leader, with the same nodes.
    pub(crate) fn remove_sites(&mut self) {
        self.leaders = None;
        self.conflicts = None;
    }

    /// Returns the scenario for the multi-leader cluster of [`ScenarioSource::take_topology`].
    pub(crate) fn for_sites(self, topology: Topology) -> Result<Script, ParseError> {
        let timeout = self.file.cluster.election_timeout.as_ref();
        let failover = timeout.map_or(Duration::ZERO, |timeout| timeout.get_ref().0);
        self.for_store(&crate::hosts::sites::store_info(topology, failover))
            .map_err(|it| it.error)
    }

    pub(crate) fn engine(&self) -> Option<&str> {
        self.engine.as_ref().map(|name| name.get_ref().as_str())
    }

    pub(crate) fn settings(&self) -> &[String] {
        self.settings.as_ref().map_or(&[], |list| list.get_ref())
    }

    pub(crate) fn built_in_keys(&self) -> Vec<String> {
        self.built_in_keys
            .iter()
            .map(|key| key.get_ref().clone())
            .collect()
    }

    /// Returns the scenario for the built-in store, in another mode than its own if there is a `mode`.
    pub(crate) fn for_built_in(self, mode: Option<Mode>) -> Result<Script, ParseError> {
        if let Some(engine) = &self.engine {
            let what = "only `cluster run` can run a scenario on an engine";
            return Err(error_at(self.text, Some(engine.span()), "engine", what));
        }
        if let Some(span) = self
            .leaders
            .map(|key| key.span())
            .or(self.conflicts.map(|key| key.span()))
        {
            let what = "only `cluster run` and `cluster exercise` can run a scenario with several leaders, in its own mode";
            return Err(error_at(self.text, Some(span), "leaders", what));
        }
        if let Some(settings) = &self.settings {
            let what = "only an engine has settings: expected engine, too";
            return Err(error_at(self.text, Some(settings.span()), "settings", what));
        }
        Script::from_file(self.text, self.file, self.check, self.extras, mode, &[])
    }

    /// Returns the scenario with the waits that `store` needs, or the first step that it cannot play.
    pub(crate) fn for_store(mut self, store: &StoreInfo) -> Result<Script, Unplayable> {
        let text = self.text;
        let refuse = |first_line, (key, lack): Refusal| {
            let advice = match (&lack, key) {
                (Lack::Leaders, _) => ": name the nodes",
                (Lack::Terms, "after" | "eventually" | "always") => ": use leads or not-leading",
                _ => "",
            };
            let error =
                StepSource { text, first_line }.key_error(key, lack.describe(store) + advice);
            Unplayable {
                error,
                lack: Some(lack),
            }
        };
        if let Some(step) = self
            .file
            .steps
            .iter()
            .find(|step| !step.get_ref().only_in.is_empty())
        {
            let why = other("only the built-in store has modes");
            return Err(refuse(line(text, step.span().start), ("only-in", why)));
        }
        let failover = store.failover();
        let settle = Duration::from_millis(store.timers.settle_ms);
        self.file
            .within
            .get_or_insert(Span(DEFAULT_TIMEOUT.max(failover + settle)));
        self.file
            .cluster
            .write_timeout
            .get_or_insert(Span(Config::WRITE_TIMEOUT.max(2 * failover)));
        // This mode allows every step, so that the capabilities alone decide.
        let mode = Mode {
            election: Election::Raft,
            replication: Replication::Quorum,
        };
        let scenario = Script::from_file(
            text,
            self.file,
            self.check,
            self.extras,
            Some(mode),
            &self.ids,
        )?;
        let offer = Offer {
            store,
            client: store.capabilities.client.clone().unwrap_or_default(),
        };
        for (step, extras) in scenario.steps_with_extras() {
            offer
                .check_step(step)
                .and_then(|()| offer.check_extras(extras))
                .map_err(|refusal| refuse(step.line, refusal))?;
        }
        Ok(scenario)
    }
}

/// Reads the steps into a list of the exact size. Serde would double it repeatedly, and a step takes kilobytes.
fn take_steps(root: &mut DeTable) -> Result<Vec<Spanned<StepTable>>, toml::de::Error> {
    let Some(DeValue::Array(tables)) = root.get_mut("step").map(Spanned::get_mut) else {
        return Ok(Vec::new());
    };

    let mut steps = Vec::with_capacity(tables.len());
    for table in std::mem::replace(tables, DeArray::new()) {
        steps.push(Spanned::deserialize(ValueDeserializer::from(table))?);
    }
    Ok(steps)
}

fn take_extras(step: &mut Spanned<DeValue>) -> Result<StepExtras, toml::de::Error> {
    let (mut taken, mut keys) = (DeTable::new(), Vec::new());
    if let DeValue::Table(table) = step.get_mut() {
        for name in StepExtras::KEYS {
            if let Some((key, value)) = table.remove_entry(name) {
                taken.insert(key, value);
                keys.push(name);
            }
        }
    }
    let extras = StepExtras::deserialize(Deserializer::from(Spanned::new(step.span(), taken)))?;
    Ok(StepExtras { keys, ..extras })
}

fn take<'a, T: Deserialize<'a>>(
    table: &mut DeTable<'a>,
    key: &str,
) -> Result<Option<T>, toml::de::Error> {
    table
        .remove(key)
        .map(|value| T::deserialize(ValueDeserializer::from(value)))
        .transpose()
}

/// Why a store cannot play a scenario.
pub(crate) struct Unplayable {
    pub(crate) error: ParseError,
    /// `None` if the file has a mistake.
    pub(crate) lack: Option<Lack>,
}

impl From<ParseError> for Unplayable {
    fn from(error: ParseError) -> Unplayable {
        Unplayable { error, lack: None }
    }
}

/// What a step needs, and the store does not offer.
pub(crate) enum Lack {
    Leaders,
    Terms,
    Delete,
    CompareAndSet,
    Transfer,
    /// This level of reads, and those that the store has.
    Reads(Consistency, Vec<Consistency>),
    /// The text is the whole reason, and is not about the store client.
    Other(String),
}

impl Lack {
    pub(crate) fn what(&self) -> String {
        let what = match self {
            Lack::Leaders => "does not tell which node leads",
            Lack::Terms => "reports no terms",
            Lack::Delete => "cannot delete",
            Lack::CompareAndSet => "has no compare-and-set",
            Lack::Transfer => "cannot transfer the leadership",
            Lack::Reads(level, offered) => {
                let offered = Vec::from_iter(offered.iter().map(|it| it.as_str())).join(", ");
                &format!("has no {} reads (it has: {offered})", level.as_str())
            }
            Lack::Other(why) => why,
        };
        what.to_owned()
    }

    pub(crate) fn describe(&self, store: &StoreInfo) -> String {
        let client = if matches!(self, Lack::Other(_)) {
            ""
        } else {
            "its store client "
        };
        format!(
            "not possible with {}: {client}{}",
            store.engine,
            self.what()
        )
    }
}

/// A key of a step, and why the store cannot do what it says.
type Refusal = (&'static str, Lack);

/// What a store can do.
struct Offer<'a> {
    store: &'a StoreInfo,
    client: ClientCapabilities,
}

impl Offer<'_> {
    fn check_step(&self, step: &Step) -> Result<(), Refusal> {
        if let Some(after) = &step.after {
            self.check_condition(after).map_err(|why| ("after", why))?;
        }
        if step.remember {
            self.check_leaders().map_err(|why| ("remember", why))?;
        }
        let fixed = || {
            Err(other(
                "cluster does not change the members of an external store",
            ))
        };
        let (key, checked) = match &step.action {
            StepAction::Nothing | StepAction::Heal(_) => return Ok(()),
            StepAction::Fault(fault) => (fault_key(fault), self.check_fault(fault)),
            StepAction::Resume(nodes) => ("resume", self.check_targets(nodes)),
            StepAction::Revive(_, true) => (
                "revive",
                Err(other("only the built-in store has bootstrap")),
            ),
            StepAction::Revive(nodes, false) => ("revive", self.check_targets(nodes)),
            StepAction::Add => ("add", fixed()),
            StepAction::Remove(_) => ("remove", fixed()),
            StepAction::Transfer(_) => {
                ("transfer", self.need(self.client.transfer, Lack::Transfer))
            }
            StepAction::Operation(operation) => {
                let (key, checked) = self.check_call(&operation.call);
                // Without roles, an operation for the leader goes to the node that takes it.
                let node = Some(&operation.node).filter(|node| **node != Target::Leader);
                (key, checked.and(self.check_targets(node)))
            }
            StepAction::Eventually(condition) => ("eventually", self.check_condition(condition)),
            StepAction::Always(condition) => ("always", self.check_condition(condition)),
        };
        checked.map_err(|why| (key, why))
    }

    fn check_extras(&self, extras: &StepExtras) -> Result<(), Refusal> {
        extras.keys.iter().try_for_each(|key| {
            let checked = match *key {
                "paths" if self.store.capabilities.links != LinkControl::Messages => {
                    Err(other("its links carry no HTTP messages"))
                }
                "time" => Err(other(
                    "only the built-in store with one leader can stop its time",
                )),
                "clients" => self.check_client(),
                "trigger" | "hold" => {
                    let offer = self.store;
                    let refusal = (extras
                        .trigger
                        .as_ref()
                        .and_then(|table| offer.trigger_refusal(table.at)))
                    .or(extras
                        .hold
                        .as_ref()
                        .and_then(|table| offer.hold_refusal(table.messages)));
                    refusal.map_or(Ok(()), |why| Err(other(why)))
                }
                "given" => (extras.given.iter()).try_for_each(|it| self.check_condition(it)),
                "question" => {
                    let questions = extras.question.iter();
                    questions
                        .flat_map(Question::states)
                        .try_for_each(check_no_log)
                }
                "bind" | "elects" => self.check_leaders(),
                "max-terms" | "one-leader-per-term" => self.need(self.client.terms, Lack::Terms),
                _ => Ok(()),
            };
            checked.map_err(|why| (*key, why))
        })
    }

    fn check_fault(&self, fault: &Fault) -> Result<(), Lack> {
        match self.store.refusal(fault) {
            Some(why) => Err(other(why)),
            None => self.check_targets(
                fault
                    .clone()
                    .targets_mut()
                    .into_iter()
                    .map(|target| &*target),
            ),
        }
    }

    fn check_call(&self, call: &Call) -> (&'static str, Result<(), Lack>) {
        match call {
            Call::Read(level) => ("get", self.check_read(*level)),
            Call::Put(_) => ("put", self.check_client()),
            Call::Delete => ("delete", self.need(!self.client.no_delete, Lack::Delete)),
            Call::Cas(..) => (
                "cas",
                self.need(self.client.compare_and_set, Lack::CompareAndSet),
            ),
        }
    }

    fn check_condition(&self, condition: &ConditionTable) -> Result<(), Lack> {
        check_no_log(condition)?;

        let counts_leaders = condition.leaders.or(condition.max_leaders).is_some();
        let names_leaders = condition.leads.is_some() || condition.not_leading.is_some();
        let reads_at_leader = condition.key.is_some() && condition.node.is_none();
        if condition.settled || counts_leaders || names_leaders || reads_at_leader {
            self.check_leaders()?;
        }
        if condition.term.is_some() {
            self.need(self.client.terms, Lack::Terms)?;
        }
        if condition.equal || condition.key.is_some() {
            self.check_read(Consistency::Local)?;
        }
        self.check_targets(condition.node.iter().flat_map(|names| &names.0))
    }

    fn check_targets<'t>(&self, targets: impl IntoIterator<Item = &'t Target>) -> Result<(), Lack> {
        let mut roles = targets
            .into_iter()
            .filter(|target| matches!(target, Target::Leader | Target::Follower));
        roles.try_for_each(|_| self.check_leaders())
    }

    fn check_leaders(&self) -> Result<(), Lack> {
        self.need(self.client.leaders, Lack::Leaders)
    }

    fn check_read(&self, level: Consistency) -> Result<(), Lack> {
        let offered = &self.client.reads;
        self.need(
            offered.contains(&level),
            Lack::Reads(level, offered.clone()),
        )
    }

    fn need(&self, is_offered: bool, lack: Lack) -> Result<(), Lack> {
        self.check_client()?;
        is_offered.then_some(()).ok_or(lack)
    }

    fn check_client(&self) -> Result<(), Lack> {
        let client = self.store.client().map(drop);
        client.ok_or_else(|| other("its recipe names no store client"))
    }
}

fn check_no_log(condition: &ConditionTable) -> Result<(), Lack> {
    match condition.log() {
        Some(_) => Err(other(
            "only the built-in store with one leader shows its log: use key and value",
        )),
        None => Ok(()),
    }
}

fn other(why: &str) -> Lack {
    Lack::Other(why.to_owned())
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
