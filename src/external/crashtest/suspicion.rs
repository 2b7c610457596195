//! Decides what is wrong with one played point, if anything.
//!
//! A copy may fail during the fault. What counts is that the last run succeeds, and leaves the right data. The answer
//! is only a [`Suspicion`], because the `trial` must still rule out other causes than our fault.

use super::baseline::Baseline;
use super::comparison::difference::Difference;
use super::comparison::repeats::Repeat;
use super::faults::{Played, Story};
use super::finding::{Finding, cause_of};
use super::point::CommandFault;
use super::reading::Reading;
use crate::external::points::run::Failure;

/// The flags that change what counts as wrong.
#[derive(Clone, Copy, Default)]
pub(crate) struct Policy {
    /// `--allow-repeats`: the data of several whole runs in a row is right too.
    pub(crate) allows_repeats: bool,
    /// `--every-copy`: neither copy of an overlap may fail.
    pub(crate) needs_every_copy: bool,
}

pub(super) struct Suspicion {
    pub(super) finding: Finding,
    /// How a second run without faults explains the finding, if it does.
    pub(super) repeat: Option<Repeat>,
}

impl Suspicion {
    pub(super) fn of(
        played: &Played,
        fault: CommandFault,
        baseline: &Baseline,
        policy: Policy,
    ) -> Option<Suspicion> {
        let story = &played.story;
        if let Some(failure) = &story.failure {
            return Some(Suspicion::of_failure(failure, played, baseline));
        }

        let finding = match played
            .reading
            .as_ref()
            .expect("only a failure has no reading")
        {
            Reading::Data(state) => {
                let (differences, repeat) = baseline.comparison.borrow().differences(state);
                return Suspicion::of_data(differences, repeat, fault, story, policy);
            }
            Reading::CheckFailed(error) => Finding::CheckFails(error.to_string()),
            Reading::StateFailed(error) => Finding::Unreadable(error.to_string()),
        };
        Some(Suspicion::unexplained(finding))
    }

    fn of_failure(failure: &Failure, played: &Played, baseline: &Baseline) -> Suspicion {
        if failure.has_hung() {
            return Suspicion::unexplained(Finding::Hangs);
        }

        // A command may refuse to do its work twice. With half of that work, the same error is a finding.
        let is_usual =
            |second: &Failure| !second.has_hung() && cause_of(second) == cause_of(failure);
        let has_done_work = |state| baseline.comparison.borrow().is_expected(state);
        let is_refusal = baseline.second_failure.as_ref().is_some_and(is_usual)
            && played.state().is_some_and(has_done_work);

        Suspicion {
            finding: Finding::RerunFails,
            repeat: is_refusal.then_some(Repeat::Fails),
        }
    }

    fn of_data(
        differences: Vec<Difference>,
        repeat: Option<Repeat>,
        fault: CommandFault,
        story: &Story,
        policy: Policy,
    ) -> Option<Suspicion> {
        // Wrong data is graver than a failed copy. But if a second run explains it, it would leave the point unknown.
        let has_failed_copy = fault == CommandFault::Overlap && !story.earlier_failures.is_empty();
        let is_surely_wrong = !differences.is_empty() && repeat.is_none();
        if policy.needs_every_copy && has_failed_copy && !is_surely_wrong {
            return Some(Suspicion::unexplained(Finding::CopyFails));
        }

        let is_allowed_repeat = policy.allows_repeats && repeat == Some(Repeat::Again);
        if differences.is_empty() || is_allowed_repeat {
            return None;
        }

        Some(Suspicion {
            finding: Finding::WrongData(differences),
            repeat,
        })
    }

    fn unexplained(finding: Finding) -> Suspicion {
        Suspicion {
            finding,
            repeat: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::comparison::difference::Kind;
    use super::super::finding::tests::{difference, failure};
    use super::CommandFault::{Crash, Overlap};
    use super::Repeat::{Again, Partly};
    use super::*;

    #[test]
    fn policy_decides_about_repeats_and_failed_copies() {
        let plain = Policy::default();
        let repeats = Policy {
            allows_repeats: true,
            ..plain
        };
        let every_copy = Policy {
            needs_every_copy: true,
            ..plain
        };
        let story = Story {
            earlier_failures: vec![failure("locked")],
            ..Story::default()
        };
        let wrong = [difference(Kind::Twice, "orders")];

        for (policy, fault, differences, repeat, expected) in [
            (plain, Overlap, &[][..], None, None),
            (plain, Crash, &wrong, Some(Again), Some("twice")),
            (repeats, Crash, &wrong, Some(Again), None),
            (repeats, Crash, &wrong, Some(Partly), Some("twice")),
            (every_copy, Crash, &[], None, None),
            (every_copy, Overlap, &[], None, Some("copy-fails")),
            (every_copy, Overlap, &wrong, Some(Again), Some("copy-fails")),
            (every_copy, Overlap, &wrong, None, Some("twice")),
        ] {
            let found = Suspicion::of_data(differences.to_vec(), repeat, fault, &story, policy);

            let kind = found.map(|suspicion| suspicion.finding.kind());
            assert_eq!(kind, expected, "{fault:?} {differences:?} {repeat:?}");
        }
    }
}
