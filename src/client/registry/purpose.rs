//! Whose a running cluster is, and which cluster a command without a name means.
//!
//! The user's own clusters come first. A lesson comes next, because it asks the student to type commands. The cluster of
//! a test needs its name, so that no command breaks or ends it by accident, and no test depends on being alone.

use serde::{Deserialize, Serialize};

use super::{ClusterName, StateFile};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "camelCase")]
pub enum Purpose {
    /// It runs until the user ends it.
    #[default]
    Ordinary,
    Lesson,
    /// `chaos`, `sweep` or `crashtest` runs a command against it.
    Checker,
    /// It ends with the command of `up -- COMMAND`.
    Command,
    /// It ends with the process of `up --owner`.
    Owner {
        pid: u32,
    },
}

impl Purpose {
    pub(crate) fn is_ordinary(self) -> bool {
        self == Purpose::Ordinary
    }

    pub(crate) fn has_owner(self) -> bool {
        matches!(self, Purpose::Owner { .. })
    }

    /// Names what the cluster belongs to.
    pub(crate) fn holder(self) -> String {
        match self {
            Purpose::Ordinary => "you".to_owned(),
            Purpose::Lesson => "a lesson".to_owned(),
            Purpose::Checker => "a checker".to_owned(),
            Purpose::Command => "a command".to_owned(),
            Purpose::Owner { pid } => format!("process {pid}"),
        }
    }
}

/// How well a cluster fits a command without a name. The first variant fits best.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Ordinary,
    /// The user has chosen the name that a command may leave out.
    CalledDefault,
    Lesson,
}

/// Returns `None` if only a command with its name reaches the cluster.
fn rank(state: &StateFile) -> Option<Rank> {
    match state.purpose {
        Purpose::Ordinary => Some(Rank::Ordinary),
        Purpose::Lesson => Some(Rank::Lesson),
        Purpose::Checker | Purpose::Command | Purpose::Owner { .. } => {
            (state.name == ClusterName::default().as_str()).then_some(Rank::CalledDefault)
        }
    }
}

pub(super) fn is_users_own(state: &StateFile) -> bool {
    matches!(rank(state), Some(Rank::Ordinary | Rank::CalledDefault))
}

/// Returns the clusters that fit a command without a name best.
pub(super) fn meant_without_name(running: &[StateFile]) -> Vec<&StateFile> {
    let best = running.iter().filter_map(rank).min();
    let is_best = |state: &&StateFile| best.is_some() && rank(state) == best;

    running.iter().filter(is_best).collect()
}
