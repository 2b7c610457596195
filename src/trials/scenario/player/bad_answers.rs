//! Decides when a check stops waiting for a node whose answers are wrong.
//!
//! The store client of a user's program keeps the latest answer that the program's contract does not define, such as a
//! 400 to a valid write. The contract of the course chapter names all answers of a node without a leader, so any other
//! answer is wrong at once. A user's own routes may leave out a refusal. There such an answer is only *suspect*, and
//! fails the step if the node gives no other kind of answer for some time.

use crate::base::event::event_text::say;
use crate::model::plan::Micros;
use crate::stores::{BadAnswer, Badness};
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::scenario::Call;
use crate::trials::scenario::failure::{Concern, Mismatch};
use crate::trials::scenario::narration::Narration;
use crate::trials::scenario::player::{Player, StepError};

/// How long suspect answers may last. The test of the routes, which precedes all checks, waits equally long.
const SUSPECT_TIME: Micros = 3_000_000;
/// While an election may be under way, they may last so many failovers longer.
const ELECTION_FAILOVERS: Micros = 2;

/// An unbroken series of suspect answers to one request.
pub(super) struct Suspicion {
    is_read: bool,
    /// When the series began; `None` if there is none.
    since: Option<Micros>,
}

impl Suspicion {
    pub(super) fn of(call: &Call) -> Suspicion {
        Suspicion {
            is_read: call.is_read(),
            since: None,
        }
    }

    pub(super) fn of_read() -> Suspicion {
        Suspicion {
            is_read: true,
            since: None,
        }
    }

    pub(super) fn clear(&mut self) {
        self.since = None;
    }

    /// Adds a suspect answer, and returns how long the series has lasted.
    fn extend_to(&mut self, now: Micros) -> Micros {
        let since = *self.since.get_or_insert(now);
        now.saturating_sub(since)
    }
}

impl<D: ClusterDriver> Player<'_, D> {
    /// Only a check has store clients, and so bad answers.
    fn take_bad_answers(&self) -> Vec<BadAnswer> {
        let Some(clients) = &self.store_clients else {
            return Vec::new();
        };

        [&clients.client, &clients.observer]
            .into_iter()
            .filter_map(|client| client.take_bad_answer())
            .collect()
    }

    /// Call this before a request, so that it is not blamed for the answer to an earlier one.
    pub(super) fn forget_bad_answers(&self) {
        self.take_bad_answers();
    }

    /// Concurrent clients get bad answers too, so the node and the key must fit.
    pub(super) fn take_bad_answer(&self, node: &str, key: &str) -> Option<BadAnswer> {
        let mut answers = self.take_bad_answers().into_iter();
        answers.find(|answer| answer.node.as_str() == node && answer.key.as_str() == key)
    }

    /// Returns whether more waiting cannot help. Adds a suspect answer to `suspicion`.
    pub(super) fn is_definite(
        &self,
        answer: &BadAnswer,
        suspicion: &mut Suspicion,
        observed: &ClusterObservation,
    ) -> bool {
        match answer.badness {
            Badness::Temporary => false,
            Badness::Wrong => true,
            Badness::Suspect => {
                let lasted = suspicion.extend_to(self.driver.now());
                lasted >= self.tolerated_time(suspicion, observed)
            }
        }
    }

    fn tolerated_time(&self, suspicion: &Suspicion, observed: &ClusterObservation) -> Micros {
        let run = &self.recorder.lock().run;
        let has_write = run
            .operations
            .iter()
            .any(|operation| operation.is_acknowledged());
        let has_had_leader = observed.leader().is_some() || has_write;

        // The test of the routes shows how writes are refused before the first election, but not how reads are.
        let may_await_election = !run.faults.is_empty() || (suspicion.is_read && !has_had_leader);
        if may_await_election {
            SUSPECT_TIME + ELECTION_FAILOVERS * self.failover()
        } else {
            SUSPECT_TIME
        }
    }
}

impl StepError {
    pub(super) fn of_wrong_answer(call: &str, expected: Narration, answer: BadAnswer) -> StepError {
        let BadAnswer {
            node, key, text, ..
        } = answer;
        let seen = Narration::new(|lang| {
            say!(
                lang,
                "{call} at {node}: {text}",
                "{call} sur {node} : {text}"
            )
        });

        let mismatch = Mismatch::new(Concern::Answer, expected, seen);
        StepError {
            is_final: answer.badness == Badness::Wrong,
            ..mismatch.of_request(node.as_str(), &key).into()
        }
    }
}
