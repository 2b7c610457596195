//! JSON of the control API, which `up` serves. [`ClusterStatus`] is versioned: fields may be added under the same
//! version, none removed or changed.

use serde::{Deserialize, Serialize};

use crate::base::event::{Event, LostWrite};
use crate::base::types::{Election, Index, Mode, NodeId, Replication, Term};
use crate::model::faults::DiskDamage;
use crate::model::wire::data::{MAX_LISTED_MEMBERS, MemberState, NodeDetail, NodeStatus};
use crate::model::wire::faults::ActiveFault;

pub const STATUS_VERSION: u32 = 1;

/// The response header with this program's version. Clients use it to explain mismatches.
pub const VERSION_HEADER: &str = "x-cluster-version";

/// `GET /api/info`: the fixed properties of the cluster, and its present nodes. The server answers without asking a
/// node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ClusterInfo {
    /// The version of the program.
    pub program: String,
    pub name: String,
    pub pid: u32,
    /// Random, and also in the state file: this proves that file and server belong together.
    pub nonce: String,
    /// RFC 3339 in UTC.
    pub started_at: String,
    pub mode: ModeInfo,
    /// `memory`, or the data directory.
    pub storage: String,
    pub heartbeat_ms: u64,
    pub election_timeout_ms: u64,
    /// Whether log lines use the course chapter's wording.
    pub course: bool,
    /// The language of log lines: `en` or `fr`.
    pub lang: String,
    /// In order of their ids.
    pub nodes: Vec<NodeAddress>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ModeInfo {
    pub election: Election,
    pub replication: Replication,
    /// One sentence: what the mode guarantees and what it does not.
    pub promise: String,
}

impl ModeInfo {
    pub fn of(mode: Mode) -> ModeInfo {
        ModeInfo {
            election: mode.election,
            replication: mode.replication,
            promise: mode.guarantee().to_owned(),
        }
    }

    pub fn mode(&self) -> Mode {
        Mode {
            election: self.election,
            replication: self.replication,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NodeAddress {
    pub id: NodeId,
    /// Such as `http://127.0.0.1:4001`.
    pub url: String,
}

/// `GET /api/status`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ClusterStatus {
    pub version: u32,
    #[serde(flatten)]
    pub info: ClusterInfoBrief,
    /// The leader with the highest term, if several nodes claim to lead.
    pub leader: Option<NodeId>,
    /// The leader's term.
    pub term: Option<Term>,
    /// How many nodes answered.
    pub up: usize,
    pub total: usize,
    /// In order of their ids.
    pub nodes: Vec<NodeRow>,
    /// Acknowledged or applied writes lost since the cluster started.
    pub lost: LostTotals,
    /// The active faults, oldest first.
    #[serde(default)]
    pub faults: Vec<ActiveFault>,
    /// Such as several leaders, no majority, or nodes that do not answer.
    pub warnings: Vec<String>,
    /// The number of the last event.
    pub last_event: u64,
    /// How far back the recording reaches; null without one, and with `--peers`.
    #[serde(default)]
    pub recording: Option<RecordingReach>,
}

/// How far back the layers of a recording reach, in milliseconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RecordingReach {
    /// What people look at.
    pub views_ms: u64,
    #[serde(default)]
    pub operations_ms: u64,
    #[serde(default)]
    pub messages_ms: u64,
    /// All inputs of all nodes, for an exact replay; null without `--record-inputs`, or if they do not fit.
    pub inputs_ms: Option<u64>,
}

impl ClusterStatus {
    /// Returns the members that the leader knows. Without a leader, returns those that the node with the latest entry
    /// knows. Returns `None` if the list is cut short or names members by address.
    fn member_list(&self) -> Option<&[MemberState]> {
        let known = self.nodes.iter().filter_map(|row| {
            let detail = row.detail()?;
            let last = detail.last_entry.as_ref();
            let last = last.map(|last| (last.term, last.index));
            Some(((Some(&row.id) == self.leader.as_ref(), last), detail))
        });
        let (_, latest) = known.max_by_key(|(rank, _)| *rank)?;
        let members = &latest.members;
        let is_complete = (1..MAX_LISTED_MEMBERS).contains(&members.len())
            && members.iter().all(|member| !member.id.is_address());
        is_complete.then_some(members)
    }

    /// Whether the node is missing from the list of members.
    pub fn is_non_member(&self, row: &NodeRow) -> bool {
        let members = self.member_list();
        members.is_some_and(|members| members.iter().all(|member| member.id != row.id))
    }

    /// All nodes except those for which [`is_non_member`](ClusterStatus::is_non_member) holds.
    pub fn members(&self) -> impl Iterator<Item = &NodeRow> {
        self.listed(|_| true)
    }

    /// All nodes that vote, also dead ones. If the members are unknown, these are all nodes.
    pub fn voters(&self) -> impl Iterator<Item = &NodeRow> {
        self.listed(|member| member.voter)
    }

