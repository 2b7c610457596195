//! Finds the node to which a write is sent: the node that says it leads, or the node that a follower names as leader,
//! otherwise one node after the other. A paused node accepts a write but does not answer, which leaves the outcome
//! unknown. So it is tried only if no other node answers.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, sleep, timeout_at};

use crate::base::error_code::ErrorCode;
use crate::base::text::clean;
use crate::base::types::{Index, Role, Term};
use crate::cli::shared::target::{NODE_TIMEOUT, Peers, ROLES_HINT, unknown_node};
use crate::cli::shared::time_watch::TimeWatch;
use crate::cli::shared::{CliError, GlobalArgs, out, target};
use crate::client::data::RequestError;
use crate::model::faults::target::Target;
use crate::model::wire::control::{NodeAddress, NodeState};
use crate::model::wire::data::{NodeDetail, NodeStatus};
use crate::model::wire::time::TimePace;

/// Pause before all nodes are asked again while there is no leader.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// How long the nodes may take to answer once a follower has answered. The answer of a leader ends the wait earlier.
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);

/// How long to wait for more answers after that of a leader. A partition can cause two leaders. The one with the
/// greatest term should then be found every time: an older one may be unable to commit anything.
const LEADER_GRACE: Duration = Duration::from_millis(100);

/// How long a read waits for a new leader to apply its log.
const APPLY_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct LeaderFinder<'a> {
    nodes: &'a [NodeAddress],
    /// The nodes still to be tried before all nodes are asked for their status again.
    untried: Vec<NodeAddress>,
    hint: Option<NodeAddress>,
}

