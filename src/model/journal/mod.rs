//! The inputs of a run that began with stopped time.
//!
//! Such a run depends only on the flags of `up`, on its seed, and on these inputs in their order. So `time back` boots
//! the cluster again and replays all but the last ones, and `save FILE.sh` writes them as commands.
//!
//! ```text
//! typed or clicked           entries                     effect
//! cluster kill 1 2           Kill node-1                 BeginsAction
//!                            Kill node-2                 ContinuesAction
//! curl localhost:4003/key/x  Request                     None: a local read changes nothing, but the diagram shows it
//! a click on a message       Time(Deliver, a selection)  BeginsAction
//! ```
//!
//! `hosts/cluster/journal.rs` collects the entries, and `front/control/replay.rs` replays them.

mod commands;
mod faults;
#[cfg(test)]
mod quoting_tests;
pub(crate) mod script;

use std::sync::Arc;

use crate::base::types::{EntryId, NodeId};
use crate::base::value::{Key, Value};
use crate::model::faults::{DiskDamage, Fault, LinkExtras};
use crate::model::wire::data::Consistency;
use crate::model::wire::faults::{FaultRequest, HealRequest};
use crate::model::wire::time::TimeRequest;
use crate::replica::kv::{Condition, Preconditions};

#[derive(Debug, Clone)]
pub(crate) struct Entry {
    pub(crate) input: Input,
    pub(crate) effect: Effect,
    /// Its command exits with an error, as a step that gives up does, or a write to a follower.
    pub(crate) has_failed: bool,
    /// A hash of the cluster's state before the input, which a replay compares with its own. Only the first input of a
    /// request has one.
    pub(crate) fingerprint: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Effect {
    None,
    BeginsAction,
    ContinuesAction,
}

#[derive(Debug, Clone)]
pub(crate) enum Input {
    /// It names a message by a selection, and never by its number.
    Time(TimeRequest),
    Kill(NodeId, DiskDamage),
    Revive {
        node: NodeId,
        force_voter: bool,
    },
    Inject(Box<Injection>),
    Heal {
        request: HealRequest,
        /// The node whose pause is all that the request has named.
        resumed: Option<NodeId>,
    },
    /// Lets later messages pass the hold with this name.
    LetPass(String),
    Request(ClientRequest),
}

#[derive(Debug, Clone)]
pub(crate) struct Injection {
    pub(crate) request: FaultRequest,
    pub(crate) extras: LinkExtras,
    /// The fault of `request`, with nodes in place of roles.
    pub(crate) resolved: Fault,
}

/// What a client has sent to the port of a node.
#[derive(Debug, Clone)]
pub(crate) struct ClientRequest {
    pub(crate) node: NodeId,
    pub(crate) call: Call,
    pub(crate) preconditions: Option<Arc<Preconditions>>,
    /// A step reports the response, so a repetition must not wait for it.
    pub(crate) is_detached: bool,
}

#[derive(Debug, Clone)]
pub(crate) enum Call {
    Put(Key, Value),
    Delete(Key),
    Get(Key, Consistency),
    /// A linearizable list of keys, as `export` asks for.
    List,
}

impl Input {
    /// Returns the bytes of its key and its value. All else in an input is small.
    pub(crate) fn size(&self) -> usize {
        let Input::Request(ClientRequest { call, .. }) = self else {
            return 0;
        };

        let key = call.key().map_or(0, |key| key.as_str().len());
        match call {
            Call::Put(_, value) => key + value.as_str().len(),
            Call::Delete(_) | Call::Get(..) | Call::List => key,
        }
    }
}

impl Call {
    pub(crate) fn key(&self) -> Option<&Key> {
        match self {
            Call::Put(key, _) | Call::Delete(key) | Call::Get(key, _) => Some(key),
            Call::List => None,
        }
    }
}

impl ClientRequest {
    fn condition(&self) -> Option<&Condition> {
        self.preconditions.as_ref()?.condition.as_ref()
    }

    /// Returns the idempotency key as the value of its header, where only quotes keep spaces at its ends.
    pub(crate) fn idempotency_header(&self) -> Option<String> {
        let key = self.preconditions.as_ref()?.idempotency_key.as_ref()?;

        let key = key.as_str();
        if key == key.trim() {
            return Some(key.to_owned());
        }
        Some(format!("\"{key}\""))
    }

    /// Returns the name and the value of the header with the condition.
    pub(crate) fn condition_header(&self) -> Option<(&'static str, String)> {
        Some(match self.condition()? {
            Condition::Present => ("If-Match", "*".to_owned()),
            Condition::Absent => ("If-None-Match", "*".to_owned()),
            Condition::VersionIn(versions) => ("If-Match", etags(versions)),
            Condition::VersionNotIn(versions) => ("If-None-Match", etags(versions)),
        })
    }
}

/// A node keeps no tag that is not a version. Any such tag can stand for it, because none matches.
fn etags(versions: &[EntryId]) -> String {
    if versions.is_empty() {
        return "\"none\"".to_owned();
    }

    let tags = Vec::from_iter(versions.iter().map(|version| version.etag_between("\"")));
    tags.join(",")
}
