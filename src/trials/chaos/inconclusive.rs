//! Decides whether a run without a violation proves anything.
//!
//! A store that answers nothing breaks no promise, and neither does one that meets no fault. So a run passes only if a
//! fault took effect, the store answered enough operations, and it acknowledged a write.

use crate::model::wire::subject::Subject;
use crate::trials::chaos::measures::{Measures, OutsideFaults};
use crate::trials::chaos::run_facts::effective_faults;
use crate::trials::harness::recorded_run::RecordedRun;

/// A store must answer this share of the operations that are due while no fault is active.
const MIN_PERCENT_OUTSIDE_FAULTS: usize = 50;

/// An engine must also answer this share of all operations, of the writes, and of the reads.
const MIN_PERCENT_OF_ENGINE: usize = 10;

/// Returns why a run without a violation proves nothing, if that is so.
pub(super) fn why_inconclusive(
    subject: Subject,
    run: &RecordedRun,
    measures: &Measures,
) -> Option<String> {
    if let Some(why) = why_no_fault(subject, run) {
        return Some(why);
    }
    if let Some(why) = why_too_few_outside_faults(subject, measures.outside_faults) {
        return Some(why);
    }
    if measures.acknowledged == 0 {
        return Some("no write was acknowledged: none could be lost".to_owned());
    }

    if subject.is_behind_gateway() {
        why_too_few_answers(run, measures)
    } else {
        None
    }
}

pub(super) fn why_no_fault(subject: Subject, run: &RecordedRun) -> Option<String> {
    // The operator of an attached cluster injects faults that the run does not see.
    if subject.has_operator() || effective_faults(run).next().is_some() {
        return None;
    }
    Some("no fault took effect: there was nothing to survive".to_owned())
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::history::{Call, Completion};
    use crate::model::faults::Fault;
    use crate::model::plan::Micros;
    use crate::trials::chaos::measures::measure;
    use crate::trials::harness::recorded_run::{RecordedFault, RecordedOperation};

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
        why_inconclusive(Subject::BuiltIn, run, &measure(run))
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
