//! Fits a scenario file to the store that plays it.
//!
//! The file or the command line chooses the store, and the defaults of the steps depend on it. So a file is read in two
//! stages: [`ScenarioSource::parse`] shows the caller what the file asks for, and one of these methods returns its
//! steps:
//!
//! | store | keys in `[cluster]` | method |
//! |---|---|---|
//! | built-in, with one leader | `election`, `replication` and others | [`ScenarioSource::for_built_in`] |
//! | built-in, with several leaders | `leaders`, `conflicts` | [`ScenarioSource::for_sites`] |
//! | an engine, or a user's program | `engine`, `settings` | [`ScenarioSource::for_store`] |

mod capabilities;
mod simulator;

use std::time::Duration;

use serde::Deserialize;
use toml::Spanned;
use toml::de::{DeTable, Deserializer};

pub(crate) use capabilities::Lack;

use crate::base::types::{Config, Election, Mode, NodeId, Replication};
use crate::hosts::sites;
use crate::model::wire::data::Consistency;
use crate::model::wire::store::StoreInfo;
use crate::replica::multi_leader::Topology;
use crate::trials::scenario::check::CheckTable;
use crate::trials::scenario::engine::capabilities::{Offer, Refusal};
use crate::trials::scenario::format::Span;
use crate::trials::scenario::parse_error::Lines;
use crate::trials::scenario::setup::{ClusterTable, span, value};
use crate::trials::scenario::step::StepKey;
use crate::trials::scenario::{
    Action, Call, ParseError, Scenario, Step, json_values, memory, validate,
};

/// How long a step may wait, unless the scenario says otherwise. A healthy cluster needs much less.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// The keys of the built-in store that also apply with several leaders.
const TIMER_KEYS: [&str; 2] = ["heartbeat", "election-timeout"];

/// This mode allows every step, so with it the capabilities of a store alone decide.
const PERMISSIVE_MODE: Mode = Mode {
    election: Election::Raft,
    replication: Replication::Quorum,
};

/// A parsed file whose store is not chosen yet.
pub(crate) struct ScenarioSource<'a> {
    text: &'a str,
    /// Its setup and the timeouts of its steps are still missing.
    scenario: Scenario,
    /// The ids of the nodes; empty if they are node-1, node-2 and so on.
    ids: Vec<NodeId>,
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

impl<'a> ScenarioSource<'a> {
    pub(crate) fn parse(text: &'a str) -> Result<ScenarioSource<'a>, ParseError> {
        let mistake = |error| ParseError::of_toml(text, &error);

        memory::check(text)?;
        let root = DeTable::parse(text).map_err(mistake)?;
        json_values::check_table(text, root.get_ref())?;
        let mut scenario = Scenario::deserialize(Deserializer::from(root)).map_err(mistake)?;

        let lines = Lines::of(text);
        for step in &mut scenario.steps {
            step.find_lines(&lines);
        }

        if scenario.cluster.engine.is_some()
            && let Some((key, span)) = scenario.cluster.built_in_keys().next()
        {
            let why = "only the built-in store has this key: \
                give an engine settings = [\"NAME=VALUE\"]";
            return Err(ParseError::at(text, span, key, why));
        }

        Ok(ScenarioSource {
            text,
            scenario,
            ids: Vec::new(),
        })
    }

    pub(crate) fn check(&self) -> Option<&CheckTable> {
        self.scenario.check.as_ref()
    }

    pub(crate) fn engine(&self) -> Option<&str> {
        let name = self.scenario.cluster.engine.as_ref()?;
        Some(name.get_ref())
    }

    pub(crate) fn settings(&self) -> &[String] {
        let settings = self.scenario.cluster.settings.as_ref();
        settings.map_or(&[], |list| list.get_ref())
    }

    /// Returns the keys of `[cluster]` that another store ignores.
    pub(crate) fn built_in_keys(&self) -> Vec<&'static str> {
        let keys = self.scenario.cluster.built_in_keys();
        keys.map(|(key, _)| key).collect()
    }

    /// Fails if the file removes a rule of Raft, for a caller that cannot start such a cluster.
    pub(crate) fn refuse_missing_rules(&self) -> Result<(), ParseError> {
        match &self.scenario.cluster.without {
            Some(without) if !without.get_ref().is_empty() => {
                let why = "only `cluster run` supports this key";
                Err(ParseError::at(self.text, without.span(), "without", why))
            }
            _ => Ok(()),
        }
    }

