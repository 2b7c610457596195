//! What a sweep saw of the command without faults, and whether a later run sent the same.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::Serialize;

use crate::runtime::requests::LoggedRequest;
use crate::text::format_count;
use crate::wire::triggers::{Protocol, Turn};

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
                Protocol::Http1 | Protocol::Redis => format!(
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
    turns.collect()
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

/// Returns whether `requests` have a turn that `baseline` lacks, or has with another size. Connections may interleave in
/// any order.
pub(crate) fn has_other_turns(requests: &[LoggedRequest], baseline: &[LoggedRequest]) -> bool {
    let baseline = turns(baseline);
    turns(requests).iter().any(|(turn, logged)| {
        baseline.get(turn).is_none_or(|expected| {
            // Numbers and signatures vary by a few bytes.
            let differs =
                |(size, expected): (usize, usize)| size.abs_diff(expected) > 2 + expected / 8;
            logged.size.zip(expected.size).is_some_and(differs)
        })
    })
}
