//! Says in plain words what a run that has passed has shown of the promise:
//!
//! ```text
//! the replicas converged; 95 acknowledged writes were lost, which async allows
//! ```
//!
//! It names only the claims that are held. A weak promise can hold although writes are lost, and must not hide them.

use crate::base::text::{format_count, join_names, name_of};
use crate::base::types::Replication;
use crate::model::plan::Expect;
use crate::model::wire::subject::StoreUnderTest;
use crate::trials::chaos::losses::Losses;
use crate::trials::chaos::trial::{ChaosResult, PlannedRun};
use crate::trials::chaos::verdict::Judge;
use crate::trials::record::{Claim, Entry, Finding, Record, Role};

impl PlannedRun {
    pub(crate) fn describe_pass(&self, result: &ChaosResult) -> String {
        let judge = self.judge();
        let held = judge.describe_held(&result.record);

        let mut clauses = vec![held.unwrap_or_else(|| "no violation was found".to_owned())];
        clauses.extend(judge.describe_allowed_losses(&result.losses));
        if self.subject().is_users_program() && self.has_clients {
            clauses.extend(describe_undemanded(&result.record, &result.losses));
        }
        if self.subject().has_operator() {
            clauses.push("chaos injected no fault".to_owned());
        }
        clauses.join("; ")
    }
}

/// The author of a program would take these two for granted.
fn describe_undemanded(record: &Record, losses: &Losses) -> Option<String> {
    let is_held = |claim| record.finding(claim).is_some_and(Finding::is_held);
    if is_held(Claim::LinearizableReads) {
        return None;
    }

    let unchecked = if is_held(Claim::LostWrites) || !losses.lost.is_empty() {
        "stale reads"
    } else {
        "lost writes and stale reads"
    };
    Some(format!("{unchecked} were not checked"))
}

impl Judge<'_> {
    /// Returns `None` if no part of the promise is held.
    pub(crate) fn describe_held(&self, record: &Record) -> Option<String> {
        let entries = record.entries().iter();
        let held = entries.filter(|entry| entry.finding.is_held() && entry.role != Role::Invariant);
        let clauses = Vec::from_iter(held.filter_map(|entry| self.clause(entry)));

        (!clauses.is_empty()).then(|| join_names(&clauses))
    }

    fn clause(&self, entry: &Entry) -> Option<String> {
        let limit = match &entry.finding {
            Finding::Held(evidence) => evidence.left_out().first(),
            _ => None,
        };

        let clause = match (entry.claim, self.plan.expect) {
            (Claim::LinearizableReads, Expect::Promised) if limit.is_some() => {
                "the reads that the guarantee covers were linearizable"
            }
            (Claim::LinearizableReads, _) => "the history was linearizable",
            (Claim::OrderOfReads, Expect::Sequential) => "the history was sequentially consistent",
            (Claim::OrderOfReads, Expect::ReadYourWrites) => "each client read its own writes",
            (Claim::OrderOfReads, _) => "no client read an older value than before",
            (Claim::LostWrites, _) => "no acknowledged write was lost",
            (Claim::OneLeader, Expect::OneLeader) if self.store.is_built_in() => {
                "no two nodes led at once for more than two election timeouts"
            }
            (Claim::OneLeader, _) => "no term had two leaders",
            (Claim::Convergence, _) => "the replicas converged",
            (Claim::Availability, _) if let Some(limit) = limit => {
                &format!("the majority acknowledged writes ({limit})")
            }
            (Claim::Availability, _) => "the majority acknowledged writes",
            (Claim::MinAvailability, _) => "enough operations were answered",
            (Claim::Command, _) => "the command succeeded",
            _ => return None,
        };
        Some(clause.to_owned())
    }

    /// Returns `None` if no write is lost.
    pub(crate) fn describe_allowed_losses(&self, losses: &Losses) -> Option<String> {
        let mode = self.plan.mode;
        let promise = match self.store {
            _ if self.is_named() => format!("the promise {}", name_of(self.plan.expect)),
            StoreUnderTest::Other(store) => format!("the promise of {}", store.engine),
            StoreUnderTest::BuiltIn if mode.replication == Replication::Async => "async".to_owned(),
            StoreUnderTest::BuiltIn => mode.to_string(),
        };

        Some(format!("{}, which {promise} allows", losses.counted()?))
    }
}

impl Losses {
    /// Returns the number of lost writes in words, or `None` if none is lost.
    pub(crate) fn counted(&self) -> Option<String> {
        let writes = format_count(
            self.lost.len(),
            "acknowledged write was",
            "acknowledged writes were",
        );
        (!self.lost.is_empty()).then(|| format!("{writes} lost"))
    }
}
