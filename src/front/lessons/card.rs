//! Cuts a scenario into cards, and says what a card shows.
//!
//! A card begins at a step that has a question, or that speaks and acts. It ends before the next such step, or with a step
//! that only speaks, which is its conclusion. The steps before the first text are the set-up.

use std::ops::Range;

use serde::Serialize;

use crate::front::lessons::period::Recorded;
use crate::trials::scenario::{Action, Scenario};

/// The positions of a card's steps in its scenario.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct CardSteps {
    /// These run at once, before the student acts.
    pub(super) set_up: Range<usize>,
    /// The first of these has the text and the question. There are none if the card only speaks.
    pub(super) experiment: Range<usize>,
    pub(super) conclusion: Option<usize>,
}

pub(super) fn cut_into_cards(scenario: &Scenario) -> Vec<CardSteps> {
    let speaks = |position: usize| scenario.steps[position].narration().is_some();
    let asks = |position: usize| scenario.steps[position].question.is_some();
    let first = (0..scenario.steps.len()).find(|position| speaks(*position) || asks(*position));
    let first = first.unwrap_or(0);

    let mut cards: Vec<CardSteps> = Vec::new();
    for position in first..scenario.steps.len() {
        let action = &scenario.steps[position].action;
        let begins_card = asks(position) || (speaks(position) && is_deed(scenario, position));
        let is_open = cards.last().is_some_and(|card| card.conclusion.is_none());
        if begins_card || !is_open {
            cards.push(CardSteps {
                experiment: position..position,
                ..CardSteps::default()
            });
        }

        let card = cards.last_mut().expect("a card was added above");
        if speaks(position) && !begins_card && action.only_waits() {
            card.conclusion = Some(position);
        } else {
            card.experiment.end = position + 1;
        }
    }

    if let Some(card) = cards.first_mut() {
        card.set_up = 0..first;
    }
    cards
}

/// Returns the keys of a card's operations, in the order of their first use.
pub(super) fn keys_of(scenario: &Scenario, card: &CardSteps) -> Vec<String> {
    let mut keys = Vec::new();

    for position in card.set_up.clone().chain(card.experiment.clone()) {
        let step = &scenario.steps[position];
        if let Action::Operation(operation) = &step.action
            && !keys.contains(&operation.key.as_str())
        {
            keys.push(operation.key.as_str());
        }
    }

    keys.into_iter().map(str::to_owned).collect()
}

/// Returns whether a step does something to the cluster, and does not only wait or look.
pub(super) fn is_deed(scenario: &Scenario, position: usize) -> bool {
    !matches!(
        scenario.steps[position].action,
        Action::Wait | Action::Eventually(_) | Action::Always(_)
    )
}

/// What the student sees of a lesson at one time. All its texts are plain text in the lesson's language.
#[derive(Debug, Clone, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct Card {
    /// Counts the cards that were shown, so that a late click cannot reach the next one.
    pub(crate) number: u64,
    /// The part of the lesson, counted from 0.
    pub(crate) part: usize,
    /// Which card of its part this is, as in `2/4`; null for the table at the end.
    pub(crate) place: Option<String>,
    /// Which card of the whole lesson this is, as in `6/10`; null for a table.
    pub(crate) progress: Option<String>,
    /// The mode of the part's cluster.
    pub(crate) mode: String,
    /// The rule of that mode in one sentence. Only the first card of a part has it.
    pub(crate) rule: Option<String>,
    /// The latest title of the part.
    pub(crate) title: String,
    /// The paragraphs before the experiment. One that begins with `# ` is a title.
    pub(crate) text: Vec<String>,
    /// The question, if the card has one.
    pub(crate) question: Option<ShownQuestion>,
    /// The commands that do the same as the card's button, or that the student can type after the lesson.
    pub(crate) commands: Vec<String>,
    /// Whether the card waits for its button before the experiment.
    pub(crate) has_action: bool,
    /// When the experiment began, in microseconds since the start of the recording.
    pub(crate) began: u64,
    /// Null until the experiment has ended.
    pub(crate) recorded: Option<Recorded>,
    /// The keys of the card's operations, or else those of the card before. The picture shows their values.
    pub(crate) keys: Vec<String>,
    /// The choice of the student, counted from 0.
    pub(crate) prediction: Option<usize>,
    /// What the steps have done so far.
    pub(crate) results: Vec<StepResult>,
    /// Null until the experiment has ended.
    pub(crate) answer: Option<Answer>,
    /// Says what the student has changed, or how a step went otherwise than written.
    pub(crate) surprise: Vec<String>,
    /// Whether the student should be offered to begin the part again.
    pub(crate) offers_again: bool,
    /// The paragraphs after the experiment.
    pub(crate) conclusion: Vec<String>,
    /// Compares the parts that have ended.
    pub(crate) table: Option<Table>,
    /// The label of the button that leads on; null at the end of the lesson.
    pub(crate) next: Option<String>,
    /// Whether the card ends with a text that the student should read: an answer or a conclusion.
    #[serde(skip)]
    pub(crate) has_pause: bool,
    /// Tells the author of the lesson that no choice is right in the repeat under Raft.
    #[serde(skip)]
    pub(crate) warning: Option<String>,
    /// When each step began and ended, in the time of the recording.
    #[serde(skip)]
    pub(crate) step_times: Vec<u64>,
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ShownQuestion {
    /// The question itself.
    pub(crate) ask: String,
    /// What the student can predict.
    pub(crate) choices: Vec<String>,
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Answer {
    /// The choice that describes what has happened; null if none does.
    pub(crate) right: Option<usize>,
    /// One for each choice.
    pub(crate) reasons: Vec<String>,
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct StepResult {
    /// What kind of step it was.
    pub(crate) kind: ResultKind,
    /// The command that does the same, if there is one.
    pub(crate) command: Option<String>,
    /// The output of the command, or the text of a remark.
    pub(crate) output: String,
    /// How long the step took, in milliseconds.
    pub(crate) took_ms: u64,
}

/// `set-up` came before the experiment, `deed` is a fault or an operation, `check` has waited for a condition, and `remark`
/// is a text of the lesson.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ResultKind {
    SetUp,
    Deed,
    Check,
    Remark,
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Table {
    /// The mode of each part.
    pub(crate) columns: Vec<String>,
    /// Each row has its label, and then a cell for each column.
    pub(crate) rows: Vec<Vec<String>>,
}

/// Splits the text of a step at its empty lines.
pub(super) fn paragraphs(text: &str) -> Vec<String> {
    let text = text.replace("\r\n", "\n");
    let paragraphs = text.split("\n\n").map(str::trim);

    paragraphs
        .filter(|paragraph| !paragraph.is_empty())
        .map(str::to_owned)
        .collect()
}
