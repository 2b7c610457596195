//! The status of a cluster, built from the status of each node.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, TryStreamExt, stream};

use crate::base::event::event_text::split_crash;
use crate::base::shell::{self, CommandLine};
use crate::base::text::join;
use crate::base::types::{ClusterId, Election, LeaderTerm, Mode, NodeId, Replication};
use crate::client::data::{DataClient, Forbidden, RequestError};
use crate::model::host::DesiredState;
use crate::model::wire::control::{
    ClusterInfoBrief, ClusterStatus, LostTotals, ModeInfo, NodeRow, NodeState, STATUS_VERSION,
};
use crate::model::wire::data::NodeStatus;
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::visible::Visible;

/// How many nodes are queried at the same time.
const MAX_CONCURRENT: usize = 64;

/// Queries the status of every node. Returns the rows in the given order.
pub(crate) async fn query_nodes(client: &DataClient, nodes: Vec<DesiredState>) -> Vec<NodeRow> {
    query_unless(|_| false, client, nodes).await
}

/// For nodes that another user may have started. Fails with the URL of the first one that does not serve us, because
/// its row would call it silent.
pub(crate) async fn query_foreign_nodes(
    client: &DataClient,
    nodes: Vec<DesiredState>,
) -> Result<Vec<NodeRow>, (String, Forbidden)> {
    let query = async |node: DesiredState| match client.status_unless_forbidden(&node.url).await {
        Ok(answer) => Ok(row(node, answer)),
        Err(forbidden) => Err((node.url, forbidden)),
    };

    let rows = stream::iter(nodes).map(query).buffered(MAX_CONCURRENT);
    rows.try_collect().await
}

/// For a step, which must not wait for the port of a dead node. On some systems, such a port is silent.
pub(crate) async fn query_living_nodes(
    client: &DataClient,
    nodes: Vec<DesiredState>,
) -> Vec<NodeRow> {
    query_unless(DesiredState::is_dead, client, nodes).await
}

async fn query_unless(
    is_dead: fn(&DesiredState) -> bool,
    client: &DataClient,
    nodes: Vec<DesiredState>,
) -> Vec<NodeRow> {
    let query = |node: DesiredState| async move {
        // A paused node would not answer before the timeout.
        let answer = if node.paused {
            Err(RequestError::OutcomeUnknown("it is paused".to_owned()))
        } else if is_dead(&node) {
            Err(RequestError::ConnectionRefused)
        } else {
            client.status(&node.url, false).await
        };
        row(node, answer)
    };
    stream::iter(nodes)
        .map(query)
        .buffered(MAX_CONCURRENT)
        .collect()
        .await
}

pub(crate) fn row(node: DesiredState, answer: Result<NodeStatus, RequestError>) -> NodeRow {
    let state = match &answer {
        Err(_) if node.paused => NodeState::Paused,
        Ok(_) => NodeState::Up,
        Err(_) if !node.alive => NodeState::Killed,
        Err(RequestError::ConnectionRefused) => NodeState::Down,
        Err(
            RequestError::OutcomeUnknown(_)
            | RequestError::UnexpectedResponse(_)
            | RequestError::Unavailable(_),
        ) => NodeState::Silent,
    };
    // A peer known only by its address gets the id from its answer.
    let id = match &answer {
        Ok(status) if node.id.is_address() => status.node_id.clone(),
        _ => node.id,
    };
    let since = Some(node.since).filter(|since| !since.is_empty());
    NodeRow {
        id,
        url: node.url,
        state,
        since,
        crash: node.crash,
        cannot_start: node.cannot_start,
        lag: None,
        answer: answer.ok(),
    }
}

/// Names a node that runs, or may run, and gives no status.
pub(crate) fn why_unobserved<'a>(
    mut rows: impl Iterator<Item = &'a NodeRow>,
    store: &StoreUnderTest,
) -> Option<String> {
    let row = rows.find(|row| is_unobserved(row, store))?;
    Some(format!("{} gives no status", row.id))
}

/// Whether a node runs, is not paused, and gives no status.
pub(crate) fn is_unobserved(row: &NodeRow, store: &StoreUnderTest) -> bool {
    // Only of its own processes does `cluster` know that they run although their ports refuse.
    let subject = store.subject();
    let has_processes = subject.is_behind_gateway() && !subject.has_operator();
    match row.state {
        NodeState::Silent => true,
        NodeState::Down => has_processes && row.crash.is_none() && row.cannot_start.is_none(),
        NodeState::Up | NodeState::Killed | NodeState::Paused => false,
    }
}

