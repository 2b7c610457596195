//! The report of a chaos run, as text, JSON or a page.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde_json::{Value as Json, json};

use crate::chaos::losses::Losses;
use crate::chaos::measures::Measures;
use crate::chaos::verdict::{BrokenPromise, Verdict};
use crate::cli::args::GlobalArgs;
use crate::cli::chaos::Chaos;
use crate::cli::command_line::{CommandLine, format_duration, name_of};
use crate::cli::error::CliError;
use crate::cli::out;
use crate::cli::report::{
    self, BROKEN, INTERRUPTED, UNKNOWN, broken_promise, explanation_text, promise, repeat_line,
    run_name, to_sentence, verdict_name, verdict_reason, write_facts,
};
use crate::cli::sim::search_config::format_kinds;
use crate::faults::fault_text;
use crate::faults::target::Target;
use crate::harness::recorded_run::{RecordedFault, RecordedRun};
use crate::sim::plan::{PlanStep, TimedStep};
use crate::sim::recording::without_views;
use crate::sim::{Expect, Plan};
use crate::text::{clean, format_count};
use crate::views::chaos::RunPage;
use crate::views::intervals;
use crate::views::page::Tone;

pub(super) struct ChaosReport<'a> {
    pub(super) args: &'a Chaos,
    pub(super) global: &'a GlobalArgs,
    /// How long it took to check the recording.
    pub(super) judging: Duration,
    pub(super) plan: &'a Arc<Plan>,
    pub(super) run: &'a RecordedRun,
    pub(super) losses: &'a Losses,
    pub(super) measures: &'a Measures,
    pub(super) verdict: &'a Verdict,
    /// The text of the cluster's recording, if the run is drawn and there is one.
    pub(super) recorded: Option<String>,
}

/// The report lists the longest outages, up to this number.
const MAX_LISTED: usize = 8;

/// Prints the schedule before the run.
pub(super) fn announce(global: &GlobalArgs, plan: &Plan, args: &Chaos) {
    let time = humantime::format_duration(args.time);
    let name = run_name(plan, false);
    let load = format!(
        "{} operations a second by {} clients",
        args.rate, args.clients
    );
    let run = format!("{name}: {time} of {load} on {} keys", args.keys);
    out::note(global, &run);
    out::note(global, "planned:");
    for TimedStep { at, step } in &plan.steps {
        let what = match step {
            PlanStep::Fault { fault, .. } => fault_text::describe(fault, plan.nodes),
            PlanStep::Operate {
                operation, target, ..
            } => operation.describe(target.as_ref().map(Target::as_str)),
            PlanStep::Heal(_) | PlanStep::Invoke { .. } => continue,
        };
        out::note(global, &format!("  {:7.3} s  {what}", *at as f64 / 1e6));
    }
}

