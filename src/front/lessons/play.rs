//! Plays a lesson part by part, and compares the parts of each group. `run` plays the cards of one part.

use std::sync::Arc;

use crate::base::event::event_text::Lang;
use crate::base::shell::CommandLine;
use crate::base::task::{LocalBoxFuture, boxed_local};
use crate::client::control::ControlClient;
use crate::front::lessons::card::{Card, StepResult, cut_into_cards};
use crate::front::lessons::catalog::{Ending, Lesson, Part};
use crate::front::lessons::outcome::Outcome;
use crate::front::lessons::run::Run;
use crate::front::lessons::table;
use crate::front::words::say;
use crate::hosts::cluster::StartError;
use crate::hosts::cluster::host::NodeHost;

/// Gives each part its cluster.
pub(crate) trait Stage {
    /// Returns a cluster whose nodes all run and follow a leader.
    fn prepare<'a>(&'a self, part: &'a Part) -> LocalBoxFuture<'a, Result<Staged, LessonError>>;

    /// Tells the user who runs the clusters of a flaw in the lesson's file.
    fn warn(&self, _flaw: &str) {}
}

pub(crate) struct Staged {
    pub(crate) control: ControlClient,
    pub(crate) host: Arc<dyn NodeHost>,
    /// The name of the mode.
    pub(crate) mode: String,
    /// The command that starts such a cluster, unless the user has started this one.
    pub(crate) up: Option<CommandLine>,
}

/// Follows a lesson, and sets its pace.
pub(crate) trait Audience {
    fn show<'a>(
        &'a self,
        card: &'a Card,
        news: News<'a>,
    ) -> LocalBoxFuture<'a, Result<(), Interruption>>;

    /// Returns when the experiment may begin, with the prediction if there is one.
    fn await_action<'a>(
        &'a self,
        card: &'a Card,
    ) -> LocalBoxFuture<'a, Result<Option<usize>, Interruption>>;

    /// Returns when the audience has finished with the card.
    fn await_next<'a>(&'a self, card: &'a Card) -> LocalBoxFuture<'a, Result<(), Interruption>>;

    /// Returns when the audience wants to begin the part again while its steps run.
    fn wants_again(&self) -> LocalBoxFuture<'_, ()> {
        boxed_local(async move { std::future::pending().await })
    }

    /// Whether the audience sits at this machine, where other clusters may run.
    fn is_here(&self) -> bool {
        true
    }

    /// Whether the lesson goes on after any result.
    fn is_forgiving(&self) -> bool {
        false
    }
}

