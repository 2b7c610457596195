//! What has gone wrong at a point: its name, its evidence, and its sentence in the report.
//!
//! A [`Finding`] holds only what the [`Story`] of its point lacks. The output of a failed copy is in that story, so
//! most methods take both.

use std::collections::BTreeSet;
use std::sync::LazyLock;
use std::time::Duration;

use regex_lite::Regex;

use super::comparison::difference::{Difference, Kind};
use super::faults::Story;
use super::point::CommandFault;
use crate::base::text::format_duration;
use crate::external::points::run::Failure;

#[derive(Clone)]
pub(crate) enum Finding {
    RerunFails,
    /// A copy or a rerun has reached its time limit.
    Hangs,
    /// Holds the error of `--state`.
    Unreadable(String),
    /// Holds the error of `--check`.
    CheckFails(String),
    WrongData(Vec<Difference>),
    /// A copy of an overlap has failed, which counts only with `--every-copy`.
    CopyFails,
}

/// A finding without its values and its request. Two findings count as equal if their signatures are.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Signature {
    fault: CommandFault,
    kind: &'static str,
    /// How and where the data differs, by the pattern of each difference.
    pub(super) places: BTreeSet<(Kind, String)>,
    /// The cause of the failed run. A run that hangs has none.
    error: Option<String>,
}

impl Finding {
    /// The name of its kind in JSON.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Finding::RerunFails => "rerun-fails",
            Finding::Hangs => "hangs",
            Finding::Unreadable(_) => "state-fails",
            Finding::CheckFails(_) => "check-fails",
            Finding::CopyFails => "copy-fails",
            Finding::WrongData(differences) => match common_kind(differences) {
                Kind::Missing => "missing",
                Kind::Twice => "twice",
                Kind::Differs => "differs",
            },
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
    pub(super) fn failure<'a>(&self, story: &'a Story) -> Option<&'a Failure> {
        match self {
            Finding::CopyFails => story.earlier_failures.first(),
            _ => story.failure.as_ref(),
        }
    }

    /// Returns the lines of a program that are its evidence.
    pub(crate) fn output(&self, story: &Story) -> Vec<String> {
        if let Finding::Unreadable(error) | Finding::CheckFails(error) = self {
            return error.lines().map(str::to_owned).collect();
        }

        match self.failure(story) {
            Some(failure) => failure.error.excerpt.clone(),
            None => Vec::new(),
        }
    }

    /// Returns the `texts` of `--accept` that match it, or `None` if they do not cover it.
    ///
    /// Each of its differences needs a text, so that an accepted difference hides no other one.
    pub(super) fn accepted_by(&self, texts: &[String], story: &Story) -> Option<BTreeSet<String>> {
        let text_in = |evidence: &str| texts.iter().find(|text| evidence.contains(*text)).cloned();

        let differences = self.differences();
        if differences.is_empty() {
            let text = text_in(&self.output(story).join("\n"))?;
            return Some(BTreeSet::from([text]));
        }

        differences
            .iter()
            .map(|difference| text_in(&difference.what))
            .collect()
    }

    pub(super) fn signature(&self, fault: CommandFault, story: &Story) -> Signature {
        let place = |difference: &Difference| (difference.kind, difference.pattern.clone());
        let failure = self.failure(story).filter(|failure| !failure.has_hung());

        Signature {
            fault,
            kind: self.kind(),
            places: self.differences().iter().map(place).collect(),
            error: failure.map(cause_of),
        }
    }

    /// Says what has happened after the fault. `settle` is the time of `--settle`.
    pub(crate) fn sentence(
        &self,
        fault: CommandFault,
        story: &Story,
        settle: Option<Duration>,
    ) -> String {
        let runs = describe_successful_runs(fault, story);
        let ending = self.failure(story).map(|run| run.ending.to_string());
        let ending = ending.unwrap_or_default();

        let sentence = match self {
            Finding::CopyFails => format!("in one copy, {ending}"),
            Finding::Hangs if story.reruns == 0 => format!("in one copy, {ending}"),
            Finding::Hangs | Finding::RerunFails => format!("in the rerun, {ending}"),
            Finding::CheckFails(_) => format!("{runs}, but the check fails"),
            Finding::Unreadable(_) => format!("{runs}, but the state cannot be read"),
            Finding::WrongData(differences) => {
                let data = describe_data(common_kind(differences), settle);
                format!("{runs}, but {data}")
            }
        };

        if story.has_extra_start {
            return format!("{sentence}, even with one more start");
        }
        sentence
    }
}

