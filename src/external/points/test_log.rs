//! Builds the log of a run from a short text, for unit tests.

use crate::base::types::NodeId;
use crate::hosts::cluster::requests::LoggedRequest;
use crate::model::wire::effect::{Access, Effect, Shown, SqlEffect};
use crate::model::wire::triggers::{ClientRequest, Likeness, Moment, Protocol, Sql};

/// Takes requests such as `INCR a !, INCR a failed`. Each has a method, a key or a table, and any of these marks:
///
/// | mark | meaning |
/// |---|---|
/// | `!` | the fault hits this request |
/// | `maybe` | the response does not show whether it took effect |
/// | `failed` | the response is an error |
/// | `=1` | its values |
/// | `#1` | its idempotency key |
/// | `@1` | it is SQL, in this transaction; a `ROLLBACK` there undoes one statement |
pub(crate) fn log(text: &str) -> Vec<LoggedRequest> {
    text.split(", ").map(parse_request).collect()
}

pub(crate) fn position_of_fault(text: &str) -> usize {
    let position = text.split(", ").position(|request| request.contains('!'));
    position.expect("a request has the mark")
}

fn parse_request(text: &str) -> LoggedRequest {
    let mut words = text.split(' ');
    let method = words.next().expect("a method");
    let mut request = ClientRequest::new(&NodeId::nth(1), Protocol::Redis, method);
    request.key = words.next().map(str::to_owned);
    request.outcome = Some(if request.is_read() {
        Shown::Executed
    } else {
        Shown::TookEffect
    });

    let mut logged = LoggedRequest {
        request,
        connection: 1,
        size: None,
        answered_at: None,
        effect: SqlEffect::default(),
        reached: vec![Moment::Before, Moment::Applied],
        fired: Vec::new(),
    };
    for mark in words {
        apply_mark(&mut logged, mark);
    }
    logged
}

fn apply_mark(logged: &mut LoggedRequest, mark: &str) {
    let number = || mark[1..].parse::<u64>().expect("a number");

    match mark {
        "!" => {}
        "maybe" => logged.request.outcome = Some(Shown::MayHaveTakenEffect),
        "failed" => {
            logged.request.outcome = Some(Shown::Other("failed".to_owned()));
            logged.effect.on_rows = Effect::None;
            logged.reached = vec![Moment::Before, Moment::Answered];
        }
        _ if mark.starts_with('=') => logged.request.likeness.values = number(),
        _ if mark.starts_with('#') => logged.request.likeness.idempotency_key = Some(number()),
        _ if mark.starts_with('@') => make_statement(logged, number()),
        _ => panic!("unknown mark {mark}"),
    }
}

fn make_statement(logged: &mut LoggedRequest, transaction: u64) {
    let request = &mut logged.request;
    let method = request.method.clone();

    request.protocol = Protocol::Postgres;
    request.likeness.shape = Likeness::hash((&method, &request.key));
    request.outcome = Some(if method == "COMMIT" {
        Shown::TookEffect
    } else {
        Shown::InTransaction
    });
    if method == "SELECT" {
        request.access = Access::Reads;
    }
    request.sql = Some(Box::new(Sql {
        name: method.clone(),
        text: String::new(),
        after: None,
        is_write: method != "SELECT",
        changes_schema: method == "ALTER",
        creates_or_drops_database: false,
        has_steps: false,
    }));

    let changes_rows = matches!(&*method, "INSERT" | "UPDATE");
    logged.effect = SqlEffect {
        transaction: Some(transaction),
        on_rows: if changes_rows {
            Effect::Certain
        } else {
            Effect::None
        },
        undone: u64::from(method == "ROLLBACK"),
        refuses_password: false,
    };
}
