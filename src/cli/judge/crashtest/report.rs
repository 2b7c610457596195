//! Writes the result of a crash test as JSON and JUnit XML. `text` has the form for people.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Serialize;

use crate::base::shell;
use crate::base::text::join;
use crate::cli::judge::crashtest::Crashtest;
use crate::cli::shared::ending::{self, outcome_of};
use crate::cli::shared::report::repeat_line;
use crate::external::crashtest::Setup;
use crate::external::crashtest::baseline::Baseline;
use crate::external::crashtest::comparison::Extent;
use crate::external::crashtest::comparison::difference::{Difference, Kind};
use crate::external::crashtest::faults::Story;
use crate::external::crashtest::point::{CommandFault, Point, Shard};
use crate::external::crashtest::result::{CrashtestResult, Finding, Outcome};
use crate::external::sweep::limits::Limits;
use crate::external::sweep::result::Verdict;
use crate::front::views::junit::TestCase;
use crate::model::wire::triggers::ClientRequest;

pub(super) struct Report<'a> {
    pub(super) args: &'a Crashtest,
    pub(super) setup: &'a Setup<'a>,
    pub(super) baseline: &'a Baseline<'a>,
    pub(super) result: CrashtestResult,
    pub(super) took: Duration,
}

#[derive(Serialize)]
pub(super) struct Failure<'a> {
    kind: &'static str,
    pub(super) what: String,
    pub(super) differences: &'a [Difference],
    pub(super) output: Vec<String>,
    pub(super) points: Vec<String>,
    /// The data in which the other points of this entry differ.
    #[serde(rename = "alsoIn")]
    pub(super) also_in: BTreeSet<String>,
    /// The options that leave these differences out.
    pub(super) ignore: Option<String>,
    pub(super) repeat: String,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct PointSummary {
    id: String,
    request: usize,
    fault: CommandFault,
    verdict: Verdict,
    kind: Option<&'static str>,
    what: String,
    duration_ms: u64,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Summary<'a> {
    verdict: Verdict,
    interrupted: bool,
    timeout_ms: u64,
    duration_ms: u64,
    requests: Vec<&'a ClientRequest>,
    commits: usize,
    #[serde(flatten)]
    limits: &'a Limits,
    /// `None` with `--check`.
    pub(super) compared: Option<Extent>,
    pub(super) compared_roughly: BTreeSet<String>,
    pub(super) not_compared: Vec<String>,
    pub(super) not_covered: Vec<&'static str>,
    shard: Option<Shard>,
    accepted: usize,
    points: Vec<PointSummary>,
    left_out: usize,
    pub(super) failures: Vec<Failure<'a>>,
    pub(super) hints: Vec<&'static str>,
}

