//! Puts the points of a real test suite in order. It sends thousands of requests, so the budget may end before the points.
//!
//! Requests have one *shape* if they differ only in their values. A client mostly treats them alike, so a few of each
//! come first. Among those, the points at which a mistake can double or lose a write lead. The set-up comes last.

use std::collections::BTreeMap;

use crate::external::points::point::Point;
use crate::external::points::selection::Need;
use crate::external::points::set_up;
use crate::hosts::cluster::requests::LoggedRequest;
use crate::model::wire::effect::Effect;
use crate::model::wire::triggers::{ClientRequest, Likeness, Moment, Protocol, RequestFault};

/// How many requests stand for their shape: the first, the last, and one between them.
const CHOSEN: usize = 3;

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
        Likeness::hash((
            &self.method,
            &self.operation,
            route,
            turn,
            self.likeness.shape,
        ))
    }

    fn urgency(&self) -> u8 {
        match self {
            _ if self.effect() > Effect::None => 0,
            _ if self.is_handshake() => 2,
            _ if !self.is_read() => 1,
            _ => 3,
        }
    }
}

/// Returns `points` by their urgency, each with whether a pass needs it.
pub(super) fn order(mut points: Vec<Point>, requests: &[LoggedRequest]) -> Vec<(Point, Need)> {
    let is_set_up = set_up::find(requests);
    let rounds = rounds(&points, requests, &is_set_up);
    let round = |point: &Point| rounds.get(&point.request).copied().unwrap_or(CHOSEN);
    let is_read = |it: &ClientRequest| it.is_read() && it.effect() == Effect::None;
    let need = |point: &Point| match round(point) {
        _ if is_set_up[point.request - 1] => Need::SetUp,
        CHOSEN if is_read(point.planned(requests)) => Need::FurtherRead,
        _ => Need::Required,
    };
    points.sort_by_cached_key(|point| {
        let (round, urgency) = (round(point), point.planned(requests).urgency());
        // A reset takes no time.
        let is_slow = point.fault != RequestFault::Reset;
        let is_early = point.at == Moment::Before;
        let loses_effect = urgency == 0 && !is_early;
        let stage = match round < CHOSEN {
            true if urgency <= 1 => 0,
            false if loses_effect && !is_slow => 1,
            true => 2,
            false => 3,
        };
        (
            (need(point), stage),
            (round > 0 && is_slow, round),
            (!loses_effect, is_slow),
            (urgency, is_early, point.fault, point.request),
        )
    });
    points.iter().map(|point| (*point, need(point))).collect()
}

/// Numbers the first, the last and the middle request of each shape from 0, among the requests that have `points`.
fn rounds(
    points: &[Point],
    requests: &[LoggedRequest],
    is_set_up: &[bool],
) -> BTreeMap<usize, usize> {
    let mut shapes = BTreeMap::<_, Vec<usize>>::new();
    for of_request in points.chunk_by(|one, other| one.request == other.request) {
        let number = of_request[0].request;
        let LoggedRequest {
            request, reached, ..
        } = &requests[number - 1];
        // A statement in autocommit is another case than the same one inside a transaction.
        let case = (request.effect(), reached, is_set_up[number - 1]);
        let shape = (&request.node, request.shape(), case);
        shapes.entry(shape).or_default().push(number);
    }
    let mut rounds = BTreeMap::new();
    for numbers in shapes.values() {
        let chosen: [usize; CHOSEN] = [0, numbers.len() - 1, numbers.len() / 2];
        for (round, position) in chosen.into_iter().enumerate() {
            rounds.entry(numbers[position]).or_insert(round);
        }
    }
    rounds
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::types::NodeId;
    use crate::model::wire::effect::Access;
    use crate::model::wire::effect::SqlEffect;
    use crate::model::wire::triggers::Sql;

    /// Takes the method, the table and the transaction of each statement.
    fn needs(statements: &[(&str, &str, u64)]) -> Vec<(usize, Need)> {
        let logged = |&(method, table, transaction): &(&str, &str, u64)| LoggedRequest {
            request: ClientRequest {
                key: Some(table.to_owned()),
                access: if method == "SELECT" {
                    Access::Reads
                } else {
                    Access::Any
                },
                sql: Some(Box::new(Sql {
                    name: String::new(),
                    text: String::new(),
                    after: None,
                    is_write: method != "SELECT",
                    changes_schema: method == "ALTER",
                    has_steps: false,
                })),
                ..ClientRequest::new(&NodeId::nth(1), Protocol::Postgres, method)
            },
            connection: 1,
            size: None,
            answered_at: None,
            effect: SqlEffect {
                transaction: Some(transaction),
                ..SqlEffect::default()
            },
            reached: vec![Moment::Applied],
            fired: Vec::new(),
        };
        let points =
            (1..=statements.len()).map(|it| format!("{it}:applied:reset").parse().unwrap());
        let ordered = order(
            points.collect(),
            &Vec::from_iter(statements.iter().map(logged)),
        );
        Vec::from_iter(
            ordered
                .into_iter()
                .map(|(point, need)| (point.request, need)),
        )
    }

    #[test]
    fn pass_needs_every_write_but_only_three_reads_of_a_shape() {
        use Need::{FurtherRead, Required};
        let chosen = [(1, Required), (4, Required), (3, Required)];
        assert_eq!(
            needs(&[("SELECT", "t", 0); 4]),
            [&chosen[..], &[(2, FurtherRead)]].concat()
        );
        assert_eq!(
            needs(&[("INSERT", "t", 0); 4]),
            [&chosen[..], &[(2, Required)]].concat()
        );
    }

    #[test]
    fn set_up_goes_last() {
        let statements = [
            ("UPDATE", "t", 1),
            ("ALTER", "t", 1),
            ("INSERT", "public.SequelizeMeta", 2),
            ("SELECT", "t", 3),
        ];
        let found = needs(&statements);
        assert_eq!(found[0], (4, Need::Required));
        assert!(found[1..].iter().all(|(_, need)| *need == Need::SetUp));
    }
}
