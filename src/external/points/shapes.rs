//! Classifies the requests of a client.
//!
//! Requests have one *shape* if they differ only in their values, like `GET /users/1` and `GET /users/2`. The same code
//! of the client most likely sends them, so a sweep can let a few stand for all, and can recognize a retry with a new
//! id.

use crate::external::stores::redis;
use crate::model::wire::triggers::{ClientRequest, Likeness, Protocol};

/// A longer segment of a path or a key counts as a value even without a digit.
const MAX_NAME_LENGTH: usize = 24;

/// Drivers of PostgreSQL send these by themselves, to prepare a session or a transaction.
const POSTGRES_HANDSHAKE: [&str; 6] = ["CONNECT", "BEGIN", "ROLLBACK", "SET", "SHOW", "EMPTY"];

impl ClientRequest {
    /// Whether the client library, and not the application, has most likely sent this request.
    pub(crate) fn is_handshake(&self) -> bool {
        match self.protocol {
            Protocol::Redis => redis::protocol::HANDSHAKE.contains(&&*self.method),
            Protocol::Postgres => POSTGRES_HANDSHAKE.contains(&&*self.method),
            _ => self.is_read() && self.path.as_deref() == Some("/status"),
        }
    }

    /// Returns a hash of the request without its values. The proxy cannot read a turn, so each has a shape of its own.
    pub(crate) fn shape(&self) -> u64 {
        let turn = self.turn.map(|turn| (turn.connection, turn.number));
        Likeness::hash((
            &self.method,
            &self.operation,
            route(self),
            turn,
            self.likeness.shape,
        ))
    }
}

/// Returns the segments of the path and the key, with `None` for each value: `user:7` gives `[Some("user"), None]`.
fn route(request: &ClientRequest) -> Vec<Option<&str>> {
    // The parser of SQL has already hashed the statement without its values.
    if request.sql.is_some() {
        return Vec::new();
    }

    let key = request.script.as_ref().or(request.key.as_ref());
    let texts = request.path.iter().chain(key);
    texts
        .flat_map(|text| text.split(['/', ':']))
        .map(|segment| is_name(segment).then_some(segment))
        .collect()
}

fn is_name(segment: &str) -> bool {
    segment.len() <= MAX_NAME_LENGTH && !segment.contains(|c: char| c.is_ascii_digit())
}