/// Builds the cluster's status from the rows of its nodes.
pub fn summarize(
    info: ClusterInfoBrief,
    store: &StoreUnderTest,
    mut rows: Vec<NodeRow>,
    lost: LostTotals,
    last_event: u64,
) -> ClusterStatus {
    let leader_term = leaders(&rows).into_iter().max();
    let leader = leader_term
        .as_ref()
        .map(|leader_term| leader_term.leader.clone());
    if let Some(leader) = &leader {
        add_lags(&mut rows, leader);
    }
    let mut status = ClusterStatus {
        version: STATUS_VERSION,
        info,
        leader,
        term: leader_term.map(|leader_term| leader_term.term),
        up: rows.iter().filter(|row| row.state == NodeState::Up).count(),
        total: rows.len(),
        nodes: rows,
        lost,
        last_event,
        ..ClusterStatus::default()
    };
    let cluster = status
        .info
        .pid
        .and(shell::unless_default(&status.info.name));
    status.warnings = warnings_of(&status, store, cluster);
    status
}

fn add_lags(rows: &mut [NodeRow], leader: &NodeId) {
    let leader = rows.iter().find(|row| row.id == *leader);
    let Some(leader) = leader.and_then(NodeRow::detail).cloned() else {
        return;
    };

    for row in rows {
        row.lag = row.detail().and_then(|detail| detail.lag_behind(&leader));
    }
}

fn leaders(rows: &[NodeRow]) -> Vec<LeaderTerm> {
    rows.iter()
        .filter_map(|row| row.answer.as_ref()?.leader_term())
        .collect()
}

pub(crate) fn leader_row(status: &ClusterStatus) -> Option<&NodeRow> {
    let leader = status.leader.as_ref()?;
    status.nodes.iter().find(|row| row.id == *leader)
}

fn mode(info: &ClusterInfoBrief) -> Option<Mode> {
    info.mode.as_ref().map(ModeInfo::mode)
}

/// Returns the election that the node itself reports.
pub(crate) fn election_of(row: &NodeRow) -> Option<Election> {
    let mode: Mode = row.detail()?.mode.parse().ok()?;
    Some(mode.election)
}

/// Whether the nodes are those of `--peers`, each in a process of its own.
pub(crate) fn runs_separately(status: &ClusterStatus) -> bool {
    status.info.pid.is_none()
}

/// Returns whether the nodes that answer are enough to elect a leader.
pub(crate) fn has_enough_voters(status: &ClusterStatus) -> bool {
    let election = status.info.mode.as_ref().map(|mode| mode.election);
    let can_vote = |row: &&NodeRow| {
        let is_recovering = row.detail().is_some_and(|detail| detail.recovering);
        let must_wait = is_recovering && election == Some(Election::Raft);
        row.answer.is_some() && !row.has_failed_disk() && !must_wait
    };

    let voters = status.voters().filter(can_vote).count();
    match election {
        Some(Election::LowestId) => voters > 0,
        Some(Election::Bully | Election::Raft) | None => 2 * voters > status.voters().count(),
    }
}

/// Whether a recovering node may be new. Without raft, `cluster node` cannot tell a first start from a lost disk, so
/// each node that starts empty is recovering.
pub(crate) fn may_be_new(status: &ClusterStatus, row: &NodeRow) -> bool {
    runs_separately(status) && election_of(row).is_some_and(|election| election != Election::Raft)
}

/// Returns the leader that the nodes of `--peers` follow, if none of the nodes that answer has its id.
fn absent_leader(status: &ClusterStatus) -> Option<&NodeId> {
    if !runs_separately(status) || status.leader.is_some() {
        return None;
    }

    let answers = status.nodes.iter().filter_map(|row| row.answer.as_ref());
    let mut followed = answers.filter_map(|answer| answer.leader_id.as_ref());
    followed.find(|id| !id.is_address() && status.nodes.iter().all(|row| row.id != **id))
}

/// Returns the leader if `--peers` certainly lacks it. A node that does not answer could be the leader.
pub(crate) fn unlisted_leader(status: &ClusterStatus) -> Option<&NodeId> {
    let are_all_named = status.nodes.iter().all(|row| !row.id.is_address());
    absent_leader(status).filter(|_| are_all_named)
}

