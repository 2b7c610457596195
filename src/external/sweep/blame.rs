//! Decides whether the store, and not the client, may be why a command has failed.
//!
//! A correct client fails too if a node crashes, or if the store loses an acknowledged write. The report says so, to
//! keep the user from searching their own code. That a store *may* lose writes excuses no client: we must have seen it.

use std::fmt;

use crate::base::text::format_count;
use crate::base::types::NodeId;
use crate::external::points::run::Run;

pub(super) enum Blame {
    Crashed { node: NodeId, why: String },
    LostWrites(u64),
}

impl Blame {
    /// Returns `None` if the command succeeded, or we saw no failure of the store.
    pub(super) fn of(run: &Run) -> Option<Blame> {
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

        let lost = run.store.lost_writes;
        (lost > 0).then_some(Blame::LostWrites(lost))
    }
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
        }
    }
}
