//! Reports a hunt, as text and as JSON.
//!
//! Without a violation, the report counts the schedules of each shape, which it calls a pattern. With one, it shows the
//! operations, names the scenario file, and writes a page.

use std::cell::OnceCell;
use std::path::Path;

use serde::Serialize;
use serde_json::{Value as Json, json};

use crate::base::rules::MissingRules;
use crate::base::text::{clean, format_count};
use crate::cli::judge::chaos::Chaos;
use crate::cli::shared::command_line::{CommandLine, format_duration, name_of};
use crate::cli::shared::ending::Summary;
use crate::cli::shared::report::{PROMISE_VERDICTS, repeat_line, to_sentence};
use crate::cli::shared::subject_args::StoreArgs;
use crate::cli::shared::{CliError, out, output_file, report};
use crate::external::launch::{Launch, Nodes};
use crate::front::views::chaos::RunPage;
use crate::front::views::intervals;
use crate::model::plan::Expect;
use crate::model::wire::subject::StoreUnderTest;
use crate::trials::hunt::shapes::SHAPES;
use crate::trials::hunt::shrink::{ROUNDS, Violation};
use crate::trials::hunt::{Hunt, Run, Search};
use crate::trials::record::{Record, Verdict};

pub(super) struct HuntReport<'a> {
    pub(super) args: &'a Chaos,
    flags: &'a StoreArgs,
    pub(super) hunt: &'a Hunt<'a>,
    /// The nodes, once the hunt has left the shared network.
    private: &'a OnceCell<Nodes>,
    /// The name of the engine, or the mode.
    store: String,
    missing_rules: MissingRules,
    version: Option<String>,
    pub(super) left_out: Vec<LeftOutShape>,
}

/// A shape of schedules that this cluster cannot have.
#[derive(Serialize)]
pub(super) struct LeftOutShape {
    shape: &'static str,
    pub(super) why: String,
}

impl<'a> HuntReport<'a> {
    pub(super) async fn new(
        args: &'a Chaos,
        flags: &'a StoreArgs,
        launch: &Launch,
        hunt: &'a Hunt<'a>,
        private: &'a OnceCell<Nodes>,
    ) -> HuntReport<'a> {
        let version = match launch.engine() {
            Some(engine) => engine.version().await,
            None => Some(format!("cluster {}", env!("CARGO_PKG_VERSION"))),
        };
        let store = match &hunt.store {
            StoreUnderTest::Other(store) => store.engine.clone(),
            StoreUnderTest::BuiltIn => launch.options.mode.to_string(),
        };

        let mut left_out = Vec::new();
        for shape in SHAPES.iter() {
            if let Some(why) = hunt.refusal(shape) {
                let shape = shape.name;
                left_out.push(LeftOutShape { shape, why });
            }
        }