/// Returns a warning if nodes answer, and none of them leads.
fn leader_warning(status: &ClusterStatus) -> Option<String> {
    if let Some(leader) = unlisted_leader(status) {
        return Some(format!(
            "the nodes follow {leader}, which is not in --peers; writes need its URL there"
        ));
    }
    if let Some(leader) = absent_leader(status) {
        return Some(format!(
            "the nodes follow {leader}, which does not answer or is not in --peers"
        ));
    }

    let is_leaderless = status.up > 0 && status.leader.is_none();
    is_leaderless
        .then(|| "there is no leader at present: writes are refused until there is one".to_owned())
}

/// Whether a leader steps down when it hears no majority.
pub(crate) fn needs_majority_to_lead(status: &ClusterStatus) -> bool {
    mode(&status.info).is_some_and(|mode| mode.election == Election::Raft)
}

/// Whether a node that lost its disk will recover without help. A leader without data recovers only once all other
/// nodes answer, because one of them may have data. Its followers wait with it.
pub(crate) fn is_any_catching_up(status: &ClusterStatus) -> bool {
    let is_recovering = |row: &NodeRow| row.detail().is_some_and(|detail| detail.recovering);
    let leader = leader_row(status);
    let answers = |row: &NodeRow| row.state == NodeState::Up && !row.has_failed_disk();
    let is_blocked = leader.is_some_and(is_recovering) && !status.members().all(answers);
    !is_blocked && status.nodes.iter().any(is_recovering)
}

/// Returns a warning if too few nodes answer for the mode.
fn majority_warning(mode: Mode, status: &ClusterStatus) -> Option<String> {
    let count = |state| status.voters().filter(|row| row.state == state).count();
    let up = count(NodeState::Up);
    let total = status.voters().count();

    // Of `--peers`, we cannot tell a dead node from one that we do not reach.
    let may_others_run = runs_separately(status) || count(NodeState::Silent) > 0;
    let has_majority = 2 * up > total;
    let consequence = match (mode.election, mode.replication) {
        (_, Replication::Sync) if up < total => {
            return Some(format!(
                "{up} of {total} nodes answer, but this mode acknowledges a write only when all nodes have it: no write is acknowledged"
            ));
        }
        _ if has_majority => return None,
        (Election::Raft, _) => "nothing is written until there is one",
        (_, Replication::Quorum | Replication::Sync) => {
            "no write is acknowledged until there is one"
        }
        (Election::Bully, Replication::Async) if status.leader.is_none() => {
            "no node can be elected until there is one"
        }
        (Election::Bully, Replication::Async) => {
            "the current leader remains, but no other node can be elected"
        }
        (Election::LowestId, Replication::Async) if may_others_run => {
            "no quorum is required, so the unreachable nodes may have their own leader"
        }
        (Election::LowestId, Replication::Async) if up == 1 => {
            "no quorum is required; writes are not replicated"
        }
        (Election::LowestId, Replication::Async) => {
            "no quorum is required; writes are replicated only among these nodes"
        }
    };
    Some(format!(
        "{up} of {total} nodes answer, no majority: {consequence}"
    ))
}

/// Returns a warning if the leader's entries have not arrived for long, although enough nodes answer.
fn blocked_leader(mode: Mode, status: &ClusterStatus, cluster: Option<&str>) -> Option<String> {
    let row = leader_row(status)?;
    let seconds = row.detail()?.blocked_ms? / 1000;
    let (problem, whom) = match mode.replication {
        Replication::Async => ("replicated", "any other node"),
        Replication::Quorum | Replication::Sync => ("committed", "enough nodes"),
    };
    let faults = CommandLine::new("faults").in_cluster(cluster);
    let advice = match status.info.pid {
        Some(_) => format!("; check the active faults: {faults}"),
        None => String::new(),
    };
    Some(format!(
        "{} leads but has {problem} nothing for {seconds} s: its log entries do not reach {whom}{advice}",
        row.id
    ))
}

/// Returns all warnings: first those about single nodes, then their consequences for the cluster. Their commands
/// name `cluster`.
pub(crate) fn warnings_of(
    status: &ClusterStatus,
    store: &StoreUnderTest,
    cluster: Option<&str>,
) -> Vec<String> {
    match store {
        StoreUnderTest::Other(_) => engine_warnings(status, store, cluster),
        StoreUnderTest::BuiltIn => warnings(status, cluster),
    }
}

