//! The report of a chaos run, as text, JSON or a page.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Serialize;
use serde_json::{Value as Json, json};

use crate::base::order::Sort;
use crate::base::text::{clean, clean_lines, format_count};
use crate::base::types::NodeId;
use crate::check::History;
use crate::check::history::Operation;
use crate::cli::judge::chaos::Chaos;
use crate::cli::judge::chaos::demands::{self, Demand};
use crate::cli::judge::sim::search_config::format_kinds;
use crate::cli::shared::client_command::exit_code;
use crate::cli::shared::command_line::{CommandLine, format_duration, name_of};
use crate::cli::shared::ending::{self, Summary};
use crate::cli::shared::report::{
    broken_promise, explanation_text, repeat_line, to_sentence, verdict_name, verdict_reason,
    write_facts,
};
use crate::cli::shared::{CliError, GlobalArgs, out, report};
use crate::front::views::chaos::RunPage;
use crate::front::views::intervals;
use crate::front::views::page::Tone;
use crate::model::faults::target::Target;
use crate::model::plan::{Expect, PlanStep, TimedStep};
use crate::model::wire::data::Consistency;
use crate::model::wire::store::StoreInfo;
use crate::os::process::describe_exit;
use crate::sim::recording::without_views;
use crate::trials::chaos::loss_causes::{LossGroup, explain_losses};
use crate::trials::chaos::not_checked::{Check, NotChecked};
use crate::trials::chaos::store_plan::{default_rate, describe_fault};
use crate::trials::chaos::trial::{ChaosResult, PlannedRun};
use crate::trials::chaos::verdict::{BrokenPromise, Verdict};
use crate::trials::harness::recorded_run::RecordedFault;

pub(super) struct ChaosReport<'a> {
    pub(super) args: &'a Chaos,
    pub(super) global: &'a GlobalArgs,
    pub(super) planned: &'a PlannedRun,
    pub(super) result: &'a ChaosResult,
    /// The text of the cluster's recording, if the run is drawn and there is one.
    pub(super) recorded: Option<String>,
}

/// An operation that shows a violation.
struct Cited {
    operation: Operation,
    what: String,
    /// The node that answered. `None` for the built-in store.
    node: Option<NodeId>,
}

/// The report lists the longest outages, up to this number.
const MAX_LISTED: usize = 8;

/// Text and page list so many lost writes of each cause. The JSON has all.
const MAX_LISTED_WRITES: usize = 1000;

const WRITES_PER_LINE: usize = 8;

/// Prints the schedule before the run.
pub(super) fn announce(global: &GlobalArgs, planned: &PlannedRun, args: &Chaos) {
    let time = humantime::format_duration(args.time);
    let (plan, name) = (&planned.plan, planned.name(false));
    let load = format!(
        "{} operations a second by {} clients",
        args.rate(planned.subject()),
        args.clients()
    );
    let run = match (args.clients(), args.command.is_empty()) {
        (0, _) => format!("{name}: faults while the command runs, for at most {time}"),
        (_, true) => format!("{name}: {time} of {load} on {} keys", args.keys),
        (_, false) => format!(
            "{name}: the command, and at most {time} of {load} on {} keys",
            args.keys
        ),
    };
    out::note(global, &run);
    if planned.subject().has_operator() {
        return out::note(
            global,
            "chaos injects no faults into an attached cluster: break it by other means now",
        );
    }
    for line in planned.left_out_lines() {
        out::note(global, &line);
    }
    out::note(global, "planned:");
    for timed @ TimedStep { at, step } in &plan.steps {
        let mut what = match step {
            PlanStep::Fault { fault, .. } => {
                describe_fault(planned.subject(), planned.duplicates, fault, plan.nodes)
            }
            PlanStep::Operate {
                operation, target, ..
            } => operation.describe(target.as_ref().map(Target::as_str)),
            PlanStep::Heal(_) | PlanStep::Invoke { .. } => continue,
        };
        if plan.is_quick_restart(timed) {
            what += ", and started again at once";
        }
        out::note(global, &format!("  {:7.3} s  {what}", *at as f64 / 1e6));
    }
}

