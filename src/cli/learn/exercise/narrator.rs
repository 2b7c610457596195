//! Explains a scenario to a user: its narration, the commands that do the same, and their results.

use anstyle::Style;
use tokio::sync::mpsc::Sender;

use crate::base::event::event_text::Lang;
use crate::base::text::{clean_lines, fill_lines, wrap};
use crate::base::types::{RaftOptions, Term};
use crate::cli::learn::exercise::cluster::ExerciseCluster;
use crate::cli::learn::exercise::commands;
use crate::cli::learn::exercise::prompt::{Prompt, PromptInput};
use crate::cli::learn::exercise::words::Words;
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::{CliError, out};
use crate::model::plan::Micros;
use crate::replica::multi_leader::Topology;
use crate::trials::harness::cluster_driver::OperationResult;
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::scenario::Scenario;
use crate::trials::scenario::listener::Listener;
use crate::trials::scenario::script::{Call, ExpectedOperation, Step, StepAction};

pub(super) const WIDTH: usize = 80;

/// What became of the cluster of a scenario.
pub(super) struct PlayedMode {
    /// The mode, or the flags that weaken it.
    mode: String,
    text: String,
}

pub(super) struct Narrator<'a> {
    pub(super) lang: Lang,
    pub(super) scenario: &'a Scenario,
    pub(super) sites: Option<Topology>,
    pub(super) cluster: &'a ExerciseCluster,
    /// With a prompt, the exercise waits after each step that only speaks.
    pub(super) prompt: Option<&'a mut Prompt>,
    /// The term before the faults.
    pub(super) term: Term,
    /// The outcomes of the scenarios that are compared with this one.
    pub(super) outcomes: &'a mut Vec<PlayedMode>,
    /// Receives the reason if the exercise ends early.
    pub(super) end: Sender<CliError>,
}

#[async_trait::async_trait(?Send)]
impl Listener for Narrator<'_> {
    fn log(&self, _: &str) {}

    async fn narrate(&mut self, step: &Step) {
        let told = self.tell(step).await;
        self.or_end(told).await;
    }

    async fn replied(
        &mut self,
        operation: &ExpectedOperation,
        node: &str,
        result: &OperationResult,
        took: Micros,
    ) {
        let command = commands::operation(operation, node);
        let typed = command.map_or(Ok(()), |command| type_command(&command));
        let ms = took / 1000;
        let printed = print_output(&describe(operation, node, result, ms));
        self.or_end(typed.and(printed)).await;
    }

    async fn done(&mut self, step: &Step, description: &str, took: Micros) {
        let shown = self.show(step, description, took).await;
        self.or_end(shown).await;
    }
}

impl Narrator<'_> {
    fn words(&self) -> Words {
        Words::of(self.lang)
    }

    /// Ends the exercise if `result` is an error. The run is dropped while it waits here.
    async fn or_end(&self, result: Result<(), CliError>) {
        if let Err(error) = result {
            let _ = self.end.send(error).await;
            std::future::pending::<()>().await;
        }
    }

    async fn tell(&mut self, step: &Step) -> Result<(), CliError> {
        let steps = &self.scenario.steps;
        let is_at = |other: Option<&Step>| other.is_some_and(|other| other.line == step.line);
        if step.remember {
            self.term = ClusterObservation::from(&self.cluster.status().await?).term();
        }
        if is_at(steps.last()) {
            self.compare().await?;
        }
        if let Some(narration) = &step.narration {
            out::print(&paragraphs(narration.text(self.lang)))?;
        }
        if is_at(steps.first()) {
            type_command(&commands::up(&self.scenario.setup, self.sites))?;
        }
        match step.narration.is_some() && step.action == StepAction::Nothing {
            true => self.pause().await,
            false => Ok(()),
        }
    }

    /// Runs the user's commands until Enter.
    async fn pause(&mut self) -> Result<(), CliError> {
        let words = self.words();
        while let Some(prompt) = &mut self.prompt {
            out::print(words.enter)?;
            match prompt.next().await {
                PromptInput::GoOn => return Ok(()),
                PromptInput::Command(typed) => print_output(&self.cluster.run(typed).await?)?,
                PromptInput::Refused(why) => out::print(why(&words))?,
                PromptInput::End => return Err(CliError::silent(0)),
            }
        }
        Ok(())
    }

    /// Shows the command that does the same as a step, and its result.
    async fn show(&self, step: &Step, description: &str, took: Micros) -> Result<(), CliError> {
        let Some(command) = commands::action(&step.action) else {
            return match step.action {
                StepAction::Operation(_) => Ok(()),
                _ => print_output(description),
            };
        };
        type_command(&command)?;
        if !matches!(
            step.action,
            StepAction::Eventually(_) | StepAction::Always(_)
        ) {
            return print_output(description);
        }
        let words = shlex::split(&command.to_string()).unwrap_or_default();
        print_output(
            &self
                .cluster
                .run(words.into_iter().skip(1).collect())
                .await?,
        )?;
        let after = self.words().after;
        print_output(&after.replace("{ms}", &(took / 1000).to_string()))
    }

    /// Records what became of this cluster, and prints it beside the outcomes before.
    async fn compare(&mut self) -> Result<(), CliError> {
        let status = self.cluster.status().await?;
        let setup = &self.scenario.setup;
        let words = self.words();
        let observed = ClusterObservation::from(&status);
        let leader = observed.settled_leader();
        let leader = leader.map_or(words.no_leader.to_owned(), |leader| leader.id.to_string());
        let outcome = self.sites.map_or(words.outcome, |_| words.sites_outcome);
        let text = outcome.replace("{lost}", &status.lost.count.to_string());
        let text = text.replace("{from}", &self.term.to_string());
        let text = text.replace("{to}", &observed.term().to_string());
        let flags = commands::mode_flags(setup.mode, setup.safeguards);
        self.outcomes.push(PlayedMode {
            mode: flags
                .filter(|_| setup.safeguards != RaftOptions::default())
                .or(self.sites.map(|sites| sites.conflicts.to_string()))
                .unwrap_or_else(|| setup.mode.to_string()),
            text: text.replace("{leader}", &leader),
        });
        if self.outcomes.len() < 2 {
            return Ok(());
        }
        print_output(words.compared)?;
        let width = self.outcomes.iter().map(|outcome| outcome.mode.len()).max();
        let width = width.unwrap_or_default();
        self.outcomes
            .iter()
            .try_for_each(|PlayedMode { mode, text }| {
                print_output(&format!("  {mode:width$}   {text}"))
            })
    }
}

