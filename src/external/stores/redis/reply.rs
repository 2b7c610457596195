//! Converts replies, and tells what an error of the server proves about a write.

use redis::{FromRedisValue, Value as Reply};

use crate::base::text::cut;
use crate::client::data::RequestError;

const MAX_QUOTED_CHARACTERS: usize = 200;

/// What `PTTL` answers for a key that does not exist, for example because it has just expired.
pub(super) const TTL_OF_MISSING_KEY: i64 = -2;
/// The cursor with which a `SCAN` begins, and which it returns at its end.
pub(super) const SCAN_BOUNDARY: &str = "0";

/// The errors with which Redis refuses a command before it changes anything.
const REFUSALS: [&str; 11] = [
    "BUSY",
    "EXECABORT",
    "LOADING",
    "MASTERDOWN",
    "MISCONF",
    "NOAUTH",
    "NOPERM",
    "NOREPLICAS",
    "OOM",
    "READONLY",
    "WRONGTYPE",
];

/// Converts a reply. An error of the server becomes the outcome that it proves.
pub(super) fn parse<T: FromRedisValue>(reply: Reply) -> Result<T, RequestError> {
    let Reply::ServerError(error) = reply else {
        return T::from_redis_value(reply).map_err(|error| unexpected(&error.to_string()));
    };

    let code = error.code();
    let details = error.details().unwrap_or_default();
    let why = format!("it answered {code} {}", details.trim_end_matches('.'));

    if REFUSALS.contains(&code) {
        Err(RequestError::Unavailable(why))
    } else {
        Err(RequestError::OutcomeUnknown(why))
    }
}

/// Like [`parse`], for a command that expects a string at `key`.
pub(super) fn parse_for_key<T: FromRedisValue>(
    reply: Reply,
    key: &[u8],
) -> Result<T, RequestError> {
    if error_code(&reply) == Some("WRONGTYPE") {
        return Err(RequestError::Unavailable(format!(
            "the key {:?} holds a list, a hash or another type, and cluster reads only strings: \
             use redis-cli for it",
            String::from_utf8_lossy(key)
        )));
    }
    parse(reply)
}

/// Clears the result that `PFCOUNT` caches in a HyperLogLog, even on a replica. Any other string stays as it is.
pub(super) fn clear_cached_count(string: &mut [u8]) {
    // The header has a signature, the encoding, three unused bytes, and eight bytes of cache.
    if let [b'H', b'Y', b'L', b'L', 0 | 1, 0, 0, 0, rest @ ..] = string
        && let Some(cache) = rest.get_mut(..8)
    {
        cache.fill(0);
    }
}

/// Reads the reply to `ROLE`.
pub(super) fn is_master(role: &Reply) -> Result<bool, RequestError> {
    let role: Vec<Reply> = parse(role.clone())?;
    Ok(matches!(role.first(), Some(Reply::BulkString(name)) if name == b"master"))
}

pub(super) fn error_code(reply: &Reply) -> Option<&str> {
    match reply {
        Reply::ServerError(error) => Some(error.code()),
        _ => None,
    }
}

pub(super) fn unexpected(what: &str) -> RequestError {
    let what = cut(what, MAX_QUOTED_CHARACTERS);
    RequestError::OutcomeUnknown(format!("it gave an unexpected answer: {what}"))
}
