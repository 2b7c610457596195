//! What is under test.
//!
//! A [`StoreUnderTest`] is the built-in store, or another one with its description. The flags choose the nodes of a new
//! cluster (`external/launch.rs`), so it is known before the boot as well as after it.
//!
//! A description also says which kind of [`Subject`] it is, and only [`StoreInfo::subject`] reads that. Other code asks
//! the questions below, or matches on all variants. No question has a default answer, so the compiler lists what a new
//! subject needs.

use Subject::{Attached, BareEngine, BuiltIn, Engine, Program, Servers, Service, Sites};

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::types::NodeId;
use crate::model::wire::data::Consistency;
use crate::model::wire::programs::Programs;
use crate::model::wire::store::{ClientCapabilities, LinkControl, Promise, StoreInfo, Timers};

/// In JSON, the built-in store is null.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum StoreUnderTest {
    /// Our own nodes, with one leader. Their mode says everything about them.
    #[default]
    BuiltIn,
    Other(Box<StoreInfo>),
}

impl From<StoreInfo> for StoreUnderTest {
    fn from(info: StoreInfo) -> StoreUnderTest {
        StoreUnderTest::Other(Box::new(info))
    }
}

impl StoreUnderTest {
    pub(crate) fn is_built_in(&self) -> bool {
        matches!(self, StoreUnderTest::BuiltIn)
    }

    fn info(&self) -> Option<&StoreInfo> {
        match self {
            StoreUnderTest::BuiltIn => None,
            StoreUnderTest::Other(info) => Some(info),
        }
    }

    pub(crate) fn subject(&self) -> Subject {
        self.info().map_or(BuiltIn, StoreInfo::subject)
    }

    /// Returns the name of the engine, unless a mode names the store.
    pub(crate) fn engine(&self) -> Option<&str> {
        Some(&self.info()?.engine)
    }

    /// Returns the promise, unless it follows from a mode.
    pub(crate) fn promise(&self) -> Option<&Promise> {
        Some(&self.info()?.promise)
    }

    /// Returns how slow the store is, unless that follows from the election timeout.
    pub(crate) fn timers(&self) -> Option<Timers> {
        Some(self.info()?.timers)
    }

    /// Returns what the gateway's client can do, if the operations pass the gateway.
    pub(crate) fn client(&self) -> Option<&ClientCapabilities> {
        self.info()?.client()
    }

    /// Returns the reads of that client, from the weakest to the strongest.
    pub(crate) fn offered_reads(&self) -> &[Consistency] {
        self.info().map_or(&[], StoreInfo::offered_reads)
    }

    /// See [`ClientCapabilities::not_done`].
    pub(crate) fn not_done(&self) -> Option<&str> {
        self.client()?.not_done.as_deref()
    }

    pub(crate) fn has_siblings(&self) -> bool {
        self.promise().is_some_and(|promise| promise.siblings)
    }

    pub(crate) fn programs(&self) -> Option<&Programs> {
        self.info()?.programs.as_ref()
    }

    pub(crate) fn sites(&self) -> &[Vec<NodeId>] {
        self.info().map_or(&[], |info| &info.sites)
    }

    pub(crate) fn bypasses(&self) -> &[String] {
        self.info().map_or(&[], |info| &info.bypasses)
    }

    /// Returns the further addresses of `node` for clients, by name.
    pub(crate) fn addresses_of(&self, node: &NodeId) -> Option<&BTreeMap<String, String>> {
        self.info()?.addresses.get(node)
    }

    /// Whether the nodes send each other HTTP messages that faults can read.
    pub(crate) fn carries_http(&self) -> bool {
        self.info()
            .is_some_and(|info| info.capabilities.links == LinkControl::Messages)
    }

    pub(crate) fn has_unread_connections(&self) -> bool {
        self.info().is_some_and(|info| info.unread_connections > 0)
    }

    pub(crate) fn duplicates_are_requests(&self) -> bool {
        self.info().is_some_and(StoreInfo::duplicates_are_requests)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Subject {
    /// Our own nodes, with one leader.
    BuiltIn,
    /// Our own nodes, with a leader in each site: `--leaders`.
    Sites,
    /// Another store, which a recipe starts: `--engine`.
    Engine,
    /// The same, if the recipe names no store client.
    BareEngine,
    /// A store that the user wrote: `--exec` or `--compose`.
    Program,
    /// A program of the user whose routes we do not know, as with `--contract none`.
    Service,
    /// Servers that the user runs, behind our proxy: `--server` or `--env`.
    Servers,
    /// A cluster that someone else runs, and whose clients do not pass our proxy: `cluster attach`.
    Attached,
}

impl StoreInfo {
    pub(crate) fn subject(&self) -> Subject {
        match (&self.programs, self.client()) {
            _ if self.capabilities.attached => Attached,
            _ if self.capabilities.servers => Servers,
            _ if self.capabilities.in_process => Sites,
            (None, Some(_)) => Engine,
            (None, None) => BareEngine,
            (Some(_), Some(_)) => Program,
            (Some(_), None) => Service,
        }
    }
}

impl Subject {
    /// Whether the nodes report their logs, their votes and their lost writes, so that we need not infer those.
    pub(crate) fn shows_logs(self) -> bool {
        match self {
            BuiltIn => true,
            Sites | Engine | BareEngine | Program | Service | Servers | Attached => false,
        }
    }

    /// Whether we see the nodes only through the gateway and its probes. A failure may then be that of our client.
    pub(crate) fn is_behind_gateway(self) -> bool {
        match self {
            Sites | Engine | BareEngine | Program | Service | Servers | Attached => true,
            BuiltIn => false,
        }
    }

    /// Whether the nodes run inside this program, which can then break their clocks and disks.
    pub(crate) fn is_in_process(self) -> bool {
        match self {
            BuiltIn | Sites => true,
            Engine | BareEngine | Program | Service | Servers | Attached => false,
        }
    }

    /// Whether the nodes are programs that the user wrote. Their timers are slow, and their failures need advice.
    pub(crate) fn is_users_program(self) -> bool {
        match self {
            Program | Service => true,
            BuiltIn | Sites | Engine | BareEngine | Servers | Attached => false,
        }
    }

    /// Whether each site has a leader, so that several leaders are normal.
    pub(crate) fn has_sites(self) -> bool {
        match self {
            Sites => true,
            BuiltIn | Engine | BareEngine | Program | Service | Servers | Attached => false,
        }
    }

    /// Whether someone else injects the faults, at times that we do not know.
    pub(crate) fn has_operator(self) -> bool {
        match self {
            Attached => true,
            BuiltIn | Sites | Engine | BareEngine | Program | Service | Servers => false,
        }
    }

    /// Whether faults break only the connections of clients. An outage then takes the place of a kill.
    pub(crate) fn faults_only_connections(self) -> bool {
        match self {
            Servers => true,
            BuiltIn | Sites | Engine | BareEngine | Program | Service | Attached => false,
        }
    }

    /// Whether it is the user's own service or server, for which no store client can exist.
    pub(crate) fn needs_command(self) -> bool {
        match self {
            Service | Servers => true,
            BuiltIn | Sites | Engine | BareEngine | Program | Attached => false,
        }
    }

    /// Whether we send no operations of our own, so that only the user's command can judge a run.
    pub(crate) fn is_judged_by_command(self) -> bool {
        match self {
            BareEngine | Service | Servers => true,
            BuiltIn | Sites | Engine | Program | Attached => false,
        }
    }
}
