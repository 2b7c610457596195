//! Writes the result of a sweep for people: what it saw, the findings, what any test without retries does, and the
//! reason for its verdict.
//!
//! Failures with a repeated write come first, then hangs, failed assertions and other errors.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::base::text::{clean, cut, format_count, join};
use crate::cli::judge::sweep::report::{Failure, Report};
use crate::cli::shared::report::{MAX_LISTED, also, repeat_line, shortened};
use crate::external::points::point::Point;
use crate::external::points::traffic::Traffic;
use crate::external::sweep::faulted::{Doubling, FailureKind};
use crate::external::sweep::limits::Limits;
use crate::external::sweep::result::PointFailure;
use crate::trials::record::{Record, Verdict};

/// The points at which the command gave up are folded into one entry. It shows so many of their errors.
const FOLDED_ERRORS: usize = 3;
const FOLDED_ERROR_CHARACTERS: usize = 160;

/// An error, and at how many points the command has stated it.
struct CountedError<'a> {
    line: &'a str,
    count: usize,
}

fn points(count: usize) -> String {
    format_count(count, "point", "points")
}

impl Report<'_> {
    pub(super) fn text(&self, failures: &[Failure], verdict: Verdict) -> String {
        let traffic = Traffic::of(&self.baseline.run.requests);
        let mut lines = vec![format!("  saw:   {traffic}")];
        if verdict == Verdict::Unknown {
            lines.push(format!("  tried: {}", self.tally(verdict)));
        }

        let Limits { notes, doubts } = &self.result.limits;
        lines.extend(notes.iter().map(|note| format!("  note:  {note}")));
        lines.extend(doubts.iter().map(|doubt| format!("  gap:   {doubt}")));

        // The failures are sorted by their kind, and `GaveUp` is the last.
        let first_folded = failures.partition_point(|failure| failure.rank != FailureKind::GaveUp);
        let (found, folded) = failures.split_at(first_folded);
        let (listed, unlisted) = found.split_at(found.len().min(MAX_LISTED));

        lines.extend(self.failure_lines(listed));
        if !unlisted.is_empty() {
            let count = format_count(unlisted.len(), "more kind", "more kinds");
            lines.push(String::new());
            lines.push(format!("… and {count} of failure, which --json lists"));
        }
        lines.extend(self.warning_lines());
        lines.extend(self.missed_lines());
        lines.extend(folded.iter().flat_map(|entry| self.folded_lines(entry)));

        join(lines.iter().map(|line| clean(line)), "\n")
    }

    /// Gives `record` the reasons for a pass and for a failure. The gravest failure comes first in `failures`.
    pub(super) fn explain(&self, record: &mut Record, failures: &[Failure]) {
        record.explain(Verdict::Passed, self.tally(Verdict::Passed));

        if let Some(gravest) = failures
            .iter()
            .find(|group| group.verdict == Verdict::Failed)
        {
            let tally = self.tally(Verdict::Failed);
            record.explain(Verdict::Failed, format!("{tally}: {}", gravest.what));
        }
    }

    /// Returns a text such as `the command failed at 2 of 9 points (3 requests); 1 warning`.
    fn tally(&self, verdict: Verdict) -> String {
        let result = &self.result;
        let mut line = self.count_points(verdict);
        if result.allows_giving_up {
            line += &format!(
                ", and gave up at {}",
                result.count_kind(FailureKind::GaveUp)
            );
        }

        let requests = format_count(self.baseline.run.requests.len(), "request", "requests");
        line += &match self.args.sample {
            Some(_) => format!(" ({requests}, sampled with seed {})", self.args.seed),
            None => format!(" ({requests})"),
        };

        // A pass has already called itself a sample.
        let untried = result.planned() + result.left_out - result.points.len();
        if untried > 0 && verdict != Verdict::Passed {
            line += &format!("; {} not tried", points(untried));
        }
        if !result.warnings.is_empty() {
            line += &format!(
                "; {}",
                format_count(result.warnings.len(), "warning", "warnings")
            );
        }
        if result.is_interrupted() {
            line += "; the sweep was interrupted";
        }
        line
    }

    fn count_points(&self, verdict: Verdict) -> String {
        let result = &self.result;
        let succeeded = result.succeeded();
        let failed = result.count(Verdict::Failed);
        let planned = result.planned();
        let all = points(planned + result.left_out);
        let tried = points(result.points.len());

        match verdict {
            Verdict::Passed if result.left_out > 0 => {
                format!("in a sample of {planned} of {all}, the command succeeded at {succeeded}")
            }
            Verdict::Passed => format!("the command succeeded at {succeeded} of {all}"),
            Verdict::Unknown => format!("the command succeeded at {succeeded} of {tried}"),
            Verdict::Failed => format!("the command failed at {failed} of {tried}"),
        }
    }

    fn heading(&self, kind: FailureKind) -> [String; 2] {
        let what = match kind {
            FailureKind::Repeated => "the command repeated a request that had taken effect",
            FailureKind::MayHaveRepeated => "a request that may have taken effect was sent again",
            FailureKind::Hung => "the command hung",
            FailureKind::Assertion => "an assertion failed",
            FailureKind::OtherError => "the command failed with another error",
            FailureKind::WentOn => {
                "the command went on after the fault, and then failed with a connection error"
            }
            FailureKind::GaveUp => {
                "the command gave up with a connection error, as a test without retries does"
            }
        };
        let count = points(self.result.count_kind(kind));
        [String::new(), format!("At {count}, {what}:")]
    }

    fn failure_lines(&self, failures: &[Failure]) -> Vec<String> {
        let mut lines = Vec::new();
        for of_kind in failures.chunk_by(|one, other| one.rank == other.rank) {
            lines.extend(self.heading(of_kind[0].rank));
            for failure in of_kind {
                let mark = if failure.verdict == Verdict::Unknown {
                    '?'
                } else {
                    '✗'
                };
                lines.extend([String::new(), format!("{mark} {}", failure.what)]);
                lines.extend(failure.output.iter().map(|line| format!("    {line}")));
                lines.extend(also(&failure.points));
                lines.extend(failure.page.iter().map(|page| format!("  page:  {page}")));
                lines.push(repeat_line(&failure.repeat));
            }
        }
        lines
    }

    fn folded_lines(&self, folded: &Failure) -> Vec<String> {
        // With `--point`, the user asks about this very run.
        if self.args.point.is_some() {
            return self.failure_lines(std::slice::from_ref(folded));
        }

        let mut lines = Vec::from(self.heading(folded.rank));
        for CountedError { line, count } in self.connection_errors().iter().take(FOLDED_ERRORS) {
            lines.push(format!(
                "    {count} × {}",
                cut(line, FOLDED_ERROR_CHARACTERS)
            ));
        }
        lines.push(format!("  at:    {}", shortened(&folded.points)));
        lines.push(repeat_line(&folded.repeat));

        if !self.result.allows_giving_up {
            let hint =
                "if your client does not have to retry, let these points pass: --allow-giving-up";
            lines.push(format!("  hint:  {hint}"));
        }
        lines
    }

    /// Returns the errors with which the command gave up, the most frequent first.
    fn connection_errors(&self) -> Vec<CountedError<'_>> {
        let mut by_key = BTreeMap::new();
        for result in self.result.points.values() {
            if let Some(PointFailure {
                kind: FailureKind::GaveUp,
                error,
            }) = &result.failure
            {
                let first = CountedError {
                    line: &error.line,
                    count: 0,
                };
                by_key.entry(&error.key).or_insert(first).count += 1;
            }
        }

        let mut errors: Vec<CountedError> = by_key.into_values().collect();
        errors.sort_by_key(|error| Reverse(error.count));
        errors
    }

    fn warning_lines(&self) -> Vec<String> {
        let mut by_doubling: BTreeMap<Doubling, Vec<&[Point]>> = BTreeMap::new();
        for (write, points) in &self.result.warnings {
            by_doubling.entry(write.doubling).or_default().push(points);
        }

        let mut lines = Vec::new();
        for (doubling, groups) in by_doubling {
            let count = points(groups.iter().map(|group| group.len()).sum());
            let what = match doubling {
                Doubling::Certain => "a repeated request took effect twice",
                Doubling::Possible => "a repeated request may have taken effect twice",
                Doubling::SentAgain => "a request that can write was sent again",
            };
            lines.push(String::new());
            lines.push(format!(
                "Warning: at {count}, the command succeeded, but {what}:"
            ));

            for group in groups.iter().take(MAX_LISTED) {
                let warning = self.warning(group);
                lines.extend([String::new(), format!("! {}", warning.what)]);
                lines.extend(also(&warning.points));
                lines.push(repeat_line(&warning.repeat));
            }
        }
        lines
    }

    fn missed_lines(&self) -> Vec<String> {
        let mut by_reason: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for (point, result) in &self.result.points {
            if result.verdict == Verdict::Unknown && result.failure.is_none() {
                by_reason
                    .entry(&result.what)
                    .or_default()
                    .push(point.to_string());
            }
        }

        let mut lines = Vec::new();
        for (reason, points) in by_reason.into_iter().take(MAX_LISTED) {
            lines.push(String::new());
            lines.push(format!("? no verdict at {}", shortened(&points)));
            lines.push(format!("  {reason}"));
        }
        lines
    }
}
