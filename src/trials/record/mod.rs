//! The record of a run, which all checkers fill: one [`Finding`] for each promise, expectation, point or check.
//!
//! | claim | finding | |
//! |---|---|---|
//! | lost writes | held | 2 acknowledged writes |
//! | linearizable reads | violated | node-3 returned x = 1 after x = 2 was acknowledged |
//! | the step in line 9 | not checked | the run ended earlier |
//!
//! A claim is held only with [`Evidence`], which cannot count zero things. So a check that saw nothing has to say that
//! its claim is not checked.
//!
//! [`Record::conclusion`] is the only place where findings become a result:
//!
//! 1. The first violation fails the run.
//! 2. Otherwise, the first required claim that is not checked makes the result unknown. So does a record in which no
//!    claim is held.
//! 3. Otherwise the run passes. Its report names the other claims that are not checked, and what the evidence left out.
//!
//! `verdict` has the last line of a report, and `views` its other lines and the JSON.

mod claim;
mod finding;
mod verdict;
mod views;

use std::time::Duration;

use crate::base::rules::MissingRules;

pub(crate) use crate::check::witness::Witness;
pub(crate) use claim::Claim;
pub(crate) use finding::{Cause, Evidence, Finding};
pub use verdict::Verdict;
pub(crate) use verdict::describe_violation;

const NOTHING_CHECKED: &str = "the run has checked nothing";
const IN_DOUBT: &str = "the violation that was seen is in doubt";

#[derive(Debug, Clone, Default)]
pub(crate) struct Record {
    /// In the order of precedence.
    entries: Vec<Entry>,
    /// The checker's own words for some results.
    reasons: Vec<(Verdict, String)>,
}

#[derive(Debug, Clone)]
pub(crate) struct Entry {
    pub(crate) claim: Claim,
    pub(crate) role: Role,
    pub(crate) finding: Finding,
    /// The file expects a violation, so this entry does not decide the result.
    is_waived: bool,
    pub(crate) case: Option<Case>,
}

/// A point or a check, which is a test case of its own in JUnit.
#[derive(Debug, Clone, Default)]
pub(crate) struct Case {
    pub(crate) name: String,
    pub(crate) took: Duration,
    pub(crate) details: String,
}

/// What a pass needs of a claim. A violation fails the run in each role.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// The claim must be held.
    Required,
    /// A run can pass although the claim is not checked.
    Optional,
    /// Like `Optional`, for what the built-in store must do whichever promise the user names.
    Invariant,
}

#[derive(Debug)]
pub(crate) enum Conclusion<'a> {
    Passed,
    Failed(&'a Entry, &'a Witness),
    /// The text says why.
    Unknown(&'a str),
}

impl Record {
    pub(crate) fn add(&mut self, claim: Claim, role: Role, finding: Finding) {
        self.entries.push(Entry {
            claim,
            role,
            finding,
            is_waived: false,
            case: None,
        });
    }

    pub(crate) fn add_case(&mut self, case: Case, role: Role, finding: Finding) {
        self.entries.push(Entry {
            claim: Claim::Part,
            role,
            finding,
            is_waived: false,
            case: Some(case),
        });
    }

    /// Keeps the run from passing. The interruption is then the reason for an unknown result.
    pub(crate) fn interrupt(&mut self, why: impl Into<String>) {
        self.require_first(Claim::Completion, Finding::unobserved(why));
    }

    /// Adds an entry with the highest precedence.
    pub(crate) fn require_first(&mut self, claim: Claim, finding: Finding) {
        self.require(claim, finding);
        self.entries.rotate_right(1);
    }

    pub(crate) fn require(&mut self, claim: Claim, finding: Finding) {
        self.add(claim, Role::Required, finding);
    }

    /// Names something that the run has not tested, and that a pass does not need.
    pub(crate) fn note_untested(&mut self, claim: Claim, why: impl Into<String>) {
        self.add(claim, Role::Optional, Finding::untested(why));
    }

    /// Raft is known to be unsafe without any of its rules. So its promise is violated or not checked, and never held.
    pub(crate) fn doubt_without(&mut self, missing: MissingRules) {
        if missing.is_empty() {
            return;
        }

        let why = format!(
            "Raft is unsafe without {missing}, but this run did not show the harm; \
            for a run that shows it: cluster manual rules"
        );
        let is_violated = self.violation().is_some();
        let unsafe_raft = format!("Raft is unsafe without {missing}");

        for entry in &mut self.entries {
            if entry.claim.is_guarantee() && entry.finding.is_held() {
                entry.role = Role::Optional;
                entry.finding = Finding::untested(&unsafe_raft);
            }
        }
        if !is_violated {
            self.require(Claim::MissingRules, Finding::untested(why));
        }
    }

