//! Reports a chaos run. This module writes the text and the files, from these parts:
//!
//! | part | module |
//! |---|---|
//! | the reasons, the operations that show a violation, and what was not checked | this one |
//! | the counts, the outages and the latencies | `report_measures` |
//! | the command that repeats the run | this one |
//!
//! `report_json` and `report_page` present the same parts for `--json` and `--html`.

use std::path::Path;

use crate::base::text::{clean, clean_lines};
use crate::base::types::NodeId;
use crate::check::History;
use crate::check::history::Operation;
use crate::cli::judge::chaos::args::{Chaos, DEFAULT_CLIENTS, DEFAULT_KEYS, FAULTS, TARGETS};
use crate::cli::judge::chaos::hunt::MAX_NODES;
use crate::cli::judge::sim::search_config::format_kinds;
use crate::cli::shared::command_line::{CommandLine, format_duration, name_of};
use crate::cli::shared::ending::Summary;
use crate::cli::shared::mode_args::ModeFlags;
use crate::cli::shared::report::{PROMISE_VERDICTS, repeat_line};
use crate::cli::shared::up_args::Up;
use crate::cli::shared::{CliError, GlobalArgs, out, output_file, report, up_option};
use crate::front::views::intervals;
use crate::model::faults::target::Target;
use crate::model::plan::Expect;
use crate::trials::chaos::store_plan::default_rate;
use crate::trials::chaos::trial::{ChaosResult, PlannedRun};
use crate::trials::record::{Claim, Witness};

const NOT_PLAYED: &str =
    "this run could neither pass nor fail, so it ended before any fault was injected";

const TRY_HUNT: &str =
    "random faults seldom find bugs that need long-delayed messages; to search for those";

pub(super) struct ChaosReport<'a> {
    pub(super) args: &'a Chaos,
    pub(super) global: &'a GlobalArgs,
    pub(super) planned: &'a PlannedRun,
    pub(super) result: &'a ChaosResult,
    /// The text of the cluster's recording, if the run is drawn and there is one.
    pub(super) recorded: Option<String>,
}

/// An operation that shows a violation.
pub(super) struct CitedOperation {
    pub(super) operation: Operation,
    pub(super) what: String,
    /// The node that the client asked last.
    pub(super) node: Option<NodeId>,
}