    /// Fails if the file has settings, for a caller that replaces its engine by a user's program.
    pub(crate) fn refuse_settings(&self) -> Result<(), ParseError> {
        let Some(span) = span(&self.scenario.cluster.settings) else {
            return Ok(());
        };

        let why = "your own program takes no settings: remove this key, or leave out --exec and --compose";
        Err(ParseError::at(self.text, span, "settings", why))
    }

    /// Fails at a key of `[cluster]` that chooses or configures a store, for a check of a user's program.
    pub(crate) fn refuse_store_keys(&self) -> Result<(), ParseError> {
        let cluster = &self.scenario.cluster;
        let Some((key, span)) = cluster
            .choosing_keys()
            .chain(cluster.built_in_keys())
            .next()
        else {
            return Ok(());
        };

        let why = format!("a check runs the student's program, so [cluster] takes no {key}");
        Err(ParseError::at(self.text, span, key, &why))
    }

    /// Returns the number of nodes, if the file states it.
    pub(crate) fn nodes(&self) -> Option<usize> {
        value(&self.scenario.cluster.nodes)
    }

    /// Replaces the number of nodes, for a store that has a fixed one.
    pub(crate) fn set_nodes(&mut self, nodes: usize) {
        self.scenario.cluster.nodes = Some(Spanned::new(0..0, nodes));
    }

    /// The same for nodes with names of their own, which the steps may then use.
    pub(crate) fn set_ids(&mut self, ids: Vec<NodeId>) {
        self.set_nodes(ids.len());
        self.ids = ids;
    }

    /// Turns a file for several leaders into one for a single leader, with the same nodes.
    pub(crate) fn remove_sites(&mut self) {
        self.scenario.cluster.leaders = None;
        self.scenario.cluster.conflicts = None;
    }

    /// Returns the sites that the file asks for, and fixes the number of its nodes.
    pub(crate) fn take_topology(&mut self) -> Result<Option<Topology>, ParseError> {
        let cluster = &mut self.scenario.cluster;
        check_keys_of_sites(self.text, cluster)?;
        let Some(leaders) = &cluster.leaders else {
            return Ok(None);
        };

        let nodes = value(&cluster.nodes);
        let conflicts = value(&cluster.conflicts);
        let topology = Topology::new(nodes, *leaders.get_ref(), conflicts.unwrap_or_default())
            .map_err(|why| ParseError::at(self.text, leaders.span(), "leaders", &why))?;

        let nodes = Spanned::new(leaders.span(), topology.nodes);
        cluster.nodes.get_or_insert(nodes);
        Ok(Some(topology))
    }

    /// Returns the scenario for the built-in store, in another mode than its own if there is a `mode`.
    pub(crate) fn for_built_in(self, mode: Option<Mode>) -> Result<Scenario, ParseError> {
        check_keys_of_built_in(self.text, &self.scenario.cluster)?;

        let mut scenario = self.finish(mode)?;
        if scenario.setup.mode.is_linearizable() {
            make_strongest_reads_linearizable(&mut scenario);
        }
        Ok(scenario)
    }

    /// Returns the scenario for the multi-leader cluster of [`ScenarioSource::take_topology`].
    pub(crate) fn for_sites(self, topology: Topology) -> Result<Scenario, ParseError> {
        let timeout = self.scenario.cluster.election_timeout.as_ref();
        let failover = timeout.map_or(Duration::ZERO, |timeout| timeout.get_ref().0);

        let store = sites::store_info(topology, failover);
        self.for_store(&store)
            .map_err(|unplayable| unplayable.error)
    }

    /// Returns the scenario with the timeouts that `store` needs, or the first step that it cannot play.
    pub(crate) fn for_store(mut self, store: &StoreInfo) -> Result<Scenario, Unplayable> {
        let unplayable = |step: &Step, refusal: Refusal| Unplayable {
            error: step.error(refusal.key, refusal.explain(store)),
            lack: Some(refusal.lack),
        };

        let mut steps = self.scenario.steps.iter();
        if let Some(step) = steps.find(|step| !step.only_in.is_empty()) {
            return Err(unplayable(step, Refusal::of_modes()));
        }

        // Like the other keys of the built-in store, this one does not apply.
        self.scenario.cluster.without = None;

        self.default_timeouts_for(store);
        let mut scenario = self.finish(Some(PERMISSIVE_MODE))?;
        if store.offered_reads().contains(&Consistency::Linearizable) {
            make_strongest_reads_linearizable(&mut scenario);
        }

        let offer = Offer { store };
        for step in &scenario.steps {
            let checked = offer.check_step(step);
            checked.map_err(|refusal| unplayable(step, refusal))?;
        }
        Ok(scenario)
    }

