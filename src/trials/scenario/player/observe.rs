//! Observes the nodes, and evaluates targets and conditions on an observation.
//!
//! Each observation also updates what the player knows about leaders. So any step can fail because a term has a second
//! leader, or because the program of a check has crashed.

use std::cell::RefCell;

use crate::base::event::event_text::say;
use crate::base::types::{NodeId, Term};
use crate::model::faults::target::Target;
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::cluster_observation::{ClusterObservation, Liveness};
use crate::trials::harness::final_reads::readable_keys;
use crate::trials::scenario::claims::Claims;
use crate::trials::scenario::conditions;
use crate::trials::scenario::failure::{Concern, Mismatch};
use crate::trials::scenario::format::Condition;
use crate::trials::scenario::leaders::TermLeaders;
use crate::trials::scenario::narration::Narration;
use crate::trials::scenario::player::{Player, StepError};
use crate::trials::scenario::state_conditions::State;
use crate::trials::scenario::truth::Truth;

/// What the observations so far have shown about leaders.
#[derive(Default)]
pub(super) struct Leadership {
    /// The highest term in which a node was seen to lead.
    pub(super) led_term: Term,
    /// Whether `Selectors::remembered_leader` still leads. That field has the node and its term.
    pub(super) remembered: RememberedLeader,
    /// `None` until a step has `one-leader-per-term`.
    safety: Option<ElectionSafety>,
    /// Numbers the leaders of a program that reports no terms.
    claims: RefCell<Claims>,
}

/// What has become of the leader and the term that the current round has remembered.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum RememberedLeader {
    /// No step of this round has had `remember`.
    #[default]
    None,
    /// In each observation since then, it was the only leader, and the highest term was the same.
    Unchanged,
    Changed,
}

struct ElectionSafety {
    /// The line of the step that demands it.
    line: usize,
    leaders: RefCell<TermLeaders>,
}

impl Leadership {
    pub(super) fn demand_one_leader_per_term(&mut self, line: usize) {
        self.safety.get_or_insert(ElectionSafety {
            line,
            leaders: RefCell::default(),
        });
    }

    pub(super) fn demands_one_leader_per_term(&self) -> bool {
        self.safety.is_some()
    }

    fn update(
        &mut self,
        observed: &ClusterObservation,
        remembered_leader: Option<&(NodeId, Term)>,
    ) {
        if let Some(leader) = observed.leader() {
            self.led_term = self.led_term.max(leader.term);
        }

        if self.remembered == RememberedLeader::Unchanged
            && let Some((leader, term)) = remembered_leader
        {
            let mut nodes = observed.nodes.iter();
            let has_same_roles = nodes.all(|node| node.is_leader == (node.id == *leader));
            if !has_same_roles || observed.term() != *term {
                self.remembered = RememberedLeader::Changed;
            }
        }
    }

    /// Fails if a step has demanded one leader per term, and a term has a second one. Nodes that report no terms are
    /// exempt, because their terms are the player's own numbers.
    fn check_safety(&self, observed: &ClusterObservation) -> Result<(), StepError> {
        if !observed.lacks_terms
            && let Some(safety) = &self.safety
            && let Some(mismatch) = safety.leaders.borrow_mut().add(observed)
        {
            return Err(StepError {
                line: Some(safety.line),
                is_final: true,
                ..mismatch.into()
            });
        }
        Ok(())
    }
}

