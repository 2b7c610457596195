//! Judges the reads of a run with the history checker, and counts those that could have violated the promise.
//!
//! The final reads come after the cluster has settled, so they can show only a lost write. They decide eventual
//! consistency, test linearizability and sequential consistency in part, and the session guarantees not at all.

use std::time::Instant;

use crate::check::history::Call;
use crate::check::{Budget, History, Property};
use crate::model::plan::history_check::{self, HistoryVerdict, Requirement};
use crate::model::plan::tested_reads::{has_read_after_delete, tested_reads};
use crate::model::plan::{Expect, ReadConsistency};
use crate::model::wire::data::Consistency;
use crate::model::wire::store::Promise;
use crate::trials::chaos::ending::{NO_WRITE, UNSETTLED};
use crate::trials::chaos::explanation;
use crate::trials::chaos::verdict::{JUDGING_TIMEOUT, Judge};
use crate::trials::harness::recorded_run::{RecordedOperation, RecordedRun};
use crate::trials::record::{Claim, Evidence, Finding, Record, Role};

const ONLY_FINAL_READS: &str = "only the final reads followed a write";
const NO_OWN_READ: &str = "read-your-writes needs a read of a written key: \
    an acknowledged write, and then an answered read by the same client";
const NO_SECOND_READ: &str =
    "monotonic reads need a client that reads a value, and then reads that key again";
const BLIND_SWAP: &str =
    "an unmet cas shows nothing, because the version of its value was not known";
const READ_AFTER_DELETE: &str = "a read that found no key may precede the writes or follow \
    a delete, so later reads were not compared with it";
const SIBLINGS: &str =
    "the checker expects one value for each read, but a read of siblings returns several";

impl Judge<'_> {
    /// Whether the operations of a run that may still go on violate the promise.
    pub(crate) fn has_violating_reads(&self, run: &RecordedRun) -> bool {
        let requirement = self.requirement(&self.promise(run));
        let finding = self.check_history(requirement, &self.with_single_values(run));
        finding.is_some_and(|finding| finding.is_violated())
    }

    pub(super) fn assess_reads(&self, promise: &Promise, run: &RecordedRun, record: &mut Record) {
        let requirement = self.requirement(promise);
        let claim = match requirement {
            Requirement::Nothing => Claim::WrittenValues,
            Requirement::Linearizable => Claim::LinearizableReads,
            Requirement::Has(Property::Eventual) => Claim::FinalReads,
            Requirement::Sequential | Requirement::Has(_) => Claim::OrderOfReads,
        };

        let finding = self
            .check_history(requirement, run)
            .unwrap_or_else(|| self.weigh_reads(requirement, run));
        if finding.is_held() && self.has_only_final_reads(requirement, run) {
            record.note_untested(Claim::ReadsDuringFaults, ONLY_FINAL_READS);
        }
        if requirement != Requirement::Nothing {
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

    /// Returns what the history must satisfy. Even `Nothing` demands that each value that was read was written.
    fn requirement(&self, promise: &Promise) -> Requirement {
        if promise.siblings {
            return Requirement::Nothing;
        }

        // The nodes of an engine are compared while the cluster settles, not through the history.
        let expect = self.plan.expect;
        if expect == Expect::Eventual && !self.subject().shows_logs() {
            return Requirement::Nothing;
        }
        expect.requirement_under(promise)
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
    fn check_history(&self, requirement: Requirement, run: &RecordedRun) -> Option<Finding> {
        let covered = run.history_of(|operation| self.covers(operation));
        let whole = run.history_of(|_| true);

        let deadline = Instant::now() + JUDGING_TIMEOUT;
        let budget = Budget::from(deadline);
        match history_check::check_history(requirement, &covered, &whole, budget, deadline) {
            HistoryVerdict::Kept => None,
            HistoryVerdict::Undecided(why) => {
                let lacks_final_reads = requirement == Requirement::Has(Property::Eventual)
                    && run.operations.iter().all(|read| !read.is_final);
                let why = if lacks_final_reads { UNSETTLED } else { &why };
                Some(Finding::unobserved(why))
            }
            HistoryVerdict::Broken(violation) => {
                // The violation cites operations by their indexes in the history that its check has read.
                let checked = match requirement {
                    Requirement::Linearizable | Requirement::Sequential => &covered,
                    Requirement::Nothing | Requirement::Has(_) => &whole,
                };
                let witness = explanation::explain_violation(checked, violation);
                Some(Finding::Violated(witness))
            }
        }
    }

    /// Returns the finding on a history that the checker has accepted.
    fn weigh_reads(&self, requirement: Requirement, run: &RecordedRun) -> Finding {
        let scheduled = || run.history_of(|operation| !operation.is_final);

        match requirement {
            Requirement::Linearizable | Requirement::Sequential => {
                self.weigh_ordered_reads(requirement, run)
            }
            Requirement::Has(Property::ReadYourWrites) => {
                Finding::held_if(count_reads(requirement, &scheduled()), NO_OWN_READ)
            }
            Requirement::Has(Property::MonotonicReads) => {
                let history = scheduled();
                let limit = has_read_after_delete(&history).then(|| READ_AFTER_DELETE.to_owned());

                let evidence = count_reads(requirement, &history);
                Finding::held_if(evidence, NO_SECOND_READ).leaving_out(limit)
            }
            Requirement::Has(_) | Requirement::Nothing => {
                let final_reads = run.history_of(|operation| operation.is_final);
                Finding::held_if(count_reads(requirement, &final_reads), NO_WRITE)
            }
        }
    }

    /// `requirement` is linearizability or sequential consistency.
    fn weigh_ordered_reads(&self, requirement: Requirement, run: &RecordedRun) -> Finding {
        let has_write = run.scheduled().any(RecordedOperation::is_acknowledged);
        let uncovered = self.describe_uncovered_reads(run);

        let covered = run.history_of(|operation| self.covers(operation));
        let Some(evidence) = count_reads(requirement, &covered) else {
            return match uncovered {
                _ if !has_write => Finding::untested(NO_WRITE),
                Some(why) => Finding::untested(why),
                None => Finding::untested("no read that followed a write was answered"),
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
    fn has_only_final_reads(&self, requirement: Requirement, run: &RecordedRun) -> bool {
        let uses_final_reads = matches!(
            requirement,
            Requirement::Linearizable | Requirement::Sequential
        );
        if !uses_final_reads || self.describe_uncovered_reads(run).is_some() {
            return false;
        }

        let scheduled = run.history_of(|operation| !operation.is_final);
        tested_reads(requirement, &scheduled).is_empty()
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

fn count_reads(requirement: Requirement, history: &History) -> Option<Evidence> {
    Evidence::of(tested_reads(requirement, history).len(), "read", "reads")
}
