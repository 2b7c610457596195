//! Writes the result of a sweep as JSON, JUnit XML and pages. `text` has the form for people.

use std::time::{Duration, UNIX_EPOCH};

use serde::Serialize;

use crate::cli::judge::sweep::Sweep;
use crate::cli::shared::ending::{self, outcome_of};
use crate::cli::shared::out;
use crate::cli::shared::report::{MAX_LISTED, repeat_line};
use crate::external::launch::Launch;
use crate::external::points::point::Point;
use crate::external::points::baseline::Baseline;
use crate::external::points::traffic::Traffic;
use crate::external::sweep::faulted::{FailureKind, FaultedRun};
use crate::external::sweep::limits::Limits;
use crate::external::sweep::result::{Group, PointResult, SweepResult, Verdict};
use crate::front::views::chaos::RunPage;
use crate::front::views::junit::{self, TestCase};
use crate::front::views::page::Tone;
use crate::model::wire::triggers::{ClientRequest, Moment, RequestFault};
use crate::trials::harness::recorded_run::RecordedRun;

pub(super) struct Report<'a> {
    pub(super) args: &'a Sweep,
    pub(super) launch: &'a Launch,
    pub(super) baseline: &'a Baseline,
    pub(super) result: SweepResult,
    pub(super) took: Duration,
}

#[derive(Serialize)]
pub(super) struct Warning {
    pub(super) what: String,
    pub(super) points: Vec<String>,
    pub(super) repeat: String,
}

#[derive(Serialize)]
pub(super) struct Failure {
    #[serde(skip)]
    pub(super) rank: FailureKind,
    kind: &'static str,
    folded: bool,
    pub(super) what: String,
    pub(super) error: String,
    pub(super) points: Vec<String>,
    pub(super) output: Vec<String>,
    pub(super) page: Option<String>,
    pub(super) repeat: String,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct PointSummary<'a> {
    id: String,
    request: usize,
    at: Moment,
    fault: RequestFault,
    verdict: Verdict,
    kind: Option<&'static str>,
    folded: bool,
    what: &'a str,
    duration_ms: u64,
}

impl<'a> PointSummary<'a> {
    fn new((point, result): (&Point, &'a PointResult)) -> PointSummary<'a> {
        PointSummary {
            id: point.to_string(),
            request: point.request,
            at: point.at,
            fault: point.fault,
            verdict: result.verdict,
            kind: result.kind().map(released_kind),
            folded: result.kind() == Some(FailureKind::GaveUp),
            what: &result.what,
            duration_ms: result.took.as_millis() as u64,
        }
    }
}

/// The JSON has three kinds, and `folded` tells the errors apart.
fn released_kind(kind: FailureKind) -> &'static str {
    match kind {
        FailureKind::Repeated | FailureKind::MayHaveRepeated => "repeated",
        FailureKind::Hung => "hung",
        FailureKind::Assertion | FailureKind::OtherError | FailureKind::GaveUp => "gave-up",
    }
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
    points: Vec<PointSummary<'a>>,
    left_out: usize,
    gave_up: usize,
    failures: &'a [Failure],
    warnings: Vec<Warning>,
}

impl Report<'_> {
    pub(super) fn warning(&self, points: &[Point]) -> Warning {
        Warning {
            what: self.result.points[&points[0]].what.clone(),
            points: points.iter().map(Point::to_string).collect(),
            repeat: self.args.repeat_command(self.launch, points[0]),
        }
    }

    pub(super) fn summary(&self) -> ending::Summary {
        let requests = &self.baseline.run.requests;
        let mut errors = Vec::new();
        let mut failures = Vec::new();
        for Group { first, points, .. } in &self.result.failures {
            let name = format!("sweep-{}", first.point).replace(':', "-");
            let is_allowed = self.result.points[&first.point].verdict == Verdict::Passed;
            let page = (failures.len() < MAX_LISTED && !is_allowed)
                .then(|| self.page(first))
                .flatten();
            let page =
                page.map(|page| out::write_new_page(self.args.pages.as_deref(), &name, &page));
            failures.push(Failure {
                rank: first.kind(),
                kind: released_kind(first.kind()),
                folded: first.kind() == FailureKind::GaveUp,
                what: first.sentence(),
                error: first.run.error.line.clone(),
                points: points.iter().map(Point::to_string).collect(),
                output: first.run.error.excerpt.clone(),
                page: page.and_then(|page| page.map_err(|error| errors.push(error)).ok()),
                repeat: self.args.repeat_command(self.launch, first.point),
            });
        }
        let verdict = self.result.verdict();
        // Points that may give up are no failures. Their entry is the last one.
        let gave_up = self.result.count_kind(FailureKind::GaveUp);
        let failed = failures.len() - usize::from(self.result.allows_giving_up && gave_up > 0);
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
            points: self.result.points.iter().map(PointSummary::new).collect(),
            left_out: self.result.left_out,
            gave_up,
            failures: &failures[..failed],
            warnings: Vec::from_iter(self.result.warnings.values().map(|it| self.warning(it))),
        };
        ending::Summary {
            cases: self.cases(),
            errors,
            ..ending::Summary::new(verdict, summary.interrupted, self.text(&failures), &summary)
        }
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
            measured: faulted.run.error.excerpt.join("\n"),
            repeat_command: &self.args.repeat_command(self.launch, faulted.point),
        };
        Some(page.saved_at(faulted.run.recording.clone()?, Some(0)))
    }

    fn cases(&self) -> Vec<TestCase> {
        let case = |(point, report): (&Point, &PointResult)| {
            let is_warned = self.result.warnings.values().any(|it| it.contains(point));
            let again = || repeat_line(&self.args.repeat_command(self.launch, *point));
            TestCase {
                name: format!("{point} {}", point.planned(&self.baseline.run.requests)),
                took: report.took,
                outcome: match report.verdict {
                    Verdict::Passed if report.failure.is_some() => junit::Outcome::Skipped,
                    verdict => outcome_of(verdict),
                },
                message: report.what.clone(),
                details: match &report.failure {
                    Some((_, error)) => format!("{}\n{}", error.excerpt.join("\n"), again()),
                    None if is_warned => format!("warning: {}\n{}", report.what, again()),
                    None if report.verdict == Verdict::Passed => String::new(),
                    None => again(),
                },
            }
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
        cases.extend(doubts.map(|it| TestCase::error("all points", it)));
        cases
    }
}