impl ChaosReport<'_> {
    /// Writes the files, prints the report, and returns the exit code of the verdict.
    pub(super) fn write(&self) -> Result<(), CliError> {
        let files = [
            self.args
                .history
                .as_ref()
                .map(|file| self.write_history(file)),
            self.args.html.as_ref().map(|file| self.draw(file)),
        ];
        let report = (&self.summary(), &*self.text());
        report::finish(
            self.global,
            self.exit(),
            files.into_iter().flatten(),
            report,
        )
    }

    fn write_history(&self, file: &Path) -> Result<(), CliError> {
        out::write(file, &self.run.to_json_lines())?;
        let check = CommandLine::new("check").path(file);
        let file = file.display();
        out::note(
            self.global,
            &format!("the operations of all clients are in {file}; to check them again: {check}"),
        );
        Ok(())
    }

    fn exit(&self) -> u8 {
        match self.verdict() {
            // An interrupted run can have broken its promise, too.
            "broken" => BROKEN,
            _ if self.run.final_state.is_interrupted => INTERRUPTED,
            "kept" => 0,
            _ => UNKNOWN,
        }
    }

    fn is_below_min_availability(&self) -> bool {
        let least = self.args.min_availability;
        let has_operations = self.measures.operations + self.measures.skipped > 0;
        has_operations && least.is_some_and(|least| self.measures.availability < least)
    }

    fn verdict(&self) -> &'static str {
        match self.verdict {
            Verdict::Kept | Verdict::Unknown(_) if self.is_below_min_availability() => "broken",
            verdict => verdict_name(verdict),
        }
    }

    /// Returns the verdict and the number of lost writes. A weak mode can keep its promise although writes are lost,
    /// and the headline must not hide this.
    fn headline(&self, verdict: &str) -> String {
        let allowed = self
            .losses
            .headline(&promise(self.plan), "--expect no-lost-acks");
        let expected = self.expected();
        match (self.verdict(), allowed, self.losses.counted()) {
            ("kept", Some(allowed), _) => allowed,
            (_, _, Some(lost)) => format!("{verdict}: {expected}; {lost}"),
            (_, _, None) => format!("{verdict}: {expected}"),
        }
    }

    fn effective_faults(&self) -> impl Iterator<Item = &RecordedFault> {
        self.run.faults.iter().filter(|s| s.skip_reason.is_none())
    }

    /// Describes the promise that was checked.
    fn expected(&self) -> String {
        match self.plan.expect {
            Expect::Promised => format!("what {} promises", self.plan.mode),
            _ => promise(self.plan),
        }
    }

    fn name(&self) -> String {
        run_name(self.plan, self.args.sim)
    }

    fn text(&self) -> String {
        let verdict = self.verdict().to_uppercase();
        let mut lines = vec![format!("{}: {}", self.name(), self.headline(&verdict))];
        let reasons = self.reasons();
        lines.extend(reasons.iter().map(|why| format!("  {why}")));
        if let Verdict::Broken(broken) = self.verdict {
            let explanation = broken.explanation.as_ref().map(intervals::explanation);
            lines.extend(explanation);
        }
        lines.extend(self.measured());
        lines.push(repeat_line(&self.repeat_command()));
        lines.join("\n")
    }

    /// Returns the measurements, one in each line.
    fn measured(&self) -> Vec<String> {
        let measures = self.measures;
        let mut lines = Vec::new();
        let final_operations = self
            .run
            .operations
            .iter()
            .filter(|operation| operation.is_final);
        lines.push(format!(
            "  {}, and {} more after the cluster had settled; {} \
            acknowledged; {} of them lost, {} with unknown outcome{}",
            format_count(measures.operations, "operation", "operations"),
            final_operations.count(),
            format_count(measures.acknowledged, "write", "writes"),
            self.losses.lost.len(),
            measures.ambiguous,
            match measures.skipped {
                0 => String::new(),
                n => format!("; {n} skipped, because their client was busy"),
            }
        ));
        if !self.losses.unreported.is_empty() {
            let (reported, unreported) = (self.reported(), self.losses.unreported.len());
            lines.push(format!(
            "  the cluster reported {reported} of the lost writes, and did not report {unreported}"
            ));
        }
        let without_effect = self.run.faults.len() - self.effective_faults().count();
        lines.push(format!(
            "  {} took effect{}; the leader changed {}",
            format_count(self.effective_faults().count(), "fault", "faults"),
            match without_effect {
                0 => String::new(),
                n => format!(", {n} did not"),
            },
            match measures.leader_changes {
                0 => "never".to_owned(),
                1 => "once".to_owned(),
                n => format!("{n} times"),
            }
        ));
        lines.extend(self.outages());
        lines.extend(self.latencies());
        if let (Some(counted), Some(each)) = (measures.messages, measures.messages_per_operation) {
            lines.push(format!(
                "  {each:.1} messages for each operation: the nodes \
                exchanged {} messages, and {} heartbeats and answers to them",
                counted.others, counted.heartbeats
            ));
        }
        lines
    }

    /// Returns the reasons for the verdict, without the drawing of operations.
    fn reasons(&self) -> Vec<String> {
        let mut reasons = Vec::new();
        if self.verdict() == "broken" && !matches!(self.verdict, Verdict::Broken(_)) {
            reasons.push(format!(
                "{:.2} % of the operations were answered; --min-availability requires {} %",
                self.measures.availability,
                self.args.min_availability.unwrap_or_default()
            ));
        }
        reasons.extend(verdict_reason(self.verdict));
        if self.run.final_state.is_interrupted {
            reasons.push("the run was interrupted".to_owned());
        }
        // A reason can quote values that clients read, so control characters are escaped.
        reasons.iter().map(|why| clean(why)).collect()
    }

    /// Returns how many of the lost writes the cluster itself reported.
    fn reported(&self) -> usize {
        self.losses.lost.len() - self.losses.unreported.len()
    }

    fn outages(&self) -> Vec<String> {
        let (measures, all) = (self.measures, &self.measures.outages);
        let mut lines = vec![format!(
            "  {:.2} % answered; no write was acknowledged for {:.0} ms in total{}",
            measures.availability,
            measures.unavailable_ms(),
            if all.is_empty() { "" } else { ":" }
        )];
        let mut longest: Vec<_> = all.iter().collect();
        longest.sort_by(|a, b| b.lasted_ms.total_cmp(&a.lasted_ms));
        longest.truncate(MAX_LISTED);
        longest.sort_by(|a, b| a.from_ms.total_cmp(&b.from_ms));
        for outage in longest {
            let after = outage.after.as_deref();
            lines.push(format!(
                "    {:6.0} ms, from {:.3} s on, after: {}",
                outage.lasted_ms,
                outage.from_ms / 1e3,
                after.unwrap_or("no fault")
            ));
        }
        if all.len() > MAX_LISTED {
            lines.push(format!("    … and {} shorter", all.len() - MAX_LISTED));
        }
        lines
    }

    fn latencies(&self) -> Vec<String> {
        let mut lines = vec!["  latency              p50         p99".to_owned()];
        let names = ["before faults", "during", "after"];
        for (name, latency) in names.iter().zip(&self.measures.latency) {
            lines.push(match latency.answers {
                0 => format!("    {name:<13}       -           -      (no answer)"),
                n => format!(
                    "    {name:<13} {:>7.1} ms  {:>7.1} ms   ({})",
                    latency.p50_ms,
                    latency.p99_ms,
                    format_count(n, "answer", "answers")
                ),
            });
        }
        lines
    }

    /// Returns the command that repeats this run.
    fn repeat_command(&self) -> String {
        let args = self.args;
        let command = match args.up {
            Some(_) => CommandLine::new("chaos"),
            // Without --up, the running cluster determines the mode and the nodes, even with --sim.
            None => CommandLine::for_cluster(self.global, "chaos"),
        };
        let targets: Vec<&str> = args.target.iter().map(Target::as_str).collect();
        let command = command
            .option("seed", self.plan.seed)
            .option("for", format_duration(args.time))
            .option_unless_default(
                "faults",
                format_kinds(&args.faults.0),
                super::FAULTS.to_owned(),
            )
            .option_unless_default("target", targets.join(","), super::TARGETS.to_owned())
            .option_unless_default("clients", args.clients, 5)
            .option_unless_default("rate", args.rate, 200)
            .option_unless_default("keys", args.keys, 5)
            .option_unless_default("expect", name_of(args.expect), name_of(Expect::Promised));
        let command = match args.min_availability {
            Some(least) => command.option("min-availability", format!("{least}%")),
            None => command,
        };
        let command = command.flag("sim", args.sim);
        let command = match &args.up {
            Some(flags) => command.option_with_flags("up", flags),
            None => command,
        };
        command.to_string()
    }
}