impl ChaosReport<'_> {
    /// Writes the history and the page, if the user asked for them. Returns what the command prints.
    pub(super) fn write(&self) -> Summary {
        let mut errors = Vec::new();
        if let Some(file) = &self.args.history {
            errors.extend(self.write_history(file).err());
        }
        if let Some(file) = &self.args.html {
            errors.extend(report::write_page(file, &self.page(), self.global).err());
        }

        let not_tried = if self.planned.has_clients {
            report::no_power_failure(&self.planned.store, self.planned.plan.expect)
        } else {
            None
        };
        let record = self.result.record.clone();
        Summary {
            json_verdicts: PROMISE_VERDICTS,
            is_real_time: !self.args.sim,
            not_tried,
            errors,
            ..Summary::new(
                self.planned.name_with_missing_rules(),
                record,
                self.text(),
                &self.json(),
            )
        }
    }

    fn write_history(&self, file: &Path) -> Result<(), CliError> {
        output_file::write(file, &self.result.run.to_json_lines())?;

        let note = format!(
            "the operations of all clients are in {}; to check them again: {}",
            file.display(),
            CommandLine::new("check").path(file)
        );
        out::note(self.global, &note);
        Ok(())
    }

    pub(super) fn has_passed(&self) -> bool {
        self.result.record.has_passed()
    }

    pub(super) fn is_interrupted(&self) -> bool {
        self.result.record.is_interrupted()
    }

    pub(super) fn violation(&self) -> Option<&Witness> {
        self.result.record.violation()
    }

    pub(super) fn name(&self) -> String {
        self.planned.name(self.args.sim)
    }

    fn text(&self) -> String {
        let mut lines = vec![self.name()];
        lines.extend(self.reasons().iter().map(indent));

        if self.planned.is_futile {
            lines.push(indent(NOT_PLAYED));
            return lines.join("\n");
        }

        // The timeline of a lost write says more than a drawing of its operations.
        let example = self.example();
        let shows_loss = !example.is_empty() && self.violation().is_some_and(Witness::is_loss);
        if !shows_loss {
            let drawing = report::operations(self.violation(), &self.result.run);
            lines.extend(drawing);
        }

        lines.extend(example.iter().map(indent));
        lines.extend(self.checks().iter().map(indent));
        lines.extend(self.measurements().iter().map(indent));
        if self.has_passed() && !self.result.losses.lost.is_empty() {
            lines.push(indent(
                "to make lost writes a failure: --expect no-lost-acks",
            ));
        }
        if self.has_passed() && self.can_hunt() {
            lines.push(indent(format!("{TRY_HUNT}: {}", self.hunt_command())));
        }
        lines.push(repeat_line(&self.repeat_command()));
        lines.join("\n")
    }

    fn can_hunt(&self) -> bool {
        let subject = self.planned.subject();
        !subject.has_operator() && !subject.has_sites() && self.args.command.is_empty()
    }

    /// Returns the hunt on a cluster like that of this run, or the manual if we know no flags that start one.
    fn hunt_command(&self) -> CommandLine {
        let args = self.args;
        let plan = &self.planned.plan;
        let hunt = CommandLine::new("chaos").flag("hunt", true);

        let up = up_option::parse(args.up.as_deref(), &args.subject);
        let stores_nothing = |up: &Up| up.data_dir.is_none() && up.rules.snapshot_every().is_none();
        if plan.nodes <= MAX_NODES && up.ok().flatten().as_ref().is_some_and(stores_nothing) {
            return args.subject.repeat(args.up.as_deref(), hunt);
        }
        if !self.planned.store.is_built_in() {
            return CommandLine::new("manual").arg("hunt");
        }

        let mode = ModeFlags::command_line(plan.mode, plan.raft_options);
        let nodes = plan.nodes.min(MAX_NODES);
        hunt.option_with_flags("up", &format!("{mode} --nodes {nodes}"))
    }

    /// Returns what the last line does not say about the verdict, without the drawing of operations.
    pub(super) fn reasons(&self) -> Vec<String> {
        let record = &self.result.record;
        let reason = record.reason();

        // The last line has no room for the output of a node.
        let mut reasons = Vec::from_iter(reason.contains('\n').then(|| reason.clone()));
        reasons.extend(self.why_unknown().filter(|why| *why != reason));

        // Only an explanation is drawn. Other operations are listed.
        if let Some(broken) = self.violation()
            && broken.explanation.is_none()
            && let Some(cited) = self.cited_operations(broken)
        {
            reasons.extend(cited.iter().map(CitedOperation::line));
        }

        // An earlier violation must not hide a node that cannot start, or a cluster without a leader.
        if let Some(why) = self.why_unsettled() {
            let is_quoted = reasons
                .iter()
                .chain([&reason])
                .any(|text| text.contains(why));
            if !is_quoted && !self.planned.subject().has_operator() {
                reasons.push(format!("at the end: {why}"));
            }
        }

        if self.is_interrupted() && self.violation().is_some() {
            reasons.push("the run was interrupted".to_owned());
        }

        // A reason can quote values that clients read and the last lines of a node, so control characters are escaped.
        reasons.iter().map(|why| clean_lines(why)).collect()
    }

    /// Returns why the run says nothing about the promise. It can still fail by `--min-availability`.
    pub(super) fn why_unknown(&self) -> Option<String> {
        let mut record = self.result.record.of_promise();
        record.waive(|entry| entry.claim == Claim::MinAvailability && entry.finding.is_violated());
        record.why_unknown()
    }

    pub(super) fn why_unsettled(&self) -> Option<&str> {
        let state = &self.result.run.final_state;
        state
            .not_observed
            .as_deref()
            .or(state.not_converged.as_deref())
    }

    /// Returns the few operations that show the violation, if it has such operations.
    pub(super) fn cited_operations(&self, broken: &Witness) -> Option<Vec<CitedOperation>> {
        if let Some(explanation) = &broken.explanation {
            let history = &explanation.history;
            let cite = |index: &usize| self.cite(history, &history.operations[*index]);
            return Some(explanation.operations.iter().map(cite).collect());
        }

        // A pair of operations violates a session guarantee, such as read-your-writes.
        if broken.events.len() != 2 || self.planned.subject().shows_logs() {
            return None;
        }
        let pair = self
            .result
            .run
            .history_of(|operation| broken.events.contains(&operation.invoked));
        let cite = |operation| self.cite(&pair, operation);
        Some(pair.operations.iter().map(cite).collect())
    }

    fn cite(&self, history: &History, operation: &Operation) -> CitedOperation {
        CitedOperation {
            operation: operation.clone(),
            what: intervals::describe_with_key(history, operation),
            node: self.result.run.node_of(operation).cloned(),
        }
    }

    /// Returns the timeline of one key whose write is lost, or on which the nodes differ.
    pub(super) fn example(&self) -> Vec<String> {
        let ChaosResult { run, losses, .. } = self.result;
        let judge = self.planned.judge();

        let lines = judge.witness(run, losses, self.violation());
        lines.iter().map(|line| clean(line)).collect()
    }

    /// Returns what was checked, and what was not.
    pub(super) fn checks(&self) -> Vec<String> {
        let lines = self.result.record.describe_checks();
        lines.iter().map(|line| clean(line)).collect()
    }

    /// Returns the command that repeats this run.
    pub(super) fn repeat_command(&self) -> String {
        let args = self.args;
        let subject = self.planned.subject();
        let targets: Vec<&str> = args.target.iter().map(Target::as_str).collect();

        // Without --up, the running cluster determines the mode and the nodes, even with --sim.
        let chaos = if args.up.is_none() && args.subject.is_empty() {
            CommandLine::for_cluster(self.global, "chaos")
        } else {
            CommandLine::new("chaos")
        };

        let mut command = chaos
            .option("seed", self.planned.plan.seed)
            .option("for", format_duration(args.time))
            .option_unless_default("faults", format_kinds(&args.faults.0), FAULTS.to_owned())
            .option_unless_default("target", targets.join(","), TARGETS.to_owned())
            .option_unless_default("clients", args.clients(), DEFAULT_CLIENTS)
            .option_unless_default("rate", args.rate(subject), default_rate(subject))
            .option_unless_default("keys", args.keys, DEFAULT_KEYS)
            .option_unless_default("expect", name_of(args.expect), name_of(Expect::Promised));
        if let Some(level) = args.consistency() {
            command = command.option("consistency", level.as_str());
        }
        if let Some(least) = args.min_availability {
            command = command.option("min-availability", format!("{least}%"));
        }

        let command = args
            .subject
            .repeat(args.up.as_deref(), command.flag("sim", args.sim));
        command.then_command(&args.command).to_string()
    }
}

impl CitedOperation {
    fn line(&self) -> String {
        let place = report::place(&self.operation, self.node.as_ref());
        format!("client {}: {}{place}", self.operation.process, self.what)
    }
}

fn indent(line: impl AsRef<str>) -> String {
    format!("  {}", line.as_ref())
}
