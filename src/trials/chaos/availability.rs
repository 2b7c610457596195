//! Judges whether writes succeeded while a majority of the nodes was alive and connected.
//!
//! An election takes time, so the promise is broken only by a long outage, during which the faults have left a healthy
//! majority for just as long. If the faults do not show whether there was one, as with lost messages, the verdict is
//! unknown. It is also unknown if clients tried too few writes: a write that fails at 3 s and the next one, which
//! succeeds at 19 s, say nothing about the time between them.
//!
//! # Caveats
//!
//! - A scenario sends each write to one node, so it never has an outage, and cannot break this promise. It can only be
//!   unknown, by [`may_need_all_nodes`], which ignores partitions into groups.
//! - The majority is one of the nodes at the start, so a change of members makes each later outage at worst unknown.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::base::types::NodeId;
use crate::check::history::{Call, Completion};
use crate::model::faults::Fault;
use crate::model::faults::target::Target;
use crate::model::plan::{AdminOperation, Micros, Plan};
use crate::trials::chaos::measures::periods_without_writes;
use crate::trials::chaos::run_facts::{effective_faults, seconds};
use crate::trials::chaos::verdict::{BrokenPromise, Verdict};
use crate::trials::harness::recorded_run::{RecordedAction, RecordedOperation, RecordedRun};

/// An outage may last for one write timeout and so many election timeouts.
const ALLOWED_ELECTIONS: u64 = 10;

/// What the faults show about a majority of the nodes, from the worst to the best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Majority {
    /// No majority was alive and connected.
    Missing,
    /// A fault may have separated or disturbed the majority.
    Unclear,
    /// No fault affected a majority that was alive and connected.
    Healthy,
}

/// Judges the scheduled writes of a run.
pub(super) fn judge(plan: &Plan, run: &RecordedRun) -> Verdict {
    let allowed = plan.scale.write_timeout + ALLOWED_ELECTIONS * plan.scale.election_timeout;
    let writes = Vec::from_iter(run.scheduled().filter(|operation| operation.is_write()));

    // A node that rejects a write proves nothing about the others. A refused swap is no failure, and it shows no
    // successful write either, because a leader can refuse it alone.
    let mut telling = writes.clone();
    telling.retain(|write| !write.asked_one_node && !is_refused_swap(write));
    let outages = periods_without_writes(&telling, run.schedule_end, allowed);

    for outage in &outages {
        let healthy = longest_time(run, outage, Majority::Healthy);
        let tried = periods_with_attempts(&telling, outage, allowed / 2);
        let is_too_long = |period| longest_time(run, period, Majority::Healthy) > allowed;

        if tried.iter().any(is_too_long) {
            let description = format!(
                "{}, though a majority was available for {:.1} s of them",
                describe_outage(outage),
                seconds(healthy)
            );
            return Verdict::Broken(BrokenPromise::new("availability", description));
        }
    }

    for outage in &outages {
        if longest_time(run, outage, Majority::Healthy) > allowed {
            return Verdict::Unknown(format!(
                "{}, but clients tried too few in that time; use a higher --rate",
                describe_outage(outage)
            ));
        }
        if longest_time(run, outage, Majority::Unclear) > allowed {
            return Verdict::Unknown(format!(
                "{}, and the faults do not show whether a majority was available",
                describe_outage(outage)
            ));
        }
    }

    if may_need_all_nodes(plan, run, &writes) {
        let why = "every write failed that was tried while a minority of the nodes was down, \
            but no node was down for long enough to prove that writes need all nodes";
        return Verdict::Unknown(why.to_owned());
    }
    Verdict::Kept
}

