//! Decides whether the store, and not the client, may be why a command has failed.
//!
//! A correct client fails too if a node crashes, or if the store loses an acknowledged write. The report says so, to
//! keep the user from searching their own code.

use std::fmt;

use crate::base::text::format_count;
use crate::base::types::NodeId;
use crate::external::points::run::{Ending, Run};
use crate::external::sweep::reaction::was_served;
use crate::hosts::cluster::requests::LoggedRequest;
use crate::model::wire::triggers::RequestFault;

pub(super) enum Blame {
    Crashed {
        node: NodeId,
        why: String,
    },
    LostWrites(u64),
    /// We saw no loss, but the store does not rule one out after this fault.
    MayHaveLostWrite,
}

impl Blame {
    /// `fault` has hit the request at `position` of `run`. Returns `None` if the command succeeded, or the store is
    /// sound.
    pub(super) fn of(run: &Run, fault: RequestFault, position: usize) -> Option<Blame> {
        if run.ending.is_success() {
            return None;
        }

        for node in &run.store.nodes {
            if let Some(why) = node.crash.as_ref().or(node.cannot_start.as_ref()) {
                // Advice and the node's output follow the cause.
                let cause = why.split([';', '\n']).next().unwrap_or_default();
                return Some(Blame::Crashed {
                    node: node.id.clone(),
                    why: cause.to_owned(),
                });
            }
        }

        if run.store.lost_writes > 0 {
            return Some(Blame::LostWrites(run.store.lost_writes));
        }

        // A lost write makes a check fail. It does not make a command hang.
        let has_exited = matches!(run.ending, Ending::Exited(_));
        if has_exited && may_lose_write(run, fault, position) {
            return Some(Blame::MayHaveLostWrite);
        }
        None
    }

    pub(super) fn is_certain(&self) -> bool {
        !matches!(self, Blame::MayHaveLostWrite)
    }
}

fn may_lose_write(run: &Run, fault: RequestFault, position: usize) -> bool {
    let store = &run.store;
    if store.promises_no_lost_acks || store.subject.faults_only_connections() {
        return false;
    }

    let at_risk = if fault == RequestFault::Kill {
        // The node acknowledges nothing from the kill until its return, and loses nothing after that.
        &run.requests[..position]
    } else if fault.affects_node() && store.nodes.len() > 1 {
        // A paused or isolated leader may acknowledge writes even after another node has replaced it.
        &run.requests[..]
    } else {
        return false;
    };
    at_risk.iter().any(is_acknowledged_write)
}

fn is_acknowledged_write(logged: &LoggedRequest) -> bool {
    was_served(logged) && !logged.request.is_read() && !logged.request.is_handshake()
}

impl fmt::Display for Blame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Blame::Crashed { node, why } => {
                write!(f, "the store failed, because {node} crashed ({why})")
            }
            Blame::LostWrites(count) => {
                let writes = format_count(*count, "acknowledged write", "acknowledged writes");
                write!(f, "the store, not the client, lost {writes}")
            }
            Blame::MayHaveLostWrite => f.write_str(
                "the store may have lost an acknowledged write through no mistake of the client",
            ),
        }
    }
}
