//! The report of a search or of a single run, as text. `report_json.rs` has the same as JSON.
//!
//! The result comes from [`SearchReport::record`]: a search passes only if it ran to its end, found no violation,
//! decided every history, and enough happened in its runs. The first failing run is shrunk, and shown with the command
//! that repeats it.

use std::sync::Arc;
use std::time::Duration;

use crate::base::rules::MissingRules;
use crate::base::text::{format_count, format_number};
use crate::cli::judge::sim::inspected_run::InspectedRun;
use crate::cli::judge::sim::search_config::SearchConfig;
use crate::cli::judge::sim::{Sim, resume, stop_flag};
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::ending::Summary;
use crate::cli::shared::report::{describe_missing_rules, repeat_line_with_version, run_name};
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::model::plan::Plan;
use crate::sim::{Coverage, Exemption, SeedViolation, Tally, words};
use crate::trials::record::{Claim, Evidence, Finding, Record, Verdict};

/// In a search of so many seeds, every expected case must have happened.
const SEEDS_FOR_FULL_COVERAGE: u64 = 10_000;

/// The text lists at most this number of failing seeds after the first.
const MAX_LISTED: usize = 10;

pub(super) struct SearchReport<'a> {
    pub(super) args: &'a Sim,
    pub(super) global: &'a GlobalArgs,
    /// `None` if the run was read from a file.
    pub(super) config: Option<&'a SearchConfig>,
    pub(super) missing_rules: MissingRules,
    pub(super) tally: &'a Tally,
    /// Whether the search ended without an interruption.
    pub(super) is_complete: bool,
}