impl<'a> LeaderFinder<'a> {
    /// Searches among `nodes`, beginning with `first` if it is given.
    pub(crate) fn new(nodes: &'a [NodeAddress], first: Option<&NodeAddress>) -> LeaderFinder<'a> {
        LeaderFinder {
            nodes,
            untried: Vec::new(),
            hint: first.cloned(),
        }
    }

    /// Returns the next node to try, or `None` if a node is silent and no node answers within `timeout`. Then the write
    /// must not be sent: a suspended cluster would execute it when it continues.
    pub(crate) async fn next_node(
        &mut self,
        timeout: Duration,
        time: &TimeWatch<'_>,
    ) -> Result<Option<NodeAddress>, CliError> {
        if let Some(hint) = self.hint.take() {
            return Ok(Some(hint));
        }
        if self.untried.is_empty() {
            let answers = NodeAnswers::query(self.nodes, timeout).await?;
            if answers.has_silent_node
                && answers.leader.is_some()
                && let Some(leader) = in_stopped_time(self.nodes, &Target::Leader, time).await
            {
                return Ok(Some(leader));
            }

            self.untried = match answers.leader {
                Some((leader, _)) => vec![leader],
                None if !answers.responding.is_empty() => {
                    answers.responding.into_iter().map(|(n, _)| n).collect()
                }
                None if answers.has_silent_node => return Ok(None),
                None => self.nodes.to_vec(),
            };
        }
        Ok(Some(self.untried.remove(0)))
    }

    /// Notes that the last node did not accept the write, and which leader it named.
    pub(crate) fn rejected(&mut self, leader: Option<&str>) {
        let mut nodes = self.nodes.iter();
        self.hint = nodes.find(|node| Some(node.id.as_str()) == leader).cloned();
    }

    /// Sleeps if all nodes have been tried.
    pub(crate) async fn pause(&self) {
        if self.hint.is_none() && self.untried.is_empty() {
            sleep(RETRY_PAUSE).await;
        }
    }
}

async fn in_stopped_time(
    nodes: &[NodeAddress],
    role: &Target,
    time: &TimeWatch<'_>,
) -> Option<NodeAddress> {
    let id = time.resolve_if_stopped(role).await?;
    nodes.iter().find(|node| node.id == id).cloned()
}

/// Finds a node by its name, its URL, or the role `leader`, `follower` or `random`.
pub(crate) async fn named(
    nodes: &[NodeAddress],
    name: &str,
    time: &TimeWatch<'_>,
) -> Result<NodeAddress, CliError> {
    let mut all = nodes.iter();
    if let Some(node) = all.find(|node| node.id.as_str() == name || node.url == name) {
        return Ok(node.clone());
    }
    if let Some(role) = Target::role(name)
        && let Some(node) = in_stopped_time(nodes, &role, time).await
    {
        return Ok(node);
    }

    let found = match Target::role(name) {
        Some(Target::Leader) => NodeAnswers::query(nodes, NODE_TIMEOUT)
            .await?
            .leader
            .map(|(node, _)| node),
        Some(Target::Follower) => follower(nodes).await?,
        Some(Target::Random) => NodeAnswers::query(nodes, NODE_TIMEOUT).await?.random(),
        _ => return Err(unknown_node(name, nodes.iter().map(|node| &node.id)).hint(ROLES_HINT)),
    };
    found.ok_or_else(|| no_node_with_role(name))
}

pub(crate) fn no_node_with_role(role: &str) -> CliError {
    let message = match role {
        "random" => "no node answers".to_owned(),
        role => format!("no node that answers is a {role}"),
    };

    CliError::new(ErrorCode::NoSuchNode, message).see_status()
}

/// Says what has become of the `leader` that a follower has named. A follower notices its death only after a timeout.
pub(super) async fn describe_named(leader: &str, global: &GlobalArgs, peers: &Peers) -> String {
    let status = target::status(global, peers).await;
    let mut rows = status.iter().flat_map(|status| &status.nodes);
    let Some(row) = rows.find(|row| row.id.as_str() == leader) else {
        return format!("{leader} leads");
    };

    let has_other_role = |answer: &NodeStatus| answer.role != Role::Leader;
    let fate = match row.state {
        NodeState::Killed => "was killed",
        NodeState::Down => "is not running",
        NodeState::Paused => "is paused",
        NodeState::Up if row.answer.as_ref().is_some_and(has_other_role) => "no longer leads",
        NodeState::Up | NodeState::Silent => return format!("{leader} leads"),
    };
    format!("its last leader, {leader}, {fate}")
}

/// Waits until a new leader has applied what earlier leaders left in its log. Warns if that takes long, because a read may
/// then miss acknowledged writes.
pub(crate) async fn await_applied_log(
    leader: &NodeAddress,
    status: &NodeStatus,
    time: &TimeWatch<'_>,
) -> Result<(), CliError> {
    let is_doubtful =
        |detail: &NodeDetail| detail.recovering || detail.applied_index < detail.last_index;
    if !status.detail.as_ref().is_some_and(is_doubtful) {
        return Ok(());
    }

    let client = target::data_client(APPLY_TIMEOUT)?;
    let deadline = Instant::now() + APPLY_TIMEOUT;

    // After any other error, the read itself says what is wrong.
    while let Err(RequestError::Unavailable(why)) = client.check_complete_leader(&leader.url).await
    {
        if Instant::now() >= deadline || time.state().await.pace == TimePace::Stopped {
            let node = &status.node_id;
            out::warn(&format!(
                "warning: {node} may lack acknowledged writes: {}",
                clean(&why)
            ));
            break;
        }
        sleep(RETRY_PAUSE).await;
    }
    Ok(())
}

/// Returns the first follower that answers.
async fn follower(nodes: &[NodeAddress]) -> Result<Option<NodeAddress>, CliError> {
    let client = target::data_client(NODE_TIMEOUT)?;
    let ask = async |at: usize| {
        let status = client.status(&nodes[at].url, false).await.ok()?;
        (status.role == Role::Follower).then(|| nodes[at].clone())
    };
    let mut requests: FuturesUnordered<_> = (0..nodes.len()).map(ask).collect();
    while let Some(answer) = requests.next().await {
        if answer.is_some() {
            return Ok(answer);
        }
    }
    Ok(None)
}

/// The answers of all nodes to a status request. All nodes are asked at once, so a silent node does not delay the
/// others.
#[derive(Default)]
pub(crate) struct NodeAnswers {
    /// The node that leads the greatest term.
    pub(crate) leader: Option<(NodeAddress, NodeStatus)>,
    /// All other nodes that answer. The status is missing if a node's answer cannot be read.
    pub(crate) responding: Vec<(NodeAddress, Option<NodeStatus>)>,
    /// Whether a node neither answered nor refused the connection.
    pub(crate) has_silent_node: bool,
}

impl NodeAnswers {
    /// Returns one of the nodes that answer.
    fn random(self) -> Option<NodeAddress> {
        let others = self.responding.into_iter().map(|(node, _)| node);
        let mut nodes: Vec<_> = others.chain(self.leader.map(|(node, _)| node)).collect();
        let position = (getrandom::u32().unwrap_or_default() as usize).checked_rem(nodes.len())?;
        Some(nodes.swap_remove(position))
    }

