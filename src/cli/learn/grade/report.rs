//! Prints the result of each check as it comes, and then fills the record of the grading.

use std::collections::BTreeMap;
use std::time::Instant;

use serde::{Serialize, Serializer};
use serde_json::json;

use crate::base::event::event_text::{Lang, say};
use crate::base::text::{clean, for_terminal, join};
use crate::cli::learn::grade::{Grade, page};
use crate::cli::shared::command_line::name_of;
use crate::cli::shared::ending::{Ending, Summary};
use crate::cli::shared::{CliError, GlobalArgs, notices, out, report};
use crate::external::grade::finding::Finding;
use crate::external::grade::grader::{describe_interruption, interrupted};
use crate::external::grade::minimum::Demand;
use crate::external::grade::overload::Overload;
use crate::external::grade::{Check, Graded};
use crate::trials::record::{self, Case, Record, Role, Verdict};
use crate::trials::scenario::check::{Level, Limit};

/// The columns before the text of a row.
const MARGIN: usize = 15;

pub(super) struct Report<'a> {
    args: &'a Grade,
    global: &'a GlobalArgs,
    ending: &'a Ending<'a>,
    checks: &'a [Check],
    /// What the checks must show together. Empty if the user chose them.
    demands: &'a [Demand],
    began: Instant,
    entries: Vec<Entry<'a>>,
    /// The checks that the routes rule out, by the reason.
    ruled_out: BTreeMap<String, Vec<&'a str>>,
    /// The passed checks that have each limit.
    limited: BTreeMap<Limit, Vec<&'a str>>,
    /// Output that could not be written.
    errors: Vec<CliError>,
}

/// An element of `checks` in the JSON.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Entry<'a> {
    id: &'a str,
    /// `None` if the check is skipped.
    #[serde(serialize_with = "verdict_or_skipped")]
    verdict: Option<Verdict>,
    /// Why the check has not passed, in one line.
    #[serde(skip)]
    reason: String,
    level: Level,
    title: String,
    file: &'a str,
    duration_ms: u64,
    blocked_by: Option<&'a str>,
    /// The verdict is unknown, and we have measured that the machine stalled.
    stalled: bool,
    #[serde(flatten)]
    finding: Finding,
    /// What a pass has not seen.
    limits: Vec<String>,
    repeat: Option<String>,
    page: Option<String>,
}

fn verdict_or_skipped<S: Serializer>(
    verdict: &Option<Verdict>,
    json: S,
) -> Result<S::Ok, S::Error> {
    json.serialize_str(&verdict_word(*verdict, Lang::En))
}