    fn listed(&self, is_selected: fn(&MemberState) -> bool) -> impl Iterator<Item = &NodeRow> {
        let members = self.member_list();
        let is_listed = move |row: &&NodeRow| {
            members.is_none_or(|members| {
                let mut selected = members.iter().filter(|member| is_selected(member));
                selected.any(|member| member.id == row.id)
            })
        };
        self.nodes.iter().filter(is_listed)
    }
}

/// The part of [`ClusterInfo`] that `status` repeats. Optional fields are null with `--peers`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ClusterInfoBrief {
    /// The version of the program.
    pub program: String,
    pub name: String,
    pub pid: Option<u32>,
    /// RFC 3339 in UTC.
    pub started_at: Option<String>,
    pub mode: Option<ModeInfo>,
    /// `memory`, or the data directory.
    pub storage: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct NodeRow {
    pub id: NodeId,
    pub url: String,
    pub state: NodeState,
    /// When the node was last started or killed (RFC 3339 in UTC); null with `--peers`.
    pub since: Option<String>,
    /// Why the node crashed; absent once it has been started again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub crash: Option<String>,
    /// Why the node cannot start and what to do; set if its disk cannot be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cannot_start: Option<String>,
    /// How many log entries the node is behind the leader; null without a leader or an answer.
    pub lag: Option<u64>,
    /// The answer to `GET /status?keys=no`; null if none came.
    pub answer: Option<NodeStatus>,
}

impl NodeRow {
    /// Returns the details of the node's answer. The chapter's programs have none.
    pub fn detail(&self) -> Option<&NodeDetail> {
        self.answer.as_ref()?.detail.as_ref()
    }

    /// Whether the node reports a failed disk.
    pub fn has_failed_disk(&self) -> bool {
        self.detail().is_some_and(|detail| detail.disk.is_some())
    }
}

/// The result of a status request to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum NodeState {
    Up,
    /// Killed on request; its port refuses connections.
    Killed,
    /// Not killed on request, but its port refuses connections.
    Down,
    /// The node did not answer in time.
    Silent,
    /// Paused on request; the server does not ask it.
    Paused,
}

/// Lost writes, counted by the cluster so that killing a node does not forget them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LostTotals {
    /// Each write counts once, however many nodes discarded it.
    pub count: u64,
    /// The latest of them, at most a hundred.
    pub writes: Vec<LostWrite>,
    /// Acknowledged writes that only dead nodes hold.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing: Option<MissingWrites>,
    /// Log entries that only lost disks held. They may include acknowledged writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gone: Option<GoneEntries>,
}

/// Log entries on disks that were lost before this process ran, and on no other disk.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct GoneEntries {
    pub first: Index,
    /// `None`: it is not known whether these disks held entries that the others lack.
    pub last: Option<Index>,
    /// The nodes whose disks held the last of them.
    pub nodes: Vec<NodeId>,
}

/// Acknowledged writes that only dead nodes hold. If such a node leads again, it replicates them. If it follows a
/// leader without them, it discards them, and they are lost.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MissingWrites {
    pub count: u64,
    pub nodes: Vec<NodeId>,
}

/// A numbered event of `GET /api/events?from=N`. The server sends the events after `N` as server-sent events with `seq`
/// as their id, then new ones as they happen; `&follow=no` ends the stream instead.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct EventRecord {
    /// Counts from 1, without gaps.
    pub seq: u64,
    /// RFC 3339 in UTC with milliseconds.
    pub time: String,
    /// Null for events of the whole cluster.
    pub node: Option<NodeId>,
    #[serde(flatten)]
    pub event: Event,
}

/// Returns the query of `POST /api/nodes/{id}/kill` that damages the disk in this way; empty for no damage.
pub fn damage_query(damage: DiskDamage) -> &'static str {
    match damage {
        DiskDamage::None => "",
        DiskDamage::LoseUnsynced => "disk=lose-unsynced",
        DiskDamage::Wipe => "disk=wipe",
        DiskDamage::TearTail => "disk=tear-tail",
    }
}

/// Reads the query of [`damage_query`]. Returns `None` if it is unknown.
pub fn parse_damage_query(query: &str) -> Option<DiskDamage> {
    let all = [
        DiskDamage::None,
        DiskDamage::LoseUnsynced,
        DiskDamage::Wipe,
        DiskDamage::TearTail,
    ];
    all.into_iter()
        .find(|damage| damage_query(*damage) == query)
}

/// The answer to `POST /api/nodes/{id}/kill`, `/revive`, `/pause` and `/resume`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NodeChanged {
    pub node: NodeId,
    /// False if the node was already in that state.
    pub changed: bool,
    pub state: NodeState,
    /// What was not done, and why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// The answer to `POST /api/members/{id}/remove`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NodeRemoved {
    pub node: NodeId,
}

/// The answer to `POST /api/transfer`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LeadershipTransferred {
    pub leader: NodeId,
}

/// The answer to `POST /api/tickets`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Ticket {
    /// The live page exchanges it for the token, once and within two minutes.
    pub ticket: String,
}

/// The answer to `POST /api/session`, whose body is a ticket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Session {
    pub token: String,
}

/// The error body of the control API, and of every command under `--json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ErrorBody {
    pub error: ErrorDetail,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ErrorDetail {
    /// For programs: `unknown-node`, `no-cluster`, `no-leader`, `outcome-unknown`, …
    pub code: String,
    /// What failed, with the node or key.
    pub message: String,
    /// What to type next, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
}
