//! The report of a search or of a single run, as text or JSON.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;

use crate::base::error_code::ErrorCode;
use crate::base::order::CollectMap;
use crate::base::text::{format_count, format_number};
use crate::cli::judge::sim::inspected_run::InspectedRun;
use crate::cli::judge::sim::search_config::SearchConfig;
use crate::cli::judge::sim::{Sim, resume, stop_flag, with_error};
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::ending::{Summary, Verdict, outcome_of};
use crate::cli::shared::report::{BROKEN, repeat_line_with_version, run_name};
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::front::views::junit::TestCase;
use crate::model::plan::Plan;
use crate::sim::{Coverage, SeedViolation, Tally, generate_plan, words};

/// Programs also read the counts in `met` by these names.
const OLD_NAMES: [(Coverage, &str); 9] = [
    (Coverage::Duplicated, "a message doubled"),
    (
        Coverage::NamedRepeat,
        "a named write repeated, and done once",
    ),
    (Coverage::Paused, "a node standing still"),
    (Coverage::Resumed, "a node that noticed it had stood still"),
    (Coverage::Restored, "a node whose disk was lost votes again"),
    (Coverage::TransferRefused, "a transfer that came to nothing"),
    (Coverage::OutcomeUnknown, "a write of which nobody knows"),
    (Coverage::Mismatch, "an append that did not fit"),
    (Coverage::Truncated, "entries taken back"),
];

/// The text lists at most this number of failing seeds after the first.
const MAX_LISTED: usize = 10;

pub(super) struct SearchReport<'a> {
    pub(super) args: &'a Sim,
    pub(super) global: &'a GlobalArgs,
    /// `None` if the run was read from a file.
    pub(super) config: Option<&'a SearchConfig>,
    pub(super) tally: &'a Tally,
    /// Whether the search ended without an interruption.
    pub(super) is_complete: bool,
}