        HuntReport {
            args,
            flags,
            hunt,
            private,
            store,
            missing_rules: launch.options.raft.missing_rules,
            version,
            left_out,
        }
    }

    pub(super) fn name(&self) -> String {
        report::run_name(&self.subject(), self.hunt.nodes, self.hunt.seed, false)
    }

    /// Names the store, and the rules that it lacks.
    fn subject(&self) -> String {
        self.missing_rules.describe_mode(&self.store)
    }

    /// Has no seed, because a CI service follows a test case by its name.
    fn case_name(&self) -> String {
        format!("hunt on {}", self.subject())
    }

    /// Returns the command that repeats the hunt.
    fn hunt_command(&self) -> String {
        let args = self.args;
        let command = CommandLine::new("chaos")
            .flag("hunt", true)
            .option("seed", self.hunt.seed)
            .option("for", format_duration(args.time))
            .option_unless_default("expect", name_of(args.expect), name_of(Expect::Promised));

        args.subject.repeat(args.up.as_deref(), command).to_string()
    }

    /// Returns the command that plays the scenario in `file`, with the flags that the file cannot replace.
    fn run_command(&self, file: &Path) -> String {
        let mut options = self.flags.given();
        options.retain(|(name, value)| match *name {
            "set" => false,
            // The file can name a known engine. But it may lie in another directory than a recipe.
            "engine" => value.contains(['/', '.']),
            _ => true,
        });
        if self.private.get().is_some() {
            options.push(("network", "private".to_owned()));
        }

        CommandLine::new("run")
            .path(file)
            .options(options)
            .to_string()
    }

    /// Returns the contents of the scenario `file`: a comment on how to run it, and then `text`.
    pub(super) fn scenario(&self, file: &Path, text: &str) -> String {
        let store = match &self.version {
            Some(version) if self.flags.engine.is_some() => version.clone(),
            _ => self.subject(),
        };
        let lines = [
            format!("This schedule violated the guarantee ({store}). To run it:"),
            format!("    {}", self.run_command(file)),
            format!(
                "Timing differs from run to run, so the schedule repeats \
                until the guarantee is violated, at most {ROUNDS} times."
            ),
        ];

        let comment = lines.map(|line| format!("# {}\n", clean(&line))).concat();
        format!("{comment}\n{text}")
    }

    fn version_line(&self) -> Option<String> {
        let version = self.version.as_ref()?;
        Some(format!("  version: {}", clean(version)))
    }

    /// Returns the JSON of any result. The caller fills in `broken`.
    fn json(&self, search: &Search, record: &Record) -> Json {
        let mut json = json!({
            "expect": name_of(self.args.expect),
            "store": self.store,
            "version": self.version,
            "nodes": self.hunt.nodes,
            "seed": self.hunt.seed,
            "interrupted": self.hunt.stop.is_cancelled(),
            "shapes": search.tallies,
            "shapesLeftOut": self.left_out,
            "notChecked": record.not_checked(),
            "unknown": record.why_unknown(),
            "broken": null,
            "again": self.hunt_command(),
        });
        if !self.missing_rules.is_empty() {
            json["without"] = json!(self.missing_rules);
        }
        json
    }

    pub(super) fn without_violation(&self, search: &Search) -> Summary {
        let mut record = search.record(self.hunt.expects_failover());
        if self.private.get().is_some() {
            record.note_first_run();
        }
        record.doubt_without(self.missing_rules);

        let schedules = |count| format_count(count, "schedule", "schedules");
        if self.hunt.stop.is_cancelled() {
            let played = schedules(search.total(|tally| tally.played));
            record.interrupt(format!(
                "the hunt was interrupted after {played} without a violation"
            ));
        }
        let happened = schedules(search.total(|tally| tally.came_about));
        record.explain(
            Verdict::Passed,
            format!("{} held in {happened}", self.promise()),
        );

        let text = self.text_without_violation(search, &record);
        let json = self.json(search, &record);
        Summary {
            json_verdicts: PROMISE_VERDICTS,
            is_real_time: true,
            not_tried: report::no_power_failure(&self.hunt.store, self.args.expect),
            ..Summary::new(self.case_name(), record, text, &json)
        }
    }

    fn promise(&self) -> String {
        match self.args.expect {
            Expect::Promised => format!("the promise of {}", self.store),
            expect => format!("the promise {}", name_of(expect)),
        }
    }

    fn text_without_violation(&self, search: &Search, record: &Record) -> String {
        let mut lines = vec![self.name()];
        lines.extend(tally_lines(search));

        for LeftOutShape { shape, why } in &self.left_out {
            lines.push(format!("  left out: {shape}: {why}"));
        }
        if record.reason().contains('\n') {
            lines.extend(record.reason().lines().map(|line| format!("  {line}")));
        }
        for line in record.describe_checks() {
            lines.push(format!("  {line}"));
        }
        lines.extend(self.version_line());
        lines.push(repeat_line(&self.hunt_command()));

        Vec::from_iter(lines.iter().map(|line| clean(line))).join("\n")
    }

    /// Writes the page and the history of a violation. `written` is the result of writing its scenario to `file`.
    pub(super) fn write_violation(
        &self,
        search: &Search,
        found: &Violation,
        file: &Path,
        written: Result<(), CliError>,
    ) -> Summary {
        let mut errors = Vec::from_iter(written.err());
        let mut page = None;
        match self.write_page(found, file) {
            Ok(name) => page = Some(name),
            Err(error) => errors.push(error),
        }
        if let Some(history) = &self.args.history {
            errors.extend(output_file::write(history, &found.run.played.run.to_json_lines()).err());
        }

        let text = self.violation_text(search, found, file, page.as_deref());
        let mut record = found.run.outcome.record.of_promise();
        record.doubt_without(self.missing_rules);

        let mut json = self.json(search, &record);
        json["broken"] = self.violation_json(found, file, page.as_deref());
        Summary {
            json_verdicts: PROMISE_VERDICTS,
            errors,
            ..Summary::new(self.case_name(), record, text, &json)
        }
    }

    fn violation_text(
        &self,
        search: &Search,
        found: &Violation,
        file: &Path,
        page: Option<&str>,
    ) -> String {
        let run = &found.run;
        let mut lines = vec![self.name()];
        lines.extend(report::operations(
            run.outcome.record.violation(),
            &run.played.run,
        ));

        lines.push(format!(
            "  schedule {} (pattern {}) violated the guarantee; \
            the file has {} (unneeded steps removed: {})",
            search.total(|tally| tally.played),
            found.schedule.shape.name,
            format_count(found.schedule.steps.len(), "step", "steps"),
            found.removed_steps
        ));
        lines.push(format!(
            "  scenario: {}; {}",
            file.display(),
            describe_replays(found)
        ));
        lines.extend(page.map(|page| format!("  page: {page}")));
        lines.extend(self.version_line());
        lines.push(repeat_line(&self.run_command(file)));
        lines.join("\n")
    }

    fn violation_json(&self, found: &Violation, file: &Path, page: Option<&str>) -> Json {
        let broken = found.run.outcome.record.violation();
        let invocations = broken.map_or(&[][..], |broken| &broken.events);

        json!({
            "invariant": broken.map(|broken| &broken.invariant),
            "what": broken.map(|broken| &broken.description),
            "operations": operations_json(&found.run, invocations),
            "shape": found.schedule.shape.name,
            "scenario": file.display().to_string(),
            "removedSteps": found.removed_steps,
            "replays": found.replays,
            "shown": found.shown,
            "page": page,
            "again": self.run_command(file),
        })
    }

    /// Returns the name of the page's file.
    fn write_page(&self, found: &Violation, scenario: &Path) -> Result<String, CliError> {
        let html = self.page(found, scenario);
        let Some(chosen) = &self.args.html else {
            return out::write_new_page(None, "hunt", &html);
        };

        output_file::write(chosen, &html)?;
        Ok(chosen.display().to_string())
    }

    fn page(&self, found: &Violation, scenario: &Path) -> String {
        let run = &found.run;
        let record = run.outcome.record.of_promise();
        let broken = record.violation();
        let replays = format!(
            "The scenario runs this schedule again; {}",
            describe_replays(found)
        );

        let mut facts = report::write_facts(&run.outcome.measures, &run.outcome.losses).to_vec();
        facts.extend(self.version.clone());

        let mut steps = String::new();
        for step in &run.played.steps {
            steps += &format!("{:7.3} s  {}\n", step.at_ms as f64 / 1e3, step.what);
        }

        let page = RunPage {
            name: &format!("{}: {}", self.name(), found.schedule.shape.name),
            verdict: record.verdict(),
            reason: &record.reason(),
            facts,
            why: vec![to_sentence(&replays)],
            explanation: broken.and_then(|broken| broken.explanation.as_ref()),
            broken,
            lost: &run.outcome.losses.lost,
            run: &run.played.run,
            measured: steps,
            repeat_command: &self.run_command(scenario),
        };
        page.saved(run.played.recording.clone().unwrap_or_default(), None)
    }
}

