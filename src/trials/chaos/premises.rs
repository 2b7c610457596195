//! Judges the test itself: whether it could have made the store break its promise.
//!
//! A store that answers nothing breaks no promise, and neither does one that meets no fault. So a chaos run passes only
//! if a fault took effect, the store answered enough operations, and it acknowledged a write. In any run, the faults
//! must have reached all traffic between the nodes.

use crate::base::event::Event;
use crate::base::event::event_text::Lang;
use crate::base::types::NodeId;
use crate::model::faults::{Direction, Fault};
use crate::model::plan::Micros;
use crate::model::wire::store::StoreInfo;
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::subject::Subject;
use crate::trials::chaos::measures::{Measures, OutsideFaults};
use crate::trials::chaos::reach::describe_openings_in_cuts;
use crate::trials::chaos::run_facts::{effective_faults, has_crash};
use crate::trials::chaos::verdict::Judge;
use crate::trials::harness::recorded_run::{RecordedAction, RecordedFault, RecordedRun};
use crate::trials::record::{Claim, Evidence, Finding, Record, Role};

/// A store must answer this share of the operations that are due while no fault is active.
const MIN_PERCENT_OUTSIDE_FAULTS: usize = 50;

/// An engine must also answer this share of all operations, of the writes, and of the reads.
const MIN_PERCENT_OF_ENGINE: usize = 10;

impl Judge<'_> {
    /// Adds what the proxy has found out about the network between the nodes. A bypass puts each violation in doubt.
    pub(super) fn assess_network(&self, record: &mut Record) {
        let StoreUnderTest::Other(store) = self.store else {
            return;
        };

        if let Some(doubt) = &store.replication_doubt {
            record.require(Claim::Replication, Finding::unobserved(doubt));
        }
        if let Some(why) = &store.replication_unprobed {
            record.add(Claim::Replication, Role::Optional, Finding::unobserved(why));
        }

        if !self.subject().is_judged_by_command()
            && let Some(why) = describe_openings_in_cuts(store, Lang::En)
        {
            record.note_untested(Claim::Connecting, why);
        }
        if let Some(why) = self.bypass() {
            record.doubt(Claim::Reach, why);
        }
    }

    pub(super) fn assess_faults(&self, run: &RecordedRun, record: &mut Record) {
        if self.subject().has_operator() {
            let why = "chaos injected none, and cannot see whether you did";
            return record.add(Claim::Faults, Role::Optional, Finding::unobserved(why));
        }

        let faults = Evidence::of(effective_faults(run).count(), "fault", "faults");
        let why = "no fault took effect: there was nothing to survive";
        record.require(Claim::Faults, Finding::held_if(faults, why));

        if let StoreUnderTest::Other(store) = self.store
            && !self.subject().is_in_process()
            && !self.subject().is_judged_by_command()
            && let Some(why) = why_failover_untested(store, run)
        {
            record.note_untested(Claim::Failover, why);
        }
    }

    pub(super) fn assess_workload(
        &self,
        run: &RecordedRun,
        measures: &Measures,
        record: &mut Record,
    ) {
        let finding = workload(self.subject(), run, measures);
        record.require(Claim::Workload, finding);
    }
}

fn workload(subject: Subject, run: &RecordedRun, measures: &Measures) -> Finding {
    if let Some(why) = why_too_few_outside_faults(subject, measures.outside_faults) {
        return Finding::untested(why);
    }
    if measures.acknowledged > 0
        && subject.is_behind_gateway()
        && let Some(why) = why_too_few_answers(run, measures)
    {
        return Finding::untested(why);
    }

    let writes = Evidence::of(
        measures.acknowledged,
        "acknowledged write",
        "acknowledged writes",
    );
    Finding::held_if(writes, "no write was acknowledged: none could be lost")
}

fn why_too_few_outside_faults(subject: Subject, outside: OutsideFaults) -> Option<String> {
    // The run does not know when the faults of an attached cluster were active.
    if subject.has_operator() {
        return None;
    }

    // A healthy engine or client program may be slower than the rate.
    let OutsideFaults {
        due,
        answered,
        skipped,
    } = outside;
    let expected = if subject.is_behind_gateway() {
        due - skipped
    } else {
        due
    };
    if 100 * answered >= MIN_PERCENT_OUTSIDE_FAULTS * expected {
        return None;
    }

    let mut why =
        format!("while no fault was active, {answered} of {due} operations were answered");
    if skipped > 0 {
        why += &format!(" ({skipped} were never invoked, because their client was still waiting)");
    }
    Some(why + ": too few to prove anything")
}

#[derive(Default)]
struct Answers {
    answered: usize,
    due: usize,
}

/// Writes and reads count apart, because a store may refuse nearly all of one kind.
fn why_too_few_answers(run: &RecordedRun, measures: &Measures) -> Option<String> {
    let mut writes = Answers::default();
    let mut reads = Answers::default();
    for operation in run.scheduled() {
        let kind = if operation.reading.is_some() {
            &mut reads
        } else {
            &mut writes
        };
        kind.answered += usize::from(operation.is_answered());
        kind.due += 1;
    }
    let all = Answers {
        answered: writes.answered + reads.answered,
        due: measures.operations + measures.skipped,
    };

    for (name, Answers { answered, due }) in
        [("operations", all), ("writes", writes), ("reads", reads)]
    {
        if 100 * answered < MIN_PERCENT_OF_ENGINE * due {
            return Some(format!(
                "{answered} of {due} {name} were answered: too few to prove anything"
            ));
        }
    }
    None
}

