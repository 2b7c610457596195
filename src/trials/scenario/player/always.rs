//! The step `always`: a condition that must hold at each poll, for a duration or until the last step.
//!
//! A poll that cannot see a node of the condition does not fulfil it; `observe` says when such a poll still breaks it.
//! If the condition stays hidden for the second half of its time, the run shows nothing about it, and the verdict is
//! unknown.

use crate::base::event::event_text::say;
use crate::model::plan::Micros;
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::scenario::failure::Mismatch;
use crate::trials::scenario::format::ConditionTable;
use crate::trials::scenario::narration::Narration;
use crate::trials::scenario::player::{Player, StepError, seconds};
use crate::trials::scenario::script::Step;

pub(super) struct Always {
    line: usize,
    condition: ConditionTable,
    began: Micros,
    /// Whether any poll has shown that the condition holds.
    was_seen: bool,
    /// `None` if the latest poll has shown it.
    gap: Option<Gap>,
}

/// The latest polls, none of which could show the condition.
struct Gap {
    since: Micros,
    why: Narration,
}

/// What one poll shows of a condition.
enum Sample {
    Holds,
    Hidden(Narration),
    Broken(Box<Mismatch>),
}

impl Always {
    /// Fails if the sample shows that the condition does not hold.
    fn add(&mut self, sample: Sample, now: Micros) -> Result<(), StepError> {
        match sample {
            Sample::Holds => {
                self.was_seen = true;
                self.gap = None;
            }
            Sample::Hidden(why) => {
                self.gap.get_or_insert(Gap { since: now, why });
            }
            Sample::Broken(unmet) => {
                let what = format!("the condition no longer holds: {}", unmet.what);
                return Err(self.error(unmet.worded(what)));
            }
        }
        Ok(())
    }

    /// Fails if no poll in the second half of its time has shown the condition.
    fn end(&self, now: Micros) -> Result<(), StepError> {
        let Some(gap) = &self.gap else {
            return Ok(());
        };

        // The condition counts as shown until the first poll of the gap.
        let was_shown_in_second_half = self.was_seen && gap.since >= self.began.midpoint(now);
        if was_shown_in_second_half {
            return Ok(());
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
        condition: &ConditionTable,
        step: &Step,
    ) -> Result<Option<String>, StepError> {
        let began = self.node_time();
        self.always.push(Always {
            line: step.line,
            condition: condition.clone(),
            began,
            was_seen: false,
            gap: None,
        });

        // Without a duration, the condition stays in the list, and the polls of the later steps check it.
        let Some(duration) = step.duration else {
            return Ok(None);
        };

        self.check_always().await?;
        self.wait_until(began + duration).await?;

        let always = self.always.pop().expect("this step added it");
        always.end(self.node_time())?;
        Ok(Some(format!(
            "the condition held for {} s",
            seconds(duration)
        )))
    }

    pub(super) async fn check_always(&mut self) -> Result<(), StepError> {
        if self.always.is_empty() {
            return Ok(());
        }

        let observed = self.observe().await?;
        for index in 0..self.always.len() {
            let sample = self.sample(&self.always[index].condition, &observed).await;
            let now = self.node_time();
            self.always[index].add(sample, now)?;
        }
        Ok(())
    }

    /// Ends the conditions that last until the last step.
    pub(super) fn end_always(&mut self) -> Result<(), StepError> {
        let now = self.node_time();
        self.always.drain(..).try_for_each(|always| always.end(now))
    }

    /// Returns what `observed` shows of a condition.
    async fn sample(&self, condition: &ConditionTable, observed: &ClusterObservation) -> Sample {
        let unmet = if self.skips_evaluation(condition, observed) {
            None
        } else {
            self.find_unmet(condition, observed).await
        };

        match unmet {
            Some(unmet) if unmet.is_unobserved => {
                Sample::Hidden(Narration::new(|lang| unmet.summary(lang)))
            }
            Some(unmet) => Sample::Broken(Box::new(unmet)),
            None => self.holds_unless_silent(condition, observed),
        }
    }

    /// A silent node must not fulfil a condition such as `not-leading` merely because it shows no role.
    fn holds_unless_silent(
        &self,
        condition: &ConditionTable,
        observed: &ClusterObservation,
    ) -> Sample {
        match self.silent_node(condition, observed) {
            Some(node) => Sample::Hidden(Narration::new(|lang| {
                say!(
                    lang,
                    "{node} gives no status",
                    "{node} ne donne pas son statut"
                )
            })),
            None => Sample::Holds,
        }
    }

    /// Returns whether this poll evaluates no entry of `condition`, and so cannot break it.
    ///
    /// A leader whose status is late seems not to lead, which must not fail a correct program. So a check skips a
    /// condition with `leads` while any node is silent, unless the term has risen above the remembered one. For
    /// `{ leads = "old-leader" }`, a skipped poll counts as follows:
    ///
    /// - The old leader is silent: the condition is hidden.
    /// - Only another node is silent: the condition holds, even if the old leader reports that it no longer leads.
    fn skips_evaluation(&self, condition: &ConditionTable, observed: &ClusterObservation) -> bool {
        let remembered = self.selectors.remembered_leader.as_ref();
        let has_no_newer_term = remembered.is_some_and(|(_, term)| observed.term() <= *term);

        self.is_check
            && condition.leads.is_some()
            && !observed.silent.is_empty()
            && has_no_newer_term
    }
}
