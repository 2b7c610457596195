//! Judges whether writes succeeded while a majority of the nodes was alive and connected.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::types::NodeId;
use crate::model::faults::Fault;
use crate::model::faults::target::Target;
use crate::model::plan::{Micros, Plan};
use crate::trials::chaos::measures::periods_without_writes;
use crate::trials::chaos::verdict::{BrokenPromise, Verdict};
use crate::trials::harness::recorded_run::{RecordedAction, RecordedOperation, RecordedRun};

/// What the faults show about a majority of the nodes.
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
    let writes: Vec<&RecordedOperation> = run
        .scheduled()
        .filter(|operation| operation.is_write())
        .collect();
    let max_duration = plan.scale.write_timeout + 10 * plan.scale.election_timeout;
    // A node that rejects a write proves nothing about the others.
    let retried: Vec<&RecordedOperation> = writes
        .iter()
        .copied()
        .filter(|write| !write.asked_one_node)
        .collect();
    let mut unclear = None;
    for (from, until) in periods_without_writes(&retried, run.schedule_end, max_duration) {
        let longest = |least| longest_time(run, from, until, least);
        let healthy = longest(Majority::Healthy);
        let what = format!(
            "from {:.3} s on no write was acknowledged for {:.1} s",
            from as f64 / 1e6,
            (until - from) as f64 / 1e6
        );
        if healthy > max_duration {
            let healthy = healthy as f64 / 1e6;
            let what =
                format!("{what}, though a majority was available for {healthy:.1} s of them");
            return Verdict::Broken(BrokenPromise::new("availability", what));
        }
        if longest(Majority::Unclear) > max_duration {
            unclear.get_or_insert(format!(
                "{what}, and the faults do not show whether a majority was available"
            ));
        }
    }
    match unclear.or_else(|| why_unproven(plan, run, &writes)) {
        Some(why) => Verdict::Unknown(why),
        None => Verdict::Kept,
    }
}

/// Returns why the run does not show that a majority is enough: each write that clients tried
/// without the other nodes failed, but not for so long that the promise is certainly broken.
fn why_unproven(plan: &Plan, run: &RecordedRun, writes: &[&RecordedOperation]) -> Option<String> {
    // The times of faults are not exact, because nodes die and return while a request is answered.
    let margin = plan.scale.heartbeat;
    let is_tried = |write: &&RecordedOperation| {
        !write.is_answered()
            && is_node_down(run, write.invoked_at, write.invoked_at)
            && majority_at(run, write.invoked_at) > Majority::Missing
    };
    let is_done = |write: &&RecordedOperation| {
        let from = write.invoked_at.saturating_sub(margin);
        write.is_acknowledged() && is_node_down(run, from, write.returned_at + margin)
    };
    let is_unproven = writes.iter().any(is_tried) && !writes.iter().any(is_done);
    is_unproven.then(|| {
        "every write failed that was tried while a minority of the nodes was down, \
        but no node was down for long enough to prove that writes need all nodes"
            .to_owned()
    })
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

/// Returns the longest period between `from` and `until` during which the state of the majority was
/// `least` or better.
fn longest_time(run: &RecordedRun, from: Micros, until: Micros, least: Majority) -> Micros {
    let faults = run
        .faults
        .iter()
        .filter(|fault| fault.skip_reason.is_none());
    let changes = faults
        .flat_map(|fault| [Some(fault.from), fault.until])
        .flatten();
    let mut times: Vec<Micros> = changes.filter(|at| (from..until).contains(at)).collect();
    times.extend([from, until]);
    times.sort_unstable();
    let (mut longest, mut current) = (0, 0);
    for pair in times.windows(2) {
        current = match majority_at(run, pair[0]) >= least {
            true => current + pair[1] - pair[0],
            false => 0,
        };
        longest = longest.max(current);
    }
    longest
}

fn majority_at(run: &RecordedRun, at: Micros) -> Majority {
    let (mut stopped, mut disturbed) = (BTreeSet::new(), BTreeSet::new());
    let (mut partitions, mut has_other_link_faults) = (Vec::new(), false);
    for recorded in run.faults.iter().filter(|fault| fault.is_active(at)) {
        match &recorded.action {
            RecordedAction::Fault(fault) if stops_nodes(fault) => stopped.extend(&recorded.nodes),
            RecordedAction::Fault(Fault::Partition {
                groups,
                one_way: false,
            }) => partitions.push(groups),
            RecordedAction::Fault(fault) if fault.nodes().is_none() => has_other_link_faults = true,
            _ => disturbed.extend(&recorded.nodes),
        }
    }
    // Nodes are connected if each partition has them in the same group.
    let groups_of = |node: &NodeId| -> Vec<Option<usize>> {
        let group = |groups: &&Vec<Vec<Target>>| {
            let is_named =
                |group: &Vec<Target>| group.iter().any(|target| target.node() == Some(node));
            groups.iter().position(is_named)
        };
        partitions.iter().map(group).collect()
    };
    let has_majority = |nodes: &mut dyn Iterator<Item = &NodeId>| {
        let mut sizes: BTreeMap<Vec<Option<usize>>, usize> = BTreeMap::new();
        nodes.for_each(|node| *sizes.entry(groups_of(node)).or_default() += 1);
        sizes.values().any(|size| 2 * size > run.nodes.len())
    };
    let mut running = run.nodes.iter().filter(|node| !stopped.contains(node));
    let mut healthy = running.clone().filter(|node| !disturbed.contains(node));
    if !has_other_link_faults && has_majority(&mut healthy) {
        Majority::Healthy
    } else if has_majority(&mut running) {
        Majority::Unclear
    } else {
        Majority::Missing
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::types::Replication;
    use crate::check::history::{Call, Completion};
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
