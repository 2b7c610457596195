//! Predicts whether a fault of links changes the leader of the built-in store.
//!
//! The same delay is harmless with a long election timeout, and causes elections with a short one. So this module
//! compares the fault with the timers of the cluster. It estimates the longest silence that a node sees, and how often
//! enough heartbeats in a row are lost.

use std::time::Duration;

use crate::base::types::{Election, Mode};
use crate::model::faults::{Fault, LinkExtras, LinkFault, MessageClass, Permille, fault_text};

/// The approximate size of a heartbeat.
const HEARTBEAT_BYTES: f64 = 250.0;

/// A loss counts if it probably causes an election within this time.
const WATCHED_TIME: Duration = Duration::from_secs(60);

/// A raft leader hands over when it has committed nothing for this many election timeouts.
const HANDOVER_TIMEOUTS: u32 = 4;

const ONLY_REPLICATE: &str = "--only replicate spares the heartbeats";

/// The settings of a cluster that decide when its nodes start elections.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ElectionRules {
    pub(crate) mode: Mode,
    pub(crate) heartbeat: Duration,
    pub(crate) election_timeout: Duration,
}

impl ElectionRules {
    /// Describes what `fault` probably causes with these settings. Returns `None` if its general description says that.
    pub(crate) fn expected_effect(&self, fault: &Fault, extras: &LinkExtras) -> Option<String> {
        if let Some(effect) = fault_text::expected_mode_effect(fault, self.mode) {
            return Some(effect.to_owned());
        }

        let Fault::Links { fault, only, .. } = fault else {
            return None;
        };
        if fault.cut || extras.hold.is_some() {
            return None;
        }

        if only.is_empty() {
            let effect = self.effect_on_heartbeats(fault, extras.grow)?;
            Some(format!("{effect}; {ONLY_REPLICATE}"))
        } else if only.contains(&MessageClass::Heartbeats) {
            self.effect_on_heartbeats(fault, extras.grow)
        } else if only.contains(&MessageClass::Replicate) {
            self.effect_on_copies(fault)
        } else {
            None
        }
    }

    fn effect_on_heartbeats(&self, fault: &LinkFault, grow: Option<Duration>) -> Option<String> {
        let cause = if self.longest_silence(fault, grow) > self.election_timeout {
            "heartbeats or their answers can be later than"
        } else if self.loses_enough_heartbeats(fault) {
            "all heartbeats can be lost during"
        } else {
            return None;
        };

        let timeout = humantime::format_duration(self.election_timeout);
        Some(format!(
            "on links of the leader, {cause} the election timeout of {timeout}: \
            nodes start elections, and the leader can change"
        ))
    }

    fn effect_on_copies(&self, fault: &LinkFault) -> Option<String> {
        let hands_over = self.mode.election == Election::Raft && self.mode.waits_for_commit();
        let limit = self.election_timeout * HANDOVER_TIMEOUTS;
        let blocks_writes = fault.loss == 1000 || 2 * fault.delay + fault.jitter > limit;
        if !hands_over || !blocks_writes {
            return None;
        }

        let limit = humantime::format_duration(limit);
        Some(format!(
            "followers behind these links still hear their leader, but get its new writes late or never; \
            a leader that commits nothing for {limit} asks another node to lead"
        ))
    }

    /// Estimates the longest time between two answers to heartbeats.
    fn longest_silence(&self, fault: &LinkFault, grow: Option<Duration>) -> Duration {
        // Of a growing delay, the nodes notice only what it gains between two heartbeats.
        let sudden_share = grow.map_or(1.0, |time| self.heartbeat.div_duration_f64(time).min(1.0));
        let sudden_delay = fault.delay.mul_f64(sudden_share);
        let sending_time = match fault.bandwidth {
            0 => Duration::ZERO,
            rate => Duration::from_secs_f64(HEARTBEAT_BYTES / rate as f64),
        };

        self.heartbeat + 2 * (sudden_delay + sending_time) + fault.jitter
    }

    /// Whether all heartbeats of one election timeout are probably lost within [`WATCHED_TIME`].
    fn loses_enough_heartbeats(&self, fault: &LinkFault) -> bool {
        let chance = |permille: Permille| f64::from(permille) / 1000.0;
        let in_a_row = self.election_timeout.div_duration_f64(self.heartbeat);
        let chance_of_next = chance(fault.loss.max(fault.burst));
        let chance_of_all = chance(fault.loss) * chance_of_next.powf(in_a_row - 1.0);

        chance_of_all * WATCHED_TIME.div_duration_f64(self.heartbeat) >= 1.0
    }
}
