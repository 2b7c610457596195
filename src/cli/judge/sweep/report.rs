//! Collects the outcomes of a sweep, groups equal failures, and writes them as text, JSON and JUnit XML.

use std::collections::BTreeMap;
use std::time::{Duration, Instant, UNIX_EPOCH};

use serde::Serialize;

use crate::base::text::{clean, format_count};
use crate::cli::judge::sweep::Sweep;
use crate::cli::judge::sweep::limits::Limits;
use crate::cli::judge::sweep::selection::Selection;
use crate::cli::shared::command_line::format_duration;
use crate::cli::shared::report::{BROKEN, INTERRUPTED, UNKNOWN, repeat_line};
use crate::cli::shared::{CliError, GlobalArgs, out, report};
use crate::front::views::chaos::RunPage;
use crate::front::views::junit::{self, TestCase};
use crate::front::views::page::Tone;
use crate::hosts::launch::Launch;
use crate::model::wire::triggers::{ClientRequest, Moment, RequestFault};
use crate::trials::harness::recorded_run::RecordedRun;
use crate::trials::sweep::point::Point;
use crate::trials::sweep::run::{FailureKind, FaultedRun, Signature};
use crate::trials::sweep::runner::{Baseline, Outcome};
use crate::trials::sweep::traffic::Traffic;

/// The text lists so many points of a group, and so many groups. JSON and JUnit have all points.
const MAX_LISTED: usize = 10;

pub(super) struct Report<'a> {
    args: &'a Sweep,
    launch: Launch,
    requests: Vec<ClientRequest>,
    traffic: Traffic,
    limits: Limits,
    absence: Duration,
    limit: Duration,
    planned: usize,
    /// How many points the sweep does not try.
    left_out: usize,
    /// The runs that succeeded although a request took effect twice, by the shape of that request.
    warnings: BTreeMap<u64, Warning>,
    began: Instant,
    points: BTreeMap<Point, PointReport>,
    groups: Vec<Group>,
}

#[derive(Serialize)]
struct Warning {
    what: String,
    points: Vec<String>,
    repeat: String,
}

