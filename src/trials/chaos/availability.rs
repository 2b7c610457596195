//! Judges whether writes succeeded while a majority of the nodes was alive and connected (`majority`).
//!
//! | finding | needs |
//! |---|---|
//! | violated | clients waited for longer than any election takes, although the majority was healthy |
//! | violated | with `sync`: a write was blocked while a minority was away for longer than a failover |
//! | not checked | a long outage, in which the faults leave the majority unclear, or clients tried too few writes |
//! | not checked | with `sync`: any other write got no acknowledgement beside a majority |
//! | not checked | a minority was away, and the majority acknowledged no write in that time |
//! | held | such writes, or any acknowledged ones if no minority was ever away |
//!
//! A write that a node outside the connected majority acknowledges, such as an isolated leader, shows nothing.
//!
//! In another mode, a short outage may be an election, or clients that wait for a deposed leader. `sync` waits for the
//! missing node itself, so there the outage lasts as long as the fault does.

use std::ops::Range;

use crate::base::types::Replication;
use crate::model::plan::{Expect, Micros};
use crate::trials::chaos::majority::{self, Majority, Period, times_where};
use crate::trials::chaos::measures::periods_without_writes;
use crate::trials::chaos::node_states::{self, ObservedState};
use crate::trials::chaos::run_facts::{seconds, unless_disturbed_by_others};
use crate::trials::chaos::verdict::Judge;
use crate::trials::harness::recorded_run::{RecordedOperation, RecordedRun};
use crate::trials::record::{Claim, Evidence, Finding, Record, Witness};

/// An outage may last for one write timeout and so many election timeouts.
const ALLOWED_ELECTIONS: u64 = 10;

const NONE_AWAY: &str = "no minority of the nodes was ever killed or cut off";
const NONE_SEEN_AWAY: &str =
    "the faults do not show that a minority of the nodes was ever killed or cut off";
const NO_WRITE_OF_MAJORITY: &str = "no write was acknowledged by a connected majority";
const NO_WRITE_WHILE_AWAY: &str = "the connected majority acknowledged no write while a minority of the nodes was not running or cut off";

/// A run in the time of its nodes.
struct TimedRun<'a> {
    periods: Vec<Period>,
    /// The writes that say something about the availability of the cluster.
    writes: Vec<&'a RecordedOperation>,
    end: Micros,
}