fn engine_warnings(
    status: &ClusterStatus,
    store: &StoreUnderTest,
    cluster: Option<&str>,
) -> Vec<String> {
    let visible = Visible::of(store);
    let mut warnings = broken_nodes(&status.nodes, "is down", cluster);
    if visible.sites {
        warnings.extend(
            store
                .sites()
                .iter()
                .filter_map(|site| site_warning(status, site)),
        );
        return warnings;
    }
    warnings.extend(rival_leaders(status, store));
    let (up, total) = (status.up, status.total);
    if visible.roles && up > 0 {
        if status.leader.is_none() {
            warnings.push("none of the nodes that answer leads at present".to_owned());
        }
        if 2 * up <= total {
            warnings.push(format!("{up} of {total} nodes answer, no majority"));
        }
    }
    warnings.extend_from_slice(store.program_warnings());
    let bypasses = store.bypasses().iter();
    warnings
        .extend(bypasses.map(|bypass| format!("faults cannot reach the whole cluster: {bypass}")));
    warnings
}

/// Returns a warning if several nodes lead where only one should, and says what that means for writes.
pub(crate) fn rival_leaders(status: &ClusterStatus, store: &StoreUnderTest) -> Option<String> {
    let visible = Visible::of(store);
    let leaders = leaders(&status.nodes);
    if visible.sites {
        let count_leaders = |site: &[NodeId]| {
            leaders
                .iter()
                .filter(|one| site.contains(&one.leader))
                .count()
        };
        let split = store.sites().iter().find(|site| count_leaders(site) > 1)?;
        return site_warning(status, split);
    }
    if leaders.len() < 2 {
        return None;
    }

    let replication = mode(&status.info).map(|mode| mode.replication);
    let consequence = match (store.promise(), replication) {
        (Some(promise), _) if promise.no_lost_acks => "",
        (Some(_), _) | (None, None) => "; writes to all but one of them may be lost",
        (None, Some(Replication::Async)) => "; writes to all but one of them will be lost",
        (None, Some(Replication::Quorum)) => {
            "; only one that reaches a majority acknowledges writes"
        }
        (None, Some(Replication::Sync)) => "; none of them acknowledges writes",
    };

    let names = leaders
        .iter()
        .map(|one| visible.leader(&one.leader, one.term));
    Some(format!(
        "{} nodes claim to lead: {}{consequence}",
        leaders.len(),
        join(names, ", ")
    ))
}

/// Returns a warning unless the site has one leader, or no running node.
fn site_warning(status: &ClusterStatus, site: &[NodeId]) -> Option<String> {
    let rows = status.nodes.iter().filter(|row| site.contains(&row.id));
    let answers: Vec<&NodeStatus> = rows.filter_map(|row| row.answer.as_ref()).collect();
    let leaders = answers
        .iter()
        .filter(|answer| answer.leader_term().is_some());
    let leaders: Vec<&str> = leaders.map(|answer| answer.node_id.as_str()).collect();
    let first = &answers.first()?.node_id;
    match leaders.len() {
        0 => Some(format!(
            "the site of {first} has no leader at present, and refuses writes"
        )),
        1 => None,
        _ => Some(format!(
            "a site is split: {} each lead a part of it, and accept writes",
            leaders.join(", ")
        )),
    }
}

