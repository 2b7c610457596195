//! Writes the first line of a chaos report: the verdict, the promise that it is about, and the lost writes.
//!
//! ```text
//! KEPT: what raft + quorum promises; 9 faults took effect
//! BROKEN: no-lost-acks; 3 acknowledged writes are lost
//! ```
//!
//! If the run fails for another reason than the promise, the headline names that reason instead.
//!
//! A weak mode can keep its promise although it loses writes. The headline must not hide this, so it then names the
//! losses in place of the verdict.

use crate::base::text::format_count;
use crate::cli::judge::chaos::demands::{self, Demand};
use crate::cli::judge::chaos::report::ChaosReport;
use crate::cli::shared::command_line::name_of;
use crate::cli::shared::report::verdict_name;
use crate::model::plan::Expect;
use crate::model::wire::store::StoreInfo;
use crate::model::wire::subject::StoreUnderTest;
use crate::trials::chaos::run_facts::effective_faults;
use crate::trials::record::{Claim, Role, Verdict};

impl ChaosReport<'_> {
    /// An interrupted run can fail, but it cannot pass.
    pub(super) fn verdict_word(&self) -> &'static str {
        match &self.verdict {
            Verdict::Kept if self.is_interrupted() => "interrupted",
            verdict => verdict_name(verdict),
        }
    }

    pub(super) fn headline(&self, verdict_word: &str) -> String {
        let losses = &self.result.losses;
        let verdict = format!("{verdict_word}: {}", self.expectation());

        if !self.has_passed() {
            return match losses.counted() {
                Some(lost) => format!("{verdict}; {lost}"),
                None => verdict,
            };
        }

        let subject = self.planned.subject();
        let faults = if subject.has_operator() {
            "chaos injected no fault".to_owned()
        } else {
            self.fault_count()
        };
        match losses.headline(&self.promise_name(), "--expect no-lost-acks") {
            None => format!("{verdict}; {faults}"),
            // The author of a program asks first whether it is correct.
            Some(allowed) if subject.is_users_program() => {
                format!("{verdict}; {faults}; {allowed}")
            }
            Some(allowed) => allowed,
        }
    }

    pub(super) fn fault_count(&self) -> String {
        let run = &self.result.run;
        let effective = effective_faults(run).count();
        let count = format_count(effective, "fault", "faults");

        match run.faults.len() - effective {
            0 => format!("{count} took effect"),
            others => format!("{count} took effect, {others} did not"),
        }
    }

    /// Describes what the run demanded.
    fn expectation(&self) -> String {
        if let Some(other) = self.failure_beside_promise() {
            return other;
        }

        let subject = self.planned.subject();
        if subject.is_judged_by_command() {
            return "success of the command".to_owned();
        }
        if let StoreUnderTest::Other(store) = &self.planned.store
            && subject.is_users_program()
        {
            return self.demands_in_plain_words(store);
        }

        let promise = if !self.planned.has_clients {
            "convergence".to_owned()
        } else if self.planned.plan.expect == Expect::Promised {
            format!("what {} promises", self.promise_name())
        } else {
            self.promise_name()
        };
        if self.names_command() {
            format!("success of the command, and {promise}")
        } else {
            promise
        }
    }

    /// Names what has failed, unless that is a part of the promise.
    fn failure_beside_promise(&self) -> Option<String> {
        let (entry, witness) = self.result.record.failure()?;
        let is_users_program = self.planned.subject().is_users_program();
        let share = self.args.min_availability.unwrap_or_default();

        match entry.claim {
            Claim::Command if is_users_program => Some(demands::describe_open(&[Demand::Command])),
            Claim::Command => Some("success of the command".to_owned()),
            Claim::MinAvailability if is_users_program => {
                Some(demands::describe_open(&[Demand::Answers(share)]))
            }
            Claim::MinAvailability => Some(format!("--min-availability {share}%")),
            // The simulator also checks the promise, as one of its invariants.
            Claim::Invariants if self.has_violated_promise() => None,
            Claim::Invariants => Some(witness.invariant.clone()),
            claim => (entry.role == Role::Invariant).then(|| claim.name().to_owned()),
        }
    }

    fn has_violated_promise(&self) -> bool {
        let mut entries = self.result.record.entries().iter();
        entries.any(|entry| {
            let is_promised = entry.claim != Claim::Invariants && entry.role != Role::Invariant;
            is_promised && entry.finding.is_violated()
        })
    }

    /// The headline of a broken promise does not blame the command.
    fn names_command(&self) -> bool {
        self.result.command_status.is_some() && self.violation().is_none()
    }

    /// The author of a program does not know our names of promises.
    fn demands_in_plain_words(&self, store: &StoreInfo) -> String {
        // Without clients, only convergence is judged.
        let expect = if self.planned.has_clients {
            self.planned.plan.expect
        } else {
            Expect::Eventual
        };

        let mut all = Demand::of(expect, &store.promise);
        if self.violation().is_none() {
            all.extend(self.args.min_availability.map(Demand::Answers));
        }
        if self.names_command() {
            all.push(Demand::Command);
        }

        if !self.has_passed() {
            return demands::describe_open(&all);
        }
        let gaps = self.result.record.gaps();
        let unchecked = Vec::from_iter(gaps.iter().map(|gap| gap.claim));
        demands::describe_met(&all, &unchecked)
    }

    /// Returns a short name of the promise: the store, or the value of `--expect`.
    fn promise_name(&self) -> String {
        match self.args.expect {
            Expect::Promised => self.planned.store_name(),
            other => name_of(other),
        }
    }
}