impl Report<'_> {
    pub(super) fn summary(&self) -> ending::Summary {
        let (result, groups) = (&self.result, self.result.groups(&self.baseline.trace));
        let comparison = self.baseline.comparison.borrow();
        let [reduced, uncompared] = comparison.reduced_and_uncompared();
        let overlaps = result
            .points
            .keys()
            .any(|it| it.fault == CommandFault::Overlap);
        let summary = Summary {
            verdict: result.verdict(),
            interrupted: result.is_interrupted,
            timeout_ms: self.baseline.limit.as_millis() as u64,
            duration_ms: self.took.as_millis() as u64,
            requests: self
                .baseline
                .trace
                .steps
                .iter()
                .map(|it| &it.logged.request)
                .collect(),
            commits: self.baseline.plan.commits,
            limits: &result.limits,
            compared: self.setup.check.is_none().then(|| comparison.extent()),
            compared_roughly: reduced,
            not_compared: self.not_compared(uncompared),
            not_covered: [
                overlaps.then_some("races inside one request"),
                self.setup
                    .stops_when_listening
                    .then_some("what the command does after it has opened its port"),
            ]
            .into_iter()
            .flatten()
            .collect(),
            shard: self.setup.scope.shard,
            accepted: result.count_accepted(),
            points: result
                .points
                .iter()
                .map(|(point, (outcome, took))| self.point(*point, outcome, *took))
                .collect(),
            left_out: result.planned - result.points.len(),
            failures: groups
                .iter()
                .map(|(story, finding, points)| self.failure(story, finding, points))
                .collect(),
            hints: self.hints(),
        };
        let text = self.text(&summary);
        ending::Summary {
            cases: self.cases(),
            ..ending::Summary::new(result.verdict(), result.is_interrupted, text, &summary)
        }
    }

    fn fault(&self, point: Point) -> String {
        let request = &self.baseline.trace.steps[point.request - 1].logged.request;
        let what = match point.fault {
            CommandFault::Crash => "the command was killed after",
            CommandFault::Overlap => "a second copy ran after",
            CommandFault::Cancel => "we cancelled",
        };
        format!("{what} request {}, {request}", point.request)
    }

    fn point(&self, point: Point, outcome: &Outcome, took: Duration) -> PointSummary {
        let (kind, what) = match outcome {
            Outcome::Accepted(what, _) => (
                None,
                format!("{}; {what}; --accept matches that", self.fault(point)),
            ),
            Outcome::Passed(..) => (None, format!("{}; the data was right", self.fault(point))),
            Outcome::Found(story, finding) => (
                Some(finding.kind()),
                self.failure(story, finding, &[point]).what,
            ),
            Outcome::Unknown(why) => (None, why.clone()),
        };
        let (id, duration_ms) = (point.to_string(), took.as_millis() as u64);
        PointSummary {
            id,
            request: point.request,
            fault: point.fault,
            verdict: outcome.verdict(),
            kind,
            what,
            duration_ms,
        }
    }

    fn failure<'a>(&self, story: &Story, finding: &'a Finding, points: &[Point]) -> Failure<'a> {
        let patterns = finding
            .differences()
            .iter()
            .map(|it| &it.pattern)
            .filter(|it| !it.is_empty());
        let options = BTreeSet::from_iter(patterns.map(|it| shell::option("ignore", it)));
        let of_point = |point| match self.result.points.get(point) {
            Some((Outcome::Found(_, it), _)) => it.differences(),
            _ => &[],
        };
        let places =
            |all: &[Difference]| BTreeSet::from_iter(all.iter().map(|it| it.pattern.clone()));
        let all = BTreeSet::from_iter(points.iter().map(of_point).flat_map(places));
        Failure {
            also_in: &all - &places(finding.differences()),
            kind: finding.kind(),
            what: format!(
                "{}; {}",
                self.fault(points[0]),
                finding.sentence(points[0].fault, story, self.setup.settle)
            ),
            differences: finding.differences(),
            output: finding.output(story),
            points: points.iter().map(Point::to_string).collect(),
            ignore: (!options.is_empty()).then(|| join(&options, " ")),
            repeat: self.args.repeat_command(self.setup, points[0]),
        }
    }

    fn not_compared(&self, varying: BTreeSet<String>) -> Vec<String> {
        if self.setup.check.is_some() {
            return Vec::new();
        }
        let mut names = Vec::from_iter(varying);
        let seen = self.setup.filter.seen.borrow();
        names.extend(seen.expiring.iter().map(|key| format!("{key} (expires)")));
        for (library, patterns) in &seen.libraries {
            names.extend(
                patterns
                    .iter()
                    .map(|it| format!("{it} (records of {library})")),
            );
        }
        names.extend(self.args.ignore.iter().map(|it| format!("{it} (--ignore)")));
        names.extend(
            (!self.args.only.is_empty())
                .then(|| format!("all but {} (--only)", self.args.only.join(" and "))),
        );
        names
    }

    fn hints(&self) -> Vec<&'static str> {
        let is_cancel = |point: &Point| point.fault == CommandFault::Cancel;
        let has = |kind| {
            let mut others = self
                .result
                .findings()
                .filter(|(point, ..)| !is_cancel(point));
            others.any(|(.., it)| it.differences().iter().any(|it| it.kind == kind))
        };
        let cancel = "an interrupted CREATE INDEX CONCURRENTLY leaves an invalid index, which IF NOT EXISTS takes for a finished one; drop such an index before you create it";
        let missing = match self.setup.settle {
            None => {
                "the missing work may still be done after a lease or a lock expires; to wait for that, add --settle 10s"
            }
            Some(_) => {
                "the missing work may still be done after a longer lease expires; shorten the lease for this test, or raise --settle"
            }
        };
        let job = "if this is a job of a queue: a queue may deliver a job twice, so the job must be idempotent (a second run changes nothing)";
        let migration = "if this is a migration: make the change and its record in one transaction, and take a lock before you check that record";
        let is_worker = self.setup.settle.or(self.setup.idle).is_some();
        // A command that changes the schema is most likely a migration. One that changes only data may be either.
        let may_be_worker = is_worker || !self.baseline.trace.changes_schema();
        let is_repeated = has(Kind::Twice) || has(Kind::Differs);
        let hints = [
            (
                self.result.findings().any(|(point, ..)| is_cancel(&point)),
                cancel,
            ),
            (has(Kind::Missing) && may_be_worker, missing),
            (is_repeated && !is_worker, migration),
            (is_repeated && may_be_worker, job),
        ];
        hints
            .into_iter()
            .filter_map(|(applies, hint)| applies.then_some(hint))
            .collect()
    }

    fn cases(&self) -> Vec<TestCase> {
        let case = |(point, (outcome, took)): (&Point, &(Outcome, Duration))| {
            let mut details = match outcome {
                Outcome::Found(story, finding) => {
                    self.failure(story, finding, &[*point]).evidence()
                }
                _ => Vec::new(),
            };
            if outcome.verdict() != Verdict::Passed {
                details.push(repeat_line(&self.args.repeat_command(self.setup, *point)));
            }
            TestCase {
                name: format!("{point} {}", self.fault(*point)),
                took: *took,
                outcome: outcome_of(outcome.verdict()),
                message: self.point(*point, outcome, *took).what,
                details: details.join("\n"),
            }
        };
        // A CI service would otherwise show a crash test that was cut short as a success.
        let interrupted = self
            .result
            .is_interrupted
            .then(|| "the crash test was interrupted".to_owned());
        let doubts = interrupted
            .into_iter()
            .chain(self.result.limits.doubts.iter().cloned());
        let cases = self
            .result
            .points
            .iter()
            .map(case)
            .chain(doubts.map(|it| TestCase::error("all points", it)));
        cases.collect()
    }
}
