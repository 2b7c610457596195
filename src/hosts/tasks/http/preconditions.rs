//! Reads the preconditions (RFC 9110, §13.1) and the idempotency key of a write from its headers.
//!
//! A version is the id of a log entry. An `ETag` spells it as `7.2.1a2b3c.node-1`, and the live page as `7@2:node-1`.
//! The page leaves out the incarnation of the leader, so the node completes such a version from its own log.
//!
//! After the loss of a disk, the short form can name a second entry. Programs should therefore send the `ETag`.

use std::sync::Arc;

use axum::response::Response;
use http::header::{self, HeaderName};
use http::{HeaderMap, StatusCode};

use crate::base::types::{EntryId, Index};
use crate::hosts::tasks::http::response;
use crate::model::wire::siblings::CONTEXT_HEADER;
use crate::replica::kv::{Condition, IdempotencyKey, MAX_IDEMPOTENCY_KEY, Preconditions};

/// The most versions in a condition. All of them are written to the log with the value.
pub(crate) const MAX_ETAGS: usize = 64;

/// The longest `If-Match` or `If-None-Match` header, in bytes.
pub(crate) const MAX_ETAG_BYTES: usize = 4096;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InvalidPreconditions {
    Malformed(&'static str),
    /// A name for what is too large, and its limit.
    TooLarge(&'static str, usize),
}

pub const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");

const CONTEXT: HeaderName = HeaderName::from_static(CONTEXT_HEADER);

/// Returns the id of the entry at an index of the node's log.
type EntryAt<'a> = &'a dyn Fn(Index) -> Option<EntryId>;

/// Returns the preconditions in `headers`, or the response to invalid headers.
pub(super) fn preconditions_or_response(
    headers: &HeaderMap,
    entry_at: EntryAt,
) -> Result<Option<Arc<Preconditions>>, Box<Response>> {
    let refuse = |invalid| match invalid {
        InvalidPreconditions::Malformed(why) => response::error(StatusCode::BAD_REQUEST, why),
        InvalidPreconditions::TooLarge(what, limit) => response::header_too_large(what, limit),
    };
    let preconditions =
        parse_with_log(headers, entry_at).map_err(|invalid| Box::new(refuse(invalid)))?;
    Ok(preconditions.map(Arc::new))
}

/// Returns the preconditions in `headers`, or `None` if there are none.
pub fn parse_preconditions(
    headers: &HeaderMap,
) -> Result<Option<Preconditions>, InvalidPreconditions> {
    parse_with_log(headers, &|_| None)
}

fn parse_with_log(
    headers: &HeaderMap,
    entry_at: EntryAt,
) -> Result<Option<Preconditions>, InvalidPreconditions> {
    // Most writes have none, and few headers: one pass is faster than four lookups.
    let names = [
        header::IF_MATCH,
        header::IF_NONE_MATCH,
        IDEMPOTENCY_KEY,
        CONTEXT,
    ];
    if !headers.keys().any(|name| names.contains(name)) {
        return Ok(None);
    }
    if headers.contains_key(CONTEXT) {
        return Err(InvalidPreconditions::Malformed(
            "X-Cluster-Context needs several leaders; with one, send the ETag in If-Match",
        ));
    }

    let condition = parse_condition(headers, entry_at)?;
    let idempotency_key = parse_idempotency_key(headers)?;
    let preconditions = Preconditions {
        condition,
        idempotency_key,
    };
    Ok((preconditions != Preconditions::default()).then_some(preconditions))
}

fn parse_condition(
    headers: &HeaderMap,
    entry_at: EntryAt,
) -> Result<Option<Condition>, InvalidPreconditions> {
    let tags = |name| parse_etags(headers, name, entry_at);
    match (tags(header::IF_MATCH)?, tags(header::IF_NONE_MATCH)?) {
        (None, None) => Ok(None),
        (Some(ETags::Any), None) => Ok(Some(Condition::Present)),
        (Some(ETags::These(versions)), None) => Ok(Some(Condition::VersionIn(versions))),
        (None, Some(ETags::Any)) => Ok(Some(Condition::Absent)),
        (None, Some(ETags::These(versions))) => Ok(Some(Condition::VersionNotIn(versions))),
        (Some(_), Some(_)) => Err(InvalidPreconditions::Malformed(
            "If-Match and If-None-Match together; send only one",
        )),
    }
}

enum ETags {
    Any,
    /// Tags that are versions of this cluster. Other tags never match.
    These(Vec<EntryId>),
}

/// Splits a list of tags. A comma between quotes belongs to its tag.
pub(crate) fn split_etags(list: &str) -> impl Iterator<Item = &str> {
    let mut is_quoted = false;
    let separates = move |character| {
        is_quoted ^= character == '"';
        character == ',' && !is_quoted
    };
    list.split(separates).map(str::trim)
}

fn parse_etags(
    headers: &HeaderMap,
    name: HeaderName,
    entry_at: EntryAt,
) -> Result<Option<ETags>, InvalidPreconditions> {
    let mut versions = Vec::new();
    let mut given = false;
    let bytes: usize = headers.get_all(&name).iter().map(|value| value.len()).sum();
    if bytes > MAX_ETAG_BYTES {
        let what = match name {
            header::IF_MATCH => "If-Match too long",
            _ => "If-None-Match too long",
        };
        return Err(InvalidPreconditions::TooLarge(what, MAX_ETAG_BYTES));
    }
    // `If-None-Match` compares weakly, and `If-Match` strongly (RFC 9110, §13.1.1 and §13.1.2).
    let ignored = if name == header::IF_NONE_MATCH {
        "W/"
    } else {
        ""
    };
    for value in headers.get_all(name) {
        given = true;
        let text = value
            .to_str()
            .map_err(|_| InvalidPreconditions::Malformed("Invalid ETag"))?;
        if text.trim() == "*" {
            return Ok(Some(ETags::Any));
        }
        let tags = split_etags(text);
        let tags = tags.map(|tag| tag.strip_prefix(ignored).unwrap_or(tag).trim_matches('"'));
        versions.extend(tags.filter_map(|tag| parse_version(tag, entry_at)));
    }
    if versions.len() > MAX_ETAGS {
        return Err(InvalidPreconditions::TooLarge("Too many ETags", MAX_ETAGS));
    }
    Ok(given.then_some(ETags::These(versions)))
}

/// Parses a version in the spelling of an `ETag`, or in that of the page.
fn parse_version(tag: &str, entry_at: EntryAt) -> Option<EntryId> {
    if let Some(version) = EntryId::from_etag(tag) {
        return Some(version);
    }

    let (index, _) = tag.split_once('@')?;
    let entry = entry_at(index.parse().ok()?)?;
    (format!("{entry:?}") == tag).then_some(entry)
}

fn parse_idempotency_key(
    headers: &HeaderMap,
) -> Result<Option<IdempotencyKey>, InvalidPreconditions> {
    const INVALID: InvalidPreconditions =
        InvalidPreconditions::Malformed("Invalid Idempotency-Key");
    let Some(value) = headers.get(IDEMPOTENCY_KEY) else {
        return Ok(None);
    };
    let text = value.to_str().map_err(|_| INVALID)?;
    let text = text.trim().trim_matches('"');
    if text.len() > MAX_IDEMPOTENCY_KEY {
        let what = "Idempotency-Key too long";
        return Err(InvalidPreconditions::TooLarge(what, MAX_IDEMPOTENCY_KEY));
    }
    IdempotencyKey::new(text).map(Some).ok_or(INVALID)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(pairs: &[(HeaderName, &'static str)]) -> Result<Option<Preconditions>, ()> {
        let mut headers = HeaderMap::new();
        for (name, value) in pairs {
            headers.append(name, value.parse().unwrap());
        }
        let preconditions = preconditions_or_response(&headers, &|_| None).map_err(|_| ())?;
        Ok(preconditions.map(|preconditions| preconditions.as_ref().clone()))
    }

    fn on(condition: Condition) -> Result<Option<Preconditions>, ()> {
        Ok(Some(Preconditions {
            condition: Some(condition),
            idempotency_key: None,
        }))
    }

    #[test]
    fn headers_set_the_preconditions_of_a_write() {
        let version = EntryId::from_etag("7.2.ab.node-1").unwrap();
        assert_eq!(read(&[]), Ok(None));
        assert_eq!(read(&[(header::IF_NONE_MATCH, "*")]), on(Condition::Absent));
        assert_eq!(read(&[(header::IF_MATCH, "*")]), on(Condition::Present));
        let tags = "\"other\", \"7.2.ab.node-1\"";
        assert_eq!(
            read(&[(header::IF_MATCH, tags)]),
            on(Condition::VersionIn(vec![version.clone()]))
        );
        assert_eq!(
            read(&[(header::IF_NONE_MATCH, "\"other\", W/\"7.2.ab.node-1\"")]),
            on(Condition::VersionNotIn(vec![version]))
        );
        // In `If-Match`, weak tags never match (RFC 9110, §8.8.3.2).
        assert_eq!(
            read(&[(header::IF_MATCH, "W/\"7.2.ab.node-1\"")]),
            on(Condition::VersionIn(vec![]))
        );
        assert_eq!(
            read(&[(header::IF_MATCH, "\"x,7.2.ab.node-1,y\"")]),
            on(Condition::VersionIn(vec![]))
        );
        let both = [(header::IF_MATCH, "*"), (header::IF_NONE_MATCH, "*")];
        assert_eq!(read(&both), Err(()));
        let named = read(&[(IDEMPOTENCY_KEY, "\"a-1\"")]).unwrap().unwrap();
        assert_eq!(named.idempotency_key, IdempotencyKey::new("a-1"));
        assert_eq!(read(&[(IDEMPOTENCY_KEY, "\"\"")]), Err(()));
    }

    #[test]
    fn long_headers_of_a_write_are_refused() {
        let parse = |name: HeaderName, text: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(name, text.parse().unwrap());
            super::parse_preconditions(&headers)
        };
        let tags = |count: usize| vec!["\"7.2.ab.n\""; count].join(",");
        assert!(parse(header::IF_NONE_MATCH, &tags(MAX_ETAGS)).is_ok());
        let many = InvalidPreconditions::TooLarge("Too many ETags", MAX_ETAGS);
        assert_eq!(parse(header::IF_MATCH, &tags(MAX_ETAGS + 1)), Err(many));
        let long = InvalidPreconditions::TooLarge("If-None-Match too long", MAX_ETAG_BYTES);
        let foreign = "x".repeat(MAX_ETAG_BYTES + 1);
        assert_eq!(parse(header::IF_NONE_MATCH, &foreign), Err(long));
        assert!(parse(IDEMPOTENCY_KEY, &"k".repeat(MAX_IDEMPOTENCY_KEY)).is_ok());
        let long = InvalidPreconditions::TooLarge("Idempotency-Key too long", MAX_IDEMPOTENCY_KEY);
        let key = "k".repeat(MAX_IDEMPOTENCY_KEY + 1);
        assert_eq!(parse(IDEMPOTENCY_KEY, &key), Err(long));
    }
}
