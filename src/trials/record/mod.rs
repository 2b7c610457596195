//! The record of a run: one [`Finding`] for each promise and each expectation.
//!
//! | claim | finding | |
//! |---|---|---|
//! | lost writes | held | 2 acknowledged writes |
//! | linearizable reads | violated | no order explains what clients saw of k |
//! | the step in line 9 | not shown | the run ended earlier |
//!
//! A claim is held only with [`Evidence`], which cannot count zero things. So a check that saw nothing has to say that
//! its claim is not shown.
//!
//! [`Record::conclusion`] is the only place where findings become a result:
//!
//! 1. The first violation fails the run.
//! 2. Otherwise, the first required claim that is not shown makes the result unknown. So does a record in which no
//!    claim is held.
//! 3. Otherwise the run passes. Its report names the other claims that are not shown, and what the evidence left out.
//!
//! `views` has the other forms of a record: the [`Verdict`], the lines of a report, and the JSON.

mod claim;
mod finding;
mod views;

use crate::base::rules::MissingRules;

pub(crate) use claim::Claim;
pub(crate) use finding::BrokenPromise;
pub(crate) use finding::{Cause, Evidence, Finding, NO_LOSS};
pub(crate) use views::Gap;
pub(crate) use views::Verdict;

const NOTHING_CHECKED: &str = "the run has checked nothing";
const IN_DOUBT: &str = "the violation that was seen is in doubt";

#[derive(Debug, Clone, Default)]
pub(crate) struct Record {
    /// In the order of precedence.
    entries: Vec<Entry>,
}

#[derive(Debug, Clone)]
pub(crate) struct Entry {
    pub(crate) claim: Claim,
    pub(crate) role: Role,
    pub(crate) finding: Finding,
    /// The file expects the promise to break, so this entry does not decide the result.
    is_waived: bool,
}

/// What a pass needs of a claim. A violation fails the run in each role.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// The claim must be held.
    Required,
    /// A run can pass although the claim is not shown.
    Optional,
    /// Like `Optional`, for what the built-in store must do whichever promise the user names.
    Invariant,
}

#[derive(Debug)]
pub(crate) enum Conclusion<'a> {
    Passed,
    Failed(&'a Entry, &'a BrokenPromise),
    /// The text says why.
    Unknown(String),
}

impl Record {
    pub(crate) fn add(&mut self, claim: Claim, role: Role, finding: Finding) {
        self.entries.push(Entry {
            claim,
            role,
            finding,
            is_waived: false,
        });
    }

    pub(crate) fn require(&mut self, claim: Claim, finding: Finding) {
        self.add(claim, Role::Required, finding);
    }

    /// Names something that the run has not tested, and that a pass does not need.
    pub(crate) fn note_untested(&mut self, claim: Claim, why: impl Into<String>) {
        self.add(claim, Role::Optional, Finding::untested(why));
    }

    /// Says that a kept promise does not make a cluster safe that lacks rules of Raft.
    pub(crate) fn note_missing_rules(&mut self, missing: MissingRules) {
        if missing.is_empty() || !matches!(self.verdict(), Verdict::Kept) {
            return;
        }

        let why = format!(
            "Raft is unsafe without {missing}, although no harm showed here; \
            for a run that shows it: cluster manual rules"
        );
        self.note_untested(Claim::MissingRules, why);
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

    /// Adds the entries of `earlier`, with a higher precedence.
    pub(crate) fn prepend(&mut self, earlier: Record) {
        self.entries.splice(..0, earlier.entries);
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

    /// Returns the violation that fails the run.
    pub(crate) fn failure(&self) -> Option<(&Entry, &BrokenPromise)> {
        match self.conclusion() {
            Conclusion::Failed(entry, witness) => Some((entry, witness)),
            Conclusion::Passed | Conclusion::Unknown(_) => None,
        }
    }

    /// Returns why the result is unknown, if it is.
    pub(crate) fn why_unknown(&self) -> Option<String> {
        match self.conclusion() {
            Conclusion::Unknown(why) => Some(why),
            Conclusion::Passed | Conclusion::Failed(..) => None,
        }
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
            return Conclusion::Unknown(NOTHING_CHECKED.to_owned());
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

        let mut doubt = Record::default();
        doubt.require(claim, Finding::unobserved(why));
        self.prepend(doubt);
    }

    /// Makes `witness` the only violation of the promise.
    pub(crate) fn uphold(&mut self, claim: Claim, witness: BrokenPromise) {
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
    pub(crate) fn why_unknown(&self) -> Option<String> {
        let Finding::NotShown { why, .. } = &self.finding else {
            return None;
        };
        if self.role != Role::Required {
            return None;
        }

        if self.claim.is_guarantee() {
            let gap = Gap {
                claim: self.claim,
                why: why.clone(),
            };
            return Some(gap.to_string());
        }
        Some(why.clone())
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
        Finding::Violated(BrokenPromise::new("a rule", "a witness".to_owned()))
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
        assert!(record.gaps()[0].to_string().contains("a second run"));
    }

    #[test]
    fn waived_violation_breaks_the_promise_but_not_the_run() {
        let mut record = record(vec![(Required, violated())]);
        record.waive(|_| true);
        record.require(Claim::ExpectedVerdict, held());

        assert_eq!(result(&record), "passed");
        assert!(matches!(record.verdict(), Verdict::Broken(_)));
    }

    #[test]
    fn doubt_takes_back_each_violation_and_allows_no_pass() {
        let mut record = record(vec![(Optional, violated()), (Required, held())]);
        record.doubt(Claim::Reach, "a bypass".to_owned());

        assert_eq!(result(&record), "unknown: a bypass");
    }
}
