//! Describes a judged run of a scenario in three forms: as text, as JSON, and as the page of `--html`.

use serde_json::json;

use crate::base::event::event_text::Lang;
use crate::base::text::{clean, format_count};
use crate::check::history::Call;
use crate::cli::judge::run::Experiment;
use crate::cli::shared::GlobalArgs;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::ending::Summary;
use crate::cli::shared::report::{self, PROMISE_VERDICTS, repeat_line, to_sentence, write_facts};
use crate::front::views::chaos::RunPage;
use crate::model::wire::subject::StoreUnderTest;
use crate::sim;
use crate::trials::chaos::verdict::Judge;
use crate::trials::record::{Conclusion, Verdict, describe_violation};
use crate::trials::scenario::played::ScheduleOutcome;
use crate::trials::scenario::verdict::ScenarioOutcome;
use crate::trials::scenario::{ExpectedVerdict, PlayedScenario, StepFailure, StepReport};

pub(super) struct ScenarioReport<'a> {
    pub(super) experiment: &'a Experiment<'a>,
    pub(super) played: PlayedScenario,
    pub(super) store: StoreUnderTest,
    pub(super) outcome: ScenarioOutcome,
    /// The run failed, but that may come from connections that opened during a cut.
    pub(super) is_doubted: bool,
}

