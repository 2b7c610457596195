//! Writes the result of a sweep for people: the verdict, then the findings, and last what any test without retries does.

use std::collections::BTreeMap;

use crate::base::order::Sort;
use crate::base::text::{clean, cut, format_count, join};
use crate::cli::judge::sweep::report::{Failure, Report};
use crate::cli::shared::report::{MAX_LISTED, also, repeat_line, shortened};
use crate::external::points::traffic::Traffic;
use crate::external::sweep::faulted::{Doubling, FailureKind};
use crate::external::sweep::limits::Limits;
use crate::external::sweep::result::Verdict;

/// The folded entry shows so many of its errors, each with at most so many characters.
const FOLDED_ERRORS: (usize, usize) = (3, 160);

fn points(count: usize) -> String {
    format_count(count, "point", "points")
}

impl Report<'_> {
    pub(super) fn text(&self, failures: &[Failure]) -> String {
        let traffic = Traffic::of(&self.baseline.run.requests);
        let mut lines = vec![self.headline(), format!("  saw:   {traffic}")];
        let Limits { notes, doubts } = &self.result.limits;
        lines.extend(notes.iter().map(|note| format!("  note:  {note}")));
        lines.extend(doubts.iter().map(|doubt| format!("  gap:   {doubt}")));
        let (found, folded) =
            failures.split_at(failures.partition_point(|it| it.rank != FailureKind::GaveUp));
        let (listed, more) = found.split_at(found.len().min(MAX_LISTED));
        lines.extend(self.failure_lines(listed));
        if !more.is_empty() {
            let count = format_count(more.len(), "more kind", "more kinds");
            lines.extend([
                String::new(),
                format!("… and {count} of failure, which --json lists"),
            ]);
        }
        lines.extend(self.warning_lines());
        lines.extend(self.unreached_lines());
        lines.extend(folded.iter().flat_map(|it| self.folded_lines(it)));
        join(lines.iter().map(|line| clean(line)), "\n")
    }

    fn headline(&self) -> String {
        let result = &self.result;
        let (succeeded, all) = (result.succeeded(), result.planned() + result.left_out);
        let tried = result.points.len();
        let what = match result.verdict() {
            Verdict::Passed if result.left_out > 0 => format!(
                "PASSED: in a sample of {} of {}, the command succeeded at {succeeded}",
                result.planned(),
                points(all)
            ),
            Verdict::Passed => format!(
                "PASSED: the command succeeded at {succeeded} of {}",
                points(all)
            ),
            Verdict::Unknown => format!(
                "UNKNOWN: the command succeeded at {succeeded} of {}",
                points(tried)
            ),
            Verdict::Failed => format!(
                "FAILED: the command failed at {} of {}",
                result.count(Verdict::Failed),
                points(tried)
            ),
        };
        let gave_up = match result.allows_giving_up {
            true => format!(
                ", and gave up at {}",
                result.count_kind(FailureKind::GaveUp)
            ),
            false => String::new(),
        };
        let requests = format_count(self.baseline.run.requests.len(), "request", "requests");
        let seed = (self.args.sample).map_or(String::new(), |_| {
            format!(", sampled with seed {}", self.args.seed)
        });
        let interrupted = match result.is_interrupted() {
            true => "; the sweep was interrupted",
            false => "",
        };
        let untried = match all - tried {
            count @ 1.. if result.verdict() != Verdict::Passed => {
                format!("; {} not tried", points(count))
            }
            _ => String::new(),
        };
        let warnings = match result.warnings.len() {
            0 => String::new(),
            count => format!("; {}", format_count(count, "warning", "warnings")),
        };
        format!("{what}{gave_up} ({requests}{seed}){untried}{warnings}{interrupted}")
    }

    fn heading(&self, kind: FailureKind) -> [String; 2] {
        let what = match kind {
            FailureKind::Repeated => "the command repeated a request that had taken effect",
            FailureKind::MayHaveRepeated => "a request that may have taken effect was sent again",
            FailureKind::Hung => "the command hung",
            FailureKind::Assertion => "an assertion failed",
            FailureKind::OtherError => "the command failed with another error",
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
                lines.extend([String::new(), format!("✗ {}", failure.what)]);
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
        let mut errors = BTreeMap::new();
        for (kind, error) in self.result.points.values().flat_map(|it| &it.failure) {
            if *kind == FailureKind::GaveUp {
                errors.entry(&error.key).or_insert((0, &error.line)).0 += 1;
            }
        }
        let mut errors = Vec::from_iter(errors.into_values());
        errors.order_by_key(|(count, _)| std::cmp::Reverse(*count));
        let mut lines = Vec::from(self.heading(folded.rank));
        let shown = errors.iter().take(FOLDED_ERRORS.0);
        lines.extend(
            shown.map(|(count, line)| format!("    {count} × {}", cut(line, FOLDED_ERRORS.1))),
        );
        lines.push(format!("  at:    {}", shortened(&folded.points)));
        lines.push(repeat_line(&folded.repeat));
        if !self.result.allows_giving_up {
            lines.push(
                "  hint:  if your client does not have to retry, let these points pass: --allow-giving-up"
                    .to_owned(),
            );
        }
        lines
    }

    fn warning_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let warnings = Vec::from_iter(&self.result.warnings);
        for of_kind in warnings.chunk_by(|(one, _), (other, _)| one.0 == other.0) {
            let count = points(of_kind.iter().map(|(_, points)| points.len()).sum());
            let what = match of_kind[0].0.0 {
                Doubling::Certain => "a repeated request took effect twice",
                Doubling::Possible => "a repeated request may have taken effect twice",
                Doubling::SentAgain => "a request that can write was sent again",
            };
            lines.extend([
                String::new(),
                format!("Warning: at {count}, the command succeeded, but {what}:"),
            ]);
            for warning in of_kind.iter().take(MAX_LISTED).map(|it| self.warning(it.1)) {
                lines.extend([String::new(), format!("! {}", warning.what)]);
                lines.extend(also(&warning.points));
                lines.push(repeat_line(&warning.repeat));
            }
        }
        lines
    }

    fn unreached_lines(&self) -> Vec<String> {
        let mut causes: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for (point, result) in &self.result.points {
            if result.verdict == Verdict::Unknown {
                causes
                    .entry(&result.what)
                    .or_default()
                    .push(point.to_string());
            }
        }
        let lines = |(why, points): (&str, Vec<String>)| {
            [
                String::new(),
                format!("? not reached: {}", shortened(&points)),
                format!("  {why}"),
            ]
        };
        causes
            .into_iter()
            .take(MAX_LISTED)
            .flat_map(lines)
            .collect()
    }
}
