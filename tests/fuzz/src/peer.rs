//! Requests and responses between nodes: a message that can be decoded is the same after encoding and decoding it
//! again.

use cluster::internals::base::types::{Election, Mode, NodeId, Replication, TERM_LIMIT};
use cluster::internals::model::wire::peer::is_valid;
use cluster::internals::model::wire::peer::{
    Received, decode, decode_response, encode, encode_response, route,
};
use cluster::internals::replica::protocol::MessageKind;

const ROUTES: [&str; 9] = [
    "/internal/heartbeat",
    "/internal/replicate",
    "/internal/append",
    "/internal/snapshot",
    "/internal/probe",
    "/internal/vote",
    "/internal/read",
    "/internal/restored",
    "/internal/answer",
];

/// Returns one of the nine modes.
pub fn mode(number: usize) -> Mode {
    let elections = [Election::LowestId, Election::Bully, Election::Raft];
    let replications = [Replication::Async, Replication::Quorum, Replication::Sync];
    Mode {
        election: elections[number / 3 % 3],
        replication: replications[number % 3],
    }
}

/// The first byte selects the route, the rest is the body.
pub fn run(data: &[u8]) {
    let Some((kind, body)) = data.split_first() else {
        return;
    };
    match usize::from(*kind) % (ROUTES.len() + 1) {
        9 => check_response(body),
        route => check_request(ROUTES[route], body),
    }
}

fn check_request(path: &str, body: &[u8]) {
    let mode = mode(0);
    let Ok(received) = decode(path, mode, body) else {
        return;
    };
    let Received { from, message } = &received;
    assert!(is_valid(message) && message.header.term < TERM_LIMIT);
    assert_eq!(route(message.kind()), path);
    let body = encode(from, mode, message, 1);
    assert_eq!(decode(path, mode, &body), Ok(received));
}

fn check_response(body: &[u8]) {
    let Some((from, message)) = decode_response(MessageKind::Heartbeat, body) else {
        return;
    };
    assert!(message.is_answer() && is_valid(&message));
    let sender = from.unwrap_or(NodeId::nth(1));
    let body = encode_response(&sender, Some(message.clone()));
    let again = decode_response(MessageKind::Heartbeat, &body);
    assert_eq!(again, Some((Some(sender), message)));
}