impl SearchReport<'_> {
    /// Writes the files of a search, or of the single run of `plan`.
    pub(super) fn write(&self, plan: Option<&Arc<Plan>>) -> Result<Summary, CliError> {
        let violation = self.tally.violations.first();
        let inspected = self.inspected_run(violation, plan)?;
        let run = inspected.as_ref();

        // The report is printed even if a file cannot be written.
        let file_error = run.and_then(|run| self.write_files(violation, run).err());

        let mut lines = vec![self.headline(plan)];
        self.describe(run, &mut lines);

        Ok(Summary {
            errors: Vec::from_iter(file_error),
            ..self.summary(lines.join("\n"), run)
        })
    }

    pub(super) fn summary(&self, text: String, run: Option<&InspectedRun>) -> Summary {
        let failure = self.tally.violations.first().map_or("unsafe", kind_of);

        Summary {
            json_verdicts: ["safe", failure, "undecided"],
            ..Summary::new(
                "random faults".to_owned(),
                self.record(run),
                text,
                &self.json(run),
            )
        }
    }

    /// The witness is that of `run`, because the report shows its events.
    fn record(&self, run: Option<&InspectedRun>) -> Record {
        let shown = run.and_then(InspectedRun::violation);
        let finding = shown.map_or_else(|| self.invariants(), Finding::Violated);

        let mut record = Record::default();
        record.require(Claim::Invariants, finding);

        if let Some(why) = self.why_inconclusive() {
            let why = format!("{why}; to see what happened: --stats");
            record.require(Claim::Workload, Finding::untested(why));
        }
        if !self.is_complete {
            record.interrupt("the search was interrupted before it found a violation");
        }
        record.doubt_without(self.missing_rules);

        let runs = format_count(self.tally.seeds, "run", "runs");
        record.explain(Verdict::Passed, format!("every promise held in {runs}"));
        if let Some(violation) = self.tally.violations.first() {
            let reason = format!("{} (seed {})", record.reason(), violation.seed);
            record.explain(Verdict::Failed, reason);
        }
        record
    }

    /// In the simulator, the promise is one of the invariants.
    fn invariants(&self) -> Finding {
        let Tally { stats, seeds, .. } = self.tally;
        if let Some(violation) = self.tally.violations.first() {
            return Finding::violated(&violation.invariant, violation.what.clone());
        }
        if stats.undecided > 0 {
            let runs = format_count(stats.undecided, "run has", "runs have");
            return Finding::unobserved(format!(
                "{runs} too many operations to check; give fewer --clients or --ops"
            ));
        }

        let events = Evidence::of(stats.events, "event", "events");
        Finding::held_if(events, "nothing happened").leaving_out(stats.exemptions.describe(*seeds))
    }

    fn headline(&self, plan: Option<&Arc<Plan>>) -> String {
        if let Some(plan) = plan {
            let mode = plan.describe_mode();
            let name = run_name(&mode, plan.nodes, plan.seed, false);
            return format!("{name}\n  {}", words::drawn(plan));
        }

        let time = Duration::from_secs(self.tally.virtual_time / 1_000_000);
        let time = humantime::format_duration(time);
        let flags = self.config.map_or("", |config| &config.flags);
        let seeds = format_count(self.tally.seeds, "seed", "seeds");
        format!("{seeds}, {time} of virtual time\n  {flags}")
    }

    /// Returns why the runs prove nothing, if too little happened in them.
    pub(super) fn why_inconclusive(&self) -> Option<String> {
        let exemptions = &self.tally.stats.exemptions;
        let untested = exemptions.runs_with(Exemption::UntestedPromise);
        if untested > 0 && untested == self.tally.seeds {
            return Some("no run has tested the promise of --expect".to_owned());
        }

        let options = &self.config?.options;
        if let Some(why) = self.tally.too_quiet(options) {
            return Some(why);
        }

        let missing = self.tally.missing_coverage(options);
        if self.tally.seeds < SEEDS_FOR_FULL_COVERAGE || missing.is_empty() {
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
            if !self.needs_inspected_run() {
                return Ok(None);
            }
            return Ok(plan.map(InspectedRun::whole));
        };

        let failing = match (plan, self.config) {
            (Some(plan), _) => plan.clone(),
            (None, Some(config)) => config.plan(violation.seed),
            (None, None) => return Ok(None),
        };

        let stop = stop_flag()?;
        let note = format!(
            "removing events from seed {} that are not needed for the failure; \
            Ctrl-C ends this early",
            failing.seed
        );
        out::note(self.global, &note);
        Ok(InspectedRun::shrunk(&failing, self.args.shrink, &stop))
    }

    /// Returns whether a run is to be explained or drawn.
    fn needs_inspected_run(&self) -> bool {
        self.args.explain || self.args.html.is_some()
    }

    /// Returns the command that repeats the run of `seed`.
    pub(super) fn command(&self, seed: u64) -> String {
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
        lines.extend(describe_missing_rules(self.missing_rules));
        self.describe_totals(lines);

        // The totals are the evidence, so only the gaps remain to be named.
        let gaps = self.record(None).describe_gaps();
        lines.extend(gaps.iter().map(|gap| format!("  {gap}")));

        if self.args.stats {
            self.describe_stats(lines);
        }

        match self.tally.violations.split_first() {
            Some((first, others)) => {
                self.describe_violation(first, run, lines);
                list_other_violations(others, lines);
            }
            None => self.describe_unbroken(run, lines),
        }
    }

    fn describe_totals(&self, lines: &mut Vec<String>) {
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

        if self.global.verbose && self.tally.seeds > 1 {
            let (acknowledged, changes, kinds) = self.tally.median();
            lines.push(format!(
                "  medians over all seeds: {acknowledged} acknowledged writes, \
                {changes} changes of leader, {kinds} kinds of faults that took effect"
            ));
        }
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

    /// Describes the first violation, and its shrunk `run`.
    fn describe_violation(
        &self,
        violation: &SeedViolation,
        run: Option<&InspectedRun>,
        lines: &mut Vec<String>,
    ) {
        lines.push(format!(
            "\nviolated: {} (seed {}, after {:.3} s)",
            violation.invariant,
            violation.seed,
            violation.at as f64 / 1e6
        ));
        lines.push(format!("  {}", violation.what));

        if let Some(run) = run {
            let has_others = self.tally.violations.len() > 1;
            let is_in_order_of_seeds = self.missing_rules.is_empty();
            let which = if has_others && is_in_order_of_seeds && self.needs_inspected_run() {
                "the first of those that fail, "
            } else {
                ""
            };
            lines.push(format!(
                "  {which}shrunk to {} of {} events, on {} nodes:",
                run.events(),
                format_number(run.original_events as u64),
                run.plan.nodes
            ));
            self.describe_story(run, lines);
        }

        lines.push(repeat_line_with_version(&self.command(violation.seed)));
    }

    /// Adds the run in sentences, or the lines of its trace.
    fn describe_story(&self, run: &InspectedRun, lines: &mut Vec<String>) {
        const INDENT: &str = "    ";

        let story = if self.args.explain {
            let width = out::width().unwrap_or(usize::MAX);
            run.timed_sentences(width.saturating_sub(INDENT.len()))
        } else {
            run.lines()
        };
        lines.extend(story.iter().map(|line| format!("{INDENT}{line}")));
    }

    fn describe_unbroken(&self, run: Option<&InspectedRun>, lines: &mut Vec<String>) {
        match run {
            Some(run) if self.args.explain => self.describe_story(run, lines),
            None if self.needs_inspected_run() => lines.push(format!(
                "  no run failed, so there is none to explain or to draw; \
                to see a single run: {}",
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
            run.draw(
                file,
                &self.record(Some(run)),
                &self.command(run.plan.seed),
                self.global,
            )?;
        }
        Ok(())
    }
}

/// Lists the failing seeds after the first.
fn list_other_violations(others: &[SeedViolation], lines: &mut Vec<String>) {
    if others.is_empty() {
        return;
    }

    let failing = format_number(others.len() as u64 + 1);
    lines.push(format!("\n{failing} seeds fail:"));

    for violation in others.iter().take(MAX_LISTED) {
        lines.push(format!(
            "  seed {}: {}: {}",
            violation.seed, violation.invariant, violation.what
        ));
    }
    if others.len() > MAX_LISTED {
        lines.push(format!("  … and {} more", others.len() - MAX_LISTED));
    }
}

/// Returns the value of the JSON field `verdict` for a violation.
pub(super) fn kind_of(violation: &SeedViolation) -> &'static str {
    if violation.is_liveness_violation() {
        "stuck"
    } else {
        "unsafe"
    }
}