impl<'a> Report<'a> {
    pub(super) fn begin(
        args: &'a Grade,
        global: &'a GlobalArgs,
        ending: &'a Ending<'a>,
        checks: &'a [Check],
        demands: &'a [Demand],
    ) -> Report<'a> {
        let report = Report {
            args,
            global,
            ending,
            checks,
            demands,
            began: Instant::now(),
            entries: Vec::new(),
            ruled_out: BTreeMap::new(),
            limited: BTreeMap::new(),
            errors: Vec::new(),
        };
        let (level, count) = (report.level(), checks.len());
        ending.name_suite(format!("grade.{level}"));
        let s = if count == 1 { "" } else { "s" };
        out::note(
            global,
            &say!(
                args.lang,
                "level {level}: {count} check{s}",
                "niveau {level} : {count} vérification{s}"
            ),
        );
        report
    }

    fn level(&self) -> String {
        name_of(
            self.checks
                .iter()
                .map(|check| check.table.level)
                .fold(self.args.level, Level::max),
        )
    }

    pub(super) fn add(&mut self, graded: Graded<'a>) {
        let is_ruled_out = graded.check.exclusion.is_some();
        for limit in &graded.limits {
            let ids = self.limited.entry(*limit).or_default();
            ids.push(&graded.check.table.id);
        }

        let entry = self.entry(graded);
        self.print(entry, is_ruled_out);
    }

    fn print(&mut self, entry: Entry<'a>, is_ruled_out: bool) {
        let headline = self.ending.mask(&self.headline(&entry));
        if is_ruled_out {
            // They may be most of the checks, so each reason gets one line at the end.
            self.ruled_out
                .entry(entry.reason.clone())
                .or_default()
                .push(entry.id);
        } else if self.global.json {
            out::note(self.global, &headline);
        } else {
            let details = match entry.verdict {
                // The headline has the reason.
                None => rows([entry.notes(self.args.lang)], out::width()),
                _ => entry.details(self.args.lang, out::width()),
            };
            let details = self.ending.mask(&details);

            self.errors.extend(out::print_coloured(&headline).err());
            if !details.is_empty() {
                self.errors.extend(out::print_unwrapped(&details).err());
            }
        }
        self.entries.push(entry);
    }

    fn entry(&mut self, graded: Graded<'a>) -> Entry<'a> {
        let Graded { check, verdict, .. } = graded;
        let lang = self.args.lang;
        let title = graded.title(lang);
        let reason = describe_reason(&graded, lang);

        let html = page::draw(self.args, self.ending, &graded, &reason);
        let name = format!("grade-{}", check.table.id);
        let page = html.map(|html| out::write_new_page(self.args.pages.as_deref(), &name, &html));

        Entry {
            id: &check.table.id,
            verdict,
            reason,
            level: check.table.level,
            title,
            file: &check.file,
            duration_ms: graded.took.as_millis() as u64,
            blocked_by: graded.blocked_by,
            stalled: is_stalled(&graded),
            finding: graded.finding,
            limits: Vec::from_iter(graded.limits.iter().map(|limit| limit.describe(lang))),
            repeat: matches!(verdict, Some(Verdict::Failed | Verdict::Unknown))
                .then(|| self.args.repeat_command(check)),
            page: page.and_then(|page| page.map_err(|error| self.errors.push(error)).ok()),
        }
    }

    /// Returns an unknown result for the first demand that a grading without other findings has not shown.
    fn unmet_minimum(&self) -> Option<Entry<'a>> {
        let has_passed = |id: &&str| {
            (self.entries.iter())
                .any(|entry| entry.id == *id && entry.verdict == Some(Verdict::Passed))
        };
        let has_findings =
            self.count(Some(Verdict::Failed)) + self.count(Some(Verdict::Unknown)) > 0;
        let mut demands = self.demands.iter().filter(|_| !has_findings);
        let unmet = demands.find(|demand| !demand.checks().iter().any(has_passed))?;
        Some(Entry {
            id: "minimum",
            verdict: Some(Verdict::Unknown),
            reason: unmet.describe(self.args.lang),
            level: self.args.level,
            title: say!(
                self.args.lang,
                "Enough was checked to pass this level",
                "Les vérifications ont montré assez pour ce niveau"
            ),
            file: "",
            duration_ms: 0,
            blocked_by: None,
            stalled: false,
            finding: Finding {
                hint: Some(unmet.advice(self.args.lang)),
                ..Finding::of_cause(unmet.describe(self.args.lang))
            },
            limits: Vec::new(),
            repeat: None,
            page: None,
        })
    }

    /// Says what a pass of the whole level has not tried.
    fn not_tried(&self, verdict: Verdict) -> Option<String> {
        (verdict == Verdict::Passed && self.demands == [Demand::Copies]).then(|| {
            say!(
                self.args.lang,
                "restarts were not tried; to try them, add --level raft",
                "les redémarrages n'ont pas été essayés ; pour les essayer, ajoutez --level raft"
            )
        })
    }

    /// Returns a line on copies that were not seen, and one on all other limits. Many checks may share a limit.
    fn limit_lines(&self) -> Vec<String> {
        let lang = self.args.lang;
        let mut of_copies = Vec::new();
        let mut others = Vec::new();

        for (limit, ids) in &self.limited {
            let ids = ids.join(", ");
            let what = limit.describe(lang);
            let part = say!(lang, "in {ids}, {what}", "dans {ids}, {what}");
            if limit.is_about_copies() {
                of_copies.push(part);
            } else {
                others.push(part);
            }
        }

        let groups = [of_copies, others].into_iter();
        let line = |parts: Vec<String>| {
            let text = parts.join(&say!(lang, "; ", " ; "));
            say!(lang, "- limit: {text}", "- limite : {text}")
        };
        groups.filter(|parts| !parts.is_empty()).map(line).collect()
    }

    fn headline(&self, entry: &Entry) -> String {
        let Entry { id, verdict, .. } = entry;
        let width = self
            .checks
            .iter()
            .map(|check| check.table.id.len())
            .max()
            .unwrap_or(0);
        let word = verdict_word(*verdict, self.args.lang);
        let symbol = match verdict {
            Some(verdict) => verdict.choose(['✓', '✗', '!']),
            None => return format!("- {id:width$}  {word:7}  {}", entry.reason),
        };
        let seconds = entry.duration_ms as f64 / 1e3;
        let seconds = self.args.lang.quantity(format!("{seconds:.1}"));
        format!(
            "{symbol} {id:width$}  {word:7}  {} ({seconds} s)",
            clean(&entry.title)
        )
    }

    fn count(&self, verdict: Option<Verdict>) -> usize {
        self.entries
            .iter()
            .filter(|entry| entry.verdict == verdict)
            .count()
    }

    /// Checks without a result count as interrupted.
    pub(super) fn finish(mut self, warnings: &[String]) -> Summary {
        let unfinished = &self.checks[self.entries.len()..];
        for check in unfinished {
            let entry = self.entry(interrupted(check, self.args.lang));
            self.entries.push(entry);
        }
        for (reason, ids) in self.ruled_out.iter().filter(|_| !self.global.json) {
            let word = verdict_word(None, self.args.lang);
            let line = format!("- {word}, {reason}: {}", ids.join(", "));
            self.errors.extend(out::print_coloured(&line).err());
        }
        if !self.global.json {
            for line in self.limit_lines() {
                self.errors.extend(out::print_coloured(&line).err());
            }
        }
        if let Some(entry) = self.unmet_minimum() {
            self.print(entry, false);
        }
        for warning in warnings {
            notices::warn(&format!("! {}", clean(warning)));
        }

        let record = self.record(!unfinished.is_empty());
        let json = json!({
            "level": self.level(),
            "seed": self.args.seed,
            "interrupted": !unfinished.is_empty(),
            "warnings": warnings,
            "notTried": self.not_tried(record.verdict()),
            "checks": self.entries,
        });
        let text = match record.verdict() {
            Verdict::Passed => String::new(),
            Verdict::Failed | Verdict::Unknown => self.tally(),
        };

        Summary {
            not_tried: self
                .claims_kept_writes()
                .then(|| report::power_failure_line(self.args.lang)),
            errors: self.errors,
            ..Summary::new("all checks".to_owned(), record, text, &json)
        }
    }

    fn record(&self, is_interrupted: bool) -> Record {
        let lang = self.args.lang;
        let mut record = Record::default();

        for entry in &self.entries {
            let Entry { id, reason, .. } = entry;
            let case = entry.case(lang);
            match entry.verdict {
                Some(verdict) => {
                    let why = say!(lang, "check {id}: {reason}", "vérification {id} : {reason}");
                    record.add_case(case, Role::Required, record::Finding::of_part(verdict, why));
                }
                None => record.add_case(case, Role::Optional, record::Finding::untested(reason)),
            }
        }
        if is_interrupted {
            record.interrupt(describe_interruption(lang));
        }

        let limit = self.not_tried(Verdict::Passed);
        let limit = limit.map(|limit| format!(" ({limit})")).unwrap_or_default();
        record.explain(Verdict::Passed, format!("{}{limit}", self.tally()));

        // The routes may allow no check at all.
        if self.count(None) == self.entries.len() {
            let why = say!(
                lang,
                "all checks were skipped",
                "toutes les vérifications ont été ignorées"
            );
            record.explain(Verdict::Unknown, why);
        }
        record
    }

    /// Only the level `raft` demands that writes outlive the restart of their nodes.
    fn claims_kept_writes(&self) -> bool {
        let is_durable =
            |it: &Entry| it.level == Level::Raft && it.verdict == Some(Verdict::Passed);
        self.entries.iter().any(is_durable)
    }

    /// Returns a text such as `level chapter: 7 passed, 1 skipped in 9.1 s`.
    fn tally(&self) -> String {
        let lang = self.args.lang;
        let counted = |verdict| {
            let count = self.count(verdict);
            let word = verdict_word(verdict, lang);
            let s = lang.plural_ending(count as u64);
            (count > 0).then(|| say!(lang, "{count} {word}", "{count} {word}{s}"))
        };
        let verdicts = [Verdict::Passed, Verdict::Failed, Verdict::Unknown].map(Some);
        let counts = join(verdicts.into_iter().chain([None]).filter_map(counted), ", ");

        // A few checks say nothing about their whole level.
        let level = self.level();
        let scope = if self.args.check.is_empty() {
            say!(lang, "level {level}", "niveau {level}")
        } else {
            say!(lang, "chosen checks", "vérifications choisies")
        };

        let seconds = self.began.elapsed().as_secs_f64();
        say!(
            lang,
            "{scope}: {counts} in {seconds:.1} s",
            "{scope} : {counts} en {seconds:.1} s",
            seconds
        )
    }
}

