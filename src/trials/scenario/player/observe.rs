//! Observes the nodes, and evaluates targets and conditions on an observation.
//!
//! Each observation also updates what the player knows about leaders. So any step can fail because a term has a second
//! leader, or because the program of a check has crashed.
//!
//! A *silent* node runs but gives no status. In an observation it is not up, does not lead, and has term 0. If a
//! condition is about such a node (see `silent_node`), `find_unmet` applies the first row that fits. *Unobserved* means
//! neither true nor false.
//!
//! | condition | result |
//! |---|---|
//! | has `settled` or `equal` | unobserved, without an evaluation |
//! | holds | true, even `not-leading` for a silent leader |
//! | fails in a check | as evaluated |
//! | fails, and has `leads`, `key`, `term`, `leaders` or `up` | unobserved |
//! | fails otherwise | as evaluated |
//!
//! `after` and `eventually` take this result as it is. `always` and `given` also look for silent nodes themselves.

use crate::base::event::event_text::say;
use crate::base::types::{NodeId, Term};
use crate::model::faults::target::Target;
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::cluster_observation::{ClusterObservation, Liveness};
use crate::trials::harness::final_reads::readable_keys;
use crate::trials::scenario::claims::Claims;
use crate::trials::scenario::conditions;
use crate::trials::scenario::failure::{Concern, Mismatch};
use crate::trials::scenario::format::ConditionTable;
use crate::trials::scenario::leaders::TermLeaders;
use crate::trials::scenario::narration::Narration;
use crate::trials::scenario::player::{Player, StepError};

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
    claims: Claims,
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
    leaders: TermLeaders,
}

impl Leadership {
    pub(super) fn demand_one_leader_per_term(&mut self, line: usize) {
        self.safety.get_or_insert(ElectionSafety {
            line,
            leaders: TermLeaders::default(),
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
    fn check_safety(&mut self, observed: &ClusterObservation) -> Result<(), StepError> {
        if !observed.lacks_terms
            && let Some(safety) = &mut self.safety
            && let Some(mismatch) = safety.leaders.add(observed)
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
        let mut observed = self.driver.observe().await.map_err(StepError::unobserved)?;
        self.pace.observation = self.driver.now() - began;

        // Conditions count the losses from the first step on, and need terms even if the program reports none.
        observed.lost = observed.lost.saturating_sub(self.lost_before);
        if observed.lacks_terms {
            let faults = &self.recorder.lock().run.faults;
            self.leadership.claims.rank(&mut observed, faults);
        }

        self.leadership
            .update(&observed, self.selectors.remembered_leader.as_ref());
        self.leadership.check_safety(&observed)?;
        if self.is_check {
            check_no_crash(&observed)?;
        }

        // `observe_for` reuses it.
        if let Some(attempt) = &mut self.attempt {
            attempt.latest_observation = Some(observed.clone());
        }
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

    /// Returns what does not hold of `condition`, or `None` if all of it holds. The module's table has the rules for
    /// silent nodes.
    pub(super) async fn find_unmet(
        &self,
        condition: &ConditionTable,
        observed: &ClusterObservation,
    ) -> Option<Mismatch> {
        let silent = self.silent_node(condition, observed);

        // A slow node gives no status for a moment. Later steps would miss it if the cluster counted as settled now.
        if let Some(id) = silent
            && (condition.settled || condition.equal)
        {
            let expected = Narration::new(|lang| {
                say!(lang, "{id} to give its status", "{id} donne son statut")
            });
            return Some(Mismatch::roles(expected, observed).unobserved());
        }

        let keys = if condition.equal {
            readable_keys(&self.driver, &self.recorder.lock())
        } else {
            Default::default()
        };
        let unmet =
            conditions::find_unmet(condition, observed, &self.selectors, &self.driver, &keys).await;

        // A check demands a status from each node, so there silence is no excuse.
        let is_excused = silent.is_some() && may_fail_by_silence(condition) && !self.is_check;
        if is_excused {
            unmet.map(Mismatch::unobserved)
        } else {
            unmet
        }
    }

    /// Returns a silent node that the condition is about: one of its targets, or any node if it has no target or is
    /// about all nodes.
    ///
    /// For example, a silent node-3 matters to `{ leads = "node-1", leaders = 1 }`, because it may lead, too. It does
    /// not matter to `{ leads = "node-1" }`.
    pub(super) fn silent_node<'a>(
        &self,
        condition: &ConditionTable,
        observed: &'a ClusterObservation,
    ) -> Option<&'a NodeId> {
        let targets = Vec::from_iter(condition.targets().cloned());
        if targets.is_empty() || is_about_all_nodes(condition) {
            return observed.silent.first();
        }

        match self.selectors.resolve_all(&targets, observed) {
            Ok(nodes) => observed.silent.iter().find(|node| nodes.contains(node)),
            // Any silent node may have the role that is missing.
            Err(_) => observed.silent.first(),
        }
    }
}

/// Returns whether an entry of `condition` counts or compares all nodes, whichever nodes the other entries name.
///
/// `term` is not among these entries, although it is the highest term of any node. So beside `leads`, `not-leading` or
/// `node`, it ignores the silence of other nodes.
fn is_about_all_nodes(condition: &ConditionTable) -> bool {
    condition.settled
        || condition.equal
        || condition.leaders.is_some()
        || condition.max_leaders.is_some()
        || condition.up.is_some()
}

/// Returns whether silence can make any entry of `condition` fail. Silence can hide a leader, but not invent one, so
/// `max-leaders` and `not-leading` are not among them.
///
/// This does not ask which entry has failed, or how. So it also excuses two visible leaders under `leaders = 1`, and a
/// wrong value that another node has returned.
fn may_fail_by_silence(condition: &ConditionTable) -> bool {
    condition.leads.is_some()
        || condition.key.is_some()
        || condition.term.is_some()
        || condition.leaders.is_some()
        || condition.up.is_some()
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