impl Judge<'_> {
    pub(super) fn assess_availability(&self, run: &RecordedRun, record: &mut Record) {
        if self.plan.expect == Expect::Available {
            record.require(Claim::Availability, self.availability(run));
        }
    }

    /// Returns why writes that failed may say nothing about the availability of an engine.
    pub(crate) fn why_client_is_suspect(&self, run: &RecordedRun) -> Option<&'static str> {
        let has_written = run.scheduled().any(RecordedOperation::is_write);
        let has_succeeded = run.scheduled().any(RecordedOperation::is_acknowledged);

        if self.subject().is_behind_gateway() && has_written && !has_succeeded {
            return Some(
                "no write was ever acknowledged, so the store client may be at fault; \
                try: cluster put KEY VALUE",
            );
        }
        None
    }

    fn availability(&self, run: &RecordedRun) -> Finding {
        if self.subject().has_operator() {
            let why = "only the operator knows when a majority was alive and connected";
            return Finding::unsupported(why);
        }
        if let Some(why) = self.why_client_is_suspect(run) {
            return Finding::unobserved(why);
        }

        // While the time is stopped, only the time of the run tells whether a write came before a fault or after it.
        let periods = majority::periods(run);
        let in_node_time = self.in_node_time(run);
        let mut timed = TimedRun {
            periods: majority::periods(&in_node_time),
            writes: Vec::new(),
            end: in_node_time.schedule_end,
        };
        for (write, converted) in run.scheduled().zip(in_node_time.scheduled()) {
            if self.is_telling(write, run, &periods) {
                timed.writes.push(converted);
            }
        }

        let violation = self
            .long_outage(&timed)
            .or_else(|| self.blocked_by_minority(&timed));
        if let Some(description) = violation {
            let witness = Witness::new("availability", description);
            return unless_disturbed_by_others(run, witness);
        }
        let unclear = self.why_outage_is_unclear(&timed);
        if let Some(why) = unclear.or_else(|| self.describe_blocked_write(&timed)) {
            return Finding::unobserved(why);
        }

        let allowed = self.describe_allowed_outage(&timed);
        self.weigh_writes(run, &periods).leaving_out(allowed)
    }

    /// A client of a scenario asks one node, which speaks for the cluster only if it may lead the majority. A
    /// refused swap is no failure, and it shows no successful write either, because a leader can refuse it alone.
    fn is_telling(&self, write: &RecordedOperation, run: &RecordedRun, periods: &[Period]) -> bool {
        if !write.is_write() || write.is_refused_swap() {
            return false;
        }
        if write.is_acknowledged() {
            return periods_in_majority(write, run, periods).next().is_some();
        }
        if !write.asked_one_node {
            return true;
        }
        let Some(node) = &write.asked else {
            return false;
        };

        let at = write.invoked_at;
        let period = periods.iter().rfind(|period| period.time.start <= at);
        let spans = node_states::spans(run, node, Micros::MAX);
        let leads = spans.iter().any(|span| {
            matches!(span.state, ObservedState::Leading(_)) && (span.from..span.until).contains(&at)
        });
        let may_lead_majority =
            |period: &Period| period.majority == Majority::Unclear || period.healthy.contains(node);
        leads && period.is_some_and(may_lead_majority)
    }

    fn allowed_outage(&self) -> Micros {
        let scale = &self.plan.scale;
        scale.write_timeout + ALLOWED_ELECTIONS * scale.election_timeout
    }

    fn long_outage(&self, run: &TimedRun) -> Option<String> {
        let allowed = self.allowed_outage();

        for outage in periods_without_writes(&run.writes, run.end, allowed) {
            let tried = periods_with_attempts(&run.writes, &outage, allowed / 2);
            let is_too_long = |time| run.longest_time(time, Majority::Healthy) > allowed;

            if tried.iter().any(is_too_long) {
                return Some(format!(
                    "{}, though a majority was available for {:.1} s of them",
                    describe_outage(&outage),
                    seconds(run.longest_time(&outage, Majority::Healthy))
                ));
            }
        }
        None
    }

    fn needs_all_nodes(&self) -> bool {
        self.store.is_built_in() && self.plan.mode.replication == Replication::Sync
    }

    /// Other faults, such as those of a single link, block `sync` too. They do not show that a node was away.
    fn describe_blocked_write(&self, run: &TimedRun) -> Option<String> {
        if !self.needs_all_nodes() {
            return None;
        }

        let with_majority = times_where(&run.periods, |period| period.majority > Majority::Missing);
        let blocked = run.writes.iter().find(|write| {
            write.is_ambiguous() && with_majority.iter().any(|time| is_within(write, time))
        })?;

        Some(format!(
            "the write at {:.3} s was not acknowledged although a majority may have been available, \
            and sync waits for all nodes",
            seconds(blocked.invoked_at)
        ))
    }

    /// Finds a time in which `sync` has blocked a write, although only a minority was away.
    fn blocked_by_minority(&self, run: &TimedRun) -> Option<String> {
        if !self.needs_all_nodes() {
            return None;
        }

        let failover = self.plan.scale.election_timeout;
        let is_blocked = |write: &RecordedOperation, away: &Range<Micros>| {
            let until = write.returned.map_or(away.end, |_| write.returned_at);
            let waited = until
                .min(away.end)
                .saturating_sub(write.invoked_at.max(away.start));
            let has_timed_out = write.is_ambiguous() && is_within(write, away);
            waited > failover || has_timed_out
        };

        let is_minority_away =
            |period: &Period| period.has_minority_away && period.majority == Majority::Healthy;
        let mut times = times_where(&run.periods, is_minority_away).into_iter();
        let away = times.find(|away| {
            away.end - away.start > failover
                && run.writes.iter().any(|write| is_blocked(write, away))
                && self.count_acknowledged(&run.writes, away) == 0
        })?;

        Some(format!(
            "from {:.3} s on a minority of the nodes was not running or cut off for {:.1} s, \
            and sync, which waits for all nodes, acknowledged no write that was sent in that time",
            seconds(away.start),
            seconds(away.end - away.start)
        ))
    }

    /// A write that fails at 3 s and the next one, which succeeds at 19 s, say nothing about the time between them.
    fn why_outage_is_unclear(&self, run: &TimedRun) -> Option<String> {
        let allowed = self.allowed_outage();
        let advice = match self.scenario {
            Some(_) => "add writes",
            None => "use a higher --rate",
        };

        for outage in periods_without_writes(&run.writes, run.end, allowed) {
            let described = describe_outage(&outage);
            if run.longest_time(&outage, Majority::Healthy) > allowed {
                return Some(format!(
                    "{described}, but clients tried too few in that time; {advice}"
                ));
            }
            if run.longest_time(&outage, Majority::Unclear) > allowed {
                return Some(format!(
                    "{described}, and the faults do not show whether a majority was available"
                ));
            }
        }
        None
    }

    /// Names the longest outage beside a majority that was too short for a violation, if it outlasted a failover.
    fn describe_allowed_outage(&self, run: &TimedRun) -> Option<String> {
        let failover = self.plan.scale.election_timeout;
        let outages = periods_without_writes(&run.writes, run.end, failover);
        let lengths = outages
            .iter()
            .map(|outage| run.longest_time(outage, Majority::Unclear));
        let longest = lengths.max().filter(|longest| *longest > failover)?;

        Some(format!(
            "writes failed or waited for up to {:.1} s although a majority was there; \
            an outage may last {:.1} s",
            seconds(longest),
            seconds(self.allowed_outage())
        ))
    }

    /// Returns the finding on a run without a long outage.
    fn weigh_writes(&self, run: &RecordedRun, periods: &[Period]) -> Finding {
        let away = times_where(periods, |period| period.has_minority_away);
        let is_evidence = |write: &&RecordedOperation| {
            let mut in_majority = periods_in_majority(write, run, periods);
            in_majority.any(|period| period.has_minority_away || away.is_empty())
        };
        let writes = Vec::from_iter(run.scheduled().filter(is_evidence));

        if away.is_empty() {
            let acknowledged = writes.iter().filter(|write| write.is_acknowledged());
            let evidence = Evidence::of(acknowledged.count(), "write", "writes");

            let is_clear = periods
                .iter()
                .all(|period| period.majority == Majority::Healthy);
            let limit = if is_clear { NONE_AWAY } else { NONE_SEEN_AWAY };
            return Finding::held_if(evidence, NO_WRITE_OF_MAJORITY)
                .leaving_out([limit.to_owned()]);
        }

        let count: usize = away
            .iter()
            .map(|time| self.count_acknowledged(&writes, time))
            .sum();
        let evidence = Evidence::of(
            count,
            "write while a minority was away",
            "writes while a minority was away",
        );
        let advice = match self.scenario {
            Some(_) => "add a write there",
            None => "give a longer --for",
        };
        Finding::held_if(evidence, format!("{NO_WRITE_WHILE_AWAY}; {advice}"))
    }

    /// Counts the writes that were certainly sent and acknowledged during `time`.
    fn count_acknowledged(&self, writes: &[&RecordedOperation], time: &Range<Micros>) -> usize {
        // The faults of `chaos` begin and end while its clients send, so their times are not exact.
        let margin = match self.scenario {
            Some(_) => 0,
            None => self.plan.scale.heartbeat,
        };
        let certain = time.start + margin..time.end.saturating_sub(margin);

        let acknowledged = writes.iter().filter(|write| write.is_acknowledged());
        acknowledged
            .filter(|write| is_within(write, &certain))
            .count()
    }
}

