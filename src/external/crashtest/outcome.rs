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
use crate::external::points::run::indented;
use crate::trials::record::Verdict;

/// An unknown point shows so many differences.
const SHOWN_DIFFERENCES: usize = 3;
const PARTLY: &str = "the data differs only where a second run without faults changes it too, but \
    no number of whole runs leaves this state, so a job may be half done";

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
        /// Whether one text excuses all that is wrong at the point, and not only one difference.
        covers_whole_run: bool,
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

    /// Returns the story of a point that has passed only with our own stop or start of the worker.
    pub(super) fn story_of_helped_pass(&self) -> Option<&Story> {
        match self {
            Outcome::Passed { story, .. } if story.had_our_help() => Some(story),
            _ => None,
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
            return Outcome::Accepted {
                sentence,
                texts,
                covers_whole_run: finding.differences().is_empty(),
            };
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

    /// `sentence` tells what the overlap has shown.
    pub(super) fn hold_not_repeated(sentence: &str) -> Outcome {
        Outcome::Unknown(format!(
            "{sentence}. The hold alone may be the cause, but the request did not come again; the \
             command must send the same requests each time"
        ))
    }

    /// Takes the evidence of a finding that a run without faults has shown too.
    pub(super) fn fails_by_itself(output: &[String]) -> Outcome {
        Outcome::Unknown(format!(
            "a run without any fault failed like this too, so the fault may not be the cause. Fix \
             that failure, or add --jobs 1 if the runs share files or a port{}",
            indented(output)
        ))
    }

    /// Takes the story of the run with the longer idle time.
    pub(super) fn needs_our_help(story: &Story) -> Outcome {
        let why = if story.has_waited_for_lock {
            "a copy waited for a lock until we stopped the idle copies, and only then was the work \
             done. Real workers would wait for ever; release the lock after each job"
        } else if story.has_extra_start {
            "the worker was idle with wrong data, and the data was right only after one more \
             start. A real worker gets no such start, so let it resume that work while it runs; if \
             it waits for a lease, raise --stop-when-idle"
        } else {
            "the work was done only after we began to stop the idle worker. A real worker gets no \
             such signal, so let it do that work while it runs; if it only needs more time, raise \
             --stop-when-idle"
        };
        Outcome::Unknown(why.to_owned())
    }

    pub(super) fn unreadable_key(key: &str, kind: &str) -> Outcome {
        Outcome::Unknown(format!(
            "the command wrote to the key {key:?} of the type {kind}, which cluster cannot \
             compare; test that key with --check COMMAND, or leave it out with --ignore"
        ))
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
        Repeat::Partly if are_whole => format!(
            "{PARTLY}. If that data is only a record of the runs, add {options}; otherwise let \
             your own test decide, with --check COMMAND"
        ),
        Repeat::Partly => format!("{PARTLY}. Let your own test decide, with --check COMMAND"),
        Repeat::Fails => String::from(
            "the data is right, but the rerun fails, as a second run without faults does. Let the \
             command succeed if its work is done, or quote its error with --accept",
        ),
        Repeat::Numbered => format!(
            "the rows of the rerun have the next number. If that column numbers the runs, add \
             {options}"
        ),
    }
}