fn warnings(status: &ClusterStatus, cluster: Option<&str>) -> Vec<String> {
    let (rows, leader, mode) = (&status.nodes, &status.leader, mode(&status.info));
    let mut warnings = broken_nodes(rows, "crashed, which is a bug of this program", cluster);
    let mixed_clusters = mixed_clusters(rows);
    if mixed_clusters.is_none() {
        warnings.extend(rival_leaders(status, &StoreUnderTest::BuiltIn));
    }
    let voters: Vec<&NodeRow> = status.voters().collect();
    let is_up = |row: &&&NodeRow| row.state == NodeState::Up;
    let (up, total) = (voters.iter().filter(is_up).count(), voters.len());
    warnings.extend(leader_warning(status));
    match mode {
        Some(mode) if up > 0 => warnings.extend(
            majority_warning(mode, status).or_else(|| blocked_leader(mode, status, cluster)),
        ),
        None if up > 0 && 2 * up <= total => {
            warnings.push(format!("{up} of {total} nodes answer, no majority"));
        }
        _ => {}
    }
    let members = leader_row(status).and_then(NodeRow::detail).into_iter();
    let members = members.flat_map(|detail| &detail.members);
    for member in members.filter(|member| member.falls_behind) {
        warnings.push(format!(
            "{} gets one snapshot after another: clients write more than it can receive",
            member.id
        ));
    }
    let modes = rows.iter().filter_map(NodeRow::detail);
    let modes: BTreeSet<&str> = modes.map(|detail| detail.mode.as_str()).collect();
    if modes.len() > 1 {
        warnings.push(format!(
            "the nodes run in different modes and reject each other's messages: {}",
            join(modes, "; ")
        ));
    }
    warnings.extend(mixed_clusters);
    let needs_votes = mode.is_none_or(|mode| mode.election == Election::Raft);
    let is_recovering = |row: &&NodeRow| row.detail().is_some_and(|detail| detail.recovering);
    for row in rows.iter().filter(is_recovering) {
        let consequence = match needs_votes && !may_be_new(status, row) {
            true => "it does not vote until it has caught up",
            false if leader.as_ref() == Some(&row.id) => {
                "it is the leader because no node with data is reachable; when one returns, the writes accepted until then are lost"
            }
            false => "it does not lead nodes with data until it has caught up",
        };
        let cause = if may_be_new(status, row) {
            "starts empty"
        } else {
            "lost its disk"
        };
        warnings.push(format!("{} {cause}: {consequence}", row.id));
    }
    warnings.extend(lost_disks_warning(status, cluster));
    warnings
}

/// Returns a warning if so many voters have lost their disks that no majority can vote.
pub(crate) fn lost_disks_warning(status: &ClusterStatus, cluster: Option<&str>) -> Option<String> {
    let voters: Vec<&NodeRow> = status.voters().collect();
    let has_data = |row: &&&NodeRow| {
        let detail = row.detail();
        detail.is_some_and(|detail| !detail.recovering && detail.disk.is_none())
    };

    let needs_votes = mode(&status.info).is_none_or(|mode| mode.election == Election::Raft);
    if !needs_votes || 2 * voters.iter().filter(has_data).count() > voters.len() {
        return None;
    }

    // The nodes of `--peers` run by themselves, and the other commands do not reach them. Those that do not run have
    // only an address, so they are not found among the members.
    match status.info.pid {
        Some(_) => force_voter_hint(&voters, false, cluster),
        None => force_voter_hint(&Vec::from_iter(&status.nodes), true, None),
    }
}

/// Returns a warning if the nodes have the data of different clusters.
fn mixed_clusters(rows: &[NodeRow]) -> Option<String> {
    let mut clusters: BTreeMap<ClusterId, Vec<&str>> = BTreeMap::new();
    for row in rows {
        if let Some(cluster) = row.detail().and_then(|detail| detail.cluster) {
            clusters.entry(cluster).or_default().push(row.id.as_str());
        }
    }
    let groups = clusters
        .iter()
        .map(|(cluster, ids)| format!("{} ({cluster})", ids.join(", ")));
    let groups: Vec<String> = groups.collect();
    (groups.len() > 1).then(|| {
        format!(
            "the nodes have the data of different clusters and refuse each other: {}; \
            start each node with the data directory that it had",
            groups.join("; ")
        )
    })
}

/// Returns the problems of single nodes. Each node appears once, with the cause if it is known, and otherwise with the
/// symptom. `ended` describes a node that stopped by itself.
fn broken_nodes(rows: &[NodeRow], ended: &str, cluster: Option<&str>) -> Vec<String> {
    let mut warnings = Vec::new();
    let mut unexplained: BTreeMap<[&str; 2], Vec<&str>> = BTreeMap::new();
    for row in rows {
        let id = &row.id;
        let disk = row.detail().and_then(|detail| detail.disk.as_ref());
        // For one node and for several.
        let symptom = match row.state {
            NodeState::Silent => Some(["should run but did not answer in time"; 2]),
            NodeState::Down => Some([
                "should run but its port refuses",
                "should run but their ports refuse",
            ]),
            NodeState::Up | NodeState::Killed | NodeState::Paused => None,
        };
        if let Some(why) = &row.cannot_start {
            warnings.push(format!("{id} cannot start: {why}"));
        } else if let Some(why) = &row.crash {
            let revive = CommandLine::new("revive").in_cluster(cluster).operand(id);
            let (why, last_lines) = split_crash(why);
            warnings.push(format!(
                "{id} {ended}: {why}; start it again: {revive}{last_lines}"
            ));
        } else if let Some(why) = disk {
            warnings.push(format!("{id}: its disk failed, it takes no part: {why}"));
        } else if let Some(symptom) = symptom {
            unexplained.entry(symptom).or_default().push(id.as_str());
        }
    }
    for (symptom, ids) in unexplained {
        let symptom = symptom[usize::from(ids.len() > 1)];
        warnings.push(format!("{} {symptom}", ids.join(", ")));
    }
    warnings
}

