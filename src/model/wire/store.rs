//! `GET /api/store`: what the store of a cluster offers and promises. Commands and the judge act on these facts, never
//! on the name of an engine.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::base::types::NodeId;
use crate::model::faults::{DiskDamage, Fault, Hold, LinkFault};
use crate::model::wire::data::Consistency;
use crate::model::wire::subject::Subject::{
    self, Attached, BareEngine, BuiltIn, Engine, Program, Servers, Service, Sites,
};
use crate::model::wire::triggers::{Moment, RequestFault};

/// Marks the gateway's answer for a node whose port refuses connections.
pub(crate) const REFUSED_HEADER: &str = "x-cluster-refused";

/// Why a cluster takes no operations through the gateway.
pub(crate) const NO_CLIENT: &str = "this cluster has no store client; for your own program, describe its API in a file: cluster up --exec COMMAND --routes FILE; for an engine, use its own client, or add [client] to its recipe";

/// Why a user's server gets no request of ours, and no fault of a node.
const NOT_OUR_DATA: &str = "cluster sends your server no request of its own, because it holds your data; use your own client at the address that `cluster status` shows";
pub(crate) const NOT_OUR_SERVER: &str = "cluster does not run that server, and can break only the connections to it: use `cluster client` with --delay, --cut or --outage, or `cluster trigger`";

/// Describes a store other than the built-in one, which its mode describes.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct StoreInfo {
    /// The name of the engine, for people.
    pub(crate) engine: String,
    /// What the store supports.
    pub(crate) capabilities: Capabilities,
    /// What the store guarantees.
    pub(crate) promise: Promise,
    /// How much time the store needs after a fault.
    pub(crate) timers: Timers,
    /// Further addresses of each node for clients, by name, such as that of its sentinel.
    pub(crate) addresses: BTreeMap<NodeId, BTreeMap<String, String>>,
    /// Each connection or process that faults miss, as a sentence. With any, no verdict is possible.
    pub(crate) bypasses: Vec<String>,
    /// How many connections between the nodes opened during a cut, which a real network would not allow. Those with
    /// HTTP messages do not count.
    #[serde(default)]
    pub(crate) opened_in_cuts: u64,
    /// How many connections between the nodes have carried something else than HTTP/1 messages.
    #[serde(default)]
    pub(crate) unread_connections: u64,
    /// Facts about your own programs; null if the nodes are not your own programs.
    pub(crate) programs: Option<super::programs::Programs>,
    /// The nodes of each site, if every site has a leader of its own. Empty for a store with one leader.
    #[serde(default)]
    pub(crate) sites: Vec<Vec<NodeId>>,
    /// Why the last run shows no replication. Only the judge of that run knows it.
    #[serde(skip)]
    pub(crate) replication_doubt: Option<String>,
    /// Why that run could not look for such a doubt.
    #[serde(skip)]
    pub(crate) replication_unprobed: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct Capabilities {
    /// What `cluster` can ask the store; null if it has no client for it. The nodes then take no operations and report
    /// no roles.
    pub(crate) client: Option<ClientCapabilities>,
    /// Whether someone else runs the nodes, so that no fault is possible.
    pub(crate) attached: bool,
    /// Whether each node is a server of the user behind the proxy, so that faults reach only its clients.
    #[serde(default)]
    pub(crate) servers: bool,
    /// What faults can see of the traffic between nodes.
    pub(crate) links: LinkControl,
    /// Why a node cannot return with an empty disk; null if it can.
    pub(crate) wipe_refusal: Option<String>,
    /// Whether the nodes run inside `cluster`, which can then break their clocks and disks.
    #[serde(default)]
    pub(crate) in_process: bool,
}

/// What a store client can do and observe.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct ClientCapabilities {
    /// The offered reads, from the weakest to the strongest.
    pub(crate) reads: Vec<Consistency>,
    /// Whether a write can have a condition (`If-Match` or `If-None-Match: *`).
    pub(crate) compare_and_set: bool,
    /// Whether a write with an unknown outcome may be repeated under its idempotency key.
    pub(crate) idempotency: bool,
    /// Whether followers pass writes on to the leader.
    pub(crate) forwards_writes: bool,
    /// Whether probes tell which node leads. Otherwise every node counts as a follower.
    pub(crate) leaders: bool,
    /// Whether probes report terms on which a settled cluster agrees. Otherwise a term only ranks several leaders.
    pub(crate) terms: bool,
    /// Whether the client can list and count keys.
    pub(crate) scan: bool,
    /// Whether the leadership can be handed to another node.
    pub(crate) transfer: bool,
    /// Whether the store offers no way to delete a key.
    pub(crate) no_delete: bool,
    /// Whether the leader stays the same, whatever happens to it.
    pub(crate) fixed_leader: bool,
    /// The file and line in which a user says which answers leave a write undone. Nothing proves such a list.
    pub(crate) not_done: Option<String>,
}

