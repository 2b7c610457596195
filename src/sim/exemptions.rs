//! What the simulator has not demanded of a run. Some checks hold only under conditions, such as that no disk is lost.
//!
//! A run notes each [`Exemption`] that it uses, a search counts those runs, and the report names them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::text::{format_count, join};
use crate::sim::world::World;

/// `sim --resume` saves these names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Exemption {
    UntestedPromise,
    NoFinale,
    SyncNeedsAllNodes,
    NoMinority,
    NoKnownMajority,
    NoOneWayCuts,
    AllowedLoss,
    UnreportedLoss,
    LostDisk,
    ChangedMembers,
    ReplacedLeaders,
    NoRemoval,
    UntimedAnswer,
    ExcludedFaults,
    NoRequests,
}

impl Exemption {
    /// Names what was not checked, and why.
    fn text(self) -> &'static str {
        match self {
            Exemption::UntestedPromise => "the promise of --expect, which nothing tested",
            Exemption::NoFinale => "convergence and lost writes, because the plan does not heal",
            Exemption::SyncNeedsAllNodes => {
                "writes at a bare majority, which sync does not promise"
            }
            Exemption::NoMinority => "writes at a bare majority, because no node was away",
            Exemption::NoKnownMajority => {
                "writes at a bare majority, after changes of members or lost disks"
            }
            Exemption::NoOneWayCuts => {
                "writes beside a one-way cut, which the mode does not promise"
            }
            Exemption::NoRemoval => "the removal of a member, because no voter was known",
            Exemption::UntimedAnswer => "the latency of an operation that did not succeed",
            Exemption::ExcludedFaults => "recovery from the faults that --faults leaves out",
            Exemption::NoRequests => {
                "that the cluster serves requests, because no client sends one"
            }
            Exemption::AllowedLoss => "lost writes, which the mode allows",
            Exemption::UnreportedLoss => {
                "reports of writes that a lost disk or a delete has hidden"
            }
            Exemption::LostDisk => {
                "some rules of elections, copies and recovery, after a lost disk"
            }
            Exemption::ChangedMembers => "exact quorums, after a change of members",
            Exemption::ReplacedLeaders => "that a leader stays, under membership faults",
        }
    }
}

/// How many runs have used each exemption.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Exemptions(BTreeMap<Exemption, u64>);

impl Exemptions {
    /// Notes an exemption of a single run.
    pub(super) fn note(&mut self, exemption: Exemption) {
        self.0.insert(exemption, 1);
    }

    pub(super) fn add(&mut self, other: &Exemptions) {
        for (exemption, runs) in &other.0 {
            *self.0.entry(*exemption).or_default() += runs;
        }
    }

    pub(crate) fn runs_with(&self, exemption: Exemption) -> u64 {
        self.0.get(&exemption).copied().unwrap_or(0)
    }

    /// Lists the exemptions of so many `runs` in one line. Returns `None` if there are none.
    pub(crate) fn describe(&self, runs: u64) -> Option<String> {
        let describe = |(exemption, count): (&Exemption, &u64)| match runs {
            1 => exemption.text().to_owned(),
            _ => {
                let count = format_count(*count, "run", "runs");
                format!("{} ({count})", exemption.text())
            }
        };

        (!self.0.is_empty()).then(|| join(self.0.iter().map(describe), "; "))
    }
}

impl World {
    /// Notes the exemptions that several invariants share, and that last until the end of the run.
    pub(super) fn note_lasting_exemptions(&mut self) {
        let lasting = [
            (Exemption::NoFinale, self.plan.finale.is_none()),
            (Exemption::LostDisk, self.checker.has_lost_disks),
            (Exemption::ChangedMembers, self.checker.has_changed_members),
            (Exemption::ReplacedLeaders, self.may_replace_leaders()),
        ];

        for (exemption, is_used) in lasting {
            if is_used {
                self.stats.exemptions.note(exemption);
            }
        }
    }
}
