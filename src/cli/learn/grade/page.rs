//! The page of a check that did not pass.

use crate::cli::learn::grade::Grade;
use crate::cli::learn::grade::report::verdict_word;
use crate::cli::shared::ending::Ending;
use crate::external::grade::{Graded, Verdict};
use crate::front::views::chaos::RunPage;
use crate::front::views::page::Tone;
use crate::trials::chaos::verdict::Verdict as HistoryVerdict;
use crate::trials::scenario::check::PlayedCheck;

pub(super) fn draw(
    args: &Grade,
    ending: &Ending,
    graded: &Graded,
    played: &PlayedCheck,
    recording: String,
) -> String {
    let (Graded { check, finding, .. }, lang) = (graded, args.lang);
    let verdict = played.outcome.record.verdict();
    let broken = match &verdict {
        HistoryVerdict::Broken(broken) if finding.line.is_none() => Some(broken),
        _ => None,
    };
    let [done, expected, seen, assumed, messages, output, hint] = finding.parts(lang);
    let paragraphs = [done, expected, seen, assumed, hint]
        .into_iter()
        .filter(|(_, texts)| !texts.is_empty());
    let page = RunPage {
        name: check.title(lang),
        verdict: &format!("{}: {}", check.table.id, verdict_word(graded.verdict, lang)),
        tone: if graded.verdict == Verdict::Failed {
            Tone::Bad
        } else {
            Tone::Unknown
        },
        facts: Vec::new(),
        why: paragraphs
            .map(|(label, texts)| ending.mask(&format!("{label} {}", texts.join(" "))))
            .collect(),
        explanation: broken.and_then(|broken| broken.explanation.as_ref()),
        broken,
        lost: broken.map_or(&[], |_| &played.outcome.losses.lost),
        run: &played.played.run,
        measured: [messages, output]
            .iter()
            .filter(|(_, lines)| !lines.is_empty())
            .map(|(label, lines)| format!("{label}\n{}\n", lines.join("\n")))
            .collect(),
        repeat_command: &args.repeat_command(check),
    };
    page.saved(recording, Some(played.played.run.schedule_end))
}