    /// Returns the node with the most complete data among those that answer and do not lead.
    pub(crate) fn most_complete(self) -> Option<(NodeAddress, NodeStatus)> {
        let answers = self.responding.into_iter();
        let answers = answers.filter_map(|(node, status)| Some((node, status?)));
        answers.reduce(
            |best, next| match completeness(&next.1) > completeness(&best.1) {
                true => next,
                false => best,
            },
        )
    }

    /// Asks `nodes` for their status, and waits at most `timeout` for the first answer.
    pub(crate) async fn query(
        nodes: &[NodeAddress],
        timeout: Duration,
    ) -> Result<NodeAnswers, CliError> {
        let client = target::data_client(timeout)?;
        let start = Instant::now();
        let mut deadline = start + timeout;
        let ask = async |at: usize| (at, client.status(&nodes[at].url, false).await);
        let mut requests: FuturesUnordered<_> = (0..nodes.len()).map(ask).collect();
        let mut answers = BTreeMap::new();
        while let Ok(Some((at, answer))) = timeout_at(deadline, requests.next()).await {
            let soon = Instant::now() + LEADER_GRACE;
            match &answer {
                Ok(status) if status.role == Role::Leader => deadline = deadline.min(soon),
                Ok(_) => deadline = deadline.min(soon.max(start + STATUS_TIMEOUT)),
                Err(_) => {}
            }
            answers.insert(at, answer);
        }
        let leader_term =
            |answer: &Result<NodeStatus, RequestError>| answer.as_ref().ok()?.leader_term();
        let leader = answers.values().filter_map(leader_term).max();
        let mut result = NodeAnswers {
            has_silent_node: answers.len() < nodes.len(),
            ..NodeAnswers::default()
        };
        for (at, answer) in answers {
            let node = nodes[at].clone();
            match answer {
                Ok(status) if leader.is_some() && status.leader_term() == leader => {
                    result.leader = Some((node, status));
                }
                Ok(status) => result.responding.push((node, Some(status))),
                Err(RequestError::UnexpectedResponse(_)) => result.responding.push((node, None)),
                Err(RequestError::ConnectionRefused) => {}
                Err(RequestError::OutcomeUnknown(_) | RequestError::Unavailable(_)) => {
                    result.has_silent_node = true
                }
            }
        }
        Ok(result)
    }
}

/// Orders nodes by how complete their data is: first whether a node still has its disk, then the last entry of its log,
/// then its number of keys. The course chapter's programs report only the number of keys.
fn completeness(status: &NodeStatus) -> (bool, Option<(Term, Index)>, u64) {
    let detail = status.detail.as_ref();
    let last_entry = detail.and_then(|detail| detail.last_entry.as_ref());
    let has_disk = detail.is_none_or(|detail| !detail.recovering);
    let last_entry = last_entry.map(|entry| (entry.term, entry.index));
    (has_disk, last_entry, status.total_keys)
}
