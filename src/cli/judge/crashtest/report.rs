//! Writes the result of a crash test as JSON and JUnit XML.
//!
//! The [`Summary`] is the JSON. `text` makes the form for people from it, so that both say the same. JUnit gets one
//! test case for each point.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Serialize;

use crate::base::shell;
use crate::base::text::join;
use crate::cli::judge::crashtest::Crashtest;
use crate::cli::judge::crashtest::hints::{CommandKind, hints};
use crate::cli::shared::ending;
use crate::cli::shared::report::repeat_line;
use crate::external::crashtest::Setup;
use crate::external::crashtest::baseline::Baseline;
use crate::external::crashtest::comparison::Extent;
use crate::external::crashtest::comparison::difference::Difference;
use crate::external::crashtest::finding::Finding;
use crate::external::crashtest::outcome::Outcome;
use crate::external::crashtest::point::{CommandFault, Point, Shard};
use crate::external::crashtest::result::{CrashtestResult, FoundAt, Tried};
use crate::external::sweep::limits::Limits;
use crate::model::wire::triggers::ClientRequest;
use crate::trials::record::{Case, Verdict};

pub(super) struct Report<'a> {
    pub(super) args: &'a Crashtest,
    pub(super) setup: &'a Setup<'a>,
    pub(super) baseline: &'a Baseline<'a>,
    pub(super) result: CrashtestResult,
    pub(super) took: Duration,
}

/// A group of findings with one cause. All but `points` and `also_in` describe the first of them.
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
    /// The command that tries this point again.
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

/// The output of `--json`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Summary<'a> {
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
    /// The number of points that were not tried.
    left_out: usize,
    pub(super) failures: Vec<Failure<'a>>,
    pub(super) hints: Vec<&'static str>,
}