impl SearchReport<'_> {
    /// Writes the files of a search, or of the single run of `plan`.
    pub(super) fn write(&self, plan: Option<&Arc<Plan>>) -> Result<Summary, CliError> {
        let first = self.tally.violations.first();
        let inspected = self.inspected_run(first, plan)?;
        let written = inspected.as_ref().map(|run| self.write_files(first, run));
        let mut lines = vec![self.headline(plan)];
        self.describe(inspected.as_ref(), &mut lines);
        let json = self.summary(inspected.as_ref());
        let mut summary = Summary::new(self.result(), !self.is_complete, lines.join("\n"), &json);
        summary.name = "random faults".to_owned();
        if let Some(why) = self.why_inconclusive().filter(|_| self.is_kept()) {
            let error = CliError::new(ErrorCode::TooLittle, why);
            let hint = "so the good result proves nothing; to see what happened: --stats";
            summary.errors.push(if self.global.json {
                error
            } else {
                error.hint(hint)
            });
            summary.released_exit = Some(BROKEN);
        }
        Ok(with_error(summary, written.and_then(Result::err)))
    }

    /// The trace is the whole output, and only a violation changes its exit code.
    pub(super) fn after_trace(&self, plan: &Arc<Plan>, is_broken: bool) -> Summary {
        let mut case = TestCase::error("random faults", self.headline(Some(plan)));
        case.outcome = outcome_of(self.result());
        Summary {
            released_exit: Some(if is_broken { BROKEN } else { 0 }),
            cases: vec![case],
            ..Summary::new(self.result(), false, String::new(), &self.summary(None))
        }
    }

    fn is_kept(&self) -> bool {
        self.tally.violations.is_empty() && self.is_complete && self.tally.stats.undecided == 0
    }

    fn result(&self) -> Verdict {
        match self.is_kept() && self.why_inconclusive().is_none() {
            true => Verdict::Passed,
            false if self.tally.violations.is_empty() => Verdict::Unknown,
            false => Verdict::Failed,
        }
    }

    fn headline(&self, plan: Option<&Arc<Plan>>) -> String {
        let (tally, verdict) = (self.tally, self.verdict());
        if let Some(plan) = plan {
            let name = run_name(&plan.mode, plan.nodes, plan.seed, false);
            return format!("{name}: {verdict}\n  {}", words::drawn(plan));
        }
        let time = Duration::from_secs(tally.virtual_time / 1_000_000);
        let time = humantime::format_duration(time);
        let flags = self.config.map_or("", |config| &config.flags);
        let seeds = format_count(tally.seeds, "seed", "seeds");
        format!("{seeds}, {time} of virtual time: {verdict}\n  {flags}")
    }

    fn verdict(&self) -> String {
        let undecided = self.tally.stats.undecided;
        let kept = match (undecided, self.is_complete) {
            (0, true) => "every promise kept".to_owned(),
            (0, false) => "every promise kept so far".to_owned(),
            (runs, _) => format!("UNDECIDED in {}", format_count(runs, "run", "runs")),
        };
        match self.tally.violations.first() {
            Some(violation) => verdict_of(violation).to_uppercase(),
            None if self.is_complete => kept,
            None => format!("interrupted; {kept}"),
        }
    }

    /// Returns why the runs prove nothing, if too little happened in them.
    fn why_inconclusive(&self) -> Option<String> {
        let options = &self.config?.options;
        if let Some(why) = self.tally.too_quiet(options) {
            return Some(why);
        }
        let missing = self.tally.missing_coverage(options);
        if self.tally.seeds < 10_000 || missing.is_empty() {
            return None;
        }
        let names: Vec<&str> = missing.iter().map(|coverage| coverage.text()).collect();
        Some(format!(
            "never happened in {} seeds: {}",
            self.tally.seeds,
            names.join("; ")
        ))
    }

    /// Returns the first failing run, shrunk. If no run failed, returns the run of `--seed`, if it is to be explained
    /// or drawn.
    fn inspected_run(
        &self,
        violation: Option<&SeedViolation>,
        plan: Option<&Arc<Plan>>,
    ) -> Result<Option<InspectedRun>, CliError> {
        let Some(violation) = violation else {
            let plan = plan.filter(|_| self.needs_inspected_run());
            return Ok(plan.map(InspectedRun::whole));
        };
        let plan = match (plan, self.config) {
            (Some(plan), _) => plan.clone(),
            (None, Some(config)) => Arc::new(generate_plan(&config.options, violation.seed)),
            (None, None) => return Ok(None),
        };
        let stop = stop_flag()?;
        out::note(
            self.global,
            &format!(
                "removing events from seed {} that are not needed for the failure; Ctrl-C ends this early",
                plan.seed
            ),
        );
        Ok(InspectedRun::shrunk(&plan, self.args.shrink, &stop))
    }

    /// Returns whether a run is to be explained or drawn.
    fn needs_inspected_run(&self) -> bool {
        self.args.explain || self.args.html.is_some()
    }

    fn command(&self, seed: u64) -> String {
        match (self.config, &self.args.replay) {
            (Some(config), _) => config.command(seed),
            (None, Some(file)) => {
                let command = CommandLine::new("sim").arg("--replay").path(file);
                command.to_string()
            }
            (None, None) => String::new(),
        }
    }

    fn describe(&self, run: Option<&InspectedRun>, lines: &mut Vec<String>) {
        let stats = &self.tally.stats;
        lines.push(format!(
            "  {}; {} of {} were acknowledged writes, {} without a known outcome; {}, {}",
            format_count(stats.events, "event", "events"),
            format_number(stats.acknowledged),
            format_count(stats.invoked, "operation", "operations"),
            format_number(stats.unknown),
            format_count(
                stats.leader_changes,
                "change of leader",
                "changes of leader"
            ),
            format_count(stats.snapshots, "snapshot", "snapshots")
        ));
        if stats.undecided > 0 {
            lines.push(format!(
                "  {} not decided: the clients' operations are too many to check, so the guarantee may or may not hold",
                format_count(stats.undecided, "run is", "runs are")
            ));
        }
        if self.global.verbose && self.tally.seeds > 1 {
            let (acknowledged, changes, kinds) = self.tally.median();
            lines.push(format!(
                "  medians over all seeds: {acknowledged} acknowledged writes, \
                {changes} changes of leader, {kinds} kinds of faults that took effect"
            ));
        }
        if self.args.stats {
            self.describe_stats(lines);
        }
        self.describe_violations(run, lines)
    }

    fn describe_stats(&self, lines: &mut Vec<String>) {
        let stats = &self.tally.stats;
        for coverage in Coverage::ALL {
            lines.push(format!(
                "  {:>12}  {}",
                format_number(stats.count(*coverage)),
                coverage.text()
            ));
        }
        for (kind, count) in stats.all_messages() {
            lines.push(format!(
                "  {:>12}  {} messages",
                format_number(count),
                words::kind(kind)
            ));
        }
        if let Some(config) = self.config {
            for coverage in self.tally.missing_coverage(&config.options) {
                lines.push(format!(
                    "  never happened, although these faults can cause it: {}",
                    coverage.text()
                ));
            }
        }
    }

    fn describe_violations(&self, run: Option<&InspectedRun>, lines: &mut Vec<String>) {
        let all = &self.tally.violations;
        let Some(first) = all.first() else {
            return self.describe_unbroken(run, lines);
        };
        let what = verdict_of(first).to_uppercase();
        lines.push(format!(
            "\n{what}: {} (seed {}, after {:.3} s)",
            first.invariant,
            first.seed,
            first.at as f64 / 1e6
        ));
        lines.push(format!("  {}", first.what));
        if let Some(run) = run {
            let first = match all.len() {
                2.. if self.needs_inspected_run() => "the first of those that fail, ",
                _ => "",
            };
            lines.push(format!(
                "  {first}shrunk to {} of {} events, on {} nodes:",
                run.events(),
                format_number(run.original_events as u64),
                run.plan.nodes
            ));
            self.describe_story(run, lines);
        }
        lines.push(repeat_line_with_version(&self.command(first.seed)));
        if all.len() > 1 {
            lines.push(format!("\n{} seeds fail:", format_number(all.len() as u64)));
        }
        for violation in all.iter().skip(1).take(MAX_LISTED) {
            lines.push(format!(
                "  seed {}: {}: {}",
                violation.seed, violation.invariant, violation.what
            ));
        }
        match all.len().saturating_sub(MAX_LISTED + 1) {
            0 => {}
            more => lines.push(format!("  … and {more} more")),
        }
    }

    /// Adds the run in sentences, or the lines of its trace.
    fn describe_story(&self, run: &InspectedRun, lines: &mut Vec<String>) {
        let story = match self.args.explain {
            true => run.timed_sentences(),
            false => run.lines(),
        };
        lines.extend(story.iter().map(|line| format!("    {line}")));
    }

    fn describe_unbroken(&self, run: Option<&InspectedRun>, lines: &mut Vec<String>) {
        match run {
            Some(run) if self.args.explain => self.describe_story(run, lines),
            None if self.needs_inspected_run() => lines.push(format!(
                "  no run failed, so there is none to explain or to draw; to see a single run: {}",
                self.command(self.config.map_or(0, |config| config.first))
            )),
            _ => {}
        }
    }

    /// Writes the files of `--keep` and `--html`.
    fn write_files(
        &self,
        violation: Option<&SeedViolation>,
        run: &InspectedRun,
    ) -> Result<(), CliError> {
        if let (Some(file), Some(violation)) = (&self.args.keep, violation) {
            let command = self.command(violation.seed);
            resume::save_run(file, &command, &violation.invariant, &run.plan)?;
        }
        if let Some(file) = &self.args.html {
            run.draw(file, violation, &self.command(run.plan.seed), self.global)?;
        }
        Ok(())
    }
}