#[derive(Serialize)]
struct ChaosSummary<'a> {
    verdict: &'a str,
    expect: String,
    mode: String,
    nodes: usize,
    seed: u64,
    simulated: bool,
    interrupted: bool,
    acknowledged: usize,
    lost: usize,
    lost_reported: usize,
    lost_unreported: usize,
    ambiguous: usize,
    faults: Vec<Json>,
    leader_changes: usize,
    unavailable_ms: f64,
    #[serde(flatten)]
    measures: Json,
    judging_ms: u64,
    broken: Option<Json>,
    unknown: Option<&'a str>,
    again: String,
}

impl ChaosReport<'_> {
    fn summary(&self) -> ChaosSummary<'_> {
        let measures = self.measures;
        ChaosSummary {
            verdict: self.verdict(),
            expect: name_of(self.plan.expect),
            mode: self.plan.mode.to_string(),
            nodes: self.plan.nodes,
            seed: self.plan.seed,
            simulated: self.args.sim,
            interrupted: self.run.final_state.is_interrupted,
            acknowledged: measures.acknowledged,
            lost: self.losses.lost.len(),
            lost_reported: self.reported(),
            lost_unreported: self.losses.unreported.len(),
            ambiguous: measures.ambiguous,
            faults: self
                .run
                .faults
                .iter()
                .map(|fault| self.fault_json(fault))
                .collect(),
            leader_changes: measures.leader_changes,
            unavailable_ms: measures.unavailable_ms(),
            measures: json!({
                "operations": measures.operations,
                "left_out": measures.skipped,
                "outside_faults": measures.outside_faults,
                "availability_percent": measures.availability,
                "outages": measures.outages,
                "latency": {
                    "before": measures.latency[0],
                    "during": measures.latency[1],
                    "after": measures.latency[2],
                },
                "messages": measures.messages,
                "messages_per_operation": measures.messages_per_operation,
            }),
            judging_ms: self.judging.as_millis() as u64,
            broken: match self.verdict {
                Verdict::Broken(broken) => Some(broken_json(broken)),
                Verdict::Kept | Verdict::Unknown(_) if self.is_below_min_availability() => {
                    let what = format!("{:.2} % were answered", measures.availability);
                    Some(json!({"invariant": "availability", "what": what}))
                }
                Verdict::Kept | Verdict::Unknown(_) => None,
            },
            unknown: match self.verdict {
                Verdict::Unknown(why) => Some(why),
                Verdict::Kept | Verdict::Broken(_) => None,
            },
            again: self.repeat_command(),
        }
    }

    fn fault_json(&self, fault: &RecordedFault) -> Json {
        json!({
        "number": fault.number,
        "planned": fault.planned,
        "what": fault.description,
        "whom": fault.nodes,
        "from_ms": fault.from as f64 / 1e3,
        "until_ms": fault.until.map(|until| until as f64 / 1e3),
        "took_effect": fault.skip_reason.is_none(),
        "why_not": fault.skip_reason,
            })
    }
}

