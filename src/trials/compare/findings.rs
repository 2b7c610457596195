//! The results for one pair.

use serde::Serialize;

use crate::base::types::Mode;
use crate::model::plan::Micros;
use crate::trials::chaos::measures::percentile;

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Findings {
    /// Such as `raft + quorum`.
    pub pair: String,
    pub nodes: usize,
    pub guarantees: Guarantees,
    pub put: Speed,
    pub get: Speed,
    /// Time from the death of a leader to the next acknowledged write.
    pub failover: Failover,
    /// Acknowledged writes that were lost when leaders died.
    pub deaths: FailoverLosses,
    /// Stale reads right after a write.
    pub stale: Staleness,
    /// Availability with one dead node.
    pub one_gone: Availability,
    /// Availability with a dead majority.
    pub majority_gone: Availability,
    pub partitions: Partitions,
}

impl Findings {
    pub(crate) fn of(mode: Mode, nodes: usize) -> Findings {
        Findings {
            pair: mode.to_string(),
            nodes,
            guarantees: Guarantees::of(mode),
            put: Speed::default(),
            get: Speed::default(),
            failover: Failover::default(),
            deaths: FailoverLosses::default(),
            stale: Staleness::default(),
            one_gone: Availability::default(),
            majority_gone: Availability::default(),
            partitions: Partitions::default(),
        }
    }
}

/// What holds in every run. A few runs without a finding do not show that.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Guarantees {
    pub no_lost_acks: bool,
    pub linearizable: bool,
}

impl Guarantees {
    fn of(mode: Mode) -> Guarantees {
        // No run of a comparison loses a disk.
        let promise = mode.promise(false);
        Guarantees {
            no_lost_acks: promise.no_lost_acks,
            linearizable: promise.linearizable,
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Speed {
    /// Responses per second of all clients together. Missing in virtual time.
    pub per_second: Option<f64>,
    /// The sorted response times, in microseconds.
    #[serde(skip)]
    pub took: Vec<Micros>,
    pub p50_ms: f64,
    pub p99_ms: f64,
}

impl Speed {
    pub(super) fn add(&mut self, took: impl IntoIterator<Item = Micros>) {
        self.took.extend(took);
        // The stable sort is fast here, because the older values are already sorted.
        self.took.sort();
        let at = |percent| percentile(&self.took, percent).map_or(0.0, |took| took as f64 / 1e3);
        (self.p50_ms, self.p99_ms) = (at(50), at(99));
    }
}

/// Times without an acknowledged write after a leader died.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Failover {
    pub took_ms: Vec<f64>,
    /// How often no write was acknowledged until the dead leader was revived.
    pub never: usize,
    pub median_ms: Option<f64>,
    pub worst_ms: Option<f64>,
}

impl Failover {
    pub(super) fn add(&mut self, took: Option<Micros>) {
        match took {
            Some(took) => self.took_ms.push(took as f64 / 1e3),
            None => self.never += 1,
        }
        let mut sorted = self.took_ms.clone();
        sorted.sort_unstable_by(f64::total_cmp);
        self.median_ms = percentile(&sorted, 50);
        self.worst_ms = sorted.last().copied();
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FailoverLosses {
    pub deaths: usize,
    pub acknowledged: usize,
    /// Counted after all nodes were revived and the cluster settled.
    pub lost: usize,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Staleness {
    /// Local reads from followers.
    pub reads: usize,
    pub stale: usize,
    /// Reads with the strongest consistency of the pair.
    pub strongest_reads: usize,
    pub strongest_stale: usize,
}

/// Operations that were tried, and how many of them succeeded.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Availability {
    pub writes_tried: usize,
    pub writes: usize,
    /// Reads with the strongest consistency of the pair.
    pub reads_tried: usize,
    pub reads: usize,
    pub copies_tried: usize,
    pub copies: usize,
}

/// Results of simulated runs with partitions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Partitions {
    pub seeds: usize,
    /// Runs that lost an acknowledged write.
    pub lost: usize,
    /// Runs with a history that is not linearizable.
    pub not_linearizable: usize,
    /// Runs in which two nodes led at the same time for long.
    pub two_leaders: usize,
    /// Runs in which the checker ran out of time.
    pub undecided: usize,
    /// Runs in which the mode broke its own promise, which is a bug.
    pub broken: usize,
    pub operations: usize,
    pub answered: usize,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn speed_and_failover_report_percentiles() {
        let mut speed = Speed::default();
        speed.add((1..=100).rev().map(|n| n * 1000));
        assert_eq!((speed.p50_ms, speed.p99_ms), (50.0, 99.0));
        speed.add([]);
        assert_eq!(speed.took.len(), 100);
        let mut failover = Failover::default();
        failover.add(None);
        assert_eq!((failover.median_ms, failover.never), (None, 1));
        for took in [300_000, 100_000, 200_000] {
            failover.add(Some(took));
        }
        assert_eq!(
            (failover.median_ms, failover.worst_ms),
            (Some(200.0), Some(300.0))
        );
    }
}
