//! The claims of a prediction, and their words. A prediction keeps its claims in order of severity, and prints the first ones.

use std::collections::BTreeMap;
use std::fmt;

/// More claims do not fit in one short line.
const PRINTED_CLAIMS: usize = 2;

/// What a client can observe, the most serious first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Effect {
    /// An acknowledged write is missing after the heal.
    LostWrites,
    /// Once the nodes have reacted, none acknowledges a write.
    WritesStop,
    /// The leader acknowledges no more writes, but a later one does.
    WritesStopUntilFailover,
    /// Two nodes lead at once.
    SplitBrain,
    /// A term rises.
    Election,
    /// Acknowledged writes take at least 10 ms longer on average.
    SlowWrites,
    /// A local read misses a write that was acknowledged 10 ms earlier.
    StaleReads,
    /// None of the others.
    Nothing,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Certainty {
    /// In every run.
    Will,
    /// In some runs.
    Can,
}

/// The default has no claims, and prints nothing.
#[derive(Debug, Clone, Default)]
pub(crate) struct Prediction {
    claims: BTreeMap<Effect, Certainty>,
}

impl Prediction {
    /// Claims only that `effect` will happen, and nothing unless `condition` holds.
    pub(super) fn only(effect: Effect, condition: bool) -> Prediction {
        let mut prediction = Prediction::default();
        prediction.will(effect, condition);
        prediction
    }

    pub(super) fn will(&mut self, effect: Effect, condition: bool) {
        if condition {
            self.claims.insert(effect, Certainty::Will);
        }
    }

    pub(super) fn can(&mut self, effect: Effect, condition: bool) {
        if condition {
            self.claims.entry(effect).or_insert(Certainty::Can);
        }
    }

    pub(super) fn retain(&mut self, keep: impl Fn(Effect) -> bool) {
        self.claims.retain(|effect, _| keep(*effect));
    }

    /// Removes a claim, and returns whether it was there.
    pub(super) fn retract(&mut self, effect: Effect) -> bool {
        self.claims.remove(&effect).is_some()
    }

    /// Returns the sentence of each claim that the rules make, the most serious first.
    pub(crate) fn vocabulary() -> Vec<String> {
        use Certainty::{Can, Will};

        let claims = [
            (Effect::LostWrites, Can),
            (Effect::WritesStop, Will),
            (Effect::WritesStop, Can),
            (Effect::WritesStopUntilFailover, Will),
            (Effect::WritesStopUntilFailover, Can),
            (Effect::SplitBrain, Will),
            (Effect::Election, Will),
            (Effect::Election, Can),
            (Effect::SlowWrites, Will),
            (Effect::SlowWrites, Can),
            (Effect::StaleReads, Will),
            (Effect::StaleReads, Can),
            (Effect::Nothing, Will),
        ];
        claims
            .map(|(effect, certainty)| sentence(effect, certainty))
            .to_vec()
    }

    /// Returns the most serious claims, without those that another one implies.
    pub(crate) fn printed(&self) -> impl Iterator<Item = (Effect, Certainty)> {
        let implies_election = [Effect::WritesStopUntilFailover, Effect::SplitBrain]
            .iter()
            .any(|effect| self.claims.contains_key(effect));

        self.claims
            .iter()
            .map(|(effect, certainty)| (*effect, *certainty))
            .filter(move |(effect, _)| *effect != Effect::Election || !implies_election)
            .take(PRINTED_CLAIMS)
    }
}

impl fmt::Display for Prediction {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        let sentences: Vec<String> = self
            .printed()
            .map(|(effect, certainty)| sentence(effect, certainty))
            .collect();

        formatter.write_str(&sentences.join("; "))
    }
}

fn sentence(effect: Effect, certainty: Certainty) -> String {
    let verb = match certainty {
        Certainty::Will => "will",
        Certainty::Can => "can",
    };

    match effect {
        Effect::LostWrites => format!("acknowledged writes {verb} be lost"),
        Effect::WritesStop => format!("writes {verb} stop"),
        Effect::WritesStopUntilFailover => {
            format!("writes {verb} stop until a new leader is elected")
        }
        Effect::SplitBrain => format!("several nodes {verb} lead"),
        Effect::Election => format!("an election {verb} start"),
        Effect::SlowWrites => format!("writes {verb} slow down"),
        Effect::StaleReads => format!("some nodes {verb} serve stale reads"),
        Effect::Nothing => "no effect on writes or the leader".to_owned(),
    }
}