fn verdict_of(violation: &SeedViolation) -> &'static str {
    match violation.is_liveness_violation() {
        true => "stuck",
        false => "unsafe",
    }
}

#[derive(Serialize)]
struct SearchSummary<'a> {
    version: &'a str,
    command: String,
    verdict: &'a str,
    whole: bool,
    seeds: u64,
    virtual_seconds: f64,
    events: u64,
    operations: u64,
    acknowledged: u64,
    unknown: u64,
    undecided: u64,
    leader_changes: u64,
    elections: u64,
    crashes: u64,
    partitions: u64,
    snapshots: u64,
    median: Median,
    met: BTreeMap<&'static str, u64>,
    never_met: Vec<&'static str>,
    too_little: Option<String>,
    /// Explains the run of `--seed`, if it did not fail.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    explanation: Vec<String>,
    violations: Vec<ViolationSummary<'a>>,
}

#[derive(Serialize)]
struct Median {
    acknowledged: u32,
    leader_changes: u32,
    kinds_of_faults: u8,
}

/// A failing seed. Only the first one is shrunk and explained.
#[derive(Serialize)]
struct ViolationSummary<'a> {
    seed: u64,
    verdict: &'a str,
    invariant: &'a str,
    what: &'a str,
    at_ms: f64,
    command: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    events: Option<usize>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    story: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    explanation: Vec<String>,
}

