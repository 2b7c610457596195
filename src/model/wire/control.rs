//! JSON of the control API, which `up` serves. [`ClusterStatus`] is versioned: fields may be added under the same
//! version, none removed or changed.

use serde::{Deserialize, Serialize};

use crate::base::error_code::ErrorCode;
use crate::base::event::{Event, LostWrite};
use crate::base::rules::MissingRules;
use crate::base::types::{Election, Index, Mode, NodeId, Replication, Term};
use crate::model::faults::DiskDamage;
use crate::model::wire::data::{MAX_LISTED_MEMBERS, MemberState, NodeDetail, NodeStatus};
use crate::model::wire::entries::LogTail;
use crate::model::wire::faults::ActiveFault;
use crate::model::wire::replay::ReplayDirection;
use crate::model::wire::services::ServiceRow;
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::time::TimeState;
use crate::model::wire::violation::SafetyViolation;

pub(crate) const STATUS_VERSION: u32 = 1;

/// The largest value of the parameter `timeoutMs`: one day.
pub(crate) const MAX_TIMEOUT_MS: u64 = 86_400_000;

/// The response header with this program's version.
pub(crate) const VERSION_HEADER: &str = "x-cluster-version";

/// `GET /api/info`: the fixed properties of the cluster, and its present nodes. The server answers without asking a
/// node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ClusterInfo {
    /// The version of the program.
    pub program: String,
    /// The name of the cluster.
    pub name: String,
    /// The id of the process that runs the cluster.
    pub pid: u32,
    /// Random, and also in the state file: this proves that file and server belong together.
    pub nonce: String,
    /// When the cluster started (RFC 3339 in UTC).
    pub started_at: String,
    /// How the nodes elect a leader and copy writes. For an external store, this is only the most similar built-in
    /// mode, so do not rely on it.
    pub mode: ModeInfo,
    /// `memory`, or the data directory.
    pub storage: String,
    /// The time between two heartbeats of the leader, in milliseconds.
    pub heartbeat_ms: u64,
    /// How long a node hears no leader before it starts an election, in milliseconds.
    pub election_timeout_ms: u64,
    /// Whether log lines use the course chapter's wording.
    pub course: bool,
    /// The language of log lines: `en` or `fr`.
    pub lang: String,
    /// The present nodes, in order of their ids.
    pub nodes: Vec<NodeAddress>,
    /// Only the built-in store with one leader has this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) options: Option<NodeOptions>,
    /// How often the cluster has gone back in time. Its log begins again each time. A recording lacks this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "u64"))]
    pub(crate) replays: Option<u64>,
    /// Why the cluster replays actions at the moment; missing if it does not. Meanwhile reads wait, and changes are refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) replaying: Option<ReplayDirection>,
}

impl ClusterInfo {
    /// Returns the rules of Raft that the nodes do not follow.
    pub(crate) fn missing_rules(&self) -> MissingRules {
        let without = self.options.map(|options| options.without);
        without.unwrap_or_default()
    }
}

/// The options of `up` that decide how the nodes behave, besides their mode and their timers.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct NodeOptions {
    /// How long a leader waits for the copies of a write, in milliseconds.
    pub(crate) write_timeout_ms: u64,
    /// The number of log entries between two snapshots, or `null` for the default.
    pub(crate) snapshot_every: Option<usize>,
    /// Whether Raft draws its election timeouts at random.
    pub(crate) random_timeout: bool,
    /// Whether Raft asks for pre-votes.
    pub(crate) pre_vote: bool,
    /// Whether a Raft leader steps down when it hears no majority.
    pub(crate) check_quorum: bool,
    /// The rules of Raft that the nodes do not follow, so that the promise of the mode does not hold; missing if they
    /// follow all.
    #[serde(default, skip_serializing_if = "MissingRules::is_empty")]
    pub(crate) without: MissingRules,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ModeInfo {
    /// How the leader is elected.
    pub election: Election,
    /// When a write is acknowledged.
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
    /// The name of the node, such as `node-1`.
    pub id: NodeId,
    /// The address of the node, such as `http://127.0.0.1:4001`.
    pub url: String,
}

