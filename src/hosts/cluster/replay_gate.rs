//! Keeps clients away from a replay, and from a run that they have not meant. The nodes and the control server ask here
//! before they route a request.
//!
//! | request | during a replay | from a command that began before `time back` |
//! |---|---|---|
//! | [`Intent::Watch`] | waits | is served, so that the command learns what has happened |
//! | [`Intent::Read`] | waits | is refused |
//! | [`Intent::Change`] | is refused | is refused |
//!
//! A change never waits, because its client has chosen it for a state that no longer exists. In the restored run it
//! would be a new action, and replace the undone ones.

use std::fmt;

use http::HeaderMap;

use crate::hosts::cluster::journal::{Journal, REPLAY};
use crate::model::wire::replay::{ReplayDirection, action_id, known_replays};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Intent {
    /// Asks the control server about the cluster.
    Watch,
    /// Looks at a node, and sends no message.
    Read,
    /// May become an action.
    Change,
}

#[derive(Debug)]
pub(crate) enum NotAdmitted {
    Replaying(ReplayDirection),
    /// The client has begun in a run that `time back` has replaced.
    OfEarlierRun,
}

impl fmt::Display for NotAdmitted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NotAdmitted::Replaying(direction) => f.write_str(&direction.refusal()),
            NotAdmitted::OfEarlierRun => f.write_str(
                "the cluster has gone back in time since this command began; type it again if it still fits",
            ),
        }
    }
}

pub(crate) async fn admit(
    journal: &Journal,
    headers: &HeaderMap,
    intent: Intent,
) -> Result<(), NotAdmitted> {
    if action_id(headers) == Some(REPLAY) {
        return Ok(());
    }

    let is_of_earlier_run = known_replays(headers).is_some_and(|known| known < journal.replays());
    if is_of_earlier_run && intent != Intent::Watch {
        return Err(NotAdmitted::OfEarlierRun);
    }

    if intent != Intent::Change {
        journal.await_end_of_replay().await;
    }
    refuse_during_replay(journal)
}

/// For a cluster that was replaced, the replay never ends.
pub(crate) fn refuse_during_replay(journal: &Journal) -> Result<(), NotAdmitted> {
    match journal.replay() {
        Some(direction) => Err(NotAdmitted::Replaying(direction)),
        None => Ok(()),
    }
}
