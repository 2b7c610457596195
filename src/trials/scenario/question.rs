//! The question of a step. A lesson asks it before the experiment, and lets the cluster answer it.
//!
//! The file does not say which choice is right. Each choice describes a result, and the right one is the first whose
//! result came about. So one question serves every mode.

use serde::{Deserialize, Serialize};

use crate::trials::scenario::format::{Condition, Either, ExpectedReplies};
use crate::trials::scenario::narration::Narration;

const MIN_CHOICES: usize = 2;
/// More choices do not fit the page on a projector.
const MAX_CHOICES: usize = 5;

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
#[serde(expecting = "a table with ask and choices: [step.question]")]
pub(crate) struct Question {
    ask: String,
    ask_fr: Option<String>,
    #[serde(rename = "choice")]
    pub(crate) choices: Vec<Choice>,
    pub(crate) decides: Option<DecidingMoment>,
}

/// A moment at which the replay of a card stops. `refused-vote` is the first refusal of a vote or a pre-vote.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub(crate) enum DecidingMoment {
    RefusedVote,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Choice {
    text: String,
    text_fr: Option<String>,
    why: String,
    why_fr: Option<String>,
    /// The answer to the last operation of the experiment.
    pub(super) reply: Option<ExpectedReplies>,
    /// The cluster at the end of the experiment.
    state: Option<Either<Condition>>,
}

impl Question {
    pub(crate) fn text(&self) -> Narration {
        narration(&self.ask, self.ask_fr.as_deref())
    }

    pub(super) fn states(&self) -> impl Iterator<Item = &Condition> {
        self.choices.iter().filter_map(Choice::state)
    }

    /// Returns why no run could answer the question.
    pub(super) fn mistake(&self) -> Option<String> {
        if !(MIN_CHOICES..=MAX_CHOICES).contains(&self.choices.len()) {
            return Some(format!(
                "expected {MIN_CHOICES} to {MAX_CHOICES} choices, each under [[step.question.choice]]"
            ));
        }
        if !self.choices.iter().any(Choice::can_be_right) {
            return Some("no choice can be right: give one a reply or a state".to_owned());
        }
        None
    }
}

impl Choice {
    pub(crate) fn text(&self) -> Narration {
        narration(&self.text, self.text_fr.as_deref())
    }

    pub(crate) fn reason(&self) -> Narration {
        narration(&self.why, self.why_fr.as_deref())
    }

    pub(super) fn state(&self) -> Option<&Condition> {
        self.state.as_ref().map(|state| &state.0)
    }

    pub(crate) fn depends_on_state(&self) -> bool {
        self.state.is_some()
    }

    pub(super) fn can_be_right(&self) -> bool {
        self.reply.is_some() || self.state.is_some()
    }
}

fn narration(english: &str, french: Option<&str>) -> Narration {
    Narration {
        english: english.to_owned(),
        french: french.map(str::to_owned),
    }
}
