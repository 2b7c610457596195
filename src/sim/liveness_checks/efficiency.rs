//! Checks that a healthy cluster sends few messages and answers quickly. A leader that sends each entry many times, or
//! only with its next heartbeat, breaks no safety property, so these checks count messages and measure time.

use crate::base::rng::Rng;
use crate::base::types::Replication;
use crate::check::history::Completion;
use crate::model::faults::target::Target;
use crate::model::faults::{Fault, LinkFault};
use crate::model::plan::{ClientCall, FaultKind, Micros, ReadConsistency};
use crate::sim::exemptions::Exemption;
use crate::sim::liveness_checks::load::round_trip;
use crate::sim::liveness_checks::{KEY, LivenessCheck, plain_put};
use crate::sim::queue::Nanos;
use crate::sim::stats::MessageStats;
use crate::sim::trace::FOR_EVER;
use crate::sim::world::World;

/// The heartbeat intervals in which the messages of an idle cluster are counted.
const IDLE_HEARTBEATS: u64 = 20;

/// The writes whose messages are counted.
const COUNTED_WRITES: usize = 10;

/// The operations of one kind whose time is measured.
const TIMED_OPERATIONS: u64 = 6;

/// The budget for each follower and heartbeat interval. A heartbeat and its response are two messages, and the rest is
/// a margin.
const MESSAGES_PER_HEARTBEAT: u64 = 3;

/// The budget for each follower and write. An append and perhaps a confirmation, each with a response, are four
/// messages, and the rest is a margin.
const MESSAGES_PER_WRITE: u64 = 10;

/// The snapshots that a measurement tolerates on reliable links, although no follower should need one.
const TOLERATED_SNAPSHOTS: u64 = 2;

/// The entries that a measurement tolerates for each follower on reliable links, besides those of the writes.
const TOLERATED_EXTRA_ENTRIES: u64 = 2;

/// The lowest number of the fault that drops messages. Plans have lower numbers.
const FIRST_LOSS_FAULT: u32 = FOR_EVER - 1_000_000;

#[derive(Debug, Clone, Copy)]
enum Links {
    Reliable,
    /// One message in twenty is dropped.
    Lossy,
}

/// The counters at the start of a measurement.
struct Baseline {
    at: Nanos,
    sent: MessageStats,
}

/// What the cluster did during a measurement.
struct Traffic {
    sent: MessageStats,
    heartbeats: u64,
    /// Includes an allowance for outsiders: see [`World::followers_in_budget`].
    followers: u64,
    writes: u64,
}

impl Traffic {
    /// Checks the traffic against its budgets, which leave room for a correct leader with bad timing.
    fn check(&self, links: Links) -> LivenessCheck {
        let Traffic {
            sent,
            heartbeats,
            followers,
            writes,
        } = *self;

        // On lossy links the leader must retry.
        let sends_per_entry = match links {
            Links::Reliable => 1,
            Links::Lossy => 4,
        };

        let per_follower = MESSAGES_PER_HEARTBEAT * heartbeats + MESSAGES_PER_WRITE * writes;
        let most_messages = followers * per_follower;
        if sent.messages > most_messages {
            return Err(format!(
                "{} messages are sent in {heartbeats} heartbeats and {writes} writes, \
                not {most_messages}",
                sent.messages
            ));
        }

        if sent.snapshots > TOLERATED_SNAPSHOTS * sends_per_entry {
            return Err(format!(
                "{} snapshots are sent for {writes} writes to followers that lack nothing",
                sent.snapshots
            ));
        }

        let most_entries = sends_per_entry * followers * (writes + TOLERATED_EXTRA_ENTRIES);
        if sent.entries > most_entries {
            return Err(format!(
                "{} entries are sent to {followers} followers for {writes} writes, \
                not {most_entries}",
                sent.entries
            ));
        }
        Ok(())
    }
}

impl World {
    /// Counts the messages of an idle cluster, then those of writes, and with half of the seeds those of writes over
    /// lossy links.
    pub(super) fn sends_few_messages(&mut self, rng: &mut Rng) -> LivenessCheck {
        let Some(followers) = self.followers_in_budget() else {
            return Ok(());
        };

        let baseline = self.traffic_baseline();
        self.play_for(IDLE_HEARTBEATS * self.heartbeat_interval());
        self.traffic_since(&baseline, followers, 0)
            .check(Links::Reliable)?;

        self.traffic_of_writes(followers)?.check(Links::Reliable)?;

        if self.may_inject(&[FaultKind::Drop]) && rng.chance(500) {
            self.make_links_lossy(rng);
            self.traffic_of_writes(followers)?.check(Links::Lossy)?;
            self.end_faults();
            self.writes_and_converges()?;
        }
        Ok(())
    }

    /// Returns the number of followers for which messages are allowed, or `None` if no node leads.
    fn followers_in_budget(&self) -> Option<u64> {
        let followers = self.leader_node()?.members().iter().count() - 1;

        // An outsider asks all other nodes for their votes, at most every three heartbeats. So it gets the budget of
        // one follower for every three nodes.
        let per_outsider = self.replicas.len().div_ceil(3);
        Some((followers + self.outsiders().len() * per_outsider) as u64)
    }

