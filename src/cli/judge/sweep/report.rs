//! Writes the result of a sweep as text, JSON and JUnit XML.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use serde::Serialize;

use crate::base::text::{clean, format_count, join};
use crate::cli::judge::sweep::Sweep;
use crate::cli::shared::report::{self, BROKEN, INTERRUPTED, UNKNOWN, repeat_line};
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::front::views::chaos::RunPage;
use crate::front::views::junit::{self, TestCase};
use crate::front::views::page::Tone;
use crate::hosts::launch::Launch;
use crate::model::wire::triggers::ClientRequest;
use crate::trials::harness::recorded_run::RecordedRun;
use crate::trials::points::point::Point;
use crate::trials::points::runner::Baseline;
use crate::trials::points::traffic::Traffic;
use crate::trials::sweep::faulted::{FailureKind, FaultedRun};
use crate::trials::sweep::limits::Limits;
use crate::trials::sweep::result::{Group, PointResult, SweepResult, Verdict};

/// The text lists so many points of a group, and so many groups. JSON and JUnit have all points.
const MAX_LISTED: usize = 10;

pub(super) struct Report<'a> {
    pub(super) args: &'a Sweep,
    pub(super) launch: &'a Launch,
    pub(super) baseline: &'a Baseline,
    pub(super) result: SweepResult,
    pub(super) took: Duration,
}

#[derive(Serialize)]
struct Warning {
    what: String,
    points: Vec<String>,
    repeat: String,
}

#[derive(Serialize)]
struct Failure {
    kind: FailureKind,
    what: String,
    points: Vec<String>,
    output: Vec<String>,
    page: Option<String>,
    repeat: String,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Summary<'a> {
    verdict: Verdict,
    interrupted: bool,
    seed: Option<u64>,
    for_ms: u64,
    timeout_ms: u64,
    duration_ms: u64,
    requests: Vec<&'a ClientRequest>,
    #[serde(flatten)]
    traffic: Traffic,
    #[serde(flatten)]
    limits: &'a Limits,
    points: Vec<&'a PointResult>,
    left_out: usize,
    failures: &'a [Failure],
    warnings: Vec<Warning>,
}

