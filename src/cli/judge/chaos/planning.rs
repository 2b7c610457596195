//! Makes the plan of a chaos run from the flags and the cluster under test.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::base::text::clean;
use crate::base::types::RaftOptions;
use crate::cli::judge::chaos::announcement;
use crate::cli::judge::chaos::args::{Chaos, FAULTS};
use crate::cli::judge::sim::search_config::format_kinds;
use crate::cli::shared::args::seed_or_random;
use crate::cli::shared::report::run_name;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::client::control::{ControlClient, ControlError};
use crate::external::launch::Launch;
use crate::hosts::cluster::ClusterOptions;
use crate::hosts::tasks::layout::ClusterLayout;
use crate::model::plan::FaultKind;
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::subject::Subject;
use crate::trials::chaos::plan_generator;
use crate::trials::chaos::store_plan::{LeftOut, StoreOptions};
use crate::trials::chaos::trial::PlannedRun;

/// More operations might not fit into memory.
const MAX_OPERATIONS: u64 = 20_000_000;

/// A plan has no room for more nodes.
const MAX_NODES: usize = 200;
const MAX_SIMULATED_NODES: usize = 9;

/// The configuration of the cluster under test.
pub(super) struct ClusterConfig {
    nodes: usize,
    /// Only its mode, its timers, `raft` and `snapshot_every` count.
    options: ClusterOptions,
    pub(super) store: StoreUnderTest,
}

impl ClusterConfig {
    pub(super) fn of_built_in(launch: &Launch) -> Result<ClusterConfig, CliError> {
        // An existing data directory determines the nodes.
        let layout = ClusterLayout::from_options(&launch.options)?;
        Ok(ClusterConfig {
            nodes: layout.nodes.len(),
            options: launch.options.clone(),
            store: StoreUnderTest::BuiltIn,
        })
    }

    pub(super) async fn fetch(control: &ControlClient) -> Result<ClusterConfig, ControlError> {
        let info = control.info().await?;
        let store = control.store().await?;

        let mut options = ClusterOptions {
            mode: info.mode.mode(),
            heartbeat: Duration::from_millis(info.heartbeat_ms),
            election_timeout: Duration::from_millis(info.election_timeout_ms),
            ..ClusterOptions::default()
        };
        if let Some(reported) = info.options {
            options.write_timeout = Duration::from_millis(reported.write_timeout_ms);
            options.snapshot_every = reported.snapshot_every;
            options.raft = RaftOptions {
                random_timeout: reported.random_timeout,
                pre_vote: reported.pre_vote,
                check_quorum: reported.check_quorum,
                missing_rules: reported.without,
            };
        }

        Ok(ClusterConfig {
            nodes: info.nodes.len(),
            options,
            store,
        })
    }

    fn subject(&self) -> Subject {
        self.store.subject()
    }

    /// Only a linearizable mode of the built-in store can change its members. The plan generator decides for an engine.
    fn allows(&self, kind: FaultKind) -> bool {
        kind != FaultKind::Membership
            || self.subject().is_behind_gateway()
            || self.options.mode.is_linearizable()
    }
}

impl PlannedRun {
    /// Makes the plan, and prints it unless the run is futile.
    pub(super) fn announce(
        args: &Chaos,
        global: &GlobalArgs,
        config: ClusterConfig,
    ) -> Result<PlannedRun, CliError> {
        let (mut planned, mut notes) = make_plan(args, config)?;

        let judge = planned.judge();
        if planned.has_clients
            && let Some(why) = judge.why_uncheckable()
        {
            if !judge.can_fail() && !args.has_other_use() {
                planned.is_futile = true;
                return Ok(planned);
            }
            notes.push(format!("this run cannot pass; {why}"));
        }

        for note in notes {
            out::note(global, &clean(&note));
        }
        for line in announcement::lines(args, &planned) {
            out::note(global, &line);
        }
        Ok(planned)
    }