    /// Applies the defaults, leaves out the steps for other modes, and validates the rest.
    fn finish(self, mode: Option<Mode>) -> Result<Scenario, ParseError> {
        let mut scenario = self.scenario;
        scenario.setup = scenario.cluster.setup(self.text, mode)?;

        // Without its first step, a section would silently become a part of the one before it.
        let mut steps = scenario.steps.iter();
        if let Some(step) = steps.find(|step| step.section.is_some() && !step.only_in.is_empty()) {
            let why =
                "the first step of a section runs in every mode: begin the section in another step";
            return Err(step.error(StepKey::OnlyIn, why));
        }

        let mode = scenario.setup.mode;
        let skipped = scenario
            .steps
            .extract_if(.., |step| !step.is_played_in(mode));
        scenario.skipped_lines = skipped.map(|step| step.line).collect();

        let timeout = scenario.within.unwrap_or(Span(DEFAULT_TIMEOUT));
        for step in &mut scenario.steps {
            if !step.has(StepKey::Within) {
                step.timeout = timeout.micros();
            }
        }

        validate::check(self.text, &scenario, &self.ids)?;
        Ok(scenario)
    }

    /// Unless the file says otherwise, a step outlasts a failover and the settling, and a write two failovers.
    fn default_timeouts_for(&mut self, store: &StoreInfo) {
        let failover = store.failover();
        let settle = Duration::from_millis(store.timers.settle_ms);
        let step_timeout = DEFAULT_TIMEOUT.max(failover + settle);
        let write_timeout = Config::WRITE_TIMEOUT.max(2 * failover);

        let scenario = &mut self.scenario;
        scenario.within.get_or_insert(Span(step_timeout));
        scenario
            .cluster
            .write_timeout
            .get_or_insert(Span(write_timeout));
    }
}

/// `read_your_writes` asks the leader, unless the store has linearizable reads.
fn make_strongest_reads_linearizable(scenario: &mut Scenario) {
    for step in &mut scenario.steps {
        if let Action::Operation(operation) = &mut step.action
            && operation.wants_strongest_read
        {
            operation.call = Call::Read(Consistency::Linearizable);
        }
    }
}

/// Refuses the keys that do not go with `leaders`, or that need it.
fn check_keys_of_sites(text: &str, cluster: &ClusterTable) -> Result<(), ParseError> {
    let Some(leaders) = &cluster.leaders else {
        if let Some(conflicts) = &cluster.conflicts {
            let why = "only several leaders have conflicts: expected leaders, too";
            return Err(ParseError::at(text, conflicts.span(), "conflicts", why));
        }
        return Ok(());
    };

    if cluster.engine.is_some() || cluster.settings.is_some() {
        let why = "an engine chooses its own leaders: remove leaders, or engine and settings";
        return Err(ParseError::at(text, leaders.span(), "leaders", why));
    }

    let mut keys = cluster.built_in_keys();
    if let Some((key, span)) = keys.find(|(key, _)| !TIMER_KEYS.contains(key)) {
        let why = "with leaders, the lowest living id of each site leads \
            and acknowledges writes alone: remove this key";
        return Err(ParseError::at(text, span, key, why));
    }
    Ok(())
}

/// Refuses the keys that choose another store than the built-in one with one leader.
fn check_keys_of_built_in(text: &str, cluster: &ClusterTable) -> Result<(), ParseError> {
    if let Some(engine) = &cluster.engine {
        let why = "only `cluster run` can run a scenario on an engine";
        return Err(ParseError::at(text, engine.span(), "engine", why));
    }

    if let Some(span) = span(&cluster.leaders).or(span(&cluster.conflicts)) {
        let why = "only `cluster run` and `cluster exercise` can run a scenario \
            with several leaders, in its own mode";
        return Err(ParseError::at(text, span, "leaders", why));
    }

    if let Some(settings) = &cluster.settings {
        let why = "only an engine has settings: expected engine, too";
        return Err(ParseError::at(text, settings.span(), "settings", why));
    }
    Ok(())
}