/// Returns the password in the URLs of `nodes`. Only those of a state file have one.
pub(crate) fn password_of_nodes(nodes: &[NodeAddress]) -> Option<&str> {
    crate::base::secrets::password_of(&nodes.first()?.url)
}

/// The answer to `GET /api/status`, which `cluster status --json` also prints.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ClusterStatus {
    /// The version of this format, which is 1. Later releases may add fields and keep this number, but they do not
    /// remove or change a field.
    pub version: u32,
    #[serde(flatten)]
    pub info: ClusterInfoBrief,
    /// The leader; null if there is none. If several nodes claim to lead, it is the one with the highest term.
    pub leader: Option<NodeId>,
    /// The leader's term; null without a leader.
    pub term: Option<Term>,
    /// How many nodes answered.
    pub up: usize,
    /// How many nodes exist.
    pub total: usize,
    /// One object for each node, in order of their ids.
    pub nodes: Vec<NodeRow>,
    /// Acknowledged or applied writes lost since the cluster started.
    pub lost: LostTotals,
    /// The active faults, oldest first.
    pub faults: Vec<ActiveFault>,
    /// Warnings in words, such as several leaders, no majority, or nodes that do not answer.
    pub warnings: Vec<String>,
    /// The number of the last event.
    pub last_event: u64,
    /// How far back the recording reaches; null without one, and with `--peers`.
    pub recording: Option<RecordingReach>,
    /// The store, unless it is the built-in one. Only commands add it; the API has `GET /api/store`.
    #[serde(skip_serializing_if = "StoreUnderTest::is_built_in", default)]
    #[cfg_attr(test, schemars(skip))]
    pub(crate) store: StoreUnderTest,
    /// The state of the time; missing while it runs.
    #[serde(default, skip_serializing_if = "TimeState::runs")]
    pub(crate) time: TimeState,
    /// The violations of safety properties so far; missing if none was seen.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) violations: Vec<SafetyViolation>,
    /// The end of each node's log. Only `cluster status --entries` adds it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(skip))]
    pub(crate) logs: Option<Vec<LogTail>>,
    /// The rules of Raft that the nodes do not follow. Only `cluster status` adds them.
    #[serde(default, skip_serializing_if = "MissingRules::is_empty")]
    #[cfg_attr(test, schemars(skip))]
    pub(crate) without: MissingRules,
    /// The services of a project. Only `cluster compose ps` adds them.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(skip))]
    pub(crate) services: Option<Vec<ServiceRow>>,
}

/// How far back the layers of a recording reach, in milliseconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RecordingReach {
    /// How far back the states of the nodes reach, in milliseconds.
    pub views_ms: u64,
    /// How far back the requests of clients reach, in milliseconds.
    pub operations_ms: u64,
    /// How far back the messages between nodes reach, in milliseconds.
    pub messages_ms: u64,
}