impl<D: ClusterDriver> Player<'_, D> {
    /// Returns the state of the nodes. Fails if it shows a violation of `one-leader-per-term`, or a crash in a check.
    pub(super) async fn observe(&mut self) -> Result<ClusterObservation, StepError> {
        let began = self.driver.now();
        let observed = self.look().await?;
        self.pace.observation = self.driver.now() - began;

        self.leadership
            .update(&observed, self.selectors.remembered_leader.as_ref());
        if self.is_check {
            check_no_crash(&observed)?;
        }

        // `observe_for` reuses it.
        if let Some(attempt) = &mut self.attempt {
            attempt.latest_observation = Some(observed.clone());
        }
        Ok(observed)
    }

    /// Does the part of [`Player::observe`] that can go on beside a request.
    pub(super) async fn look(&self) -> Result<ClusterObservation, StepError> {
        let mut observed = self.driver.observe().await.map_err(StepError::unobserved)?;

        // Conditions count the losses from the first step on, and need terms even if the program reports none.
        observed.lost = observed.lost.saturating_sub(self.lost_before);
        if observed.lacks_terms {
            let faults = &self.recorder.lock().run.faults;
            let mut claims = self.leadership.claims.borrow_mut();
            claims.rank(&mut observed, faults);
        }

        self.leadership.check_safety(&observed)?;
        Ok(observed)
    }

    /// Returns an observation that can resolve `targets`. The steps of a schedule must follow each other quickly, so
    /// there only roles get a new one.
    pub(super) async fn observe_for(
        &mut self,
        targets: &[Target],
    ) -> Result<ClusterObservation, StepError> {
        let is_named = |target: &Target| matches!(target, Target::Node(_) | Target::All);
        let needs_no_roles = !targets.is_empty() && targets.iter().all(is_named);

        if needs_no_roles
            && let Some(attempt) = &self.attempt
            && let Some(latest) = &attempt.latest_observation
        {
            return Ok(latest.clone());
        }
        self.observe().await
    }

    pub(super) async fn resolve(&mut self, targets: &[Target]) -> Result<Vec<NodeId>, StepError> {
        let observed = self.observe_for(targets).await?;
        Ok(self.selectors.resolve_all(targets, &observed)?)
    }

    pub(super) async fn resolve_one(&mut self, target: &Target) -> Result<NodeId, StepError> {
        let observed = self.observe_for(std::slice::from_ref(target)).await?;
        Ok(self.selectors.resolve_one(target, &observed)?)
    }

    /// Carries out the key `remember`.
    pub(super) fn remember_leader(
        &mut self,
        observed: &ClusterObservation,
    ) -> Result<(), StepError> {
        let Some(leader) = observed.leader() else {
            return Err(format!("there is no leader: {}", observed.describe()).into());
        };
        self.selectors.remembered_leader = Some((leader.id.clone(), observed.term()));
        self.leadership.remembered = RememberedLeader::Unchanged;

        if observed.lacks_terms {
            self.report(&format!("{} leads", leader.id));
        } else {
            self.report(&format!("{} leads term {}", leader.id, leader.term));
        }
        Ok(())
    }

    pub(super) async fn evaluate(
        &self,
        condition: &Condition,
        observed: &ClusterObservation,
    ) -> Truth {
        let compares_values = condition.equal.is_some() && !self.driver.subject().shows_logs();
        let keys = if compares_values {
            readable_keys(&self.driver, &self.recorder.lock())
        } else {
            Vec::new()
        };
        let state = State {
            observed,
            selectors: &self.selectors,
            sees_all_losses: self.driver.subject().is_in_process(),
        };
        conditions::evaluate(condition, state, &self.driver, &keys).await
    }
}

fn check_no_crash(observed: &ClusterObservation) -> Result<(), StepError> {
    let mut nodes = observed.nodes.iter();
    let Some(crashed) = nodes.find(|node| node.state == Liveness::Crashed) else {
        return Ok(());
    };

    let id = &crashed.id;
    let expected =
        Narration::new(|lang| say!(lang, "{id} to keep running", "{id} reste en marche"));
    let seen = Narration::new(|lang| {
        say!(
            lang,
            "the program of {id} has ended",
            "le programme de {id} s'est terminé"
        )
    });
    Err(StepError {
        is_final: true,
        ..Mismatch::new(Concern::Crash(id.clone()), expected, seen).into()
    })
}
