//! What a sweep saw of the command without faults, and whether a later run sent the same.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::Serialize;

use crate::base::order::CollectMap;
use crate::base::text::format_count;
use crate::hosts::cluster::requests::LoggedRequest;
use crate::model::wire::triggers::{Protocol, Turn};

/// Counts the connections that carried a request.
#[derive(Serialize)]
pub(crate) struct Traffic {
    connections: usize,
    /// The number of requests in each protocol.
    protocols: BTreeMap<Protocol, usize>,
}

impl Traffic {
    pub(crate) fn of(requests: &[LoggedRequest]) -> Traffic {
        let (mut connections, mut protocols) = (BTreeSet::new(), BTreeMap::new());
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
        let counts = self
            .protocols
            .iter()
            .map(|(protocol, count)| match protocol {
                Protocol::Http1 | Protocol::Redis | Protocol::Postgres => format!(
                    "{} in {protocol}",
                    format_count(*count, "request", "requests")
                ),
                _ => format!("{} in {protocol}", format_count(*count, "turn", "turns")),
            });
        let connections = format_count(self.connections, "connection", "connections");
        write!(
            f,
            "{connections}, with {}",
            counts.collect::<Vec<_>>().join(", ")
        )
    }
}

fn turns(requests: &[LoggedRequest]) -> BTreeMap<Turn, &LoggedRequest> {
    let turns = requests
        .iter()
        .filter(|logged| logged.request.is_turn())
        .filter_map(|logged| Some((logged.request.turn?, logged)));
    turns.collect_map()
}

pub(crate) fn has_turns(requests: &[LoggedRequest]) -> bool {
    requests.iter().any(|logged| logged.request.turn.is_some())
}

/// Returns whether two runs without faults took the same turns. If so, `second` keeps only the sizes on which they agree:
/// the others depend on random values, and tell nothing about a shift.
pub(crate) fn confirm_turns(first: &[LoggedRequest], second: &mut [LoggedRequest]) -> bool {
    let shape = |requests: &[LoggedRequest]| {
        let shape = requests
            .iter()
            .filter_map(|logged| Some((logged.request.turn?, logged.reached.clone())));
        let mut shape: Vec<_> = shape.collect();
        shape.sort();
        shape
    };
    if shape(first) != shape(second) {
        return false;
    }
    let first = turns(first);
    for logged in second {
        let other = logged.request.turn.and_then(|turn| first[&turn].size);
        logged.size = logged.size.filter(|size| Some(*size) == other);
    }
    true
}

/// Returns whether other turns lead up to the last of `requests` than to the one at `position` of `baseline`. Only
/// turns that overlap with that request may be on either side of it.
pub(crate) fn has_other_turns(
    requests: &[LoggedRequest],
    baseline: &[LoggedRequest],
    position: usize,
) -> bool {
    let (seen, expected) = (turns(requests), turns(baseline));
    let later = turns(&baseline[baseline[position].answered_at.unwrap_or(baseline.len())..]);
    let precedes =
        |logged: &LoggedRequest, position| logged.answered_at.is_some_and(|at| at <= position);
    let is_missing = |(turn, logged): (&Turn, &&LoggedRequest)| {
        precedes(logged, position) && !seen.contains_key(turn)
    };
    let is_other = |(turn, logged): (&Turn, &&LoggedRequest)| {
        // Numbers and signatures vary by a few bytes.
        let differs = |(size, expected): (usize, usize)| size.abs_diff(expected) > 2 + expected / 8;
        (precedes(logged, requests.len() - 1) && later.contains_key(turn))
            || expected
                .get(turn)
                .is_none_or(|expected| logged.size.zip(expected.size).is_some_and(differs))
    };
    expected.iter().any(is_missing) || seen.iter().any(is_other)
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
        let (changes, stays) = (
            log(&[(1, 1), (2, 2), (1, 3)]),
            log(&[(1, 1), (1, 2), (2, 3)]),
        );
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