/// Equal failures. Only the run at the first point is kept.
struct Group {
    signature: Signature,
    first: FaultedRun,
    points: Vec<Point>,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Verdict {
    Passed,
    Failed,
    Unknown,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct PointReport {
    id: String,
    request: usize,
    at: Moment,
    fault: RequestFault,
    verdict: Verdict,
    /// Null unless it failed.
    kind: Option<FailureKind>,
    /// What happened, or why the point was not reached.
    what: String,
    duration_ms: u64,
    #[serde(skip)]
    output: Vec<String>,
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
    requests: &'a [ClientRequest],
    #[serde(flatten)]
    traffic: &'a Traffic,
    #[serde(flatten)]
    limits: &'a Limits,
    points: Vec<&'a PointReport>,
    left_out: usize,
    failures: &'a [Failure],
    warnings: Vec<&'a Warning>,
}

impl<'a> Report<'a> {
    pub(super) fn new(
        args: &'a Sweep,
        launch: &Launch,
        baseline: &Baseline,
        selection: &Selection,
    ) -> Report<'a> {
        let mut limits = Limits::of(args, launch, baseline);
        limits.notes.extend(selection.note.clone());
        if selection
            .points
            .iter()
            .any(|point| point.ends_in_reset(baseline))
        {
            limits.notes.push(format!(
                "a drop at PostgreSQL ended with a reset after {}, as by a keepalive; to see whether the client has a timeout of its own, let --for exceed --timeout",
                format_duration(baseline.absence)
            ));
        }
        Report {
            args,
            launch: launch.clone(),
            left_out: selection.left_out,
            warnings: BTreeMap::new(),
            requests: baseline
                .run
                .requests
                .iter()
                .map(|logged| logged.request.clone())
                .collect(),
            traffic: Traffic::of(&baseline.run.requests),
            limits,
            absence: baseline.absence,
            limit: baseline.limit,
            planned: selection.points.len(),
            began: Instant::now(),
            points: BTreeMap::new(),
            groups: Vec::new(),
        }
    }

    pub(super) fn add(&mut self, outcome: Outcome) {
        let (point, verdict, what, run) = match &outcome {
            Outcome::NotReached(point, why) => (*point, Verdict::Unknown, why.clone(), None),
            Outcome::Reached(faulted) => {
                let verdict = if faulted.run.ending.is_success() {
                    Verdict::Passed
                } else {
                    Verdict::Failed
                };
                (
                    faulted.point,
                    verdict,
                    faulted.sentence(),
                    Some(&faulted.run),
                )
            }
        };
        let report = PointReport {
            id: point.to_string(),
            request: point.request,
            at: point.at,
            fault: point.fault,
            verdict,
            kind: match &outcome {
                Outcome::Reached(faulted) if verdict == Verdict::Failed => Some(faulted.kind()),
                _ => None,
            },
            what,
            duration_ms: run.map_or(0, |run| run.took.as_millis() as u64),
            output: run
                .filter(|_| verdict == Verdict::Failed)
                .map(|run| run.output.clone())
                .unwrap_or_default(),
        };
        self.points.insert(point, report);
        match outcome {
            Outcome::Reached(faulted) if verdict == Verdict::Failed => self.group(*faulted),
            Outcome::Reached(faulted) => self.warn_of_repeat(&faulted),
            Outcome::NotReached(..) => {}
        }
    }

    fn warn_of_repeat(&mut self, faulted: &FaultedRun) {
        let Some(doubled) = faulted.doubled() else {
            return;
        };
        let warning = self
            .warnings
            .entry(doubled.shape())
            .or_insert_with(|| Warning {
                what: faulted.sentence(),
                points: Vec::new(),
                repeat: self.args.repeat_command(&self.launch, faulted.point),
            });
        warning.points.push(faulted.point.to_string());
    }

    /// Takes `count` points out of the plan, for the reason in `doubt`.
    pub(super) fn leave_out(&mut self, count: usize, doubt: String) {
        (self.planned, self.left_out) = (self.planned - count, self.left_out + count);
        if !self.limits.doubts.contains(&doubt) {
            self.limits.doubts.push(doubt);
        }
    }

    /// Takes the remaining points out of the plan, if there are any.
    pub(super) fn stop(&mut self, why: String) {
        if let count @ 1.. = self.planned - self.points.len() {
            self.leave_out(
                count,
                format!(
                    "{} not tried: {why}",
                    format_count(count, "point was", "points were")
                ),
            );
        }
    }

    fn group(&mut self, faulted: FaultedRun) {
        let (signature, point) = (faulted.signature(), faulted.point);
        match self
            .groups
            .iter_mut()
            .find(|group| group.signature == signature)
        {
            Some(group) => {
                group.points.push(point);
                if point < group.first.point {
                    group.first = faulted;
                }
            }
            None => self.groups.push(Group {
                signature,
                first: faulted,
                points: vec![point],
            }),
        }
    }

    fn with(&self, verdict: Verdict) -> impl Iterator<Item = &PointReport> {
        self.points
            .values()
            .filter(move |point| point.verdict == verdict)
    }

    pub(super) fn summary_line(&self) -> String {
        let failed: usize = self.groups.iter().map(|group| group.points.len()).sum();
        format!(
            "{} of {} points, {failed} failed",
            self.points.len(),
            self.planned
        )
    }

    fn is_interrupted(&self) -> bool {
        self.points.len() < self.planned
    }

    fn verdict(&self) -> (Verdict, u8) {
        if !self.groups.is_empty() {
            (Verdict::Failed, BROKEN)
        } else if self.is_interrupted() {
            (Verdict::Unknown, INTERRUPTED)
        } else if self.with(Verdict::Unknown).next().is_some() || !self.limits.doubts.is_empty() {
            (Verdict::Unknown, UNKNOWN)
        } else {
            (Verdict::Passed, 0)
        }
    }

    pub(super) fn finish(mut self, global: &GlobalArgs) -> Result<(), CliError> {
        self.groups.iter_mut().for_each(|group| group.points.sort());
        self.groups
            .sort_by_key(|group| (group.first.kind(), group.first.point));
        let mut written = Vec::new();
        let mut failures = Vec::new();
        for Group { first, points, .. } in &self.groups {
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
                repeat: self.args.repeat_command(&self.launch, first.point),
            });
        }
        written.extend(
            self.args
                .junit
                .as_ref()
                .map(|file| out::write(file, &self.junit())),
        );
        let (verdict, exit) = self.verdict();
        let summary = Summary {
            verdict,
            interrupted: self.is_interrupted(),
            seed: self.args.sample.map(|_| self.args.seed),
            for_ms: self.absence.as_millis() as u64,
            timeout_ms: self.limit.as_millis() as u64,
            duration_ms: self.began.elapsed().as_millis() as u64,
            requests: &self.requests,
            traffic: &self.traffic,
            limits: &self.limits,
            points: self.points.values().collect(),
            left_out: self.left_out,
            failures: &failures,
            warnings: self.warnings.values().collect(),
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
            repeat_command: &self.args.repeat_command(&self.launch, faulted.point),
        };
        Some(page.saved_at(faulted.run.recording.clone()?, Some(0)))
    }

    fn headline(&self) -> String {
        let count = |verdict| self.with(verdict).count();
        let tried = format!(
            "{} ({}{})",
            format_count(self.planned, "point", "points"),
            format_count(self.requests.len(), "request", "requests"),
            self.args.sample.map_or(String::new(), |_| format!(
                ", sampled with seed {}",
                self.args.seed
            )),
        );
        let interrupted = if self.is_interrupted() {
            "; the sweep was interrupted"
        } else {
            ""
        };
        match self.verdict().0 {
            Verdict::Passed => format!(
                "PASSED: the command succeeded at {} of {tried}",
                self.planned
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
        let mut lines = vec![self.headline(), format!("  saw:   {}", self.traffic)];
        lines.extend(
            self.limits
                .notes
                .iter()
                .map(|note| format!("  note:  {note}")),
        );
        lines.extend(
            self.limits
                .doubts
                .iter()
                .map(|doubt| format!("  doubt: {doubt}")),
        );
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
        for point in self.with(Verdict::Unknown) {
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
        lines
            .iter()
            .map(|line| clean(line))
            .collect::<Vec<_>>()
            .join("\n")
    }

    fn failure_lines(&self, failures: &[Failure]) -> Vec<String> {
        let mut lines = Vec::new();
        for of_kind in failures.chunk_by(|one, other| one.kind == other.kind) {
            let kind = of_kind[0].kind;
            let count = self
                .points
                .values()
                .filter(|point| point.kind == Some(kind))
                .count();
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
        let count: usize = self
            .warnings
            .values()
            .map(|warning| warning.points.len())
            .sum();
        let mut lines = Vec::new();
        if count > 0 {
            let points = format_count(count, "point", "points");
            lines.extend([String::new(), format!("Warning: at {points}, the command succeeded, but a repeated request took effect twice:")]);
        }
        for warning in self.warnings.values().take(MAX_LISTED) {
            lines.extend([String::new(), format!("! {}", warning.what)]);
            lines.extend(also(&warning.points));
            lines.push(repeat_line(&warning.repeat));
        }
        lines
    }

    fn junit(&self) -> String {
        let case = |(point, report): (&Point, &PointReport)| TestCase {
            name: format!("{point} {}", self.requests[point.request - 1]),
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
                repeat_line(&self.args.repeat_command(&self.launch, *point))
            ),
        };
        let mut cases: Vec<TestCase> = self.points.iter().map(case).collect();
        // A CI service would otherwise show a sweep that was cut short as a success.
        let interrupted = self
            .is_interrupted()
            .then(|| "the sweep was interrupted".to_owned());
        let doubts = interrupted
            .into_iter()
            .chain(self.limits.doubts.iter().cloned());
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