impl TimedRun<'_> {
    /// Returns the length of the longest part of `time` during which the state of the majority was `least` or better.
    fn longest_time(&self, time: &Range<Micros>, least: Majority) -> Micros {
        let parts = times_where(&self.periods, |period| period.majority >= least);
        let overlap = |part: &Range<Micros>| {
            part.end
                .min(time.end)
                .saturating_sub(part.start.max(time.start))
        };
        parts.iter().map(overlap).max().unwrap_or(0)
    }
}

/// Returns the periods of `write` in which the node that answered it belonged to a connected majority.
fn periods_in_majority<'a>(
    write: &'a RecordedOperation,
    run: &RecordedRun,
    periods: &'a [Period],
) -> impl Iterator<Item = &'a Period> {
    let node = write.answered_by().or(write.asked.as_ref());
    // The periods know only the nodes at the start.
    let has_joined = node.is_some_and(|node| !run.nodes.contains(node));

    let first = periods.partition_point(|period| period.time.start <= write.invoked_at);
    let later = periods[first.saturating_sub(1)..].iter();
    later
        .take_while(|period| period.time.start <= write.returned_at)
        .filter(move |period| {
            let is_connected = node.is_some_and(|node| period.connected.contains(node));
            is_connected || (has_joined && !period.connected.is_empty())
        })
}

