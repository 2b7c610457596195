//! Decides whether a check runs a second time, and which run gives its result. `grader` has the sentences.
//!
//! A second run never silently replaces the first: each [`Choice`] either shows the first run or names it.

use crate::external::grade::overload::Overload;
use crate::trials::record::Verdict;

/// What the policy knows of one run.
#[derive(Debug, Clone, Copy)]
pub(super) struct Run {
    pub(super) verdict: Option<Verdict>,
    pub(super) overload: Overload,
    /// It failed because of a crash or a wrong history.
    pub(super) is_final: bool,
}

/// What follows the first run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    Report,
    /// The check is skipped, because a correct program need not pass it.
    Waive,
    RunAlone,
}

/// The result of a check that has run twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Choice {
    /// The first run, as unknown: its failure did not repeat.
    UnconfirmedFirst,
    Second,
    /// The second run, as unknown: the machine was too busy even then.
    OverloadedSecond,
    /// The second run, as skipped.
    WaivedSecond,
}

pub(super) fn after_first(first: Run, is_demanded: bool) -> Next {
    if is_waived(first, is_demanded) {
        Next::Waive
    } else if first.overload == Overload::None {
        Next::Report
    } else {
        Next::RunAlone
    }
}

pub(super) fn after_second(first: Run, second: Run, is_demanded: bool) -> Choice {
    if is_waived(second, is_demanded) {
        Choice::WaivedSecond
    } else if second.overload == Overload::Likely {
        Choice::OverloadedSecond
    } else if first.verdict == Some(Verdict::Failed) && second.verdict == Some(Verdict::Passed) {
        Choice::UnconfirmedFirst
    } else {
        Choice::Second
    }
}

fn is_waived(run: Run, is_demanded: bool) -> bool {
    !is_demanded && run.verdict != Some(Verdict::Passed) && !run.is_final
}

#[cfg(test)]
mod tests {
    use super::Choice::{OverloadedSecond, Second, UnconfirmedFirst, WaivedSecond};
    use super::Next::{Report, RunAlone, Waive};
    use super::*;

    const fn run(verdict: Verdict, overload: Overload) -> Run {
        Run {
            verdict: Some(verdict),
            overload,
            is_final: false,
        }
    }

    const PASS: Run = run(Verdict::Passed, Overload::None);
    const BUSY_PASS: Run = run(Verdict::Passed, Overload::Likely);
    const FAILURE: Run = run(Verdict::Failed, Overload::None);
    const TIMEOUT: Run = run(Verdict::Failed, Overload::Possible);
    const BUSY_TIMEOUT: Run = run(Verdict::Failed, Overload::Likely);
    const UNKNOWN: Run = run(Verdict::Unknown, Overload::None);
    const SKIP: Run = Run {
        verdict: None,
        ..UNKNOWN
    };
    const CRASH: Run = Run {
        is_final: true,
        ..FAILURE
    };

    #[test]
    fn only_a_result_that_load_can_explain_gets_a_second_run() {
        for (first, if_demanded, otherwise) in [
            (PASS, Report, Report),
            (BUSY_PASS, RunAlone, RunAlone),
            (FAILURE, Report, Waive),
            (TIMEOUT, RunAlone, Waive),
            (BUSY_TIMEOUT, RunAlone, Waive),
            (UNKNOWN, Report, Waive),
            (SKIP, Report, Waive),
            (CRASH, Report, Report),
        ] {
            assert_eq!(after_first(first, true), if_demanded, "{first:?}");
            assert_eq!(after_first(first, false), otherwise, "{first:?}");
        }
    }

    #[test]
    fn second_run_never_turns_a_failure_into_a_pass() {
        for (first, second, is_demanded, expected) in [
            (TIMEOUT, PASS, true, UnconfirmedFirst),
            (BUSY_TIMEOUT, PASS, true, UnconfirmedFirst),
            (TIMEOUT, BUSY_PASS, true, OverloadedSecond),
            (TIMEOUT, BUSY_TIMEOUT, true, OverloadedSecond),
            (TIMEOUT, TIMEOUT, true, Second),
            (TIMEOUT, CRASH, true, Second),
            (TIMEOUT, UNKNOWN, true, Second),
            (TIMEOUT, SKIP, true, Second),
            (BUSY_PASS, PASS, true, Second),
            (BUSY_PASS, BUSY_PASS, true, OverloadedSecond),
            (BUSY_PASS, FAILURE, true, Second),
            (BUSY_PASS, FAILURE, false, WaivedSecond),
            (BUSY_PASS, CRASH, false, Second),
        ] {
            let choice = after_second(first, second, is_demanded);
            assert_eq!(choice, expected, "{first:?}, {second:?}, {is_demanded}");
        }
    }
}