/// What has changed since the audience last saw the card.
#[derive(Clone, Copy)]
pub(crate) enum News<'a> {
    Text,
    Result(&'a StepResult),
    /// The answer, the surprise and the conclusion.
    Ending,
    PartEnded(&'a dyn NodeHost),
    Compared(&'a [Outcome]),
}

pub(crate) enum Interruption {
    /// The student wants to begin the part again.
    Again,
    Failed(LessonError),
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum LessonError {
    #[error("{0}")]
    Start(Box<StartError>),
    #[error("{0}")]
    Cluster(String),
    /// A step did not go as written.
    #[error("{0}")]
    Unexpected(String),
    /// The audience has gone, and knows why.
    #[error("the lesson has ended")]
    Left,
}

impl From<LessonError> for Interruption {
    fn from(error: LessonError) -> Interruption {
        Interruption::Failed(error)
    }
}

impl From<String> for Interruption {
    fn from(why: String) -> Interruption {
        LessonError::Cluster(why).into()
    }
}

pub(crate) async fn play(
    lesson: &Lesson,
    lang: Lang,
    stage: &dyn Stage,
    audience: &dyn Audience,
) -> Result<(), LessonError> {
    let mut first_part = 0;

    for (number, parts) in lesson.groups.iter().enumerate() {
        let is_last = number + 1 == lesson.groups.len();
        let group = Group {
            lesson,
            parts,
            first_part,
            is_last,
            ending: lesson.ending.as_ref().filter(|_| is_last),
            lang,
            stage,
            audience,
        };

        group.play().await?;
        first_part += parts.len();
    }
    Ok(())
}

/// The parts that are compared with each other.
pub(super) struct Group<'a> {
    lesson: &'a Lesson,
    pub(super) parts: &'a [Part],
    /// How many parts of the lesson come before these.
    pub(super) first_part: usize,
    is_last: bool,
    ending: Option<&'a Ending>,
    pub(super) lang: Lang,
    pub(super) stage: &'a dyn Stage,
    pub(super) audience: &'a dyn Audience,
}

impl Group<'_> {
    async fn play(&self) -> Result<(), LessonError> {
        let mut outcomes = Vec::new();

        while outcomes.len() < self.parts.len() {
            let played = tokio::select! {
                played = self.play_next_part(&outcomes) => played,
                () = self.audience.wants_again() => Err(Interruption::Again),
            };

            match played {
                Ok(outcome) => outcomes.push(outcome),
                Err(Interruption::Again) => {}
                Err(Interruption::Failed(error)) => return Err(error),
            }
        }
        Ok(())
    }

    /// Plays the part after those with the outcomes `earlier`. After the last part, it also compares them all.
    async fn play_next_part(&self, earlier: &[Outcome]) -> Result<Outcome, Interruption> {
        let position = earlier.len();
        let mut run = Run::begin(self, position).await?;
        let outcome = run.play().await?;

        if position + 1 == self.parts.len() {
            let outcomes = [earlier, std::slice::from_ref(&outcome)].concat();
            self.summarize(&run, &outcomes).await?;
        }
        Ok(outcome)
    }

    async fn summarize(&self, run: &Run<'_>, outcomes: &[Outcome]) -> Result<(), Interruption> {
        let is_compared = outcomes.len() > 1;
        if !is_compared && !self.is_last {
            return Ok(());
        }

        let table = table::compare(outcomes, self.lang);
        let title = if is_compared && !table.rows.is_empty() {
            "Side by side"
        } else if self.first_part > 0 {
            "The result of this part"
        } else {
            "The result"
        };

        let mut conclusion = Vec::new();
        if table.rows.is_empty() {
            let text = "In this experiment, no write failed or was lost, and no read was stale.";
            conclusion.push(say(self.lang, text));
        }
        conclusion.extend(self.ending.map(|ending| ending.text.clone()));

        let card = Card {
            title: say(self.lang, title),
            mode: String::new(),
            place: None,
            progress: None,
            table: Some(table),
            conclusion,
            commands: self
                .ending
                .map(|ending| ending.commands.clone())
                .unwrap_or_default(),
            next: (!self.is_last).then(|| say(self.lang, "Next part")),
            has_pause: !self.is_last,
            ..run.new_card()
        };

        self.audience.show(&card, News::Compared(outcomes)).await?;
        self.audience.await_next(&card).await
    }

    /// Returns where card `number` of the part at `position` is in the whole lesson, as in `6/10`.
    pub(super) fn progress(&self, position: usize, number: usize) -> String {
        let parts = self.lesson.groups.iter().flatten();
        let counts = Vec::from_iter(parts.map(|part| cut_into_cards(&part.scenario).len()));

        let earlier: usize = counts[..self.first_part + position].iter().sum();
        let total: usize = counts.iter().sum();
        format!("{}/{total}", earlier + number)
    }

    /// Returns the label of the button after the last card of a part.
    pub(super) fn label_after(&self, position: usize) -> String {
        let label = match self.parts.get(position + 1) {
            Some(next) if next.is_raft() && !self.parts[position].is_raft() => "Repeat under Raft",
            Some(_) => "Next part",
            None if position > 0 => "Compare the results",
            None => "Next",
        };

        say(self.lang, label)
    }
}
