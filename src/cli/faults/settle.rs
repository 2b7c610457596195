//! `--wait` after a change of nodes: polls the status until the cluster has settled, and says who leads.

use crate::base::types::{NodeId, Term};
use crate::cli::run::wait::{self, Deadline};
use crate::cli::shared::target::{Peers, RunningCluster};
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::client::{cluster_status, takeover};
use crate::front::views::table;
use crate::model::wire::control::{ClusterStatus, NodeRow, NodeState};
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::visible::Visible;
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::harness::condition::{self, Comparisons};

const NO_MINORITY_LEADER: &str = "no node leads without a majority";

/// Waits until all running nodes follow one leader that stays; with `equal`, also until they have the same data. If the
/// nodes that can vote are no majority and the mode needs one, waits until none of them leads. Returns the leader.
pub(crate) async fn wait_until_settled(
    running: &RunningCluster,
    global: &GlobalArgs,
    limit: Deadline,
    equal: bool,
) -> Result<Option<NodeId>, CliError> {
    let first = running.status().await?;
    let store = running.store().await?;
    let store = &store;

    let comparisons = Comparisons::default();
    let unmet = async |status: &ClusterStatus| {
        let unmet = match store {
            StoreUnderTest::Other(_) => {
                unmet_engine_condition(status, store, equal, global, limit, &comparisons).await?
            }
            StoreUnderTest::BuiltIn => unmet_condition(status, equal).map(str::to_owned),
        };
        Ok(unmet)
    };
    let status = match wait::poll_until(first, global, &Peers::default(), limit, unmet).await {
        Err(error) if error.is_time_stopped() => {
            return Err(error.context("the change was made, but --wait has failed"));
        }
        polled => polled?,
    };

    let observed = ClusterObservation::of(&status, store);
    let leader = observed.settled_leader();

    if !global.json {
        if let Some(gone) = &status.lost.gone {
            let note = table::gone_entries(gone, &|command| global.format(command));
            out::note(global, &note);
        }

        let leader = leader.map(|leader| (&leader.id, leader.term));
        out::print(&describe_settled(&status, leader, Visible::of(store)))?;

        if leader.is_none()
            && store.is_built_in()
            && let Some(warning) =
                cluster_status::lost_disks_warning(&status, global.cluster_name())
        {
            out::note(global, &format!("note: {warning}"));
        }
    }
    Ok(leader.map(|leader| leader.id.clone()))
}

/// Says which node leads a settled cluster, or why none does.
fn describe_settled(
    status: &ClusterStatus,
    leader: Option<(&NodeId, Term)>,
    visible: Visible,
) -> String {
    let ClusterStatus { up, total, .. } = status;
    match leader {
        Some(_) if visible.sites => table::site_leaders(status),
        Some((leader, term)) => visible.leads(leader, term),
        None if *up == 0 => "no node is up".to_owned(),
        None if !visible.roles || status.leader.is_some() => {
            format!("{up} of {total} nodes are up")
        }
        None if 2 * up > *total => {
            format!("no leader: {up} of {total} nodes are up, but too few of them can vote")
        }
        None => format!("no leader: only {up} of {total} nodes are up, which is no majority"),
    }
}

/// Returns the first condition of a settled cluster that does not hold.
fn unmet_condition(status: &ClusterStatus, equal: bool) -> Option<&'static str> {
    if status.up == 0 {
        return None;
    }

    // A minority elects no leader, so it has settled once its old leader has stepped down.
    let has_majority = 2 * status.up > status.total;
    if cluster_status::needs_majority_to_lead(status) && !has_majority {
        return status.leader.is_some().then_some(NO_MINORITY_LEADER);
    }

    // A node that has lost its disk votes again only after a leader has brought it up to date.
    let are_all_observed = status
        .nodes
        .iter()
        .all(|row| row.state != NodeState::Silent);
    if status.leader.is_none() && are_all_observed && !cluster_status::has_enough_voters(status) {
        return None;
    }

    let observed = ClusterObservation::from(status);
    if observed.settled_leader().is_none() {
        Some(condition::ONE_LEADER)
    } else if takeover::successor(status).is_some() {
        Some(condition::HIGHEST_ID_LEADS)
    } else if equal && !observed.has_equal_logs() {
        Some(condition::EQUAL_DATA)
    } else if equal && cluster_status::is_any_catching_up(status) {
        Some("all nodes that lost their disks have caught up")
    } else {
        None
    }
}

/// The same for an engine, whose processes take a while to answer after their start.
async fn unmet_engine_condition(
    status: &ClusterStatus,
    store: &StoreUnderTest,
    equal: bool,
    global: &GlobalArgs,
    limit: Deadline,
    comparisons: &Comparisons,
) -> Result<Option<String>, CliError> {
    let is_starting = |row: &NodeRow| {
        let has_ended = row.crash.is_some() || row.cannot_start.is_some();
        matches!(row.state, NodeState::Down | NodeState::Silent) && !has_ended
    };
    if status.nodes.iter().any(is_starting) {
        return Ok(Some("all running nodes answer".to_owned()));
    }

    // Without a majority, do not wait for a new leader. In a linearizable store, wait until the old one steps down.
    let has_sites = store.subject().has_sites();
    let has_majority = 2 * status.up > status.total;
    if status.up == 0 || (!has_majority && !has_sites) {
        let is_linearizable = store.promise().is_some_and(|promise| promise.linearizable);
        let steps_down = is_linearizable && status.leader.is_some();
        return Ok(steps_down.then(|| NO_MINORITY_LEADER.to_owned()));
    }

    if !ClusterObservation::of(status, store).agrees_on_leader() {
        let unmet = if has_sites {
            condition::SITE_LEADERS
        } else {
            condition::ONE_LEADER
        };
        return Ok(Some(unmet.to_owned()));
    }

    // Comparing the data requires a client for the store.
    if !equal || store.client().is_none() {
        return Ok(None);
    }

    let unmet = condition::EQUAL_DATA.to_owned();
    match wait::compare(status, store, global, limit, comparisons).await? {
        Some(Ok(is_equal)) => Ok((!is_equal).then_some(unmet)),
        Some(Err(why)) => Ok(Some(condition::with_cause(unmet, Some(&why)))),
        None => {
            out::note(global, &format!("note: {}", condition::NOT_COMPARED));
            Ok(None)
        }
    }
}
