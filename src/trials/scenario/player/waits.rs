//! Waits for a time or for a condition.
//!
//! Every wait is a series of polls. So while any step waits, faults end on time and `always` conditions are checked.
//!
//! An isolated leader may give no status for as long as it is isolated. A step that only waits for the failover, before
//! its action, must not depend on that node. So it goes on if the other nodes fulfil its condition, and the record has
//! that condition as not shown ([`Silence`]).

use crate::model::plan::Micros;
use crate::model::wire::time::TimePace;
use crate::stores::Badness;
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::scenario::Step;
use crate::trials::scenario::conditions::reads_only_at_leader;
use crate::trials::scenario::failure::Mismatch;
use crate::trials::scenario::format::Condition;
use crate::trials::scenario::player::bad_answers::Suspicion;
use crate::trials::scenario::player::pace::POLL_INTERVAL;
use crate::trials::scenario::player::time::STRIDE;
use crate::trials::scenario::player::{Player, StepError};

/// In a schedule, a shorter wait does not observe the nodes, which could make it several times as long.
const BRIEF_WAIT: Micros = 50_000;
/// The time that a write gets to reach followers which cannot be asked. The chapter's heartbeat takes 2 s.
const REPLICATION_TIME: Micros = 3_000_000;

/// What a wait does if only silent nodes keep its condition from being true.
#[derive(Clone, Copy)]
pub(super) enum Silence {
    Blocks,
    /// The wait ends, and the result names the step in this line.
    IsNoted(usize),
}

impl<D: ClusterDriver> Player<'_, D> {
    /// Waits for one poll interval. Then it heals expired faults, and checks the invariants and `always` conditions.
    pub(super) async fn poll(&mut self) -> Result<(), StepError> {
        self.poll_within(Micros::MAX).await
    }

    /// Does the same as [`Player::poll`], but waits at most `limit`.
    pub(super) async fn poll_within(&mut self, limit: Micros) -> Result<(), StepError> {
        let began = self.driver.now();
        let interval = self.poll_interval().min(limit.max(1));
        self.let_time_pass(interval).await?;
        self.pace.add_sleep(interval, self.driver.now() - began);

        self.heal_expired().await?;
        if let Some((invariant, description)) = self.driver.violation() {
            return Err(format!("{invariant}: {description}").into());
        }
        self.check_always().await
    }

    pub(super) fn poll_interval(&self) -> Micros {
        if self.time.pace == TimePace::Stopped {
            STRIDE
        } else if self.is_check {
            // Until a step has measured the failover, the length of the run is the best guess at the nodes' speed.
            let failover = self.measured_failover.unwrap_or(self.driver.now());
            self.pace.interval(failover)
        } else {
            POLL_INTERVAL
        }
    }

    pub(super) async fn wait_until(&mut self, at: Micros) -> Result<(), StepError> {
        let is_brief = self.attempt.is_some() && at < self.node_time() + BRIEF_WAIT;
        let watches_leaders = self.leadership.demands_one_leader_per_term() && !is_brief;

        while self.node_time() < at {
            self.poll_within(at.saturating_sub(self.node_time()))
                .await?;
            if watches_leaders {
                self.observe().await?;
            }
        }
        Ok(())
    }

    /// Performs the step `eventually`, and describes it.
    pub(super) async fn eventually(
        &mut self,
        condition: &Condition,
        step: &Step,
    ) -> Result<String, StepError> {
        let is_about_replicas = condition.key.is_some() && condition.node.is_some();
        if is_about_replicas && reads_only_at_leader(&self.driver) {
            self.wait_until(self.acted_at + REPLICATION_TIME).await?;
        }

        let is_assertion = true;
        let silence = self.silence(step, is_assertion);
        let observed = self.wait_for(condition, step.timeout, silence).await?;
        Ok(format!("the condition holds: {}", observed.describe()))
    }

    /// A correct program may give no status while one of its own requests waits, so a check never waits for that.
    pub(super) fn silence(&self, step: &Step, is_assertion: bool) -> Silence {
        if is_assertion && !self.is_check {
            Silence::Blocks
        } else {
            Silence::IsNoted(step.line)
        }
    }

    /// Waits until a condition holds, and returns the state at that time.
    pub(super) async fn wait_for(
        &mut self,
        condition: &Condition,
        within: Micros,
        silence: Silence,
    ) -> Result<ClusterObservation, StepError> {
        let deadline = self.node_time() + within;
        let mut suspicion = Suspicion::of_read();

        loop {
            let observed = self.observe().await?;
            self.forget_bad_answers();

            // All nodes may follow a `bully` leader that a node with a higher id is about to replace.
            let awaits_takeover = self.waits_for_takeover
                && condition.settled == Some(true)
                && observed.has_successor;
            if awaits_takeover && self.node_time() < deadline {
                self.poll().await?;
                continue;
            }

            let Some(unmet) = self.evaluate(condition, &observed).await.into_unmet() else {
                return Ok(observed);
            };
            if let Silence::IsNoted(line) = silence
                && unmet.is_unobserved
                && self.holds_for_other_nodes(condition, &observed).await
            {
                let silent = observed.silent[0].clone();
                self.played.hidden_waits.insert(line, silent);
                return Ok(observed);
            }

            self.check_read_answer(condition, &unmet, &observed, &mut suspicion)?;
            if self.node_time() >= deadline {
                return Err(unmet.after_waiting(within).into());
            }
            self.poll().await?;
        }
    }

    /// Whether some nodes are silent, and the others fulfil the condition. `equal` needs the data of all.
    async fn holds_for_other_nodes(
        &self,
        condition: &Condition,
        observed: &ClusterObservation,
    ) -> bool {
        if observed.silent.is_empty() || condition.equal.is_some() {
            return false;
        }

        let others = ClusterObservation {
            silent: Vec::new(),
            ..observed.clone()
        };
        let truth = self.evaluate(condition, &others).await;
        truth.into_unmet().is_none()
    }

    /// Fails if a node has answered the read of a condition in a way that breaks its contract.
    ///
    /// A suspect answer continues the series in `suspicion`. Any other result of the poll ends that series.
    fn check_read_answer(
        &self,
        condition: &Condition,
        unmet: &Mismatch,
        observed: &ClusterObservation,
        suspicion: &mut Suspicion,
    ) -> Result<(), StepError> {
        let (Some(node), Some(key)) = (&unmet.unread, &condition.key) else {
            suspicion.clear();
            return Ok(());
        };
        let Some(answer) = self.take_bad_answer(node.as_str(), key) else {
            suspicion.clear();
            return Ok(());
        };

        if self.is_definite(&answer, suspicion, observed) {
            let call = format!("get {key}");
            let expected = unmet.expected.clone();
            return Err(StepError::of_wrong_answer(&call, expected, answer));
        }

        if answer.badness != Badness::Suspect {
            suspicion.clear();
        }
        Ok(())
    }
}
