//! Makes the plan of a chaos run from the flags and the cluster under test.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::base::text::clean;
use crate::cli::judge::chaos::{Chaos, FAULTS, report};
use crate::cli::judge::sim::search_config::format_kinds;
use crate::cli::shared::args::seed_or_random;
use crate::cli::shared::report::run_name;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::client::control::{ControlClient, ControlError};
use crate::hosts::cluster::ClusterOptions;
use crate::hosts::tasks::layout::ClusterLayout;
use crate::model::plan::FaultKind;
use crate::model::wire::store::StoreInfo;
use crate::model::wire::subject::Subject;
use crate::trials::chaos::plan_generator;
use crate::trials::chaos::store_plan::{LeftOut, StoreOptions};
use crate::trials::chaos::trial::PlannedRun;
use crate::trials::harness::recorded_run::RecordedRun;

/// The configuration of the cluster under test.
pub(super) struct ClusterConfig {
    nodes: usize,
    /// Only its mode and its timers count.
    options: ClusterOptions,
    /// `None`: the built-in store.
    pub(super) store: Option<StoreInfo>,
}

impl ClusterConfig {
    pub(super) fn of_built_in(options: &ClusterOptions) -> Result<ClusterConfig, CliError> {
        // An existing data directory determines the nodes.
        let layout = ClusterLayout::from_options(options)?;
        Ok(ClusterConfig {
            nodes: layout.nodes.len(),
            options: options.clone(),
            store: None,
        })
    }

    pub(super) async fn fetch(control: &ControlClient) -> Result<ClusterConfig, ControlError> {
        let info = control.info().await?;
        Ok(ClusterConfig {
            nodes: info.nodes.len(),
            // The control API reports no further options.
            options: ClusterOptions {
                mode: info.mode.mode(),
                heartbeat: Duration::from_millis(info.heartbeat_ms),
                election_timeout: Duration::from_millis(info.election_timeout_ms),
                ..ClusterOptions::default()
            },
            store: control.store().await?,
        })
    }

    fn subject(&self) -> Subject {
        Subject::of(self.store.as_ref())
    }

    /// The plan generator decides this for an engine.
    fn allows(&self, kind: FaultKind) -> bool {
        kind != FaultKind::Membership
            || self.subject().is_behind_gateway()
            || self.options.mode.is_linearizable()
    }
}

impl PlannedRun {
    /// Makes the plan, and prints it.
    pub(super) fn announce(
        args: &Chaos,
        global: &GlobalArgs,
        config: ClusterConfig,
    ) -> Result<PlannedRun, CliError> {
        check_limits(args, &config)?;
        let seed = seed_or_random(args.seed)?;
        let store = StoreOptions {
            store: config.store.as_ref(),
            consistency: args.consistency,
            names_faults: format_kinds(&args.faults.0) != FAULTS,
        };
        let generated = plan_generator::for_store(&plan_options(args, &config), seed, store)
            .map_err(|refusal| CliError::usage(refusal.message).hint(refusal.hint))?;
        let (mut notes, duplicates) = (generated.notes, store.duplicates());
        if !args.faults.0.iter().all(|kind| config.allows(*kind)) {
            notes.push(
                "no node is added or removed: that needs raft with quorum or sync".to_owned(),
            );
        }
        let mut planned = PlannedRun {
            plan: Arc::new(generated.plan),
            store: config.store,
            left_out: generated.left_out,
            has_clients: args.clients() > 0,
            consistency: args.consistency,
            min_availability: args.min_availability,
            duplicates,
            is_futile: false,
        };
        let uncheckable = planned.judge().why_uncheckable(&RecordedRun::default());
        let uncheckable = uncheckable.filter(|_| planned.has_clients);
        planned.is_futile =
            uncheckable.is_some() && !planned.judge().can_fail() && !args.has_other_use();
        if planned.is_futile {
            return Ok(planned);
        }
        notes.extend(uncheckable.map(|why| format!("this run cannot pass; {why}")));
        for note in notes {
            out::note(global, &clean(&note));
        }
        report::announce(global, &planned, args);
        Ok(planned)
    }

    /// Returns the name of the engine, or the mode of the built-in store.
    pub(super) fn store_name(&self) -> String {
        let engine = self.store.as_ref().map(|store| clean(&store.engine));
        engine.unwrap_or_else(|| self.plan.mode.to_string())
    }

    pub(super) fn name(&self, is_simulated: bool) -> String {
        run_name(
            &self.store_name(),
            self.plan.nodes,
            self.plan.seed,
            is_simulated,
        )
    }

    /// Names the faults that are left out, in one line for each reason.
    pub(super) fn left_out_lines(&self) -> Vec<String> {
        let mut kinds: BTreeMap<&str, Vec<FaultKind>> = BTreeMap::new();
        for LeftOut { kind, why } in &self.left_out {
            kinds.entry(why).or_default().push(*kind);
        }
        let line = |(why, kinds): (&str, Vec<_>)| {
            format!("  faults left out: {}: {why}", format_kinds(&kinds))
        };
        kinds.into_iter().map(line).collect()
    }
}

/// More operations might not fit into memory.
const MAX_OPERATIONS: u64 = 20_000_000;

/// A plan has no room for more nodes. The simulator supports fewer.
const MAX_NODES: usize = 200;

fn check_limits(args: &Chaos, config: &ClusterConfig) -> Result<(), CliError> {
    let operations = args
        .rate(config.subject())
        .saturating_mul(args.time.as_secs());
    if operations > MAX_OPERATIONS {
        let message =
            format!("a run can have at most {MAX_OPERATIONS} operations, not {operations}");
        return Err(CliError::usage(message).hint("give a lower --rate, or a shorter --for"));
    }
    if args.history.is_some()
        && config
            .store
            .as_ref()
            .is_some_and(|store| store.promise.siblings)
    {
        let message =
            "--history does not work with siblings: in a history, a read returns one value";
        return Err(CliError::usage(message).hint("leave it out"));
    }
    let most = if args.sim { 9 } else { MAX_NODES };
    if config.nodes > most {
        let message = format!(
            "{} nodes are too many: chaos supports at most {most}",
            config.nodes
        );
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