/// What probably gives the cluster a leader.
pub(crate) enum Remedy {
    Revive,
    Resume,
    Heal,
}

impl Remedy {
    pub(crate) fn find(status: &ClusterStatus) -> Option<Remedy> {
        Remedy::to_reach(status.total / 2 + 1, status)
    }

    /// Like [`find`](Self::find), but `sync` needs all nodes.
    pub(crate) fn for_writes(status: &ClusterStatus) -> Option<Remedy> {
        if mode(&status.info).is_some_and(|mode| mode.replication == Replication::Sync) {
            return Remedy::to_reach(status.total, status);
        }
        Remedy::find(status)
    }

    fn to_reach(needed_nodes: usize, status: &ClusterStatus) -> Option<Remedy> {
        let count = |state| status.nodes.iter().filter(|row| row.state == state).count();
        let (up, paused, killed) = (
            status.up,
            count(NodeState::Paused),
            count(NodeState::Killed),
        );
        if killed > 0 && up + paused < needed_nodes {
            Some(Remedy::Revive)
        } else if paused > 0 && up < needed_nodes {
            Some(Remedy::Resume)
        } else if !status.faults.is_empty() {
            Some(Remedy::Heal)
        } else {
            None
        }
    }

    /// Returns its purpose and its command.
    pub(crate) fn advice(self) -> (&'static str, CommandLine) {
        match self {
            Remedy::Revive => (
                "start the killed nodes again",
                CommandLine::new("revive").arg("all"),
            ),
            Remedy::Resume => (
                "resume the paused nodes",
                CommandLine::new("resume").arg("all"),
            ),
            Remedy::Heal => ("heal the active faults", CommandLine::new("heal")),
        }
    }
}