impl SearchReport<'_> {
    fn summary<'a>(&'a self, run: Option<&InspectedRun>) -> SearchSummary<'a> {
        let (tally, stats) = (self.tally, &self.tally.stats);
        let (acknowledged, leader_changes, kinds_of_faults) = tally.median();
        let options = self.config.map(|config| &config.options);
        let missing = options.map_or(Vec::new(), |options| tally.missing_coverage(options));
        let violations = tally.violations.iter().enumerate();
        let violations =
            violations.map(|(at, found)| self.violation_summary(found, run.filter(|_| at == 0)));
        SearchSummary {
            version: env!("CARGO_PKG_VERSION"),
            command: self
                .config
                .map_or(String::new(), |config| config.flags.clone()),
            verdict: match tally.violations.first() {
                Some(found) => verdict_of(found),
                None if stats.undecided > 0 => "undecided",
                None => "safe",
            },
            whole: self.is_complete,
            seeds: tally.seeds,
            virtual_seconds: tally.virtual_time as f64 / 1e6,
            events: stats.events,
            operations: stats.invoked,
            acknowledged: stats.acknowledged,
            unknown: stats.unknown,
            undecided: stats.undecided,
            leader_changes: stats.leader_changes,
            elections: stats.count(Coverage::Election),
            crashes: stats.count(Coverage::Killed) + stats.count(Coverage::PowerCut),
            partitions: stats.count(Coverage::Partitioned)
                + stats.count(Coverage::Isolated)
                + stats.count(Coverage::CutOneWay),
            snapshots: stats.snapshots,
            median: Median {
                acknowledged,
                leader_changes,
                kinds_of_faults,
            },
            met: Coverage::ALL
                .iter()
                .map(|met| (*met, met.text()))
                .chain(OLD_NAMES)
                .map(|(met, name)| (name, stats.count(met)))
                .collect_map(),
            never_met: missing.into_iter().map(Coverage::text).collect(),
            too_little: self.why_inconclusive(),
            explanation: match tally.violations.is_empty() {
                true => self.explanation(run),
                false => Vec::new(),
            },
            violations: violations.collect(),
        }
    }

    fn violation_summary<'a>(
        &self,
        violation: &'a SeedViolation,
        run: Option<&InspectedRun>,
    ) -> ViolationSummary<'a> {
        ViolationSummary {
            seed: violation.seed,
            verdict: verdict_of(violation),
            invariant: &violation.invariant,
            what: &violation.what,
            at_ms: violation.at as f64 / 1e3,
            command: self.command(violation.seed),
            events: run.map(InspectedRun::events),
            story: run.map_or(Vec::new(), InspectedRun::lines),
            explanation: self.explanation(run),
        }
    }

    fn explanation(&self, run: Option<&InspectedRun>) -> Vec<String> {
        let run = run.filter(|_| self.args.explain);
        run.map_or(Vec::new(), InspectedRun::sentences)
    }
}