/// Whether a compare-and-set has found another value than it expected.
fn is_refused_swap(write: &RecordedOperation) -> bool {
    matches!(write.call, Call::Cas(..)) && write.end == Completion::Fail && write.is_answered()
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

/// Whether clients tried to write while a minority was down, and never succeeded. A store that needs all nodes would
/// otherwise pass each run whose faults are shorter than the allowed outage.
fn may_need_all_nodes(plan: &Plan, run: &RecordedRun, writes: &[&RecordedOperation]) -> bool {
    let has_failed = writes.iter().any(|write| {
        let at = write.invoked_at;
        !write.is_answered()
            && is_node_down(run, at, at)
            && majority_at(run, at) > Majority::Missing
    });

    // The times of faults are not exact, because nodes die and return while a request is answered.
    let margin = plan.scale.heartbeat;
    let has_succeeded = writes.iter().any(|write| {
        let from = write.invoked_at.saturating_sub(margin);
        write.is_acknowledged() && is_node_down(run, from, write.returned_at + margin)
    });

    has_failed && !has_succeeded
}

/// Returns whether one fault stopped or isolated a node from `from` to `until`.
fn is_node_down(run: &RecordedRun, from: Micros, until: Micros) -> bool {
    run.faults.iter().any(|fault| {
        let stops = matches!(&fault.action, RecordedAction::Fault(fault) if stops_nodes(fault));
        stops && fault.is_active(from) && fault.is_active(until)
    })
}

fn stops_nodes(fault: &Fault) -> bool {
    fault.kills() || matches!(fault, Fault::Pause { .. } | Fault::Isolate { .. })
}

/// Returns the length of the longest part of `period` during which the state of the majority was `least` or better.
fn longest_time(run: &RecordedRun, period: &Range<Micros>, least: Majority) -> Micros {
    // The state changes only when a fault begins or ends.
    let mut times = vec![period.start, period.end];
    for fault in effective_faults(run) {
        let changes = [fault.from].into_iter().chain(fault.until);
        times.extend(changes.filter(|at| period.contains(at)));
    }
    times.sort_unstable();

    let mut longest = 0;
    let mut current = 0;
    for pair in times.windows(2) {
        if majority_at(run, pair[0]) >= least {
            current += pair[1] - pair[0];
            longest = longest.max(current);
        } else {
            current = 0;
        }
    }
    longest
}

fn majority_at(run: &RecordedRun, at: Micros) -> Majority {
    let faults = ActiveFaults::at(run, at);
    let is_majority = |nodes: &[&NodeId]| 2 * faults.most_connected(nodes) > run.nodes.len();

    let mut running = Vec::from_iter(&run.nodes);
    running.retain(|node| !faults.stopped.contains(node));
    let mut healthy = running.clone();
    healthy.retain(|node| !faults.disturbed.contains(node));

    let is_clear = !faults.has_other_link_faults && !may_have_other_members(run, at);
    if is_majority(&healthy) && is_clear {
        Majority::Healthy
    } else if is_majority(&running) {
        Majority::Unclear
    } else {
        Majority::Missing
    }
}

/// The outcome of a change of members may be unknown, so its request already counts.
fn may_have_other_members(run: &RecordedRun, at: Micros) -> bool {
    effective_faults(run).any(|fault| {
        let changes_members = matches!(
            fault.action,
            RecordedAction::Operation(AdminOperation::Add | AdminOperation::Remove)
        );
        changes_members && fault.from <= at
    })
}

/// The faults at one moment, by their effect.
#[derive(Default)]
struct ActiveFaults<'a> {
    /// The nodes that are dead, paused or isolated.
    stopped: BTreeSet<&'a NodeId>,
    /// The nodes that run with a fault, such as a slow disk.
    disturbed: BTreeSet<&'a NodeId>,
    /// The groups of each two-way partition. The nodes that it does not name form one more group.
    partitions: Vec<&'a [Vec<Target>]>,
    /// Whether links have a fault whose effect on a majority is unclear.
    has_other_link_faults: bool,
}

impl ActiveFaults<'_> {
    fn at(run: &RecordedRun, at: Micros) -> ActiveFaults<'_> {
        let mut active = ActiveFaults::default();
        for recorded in run.faults.iter().filter(|fault| fault.is_active(at)) {
            match &recorded.action {
                RecordedAction::Fault(fault) if stops_nodes(fault) => {
                    active.stopped.extend(&recorded.nodes);
                }
                RecordedAction::Fault(Fault::Partition {
                    groups,
                    one_way: false,
                }) => {
                    active.partitions.push(groups);
                }
                RecordedAction::Fault(fault) if fault.nodes().is_none() => {
                    active.has_other_link_faults = true;
                }
                _ => active.disturbed.extend(&recorded.nodes),
            }
        }
        active
    }

    /// Returns how many of `nodes` at most are connected: each partition has them in the same group.
    fn most_connected(&self, nodes: &[&NodeId]) -> usize {
        let mut sizes: BTreeMap<Vec<Option<usize>>, usize> = BTreeMap::new();
        for node in nodes {
            let sides = self.partitions.iter().map(|groups| group_of(node, groups));
            *sizes.entry(sides.collect()).or_default() += 1;
        }
        sizes.into_values().max().unwrap_or(0)
    }
}