    /// Says that this run has replaced one whose failure was in doubt.
    pub(crate) fn note_first_run(&mut self) {
        let why = "it failed after connections had opened during a cut, \
            so this result is that of a second run, with private networks";
        self.add(Claim::FirstRun, Role::Optional, Finding::unobserved(why));
    }

    /// Adds the entries of `later`, with a lower precedence.
    pub(crate) fn append(&mut self, later: Record) {
        self.entries.extend(later.entries);
    }

    /// Returns the record without the entries on the course of the run.
    pub(crate) fn of_promise(&self) -> Record {
        let mut record = self.clone();
        record.entries.retain(|entry| !entry.claim.is_expectation());
        record
    }

    /// Adds the entries of a further run without a violation. A claim is held if any run has held it.
    pub(crate) fn merge(&mut self, other: &Record) {
        for entry in &other.entries {
            match self.entries.iter_mut().find(|own| own.claim == entry.claim) {
                Some(own) => own.finding.merge(&entry.finding),
                None => self.entries.push(entry.clone()),
            }
        }
    }

    /// Removes what the evidence for `claim` has left out.
    pub(crate) fn forget_limits(&mut self, claim: Claim) {
        for entry in &mut self.entries {
            if entry.claim == claim {
                entry.finding.forget_limits();
            }
        }
    }

    pub(crate) fn entries(&self) -> &[Entry] {
        &self.entries
    }

    pub(crate) fn finding(&self, claim: Claim) -> Option<&Finding> {
        let entry = self.entries.iter().find(|entry| entry.claim == claim)?;
        Some(&entry.finding)
    }

    /// Decides the result of the run.
    pub(crate) fn conclusion(&self) -> Conclusion<'_> {
        self.conclude(|entry| !entry.is_waived)
    }

    /// Decides the result for the promise alone, in the part of the run that was played.
    pub(crate) fn conclusion_of_promise(&self) -> Conclusion<'_> {
        self.conclude(|entry| !entry.claim.is_expectation())
    }

    /// Returns the violation of the promise, also if a file expects it.
    pub(crate) fn violation(&self) -> Option<&Witness> {
        match self.conclusion_of_promise() {
            Conclusion::Failed(_, witness) => Some(witness),
            Conclusion::Passed | Conclusion::Unknown(_) => None,
        }
    }

    /// Returns the violation that fails the run.
    pub(crate) fn failure(&self) -> Option<(&Entry, &Witness)> {
        match self.conclusion() {
            Conclusion::Failed(entry, witness) => Some((entry, witness)),
            Conclusion::Passed | Conclusion::Unknown(_) => None,
        }
    }

    /// Returns why the result is unknown, if it is.
    pub(crate) fn why_unknown(&self) -> Option<String> {
        match self.conclusion() {
            Conclusion::Unknown(why) => Some(why.to_owned()),
            Conclusion::Passed | Conclusion::Failed(..) => None,
        }
    }

    /// Whether the result is unknown for a cause that a busy machine can have.
    pub(crate) fn may_lack_time(&self) -> bool {
        let mut deciding = self.entries.iter().filter(|entry| !entry.is_waived);
        let cause = deciding.find(|entry| entry.why_unknown().is_some());

        self.failure().is_none() && cause.is_some_and(Entry::depends_on_timing)
    }

    pub(crate) fn has_passed(&self) -> bool {
        matches!(self.conclusion(), Conclusion::Passed)
    }

    pub(crate) fn is_interrupted(&self) -> bool {
        self.finding(Claim::Completion).is_some()
    }

    fn conclude(&self, counts: impl Fn(&Entry) -> bool) -> Conclusion<'_> {
        let entries = || self.entries.iter().filter(|entry| counts(entry));

        for entry in entries() {
            if let Finding::Violated(witness) = &entry.finding {
                return Conclusion::Failed(entry, witness);
            }
        }

        if let Some(why) = entries().find_map(Entry::why_unknown) {
            return Conclusion::Unknown(why);
        }
        if !entries().any(|entry| entry.finding.is_held()) {
            return Conclusion::Unknown(NOTHING_CHECKED);
        }
        Conclusion::Passed
    }

    /// Keeps the chosen entries from deciding the result. They still count for the verdict on the promise.
    pub(crate) fn waive(&mut self, is_chosen: impl Fn(&Entry) -> bool) {
        for entry in &mut self.entries {
            entry.is_waived |= is_chosen(entry);
        }
    }

    /// Makes the result unknown, because the test itself may have caused each violation. `claim` is what the test
    /// could not guarantee.
    pub(crate) fn doubt(&mut self, claim: Claim, why: String) {
        self.withdraw_violations(|_| true);
        self.entries
            .retain(|entry| entry.claim != claim || entry.role != Role::Required);
        self.require_first(claim, Finding::unobserved(why));
    }

    /// Makes `witness` the only violation of the promise.
    pub(crate) fn uphold(&mut self, claim: Claim, witness: Witness) {
        self.withdraw_violations(|entry| !entry.claim.is_expectation());

        if let Some(entry) = self.entries.iter_mut().find(|entry| entry.claim == claim) {
            entry.finding = Finding::Violated(witness);
        }
    }

    fn withdraw_violations(&mut self, is_chosen: impl Fn(&Entry) -> bool) {
        for entry in &mut self.entries {
            if entry.finding.is_violated() && is_chosen(entry) {
                entry.finding = Finding::unobserved(IN_DOUBT);
            }
        }
    }

    /// Appends `remark` to the description of the first violation, if there is one.
    pub(crate) fn annotate_violation(&mut self, remark: &str) {
        for entry in &mut self.entries {
            if let Finding::Violated(witness) = &mut entry.finding {
                witness.description += &format!("; {remark}");
                return;
            }
        }
    }
}

