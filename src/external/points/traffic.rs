//! What a sweep saw of the command without faults, and whether a later run sent the same.
//!
//! In a protocol that the proxy cannot read, such as TLS, it sees only *turns*: the client sends bytes, and the node
//! responds. A turn has no name but its connection and its number. One further ping shifts all later numbers, and a
//! fault then hits another turn than planned. The order and the sizes of the turns reveal such a shift.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::Serialize;

use crate::base::text::{format_count, join};
use crate::hosts::cluster::requests::LoggedRequest;
use crate::model::wire::triggers::{Moment, Protocol, Turn};

#[derive(Serialize)]
pub(crate) struct Traffic {
    /// The number of connections that carried a request.
    connections: usize,
    /// The number of requests in each protocol.
    protocols: BTreeMap<Protocol, usize>,
}

impl Traffic {
    pub(crate) fn of(requests: &[LoggedRequest]) -> Traffic {
        let mut connections = BTreeSet::new();
        let mut protocols = BTreeMap::new();
        for logged in requests {
            connections.insert((&logged.request.node, logged.connection));
            *protocols.entry(logged.request.protocol).or_default() += 1;
        }
        Traffic {
            connections: connections.len(),
            protocols,
        }
    }
}

impl fmt::Display for Traffic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = self.protocols.iter().map(|(protocol, &count)| {
            let count = match protocol {
                Protocol::Http1 | Protocol::Redis | Protocol::Postgres => {
                    format_count(count, "request", "requests")
                }
                Protocol::Http2 | Protocol::Tls | Protocol::Tcp => {
                    format_count(count, "turn", "turns")
                }
            };
            format!("{count} in {protocol}")
        });

        let connections = format_count(self.connections, "connection", "connections");
        write!(f, "{connections}, with {}", join(counts, ", "))
    }
}

pub(crate) fn has_turns(requests: &[LoggedRequest]) -> bool {
    requests.iter().any(|logged| logged.request.turn.is_some())
}

/// Returns whether two runs without faults took the same turns. If so, `second` keeps only the sizes on which they agree:
/// the others depend on random values, and tell nothing about a shift.
pub(crate) fn confirm_turns(first: &[LoggedRequest], second: &mut [LoggedRequest]) -> bool {
    if sorted_moments(first) != sorted_moments(second) {
        return false;
    }

    let first = by_turn(first);
    for logged in second {
        let first_size = logged.request.turn.and_then(|turn| first[&turn].size);
        if logged.size != first_size {
            logged.size = None;
        }
    }
    true
}

/// Returns whether other turns lead up to the last request of `run` than to the one at `position` of `baseline`. Only
/// turns that overlap with that request may be on either side of it.
pub(crate) fn has_other_turns(
    run: &[LoggedRequest],
    baseline: &[LoggedRequest],
    position: usize,
) -> bool {
    let seen = by_turn(run);
    let expected = by_turn(baseline);

    // A turn that was complete before the planned one has not come.
    let is_any_missing = expected
        .iter()
        .any(|(turn, logged)| is_answered_before(logged, position) && !seen.contains_key(turn));

    // A turn that began only after the planned one is already complete.
    let answered_at = baseline[position].answered_at.unwrap_or(baseline.len());
    let expected_later = by_turn(&baseline[answered_at..]);
    let is_any_early = seen.iter().any(|(turn, logged)| {
        is_answered_before(logged, run.len() - 1) && expected_later.contains_key(turn)
    });

    // A turn is new, or carries something else.
    let is_any_different = seen.iter().any(|(turn, logged)| match expected.get(turn) {
        Some(expected) => has_other_size(logged, expected),
        None => true,
    });

    is_any_missing || is_any_early || is_any_different
}

/// Whether the response to `logged` came before the request at `position` of its log began.
fn is_answered_before(logged: &LoggedRequest, position: usize) -> bool {
    logged.answered_at.is_some_and(|at| at <= position)
}

fn has_other_size(seen: &LoggedRequest, expected: &LoggedRequest) -> bool {
    let (Some(seen), Some(expected)) = (seen.size, expected.size) else {
        return false;
    };

    // Numbers and signatures vary in length, so two bytes and an eighth of the size make no difference.
    let tolerance = 2 + expected / 8;
    seen.abs_diff(expected) > tolerance
}

/// Leaves out the messages that a node sends unasked, which carry the turn before them.
fn by_turn(requests: &[LoggedRequest]) -> BTreeMap<Turn, &LoggedRequest> {
    requests
        .iter()
        .filter(|logged| logged.request.is_turn())
        .filter_map(|logged| Some((logged.request.turn?, logged)))
        .collect()
}

/// Returns each turn with the moments that it reached, whatever the order of the connections was.
fn sorted_moments(requests: &[LoggedRequest]) -> Vec<(Turn, &[Moment])> {
    let mut turns: Vec<_> = requests
        .iter()
        .filter_map(|logged| Some((logged.request.turn?, logged.reached.as_slice())))
        .collect();
    turns.sort();
    turns
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::types::NodeId;
    use crate::model::wire::triggers::{ClientRequest, TURN};

    /// Takes the connection of each turn, and the length of the log at its answer.
    fn log(turns: &[(u64, usize)]) -> Vec<LoggedRequest> {
        let mut numbers = BTreeMap::new();
        let logged = |&(connection, answered_at): &(u64, usize)| {
            let number = *numbers
                .entry(connection)
                .and_modify(|number| *number += 1)
                .or_insert(1);
            LoggedRequest {
                request: ClientRequest {
                    turn: Some(Turn { connection, number }),
                    ..ClientRequest::new(&NodeId::nth(1), Protocol::Tcp, TURN)
                },
                connection,
                size: Some(100),
                answered_at: Some(answered_at),
                effect: Default::default(),
                reached: Vec::new(),
                fired: Vec::new(),
            }
        };
        turns.iter().map(logged).collect()
    }

    #[test]
    fn client_that_picks_a_connection_at_random_takes_other_turns() {
        let changes = log(&[(1, 1), (2, 2), (1, 3)]);
        let stays = log(&[(1, 1), (1, 2), (2, 3)]);

        assert!(!has_other_turns(&changes[..2], &changes, 1));
        assert!(has_other_turns(&stays, &changes, 1));
        assert!(has_other_turns(&changes[..2], &stays, 2));
    }

    #[test]
    fn turns_that_overlap_may_begin_in_any_order() {
        let baseline = log(&[(1, 1), (2, 3), (1, 3)]);
        assert!(!has_other_turns(
            &log(&[(1, 1), (1, 3), (2, 3)]),
            &baseline,
            1
        ));
        assert!(!has_other_turns(&log(&[(1, 1), (1, 2)]), &baseline, 2));
    }
}
