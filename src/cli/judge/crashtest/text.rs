//! Writes the result of a crash test for people.
//!
//! The text has each group of findings with its evidence, then the unknown points, and last the
//! limits: what keeps the test from passing, and what was compared. Long lists are cut, and `--json` has them in full.

use std::collections::BTreeMap;

use crate::base::text::{clean, format_count, join};
use crate::cli::judge::crashtest::report::{Failure, Report, Summary};
use crate::cli::shared::report::{MAX_LISTED, also, repeat_line, shortened};
use crate::external::crashtest::comparison::Extent;
use crate::external::crashtest::finding::Finding;
use crate::external::crashtest::outcome::Outcome;
use crate::external::crashtest::result::CrashtestResult;
use crate::trials::record::{Record, Verdict};

/// The text shows so many differences of a finding, and so many names of what is not compared.
const SHOWN_DIFFERENCES: usize = 5;
const SHOWN_NAMES: usize = 60;

impl Report<'_> {
    pub(super) fn text(&self, summary: &Summary, verdict: Verdict) -> String {
        let mut details = Vec::new();
        for failure in summary.failures.iter().take(MAX_LISTED) {
            details.extend(failure.lines());
        }
        details.extend(omitted(summary.failures.len(), MAX_LISTED));
        details.extend(unknown_lines(&self.result));

        let limits = self.limit_lines(summary, verdict);
        if !details.is_empty() && !limits.is_empty() {
            details.push(String::new());
        }

        let lines = [details, limits].concat();
        let text = join(lines.iter().map(|line| clean(line)), "\n");
        text.trim_start_matches('\n').to_owned()
    }

    /// Gives `record` the reasons for a pass and for a failure.
    pub(super) fn explain(&self, record: &mut Record, summary: &Summary) {
        record.explain(Verdict::Passed, self.tally(Verdict::Passed));

        if let Some(first) = summary.failures.first() {
            let mut reason = format!("{}: {}", self.tally(Verdict::Failed), first.what);
            if let Some(difference) = first.differences.first() {
                reason += &format!(" ({})", difference.what);
            }
            record.explain(Verdict::Failed, reason);
        }
    }

    /// Returns a text such as `wrong data at 4 of 7 points (7 requests, 1 commit); 2 points not tried`.
    fn tally(&self, verdict: Verdict) -> String {
        let result = &self.result;
        let points = |count: usize| format_count(count, "point", "points");

        let right = result.count(Verdict::Passed) - result.count_accepted();
        let count = match verdict {
            Verdict::Passed | Verdict::Unknown => format!("right data at {right}"),
            Verdict::Failed => describe_findings(result),
        };
        let tried = points(result.points.len());
        let mut line = format!("{count} of {tried} ({})", self.size_of_run());

        if result.count_accepted() > 0 {
            line += &format!("; {} accepted", result.count_accepted());
        }
        if let Some(shard) = self.setup.scope.shard {
            let all = points(self.baseline.plan.of_all_shards);
            line += &format!("; shard {}/{} of {all}", shard.number, shard.of);
        }
        if result.count_untried() > 0 {
            line += &format!("; {} not tried", points(result.count_untried()));
        }
        if result.is_interrupted {
            line += "; the crash test was interrupted";
        }
        line
    }

    fn size_of_run(&self) -> String {
        let requests = format_count(self.baseline.trace.steps.len(), "request", "requests");

        // In a store that we cannot read, each request counts as a commit, so that number would mislead.
        let mut subjects = self.setup.subjects.iter();
        if !subjects.all(|subject| subject.has_contents) {
            return requests;
        }

        let commits = format_count(self.baseline.plan.commits, "commit", "commits");
        format!("{requests}, {commits}")
    }

    fn limit_lines(&self, summary: &Summary, verdict: Verdict) -> Vec<String> {
        let limits = &self.result.limits;

        let mut lines = Vec::new();
        if verdict == Verdict::Unknown {
            lines.push(format!("  tried: {}", self.tally(verdict)));
        }
        lines.extend(limits.doubts.iter().map(|gap| format!("  gap:   {gap}")));
        lines.extend(limits.notes.iter().map(|note| format!("  note:  {note}")));
        lines.extend(summary.compared.as_ref().map(extent_line));
        lines.extend(list("compared roughly", summary.compared_roughly.iter()));
        lines.extend(list("not compared", summary.not_compared.iter()));

        // Only a pass could be mistaken for a claim about these.
        if verdict == Verdict::Passed {
            for case in &summary.not_covered {
                lines.push(format!("  not covered: {case}"));
            }
        }

        lines.extend(summary.hints.iter().map(|hint| format!("  hint:  {hint}")));
        lines
    }
}

