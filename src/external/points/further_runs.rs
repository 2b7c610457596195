//! Limits the further runs without faults that precede a finding.
//!
//! A command may fail, or leave other data, by chance. So a failure counts only if further runs without faults do not
//! show it too.

use std::time::Duration;

/// The toss of a coin is equal in so many further runs only once in 512 tests.
pub(crate) const FURTHER_RUNS: u32 = 9;
/// A slow command gets only as many further runs as fit into this time, and at least one.
const TIME_FOR_FURTHER_RUNS: Duration = Duration::from_secs(20);

/// Takes the number of further runs so far, and the time of one run.
pub(crate) fn has_time_for_another(runs: u32, run_time: Duration) -> bool {
    runs * run_time <= TIME_FOR_FURTHER_RUNS
}