fn group_of(node: &NodeId, groups: &[Vec<Target>]) -> Option<usize> {
    let is_node = |target: &Target| target.node() == Some(node);
    groups.iter().position(|group| group.iter().any(is_node))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::types::Replication;
    use crate::model::faults::DiskDamage;
    use crate::trials::chaos::verdict::tests::plan;
    use crate::trials::harness::recorded_run::RecordedFault;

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
            returned_at: at + SECOND / 10,
            ..RecordedOperation::new(0, 0, Call::Write("1".into()), None, at)
        }
    }

    fn failing_writes(seconds: Micros) -> Vec<RecordedOperation> {
        let times = (0..2 * seconds).map(|n| n * SECOND / 2);
        times.map(|at| write(at, Completion::Unknown)).collect()
    }

    #[test]
    fn writes_that_fail_while_a_majority_is_alive_break_the_promise_in_every_mode() {
        let mut plan = plan();
        for replication in [Replication::Quorum, Replication::Sync] {
            plan.mode.replication = replication;
            let verdict = judge(&plan, &run(kill(&[1]), 20, failing_writes(20)));
            assert!(matches!(verdict, Verdict::Broken(_)), "{verdict:?}");
            let verdict = judge(&plan, &run(kill(&[1, 2]), 8, failing_writes(8)));
            assert!(matches!(verdict, Verdict::Kept), "{verdict:?}");
        }
    }

    #[test]
    fn sparse_writes_break_no_promise() {
        let verdict_with = |end| {
            let swap = RecordedOperation {
                call: Call::Cas("2".into(), "3".into()),
                ..write(3 * SECOND, end)
            };
            let [early, late] = [2, 19].map(|at| write(at * SECOND, Completion::Ok(None)));
            judge(&plan(), &run(kill(&[1]), 20, vec![early, swap, late]))
        };

        assert!(matches!(verdict_with(Completion::Fail), Verdict::Kept));
        assert!(matches!(
            verdict_with(Completion::Unknown),
            Verdict::Unknown(_)
        ));
    }

    #[test]
    fn outage_after_the_removal_of_a_member_is_unknown() {
        let mut run = run(kill(&[1]), 20, failing_writes(20));
        let removal = RecordedFault::operation(AdminOperation::Remove, Some(NodeId::nth(3)), 0);
        run.faults.push(RecordedFault {
            until: Some(SECOND / 2),
            ..removal
        });

        let verdict = judge(&plan(), &run);
        assert!(matches!(verdict, Verdict::Unknown(_)), "{verdict:?}");
    }

    #[test]
    fn partition_leaves_a_majority_if_one_group_is_large_enough() {
        let groups = |sizes: &[&[usize]]| Fault::Partition {
            groups: sizes
                .iter()
                .map(|nodes| nodes.iter().map(|n| NodeId::nth(*n).into()).collect())
                .collect(),
            one_way: false,
        };
        let majority = |fault| majority_at(&run(fault, 2, Vec::new()), SECOND);
        assert_eq!(majority(groups(&[&[1]])), Majority::Healthy);
        assert_eq!(majority(groups(&[&[1], &[2]])), Majority::Missing);
        assert_eq!(majority(Fault::Ring), Majority::Unclear);
    }

    #[test]
    fn few_failed_writes_without_a_node_make_the_verdict_unknown() {
        let failed = RecordedOperation {
            asked_one_node: true,
            ..write(2 * SECOND, Completion::Unknown)
        };
        let mut run = run(kill(&[1]), 5, vec![failed]);
        let verdict = judge(&plan(), &run);
        assert!(matches!(verdict, Verdict::Unknown(_)), "{verdict:?}");
        run.operations.push(write(3 * SECOND, Completion::Ok(None)));
        let verdict = judge(&plan(), &run);
        assert!(matches!(verdict, Verdict::Kept), "{verdict:?}");
    }
}
