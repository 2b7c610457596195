//! Collects the outcomes of a sweep, groups equal failures, and writes them as text, JSON and JUnit XML.

use std::collections::BTreeMap;
use std::time::{Duration, Instant, UNIX_EPOCH};

use serde::Serialize;

use crate::base::text::{clean, format_count};
use crate::cli::args::GlobalArgs;
use crate::cli::error::CliError;
use crate::cli::out;
use crate::cli::report::{self, BROKEN, INTERRUPTED, UNKNOWN, repeat_line};
use crate::cli::sweep::Sweep;
use crate::cli::sweep::limits::Limits;
use crate::front::views::chaos::RunPage;
use crate::front::views::junit::{self, TestCase};
use crate::front::views::page::Tone;
use crate::model::wire::triggers::{ClientRequest, Moment, RequestFault};
use crate::trials::harness::recorded_run::RecordedRun;
use crate::trials::sweep::point::Point;
use crate::trials::sweep::run::{FaultedRun, Signature};
use crate::trials::sweep::runner::{Baseline, Outcome};
use crate::trials::sweep::traffic::Traffic;

/// The text lists so many points of a group, and so many groups. JSON and JUnit have all points.
const MAX_LISTED: usize = 10;

pub(super) struct Report<'a> {
    args: &'a Sweep,
    requests: Vec<ClientRequest>,
    traffic: Traffic,
    limits: Limits,
    absence: Duration,
    limit: Duration,
    planned: usize,
    began: Instant,
    points: BTreeMap<Point, PointReport>,
    groups: Vec<Group>,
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
    /// What happened, or why the point was not reached.
    what: String,
    duration_ms: u64,
    #[serde(skip)]
    output: Vec<String>,
}

#[derive(Serialize)]
struct Failure {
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
    failures: &'a [Failure],
}

impl<'a> Report<'a> {
    pub(super) fn new(args: &'a Sweep, baseline: &Baseline, planned: usize) -> Report<'a> {
        Report {
            args,
            requests: baseline
                .run
                .requests
                .iter()
                .map(|logged| logged.request.clone())
                .collect(),
            traffic: Traffic::of(&baseline.run.requests),
            limits: Limits::of(args, baseline),
            absence: baseline.absence,
            limit: baseline.limit,
            planned,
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
            what,
            duration_ms: run.map_or(0, |run| run.took.as_millis() as u64),
            output: run
                .filter(|_| verdict == Verdict::Failed)
                .map(|run| run.output.clone())
                .unwrap_or_default(),
        };
        self.points.insert(point, report);
        if let (Outcome::Reached(faulted), Verdict::Failed) = (outcome, verdict) {
            self.group(*faulted);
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
        self.groups.sort_by_key(|group| group.first.point);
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
                what: first.sentence(),
                points: points.iter().map(Point::to_string).collect(),
                output: first.run.output.clone(),
                page: page.and_then(|page| page.map_err(|error| written.push(Err(error))).ok()),
                repeat: self.args.repeat_command(first.point),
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
            failures: &failures,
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
            repeat_command: &self.args.repeat_command(faulted.point),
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
        for failure in failures.iter().take(MAX_LISTED) {
            lines.extend([String::new(), format!("✗ {}", failure.what)]);
            lines.extend(failure.output.iter().map(|line| format!("    {line}")));
            if failure.points.len() > 1 {
                lines.push(format!("  also:  {}", shortened(&failure.points[1..])));
            }
            lines.extend(failure.page.iter().map(|page| format!("  page:  {page}")));
            lines.push(repeat_line(&failure.repeat));
        }
        if let more @ 1.. = failures.len().saturating_sub(MAX_LISTED) {
            lines.extend([
                String::new(),
                format!("… and {more} more kinds of failure, which --json lists"),
            ]);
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
                repeat_line(&self.args.repeat_command(*point))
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

fn shortened(points: &[String]) -> String {
    let listed = points[..points.len().min(MAX_LISTED)].join(", ");
    match points.len().saturating_sub(MAX_LISTED) {
        0 => listed,
        more => format!("{listed}, and {more} more"),
    }
}
