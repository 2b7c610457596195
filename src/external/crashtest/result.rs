//! Collects the outcomes of a crash test, groups equal findings, and gives the verdict.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;
use std::time::Duration;

use regex_lite::Regex;

use super::comparison::difference::{Difference, Kind};
use super::execution::Failure;
use super::faults::Story;
use super::point::{CommandFault, Point};
use super::trace::Trace;
use crate::base::order::Sort;
use crate::base::text::{format_count, format_duration};
use crate::external::sweep::limits::Limits;
use crate::external::sweep::result::Verdict;

#[derive(Clone)]
pub(crate) enum Finding {
    /// The story has the output of that run.
    RerunFails,
    Hangs,
    /// Holds the error of `--state`.
    Unreadable(String),
    /// Holds the error of `--check`.
    CheckFails(String),
    WrongData(Vec<Difference>),
    /// Only with `--every-copy`.
    CopyFails,
}

/// Returns what two errors with one cause share, even if they name different tables.
pub(super) fn cause_of(failure: &Failure) -> String {
    static QUOTED: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r#"\\?"[\w.*<>#]+\\?"|'[\w.*<>#]+'"#).expect("a test uses it"));
    QUOTED.replace_all(&failure.error.key, "").into_owned()
}

/// Equal findings have equal signatures.
pub(super) type Signature = (CommandFault, &'static str, BTreeSet<(Option<Kind>, String)>);

pub(crate) enum Outcome {
    /// Also has the lists whose order differs.
    Passed(Story, BTreeSet<String>),
    /// Has a finding, and the texts of `--accept` that match it.
    Accepted(String, BTreeSet<String>),
    Found(Story, Finding),
    /// Says why the point shows nothing.
    Unknown(String),
}

impl Finding {
    /// The name of its kind in JSON.
    pub(crate) fn kind(&self) -> &'static str {
        let all = |kind| self.differences().iter().all(|it| it.kind == kind);
        match self {
            Finding::RerunFails => "rerun-fails",
            Finding::Hangs => "hangs",
            Finding::Unreadable(_) => "state-fails",
            Finding::CheckFails(_) => "check-fails",
            Finding::CopyFails => "copy-fails",
            Finding::WrongData(_) if all(Kind::Missing) => "missing",
            Finding::WrongData(_) if all(Kind::Twice) => "twice",
            Finding::WrongData(_) => "differs",
        }
    }

    pub(crate) fn differences(&self) -> &[Difference] {
        match self {
            Finding::WrongData(differences) => differences,
            _ => &[],
        }
    }

    pub(crate) fn is_about_data(&self) -> bool {
        matches!(self, Finding::WrongData(_) | Finding::CheckFails(_))
    }

    /// Returns the run whose failure is the finding.
    fn failure<'a>(&self, story: &'a Story) -> Option<&'a Failure> {
        match self {
            Finding::CopyFails => story.earlier_failures.first(),
            _ => story.failure.as_ref(),
        }
    }

    /// Returns the lines of a program that are its evidence.
    pub(crate) fn output(&self, story: &Story) -> Vec<String> {
        match self {
            Finding::Unreadable(error) | Finding::CheckFails(error) => {
                error.lines().map(str::to_owned).collect()
            }
            _ => self
                .failure(story)
                .map(|it| it.error.excerpt.clone())
                .unwrap_or_default(),
        }
    }

    /// Returns the `texts` that match it. Each of its differences needs one, so that no text hides another difference.
    pub(super) fn accepted_by(&self, texts: &[String], story: &Story) -> Option<BTreeSet<String>> {
        let mut parts = Vec::from_iter(self.differences().iter().map(|it| it.what.clone()));
        if parts.is_empty() {
            parts.push(self.output(story).join("\n"));
        }
        let matching = |part: &String| texts.iter().find(|it| part.contains(*it)).cloned();
        parts.iter().map(matching).collect()
    }

    pub(super) fn signature(&self, fault: CommandFault, story: &Story) -> Signature {
        let places = self
            .differences()
            .iter()
            .map(|it| (Some(it.kind), it.pattern.clone()));
        let error = self
            .failure(story)
            .into_iter()
            .filter(|it| !it.has_hung())
            .map(|it| (None, cause_of(it)));
        (fault, self.kind(), places.chain(error).collect())
    }

    /// Says what has happened after the fault.
    pub(crate) fn sentence(
        &self,
        fault: CommandFault,
        story: &Story,
        settle: Option<Duration>,
    ) -> String {
        let copies = match (fault, story.earlier_failures.is_empty(), story.reruns) {
            (CommandFault::Crash, ..) | (CommandFault::Cancel, false, _) => "the rerun succeeded",
            (_, true, _) if story.is_stopped_by_us => "no copy failed",
            (CommandFault::Cancel, true, _) => "the command exited 0",
            (CommandFault::Overlap, true, _) => "both exited 0",
            (CommandFault::Overlap, false, _) => "a copy failed, and the rerun succeeded",
        };
        let ending = self
            .failure(story)
            .map(|it| it.ending.to_string())
            .unwrap_or_default();
        match (self, settle) {
            (Finding::CopyFails, _) => format!("in one copy, {ending}"),
            (Finding::CheckFails(_), _) => format!("{copies}, but the check fails"),
            (Finding::Hangs, _) if story.reruns == 0 => format!("in one copy, {ending}"),
            (Finding::RerunFails | Finding::Hangs, _) => format!("in the rerun, {ending}"),
            (Finding::Unreadable(_), _) => format!("{copies}, but the state cannot be read"),
            (_, Some(time)) if self.kind() == "missing" => format!(
                "{copies}, but work is not done after {}",
                format_duration(time)
            ),
            (_, None) if self.kind() == "missing" => format!("{copies}, but work is not done"),
            _ if self.kind() == "twice" => format!("{copies}, but work was done twice"),
            _ => format!("{copies}, but the data differs"),
        }
    }
}