impl ClusterStatus {
    /// The violations stand beside the time, because they stay when it runs again.
    pub(crate) fn set_time(&mut self, mut time: TimeState) {
        self.violations = std::mem::take(&mut time.violations);
        self.time = time;
    }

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
    pub(crate) fn is_non_member(&self, row: &NodeRow) -> bool {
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
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ClusterInfoBrief {
    /// The version of the program.
    pub program: String,
    /// The name of the cluster.
    pub name: String,
    /// The id of the process that runs the cluster; null with `--peers`.
    pub pid: Option<u32>,
    /// When the cluster started (RFC 3339 in UTC); null with `--peers`.
    pub started_at: Option<String>,
    /// How the nodes elect a leader and copy writes; null for an external store, and with `--peers`.
    pub mode: Option<ModeInfo>,
    /// `memory`, or the data directory.
    pub storage: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct NodeRow {
    /// The name of the node, such as `node-1`.
    pub id: NodeId,
    /// The address of the node, such as `http://127.0.0.1:4001`.
    pub url: String,
    /// Whether the node answers, and if not, why.
    pub state: NodeState,
    /// When the node was last started or killed (RFC 3339 in UTC); null with `--peers`.
    pub since: Option<String>,
    /// Why the node crashed; absent once it has been started again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub crash: Option<String>,
    /// Why the node cannot start and what to do; set if its disk cannot be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cannot_start: Option<String>,
    /// How many of the leader's entries the node lacks; null without a leader or an answer, or if their `epochs` do not tell.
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
    pub(crate) fn has_failed_disk(&self) -> bool {
        self.detail().is_some_and(|detail| detail.disk.is_some())
    }
}

/// The result of a status request to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum NodeState {
    /// The node answers.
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
    /// The number of lost writes. Each write counts once, however many nodes discarded it.
    pub count: u64,
    /// The latest lost writes, at most 100.
    pub writes: Vec<LostWrite>,
    /// Acknowledged writes whose only holders are not running.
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
    /// The index of the first of these entries.
    pub first: Index,
    /// The index of the last one; null if it is not known whether these disks held entries that the others lack.
    pub last: Option<Index>,
    /// The nodes whose disks held the last of them.
    pub nodes: Vec<NodeId>,
}

/// Acknowledged writes whose only holders are not running. If such a node leads again, it replicates them. If it follows a
/// leader without them, it discards them, and they are lost.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MissingWrites {
    /// The number of these writes.
    pub count: u64,
    /// The nodes that hold them.
    pub nodes: Vec<NodeId>,
}

/// A numbered event of `GET /api/events?from=N`. The server sends the events after `N` as server-sent events with `seq`
/// as their id, then new ones as they happen; `&follow=no` ends the stream instead.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct EventRecord {
    /// The number of the event. It counts from 1, without gaps.
    pub seq: u64,
    /// When the event happened (RFC 3339 in UTC with milliseconds).
    pub time: String,
    /// The node of the event; null for events of the whole cluster.
    pub node: Option<NodeId>,
    #[serde(flatten)]
    pub event: Event,
}

/// Returns the query of `POST /api/nodes/{id}/kill` that damages the disk in this way; empty for no damage.
pub(crate) fn damage_query(damage: DiskDamage) -> &'static str {
    match damage {
        DiskDamage::None => "",
        DiskDamage::LoseUnsynced => "disk=lose-unsynced",
        DiskDamage::Wipe => "disk=wipe",
        DiskDamage::TearTail => "disk=tear-tail",
    }
}

/// The answer to `POST /api/nodes/{id}/kill`, `/revive`, `/pause` and `/resume`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct NodeChanged {
    /// The name of the node, even if the request gave a role.
    pub node: NodeId,
    /// False if the node was already in that state.
    pub changed: bool,
    /// The state of the node after the request.
    pub state: NodeState,
    /// What was not done, and why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// The answer to `POST /api/tips/wipe`.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct Tip {
    /// True only for the first request, and only if the nodes keep their data in memory.
    pub(crate) is_due: bool,
}

/// The answer to `POST /api/members/{id}/remove`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct NodeRemoved {
    /// The name of the removed node.
    pub node: NodeId,
}

/// The answer to `POST /api/transfer`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct LeadershipTransferred {
    /// The new leader.
    pub leader: NodeId,
}

/// The answer to `POST /api/tickets`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Ticket {
    /// The live page exchanges it for the token, once and within two minutes.
    pub ticket: String,
}

/// The answer to `POST /api/session`, whose body is a ticket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Session {
    /// The token of the cluster, for the header `Authorization: Bearer TOKEN`.
    pub token: String,
}

/// The error body of the control API, and of every command under `--json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ErrorBody {
    /// What went wrong.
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

impl ErrorDetail {
    pub(crate) fn has(&self, code: ErrorCode) -> bool {
        self.code == code.to_string()
    }
}

/// `POST /api/keep`.
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct KeptData {
    /// The directory for `--data-dir`; null if the data outlives the cluster anyway.
    pub(crate) directory: Option<std::path::PathBuf>,
    /// Acknowledged writes that some disks lack, if the mode allows that a restart loses them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) at_risk: Option<MissingWrites>,
}

impl KeptData {
    pub(crate) fn in_directory(directory: std::path::PathBuf) -> KeptData {
        KeptData {
            directory: Some(directory),
            at_risk: None,
        }
    }
}
