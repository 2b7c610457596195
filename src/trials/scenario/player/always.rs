//! The step `always`: a condition that must hold at each poll, for a duration or until the last step.
//!
//! A poll at which the condition is unobserved neither fulfils nor breaks it, and the result counts such polls. If the
//! condition stays hidden for the second half of its time, the run shows nothing about it, and the verdict is unknown.
//!
//! The polls go on while a step waits for a response ([`Player::watch`]). That step ends first, so that its operation
//! has an outcome in the history.

use std::cell::RefCell;

use crate::base::event::event_text::say;
use crate::model::plan::Micros;
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::scenario::Step;
use crate::trials::scenario::failure::Mismatch;
use crate::trials::scenario::format::Condition;
use crate::trials::scenario::narration::Narration;
use crate::trials::scenario::played::Polls;
use crate::trials::scenario::player::{Player, StepError, seconds};
use crate::trials::scenario::truth::Truth;

pub(super) struct Always {
    line: usize,
    condition: Condition,
    began: Micros,
    seen: RefCell<Seen>,
}

/// What the polls so far have shown.
#[derive(Default)]
struct Seen {
    polls: Polls,
    /// `None` if the latest poll has shown the condition.
    gap: Option<Gap>,
}

/// The latest polls, none of which could show the condition.
struct Gap {
    since: Micros,
    why: Narration,
}

impl Always {
    /// Fails if the condition is false.
    fn add(
        &self,
        truth: Truth,
        observed: &ClusterObservation,
        now: Micros,
    ) -> Result<(), StepError> {
        let mut seen = self.seen.borrow_mut();

        match truth {
            Truth::True => {
                seen.polls.shown += 1;
                seen.gap = None;
            }
            Truth::Unobserved(unmet) => {
                let why = Narration::new(|lang| match observed.silent.first() {
                    Some(node) => say!(
                        lang,
                        "{node} gives no status",
                        "{node} ne donne pas son statut"
                    ),
                    None => unmet.summary(lang),
                });
                seen.polls.hidden += 1;
                seen.gap.get_or_insert(Gap { since: now, why });
            }
            Truth::False(unmet) => {
                let what = format!("the condition no longer holds: {}", unmet.what);
                return Err(self.error(unmet.worded(what)));
            }
        }
        Ok(())
    }

    /// Fails if no poll in the second half of its time has shown the condition.
    fn end(&self, now: Micros) -> Result<Polls, StepError> {
        let seen = self.seen.borrow();
        let Some(gap) = &seen.gap else {
            return Ok(seen.polls);
        };

        // The condition counts as shown until the first poll of the gap.
        if seen.polls.shown > 0 && gap.since >= self.began.midpoint(now) {
            return Ok(seen.polls);
        }

        let start = Narration::new(|lang| {
            say!(
                lang,
                "the condition could not be observed:",
                "la condition n'a pas pu être observée :"
            )
        });
        let why = Narration::join(&[start, gap.why.clone()], " ");
        Err(self.error(Mismatch::of_harness(why).unobserved()))
    }

    fn error(&self, mismatch: Mismatch) -> StepError {
        StepError {
            line: Some(self.line),
            ..mismatch.into()
        }
    }
}

impl<D: ClusterDriver> Player<'_, D> {
    /// Begins to check a condition. If the step has a duration, this waits for its end, and describes the step.
    pub(super) async fn always(
        &mut self,
        condition: &Condition,
        step: &Step,
    ) -> Result<Option<String>, StepError> {
        let began = self.node_time();
        let earlier_conditions = self.always.len();
        self.always.push(Always {
            line: step.line,
            condition: condition.clone(),
            began,
            seen: RefCell::default(),
        });

        // Without a duration, the condition stays in the list, and the polls of the later steps check it.
        let Some(duration) = step.duration else {
            return Ok(None);
        };

        self.check_always().await?;
        self.wait_until(began + duration).await?;

        self.end_always(earlier_conditions)?;
        Ok(Some(format!(
            "the condition held for {} s",
            seconds(duration)
        )))
    }

    pub(super) async fn check_always(&mut self) -> Result<(), StepError> {
        self.check_watched()?;
        if self.always.is_empty() {
            return Ok(());
        }

        let observed = self.observe().await?;
        self.poll_always(&observed).await
    }

    pub(super) async fn poll_always(&self, observed: &ClusterObservation) -> Result<(), StepError> {
        for (index, always) in self.always.iter().enumerate() {
            let truth = self.evaluate(&always.condition, observed).await;

            if let Err(mut error) = always.add(truth, observed, self.node_time()) {
                error.broken_condition = Some(index);
                return Err(error);
            }
        }
        Ok(())
    }

    /// Polls the demands that last, while a step waits for something else. [`Player::check_watched`] has the result.
    pub(super) async fn watch(&self) {
        if !self.has_lasting_demands() || self.watched_error.borrow().is_some() {
            return;
        }

        let polled = match self.look().await {
            Ok(observed) => self.poll_always(&observed).await,
            Err(error) => Err(error),
        };
        *self.watched_error.borrow_mut() = polled.err();
    }

    pub(super) fn has_lasting_demands(&self) -> bool {
        !self.always.is_empty() || self.leadership.demands_one_leader_per_term()
    }

    /// Fails if [`Player::watch`] has seen a demand break.
    pub(super) fn check_watched(&self) -> Result<(), StepError> {
        self.watched_error.take().map_or(Ok(()), Err)
    }

    /// Ends the conditions that began after the first `earlier` ones.
    pub(super) fn end_always(&mut self, earlier: usize) -> Result<(), StepError> {
        let now = self.node_time();

        for always in self.always.split_off(earlier) {
            let polls = always.end(now)?;
            let all = self.played.polls.entry(always.line).or_default();
            all.shown += polls.shown;
            all.hidden += polls.hidden;
        }
        Ok(())
    }
}
