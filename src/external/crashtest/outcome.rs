//! What one point has shown.
//!
//! A point passes if its fault came about and the data was right, or if `--accept` covers its finding. It fails if
//! further runs show no other cause than the fault. All other cases are unknown. The sentences here tell the user how
//! to get a verdict then.

use std::collections::BTreeSet;

use super::Setup;
use super::comparison::difference::Difference;
use super::comparison::repeats::Repeat;
use super::faults::Story;
use super::finding::Finding;
use super::point::CommandFault;
use super::suspicion::Suspicion;
use crate::base::shell;
use crate::base::text::join;
use crate::external::sweep::result::Verdict;

/// An unknown point shows so many differences.
const SHOWN_DIFFERENCES: usize = 3;

pub(crate) enum Outcome {
    Passed {
        story: Story,
        /// The lists that have the right values in another order.
        reordered_lists: BTreeSet<String>,
    },
    /// A finding that the user has chosen to tolerate.
    Accepted {
        sentence: String,
        /// The texts of `--accept` that match it.
        texts: BTreeSet<String>,
    },
    Found(Story, Finding),
    /// The first line says why the point shows nothing. Further lines are evidence.
    Unknown(String),
}

impl Outcome {
    pub(crate) fn verdict(&self) -> Verdict {
        match self {
            Outcome::Passed { .. } | Outcome::Accepted { .. } => Verdict::Passed,
            Outcome::Found(..) => Verdict::Failed,
            Outcome::Unknown(_) => Verdict::Unknown,
        }
    }

    /// Takes a suspicion that has survived its further runs.
    pub(super) fn confirmed(
        Suspicion { finding, repeat }: Suspicion,
        fault: CommandFault,
        story: Story,
        setup: &Setup,
    ) -> Outcome {
        if let Some(texts) = finding.accepted_by(setup.accepted, &story) {
            let sentence = finding.sentence(fault, &story, setup.settle);
            return Outcome::Accepted { sentence, texts };
        }

        match repeat {
            Some(repeat) => Outcome::repeated(repeat, finding.differences()),
            None => Outcome::Found(story, finding),
        }
    }

    /// The second run alone may be the cause of the `differences`.
    fn repeated(repeat: Repeat, differences: &[Difference]) -> Outcome {
        let mut why = explain_repeat(repeat, differences);
        for difference in differences.iter().take(SHOWN_DIFFERENCES) {
            why += &format!("\n  {}", difference.what);
        }
        Outcome::Unknown(why)
    }

    pub(super) fn not_reached(attempts: usize) -> Outcome {
        Outcome::Unknown(format!(
            "the request did not come again in {attempts} runs; the command must send the same \
             requests each time"
        ))
    }

    /// The request was held, but the fault did not come about.
    pub(super) fn missed(fault: CommandFault) -> Outcome {
        let why = if fault == CommandFault::Cancel {
            "the statement ended without waiting for our transaction, so we could not cancel it \
             halfway"
        } else {
            "the second instance neither ended nor showed that it waits for the first, so the two \
             may not have overlapped. If the machine was busy, try again with --jobs 1; if your \
             lock is outside the servers, add --faults crash,cancel"
        };
        Outcome::Unknown(why.to_owned())
    }

    pub(super) fn caused_by_hold() -> Outcome {
        let why = "the run also goes wrong if we only hold the response, without a second \
                   instance. The hold has probably outlasted a timeout of the client, and the \
                   overlap is not to blame; raise that timeout, or test its retries with cluster \
                   sweep";
        Outcome::Unknown(why.to_owned())
    }

    pub(super) fn size_not_confirmed() -> Outcome {
        let why = "a random value has another size than without faults. That may be chance, and \
                   we could not repeat the fault to find out; try again with --jobs 1";
        Outcome::Unknown(why.to_owned())
    }
}

fn explain_repeat(repeat: Repeat, differences: &[Difference]) -> String {
    let patterns = differences.iter().map(|difference| &difference.pattern);
    let options = BTreeSet::from_iter(patterns.map(|pattern| shell::option("ignore", pattern)));
    let options = join(&options, " ");

    // Only a whole table or key may be a log of the runs. To ignore a changed value could hide work that was done
    // twice.
    let are_whole = differences.iter().all(|difference| difference.is_whole);

    match repeat {
        Repeat::Again if are_whole => format!(
            "a second run without faults changes the data in the same way. If that data is only a \
             record of the runs, add {options}. Otherwise make the command idempotent; if it may \
             do its work twice, add --allow-repeats"
        ),
        Repeat::Again => String::from(
            "a second run without faults changes the data in the same way. Make the command \
             idempotent; if it may do its work twice, add --allow-repeats",
        ),
        Repeat::Recorded if are_whole => format!(
            "the data differs only where a second run without faults changes it too. If that is \
             only a record of the runs, add {options}, or let your own test decide, with --check \
             COMMAND"
        ),
        Repeat::Recorded => String::from(
            "the data differs only where a second run without faults changes it too. If that is \
             only a record of the runs, leave it out with --ignore, or let your own test decide, \
             with --check COMMAND",
        ),
        Repeat::Numbered => format!(
            "the rows of the rerun have the next number. If that column numbers the runs, add \
             {options}"
        ),
    }
}