impl Report<'_> {
    pub(super) fn summary(&self) -> ending::Summary {
        let mut record = self.result.record(|point, tried| {
            (
                self.case(point, tried),
                self.describe_outcome(point, &tried.outcome),
            )
        });
        let json = self.json();
        self.explain(&mut record, &json);

        let text = self.text(&json, record.verdict());
        ending::Summary::new("all points".to_owned(), record, text, &json)
    }

    fn json(&self) -> Summary<'_> {
        let result = &self.result;
        let trace = &self.baseline.trace;
        let comparison = self.baseline.comparison.borrow();
        let noisy = comparison.noisy_parts();

        let mut points = Vec::new();
        for (point, tried) in &result.points {
            points.push(self.point_summary(*point, tried));
        }

        let mut failures = Vec::new();
        for group in result.groups(trace) {
            failures.push(self.failure(group.first, &group.points));
        }

        Summary {
            interrupted: result.is_interrupted,
            timeout_ms: self.baseline.limit.as_millis() as u64,
            duration_ms: self.took.as_millis() as u64,
            requests: Vec::from_iter(trace.steps.iter().map(|step| &step.logged.request)),
            commits: self.baseline.plan.commits,
            limits: &result.limits,
            compared: self.setup.check.is_none().then(|| comparison.extent()),
            compared_roughly: noisy.reduced,
            not_compared: self.not_compared(noisy.uncompared),
            not_covered: self.not_covered(),
            shard: self.setup.scope.shard,
            accepted: result.count_accepted(),
            points,
            left_out: result.count_untried(),
            failures,
            hints: hints(result, self.command_kind(), self.setup.settle),
        }
    }

    fn point_summary(&self, point: Point, tried: &Tried) -> PointSummary {
        let found = self.result.finding_at(point);

        PointSummary {
            id: point.to_string(),
            request: point.request,
            fault: point.fault,
            verdict: tried.outcome.verdict(),
            kind: found.map(|found| found.finding.kind()),
            what: self.describe_outcome(point, &tried.outcome),
            duration_ms: tried.took.as_millis() as u64,
        }
    }

    fn describe_outcome(&self, point: Point, outcome: &Outcome) -> String {
        let fault = self.describe_fault(point);

        match outcome {
            Outcome::Passed { .. } => format!("{fault}; the data was right"),
            Outcome::Accepted { sentence, .. } => {
                format!("{fault}; {sentence}; --accept matches that")
            }
            Outcome::Found(story, finding) => self.describe_finding(FoundAt {
                point,
                story,
                finding,
            }),
            Outcome::Unknown(why) => why.clone(),
        }
    }

    fn describe_finding(&self, found: FoundAt) -> String {
        let FoundAt {
            point,
            story,
            finding,
        } = found;

        let sentence = finding.sentence(point.fault, story, self.setup.settle);
        format!("{}; {sentence}", self.describe_fault(point))
    }

    fn describe_fault(&self, point: Point) -> String {
        let what = match point.fault {
            CommandFault::Crash => "the command was killed after",
            CommandFault::Overlap => "a second copy ran after",
            CommandFault::Cancel => "we cancelled",
        };

        let request = self.baseline.trace.request_at(point);
        format!("{what} request {}, {request}", point.request)
    }

    /// Describes the findings at `points` by the `first` of them.
    fn failure<'a>(&self, first: FoundAt<'a>, points: &[Point]) -> Failure<'a> {
        let finding = first.finding;

        let all_patterns: BTreeSet<String> = points
            .iter()
            .filter_map(|point| self.result.finding_at(*point))
            .flat_map(|found| patterns(found.finding))
            .collect();

        Failure {
            kind: finding.kind(),
            what: self.describe_finding(first),
            differences: finding.differences(),
            output: finding.output(first.story),
            points: points.iter().map(Point::to_string).collect(),
            also_in: &all_patterns - &patterns(finding),
            ignore: ignore_options(finding),
            repeat: self.args.repeat_command(self.setup, first.point),
        }
    }

    /// Names all that the comparison has left out. `varying` is what differs between runs without faults.
    fn not_compared(&self, varying: BTreeSet<String>) -> Vec<String> {
        if self.setup.check.is_some() {
            return Vec::new();
        }

        let mut names = Vec::from_iter(varying);
        let seen = self.setup.filter.seen.borrow();
        names.extend(seen.unread.iter().cloned());
        for key in &seen.expiring {
            names.push(format!("{key} (expires)"));
        }
        for (library, patterns) in &seen.libraries {
            for pattern in patterns {
                names.push(format!("{pattern} (records of {library})"));
            }
        }

        for pattern in &self.args.ignore {
            names.push(format!("{pattern} (--ignore)"));
        }
        if !self.args.only.is_empty() {
            names.push(format!("all but {} (--only)", self.args.only.join(" and ")));
        }
        names
    }

    /// Names the bugs that this test could not find, although a reader might think so.
    fn not_covered(&self) -> Vec<&'static str> {
        let mut cases = Vec::new();

        let mut points = self.result.points.keys();
        if points.any(|point| point.fault == CommandFault::Overlap) {
            cases.push("races inside one request");
        }
        if self.setup.stops_when_listening {
            cases.push("what the command does after it has opened its port");
        }
        cases
    }

    fn command_kind(&self) -> CommandKind {
        if self.setup.settle.is_some() || self.setup.idle.is_some() {
            CommandKind::Worker
        } else if self.baseline.trace.changes_schema() {
            CommandKind::Migration
        } else {
            CommandKind::Either
        }
    }

    fn case(&self, point: Point, tried: &Tried) -> Case {
        let verdict = tried.outcome.verdict();

        let mut details = match self.result.finding_at(point) {
            Some(found) => self.failure(found, &[point]).evidence(),
            None => Vec::new(),
        };
        if let Outcome::Unknown(why) = &tried.outcome {
            details.push(why.clone());
        }
        if verdict != Verdict::Passed {
            details.push(repeat_line(&self.args.repeat_command(self.setup, point)));
        }

        Case {
            name: format!("{point} {}", self.describe_fault(point)),
            took: tried.took,
            details: details.join("\n"),
        }
    }
}

fn patterns(finding: &Finding) -> BTreeSet<String> {
    finding
        .differences()
        .iter()
        .map(|difference| difference.pattern.clone())
        .collect()
}

/// Returns the `--ignore` options that would leave out the differences of a finding.
fn ignore_options(finding: &Finding) -> Option<String> {
    // No pattern selects a line of `--state`.
    let options: BTreeSet<String> = patterns(finding)
        .iter()
        .filter(|pattern| !pattern.is_empty())
        .map(|pattern| shell::option("ignore", pattern))
        .collect();

    (!options.is_empty()).then(|| join(&options, " "))
}
