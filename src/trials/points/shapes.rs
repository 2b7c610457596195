//! Chooses among the points of a real test suite, which sends thousands of requests.
//!
//! Requests have one *shape* if they differ only in their values. A client treats them alike, so a few of each are
//! enough. The points at which a mistake can double or lose a write come first.

use std::collections::BTreeMap;

use crate::hosts::cluster::requests::LoggedRequest;
use crate::model::wire::triggers::{ClientRequest, Likeness, Moment, Protocol, RequestFault};
use crate::trials::points::point::Point;

/// How many requests of each shape get points: the first, the last, and one between them.
pub(crate) const TRIED: usize = 3;

/// A longer part of a path or a key counts as a value even without a digit.
const MAX_NAME: usize = 24;

/// Client libraries of Redis send these by themselves, on a new connection or to find a node.
const HANDSHAKE: [&str; 10] = [
    "AUTH", "CLIENT", "COMMAND", "HELLO", "INFO", "PING", "READONLY", "ROLE", "SELECT", "SENTINEL",
];

impl ClientRequest {
    pub(crate) fn is_handshake(&self) -> bool {
        match self.protocol {
            Protocol::Redis => HANDSHAKE.contains(&&*self.method),
            Protocol::Postgres => matches!(
                &*self.method,
                "CONNECT" | "BEGIN" | "ROLLBACK" | "SET" | "SHOW" | "EMPTY"
            ),
            _ => self.is_read() && self.path.as_deref() == Some("/status"),
        }
    }

    /// Turns have no shape, so each has its own.
    pub(crate) fn shape(&self) -> u64 {
        let is_name =
            |part: &&str| part.len() <= MAX_NAME && !part.contains(|c: char| c.is_ascii_digit());
        let texts = self
            .path
            .iter()
            .chain(self.script.as_ref().or(self.key.as_ref()));
        let texts = texts.filter(|_| self.sql.is_none());
        let parts = texts.flat_map(|text| text.split(['/', ':']));
        let route: Vec<Option<&str>> = parts.map(|part| Some(part).filter(is_name)).collect();
        let turn = self.turn.map(|turn| (turn.connection, turn.number));
        Likeness::hash((&self.method, route, turn, self.likeness.shape))
    }

    fn urgency(&self) -> u8 {
        match self {
            _ if self.took_effect() => 0,
            _ if self.is_handshake() => 2,
            _ if !self.is_read() => 1,
            _ => 3,
        }
    }
}

/// Sorts `points` by their urgency. Unless `tries_all`, removes those of all but a few requests of each shape. Returns
/// the number of shapes.
pub(crate) fn choose(
    points: &mut Vec<Point>,
    requests: &[LoggedRequest],
    tries_all: bool,
) -> usize {
    let mut shapes = BTreeMap::<_, Vec<usize>>::new();
    for (logged, number) in requests.iter().zip(1..) {
        let request = &logged.request;
        // A statement in autocommit is another case than the same one inside a transaction.
        let shape = (
            &request.node,
            request.shape(),
            request.took_effect(),
            &logged.reached,
        );
        shapes.entry(shape).or_default().push(number);
    }
    let mut rounds = BTreeMap::new();
    for numbers in shapes.values() {
        let chosen: [usize; TRIED] = [0, numbers.len() - 1, numbers.len() / 2];
        for (round, position) in chosen.into_iter().enumerate() {
            rounds.entry(numbers[position]).or_insert(round);
        }
    }
    points.retain(|point| tries_all || rounds.contains_key(&point.request));
    points.sort_by_key(|point| {
        let round = rounds.get(&point.request).copied().unwrap_or(TRIED);
        let urgency = point.planned(requests).urgency();
        // A reset takes no time.
        let (is_slow, is_early) = (
            point.fault != RequestFault::Reset,
            point.at == Moment::Before,
        );
        (
            urgency > 1,
            round > 0 && is_slow,
            round,
            urgency > 0 || is_early,
            is_slow,
            urgency,
            is_early,
            point.fault,
            point.request,
        )
    });
    shapes.len()
}
