//! Shows a lesson in the terminal. With a prompt, it waits at each question, and after each answer or conclusion.

use std::cell::{Cell, RefCell};

use anstyle::Style;
use tokio::sync::Mutex;

use crate::base::event::event_text::{Lang, say};
use crate::base::task::{LocalBoxFuture, boxed_local};
use crate::base::wrap::{fill, split, width_of, wrap};
use crate::cli::learn::exercise::cluster::{run_check, run_typed};
use crate::cli::learn::exercise::prompt::{Prompt, PromptInput};
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::{CliError, out};
use crate::front::lessons::card::{Answer, Card, ResultKind, ShownQuestion, StepResult, Table};
use crate::front::lessons::outcome::Outcome;
use crate::front::lessons::table::describe_leaders;
use crate::front::lessons::{Audience, Interruption, LessonError, News, commands};
use crate::front::words::{say, say_with};
use crate::hosts::cluster::host::NodeHost;

const MAX_WIDTH: usize = 80;
/// The indent of a command's output.
const MARGIN: usize = 4;

pub(super) struct Terminal {
    lang: Lang,
    prompt: Option<Mutex<Prompt>>,
    /// Why the terminal has ended the lesson.
    error: RefCell<Option<CliError>>,
    has_surprised: Cell<bool>,
    /// The output of the latest result, if that was a check.
    last_check: RefCell<Option<String>>,
}

impl Audience for Terminal {
    fn show<'a>(
        &'a self,
        card: &'a Card,
        news: News<'a>,
    ) -> LocalBoxFuture<'a, Result<(), Interruption>> {
        boxed_local(async move {
            let printed = match news {
                News::Text => self.print_text(card),
                News::Result(result) => self.print_result(result).await,
                News::Ending => self.print_ending(card),
                News::PartEnded(host) => type_down(host),
                News::Compared(outcomes) => self.print_summary(card, outcomes),
            };

            printed.map_err(|error| self.leave(error))
        })
    }

    fn await_action<'a>(
        &'a self,
        card: &'a Card,
    ) -> LocalBoxFuture<'a, Result<Option<usize>, Interruption>> {
        boxed_local(async move {
            let Some(question) = &card.question else {
                return Ok(None);
            };

            self.print_question(question)
                .map_err(|error| self.leave(error))?;
            let choices = question.choices.len();
            let text = "[press Enter to continue, or first type your prediction: 1 to {n}]";
            self.ask(&say_with(self.lang, text, choices), choices).await
        })
    }

    fn await_next<'a>(&'a self, card: &'a Card) -> LocalBoxFuture<'a, Result<(), Interruption>> {
        boxed_local(async move {
            let text = if card.offers_again {
                say(
                    self.lang,
                    "[press Enter to continue, or restart this part: type again]",
                )
            } else if card.has_pause {
                say(
                    self.lang,
                    "[press Enter to continue, or type a command: cluster status]",
                )
            } else {
                return Ok(());
            };

            self.ask(&text, 0).await.map(drop)
        })
    }
}

impl Terminal {
    pub(super) fn new(lang: Lang, prompt: Option<Prompt>) -> Terminal {
        Terminal {
            lang,
            prompt: prompt.map(Mutex::new),
            error: RefCell::default(),
            has_surprised: Cell::new(false),
            last_check: RefCell::default(),
        }
    }

    pub(super) fn take_error(&self) -> Option<CliError> {
        self.error.take()
    }

    /// Returns whether the student has changed a result.
    pub(super) fn has_surprised(&self) -> bool {
        self.has_surprised.get()
    }

    fn leave(&self, error: CliError) -> Interruption {
        self.error.replace(Some(error));
        LessonError::Left.into()
    }

    /// Runs the student's commands until Enter or one of the `choices`.
    async fn ask(&self, text: &str, choices: usize) -> Result<Option<usize>, Interruption> {
        let Some(prompt) = &self.prompt else {
            return Ok(None);
        };
        let mut prompt = prompt.lock().await;

        loop {
            out::print(text).map_err(|error| self.leave(error))?;

            let printed = match prompt.next(choices, self.lang).await {
                PromptInput::GoOn => return Ok(None),
                PromptInput::Choice(choice) => return Ok(Some(choice)),
                PromptInput::Again => return Err(Interruption::Again),
                PromptInput::Commands(commands) => run_until_failure(commands).await,
                PromptInput::Refused(why) => out::print(&why),
                PromptInput::End => Err(CliError::silent(0)),
            };
            printed.map_err(|error| self.leave(error))?;
        }
    }

