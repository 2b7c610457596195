//! Describes a judged run of a scenario in three forms: as text, as JSON, and as the page of `--html`.

use serde_json::json;

use crate::base::event::event_text::Lang;
use crate::base::text::clean;
use crate::check::history::Call;
use crate::cli::judge::run::Experiment;
use crate::cli::shared::GlobalArgs;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::ending::Summary;
use crate::cli::shared::report::{
    self, broken_promise, promise, repeat_line, to_sentence, verdict_name, verdict_reason,
    write_facts,
};
use crate::front::views::chaos::RunPage;
use crate::front::views::page::Tone;
use crate::model::plan::Expect;
use crate::model::wire::subject::StoreUnderTest;
use crate::sim;
use crate::trials::chaos::verdict::Judge;
use crate::trials::record::{Gap, Verdict};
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
        Summary {
            name: scenario.name.clone(),
            not_tried,
            errors,
            ..Summary::of_record(&self.outcome.record, self.text(), &self.json())
        }
    }

    pub(super) fn is_interrupted(&self) -> bool {
        self.outcome.record.is_interrupted()
    }

    fn promise(&self) -> String {
        let plan = &self.experiment.plan;
        match &self.store {
            StoreUnderTest::Other(store) if plan.expect == Expect::Promised => store.engine.clone(),
            _ => promise(plan),
        }
    }

    /// Returns a headline about lost writes if the scenario does not mention them, but went as written. This happens
    /// with weak modes, which keep their promise although writes are lost.
    fn unexpected_losses(&self) -> Option<String> {
        let expects_kept = self.experiment.scenario.verdict == ExpectedVerdict::Kept;
        if !expects_kept || !self.outcome.record.has_passed() {
            return None;
        }

        self.outcome.losses.headline(
            &self.promise(),
            "promise = \"no-lost-acks\"; to expect it: verdict = \"lost\"",
        )
    }

    /// Returns the reasons for the verdict, and all lost writes.
    fn reasons(&self) -> Vec<String> {
        let verdict = &self.outcome.record.verdict();
        let losses = &self.outcome.losses;

        let mut reasons = Vec::from_iter(verdict_reason(verdict));
        reasons.extend(losses.lost.iter().map(|number| self.describe_loss(*number)));

        let judge = Judge::new(&self.experiment.plan, &self.store);
        reasons.extend(judge.witness(&self.played.run, losses, verdict, &self.played.asked));

        // A reason can quote values that clients read, so control characters are escaped.
        reasons.iter().map(|why| clean(why)).collect()
    }

    /// Returns what was checked, and what was not.
    fn checks(&self) -> Vec<String> {
        let reason = verdict_reason(&self.outcome.record.verdict());

        let mut lines = self.outcome.record.describe_checks();
        lines.retain(|line| Some(line) != reason.as_ref());
        lines.iter().map(|line| clean(line)).collect()
    }

    /// Returns the verdict on the promise, which a run that ended early has only for its part.
    fn verdict_words(&self) -> &'static str {
        let is_cut_short = self.is_interrupted() || self.played.failure.is_some();

        match &self.outcome.record.verdict() {
            Verdict::Kept if is_cut_short => "kept so far",
            verdict => verdict_name(verdict),
        }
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
        let verdict = &self.outcome.record.verdict();
        let facts = self.facts().join(", ");

        let mut lines = vec![self.headline()];
        lines.extend(self.hint());
        lines.extend(report::describe_missing_rules(
            self.experiment.scenario.setup.safeguards.missing_rules,
        ));
        lines.push(match self.unexpected_losses() {
            Some(_) => format!("  all steps went as written: {facts}"),
            None => format!(
                "  the promise of {} is {}: {facts}",
                self.promise(),
                self.verdict_words()
            ),
        });

        // The headline has the reason for an unknown result.
        let mut reasons = self.reasons();
        let why_unknown = self.outcome.record.why_unknown();
        reasons.retain(|why| Some(why) != why_unknown.as_ref());
        lines.extend(reasons.iter().map(|why| format!("  {why}")));
        lines.extend(report::operations(
            verdict,
            &self.played.run,
            &self.played.asked,
        ));

        lines.extend(self.checks().iter().map(|line| format!("  {line}")));
        lines.push(repeat_line(&self.repeat_command()));
        lines.join("\n")
    }

    /// Returns the file's own explanation of its failure.
    fn hint(&self) -> Option<String> {
        let failed = self.outcome.failed()?;
        let hint = self.experiment.scenario.hint(failed.line)?;

        Some(format!("  hint: {}", clean(hint.text(Lang::En))))
    }

    /// Says whether the run went as written. If not, a second line says why.
    fn headline(&self) -> String {
        let name = &self.experiment.scenario.name;

        if let Some(StepFailure { line, what }) = &self.outcome.failed() {
            let file = self.experiment.file.display();
            return match line {
                // The failure belongs to the end of the run.
                0 => format!("NOT AS WRITTEN: {name}\n  {what}"),
                _ => format!("NOT AS WRITTEN: {name}\n  {file}:{line}: {what}"),
            };
        }

        if let Some(why) = &self.outcome.record.why_unknown() {
            let head = if self.is_interrupted() {
                "INTERRUPTED"
            } else {
                "UNKNOWN"
            };
            return format!(
                "{head}: {name}\n  it is unknown whether the scenario goes as written: {why}"
            );
        }

        match self.unexpected_losses() {
            Some(lost) => format!("{name}: {lost}"),
            None => format!("AS WRITTEN: {name}"),
        }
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
        why.extend(self.reasons().iter().map(|reason| to_sentence(reason)));
        why.extend(self.checks().iter().map(|line| to_sentence(line)));

        let steps = Vec::from_iter(self.played.steps.iter().map(describe_step));
        let verdict = self.outcome.record.verdict();
        let broken = broken_promise(&verdict);
        let page = RunPage {
            name: &scenario.name,
            verdict: &self.page_headline(),
            tone: match self.outcome.is_as_expected() {
                Some(true) if self.unexpected_losses().is_none() => Tone::Good,
                Some(true) | None => Tone::Unknown,
                Some(false) => Tone::Bad,
            },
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

    fn page_headline(&self) -> String {
        let promise = self.verdict_words();

        match (&self.outcome.failed(), &self.outcome.record.why_unknown()) {
            (Some(failed), _) => format!("not as written: {}", failed.what),
            (None, Some(why)) => format!("{why}; the promise is {promise}"),
            (None, None) => match self.unexpected_losses() {
                Some(lost) => lost,
                None => format!("as written; the promise is {promise}"),
            },
        }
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
        let gaps = self
            .outcome
            .record
            .gaps()
            .into_iter()
            .filter(Gap::is_in_not_checked);
        why.extend(gaps.map(|gap| clean(&gap.to_string())));
        why.dedup();

        let mut json = json!({
            "scenario": scenario.name,
            "asWritten": self.outcome.is_as_expected(),
            "interrupted": self.is_interrupted(),
            "failed": self.outcome.failed(),
            "verdict": verdict_name(&self.outcome.record.verdict()),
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
