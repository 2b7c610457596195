//! Judges the reads of a run with the history checker, and counts those that could have violated the promise.
//!
//! The final reads come after the cluster has settled, so they can show only a lost write. They decide eventual
//! consistency, test linearizability and sequential consistency in part, and the session guarantees not at all.

use std::time::Instant;

use crate::check::evidence::{describe_lack, evidence, has_read_after_delete};
use crate::check::history::{Call, Operation};
use crate::check::{Budget, Decision, History, Property};
use crate::model::plan::history_check;
use crate::model::plan::{Expect, ReadConsistency};
use crate::model::wire::data::Consistency;
use crate::model::wire::store::Promise;
use crate::trials::chaos::ending::{NO_WRITE, UNSETTLED};
use crate::trials::chaos::verdict::{JUDGING_TIMEOUT, Judge};
use crate::trials::harness::recorded_run::{RecordedOperation, RecordedRun};
use crate::trials::record::{Claim, Evidence, Finding, Record, Role, Witness};

const ONLY_FINAL_READS: &str = "only the final reads followed a write";
const BLIND_SWAP: &str =
    "an unmet cas shows nothing, because the version of its value was not known";
const READ_AFTER_DELETE: &str = "a read that found no key may precede the writes or follow \
    a delete, so later reads were not compared with it";
const SIBLINGS: &str =
    "the checker expects one value for each read, but a read of siblings returns several";

