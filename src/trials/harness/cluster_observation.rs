//! The state of a cluster as seen from outside, and the one definition of a settled cluster.

use std::collections::BTreeMap;

use crate::base::text::join;
use crate::base::types::{EntryId, NodeId, Role, Term};
use crate::client::cluster_status::is_unobserved;
use crate::client::takeover;
use crate::model::wire::control::{ClusterStatus, NodeRow, NodeState};
use crate::model::wire::subject::StoreUnderTest;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ClusterObservation {
    pub(crate) nodes: Vec<NodeObservation>,
    /// The running nodes that give no status although no fault has paused them, so that their state is unknown.
    pub(crate) silent: Vec<NodeId>,
    /// The nodes that stand for election.
    pub(crate) candidates: Vec<NodeId>,
    /// A node with a higher id will soon replace the `bully` leader. Only a live cluster tells that.
    pub(crate) has_successor: bool,
    /// Why nodes have crashed or cannot start, with the exit code and the last lines of a process.
    pub(crate) failures: BTreeMap<NodeId, String>,
    /// Number of acknowledged writes that were lost.
    pub(crate) lost: u64,
    pub(crate) agreement: Agreement,
    /// A user's program reports no terms. The terms of `nodes` are then our own numbers, which no message may show.
    pub(crate) lacks_terms: bool,
    /// The groups of nodes that each have a leader. Empty if the whole cluster has one.
    pub(crate) sites: Vec<Vec<NodeId>>,
}