/// Prints a command line, as if it was typed.
fn type_command(command: &CommandLine) -> Result<(), CliError> {
    let strong = Style::new().fg_color(Some(anstyle::AnsiColor::Cyan.into()));
    let mut line = format!("  $ {command}");
    // As in a shell, a backslash continues the line. A flag of ours has no quotes around it.
    let fits = |(at, _): &(usize, &str)| *at + 2 <= WIDTH && !line[..*at].contains(['\'', '"']);
    if let Some((at, _)) = line
        .rmatch_indices(" --")
        .find(fits)
        .filter(|_| line.len() > WIDTH)
    {
        line.replace_range(at..at + 1, " \\\n      ");
    }
    out::print(&format!("{strong}{line}{strong:#}"))
}

fn print_output(text: &str) -> Result<(), CliError> {
    let lines = text.lines().map(|line| wrap(line, WIDTH - 4));
    let lines = Vec::from_iter(lines).join("\n");
    lines
        .lines()
        .try_for_each(|line| out::print(format!("    {line}").trim_end()))
}

/// Describes a result as the command would print it.
fn describe(
    operation: &ExpectedOperation,
    node: &str,
    result: &OperationResult,
    ms: u64,
) -> String {
    let key = operation.key.as_str();
    let text = match (result, &operation.call) {
        (OperationResult::Value(Some((value, _))), _) => {
            let text = serde_json::from_str::<String>(value.as_str());
            text.unwrap_or_else(|_| value.as_str().to_owned())
        }
        (OperationResult::Value(None) | OperationResult::NotFound, _) => {
            format!("{node} has no key {key:?}")
        }
        (OperationResult::Applied(_), Call::Put(value) | Call::Cas(_, value)) => {
            format!("{key} = {}  ({node}, {ms} ms)", value.as_str())
        }
        (OperationResult::Applied(_), _) => format!("{key} deleted  ({node}, {ms} ms)"),
        (OperationResult::PreconditionFailed, _) => {
            "not written: the key has another value".to_owned()
        }
        (OperationResult::NotLeader(_), _) => format!("not written: {node} does not lead"),
        (OperationResult::Unreachable, _) => {
            format!("{node} is dead, its port refuses connections")
        }
        (OperationResult::Refused(why), Call::Read(_)) => format!("{node}: {why}"),
        (OperationResult::Refused(why), _) => format!("not written: {why}"),
        (OperationResult::Unknown(why), _) => format!("outcome unknown: {node}: {why}"),
    };
    clean_lines(&text)
}

/// Formats paragraphs for a terminal. A line that begins with `#` is a title.
pub(super) fn paragraphs(text: &str) -> String {
    let bold = Style::new().bold();
    let paragraphs =
        text.trim()
            .split("\n\n")
            .map(|paragraph| match paragraph.trim().strip_prefix("# ") {
                Some(title) => format!("\n{bold}{}{bold:#}", wrap(&format!("== {title}"), WIDTH)),
                None => fold(paragraph),
            });
    paragraphs.collect::<Vec<_>>().join("\n")
}

/// Breaks a paragraph into lines that fit a terminal.
fn fold(text: &str) -> String {
    // French puts a space before these marks. A line must not break there.
    let marks = [" ;", " :", " ?", " !", " »"];
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let text = marks.iter().fold(text, |text, mark| {
        text.replace(mark, &mark.replace(' ', "\u{a0}"))
    });
    let text = text.replace("« ", "«\u{a0}");
    fill_lines(text.split(' '), " ", "    ", WIDTH).join("\n")
}