fn describe_findings(result: &CrashtestResult) -> String {
    let count = |is_counted: fn(&Finding) -> bool| {
        let findings = result.findings();
        findings.filter(|found| is_counted(found.finding)).count()
    };
    let wrong_data = count(Finding::is_about_data);
    let failed_copy = count(|finding| matches!(finding, Finding::CopyFails));
    let no_recovery = result.count(Verdict::Failed) - wrong_data - failed_copy;

    match (failed_copy, wrong_data, no_recovery) {
        (0, _, 0) => format!("wrong data at {wrong_data}"),
        (0, 0, _) => format!("the command did not recover at {no_recovery}"),
        (0, _, _) => format!("wrong data at {wrong_data}, and no recovery at {no_recovery}"),
        (_, 0, 0) => format!("a copy failed at {failed_copy}"),
        (_, _, _) => {
            let others = wrong_data + no_recovery;
            format!("a copy failed at {failed_copy}, and there are other findings at {others}")
        }
    }
}

impl Failure<'_> {
    /// Returns the indented lines, in which `--accept` looks for its texts.
    pub(super) fn evidence(&self) -> Vec<String> {
        let shown = self.differences.iter().take(SHOWN_DIFFERENCES);

        let mut lines = Vec::from_iter(shown.map(|difference| difference.what.clone()));
        lines.extend(omitted(self.differences.len(), SHOWN_DIFFERENCES));
        lines.extend(self.output.iter().cloned());

        lines.iter().map(|line| format!("    {line}")).collect()
    }

    fn lines(&self) -> Vec<String> {
        let mut lines = vec![String::new(), format!("✗ {}", self.what)];
        lines.extend(self.evidence());
        lines.extend(also(&self.points));
        lines.extend(list("those also differ in", self.also_in.iter()));

        // The user should not ignore differences that the text has not shown.
        if let Some(options) = &self.ignore
            && self.differences.len() <= SHOWN_DIFFERENCES
        {
            lines.push(format!("  if this may differ, add: {options}"));
        }

        lines.push(repeat_line(&self.repeat));
        lines
    }
}

/// The points that are unknown for one reason.
struct UnknownPoints<'a> {
    /// The reason, with the evidence of the first point.
    why: &'a str,
    points: Vec<String>,
}

fn unknown_lines(result: &CrashtestResult) -> Vec<String> {
    let mut by_reason = BTreeMap::new();
    for (point, tried) in &result.points {
        if let Outcome::Unknown(why) = &tried.outcome {
            let reason = why.lines().next();
            let group = by_reason.entry(reason).or_insert(UnknownPoints {
                why,
                points: Vec::new(),
            });
            group.points.push(point.to_string());
        }
    }

    let mut lines = Vec::new();
    for group in by_reason.into_values().take(MAX_LISTED) {
        lines.push(String::new());
        lines.push(format!("? no verdict at {}", shortened(&group.points)));
        lines.extend(group.why.lines().map(|line| format!("  {line}")));
    }
    lines
}

fn extent_line(extent: &Extent) -> String {
    let mut parts = Vec::new();
    if extent.tables > 0 {
        let tables = format_count(extent.tables, "table", "tables");
        let rows = format_count(extent.rows, "row", "rows");
        parts.push(format!("{tables} with {rows}"));
    }
    if extent.definitions > 0 {
        parts.push("the schema".to_owned());
    }
    if extent.keys > 0 {
        parts.push(format_count(extent.keys, "key or field", "keys and fields"));
    }
    if extent.lines > 0 {
        parts.push(format_count(extent.lines, "line", "lines"));
    }

    if parts.is_empty() {
        return "  compared: that the data is empty".to_owned();
    }
    format!("  compared: {}", parts.join(", "))
}

/// Returns a line with the first `names`, or `None` if there are none.
fn list<'a>(label: &str, names: impl ExactSizeIterator<Item = &'a String>) -> Option<String> {
    let count = names.len();
    if count == 0 {
        return None;
    }

    let mut shown = Vec::from_iter(names.take(SHOWN_NAMES).cloned());
    shown.extend(omitted(count, SHOWN_NAMES));
    Some(format!("  {label}: {}", shown.join(", ")))
}

/// Says how many of `all` items a list leaves out, if any.
fn omitted(all: usize, shown: usize) -> Option<String> {
    (all > shown).then(|| format!("… and {} more, which --json lists", all - shown))
}
