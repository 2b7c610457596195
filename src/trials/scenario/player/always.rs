//! Conditions that must hold for a time. A node that cannot be seen neither breaks such a condition nor fulfils it.

use crate::base::event::event_text::say;
use crate::model::plan::Micros;
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::scenario::failure::Mismatch;
use crate::trials::scenario::format::ConditionTable;
use crate::trials::scenario::player::{Player, StepError};
use crate::trials::scenario::script::{Narration, Step};

pub(super) struct Always {
    line: usize,
    condition: ConditionTable,
    began: Micros,
    was_seen: bool,
    /// Since when no poll has shown the condition, and why.
    hidden: Option<(Micros, Narration)>,
}

impl Always {
    /// Fails if no poll in the second half of its time has shown the condition.
    pub(super) fn end(self, now: Micros) -> Result<(), StepError> {
        match self.hidden {
            Some((since, why)) if !self.was_seen || since < self.began.midpoint(now) => {
                let start = Narration::new(|lang| {
                    say!(
                        lang,
                        "the condition could not be observed:",
                        "la condition n'a pas pu être observée :"
                    )
                });
                let what = Narration::join(&[start, why], " ");
                Err(StepError {
                    line: Some(self.line),
                    ..Mismatch::of_harness(what).unobserved().into()
                })
            }
            _ => Ok(()),
        }
    }
}

impl<D: ClusterDriver> Player<'_, D> {
    pub(super) async fn always(
        &mut self,
        condition: &ConditionTable,
        step: &Step,
    ) -> Result<Option<String>, StepError> {
        let began = self.now();
        self.always.push(Always {
            line: step.line,
            condition: condition.clone(),
            began,
            was_seen: false,
            hidden: None,
        });
        let Some(duration) = step.duration else {
            return Ok(None);
        };
        self.check_always().await?;
        self.wait_until(began + duration).await?;
        let always = self.always.pop().expect("this step added it");
        always.end(self.now())?;
        Ok(Some(format!(
            "the condition held for {} s",
            duration as f64 / 1e6
        )))
    }

    pub(super) async fn check_always(&mut self) -> Result<(), StepError> {
        if self.always.is_empty() {
            return Ok(());
        }
        let observed = self.observe().await?;
        for index in 0..self.always.len() {
            let why = self.why_hidden(&self.always[index], &observed).await?;
            let now = self.now();
            let always = &mut self.always[index];
            always.was_seen |= why.is_none();
            let earlier = always.hidden.take();
            always.hidden = why.map(|why| earlier.unwrap_or((now, why)));
        }
        Ok(())
    }

    /// Returns `None` if the condition holds, and fails if it does not.
    async fn why_hidden(
        &self,
        Always {
            line, condition, ..
        }: &Always,
        observed: &ClusterObservation,
    ) -> Result<Option<Narration>, StepError> {
        let silent = self.silent_node(condition, observed);
        let silence = silent.map(|node| {
            Narration::new(|lang| {
                say!(
                    lang,
                    "{node} gives no status",
                    "{node} ne donne pas son statut"
                )
            })
        });
        // A leader whose status is late has not stopped leading, unless the term has risen.
        let remembered = self.selectors.remembered_leader.as_ref();
        let is_same_term = remembered.is_some_and(|(_, term)| observed.term() <= *term);
        if self.is_check && !observed.silent.is_empty() && condition.leads.is_some() && is_same_term
        {
            return Ok(silence);
        }
        match self.find_unmet(condition, observed).await {
            None => Ok(silence),
            Some(unmet) if unmet.is_unobserved => {
                Ok(Some(Narration::new(|lang| unmet.summary(lang))))
            }
            Some(unmet) => {
                let what = format!("the condition no longer holds: {}", unmet.what);
                Err(StepError {
                    line: Some(*line),
                    ..unmet.worded(what).into()
                })
            }
        }
    }
}
