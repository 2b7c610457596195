//! Plays a scenario one step at a time, for a lesson. The caller decides when a step begins, and whether the run goes
//! on after a step that did not go as written.

use std::sync::Arc;

use crate::client::control::ControlClient;
use crate::hosts::cluster::host::NodeHost;
use crate::model::faults::target::Target;
use crate::model::plan::Micros;
use crate::model::wire::data::Consistency;
use crate::model::wire::time::TimePace;
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::harness::live::LiveDriver;
use crate::trials::scenario::failure::Mismatch;
use crate::trials::scenario::player::Player;
use crate::trials::scenario::player::operations::Reply;
use crate::trials::scenario::question::{Choice, Question};
use crate::trials::scenario::selectors::OLD_LEADER;
use crate::trials::scenario::step::StepKey;
use crate::trials::scenario::time::TimeAction;
use crate::trials::scenario::truth::Truth;
use crate::trials::scenario::{Action, Call, Scenario};

/// A node that is still silent after so many observations in a row counts as silent.
const MAX_OBSERVATIONS: u32 = 3;

pub(crate) struct Stepper<'s> {
    scenario: &'s Scenario,
    player: Player<'static, LiveDriver>,
}

pub(crate) struct PlayedStep {
    /// What the action did, unless it only waited.
    pub(crate) description: Option<String>,
    pub(crate) reply: Option<Reply>,
    /// How long the step waited before its action.
    pub(crate) waited: Micros,
    pub(crate) took: Micros,
    /// How the result differs from what the step expects.
    pub(crate) mismatch: Option<Mismatch>,
}

impl<'s> Stepper<'s> {
    pub(crate) async fn connect(
        scenario: &'s Scenario,
        control: ControlClient,
        host: Arc<dyn NodeHost>,
        seed: u64,
    ) -> Result<Stepper<'s>, String> {
        let timeout = scenario.setup.response_timeout();
        let driver = LiveDriver::connect(control, "cluster exercise", timeout).await;
        let driver = driver.map_err(|error| error.to_string())?;
        let lost_before = driver.observe().await?.lost;