    /// Returns the name of the engine, or the mode of the built-in store.
    pub(super) fn store_name(&self) -> String {
        let engine = self.store.engine().map(clean);
        engine.unwrap_or_else(|| self.plan.mode.to_string())
    }

    pub(super) fn name_with_missing_rules(&self) -> String {
        // Only the built-in store can lack a rule.
        let missing = self.plan.raft_options.missing_rules;
        missing.describe_mode(self.store_name())
    }

    pub(super) fn name(&self, is_simulated: bool) -> String {
        let store = self.name_with_missing_rules();
        run_name(&store, self.plan.nodes, self.plan.seed, is_simulated)
    }

    /// Names the faults that are left out, in one line for each reason.
    pub(super) fn left_out_lines(&self) -> Vec<String> {
        let mut kinds_by_reason: BTreeMap<&str, Vec<FaultKind>> = BTreeMap::new();
        for LeftOut { kind, why } in &self.left_out {
            kinds_by_reason.entry(why).or_default().push(*kind);
        }

        kinds_by_reason
            .iter()
            .map(|(why, kinds)| format!("faults left out: {}: {why}", format_kinds(kinds)))
            .collect()
    }
}

/// Returns the run, and notes on how it differs from the request.
fn make_plan(args: &Chaos, config: ClusterConfig) -> Result<(PlannedRun, Vec<String>), CliError> {
    check_limits(args, &config)?;
    let seed = seed_or_random(args.seed)?;

    let store = StoreOptions {
        store: &config.store,
        consistency: args.consistency(),
        names_faults: format_kinds(&args.faults.0) != FAULTS,
    };
    let generated = plan_generator::for_store(&plan_options(args, &config), seed, store)
        .map_err(|refusal| CliError::usage(refusal.message).hint(refusal.hint))?;

    let mut notes = generated.notes;
    if !args.faults.0.iter().all(|kind| config.allows(*kind)) {
        notes.push("no node is added or removed: that needs raft with quorum or sync".to_owned());
    }

    let planned = PlannedRun {
        plan: Arc::new(generated.plan),
        duplicates: store.duplicates(),
        store: config.store,
        left_out: generated.left_out,
        has_clients: args.clients() > 0,
        consistency: args.consistency(),
        min_availability: args.min_availability,
        is_futile: false,
    };
    Ok((planned, notes))
}

fn check_limits(args: &Chaos, config: &ClusterConfig) -> Result<(), CliError> {
    let rate = args.rate(config.subject());
    let operations = rate.saturating_mul(args.time.as_secs());
    if operations > MAX_OPERATIONS {
        let message =
            format!("a run can have at most {MAX_OPERATIONS} operations, not {operations}");
        return Err(CliError::usage(message).hint("give a lower --rate, or a shorter --for"));
    }

    if args.history.is_some() && config.store.has_siblings() {
        let message =
            "--history does not work with siblings: in a history, a read returns one value";
        return Err(CliError::usage(message).hint("leave it out"));
    }

    let nodes = config.nodes;
    let most = if args.sim {
        MAX_SIMULATED_NODES
    } else {
        MAX_NODES
    };
    if nodes > most {
        let message = format!("{nodes} nodes are too many: chaos supports at most {most}");
        return Err(CliError::usage(message).hint("use fewer nodes: --up '--nodes 5'"));
    }
    Ok(())
}

fn plan_options(args: &Chaos, config: &ClusterConfig) -> plan_generator::ChaosOptions {
    let mut faults = args.faults.0.clone();
    faults.retain(|kind| config.allows(*kind));
    plan_generator::ChaosOptions {
        nodes: config.nodes,
        mode: config.options.mode,
        safeguards: config.options.raft,
        heartbeat: config.options.heartbeat,
        election_timeout: config.options.election_timeout,
        write_timeout: config.options.write_timeout,
        snapshot_every: config.options.snapshot_every,
        faults,
        targets: args.target.clone(),
        time: args.time.as_micros() as u64,
        clients: args.clients().into(),
        rate: args.rate(config.subject()),
        keys: args.keys.into(),
        expect: args.expect,
    }
}