    /// Prints the rule of the mode below the title, before the other paragraphs.
    fn print_text(&self, card: &Card) -> Result<(), CliError> {
        let titles = card.text.iter().take_while(|text| text.starts_with("# "));
        let (titles, others) = card.text.split_at(titles.count());

        print_paragraphs(titles)?;
        if let Some(rule) = &card.rule {
            let label = say_with(self.lang, "The rule of {mode}:", &card.mode);
            out::print(&fold(&format!("{label} {rule}")))?;
        }
        print_paragraphs(others)
    }

    fn print_question(&self, question: &ShownQuestion) -> Result<(), CliError> {
        let bold = Style::new().bold();
        out::print(&format!(
            "\n{bold}{}{bold:#}",
            fold(&format!("? {}", question.ask))
        ))?;

        // Without a prompt, there is no time to choose.
        if self.prompt.is_some() {
            for (number, choice) in (1..).zip(&question.choices) {
                print_output(&format!("{number}. {choice}"))?;
            }
        }
        Ok(())
    }

    async fn print_result(&self, result: &StepResult) -> Result<(), CliError> {
        let last_check = self.last_check.take();
        if result.kind == ResultKind::Remark {
            return out::print(&paragraphs(&result.output));
        }

        let Some(command) = &result.command else {
            return print_output(&result.output);
        };
        if result.kind != ResultKind::Check {
            type_command(command)?;
            return print_output(&result.output);
        }

        let words = shlex::split(command).unwrap_or_default();
        let words = Vec::from_iter(words.into_iter().skip(1));
        let output = run_check(words, width() - MARGIN).await?;
        self.last_check.replace(Some(output.clone()));

        // One output can show several conditions.
        if last_check.is_some_and(|last| last == output) {
            return Ok(());
        }

        if result.took_ms > 0 {
            let later = say_with(
                self.lang,
                "(after {ms} ms)",
                self.lang.quantity(result.took_ms),
            );
            out::print(&fold(&later))?;
        }
        type_command(command)?;
        print_output(&output)
    }

    fn print_ending(&self, card: &Card) -> Result<(), CliError> {
        self.last_check.take();

        for surprise in &card.surprise {
            self.has_surprised.set(true);
            out::print(&fold(&format!("! {surprise}")))?;
        }

        if let (Some(question), Some(answer)) = (&card.question, &card.answer) {
            // The prediction was for the experiment as it is written.
            let is_fair = !card.offers_again && answer.right.is_some();
            let prediction = card.prediction.filter(|_| is_fair);
            self.print_answer(question, answer, prediction)?;
        }

        print_paragraphs(&card.conclusion)
    }

    fn print_answer(
        &self,
        question: &ShownQuestion,
        answer: &Answer,
        prediction: Option<usize>,
    ) -> Result<(), CliError> {
        let explain = |label: String, choice: usize| {
            out::print(&fold(&label))?;
            print_output(&answer.reasons[choice].replace('\n', " "))
        };
        let labelled =
            |text: &str, choice: usize| say_with(self.lang, text, &question.choices[choice]);

        if let Some(wrong) = prediction.filter(|choice| Some(*choice) != answer.right) {
            explain(labelled("✗ You predicted: {choice}", wrong), wrong)?;
        }
        match answer.right {
            Some(right) if prediction == Some(right) => {
                explain(labelled("✓ You were right: {choice}", right), right)
            }
            Some(right) => explain(labelled("What happened: {choice}", right), right),
            None => out::print(&fold(&say(
                self.lang,
                "None of the choices describes what happened.",
            ))),
        }
    }

    fn print_summary(&self, card: &Card, outcomes: &[Outcome]) -> Result<(), CliError> {
        let table = card.table.as_ref().filter(|table| !table.rows.is_empty());

        if outcomes.len() > 1
            && let Some(table) = table
        {
            print_output(&say(self.lang, "Compared:"))?;
            match self.prompt {
                Some(_) => print_table(table, self.lang)?,
                None => self.print_outcomes(outcomes)?,
            }
        }

        print_paragraphs(&card.conclusion)?;
        card.commands
            .iter()
            .try_for_each(|command| out::print(&format!("    {command}")))
    }

