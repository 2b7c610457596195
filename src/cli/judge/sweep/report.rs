//! Writes the result of a sweep as JSON, JUnit XML and pages. `text` has the form for people.

use std::time::{Duration, UNIX_EPOCH};

use serde::Serialize;

use crate::cli::judge::sweep::Sweep;
use crate::cli::shared::ending;
use crate::cli::shared::report::{MAX_LISTED, repeat_line};
use crate::cli::shared::{CliError, out};
use crate::external::launch::Launch;
use crate::external::points::baseline::Baseline;
use crate::external::points::point::Point;
use crate::external::points::traffic::Traffic;
use crate::external::sweep::faulted::{FailureKind, FaultedRun};
use crate::external::sweep::limits::Limits;
use crate::external::sweep::result::{Group, PointResult, SweepResult};
use crate::front::views::chaos::RunPage;
use crate::model::wire::triggers::{ClientRequest, Moment, RequestFault};
use crate::trials::harness::recorded_run::RecordedRun;
use crate::trials::record::{Case, Verdict};

pub(super) struct Report<'a> {
    pub(super) args: &'a Sweep,
    pub(super) launch: &'a Launch,
    pub(super) baseline: &'a Baseline,
    pub(super) result: SweepResult,
    pub(super) took: Duration,
}

/// The points at which the command succeeded, although it may have doubled one write.
#[derive(Serialize)]
pub(super) struct Warning {
    pub(super) what: String,
    pub(super) points: Vec<String>,
    pub(super) repeat: String,
}

/// A group of equal failures.
#[derive(Serialize)]
pub(super) struct Failure {
    #[serde(skip)]
    pub(super) rank: FailureKind,
    /// The verdict of its points.
    #[serde(skip)]
    pub(super) verdict: Verdict,
    kind: &'static str,
    /// Whether the command only gave up. All such points are folded into this one entry.
    folded: bool,
    pub(super) what: String,
    pub(super) error: String,
    pub(super) points: Vec<String>,
    pub(super) output: Vec<String>,
    /// The path of its HTML page.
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
            kind: result.kind().map(json_kind),
            folded: result.kind() == Some(FailureKind::GaveUp),
            what: &result.what,
            duration_ms: result.took.as_millis() as u64,
        }
    }
}

/// The JSON has only three kinds. Its field `folded` tells a connection error from the other errors.
fn json_kind(kind: FailureKind) -> &'static str {
    match kind {
        FailureKind::Repeated | FailureKind::MayHaveRepeated => "repeated",
        FailureKind::Hung => "hung",
        FailureKind::Assertion
        | FailureKind::OtherError
        | FailureKind::WentOn
        | FailureKind::GaveUp => "gave-up",
    }
}

/// What `--json` prints.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Summary<'a> {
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
    failures: Vec<&'a Failure>,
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

    /// Writes the pages of the failures, and returns all other forms of the report.
    pub(super) fn summary(&self) -> ending::Summary {
        let mut failures = Vec::new();
        let mut errors = Vec::new();
        for (position, group) in self.result.failures.iter().enumerate() {
            let mut failure = self.failure(group);
            if position < MAX_LISTED {
                match self.write_page(&group.first) {
                    Ok(path) => failure.page = path,
                    Err(error) => errors.push(error),
                }
            }
            failures.push(failure);
        }

        let mut record = self.result.record(|point, result| self.case(point, result));
        self.explain(&mut record, &failures);

        let text = self.text(&failures, record.verdict());
        ending::Summary {
            errors,
            ..ending::Summary::new("all points".to_owned(), record, text, &self.json(&failures))
        }
    }

    fn failure(&self, group: &Group) -> Failure {
        let Group { first, points, .. } = group;
        let kind = first.kind();

        Failure {
            rank: kind,
            verdict: self.result.verdict_of(group),
            kind: json_kind(kind),
            folded: kind == FailureKind::GaveUp,
            what: first.sentence(),
            error: first.run.error.line.clone(),
            points: points.iter().map(Point::to_string).collect(),
            output: first.run.error.excerpt.clone(),
            page: None,
            repeat: self.args.repeat_command(self.launch, first.point),
        }
    }

    fn json<'a>(&'a self, failures: &'a [Failure]) -> Summary<'a> {
        let result = &self.result;
        let requests = &self.baseline.run.requests;

        let mut failures = Vec::from_iter(failures);
        failures.retain(|failure| failure.verdict == Verdict::Failed);

        Summary {
            interrupted: result.is_interrupted(),
            seed: self.args.sample.is_some().then_some(self.args.seed),
            for_ms: self.baseline.absence.as_millis() as u64,
            timeout_ms: self.baseline.limit.as_millis() as u64,
            duration_ms: self.took.as_millis() as u64,
            requests: requests.iter().map(|logged| &logged.request).collect(),
            traffic: Traffic::of(requests),
            limits: &result.limits,
            points: result.points.iter().map(PointSummary::new).collect(),
            left_out: result.left_out,
            gave_up: result.count_kind(FailureKind::GaveUp),
            failures,
            warnings: result
                .warnings
                .values()
                .map(|points| self.warning(points))
                .collect(),
        }
    }

    /// Returns the path of the page. Only a failed point with a recording gets one.
    fn write_page(&self, faulted: &FaultedRun) -> Result<Option<String>, CliError> {
        if self.result.points[&faulted.point].verdict != Verdict::Failed {
            return Ok(None);
        }
        let Some(page) = self.page(faulted) else {
            return Ok(None);
        };

        let name = format!("sweep-{}", faulted.point).replace(':', "-");
        out::write_new_page(self.args.pages.as_deref(), &name, &page).map(Some)
    }

    /// Returns a page that opens at the fault.
    fn page(&self, faulted: &FaultedRun) -> Option<String> {
        let fired_at = faulted
            .fired_at
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        let page = RunPage {
            name: &format!("sweep, point {}", faulted.point),
            verdict: Verdict::Failed,
            reason: &faulted.sentence(),
            facts: Vec::new(),
            why: Vec::new(),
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
        Some(page.saved(faulted.run.recording.clone()?, Some(0)))
    }

    fn case(&self, point: Point, result: &PointResult) -> Case {
        let is_warned = self
            .result
            .warnings
            .values()
            .any(|points| points.contains(&point));
        let again = || repeat_line(&self.args.repeat_command(self.launch, point));
        let details = match &result.failure {
            Some(failure) => format!("{}\n{}", failure.error.excerpt.join("\n"), again()),
            None if is_warned => format!("warning: {}\n{}", result.what, again()),
            None if result.verdict == Verdict::Passed => String::new(),
            None => again(),
        };

        Case {
            name: format!("{point} {}", point.planned(&self.baseline.run.requests)),
            took: result.took,
            details,
        }
    }
}
