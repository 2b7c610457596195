//! `sim --exhaustive`: checks every possible order of events, within limits.

use std::io::Write;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::atomic::Ordering;

use clap::Args;
use serde::Serialize;

use crate::base::shell::quote_path;
use crate::base::text::{format_count, format_number};
use crate::cli::judge::sim::{Sim, live_counterexample, stop_flag, with_error};
use crate::cli::shared::command_line::{CommandLine, name_of};
use crate::cli::shared::ending::{Summary, Verdict};
use crate::cli::shared::mode_args::ModeFlags;
use crate::cli::shared::progress::ProgressLine;
use crate::cli::shared::report::{BROKEN, repeat_line_with_version};
use crate::cli::shared::{CliError, GlobalArgs, out, runtime};
use crate::sim::model_check::{
    Bounds, Explored, Invariant, PathStep, SearchEnd, explore_with_path,
};

const DEFAULT_NODES: u8 = 3;

#[derive(Args)]
#[command(next_help_heading = "Exhaustive search")]
pub(super) struct ModelCheckArgs {
    /// Instead of random runs, check every interleaving of message deliveries, losses, crashes and timeouts within the
    /// limits below
    #[arg(long, conflicts_with_all = ["seeds", "seed", "time", "faults",
        "clients", "ops", "expect", "jobs", "until_found", "trace", "shrink", "explain", "html", "stats", "resume", "replay"])]
    exhaustive: bool,
    /// Maximum number of steps in a sequence [default: unlimited]
    #[arg(long, value_name = "N", requires = "exhaustive")]
    depth: Option<u32>,
    /// Total number of timeouts [default: 2]
    #[arg(long, value_name = "N", requires = "exhaustive")]
    timeouts: Option<u32>,
    /// Total number of crashes; a crashed node can restart at any later time [default: 1]
    #[arg(long, value_name = "N", requires = "exhaustive")]
    crashes: Option<u32>,
    /// Total number of client writes [default: 1]
    #[arg(long, value_name = "N", requires = "exhaustive")]
    writes: Option<u32>,
    /// Total number of heartbeats, not counting each leader's first [default: 0]
    #[arg(long, value_name = "N", requires = "exhaustive")]
    heartbeats: Option<u32>,
    /// Total number of duplicated messages [default: 0]
    #[arg(long, value_name = "N", requires = "exhaustive")]
    duplicates: Option<u32>,
    /// Comma-separated invariants to check [default: those that the mode guarantees]
    #[arg(
        long,
        value_name = "WHAT",
        value_enum,
        value_delimiter = ',',
        requires = "exhaustive"
    )]
    invariant: Vec<Invariant>,
    /// Stop without a result after exploring this many states [default: 4294967294]
    #[arg(long, value_name = "N", requires = "exhaustive")]
    most_states: Option<u32>,
}

impl ModelCheckArgs {
    pub(super) fn is_enabled(&self) -> bool {
        self.exhaustive
    }
}

pub(super) fn run(args: &Sim, global: &GlobalArgs) -> Result<Summary, CliError> {
    let bounds = bounds(args)?;
    let stop = stop_flag()?;
    let progress = ProgressLine::new(global);
    let (found, path) = explore_with_path(&bounds, &mut |found| {
        progress.show(|| {
            format!(
                "{}, {} steps deep",
                progress_line(found, &progress),
                found.depth
            )
        });
        match stop.load(Ordering::Relaxed) {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    });
    let line = progress_line(&found, &progress);
    drop(progress);
    if !global.quiet {
        let _ = writeln!(std::io::stderr().lock(), "{line}");
    }
    let report = ModelCheckReport {
        bounds: &bounds,
        found: &found,
    };
    let verdict = match found.end {
        SearchEnd::Exhausted | SearchEnd::Depth => Verdict::Passed,
        SearchEnd::Violated => Verdict::Failed,
        SearchEnd::Full | SearchEnd::Stopped => Verdict::Unknown,
    };
    let is_interrupted = matches!(found.end, SearchEnd::Stopped);
    let mut lines = Vec::new();
    report.describe(&mut lines);

    let mut error = None;
    match report.keep(args.keep.as_deref(), &path, global) {
        Ok(line) => lines.extend(line),
        Err(failure) => error = Some(failure),
    }

    let summary = Summary::new(verdict, is_interrupted, lines.join("\n"), &report.summary());
    let summary = Summary {
        name: "exhaustive search".to_owned(),
        released_exit: matches!(found.end, SearchEnd::Full).then_some(BROKEN),
        ..summary
    };
    Ok(with_error(summary, error))
}

fn bounds(args: &Sim) -> Result<Bounds, CliError> {
    let (mode, flags) = (args.mode.mode(None), &args.exhaustive);
    let raft_options = args.mode.raft_options(mode)?;
    if !raft_options.random_timeout {
        return Err(CliError::usage(
    "--fixed-timeout has no effect with --exhaustive, where a timeout can happen at any time",
    )
        .hint("leave it out"));
    }
    let defaults = Bounds::of(mode);
    let bounds = Bounds {
        nodes: args.nodes.unwrap_or(DEFAULT_NODES).into(),
        depth: flags.depth,
        timeouts: flags.timeouts.unwrap_or(defaults.timeouts),
        crashes: flags.crashes.unwrap_or(defaults.crashes),
        writes: flags.writes.unwrap_or(defaults.writes),
        heartbeats: flags.heartbeats.unwrap_or(defaults.heartbeats),
        duplicates: Some(flags.duplicates.unwrap_or(0)),
        most_states: flags.most_states.map_or(defaults.most_states, u64::from),
        raft_options,
        invariants: match flags.invariant.is_empty() {
            true => defaults.invariants,
            false => flags.invariant.clone(),
        },
        ..defaults
    };
    match bounds.problem() {
        Some(problem) => Err(CliError::usage(problem)),
        None => Ok(bounds),
    }
}

fn progress_line(found: &Explored, progress: &ProgressLine) -> String {
    let seconds = progress.seconds();
    let rate = (found.states as f64 / seconds) as u64;
    let (states, rate) = (format_number(found.states), format_number(rate));
    format!("{states} states in {seconds:.1} s, {rate} a second")
}

struct ModelCheckReport<'a> {
    bounds: &'a Bounds,
    found: &'a Explored,
}

