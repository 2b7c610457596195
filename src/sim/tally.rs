//! Adds up the results of a search, and decides whether enough happened in its runs to prove anything.
//!
//! `sim --resume` saves a [`Tally`] as JSON, so its fields keep their names and forms.

use serde::{Deserialize, Serialize};

use crate::model::plan::{FaultKind, Micros, Plan};
use crate::sim::generate::Options;
use crate::sim::invariants::Violation;
use crate::sim::runner::RunResult;
use crate::sim::stats::{Coverage, Stats};

// A search is large if it has at least so many seeds, of at least this length each, and nearly all kinds of faults.
const MANY_SEEDS: u64 = 10;
const LONG_RUN: Micros = 60_000_000;
const NEARLY_ALL_KINDS: usize = FaultKind::ALL.len() - 1;

// The least that must happen in the median run of a large search.
const MIN_ACKNOWLEDGED: u32 = 20;
const MIN_LEADER_CHANGES: u32 = 2;
const MIN_KINDS_OF_FAULTS: u8 = 3;

/// What happened in one run: `(acknowledged, leader_changes, kinds_of_faults)`. A saved tally has it as a JSON array.
type Sample = (u32, u32, u8);

/// The results of consecutive seeds so far.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Tally {
    /// The next seed to run.
    pub next: u64,
    /// How many seeds were run.
    pub seeds: u64,
    /// The sum over all runs.
    pub virtual_time: Micros,
    pub stats: Stats,
    /// One for each seed.
    samples: Vec<Sample>,
    pub violations: Vec<SeedViolation>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SeedViolation {
    pub seed: u64,
    pub invariant: String,
    pub what: String,
    /// In microseconds of virtual time.
    pub at: Micros,
}

impl SeedViolation {
    fn new(seed: u64, violation: &Violation) -> SeedViolation {
        SeedViolation {
            seed,
            invariant: violation.invariant.to_owned(),
            what: violation.what.clone(),
            at: violation.at,
        }
    }

    pub(crate) fn is_liveness_violation(&self) -> bool {
        is_liveness_violation(&self.invariant)
    }
}

/// Whether an invariant is a liveness property, which demands progress in the end. The others are safety properties.
pub(crate) fn is_liveness_violation(invariant: &str) -> bool {
    matches!(invariant, "availability" | "convergence")
}

impl Tally {
    /// Creates a tally without results. The first seed to run is `first`.
    pub fn from(first: u64) -> Tally {
        Tally {
            next: first,
            seeds: 0,
            virtual_time: 0,
            stats: Stats::default(),
            samples: Vec::new(),
            violations: Vec::new(),
        }
    }

    /// Adds the run of the next seed.
    pub fn add(&mut self, plan: &Plan, outcome: &RunResult) {
        self.next = plan.seed.saturating_add(1);
        self.seeds += 1;
        self.virtual_time += plan.until;

        let stats = &outcome.stats;
        self.stats.add(stats);
        self.samples.push((
            stats.acknowledged as u32,
            stats.leader_changes as u32,
            stats.kinds_of_faults() as u8,
        ));

        if let Some(violation) = &outcome.violation {
            self.violations
                .push(SeedViolation::new(plan.seed, violation));
        }
    }

    /// Validates a saved tally, and returns its first seed. Returns `None` if its numbers contradict each other, as in
    /// a file that was edited.
    pub fn began(&self) -> Option<u64> {
        let first_seed = self.next.checked_sub(self.seeds)?;
        let was_run = |found: &SeedViolation| (first_seed..self.next).contains(&found.seed);

        let is_consistent = self.samples.len() as u64 == self.seeds
            && self.stats.is_whole()
            && self.violations.iter().all(was_run);
        is_consistent.then_some(first_seed)
    }

    /// Returns the medians over all seeds: acknowledged writes, changes of leader, and kinds of faults that took
    /// effect.
    pub fn median(&self) -> (u32, u32, u8) {
        let samples = || self.samples.iter().copied();

        (
            median(samples().map(|(acknowledged, _, _)| acknowledged)),
            median(samples().map(|(_, leader_changes, _)| leader_changes)),
            median(samples().map(|(_, _, kinds_of_faults)| kinds_of_faults)),
        )
    }

    /// Returns what runs with these options should have covered and never did.
    pub(crate) fn missing_coverage(&self, options: &Options) -> Vec<Coverage> {
        let is_missing = |coverage: &Coverage| {
            coverage.is_expected(options.mode, &options.faults) && self.stats.count(*coverage) == 0
        };

        Coverage::ALL.iter().copied().filter(is_missing).collect()
    }

    /// Explains why the runs prove nothing, if too little happened in them.
    pub(crate) fn too_quiet(&self, options: &Options) -> Option<String> {
        // A small search is not expected to show much.
        let has_most_faults = options.faults.len() >= NEARLY_ALL_KINDS;
        let is_large = has_most_faults && options.time >= LONG_RUN && self.seeds >= MANY_SEEDS;
        if !is_large {
            return None;
        }

        let (acknowledged, changes, kinds) = self.median();
        if acknowledged >= MIN_ACKNOWLEDGED
            && changes >= MIN_LEADER_CHANGES
            && kinds >= MIN_KINDS_OF_FAULTS
        {
            return None;
        }

        Some(format!(
            "the median seed had {acknowledged} acknowledged writes, {changes} changes \
            of leader and {kinds} kinds of faults: too little to prove anything"
        ))
    }
}

/// Returns the upper median; 0 if there are no numbers.
fn median<T: Ord + Copy + Default>(numbers: impl Iterator<Item = T>) -> T {
    let mut sorted = Vec::from_iter(numbers);
    sorted.sort_unstable();
    sorted.get(sorted.len() / 2).copied().unwrap_or_default()
}
