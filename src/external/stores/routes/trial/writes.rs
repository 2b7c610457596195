//! Finds a node that does a write.
//!
//! The trial does not rely on the status to name the leader. It tries one node after the other, round after round,
//! until one has done the write or the time is up.

use std::time::Duration;

use reqwest::StatusCode;
use tokio::time::{Instant, sleep};

use super::Trial;
use super::no_write;
use super::status::Leadership;
use crate::base::types::NodeId;
use crate::base::value::{Key, Value};
use crate::client::data::RequestError;
use crate::external::stores::routes::exchange::{Exchange, POLL_INTERVAL, REJECTION_TIMEOUT};

/// The writes of a trial, in their order.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Change {
    PutString,
    /// Some stores take only strings as values.
    PutNumber,
    Delete,
}

impl Change {
    /// Returns what a read must find afterwards.
    pub(super) fn value(self) -> Option<Value> {
        match self {
            Change::PutString => Some(Value::string("first")),
            Change::PutNumber => Some(Value::stored("2").expect("JSON")),
            Change::Delete => None,
        }
    }
}

/// What the answer to a write means by the routes.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Outcome {
    Done,
    /// The answer fits `not-done`.
    NotDone,
    Unknown,
    /// The node has refused the connection, or has not spoken HTTP.
    NoAnswer,
}

/// One write at one node.
pub(super) struct Write {
    pub(super) key: Key,
    pub(super) exchange: Exchange,
    pub(super) outcome: Outcome,
}

pub(super) struct Done {
    pub(super) write: Write,
    /// Includes the successful one.
    pub(super) attempts: usize,
}

impl Trial<'_> {
    pub(super) async fn write(
        &self,
        key_of_attempt: impl Fn(usize) -> Key,
        change: Change,
    ) -> Result<Done, String> {
        let began = Instant::now();
        let mut attempts = 0;

        loop {
            let mut round = Vec::new();
            for node in self.nodes() {
                let write = self.write_at(node, key_of_attempt(attempts), change).await;
                attempts += 1;

                if write.outcome == Outcome::Done {
                    return Ok(Done { write, attempts });
                }
                round.push(write);
            }

            let time_limit = if is_rejected_by_all(&round) {
                REJECTION_TIMEOUT
            } else {
                self.election_timeout
            };
            if began.elapsed() > time_limit {
                let leadership = self.leadership().await;
                return Err(self.explain(&round, change, &leadership, began.elapsed()));
            }
            sleep(2 * POLL_INTERVAL).await;
        }
    }

    pub(super) async fn write_at(&self, node: &NodeId, key: Key, change: Change) -> Write {
        let route = match (change, &self.routes.delete) {
            (Change::Delete, Some(delete)) => delete,
            _ => &self.routes.put,
        };
        let exchange = self.send(node, route, &key, change.value().as_ref()).await;

        // The trial deletes only keys that exist, so "no such key" is no success here.
        let answer = exchange.answer();
        let outcome = match answer.and_then(|answer| self.routes.write_outcome(answer, &key)) {
            Ok(_) => Outcome::Done,
            Err(RequestError::Unavailable(_)) => Outcome::NotDone,
            Err(RequestError::OutcomeUnknown(_)) => Outcome::Unknown,
            Err(RequestError::ConnectionRefused | RequestError::UnexpectedResponse(_)) => {
                Outcome::NoAnswer
            }
        };

        Write {
            key,
            exchange,
            outcome,
        }
    }

    /// Returns the error for a last `round` in which no node has done the write.
    fn explain(
        &self,
        round: &[Write],
        change: Change,
        leadership: &Leadership,
        waited: Duration,
    ) -> String {
        let shown = most_telling(round, leadership);
        let mut error = shown.report(self.routes, &problem(change, shown, waited));

        // The cluster itself is in doubt only until a write has succeeded, and only if it understands the request.
        if change == Change::PutString && !is_rejected_by_all(round) {
            error += &no_write::explain(leadership, &(self.peer_traffic)());
        }
        error
    }
}

fn is_rejected_by_all(round: &[Write]) -> bool {
    round.iter().all(|write| write.exchange.is_rejection())
}

/// Prefers the answer of the leader, and then any answer to the expected refusal of a follower.
fn most_telling<'a>(round: &'a [Write], leadership: &Leadership) -> &'a Exchange {
    let of_leader = round
        .iter()
        .find(|write| leadership.leader() == Some(&write.exchange.node));
    let unexpected = round.iter().find(|write| write.outcome != Outcome::NotDone);

    &of_leader.or(unexpected).unwrap_or(&round[0]).exchange
}

fn problem(change: Change, shown: &Exchange, waited: Duration) -> String {
    let seconds = waited.as_secs();
    let mut problem = match change {
        Change::PutString => format!("no node has done a write within {seconds} s"),
        Change::PutNumber => "the store took a string as a value, but no number".to_owned(),
        Change::Delete => format!("no node has done a delete within {seconds} s"),
    };

    if shown.status() == Some(StatusCode::UNAUTHORIZED) {
        problem += "; give the store's token or key in [headers]";
    } else if change == Change::PutNumber {
        problem += "; if the store takes only strings, add values = \"string\" at the top";
    }
    problem
}

#[cfg(test)]
mod tests {
    use super::*;
    use Outcome::{NotDone, Unknown};

    #[test]
    fn error_shows_the_leader_or_else_an_answer_that_is_no_refusal() {
        for (outcomes, leadership, shown) in [
            ([NotDone, NotDone], Leadership::NoLeader, 1),
            ([NotDone, Unknown], Leadership::Unknown, 2),
            ([Unknown, NotDone], Leadership::Leader(NodeId::nth(2)), 2),
        ] {
            let round = [1, 2].map(|number| Write {
                key: Key::new("k"),
                exchange: Exchange::answered(number, 503, ""),
                outcome: outcomes[number - 1],
            });

            assert_eq!(most_telling(&round, &leadership).node, NodeId::nth(shown));
        }
    }

    #[test]
    fn advice_fits_the_change_and_the_status() {
        for (change, status, ending) in [
            (Change::PutString, 500, "a write within 3 s"),
            (Change::Delete, 404, "a delete within 3 s"),
            (Change::PutNumber, 400, "\"string\" at the top"),
            (Change::PutNumber, 401, "in [headers]"),
        ] {
            let shown = Exchange::answered(1, status, "");
            let problem = problem(change, &shown, REJECTION_TIMEOUT);

            assert!(problem.ends_with(ending), "{problem}");
        }
    }
}
