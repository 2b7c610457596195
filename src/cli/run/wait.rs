//! `wait`: waits until conditions hold, for scripts.

use std::fmt;
use std::time::Duration;

use clap::Args;
use clap_complete::engine::ArgValueCandidates;
use tokio::time::Instant;

use crate::base::error_code::ErrorCode;
use crate::cli::run::status::{self, status_table};
use crate::cli::shared::args::duration;
use crate::cli::shared::target::{Peers, unknown_node};
use crate::cli::shared::time_watch::TimeWatch;
use crate::cli::shared::{CliError, GlobalArgs, candidates, out, target};
use crate::client::cluster_status::{Remedy, runs_separately};
use crate::client::control::ControlError;
use crate::model::faults::target::Target;
use crate::model::wire::control::ClusterStatus;
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::time::TimeState;
use crate::model::wire::visible::Visible;
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::harness::condition::{
    Comparisons, Condition, NO_ROLES, NOT_COMPARED, NodeCondition, POLL_INTERVAL, default_timeout,
    is_called, pause_after_poll, with_cause,
};

/// Wait for a leader, for replicas to converge, or for a node state
///
/// `leader` waits until all running nodes follow the same leader, and `equal` until they have the same data.
/// `NODE=STATE` waits until the node is leader, follower, candidate, up or killed. Multiple conditions must hold at the
/// same time. If NODE is a role, it is resolved when the command starts.
///
/// With --election bully, `leader` also waits until a node with a higher id has taken over. With --peers, NODE can also
/// be a URL.
#[derive(Args)]
#[command(after_help = "Examples:
  cluster wait leader
  cluster wait node-1=follower equal --timeout 5s
  cluster kill leader && cluster wait leader && cluster put k v")]
pub(crate) struct Wait {
    /// leader, equal, or NODE=STATE such as node-1=follower [default: leader]
    #[arg(value_name = "CONDITION", add = ArgValueCandidates::new(candidates::conditions))]
    conditions: Vec<Condition>,
    /// How long to wait before the command fails [default: 10s]
    ///
    /// The default is longer while time is slowed down, and for an external store (any store other than the built-in
    /// one) that is allowed more time to converge after a fault. For such a store, `equal` reads every key of every
    /// node within this time.
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    timeout: Option<Duration>,
    #[command(flatten)]
    pub(crate) peers: Peers,
}

/// Checks the name of the node, and replaces a role by the node that has it now.
fn resolve(
    condition: &Condition,
    status: &ClusterStatus,
    seed: u64,
) -> Result<Condition, CliError> {
    let Condition::Node(name, what) = condition else {
        return Ok(condition.clone());
    };

    let name = resolve_role(name, status, seed)?;
    let row = status.nodes.iter().find(|row| is_called(row, &name));
    let awaits_end = *what == NodeCondition::Killed;
    // A node of --peers tells its name only while it runs.
    let may_start_later = status.nodes.iter().any(|row| row.id.is_address());
    match row {
        Some(row) if awaits_end && runs_separately(status) => {
            Ok(Condition::Node(row.url.clone(), *what))
        }
        Some(_) => Ok(Condition::Node(name, *what)),
        None if may_start_later && !awaits_end => Ok(Condition::Node(name, *what)),
        None => Err(unknown_node(&name, status.nodes.iter().map(|row| &row.id))),
    }
}

/// Returns the node that has the role `name`, or `name` itself if it is no role.
fn resolve_role(name: &str, status: &ClusterStatus, seed: u64) -> Result<String, CliError> {
    let is_node = status.nodes.iter().any(|row| is_called(row, name));
    let Some(role) = Target::role(name).filter(|_| !is_node) else {
        return Ok(name.to_owned());
    };

    let node = status.resolve(&role, seed);
    let node = node.map_err(|error| CliError::new(ErrorCode::NoSuchNode, error.to_string()))?;
    Ok(node.to_string())
}