fn broken_json(broken: &BrokenPromise) -> Json {
    let operations = broken.explanation.as_ref().map(|explanation| {
        let operations = explanation.operations.iter().map(|number| {
            let operation = &explanation.history.operations[*number];
            let what = intervals::describe_with_key(&explanation.history, operation);
            json!({"process": operation.process, "what": what})
        });
        operations.collect::<Vec<Json>>()
    });
    json!({
        "invariant": broken.invariant,
        "what": broken.description,
        "operations": operations,
    })
}

impl ChaosReport<'_> {
    fn draw(&self, file: &Path) -> Result<(), CliError> {
        let broken = broken_promise(self.verdict);
        let explanation = broken.and_then(|broken| broken.explanation.as_ref());
        let mut why: Vec<String> = self.reasons().iter().map(|why| to_sentence(why)).collect();
        why.extend(explanation.map(explanation_text));
        let measured = self.measured();
        let measured: Vec<&str> = measured
            .iter()
            .map(|line| line.get(2..).unwrap_or(""))
            .collect();
        let page = RunPage {
            name: &self.name(),
            verdict: &self.headline(self.verdict()),
            tone: match self.verdict() {
                "kept" if self.losses.lost.is_empty() => Tone::Good,
                // The mode allows lost writes, so they are no failure, but no success, either.
                "kept" => Tone::Unknown,
                "broken" => Tone::Bad,
                _ => Tone::Unknown,
            },
            facts: [format_count(
                self.measures.operations,
                "operation",
                "operations",
            )]
            .into_iter()
            .chain(write_facts(self.measures, self.losses))
            .chain([format_count(
                self.effective_faults().count(),
                "fault",
                "faults",
            )])
            .collect(),
            why,
            explanation: explanation.filter(|e| e.operations.len() <= intervals::MAX_OPERATIONS),
            broken,
            lost: &self.losses.lost,
            run: self.run,
            measured: measured.join("\n"),
            repeat_command: &self.repeat_command(),
        };
        // A running cluster may record nothing.
        let recorded = self.recorded.clone();
        let recorded = recorded.unwrap_or_else(|| without_views(self.plan));
        report::write_page(file, &page.saved(recorded), self.global)
    }
}
