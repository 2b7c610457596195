//! The format of scenario files, as serde reads it. `src/manual/scenarios.md` describes it for users.
//!
//! This file has the top level, `[cluster]` and `[[step]]`. The modules have the values of a step's keys.

mod conditions;
mod faults;
mod operations;
mod values;

use clap::ValueEnum;
use serde::Deserialize;
use toml::Spanned;

pub use conditions::{ConditionTable, ExpectedTerm};
pub use faults::{
    ClientTable, CutTable, DiskTable, HealTable, IsolateTable, KillTable, KilledDisk, LinkTable,
    PartitionTable, ReviveTable, SkewTable,
};
pub use operations::{
    CasTable, DeleteTable, ExpectedReplies, ExpectedReply, GetTable, PutTable, ReadLevel,
};
pub(super) use values::either;
pub use values::{Chance, FromShorthand, NodeNames, Rate, Shorthand, Span};

use crate::base::types::{Election, Mode, Replication};
use crate::model::plan::Expect;

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct ScenarioFile {
    /// What the scenario shows, in one line.
    pub name: String,
    /// The public report that it follows.
    pub source: Option<String>,
    /// What the run is judged by.
    #[serde(default)]
    pub promise: Expect,
    #[serde(default)]
    pub verdict: ExpectedVerdict,
    /// How long a step may wait, unless it says otherwise.
    pub within: Option<Span>,
    #[serde(default)]
    pub cluster: ClusterTable,
    #[serde(default, rename = "step")]
    pub steps: Vec<Spanned<StepTable>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ExpectedVerdict {
    #[default]
    Kept,
    Broken,
    /// Acknowledged writes are lost, whether or not the promise allows it.
    Lost,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct ClusterTable {
    /// Default: 3.
    pub nodes: Option<Spanned<usize>>,
    #[serde(default)]
    pub election: Election,
    #[serde(default)]
    pub replication: Replication,
    pub heartbeat: Option<Span>,
    pub election_timeout: Option<Spanned<Span>>,
    pub write_timeout: Option<Span>,
    #[serde(default)]
    pub fixed_timeout: bool,
    /// Default: `true`.
    pub pre_vote: Option<bool>,
    /// Default: `true`.
    pub check_quorum: Option<bool>,
}

/// A step speaks, waits, and then does at most one thing.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", default)]
pub struct StepTable {
    /// What an exercise says before the step.
    pub say: Option<String>,
    /// The same in French.
    pub say_fr: Option<String>,
    /// The modes in which the step is played. Default: all.
    pub only_in: Vec<ModePattern>,
    /// Wait until this time since the cluster was ready.
    pub at: Option<Spanned<Span>>,
    /// Wait until this condition holds.
    #[serde(deserialize_with = "either")]
    pub after: Option<ConditionTable>,
    /// How long the step may wait.
    pub within: Option<Span>,
    /// How long the action must take.
    pub at_least: Option<Span>,
    /// Duration of a fault or an `always` condition.
    #[serde(rename = "for")]
    pub duration: Option<Span>,
    /// The name by which the fault can be healed.
    pub name: Option<String>,
    /// Remember the current leader as `old-leader`, and its term as `same`.
    pub remember: bool,
    #[serde(deserialize_with = "either")]
    pub partition: Option<PartitionTable>,
    #[serde(deserialize_with = "either")]
    pub isolate: Option<IsolateTable>,
    #[serde(deserialize_with = "either")]
    pub cut: Option<CutTable>,
    pub link: Option<LinkTable>,
    pub client: Option<ClientTable>,
    pub pause: Option<NodeNames>,
    pub resume: Option<NodeNames>,
    pub skew: Option<SkewTable>,
    pub disk: Option<DiskTable>,
    #[serde(deserialize_with = "either")]
    pub heal: Option<HealTable>,
    #[serde(deserialize_with = "either")]
    pub kill: Option<KillTable>,
    #[serde(deserialize_with = "either")]
    pub revive: Option<ReviveTable>,
    pub add: Option<bool>,
    pub remove: Option<NodeNames>,
    pub transfer: Option<NodeNames>,
    pub put: Option<PutTable>,
    pub get: Option<GetTable>,
    pub delete: Option<DeleteTable>,
    pub cas: Option<CasTable>,
    /// Wait until this condition holds.
    #[serde(deserialize_with = "either")]
    pub eventually: Option<ConditionTable>,
    /// Fail if this condition does not hold at every check, for a time or until the last step.
    #[serde(deserialize_with = "either")]
    pub always: Option<ConditionTable>,
}

/// An election, a replication, or both: `"raft"`, `"sync"`, `"raft + quorum"`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct ModePattern {
    election: Option<Election>,
    replication: Option<Replication>,
}

impl ModePattern {
    pub fn matches(self, mode: Mode) -> bool {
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
