//! Reads the report of a test runner, such as pytest, Jest or `go test`.
//!
//! A report has a summary that counts the failed tests, and one section for each of them. The `[[runner]]` tables of
//! `rules.toml` say how each runner prints those, and explain the fields of [`Runner`].

use std::collections::BTreeMap;
use std::ops::Range;

use serde::Deserialize;

use super::failure::{Failure, find_errors, gravest};
use super::rules::Pattern;
use super::{Cause, Line};

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Runner {
    count: Pattern,
    from: Option<Pattern>,
    start: Pattern,
    log: Pattern,
    end: Pattern,
    whole: Pattern,
    parent: Pattern,
    shared: Pattern,
    rules: Vec<String>,
}

pub(super) struct Report<'a> {
    /// The gravest error of each failed test that has one of its own.
    pub(super) failures: Vec<Failure<'a>>,
    /// The number of failed tests according to the summaries.
    pub(super) counted_failures: usize,
    /// The number of failed tests that have a section.
    pub(super) shown_failures: usize,
    /// The position after the last section or summary.
    pub(super) end: usize,
}

/// What a runner has printed about one test. It has at least its first line.
struct Section<'a> {
    lines: Range<usize>,
    name: Option<&'a str>,
    /// Whether this is only the output of a test. It counts if a later section says that the test has failed.
    is_log: bool,
}

impl Runner {
    /// Returns `None` if `lines` have no summary of this runner.
    pub(super) fn read_report<'a>(&self, lines: &'a [Line<'a>]) -> Option<Report<'a>> {
        let last_summary = lines
            .iter()
            .rposition(|line| self.count.matches(line.text))?;
        let sections = self.sections(lines);
        let sections_end = sections.last().map_or(0, |section| section.lines.end);

        Some(Report {
            failures: self.failures(&sections, lines),
            counted_failures: self.count_failures(lines),
            shown_failures: sections.iter().filter(|section| !section.is_log).count(),
            end: sections_end.max(last_summary + 1),
        })
    }

    /// Adds up the numbers of all summaries. A group that is no number, such as Go's `FAIL`, is one failure.
    fn count_failures(&self, lines: &[Line<'_>]) -> usize {
        let mut total: usize = 0;
        for summary in lines
            .iter()
            .filter_map(|line| self.count.captures(line.text))
        {
            for group in summary.iter().skip(1).flatten() {
                total = total.saturating_add(group.as_str().parse().unwrap_or(1));
            }
        }
        total
    }

    fn sections<'a>(&self, lines: &[Line<'a>]) -> Vec<Section<'a>> {
        let first = match &self.from {
            Some(heading) => lines
                .iter()
                .position(|line| heading.matches(line.text))
                .map_or(lines.len(), |at| at + 1),
            None => 0,
        };

        let mut sections: Vec<Section> = Vec::new();
        for at in first..lines.len() {
            if let Some(section) = self.section_from(lines[at], at) {
                sections.push(section);
            } else if let Some(open) = sections.last_mut()
                && open.lines.end == at
                && !self.end.matches(lines[at].text)
                && !self.whole.matches(lines[open.lines.start].text)
            {
                open.lines.end += 1;
            }
        }
        sections
    }

    /// Returns a section of one line, if `line` begins one.
    fn section_from<'a>(&self, line: Line<'a>, at: usize) -> Option<Section<'a>> {
        let log = self.log.captures(line.text);
        let is_log = log.is_some();
        let groups = log.or_else(|| self.start.captures(line.text))?;

        Some(Section {
            lines: at..at + 1,
            name: groups.name("name").map(|name| name.as_str()),
            is_log,
        })
    }

    fn failures<'a>(&self, sections: &[Section<'a>], lines: &'a [Line<'a>]) -> Vec<Failure<'a>> {
        let mut logs_by_test: BTreeMap<Option<&str>, Vec<&[Line]>> = BTreeMap::new();
        let mut failures = Vec::new();

        for section in sections {
            let own = &lines[section.lines.clone()];
            if section.is_log {
                logs_by_test.entry(section.name).or_default().push(own);
                continue;
            }

            let logs = logs_by_test.remove(&section.name).unwrap_or_default();
            let only_subtests_failed = own.iter().any(|line| self.parent.matches(line.text));
            if only_subtests_failed {
                continue;
            }

            let header = Some(own[0].text);
            let parts = logs.into_iter().chain([own]);
            let errors = parts.flat_map(|part| find_errors(&self.rules, header, part));
            if let Some(error) = gravest(errors.collect()) {
                failures.push(error);
                continue;
            }

            // A test without a known error is a doubt, unless its error is in another section.
            let last = own.len() - 1;
            if !self.shared.matches(own[last].text) && !has_failed_subtest(section, sections) {
                failures.push(Failure::new(Cause::Unrecognized, header, own, last));
            }
        }
        failures
    }
}

/// `TestPay/card` is a subtest of `TestPay`.
fn has_failed_subtest(test: &Section<'_>, sections: &[Section<'_>]) -> bool {
    let Some(name) = test.name else {
        return false;
    };

    let prefix = format!("{name}/");
    let failed = sections.iter().filter(|section| !section.is_log);
    failed
        .filter_map(|section| section.name)
        .any(|other| other.starts_with(&prefix))
}
