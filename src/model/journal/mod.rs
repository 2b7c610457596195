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
//! `hosts/cluster/journal.rs` collects the entries in a [`timeline`], and `front/control/replay.rs` replays them.

mod commands;
#[cfg(test)]
mod quoting_tests;
mod request;
pub(crate) mod script;
pub(crate) mod timeline;

use crate::base::types::NodeId;
use crate::model::faults::{DiskDamage, Fault};
use crate::model::wire::faults::{FaultRequest, HealRequest};
use crate::model::wire::time::TimeRequest;

pub(crate) use request::{Call, ClientRequest};

#[derive(Debug, Clone)]
pub(crate) struct Entry {
    pub(crate) input: Input,
    pub(crate) effect: Effect,
    /// Its command exits with an error, as a step that gives up does, or a write to a follower.
    pub(crate) has_failed: bool,
    /// A hash of the cluster's state before the input, which a replay compares with its own. Only the first input of a
    /// request has one.
    pub(crate) fingerprint: Option<u64>,
    /// The timestamp of the recording just before the input was last performed.
    pub(crate) at: Option<u64>,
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
    /// The fault of `request`, with nodes in place of roles.
    pub(crate) resolved: Fault,
}

impl Input {
    /// Returns the bytes of its key and its value. All else in an input is small.
    pub(crate) fn size(&self) -> usize {
        let Input::Request(ClientRequest { call, .. }) = self else {
            return 0;
        };

        let key = call.key().map_or(0, |key| key.as_str().len());
        key + call.body().len()
    }
}