impl Entry {
    /// Returns why this entry keeps a run from a pass, unless it is held, violated or not required.
    pub(crate) fn why_unknown(&self) -> Option<&str> {
        match &self.finding {
            Finding::NotChecked { why, .. } if self.role == Role::Required => Some(why),
            _ => None,
        }
    }

    /// Whether more time on the processor might have let the run check this claim.
    fn depends_on_timing(&self) -> bool {
        match (self.claim, self.finding.cause()) {
            (Claim::Completion | Claim::Execution | Claim::MissingRules | Claim::Reach, _) => false,
            (_, None | Some(Cause::Unsupported)) => false,
            (_, Some(Cause::Unobserved)) => true,
            (claim, Some(Cause::Untested)) => !claim.is_guarantee(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Role::{Invariant, Optional, Required};
    use super::*;

    fn held() -> Finding {
        Finding::held_if(Evidence::of(1, "read", "reads"), "no read")
    }

    fn violated() -> Finding {
        Finding::Violated(Witness::new("a rule", "a witness".to_owned()))
    }

    fn record(entries: Vec<(Role, Finding)>) -> Record {
        let mut record = Record::default();
        for (role, finding) in entries {
            record.add(Claim::Workload, role, finding);
        }
        record
    }

    fn result(record: &Record) -> String {
        match record.conclusion() {
            Conclusion::Passed => "passed".to_owned(),
            Conclusion::Failed(_, witness) => format!("failed: {}", witness.description),
            Conclusion::Unknown(why) => format!("unknown: {why}"),
        }
    }

    #[test]
    fn run_passes_only_with_evidence_and_a_violation_outranks_all_else() {
        let untested = || Finding::held_if(Evidence::of(0, "read", "reads"), "no read");

        for (entries, expected) in [
            (vec![], "unknown: the run has checked nothing"),
            (
                vec![(Optional, untested())],
                "unknown: the run has checked nothing",
            ),
            (vec![(Optional, untested()), (Required, held())], "passed"),
            (
                vec![(Optional, held()), (Required, untested())],
                "unknown: no read",
            ),
            (
                vec![(Required, untested()), (Invariant, violated())],
                "failed: a witness",
            ),
        ] {
            assert_eq!(result(&record(entries)), expected);
        }
    }

    #[test]
    fn pass_of_a_second_run_names_the_first() {
        let mut record = record(vec![(Required, held())]);
        record.note_first_run();

        assert_eq!(result(&record), "passed");
        assert!(record.gaps()[0].why.contains("a second run"));
    }

    #[test]
    fn waived_violation_does_not_fail_the_run() {
        let mut record = record(vec![(Required, violated())]);
        record.waive(|_| true);
        record.require(Claim::ExpectedVerdict, held());

        assert_eq!(result(&record), "passed");
        assert!(record.violation().is_some());
    }

    #[test]
    fn doubt_takes_back_each_violation_and_allows_no_pass() {
        let mut record = record(vec![(Optional, violated()), (Required, held())]);
        record.doubt(Claim::Reach, "a bypass".to_owned());

        assert_eq!(result(&record), "unknown: a bypass");
    }
}