impl Judge<'_> {
    /// Whether the operations of a run that may still go on violate the promise.
    pub(crate) fn has_violating_reads(&self, run: &RecordedRun) -> bool {
        let property = self.property(&self.promise(run));
        let finding = self.check_history(property, &self.with_single_values(run));
        finding.is_some_and(|finding| finding.is_violated())
    }

    pub(super) fn assess_reads(&self, promise: &Promise, run: &RecordedRun, record: &mut Record) {
        let property = self.property(promise);
        let claim = match property {
            None => Claim::WrittenValues,
            Some(Property::Linearizable) => Claim::LinearizableReads,
            Some(Property::Eventual) => Claim::FinalReads,
            Some(_) => Claim::OrderOfReads,
        };

        let finding = self
            .check_history(property, run)
            .unwrap_or_else(|| self.weigh_reads(property, run));
        if finding.is_held() && self.has_only_final_reads(property, run) {
            record.note_untested(Claim::ReadsDuringFaults, ONLY_FINAL_READS);
        }
        if property.is_some() {
            return self.add_part(promise, claim, finding, record);
        }

        // No promise names this check, so it is worth an entry only if it fails.
        if finding.is_violated() {
            record.add(claim, Role::Optional, finding);
        }
        if promise.siblings && orders_reads(self.plan.expect) {
            record.require(Claim::OrderOfReads, Finding::unsupported(SIBLINGS));
        }
    }

    /// Returns what the history must satisfy. Even `None` demands that each value that was read was written.
    fn property(&self, promise: &Promise) -> Option<Property> {
        if promise.siblings {
            return None;
        }

        // The nodes of an engine are compared while the cluster settles, not through the history.
        let expect = self.plan.expect;
        if expect == Expect::Eventual && !self.subject().shows_logs() {
            return None;
        }
        expect.property(promise)
    }

    /// Whether the promise applies to an operation. The store's own promise covers only linearizable reads, and a named
    /// one covers the reads that the user chose.
    fn covers(&self, operation: &RecordedOperation) -> bool {
        let weakest = match self.plan.expect {
            Expect::Promised => Consistency::Linearizable,
            _ => self.reads(),
        };

        match operation.reading {
            Some(ReadConsistency::Local(_)) => weakest == Consistency::Local,
            Some(ReadConsistency::Leader) => weakest != Consistency::Linearizable,
            Some(ReadConsistency::Linearizable(_)) | None => true,
        }
    }

    /// Returns `None` if the checker finds that the history meets the requirement.
    fn check_history(&self, property: Option<Property>, run: &RecordedRun) -> Option<Finding> {
        let is_ordered = property.is_some_and(Property::needs_order);
        let history = run.history_of(|operation| !is_ordered || self.covers(operation));
        let whole = run.history_of(|_| true);

        let deadline = Instant::now() + JUDGING_TIMEOUT;
        let budget = Budget::from(deadline);
        match history_check::check_history(property, &history, &whole, budget, deadline) {
            Decision::Holds(_) => None,
            Decision::Undecided { why, .. } => {
                let lacks_final_reads = property == Some(Property::Eventual)
                    && run.operations.iter().all(|read| !read.is_final);
                let why = if lacks_final_reads { UNSETTLED } else { &why };
                Some(Finding::unobserved(why))
            }
            Decision::Violated(contradiction) => {
                let budget = Budget::from(Instant::now() + JUDGING_TIMEOUT);
                let node_of =
                    |operation: &Operation| run.node_of(operation).map(ToString::to_string);
                let witness = Witness::of(contradiction, &history, budget, &node_of);
                Some(Finding::Violated(witness))
            }
        }
    }

    /// Returns the finding on a history that the checker has accepted.
    fn weigh_reads(&self, property: Option<Property>, run: &RecordedRun) -> Finding {
        match property {
            Some(property) if property.needs_order() => self.weigh_ordered_reads(property, run),
            Some(property @ (Property::ReadYourWrites | Property::MonotonicReads)) => {
                let history = run.history_of(|operation| !operation.is_final);
                let is_limited =
                    property == Property::MonotonicReads && has_read_after_delete(&history);

                let limit = is_limited.then(|| READ_AFTER_DELETE.to_owned());
                let evidence = count_reads(property, &history);
                Finding::held_if(evidence, self.describe_lack(property)).leaving_out(limit)
            }
            _ => {
                let operations = run.operations.iter();
                let final_reads = operations.filter(|read| read.is_final && read.is_answered());
                Finding::held_if(Evidence::of(final_reads.count(), "read", "reads"), NO_WRITE)
            }
        }
    }

    fn describe_lack(&self, property: Property) -> String {
        let advice = match (self.scenario, property) {
            (None, _) => "give a longer --for",
            (Some(_), Property::MonotonicReads) => "add a put, and two gets of the same client",
            (Some(_), _) => "add a get after the put",
        };
        format!("{}; {advice}", describe_lack(property))
    }

    fn weigh_ordered_reads(&self, property: Property, run: &RecordedRun) -> Finding {
        let has_write = run.scheduled().any(RecordedOperation::is_acknowledged);
        let uncovered = self.describe_uncovered_reads(run);

        let covered = run.history_of(|operation| self.covers(operation));
        let Some(evidence) = count_reads(property, &covered) else {
            return match uncovered {
                _ if !has_write => Finding::untested(NO_WRITE),
                Some(why) => Finding::untested(why),
                None => Finding::untested(self.describe_lack(property)),
            };
        };

        let is_blind_swap = |operation: &RecordedOperation| {
            operation.is_refused_swap() && matches!(operation.call, Call::Write(_))
        };
        let blind = run.scheduled().any(is_blind_swap);
        let limits = uncovered
            .into_iter()
            .chain(blind.then(|| BLIND_SWAP.to_owned()));
        Finding::Held(evidence).leaving_out(limits)
    }

    /// Returns `false` if the result already names reads that the promise does not cover.
    fn has_only_final_reads(&self, property: Option<Property>, run: &RecordedRun) -> bool {
        let Some(property) = property.filter(|property| property.needs_order()) else {
            return false;
        };
        if self.describe_uncovered_reads(run).is_some() {
            return false;
        }

        let scheduled = run.history_of(|operation| !operation.is_final);
        evidence(property, &scheduled).is_empty()
    }

    fn describe_uncovered_reads(&self, run: &RecordedRun) -> Option<String> {
        let mut operations = run.scheduled();
        let uncovered = operations.find(|read| read.is_answered() && !self.covers(read))?;

        let level = match uncovered.reading? {
            ReadConsistency::Leader => Consistency::Leader,
            _ => Consistency::Local,
        };
        let option = match self.scenario {
            Some(_) => "promise = \"linearizable\"",
            None => "--expect linearizable",
        };
        Some(format!(
            "the guarantee does not cover {} reads; to check them: {option}",
            level.as_str()
        ))
    }
}

pub(crate) fn orders_reads(expect: Expect) -> bool {
    matches!(
        expect,
        Expect::Linearizable | Expect::Sequential | Expect::ReadYourWrites | Expect::MonotonicReads
    )
}

fn count_reads(property: Property, history: &History) -> Option<Evidence> {
    Evidence::of(evidence(property, history).len(), "read", "reads")
}
