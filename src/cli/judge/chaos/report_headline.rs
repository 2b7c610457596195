//! Writes the first line of a chaos report: the verdict, the promise that it is about, and the lost writes.
//!
//! ```text
//! KEPT: what raft + quorum promises; 9 faults took effect
//! BROKEN: no-lost-acks; 3 acknowledged writes are lost
//! ```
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
use crate::trials::chaos::not_checked::Check;
use crate::trials::chaos::run_facts::effective_faults;

impl ChaosReport<'_> {
    /// Returns `kept`, `broken` or `unknown`. A run below `--min-availability` is broken, whatever the judge says.
    pub(super) fn verdict_word(&self) -> &'static str {
        if self.result.is_broken() {
            "broken"
        } else {
            verdict_name(&self.result.verdict)
        }
    }

    pub(super) fn headline(&self, verdict_word: &str) -> String {
        let losses = &self.result.losses;
        let verdict = format!("{verdict_word}: {}", self.expectation());

        if !self.result.is_kept() {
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
        let subject = self.planned.subject();
        if subject.is_judged_by_command() {
            return "success of the command".to_owned();
        }
        if let Some(store) = &self.planned.store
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
        match self.result.command_status {
            Some(_) => format!("success of the command, and {promise}"),
            None => promise,
        }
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
        all.extend(self.args.min_availability.map(Demand::Answers));
        if self.result.command_status.is_some() {
            all.push(Demand::Command);
        }

        if !self.result.is_kept() {
            return demands::describe_open(&all);
        }
        let gaps: Vec<Check> = self.result.not_checked.iter().map(|gap| gap.what).collect();
        demands::describe_met(&all, &gaps)
    }

    /// Returns a short name of the promise: the store, or the value of `--expect`.
    fn promise_name(&self) -> String {
        match self.args.expect {
            Expect::Promised => self.planned.store_name(),
            other => name_of(other),
        }
    }
}