/// Says what to do when a raft cluster has no majority because some of its `voters` lost their disks.
fn force_voter_hint(
    voters: &[&NodeRow],
    run_separately: bool,
    cluster: Option<&str>,
) -> Option<String> {
    let recovering = voters.iter().filter_map(|row| {
        let detail = row.detail()?;
        detail.recovering.then_some((detail.last_index, &row.id))
    });
    // The recovering node with the most data, and among equals the first.
    let (_, best) = recovering.rev().max_by_key(|(last, _)| *last)?;
    let ids = |is_selected: fn(&NodeRow) -> bool| -> Vec<&str> {
        let selected = voters.iter().filter(|row| is_selected(row));
        selected.map(|row| row.id.as_str()).collect()
    };
    let dead = ids(|row| matches!(row.state, NodeState::Killed | NodeState::Down));
    let begin = |name| CommandLine::new(name).in_cluster(cluster);
    let (restart, force) = match run_separately {
        true => (
            format!("a restart of {}", dead.join(" ")),
            format!("a restart of {best} with --bootstrap"),
        ),
        false => (
            begin("revive").operands(&dead).to_string(),
            begin("revive").operand(best).arg("--bootstrap").to_string(),
        ),
    };
    let command = format!(
        "{force} lets this one vote; writes that only lost disks held are then gone for good"
    );
    let problem = "too few nodes can use their data, so no write is accepted";
    // The data of these nodes is only out of reach.
    let paused = ids(|row| row.state == NodeState::Paused);
    if !paused.is_empty() {
        return Some(format!("{problem}: {}", begin("resume").operands(paused)));
    }
    let failed = ids(|row| row.has_failed_disk() && !row.detail().is_some_and(|d| d.recovering));
    if !failed.is_empty() {
        return Some(format!(
            "{problem}: make the disk of {} work again (if a fault prevents that: {})",
            failed.join(" and "),
            begin("heal")
        ));
    }
    Some(match dead.as_slice() {
        [] => format!("{problem}: {command}"),
        _ => {
            format!("{problem}: {restart} may bring their data back; only if it cannot: {command}")
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::types::{EntryId, Role};
    use crate::model::wire::data::{MemberState, NodeDetail, NodeStatus};
    use crate::replica::protocol::log::LeaderEpoch;

    const RAFT: Mode = Mode::RAFT;

    const LOWEST_ID: Mode = Mode {
        election: Election::LowestId,
        replication: Replication::Async,
    };

    fn dead(n: usize) -> NodeRow {
        NodeRow {
            id: NodeId::nth(n),
            url: String::new(),
            state: NodeState::Killed,
            since: None,
            crash: None,
            cannot_start: None,
            lag: None,
            answer: None,
        }
    }

    /// Returns a node that knows `members` and has a log up to `last`. Without a log it is recovering.
    fn up(n: usize, members: usize, last: u64) -> NodeRow {
        let member = |n| MemberState {
            id: NodeId::nth(n),
            voter: true,
            match_index: None,
            missing: None,
            snapshot: false,
            falls_behind: false,
        };
        let last_entry = (last > 0).then(|| EntryId {
            index: last,
            term: 1,
            leader: NodeId::nth(1),
            incarnation: 1,
        });
        let detail = NodeDetail {
            mode: String::new(),
            last_entry,
            last_index: last,
            commit_index: last,
            applied_index: last,
            compacted_index: 0,
            snapshot_index: 0,
            voted_for: None,
            recovering: last == 0,
            cluster: None,
            disk: None,
            syncs: 0,
            received: 0,
            members: (1..=members).map(member).collect(),
            heard_ago_ms: None,
            blocked_ms: None,
            program: String::new(),
            epochs: Vec::new(),
        };
        NodeRow {
            state: NodeState::Up,
            answer: Some(NodeStatus {
                node_id: NodeId::nth(n),
                role: Role::Follower,
                term: 1,
                leader_id: None,
                total_keys: 0,
                keys: None,
                detail: Some(detail),
            }),
            ..dead(n)
        }
    }

    /// Returns a log that ends at `last`. Each epoch is its first index, its term and its leader.
    fn log(epochs: &[(u64, u64, usize)], last: u64) -> NodeDetail {
        let epoch = |&(first, term, leader): &(u64, u64, usize)| LeaderEpoch {
            first,
            term,
            leader: NodeId::nth(leader),
            incarnation: 1,
        };

        NodeDetail {
            epochs: epochs.iter().map(epoch).collect(),
            ..up(1, 3, last).detail().expect("an answer").clone()
        }
    }

    #[test]
    fn lag_counts_the_entries_of_the_leader_that_a_node_lacks() {
        let leader = log(&[(1, 1, 1), (4, 3, 2)], 6);
        let lag = |epochs, last| log(epochs, last).lag_behind(&leader);

        assert_eq!(leader.lag_behind(&leader), Some(0));
        assert_eq!(lag(&[], 0), Some(6));
        assert_eq!(lag(&[(1, 1, 1)], 2), Some(4));

        // Entries of a deposed leader, of an unknown term, and of a second leader of term 1.
        assert_eq!(lag(&[(1, 1, 1)], 9), Some(3));
        assert_eq!(lag(&[(1, 1, 1), (3, 2, 3)], 6), Some(4));
        assert_eq!(lag(&[(1, 1, 3)], 6), Some(6));
    }

    #[test]
    fn lag_is_unknown_if_the_logs_part_before_the_listed_epochs() {
        let leader = log(&[(500, 200, 2)], 600);
        let lag = |epochs, last| log(epochs, last).lag_behind(&leader);

        assert_eq!(lag(&[(1, 1, 1)], 2), None);
        assert_eq!(lag(&[(500, 200, 2)], 590), Some(10));
        assert_eq!(lag(&[], 0), Some(600));
    }

    fn status(mode: Mode, rows: Vec<NodeRow>) -> ClusterStatus {
        let info = ClusterInfoBrief {
            program: String::new(),
            name: String::new(),
            pid: Some(1),
            started_at: None,
            mode: Some(ModeInfo {
                election: mode.election,
                replication: mode.replication,
                promise: String::new(),
            }),
            storage: None,
        };
        summarize(
            info,
            &StoreUnderTest::BuiltIn,
            rows,
            LostTotals::default(),
            0,
        )
    }

    #[test]
    fn node_that_is_no_member_does_not_hide_the_need_for_bootstrap() {
        // Node-1 has its data, and node-2 and node-3 lost their disks. Node-4 and node-5 were added and never joined.
        let rows = vec![
            up(1, 3, 7),
            up(2, 3, 0),
            up(3, 3, 0),
            up(4, 3, 5),
            up(5, 3, 5),
        ];
        let mut status = status(RAFT, rows);
        let hint = status.warnings.join("\n");
        assert!(hint.contains("cluster revive node-2 --bootstrap"), "{hint}");
        // No other command reaches nodes that run by themselves.
        status.info.pid = None;
        let hint = warnings(&status, None).join("\n");
        assert!(
            hint.contains("a restart of node-2 with --bootstrap"),
            "{hint}"
        );
        assert!(!hint.contains("cluster revive"), "{hint}");
        // A node that is down may have the data. `--peers` knows only its address.
        status.nodes[3].id = "http://127.0.0.1:4004".parse().expect("an id");
        status.nodes[3].state = NodeState::Down;
        let hint = warnings(&status, None).join("\n");
        let first = "a restart of http://127.0.0.1:4004 may bring their data back";
        assert!(hint.contains(first), "{hint}");
    }

    #[test]
    fn leader_whose_entries_do_not_arrive_is_named_if_enough_nodes_answer() {
        let warnings = |mode, others: [NodeRow; 2]| {
            let mut leader = up(1, 3, 7);
            let answer = leader.answer.as_mut().expect("it answers");
            answer.role = Role::Leader;
            answer.detail.as_mut().expect("our program").blocked_ms = Some(5400);
            let [second, third] = others;
            status(mode, vec![leader, second, third]).warnings
        };
        let named = warnings(RAFT, [up(2, 3, 6), dead(3)]);
        assert!(
            named[0].contains("node-1 leads but has committed nothing for 5 s"),
            "{named:?}"
        );
        let named = warnings(LOWEST_ID, [up(2, 3, 6), dead(3)]);
        assert!(
            named[0].contains("node-1 leads but has replicated nothing for 5 s"),
            "{named:?}"
        );
        let explained = warnings(RAFT, [dead(2), dead(3)]);
        assert!(
            !explained.join(" ").contains("committed nothing"),
            "{explained:?}"
        );
    }

    #[test]
    fn hint_for_a_full_disk_is_to_repair_it() {
        let mut full = up(1, 3, 7);
        let answer = full
            .answer
            .as_mut()
            .and_then(|answer| answer.detail.as_mut());
        answer.expect("it answers").disk = Some("no space left".to_owned());
        let warnings = status(RAFT, vec![full, up(2, 3, 7), up(3, 3, 0)]).warnings;
        let warnings = warnings.join("\n");
        assert!(
            warnings.contains("make the disk of node-1 work"),
            "{warnings}"
        );
        assert!(!warnings.contains("--bootstrap"), "{warnings}");
    }

    #[test]
    fn leader_without_data_does_not_recover_while_a_node_is_dead() {
        let mut leader = up(2, 3, 0);
        if let Some(answer) = &mut leader.answer {
            answer.role = Role::Leader;
        }
        let with_third = |third| status(LOWEST_ID, vec![up(1, 3, 0), leader.clone(), third]);
        assert!(!is_any_catching_up(&with_third(dead(3))));
        assert!(is_any_catching_up(&with_third(up(3, 3, 0))));
    }

    #[test]
    fn nodes_of_different_clusters_are_named_and_their_leaders_are_no_rivals() {
        let node = |n, cluster| {
            let mut row = up(n, 3, 7);
            let answer = row.answer.as_mut().expect("it answers");
            answer.role = Role::Leader;
            answer.detail.as_mut().expect("our program").cluster = cluster;
            row
        };
        let rows = vec![node(1, Some(5)), node(2, None), node(3, Some(9))];
        let warnings = status(LOWEST_ID, rows).warnings.join("\n");
        assert!(
            warnings.contains("different clusters and refuse each other: node-1 (5); node-3 (9)"),
            "{warnings}"
        );
        assert!(!warnings.contains("claim to lead"), "{warnings}");
    }

    #[test]
    fn several_silent_nodes_take_a_plural() {
        let down = |n| NodeRow {
            state: NodeState::Down,
            ..dead(n)
        };
        let warnings = |rows| status(RAFT, rows).warnings.remove(0);
        assert_eq!(
            warnings(vec![down(1)]),
            "node-1 should run but its port refuses"
        );
        let both = "node-1, node-2 should run but their ports refuse";
        assert_eq!(warnings(vec![down(1), down(2)]), both);
    }
}
