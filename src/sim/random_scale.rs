//! Draws the [`Scale`] of a plan: how fast its links and disks are, and which timeouts and limits its nodes have.
//!
//! Every scale begins as a cluster in one data centre. One in eight then moves to different continents, and one in
//! eight gets slow disks. The timeouts always fit the speeds, so a cluster without faults keeps its leader.
//!
//! Times are in microseconds, sizes in bytes, and rates in bytes a second. The order of the draws, which includes the
//! order of the fields below, decides which plan a seed gives.

use crate::base::rng::Rng;
use crate::base::types::Limits;
use crate::model::faults::Permille;
use crate::model::plan::client::MAX_WAITING;
use crate::model::plan::{Micros, Plan, PlanStep, Scale};
use crate::sim::distributions::log_uniform;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Deployment {
    /// A round trip takes at most half a heartbeat interval.
    DataCentre,
    /// A round trip takes up to half an election timeout.
    Continents,
    /// A disk write takes up to a third of an election timeout.
    SlowDisks,
}

pub(super) fn random_scale(rng: &mut Rng) -> Scale {
    let deployment = match rng.below(8) {
        0 => Deployment::Continents,
        1 => Deployment::SlowDisks,
        _ => Deployment::DataCentre,
    };

    let mut scale = in_one_data_centre(rng);
    scale.limits = random_limits(rng, scale.value_bytes);

    match deployment {
        Deployment::DataCentre => scale,
        Deployment::Continents => across_continents(scale, rng),
        Deployment::SlowDisks => with_slow_disks(scale, rng),
    }
}

/// Draws everything but the limits. Most features are switched off (0 or `None`) in some of the plans.
fn in_one_data_centre(rng: &mut Rng) -> Scale {
    let latency = log_uniform(rng, 30, 3_000);
    let jitter = match rng.below(4) {
        0 => 0,
        _ => rng.below(4 * latency) + 1,
    };

    let disk = match rng.below(4) {
        0 => 0,
        _ => log_uniform(rng, 20, 3_000),
    };
    let disk_jitter = if disk == 0 { 0 } else { rng.below(2 * disk) };

    let round_trip = 2 * (latency + jitter) + disk + disk_jitter;
    let heartbeat = log_uniform(rng, 20_000, 100_000).max(2 * round_trip);

    let snapshot_every = match rng.below(3) {
        0 => None,
        1 => Some(rng.between(1, 12) as usize),
        _ => Some(log_uniform(rng, 8, 400) as usize),
    };

    Scale {
        heartbeat,
        election_timeout: heartbeat * rng.between(3, 8),
        write_timeout: log_uniform(rng, 200_000, 2_000_000),
        append_pause: rng.between(0, 4) * 1000,
        latency,
        jitter,
        disk,
        disk_jitter,
        log_window: log_uniform(rng, 8, 4_000) as usize,
        snapshot_every,
        append_bytes: match rng.below(3) {
            0 => log_uniform(rng, 70, 2_000) as usize,
            _ => 1 << 20,
        },
        keys: match rng.below(5) {
            0 => log_uniform(rng, 24, 400) as usize,
            _ => log_uniform(rng, 1, 24) as usize,
        },
        value_bytes: match rng.below(2) {
            0 => 0,
            _ => log_uniform(rng, 10, 4_000) as usize,
        },
        limits: Limits::default(),
        link_rate: 0,
        disk_rate: match rng.below(2) {
            0 => 0,
            _ => log_uniform(rng, 4_000_000, 400_000_000),
        },
        stragglers: match rng.below(4) {
            0 => rng.between(1, 5) as Permille,
            _ => 0,
        },
        has_files: rng.chance(750),
    }
}

fn across_continents(scale: Scale, rng: &mut Rng) -> Scale {
    let longest = scale.election_timeout / 2;
    let round_trip = rng.between(longest / 4, longest);

    // At least half of each way is fixed latency, and the rest is jitter.
    let one_way = round_trip / 2;
    let latency = one_way * rng.between(50, 100) / 100;

    Scale {
        latency,
        jitter: one_way - latency,
        write_timeout: scale.write_timeout.max(6 * round_trip),
        // A heartbeat occupies a link for at most a hundredth of its interval.
        link_rate: match rng.below(2) {
            0 => 0,
            _ => log_uniform(rng, 1_000_000, 100_000_000),
        },
        ..scale
    }
}

fn with_slow_disks(scale: Scale, rng: &mut Rng) -> Scale {
    let slowest = scale.election_timeout / 3;
    let disk = rng.between(slowest / 8, slowest);

    Scale {
        disk,
        disk_jitter: rng.below(slowest - disk + 1),
        write_timeout: scale.write_timeout.max(8 * slowest),
        ..scale
    }
}

/// Lowers some limits so far that a run reaches them. The limit on idempotency keys is drawn later, when all writes
/// are known.
fn random_limits(rng: &mut Rng, value_bytes: usize) -> Limits {
    let mut limits = Limits::default();

    if let Some(bytes) = low_limit(rng, 500, 500, 100_000) {
        limits.log_bytes = bytes as usize;
    }
    if let Some(bytes) = low_limit(rng, 300, 500, 100_000) {
        limits.uncommitted_bytes = bytes as usize;
    }
    if let Some(requests) = low_limit(rng, 300, 1, 8) {
        limits.pending_requests = requests as usize;
    }
    if let Some(terms) = low_limit(rng, 300, 4, 1_000) {
        limits.term_jump = terms;
    }
    if let Some(entries) = low_limit(rng, 500, 10, 100) {
        limits.recovery_lag = entries;
    }
    if let Some(bytes) = low_limit(rng, 300, 5_000, 100_000) {
        limits.recovery_lag_bytes = bytes as usize;
    }

    // There is room for several of the largest values.
    limits.log_bytes += 5 * value_bytes;
    limits.recovery_lag_bytes += 5 * value_bytes;
    limits
}

/// Returns a limit from `least` to `most` in `chance` of 1,000 plans. Takes the same draws in the other plans.
fn low_limit(rng: &mut Rng, chance: Permille, least: u64, most: u64) -> Option<u64> {
    let is_lowered = rng.chance(chance);
    let limit = log_uniform(rng, least, most);
    is_lowered.then_some(limit)
}

/// Returns how many idempotency keys a store must remember in `plan`: the most writes with such a key that can come
/// between a write and its last retry.
pub(super) fn idempotency_keys_needed(plan: &Plan) -> usize {
    let mut times = Vec::new();
    for timed in &plan.steps {
        if let PlanStep::Invoke { call, .. } = timed.step
            && call.has_idempotency_key()
        {
            times.push(timed.at);
        }
    }

    // A client retries a write for some time, and a paused node may perform it even later.
    let window = 6 * plan.scale.write_timeout + 30 * plan.scale.election_timeout + 1_000_000;

    // Earlier writes may still be open, or wait until their client is free.
    let backlog = (MAX_WAITING + 1) * (plan.clients + 1);
    most_within(&times, window) + backlog
}

/// Returns the largest number of the sorted `times` that are at most `window` apart.
fn most_within(times: &[Micros], window: Micros) -> usize {
    let mut most = 0;
    for (last, end) in times.iter().enumerate() {
        let first = times.partition_point(|at| at + window < *end);
        most = most.max(last + 1 - first);
    }
    most
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn window_includes_both_of_its_ends() {
        for (times, most) in [
            (&[][..], 0),
            (&[0, 11, 22], 1),
            (&[0, 10, 20], 2),
            (&[0, 20, 20, 25, 30, 41], 4),
        ] {
            assert_eq!(most_within(times, 10), most, "{times:?}");
        }
    }
}