#[derive(Default)]
pub(crate) struct CrashtestResult {
    pub(crate) limits: Limits,
    pub(crate) planned: usize,
    pub(crate) points: BTreeMap<Point, (Outcome, Duration)>,
    pub(crate) is_interrupted: bool,
}

impl Outcome {
    pub(crate) fn verdict(&self) -> Verdict {
        match self {
            Outcome::Passed(..) | Outcome::Accepted(..) => Verdict::Passed,
            Outcome::Found(..) => Verdict::Failed,
            Outcome::Unknown(_) => Verdict::Unknown,
        }
    }
}

impl CrashtestResult {
    pub(crate) fn count(&self, verdict: Verdict) -> usize {
        self.points
            .values()
            .filter(|(it, _)| it.verdict() == verdict)
            .count()
    }

    pub(crate) fn verdict(&self) -> Verdict {
        if self.count(Verdict::Failed) > 0 {
            Verdict::Failed
        } else if self.count(Verdict::Passed) == self.planned.max(1)
            && self.limits.doubts.is_empty()
        {
            Verdict::Passed
        } else {
            Verdict::Unknown
        }
    }

    pub(crate) fn findings(&self) -> impl Iterator<Item = (Point, &Story, &Finding)> {
        self.points
            .iter()
            .filter_map(|(point, (outcome, _))| match outcome {
                Outcome::Found(story, finding) => Some((*point, story, finding)),
                _ => None,
            })
    }

    pub(crate) fn count_accepted(&self) -> usize {
        let outcomes = self.points.values();
        outcomes
            .filter(|(it, _)| matches!(it, Outcome::Accepted(..)))
            .count()
    }

    /// Returns the first of each group of findings with one cause, and the points of the group. Wrong data comes first,
    /// since nobody would notice it.
    ///
    /// Two findings have one cause if they are equal, or if the same kind of request has left the same kinds of
    /// differences, in whichever tables.
    pub(crate) fn groups(&self, trace: &Trace) -> Vec<(&Story, &Finding, Vec<Point>)> {
        let (mut groups, mut known) = (Vec::<(_, &Finding, Vec<_>)>::new(), BTreeMap::new());
        for (point, story, finding) in self.findings() {
            let exact = finding.signature(point.fault, story);
            let request = &trace.steps[point.request - 1].logged.request;
            let last_write = request
                .sql
                .as_ref()
                .and_then(|it| it.after.as_ref()?.split(' ').next());
            let place = |(kind, text): &(Option<Kind>, String)| match kind {
                Some(_) => (
                    *kind,
                    format!("{} {last_write:?} {}", request.method, exact.2.len()),
                ),
                None => (None, text.clone()),
            };
            let general = (exact.0, exact.1, exact.2.iter().map(place).collect());
            let position = *known
                .get(&exact)
                .or(known.get(&general))
                .unwrap_or(&groups.len());
            if position == groups.len() {
                groups.push((story, finding, Vec::new()));
            }
            groups[position].2.push(point);
            for signature in [exact, general] {
                known.entry(signature).or_insert(position);
            }
        }
        groups.order_by_key(|(_, finding, points)| (!finding.is_about_data(), points[0]));
        groups
    }

    pub(super) fn summary_line(&self) -> String {
        let (all, failed) = (
            format_count(self.planned, "point", "points"),
            self.count(Verdict::Failed),
        );
        format!("{} of {all} tried, {failed} failed", self.points.len())
    }
}
