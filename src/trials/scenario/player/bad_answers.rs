//! Decides when a check stops waiting for a node whose answers are wrong.
//!
//! The chapter's contract names the answers of a node without a leader, so any other answer counts at once. A user's
//! routes may leave out a refusal, so there the wrong answers must last for some time.

use crate::base::event::event_text::say;
use crate::model::plan::Micros;
use crate::stores::{BadAnswer, Badness};
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::scenario::failure::{Concern, Mismatch};
use crate::trials::scenario::player::{Player, StepError};
use crate::trials::scenario::script::Narration;

/// The first test of the routes waits equally long.
const SUSPECT_TIME: Micros = 3_000_000;

impl<D: ClusterDriver> Player<'_, D> {
    /// Returns the latest bad answer of each store client, and forgets it. Only a check has such answers.
    pub(super) fn take_bad_answers(&self) -> Vec<BadAnswer> {
        let clients = self
            .store_clients
            .iter()
            .flat_map(|it| [&it.client, &it.observer]);
        Vec::from_iter(clients.filter_map(|client| client.take_bad_answer()))
    }

    /// Concurrent clients get bad answers too, so the node and the key must fit.
    pub(super) fn take_bad_answer(&self, node: &str, key: &str) -> Option<BadAnswer> {
        let mut answers = self.take_bad_answers().into_iter();
        answers.find(|it| it.node.as_str() == node && it.key.as_str() == key)
    }

    /// Returns whether more waiting cannot help. `since` is when the suspect answers began.
    pub(super) fn is_definite(
        &self,
        answer: &BadAnswer,
        since: &mut Option<Micros>,
        observed: &ClusterObservation,
        is_read: bool,
    ) -> bool {
        if answer.badness != Badness::Suspect {
            return answer.badness == Badness::Wrong;
        }
        let (now, run) = (self.driver.now(), &self.recorder.lock().run);
        // The first test of the routes shows how writes are refused before the first election, but not how reads are.
        let has_led =
            observed.leader().is_some() || run.operations.iter().any(|it| it.is_acknowledged());
        let may_elect = !run.faults.is_empty() || (is_read && !has_led);
        let election = if may_elect { 2 * self.failover() } else { 0 };
        now >= *since.get_or_insert(now) + SUSPECT_TIME + election
    }
}

impl StepError {
    pub(super) fn of_wrong_answer(call: &str, expected: Narration, answer: BadAnswer) -> StepError {
        let BadAnswer { node, text, .. } = answer;
        let seen = Narration::new(|lang| {
            say!(
                lang,
                "{call} at {node}: {text}",
                "{call} sur {node} : {text}"
            )
        });
        StepError {
            is_final: answer.badness == Badness::Wrong,
            ..Mismatch::new(Concern::Answer, expected, seen).into()
        }
    }
}
