//! Collects the outcomes of a crash test, groups equal findings, and gives the verdict.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::comparison::difference::{Difference, Kind};
use super::faults::Story;
use super::point::{CommandFault, Point};
use crate::base::text::{format_count, format_duration};
use crate::trials::sweep::limits::Limits;
use crate::trials::sweep::result::Verdict;

#[derive(Clone)]
pub(crate) enum Finding {
    /// The story has the output of that run.
    RerunFails,
    Hangs,
    /// Holds the error of `--state`.
    Unreadable(String),
    WrongData(Vec<Difference>),
}

/// Equal findings have equal signatures.
pub(super) type Signature = (CommandFault, &'static str, BTreeSet<(Option<Kind>, String)>);

pub(crate) enum Outcome {
    Passed(Story),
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
            Finding::WrongData(_) if all(Kind::Missing) => "missing",
            Finding::WrongData(_) if all(Kind::Twice) => "twice",
            Finding::WrongData(_) => "differs",
        }
    }

    pub(crate) fn differences(&self) -> &[Difference] {
        match self {
            Finding::WrongData(differences) => differences,
            Finding::RerunFails | Finding::Hangs | Finding::Unreadable(_) => &[],
        }
    }

    pub(super) fn signature(&self, fault: CommandFault, story: &Story) -> Signature {
        let places = self
            .differences()
            .iter()
            .map(|it| (Some(it.kind), it.pattern.clone()));
        let error = story
            .failure
            .iter()
            .filter(|it| !it.has_hung())
            .map(|it| (None, it.error.key.clone()));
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
            (CommandFault::Crash, ..) => "the rerun succeeded",
            (CommandFault::Overlap, true, _) => "both exited 0",
            (CommandFault::Overlap, false, _) => "a copy failed, and the rerun succeeded",
        };
        let ending = story
            .failure
            .as_ref()
            .map(|it| it.ending.to_string())
            .unwrap_or_default();
        match (self, settle) {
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
            Outcome::Passed(_) => Verdict::Passed,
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
                Outcome::Passed(_) | Outcome::Unknown(_) => None,
            })
    }

    /// Returns the first of each group of equal findings, with the points of the group. Wrong data comes first, since
    /// nobody would notice it.
    pub(crate) fn groups(&self) -> Vec<(&Story, &Finding, Vec<Point>)> {
        let mut groups = BTreeMap::new();
        for (point, story, finding) in self.findings() {
            let group = groups.entry(finding.signature(point.fault, story));
            group.or_insert((story, finding, Vec::new())).2.push(point);
        }
        let mut groups = Vec::from_iter(groups.into_values());
        groups.sort_by_key(|(_, finding, points)| (finding.differences().is_empty(), points[0]));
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
