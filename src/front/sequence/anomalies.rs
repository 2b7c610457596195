//! Finds the writes without which a stale read or a loss makes no sense. A diagram omits other writes first.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::event::Event;
use crate::front::sequence::rounds::Round;
use crate::front::sequence::run::{Run, Step, entry_key};
use crate::model::recording::shorten;

/// By the round of each such write, the last round that needs it.
pub(super) struct Anomalies(BTreeMap<Round, Round>);

impl Anomalies {
    pub(super) fn of(run: &Run, steps: &[Step], rounds: &[Round]) -> Anomalies {
        let losses = run
            .events
            .iter()
            .filter_map(|recorded| match &recorded.event {
                Event::Lost(loss) => Some(&loss.writes),
                _ => None,
            });

        // With several leaders, each key numbers its own entries.
        let lost = losses.flatten().filter_map(|write| {
            Some((
                shorten(write.key.as_str()),
                entry_key(write.entry.as_ref()?),
            ))
        });
        let lost = BTreeSet::from_iter(lost);

        let mut round_of_request = BTreeMap::new();
        let mut needed = BTreeMap::new();
        for (step, round) in steps.iter().zip(rounds) {
            let Step::Request(operation) = step else {
                continue;
            };
            round_of_request.insert(operation.invoked, *round);

            let write = operation
                .key
                .clone()
                .zip(operation.entry.as_ref().map(entry_key));
            if write.is_some_and(|write| lost.contains(&write)) {
                needed.insert(*round, *round);
            }

            let missed = operation.missed.as_ref();
            if let Some(of_write) = missed.and_then(|write| round_of_request.get(&write.invoked)) {
                needed.insert(*of_write, *round);
            }
        }
        Anomalies(needed)
    }

    pub(super) fn that_needs(&self, write: Round) -> Option<Round> {
        self.0.get(&write).copied()
    }
}