    fn traffic_of_writes(&mut self, followers: u64) -> Result<Traffic, String> {
        let baseline = self.traffic_baseline();
        let first_operation = self.clients.next_operation();

        for _ in 0..COUNTED_WRITES {
            self.accepts_a_write()?;
        }

        // Writes that failed and were tried again count too.
        let writes = self.clients.next_operation() - first_operation;
        Ok(self.traffic_since(&baseline, followers, writes as u64))
    }

    fn traffic_baseline(&self) -> Baseline {
        Baseline {
            at: self.now,
            sent: self.message_stats,
        }
    }

    fn traffic_since(&self, baseline: &Baseline, followers: u64, writes: u64) -> Traffic {
        let whole_intervals = (self.now - baseline.at) / self.heartbeat_interval();
        Traffic {
            sent: self.message_stats.since(baseline.sent),
            // The measurement may begin and end within an interval.
            heartbeats: whole_intervals + 2,
            followers,
            writes,
        }
    }

    fn make_links_lossy(&mut self, rng: &mut Rng) {
        let loss_permille = 50;
        let loss = LinkFault {
            loss: loss_permille,
            ..LinkFault::default()
        };
        let one_way = true;
        let fault = Fault::links(vec![Target::All], vec![Target::All], loss, one_way);

        // The number of a fault seeds its choice of messages.
        let number = FIRST_LOSS_FAULT + rng.below(1000) as u32;
        let seed_for_roles = 0;
        self.inject_if_possible(number, &fault, seed_for_roles);
    }

    /// Checks that an answer takes only as many round trips as it needs, and does not wait for a heartbeat.
    pub(super) fn answers_at_once(&mut self) -> LivenessCheck {
        let Some(leader) = self.leader() else {
            return Ok(());
        };

        // The client needs one round trip, replication another, and `sync` a third to confirm the leader.
        let round_trips = match self.plan.mode.replication {
            Replication::Async => 1,
            Replication::Quorum => 2,
            Replication::Sync => 3,
        };
        let Some(took) = self.time_operations(plain_put(KEY)) else {
            return Ok(());
        };
        self.check_latency("write", took, round_trips)?;

        if !self.plan.mode.is_linearizable() {
            return Ok(());
        }
        let read = ClientCall::Read {
            key: KEY,
            consistency: ReadConsistency::Linearizable(leader),
        };
        match self.time_operations(read) {
            // The client needs one round trip, and the confirmation of the leader another.
            Some(took) => self.check_latency("read", took, 2),
            None => Ok(()),
        }
    }

    /// Returns the total time of several operations, or `None` if one cannot begin within the limit for an operation,
    /// because the client is still busy with an earlier one.
    ///
    /// This finds slow answers; `requests.rs` checks that operations succeed. An operation without success says nothing
    /// about the time of an answer, so the run notes an exemption.
    fn time_operations(&mut self, call: ClientCall) -> Option<Micros> {
        let client = self.clients.checking_client();
        let mut total = 0;

        for _ in 0..TIMED_OPERATIONS {
            let number = self.clients.next_operation();
            self.invoke(client, call);
            let end = self.now + self.operation_limit();
            self.play_until_holds(end, |world| {
                world.clients.has_completed_since(client, number)
            });

            let operation = self.clients.operations.get(number);
            let completion = operation.map(|operation| &operation.completion);
            if !matches!(completion, Some(Completion::Ok(_))) {
                self.stats.exemptions.note(Exemption::UntimedAnswer);
            }

            // `returned_at` is 0 while the operation is open.
            let operation = operation?;
            let nanos = operation.returned_at.saturating_sub(operation.invoked_at);
            total += nanos / 1000;
        }
        Some(total)
    }

    /// Checks the total time of operations that each need `round_trips`.
    fn check_latency(&self, kind: &str, took: Micros, round_trips: u64) -> LivenessCheck {
        let round_trip = round_trip(&self.plan.scale);

        // The margin is one round trip and half a millisecond each, and half a heartbeat interval for all together.
        let per_operation = (round_trips + 1) * round_trip + 500;
        let most = TIMED_OPERATIONS * per_operation + self.plan.scale.heartbeat / 2;

        self.demand(took <= most, || {
            format!(
                "{TIMED_OPERATIONS} {kind}s take {took} µs, not {most}: {round_trip} a round trip"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn traffic_above_a_budget_fails() {
        let many_messages = "261 messages are sent in 10 heartbeats and 10 writes, not 260";
        let many_snapshots = "3 snapshots are sent for 10 writes to followers that lack nothing";
        let many_entries = "25 entries are sent to 2 followers for 10 writes, not 24";
        let lossy_entries = "97 entries are sent to 2 followers for 10 writes, not 96";

        for (links, messages, snapshots, entries, expected) in [
            (Links::Reliable, 260, 2, 24, Ok(())),
            (Links::Reliable, 261, 3, 25, Err(many_messages)),
            (Links::Reliable, 260, 3, 25, Err(many_snapshots)),
            (Links::Reliable, 260, 2, 25, Err(many_entries)),
            (Links::Lossy, 260, 8, 96, Ok(())),
            (Links::Lossy, 261, 8, 96, Err(many_messages)),
            (Links::Lossy, 260, 8, 97, Err(lossy_entries)),
        ] {
            let sent = MessageStats {
                messages,
                snapshots,
                entries,
                ..MessageStats::default()
            };
            let traffic = Traffic {
                sent,
                heartbeats: 10,
                followers: 2,
                writes: 10,
            };
            assert_eq!(traffic.check(links), expected.map_err(str::to_owned));
        }
    }
}