fn is_stalled(graded: &Graded) -> bool {
    graded.verdict == Some(Verdict::Unknown) && graded.overload == Overload::Likely
}

/// Says in one line why a check has not passed.
fn describe_reason(graded: &Graded, lang: Lang) -> String {
    let Finding {
        expected,
        seen,
        hint,
        summary,
        ..
    } = &graded.finding;
    let seen = seen
        .iter()
        .flat_map(|seen| seen.lines())
        .next()
        .unwrap_or_default();
    let seen = summary.as_deref().unwrap_or(seen);
    let hint = hint.as_deref().and_then(|hint| hint.lines().next());

    if let Some(need) = graded.blocked_by {
        return say!(lang, "needs {need}", "dépend de {need}");
    }
    match (graded.verdict, expected, hint) {
        // The hint of an unknown check says why its failure does not count.
        (Some(Verdict::Unknown), Some(_), Some(hint)) => hint.to_owned(),
        (Some(Verdict::Unknown), _, Some(hint)) => format!("{seen}. {hint}"),
        (Some(Verdict::Failed), Some(expected), _) => say!(
            lang,
            "expected {expected}; seen: {seen}",
            "attendu : {expected} ; observé : {seen}"
        ),
        _ => seen.to_owned(),
    }
}

impl Entry<'_> {
    fn notes(&self, lang: Lang) -> (String, &[String]) {
        (say!(lang, "note:", "note :"), &self.finding.notes)
    }

    fn details(&self, lang: Lang, width: Option<usize>) -> String {
        // These are for copying, so they stay on one line.
        let unbroken = [
            (say!(lang, "again:", "relancer :"), self.repeat.as_slice()),
            (say!(lang, "page:", "page :"), self.page.as_slice()),
        ];
        let passed = [
            (
                say!(lang, "tested:", "testé :"),
                &self.finding.schedules[..],
            ),
            self.notes(lang),
        ];
        rows(self.finding.parts(lang).into_iter().chain(passed), width) + &rows(unbroken, None)
    }

    fn case(&self, lang: Lang) -> Case {
        let limits = [(say!(lang, "limit:", "limite :"), &self.limits[..])];

        Case {
            name: self.id.to_owned(),
            took: std::time::Duration::from_millis(self.duration_ms),
            details: self.details(lang, None) + &rows(limits, None),
        }
    }
}

/// Escapes the texts, and aligns their lines beside the labels, within `width` columns.
fn rows<'a>(
    parts: impl IntoIterator<Item = (String, &'a [String])>,
    width: Option<usize>,
) -> String {
    let fit = |line| match width {
        Some(width) => for_terminal(&clean(line), width.saturating_sub(MARGIN)),
        None => clean(line),
    };
    let mut rows = String::new();
    for (label, texts) in parts {
        let mut label = format!("    {label}");
        for fitted in texts.iter().flat_map(|text| text.lines()).map(fit) {
            for line in fitted.lines() {
                rows += &format!("{:MARGIN$}{line}\n", std::mem::take(&mut label));
            }
        }
    }
    rows
}

fn verdict_word(verdict: Option<Verdict>, lang: Lang) -> String {
    match verdict {
        Some(Verdict::Passed) => say!(lang, "passed", "réussi"),
        Some(Verdict::Failed) => say!(lang, "failed", "échec"),
        Some(Verdict::Unknown) => say!(lang, "unknown", "inconnu"),
        None => say!(lang, "skipped", "ignoré"),
    }
}
