//! Decides whether a request took effect. Commands, chaos, scenarios, the recording and the page all follow these rules.

use http::StatusCode;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Outcome {
    Done,
    /// The request had no effect, and never will.
    #[serde(rename = "refused")]
    NotDone,
    /// The request may have taken effect, or may still do so.
    Unknown,
}

impl Outcome {
    /// Returns what the status of a response proves.
    pub(crate) fn of_status(status: StatusCode) -> Outcome {
        match status.as_u16() {
            200 => Outcome::Done,
            400..=499 | 501 | 503 => Outcome::NotDone,
            _ => Outcome::Unknown,
        }
    }

    /// Returns the outcome of a request without a response. Only a request that was never sent is not done.
    pub(crate) fn of_error(error: &reqwest::Error) -> Outcome {
        if error.is_builder() || error.is_connect() {
            Outcome::NotDone
        } else {
            Outcome::Unknown
        }
    }

    /// Returns the outcome of a write after one more attempt.
    ///
    /// Only an acknowledgement resolves an unknown outcome. Even a failed precondition or a missing key does not: the
    /// earlier attempt may be its cause, or another leader may have applied that attempt.
    pub(crate) fn followed_by(self, attempt: Outcome) -> Outcome {
        match (self, attempt) {
            (Outcome::Done, _) | (_, Outcome::Done) => Outcome::Done,
            (Outcome::NotDone, Outcome::NotDone) => Outcome::NotDone,
            _ => Outcome::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Outcome::{Done, NotDone, Unknown};
    use super::*;

    #[test]
    fn only_an_acknowledgement_resolves_an_unknown_outcome() {
        let after = |codes: &[u16]| {
            let statuses = codes
                .iter()
                .map(|code| StatusCode::from_u16(*code).unwrap());
            statuses
                .map(Outcome::of_status)
                .fold(NotDone, Outcome::followed_by)
        };
        assert_eq!(after(&[503, 404, 412, 413, 501]), NotDone);
        for unknown in [202, 500, 502, 504] {
            assert_eq!(after(&[503, unknown, 503, 404, 412]), Unknown);
            assert_eq!(after(&[unknown, 503, 200]), Done);
        }
    }
}