#[derive(Serialize)]
struct ModelCheckSummary<'a> {
    version: &'a str,
    command: String,
    verdict: &'a str,
    whole: bool,
    nodes: usize,
    bounds: Limits,
    states: u64,
    represented: u64,
    configurations: u64,
    transitions: u64,
    deepest: u32,
    highest_term: u64,
    node_states: u64,
    messages: u64,
    invariants: Vec<String>,
    violations: Vec<ModelCheckViolation<'a>>,
}

#[derive(Serialize)]
struct Limits {
    depth: Option<u32>,
    timeouts: u32,
    crashes: u32,
    writes: u32,
    heartbeats: u32,
    duplicates: Option<u32>,
    losses: &'static str,
}

#[derive(Serialize)]
struct ModelCheckViolation<'a> {
    invariant: String,
    what: &'a str,
    story: &'a [String],
}

impl ModelCheckReport<'_> {
    fn verdict(&self) -> &'static str {
        match self.found.end {
            SearchEnd::Exhausted | SearchEnd::Depth => "proved within these bounds",
            SearchEnd::Violated => "UNSAFE",
            SearchEnd::Full => {
                "not a proof: there are more states than --most-states allows; no violation so far"
            }
            SearchEnd::Stopped => "not a proof: interrupted; no violation so far",
        }
    }

    /// Describes the limits of the search.
    fn allowed(&self) -> String {
        let bounds = self.bounds;
        let listed = [
            format_count(bounds.timeouts, "timeout", "timeouts"),
            format_count(bounds.crashes, "crash", "crashes"),
            format_count(bounds.writes, "write", "writes"),
            format_count(
                bounds.heartbeats,
                "heartbeat interval",
                "heartbeat intervals",
            ),
            format_count(
                bounds.duplicates.unwrap_or(0),
                "message that arrives twice",
                "messages that arrive twice",
            ),
        ];
        let steps = match bounds.depth {
            Some(depth) => format!("paths of up to {depth} steps"),
            None => "paths of any length".to_owned(),
        };
        format!(
            "every order of arrivals, any losses, {}; {steps}",
            listed.join(", ")
        )
    }

    fn names(&self) -> Vec<String> {
        let all = self.bounds.invariants.iter();
        all.map(ToString::to_string).collect()
    }

    /// Returns the command that repeats the search.
    fn command(&self) -> String {
        let (bounds, defaults) = (self.bounds, Bounds::of(self.bounds.mode));
        let mut command = CommandLine::new("sim")
            .flag("exhaustive", true)
            .args(&ModeFlags::command_line(bounds.mode, bounds.raft_options))
            .option("nodes", bounds.nodes);
        let limits = [
            ("depth", bounds.depth, None),
            ("timeouts", Some(bounds.timeouts), Some(defaults.timeouts)),
            ("crashes", Some(bounds.crashes), Some(defaults.crashes)),
            ("writes", Some(bounds.writes), Some(defaults.writes)),
            (
                "heartbeats",
                Some(bounds.heartbeats),
                Some(defaults.heartbeats),
            ),
            ("duplicates", bounds.duplicates, defaults.duplicates),
        ];
        for (flag, limit, default) in limits {
            if let Some(limit) = limit.filter(|_| limit != default) {
                command = command.option(flag, limit);
            }
        }
        if bounds.invariants != defaults.invariants {
            let names: Vec<String> = bounds.invariants.iter().copied().map(name_of).collect();
            command = command.option("invariant", names.join(","));
        }
        command.to_string()
    }

    fn describe(&self, lines: &mut Vec<String>) {
        let (bounds, found) = (self.bounds, self.found);
        lines.push(format!(
            "{}, {} nodes, exhaustive search: {}",
            bounds.mode,
            bounds.nodes,
            self.verdict()
        ));
        lines.push(format!("  {}", self.allowed()));
        lines.push(format!(
            "  {} states{}; {} different ones if messages in flight are ignored; {} transitions",
            format_number(found.states),
            match found.represented == found.states {
                true => String::new(),
                false => format!(
                    " (they represent {}, which differ only in the names of nodes)",
                    format_number(found.represented)
                ),
            },
            format_number(found.configurations),
            format_number(found.transitions)
        ));
        lines.push(format!(
            "  the deepest is {} steps away{}; the highest term is {}",
            found.depth,
            match found.end {
                SearchEnd::Exhausted => ", and there are no other states",
                SearchEnd::Depth => ", and deeper ones were not checked",
                _ => "",
            },
            found.term
        ));
        self.describe_outcome(lines)
    }

    fn describe_outcome(&self, lines: &mut Vec<String>) {
        let names = self.names().join(", ");
        let Some(violation) = &self.found.violation else {
            return match self.found.end.is_whole() {
                true => lines.push(format!("  no state breaks {names}")),
                false => lines.push(format!("  no explored state violates {names}")),
            };
        };
        lines.push(format!(
            "\nUNSAFE: {}\n  {}\n  no shorter path leads to a violation than these {} steps:",
            violation.invariant,
            violation.why,
            violation.steps.len()
        ));
        for (at, step) in (1..).zip(&violation.steps) {
            lines.push(format!("    {at:>2}. {step}"));
        }
        lines.push(repeat_line_with_version(&self.command()))
    }

    /// Writes the script of a counterexample. Returns the line of the report that mentions it.
    fn keep(
        &self,
        file: Option<&Path>,
        path: &[PathStep],
        global: &GlobalArgs,
    ) -> Result<Option<String>, CliError> {
        let Some(violation) = &self.found.violation else {
            if let Some(file) = file {
                out::warn(&format!(
                    "{} is not written, because the search has found no violation",
                    file.display()
                ));
            }
            return Ok(None);
        };
        let Some(file) = file else {
            return Ok(Some(
                "  to open it in a live cluster, add: --keep FILE.sh".to_owned(),
            ));
        };

        let search = self.command();
        let mut line = None;
        runtime::serve(Box::pin(async {
            match live_counterexample::translate(self.bounds, violation, path, &search, global)
                .await?
            {
                Ok(script) => {
                    out::write(file, &script)?;
                    line = Some(format!(
                        "  to open it in a live cluster: sh {}",
                        quote_path(file)
                    ));
                }
                Err(why) => out::warn(&format!("{} is not written, because {why}", file.display())),
            }
            Ok(())
        }))?;
        Ok(line)
    }

    fn summary(&self) -> ModelCheckSummary<'_> {
        let (bounds, found) = (self.bounds, self.found);
        let violations = found.violation.iter().map(|violation| ModelCheckViolation {
            invariant: violation.invariant.to_string(),
            what: &violation.why,
            story: &violation.steps,
        });
        ModelCheckSummary {
            version: env!("CARGO_PKG_VERSION"),
            command: self.command(),
            verdict: match found.end {
                SearchEnd::Exhausted | SearchEnd::Depth => "proved",
                SearchEnd::Violated => "unsafe",
                SearchEnd::Full | SearchEnd::Stopped => "unfinished",
            },
            whole: found.end.is_whole(),
            nodes: bounds.nodes,
            bounds: Limits {
                depth: bounds.depth,
                timeouts: bounds.timeouts,
                crashes: bounds.crashes,
                writes: bounds.writes,
                heartbeats: bounds.heartbeats,
                duplicates: bounds.duplicates,
                losses: "any",
            },
            states: found.states,
            represented: found.represented,
            configurations: found.configurations,
            transitions: found.transitions,
            deepest: found.depth,
            highest_term: found.term,
            node_states: found.node_states,
            messages: found.messages,
            invariants: self.names(),
            violations: violations.collect(),
        }
    }
}
