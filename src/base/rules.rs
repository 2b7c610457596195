//! The rules of Raft that a cluster can run without, so that a user sees what each of them prevents.
//!
//! `--without` sets [`MissingRules`], a field of the options of Raft. The protocol asks for each rule in one place:
//! `replica/protocol/mod.rs` lists them.

use std::fmt;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use crate::base::text::name_of;

/// A rule of the Raft paper.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Rule {
    /// Without it, a restarted node has forgotten its vote (Figure 2)
    PersistentVote,
    /// Without it, a restarted node has an empty log and store (Figure 2)
    PersistentLog,
    /// Without it, a voter ignores the candidate's log (§5.4.1)
    ElectionRestriction,
    /// Without it, a leader commits an entry of an earlier term by counting replicas (§5.4.2)
    CommitRestriction,
    /// Without it, a new leader appends nothing, and serves reads before it has committed in its term (§8)
    NoOp,
}

impl Rule {
    /// Returns what the nodes do without this rule.
    pub(crate) fn consequence(self) -> &'static str {
        match self {
            Rule::PersistentVote => "a restarted node has forgotten its vote",
            Rule::PersistentLog => "a restarted node has an empty log and store",
            Rule::ElectionRestriction => "a voter ignores the candidate's log",
            Rule::CommitRestriction => {
                "a leader commits an entry of an earlier term by counting replicas"
            }
            Rule::NoOp => "a new leader serves reads before it knows what is committed",
        }
    }

    fn bit(self) -> u8 {
        1 << self as u8
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&name_of(*self))
    }
}

/// The rules that a cluster lacks. By default it lacks none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(from = "Vec<Rule>", into = "Vec<Rule>")]
pub struct MissingRules(u8);

impl MissingRules {
    #[inline]
    pub(crate) fn contains(self, rule: Rule) -> bool {
        self.0 & rule.bit() != 0
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.0 == 0
    }

    /// Names a mode that lacks these rules, such as `raft + quorum without no-op`.
    pub(crate) fn describe_mode(self, mode: impl fmt::Display) -> String {
        if self.is_empty() {
            mode.to_string()
        } else {
            format!("{mode} without {self}")
        }
    }

    /// Says that the cluster is unsafe, and why. It stands in place of the promise of the mode.
    pub(crate) fn warning(self) -> String {
        let explain = |rule: Rule| format!("without {rule}, {}", rule.consequence());
        let reasons: Vec<String> = self.iter().map(explain).collect();

        format!("this cluster is unsafe: {}", reasons.join("; "))
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = Rule> {
        let rules = Rule::value_variants().iter().copied();
        rules.filter(move |rule| self.contains(*rule))
    }
}

impl FromIterator<Rule> for MissingRules {
    fn from_iter<T: IntoIterator<Item = Rule>>(rules: T) -> MissingRules {
        let bits = rules.into_iter().fold(0, |bits, rule| bits | rule.bit());
        MissingRules(bits)
    }
}

impl From<Vec<Rule>> for MissingRules {
    fn from(rules: Vec<Rule>) -> MissingRules {
        rules.into_iter().collect()
    }
}

impl From<MissingRules> for Vec<Rule> {
    fn from(missing: MissingRules) -> Vec<Rule> {
        missing.iter().collect()
    }
}

/// Writes the value of `--without`, such as `persistent-vote,no-op`.
impl fmt::Display for MissingRules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<String> = self.iter().map(name_of).collect();
        f.pad(&names.join(","))
    }
}
