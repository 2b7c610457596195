//! The values of a step's keys, as serde reads them. `actions` turns those of an action into an `Action`.

pub(super) mod actions;
mod conditions;
mod faults;
mod operations;
mod values;

use clap::ValueEnum;
use serde::Deserialize;

pub(crate) use conditions::{Condition, ExpectedTerm};
pub(crate) use faults::{AwaitTable, TriggerTable};
pub(crate) use operations::{ExpectedReplies, ExpectedReply};
pub(super) use values::Either;
pub(crate) use values::{NodeNames, Span};

use crate::base::types::{Election, Mode, Replication};

/// An election, a replication, or both: `"raft"`, `"sync"`, `"raft + quorum"`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct ModePattern {
    election: Option<Election>,
    replication: Option<Replication>,
}

impl ModePattern {
    pub(crate) fn matches(self, mode: Mode) -> bool {
        self.election
            .is_none_or(|election| election == mode.election)
            && self
                .replication
                .is_none_or(|replication| replication == mode.replication)
    }
}

impl TryFrom<String> for ModePattern {
    type Error = String;

    fn try_from(text: String) -> Result<ModePattern, String> {
        if let Ok(mode) = text.parse::<Mode>() {
            return Ok(ModePattern {
                election: Some(mode.election),
                replication: Some(mode.replication),
            });
        }

        let election = Election::from_str(&text, false).ok();
        let replication = Replication::from_str(&text, false).ok();
        if election.is_none() && replication.is_none() {
            return Err(format!(
                "{text} is no mode: expected an election (raft), a replication (quorum), \
                or both (raft + quorum)"
            ));
        }
        Ok(ModePattern {
            election,
            replication,
        })
    }
}