    fn print_outcomes(&self, outcomes: &[Outcome]) -> Result<(), CliError> {
        for outcome in outcomes {
            print_output(&format!("  {}", outcome.mode))?;
            print_output(&format!("    {}", self.describe(outcome)))?;
        }
        Ok(())
    }

    fn describe(&self, outcome: &Outcome) -> String {
        let lost = say_with(
            self.lang,
            "acknowledged writes lost: {n}",
            self.lang.quantity(outcome.lost),
        );
        if outcome.has_sites {
            return lost;
        }

        let leader = describe_leaders(outcome, self.lang);
        let terms = format!("{} -> {}", outcome.first_term, outcome.last_term);
        let leader = format!("{leader}, {}", say_with(self.lang, "term {n}", terms));
        lost + &say_with(self.lang, "; leader: {leader}", leader)
    }
}

/// Prints each label above its cells, because they do not fit a terminal side by side.
fn print_table(table: &Table, lang: Lang) -> Result<(), CliError> {
    for row in &table.rows {
        print_output(&format!("  {}", row[0]))?;
        for (mode, cell) in table.columns.iter().zip(&row[1..]) {
            print_output(&say!(lang, "    {mode}: {cell}", "    {mode} : {cell}"))?;
        }
    }
    Ok(())
}

async fn run_until_failure(commands: Vec<Vec<String>>) -> Result<(), CliError> {
    for words in commands {
        let status = run_typed(words, width() - MARGIN, print_line).await?;
        if !status.success() {
            break;
        }
    }
    Ok(())
}

fn print_paragraphs(texts: &[String]) -> Result<(), CliError> {
    texts
        .iter()
        .try_for_each(|text| out::print(&paragraphs(text)))
}

/// The next part, or the next lesson, begins with `up` again.
fn type_down(host: &dyn NodeHost) -> Result<(), CliError> {
    let name = commands::name_among_others(host);

    type_command(
        &CommandLine::new("down")
            .in_cluster(name.as_deref())
            .to_string(),
    )
}

/// Prints a command line, as if it was typed.
fn type_command(command: &str) -> Result<(), CliError> {
    let strong = Style::new().fg_color(Some(anstyle::AnsiColor::Cyan.into()));
    let mut line = format!("  $ {command}");

    // As in a shell, a backslash continues the line. A flag of ours has no quotes around it.
    let fits = |at: &usize| *at + 2 <= width() && !line[..*at].contains(['\'', '"']);
    let flags = line.rmatch_indices(" --").map(|(at, _)| at);
    let end = line.find(" && ").into_iter().chain(flags).find(fits);
    if width_of(&line) > width()
        && let Some(at) = end
    {
        line.replace_range(at..at + 1, " \\\n      ");
    }

    out::print_unwrapped(&format!("{strong}{line}{strong:#}"))
}

fn print_output(text: &str) -> Result<(), CliError> {
    text.lines().try_for_each(print_line)
}

fn print_line(line: &str) -> Result<(), CliError> {
    wrap(line, width() - MARGIN)
        .split('\n')
        .try_for_each(|row| {
            let indented = format!("{:MARGIN$}{row}", "");
            out::print_unwrapped(indented.trim_end())
        })
}

/// Longer lines are hard to read, so a lesson also wraps in a pipe and on a wide screen.
pub(super) fn width() -> usize {
    out::width().unwrap_or(MAX_WIDTH).clamp(MARGIN, MAX_WIDTH)
}

/// Formats paragraphs for a terminal. A line that begins with `#` is a title.
pub(super) fn paragraphs(text: &str) -> String {
    let bold = Style::new().bold();
    let paragraphs =
        text.trim()
            .split("\n\n")
            .map(|paragraph| match paragraph.trim().strip_prefix("# ") {
                Some(title) => format!("\n{bold}{}{bold:#}", wrap(&format!("== {title}"), width())),
                None => fold(paragraph),
            });
    paragraphs.collect::<Vec<_>>().join("\n")
}

/// Breaks a paragraph into lines that fit a terminal.
fn fold(text: &str) -> String {
    // The no-break space in a French number must stay.
    let text = Vec::from_iter(text.split_ascii_whitespace()).join(" ");

    fill("  ", MARGIN, &split(&text), width()).join("\n")
}