impl Report<'_> {
    fn warnings(&self) -> Vec<Warning> {
        let warning = |points: &Vec<Point>| Warning {
            what: self.result.points[&points[0]].what.clone(),
            points: points.iter().map(Point::to_string).collect(),
            repeat: self.args.repeat_command(self.launch, points[0]),
        };
        self.result.warnings.values().map(warning).collect()
    }

    pub(super) fn finish(self, global: &GlobalArgs) -> Result<(), CliError> {
        let requests = &self.baseline.run.requests;
        let mut written = Vec::new();
        let mut failures = Vec::new();
        for Group { first, points, .. } in &self.result.failures {
            let name = format!("sweep-{}", first.point).replace(':', "-");
            let page = (failures.len() < MAX_LISTED)
                .then(|| self.page(first))
                .flatten();
            let page =
                page.map(|page| out::write_new_page(self.args.pages.as_deref(), &name, &page));
            failures.push(Failure {
                kind: first.kind(),
                what: first.sentence(),
                points: points.iter().map(Point::to_string).collect(),
                output: first.run.output.clone(),
                page: page.and_then(|page| page.map_err(|error| written.push(Err(error))).ok()),
                repeat: self.args.repeat_command(self.launch, first.point),
            });
        }
        written.extend(
            self.args
                .junit
                .as_ref()
                .map(|file| out::write(file, &self.junit())),
        );
        let verdict = self.result.verdict();
        let exit = match verdict {
            Verdict::Passed => 0,
            Verdict::Failed => BROKEN,
            Verdict::Unknown if self.result.is_interrupted() => INTERRUPTED,
            Verdict::Unknown => UNKNOWN,
        };
        let summary = Summary {
            verdict,
            interrupted: self.result.is_interrupted(),
            seed: self.args.sample.map(|_| self.args.seed),
            for_ms: self.baseline.absence.as_millis() as u64,
            timeout_ms: self.baseline.limit.as_millis() as u64,
            duration_ms: self.took.as_millis() as u64,
            requests: requests.iter().map(|logged| &logged.request).collect(),
            traffic: Traffic::of(requests),
            limits: &self.result.limits,
            points: self.result.points.values().collect(),
            left_out: self.result.left_out,
            failures: &failures,
            warnings: self.warnings(),
        };
        report::finish(global, exit, written, (&summary, &self.text(&failures)))
    }

    /// Returns a page that opens at the fault.
    fn page(&self, faulted: &FaultedRun) -> Option<String> {
        let fired_at = faulted
            .fired_at
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        let page = RunPage {
            name: &format!("sweep, point {}", faulted.point),
            verdict: &format!("FAILED: {}", faulted.run.ending),
            tone: Tone::Bad,
            facts: Vec::new(),
            why: vec![faulted.sentence()],
            explanation: None,
            broken: None,
            lost: &[],
            run: &RecordedRun {
                started_at: fired_at.as_micros() as u64,
                ..RecordedRun::default()
            },
            measured: faulted.run.output.join("\n"),
            repeat_command: &self.args.repeat_command(self.launch, faulted.point),
        };
        Some(page.saved_at(faulted.run.recording.clone()?, Some(0)))
    }

    fn headline(&self) -> String {
        let count = |verdict| self.result.with(verdict).count();
        let tried = format!(
            "{} ({}{})",
            format_count(self.result.planned, "point", "points"),
            format_count(self.baseline.run.requests.len(), "request", "requests"),
            self.args.sample.map_or(String::new(), |_| format!(
                ", sampled with seed {}",
                self.args.seed
            )),
        );
        let interrupted = if self.result.is_interrupted() {
            "; the sweep was interrupted"
        } else {
            ""
        };
        match self.result.verdict() {
            Verdict::Passed => format!(
                "PASSED: the command succeeded at {} of {tried}",
                self.result.planned
            ),
            Verdict::Failed => format!(
                "FAILED: the command failed at {} of {tried}{interrupted}",
                count(Verdict::Failed)
            ),
            Verdict::Unknown => format!(
                "UNKNOWN: the command succeeded at {} of {tried}{interrupted}",
                count(Verdict::Passed)
            ),
        }
    }

    fn text(&self, failures: &[Failure]) -> String {
        let traffic = Traffic::of(&self.baseline.run.requests);
        let mut lines = vec![self.headline(), format!("  saw:   {traffic}")];
        let Limits { notes, doubts } = &self.result.limits;
        lines.extend(notes.iter().map(|note| format!("  note:  {note}")));
        lines.extend(doubts.iter().map(|doubt| format!("  doubt: {doubt}")));
        let (listed, more) = failures.split_at(failures.len().min(MAX_LISTED));
        let (grave, plain) =
            listed.split_at(listed.partition_point(|it| it.kind != FailureKind::GaveUp));
        lines.extend(self.failure_lines(grave));
        lines.extend(self.warning_lines());
        lines.extend(self.failure_lines(plain));
        if !more.is_empty() {
            let more = format!(
                "… and {} more kinds of failure, which --json lists",
                more.len()
            );
            lines.extend([String::new(), more]);
        }
        let mut not_reached: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for point in self.result.with(Verdict::Unknown) {
            not_reached
                .entry(&point.what)
                .or_default()
                .push(point.id.clone());
        }
        for (why, points) in not_reached.iter().take(MAX_LISTED) {
            lines.extend([
                String::new(),
                format!("? not reached: {}", shortened(points)),
                format!("  {why}"),
            ]);
        }
        join(lines.iter().map(|line| clean(line)), "\n")
    }

    fn failure_lines(&self, failures: &[Failure]) -> Vec<String> {
        let mut lines = Vec::new();
        for of_kind in failures.chunk_by(|one, other| one.kind == other.kind) {
            let kind = of_kind[0].kind;
            let failed = self.result.with(Verdict::Failed);
            let count = failed.filter(|point| point.kind == Some(kind)).count();
            let what = match kind {
                FailureKind::Repeated => "repeated a request that had taken effect",
                FailureKind::Hung => "hung",
                FailureKind::GaveUp => {
                    "gave up with an error; a test without retries does that, and so does a failed assertion"
                }
            };
            lines.extend([
                String::new(),
                format!(
                    "At {}, the command {what}:",
                    format_count(count, "point", "points")
                ),
            ]);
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

    fn warning_lines(&self) -> Vec<String> {
        let count: usize = self.result.warnings.values().map(Vec::len).sum();
        let mut lines = Vec::new();
        if count > 0 {
            let points = format_count(count, "point", "points");
            lines.extend([String::new(), format!("Warning: at {points}, the command succeeded, but a repeated request took effect twice:")]);
        }
        for warning in self.warnings().iter().take(MAX_LISTED) {
            lines.extend([String::new(), format!("! {}", warning.what)]);
            lines.extend(also(&warning.points));
            lines.push(repeat_line(&warning.repeat));
        }
        lines
    }

    fn junit(&self) -> String {
        let case = |(point, report): (&Point, &PointResult)| TestCase {
            name: format!("{point} {}", point.planned(&self.baseline.run.requests)),
            took: Duration::from_millis(report.duration_ms),
            outcome: match report.verdict {
                Verdict::Passed => junit::Outcome::Passed,
                Verdict::Failed => junit::Outcome::Failure,
                Verdict::Unknown => junit::Outcome::Error,
            },
            message: report.what.clone(),
            details: format!(
                "{}\n{}",
                report.output.join("\n"),
                repeat_line(&self.args.repeat_command(self.launch, *point))
            ),
        };
        let mut cases: Vec<TestCase> = self.result.points.iter().map(case).collect();
        // A CI service would otherwise show a sweep that was cut short as a success.
        let interrupted = self
            .result
            .is_interrupted()
            .then(|| "the sweep was interrupted".to_owned());
        let doubts = interrupted
            .into_iter()
            .chain(self.result.limits.doubts.iter().cloned());
        cases.extend(doubts.map(|message| TestCase {
            name: "all points".to_owned(),
            took: Duration::ZERO,
            outcome: junit::Outcome::Error,
            message,
            details: String::new(),
        }));
        junit::document("cluster sweep", &cases)
    }
}

fn also(points: &[String]) -> Option<String> {
    (points.len() > 1).then(|| format!("  also:  {}", shortened(&points[1..])))
}

fn shortened(points: &[String]) -> String {
    let listed = points[..points.len().min(MAX_LISTED)].join(", ");
    match points.len().saturating_sub(MAX_LISTED) {
        0 => listed,
        more => format!("{listed}, and {more} more"),
    }
}