impl ScenarioReport<'_> {
    /// Writes the page, if the user has asked for one, and returns what the command prints.
    pub(super) fn write(&self, global: &GlobalArgs) -> Summary {
        let Experiment {
            args,
            scenario,
            plan,
            ..
        } = self.experiment;

        let mut errors = Vec::new();
        if let Some(file) = &args.html {
            errors.extend(report::write_page(file, &self.page(), global).err());
        }

        let not_tried = if scenario.verdict == ExpectedVerdict::Kept {
            report::no_power_failure(&self.store, plan.expect)
        } else {
            None
        };

        // Two files may have the same name inside.
        let name = match args.files.len() {
            1 => scenario.name.clone(),
            _ => format!("{} ({})", scenario.name, self.experiment.file.display()),
        };
        Summary {
            json_verdicts: self.json_verdicts(),
            json_flag: Some("asWritten"),
            is_real_time: !args.sim,
            not_tried,
            errors,
            ..Summary::new(name, self.outcome.record.clone(), self.text(), &self.json())
        }
    }

    /// The field `verdict` is about the promise, whose violation a file may expect.
    fn json_verdicts(&self) -> [&'static str; 3] {
        let [kept, broken, unknown] = PROMISE_VERDICTS;

        match self.outcome.record.conclusion_of_promise().verdict() {
            Verdict::Passed => [kept, unknown, unknown],
            Verdict::Failed => [broken; 3],
            Verdict::Unknown => [unknown; 3],
        }
    }

    pub(super) fn is_interrupted(&self) -> bool {
        self.outcome.record.is_interrupted()
    }

    fn judge(&self) -> Judge<'_> {
        Judge::new(&self.experiment.plan, &self.store)
    }

    /// Gives the record the reasons for a pass, and for a step that has failed.
    pub(super) fn explain(&mut self) {
        let pass = format!("{}{}", self.describe_steps(), self.describe_promise());
        self.outcome.record.explain(Verdict::Passed, pass);

        if let Some(StepFailure {
            line: line @ 1..,
            what,
        }) = self.outcome.failed()
        {
            let file = self.experiment.file.display();
            let failure = format!("{file}:{line}: {what}");
            self.outcome.record.explain(Verdict::Failed, failure);
        }
    }

    fn describe_steps(&self) -> String {
        let steps = self.experiment.scenario.steps.len();
        let mut schedules = self.played.schedules.iter();
        let have_all_run = schedules.all(|schedule| schedule.outcome == ScheduleOutcome::CameAbout);

        match steps {
            _ if !have_all_run => "the steps that ran went as written".to_owned(),
            0 | 1 => format!("{} went as written", format_count(steps, "step", "steps")),
            _ => format!("all {steps} steps went as written"),
        }
    }

    /// Returns the rest of the sentence that `describe_steps` begins.
    fn describe_promise(&self) -> String {
        let ScenarioOutcome { record, losses, .. } = &self.outcome;
        let scenario = &self.experiment.scenario;

        let expected = match (scenario.verdict, record.violation()) {
            (ExpectedVerdict::Kept, _) | (ExpectedVerdict::Broken, None) => None,
            (ExpectedVerdict::Broken, Some(witness)) if !witness.is_loss() => {
                Some(format!("{} was violated", witness.invariant))
            }
            (ExpectedVerdict::Broken | ExpectedVerdict::Lost, _) => {
                let lost = losses.counted();
                Some(lost.unwrap_or_else(|| "an acknowledged write was lost".to_owned()))
            }
        };
        if let Some(expected) = expected {
            return format!(", and {expected} as the file expects");
        }

        let missing = scenario.setup.safeguards.missing_rules;
        if !missing.is_empty() {
            return format!(
                "; the promise was not checked, because Raft is unsafe without {missing}"
            );
        }

        let judge = self.judge();
        let mut clauses = Vec::from_iter(judge.describe_held(record));
        clauses.extend(judge.describe_allowed_losses(losses));

        // Replicas without data agree, whatever the store does.
        if self.outcome.measures.acknowledged == 0 {
            clauses.push("no write was acknowledged".to_owned());
        }
        clauses.iter().flat_map(|clause| ["; ", clause]).collect()
    }

    /// Returns what the run shows of the promise, and all lost writes.
    fn reasons(&self) -> Vec<String> {
        let ScenarioOutcome { record, losses, .. } = &self.outcome;

        let mut reasons = match record.conclusion_of_promise() {
            Conclusion::Passed => Vec::new(),
            Conclusion::Failed(entry, witness) => vec![describe_violation(entry.claim, witness)],
            Conclusion::Unknown(why) => vec![why.to_owned()],
        };
        reasons.extend(losses.lost.iter().map(|number| self.describe_loss(*number)));
        reasons.extend(
            self.judge()
                .witness(&self.played.run, losses, record.violation()),
        );

        // A reason can quote values that clients read, so control characters are escaped.
        reasons.iter().map(|why| clean(why)).collect()
    }

    /// Returns the lines below the name of the scenario, without those that the gaps or the last line repeat.
    fn details(&self) -> Vec<String> {
        let reason = self.outcome.record.reason();
        let gaps = self.outcome.record.gaps();
        let elsewhere = Vec::from_iter(gaps.iter().map(|gap| &gap.why).chain([&reason]));

        let mut lines = self.reasons();
        lines.retain(|line| elsewhere.iter().all(|said| *line != clean(said)));

        // The last line has no room for the output of a node.
        if reason.contains('\n') {
            lines.splice(..0, reason.lines().map(clean));
        }
        lines
    }

    /// Returns what was checked, and what was not.
    fn checks(&self) -> Vec<String> {
        let lines = self.outcome.record.describe_checks();
        lines.iter().map(|line| clean(line)).collect()
    }

    /// Describes the lost write with this number.
    fn describe_loss(&self, number: usize) -> String {
        let operation = &self.played.run.operations[number];
        let key = &self.played.run.keys[operation.key];

        match &operation.call {
            Call::Write(value) | Call::Cas(_, value) => {
                format!("lost: {key} = {value} was acknowledged, and is gone")
            }
            _ => format!("lost: a delete of {key} was acknowledged, and is undone"),
        }
    }

    fn facts(&self) -> [String; 3] {
        write_facts(&self.outcome.measures, &self.outcome.losses)
    }

    fn text(&self) -> String {
        let ScenarioOutcome { record, losses, .. } = &self.outcome;
        let scenario = &self.experiment.scenario;

        let mut lines = vec![format!("{}: {}", scenario.name, self.facts().join(", "))];
        lines.extend(report::describe_missing_rules(
            scenario.setup.safeguards.missing_rules,
        ));
        lines.extend(self.details().iter().map(|line| format!("  {line}")));
        lines.extend(report::operations(record.violation(), &self.played.run));
        lines.extend(self.checks().iter().map(|line| format!("  {line}")));

        let has_unmentioned_losses =
            scenario.verdict == ExpectedVerdict::Kept && !losses.lost.is_empty();
        if has_unmentioned_losses && record.has_passed() {
            let advice = r#"to make lost writes a failure: promise = "no-lost-acks"; to expect them: verdict = "lost""#;
            lines.push(format!("  {advice}"));
        }
        lines.extend(self.hint());
        lines.push(repeat_line(&self.repeat_command()));
        lines.join("\n")
    }

    /// Returns the file's own explanation of its failure.
    fn hint(&self) -> Option<String> {
        let failed = self.outcome.failed()?;
        let hint = self.experiment.scenario.hint(failed.line)?;

        Some(format!("  hint: {}", clean(hint.text(Lang::En))))
    }

    fn page(&self) -> String {
        let Experiment { scenario, plan, .. } = self.experiment;

        let mut why = Vec::from_iter(
            scenario
                .source
                .iter()
                .map(|source| format!("After {source}.")),
        );
        let missing = report::describe_missing_rules(scenario.setup.safeguards.missing_rules);
        why.extend(missing.map(|line| to_sentence(line.trim_start())));
        why.extend(self.details().iter().map(|line| to_sentence(line)));
        why.extend(self.checks().iter().map(|line| to_sentence(line)));

        let steps = Vec::from_iter(self.played.steps.iter().map(describe_step));
        let record = &self.outcome.record;
        let broken = record.violation();
        let page = RunPage {
            name: &scenario.name,
            verdict: record.verdict(),
            reason: &record.reason(),
            facts: self.facts().into(),
            why,
            explanation: broken.and_then(|broken| broken.explanation.as_ref()),
            broken,
            lost: &self.outcome.losses.lost,
            run: &self.played.run,
            measured: steps.join("\n"),
            repeat_command: &self.repeat_command(),
        };

        let recording = self.played.recording.clone();
        page.saved(
            recording.unwrap_or_else(|| sim::recording::without_views(plan)),
            None,
        )
    }

    fn repeat_command(&self) -> String {
        let Experiment {
            args, file, seed, ..
        } = self.experiment;

        CommandLine::new("run")
            .path(file)
            .flag("sim", args.sim)
            .options(args.store.given())
            .option("seed", *seed)
            .to_string()
    }

    fn json(&self) -> serde_json::Value {
        let Experiment {
            args,
            scenario,
            plan,
            seed,
            ..
        } = self.experiment;
        let measures = &self.outcome.measures;

        let mut why = self.reasons();
        why.extend(
            self.outcome
                .record
                .describe_gaps()
                .iter()
                .map(|gap| clean(gap)),
        );

        let mut json = json!({
            "scenario": scenario.name,
            "interrupted": self.is_interrupted(),
            "failed": self.outcome.failed(),
            "why": why,
            "acknowledged": measures.acknowledged,
            "lost": self.outcome.losses.lost.len(),
            "ambiguous": measures.ambiguous,
            "leaderChanges": measures.leader_changes,
            "mode": self.store.is_built_in().then(|| plan.mode.to_string()),
            "engine": self.store.engine(),
            "notChecked": self.outcome.record.not_checked(),
            "nodes": plan.nodes,
            "seed": seed,
            "sim": args.sim,
            "steps": self.played.steps,
            "schedules": self.played.schedules,
        });
        if !scenario.setup.safeguards.missing_rules.is_empty() {
            json["without"] = json!(scenario.setup.safeguards.missing_rules);
        }
        json
    }
}

fn describe_step(step: &StepReport) -> String {
    let seconds = step.at_ms as f64 / 1e3;
    format!("{seconds:7.3} s  line {:3}  {}", step.line, step.what)
}