/// Returns the kind that all differences have, or else the most general one.
fn common_kind(differences: &[Difference]) -> Kind {
    let all_are = |kind| differences.iter().all(|difference| difference.kind == kind);

    if all_are(Kind::Missing) {
        Kind::Missing
    } else if all_are(Kind::Twice) {
        Kind::Twice
    } else {
        Kind::Differs
    }
}

/// Describes the runs of a story whose last run has succeeded.
fn describe_successful_runs(fault: CommandFault, story: &Story) -> &'static str {
    let has_failed_copy = !story.earlier_failures.is_empty();

    match fault {
        CommandFault::Crash => "the rerun succeeded",
        CommandFault::Cancel if has_failed_copy => "the rerun succeeded",
        CommandFault::Overlap if has_failed_copy => "a copy failed, and the rerun succeeded",
        _ if story.is_stopped_by_us => "no copy failed",
        CommandFault::Cancel => "the command exited 0",
        CommandFault::Overlap => "both exited 0",
    }
}

fn describe_data(kind: Kind, settle: Option<Duration>) -> String {
    match (kind, settle) {
        (Kind::Missing, Some(time)) => format!("work is not done after {}", format_duration(time)),
        (Kind::Missing, None) => "work is not done".to_owned(),
        (Kind::Twice, _) => "work was done twice".to_owned(),
        (Kind::Differs, _) => "the data differs".to_owned(),
    }
}

/// Returns the error of a run without its quoted names. `relation "a" exists` and `relation "b" exists` have one cause.
pub(super) fn cause_of(failure: &Failure) -> String {
    static QUOTED: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r#"\\?"[\w.*<>#]+\\?"|'[\w.*<>#]+'"#).expect("a test uses it"));

    QUOTED.replace_all(&failure.error.key, "").into_owned()
}

#[cfg(test)]
pub(super) mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::process::ExitStatus;

    use super::*;
    use crate::external::points::errors::StatedError;
    use crate::external::points::run::Ending;

    /// Returns a run that has printed `line`, and exited with 1.
    pub(crate) fn failure(line: &str) -> Failure {
        Failure {
            ending: Ending::Exited(ExitStatus::from_raw(1 << 8)),
            error: StatedError::find(&[line.to_owned()], 1),
        }
    }

    pub(crate) fn difference(kind: Kind, table: &str) -> Difference {
        Difference {
            kind,
            what: format!("{table}: 1 row"),
            pattern: table.to_owned(),
            is_whole: true,
        }
    }

    #[test]
    fn errors_that_differ_only_in_quoted_names_have_one_cause() {
        let cause = |line| cause_of(&failure(line));

        let orders = cause(r#"ERROR: relation "orders" already exists"#);
        assert_eq!(orders, cause(r#"ERROR: relation "users" already exists"#));
        assert_ne!(orders, cause(r#"ERROR: relation "orders" does not exist"#));
    }

    #[test]
    fn each_difference_needs_an_accepted_text() {
        let tables = ["orders", "log"];
        let differences = tables.map(|table| difference(Kind::Twice, table));
        let finding = Finding::WrongData(differences.to_vec());
        let texts = tables.map(str::to_owned);

        assert_eq!(finding.accepted_by(&texts[1..], &Story::default()), None);
        assert_eq!(
            finding.accepted_by(&texts, &Story::default()),
            Some(BTreeSet::from(texts))
        );
    }
}