/// Whether an operation was invoked and completed during `time`, or at one of its ends.
fn is_within(operation: &RecordedOperation, time: &Range<Micros>) -> bool {
    operation.returned.is_some()
        && time.start <= operation.invoked_at
        && operation.returned_at <= time.end
}

/// Splits an outage wherever no client waited for a write for longer than `max_idle`.
fn periods_with_attempts(
    writes: &[&RecordedOperation],
    outage: &Range<Micros>,
    max_idle: Micros,
) -> Vec<Range<Micros>> {
    let mut waits = Vec::new();
    for write in writes {
        // A client still waits for an operation that was never completed.
        let until = write.returned.map_or(outage.end, |_| write.returned_at);
        if write.invoked_at < outage.end && until > outage.start {
            waits.push((write.invoked_at.max(outage.start), until.min(outage.end)));
        }
    }
    waits.sort_unstable();

    let mut periods: Vec<Range<Micros>> = Vec::new();
    for (from, until) in waits {
        match periods.last_mut() {
            Some(last) if from <= last.end + max_idle => last.end = last.end.max(until),
            _ => periods.push(from..until),
        }
    }
    periods
}

fn describe_outage(outage: &Range<Micros>) -> String {
    format!(
        "from {:.3} s on no write was acknowledged for {:.1} s",
        seconds(outage.start),
        seconds(outage.end - outage.start)
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::event::Event;
    use crate::base::types::NodeId;
    use crate::check::history::{Call, Completion};
    use crate::model::faults::{Direction, DiskDamage, Fault};
    use crate::model::plan::AdminOperation;
    use crate::model::wire::subject::StoreUnderTest;
    use crate::trials::chaos::verdict::tests::plan;
    use crate::trials::harness::recorded_run::{RecordedFault, TimedEvent};

    const SECOND: Micros = 1_000_000;

    /// Returns a run of three nodes in which `fault` is active from the second second on.
    fn run(fault: Fault, seconds: Micros, operations: Vec<RecordedOperation>) -> RecordedRun {
        RecordedRun {
            nodes: (1..=3).map(NodeId::nth).collect(),
            schedule_end: seconds * SECOND,
            keys: vec!["k0".to_owned()],
            faults: vec![RecordedFault::new(1, fault, String::new(), SECOND)],
            operations,
            ..RecordedRun::default()
        }
    }

    fn kill(nodes: &[usize]) -> Fault {
        Fault::Kill {
            nodes: nodes.iter().map(|n| NodeId::nth(*n).into()).collect(),
            disk: DiskDamage::None,
        }
    }

    /// Returns a write that is invoked at `at` and answered after a tenth of a second.
    fn write(at: Micros, end: Completion) -> RecordedOperation {
        RecordedOperation {
            end,
            returned: Some(0),
            asked: Some(NodeId::nth(3)),
            returned_at: at + SECOND / 10,
            ..RecordedOperation::new(0, 0, Call::Write("1".into()), None, at)
        }
    }

    fn failing_writes(seconds: Micros) -> Vec<RecordedOperation> {
        let times = (0..2 * seconds).map(|n| n * SECOND / 2);
        times.map(|at| write(at, Completion::Unknown)).collect()
    }

    fn judged(replication: Replication, run: &RecordedRun) -> Finding {
        let mut plan = plan();
        plan.mode.replication = replication;
        Judge::new(&plan, &StoreUnderTest::BuiltIn).availability(run)
    }

    #[test]
    fn writes_that_fail_while_a_majority_is_alive_break_the_promise_in_every_mode() {
        for replication in [Replication::Quorum, Replication::Sync] {
            let finding = judged(replication, &run(kill(&[1]), 20, failing_writes(20)));
            assert!(finding.is_violated(), "{finding:?}");

            let mut writes = failing_writes(8);
            writes[0].end = Completion::Ok(None);
            writes[1].end = Completion::Ok(None);
            let finding = judged(replication, &run(kill(&[1, 2]), 8, writes));
            assert!(finding.is_held(), "{finding:?}");
        }
    }

    #[test]
    fn write_of_an_isolated_node_shows_no_availability() {
        let finding_at = |node| {
            let isolation = Fault::Isolate {
                nodes: vec![NodeId::nth(1).into()],
                direction: Direction::Both,
            };
            let acknowledged = RecordedOperation {
                asked: Some(NodeId::nth(node)),
                ..write(2 * SECOND, Completion::Ok(None))
            };
            judged(Replication::Async, &run(isolation, 5, vec![acknowledged]))
        };

        assert!(finding_at(1).cause().is_some());
        assert!(finding_at(2).is_held());
    }

    #[test]
    fn write_of_an_isolated_node_shows_nothing_if_the_fault_ends_with_it() {
        let isolation = Fault::Isolate {
            nodes: vec![NodeId::nth(3).into()],
            direction: Direction::Both,
        };
        let acknowledged = write(2 * SECOND, Completion::Ok(None));
        let healed_at = acknowledged.returned_at;
        let mut run = run(isolation, 3, vec![acknowledged]);
        run.faults[0].until = Some(healed_at);

        assert!(judged(Replication::Async, &run).cause().is_some());
    }

    #[test]
    fn sparse_writes_break_no_promise() {
        let finding_with = |end| {
            let swap = RecordedOperation {
                call: Call::Cas("2".into(), "3".into()),
                ..write(3 * SECOND, end)
            };
            let [early, late] = [2, 19].map(|at| write(at * SECOND, Completion::Ok(None)));
            let run = run(kill(&[1]), 20, vec![early, swap, late]);
            judged(Replication::Quorum, &run)
        };

        assert!(finding_with(Completion::Fail).is_held());
        assert!(finding_with(Completion::Unknown).cause().is_some());
    }

    #[test]
    fn outage_after_the_removal_of_a_member_is_unknown() {
        let mut run = run(kill(&[1]), 20, failing_writes(20));
        let removal = RecordedFault::operation(AdminOperation::Remove, Some(NodeId::nth(3)), 0);
        run.faults.push(RecordedFault {
            until: Some(SECOND / 2),
            ..removal
        });

        let finding = judged(Replication::Quorum, &run);
        assert!(finding.cause().is_some(), "{finding:?}");
    }

    #[test]
    fn short_outage_without_a_node_breaks_only_sync_and_passes_no_mode() {
        let before = write(0, Completion::Ok(None));
        let failed = write(2 * SECOND, Completion::Unknown);
        let mut run = run(kill(&[1]), 5, vec![before, failed]);
        assert!(judged(Replication::Sync, &run).is_violated());
        assert!(judged(Replication::Quorum, &run).cause().is_some());

        run.operations.push(write(3 * SECOND, Completion::Ok(None)));
        assert!(judged(Replication::Quorum, &run).is_held());
    }

    #[test]
    fn outage_beside_the_fault_of_another_client_is_no_violation() {
        let mut run = run(kill(&[1]), 20, failing_writes(20));
        run.is_shared = true;
        let killed = |node| TimedEvent {
            at: SECOND,
            node: Some(NodeId::nth(node)),
            event: Event::Killed,
        };

        run.events.push(killed(1));
        assert!(judged(Replication::Quorum, &run).is_violated());
        run.events.push(killed(2));
        assert!(judged(Replication::Quorum, &run).cause().is_some());
    }
}