/// What the links between nodes carry, as far as faults are concerned.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub(crate) enum LinkControl {
    /// The proxy cannot tell which node opened a connection.
    #[default]
    None,
    /// The proxy knows both nodes of a connection, but does not read its bytes as messages.
    Bytes,
    /// Each link has a port of its own, on which the proxy reads HTTP.
    Messages,
}

/// What the judge may demand of a store.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct Promise {
    /// Writes and the reads of the level `linearizable` are linearizable.
    pub(crate) linearizable: bool,
    /// Whether the store promises never to lose an acknowledged write.
    pub(crate) no_lost_acks: bool,
    /// Whether the store promises that each term has at most one leader.
    pub(crate) one_leader_per_term: bool,
    /// Without faults, all nodes hold the same data in the end.
    pub(crate) converges: bool,
    /// A read returns all concurrent values. A write vanishes only through a write that has seen it, or with a disk.
    #[serde(default)]
    pub(crate) siblings: bool,
    /// The promise in one sentence.
    pub(crate) text: String,
}

/// How slow an engine is. The lengths of faults and of waits follow these times.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct Timers {
    /// The usual time from the loss of a leader to a new one, in milliseconds.
    pub(crate) failover_ms: u64,
    /// The longest time from the end of all faults to a settled cluster, in milliseconds.
    pub(crate) settle_ms: u64,
}

/// A line that a process of a node has printed: `GET /api/output?from=SEQ`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct OutputLine {
    /// The number of the line. It counts from 1 over all nodes. Old lines are dropped, which leaves gaps.
    pub(crate) seq: u64,
    /// When the line was printed (RFC 3339 in UTC with milliseconds).
    pub(crate) time: String,
    /// The node to which the process belongs.
    pub(crate) node: NodeId,
    /// The name of the process that printed the line. A node can have several processes.
    pub(crate) process: String,
    /// The text of the line.
    pub(crate) text: String,
}

/// A request of one node to another, with its response: `GET /api/messages/http`. Long bodies are cut.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct HttpMessage {
    /// When the request was sent: RFC 3339 in UTC with milliseconds.
    pub(crate) time: String,
    /// The node that sent the request.
    pub(crate) from: NodeId,
    /// The node to which the request was sent.
    pub(crate) to: NodeId,
    /// The HTTP method, such as `POST`.
    pub(crate) method: String,
    /// The path of the request, with its query.
    pub(crate) path: String,
    /// The body of the request, cut after about 2 KiB.
    pub(crate) body: String,
    /// The HTTP status that `to` answered, even if the link then lost the response; null without a response.
    pub(crate) status: Option<u16>,
    /// The body of the response, cut after about 2 KiB; empty without a response.
    pub(crate) response: String,
    /// Whether the link lost the request.
    pub(crate) was_dropped: bool,
}

impl Subject {
    /// Returns why no trigger can have this fault; `None` if one can.
    pub(crate) fn request_refusal(self, fault: RequestFault) -> Option<&'static str> {
        use RequestFault::{Delay, Hold, Isolate, Kill, Outage, Pause};
        match (self.faults_only_connections(), fault) {
            (true, Kill | Pause | Isolate | Hold) => Some(
                "cluster does not run that server, and can break only the connections to it: use drop, reset, delay or outage",
            ),
            (false, Delay | Outage) => Some(
                "delay and outage are for a server that cluster does not run (--server, --env); use pause or kill",
            ),
            _ => None,
        }
    }

    /// Returns why the store takes no operations of ours; `None` if it does.
    pub(crate) fn operation_refusal(self) -> Option<&'static str> {
        match self {
            Servers => Some(NOT_OUR_DATA),
            BareEngine | Service => Some(NO_CLIENT),
            BuiltIn | Sites | Engine | Program | Attached => None,
        }
    }
}

impl StoreInfo {
    pub(crate) fn client(&self) -> Option<&ClientCapabilities> {
        self.capabilities.client.as_ref()
    }

    pub(crate) fn offered_reads(&self) -> &[Consistency] {
        self.client().map_or(&[], |client| &client.reads)
    }