        let mut player = Player::new(scenario, driver, seed, &|_| {});
        player.lost_before = lost_before;
        player.waits_for_takeover = true;
        player.time.host = Some(host);
        Ok(Stepper { scenario, player })
    }

    /// Plays the step at `position`. It waits at most `limit`, even if the file allows more.
    pub(crate) async fn play(&mut self, position: usize, limit: Micros) -> PlayedStep {
        let mut step = self.scenario.steps[position].clone();
        step.timeout = step.timeout.min(limit);

        let began = self.player.node_time();
        self.player.action_began = began;
        let played = self.player.play_step(&step).await;
        let report = self.player.played.steps.pop();

        if played.is_err() {
            // A broken `always` would fail each later step again.
            self.player.always.clear();
        }
        PlayedStep {
            description: report.map(|report| report.what),
            reply: self.player.reply.take(),
            waited: self.player.action_began - began,
            took: self.player.node_time() - self.player.action_began,
            mismatch: played.err().map(|error| *error.mismatch),
        }
    }

    /// Returns the pace that the steps so far have asked for.
    pub(crate) fn written_pace(&self) -> TimePace {
        self.player.time.written_pace
    }

    /// Does nothing with several leaders, whose time always runs.
    pub(crate) async fn set_pace(&mut self, pace: TimePace) -> Result<(), String> {
        if !self.player.driver.store().is_built_in() {
            return Ok(());
        }

        let changed = self.player.set_pace(pace).await;
        changed.map_err(|error| error.mismatch.what)
    }

    /// Returns whether the step at `position` relies on a time that runs by itself.
    pub(crate) fn needs_running_time(&self, position: usize) -> bool {
        self.player.time.pace == TimePace::Running
            && !self.scenario.steps[position].has(StepKey::Time)
    }

    /// Returns whether a node responds to `call` only after messages of other nodes.
    pub(crate) fn needs_messages(&self, call: &Call) -> bool {
        match call {
            Call::Read(level) => *level == Consistency::Linearizable,
            Call::Put(_) | Call::Delete | Call::Cas(..) => self.player.awaits_replication(),
        }
    }

    /// Returns whether the file says how long the step at `position` may take.
    pub(crate) fn has_own_limit(&self, position: usize) -> bool {
        self.scenario.steps[position].has(StepKey::Within)
    }

    /// Ends the conditions that last until the last step.
    pub(crate) async fn finish(&mut self) -> Option<Mismatch> {
        let error = self.player.check_evidence().await.err()?;
        Some(*error.mismatch)
    }

    /// Observes the cluster, and again if a node gives no status. A busy machine must not change the answer of a card.
    pub(crate) async fn observe(&mut self) -> Result<ClusterObservation, String> {
        let mut attempts = 1;

        loop {
            let observed = self.player.observe().await;
            let observed = observed.map_err(|error| error.mismatch.what)?;

            if observed.silent.is_empty() || attempts == MAX_OBSERVATIONS {
                return Ok(observed);
            }
            attempts += 1;
        }
    }

    /// Returns the position of the first choice that describes what has happened.
    pub(crate) async fn right_choice(
        &mut self,
        question: &Question,
        last_reply: Option<&Reply>,
    ) -> Result<Option<usize>, String> {
        let observed = self.observe().await?;

        for (position, choice) in question.choices.iter().enumerate() {
            if self.has_happened(choice, last_reply, &observed).await {
                return Ok(Some(position));
            }
        }
        Ok(None)
    }

    async fn has_happened(
        &self,
        choice: &Choice,
        reply: Option<&Reply>,
        observed: &ClusterObservation,
    ) -> bool {
        if let Some(expected) = &choice.reply
            && !reply.is_some_and(|reply| reply.is_one_of(&expected.0))
        {
            return false;
        }

        match choice.state() {
            Some(state) => matches!(self.player.evaluate(state, observed).await, Truth::True),
            None => choice.can_be_right(),
        }
    }

    /// Returns the action at `position` with the names that a command needs. A command knows neither `old-leader` nor
    /// the file's name of a fault, and could choose another `follower`.
    pub(crate) fn named_action(&self, position: usize, observed: &ClusterObservation) -> Action {
        let mut action = self.scenario.steps[position].action.clone();

        let targets: Vec<&mut Target> = match &mut action {
            Action::Heal(Some(label)) => {
                let name = self.player.fault_name(label);
                return name.map_or(Action::Wait, |name| Action::Heal(Some(name)));
            }
            Action::Fault(fault) => fault.targets_mut(),
            Action::Resume(nodes) | Action::Revive(nodes, _) => nodes.iter_mut().collect(),
            Action::Remove(node) | Action::Transfer(node) => vec![node],
            Action::Operation(operation) => vec![&mut operation.node],
            Action::Eventually(condition) | Action::Always(condition) => condition
                .node
                .iter_mut()
                .flat_map(|names| &mut names.0)
                .collect(),
            Action::Time(TimeAction::Expire(node)) => vec![node],
            _ => Vec::new(),
        };
        for target in targets {
            self.name_node(target, observed);
        }

        action
    }

    fn name_node(&self, target: &mut Target, observed: &ClusterObservation) {
        let is_old_leader = target.as_str() == OLD_LEADER;
        if !is_old_leader && *target != Target::Follower {
            return;
        }

        match self.player.selectors.resolve_one(target, observed) {
            Ok(node) => *target = node.into(),
            // No step has remembered the leader yet, so it will be the present one.
            Err(_) if is_old_leader => {
                *target = observed
                    .leader()
                    .map_or(Target::Leader, |node| node.id.clone().into());
            }
            Err(_) => {}
        }
    }
}
