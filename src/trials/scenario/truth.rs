//! The three values of a condition, and of each of its entries.

use crate::base::event::event_text::say;
use crate::base::types::NodeId;
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::scenario::failure::Mismatch;
use crate::trials::scenario::narration::Narration;

#[derive(Debug)]
pub(super) enum Truth {
    True,
    False(Box<Mismatch>),
    /// It depends on something that could not be seen, such as a node that gives no status.
    Unobserved(Box<Mismatch>),
}

impl Truth {
    pub(super) fn is_not(mismatch: Mismatch) -> Truth {
        Truth::False(Box::new(mismatch))
    }

    pub(super) fn unobserved(mismatch: Mismatch) -> Truth {
        Truth::Unobserved(Box::new(mismatch.unobserved()))
    }

    /// Returns the truth of an entry that depends on the state of `node`, which gives no status.
    pub(super) fn hidden_by(node: &NodeId, observed: &ClusterObservation) -> Truth {
        let expected = Narration::new(|lang| {
            say!(lang, "{node} to give its status", "{node} donne son statut")
        });
        Truth::unobserved(Mismatch::roles(expected, observed))
    }

    /// Returns the truth of an entry that the visible nodes fulfil, and that any silent node could contradict.
    pub(super) fn unless_any_is_silent(observed: &ClusterObservation) -> Truth {
        match observed.silent.first() {
            Some(node) => Truth::hidden_by(node, observed),
            None => Truth::True,
        }
    }

    /// Returns the truth of an entry that the visible nodes do not fulfil, and that any silent node could.
    pub(super) fn false_unless_any_is_silent(
        mismatch: Mismatch,
        observed: &ClusterObservation,
    ) -> Truth {
        match observed.silent.first() {
            Some(node) => Truth::hidden_by(node, observed),
            None => Truth::is_not(mismatch),
        }
    }

    /// False wins over unobserved, and that over true. Among equals, the first one wins.
    pub(super) fn and(self, other: Truth) -> Truth {
        match (self, other) {
            (first @ Truth::False(_), _) => first,
            (_, second @ Truth::False(_)) | (Truth::True, second) => second,
            (first, _) => first,
        }
    }

    /// Returns the opposite. `mismatch` describes it if that is false.
    pub(super) fn negated(self, mismatch: impl FnOnce() -> Mismatch) -> Truth {
        match self {
            Truth::True => Truth::is_not(mismatch()),
            Truth::False(_) => Truth::True,
            unobserved @ Truth::Unobserved(_) => unobserved,
        }
    }

    pub(super) fn is_false(&self) -> bool {
        matches!(self, Truth::False(_))
    }

    /// Returns why the condition is not known to be true.
    pub(super) fn into_unmet(self) -> Option<Mismatch> {
        match self {
            Truth::True => None,
            Truth::False(mismatch) | Truth::Unobserved(mismatch) => Some(*mismatch),
        }
    }
}

impl FromIterator<Truth> for Truth {
    fn from_iter<I: IntoIterator<Item = Truth>>(entries: I) -> Truth {
        entries.into_iter().fold(Truth::True, Truth::and)
    }
}