    /// Whether a duplicate is a second HTTP request, which a node cannot tell from a new one.
    pub(crate) fn duplicates_are_requests(&self) -> bool {
        !self.subject().is_in_process() && self.capabilities.links == LinkControl::Messages
    }

    pub(crate) fn has_fixed_leader(&self) -> bool {
        self.client().is_some_and(|client| client.fixed_leader)
    }

    pub(crate) fn failover(&self) -> Duration {
        Duration::from_millis(self.timers.failover_ms)
    }

    /// Returns why the store cannot have `fault`; `None` if it can.
    pub(crate) fn refusal(&self, fault: &Fault) -> Option<&str> {
        match (self.subject(), fault) {
            (Attached, _) => {
                Some("an attached cluster gets no faults, because someone else runs its nodes")
            }
            (BuiltIn | Sites, _) => None,
            (Servers, Fault::Client { fault, .. }) => stream_refusal(fault),
            (Servers, _) => Some(NOT_OUR_SERVER),
            (Engine | BareEngine | Program | Service, _) => self.process_refusal(fault),
        }
    }

    fn process_refusal(&self, fault: &Fault) -> Option<&str> {
        let links = self.capabilities.links;
        match fault {
            Fault::Pause { .. } => None,
            Fault::Kill { disk, .. } => self.damage_refusal(*disk),
            Fault::ClockSkew { .. } | Fault::ClockJump { .. } => {
                Some("a process reads the clock of the machine, which cluster does not change")
            }
            Fault::SlowDisk { .. }
            | Fault::FullDisk { .. }
            | Fault::FailSync { .. }
            | Fault::CorruptTail { .. } => Some(REAL_DISK),
            _ if links == LinkControl::None => Some(
                "faults of links need Linux: only there can the proxy tell which node opened a connection",
            ),
            _ if links == LinkControl::Messages => None,
            Fault::Links { only, .. } if only.iter().any(|selector| selector.class().is_some()) => {
                Some("the links carry byte streams, in which the proxy sees no classes of messages")
            }
            Fault::Links { fault, .. } | Fault::Client { fault, .. } => stream_refusal(fault),
            Fault::Partition { .. }
            | Fault::Split { .. }
            | Fault::Bridge { .. }
            | Fault::Ring
            | Fault::Isolate { .. } => None,
        }
    }

    /// Returns why the store cannot hold these messages; `None` if it can.
    pub(crate) fn hold_refusal(&self, hold: Hold) -> Option<&'static str> {
        if self.subject().is_in_process() {
            Some("the links between sites hold no messages; use a delay")
        } else {
            (self.capabilities.links != LinkControl::Messages && hold != Hold::All).then_some(
                "the links carry byte streams, in which the proxy sees no requests or answers; \
                hold all",
            )
        }
    }

    /// Returns why no trigger can fire at this moment; `None` if one can.
    pub(crate) fn trigger_refusal(&self, at: Moment) -> Option<&str> {
        let (links, subject) = (self.capabilities.links, self.subject());
        let shows_elections = |client: &ClientCapabilities| {
            client.terms || (client.leaders && subject.is_users_program())
        };
        if subject.has_operator() {
            Some("the clients of an attached cluster do not pass the proxy")
        } else if links == LinkControl::None {
            Some("triggers need Linux: only there can the proxy tell clients from nodes")
        } else if at == Moment::Delivered
            && (subject.is_in_process() || links != LinkControl::Messages)
        {
            Some("cluster does not read the messages between these nodes")
        } else if at == Moment::Term
            && (subject.is_in_process() || !self.client().is_some_and(shows_elections))
        {
            Some("its nodes report no terms")
        } else if subject.is_in_process() {
            (at == Moment::Logged)
                .then_some("these nodes log and apply a write in one step; use the moment applied")
        } else {
            (at == Moment::Logged)
                .then_some("the proxy does not see when a write is logged; use another moment")
        }
    }

    fn damage_refusal(&self, damage: DiskDamage) -> Option<&str> {
        match damage {
            DiskDamage::None => None,
            DiskDamage::Wipe => self.capabilities.wipe_refusal.as_deref(),
            DiskDamage::LoseUnsynced | DiskDamage::TearTail => Some(REAL_DISK),
        }
    }
}

const REAL_DISK: &str =
    "a process writes directly to the disk of the machine, which cluster does not break";

fn stream_refusal(fault: &LinkFault) -> Option<&'static str> {
    (fault.loss > 0 || fault.duplicate > 0 || fault.reorder > 0).then_some(
        "the links carry TCP byte streams, in which nothing is lost, duplicated or reordered; \
        use a cut, a delay or jitter",
    )
}
