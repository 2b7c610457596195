//! The page of a check that did not pass.

use crate::cli::learn::grade::Grade;
use crate::cli::shared::ending::Ending;
use crate::external::grade::{Graded, Replay};
use crate::front::views::chaos::RunPage;

/// Returns `None` for a check without a verdict or a recording. `reason` is that of the verdict.
pub(super) fn draw(args: &Grade, ending: &Ending, graded: &Graded, reason: &str) -> Option<String> {
    let (Graded { check, finding, .. }, lang) = (graded, args.lang);
    let Replay { played, recording } = graded.replay.as_ref()?;

    let violation = played.outcome.record.violation();
    let broken = violation.filter(|_| finding.line.is_none());
    let [
        errors,
        done,
        expected,
        seen,
        assumed,
        messages,
        output,
        hint,
    ] = finding.parts(lang);
    let paragraphs = [done, expected, seen, assumed, hint]
        .into_iter()
        .filter(|(_, texts)| !texts.is_empty());
    let page = RunPage {
        name: check.title(lang),
        verdict: graded.verdict?,
        reason: &ending.mask(reason),
        facts: Vec::new(),
        why: paragraphs
            .map(|(label, texts)| ending.mask(&format!("{label} {}", texts.join(" "))))
            .collect(),
        explanation: broken.and_then(|broken| broken.explanation.as_ref()),
        broken,
        lost: broken.map_or(&[], |_| &played.outcome.losses.lost),
        run: &played.played.run,
        measured: [errors, messages, output]
            .iter()
            .filter(|(_, lines)| !lines.is_empty())
            .map(|(label, lines)| format!("{label}\n{}\n", lines.join("\n")))
            .collect(),
        repeat_command: &args.repeat_command(check),
    };
    Some(page.saved(recording.clone(), Some(played.played.run.schedule_end)))
}