/// What the nodes of a settled cluster visibly agree on.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Agreement {
    #[default]
    LeaderAndTerm,
    /// Terms only rank several leaders, or may lag: etcd keeps the old one after a snapshot, until the next write.
    Leader,
    /// The nodes report no roles.
    Nothing,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NodeObservation {
    pub(crate) id: NodeId,
    pub(crate) state: Liveness,
    /// The node leads or believes that it does.
    pub(crate) is_leader: bool,
    pub(crate) term: Term,
    /// The leader that it follows.
    pub(crate) leader: Option<NodeId>,
    /// `None` if the node does not report its log, like the chapter's programs.
    pub(crate) log_end: Option<LogEnd>,
    /// The node lost its disk and may not vote yet.
    pub(crate) is_recovering: bool,
    /// The disk failed, so the node takes no part until it is restarted.
    pub(crate) has_failed: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LogEnd {
    pub(crate) last_entry: Option<EntryId>,
    /// The node has applied its log up to `last_entry`.
    pub(crate) is_applied: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Liveness {
    Up,
    Dead,
    /// The node crashed because of a bug. Nothing revives it automatically, because that would hide the bug.
    Crashed,
    Unresponsive,
}

impl From<&ClusterStatus> for ClusterObservation {
    fn from(status: &ClusterStatus) -> ClusterObservation {
        ClusterObservation::of(status, &StoreUnderTest::BuiltIn)
    }
}

impl From<&NodeRow> for NodeObservation {
    fn from(row: &NodeRow) -> NodeObservation {
        let (answer, detail) = (row.answer.as_ref(), row.detail());
        NodeObservation {
            id: row.id.clone(),
            state: match row.state {
                NodeState::Up => Liveness::Up,
                NodeState::Killed | NodeState::Down if row.crash.is_some() => Liveness::Crashed,
                NodeState::Killed | NodeState::Down => Liveness::Dead,
                NodeState::Silent | NodeState::Paused => Liveness::Unresponsive,
            },
            is_leader: answer.is_some_and(|answer| answer.role == Role::Leader),
            term: answer.map_or(0, |answer| answer.term),
            leader: answer.and_then(|answer| answer.leader_id.clone()),
            log_end: detail.map(|detail| LogEnd {
                last_entry: detail.last_entry.clone(),
                is_applied: detail.applied_index == detail.last_index,
            }),
            is_recovering: detail.is_some_and(|detail| detail.recovering),
            has_failed: row.has_failed_disk(),
        }
    }
}

impl ClusterObservation {
    /// `store` is `None` for the built-in store.
    pub(crate) fn of(status: &ClusterStatus, store: &StoreUnderTest) -> ClusterObservation {
        let silent = status.members().filter(|row| is_unobserved(row, store));
        // Only the contract of a user's own program demands that followers report the leader's term.
        let is_users = store.subject().is_users_program();
        let has_terms = store.client().is_some_and(|it| it.terms);
        let shares_term = is_users && has_terms;
        let is_candidate =
            |row: &&NodeRow| (row.answer.as_ref()).is_some_and(|it| it.role == Role::Candidate);
        let candidates = status.members().filter(is_candidate);
        let failure = |row: &NodeRow| {
            let why = row.crash.as_ref().or(row.cannot_start.as_ref())?;
            Some((row.id.clone(), why.clone()))
        };
        ClusterObservation {
            candidates: candidates.map(|row| row.id.clone()).collect(),
            has_successor: takeover::successor(status).is_some(),
            failures: status.members().filter_map(failure).collect(),
            nodes: status.members().map(NodeObservation::from).collect(),
            silent: silent.map(|row| row.id.clone()).collect(),
            lost: status.lost.count,
            lacks_terms: is_users && !has_terms,
            sites: store.sites().to_vec(),
            agreement: match store.client() {
                _ if store.is_built_in() => Agreement::LeaderAndTerm,
                Some(client) if client.leaders && shares_term => Agreement::LeaderAndTerm,
                Some(client) if client.leaders => Agreement::Leader,
                _ => Agreement::Nothing,
            },
        }
    }

    /// Returns the nodes that lead or believe that they do, by descending term.
    pub(crate) fn leaders(&self) -> Vec<&NodeObservation> {
        let mut leaders: Vec<&NodeObservation> =
            self.nodes.iter().filter(|node| node.is_leader).collect();
        leaders.sort_by(|a, b| (b.term, &a.id).cmp(&(a.term, &b.id)));
        leaders
    }

    pub(crate) fn leader(&self) -> Option<&NodeObservation> {
        self.leaders().first().copied()
    }

    pub(crate) fn up(&self) -> impl Iterator<Item = &NodeObservation> {
        self.nodes.iter().filter(|node| node.state == Liveness::Up)
    }

    pub(crate) fn term(&self) -> Term {
        self.nodes.iter().map(|node| node.term).max().unwrap_or(0)
    }

    /// Returns the leader if there is only one, and all running nodes follow it, in its term if terms mean
    /// anything. Nodes with a failed disk follow no leader and are ignored. With sites, that must hold in each site
    /// that has running nodes, and the first leader is returned.
    pub(crate) fn settled_leader(&self) -> Option<&NodeObservation> {
        if !self.sites.is_empty() {
            return self
                .leader()
                .filter(|_| self.sites.iter().all(|site| self.is_settled(site)));
        }
        let leaders = self.leaders();
        let leader = leaders.first().filter(|_| leaders.len() == 1)?;
        let follows = |node: &NodeObservation| {
            let is_in_term = node.term == leader.term || self.agreement != Agreement::LeaderAndTerm;
            node.leader.as_ref() == Some(&leader.id) && is_in_term
        };
        let mut able = self.up().filter(|node| !node.has_failed);
        able.all(follows).then_some(leader)
    }

    fn is_settled(&self, site: &[NodeId]) -> bool {
        let running = || self.up().filter(|node| site.contains(&node.id));
        let leader = running().find(|node| node.is_leader).map(|node| &node.id);
        running().all(|node| leader.is_some() && node.leader.as_ref() == leader)
    }

    /// Returns whether the running nodes agree on a leader, or report no roles.
    pub(crate) fn agrees_on_leader(&self) -> bool {
        self.agreement == Agreement::Nothing || self.settled_leader().is_some()
    }

    /// Returns whether all running nodes that report their logs hold the same data.
    pub(crate) fn has_equal_logs(&self) -> bool {
        let mut ends = self.up().filter_map(|node| node.log_end.as_ref());
        ends.next()
            .is_some_and(|first| first.is_applied && ends.all(|end| end == first))
    }

    /// Names a node that does not answer.
    pub(crate) fn why_incomplete(&self) -> Option<String> {
        let missing = self.nodes.iter().find(|node| node.state != Liveness::Up)?;
        let why = format!("{} does not answer", missing.id);
        Some(match self.why_no_leader() {
            Some(roles) if self.leader().is_none() => format!("{why}, and {roles}"),
            _ => why,
        })
    }

    /// Lists the role of each node, if the running nodes do not agree on a leader.
    pub(crate) fn why_no_leader(&self) -> Option<String> {
        let role = |node: &NodeObservation| {
            let role = match (node.state, &node.leader) {
                (Liveness::Dead, _) => "is killed".to_owned(),
                (Liveness::Crashed, _) => "is down".to_owned(),
                (Liveness::Unresponsive, _) => "is silent".to_owned(),
                _ if node.is_leader => "leads".to_owned(),
                _ if self.candidates.contains(&node.id) => "is a candidate".to_owned(),
                (_, Some(leader)) => format!("follows {leader}"),
                (_, None) => "is a follower without a leader".to_owned(),
            };
            match node.state == Liveness::Up && self.agreement == Agreement::LeaderAndTerm {
                true => format!("{} {role} in term {}", node.id, node.term),
                false => format!("{} {role}", node.id),
            }
        };
        let finding = match self.leader() {
            _ if self.agrees_on_leader() => return None,
            Some(_) => "the nodes do not agree on a leader",
            None => "no node leads",
        };
        let roles = join(self.nodes.iter().map(role), ", ");
        Some(format!("{finding}: {roles}"))
    }

    /// Returns why the cluster has not settled although all faults are healed. Says nothing about the data of nodes
    /// that report no logs.
    pub(crate) fn why_not_converged(&self) -> Option<String> {
        if let Some(why) = self.why_incomplete() {
            return Some(why);
        }
        if let Some(failed) = self.nodes.iter().find(|node| node.has_failed) {
            return Some(format!("the disk of {} failed", failed.id));
        }
        if let Some(why) = self.why_no_leader() {
            return Some(why);
        }
        if self.nodes.iter().any(|node| node.is_recovering) {
            return Some("a node that lost its disk may not vote yet".to_owned());
        }
        let reports_logs = self.nodes.iter().any(|node| node.log_end.is_some());
        (reports_logs && !self.has_equal_logs())
            .then(|| "the nodes do not hold the same data".to_owned())
    }

    pub(crate) fn describe(&self) -> String {
        let term = |words: &str, node: &NodeObservation| match self.lacks_terms {
            true => String::new(),
            false => format!("{words} {}", node.term),
        };
        let describe_node = |node: &NodeObservation| {
            let state = match node.state {
                Liveness::Dead => "killed".to_owned(),
                Liveness::Crashed => "down".to_owned(),
                Liveness::Unresponsive => "silent".to_owned(),
                Liveness::Up if node.has_failed => "its disk failed".to_owned(),
                Liveness::Up if node.is_leader => format!("leads{}", term(" term", node)),
                Liveness::Up => match &node.leader {
                    Some(leader) => format!("follows {leader}{}", term(" in term", node)),
                    None => format!("has no leader{}", term(" in term", node)),
                },
            };
            format!("{} {state}", node.id)
        };
        let nodes: Vec<String> = self.nodes.iter().map(describe_node).collect();
        format!("{}; {} lost", nodes.join(", "), self.lost)
    }
}