impl ChaosReport<'_> {
    /// Writes the history and the page.
    pub(super) fn write(&self) -> Summary {
        let files = [
            self.args
                .history
                .as_ref()
                .map(|file| self.write_history(file)),
            self.args.html.as_ref().map(|file| self.draw(file)),
        ];
        let is_interrupted = self.result.run.final_state.is_interrupted;
        let verdict = match self.result.is_kept() {
            // An interrupted run can have broken its promise, too.
            _ if self.result.is_broken() => ending::Verdict::Failed,
            true if !is_interrupted => ending::Verdict::Passed,
            _ => ending::Verdict::Unknown,
        };
        let limit = report::no_power_failure(self.planned.store.as_ref(), self.planned.plan.expect);
        Summary {
            name: self.planned.store_name(),
            not_tried: limit.filter(|_| self.planned.has_clients),
            errors: Vec::from_iter(files.into_iter().flatten().filter_map(Result::err)),
            ..Summary::new(verdict, is_interrupted, self.text(), &self.summary())
        }
    }

    fn write_history(&self, file: &Path) -> Result<(), CliError> {
        out::write(file, &self.result.run.to_json_lines())?;
        let check = CommandLine::new("check").path(file);
        let file = file.display();
        out::note(
            self.global,
            &format!("the operations of all clients are in {file}; to check them again: {check}"),
        );
        Ok(())
    }

    fn verdict(&self) -> &'static str {
        match self.result.is_broken() {
            true => "broken",
            false => verdict_name(&self.result.verdict),
        }
    }

    /// Returns the verdict and the number of lost writes. A weak mode can keep its promise although writes are lost,
    /// and the headline must not hide this.
    fn headline(&self, verdict: &str) -> String {
        let allowed = self
            .result
            .losses
            .headline(&self.promise(), "--expect no-lost-acks");
        let mut expected = self.expected();
        if self.result.is_kept() {
            expected += &match self.planned.subject().has_operator() {
                true => "; chaos injected no fault".to_owned(),
                false => format!("; {}", self.fault_count()),
            };
        }
        match (self.result.is_kept(), allowed, self.result.losses.counted()) {
            // The author of a program asks whether it is correct.
            (true, Some(allowed), _) if self.planned.subject().is_users_program() => {
                format!("{verdict}: {expected}; {allowed}")
            }
            (true, Some(allowed), _) => allowed,
            (_, _, Some(lost)) => format!("{verdict}: {expected}; {lost}"),
            (_, _, None) => format!("{verdict}: {expected}"),
        }
    }

    fn effective_faults(&self) -> impl Iterator<Item = &RecordedFault> {
        self.result
            .run
            .faults
            .iter()
            .filter(|s| s.skip_reason.is_none())
    }

    fn fault_count(&self) -> String {
        let effective = self.effective_faults().count();
        let count = format_count(effective, "fault", "faults");
        match self.result.run.faults.len() - effective {
            0 => format!("{count} took effect"),
            others => format!("{count} took effect, {others} did not"),
        }
    }

    /// Describes the promise that was checked.
    fn expected(&self) -> String {
        if self.planned.subject().is_judged_by_command() {
            return "success of the command".to_owned();
        }
        if let Some(demands) = self.plain_demands() {
            return demands;
        }
        let promise = match self.planned.plan.expect {
            _ if !self.planned.has_clients => "convergence".to_owned(),
            Expect::Promised => format!("what {} promises", self.promise()),
            _ => self.promise(),
        };
        match self.result.command_status {
            Some(_) => format!("success of the command, and {promise}"),
            None => promise,
        }
    }

    /// Describes the demands to the author of a program; `None` for any other store.
    fn plain_demands(&self) -> Option<String> {
        let store = self.planned.store.as_ref();
        let store = store.filter(|store| store.subject().is_users_program())?;
        let expect = match self.planned.has_clients {
            true => self.planned.plan.expect,
            false => Expect::Eventual,
        };
        let mut all = Demand::of(expect, &store.promise);
        all.extend(self.args.min_availability.map(Demand::Answers));
        all.extend(self.result.command_status.map(|_| Demand::Command));
        let gaps: Vec<Check> = self.result.not_checked.iter().map(|it| it.what).collect();
        Some(match self.result.is_kept() {
            true => demands::describe_met(&all, &gaps),
            false => demands::describe_open(&all),
        })
    }

    fn name(&self) -> String {
        self.planned.name(self.args.sim)
    }

    /// Returns a short name of the promise: the store, or the value of `--expect`.
    fn promise(&self) -> String {
        match self.args.expect {
            Expect::Promised => self.planned.store_name(),
            other => name_of(other),
        }
    }

    /// Returns `None` if no loss was found, but not all keys were read.
    fn lost(&self) -> Option<usize> {
        let is_checked = self.planned.has_clients
            && !self.planned.is_futile
            && self
                .result
                .not_checked
                .iter()
                .all(|one| one.what != Check::LostWrites);
        Some(self.result.losses.lost.len()).filter(|lost| is_checked || *lost > 0)
    }

    /// Returns `None` if the store reports no leaders.
    fn leader_changes(&self) -> Option<usize> {
        let client = self.planned.store.as_ref().and_then(StoreInfo::client);
        client
            .is_none_or(|client| client.leaders)
            .then_some(self.result.measures.leader_changes)
    }

    /// Returns `None` for the built-in store and for sites, whose nodes report their losses themselves.
    fn loss_groups(&self) -> Option<Vec<LossGroup>> {
        (!self.planned.subject().is_in_process())
            .then(|| explain_losses(&self.result.run, &self.result.losses))
    }

    /// Returns the causes of losses. If the losses count against the store, the writes follow each cause.
    fn lost_writes(&self) -> Vec<String> {
        let is_convicted = broken_promise(&self.result.verdict).is_some();
        let mut lines = Vec::new();
        for group in self.loss_groups().unwrap_or_default() {
            lines.push(format!("  {group}"));
            if !is_convicted {
                continue;
            }
            let writes = group.writes.iter().take(MAX_LISTED_WRITES);
            let writes: Vec<&str> = writes.map(|write| &*write.what).collect();
            lines.extend(
                writes
                    .chunks(WRITES_PER_LINE)
                    .map(|some| format!("    {}", some.join(", "))),
            );
            if let more @ 1.. = group.writes.len() - writes.len() {
                lines.push(format!("    … and {more} more, which --json lists"));
            }
        }
        lines
    }

    /// Returns the operations that show the violation.
    fn evidence(&self, broken: &BrokenPromise) -> Option<Vec<Cited>> {
        let describe = |history: &History, number: usize| {
            let operation = &history.operations[number];
            let recorded = report::recorded(&self.result.run, operation);
            let recorded = recorded.filter(|_| !self.planned.subject().is_in_process());
            Cited {
                operation: operation.clone(),
                what: intervals::describe_with_key(history, operation),
                node: recorded.and_then(|it| it.answered_by().cloned()),
            }
        };
        match (&broken.explanation, &broken.events[..]) {
            (Some(found), _) => Some(
                found
                    .operations
                    .iter()
                    .map(|n| describe(&found.history, *n))
                    .collect(),
            ),
            // A pair of operations violates a session guarantee.
            (None, pair @ [_, _]) if !self.planned.subject().shows_logs() => {
                let history = self
                    .result
                    .run
                    .history_of(|one| pair.contains(&one.invoked));
                Some(
                    (0..history.operations.len())
                        .map(|n| describe(&history, n))
                        .collect(),
                )
            }
            (None, _) => None,
        }
    }

    fn text(&self) -> String {
        let verdict = self.verdict().to_uppercase();
        let mut lines = vec![format!("{}: {}", self.name(), self.headline(&verdict))];
        let reasons = self.reasons();
        lines.extend(reasons.iter().map(|why| format!("  {why}")));
        if self.planned.is_futile {
            lines.push(
                "  this run could neither pass nor fail, so it ended before any fault was injected"
                    .to_owned(),
            );
            return lines.join("\n");
        }
        let (verdict, witness) = (&self.result.verdict, self.witness());
        // The story of a lost write says more than its drawing.
        if witness.is_empty() || !broken_promise(verdict).is_some_and(BrokenPromise::is_loss) {
            lines.extend(report::operations(
                verdict,
                &self.result.run,
                &BTreeMap::new(),
            ));
        }
        lines.extend(witness.iter().map(|line| format!("  {line}")));
        lines.extend(self.gaps().iter().map(|gap| format!("  {gap}")));
        lines.extend(self.measured());
        let can_hunt =
            !self.planned.subject().has_operator() && !self.planned.subject().has_sites();
        if self.result.is_kept() && can_hunt && self.args.command.is_empty() {
            lines.push("  random faults seldom find bugs that need long-delayed messages; to search for those: cluster chaos --hunt --up '…'".to_owned());
        }
        lines.push(repeat_line(&self.repeat_command()));
        lines.join("\n")
    }

    fn witness(&self) -> Vec<String> {
        let (run, losses) = (&self.result.run, &self.result.losses);
        let lines =
            self.planned
                .judge()
                .witness(run, losses, &self.result.verdict, &BTreeMap::new());
        lines.iter().map(|line| clean(line)).collect()
    }

    /// Returns the measurements, one in each line.
    fn measured(&self) -> Vec<String> {
        let measures = &self.result.measures;
        let mut lines = self.lost_writes();
        lines.extend(
            self.result
                .command_status
                .map(|status| format!("  the command {}", describe_exit(status))),
        );
        let faults = self.fault_count();
        if !self.planned.has_clients {
            lines.push(format!("  {faults}"));
            lines.extend(self.planned.left_out_lines());
            return lines;
        }
        let final_operations = self
            .result
            .run
            .operations
            .iter()
            .filter(|operation| operation.is_final && !operation.is_rejected);
        lines.push(format!(
            "  {}, and {} more {}; {} \
            acknowledged; {}, {} with unknown outcome{}",
            format_count(measures.operations, "operation", "operations"),
            final_operations.count(),
            match self.why_unsettled() {
                None => "after the cluster had settled",
                Some(_) => "at the end",
            },
            format_count(measures.acknowledged, "write", "writes"),
            self.lost()
                .map_or("losses not checked".to_owned(), |lost| format!(
                    "{lost} of them lost"
                )),
            measures.ambiguous,
            match measures.skipped {
                0 => String::new(),
                n => format!("; {n} skipped, because their client was busy"),
            }
        ));
        if !self.result.losses.unreported.is_empty() {
            let (reported, unreported) = (self.reported(), self.result.losses.unreported.len());
            lines.push(format!(
            "  the cluster reported {reported} of the lost writes, and did not report {unreported}"
            ));
        }
        lines.push(format!(
            "  {faults}; {}",
            match self.leader_changes() {
                None => "changes of leader not checked".to_owned(),
                Some(0) => "the leader never changed".to_owned(),
                Some(1) => "the leader changed once".to_owned(),
                Some(n) => format!("the leader changed {n} times"),
            }
        ));
        lines.extend(self.planned.left_out_lines());
        lines.extend(self.outages());
        lines.extend(self.latencies());
        if let (Some(counted), Some(each)) = (measures.messages, measures.messages_per_operation) {
            lines.push(format!(
                "  {each:.1} messages for each operation: the nodes \
                exchanged {} messages, and {} heartbeats and their responses",
                counted.others, counted.heartbeats
            ));
        }
        lines
    }

    /// Returns the reasons for the verdict, without the drawing of operations.
    fn reasons(&self) -> Vec<String> {
        let mut reasons = Vec::new();
        if self.result.is_broken() && !matches!(&self.result.verdict, Verdict::Broken(_)) {
            reasons.push(format!(
                "{:.2} % of the operations were answered; --min-availability requires {} %",
                self.result.measures.availability,
                self.args.min_availability.unwrap_or_default()
            ));
        }
        reasons.extend(verdict_reason(&self.result.verdict));
        let undrawn =
            broken_promise(&self.result.verdict).filter(|broken| broken.explanation.is_none());
        for Cited {
            operation,
            what,
            node,
        } in undrawn
            .and_then(|broken| self.evidence(broken))
            .unwrap_or_default()
        {
            let place = report::place(&operation, node.as_ref());
            reasons.push(format!("client {}: {what}{place}", operation.process));
        }
        // An earlier violation must not hide a node that cannot start, or a cluster without a leader.
        if let Some(why) = self.why_unsettled()
            && !self.planned.subject().has_operator()
            && !reasons.iter().any(|reason| reason.contains(why))
        {
            reasons.push(format!("at the end: {why}"));
        }
        if self.result.run.final_state.is_interrupted {
            reasons.push("the run was interrupted".to_owned());
        }
        // A reason can quote values that clients read and the last lines of a node, so control characters are escaped.
        reasons.iter().map(|why| clean_lines(why)).collect()
    }

    fn why_unsettled(&self) -> Option<&String> {
        let state = &self.result.run.final_state;
        state.not_observed.as_ref().or(state.not_converged.as_ref())
    }

    /// Returns what was not checked, unless that is already the reason for the verdict.
    fn gaps(&self) -> Vec<String> {
        let reason = verdict_reason(&self.result.verdict);
        let gaps = self.result.not_checked.iter().map(|gap| gap.to_string());
        gaps.filter(|gap| Some(gap) != reason.as_ref())
            .map(|gap| clean(&gap))
            .collect()
    }

    /// Returns how many of the lost writes the cluster itself reported.
    fn reported(&self) -> usize {
        self.result.losses.lost.len() - self.result.losses.unreported.len()
    }

    fn outages(&self) -> Vec<String> {
        let (measures, all) = (&self.result.measures, &self.result.measures.outages);
        let mut lines = vec![format!(
            "  {:.2} % answered; no write was acknowledged for {:.0} ms in total{}",
            measures.availability,
            measures.unavailable_ms(),
            if all.is_empty() { "" } else { ":" }
        )];
        let mut longest: Vec<_> = all.iter().collect();
        longest.order_by(|a, b| b.lasted_ms.total_cmp(&a.lasted_ms));
        longest.truncate(MAX_LISTED);
        longest.order_by(|a, b| a.from_ms.total_cmp(&b.from_ms));
        for outage in longest {
            let after = outage.after.as_deref();
            lines.push(format!(
                "    {:6.0} ms, from {:.3} s on, after: {}",
                outage.lasted_ms,
                outage.from_ms / 1e3,
                after.unwrap_or(if self.planned.subject().has_operator() {
                    "no fault that chaos injected"
                } else {
                    "no fault"
                })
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
        for (name, latency) in names.iter().zip(&self.result.measures.latency) {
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
        let command = match args.up.is_some() || !args.subject.is_empty() {
            true => CommandLine::new("chaos"),
            // Without --up, the running cluster determines the mode and the nodes, even with --sim.
            false => CommandLine::for_cluster(self.global, "chaos"),
        };
        let subject = self.planned.subject();
        let targets: Vec<&str> = args.target.iter().map(Target::as_str).collect();
        let command = command
            .option("seed", self.planned.plan.seed)
            .option("for", format_duration(args.time))
            .option_unless_default(
                "faults",
                format_kinds(&args.faults.0),
                super::FAULTS.to_owned(),
            )
            .option_unless_default("target", targets.join(","), super::TARGETS.to_owned())
            .option_unless_default("clients", args.clients(), 5)
            .option_unless_default("rate", args.rate(subject), default_rate(subject))
            .option_unless_default("keys", args.keys, 5)
            .option_unless_default("expect", name_of(args.expect), name_of(Expect::Promised))
            .option_unless_default(
                "consistency",
                args.consistency.map_or("", Consistency::as_str),
                "",
            );
        let command = match args.min_availability {
            Some(least) => command.option("min-availability", format!("{least}%")),
            None => command,
        };
        let command = command.flag("sim", args.sim);
        let command = args.subject.repeat(args.up.as_deref(), command);
        command.then_command(&args.command).to_string()
    }
}

#[derive(Serialize)]
struct ChaosSummary<'a> {
    verdict: &'a str,
    #[serde(rename = "commandExitCode", skip_serializing_if = "Option::is_none")]
    command_exit_code: Option<u8>,
    expect: String,
    mode: Option<String>,
    engine: Option<&'a str>,
    consistency: Option<Consistency>,
    nodes: usize,
    seed: u64,
    simulated: bool,
    interrupted: bool,
    acknowledged: usize,
    lost: Option<usize>,
    lost_reported: Option<usize>,
    lost_unreported: Option<usize>,
    ambiguous: usize,
    faults: Vec<Json>,
    leader_changes: Option<usize>,
    unavailable_ms: f64,
    #[serde(flatten)]
    measures: Json,
    judging_ms: u64,
    broken: Option<Json>,
    unknown: Option<&'a str>,
    #[serde(rename = "notChecked")]
    not_checked: &'a [NotChecked],
    #[serde(rename = "faultsLeftOut")]
    faults_left_out: Vec<Json>,
    losses: Option<Vec<LossGroup>>,
    example: Vec<String>,
    again: String,
}

impl ChaosReport<'_> {
    fn summary(&self) -> ChaosSummary<'_> {
        let measures = &self.result.measures;
        let store = self.planned.store.as_ref();
        let (left_out, shows_logs) = (
            self.planned.left_out.iter(),
            self.planned.subject().shows_logs(),
        );
        ChaosSummary {
            verdict: self.verdict(),
            command_exit_code: self.result.command_status.map(exit_code),
            expect: name_of(self.planned.plan.expect),
            mode: store.is_none().then(|| self.planned.store_name()),
            engine: store.map(|store| &*store.engine),
            consistency: self.args.consistency,
            nodes: self.planned.plan.nodes,
            seed: self.planned.plan.seed,
            simulated: self.args.sim,
            interrupted: self.result.run.final_state.is_interrupted,
            acknowledged: measures.acknowledged,
            lost: self.lost(),
            lost_reported: shows_logs.then(|| self.reported()),
            lost_unreported: shows_logs.then_some(self.result.losses.unreported.len()),
            ambiguous: measures.ambiguous,
            faults: self
                .result
                .run
                .faults
                .iter()
                .map(|fault| self.fault_json(fault))
                .collect(),
            leader_changes: self.leader_changes(),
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
            judging_ms: self.result.judging.as_millis() as u64,
            broken: match &self.result.verdict {
                Verdict::Broken(broken) => Some(broken_json(broken, self.evidence(broken))),
                Verdict::Kept | Verdict::Unknown(_) if self.result.is_below_min_availability => {
                    let what = format!("{:.2} % were answered", measures.availability);
                    Some(json!({"invariant": "availability", "what": what}))
                }
                Verdict::Kept | Verdict::Unknown(_) => None,
            },
            unknown: match &self.result.verdict {
                Verdict::Unknown(why) => Some(why),
                Verdict::Kept | Verdict::Broken(_) => None,
            },
            not_checked: &self.result.not_checked,
            faults_left_out: left_out
                .map(|left_out| json!({"kind": name_of(left_out.kind), "why": left_out.why}))
                .collect(),
            losses: self.loss_groups(),
            example: self.witness(),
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

fn broken_json(broken: &BrokenPromise, evidence: Option<Vec<Cited>>) -> Json {
    let millis = |nanos: Option<u64>| nanos.map(|nanos| nanos as f64 / 1e6);
    let to_json = |Cited {
                       operation,
                       what,
                       node,
                   }| {
        json!({
            "process": operation.process,
            "what": what,
            "node": node,
            "fromMs": millis(operation.invoked_at),
            "untilMs": millis(operation.returned_at),
        })
    };
    let operations: Option<Vec<Json>> = evidence.map(|all| all.into_iter().map(to_json).collect());
    json!({
        "invariant": broken.invariant,
        "what": broken.description,
        "operations": operations,
    })
}

impl ChaosReport<'_> {
    fn draw(&self, file: &Path) -> Result<(), CliError> {
        let broken = broken_promise(&self.result.verdict);
        let explanation = broken.and_then(|broken| broken.explanation.as_ref());
        let mut why: Vec<String> = self.reasons().iter().map(|why| to_sentence(why)).collect();
        why.extend(explanation.map(explanation_text));
        why.extend(
            self.loss_groups()
                .iter()
                .flatten()
                .map(|group| format!("{group}.")),
        );
        why.extend(self.gaps().iter().map(|gap| to_sentence(gap)));
        let [acknowledged, lost, ambiguous] =
            write_facts(&self.result.measures, &self.result.losses);
        let lost = self
            .lost()
            .map_or("losses not checked".to_owned(), |_| lost);
        let (witness, measured) = (self.witness(), self.measured());
        let measured = measured.iter().map(|line| line.get(2..).unwrap_or(""));
        let measured: Vec<&str> = witness.iter().map(String::as_str).chain(measured).collect();
        let page = RunPage {
            name: &self.name(),
            verdict: &self.headline(self.verdict()),
            tone: match self.result.is_kept() {
                true if self.result.losses.lost.is_empty() => Tone::Good,
                // The mode allows lost writes, so they are no failure, but no success, either.
                true => Tone::Unknown,
                false if self.result.is_broken() => Tone::Bad,
                false => Tone::Unknown,
            },
            facts: [format_count(
                self.result.measures.operations,
                "operation",
                "operations",
            )]
            .into_iter()
            .chain([acknowledged, lost, ambiguous])
            .chain([format_count(
                self.effective_faults().count(),
                "fault",
                "faults",
            )])
            .collect(),
            why,
            explanation: explanation.filter(|e| e.operations.len() <= intervals::MAX_OPERATIONS),
            broken,
            lost: &self.result.losses.lost,
            run: &self.result.run,
            measured: measured.join("\n"),
            repeat_command: &self.repeat_command(),
        };
        // A running cluster may record nothing.
        let recorded = self.recorded.clone();
        let recorded = recorded.unwrap_or_else(|| without_views(&self.planned.plan));
        report::write_page(file, &page.saved(recorded), self.global)
    }
}
