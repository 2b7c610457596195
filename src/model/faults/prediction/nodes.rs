//! Predicts the effects of pauses, of faulty disks and clocks, and of faults between clients and nodes.
//!
//! Each rule compares the magnitude of its fault with the timers, and asks whether the leader is among the targets.

use std::time::Duration;

use super::{Baseline, Connectivity, Effect, NEGLIGIBLE, NOTICEABLE, Prediction};
use crate::base::types::NodeId;
use crate::model::faults::LinkFault;

/// Clients choose their own timeouts, and may give up after a longer delay.
const MAX_CLIENT_DELAY: Duration = Duration::from_millis(500);

/// A client may outwait a sync of fewer election timeouts, and then gets its acknowledgement from the old leader.
const OUTLASTING_SYNC_TIMEOUTS: u32 = 8;

pub(super) fn pause(baseline: &Baseline, targets: &[NodeId]) -> Prediction {
    let running = Connectivity::without_nodes(baseline, targets);
    let mut prediction = running.predict();

    // A replaced leader resumes with the writes that have waited at its port.
    let is_replaced = !running.successors().is_empty();
    prediction.can(Effect::LostWrites, is_replaced && baseline.is_async());
    prediction
}

pub(super) fn kill(baseline: &Baseline, targets: &[NodeId]) -> Prediction {
    let mut prediction = Connectivity::without_nodes(baseline, targets).predict();

    // Nodes that restart wait for a leader first, so the one with the newest log usually wins.
    prediction.retract(Effect::LostWrites);
    prediction
}

/// A node with a failed disk takes no part, but still answers local reads.
pub(super) fn full_disk(baseline: &Baseline, targets: &[NodeId]) -> Prediction {
    let mut prediction = kill(baseline, targets);

    let writes_go_on = prediction.retract(Effect::Nothing);
    prediction.will(Effect::StaleReads, writes_go_on);
    prediction
}

/// A node handles no message while its disk syncs.
pub(super) fn slow_disk(baseline: &Baseline, targets: &[NodeId], delay: Duration) -> Prediction {
    if delay < NOTICEABLE {
        return Prediction::only(Effect::Nothing, delay <= NEGLIGIBLE);
    }

    let fast = Connectivity::without_nodes(baseline, targets);
    let writes_wait = fast.reach(&baseline.leader) < baseline.write_quorum();
    // Only the wait for a follower times out.
    if writes_wait && baseline.write_quorum() > 1 && baseline.exceeds_all_timeouts(delay) {
        let mut prediction = fast.predict();

        // A Raft leader replicates during its own sync, and may acknowledge that write afterwards.
        if baseline.is_raft() && targets.contains(&baseline.leader) {
            // A single fast follower cannot replace it, so the writes may only be slow.
            let stays = baseline.nodes.len() == 2 && targets.len() == 1;

            for outage in [Effect::WritesStop, Effect::WritesStopUntilFailover] {
                let was_claimed = prediction.retract(outage);
                prediction.can(outage, was_claimed && !stays);
            }
            if delay < OUTLASTING_SYNC_TIMEOUTS * baseline.election_timeout {
                prediction.retract(Effect::WritesStopUntilFailover);
            }
        }
        return prediction;
    }

    if !fast.keeps_leader() && !baseline.tolerates(delay) {
        // A live leader goes on sending heartbeats during a sync, for four election timeouts.
        let is_replaced = delay >= baseline.reaction_time() && !fast.successors().is_empty();

        let mut prediction = Prediction::default();
        prediction.can(Effect::Election, is_replaced);
        prediction.can(Effect::LostWrites, is_replaced && baseline.is_async());
        return prediction;
    }

    if !writes_wait {
        return Prediction::only(Effect::StaleReads, true);
    }

    // Each round can wait for a sync that has just begun, and then for its own.
    let longest_write = 2 * baseline.round_trips() * delay;
    Prediction::only(Effect::SlowWrites, baseline.completes_write(longest_write))
}

pub(super) fn clock_skew(baseline: &Baseline, targets: &[NodeId], rate_ppm: u32) -> Prediction {
    let rate = f64::from(rate_ppm.max(1)) / 1e6;
    let is_slow = rate < 1.0;
    if is_slow && !targets.contains(&baseline.leader) {
        return Prediction::only(Effect::Nothing, true);
    }

    // The heartbeat interval, as the faster of two clocks measures it.
    let interval = baseline.heartbeat.mul_f64(rate.max(1.0 / rate));
    if 2 * interval <= baseline.election_timeout {
        // A slow leader also delays the commit index.
        return Prediction::only(Effect::Nothing, rate >= 0.5);
    }

    // Entries restart the election timeout too, so it expires only when the clients pause.
    let accurate = Connectivity::without_nodes(baseline, targets);
    let is_replaced =
        is_slow && baseline.times_out(interval / 2) && !accurate.successors().is_empty();

    let mut prediction = Prediction::default();
    prediction.can(Effect::Election, is_replaced && baseline.is_raft());
    prediction
}

/// A node takes a long jump for a suspension of its process, and waits for the others again.
pub(super) fn clock_jump(baseline: &Baseline, by: Duration) -> Prediction {
    let is_short = baseline.tolerates(2 * by);
    let is_long = baseline.times_out(by / 2);

    Prediction::only(Effect::Nothing, is_short || is_long)
}

pub(super) fn client(baseline: &Baseline, targets: &[NodeId], fault: &LinkFault) -> Prediction {
    if !targets.contains(&baseline.leader) {
        return Prediction::only(Effect::Nothing, true);
    }

    if fault.cut || fault.loss == 1000 {
        return Prediction::only(Effect::WritesStop, true);
    }

    let is_noticeable = fault.delay + fault.jitter / 2 >= NOTICEABLE;
    let is_answered = fault.loss == 0 && fault.delay + fault.jitter <= MAX_CLIENT_DELAY;
    Prediction::only(Effect::SlowWrites, is_noticeable && is_answered)
}