pub(crate) async fn run(args: &Wait, global: &GlobalArgs) -> Result<(), CliError> {
    let conditions = match args.conditions.as_slice() {
        [] => &[Condition::Leader][..],
        given => given,
    };
    let first = target::status(global, &args.peers).await?;
    let time = TimeWatch::new(global, &args.peers);
    let seed = time.state().await.role_seed();
    let conditions = conditions
        .iter()
        .map(|condition| resolve(condition, &first, seed));
    let conditions = conditions.collect::<Result<Vec<_>, _>>()?;
    let store = status::store(global, &args.peers).await?;
    let store = &store;
    if !Visible::of(store).roles && conditions.iter().any(Condition::needs_roles) {
        let why = store.explain_unknown_api();
        let error = CliError::new(ErrorCode::Unsupported, why.unwrap_or(NO_ROLES.to_owned()));
        return Err(error.hint("wait for NODE=up or NODE=killed"));
    }

    let limit = Deadline::new(match args.timeout {
        Some(timeout) => timeout,
        None => time.patience(default_timeout(store)).await,
    });
    let comparisons = Comparisons::default();
    let mut status = poll_until(first, global, &args.peers, limit, async |status| {
        let is_equal = if conditions.contains(&Condition::Equal) {
            let compared = compare(status, store, global, limit, &comparisons).await?;
            compared.ok_or_else(|| CliError::new(ErrorCode::Unsupported, NOT_COMPARED))?
        } else {
            Ok(false)
        };
        let unmet = Condition::unmet(&conditions, status, store, is_equal == Ok(true));
        Ok(unmet.map(|unmet| with_cause(unmet, is_equal.as_ref().err())))
    })
    .await?;

    if !global.json {
        return Ok(());
    }

    // Like the answer to `GET /api/wait`, the result says nothing of the time.
    status.set_time(TimeState::default());
    status.store = store.clone();
    out::print_json(&status)
}

/// Returns whether the running nodes hold the same data; `None` if waiting will not show that. The inner error says why
/// a node cannot be read at present.
pub(crate) async fn compare(
    status: &ClusterStatus,
    store: &StoreUnderTest,
    global: &GlobalArgs,
    limit: Deadline,
    comparisons: &Comparisons,
) -> Result<Option<Result<bool, String>>, CliError> {
    if store.subject().shows_logs() {
        return Ok(Some(Ok(ClusterObservation::from(status).has_equal_logs())));
    }

    let running = target::find_running(global)?;
    let is_equal = match running
        .control
        .has_equal_data_within(limit.remaining())
        .await
    {
        Err(ControlError::Rejected(error)) if error.has(ErrorCode::NotObserved) => {
            Some(Err(error.message))
        }
        answer => answer.map_err(|error| running.to_error(error))?.map(Ok),
    };

    let is_late = limit.remaining().is_zero();
    Ok(is_equal.map(|is_equal| comparisons.add(is_equal, is_late)))
}

/// A timeout, and the moment at which it ends.
#[derive(Clone, Copy)]
pub(crate) struct Deadline {
    timeout: Duration,
    pub(crate) deadline: Instant,
}

impl Deadline {
    pub(crate) fn new(timeout: Duration) -> Deadline {
        let deadline = Instant::now() + timeout;
        Deadline { timeout, deadline }
    }

    fn remaining(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }
}

impl fmt::Display for Deadline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        humantime::format_duration(self.timeout).fmt(f)
    }
}

/// Polls the status until `unmet` names no condition. After the deadline, fails with it and the last status.
pub(crate) async fn poll_until(
    first: ClusterStatus,
    global: &GlobalArgs,
    peers: &Peers,
    limit: Deadline,
    unmet: impl AsyncFn(&ClusterStatus) -> Result<Option<String>, CliError>,
) -> Result<ClusterStatus, CliError> {
    let time = TimeWatch::new(global, peers);
    let mut status = first;
    let mut pause = POLL_INTERVAL;

    while let Some(condition) = unmet(&status).await? {
        time.check(&format!("the condition does not hold ({condition})"))
            .await?;

        if Instant::now() >= limit.deadline {
            let store = status::store(global, peers).await?;
            let table = status_table(&status, &store, &time.state().await, global);
            let message = format!(
                "the condition did not hold within {limit}: {condition}; the status now:\n{table}"
            );
            let error = CliError::new(ErrorCode::Timeout, message);
            // No command can revive nodes that run as separate processes.
            let remedy = Remedy::find(&status).filter(|_| peers.peers.is_empty());
            return Err(match remedy.map(Remedy::advice) {
                Some((purpose, command)) => error.suggest(purpose, command),
                None => error,
            });
        }
        tokio::time::sleep(pause).await;

        let asked = Instant::now();
        status = target::status(global, peers).await?;
        pause = pause_after_poll(asked.elapsed());
    }
    Ok(status)
}
