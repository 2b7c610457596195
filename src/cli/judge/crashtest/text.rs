//! Writes the result of a crash test for people: the verdict, the findings with their evidence, and then the limits.

use std::collections::BTreeMap;

use crate::base::text::{clean, format_count, join};
use crate::cli::judge::crashtest::report::{Failure, Report, Summary};
use crate::cli::shared::report::{MAX_LISTED, also, repeat_line, shortened};
use crate::external::crashtest::comparison::Extent;
use crate::external::crashtest::result::{Finding, Outcome};
use crate::external::sweep::result::Verdict;

/// The text shows so many differences of a finding, and so many names of what is not compared.
const SHOWN_DIFFERENCES: usize = 5;
const SHOWN_NAMES: usize = 60;

fn rest(all: usize, shown: usize) -> Option<String> {
    (all > shown).then(|| format!("… and {} more, which --json lists", all - shown))
}

fn list<'a>(label: &str, names: impl ExactSizeIterator<Item = &'a String>) -> Option<String> {
    let count = names.len();
    let shown = names
        .take(SHOWN_NAMES)
        .cloned()
        .chain(rest(count, SHOWN_NAMES));
    (count > 0).then(|| format!("  {label}: {}", join(shown, ", ")))
}

fn extent_line(extent: &Extent) -> String {
    let tables = format_count(extent.tables, "table", "tables");
    let parts = [
        (
            extent.tables,
            format!("{tables} with {}", format_count(extent.rows, "row", "rows")),
        ),
        (extent.definitions, "the schema".to_owned()),
        (
            extent.keys,
            format_count(extent.keys, "key or field", "keys and fields"),
        ),
        (extent.lines, format_count(extent.lines, "line", "lines")),
    ];
    let parts = Vec::from_iter(parts.into_iter().filter(|it| it.0 > 0).map(|it| it.1));
    match parts.is_empty() {
        true => "  compared: that the data is empty".to_owned(),
        false => format!("  compared: {}", parts.join(", ")),
    }
}

impl Failure<'_> {
    pub(super) fn evidence(&self) -> Vec<String> {
        let differences = self
            .differences
            .iter()
            .take(SHOWN_DIFFERENCES)
            .map(|it| it.what.clone());
        let lines = differences
            .chain(rest(self.differences.len(), SHOWN_DIFFERENCES))
            .chain(self.output.clone());
        lines.map(|line| format!("    {line}")).collect()
    }

    fn lines(&self) -> Vec<String> {
        let mut lines = vec![String::new(), format!("✗ {}", self.what)];
        lines.extend(self.evidence());
        lines.extend(also(&self.points));
        lines.extend(list("those also differ in", self.also_in.iter()));
        let ignore = self
            .ignore
            .iter()
            .filter(|_| self.differences.len() <= SHOWN_DIFFERENCES);
        lines.extend(ignore.map(|options| format!("  if this may differ, add: {options}")));
        lines.push(repeat_line(&self.repeat));
        lines
    }
}

impl Report<'_> {
    pub(super) fn text(&self, summary: &Summary) -> String {
        let mut lines = vec![self.headline()];
        lines.extend(
            summary
                .failures
                .iter()
                .take(MAX_LISTED)
                .flat_map(Failure::lines),
        );
        lines.extend(rest(summary.failures.len(), MAX_LISTED));
        lines.extend(self.unknown_lines());
        let limits = &self.result.limits;
        let mut last = Vec::from_iter(limits.doubts.iter().map(|it| format!("  gap:   {it}")));
        last.extend(limits.notes.iter().map(|it| format!("  note:  {it}")));
        last.extend(summary.compared.iter().map(extent_line));
        last.extend(list("compared roughly", summary.compared_roughly.iter()));
        last.extend(list("not compared", summary.not_compared.iter()));
        let claims = summary
            .not_covered
            .iter()
            .filter(|_| self.result.verdict() == Verdict::Passed);
        last.extend(claims.map(|it| format!("  not covered: {it}")));
        last.extend(summary.hints.iter().map(|it| format!("  hint:  {it}")));
        lines.extend((lines.len() > 1 && !last.is_empty()).then(String::new));
        join(lines.iter().chain(&last).map(|line| clean(line)), "\n")
    }

    fn headline(&self) -> String {
        let result = &self.result;
        let failed = result.count(Verdict::Failed);
        let wrong = result
            .findings()
            .filter(|(.., it)| it.is_about_data())
            .count();
        let accepted = result.count_accepted();
        let right = result.count(Verdict::Passed) - accepted;
        let copies = result
            .findings()
            .filter(|(.., it)| matches!(it, Finding::CopyFails))
            .count();
        let what = match result.verdict() {
            Verdict::Failed if wrong == failed => format!("FAILED: wrong data at {wrong}"),
            Verdict::Failed if copies == failed => format!("FAILED: a copy failed at {failed}"),
            Verdict::Failed if copies > 0 => format!(
                "FAILED: a copy failed at {copies}, and there are other findings at {}",
                failed - copies
            ),
            Verdict::Failed if wrong == 0 => {
                format!("FAILED: the command did not recover at {failed}")
            }
            Verdict::Failed => format!(
                "FAILED: wrong data at {wrong}, and no recovery at {}",
                failed - wrong
            ),
            Verdict::Passed => format!("PASSED: right data at {right}"),
            Verdict::Unknown => format!("UNKNOWN: right data at {right}"),
        };
        let mut facts = format_count(self.baseline.trace.steps.len(), "request", "requests");
        if self.setup.subjects.iter().all(|it| it.has_contents) {
            facts += &format!(
                ", {}",
                format_count(self.baseline.plan.commits, "commit", "commits")
            );
        }
        let interrupted = if result.is_interrupted {
            "; the crash test was interrupted"
        } else {
            ""
        };
        let points = |count| format_count(count, "point", "points");
        let untried = match result.planned - result.points.len() {
            0 => String::new(),
            count => format!("; {} not tried", points(count)),
        };
        let tried = points(result.points.len());
        let accepted = String::from_iter((accepted > 0).then(|| format!("; {accepted} accepted")));
        let all = points(self.baseline.plan.of_all_shards);
        let shard = String::from_iter(
            self.setup
                .scope
                .shard
                .map(|it| format!("; shard {}/{} of {all}", it.number, it.of)),
        );
        format!("{what} of {tried} ({facts}){accepted}{shard}{untried}{interrupted}")
    }

    fn unknown_lines(&self) -> Vec<String> {
        let mut causes = BTreeMap::<_, (&str, Vec<String>)>::new();
        for (point, (outcome, _)) in &self.result.points {
            if let Outcome::Unknown(why) = outcome {
                // The other lines are the evidence of this point.
                let cause = causes
                    .entry(why.lines().next())
                    .or_insert((why, Vec::new()));
                cause.1.push(point.to_string());
            }
        }
        let lines = |(why, points): (&str, Vec<String>)| {
            let head = [
                String::new(),
                format!("? no verdict at {}", shortened(&points)),
            ];
            Vec::from_iter(
                head.into_iter()
                    .chain(why.lines().map(|line| format!("  {line}"))),
            )
        };
        causes
            .into_values()
            .take(MAX_LISTED)
            .flat_map(lines)
            .collect()
    }
}
