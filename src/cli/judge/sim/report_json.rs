//! The report of a search or of a single run, as JSON. Programs rely on the names of its fields.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::base::rules::MissingRules;
use crate::cli::judge::sim::inspected_run::InspectedRun;
use crate::cli::judge::sim::report::{SearchReport, kind_of};
use crate::sim::{Coverage, SeedViolation, Stats};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SearchSummary<'a> {
    version: &'a str,
    command: String,
    #[serde(skip_serializing_if = "MissingRules::is_empty")]
    without: MissingRules,
    /// Whether the search ended without an interruption.
    whole: bool,
    seeds: u64,
    virtual_seconds: f64,
    events: u64,
    operations: u64,
    acknowledged: u64,
    unknown: u64,
    undecided: u64,
    leader_changes: u64,
    elections: u64,
    crashes: u64,
    partitions: u64,
    snapshots: u64,
    median: Median,
    /// How often each [`Coverage`] happened, by its text.
    met: BTreeMap<&'static str, u64>,
    /// Those that were expected and never happened.
    never_met: Vec<&'static str>,
    /// Why the runs prove nothing, if too little happened in them.
    too_little: Option<String>,
    /// Explains the run of `--seed`, if it did not fail.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    explanation: Vec<String>,
    violations: Vec<ViolationSummary<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Median {
    acknowledged: u32,
    leader_changes: u32,
    kinds_of_faults: u8,
}

/// A failing seed. Only the first one is shrunk and explained.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ViolationSummary<'a> {
    seed: u64,
    verdict: &'a str,
    invariant: &'a str,
    what: &'a str,
    at_ms: f64,
    command: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    events: Option<usize>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    story: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    explanation: Vec<String>,
}

impl SearchReport<'_> {
    /// `run` is the first failing run, or else that of `--seed`.
    pub(super) fn json<'a>(&'a self, run: Option<&InspectedRun>) -> SearchSummary<'a> {
        let tally = self.tally;
        let stats = &tally.stats;
        let (acknowledged, leader_changes, kinds_of_faults) = tally.median();

        let explanation = if tally.violations.is_empty() {
            self.explanation(run)
        } else {
            Vec::new()
        };

        SearchSummary {
            version: env!("CARGO_PKG_VERSION"),
            command: self
                .config
                .map_or(String::new(), |config| config.flags.clone()),
            without: self.missing_rules,
            whole: self.is_complete,
            seeds: tally.seeds,
            virtual_seconds: tally.virtual_time as f64 / 1e6,
            events: stats.events,
            operations: stats.invoked,
            acknowledged: stats.acknowledged,
            unknown: stats.unknown,
            undecided: stats.undecided,
            leader_changes: stats.leader_changes,
            elections: stats.count(Coverage::Election),
            crashes: stats.count(Coverage::Killed) + stats.count(Coverage::PowerCut),
            partitions: stats.count(Coverage::Partitioned)
                + stats.count(Coverage::Isolated)
                + stats.count(Coverage::CutOneWay),
            snapshots: stats.snapshots,
            median: Median {
                acknowledged,
                leader_changes,
                kinds_of_faults,
            },
            met: coverage_by_name(stats),
            never_met: self.never_met(),
            too_little: self.why_inconclusive(),
            explanation,
            violations: self.violation_summaries(run),
        }
    }

    fn never_met(&self) -> Vec<&'static str> {
        let Some(config) = self.config else {
            return Vec::new();
        };

        let missing = self.tally.missing_coverage(&config.options);
        missing.into_iter().map(Coverage::text).collect()
    }

    fn violation_summaries(&self, run: Option<&InspectedRun>) -> Vec<ViolationSummary<'_>> {
        let Some((first, others)) = self.tally.violations.split_first() else {
            return Vec::new();
        };

        let mut summaries = vec![self.violation_summary(first, run)];
        summaries.extend(
            others
                .iter()
                .map(|other| self.violation_summary(other, None)),
        );
        summaries
    }

    fn violation_summary<'a>(
        &self,
        violation: &'a SeedViolation,
        run: Option<&InspectedRun>,
    ) -> ViolationSummary<'a> {
        ViolationSummary {
            seed: violation.seed,
            verdict: kind_of(violation),
            invariant: &violation.invariant,
            what: &violation.what,
            at_ms: violation.at as f64 / 1e3,
            command: self.command(violation.seed),
            events: run.map(InspectedRun::events),
            story: run.map_or(Vec::new(), InspectedRun::lines),
            explanation: self.explanation(run),
        }
    }

    fn explanation(&self, run: Option<&InspectedRun>) -> Vec<String> {
        match run {
            Some(run) if self.args.explain => run.sentences(),
            _ => Vec::new(),
        }
    }
}

fn coverage_by_name(stats: &Stats) -> BTreeMap<&'static str, u64> {
    let cases = Coverage::ALL.iter();
    cases
        .map(|case| (case.text(), stats.count(*case)))
        .collect()
}