/// Returns a table of the schedules of each shape, and what it leaves open.
fn tally_lines(search: &Search) -> Vec<String> {
    let mut lines = vec![format!(
        "  {:24}     run    happened  a new leader acknowledged a write",
        "pattern"
    )];
    for (shape, tally) in &search.tallies {
        lines.push(format!(
            "  {shape:24}  {:6}  {:10}  {:6}",
            tally.played, tally.came_about, tally.failovers
        ));
    }

    if search.tallies.values().any(|tally| tally.played < 2) {
        let advice = "give a longer --for to run each pattern more than once";
        lines.push(format!("  this hunt was short: {advice}"));
    }
    for (shape, tally) in &search.tallies {
        if let Some(why) = tally.unknown.first() {
            let count = tally.unknown.len();
            lines.push(format!("  not checked: {count} of {shape}: {why}"));
        }
    }
    lines
}

fn describe_replays(found: &Violation) -> String {
    format!(
        "it showed a violation in {} of {} replays",
        found.shown, found.replays
    )
}

/// Describes the operations of `run` with these `invocations`.
fn operations_json(run: &Run, invocations: &[usize]) -> Vec<Json> {
    let cited = run
        .played
        .run
        .history_of(|operation| invocations.contains(&operation.invoked));

    let described = cited.operations.iter().map(|operation| {
        json!({
            "client": operation.process,
            "node": run.played.run.node_of(operation),
            "what": intervals::describe_with_key(&cited, operation),
        })
    });
    described.collect()
}