fn why_failover_untested(store: &StoreInfo, run: &RecordedRun) -> Option<String> {
    let can_fail_over = run.nodes.len() >= 3 && !store.has_fixed_leader();
    // After a crash, the timers are not the likely reason why no node took over.
    if !can_fail_over || has_crash(run) {
        return None;
    }

    let failover = store.timers.failover_ms * 1000;
    let fault = run
        .faults
        .iter()
        .find(|fault| has_no_successor(fault, run, failover))?;
    Some(format!(
        "no node took over during fault {} ({}); \
        the store may need longer than its timers say, above all after a pause",
        fault.number, fault.description
    ))
}

/// Whether `fault` took away the leader alone for the time of a `failover`, and no other node began to lead.
fn has_no_successor(fault: &RecordedFault, run: &RecordedRun, failover: Micros) -> bool {
    let removes_nodes = matches!(
        fault.action,
        RecordedAction::Fault(
            Fault::Kill { .. }
                | Fault::Pause { .. }
                | Fault::Isolate {
                    direction: Direction::Both,
                    ..
                }
        )
    );
    let [node] = fault.nodes.as_slice() else {
        return false;
    };

    let until = fault.until.unwrap_or(run.schedule_end);
    let is_long = until >= fault.from + failover;

    // An election that the fault has begun may end just after it.
    let moments = [fault.from, until, until + failover];
    removes_nodes && is_long && moments.iter().all(|at| leader_at(run, *at) == Some(node))
}

/// Returns the node that was the last to begin to lead by the time `at`.
fn leader_at(run: &RecordedRun, at: Micros) -> Option<&NodeId> {
    let mut events = run.events.iter();
    match events.rfind(|timed| timed.at <= at && matches!(timed.event, Event::Leader { .. })) {
        Some(elected) => elected.node.as_ref(),
        None => run.first_leader.as_ref(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::history::{Call, Completion};
    use crate::trials::chaos::measures::measure;
    use crate::trials::harness::recorded_run::RecordedOperation;

    #[test]
    fn half_of_the_operations_outside_faults_need_an_answer() {
        for (subject, answered, skipped, is_enough) in [
            (Subject::BuiltIn, 5, 5, true),
            (Subject::BuiltIn, 4, 6, false),
            (Subject::Engine, 2, 6, true),
            (Subject::Engine, 1, 6, false),
            (Subject::Attached, 0, 0, true),
        ] {
            let outside = OutsideFaults {
                due: 10,
                answered,
                skipped,
            };
            let why = why_too_few_outside_faults(subject, outside);
            assert_eq!(why.is_none(), is_enough, "{subject:?}: {outside:?}");
        }
    }

    /// Returns a run of one second with a fault in its second half.
    fn run_with_fault() -> RecordedRun {
        let fault = Fault::FullDisk { nodes: Vec::new() };
        RecordedRun {
            schedule_end: 1_000_000,
            faults: vec![RecordedFault {
                until: Some(900_000),
                ..RecordedFault::new(1, fault, "a fault".to_owned(), 500_000)
            }],
            keys: vec!["k0".to_owned()],
            ..RecordedRun::default()
        }
    }

    fn acknowledged_write(at: Micros) -> RecordedOperation {
        RecordedOperation {
            end: Completion::Ok(None),
            invoked: at as usize,
            returned: Some(at as usize + 1),
            returned_at: at + 1,
            ..RecordedOperation::new(0, 0, Call::Write(at.to_string().into()), None, at)
        }
    }

    fn inconclusive(run: &RecordedRun) -> Option<String> {
        match workload(Subject::BuiltIn, run, &measure(run)) {
            Finding::NotChecked { why, .. } => Some(why),
            Finding::Held(_) | Finding::Violated(_) => None,
        }
    }

    #[test]
    fn run_with_few_answers_outside_faults_is_inconclusive() {
        let mut run = run_with_fault();
        run.operations = (0..10).map(|n| acknowledged_write(10_000 * n)).collect();
        assert_eq!(inconclusive(&run), None);
        // Operations that were due while the fault was active do not count.
        run.skipped = (0..30).map(|n| 500_000 + 10_000 * n).collect();
        assert_eq!(inconclusive(&run), None);
        run.skipped.extend((0..11).map(|n| 100_000 + n));
        let why = inconclusive(&run);
        assert_eq!(
            why.as_deref(),
            Some(
                "while no fault was active, 10 of 21 operations were answered \
                (11 were never invoked, because their client was still waiting): \
                too few to prove anything"
            )
        );
    }

    #[test]
    fn run_without_acknowledged_write_is_inconclusive() {
        let why = inconclusive(&run_with_fault());
        assert_eq!(
            why.as_deref(),
            Some("no write was acknowledged: none could be lost")
        );
    }
}
